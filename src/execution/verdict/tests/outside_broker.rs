//! Tests the verdict on a broker outside the lab, of which only the packets are seen. What a
//! correct broker may do must not count as a breach, but a lost message must.

use std::time::Duration;

use twinboard_messaging::cable::Direction;
use twinboard_messaging::mqtt::packet::{FilterAck, Publish, Subscribe, SubscribeOptions};
use twinboard_messaging::mqtt::{Filter, Message, Packet, QoS, Reason};

use super::{ConnectionNumber, TestTrace, id, message, qos2_publish};
use crate::trace::PacketOutcome;
use crate::verdict::*;

fn qos1_publish(number: u16, payload: &str) -> Packet {
    let message = Message { qos: QoS::AtLeastOnce, ..message(payload) };
    Packet::Publish(Publish::of(&message, Some(id(number))))
}

/// Publishes a QoS 1 message, with its PUBACK.
fn publish_qos1_with_ack(
    trace: &mut TestTrace,
    connection: ConnectionNumber,
    number: u16,
    payload: &str,
) {
    trace.client_sends(connection, &qos1_publish(number, payload));
    trace.broker_sends(connection, &Packet::PubAck(id(number).into()));
}

/// Asserts that no promise is broken, even after 5 s more without a packet.
fn assert_kept(trace: &TestTrace) {
    let mut later = trace.ledger.clone();
    later.advance_time(later.now() + Duration::from_secs(5));
    let verdict = judge(&later, false);
    assert!(verdict.is_kept(), "{verdict:?}");
}

#[test]
fn clients_without_ids_are_not_one_client() {
    let mut trace = TestTrace::outside();
    let subscriber = trace.persistent_subscriber("", "t");
    for _ in 0..3 {
        let publisher = trace.persistent_client("");
        trace.publish(publisher, 1, "a");
        trace.deliver(subscriber, 1, "a");
        trace.cut(publisher);
    }
    assert_kept(&trace);
    assert_eq!(trace.verdict().counts.delivered, 3);
}

#[test]
fn messages_of_different_qos_have_no_order() {
    let mut trace = TestTrace::outside();
    let subscriber = trace.persistent_client("sub");
    let options = SubscribeOptions::from(QoS::AtLeastOnce);
    let asked = vec![(Filter::parse("t").expect("a filter"), options)];
    trace.client_sends(subscriber, &Packet::Subscribe(Subscribe::new(id(1), asked)));
    trace.broker_sends(
        subscriber,
        &Packet::SubAck(FilterAck::new(id(1), vec![Reason::GrantedQos1])),
    );
    let publisher = trace.persistent_client("pub");
    // mosquitto forwards a QoS 2 message when PUBREL arrives.
    trace.client_sends(publisher, &qos2_publish(1, "two"));
    publish_qos1_with_ack(&mut trace, publisher, 2, "one");
    trace.broker_sends(subscriber, &qos1_publish(1, "one"));
    trace.client_sends(subscriber, &Packet::PubAck(id(1).into()));
    trace.broker_sends(publisher, &Packet::PubRec(id(1).into()));
    trace.client_sends(publisher, &Packet::PubRel(id(1).into()));
    trace.broker_sends(subscriber, &qos1_publish(2, "two"));
    trace.client_sends(subscriber, &Packet::PubAck(id(2).into()));
    trace.broker_sends(publisher, &Packet::PubComp(id(1).into()));
    assert_kept(&trace);
}

#[test]
fn equal_messages_come_once_for_each_subscription() {
    let mut trace = TestTrace::outside();
    let subscriber = trace.persistent_subscriber("sub", "t");
    trace.subscribe(subscriber, "#");
    let publisher = trace.persistent_client("pub");
    trace.publish(publisher, 1, "a");
    trace.publish(publisher, 2, "a");
    (1..=4).for_each(|number| trace.deliver(subscriber, number, "a"));
    assert_kept(&trace);
}

