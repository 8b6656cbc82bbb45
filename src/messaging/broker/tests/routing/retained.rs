//! Tests retained messages. [MQTT 3.1.1, section 3.3.1.3]

use crate::broker::tests::test_bench::*;

/// What a new subscriber to `#` gets after these packets and a restart.
fn retained_after(published: &[Packet]) -> Vec<Packet> {
    let mut bench = TestBench::new();
    let a = bench.connect("a", CLEAN);
    for packet in published {
        bench.publish(a, packet.clone());
    }
    let stored: Vec<_> = bench.stored.retained.keys().map(ToString::to_string).collect();
    bench.power_cycle(|_| {});
    let b = bench.connect("b", CLEAN);
    bench.subscribe(b, "#", Q0);
    let sent = bench.take_sent(b);
    assert_eq!(sent.len(), stored.len());
    sent
}

#[test]
fn retained_message_can_be_set_replaced_and_cleared() {
    let x = || retain(publish("t", "x", Q2, 1));
    assert_eq!(retained_after(&[x()]), [retain(publish("t", "x", Q0, 0))]); // [MQTT-3.3.1-5, -8]
    assert_eq!(
        retained_after(&[x(), retain(publish("t", "y", Q0, 0))]),
        [retain(publish("t", "y", Q0, 0))]
    );
    assert_eq!(retained_after(&[x(), retain(publish("t", "", Q0, 0))]), []); // [MQTT-3.3.1-10, -11]
    // [MQTT-3.3.1-12]: a message without the flag changes nothing.
    assert_eq!(retained_after(&[x(), publish("t", "", Q2, 1)]), [retain(publish("t", "x", Q0, 0))]);
    assert_eq!(
        retained_after(&[x(), publish("t", "y", Q2, 1)]),
        [retain(publish("t", "x", Q0, 0))]
    );
    assert_eq!(retained_after(&[publish("t", "y", Q2, 1)]), []);
    assert_eq!(retained_after(&[retain(publish("t", "", Q2, 1))]), []);
}

/// [MQTT-3.3.1-6, MQTT-3.8.4-3], also in a resumed session.
#[test]
fn every_subscribe_is_answered_with_retained_messages() {
    let mut bench = TestBench::new();
    let a = bench.connect("a", CLEAN);
    let b = bench.connect("b", KEEP_SESSION);
    bench.publish(a, retain(publish("t", "x", Q1, 1)));
    for number in 1..=2 {
        bench.subscribe(b, "t", Q1);
        bench.expect(b, [retain(publish("t", "x", Q1, number))]);
        bench.send(b, puback(number));
    }
    bench.cut(b);
    let b = bench.send_connect(connect("b", KEEP_SESSION));
    bench.expect(b, [connack(SESSION_PRESENT, Reason::Success)]);
    bench.subscribe(b, "t", Q2);
    bench.expect(b, [retain(publish("t", "x", Q1, 3))]);
}

/// Brokers publish them again at each start. The count of retained messages leaves them out.
#[test]
fn sys_messages_are_not_stored() {
    let mut bench = TestBench::new();
    let a = bench.connect("a", CLEAN);
    let state = "$SYS/broker/connection/far/state";
    bench.publish(a, retain(publish(state, "1", Q1, 1)));
    bench.subscribe(a, "$SYS/#", Q0);
    bench.expect(a, [retain(publish(state, "1", Q0, 0))]);
    assert_eq!(bench.broker.status().retained, 0);
    assert!(bench.stored.retained.is_empty() && bench.stored.messages.is_empty());
}

/// The bridge bit in CONNECT asks for no echo. A retained message of the bridge itself would be an
/// echo, and an old one would overwrite newer state that the bridge has not sent yet.
#[test]
fn remote_bridge_does_not_get_its_own_messages() {
    let mut bench = TestBench::new();
    let far = bench.send_connect(Connect { bridge: true, ..connect("far", KEEP_SESSION) });
    let a = bench.connect("a", CLEAN);
    bench.publish(far, retain(publish("t/far", "1", Q1, 1)));
    bench.publish(a, retain(publish("t/a", "2", Q1, 1)));
    bench.take_sent(far);
    for number in 1..=2 {
        bench.subscribe(far, "t/#", Q1);
        bench.expect(far, [retain(publish("t/a", "2", Q1, number))]);
    }
    bench.subscribe(a, "t/far", Q0);
    bench.expect(a, [retain(publish("t/far", "1", Q0, 0))]);
    // The same for new messages, which keep their retain flag.
    bench.publish(far, retain(publish("t/far", "3", Q1, 9)));
    bench.publish(a, retain(publish("t/a", "4", Q1, 9)));
    bench.expect(far, [retain(publish("t/a", "4", Q1, 3))]);
}
