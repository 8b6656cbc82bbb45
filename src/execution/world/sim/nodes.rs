//! Starts, stops and freezes the nodes of a simulation. In [`Sim`], only brokers and balancers are
//! nodes; programs are among its clients.
//!
//! This file gives a broker's core its inputs, turns its outputs into simulated packets and
//! connections, and schedules its timers and its commits.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use twinboard_configuration::system::DiskFault;
use twinboard_configuration::system::name::{CableName, HostName, NodeName};
use twinboard_messaging::broker::StateChange;
use twinboard_messaging::broker::reasons::ConnectFailure;
use twinboard_messaging::broker::{Address, BridgeNumber, ConnId, Input, Output, Settings};
use twinboard_messaging::cable::CableState;
use twinboard_messaging::standby::StateObserver;
use twinboard_messaging::standby::{LINK, Replica};

use super::balancer::Balancer;
use super::disk::Disk;
use super::{NodeNumber, Sim, SimEvent};
use crate::trace::Event;
use crate::trace::fact::Fact;
use crate::world::sim::connections::ConnectionEnd;

/// A clean stop waits for at most this many commits. It needs the one that is being written, and one
/// with what the stop itself changes. A standby may get further ones without an end.
const COMMITS_AT_STOP: usize = 3;

/// The nodes by their names, and by the ports on which they listen.
#[derive(Debug, Clone, Default)]
pub(super) struct Directory {
    names: BTreeMap<HostName, NodeNumber>,
    ports: BTreeMap<u16, NodeNumber>,
}

/// The state of one node. It outlasts the starts and stops of the node.
#[derive(Debug, Clone)]
pub(super) struct NodeState {
    /// A broker has the name of its host, which the trace calls `board`.
    pub(super) name: HostName,
    settings: Settings,
    /// The port of its first listener.
    first_port: Option<u16>,
    /// The broker, which may be a standby; `None` while it does not run, and for a balancer.
    pub(super) broker: Option<Replica>,
    /// Finds the changes of the broker's state that the trace must have.
    observer: StateObserver,
    /// Only nodes that are balancers have one.
    pub(super) balancer: Option<Balancer>,
    pub(super) disk: Disk,
    /// Whether its whole host is switched off. Then an attempt to connect gets no answer, not even
    /// a refusal.
    pub(super) is_host_off: bool,
    /// Whether its ports are closed, and it only waits for its last commit.
    is_stopping: bool,
    /// Counts the starts: events of an earlier start are ignored.
    start: u64,
    /// When the broker's next timer is due.
    pub(super) wake: Option<Duration>,
    /// Inputs that wait until the node is thawed; `None` if it is not frozen.
    frozen: Option<Vec<Input>>,
    next_conn: u64,
}

impl NodeState {
    /// A node that does not run yet.
    pub(super) fn new(name: HostName, settings: Settings) -> Self {
        Self {
            name,
            settings,
            first_port: None,
            broker: None,
            observer: StateObserver::default(),
            balancer: None,
            disk: Disk::default(),
            is_host_off: false,
            is_stopping: false,
            start: 0,
            wake: None,
            frozen: None,
            next_conn: 0,
        }
    }

    pub(super) fn settings(&self) -> &Settings {
        &self.settings
    }

    /// In bytes.
    pub(super) fn max_packet_size(&self) -> usize {
        self.settings.limits.max_packet_size
    }

    pub(super) fn is_running(&self) -> bool {
        self.broker.is_some() || self.is_balancing()
    }

    pub(super) fn is_balancing(&self) -> bool {
        self.balancer.as_ref().is_some_and(|balancer| balancer.is_running)
    }

    /// Whether it accepts connections: a standby does not.
    pub(super) fn accepts(&self) -> bool {
        (self.broker.as_ref().is_some_and(Replica::listens) && !self.is_stopping)
            || self.is_balancing()
    }

    /// Whether it has been running since that start.
    pub(super) fn still_runs(&self, start: u64) -> bool {
        self.start == start && self.is_running()
    }

    pub(super) fn is_frozen(&self) -> bool {
        self.frozen.is_some()
    }
}

impl Sim {
    /// Gives the node with this name these ports of loopback, and these settings for its next start.
    /// If there is no such node, it is added, but not started.
    pub(super) fn set_node(
        &mut self,
        name: HostName,
        ports: &[u16],
        settings: Settings,
    ) -> NodeNumber {
        let directory = Arc::make_mut(&mut self.directory);
        let number = *directory.names.entry(name.clone()).or_insert(NodeNumber(self.nodes.len()));
        for port in ports {
            // Of several nodes with the same port, the one that was added first gets it.
            let first = directory.ports.entry(*port).or_insert(number);
            *first = number.min(*first);
        }
        match self.nodes.get_mut(number.0) {
            Some(state) => state.settings = settings,
            None => self.nodes.push(NodeState::new(name, settings)),
        }
        self.nodes[number.0].first_port = ports.first().copied();
        number
    }

