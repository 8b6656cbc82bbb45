//! Follows the open QoS 1 and 2 handshakes of a session, to find packets that break MQTT's rules: a
//! packet id that is still in use, a repeat without DUP, or an acknowledgement of nothing.
//!
//! Each [`Direction`] has a [`Sending`] and a [`Receiving`]. They belong to the session, because
//! handshakes go on over a new connection.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use derive_more::Display;
use twinboard_configuration::system::name::CableName;
use twinboard_messaging::cable::Direction;
use twinboard_messaging::mqtt::packet::Publish;
use twinboard_messaging::mqtt::{Packet, PacketId, PacketKind, QoS, Topic};

use super::rule::ProtocolRule;
use crate::trace::{Endpoint, Entry, Event, PacketEvent};

/// The handshakes of a session, as both its broker and its client should know them; by direction.
#[derive(Debug, Clone, Default)]
pub(in crate::verdict) struct Handshakes {
    pub(super) sending: [Sending; 2],
    pub(super) receiving: [Receiving; 2],
}

impl Handshakes {
    /// The messages whose sender waits for an acknowledgement: at most `limit` in each direction.
    pub(crate) fn unfinished(&self, limit: usize) -> impl Iterator<Item = UnfinishedMessage> {
        self.sending.iter().flat_map(move |sending| sending.unfinished().take(limit))
    }

    /// The PUBREL packets that the broker sent on another connection, and did not repeat on this
    /// one.
    pub(crate) fn not_released(&self, connection: u64) -> impl Iterator<Item = &Arc<Entry>> {
        let open = self.sending[Direction::In as usize].open.values();
        open.filter(move |handshake| handshake.released.is_some_and(|on| on != connection))
            .map(|handshake| &handshake.last)
    }
}

/// The open handshakes of one sender.
#[derive(Debug, Clone, Default)]
pub(super) struct Sending {
    open: BTreeMap<PacketId, Handshake>,
    /// The `order` of the handshake that began last.
    next: u64,
}

/// What a repeated PUBLISH must have in common with the first.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Content {
    topic: Topic,
    payload: Bytes,
    qos: QoS,
}

/// A message whose handshake is not finished at the sender.
#[derive(Debug, Clone)]
struct Handshake {
    content: Content,
    /// Numbers the messages in the order in which they were first sent. `None` if that is not
    /// known: the message was repeated after its acknowledgement, which the sender did not store.
    order: Option<u64>,
    first_connection: u64,
    /// The connection on which PUBLISH was last sent.
    pub(super) connection: u64,
    /// Whether PUBREC arrived.
    received: bool,
    /// The connection on which PUBREL was last sent.
    released: Option<u64>,
    /// The last PUBLISH or PUBREL that was sent.
    last: Arc<Entry>,
}

/// What is known of the connection on which a PUBLISH is sent.
#[derive(Debug, Clone, Copy)]
pub(super) struct SendContext {
    pub(super) connection: u64,
    /// Whether the sender has not sent anything in this session before.
    pub(super) new_session: bool,
    /// Whether PUBLISH may be repeated on the same connection, as in MQTT 3.1.1.
    pub(super) may_repeat: bool,
}

/// A rule that a packet breaks.
pub(in crate::verdict) struct Violation {
    pub rule: ProtocolRule,
    /// The earlier packet that shows why this one is wrong.
    pub before: Option<Arc<Entry>>,
}

impl Violation {
    /// A violation that the packet shows by itself.
    pub(super) fn of(rule: ProtocolRule) -> Self {
        Self { rule, before: None }
    }
}

impl Sending {
    /// Records a PUBLISH. Returns the rule that it violates.
    pub(super) fn publish(
        &mut self,
        id: PacketId,
        publish: &Publish,
        topic: &Topic,
        send_context: SendContext,
        entry: &Arc<Entry>,
    ) -> Option<Violation> {
        let content =
            Content { topic: topic.clone(), payload: publish.payload.clone(), qos: publish.qos };
        let overtaken = self.is_overtaken(id, send_context.connection);
        let Some(handshake) = self.open.get_mut(&id) else {
            self.begin(id, content, send_context.connection, entry);
            if publish.dup
                && let Some(handshake) = self.open.get_mut(&id)
            {
                handshake.order = None;
            }
            if send_context.new_session && publish.dup {
                return Some(Violation::of(ProtocolRule::DupUnexpected));
            }
            return None;
        };
        let before = Some(Arc::clone(&handshake.last));
        if handshake.content != content {
            self.begin(id, content, send_context.connection, entry);
            return Some(Violation { rule: ProtocolRule::IdInUse, before });
        }
        let same_connection = handshake.connection == send_context.connection;
        let violated = if handshake.released.is_some() {
            Some(ProtocolRule::PublishAfterPubrel)
        } else if !publish.dup {
            Some(ProtocolRule::DupMissing)
        } else if same_connection && !send_context.may_repeat {
            Some(ProtocolRule::ResentOnSameConnection)
        } else if !same_connection && overtaken {
            Some(ProtocolRule::ResendOrder)
        } else {
            None
        };
        handshake.connection = send_context.connection;
        handshake.last = Arc::clone(entry);
        violated.map(|rule| Violation { rule, before })
    }

