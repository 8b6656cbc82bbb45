//! How each sensor and each part of a system (a board, a node or a cable) has changed over time.
//! The timeline shows it, and `reading` asks it what state a part had earlier.
//!
//! `History::record` fills a `Lane` for each from the trace, with changes such as "connected"
//! or "killed". Lanes reach further back than the trace, because they have no single messages. Each
//! lane forgets its oldest changes, so its memory is bounded.

mod absences;
pub(crate) mod attempts;
mod course;
mod numbers;
mod old_subscriptions;
pub(crate) mod readings;
pub mod requests;
mod retention;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use self::attempts::AttemptLog;
pub(crate) use self::numbers::{Numbers, NumbersByProgram};
use twinboard_configuration::system::System;
use twinboard_configuration::system::name::{CableName, HostName, NodeName};
use twinboard_messaging::broker::Event as BrokerEvent;
use twinboard_messaging::broker::event::DropReason;
use twinboard_messaging::cable::CableCommand;
use twinboard_messaging::mqtt::{ClientId, Packet};
use twinboard_messaging::program::fence::is_internal;
use twinboard_messaging::program::sensors::handover::OldSensors;
use twinboard_messaging::program::{Event as ProgramEvent, SensorName, SensorState};
use twinboard_messaging::standby;
use twinboard_messaging::text::shortened;

use self::old_subscriptions::OldSubscriptions;
use self::readings::Readings;
use self::requests::Requests;
use crate::trace::fact::Fact;
use crate::trace::{Connection, Endpoint, Entry, Event, PacketEvent};
use crate::verdict::ledger::Ledger;

/// How many changes a lane keeps.
pub const MAX_CHANGES: usize = 500;
/// In a full lane with more problems than this, a new problem replaces the oldest problem.
const MANY_PROBLEMS: usize = MAX_CHANGES / 10;
/// A sensor's value is shortened to this many characters.
const MAX_CHARS: usize = 200;
/// Problems of one part that follow each other within this time are one change.
const BURST: Duration = Duration::from_secs(1);

/// The changes of one sensor or part, oldest first.
pub(crate) type Lane = VecDeque<Change>;

static EMPTY: Lane = VecDeque::new();

/// One change in a lane.
#[derive(Debug, Clone)]
pub struct Change {
    pub at: Duration,
    /// The number of its entry in the trace.
    pub number: u64,
    pub what: ChangeKind,
}

/// What has changed.
#[derive(Debug, Clone)]
pub enum ChangeKind {
    /// The new state of a sensor (OK, KO, or `None` for unknown), and its value if that is more
    /// than OK or KO.
    Value(Option<bool>, Option<Arc<str>>),
    /// The part has connected to the broker of this board; `None` if its target is not a board of
    /// the system.
    Connected(Option<HostName>),
    Disconnected,
    /// A [successor](super::lab_view::Successor) has taken the place of a program, or has left it.
    Successor {
        has_come: bool,
    },
    /// A command that breaks or repairs the part.
    Command(Arc<Entry>),
    /// Something was lost or refused.
    Problem(Problem),
}

#[derive(Debug, Clone)]
pub enum Problem {
    /// A cable has lost a packet of this type. Only the name is kept, because its entry may be
    /// large.
    LostPacket(&'static str),
    /// A broker or a program has reported the problem in this entry.
    Reported(Arc<Entry>),
}

impl Change {
    pub(crate) fn has_value_of(&self, sensor: &SensorState) -> bool {
        let ChangeKind::Value(state, text) = &self.what else { return false };
        *state == sensor.state && *text == sensor.text
    }

    /// Why a broker has ended by itself or could not start, if that is this change.
    pub fn broker_failure(&self) -> Option<String> {
        let ChangeKind::Problem(Problem::Reported(entry)) = &self.what else { return None };
        Some(entry.event.broker_failure()?.1)
    }

