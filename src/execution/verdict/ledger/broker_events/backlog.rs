//! What the ledger allows a broker with `work_ms`: it accepts and sends messages late.

use std::time::Duration;

use twinboard_configuration::system::HostName;
use twinboard_messaging::mqtt::{PacketId, Topic};

use crate::trace::Endpoint;
use crate::verdict::ledger::Ledger;
use crate::verdict::ledger::message::{Message, MessageKey, RECENT};

/// The new messages that a backlog can have, and one for the computation that has just ended.
const NEW_MESSAGES: usize = 11;
/// How long a broker waits before it computes a restored backlog.
const FIRST_WAIT: Duration = Duration::from_millis(500);

/// What a machine that computes may have to do.
#[derive(Debug, Clone, Default)]
pub(in crate::verdict::ledger) struct Backlog {
    /// When the machine began to serve clients, and with how many messages.
    since: Duration,
    restored: usize,
    /// Until when it may be computing.
    until: Duration,
}

impl Ledger {
    /// A machine has accepted a message, or has started with this many `restored` ones. If it
    /// computes, it may hold its queues until its whole backlog is done.
    pub(in crate::verdict::ledger) fn note_backlog(
        &mut self,
        machine: &HostName,
        restored: Option<usize>,
    ) {
        let Some(most) = self.system.computing.get(machine).copied() else { return };
        let endpoint = self.broker_of(&Endpoint::Board(machine.clone()));
        let backlog = self.brokers.backlogs.entry(machine.clone()).or_default();
        if let Some(restored) = restored {
            (backlog.since, backlog.restored) = (self.now, restored);
        }
        let count = u32::try_from(backlog.restored + NEW_MESSAGES).unwrap_or(u32::MAX);
        let until = self.now + FIRST_WAIT + most * count;
        backlog.until = until;
        let Some(broker) = self.brokers.get_mut(&endpoint) else { return };
        for session in broker.sessions.values_mut() {
            session.queue.held_until = until;
        }
    }

    /// Until when a broker may be computing; zero if it does not.
    pub(in crate::verdict::ledger) fn held_until(&self, broker: &Endpoint) -> Duration {
        let is_own =
            |machine: &HostName| self.broker_of(&Endpoint::Board(machine.clone())) == *broker;
        let backlogs = self.brokers.backlogs.iter().filter(|(machine, _)| is_own(machine));
        backlogs.map(|(_, backlog)| backlog.until).max().unwrap_or_default()
    }

    /// Whether a message may still wait for room in its machine's backlog.
    pub(in crate::verdict::ledger) fn may_wait_for_backlog(&self, message: &Message) -> bool {
        message.number.is_none()
            && message.refused.is_none()
            && self.backlog_of(message).is_some_and(|backlog| self.now < backlog.until)
    }

    /// The backlog of the machine that has got a message, unless that has started again since.
    pub(in crate::verdict::ledger) fn backlog_of(&self, message: &Message) -> Option<&Backlog> {
        let backlog = self.brokers.backlogs.get(message.machine()?)?;
        Some(backlog).filter(|it| it.since <= message.came_at())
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
