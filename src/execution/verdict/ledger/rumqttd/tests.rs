//! Tests the verdict on packets as rumqttd sends them. No broker runs here.

use std::sync::Arc;

use twinboard_configuration::system::name::HostName;
use twinboard_messaging::mqtt::packet::{FilterAck, Publish, Subscribe};
use twinboard_messaging::mqtt::{self, Filter, Message, Packet, QoS, Topic};

use crate::verdict::BreachKind;
use crate::verdict::account::{Doubt, Outcome, Reason};
use crate::verdict::causes::{Cause, RumqttdLimit};
use crate::verdict::tests::{ConnectionNumber, TestTrace, id, message, qos2_publish};

fn rumqttd_trace() -> TestTrace {
    let mut trace = TestTrace::new();
    Arc::make_mut(&mut trace.ledger.system).rumqttd.insert(HostName::new("one"));
    trace
}

/// Publishes the payloads, and delivers the first with the packet id 1, up to its PUBREL. Also
/// returns the subscriber.
fn with_first_released(payloads: &[&str]) -> (TestTrace, ConnectionNumber) {
    let (mut trace, subscriber, publisher) = rumqttd_trace().with_clients();
    for payload in payloads {
        trace.publish(publisher, 1, payload);
    }
    trace.broker_sends(subscriber, &qos2_publish(1, payloads[0]));
    trace.client_sends(subscriber, &Packet::PubRec(id(1).into()));
    trace.broker_sends(subscriber, &Packet::PubRel(id(1).into()));
    (trace, subscriber)
}

#[test]
fn a_packet_id_that_is_reused_before_pubcomp_carries_the_next_message() {
    for payloads in [["a", "a"], ["a", "b"]] {
        let (mut trace, subscriber) = with_first_released(&payloads);
        trace.broker_sends(subscriber, &qos2_publish(1, payloads[1]));
        trace.client_sends(subscriber, &Packet::PubComp(id(1).into()));
        trace.finish_delivery(subscriber, 1);

        assert_eq!(trace.breach_kinds(), [BreachKind::Conduct], "{payloads:?}");
        assert_eq!(trace.ledger.diagnoses()[0].cause, Cause::Rumqttd(RumqttdLimit::PacketId));
        for message in trace.ledger.messages.iter() {
            assert_eq!(message.deliveries[0].packets.len(), 4, "each has its own handshake");
        }
    }
}

#[test]
fn a_cause_says_when_not_all_its_violations_were_counted() {
    for (reuses, words) in [(3, "3 times"), (60, "at least 50 times")] {
        let (mut trace, subscriber, publisher) = rumqttd_trace().with_clients();
        for number in 1..=reuses {
            let [old, new] = ["old", "new"].map(|age| format!("{age} {number}"));
            trace.publish(publisher, 1, &old);
            trace.publish(publisher, 1, &new);
            trace.broker_sends(subscriber, &qos2_publish(number, &old));
            trace.client_sends(subscriber, &Packet::PubRec(id(number).into()));
            trace.broker_sends(subscriber, &Packet::PubRel(id(number).into()));
            trace.broker_sends(subscriber, &qos2_publish(number, &new));
        }
        let what = &trace.ledger.diagnoses()[0].what;
        assert!(what.starts_with(words), "{what}");
    }
}

#[test]
fn a_reused_packet_id_hides_no_loss_and_no_duplicate() {
    for (count, kind) in [(3, BreachKind::Lost), (1, BreachKind::Doubled)] {
        let (mut trace, subscriber) = with_first_released(&vec!["a"; count]);
        trace.broker_sends(subscriber, &qos2_publish(1, "a"));
        trace.client_sends(subscriber, &Packet::PubComp(id(1).into()));
        trace.finish_delivery(subscriber, 1);
        assert_eq!(trace.breach_kinds(), [kind, BreachKind::Conduct]);
    }
}

