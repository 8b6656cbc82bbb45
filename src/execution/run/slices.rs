//! Lets a long computation pause, so that a window can go on meanwhile or abandon it.
//!
//! Such a computation is an `async` function that awaits [`end_slice`] now and then. It waits for
//! nothing else, so it needs no runtime: each poll computes one slice.

use std::pin::{Pin, pin};
use std::task::{Context, Poll, Waker};

/// Pauses the computation until its next slice.
pub async fn end_slice() {
    let mut has_paused = false;
    std::future::poll_fn(|_| {
        if std::mem::replace(&mut has_paused, true) { Poll::Ready(()) } else { Poll::Pending }
    })
    .await;
}

/// Computes one slice. Returns the result if that was the last one.
pub fn next_slice<F: Future + ?Sized>(work: Pin<&mut F>) -> Option<F::Output> {
    match work.poll(&mut Context::from_waker(Waker::noop())) {
        Poll::Ready(result) => Some(result),
        Poll::Pending => None,
    }
}

/// Computes all slices without a pause.
pub fn finish<F: Future>(work: F) -> F::Output {
    let mut work = pin!(work);
    loop {
        if let Some(result) = next_slice(work.as_mut()) {
            return result;
        }
    }
}