    pub fn command(&self) -> Option<&Event> {
        match &self.what {
            ChangeKind::Command(entry) => Some(&entry.event),
            _ => None,
        }
    }
}

/// All lanes, and the other summaries of the trace. Each snapshot has a copy, which is cheap: it
/// shares all that has not changed since.
#[derive(Debug, Clone, Default)]
pub struct History {
    /// The number and the time of the first entry.
    pub start: Option<(u64, Duration)>,
    /// Whether any message but a fence has passed a cable.
    pub has_messages: bool,
    /// The last command that broke or repaired a part.
    pub last_command: Option<Arc<Entry>>,
    sensors: Arc<BTreeMap<(NodeName, SensorName), Arc<Lane>>>,
    /// The programs' sensors before the next edit, which may rename them.
    old_sensors: Arc<BTreeMap<NodeName, OldSensors>>,
    /// The lanes of boards, nodes and cables, by name. A board and its broker have one name,
    /// and so have a program or a bridge and its cable.
    parts: Arc<BTreeMap<Arc<str>, Arc<Lane>>>,
    /// The client ids and the numbers of the open connections of each program and bridge.
    connections: Arc<BTreeMap<Arc<str>, OpenConnections>>,
    numbers: NumbersByProgram,
    queued_topics: Arc<absences::QueuedTopics>,
    queued_states: Arc<absences::QueuedStates>,
    /// The failed attempts of bridges and programs to connect.
    pub attempts: AttemptLog,
    /// The last HTTP requests to brokers.
    pub requests: Arc<Requests>,
    /// The values that devices outside the system have published.
    pub readings: Arc<Readings>,
    /// The subscriptions that bridges would still have if mosquitto ran them.
    pub old_subscriptions: Arc<OldSubscriptions>,
    /// The number of the entry with which a program has last restarted for an edit.
    pub last_edit: u64,
    /// Whether the brokers have retained the last states of the programs.
    pub retention: retention::Retention,
    /// When a primary last answered the alive check of its standby, by the cable between them.
    alive_checks: Arc<BTreeMap<CableName, Duration>>,
}

impl History {
    /// What a program has shown of a sensor.
    pub fn sensor(&self, program: &NodeName, sensor: &SensorName) -> &Lane {
        self.sensors.get(&(program.clone(), sensor.clone())).map_or(&EMPTY, Arc::as_ref)
    }

    /// The changes of the board, node or cable with this name.
    pub fn part(&self, name: &str) -> &Lane {
        self.parts.get(name).map_or(&EMPTY, Arc::as_ref)
    }

    /// Whether the broker of a board has ever failed.
    pub fn has_failed(&self, board: &HostName) -> bool {
        self.part(board.as_str()).iter().any(|change| change.broker_failure().is_some())
    }

    /// The counted messages that have arrived at a program.
    pub fn numbers(&self, program: &NodeName) -> Option<&Numbers> {
        self.numbers.get(program)
    }

    pub fn last_alive_check(&self, cable: &str) -> Option<Duration> {
        self.alive_checks.get(&CableName::new(cable)).copied()
    }

    pub(super) fn requests_mut(&mut self) -> &mut Requests {
        Arc::make_mut(&mut self.requests)
    }

    /// The commands to all parts, oldest first.
    pub fn commands(&self) -> Vec<&Arc<Entry>> {
        let changes = self.parts.values().flat_map(|lane| lane.iter());
        let commands = changes.filter_map(|change| match &change.what {
            ChangeKind::Command(entry) => Some(entry),
            _ => None,
        });
        let mut commands: Vec<_> = commands.collect();
        commands.sort_by_key(|entry| entry.number);
        commands
    }

    /// Adapts the history to the displays and the bridges of the system that runs now.
    pub(super) fn follow_system(&mut self, system: &System, ledger: &Ledger) {
        Arc::make_mut(&mut self.old_subscriptions).follow(system);
        Arc::make_mut(&mut self.queued_states).follow_system(system);
        self.follow_renamed_sensors(system);
        self.forget_removed_sensors(system, ledger.now());
        self.retention.follow_system(system, ledger.now());
        self.readings = Arc::new(self.readings.of(system, ledger));
    }

    /// A renamed sensor keeps its lane.
    fn follow_renamed_sensors(&mut self, system: &System) {
        let mut moved = Vec::new();
        let mut old_sensors = BTreeMap::new();
        for (_, name, program) in system.programs() {
            let renamed = self.old_sensors.get(name).map(|old| old.renamed(&program.setup));
            for (before, after) in renamed.unwrap_or_default() {
                if let Some(lane) = self.sensors.get(&(name.clone(), before.clone())) {
                    moved.push(((name.clone(), after.clone()), Arc::clone(lane)));
                }
            }
            old_sensors.insert(name.clone(), OldSensors::of(&program.setup));
        }
        Arc::make_mut(&mut self.sensors).extend(moved);
        self.old_sensors = Arc::new(old_sensors);
    }

