//! Delivers a routed message to one session: sends it at once, queues it, or drops it and reports
//! why. `send_waiting` sends from the queue when there is room again.
//! [MQTT 5.0, sections 4.3 and 4.6]
//!
//! A connection is `ready`, or writable, while it takes more packets.

use super::pending_delivery::{DeliveryOptions, TraceInfo, make_publish, publish_properties};
use super::queue::{NextPacket, OfferResult};
use super::session::Session;
use crate::broker::Broker;
use crate::broker::access::acl::Action;
use crate::broker::connections::connection::Connection;
use crate::broker::connections::topic_aliases::size_of_publish;
use crate::broker::event::{DropReason, Event, WaitReason};
use crate::broker::ids::{ConnId, SessionKey};
use crate::broker::monitoring::sys_values::is_reserved_topic;
use crate::broker::routing::subscribers::Subscriber;
use crate::broker::settings::differences::Difference;
use crate::broker::storage::commit_buffer::SessionCommits;
use crate::broker::storage::durable::MessageId;
use crate::broker::storage::numbered::NumberedMessage;
use crate::defect;
use crate::defect::Defect;
use crate::mqtt::codec::{MAX_PACKET_SIZE, publish_size};
use crate::mqtt::packet::{ProtocolLevel, Publish};
use crate::mqtt::{Packet, QoS};

/// A connection with this many packets waiting for a commit counts as a slow reader.
const SLOW_READER_PACKETS: usize = 10_000;
/// A connection also counts as a slow reader if such packets have this many bytes of payload.
const SLOW_READER_BYTES: usize = 64 << 20;

impl Broker {
    /// Delivers a message to a subscriber; to a bridge, by the matching rule.
    pub(in crate::broker) fn deliver_to_subscriber(
        &mut self,
        subscriber: Subscriber,
        numbered: &NumberedMessage,
        options: DeliveryOptions,
    ) {
        let key = subscriber.session;
        match self.sessions[key].bridge {
            None => self.deliver(key, numbered, options),
            Some(bridge) => self.deliver_out(bridge, subscriber.rule, numbered, options),
        }
    }

    /// Delivers a message to a session: sends it, queues it or drops it.
    pub(in crate::broker) fn deliver(
        &mut self,
        key: SessionKey,
        numbered: &NumberedMessage,
        mut options: DeliveryOptions,
    ) {
        if !self.is_allowed(key, Action::Read, &numbered.message.topic) {
            // A subscription of `#` is normal with an access list, so only the trace tells it.
            if self.settings.trace {
                self.drop_message(key, numbered, options.qos, DropReason::NotAllowed);
            }
            return;
        }
        let for_peer = self.sessions[key].outgoing.for_peer;
        if for_peer && numbered.message.retain {
            // All peers must retain the same messages, also those of QoS 0.
            options.qos = options.qos.max(QoS::AtLeastOnce);
        }
        let qos = options.qos;
        let trace_info = TraceInfo { message: Some(numbered.id), cause: options.cause };
        let conn = self.sessions[key].conn;
        if !self.fits_packet_size(conn, numbered, &options, for_peer) {
            return self.drop_message(key, numbered, qos, DropReason::TooLarge);
        }
        let ready = conn.is_some_and(|conn| self.is_writable(conn));
        if qos == QoS::AtMostOnce {
            return self.deliver_qos0(key, numbered, options, conn, ready);
        }
        if conn.is_none() && !self.sessions[key].persistent {
            // Only the session of a bridge with `local_cleansession` can get here.
            return;
        }
        if options.refusable && self.exceeds_memory_limit(numbered) {
            return self.drop_and_mark_missed(key, numbered, qos, DropReason::Memory);
        }
        match self.offer(key, numbered, options, ready && !self.backlog.holds(numbered)) {
            OfferResult::Send(packet) => {
                // A broker that stops could not complete a QoS 2 handshake.
                let has_time = !self.is_stopping || qos < QoS::ExactlyOnce;
                if let Some(conn) = conn
                    && has_time
                {
                    self.send_message(conn, packet, trace_info, true);
                }
            }
            OfferResult::Queued => {
                self.emit_queued(key, trace_info, qos, wait_reason(conn, ready));
                self.update_congestion(key);
            }
            OfferResult::Full => {
                self.drop_and_mark_missed(key, numbered, qos, DropReason::QueueFull);
            }
        }
    }

    /// Offers a message to the session's outgoing queue. `ready` says whether it can be sent now.
    fn offer(
        &mut self,
        key: SessionKey,
        numbered: &NumberedMessage,
        options: DeliveryOptions,
        ready: bool,
    ) -> OfferResult {
        // The longer queue for a client that is expected back after a restart is temporary.
        self.sessions[key].outgoing.awaits_backlog &= self.now < self.clients_return_until;
        if options.refusable {
            self.make_room(key, numbered.message.size_bytes());
        }
        let (outgoing, mut commits) = self.sessions[key].outgoing_and_commits(&mut self.commits);
        let limits = &self.settings.limits;
        let result = outgoing.offer(numbered, options, ready, limits, self.now, &mut commits);
        self.has_full_link |=
            matches!(result, OfferResult::Queued) && outgoing.is_full_link(limits, false);
        result
    }