    /// Closes the ports of all nodes, until [`Sim::set_node`] opens them again.
    pub(super) fn close_ports(&mut self) {
        Arc::make_mut(&mut self.directory).ports.clear();
    }

    /// The number of a broker or balancer of the system.
    pub(super) fn node_number(&self, name: &NodeName) -> NodeNumber {
        let number = self.directory.names.get(&HostName::new(name.as_str()));
        *number.expect("brokers and balancers are added before what refers to them")
    }

    /// The node that listens at an address.
    pub(super) fn listener(&self, address: &Address) -> Option<NodeNumber> {
        if !address.is_loopback() {
            return None;
        }
        self.directory.ports.get(&address.port).copied()
    }

    /// Ends a node as a power failure does: it closes no connection and saves nothing.
    pub fn power_off(&mut self, node: NodeNumber) {
        let commit_reached_disk = self.latency_model.reaches_disk();
        if self.nodes[node.0].broker.is_some() {
            self.record_change(node, StateChange::Stopped);
        }
        let state = &mut self.nodes[node.0];
        state.broker = None;
        state.frozen = None;
        state.wake = None;
        if let Some(balancer) = &mut state.balancer {
            balancer.end();
        }
        state.disk.lose_power(commit_reached_disk);
        for number in self.connections.of_node(node) {
            let Some(connection) = self.connections.get(number) else { continue };
            let is_dialer =
                matches!(connection.dialer, ConnectionEnd::Node(dialer, _) if dialer == node);
            let end = if is_dialer { connection.dialer } else { connection.target };
            // What was sent before a connection was closed still arrives.
            if connection.closed_end != Some(end) {
                self.drop_end(number, end);
            }
        }
    }

    /// Stops a node cleanly: it closes its connections and saves its state, however slow its disk is.
    pub(super) fn shut_down(&mut self, node: NodeNumber) {
        self.freeze_node(node, false);
        self.input(node, Input::Shutdown);
        self.nodes[node.0].is_stopping = true;
        for _ in 0..COMMITS_AT_STOP {
            let Some(commit) = self.disk(node).writing() else { break };
            while self.disk(node).writing() == Some(commit) && self.step_until(Duration::MAX) {}
        }
        self.nodes[node.0].is_stopping = false;
        self.power_off(node);
    }

    /// Freezes or thaws a node.
    pub(super) fn freeze_node(&mut self, node: NodeNumber, frozen: bool) {
        let state = &mut self.nodes[node.0];
        if frozen {
            state.frozen.get_or_insert_default();
            return;
        }
        for input in state.frozen.take().unwrap_or_default() {
            self.input(node, input);
        }
        self.input(node, Input::DeadlineReached);
    }

    /// Makes a broker's disk full or slow, or ends that.
    pub(super) fn set_disk(&mut self, node: NodeNumber, fault: Option<DiskFault>) {
        self.nodes[node.0].disk.set(fault);
        self.send_store_full(node);
    }

    fn send_store_full(&mut self, node: NodeNumber) {
        let reason = self.nodes[node.0].disk.full();
        self.input(node, Input::StoreFull { reason });
    }

    /// Replaces the disk of a broker that does not run by an empty one.
    pub fn empty_disk(&mut self, node: NodeNumber) {
        let fault = self.nodes[node.0].disk.fault();
        self.nodes[node.0].disk = Disk::default();
        self.nodes[node.0].disk.set(fault);
    }

    /// Starts a node after some time.
    pub fn power_on_after(&mut self, node: NodeNumber, after: Duration) {
        self.schedule(after, SimEvent::PowerOn(node));
    }

    /// Starts a balancer, or a broker with the state on its disk, unless it runs already.
    pub(super) fn power_on(&mut self, node: NodeNumber) {
        let now = self.now;
        let state = &mut self.nodes[node.0];
        if state.is_running() {
            return;
        }
        state.start += 1;
        if state.balancer.is_some() {
            let start = state.start;
            return self.start_balancer(node, start);
        }
        let seed = state.start ^ self.latency_model.seed();
        let stored_state = state.disk.open();
        state.observer = StateObserver::default();
        let settings = state.settings.clone();
        state.broker = Some(Replica::new(now, settings, stored_state, seed));
        self.apply_outputs(node, Vec::new());
        if self.nodes[node.0].disk.full().is_some() {
            self.send_store_full(node);
        }
    }

