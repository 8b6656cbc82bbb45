//! The table from which the windows show a broker's topics: for each topic the last message, the
//! retained message, and some recent payloads for a chart.
//!
//! Each status of the broker has a copy of the table. It is a persistent tree, so that a copy costs
//! the same with any number of topics. The broker's decisions must not depend on it.

use std::collections::VecDeque;
use std::time::Duration;

use bytes::Bytes;
use rpds::RedBlackTreeMapSync;

use crate::mqtt::{ClientId, Message, QoS, Topic};

/// A table with this many topics takes no new ones.
pub const MAX_TOPICS: usize = 20_000;
/// How many bytes of a payload are kept.
pub const MAX_PAYLOAD: usize = 512;
/// How many payloads of a topic are kept for a chart.
const MAX_HISTORY: usize = 24;
/// The longest payload that is kept for a chart, in bytes.
const MAX_HISTORY_PAYLOAD: usize = 80;

/// What Twinboard's own windows show of a broker's topics, without those that begin with `$`.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct TopicTable {
    topics: RedBlackTreeMapSync<Topic, TopicState>,
    pub from_disk: FromDisk,
    /// How many sessions and queued messages a standby has in its copy. It has no [`Status::sessions`](crate::broker::Status).
    pub copy: CopyCounts,
    /// How many messages a broker with `work_ms`, or its standby, has not cleared.
    pub backlog: usize,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct CopyCounts {
    pub sessions: usize,
    pub queued: usize,
}

/// What a broker found in its store when it started.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct FromDisk {
    pub retained: usize,
    pub sessions: usize,
    /// The sessions in which messages waited, and how many.
    pub waiting: Vec<(ClientId, usize)>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TopicState {
    pub last: TopicMessage,
    pub retained: Option<TopicMessage>,
    /// The last short payloads, oldest first.
    pub history: VecDeque<Bytes>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TopicMessage {
    /// The first bytes of the payload.
    pub payload: Bytes,
    /// The checksum of the bytes after them.
    rest: u32,
    pub qos: QoS,
    /// When it came; none if that was before the broker's start.
    pub at: Option<Duration>,
    /// The client or bridge that brought it.
    pub client: Option<ClientId>,
}

impl TopicMessage {
    pub fn new(message: &Message, at: Option<Duration>, client: Option<ClientId>) -> Self {
        let (first, rest) = message.payload.split_at(message.payload.len().min(MAX_PAYLOAD));
        let mut checksum = flate2::Crc::new();
        checksum.update(rest);
        // A slice would keep the whole buffer of a connection.
        Self {
            payload: Bytes::copy_from_slice(first),
            rest: checksum.sum(),
            qos: message.qos,
            at,
            client,
        }
    }

    pub fn has_same_payload(&self, other: &Self) -> bool {
        (&self.payload, self.rest) == (&other.payload, other.rest)
    }
}

impl TopicTable {
    pub fn get(&self, topic: &Topic) -> Option<&TopicState> {
        self.topics.get(topic)
    }

    pub fn iter(&self) -> impl Iterator<Item = (&Topic, &TopicState)> {
        self.topics.iter()
    }

    pub fn size(&self) -> usize {
        self.topics.size()
    }

    pub fn is_full(&self) -> bool {
        self.topics.size() >= MAX_TOPICS
    }

    /// Whether this is an unchanged copy of `other`.
    pub fn is_copy_of(&self, other: &Self) -> bool {
        self.topics.ptr_eq(&other.topics)
    }

    /// Sets the last message of a topic.
    pub fn publish(&mut self, topic: &Topic, last: TopicMessage) {
        if topic.is_dollar() {
            return;
        }
        let short = (last.payload.len() <= MAX_HISTORY_PAYLOAD).then(|| last.payload.clone());
        if let Some(state) = self.topics.get_mut(topic) {
            if state.history.len() == MAX_HISTORY {
                state.history.pop_front();
            }
            if let Some(payload) = short {
                state.history.push_back(payload);
            }
            state.last = last;
        } else if !self.is_full() {
            let state = TopicState { last, retained: None, history: short.into_iter().collect() };
            self.topics.insert_mut(topic.clone(), state);
        }
    }

    /// Makes the last message of a topic its retained one. A message without payload deletes that.
    pub fn retain_last(&mut self, topic: &Topic) {
        if let Some(state) = self.topics.get_mut(topic) {
            state.retained =
                if state.last.payload.is_empty() { None } else { Some(state.last.clone()) };
        }
    }

    pub(crate) fn clear_retained(&mut self, topic: &Topic) {
        if let Some(state) = self.topics.get_mut(topic) {
            state.retained = None;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn message(topic: &Topic, payload: String) -> TopicMessage {
        TopicMessage::new(&Message::new(topic.clone(), payload, QoS::AtMostOnce, false), None, None)
    }

    #[test]
    fn the_table_is_bounded_and_its_copies_do_not_change() {
        let mut table = TopicTable::default();
        let topics: Vec<_> =
            (0..=MAX_TOPICS).flat_map(|n| Topic::parse(&format!("t/{n}"))).collect();
        for topic in &topics {
            table.publish(topic, message(topic, "first".to_owned()));
        }
        assert!(table.is_full() && table.get(&topics[MAX_TOPICS]).is_none());
        let copy = table.clone();
        assert!(copy.is_copy_of(&table));
        for n in 0..100 {
            table.publish(&topics[0], message(&topics[0], n.to_string()));
        }
        assert!(!copy.is_copy_of(&table));
        let [old, new] = [&copy, &table].map(|table| table.get(&topics[0]).expect("a topic"));
        assert_eq!((&old.last.payload[..], &new.last.payload[..]), (&b"first"[..], &b"99"[..]));
        assert_eq!(new.history.len(), MAX_HISTORY);
    }

    #[test]
    fn long_payloads_differ_by_their_last_byte() {
        let topic = Topic::parse("t").expect("a topic");
        let [one, same, other] =
            ["a", "a", "b"].map(|end| message(&topic, "x".repeat(9_000) + end));
        assert!(one.has_same_payload(&same) && !one.has_same_payload(&other));
    }
}
