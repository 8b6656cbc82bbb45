//! Advice is followed in real mosquitto: the installed 2.0.11, the 2.0.21 that `TWINBOARD_MOSQUITTO_2_0` names, and the
//! 2.1 that `TWINBOARD_MOSQUITTO` names. `tests/mosquitto.sh` fetches those two. The brokers must then start, and
//! messages must cross the bridge in both directions.

mod conditions;
mod old_sessions;
mod settings;

use std::assert_matches;
use std::collections::BTreeSet;
use std::path::Path;
use std::process::Command;

use serde::Deserialize;
use twinboard_messaging::mqtt::QoS;
use twinboard_messaging::mqtt::packet::ProtocolLevel;

use crate::check::advice::USER;
use crate::check::following_advice::reader::{self, Files};
use crate::common::answer::{answer_in, folder, shown};
use crate::common::client::{Client, ClientEvent};
use crate::common::process::{Process, free_port};

/// Each program with its version.
fn mosquittos() -> [(String, &'static str); 3] {
    let named = |variable| std::env::var(variable).expect(variable);
    [
        ("mosquitto".to_owned(), "2.0.11"),
        (named("TWINBOARD_MOSQUITTO_2_0"), "2.0.21"),
        (named("TWINBOARD_MOSQUITTO"), "2.1"),
    ]
}

/// A broker `edge` with a bridge to a broker `hub`. In all texts, `HUB` and `TLS` are ports, and `DIR` is the folder.
struct Case {
    /// The check whose advice is followed.
    id: &'static str,
    /// Further lines of the bridge and of the hub. Each replaces a usual line with the same option.
    edge: &'static str,
    hub: &'static str,
    /// The words of the advice that are followed.
    advice: &'static str,
    /// What a person then writes in the two files. `-option` removes a line.
    new_edge: &'static str,
    new_hub: &'static str,
    /// The versions that have this finding.
    versions: &'static [&'static str],
}

const fn edge(id: &'static str, edge: &'static str, advice: &'static str) -> Case {
    Case { id, edge, hub: "", advice, new_edge: advice, new_hub: "", versions: &ALL }
}

const fn hub(id: &'static str, hub: &'static str, advice: &'static str) -> Case {
    Case { id, edge: "", hub, advice, new_edge: "", new_hub: advice, versions: &ALL }
}

const ALL: [&str; 3] = ["2.0.11", "2.0.21", "2.1"];
const TLS: &str = "+listener TLS 127.0.0.1\ncertfile DIR/crt\nkeyfile DIR/key";
const HALF_TLS: &str = "+listener TLS 127.0.0.1\ncertfile DIR/crt";
const CAFILE: &str = "bridge_cafile DIR/crt";
const MQTT_5: &str = "topic t in 1\nbridge_protocol_version mqttv50";
/// With this line, `check` is not told that the bridge leads to the hub.
const UNKNOWN: &str = "# unknown";

