//! The handshakes of QoS 1 and 2 in both directions. [MQTT 3.1.1, sections 4.3 and 4.4]

use super::test_bench::*;

fn publisher_and_subscriber() -> (TestBench, ConnId, ConnId) {
    let mut bench = TestBench::new();
    let a = bench.connect("a", false);
    let b = bench.connect("b", false);
    bench.subscribe(b, "t", Q2);
    (bench, a, b)
}

/// [MQTT-4.3.3-2]
#[test]
fn qos_2_repeat_before_pubrel_is_not_delivered() {
    let (mut bench, a, b) = publisher_and_subscriber();
    for packet in
        [publish("t", "1", Q2, 5), dup(publish("t", "1", Q2, 5)), publish("t", "1", Q2, 5)]
    {
        bench.send(a, packet);
        bench.expect(a, [pubrec(5)]);
    }
    bench.expect(b, [publish("t", "1", Q2, 1)]);
    bench.send(a, pubrel(5));
    bench.expect(a, [pubcomp(5)]);
    bench.send(a, publish("t", "1", Q2, 5));
    bench.expect(b, [publish("t", "1", Q2, 2)]);
}

#[test]
fn qos_2_repeat_is_recognized_after_a_reconnect_and_a_power_failure() {
    for (has_dup, restart) in [(true, false), (false, false), (true, true), (false, true)] {
        let (mut bench, a, b) = publisher_and_subscriber();
        bench.send(a, publish("t", "1", Q2, 5));
        bench.expect(b, [publish("t", "1", Q2, 1)]);
        if restart {
            bench.power_cycle(|_| {});
        } else {
            bench.cut(a);
        }
        let a = bench.connect("a", false);
        let repeat = publish("t", "1", Q2, 5);
        bench.send(a, if has_dup { dup(repeat) } else { repeat });
        bench.expect(a, [pubrec(5)]);
        let b = bench.connect("b", false);
        bench.expect(b, [dup(publish("t", "1", Q2, 1))]);
    }
}

/// A client that lost its state counts packet ids from 1 again.
#[test]
fn used_packet_id_with_other_content_is_a_new_message() {
    let (mut bench, a, b) = publisher_and_subscriber();
    bench.send(a, publish("t", "1", Q2, 1));
    bench.cut(a);
    let a = bench.connect("a", false);
    bench.send(a, publish("t", "2", Q2, 1));
    bench.expect(b, [publish("t", "1", Q2, 1), publish("t", "2", Q2, 2)]);
}

/// A client that lost its state may use an unfinished packet id again, by chance with the same
/// content. This is no repeat: the client would have repeated the old message before any new one.
/// [MQTT-4.4.0-1]
#[test]
fn new_message_is_delivered_under_an_unfinished_packet_id() {
    let (mut bench, a, b) = publisher_and_subscriber();
    bench.publish(a, publish("t", "OK", Q2, 1));
    bench.send(a, publish("t", "KO", Q2, 2));
    bench.cut(a);
    bench.take_sent(b);
    let a = bench.connect("a", false);
    bench.publish(a, publish("t", "OK", Q2, 1));
    bench.publish(a, publish("t", "KO", Q2, 2));
    bench.expect(b, [publish("t", "OK", Q2, 3), publish("t", "KO", Q2, 4)]);
    // A real repeat has the DUP flag, however late it comes.
    bench.send(a, publish("t", "KO", Q2, 3));
    bench.cut(a);
    let a = bench.connect("a", false);
    bench.publish(a, publish("t", "OK", Q2, 4));
    bench.take_sent(b);
    bench.send(a, dup(publish("t", "KO", Q2, 3)));
    bench.expect(b, []);
}

/// [MQTT-4.3.3-1, MQTT-4.4.0-1]
#[test]
fn delivery_continues_at_the_same_stage_after_a_reconnect() {
    for restart in [false, true] {
        let (mut bench, a, b) = publisher_and_subscriber();
        bench.publish(a, publish("t", "1", Q2, 1));
        bench.publish(a, publish("t", "2", Q2, 2));
        bench.expect(b, [publish("t", "1", Q2, 1), publish("t", "2", Q2, 2)]);
        bench.send(b, pubrec(1));
        bench.expect(b, [pubrel(1)]);
        if restart {
            bench.power_cycle(|_| {});
        } else {
            bench.cut(b);
        }
        let b = bench.send_connect(connect("b", false));
        let present = connack(true, Reason::Success);
        bench.expect(b, [present, pubrel(1), dup(publish("t", "2", Q2, 2))]);
        for number in [1, 2] {
            bench.send(b, pubrec(number));
            bench.expect(b, [pubrel(number)]);
            bench.send(b, pubcomp(number));
        }
        assert!(bench.stored.messages.is_empty());
        assert!(bench.stored.sessions.values().all(|session| session.deliveries.is_empty()));
    }
}

/// Later packets wait too, so that the order stays. [MQTT-4.6.0]
#[test]
fn answers_wait_until_their_changes_are_durable() {
    let (mut bench, a, b) = publisher_and_subscriber();
    bench.hold_commits();
    bench.send(a, publish("t", "1", Q2, 1));
    bench.send(a, Packet::PingReq);
    bench.send(b, subscribe(3, &[("u", Q0)]));
    bench.expect(a, []);
    bench.expect(b, []);
    bench.commit();
    bench.expect(a, [pubrec(1), Packet::PingResp]);
    bench.expect(b, [publish("t", "1", Q2, 1), suback(3, &[Some(Q0)])]);
    bench.send(a, pubrel(1));
    bench.send(b, pubrec(1));
    let c = bench.send_connect(connect("c", false));
    for conn in [a, b, c] {
        bench.expect(conn, []);
    }
    // A repeated PUBREL changes nothing, but waits for the commit of the first one.
    bench.send(a, pubrel(1));
    bench.expect(a, []);
    bench.commit();
    bench.expect(a, [pubcomp(1), pubcomp(1)]);
    bench.expect(b, [pubrel(1)]);
    bench.expect(c, [connack(false, Reason::Success)]);
}

/// It does not end the delivery.
#[test]
fn acknowledgement_for_another_qos_closes_the_connection() {
    let check = |sent: QoS, answer: Packet, closes: bool| {
        let mut bench = TestBench::new();
        let a = bench.connect("a", true);
        let b = bench.connect("b", false);
        bench.subscribe(b, "t", Q2);
        bench.publish(a, publish("t", "x", sent, 7));
        bench.expect(b, [publish("t", "x", sent, 1)]);
        bench.send(b, answer);
        assert_eq!(bench.is_open(b), !closes, "{sent}");
        assert!(bench.is_open(a));
        if closes {
            let b = bench.connect("b", false);
            bench.expect(b, [dup(publish("t", "x", sent, 1))]);
        }
    };
    check(Q2, puback(1), true);
    check(Q1, pubrec(1), true);
    check(Q1, pubcomp(1), true);
    check(Q1, puback(1), false);
    check(Q2, pubrec(1), false);
    check(Q2, puback(2), false);
    check(Q1, pubrec(2), false);
}
