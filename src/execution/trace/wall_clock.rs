//! Turns the times of a trace into times of day.
//!
//! Entries are timed by a monotonic clock, so that timers, durations and the verdict see no jumps.
//! It begins at the time of day, but stands still while macOS or Linux sleeps, and does not follow
//! when the computer's clock is set. [`Fact::ClockJumped`] records each new difference.

use std::sync::Arc;
use std::time::Duration;

use super::Entry;
use super::fact::Fact;

/// No jump leads further than this from 1970, so that a damaged trace still has valid dates.
const LATEST: Duration = Duration::from_hours(500 * 365 * 24);

#[derive(Debug, Clone, Default)]
pub struct WallClock {
    /// After each of these times, the time of day is this many milliseconds ahead. The oldest is first.
    jumps: Arc<Vec<(Duration, i64)>>,
}

impl WallClock {
    pub fn record(&mut self, entry: &Entry) {
        if let Some(&Fact::ClockJumped { ahead_ms }) = entry.event.fact() {
            self.add_jump(entry.at, ahead_ms);
        }
    }

    /// A jump that is known already changes nothing.
    pub fn add_jump(&mut self, after: Duration, ahead_ms: i64) {
        if self.jumps.last().is_none_or(|(last, _)| *last < after) {
            Arc::make_mut(&mut self.jumps).push((after, ahead_ms));
        }
    }

    /// The time since 1970 that the computer's clock showed at `at`.
    pub fn time(&self, at: Duration) -> Duration {
        let earlier = self.jumps.partition_point(|(after, _)| *after < at);
        let Some((_, ahead_ms)) = self.jumps[..earlier].last() else { return at };
        let distance = Duration::from_millis(ahead_ms.unsigned_abs());
        if *ahead_ms < 0 {
            at.saturating_sub(distance)
        } else {
            at.saturating_add(distance).min(LATEST)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_time_has_the_last_jump_before_it() {
        let mut clock = WallClock::default();
        for (after, ahead_ms) in [(10, 600_000), (20, -5_000), (10, 600_000), (30, i64::MAX)] {
            clock.add_jump(Duration::from_secs(after), ahead_ms);
        }
        let times = [9, 10, 11, 20, 21, 31].map(|at| clock.time(Duration::from_secs(at)).as_secs());
        assert_eq!(times, [9, 10, 611, 620, 16, LATEST.as_secs()]);
    }
}
