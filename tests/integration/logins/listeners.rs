//! A program, a bridge or a line of the console gets the logins and the ACL of the listener that it names.

use std::process::Command;

/// The first listener lets everybody use only `public`. The second one needs a password, and allows `private`.
const HUB: &str = "per_listener_settings true\n\
                   listener 1883 127.0.0.1\nallow_anonymous true\nacl_file public\n\
                   listener 1884 127.0.0.1\npassword_file users\nacl_file private\n";

const EDGE: &str = "listener 1885 127.0.0.1\nallow_anonymous true\n\
                    connection stranger\naddress localhost:1884\ntopic public in 1\n\
                    connection member\naddress localhost:1884\ntopic private in 1\n\
                    remote_username ann\nremote_password s3cret\n";

const SCENARIO: &str = r#"
title = "Two listeners"

[[board]]
name = "hub"
conf = "hub.conf"
program = [
    { name = "first", kind = "client", topics = ["+"], qos = 1 },
    { name = "guest", kind = "client", topics = ["+"], address = "localhost:1884" },
    { name = "second", kind = "client", topics = ["+"], qos = 1, address = "localhost:1884", username = "ann", password = "s3cret" },
]

[[board]]
name = "edge"
conf = "edge.conf"
program = [{ name = "far", kind = "client", topics = ["+"], qos = 1 }]

[[step]]
wait_until = { connected = "member" }
[[step]]
wait_until = { online = "first" }
[[step]]
wait_until = { online = "second" }
[[step]]
wait_until = { online = "far" }
[[step]]
wait_until = { quiet = true }
[[step]]
console = "mosquitto_pub -p 1884 -u ann -P s3cret -q 1 -t private -m for-members"
[[step]]
console = "mosquitto_pub -q 1 -t public -m for-all"
[[step]]
wait_until = { received = { program = "first", topic = "public", payload = "for-all" } }
[[step]]
wait_until = { received = { program = "second", topic = "private", payload = "for-members" } }
[[step]]
wait_until = { received = { program = "far", topic = "private", payload = "for-members" } }
# The verdict counts a message as lost only after two seconds.
[[step]]
wait = 3

[[expect]]
offline = "guest"
[[expect]]
disconnected = "stranger"
"#;

fn assert_passes_without_a_miss(arguments: &str) {
    let folder = tempfile::tempdir().expect("a folder");
    // The password `s3cret`, by `mosquitto_passwd` 2.0.
    let users = "ann:$7$101$A+6wdmUwd+Vip+l4$ANt4Ja1tP3xu8PsztmWRGcDG+tq6uEU5cz2tDSYGDWeXFX\
                 57NY4FMjikRQSKD4j6JbPVs/GiRSWwoDjtoGGjPw==\n";
    for (name, text) in [
        ("scenario.toml", SCENARIO),
        ("hub.conf", HUB),
        ("edge.conf", EDGE),
        ("users", users),
        ("public", "topic public\n"),
        ("private", "user ann\ntopic private\n"),
    ] {
        std::fs::write(folder.path().join(name), text).expect("a file");
    }
    let data = tempfile::tempdir().expect("a folder");
    let mut command = Command::new(env!("CARGO_BIN_EXE_twinboard"));
    command.current_dir(folder.path()).args(arguments.split(' ')).args([".", "--format", "json"]);
    if arguments.starts_with("run") {
        command.args(["--ports", "auto", "--data"]).arg(data.path());
    }
    let output = command.output().expect("it runs");
    let said = String::from_utf8_lossy(&[&output.stdout[..], &output.stderr].concat()).into_owned();
    assert!(output.status.success(), "{said}");
    let report: serde_json::Value = serde_json::from_slice(&output.stdout).expect("JSON");
    let accounts = report["account"].as_array().expect("a list").iter();
    let counts = accounts.map(|account| {
        format!("{} {} {}", account["subscriber"], account["should_get"], account["missed"])
    });
    let counts: Vec<_> = counts.collect();
    for expected in [r#""first" 1 0"#, r#""second" 1 0"#] {
        assert!(counts.iter().any(|found| found == expected), "{expected}: {counts:?}");
    }
}

#[test]
fn each_listener_has_its_own_rules_in_simulated_time() {
    assert_passes_without_a_miss("sim");
}

#[test]
fn each_listener_has_its_own_rules_in_real_time() {
    assert_passes_without_a_miss("run");
}

#[test]
#[ignore = "needs mosquitto"]
fn each_listener_of_mosquitto_has_its_own_rules() {
    assert_passes_without_a_miss("run --engine mosquitto");
}
