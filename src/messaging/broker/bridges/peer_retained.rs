//! Keeps the retained messages equal among [peers](super::peer).
//!
//! Two peers can each accept a retained message for the same topic, for example while they are cut
//! off from each other. So this file gives each such message and each deletion a timestamp as its
//! version, and compares the versions.

use std::time::Duration;

use super::bridge::Link;
use super::cluster::all_retained;
use super::peer::{Version, without_version};
use crate::broker::Broker;
use crate::broker::event::{Cause, Event};
use crate::broker::ids::SessionKey;
use crate::broker::routing::retained::RetainedMessage;
use crate::broker::routing::route::Publisher;
use crate::broker::sessions::pending_delivery::DeliveryOptions;
use crate::defect;
use crate::defect::Defect;
use crate::mqtt::{ClientId, Filter, Message, Properties, Topic};

/// Old deletions are forgotten after all peers were connected for this time.
const KEEP_DELETIONS: Duration = Duration::from_hours(1);

impl Broker {
    /// Whether this is the session of a bridge of this broker to a peer.
    pub(in crate::broker) fn is_bridge_to_peer(&self, key: SessionKey) -> bool {
        self.has_peers
            && self.sessions[key].bridge.is_some_and(|bridge| self.bridge_settings(bridge).peer)
    }

    /// Gives a retained message its version, unless it comes from a peer and has one.
    pub(in crate::broker) fn set_version(
        &mut self,
        message: &mut Message,
        origin: Option<&Publisher>,
    ) {
        if !self.has_peers {
            return;
        }
        if origin.is_some_and(|origin| self.is_bridge_to_peer(origin.session)) {
            return self.note_version(&message.properties);
        }
        message.properties = without_version(&message.properties);
        if message.retain && !message.topic.is_dollar() {
            let now_us = u64::try_from(self.now.as_micros()).unwrap_or(u64::MAX);
            self.newest_version_us = now_us.max(self.newest_version_us.saturating_add(1));
            let version = Version {
                time_us: self.newest_version_us,
                broker: self.peer_name().to_string(),
                qos: message.qos,
            };
            message.properties = version.add_to(&message.properties);
        }
    }

    /// Makes sure that this broker's next version is newer than the one in `properties`, even if
    /// its clock is behind.
    pub(in crate::broker) fn note_version(&mut self, properties: &Properties) {
        if let Some(version) = Version::of(properties) {
            self.newest_version_us = self.newest_version_us.max(version.time_us);
        }
    }

    /// Publishes a message from a peer. `is_repeat` says that the peer sent it only because this
    /// broker subscribed. An outdated repeat is ignored. Any other outdated message is delivered,
    /// followed by the newest one, so that subscribers end with the right value.
    pub(super) fn publish_from_peer(
        &mut self,
        mut message: Message,
        is_repeat: bool,
        origin: &Publisher,
    ) {
        let version = Version::of(&message.properties);
        if let Some(version) = &version {
            message.retain = true;
            message.qos = message.qos.min(version.qos);
        }
        if !message.retain || !self.settings.limits.retain_available {
            self.publish_message(message, Some(origin));
            return;
        }
        let current = self.retained.newest(&message.topic).cloned();
        let Some(RetainedMessage { numbered: current, .. }) = current else {
            return self.publish_newest(message, origin);
        };
        // The payloads decide if two brokers have the same name.
        let current_rank = (Version::of(&current.message.properties), &current.message.payload);
        let rank = (version, &message.payload);
        let is_older = rank < current_rank;
        if rank == current_rank || is_older && is_repeat {
            return self.emit_outdated(origin, &message, None);
        }
        if !is_older {
            return self.publish_newest(message, origin);
        }
        self.emit_outdated(origin, &message, Some(current.id));
        let properties = without_version(&message.properties);
        self.publish_message(Message { retain: false, properties, ..message }, Some(origin));
        let again = self.assign_id(Message::clone(&current.message));
        self.emit_published(&again, None);
        self.deliver_to_subscribers(&again, Some(origin));
    }

