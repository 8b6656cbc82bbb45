//! What the ledger knows of one broker: its sessions, and the contents that it has a reason to
//! send.
//!
//! Packets identify a message only by its [`Content`]. So the ledger counts how often each content
//! was published, and remembers the wills of clients. With these it tells a duplicate or an
//! invented message from one that merely equals another.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use twinboard_messaging::broker::MessageId;
use twinboard_messaging::mqtt::{ClientId, Topic};

use super::Message;
use super::session::{Content, Session};

/// Above this number of wills, those of ended connections may be forgotten.
const MAX_WILLS: usize = 1_000;

/// The sessions, retained messages and wills of a broker.
#[derive(Debug, Clone, Default)]
pub struct BrokerState {
    /// Its sessions, including those of its own bridges.
    pub sessions: BTreeMap<ClientId, Session>,
    /// The messages that it should retain. Only kept for brokers with a bridge.
    pub retained: BTreeMap<Topic, Retained>,
    /// How often the broker may forward each topic and payload. Counts only messages that the
    /// ledger remembers.
    pub publish_counts: BTreeMap<Content, usize>,
    /// The wills of its clients, also from earlier connections.
    pub wills: BTreeMap<Content, Will>,
    /// The first message that it numbered in this trace. Earlier ones are from before.
    pub first_number: Option<MessageId>,
    /// Whether its events report refused messages. Only native brokers do this.
    pub reports_refusals: bool,
}

/// A will. Several clients may have the same one.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Will {
    /// The open connections that have it.
    pub connections: BTreeSet<u64>,
    /// Whether a connection ended without DISCONNECT. The broker may then publish it at any time.
    pub is_due: bool,
    /// The number of the first DISCONNECT that removed it. [MQTT-3.14.4-3]
    pub disconnect_entry: Option<u64>,
}

/// The retained message of a topic.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Retained {
    /// The last payload; empty if the message was deleted.
    pub payload: Bytes,
    /// The sessions of the bridges that published to the topic; none stands for all other clients.
    pub writers: BTreeSet<Option<ClientId>>,
}

impl BrokerState {
    /// Whether no other message has this topic and payload.
    pub fn is_unique(&self, content: &Content) -> bool {
        self.publish_counts.get(content) == Some(&1) && !self.wills.contains_key(content)
    }

    /// Whether a client has or had a will on this topic.
    pub(in crate::verdict) fn has_will_on(&self, topic: &Topic) -> bool {
        self.wills.keys().any(|(will_topic, _)| will_topic == topic)
    }

    /// Takes a message out of `publish_counts`, and out of those that await a number. The broker
    /// has refused it, or the ledger forgets it.
    pub(super) fn uncount(&mut self, message: &Message) {
        let content = message.content();
        if let Some(count) = self.publish_counts.get_mut(&content) {
            *count = count.saturating_sub(message.passed_on);
            if *count == 0 {
                self.publish_counts.remove(&content);
            }
        }
        if let Some(session) = self.sessions.get_mut(&message.publisher.client) {
            session.unnumbered.pop_front_if(|first| *first == message.key);
        }
    }

    /// Adds the will of a new connection. Returns whether other wills were forgotten.
    pub fn add_will(&mut self, will: Content, connection: u64) -> bool {
        self.wills.entry(will).or_default().connections.insert(connection);
        // This visits all wills, so it must not happen each time.
        let before = self.wills.len();
        if before > MAX_WILLS && before.is_power_of_two() {
            self.wills.retain(|_, will| !will.connections.is_empty());
        }
        self.wills.len() < before
    }

    /// Ends a will with its connection. `disconnect` is the number of the DISCONNECT that removed
    /// it.
    pub fn end_will(&mut self, will: &Content, connection: u64, disconnect: Option<u64>) {
        if let Some(will) = self.wills.get_mut(will)
            && will.connections.remove(&connection)
        {
            will.is_due |= disconnect.is_none();
            will.disconnect_entry = will.disconnect_entry.into_iter().chain(disconnect).min();
        }
    }
}

impl Will {
    /// Whether the broker may send it on a connection that began with the entry `began`. A
    /// DISCONNECT counts only for connections that began before it, because the broker may read it
    /// late.
    pub fn may_be_sent(&self, began: u64) -> bool {
        self.is_due
            || !self.connections.is_empty()
            || self.disconnect_entry.is_some_and(|at| at < began)
    }
}
