//! Decides what has become of a message between one broker and one receiver, when the subscriber
//! has not got it. It starts from the state that the journey shows for this hop.
//!
//! Other brokers than ours do not say what they drop. There, a miss is certain once the receiver
//! has been connected and idle for [`LOST_AFTER`](crate::verdict::LOST_AFTER).

use twinboard_messaging::broker::event::DropReason;
use twinboard_messaging::cable::FaultKind;
use twinboard_messaging::mqtt::{Filter, QoS};

use super::search::{Finding, Receiver, Search};
use crate::trace::{Endpoint, PacketOutcome};
use crate::verdict::LOST_AFTER;
use crate::verdict::account::{Doubt, HopCause, Miss, Reason, SubscriberName, Wait};
use crate::verdict::journey::{HopState, Loss};
use crate::verdict::ledger::journey_log::JourneyRecord;
use crate::verdict::ledger::{
    Delivery, DeliveryProgress, DeliveryStatus, Ledger, Message, Session,
};

pub(super) struct Hop<'a> {
    search: &'a Search<'a>,
    ledger: &'a Ledger,
    record: &'a JourneyRecord,
    message: &'a Message,
    to: &'a Receiver<'a>,
    /// The receiver's present session at the broker.
    session: Option<&'a Session>,
    /// `None` if the receiver had no subscription when the message came.
    delivery: Option<&'a Delivery>,
}

impl<'a> Hop<'a> {
    pub(super) fn new(
        search: &'a Search<'a>,
        record: &'a JourneyRecord,
        message: &'a Message,
        to: &'a Receiver<'a>,
    ) -> Self {
        let ledger = search.ledger;
        let delivery = message.delivery_to(&to.session.client);
        // In a cluster, the delivery may have moved to another node with its session.
        let session = ledger.find_session(delivery.map_or(to.session, |delivery| &delivery.to));
        Self { search, ledger, record, message, to, session, delivery }
    }

    pub(super) fn was_sent(&self) -> bool {
        self.delivery.is_some_and(|delivery| delivery.last_publish().is_some())
    }

    /// Whether the broker has started without this delivery, and no cable can still hold it.
    pub(super) fn is_unsaved(&self) -> bool {
        let doubts = &self.ledger.doubts;
        let is_lacking = doubts.deliveries_of(self.message.key).into_iter().any(|key| {
            self.message.deliveries[key.1].to == *self.to.session
                && doubts.reason_of_loss(key).is_some()
        });
        is_lacking && self.session.is_none_or(|session| session.connection.is_none())
    }

    /// Returns `None` if the ledger has forgotten what followed.
    pub(super) fn finding(&self) -> Option<Finding> {
        let name = self.to.subscriber.map(|subscriber| &subscriber.account.name);
        let mut reason = match (name, self.delivery) {
            (Some(SubscriberName::Group(filter)), _) => self.for_group(filter),
            (_, None) => self.without_subscription(),
            (_, Some(delivery)) if self.is_acknowledged_by_subscriber(delivery) => {
                return Some(Finding::Received);
            }
            (_, Some(delivery)) if delivery.progress.arrived() => self.after_arrival(delivery)?,
            (_, Some(delivery)) => self.before_arrival(delivery),
        };
        if let Reason::Miss(Miss::Dropped(DropReason::NotAllowed | DropReason::Internal)) = reason {
            return Some(Finding::Forbidden);
        }
        if matches!(reason, Reason::Miss(_) | Reason::Doubt(_)) && self.may_come_as_retained() {
            reason = reason.but_retained();
        }
        let broker = self.message.broker.clone();
        Some(Finding::Cause(HopCause { reason, broker, via: self.to.via.clone() }))
    }

    /// Whether the broker has had the time and the room to send the message.
    fn is_overdue(&self) -> bool {
        let since = self.message.incoming_packets.last().map_or_default(|entry| entry.at);
        self.session.is_some_and(|session| {
            session.queue.is_late(since, self.ledger.now)
                || self.ledger.has_had_time_for(self.message, &session.queue)
        })
    }

    /// Whether the receiver has been without a connection at some time since the message came.
    fn was_disconnected(&self) -> bool {
        self.session.is_none_or(|session| {
            !session.is_online() || session.queue.connected_at() >= self.message.came_at()
        })
    }

    fn may_come_as_retained(&self) -> bool {
        let Message { key, broker, topic, payload, retain, expires_at, .. } = self.message;
        *retain
            && !payload.is_empty()
            && expires_at.is_none_or(|at| at > self.ledger.now)
            && self.ledger.book.retained.get(&(topic.clone(), broker.clone())) == Some(key)
            && !self.ledger.is_wiped_since(self.message)
            && (self.was_disconnected() || self.delivery.is_none())
            && !self.is_overdue()
    }

