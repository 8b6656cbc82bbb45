//! Keeps a bridge's subscriptions at its remote broker in line with its `in` rules.
//!
//! The bridge's local session stores the filters that the remote broker has granted. After a
//! reconnection, the bridge subscribes only to what is missing, because each SUBSCRIBE would bring
//! the retained messages again. A refused filter is tried again later.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use super::bridge::Link;
use crate::broker::Broker;
use crate::broker::event::Event;
use crate::broker::ids::{BridgeNumber, ConnId, SessionKey};
use crate::broker::settings::differences::Difference;
use crate::broker::storage::durable::{Record, Subscription};
use crate::broker::timers::Timer;
use crate::mqtt::packet::{FilterAck, RetainHandling, Subscribe, SubscribeOptions, Unsubscribe};
use crate::mqtt::{BridgeRule, Direction, Filter, Packet, PacketId, QoS};

/// A refused subscription is repeated after the bridge's shortest `restart_timeout`, but not sooner than this.
const SHORTEST_RETRY: Duration = Duration::from_secs(1);

impl Broker {
    /// Forgets what the remote broker has granted.
    pub(super) fn forget_granted(&mut self, key: SessionKey) {
        for filter in std::mem::take(&mut self.sessions[key].subscriptions).into_keys() {
            self.sessions[key]
                .commits(&mut self.commits)
                .record(|client| Record::Unsubscribe { client, filter });
        }
    }

    /// Counts the filters of the incoming rules as not granted, so that the bridge subscribes to them again and gets
    /// their retained messages. That is stored, because the connection or the broker may end before SUBACK.
    pub(super) fn plan_subscribing_again(&mut self, bridge: BridgeNumber) {
        let key = self.bridges[bridge.0].session;
        for (filter, _) in self.filters_of_rules(bridge) {
            if self.sessions[key].subscriptions.remove(&filter).is_some() {
                self.sessions[key]
                    .commits(&mut self.commits)
                    .record(|client| Record::Unsubscribe { client, filter });
            }
        }
    }

    /// Subscribes at the remote broker to the filters of the incoming rules that it has not granted
    /// yet, and unsubscribes from those that no rule has any more.
    pub(super) fn subscribe_remote(
        &mut self,
        bridge: BridgeNumber,
        conn: ConnId,
        session_present: bool,
    ) {
        let key = self.bridges[bridge.0].session;
        if self.is_bridge_to_node(key) {
            return self.subscribe_all_at_node(bridge, conn);
        }
        let settings = Arc::clone(&self.settings);
        let settings = &settings.bridges[bridge.0];
        let wanted = self.filters_of_rules(bridge);
        let granted = &self.sessions[key].subscriptions;
        let missing: Vec<_> = wanted
            .iter()
            .filter(|(filter, qos)| granted.get(filter).is_none_or(|options| options.qos != *qos))
            .cloned()
            .collect();
        let mut maybe_subscribed: Vec<&Filter> = granted.keys().collect();
        if maybe_subscribed.is_empty() && session_present {
            // A broker without a store does not know what an earlier start has subscribed to.
            let rules = settings.rules.iter().filter(|rule| !rule.goes(Direction::In));
            maybe_subscribed.extend(rules.map(BridgeRule::remote_filter));
        }
        let is_stale = |filter: &&Filter| !wanted.iter().any(|(wanted, _)| wanted == *filter);
        let stale: Vec<Filter> = maybe_subscribed.into_iter().filter(is_stale).cloned().collect();
        if settings.attempt_unsubscribe {
            self.unsubscribe_remote(bridge, conn, stale);
        }
        self.send_subscribe(bridge, conn, missing);
    }

    /// The filters of the incoming rules, each with the highest QoS that the rule and the remote broker allow.
    fn filters_of_rules(&self, bridge: BridgeNumber) -> Vec<(Filter, QoS)> {
        let max_qos = self.sessions[self.bridges[bridge.0].session].outgoing.accepts().max_qos;
        let rules = self.bridge_settings(bridge).rules.subscribing(Direction::In);
        rules.map(|(_, rule)| (rule.remote_filter().clone(), rule.qos().min(max_qos))).collect()
    }

    /// Sends one SUBSCRIBE or UNSUBSCRIBE for each rule, as mosquitto does, which does not know what it has subscribed
    /// to: see [`Difference::OldSubscriptions`].
    pub(super) fn subscribe_each_rule(&mut self, bridge: BridgeNumber, conn: ConnId) {
        let settings = Arc::clone(&self.settings);
        let settings = &settings.bridges[bridge.0];
        let max_qos = self.sessions[self.bridges[bridge.0].session].outgoing.accepts().max_qos;
        // Keyed by index, so that each rule comes once, in the order of the config file.
        let rules: BTreeMap<_, _> =
            settings.rules.kept(Direction::In).chain(settings.rules.kept(Direction::Out)).collect();
        for rule in rules.into_values() {
            let filter = rule.remote_filter().clone();
            if rule.goes(Direction::In) {
                self.send_subscribe(bridge, conn, vec![(filter, rule.qos().min(max_qos))]);
            } else if settings.attempt_unsubscribe {
                self.unsubscribe_remote(bridge, conn, vec![filter]);
            }
        }
    }

