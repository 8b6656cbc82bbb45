//! Forwards messages over a bridge by its rules. An `out` rule subscribes the bridge's local
//! session, and an `in` rule admits messages of the remote broker.
//!
//! This file also resends retained messages that the other side lacks, and makes the notification:
//! the retained `1` or `0` that says whether the bridge is connected.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::bridge::{Bridge, Link};
use crate::broker::Broker;
use crate::broker::connections::http::is_internal;
use crate::broker::event::{Cause, DropReason, IncomingPacket};
use crate::broker::ids::{BridgeNumber, ConnId, SessionKey};
use crate::broker::monitoring::status::{BridgeState, BridgeStatus};
use crate::broker::routing::route::Publisher;
use crate::broker::sessions::pending_delivery::DeliveryOptions;
use crate::broker::settings::BridgeSettings;
use crate::broker::settings::differences::Difference;
use crate::broker::storage::durable::{Digest, MessageId, Subscription};
use crate::broker::storage::numbered::NumberedMessage;
use crate::defect;
use crate::defect::Defect;
use crate::mqtt::packet::{ProtocolLevel, Publish};
use crate::mqtt::{Direction, Message, QoS, Reason, Topic};

/// What a message of the remote broker becomes in this broker.
pub(in crate::broker) struct LocalForm {
    topic: Topic,
    qos: QoS,
    /// The packet that it came in, for the trace.
    packet: Option<Box<IncomingPacket>>,
}

impl Broker {
    pub(in crate::broker) fn bridge_settings(&self, bridge: BridgeNumber) -> &BridgeSettings {
        &self.settings.bridges[bridge.0]
    }

    /// The version of MQTT that a bridge uses.
    pub(in crate::broker) fn bridge_level(&self, bridge: BridgeNumber) -> ProtocolLevel {
        match self.bridge_settings(bridge).level {
            ProtocolLevel::V5 if !self.bridges[bridge.0].accepts_v5 => ProtocolLevel::V311,
            level => level,
        }
    }

    /// Subscribes the bridge's session to the topics of its outgoing rules. A bridge never sends
    /// back what it brought in.
    ///
    /// If several rules match a message, the bridge sends a copy for each: see [`crate::mqtt::BridgeRules`].
    pub(in crate::broker) fn subscribe_out_rules(&mut self, bridge: BridgeNumber) {
        let settings = Arc::clone(&self.settings);
        let session = self.bridges[bridge.0].session;
        for (index, rule) in settings.bridges[bridge.0].rules.subscribing(Direction::Out) {
            let options = Subscription {
                qos: rule.qos(),
                no_local: !defect::is_planted(Defect::BridgeEchoes),
                retain_as_published: true,
                identifier: None,
            };
            self.add_subscriber(rule.local_filter(), session, index, options);
        }
    }

    /// Sends a local message to the bridge, under its topic on the remote broker.
    pub(in crate::broker) fn deliver_out(
        &mut self,
        bridge: BridgeNumber,
        rule: usize,
        numbered: &NumberedMessage,
        options: DeliveryOptions,
    ) {
        let key = self.bridges[bridge.0].session;
        let settings = self.bridge_settings(bridge);
        let local = &numbered.message;
        let Some(topic) = settings.rules.rename(Direction::Out, &local.topic) else { return };
        if is_internal(local) {
            // Nothing is wrong, so only the trace tells it.
            if self.settings.trace {
                self.drop_message(key, numbered, options.qos, DropReason::Internal);
            }
            return;
        }
        let mut options =
            DeliveryOptions { retain: options.retain && settings.outgoing_retain, ..options };
        if defect::is_planted(Defect::BridgeCapsQos) {
            options.qos = options.qos.min(QoS::AtLeastOnce);
        }
        if defect::is_planted(Defect::BridgeDropsDeletes)
            && local.retain
            && local.payload.is_empty()
        {
            return;
        }
        if topic == local.topic {
            self.emit_taken_out(bridge, Some(rule), numbered, numbered);
            return self.deliver_to_bridge(key, numbered, options);
        }
        let renamed = self.assign_id(Message { topic, ..Message::clone(local) });
        self.emit_taken_out(bridge, Some(rule), numbered, &renamed);
        self.deliver_to_bridge(key, &renamed, options);
    }

