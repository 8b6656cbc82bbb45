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

/// Notices when the system's time moves away from a [`Clock`].
#[derive(Debug)]
pub struct JumpDetector {
    clock: Clock,
    /// How far the system's time was ahead at the last jump.
    ahead_ms: i64,
    /// When the two were last compared.
    checked: Duration,
}

impl JumpDetector {
    /// A smaller difference is not a jump.
    const TOLERANCE: Duration = Duration::from_millis(500);

    pub fn new(clock: Clock) -> Self {
        Self { clock, ahead_ms: 0, checked: clock.now() }
    }

    /// After a jump: the last time before it, and how many milliseconds the system's time is ahead now.
    pub fn check(&mut self) -> Option<(Duration, i64)> {
        let before = self.clock.now();
        let system = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        self.compare(before, system, self.clock.now())
    }

    /// The system's time was read between `before` and `after`.
    fn compare(
        &mut self,
        before: Duration,
        system: Duration,
        after: Duration,
    ) -> Option<(Duration, i64)> {
        // The thread was held up between its readings.
        if after > before + Self::TOLERANCE / 10 {
            return None;
        }
        let ms = |time: Duration| i64::try_from(time.as_millis()).unwrap_or(i64::MAX);
        let ahead_ms = ms(system) - ms(before);
        let last_check = std::mem::replace(&mut self.checked, before);
        if (ahead_ms - self.ahead_ms).abs() < ms(Self::TOLERANCE) {
            return None;
        }
        self.ahead_ms = ahead_ms;
        Some((last_check, ahead_ms))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_jump_is_reported_once_and_a_thread_that_was_held_up_sees_none() {
        let mut detector = JumpDetector::new(Clock::start());
        let ms = Duration::from_millis;
        for (before, system, after, jump) in [
            (1_000, 1_100, 1_000, None),
            (2_000, 4_000, 4_000, None),
            (5_000, 65_000, 5_000, Some((ms(1_000), 60_000))),
            (6_000, 66_001, 6_001, None),
            (7_000, 3_000, 7_000, Some((ms(6_000), -4_000))),
        ] {
            assert_eq!(detector.compare(ms(before), ms(system), ms(after)), jump, "at {before}");
        }
    }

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
