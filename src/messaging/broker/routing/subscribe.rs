//! Handles SUBSCRIBE and UNSUBSCRIBE, and sends the retained messages to a new subscription.
//! [MQTT 5.0, sections 3.8 to 3.11]
//!
//! A subscription is kept twice: in its session, and in the topic tree by which messages are
//! routed. For a persistent session it also goes through the commit buffer to disk, before the answer
//! leaves.

use std::collections::VecDeque;

use super::pending_retained::MAX_BURST_BYTES;
use super::subscribers::Subscriber;
use crate::broker::Broker;
use crate::broker::bridges::cluster;
use crate::broker::event::{Cause, DropReason, Event};
use crate::broker::ids::{ConnId, SessionKey};
use crate::broker::sessions::pending_delivery::DeliveryOptions;
use crate::broker::settings::differences::Difference;
use crate::broker::storage::durable::{Record, Subscription};
use crate::defect;
use crate::defect::Defect;
use crate::mqtt::packet::{FilterAck, RetainHandling, Subscribe, SubscribeOptions, Unsubscribe};
use crate::mqtt::{Filter, Packet, QoS, Reason, Topic};

impl Broker {
    /// Grants or refuses each filter, sends SUBACK, and then the retained messages.
    pub(in crate::broker) fn subscribe(
        &mut self,
        conn: ConnId,
        key: SessionKey,
        packet: &Subscribe,
    ) {
        // A bridge with `try_private` gets No Local and Retain As Published without asking.
        let is_bridge = self.connections.get(&conn).is_some_and(|connection| connection.bridge_bit);
        let identifier = packet.properties.subscription_identifier();
        let mut reasons = Vec::with_capacity(packet.filters.len());
        let mut with_retained = Vec::with_capacity(packet.filters.len());
        let mut with_backlog = Vec::new();
        if self.is_for_http(conn) && !self.settings.sys_interval.is_zero() {
            // A client that stands for an HTTP request cannot wait for the next `$SYS` update.
            self.update_statistics();
        }
        let max_qos = self.limits_of(conn).max_qos.min(self.service_qos());
        for (filter, options) in &packet.filters {
            let qos = options.qos.min(max_qos);
            let subscription = Subscription {
                qos,
                no_local: options.no_local || is_bridge && filter.group().is_none(),
                retain_as_published: options.retain_as_published || is_bridge,
                identifier,
            };
            let is_new = !self.sessions[key].subscriptions.contains_key(filter);
            let refusal = if self.service_refuses(key, filter, options.qos) {
                Some(Reason::NotAuthorized)
            } else {
                self.refusal(filter, *options, key)
            };
            reasons.push(refusal.unwrap_or(suback_reason(qos)));
            if refusal.is_none() {
                self.sessions[key].outgoing.for_bridge |= subscription.is_of_bridge();
                self.add_subscription(filter, key, subscription);
                let client = self.sessions[key].client.clone();
                self.emit_event(Event::Subscribed { client, filter: filter.clone(), qos });
            }
            if refusal.is_none() && is_new && self.settings.work.is_some() {
                with_backlog.push((filter, subscription));
            }
            if refusal.is_none()
                && sends_retained(filter, *options, is_new)
                && self.service_sends_retained(key, filter)
            {
                with_retained.push((filter, subscription));
            }
        }
        if defect::is_planted(Defect::OmitsSubackReason) && reasons.len() > 1 {
            reasons.pop();
        }
        self.commits.count_change();
        // In a cluster, the SUBACK waits until the other nodes know the subscription.
        self.await_nodes(conn, key);
        let ack = FilterAck::new(packet.id, reasons);
        let persistent = self.sessions[key].persistent;
        self.send(conn, Packet::SubAck(ack), persistent); // [MQTT-3.8.4-1]
        if packet.filters.iter().any(|(filter, _)| cluster::is_for_notices(filter)) {
            // The subscriber is another node, which asks who is connected here.
            self.announce_clients(key);
        }
        for (filter, subscription) in with_backlog {
            self.deliver_backlog(key, filter, subscription);
        }
        let mut room = if self.is_writable(conn) { MAX_BURST_BYTES } else { 0 };
        for (filter, subscription) in with_retained {
            let rest = self.deliver_retained(key, filter, subscription, &mut room);
            if let Some(connection) = self.connections.get_mut(&conn) {
                connection.pending_retained.add(filter, subscription, rest);
            }
        }
        self.resume_pending_retained(conn);
    }

