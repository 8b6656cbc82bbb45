//! Builds the views of hosts, nodes and cables that a snapshot contains.
//!
//! Each world collects the present state of its nodes in a [`HostInfo`] for each host. This file
//! joins that state with the configuration in the `System`, so that both worlds give the same kind
//! of snapshot. Only the native engine and rumqttd's journal report a status. For other brokers, the
//! views use what the packets on their cables show.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use twinboard_configuration::conf::Engine;
use twinboard_configuration::system::DiskFault;
use twinboard_configuration::system::{Broker, Host, Node, NodeIndex, Role, System, Target};
use twinboard_configuration::system::{CableName, HostName, NodeName};
use twinboard_messaging::balancer::CHECK_CLIENT;
use twinboard_messaging::broker::status::BridgeStatus;
use twinboard_messaging::broker::status::{SessionStatus, Status, TopicTable};
use twinboard_messaging::cable::{Cable, Direction};
use twinboard_messaging::mqtt::ClientId;
use twinboard_messaging::program::ProgramState;

use super::snapshot::{
    BalancerTargetView, BalancerView, BridgeState, BridgeView, BrokerCounts, BrokerView,
    CableState, CableView, HeldView, HostView, NodeView, ProgramView, RunState, SessionView,
};
use crate::trace::{CableEnds, PacketEvent};
use crate::verdict::UnfinishedMessage;
use crate::world::observed::ObservedConnections;
use crate::world::record::WorldRecord;

/// What a world knows of a host at one moment.
#[derive(Debug, Clone)]
pub(super) struct HostInfo {
    pub(super) power: bool,
    pub(super) disk: Option<DiskFault>,
    /// In the order of the system.
    pub(super) nodes: Vec<NodeInfo>,
}

/// What a world knows of a node. `are_well` says for each broker of a balancer whether it is
/// healthy.
#[derive(Debug, Clone)]
pub(super) enum NodeInfo {
    Broker(BrokerInfo),
    Program { run: RunState, state: ProgramState },
    Balancer { run: RunState, port: u16, http: Option<u16>, are_well: Vec<bool> },
}

/// What a world knows of a broker.
#[derive(Debug, Clone)]
pub(super) struct BrokerInfo {
    /// The name of the broker's software, with its version if that is known.
    pub(super) engine: String,
    pub(super) run: RunState,
    /// `None` if the broker does not run or reports none.
    pub(super) status: Option<Status>,
    /// What the packets show of a broker without a status.
    pub(super) observed_topics: TopicTable,
    /// The bridges from or to a rumqttd, which the lab runs in the broker's place, by their
    /// indexes.
    pub(super) relays: BTreeMap<usize, BridgeStatus>,
    /// Now, or when it last ran.
    pub(super) counts: BrokerCounts,
    /// The public port.
    pub(super) port: u16,
}

/// The packets that wait at a cable, by connection number and direction.
pub(super) type HeldPackets = Vec<((u64, Direction), Vec<(Duration, Bytes)>)>;

/// Finds the parts of a system that the views name. It is made once for each snapshot, so that the
/// time for a snapshot does not grow with the square of the system.
struct Names<'a> {
    nodes: BTreeMap<&'a NodeName, NodeIndex>,
    /// The names of all bridges, by their client ids.
    bridges: BTreeMap<&'a str, &'a str>,
}

impl<'a> Names<'a> {
    fn of(system: &'a System) -> Self {
        let mut bridges = BTreeMap::new();
        for bridge in system.brokers().flat_map(|(.., broker)| &broker.settings.bridges) {
            for id in [&bridge.remote_clientid, &bridge.local_clientid] {
                bridges.entry(id.as_str()).or_insert(bridge.name.as_str());
            }
        }
        let nodes = system.indexes().map(|index| (&system.node(index).name, index)).collect();
        Self { nodes, bridges }
    }

    /// The name of a client: that of the bridge, if a bridge of the system has this client id.
    fn client(&self, client: &str) -> String {
        (*self.bridges.get(client).unwrap_or(&client)).to_owned()
    }
}

/// The views of all hosts. `observed` has the connections of brokers that report no status.
pub(super) fn hosts(
    system: &System,
    hosts: &[HostInfo],
    cables: &[CableView],
    observed: &ObservedConnections,
) -> Vec<HostView> {
    let names = &Names::of(system);
    let states: BTreeMap<_, _> = cables.iter().map(|cable| (&cable.name, cable.state)).collect();
    let cable = |name: &CableName| states.get(name).copied().unwrap_or_default();
    let context = ViewContext { system, hosts, names, observed };
    let views = system.hosts.iter().zip(hosts).map(|(host, info)| HostView {
        name: host.name.clone(),
        title: host.title.clone(),
        power: info.power,
        disk: info.disk,
        nodes: host
            .nodes
            .iter()
            .zip(&info.nodes)
            .filter_map(|(node, info)| node_view(&context, host, node, info, &cable))
            .collect(),
    });
    views.collect()
}

