//! Very short runs of `twinboard bench` with our broker and rumqttd. They check the counts in the
//! JSON report, not the times.

use std::process::{Command, Output};

use serde_json::Value;
use twinboard_messaging::mqtt::QoS;

use crate::common::client::Client;
use crate::common::process::{Process, free_port};

const TWINBOARD: &str = env!("CARGO_BIN_EXE_twinboard");

fn bench(arguments: &[&str]) -> Output {
    bench_for("0.2", arguments)
}

fn bench_for(seconds: &str, arguments: &[&str]) -> Output {
    let short = ["bench", "--seconds", seconds, "--rounds", "1", "--format", "json"];
    Command::new(TWINBOARD).args(short).args(arguments).output().expect("twinboard starts")
}

fn report(arguments: &[&str]) -> Value {
    to_report(&bench(arguments))
}

fn to_report(output: &Output) -> Value {
    let stderr = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{stderr}");
    serde_json::from_slice(&output.stdout).expect("JSON")
}

fn cells(report: &Value) -> &Vec<Value> {
    report["cells"].as_array().expect("a list")
}

#[test]
fn the_native_broker_loses_and_duplicates_no_message() {
    let loads = ["qos2-4-4", "latency-qos2", "connect-storm", "retained-flood", "idle"];
    let options = ["--retained", "500", "--connections", "50", "--target"];
    let [native, rumqttd] = ["native", "rumqttd"].map(|target| {
        let report = report(&[&["--load"][..], &loads, &options, &[target]].concat());
        assert_eq!(report["ended_early"], false);
        assert_eq!(cells(&report).len(), loads.len());
        report
    });
    // rumqttd may lose messages; it must only have results.
    assert!(cells(&rumqttd).iter().any(|cell| cell["absent"].is_null()), "{rumqttd}");
    for cell in cells(&native) {
        let rounds = cell["rounds"].as_array().expect("a list");
        assert_eq!(rounds.len(), 1, "{cell}");
        for key in ["lost", "duplicated"] {
            assert_eq!(rounds[0][key], 0, "{cell}");
        }
        assert!(rounds[0]["delivered"].as_u64() > Some(0), "{cell}");
    }
}

#[test]
fn thousands_of_clients_get_all_messages() {
    let loads = ["--load", "qos2-2000-100", "rate-qos0-2000-100", "--target", "native"];
    // A slow machine needs more than a second until the first of so many clients is served.
    let report = to_report(&bench_for("3", &loads));
    let [fast, steady] = &cells(&report)[..] else { panic!("{report}") };
    for cell in [fast, steady] {
        let round = &cell["rounds"][0];
        assert!(round["delivered"].as_u64() >= Some(100), "{cell}");
        assert_eq!((&round["lost"], &round["duplicated"]), (&0.into(), &0.into()), "{cell}");
    }
    assert!(steady["rounds"][0]["latency"]["samples"].as_u64() >= Some(100), "{steady}");
}

#[test]
fn a_bridge_and_a_persistent_broker_can_be_measured() {
    let rumqttd = report(&["--load", "bridge-qos2", "--target", "rumqttd"]);
    assert_eq!(cells(&rumqttd)[0]["absent"], "no bridge");
    let report = report(&["--load", "bridge-qos2", "--target", "durable", "standby"]);
    let [durable, standby] = &cells(&report)[..] else { panic!("{report}") };
    // `delivered` counts only what arrives in the measured time, so it depends on the disk's speed.
    let round = &durable["rounds"][0];
    assert!(round["due"].as_u64() > Some(0), "{durable}");
    assert_eq!((&round["lost"], &round["duplicated"]), (&0.into(), &0.into()), "{durable}");
    assert_eq!(standby["absent"], "not measured");
    assert!(report["machine"]["fsync_p50_us"].as_f64() > Some(0.0), "{report}");
}

#[test]
fn the_growth_benchmark_has_a_point_for_each_step() {
    let folder = tempfile::tempdir().expect("a folder");
    let svg = folder.path().join("growth.svg");
    let output = Command::new(TWINBOARD)
        .args(["bench", "growth", "--seconds", "0.05", "--rounds", "1", "--format", "json"])
        .args(["--topics", "30", "--connections", "10", "--target", "durable", "--svg"])
        .arg(&svg)
        .output()
        .expect("twinboard starts");
    let stderr = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{stderr}");
    let growth: Value = serde_json::from_slice(&output.stdout).expect("JSON");
    let curves = growth["curves"].as_array().expect("a list");
    let counts = curves.iter().map(|curve| {
        let points = curve["points"].as_array().expect("a list");
        points.iter().filter_map(|point| point["count"].as_u64()).collect::<Vec<_>>()
    });
    let topics = vec![1, 10, 30];
    assert_eq!(counts.collect::<Vec<_>>(), [vec![1, 10], topics.clone(), topics.clone(), topics]);
    let svg = std::fs::read_to_string(svg).expect("a file");
    assert!(svg.starts_with("<svg") && svg.contains("killed broker"));
}

