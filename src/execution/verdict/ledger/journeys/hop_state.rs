//! Decides the present state of a [`Delivery`], for its journey and for the account.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use twinboard_configuration::system::name::CableName;
use twinboard_messaging::broker::event::DropReason;
use twinboard_messaging::mqtt::QoS;

use crate::trace::Endpoint;
use crate::verdict::LOST_AFTER;
use crate::verdict::journey::{HopState, Loss};
use crate::verdict::ledger::doubts::Doubts;
use crate::verdict::ledger::{
    Delivery, DeliveryProgress, DeliveryStatus, Ledger, Message, MessageKey, Session, SessionKey,
};

/// What the states of deliveries depend on at one moment. Its cost does not grow with the number
/// of messages, so the account can take one for each message that the ledger forgets.
#[derive(Debug, Clone, Default)]
pub(in crate::verdict::ledger) struct HopStates {
    /// The sessions with open deliveries, as far as the status of these depends on them.
    pub(super) sessions: Arc<BTreeMap<SessionKey, Session>>,
    /// How many messages each of these sessions has not been sent yet.
    pub(super) queue_lengths: Arc<BTreeMap<SessionKey, usize>>,
    /// The open connections on which a packet was dropped.
    pub(super) stalled: BTreeMap<u64, CableName>,
    pub(super) doubts: Doubts,
    /// The brokers that report each message that they accept.
    reporting: BTreeSet<Endpoint>,
    /// The brokers whose packets may wait for a standby that does not answer.
    awaiting_standby: BTreeSet<Endpoint>,
    /// The messages that may wait for room in a backlog.
    awaiting_backlog: BTreeSet<MessageKey>,
    pub(super) open_connections: BTreeSet<u64>,
    /// The sessions whose CONNECT has no answer yet, each with its cable.
    pub(super) connecting: BTreeMap<Arc<SessionKey>, CableName>,
    /// The connecting sessions that their brokers have accepted.
    awaiting_connack: BTreeSet<Arc<SessionKey>>,
    now: Duration,
}

impl HopStates {
    pub(in crate::verdict::ledger) fn of(ledger: &Ledger) -> Self {
        let mut sessions = BTreeMap::new();
        let mut queue_lengths = BTreeMap::new();
        let mut reporting = BTreeSet::new();
        for (broker, state) in ledger.brokers.iter() {
            if state.reports_refusals {
                reporting.insert(broker.clone());
            }
            for (client, session) in &state.sessions {
                if !session.pending.is_empty() || !session.outgoing.is_empty() {
                    let key = SessionKey { broker: broker.clone(), client: client.clone() };
                    queue_lengths.insert(key.clone(), session.pending.len());
                    sessions.insert(key, session.outline());
                }
            }
        }
        Self {
            sessions: Arc::new(sessions),
            queue_lengths: Arc::new(queue_lengths),
            stalled: ledger.stalled().map(|(number, cable)| (number, cable.clone())).collect(),
            doubts: ledger.doubts.clone(),
            reporting,
            open_connections: ledger.tracker().connections().map(|open| open.ends.number).collect(),
            connecting: ledger
                .tracker()
                .unanswered()
                .map(|open| (Arc::clone(&open.session), open.ends.cable.clone()))
                .collect(),
            awaiting_connack: ledger
                .tracker()
                .connecting()
                .filter(|key| ledger.unread.awaiting_connack.contains(&***key))
                .cloned()
                .collect(),
            awaiting_standby: ledger
                .pairs
                .keys()
                .filter(|broker| ledger.awaits_standby(broker))
                .cloned()
                .collect(),
            awaiting_backlog: ledger.waiting_for_backlogs(),
            now: ledger.now,
        }
    }

    /// The present state of a delivery. `delay` is the last note on why it was not sent at once.
    pub(in crate::verdict::ledger) fn state(
        &self,
        message: &Message,
        delivery: &Delivery,
        delay: Option<&HopState>,
    ) -> HopState {
        let session = self.sessions.get(&delivery.to);
        let is_stalled = |connection| self.stalled.contains_key(&connection);
        let status = self.doubts.status(message, delivery, session, is_stalled, self.now);
        match (status, delivery.progress) {
            (_, DeliveryProgress::Arrived | DeliveryProgress::Done) => HopState::Delivered,
            // Its sender may repeat it, and then a new session gets it.
            (_, DeliveryProgress::Lost | DeliveryProgress::SessionEnded)
                if !message.promised
                    && (message.packet_id.is_some() || self.is_unread(message)) =>
            {
                HopState::Unacknowledged
            }
            (_, DeliveryProgress::Lost | DeliveryProgress::SessionEnded)
                if matches!(
                    delay,
                    Some(HopState::Lost(Loss::QueueGone | Loss::SetAside | Loss::SessionLost))
                ) =>
            {
                delay.cloned().unwrap_or(HopState::Unknown)
            }
            (DeliveryStatus::Lost, _) | (_, DeliveryProgress::Lost) => HopState::Lost(Loss::Owed),
            (DeliveryStatus::Dropped(reason), _) | (_, DeliveryProgress::Refused(reason)) => {
                HopState::Dropped(reason)
            }
            (_, DeliveryProgress::Unknown) => HopState::Unknown,
            (_, progress) => match delay {
                // The client may return before a broker that computes accepts the message.
                Some(HopState::Dropped(DropReason::Away))
                    if self.awaiting_backlog.contains(&message.key) =>
                {
                    HopState::InFlight
                }
                Some(loss) if loss.is_loss() && delivery.packets.is_empty() => loss.clone(),
                Some(HopState::BeyondQueueLimit) if progress == DeliveryProgress::NotSent => {
                    HopState::BeyondQueueLimit
                }
                _ if progress.is_open() => self.open_state(message, delivery, session, delay),
                _ if delivery.packets.is_empty() => HopState::Lost(Loss::SessionEnded),
                _ => HopState::Lost(Loss::OnCable),
            },
        }
    }

