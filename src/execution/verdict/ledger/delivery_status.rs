//! Decides whether a delivery is done, may still come, or is lost. It can be lost only if it is
//! [owed](Delivery::owed) and its message is [promised](Message::promised).
//!
//! The ledger stores only what it has seen ([`DeliveryProgress`]). The status also depends on the
//! time and on the session: an unsent message is `Waiting` while its subscriber is offline, and
//! `Lost` once the broker has had enough time to send it.

use std::time::Duration;

use twinboard_messaging::broker::event::DropReason;

use super::doubts::Doubts;
use super::message::{Delivery, DeliveryProgress, Message};
use super::{Ledger, Session, SessionKey};
use crate::verdict::journey::HopState;

type LastSessions<'a> = Vec<(&'a SessionKey, Option<&'a Session>)>;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DeliveryStatus {
    /// Delivered, or not owed.
    Fulfilled,
    /// The session has no connection.
    Waiting,
    /// It may still come.
    UnderWay,
    /// A packet was dropped on the open connection. MQTT repeats it only on the next connection.
    Stalled,
    /// The broker refused or dropped it, or may have done so. This includes expired messages.
    Dropped(DropReason),
    /// It should have arrived, but did not.
    Lost,
}

impl Ledger {
    /// The status now, while more packets may come.
    pub fn delivery_status(&self, message: &Message, delivery: &Delivery) -> DeliveryStatus {
        // Most deliveries are finished, and need no look at their session.
        let session =
            if delivery.progress.is_open() { self.find_session(&delivery.to) } else { None };
        self.status_in(session, message, delivery)
    }

    /// The [status](Self::delivery_status) of each delivery of a message that may still be owed.
    /// The messages of a queue have the same receivers, so `last` keeps the sessions of the one before.
    pub(in crate::verdict) fn statuses<'a>(
        &'a self,
        message: &'a Message,
        last: &mut LastSessions<'a>,
    ) -> impl Iterator<Item = (&'a Delivery, DeliveryStatus)> {
        message.unfulfilled_deliveries().enumerate().map(move |(index, delivery)| {
            if last.get(index).is_none_or(|(key, _)| **key != delivery.to) {
                last.truncate(index);
                last.push((&delivery.to, self.find_session(&delivery.to)));
            }
            (delivery, self.status_in(last[index].1, message, delivery))
        })
    }

    fn status_in(
        &self,
        session: Option<&Session>,
        message: &Message,
        delivery: &Delivery,
    ) -> DeliveryStatus {
        let is_stalled =
            |number| self.tracker().connection(number).is_some_and(|connection| connection.dropped);
        self.doubts.status(message, delivery, session, is_stalled, self.now)
    }

    /// Whether the broker has probably dropped a delivery from a full queue, without a report.
    pub(crate) fn is_beyond_queue_limit(&self, message: &Message, delivery: &Delivery) -> bool {
        let delay = self.journeys.log().delay_of(message.key, &delivery.to.client);
        delay == Some(&HopState::BeyondQueueLimit) && delivery.progress == DeliveryProgress::NotSent
    }

    /// The status when no more packets are expected.
    pub fn final_delivery_status(&self, message: &Message, delivery: &Delivery) -> DeliveryStatus {
        let mut status = self.delivery_status(message, delivery);
        // The run ends before two machines have met again, and the one that serves this client does
        // not have the message.
        if status == DeliveryStatus::Waiting && self.is_online(&delivery.to) {
            status = DeliveryStatus::UnderWay;
        }
        // For a broker outside the system, it is not certain that no more packets come.
        if status != DeliveryStatus::UnderWay || delivery.to.broker.as_board().is_none() {
            return status;
        }
        if self.clients.is_stuck(&delivery.to, self.now) {
            return DeliveryStatus::Waiting;
        }
        self.find_session(&delivery.to).map_or(status, |session| overdue_status(session, delivery))
    }
}

impl Doubts {
    /// The status of a delivery to `session` at the time `now`. It is a method of `Doubts`, so that
    /// a snapshot can ask without a ledger. `is_stalled` says whether a packet was dropped on the
    /// connection with a given number.
    pub(super) fn status(
        &self,
        message: &Message,
        delivery: &Delivery,
        session: Option<&Session>,
        is_stalled: impl Fn(u64) -> bool,
        now: Duration,
    ) -> DeliveryStatus {
        if !delivery.owed {
            return DeliveryStatus::Fulfilled;
        }
        match delivery.progress {
            DeliveryProgress::Refused(reason) => return DeliveryStatus::Dropped(reason),
            progress if progress.is_fulfilled() => return DeliveryStatus::Fulfilled,
            _ if !message.promised => return DeliveryStatus::Fulfilled,
            DeliveryProgress::Lost => return DeliveryStatus::Lost,
            _ => {}
        }
        if message.expires_at.is_some_and(|at| at <= now) {
            return DeliveryStatus::Dropped(DropReason::Expired);
        }
        let Some(session) = session else { return DeliveryStatus::Fulfilled };
        if session.is_late(message, delivery, now) {
            // The broker's other machine may still have the message.
            if self.is_diverged(&delivery.to.broker) {
                return DeliveryStatus::Waiting;
            }
            return overdue_status(session, delivery);
        }
        match session.connection {
            // The broker has ended this session, but the cable does not show that yet.
            Some(_) if !session.is_online() && !session.persistent => DeliveryStatus::Fulfilled,
            Some(_) if !session.is_online() => DeliveryStatus::Waiting,
            None => DeliveryStatus::Waiting,
            Some(connection) if is_stalled(connection) => DeliveryStatus::Stalled,
            Some(_) => DeliveryStatus::UnderWay,
        }
    }
}

/// The status of a message that should have arrived.
fn overdue_status(session: &Session, delivery: &Delivery) -> DeliveryStatus {
    if session.may_have_refused(delivery) {
        DeliveryStatus::Dropped(DropReason::QueueFull)
    } else {
        DeliveryStatus::Lost
    }
}
