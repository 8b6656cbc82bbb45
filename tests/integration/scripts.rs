//! Scripts of scenarios that no other file tests, in the live and in the simulated world.

use super::common::twinboard;
use crate::sample;

fn passes_in_both_worlds(scenario: &str) {
    let folder = tempfile::tempdir().expect("a folder");
    let data = folder.path().to_str().expect("text");
    twinboard(&["sim", scenario]);
    twinboard(&["sim", scenario, "--seeds", &format!("0..{}", sample::count(20))]);
    twinboard(&["run", "--ports", "auto", "--data", data, scenario]);
}

/// HTTP requests, a gateway, and two brokers behind it.
#[test]
fn gateway() {
    passes_in_both_worlds("gateway");
}

/// Sensors that a scenario describes, and an alarm.
#[test]
fn greenhouse() {
    passes_in_both_worlds("greenhouse");
}

#[test]
fn a_new_scenario_runs() {
    let folder = tempfile::tempdir().expect("a folder");
    let path = folder.path().join("mine");
    let path = path.to_str().expect("text");
    twinboard(&["new", path]);
    passes_in_both_worlds(path);
}

/// The last message is acknowledged while the run is being judged, and its subscriber is slow.
#[test]
fn a_message_that_is_on_its_way_at_the_end_is_not_called_lost() {
    const SCENARIO: &str = r#"
title = "Late"
board = [{ name = "b", conf = "b.conf", program = [
    { name = "writer", kind = "client" },
    { name = "reader", kind = "client", topics = ["a"] },
] }]
step = [
    { wait_until = { online = "writer" } },
    { message = { program = "writer", topic = "a", payload = "first", qos = 1, retain = true } },
    { wait_until = { received = { program = "reader", topic = "a" } } },
    { wait_until = { quiet = true } },
    { fault = { cable = "writer", delay = { ms = 30 } } },
    { fault = { cable = "reader", delay = { ms = 300 } } },
    { message = { program = "writer", topic = "a", payload = "late", qos = 1 } },
]
"#;
    let folder = tempfile::tempdir().expect("a folder");
    for (name, text) in
        [("scenario.toml", SCENARIO), ("b.conf", "listener 1883 127.0.0.1\nallow_anonymous true\n")]
    {
        std::fs::write(folder.path().join(name), text).expect("a file");
    }
    let path = folder.path().to_str().expect("text");
    twinboard(&["run", path, "--ports", "auto", "--data", &format!("{path}/data")]);
}

#[test]
fn an_erased_disk_has_no_retained_messages_in_both_worlds() {
    let folder = tempfile::tempdir().expect("a folder");
    let scenario = "title = 'T'
        step = [
            { console = 'mosquitto_pub -h one -t a -m 1 -q 1 -r' },
            { wait_until = { received = { program = 'early', topic = 'a' } } },
            { stop = { broker = 'one' } },
            { erase_disk = 'one' },
            { start = { broker = 'one' } },
            { restart = { program = 'early' } },
            { wait_until = { online = 'early' } },
            # The verdict checks retained messages only when they are a second old.
            { wait = 1.5 },
        ]
        expect = [{ not_received = { program = 'early', topic = 'a' } }, { breach = 'forgot' }]
        [[board]]
        name = 'one'
        conf = 'one.conf'
        program = [{ name = 'early', kind = 'client', topics = ['a'] }]";
    let conf = "listener 1883 127.0.0.1\nallow_anonymous true\npersistence true\n";
    for (name, text) in [("scenario.toml", scenario), ("one.conf", conf)] {
        std::fs::write(folder.path().join(name), text).expect("a file");
    }
    passes_in_both_worlds(folder.path().to_str().expect("text"));
}