#[rustfmt::skip]
const CASES: [Case; 40] = [
    Case { new_edge: "-bridge_insecure", ..edge("misleading", "bridge_insecure true", "remove the bridge's TLS options") },
    Case { hub: TLS, new_edge: CAFILE, ..edge("misleading", "address localhost:TLS\nbridge_insecure true", "bridge_cafile FILE") },
    Case { hub: TLS, new_edge: CAFILE, ..edge("unreachable", "address localhost:TLS", "bridge_cafile FILE") },
    Case { new_edge: "-bridge_cafile", ..edge("unreachable", CAFILE, "remove the bridge's TLS options") },
    Case { new_edge: "-cafile", ..edge("misleading", "cafile DIR/crt", "remove the line") },
    Case { new_hub: "-require_certificate", ..hub("misleading", "require_certificate true", "remove the listener's TLS options") },
    Case { new_hub: "keyfile DIR/key", ..hub("mistake", HALF_TLS, "keyfile FILE") },
    Case { new_edge: "-remote_password", ..edge("misleading", "remote_password p", "remove this line") },
    Case { new_hub: "-keepalive_interval", ..hub("mistake", "keepalive_interval 60", "remove this line") },
    Case { new_edge: "-bridge_receive_maximum", versions: &["2.0.11", "2.0.21"], ..edge("mistake", "bridge_receive_maximum 5", "remove this line") },
    edge("misleading", "address 127.0.0.1 HUB", "address 127.0.0.1:HUB"),
    Case { hub: "retain_available false", ..edge("refused", "", "bridge_outgoing_retain false") },
    Case { hub: "max_qos 0", ..edge("refused", "topic t out 0", "notifications false") },
    Case { hub: "max_keepalive 7200", new_edge: "keepalive_interval 30", versions: &["2.0.21", "2.1"], ..edge("refused", "keepalive_interval 9000", "`keepalive_interval` well below") },
    Case {
        hub: "allow_anonymous false\npassword_file DIR/users",
        new_edge: "remote_username u\nremote_password p",
        ..edge("refused", "", "a `remote_username` and a `remote_password`")
    },
    Case { hub: "max_qos 0", ..edge("refused", "topic t out 0\nnotification_topic state", "notifications_local_only true") },
    edge("refused", "max_inflight_messages 0\nbridge_protocol_version mqttv50", "bridge_protocol_version mqttv311"),
    edge("refused", "start_type once", "start_type automatic"),
    edge("echo", "topic t both 1\ntry_private false", "try_private true"),
    edge("undone", "topic t in 1\n+topic t out 1", "bridge_attempt_unsubscribe false"),
    edge("default-qos", "topic t out", "topic t out 1"),
    edge("no-session", "cleansession true", "cleansession false"),
    edge("no-session", "local_cleansession true", "local_cleansession false"),
    Case { versions: &["2.0.11", "2.0.21"], ..edge("misleading", MQTT_5, "bridge_protocol_version mqttv311") },
    Case { hub: "max_keepalive 30", versions: &["2.1"], ..edge("misleading", MQTT_5, "bridge_session_expiry_interval 86400") },
    Case { edge: "keepalive_interval 10", new_hub: "max_keepalive 7200", versions: &["2.0.21", "2.1"], ..hub("refused", "max_keepalive 3", "raise the remote broker's `max_keepalive`") },
    Case { versions: &["2.1"], ..edge("no-session", MQTT_5, "bridge_session_expiry_interval 86400") },
    Case { hub: UNKNOWN, ..edge("retain-flag", "topic t in 1\ntry_private false", "bridge_protocol_version mqttv50") },
    Case { hub: UNKNOWN, versions: &["2.1"], new_edge: "bridge_protocol_version mqttv50\nbridge_receive_maximum 20",
        ..edge("retain-flag", "topic t in 1\ntry_private false\nmax_inflight_messages 0", "bridge_receive_maximum 20") },
    Case { hub: UNKNOWN, new_edge: "-try_private", ..edge("retain-flag", "topic t in 1\ntry_private false", "remove `try_private false`") },
    edge("retain-flag", "bridge_outgoing_retain false", "bridge_outgoing_retain true"),
    Case { hub: "retain_available false", ..edge("retain-flag", "notifications false", "bridge_outgoing_retain false") },
    Case { new_edge: "-retain_available", ..edge("retain-flag", "topic t in 1\ntry_private false\nretain_available false", "remove `retain_available false`") },
    edge("second-address", "address 127.0.0.1:HUB localhost:HUB", "round_robin true"),
    edge("memory-only", "", "persistence true"),
    edge("burst", "max_queued_messages 5", "max_queued_messages 1000"),
    hub("refuses-all", "allow_anonymous false", "allow_anonymous true"),
    Case {
        edge: "remote_username u\nremote_password p",
        new_hub: "password_file DIR/users",
        ..hub("refuses-all", "allow_anonymous false", "password_file")
    },
    Case {
        // The listener comes after `per_listener_settings`, and its logins after the listener.
        new_hub: "-listener\n-allow_anonymous\n-password_file\nlistener HUB 127.0.0.1\nallow_anonymous true\npassword_file DIR/users",
        ..hub("mistake", "password_file DIR/users\nper_listener_settings true", "and move `allow_anonymous`")
    },
    hub("open-listener", "listener HUB", "listener HUB 127.0.0.1"),
];

#[derive(Debug, Deserialize)]
struct Finding {
    id: String,
    cure: String,
}

fn option(line: &str) -> &str {
    line.split(' ').next().unwrap_or_default()
}

/// Each change replaces the line with its option, or is added at the end. `+` always adds it, and `-` removes the option.
fn changed(text: &str, changes: &str) -> String {
    let mut lines: Vec<_> = text.lines().collect();
    for change in changes.lines() {
        if let Some(removed) = change.strip_prefix('-') {
            lines.retain(|line| option(line) != removed);
        } else if let Some(old) = lines.iter_mut().find(|line| option(line) == option(change)) {
            *old = change;
        } else {
            lines.push(change.trim_start_matches('+'));
        }
    }
    lines.join("\n") + "\n"
}

