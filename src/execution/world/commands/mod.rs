//! Carries out the requests to a world: starts, stops and freezes nodes, switches the power of
//! hosts, sets faults on cables and disks, and replaces the system after an edit.
//!
//! This file checks whether a request is possible, records it in the trace, and orders its steps.
//! It acts only through [`WorldBackend`], so the live and the simulated world follow the same
//! rules. [`execute`] is the entry point. Each error is a sentence for the user.
//!
//! A spare node starts only on request. The flag of `world.end` is true for a clean stop, and false
//! for a kill.

mod edit;
mod goal;
pub(super) mod membership;

use std::path::Path;
use std::sync::Arc;

use twinboard_configuration::conf::{Engine, compatibility};
use twinboard_configuration::system::{
    Action, BridgeName, CableName, Command, DiskFault, HostName, NodeName,
};
use twinboard_configuration::system::{Broker, Host, NodeIndex, Role, System};
use twinboard_messaging::broker::{self, BridgeCommand, BridgeNumber};
use twinboard_messaging::cable::{CableCommand, CableState};
use twinboard_messaging::mqtt::{ClientId, Message};
use twinboard_messaging::program::{ConnectionState, Input};

use self::membership::announce_members;
use super::console;
use super::request::Request;
use super::snapshot::RunState;
use crate::trace::Event;
use crate::trace::fact::Fact;
use crate::world::backend::WorldBackend;

/// Carries out a request. An error goes to the snapshots and the trace.
pub(super) async fn execute<W: WorldBackend>(world: &mut W, request: Request) {
    world.recorded().reopen_verdict();
    let result = match request.clone() {
        Request::Command(command) => carry_out(world, command).await,
        Request::Live(request) => world.handle_live(request).await,
    };
    announce_members(world).await;
    let error = match result {
        Ok(()) => goal::why_ignored(world, &request).await,
        Err(error) => {
            world.record(Event::Note(error.clone()));
            Some(error)
        }
    };
    // A refused request still counts as done if its goal holds, such as thawing a running node.
    let is_done = error.is_none() || goal::already_holds(world, &request);
    let recorded = world.recorded();
    recorded.why_not_done = if is_done { None } else { error.clone() };
    recorded.last_error = error;
    recorded.commands_done += 1;
}

/// The loop protection: cuts a bridge through which a message has come back too often.
pub(super) fn cut_looping_bridge<W: WorldBackend>(world: &mut W) {
    // `fuse` is the scenario's limit for how often a message may come back.
    let fuse = world.system().fuse;
    let Some((cable, note)) = world.recorded().bridge_to_cut(fuse) else { return };
    if world.cable_state(&cable) != Some(CableState::Whole) {
        return;
    }
    world.recorded().found_loop = Some(Arc::clone(&note));
    world.recorded().loop_cuts.insert(cable.clone(), Arc::clone(&note));
    world.apply(&cable, CableCommand::cut());
    world.record(Event::Note(note.to_string()));
    world.record(Event::Cable { cable, command: CableCommand::cut() });
}

/// Carries out a command. The error says what went wrong and what to do.
async fn carry_out<W: WorldBackend>(world: &mut W, command: Command) -> Result<(), String> {
    match command {
        Command::Toggle { program, sensor } => send_input(world, &program, Input::Toggle(sensor)),
        Command::Set { program, sensor, value } => {
            send_input(world, &program, Input::Set(sensor, value))
        }
        Command::Publish { program, count } => publish_more(world, &program, count),
        Command::KeepCounting { program } => send_input(world, &program, Input::KeepCounting),
        Command::Console(line) => console::run(world, &line.0).await,
        Command::EraseDisk { board } => erase_disk(world, &board),
        Command::Message { program, message } => publish_as(world, &program, message),
        Command::Node { node, action } => act_on_node(world, &node, action).await,
        Command::Bridge { bridge, action } => act_on_bridge(world, &bridge, action),
        Command::EndSession { board, client } => end_session(world, &board, client),
        Command::RetryNow { bridge } => command_bridge(world, &bridge, &[BridgeCommand::Retry]),
        Command::Power { board, on } => power(world, &board, on).await,
        Command::Cable { cable, command } => act_on_cable(world, &cable, command),
        Command::Disk { board, fault } => act_on_disk(world, &board, fault),
        Command::Reconnect => {
            reconnect_stalled(world);
            Ok(())
        }
        Command::Judge => {
            world.judge().await;
            Ok(())
        }
        Command::FreshStart => fresh_start(world).await,
        Command::RestoreState { aside } => restore_state(world, &aside).await,
        Command::ChangeSystem(system, _) => edit::change_system(world, system).await,
        // Only simulated runs have this. Their owner does it and asks no world.
        Command::RunControl(_) => Err("only a simulated run can be paused or stepped".to_owned()),
        // The owner of the world ends it and does not pass this on.
        Command::Quit => Ok(()),
    }
}

