//! Finds the hop on which a message was repeated, when a subscriber gets it again.

use twinboard_messaging::mqtt::QoS;

use super::items::Published;
use crate::trace::PacketEvent;
use crate::verdict::account::{HopCause, Reason, Repeat, Via};
use crate::verdict::ledger::message::arrived_publishes;
use crate::verdict::ledger::{Delivery, Ledger, Message};

/// This many hops of a message are searched. One in a loop has no first.
const MAX_HOPS: usize = 100;

/// Why a PUBLISH that repeats an earlier one on its hop was passed on again.
fn reason_of_resend(event: &PacketEvent) -> Repeat {
    if event.repeated {
        Repeat::ByCable
    } else if event.publish().is_some_and(|publish| publish.qos == QoS::AtLeastOnce) {
        Repeat::Qos1Resend
    } else {
        Repeat::ForgottenHandshake
    }
}

impl Ledger {
    /// A message, and the same one at the brokers before.
    fn way_back<'a>(&'a self, message: &'a Message) -> impl Iterator<Item = &'a Message> {
        let before = |message: &&Message| self.messages.get(message.parent?);
        std::iter::successors(Some(message), before).take(MAX_HOPS)
    }

    /// A cause on the hop that has brought a message to its broker.
    pub(super) fn cause_before(&self, message: &Message, reason: Reason) -> HopCause {
        let (broker, via) = match self.behind_bridge(&message.publisher_key()) {
            Some((from, cable)) => (from, self.via_bridge(cable, &message.broker)),
            None => (&message.broker, Via::Publisher),
        };
        HopCause { reason, broker: broker.clone(), via }
    }

    /// The cause, if a delivery has just brought a retained copy that a bridge has sent.
    pub(super) fn retained_by_bridge(
        &self,
        message: &Message,
        delivery: &Delivery,
    ) -> Option<HopCause> {
        let first = self.way_back(message).last()?;
        if !first.retain {
            return None;
        }
        // A peer sends its retained message again after an older one.
        if delivery.arrivals > 1
            && message.passed_on > arrived_publishes(&message.incoming_packets).count()
        {
            let broker = message.broker.clone();
            let via = Via::LinkTo(broker.clone());
            return Some(HopCause { reason: Reason::RetainedAgain, broker, via });
        }
        let is_copy =
            first.parent.is_none() && self.behind_bridge(&first.publisher_key()).is_some();
        let copy = if is_copy {
            first
        } else {
            self.way_back(message).find(|it| self.has_come_after_loss_with_qos0(it))?
        };
        // Each copy explains one arrival.
        (delivery.arrivals <= 1).then(|| self.cause_before(copy, Reason::RetainedAgain))
    }

    /// Whether a bridge has brought a message although its PUBLISH with QoS 0 was lost. That is never
    /// resent, so a retained copy has come.
    fn has_come_after_loss_with_qos0(&self, message: &Message) -> bool {
        let parent = message.parent.and_then(|key| self.messages.get(key));
        parent.into_iter().flat_map(|parent| &parent.deliveries).any(|delivery| {
            let mut packets = delivery.packets.iter().filter_map(|entry| entry.packet_event());
            delivery.child == Some(message.key)
                && delivery.qos == QoS::AtMostOnce
                && packets.any(|packet| !packet.outcome.arrived())
        })
    }

    /// Why the packet in `event` has brought a subscriber a message that it already had.
    pub(super) fn cause_of_duplicate(
        &self,
        published: &Published,
        event: &PacketEvent,
        delivery: Option<(&Message, &Delivery)>,
    ) -> HopCause {
        let on_last_hop = |repeat| HopCause {
            reason: Reason::Repeat(repeat),
            broker: self.broker_of(event.sender()),
            via: Via::Subscriber,
        };
        let is_republished = published.attempts.len() > 1;
        let Some((message, delivery)) = delivery else {
            return on_last_hop(if is_republished {
                Repeat::PublishedAgain
            } else if event.repeated || event.publish().is_some_and(|publish| publish.dup) {
                reason_of_resend(event)
            } else {
                Repeat::SentAgain
            });
        };
        let mut earlier = arrived_publishes(&delivery.packets).filter_map(|it| it.packet_event());
        if event.repeated || earlier.any(|old| old.connection.number != event.connection.number) {
            return on_last_hop(reason_of_resend(event));
        }
        let records = &self.journeys.log().records;
        let records =
            published.attempts.iter().filter_map(|attempt| records.get(attempt.journey.0));
        let keys = records.flat_map(|record| &record.messages);
        let all: Vec<_> = keys.filter_map(|key| self.messages.get(*key)).collect();
        let way: Vec<_> = self.way_back(message).collect();
        if let Some(cause) = way.iter().rev().find_map(|at| self.repeat_before(at, &all)) {
            return cause;
        }

        let session = self.find_session(&delivery.to);
        on_last_hop(if session.is_some_and(|session| session.count_matching(&delivery.topic) > 1) {
            Repeat::OverlappingFilters
        } else if is_republished {
            Repeat::PublishedAgain
        } else if delivery.arrivals > 1 {
            Repeat::SentAgain
        } else {
            Repeat::TwoWays
        })
    }

    /// The cause, if the broker of `message` has got it more than once. `all` are its copies at all
    /// brokers.
    fn repeat_before(&self, message: &Message, all: &[&Message]) -> Option<HopCause> {
        let here = || all.iter().filter(|other| other.broker == message.broker);
        if let Some(resent) = here().find(|other| other.passed_on > 1) {
            let repeat = reason_of_resend(resent.last_publish()?);
            return Some(self.cause_before(resent, Reason::Repeat(repeat)));
        }
        let packet = message.last_publish()?;
        let Some(earlier) = here().find(|other| other.key < message.key && other.passed_on > 0)
        else {
            // A broker numbers a QoS 2 message again if it has lost the first handshake.
            let was_resent = arrived_publishes(&message.incoming_packets).count() > 1;
            let repeat = Reason::Repeat(Repeat::ForgottenHandshake);
            return if was_resent { Some(self.cause_before(message, repeat)) } else { None };
        };
        let is_same_connection =
            earlier.last_publish()?.connection.number == packet.connection.number;
        let repeat = if packet.repeated {
            Repeat::ByCable
        } else if self.behind_bridge(&message.publisher_key()).is_none() {
            Repeat::PublishedAgain
        } else if earlier.publisher.client != message.publisher.client {
            Repeat::TwoWays
        } else if is_same_connection {
            Repeat::OverlappingFilters
        } else {
            reason_of_resend(packet)
        };
        Some(self.cause_before(message, Reason::Repeat(repeat)))
    }
}
