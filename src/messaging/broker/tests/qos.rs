//! The handshakes of QoS 1 and 2 in both directions. [MQTT 3.1.1, sections 4.3 and 4.4]

use super::test_bench::*;

/// A broker, the publisher `a`, and the subscriber `b` of `t`. Both have persistent sessions.
fn publisher_and_subscriber() -> (TestBench, ConnId, ConnId) {
    let mut bench = TestBench::new();
    let publisher = bench.connect("a", KEEP_SESSION);
    let subscriber = bench.connect("b", KEEP_SESSION);
    bench.subscribe(subscriber, "t", Q2);
    (bench, publisher, subscriber)
}

/// [MQTT-4.3.3-2]
#[test]
fn qos_2_repeat_before_pubrel_is_not_delivered() {
    let (mut bench, publisher, subscriber) = publisher_and_subscriber();
    for packet in
        [publish("t", "1", Q2, 5), dup(publish("t", "1", Q2, 5)), publish("t", "1", Q2, 5)]
    {
        bench.send(publisher, packet);
        bench.expect(publisher, [pubrec(5)]);
    }
    bench.expect(subscriber, [publish("t", "1", Q2, 1)]);
    bench.send(publisher, pubrel(5));
    bench.expect(publisher, [pubcomp(5)]);
    bench.send(publisher, publish("t", "1", Q2, 5));
    bench.expect(subscriber, [publish("t", "1", Q2, 2)]);
}

#[test]
fn qos_2_repeat_is_recognized_after_a_reconnect_and_a_power_failure() {
    for (has_dup, restart) in [(true, false), (false, false), (true, true), (false, true)] {
        let (mut bench, publisher, subscriber) = publisher_and_subscriber();
        bench.send(publisher, publish("t", "1", Q2, 5));
        bench.expect(subscriber, [publish("t", "1", Q2, 1)]);
        if restart {
            bench.power_cycle(|_| {});
        } else {
            bench.cut(publisher);
        }
        let publisher = bench.connect("a", KEEP_SESSION);
        let repeat = publish("t", "1", Q2, 5);
        bench.send(publisher, if has_dup { dup(repeat) } else { repeat });
        bench.expect(publisher, [pubrec(5)]);
        let subscriber = bench.connect("b", KEEP_SESSION);
        bench.expect(subscriber, [dup(publish("t", "1", Q2, 1))]);
    }
}

/// A client that lost its state counts packet ids from 1 again.
#[test]
fn used_packet_id_with_other_content_is_a_new_message() {
    let (mut bench, publisher, subscriber) = publisher_and_subscriber();
    bench.send(publisher, publish("t", "1", Q2, 1));
    bench.cut(publisher);
    let publisher = bench.connect("a", KEEP_SESSION);
    bench.send(publisher, publish("t", "2", Q2, 1));
    bench.expect(subscriber, [publish("t", "1", Q2, 1), publish("t", "2", Q2, 2)]);
}

/// A client that lost its state may use an unfinished packet id again, by chance with the same
/// content. This is not a repeat: the client would have repeated the old message before any new one.
/// [MQTT-4.4.0-1]
#[test]
fn new_message_is_delivered_under_an_unfinished_packet_id() {
    let (mut bench, publisher, subscriber) = publisher_and_subscriber();
    bench.publish(publisher, publish("t", "OK", Q2, 1));
    bench.send(publisher, publish("t", "KO", Q2, 2));
    bench.cut(publisher);
    bench.take_sent(subscriber);
    let publisher = bench.connect("a", KEEP_SESSION);
    bench.publish(publisher, publish("t", "OK", Q2, 1));
    bench.publish(publisher, publish("t", "KO", Q2, 2));
    bench.expect(subscriber, [publish("t", "OK", Q2, 3), publish("t", "KO", Q2, 4)]);
    // A real repeat has the DUP flag, however late it comes.
    bench.send(publisher, publish("t", "KO", Q2, 3));
    bench.cut(publisher);
    let publisher = bench.connect("a", KEEP_SESSION);
    bench.publish(publisher, publish("t", "OK", Q2, 4));
    bench.take_sent(subscriber);
    bench.send(publisher, dup(publish("t", "KO", Q2, 3)));
    bench.expect(subscriber, []);
}