    /// The reason code with which a subscription is refused; `None` if it is granted.
    fn refusal(
        &self,
        filter: &Filter,
        options: SubscribeOptions,
        key: SessionKey,
    ) -> Option<Reason> {
        if self.store_refuses(filter, options, key) || !self.has_subscription_room(filter, key) {
            return Some(Reason::QuotaExceeded);
        }
        None
    }

    /// Whether a persistent session cannot get a subscription, because the store fails or is full.
    fn store_refuses(&self, filter: &Filter, options: SubscribeOptions, key: SessionKey) -> bool {
        let session = &self.sessions[key];
        if !session.persistent || self.commits.refusal().is_none() {
            return false;
        }
        if self.commits.commit_error().is_some() {
            return true;
        }
        // The disk is only full, so a client may renew the subscriptions that it has. A peer may
        // also add those without retained messages: the store has a reserve for them, and the
        // peer's clients already rely on them.
        let fits_into_reserve =
            session.outgoing.for_peer && options.retain_handling == RetainHandling::DoNotSend;
        !session.subscriptions.contains_key(filter) && !fits_into_reserve
    }

    /// Checks `max_subscriptions_per_client`. An existing subscription takes no more room.
    fn has_subscription_room(&self, filter: &Filter, key: SessionKey) -> bool {
        let limit = self.settings.limits.max_subscriptions_per_client;
        let subscriptions = &self.sessions[key].subscriptions;
        limit == 0 || subscriptions.len() < limit || subscriptions.contains_key(filter)
    }

    pub(in crate::broker) fn unsubscribe(
        &mut self,
        conn: ConnId,
        key: SessionKey,
        packet: &Unsubscribe,
    ) {
        self.commits.count_change();
        let mut reasons = Vec::with_capacity(packet.filters.len());
        for filter in &packet.filters {
            if self.sessions[key].subscriptions.remove(filter).is_none() {
                reasons.push(Reason::NoSubscriptionExisted);
                continue;
            }
            reasons.push(Reason::Success);
            if !defect::is_planted(Defect::IgnoresUnsubscribe) {
                self.remove_subscriber(filter, key);
            }
            let filter = filter.clone();
            let client = self.sessions[key].client.clone();
            self.emit_event(Event::Unsubscribed { client, filter: filter.clone() });
            self.sessions[key]
                .commits(&mut self.commits)
                .record(|client| Record::Unsubscribe { client, filter });
        }
        let ack = FilterAck::new(packet.id, reasons);
        let persistent = self.sessions[key].persistent;
        self.send(conn, Packet::UnsubAck(ack), persistent); // [MQTT-3.10.4-4, -5]
    }

    /// Adds a subscription, or gives an existing one the new options. [MQTT-3.8.4-3]
    pub(in crate::broker) fn add_subscription(
        &mut self,
        filter: &Filter,
        key: SessionKey,
        options: Subscription,
    ) {
        let previous = self.sessions[key].subscriptions.insert(filter.clone(), options);
        if previous != Some(options) {
            self.add_subscriber(filter, key, 0, options);
            if filter.group().is_some() && self.settings.limits.has(Difference::GroupsAreNotSaved) {
                return;
            }
            let filter = filter.clone();
            self.sessions[key].commits(&mut self.commits).record(|client| Record::Subscribe {
                client,
                filter,
                options,
            });
        }
    }