    /// Handles a PUBLISH from the remote broker.
    pub(super) fn link_publish(
        &mut self,
        bridge: BridgeNumber,
        conn: ConnId,
        mut publish: Publish,
    ) {
        if !self.check_incoming_publish(conn, &mut publish) {
            return;
        }
        let key = self.bridges[bridge.0].session;
        if self.settings.limits.has(Difference::Packets)
            && let Some(answer) = self.size_refusal(&publish.payload)
        {
            self.emit_not_accepted(key, &publish, DropReason::TooLarge);
            return self.accept_publish(conn, key, &publish, &publish.topic, |_| answer);
        }
        if self.hold_until_pubrel(conn, key, &publish) {
            return;
        }
        let local = self.local_form(bridge, conn, &publish);
        let topic = local.as_ref().map_or(&publish.topic, |local| &local.topic).clone();
        self.accept_publish(conn, key, &publish, &topic, |broker| {
            broker.publish_from_link(bridge, &publish, local);
            // Also without a rule for it: otherwise the remote broker would send it for ever.
            Reason::Success
        });
    }

    /// Applies the incoming rules to a message. Returns `None` if no rule matches: then it came by a subscription that
    /// is left over from earlier rules.
    pub(in crate::broker) fn local_form(
        &self,
        bridge: BridgeNumber,
        conn: ConnId,
        publish: &Publish,
    ) -> Option<LocalForm> {
        let rules = &self.bridge_settings(bridge).rules;
        let is_like_mosquitto = self.settings.limits.has(Difference::OldSubscriptions);
        let (rule, topic, qos) = rules.take_in(&publish.topic, publish.qos, is_like_mosquitto)?;
        Some(LocalForm { topic, qos, packet: self.incoming_packet(conn, publish, rule) })
    }

    /// Passes on an accepted message of the remote broker.
    pub(in crate::broker) fn publish_from_link(
        &mut self,
        bridge: BridgeNumber,
        publish: &Publish,
        local: Option<LocalForm>,
    ) {
        let key = self.bridges[bridge.0].session;
        let is_node = self.is_bridge_to_node(key);
        if is_node && self.control_received(bridge, publish) {
            return;
        }
        let Some(LocalForm { topic, qos, packet }) = local else { return };
        self.bridges[bridge.0].received += 1;
        let origin = Publisher { packet, ..Publisher::of(key, self.sessions[key].client.clone()) };
        let message = self.new_message(publish, topic, qos);
        if is_node && self.publish_from_node(bridge, publish, &message, &origin) {
            return;
        }
        if self.bridge_settings(bridge).peer {
            self.publish_from_peer(message, publish.retain, &origin);
        } else {
            self.publish_message(message, Some(&origin));
        }
    }

    /// Sends the retained messages that match the outgoing rules, except those that came in over
    /// this bridge, and those that wait in its session already: they would arrive twice. A broker like mosquitto
    /// sends those, too.
    pub(super) fn deliver_retained_out(&mut self, bridge: BridgeNumber) {
        self.deliver_retained_out_except(bridge, &BTreeSet::new());
    }

    /// Sends the retained messages that have changed since the bridge last used its present
    /// address. An unchanged one could overwrite a newer value there.
    pub(super) fn deliver_retained_since_left(&mut self, bridge: BridgeNumber) {
        let state = &mut self.bridges[bridge.0];
        let unchanged = state.retained_when_left.remove(&state.address_index).unwrap_or_default();
        self.deliver_retained_out_except(bridge, &unchanged);
    }

