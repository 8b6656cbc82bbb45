//! Replaces the system of a running world after an edit. Only the changed nodes restart.
//!
//! An edit is no failure: a program keeps the states of its sensors. A broker whose persistence is
//! switched gets an empty disk, because an old state must not come back later.

use std::collections::BTreeSet;
use std::sync::Arc;

use twinboard_configuration::system::{Action, Node, NodeIndex, NodeName, Role, System};
use twinboard_messaging::program::sensors::handover::Handover;
use twinboard_messaging::program::{ProgramState, Setup};

use super::{is_program, record_request, retry_bridges, start};
use crate::trace::Event;
use crate::trace::fact::Fact;
use crate::world::backend::WorldBackend;
use crate::world::snapshot::RunState;

/// Ends the nodes that the new system does not have, or has in another way, and starts those that
/// are new in it. What was stopped by hand stays stopped.
pub(super) async fn change_system<W: WorldBackend>(
    world: &mut W,
    new: Arc<System>,
) -> Result<(), String> {
    let old = Arc::clone(world.system());
    let new = Arc::new(Arc::unwrap_or_clone(new).with_console_of(&old, |_| true));
    let last_states = last_states_of_stopped(world, &old, &new);
    let restarted = end_changed_nodes(world, &old, &new).await;
    let mut result = world.replace_system(new).await;
    let system = Arc::clone(world.system());
    for (name, state) in last_states {
        world.set_last_state(system.node_index(name)?, state);
    }
    for (index, host, broker) in system.brokers() {
        let before = old.find(&NodeName::new(host.name.as_str())).and_then(Node::as_broker);
        if before.is_some_and(|before| before.settings.persistence != broker.settings.persistence) {
            result = result.and(world.archive_disk(index.host));
        }
    }
    for (at, host) in system.hosts.iter().enumerate() {
        if !host.spare && old.host_index(&host.name).is_err() {
            world.set_power(at, true);
        }
    }
    for index in system.indexes().filter(|index| world.has_power(index.host)).collect::<Vec<_>>() {
        let node = system.node(index);
        let is_new = old.find(&node.name).is_none() && !node.is_spare();
        if is_new || restarted.contains(&node.name) {
            result = result.and(start(world, index).await);
        }
    }
    world.recorded().handovers.clear();
    result.and(retry_bridges(world))
}

/// Ends the nodes that `new` does not have, or has in another way: first the programs, then the
/// brokers and balancers. Returns their names.
async fn end_changed_nodes<'a, W: WorldBackend>(
    world: &mut W,
    old: &'a System,
    new: &System,
) -> BTreeSet<&'a NodeName> {
    let mut ended = BTreeSet::new();
    let (programs, servers): (Vec<_>, Vec<_>) =
        old.indexes().partition(|index| is_program(old, *index));
    for index in programs.into_iter().chain(servers) {
        let node = old.node(index);
        let run = world.run_state(index).clone();
        // A command that the user has not allowed yet is stopped, but not by hand.
        let is_stopped_by_hand =
            matches!(run, RunState::Stopped | RunState::Killed) && !world.awaits_consent(index);
        if is_stopped_by_hand || new.has_same(node) {
            continue;
        }
        let edited = new.find(&node.name);
        if let (Some(before), Some(after)) = (with_sensors(node), edited.and_then(with_sensors))
            && run.is_alive()
        {
            hand_over(world, index, before, after).await;
        } else {
            record_request(
                world,
                index,
                if edited.is_some() { Action::Restart } else { Action::Stop },
            );
            // A frozen node cannot end cleanly.
            world.end(index, run != RunState::Frozen).await;
        }
        ended.insert(&node.name);
    }
    ended
}

/// The setup of a built-in program with sensors.
fn with_sensors(node: &Node) -> Option<&Setup> {
    let Role::Program(program) = &node.role else { return None };
    Some(&program.setup).filter(|setup| setup.is_built_in() && !setup.sensors.is_empty())
}

/// What the edited programs that do not run have last shown, with their new sensors. The windows
/// compare the displays with that, but the next process begins without it.
fn last_states_of_stopped<'a, W: WorldBackend>(
    world: &W,
    old: &'a System,
    new: &System,
) -> Vec<(&'a NodeName, ProgramState)> {
    let stopped = old.indexes().filter(|index| !world.run_state(*index).is_alive());
    let states = stopped.filter_map(|index| {
        let node = old.node(index);
        let before = with_sensors(node).filter(|_| !new.has_same(node))?;
        let after = with_sensors(new.find(&node.name)?)?;
        let mut process = after.start(0, None);
        process.take_over(Handover::new(before, &world.last_state(index), false, after));
        Some((&node.name, process.state().clone()))
    });
    states.collect()
}

/// Ends a program, and leaves its states for its next process.
async fn hand_over<W: WorldBackend>(world: &mut W, index: NodeIndex, old: &Setup, new: &Setup) {
    let program = world.system().node(index).name.clone();
    let runs = *world.run_state(index) == RunState::Running;
    let is_current = runs && world.connection(index).is_online();
    world.record(Event::Note(format!("{program} is edited, and keeps its states")));
    world.record(Fact::ProgramEdited { program: program.clone() }.into());
    world.end(index, runs).await;
    let handover = Handover::new(old, &world.last_state(index), is_current, new);
    for event in handover.events(new) {
        world.record(Event::Program { program: program.clone(), event });
    }
    world.recorded().handovers.insert(program, handover);
}