/// Repairs all cables and disks, and switches on all hosts except the spare ones, which wait for a
/// command.
pub(super) async fn start_everything<W: WorldBackend>(world: &mut W) -> Result<(), String> {
    let mut result = Ok(());
    for host in 0..world.system().hosts.len() {
        world.mend_cables(host);
        world.set_disk(host, None);
        if !world.system().hosts[host].spare
            && let Err(why) = power_on(world, host).await
        {
            result = Err(why);
        }
    }
    result.and(retry_bridges(world))
}

/// Lets bridges dial at once: some tried before their remote broker ran.
fn retry_bridges<W: WorldBackend>(world: &mut W) -> Result<(), String> {
    let system = Arc::clone(world.system());
    for (index, _, broker) in system.brokers() {
        if *world.run_state(index) == RunState::Running {
            // Only bridges that run in this process take commands: those of Twinboard's own broker,
            // and relays.
            let takes_commands = |bridge: &usize| {
                broker.engine == Engine::Native || system.is_relay(broker, *bridge)
            };
            for bridge in (0..broker.bridges.len()).filter(takes_commands) {
                command_bridge_at(world, index, bridge, &[BridgeCommand::Retry])?;
            }
        }
    }
    Ok(())
}

/// Stops all programs cleanly, then all brokers. Brokers without persistence stop first, because
/// such a node of a cluster tells the other nodes that it leaves.
pub(super) async fn stop_everything<W: WorldBackend>(world: &mut W) {
    // A successor that is offline may have ended long ago. One that is connected keeps its place.
    world.stop_awaiting_successors();
    let system = Arc::clone(world.system());
    let stop_order = |node: &NodeIndex| match &system.node(*node).role {
        Role::Program(_) => 0,
        Role::Broker(broker) if !broker.settings.persistence => 1,
        Role::Broker(_) | Role::Balancer(_) => 2,
    };
    let mut nodes: Vec<_> = system.indexes().collect();
    nodes.sort_by_key(stop_order);
    for node in nodes {
        world.end(node, true).await;
    }
    for host in 0..world.system().hosts.len() {
        world.set_power(host, false);
    }
}

fn is_program(system: &System, node: NodeIndex) -> bool {
    match system.node(node).role {
        Role::Program(_) => true,
        Role::Broker(_) | Role::Balancer(_) => false,
    }
}

fn send_input<W: WorldBackend>(
    world: &mut W,
    program: &NodeName,
    input: Input,
) -> Result<(), String> {
    let node = running_program(world, program)?;
    world.send_input(node, input).map_err(|error| format!("{program}: {error}"))
}

/// Lets a counter publish `count` more numbers, or a program with sensors publish them again.
fn publish_more<W: WorldBackend>(
    world: &mut W,
    program: &NodeName,
    count: u64,
) -> Result<(), String> {
    let node = world.system().node_index(program)?;
    match &world.system().node(node).role {
        Role::Program(settings)
            if settings.setup.can("publish") || settings.setup.can("republish") => {}
        Role::Program(_) | Role::Broker(_) | Role::Balancer(_) => {
            return Err(format!(
                "{program} is not a counter and has no sensors, so it has nothing to publish"
            ));
        }
    }
    send_input(world, program, Input::PublishNumbers(count))
}

/// Publishes a message through the connection of a program.
fn publish_as<W: WorldBackend>(
    world: &mut W,
    program: &NodeName,
    message: Message,
) -> Result<(), String> {
    let node = running_program(world, program)?;
    if !matches!(world.connection(node), ConnectionState::Online { .. }) {
        return Err(format!("{program} is not connected: wait until it is online"));
    }
    if let Role::Program(sender) = &world.system().node(node).role {
        world.system().check_message(sender, &message)?;
    }
    world.publish_message(node, message).map_err(|error| format!("{program}: {error}"))
}

