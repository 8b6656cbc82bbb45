//! The commands with which windows, scripts and the command line act on a world: click a sensor,
//! kill a broker, cut a cable.
//!
//! This file also converts between commands and the steps of a script. A step becomes a command to
//! be played, and a user's command becomes a step so that a saved run can repeat it.

use std::path::PathBuf;
use std::sync::Arc;

use derive_more::Display;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use twinboard_messaging::cable::CableCommand;
use twinboard_messaging::mqtt::{ClientId, Message};
use twinboard_messaging::program::SensorName;

use super::name::{BridgeName, CableName, HostName, NodeName};
use super::run_control::RunControl;
use super::{Role, System};
use crate::conf::scenario::{ConsoleLine, StepAction, StepTarget};
use crate::files::folder::Folder;

/// A command to a world. Its effects are in the next snapshots and in the trace.
#[derive(Debug, Clone, PartialEq)]
pub enum Command {
    /// Clicks the button of a sensor in the window of a program.
    Toggle { program: NodeName, sensor: SensorName },
    /// Sets a sensor to OK (true), to KO (false) or to another value.
    Set { program: NodeName, sensor: SensorName, value: Value },
    /// Makes a counter publish `count` more numbers at once, or a board with sensors its states again.
    Publish { program: NodeName, count: u64 },
    /// Lets a counter go on beyond its limit.
    KeepCounting { program: NodeName },
    /// Runs a command in Twinboard's console, such as `mosquitto_pub -t a -m b`.
    Console(ConsoleLine),
    /// Publishes a message over the MQTT connection of a program.
    Message { program: NodeName, message: Message },
    /// Starts, stops, kills or freezes a node. A broker has the name of its board.
    Node { node: NodeName, action: Action },
    /// Starts, stops or kills a bridge. The broker that runs the bridge continues.
    Bridge { bridge: BridgeName, action: Action },
    /// Removes the session that a broker keeps for a client that is not connected.
    EndSession { board: HostName, client: ClientId },
    /// Makes a bridge that waits for its next attempt connect at once.
    RetryNow { bridge: BridgeName },
    /// Switches a board's power on or off. Power off kills all nodes of the board.
    Power { board: HostName, on: bool },
    /// Sets or clears faults of a cable, releases held packets, or resets the connections.
    Cable { cable: CableName, command: CableCommand },
    /// Makes a board's disk full or slow. `None` repairs the disk.
    Disk { board: HostName, fault: Option<DiskFault> },
    /// Gives a board an empty disk. Its broker must not run.
    EraseDisk { board: HostName },
    /// Closes, once, the connections on which a packet was dropped. MQTT sends such a packet again
    /// only on a new connection.
    Reconnect,
    /// Reads the retained messages of all brokers, and makes the final verdict.
    Judge,
    /// Restarts everything with an empty state. The old state is archived.
    FreshStart,
    /// Restarts everything with an archived state.
    RestoreState { aside: PathBuf },
    /// Takes over another system while this one runs. Nodes that are the same in both continue.
    /// Others end, and start as the new system has them. Faults of cables stay. The `Folder` has the new system's files.
    ChangeSystem(Arc<System>, Arc<Folder>),
    /// Controls a run in simulated time, for example its speed.
    RunControl(RunControl),
    /// Stops everything cleanly and ends the world.
    Quit,
}

/// An action on a node or a bridge.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, Display)]
#[display(rename_all = "lowercase")]
#[serde(rename_all = "snake_case")]
pub enum Action {
    /// Start, if the node or bridge does not run.
    Start,
    /// Stop cleanly: close the connections as MQTT requires, and save the state.
    Stop,
    /// Stop cleanly, then start.
    Restart,
    /// End at once, without DISCONNECT. State that is not saved is lost.
    Kill,
    /// Pause all work. Connections stay open, and no state is lost.
    Freeze,
    /// Continue after [`Action::Freeze`].
    Thaw,
}

/// A fault of a board's disk.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, Display)]
#[serde(rename_all = "snake_case")]
pub enum DiskFault {
    /// Every write fails.
    #[display("it is full")]
    Full,
    /// Each commit takes longer.
    #[display("each commit takes {ms} ms more")]
    Slow {
        /// The additional time in milliseconds.
        ms: u64,
    },
}

