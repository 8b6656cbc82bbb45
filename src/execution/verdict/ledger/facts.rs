//! Passes each [`Fact`] on to the part of the ledger that needs it, or adds a [`Cause`] for it.

use std::collections::BTreeMap;
use std::sync::Arc;

use twinboard_configuration::system::{Action, CableName, HostName, NodeName};
use twinboard_messaging::broker::StateChange;
use twinboard_messaging::broker::durable::Digest;
use twinboard_messaging::mqtt::ClientId;
use twinboard_messaging::text::counted;

use super::{Ledger, SessionKey};
use crate::trace::fact::{Attempts, Conclusion, Fact, RelayGap};
use crate::trace::{Endpoint, Entry, Event, Note};
use crate::verdict::account::Account;
use crate::verdict::causes::{Cause, Causes, RumqttdLimit};
use crate::verdict::{Breach, Verdict, conclude};

/// What is only counted, for the whole run.
#[derive(Debug, Clone, Default)]
pub struct Totals {
    /// The attempts to connect through each cable while it was cut or silent.
    pub attempts: BTreeMap<CableName, Attempts>,
    /// The messages of text clients that each standby has dropped.
    pub dropped_lines: BTreeMap<HostName, u64>,
    /// The brokers that have ended by themselves, each with the reason of its last such end.
    pub crashes: BTreeMap<HostName, String>,
    /// The messages that each program had received and not processed when its processes ended.
    pub unprocessed: BTreeMap<NodeName, u64>,
    /// How many persistent sessions were lost because their brokers had no disk.
    pub sessions_without_disk: u64,
    /// Whether an edit has switched a disk, and no broker has lost a session since.
    pub are_sessions_kept_since_switch: bool,
}

impl Totals {
    /// Adds a cause for each program and each standby that has dropped messages.
    pub(super) fn add_causes(&self, causes: &mut Causes) {
        for (program, count) in &self.unprocessed {
            let subject = SessionKey::of_whole_broker(&Endpoint::Program(program.clone()));
            causes.add(Cause::Unprocessed, &subject, || {
                let messages = counted(count, "message");
                format!(
                    "`{program}` received {messages} that it never processed: it was stopped or \
                     killed first, and a broker does not resend what a client has acknowledged"
                )
            });
        }
        for (board, count) in &self.dropped_lines {
            let session = SessionKey::of_whole_broker(&Endpoint::Board(board.clone()));
            causes.add(Cause::LinesDropped, &session, || {
                let messages = counted(count, "message");
                format!(
                    "`{board}` dropped {messages} of text clients without an ACK: it was the \
                     standby, and did not take over"
                )
            });
        }
    }
}

