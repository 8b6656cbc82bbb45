//! Records in the ledger each PUBLISH that a broker sends. [`Ledger::sent_publish`] is the entry
//! point.
//!
//! A packet does not say which published message it carries. `evidence` collects what the ledger
//! knows, and `matching` decides from that whether the packet is a first delivery, a repeat or a
//! retained copy. This file records the result, and checks the order.

pub(super) mod duplicates;
mod evidence;
mod matching;
pub(super) mod wrong_delivery;

use std::sync::Arc;

use bytes::Bytes;
use twinboard_messaging::broker::event::Cause;
use twinboard_messaging::mqtt::packet::Publish;
use twinboard_messaging::mqtt::{QoS, Topic};
use twinboard_messaging::program::count::CountMessage;

use self::duplicates::{Repeat, RepeatedPublish};
use self::matching::PublishMatch;
use self::wrong_delivery::ReportedPublish;
use super::Ledger;
use super::journey_log::Recorder;
use super::message::{DeliveryProgress, Message, MessageKey, arrived_publishes};
use super::session::DeliveryKey;
use crate::trace::{Endpoint, Entry};
use crate::verdict::quirks::Quirk;
use crate::verdict::tracker::SessionKey;

/// A PUBLISH as the trace has it.
#[derive(Clone, Copy)]
pub(super) struct PublishPacket<'a> {
    pub(super) publish: &'a Publish,
    /// The topic as sent, also if the packet has only its alias.
    pub(super) topic: &'a Topic,
    pub(super) entry: &'a Arc<Entry>,
    pub(super) connection: u64,
    /// False if the packet was lost on its way.
    pub(super) arrived: bool,
}

impl Ledger {
    /// Records a PUBLISH that a broker sends. Returns its delivery.
    pub(super) fn sent_publish(
        &mut self,
        to: &SessionKey,
        sent: &PublishPacket<'_>,
    ) -> Option<DeliveryKey> {
        let PublishPacket { publish, topic, entry, connection, arrived } = *sent;
        if super::is_brokers_own(topic) {
            return None;
        }
        self.session(to).connection.get_or_insert(connection);
        let known = match self.session(to).take_expected(publish.packet_id, topic) {
            Some(expected) => Some((expected.number, expected.cause)),
            None => self.find_restored(to, sent).map(|number| (number, Cause::Live)),
        };
        let report = known.map(|(number, cause)| ReportedPublish {
            cause,
            number,
            message: self.messages.key_by_number(&to.broker, number),
        });
        if let Some(key) = report.and_then(|report| report.message) {
            self.learn_payload(&to.broker, key, sent);
        }
        self.displace_released_delivery(to, sent);
        if let Some(delivery) = self.find_resent_delivery(to, sent, report) {
            if arrived {
                self.resume_unfinished(to, delivery);
            }
            self.add_delivery_packet(delivery, sent);
            return Some(delivery);
        }

        let number = report.map(|report| report.number);
        let (found, exact) = self.match_publish(to, sent, report);
        // A wrong delivery is certain only if the trace has no gap, and the broker's primary and
        // standby do not differ.
        if let Some(kind) = self.check_publish(to, sent, &found, report)
            && self.saw_all_packets()
            && !self.is_diverged(&to.broker)
        {
            self.anomalies.wrong_deliveries.add(kind, to, entry);
        }
        match found {
            PublishMatch::Pending(delivery) => {
                self.sent_first(to, delivery, sent, exact);
                Some(delivery)
            }
            PublishMatch::Repeated(delivery) => {
                self.record_repeat(to, delivery, sent, exact);
                self.add_delivery_packet(delivery, sent);
                Some(delivery)
            }
            PublishMatch::Retained => {
                let is_bridge_connecting =
                    report.is_some_and(|report| report.cause == Cause::BridgeConnected);
                if is_bridge_connecting
                    && arrived
                    && let Some(message) = self.needlessly_resent_retained(to, sent)
                {
                    self.add_duplicate(message, to, entry);
                }
                self.counts.sent_as_retained += 1;
                Recorder::of(self).follow_copy(to, sent, number);
                None
            }
            PublishMatch::Unknown => {
                self.counts.unexplained += 1;
                Recorder::of(self).follow_copy(to, sent, number);
                self.sent_wills += u64::from(self.journeys.log().is_will(entry));
                if publish.packet_id.is_some() {
                    self.session(to).queue.send_unknown();
                }
                None
            }
        }
    }

