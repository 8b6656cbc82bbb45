//! What is connected to what in a simulated system. It is worked out once, so that the start of a node does not
//! search all others, and copies of a world share it.

use std::collections::BTreeMap;

use crate::system::name::{CableName, HostName, NodeName};
use crate::system::{Node, NodeIndex, Role, System, Target};
use crate::trace::{BridgeFacts, CableEnds, Endpoint};

#[derive(Default)]
pub(super) struct Wiring {
    /// The cables of each host, in the order of the live world.
    pub(super) cables: Vec<Vec<CableEnds>>,
    nodes: BTreeMap<NodeName, NodeIndex>,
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

    /// The broker or balancer to which a program connects.
    pub(super) fn node<'a>(&self, system: &'a System, target: &Target) -> Option<&'a Node> {
        let Target::Node(name) = target else { return None };
        Some(system.node(*self.nodes.get(name)?))
    }

    /// As [`System::programs_of`].
    pub(super) fn programs_of(&self, node: &NodeName) -> &[NodeIndex] {
        self.programs.get(node).map_or(&[], Vec::as_slice)
    }

    fn cable_ends(&self, system: &System) -> Vec<Vec<CableEnds>> {
        let mut bridges: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for BridgeFacts { cable, local, remote, .. } in BridgeFacts::of(system) {
            let ends = CableEnds { cable, dialer: Some(local.clone()), target: remote };
            bridges.entry(local).or_default().push(ends);
        }
        let mut primaries: BTreeMap<_, _> = system.standbys().into_iter().collect();
        let mut all = Vec::new();
        for host in &system.hosts {
            let board = Endpoint::Board(host.name.clone());
            let mut cables = bridges.remove(&board).unwrap_or_default();
            if let Some(primary) = primaries.remove(&host.name)
                && let Some(options) =
                    host.broker().and_then(|broker| broker.settings.standby.as_ref())
            {
                let cable = CableName::new(&options.cable);
                let target = Endpoint::Board(primary);
                cables.push(CableEnds { cable, dialer: Some(board), target });
            }
            let mut fronts = Vec::new();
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
                        cables.push(CableEnds { cable: own_cable, dialer: Some(end), target });
                        continue;
                    }
                    Role::Balancer(balancer) => {
                        cables.extend(balancer.targets.iter().map(|(target, cable)| CableEnds {
                            cable: cable.clone(),
                            dialer: Some(end.clone()),
                            target: Endpoint::Board(HostName::new(target.as_str())),
                        }));
                    }
                    Role::Broker(_) => {}
                }
                fronts.push(CableEnds { cable: own_cable, dialer: None, target: end });
            }
            cables.extend(fronts);
            all.push(cables);
        }
        all
    }
}
