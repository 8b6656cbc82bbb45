//! The ledger's model of one MQTT session at a broker, as far as packets show it: its
//! subscriptions, its open handshakes, and the deliveries that wait for it. The ledger asks it
//! whether a message should reach this session, and whether that message is overdue.
//!
//! At a bridge's own broker, [`OutgoingRules`] take the place of subscriptions. A point in time of
//! the type `u64` is the number of a trace entry.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use bytes::Bytes;
use twinboard_messaging::broker::event::Cause;
use twinboard_messaging::broker::{MessageId, http};
use twinboard_messaging::mqtt::packet::{Publish, SubscribeOptions};
use twinboard_messaging::mqtt::{
    BridgeRule, BridgeRules, ClientId, Direction, Filter, PacketId, QoS, Topic,
};

use super::message::{Delivery, DeliveryProgress, Message, MessageKey, Messages};
use super::queue::Queue;
use crate::trace::{BridgeFacts, Endpoint};
use crate::verdict::tracker::SessionKey;

/// The number of subscriptions that are remembered for a session, including ended ones.
const MAX_PERIODS: usize = 200;

/// The topic and payload of a message. Packets show nothing else of it.
pub(crate) type Content = (Topic, Bytes);

/// A message, and the index of the delivery in it.
pub(crate) type DeliveryKey = (MessageKey, usize);

/// A session. Native brokers report more of it than others.
#[derive(Debug, Clone, Default)]
pub struct Session {
    /// The user name of its client.
    pub user: Option<String>,
    /// See [`Connection::acl_port`](crate::trace::Connection::acl_port).
    pub acl_port: Option<u16>,
    /// Whether it outlives its connection.
    pub persistent: bool,
    /// Session Expiry Interval, in seconds; none if it never expires.
    pub expires_s: Option<u32>,
    /// When its connection ended for the broker; none while it is connected.
    pub away_since: Option<Duration>,
    /// Whether the broker reported that it drops messages for this session.
    pub drops_messages: bool,
    /// Whether the trace contains the whole session.
    pub seen_from_start: bool,
    /// The number of its open connection.
    pub connection: Option<u64>,
    pub subscriptions: BTreeMap<Filter, Subscription>,
    /// All subscriptions, including ended ones.
    pub history: Vec<SubscriptionPeriod>,
    /// Whether it may have missed a retained message, or has new rules. A bridge then sends all of
    /// them again.
    pub may_resend_retained: bool,
    /// Whether the broker may lose it without breaking a promise: the system was changed since the
    /// last connection, so the broker may have started again without its state.
    pub may_be_forgotten: bool,
    /// Whether it belongs to a bridge between peers: see [`twinboard_messaging::broker::peer`].
    pub peer: bool,
    /// The rules, if this is the session of a bridge at its own broker.
    pub rules: Option<OutgoingRules>,
    /// QoS 1 and 2 messages from the client whose handshake is not finished.
    pub incoming: BTreeMap<PacketId, IncomingPublish>,
    /// The connection on which the client last sent a new QoS 2 message. Unfinished messages are
    /// repeated first on a connection [MQTT-4.4.0-1], so older ones are not repeated any more.
    pub new_qos2_connection: Option<u64>,
    /// Messages from the client whose PUBREL came, but not their PUBCOMP.
    pub released: BTreeMap<PacketId, MessageKey>,
    /// QoS 1 and 2 messages to the client whose handshake is not finished.
    pub outgoing: BTreeMap<PacketId, DeliveryKey>,
    /// Deliveries that were not sent yet, oldest first.
    pub pending: BTreeSet<DeliveryKey>,
    /// All deliveries that are remembered, by topic and payload.
    pub copies: BTreeMap<Content, Copies>,
    /// The model of the broker's queue for this session.
    pub queue: Queue,
    /// Maximum Packet Size of the client, in bytes.
    pub max_packet_size: Option<usize>,
    /// The newest message that has arrived, for each group of messages that must keep their order.
    pub newest: BTreeMap<OrderKey, MessageKey>,
    /// Packets that the native broker reported, but that did not come to the cable yet.
    pub expected: VecDeque<ExpectedPublish>,
    /// QoS 0 messages from the client that have no number of the native broker yet.
    pub unnumbered: VecDeque<MessageKey>,
}

