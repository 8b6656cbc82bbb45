//! The irregularities that the ledger collects while it reads a trace: duplicates, a wrong order,
//! forgotten sessions, loops. The verdict turns them into breaches.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use twinboard_configuration::system::name::NodeName;
use twinboard_messaging::mqtt::Topic;

use super::message::{Message, MessageKey};
use super::outgoing::wrong_delivery::WrongDeliveryKind;
use crate::trace::{Endpoint, Entry};
use crate::verdict::tracker::SessionKey;

/// The number of each kind that are kept. More of them would not help the reader.
const MAX_KEPT: usize = 50;

#[derive(Debug, Clone, Default)]
pub struct Anomalies {
    /// Lost deliveries of messages that the ledger has forgotten: the message, and the index of the
    /// delivery.
    pub lost: CappedList<(Message, usize)>,
    /// Sessions that a broker did not keep, although it should, with the number of messages that
    /// were owed to them.
    pub forgotten_sessions: CappedList<Anomaly<usize>>,
    /// QoS 2 and QoS 0 messages that came to a session more than once.
    pub duplicates: CappedList<Anomaly<MessageKey>>,
    /// Messages that came after a newer one of the same publisher, topic and QoS: first the older
    /// one, which came second.
    pub out_of_order: CappedList<Anomaly<(MessageKey, MessageKey)>>,
    /// Messages that a broker should not have sent, or not in this way.
    pub wrong_deliveries: CappedList<Anomaly<WrongDeliveryKind>>,
    /// The number of messages of each program that a PUBACK or PUBREC accepted.
    pub answered: BTreeMap<NodeName, u64>,
    /// Messages that came back to a broker, by broker and topic.
    pub loops: BTreeMap<(Endpoint, Topic), Loop>,
}

/// Keeps the first `MAX_KEPT` items, and counts all.
#[derive(Debug, Clone)]
pub struct CappedList<T> {
    pub kept: Vec<T>,
    /// The number of all items.
    pub count: u64,
}

impl<T> Default for CappedList<T> {
    fn default() -> Self {
        Self { kept: Vec::new(), count: 0 }
    }
}

impl<T> CappedList<T> {
    /// Counts an item, and keeps it if there is room.
    pub fn push(&mut self, item: T) {
        self.count += 1;
        if !self.is_full() {
            self.kept.push(item);
        }
    }

    pub fn is_full(&self) -> bool {
        self.kept.len() >= MAX_KEPT
    }
}

/// Something that happened to a session.
#[derive(Debug, Clone)]
pub struct Anomaly<T> {
    pub what: T,
    pub session: SessionKey,
    /// The packet, or the broker's event, that shows it.
    pub entry: Arc<Entry>,
}

impl<T> CappedList<Anomaly<T>> {
    pub fn add(&mut self, what: T, session: &SessionKey, entry: &Arc<Entry>) {
        self.push(Anomaly { what, session: session.clone(), entry: Arc::clone(entry) });
    }
}

/// Messages of one topic that came back to a broker.
#[derive(Debug, Clone)]
pub struct Loop {
    /// The highest number of times that one message, or copies of it, were at the broker.
    pub passes: u32,
    /// How often a message came back.
    pub messages: u64,
    /// When a message first and last came back.
    pub between: (Duration, Duration),
    /// The message that came back last.
    pub last: MessageKey,
    /// The way of that message: each broker, with the rule of the bridge to the next.
    pub path: Vec<(Endpoint, String)>,
}
