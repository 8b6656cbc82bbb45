//! `check --fix` does not change when a real mosquitto saves its state.

use std::time::{Duration, Instant};

use twinboard_messaging::mqtt::QoS;

use crate::client::Client;
use crate::play::{next_port, signal};
use crate::process::Process;

const STATE_BYTES: usize = 500_000;

fn wait_until(is_done: impl Fn() -> bool) -> bool {
    let start = Instant::now();
    while !is_done() && start.elapsed() < Duration::from_secs(20) {
        std::thread::sleep(Duration::from_millis(20));
    }
    is_done()
}

/// A broker that runs, and a client there.
fn start(folder: &tempfile::TempDir, lines: &str, is_fixed: bool) -> (Process, Client) {
    let conf = format!("user root\npersistence true\n{lines}");
    let mut broker = Process::new("mosquitto", folder.path(), "broker", next_port(), &conf);
    if is_fixed {
        crate::fixes::fix(folder.path());
    }
    broker.start();
    let mut client = Client::new("meter", true);
    client.connect(broker.address()).expect("a connection");
    (broker, client)
}

fn publish(client: &mut Client, topic: &str, payload: &str, retain: bool) {
    client
        .publish(topic, payload, QoS::AtLeastOnce, retain)
        .and_then(|()| client.finish())
        .expect("an acknowledgement");
}

#[test]
#[ignore = "needs mosquitto"]
fn small_updates_write_no_more_bytes_after_check_fix() {
    let [before, after] = [false, true].map(|is_fixed| {
        let folder = tempfile::tempdir().expect("a folder");
        let (broker, mut client) = start(&folder, "", is_fixed);
        publish(&mut client, "devices", &"x".repeat(STATE_BYTES), true);
        (0..50).for_each(|number| publish(&mut client, "power", &number.to_string(), true));
        let io = std::fs::read_to_string(format!("/proc/{}/io", broker.id())).expect("a process");
        io.lines()
            .find_map(|line| line.strip_prefix("wchar: ")?.parse::<usize>().ok())
            .expect("a count")
    });
    assert!(after < before + STATE_BYTES / 2, "{before} bytes before, {after} after");
}

#[test]
#[ignore = "needs mosquitto"]
fn a_message_in_flight_on_a_silent_bridge_is_saved_before_and_after_check_fix() {
    for is_fixed in [false, true] {
        let [here, there] = [(); 2].map(|()| tempfile::tempdir().expect("a folder"));
        let (hub, _) = start(&there, "", false);
        let lines = format!(
            "autosave_interval 2\nconnection up\naddress {}\nnotifications false\ntopic meter out 1",
            hub.address()
        );
        let (edge, mut client) = start(&here, &lines, is_fixed);
        assert!(wait_until(|| edge.log().contains("Received CONNACK")));
        signal(&hub, "-STOP");
        publish(&mut client, "meter", "the reading", false);
        let saved = || std::fs::read(here.path().join("broker.db")).unwrap_or_default();
        assert!(
            wait_until(|| String::from_utf8_lossy(&saved()).contains("the reading")),
            "fixed: {is_fixed}"
        );
    }
}
