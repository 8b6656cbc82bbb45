//! Implements [`WorldBackend`] for the live world. Most methods pass the action on to a
//! [`LiveNode`]. When a node starts or ends, the cables that lead to it get a new target.

use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use time::OffsetDateTime;
use twinboard_configuration::conf::Engine;
use twinboard_configuration::system;
use twinboard_configuration::system::DiskFault;
use twinboard_configuration::system::HostName;
use twinboard_configuration::system::name::CableName;
use twinboard_configuration::system::{NodeIndex, System};
use twinboard_messaging::broker::StateChange;
use twinboard_messaging::broker::{self, status::Role};
use twinboard_messaging::cable::{CableCommand, CableState};
use twinboard_messaging::mqtt::Message;
use twinboard_messaging::net::{DiskState, Target};
use twinboard_messaging::program::{ConnectionState, Input, ProgramState, driver};

use futures_util::StreamExt;

use super::cables::NamedCable;
use super::host::{Host, LiveNode};
use super::last_states::LastStatesFile;
use super::waiting_counter::TallyState;
use super::{World, WorldContext, probe};
use crate::engine::{RunningBroker, nats};
use crate::trace::fact::Fact;
use crate::trace::{Endpoint, Event};
use crate::verdict::{LOST_AFTER, RetainedTopics, is_quiet};
use crate::world::Memory;
use crate::world::backend::WorldBackend;
use crate::world::record::WorldRecord;
use crate::world::request::LiveRequest;
use crate::world::snapshot::{BrokerCounts, RunState};
use crate::world::tallies;

/// How long a cable may take to report a packet after it has arrived.
const CABLE_REPORT_TIME: Duration = Duration::from_millis(20);

impl WorldBackend for World {
    fn system(&self) -> &Arc<System> {
        &self.system
    }

    fn record(&mut self, event: Event) {
        self.record_now(event);
    }

    fn recorded(&mut self) -> &mut WorldRecord {
        &mut self.record
    }

    async fn replace_system(&mut self, system: Arc<System>) -> Result<(), String> {
        if self.lock.is_some() {
            self.data.note_added_boards(&self.system, &system);
        }
        self.place(system).await.map_err(|error| error.to_string())
    }

    async fn replace_programs(&mut self, system: Arc<System>) -> Result<(), String> {
        self.place_nodes(system).await.map_err(|error| error.to_string())?;
        self.record_system();
        Ok(())
    }

    fn public_port(&self, index: NodeIndex) -> Option<u16> {
        match self.node(index) {
            LiveNode::Broker(broker) => Some(broker.ports.address().port()),
            LiveNode::Balancer(balancer) => Some(balancer.ports.address().port()),
            LiveNode::Program(_) | LiveNode::Command(_) => None,
        }
    }

    fn is_finished(&self, index: NodeIndex) -> bool {
        self.program_handle(index).is_some_and(driver::Handle::is_finished)
    }

    fn awaits_consent(&self, index: NodeIndex) -> bool {
        self.awaiting_consent.contains_key(&self.system.node(index).name)
    }

    async fn handle_live(&mut self, request: LiveRequest) -> Result<(), String> {
        self.carry_out_live(request).await
    }

    fn awaits_successor(&self, program: NodeIndex) -> bool {
        matches!(self.node(program), LiveNode::Program(it) if it.awaits_successor || it.successor.is_some())
    }

    fn stop_awaiting_successors(&mut self) {
        for node in self.hosts.iter_mut().flat_map(|host| &mut host.nodes) {
            if let LiveNode::Program(program) = node {
                program.awaits_successor = false;
            }
        }
    }

    fn has_power(&self, host: usize) -> bool {
        self.hosts[host].power
    }

    fn set_power(&mut self, host: usize, on: bool) {
        self.hosts[host].power = on;
    }

    fn run_state(&self, node: NodeIndex) -> &RunState {
        self.node(node).run()
    }

