//! The built-in dual-board system as a live world, with helpers that send commands and wait for
//! their results.

use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use super::live;
use twinboard_configuration::files::folder::Folder;
use twinboard_configuration::system::System;
use twinboard_configuration::system::{BridgeName, Command, HostName, NodeName};
use twinboard_execution::world::condition::unmet_reason;
use twinboard_execution::world::snapshot::{
    BridgeState, BridgeView, BrokerView, HostView, ProgramView,
};
use twinboard_execution::world::{RunningWorld, Snapshot};
use twinboard_messaging::program::{SensorName, SensorState};

/// The longest wait for something that must happen.
const TIMEOUT: Duration = Duration::from_secs(30);

pub const CARD1: &str = "card1_monitor";
pub const DISPLAY: &str = "global_display";
pub const BRIDGE: &str = "bridge_to_broker1";

pub struct World {
    live: RunningWorld,
    commands_sent: u64,
    newest: Arc<Snapshot>,
}

/// The built-in system.
pub fn dual_board() -> System {
    dual_board_on(&[])
}

/// The built-in system with other brokers; `engines` are values of `--engine`.
pub fn dual_board_on(engines: &[&str]) -> System {
    let folder = Folder::builtin("dual-board").expect("a built-in scenario");
    let engines: Vec<_> = engines.iter().map(|engine| engine.parse().expect("an engine")).collect();
    let opened = folder.open_with("host", &engines).expect("a valid scenario");
    System::new("dual-board", opened).expect("a valid system")
}

impl World {
    /// Starts the system, and waits until the bridge is connected and all programs agree.
    pub fn start(system: System, data: &Path) -> Self {
        let mut world = Self::of(live::start(system, data));
        world.wait_until_agreed();
        world
    }

    /// Any system that has just been started.
    pub fn of(live: RunningWorld) -> Self {
        let newest = live.snapshots.recv_timeout(TIMEOUT).expect("a first snapshot");
        Self { live, commands_sent: newest.commands_done, newest }
    }

    /// Sends a command, and waits until it is executed; returns its error.
    pub fn execute(&mut self, command: Command) -> Option<String> {
        self.live.requests.send(command.into()).expect("the world runs");
        self.commands_sent += 1;
        let sent = self.commands_sent;
        self.wait_until("the command is executed", |snapshot| snapshot.commands_done >= sent);
        self.newest.last_error.clone()
    }

    /// Executes a command that must succeed.
    pub fn execute_ok(&mut self, command: Command) {
        let text = format!("{command:?}");
        assert_eq!(self.execute(command), None, "{text}");
    }

    /// Waits for a snapshot in which the condition holds.
    pub fn wait_until(&mut self, what: &str, holds: impl Fn(&Snapshot) -> bool) {
        let until = Instant::now() + TIMEOUT;
        while !holds(&self.newest) {
            let left = until.saturating_duration_since(Instant::now());
            match self.live.snapshots.recv_timeout(left) {
                Ok(newer) => self.newest = newer,
                Err(error) => {
                    panic!("waited for: {what}: {error}; last seen: {:#?}", self.newest.hosts)
                }
            }
        }
    }

    /// Waits until the bridge is connected, all programs agree and nothing is queued.
    pub fn wait_until_agreed(&mut self) {
        use twinboard_configuration::conf::scenario::Condition::{Agree, Connected, Quiet};
        self.wait_until_connected();
        let conditions = [Agree, Quiet, Connected(BRIDGE.to_owned())];
        self.wait_until("all agree", |snapshot| {
            conditions.iter().all(|condition| unmet_reason(condition, snapshot).is_none())
        });
    }

    /// Waits until the bridge is connected. A bridge that waits before it dials is told to dial
    /// now.
    pub fn wait_until_connected(&mut self) {
        let waits =
            |snapshot: &Snapshot| matches!(bridge(snapshot).state, BridgeState::Waiting { .. });
        let connected =
            |snapshot: &Snapshot| matches!(bridge(snapshot).state, BridgeState::Connected { .. });
        loop {
            self.wait_until("the bridge is connected or waits", |snapshot| {
                waits(snapshot) || connected(snapshot)
            });
            if connected(&self.newest) {
                return;
            }
            self.execute_ok(Command::RetryNow { bridge: BridgeName::new(BRIDGE) });
            std::thread::sleep(Duration::from_millis(5));
        }
    }

    /// Waits until a program shows a sensor as OK (true) or KO (false).
    pub fn wait_until_shows(&mut self, program: &str, number: u8, state: bool) {
        let what = format!("{program} shows sensor {number} as {state}");
        self.wait_until(&what, |snapshot| sensor(snapshot, program, number).state == Some(state));
    }

    /// Sets a sensor, and waits until the broker has acknowledged the new state.
    pub fn set(&mut self, program: &str, number: u8, ok: bool) {
        let name = NodeName::new(program);
        self.execute_ok(Command::Set {
            program: name,
            sensor: SensorName::from(number),
            value: ok.into(),
        });
        self.wait_until("the broker acknowledges the click", |snapshot| {
            let sensor = sensor(snapshot, program, number);
            sensor.state == Some(ok) && !sensor.unsent
        });
    }

    /// The newest snapshot.
    pub fn snapshot(&self) -> &Snapshot {
        &self.newest
    }

    /// Stops the world, and waits until it has ended.
    pub fn end(self) {
        self.live.end();
    }
}

pub fn bridge(snapshot: &Snapshot) -> &BridgeView {
    snapshot.bridge(&BridgeName::new(BRIDGE)).expect("a known bridge").1
}

pub fn board<'a>(snapshot: &'a Snapshot, name: &str) -> &'a HostView {
    let name = HostName::new(name);
    snapshot.hosts.iter().find(|host| host.name == name).expect("a known board")
}

pub fn broker<'a>(snapshot: &'a Snapshot, name: &str) -> &'a BrokerView {
    board(snapshot, name).broker().expect("a broker")
}

pub fn program<'a>(snapshot: &'a Snapshot, name: &str) -> &'a ProgramView {
    snapshot.program(&NodeName::new(name)).expect("a known program").1
}

pub fn sensor<'a>(snapshot: &'a Snapshot, name: &str, number: u8) -> &'a SensorState {
    let mut sensors = program(snapshot, name).state.sensors();
    sensors.find(|sensor| sensor.name == SensorName::from(number)).expect("a known sensor")
}
