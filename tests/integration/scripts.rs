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
