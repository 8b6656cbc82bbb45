//! Tests the diagnoses for clients that lose their connection or come back: a missed keep-alive, a
//! stale will, a shared client id, missed messages. Correct clients that look alike must not be
//! blamed.

use std::sync::Arc;

use twinboard_configuration::system::{Action, HostName, NodeName};
use twinboard_messaging::broker;
use twinboard_messaging::cable::{CLOSED_BY_BOTH, CLOSED_BY_TARGET};
use twinboard_messaging::mqtt::packet::{Connect, Notice, Will};
use twinboard_messaging::mqtt::{ClientId, Message, Packet, QoS, Topic};

use super::tests::{NOT_RETAINED, RETAINED};

use crate::trace::fact::Fact;
use crate::trace::{Endpoint, Event};
use crate::verdict::account::Miss;
use crate::verdict::causes::Cause;
use crate::verdict::tests::{ConnectionNumber, TestTrace, board, qos2_publish};

/// How the connection of a client ends.
#[derive(Clone, Copy)]
enum Ending {
    /// The client sends DISCONNECT, which discards its will.
    Disconnect,
    /// The connection breaks without DISCONNECT.
    Cut,
}

impl TestTrace {
    fn end_by(&mut self, connection: ConnectionNumber, ending: Ending) {
        match ending {
            Ending::Disconnect => self.leave(connection),
            Ending::Cut => self.cut(connection),
        }
    }

    /// A client with a clean session, whose CONNECT is changed first.
    fn client_with(&mut self, id: &str, change: impl FnOnce(&mut Connect)) -> ConnectionNumber {
        let mut connect = self.connect_packet(id, true);
        change(&mut connect);
        let connection = self.open("front", None, board("one"), connect);
        self.accept(connection, false);
        connection
    }

    /// Lets 10 s pass, and returns the causes of all diagnoses.
    fn causes(&mut self) -> Vec<Cause> {
        self.wait(10);
        self.ledger.diagnoses().iter().map(|diagnosis| diagnosis.cause).collect()
    }
}

#[test]
fn a_broker_drops_a_silent_client() {
    for (silence, closes_first, expected) in [
        // The client is silent for more than 1.5 times its keep-alive.
        (8, false, &[Cause::KeepAlive][..]),
        // The connection ends within the keep-alive.
        (2, false, &[]),
        // The client itself has closed the connection.
        (8, true, &[]),
    ] {
        let mut trace = TestTrace::new();
        let client = trace.client_with("slow", |connect| connect.keep_alive_s = 5);
        trace.wait(silence);
        if closes_first {
            trace.add_event(Fact::ClosedByClient { connection: 1 }.into());
        }
        trace.end(client, CLOSED_BY_TARGET);
        assert_eq!(trace.causes(), expected, "{silence} s");
    }
}

#[test]
fn the_reason_of_a_broker_is_reported_unless_the_client_has_left() {
    for leaves in [false, true] {
        let mut trace = TestTrace::new();
        let client = trace.clean_client("odd");
        if leaves {
            trace.client_sends(client, &Packet::Disconnect(Notice::default()));
        }
        let event = broker::Event::Disconnected {
            client: ClientId::new("odd"),
            reason: "a second CONNECT".to_owned(),
        };
        trace.add_event(Event::Broker { board: HostName::new("one"), event });
        trace.end(client, CLOSED_BY_BOTH);
        assert_eq!(trace.causes(), Vec::from_iter((!leaves).then_some(Cause::Disconnected)));
    }
}