    /// Starts a node, unless it would execute code that the user has not allowed yet. Then the
    /// cables to it get its new address, and its programs connect at once.
    async fn start(&mut self, index: NodeIndex) {
        let was_down = !self.run_state(index).is_alive();
        if !self.has_consent(index) {
            return;
        }
        self.end_inherited_session(index).await;
        self.follow_brokers().await;
        let board_port =
            self.targets_of(index).first().and_then(|target| self.public_port(*target));
        let tallies = self.tallies_of(index);
        let handover = self.record.handovers.remove(&self.system.node(index).name);
        let Self { system, data, clock, report_sender, program_path, nats_nodes, hosts, .. } = self;
        let clock = *clock;
        let reports = &*report_sender;
        let folder = &self.folder;
        let has_one_client = self.has_one_client;
        let context = WorldContext {
            system,
            data,
            clock,
            reports,
            program_path,
            rumqttd: self.rumqttd,
            nats_nodes,
            folder,
            has_one_client,
            unread_sensors: self.unread_sensors.as_ref(),
        };
        let Host { disk, nodes, .. } = &mut hosts[index.host];
        let node = system.node(index);
        match (&mut nodes[index.node], &node.role) {
            (LiveNode::Broker(broker), system::Role::Broker(settings)) => {
                broker.start(settings, disk, &context).await;
                if let RunState::Failed(why) = broker.run.clone() {
                    let board = system.hosts[index.host].name.clone();
                    self.record_now(Fact::BrokerNotStarted { board, why }.into());
                }
            }
            (LiveNode::Balancer(balancer), system::Role::Balancer(_)) => balancer.start(),
            (LiveNode::Program(program), system::Role::Program(settings)) => {
                program.start(&node.name, settings, tallies, handover, &context);
            }
            (LiveNode::Command(command), system::Role::Program(settings)) => {
                if command.start(settings, &context, board_port) {
                    let started = Fact::ProgramStarted { program: node.name.clone() };
                    self.record_now(started.into());
                }
            }
            (
                LiveNode::Broker(_)
                | LiveNode::Program(_)
                | LiveNode::Command(_)
                | LiveNode::Balancer(_),
                _,
            ) => {
                unreachable!("a node has the role that the system gives it")
            }
        }
        self.note_ports(index);
        // A broker that the user has opened to the network listens there again after a restart.
        let board = self.system.hosts[index.host].name.clone();
        if was_down
            && self.open_boards.contains(&board)
            && matches!(self.node(index), LiveNode::Broker(_))
            && let Err(why) = self.update_network(&board).await
        {
            self.record_now(Event::Note(why));
        }
        if let Some(targets) = self.node(index).targets() {
            self.set_targets(index, &targets);
            self.retry_programs(index);
            self.follow_brokers().await;
        }
        let name = self.system.node(index).name.as_str();
        self.record.history.attempts.add_start(name, self.clock.now());
    }

    async fn end(&mut self, index: NodeIndex, cleanly: bool) {
        // A command must not hide a crash that no snapshot has shown yet.
        self.check_broker(index).await;
        self.awaiting_consent.remove(&self.system.node(index).name);
        self.set_targets(index, &[]);
        match self.node_mut(index) {
            LiveNode::Broker(broker) => {
                let had_run = broker.running.is_some();
                broker.end(cleanly).await;
                if had_run {
                    self.record_stop(index);
                }
                if had_run && cleanly {
                    self.await_nats_leaders(index).await;
                }
            }
            LiveNode::Program(program) => {
                let had_run = program.handle.is_some();
                program.end(cleanly).await;
                if had_run {
                    let last = program.state();
                    self.record_unprocessed(index, &last);
                }
            }
            LiveNode::Command(command) => command.end(cleanly).await,
            LiveNode::Balancer(balancer) => balancer.end(cleanly).await,
        }
        self.follow_brokers().await;
    }