    /// A sensor that is added again, alone or with its board, begins anew, and has not lost the state
    /// of the removed one.
    fn forget_removed_sensors(&mut self, system: &System, now: Duration) {
        let mut present = BTreeSet::new();
        for (_, name, program) in system.programs() {
            present.extend(program.setup.facts.sensors.iter().map(|(sensor, _)| (name, sensor)));
        }
        for ((program, sensor), lane) in Arc::make_mut(&mut self.sensors) {
            if !present.contains(&(program, sensor)) {
                let number = lane.back().map_or(0, |last| last.number);
                let removal = Change { at: now, number, what: ChangeKind::Value(None, None) };
                *lane = Arc::new(Lane::from([removal]));
            }
        }
    }

    /// Adds an entry of the trace to the lanes that it concerns. The ledger must have recorded it.
    pub(super) fn record(&mut self, entry: &Arc<Entry>, ledger: &Ledger) {
        // A fresh start, with empty brokers, begins a new history.
        if matches!(entry.event, Event::Fresh) {
            *self = Self {
                readings: Arc::new(self.readings.forgotten()),
                old_subscriptions: Arc::clone(&self.old_subscriptions),
                retention: self.retention.forgotten(),
                queued_states: Arc::new(self.queued_states.forgotten()),
                old_sensors: Arc::clone(&self.old_sensors),
                ..Self::default()
            };
        }
        self.start.get_or_insert((entry.number, entry.at));
        self.attempts.record(entry);
        self.retention.record(entry);
        Readings::record(&mut self.readings, entry, ledger);
        match &entry.event {
            Event::Packet(packet) => {
                if self.requests.concerns(packet) {
                    let peer = ledger.clients.address(packet.connection.number);
                    self.requests_mut().record(entry, packet, peer);
                }
                self.record_packet(entry, packet);
                self.record_arrival(entry, packet, ledger);
            }
            Event::Program { program, event: ProgramEvent::Sensor { sensor, state, value } } => {
                let text = value.as_deref().map(|text| shortened(text, MAX_CHARS).into());
                let lane =
                    Arc::make_mut(&mut self.sensors).entry((program.clone(), sensor.clone()));
                push(lane.or_default(), entry, ChangeKind::Value(*state, text));
            }
            Event::ConnectionEnded { connection, .. } => {
                self.record_connection_end(entry, connection);
            }
            // In slow motion, each packet is released by a command.
            Event::Cable { command: CableCommand::Release { .. }, .. } => {}
            event if event.is_command() => {
                self.last_command = Some(Arc::clone(entry));
                if let Some(action) = event.action_text() {
                    self.add(action.subject, entry, ChangeKind::Command(Arc::clone(entry)));
                }
            }
            Event::Program {
                program,
                event: ProgramEvent::Ignored { .. } | ProgramEvent::Odd { .. },
            } => {
                self.add_problem(program.as_str(), entry, Problem::Reported(Arc::clone(entry)));
            }
            // The timeline shows whether a broker is primary or standby now, so these events are
            // kept even within a burst.
            Event::Broker { board, event: BrokerEvent::Standby { .. } } => {
                self.add(
                    board.as_str(),
                    entry,
                    ChangeKind::Problem(Problem::Reported(Arc::clone(entry))),
                );
            }
            Event::Fact(fact) if matches!(**fact, Fact::ProgramEdited { .. }) => {
                self.last_edit = entry.number;
            }
            Event::Fact(fact) => {
                if let Fact::Successor { program, connection } = &**fact {
                    let has_come = connection.is_some();
                    self.add(program.as_str(), entry, ChangeKind::Successor { has_come });
                }
                if let Some((board, _)) = entry.event.broker_failure() {
                    let problem = Problem::Reported(Arc::clone(entry));
                    self.add(board.as_str(), entry, ChangeKind::Problem(problem));
                }
            }
            // A switched disk has ended the session, as the user was told.
            Event::Broker { event: BrokerEvent::RemoteForgot { in_flight: 0, .. }, .. }
                if ledger.totals.are_sessions_kept_since_switch => {}
            Event::Broker { event, .. } if !is_problem(event) => {}
            Event::Broker { board, .. } | Event::EngineDrops { board, .. } => {
                self.add_problem(board.as_str(), entry, Problem::Reported(Arc::clone(entry)));
            }
            _ => {}
        }
    }