    fn send_subscribe(&mut self, bridge: BridgeNumber, conn: ConnId, missing: Vec<(Filter, QoS)>) {
        let key = self.bridges[bridge.0].session;
        let is_peer = self.bridge_settings(bridge).peer;
        if !missing.is_empty() {
            let id = self.sessions[key].outgoing.new_packet_id();
            let granted = |qos| Subscription { qos, ..Subscription::default() };
            let pending = missing.iter().map(|(filter, qos)| (filter.clone(), granted(*qos)));
            self.bridges[bridge.0].pending_subscribes.push_back((id, pending.collect()));
            // These options of MQTT 5 do what `try_private` does in 3.1.1: the bridge gets no echo
            // of its own messages, and retain flags are kept.
            let options = |qos| SubscribeOptions {
                qos,
                no_local: true,
                // A peer marks retained messages by their version.
                retain_as_published: !is_peer,
                retain_handling: RetainHandling::Send,
            };
            let filters = missing.into_iter().map(|(filter, qos)| (filter, options(qos))).collect();
            self.send(conn, Packet::Subscribe(Subscribe::new(id, filters)), true);
        }
    }

    pub(super) fn unsubscribe_remote(
        &mut self,
        bridge: BridgeNumber,
        conn: ConnId,
        stale: Vec<Filter>,
    ) {
        if !stale.is_empty() {
            let id = self.sessions[self.bridges[bridge.0].session].outgoing.new_packet_id();
            self.bridges[bridge.0].pending_unsubscribes.push_back((id, stale.clone()));
            self.send(conn, Packet::Unsubscribe(Unsubscribe::new(id, stale)), true);
        }
    }

    /// Stores the filters that a SUBACK grants, and handles those that it refuses.
    pub(super) fn remote_suback(&mut self, bridge: BridgeNumber, answers: &FilterAck) {
        let key = self.bridges[bridge.0].session;
        let pending = &mut self.bridges[bridge.0].pending_subscribes;
        let Some(index) = pending.iter().position(|(id, _)| *id == answers.id) else { return };
        let Some((_, filters)) = pending.remove(index) else { return };
        for ((filter, options), reason) in filters.into_iter().zip(&answers.reasons) {
            if reason.is_error() {
                self.subscription_refused(bridge, filter);
                continue;
            }
            self.bridges[bridge.0].refused.remove(&filter);
            self.sessions[key].subscriptions.insert(filter.clone(), options);
            self.sessions[key].commits(&mut self.commits).record(|client| Record::Subscribe {
                client,
                filter,
                options,
            });
        }
        self.node_answered(bridge, Some(answers.id));
    }

    /// Reports the first refusal of a filter, and plans the next try. The reason may pass, such as a full disk, and
    /// MQTT 3.1.1 does not say which it is. Mosquitto tries again only on its next connection.
    fn subscription_refused(&mut self, bridge: BridgeNumber, filter: Filter) {
        let settings = Arc::clone(&self.settings);
        let bridge_settings = &settings.bridges[bridge.0];
        if self.bridges[bridge.0].refused.insert(filter.clone()) {
            let name = bridge_settings.name.clone();
            self.emit_event(Event::SubscriptionRefused { bridge: name, filter });
        }
        if settings.limits.has(Difference::OldSubscriptions) && !bridge_settings.peer {
            return;
        }
        let at = self.now + bridge_settings.restart.base.max(SHORTEST_RETRY);
        let planned = &mut self.bridges[bridge.0].resubscribe_at;
        if planned.is_none() {
            self.timers.reset(planned, Some(at), Timer::Resubscribe(bridge));
        }
    }

    /// Subscribes again to the refused filters that are still wanted.
    pub(in crate::broker) fn repeat_refused(&mut self, bridge: BridgeNumber) {
        self.bridges[bridge.0].resubscribe_at = None;
        let Link::Up { conn, .. } = self.bridges[bridge.0].link else { return };
        let refused = &self.bridges[bridge.0].refused;
        if self.is_bridge_to_node(self.bridges[bridge.0].session) {
            let mut filters = self.interest.wanted();
            filters.retain(|filter| refused.contains(filter));
            self.subscribe_at_node(bridge, conn, filters);
        } else {
            let mut filters = self.filters_of_rules(bridge);
            filters.retain(|(filter, _)| refused.contains(filter));
            self.send_subscribe(bridge, conn, filters);
        }
    }

    /// The connection has ended. The next one subscribes to all that is missing.
    pub(super) fn forget_refused(&mut self, bridge: BridgeNumber) {
        let state = &mut self.bridges[bridge.0];
        state.refused.clear();
        self.timers.reset(&mut state.resubscribe_at, None, Timer::Resubscribe(bridge));
    }

    /// Removes subscriptions after UNSUBACK: before it, the remote broker may still have them.
    pub(super) fn remote_unsuback(&mut self, bridge: BridgeNumber, id: PacketId) {
        let key = self.bridges[bridge.0].session;
        let pending = &mut self.bridges[bridge.0].pending_unsubscribes;
        let Some(index) = pending.iter().position(|(sent, _)| *sent == id) else { return };
        for filter in pending.remove(index).into_iter().flat_map(|(_, filters)| filters) {
            self.sessions[key].subscriptions.remove(&filter);
            self.sessions[key]
                .commits(&mut self.commits)
                .record(|client| Record::Unsubscribe { client, filter });
        }
    }
}
