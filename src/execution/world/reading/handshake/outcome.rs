//! Adds to the steps of a [`Handshake`] what has come of them: how often the subscribers beyond its
//! hop got the message, which the [account](crate::verdict::account) has counted, and why.

use twinboard_messaging::cable::Direction;
use twinboard_messaging::mqtt::{PacketKind, QoS};

use super::{Handshake, Passage, ReceiverAction, Step, Stop};
use crate::verdict::account::{Outcome, Receipts, SubscriberAccount, SubscriberId, SubscriberName};
use crate::verdict::journey::{Hop, HopState, Journey};
use crate::world::Snapshot;

/// All that the diagram of a handshake says.
#[derive(Debug)]
pub struct Explanation {
    pub steps: Vec<Step>,
    /// Empty if nobody subscribes, and for a message that the account does not count.
    pub receipts: Vec<(SubscriberName, Receipts)>,
    /// The subscribers that have missed the message.
    pub missed_by: Vec<SubscriberId>,
    pub summary: Summary,
    /// Whether the sender sends the message because it retains it.
    pub is_retained_copy: bool,
    /// Whether such a copy of it is still on its way over the same hop.
    pub is_copy_pending: bool,
}

/// The fact that decides how often a handshake delivers its message.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Summary {
    Undisturbed,
    /// The PUBLISH was lost, and has QoS 0.
    NeverResent,
    /// The sender resends a PUBLISH of which the receiver has nothing.
    PublishResent,
    ResendRecognized,
    ResendNotRecognized,
    /// The sender had the PUBREC, and so resends only the PUBREL.
    PubrelResent,
    LostByReceiver,
    EndedByRelay,
    SessionLost,
    ReceiverRestarted,
    Refused,
}

impl Handshake {
    /// `others` are the handshakes among which a retained copy of its message may be.
    pub fn explain(&self, snapshot: &Snapshot, others: &[Self]) -> Explanation {
        let journey = self.journey(snapshot);
        let is_refused = self.stop == Some(Stop::Refused)
            || journey.as_ref().is_some_and(|journey| self.is_refused_in(journey));
        let steps = self.steps(snapshot, is_refused);
        let is_retained_copy = journey.as_ref().is_some_and(|journey| self.is_copy_in(journey));
        let is_copy_pending = self.pending_copy(snapshot, others).is_some();
        // The account does not count the copy that each subscription of a client brings.
        let is_counted = !is_retained_copy || self.first.receiver().as_board().is_some();
        let receipts = match &journey {
            Some(journey) if is_counted => self.receipts(snapshot, journey),
            _ => Vec::new(),
        };
        let lab = &snapshot.lab;
        let exceptions =
            journey.iter().flat_map(|it| lab.journeys.exceptions(it.key, &lab.account));
        let misses = exceptions.filter(|(_, it)| it.outcome() == Outcome::Missed);
        Explanation {
            missed_by: misses.map(|(subscriber, _)| subscriber.id).collect(),
            summary: self.summary(&steps),
            steps,
            receipts,
            is_retained_copy,
            is_copy_pending,
        }
    }

    /// The one of `others` that is about to deliver a retained copy of its message.
    pub fn pending_copy<'a>(&self, snapshot: &Snapshot, others: &'a [Self]) -> Option<&'a Self> {
        let mut equal = others.iter().filter(|other| {
            other.key != self.key && other.is_open() && self.has_message_of(&other.first)
        });
        equal.find(|other| {
            let has_delivered = other.steps(snapshot, false).iter().any(|step| {
                step.passage == Passage::Passed && step.action.is_some_and(ReceiverAction::delivers)
            });
            !has_delivered && other.is_retained_copy(snapshot)
        })
    }

    pub fn is_retained_copy(&self, snapshot: &Snapshot) -> bool {
        self.publish.retain
            && self.journey(snapshot).is_some_and(|journey| self.is_copy_in(&journey))
    }

    /// The ledger has not seen a held PUBLISH. It is taken for the sender's last equal message.
    fn journey(&self, snapshot: &Snapshot) -> Option<Journey> {
        let journeys = &snapshot.lab.journeys;
        let key = match self.entries().next() {
            Some(number) => journeys.key_of(snapshot.entries.get(number)?)?,
            None => journeys.last_with(
                self.first.sender(),
                self.first.topic()?,
                &self.publish.payload,
            )?,
        };
        journeys.get(key)
    }

    fn is_copy_in(&self, journey: &Journey) -> bool {
        if !self.publish.retain || self.first.sender().as_board().is_none() {
            return false;
        }
        let first = self.entries().next().unwrap_or(u64::MAX);
        // A bridge gets the retain flag with live messages, too.
        let mut publishes = journey.hops.iter().flat_map(Hop::publishes);
        let was_sent_before =
            publishes.any(|(entry, packet)| entry.number < first && self.has_message_of(packet));
        let is_whole_hop = journey.hop_with(first).is_some_and(|hop| {
            hop.is_retained
                && hop.publishes().all(|(entry, _)| self.entries().any(|own| own == entry.number))
        });
        was_sent_before && !self.publish.dup || is_whole_hop
    }

    fn is_refused_in(&self, journey: &Journey) -> bool {
        let refusals = journey.hops.iter().filter(|hop| matches!(hop.state, HopState::Refused(_)));
        let mut visits = refusals.filter_map(|hop| journey.visit_of(hop));
        visits.any(|visit| self.entries().next() == Some(visit.entry))
    }

    /// Those of the receiving client, of the clients behind a bridge, or of all for a publisher.
    fn receipts(&self, snapshot: &Snapshot, journey: &Journey) -> Vec<(SubscriberName, Receipts)> {
        let connection = &self.first.connection;
        let is_beyond = |subscriber: &SubscriberAccount| {
            if connection.dialer.as_board().is_some() {
                subscriber.session.broker == *self.first.receiver()
            } else {
                self.first.direction == Direction::Out
                    || Some(&subscriber.session.client) == connection.client.as_ref()
            }
        };
        let subscribers = &snapshot.lab.account.subscribers;
        let mut found = Vec::new();
        for receipts in snapshot.lab.journeys.receipts(journey.key) {
            if let Ok(index) = subscribers.binary_search_by_key(&receipts.subscriber, |it| it.id)
                && is_beyond(&subscribers[index])
            {
                found.push((subscribers[index].name.clone(), receipts));
            }
        }
        found
    }

    fn summary(&self, steps: &[Step]) -> Summary {
        let has = |action| steps.iter().any(|step| step.action == Some(action));
        let resends = |kind| steps.iter().any(|step| step.is_resend && step.kind == kind);
        if has(ReceiverAction::Refuses) {
            Summary::Refused
        } else if self.stop == Some(Stop::EndedByRelay) {
            Summary::EndedByRelay
        } else if self.stop.is_some() {
            Summary::SessionLost
        } else if self.publish.qos == QoS::AtMostOnce && self.is_interrupted() {
            Summary::NeverResent
        } else if has(ReceiverAction::HasLostMessage) {
            Summary::LostByReceiver
        } else if has(ReceiverAction::DependsOnRestart) {
            Summary::ReceiverRestarted
        } else if has(ReceiverAction::DeliversAgain) {
            Summary::ResendNotRecognized
        } else if has(ReceiverAction::SkipsDelivery) || has(ReceiverAction::KeepsOneCopy) {
            Summary::ResendRecognized
        } else if resends(PacketKind::PUBREL) {
            Summary::PubrelResent
        } else if resends(PacketKind::PUBLISH) {
            Summary::PublishResent
        } else {
            Summary::Undisturbed
        }
    }
}