    /// Whether a later message of the same topic and QoS was repeated before this one. Messages of
    /// different topics have no order. [MQTT-4.6.0-5, -6]
    fn is_overtaken(&self, id: PacketId, connection: u64) -> bool {
        let Some(handshake) = self.open.get(&id) else { return false };
        let Some(order) = handshake.order else { return false };
        let Content { topic, qos, .. } = &handshake.content;
        let mut repeated = self
            .open
            .values()
            .filter(|other| other.connection == connection && other.first_connection != connection);
        repeated.any(|other| {
            other.order > Some(order) && other.content.topic == *topic && other.content.qos == *qos
        })
    }

    fn begin(&mut self, id: PacketId, content: Content, connection: u64, entry: &Arc<Entry>) {
        self.next += 1;
        let begun = Handshake {
            content,
            order: Some(self.next),
            first_connection: connection,
            connection,
            received: false,
            released: None,
            last: Arc::clone(entry),
        };
        self.open.insert(id, begun);
    }

    pub(super) fn pubrec_received(&mut self, id: PacketId) {
        if let Some(handshake) = self.open.get_mut(&id) {
            handshake.received = true;
        }
    }

    /// Records a PUBREL. If it was sent before PUBREC arrived, returns the packet before it.
    pub(super) fn pubrel_sent(
        &mut self,
        id: PacketId,
        connection: u64,
        entry: &Arc<Entry>,
    ) -> Option<Arc<Entry>> {
        let handshake = self.open.get_mut(&id)?;
        // On an earlier connection, PUBREC may have arrived unseen.
        let is_early = !handshake.received && handshake.connection == connection;
        handshake.released = Some(connection);
        let before = std::mem::replace(&mut handshake.last, Arc::clone(entry));
        if is_early { Some(before) } else { None }
    }

    /// Removes a handshake that is finished, or whose state is not certain any more.
    pub(super) fn finish(&mut self, id: PacketId) {
        self.open.remove(&id);
    }

    /// The messages whose sender waits for an acknowledgement.
    fn unfinished(&self) -> impl Iterator<Item = UnfinishedMessage> {
        self.open.iter().filter_map(|(id, handshake)| {
            let Event::Packet(event) = &handshake.last.event else { return None };
            let Content { topic, qos, .. } = &handshake.content;
            Some(UnfinishedMessage {
                cable: event.connection.cable.clone(),
                sender: event.sender().clone(),
                id: *id,
                topic: topic.clone(),
                waits_for: match (qos, handshake.received) {
                    (QoS::ExactlyOnce, true) => PacketKind::PUBCOMP,
                    (QoS::ExactlyOnce, false) => PacketKind::PUBREC,
                    _ => PacketKind::PUBACK,
                },
            })
        })
    }

    /// Removes all handshakes.
    pub(super) fn forget(&mut self) {
        self.open.clear();
    }
}

/// The packets that arrived at one side, and how often it may acknowledge them. It need not
/// acknowledge each: it may have been down when the packet came.
#[derive(Debug, Clone, Default)]
pub(super) struct Receiving {
    /// Whether all packets of this session are known.
    pub(super) complete: bool,
    /// The acknowledgements that may still be sent, and how often.
    open: BTreeMap<(PacketKind, PacketId), u32>,
}

impl Receiving {
    /// A session that has received nothing yet.
    pub(super) fn of_new_session() -> Self {
        Self { complete: true, ..Self::default() }
    }

    pub(super) fn packet_arrived(&mut self, packet: &Packet) {
        let answer = match packet {
            Packet::Publish(publish) => publish.packet_id.map(|id| match publish.qos {
                QoS::ExactlyOnce => (PacketKind::PUBREC, id),
                _ => (PacketKind::PUBACK, id),
            }),
            Packet::PubRel(ack) => Some((PacketKind::PUBCOMP, ack.id)),
            _ => None,
        };
        if let Some(answer) = answer {
            *self.open.entry(answer).or_default() += 1;
        }
    }

    /// Returns whether this acknowledgement is allowed.
    pub(super) fn acknowledge(&mut self, packet: &Packet) -> bool {
        let answer = match packet {
            Packet::PubAck(ack) => (PacketKind::PUBACK, ack.id),
            Packet::PubRec(ack) => (PacketKind::PUBREC, ack.id),
            Packet::PubComp(ack) => (PacketKind::PUBCOMP, ack.id),
            _ => return true,
        };
        let Some(count) = self.open.get_mut(&answer) else { return !self.complete };
        *count -= 1;
        if *count == 0 {
            self.open.remove(&answer);
        }
        true
    }
}

/// A message of QoS 1 or 2 whose sender waits for an acknowledgement.
#[derive(Debug, Clone, PartialEq, Eq, Display)]
#[display("{sender} waits for {waits_for} {id}: {topic}")]
pub struct UnfinishedMessage {
    /// The cable on which it was last sent.
    pub cable: CableName,
    pub sender: Endpoint,
    pub id: PacketId,
    pub topic: Topic,
    /// PUBACK, PUBREC or PUBCOMP.
    pub waits_for: PacketKind,
}

impl UnfinishedMessage {
    /// The message of a PUBLISH that needs an acknowledgement.
    pub fn from_publish(event: &PacketEvent) -> Option<Self> {
        let Some(Packet::Publish(publish)) = event.packet() else { return None };
        let is_qos2 = publish.qos == QoS::ExactlyOnce;
        Some(Self {
            cable: event.connection.cable.clone(),
            sender: event.sender().clone(),
            id: publish.packet_id?,
            topic: event.topic()?.clone(),
            waits_for: if is_qos2 { PacketKind::PUBREC } else { PacketKind::PUBACK },
        })
    }
}
