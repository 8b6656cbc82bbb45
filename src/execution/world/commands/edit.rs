//! Replaces the system of a running world after an edit. Only the changed nodes restart.
//!
//! An edit is no failure: a program keeps the states of its sensors. A broker whose persistence is
//! switched gets an empty disk, because an old state must not come back later. Its bridges then
//! subscribe again, and could miss a change or bring an old retained state. So the programs with
//! sensors *pause* until the bridges are back.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use twinboard_configuration::system::{
    Action, CableName, HostName, Node, NodeIndex, NodeName, Role, System,
};
use twinboard_messaging::program::sensors::handover::Handover;
use twinboard_messaging::program::{ProgramState, Setup};

use super::{is_program, record_request, retry_bridges, start};
use crate::trace::Event;
use crate::trace::fact::Fact;
use crate::verdict::is_quiet;
use crate::world::backend::WorldBackend;
use crate::world::snapshot::RunState;

const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// A bridge of mosquitto cannot be told to connect, and usually tries again within this time.
const BRIDGE_TIMEOUT: Duration = Duration::from_secs(7);
const START_TIMEOUT: Duration = Duration::from_secs(3);
const DELIVERY_TIMEOUT: Duration = Duration::from_secs(1);

/// Ends the nodes that the new system does not have, or has in another way, and starts those that
/// are new in it. What was stopped by hand stays stopped.
pub(super) async fn change_system<W: WorldBackend>(
    world: &mut W,
    new: Arc<System>,
) -> Result<(), String> {
    let old = Arc::clone(world.system());
    let new = Arc::new(Arc::unwrap_or_clone(new).with_console_of(&old, |_| true));
    let last_states = last_states_of_stopped(world, &old, &new);
    let switched = switched_disks(&old, &new);
    let bridges = bridge_connections(world, &switched);
    let paused =
        if bridges.is_empty() { Vec::new() } else { pause_programs(world, &old, &new).await };
    let restarted = end_changed_nodes(world, &old, &new).await;
    let handovers = world.recorded().handovers.iter().filter(|(_, handover)| handover.is_current);
    let were_online: Vec<_> = handovers.map(|(name, _)| name.clone()).collect();
    let mut result = world.replace_system(new).await;
    if result.is_err() {
        // The old programs start again, whose sensors may have other places.
        world.recorded().handovers.clear();
    }
    let system = Arc::clone(world.system());
    for (name, state) in last_states {
        world.set_last_state(system.node_index(name)?, state);
    }
    for board in switched_disks(&old, &system) {
        result = result.and(world.archive_disk(system.host_index(&board)?));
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
    result = result.and(retry_bridges(world));
    if !paused.is_empty() {
        let are_back = |world: &mut W| {
            let present = bridge_connections(world, &switched);
            let mut awaited =
                bridges.iter().filter(|(cable, _)| world.cable_state(cable).is_some());
            awaited.all(|(cable, old)| present.get(cable) > Some(old))
        };
        wait_until(world, BRIDGE_TIMEOUT, are_back).await;
    }
    for name in paused {
        result = result.and(start(world, system.node_index(name)?).await);
    }
    world.recorded().handovers.clear();
    if !were_online.is_empty() {
        finish_start(world, &were_online).await;
    }
    result
}

/// Waits until these programs have started, and what they publish then has arrived. Otherwise, the
/// next edit could discard those messages.
async fn finish_start<W: WorldBackend>(world: &mut W, programs: &[NodeName]) {
    let have_started = |world: &mut W| {
        let mut indexes = programs.iter().filter_map(|name| world.system().node_index(name).ok());
        indexes.all(|index| world.last_state(index).restored)
    };
    wait_until(world, START_TIMEOUT, have_started).await;
    let is_idle = |world: &mut W| {
        let ledger = &world.recorded().ledger;
        is_quiet(ledger) && !ledger.tracker().has_open_handshake()
    };
    wait_until(world, DELIVERY_TIMEOUT, is_idle).await;
}

/// The boards whose brokers have another `persistence` in the `new` system.
fn switched_disks(old: &System, new: &System) -> Vec<HostName> {
    let switched = new.brokers().filter(|(_, host, broker)| {
        let before = old.find(&NodeName::new(host.name.as_str())).and_then(Node::as_broker);
        before.is_some_and(|before| before.settings.persistence != broker.settings.persistence)
    });
    switched.map(|(_, host, _)| host.name.clone()).collect()
}

/// The numbers of the connections of the bridges at these boards, if they await no answer.
fn bridge_connections<W: WorldBackend>(
    world: &mut W,
    boards: &[HostName],
) -> BTreeMap<CableName, u64> {
    let connections = world.recorded().ledger.tracker().connections();
    let ready =
        connections.filter(|it| it.is_accepted && it.requests.is_empty()).map(|it| &it.ends);
    let of_bridges = ready.filter(|ends| {
        ends.dialer.as_board().is_some() && boards.iter().any(|board| ends.has_end_at(board))
    });
    of_bridges.map(|ends| (ends.cable.clone(), ends.number)).collect()
}

/// Ends the running programs with sensors, and returns their names.
async fn pause_programs<'a, W: WorldBackend>(
    world: &mut W,
    old: &'a System,
    new: &System,
) -> Vec<&'a NodeName> {
    let mut paused = Vec::new();
    for (index, name, _) in old.programs() {
        if let Some(before) = with_sensors(old.node(index))
            && let Some(after) = new.find(name).and_then(with_sensors)
            && *world.run_state(index) == RunState::Running
        {
            hand_over(world, index, before, after).await;
            paused.push(name);
        }
    }
    paused
}

/// Waits until a condition holds at two polls in a row, because one packet can cause another
/// a moment later. After the timeout, the windows show what is still missing.
async fn wait_until<W: WorldBackend>(
    world: &mut W,
    timeout: Duration,
    holds: impl Fn(&mut W) -> bool,
) {
    let mut has_held = false;
    for _ in 0..timeout.as_millis() / POLL_INTERVAL.as_millis() {
        world.wait(POLL_INTERVAL).await;
        let holds_now = holds(world);
        if has_held && holds_now {
            return;
        }
        has_held = holds_now;
    }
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
    world.record(Event::Note(format!("{program} restarts for an edit, and keeps its states")));
    world.record(Fact::ProgramEdited { program: program.clone() }.into());
    world.end(index, runs).await;
    let last = world.last_state(index);
    let mut handover = Handover::new(old, &last, is_current, new);
    let removals = world.recorded().before_removals.entry(program.clone()).or_default();
    if new.sensors.len() < old.sensors.len() {
        removals.push((old.clone(), last));
    } else if let Some((_, earlier)) = removals.pop_if(|(setup, _)| setup.sensors == new.sensors) {
        handover.add_removed(&earlier, new);
    }
    for event in handover.events(new) {
        world.record(Event::Program { program: program.clone(), event });
    }
    world.recorded().handovers.insert(program, handover);
}
