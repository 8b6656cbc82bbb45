//! Starts the [live world](super), sets up its nodes, and has its main loop.
//!
//! ```text
//! Request --> thread "world" (a tokio runtime)                         --> Snapshot
//!               World: hosts -- programs (a driver each)
//!                        |
//!             thread "board", one per host: broker (owner task, store thread), cables
//! ```
//!
//! One task owns the world and carries out one request after the other. Brokers, programs and
//! cables report to it over channels.

mod backend;
mod balancer;
mod bridge_state;
mod broker;
mod cables;
mod command;
pub mod data;
mod ends;
mod host;
mod host_thread;
mod last_states;
mod own_programs;
mod ports;
mod private_port;
mod probe;
mod program;
mod remote_client;
mod reports;
mod requests;
mod rumqttd_relay;
#[cfg(test)]
mod tests;
mod trial_steps;
mod view;
mod waiting_counter;

pub use self::broker::seed;
pub use self::ports::PortChoice;

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::thread;
use std::time::Duration;

use crossbeam_channel::{Receiver, bounded};
use parking_lot::Mutex;
use time::{OffsetDateTime, UtcOffset};
use tokio::sync::mpsc;
use tokio::time::{Instant, MissedTickBehavior, interval, sleep_until};
use twinboard_configuration::system::{Command, HostName, NodeIndex, NodeName, System, Target};
use twinboard_messaging::mqtt::ClientId;
use twinboard_messaging::net::JumpDetector;
use twinboard_messaging::net::{Clock, ConnectionCounter};
use twinboard_messaging::program::sensors::heartbeat::UnreadSensors;

use self::cables::ObserverFactory;
use self::data::last_use::LastUse;
use self::data::{Data, FolderLock};
use self::host::{Host, LiveNode};
use self::host_thread::HostThread;
use self::last_states::LastStatesFile;
use self::ports::PublicPorts;
use self::reports::{ReportSender, WorldReport};
use super::Memory;
use super::backend::WorldBackend;
use super::commands::membership::{ANNOUNCE_EVERY, announce_members};
use super::commands::{execute, start_everything, stop_everything};
use super::lab_view::HttpAnswer;
use super::record::WorldRecord;
use super::request::{Launch, MAX_WAITING_REQUESTS, Request};
use super::running::RunningWorld;
use super::snapshot::Snapshot;
use super::stored_data::{StartNote, Unassigned};
use crate::engine::rumqttd;
use crate::trace::{BridgeFacts, EntryHandler, Event};
use crate::verdict::Breach;
use crate::world::snapshot_sender::SnapshotSender;

/// The time between two snapshots: windows paint again for each.
const SNAPSHOT_EVERY: Duration = Duration::from_millis(30);

/// The first snapshot after a command waits this long, so that it has the reaction of a program.
/// Otherwise the windows would paint a frame without news before they show a click.
const REACTION_TIME: Duration = Duration::from_millis(5);

/// The time between two looks at the reports. To wake the world for each report would cost more
/// than to carry a packet.
const LOOK_EVERY: Duration = Duration::from_millis(1);

/// The time between two checks for nodes that have ended by themselves. Nothing reliably reports
/// such an end: a process closes its output before it can be waited for, and a task that panics
/// says nothing.
const CHECK_ENDS_EVERY: Duration = Duration::from_millis(200);

/// This many reports are recorded before commands and snapshots have their turn.
const MAX_REPORT_BATCH: usize = 5_000;

/// How a live world runs.
pub struct Options {
    /// Where its state is stored.
    pub data: Data,
    /// The local offset from UTC. A program can read it only before it has threads.
    pub offset: UtcOffset,
    /// The executable of this program. It also runs rumqttd.
    pub program_path: PathBuf,
    /// Called after each new snapshot. Must not block.
    pub changed: Box<dyn Fn() + Send>,
    /// Called with every entry of the trace.
    pub entries: Option<EntryHandler>,
    /// Which ports the brokers get.
    pub ports: PortChoice,
    /// Where the user's own programs run; by default, in the working folder.
    pub folder: Option<PathBuf>,
    /// Whether the user has allowed the commands and plugins that the system has now.
    pub allows_commands: bool,
    /// Whether each connection from this machine belongs to the system's only command.
    pub has_one_client: bool,
    /// This machine's addresses in its networks.
    pub network: fn() -> Vec<IpAddr>,
    pub rumqttd: rumqttd::Purpose,
    /// For the Lab: the lock of its data folder. The world holds it, because *Save as* leads to
    /// another folder, and notes there how the windows use it.
    pub lock: Option<FolderLock>,
    pub start_notes: Vec<StartNote>,
    pub unassigned: Vec<Unassigned>,
    pub memory: Memory,
    /// Set if the world has only the one program of a real machine.
    pub unread_sensors: Option<Arc<Mutex<UnreadSensors>>>,
}

