//! What both worlds record, and from which they make their snapshots. Each event becomes an entry
//! of the trace, and goes to the ledger.
//!
//! While a world runs, its verdict is preliminary. The final one also checks what the brokers
//! retain and what the programs show.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use time::OffsetDateTime;
use twinboard_configuration::conf::Engine;
use twinboard_configuration::conf::rumqttd::WITH_JOURNAL;
use twinboard_configuration::system::NodeName;
use twinboard_configuration::system::System;
use twinboard_configuration::system::name::{CableName, HostName};
use twinboard_messaging::broker::status::Role;
use twinboard_messaging::cable::CableCommand;
use twinboard_messaging::mqtt::Packet;
use twinboard_messaging::program::sensors::handover::Handover;
use twinboard_messaging::program::{ProgramState, Setup};
use twinboard_messaging::text::joined;

use super::commands::membership::Membership;
use super::console::Transcript;
use super::reading::loss_text;
use super::snapshot::{LabView, NodeView, Snapshot};
use super::view::{self, HostInfo};
use crate::trace::fact::{Conclusion, Fact, SystemFacts};
use crate::trace::{Endpoint, Entry, Event, Trace, TraceBuilder};
use crate::verdict::account::Account;
use crate::verdict::journey::Journeys;
use crate::verdict::ledger::Ledger;
use crate::verdict::{
    Breach, Cause, Diagnosis, Note, RetainedTopics, Verdict, disagreements, judge, stale_retained,
};
use crate::world::history::History;
use crate::world::observed::ObservedConnections;
use crate::world::reading::consistency;

/// The limit of the loop protection, unless the scenario sets `fuse`: how often a message may come
/// back to a broker before the bridge that brings it is cut.
const DEFAULT_FUSE: u32 = 20;

/// The account searches for each message that is on its way and does not rest. With more than this
/// number, it is renewed less often, so that it takes a small and steady part of the time.
const LONG_QUEUE: u32 = 1_000;
const PAUSE_PER_MESSAGE: Duration = Duration::from_micros(300);

/// The boards whose brokers must keep their retained messages through any restart. A broker that
/// imitates mosquitto may lose what it has not saved yet.
fn durable_boards(snapshot: &Snapshot) -> BTreeSet<&HostName> {
    let like_mosquitto: BTreeSet<_> = snapshot
        .system
        .brokers()
        .filter(|(.., broker)| broker.settings.limits.like_mosquitto)
        .map(|(_, host, _)| &host.name)
        .collect();
    let durable = snapshot.brokers().filter(|(host, broker)| {
        broker.persistent && broker.reports_status && !like_mosquitto.contains(&host.name)
    });
    durable.map(|(host, _)| &host.name).collect()
}

/// Says which results are not those of rumqttd alone, and which lines it has ignored.
fn rumqttd_notes(system: &System) -> Vec<String> {
    let mut notes = Vec::new();
    let with_journal = system.brokers().filter(|(.., broker)| broker.has_journal());
    let boards: Vec<_> = with_journal.map(|(_, host, _)| format!("`{}`", host.name)).collect();
    if !boards.is_empty() {
        let boards = joined(boards, "and");
        notes.push(format!(
            "{boards} ran {WITH_JOURNAL}, which saves its state and does its handshakes"
        ));
    }
    for (.., broker) in system.brokers().filter(|(.., broker)| broker.engine == Engine::Rumqttd) {
        notes.extend(broker.short_warnings().map(str::to_owned));
    }
    notes
}

/// How much a world remembers. The handler of its entries gets all of them in both cases.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Memory {
    #[default]
    History,
    /// Only the present states and connections, so that it can run for months on a small machine.
    /// Its snapshots have no entries, and their verdict means nothing.
    Present,
}