#[test]
fn one_subscription_has_each_message_once() {
    let (mut trace, subscriber, publisher) = TestTrace::outside().with_clients();
    trace.publish(publisher, 1, "a");
    trace.publish(publisher, 2, "a");
    (1..=2).for_each(|number| trace.deliver(subscriber, number, "a"));
    assert_kept(&trace);
    trace.deliver(subscriber, 3, "a");
    assert_eq!(trace.breach_kinds(), [BreachKind::Doubled]);
}

#[test]
fn a_subscription_may_begin_or_end_before_a_message_is_passed_on() {
    let mut trace = TestTrace::outside();
    let leaver = trace.persistent_subscriber("leaver", "t");
    let publisher = trace.persistent_client("pub");
    for number in 1..=2 {
        trace.client_sends(publisher, &qos2_publish(number, "a"));
        trace.broker_sends(publisher, &Packet::PubRec(id(number).into()));
    }
    trace.unsubscribe(leaver, "t");
    let late = trace.persistent_subscriber("late", "t");
    for number in 1..=2 {
        trace.client_sends(publisher, &Packet::PubRel(id(number).into()));
        trace.broker_sends(publisher, &Packet::PubComp(id(number).into()));
        trace.deliver(late, number, "a");
    }
    assert_kept(&trace);
}

/// A broker may handle a message after a SUBSCRIBE that came later, and send copies for
/// subscriptions that have ended since.
#[test]
fn each_subscription_since_a_message_came_may_have_a_copy() {
    let (mut trace, subscriber, publisher) = TestTrace::outside().with_clients();
    trace.client_sends(publisher, &qos2_publish(1, "a"));
    trace.subscribe(subscriber, "#");
    trace.deliver(subscriber, 1, "a");
    trace.unsubscribe(subscriber, "t");
    trace.deliver(subscriber, 2, "a");
    assert_kept(&trace);
}

#[test]
fn packets_after_a_takeover_do_not_count() {
    let mut trace = TestTrace::outside();
    let old = trace.clean_subscriber("clean-twin", "t");
    let publisher = trace.persistent_client("pub");
    trace.publish(publisher, 1, "a");
    let new = trace.clean_client("clean-twin");
    trace.deliver(old, 1, "a");
    trace.cut(old);
    trace.subscribe(new, "t");
    trace.publish(publisher, 2, "b");
    trace.deliver(new, 1, "b");
    assert_kept(&trace);
}

#[test]
fn late_messages_are_lost_even_if_the_subscriber_disconnects() {
    for is_clean in [false, true] {
        let mut trace = TestTrace::outside();
        let subscriber = if is_clean {
            trace.clean_subscriber("sub", "t")
        } else {
            trace.persistent_subscriber("sub", "t")
        };
        let publisher = trace.persistent_client("pub");
        (1..=10).for_each(|number| trace.publish(publisher, number, &number.to_string()));
        let mut early = trace.clone();
        early.now += Duration::from_secs(1);
        early.cut(subscriber);
        assert_kept(&early);
        trace.now += Duration::from_secs(3);
        trace.cut(subscriber);
        let verdict = trace.verdict_so_far();
        assert_eq!(
            (verdict.counts.lost, verdict.ruling()),
            (10, Ruling::Broken),
            "clean start: {is_clean}"
        );
    }
}

/// This broker may allow only one message in flight.
#[test]
fn messages_behind_a_full_window_are_not_lost() {
    let (mut trace, subscriber, publisher) = TestTrace::outside().with_clients();
    trace.publish(publisher, 1, "a");
    trace.publish(publisher, 2, "b");
    trace.broker_sends(subscriber, &qos2_publish(1, "a"));
    assert_kept(&trace);
    trace.now += Duration::from_mins(1);
    trace.client_sends(subscriber, &Packet::PubRec(id(1).into()));
    trace.broker_sends(subscriber, &Packet::PubRel(id(1).into()));
    trace.packet(
        subscriber,
        Direction::Out,
        &Packet::PubComp(id(1).into()),
        PacketOutcome::Arrived,
    );
    assert!(trace.verdict_so_far().is_kept(), "it has only just room");
    trace.now += Duration::from_secs(5);
    trace.client_sends(subscriber, &Packet::PingReq);
    assert_eq!(trace.verdict_so_far().counts.lost, 1);
}