#[test]
fn a_refused_filter_and_a_refused_topic_each_have_their_cause() {
    let filter = Filter::parse("$SYS/#").expect("a filter");
    let subscribe = Subscribe::new(id(1), vec![(filter, QoS::AtMostOnce.into())]);
    let topic = Topic::parse("été/x").expect("a topic");
    let publish = Publish::of(&Message { topic, ..message("1") }, Some(id(1)));
    let mut trace = rumqttd_trace();
    let client = trace.clean_client("guest");
    trace.client_sends(client, &Packet::Subscribe(subscribe));
    let failure = FilterAck::new(id(1), vec![mqtt::Reason::from_code(0x80).expect("a code")]);
    trace.broker_sends(client, &Packet::SubAck(failure));
    trace.client_sends(client, &Packet::Publish(publish));
    trace.cut(client);
    let causes = trace.ledger.diagnoses();
    for refused in ["`$SYS/#`, which begins with $", "été/x"] {
        assert!(causes.iter().any(|cause| cause.what.contains(refused)), "{causes:?}");
    }
}

#[test]
fn a_duplicate_of_qos_1_is_counted_although_it_is_delivered_with_qos_2() {
    let (mut trace, subscriber, publisher) = rumqttd_trace().with_clients();
    let publish = Publish::of(&Message { qos: QoS::AtLeastOnce, ..message("a") }, Some(id(1)));
    for (packet_id, dup) in [(1, false), (2, true)] {
        trace.client_sends(publisher, &Packet::Publish(Publish { dup, ..publish.clone() }));
        trace.broker_sends(subscriber, &qos2_publish(packet_id, "a"));
        trace.finish_delivery(subscriber, packet_id);
    }
    assert_eq!(trace.ledger.account().count(Outcome::Duplicated), 1);
    assert!(!trace.breach_kinds().contains(&BreachKind::Doubled), "QoS 1 allows it");
}

#[test]
fn a_message_that_the_ledger_has_had_to_forget_is_not_said_to_be_from_before_the_trace() {
    let (mut trace, subscriber, publisher) = rumqttd_trace().with_clients();
    let payload = |number: usize| format!("{number}{}", "x".repeat(1_000_000));
    for number in 0..140 {
        trace.publish(publisher, 1, &payload(number));
    }
    assert!(trace.ledger.account().has_reason(Reason::Doubt(Doubt::Forgotten)));
    assert_eq!(trace.ledger.diagnoses()[0].cause, Cause::Rumqttd(RumqttdLimit::Backlog));
    trace.deliver(subscriber, 1, &payload(0));
    let notes = trace.verdict_so_far().notes_text();
    assert!(notes.contains("not found among") && !notes.contains("before this trace"), "{notes}");
}

#[test]
fn what_a_stalled_group_has_lost_from_its_full_queue_is_not_called_on_its_way() {
    let mut trace = rumqttd_trace();
    let member = trace.clean_subscriber("member", "$share/g/t");
    let publisher = trace.clean_client("publisher");
    let payload = |number: usize| format!("{number}{}", "x".repeat(20_000));
    trace.publish(publisher, 1, &payload(0));
    trace.broker_sends(member, &qos2_publish(1, &payload(0)));
    for number in 1..=200 {
        trace.publish(publisher, 1, &payload(number));
    }
    let account = trace.ledger.account();
    assert_eq!([Outcome::OnItsWay, Outcome::Unknown].map(|it| account.count(it)), [1 + 127, 73]);
}

#[test]
fn a_member_that_leaves_before_its_pubcomp_leaves_a_doubt_even_if_the_packet_id_is_reused() {
    let mut trace = rumqttd_trace();
    let member = trace.clean_subscriber("member", "$share/g/t");
    let publisher = trace.clean_client("publisher");
    for payload in ["a", "b", "c"] {
        trace.publish(publisher, 1, payload);
    }
    trace.deliver(member, 1, "a");
    trace.broker_sends(member, &qos2_publish(2, "b"));
    trace.client_sends(member, &Packet::PubRec(id(2).into()));
    trace.broker_sends(member, &Packet::PubRel(id(2).into()));
    trace.broker_sends(member, &qos2_publish(2, "c"));
    trace.cut(member);
    let account = trace.ledger.account();
    assert_eq!([account.subscribers[0].once, account.count(Outcome::Unknown)], [1, 2]);
}