fn running_program<W: WorldBackend>(world: &W, name: &NodeName) -> Result<NodeIndex, String> {
    let node = world.system().node_index(name)?;
    if !is_program(world.system(), node) {
        return Err(format!("{name} is not a program"));
    }
    match world.run_state(node) {
        RunState::Running => Ok(node),
        RunState::Frozen => Err(format!("{name} is frozen: thaw it first")),
        RunState::Stopped | RunState::Killed | RunState::Failed(_) => {
            Err(format!("{name} does not run: start it first"))
        }
    }
}

async fn act_on_node<W: WorldBackend>(
    world: &mut W,
    name: &NodeName,
    action: Action,
) -> Result<(), String> {
    let node = world.system().node_index(name)?;
    check_power(world, node.host, action)?;
    let description = match &world.system().node(node).role {
        Role::Broker(broker) => {
            check_local_broker(broker, &world.system().hosts[node.host])?;
            format!("the broker of {name}")
        }
        Role::Program(_) | Role::Balancer(_) => name.to_string(),
    };
    check_freeze(&description, world.run_state(node), action)?;
    record_request(world, node, action);
    if matches!(action, Action::Freeze | Action::Thaw) {
        world.freeze(node, action == Action::Freeze).await?;
    }
    let mut ended = Ok(());
    if matches!(action, Action::Stop | Action::Restart | Action::Kill) {
        ended = end(world, node, action != Action::Kill).await;
    }
    if matches!(action, Action::Start | Action::Restart) {
        start(world, node).await?;
    }
    ended
}

/// Stops or kills a node. The error says why its stop was not clean; the node has ended all the
/// same.
async fn end<W: WorldBackend>(world: &mut W, node: NodeIndex, cleanly: bool) -> Result<(), String> {
    let was_alive = world.run_state(node).is_alive();
    world.end(node, cleanly).await;
    match world.run_state(node) {
        RunState::Failed(why) if was_alive => Err(why.clone()),
        _ => Ok(()),
    }
}

/// Starts a node. The error says why it does not run.
async fn start<W: WorldBackend>(world: &mut W, node: NodeIndex) -> Result<(), String> {
    world.start(node).await;
    if let RunState::Failed(why) = world.run_state(node) {
        return Err(why.clone());
    }
    if !is_program(world.system(), node) {
        announce_members(world).await;
    }
    Ok(())
}

fn act_on_bridge<W: WorldBackend>(
    world: &mut W,
    name: &BridgeName,
    action: Action,
) -> Result<(), String> {
    let commands: &[BridgeCommand] = match action {
        Action::Start => &[BridgeCommand::Start],
        Action::Stop => &[BridgeCommand::Stop],
        Action::Restart => &[BridgeCommand::Stop, BridgeCommand::Start],
        Action::Kill => &[BridgeCommand::Kill],
        Action::Freeze | Action::Thaw => {
            return Err(format!("{name} cannot be frozen alone: freeze its broker"));
        }
    };
    command_bridge(world, name, commands)?;
    world.record(Event::Bridge { bridge: name.clone(), action });
    Ok(())
}

fn command_bridge<W: WorldBackend>(
    world: &mut W,
    name: &BridgeName,
    commands: &[BridgeCommand],
) -> Result<(), String> {
    let (broker, bridge) = world.system().bridge_index(name)?;
    command_bridge_at(world, broker, bridge, commands)
}

/// Sends commands to a bridge, given by the indexes that [`System::bridge_index`] returns.
fn command_bridge_at<W: WorldBackend>(
    world: &mut W,
    broker: NodeIndex,
    bridge: usize,
    commands: &[BridgeCommand],
) -> Result<(), String> {
    let system = Arc::clone(world.system());
    let name =
        &system.node(broker).as_broker().expect("only brokers have bridges").bridges[bridge].name;
    if !world.run_state(broker).is_alive() {
        let host = &world.system().hosts[broker.host].name;
        return Err(format!("{name} cannot run without the broker of {host}: start that first"));
    }
    for command in commands {
        let bridge = BridgeNumber(bridge);
        let command = *command;
        world
            .send_to_broker(broker, broker::Input::Bridge { bridge, command })
            .map_err(|error| format!("{name}: {error}"))?;
    }
    Ok(())
}

