//! A [`Snapshot`], and the views of hosts, nodes and cables in it. Their times count from
//! [`Snapshot::epoch`].

use std::collections::VecDeque;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use time::OffsetDateTime;

use crate::trace::{Endpoint, Entry, EntryLog};
use crate::verdict::{Breach, UnfinishedMessage, Verdict};
pub use crate::world::lab_view::LabView;
use twinboard_configuration::conf::Engine;
use twinboard_configuration::conf::secrets::Secrets;
use twinboard_configuration::system::System;
use twinboard_configuration::system::command::DiskFault;
use twinboard_configuration::system::name::{BridgeName, CableName, HostName, NodeName};
use twinboard_configuration::system::run_control::RunStatus;
use twinboard_messaging::broker::io::DISK_FULL;
pub use twinboard_messaging::broker::status::BridgeState;
use twinboard_messaging::broker::status::{Role, WaitingMessage};
pub use twinboard_messaging::cable::CableState;
use twinboard_messaging::cable::{Direction, Fault, FaultKind};
use twinboard_messaging::mqtt::{Filter, Message, QoS};
use twinboard_messaging::program::{ProgramState, Setup};

/// The state of a world at one moment, as plain values: its hosts and cables, the end of its trace,
/// and its verdict. Windows, scripts and reports read snapshots, and never the running nodes.
#[derive(Debug, Clone)]
pub struct Snapshot {
    /// The system that runs.
    pub system: Arc<System>,
    /// The start of all times, with the local offset from UTC.
    pub epoch: OffsetDateTime,
    /// The time of this snapshot.
    pub now: Duration,
    /// The folder of the scenario's state; empty in simulated time.
    pub data: PathBuf,
    /// The hosts, in the order of the scenario.
    pub hosts: Vec<HostView>,
    /// The cables, in the order of the hosts.
    pub cables: Vec<CableView>,
    /// The last entries of the trace, with all packets.
    pub entries: EntryLog,
    /// The last notable entries of the trace, oldest first.
    pub trace: VecDeque<Arc<Entry>>,
    /// The promises so far, and whether they were kept.
    pub verdict: Arc<Verdict>,
    /// The last loop for which a bridge was cut, in words.
    pub found_loop: Option<Arc<str>>,
    /// The folders of archived states, newest first.
    pub archived_states: Vec<PathBuf>,
    /// Why the last command failed and what to do; `None` if it succeeded.
    pub last_error: Option<String>,
    /// How many commands were carried out or failed.
    pub commands_done: u64,
    /// For a simulated run that is controlled by hand: where it is.
    pub run_status: Option<RunStatus>,
    /// What only the windows show.
    pub lab: LabView,
}

/// The state of a host.
#[derive(Debug, Clone)]
pub struct HostView {
    /// As in the scenario's files: `board1`.
    pub name: HostName,
    /// For people: "Board 1".
    pub title: String,
    /// Whether it has power.
    pub power: bool,
    /// The fault that a command has set, if any.
    pub disk: Option<DiskFault>,
    /// The nodes, in the order of the system.
    pub nodes: Vec<NodeView>,
}

/// A node of a host.
#[derive(Debug, Clone)]
#[expect(clippy::large_enum_variant, reason = "there are few of them, and they stay in their list")]
pub enum NodeView {
    /// An MQTT broker.
    Broker(BrokerView),
    /// A client of a broker.
    Program(ProgramView),
    /// Forwards TCP connections.
    Balancer(BalancerView),
}

/// Whether a node runs.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum RunState {
    /// The node runs.
    Running,
    /// The node keeps its connections, but does nothing.
    Frozen,
    /// The node was stopped, or has never run.
    Stopped,
    /// The node was killed, or its host lost power.
    Killed,
    /// The node could not start, or ended by itself. The text says why and what to do.
    Failed(String),
}

impl RunState {
    /// The state after a node was stopped (`cleanly`) or killed.
    pub fn ended(cleanly: bool) -> Self {
        if cleanly { Self::Stopped } else { Self::Killed }
    }

