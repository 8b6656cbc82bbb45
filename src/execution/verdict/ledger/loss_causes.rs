//! Explains to the user why brokers have lost or repeated messages: a disk was erased, a broker has
//! no persistence, a primary and its standby had different states, or a node has left its
//! cluster.

use twinboard_messaging::mqtt::Topic;

use super::restarts::log::Wipe;
use super::{DeliveryProgress, DeliveryStatus, Ledger, Session, SessionKey};
use crate::trace::Endpoint;
use crate::verdict::causes::{Cause, Causes};
use crate::verdict::journey::Loss;

impl Ledger {
    /// Adds the causes that concern a whole broker. A lost state is named only if it has done harm.
    pub(super) fn add_loss_causes(&self, causes: &mut Causes) {
        let has_duplicates =
            self.anomalies.duplicates.count + self.anomalies.out_of_order.count > 0;
        for (broker, pair) in &self.pairs {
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
                        "`{machine}` had no persistence, and lost its sessions and their queues \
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
        let mut messages = self.awake().filter(|message| message.broker == *broker);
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
            message.deliveries[*index].owed
                && self.subscribers_at(&peer, &message.topic).any(|session| {
                    session.persistent
                        || (session.is_online() && session.queue.connected_at() < message.came_at())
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
