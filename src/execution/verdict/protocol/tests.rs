//! Tests that the protocol checker finds each violation of MQTT, and accepts correct traffic. Most
//! cases list the packets between one client and its broker as [`Step`]s, with the rules that they
//! break.
//!
//! The client is a program, because outside clients are not checked. The number in
//! `publish(1, "a")` or `pubrec(1)` is the packet id. `publish` has QoS 2, and `resend` is the same
//! packet with DUP.

use Direction::{In, Out};
use Step::{Broker, Client, Lost, NewSession, ResumedSession};
use twinboard_configuration::system::DiskFault;
use twinboard_configuration::system::name::{HostName, NodeName};
use twinboard_messaging::mqtt::packet::{
    ConnAck, Connect, FilterAck, ProtocolLevel, Publish, Subscribe,
};
use twinboard_messaging::mqtt::{Filter, Message, Packet, Property, QoS, Reason, Topic};

use super::*;
use crate::trace::PacketOutcome;
use crate::verdict::tests::{ConnectionNumber, TestTrace, board, id};

/// A trace of a program that connects with `connect`. The broker does not answer.
fn program_connects(connect: Connect) -> (TestTrace, ConnectionNumber) {
    let mut trace = TestTrace::new();
    trace.level = connect.level;
    let connection = trace.open("program", Some(program()), board("one"), connect);
    (trace, connection)
}

fn program() -> Endpoint {
    Endpoint::Program(NodeName::new("program"))
}

#[derive(Clone)]
enum Step {
    /// The program connects, and gets a new session. An earlier connection is cut first.
    NewSession,
    /// Like `NewSession`, but CONNACK says "session present".
    ResumedSession,
    /// A packet from the program arrives.
    Client(Packet),
    /// A packet from the broker arrives.
    Broker(Packet),
    /// A packet is sent but lost: `Out` from the program, `In` from the broker.
    Lost(Direction, Packet),
}

fn publish_with(number: u16, payload: &str, qos: QoS, dup: bool) -> Packet {
    let message = Message::new(Topic::parse("t").expect("a topic"), payload.to_owned(), qos, false);
    Packet::Publish(Publish { dup, ..Publish::of(&message, Some(id(number))) })
}

fn publish(number: u16, payload: &str) -> Packet {
    publish_with(number, payload, QoS::ExactlyOnce, false)
}

fn resend(number: u16, payload: &str) -> Packet {
    publish_with(number, payload, QoS::ExactlyOnce, true)
}

fn publish_qos1(number: u16) -> Packet {
    publish_with(number, "once", QoS::AtLeastOnce, false)
}

fn resend_qos1(number: u16) -> Packet {
    publish_with(number, "once", QoS::AtLeastOnce, true)
}

fn puback(number: u16) -> Packet {
    Packet::PubAck(id(number).into())
}

fn pubrec(number: u16) -> Packet {
    Packet::PubRec(id(number).into())
}

fn pubrel(number: u16) -> Packet {
    Packet::PubRel(id(number).into())
}

fn pubcomp(number: u16) -> Packet {
    Packet::PubComp(id(number).into())
}

fn subscribe(filters: &[&str]) -> Packet {
    let filters = filters.iter().map(|filter| Filter::parse(filter).expect("a filter"));
    let requested = filters.map(|filter| (filter, QoS::AtLeastOnce.into())).collect();
    Packet::Subscribe(Subscribe::new(id(9), requested))
}

fn suback(reasons: &[Reason]) -> Packet {
    Packet::SubAck(FilterAck::new(id(9), reasons.to_vec()))
}

/// The rules that these steps break, including the packets that are still missing after a minute.
fn broken_rules(level: ProtocolLevel, steps: &[Step]) -> Vec<ProtocolRule> {
    let mut trace = TestTrace::new();
    trace.level = level;
    trace.properties = vec![Property::ReceiveMaximum(2), Property::SessionExpiryInterval(60)];
    let mut connection = None;
    for step in steps.iter().cloned() {
        let (direction, packet, outcome) = match step {
            NewSession | ResumedSession => {
                let present = matches!(step, ResumedSession);
                if let Some(old) = connection {
                    trace.cut(old);
                }
                let dialer = Some(program());
                connection =
                    Some(trace.connect("program", dialer, board("one"), "program", present));
                continue;
            }
            Client(packet) => (Out, packet, PacketOutcome::Arrived),
            Broker(packet) => (In, packet, PacketOutcome::Arrived),
            Lost(direction, packet) => (direction, packet, PacketOutcome::Cut),
        };
        trace.packet(connection.expect("a connection"), direction, &packet, outcome);
    }
    let protocol = trace.ledger.protocol();
    let omitted = protocol.omitted(Duration::from_mins(1));
    protocol.violations().iter().chain(&omitted).map(|(rule, _)| *rule).collect()
}

