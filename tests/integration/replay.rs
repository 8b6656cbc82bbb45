//! `twinboard replay` repeats a saved run with the same trace, byte for byte.

use std::path::Path;
use std::process::{Command, Output};
use std::time::Duration;

use twinboard_configuration::conf::scenario::StepAction;
use twinboard_configuration::files::folder::Folder;
use twinboard_execution::run::spec::{ManualStep, RunSpec};

fn twinboard(args: &[&str]) -> Output {
    let program = env!("CARGO_BIN_EXE_twinboard");
    Command::new(program).args(args).output().expect("twinboard starts")
}

fn run_spec(seed: u64) -> RunSpec {
    RunSpec::new(Folder::builtin("dual-board").expect("a built-in scenario"), seed)
}

fn read(path: &Path) -> String {
    std::fs::read_to_string(path).expect("a trace file")
}

#[test]
fn replay_of_a_file_or_a_string_gives_the_same_trace_as_sim() {
    let folder = tempfile::tempdir().expect("a folder");
    let path = |name: &str| folder.path().join(name).display().to_string();
    std::fs::write(path("run.toml"), run_spec(5).text().expect("text")).expect("a file");
    let sim = twinboard(&["sim", "dual-board", "--seed", "5", "--trace", &path("sim.jsonl")]);
    let file = twinboard(&["replay", &path("run.toml"), "--trace", &path("file.jsonl")]);
    let short = run_spec(5).to_compact_string().expect("a string");
    let string = twinboard(&["replay", &short, "--trace", &path("string.jsonl")]);
    for run in [&sim, &file, &string] {
        assert!(run.status.success(), "{run:?}");
        assert_eq!(run.stdout, sim.stdout, "the reports differ");
    }
    let trace = read(&folder.path().join("sim.jsonl"));
    assert!(trace.lines().count() > 500, "the trace is too short");
    assert!(trace == read(&folder.path().join("file.jsonl")));
    assert!(trace == read(&folder.path().join("string.jsonl")));
}

#[test]
fn replay_executes_steps_by_hand_and_reports_a_failure() {
    let folder = tempfile::tempdir().expect("a folder");
    let path = folder.path().join("run.toml").display().to_string();
    // Without board 2, the last `wait_until` of the script fails.
    let by_hand = "\n[[by_hand]]\nat = 0.02\npower_off = \"board2\"\n";
    let text = run_spec(5).text().expect("text") + by_hand;
    std::fs::write(&path, text).expect("a file");
    let run = twinboard(&["replay", &path, "--report", "json"]);
    assert_eq!(run.status.code(), Some(1), "{run:?}");
    let report: serde_json::Value = serde_json::from_slice(&run.stdout).expect("JSON");
    assert_eq!(report["passed"], false);
    let steps = report["steps"].as_array().expect("steps");
    let last = &steps[steps.len() - 1];
    assert_eq!(last["what"], "power off board2 (by hand)");
}

#[test]
fn the_report_of_an_edited_run_expects_what_its_last_files_expect() {
    let folder = tempfile::tempdir().expect("a folder");
    let path = folder.path().join("run.toml").display().to_string();
    let mut edited = Folder::builtin("dual-board").expect("a built-in scenario");
    edited.rename_preset_sensor("card1_monitor", 0, "door").expect("renamed");
    let mut spec = run_spec(5);
    let action = StepAction::Edit(edited.files);
    spec.manual_steps.push(ManualStep { at: Duration::from_secs(100), after_turn: 0, action });
    std::fs::write(&path, spec.text().expect("text")).expect("a file");
    let run = twinboard(&["replay", &path]);
    assert!(run.status.success(), "{run:?}");
    assert!(String::from_utf8_lossy(&run.stdout).contains("door"), "{run:?}");
}

#[test]
fn a_damaged_string_or_a_missing_file_is_an_error() {
    let check = |run: &str, expected: &str| {
        let output = twinboard(&["replay", run]);
        let stderr = String::from_utf8_lossy(&output.stderr);
        assert!(!output.status.success() && stderr.contains(expected), "{run}: {stderr}");
    };
    check("tb1:AAAA", "the link is damaged or incomplete");
    check("tb7:AAAA", "format version 7");
    check("no-such-file.toml", "no-such-file.toml cannot be read");
}