    /// Sends the retained messages of a filter. [MQTT-3.3.1-9] A bridge does not get those that it
    /// published itself: an old one would overwrite newer messages on its side.
    ///
    /// `room` is the number of bytes to send. When it is used up, messages of QoS 0 are left to
    /// [`PendingRetained`]: returns their topics.
    ///
    /// [`PendingRetained`]: super::pending_retained::PendingRetained
    fn deliver_retained(
        &mut self,
        key: SessionKey,
        filter: &Filter,
        options: Subscription,
        room: &mut usize,
    ) -> VecDeque<Topic> {
        let mut rest = VecDeque::new();
        self.retained.expire(self.now, &mut self.commits);
        // If the queue is full, only messages of QoS 0 are sent. Otherwise all are, however many
        // there are: the broker holds them anyway.
        let is_full = self.sessions[key].outgoing.is_full(
            &self.settings.limits,
            &self.commits.message_refs,
            0,
        );
        let for_peer = self.sessions[key].outgoing.for_peer;
        for retained in self.retained.for_subscriber(filter, for_peer) {
            let is_own = retained.origin.as_ref() == Some(&self.sessions[key].client);
            if options.no_local && is_own && !self.settings.limits.has(Difference::RetainedAgain) {
                continue;
            }
            let qos = self.delivery_qos(retained.numbered.message.qos, options.qos);
            if is_full && qos > QoS::AtMostOnce {
                self.drop_message(key, &retained.numbered, qos, DropReason::QueueFull);
            } else if qos == QoS::AtMostOnce && *room == 0 && !for_peer {
                rest.push_back(retained.numbered.message.topic.clone());
            } else {
                *room = room.saturating_sub(retained.numbered.message.size_bytes());
                let cause = Cause::Subscribed;
                let options = DeliveryOptions::retained(qos, cause, options.identifier);
                self.deliver(key, &retained.numbered, options);
            }
        }
        rest
    }

    /// Enters a subscription in the topic tree. `rule` is the index of a bridge's `topic` line, and
    /// 0 for a client.
    pub(in crate::broker) fn add_subscriber(
        &mut self,
        filter: &Filter,
        session: SessionKey,
        rule: usize,
        options: Subscription,
    ) {
        let subscribers = self.subscribers.entry(filter.levels()).get_or_insert_default();
        let is_new = subscribers.add(filter.group(), Subscriber { session, rule, options });
        *self.counters.subscriptions(filter.group().is_some()) += usize::from(is_new);
        if is_new {
            self.subscriber_added(filter, session);
        }
    }

    pub(in crate::broker) fn remove_subscriber(&mut self, filter: &Filter, session: SessionKey) {
        let Some(subscribers) = self.subscribers.get_mut(filter.levels()) else { return };
        let removed = subscribers.remove(filter.group(), session);
        *self.counters.subscriptions(filter.group().is_some()) -= removed;
        if subscribers.is_empty() {
            self.subscribers.remove(filter.levels());
        }
        self.subscribers_removed(filter, session, removed);
    }
}

/// The reason code in SUBACK for a granted `QoS`.
fn suback_reason(qos: QoS) -> Reason {
    match qos {
        QoS::AtMostOnce => Reason::Success,
        QoS::AtLeastOnce => Reason::GrantedQos1,
        QoS::ExactlyOnce => Reason::GrantedQos2,
    }
}

/// Whether a SUBSCRIBE is answered with retained messages. [MQTT-3.3.1-9 to -11; section 4.8.2 for
/// shared subscriptions]
fn sends_retained(filter: &Filter, options: SubscribeOptions, is_new: bool) -> bool {
    filter.group().is_none()
        && match options.retain_handling {
            RetainHandling::Send => true,
            RetainHandling::SendIfNew => is_new,
            RetainHandling::DoNotSend => false,
        }
}
