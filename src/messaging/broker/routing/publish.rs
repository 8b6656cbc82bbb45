//! Receives messages: checks a PUBLISH against the limits and the ACL, passes it to `route.rs`, and
//! acknowledges it. This file also dispatches the other packets of a connected client, and handles
//! acknowledgements. Bridges share most of it. [MQTT 5.0, sections 3.3 to 3.7, 4.3 and 4.9]
//!
//! A message is refused if it cannot be kept: the store fails, memory is full, or the queue for a
//! bridge or a peer is full. `send(.., true)` holds a packet back until the changes so far are on
//! disk.

use std::time::Duration;

use bytes::Bytes;

use super::route::Publisher;
use super::subscribers::Subscriber;
use crate::broker::Broker;
use crate::broker::access::acl::Action;
use crate::broker::access::service::Reaction;
use crate::broker::connections::connection::PeerKind;
use crate::broker::event::{DropReason, Event};
use crate::broker::ids::{ConnId, SessionKey};
use crate::broker::monitoring::sys_values::is_reserved_topic;
use crate::broker::reasons::Ending;
use crate::broker::sessions::queue::AckResult;
use crate::broker::settings::differences::Difference;
use crate::mqtt::packet::{Ack, ProtocolLevel, Publish};
use crate::mqtt::{Message, Packet, PacketId, QoS, Reason, Topic};

/// Payloads up to this size are copied before they are kept. Without the copy, a small message
/// would keep the large buffer that it was read into.
const MAX_COPY_BYTES: usize = 16 * 1024;

impl Broker {
    /// Handles a packet of a client whose CONNECT was accepted.
    pub(in crate::broker) fn client_packet(
        &mut self,
        conn: ConnId,
        key: SessionKey,
        packet: Packet,
    ) {
        self.sessions[key].set_unconfirmed(false, &mut self.commits);
        match packet {
            Packet::Publish(publish) => self.client_publish(conn, key, publish),
            Packet::Subscribe(packet) => self.subscribe(conn, key, &packet),
            Packet::Unsubscribe(packet) => self.unsubscribe(conn, key, &packet),
            Packet::PingReq => self.send(conn, Packet::PingResp, false),
            Packet::Disconnect(notice) => self.disconnect(conn, key, &notice),
            Packet::PubAck(_) | Packet::PubRec(_) | Packet::PubComp(_) | Packet::PubRel(_) => {
                self.handle_ack(conn, key, &packet);
            }
            Packet::Connect(_) => {
                // [MQTT-3.1.0-2]
                self.close_with_reason(conn, Reason::ProtocolError, "a second CONNECT");
            }
            Packet::Auth(_) => {
                // [MQTT-4.12.0-7]
                let text = "AUTH, although CONNECT named no authentication method";
                self.close_with_reason(conn, Reason::ProtocolError, text);
            }
            Packet::ConnAck(_) | Packet::SubAck(_) | Packet::UnsubAck(_) | Packet::PingResp => {
                self.close_with_reason(
                    conn,
                    Reason::ProtocolError,
                    "a packet that only a broker sends",
                );
            }
        }
    }

    /// Handles a client's PUBLISH. A protocol violation closes the connection. A message that is
    /// only too large or not allowed is answered and dropped.
    fn client_publish(&mut self, conn: ConnId, key: SessionKey, mut publish: Publish) {
        let limits = self.limits_of(conn);
        if publish.qos > limits.max_qos {
            return self.close_with_reason(
                conn,
                Reason::QosNotSupported,
                Ending::QosAboveMax.text(),
            );
        }
        if publish.retain && !limits.retain_available {
            let text = Ending::RetainNotAvailable.text();
            return self.close_with_reason(conn, Reason::RetainNotSupported, text);
        }
        if publish.properties.subscription_identifier().is_some() {
            // [MQTT-3.3.4-6]
            let text = "a client's PUBLISH has a subscription identifier";
            return self.close_with_reason(conn, Reason::ProtocolError, text);
        }
        if !self.check_incoming_publish(conn, &mut publish) {
            return;
        }
        // Set if the broker imitates a public service that would not accept this message.
        let beyond_service = self.limit_to_service(conn, key, &mut publish);
        if let Some((Reaction::Closes | Reaction::Refuses, text)) = beyond_service {
            self.emit_not_accepted(key, &publish, DropReason::Service);
            return self.close_with_reason(conn, Reason::NotAuthorized, &text);
        }
        let refused = if let Some(reason) = self.size_refusal(&publish.payload) {
            Some((DropReason::TooLarge, reason))
        } else if is_reserved_topic(&publish.topic) {
            Some((DropReason::ReservedTopic, Reason::NotAuthorized))
        } else if !self.is_allowed(key, Action::Write, &publish.topic) {
            Some((DropReason::NotAllowed, Reason::NotAuthorized))
        } else if beyond_service.is_some() {
            Some((DropReason::Service, Reason::Success))
        } else {
            None
        };
        if let Some((reason, ack_reason)) = refused {
            self.emit_not_accepted(key, &publish, reason);
            if let Some((Reaction::Ignores, _)) = beyond_service {
                return;
            }
            return self.accept_publish(conn, key, &publish, &publish.topic, |_| ack_reason);
        }
        if self.hold_until_pubrel(conn, key, &publish) {
            return;
        }
        self.accept_publish(conn, key, &publish, &publish.topic, |broker| {
            broker.publish_from_client(conn, key, &publish)
        });
    }

