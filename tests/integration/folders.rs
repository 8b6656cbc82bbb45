//! People's folders in `check`, `run` and `sim`.

use std::path::Path;
use std::process::{Command, Stdio};

use twinboard_configuration::files::folder::Folder;

fn site(files: &[(&str, &str)]) -> tempfile::TempDir {
    let root = tempfile::tempdir().expect("a folder");
    let files = files.iter().map(|(name, text)| ((*name).to_owned(), (*text).to_owned()));
    Folder::of("", files.collect()).save_as(&root.path().join("site")).expect("the files");
    root
}

fn says(root: &Path, arguments: &str, expected: &[&str]) {
    let mut command = Command::new(env!("CARGO_BIN_EXE_twinboard"));
    let output = command
        .args(arguments.split(' '))
        .current_dir(root)
        .stdin(Stdio::null())
        .output()
        .expect("it runs");
    let said = String::from_utf8([output.stderr, output.stdout].concat()).expect("a text");
    assert!(expected.iter().all(|part| said.contains(part)), "{arguments}: {expected:?}\n{said}");
}

const ONE: &[(&str, &str)] = &[
    (
        "mosquitto.conf",
        "listener 1883\npersistence true\npassword_file /mosquitto/config/users\nacl_file /mosquitto/config/acl\nmax_clients 5\n",
    ),
    ("users", ""),
    ("acl", "user pump\ntopic write plant/+/flow\nuser panel\ntopic read plant/a/#\n"),
];

#[test]
fn one_broker_gets_clients_and_keeps_its_state_under_a_new_name() {
    let root = site(ONE);
    let expected = [
        "would not start",
        "with the rights of pump",
        "A crash of `mosquitto` loses",
        "5 published, 0 bridged, 5 delivered",
        "FAILED",
    ];
    for command in ["sim site", "sim site/mosquitto.conf", "run site --ports auto --data data"] {
        says(root.path(), command, &expected);
    }
    let state = root.path().join("data/site/state");
    std::fs::write(state.join("mosquitto/mark"), "").expect("a stored state");
    let compose =
        "services:\n  hub:\n    image: eclipse-mosquitto\n    volumes: ['.:/mosquitto/config']\n";
    std::fs::write(root.path().join("site/compose.yaml"), compose).expect("a file");
    says(
        root.path(),
        "run site --ports auto --data data --engine mosquitto=native",
        &["hub listens", "5 delivered"],
    );
    assert!(state.join("hub/mark").exists());
    assert_eq!(
        std::fs::read_dir(root.path().join("site")).expect("a folder").count(),
        ONE.len() + 1,
        "it is only read"
    );
}

#[test]
#[ignore = "needs mosquitto"]
fn a_real_mosquitto_runs_the_copy() {
    says(
        site(ONE).path(),
        "run site --ports auto --data data --engine mosquitto",
        &["kept    every promise: 5 published, 0 bridged, 5 delivered", "would not start"],
    );
}

#[test]
fn check_says_why_a_bridge_never_connects() {
    for (address, hub, expected) in [
        ("hub", "persistence true", "hub accepts only clients on its own machine"),
        ("hub", "listener 1883\nprotocol websockets", "is not for plain MQTT"),
        ("hub", "listener 1883\ncertfile a\nkeyfile b", "hub expects TLS"),
        ("cloud:8883", "listener 1883", "port 8883 is the port for TLS"),
        ("10.0.0.9:7\ntopic v1/gateway/telemetry", "listener 1883", "ThingsBoard"),
    ] {
        let root = site(&[
            ("edge.conf", &format!("connection up\ntopic a\naddress {address}\n")),
            ("hub.conf", hub),
        ]);
        says(
            root.path(),
            "check site --address MQTT://Typo/=HUB",
            &[expected, "typo:1883=HUB` has no effect", "only its bridges"],
        );
    }
}