/// A broker of the user, with a retained message and a persistent session that have names like the
/// bench's own.
fn users_broker(folder: &std::path::Path) -> Process {
    let mut broker = Process::new(TWINBOARD, folder, "own", free_port(), "max_queued_messages 0");
    broker.start();
    let mut client = Client::new("takes", false);
    client.connect(broker.address()).expect("a connection");
    client.publish("load/retained/0000001", "mine", QoS::AtLeastOnce, true).expect("sent");
    client.finish().expect("acknowledged");
    broker
}

fn expect_only_the_users_things(broker: &Process) {
    let mut client = Client::new("takes", false);
    assert!(client.connect(broker.address()).expect("a connection"), "the session is gone");
    client.subscribe("#", QoS::AtMostOnce).expect("a subscription");
    let retained = client.ping().expect("an answer");
    let payloads: Vec<_> = retained.iter().map(|message| &message.payload[..]).collect();
    assert!(payloads == [b"mine"], "{} retained messages", payloads.len());
}

#[test]
fn a_broker_of_the_user_is_left_as_it_was() {
    for line in [
        "bench --load retained-flood qos1-4-4 --retained 3000",
        "bench --load retained-flood --retained 300 --protocol 5",
        "bench growth --topics 30 --connections 10",
    ] {
        let folder = tempfile::tempdir().expect("a folder");
        let broker = users_broker(folder.path());
        let output = Command::new(TWINBOARD)
            .args(line.split(' '))
            .args(["--seconds", "0.05", "--rounds", "1", "--engine", &broker.address().to_string()])
            .output()
            .expect("twinboard starts");
        assert!(output.status.success(), "{output:?}");
        expect_only_the_users_things(&broker);
    }
}

#[test]
#[cfg(unix)]
fn an_interrupted_bench_removes_its_retained_messages() {
    use crate::common::client::ClientEvent;

    let folder = tempfile::tempdir().expect("a folder");
    let broker = users_broker(folder.path());
    let mut observer = Client::new("observer", true);
    observer.connect(broker.address()).expect("a connection");
    observer.subscribe("load/+/retained/0000100", QoS::AtMostOnce).expect("a subscription");
    let bench = Command::new(TWINBOARD)
        .args(["bench", "--load", "retained-flood", "--retained", "9000000", "--format", "json"])
        .args(["--engine", &broker.address().to_string()])
        .stdout(std::process::Stdio::piped())
        .spawn()
        .expect("twinboard starts");
    let arrived = observer.receive();
    let signalled = Command::new("kill").args(["-INT", &bench.id().to_string()]).status();
    let report = to_report(&bench.wait_with_output().expect("it ends"));
    assert!(matches!(arrived, Ok(ClientEvent::Arrived(_))) && signalled.is_ok());
    assert_eq!(report["ended_early"], true);
    expect_only_the_users_things(&broker);
}

#[test]
fn an_unreachable_target_is_an_error_with_its_address() {
    // No program listens on port 1 of loopback, so the connection is refused at once.
    let output = bench(&["--load", "qos0-1-1", "--target", "127.0.0.1:1"]);
    assert_eq!(output.status.code(), Some(1));
    let stderr = String::from_utf8_lossy(&output.stderr);
    assert!(stderr.contains("127.0.0.1:1") && stderr.contains("refused"), "{stderr}");
}

#[cfg(debug_assertions)]
#[test]
fn a_build_without_optimization_refuses_to_compare_brokers() {
    for arguments in [
        "bench",
        "bench --target native rumqttd",
        "bench --target rumqttd 127.0.0.1:1",
        "bench growth --target durable rumqttd",
    ] {
        let output =
            Command::new(TWINBOARD).args(arguments.split(' ')).output().expect("it starts");
        let stderr = String::from_utf8_lossy(&output.stderr);
        assert_eq!(output.status.code(), Some(1), "{stderr}");
        assert!(stderr.contains("`cargo run --release -- bench`"), "{stderr}");
    }
}

#[test]
fn all_brokers_are_optimized_alike() {
    let manifest: toml::Table = include_str!("../../Cargo.toml").parse().expect("TOML");
    let exceptions = |name: &str| manifest["profile"][name]["package"].as_table().expect("a table");
    // The crates that a message passes through, in either broker or in the clients.
    let used = "twinboard twinboard-execution twinboard-messaging rumqttd rumqttc tokio mio bytes flume \
        crossbeam-channel parking_lot slab hashbrown smallvec rpds tracing metrics rusqlite libsqlite3-sys";
    for name in used.split(' ') {
        assert_eq!(exceptions("release").get(name), None, "{name}");
    }
    let for_all_dependencies = exceptions("release")["*"].as_table().expect("a table");
    assert_eq!(for_all_dependencies.keys().collect::<Vec<_>>(), ["codegen-units"]);
    // Packages take their settings from `dev`, and must undo each of its exceptions.
    assert_eq!(manifest["profile"]["dist"]["opt-level"].as_integer(), Some(3));
    for (name, _) in exceptions("dev").iter().filter(|(_, own)| own.get("opt-level").is_some()) {
        assert_eq!(exceptions("dist")[name]["opt-level"].as_integer(), Some(3), "{name}");
    }
}