    /// Reports a PUBLISH that the broker does not accept from the client of a session.
    pub(in crate::broker) fn emit_not_accepted(
        &mut self,
        key: SessionKey,
        publish: &Publish,
        reason: DropReason,
    ) {
        let client = self.sessions[key].client.clone();
        let topic = publish.topic.clone();
        self.emit_event(Event::Dropped { message: None, client, topic, qos: publish.qos, reason });
    }

    /// The reason code for a payload above `message_size_limit`.
    pub(in crate::broker) fn size_refusal(&self, payload: &[u8]) -> Option<Reason> {
        let limits = &self.settings.limits;
        if limits.message_size_limit == 0 || payload.len() <= limits.message_size_limit {
            return None;
        }
        // MQTT has no code for this. Not `QuotaExceeded`: a bridge would send the message again.
        if limits.has(Difference::Packets) {
            Some(Reason::PacketTooLarge)
        } else {
            Some(Reason::ImplementationSpecificError)
        }
    }

    /// Passes on an accepted message, and returns the reason code for its acknowledgement.
    #[inline]
    pub(in crate::broker) fn publish_from_client(
        &mut self,
        conn: ConnId,
        key: SessionKey,
        publish: &Publish,
    ) -> Reason {
        let qos = publish.qos.min(self.service_qos());
        let message = self.new_message(publish, publish.topic.clone(), qos);
        let origin = Publisher {
            packet: self.incoming_packet(conn, publish, None),
            ..Publisher::of(key, self.sessions[key].client.clone())
        };
        if self.is_for_http(conn) {
            self.publish_request(conn, message, &origin)
        } else if self.publish_message(message, Some(&origin)) {
            Reason::Success
        } else {
            Reason::NoMatchingSubscribers
        }
    }

    /// Resolves the topic alias of a PUBLISH, and checks the Receive Maximum. Returns `false` if
    /// the connection was closed.
    pub(in crate::broker) fn check_incoming_publish(
        &mut self,
        conn: ConnId,
        publish: &mut Publish,
    ) -> bool {
        let Some(connection) = self.connections.get_mut(&conn) else { return false };
        if connection.level != ProtocolLevel::V5 {
            return true;
        }
        if let Err(reason) = connection.aliases.resolve(publish) {
            self.close_with_reason(conn, reason, "the topic alias is not valid"); // [MQTT-3.3.2-9]
            return false;
        }
        // Repeats do not count: mosquitto 2.0's bridge exceeds the limit with them when it resumes
        // its session, and would do so at every connect.
        //
        // QoS 1 does not count either. paho sends its whole backlog when it reconnects, and after each
        // disconnection it would repeat what the broker has accepted, until the copies fill the queues.
        if publish.qos == QoS::ExactlyOnce && !publish.dup {
            connection.unacknowledged = connection.unacknowledged.saturating_add(1);
            // A remote broker may exceed the limit: mosquitto 2.0 does so whenever it resumes a
            // session, and a bridge that closed the connection would do so for ever. Packet ids are
            // limit enough.
            let is_client = matches!(connection.peer, PeerKind::Client(_));
            let limit = connection.receive_maximum;
            if is_client && limit > 0 && connection.unacknowledged > limit {
                // [MQTT-3.3.4-9]
                let text = "more messages are in flight than the Receive Maximum allows";
                self.close_with_reason(conn, Reason::ReceiveMaximumExceeded, text);
                return false;
            }
        }
        true
    }

