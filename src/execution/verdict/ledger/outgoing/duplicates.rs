//! Decides whether a message that a broker sends to a session again is a forbidden duplicate.
//!
//! Often it is not: QoS 1 allows repeats, a broker may send one copy for each matching
//! subscription, and two messages may have the same topic and payload. For example, two equal
//! messages and two matching subscriptions explain four arrivals. The caller records the answer.

use twinboard_messaging::mqtt::QoS;

use crate::verdict::ledger::message::arrived_publishes;
use crate::verdict::ledger::{BrokerState, Message, Session};

/// What it means that a session gets a message once more.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::verdict::ledger) enum Repeat {
    /// It may be the copy for another subscription, or another message with the same content.
    Copy,
    /// Its QoS allows that it comes again.
    Allowed,
    Duplicate,
}

/// A PUBLISH that has arrived for a delivery which was sent before.
pub(in crate::verdict::ledger) struct RepeatedPublish<'a> {
    pub broker: &'a BrokerState,
    pub session: &'a Session,
    pub message: &'a Message,
    /// The index of the delivery in the message.
    pub index: usize,
    pub qos: QoS,
    /// Whether the broker's own events identify the message.
    pub is_exact: bool,
}

impl RepeatedPublish<'_> {
    pub(in crate::verdict::ledger) fn judge(&self) -> Repeat {
        let Self { broker, session, message, index, qos, is_exact } = *self;
        let delivery = &message.deliveries[index];
        // With several subscriptions, only the broker knows how many copies are correct, and with
        // which QoS. [MQTT-3.3.5-1] A session from before the trace may have unknown subscriptions.
        let knows_subscriptions = session.seen_from_start || session.rules.is_some();
        let came = message.first_entry();
        if !is_exact
            && (!knows_subscriptions || session.count_matching_since(&delivery.topic, came) > 1)
        {
            return Repeat::Copy;
        }
        let earlier_arrivals = arrived_publishes(&delivery.packets).count();
        let mut copies_per_message = session.count_matching(&delivery.topic);
        let mut arrived = earlier_arrivals;
        let mut messages = message.passed_on.max(1);
        if !is_exact && let Some(copies) = session.copies.get(&message.sent_content(index)) {
            // It may be any message with the same content.
            copies_per_message = copies_per_message.max(copies.max_per_message);
            arrived = copies.arrivals;
            messages = broker.publish_counts.get(&message.content()).copied().unwrap_or_default();
        }
        if arrived < messages * copies_per_message {
            return Repeat::Copy;
        }
        // A broker does not store QoS 0 deliveries. After a loss of power, it may send one again
        // when the publisher repeats the message.
        let is_unstored = qos == QoS::AtMostOnce
            && arrived_publishes(&message.incoming_packets).count() > earlier_arrivals;
        if is_unstored || [delivery.qos, qos].contains(&QoS::AtLeastOnce) {
            return Repeat::Allowed;
        }
        Repeat::Duplicate
    }
}
