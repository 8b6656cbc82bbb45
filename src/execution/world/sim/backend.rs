//! Implements [`WorldBackend`] for the simulated world. Most methods look up the number that
//! [`Sim`] has for a node, and pass the action on. The `async` ones never wait.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use twinboard_configuration::system::DiskFault;
use twinboard_configuration::system::name::CableName;
use twinboard_configuration::system::{NodeIndex, Role, System};
use twinboard_messaging::broker;
use twinboard_messaging::cable::{CableCommand, CableState};
use twinboard_messaging::mqtt::Message;
use twinboard_messaging::program::{ConnectionState, Input, ProgramState, command};

use super::world::{NodeKind, NodeState, World};
use super::{ClientNumber, NodeNumber, Sim};
use crate::trace::{Endpoint, Event};
use crate::verdict::RetainedTopics;
use crate::world::backend::WorldBackend;
use crate::world::record::WorldRecord;
use crate::world::snapshot::{BrokerCounts, RunState};
use crate::world::tallies;

impl WorldBackend for World {
    fn system(&self) -> &Arc<System> {
        &self.system
    }

    fn record(&mut self, event: Event) {
        self.sim.record_event(event);
    }

    fn recorded(&mut self) -> &mut WorldRecord {
        &mut self.sim.recorded().record
    }

    async fn replace_system(&mut self, system: Arc<System>) -> Result<(), String> {
        let old = Arc::clone(&self.system);
        self.place(&system)?;
        // A new board begins empty, even if it has the name of a removed one.
        for (index, host) in system.hosts.iter().enumerate() {
            if old.host_index(&host.name).is_err() {
                self.erase_disk(index)?;
            }
        }
        Ok(())
    }

    async fn replace_programs(&mut self, system: Arc<System>) -> Result<(), String> {
        self.place_nodes(&system);
        self.record_system();
        Ok(())
    }

    fn is_finished(&self, index: NodeIndex) -> bool {
        let program = self.client(index).and_then(|client| self.sim.programs.get(&client));
        program.is_some_and(|program| program.is_finished())
    }

    fn has_power(&self, host: usize) -> bool {
        self.hosts[host].power
    }

    fn set_power(&mut self, host: usize, on: bool) {
        self.hosts[host].power = on;
        for node in &self.hosts[host].nodes {
            if let NodeKind::Broker { number, .. } | NodeKind::Balancer(number) = node.kind {
                self.sim.nodes[number.0].is_host_off = !on;
            }
        }
    }

    fn run_state(&self, node: NodeIndex) -> &RunState {
        &self.node(node).run
    }

    async fn start(&mut self, index: NodeIndex) {
        let runs = self.run_state(index).is_alive();
        match (&self.node(index).kind, &self.system.node(index).role) {
            (NodeKind::Program { .. }, Role::Program(_)) if runs => return,
            // A program of the user is a real process, which cannot run in simulated time.
            (_, Role::Program(program)) if program.setup.command().is_some() => {
                let why = command::left_out([self.system.node(index).name.as_str()].into_iter());
                self.node_mut(index).run = RunState::Failed(why.unwrap_or_default());
                return;
            }
            (&NodeKind::Program { client, .. }, Role::Program(program)) => {
                if program.setup.waits_for_tallies() {
                    let awaited = tallies::of_counter(&self.system, index).into_iter();
                    let awaited = awaited.filter_map(|tally| self.client(tally)).collect();
                    let until = self.now() + tallies::LONGEST_WAIT;
                    self.sim.waiting_counters.insert(client, (awaited, until));
                }
                let target = self.wiring.node(&self.system, &program.target);
                let mut program = program.start(target, self.sim.latency_model.seed());
                let handovers = &mut self.sim.recorded().record.handovers;
                if let Some(handover) = handovers.remove(&self.system.node(index).name) {
                    program.take_over(handover);
                }
                self.sim.restart_program(client, program);
            }
            (&(NodeKind::Broker { number, .. } | NodeKind::Balancer(number)), _) => {
                self.sim.power_on(number);
                for client in self.running_programs_of(index) {
                    self.sim.dial_soon(client);
                }
            }
            (NodeKind::Program { .. }, Role::Broker(_) | Role::Balancer(_)) => {
                unreachable!("a node has the role that the system gives it")
            }
        }
        self.node_mut(index).run = RunState::Running;
        let name = self.system.node(index).name.clone();
        let now = self.now();
        self.recorded().history.attempts.add_start(name.as_str(), now);
    }

