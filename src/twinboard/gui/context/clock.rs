//! Tells the windows the time. All times in a snapshot are durations since its `epoch`. A [`Clock`]
//! writes them as times of day, and lets real time go on between two snapshots, so that a countdown
//! needs no new snapshot.

use std::time::Duration;

use time::OffsetDateTime;
use twinboard_execution::trace::wall_clock::WallClock;
use twinboard_execution::world::Snapshot;
use web_time::Instant;

#[derive(Debug, Clone)]
pub(crate) struct Clock {
    epoch: OffsetDateTime,
    wall: WallClock,
    now: Duration,
    /// When the snapshot was received. `None` in simulated time, which does not pass by itself.
    received: Option<Instant>,
}

impl Clock {
    /// The clock of `snapshot`, which was received just now.
    pub(crate) fn new(snapshot: &Snapshot) -> Self {
        let received = snapshot.run_status.is_none().then(Instant::now);
        Self {
            epoch: snapshot.epoch,
            wall: snapshot.lab.wall_clock.clone(),
            now: snapshot.now,
            received,
        }
    }

    /// `at` as HH:MM:SS.
    pub(crate) fn hms(&self, at: Duration) -> String {
        let time = self.to_wall_time(at);
        format!("{:02}:{:02}:{:02}", time.hour(), time.minute(), time.second())
    }

    /// `at` as HH:MM:SS.mmm.
    pub(crate) fn hms_milli(&self, at: Duration) -> String {
        format!("{}.{:03}", self.hms(at), self.to_wall_time(at).millisecond())
    }

    /// Asks for a frame when a countdown with this time `left` shows its next second.
    pub(crate) fn count_down(&self, ctx: &egui::Context, left: Duration) {
        if self.is_real_time() && !left.is_zero() {
            ctx.request_repaint_after(until_next_second(left));
        }
    }

    /// The time now. In simulated time, that of the snapshot.
    pub(crate) fn now(&self) -> Duration {
        self.now + self.received.map_or(Duration::ZERO, |received| received.elapsed())
    }

    /// The time left until `at`; zero if `at` has passed.
    pub(crate) fn until(&self, at: Duration) -> Duration {
        at.saturating_sub(self.now())
    }

    /// Whether time passes between two snapshots. Simulated time does not.
    pub(crate) fn is_real_time(&self) -> bool {
        self.received.is_some()
    }

    fn to_wall_time(&self, at: Duration) -> OffsetDateTime {
        self.epoch + self.wall.time(at)
    }
}

/// How long the countdown shows the same number, rounded up a little, so that each second needs
/// only one frame.
fn until_next_second(left: Duration) -> Duration {
    let rest = Duration::from_nanos(left.subsec_nanos().into());
    let shown = if rest.is_zero() { Duration::from_secs(1) } else { rest };
    shown + Duration::from_millis(5)
}

#[cfg(test)]
mod tests {
    use time::UtcOffset;

    use super::*;
    use crate::gui::fixtures;

    #[test]
    fn times_are_local_and_wrap_at_midnight() {
        let check = |offset: i8, at: u64, expected: &str| {
            let mut snapshot = fixtures::dual_board();
            let offset = UtcOffset::from_hms(offset, 0, 0).expect("an offset");
            snapshot.epoch = OffsetDateTime::UNIX_EPOCH.to_offset(offset);
            let clock = Clock::new(&snapshot);
            assert_eq!(clock.hms_milli(Duration::from_millis(at)), expected);
        };
        check(0, 0, "00:00:00.000");
        check(2, 61_005, "02:01:01.005");
        check(-1, 1_000, "23:00:01.000");
        check(0, 86_400_000 + 3_600_000, "01:00:00.000");
    }

    #[test]
    fn a_sleep_moves_only_later_times_of_day() {
        let mut snapshot = fixtures::dual_board();
        snapshot.lab.wall_clock.add_jump(Duration::from_secs(5), 3 * 3_600_000);
        let clock = Clock::new(&snapshot);
        assert_eq!([4, 6].map(|at| clock.hms(Duration::from_secs(at))), ["12:00:04", "15:00:06"]);
        assert!(clock.now() < snapshot.now + Duration::from_hours(3));
    }

    #[test]
    fn the_time_left_is_never_negative() {
        let snapshot = fixtures::dual_board();
        let clock = Clock::new(&snapshot);
        let left = clock.until(snapshot.now + Duration::from_secs(90));
        assert!(left > Duration::from_secs(30) && left <= Duration::from_secs(90), "{left:?}");
        assert_eq!(clock.until(Duration::ZERO), Duration::ZERO);
    }

    #[test]
    fn simulated_time_does_not_pass_between_snapshots() {
        let mut snapshot = fixtures::dual_board();
        snapshot.run_status = Some(fixtures::run_status());
        let clock = Clock::new(&snapshot);
        let duration = Duration::from_secs(90);
        assert!(!clock.is_real_time());
        assert_eq!(clock.until(snapshot.now + duration), duration);
    }

    #[test]
    fn a_countdown_needs_one_frame_per_second() {
        let mut left = Duration::from_millis(60_300);
        let mut frames = 0;
        while !left.is_zero() {
            left = left.saturating_sub(until_next_second(left));
            frames += 1;
        }
        assert_eq!(frames, 61);
    }
}