/// MQTT promises an order for messages with the same topic, publisher, QoS of publishing and QoS of
/// sending. [MQTT-4.6.0-6]
pub(crate) type OrderKey = (Topic, ClientId, QoS, QoS);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Subscription {
    /// The options, with the granted QoS.
    pub options: SubscribeOptions,
    /// The number of the SUBACK from which on messages are owed; none before SUBACK and after
    /// UNSUBSCRIBE.
    pub since: Option<u64>,
}

/// A subscription from SUBSCRIBE to UNSUBACK, with the numbers of their entries.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SubscriptionPeriod {
    pub filter: Filter,
    /// The options in SUBSCRIBE.
    pub requested: SubscribeOptions,
    /// The QoS in SUBACK; none if it was not seen.
    pub granted: Option<QoS>,
    /// The first SUBSCRIBE.
    pub from: u64,
    /// The last SUBSCRIBE with the same options.
    pub renewed: u64,
    /// The UNSUBACK.
    pub until: Option<u64>,
}

/// A message from a client whose handshake is not finished.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct IncomingPublish {
    pub message: MessageKey,
    /// The topic as sent, and the payload. The same packet id with other content is another
    /// message.
    pub content: (Topic, Bytes),
    /// The connection on which it last came.
    pub connection: u64,
}

/// A PUBLISH that a native broker passed to a connection.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ExpectedPublish {
    /// The broker's number of the message.
    pub number: MessageId,
    pub packet_id: Option<PacketId>,
    /// The topic with which it is sent.
    pub topic: Topic,
    /// The reason why it is sent.
    pub cause: Cause,
}

impl Session {
    /// A copy with only what the status of a delivery depends on.
    pub(super) fn outline(&self) -> Self {
        Self {
            persistent: self.persistent,
            drops_messages: self.drops_messages,
            connection: self.connection,
            away_since: self.away_since,
            subscriptions: self.subscriptions.clone(),
            rules: self.rules.clone(),
            queue: self.queue.clone(),
            ..Self::default()
        }
    }

    /// Whether it has a connection that the broker has not given up. Behind a silent cable, a
    /// connection outlasts that.
    pub(super) fn is_online(&self) -> bool {
        self.connection.is_some() && self.away_since.is_none()
    }

    /// Stops judging its open deliveries. Those that are late already count as lost.
    pub(super) fn forget_pending(&mut self, messages: &mut Messages, now: Duration) {
        let open = std::mem::take(&mut self.pending);
        for key in open.into_iter().chain(self.outgoing.values().copied()) {
            messages.close(key, DeliveryProgress::Unknown, self, now);
        }
        self.copies.clear();
        self.newest.clear();
    }

    /// Records a SUBSCRIBE. The same options again renew the subscription.
    pub fn add_subscription(&mut self, filter: &Filter, requested: SubscribeOptions, at: u64) {
        let is_same_period = |period: &&mut SubscriptionPeriod| {
            period.filter == *filter && period.requested == requested && period.until.is_none()
        };
        // With a simple history, a new filter has no period yet, which spares the search.
        let has_simple_history = self.has_one_period_per_subscription();
        let is_new = has_simple_history && !self.subscriptions.contains_key(filter);
        if !is_new && let Some(period) = self.history.iter_mut().rev().find(is_same_period) {
            period.renewed = at;
        } else {
            if self.history.len() >= MAX_PERIODS
                && !has_simple_history
                && let Some(ended) = self.history.iter().position(|period| period.until.is_some())
            {
                self.history.remove(ended);
                self.seen_from_start = false;
            }
            self.history.push(SubscriptionPeriod {
                filter: filter.clone(),
                requested,
                granted: None,
                from: at,
                renewed: at,
                until: None,
            });
        }
    }

    /// Records the QoS that a SUBACK has granted.
    pub(super) fn grant(&mut self, filter: &Filter, qos: QoS) {
        // The answers come in the order of the requests.
        let next = self.history.partition_point(|period| period.granted.is_some());
        let is_next = self.has_one_period_per_subscription()
            && self.history.get(next).is_some_and(|period| period.filter == *filter);
        let period = if is_next {
            self.history.get_mut(next)
        } else {
            self.history.iter_mut().rfind(|period| period.filter == *filter)
        };
        if let Some(period) = period {
            period.granted = Some(qos);
        }
    }

