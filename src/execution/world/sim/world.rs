//! The simulated [`World`] gives each node of a system a place in the event loop [`Sim`], takes
//! commands, and makes snapshots.
//!
//! ```text
//! Command ---> carry_out ---+
//! step, run_until ----------+--> Sim (brokers, programs, disks ...) ---> entries, Snapshot
//! ```
//!
//! The same system, the same seed, and the same commands at the same times give the same entries,
//! byte for byte, on every machine. A clone of a world runs on independently.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use twinboard_configuration::conf::Engine;
use twinboard_configuration::system::Command;
use twinboard_configuration::system::name::{CableName, NodeName};
use twinboard_configuration::system::{
    self, Destination, NodeIndex, Program, Role, System, Target,
};
use twinboard_messaging::program::ProgramState;

use super::client::Client;
use super::latency::LatencyModel;
use super::watch::Recorded;
use super::wiring::Wiring;
use super::{ClientNumber, NodeNumber, Sim, SimEvent};
use crate::trace::{BridgeFacts, Endpoint, Entry, Event};
use crate::verdict::Verdict;
use crate::verdict::journey::Journeys;
use crate::verdict::ledger::Ledger;
use crate::world::backend::WorldBackend;
use crate::world::commands::membership::{ANNOUNCE_EVERY, announce_members};
use crate::world::commands::{cut_looping_bridge, execute, start_everything};
use crate::world::console;
use crate::world::record::WorldRecord;
use crate::world::snapshot::{BrokerCounts, RunState, Snapshot};

/// A system in simulated time.
#[derive(Clone)]
pub struct World {
    pub(super) system: Arc<System>,
    pub(super) sim: Sim,
    pub(super) hosts: Vec<Host>,
    /// The cables of each host, and which programs connect to which node.
    pub(super) wiring: Arc<Wiring>,
    /// When the members of a cluster are announced again.
    announce_at: Duration,
}

#[derive(Debug, Clone)]
pub(super) struct Host {
    pub(super) power: bool,
    /// In the order of the system.
    pub(super) nodes: Vec<NodeState>,
}

/// What [`Sim`] does not know of a node.
#[derive(Debug, Clone)]
pub(super) struct NodeState {
    pub(super) run: RunState,
    pub(super) kind: NodeKind,
}

#[derive(Debug, Clone)]
#[expect(clippy::large_enum_variant, reason = "there are few of them, and they stay in their list")]
pub(super) enum NodeKind {
    Broker {
        number: NodeNumber,
        /// How much it held when it last ran.
        counts: BrokerCounts,
    },
    Balancer(NodeNumber),
    Program {
        client: ClientNumber,
        /// What it showed when it last ran.
        state: ProgramState,
    },
}

impl World {
    /// Starts all nodes of the system. Latencies, the durations of commits and the random numbers
    /// of programs come from the seed.
    ///
    /// # Errors
    /// If a broker is not native, or a program connects to a broker outside the system.
    pub fn new(system: Arc<System>, seed: u64) -> Result<Self, String> {
        Self::switched_off(system, LatencyModel::seeded(seed)).map(Self::switched_on)
    }

    /// As [`World::new`], but all packets have the same latency, and all commits the same duration.
    ///
    /// # Errors
    /// As [`World::new`].
    pub fn with_fixed_latency(system: Arc<System>, seed: u64) -> Result<Self, String> {
        Self::switched_off(system, LatencyModel::fixed(seed)).map(Self::switched_on)
    }

    /// A world in which no node runs yet.
    pub(super) fn switched_off(
        system: Arc<System>,
        latency_model: LatencyModel,
    ) -> Result<Self, String> {
        let system = simulated(system);
        let mut world = Self {
            system: Arc::default(),
            sim: Sim { latency_model, record: Some(Recorded::default()), ..Sim::new() },
            hosts: Vec::new(),
            wiring: Arc::default(),
            announce_at: Duration::ZERO,
        };
        world.place(&system)?;
        Ok(world)
    }

    /// Starts the nodes. An error goes to the snapshots.
    pub(super) fn switched_on(mut self) -> Self {
        self.recorded().last_error = ready(start_everything(&mut self)).err();
        self
    }

    /// Takes over a system. Nodes that were in the old one, and are the same, stay as they are. The
    /// other old nodes must have ended. The new ones do not run yet.
    ///
    /// # Errors
    /// As [`World::new`]. Then nothing has changed.
    pub(super) fn place(&mut self, system: &Arc<System>) -> Result<(), String> {
        check_can_simulate(system)?;
        self.sim.close_ports();
        for (_, host, broker) in system.brokers() {
            let ports: Vec<_> = broker.listen.iter().map(std::net::SocketAddr::port).collect();
            self.sim.set_node(host.name.clone(), &ports, broker.settings.clone());
        }
        for node in system.hosts.iter().flat_map(|host| &host.nodes) {
            if let Role::Balancer(balancer) = &node.role {
                self.sim.set_balancer(&node.name, balancer);
            }
        }
        self.place_nodes(system);
        let same = system.same_brokers();
        if !same.is_empty() {
            self.sim.record_event(Event::SameBrokers(same));
        }
        self.sim.record_event(Event::Bridges(BridgeFacts::of(system)));
        self.record_system();
        Ok(())
    }