impl Ledger {
    pub(super) fn record_fact(&mut self, fact: Fact, entry: &Arc<Entry>) {
        self.clients.record_fact(entry.at, &fact, &mut self.causes);
        self.journeys.expect_forwards();
        if let Fact::Broker { board, change } = &fact {
            self.refusals.state_changed(board, change, entry.at);
        }
        if matches!(
            fact,
            Fact::System(_) | Fact::Broker { .. } | Fact::DiskErased { .. } | Fact::Concluded(_)
        ) {
            self.wake_all_queues();
        }
        match fact {
            Fact::System(system) => {
                self.follow_programs(&system);
                self.follow_persistence(&system);
                self.system = Arc::from(system);
            }
            Fact::Broker { board, change } => self.record_state_change(board, change, entry),
            Fact::Unreleased { board, client, packet_id, digest } => {
                let from = SessionKey { broker: Endpoint::Board(board), client };
                self.resends.set_digest(from, packet_id, Digest(digest));
            }
            Fact::BrokerCrashed { board, why } => {
                let broker = SessionKey::of_whole_broker(&Endpoint::Board(board.clone()));
                let how = why.lines().next().unwrap_or_default();
                self.causes.add(Cause::Crashed, &broker, || format!("at `{board}`, {how}"));
                Arc::make_mut(&mut self.totals).crashes.insert(board, why);
            }
            Fact::ConnectionLimit { board } => {
                self.refusals.limit_reached(&board, entry.at, &mut self.causes);
            }
            Fact::ProgramEdited { program } => {
                self.renew_interests(|ledger, name, session, _| {
                    *name == program && ledger.is_online(session)
                });
                let event = Event::Node { node: program, action: Action::Restart };
                self.follow(&Arc::new(Entry { event, ..Entry::clone(entry) }));
            }
            Fact::Successor { program, connection } => {
                if let Some(connection) = connection {
                    self.journeys.note_successor(connection, program.clone());
                    self.successor_connected(&program, connection);
                }
            }
            Fact::DiskErased { board } => self.erase_state(&board),
            Fact::LinesDropped { board, count } => {
                let total = Arc::make_mut(&mut self.totals).dropped_lines.entry(board).or_default();
                *total = total.saturating_add(count);
            }
            Fact::Unprocessed { program, count } => {
                let total = Arc::make_mut(&mut self.totals).unprocessed.entry(program).or_default();
                *total = total.saturating_add(count);
            }
            Fact::RelayGap { board, bridge, gap } => {
                let limit = match gap {
                    RelayGap::Message(_) => RumqttdLimit::RelayMessage,
                    RelayGap::Retained(_) => RumqttdLimit::RelayRetained,
                    RelayGap::Renewed(_) => RumqttdLimit::RelayRenewed,
                };
                let relay =
                    SessionKey { broker: Endpoint::Board(board), client: ClientId::new(&bridge) };
                let what = || format!("at the bridge `{bridge}`, {gap}");
                self.causes.add(Cause::Rumqttd(limit), &relay, what);
            }
            Fact::Attempts { cable, attempts } => {
                Arc::make_mut(&mut self.totals).attempts.insert(cable, attempts);
            }
            Fact::ClockJumped { ahead_ms } => self.wall_clock.add_jump(entry.at, ahead_ms),
            Fact::ReceiverClosed => self.unread.receiver_closed(entry),
            Fact::Forwarded { client, payload } => {
                if let Some(forwarded) = self.journeys.follow_forward(client.as_ref(), payload) {
                    self.publish_reached_client(&forwarded.entry, forwarded.delivery);
                }
            }
            Fact::Concluded(Conclusion { is_settled, breaches, notes }) => {
                let mut verdict = conclude(self, is_settled);
                verdict.add(
                    breaches.into_iter().map(|(kind, text)| Breach::without_entries(kind, text)),
                );
                // These begin with the lost states, which a reader wants to know first.
                let (causes, others): (Vec<_>, Vec<_>) =
                    notes.into_iter().partition(|note| matches!(note, Note::Cause(_)));
                verdict.notes = [causes, verdict.notes, others].concat();
                let account = self.concluded_account(is_settled);
                self.conclusion = Some((entry.number, Arc::new(verdict), Arc::new(account)));
            }
            // These concern at most `clients`, which has seen them above.
            Fact::Unknown(_)
            | Fact::Address { .. }
            | Fact::ClosedByClient { .. }
            | Fact::ProgramStarted { .. }
            | Fact::ProgramEnded { .. }
            | Fact::BrokerNotStarted { .. }
            | Fact::EditWaitExpired { .. }
            | Fact::Click { .. } => {}
        }
    }

    fn record_state_change(&mut self, board: HostName, change: StateChange, entry: &Arc<Entry>) {
        match change {
            StateChange::Restored(inventory) => self.broker_started(&board, &inventory, entry),
            StateChange::Copied(inventory) => self.state_copied(&board, &inventory, entry),
            StateChange::Stopped => {
                self.withdraw_inferred_wills(&board);
                self.broker_stopped(&board);
            }
            StateChange::SessionEnded(client) => {
                let broker = self.broker_of(&Endpoint::Board(board));
                self.end_session(&SessionKey { broker, client }, false);
            }
            StateChange::SessionLost(client) => {
                let broker = Endpoint::Board(board);
                self.lose_session_of_moved_client(&SessionKey { broker, client });
            }
            StateChange::SessionMoved(moved) => self.move_session(&Endpoint::Board(board), &moved),
            StateChange::Presubscribed { client, filters } => {
                let broker = Endpoint::Board(board);
                self.presubscribe(&SessionKey { broker, client }, &filters, entry.number);
            }
        }
    }

    /// An entry as it counts: a PUBLISH has not arrived if its receiver had closed the connection.
    pub(crate) fn as_received(&self, entry: &Arc<Entry>) -> Arc<Entry> {
        self.unread.as_received(entry)
    }

    /// The verdict with which the run has ended, if the trace has one.
    #[cfg(feature = "live")]
    pub fn final_verdict(&self) -> Option<Arc<Verdict>> {
        let (_, verdict, _) = self.conclusion.as_ref()?;
        Some(Arc::clone(verdict))
    }

    /// The account with which the run has ended, or else the present one.
    pub fn final_account(&self) -> Arc<Account> {
        match &self.conclusion {
            Some((.., account)) => Arc::clone(account),
            None => Arc::new(self.account()),
        }
    }

    /// The final verdict, if this entry has given it.
    pub(crate) fn verdict_given_by(&self, entry: &Entry) -> Option<Arc<Verdict>> {
        let (number, verdict, _) = self.conclusion.as_ref()?;
        if *number == entry.number { Some(Arc::clone(verdict)) } else { None }
    }
}
