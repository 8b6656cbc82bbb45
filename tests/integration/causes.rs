//! A simulated run of mosquitto's files says first why something does not work.

use std::process::Command;

use crate::common::answer::folder;

const SCENARIO: &str = r#"
title = "T"
step = [{ wait = 1 }, { cut = "up" }, { publish = { program = "c", count = 100 } }, { wait = 1 }, { mend = "up" }, { wait = 31 }]
board = [
    { name = "far", conf = "far.conf", program = [{ name = "t", kind = "tally" }] },
    { name = "near", conf = "near.conf", program = [
        { name = "c", kind = "counter", rate = 0 },
        { name = "meter", kind = "client", publish = [{ topic = "home/config", payload = '{"t": "home/state"}' }] },
    ] },
]
"#;

fn twinboard(arguments: &[&str]) -> (String, bool) {
    let output =
        Command::new(env!("CARGO_BIN_EXE_twinboard")).args(arguments).output().expect("it starts");
    (
        String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned(),
        output.status.success(),
    )
}

#[test]
fn the_cause_comes_first() {
    for (engine, bridge, expected, passes) in [
        ("native", "topic count out 2", "kept    every promise", true),
        (
            "mosquitto",
            "topic count out 2",
            "cause   4 times: far dropped a message on count from lab.up: more are in flight",
            false,
        ),
        (
            "mosquitto",
            "topic count out 2\nnotifications_local_only true",
            "kept    every promise",
            true,
        ),
        (
            "mosquitto",
            "topic count both 1\ntry_private false",
            "cause   100 times: count came back to `near` as an echo",
            true,
        ),
        (
            "native",
            "topic home/# out 1 \"\" a/",
            "its payload still contains the topic `home/state`",
            true,
        ),
        (
            "native",
            "topic x in 1\nbridge_protocol_version mqttv50",
            "set a Session Expiry Interval",
            true,
        ),
    ] {
        let near = format!(
            "listener 1884 127.0.0.1\nallow_anonymous true\nconnection up\naddress localhost:1883\n{bridge}\n"
        );
        let folder = folder(&[
            ("scenario.toml", SCENARIO),
            ("far.conf", "listener 1883 127.0.0.1\nallow_anonymous true\n"),
            ("near.conf", &near),
        ]);
        let (text, passed) =
            twinboard(&["sim", &folder.path().to_string_lossy(), "--engine", engine]);
        let first = text.lines().find(|line| {
            ["  cause", "  kept", "  broken"].iter().any(|start| line.starts_with(start))
        });
        assert!(
            first.is_some_and(|line| line.contains(expected)) && passed == passes,
            "{bridge}\n{text}"
        );
    }
}

#[test]
fn a_sensor_that_changes_at_the_moment_of_the_verdict_breaks_no_promise() {
    let (text, passed) = twinboard(&["sim", "greenhouse", "--seeds", "79..80"]);
    assert!(passed, "{text}");
}

#[test]
fn check_says_what_its_simulations_cannot_show() {
    let bridge = |host: &str, rule: &str| format!("connection up\naddress {host}\ntopic {rule}\n");
    let guarded = || "listener 1883 localhost\nallow_anonymous true\nacl_file rights\n".to_owned();
    for (conf, rights, topic, expected) in [
        (bridge("far.example", "# in 1 far/"), "", true, "near gets `far/a` with QoS 1"),
        (
            bridge("x-ats.iot.eu-west-1.amazonaws.com:8883", "a out 2"),
            "",
            true,
            "can stop the message",
        ),
        ("listener 1883\n".to_owned(), "", true, "refuses every client"),
        (bridge("hubhost", "a out 1"), "", false, "add `--address hubhost:1883=hub`"),
        (guarded(), "pattern $SYS/%c/up\n", false, "no client can publish"),
        (guarded(), "user a\ntopic read #\ntopic write $SYS/a\n", false, "no client can publish"),
        (guarded(), "user a\ntopic write a\n", false, "\n1 note in 2 files"),
    ] {
        let folder =
            folder(&[("near.conf", &conf), ("hub.conf", "persistence true\n"), ("rights", rights)]);
        let arguments = ["check", folder.path().to_str().expect("a text"), "--topic=a"];
        let (said, _) = twinboard(&arguments[..2 + usize::from(topic)]);
        assert!(said.contains(expected), "{conf}{said}");
    }
}

#[test]
fn a_full_disk_and_the_refusals_that_follow_are_named() {
    let scenario = "title = 'T'
        board = [{ name = 'one', conf = 'one.conf', program = [
            { name = 'writer', kind = 'client', mqtt = 5 },
            { name = 'reader', kind = 'client', topics = ['a'], spare = true },
        ] }]
        step = [
            { wait_until = { online = 'writer' } },
            { disk_full = 'one' },
            { wait = 0.1 },
            { message = { program = 'writer', topic = 'a', payload = 'x', qos = 1 } },
            { start = { program = 'reader' } },
            { wait = 1 },
        ]";
    let conf = "listener 1883 127.0.0.1\nallow_anonymous true\npersistence true\n";
    let folder = folder(&[("scenario.toml", scenario), ("one.conf", conf)]);
    let (report, _) = twinboard(&["sim", folder.path().to_str().expect("text")]);
    for expected in [
        "`one` could not save new messages: the disk is full",
        "one dropped a message on a from writer: the disk is full",
        "`one` refused the subscription of `reader` to a",
    ] {
        assert!(report.contains(expected), "{expected}: {report}");
    }
}

#[test]
fn a_full_disk_is_named_for_a_message_that_a_broker_refuses_by_closing_its_bridge() {
    let scenario = "title = 'T'
        board = [
            { name = 'far', conf = 'far.conf', program = [{ name = 'writer', kind = 'client' }] },
            { name = 'near', conf = 'near.conf', program = [{ name = 'reader', kind = 'client', topics = ['a'] }] },
        ]
        step = [
            { wait = 1 },
            { disk_full = 'near' },
            { wait = 0.1 },
            { message = { program = 'writer', topic = 'a', payload = 'x', qos = 0, retain = true } },
            { wait = 1 },
        ]";
    let far = "listener 1883 127.0.0.1\nallow_anonymous true\n";
    let near = "listener 1884 127.0.0.1\nallow_anonymous true\npersistence true\n\
                connection up\naddress localhost:1883\ntopic a in 2\nrestart_timeout 30\n";
    let folder = folder(&[("scenario.toml", scenario), ("far.conf", far), ("near.conf", near)]);
    let (report, _) = twinboard(&["sim", folder.path().to_str().expect("text")]);
    let expected = "missed 1 of 1 message: refused by the broker of `near`, because the store";
    assert!(report.contains(expected), "{report}");
}