    /// The part of [`Self::place`] that is enough if only programs differ.
    pub(super) fn place_nodes(&mut self, system: &Arc<System>) {
        let old_system = std::mem::replace(&mut self.system, Arc::clone(system));
        let mut powered_hosts = BTreeSet::new();
        let mut old_nodes = BTreeMap::new();
        for (host, old) in old_system.hosts.iter().zip(std::mem::take(&mut self.hosts)) {
            if old.power {
                powered_hosts.insert(&host.name);
            }
            old_nodes.extend(host.nodes.iter().zip(old.nodes).map(|(node, old)| (&node.name, old)));
        }
        for host in &system.hosts {
            let mut nodes = Vec::new();
            for node in &host.nodes {
                nodes.push(match old_nodes.remove(&node.name) {
                    Some(old) if old_system.has_same(node) => old,
                    _ => self.new_node(node),
                });
            }
            self.hosts.push(Host { power: powered_hosts.contains(&host.name), nodes });
        }
        self.wiring = Arc::new(Wiring::of(system));
    }

    /// The state of a node that has never run.
    fn new_node(&mut self, node: &system::Node) -> NodeState {
        let kind = match &node.role {
            Role::Broker(_) => NodeKind::Broker {
                number: self.sim.node_number(&node.name),
                counts: BrokerCounts::default(),
            },
            Role::Balancer(_) => NodeKind::Balancer(self.sim.node_number(&node.name)),
            Role::Program(program) => {
                let client = self.program_client(&node.name, program);
                let client = self.sim.add_stopped_program(client);
                NodeKind::Program { client, state: ProgramState::default() }
            }
        };
        NodeState { run: RunState::Stopped, kind }
    }

    fn program_client(&self, name: &NodeName, program: &Program) -> Client {
        let brokers = program.destinations().map(|Destination { target, listener }| {
            let Target::Node(node) = &target else {
                unreachable!("check_can_simulate refuses other targets")
            };
            // The first listener needs no search for the broker.
            let broker = if listener == 0 { None } else { self.system.target_broker(&target) };
            (self.sim.node_number(node), broker.and_then(|broker| broker.port_of_rules(listener)))
        });
        let session = program.setup.session(program.link.clone());
        let client = Client::with_session(brokers.collect(), session);
        client.of_program(Endpoint::Program(name.clone()), CableName::new(name.as_str()))
    }

    /// The system that runs.
    pub fn system(&self) -> &Arc<System> {
        &self.system
    }

    /// The virtual time, from 0.
    pub fn now(&self) -> Duration {
        self.sim.now
    }

    /// How many commands were carried out or failed.
    pub fn commands_done(&self) -> u64 {
        self.world_record().commands_done
    }

    /// How many packets have reached a cable.
    pub fn crossed(&self) -> u64 {
        self.sim.crossed
    }

    /// The time of the next event, if there is any.
    pub fn next_at(&self) -> Option<Duration> {
        self.sim.next_at()
    }

    /// Processes the next event if it is due by `until`. If none is, the clock advances to `until`.
    pub fn step_until(&mut self, until: Duration) -> bool {
        let stepped = self.sim.step_until(until);
        cut_looping_bridge(self);
        // Ending a finished `mosquitto_pub` or `mosquitto_sub` of the console advances the time. So
        // it follows only an event: otherwise the run would depend on where its caller pauses.
        if stepped {
            ready(console::end_finished(self));
            self.repeat_announcement();
        }
        stepped
    }

    fn repeat_announcement(&mut self) {
        if self.now() >= self.announce_at && self.world_record().membership.has_cluster() {
            self.announce_at = self.now() + ANNOUNCE_EVERY;
            self.sim.schedule(ANNOUNCE_EVERY, SimEvent::WakeWorld);
            ready(announce_members(self));
        }
    }

    /// Processes all events that are due by `until`.
    pub fn run_until(&mut self, until: Duration) {
        while self.step_until(until) {}
    }

    /// Carries out a command. An error goes to the snapshots and the trace.
    pub fn execute(&mut self, mut command: Command) {
        if let Command::ChangeSystem(system, _) = &mut command {
            *system = simulated(Arc::clone(system));
        }
        ready(execute(self, command.into()));
    }

    /// The entries of the trace since the last call.
    pub fn take_entries(&mut self) -> Vec<Arc<Entry>> {
        std::mem::take(&mut self.sim.recorded().entries)
    }

    pub(super) fn world_record(&self) -> &WorldRecord {
        &self.sim.record.as_ref().expect("a world records from its start").record
    }

    /// See `Ledger::skip_account`.
    pub fn skip_account(&mut self) {
        if let Some(recorded) = &mut self.sim.record {
            recorded.record.ledger.skip_account();
        }
    }

