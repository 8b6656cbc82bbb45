//! A broker process is killed (SIGKILL) at random moments while MQTT 3.1.1 and MQTT 5 clients
//! publish and subscribe. A ledger of the acknowledged messages says which messages must arrive.
//! The same with two brokers and a QoS 2 bridge between them.
//!
//! Each of the three tests has 80 rounds in a full run. `TWINBOARD_CRASH_ROUNDS` sets another number,
//! `TWINBOARD_SEED` the random moments and versions.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::time::{Duration, Instant};

use crate::common::client::{Client, ClientEvent};
use crate::common::ledger::{
    Publisher, Shared, check_exactly_once, finish_both_directions, rounds_and_random, subscriber,
    update, wait_random_time, wait_until,
};
use crate::common::process::{Process, free_port};
use crate::sample;
use twinboard_messaging::mqtt::QoS;

const TIMEOUT: Duration = Duration::from_secs(20);
/// The rounds of each test in a full run.
const ROUNDS: u32 = 80;

/// The number in the retained message of a topic, read by a new client.
fn retained(topic: &str, address: SocketAddr) -> Option<u32> {
    let mut client = Client::new("reader", true);
    client.connect(address).expect("the broker runs");
    client.subscribe(topic, QoS::AtMostOnce).expect("the broker runs");
    // The client's own message arrives after the retained one.
    client.subscribe("fence", QoS::AtMostOnce).expect("the broker runs");
    client.publish("fence", "0", QoS::AtLeastOnce, false).expect("the broker runs");
    let mut found = None;
    loop {
        match client.receive().expect("the broker runs") {
            ClientEvent::Arrived(publish) if publish.topic.as_str() == "fence" => return found,
            ClientEvent::Arrived(publish) => {
                let text = std::str::from_utf8(&publish.payload).expect("a number");
                found = Some(text.parse().expect("a number"));
            }
            _ => {}
        }
    }
}

/// Each number arrived, and the first copies are in order.
fn check_at_least_once(what: &str, arrived: &[u32], published: u32) {
    let mut seen = BTreeSet::new();
    let first: Vec<_> = arrived.iter().copied().filter(|number| seen.insert(*number)).collect();
    check_exactly_once(what, &first, published);
}

const TWINBOARD: &str = env!("CARGO_BIN_EXE_twinboard");
const CONF: &str = "persistence true\nmax_queued_messages 100000";

#[test]
fn a_killed_broker_loses_no_acknowledged_message_and_repeats_no_qos_2_message() {
    let (rounds, mut random) = rounds_and_random(sample::count(ROUNDS).into());
    let folder = tempfile::tempdir().expect("a folder");
    let mut broker = Process::new(TWINBOARD, folder.path(), "one", free_port(), CONF);
    broker.start();
    let address = broker.address();
    let shared = Shared::default();
    let qos_2 = subscriber("once", QoS::ExactlyOnce, address, random.level(), &shared);
    let qos_1 = subscriber("at-least-once", QoS::AtLeastOnce, address, random.level(), &shared);
    update(&shared, |ledger| ledger.publishing = true);
    let mut publisher = |index, topic, qos| {
        let level = random.level();
        Publisher { index, topic, qos, retain: true, address, level }.spawn(&shared)
    };
    let publishers =
        [publisher(0, "once", QoS::ExactlyOnce), publisher(1, "at-least-once", QoS::AtLeastOnce)];
    for round in 0..rounds {
        wait_random_time(&shared, &mut random);
        broker.end(random.below(6) == 0);
        update(&shared, |ledger| ledger.publishing = false);
        broker.start();
        // Publishers are paused, because a message that they send again would hide a loss. One that
        // has connected already can only publish greater numbers than those of the ledger.
        let acknowledged = shared.0.lock().expect("no test panicked").acknowledged;
        for (topic, acknowledged) in ["once", "at-least-once"].into_iter().zip(acknowledged) {
            let found = retained(topic, address);
            assert!(
                found.unwrap_or(0) >= acknowledged,
                "round {round}: {acknowledged} on {topic} was acknowledged, {found:?} is retained"
            );
        }
        update(&shared, |ledger| ledger.publishing = true);
    }
    update(&shared, |ledger| ledger.finishing = true);
    let counts = publishers.map(|publisher| publisher.join().expect("no panic"));
    let all = usize::try_from(counts[0] + counts[1]).expect("a small number");
    wait_until(&shared, "all messages arrive", |ledger| ledger.arrived >= all);
    assert_eq!(retained("once", address), Some(counts[0]), "the last message is retained");
    update(&shared, |ledger| ledger.stopped = true);
    check_exactly_once("QoS 2", &qos_2.join().expect("no panic"), counts[0]);
    check_at_least_once("QoS 1", &qos_1.join().expect("no panic"), counts[1]);
}