    async fn freeze(&mut self, index: NodeIndex, frozen: bool) -> Result<(), String> {
        match self.node_mut(index) {
            LiveNode::Broker(broker) => broker.freeze(frozen).await,
            LiveNode::Command(command) => command.freeze(frozen),
            LiveNode::Program(program) => {
                program.freeze(frozen);
                Ok(())
            }
            LiveNode::Balancer(balancer) => {
                balancer.freeze(frozen);
                Ok(())
            }
        }
    }

    fn send_to_broker(&mut self, index: NodeIndex, input: broker::Input) -> Result<(), String> {
        let LiveNode::Broker(broker) = self.node(index) else { return Ok(()) };
        let Some(running) = &broker.running else { return Ok(()) };
        let Some(input) = broker.relays.intercept(input) else { return Ok(()) };
        if let (Some(journal), broker::Input::EndSession { client }) = (&broker.journal, &input) {
            return journal.end_session(client.clone()).map_err(|error| error.to_string());
        }
        running.send(input).map_err(|error| error.to_string())
    }

    async fn broker_status(&self, index: NodeIndex) -> Option<broker::Status> {
        let LiveNode::Broker(broker) = self.node(index) else { return None };
        broker.status().await
    }

    fn connection(&self, index: NodeIndex) -> ConnectionState {
        match self.node(index) {
            LiveNode::Program(program) => program.state().connection,
            LiveNode::Command(command) => command.state().connection,
            LiveNode::Broker(_) | LiveNode::Balancer(_) => ConnectionState::default(),
        }
    }

    fn program_state(&self, index: NodeIndex) -> ProgramState {
        let LiveNode::Program(program) = self.node(index) else { return ProgramState::default() };
        program.state()
    }

    fn set_program_state(&mut self, index: NodeIndex, state: ProgramState) {
        if let LiveNode::Program(program) = self.node_mut(index) {
            program.state = state;
        }
    }

    fn hold_timer(&mut self, index: NodeIndex, is_held: bool) -> Result<(), String> {
        let Some(handle) = self.program_handle(index) else { return Ok(()) };
        handle.hold_timer(is_held).map_err(|error| error.to_string())
    }

    fn send_input(&mut self, index: NodeIndex, input: Input) -> Result<(), String> {
        let now = self.clock.now();
        let program = self.system.node(index).name.clone();
        if self.record.memory == Memory::History {
            self.last_states.expect_click(&program, now);
        }
        if let LiveNode::Command(command) = self.node_mut(index) {
            for event in command.click(now, &input)? {
                self.add(now, Event::Program { program: program.clone(), event });
            }
            self.add(now, Fact::Click { program }.into());
        }
        let Some(handle) = self.program_handle(index) else { return Ok(()) };
        handle.send(driver::Command::Input(input)).map_err(|error| error.to_string())
    }

    fn publish_message(&mut self, index: NodeIndex, message: Message) -> Result<(), String> {
        let handle =
            self.program_handle(index).ok_or("the lab cannot publish for your own program")?;
        handle.send(driver::Command::Publish(message)).map_err(|error| error.to_string())
    }

    fn cable_state(&self, name: &CableName) -> Option<CableState> {
        self.cable(name).map(|named| named.cable.watch().borrow().state)
    }

    fn apply(&mut self, name: &CableName, command: CableCommand) {
        if let Some(named) = self.cable(name) {
            named.cable.apply(command);
        }
    }

    fn check_fault(&mut self, name: &CableName) -> Result<(), String> {
        self.check_program_is_on(name)
    }

    fn erase_disk(&mut self, host: usize) -> Result<(), String> {
        self.data.erase_state(&self.system.hosts[host].name).map_err(|error| error.to_string())?;
        self.hosts[host].forget_counts();
        Ok(())
    }

    fn archive_disk(&mut self, host: usize) -> Result<(), String> {
        let board = &self.system.hosts[host].name;
        let Some(broker) = self.system.hosts[host].broker() else { return Ok(()) };
        let moved = self.data.archive_board(board, &broker.engine, self.local_time());
        if let Some(folder) = moved.map_err(|error| error.to_string())? {
            let note = format!("the old disk of {board} is kept in {}", folder.display());
            self.record_now(Event::Note(note));
        }
        self.hosts[host].forget_counts();
        Ok(())
    }

