//! Receive Maximum: how many messages may be in flight, in both directions. [MQTT 5.0, section 4.9]

use crate::broker::tests::test_bench::*;

fn receive_maximum(count: u16) -> Property<'static> {
    Property::ReceiveMaximum(count)
}

/// A subscriber with this Receive Maximum, and messages 1 to `count` for it.
fn flooded(client_max: Option<u16>, broker_max: u16, qos: QoS, count: u16) -> (TestBench, ConnId) {
    let mut bench = TestBench::with(|settings| settings.limits.max_inflight_messages = broker_max);
    let properties: Vec<_> =
        client_max.map(receive_maximum).into_iter().chain([session_expiry(NEVER)]).collect();
    let b = bench.connect5("b", true, &properties);
    bench.subscribe(b, "t", Q2);
    publish_numbers(&mut bench, qos, 1..=count);
    (bench, b)
}

fn publish_numbers(bench: &mut TestBench, qos: QoS, numbers: impl IntoIterator<Item = u16>) {
    let a = bench.connect("a", true);
    for number in numbers {
        bench.publish(a, publish("t", &number.to_string(), qos, number));
    }
}

/// A smaller `max_inflight_messages` has priority. [MQTT-3.3.4-9]
#[test]
fn broker_respects_the_receive_maximum_of_the_client() {
    let check = |client_max: Option<u16>, broker_max: u16, expected: usize| {
        for qos in [Q1, Q2] {
            let (mut bench, b) = flooded(client_max, broker_max, qos, 50);
            assert_eq!(bench.take_sent(b).len(), expected, "{client_max:?}, {broker_max}, {qos}");
        }
    };
    check(None, 20, 20);
    check(None, 0, 50);
    check(Some(1), 20, 1);
    check(Some(7), 20, 7);
    check(Some(7), 3, 3);
    check(Some(7), 0, 7);
    check(Some(u16::MAX), 20, 20);
}

/// PUBACK, PUBCOMP or a PUBREC with an error end it.
#[test]
fn end_of_a_handshake_allows_the_next_message() {
    let (mut bench, b) = flooded(Some(1), 20, Q1, 2);
    bench.expect(b, [publish("t", "1", Q1, 1)]);
    bench.send(b, puback(1));
    bench.expect(b, [publish("t", "2", Q1, 2)]);
    let (mut bench, b) = flooded(Some(1), 20, Q2, 3);
    bench.expect(b, [publish("t", "1", Q2, 1)]);
    bench.send(b, pubrec(1));
    bench.expect(b, [pubrel(1)]);
    bench.send(b, pubcomp(1));
    bench.expect(b, [publish("t", "2", Q2, 2)]);
    bench.send(b, with_reason(pubrec(2), Reason::UnspecifiedError));
    bench.expect(b, [publish("t", "3", Q2, 3)]);
}

/// Messages that were in flight are sent again in order, before new ones.
#[test]
fn resumed_session_respects_the_receive_maximum_of_the_new_connection() {
    for restart in [false, true] {
        let (mut bench, b) = flooded(None, 20, Q1, 3);
        assert_eq!(bench.take_sent(b).len(), 3);
        bench.cut(b);
        publish_numbers(&mut bench, Q1, 4..=4);
        if restart {
            bench.power_off_for(secs(1));
        }
        let b = bench.connect5("b", false, &[session_expiry(NEVER), receive_maximum(1)]);
        publish_numbers(&mut bench, Q1, 5..=5);
        for number in 1..=5 {
            let packet = publish("t", &number.to_string(), Q1, number);
            bench.expect(b, [if number <= 3 { dup(packet) } else { packet }]);
            bench.send(b, puback(number));
        }
        bench.expect(b, []);
    }
}