fn end_session<W: WorldBackend>(
    world: &mut W,
    board: &HostName,
    client: ClientId,
) -> Result<(), String> {
    let broker = world.system().node_index(&NodeName::new(board.as_str()))?;
    if !world.run_state(broker).is_alive() {
        return Err(format!("the broker of {board} does not run: start it first"));
    }
    world.send_to_broker(broker, broker::Input::EndSession { client })
}

async fn power<W: WorldBackend>(world: &mut W, name: &HostName, on: bool) -> Result<(), String> {
    let host = world.system().host_index(name)?;
    if world.has_power(host) == on {
        return Ok(());
    }
    if let Some(broker) = world.system().hosts[host].broker() {
        check_local_broker(broker, &world.system().hosts[host])?;
    }
    world.record(Event::Power { board: name.clone(), on });
    if on {
        return power_on(world, host).await;
    }
    world.set_power(host, false);
    for node in nodes_of(world, host) {
        world.end(node, false).await;
    }
    Ok(())
}

async fn power_on<W: WorldBackend>(world: &mut W, host: usize) -> Result<(), String> {
    world.set_power(host, true);
    let mut result = Ok(());
    for node in nodes_of(world, host) {
        if !world.system().node(node).is_spare() && !world.awaits_successor(node) {
            result = result.and(start(world, node).await);
        }
    }
    result
}

fn nodes_of<W: WorldBackend>(world: &W, host: usize) -> impl Iterator<Item = NodeIndex> + use<W> {
    (0..world.system().hosts[host].nodes.len()).map(move |node| NodeIndex { host, node })
}

fn act_on_disk<W: WorldBackend>(
    world: &mut W,
    name: &HostName,
    fault: Option<DiskFault>,
) -> Result<(), String> {
    let host = world.system().host_index(name)?;
    let Some(broker) = world.system().hosts[host].broker() else {
        return Err(format!("{name} has no broker, so nothing uses its disk"));
    };
    if broker.engine != Engine::Native {
        return Err(format!(
            "the broker of {name} is {}: only the native engine can have a full or slow disk",
            broker.engine
        ));
    }
    if !broker.settings.persistence {
        return Err(format!(
            "the broker of {name} does not use its disk: set `persistence true` in its config file"
        ));
    }
    // The trace needs the cause before its effects.
    world.record(Event::Disk { board: name.clone(), fault });
    world.set_disk(host, fault);
    Ok(())
}

fn erase_disk<W: WorldBackend>(world: &mut W, name: &HostName) -> Result<(), String> {
    let host = world.system().host_index(name)?;
    let broker = world.system().node_index(&NodeName::new(name.as_str()));
    if broker.is_ok_and(|broker| world.run_state(broker).is_alive()) {
        return Err(format!("the broker of {name} uses its disk: stop it first"));
    }
    world.erase_disk(host)?;
    world.record(Event::Note(format!("the disk of {name} is erased")));
    world.record(Fact::DiskErased { board: name.clone() }.into());
    Ok(())
}

fn act_on_cable<W: WorldBackend>(
    world: &mut W,
    name: &CableName,
    command: CableCommand,
) -> Result<(), String> {
    if world.cable_state(name).is_none() {
        return Err(format!("there is no cable {name}"));
    }
    if world.system().is_remote_bridge(name.as_str()) {
        return Err(format!("an external broker runs the bridge {name}, so it has no cable here"));
    }
    if matches!(command, CableCommand::Set(_) | CableCommand::Reset) {
        world.check_fault(name)?;
    }
    // The trace needs the cause before its effects.
    world.record(Event::Cable { cable: name.clone(), command: command.clone() });
    world.apply(name, command);
    Ok(())
}

/// Ends the connections on which a packet was dropped: it is sent again only on a new connection.
fn reconnect_stalled<W: WorldBackend>(world: &mut W) {
    let stalled = world.recorded().ledger.stalled();
    let mut cables: Vec<_> = stalled.map(|(_, cable)| cable.clone()).collect();
    cables.dedup();
    cables.retain(|name| world.cable_state(name).is_some());
    for name in cables {
        world.record(Event::Cable { cable: name.clone(), command: CableCommand::Reset });
        world.apply(&name, CableCommand::Reset);
    }
}

/// Restarts the whole system with empty brokers.
async fn fresh_start<W: WorldBackend>(world: &mut W) -> Result<(), String> {
    stop_everything(world).await;
    let moved = world.archive_state();
    restart_everything(world, moved).await
}