    /// Whether a message counts as accepted by its broker. A broker may have lost an unacknowledged
    /// message with its connection, and accept it only when it is repeated.
    pub(super) fn is_accepted(&self, message: &Message) -> bool {
        let is_connected = || {
            message
                .last_publish()
                .is_some_and(|packet| self.open_connections.contains(&packet.connection.number))
        };
        message.promised
            || message.packet_id.is_none()
            || !self.is_unread(message) && is_connected()
    }

    /// Whether the broker reports each message that it accepts, and has not reported this one.
    fn is_unread(&self, message: &Message) -> bool {
        message.number.is_none() && self.reporting.contains(&message.broker)
    }

    /// The state of a delivery that has not arrived, and that no broker has given up.
    fn open_state(
        &self,
        message: &Message,
        delivery: &Delivery,
        session: Option<&Session>,
        delay: Option<&HopState>,
    ) -> HopState {
        let was_queued = delay == Some(&HopState::Queued);
        let is_sent = delivery.progress == DeliveryProgress::Sent;
        let Some(session) = session else {
            return if is_sent { HopState::Lost(Loss::OnCable) } else { HopState::Unknown };
        };
        // Whether the broker keeps the message for this session beyond the end of a connection.
        let is_kept = delivery.qos > QoS::AtMostOnce && session.persistent;
        let Self { doubts, connecting, awaiting_standby, now, .. } = self;
        if is_sent && !is_kept {
            return HopState::Lost(Loss::OnCable);
        }
        if message.expires_at.is_some_and(|at| at <= *now) {
            return HopState::Dropped(DropReason::Expired);
        }
        let came = message.came_at();
        let mut in_doubt = doubts.deliveries_of(message.key).into_iter();
        let is_unsaved = in_doubt.any(|(_, index)| message.deliveries[index].to == delivery.to);
        let has_reconnected = session.queue.connected_at() > came;
        // Its sender may repeat it, and then the present connection gets it.
        let may_come_again =
            message.packet_id.is_some() && (has_reconnected || !session.is_online());
        let would_be_queued = is_kept && !session.is_online();
        let stays_unread = self.is_unread(message)
            && (would_be_queued || may_come_again || *now >= came + LOST_AFTER);
        if !message.promised && (is_unsaved || stays_unread) {
            return HopState::Unacknowledged;
        }
        if doubts.is_diverged(&message.broker) {
            return HopState::Diverged;
        }
        // The broker lacks the message, but a cable may still have it.
        if is_unsaved && session.connection.is_some() {
            return HopState::InFlight;
        }
        let is_offline = !session.is_online() && !self.awaiting_connack.contains(&delivery.to);
        if is_offline && (is_kept || was_queued) {
            return HopState::Queued;
        }
        if connecting.contains_key(&delivery.to) {
            return HopState::InFlight;
        }
        // A broker that computes may have accepted it only after the present connection began.
        let is_renewed = delay == Some(&HopState::InFlight) && came < session.queue.held_until;
        let has_reconnected = has_reconnected && !is_renewed;
        // The broker has sent it into a connection that has ended since.
        if session.connection.is_none() || (has_reconnected && !is_kept && !was_queued) {
            return HopState::Lost(Loss::OnCable);
        }
        if let Some(cable) = self.stalling_cable(message, delivery, session) {
            return HopState::Stalled(cable.clone());
        }
        // The packets of a connection keep their order, so one with QoS 0 waits with the others.
        let waits_with_others =
            message.number.is_some() && self.queue_lengths.get(&delivery.to) > Some(&1);
        if delivery.owed
            || was_queued
            || waits_with_others
            || (is_renewed && *now < session.queue.held_until)
            || awaiting_standby.contains(&message.broker)
        {
            return HopState::InFlight;
        }
        self.without_news(came)
    }

    /// The cable that has dropped a packet for which a delivery may wait: on the connection of the
    /// subscriber, or on that of the publisher.
    fn stalling_cable(
        &self,
        message: &Message,
        delivery: &Delivery,
        session: &Session,
    ) -> Option<&CableName> {
        let stalled = &self.stalled;
        if delivery.qos > QoS::AtMostOnce
            && let Some(connection) = session.connection
            && let Some(cable) = stalled.get(&connection)
        {
            return Some(cable);
        }
        // Mosquitto forwards a message with QoS 2 only after its PUBREL.
        if message.qos == QoS::ExactlyOnce && delivery.due.is_none() {
            let incoming = message.incoming_packets.last()?.packet_event()?;
            return stalled.get(&incoming.connection.number);
        }
        None
    }

    /// The state of a message that came at this time, that nobody owes, and of which no packet was
    /// seen.
    pub(super) fn without_news(&self, came: Duration) -> HopState {
        if self.now < came + LOST_AFTER { HopState::InFlight } else { HopState::Unknown }
    }
}
