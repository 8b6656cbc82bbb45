//! Finds messages that a broker should not send, or not in this way: without a publisher or a
//! subscription, with a wrong QoS, or with a wrong retain flag.
//!
//! It reports only what is certain, and each check returns `None` otherwise. Messages from before
//! the trace, wills, equal messages and packets that cross on two connections can explain much.
//! Some checks need a native broker's report of why it sends a message.

use twinboard_messaging::broker::MessageId;
use twinboard_messaging::broker::cluster::all_retained;
use twinboard_messaging::broker::event::Cause;
use twinboard_messaging::mqtt::packet::Publish;
use twinboard_messaging::mqtt::{BridgeRule, Direction, QoS, Topic};

use super::{PublishMatch, PublishPacket};
use crate::verdict::ledger::Ledger;
use crate::verdict::ledger::message::{Message, MessageKey};
use crate::verdict::ledger::session::{Session, SubscriptionPeriod};
use crate::verdict::tracker::SessionKey;

/// Why a broker should not have sent a message, or not in this way.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum WrongDeliveryKind {
    /// No client published it.
    NeverPublished,
    /// The client was not subscribed when it was published. [MQTT-3.10.4-1]
    NotSubscribed,
    /// The QoS is lower than this one, which is due. [MQTT-3.8.4-8]
    LowerQos(QoS),
    /// The QoS is higher than this one, which was granted. [MQTT-3.8.4-8]
    HigherQos(QoS),
    /// It has the retain flag, but was not sent because of a new subscription. [MQTT-3.3.1-9]
    RetainSet,
    /// It was sent because of a new subscription, but has no retain flag. [MQTT-3.3.1-8]
    RetainMissing,
    /// A bridge got back a message that it brought.
    Echo,
    /// A peer got a message that came from a peer, which sends it to all others itself.
    PassedOn,
}

/// What a native broker reported of a PUBLISH.
#[derive(Debug, Clone, Copy)]
pub(in crate::verdict::ledger) struct ReportedPublish {
    /// The reason why it is sent.
    pub(in crate::verdict::ledger) cause: Cause,
    /// The broker's number of the message.
    pub(in crate::verdict::ledger) number: MessageId,
    /// The message, if it came to the broker in a packet.
    pub(in crate::verdict::ledger) message: Option<MessageKey>,
}

impl Ledger {
    /// Returns what is wrong with a PUBLISH that is sent for the first time. `found` is what the
    /// ledger has matched it with.
    pub(super) fn check_publish(
        &self,
        to: &SessionKey,
        sent: &PublishPacket<'_>,
        found: &PublishMatch,
        report: Option<ReportedPublish>,
    ) -> Option<WrongDeliveryKind> {
        let session = self.find_session(to)?;
        if self.anomalies.wrong_deliveries.is_full() {
            // A check may search all messages, and no more results are kept.
            return None;
        }
        if session.peer && !sent.publish.retain {
            let message = self.messages.get(report?.message?)?;
            let publisher = self.find_session(&message.publisher_key());
            let from_peer = publisher.is_some_and(|session| session.peer);
            // A node passes on what is for a group whose member has moved.
            let is_for_group = sent.publish.properties.subscription_identifier().is_some();
            return if from_peer && !is_for_group {
                Some(WrongDeliveryKind::PassedOn)
            } else {
                None
            };
        }
        if session.peer
            && session.history.iter().any(|period| all_retained(&period.filter).is_some())
        {
            return None; // A node of a cluster gets all retained messages.
        }
        // This session belongs to a bridge of the sending broker: it has rules, and no
        // subscriptions.
        if session.rules.is_some() {
            // Other brokers' bridges may have their own limits. A message without a PUBLISH, such
            // as a will, may equal another one.
            let message = self.messages.get(report?.message?)?;
            // mosquitto's bridge sends all retained messages, also those that it has brought.
            if message.publisher.client == to.client && report?.cause != Cause::Subscribed {
                return Some(WrongDeliveryKind::Echo);
            }
            let exact = matches!(found, PublishMatch::Pending((key, _)) if *key == message.key);
            return if exact { self.check_lower_qos(to, sent, found) } else { None };
        }
        if !session.seen_from_start {
            return None;
        }
        self.check_against_subscriptions(to, session, sent, found, report)
    }