    fn mend_cables(&mut self, host: usize) {
        for named in self.hosts[host].cables() {
            named.cable.apply(CableCommand::Mend);
        }
        for front in self.hosts[host].nodes.iter().filter_map(LiveNode::front) {
            self.observers.switchboard(front.cable_ends.cable.as_str()).mend();
        }
    }

    fn set_disk(&mut self, host: usize, fault: Option<DiskFault>) {
        self.hosts[host].disk.set(match fault {
            None => DiskState::Works,
            Some(DiskFault::Full) => DiskState::Full,
            Some(DiskFault::Slow { ms }) => DiskState::Slow(Duration::from_millis(ms)),
        });
    }

    /// Records the final verdict on whether all messages were delivered as promised. It first waits
    /// until none is under way, for at most `LOST_AFTER`.
    async fn judge(&mut self) {
        let deadline = Instant::now() + LOST_AFTER;
        loop {
            let inspection = self.read_retained().await;
            self.check_programs().await;
            let snapshot = self.snapshot().await;
            // A program may have counted packets that its cable has not reported yet.
            tokio::time::sleep(CABLE_REPORT_TIME).await;
            self.record_waiting_reports(usize::MAX);
            // The programs go on meanwhile. A message that was acknowledged only now needs its time
            // to arrive, or the final verdict would call it lost.
            if is_quiet(&self.record.ledger) || Instant::now() >= deadline {
                let conclusion = self.record.conclusion(&inspection, &snapshot);
                let at = self.record.ledger.now();
                return self.add(at, conclusion);
            }
        }
    }

    async fn wait(&mut self, time: Duration) {
        tokio::time::sleep(time).await;
        self.record_waiting_reports(usize::MAX);
    }

    fn archive_state(&mut self) -> Result<String, String> {
        let moved = self.data.archive_state(self.local_time());
        self.forget_old_state();
        Ok(match moved.map_err(|error| error.to_string())? {
            Some(aside) => format!("A fresh start; the old state is kept in {}", aside.display()),
            None => "A fresh start; there was no state to keep".to_owned(),
        })
    }

    fn restore_state(&mut self, aside: &Path) -> Result<String, String> {
        let moved = self.data.restore_or_copy(aside, self.local_time());
        self.forget_old_state();
        moved.map_err(|error| error.to_string())?;
        Ok(format!("The state of {} is back", aside.display()))
    }
}

impl World {
    /// Records the last reports of a broker that has ended, and then its end.
    pub(super) fn record_stop(&mut self, broker: NodeIndex) {
        self.record_waiting_reports(usize::MAX);
        self.record_totals();
        let board = HostName::new(self.system.node(broker).name.as_str());
        self.record_now(Fact::Broker { board, change: StateChange::Stopped }.into());
    }

    /// Completes the stop of a node in a cluster of nats-servers, if the others have a majority.
    async fn await_nats_leaders(&self, stopped: NodeIndex) {
        if !self.nats_nodes.contains_key(&self.system.hosts[stopped.host].name) {
            return;
        }
        let mut monitors = Vec::new();
        let mut absent = 0;
        for (index, host, _) in self.system.brokers() {
            let Some(node) = self.nats_nodes.get(&host.name) else { continue };
            if *self.run_state(index) == RunState::Running {
                monitors.push(node.monitor);
            } else if !node.spare {
                absent += 1;
            }
        }
        if monitors.len() > absent
            && let Err(error) = nats::wait_for_leaders(&monitors).await
        {
            tracing::warn!(%error, "the other nats-servers may not have new leaders yet");
        }
    }

