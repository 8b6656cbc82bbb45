//! What the ledger allows a broker with `work_ms`: it accepts and sends messages late.

use std::collections::{BTreeSet, VecDeque};
use std::time::Duration;

use twinboard_configuration::system::HostName;
use twinboard_messaging::broker::inventory::MessageDigest;
use twinboard_messaging::broker::longest_backlog_time;
use twinboard_messaging::mqtt::{PacketId, QoS, Topic};

use crate::trace::Endpoint;
use crate::verdict::LOST_AFTER;
use crate::verdict::journey::Loss;
use crate::verdict::ledger::message::{Message, MessageKey, RECENT};
use crate::verdict::ledger::queue::Queue;
use crate::verdict::ledger::{Delivery, DeliveryProgress, Ledger, SessionKey};

/// What a machine that computes may have to do.
#[derive(Debug, Clone, Default)]
pub(in crate::verdict::ledger) struct Backlog {
    /// When the machine began to serve clients.
    since: Duration,
    /// How long it may hold a message after it has accepted it.
    longest: Duration,
    /// The messages that it may still hold, with the times at which it has accepted them.
    accepted: VecDeque<(MessageKey, Duration)>,
    /// Until when it may be computing.
    until: Duration,
    /// The messages that were in its backlog at a start.
    restored: BTreeSet<MessageKey>,
}

impl Ledger {
    /// A machine starts to serve clients, with these messages in its backlog.
    pub(in crate::verdict::ledger) fn restore_backlog(
        &mut self,
        machine: &HostName,
        restored: &[MessageDigest],
    ) {
        let Some(most) = self.system.computing.get(machine).copied() else { return };
        let broker = self.broker_of(&Endpoint::Board(machine.clone()));
        let backlog = self.brokers.backlogs.entry(machine.clone()).or_default();
        backlog.since = self.now;
        backlog.longest = longest_backlog_time(restored.len(), most);
        // A cable may still hold packets from the last start.
        backlog.restored.retain(|key| self.messages.get(*key).is_some());
        let keys = restored.iter().filter_map(|it| self.messages.key_by_number(&broker, it.number));
        backlog.restored.extend(keys);
        self.note_backlog(machine);
    }

    /// A machine has got more to do. If it computes, it may hold its queues until its whole backlog
    /// is done.
    pub(super) fn note_backlog(&mut self, machine: &HostName) {
        let Some(most) = self.system.computing.get(machine).copied() else { return };
        let endpoint = self.broker_of(&Endpoint::Board(machine.clone()));
        let backlog = self.brokers.backlogs.entry(machine.clone()).or_default();
        backlog.longest = backlog.longest.max(longest_backlog_time(0, most));
        let until = self.now + backlog.longest;
        backlog.until = until;
        let Some(broker) = self.brokers.get_mut(&endpoint) else { return };
        for session in broker.sessions.values_mut() {
            session.queue.held_until = until;
        }
    }

    /// Notes when a machine that computes has accepted a message.
    pub(super) fn note_acceptance(&mut self, machine: &HostName, key: MessageKey) {
        let Some(backlog) = self.brokers.backlogs.get_mut(machine) else { return };
        let oldest = self.now.saturating_sub(backlog.longest + LOST_AFTER);
        backlog.accepted.retain(|(_, at)| *at >= oldest);
        backlog.accepted.push_back((key, self.now));
    }

    /// The backlogs of a broker's machines.
    fn backlogs_at(&self, broker: &Endpoint) -> impl Iterator<Item = &Backlog> {
        let backlogs = self.brokers.backlogs.iter();
        backlogs
            .filter(move |(machine, _)| {
                self.broker_of(&Endpoint::Board((*machine).clone())) == *broker
            })
            .map(|(_, backlog)| backlog)
    }

    /// Until when a broker may be computing; zero if it does not.
    pub(in crate::verdict::ledger) fn held_until(&self, broker: &Endpoint) -> Duration {
        self.backlogs_at(broker).map(|backlog| backlog.until).max().unwrap_or_default()
    }

    /// Whether a broker has had the time to compute a message and to send it from this queue, even
    /// if newer messages keep it computing.
    pub(in crate::verdict::ledger) fn has_had_time_for(
        &self,
        message: &Message,
        queue: &Queue,
    ) -> bool {
        let backlogs = || self.backlogs_at(&message.broker);
        let Some(longest) = backlogs().map(|backlog| backlog.longest).max() else { return false };
        let mut accepted = backlogs().flat_map(|backlog| &backlog.accepted);
        message.number.is_some()
            && accepted
                .all(|(key, at)| *key != message.key || *at + longest + LOST_AFTER <= self.now)
            && queue.could_repeat(message.came_at(), self.now.saturating_sub(longest))
    }

    /// Whether a message may still wait for room in its machine's backlog.
    pub(in crate::verdict::ledger) fn may_wait_for_backlog(&self, message: &Message) -> bool {
        message.number.is_none()
            && message.refused.is_none()
            && !self.journeys.log().is_refused_by_closing(message.key)
            && self.backlog_of(message).is_some_and(|backlog| self.now < backlog.until)
    }

