//! What became of the queued, retained and in-flight probes in one failure, and why. The linter and
//! the windows show its text.

use std::fmt;

use derive_more::Display;
use twinboard_messaging::broker::event::DropReason;

/// How many messages are queued when a failure ends.
pub const QUEUED: usize = 50;

/// What one failure loses. Outcomes are ordered so that the worst is the greatest.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Outcome {
    /// How many of the [`QUEUED`] messages never arrive.
    pub lost: usize,
    /// None if no message is retained, with or without the failure.
    pub retained: Option<Retained>,
    /// None if the failure is that of a broker.
    pub in_flight: Option<InFlight>,
    /// Why messages are lost.
    pub cause: Option<LossCause>,
}

/// What became of the retained test message.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Display)]
pub enum Retained {
    #[display("kept")]
    Kept,
    /// An older value has replaced the newest one.
    #[display("overwritten")]
    Stale,
    #[display("lost")]
    Lost,
}

/// The worst that happens to a message that is on the wire when a bridge is cut.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Display)]
#[display(rename_all = "lowercase")]
pub enum InFlight {
    Delivered,
    Duplicated,
    Lost,
}

/// Why messages were lost.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum LossCause {
    NoPersistence,
    /// Mosquitto saves its state only from time to time.
    NotSavedYet,
    /// The broker starts without its old store.
    EmptyStore,
    /// Messages of QoS 0 are not queued.
    Qos0,
    /// The remote broker is a service that has no other QoS.
    ServiceQos0,
    CleanSession,
    Dropped(DropReason),
}

impl Outcome {
    /// Whether a message is lost, or replaced by an older one. A duplicate is not a loss.
    pub fn is_loss(&self) -> bool {
        self.lost > 0
            || self.retained > Some(Retained::Kept)
            || self.in_flight == Some(InFlight::Lost)
    }
}

/// "nothing lost", or "retained messages lost, 50 of 50 queued messages lost".
impl fmt::Display for Outcome {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut parts = Vec::new();
        if !self.is_loss() {
            parts.push("nothing lost".to_owned());
        }
        if let Some(retained) = self.retained
            && retained != Retained::Kept
        {
            parts.push(format!("retained messages {retained}"));
        }
        if self.lost > 0 {
            parts.push(format!("{} of {QUEUED} queued messages lost", self.lost));
        }
        if let Some(in_flight) = self.in_flight
            && in_flight != InFlight::Delivered
        {
            parts.push(format!("messages in flight {in_flight}"));
        }
        f.write_str(&parts.join(", "))
    }
}

impl fmt::Display for LossCause {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::NoPersistence => "the broker saves nothing to disk",
            Self::NotSavedYet => "mosquitto loses what it has received since its last save",
            Self::EmptyStore => "the broker's data is in no named volume or mounted folder",
            Self::Qos0 => "QoS 0 messages are not queued",
            Self::ServiceQos0 => {
                "the service sends all messages with QoS 0, so no rule can have them queued"
            }
            Self::CleanSession => "the bridge has no persistent session",
            Self::Dropped(DropReason::InFlight) => {
                "after a cut, mosquitto sends more QoS 2 messages at once than the receiver accepts"
            }
            Self::Dropped(reason) => return reason.fmt(f),
        })
    }
}