/// What the view of one node needs to know of the whole world.
struct ViewContext<'a> {
    system: &'a System,
    hosts: &'a [HostInfo],
    names: &'a Names<'a>,
    observed: &'a ObservedConnections,
}

/// Joins a node's configuration with its present state. `cable` gives the state of a cable.
fn node_view(
    context: &ViewContext<'_>,
    host: &Host,
    node: &Node,
    info: &NodeInfo,
    cable: &impl Fn(&CableName) -> CableState,
) -> Option<NodeView> {
    let ViewContext { system, hosts, names, observed } = *context;
    match (&node.role, info) {
        (Role::Broker(broker), NodeInfo::Broker(info)) => {
            let mut bridges: Vec<_> = (0..broker.bridges.len())
                .map(|index| bridge_view(names, broker, index, info, hosts, cable, observed))
                .collect();
            if broker.is_remote()
                && let Some((index, _)) = broker.notifying_bridge()
            {
                bridges[index].state = notified_state(system, hosts, &node.name);
            }
            Some(NodeView::Broker(broker_view(names, node, broker, info, bridges, observed)))
        }
        (Role::Program(program), NodeInfo::Program { run, state }) => {
            let mut state = state.clone();
            if program.link.http {
                state.count_only_accepted_requests();
            }
            Some(NodeView::Program(ProgramView {
                name: node.name.clone(),
                setup: program.setup.clone(),
                uses_own_broker: matches!(
                    &program.target,
                    Target::Node(target) if target.as_str() == host.name.as_str()
                ),
                run: run.clone(),
                state,
            }))
        }
        (Role::Balancer(balancer), NodeInfo::Balancer { run, port, http, are_well }) => {
            let targets = balancer.targets.iter().enumerate();
            let targets = targets.map(|(index, (target, name))| BalancerTargetView {
                host: HostName::new(target.as_str()),
                cable: name.clone(),
                state: cable(name),
                clients: observed.through(name),
                is_well: are_well.get(index).copied().unwrap_or(true),
            });
            Some(NodeView::Balancer(BalancerView {
                name: node.name.clone(),
                run: run.clone(),
                port: *port,
                http: *http,
                targets: targets.collect(),
            }))
        }
        // Impossible: the nodes of a world have the roles that the system gives them.
        (Role::Broker(_) | Role::Program(_) | Role::Balancer(_), _) => None,
    }
}

/// The topics of all brokers that run.
pub(super) fn topics(system: &System, hosts: &[HostInfo]) -> BTreeMap<HostName, TopicTable> {
    let mut tables = BTreeMap::new();
    for (index, host, _) in system.brokers() {
        if let NodeInfo::Broker(info) = &hosts[index.host].nodes[index.node]
            && info.run.is_alive()
        {
            let table = info.status.as_ref().map_or(&info.observed_topics, |status| &status.topics);
            tables.insert(host.name.clone(), table.clone());
        }
    }
    tables
}

/// This many of the packets that wait in one direction of a connection are in a snapshot.
const MAX_HELD: usize = 64;

/// The views of the cables, and the first packets that wait in each connection and direction.
pub(super) type Cables = (Vec<CableView>, Vec<PacketEvent>);

/// The views of these cables, each with the packets that wait there.
pub(super) fn cables<'a>(
    record: &WorldRecord,
    cables: impl Iterator<Item = (&'a CableEnds, Cable, HeldPackets)>,
) -> Cables {
    let mut unfinished = record.ledger.protocol().unfinished();
    let mut first_held = Vec::new();
    let views = cables.map(|(ends, cable, packets)| {
        let mut unfinished = unfinished.remove(&ends.cable).unwrap_or_default();
        let mut held = Vec::new();
        for ((connection, direction), waiting) in packets {
            let packets = record.trace_builder.decode_waiting(connection, direction, waiting);
            first_held.extend(packets.iter().take(MAX_HELD).cloned());
            for packet in packets {
                // The trace does not have it yet, but its sender waits already.
                if let Some(message) = UnfinishedMessage::from_publish(&packet)
                    && !unfinished.contains(&message)
                {
                    unfinished.push(message);
                }
                held.push(HeldView { connection, direction, description: packet.describe() });
            }
        }
        CableView {
            name: ends.cable.clone(),
            dialer: ends.dialer.clone(),
            target: record.trace_builder.target(ends).unwrap_or(&ends.target).clone(),
            state: cable.state(),
            faults: cable.faults().to_vec(),
            held,
            unfinished,
        }
    });
    (views.collect(), first_held)
}

/// How much a broker holds, from its own status.
pub(super) fn broker_counts(broker: &Broker, status: &Status) -> BrokerCounts {
    let client_sessions = status.sessions.iter().filter(|session| session.persistent).count();
    let bridge_sessions = if status.bridges.is_empty() {
        0
    } else {
        broker.settings.bridges.iter().filter(|bridge| !bridge.local_cleansession).count()
    };
    let queued_for_clients: usize = status.sessions.iter().map(|session| session.queued).sum();
    let queued_for_bridges: usize = status.bridges.iter().map(|bridge| bridge.queued).sum();
    // A standby has no clients, but a copy of the sessions of its primary.
    let copy = status.topics.copy;
    BrokerCounts {
        retained: status.retained,
        sessions: client_sessions + copy.sessions + bridge_sessions,
        queued: queued_for_clients + queued_for_bridges + copy.queued,
        refused: status.refused,
    }
}

