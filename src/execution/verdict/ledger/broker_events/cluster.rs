//! Records what the nodes of a cluster do with sessions without a packet that the ledger reads:
//! they hand a session over, discard one that they could not hand over, or open one for a stopped
//! node.
//!
//! A queued message that moves stays the message of its old node. Only its delivery goes to the
//! session at the new node.

use twinboard_messaging::broker::{MovedMessage, MovedSession};
use twinboard_messaging::mqtt::packet::SubscribeOptions;
use twinboard_messaging::mqtt::{Filter, QoS};

use crate::trace::Endpoint;
use crate::verdict::causes::Cause;
use crate::verdict::journey::Loss;
use crate::verdict::ledger::session::{DeliveryKey, Subscription};
use crate::verdict::ledger::{DeliveryProgress, Ledger, Message, Session, SessionKey};

impl Ledger {
    /// Moves a session to `new_node`. The deliveries that its queue there lacks end at the old node:
    /// the new node has its own copies of these messages.
    pub(in crate::verdict::ledger) fn move_session(
        &mut self,
        new_node: &Endpoint,
        moved: &MovedSession,
    ) {
        let Some(bridge) = self.bridges.named(&moved.bridge) else { return };
        let from = SessionKey { broker: bridge.remote.clone(), client: moved.client.clone() };
        let to = SessionKey { broker: new_node.clone(), client: moved.client.clone() };
        self.protocol.tracker.move_session(&from, &to);
        self.subscriber_moved(&from, &to);
        self.restarts.take_lost_session(&to);
        self.move_subscriptions_and_handshakes(&from, &to, moved);
        for &MovedMessage { number, old_number } in &moved.queue {
            let key = match old_number {
                Some(old) => {
                    self.journeys.move_will((old, &from.broker), (number, new_node));
                    self.messages.add_number_at((old, &from.broker), (number, new_node))
                }
                None => self.messages.key_by_number(new_node, number),
            };
            let Some(key) = key else { continue };
            let Some(message) = self.messages.get(key) else { continue };
            if let Some(index) = message.deliveries.iter().position(|it| it.to == from) {
                self.move_delivery((key, index), &from, &to);
            } else if old_number.is_none() {
                self.add_unforeseen_delivery(key, &to);
            }
        }
        // The end of a persistent session would count its queued wills as lost.
        self.session(&from).persistent = false;
        self.end_session(&from, false);
    }

    fn move_subscriptions_and_handshakes(
        &mut self,
        from: &SessionKey,
        to: &SessionKey,
        moved: &MovedSession,
    ) {
        let old = self.session(from);
        let subscriptions = old.subscriptions.clone();
        let history = old.history.clone();
        let released = std::mem::take(&mut old.released);
        // The new node takes the repeat of any other PUBLISH for a new message.
        let mut incoming = std::mem::take(&mut old.incoming);
        incoming.retain(|id, _| moved.received.contains(id));
        let new = self.session(to);
        new.persistent = true;
        // Its queue may have wills and retained messages that the new node has never seen.
        new.seen_from_start = false;
        new.history = history;
        new.released = released;
        new.incoming.extend(incoming);
        for (filter, subscription) in subscriptions {
            self.brokers.set_subscription(to, &filter, subscription);
        }
    }

    fn move_delivery(&mut self, key: DeliveryKey, from: &SessionKey, to: &SessionKey) {
        let old = self.session(from);
        let was_pending = old.pending.contains(&key);
        let in_flight: Vec<_> = old.outgoing.extract_if(.., |_, sent| *sent == key).collect();
        self.session(to).outgoing.extend(in_flight);
        self.close_delivery(from, key);
        if let Some(delivery) = self.messages.delivery_mut(key) {
            delivery.to = to.clone();
        }
        if was_pending {
            self.make_pending(to, key);
        }
    }

    /// A node discards a session that it has not handed over. Its messages are lost, unless the
    /// client's new session gets them, too.
    pub(in crate::verdict::ledger) fn lose_session_of_moved_client(&mut self, key: &SessionKey) {
        let lost = self.open_deliveries(key).filter(|((_, index), message)| {
            message.deliveries[*index].owed && !self.is_delivered_elsewhere(message, key)
        });
        let lost: Vec<_> = lost.map(|(delivery, _)| delivery).collect();
        if lost.is_empty() {
            return;
        }
        for delivery in lost {
            self.end_delivery(key, delivery, DeliveryProgress::Lost, Loss::QueueGone);
        }
        self.causes.add(Cause::NotHandedOver, key, || {
            format!(
                "`{}` discarded its queue for `{}`, which got a new session at another node while \
                 it could not be asked",
                key.broker, key.client
            )
        });
    }

    /// Whether another node has a delivery of the same message for this client.
    fn is_delivered_elsewhere(&self, message: &Message, key: &SessionKey) -> bool {
        let copies = self.journeys.log().record_of(message.key).into_iter();
        let copies = copies.flat_map(|record| &record.messages);
        let mut deliveries =
            copies.filter_map(|copy| self.messages.get(*copy)).flat_map(|copy| &copy.deliveries);
        deliveries.any(|it| it.to.client == key.client && it.to.broker != key.broker)
    }

    /// A node has opened the session of another node's bridge, and owes it messages from the entry
    /// `since` on.
    pub(in crate::verdict::ledger) fn presubscribe(
        &mut self,
        key: &SessionKey,
        filters: &[Filter],
        since: u64,
    ) {
        self.restarts.take_lost_session(key);
        let now = self.now;
        let Session { persistent, peer, away_since, .. } = self.session(key);
        *persistent = true;
        *peer = true;
        away_since.get_or_insert(now);
        for filter in filters {
            if !self.session(key).subscriptions.contains_key(filter) {
                let options = SubscribeOptions::from(QoS::ExactlyOnce);
                self.session(key).add_subscription(filter, options, since);
                let subscription = Subscription { options, since: Some(since) };
                self.brokers.set_subscription(key, filter, subscription);
            }
        }
    }
}
