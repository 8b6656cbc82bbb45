//! Records in the ledger the messages that arrive at a broker. A message goes through these steps:
//!
//! 1. [`Ledger::publish_arrived`]: it gets a delivery for each subscribed session.
//! 2. [`Ledger::record_number`]: a native broker reports the number that it gave to the message.
//! 3. [`Ledger::acknowledged`]: PUBACK or PUBREC reaches the publisher, so the message is promised
//!    or refused.
//! 4. [`Ledger::mark_due`]: the handshake ends. The deliveries are *due*, and can be late from then
//!    on.

use std::sync::Arc;
use std::time::Duration;

use twinboard_messaging::broker::MessageId;
use twinboard_messaging::broker::acl::Action;
use twinboard_messaging::broker::event::IncomingPacket;
use twinboard_messaging::broker::http::is_for_bridge;
use twinboard_messaging::broker::peer::Version;
use twinboard_messaging::mqtt::packet::Publish;
use twinboard_messaging::mqtt::{PacketId, QoS, Reason, Topic};

use super::connections::ConnectionEnd;
use super::journey_log::Recorder;
use super::loops::Lineage;
use super::message::{DeliveryProgress, Message, MessageKey, Publisher};
use super::outgoing::PublishPacket;
use super::session::{DeliveryKey, IncomingPublish};
use super::{DeliveryStatus, Ledger};
use crate::trace::{Endpoint, Entry};
use crate::verdict::clients::Accepted;
use crate::verdict::journey::{Loss, Refusal};
use crate::verdict::quirks::Quirk;
use crate::verdict::tracker::SessionKey;

/// An outgoing PUBLISH may have this many bytes more than the incoming one, in addition to its
/// topic.
const OVERHEAD_BYTES: usize = 16;
/// Reports show this in place of the rule, if only an old subscription has brought a message.
const OLD_RULE: &str = "no longer in the config file, but still subscribed";

impl Ledger {
    /// Records a PUBLISH that arrives at a broker. `delivery` is set if a bridge delivered it from
    /// another broker.
    pub(super) fn publish_arrived(
        &mut self,
        end: &ConnectionEnd,
        packet: &PublishPacket<'_>,
        delivery: Option<DeliveryKey>,
    ) {
        let PublishPacket { publish, topic: sent_topic, entry, connection, .. } = *packet;
        if super::is_brokers_own(sent_topic) && !is_for_bridge(sent_topic) {
            return;
        }
        let has_no_events = self.has_quirk(&end.session.broker, Quirk::SavesWithoutEvents);
        // A journal does not report whether it takes a PUBLISH for a resend, so the digest decides.
        if has_no_events && let Some(id) = publish.packet_id {
            self.brokers.take_used_id((*end.session).clone(), id);
        }
        if let Some((parent, _)) = delivery {
            self.note_reused_id(&end.session, packet, parent);
        }
        let session = self.brokers.session(&end.session);
        if let Some(id) = publish.packet_id
            && let Some(unfinished) = self.resends.repeated(&end.session, session, packet)
        {
            // A repeated PUBLISH. A broker recognizes it with QoS 2, but may forward it again with
            // QoS 1.
            let unfinished = IncomingPublish { connection, ..unfinished.clone() };
            let message = unfinished.message;
            session.incoming.insert(id, unfinished);
            let was_refused =
                self.messages.get(message).is_some_and(|earlier| earlier.passed_on == 0);
            let is_forwarded = publish.qos == QoS::AtLeastOnce || was_refused;
            if is_forwarded {
                self.count_forward(message);
            }
            self.add_packet(message, entry);
            if has_no_events && is_forwarded {
                self.doubts.clear(message);
                self.renew_deliveries(message);
            }
            return Recorder::of(self).follow_arrival(&end.session, packet, message);
        }
        let Some(key) = self.add_message(end, packet, delivery) else { return };
        if let Some(id) = publish.packet_id
            && publish.qos == QoS::ExactlyOnce
            && self.session(&end.session).persistent
        {
            self.resends.add(&end.session, packet, key);
            if has_no_events && self.resends.is_inherited(key) {
                self.brokers.add_used_id(&end.session, id);
            }
        }
        Recorder::of(self).follow_arrival(&end.session, packet, key);
        self.account_for_message(key, entry);
        let session = self.session(&end.session);
        if publish.qos == QoS::ExactlyOnce {
            session.new_qos2_connection = Some(connection);
        }
        match publish.packet_id {
            Some(id) => {
                let sent = (sent_topic.clone(), publish.payload.clone());
                session
                    .incoming
                    .insert(id, IncomingPublish { message: key, content: sent, connection });
            }
            None => session.unnumbered.push_back(key),
        }
    }

