//! Replaces the system of a running world after an edit, and restarts the changed nodes.
//!
//! An edit does not count as a failure. A program keeps the states of its sensors, the messages that
//! are under way arrive first, and no sensor changes by itself meanwhile.
//!
//! A broker whose persistence is switched gets an empty disk, because an old state must not come
//! back later. Its bridges then subscribe again, and could miss a change or bring an old retained
//! state. So all programs with sensors *pause* until the bridges and the other clients are back.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use twinboard_configuration::system::{Action, HostName, Node, NodeIndex, NodeName, Role, System};
use twinboard_messaging::program::sensors::handover::{Handover, OldPublishers};
use twinboard_messaging::program::sensors::preset::is_preset;
use twinboard_messaging::program::{ProgramState, Setup};

use super::{is_program, record_request, retry_bridges, start};
use crate::trace::fact::{EditWait, Fact};
use crate::trace::{Connection, Endpoint, Event};
use crate::verdict::is_quiet;
use crate::world::backend::WorldBackend;
use crate::world::snapshot::RunState;

const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// A bridge of mosquitto cannot be told to connect, and usually tries again within this time.
const BRIDGE_TIMEOUT: Duration = Duration::from_secs(7);
/// `mosquitto_sub` and most libraries try again after one second.
const CLIENT_TIMEOUT: Duration = Duration::from_millis(1_500);
const START_TIMEOUT: Duration = Duration::from_secs(3);
const DELIVERY_TIMEOUT: Duration = Duration::from_secs(1);

/// A program with sensors, after its process has ended.
struct EndedProgram<'a> {
    name: &'a NodeName,
    setup: &'a Setup,
    state: ProgramState,
    /// Whether the edit has ended it, so that it starts again.
    was_alive: bool,
    was_online: bool,
}

/// Ends the nodes that the new system does not have, or has in another way, and starts those that
/// are new in it. What was stopped by hand stays stopped.
pub(super) async fn change_system<W: WorldBackend>(
    world: &mut W,
    new: Arc<System>,
) -> Result<(), String> {
    let held = hold_sensors(world, true);
    let changed = replace_nodes(world, new).await;
    let released = hold_sensors(world, false);
    changed.and(held).and(released)
}

/// Holds or releases the sensors that change by themselves.
fn hold_sensors<W: WorldBackend>(world: &mut W, are_held: bool) -> Result<(), String> {
    let system = Arc::clone(world.system());
    let mut result = Ok(());
    for (index, _, program) in system.programs() {
        let has_timer = program.setup.sensors.iter().any(|sensor| sensor.every.is_some());
        if has_timer && *world.run_state(index) == RunState::Running {
            result = result.and(world.hold_timer(index, are_held));
        }
    }
    result
}

async fn replace_nodes<W: WorldBackend>(world: &mut W, new: Arc<System>) -> Result<(), String> {
    let old = Arc::clone(world.system());
    let new = Arc::new(Arc::unwrap_or_clone(new).with_console_of(&old, |_| true));
    let switched = switched_disks(&old, &new);
    let connections = ready_connections(world, &switched);
    let programs = end_programs_with_sensors(world, &old, &new, !switched.is_empty()).await;
    let restarted = end_changed_nodes(world, &old, &new).await;

    // If this fails, the old system starts again.
    let mut result = world.replace_system(new).await;
    let system = Arc::clone(world.system());
    let edits = programs
        .iter()
        .filter_map(|program| Some((program.setup, with_sensors(system.find(program.name)?)?)));
    let old_publishers = OldPublishers::among(edits);
    for program in &programs {
        hand_over(world, system.node_index(program.name)?, program, &old_publishers);
    }
    for board in switched_disks(&old, &system) {
        result = result.and(world.archive_disk(system.host_index(&board)?));
    }
    result = result.and(start_nodes(world, &old, &restarted).await);
    result = result.and(retry_bridges(world));
    if !programs.is_empty() {
        wait_for_return(world, &switched, &connections).await;
    }
    result.and(resume_programs(world, &programs).await)
}