    /// A program or a bridge counts as disconnected when its last open connection ends.
    fn record_connection_end(&mut self, entry: &Entry, connection: &Connection) {
        let cable = connection.cable.as_str();
        if self.requests.is_open(connection.number) {
            self.requests_mut().close(connection.number);
        }
        let newest = self.connections.get(cable).and_then(|open| open.get(&connection.client));
        if newest == Some(&connection.number)
            && let Some(open) = Arc::make_mut(&mut self.connections).get_mut(cable)
        {
            open.remove(&connection.client);
            if open.is_empty() {
                self.add(cable, entry, ChangeKind::Disconnected);
            }
        }
    }

    /// Notes what a packet shows: a loss, a message, a standby's alive check, or a new connection.
    fn record_packet(&mut self, entry: &Entry, packet: &PacketEvent) {
        let Connection { cable, number, dialer, target, client, .. } = &*packet.connection;
        match packet.packet() {
            Some(lost) if !packet.outcome.arrived() && !lost.kind().is_ping() => {
                self.add_problem(cable.as_str(), entry, Problem::LostPacket(lost.name()));
            }
            Some(Packet::Publish(_)) => {
                self.has_messages |= packet.message().is_some();
                self.numbers.record(entry.at, packet);
            }
            Some(Packet::PingResp)
                if packet.outcome.arrived() && client.as_ref().is_some_and(standby::is_link) =>
            {
                Arc::make_mut(&mut self.alive_checks).insert(cable.clone(), entry.at);
            }
            Some(Packet::ConnAck(answer))
                if packet.outcome.arrived()
                    && !self.requests.has_one_request(*number)
                    && !self.is_retained_query(&packet.connection)
                    && !answer.reason.is_error()
                    && matches!(dialer, Endpoint::Board(_) | Endpoint::Program(_)) =>
            {
                let open = Arc::make_mut(&mut self.connections).entry(cable.as_str().into());
                open.or_default().insert(packet.connection.client.clone(), *number);
                self.add(cable.as_str(), entry, ChangeKind::Connected(target.as_board().cloned()));
                if self.old_subscriptions.has_bridge(cable) {
                    Arc::make_mut(&mut self.old_subscriptions).record_connection(
                        cable,
                        answer.session_present,
                        entry.number,
                    );
                }
            }
            _ => {}
        }
    }

    /// Whether a connected program or relay only reads retained messages on this second connection.
    fn is_retained_query(&self, connection: &Connection) -> bool {
        let Some(client) = &connection.client else { return false };
        let Some(owner) = client.as_str().strip_suffix(ClientId::RETAINED_SUFFIX) else {
            return false;
        };
        let open = self.connections.get(connection.cable.as_str());
        open.is_some_and(|open| open.contains_key(&Some(ClientId::new(owner))))
    }

    /// Adds a problem to a lane, unless it follows another one within [`BURST`].
    fn add_problem(&mut self, part: &str, entry: &Entry, problem: Problem) {
        let is_burst = self.part(part).back().is_some_and(|last| {
            matches!(last.what, ChangeKind::Problem(_)) && entry.at < last.at + BURST
        });
        if !is_burst {
            self.add(part, entry, ChangeKind::Problem(problem));
        }
    }

