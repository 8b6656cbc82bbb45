//! A broker with a standby, as two processes that are killed in turn, and the scenario with them.

use std::time::{Duration, Instant};

use crate::common::client::{Client, ClientEvent};
use crate::common::process::{Process, free_port};
use crate::common::twinboard;
use twinboard_messaging::mqtt::QoS;

const TIMEOUT: Duration = Duration::from_secs(30);
/// How many messages are published around each kill.
const MESSAGES: usize = 40;

#[test]
fn the_script_passes_in_both_worlds() {
    let folder = tempfile::tempdir().expect("a folder");
    let data = folder.path().to_str().expect("text");
    twinboard(&["sim", "primary-backup"]);
    twinboard(&["run", "--ports", "auto", "--data", data, "primary-backup"]);
}

/// Two processes. The first one is the primary at the start.
fn pair(folder: &std::path::Path, options: &str) -> [Process; 2] {
    let ports = [free_port(), free_port()];
    let program = env!("CARGO_BIN_EXE_twinboard");
    let process = |name: &str, own: usize, option: &str| {
        let other = ports[1 - own];
        let conf = format!(
            "persistence true\n{option} localhost:{other}\nwithout_standby alone\ntakeover_after 3\n{options}\n"
        );
        Process::new(program, folder, name, ports[own], &conf)
    };
    [process("first", 0, "standby"), process("second", 1, "standby_of")]
}

/// Waits until a process has written this many lines with `text` to its log.
fn wait_for_line(process: &Process, text: &str, count: usize) {
    let until = Instant::now() + TIMEOUT;
    while process.log().matches(text).count() < count {
        assert!(Instant::now() < until, "{text} did not come {count} times:\n{}", process.log());
        std::thread::sleep(Duration::from_millis(10));
    }
}

/// Connects a client to the machine that serves clients.
fn connect(client: &mut Client, machines: &[Process; 2]) {
    let until = Instant::now() + TIMEOUT;
    while !machines.iter().any(|machine| client.connect(machine.address()).is_ok()) {
        assert!(Instant::now() < until, "no machine serves clients");
        std::thread::sleep(Duration::from_millis(20));
    }
}

/// Kills the primary again and again, while a client publishes. `TWINBOARD_KILLS=300` makes a longer test.
#[test]
fn every_message_arrives_once_through_kills() {
    let kills = std::env::var("TWINBOARD_KILLS").ok().and_then(|kills| kills.parse().ok());
    let folder = tempfile::tempdir().expect("a folder");
    let mut machines = pair(folder.path(), "without_standby refuse");
    machines.iter_mut().for_each(Process::launch);
    let [mut writer, mut reader] = ["writer", "reader"].map(|name| Client::new(name, false));
    connect(&mut reader, &machines);
    reader.subscribe("n", QoS::ExactlyOnce).expect("a subscription");
    connect(&mut writer, &machines);
    let (mut published, mut received) = (0, Vec::new());
    let mut ready = [0, 0];
    for kill in 0..kills.unwrap_or(4) {
        let (primary, standby) = (kill % 2, 1 - kill % 2);
        ready[standby] += 1;
        wait_for_line(&machines[standby], "has the whole state", ready[standby]);
        for number in 0..MESSAGES {
            if number == MESSAGES / 2 {
                machines[primary].end(false);
            }
            published += 1;
            if writer.publish("n", &published.to_string(), QoS::ExactlyOnce, false).is_err() {
                connect(&mut writer, &machines);
            }
        }
        machines[primary].launch();
        let until = Instant::now() + TIMEOUT;
        while received.len() < published || writer.unfinished() > 0 {
            assert!(Instant::now() < until, "{} of {published} messages came", received.len());
            match reader.poll(Duration::from_millis(5)) {
                Ok(ClientEvent::Arrived(publish)) => {
                    received.push(String::from_utf8_lossy(&publish.payload).into_owned());
                }
                Ok(_) => {}
                Err(_) => connect(&mut reader, &machines),
            }
            if writer.poll(Duration::from_millis(1)).is_err() {
                connect(&mut writer, &machines);
            }
        }
        let expected: Vec<_> = (1..=published).map(|number| number.to_string()).collect();
        assert_eq!(received, expected, "after {} kills", kill + 1);
    }
}