/// The trace of a world, and all that is derived from it.
#[derive(Debug, Clone, Default)]
pub(super) struct WorldRecord {
    pub(super) memory: Memory,
    /// Only the last entries.
    pub(super) trace: Trace,
    pub(super) trace_builder: TraceBuilder,
    pub(super) ledger: Ledger,
    /// For brokers that report no status.
    pub(super) observed: ObservedConnections,
    pub(super) history: History,
    /// For the edited programs that are about to start.
    pub(super) handovers: BTreeMap<NodeName, Handover>,
    /// What each program of the dual board was and showed before edits removed sensors from it. Only
    /// *Undo* brings the same sensors back, because *Add sensor* takes a new number.
    pub(super) before_removals: BTreeMap<NodeName, Vec<(Setup, ProgramState)>>,
    pub(super) console: Transcript,
    /// The user names of all CONNECT packets, any of which may be a token.
    user_names: Arc<BTreeSet<String>>,
    /// The first topics and filters of all packets. An argument of a command may be one of them.
    first_topics: Arc<BTreeSet<String>>,
    pub(super) membership: Membership,
    /// Those of `causes` that are present mistakes of the user's own clients, the newest first.
    mistakes: Arc<[Diagnosis]>,
    /// All diagnoses of the ledger at the last verdict.
    causes: Arc<[Diagnosis]>,
    verdict: Arc<Verdict>,
    account: Arc<Account>,
    /// The account is renewed with the verdict, but not before this time.
    account_due: Duration,
    is_account_behind: bool,
    /// The number of the newest entry that the verdict covers.
    judged: u64,
    /// A final verdict stands until [`WorldRecord::reopen_verdict`].
    is_final: bool,
    /// The last loop for which a bridge was cut, in words.
    pub(super) found_loop: Option<Arc<str>>,
    /// The bridges that are cut because of a loop, each with the note that says so.
    pub(super) loop_cuts: BTreeMap<CableName, Arc<str>>,
    /// Why the last command failed.
    pub(super) last_error: Option<String>,
    /// Why the goal of the last command was not reached.
    pub(super) why_not_done: Option<String>,
    /// How many commands were carried out or failed.
    pub(super) commands_done: u64,
    /// Sentences about ports that are not those of the conf files.
    pub(super) port_notes: Vec<String>,
}

impl WorldRecord {
    /// Notes which system runs now. Returns the event that tells the trace of it.
    #[must_use]
    pub(super) fn follow_system(&mut self, system: &System) -> Event {
        self.history.follow_system(system, &self.ledger);
        self.membership.follow_system(system);
        Fact::System(Box::new(SystemFacts::of(system))).into()
    }

    /// Adds an event to the trace and the ledger.
    pub(super) fn add(&mut self, at: Duration, event: Event) -> Arc<Entry> {
        match &event {
            Event::Packet(packet) => self.observed.packet(at, packet),
            Event::Fresh => self.loop_cuts.clear(),
            Event::Cable { cable, command: CableCommand::Mend } => {
                self.loop_cuts.remove(cable);
            }
            Event::ConnectionEnded { connection, .. } => {
                self.observed.connection_closed(connection.number);
            }
            _ => {}
        }
        self.membership.record(&event);
        if self.memory == Memory::Present {
            let entry = self.trace.numbered(at, event);
            self.ledger.follow_connections(&entry);
            return entry;
        }
        if let Event::Packet(packet) = &event
            && let Some(packet) = packet.packet()
        {
            self.note_names_in(packet);
        }
        let entry = self.trace.add(at, event);
        self.ledger.record(&entry);
        self.history.record(&entry, &self.ledger);
        self.console.record(&self.ledger.as_received(&entry), &self.ledger);
        if let Some(verdict) = self.ledger.verdict_given_by(&entry) {
            self.set_verdict(verdict);
            self.account = self.ledger.final_account();
            self.is_final = true;
        }
        entry
    }

    /// Notes what [`Snapshot::secrets`] must know about a packet.
    fn note_names_in(&mut self, packet: &Packet) {
        match packet {
            Packet::Connect(connect) => {
                if let Some(name) = &connect.username
                    && !self.user_names.contains(name)
                {
                    Arc::make_mut(&mut self.user_names).insert(name.clone());
                }
                if let Some(will) = &connect.will {
                    self.note_topic(will.message.topic.as_str());
                }
            }
            Packet::Publish(publish) => self.note_topic(publish.topic.as_str()),
            Packet::Subscribe(subscribe) => {
                for (filter, _) in &subscribe.filters {
                    self.note_topic(filter.as_str());
                }
            }
            _ => {}
        }
    }

    fn note_topic(&mut self, topic: &str) {
        const MAX_TOPICS: usize = 1_000;
        if self.first_topics.len() < MAX_TOPICS && !self.first_topics.contains(topic) {
            Arc::make_mut(&mut self.first_topics).insert(topic.to_owned());
        }
    }

    /// Whether the trace has entries that the verdict does not cover, or time decides about a
    /// message on its way or about a client's mistake. A final verdict is never stale.
    pub(super) fn is_verdict_stale(&self) -> bool {
        let is_under_way = self.verdict.counts.under_way > 0
            || self.is_account_behind
            || self.ledger.is_account_undecided();
        let is_waiting = self.ledger.clients.is_waiting(self.ledger.now());
        self.has_unjudged_entries() || (!self.is_final && (is_under_way || is_waiting))
    }