    /// Takes the payload of a restored message from the first PUBLISH that carries it. At its
    /// start, the broker has reported only a digest.
    fn learn_payload(&mut self, broker: &Endpoint, key: MessageKey, sent: &PublishPacket<'_>) {
        let Some(opening) = self.restarts.opening_mut(broker) else { return };
        let payload = &sent.publish.payload;
        if !opening.confirm_payload(key, payload) {
            return;
        }
        let deliveries = self.messages.get(key).map(|message| message.deliveries.clone());
        for (index, delivery) in deliveries.into_iter().flatten().enumerate() {
            let session = self.session(&delivery.to);
            if session.pending.contains(&(key, index)) {
                session.remove_pending((key, index), &(delivery.topic.clone(), Bytes::new()));
                session.add_pending((key, index), (delivery.topic, payload.clone()));
            }
        }
        self.messages.set_payload(key, payload.clone());
        self.count_forward(key);
        Recorder::of(self).follow_restored(key, sent);
    }

    /// Records the first PUBLISH of a delivery. This happens again if the remote broker lost the session.
    fn sent_first(
        &mut self,
        to: &SessionKey,
        key: DeliveryKey,
        sent: &PublishPacket<'_>,
        exact: bool,
    ) {
        let publish = sent.publish;
        let (message_key, index) = key;
        let Some(message) = self.messages.get_mut(message_key) else { return };
        // Only this message fits, and it has not arrived before.
        let is_unique = !exact
            && !publish.retain
            && message.deliveries[index].arrivals == 0
            && self.brokers.get_or_add(&to.broker).is_unique(&message.content());
        let (received_at, content) = (message.came_at(), message.sent_content(index));
        let delivery = &mut message.deliveries[index];
        let session = self.brokers.session(to);
        delivery.exact |= exact;
        delivery.as_retained |= publish.retain && !session.keeps_retain_flag(sent.topic);
        if let Some(id) = publish.packet_id {
            session.outgoing.insert(id, key);
            session.queue.mark_sent(delivery.queue_position, received_at);
        }
        // Both a group and its member remember it, because another member may get the repeat.
        if delivery.to != *to {
            session.copies.entry(content.clone()).or_default().last = Some(key);
        }
        let owner = self.brokers.session(&delivery.to);
        owner.remove_pending(key, &content);
        owner.copies.entry(content).or_default().last = Some(key);
        // QoS 0 messages do not wait for others, so they have no order.
        if (exact || is_unique) && publish.qos > QoS::AtMostOnce {
            self.check_order(to, key, sent, exact);
        }
        self.add_delivery_packet(key, sent);
        if sent.arrived {
            self.count_arrival(to, key);
        }
    }

    /// Records a message that was sent to a session before.
    fn record_repeat(
        &mut self,
        to: &SessionKey,
        key: DeliveryKey,
        sent: &PublishPacket<'_>,
        is_exact: bool,
    ) {
        if let Some(id) = sent.publish.packet_id {
            // Such a broker resends under a new packet id, and gives the old one to another
            // message.
            if self.has_quirk(&to.broker, Quirk::ForgetsHandshakes) {
                self.session(to).outgoing.retain(|_, open| *open != key);
            }
            self.session(to).outgoing.insert(id, key);
        }
        if !sent.arrived {
            return;
        }
        let (message_key, index) = key;
        let Some(message) = self.messages.get(message_key) else { return };
        let Some(broker) = self.brokers.get(&to.broker) else { return };
        let Some(session) = broker.sessions.get(&to.client) else { return };
        let qos = sent.publish.qos;
        let repeat = RepeatedPublish { broker, session, message, index, qos, is_exact }.judge();
        // A copy that waits for its PUBREL is lost if either broker has forgotten that handshake.
        let earlier_copy = message.deliveries[index].child.and_then(|key| self.messages.get(key));
        let is_earlier_copy_lost = earlier_copy.is_some_and(|copy| {
            let mut ends = [&to.broker, &copy.broker].into_iter();
            ends.any(|end| self.has_quirk(end, Quirk::ForgetsHandshakes))
                && self.forwards_at_pubrel(&copy.broker)
                && !copy.has_pubrel()
                && copy.last_publish().is_some_and(|last| last.connection.number != sent.connection)
        });
        let is_from_backlog = !session.persistent
            && self.is_in_restored_backlog(message)
            && arrived_publishes(&message.deliveries[index].packets)
                .filter_map(|entry| entry.packet_event())
                .all(|earlier| earlier.connection.number != sent.connection);
        self.count_arrival(to, key);
        match repeat {
            Repeat::Copy => {}
            Repeat::Allowed => self.counts.repeats += 1,
            Repeat::Duplicate if is_earlier_copy_lost || is_from_backlog => {}
            Repeat::Duplicate => self.add_duplicate(message_key, to, sent.entry),
        }
    }

