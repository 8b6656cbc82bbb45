//! Finds two mistakes of a user's client as a publisher:
//!
//! - It publishes with QoS 2 and never sends PUBREL, for example because it exits too early.
//! - Its packet is too large for the broker. Before MQTT 5, the only sign is that the connection
//!   ends soon after a large PUBLISH without an acknowledgement.

use std::collections::BTreeMap;
use std::time::Duration;

use twinboard_messaging::cable::Direction;
use twinboard_messaging::mqtt::packet::ConnAck;
use twinboard_messaging::mqtt::{Packet, PacketId, QoS, Reason, Topic};
use twinboard_messaging::program::state::group_digits;
use twinboard_messaging::text::counted;

use super::Client;
use crate::trace::PacketEvent;
use crate::verdict::LOST_AFTER;
use crate::verdict::causes::{Cause, Causes};
use crate::verdict::refusals::REFUSAL_TIME;

/// No broker is expected to refuse a smaller packet for its size, in bytes.
const MIN_REFUSED_BYTES: usize = 1_024;

#[derive(Debug, Clone, Default)]
pub(super) struct Publishing {
    /// Its messages of QoS 2 for which it has not sent PUBREL.
    unreleased: BTreeMap<PacketId, Unreleased>,
    /// Whether it has sent a PUBREL on this connection.
    has_released: bool,
    /// Its largest PUBLISH on this connection that the broker may not have accepted.
    doubtful: Option<SentPublish>,
    /// The size of the largest PUBLISH that the broker has acknowledged.
    largest_accepted: usize,
    /// The Maximum Packet Size in CONNACK.
    announced_limit: Option<usize>,
}

#[derive(Debug, Clone)]
struct Unreleased {
    topic: Topic,
    /// When PUBREC reached the client.
    answered: Option<Duration>,
}

#[derive(Debug, Clone)]
struct SentPublish {
    topic: Topic,
    id: Option<PacketId>,
    size: usize,
    at: Duration,
}

impl Publishing {
    /// A new connection. `old` is the client as it was before.
    pub(super) fn connect(
        &mut self,
        old: &Client,
        answer: &ConnAck,
        is_resumed: bool,
        causes: &mut Causes,
    ) {
        if old.connection.is_some() || is_resumed {
            // It may not have noticed the end of its connection, or it is going to finish its
            // handshakes now.
            self.unreleased.clear();
        }
        self.abandon(old, causes);
        self.doubtful = None;
        self.has_released = false;
        self.announced_limit =
            answer.properties.maximum_packet_size().and_then(|size| size.try_into().ok());
    }

    /// Reports the unfinished handshakes, which cannot be finished any more.
    pub(super) fn abandon(&mut self, client: &Client, causes: &mut Causes) {
        report_unreleased(client, std::mem::take(&mut self.unreleased).values(), causes);
    }

    /// A packet for the client was lost on its cable.
    pub(super) fn lost(&mut self, packet: &Packet) {
        if let Packet::PubRec(ack) = packet {
            self.unreleased.remove(&ack.id);
        }
        self.doubtful = None;
    }

