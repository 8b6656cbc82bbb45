//! An index of what is connected to what in a simulated system: the programs of each broker, and
//! the two ends of each cable. It is worked out once, so that the start of a node does not search
//! all others, and copies of a world share it.

use std::collections::BTreeMap;

use twinboard_configuration::system::name::{CableName, HostName, NodeName};
use twinboard_configuration::system::{Node, NodeIndex, Role, System, Target};

use crate::trace::{BridgeFacts, CableEnds, Endpoint};

#[derive(Default)]
pub(super) struct Wiring {
    /// The cables of each host, in the order of the live world.
    pub(super) cables: Vec<Vec<CableEnds>>,
    nodes: BTreeMap<NodeName, NodeIndex>,
    /// The programs that connect to each broker or balancer.
    programs: BTreeMap<NodeName, Vec<NodeIndex>>,
}

impl Wiring {
    pub(super) fn of(system: &System) -> Self {
        let mut nodes = BTreeMap::new();
        for index in system.indexes() {
            nodes.entry(system.node(index).name.clone()).or_insert(index);
        }
        let mut wiring = Self { nodes, programs: system.programs_by_target(), cables: Vec::new() };
        wiring.cables = wiring.cable_ends(system);
        wiring
    }

    /// The broker or balancer to which a program connects; `None` if it is outside the system.
    pub(super) fn node<'a>(&self, system: &'a System, target: &Target) -> Option<&'a Node> {
        let Target::Node(name) = target else { return None };
        Some(system.node(*self.nodes.get(name)?))
    }

    /// As [`System::programs_of`].
    pub(super) fn programs_of(&self, node: &NodeName) -> &[NodeIndex] {
        self.programs.get(node).map_or(&[], Vec::as_slice)
    }

    /// The cables of each host, in this order: those of its bridges, that of a standby to its
    /// primary, those of its programs and balancers, and those at its public ports, where any
    /// client can connect.
    fn cable_ends(&self, system: &System) -> Vec<Vec<CableEnds>> {
        let mut bridges: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for BridgeFacts { cable, local, remote, .. } in BridgeFacts::of(system) {
            let ends = CableEnds::new(cable, Some(local.clone()), remote);
            bridges.entry(local).or_default().push(ends);
        }
        let mut primaries: BTreeMap<_, _> = system.standbys().into_iter().collect();
        let mut by_host = Vec::new();
        for host in &system.hosts {
            let board = Endpoint::Board(host.name.clone());
            let mut cables = bridges.remove(&board).unwrap_or_default();
            if let Some(primary) = primaries.remove(&host.name)
                && let Some(options) =
                    host.broker().and_then(|broker| broker.settings.standby.as_ref())
            {
                let cable = CableName::new(&options.cable);
                let target = Endpoint::Board(primary);
                cables.push(CableEnds::new(cable, Some(board), target));
            }
            let mut at_public_ports = Vec::new();
            for node in &host.nodes {
                let end = Endpoint::of(node);
                let own_cable = CableName::new(node.name.as_str());
                match &node.role {
                    Role::Program(program) => {
                        let target = self.node(system, &program.target);
                        let target = target.map_or_else(
                            || Endpoint::of_target(system, &program.target),
                            Endpoint::of,
                        );
                        cables.push(CableEnds::new(own_cable, Some(end), target));
                        continue;
                    }
                    Role::Balancer(balancer) => {
                        cables.extend(balancer.targets.iter().map(|(target, cable)| {
                            CableEnds::new(
                                cable.clone(),
                                Some(end.clone()),
                                Endpoint::Board(HostName::new(target.as_str())),
                            )
                        }));
                    }
                    Role::Broker(_) => {}
                }
                at_public_ports.push(CableEnds::new(own_cable, None, end));
            }
            cables.extend(at_public_ports);
            by_host.push(cables);
        }
        by_host
    }
}
