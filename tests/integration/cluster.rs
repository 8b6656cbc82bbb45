//! Nodes of a cluster as real processes: they find each other, fail, and return under another
//! address.

use std::io::{Read, Write};
use std::net::TcpStream;
use std::path::Path;
use std::time::{Duration, Instant};

use crate::common::answer::{BOTH_WORLDS, answer_in, with_script};
use crate::common::client::{Client, ClientEvent};
use crate::common::process::{Process, free_port};
use crate::common::twinboard;
use crate::sample;
use twinboard_configuration::conf::mosquitto::Config;
use twinboard_messaging::mqtt::QoS;

const TWINBOARD: &str = env!("CARGO_BIN_EXE_twinboard");
const TIMEOUT: Duration = Duration::from_secs(30);

/// A node that finds the others through the first one, whose UDP port is `seed`.
fn node(folder: &Path, name: &str, gossip_port: u16, seed: u16, secret: &str) -> Process {
    let options = format!(
        "persistence true\ncluster_node {name}\ncluster_secret {secret}\n\
         cluster_listener {gossip_port} 127.0.0.1\ncluster_seeds localhost:{seed}"
    );
    Process::new(TWINBOARD, folder, name, free_port(), &options)
}

fn wait_for_log(node: &Process, text: &str, count: usize) {
    let until = Instant::now() + TIMEOUT;
    while node.log().matches(text).count() < count {
        assert!(Instant::now() < until, "not {count} times {text:?} in:\n{}", node.log());
        std::thread::sleep(Duration::from_millis(10));
    }
}

/// The payloads of the next messages, without their acknowledgements.
fn receive(client: &mut Client, count: usize) -> Vec<String> {
    let mut payloads = Vec::new();
    while payloads.len() < count {
        if let ClientEvent::Arrived(publish) = client.receive().expect("a message") {
            payloads.push(String::from_utf8_lossy(&publish.payload).into_owned());
        }
    }
    payloads
}

#[test]
fn the_script_passes_in_both_worlds() {
    let folder = tempfile::tempdir().expect("a folder");
    let data = folder.path().to_str().expect("text");
    twinboard(&["sim", "cluster"]);
    twinboard(&["sim", "cluster", "--seeds", &format!("0..{}", sample::count(20))]);
    twinboard(&["run", "--ports", "auto", "--data", data, "cluster"]);
}

#[test]
fn a_node_that_was_frozen_during_a_restart_connects_again_in_both_worlds() {
    let steps = [
        "wait_until = { connected = 'node2_from_node3' }",
        "wait_until = { shows = { program = 'global_display', sensor = 5, as = 'ok' } }",
        "freeze = { broker = 'node2' }",
        "restart = { broker = 'node3' }",
        "wait = 1",
        "thaw = { broker = 'node2' }",
        "set = { program = 'card2_monitor', sensor = 5, ok = false }",
        "wait_until = { shows = { program = 'global_display', sensor = 5, as = 'ko' } }\nwithin = 60",
        "wait_until = { connected = 'node2_from_node3' }\nwithin = 60",
    ];
    for world in BOTH_WORLDS {
        let (said, status) = answer_in(with_script("cluster", &steps).path(), world);
        assert_eq!(status, Some(0), "{said}");
    }
}