    /// Publishes a retained message of a peer that is newer than the one here.
    fn publish_newest(&mut self, message: Message, origin: &Publisher) {
        let version = Version::of(&message.properties);
        let was_published_here =
            version.is_some_and(|version| version.broker == self.peer_name().as_str());
        let topic = message.topic.clone();
        self.publish_message(message, Some(origin));
        if was_published_here {
            self.send_to_peers_again(&topic);
        }
    }

    /// This broker has lost its state, and has got one of its own retained messages back. It may have lost the copies for
    /// some peers, too, and no other broker forwards it to them.
    fn send_to_peers_again(&mut self, topic: &Topic) {
        let Some(retained) = self.retained.newest(topic).cloned() else { return };
        let brings_topic =
            |filter: &Filter| all_retained(filter).as_ref().unwrap_or(filter).matches(topic);
        let peers = self.sessions.iter().filter(|session| {
            session.outgoing.for_peer && session.subscriptions.keys().any(brings_topic)
        });
        let peers: Vec<_> =
            peers.filter_map(|session| self.sessions.find(&session.client)).collect();
        for peer in peers {
            let options = DeliveryOptions::retained(
                retained.numbered.message.qos,
                Cause::BridgeConnected,
                None,
            );
            self.deliver(peer, &retained.numbered, options);
        }
    }

    fn emit_outdated(
        &mut self,
        origin: &Publisher,
        message: &Message,
        newest: Option<crate::broker::MessageId>,
    ) {
        if self.settings.trace {
            let client = origin.client.clone();
            let topic = message.topic.clone();
            self.emit_event(Event::Outdated { client, topic, newest });
        }
    }

    /// Forgets old deletions if all peers have them, and sets when to try again.
    pub(in crate::broker) fn forget_deletions(&mut self) {
        if self.retained.forget_at.is_none_or(|at| at > self.now) {
            return;
        }
        let before = self.now.saturating_sub(KEEP_DELETIONS);
        if self.peers_have_all_until(before) {
            let is_old = |deletion: &Message| {
                let version = Version::of(&deletion.properties);
                version.is_none_or(|version| Duration::from_micros(version.time_us) <= before)
            };
            self.retained.forget_deletions(is_old, &mut self.commits);
        }
        self.retained.forget_at = None;
        self.plan_forgetting_deletions();
    }

    /// Whether no peer lacks a message from before `time`: the bridge to each has been up since
    /// then, and each has a connected session here, with an empty queue.
    fn peers_have_all_until(&self, time: Duration) -> bool {
        let peers = self.bridges.iter().filter(|bridge| self.is_bridge_to_peer(bridge.session));
        let is_connected = |link: &Link| matches!(link, Link::Up { since, .. } if *since <= time);
        let sessions = || self.sessions.iter().filter(|session| session.outgoing.for_peer);
        peers.clone().all(|bridge| is_connected(&bridge.link))
            && sessions().count() >= peers.count()
            && sessions().all(|session| session.conn.is_some() && session.outgoing.len() == 0)
    }

    /// Sets when old deletions are forgotten, if there are any and no time is set.
    pub(in crate::broker) fn plan_forgetting_deletions(&mut self) {
        if self.retained.has_deletions() {
            self.retained.forget_at.get_or_insert(self.now + KEEP_DELETIONS);
        }
    }

    /// Whether a subscriber must not get a message because both it and the publisher are peers.
    pub(in crate::broker) fn is_between_peers(
        &self,
        from: Option<&Publisher>,
        to: SessionKey,
    ) -> bool {
        // This defect forwards only to peers with a greater name, so that the messages do not come
        // back.
        let passes_on = defect::is_planted(Defect::PassesOnToPeers)
            && self.sessions[to].client > self.peer_name();
        from.is_some_and(|from| self.is_bridge_to_peer(from.session))
            && self.sessions[to].outgoing.for_peer
            && !passes_on
    }

    /// The name of this broker in versions: that of its node, or its client id at its first peer.
    fn peer_name(&self) -> ClientId {
        if let Some(cluster) = &self.settings.cluster {
            return ClientId::new(&cluster.node);
        }
        let first = self.settings.bridges.iter().find(|bridge| bridge.peer);
        first.map_or_default(|bridge| bridge.remote_clientid.clone())
    }
}