    fn add(&mut self, part: &str, entry: &Entry, what: ChangeKind) {
        push(Arc::make_mut(&mut self.parts).entry(part.into()).or_default(), entry, what);
    }
}

/// The number of the newest open connection of each client id.
type OpenConnections = BTreeMap<Option<ClientId>, u64>;

/// Appends a change to a lane. A full lane forgets an old change first.
fn push(lane: &mut Arc<Lane>, entry: &Entry, what: ChangeKind) {
    let lane = Arc::make_mut(lane);
    if lane.len() == MAX_CHANGES {
        // Many problems must not take the place of the changes that say what state the part is in.
        let is_problem = |change: &Change| matches!(change.what, ChangeKind::Problem(_));
        let has_many_problems = matches!(what, ChangeKind::Problem(_))
            && lane.iter().filter(|change| is_problem(change)).count() > MANY_PROBLEMS;
        let forgotten =
            if has_many_problems { lane.iter().position(is_problem).unwrap_or(0) } else { 0 };
        lane.remove(forgotten);
    }
    lane.push_back(Change { at: entry.at, number: entry.number, what });
}

/// Whether a broker's event is a loss or a refusal that its lane should show.
fn is_problem(event: &BrokerEvent) -> bool {
    match event {
        BrokerEvent::Dropped { topic, reason, .. } => {
            !is_internal(topic) || *reason == DropReason::ReservedTopic
        }
        BrokerEvent::Refused { .. }
        | BrokerEvent::SessionExpired { .. }
        | BrokerEvent::SessionLost { .. }
        | BrokerEvent::NodeQueueLost { .. }
        | BrokerEvent::TooSlow { .. }
        | BrokerEvent::RemoteForgot { .. }
        | BrokerEvent::SubscriptionRefused { .. }
        | BrokerEvent::StoreFails { .. } => true,
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use twinboard_configuration::system::{Action, CableName};
    use twinboard_messaging::cable::Direction;

    use super::*;
    use crate::trace::{CableEnds, ObservedPacket, TraceBuilder};

    #[test]
    fn a_program_is_connected_until_its_last_connection_ends() {
        let ends = CableEnds::new(
            CableName::new("monitor"),
            Some(Endpoint::Program(NodeName::new("monitor"))),
            Endpoint::Board(HostName::new("board")),
        );
        let mut builder = TraceBuilder::default();
        let mut history = History::default();
        let mut is_connected_after = |event: Option<Event>| {
            let entry = Entry { number: 0, at: Duration::ZERO, event: event.expect("an event") };
            history.record(&Arc::new(entry), &Ledger::default());
            history
                .part("monitor")
                .back()
                .is_some_and(|last| matches!(last.what, ChangeKind::Connected(_)))
        };
        for (number, client) in [(1, "a"), (2, "b")] {
            builder.connection_opened(number, &ends, "peer".to_owned());
            // A CONNECT with this client id, and then its CONNACK.
            let connect = format!("\x10\x0d\0\x04MQTT\x04\x02\0\0\0\x01{client}");
            for (direction, bytes) in
                [(Direction::Out, connect.into()), (Direction::In, "\x20\x02\0\0".into())]
            {
                is_connected_after(
                    builder
                        .packet(number, ObservedPacket::arrived(direction, Duration::ZERO, bytes)),
                );
            }
        }
        assert!(is_connected_after(builder.connection_closed(2, String::new())));
        assert!(!is_connected_after(builder.connection_closed(1, String::new())));
    }

    #[test]
    fn days_of_changes_take_bounded_memory_and_a_copy_stays_as_it_was() {
        let mut history = History::default();
        let mut copy = History::default();
        let program = NodeName::new("board");
        let sensor = SensorName::from("air");
        for number in 0..3 * 86_400 / 10 {
            let value = Some(number.to_string().repeat(100));
            let measured = ProgramEvent::Sensor { sensor: sensor.clone(), state: None, value };
            for event in [
                Event::Program { program: program.clone(), event: measured },
                Event::Node { node: program.clone(), action: Action::Restart },
                Event::Cable { cable: CableName::new("bridge"), command: CableCommand::Mend },
            ] {
                history.record(
                    &Arc::new(Entry { number, at: Duration::from_secs(10 * number), event }),
                    &Ledger::default(),
                );
            }
            if number == 9 {
                copy = history.clone();
            }
        }
        let lane = history.sensor(&program, &sensor);
        assert_eq!((lane.len(), history.commands().len()), (MAX_CHANGES, 2 * MAX_CHANGES));
        let last = lane.back().expect("a change");
        assert_eq!(last.at, Duration::from_secs(3 * 86_400 - 10));
        assert_matches!(&last.what, ChangeKind::Value(_, Some(text)) if text.chars().count() <= MAX_CHARS + 1);
        assert_eq!(copy.sensor(&program, &sensor).len(), 10);
    }
}