    /// Asks each broker that can answer what it retains.
    async fn read_retained(&self) -> RetainedTopics {
        let mut inspection = RetainedTopics::new();
        let mut probes = Vec::new();
        for (index, host, settings) in self.system.brokers() {
            let LiveNode::Broker(broker) = self.node(index) else { continue };
            let Some(running) = &broker.running else { continue };
            if broker.run == RunState::Frozen {
                continue; // It does not answer.
            }
            // A client that asked Twinboard's broker would fill the trace with its own messages.
            if let RunningBroker::Native(native) = running {
                let serves = !matches!(
                    running.status().await.role,
                    Some(Role::Standby { .. } | Role::Waiting)
                );
                if serves && let Some(retained) = native.retained().await {
                    inspection.insert(Endpoint::Board(host.name.clone()), retained);
                }
                continue;
            }
            let address = match (running.address(), &settings.engine) {
                (Some(address), _) => (address.ip().to_string(), address.port()),
                (None, Engine::Remote(address)) => (address.host.clone(), address.port),
                (None, _) => continue,
            };
            let name = host.name.clone();
            probes.push(async move { (name, probe::retained(address).await) });
        }
        // A probe subscribes and waits for a moment of silence, so several run at once.
        let mut probes = futures_util::stream::iter(probes).buffer_unordered(probe::AT_ONCE);
        while let Some((name, found)) = probes.next().await {
            match found {
                Ok(found) => {
                    inspection.insert(Endpoint::Board(name), found);
                }
                Err(error) => {
                    tracing::warn!(board = %name, %error, "cannot read retained messages");
                }
            }
        }
        inspection
    }

    pub(super) fn cable(&self, name: &CableName) -> Option<&NamedCable> {
        self.hosts.iter().flat_map(Host::cables).find(|cable| cable.cable_ends.cable == *name)
    }

    pub(super) fn node(&self, index: NodeIndex) -> &LiveNode {
        &self.hosts[index.host].nodes[index.node]
    }

    pub(super) fn node_mut(&mut self, index: NodeIndex) -> &mut LiveNode {
        &mut self.hosts[index.host].nodes[index.node]
    }

    /// The handle of a built-in program that runs; `None` for any other node.
    fn program_handle(&self, index: NodeIndex) -> Option<&driver::Handle> {
        match self.node(index) {
            LiveNode::Program(program) => program.handle.as_ref(),
            LiveNode::Broker(_) | LiveNode::Command(_) | LiveNode::Balancer(_) => None,
        }
    }

    /// If the node is a counter: the running tallies that want its numbers from the same broker.
    fn tallies_of(&self, index: NodeIndex) -> Vec<TallyState> {
        let tallies = tallies::of_counter(&self.system, index).into_iter();
        tallies.filter_map(|tally| Some(self.program_handle(tally)?.watch_state())).collect()
    }

    /// Lets all cables to a node lead to where it listens now, or nowhere.
    pub(super) fn set_targets(&self, index: NodeIndex, targets: &[Target]) {
        let name = &self.system.node(index).name;
        for node in self.hosts.iter().flat_map(|host| &host.nodes) {
            node.set_targets(name, targets);
        }
    }

    /// Lets the programs that connect to a node dial at once.
    fn retry_programs(&self, node: NodeIndex) {
        for index in self.system.programs_of(&self.system.node(node).name) {
            if let LiveNode::Program(program) = self.node(index) {
                program.retry();
            }
        }
    }

    /// Removes what belongs to the old state, and records its last reports before new ones come.
    pub(super) fn forget_old_state(&mut self) {
        self.ran_built_in.clear();
        self.archived_states = self.data.archived_states();
        self.last_states = LastStatesFile::open(&self.data, self.clock.now());
        for node in self.hosts.iter_mut().flat_map(|host| &mut host.nodes) {
            match node {
                LiveNode::Broker(broker) => broker.counts = BrokerCounts::default(),
                LiveNode::Program(_) | LiveNode::Command(_) | LiveNode::Balancer(_) => {}
            }
        }
        self.record_waiting_reports(usize::MAX);
    }

    /// The local time, for the names of folders.
    pub(super) fn local_time(&self) -> OffsetDateTime {
        OffsetDateTime::now_utc().to_offset(self.epoch.offset())
    }
}