#[test]
fn messages_that_a_full_queue_refuses_count_as_dropped() {
    let mut trace = TestTrace::outside();
    let subscriber = trace.persistent_subscriber("sub", "t");
    trace.cut(subscriber);
    let publisher = trace.persistent_client("pub");
    let waiting = 1_100;
    (1..=waiting).for_each(|number| trace.publish(publisher, number, &number.to_string()));
    let subscriber = trace.resumed_client("sub");
    (1..=1_000).for_each(|number| trace.deliver(subscriber, number, &number.to_string()));
    assert_kept(&trace);
    let mut later = trace.ledger.clone();
    later.advance_time(later.now() + Duration::from_secs(5));
    assert_eq!(judge(&later, false).counts.dropped, 100);
}

/// A client that gets its messages quickly has no full queue, even if there are many.
#[test]
fn lost_messages_are_found_among_many() {
    let (mut trace, subscriber, publisher) = TestTrace::outside().with_clients();
    for first in (1..2_000).step_by(20) {
        let numbers = first..first + 20;
        numbers.clone().for_each(|number| trace.publish(publisher, number, &number.to_string()));
        // This many are in flight that the window may be full.
        let sent = numbers.filter(|number| number % 5 > 0);
        sent.clone().for_each(|number| {
            trace.broker_sends(subscriber, &qos2_publish(number, &number.to_string()));
        });
        for number in sent {
            trace.finish_delivery(subscriber, number);
        }
    }
    trace.ledger.advance_time(trace.now + Duration::from_mins(1));
    assert_eq!(trace.verdict_so_far().counts.lost, 400);
}

#[test]
fn a_session_from_before_the_trace_may_have_more_subscriptions() {
    let mut trace = TestTrace::outside();
    let subscriber = trace.resumed_client("sub");
    trace.subscribe(subscriber, "#");
    let publisher = trace.persistent_client("pub");
    trace.publish(publisher, 1, "a");
    (1..=2).for_each(|number| trace.deliver(subscriber, number, "a"));
    assert_kept(&trace);
}

/// The ledger remembers 20,000 messages. Its other tables must not grow beyond that either.
#[test]
fn the_state_of_a_message_is_forgotten_with_it() {
    let mut trace = TestTrace::outside();
    let subscriber = trace.clean_subscriber("clean-sub", "#");
    let mut publisher = trace.persistent_client("");
    for number in 0..25_000 {
        if number % 100 == 0 {
            trace.cut(publisher);
            publisher = trace.persistent_client("");
        }
        let topic = Topic::parse(&format!("t/{number}")).expect("a topic");
        let message = Message { topic, qos: QoS::AtMostOnce, ..message("a") };
        let packet = Packet::Publish(Publish::of(&message, None));
        trace.client_sends(publisher, &packet);
        // Some are not delivered, which QoS 0 allows.
        if number % 3 > 0 {
            trace.broker_sends(subscriber, &packet);
        }
    }
    let remembered = trace.ledger.messages().count();
    let broker = trace.ledger.broker(&Endpoint::Outside("broker".to_owned())).expect("the broker");
    let session =
        broker.sessions.values().find(|session| !session.copies.is_empty()).expect("clean-sub");
    assert!(remembered <= 20_000, "{remembered}");
    assert_eq!((broker.sessions.len(), broker.publish_counts.len()), (2, remembered));
    assert!(session.copies.len() <= remembered && session.pending.len() <= remembered);
    assert_kept(&trace);
}

#[test]
fn a_refused_message_has_a_cause() {
    let mut trace = TestTrace::outside();
    trace.level = twinboard_messaging::mqtt::packet::ProtocolLevel::V5;
    let publisher = trace.persistent_client("pub");
    trace.client_sends(publisher, &qos1_publish(1, "a"));
    let refusal =
        twinboard_messaging::mqtt::packet::Ack { reason: Reason::NotAuthorized, ..id(1).into() };
    trace.broker_sends(publisher, &Packet::PubAck(refusal));
    let notes = trace.verdict().notes_text();
    assert!(notes.contains("refused a message on t from `pub`"), "{notes:?}");
}
