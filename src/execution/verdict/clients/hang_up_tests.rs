//! Tests that a client is named if it hangs up at each repeated PUBREL, and that it is not blamed
//! for connections that something else has ended.

use twinboard_configuration::system::{Action, CableName, NodeName};
use twinboard_messaging::cable::fault::{CutBefore, Delay};
use twinboard_messaging::cable::{
    CLOSED_BY_BOTH, CLOSED_BY_TARGET, CableCommand, Direction, Fault, PacketSelector,
};
use twinboard_messaging::mqtt::packet::{Notice, ProtocolLevel};
use twinboard_messaging::mqtt::{Packet, PacketKind, Property};

use crate::trace::fact::Fact;
use crate::trace::{Event, PacketOutcome};
use crate::verdict::causes::Cause;
use crate::verdict::tests::{ConnectionNumber, TestTrace, id, qos2_publish};

/// What happens on a connection after the repeated PUBREL.
type Ending = fn(&mut TestTrace, ConnectionNumber);

fn pubrel() -> Packet {
    Packet::PubRel(id(1).into())
}

fn set_fault(trace: &mut TestTrace, fault: Fault) {
    let command = CableCommand::Set(fault);
    trace.add_event(Event::Cable { cable: CableName::new("front"), command });
}

/// A trace in which a fault has cut the connection of `sub` before a PUBREL.
fn interrupted(level: ProtocolLevel) -> TestTrace {
    let mut trace = TestTrace::outside();
    trace.level = level;
    if level == ProtocolLevel::V5 {
        trace.properties = vec![Property::SessionExpiryInterval(3_600)];
    }
    let (mut trace, subscriber, publisher) = trace.with_clients();
    set_fault(&mut trace, Fault::both(CutBefore(PacketSelector::next_of(PacketKind::PUBREL))));
    trace.publish(publisher, 1, "a");
    trace.broker_sends(subscriber, &qos2_publish(1, "a"));
    trace.client_sends(subscriber, &Packet::PubRec(id(1).into()));
    trace.packet(subscriber, Direction::In, &pubrel(), PacketOutcome::Cut);
    trace.cut(subscriber);
    trace
}

fn reconnect(trace: &mut TestTrace, times: usize, ending: Ending) {
    for _ in 0..times {
        let connection = trace.resumed_client("sub");
        trace.broker_sends(connection, &pubrel());
        ending(trace, connection);
    }
}

fn closes(trace: &mut TestTrace, connection: ConnectionNumber) {
    trace.add_event(Fact::ClosedByClient { connection: connection.0 }.into());
    trace.end(connection, CLOSED_BY_BOTH);
}

fn answers(trace: &mut TestTrace, connection: ConnectionNumber) {
    trace.client_sends(connection, &Packet::PubComp(id(1).into()));
}

/// Whether the mistake goes on; `None` if it is not named at all.
fn goes_on(trace: &TestTrace) -> Option<bool> {
    let diagnoses = trace.ledger.diagnoses();
    let found = diagnoses.iter().find(|found| found.cause == Cause::HangsUpAtPubrel)?;
    Some(!found.is_outdated)
}

#[test]
fn each_hang_up_is_counted_and_no_other_mistake_is_named() {
    let endings: [Ending; 4] = [
        closes,
        TestTrace::leave,
        |trace, connection| {
            trace.client_sends(connection, &Packet::Disconnect(Notice::default()));
            closes(trace, connection);
        },
        // It has no time to finish a handshake of its own.
        |trace, connection| {
            trace.client_sends(connection, &qos2_publish(7, "state"));
            closes(trace, connection);
            trace.add_event(Event::Cable {
                cable: CableName::new("front"),
                command: CableCommand::Mend,
            });
            trace.wait(2);
        },
    ];
    for level in [ProtocolLevel::V311, ProtocolLevel::V5] {
        for ending in endings {
            let mut trace = interrupted(level);
            reconnect(&mut trace, 1, ending);
            assert_eq!(goes_on(&trace), None, "one hang-up may be chance");
            reconnect(&mut trace, 2, ending);
            trace.assert_mistake(Some((Cause::HangsUpAtPubrel, "3 times: `sub`")));
            assert_eq!(goes_on(&trace), Some(true));
        }
    }
}

#[test]
fn a_client_is_not_blamed_for_other_endings() {
    let cases: [(&str, Ending); 9] = [
        ("it answers first", |trace, connection| {
            answers(trace, connection);
            closes(trace, connection);
        }),
        ("it leaves much later", |trace, connection| {
            trace.wait(5);
            closes(trace, connection);
        }),
        ("a fault cuts the cable", TestTrace::cut),
        ("the broker closes", |trace, connection| trace.end(connection, CLOSED_BY_BOTH)),
        ("only the broker closes", |trace, connection| trace.end(connection, CLOSED_BY_TARGET)),
        ("the broker sends DISCONNECT", |trace, connection| {
            trace.broker_sends(connection, &Packet::Disconnect(Notice::default()));
            closes(trace, connection);
        }),
        ("another client takes over", |trace, connection| {
            trace.resumed_client("sub");
            closes(trace, connection);
        }),
        ("the lab kills it", |trace, connection| {
            trace.add_event(Event::Node { node: NodeName::new("sub"), action: Action::Kill });
            closes(trace, connection);
        }),
        ("a delay has made it give up", |trace, connection| {
            closes(trace, connection);
            set_fault(trace, Fault::both(Delay { ms: 9_000, ..Delay::default() }));
        }),
    ];
    for (case, ending) in cases {
        let mut trace = interrupted(ProtocolLevel::V5);
        reconnect(&mut trace, 4, ending);
        assert_eq!(goes_on(&trace), None, "{case}");
    }
}

#[test]
fn leaving_before_the_first_pubrel_of_a_message_is_no_hang_up() {
    let mut trace = interrupted(ProtocolLevel::V311);
    for number in 2..6 {
        let connection = trace.resumed_client("sub");
        trace.broker_sends(connection, &qos2_publish(number, "a"));
        trace.client_sends(connection, &Packet::PubRec(id(number).into()));
        trace.broker_sends(connection, &Packet::PubRel(id(number).into()));
        closes(&mut trace, connection);
    }
    assert_eq!(goes_on(&trace), None);
}

#[test]
fn the_mistake_is_outdated_when_the_client_recovers() {
    let recoveries: [fn(&mut TestTrace); 3] = [
        |trace| reconnect(trace, 1, answers),
        |trace| reconnect(trace, 1, |trace, _| trace.wait(5)),
        |trace| _ = trace.clean_client("sub"),
    ];
    for recover in recoveries {
        let mut trace = interrupted(ProtocolLevel::V311);
        reconnect(&mut trace, 2, closes);
        let mut still_hanging_up = trace.clone();
        reconnect(&mut still_hanging_up, 1, |_, _| {});
        assert_eq!(goes_on(&still_hanging_up), Some(true), "it has only just connected");
        recover(&mut trace);
        assert_eq!(goes_on(&trace), Some(false));
    }
}

#[test]
fn the_hang_ups_of_several_processes_add_up() {
    let mut trace = TestTrace::new();
    let mut found = Vec::new();
    for _ in 0..3 {
        trace.add_event(Event::Node { node: NodeName::new("sub"), action: Action::Start });
        let connection = trace.start_own_program("sub", true);
        trace.broker_sends(connection, &pubrel());
        closes(&mut trace, connection);
        found.push(goes_on(&trace));
    }
    assert_eq!(found, [None, Some(true), Some(true)]);
}
