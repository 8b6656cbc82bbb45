//! The table `[explore]` of `scenario.toml`. `twinboard sim --seeds` tries a system with many
//! random *schedules*: sequences of clicks, messages and failures. This table limits their length,
//! and which failures they may have.

use derive_more::Display;
use serde::{Deserialize, Serialize};
use strum::IntoEnumIterator;

/// The limits of a random schedule.
///
/// ```toml
/// [explore]
/// seconds = 20                      # length of the schedule
/// clicks = 20                       # maximum number of clicks and messages
/// troubles = 6                      # maximum number of failures; each is repaired later
/// may = ["cut", "power", "kill"]    # kinds of failures; default: all except "drop"
/// ```
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, Display)]
#[display("at most {clicks} clicks and {troubles} failures in {seconds} s")]
#[serde(default, deny_unknown_fields)]
pub struct ExploreLimits {
    /// The length of the schedule in seconds.
    pub seconds: u32,
    /// The maximum number of clicks, published numbers and messages.
    pub clicks: u32,
    /// The maximum number of failures.
    pub troubles: u32,
    pub may: Vec<FailureKind>,
}

impl Default for ExploreLimits {
    fn default() -> Self {
        let may = FailureKind::iter().filter(|kind| *kind != FailureKind::Drop);
        Self { seconds: 20, clicks: 20, troubles: 6, may: may.collect() }
    }
}

/// A kind of failure in a random schedule.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize, strum::EnumIter)]
#[serde(rename_all = "snake_case")]
pub enum FailureKind {
    /// A cable is cut, and repaired later.
    Cut,
    /// A cable is cut silently, and repaired later.
    CutSilently,
    /// A connection is cut before or after a certain packet.
    CutAt,
    /// A certain packet is dropped on an open connection. TCP never does that, and MQTT does not
    /// repair it before the next connection: later messages arrive first. [MQTT 3.1.1, section 4.2]
    Drop,
    /// Packets are held, and released later.
    Hold,
    Delay,
    /// A cable cuts connections at random.
    Lose,
    /// A board loses its power, and is powered on later.
    Power,
    /// A broker or a program is killed, and started later.
    Kill,
    /// A broker, a program or a bridge is stopped, and started later.
    Stop,
    /// A broker or a program is frozen, and thawed later.
    Freeze,
    /// A disk is full or slow for a while.
    Disk,
}