    fn deliver_retained_out_except(&mut self, bridge: BridgeNumber, known: &BTreeSet<MessageId>) {
        self.retained.expire(self.now, &mut self.commits);
        let key = self.bridges[bridge.0].session;
        let pending = self.sessions[key].outgoing.newest_by_topic();
        let settings = Arc::clone(&self.settings);
        let outgoing_retain = settings.bridges[bridge.0].outgoing_retain;
        let rules = &settings.bridges[bridge.0].rules;
        let subscribing: Vec<_> = if settings.limits.has(Difference::RetainedAgain) {
            rules.kept(Direction::Out).collect()
        } else {
            rules.subscribing(Direction::Out).collect()
        };
        for (index, rule) in subscribing {
            for retained in self.retained.matched_by(rule.local_filter()) {
                if known.contains(&retained.numbered.id) {
                    continue;
                }
                let message = &retained.numbered.message;
                let Some(topic) = rules.rename(Direction::Out, &message.topic) else { continue };
                let content = (message.payload.clone(), outgoing_retain);
                let is_pending = pending.get(&topic) == Some(&content);
                let came_over_bridge = retained.origin.as_ref() == Some(&self.sessions[key].client);
                if settings.limits.has(Difference::RetainedAgain)
                    || !is_pending && !came_over_bridge
                {
                    let qos = self.delivery_qos(message.qos, rule.qos());
                    // Mosquitto's bridge subscribes to its own broker again.
                    let is_again = settings.limits.has(Difference::RetainedAgain);
                    let cause = if is_again && outgoing_retain {
                        Cause::Subscribed
                    } else {
                        Cause::BridgeConnected
                    };
                    let delivery = DeliveryOptions::retained(qos, cause, None);
                    self.deliver_out(bridge, index, &retained.numbered, delivery);
                }
            }
        }
    }

    /// Remembers which retained messages the broker that a bridge leaves has got. Those that still
    /// wait in the session may go to another address.
    pub(super) fn note_retained_when_leaving(&mut self, bridge: BridgeNumber) {
        let settings = self.bridge_settings(bridge);
        if settings.addresses.len() == 1 {
            return;
        }
        let Some(address_index) = self.address_of_last_exchange(bridge) else { return };
        let pending = self.sessions[self.bridges[bridge.0].session].outgoing.newest_by_topic();
        let mut known = BTreeSet::new();
        for (_, rule) in settings.rules.subscribing(Direction::Out) {
            for retained in self.retained.matched_by(rule.local_filter()) {
                let NumberedMessage { id, message } = &retained.numbered;
                let topic = settings.rules.rename(Direction::Out, &message.topic);
                let waiting = topic.and_then(|topic| pending.get(&topic));
                if waiting != Some(&(message.payload.clone(), settings.outgoing_retain)) {
                    known.insert(*id);
                }
            }
        }
        self.bridges[bridge.0].retained_when_left.insert(address_index, known);
    }

    /// The index of the address with which a bridge has last exchanged the retained messages. It is
    /// `None` if the rules have changed since, or after a lost session or a dropped retained message.
    pub(super) fn address_of_last_exchange(&self, bridge: BridgeNumber) -> Option<usize> {
        let stored = self.sessions[self.bridges[bridge.0].session].retained_sent_for?;
        let mut indexes = 0..self.bridge_settings(bridge).addresses.len();
        indexes.find(|index| self.exchange_digest(bridge, *index) == stored)
    }

    /// A digest of the rules and of an address, to notice when they change. An incoming rule without a prefix is left
    /// out, because the granted subscriptions show its changes. The first address is left out, as in released stores.
    pub(super) fn exchange_digest(&self, bridge: BridgeNumber, address_index: usize) -> Digest {
        let rules = self.bridge_settings(bridge).rules.iter();
        let rules = rules.filter(|rule| rule.goes(Direction::Out) || rule.has_prefix());
        let mut lines: Vec<_> = rules.map(ToString::to_string).collect();
        if address_index > 0 {
            lines.push(format!("address {address_index}"));
        }
        Digest::of_lines(lines)
    }

    /// Lets the next connection exchange the retained messages if the rules have changed, even if they change back
    /// before that. Messages that are published meanwhile may be queued under another topic, or not at all.
    pub(in crate::broker) fn note_changed_rules(&mut self, bridge: BridgeNumber) {
        let key = self.bridges[bridge.0].session;
        if self.address_of_last_exchange(bridge).is_none() {
            self.sessions[key].set_retained_sent_for(None, &mut self.commits);
        }
    }