    /// Whether the trace has entries that a preliminary verdict does not cover yet.
    pub(super) fn has_unjudged_entries(&self) -> bool {
        !self.is_final && self.judged != self.trace.last_number()
    }

    /// Allows a new verdict after a final one. Needed after each command.
    pub(super) fn reopen_verdict(&mut self) {
        self.is_final = false;
    }

    pub(super) fn verdict(&self) -> Arc<Verdict> {
        Arc::clone(&self.verdict)
    }

    /// Gives a preliminary verdict on everything so far. All packets until `known_until` are in the
    /// trace.
    pub(super) fn judge(&mut self, known_until: Duration) {
        self.judge_without_account(known_until);
        let open = self.ledger.open_messages();
        self.is_account_behind = open > LONG_QUEUE && known_until < self.account_due;
        if !self.is_account_behind {
            self.account = Arc::new(self.ledger.account());
            self.account_due = known_until + PAUSE_PER_MESSAGE * open;
        }
    }

    /// The same, but the account is left for the next call of [`Self::judge`].
    pub(super) fn judge_without_account(&mut self, known_until: Duration) {
        self.ledger.advance_time(known_until);
        self.ledger.rest_messages();
        self.set_verdict(Arc::new(judge(&self.ledger, false)));
        self.is_account_behind = true;
    }

    /// Whether a script reads what has become of single messages: for its report, or to print the
    /// output of the console.
    pub(super) fn has_reader_of_messages(&self) -> bool {
        self.is_final || !self.console.runs().is_empty()
    }

    /// The event that gives the final verdict on everything so far. That verdict stands until the
    /// next command, so that its reader gets it even if more entries come. `inspection` is what the
    /// brokers retain, `snapshot` what the programs show.
    #[must_use]
    pub(super) fn conclusion(&mut self, inspection: &RetainedTopics, snapshot: &Snapshot) -> Event {
        self.ledger.advance_time(snapshot.now);
        // What a cable holds has not arrived yet, but is not lost.
        let is_settled = snapshot.cables.iter().all(|cable| cable.held.is_empty());
        let (breaches, notes) = self.compare(inspection, snapshot);
        let lost_states = loss_text::notes(snapshot).into_iter().map(Note::Cause);
        let mut notes: Vec<_> = lost_states.chain(notes.into_iter().map(Note::Other)).collect();
        let breaches =
            breaches.into_iter().map(|breach| (breach.kind, breach.description)).collect();
        notes.extend(super::reading::advice::missing_rules(snapshot).into_iter().map(Note::Cause));
        let remarks = snapshot.programs().flat_map(|(_, program)| snapshot.remarks_on(program));
        notes.extend(remarks.map(Note::cause));
        notes.extend(snapshot.connection_causes(&self.ledger.diagnoses()).iter().map(Note::cause));
        // The snapshot's account may be older than its programs' numbers.
        if self.ledger.keeps_account() && !snapshot.unpublished_numbers(&self.account).is_empty() {
            let unpublished = snapshot.unpublished_numbers(&self.ledger.account());
            notes.extend(unpublished.iter().map(|numbers| Note::cause(numbers.sentence())));
        }
        notes.extend(rumqttd_notes(&snapshot.system).into_iter().map(Note::Other));
        Fact::Concluded(Conclusion { is_settled, breaches, notes }).into()
    }

    /// What [`Self::conclusion`] would find besides the packets, as far as a snapshot shows it.
    pub(super) fn inspect(&self, snapshot: &Snapshot) -> Vec<Breach> {
        let is_at_rest = consistency::is_at_rest(snapshot);
        // Retained messages can be compared only while no message is under way, and only at brokers
        // that serve clients and report what they hold.
        let brokers = snapshot.brokers().filter(|(_, broker)| {
            is_at_rest
                && broker.reports_status
                && !matches!(broker.role, Some(Role::Standby { .. } | Role::Waiting))
        });
        let retained = brokers.filter_map(|(host, broker)| {
            let messages = broker.retained.iter().filter(|message| !message.topic.is_dollar());
            let messages: BTreeMap<_, _> =
                messages.map(|message| (message.topic.clone(), message.payload.clone())).collect();
            // A snapshot has only some of many retained messages.
            if messages.len() != broker.counts.retained {
                return None;
            }
            Some((Endpoint::Board(host.name.clone()), messages))
        });
        self.compare(&retained.collect(), snapshot).0
    }

