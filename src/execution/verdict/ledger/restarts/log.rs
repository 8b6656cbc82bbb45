//! The ledger's notes on the starts and ends of brokers: which machines run, what each broker had
//! at its first start (its [`Opening`]), and which sessions or disks it has lost since. The verdict
//! needs them to explain a loss, and to know what it can still expect of a broker.
//!
//! Only a [pair](crate::verdict::ledger::pairs) has two machines. This file knows no messages.

use std::collections::{BTreeMap, BTreeSet};

use twinboard_configuration::system::{Action, HostName, NodeName};

use super::opening::Opening;
use crate::trace::{Endpoint, Event};
use crate::verdict::ledger::SessionKey;

#[derive(Debug, Clone, Default)]
pub(in crate::verdict::ledger) struct RestartLog {
    /// The brokers that have reported what they had at their first start.
    openings: BTreeMap<Endpoint, Opening>,
    /// The machines that have reported a start, and serve clients now.
    running: BTreeSet<HostName>,
    /// The node that the last command restarts.
    restarting: Option<NodeName>,
    /// The nodes and boards whose last end was a kill or a power failure.
    killed: BTreeSet<HostName>,
    /// The sessions that a broker has lost, until their clients come back; each with the number of
    /// its lost messages.
    lost_sessions: BTreeMap<SessionKey, usize>,
    /// The number of the last entry before a broker's disk was erased, or its state was replaced.
    erased_after: BTreeMap<Endpoint, u64>,
    /// The number of the entry with which each broker last ended.
    ended_at: BTreeMap<Endpoint, u64>,
    /// Why a machine has lost its whole state, by broker and machine.
    wipes: BTreeMap<(Endpoint, HostName), Wipe>,
    /// The number of the entry with which each broker has last lost its state for lack of a disk.
    pub without_disk_at: BTreeMap<Endpoint, u64>,
    /// The sessions that were lost in this way, until their clients come back.
    pub sessions_without_disk: BTreeSet<SessionKey>,
    /// The length of each queue at its broker's first end since the client has last connected.
    pub queued_at_end: BTreeMap<SessionKey, usize>,
}

/// Why a machine has lost its whole state.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::verdict::ledger) enum Wipe {
    Erased,
    /// It has no persistence, and has ended.
    InMemory,
}

impl RestartLog {
    pub(in crate::verdict::ledger) fn opening(&self, broker: &Endpoint) -> Option<&Opening> {
        self.openings.get(broker)
    }

    pub(in crate::verdict::ledger) fn opening_mut(
        &mut self,
        broker: &Endpoint,
    ) -> Option<&mut Opening> {
        self.openings.get_mut(broker)
    }

    pub(in crate::verdict::ledger) fn set_opening(&mut self, broker: &Endpoint, opening: Opening) {
        self.openings.insert(broker.clone(), opening);
    }

    /// Whether the ledger knows every subscription at this broker, including those from before the
    /// trace.
    pub(in crate::verdict::ledger) fn knows_all_subscriptions(&self, broker: &Endpoint) -> bool {
        self.opening(broker).is_some_and(Opening::is_complete)
    }

    /// Notes that a broker has no state at all, so the ledger knows every subscription that
    /// follows.
    pub(in crate::verdict::ledger) fn emptied(&mut self, broker: &Endpoint) {
        self.openings.entry(broker.clone()).or_default().set_complete();
    }

    pub(in crate::verdict::ledger) fn started(&mut self, machine: &HostName) {
        self.running.insert(machine.clone());
    }

    /// Notes the end of a machine. Returns whether it was running.
    pub(in crate::verdict::ledger) fn stopped(&mut self, machine: &HostName) -> bool {
        self.running.remove(machine)
    }

    /// Notes that a machine of a broker has ended with the entry of this number.
    pub(in crate::verdict::ledger) fn ended(&mut self, broker: &Endpoint, entry: u64) {
        self.ended_at.insert(broker.clone(), entry);
    }

    pub(in crate::verdict::ledger) fn has_ended_since(
        &self,
        broker: &Endpoint,
        entry: u64,
    ) -> bool {
        self.ended_at.get(broker).is_some_and(|ended| entry < *ended)
    }

    pub(in crate::verdict::ledger) fn is_running(&self, machine: &HostName) -> bool {
        self.running.contains(machine)
    }

