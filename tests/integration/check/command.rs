//! `twinboard check` as a process, with a triangle of bridges and with wrong files, and the same
//! findings printed by `run`.

use std::process::{Command, Output};

use serde_json::Value;

use crate::common::answer::shown;

const TWINBOARD: &str = env!("CARGO_BIN_EXE_twinboard");
/// The expected output for `tests/fixtures/triangle`.
const TRIANGLE: &str = include_str!("../../fixtures/triangle/expected.txt");

fn twinboard(arguments: &[&str]) -> Output {
    let mut command = Command::new(TWINBOARD);
    command.args(arguments).current_dir(env!("CARGO_MANIFEST_DIR"));
    command.output().expect("twinboard starts")
}

/// Standard output and exit status.
fn run(arguments: &[&str]) -> (String, Option<i32>) {
    let output = twinboard(arguments);
    (String::from_utf8(output.stdout).expect("text"), output.status.code())
}

#[test]
fn a_loop_of_three_bridges_is_found() {
    let all = run(&["check", "tests/fixtures/triangle", "--losses"]);
    assert_eq!(all, (TRIANGLE.to_owned(), Some(1)));
    let (mistakes, _) = run(&["check", "tests/fixtures/triangle"]);
    assert!(mistakes.contains("[loop]") && !mistakes.contains("[qos-cap]"), "{mistakes}");
    // The same files, without the programs of the scenario.
    let files =
        ["north", "east", "west"].map(|name| format!("tests/fixtures/triangle/{name}.conf"));
    let (text, status) = run(&["check", &files[0], &files[1], &files[2]]);
    assert!(text.starts_with(TRIANGLE.lines().next().expect("a line")), "{text}");
    assert_eq!(status, Some(1));
    // Two of the three bridges make no loop.
    let (text, _) = run(&["check", &files[0], &files[1]]);
    assert!(!text.contains("error"), "{text}");
}

#[test]
fn json_findings_have_id_file_and_line() {
    let (text, status) = run(&["check", "tests/fixtures/triangle", "--losses", "--format", "json"]);
    let findings: Value = serde_json::from_str(&text).expect("JSON");
    assert_eq!(findings[0]["id"], "loop");
    assert_eq!(findings[0]["file"], "tests/fixtures/triangle/west.conf");
    assert_eq!((&findings[0]["line"], status), (&Value::from(7), Some(1)));
    assert!(TRIANGLE.contains("1 error, 6 warnings, 2 notes"));
    assert_eq!(findings.as_array().expect("a list").len(), 1 + 6 + 2);
}

#[test]
fn a_topic_is_followed_over_bridges() {
    let folder = tempfile::tempdir().expect("a folder");
    let east = "listener 1883\nallow_anonymous true\nconnection up\naddress west\n\
                topic house/# out 1 \"\" far/\n";
    let west = "listener 1883\nallow_anonymous true\nconnection cloud\naddress cloud.example.org:8883\n\
                topic far/# out 0\ntopic other out 0\n";
    for (name, text) in [("east.conf", east), ("west.conf", west)] {
        std::fs::write(folder.path().join(name), text).expect("a file");
    }
    let path = shown(folder.path());
    let (text, status) = run(&["check", &path, "--topic", "house/door"]);
    let text = text.replace(&format!("{path}/"), "");
    let expected = "`house/door`, published at east with QoS 2:\n  west gets `far/house/door` with QoS 1 by \
         east.conf:5 (`topic house/# out 1 \"\" far/`)\n  cloud.example.org:8883 gets `far/house/door` with QoS 0 \
         by west.conf:5 (`topic far/# out 0`)\n`house/door`, published at west with QoS 2:\n  no other broker \
         receives it, and no client that `check` knows\n  bridge `up` does not forward it from west: no `in` rule \
         matches `house/door`\n      fix: add `topic house/door in 1` below east.conf:5\n  bridge `cloud` \
         does not forward it from west: no `out` rule matches `house/door`\n      fix: add `topic house/door out 1` below \
         west.conf:6\n";
    assert_eq!((text.as_str(), status), (expected, Some(0)));
    let (json, _) = run(&["check", &path, "--topic", "house/door", "--format", "json"]);
    let routes: Value = serde_json::from_str(&json).expect("JSON");
    assert_eq!(routes[0]["arrivals"][0]["topic"], "far/house/door");
}

