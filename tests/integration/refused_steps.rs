//! A step that was not done fails a run, in both worlds and in each format. A step whose goal already holds does not.

use std::path::Path;
use std::process::{Command, Output};

use twinboard_configuration::files::folder::Folder;
use twinboard_execution::run::spec::RunSpec;

const SYSTEM: &str = "title = 'T'
board = [
    { name = 'one', conf = 'one.conf', program = [
        { name = 'writer', kind = 'client' },
        { name = 'card', kind = 'sensors', sensors = [{ name = 'mode', values = ['day', 'night'] }], topics = [
            { topic = 'mode', publish = true },
        ] },
    ] },
    { name = 'two', conf = 'two.conf' },
]
";
const ONE: &str = "listener 1883 127.0.0.1\nallow_anonymous true\n";
/// This broker refuses all clients.
const TWO: &str = "listener 1884 127.0.0.1\nallow_anonymous false\n\
                   connection up\naddress 127.0.0.1:1883\ntopic a out 1\n";

const SIM: &[&str] = &["sim", "."];
const RUN: &[&str] = &["run", ".", "--ports", "auto", "--data", "data"];

fn write_scenario(folder: &Path, steps: &[&str]) {
    let steps: Vec<_> = steps.iter().map(|step| format!("{{ {step} }}")).collect();
    let scenario = format!("{SYSTEM}step = [\n{}\n]\n", steps.join(",\n"));
    for (name, text) in [("scenario.toml", &*scenario), ("one.conf", ONE), ("two.conf", TWO)] {
        std::fs::write(folder.join(name), text).expect("a file");
    }
}

fn twinboard(folder: &Path, command: &[&str], format: &str) -> Output {
    let mut process = Command::new(env!("CARGO_BIN_EXE_twinboard"));
    process.args(command).args(["--format", format]).current_dir(folder);
    process.output().expect("twinboard starts")
}

/// Plays the steps in both worlds. Each step comes with a part of the reason why it is not done, or with "" if it is.
fn check(steps: &[(&str, &str)], status: i32) {
    let folder = tempfile::tempdir().expect("a folder");
    write_scenario(folder.path(), &steps.iter().map(|(step, _)| *step).collect::<Vec<_>>());
    for world in [SIM, RUN] {
        let output = twinboard(folder.path(), world, "json");
        let progress = String::from_utf8_lossy(&output.stderr);
        assert_eq!(output.status.code(), Some(status), "{world:?}: {progress}");
        let report: serde_json::Value = serde_json::from_slice(&output.stdout).expect(&progress);
        assert_eq!(report["steps"].as_array().map(Vec::len), Some(steps.len()), "{progress}");
        for (index, (step, expected)) in steps.iter().enumerate() {
            let why = report["steps"][index]["failed"].as_str().unwrap_or_default();
            let fits = why.contains(expected) && why.is_empty() == expected.is_empty();
            assert!(fits, "{world:?}, {step}: {why}");
        }
    }
}

#[test]
fn each_step_that_is_not_done_has_its_reason_and_the_script_goes_on() {
    check(
        &[
            ("wait_until = { online = 'writer' }", ""),
            ("erase_disk = 'one'", "stop it first"),
            ("disk_full = 'one'", "persistence true"),
            ("end_session = { board = 'one', client = 'writer' }", "is connected"),
            ("set = { program = 'card', sensor = 'mode', ok = false }", "cannot be false"),
            ("console = 'mosquitto_pub -h two -t a -m 1'", "not published: Connection refused"),
            ("console = 'mosquitto_sub -h two -t a'", "not subscribed: Connection refused"),
            ("console = 'mosquitto_pub -h one -t a -m 1 -q 1'", ""),
            ("freeze = { program = 'writer' }", ""),
            ("start = { program = 'writer' }", "thaw it first"),
            ("kill = { program = 'writer' }", ""),
            ("thaw = { program = 'writer' }", "start it first"),
            ("message = { program = 'writer', topic = 'a' }", "start it first"),
            ("power_off = 'two'", ""),
            ("start = { bridge = 'up' }", "start that first"),
            ("console = 'mosquitto_pub -h two -t a -m 1'", "does not run"),
            ("start = { broker = 'two' }", "switch it on first"),
        ],
        1,
    );
}

#[test]
fn a_step_whose_goal_already_holds_is_done() {
    let steps = [
        "start = { broker = 'one' }",
        "start = { program = 'writer' }",
        "start = { bridge = 'up' }",
        "thaw = { broker = 'one' }",
        "power_on = 'one'",
        "disk_ok = 'one'",
        "mend = 'up'",
        "clear = { cable = 'up', fault = 'delay' }",
        "release = { cable = 'up' }",
        "end_session = { board = 'one', client = 'nobody' }",
        "freeze = { program = 'writer' }",
        "freeze = { program = 'writer' }",
        "kill = { program = 'writer' }",
        "stop = { program = 'writer' }",
        "power_off = 'two'",
        "power_off = 'two'",
        "stop = { broker = 'two' }",
        "stop = { bridge = 'up' }",
        "kill = { bridge = 'up' }",
    ];
    check(&steps.map(|step| (step, "")), 0);
}

#[test]
fn each_format_has_the_reason() {
    let folder = tempfile::tempdir().expect("a folder");
    write_scenario(folder.path(), &["erase_disk = 'one'", "wait = 1"]);
    for (format, expected) in [
        ("text", "  failed  step 1, erase the disk of one: the broker of one uses its disk"),
        ("text", "FAILED: "),
        ("text", "1 of 2 steps not done"),
        ("junit", "<failure message=\"the broker of one uses its disk"),
        ("html", "failed</span> the broker of one uses its disk"),
    ] {
        let output = twinboard(folder.path(), SIM, format);
        let report = String::from_utf8_lossy(&output.stdout);
        assert!(report.contains(expected), "{format}: {report}");
        assert_eq!(output.status.code(), Some(1), "{format}");
    }
}

#[test]
fn a_refused_step_is_no_failure_of_a_saved_run() {
    let folder = tempfile::tempdir().expect("a folder");
    write_scenario(folder.path(), &["erase_disk = 'one'"]);
    let files = ["scenario.toml", "one.conf", "two.conf"].map(|name| {
        (name.to_owned(), std::fs::read_to_string(folder.path().join(name)).expect("a file"))
    });
    let link = RunSpec::new(Folder::of("t", files.into()), 0).to_compact_string().expect("a link");
    let output = twinboard(folder.path(), &["replay", &link], "text");
    let progress = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success() && progress.contains("stop it first"), "{progress}");
}
