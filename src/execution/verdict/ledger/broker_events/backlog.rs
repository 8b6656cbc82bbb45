//! What the ledger allows a broker with `work_ms`: it accepts and sends messages late.

use std::collections::BTreeSet;
use std::time::Duration;

use twinboard_configuration::system::HostName;
use twinboard_messaging::broker::longest_backlog_time;
use twinboard_messaging::mqtt::{PacketId, Topic};

use crate::trace::Endpoint;
use crate::verdict::ledger::message::{Message, MessageKey, RECENT};
use crate::verdict::ledger::{Delivery, DeliveryProgress, Ledger, SessionKey};

/// What a machine that computes may have to do.
#[derive(Debug, Clone, Default)]
pub(in crate::verdict::ledger) struct Backlog {
    /// When the machine began to serve clients, and with how many messages.
    since: Duration,
    restored: usize,
    /// Until when it may be computing.
    until: Duration,
    /// The messages that it has refused by closing their connections.
    abandoned: BTreeSet<MessageKey>,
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
        let until = self.now + longest_backlog_time(backlog.restored, most);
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
            && self.backlog_of(message).is_some_and(|backlog| {
                self.now < backlog.until && !backlog.abandoned.contains(&message.key)
            })
    }

    /// A broker has closed a connection to refuse a message, and reads nothing more from it.
    pub(super) fn abandon_unaccepted(&mut self, client: &SessionKey) {
        if self.now >= self.held_until(&client.broker) {
            return;
        }
        let recent = self.messages.iter().rev().take(RECENT);
        let waiting: Vec<_> = recent
            .filter(|it| self.may_wait_for_backlog(it) && it.publisher_key() == *client)
            .filter_map(|it| Some((it.machine()?.clone(), it.key)))
            .collect();
        for (machine, key) in waiting {
            let abandoned = &mut self.brokers.backlogs.entry(machine).or_default().abandoned;
            abandoned.retain(|earlier| self.messages.get(*earlier).is_some());
            abandoned.insert(key);
        }
    }

    /// A broker queues a message for a session. If that delivery has ended with the client's last
    /// session, the message is from a restored backlog, and is on its way again.
    pub(super) fn reopen_for_backlog(&mut self, key: MessageKey, to: &SessionKey) {
        if self.now >= self.held_until(&to.broker) {
            return;
        }
        let Some(message) = self.messages.get(key) else { return };
        let has_ended =
            |it: &Delivery| it.to == *to && it.progress == DeliveryProgress::SessionEnded;
        if let Some(index) = message.deliveries.iter().position(has_ended) {
            self.reopen_delivery(to, (key, index));
        }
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