    async fn end(&mut self, index: NodeIndex, cleanly: bool) {
        if !self.run_state(index).is_alive() {
            return;
        }
        match self.node(index).kind {
            NodeKind::Broker { number, .. } => self.end_broker(index, number, cleanly),
            NodeKind::Balancer(number) => self.sim.power_off(number),
            NodeKind::Program { client, .. } => {
                if cleanly {
                    self.sim.finish_program(client);
                }
                if let Some(last) = self.sim.program_state(client).cloned() {
                    self.record_unprocessed(index, &last);
                    if let NodeKind::Program { state, .. } = &mut self.node_mut(index).kind {
                        *state = ProgramState { connection: ConnectionState::default(), ..last };
                    }
                }
                if cleanly {
                    self.sim.end_program(client);
                } else {
                    self.sim.kill_program(client);
                }
            }
        }
        self.node_mut(index).run = RunState::ended(cleanly);
    }

    async fn freeze(&mut self, index: NodeIndex, frozen: bool) -> Result<(), String> {
        match self.node(index).kind {
            NodeKind::Broker { number, .. } | NodeKind::Balancer(number) => {
                self.sim.freeze_node(number, frozen);
            }
            NodeKind::Program { client, .. } => self.sim.freeze_client(client, frozen),
        }
        self.node_mut(index).run = if frozen { RunState::Frozen } else { RunState::Running };
        Ok(())
    }

    fn send_to_broker(&mut self, index: NodeIndex, input: broker::Input) -> Result<(), String> {
        if let NodeKind::Broker { number, .. } = self.node(index).kind {
            self.sim.input(number, input);
        }
        Ok(())
    }

    async fn broker_status(&self, index: NodeIndex) -> Option<broker::Status> {
        let NodeKind::Broker { number, .. } = self.node(index).kind else { return None };
        self.sim.status(number)
    }

    fn connection(&self, index: NodeIndex) -> ConnectionState {
        let state = self.client(index).and_then(|client| self.sim.program_state(client));
        state.map_or_default(|state| state.connection.clone())
    }

    fn program_state(&self, index: NodeIndex) -> ProgramState {
        match &self.node(index).kind {
            NodeKind::Program { client, state } => {
                self.sim.program_state(*client).unwrap_or(state).clone()
            }
            NodeKind::Broker { .. } | NodeKind::Balancer(_) => ProgramState::default(),
        }
    }

    fn set_program_state(&mut self, index: NodeIndex, last: ProgramState) {
        if let NodeKind::Program { state, .. } = &mut self.node_mut(index).kind {
            *state = last;
        }
    }

    fn hold_timer(&mut self, index: NodeIndex, is_held: bool) -> Result<(), String> {
        if let Some(client) = self.client(index) {
            self.sim.hold_timer(client, is_held);
        }
        Ok(())
    }

    fn send_input(&mut self, index: NodeIndex, input: Input) -> Result<(), String> {
        if let Some(client) = self.client(index) {
            self.sim.send_input(client, input);
        }
        Ok(())
    }

    fn publish_message(&mut self, index: NodeIndex, message: Message) -> Result<(), String> {
        if let Some(client) = self.client(index) {
            self.sim.publish_as_program(client, message);
        }
        Ok(())
    }

    fn cable_state(&self, name: &CableName) -> Option<CableState> {
        let exists = self.wiring.cables.iter().flatten().any(|ends| ends.cable == *name);
        exists.then(|| self.sim.connections.cable(name).state())
    }

