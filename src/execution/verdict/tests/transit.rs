//! Tests whether the final verdict calls a missing message lost or still in flight. That depends on
//! the faults on its way, such as a delay on the subscriber's cable.

use std::time::Duration;

use twinboard_configuration::system::{Action, CableName, DiskFault, HostName, NodeName};
use twinboard_messaging::cable::{CableCommand, Direction};
use twinboard_messaging::mqtt::packet::Publish;
use twinboard_messaging::mqtt::{self, Packet, QoS};

use super::{ConnectionNumber, TestTrace, board, id, qos2_publish};
use crate::trace::{Event, PacketOutcome};
use crate::verdict::*;

/// The clients `sub` and `pub` of the broker `one`, each with a cable of its own name.
struct Scene {
    trace: TestTrace,
    subscriber: ConnectionNumber,
    publisher: ConnectionNumber,
}

impl Scene {
    fn new() -> Self {
        let mut trace = TestTrace::new();
        let subscriber = trace.connect("sub", None, board("one"), "sub", false);
        trace.subscribe(subscriber, "t");
        let publisher = trace.connect("pub", None, board("one"), "pub", false);
        Self { trace, subscriber, publisher }
    }

    /// A message is published after this event, and the broker is not seen to send it.
    fn with_missing_message(event: Event) -> Self {
        let mut scene = Self::new();
        scene.trace.add_event(event);
        scene.trace.publish(scene.publisher, 1, "a");
        scene
    }

    /// The numbers of deliveries in flight and of lost ones, if the run ends after this further
    /// time.
    fn ends_after(mut self, seconds: u64, are_packets_held: bool) -> (u64, u64) {
        self.trace.now += Duration::from_secs(seconds);
        self.trace.add_event(Event::Note("the end".to_owned()));
        let counts = conclude(&self.trace.ledger, !are_packets_held).counts;
        (counts.under_way, counts.lost)
    }
}

// Whether the cables still hold packets when the run ends.
const PACKETS_HELD: bool = true;
const NONE_HELD: bool = false;

// The results of `ends_after` for one missing message.
const IN_FLIGHT: (u64, u64) = (1, 0);
const LOST: (u64, u64) = (0, 1);

/// The event that sets a fault on a cable. The fault is written as in `scenario.toml`.
fn fault(cable: &str, fault: &str) -> Event {
    let command = CableCommand::Set(toml::from_str(fault).expect(fault));
    Event::Cable { cable: CableName::new(cable), command }
}

fn slow_disk(board: &str, ms: u64) -> Event {
    Event::Disk { board: HostName::new(board), fault: Some(DiskFault::Slow { ms }) }
}

fn freeze(node: &str) -> Event {
    Event::Node { node: NodeName::new(node), action: Action::Freeze }
}

/// Faults that can keep a packet back for longer than the 10 s that the tests wait.
const LONG_FAULTS: [&str; 6] = [
    "silent = {}",
    "silent = {}\ndirection = 'in'",
    "hold = {}",
    "delay = { ms = 20000 }",
    "bandwidth = { bytes_per_s = 1 }",
    "slow_close = { ms = 20000 }",
];

#[test]
fn a_fault_excuses_a_missing_message_only_on_its_own_way() {
    for text in LONG_FAULTS {
        for (cable, expected) in [("sub", IN_FLIGHT), ("pub", LOST), ("other", LOST)] {
            let scene = Scene::with_missing_message(fault(cable, text));
            assert_eq!(scene.ends_after(10, PACKETS_HELD), expected, "{text} on {cable}");
        }
    }
    for (event, expected) in [
        (freeze("one"), IN_FLIGHT),
        (freeze("two"), LOST),
        (slow_disk("one", 20_000), IN_FLIGHT),
        (slow_disk("two", 20_000), LOST),
    ] {
        let scene = Scene::with_missing_message(event.clone());
        assert_eq!(scene.ends_after(10, NONE_HELD), expected, "{event:?}");
    }
}

#[test]
fn a_fault_that_cannot_have_kept_a_message_so_long_does_not_excuse_it() {
    for event in [
        fault("sub", "delay = { ms = 50 }"),
        fault("sub", "bandwidth = { bytes_per_s = 5000 }"),
        fault("sub", "slice = { bytes = 1 }"),
        fault("sub", "hold = {}"),
        slow_disk("one", 5),
    ] {
        let scene = || Scene::with_missing_message(event.clone());
        assert_eq!(scene().ends_after(1, NONE_HELD), IN_FLIGHT, "{event:?}");
        assert_eq!(scene().ends_after(10, NONE_HELD), LOST, "{event:?}");
    }
}

#[test]
fn a_message_is_lost_behind_any_fault_if_a_later_one_has_arrived() {
    for text in LONG_FAULTS {
        let mut scene = Scene::with_missing_message(fault("sub", text));
        scene.trace.publish(scene.publisher, 2, "b");
        scene.trace.deliver(scene.subscriber, 1, "b");
        assert_eq!(scene.ends_after(10, PACKETS_HELD), LOST, "{text}");
    }
}

/// The broker `two` gets `a` over its bridge and does not acknowledge it, so `b` is not sent. That
/// is excused only if `two` may be waiting for its own client `slow`.
#[test]
fn a_message_waits_behind_an_unacknowledged_one_only_while_something_is_held_up() {
    for (is_held_up, expected) in [(true, IN_FLIGHT), (false, LOST)] {
        let mut scene = Scene::new();
        let bridge = scene.trace.connect("up", Some(board("two")), board("one"), "two", false);
        scene.trace.subscribe(bridge, "t");
        scene.trace.unsubscribe(scene.subscriber, "t");
        scene.trace.connect("slow", None, board("two"), "slow", false);
        if is_held_up {
            scene.trace.add_event(fault("slow", "silent = {}"));
        }
        scene.trace.publish(scene.publisher, 1, "a");
        scene.trace.broker_sends(bridge, &qos2_publish(1, "a"));
        scene.trace.publish(scene.publisher, 2, "b");
        assert_eq!(scene.ends_after(10, NONE_HELD), expected);
    }
}

#[test]
fn a_broker_may_wait_for_a_pubrel_that_a_cable_keeps_back() {
    let mut scene = Scene::new();
    scene.trace.client_sends(scene.publisher, &qos2_publish(1, "a"));
    scene.trace.broker_sends(scene.publisher, &Packet::PubRec(id(1).into()));
    scene.trace.add_event(fault("pub", "silent = {}"));
    assert_eq!(scene.ends_after(10, NONE_HELD), IN_FLIGHT);
}

/// The topics with a count of 0 are those that brokers and built-in programs use for themselves.
#[test]
fn only_the_messages_of_users_count_as_lost_on_the_way() {
    for (topic, expected) in [
        ("t", 1),
        ("$aws/things/lamp", 1),
        ("$standby", 0),
        ("$cluster/hello", 0),
        ("$health", 0),
        ("$SYS/broker/uptime", 0),
        ("twinboard/fence/pub", 0),
    ] {
        let message =
            mqtt::Message::new(Topic::parse(topic).expect(topic), "a", QoS::AtMostOnce, false);
        let packet = Packet::Publish(Publish::of(&message, None));
        for direction in Direction::BOTH {
            let mut scene = Scene::new();
            scene.trace.packet(scene.subscriber, direction, &packet, PacketOutcome::Cut);
            assert_eq!(
                scene.trace.verdict().counts.lost_on_the_way,
                expected,
                "{topic}, {direction}"
            );
        }
    }
}
