//! Reads from a snapshot what is known of a broker that runs elsewhere (`Engine::Remote`). The lab
//! can neither control it nor look into it.
//!
//! The lab sees only whether its own programs are connected there, and the notifications about the
//! broker's bridges. Everything else is shown as "Not known".

use twinboard_execution::world::Snapshot;
use twinboard_execution::world::snapshot::{
    BridgeState, BridgeView, BrokerView, ProgramView, RunState,
};
use twinboard_messaging::mqtt::Topic;
use twinboard_messaging::program::sensor::Liveness;

use crate::gui::texts::event_text::Level;

pub(crate) fn is_remote(snapshot: &Snapshot, broker: &BrokerView) -> bool {
    snapshot.system.remote_address(broker.name.as_str()).is_some()
}

/// The state of a broker that runs elsewhere, if nobody is connected to it; none otherwise.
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

/// The state of a bridge that runs elsewhere, from its notification and the heartbeats.
pub(crate) fn bridge_state(snapshot: &Snapshot, bridge: &BridgeView) -> (&'static str, Level) {
    match bridge.state {
        BridgeState::Connected { .. } if is_silent(snapshot, bridge) => {
            ("Not confirmed", Level::Normal)
        }
        BridgeState::Connected { .. } => ("Connected", Level::Good),
        BridgeState::Waiting { .. } => ("Not connected", Level::Warn),
        BridgeState::Connecting | BridgeState::Stopped => ("Not known", Level::Normal),
    }
}

/// Whether states depend on heartbeats over this bridge, and none of them is confirmed. The
/// bridge's notification may be wrong then.
fn is_silent(snapshot: &Snapshot, bridge: &BridgeView) -> bool {
    let brokers = snapshot.system.brokers();
    let mut all =
        brokers.flat_map(|(.., broker)| broker.bridges.iter().zip(&broker.settings.bridges));
    let Some((_, settings)) = all.find(|(other, _)| other.name == bridge.name) else {
        return false;
    };
    let is_forwarded =
        |topic: &Topic| settings.rules.iter().any(|rule| rule.local_filter().matches(topic));
    let mut best = None;
    for program in programs(snapshot) {
        for sensor in program.state.remote_sensors.iter().filter(|sensor| sensor.state.is_some()) {
            if program.setup.heartbeats.topics_for(&sensor.name).any(is_forwarded) {
                best = best.max(Some(sensor.liveness()));
            }
        }
    }
    matches!(best, Some(Liveness::Gone { .. } | Liveness::NotConfirmed))
}

/// The running programs whose broker runs elsewhere.
pub(crate) fn programs(snapshot: &Snapshot) -> impl Iterator<Item = &ProgramView> {
    snapshot.programs().map(|(_, program)| program).filter(|program| {
        let broker = snapshot.broker_of(program);
        program.run == RunState::Running
            && broker.is_some_and(|board| snapshot.system.remote_address(board.as_str()).is_some())
    })
}