    /// Whether no subscription has ended or changed. Then the history need not be searched, which
    /// would take minutes for a bridge with 100,000 rules.
    fn has_one_period_per_subscription(&self) -> bool {
        self.history.len() == self.subscriptions.len()
    }

    /// Whether a PUBLISH repeats the earlier one with the same packet id. A client that lost its
    /// state may use the id again for an equal message. But a repeated message has DUP, and comes
    /// before new ones. [MQTT-3.3.1-1, MQTT-4.4.0-1]
    pub fn is_repeat(
        &self,
        earlier: &IncomingPublish,
        publish: &Publish,
        topic: &Topic,
        connection: u64,
    ) -> bool {
        let (earlier_topic, earlier_payload) = &earlier.content;
        let is_same_content = earlier_topic == topic && *earlier_payload == publish.payload;
        is_same_content
            && (publish.dup
                || earlier.connection == connection
                || self.new_qos2_connection != Some(connection))
    }

    /// Removes and returns what the native broker reported of this PUBLISH. Repeated packets have a
    /// report, too, because the first may never have left the broker.
    pub fn take_expected(
        &mut self,
        id: Option<PacketId>,
        topic: &Topic,
    ) -> Option<ExpectedPublish> {
        let fits =
            |expected: &ExpectedPublish| expected.packet_id == id && expected.topic == *topic;
        let index = self.expected.iter().position(fits)?;
        self.expected.drain(..=index).next_back()
    }

    /// Whether the client will not repeat this message, which it sent with this packet id.
    pub fn has_given_up(&self, message: MessageKey, id: PacketId) -> bool {
        match self.incoming.get(&id) {
            Some(incoming) if incoming.message == message => {
                self.new_qos2_connection.is_some_and(|connection| connection > incoming.connection)
            }
            _ => true,
        }
    }

    /// Whether its Session Expiry Interval has passed. [MQTT 5.0, section 3.1.2.11.2]
    pub fn has_expired(&self, now: Duration) -> bool {
        let (Some(seconds), Some(since)) = (self.expires_s, self.away_since) else { return false };
        now >= since + Duration::from_secs(seconds.into())
    }

    /// How a message is sent to this session: one route, or none if nothing matches. `is_publisher`
    /// says that the session published the message itself.
    pub fn routes(&self, topic: &Topic, qos: QoS, is_publisher: bool) -> Vec<DeliveryRoute> {
        let route = match &self.rules {
            // A bridge does not send back what it has brought.
            Some(_) if is_publisher => None,
            Some(rules) => rules.route(topic, qos),
            None => self.route_by_subscriptions(topic, qos, is_publisher),
        };
        route.into_iter().collect()
    }

    /// Combines the matching subscriptions: the highest QoS and the earliest SUBACK count. Where a
    /// broker may choose not to deliver the message, it is not owed.
    fn route_by_subscriptions(
        &self,
        topic: &Topic,
        qos: QoS,
        is_publisher: bool,
    ) -> Option<DeliveryRoute> {
        let mut best: Option<(QoS, Option<u64>)> = None;
        let mut is_uncertain = false;
        for (filter, subscribed) in &self.subscriptions {
            let is_suppressed = is_publisher && subscribed.options.no_local;
            if is_suppressed || !filter.matches(topic) {
                continue;
            }
            if filter.group().is_some() {
                // mosquitto sends no second copy to a client that got the message as part of a
                // group.
                is_uncertain = true;
                continue;
            }
            let granted = subscribed.options.qos.min(qos);
            // With several subscriptions, mosquitto may use the QoS of any.
            is_uncertain |= granted == QoS::AtMostOnce;
            let since = subscribed.since;
            let (highest_qos, earliest) = best.unwrap_or((granted, since));
            best = Some((highest_qos.max(granted), earliest.into_iter().chain(since).min()));
        }
        let (qos, since) = best?;
        let owed_since = if is_uncertain { None } else { since };
        Some((topic.clone(), qos, None, owed_since))
    }