    /// Checks a PUBLISH to a session of which the trace has all subscriptions.
    fn check_against_subscriptions(
        &self,
        to: &SessionKey,
        session: &Session,
        sent: &PublishPacket<'_>,
        found: &PublishMatch,
        report: Option<ReportedPublish>,
    ) -> Option<WrongDeliveryKind> {
        let PublishPacket { publish, topic, .. } = *sent;
        let periods: Vec<&SubscriptionPeriod> =
            session.history.iter().filter(|period| period.filter.matches(topic)).collect();
        let granted =
            periods.iter().map(|period| period.granted.unwrap_or(period.requested.qos)).max();
        let Some(granted) = granted else {
            return if self.is_complete() { Some(WrongDeliveryKind::NotSubscribed) } else { None };
        };
        // mosquitto may send waiting messages with the QoS that was granted before.
        if publish.qos > granted && to.broker.as_board().is_some() {
            return Some(WrongDeliveryKind::HigherQos(granted));
        }
        let as_published = periods.iter().any(|period| period.requested.retain_as_published);
        if let Some(flag) = self.check_retain_flag(publish, as_published, found, report) {
            return Some(flag);
        }
        let lower = self.check_lower_qos(to, sent, found);
        // The last check is only for a message that the ledger has not expected, and that can be
        // neither a retained copy nor one for a shared subscription.
        let unknown = matches!(found, PublishMatch::Unknown | PublishMatch::Retained);
        let shared = periods.iter().any(|period| period.filter.group().is_some());
        if lower.is_some() || !unknown || publish.retain || as_published || shared {
            return lower;
        }
        self.check_unrequested(to, sent, &periods)
    }

    /// Checks the retain flag, if the broker reported why it sends the message.
    fn check_retain_flag(
        &self,
        publish: &Publish,
        as_published: bool,
        found: &PublishMatch,
        report: Option<ReportedPublish>,
    ) -> Option<WrongDeliveryKind> {
        match (report?.cause, found) {
            (Cause::Live, PublishMatch::Pending((message, index)))
                if publish.retain && !as_published =>
            {
                // After a loss of power, the broker does not know why a message waits.
                let owed = self.messages.get(*message)?.deliveries[*index].owed;
                if owed { Some(WrongDeliveryKind::RetainSet) } else { None }
            }
            (Cause::Subscribed, _) if !publish.retain => Some(WrongDeliveryKind::RetainMissing),
            _ => None,
        }
    }

    /// Checks that the QoS is not lower than that of every message that this may be.
    fn check_lower_qos(
        &self,
        to: &SessionKey,
        sent: &PublishPacket<'_>,
        found: &PublishMatch,
    ) -> Option<WrongDeliveryKind> {
        let publish = sent.publish;
        let (PublishMatch::Pending((message, index)) | PublishMatch::Repeated((message, index))) =
            found
        else {
            return None;
        };
        let message = self.messages.get(*message)?;
        // Most messages have the right QoS and need no search.
        if publish.qos >= message.deliveries[*index].qos || !self.is_complete() {
            return None;
        }
        let session = self.find_session(to)?;
        let lowest_qos = |message: &Message| self.lowest_allowed_qos(session, message);
        if publish.qos >= lowest_qos(message) {
            return None;
        }
        let due = self.equal_messages(to, sent).map(lowest_qos).min()?;
        let wills = &self.brokers.get(&to.broker)?.wills;
        let may_be_will = wills.keys().any(|(_, payload)| *payload == publish.payload);
        if publish.qos < due && !may_be_will {
            Some(WrongDeliveryKind::LowerQos(due))
        } else {
            None
        }
    }

    /// The lowest QoS with which a message may be sent to a session.
    fn lowest_allowed_qos(&self, session: &Session, message: &Message) -> QoS {
        let publisher = message.publisher_key();
        let bridge = self.bridges.local(&publisher);
        let bridge_rules = bridge.into_iter().flat_map(|bridge| bridge.rules.iter());
        let incoming_limit =
            bridge_rules.filter(|rule| rule.goes(Direction::In)).map(BridgeRule::qos).min();
        let outgoing_limit = if let Some(rules) = &session.rules {
            let matching = rules.forward(&message.topic).map(|(matching, _)| matching);
            matching.into_iter().flatten().map(BridgeRule::qos).min()
        } else {
            let periods =
                session.history.iter().filter(|period| period.filter.matches(&message.topic));
            periods.map(|period| period.granted.unwrap_or(QoS::AtMostOnce)).min()
        };
        incoming_limit
            .into_iter()
            .chain(outgoing_limit)
            .chain([message.qos])
            .min()
            .unwrap_or_default()
    }

