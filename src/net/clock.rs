//! The clock that the brokers and cables of a real-time run share. Their cores take the time as a
//! `Duration` since 1970, and timers need an `Instant`: this clock converts between the two.

use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

/// A clock that never jumps: the system's time is read once, at the start. If it is changed later,
/// this clock does not follow. Copies show the same time.
#[derive(Debug, Clone, Copy)]
pub struct Clock {
    started: Instant,
    /// The time of `started`. Times since 1970 stay valid after a restart.
    since_1970: Duration,
}

impl Clock {
    /// A clock that starts at the system's time.
    pub fn start() -> Self {
        Self::start_after(Duration::ZERO)
    }

    /// A clock that starts at the system's time, or at `newest` if that is later. So sessions and
    /// messages do not expire late after the system's time was set back.
    pub fn start_after(newest: Duration) -> Self {
        // A system time before 1970 counts as 1970.
        let since_1970 = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        Self { started: Instant::now(), since_1970: since_1970.max(newest) }
    }

    pub fn now(self) -> Duration {
        self.since_1970 + self.started.elapsed()
    }

    /// The instant of the time `at`; the clock's start if `at` is before it.
    pub fn instant(self, at: Duration) -> Instant {
        self.started + at.saturating_sub(self.since_1970)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn does_not_start_before_the_newest_time() {
        let now = Clock::start().now();
        let hour = Duration::from_hours(1);
        let ahead = Clock::start_after(now + hour);
        assert!(ahead.now() >= now + hour);
        assert!(ahead.now() < now + 2 * hour);
        assert!(Clock::start_after(now).now() >= now);
    }
}
