//! What people stored with released versions opens, whole: the stores of brokers and labs, traces, saved runs,
//! links, systems and lessons.

use std::collections::BTreeMap;
use std::fs;
use std::io::Read;
use std::path::{Path, PathBuf};
use std::process::Command;

use flate2::read::GzDecoder;
use tempfile::TempDir;

use crate::common::client::{Client, ClientEvent};
use crate::common::process::{Process, free_port};
use crate::common::twinboard;
use twinboard_messaging::mqtt::packet::{ProtocolLevel, Publish};
use twinboard_messaging::mqtt::{Properties, Property, QoS};

/// The released commits that have stores here. Those of 7088e65 and de881eef have the format of a34163a.
const VERSIONS: [&str; 3] = ["e6da57a", "ad8d67b", "a34163a"];

fn stored(version: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/released").join(version)
}

fn copy_folder(from: &Path, to: &Path) {
    fs::create_dir_all(to).expect("a folder");
    for entry in fs::read_dir(from).expect("a folder") {
        let entry = entry.expect("an entry");
        let target = to.join(entry.file_name());
        if entry.path().is_dir() {
            copy_folder(&entry.path(), &target);
        } else {
            fs::copy(entry.path(), target).expect("a copy");
        }
    }
}

/// The payloads of the next messages, by topic: QoS 2 completes later than QoS 1, so each topic has its own order.
fn receive(client: &mut Client, count: usize) -> BTreeMap<String, Vec<Publish>> {
    let mut received: BTreeMap<String, Vec<Publish>> = BTreeMap::new();
    while received.values().map(Vec::len).sum::<usize>() < count {
        if let ClientEvent::Arrived(publish) = client.receive().expect("a connection") {
            received.entry(publish.topic.to_string()).or_default().push(publish);
        }
    }
    received
}

fn texts(received: &[Publish]) -> Vec<&str> {
    received.iter().map(|publish| str::from_utf8(&publish.payload).expect("text")).collect()
}

#[test]
fn brokers_have_their_sessions_queues_and_retained_messages() {
    for version in VERSIONS {
        let folder = tempfile::tempdir().expect("a folder");
        copy_folder(&stored(version).join("broker"), folder.path());
        let program = env!("CARGO_BIN_EXE_twinboard");
        let mut broker =
            Process::new(program, folder.path(), "mosquitto", free_port(), "persistence true");
        broker.start();

        let mut old = Client::new("reader311", false);
        assert!(old.connect(broker.address()).expect("a broker"), "{version}: a session");
        let received = receive(&mut old, 11);
        let numbered = |name: &str| (1..=5).map(|at| format!("{name} {at}")).collect::<Vec<_>>();
        assert_eq!(texts(&received["q/a"]), numbered("two"), "{version}");
        assert_eq!(texts(&received["q/b"]), numbered("one"), "{version}");
        assert_eq!(texts(&received["q/c"]), ["prop"], "{version}");

        let mut new = Client::new("reader5", false).with_version(ProtocolLevel::V5);
        assert!(new.connect(broker.address()).expect("a broker"), "{version}: a session");
        let received = receive(&mut new, 11);
        let properties = Properties::of(&[
            Property::UserProperty("k", "v"),
            Property::ContentType("text/plain"),
        ]);
        assert_eq!(received["q/c"][0].properties, properties, "{version}");

        let mut late = Client::new("late", true);
        late.connect(broker.address()).expect("a broker");
        late.subscribe("state/#", QoS::AtMostOnce).expect("a broker");
        let received = receive(&mut late, 2);
        assert_eq!(texts(&received["state/door"]), ["open"], "{version}");
        assert_eq!(texts(&received["state/größe"]), ["ä"], "{version}");
    }
}

/// The data folder of a lab.
fn lab(version: &str, name: &str) -> TempDir {
    let folder = tempfile::tempdir().expect("a folder");
    copy_folder(&stored(version).join("lab").join(name), &folder.path().join(name));
    folder
}

#[test]
fn labs_go_on_with_their_state() {
    // The scripts mostly wait.
    std::thread::scope(|scope| {
        for (version, name) in [
            ("e6da57a", "dual-board"),
            ("ad8d67b", "dual-board"),
            ("ad8d67b", "primary-backup"),
            ("a34163a", "dual-board"),
            ("a34163a", "primary-backup"),
        ] {
            scope.spawn(move || {
                let folder = lab(version, name);
                let data = folder.path().to_str().expect("text");
                twinboard(&["run", name, "--data", data, "--ports", "auto"]);
            });
        }
    });
}