/// Starts the `restarted` nodes, and the boards and nodes that the `old` system did not have.
async fn start_nodes<W: WorldBackend>(
    world: &mut W,
    old: &System,
    restarted: &BTreeSet<&NodeName>,
) -> Result<(), String> {
    let system = Arc::clone(world.system());
    for (at, host) in system.hosts.iter().enumerate() {
        if !host.spare && old.host_index(&host.name).is_err() {
            world.set_power(at, true);
        }
    }
    let mut result = Ok(());
    for index in system.indexes() {
        let node = system.node(index);
        let is_new = old.find(&node.name).is_none() && !node.is_spare();
        if world.has_power(index.host) && (is_new || restarted.contains(&node.name)) {
            result = result.and(start(world, index).await);
        }
    }
    result
}

/// Starts the programs that the edit has ended, and waits until what they publish at their start
/// has arrived. Otherwise, the next command could discard those messages.
async fn resume_programs<W: WorldBackend>(
    world: &mut W,
    programs: &[EndedProgram<'_>],
) -> Result<(), String> {
    let mut result = Ok(());
    let mut awaited = Vec::new();
    for program in programs.iter().filter(|program| program.was_alive) {
        let index = world.system().node_index(program.name)?;
        if world.has_power(index.host) {
            result = result.and(start(world, index).await);
            awaited.extend(program.was_online.then_some(index));
        }
    }
    world.recorded().handovers.clear();
    result = result.and(hold_sensors(world, true));
    if !awaited.is_empty() {
        let have_started =
            |world: &mut W| awaited.iter().all(|index| world.program_state(*index).restored);
        wait_until(world, EditWait::RestoredPrograms, have_started).await;
        wait_until(world, EditWait::FirstMessages, is_idle).await;
    }
    result
}

fn is_idle<W: WorldBackend>(world: &mut W) -> bool {
    let ledger = &world.recorded().ledger;
    is_quiet(ledger) && !ledger.tracker().has_open_handshake()
}

/// The boards whose brokers have another `persistence` in the `new` system.
fn switched_disks(old: &System, new: &System) -> Vec<HostName> {
    let switched = new.brokers().filter(|(_, host, broker)| {
        let before = old.find(&NodeName::new(host.name.as_str())).and_then(Node::as_broker);
        before.is_some_and(|before| before.settings.persistence != broker.settings.persistence)
    });
    switched.map(|(_, host, _)| host.name.clone()).collect()
}

/// The connections at these boards that await no answer, without those of programs with sensors.
fn ready_connections<W: WorldBackend>(world: &mut W, boards: &[HostName]) -> Vec<Arc<Connection>> {
    let system = Arc::clone(world.system());
    let has_sensors = |dialer: &Endpoint| match dialer {
        Endpoint::Program(name) => system.find(name).and_then(with_sensors).is_some(),
        _ => false,
    };
    let connections = world.recorded().ledger.tracker().connections();
    connections
        .filter(|it| it.is_accepted && it.requests.is_empty() && !has_sensors(&it.ends.dialer))
        .filter(|it| boards.iter().any(|board| it.ends.has_end_at(board)))
        .map(|it| Arc::clone(&it.ends))
        .collect()
}

/// Waits until each cable at these boards has as many new connections as it had `old` ones.
async fn wait_for_return<W: WorldBackend>(
    world: &mut W,
    boards: &[HostName],
    old: &[Arc<Connection>],
) {
    let old = old.iter().filter(|it| world.cable_state(&it.cable).is_some());
    let (bridges, clients): (Vec<_>, Vec<_>) = old.partition(|it| it.dialer.as_board().is_some());
    for (awaited, wait) in [(bridges, EditWait::Bridges), (clients, EditWait::Clients)] {
        let are_back = |world: &mut W| {
            let present = ready_connections(world, boards);
            awaited.iter().all(|old| {
                let new =
                    present.iter().filter(|it| it.cable == old.cable && it.number > old.number);
                new.count() >= awaited.iter().filter(|it| it.cable == old.cable).count()
            })
        };
        if !awaited.is_empty() {
            wait_until(world, wait, are_back).await;
        }
    }
}

/// Ends the edited programs that have sensors in both systems, and for a pause also the others that
/// run. The result includes the edited ones that had ended before.
async fn end_programs_with_sensors<'a, W: WorldBackend>(
    world: &mut W,
    old: &'a System,
    new: &System,
    is_pause: bool,
) -> Vec<EndedProgram<'a>> {
    let mut ended = Vec::new();
    for (index, name, _) in old.programs() {
        let Some(setup) = with_sensors(old.node(index)) else { continue };
        let runs = *world.run_state(index) == RunState::Running;
        let must_end = !new.has_same(old.node(index)) || (is_pause && runs);
        if !must_end || new.find(name).and_then(with_sensors).is_none() {
            continue;
        }
        if ended.is_empty() {
            wait_until(world, EditWait::EarlierMessages, is_idle).await;
        }
        let was_alive = world.run_state(index).is_alive();
        let was_online = runs && world.connection(index).is_online();
        if was_alive {
            world.record(Event::Note(format!("{name} restarts for an edit, and keeps its states")));
            world.record(Fact::ProgramEdited { program: name.clone() }.into());
            world.end(index, runs).await;
        }
        let state = world.program_state(index);
        ended.push(EndedProgram { name, setup, state, was_alive, was_online });
    }
    ended
}