    /// Takes over the responsibility for a message. `accept` passes it on; the acknowledgement is
    /// sent when that is durable. `topic` is the message's topic in this broker. [MQTT-4.3.2-4,
    /// MQTT-4.3.3-8]
    pub(in crate::broker) fn accept_publish(
        &mut self,
        conn: ConnId,
        key: SessionKey,
        publish: &Publish,
        topic: &Topic,
        accept: impl FnOnce(&mut Self) -> Reason,
    ) {
        if let Some(reason) = self.refusal_reason(key, publish, topic) {
            return self.refuse(conn, key, publish, reason);
        }
        match (publish.qos, publish.packet_id) {
            (QoS::AtLeastOnce, Some(id)) => {
                let reason = accept(self);
                let ack = self.ack_with_reason(conn, id, reason);
                self.send(conn, Packet::PubAck(ack), true);
            }
            (QoS::ExactlyOnce, Some(id)) => {
                let mut reason = Reason::Success;
                if self.sessions[key].receive(id, publish, &mut self.commits) {
                    reason = accept(self);
                    if reason.is_error() && self.is_v5(conn) {
                        // An error ends the exchange. [MQTT-4.3.3-9]
                        self.sessions[key].release(id, &mut self.commits);
                    }
                }
                let ack = self.ack_with_reason(conn, id, reason);
                self.send(conn, Packet::PubRec(ack), true);
            }
            _ => {
                let reason = accept(self);
                if reason.is_error() && self.is_for_http(conn) {
                    self.close_with_reason(conn, reason, "the message is refused");
                }
            }
        }
    }

    /// Why a message cannot be kept now. Always `None` for a message that need not be kept.
    pub(in crate::broker) fn refusal_reason(
        &mut self,
        key: SessionKey,
        publish: &Publish,
        topic: &Topic,
    ) -> Option<DropReason> {
        if publish.qos == QoS::AtMostOnce && !publish.retain {
            return None;
        }
        // While commits fail, not even a repeat or a deletion can be stored.
        if self.commits.commit_error().is_some() {
            return Some(DropReason::Store);
        }
        let size_bytes = publish.topic.as_str().len() + publish.payload.len();
        let reason = if self.commits.refusal().is_some() {
            DropReason::Store
        } else if self.is_memory_full(size_bytes) {
            DropReason::Memory
        } else if self.has_full_link
            && publish.qos > QoS::AtMostOnce
            && self.is_for_full_link(key, topic)
        {
            DropReason::BridgeFull
        } else {
            return None;
        };
        // A repeat needs no more memory, and clearing a retained message frees some.
        let is_repeat = publish.qos == QoS::ExactlyOnce
            && publish.packet_id.is_some_and(|id| self.sessions[key].has_received(id, publish));
        let clears = publish.retain && publish.payload.is_empty() && self.retained.contains(topic);
        if is_repeat || clears { None } else { Some(reason) }
    }

    /// Whether the queue of a bridge or a peer that needs the message is full.
    fn is_for_full_link(&mut self, publisher: SessionKey, topic: &Topic) -> bool {
        let sessions = &self.sessions;
        let limits = &self.settings.limits;
        let mut found = false;
        let from_broker = sessions[publisher].outgoing.is_link();
        self.subscribers.matching(topic, |subscribers| {
            found |= subscribers.single().iter().any(|Subscriber { session, options, .. }| {
                options.qos > QoS::AtMostOnce
                    && !(options.no_local && *session == publisher)
                    && sessions[*session].outgoing.is_full_link(limits, from_broker)
            });
        });
        found
    }

    /// Whether `memory_limit` leaves no room for one more message of this size.
    pub(in crate::broker) fn is_memory_full(&self, size_bytes: usize) -> bool {
        let limit = self.settings.limits.memory_limit;
        self.commits.message_refs.is_full(limit, size_bytes + self.flow.bytes)
    }

    /// Refuses a message because the store fails or memory is full. MQTT 3.1.1 and QoS 0 have no
    /// answer for that, so the connection is closed.
    fn refuse(&mut self, conn: ConnId, key: SessionKey, publish: &Publish, reason: DropReason) {
        let text = reason.to_string();
        // A message from a peer must not be refused for ever: the peer sends it again when the
        // bridge connects again.
        let has_answer = self.is_v5(conn) && !self.is_bridge_to_peer(key);
        let id = match publish.packet_id {
            // The client has left while the message waited, so no closing can report the refusal.
            None if self.connections.get(&conn).is_some_and(|it| it.closed) => {
                return self.emit_not_accepted(key, publish, reason);
            }
            Some(id) if has_answer => id,
            _ => return self.close_with_reason(conn, Reason::QuotaExceeded, &text),
        };
        let is_qos2 = publish.qos == QoS::ExactlyOnce;
        if is_qos2 && self.sessions[key].has_received(id, publish) {
            // A repeat of an accepted message. The answer waits until that message is durable.
            return self.send(conn, Packet::PubRec(id.into()), true);
        }
        self.emit_not_accepted(key, publish, reason);
        let connection = &self.connections[&conn];
        let properties = connection.reason_string(&text);
        let ack = Ack { id, reason: Reason::QuotaExceeded, properties };
        let packet = if is_qos2 { Packet::PubRec(ack) } else { Packet::PubAck(ack) };
        self.send(conn, packet, false);
    }

