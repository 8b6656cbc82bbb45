//! Reads from a snapshot what special parts of a system are doing, such as a balancer or a cluster.
//! The map, the inspector and the timeline all take these facts from here, so that they agree.
//! Nothing is drawn here.

pub(super) mod balancer;
pub(super) mod cluster;
pub(super) mod http;
pub(super) mod queue;
pub(super) mod remote;
pub(super) mod standby;

use twinboard_configuration::system::{Broker, HostName, NodeName, Role, System, Target};
use twinboard_execution::world::Snapshot;
use twinboard_execution::world::history::ChangeKind;
use twinboard_execution::world::snapshot::{ProgramView, RunState};

use crate::gui::texts::event_text::Level;

/// The settings of a board's broker.
pub(crate) fn broker<'a>(system: &'a System, board: &HostName) -> Option<&'a Broker> {
    system.hosts.iter().find(|host| host.name == *board)?.broker()
}

/// Whether a board's broker has ended, or has not started.
pub(crate) fn is_down(snapshot: &Snapshot, board: &HostName) -> bool {
    let broker =
        snapshot.hosts.iter().find(|host| host.name == *board).and_then(|host| host.broker());
    broker.is_some_and(|broker| !matches!(broker.run, RunState::Running | RunState::Frozen))
}

/// Whether a program publishes with HTTP requests. It then has no connection and no session.
pub(crate) fn is_http_client(system: &System, program: &NodeName) -> bool {
    let role = system.find(program).map(|node| &node.role);
    matches!(role, Some(Role::Program(program)) if program.link.http)
}

/// The state of a running program's connection, in a word or two.
pub(crate) fn connection(system: &System, program: &ProgramView) -> (&'static str, Level) {
    match (is_http_client(system, &program.name), program.state.connection.is_online()) {
        (false, true) => ("Connected", Level::Good),
        (false, false) => ("Not connected", Level::Warn),
        (true, true) => ("Running", Level::Good),
        (true, false) => ("Request failed", Level::Warn),
    }
}

pub(crate) fn has_cluster(system: &System) -> bool {
    system.brokers().any(|(.., broker)| broker.settings.cluster.is_some())
}

/// Whether the system has a balancer, a cluster, a standby or an HTTP listener.
pub(crate) fn has_any(system: &System) -> bool {
    system.hosts.iter().flat_map(|host| &host.nodes).any(|node| match &node.role {
        Role::Balancer(_) => true,
        Role::Broker(broker) => {
            broker.settings.cluster.is_some()
                || broker.settings.standby.is_some()
                || http::listener_index(broker).is_some()
        }
        Role::Program(_) => false,
    })
}

/// Whether a program can get from one broker to another: by a second address, or by a balancer.
pub(crate) fn can_move(system: &System, program: &NodeName) -> bool {
    let Some(Role::Program(program)) = system.find(program).map(|node| &node.role) else {
        return false;
    };
    let is_balancer =
        |name| system.find(name).is_some_and(|node| matches!(node.role, Role::Balancer(_)));
    program.second_target.is_some()
        || matches!(&program.target, Target::Node(name) if is_balancer(name))
}

/// The board to whose broker a program is connected now.
pub(crate) fn place_of<'a>(snapshot: &'a Snapshot, program: &ProgramView) -> Option<&'a HostName> {
    if !program.is_online() {
        return None;
    }
    let lane = snapshot.lab.history.part(program.name.as_str());
    let last = lane.iter().rev().find_map(|change| match &change.what {
        ChangeKind::Connected(board) => Some(board.as_ref()),
        _ => None,
    });
    last.flatten()
}