    /// Detects that the previous broker has lost its state, and sends `parent` with the packet id
    /// of an equal, unfinished message. The ledger counts it as a new message, although a native
    /// broker takes it for a repeat if it has QoS 2.
    fn note_reused_id(
        &mut self,
        from: &SessionKey,
        packet: &PublishPacket<'_>,
        parent: MessageKey,
    ) {
        let publish = packet.publish;
        if let Some(id) = publish.packet_id
            && !publish.dup
            && let Some(session) = self.find_session(from)
            && let Some(unfinished) = self.resends.repeated(from, session, packet)
            && self
                .messages
                .get(unfinished.message)
                .is_some_and(|earlier| earlier.parent != Some(parent))
        {
            let is_native = self.restarts.opening(&from.broker).is_some();
            if is_native {
                self.brokers.add_used_id(from, id);
            }
            if is_native || self.has_quirk(&from.broker, Quirk::ForgetsHandshakes) {
                self.session(from).incoming.remove(&id);
            }
        }
    }

    /// Adds a message that is new to its broker, unless the broker's own bridge discards it.
    fn add_message(
        &mut self,
        end: &ConnectionEnd,
        packet: &PublishPacket<'_>,
        delivery: Option<DeliveryKey>,
    ) -> Option<MessageKey> {
        let (from, PublishPacket { publish, entry, .. }) = (&*end.session, *packet);
        // Between peers, a retained message carries its version and its first QoS as properties.
        let version = match Version::of(&publish.properties) {
            Some(version) if self.session(from).peer => Some(version),
            _ => None,
        };
        let retain = publish.retain || version.is_some();
        let original_qos = version.map_or(publish.qos, |version| version.qos.min(publish.qos));
        let mut publisher = Publisher { client: from.client.clone(), rule: None };
        let (ref topic, qos) = if end.is_bridge {
            let keeps_old = self.system.with_old_subscriptions.contains(from.broker.as_board()?);
            let rules = &self.bridges.local(from)?.rules;
            let (rule, topic, qos) = rules.take_in(packet.topic, original_qos, keeps_old)?;
            let rule = rule.map_or(OLD_RULE.to_owned(), ToString::to_string);
            publisher.rule = Some((rule, packet.topic.clone()));
            (topic, qos)
        } else {
            (packet.topic.clone(), original_qos)
        };
        let parent = delivery.map(|(message, _)| message);
        let Lineage { original, visits, passes } =
            self.record_visit(from, topic, &publisher, parent);
        let refused = if self.may(from, Action::Write, topic) {
            self.refusal_by_rumqttd(&from.broker, topic, publish)
        } else {
            Some(Reason::NotAuthorized)
        };
        let mut deliveries = Vec::new();
        if refused.is_none() {
            deliveries = self.deliveries_for(from, topic, qos, retain);
            self.clients.message(
                entry,
                &Accepted { publisher: from, topic, publish },
                &self.system,
            );
        }
        if retain {
            self.record_retained(from, topic, publish);
            // A bridge may miss it, because messages with QoS 0 are not queued.
            for delivery in deliveries.iter().filter(|delivery| delivery.qos == QoS::AtMostOnce) {
                self.session(&delivery.to).may_resend_retained = true;
            }
        }
        if self.is_diverged(&from.broker) {
            self.clients.forget_retained(&from.broker);
        }
        let is_from_broker =
            entry.packet_event().is_some_and(|it| it.sender().as_board().is_some());
        if parent.is_some() || is_from_broker {
            self.counts.bridged += 1;
        } else {
            self.counts.published += 1;
        }
        let key = self.messages.add(Message {
            payload: publish.payload.clone(),
            qos,
            retain,
            expires_at: publish
                .properties
                .message_expiry_s()
                .map(|seconds| entry.at + Duration::from_secs(seconds.into())),
            publisher,
            packet_id: publish.packet_id,
            parent,
            original,
            visits,
            refused,
            ..Message::new(&from.broker, topic, entry, deliveries)
        });
        while let Some(oldest) = self.messages.next_to_evict() {
            self.forget(oldest);
        }
        self.count_forward(key);
        self.queue_deliveries(key, 0);
        self.follow_rumqttd_message(key);
        if let Some(delivery) = delivery.and_then(|key| self.messages.delivery_mut(key)) {
            delivery.child = Some(key);
        }
        if passes > 1 {
            self.add_loop(key, passes, entry);
        }
        Some(key)
    }