    /// Whether the node has its connections: a frozen one keeps them.
    pub fn is_alive(&self) -> bool {
        matches!(self, Self::Running | Self::Frozen)
    }
}

/// A broker.
#[derive(Debug, Clone)]
pub struct BrokerView {
    /// The same as the name of its host.
    pub name: NodeName,
    /// Whether it runs.
    pub run: RunState,
    /// The engine, with its version if it is another program: "native", "mosquitto 2.0.11".
    pub engine: String,
    /// Whether the broker reports what it holds. The native engine does, and rumqttd with
    /// Twinboard's journal. For others, the cables show who is connected.
    pub reports_status: bool,
    /// Its public port on loopback.
    pub port: u16,
    /// Whether its state survives a restart.
    pub persistent: bool,
    /// What it does, if it has a standby or is one.
    pub role: Option<Role>,
    /// How much it holds, or held when it last ran.
    pub counts: BrokerCounts,
    /// Why the store cannot save the state, if it cannot.
    pub store_trouble: Option<String>,
    /// Some of its retained messages, sorted by topic. Empty if it reports no status.
    pub retained: Vec<Arc<Message>>,
    /// Clients that are connected or have a session, sorted by id, without its own bridges.
    pub sessions: Vec<SessionView>,
    /// The bridges that this broker dials.
    pub bridges: Vec<BridgeView>,
}

impl BrokerView {
    /// Whether it is Twinboard's own broker, which also reports what it does with each message.
    pub fn is_native(&self) -> bool {
        self.engine.parse() == Ok(Engine::Native)
    }
}

/// How much a broker holds. A fresh start takes this away.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct BrokerCounts {
    /// Retained messages without `$SYS`.
    pub retained: usize,
    /// Persistent sessions, with those of bridges.
    pub sessions: usize,
    /// Messages queued or in flight to sessions.
    pub queued: usize,
    /// Messages refused since the start because a queue was full.
    pub refused: u64,
}

/// A session at a broker.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SessionView {
    /// The client id; for a bridge of the system, the bridge's name.
    pub client: String,
    /// Whether the broker believes that the client is connected.
    pub connected: bool,
    /// Messages queued or in flight to the client.
    pub queued: usize,
    /// The subscriber whose long queue delays this client's publications.
    pub waits_for: Option<String>,
    /// Its subscriptions; empty if the broker reports no status.
    pub subscriptions: Vec<(Filter, QoS)>,
    /// The first messages that are queued or in flight, oldest first.
    pub waiting: Vec<WaitingMessage>,
}

impl SessionView {
    /// The session of a connected client with an empty queue.
    pub fn connected(client: String) -> Self {
        Self {
            client,
            connected: true,
            queued: 0,
            waits_for: None,
            subscriptions: Vec::new(),
            waiting: Vec::new(),
        }
    }
}

/// A bridge as its own broker sees it, and what the remote broker believes.
#[derive(Debug, Clone)]
pub struct BridgeView {
    /// The name in its `connection` line.
    pub name: BridgeName,
    /// The state of its connection.
    pub state: BridgeState,
    /// The host of the remote broker, if it is part of the system.
    pub remote: Option<HostName>,
    /// Its `topic` lines.
    pub rules: Vec<String>,
    /// Messages queued or in flight to the remote broker.
    pub queued: usize,
    /// The first of these messages, oldest first.
    pub waiting: Vec<WaitingMessage>,
    /// The subscriber whose long queue delays messages from the remote broker.
    pub waits_for: Option<String>,
    /// Messages sent and received since the start.
    pub crossed: (u64, u64),
    /// Whether the remote broker believes that the bridge is connected; `None` if it reports no
    /// status.
    pub connected_at_remote: Option<bool>,
    /// The state of its cable.
    pub cable: CableState,
}

/// A balancer. It forwards each connection to a broker that is well.
#[derive(Debug, Clone)]
pub struct BalancerView {
    /// Unique in the system.
    pub name: NodeName,
    /// Whether it runs.
    pub run: RunState,
    /// Its public port on loopback.
    pub port: u16,
    /// The port at which it answers HTTP.
    pub http: Option<u16>,
    /// The brokers, in the order in which it tries them.
    pub targets: Vec<BalancerTargetView>,
}

