//! Tells the nodes of a cluster which other nodes run, as gossip does outside the lab.
//!
//! A node stops its bridge to one that has left, and may learn of that late. So one announcement is
//! not enough: [`announce_members`] looks only at the present state, and each world repeats it.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use twinboard_configuration::system::{Action, BridgeName, NodeIndex, NodeName, System};
use twinboard_messaging::broker::BridgeCommand;
use twinboard_messaging::broker::status::BridgeState;

use super::command_bridge_at;
use crate::trace::Event;
use crate::world::backend::WorldBackend;
use crate::world::snapshot::RunState;

/// How often a world with a cluster calls [`announce_members`].
pub(in crate::world) const ANNOUNCE_EVERY: Duration = Duration::from_secs(1);

#[derive(Debug, Clone, Default)]
pub(in crate::world) struct Membership {
    /// The brokers of the system that belong to a cluster.
    nodes: Vec<NodeIndex>,
    /// The nodes that were announced, and have not ended since.
    announced: BTreeSet<NodeName>,
    /// These bridges stay stopped until the user starts them, or their broker starts again.
    stopped_by_hand: BTreeSet<BridgeName>,
}

impl Membership {
    pub(in crate::world) fn follow_system(&mut self, system: &System) {
        let nodes = system.brokers().filter(|(.., broker)| broker.settings.cluster.is_some());
        self.nodes = nodes.map(|(index, ..)| index).collect();
    }

    pub(in crate::world) fn record(&mut self, event: &Event) {
        match event {
            Event::Bridge { bridge, action: Action::Stop | Action::Kill } => {
                self.stopped_by_hand.insert(bridge.clone());
            }
            Event::Bridge { bridge, .. } => drop(self.stopped_by_hand.remove(bridge)),
            Event::Node { node, action: Action::Stop | Action::Kill | Action::Restart } => {
                self.announced.remove(node);
            }
            Event::Fresh => self.announced.clear(),
            _ => {}
        }
    }

    pub(in crate::world) fn has_cluster(&self) -> bool {
        !self.nodes.is_empty()
    }
}

/// Starts each stopped bridge between two nodes that run. If one of them is new, the bridge does not
/// wait for its next attempt.
pub(in crate::world) async fn announce_members<W: WorldBackend>(world: &mut W) {
    let system = Arc::clone(world.system());
    let mut nodes = world.recorded().membership.nodes.clone();
    nodes.retain(|node| world.run_state(*node).is_alive());
    let name = |node: &NodeIndex| system.node(*node).name.clone();
    let alive = nodes.iter().map(name).collect();
    let known = std::mem::replace(&mut world.recorded().membership.announced, alive);
    nodes.retain(|node| *world.run_state(*node) == RunState::Running);
    let running: BTreeSet<_> = nodes.iter().map(name).collect();
    for node in nodes {
        let Some(broker) = system.node(node).as_broker() else { continue };
        let Some(status) = world.broker_status(node).await else { continue };
        for (index, (bridge, status)) in broker.bridges.iter().zip(status.bridges).enumerate() {
            let stopped_by_hand = &mut world.recorded().membership.stopped_by_hand;
            if !known.contains(&name(&node)) {
                stopped_by_hand.remove(&bridge.name);
            }
            let Some(remote) = &bridge.remote else { continue };
            let is_wanted = broker.settings.bridges[index].peer
                && running.contains(remote)
                && !stopped_by_hand.contains(&bridge.name);
            let needs_start = status.state == BridgeState::Stopped || !known.contains(remote);
            let commands = [BridgeCommand::Start, BridgeCommand::Retry];
            if is_wanted
                && needs_start
                && let Err(why) = command_bridge_at(world, node, index, &commands)
            {
                world.record(Event::Note(why));
            }
        }
    }
}
