//! Reduces a failing [schedule](super) to a small one that still fails in the same way, so that a
//! user has to read only the steps that matter. Each candidate is simulated with the original seed.

use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::Duration;

use twinboard_configuration::conf::scenario::Step;
use twinboard_configuration::system::System;

use super::{Attempt, Failure, attempt_unless};

/// The maximum number of runs.
const MAX_RUNS: u32 = 2_000;

/// Removes the steps that the failure does not need: first halves of the schedule, then quarters,
/// then single steps. Then rounds the times. Calls `on_shrunk` with the number of steps that
/// remain. Returns the best schedule so far when `must_end` becomes true.
pub fn shrink(
    system: &Arc<System>,
    failed: &Attempt,
    must_end: &AtomicBool,
    mut on_shrunk: impl FnMut(usize),
) -> Attempt {
    let failures = failed.failures(&system.breaches);
    let best = failed.clone();
    let mut shrinker = Shrinker { system, must_end, failures, best, runs_left: MAX_RUNS };
    loop {
        let before = shrinker.best.steps.len();
        shrinker.remove_steps(&mut on_shrunk);
        if shrinker.best.steps.len() == before || shrinker.runs_left == 0 {
            break;
        }
    }
    shrinker.round_times();
    shrinker.best
}

struct Shrinker<'a> {
    system: &'a Arc<System>,
    must_end: &'a AtomicBool,
    /// The schedule must fail in one of these ways.
    failures: Vec<Failure>,
    best: Attempt,
    runs_left: u32,
}

impl Shrinker<'_> {
    fn remove_steps(&mut self, on_shrunk: &mut impl FnMut(usize)) {
        let mut size = self.best.steps.len().div_ceil(2);
        while size > 0 {
            let mut from = 0;
            while from < self.best.steps.len() {
                let to = (from + size).min(self.best.steps.len());
                let mut steps = self.best.steps.clone();
                steps.drain(from..to);
                if self.try_steps(steps) {
                    on_shrunk(self.best.steps.len());
                } else {
                    from = to;
                }
            }
            size = if size == 1 { 0 } else { size.div_ceil(2) };
        }
    }

    /// Rounds each time as coarsely as possible while the schedule still fails.
    fn round_times(&mut self) {
        for index in 0..self.best.steps.len() {
            for unit_ms in [1_000, 100, 10, 1] {
                let unit = Duration::from_millis(unit_ms);
                let mut steps = self.best.steps.clone();
                let Some(time) = steps[index].at else { continue };
                let rounded =
                    unit * u32::try_from(time.as_micros() / unit.as_micros()).unwrap_or(0);
                let in_order =
                    index == 0 || steps[index - 1].at.is_none_or(|previous| previous <= rounded);
                if rounded == time || !in_order {
                    continue;
                }
                steps[index].at = Some(rounded);
                if self.try_steps(steps) {
                    break;
                }
            }
        }
    }

    /// Replaces the best schedule if this one fails in one of the same ways.
    fn try_steps(&mut self, steps: Vec<Step>) -> bool {
        if self.runs_left == 0 {
            return false;
        }
        self.runs_left -= 1;
        let tried = attempt_unless(self.must_end, self.system, self.best.seed, steps);
        let Some(tried) = tried else {
            self.runs_left = 0;
            return false;
        };
        let failures = tried.failures(&self.system.breaches);
        let same = failures.iter().any(|failure| self.failures.contains(failure));
        if same {
            self.best = tried;
        }
        same
    }
}