    /// Counts that the broker may forward a message once more.
    pub(super) fn count_forward(&mut self, key: MessageKey) {
        let Some(message) = self.messages.get_mut(key) else { return };
        message.passed_on += 1;
        let broker = self.brokers.get_or_add(&message.broker);
        *broker.publish_counts.entry(message.content()).or_default() += 1;
    }

    /// Notes that the broker has not accepted a message.
    pub(super) fn count_no_forward(&mut self, key: MessageKey) {
        let Some(message) = self.messages.get_mut(key) else { return };
        self.brokers.get_or_add(&message.broker).uncount(message);
        message.passed_on = 0;
    }

    /// Removes a message, and the state that sessions and brokers have of it.
    fn forget(&mut self, key: MessageKey) {
        self.close_account_of(key);
        let Some(message) = self.messages.evict(key) else { return };
        let message = &*message;
        self.journeys.forget_message(message.key);
        self.doubts.clear(message.key);
        for (index, delivery) in message.deliveries.iter().enumerate() {
            match self.delivery_status(message, delivery) {
                DeliveryStatus::Lost => self.anomalies.lost.push((message.clone(), index)),
                DeliveryStatus::UnderWay | DeliveryStatus::Waiting | DeliveryStatus::Stalled => {
                    self.counts.unjudged += 1;
                }
                DeliveryStatus::Fulfilled | DeliveryStatus::Dropped(_) => {}
            }
            let Some(broker) = self.brokers.get_mut(&delivery.to.broker) else { continue };
            let Some(session) = broker.sessions.get_mut(&delivery.to.client) else { continue };
            session.forget((message.key, index), message, delivery);
            if session.is_unused() {
                broker.sessions.remove(&delivery.to.client);
            }
        }
        self.brokers.get_or_add(&message.broker).uncount(message);
    }

    /// Notes what the broker should now retain on this topic, and who has written it.
    fn record_retained(&mut self, from: &SessionKey, topic: &Topic, publish: &Publish) {
        // Only the check of bridges needs this: both ends must retain the same.
        if self.bridges.touching(&from.broker).next().is_none() {
            return;
        }
        let writer =
            if self.behind_bridge(from).is_some() { Some(from.client.clone()) } else { None };
        let broker = self.brokers.get_or_add(&from.broker);
        let retained = broker.retained.entry(topic.clone()).or_default();
        retained.payload = publish.payload.clone();
        retained.writers.insert(writer);
    }

    /// Adds a packet to those by which the message came to its broker.
    pub(super) fn add_packet(&mut self, message: MessageKey, entry: &Arc<Entry>) {
        if let Some(message) = self.messages.get_mut(message) {
            message.incoming_packets.push(Arc::clone(entry));
        }
    }

    /// Records that a PUBACK or PUBREC arrived at the publisher. Returns whether it is the first
    /// that accepts the message.
    pub(super) fn acknowledged(
        &mut self,
        key: MessageKey,
        reason: Reason,
        entry: &Arc<Entry>,
    ) -> bool {
        let accepted = !reason.is_error();
        let Some(message) = self.messages.get_mut(key) else { return accepted };
        message.incoming_packets.push(Arc::clone(entry));
        if message.promised {
            return false;
        }
        if accepted {
            message.promised = true;
            self.reject_if_received_before(key, entry);
            self.note_publish_after_pubrel(key);
            self.lose_if_unsaved(key);
        } else {
            if !self.brokers.reports(&message.broker) {
                self.causes.message_refused(message, reason);
            }
            self.reject_message(key, Some(reason));
        }
        accepted
    }

    /// Ends the deliveries that the broker had lost before its acknowledgement arrived.
    fn lose_if_unsaved(&mut self, key: MessageKey) {
        let Some(message) = self.messages.get(key) else { return };
        // After a split brain, only the other machine lacks it. But this one may lack the session.
        let is_held = self.is_at_computing_machine(message);
        let is_lost = |delivery: &DeliveryKey| {
            !is_held || self.doubts.reason_of_loss(*delivery) == Some(Loss::SessionLost)
        };
        let unsaved = self.doubts.deliveries_of(key).into_iter().filter(is_lost);
        let sessions: Vec<_> =
            unsaved.map(|(_, index)| message.deliveries[index].to.clone()).collect();
        for session in sessions {
            self.lose_unsaved(&session);
        }
    }

    /// Rejects a QoS 2 message that the broker takes for a repeat: it acknowledges such a message,
    /// but does not forward it again.
    fn reject_if_received_before(&mut self, key: MessageKey, entry: &Entry) {
        let Some(message) = self.messages.get(key) else { return };
        let Some(id) = message.packet_id else { return };
        if self.brokers.take_used_id(message.publisher_key(), id)
            && message.number.is_none()
            && message.qos_on_arrival() == QoS::ExactlyOnce
        {
            Recorder::of(self).note_refusal(key, Refusal::Repeated, entry);
            self.reject_message(key, None);
        }
    }