    /// Records that a session got a message more than once.
    fn add_duplicate(&mut self, message: MessageKey, to: &SessionKey, entry: &Arc<Entry>) {
        // An unseen client may have published the same. Only the numbers of a counter are unique.
        let is_number = |message: &Message| CountMessage::parse(&message.payload).is_ok();
        let may_be_another =
            self.system.is_remote(&to.broker) && !self.messages.get(message).is_some_and(is_number);
        if self.saw_all_packets() && !may_be_another {
            self.anomalies.duplicates.add(message, to, entry);
        }
    }

    /// Counts a PUBLISH that arrived and is not a repetition with the same packet id.
    fn count_arrival(&mut self, to: &SessionKey, (key, index): DeliveryKey) {
        let Some(message) = self.messages.get_mut(key) else { return };
        message.deliveries[index].arrivals += 1;
        let content = message.sent_content(index);
        if let Some(copies) = self.session(to).copies.get_mut(&content) {
            copies.arrivals += 1;
        }
    }

    /// Adds a packet to a delivery, and updates its progress.
    fn add_delivery_packet(&mut self, key: DeliveryKey, sent: &PublishPacket<'_>) {
        let Some(delivery) = self.messages.delivery_mut(key) else { return };
        delivery.packets.push(Arc::clone(sent.entry));
        if delivery.progress.arrived() {
            return;
        }
        if !sent.arrived {
            delivery.progress = DeliveryProgress::Sent;
            return;
        }
        delivery.progress = if delivery.qos == QoS::AtMostOnce {
            DeliveryProgress::Done
        } else {
            DeliveryProgress::Arrived
        };
        self.counts.delivered += 1;
    }

    /// Records a message that arrived after a newer one of the same publisher, topic and QoS.
    /// [MQTT-4.6.0-6]
    fn check_order(
        &mut self,
        to: &SessionKey,
        (message_key, index): DeliveryKey,
        sent: &PublishPacket<'_>,
        exact: bool,
    ) {
        let Some(message) = self.messages.get(message_key) else { return };
        let delivery = &message.deliveries[index];
        if delivery.as_retained
            || message.is_restored()
            || matches!(delivery.progress, DeliveryProgress::Refused(_))
            || delivery.to != *to
        {
            // Messages that are sent as retained have no order, also if they replace refused ones.
            // With a shared subscription, this may be the delivery of an equal message.
            return;
        }
        let order_key = message.order_key(sent.publish.qos);
        let received_at = message.came_at();
        let session = self.brokers.session(to);
        // With a full window, mosquitto 2.0 sends some new messages before waiting ones.
        let excused =
            !exact && session.queue.was_busy(received_at) && !self.system.has_journal(&to.broker);
        if let Some(&newer) = session.newest.get(&order_key)
            && newer > message_key
        {
            let is_certain = self.messages.get(newer).is_some_and(|newer| message.precedes(newer));
            if is_certain && self.saw_all_packets() && !excused {
                self.anomalies.out_of_order.add((message_key, newer), to, sent.entry);
            }
        } else if sent.arrived {
            session.newest.insert(order_key, message_key);
        }
    }
}