    fn apply(&mut self, name: &CableName, command: CableCommand) {
        self.sim.command_cable(name, command);
    }

    fn mend_cables(&mut self, host: usize) {
        for ends in &self.wiring.cables[host] {
            self.sim.command_cable(&ends.cable, CableCommand::Mend);
        }
    }

    fn set_disk(&mut self, host: usize, fault: Option<DiskFault>) {
        for node in &self.hosts[host].nodes {
            if let NodeKind::Broker { number, .. } = node.kind {
                self.sim.set_disk(number, fault);
            }
        }
    }

    fn erase_disk(&mut self, host: usize) -> Result<(), String> {
        for node in &mut self.hosts[host].nodes {
            if let NodeKind::Broker { number, counts } = &mut node.kind {
                self.sim.empty_disk(*number);
                *counts = BrokerCounts::default();
            }
        }
        Ok(())
    }

    async fn judge(&mut self) {
        let mut inspection = RetainedTopics::new();
        for (index, host, _) in self.system.brokers() {
            let node = self.node(index);
            let NodeKind::Broker { number, .. } = node.kind else { continue };
            if node.run == RunState::Frozen {
                continue; // It does not answer.
            }
            let Some(broker) = self.sim.broker(number) else { continue };
            inspection.insert(Endpoint::Board(host.name.clone()), broker.retained_messages());
        }
        let snapshot = self.snapshot();
        let conclusion = self.recorded().conclusion(&inspection, &snapshot);
        self.record(conclusion);
    }

    async fn wait(&mut self, time: Duration) {
        self.run_until(self.now() + time);
    }

    fn archive_state(&mut self) -> Result<String, String> {
        for node in self.hosts.iter_mut().flat_map(|host| &mut host.nodes) {
            if let NodeKind::Broker { number, counts } = &mut node.kind {
                self.sim.empty_disk(*number);
                *counts = BrokerCounts::default();
            }
        }
        Ok("A fresh start on empty disks".to_owned())
    }

    fn restore_state(&mut self, _aside: &Path) -> Result<String, String> {
        Err("a simulated run has no archived data: go back in time instead".to_owned())
    }
}

impl World {
    fn node_mut(&mut self, index: NodeIndex) -> &mut NodeState {
        &mut self.hosts[index.host].nodes[index.node]
    }

    /// The simulated client of a program; `None` for a broker or a balancer.
    pub(super) fn client(&self, index: NodeIndex) -> Option<ClientNumber> {
        match self.node(index).kind {
            NodeKind::Program { client, .. } => Some(client),
            NodeKind::Broker { .. } | NodeKind::Balancer(_) => None,
        }
    }

    /// The clients of the running programs that connect to a node.
    fn running_programs_of(&self, node: NodeIndex) -> Vec<ClientNumber> {
        let connected = self.wiring.programs_of(&self.system.node(node).name).iter().copied();
        let running = connected.filter(|index| *self.run_state(*index) == RunState::Running);
        running.filter_map(|index| self.client(index)).collect()
    }

    /// Stops or kills a broker. Without persistence, it loses all that it holds.
    fn end_broker(&mut self, index: NodeIndex, number: NodeNumber, cleanly: bool) {
        if cleanly {
            self.sim.shut_down(number);
        } else {
            self.sim.power_off(number);
        }
        let settings = self.system.hosts[index.host].broker().map(|broker| &broker.settings);
        if settings.is_some_and(|settings| !settings.persistence) {
            self.sim.empty_disk(number);
            if let NodeKind::Broker { counts, .. } = &mut self.node_mut(index).kind {
                *counts = BrokerCounts::default();
            }
        }
    }
}

impl Sim {
    /// The record of a [`World`], which always has one.
    pub(super) fn recorded(&mut self) -> &mut super::watch::Recorded {
        self.record.as_mut().expect("a world records from its start")
    }
}
