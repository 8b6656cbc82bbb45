//! Reason codes of acknowledgements, and the effect of an error code. [MQTT 5.0, sections 2.4,
//! 4.3.2, 4.3.3 and 4.13.2]

use super::test_bench::*;
use crate::broker::event::DropReason;

/// MQTT 3.1.1 clients always get a success.
#[test]
fn publish_is_answered_with_the_right_reason_code() {
    let check = |topic: &str, payload: &str, reason: Reason, arrives: bool| {
        for qos in [Q1, Q2] {
            for level in [ProtocolLevel::V5, ProtocolLevel::V311] {
                let mut bench = TestBench::with(|settings| settings.limits.message_size_limit = 10);
                let b = bench.connect("b", CLEAN);
                bench.subscribe(b, "wanted", Q2);
                let a = bench.send_connect(Connect { level, ..connect("a", CLEAN) });
                bench.expect_accepted(a);
                bench.send(a, publish(topic, payload, qos, 1));
                let ack = if qos == Q2 { pubrec(1) } else { puback(1) };
                let reason = if level == ProtocolLevel::V5 { reason } else { Reason::Success };
                bench.expect(a, [with_reason(ack, reason)]);
                assert_eq!(bench.take_payloads(b).len(), usize::from(arrives), "{topic}, {qos}");
                assert!(bench.is_open(a));
                if qos == Q2 {
                    // An error has ended the handshake. [MQTT-4.3.3-9]
                    bench.send(a, pubrel(1));
                    let is_open_handshake = !reason.is_error();
                    let reason = if is_open_handshake {
                        Reason::Success
                    } else {
                        Reason::PacketIdentifierNotFound
                    };
                    bench.expect(a, [with_reason(pubcomp(1), reason)]);
                }
            }
        }
    };
    // Columns: topic, payload (10 bytes are allowed), reason code, and whether it is delivered.
    check("wanted", "x", Reason::Success, true);
    check("not/wanted", "x", Reason::NoMatchingSubscribers, false);
    check("$SYS/x", "x", Reason::NotAuthorized, false);
    check("wanted", "12345678901", Reason::ImplementationSpecificError, false);
}

/// [MQTT 5.0, sections 3.6.2.1 and 3.7.2.1]
#[test]
fn unknown_packet_ids_are_answered_with_a_reason_code() {
    for (level, reason) in [
        (ProtocolLevel::V5, Reason::PacketIdentifierNotFound),
        (ProtocolLevel::V311, Reason::Success),
    ] {
        let mut bench = TestBench::new();
        let a = bench.send_connect(Connect { level, ..connect("a", CLEAN) });
        bench.expect_accepted(a);
        bench.send(a, pubrel(7));
        bench.expect(a, [with_reason(pubcomp(7), reason)]);
        bench.send(a, pubrec(7));
        bench.expect(a, [with_reason(pubrel(7), reason)]);
        bench.send(a, puback(7));
        bench.send(a, pubcomp(7));
        bench.expect(a, []);
        assert!(bench.is_open(a));
    }
}

/// [MQTT-3.8.4-4, -5; MQTT-3.9.3-2]
#[test]
fn suback_and_unsuback_have_a_reason_code_for_each_filter() {
    let mut bench = TestBench::with(|settings| settings.limits.max_subscriptions_per_client = 3);
    let a = bench.connect5("a", CLEAN, &[]);
    bench.send(a, subscribe(1, &[("a", Q0), ("b", Q1), ("c", Q2), ("d", Q2), ("a", Q2)]));
    bench.expect(a, [suback(1, &[Some(Q0), Some(Q1), Some(Q2), None, Some(Q2)])]);
    bench.send(a, unsubscribe(2, &["a", "d", "a"]));
    let none = Reason::NoSubscriptionExisted;
    bench.expect(a, [unsuback(2, &[Reason::Success, none, none])]);
}

/// No PUBREL and no repeat follow, and the next message is sent. The loss is counted and reported.
/// [MQTT-4.4.0-2]
#[test]
fn error_from_the_receiver_ends_the_delivery() {
    for (qos, answer) in [(Q1, puback(1)), (Q2, pubrec(1))] {
        for reason in [
            Reason::UnspecifiedError,
            Reason::ImplementationSpecificError,
            Reason::NotAuthorized,
            Reason::TopicNameInvalid,
            Reason::PacketIdentifierInUse,
            Reason::QuotaExceeded,
            Reason::PayloadFormatInvalid,
        ] {
            let mut bench = TestBench::with(|settings| settings.limits.max_inflight_messages = 1);
            let b = bench.connect5("b", CLEAN, &[session_expiry(NEVER)]);
            bench.subscribe(b, "t", Q2);
            let a = bench.connect5("a", CLEAN, &[]);
            bench.publish(a, publish("t", "1", qos, 1));
            bench.publish(a, publish("t", "2", qos, 1));
            bench.expect(b, [publish("t", "1", qos, 1)]);
            bench.send(b, with_reason(answer.clone(), reason));
            bench.expect(b, [publish("t", "2", qos, 2)]);
            let is_refusal_event = |event: &&Event| {
                matches!(event, Event::Dropped { message: Some(_), client, reason, .. }
                    if client.as_str() == "b" && *reason == DropReason::Refused)
            };
            assert_eq!(bench.events.iter().filter(is_refusal_event).count(), 1);
            assert_eq!(bench.broker.status().refused, 1);
            assert_eq!(bench.stored.messages.len(), 1);
            bench.power_off_for(secs(1));
            let b = bench.connect5("b", KEEP_SESSION, &[session_expiry(NEVER)]);
            bench.expect(b, [dup(publish("t", "2", qos, 2))]);
        }
    }
}

