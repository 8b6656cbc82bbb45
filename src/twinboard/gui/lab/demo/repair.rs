//! Finds the commands that undo the failures which a script has begun and not ended.

use twinboard_configuration::conf::scenario::Step;
use twinboard_configuration::system::command::to_command;
use twinboard_configuration::system::{Action, Command};
use twinboard_execution::world::Snapshot;
use twinboard_execution::world::snapshot::{BridgeState, RunState};
use twinboard_messaging::cable::CableCommand;

/// The repairs after the steps that are `done`, in the order of the failures.
pub(super) fn commands(done: &[Step], snapshot: &Snapshot) -> Vec<Command> {
    let mut repairs = Vec::new();
    for step in done.iter().filter(|step| !step.action.is_wait()) {
        let command = to_command(&step.action);
        repairs.retain(|repair| *repair != command);
        if let Some(repair) = repair_of(command, snapshot)
            && !repairs.contains(&repair)
        {
            repairs.push(repair);
        }
    }
    repairs
}

/// Returns `None` unless the command has broken a part that is still broken.
fn repair_of(command: Command, snapshot: &Snapshot) -> Option<Command> {
    match command {
        Command::Cable { cable, command: CableCommand::Set(_) } => {
            snapshot.cables.iter().find(|it| it.name == cable && !it.faults.is_empty())?;
            Some(Command::Cable { cable, command: CableCommand::Mend })
        }
        Command::Power { board, on: false } => {
            snapshot.hosts.iter().find(|host| host.name == board && !host.power)?;
            Some(Command::Power { board, on: true })
        }
        Command::Disk { board, fault: Some(_) } => {
            snapshot.hosts.iter().find(|host| host.name == board && host.disk.is_some())?;
            Some(Command::Disk { board, fault: None })
        }
        Command::Node { node, action: Action::Stop | Action::Kill | Action::Freeze } => {
            // A board that gets power starts its nodes itself.
            let (_, view) = snapshot.node(&node).filter(|(host, _)| host.power)?;
            let action = match view.run() {
                RunState::Running => return None,
                RunState::Frozen => Action::Thaw,
                RunState::Stopped | RunState::Killed | RunState::Failed(_) => Action::Start,
            };
            Some(Command::Node { node, action })
        }
        Command::Bridge { bridge, action: Action::Stop | Action::Kill } => {
            let running = snapshot.brokers().filter(|(_, broker)| broker.run.is_alive());
            let mut bridges = running.flat_map(|(_, broker)| &broker.bridges);
            bridges.find(|it| it.name == bridge && it.state == BridgeState::Stopped)?;
            Some(Command::Bridge { bridge, action: Action::Start })
        }
        _ => None,
    }
}