/// A broker behind a balancer.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BalancerTargetView {
    /// The broker's host.
    pub host: HostName,
    /// The balancer's cable to the broker.
    pub cable: CableName,
    /// The state of that cable.
    pub state: CableState,
    /// How many clients the balancer has connected with this broker.
    pub clients: usize,
    /// Whether it gets new clients, by the balancer's checks.
    pub is_well: bool,
}

/// The state of a cable.
#[derive(Debug, Clone, PartialEq)]
pub struct CableView {
    /// The name of its bridge or program, or of the board or balancer with the public ports.
    pub name: CableName,
    /// Who dials; `None` at public ports, where any client can dial.
    pub dialer: Option<Endpoint>,
    /// Who listens.
    pub target: Endpoint,
    /// What the faults mean for packets: they pass or they do not.
    pub state: CableState,
    /// The active faults, in the order in which they were set.
    pub faults: Vec<Fault>,
    /// The packets that wait for a release: the first of each connection and direction.
    pub held: Vec<HeldView>,
    /// The messages whose senders wait for an acknowledgement, as the packets show it.
    pub unfinished: Vec<UnfinishedMessage>,
}

/// A packet that is held.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct HeldView {
    /// The number of its connection, as in the trace.
    pub connection: u64,
    /// The packet's direction.
    pub direction: Direction,
    /// The packet as text.
    pub description: String,
}

/// A program of a host.
#[derive(Debug, Clone)]
pub struct ProgramView {
    /// Unique in the system.
    pub name: NodeName,
    /// What is known of it before it runs.
    pub setup: Setup,
    /// Whether it connects to the broker of its own host.
    pub uses_own_broker: bool,
    /// Whether it runs.
    pub run: RunState,
    /// What it shows, or showed when it last ran.
    pub state: ProgramState,
}

impl ProgramView {
    /// Whether it has a shared subscription, so that others get some of the messages instead.
    pub fn shares_messages(&self) -> bool {
        self.setup.facts.subscribes.iter().any(|(filter, _)| filter.group().is_some())
    }

    /// Whether it is connected to a broker.
    pub fn is_online(&self) -> bool {
        self.run.is_alive() && self.state.connection.is_online()
    }
}

impl Snapshot {
    /// The secrets of the system, and the tokens with which clients have connected.
    pub fn secrets(&self) -> Secrets {
        let mut secrets = self.system.secrets();
        for name in self.lab.user_names.iter() {
            secrets.user(name);
        }
        for topic in self.lab.first_topics.iter() {
            secrets.add_topic(topic);
        }
        secrets
    }

    /// The verdict that the command line would give now, if nothing were under way.
    pub fn full_verdict(&self) -> Verdict {
        let mut verdict = Verdict::clone(&self.verdict);
        // A final verdict has them already.
        let is_new = |breach: &&Breach| {
            self.verdict.breaches.iter().all(|known| known.description != breach.description)
        };
        verdict.add(self.lab.breaches.iter().filter(is_new).cloned());
        verdict
    }

    /// All programs, with their hosts.
    pub fn programs(&self) -> impl Iterator<Item = (&HostView, &ProgramView)> {
        self.hosts.iter().flat_map(|host| host.programs().map(move |program| (host, program)))
    }

    /// All brokers, with their hosts.
    pub fn brokers(&self) -> impl Iterator<Item = (&HostView, &BrokerView)> {
        self.hosts.iter().filter_map(|host| Some((host, host.broker()?)))
    }

    /// A program and its host.
    pub fn program(&self, name: &NodeName) -> Option<(&HostView, &ProgramView)> {
        self.programs().find(|(_, program)| program.name == *name)
    }

    /// The broker to which a program's cable leads; none for a balancer, or a broker outside the
    /// system.
    pub fn broker_of(&self, program: &ProgramView) -> Option<&HostName> {
        let cable = self.cables.iter().find(|cable| cable.name.as_str() == program.name.as_str());
        cable?.target.as_board()
    }