#[test]
fn mistakes_are_reported_with_file_and_line() {
    let folder = tempfile::tempdir().expect("a folder");
    let file = |name: &str, text: &str| {
        let path = folder.path().join(name);
        std::fs::write(&path, text).expect("a file");
        shown(&path)
    };
    let broken = "listener 1883 localhost\nallow_anonymous true\nconnection x\naddress localhost\n\
                  topic \"\" both 2 here\nadress y\ntopic # out 2\npsk_file z\n";
    let path = file("broken.conf", broken);
    let root = shown(folder.path());
    for target in [&path, &root] {
        let (text, status) = run(&["check", target]);
        for (line, id) in [(5, "empty-prefix"), (6, "mistake"), (7, "loop"), (8, "unsupported")] {
            let severity = if id == "unsupported" { "warning" } else { "error" };
            assert!(text.contains(&format!("{path}:{line}: {severity}[{id}]")), "{id}\n{text}");
        }
        assert_eq!(status, Some(1));
    }
    let scenario = "title = 'x'\n[[board]]\nname = 'a'\nconf = 'brokn.conf'\n";
    file("scenario.toml", scenario);
    let (text, status) = run(&["check", &root]);
    assert!(
        text.contains("scenario.toml:3: error[mistake]: there is no file `brokn.conf`"),
        "{text}"
    );
    assert_eq!(status, Some(1));
    let (text, status) = run(&["check", "no/such/file.conf"]);
    assert!(text.contains("no/such/file.conf: error[mistake]: the file cannot be read"), "{text}");
    assert_eq!(status, Some(1));
}

#[test]
fn the_exit_status_is_1_for_errors_and_2_for_wrong_arguments() {
    let (text, status) = run(&["check", "dual-board"]);
    assert!(text.ends_with("nothing found in 3 files\n") && status == Some(0), "{text}");
    assert_eq!(run(&["check", "broker-configs/dual-board"]).1, Some(0));
    for wrong in
        [&["check"][..], &["check", "--explain", "nonsense"], &["check", "x", "--format", "y"]]
    {
        assert_eq!(run(wrong), (String::new(), Some(2)), "{wrong:?}");
    }
    let (text, status) = run(&["check", "--explain", "loop"]);
    assert!(text.starts_with("loop: ") && text.contains("no-local"), "{text}");
    assert_eq!(status, Some(0));
    assert!(run(&["check", "--list"]).0.contains("open-listener "));
}

#[test]
fn run_reports_the_findings_before_it_starts() {
    // Without programs, nothing is published, so nothing goes round.
    let folder = tempfile::tempdir().expect("a folder");
    let boards = ["north", "east", "west"].map(|name| {
        let file = format!("{name}.conf");
        std::fs::copy(format!("tests/fixtures/triangle/{file}"), folder.path().join(&file))
            .expect("a file");
        format!("[[board]]\nname = \"{name}\"\nconf = \"{file}\"\n")
    });
    let scenario = format!("title = \"Triangle\"\n{}", boards.concat());
    std::fs::write(folder.path().join("scenario.toml"), scenario).expect("a file");
    let path = folder.path().display().to_string();
    let (checked, _) = run(&["check", &path, "--losses"]);
    let data = folder.path().join("data").display().to_string();
    let output = twinboard(&["run", &path, "--data", &data, "--ports", "auto", "--report", "json"]);
    let stderr = String::from_utf8_lossy(&output.stderr);
    let first = checked.lines().next().expect("a finding");
    assert!(stderr.contains(&format!("{first} (`twinboard check --explain loop`)")), "{stderr}");
    let report: Value = serde_json::from_slice(&output.stdout).expect("JSON");
    assert_eq!(report["findings"][0]["id"], "loop");
    let count = report["findings"].as_array().expect("a list").len();
    // What an old mosquitto would do says nothing about this run.
    let (json, _) = run(&["check", &path, "--losses", "--format", "json"]);
    let all: Vec<Value> = serde_json::from_str(&json).expect("JSON");
    assert_eq!(count, all.iter().filter(|finding| finding["id"] != "old-mosquitto").count());
}
