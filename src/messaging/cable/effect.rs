//! The interface between a [cable](crate::cable) and its faults. The cable shows each packet to its
//! faults as a [`PacketContext`], and each answers with a [`PacketAction`].

use std::time::Duration;

use bytes::Bytes;
use derive_more::Display;
use serde::{Deserialize, Serialize};

use super::frame::Frame;
use crate::mqtt::Topic;

/// The direction of a packet, as the dialer of the connection sees it.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Deserialize, Serialize, Display,
)]
#[display(rename_all = "lowercase")]
#[serde(rename_all = "lowercase")]
pub enum Direction {
    /// From the dialer to the target.
    Out,
    /// From the target to the dialer.
    In,
}

impl Direction {
    pub const BOTH: [Self; 2] = [Self::Out, Self::In];

    #[must_use]
    pub fn opposite(self) -> Self {
        match self {
            Self::Out => Self::In,
            Self::In => Self::Out,
        }
    }
}

/// A packet at the head of its queue.
#[derive(Debug, Clone, Copy)]
pub struct PacketContext<'a> {
    /// The time of the decision.
    pub now: Duration,
    /// When the packet came to the cable.
    pub arrived: Duration,
    /// The number of the connection, unique in its world.
    pub connection: u64,
    pub direction: Direction,
    pub frame: Frame<'a>,
    pub client: Option<&'a str>,
    /// The topic of a PUBLISH, or of the PUBLISH whose handshake the packet belongs to.
    pub topic: Option<&'a Topic>,
}

/// What a fault does with a packet.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub enum PacketAction {
    /// The packet is sent on.
    #[default]
    Pass,
    /// The packet is sent on, but not before this time.
    Delay(Duration),
    /// The packet is discarded; the connection stays open.
    Drop,
    /// The connection is reset, and the packet is lost with it.
    CutBefore,
    /// The packet is sent on, then the connection is reset.
    CutAfter,
    /// The packet is sent on, and these packets after it.
    Repeat(Vec<Bytes>),
}

/// What a fault does with packets and connections. By default, each method has no effect.
pub trait FaultEffect {
    /// Decides about the packet at the head of its queue. Called once for each packet.
    fn decide(&mut self, _packet: &PacketContext<'_>) -> PacketAction {
        PacketAction::Pass
    }

    /// Whether the packet must wait until the cable changes. Called many times for one packet.
    fn holds(&self, _direction: Direction, _frame: Frame<'_>) -> bool {
        false
    }

    /// A packet has left its queue.
    fn packet_removed(&mut self, _direction: Direction, _frame: Frame<'_>) {}

    /// How many bytes may be sent at once; `None` is no limit.
    fn piece_bytes(&self) -> Option<usize> {
        None
    }

    /// How much later the end of a connection arrives.
    fn close_delay(&self) -> Duration {
        Duration::ZERO
    }

    /// Whether the fault will have no more effect. The cable then removes it.
    fn is_exhausted(&self) -> bool {
        false
    }
}
