//! Reads from a snapshot what is known of a remote broker: one that runs elsewhere, so that the lab
//! can neither control it nor look into it.
//!
//! The lab sees only whether its own clients (the programs) are connected there, and the
//! notifications about the broker's bridges. Everything else is shown as "Not known".

use crate::gui::texts::event_text::Level;
use crate::program::ConnectionState;
use crate::verdict::{Cause, Diagnosis, TWIN_RETURNS_WITHIN};
use crate::world::Snapshot;
use crate::world::snapshot::{BridgeState, BridgeView, BrokerView, ProgramView, RunState};

pub(crate) fn is_remote(snapshot: &Snapshot, broker: &BrokerView) -> bool {
    snapshot.system.remote_address(broker.name.as_str()).is_some()
}

/// The state of a remote broker to which nobody is connected; none for any other broker.
pub(crate) fn unreached(snapshot: &Snapshot, broker: &BrokerView) -> Option<(&'static str, Level)> {
    if !is_remote(snapshot, broker) || broker.run != RunState::Running {
        return None;
    }
    let is_its_client = |program: &&ProgramView| {
        snapshot.broker_of(program).is_some_and(|board| board.as_str() == broker.name.as_str())
    };
    let clients: Vec<_> = programs(snapshot).filter(is_its_client).collect();
    // If the network fails silently, a cable still has the connection that its program has given up.
    let has_given_up = |id: &str| {
        let mut offline = clients.iter().filter(|program| !program.is_online());
        offline.any(|program| program.setup.facts.session.client_id.as_str() == id)
    };
    if broker.sessions.iter().any(|session| !has_given_up(&session.client)) {
        None
    } else if !clients.is_empty() {
        Some(("Not reached", Level::Warn))
    } else {
        Some(("Not known", Level::Normal))
    }
}

/// The state of a bridge that a remote broker runs, as its notification gives it.
pub(crate) fn bridge_state(bridge: &BridgeView) -> (&'static str, Level) {
    match bridge.state {
        BridgeState::Connected { .. } => ("Connected", Level::Good),
        BridgeState::Waiting { .. } => ("Not connected", Level::Warn),
        BridgeState::Connecting | BridgeState::Stopped => ("Not known", Level::Normal),
    }
}

/// The running programs whose broker is remote.
pub(crate) fn programs(snapshot: &Snapshot) -> impl Iterator<Item = &ProgramView> {
    snapshot.programs().map(|(_, program)| program).filter(|program| {
        let broker = snapshot.broker_of(program);
        program.run == RunState::Running
            && broker.is_some_and(|board| snapshot.system.remote_address(board.as_str()).is_some())
    })
}

/// The diagnosis of a shared client id, while another client with the same id keeps taking over the program's connection.
pub(crate) fn takeovers<'a>(
    snapshot: &'a Snapshot,
    program: &ProgramView,
) -> Option<&'a Diagnosis> {
    let (ConnectionState::Online { since, .. } | ConnectionState::Offline { since, .. }) =
        program.state.connection;
    if snapshot.now > since + TWIN_RETURNS_WITHIN {
        return None;
    }
    let id = &program.setup.facts.session.client_id;
    let mut causes = snapshot.lab.causes.iter();
    causes.find(|found| found.cause == Cause::SameId && found.session.client == *id)
}
