//! Tests Receive Maximum in both directions. [MQTT 5.0, section 4.9]

use crate::broker::tests::test_bench::*;

fn receive_maximum(count: u16) -> Property<'static> {
    Property::ReceiveMaximum(count)
}

/// A subscriber with this Receive Maximum, and messages 1 to `count` for it.
fn flooded(client_max: Option<u16>, broker_max: u16, qos: QoS, count: u16) -> (TestBench, ConnId) {
    let mut bench = TestBench::with(|settings| settings.limits.max_inflight_messages = broker_max);
    let properties: Vec<_> =
        client_max.map(receive_maximum).into_iter().chain([session_expiry(NEVER)]).collect();
    let subscriber = bench.connect5("b", CLEAN, &properties);
    bench.subscribe(subscriber, "t", Q2);
    publish_numbers(&mut bench, qos, 1..=count);
    (bench, subscriber)
}

fn publish_numbers(bench: &mut TestBench, qos: QoS, numbers: impl IntoIterator<Item = u16>) {
    let publisher = bench.connect("a", CLEAN);
    for number in numbers {
        bench.publish(publisher, publish("t", &number.to_string(), qos, number));
    }
}

/// A smaller `max_inflight_messages` has priority. [MQTT-3.3.4-9]
#[test]
fn broker_respects_the_receive_maximum_of_the_client() {
    let check = |client_max: Option<u16>, broker_max: u16, expected: usize| {
        for qos in [Q1, Q2] {
            let (mut bench, subscriber) = flooded(client_max, broker_max, qos, 50);
            assert_eq!(
                bench.take_sent(subscriber).len(),
                expected,
                "{client_max:?}, {broker_max}, {qos}"
            );
        }
    };
    // Columns: the client's maximum, the broker's (0 for none), and how many of 50 are sent.
    check(None, 20, 20);
    check(None, 0, 50);
    check(Some(1), 20, 1);
    check(Some(7), 20, 7);
    check(Some(7), 3, 3);
    check(Some(7), 0, 7);
    check(Some(u16::MAX), 20, 20);
}

/// A handshake ends with PUBACK, PUBCOMP, or a PUBREC with an error.
#[test]
fn end_of_a_handshake_allows_the_next_message() {
    let (mut bench, subscriber) = flooded(Some(1), 20, Q1, 2);
    bench.expect(subscriber, [publish("t", "1", Q1, 1)]);
    bench.send(subscriber, puback(1));
    bench.expect(subscriber, [publish("t", "2", Q1, 2)]);
    let (mut bench, subscriber) = flooded(Some(1), 20, Q2, 3);
    bench.expect(subscriber, [publish("t", "1", Q2, 1)]);
    bench.send(subscriber, pubrec(1));
    bench.expect(subscriber, [pubrel(1)]);
    bench.send(subscriber, pubcomp(1));
    bench.expect(subscriber, [publish("t", "2", Q2, 2)]);
    bench.send(subscriber, with_reason(pubrec(2), Reason::UnspecifiedError));
    bench.expect(subscriber, [publish("t", "3", Q2, 3)]);
}

/// Messages that were in flight are sent again in order, before new ones.
#[test]
fn resumed_session_respects_the_receive_maximum_of_the_new_connection() {
    for restart in [false, true] {
        let (mut bench, subscriber) = flooded(None, 20, Q1, 3);
        assert_eq!(bench.take_sent(subscriber).len(), 3);
        bench.cut(subscriber);
        publish_numbers(&mut bench, Q1, 4..=4);
        if restart {
            bench.power_off_for(secs(1));
        }
        let subscriber =
            bench.connect5("b", KEEP_SESSION, &[session_expiry(NEVER), receive_maximum(1)]);
        publish_numbers(&mut bench, Q1, 5..=5);
        for number in 1..=5 {
            let packet = publish("t", &number.to_string(), Q1, number);
            bench.expect(subscriber, [if number <= 3 { dup(packet) } else { packet }]);
            bench.send(subscriber, puback(number));
        }
        bench.expect(subscriber, []);
    }
}

/// [MQTT-3.3.4-10]
#[test]
fn pubrel_does_not_wait_for_receive_maximum() {
    // Which of four messages have a PUBREC, and what is sent at once when the session resumes.
    let check = |received: &[u16], expected: &[Packet]| {
        let (mut bench, subscriber) = flooded(None, 20, Q2, 4);
        for number in received {
            bench.send(subscriber, pubrec(*number));
        }
        bench.take_sent(subscriber);
        bench.cut(subscriber);
        let subscriber =
            bench.connect5("b", KEEP_SESSION, &[session_expiry(NEVER), receive_maximum(1)]);
        assert_eq!(bench.take_sent(subscriber), expected, "{received:?}");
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
                        bench.send(
                            subscriber,
                            Packet::PubRec(publish.packet_id.expect("QoS 2").into()),
                        );
                    }
                    Packet::PubRel(ack) => {
                        // A message that had its PUBREC before the cut was never counted as open.
                        open -= i32::from(!received.contains(&ack.id.get()));
                        done += 1;
                        bench.send(subscriber, Packet::PubComp(ack.id.into()));
                    }
                    other => panic!("{other:?}"),
                }
                packets.extend(bench.take_sent(subscriber));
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
    let publisher = bench.send_connect(connect5("a", CLEAN, &[]));
    assert_eq!(bench.take_connack(publisher).properties.receive_maximum(), Some(2));
    bench.send(publisher, publish("t", "1", Q2, 1));
    bench.send(publisher, publish("t", "2", Q2, 2));
    bench.take_sent(publisher);
    // A completed handshake does not count.
    bench.send(publisher, pubrel(1));
    bench.send(publisher, publish("t", "3", Q2, 3));
    assert!(bench.is_open(publisher));
    bench.send(publisher, publish("t", "4", Q2, 4));
    bench.expect_disconnect(publisher, Reason::ReceiveMaximumExceeded);
}

/// paho sends its whole backlog after a reconnection, while the PUBACKs wait for the store.
#[test]
fn qos_1_messages_above_the_receive_maximum_are_acknowledged() {
    let mut bench = TestBench::with(|settings| settings.limits.max_inflight_messages = 2);
    let subscriber = bench.connect5("b", CLEAN, &[session_expiry(NEVER)]);
    bench.subscribe(subscriber, "t", Q1);
    let publisher = bench.connect5("a", CLEAN, &[]);
    bench.hold_commits();
    for number in 1..=3 {
        bench.send(publisher, publish("t", "x", Q1, number));
    }
    bench.commit();
    bench.commit();
    bench.expect(publisher, [1, 2, 3].map(puback));
}

#[test]
fn answered_and_refused_messages_do_not_count_for_receive_maximum() {
    let mut bench = TestBench::with(|settings| settings.limits.max_inflight_messages = 1);
    let publisher = bench.connect5("a", CLEAN, &[]);
    for number in 1..=5 {
        bench.send(publisher, publish("$SYS/x", "x", Q2, number));
        bench.expect(publisher, [with_reason(pubrec(number), Reason::NotAuthorized)]);
        bench.send(publisher, publish("t", "x", Q1, number));
        bench.expect(publisher, [with_reason(puback(number), Reason::NoMatchingSubscribers)]);
    }
    assert!(bench.is_open(publisher));
}
