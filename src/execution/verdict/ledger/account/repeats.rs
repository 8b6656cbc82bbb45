//! Finds the hop on which a message was repeated, when a subscriber gets it again.
//!
//! Each cause is read from packets or subscriptions of that hop. If none shows one, the account says
//! only who has sent the message again.

use std::sync::Arc;

use twinboard_messaging::mqtt::QoS;

use super::items::Published;
use crate::trace::{Entry, PacketEvent};
use crate::verdict::account::{HopCause, Reason, Repeat, Via};
use crate::verdict::ledger::message::arrived_publishes;
use crate::verdict::ledger::{Delivery, Ledger, Message};

/// This many hops of a message are searched. One in a loop has no first.
const MAX_HOPS: usize = 100;

/// What the PUBLISH `again` shows of why it repeats `first` on its hop.
fn reason_of_resend(first: Option<&PacketEvent>, again: &PacketEvent) -> Option<Repeat> {
    if again.repeated {
        return Some(Repeat::ByCable);
    }
    let publish = again.publish()?;
    let has_reconnected = first.is_some_and(|first| {
        first.connection.number != again.connection.number
            && first.connection.client == again.connection.client
    });
    if !publish.dup && !has_reconnected {
        return None;
    }
    match publish.qos {
        QoS::AtMostOnce => None,
        QoS::AtLeastOnce => Some(Repeat::Qos1Resend),
        QoS::ExactlyOnce => Some(Repeat::ForgottenHandshake),
    }
}

fn first_arrival(packets: &[Arc<Entry>]) -> Option<&PacketEvent> {
    arrived_publishes(packets).next()?.packet_event()
}

/// Why a message has come to its broker in more than one PUBLISH, if it has.
fn reason_of_second_arrival(message: &Message) -> Option<Repeat> {
    let again = arrived_publishes(&message.incoming_packets).skip(1).last()?.packet_event()?;
    reason_of_resend(first_arrival(&message.incoming_packets), again)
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
            } else {
                reason_of_resend(None, event).unwrap_or(Repeat::SentAgain)
            });
        };
        if (event.repeated || arrived_publishes(&delivery.packets).count() > 1)
            && let Some(repeat) = reason_of_resend(first_arrival(&delivery.packets), event)
        {
            return on_last_hop(repeat);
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

        let has_come_from_another_broker = all.iter().any(|other| {
            other.broker != message.broker
                && other.delivery_to(&delivery.to.client).is_some_and(|it| it.progress.arrived())
        });
        on_last_hop(if self.has_overlapping_filters(delivery) {
            Repeat::OverlappingFilters
        } else if is_republished {
            Repeat::PublishedAgain
        } else if has_come_from_another_broker {
            Repeat::TwoWays
        } else {
            Repeat::SentAgain
        })
    }

    fn has_overlapping_filters(&self, delivery: &Delivery) -> bool {
        let session = self.find_session(&delivery.to);
        session.is_some_and(|session| session.count_matching(&delivery.topic) > 1)
    }

    /// The cause, if the broker of `message` has got it more than once. `all` are its copies at all
    /// brokers.
    fn repeat_before(&self, message: &Message, all: &[&Message]) -> Option<HopCause> {
        let here = || all.iter().filter(|other| other.broker == message.broker);
        for resent in here().filter(|other| other.passed_on > 1) {
            if let Some(repeat) = reason_of_second_arrival(resent) {
                return Some(self.cause_before(resent, Reason::Repeat(repeat)));
            }
        }
        let earlier = here().find(|other| other.key < message.key && other.passed_on > 0);
        let repeat = match earlier {
            Some(earlier) => self.reason_of_second_message(earlier, message)?,
            // A broker numbers a QoS 2 message again if it has lost the first handshake.
            None => reason_of_second_arrival(message)
                .filter(|repeat| *repeat == Repeat::ForgottenHandshake)?,
        };
        Some(self.cause_before(message, Reason::Repeat(repeat)))
    }

    /// Why a broker has got one message as two.
    fn reason_of_second_message(&self, earlier: &Message, later: &Message) -> Option<Repeat> {
        let packet = later.last_publish()?;
        if packet.repeated {
            return Some(Repeat::ByCable);
        }
        if self.behind_bridge(&later.publisher_key()).is_none() {
            return Some(Repeat::PublishedAgain);
        }
        if earlier.publisher.client != later.publisher.client {
            return Some(Repeat::TwoWays);
        }
        let parent = later.parent.and_then(|key| self.messages.get(key));
        let mut deliveries = parent.into_iter().flat_map(|parent| &parent.deliveries);
        let has_two_rules = deliveries.any(|delivery| {
            delivery.child.is_some_and(|child| [earlier.key, later.key].contains(&child))
                && self.has_overlapping_filters(delivery)
        });
        let other = if has_two_rules { Repeat::OverlappingFilters } else { Repeat::SentAgain };
        Some(reason_of_resend(earlier.last_publish(), packet).unwrap_or(other))
    }
}