/// The options of 2.1 that this mosquitto calls unknown.
fn unknown_options(program: &str) -> BTreeSet<&'static str> {
    let is_unknown = |option: &&str| {
        // The second line ends the program in any case.
        let folder = folder(&[("a.conf", &format!("{option}\nthe_end\n"))]);
        let output = Command::new(program).arg("-c").arg(folder.path().join("a.conf")).output();
        String::from_utf8_lossy(&output.expect("mosquitto runs").stderr)
            .contains(&format!("Unknown configuration variable \"{option}\""))
    };
    include_str!("../../../fixtures/golden/options.txt").lines().filter(is_unknown).collect()
}

fn write_certificate(folder: &Path) {
    let made = rcgen::generate_simple_self_signed(["localhost".to_owned()]).expect("a certificate");
    std::fs::write(folder.join("crt"), made.cert.pem()).expect("a file");
    std::fs::write(folder.join("key"), made.signing_key.serialize_pem()).expect("a file");
}

/// A compose file that tells `check` the version, and in which all ports and paths are those of this machine.
fn compose(version: &str, folder: &str) -> String {
    let service = |name| {
        format!(
            "  {name}:\n    image: eclipse-mosquitto:{version}\n    network_mode: host\n    \
             volumes: ['./{name}.conf:/mosquitto/config/mosquitto.conf', '.:{folder}']\n"
        )
    };
    format!("services:\n{}{}", service("edge"), service("hub"))
}

fn follow(case: &Case, program: &str, version: &str, unknown: &BTreeSet<&str>) {
    let folder = folder(&[("users", USER)]);
    let path = shown(folder.path());
    let [edge_port, hub_port, tls_port] = [(); 3].map(|()| free_port());
    let filled = |text: &str| {
        let text = text.replace("HUB", &hub_port.to_string());
        text.replace(" TLS 127", &format!(" {tls_port} 127"))
            .replace(":TLS", &format!(":{tls_port}"))
            .replace("DIR", &path)
    };
    let edge = format!(
        "user root\npersistence_location DIR/\nlistener {edge_port} 127.0.0.1\nallow_anonymous true\n\
         connection up\naddress 127.0.0.1:HUB\nrestart_timeout 1\ntopic t out 1"
    );
    let is_incoming = case.edge.contains("topic t in");
    let back = if is_incoming { "out" } else { "in" };
    let edge = changed(&edge, &format!("{}\n+topic back {back} 0", case.edge));
    let hub = changed("user root\nlistener HUB 127.0.0.1\nallow_anonymous true", case.hub);
    write_certificate(folder.path());
    for (name, text) in
        [("edge.conf", &edge), ("hub.conf", &hub), ("compose.yml", &compose(version, &path))]
    {
        std::fs::write(folder.path().join(name), filled(text)).expect("a file");
    }
    let address = filled("--address=127.0.0.1:HUB=simulated");
    let mut arguments = vec!["check", "--losses", "--format", "json"];
    if case.hub == UNKNOWN {
        arguments.push(&address);
    }
    let findings = || -> Vec<Finding> {
        serde_json::from_str(&answer_in(folder.path(), &arguments).0).expect("JSON")
    };
    let is_meant =
        |finding: &Finding| finding.id == case.id && finding.cure.contains(&filled(case.advice));
    let before = findings();
    let context = format!("{version}: {}\n{edge}{hub}{before:#?}", case.advice);
    for word in before.iter().flat_map(|finding| finding.cure.split([' ', '`'])) {
        assert!(!unknown.contains(word), "{word} in {context}");
    }
    assert_eq!(before.iter().any(is_meant), case.versions.contains(&version), "{context}");
    if !case.versions.contains(&version) {
        return;
    }

    let start = |name, port, text: String| {
        let mut broker = Process::with_file(program, folder.path(), name, port, &filled(&text));
        broker.start();
        broker
    };
    let hub = start("hub.conf", hub_port, changed(&hub, case.new_hub));
    let edge = start("edge.conf", edge_port, changed(&edge, case.new_edge));
    assert!(!findings().iter().any(is_meant), "{context}");
    eprintln!("following {version}: {}", case.advice);
    let (sender, receiver) = if is_incoming { (&hub, &edge) } else { (&edge, &hub) };
    assert_crosses("t", true, sender, receiver);
    // The bridge has subscribed by now, and some hubs refuse a retained message.
    assert_crosses("back", false, receiver, sender);
}

fn connect(name: &str, broker: &Process) -> Client {
    let mut client = Client::new(name, true).with_version(ProtocolLevel::V5).with_login("u", "p");
    client.connect(broker.address()).expect("a connection");
    client
}