    /// Checks that a client published the message while this session was subscribed.
    fn check_unrequested(
        &self,
        to: &SessionKey,
        sent: &PublishPacket<'_>,
        periods: &[&SubscriptionPeriod],
    ) -> Option<WrongDeliveryKind> {
        // A bridge may publish its own connection state: "0" or "1". [mosquitto.conf manual,
        // `notifications`]
        let payload = &sent.publish.payload;
        let looks_like_state = matches!(&payload[..], b"0" | b"1");
        let is_bridge_state =
            looks_like_state && self.bridges.touching(&to.broker).any(|it| it.local == to.broker);
        // At a broker outside the system, clients may publish without using the cable.
        let is_outside = to.broker.as_board().is_none() || self.system.is_remote(&to.broker);
        if !self.is_complete() || is_bridge_state || is_outside {
            return None;
        }
        let began = self
            .tracker()
            .connection(sent.connection)
            .map_or(0, |connection| connection.connect_entry);
        let wills = &self.brokers.get(&to.broker)?.wills;
        let will = wills.get(&(sent.topic.clone(), payload.clone()));
        let is_restored = self
            .restarts
            .opening(&to.broker)
            .is_some_and(|opening| opening.may_explain(sent.topic, payload));
        if is_restored || will.is_some_and(|will| will.may_be_sent(began)) {
            return None;
        }
        let mut equal = self.equal_messages(to, sent).peekable();
        if equal.peek().is_none() {
            return Some(WrongDeliveryKind::NeverPublished);
        }
        let was_subscribed = |message: &Message| {
            let (first, last) = message.accepted_between();
            // Other brokers choose the subscribers of a QoS 2 message when they read its PUBREL.
            let is_open = !self.brokers.reports(&to.broker)
                && self.find_session(&message.publisher_key()).is_some_and(|publisher| {
                    publisher.released.values().any(|key| *key == message.key)
                });
            // A peer sends its retained message again after an older one, also to newer
            // subscribers.
            let is_sent_again = message.retain && message.passed_on > 1;
            let last = if is_open || is_sent_again { None } else { last };
            periods.iter().any(|period| {
                period.until.is_none_or(|until| first <= until)
                    && last.is_none_or(|last| last >= period.from)
            })
        };
        if equal.any(was_subscribed) { None } else { Some(WrongDeliveryKind::NotSubscribed) }
    }

    /// The messages at the broker that this PUBLISH may contain.
    fn equal_messages(
        &self,
        to: &SessionKey,
        sent: &PublishPacket<'_>,
    ) -> impl Iterator<Item = &Message> {
        let PublishPacket { publish, topic, .. } = *sent;
        let rules = self.find_session(to).and_then(|session| session.rules.as_ref());
        let has_topic = move |name: &Topic| match rules {
            Some(rules) => rules.forward(name).is_some_and(|(_, remote)| remote == *topic),
            None => name == topic,
        };
        let messages = self.messages.iter().filter(|message| message.broker == to.broker);
        messages
            .filter(move |message| message.payload == publish.payload && has_topic(&message.topic))
    }

    /// Finds a QoS 2 message that a bridge sends again as retained, although the remote broker has
    /// it and has kept the session.
    pub(in crate::verdict::ledger) fn needlessly_resent_retained(
        &self,
        to: &SessionKey,
        sent: &PublishPacket<'_>,
    ) -> Option<MessageKey> {
        let session = self.find_session(to)?;
        let keeps_session =
            session.rules.is_some() && session.persistent && !session.may_resend_retained;
        // With DUP, the bridge only repeats a copy whose handshake was cut.
        if !keeps_session
            || !self.tracker().connection(sent.connection)?.may_be_resumed()
            || sent.publish.qos != QoS::ExactlyOnce
            || sent.publish.dup
        {
            return None;
        }
        let newest = self.equal_messages(to, sent).filter(|message| message.retain).last()?;
        let mut deliveries = newest.deliveries.iter();
        let delivery =
            deliveries.find(|delivery| delivery.to == *to && delivery.topic == *sent.topic)?;
        if delivery.progress.arrived() { Some(newest.key) } else { None }
    }
}
