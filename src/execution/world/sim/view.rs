//! Collects the present state of the simulated hosts and cables for a snapshot. `world/view.rs`,
//! which the live world uses too, turns it into the views that windows and scripts read.

use twinboard_configuration::system::Role;
use twinboard_messaging::broker::status::TopicTable;

use super::world::{NodeKind, NodeState, World};
use crate::world::snapshot::BrokerCounts;
use crate::world::view::{self, BrokerInfo, HostInfo, NodeInfo};

impl World {
    /// The state of a host and of its nodes. It also notes how much a broker holds, so that later
    /// snapshots can show that while the broker is stopped.
    pub(super) fn host_info(&mut self, host: usize) -> HostInfo {
        let Self { system, sim, hosts, .. } = self;
        let mut disk = None;
        let nodes = system.hosts[host].nodes.iter().zip(&mut hosts[host].nodes);
        let nodes = nodes.filter_map(|(node, NodeState { run, kind })| match (&node.role, kind) {
            (Role::Broker(broker), NodeKind::Broker { number, counts }) => {
                disk = sim.disk(*number).fault();
                let status = sim.status(*number);
                if let Some(status) = &status {
                    *counts = view::broker_counts(broker, status);
                } else if !broker.settings.persistence {
                    *counts = BrokerCounts::default();
                }
                Some(NodeInfo::Broker(BrokerInfo {
                    relays: std::collections::BTreeMap::new(),
                    engine: broker.engine.to_string(),
                    run: run.clone(),
                    status,
                    observed_topics: TopicTable::default(),
                    counts: *counts,
                    port: broker.listen.first().map_or(0, std::net::SocketAddr::port),
                }))
            }
            (Role::Program(_), NodeKind::Program { client, state }) => {
                let state = sim.program_state(*client).unwrap_or(state).clone();
                Some(NodeInfo::Program { run: run.clone(), state })
            }
            (Role::Balancer(balancer), NodeKind::Balancer(number)) => {
                Some(NodeInfo::Balancer {
                    run: run.clone(),
                    port: balancer.listen.port(),
                    // The simulation has no HTTP.
                    http: None,
                    are_well: sim.are_well(*number),
                })
            }
            // Impossible: a node has the role that the system gives it.
            (Role::Broker(_) | Role::Program(_) | Role::Balancer(_), _) => None,
        });
        let nodes = nodes.collect();
        HostInfo { power: hosts[host].power, disk, nodes }
    }

    /// The views of all cables, with their faults and the packets that wait in them.
    pub(super) fn cable_views(&self) -> view::Cables {
        let connections = &self.sim.connections;
        let mut held = connections.held();
        let cables = self.wiring.cables.iter().flatten().map(|ends| {
            let held = held.remove(&ends.cable).unwrap_or_default();
            (ends, connections.cable(&ends.cable), held)
        });
        view::cables(self.world_record(), cables)
    }
}