    /// The handshake with the publisher is finished, so the broker must deliver the message. It
    /// owes it to each session that subscribed before the message came, and is still subscribed.
    pub(super) fn mark_due(&mut self, key: MessageKey) {
        let Some(message) = self.messages.get_mut(key) else { return };
        for index in 0..message.deliveries.len() {
            let delivery = &message.deliveries[index];
            if !delivery.owed || delivery.progress == DeliveryProgress::Lost {
                continue;
            }
            let Some(session) = self.brokers.find_session(&delivery.to) else { continue };
            // A broker does not send packets that are too large for the client. [MQTT-3.1.2-25]
            let size = message.size() + delivery.topic.as_str().len() + OVERHEAD_BYTES;
            let fits = session.max_packet_size.is_none_or(|maximum| size <= maximum);
            message.deliveries[index].owed = fits && session.is_owed(message, delivery);
            message.deliveries[index].due.get_or_insert(self.now);
        }
    }

    /// The broker refused the message, or has a newer one. So no session gets it.
    pub(super) fn reject_message(&mut self, key: MessageKey, reason: Option<Reason>) {
        self.count_no_forward(key);
        let Some(message) = self.messages.get_mut(key) else { return };
        message.refused = reason;
        for (index, delivery) in message.deliveries.iter_mut().enumerate() {
            if delivery.progress == DeliveryProgress::NotSent {
                delivery.owed = false;
                let content = (delivery.topic.clone(), message.payload.clone());
                self.brokers.session(&delivery.to).remove_pending((key, index), &content);
            }
        }
    }

    /// Adds a delivery to those that wait to be sent to a session.
    pub(super) fn make_pending(&mut self, to: &SessionKey, (key, index): DeliveryKey) {
        let Some(message) = self.messages.get(key) else { return };
        self.brokers.session(to).add_pending((key, index), message.sent_content(index));
    }

    /// Removes a delivery from those that wait to be sent to a session.
    pub(super) fn close_delivery(&mut self, to: &SessionKey, (key, index): DeliveryKey) {
        let Some(message) = self.messages.get(key) else { return };
        self.brokers.session(to).remove_pending((key, index), &message.sent_content(index));
    }

    /// Records the number that a native broker gave to a message. Returns that message.
    pub(super) fn record_number(
        &mut self,
        from: &SessionKey,
        number: MessageId,
        topic: &Topic,
        packet: &IncomingPacket,
    ) -> Option<MessageKey> {
        let session = self.session(from);
        let message = match packet.packet_id {
            Some(id) => match session.incoming.get(&id) {
                Some(incoming) => Some(incoming.message),
                None => self
                    .only_message_without_client_id(&from.broker, topic, id)
                    .or_else(|| self.finished_at_other_machine(from, topic, id)),
            },
            // The ledger has no messages on these topics.
            None if super::is_brokers_own(topic) && !is_for_bridge(topic) => None,
            None => session.unnumbered.pop_front(),
        };
        let message = message
            .or_else(|| self.oldest_of_unknown_publisher(&from.broker, topic, packet.packet_id))?;
        self.messages.set_number(message, number);
        self.doubts.clear(message);
        self.remove_deliveries_for_unread_subscriptions(message);
        self.renew_deliveries(message);
        Some(message)
    }

    /// A broker names a client without an id by one that no packet shows. Its open handshake tells who is meant,
    /// unless another such client has an equal one.
    fn only_message_without_client_id(
        &self,
        broker: &Endpoint,
        topic: &Topic,
        id: PacketId,
    ) -> Option<MessageKey> {
        let unnamed = self.tracker().connections().filter(|it| it.ends.client.is_none());
        let open = unnamed.filter_map(|it| self.find_session(&it.session)?.incoming.get(&id));
        let mut fitting = open
            .filter_map(|incoming| self.messages.get(incoming.message))
            .filter(|it| it.broker == *broker && it.topic == *topic && it.number.is_none());
        fitting.next().filter(|_| fitting.next().is_none()).map(|message| message.key)
    }

    /// Packets are missing in the trace. They may contain any open delivery, so those that are not
    /// late yet are not judged.
    pub(super) fn forget_pending(&mut self) {
        let brokers = self.brokers.iter_mut();
        for session in brokers.flat_map(|(_, broker)| broker.sessions.values_mut()) {
            session.forget_pending(&mut self.messages, self.now);
        }
    }
}