/// Checks both versions of MQTT.
#[track_caller]
fn check(steps: &[Step], expected: &[ProtocolRule]) {
    for level in [ProtocolLevel::V311, ProtocolLevel::V5] {
        assert_eq!(broken_rules(level, steps), expected, "{level:?}");
    }
}

#[test]
fn correct_packets_are_no_violation() {
    check(
        &[
            NewSession,
            Client(subscribe(&["t", "u"])),
            Broker(suback(&[Reason::GrantedQos1, Reason::Success])),
            Broker(publish(1, "a")),
            Client(pubrec(1)),
            Broker(pubrel(1)),
            Broker(publish(2, "b")),
            Lost(Out, pubrec(2)),
            ResumedSession,
            Broker(pubrel(1)),
            Broker(resend(2, "b")),
            Client(pubcomp(1)),
            Client(pubrec(2)),
            Broker(pubrel(2)),
            Client(pubcomp(2)),
            Broker(publish(1, "c")),
            Client(publish(7, "x")),
            Broker(pubrec(7)),
            Client(pubrel(7)),
            Broker(pubcomp(7)),
            Client(publish_qos1(7)),
            Broker(puback(7)),
        ],
        &[],
    );
    // A client that lost its state uses packet id 1 again. One that did not repeats its messages,
    // even if the broker has lost the session.
    check(
        &[
            NewSession,
            Client(publish(1, "a")),
            ResumedSession,
            Client(publish(1, "b")),
            NewSession,
            Client(resend(1, "b")),
            Broker(pubrec(1)),
        ],
        &[],
    );
    // A broker that lost the session uses packet id 1 again.
    check(&[NewSession, Broker(publish(1, "a")), NewSession, Broker(publish(1, "b"))], &[]);
    // Nothing is known of a session that began before the trace.
    check(&[ResumedSession, Broker(resend(4, "a")), Broker(pubrel(3)), Client(pubcomp(9))], &[]);
}

#[test]
fn repeated_messages_have_dup_and_keep_their_order() {
    check(
        &[NewSession, Broker(publish(1, "a")), ResumedSession, Broker(publish(1, "a"))],
        &[ProtocolRule::DupMissing],
    );
    check(&[NewSession, Broker(resend(1, "a"))], &[ProtocolRule::DupUnexpected]);
    let begun = [NewSession, Broker(publish(1, "a")), Broker(publish(2, "b")), ResumedSession];
    let disorder = [&begun[..], &[Broker(resend(2, "b")), Broker(resend(1, "a"))]].concat();
    check(&disorder, &[ProtocolRule::ResendOrder]);
    // The broker does not store the first acknowledgement, because its disk is full.
    let twice = [resend_qos1(1), resend_qos1(2)].map(Broker);
    let begun = [NewSession, Broker(publish_qos1(1)), Broker(publish_qos1(2))];
    let begun =
        [&begun[..], &[Client(puback(1)), ResumedSession], &twice, &[ResumedSession], &twice];
    check(&begun.concat(), &[]);
    // A message that was lost the first time counts as sent, too.
    let lost = [NewSession, Lost(In, publish(1, "a")), ResumedSession, Broker(publish(1, "a"))];
    check(&lost, &[ProtocolRule::DupMissing]);
    let twice = [NewSession, Broker(publish(1, "a")), Broker(resend(1, "a"))];
    assert_eq!(broken_rules(ProtocolLevel::V311, &twice), []);
    assert_eq!(broken_rules(ProtocolLevel::V5, &twice), [ProtocolRule::ResentOnSameConnection]);
}

#[test]
fn a_packet_id_in_use_must_not_be_used_again() {
    check(
        &[NewSession, Broker(publish(1, "a")), Broker(publish(1, "b"))],
        &[ProtocolRule::IdInUse],
    );
    check(
        &[NewSession, Client(publish(1, "a")), Client(publish(1, "b"))],
        &[ProtocolRule::IdInUse],
    );
    let before = [NewSession, Broker(publish(1, "a")), ResumedSession, Broker(publish(1, "b"))];
    check(&before, &[ProtocolRule::IdInUse]);
}

