//! Limits of a program's connection, for the live and the simulated world.

use std::time::Duration;

use super::Link;

/// The usual keep-alive interval of programs.
pub(crate) const KEEP_ALIVE: Duration = Duration::from_mins(1);

/// How many publications of QoS 1 and 2 may be in flight, from PUBLISH to PUBACK or PUBCOMP. The
/// next one waits. This is also mosquitto's default.
pub const MAX_IN_FLIGHT: u16 = 20;

/// Waits and timeouts of a program's connection.
#[derive(Debug, Clone, Copy)]
pub struct Limits {
    /// The wait before the first dial after a lost connection.
    pub first_wait: Duration,
    /// The longest wait between two dials. The wait doubles up to this value.
    pub longest_wait: Duration,
    /// After a connection of at least this length, the wait is `first_wait` again. So a connection
    /// that is always lost at once is not dialled too often.
    pub stable_after: Duration,
    /// How long a polite stop may take in total.
    pub stop: Duration,
    /// How long the broker may take to answer. MQTT 3.1.1 resends nothing on an open connection
    /// [MQTT-4.4.0-1], so after a lost answer only a new connection helps.
    pub answer: Duration,
}

impl Link {
    /// The limits of a connection over this link.
    pub fn limits(&self) -> Limits {
        Limits { answer: self.answer_within.unwrap_or(LIMITS.answer), ..LIMITS }
    }
}

/// The limits of all programs.
pub const LIMITS: Limits = Limits {
    first_wait: Duration::from_millis(250),
    longest_wait: Duration::from_secs(1),
    stable_after: Duration::from_secs(2),
    stop: Duration::from_secs(1),
    answer: Duration::from_secs(15),
};