/// Publishes the retained message that [`wait_until_ready`] waits for.
fn publish_ready(address: SocketAddr) {
    let mut client = Client::new("ready publisher", true);
    client.connect(address).expect("the broker runs");
    client.publish("ready", "1", QoS::ExactlyOnce, true).expect("the broker runs");
    client.finish().expect("the broker runs");
}

/// Waits until the bridge has forwarded the retained message. Then the remote broker must deliver
/// all later messages, and the bridge knows that its subscriptions are granted. Otherwise it would
/// subscribe again, and get the last retained message twice.
fn wait_until_ready(address: SocketAddr) {
    let mut client = Client::new("ready subscriber", true);
    client.connect(address).expect("the broker runs");
    client.subscribe("ready", QoS::AtMostOnce).expect("the broker runs");
    let begun = Instant::now();
    while !matches!(client.receive().expect("the broker runs"), ClientEvent::Arrived(_)) {
        assert!(begun.elapsed() < TIMEOUT, "the bridge forwards nothing");
    }
}

/// A bridge between killed brokers delivers each message once, in both directions.
fn check_bridge(version: &str) {
    let (rounds, mut random) = rounds_and_random(sample::count(ROUNDS).into());
    let folder = tempfile::tempdir().expect("a folder");
    let mut remote = Process::new(TWINBOARD, folder.path(), "remote", free_port(), CONF);
    let bridge = format!(
        "{CONF}\nconnection bridge\naddress {}\nremote_clientid bridge\nrestart_timeout 1\n\
         bridge_protocol_version {version}\nbridge_session_expiry_interval 3600\ntopic out out 2\ntopic in in 2\ntopic ready in 2",
        remote.address()
    );
    let mut local = Process::new(TWINBOARD, folder.path(), "local", free_port(), &bridge);
    remote.start();
    let (here, there) = (local.address(), remote.address());
    publish_ready(there);
    local.start();
    wait_until_ready(here);
    let shared = Shared::default();
    let out = subscriber("out", QoS::ExactlyOnce, there, random.level(), &shared);
    let into = subscriber("in", QoS::ExactlyOnce, here, random.level(), &shared);
    update(&shared, |ledger| ledger.publishing = true);
    let mut publisher = |index, topic, address| {
        let (qos, level) = (QoS::ExactlyOnce, random.level());
        Publisher { index, topic, qos, retain: true, address, level }.spawn(&shared)
    };
    let publishers = [publisher(0, "out", here), publisher(1, "in", there)];
    for _ in 0..rounds {
        wait_random_time(&shared, &mut random);
        // The local broker is killed more often: when only the remote one restarts, the bridge
        // waits a second before it dials again.
        let choice = random.below(4);
        if choice != 0 {
            local.end(random.below(6) == 0);
        }
        if choice <= 1 {
            remote.end(random.below(6) == 0);
            remote.start();
        }
        if choice != 0 {
            local.start();
        }
    }
    finish_both_directions(&shared, publishers, [out, into]);
}

#[test]
fn an_mqtt_3_1_1_bridge_between_killed_brokers_delivers_each_message_once() {
    check_bridge("mqttv311");
}

#[test]
fn an_mqtt_5_bridge_between_killed_brokers_delivers_each_message_once() {
    check_bridge("mqttv50");
}

#[test]
fn a_broker_stopped_right_after_its_start_ends_cleanly() {
    let folder = tempfile::tempdir().expect("a folder");
    let mut broker = Process::new(TWINBOARD, folder.path(), "one", free_port(), CONF);
    for _ in 0..20 {
        broker.start();
        broker.end(true);
    }
}
