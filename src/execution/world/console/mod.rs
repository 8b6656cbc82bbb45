//! The console, in which the user types `mosquitto_pub` and `mosquitto_sub` command lines. No
//! process is started: each line adds a built-in client to the running system, so the console also
//! works in simulated time. What that client prints is read from its packets in the trace.
//!
//! ```text
//! line ---> run: a program on the board of its broker ---> trace ---> Transcript ---> a Run in each snapshot
//! ```

#[cfg(test)]
mod tests;
mod transcript;

use std::sync::Arc;

pub use self::transcript::Printed;
pub(crate) use self::transcript::Run;
pub(super) use self::transcript::Transcript;
use twinboard_configuration::conf::mosquitto::DEFAULT_PORT;
use twinboard_configuration::system::{Node, NodeIndex, NodeName, Program, Role, System, Target};
use twinboard_messaging::program::console::Line;

use super::backend::WorldBackend;
use super::snapshot::RunState;

/// This many clients of the console can run at once.
const MAX_RUNNING: usize = 10;

/// Runs a line. The error, which is also in the transcript, says why there is no client.
pub(super) async fn run<W: WorldBackend>(world: &mut W, text: &str) -> Result<(), String> {
    let line = Arc::new(Line::parse(text)?);
    let (name, setup, login) = line.program(world.recorded().console.next_number());
    let name = NodeName::new(&name);
    world.recorded().console.begin(name.clone(), Arc::clone(&line));
    let started = async {
        let target = target(world, &line)?;
        let mut system = with_running_clients(world);
        let clients = system.programs().filter(|(.., program)| program.setup.line().is_some());
        if clients.count() >= MAX_RUNNING {
            return Err(format!(
                "{MAX_RUNNING} clients of the console are running. Stop one of them first."
            ));
        }
        let host = target.host;
        let node = world.system().node(target);
        let port = line.port.unwrap_or(DEFAULT_PORT);
        let listeners = [node.as_broker().map_or(0, |broker| broker.listener_at(port)), 0];
        let target = Target::Node(node.name.clone());
        let program =
            Program { setup, target, second_target: None, listeners, spare: true, link: login };
        let index = NodeIndex { host, node: system.hosts[host].nodes.len() };
        system.hosts[host].nodes.push(Node { name: name.clone(), role: Role::Program(program) });
        world.replace_programs(Arc::new(system)).await?;
        world.start(index).await;
        Ok(())
    };
    started.await.inspect_err(|why: &String| world.recorded().console.fail(&name, why))
}

/// Stops the clients that have done their work.
pub(super) async fn end_finished<W: WorldBackend>(world: &mut W) {
    if world.recorded().console.is_empty() {
        return;
    }
    for index in world.system().indexes() {
        if *world.run_state(index) == RunState::Running && world.is_finished(index) {
            world.end(index, true).await;
        }
    }
}

/// Removes the clients that have ended from the system.
pub(super) async fn remove_ended<W: WorldBackend>(world: &mut W) -> Result<(), String> {
    if world.recorded().console.is_empty() {
        return Ok(());
    }
    world.replace_programs(Arc::new(with_running_clients(world))).await
}

/// The world's system without those clients of the console that have ended.
fn with_running_clients<W: WorldBackend>(world: &W) -> System {
    let old = world.system();
    old.without_console().with_console_of(old, |index| world.run_state(index).is_alive())
}

/// The broker or balancer that a line names, if it runs.
fn target<W: WorldBackend>(world: &W, line: &Line) -> Result<NodeIndex, String> {
    let system = world.system();
    let found = system.console_target(line, |index| world.public_port(index))?;
    if !world.run_state(found).is_alive() {
        return Err(format!(
            "Connection refused: the broker of {} does not run.",
            system.hosts[found.host].title
        ));
    }
    Ok(found)
}