    /// An acknowledgement, in MQTT 5 with its reason.
    pub(in crate::broker) fn ack_with_reason(
        &self,
        conn: ConnId,
        id: PacketId,
        reason: Reason,
    ) -> Ack {
        let is_left_out = reason == Reason::PacketIdentifierNotFound
            && self.settings.limits.has(Difference::Packets);
        if reason != Reason::Success && !is_left_out && self.is_v5(conn) {
            Ack::with_reason(id, reason)
        } else {
            id.into()
        }
    }

    pub(in crate::broker) fn is_v5(&self, conn: ConnId) -> bool {
        self.connections.get(&conn).is_some_and(|connection| connection.level == ProtocolLevel::V5)
    }

    /// Handles PUBACK, PUBREC, PUBREL and PUBCOMP, from a client or a remote broker.
    pub(in crate::broker) fn handle_ack(&mut self, conn: ConnId, key: SessionKey, packet: &Packet) {
        self.flow.note_progress(key, self.now);
        if let Packet::PubRel(ack) = packet {
            self.publish_held(conn, key, ack.id);
        }
        let (outgoing, mut commits) = self.sessions[key].outgoing_and_commits(&mut self.commits);
        let result = match packet {
            Packet::PubAck(ack) => outgoing.puback_received(ack, &mut commits),
            Packet::PubRec(ack) => outgoing.pubrec_received(ack, &mut commits),
            Packet::PubComp(ack) => outgoing.pubcomp_received(ack.id, &mut commits),
            Packet::PubRel(ack) => {
                let was_received = self.sessions[key].release(ack.id, &mut self.commits);
                // Also for an unknown id: the other side waits for the answer. [MQTT-4.3.3-11]
                let reason =
                    if was_received { Reason::Success } else { Reason::PacketIdentifierNotFound };
                let ack = self.ack_with_reason(conn, ack.id, reason);
                return self.send(conn, Packet::PubComp(ack), true);
            }
            _ => return,
        };
        let is_final = matches!(packet, Packet::PubAck(_) | Packet::PubComp(_));
        let is_unexpected = is_final && result == AckResult::Unknown;
        match (result, packet) {
            // [MQTT 5.0, sections 4.3.2 and 4.3.3]
            (AckResult::WrongQos, _) => {
                let text = "an acknowledgement that does not fit the QoS of the message";
                return self.close_with_reason(conn, Reason::ProtocolError, text);
            }
            (AckResult::Refused(numbered, qos), _) => {
                self.drop_message(key, &numbered, qos, DropReason::Refused);
                self.has_window_again = true;
            }
            // A refusal ends the exchange: no PUBREL follows.
            (AckResult::Unknown, Packet::PubRec(ack)) if ack.reason.is_error() => {}
            (AckResult::Unknown, Packet::PubRec(ack)) => {
                let ack = self.ack_with_reason(conn, ack.id, Reason::PacketIdentifierNotFound);
                self.send(conn, Packet::PubRel(ack), true);
            }
            (AckResult::MoreExpected, Packet::PubRec(ack)) => {
                self.send(conn, Packet::PubRel(ack.id.into()), true);
            }
            (AckResult::Done(message), _) => {
                self.message_delivered(key, message);
                self.count_sent(key);
                self.has_window_again = true;
                if self.has_full_link {
                    let limits = &self.settings.limits;
                    let mut sessions = self.sessions.iter();
                    self.has_full_link =
                        sessions.any(|session| session.outgoing.is_full_link(limits, false));
                }
            }
            (AckResult::MoreExpected | AckResult::Unknown, _) => {}
        }
        if is_final {
            self.commits.count_change();
        }
        if self.settings.limits.has(Difference::MiscountedWindow) {
            self.sessions[key].outgoing.miscount(is_unexpected);
            // Mosquitto refills the window before it answers the next packets.
            self.send_waiting(key);
        }
    }

    /// The message of a PUBLISH, with the topic and the QoS that it has in this broker.
    pub(in crate::broker) fn new_message(
        &self,
        publish: &Publish,
        topic: Topic,
        qos: QoS,
    ) -> Message {
        let is_kept = publish.retain || qos > QoS::AtMostOnce;
        let payload = if is_kept && publish.payload.len() <= MAX_COPY_BYTES {
            Bytes::copy_from_slice(&publish.payload)
        } else {
            publish.payload.clone()
        };
        let mut message = Message::new(topic, payload, qos, publish.retain);
        if !publish.properties.is_empty() {
            message.properties = publish.properties.forwarded();
            message.expires_at = self.expiry_time(publish.properties.message_expiry_s());
        }
        message
    }

    /// When a message expires that is published now.
    pub(in crate::broker) fn expiry_time(&self, seconds: Option<u32>) -> Option<Duration> {
        let seconds = seconds?;
        if seconds == 0 && self.settings.limits.has(Difference::ExpiryZero) {
            return None;
        }
        Some(self.now + Duration::from_secs(seconds.into()))
    }
}
