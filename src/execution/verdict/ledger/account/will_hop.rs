//! Decides what has become of a will between its first broker and one receiver. The ledger has no
//! message for it there, so that hop is read from its journey.

use twinboard_messaging::broker::event::DropReason;
use twinboard_messaging::mqtt::QoS;

use super::search::{Finding, Receiver};
use crate::trace::PacketOutcome;
use crate::verdict::account::{Doubt, HopCause, Miss, Reason, SubscriberName, Wait};
use crate::verdict::journey::{HopState, JourneyKey, Loss};
use crate::verdict::ledger::journey_log::{JourneyRecord, PublishedWill};
use crate::verdict::ledger::{Ledger, Session};

/// The way of a will from its first broker to a receiver that has not got it.
pub(super) struct WillHop<'a> {
    pub ledger: &'a Ledger,
    pub key: JourneyKey,
    pub record: &'a JourneyRecord,
    pub will: &'a PublishedWill,
    pub to: &'a Receiver<'a>,
}

impl WillHop<'_> {
    pub(super) fn finding(&self) -> Finding {
        let Self { ledger, will, to, .. } = *self;
        let reason = match to.subscriber.map(|subscriber| &subscriber.account.name) {
            Some(SubscriberName::Group(filter)) => {
                let broker = ledger.brokers.get(&will.broker);
                let sessions = broker.into_iter().flat_map(|broker| broker.sessions.values());
                let members = sessions.filter(|session| session.subscriptions.contains_key(filter));
                let reasons = members.map(|member| self.reason(Some(member)));
                reasons.min().unwrap_or(Reason::Miss(Miss::CleanSession))
            }
            _ => self.reason(ledger.find_session(to.session)),
        };
        if reason == Reason::Miss(Miss::Dropped(DropReason::NotAllowed)) {
            return Finding::Forbidden;
        }
        Finding::Cause(HopCause { reason, broker: will.broker.clone(), via: to.via.clone() })
    }

    /// `session` is the receiver's present one.
    fn reason(&self, session: Option<&Session>) -> Reason {
        let Self { ledger, key, record, will, to } = *self;
        if to.subscriber.is_some_and(|subscriber| subscriber.inbox.has_unread()) {
            return Reason::Wait(Wait::InFlight);
        }
        if ledger.is_diverged(&will.broker) {
            return Reason::Doubt(Doubt::Diverged);
        }
        let is_overdue = session.is_some_and(|it| it.queue.is_late(record.at, ledger.now));
        let has_stayed =
            session.is_some_and(|it| it.is_online() && it.queue.connected_at() < record.at);
        let reason = self.reason_of_delivery(session, has_stayed, is_overdue);
        let place = (record.topic.clone(), will.broker.clone());
        let is_wiped = ledger.is_erased_since(&will.broker, key.0)
            || (ledger.saves_nothing(&will.broker) && ledger.has_ended_since(&will.broker, key.0));
        let is_retained = will.retain
            && !is_wiped
            && !will.payload.is_empty()
            && !ledger.book.retained.contains_key(&place);
        if matches!(reason, Reason::Miss(_)) && is_retained && !has_stayed && !is_overdue {
            return reason.but_retained();
        }
        reason
    }

    /// `has_stayed` says that the receiver has been connected since the will, and `is_overdue` that
    /// the broker has had the time and the room to send it.
    fn reason_of_delivery(
        &self,
        session: Option<&Session>,
        has_stayed: bool,
        is_overdue: bool,
    ) -> Reason {
        let Self { ledger, key, record, will, to } = *self;
        let Some((delivery, _)) = will.deliveries.iter().find(|(it, _)| it.to == *to.session)
        else {
            return Reason::Miss(to.why_unsubscribed(ledger, key.0));
        };
        let is_qos0 = delivery.qos == QoS::AtMostOnce;
        let is_clean = to.is_clean == Some(true);
        let connection = session.and_then(|it| ledger.tracker().connection(it.connection?));
        let delay = record.last_delay(None, &to.session.client);
        let is_kept = (!is_qos0 && !is_clean) || delay == Some(&HopState::Queued);
        let lost_with_session = to.why_state_lost(ledger, key.0);
        Reason::Miss(match delay {
            Some(HopState::Dropped(DropReason::Away)) => Miss::Qos0Offline,
            Some(HopState::Dropped(reason)) => Miss::Dropped(*reason),
            Some(HopState::Lost(_)) if is_clean => Miss::CleanSession,
            Some(HopState::Lost(Loss::SessionEnded)) => Miss::SessionEnded,
            Some(HopState::Lost(Loss::SetAside)) => Miss::SetAside,
            Some(HopState::Lost(_)) => lost_with_session,
            _ if is_qos0 && self.is_dropped() => Miss::Qos0Dropped,
            _ if !is_qos0 && connection.is_some_and(|it| it.dropped) && (is_kept || has_stayed) => {
                return Reason::Wait(Wait::Stalled);
            }
            _ if has_stayed && !is_overdue => return Reason::Wait(Wait::InFlight),
            _ if is_kept && !is_overdue => return Reason::Wait(Wait::Queued),
            _ if has_stayed && !ledger.brokers.reports(&will.broker) => {
                return Reason::Doubt(Doubt::UnreportedWill);
            }
            _ if has_stayed => Miss::NotSent,
            _ if is_clean => Miss::CleanSession,
            _ if is_qos0 => Miss::Qos0Offline,
            _ => lost_with_session,
        })
    }

    /// Whether a cable has dropped its last PUBLISH.
    fn is_dropped(&self) -> bool {
        let copy = self.record.copies.iter().rfind(|copy| copy.to == *self.to.session);
        let packet = copy.and_then(|copy| self.ledger.entries.get(copy.entry)?.packet_event());
        packet.is_some_and(|packet| packet.outcome == PacketOutcome::Dropped)
    }
}