impl Options {
    /// The ports of the config files, no callbacks, and no consent to commands.
    pub fn new(data: Data, program_path: PathBuf, offset: UtcOffset) -> Self {
        Self {
            data,
            offset,
            program_path,
            changed: Box::new(|| {}),
            entries: None,
            ports: PortChoice::Conf,
            folder: None,
            allows_commands: false,
            has_one_client: false,
            network: requests::network_addresses,
            rumqttd: rumqttd::Purpose::Board,
            lock: None,
            start_notes: Vec::new(),
            unassigned: Vec::new(),
            memory: Memory::History,
            unread_sensors: None,
        }
    }
}

/// Starts a live world with all nodes of the system. If a node cannot start, the snapshots say why.
/// A program of the kind `command`, and a mosquitto with a plugin, stay stopped until a user allows
/// them in a window.
///
/// # Errors
/// If the operating system gives no thread or no port on loopback.
pub fn start(system: System, options: Options) -> std::io::Result<RunningWorld> {
    let (requests, receiver) = bounded(MAX_WAITING_REQUESTS);
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .worker_threads(1)
        .thread_name("world worker")
        .enable_all()
        .build()?;
    let allows_commands = options.allows_commands;
    let (mut world, snapshots) = World::new(options);
    if allows_commands {
        let launches = system.code().map(|(_, code)| Launch { folder: world.folder.clone(), code });
        world.allowed = launches.collect();
    }
    runtime.block_on(world.place(Arc::new(system)))?;
    let receiver = forward(receiver)?;
    RunningWorld::spawn("world", requests, snapshots, move || {
        runtime.block_on(async {
            world.warn();
            world.record.last_error = start_everything(&mut world).await.err();
            Box::pin(world.run(receiver)).await;
        });
    })
}

/// Passes requests from the windows' blocking channel to an async one.
fn forward(requests: Receiver<Request>) -> std::io::Result<mpsc::Receiver<Request>> {
    let (sender, receiver) = mpsc::channel(MAX_WAITING_REQUESTS);
    let forward = move || {
        for request in requests {
            let is_last = matches!(request, Request::Command(Command::Quit));
            if sender.blocking_send(request).is_err() || is_last {
                return;
            }
        }
    };
    thread::Builder::new().name("requests".to_owned()).spawn(forward)?;
    Ok(receiver)
}

/// The next report, but not before `from`.
async fn next_report(
    reports: &mut mpsc::Receiver<WorldReport>,
    from: Instant,
) -> Option<WorldReport> {
    if from > Instant::now() {
        sleep_until(from).await;
    }
    reports.recv().await
}

/// The sessions that the bridges and programs of a system can have: the broker, and the client id.
fn sessions(system: &System) -> BTreeSet<(NodeName, ClientId)> {
    let bridges = system.brokers().flat_map(|(.., broker)| &broker.settings.bridges);
    let of_bridges = bridges.flat_map(|bridge| {
        bridge.addresses.iter().map(|address| (system.broker_at(address), &bridge.remote_clientid))
    });
    // The session of a console client is meant to outlast it.
    let programs = system.programs().filter(|(.., program)| program.setup.line().is_none());
    let of_programs = programs.flat_map(|(.., program)| {
        program.targets().map(|target| (target.clone(), &program.setup.facts.session.client_id))
    });
    let all = of_bridges.chain(of_programs).filter_map(|(target, client)| match target {
        Target::Node(broker) => Some((broker, client.clone())),
        Target::Outside(_) => None,
    });
    all.collect()
}

/// What nodes need to start.
struct WorldContext<'a> {
    system: &'a System,
    data: &'a Data,
    clock: Clock,
    reports: &'a ReportSender,
    program_path: &'a Path,
    rumqttd: rumqttd::Purpose,
    nats_nodes: &'a BTreeMap<HostName, broker::NatsNode>,
    folder: &'a Path,
    has_one_client: bool,
    unread_sensors: Option<&'a Arc<Mutex<UnreadSensors>>>,
}

