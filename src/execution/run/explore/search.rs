//! Searches a range of seeds for random [schedules](super) that fail. The search advances in
//! batches on several threads, so that its caller can show progress.

use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use twinboard_configuration::system::System;

use super::{Attempt, attempt_unless, parallel, schedule};

/// How many schedules each thread runs in one call of [`Search::advance`].
const RUNS: usize = 16;

/// A search through the schedules of many seeds. [`Search::advance`] runs a few of them.
#[derive(Debug)]
pub struct Search {
    system: Arc<System>,
    seeds: Range<u64>,
    options: Options,
    pub found: SearchReport,
}

#[derive(Debug, Clone)]
pub struct Options {
    pub threads: usize,
    pub continue_after_failure: bool,
    /// How many failures are kept: those with the lowest seeds.
    pub max_failures: usize,
    /// Ends the search when it becomes true.
    pub must_end: Arc<AtomicBool>,
}

#[derive(Debug, Clone, Default)]
pub struct SearchReport {
    pub runs: u64,
    /// The number of packets in all of them.
    pub packets: u64,
    pub failed: u64,
    /// The failures with the lowest seeds.
    pub first_failures: Vec<Attempt>,
}

impl Search {
    pub fn new(system: Arc<System>, seeds: Range<u64>, options: Options) -> Self {
        Self { system, seeds, options, found: SearchReport::default() }
    }

    /// Runs the next schedules. Returns false when the search is over.
    pub fn advance(&mut self) -> bool {
        let Options { threads, continue_after_failure, max_failures, ref must_end } = self.options;
        let seeds: Vec<_> = self.seeds.by_ref().take(threads.max(1) * RUNS).collect();
        let system = &self.system;
        let attempts = parallel::map(threads, seeds, |seed| {
            attempt_unless(must_end, system, seed, schedule(system, seed))
        });
        for attempt in attempts.into_iter().flatten() {
            self.found.runs += 1;
            self.found.packets += attempt.packets;
            if attempt.failures(&system.breaches).is_empty() {
                continue;
            }
            self.found.failed += 1;
            if self.found.first_failures.len() < max_failures {
                self.found.first_failures.push(attempt);
            }
            if !continue_after_failure {
                return false;
            }
        }
        !self.seeds.is_empty() && !must_end.load(Ordering::Relaxed)
    }
}