#[test]
fn nodes_find_each_other_and_a_killed_one_gets_what_it_missed() {
    let folder = tempfile::tempdir().expect("a folder");
    let seed = free_port();
    let mut nodes = [("node1", seed), ("node2", free_port()), ("node3", free_port())]
        .map(|(name, port)| node(folder.path(), name, port, seed, "secret"));
    for node in &mut nodes {
        node.start();
    }
    for node in &nodes {
        wait_for_log(node, "is connected; the remote broker", 2);
    }

    let [mut publisher, mut subscriber] =
        ["publisher", "subscriber"].map(|n| Client::new(n, false));
    subscriber.connect(nodes[1].address()).expect("node 2 runs");
    subscriber.subscribe("sensors/#", QoS::ExactlyOnce).expect("node 2 runs");
    publisher.connect(nodes[2].address()).expect("node 3 runs");
    publisher.publish("sensors/temp", "1", QoS::ExactlyOnce, false).expect("node 3 runs");
    assert_eq!(receive(&mut subscriber, 1), ["1"]);

    nodes[1].end(false);
    for text in ["2", "3"] {
        publisher.publish("sensors/temp", text, QoS::ExactlyOnce, false).expect("node 3 runs");
    }
    publisher.finish().expect("node 3 runs");
    // The same node with other ports.
    nodes[1] = node(folder.path(), "node2", free_port(), seed, "secret");
    nodes[1].start();
    subscriber.connect(nodes[1].address()).expect("node 2 runs again");
    assert_eq!(receive(&mut subscriber, 2), ["2", "3"]);
}

#[test]
fn a_session_moves_while_a_third_node_publishes() {
    const MESSAGES: usize = 300;
    let folder = tempfile::tempdir().expect("a folder");
    let seed = free_port();
    let mut nodes = [("node1", seed), ("node2", free_port()), ("node3", free_port())]
        .map(|(name, port)| node(folder.path(), name, port, seed, "secret"));
    nodes.iter_mut().for_each(Process::start);
    for node in &nodes {
        wait_for_log(node, "is connected; the remote broker", 2);
    }
    let mut subscriber = Client::new("subscriber", false);
    subscriber.connect(nodes[0].address()).expect("node 1 runs");
    subscriber.subscribe("jobs", QoS::ExactlyOnce).expect("node 1 runs");
    let numbers: Vec<_> = (0..MESSAGES).map(|number| number.to_string()).collect();
    let third_node = nodes[2].address();
    let received = std::thread::scope(|scope| {
        scope.spawn(|| {
            let mut publisher = Client::new("publisher", true);
            publisher.connect(third_node).expect("node 3 runs");
            for number in &numbers {
                publisher.publish("jobs", number, QoS::ExactlyOnce, false).expect("node 3 runs");
                publisher.finish().expect("node 3 runs");
            }
        });
        let mut received = Vec::new();
        for node in [1, 0, 2, 1, 2, 0] {
            assert!(subscriber.connect(nodes[node].address()).expect("it runs"), "a session");
            received.extend(receive(&mut subscriber, MESSAGES / 6));
        }
        received
    });
    assert_eq!(received, numbers);
    wait_for_log(&nodes[1], "the session of subscriber has moved here from node1", 1);
}

#[test]
fn a_new_node_queues_for_a_stopped_one() {
    let folder = tempfile::tempdir().expect("a folder");
    let seed = free_port();
    let [mut first, mut stopped, mut new] =
        [("node1", seed), ("node2", free_port()), ("node3", free_port())]
            .map(|(name, port)| node(folder.path(), name, port, seed, "secret"));
    first.start();
    stopped.start();
    wait_for_log(&stopped, "node2_from_node1 is connected", 1);
    let mut subscriber = Client::new("subscriber", false);
    subscriber.connect(stopped.address()).expect("node 2 runs");
    subscriber.subscribe("jobs", QoS::AtLeastOnce).expect("node 2 runs");
    wait_for_log(&first, "node1_from_node2 is connected", 1);
    stopped.end(true);
    new.start();
    wait_for_log(&new, "node3_from_node1 is connected", 1);
    let mut publisher = Client::new("publisher", true);
    publisher.connect(new.address()).expect("node 3 runs");
    publisher.publish("jobs", "1", QoS::AtLeastOnce, false).expect("node 3 runs");
    publisher.finish().expect("node 3 runs");
    stopped.start();
    subscriber.connect(stopped.address()).expect("node 2 runs again");
    assert_eq!(receive(&mut subscriber, 1), ["1"]);
}

