//! Predicts which sessions should get a message that has come to a broker. The ledger does this
//! routing itself, so that it can check the broker's.
//!
//! A broker may read packets in another order than the trace has them, so the prediction is
//! corrected when a broker reports that it accepts or queues the message. The group of a shared
//! subscription gets a session that is named after its filter.

use std::collections::BTreeMap;
use std::time::Duration;

use twinboard_messaging::broker::acl::Action;
use twinboard_messaging::broker::cluster::all_retained;
use twinboard_messaging::mqtt::{ClientId, Filter, QoS, Topic};

use super::session::DeliveryKey;
use super::{Delivery, DeliveryProgress, Ledger, Message, MessageKey, SessionKey};
use crate::verdict::journey::{HopState, Loss};

/// A broker that nothing holds up accepts a message within this time.
const ACCEPT_TIME: Duration = Duration::from_millis(100);

impl Ledger {
    /// The sessions that should get a message, or may get it.
    pub(super) fn deliveries_for(
        &self,
        from: &SessionKey,
        topic: &Topic,
        qos: QoS,
        retain: bool,
    ) -> Vec<Delivery> {
        let Some(broker) = self.brokers.get(&from.broker) else { return Vec::new() };
        let mut deliveries = Vec::new();
        let mut groups: BTreeMap<&Filter, QoS> = BTreeMap::new();
        let from_peer = broker.sessions.get(&from.client).is_some_and(|session| session.peer);
        let mut clients = self.brokers.possible_subscribers(&from.broker, topic);
        let is_for_all_nodes = retain && !topic.is_dollar();
        if is_for_all_nodes {
            let to_here = self.bridges.touching(&from.broker).filter(|it| it.remote == from.broker);
            clients.extend(to_here.map(|bridge| &bridge.remote_session));
        }
        for (client, session) in
            clients.into_iter().filter_map(|client| broker.sessions.get_key_value(client))
        {
            let has_ended =
                !session.persistent && session.rules.is_none() && session.away_since.is_some();
            // A peer sends its messages to all other peers itself.
            if from_peer && session.peer || has_ended {
                continue;
            }
            let mut routes = session.routes(topic, qos, *client == from.client);
            // A node of a cluster gets all retained messages, also those that it owes to none of
            // its clients.
            if routes.is_empty()
                && is_for_all_nodes
                && session.peer
                && session.subscriptions.keys().any(|filter| all_retained(filter).is_some())
            {
                routes.push((topic.clone(), qos, None, None));
            }
            let reachable = session.persistent || session.connection.is_some();
            // `since` is the trace entry from which on messages are owed; none if they are not.
            for (sent_topic, qos, rule, since) in routes {
                let to = SessionKey { broker: from.broker.clone(), client: client.clone() };
                let owed = since.is_some() && reachable && self.saw_all_packets();
                let owed = owed && qos > QoS::AtMostOnce && self.may(&to, Action::Read, topic);
                // Peers must retain the same, so they queue a retained message whatever its QoS is.
                let qos = if session.peer && retain { qos.max(QoS::AtLeastOnce) } else { qos };
                let mut delivery = Delivery { rule, owed, ..Delivery::new(to, sent_topic, qos) };
                if self.restarts.is_session_lost(&delivery.to) {
                    // A retained message still comes with the next subscription.
                    delivery.progress = DeliveryProgress::Lost;
                    delivery.owed = owed && !retain;
                }
                deliveries.push(delivery);
            }
            for (filter, subscribed) in &session.subscriptions {
                if filter.group().is_some() && filter.matches(topic) {
                    groups.entry(filter).or_insert(subscribed.options.qos.min(qos));
                }
            }
        }
        // The broker chooses which client of a group gets it, so it is owed to none of them.
        for (filter, qos) in groups {
            let client = ClientId::new(filter.as_str());
            let to = SessionKey { broker: from.broker.clone(), client };
            deliveries.push(Delivery::new(to, topic.clone(), qos));
        }
        deliveries
    }

    /// Adds a delivery to a session whose subscription the ledger did not know when the message
    /// came. Returns `None` if the message has such a delivery already, or if no subscription can
    /// explain it.
    pub(super) fn add_unforeseen_delivery(
        &mut self,
        key: MessageKey,
        to: &SessionKey,
    ) -> Option<DeliveryKey> {
        let message = self.messages.get(key)?;

        if message
            .deliveries
            .iter()
            .any(|delivery| delivery.to == *to || delivery.group().is_some())
        {
            return None;
        }
        let session = self.find_session(to);
        if session.is_some_and(|session| session.rules.is_some()) {
            return None;
        }
        let route =
            session.and_then(|session| session.routes(&message.topic, message.qos, false).pop());
        let (topic, qos) = match route {
            Some((topic, qos, ..)) => (topic, qos),
            None if session.is_some_and(|session| session.seen_from_start) => return None,
            None => (message.topic.clone(), message.qos),
        };
        let index = message.deliveries.len();
        self.messages.get_mut(key)?.deliveries.push(Delivery::new(to.clone(), topic, qos));
        self.queue_deliveries(key, index);
        Some((key, index))
    }

    /// Whether the broker has not read any of the SUBSCRIBE packets for which a delivery is
    /// expected.
    fn is_for_unread_subscription(&self, message: &Message, delivery: &Delivery) -> bool {
        self.find_session(&delivery.to).is_some_and(|session| {
            self.unread.has_only_unread_subscriptions(
                &delivery.to,
                session,
                &delivery.topic,
                message.retain,
            )
        })
    }

