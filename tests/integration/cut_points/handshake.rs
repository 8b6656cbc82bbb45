//! Messages arrive exactly once and in order, whatever packet a connection breaks at or a broker
//! loses its power at. Every such point of a run is tested, in simulated time.

use std::collections::BTreeSet;
use std::time::Duration;

use crate::sample;
use twinboard_execution::world::sim::client::Client;
use twinboard_execution::world::sim::{NodeNumber, PacketFault, Sim};
use twinboard_messaging::mqtt::packet::ProtocolLevel;
use twinboard_messaging::mqtt::{Direction, Properties, Property, QoS};

use super::brokers::{ONE, TWO, TwoBrokers, bridge, expect_no_breach, message, numbers};

const MESSAGES: usize = 4;

struct Setup {
    name: &'static str,
    /// Publisher and subscriber may be on different brokers, with the bridge between them.
    publisher: NodeNumber,
    subscriber: NodeNumber,
    direction: Direction,
}

const SETUPS: [Setup; 4] = [
    Setup { name: "one broker", publisher: ONE, subscriber: ONE, direction: Direction::In },
    Setup { name: "bridge in", publisher: ONE, subscriber: TWO, direction: Direction::In },
    Setup { name: "bridge out", publisher: TWO, subscriber: ONE, direction: Direction::Out },
    Setup { name: "bridge both", publisher: TWO, subscriber: ONE, direction: Direction::Both },
];

/// The MQTT versions in use, and the Receive Maximum of the subscribers.
#[derive(Debug, Clone, Copy)]
struct Versions {
    publisher: ProtocolLevel,
    subscriber: ProtocolLevel,
    bridge: ProtocolLevel,
    receive_maximum: Option<u16>,
}

impl Versions {
    const fn all(level: ProtocolLevel) -> Self {
        Self { publisher: level, subscriber: level, bridge: level, receive_maximum: None }
    }

    /// Whether properties reach the subscriber.
    fn carries_properties(self) -> bool {
        [self.publisher, self.subscriber, self.bridge] == [ProtocolLevel::V5; 3]
    }
}

const ALL_V311: Versions = Versions::all(ProtocolLevel::V311);
const ALL_V5: Versions = Versions::all(ProtocolLevel::V5);
const V5_ONE_AT_A_TIME: Versions = Versions { receive_maximum: Some(1), ..ALL_V5 };
const V311_WITH_V5_BRIDGE: Versions = Versions { bridge: ProtocolLevel::V5, ..ALL_V311 };
const V5_WITH_V311_BRIDGE: Versions = Versions { bridge: ProtocolLevel::V311, ..ALL_V5 };
const MARK: [Property; 1] = [Property::UserProperty("of", "the publisher")];

/// Runs a setup with these faults and returns the number of packets that crossed.
fn run(
    setup: &Setup,
    versions: Versions,
    qos: QoS,
    window: u16,
    faults: &[(u64, PacketFault)],
) -> u64 {
    let mut bridge = bridge(&[("t/#", setup.direction, "", "")]);
    bridge.level = versions.bridge;
    let mut brokers = TwoBrokers::new(vec![bridge]);
    brokers.limits.max_inflight_messages = window;
    // Every second run has no trace, so that the ledger infers what the brokers did.
    brokers.trace = faults.iter().map(|(at, _)| at).sum::<u64>() % 2 == 0;
    let mut sim = brokers.start();
    for (at, fault) in faults {
        sim.fault_at(*at, *fault);
    }
    let watch = |node, name| {
        let client = Client::new(node, name, false).with_subscription("t/+", qos);
        let client = client.with_level(versions.subscriber);
        versions.receive_maximum.map_or(client.clone(), |count| client.with_receive_maximum(count))
    };
    let subscriber = sim.add_client(watch(setup.subscriber, "subscriber"));
    // A subscriber at the publisher's broker would notice an echo.
    let local_subscriber = sim.add_client(watch(setup.publisher, "local"));
    sim.run_for(Duration::from_millis(300));
    let publisher = Client::new(setup.publisher, "publisher", false).with_level(versions.publisher);
    let publisher = sim.add_client(publisher);
    for number in 0..MESSAGES {
        let mut message = message("t/x", &number.to_string(), qos, number % 2 == 0);
        message.properties = Properties::of(&MARK);
        sim.client(publisher).publish(message);
        sim.send_pending(publisher);
        sim.run_for(Duration::from_millis(if number == 1 { 30 } else { 0 }));
    }
    sim.run_for(Duration::from_secs(3));
    let context = format!("{}, {versions:?}, {qos}, window {window}, {faults:?}", setup.name);
    assert!(
        sim.client(publisher).is_done(),
        "{context}: the publisher still waits for acknowledgements"
    );
    for client in [subscriber, local_subscriber] {
        let mut got = numbers(&sim.client(client).payloads("t/x"));
        if qos != QoS::ExactlyOnce {
            // Repeats are allowed, but the first copies are complete and in order.
            let mut seen = BTreeSet::new();
            got.retain(|number| seen.insert(*number));
        }
        assert_eq!(got, (0..MESSAGES).collect::<Vec<_>>(), "{context}");
        let mut all = sim.client(client).received.iter();
        let expected = Properties::of(&MARK);
        let whole =
            !versions.carries_properties() || all.all(|message| message.properties == expected);
        assert!(whole, "{context}: properties are lost");
    }
    expect_nothing_waits(&sim, &context);
    expect_no_breach(&sim, &context);
    sim.crossed()
}