    /// Compares the trace with what the brokers retain and the programs show. Returns the breaches,
    /// and notes.
    fn compare(
        &self,
        inspection: &RetainedTopics,
        snapshot: &Snapshot,
    ) -> (Vec<Breach>, Vec<String>) {
        if !self.ledger.saw_all_packets() {
            // A missed packet may be the reason for what these checks would find.
            return (Vec::new(), Vec::new());
        }
        let inspection = inspection
            .iter()
            .map(|(broker, topics)| (self.ledger.broker_of(broker), topics.clone()));
        let inspection = &inspection.collect::<RetainedTopics>();
        let (mut breaches, notes) = disagreements(&self.ledger, inspection);
        let durable = durable_boards(snapshot);
        let is_durable =
            |broker: &Endpoint| broker.as_board().is_some_and(|board| durable.contains(board));
        breaches.extend(stale_retained(&self.ledger, inspection, is_durable));
        breaches.extend(consistency::check_programs(&self.ledger, snapshot));
        (breaches, notes)
    }

    /// A snapshot as a simulated world has it. The live world then fills in its own fields.
    pub(super) fn snapshot(
        &self,
        system: &Arc<System>,
        now: Duration,
        hosts: &[HostInfo],
        (cables, held): view::Cables,
        journeys: Journeys,
    ) -> Snapshot {
        let mut host_views = view::hosts(system, hosts, &cables, &self.observed);
        for node in host_views.iter_mut().flat_map(|host| &mut host.nodes) {
            if let NodeView::Program(program) = node {
                self.history.correct_origins(&program.name, &mut program.state);
            }
        }
        Snapshot {
            system: Arc::clone(system),
            epoch: OffsetDateTime::UNIX_EPOCH,
            now,
            data: PathBuf::new(),
            hosts: host_views,
            cables,
            entries: self.ledger.entries().clone(),
            trace: self.trace.notable_entries(),
            verdict: self.verdict(),
            found_loop: self.found_loop.clone(),
            archived_states: Vec::new(),
            last_error: self.last_error.clone(),
            commands_done: self.commands_done,
            run_status: None,
            lab: LabView {
                user_names: Arc::clone(&self.user_names),
                first_topics: Arc::clone(&self.first_topics),
                notes: self.port_notes.clone(),
                topics: view::topics(system, hosts),
                history: self.history.clone(),
                journeys,
                account: Arc::clone(&self.account),
                loop_cuts: self.loop_cuts.clone(),
                held,
                breaches: Vec::new(),
                clients: self.ledger.clients.iter().cloned().collect(),
                successors: BTreeMap::new(),
                offline_successors: Vec::new(),
                mistakes: Arc::clone(&self.mistakes),
                causes: Arc::clone(&self.causes),
                totals: Arc::clone(&self.ledger.totals),
                forwarded: self.observed.forwarded(),
                console: self.console.runs(),
                why_not_done: self.why_not_done.clone(),
                wall_clock: self.ledger.wall_clock.clone(),
                live: None,
            },
        }
    }

    /// Keeps a new verdict, and renews the diagnoses: the likely causes of what has gone wrong.
    fn set_verdict(&mut self, verdict: Arc<Verdict>) {
        self.causes = self.ledger.diagnoses().into();
        let diagnoses = self.causes.iter().cloned();
        // A built-in program also ignores its own old message, after the user has changed its
        // sensors.
        let is_users = |diagnosis: &Diagnosis| {
            diagnosis.cause != Cause::Ignored
                || self.ledger.clients.iter().any(|client| client.session == diagnosis.session)
        };
        let mistakes = diagnoses
            .filter(|diagnosis| diagnosis.cause.is_client_mistake() && !diagnosis.is_outdated);
        let mut mistakes: Vec<_> = mistakes.filter(is_users).collect();
        // One that goes on keeps its place, so that two of them do not take turns.
        mistakes.sort_by_cached_key(|new| {
            self.mistakes
                .iter()
                .position(|old| old.cause == new.cause && old.session == new.session)
        });
        self.mistakes = mistakes.into();
        self.verdict = verdict;
        self.judged = self.trace.last_number();
    }

    /// The cable of a bridge that must be cut, because a message has come back over it too often,
    /// and the note that says so. `fuse` is the system's limit for how often a message may come
    /// back.
    pub(super) fn bridge_to_cut(&mut self, fuse: Option<u32>) -> Option<(CableName, Arc<str>)> {
        let most = fuse.unwrap_or(DEFAULT_FUSE);
        let (cable, topic, passes) = self.ledger.take_return()?;
        if passes <= most {
            return None;
        }
        let note =
            format!("loop protection cuts {cable}: a message on {topic} came back {most} times");
        Some((cable.clone(), note.into()))
    }
}