    /// Notes that a bridge's session, here or of a remote bridge, missed a retained message. The
    /// next connect sends all of them again, because the other side asks for them only once.
    pub(in crate::broker) fn mark_missed_retained(
        &mut self,
        key: SessionKey,
        numbered: &NumberedMessage,
    ) {
        let session = &mut self.sessions[key];
        if !numbered.message.retain {
            return;
        }
        if session.bridge.is_some() {
            session.set_retained_sent_for(None, &mut self.commits);
        } else if session.persistent
            && (session.outgoing.for_peer
                || session
                    .subscriptions
                    .values()
                    .any(|subscription| subscription.retain_as_published))
        {
            // This is another broker's session: bridges subscribe with Retain As Published.
            session.set_missed_retained(true, &mut self.commits);
        }
    }

    /// Sends the retained messages again to a remote broker's bridge that missed some.
    pub(in crate::broker) fn resend_missed_retained(&mut self, key: SessionKey) {
        let session = &mut self.sessions[key];
        if !session.missed_retained {
            return;
        }
        session.set_missed_retained(false, &mut self.commits);
        self.retained.expire(self.now, &mut self.commits);
        let session = &self.sessions[key];
        let client = session.client.clone();
        let subscriptions = session.subscriptions.clone();
        let pending = session.outgoing.newest_by_topic();
        let for_peer = session.outgoing.for_peer;
        for (filter, subscription) in subscriptions
            .iter()
            .filter(|(_, subscription)| subscription.retain_as_published || for_peer)
        {
            for retained in self.retained.for_subscriber(filter, for_peer) {
                let message = &retained.numbered.message;
                let content = (message.payload.clone(), true);
                let is_pending = pending.get(&message.topic) == Some(&content);
                if !is_pending && retained.origin.as_ref() != Some(&client) {
                    let qos = self.delivery_qos(message.qos, subscription.qos);
                    let delivery = DeliveryOptions::retained(qos, Cause::BridgeConnected, None);
                    self.deliver(key, &retained.numbered, delivery);
                }
            }
        }
    }

    /// Counts a delivered message if the session is a bridge's.
    pub(in crate::broker) fn count_sent(&mut self, key: SessionKey) {
        if let Some(bridge) = self.sessions[key].bridge {
            self.bridges[bridge.0].sent += 1;
        }
    }

    /// The notification whether the bridge is connected, for either broker.
    pub(super) fn notification(&self, bridge: BridgeNumber, up: bool, qos: QoS) -> Message {
        let topic = self.bridge_settings(bridge).notification_topic();
        Message::new(topic, if up { "1" } else { "0" }, qos, true)
    }

    /// Publishes on this broker whether the bridge is connected, if it has `notifications`.
    pub(in crate::broker) fn notify_locally(&mut self, bridge: BridgeNumber, up: bool) {
        if self.bridge_settings(bridge).notifications {
            let session = self.bridges[bridge.0].session;
            let client = self.sessions[session].client.clone();
            let message = self.notification(bridge, up, QoS::AtLeastOnce);
            self.publish_message(message, Some(&Publisher::of(session, client)));
        }
    }

    pub(in crate::broker) fn bridge_status(&self, bridge: &Bridge) -> BridgeStatus {
        let session = &self.sessions[bridge.session];
        let settings = session.bridge.map(|number| self.bridge_settings(number));
        BridgeStatus {
            name: settings.map_or_default(|settings| settings.name.clone()),
            state: match &bridge.link {
                Link::Stopped => BridgeState::Stopped,
                Link::Dialling | Link::AwaitingConnack { .. } => BridgeState::Connecting,
                Link::Up { since, .. } => BridgeState::Connected { since: *since },
                Link::Waiting { reason } => BridgeState::Waiting {
                    until: bridge.deadline.unwrap_or(self.now),
                    reason: reason.clone(),
                },
            },
            queued: session.outgoing.len(),
            waiting: session.outgoing.first_waiting(),
            waits_for: self.waits_for(session.conn),
            sent: bridge.sent,
            received: bridge.received,
        }
    }
}