/// No delivery, open handshake or unused message body is left on a disk.
fn expect_nothing_waits(sim: &Sim, context: &str) {
    for node in [ONE, TWO] {
        let stored = sim.disk(node).stored_state();
        let waiting: usize = stored.sessions.values().map(|session| session.deliveries.len()).sum();
        assert_eq!(waiting, 0, "{context}: something still waits on the disk");
        let received: usize = stored.sessions.values().map(|session| session.received.len()).sum();
        assert_eq!(received, 0, "{context}: a handshake is still open on the disk");
        // The session of the bridge at the remote broker has a will.
        let wills = stored.sessions.values().filter_map(|session| session.will.map(|will| will.id));
        let referred: BTreeSet<_> =
            stored.retained.values().map(|entry| entry.id).chain(wills).collect();
        assert_eq!(
            stored.messages.len(),
            referred.len(),
            "{context}: an unused message body is left on the disk"
        );
    }
}

const FAULTS: [PacketFault; 4] = [
    PacketFault::CutBefore,
    PacketFault::CutAfter,
    PacketFault::PowerOff(ONE),
    PacketFault::PowerOff(TWO),
];

/// Runs each case with every fault at every packet.
fn fault_at_every_packet(versions: Versions, cases: &[(QoS, u16)]) {
    for setup in &SETUPS {
        for (qos, window) in cases {
            let packets = run(setup, versions, *qos, *window, &[]);
            assert!(packets > 15, "{}: only {packets} packets", setup.name);
            for fault in sample::of((1..=packets).flat_map(|at| FAULTS.map(|fault| (at, fault)))) {
                run(setup, versions, *qos, *window, &[fault]);
            }
        }
    }
}

/// QoS and `max_inflight_messages`
const CASES: [(QoS, u16); 4] =
    [(QoS::ExactlyOnce, 20), (QoS::AtLeastOnce, 20), (QoS::ExactlyOnce, 1), (QoS::ExactlyOnce, 3)];

#[test]
fn messages_survive_a_fault_at_any_packet() {
    fault_at_every_packet(ALL_V311, &CASES);
}

#[test]
fn messages_survive_a_fault_at_any_packet_in_mqtt_5() {
    fault_at_every_packet(ALL_V5, &CASES);
}

#[test]
fn messages_survive_a_fault_at_any_packet_with_receive_maximum_1() {
    fault_at_every_packet(V5_ONE_AT_A_TIME, &CASES[..2]);
}

#[test]
fn messages_survive_a_fault_at_any_packet_with_mixed_versions() {
    fault_at_every_packet(V311_WITH_V5_BRIDGE, &CASES[..1]);
    fault_at_every_packet(V5_WITH_V311_BRIDGE, &CASES[..1]);
}

/// A sample of all pairs of faults, the same in each run of the test.
fn two_faults_in_one_run(versions: Versions) {
    for setup in &SETUPS {
        let packets = run(setup, versions, QoS::ExactlyOnce, 20, &[]);
        let mut pair: u64 = 0;
        for first in sample::of(1..=packets) {
            for gap in [1, 2, 3, 5, 8, 13, 21] {
                pair += 7;
                let kind = |number: u64| FAULTS[usize::try_from(number % 4).expect("below 4")];
                let faults = [(first, kind(pair)), (first + gap, kind(pair / 4))];
                let window = if pair.is_multiple_of(2) { 20 } else { 2 };
                run(setup, versions, QoS::ExactlyOnce, window, &faults);
            }
        }
    }
}

#[test]
fn messages_survive_two_faults() {
    two_faults_in_one_run(ALL_V311);
}

#[test]
fn messages_survive_two_faults_in_mqtt_5() {
    two_faults_in_one_run(ALL_V5);
    two_faults_in_one_run(V5_ONE_AT_A_TIME);
}