/// An error for an unknown packet id changes nothing either.
#[test]
fn pubrec_error_after_a_success_changes_nothing() {
    let mut bench = TestBench::new();
    let b = bench.connect5("b", CLEAN, &[session_expiry(NEVER)]);
    bench.subscribe(b, "t", Q2);
    let a = bench.connect5("a", CLEAN, &[]);
    bench.publish(a, publish("t", "1", Q2, 1));
    bench.send(b, pubrec(1));
    bench.expect(b, [publish("t", "1", Q2, 1), pubrel(1)]);
    for number in [1, 7] {
        bench.send(b, with_reason(pubrec(number), Reason::UnspecifiedError));
        bench.expect(b, []);
    }
    bench.cut(b);
    let b = bench.connect5("b", KEEP_SESSION, &[session_expiry(NEVER)]);
    bench.expect(b, [pubrel(1)]);
    bench.send(b, pubcomp(1));
    assert_eq!(bench.broker.status().refused, 0);
    assert!(bench.stored.messages.is_empty());
}

/// MQTT 3.1.1 has no error code for this, so the connection is closed.
#[test]
fn mqtt_5_client_gets_quota_exceeded_while_the_store_fails() {
    for (qos, answer) in [(Q1, puback(1)), (Q2, pubrec(1))] {
        let mut bench = TestBench::new();
        let b = bench.connect5("b", CLEAN, &[session_expiry(NEVER)]);
        bench.subscribe(b, "t", Q2);
        let a = bench.connect5("a", CLEAN, &[]);
        let v311_client = bench.connect("old", CLEAN);
        bench.hold_commits();
        bench.send(b, subscribe(1, &[("u", Q1)]));
        bench.store_fails();
        for _ in 0..50 {
            bench.send(a, publish("t", "x", qos, 1));
            let sent = bench.take_sent(a);
            let [Packet::PubAck(ack) | Packet::PubRec(ack)] = sent.as_slice() else {
                panic!("{sent:?}")
            };
            assert_eq!(ack.reason, Reason::QuotaExceeded);
            assert!(ack.properties.reason_string().is_some());
        }
        assert!(bench.is_open(a));
        assert_eq!(bench.dropped(DropReason::Store), 50);
        bench.send(v311_client, publish("t", "x", qos, 1));
        bench.expect(v311_client, []);
        bench.expect_closed(v311_client, "the store");
        // QoS 0 needs no store.
        bench.send(a, publish("u", "0", Q0, 0));
        bench.send(a, publish("t", "0", Q0, 0));
        bench.expect(b, []);
        // When the store works again, earlier packets are answered.
        bench.commit();
        let zero = |topic| publish(topic, "0", Q0, 0);
        bench.expect(b, [suback(1, &[Some(Q1)]), zero("u"), zero("t")]);
        bench.send(a, publish("t", "y", qos, 1));
        bench.commit();
        bench.expect(b, [publish("t", "y", qos, 1)]);
        bench.expect(a, [answer.clone()]);
    }
}

/// The store fails between the two. The message is delivered once.
#[test]
fn repeat_is_answered_when_the_first_message_is_durable() {
    let mut bench = TestBench::new();
    let b = bench.connect5("b", CLEAN, &[session_expiry(NEVER)]);
    bench.subscribe(b, "t", Q2);
    let a = bench.connect5("a", CLEAN, &[session_expiry(NEVER)]);
    bench.hold_commits();
    bench.send(a, publish("t", "x", Q2, 1));
    bench.store_fails();
    bench.send(a, dup(publish("t", "x", Q2, 1)));
    bench.expect(a, []);
    // Another message is refused, after the answers to the earlier ones.
    bench.send(a, publish("t", "y", Q2, 2));
    bench.expect(a, []);
    bench.commit();
    let sent = bench.take_sent(a);
    assert_eq!(sent[..2], [pubrec(1), pubrec(1)]);
    let quota = Reason::QuotaExceeded;
    let refused = |packet: &Packet| matches!(packet, Packet::PubRec(ack) if ack.reason == quota);
    assert!(sent.len() == 3 && refused(&sent[2]), "{sent:?}");
    assert_eq!(bench.take_payloads(b), ["x"]);
    bench.send(a, pubrel(1));
    bench.commit();
    bench.expect(a, [pubcomp(1)]);
}

#[test]
fn repeat_of_a_durable_message_is_answered_while_the_store_fails() {
    let mut bench = TestBench::new();
    let a = bench.connect5("a", CLEAN, &[session_expiry(NEVER)]);
    bench.send(a, publish("t", "x", Q2, 1));
    bench.take_sent(a);
    bench.hold_commits();
    bench.send(a, Packet::PingReq);
    bench.store_fails();
    bench.take_sent(a);
    bench.send(a, dup(publish("t", "x", Q2, 1)));
    bench.expect(a, [pubrec(1)]);
}

/// CONNACK and DISCONNECT may still have them. [MQTT-3.1.2-29]
#[test]
fn request_problem_information_0_disables_reason_strings() {
    for (wanted, has_text) in [(None, true), (Some(1), true), (Some(0), false)] {
        let properties: Vec<_> =
            wanted.map(Property::RequestProblemInformation).into_iter().collect();
        let mut bench = TestBench::new();
        let a = bench.connect5("a", CLEAN, &properties);
        bench.store_fails();
        for (qos, id) in [(Q1, 1), (Q2, 2)] {
            bench.send(a, publish("t", "x", qos, id));
            let sent = bench.take_sent(a);
            let [Packet::PubAck(ack) | Packet::PubRec(ack)] = sent.as_slice() else {
                panic!("{sent:?}")
            };
            assert_eq!(ack.reason, Reason::QuotaExceeded);
            assert_eq!(!ack.properties.is_empty(), has_text, "{wanted:?}");
        }
    }
}
