//! Records in the ledger each PUBLISH that a broker sends, and finds the *delivery* (one message to
//! one session) that it belongs to.
//!
//! A packet does not say which published message it carries. A *native* broker, which is
//! Twinboard's own, reports that in an event, and then the match is *exact*. For other brokers, it
//! is the oldest pending delivery with the same topic and payload. The match shows whether the
//! packet is a first delivery, a repeat or a retained copy, and whether it is out of order.
//!
//! [`Ledger::sent_publish`] is the entry point. A [`DeliveryKey`] is a message with the index of
//! one of its deliveries. A session has `rules` if it belongs to a bridge of this broker.
//! [`Cause::Live`] says that a message is sent because it was published, and not because it is
//! retained.

pub(super) mod duplicates;
pub(super) mod wrong_delivery;

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;

use self::duplicates::{Repeat, RepeatedPublish};
use self::wrong_delivery::ReportedPublish;
use super::Ledger;
use super::journey_log::Recorder;
use super::message::{DeliveryProgress, Message, MessageKey};
use super::session::{Content, DeliveryKey, ExpectedPublish, Session};
use crate::broker::MessageId;
use crate::broker::event::Cause;
use crate::mqtt::packet::Publish;
use crate::mqtt::{ClientId, QoS, Topic};
use crate::program::count::CountMessage;
use crate::trace::{Endpoint, Entry};
use crate::verdict::tracker::SessionKey;

/// A search among equal messages looks at no more than this many deliveries or messages.
const MAX_SEARCHED_DELIVERIES: usize = 100;

/// A PUBLISH as the trace, the record of a run's packets and events, has it.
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

/// What a PUBLISH of a broker contains.
pub(super) enum PublishMatch {
    /// A delivery that was not sent yet.
    Pending(DeliveryKey),
    /// A delivery that was sent before.
    Repeated(DeliveryKey),
    /// A retained message.
    Retained,
    /// A will, which needs no PUBLISH, or a message from before the trace.
    Unknown,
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
        let expected = self.session(to).take_expected(publish.packet_id, topic);
        if let Some(expected) = &expected {
            self.learn_payload(&to.broker, expected.number, sent);
        }
        let report = expected.as_ref().map(|expected| {
            let message = self.messages.key_by_number(&to.broker, expected.number);
            ReportedPublish { cause: expected.cause, message }
        });
        self.displace_released_delivery(to, sent);
        if let Some(delivery) = self.find_resent_delivery(to, sent, report) {
            self.add_delivery_packet(delivery, sent);
            return Some(delivery);
        }