/// A retained message also crosses a bridge that connects later.
fn assert_crosses(topic: &str, retain: bool, from: &Process, to: &Process) {
    let mut subscriber = connect("subscriber", to);
    subscriber.subscribe(topic, QoS::AtMostOnce).expect("a subscription");
    let mut publisher = connect("publisher", from);
    publisher.publish(topic, "hello", QoS::AtMostOnce, retain).expect("a connection");
    assert_matches!(subscriber.receive(), Ok(ClientEvent::Arrived(_)), "{}", to.log());
}

#[test]
#[ignore = "needs three versions of mosquitto"]
fn each_fix_that_names_an_option_works_in_mosquitto_2_0_and_2_1() {
    let new_options = unknown_options("mosquitto");
    for (program, version) in mosquittos() {
        let unknown = if version == "2.1" { &BTreeSet::new() } else { &new_options };
        for case in &CASES {
            follow(case, &program, version, unknown);
        }
    }
}

#[test]
#[ignore = "needs three versions of mosquitto"]
fn with_the_advice_for_qos_2_a_whole_backlog_arrives() {
    let [oldest, older, newer] = mosquittos().map(|(program, _)| program);
    for (program, remote) in
        [(&oldest, "hub"), (&older, "simulated"), (&newer, "hub"), (&newer, "simulated")]
    {
        let folder = folder(&[]);
        let new = |name, lines: &str| {
            Process::new(program, folder.path(), name, free_port(), &format!("user root\n{lines}"))
        };
        let mut hub = new("hub", "persistence true");
        let address = hub.address();
        let mut edge = new(
            "edge",
            &format!("connection up\naddress {address}\nrestart_timeout 1\ntopic t out 2"),
        );
        let choice = format!("--address={address}={remote}");
        let (said, _) = answer_in(folder.path(), &["check", "--losses", "--format=json", &choice]);
        let findings: Vec<Finding> = serde_json::from_str(&said).expect(&said);
        let Finding { cure, .. } =
            findings.iter().find(|finding| finding.id == "burst").expect(&said);
        assert!(cure.starts_with("add "), "{cure}");
        let files = Files::from(["./edge.conf", "./hub.conf"].map(|name| {
            let text = std::fs::read_to_string(folder.path().join(name)).expect("a file");
            (name.to_owned(), text.lines().map(str::to_owned).collect())
        }));
        for (name, lines) in reader::follow(cure, ("./edge.conf", None), &files).expect(cure) {
            std::fs::write(folder.path().join(name), lines.join("\n") + "\n").expect("a file");
        }
        assert_backlog_arrives(&mut edge, &mut hub);
    }
}

/// Starts both brokers, and queues 100 messages while the hub is down.
fn assert_backlog_arrives(edge: &mut Process, hub: &mut Process) {
    hub.start();
    let mut subscriber = Client::new("subscriber", false);
    subscriber.connect(hub.address()).expect("a connection");
    subscriber.subscribe("t", QoS::AtLeastOnce).expect("a subscription");
    hub.end(true);
    edge.start();
    let mut publisher = Client::new("publisher", true);
    publisher.connect(edge.address()).expect("a connection");
    for number in 0..100 {
        publisher.publish("t", &number.to_string(), QoS::ExactlyOnce, false).expect("a connection");
        publisher.finish().expect("a handshake");
    }
    hub.start();
    subscriber.connect(hub.address()).expect("a connection");
    let mut arrived = BTreeSet::new();
    while arrived.len() < 100 {
        if let ClientEvent::Arrived(message) = subscriber.receive().expect("a further message") {
            arrived.insert(message.payload.to_vec());
        }
    }
}

/// `program` must know the options of mosquitto 2.1.
fn assert_zero_is_no_limit(program: &str) {
    for option in ["global_max_clients", "global_max_connections", "max_connections"] {
        let folder = folder(&[]);
        let conf = format!("{option} 0");
        let mut broker = Process::new(program, folder.path(), "a", free_port(), &conf);
        broker.start();
        assert_crosses("t", true, &broker, &broker);
        let (said, _) = answer_in(folder.path(), &["check"]);
        assert!(!said.contains("at most"), "{said}");
    }
}

#[test]
fn a_limit_of_zero_clients_is_no_limit() {
    assert_zero_is_no_limit(env!("CARGO_BIN_EXE_twinboard"));
}

#[test]
#[ignore = "needs mosquitto 2.1, named by TWINBOARD_MOSQUITTO"]
fn a_limit_of_zero_clients_is_no_limit_in_mosquitto() {
    assert_zero_is_no_limit(&std::env::var("TWINBOARD_MOSQUITTO").expect("a mosquitto 2.1"));
}
