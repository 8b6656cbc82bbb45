//! Does the same work for many items on several threads.

use std::sync::{Mutex, PoisonError};
use std::thread;

/// Applies `work` to each item and returns the results in the order of the items. With one thread,
/// and in a browser, the work runs in the caller's thread.
///
/// # Panics
/// When `work` panics.
#[cfg_attr(
    target_arch = "wasm32",
    expect(clippy::disallowed_methods, reason = "a page starts no thread")
)]
pub(super) fn map<T: Send, R: Send>(
    threads: usize,
    items: Vec<T>,
    work: impl Fn(T) -> R + Sync,
) -> Vec<R> {
    if threads <= 1 || cfg!(target_arch = "wasm32") {
        return items.into_iter().map(work).collect();
    }
    let waiting = Mutex::new(items.into_iter().enumerate());
    let next = || waiting.lock().unwrap_or_else(PoisonError::into_inner).next();
    let worker =
        || std::iter::from_fn(next).map(|(index, item)| (index, work(item))).collect::<Vec<_>>();
    let mut results: Vec<_> = thread::scope(|scope| {
        let workers: Vec<_> = (0..threads).map(|_| scope.spawn(worker)).collect();
        workers
            .into_iter()
            .flat_map(|worker| {
                worker.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))
            })
            .collect()
    });
    results.sort_unstable_by_key(|(index, _)| *index);
    results.into_iter().map(|(_, result)| result).collect()
}

#[cfg(test)]
mod tests {
    use super::map;

    #[test]
    fn results_are_in_the_order_of_the_items() {
        let expected: Vec<_> = (0..1_000).map(|number| number * 2).collect();
        for threads in [0, 1, 3] {
            assert_eq!(map(threads, (0..1_000).collect(), |number| number * 2), expected);
        }
    }
}
