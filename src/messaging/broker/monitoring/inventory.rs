//! An inventory lists the persistent sessions and the retained messages that a broker holds.
//!
//! It goes into the trace when a broker starts or its standby has copied its state: no packet shows
//! what has survived a restart. Traces are saved, so the lists are bounded, and have checksums in
//! place of payloads, and no user names.

use serde::{Deserialize, Serialize};

use crate::broker::storage::durable::MessageId;
use crate::mqtt::{ClientId, Filter, PacketId, QoS, Topic};

/// What a broker holds at one moment. The default is the inventory of an empty broker.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Inventory {
    pub sessions: Listed<SessionInventory>,
    pub retained: Listed<MessageDigest>,
    /// The number that the next message gets.
    pub next_message: Option<MessageId>,
    /// The stored sessions that the broker has ended at its start because of new settings, with their queues' lengths.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub discarded: Vec<(ClientId, usize)>,
    /// The messages that a broker with `work_ms` computes again, and gives to new subscribers.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub backlog: Vec<MessageDigest>,
}

/// The first items of a list, and the number of the others.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Listed<T> {
    pub items: Vec<T>,
    pub left_out: usize,
}

/// A persistent session.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SessionInventory {
    pub client: ClientId,
    pub is_peer: bool,
    /// The seconds after which it expires, unless its client connects.
    pub expires_in_s: Option<u32>,
    /// A bridge of this broker has none: its rules decide what it gets.
    pub subscriptions: Listed<ListedSubscription>,
    /// The messages that the client has not acknowledged, each with the QoS of its delivery.
    pub queue: Listed<(MessageDigest, QoS)>,
    /// The QoS 2 messages from the client that the broker has forwarded, and whose PUBREL has not come.
    pub received: Vec<PacketId>,
    pub will: Option<MessageDigest>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ListedSubscription {
    pub filter: Filter,
    pub qos: QoS,
    pub no_local: bool,
    pub retain_as_published: bool,
}

/// Identifies a message without its payload.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct MessageDigest {
    pub number: MessageId,
    pub topic: Topic,
    pub payload: PayloadDigest,
}

/// Sixteen bits of a checksum. They tell two payloads apart, but are too few to confirm a guessed password.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct PayloadDigest(u16);

impl PayloadDigest {
    pub fn of(payload: &[u8]) -> Self {
        let mut crc = flate2::Crc::new();
        crc.update(payload);
        let [low, high, ..] = crc.sum().to_le_bytes();
        Self(u16::from_le_bytes([low, high]))
    }
}

impl<T> Default for Listed<T> {
    fn default() -> Self {
        Self { items: Vec::new(), left_out: 0 }
    }
}

impl<T> Listed<T> {
    pub fn is_complete(&self) -> bool {
        self.left_out == 0
    }
}