    /// Follows a command of the user or of a script.
    pub(in crate::verdict::ledger) fn follow_command(&mut self, command: &Event) {
        self.restarting = match command {
            Event::Node { node, action: Action::Restart } => Some(node.clone()),
            _ => None,
        };
        match command {
            Event::Node { node, action: Action::Kill } => {
                self.killed.insert(HostName::new(node.as_str()));
            }
            Event::Node { node, action: Action::Stop | Action::Restart } => {
                self.killed.remove(&HostName::new(node.as_str()));
            }
            Event::Power { board, on: false } => _ = self.killed.insert(board.clone()),
            _ => {}
        }
    }

    /// Whether a broker has last ended without time to save, and has kept its disk.
    pub(in crate::verdict::ledger) fn has_ended_unsaved(&self, broker: &Endpoint) -> bool {
        broker.as_board().is_some_and(|board| self.killed.contains(board))
            && self.wipes().all(|(wiped, ..)| wiped != broker)
    }

    /// Whether the last command restarts the broker of this machine.
    pub(in crate::verdict::ledger) fn is_restarting(&self, machine: &HostName) -> bool {
        self.restarting.as_ref().is_some_and(|node| node.as_str() == machine.as_str())
    }

    /// Notes that a broker has lost a session with this number of further messages.
    pub(in crate::verdict::ledger) fn lose_session(
        &mut self,
        session: SessionKey,
        messages: usize,
    ) {
        *self.lost_sessions.entry(session).or_default() += messages;
    }

    pub(in crate::verdict::ledger) fn is_session_lost(&self, session: &SessionKey) -> bool {
        self.lost_sessions.contains_key(session)
    }

    /// Forgets that a session was lost. If it was, returns the number of messages that were lost
    /// with it.
    pub(in crate::verdict::ledger) fn take_lost_session(
        &mut self,
        session: &SessionKey,
    ) -> Option<usize> {
        self.lost_sessions.remove(session)
    }

    pub(in crate::verdict::ledger) fn forget_lost_sessions(&mut self, broker: &Endpoint) {
        self.lost_sessions.retain(|session, _| session.broker != *broker);
    }

    /// Notes that a broker's disk was erased, or its state was replaced, after the entry with this
    /// number.
    pub(in crate::verdict::ledger) fn erased(&mut self, broker: &Endpoint, after: u64) {
        self.erased_after.insert(broker.clone(), after);
    }

    /// Notes that a machine has lost its whole state. Without persistence, an erased disk makes no
    /// difference.
    pub(in crate::verdict::ledger) fn wiped(
        &mut self,
        broker: &Endpoint,
        machine: &HostName,
        wipe: Wipe,
    ) {
        self.wipes.entry((broker.clone(), machine.clone())).or_insert(wipe);
    }

    pub(in crate::verdict::ledger) fn wipes(
        &self,
    ) -> impl Iterator<Item = (&Endpoint, &HostName, Wipe)> {
        self.wipes.iter().map(|((broker, machine), wipe)| (broker, machine, *wipe))
    }

    /// Whether what a broker got with the entry of this number has been erased or replaced since.
    pub(in crate::verdict::ledger) fn is_erased_since(
        &self,
        broker: &Endpoint,
        entry: u64,
    ) -> bool {
        self.erased_after.get(broker).is_some_and(|after| entry <= *after)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::verdict::ledger::brokers::tests::{board, session};

    #[test]
    fn a_machine_restarts_only_until_the_next_command() {
        let mut log = RestartLog::default();
        log.follow_command(&Event::Node { node: NodeName::new("a"), action: Action::Restart });
        assert!(log.is_restarting(&HostName::new("a")));
        assert!(!log.is_restarting(&HostName::new("b")));
        log.follow_command(&Event::Node { node: NodeName::new("a"), action: Action::Kill });
        assert!(!log.is_restarting(&HostName::new("a")));
    }

    #[test]
    fn the_messages_of_a_lost_session_add_up_until_its_client_returns() {
        let mut log = RestartLog::default();
        log.lose_session(session("a", "lamp"), 2);
        log.lose_session(session("a", "lamp"), 3);
        log.forget_lost_sessions(&board("b"));
        assert_eq!(log.take_lost_session(&session("a", "lamp")), Some(5));
        assert!(!log.is_session_lost(&session("a", "lamp")));
    }

    #[test]
    fn only_what_came_before_is_erased() {
        let mut log = RestartLog::default();
        log.erased(&board("a"), 10);
        assert!(log.is_erased_since(&board("a"), 10));
        assert!(!log.is_erased_since(&board("a"), 11));
        assert!(!log.is_erased_since(&board("b"), 10));
    }
}