    /// A broker accepts a message for the first time. It may have read it before a SUBSCRIBE that
    /// is earlier in the trace, and then that subscriber does not get it.
    pub(super) fn remove_deliveries_for_unread_subscriptions(&mut self, key: MessageKey) {
        let Some(message) = self.messages.get(key) else { return };
        let was_accepted_before = !message.other_numbers.is_empty();
        let is_unread = |delivery: &Delivery| self.is_for_unread_subscription(message, delivery);
        let is_begun = |delivery: &Delivery| !delivery.packets.is_empty();
        if was_accepted_before
            || !message.deliveries.iter().any(is_unread)
            || message.deliveries.iter().any(is_begun)
        {
            return;
        }
        // The sessions know their deliveries by index, so all are queued anew.
        let before = message.deliveries.clone();
        let mut deliveries = before.clone();
        deliveries.retain(|delivery| !is_unread(delivery));
        for (index, delivery) in before.iter().enumerate() {
            self.close_delivery(&delivery.to, (key, index));
        }
        if let Some(message) = self.messages.get_mut(key) {
            message.deliveries = deliveries;
        }
        self.queue_deliveries(key, 0);
    }

    /// Routes a message again if its broker accepts it only after a repeat or a wait. By then,
    /// other sessions may subscribe to it, and the broker may have lost some.
    pub(super) fn renew_deliveries(&mut self, key: MessageKey) {
        let has_ended = |delivery: &Delivery| {
            matches!(delivery.progress, DeliveryProgress::Lost | DeliveryProgress::SessionEnded)
        };
        let Some(message) = self.messages.get(key) else { return };
        if let [only_publish] = &message.incoming_packets[..]
            && self.now < only_publish.at + ACCEPT_TIME
            && self.now >= self.held_until(&message.broker)
        {
            return;
        }
        let mut renewed = self.deliveries_for(
            &message.publisher_key(),
            &message.topic,
            message.qos,
            message.retain,
        );
        renewed.retain(|new| !self.is_for_unread_subscription(message, new));
        for new in renewed {
            let to = new.to.clone();
            let has_returned = self.has_returned_for(key, &to);
            let Some(message) = self.messages.get_mut(key) else { return };
            let index = match message.deliveries.iter().position(|old| old.to == to) {
                // The broker has lost this session meanwhile. The delivery counts as lost when the
                // broker acknowledges the message.
                Some(index) if has_ended(&new) && message.deliveries[index].progress.is_open() => {
                    message.deliveries[index].owed &= new.owed;
                    self.doubts.set_unsaved((key, index), Loss::SessionLost);
                    continue;
                }
                _ if has_ended(&new) => continue,
                // The client has a session again, so its ended delivery is reopened.
                Some(index) if has_ended(&message.deliveries[index]) => index,
                Some(index) if has_returned && message.deliveries[index].packets.is_empty() => {
                    index
                }
                Some(_) => continue,
                None => {
                    message.deliveries.push(new);
                    message.deliveries.len() - 1
                }
            };
            self.reopen_delivery(&to, (key, index));
        }
    }

    /// Makes a delivery wait to be sent, whatever has happened to it before.
    pub(super) fn reopen_delivery(&mut self, to: &SessionKey, key: DeliveryKey) {
        if let Some(delivery) = self.messages.delivery_mut(key) {
            delivery.progress = DeliveryProgress::NotSent;
        }
        self.make_pending(to, key);
        self.journeys.note_hop(key.0, &to.client, HopState::InFlight);
    }

    /// Adds the deliveries of a message, from the index `first` on, to their sessions.
    pub(super) fn queue_deliveries(&mut self, key: MessageKey, first: usize) {
        let Some(message) = self.messages.get_mut(key) else { return };
        let deliveries = message.deliveries.iter_mut().enumerate().skip(first);
        for (index, delivery) in deliveries.filter(|(_, delivery)| delivery.progress.is_open()) {
            let broker = self.brokers.get_or_add(&delivery.to.broker);
            let session = broker.sessions.entry(delivery.to.client.clone()).or_default();
            session.add_pending((key, index), (delivery.topic.clone(), message.payload.clone()));
            // The queue is estimated only for QoS 1 and 2, at brokers that do not report a full
            // one. The limit of rumqttd's journal is known, and has an estimate of its own.
            if delivery.qos == QoS::AtMostOnce
                || broker.reports_refusals
                || self.system.has_journal(&delivery.to.broker)
            {
                continue;
            }
            let copies = session.count_matching(&delivery.topic).try_into().unwrap_or(u64::MAX);
            delivery.queue_position = session.queue.add(copies, self.now);
            // Any client of the group may get it.
            if let Some(group) = delivery.group() {
                for session in broker.sessions.values_mut() {
                    if session.subscriptions.contains_key(&group) {
                        session.queue.add(1, self.now);
                    }
                }
            }
        }
    }
}

impl Delivery {
    pub(super) fn new(to: SessionKey, topic: Topic, qos: QoS) -> Self {
        Self {
            to,
            topic,
            qos,
            rule: None,
            owed: false,
            due: None,
            queue_position: 0,
            arrivals: 0,
            progress: DeliveryProgress::NotSent,
            exact: false,
            as_retained: false,
            packets: Vec::new(),
            child: None,
        }
    }

    /// The filter of the shared subscription, if it is for any one client of that group.
    pub(super) fn group(&self) -> Option<Filter> {
        let name = Some(self.to.client.as_str()).filter(|name| name.starts_with('$'))?;
        Filter::parse(name).ok().filter(|filter| filter.group().is_some())
    }
}
