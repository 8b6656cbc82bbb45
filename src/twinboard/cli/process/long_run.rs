//! Tells a long simulation (`twinboard sim` or `replay`) to end early, after a signal or when the
//! process uses too much memory. The simulation polls a flag, so it can still report its results.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::Duration;

use super::signals;
use crate::bench::process_usage;

/// The most memory that a simulation may take, in bytes.
const MAX_MEMORY: u64 = 4 << 30;
const CHECK_EVERY: Duration = Duration::from_millis(100);

/// Whether a computation must end. One thread watches the memory until this is dropped.
#[derive(Debug, Clone)]
pub(in crate::cli) struct LongRun {
    /// Becomes true when the computation must end.
    pub(in crate::cli) must_end: Arc<AtomicBool>,
    is_too_large: Arc<AtomicBool>,
}

impl LongRun {
    pub(in crate::cli) fn begin() -> io::Result<Self> {
        let must_end = Arc::<AtomicBool>::default();
        let flag = Arc::clone(&must_end);
        signals::on_stop_of_simulation(move || flag.store(true, Ordering::Relaxed))?;
        Self::with_limit(must_end, MAX_MEMORY)
    }

    fn with_limit(must_end: Arc<AtomicBool>, max_memory: u64) -> io::Result<Self> {
        let run = Self { must_end, is_too_large: Arc::default() };
        // The thread holds weak references, so that it ends with the last clone of `run`.
        let weak_must_end = Arc::downgrade(&run.must_end);
        let weak_is_too_large = Arc::downgrade(&run.is_too_large);
        let watch = move || {
            while let Some(must_end) = weak_must_end.upgrade()
                && let Some(is_too_large) = weak_is_too_large.upgrade()
            {
                if process_usage::memory(std::process::id())
                    .is_some_and(|memory| memory.now > max_memory)
                {
                    is_too_large.store(true, Ordering::Relaxed);
                    must_end.store(true, Ordering::Relaxed);
                    return;
                }
                drop((must_end, is_too_large));
                thread::sleep(CHECK_EVERY);
            }
        };
        thread::Builder::new().name("memory".to_owned()).spawn(watch)?;
        Ok(run)
    }

    /// Why the computation must end, in words; none if it can continue.
    pub(in crate::cli) fn end_reason(&self) -> Option<String> {
        if !self.must_end.load(Ordering::Relaxed) {
            None
        } else if self.is_too_large.load(Ordering::Relaxed) {
            Some(format!("stopped: it needs more than {} GB of memory", MAX_MEMORY >> 30))
        } else {
            Some(signals::STOPPED.to_owned())
        }
    }
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use std::time::Instant;

    use super::*;

    #[test]
    fn too_much_memory_ends_a_run() {
        let run = LongRun::with_limit(Arc::default(), u64::MAX).expect("a thread");
        assert_eq!(run.end_reason(), None);
        let run = LongRun::with_limit(Arc::default(), 1).expect("a thread");
        let until = Instant::now() + Duration::from_secs(30);
        while run.end_reason().is_none() {
            assert!(Instant::now() < until, "the limit is not noticed");
            thread::sleep(Duration::from_millis(1));
        }
        assert!(run.end_reason().is_some_and(|why| why.contains("memory")));
    }
}
