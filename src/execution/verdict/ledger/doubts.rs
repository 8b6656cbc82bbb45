//! Remembers what the ledger cannot be sure of, so that it does not call a message lost too early.
//!
//! - A broker that has ended may not have saved an open delivery. Its next start shows whether it
//!   still has the delivery.
//! - If the machines of a [pair](super::pairs) have diverged, perhaps only one has a message.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::MessageKey;
use super::session::DeliveryKey;
use crate::trace::Endpoint;
use crate::verdict::journey::Loss;

/// Each snapshot has a copy, which shares its memory with the ledger.
#[derive(Debug, Clone, Default)]
pub(super) struct Doubts {
    /// The open deliveries that their broker may not have saved before it ended. The value is the
    /// reason of the loss, once the broker is known to lack the delivery.
    unsaved: Arc<BTreeMap<DeliveryKey, Option<Loss>>>,
    /// The brokers whose two machines have different states.
    diverged: Arc<BTreeSet<Endpoint>>,
}

impl Doubts {
    /// Notes that a broker has ended, perhaps before it saved this delivery.
    pub(super) fn may_be_unsaved(&mut self, delivery: DeliveryKey) {
        Arc::make_mut(&mut self.unsaved).insert(delivery, None);
    }

    /// Notes that a broker lacks this delivery, and why.
    pub(super) fn set_unsaved(&mut self, delivery: DeliveryKey, loss: Loss) {
        Arc::make_mut(&mut self.unsaved).insert(delivery, Some(loss));
    }

    pub(super) fn set_saved(&mut self, delivery: DeliveryKey) {
        if self.is_in_doubt(delivery) {
            Arc::make_mut(&mut self.unsaved).remove(&delivery);
        }
    }

    /// No delivery of this message is in doubt any more.
    pub(super) fn clear(&mut self, message: MessageKey) {
        for delivery in self.deliveries_of(message) {
            self.set_saved(delivery);
        }
    }

    pub(super) fn has_unsaved(&self) -> bool {
        !self.unsaved.is_empty()
    }

    /// Whether its broker lacks a delivery, or may lack it.
    pub(super) fn is_in_doubt(&self, delivery: DeliveryKey) -> bool {
        self.unsaved.contains_key(&delivery)
    }

    /// The deliveries of a message that are in doubt.
    pub(super) fn deliveries_of(&self, message: MessageKey) -> Vec<DeliveryKey> {
        self.unsaved.range((message, 0)..=(message, usize::MAX)).map(|(key, _)| *key).collect()
    }

    /// Why its broker lacks a delivery, if it is known to lack it.
    pub(super) fn reason_of_loss(&self, delivery: DeliveryKey) -> Option<Loss> {
        *self.unsaved.get(&delivery)?
    }

    pub(super) fn set_diverged(&mut self, broker: &Endpoint, is_diverged: bool) {
        let diverged = Arc::make_mut(&mut self.diverged);
        if is_diverged {
            diverged.insert(broker.clone());
        } else {
            diverged.remove(broker);
        }
    }

    /// Whether the two machines of a broker have different states.
    pub(super) fn is_diverged(&self, broker: &Endpoint) -> bool {
        self.diverged.contains(broker)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_doubt_has_no_reason_until_the_loss_is_known_and_ends_with_its_message() {
        let [first, second] = [1, 2].map(MessageKey);
        let mut doubts = Doubts::default();
        doubts.may_be_unsaved((first, 0));
        doubts.set_unsaved((first, 3), Loss::QueueGone);
        doubts.may_be_unsaved((second, 0));
        assert_eq!(doubts.reason_of_loss((first, 0)), None);
        assert_eq!(doubts.reason_of_loss((first, 3)), Some(Loss::QueueGone));

        let snapshot = doubts.clone();
        doubts.clear(first);
        assert_eq!(doubts.deliveries_of(first), []);
        assert!(doubts.is_in_doubt((second, 0)));
        assert_eq!(snapshot.deliveries_of(first), [(first, 0), (first, 3)]);
    }
}