    /// Connects a bridge of this broker to `address`, or tells the broker that this has failed. The
    /// number `LINK` stands for the connection between a primary and its standby.
    pub(super) fn dial(&mut self, node: NodeNumber, bridge: BridgeNumber, address: &Address) {
        let remote = self.listener(address);
        let settings = &self.nodes[node.0].settings;
        let cable = match &settings.standby {
            Some(standby) if bridge == LINK => &standby.cable,
            _ => &settings.bridges[bridge.0].name,
        };
        let cable = CableName::new(cable);
        let cut = self.connections.cable(&cable).state() == CableState::Cut;
        let reachable = remote.filter(|remote| !cut && self.nodes[remote.0].accepts());
        let Some(remote) = reachable else {
            // A host without power does not even refuse. That matters only to a broker that
            // imitates mosquitto.
            let is_silent = settings
                .limits
                .has(twinboard_messaging::broker::differences::Difference::HastyReturn)
                && remote.is_some_and(|remote| self.nodes[remote.0].is_host_off);
            let failure =
                if is_silent { ConnectFailure::NoAnswer } else { ConnectFailure::Refused };
            let reason = failure.at(address);
            return self.input(node, Input::DialFailed { bridge, reason });
        };
        let conn = self.new_conn(node);
        let remote_conn = self.new_conn(remote);
        self.add_connection(
            &cable,
            ConnectionEnd::Node(node, conn),
            ConnectionEnd::Node(remote, remote_conn),
            Some(address.port).filter(|port| Some(*port) != self.nodes[remote.0].first_port),
        );
        self.input(node, Input::Dialled { bridge, conn });
    }

    /// Finishes a write to the disk and tells the broker, unless that has restarted since `start`.
    pub(super) fn committed(&mut self, node: NodeNumber, start: u64) {
        let state = &mut self.nodes[node.0];
        if state.start != start {
            return;
        }
        if let Some(number) = state.disk.finish() {
            self.input(node, Input::Committed { number });
        }
    }

    /// Gives an input to a node, if it runs.
    pub fn input(&mut self, node: NodeNumber, input: Input) {
        self.witness_input(node, &input);
        let now = self.now;
        let state = &mut self.nodes[node.0];
        if let Some(waiting) = &mut state.frozen {
            waiting.push(input);
        } else if let Some(broker) = &mut state.broker {
            let mut outputs = Vec::new();
            broker.handle(now, input, &mut outputs);
            self.apply_outputs(node, outputs);
        } else if state.is_running() {
            self.balance(node, input);
        }
    }

    /// Carries out the outputs of a broker.
    pub(super) fn apply_outputs(&mut self, node: NodeNumber, outputs: Vec<Output>) {
        let start = self.nodes[node.0].start;
        if self.record.is_some()
            && let NodeState { broker: Some(replica), observer, .. } = &mut self.nodes[node.0]
        {
            for change in observer.changes(replica) {
                self.record_change(node, change);
            }
        }
        let mut stalled = Vec::new();
        for output in outputs {
            self.witness_output(node, &output);
            match output {
                Output::Send { conn, packet } => {
                    if self.send(ConnectionEnd::Node(node, conn), &packet) {
                        stalled.push(conn);
                    }
                }
                Output::Pause { conn } => self.set_paused(ConnectionEnd::Node(node, conn), true),
                Output::Resume { conn } => self.set_paused(ConnectionEnd::Node(node, conn), false),
                Output::Close { conn, .. } => self.close(ConnectionEnd::Node(node, conn)),
                Output::Dial { bridge, address, .. } => {
                    let dialled = SimEvent::Dialled { node, start, bridge, address };
                    let latency = self.latency_model.latency();
                    self.schedule(latency, dialled);
                }
                Output::Event(event) => {
                    let board = self.nodes[node.0].name.clone();
                    self.record_event(Event::Broker { board, event });
                }
            }
        }
        for conn in stalled {
            self.input(node, Input::Stalled { conn });
        }
        self.schedule_commit_and_timer(node, start);
    }

    /// Begins to write a broker's next commit if its disk is idle, and sets its timer.
    fn schedule_commit_and_timer(&mut self, node: NodeNumber, start: u64) {
        let now = self.now;
        let state = &mut self.nodes[node.0];
        let Some(broker) = &mut state.broker else { return };
        let commit = if state.disk.writing().is_some() { None } else { broker.take_commit() };
        let deadline = broker.deadline();
        if let Some(commit) = commit {
            state.disk.begin(commit);
            let duration = self.latency_model.commit() + self.nodes[node.0].disk.extra_delay();
            self.schedule(duration, SimEvent::Committed { node, start });
        }
        let state = &mut self.nodes[node.0];
        if let Some(at) = deadline
            && state.wake.is_none_or(|wake| at < wake)
        {
            state.wake = Some(at);
            self.schedule(at.saturating_sub(now), SimEvent::Wake { node, start });
        }
    }

    /// Adds a change of a broker's state to the trace, unless the trace may lack some of its
    /// clients.
    fn record_change(&mut self, node: NodeNumber, change: StateChange) {
        if self.record.as_ref().is_some_and(|recorded| !recorded.has_raw_clients) {
            let board = self.nodes[node.0].name.clone();
            self.record_event(Fact::Broker { board, change }.into());
        }
    }

    pub(super) fn new_conn(&mut self, node: NodeNumber) -> ConnId {
        let state = &mut self.nodes[node.0];
        state.next_conn += 1;
        ConnId(state.next_conn)
    }
}