/// The command for a step that is neither a wait nor an edit.
pub fn to_command(action: &StepAction) -> Command {
    match action {
        StepAction::Toggle { program, sensor } => {
            Command::Toggle { program: NodeName::new(program), sensor: sensor.clone() }
        }
        StepAction::Set { program, sensor, ok, to } => {
            let value = to.clone().unwrap_or_else(|| ok.unwrap_or(true).into());
            Command::Set { program: NodeName::new(program), sensor: sensor.clone(), value }
        }
        StepAction::Publish { program, count } => {
            Command::Publish { program: NodeName::new(program), count: *count }
        }
        StepAction::Message { program, message } => {
            let program = NodeName::new(program);
            let message = message.clone();
            Command::Message { program, message }
        }
        StepAction::Stop(target) => target_command(target, Action::Stop),
        StepAction::Start(target) => target_command(target, Action::Start),
        StepAction::Restart(target) => target_command(target, Action::Restart),
        StepAction::Kill(target) => target_command(target, Action::Kill),
        StepAction::PowerOff(board) => Command::Power { board: HostName::new(board), on: false },
        StepAction::PowerOn(board) => Command::Power { board: HostName::new(board), on: true },
        StepAction::Freeze(target) => target_command(target, Action::Freeze),
        StepAction::Thaw(target) => target_command(target, Action::Thaw),
        StepAction::Cable { cable, command } => {
            Command::Cable { cable: CableName::new(cable), command: command.clone() }
        }
        StepAction::DiskFull(board) => disk_command(board, Some(DiskFault::Full)),
        StepAction::DiskSlow { board, ms } => {
            disk_command(board, Some(DiskFault::Slow { ms: *ms }))
        }
        StepAction::DiskOk(board) => disk_command(board, None),
        StepAction::EndSession { board, client } => {
            Command::EndSession { board: HostName::new(board), client: ClientId::new(client) }
        }
        StepAction::Console(line) => Command::Console(line.clone()),
        StepAction::EraseDisk(board) => Command::EraseDisk { board: HostName::new(board) },
        StepAction::KeepCounting(program) => {
            Command::KeepCounting { program: NodeName::new(program) }
        }
        StepAction::Edit(_) => unreachable!("the command for an edit needs its system"),
        StepAction::Wait(_) | StepAction::WaitUntil { .. } => {
            unreachable!("a wait sends no command")
        }
    }
}

/// The step that sends this command.
///
/// # Errors
/// When no step of a script can send this command.
pub fn to_step_action(command: &Command, system: &System) -> Result<StepAction, String> {
    let node_or_bridge_step = |action: Action, target: StepTarget| match action {
        Action::Start => StepAction::Start(target),
        Action::Stop => StepAction::Stop(target),
        Action::Restart => StepAction::Restart(target),
        Action::Kill => StepAction::Kill(target),
        Action::Freeze => StepAction::Freeze(target),
        Action::Thaw => StepAction::Thaw(target),
    };
    Ok(match command {
        Command::Toggle { program, sensor } => {
            StepAction::Toggle { program: program.to_string(), sensor: sensor.clone() }
        }
        Command::Set { program, sensor, value } => {
            let ok = value.as_bool();
            let to = if value.is_boolean() { None } else { Some(value.clone()) };
            StepAction::Set { program: program.to_string(), sensor: sensor.clone(), ok, to }
        }
        Command::Publish { program, count } => {
            StepAction::Publish { program: program.to_string(), count: *count }
        }
        Command::Message { program, message } => {
            StepAction::Message { program: program.to_string(), message: message.clone() }
        }
        Command::Node { node, action } => {
            let role = system.node_index(node).map(|index| &system.node(index).role)?;
            let target = match role {
                Role::Broker(_) => StepTarget::Broker(node.to_string()),
                Role::Program(_) => StepTarget::Program(node.to_string()),
                Role::Balancer(_) => StepTarget::Balancer(node.to_string()),
            };
            node_or_bridge_step(*action, target)
        }
        Command::Bridge { bridge, action } => {
            node_or_bridge_step(*action, StepTarget::Bridge(bridge.to_string()))
        }
        Command::Power { board, on: true } => StepAction::PowerOn(board.to_string()),
        Command::Power { board, on: false } => StepAction::PowerOff(board.to_string()),
        Command::Cable { cable, command } => {
            StepAction::Cable { cable: cable.to_string(), command: command.clone() }
        }
        Command::Disk { board, fault } => match fault {
            Some(DiskFault::Full) => StepAction::DiskFull(board.to_string()),
            Some(DiskFault::Slow { ms }) => {
                StepAction::DiskSlow { board: board.to_string(), ms: *ms }
            }
            None => StepAction::DiskOk(board.to_string()),
        },
        Command::EndSession { board, client } => {
            StepAction::EndSession { board: board.to_string(), client: client.to_string() }
        }
        Command::Console(line) => StepAction::Console(line.clone()),
        Command::EraseDisk { board } => StepAction::EraseDisk(board.to_string()),
        Command::KeepCounting { program } => StepAction::KeepCounting(program.to_string()),
        Command::RetryNow { .. }
        | Command::Reconnect
        | Command::Judge
        | Command::FreshStart
        | Command::RestoreState { .. }
        | Command::ChangeSystem(..)
        | Command::RunControl(_)
        | Command::Quit => {
            return Err(
                "no step of a script can do this, so a saved run could not repeat it".into()
            );
        }
    })
}

fn disk_command(board: &str, fault: Option<DiskFault>) -> Command {
    Command::Disk { board: HostName::new(board), fault }
}

fn target_command(target: &StepTarget, action: Action) -> Command {
    match target {
        StepTarget::Program(name) | StepTarget::Broker(name) | StepTarget::Balancer(name) => {
            Command::Node { node: NodeName::new(name), action }
        }
        StepTarget::Bridge(name) => Command::Bridge { bridge: BridgeName::new(name), action },
    }
}