    fn without_subscription(&self) -> Reason {
        let broker = &self.message.broker;
        let is_undecided = !self.ledger.brokers.reports(broker) && !self.is_overdue();
        // The broker may have read a SUBSCRIBE first that is later in the trace.
        if is_undecided && !self.was_disconnected() {
            return Reason::Wait(Wait::InFlight);
        }
        if is_undecided
            && self.to.is_clean != Some(true)
            && self.record.uncertain.contains(broker)
            && self.session.is_none_or(|session| !session.seen_from_start)
        {
            return Reason::Doubt(Doubt::EarlierSession);
        }
        Reason::Miss(self.to.why_unsubscribed(self.ledger, self.message.first_entry()))
    }

    /// The broker chooses a member, and no packet shows for which one it has queued the message.
    fn for_group(&self, filter: &Filter) -> Reason {
        let broker = self.ledger.brokers.get(&self.message.broker);
        let sessions = broker.into_iter().flat_map(|broker| broker.sessions.values());
        let members = sessions.filter(|session| session.subscriptions.contains_key(filter));
        let reasons = members.map(|member| {
            let hop = Hop { session: Some(member), ..*self };
            match self.delivery {
                None => Reason::Miss(Miss::NoSubscription),
                Some(delivery) if hop.is_overdue() => Reason::Miss(hop.why_lost(delivery)),
                Some(delivery) if self.ledger.is_beyond_queue_limit(self.message, delivery) => {
                    Reason::Doubt(Doubt::FullQueue)
                }
                Some(_) if member.is_online() => Reason::Wait(Wait::InFlight),
                Some(delivery) if delivery.qos > QoS::AtMostOnce => Reason::Wait(Wait::Queued),
                Some(_) => Reason::Miss(Miss::Qos0Offline),
            }
        });
        reasons.min().unwrap_or(Reason::Miss(Miss::CleanSession))
    }

    fn before_arrival(&self, delivery: &Delivery) -> Reason {
        let delay = self.record.last_delay(Some(self.message.key), &delivery.to.client);
        let undecided = match self.search.hop_states().state(self.message, delivery, delay) {
            HopState::Lost(Loss::SetAside) => return Reason::Miss(Miss::SetAside),
            HopState::Lost(_) | HopState::Dropped(DropReason::Away) => {
                return Reason::Miss(self.why_lost(delivery));
            }
            // Nobody repeats a message with QoS 0. If a message was never sent to this receiver, the
            // search also asks whether its sender will repeat it.
            HopState::Unacknowledged
                if (self.message.packet_id.is_none() || !self.was_sent())
                    && !delivery.progress.is_open() =>
            {
                return Reason::Miss(self.why_lost(delivery));
            }
            HopState::Dropped(reason) => return Reason::Miss(Miss::Dropped(reason)),
            HopState::Diverged => return Reason::Doubt(Doubt::Diverged),
            _ if delivery.progress == DeliveryProgress::Unknown => {
                Reason::Doubt(Doubt::RulesChanged)
            }
            HopState::BeyondQueueLimit => Reason::Doubt(Doubt::FullQueue),
            HopState::Queued => Reason::Wait(Wait::Queued),
            HopState::Stalled(_) => Reason::Wait(Wait::Stalled),
            _ => Reason::Wait(Wait::InFlight),
        };
        let is_given_up = self.search.transit.as_ref().is_some_and(|transit| {
            let status = transit.final_status(self.message, delivery);
            matches!(status, DeliveryStatus::Lost | DeliveryStatus::Dropped(_))
        });
        if is_given_up || self.is_overdue() {
            return Reason::Miss(self.why_lost(delivery));
        }
        undecided
    }

    /// Whether another program has received a delivery, because it has the subscriber's client id.
    fn has_gone_to_twin(&self, delivery: &Delivery) -> bool {
        let (Some(subscriber), Some(packet)) = (self.to.subscriber, delivery.last_publish()) else {
            return false;
        };
        let receiver = self.ledger.journeys.log().stand_in(packet, packet.receiver());
        match (&subscriber.account.name, &receiver) {
            (SubscriberName::Program(own), Endpoint::Program(receiver)) => own != receiver,
            (SubscriberName::Program(_), _) | (_, Endpoint::Program(_)) => true,
            _ => false,
        }
    }

    fn is_acknowledged_by_subscriber(&self, delivery: &Delivery) -> bool {
        self.to.subscriber.is_some()
            && delivery.progress == DeliveryProgress::Done
            && delivery.qos > QoS::AtMostOnce
            && !self.has_gone_to_twin(delivery)
    }