    /// The recent messages that may still wait for room in a backlog.
    pub(in crate::verdict::ledger) fn waiting_for_backlogs(&self) -> BTreeSet<MessageKey> {
        if self.brokers.backlogs.is_empty() {
            return BTreeSet::new();
        }
        let recent = self.messages.iter().rev().take(RECENT);
        recent.filter(|it| self.may_wait_for_backlog(it)).map(|it| it.key).collect()
    }

    /// Whether a client has connected while this message waited for room in the backlog.
    pub(in crate::verdict::ledger) fn has_returned_for(
        &self,
        key: MessageKey,
        to: &SessionKey,
    ) -> bool {
        let (Some(message), Some(session)) = (self.messages.get(key), self.find_session(to)) else {
            return false;
        };
        session.is_online()
            && self.now < session.queue.held_until
            && message.came_at() < session.queue.connected_at()
    }

    /// Whether a machine of its broker has started with this message in its backlog. Each clean
    /// session that subscribes in time then gets it, whatever its client has got before.
    pub(in crate::verdict::ledger) fn is_in_restored_backlog(&self, message: &Message) -> bool {
        self.backlogs_at(&message.broker).any(|backlog| backlog.restored.contains(&message.key))
    }

    /// A broker queues a message for a session. If that delivery has ended with the client's last
    /// session, and the message is from a restored backlog, it is on its way again.
    pub(super) fn reopen_for_backlog(&mut self, key: MessageKey, to: &SessionKey) {
        let Some(message) = self.messages.get(key) else { return };
        if !self.is_in_restored_backlog(message) {
            return;
        }
        let has_ended =
            |it: &Delivery| it.to == *to && it.progress == DeliveryProgress::SessionEnded;
        if let Some(index) = message.deliveries.iter().position(has_ended) {
            self.reopen_delivery(to, (key, index));
        }
    }

    /// Ends the QoS 0 deliveries that a machine had held in its memory when it ended.
    pub(in crate::verdict::ledger) fn lose_held_qos0(&mut self, to: &SessionKey) {
        if self.held_until(&to.broker).is_zero() || self.system.queues_qos0(&to.broker) {
            return;
        }
        self.end_pending(to, Loss::QueueGone, |ledger, session, message, delivery| {
            let Some(number) = message.number else { return false };
            let is_in_cable = session.expected.iter().any(|sent| sent.number == number);
            let is_final = message.promised || message.packet_id.is_none();
            delivery.qos == QoS::AtMostOnce
                && is_final
                && !is_in_cable
                && !ledger.is_at_computing_machine(message)
        });
    }

    /// Whether the machine that has got a message computes, and has been running ever since.
    pub(in crate::verdict::ledger) fn is_at_computing_machine(&self, message: &Message) -> bool {
        self.backlog_of(message).is_some()
            && message.machine().is_some_and(|machine| self.restarts.is_running(machine))
    }

    /// The backlog of the machine that has got a message, unless that has started again since.
    fn backlog_of(&self, message: &Message) -> Option<&Backlog> {
        let backlog = self.brokers.backlogs.get(message.machine()?)?;
        Some(backlog).filter(|it| it.since <= message.came_at())
    }

    /// A message that has waited for the backlog of one machine, while its publisher has repeated
    /// it to the other one. That happens in a split brain.
    pub(in crate::verdict::ledger) fn finished_at_other_machine(
        &self,
        from: &SessionKey,
        topic: &Topic,
        id: PacketId,
    ) -> Option<MessageKey> {
        if self.now >= self.held_until(&from.broker) || !self.pairs.contains_key(&from.broker) {
            return None;
        }
        let mut recent = self.messages.iter().rev().take(RECENT);
        let found = recent.find(|it| {
            (&it.topic, it.packet_id) == (topic, Some(id)) && it.publisher_key() == *from
        });
        found.filter(|message| message.promised).map(|message| message.key)
    }

    /// The oldest message that waits for a backlog, and whose publisher has no id or has left.
    pub(in crate::verdict::ledger) fn oldest_of_unknown_publisher(
        &self,
        broker: &Endpoint,
        topic: &Topic,
        id: Option<PacketId>,
    ) -> Option<MessageKey> {
        if self.now >= self.held_until(broker) {
            return None;
        }
        let is_unknown = |message: &Message| {
            message.last_publish().map(|it| &it.connection).is_some_and(|connection| {
                connection.client.is_none()
                    || self.tracker().connection(connection.number).is_none()
            })
        };
        let fitting = self.messages.iter().rev().take(RECENT).filter(|it| {
            (&it.broker, &it.topic, it.packet_id) == (broker, topic, id)
                && self.may_wait_for_backlog(it)
                && is_unknown(it)
        });
        fitting.last().map(|message| message.key)
    }
}
