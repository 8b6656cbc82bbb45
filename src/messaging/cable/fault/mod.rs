//! The list of faults that can be set on a cable, with their names and descriptions. `kinds.rs` has
//! their effects. In a scenario, in a schedule and on the command line a fault is written like
//! this:
//!
//! ```toml
//! direction = "in"                              # as the dialer sees it; both, if left out
//! drop = { packet = "PUBREC", nth = 2 }
//! ```

mod kinds;
mod text;

use std::fmt;
use std::time::Duration;

use serde::{Deserialize, Serialize};

pub use kinds::*;

use crate::cable::effect::{Direction, FaultEffect};
use crate::cable::selector::PacketSelector;

/// A fault as it is set on a cable.
#[derive(Debug, Clone, PartialEq)]
pub struct Fault {
    /// The direction of the packets it applies to; `None` is both.
    pub direction: Option<Direction>,
    pub kind: FaultKind,
}

macro_rules! kinds {
    ($($name:literal $kind:ident $lasts:literal $example:literal $meaning:literal)*) => {
        /// The kinds of faults.
        #[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
        #[expect(missing_docs, reason = "each type has its own description")]
        pub enum FaultKind {
            $(#[serde(rename = $name)] $kind($kind),)*
        }

        /// The names of all kinds, as written in a scenario.
        pub const NAMES: &[&str] = &[$($name),*];

        /// An example of each kind, and what it does: for `help`, and for the manual.
        #[cfg(feature = "live")]
        pub const FORMS: &[(&str, &str)] =
            &[$((concat!($name, " = ", $example), $meaning)),*];

        impl FaultKind {
            /// Whether it disturbs the cable until it is cleared, and not only single packets.
            pub fn lasts(&self) -> bool {
                match self {
                    $(Self::$kind(_) => $lasts,)*
                }
            }

            /// The name, as written in a scenario.
            pub fn name(&self) -> &'static str {
                match self {
                    $(Self::$kind(_) => $name,)*
                }
            }

            pub fn effect(&self) -> &dyn FaultEffect {
                match self {
                    $(Self::$kind(fault) => fault,)*
                }
            }

            /// Like [`effect`](Self::effect), for the methods that change the fault.
            pub fn effect_mut(&mut self) -> &mut dyn FaultEffect {
                match self {
                    $(Self::$kind(fault) => fault,)*
                }
            }
        }

        $(
            impl From<$kind> for FaultKind {
                fn from(fault: $kind) -> Self {
                    Self::$kind(fault)
                }
            }
        )*
    };
}

// The name, the type, whether it lasts, an example, and what that does.
kinds! {
    "cut" Cut true "{}"
        "ends all connections, and refuses new ones"
    "silent" Silent true "{}"
        "no packet passes, and neither end notices"
    "hold" Hold true "{}"
        "packets are held in the cable until a `release` step lets them pass"
    "drop" Drop false r#"{ packet = "PUBREC", nth = 2 }"#
        "the second PUBREC is lost, and the connection stays open"
    "cut_before" CutBefore false r#"{ packet = "PUBLISH", topic = "a/#" }"#
        "the connection ends before this packet"
    "cut_after" CutAfter false r#"{ client = "guest", times = 3 }"#
        "the connection ends after each of the next three packets of this client"
    "repeat" Repeat false r#"{ last = 2, after = { packet = "PUBLISH" } }"#
        "after the next PUBLISH, the last two packets are sent again; a repeated PUBLISH gets the DUP flag"
    "lose" Lose true "{ chance = 0.1 }"
        "with this probability, a packet is lost and its connection ends; `seed` is optional"
    "delay" Delay true "{ ms = 20, jitter_ms = 5 }"
        "each packet is delayed"
    "bandwidth" Bandwidth true "{ bytes_per_s = 1000 }"
        "at most this many bytes pass in a second"
    "slice" Slice true "{ bytes = 3 }"
        "packets are split into TCP segments of this many bytes"
    "slow_close" SlowClose true "{ ms = 500 }"
        "when one end closes the connection, the other end learns of it with this delay"
}

impl FaultKind {
    /// The longest time for which it delays a packet of this size, or the end of a connection. It is
    /// zero for a fault that holds packets until a command.
    pub fn longest_delay(&self, packet_bytes: usize) -> Duration {
        Duration::from_millis(match self {
            Self::Delay(delay) => delay.ms.saturating_add(delay.jitter_ms),
            Self::SlowClose(close) => close.ms,
            Self::Bandwidth(limit) => {
                (packet_bytes as u64).saturating_mul(1_000) / limit.bytes_per_s.max(1)
            }
            _ => 0,
        })
    }
}

impl FaultKind {
    /// The selector of a fault that affects only some packets.
    pub(super) fn selector_mut(&mut self) -> Option<&mut PacketSelector> {
        match self {
            Self::Drop(Drop(selector))
            | Self::CutBefore(CutBefore(selector))
            | Self::CutAfter(CutAfter(selector))
            | Self::Repeat(Repeat { after: selector, .. }) => Some(selector),
            _ => None,
        }
    }
}

impl Fault {
    pub fn both(kind: impl Into<FaultKind>) -> Self {
        Self { direction: None, kind: kind.into() }
    }

    pub fn one_way(direction: Direction, kind: impl Into<FaultKind>) -> Self {
        Self { direction: Some(direction), kind: kind.into() }
    }

    /// Whether the fault applies to packets in this direction.
    pub fn applies_to(&self, direction: Direction) -> bool {
        self.direction.is_none_or(|affected| affected == direction)
    }
}

/// "drop the next PUBREC".
impl fmt::Display for FaultKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Cut(Cut {}) => f.write_str("cut"),
            Self::Silent(Silent {}) => f.write_str("let nothing pass, and close no connection"),
            Self::Hold(hold) if hold.only_messages => f.write_str("hold the packets of messages"),
            Self::Hold(_) => f.write_str("hold every packet"),
            Self::Drop(Drop(packet)) => write!(f, "drop {packet}"),
            Self::CutBefore(CutBefore(packet)) => write!(f, "cut before {packet}"),
            Self::CutAfter(CutAfter(packet)) => write!(f, "cut after {packet}"),
            Self::Repeat(Repeat { last: 0 | 1, after, .. }) => write!(f, "repeat {after}"),
            Self::Repeat(Repeat { last, after, .. }) => {
                write!(f, "repeat the last {last} packets after {after}")
            }
            Self::Lose(Lose { chance, .. }) => {
                write!(f, "lose a connection with {} % of the packets", chance * 100.0)
            }
            Self::Delay(Delay { ms, jitter_ms: 0, .. }) => write!(f, "delay packets by {ms} ms"),
            Self::Delay(Delay { ms, jitter_ms, .. }) => {
                write!(f, "delay packets by {ms} ms, give or take {jitter_ms} ms")
            }
            Self::Bandwidth(Bandwidth { bytes_per_s, .. }) => {
                write!(f, "let {bytes_per_s} bytes pass a second")
            }
            Self::Slice(Slice { bytes }) => write!(f, "send {} bytes at once", bytes.max(&1)),
            Self::SlowClose(SlowClose { ms }) => {
                write!(f, "let the end of a connection arrive {ms} ms later")
            }
        }
    }
}

/// "drop the next PUBREC (in)".
impl fmt::Display for Fault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.kind.fmt(f)?;
        match self.direction {
            Some(direction) => write!(f, " ({direction})"),
            None => Ok(()),
        }
    }
}