#[test]
fn a_node_with_another_secret_stays_alone() {
    let folder = tempfile::tempdir().expect("a folder");
    let seed = free_port();
    let mut nodes =
        [("node1", seed, "a"), ("node2", free_port(), "b"), ("node3", free_port(), "a")]
            .map(|(name, port, secret)| node(folder.path(), name, port, seed, secret));
    for node in &mut nodes {
        node.start();
    }
    wait_for_log(&nodes[0], "node1_from_node3 is connected", 1);
    wait_for_log(&nodes[2], "node3_from_node1 is connected", 1);
    assert!(!nodes[1].log().contains("_from_"), "{}", nodes[1].log());
}

#[test]
fn nodes_start_with_toml_files_that_have_other_sections() {
    let folder = tempfile::tempdir().expect("a folder");
    let seed = free_port();
    let mut nodes = [("node1", seed), ("node2", free_port())].map(|(name, gossip)| {
        let (port, peer) = (free_port(), free_port());
        let text = format!(
            "[auth]\nenabled = false\n[metrics]\nenabled = true\n[server]\nbind = '127.0.0.1:{port}'\n\
             [[cluster]]\nnode_id = '{name}'\ngossip_addr = '127.0.0.1:{gossip}'\n\
             peer_addr = '127.0.0.1:{peer}'\nseeds = ['127.0.0.1:{seed}']\n"
        );
        Process::with_file(TWINBOARD, folder.path(), &format!("{name}.toml"), port, &text)
    });
    nodes.iter_mut().for_each(Process::start);
    for node in &nodes {
        wait_for_log(node, "is connected; the remote broker", 1);
        assert!(node.log().contains(".toml:3: warning: `[metrics]` is ignored"), "{}", node.log());
    }
    let [mut publisher, mut subscriber] = ["publisher", "subscriber"].map(|n| Client::new(n, true));
    subscriber.connect(nodes[0].address()).expect("node 1 runs");
    subscriber.subscribe("a", QoS::AtLeastOnce).expect("node 1 runs");
    publisher.connect(nodes[1].address()).expect("node 2 runs");
    publisher.publish("a", "1", QoS::AtLeastOnce, false).expect("node 2 runs");
    assert_eq!(receive(&mut subscriber, 1), ["1"]);
}

#[test]
fn a_broker_answers_health_requests() {
    let folder = tempfile::tempdir().expect("a folder");
    let http = free_port();
    let options = format!("listener {http} 127.0.0.1\nprotocol http_api");
    let mut broker = Process::new(TWINBOARD, folder.path(), "a", free_port(), &options);
    broker.start();
    // The second port opens after the first one.
    wait_for_log(&broker, &format!("listening on 127.0.0.1:{http}"), 1);
    let mut request = TcpStream::connect(("127.0.0.1", http)).expect("it listens");
    let text = "GET /health HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n";
    request.write_all(text.as_bytes()).expect("it reads");
    let mut answer = String::new();
    request.read_to_string(&mut answer).expect("an answer");
    assert!(answer.starts_with("HTTP/1.1 200 OK") && answer.ends_with("ok\n"), "{answer}");
}

/// The nodes in Kubernetes have the same conf as those in other containers.
#[test]
fn the_conf_for_containers() {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("broker-configs/cluster");
    let conf = Config::load(&folder.join("container.conf"), "host").expect("a correct conf");
    assert!(conf.discovery.is_some() && conf.notes.is_empty(), "{:?}", conf.notes);
    let read = |name| std::fs::read_to_string(folder.join(name)).expect("a file");
    let (conf, kubernetes) = (read("container.conf"), read("kubernetes.yaml"));
    for line in conf.lines().filter(|line| !line.is_empty() && !line.starts_with('#')) {
        assert!(kubernetes.lines().any(|other| other.trim() == line), "{line}");
    }
}
