//! Tests the dialog *Why?* in real time, on brokers that do not report what they do.

use std::time::Instant;

use twinboard_execution::world::snapshot::BridgeState;

use super::table::other_engines::{PLAIN_RUMQTTD, start};
use super::*;

/// Whether all is connected that can be, and the programs that run agree on all states.
fn has_settled(snapshot: &Snapshot) -> bool {
    let running = || snapshot.programs().map(|(_, view)| view).filter(|view| view.run.is_alive());
    let sensors = || running().flat_map(|view| view.state.sensors());
    let agree = sensors().all(|sensor| {
        let mut namesakes = sensors().filter(|other| other.name == sensor.name);
        sensor.state.is_some()
            && !sensor.unsent
            && namesakes.all(|other| other.state == sensor.state)
    });
    let mut bridges = snapshot.brokers().flat_map(|(_, broker)| &broker.bridges);
    let is_whole = running().count() == 3
        && bridges.all(|bridge| matches!(bridge.state, BridgeState::Connected { .. }))
        && snapshot.cables.iter().all(|cable| cable.unfinished.is_empty());
    agree
        && (is_whole || snapshot.hosts.iter().any(|host| !host.power))
        && snapshot.lab.live.as_ref().is_some_and(|live| !live.has_unjudged_entries)
}

fn has_click(snapshot: &Snapshot) -> bool {
    let mut sensors = snapshot.programs().flat_map(|(_, view)| &view.state.own_sensors);
    sensors.any(|sensor| sensor.state == Some(false))
}

/// The dialog after a power failure of board 2, during which sensor 2 was clicked.
fn why_after_power_failure(engine: &str) -> TestApp {
    let folder = Folder::builtin("dual-board").expect("a scenario");
    let root = tempfile::tempdir().expect("a folder");
    let world = start(folder, engine, root.path());
    let deadline = Instant::now() + Duration::from_mins(1);
    let settle = |done: u64| loop {
        let snapshot = world.snapshots.recv_deadline(deadline).expect("the system settles");
        if snapshot.commands_done == done
            && has_settled(&snapshot)
            && (done < 2 || has_click(&snapshot))
        {
            return snapshot;
        }
    };
    let power = |on| Command::Power { board: HostName::new("board2"), on };
    let click = Command::Toggle { program: program("card1_monitor"), sensor: 2.into() };
    for (done, command) in (0..).zip([power(false), click, power(true)]) {
        settle(done);
        world.requests.send(command.into()).expect("the world runs");
    }
    let mut app = TestApp::sized(&settle(3), LAPTOP);
    world.end();
    app.click_all(&["Menu", "What restores the state?"]);
    app
}

#[test]
#[ignore = "needs mosquitto"]
fn the_states_on_mosquitto_come_from_the_disk_and_the_bridges_queue() {
    why_after_power_failure("mosquitto").expect(&[
        "sensor 6 OK. Source: Board 2's disk",
        "Source: Board 1's broker, queued for the bridge",
        "Without the brokers' disks: sensors 4, 5, 6 lost.",
    ]);
}

#[test]
#[ignore = "needs the built program"]
fn the_states_on_plain_rumqttd_come_from_defaults_and_the_relays_queue() {
    let app = why_after_power_failure(PLAIN_RUMQTTD);
    app.expect(&[
        "sensor 6 OK. Source: Default",
        "Source: Board 1's broker, queued for the bridge",
    ]);
    assert!(!app.shows_part("Board 2's disk") && !app.shows_part("simulated with"));
}

#[test]
#[ignore = "needs the built program"]
fn the_states_on_rumqttd_come_from_the_journal_and_the_relays_queue() {
    why_after_power_failure("rumqttd").expect(&[
        "sensor 6 OK. Source: Board 2's disk",
        "Source: Board 1's broker, queued for the bridge",
        "simulated on Twinboard's own broker",
        "Without the brokers' disks: sensors 4, 5, 6 lost.",
    ]);
}
