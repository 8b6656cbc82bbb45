//! Adds to the steps of a [`Handshake`] what has come of them: how often the subscribers beyond its
//! hop got the message, which the [account](crate::verdict::account) has counted, and why.

use twinboard_messaging::cable::Direction;
use twinboard_messaging::mqtt::{PacketKind, QoS};

use super::{Handshake, Occasion, Passage, ReceiverAction, Step, Stop};
use crate::verdict::account::{
    HopCause, Outcome, Reason, Receipts, SubscriberAccount, SubscriberId, SubscriberName, Wait,
};
use crate::verdict::journey::{HopState, Journey};
use crate::world::Snapshot;

/// All that the diagram of a handshake says.
#[derive(Debug)]
pub struct Explanation {
    pub steps: Vec<Step>,
    /// Empty if nobody subscribes, and for a message that the account does not count.
    pub receipts: Vec<(SubscriberName, Receipts)>,
    /// The subscribers that have missed the message.
    pub missed_by: Vec<SubscriberId>,
    /// Why subscribers lack the message although this hop has delivered it to their broker.
    pub later_causes: Vec<(SubscriberName, HopCause)>,
    /// Those that have got it from that broker only as its retained message, each with what had
    /// become of the live one.
    pub served_later: Vec<(SubscriberName, Option<HopState>)>,
    pub summary: Summary,
    /// Whether a retained copy of it is still on its way over the same hop.
    pub is_copy_pending: bool,
}

/// The fact that decides how often a handshake delivers its message, as far as its packets have
/// passed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Summary {
    Undisturbed,
    /// A packet was lost, and nothing has been resent yet.
    Interrupted,
    /// The PUBLISH was lost, and has QoS 0.
    NeverResent,
    /// The sender resends a PUBLISH of which the receiver has nothing.
    PublishResent,
    ResendRecognized,
    ResendNotRecognized,
    /// The sender has resent the PUBLISH under another packet id.
    NewId,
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
        let journey = self.journey.and_then(|key| snapshot.lab.journeys.get(key));
        let is_refused = self.stop == Some(Stop::Refused)
            || journey.as_ref().is_some_and(|journey| self.is_refused_in(journey));
        let steps = self.steps(snapshot, is_refused);
        let is_copy_pending = others.iter().any(|other| self.awaits_copy(snapshot, other));
        // The account does not count the copy that each subscription of a client brings.
        let is_counted = !self.is_retained_copy() || self.first.receiver().as_board().is_some();
        let beyond = match &journey {
            Some(journey) if is_counted => self.receipts(snapshot, journey),
            _ => Vec::new(),
        };
        let lab = &snapshot.lab;
        let exceptions =
            journey.iter().flat_map(|it| lab.journeys.exceptions(it.key, &lab.account));
        let misses = exceptions.filter(|(_, it)| it.outcome() == Outcome::Missed);
        let has_delivered = self.first.receiver().as_board().is_some()
            && steps.iter().filter_map(|step| step.action).any(ReceiverAction::delivers);
        let not_live = beyond.iter().filter(|(_, it)| has_delivered && it.live == 0);
        let (unserved, served_later): (Vec<_>, Vec<_>) =
            not_live.partition(|(_, it)| it.retained == 0);
        let later_causes = unserved.into_iter().filter_map(|(subscriber, _)| {
            Some((subscriber.name.clone(), self.cause_for(snapshot, subscriber)?))
        });
        let served_later = served_later.into_iter().map(|(subscriber, _)| {
            (subscriber.name.clone(), journey.as_ref().and_then(|it| loss_for(it, subscriber)))
        });
        Explanation {
            missed_by: misses.map(|(subscriber, _)| subscriber.id).collect(),
            later_causes: later_causes.collect(),
            served_later: served_later.collect(),
            summary: self.summary(&steps),
            steps,
            receipts: beyond.into_iter().map(|(it, counts)| (it.name.clone(), counts)).collect(),
            is_copy_pending,
        }
    }

    /// Why a subscriber lacks its message, unless that is still in flight.
    fn cause_for(&self, snapshot: &Snapshot, subscriber: &SubscriberAccount) -> Option<HopCause> {
        let (key, lab) = (self.journey?, &snapshot.lab);
        let mut counted = lab.journeys.exceptions(key, &lab.account);
        let counted = counted.find(|(other, _)| other.id == subscriber.id).map(|(_, it)| it);
        let exception = counted.or(subscriber.exceptions.iter().find(|it| it.example == key))?;
        Some(exception.cause.clone()).filter(|cause| cause.reason != Reason::Wait(Wait::InFlight))
    }

    /// Whether `other` is about to deliver a retained copy of its message.
    fn awaits_copy(&self, snapshot: &Snapshot, other: &Self) -> bool {
        let delivers = |step: &Step| step.action.is_some_and(ReceiverAction::delivers);
        other.key != self.key
            && other.is_retained_copy()
            && other.is_open()
            && self.has_message_of(&other.first)
            && !other.steps(snapshot, false).iter().any(delivers)
    }

    pub fn is_retained_copy(&self) -> bool {
        self.occasion == Some(Occasion::RetainedCopy)
    }

    fn is_refused_in(&self, journey: &Journey) -> bool {
        let refusals = journey.hops.iter().filter(|hop| matches!(hop.state, HopState::Refused(_)));
        let mut visits = refusals.filter_map(|hop| journey.visit_of(hop));
        visits.any(|visit| self.entries().next() == Some(visit.entry))
    }

    /// Those of the receiving client, of the clients behind a bridge, or of all for a publisher.
    fn receipts<'a>(
        &self,
        snapshot: &'a Snapshot,
        journey: &Journey,
    ) -> Vec<(&'a SubscriberAccount, Receipts)> {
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
                found.push((&subscribers[index], receipts));
            }
        }
        found
    }

    fn summary(&self, steps: &[Step]) -> Summary {
        let has = |action| steps.iter().any(|step| step.action == Some(action));
        let passed = || steps.iter().filter(|step| step.passage == Passage::Passed);
        let resends = |kind| passed().any(|step| step.is_resend && step.kind == kind);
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
        } else if has(ReceiverAction::DeliversUnderNewId) || has(ReceiverAction::StoresUnderNewId) {
            Summary::NewId
        } else if has(ReceiverAction::DeliversAgain) {
            Summary::ResendNotRecognized
        } else if has(ReceiverAction::SkipsDelivery) || has(ReceiverAction::KeepsOneCopy) {
            Summary::ResendRecognized
        } else if resends(PacketKind::PUBREL) {
            Summary::PubrelResent
        } else if resends(PacketKind::PUBLISH) {
            Summary::PublishResent
        } else if steps.iter().any(|step| step.passage.is_lost()) {
            Summary::Interrupted
        } else {
            Summary::Undisturbed
        }
    }
}

/// How a message has failed on its last hop to a subscriber.
fn loss_for(journey: &Journey, subscriber: &SubscriberAccount) -> Option<HopState> {
    let client = &subscriber.session.client;
    let hops = journey.hops.iter().filter(|hop| hop.to.session() == Some(client));
    let mut states = hops.flat_map(|hop| [&hop.state].into_iter().chain(&hop.delay));
    states.find(|state| state.is_loss() || **state == HopState::BeyondQueueLimit).cloned()
}