/// All state of the live world. The other files of this folder add methods to it.
struct World {
    system: Arc<System>,
    data: Data,
    /// See [`Options::lock`].
    lock: Option<FolderLock>,
    start_notes: Arc<[StartNote]>,
    unassigned: Arc<[Unassigned]>,
    clock: Clock,
    epoch: OffsetDateTime,
    clock_jumps: JumpDetector,
    hosts: Vec<Host>,
    /// Where the nats-servers of a cluster listen for each other. These connections go through no
    /// cable: nats-server has its own protocol for them.
    nats_nodes: BTreeMap<HostName, broker::NatsNode>,
    observers: ObserverFactory,
    /// The sessions of bridges and programs that were removed from the system, until they are
    /// ended.
    left_sessions: BTreeSet<(NodeName, ClientId)>,
    /// The archives of removed boards, by the change that has added a board with the same name.
    namesakes: BTreeMap<(u64, HostName), PathBuf>,
    /// The programs that were built in when they last ran on the present state.
    ran_built_in: BTreeSet<NodeName>,
    ports: PortChoice,
    /// The user's own programs.
    commands: BTreeMap<NodeName, NodeIndex>,
    /// The built-in programs that have a successor, by the number of its connection.
    successors: BTreeMap<u64, NodeIndex>,
    /// The folder in which they run.
    folder: PathBuf,
    has_one_client: bool,
    unread_sensors: Option<Arc<Mutex<UnreadSensors>>>,
    /// What the user has allowed to be executed.
    allowed: BTreeSet<Launch>,
    /// The nodes that start when the user allows what they execute.
    awaiting_consent: BTreeMap<NodeName, Launch>,
    /// The boards that the user has opened to the network.
    open_boards: BTreeSet<HostName>,
    network: fn() -> Vec<IpAddr>,
    /// This machine's addresses in its networks, at the start of the world.
    own_addresses: Vec<IpAddr>,
    /// The answer to the last HTTP request of the user, for each board.
    http_answers: BTreeMap<HostName, Arc<Mutex<Option<HttpAnswer>>>>,
    report_sender: ReportSender,
    reports: mpsc::Receiver<WorldReport>,
    /// The trace of all that has happened, and the verdict on whether MQTT's promises were kept.
    record: WorldRecord,
    /// The earliest time for the next preliminary verdict.
    judge_again: Duration,
    /// Whether slow motion waits for the user, so that time alone needs no new snapshot.
    waits_for_step: bool,
    /// The violations at the last of these verdicts that no packet shows, such as a wrong display.
    breaches: Vec<Breach>,
    program_path: PathBuf,
    rumqttd: rumqttd::Purpose,
    /// Read only when they may have changed, not for each snapshot.
    archived_states: Vec<PathBuf>,
    /// Saves what the sensors show, so that the next start can name the states that it has lost.
    last_states: LastStatesFile,
    snapshot_sender: SnapshotSender,
    entries: Option<EntryHandler>,
}

impl World {
    /// A world without a system, and its snapshots.
    fn new(options: Options) -> (Self, Receiver<Arc<Snapshot>>) {
        let (snapshot_sender, snapshots) = SnapshotSender::new(options.changed);
        let (report_sender, reports) = ReportSender::new();
        let clock = Clock::start();
        let observers = ObserverFactory {
            clock,
            connection_counter: ConnectionCounter::default(),
            report_sender: report_sender.clone(),
            cables: Arc::default(),
            switchboards: Arc::default(),
        };
        let mut record = WorldRecord::default();
        record.memory = options.memory;
        let world = Self {
            system: Arc::default(),
            clock,
            clock_jumps: JumpDetector::new(clock),
            epoch: OffsetDateTime::UNIX_EPOCH.to_offset(options.offset),
            hosts: Vec::new(),
            nats_nodes: BTreeMap::new(),
            left_sessions: BTreeSet::new(),
            namesakes: BTreeMap::new(),
            ran_built_in: BTreeSet::new(),
            observers,
            ports: options.ports,
            commands: BTreeMap::new(),
            successors: BTreeMap::new(),
            folder: options.folder.or_else(|| std::env::current_dir().ok()).unwrap_or_default(),
            has_one_client: options.has_one_client,
            unread_sensors: options.unread_sensors,
            allowed: BTreeSet::new(),
            awaiting_consent: BTreeMap::new(),
            open_boards: BTreeSet::new(),
            network: options.network,
            own_addresses: (options.network)(),
            http_answers: BTreeMap::new(),
            report_sender,
            reports,
            record,
            judge_again: Duration::ZERO,
            waits_for_step: false,
            breaches: Vec::new(),
            program_path: options.program_path,
            rumqttd: options.rumqttd,
            archived_states: options.data.archived_states(),
            last_states: LastStatesFile::open(&options.data, clock.now()),
            data: options.data,
            lock: options.lock,
            start_notes: options.start_notes.into(),
            unassigned: options.unassigned.into(),
            snapshot_sender,
            entries: options.entries,
        };
        (world, snapshots)
    }