#[test]
fn handshake_packets_have_an_order() {
    check(
        &[NewSession, Broker(publish(1, "a")), Broker(pubrel(1))],
        &[ProtocolRule::PubrelBeforePubrec],
    );
    let released = [NewSession, Broker(publish(1, "a")), Client(pubrec(1)), Broker(pubrel(1))];
    let back = [&released[..], &[ResumedSession, Broker(resend(1, "a"))]].concat();
    check(&back, &[ProtocolRule::PublishAfterPubrel, ProtocolRule::PubrelNotResent]);
    let dropped = [&released[..], &[ResumedSession]].concat();
    check(&dropped, &[ProtocolRule::PubrelNotResent]);
    check(&[NewSession, Broker(puback(1))], &[ProtocolRule::UnexpectedAck]);
    check(
        &[NewSession, Client(publish_qos1(1)), Broker(puback(1)), Broker(puback(1))],
        &[ProtocolRule::UnexpectedAck],
    );
    check(
        &[NewSession, Client(publish_qos1(1)), Broker(pubrec(1))],
        &[ProtocolRule::UnexpectedAck],
    );
    check(&[NewSession, Client(pubcomp(1))], &[ProtocolRule::UnexpectedAck]);
}

#[test]
fn suback_must_match_subscribe() {
    let requested = [NewSession, Client(subscribe(&["t", "u"]))];
    let check_answer = |reasons: &[Reason], expected: &[ProtocolRule]| {
        check(&[&requested[..], &[Broker(suback(reasons))]].concat(), expected);
    };
    check_answer(&[Reason::GrantedQos1], &[ProtocolRule::WrongReasonCount]);
    check_answer(&[Reason::GrantedQos1, Reason::GrantedQos2], &[ProtocolRule::GrantedHigherQos]);
    check(&[NewSession, Broker(suback(&[Reason::Success]))], &[ProtocolRule::UnexpectedSuback]);
    let forgotten = [&requested[..], &[Broker(suback(&[Reason::Success; 2])), NewSession]].concat();
    check(&forgotten, &[ProtocolRule::NotResubscribed]);
    // Three messages in flight exceed the Receive Maximum of 2 that `broken_rules` sets.
    let three =
        [NewSession, Broker(publish_qos1(1)), Broker(publish_qos1(2)), Broker(publish_qos1(3))];
    assert_eq!(broken_rules(ProtocolLevel::V311, &three), []);
    assert_eq!(broken_rules(ProtocolLevel::V5, &three), [ProtocolRule::ReceiveMaximum]);
}

#[test]
fn connack_comes_first_and_only_once() {
    // The broker answers a CONNECT with `answer`, if any, and then sends `packets`.
    let violated_rules = |clean_start, answer: Option<ConnAck>, packets: &[Packet]| {
        let connect = Connect { clean_start, ..Connect::unknown(ProtocolLevel::V5) };
        let (mut trace, connection) = program_connects(connect);
        for packet in answer.map(Packet::ConnAck).iter().chain(packets) {
            trace.broker_sends(connection, packet);
        }
        let violations = trace.ledger.protocol().violations().iter();
        violations.map(|(rule, _)| *rule).collect::<Vec<_>>()
    };
    let accepted = ConnAck::default();
    let present = ConnAck { session_present: true, ..ConnAck::default() };
    assert_eq!(violated_rules(true, Some(accepted.clone()), &[Packet::PingResp]), []);
    assert_eq!(violated_rules(true, None, &[Packet::PingResp]), [ProtocolRule::ConnackFirst]);
    assert_eq!(violated_rules(true, Some(present), &[]), [ProtocolRule::FalseSessionPresent]);
    assert_eq!(
        violated_rules(true, Some(accepted.clone()), &[Packet::ConnAck(accepted)]),
        [ProtocolRule::ConnackOnce]
    );
}

#[test]
fn clients_outside_the_system_are_not_checked() {
    let mut trace = TestTrace::new();
    let client = trace.persistent_client("x");
    trace.client_sends(client, &publish(1, "a"));
    trace.client_sends(client, &publish(1, "b"));
    assert!(trace.ledger.protocol().violations().is_empty());
}

#[test]
fn frozen_broker_may_be_late_until_it_is_thawed() {
    let mut trace = TestTrace::new();
    let connection = Connection {
        number: 1,
        cable: CableName::new("program"),
        dialer: program(),
        target: Endpoint::Board(HostName::new("board")),
        client: None,
        balancer: None,
        acl_port: None,
    };
    let board = HostName::new("board");
    let node_action = |action| Event::Node { node: NodeName::new("board"), action };
    let disk = |fault| Event::Disk { board: board.clone(), fault };
    for (event, may_be_late) in [
        (node_action(Action::Freeze), true),
        (disk(Some(DiskFault::Full)), true),
        (disk(None), true),
        (node_action(Action::Thaw), false),
    ] {
        trace.add_event(event.clone());
        assert_eq!(trace.ledger.protocol().may_be_delayed(&connection), may_be_late, "{event:?}");
    }
}