    /// Whether a message on `topic` has the topic `sent_topic` when it is sent to this session. The
    /// rules of a bridge may rename it.
    pub(super) fn is_sent_as(&self, topic: &Topic, sent_topic: &Topic) -> bool {
        topic == sent_topic
            || self
                .routes(topic, QoS::ExactlyOnce, false)
                .iter()
                .any(|(renamed, ..)| renamed == sent_topic)
    }

    /// The filters of its subscriptions, and of its rules if it belongs to a bridge.
    pub(super) fn filters(&self) -> impl Iterator<Item = &Filter> {
        let rules =
            self.rules.iter().flat_map(|outgoing| outgoing.rules.subscribing(Direction::Out));
        self.subscriptions.keys().chain(rules.map(|(_, rule)| rule.local_filter()))
    }

    /// Whether it may get a message with the retain flag of the publisher.
    pub fn keeps_retain_flag(&self, topic: &Topic) -> bool {
        self.rules.is_some()
            || self.subscriptions.iter().any(|(filter, subscribed)| {
                subscribed.options.retain_as_published && filter.matches(topic)
            })
    }

    /// The number of subscriptions that match. The broker may send one copy for each.
    pub fn count_matching(&self, topic: &Topic) -> usize {
        match &self.rules {
            Some(rules) => rules.forward(topic).map_or(0, |(matching, _)| matching.len()),
            None => self.subscriptions.keys().filter(|filter| filter.matches(topic)).count(),
        }
    }

    /// Like [`Self::count_matching`], for a message that came with the entry `came`. The broker may
    /// handle it later, so each subscription since then counts.
    pub fn count_matching_since(&self, topic: &Topic, came: u64) -> usize {
        let periods =
            self.history.iter().filter(|period| period.until.is_none_or(|until| until >= came));
        let filters = periods.map(|period| &period.filter).filter(|filter| filter.matches(topic));
        let filters: BTreeSet<&Filter> = filters.collect();
        self.count_matching(topic).max(filters.len())
    }

    /// Whether it subscribed before the message came, and is still subscribed. After UNSUBSCRIBE,
    /// the broker may drop messages that it has not begun to send. [MQTT-3.10.4-3]
    pub fn is_owed(&self, message: &Message, delivery: &Delivery) -> bool {
        if message.is_restored() {
            return true;
        }
        let routed_at = message.routed_at();
        let is_publisher = delivery.to.client == message.publisher.client;
        let routes = self.routes(&message.topic, message.qos, is_publisher);
        let mut routes = routes.iter().filter(|(topic, ..)| *topic == delivery.topic);
        routes.any(|(.., since)| since.is_some_and(|since| since <= routed_at))
    }

    /// Whether a message should have arrived by `now`.
    pub fn is_late(&self, message: &Message, delivery: &Delivery, now: Duration) -> bool {
        let late = delivery.owed && delivery.due.is_some_and(|due| self.queue.is_late(due, now));
        late && (delivery.progress == DeliveryProgress::Sent || self.is_owed(message, delivery))
    }

    /// Whether the broker may have refused a message because of a full queue, without a report.
    pub fn may_have_refused(&self, delivery: &Delivery) -> bool {
        self.drops_messages || self.queue.may_have_refused(delivery.queue_position)
    }

    /// Adds a delivery that waits to be sent.
    pub fn add_pending(&mut self, key: DeliveryKey, content: Content) {
        let matching = self.count_matching(&content.0);
        self.pending.insert(key);
        let copies = self.copies.entry(content).or_default();
        copies.pending.insert(key);
        copies.max_per_message = copies.max_per_message.max(matching);
    }

    /// Removes a delivery that no longer waits.
    pub fn remove_pending(&mut self, key: DeliveryKey, content: &Content) {
        self.pending.remove(&key);
        if let Some(copies) = self.copies.get_mut(content) {
            copies.pending.remove(&key);
        }
    }

    /// Whether it has no more state than a new session.
    pub fn is_unused(&self) -> bool {
        let is_empty = self.subscriptions.is_empty() && self.copies.is_empty();
        is_empty && !self.persistent && self.connection.is_none() && self.rules.is_none()
    }