/// Restarts the whole system with the state that is archived in the folder `aside`.
async fn restore_state<W: WorldBackend>(world: &mut W, aside: &Path) -> Result<(), String> {
    stop_everything(world).await;
    let moved = world.restore_state(aside);
    restart_everything(world, moved).await
}

/// Restarts with another system. `exchange_state` is called while no node runs, and returns the
/// note that says what it has done.
#[cfg(feature = "live")]
pub(super) async fn change_with_state<W: WorldBackend>(
    world: &mut W,
    new: Arc<System>,
    exchange_state: impl FnOnce(&mut W) -> Result<String, String>,
) -> Result<(), String> {
    stop_everything(world).await;
    let moved = exchange_state(world);
    let replaced = world.replace_system(new).await;
    restart_everything(world, moved).await.and(replaced)
}

/// Starts all nodes after their stored state was exchanged. `moved` is the note that says so, or an
/// error if they still have the old state.
async fn restart_everything<W: WorldBackend>(
    world: &mut W,
    moved: Result<String, String>,
) -> Result<(), String> {
    world.recorded().before_removals.clear();
    console::remove_ended(world).await?;
    world.record(Event::Fresh);
    let started = start_everything(world).await;
    world.record(Event::Note(moved?));
    started
}

/// Restarts the brokers that have files open, and calls `meanwhile` when none of them runs. All
/// other nodes go on, and all faults stay.
#[cfg(feature = "live")]
pub(super) async fn restart_disk_users<W: WorldBackend>(
    world: &mut W,
    meanwhile: impl FnOnce(&mut W) -> Result<(), String>,
) -> Result<(), String> {
    let system = Arc::clone(world.system());
    let mut ended = Vec::new();
    for (index, _, broker) in system.brokers() {
        if broker.uses_disk() && world.run_state(index).is_alive() {
            ended.push((index, *world.run_state(index) == RunState::Frozen));
        }
    }
    let mut result = Ok(());
    for &(index, is_frozen) in &ended {
        record_request(world, index, if is_frozen { Action::Kill } else { Action::Stop });
        result = result.and(end(world, index, !is_frozen).await);
    }
    result = meanwhile(world).and(result);
    for (index, is_frozen) in ended {
        let name = &system.node(index).name;
        result = result.and(act_on_node(world, name, Action::Start).await);
        if is_frozen {
            result = result.and(act_on_node(world, name, Action::Freeze).await);
        }
    }
    result.and(retry_bridges(world))
}

fn record_request<W: WorldBackend>(world: &mut W, node: NodeIndex, action: Action) {
    let node = world.system().node(node).name.clone();
    world.record(Event::Node { node, action });
}

fn check_power<W: WorldBackend>(world: &W, host: usize, action: Action) -> Result<(), String> {
    let starts = matches!(action, Action::Start | Action::Restart);
    if starts && !world.has_power(host) {
        let title = &world.system().hosts[host].title;
        return Err(format!("{title} has no power: switch it on first"));
    }
    Ok(())
}

/// Fails for an external broker: it cannot be started or stopped here.
fn check_local_broker(broker: &Broker, host: &Host) -> Result<(), String> {
    let Engine::Remote(address) = &broker.engine else { return Ok(()) };
    let title = &host.title;
    Err(format!(
        "{title} has an external broker, at {address}, which cannot be stopped here: cut its \
         cable, or let the lab run it; {}",
        compatibility::alternatives(&broker.conf)
    ))
}

/// Whether `action` is possible: a frozen node can only be thawed or killed, and only a running
/// node can be frozen. The error says what to do first.
fn check_freeze(what: &str, run: &RunState, action: Action) -> Result<(), String> {
    match (run, action) {
        (RunState::Frozen, Action::Freeze) => Err(format!("{what} is frozen already")),
        (RunState::Frozen, Action::Start | Action::Stop | Action::Restart) => {
            Err(format!("{what} is frozen: thaw it first, or kill it"))
        }
        (RunState::Running, Action::Thaw) => Err(format!("{what} is not frozen")),
        (
            RunState::Stopped | RunState::Killed | RunState::Failed(_),
            Action::Freeze | Action::Thaw,
        ) => Err(format!("{what} does not run: start it first")),
        _ => Ok(()),
    }
}
