//! Decides whether a request has reached its goal, and so whether a step of a script is done. For
//! example, "thaw the broker" is refused if the broker is not frozen, but its goal holds.
//!
//! That differs from the result of the request in two cases. A world refuses some requests whose
//! goal already holds, and it passes some on to a node that then ignores them. Nothing here is
//! recorded, so the checksums of saved runs do not depend on it.

use twinboard_configuration::conf::Engine;
use twinboard_configuration::system::{Action, BridgeName, Command, HostName, NodeName, Role};
use twinboard_messaging::broker::status::Role as PairRole;
use twinboard_messaging::mqtt::ClientId;

use crate::world::backend::WorldBackend;
use crate::world::request::Request;
use crate::world::snapshot::RunState;

/// Whether a request that the world has refused asks for a state that the world already has.
pub(super) fn already_holds<W: WorldBackend>(world: &W, request: &Request) -> bool {
    match request {
        Request::Command(Command::Node { node, action }) => {
            let Ok(node) = world.system().node_index(node) else { return false };
            matches!(
                (action, world.run_state(node)),
                (Action::Start | Action::Thaw, RunState::Running)
                    | (Action::Freeze, RunState::Frozen)
            )
        }
        Request::Command(Command::Bridge { bridge, action }) => {
            bridge_already_holds(world, bridge, *action)
        }
        // A disk that cannot be repaired cannot have a fault either.
        Request::Command(Command::Disk { board, fault: None }) => {
            world.system().host_index(board).is_ok()
        }
        _ => false,
    }
}

fn bridge_already_holds<W: WorldBackend>(world: &W, name: &BridgeName, action: Action) -> bool {
    let Ok((node, _)) = world.system().bridge_index(name) else { return false };
    let Some(broker) = world.system().node(node).as_broker() else { return false };
    let is_alive = world.run_state(node).is_alive();
    match action {
        Action::Stop | Action::Kill => !is_alive,
        // Mosquitto cannot stop a bridge, so its bridges run as long as it does.
        Action::Start => is_alive && broker.engine == Engine::Mosquitto,
        Action::Restart | Action::Freeze | Action::Thaw => false,
    }
}

/// Why a request that the world has passed on to a node has had no effect there; `None` if nothing
/// shows that it was ignored.
pub(super) async fn why_ignored<W: WorldBackend>(world: &W, request: &Request) -> Option<String> {
    match request {
        Request::Command(Command::EndSession { board, client }) => {
            why_session_stays(world, board, client).await
        }
        Request::Command(Command::Set { program, sensor, value }) => {
            let node = world.system().node_index(program).ok()?;
            let Role::Program(settings) = &world.system().node(node).role else { return None };
            let values = settings.setup.start(0, None).refuses(sensor, value)?;
            Some(format!("{} of {program} cannot be {value}: it can be {values}", sensor.title()))
        }
        _ => None,
    }
}

/// Why the broker has not ended the session of this client; `None` if no reason is known.
async fn why_session_stays<W: WorldBackend>(
    world: &W,
    board: &HostName,
    client: &ClientId,
) -> Option<String> {
    let node = world.system().node_index(&NodeName::new(board.as_str())).ok()?;
    let status = world.broker_status(node).await?;
    if matches!(status.role, Some(PairRole::Standby { .. })) {
        return Some(format!("{board} is a standby: end the session at its primary"));
    }
    if status.sessions.iter().any(|session| session.client == *client && session.connected) {
        return Some(format!("the client `{client}` is connected to {board}: disconnect it first"));
    }
    None
}