    /// Drops expired messages until the session's queue has room for `size` bytes, or none is left.
    fn make_room(&mut self, key: SessionKey, size: usize) {
        let has_room = |broker: &Self| {
            let held = &broker.commits.message_refs;
            !broker.sessions[key].outgoing.is_full(&broker.settings.limits, held, size)
        };
        while !has_room(self) {
            let (outgoing, mut commits) =
                self.sessions[key].outgoing_and_commits(&mut self.commits);
            let expired = outgoing.drop_expired(self.now, &mut commits);
            if expired.is_empty() {
                return;
            }
            for (numbered, qos) in expired {
                self.drop_message(key, &numbered, qos, DropReason::Expired);
            }
        }
    }

    /// Drops a message. If it is retained, a bridge gets it again at its next connect.
    fn drop_and_mark_missed(
        &mut self,
        key: SessionKey,
        numbered: &NumberedMessage,
        qos: QoS,
        reason: DropReason,
    ) {
        self.mark_missed_retained(key, numbered);
        self.refused_copies += 1;
        if defect::is_planted(Defect::RefusesSilently) {
            return;
        }
        self.drop_message(key, numbered, qos, reason);
    }

    /// Delivers with QoS 0. Such a message waits only with `queue_qos0_messages`, or for a connected client that pauses.
    fn deliver_qos0(
        &mut self,
        key: SessionKey,
        numbered: &NumberedMessage,
        options: DeliveryOptions,
        conn: Option<ConnId>,
        ready: bool,
    ) {
        let qos = QoS::AtMostOnce;
        let trace_info = TraceInfo { message: Some(numbered.id), cause: options.cause };
        let session = &self.sessions[key];
        let limits = &self.settings.limits;
        let outgoing = &session.outgoing;
        let size = numbered.message.size_bytes();
        let queues_qos0 = limits.queue_qos0_messages && session.persistent;
        let is_paused = (!ready || outgoing.has_qos_0()) && limits.has_long_queues();
        let pauses = conn.is_some() && (is_paused || self.backlog.holds(numbered));
        if pauses && outgoing.is_full_for_qos_0(size) {
            return self.drop_and_mark_missed(key, numbered, qos, DropReason::SlowReader);
        }
        let may_wait = queues_qos0 || pauses;
        let overtakes = limits.has(Difference::Qos0Overtakes);
        // Queued messages are sent first. [MQTT-4.6.0-6]
        let must_queue = pauses || queues_qos0 && outgoing.has_waiting() && !overtakes;
        let mut has_room = |conn| {
            self.connections.get_mut(&conn).is_some_and(|connection| {
                connection.add_to_backlog(size, limits.max_queued_messages)
            })
        };
        // Mosquitto keeps writing QoS 0 to a stalled connection until its buffers are full.
        let ready = ready || overtakes && conn.is_some_and(&mut has_room);
        match conn {
            Some(conn) if ready && !must_queue => {
                let DeliveryOptions { retain, subscription_ids, .. } = options;
                let (_, retain) = session.outgoing.accepts().lower(qos, retain);
                let for_peer = session.outgoing.for_peer;
                let publish =
                    make_publish(numbered, qos, retain, &subscription_ids, for_peer, self.now);
                self.count_sent(key);
                self.send_message(conn, Packet::Publish(publish), trace_info, false);
            }
            Some(_) if !must_queue => {
                self.drop_and_mark_missed(key, numbered, qos, DropReason::SlowReader);
            }
            _ if may_wait && self.exceeds_memory_limit(numbered) => {
                self.drop_and_mark_missed(key, numbered, qos, DropReason::Memory);
            }
            _ if may_wait => {
                let options = DeliveryOptions { refusable: true, ..options };
                match self.offer(key, numbered, options, false) {
                    OfferResult::Full => {
                        self.drop_and_mark_missed(key, numbered, qos, DropReason::QueueFull);
                    }
                    _ => self.emit_queued(key, trace_info, qos, wait_reason(conn, ready)),
                }
            }
            _ => {
                self.mark_missed_retained(key, numbered);
                self.report_missed(key, numbered);
            }
        }
    }

    /// Whether memory is too full to keep this message. QoS 0 messages are accepted even then, but
    /// `queue_qos0_messages` or `upgrade_outgoing_qos` can make them wait in a queue.
    fn exceeds_memory_limit(&self, numbered: &NumberedMessage) -> bool {
        let message = &numbered.message;
        message.qos == QoS::AtMostOnce && self.is_memory_full(message.size_bytes())
    }

    /// Sends a session's waiting messages, as many as its send window allows.
    pub(in crate::broker) fn send_waiting(&mut self, key: SessionKey) {
        self.send_queued(key);
        self.update_congestion(key);
    }

