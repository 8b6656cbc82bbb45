//! Explains to the user why brokers have lost or repeated messages: a disk was erased, a broker has
//! no persistence, a primary and its standby had different states, or a bridge had not subscribed
//! yet.
//!
//! Each explanation is a [`Cause`], which becomes a note of the verdict. The losses themselves are
//! counted elsewhere.

use super::restarts::log::Wipe;
use super::{DeliveryProgress, Ledger, MessageKey, SessionKey};
use crate::mqtt::{Direction, Topic};
use crate::trace::Endpoint;
use crate::verdict::causes::{Cause, Causes};

impl Ledger {
    /// Adds the causes that concern a whole broker. A lost state is named only if it has done harm.
    pub(super) fn add_loss_causes(&self, causes: &mut Causes) {
        let has_duplicates =
            self.anomalies.duplicates.count + self.anomalies.out_of_order.count > 0;
        for (broker, pair) in self.pairs.iter() {
            let whole_broker = SessionKey::of_whole_broker(broker);
            let is_diverged = self.is_diverged(broker);
            if let Some(what) = pair.describe_split(&self.machines(broker), is_diverged) {
                causes.add(Cause::SplitBrain, &whole_broker, || what);
            }
            if let Some(what) = pair.describe_old_start(is_diverged, has_duplicates) {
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
        let mut deliveries = self.unfulfilled().flat_map(|message| &message.deliveries);
        sessions.any(|anomaly| anomaly.session.broker == *broker)
            || forgotten_messages.any(|(message, _)| message.broker == *broker)
            || deliveries.any(|delivery| {
                delivery.owed
                    && delivery.progress == DeliveryProgress::Lost
                    && delivery.to.broker == *broker
            })
    }

    /// Adds a cause for each bridge that should fetch this acknowledged message for a subscriber,
    /// but has no subscription at its broker yet. Only a retained message comes with the later
    /// subscription.
    pub(super) fn note_unsubscribed_bridges(&mut self, key: MessageKey) {
        let Some(message) = self.messages.get(key) else { return };
        if message.retain
            || message.refused.is_some()
            || !self.restarts.knows_all_subscriptions(&message.broker)
        {
            return;
        }
        let Some(bridge_clients) = self.bridges.remotes.get(&message.broker) else { return };
        let publisher = message.publisher_key();
        if self.find_session(&publisher).is_some_and(|session| session.peer) {
            return;
        }
        for client in bridge_clients {
            let session = SessionKey { broker: message.broker.clone(), client: client.clone() };
            let is_forwarded = message.deliveries.iter().any(|delivery| delivery.to == session);
            if is_forwarded || session == publisher {
                continue;
            }
            for bridge in self.bridges.of(&session) {
                if let Some((_, topic)) = bridge.rules.forward(Direction::In, &message.topic)
                    && self.has_subscriber(&bridge.local, &topic)
                {
                    self.causes.add(Cause::NotSubscribed, &session, || {
                        format!(
                            "a message on {} did not reach the subscribers at `{}`, because `{}` \
                             acknowledged it while the bridge `{}` had no subscription there",
                            message.topic, bridge.local, message.broker, bridge.cable
                        )
                    });
                }
            }
        }
    }

    /// Whether a client of this broker would get a message on this topic, now or when it comes
    /// back.
    fn has_subscriber(&self, broker: &Endpoint, topic: &Topic) -> bool {
        let Some(state) = self.brokers.get(broker) else { return false };
        let clients = self.brokers.possible_subscribers(broker, topic).into_iter();
        clients.filter_map(|client| state.sessions.get(client)).any(|session| {
            !session.peer
                && (session.persistent || session.connection.is_some())
                && session.count_matching(topic) > 0
        })
    }
}
