//! Explains to the user why brokers have lost or repeated messages: a disk was erased, a broker has
//! no persistence, a primary and its standby had different states, a node has left its cluster,
//! or a bridge had not subscribed yet.

use std::sync::Arc;

use super::bridges::Bridges;
use super::restarts::log::Wipe;
use super::{DeliveryProgress, DeliveryStatus, Ledger, Message, MessageKey, Session, SessionKey};
use crate::mqtt::{Direction, Topic};
use crate::trace::{BridgeFacts, Endpoint};
use crate::verdict::causes::{Cause, Causes};
use crate::verdict::journey::Loss;

impl Ledger {
    /// Adds the causes that concern a whole broker. A lost state is named only if it has done harm.
    pub(super) fn add_loss_causes(&self, causes: &mut Causes) {
        let has_duplicates =
            self.anomalies.duplicates.count + self.anomalies.out_of_order.count > 0;
        for (broker, pair) in self.pairs.iter() {
            let whole_broker = SessionKey::of_whole_broker(broker);
            let is_diverged = self.is_diverged(broker);
            let has_done_harm = has_duplicates || self.has_lost_something(broker);
            if let Some(what) =
                pair.describe_split(&self.machines(broker), is_diverged, has_done_harm)
            {
                causes.add(Cause::SplitBrain, &whole_broker, || what);
            }
            if let Some(what) = pair.describe_old_start(is_diverged, has_done_harm) {
                causes.add(Cause::Diverged, &whole_broker, || what);
            }
        }
        for (broker, machine, wipe) in self.restarts.wipes() {
            // A broker without its handshakes also makes its neighbours repeat messages.
            if !has_duplicates && !self.has_lost_something(broker) {
                continue;
            }
            let whole_broker = SessionKey::of_whole_broker(broker);
            match wipe {
                Wipe::Erased => causes.add(Cause::DiskErased, &whole_broker, || {
                    format!(
                        "the disk of `{machine}` was erased, with its sessions and their queues"
                    )
                }),
                Wipe::InMemory => causes.add(Cause::InMemory, &whole_broker, || {
                    format!(
                        "`{machine}` has no persistence, and lost its sessions and their queues \
                         when it ended"
                    )
                }),
            }
        }
    }

    /// Whether a broker has lost a session, or a message that it owed.
    fn has_lost_something(&self, broker: &Endpoint) -> bool {
        let mut sessions = self.anomalies.forgotten_sessions.kept.iter();
        let mut forgotten_messages = self.anomalies.lost.kept.iter();
        let mut messages = self.unfulfilled().filter(|message| message.broker == *broker);
        sessions.any(|anomaly| anomaly.session.broker == *broker)
            || forgotten_messages.any(|(message, _)| message.broker == *broker)
            || messages.any(|message| {
                let mut deliveries = message.deliveries.iter();
                deliveries
                    .any(|delivery| self.delivery_status(message, delivery) == DeliveryStatus::Lost)
            })
    }

    /// A session ends. If it is that of a peer, what the subscribers there wait for is lost with
    /// it: they have not asked for that end.
    pub(super) fn lose_queue_of_peer(&mut self, key: &SessionKey) {
        if !self.find_session(key).is_some_and(|session| session.peer) {
            return;
        }
        let Some(peer) = self.behind_bridge(key).map(|(peer, _)| peer.clone()) else { return };
        let awaited = self.open_deliveries(key).filter(|((_, index), message)| {
            let came = message.incoming_packets.first().map(|entry| entry.at);
            message.deliveries[*index].owed
                && self.subscribers_at(&peer, &message.topic).any(|session| {
                    session.persistent
                        || (session.is_online() && Some(session.queue.connected_at()) < came)
                })
        });
        let awaited: Vec<_> = awaited.map(|(delivery, _)| delivery).collect();
        if awaited.is_empty() {
            return;
        }
        for delivery in awaited {
            self.end_delivery(key, delivery, DeliveryProgress::Lost, Loss::QueueGone);
        }
        self.causes.add(Cause::NodeRemoved, key, || {
            format!(
                "`{}` discarded its queue for `{peer}`, which had lost its state or was taken to \
                 have left",
                key.broker
            )
        });
    }

