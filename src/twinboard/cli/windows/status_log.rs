//! The log of a program without a window: the state of its connection, and which of its states can
//! be trusted. Each has a line when it changes.

use twinboard_execution::world::snapshot::{ProgramView, Snapshot};
use twinboard_messaging::program::sensor::Liveness;
use twinboard_messaging::program::{ConnectionState, ProgramState, SensorState};
use twinboard_messaging::text::visible;

pub(super) struct StatusLog {
    /// The address of the program's broker.
    address: String,
    /// The last lines about the connection and about the states.
    logged: [Option<String>; 2],
}

impl StatusLog {
    pub(super) fn new(address: String) -> Self {
        Self { address, logged: [None, None] }
    }

    /// The new lines. Each continues the name of the program.
    pub(super) fn changes(&mut self, snapshot: &Snapshot, program: &ProgramView) -> Vec<String> {
        if !program.run.is_alive() {
            return Vec::new();
        }
        let takeovers = snapshot.takeovers(program);
        let connection = match takeovers {
            Some(cause) => Some(format!(
                "keeps losing its connection to {}: either that broker keeps restarting, or another \
                 client uses the client id `{}` and must get its own",
                self.address,
                visible(cause.session.client.as_str())
            )),
            None => self.connection_line(program),
        };
        let crossings = snapshot.crossings();
        let is_old = |sensor: &SensorState| {
            takeovers.is_some() || crossings.old_since(program, sensor).is_some()
        };
        let states = states_line(&program.state, is_old);
        let mut changes = Vec::new();
        for (logged, line) in self.logged.iter_mut().zip([connection, states]) {
            if *logged != line {
                changes.extend(line.clone());
                *logged = line;
            }
        }
        changes
    }

    /// `None` until the first attempt to connect has ended.
    fn connection_line(&self, program: &ProgramView) -> Option<String> {
        let state = &program.state;
        let address = &self.address;
        match (&state.connection, state.bridge) {
            (ConnectionState::Offline { since, .. }, _) if since.is_zero() => None,
            (ConnectionState::Offline { reason, .. }, _) => {
                Some(format!("is not connected to {}", visible(reason)))
            }
            (ConnectionState::Online { .. }, Some((false, _))) => {
                let mut line = format!("is connected to {address}, whose bridge is not connected");
                if !program.setup.heartbeats.are_expected()
                    && let Some(sensors) = state.list_remote(|sensor| sensor.needs_bridge)
                {
                    line += &format!(": {sensors} may be out of date");
                }
                Some(line)
            }
            (ConnectionState::Online { .. }, _) => Some(format!("is connected to {address}")),
        }
    }
}

/// `None` if the program expects no heartbeats, or has no states of other boards.
fn states_line(state: &ProgramState, is_old: impl Fn(&SensorState) -> bool) -> Option<String> {
    let old =
        state.list_remote(|sensor| sensor.liveness() != Liveness::NotWatched && is_old(sensor));
    let others =
        |liveness| state.list_remote(|sensor| sensor.liveness() == liveness && !is_old(sensor));
    let parts = [
        old.map(|names| format!("{names} may be out of date")),
        others(Liveness::NotConfirmed)
            .map(|names| format!("{names} not confirmed (no heartbeat yet)")),
        others(Liveness::Alive).map(|names| format!("{names} up to date")),
    ];
    let parts: Vec<_> = parts.into_iter().flatten().collect();
    if parts.is_empty() { None } else { Some(format!("reports: {}", parts.join("; "))) }
}