    /// Takes over a system. Nodes that were in the old one, and are the same, stay as they are. The
    /// other old nodes must have ended. The new ones do not run yet.
    ///
    /// # Errors
    /// If the operating system gives no thread or no port on loopback. Then nothing has changed.
    async fn place(&mut self, system: Arc<System>) -> std::io::Result<()> {
        let old_system = Arc::clone(&self.system);
        self.place_nodes(Arc::clone(&system)).await?;
        let same = system.same_brokers();
        if !same.is_empty() {
            self.record_now(Event::SameBrokers(same));
        }
        let lists = system.access_lists();
        if lists != old_system.access_lists() {
            self.record_now(Event::AccessLists(lists));
        }
        self.record_now(Event::Bridges(BridgeFacts::of(&system)));
        self.record_system();
        // The sessions that the new system no longer uses are ended later, at their brokers.
        let known_sessions = &self.left_sessions | &sessions(&old_system);
        self.left_sessions = &known_sessions - &sessions(&system);
        self.open_boards.retain(|board| system.host_index(board).is_ok());
        self.note_use();
        Ok(())
    }

    fn note_use(&self) {
        if self.lock.is_some() {
            LastUse::note_windows(&self.data, &self.system);
        }
    }

    /// Replaces the nodes that differ in a new system, and connects the cables again. This part of
    /// [`Self::place`] is enough if only programs differ.
    async fn place_nodes(&mut self, system: Arc<System>) -> std::io::Result<()> {
        let old_system = Arc::clone(&self.system);
        let hosts = self.hosts_with_new_nodes(&system)?;
        self.nats_nodes = broker::nats_nodes(&system, &self.nats_nodes)?;
        // Each place gets its old node if that is unchanged, and otherwise the next new one.
        let mut old_hosts = std::mem::replace(&mut self.hosts, hosts);
        let names = old_system.hosts.iter().flat_map(|host| &host.nodes).map(|node| &node.name);
        let old_nodes = old_hosts.iter_mut().flat_map(|host| std::mem::take(&mut host.nodes));
        let mut old_nodes: BTreeMap<_, _> = names.zip(old_nodes).collect();
        for (host, state) in system.hosts.iter().zip(&mut self.hosts) {
            let mut new_nodes = std::mem::take(&mut state.nodes).into_iter();
            for node in &host.nodes {
                if old_system.has_same(node) {
                    state.nodes.extend(old_nodes.remove(&node.name));
                } else if let Some(mut new) = new_nodes.next() {
                    let old = old_nodes.get_mut(&node.name).and_then(LiveNode::ports);
                    if let (Some(ports), Some(old)) = (new.ports(), old) {
                        ports.keep(old);
                    }
                    state.nodes.push(new);
                }
            }
        }
        for node in old_nodes.into_values() {
            node.stop_cables().await;
        }
        let cables = self.hosts.iter().flat_map(Host::cables).map(|cable| &cable.cable_ends.cable);
        let cables: BTreeSet<_> = cables.collect();
        self.observers.cables.lock().retain(|name, _| cables.contains(name));
        let commands = system.programs().filter(|(.., program)| program.setup.command().is_some());
        self.successors.clear();
        self.commands = commands.map(|(index, name, _)| (name.clone(), index)).collect();

        self.system = system;
        for index in self.system.indexes() {
            if let Some(targets) = self.node(index).targets() {
                self.set_targets(index, &targets);
            }
        }
        Ok(())
    }

    /// The hosts of a new system, each with only its new and changed nodes. A host that exists
    /// already keeps its thread, its power and its disk.
    fn hosts_with_new_nodes(&self, system: &System) -> std::io::Result<Vec<Host>> {
        let mut hosts = Vec::new();
        for host in &system.hosts {
            let old = self.system.host_index(&host.name).ok().map(|index| &self.hosts[index]);
            let thread = match old {
                Some(old) => Arc::clone(&old.thread),
                None => Arc::new(HostThread::start()?),
            };
            let new_node =
                |node| LiveNode::new(system, node, self.ports, &self.observers, &thread.handle);
            let nodes = host.nodes.iter().filter(|node| !self.system.has_same(node)).map(new_node);
            hosts.push(Host {
                power: old.is_some_and(|old| old.power),
                disk: old.map_or_default(|old| old.disk.clone()),
                nodes: nodes.collect::<std::io::Result<_>>()?,
                thread,
            });
        }
        Ok(hosts)
    }