/// [MQTT-4.3.3-1, MQTT-4.4.0-1]
#[test]
fn delivery_continues_at_the_same_stage_after_a_reconnect() {
    for restart in [false, true] {
        let (mut bench, publisher, subscriber) = publisher_and_subscriber();
        bench.publish(publisher, publish("t", "1", Q2, 1));
        bench.publish(publisher, publish("t", "2", Q2, 2));
        bench.expect(subscriber, [publish("t", "1", Q2, 1), publish("t", "2", Q2, 2)]);
        bench.send(subscriber, pubrec(1));
        bench.expect(subscriber, [pubrel(1)]);
        if restart {
            bench.power_cycle(|_| {});
        } else {
            bench.cut(subscriber);
        }
        let subscriber = bench.send_connect(connect("b", KEEP_SESSION));
        let present = connack(SESSION_PRESENT, Reason::Success);
        bench.expect(subscriber, [present, pubrel(1), dup(publish("t", "2", Q2, 2))]);
        for number in [1, 2] {
            bench.send(subscriber, pubrec(number));
            bench.expect(subscriber, [pubrel(number)]);
            bench.send(subscriber, pubcomp(number));
        }
        assert!(bench.stored.messages.is_empty());
        assert!(bench.stored.sessions.values().all(|session| session.deliveries.is_empty()));
    }
}

/// Later packets wait too, so that the order stays. [MQTT-4.6.0]
#[test]
fn answers_wait_until_their_changes_are_durable() {
    let (mut bench, publisher, subscriber) = publisher_and_subscriber();
    bench.hold_commits();
    bench.send(publisher, publish("t", "1", Q2, 1));
    bench.send(publisher, Packet::PingReq);
    bench.send(subscriber, subscribe(3, &[("u", Q0)]));
    bench.expect(publisher, []);
    bench.expect(subscriber, []);
    bench.commit();
    bench.expect(publisher, [pubrec(1), Packet::PingResp]);
    bench.expect(subscriber, [publish("t", "1", Q2, 1), suback(3, &[Some(Q0)])]);
    bench.send(publisher, pubrel(1));
    bench.send(subscriber, pubrec(1));
    let c = bench.send_connect(connect("c", KEEP_SESSION));
    for conn in [publisher, subscriber, c] {
        bench.expect(conn, []);
    }
    // A repeated PUBREL changes nothing, but waits for the commit of the first one.
    bench.send(publisher, pubrel(1));
    bench.expect(publisher, []);
    bench.commit();
    bench.expect(publisher, [pubcomp(1), pubcomp(1)]);
    bench.expect(subscriber, [pubrel(1)]);
    bench.expect(c, [connack(NO_SESSION, Reason::Success)]);
}

/// It does not end the delivery.
#[test]
fn acknowledgement_for_another_qos_closes_the_connection() {
    let check = |sent: QoS, answer: Packet, closes: bool| {
        let mut bench = TestBench::new();
        let publisher = bench.connect("a", CLEAN);
        let subscriber = bench.connect("b", KEEP_SESSION);
        bench.subscribe(subscriber, "t", Q2);
        bench.publish(publisher, publish("t", "x", sent, 7));
        bench.expect(subscriber, [publish("t", "x", sent, 1)]);
        bench.send(subscriber, answer);
        assert_eq!(bench.is_open(subscriber), !closes, "{sent}");
        assert!(bench.is_open(publisher));
        if closes {
            let subscriber = bench.connect("b", KEEP_SESSION);
            bench.expect(subscriber, [dup(publish("t", "x", sent, 1))]);
        }
    };
    // Columns: the QoS of packet 1, the subscriber's answer, and whether the broker closes.
    check(Q2, puback(1), true);
    check(Q1, pubrec(1), true);
    check(Q1, pubcomp(1), true);
    check(Q1, puback(1), false);
    check(Q2, pubrec(1), false);
    check(Q2, puback(2), false);
    check(Q1, pubrec(2), false);
}