/// Waits until a condition holds at two polls in a row, because one packet can cause another
/// a moment later. If it does not hold at the timeout, the trace records that, and the windows show
/// what is still missing.
async fn wait_until<W: WorldBackend>(
    world: &mut W,
    awaited: EditWait,
    holds: impl Fn(&mut W) -> bool,
) {
    let timeout = match awaited {
        EditWait::EarlierMessages | EditWait::FirstMessages => DELIVERY_TIMEOUT,
        EditWait::Bridges => BRIDGE_TIMEOUT,
        EditWait::Clients => CLIENT_TIMEOUT,
        EditWait::RestoredPrograms => START_TIMEOUT,
    };
    let mut has_held = false;
    for _ in 0..timeout.as_millis() / POLL_INTERVAL.as_millis() {
        world.wait(POLL_INTERVAL).await;
        let holds_now = holds(world);
        if has_held && holds_now {
            return;
        }
        has_held = holds_now;
    }
    if !has_held {
        // Unlike a note, a fact does not count for the checksum of a saved run.
        let timeout_ms = u64::try_from(timeout.as_millis()).unwrap_or(u64::MAX);
        world.record(Fact::EditWaitExpired { awaited, timeout_ms }.into());
    }
}

/// Ends the other nodes that `new` does not have, or has in another way: first the programs, then the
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
        // A command that the user has not allowed yet is stopped, but has never started.
        let has_ended =
            matches!(run, RunState::Stopped | RunState::Killed) && !world.awaits_consent(index);
        if has_ended || new.has_same(node) {
            continue;
        }
        let action = if new.find(&node.name).is_some() { Action::Restart } else { Action::Stop };
        record_request(world, index, action);
        // A frozen node cannot end cleanly.
        world.end(index, run != RunState::Frozen).await;
        ended.insert(&node.name);
    }
    ended
}

/// The setup of a built-in program with sensors.
fn with_sensors(node: &Node) -> Option<&Setup> {
    let Role::Program(program) = &node.role else { return None };
    Some(&program.setup).filter(|setup| setup.is_built_in() && !setup.sensors.is_empty())
}

/// Gives the states of an ended program to the one at `index` of the present system.
fn hand_over<W: WorldBackend>(
    world: &mut W,
    index: NodeIndex,
    old: &EndedProgram<'_>,
    old_publishers: &OldPublishers,
) {
    let system = Arc::clone(world.system());
    let Some(new) = with_sensors(system.node(index)) else { return };
    let mut handover = Handover::new(old.setup, &old.state, old.was_online, new);
    handover.old_publishers.clone_from(old_publishers);
    let removals = world.recorded().before_removals.entry(old.name.clone()).or_default();
    let undone = removals.extract_if(.., |(setup, _)| setup.sensors == new.sensors).last();
    if new.sensors.len() < old.setup.sensors.len() && is_preset(new.kind.name) {
        removals.push((old.setup.clone(), old.state.clone()));
    }
    if !old.was_alive {
        // The windows compare the displays with this, but the next process begins without it.
        let mut process = new.start(0, None);
        process.take_over(handover);
        return world.set_program_state(index, process.state().clone());
    }
    if let Some((_, earlier)) = undone {
        handover.add_removed(&earlier, new);
    }
    for event in handover.events(new) {
        world.record(Event::Program { program: old.name.clone(), event });
    }
    world.recorded().handovers.insert(old.name.clone(), handover);
}