/// A pump reconnects and publishes `online`. Its will is *stale* if `offline` stays retained.
#[test]
fn only_a_retained_status_replaces_a_will() {
    let offline = Message::new(
        Topic::parse("pump/status").expect("a topic"),
        "offline",
        QoS::AtLeastOnce,
        true,
    );
    let will = |connect: &mut Connect| {
        connect.will = Some(Will { message: offline.clone(), delay_s: 0, expiry_s: None });
    };
    for (second_id, is_retained, ending, is_stale) in [
        ("pump", NOT_RETAINED, Ending::Cut, true),
        ("pump-2", NOT_RETAINED, Ending::Cut, true),
        ("pump", RETAINED, Ending::Cut, false),
        ("pump", NOT_RETAINED, Ending::Disconnect, false),
    ] {
        let mut trace = TestTrace::new();
        let first = trace.client_with("pump", will);
        trace.end_by(first, ending);
        let second = trace.client_with(second_id, will);
        trace.publish_qos1(second, "pump/status", "online", is_retained);
        let words = if second_id == "pump" {
            "without the retain flag"
        } else {
            "`pump-2`, but the will `offline` of the id `pump`"
        };
        trace.assert_mistake(is_stale.then_some((Cause::StaleWill, words)));
    }
}

#[test]
fn a_subscriber_to_all_topics_does_not_miss_a_fence() {
    let mut trace = TestTrace::outside();
    let logger = trace.clean_subscriber("logger", "#");
    let monitor = trace.persistent_client("monitor");
    trace.cut(logger);
    trace.publish_qos1(monitor, "twinboard/fence/monitor", "1", NOT_RETAINED);
    trace.clean_subscriber("logger", "#");
    trace.assert_mistake(None);
}

#[test]
fn a_clean_session_misses_what_is_not_retained() {
    for (is_retained, ending, is_missed) in [
        (NOT_RETAINED, Ending::Cut, true),
        (RETAINED, Ending::Cut, false),
        (NOT_RETAINED, Ending::Disconnect, true),
        (RETAINED, Ending::Disconnect, false),
    ] {
        let mut trace = TestTrace::outside();
        let logger = trace.clean_subscriber("logger", "t");
        let publisher = trace.persistent_client("pub");
        trace.end_by(logger, ending);
        (0..3).for_each(|_| trace.publish_qos1(publisher, "t", "21", is_retained));
        let logger = trace.clean_subscriber("logger", "t");
        if is_retained {
            trace.deliver_qos1(logger, "t", "21", RETAINED);
        }
        trace.assert_mistake(
            is_missed.then_some((Cause::CleanSession, "missed what was published on t")),
        );
        if is_missed {
            assert_eq!(super::tests::misses(&mut trace), [(Miss::CleanSession, 3)]);
        }
    }
}

/// The subscriber gets 20 of 30 messages and acknowledges none, so the other 10 must wait.
#[test]
fn messages_behind_a_stuck_subscriber_are_not_lost() {
    let (mut trace, subscriber, publisher) = TestTrace::new().with_clients();
    for number in 1..=30 {
        trace.publish(publisher, number, &number.to_string());
    }
    for number in 1..=20 {
        trace.broker_sends(subscriber, &qos2_publish(number, &number.to_string()));
    }
    assert_eq!(trace.causes(), [Cause::Unacknowledged]);
    let counts = trace.verdict().counts;
    assert_eq!((counts.lost, counts.waiting), (0, 10));
}

#[test]
fn a_device_that_forgets_its_connection_or_closes_it_first_is_not_two_clients() {
    for (closes_first, reason, expected) in [
        // Somebody reacts when the broker closes the old connection: that is a second client.
        (false, CLOSED_BY_BOTH, &[Cause::SameId][..]),
        // Nobody reacts: the device has forgotten the old connection.
        (false, CLOSED_BY_TARGET, &[Cause::LeftOpen]),
        // The device itself has closed the old connection.
        (true, CLOSED_BY_BOTH, &[]),
    ] {
        let mut trace = TestTrace::outside();
        let mut old = trace.clean_client("esp32");
        for number in 1..5 {
            let new = trace.clean_client("esp32");
            if closes_first {
                trace.add_event(Fact::ClosedByClient { connection: number }.into());
            }
            trace.end(std::mem::replace(&mut old, new), reason);
        }
        assert_eq!(trace.causes(), expected);
    }
}

/// A trace in which the lab runs the user's program `door`, so that it knows which clients belong
/// together. The returned function connects that program with a client id and a clean start flag.
fn with_program() -> (TestTrace, impl Fn(&mut TestTrace, &str, bool) -> ConnectionNumber) {
    let mut trace = TestTrace::new();
    let program = NodeName::new("door");
    Arc::make_mut(&mut trace.ledger.system).own_programs.insert(program.clone());
    (trace, move |trace: &mut TestTrace, id: &str, is_clean| {
        let connect = trace.connect_packet(id, is_clean);
        let connection =
            trace.open("door", Some(Endpoint::Program(program.clone())), board("one"), connect);
        trace.accept(connection, false);
        connection
    })
}