    /// Records the warnings about settings that an engine does not fully support.
    fn warn(&mut self) {
        let brokers = self.system.brokers();
        let warnings: Vec<_> = brokers.flat_map(|(.., broker)| broker.warnings.clone()).collect();
        for warning in warnings {
            self.record_now(Event::Note(warning));
        }
    }

    /// Says which ports a node has taken instead of those in its conf.
    fn note_ports(&mut self, index: NodeIndex) {
        let notes = self.hosts[index.host].nodes[index.node].ports().map(PublicPorts::take_notes);
        for note in notes.unwrap_or_default() {
            let note = format!("{} {note}.", self.system.hosts[index.host].title);
            tracing::warn!("{note}");
            self.record_now(Event::Note(note.clone()));
            self.record.port_notes.push(note);
        }
    }

    /// The main loop: carries out requests, records reports and sends snapshots. At `Quit`, it
    /// stops all nodes.
    async fn run(mut self, mut requests: mpsc::Receiver<Request>) {
        // Whether anything has changed since the last snapshot.
        let mut dirty = true;
        let mut next_snapshot = Instant::now();
        let mut next_look = Instant::now();
        let mut end_checks = interval(CHECK_ENDS_EVERY);
        end_checks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let mut announcements = interval(ANNOUNCE_EVERY);
        announcements.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            // An old verdict is renewed even if nothing else changes.
            let judge_again = Instant::from_std(self.clock.instant(self.judge_again));
            let due = if dirty { next_snapshot } else { next_snapshot.max(judge_again) };
            tokio::select! {
                request = requests.recv() => match request {
                    None | Some(Request::Command(Command::Quit)) => break,
                    Some(request) => {
                        self.carry_out(request).await;
                        if !dirty {
                            next_snapshot = next_snapshot.max(Instant::now() + REACTION_TIME);
                        }
                        dirty = true;
                    }
                },
                Some(report) = next_report(&mut self.reports, next_look) => {
                    self.record_report(report);
                    dirty = true;
                    self.record_waiting_reports(MAX_REPORT_BATCH);
                    next_look = Instant::now() + LOOK_EVERY;
                }
                () = self.report_sender.changed(), if !dirty => dirty = true,
                _ = end_checks.tick(), if !dirty => dirty = self.record_clock_jump() || self.has_ended_node(),
                _ = announcements.tick(), if self.record.membership.has_cluster() => {
                    announce_members(&mut self).await;
                }
                () = sleep_until(due), if dirty || self.record.is_verdict_stale() && !self.waits_for_step => {
                    self.send_snapshot().await;
                    next_snapshot = Instant::now() + SNAPSHOT_EVERY;
                    dirty = false;
                }
            }
        }
        stop_everything(&mut self).await;
        self.send_snapshot().await;
        for node in self.hosts.iter_mut().flat_map(|host| std::mem::take(&mut host.nodes)) {
            node.stop_cables().await;
        }
        self.snapshot_sender.close();
    }

    /// Carries out a request. For an edited system, it first notes the folder of its files.
    async fn carry_out(&mut self, request: Request) {
        if let Request::Command(Command::ChangeSystem(_, files)) = &request
            && let Some(folder) = files.path()
        {
            folder.clone_into(&mut self.folder);
        }
        execute(self, request).await;
    }

    /// Records the reports that wait now, at most `most`. Later ones must wait: with a message loop
    /// there would be no end.
    fn record_waiting_reports(&mut self, most: usize) {
        for _ in 0..self.reports.len().min(most) {
            if let Ok(report) = self.reports.try_recv() {
                self.record_report(report);
            }
        }
    }

    async fn send_snapshot(&mut self) {
        self.record_clock_jump();
        self.record_waiting_reports(MAX_REPORT_BATCH);
        self.check_programs().await;
        self.check_tasks().await;
        let snapshot = self.snapshot().await;
        if self.record.memory == Memory::History {
            self.last_states.update(&snapshot);
        }
        self.snapshot_sender.put(snapshot);
    }
}
