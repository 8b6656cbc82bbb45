//! The log of a program without a window: the state of its connection, which of its states can
//! be trusted, and whether it drops changes. Each has a line when it changes.

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::Mutex;
use twinboard_execution::world::snapshot::{ProgramView, Snapshot};
use twinboard_messaging::program::event::dropped_clicks_text;
use twinboard_messaging::program::sensor::Liveness;
use twinboard_messaging::program::{ConnectionState, ProgramState, SensorName};
use twinboard_messaging::text::visible;

/// Whether the state of another board's sensor is current.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Trust {
    OutOfDate,
    NotConfirmed,
    UpToDate,
}

/// It lacks the sensors that are unknown, or for which the program expects no heartbeats.
pub(super) type TrustBySensor = BTreeMap<SensorName, Trust>;

pub(super) struct StatusLog {
    /// The address of the program's broker.
    address: String,
    /// The last line about the connection, the states, and the dropped changes.
    logged: [Option<String>; 3],
    /// What the last line says, for the status of a service.
    trust: Arc<Mutex<TrustBySensor>>,
}

impl StatusLog {
    pub(super) fn new(address: String, trust: Arc<Mutex<TrustBySensor>>) -> Self {
        Self { address, logged: Default::default(), trust }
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
        let mut trust = TrustBySensor::new();
        for sensor in &program.state.remote_sensors {
            let is_old = takeovers.is_some() || crossings.old_since(program, sensor).is_some();
            let of_sensor = match sensor.liveness() {
                Liveness::NotWatched => continue,
                Liveness::Alive if !is_old => Trust::UpToDate,
                Liveness::NotConfirmed if !is_old => Trust::NotConfirmed,
                _ => Trust::OutOfDate,
            };
            trust.insert(sensor.name.clone(), of_sensor);
        }
        let states = states_line(&program.state, &trust);
        *self.trust.lock() = trust;
        let so_far = program.state.clicks.reported_drops;
        let dropped = (so_far > 0).then(|| dropped_clicks_text(so_far));
        let mut changes = Vec::new();
        let lines = [connection, states, dropped];
        for (logged, line) in self.logged.iter_mut().zip(lines) {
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
fn states_line(state: &ProgramState, trust: &TrustBySensor) -> Option<String> {
    let mut parts = Vec::new();
    for (level, words) in [
        (Trust::OutOfDate, "may be out of date"),
        (Trust::NotConfirmed, "not confirmed"),
        (Trust::UpToDate, "up to date"),
    ] {
        if let Some(names) = state.list_remote(|sensor| trust.get(&sensor.name) == Some(&level)) {
            parts.push(format!("{names} {words}"));
        }
    }
    if parts.is_empty() { None } else { Some(format!("reports: {}", parts.join("; "))) }
}

#[cfg(test)]
mod tests {
    use twinboard_execution::world::fixtures::{dual_board, program_mut};

    use super::*;

    #[test]
    fn each_reported_count_of_dropped_changes_is_logged_once() {
        let mut snapshot = dual_board();
        let mut log = StatusLog::new("broker".to_owned(), Arc::default());
        let mut lines = |count| {
            program_mut(&mut snapshot, "card1_monitor").state.clicks.reported_drops = count;
            log.changes(&snapshot, snapshot.programs().next().expect("card 1").1)
        };
        lines(0);
        let text = "dropped its 37 oldest changes, because 1,000 newer ones waited for the broker";
        assert_eq!(lines(37), [text]);
        assert_eq!(lines(37), [""; 0]);
    }
}