#[test]
fn a_program_may_read_with_one_client_and_go_on_with_another() {
    for (ids, ending, is_mistake) in [
        (["", ""], Ending::Disconnect, false),
        (["a", "b"], Ending::Disconnect, false),
        (["a", "b"], Ending::Cut, true),
    ] {
        let (mut trace, connect) = with_program();
        let [reader_id, next_id] = ids;
        let is_clean = true;
        let reader = connect(&mut trace, reader_id, is_clean);
        trace.subscribe(reader, "state");
        trace.end_by(reader, ending);
        connect(&mut trace, next_id, is_clean);
        assert_eq!(
            trace.causes(),
            Vec::from_iter(is_mistake.then_some(Cause::NoSubscribe)),
            "{ids:?}"
        );
    }
}

#[test]
fn a_new_id_abandons_a_persistent_session() {
    for is_clean in [false, true] {
        let (mut trace, connect) = with_program();
        let first = connect(&mut trace, "door-17", is_clean);
        trace.subscribe(first, "t");
        trace.cut(first);
        let second = connect(&mut trace, "door-42", is_clean);
        trace.subscribe(second, "t");
        trace.assert_mistake(
            (!is_clean).then_some((Cause::AbandonedSession, "persistent session `door-17`")),
        );
    }
}

#[test]
fn a_restart_without_persistence_explains_a_missing_retained_message() {
    for (has_persistence, is_published_again, is_named) in [
        // The restart has lost the message, so that is named as the cause.
        (false, false, true),
        // The message arrives after all.
        (false, true, false),
        // The broker has persistence.
        (true, false, false),
    ] {
        let mut trace = TestTrace::new();
        if !has_persistence {
            let system = Arc::make_mut(&mut trace.ledger.system);
            system.without_persistence.insert(HostName::new("one"));
        }
        let boiler = trace.clean_client("boiler");
        trace.publish_qos1(boiler, "status", "online", RETAINED);
        trace.add_event(Event::Node { node: NodeName::new("one"), action: Action::Restart });
        trace.cut(boiler);
        let panel = trace.clean_subscriber("panel", "#");
        if is_published_again {
            trace.deliver_qos1(panel, "status", "online", RETAINED);
        }
        assert_eq!(trace.causes(), Vec::from_iter(is_named.then_some(Cause::NoPersistence)));
    }
}

#[test]
fn a_message_that_is_not_retained_does_not_hide_a_retained_command() {
    let mut trace = TestTrace::outside();
    let plug = trace.clean_subscriber("plug", "cmnd/#");
    let hub = trace.persistent_client("hub");
    for (payload, retain) in [("OFF", RETAINED), ("", NOT_RETAINED)] {
        trace.publish_qos1(hub, "cmnd/power", payload, retain);
        trace.deliver_qos1(plug, "cmnd/power", payload, NOT_RETAINED);
    }
    trace.cut(plug);
    let plug = trace.clean_subscriber("plug", "cmnd/#");
    trace.deliver_qos1(plug, "cmnd/power", "OFF", RETAINED);
    assert_eq!(trace.causes(), [Cause::RetainedCommand]);
    assert_eq!(trace.verdict().notes.len(), 1, "no note calls that message harmless");
}

#[test]
fn a_client_that_only_reads_a_retained_state_misses_nothing() {
    let mut trace = TestTrace::outside();
    let publisher = trace.persistent_client("pub");
    trace.publish_qos1(publisher, "t", "state", RETAINED);
    for _ in 0..2 {
        let reader = trace.clean_subscriber("reader", "t");
        trace.deliver_qos1(reader, "t", "state", RETAINED);
        trace.leave(reader);
        trace.publish_qos1(publisher, "t", "event", NOT_RETAINED);
    }
    trace.assert_mistake(None);
}
