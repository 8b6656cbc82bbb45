//! Decides how long a packet travels and how long a commit takes in simulated time. The times are
//! fixed, or random from a seed: another seed then gives another order of events, and the same seed
//! repeats a run exactly.

use std::time::Duration;

use twinboard_messaging::random::Random;

/// The latency of a packet, if it is fixed.
const LATENCY: Duration = Duration::from_micros(500);
/// The duration of a commit, if it is fixed.
const COMMIT: Duration = Duration::from_micros(800);

/// The simulation's source of durations and of random seeds.
#[derive(Debug, Clone, Default)]
pub(super) struct LatencyModel {
    random: Random,
    is_random: bool,
}

impl LatencyModel {
    /// Random times from that seed.
    pub(super) fn seeded(seed: u64) -> Self {
        Self { random: Random(seed), is_random: true }
    }

    /// Fixed times. Only the seeds of brokers and programs come from `seed`.
    pub(super) fn fixed(seed: u64) -> Self {
        Self { random: Random(seed), is_random: false }
    }

    /// The latency of the next packet: around [`LATENCY`].
    pub(super) fn latency(&mut self) -> Duration {
        self.around(LATENCY)
    }

    /// The duration of the next commit: around [`COMMIT`].
    pub(super) fn commit(&mut self) -> Duration {
        self.around(COMMIT)
    }

    /// Whether a commit that was being written when the power failed is on the disk.
    pub(super) fn reaches_disk(&mut self) -> bool {
        self.is_random && self.random.next_u64() & 1 == 1
    }

    /// A seed for a broker or a program.
    pub(super) fn seed(&mut self) -> u64 {
        self.random.next_u64()
    }

    /// A random time from a quarter of `time` to twice as long, in whole microseconds.
    fn around(&mut self, time: Duration) -> Duration {
        if !self.is_random {
            return time;
        }
        let micros = u64::try_from(time.as_micros()).unwrap_or(u64::MAX);
        let shortest = micros / 4;
        // From one quarter to eight quarters.
        let spread = micros * 7 / 4;
        Duration::from_micros(shortest + self.random.next_u64() % spread)
    }
}