        let number = expected.as_ref().map(|expected| expected.number);
        let found = expected.and_then(|expected| self.match_by_event(to, &expected, sent));
        let exact = found.is_some();
        let found = match found.unwrap_or_else(|| self.match_by_content(to, sent)) {
            PublishMatch::Repeated((message, _))
                if publish.retain && self.may_resend_retained(to, message) =>
            {
                PublishMatch::Retained
            }
            found => found,
        };
        // A wrong delivery is certain only if the trace has no gap, and the broker's primary and
        // standby do not differ.
        if let Some(kind) = self.check_publish(to, sent, &found, report)
            && self.saw_all_packets()
            && !self.is_diverged(&to.broker)
        {
            self.anomalies.wrong_deliveries.add(kind, to, entry);
        }
        let found = match found {
            PublishMatch::Unknown | PublishMatch::Retained => self
                .match_unknown_subscription(to, sent, report)
                .map_or(found, PublishMatch::Pending),
            found => found,
        };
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
                self.journeys.count_if_will(entry);
                if publish.packet_id.is_some() {
                    self.session(to).queue.send_unknown();
                }
                None
            }
        }
    }

    /// The delivery whose unfinished handshake this PUBLISH repeats, with the same packet id.
    fn find_resent_delivery(
        &self,
        to: &SessionKey,
        sent: &PublishPacket<'_>,
        report: Option<ReportedPublish>,
    ) -> Option<DeliveryKey> {
        let PublishPacket { publish, topic, .. } = *sent;
        let id = publish.packet_id?;
        let &(message_key, index) = self.find_session(to)?.outgoing.get(&id)?;
        // A broker that has lost its state may use an open packet id for an equal message.
        let reported = report.and_then(|report| report.message);
        if !publish.dup && reported.is_some_and(|key| key != message_key) {
            return None;
        }
        let message = self.messages.get(message_key)?;
        let delivery = &message.deliveries[index];
        if delivery.topic != *topic
            || message.payload != publish.payload
            || delivery.progress == DeliveryProgress::Lost
        {
            return None;
        }
        Some((message_key, index))
    }

    /// Takes the payload of a restored message from the first PUBLISH that carries it. At its
    /// start, the broker has reported only a digest.
    fn learn_payload(&mut self, broker: &Endpoint, number: MessageId, sent: &PublishPacket<'_>) {
        let Some(opening) = self.restarts.opening_mut(broker) else { return };
        if !opening.awaits_payloads() {
            return;
        }
        let Some(key) = self.messages.key_by_number(broker, number) else { return };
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

    /// Adds a delivery for a new message that a session from before the trace gets by a
    /// subscription which the ledger does not know.
    fn match_unknown_subscription(
        &mut self,
        to: &SessionKey,
        sent: &PublishPacket<'_>,
        report: Option<ReportedPublish>,
    ) -> Option<DeliveryKey> {
        let session = self.find_session(to)?;
        if session.seen_from_start
            || session.count_matching(sent.topic) > 0
            || self.restarts.knows_all_subscriptions(&to.broker)
        {
            return None;
        }
        let key = match report {
            Some(ReportedPublish { cause: Cause::Live, message }) => message?,
            Some(_) => return None,
            None => {
                // Takes the oldest equal message after the last one that this session has a
                // delivery of.
                let recent = self.messages.iter().rev().take(MAX_SEARCHED_DELIVERIES);
                let equal = recent.filter(|message| {
                    message.topic == *sent.topic
                        && message.payload == sent.publish.payload
                        && message.broker == to.broker
                });
                equal
                    .take_while(|message| {
                        message.deliveries.iter().all(|delivery| delivery.to != *to)
                    })
                    .last()?
                    .key
            }
        };
        self.add_unforeseen_delivery(key, to)
    }

    /// Records the first PUBLISH of a delivery.
    fn sent_first(
        &mut self,
        to: &SessionKey,
        delivery: DeliveryKey,
        sent: &PublishPacket<'_>,
        exact: bool,
    ) {
        let publish = sent.publish;
        let as_retained = publish.retain && !self.session(to).keeps_retain_flag(sent.topic);
        let certain = exact || !publish.retain && self.is_unique(delivery);
        self.start_delivery(to, delivery, publish, exact, as_retained);
        // QoS 0 messages do not wait for others, so they have no order.
        if certain && publish.qos > QoS::AtMostOnce {
            self.check_order(to, delivery, sent, exact);
        }
        self.add_delivery_packet(delivery, sent);
        if sent.arrived {
            self.count_arrival(to, delivery);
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
        self.count_arrival(to, key);
        match repeat {
            Repeat::Copy => {}
            Repeat::Allowed => self.counts.repeats += 1,
            Repeat::Duplicate => self.add_duplicate(message_key, to, sent.entry),
        }
    }

    /// Records that a session got a message more than once.
    fn add_duplicate(&mut self, message: MessageKey, to: &SessionKey, entry: &Arc<Entry>) {
        // An unseen client may have published the same. Only the numbers of a counter are unique.
        // A counter is the lab's test publisher.
        let is_number = |message: &Message| CountMessage::parse(&message.payload).is_ok();
        let may_be_another = self.clients.lab.is_remote(&to.broker)
            && !self.messages.get(message).is_some_and(is_number);
        if self.saw_all_packets() && !may_be_another {
            self.anomalies.duplicates.add(message, to, entry);
        }
    }

    /// Counts a PUBLISH that arrived and is not a repetition with the same packet id.
    fn count_arrival(&mut self, to: &SessionKey, key: DeliveryKey) {
        let (message_key, index) = key;
        let Some(message) = self.messages.get_mut(message_key) else { return };
        message.deliveries[index].arrivals += 1;
        let content = message.sent_content(index);
        if let Some(copies) = self.session(to).copies.get_mut(&content) {
            copies.arrivals += 1;
        }
    }

    /// Whether only this message fits, and it did not arrive before.
    fn is_unique(&self, (message, index): DeliveryKey) -> bool {
        let Some(message) = self.messages.get(message) else { return false };
        let broker = self.brokers.get(&message.broker);
        message.deliveries[index].arrivals == 0
            && broker.is_some_and(|broker| broker.is_unique(&message.content()))
    }

    /// Whether a session may get a message again because it is retained: the session subscribed
    /// after the message came, or it may have missed retained messages. A native broker does not
    /// store this cause: after a restart, it reports such a delivery as [`Cause::Live`].
    fn may_resend_retained(&self, to: &SessionKey, message: MessageKey) -> bool {
        let Some(session) = self.find_session(to) else { return true };
        let Some(message) = self.messages.get(message) else { return true };
        let (came, _) = message.accepted_between();
        let mut later = session.history.iter().filter(|period| period.renewed >= came);
        session.may_resend_retained
            || message.is_restored()
            || later.any(|period| period.filter.matches(&message.topic))
    }

    /// Finds the delivery by the event of a native broker.
    fn match_by_event(
        &self,
        to: &SessionKey,
        expected: &ExpectedPublish,
        sent: &PublishPacket<'_>,
    ) -> Option<PublishMatch> {
        let Some(message) = self.messages.key_by_number(&to.broker, expected.number) else {
            // The ledger does not know this number. The message may be older than the trace.
            let first = self.brokers.get(&to.broker)?.first_number;
            let is_from_before = first.is_none_or(|first| expected.number < first);
            let is_live = expected.cause == Cause::Live && !sent.publish.retain;
            return if is_from_before && is_live { Some(PublishMatch::Unknown) } else { None };
        };
        let deliveries = &self.messages.get(message)?.deliveries;
        let index = deliveries
            .iter()
            .position(|delivery| delivery.to == *to && delivery.topic == *sent.topic);
        let key = index.map(|index| (message, index));
        let delivery = index.map(|index| &deliveries[index]);
        let progress = delivery.map(|delivery| delivery.progress);
        let arrived = progress.is_some_and(DeliveryProgress::arrived);
        // If the remote broker lost the session, the delivery is pending again.
        let session = self.find_session(to);
        let is_pending =
            key.is_some_and(|key| session.is_some_and(|session| session.pending.contains(&key)));
        // After a loss of power, the broker repeats what it had begun to send, but no longer knows
        // why.
        let as_retained = sent.publish.retain
            && session.is_some_and(|session| !session.keeps_retain_flag(sent.topic));
        let refused = matches!(progress, Some(DeliveryProgress::Refused(_)));
        let has_ended =
            matches!(progress, Some(DeliveryProgress::Lost | DeliveryProgress::SessionEnded));
        Some(match (key, expected.cause) {
            // What is lost stays lost: the copy for a later subscription is a delivery of its own.
            _ if has_ended && sent.publish.retain && !is_pending => PublishMatch::Retained,
            // A retained message replaces one that a full queue refused.
            (_, Cause::Subscribed | Cause::BridgeConnected) if refused => PublishMatch::Retained,
            (Some(key), _) if is_pending || !arrived => PublishMatch::Pending(key),
            (_, Cause::Subscribed | Cause::BridgeConnected) => PublishMatch::Retained,
            _ if as_retained => PublishMatch::Retained,
            // An earlier packet was taken for this message because of its content: it was an equal
            // one.
            (Some(_), Cause::Live) if delivery.is_some_and(|delivery| !delivery.exact) => {
                PublishMatch::Unknown
            }
            (Some(key), Cause::Live) => PublishMatch::Repeated(key),
            // A shared subscription: the delivery belongs to the group's session, which
            // `match_by_content` searches.
            (None, Cause::Live) => return None,
        })
    }

    /// Finds the delivery by order, topic and payload.
    fn match_by_content(&self, to: &SessionKey, sent: &PublishPacket<'_>) -> PublishMatch {
        let PublishPacket { publish, topic, .. } = *sent;
        let Some(broker) = self.brokers.get(&to.broker) else { return PublishMatch::Unknown };
        let Some(session) = broker.sessions.get(&to.client) else { return PublishMatch::Unknown };
        let is_retained_for_bridge = || {
            session.rules.is_some()
                && broker.retained.iter().any(|(local_topic, retained)| {
                    retained.payload == publish.payload && session.is_sent_as(local_topic, topic)
                })
        };
        let content = (topic.clone(), publish.payload.clone());
        // Without Retain As Published or the bridge bit, only retained messages have the flag.
        // [MQTT-3.3.1-8, -9]
        if publish.retain && !session.keeps_retain_flag(topic) {
            return PublishMatch::Retained;
        }
        let find_pending = |session: &Session| self.find_pending(session, &content);
        if let Some(delivery) = find_pending(session) {
            return PublishMatch::Pending(delivery);
        }
        // The group of a shared subscription has a session of its own, named after its filter.
        let groups = session.subscriptions.keys().filter(|filter| filter.group().is_some());
        let mut groups =
            groups.filter_map(|filter| broker.sessions.get(&ClientId::new(filter.as_str())));
        if let Some(delivery) = groups.find_map(find_pending) {
            return PublishMatch::Pending(delivery);
        }
        if publish.retain && is_retained_for_bridge() {
            return PublishMatch::Retained;
        }
        // A repeated message has the same QoS. Only the copy for another subscription may differ.
        let fits = |(message, index): DeliveryKey| {
            let qos = self.messages.get(message).map(|message| message.deliveries[index].qos);
            qos.is_none_or(|qos| qos == publish.qos) || session.count_matching(topic) > 1
        };
        match session.copies.get(&content).and_then(|copies| copies.last) {
            // A will has no PUBLISH of its own, and may equal an earlier message.
            Some(delivery) if !broker.wills.contains_key(&content) && fits(delivery) => {
                PublishMatch::Repeated(delivery)
            }
            None if is_retained_for_bridge() => PublishMatch::Retained,
            _ => PublishMatch::Unknown,
        }
    }

    /// The first pending delivery with this content. The broker may not know a message that was cut
    /// before its acknowledgement and that the publisher does not repeat. Then the next equal one
    /// is taken, if the order allows it.
    fn find_pending(&self, session: &Session, content: &Content) -> Option<DeliveryKey> {
        let mut equal =
            session.copies.get(content)?.pending.iter().copied().take(MAX_SEARCHED_DELIVERIES);
        let first = equal.next()?;
        let doubtful = self.messages.get(first.0).filter(|message| self.is_given_up(message));
        let Some(doubtful) = doubtful else { return Some(first) };
        let is_sure = |delivery: &DeliveryKey| {
            self.messages.get(delivery.0).is_some_and(|message| !self.is_given_up(message))
        };
        let Some(next) = equal.find(is_sure) else { return Some(first) };
        let mut between = session
            .pending
            .range(first..next)
            .take(MAX_SEARCHED_DELIVERIES)
            .filter(|delivery| is_sure(delivery));
        let would_break_order = between.any(|delivery| {
            self.messages.get(delivery.0).is_some_and(|message| doubtful.is_ordered_with(message))
        });
        Some(if would_break_order { first } else { next })
    }

    /// Whether a message has no acknowledgement, and its publisher will not repeat it.
    fn is_given_up(&self, message: &Message) -> bool {
        if message.promised {
            return false;
        }
        let Some(id) = message.packet_id else { return false };
        let publisher = self.find_session(&message.publisher_key());
        publisher.is_some_and(|session| session.has_given_up(message.key, id))
    }

    /// Marks a delivery as sent. This happens again if the remote broker lost the session.
    fn start_delivery(
        &mut self,
        to: &SessionKey,
        key: DeliveryKey,
        publish: &Publish,
        exact: bool,
        as_retained: bool,
    ) {
        let (message_key, index) = key;
        let Some(message) = self.messages.get_mut(message_key) else { return };
        let received_at = message.incoming_packets.first().map(|entry| entry.at);
        let content = message.sent_content(index);
        let delivery = &mut message.deliveries[index];
        delivery.exact |= exact;
        delivery.as_retained |= as_retained;
        let position = delivery.queue_position;
        let owner = delivery.to.clone();
        self.session(&owner).remove_pending(key, &content);
        let session = self.session(to);
        session.copies.entry(content).or_default().last = Some(key);
        if let Some(id) = publish.packet_id {
            session.outgoing.insert(id, key);
            session.queue.mark_sent(position, received_at.unwrap_or_default());
        }
    }

    /// Adds a packet to a delivery, and updates its progress.
    fn add_delivery_packet(&mut self, (message, index): DeliveryKey, sent: &PublishPacket<'_>) {
        let Some(message) = self.messages.get_mut(message) else { return };
        let delivery = &mut message.deliveries[index];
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
        key: DeliveryKey,
        sent: &PublishPacket<'_>,
        exact: bool,
    ) {
        let (message_key, index) = key;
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
        let received_at = message.incoming_packets.first().map_or(Duration::ZERO, |entry| entry.at);
        let session = self.session(to);
        // With a full window, mosquitto 2.0 sends some new messages before waiting ones.
        let excused = !exact && session.queue.was_busy(received_at);
        if let Some(&newer) = session.newest.get(&order_key)
            && newer > message_key
        {
            if self.saw_all_packets() && !excused {
                self.anomalies.out_of_order.add((message_key, newer), to, sent.entry);
            }
        } else if sent.arrived {
            session.newest.insert(order_key, message_key);
        }
    }
}