    /// Adds a cause for each bridge that should fetch this acknowledged message for a subscriber,
    /// but has no subscription at its broker yet. A retained message may still come with the later
    /// subscription.
    pub(super) fn note_unsubscribed_bridges(&mut self, key: MessageKey) {
        let Some(message) = self.messages.get(key) else { return };
        let bridges = Arc::clone(&self.bridges);
        let unsubscribed = self.unsubscribed_bridges(&bridges, message);
        if !message.retain {
            for bridge in unsubscribed {
                add_not_subscribed(&mut self.causes, message, bridge);
            }
        } else if !unsubscribed.is_empty() {
            self.doubts.add_unfetched(key);
        }
    }

    /// Does the same for the retained messages that a broker has lost before a bridge fetched them.
    pub(super) fn note_unfetched_retained(&mut self, broker: &Endpoint) {
        let bridges = Arc::clone(&self.bridges);
        for key in self.doubts.take_unfetched() {
            let Some(message) = self.messages.get(key) else { continue };
            if message.broker != *broker || !self.is_wiped_since(message) {
                self.doubts.add_unfetched(key);
                continue;
            }
            for bridge in self.unsubscribed_bridges(&bridges, message) {
                let mut later = self.messages.iter().skip_while(|other| other.key <= key);
                let was_fetched = later.any(|copy| {
                    copy.promised && copy.payload == message.payload && copy.broker == bridge.local
                });
                if !was_fetched {
                    add_not_subscribed(&mut self.causes, message, bridge);
                }
            }
        }
    }

    /// The bridges that should fetch a message for a subscriber, and to which it is not owed.
    fn unsubscribed_bridges<'a>(
        &self,
        bridges: &'a Bridges,
        message: &Message,
    ) -> Vec<&'a BridgeFacts> {
        let mut found = Vec::new();
        let Some(bridge_clients) = bridges.remotes.get(&message.broker) else { return found };
        let publisher = message.publisher_key();
        if message.refused.is_some()
            || !self.restarts.knows_all_subscriptions(&message.broker)
            || self.find_session(&publisher).is_some_and(|session| session.peer)
        {
            return found;
        }
        for client in bridge_clients {
            let session = SessionKey { broker: message.broker.clone(), client: client.clone() };
            let is_forwarded = message.deliveries.iter().any(|delivery| {
                delivery.to == session
                    && (delivery.owed || delivery.progress != DeliveryProgress::Lost)
            });
            if is_forwarded || session == publisher {
                continue;
            }
            found.extend(bridges.of(&session).filter(|bridge| {
                let forwarded = bridge.rules.forward(Direction::In, &message.topic);
                forwarded.is_some_and(|(_, topic)| {
                    self.subscribers_at(&bridge.local, &topic).next().is_some()
                })
            }));
        }
        found
    }

    /// The clients of this broker that would get a message on this topic, now or when they come
    /// back.
    fn subscribers_at(&self, broker: &Endpoint, topic: &Topic) -> impl Iterator<Item = &Session> {
        let clients = self.brokers.possible_subscribers(broker, topic).into_iter();
        let sessions = clients.filter_map(|client| self.brokers.get(broker)?.sessions.get(client));
        sessions.filter(|session| {
            !session.peer
                && (session.persistent || session.connection.is_some())
                && session.count_matching(topic) > 0
        })
    }
}

fn add_not_subscribed(causes: &mut Causes, message: &Message, bridge: &BridgeFacts) {
    let session =
        SessionKey { broker: message.broker.clone(), client: bridge.remote_session.clone() };
    causes.add(Cause::NotSubscribed, &session, || {
        format!(
            "a message on {} did not reach the subscribers at `{}`, because `{}` acknowledged it \
             while the bridge `{}` had no subscription there",
            message.topic, bridge.local, message.broker, bridge.cable
        )
    });
}
