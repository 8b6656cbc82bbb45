//! Tests the diagnoses for clients that lose their connection or come back: a missed keep-alive, a
//! stale will, a shared client id, missed messages. Correct clients that look alike must not be
//! blamed. No broker runs here: each test writes the packets of both sides into a [`TestTrace`].

use std::sync::Arc;

use crate::broker;
use crate::cable::{CLOSED_BY_BOTH, CLOSED_BY_TARGET};
use crate::mqtt::packet::{Connect, Notice, Will};
use crate::mqtt::{ClientId, Message, Packet, QoS, Topic};

use crate::system::{Action, HostName, NodeName};
use crate::trace::fact::Fact;
use crate::trace::{Endpoint, Event};
use crate::verdict::causes::Cause;
use crate::verdict::judge;
use crate::verdict::tests::{ConnectionNumber, TestTrace, board, publish};

impl TestTrace {
    /// A client with a clean session, whose CONNECT is changed first.
    fn client_with(&mut self, id: &str, change: impl FnOnce(&mut Connect)) -> ConnectionNumber {
        let mut connect = self.connect_packet(id, true);
        change(&mut connect);
        let connection = self.open("front", None, board("one"), connect);
        self.accept(connection, false);
        connection
    }

    fn causes(&mut self) -> Vec<Cause> {
        self.wait(10);
        self.ledger.diagnoses().iter().map(|diagnosis| diagnosis.cause).collect()
    }
}

