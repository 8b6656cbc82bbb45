//! Finds the messages that are lost although their PUBLISH has arrived: their broker has lost them
//! before the receiver had taken them over.
//!
//! Most libraries, such as paho and libmosquitto, pass on a message with QoS 2 only at its PUBREL.
//! A broker with an older state never sends that. The other libraries lose a message, too, when
//! that broker uses the open packet id again. Twinboard's own programs lose neither.

use std::sync::Arc;

use twinboard_messaging::mqtt::{Packet, QoS};

use crate::trace::{Connection, Endpoint, Entry};
use crate::verdict::journey::Loss;
use crate::verdict::ledger::session::DeliveryKey;
use crate::verdict::ledger::{Delivery, DeliveryProgress, Ledger, Message, SessionKey};

/// The packets of a delivery that have arrived.
fn arrived(delivery: &Delivery) -> impl Iterator<Item = (&Arc<Entry>, &Packet)> {
    delivery.packets.iter().filter_map(|entry| {
        Some((entry, entry.packet_event().filter(|event| event.outcome.arrived())?.packet()?))
    })
}

fn awaits_pubrel(delivery: &Delivery) -> bool {
    arrived(delivery).any(
        |(_, packet)| matches!(packet, Packet::Publish(publish) if publish.qos == QoS::ExactlyOnce),
    ) && !arrived(delivery).any(|(_, packet)| matches!(packet, Packet::PubRel(_)))
}

impl Ledger {
    /// A client connects again. What its program has not got is owed again, if its broker may have
    /// lost it: the session `is_forgotten`, or another state has taken its place.
    pub(in crate::verdict::ledger) fn reopen_unfinished(
        &mut self,
        key: &SessionKey,
        connection: &Connection,
        is_forgotten: bool,
    ) {
        let needs_pubrel = self.system.awaits_pubrel(connection);
        let unread_since = match &connection.dialer {
            Endpoint::Program(program) => self.unread.take_unread_since(program),
            _ => None,
        };
        for (message_key, index) in self.session(key).outgoing.clone().into_values() {
            let Some(message) = self.messages.get(message_key) else { continue };
            let delivery = &message.deliveries[index];
            let Some((first, _)) = arrived(delivery).next() else { continue };
            let is_unfinished = (needs_pubrel && awaits_pubrel(delivery))
                || unread_since.is_some_and(|since| since < first.number);
            let may_be_lost = is_forgotten
                || self.is_diverged(&key.broker)
                || self.is_erased_since(&key.broker, first.number);
            if delivery.progress == DeliveryProgress::Arrived && is_unfinished && may_be_lost {
                self.make_pending(key, (message_key, index));
                if let Some(delivery) = self.messages.delivery_mut((message_key, index)) {
                    delivery.progress = DeliveryProgress::Sent;
                    delivery.due.get_or_insert(self.now);
                    self.counts.delivered -= 1;
                }
            }
        }
    }

    /// Whether a broker has lost its whole state after this message came.
    pub(in crate::verdict::ledger) fn is_wiped_since(&self, message: &Message) -> bool {
        let (broker, came) = (&message.broker, message.first_entry());
        self.is_erased_since(broker, came)
            || (self.is_in_memory(broker) && self.has_ended_since(broker, came))
    }

    /// Ends the deliveries over bridges that neither broker has any more: the receiver has ended
    /// without saving or acknowledging its copy, and the sender has lost its state.
    pub(super) fn lose_unacknowledged_copies(&mut self) {
        let mut lost = Vec::new();
        for copy in self.unfulfilled().filter(|copy| !copy.promised) {
            let Some(parent) = copy.parent.and_then(|key| self.message(key)) else { continue };
            let is_unsaved = copy.deliveries.iter().enumerate().any(|(index, delivery)| {
                let is_gone = delivery.progress == DeliveryProgress::Lost
                    || self.doubts.reason_of_loss((copy.key, index)).is_some();
                delivery.owed && !delivery.progress.arrived() && is_gone
            });
            // The other machine of a pair may still send it.
            if !is_unsaved
                || !self.is_wiped_since(parent)
                || self.pairs.contains_key(&parent.broker)
            {
                continue;
            }
            for (index, delivery) in parent.deliveries.iter().enumerate() {
                if delivery.child == Some(copy.key)
                    && delivery.progress == DeliveryProgress::Arrived
                {
                    lost.push((delivery.to.clone(), (parent.key, index)));
                }
            }
        }
        for (to, delivery) in lost {
            self.end_delivery(&to, delivery, DeliveryProgress::Lost, Loss::QueueGone);
        }
    }

    /// The connection of a session has ended. What the broker at its other end has not accepted is
    /// lost, if the sender has lost its state since.
    pub(in crate::verdict::ledger) fn lose_refused_copies(&mut self, key: &SessionKey) {
        // The other machine of a pair may still send them.
        if self.pairs.contains_key(&key.broker) {
            return;
        }
        for delivery @ (message, index) in self.session(key).outgoing.clone().into_values() {
            let Some(message) = self.messages.get(message) else { continue };
            if message.promised
                && self.is_wiped_since(message)
                && self.was_refused_on_arrival(&message.deliveries[index])
            {
                self.end_delivery(key, delivery, DeliveryProgress::Lost, Loss::QueueGone);
            }
        }
    }

    /// A packet of a delivery has arrived. If [`Self::reopen_unfinished`] has reopened that, its
    /// broker has it after all.
    pub(in crate::verdict::ledger) fn resume_unfinished(
        &mut self,
        to: &SessionKey,
        key: DeliveryKey,
    ) {
        let Some(delivery) = self.messages.delivery_mut(key) else { return };
        if delivery.progress == DeliveryProgress::Sent && delivery.has_reached_receiver() {
            delivery.progress = DeliveryProgress::Arrived;
            self.counts.delivered += 1;
            self.close_delivery(to, key);
        }
    }
}

impl Delivery {
    /// Whether a PUBLISH has arrived. It may be lost all the same.
    pub(in crate::verdict) fn has_reached_receiver(&self) -> bool {
        self.packets.iter().any(|entry| entry.event.is_arrived_publish())
    }
}