    /// The PUBLISH has passed its cable, but the receiver has not taken the message over.
    fn after_arrival(&self, delivery: &Delivery) -> Option<Reason> {
        let packet = delivery.last_publish()?;
        if self.has_gone_to_twin(delivery) {
            return Some(Reason::Miss(Miss::SameId));
        }
        if self.to.subscriber.is_some_and(|subscriber| subscriber.inbox.has_unread()) {
            return Some(Reason::Wait(Wait::InFlight));
        }
        let connection = self.ledger.tracker().connection(packet.connection.number);
        if self.to.subscriber.is_none() {
            let Some(child) = delivery.child else { return Some(Reason::Miss(Miss::RulesChanged)) };
            let is_elsewhere =
                self.to.next_broker != Some(&self.ledger.messages.get(child)?.broker);
            if is_elsewhere {
                return Some(Reason::Miss(Miss::OtherAddress));
            }
            // The next broker has it under another topic.
            if connection.is_some() && delivery.progress == DeliveryProgress::Done {
                return Some(Reason::Miss(Miss::RulesChanged));
            }
        }
        let packet_id = packet.publish()?.packet_id;
        if let Some(connection) = connection {
            let is_old = self.ledger.now >= packet.received_at + LOST_AFTER;
            return Some(match (connection.dropped, packet_id) {
                (true, Some(_)) => Reason::Wait(Wait::Stalled),
                // The cable between a balancer and its client has dropped it.
                (true, None) if is_old => Reason::Miss(Miss::Qos0Dropped),
                _ => Reason::Wait(Wait::InFlight),
            });
        }
        // The cable between a balancer and its client may hold it beyond the end of the connection.
        let mut faults = self.ledger.protocol.cables().of(packet.connection.cable.as_str()).iter();
        if packet.connection.balancer.is_some()
            && faults.any(|fault| {
                matches!(fault.kind, FaultKind::Silent(_) | FaultKind::Hold(_))
                    || !fault.kind.longest_delay(packet.bytes.len()).is_zero()
            })
        {
            return Some(Reason::Wait(Wait::InFlight));
        }
        let will_resend = self.session.zip(packet_id).is_some_and(|(session, id)| {
            let key = self.message.key;
            let is_kept = session.outgoing.get(&id).is_some_and(|(open, _)| *open == key)
                || session.pending.range((key, 0)..=(key, usize::MAX)).next().is_some();
            session.persistent && is_kept
        });
        if will_resend && !self.is_overdue() {
            return Some(Reason::Wait(Wait::Queued));
        }
        Some(Reason::Miss(self.why_lost(delivery)))
    }

    /// The cause of a delivery that will not arrive, where the broker has not named one.
    fn why_lost(&self, delivery: &Delivery) -> Miss {
        let Self { ledger, message, .. } = *self;
        let broker = &message.broker;
        let packet = delivery.last_publish();
        let delay = self.record.last_delay(Some(message.key), &delivery.to.client);
        let is_clean = self.to.is_clean == Some(true);
        let is_qos0 = delivery.qos == QoS::AtMostOnce;
        if is_qos0 && packet.is_some_and(|packet| packet.outcome == PacketOutcome::Dropped) {
            return Miss::Qos0Dropped;
        }
        let was_interrupted =
            packet.is_some() || delay.is_some_and(HopState::is_loss) || self.was_disconnected();
        if is_qos0
            && !is_clean
            && packet.is_none()
            && ledger.system.has_journal(broker)
            && ledger.has_ended_since(broker, message.first_entry())
        {
            return Miss::Qos0NotSaved;
        }
        if was_interrupted && is_qos0 && !is_clean && delay != Some(&HopState::Queued) {
            return if packet.is_some_and(|packet| !packet.outcome.arrived()) {
                Miss::Qos0Dropped
            } else {
                Miss::Qos0Offline
            };
        }
        if was_interrupted && is_clean {
            return Miss::CleanSession;
        }
        let has_lost_state = delivery.progress == DeliveryProgress::Lost
            || matches!(delay, Some(HopState::Lost(Loss::QueueGone | Loss::SessionLost)))
            || ledger.has_ended_since(broker, message.first_entry());
        let lost_state =
            has_lost_state.then(|| self.to.why_state_lost(ledger, message.first_entry()));
        if lost_state == Some(Miss::NoPersistence) {
            Miss::NoPersistence
        } else if delay == Some(&HopState::BeyondQueueLimit) {
            Miss::Dropped(DropReason::QueueFull)
        } else if let Some(miss) = lost_state {
            miss
        } else if delivery.progress == DeliveryProgress::SessionEnded {
            Miss::SessionEnded
        } else if delivery.progress == DeliveryProgress::Unknown {
            Miss::RulesChanged
        } else if packet.is_some() {
            Miss::BrokenHandshake
        } else if ledger.pairs.contains_key(broker) && self.was_disconnected() {
            // The machine that has taken over did not have the subscription.
            Miss::StateLost
        } else {
            Miss::NotSent
        }
    }
}