/// [MQTT-3.3.4-10]
#[test]
fn pubrel_does_not_wait_for_receive_maximum() {
    // Which of four messages have a PUBREC, and what is sent at once when the session resumes.
    let check = |received: &[u16], expected: &[Packet]| {
        let (mut bench, b) = flooded(None, 20, Q2, 4);
        for number in received {
            bench.send(b, pubrec(*number));
        }
        bench.take_sent(b);
        bench.cut(b);
        let b = bench.connect5("b", false, &[session_expiry(NEVER), receive_maximum(1)]);
        assert_eq!(bench.take_sent(b), expected, "{received:?}");
        // All handshakes are completed, with at most one open PUBLISH at a time.
        let mut open = 0;
        let mut done = 0;
        let mut packets = expected.to_vec();
        while !packets.is_empty() {
            for packet in std::mem::take(&mut packets) {
                match packet {
                    Packet::Publish(publish) => {
                        open += 1;
                        assert_eq!(open, 1, "{received:?}");
                        bench.send(b, Packet::PubRec(publish.packet_id.expect("QoS 2").into()));
                    }
                    Packet::PubRel(ack) => {
                        open -= i32::from(!received.contains(&ack.id.get()));
                        done += 1;
                        bench.send(b, Packet::PubComp(ack.id.into()));
                    }
                    other => panic!("{other:?}"),
                }
                packets.extend(bench.take_sent(b));
            }
        }
        assert_eq!(done, 4, "{received:?}");
        assert!(bench.stored.messages.is_empty());
    };
    let first = dup(publish("t", "1", Q2, 1));
    check(&[], std::slice::from_ref(&first));
    check(&[1, 2], &[pubrel(1), pubrel(2)]);
    check(&[1, 2, 3, 4], &[pubrel(1), pubrel(2), pubrel(3), pubrel(4)]);
    check(&[2, 3], &[first.clone(), pubrel(2), pubrel(3)]);
    check(&[3], &[first.clone(), pubrel(3)]);
    check(&[3, 4], &[first, pubrel(3), pubrel(4)]);
}

/// [MQTT-3.3.4-9]
#[test]
fn client_that_exceeds_the_receive_maximum_is_disconnected() {
    let mut bench = TestBench::with(|settings| settings.limits.max_inflight_messages = 2);
    let a = bench.send_connect(connect5("a", true, &[]));
    assert_eq!(bench.take_connack(a).properties.receive_maximum(), Some(2));
    bench.send(a, publish("t", "1", Q2, 1));
    bench.send(a, publish("t", "2", Q2, 2));
    bench.take_sent(a);
    // A completed handshake does not count.
    bench.send(a, pubrel(1));
    bench.send(a, publish("t", "3", Q2, 3));
    assert!(bench.is_open(a));
    bench.send(a, publish("t", "4", Q2, 4));
    bench.expect_disconnect(a, Reason::ReceiveMaximumExceeded);
}

/// The PUBACK waits for the store.
#[test]
fn qos_1_messages_count_until_their_puback_is_sent() {
    let mut bench = TestBench::with(|settings| settings.limits.max_inflight_messages = 2);
    let b = bench.connect5("b", true, &[session_expiry(NEVER)]);
    bench.subscribe(b, "t", Q1);
    for (level, expected) in [(ProtocolLevel::V5, false), (ProtocolLevel::V311, true)] {
        let a = bench.send_connect(Connect { level, ..connect("a", true) });
        bench.expect_accepted(a);
        bench.hold_commits();
        for number in 1..=3 {
            bench.send(a, publish("t", "x", Q1, number));
        }
        assert_eq!(bench.is_open(a), expected);
        if !expected {
            bench.expect_disconnect(a, Reason::ReceiveMaximumExceeded);
        }
        bench.commit();
        bench.commit();
    }
}

#[test]
fn answered_and_refused_messages_do_not_count_for_receive_maximum() {
    let mut bench = TestBench::with(|settings| settings.limits.max_inflight_messages = 1);
    let a = bench.connect5("a", true, &[]);
    for number in 1..=5 {
        bench.send(a, publish("$SYS/x", "x", Q2, number));
        bench.expect(a, [with_reason(pubrec(number), Reason::NotAuthorized)]);
        bench.send(a, publish("t", "x", Q1, number));
        bench.expect(a, [with_reason(puback(number), Reason::NoMatchingSubscribers)]);
    }
    assert!(bench.is_open(a));
}
