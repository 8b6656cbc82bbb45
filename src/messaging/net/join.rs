//! Waits for other tasks and threads, and passes their panics on. tokio catches the panic of a
//! task, so a broker would otherwise run on with a part of it missing.

use tokio::task::{JoinError, spawn_blocking};

/// Panics if the task panicked, so that the defect is noticed.
pub(super) fn resume_panic(result: Result<(), JoinError>) {
    if let Err(error) = result
        && error.is_panic()
    {
        std::panic::resume_unwind(error.into_panic());
    }
}

/// Runs `work`, which blocks, on a thread that is made for that.
pub(super) async fn run_blocking<T: Send + 'static>(
    work: impl FnOnce() -> T + Send + 'static,
) -> T {
    match spawn_blocking(work).await {
        Ok(output) => output,
        Err(error) => std::panic::resume_unwind(error.into_panic()),
    }
}