    /// Removes a delivery of a message that the ledger forgets.
    pub fn forget(&mut self, key: DeliveryKey, message: &Message, delivery: &Delivery) {
        let content = (delivery.topic.clone(), message.payload.clone());
        self.remove_pending(key, &content);
        if let Some(copies) = self.copies.get_mut(&content)
            && copies.forget(key, delivery.arrivals)
        {
            self.copies.remove(&content);
        }
        for sent in [QoS::AtLeastOnce, QoS::ExactlyOnce] {
            let order_key = message.order_key(sent);
            if self.newest.get(&order_key) == Some(&message.key) {
                self.newest.remove(&order_key);
            }
        }
    }
}

impl BridgeFacts {
    /// The session of this bridge at its own broker.
    pub(super) fn local_key(&self) -> SessionKey {
        SessionKey { broker: self.local.clone(), client: self.local_session.clone() }
    }

    /// The session of this bridge at its remote broker.
    pub(super) fn remote_key(&self) -> SessionKey {
        SessionKey { broker: self.remote.clone(), client: self.remote_session.clone() }
    }

    /// The broker at the other end, if `session` is one of the two sessions of this bridge.
    pub(crate) fn other_end(&self, session: &SessionKey) -> Option<&Endpoint> {
        if self.is_local(session) {
            Some(&self.remote)
        } else if self.remote == session.broker && self.remote_session == session.client {
            Some(&self.local)
        } else {
            None
        }
    }

    /// Whether `session` is the session of this bridge at its own broker.
    pub fn is_local(&self, session: &SessionKey) -> bool {
        self.local == session.broker && self.local_session == session.client
    }
}

/// How a message is sent to a session: the topic, the QoS, the rule of a bridge, and the number of
/// the entry since which such messages are owed (none if they are not). See [`Session::routes`].
pub(crate) type DeliveryRoute = (Topic, QoS, Option<String>, Option<u64>);

/// The rules of a bridge, for messages that leave its own broker.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct OutgoingRules {
    rules: BridgeRules,
    /// The rule for messages that name the bridge.
    by_name: Option<BridgeRule>,
}

impl OutgoingRules {
    pub fn of(bridge: &BridgeFacts) -> Self {
        let by_name = http::bridge_rule(bridge.cable.as_str());
        Self { rules: bridge.rules.clone(), by_name }
    }

    /// The rules that take a topic out, and its name at the remote broker; none if no rule does.
    pub fn forward(&self, topic: &Topic) -> Option<(Vec<&BridgeRule>, Topic)> {
        if http::is_for_bridge(topic) {
            let rule = self.by_name.as_ref()?;
            return Some((vec![rule], rule.rename(Direction::Out, topic)?));
        }
        let matching = self.rules.matching(Direction::Out, topic).into_iter();
        let matching: Vec<_> = matching.map(|index| &self.rules[index]).collect();
        let remote = self.rules.rename(Direction::Out, topic)?;
        if matching.is_empty() { None } else { Some((matching, remote)) }
    }

    /// How the bridge sends a message: by the matching rule with the highest QoS. A rule needs no
    /// SUBACK, so its messages are owed from entry 0 on.
    fn route(&self, topic: &Topic, qos: QoS) -> Option<DeliveryRoute> {
        let (matching, remote_topic) = self.forward(topic)?;
        let rule = matching.into_iter().max_by_key(|rule| rule.qos())?;
        Some((remote_topic, rule.qos().min(qos), Some(rule.to_string()), Some(0)))
    }
}

/// The deliveries of one topic and payload to one session. Packets alone cannot show which of
/// several equal messages was sent.
#[derive(Debug, Clone, Default)]
pub struct Copies {
    /// The deliveries that were not sent yet, oldest first.
    pub pending: BTreeSet<DeliveryKey>,
    /// How many copies arrived, of messages that the ledger remembers.
    pub arrivals: usize,
    /// The highest number of subscriptions that matched. The broker may send one copy for each.
    /// [MQTT-3.3.5-1]
    pub max_per_message: usize,
    /// The delivery that was sent last.
    pub last: Option<DeliveryKey>,
}

impl Copies {
    /// Removes a delivery of which `arrivals` copies arrived. Returns whether no delivery is left.
    pub fn forget(&mut self, delivery: DeliveryKey, arrivals: usize) -> bool {
        self.pending.remove(&delivery);
        self.arrivals = self.arrivals.saturating_sub(arrivals);
        if self.last == Some(delivery) {
            self.last = None;
        }
        self.pending.is_empty() && self.last.is_none()
    }
}
