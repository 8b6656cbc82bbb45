//! The mistakes of a publisher: it does not finish the handshake of QoS 2, or its packet is too large.

use std::collections::BTreeMap;
use std::time::Duration;

use super::Client;
use crate::cable::Direction;
use crate::mqtt::packet::ConnAck;
use crate::mqtt::{Packet, PacketId, QoS, Reason, Topic};
use crate::program::state::group_digits;
use crate::text::counted;
use crate::trace::PacketEvent;
use crate::verdict::LOST_AFTER;
use crate::verdict::causes::{Cause, Causes};

/// No broker is expected to refuse a smaller packet for its size, in bytes.
const LARGE: usize = 1_024;
/// A broker that does not accept a packet closes the connection within this time.
const REFUSAL_TIME: Duration = Duration::from_secs(1);

#[derive(Debug, Clone, Default)]
pub(super) struct Publishing {
    /// Its messages of QoS 2 for which it has not sent PUBREL.
    unreleased: BTreeMap<PacketId, Unreleased>,
    /// Whether it has sent a PUBREL on this connection.
    has_released: bool,
    /// Its largest PUBLISH on this connection that the broker may not have accepted.
    doubtful: Option<Sent>,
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
struct Sent {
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
            // It may not have noticed the end of its connection, or it is going to finish them now.
            self.unreleased.clear();
        }
        self.abandon(old, causes);
        (self.doubtful, self.has_released) = (None, false);
        self.announced_limit =
            answer.properties.maximum_packet_size().and_then(|size| size.try_into().ok());
    }

    /// The unfinished handshakes cannot be finished any more.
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
        (event, packet): (&PacketEvent, &Packet),
        causes: &mut Causes,
    ) {
        match (event.direction, packet) {
            (Direction::Out, Packet::Publish(publish)) if event.outcome.arrived() => {
                let (topic, id) =
                    (event.topic().unwrap_or(&publish.topic).clone(), publish.packet_id);
                if let Some(id) = id.filter(|_| publish.qos == QoS::ExactlyOnce) {
                    self.unreleased.insert(id, Unreleased { topic: topic.clone(), answered: None });
                }
                let size = event.bytes.len();
                if self
                    .doubtful
                    .as_ref()
                    .is_none_or(|old| size > old.size || at > old.at + REFUSAL_TIME)
                {
                    self.doubtful = Some(Sent { topic, id, size, at });
                }
            }
            (Direction::Out, Packet::PubRel(ack)) => {
                self.unreleased.remove(&ack.id);
                self.has_released = true;
            }
            (Direction::In, Packet::PubAck(ack) | Packet::PubRec(ack)) => {
                if ack.reason.is_error() {
                    self.unreleased.remove(&ack.id);
                } else if let Some(own) = self.unreleased.get_mut(&ack.id) {
                    own.answered = Some(at);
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
                self.unreleased.retain(|_, own| own.answered.is_some());
                if let Some(sent) =
                    self.doubtful.take().filter(|_| notice.reason == Reason::PacketTooLarge)
                {
                    self.report_size(client, &sent, None, causes);
                }
            }
            _ => {}
        }
    }

    /// Its connection has ended, maybe by a command or a fault. `limit` is the broker's `max_packet_size`.
    pub(super) fn end(
        &mut self,
        client: &Client,
        at: Duration,
        (is_by_lab, limit): (bool, Option<usize>),
        causes: &mut Causes,
    ) {
        if let Some(sent) = self.doubtful.take() {
            // Only MQTT 5 says why a broker closes a connection.
            let is_likely = !is_by_lab
                && !client.has_left
                && sent.id.is_some()
                && sent.size >= LARGE.max(self.largest_accepted + 1)
                && at < sent.at + REFUSAL_TIME;
            let limit = limit.or(self.announced_limit);
            if limit.map_or(is_likely, |limit| sent.size > limit) {
                self.unreleased.clear();
                self.report_size(client, &sent, limit, causes);
            }
        }
        // A client that finishes its handshakes was interrupted, for example by the end of its broker.
        if is_by_lab || self.has_released && !client.has_left {
            self.unreleased
                .retain(|_, own| own.answered.is_some_and(|since| at >= since + LOST_AFTER));
        }
    }

    fn report_size(&self, client: &Client, sent: &Sent, limit: Option<usize>, causes: &mut Causes) {
        client.report(causes, Cause::TooLarge, || {
            let digits = |size: usize| group_digits(size as u64);
            let (size, topic, broker) = (digits(sent.size), &sent.topic, &client.session.broker);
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

    pub(super) fn add_open(&self, client: &Client, now: Duration, causes: &mut Causes) {
        let is_overdue = |own: &&Unreleased| {
            client.connection.is_none() || own.answered.is_some_and(|at| now >= at + LOST_AFTER)
        };
        report_unreleased(client, self.unreleased.values().filter(is_overdue), causes);
    }
}

fn report_unreleased<'a>(
    client: &Client,
    mut all: impl Iterator<Item = &'a Unreleased>,
    causes: &mut Causes,
) {
    let Some(first) = all.next() else { return };
    client.report(causes, Cause::NoPubrel, || {
        let (messages, topic) = (counted(1 + all.count(), "message"), &first.topic);
        format!(
            "published {messages} on {topic} with QoS 2, but sent no PUBREL. Brokers such as mosquitto \
             deliver a message only after its PUBREL"
        )
    });
}