    pub(super) fn packet(
        &mut self,
        client: &Client,
        at: Duration,
        event: &PacketEvent,
        packet: &Packet,
        causes: &mut Causes,
    ) {
        match (event.direction, packet) {
            (Direction::Out, Packet::Publish(publish)) if event.outcome.arrived() => {
                let topic = event.topic().unwrap_or(&publish.topic).clone();
                let id = publish.packet_id;
                if let Some(id) = id
                    && publish.qos == QoS::ExactlyOnce
                {
                    self.unreleased.insert(id, Unreleased { topic: topic.clone(), answered: None });
                }
                // This PUBLISH becomes the doubtful one if it is larger, or if the broker would
                // have refused the earlier one by now.
                let size = event.bytes.len();
                if self
                    .doubtful
                    .as_ref()
                    .is_none_or(|old| size > old.size || at > old.at + REFUSAL_TIME)
                {
                    self.doubtful = Some(SentPublish { topic, id, size, at });
                }
            }
            (Direction::Out, Packet::PubRel(ack)) => {
                self.unreleased.remove(&ack.id);
                self.has_released = true;
            }
            (Direction::In, Packet::PubAck(ack) | Packet::PubRec(ack)) => {
                if ack.reason.is_error() {
                    self.unreleased.remove(&ack.id);
                } else if let Some(message) = self.unreleased.get_mut(&ack.id) {
                    message.answered = Some(at);
                }
                match self.doubtful.take_if(|sent| sent.id == Some(ack.id)) {
                    Some(sent) if ack.reason == Reason::PacketTooLarge => {
                        self.report_size(client, &sent, None, causes);
                    }
                    Some(sent) => self.largest_accepted = self.largest_accepted.max(sent.size),
                    None => {}
                }
            }
            (Direction::In, Packet::Disconnect(notice)) => {
                self.unreleased.retain(|_, message| message.answered.is_some());
                if let Some(sent) = self.doubtful.take()
                    && notice.reason == Reason::PacketTooLarge
                {
                    self.report_size(client, &sent, None, causes);
                }
            }
            _ => {}
        }
    }

    /// Records the end of the client's connection. `is_explained` says that a command, a fault or
    /// another mistake may have ended it. `limit` is the broker's `max_packet_size`.
    pub(super) fn end(
        &mut self,
        client: &Client,
        at: Duration,
        is_explained: bool,
        limit: Option<usize>,
        causes: &mut Causes,
    ) {
        if let Some(sent) = self.doubtful.take() {
            // If no limit is known, the size is the likely reason when nothing else explains the
            // end, and it follows soon on an unacknowledged packet that is larger than all accepted
            // ones.
            let is_likely = !is_explained
                && !client.has_left
                && sent.id.is_some()
                && sent.size >= MIN_REFUSED_BYTES.max(self.largest_accepted + 1)
                && at < sent.at + REFUSAL_TIME;
            let limit = limit.or(self.announced_limit);
            if limit.map_or(is_likely, |limit| sent.size > limit) {
                self.unreleased.clear();
                self.report_size(client, &sent, limit, causes);
            }
        }
        // A client that finishes its handshakes was interrupted, for example by the end of its
        // broker.
        if is_explained || self.has_released && !client.has_left {
            self.unreleased.retain(|_, message| {
                message.answered.is_some_and(|since| at >= since + LOST_AFTER)
            });
        }
    }

    fn report_size(
        &self,
        client: &Client,
        sent: &SentPublish,
        limit: Option<usize>,
        causes: &mut Causes,
    ) {
        client.report(causes, Cause::TooLarge, || {
            let digits = |size: usize| group_digits(size as u64);
            let size = digits(sent.size);
            let topic = &sent.topic;
            let broker = &client.session.broker;
            let why = match limit.or(self.announced_limit) {
                Some(limit) => {
                    format!("is too large: `max_packet_size` is {} bytes", digits(limit))
                }
                None => "is probably too large for `max_packet_size`".to_owned(),
            };
            format!(
                "sent {size} bytes on {topic}, and `{broker}` did not accept them. The packet {why}"
            )
        });
    }

    /// Reports the PUBREL packets that are overdue now, although they may still come.
    pub(super) fn add_open(&self, client: &Client, now: Duration, causes: &mut Causes) {
        let is_overdue = |message: &&Unreleased| {
            client.connection.is_none() || message.answered.is_some_and(|at| now >= at + LOST_AFTER)
        };
        report_unreleased(client, self.unreleased.values().filter(is_overdue), causes);
    }
}

fn report_unreleased<'a>(
    client: &Client,
    mut unreleased: impl Iterator<Item = &'a Unreleased>,
    causes: &mut Causes,
) {
    let Some(first) = unreleased.next() else { return };
    client.report(causes, Cause::NoPubrel, || {
        let messages = counted(1 + unreleased.count(), "message");
        let topic = &first.topic;
        format!(
            "published {messages} on {topic} with QoS 2, but sent no PUBREL. Brokers such as \
             mosquitto deliver a message only after its PUBREL"
        )
    });
}