    /// The ledger of all deliveries.
    pub fn ledger(&self) -> &Ledger {
        &self.world_record().ledger
    }

    /// The last verdict. After [`Command::Judge`] it is final.
    pub fn verdict(&self) -> Arc<Verdict> {
        self.world_record().verdict()
    }

    /// The last loop for which a bridge was cut, in words.
    pub fn found_loop(&self) -> Option<&str> {
        self.world_record().found_loop.as_deref()
    }

    /// Whether a message has gone round in a loop of bridges, and the scenario does not expect that
    /// by setting a limit (`fuse`). Then the loop is the result of a run.
    pub fn has_endless_loop(&self) -> bool {
        self.system.fuse.is_none() && self.found_loop().is_some()
    }

    /// What the running programs show.
    pub fn program_states(&self) -> impl Iterator<Item = (&NodeName, &ProgramState)> {
        self.system.indexes().filter_map(|index| {
            Some((&self.system.node(index).name, self.sim.program_state(self.client(index)?)?))
        })
    }

    pub(super) fn node(&self, index: NodeIndex) -> &NodeState {
        &self.hosts[index.host].nodes[index.node]
    }

    /// The state of the world, for windows and scripts.
    pub fn snapshot(&mut self) -> Snapshot {
        if self.world_record().is_verdict_stale() {
            let now = self.now();
            self.recorded().judge(now);
        }
        self.snapshot_as_judged(self.world_record().ledger.journeys())
    }

    /// Whether a snapshot would show a script a refused command, a loop, or clients of the console.
    pub fn script_needs_snapshot(&self) -> bool {
        let record = self.world_record();
        record.why_not_done.is_some()
            || record.found_loop.is_some()
            || record.has_reader_of_messages()
    }

    /// A cheaper snapshot, whose journeys and account are there only if a script reads them.
    pub(crate) fn snapshot_for_script(&mut self) -> Snapshot {
        if self.world_record().has_reader_of_messages() {
            return self.snapshot();
        }
        if self.world_record().is_verdict_stale() {
            let now = self.now();
            self.recorded().judge_without_account(now);
        }
        // The ledger would have to copy each message that it changes while a snapshot shares it.
        self.snapshot_as_judged(Journeys::default())
    }

    fn snapshot_as_judged(&mut self, journeys: Journeys) -> Snapshot {
        let hosts: Vec<_> = (0..self.hosts.len()).map(|host| self.host_info(host)).collect();
        self.world_record().snapshot(&self.system, self.now(), &hosts, self.cable_views(), journeys)
    }

    /// Adds to a snapshot of this world what a final verdict would find in it. Only the windows
    /// need that.
    pub fn inspect(&self, snapshot: &mut Snapshot) {
        snapshot.lab.breaches = self.world_record().inspect(snapshot);
    }
}

/// The system with Twinboard's broker in the place of each mosquitto. The user's own programs do
/// not start.
fn simulated(mut system: Arc<System>) -> Arc<System> {
    if system.commands().next().is_some() {
        for node in Arc::make_mut(&mut system).hosts.iter_mut().flat_map(|host| &mut host.nodes) {
            if let Role::Program(program) = &mut node.role {
                program.spare |= program.setup.command().is_some();
            }
        }
    }
    if system.brokers().any(|(.., broker)| broker.engine == Engine::Mosquitto) {
        for node in Arc::make_mut(&mut system).hosts.iter_mut().flat_map(|host| &mut host.nodes) {
            if let system::Role::Broker(broker) = &mut node.role
                && broker.engine == Engine::Mosquitto
            {
                broker.engine = Engine::Native;
                broker.settings.set_like_mosquitto();
            }
        }
    }
    system
}

/// Fails if a part of the system cannot be simulated.
fn check_can_simulate(system: &System) -> Result<(), String> {
    let mut brokers = system.brokers();
    let is_simulated = |engine: &Engine| matches!(engine, Engine::Native | Engine::Mosquitto);
    if let Some((_, host, broker)) = brokers.find(|(.., broker)| !is_simulated(&broker.engine)) {
        return Err(format!(
            "{} runs {}, which cannot be simulated: add \
             `--engine {}=native`",
            host.name, broker.engine, host.name
        ));
    }
    for (_, name, program) in system.programs() {
        for target in program.targets() {
            let Target::Outside(address) = target else { continue };
            return Err(format!(
                "{name} connects to {address}, which is outside the system and cannot be simulated"
            ));
        }
    }
    Ok(())
}

/// The result of a future that never waits: virtual time passes inside its calls.
pub(super) fn ready<T>(work: impl Future<Output = T>) -> T {
    let mut work = std::pin::pin!(work);
    match work.as_mut().poll(&mut Context::from_waker(Waker::noop())) {
        Poll::Ready(done) => done,
        Poll::Pending => unreachable!("a future of the simulated world waits"),
    }
}