    /// A program through which the user can publish at the broker of a board.
    pub fn publisher_at(&self, board: &HostName) -> Option<&ProgramView> {
        self.programs().map(|(_, program)| program).find(|program| {
            program.run == RunState::Running
                && program.is_online()
                && program.setup.is_built_in()
                && self.successor(&program.name).is_none()
                && self.broker_of(program) == Some(board)
        })
    }

    /// A bridge and the host of its broker.
    pub fn bridge(&self, name: &BridgeName) -> Option<(&HostView, &BridgeView)> {
        self.brokers().find_map(|(host, broker)| {
            Some((host, broker.bridges.iter().find(|bridge| bridge.name == *name)?))
        })
    }

    /// The bridge that uses a cable, and the host of its broker.
    pub fn bridge_of(&self, cable: &CableName) -> Option<(&HostView, &BridgeView)> {
        self.bridge(&BridgeName::new(cable.as_str()))
    }

    /// A node and its host.
    pub fn node(&self, name: &NodeName) -> Option<(&HostView, &NodeView)> {
        let mut hosts = self.hosts.iter();
        hosts.find_map(|host| Some((host, host.nodes.iter().find(|node| node.name() == name)?)))
    }
}

impl CableView {
    /// Whether the cable holds each packet until a command lets it pass.
    pub fn is_holding(&self) -> bool {
        self.faults.iter().any(|fault| matches!(fault.kind, FaultKind::Hold(_)))
    }

    pub fn is_in_slow_motion(&self) -> bool {
        let mut faults = self.faults.iter();
        faults.any(|fault| matches!(fault.kind, FaultKind::Hold(hold) if hold.only_messages))
    }

    /// All faults in one line.
    pub fn faults_text(&self) -> String {
        let faults: Vec<_> = self.faults.iter().map(ToString::to_string).collect();
        faults.join(", ")
    }
}

impl HostView {
    /// The broker, if the host has one.
    pub fn broker(&self) -> Option<&BrokerView> {
        self.nodes.iter().find_map(|node| match node {
            NodeView::Broker(broker) => Some(broker),
            NodeView::Program(_) | NodeView::Balancer(_) => None,
        })
    }

    /// Why the host's broker cannot save, in a few words; none if it can.
    pub fn disk_trouble(&self) -> Option<&str> {
        let trouble = self.broker()?.store_trouble.as_deref();
        // The status of a standby does not tell of its disk.
        if trouble.is_none() && self.disk == Some(DiskFault::Full) {
            return Some(DISK_FULL);
        }
        trouble
    }

    /// The host's programs.
    pub fn programs(&self) -> impl Iterator<Item = &ProgramView> {
        self.nodes.iter().filter_map(|node| match node {
            NodeView::Program(program) => Some(program),
            NodeView::Broker(_) | NodeView::Balancer(_) => None,
        })
    }

    /// The host's balancers.
    pub fn balancers(&self) -> impl Iterator<Item = &BalancerView> {
        self.nodes.iter().filter_map(|node| match node {
            NodeView::Balancer(balancer) => Some(balancer),
            NodeView::Broker(_) | NodeView::Program(_) => None,
        })
    }
}

impl NodeView {
    /// Whether the node is a `mosquitto_pub` or `mosquitto_sub` client from the lab's console.
    pub fn is_of_console(&self) -> bool {
        matches!(self, Self::Program(program) if program.setup.line().is_some())
    }

    /// The node's name.
    pub fn name(&self) -> &NodeName {
        match self {
            Self::Broker(broker) => &broker.name,
            Self::Program(program) => &program.name,
            Self::Balancer(balancer) => &balancer.name,
        }
    }

    /// Whether the node runs.
    pub fn run(&self) -> &RunState {
        match self {
            Self::Broker(broker) => &broker.run,
            Self::Program(program) => &program.run,
            Self::Balancer(balancer) => &balancer.run,
        }
    }
}