fn path(version: &str, name: &str) -> String {
    stored(version).join(name).to_str().expect("text").to_owned()
}

#[test]
fn runs_and_links_open() {
    for (version, link) in [("ad8d67b", "run.link"), ("a34163a", "system.link")] {
        let link = fs::read_to_string(path(version, link)).expect("a link");
        for run in [&path(version, "run.toml"), link.trim()] {
            assert!(twinboard(&["replay", run]).contains("PASSED: "), "{run}");
        }
    }
}

#[test]
fn a_link_with_a_checksum_opens_without_a_note() {
    let link = fs::read_to_string(path("d5e0f42d", "run.link")).expect("a link");
    let output = Command::new(env!("CARGO_BIN_EXE_twinboard"))
        .args(["replay", link.trim()])
        .output()
        .expect("it runs");
    let said = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
    assert!(said.contains("PASSED: ") && !said.contains("differs"), "{said}");
}

#[test]
fn a_system_with_the_tile_of_a_device_runs() {
    assert!(twinboard(&["sim", &path("d5e0f42d", "device")]).contains("PASSED: "));
}

#[test]
fn runs_of_built_in_systems_play_all_their_steps() {
    for (name, steps) in [
        ("dual-board", 33),
        ("redundant-tree", 33),
        ("cluster", 39),
        ("primary-backup", 11),
        ("backup-by-programs", 12),
        ("gateway", 24),
        ("greenhouse", 25),
        ("counting", 21),
    ] {
        let report = twinboard(&["replay", &path("de881eef", &format!("runs/{name}.toml"))]);
        assert!(report.contains(&format!("PASSED: {name}, {steps} steps done")), "{report}");
    }
}

#[test]
fn console_steps_are_played() {
    let run = twinboard(&["replay", &path("de881eef", "run.toml")]);
    assert!(run.contains("PASSED: dual-board, 3 steps done"), "{run}");
    // The script waits until the lamp shows what its console step has published.
    let system = twinboard(&["sim", &path("de881eef", "system")]);
    assert!(system.contains("PASSED: "), "{system}");
}

#[test]
fn systems_and_lessons_open() {
    for (version, name, counts) in [
        ("a34163a", "system", "4 published, 3 bridged, 16 delivered"),
        ("7088e65", "unsaved-system", "7 published, 5 bridged, 14 delivered"),
    ] {
        let folder = tempfile::tempdir().expect("a folder");
        copy_folder(&stored(version).join(name), folder.path());
        let report = twinboard(&["sim", folder.path().to_str().expect("text")]);
        assert!(report.contains(counts), "{version}: {report}");
    }
    twinboard(&["lesson", "--check", &path("7088e65", "lesson")]);
}

#[test]
fn traces_open() {
    for (version, name, least_entries, verdict) in [
        ("ad8d67b", "dual-board", 500, "every promise"),
        ("a34163a", "greenhouse", 500, "every promise"),
        // The first of its seven duplicates is described.
        ("7088e65", "like-mosquitto", 500, "and 6 more of the kind `doubled`"),
        ("de881eef", "console", 100, "every promise"),
        // Only its facts show that both machines serve clients.
        ("57f74585", "split", 500, "split brain"),
    ] {
        check_trace(&path(version, &format!("{name}.jsonl.gz")), least_entries, verdict);
    }
}

fn check_trace(packed: &str, least_entries: usize, verdict: &str) {
    let mut text = String::new();
    GzDecoder::new(fs::File::open(packed).expect("a trace"))
        .read_to_string(&mut text)
        .expect("text");
    let unpacked = tempfile::tempdir().expect("a folder");
    let trace = unpacked.path().join("trace.jsonl");
    fs::write(&trace, text).expect("a file");
    let trace = trace.to_str().expect("text");
    let entries = twinboard(&["trace", trace]).lines().count();
    assert!(entries > least_entries, "{entries}");
    // A broken promise has the exit status 1.
    let judged =
        Command::new(env!("CARGO_BIN_EXE_twinboard")).args(["trace", trace, "--verdict"]).output();
    let judged = String::from_utf8(judged.expect("it runs").stdout).expect("text");
    assert!(judged.contains(verdict), "{judged}");
    // Earlier names of options.
    assert_eq!(
        twinboard(&["trace", trace, "--passports"]),
        twinboard(&["trace", trace, "--paths"])
    );
    let path = twinboard(&["trace", trace, "--passport", "3"]);
    assert_eq!(path, twinboard(&["trace", trace, "--path", "3"]));
}