    fn send_queued(&mut self, key: SessionKey) {
        let Some(conn) = self.sessions[key].conn else { return };
        self.send_pending_retained(conn, key);
        while self.is_writable(conn) {
            let connections = &self.connections;
            let settings = &self.settings;
            let Session { login, client, outgoing, persistent, .. } = &mut self.sessions[key];
            if outgoing.next_queued().is_some_and(|next| self.backlog.holds(next)) {
                return;
            }
            let client = &*client;
            let mut commits =
                SessionCommits { buffer: &mut self.commits, client, persistent: *persistent };
            let refusal = |publish: &Publish| {
                let connection = connections.get(&conn)?;
                let size = size_of_publish(publish, connection.level);
                if size > max_packet_size(Some(connection)) {
                    return Some(DropReason::TooLarge);
                }
                // The access list may have changed since the message was queued.
                let allowed =
                    settings.access.allows(login.as_ref(), client, Action::Read, &publish.topic);
                (!allowed).then_some(DropReason::NotAllowed)
            };
            match outgoing.next_packet(&self.settings.limits, self.now, refusal, &mut commits) {
                None => return,
                Some(NextPacket::Send(packet, info)) => {
                    if self.settings.work.is_some() {
                        self.note_unwritten(conn, &packet, info.message);
                    }
                    self.send_message(conn, packet, info, true);
                }
                Some(NextPacket::Dropped(numbered, qos, reason)) => {
                    self.drop_message(key, &numbered, qos, reason);
                }
            }
        }
    }

    /// Whether the PUBLISH would be small enough to be sent. A bridge's prefix can make it larger
    /// than MQTT allows. [MQTT-3.1.2-25]
    pub(in crate::broker) fn fits_packet_size(
        &self,
        conn: Option<ConnId>,
        numbered: &NumberedMessage,
        options: &DeliveryOptions,
        for_peer: bool,
    ) -> bool {
        let message = &numbered.message;
        let topic_len = message.topic.as_str().len();
        let payload_len = message.payload.len();
        let connection = conn.and_then(|conn| self.connections.get(&conn));
        let is_v5 = connection.is_some_and(|connection| connection.level == ProtocolLevel::V5);
        let (level, properties_len) = if is_v5 {
            let ids = &options.subscription_ids;
            let properties = publish_properties(numbered, ids, for_peer, self.now);
            (ProtocolLevel::V5, properties.as_bytes().len())
        } else {
            (ProtocolLevel::V311, 0)
        };
        let size = publish_size(topic_len, properties_len, payload_len, options.qos, level);
        size <= max_packet_size(connection)
    }

    /// Whether the other side reads fast enough to be sent more.
    pub(in crate::broker) fn is_writable(&self, conn: ConnId) -> bool {
        let connection = self.connections.get(&conn);
        connection.is_some_and(|connection| {
            !connection.stalled
                && connection.pending_retained.is_empty()
                && connection.held_packets() < SLOW_READER_PACKETS
                && connection.held_bytes() < SLOW_READER_BYTES
        })
    }

    /// Sends a packet that carries a message or acknowledges one. The trace event of a PUBLISH is
    /// reported when the packet leaves. (Inlined with the functions that it calls: measured, a call
    /// costs more than the rest.)
    #[inline]
    pub(in crate::broker) fn send_message(
        &mut self,
        conn: ConnId,
        packet: Packet,
        info: TraceInfo,
        after_commit: bool,
    ) {
        let event = if self.settings.trace { self.sent_event(conn, &packet, info) } else { None };
        self.send_with_event(conn, packet, event, after_commit);
    }

    /// Reports that the receiver has acknowledged a message.
    pub(in crate::broker) fn message_delivered(&mut self, key: SessionKey, message: MessageId) {
        self.delivery_ended(key, message, true);
        if self.settings.trace {
            let client = self.sessions[key].client.clone();
            self.emit_event(Event::Delivered { message, client });
        }
    }

    /// Counts and reports a message that a session does not get.
    pub(in crate::broker) fn drop_message(
        &mut self,
        key: SessionKey,
        numbered: &NumberedMessage,
        qos: QoS,
        reason: DropReason,
    ) {
        self.delivery_ended(key, numbered.id, false);
        let topic = numbered.message.topic.clone();
        if is_reserved_topic(&topic) {
            return; // The broker's own statistics are of no interest.
        }
        self.counters.dropped += 1;
        let client = self.sessions[key].client.clone();
        self.emit_event(Event::Dropped { message: Some(numbered.id), client, topic, qos, reason });
    }
}

/// The largest packet that may be sent on a connection, in bytes. This broker's own limit is for packets that come in:
/// the same message can have a longer topic or more properties when it goes out.
fn max_packet_size(connection: Option<&Connection>) -> usize {
    connection.map_or(MAX_PACKET_SIZE, |connection| connection.max_packet_size.min(MAX_PACKET_SIZE))
}

fn wait_reason(conn: Option<ConnId>, ready: bool) -> WaitReason {
    match conn {
        None => WaitReason::Offline,
        Some(_) if !ready => WaitReason::SlowReader,
        Some(_) => WaitReason::Window,
    }
}
