//! `twinboard matrix` as a process: the native broker keeps all promises, and losses of rumqttd are
//! reported.

use std::process::Command;

use serde_json::Value;

/// The results of one engine in the trials whose names contain these words.
fn outcomes(words: &str, engine: &str) -> Vec<Value> {
    let output = Command::new(env!("CARGO_BIN_EXE_twinboard"))
        .args(["matrix", "--only", words, "--engines", engine, "--format", "json"])
        .output()
        .expect("twinboard starts");
    let stderr = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{stderr}");
    let report: Value = serde_json::from_slice(&output.stdout).expect("JSON");
    let trials = report["trials"].as_array().expect("trials");
    assert!(!trials.is_empty(), "no trial contains {words:?}");
    trials.iter().map(|trial| trial["outcomes"][0].clone()).collect()
}

#[test]
fn the_native_broker_keeps_every_promise() {
    for words in
        ["cut after PUB", "deleted while the bridge", "equal states", "right after PUBCOMP"]
    {
        for outcome in outcomes(words, "native") {
            assert_eq!(outcome["outcome"], "ran", "{words}: {outcome}");
            assert_eq!(outcome["verdict"]["kept"], true, "{words}: {outcome:#}");
            assert_eq!(outcome["stuck"], Value::Null, "{words}: {outcome:#}");
        }
    }
}

#[test]
fn a_message_that_rumqttd_loses_is_reported() {
    let outcome = &outcomes("publisher: cut after PUBREC", "rumqttd")[0];
    let counts = &outcome["verdict"]["counts"];
    assert_eq!((&counts["lost"], &counts["doubled"]), (&1.into(), &0.into()), "{outcome:#}");
    let breach = &outcome["verdict"]["breaches"][0];
    assert_eq!(breach["kind"], "lost");
    assert!(breach["ladder"]["rows"].as_array().expect("rows").len() > 3, "{breach:#}");
    // rumqttd has no bridges: that is reported, and is not a failure.
    let outcome = &outcomes("a burst of 100 over a bridge", "rumqttd")[0];
    assert_eq!(outcome["outcome"], "cannot");
    assert!(outcome["why"].as_str().expect("words").contains("rumqttd"), "{outcome}");
}

#[test]
fn no_trial_runs_on_a_broker_of_the_user() {
    let listener = std::net::TcpListener::bind("127.0.0.1:0").expect("a port");
    let engine = format!("remote:{}", listener.local_addr().expect("bound"));
    let output = std::process::Command::new(env!("CARGO_BIN_EXE_twinboard"))
        .args(["matrix", "--only", "retained state", "--engine", &engine])
        .output()
        .expect("twinboard starts");
    assert_eq!(output.status.code(), Some(2), "{output:?}");
}