#[test]
fn a_broker_drops_a_silent_client() {
    for (silence, closes_first, expected) in
        [(8, false, &[Cause::KeepAlive][..]), (2, false, &[]), (8, true, &[])]
    {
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
    for (second_id, is_retained, leaves, is_stale) in [
        ("pump", false, false, true),
        ("pump-2", false, false, true),
        ("pump", true, false, false),
        ("pump", false, true, false),
    ] {
        let mut trace = TestTrace::new();
        let first = trace.client_with("pump", will);
        if leaves {
            trace.leave(first);
        } else {
            trace.disconnect(first);
        }
        let second = trace.client_with(second_id, will);
        trace.publish_qos1(second, "pump/status", "online", is_retained);
        let words = if second_id == "pump" {
            "without the retain flag"
        } else {
            "`pump-2`, but the will `offline` of the id `pump`"
        };
        trace.expect(is_stale.then_some((Cause::StaleWill, words)));
    }
}

#[test]
fn a_subscriber_to_all_topics_does_not_miss_a_fence() {
    let mut trace = TestTrace::outside();
    let logger = trace.clean_subscriber("logger", "#");
    let monitor = trace.client("monitor", false);
    trace.disconnect(logger);
    trace.publish_qos1(monitor, "twinboard/fence/monitor", "1", false);
    trace.clean_subscriber("logger", "#");
    trace.expect(None);
}

#[test]
fn a_clean_session_misses_what_is_not_retained() {
    for (is_retained, leaves, is_missed) in
        [(false, false, true), (true, false, false), (false, true, true), (true, true, false)]
    {
        let mut trace = TestTrace::outside();
        let logger = trace.clean_subscriber("logger", "t");
        let publisher = trace.client("pub", false);
        if leaves {
            trace.leave(logger);
        } else {
            trace.disconnect(logger);
        }
        (0..3).for_each(|_| trace.publish_qos1(publisher, "t", "21", is_retained));
        let logger = trace.clean_subscriber("logger", "t");
        if is_retained {
            trace.deliver_qos1(logger, "t", "21", true);
        }
        trace.expect(is_missed.then_some((Cause::CleanSession, "missed 3 messages on t")));
    }
}

#[test]
fn messages_behind_a_stuck_subscriber_are_not_lost() {
    let (mut trace, subscriber, publisher) = TestTrace::new().with_clients();
    for number in 1..=30 {
        trace.publish(publisher, number, &number.to_string());
    }
    (1..=20)
        .for_each(|number| trace.broker_sends(subscriber, &publish(number, &number.to_string())));
    assert_eq!(trace.causes(), [Cause::Unacknowledged]);
    let counts = judge(&trace.ledger, true).counts;
    assert_eq!((counts.lost, counts.waiting), (0, 10));
}

#[test]
fn a_device_that_forgets_its_connection_or_closes_it_first_is_not_two_clients() {
    for (closes_first, reason, expected) in [
        (false, CLOSED_BY_BOTH, &[Cause::SameId][..]),
        (false, CLOSED_BY_TARGET, &[Cause::LeftOpen]),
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

/// A trace with the program `door`, and a function that connects it with an id.
fn with_program() -> (TestTrace, impl Fn(&mut TestTrace, &str, bool) -> ConnectionNumber) {
    let mut trace = TestTrace::new();
    let program = NodeName::new("door");
    Arc::make_mut(&mut trace.ledger.clients.lab).own_programs.insert(program.clone());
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
    for (ids, leaves, is_mistake) in
        [(["", ""], true, false), (["a", "b"], true, false), (["a", "b"], false, true)]
    {
        let (mut trace, connect) = with_program();
        let reader = connect(&mut trace, ids[0], true);
        trace.subscribe(reader, "state");
        if leaves {
            trace.leave(reader);
        } else {
            trace.disconnect(reader);
        }
        connect(&mut trace, ids[1], true);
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
        trace.disconnect(first);
        let second = connect(&mut trace, "door-42", is_clean);
        trace.subscribe(second, "t");
        trace.expect(
            (!is_clean).then_some((Cause::AbandonedSession, "persistent session `door-17`")),
        );
    }
}

#[test]
fn a_restart_without_persistence_explains_a_missing_retained_message() {
    for (has_persistence, is_published_again, is_named) in
        [(false, false, true), (false, true, false), (true, false, false)]
    {
        let mut trace = TestTrace::new();
        if !has_persistence {
            let lab = Arc::make_mut(&mut trace.ledger.clients.lab);
            lab.without_persistence.insert(HostName::new("one"));
        }
        let boiler = trace.clean_client("boiler");
        trace.publish_qos1(boiler, "status", "online", true);
        trace.add_event(Event::Node { node: NodeName::new("one"), action: Action::Restart });
        trace.disconnect(boiler);
        let panel = trace.clean_subscriber("panel", "#");
        if is_published_again {
            trace.deliver_qos1(panel, "status", "online", true);
        }
        assert_eq!(trace.causes(), Vec::from_iter(is_named.then_some(Cause::NoPersistence)));
    }
}

#[test]
fn a_message_that_is_not_retained_does_not_hide_a_retained_command() {
    let mut trace = TestTrace::outside();
    let plug = trace.clean_subscriber("plug", "cmnd/#");
    let hub = trace.client("hub", false);
    for (payload, retain) in [("OFF", true), ("", false)] {
        trace.publish_qos1(hub, "cmnd/power", payload, retain);
        trace.deliver_qos1(plug, "cmnd/power", payload, false);
    }
    trace.disconnect(plug);
    let plug = trace.clean_subscriber("plug", "cmnd/#");
    trace.deliver_qos1(plug, "cmnd/power", "OFF", true);
    assert_eq!(trace.causes(), [Cause::RetainedCommand]);
    assert_eq!(judge(&trace.ledger, true).notes.len(), 1, "no note calls that message harmless");
}

#[test]
fn a_client_that_only_reads_a_retained_state_misses_nothing() {
    let mut trace = TestTrace::outside();
    let publisher = trace.client("pub", false);
    trace.publish_qos1(publisher, "t", "state", true);
    for _ in 0..2 {
        let reader = trace.clean_subscriber("reader", "t");
        trace.deliver_qos1(reader, "t", "state", true);
        trace.leave(reader);
        trace.publish_qos1(publisher, "t", "event", false);
    }
    trace.expect(None);
}
