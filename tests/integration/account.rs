//! Each format of a report, and a saved trace, say what the subscribers have missed or got twice.

use serde_json::Value;
use tempfile::TempDir;

use crate::common::answer::{answer_in, assert_says, with_script};

fn replace(folder: &TempDir, file: &str, old: &str, new: &str) {
    let path = folder.path().join(file);
    let text = std::fs::read_to_string(&path).expect("a file");
    assert!(text.contains(old), "{file} lacks {old}");
    std::fs::write(path, text.replace(old, new)).expect("a file");
}

fn account_of(report: &str, subscriber: &str) -> Value {
    let start = report.find("{\n").expect("JSON");
    let report: Value = serde_json::from_str(&report[start..]).expect("JSON");
    let mut all = report["account"].as_array().expect("a list").iter();
    all.find(|one| one["subscriber"] == subscriber).expect("the subscriber").clone()
}

#[test]
fn each_report_has_the_misses_and_duplicates_that_mqtt_allows() {
    let folder = with_script(
        "counting",
        &[
            "wait = 2",
            "fault = { cable = 'bridge_to_broker2', cut_before = { packet = 'PUBACK' } }",
            "publish = { program = 'counter', count = 1 }",
            "wait_until = { counted = { program = 'tally2', received = 1, doubled = 1 } }",
            "stop = { program = 'tally2' }",
            "wait = 1",
            "publish = { program = 'counter', count = 3 }",
            "wait = 1",
        ],
    );
    replace(&folder, "board1.conf", "count out 2", "count out 1");
    replace(&folder, "scenario.toml", "name = \"tally2\"", "name = 'tally2'\nclean_session = true");
    let sentences = [
        "`tally2` missed 3 of 4 messages: the subscriber was disconnected, and has a clean session",
        "`tally2` got 1 message twice: a PUBACK did not arrive on the connection of the bridge",
    ];
    let report = |format| {
        let (said, status) =
            answer_in(folder.path(), &["sim", "--format", format, "--trace", "t.jsonl"]);
        assert_eq!(status, Some(0), "{said}");
        said
    };
    for format in ["text", "junit", "html"] {
        assert_says(&report(format), &sentences, &["`tally1` "]);
    }
    assert!(report("text").ends_with("; 3 missed, 1 duplicated\n"));
    let tally = account_of(&report("json"), "tally2");
    let counts = ["should_get", "once", "duplicated", "missed", "unknown"].map(|key| &tally[key]);
    assert_eq!(counts, [4, 0, 1, 3, 0].map(Value::from).each_ref());
    let trace = folder.path().join("t.jsonl").display().to_string();
    assert_says(&crate::common::twinboard(&["trace", &trace, "--verdict"]), &sentences, &[]);
}

#[test]
fn the_last_line_names_a_bridge_that_never_connects() {
    let folder = with_script("dual-board", &["wait = 20"]);
    replace(&folder, "board2.conf", "localhost:1883", "localhost:1893");
    let (said, _) = answer_in(folder.path(), &["sim"]);
    let last = said.lines().last().expect("a report");
    assert_says(last, &["`bridge_to_broker1` is not connected", "localhost:1893"], &[]);
}

/// rumqttd resends under new packet ids, and each second click of a sensor has the same payload.
#[test]
fn equal_messages_after_a_resend_of_rumqttd_are_not_called_missed() {
    let click = "toggle = { program = 'card1_monitor', sensor = 1 }";
    let agree = "wait_until = { agree = true }\nwithin = 60";
    let quiet = "wait_until = { quiet = true }\nwithin = 60";
    let fault = "fault = { cable = 'bridge_to_broker1', direction = 'in', cut_before = { packet = 'PUBLISH' } }";
    let shows = |state| {
        format!(
            "wait_until = {{ shows = {{ program = 'global_display', sensor = 1, as = '{state}' }} }}\nwithin = 60"
        )
    };
    let (ko, ok) = (&*shows("ko"), &*shows("ok"));
    let steps = [agree, quiet, click, ko, quiet, fault, click, ok, click, ko, click, ok];
    let folder = with_script("dual-board", &steps);
    let arguments = ["run", "--engine=rumqttd", "--ports=auto", "--data=data", "--format=json"];
    let monitor = account_of(&answer_in(folder.path(), &arguments).0, "card2_monitor");
    assert!(monitor["missed"] == 0 && monitor["duplicated"] == 0, "{monitor}");
}