pub(super) fn reports_status(broker: &Broker) -> bool {
    broker.engine == Engine::Native || broker.has_journal()
}

fn broker_view(
    names: &Names<'_>,
    node: &Node,
    broker: &Broker,
    info: &BrokerInfo,
    bridges: Vec<BridgeView>,
    observed: &ObservedConnections,
) -> BrokerView {
    let reports_status = reports_status(broker);
    let sessions = if reports_status {
        let sessions = info.status.iter().flat_map(|status| &status.sessions);
        let sessions =
            sessions.filter(|session| !session.client.as_str().starts_with(CHECK_CLIENT));
        sessions.map(|session| session_view(names, session)).collect()
    } else {
        let clients = observed.clients(&HostName::new(node.name.as_str())).into_iter();
        clients.map(|client| SessionView::connected(names.client(&client))).collect()
    };
    BrokerView {
        name: node.name.clone(),
        run: info.run.clone(),
        engine: info.engine.clone(),
        reports_status,
        port: info.port,
        // The settings of an external broker are unknown.
        persistent: broker.uses_disk() || matches!(broker.engine, Engine::Remote(_)),
        role: info.status.as_ref().and_then(|status| status.role),
        counts: info.counts,
        store_trouble: info.status.as_ref().and_then(|status| status.store_error.clone()),
        retained: info
            .status
            .as_ref()
            .map_or_else(Vec::new, |status| status.retained_messages.clone()),
        sessions,
        bridges,
    }
}

/// The view of the bridge with this index among the bridges of `broker`.
fn bridge_view(
    names: &Names<'_>,
    broker: &Broker,
    index: usize,
    info: &BrokerInfo,
    hosts: &[HostInfo],
    cable: &impl Fn(&CableName) -> CableState,
    observed: &ObservedConnections,
) -> BridgeView {
    let bridge = &broker.bridges[index];
    let settings = &broker.settings.bridges[index];
    let status = info
        .status
        .as_ref()
        .and_then(|status| status.bridges.get(index))
        .or(info.relays.get(&index));
    let remote = bridge.remote.as_ref().and_then(|name| names.nodes.get(name));
    let remote = remote.and_then(|at| match &hosts[at.host].nodes[at.node] {
        NodeInfo::Broker(remote) => remote.status.as_ref(),
        NodeInfo::Program { .. } | NodeInfo::Balancer { .. } => None,
    });
    let connected_at_remote = remote.map(|remote| {
        let found = remote
            .sessions
            .binary_search_by(|session| session.client.cmp(&settings.remote_clientid));
        found.is_ok_and(|at| remote.sessions[at].connected)
    });
    BridgeView {
        name: bridge.name.clone(),
        state: match status {
            Some(status) => status.state.clone(),
            None if matches!(
                info.run,
                RunState::Stopped | RunState::Killed | RunState::Failed(_)
            ) =>
            {
                BridgeState::Stopped
            }
            // Without a status, the cable shows the state.
            None => observed
                .bridge(&bridge.name)
                .map_or(BridgeState::Connecting, |since| BridgeState::Connected { since }),
        },
        remote: bridge.remote.as_ref().map(|remote| HostName::new(remote.as_str())),
        rules: settings.rules.iter().map(ToString::to_string).collect(),
        queued: status.map_or(0, |status| status.queued),
        waiting: status.map_or_else(Vec::new, |status| status.waiting.clone()),
        waits_for: status
            .and_then(|status| status.waits_for.as_ref())
            .map(|client| names.client(client.as_str())),
        crossed: status.map_or((0, 0), |status| (status.sent, status.received)),
        connected_at_remote,
        cable: cable(&CableName::new(bridge.name.as_str())),
    }
}

/// The state of an external broker's bridge, as that broker has told a program that is connected to
/// it. `Connecting` stands for a state that is not known.
fn notified_state(system: &System, hosts: &[HostInfo], broker: &NodeName) -> BridgeState {
    let notification = system.programs_of(broker).into_iter().find_map(|index| {
        match &hosts[index.host].nodes[index.node] {
            NodeInfo::Program { state, .. } if state.connection.is_online() => state.bridge,
            _ => None,
        }
    });
    match notification {
        Some((true, since)) => BridgeState::Connected { since },
        Some((false, since)) => {
            BridgeState::Waiting { until: since, reason: "its broker says so".to_owned() }
        }
        None => BridgeState::Connecting,
    }
}

fn session_view(names: &Names<'_>, session: &SessionStatus) -> SessionView {
    let name = |client: &ClientId| names.client(client.as_str());
    SessionView {
        client: name(&session.client),
        connected: session.connected,
        queued: session.queued,
        waits_for: session.waits_for.as_ref().map(name),
        subscriptions: session.subscriptions.clone(),
        waiting: session.waiting.clone(),
    }
}
