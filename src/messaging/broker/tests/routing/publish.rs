//! PUBLISH: which clients get a message, and with which QoS. [MQTT 3.1.1, section 3.3]

use crate::broker::event::DropReason;
use crate::broker::tests::test_bench::*;

/// [MQTT-3.8.4-6]
#[test]
fn delivery_has_the_lower_qos_of_publish_and_subscription() {
    for published in [Q0, Q1, Q2] {
        for subscribed in [Q0, Q1, Q2] {
            let mut bench = TestBench::new();
            let a = bench.connect("a", CLEAN);
            let b = bench.connect("b", CLEAN);
            bench.subscribe(b, "t/+", subscribed);
            bench.publish(a, publish("t/x", "1", published, u16::from(published > Q0)));
            let qos = published.min(subscribed);
            bench.expect(b, [publish("t/x", "1", qos, u16::from(qos > Q0))]);
        }
    }
}

#[test]
fn upgrade_outgoing_qos_uses_the_qos_of_the_subscription() {
    let mut bench = TestBench::with(|settings| settings.limits.upgrade_outgoing_qos = true);
    let a = bench.connect("a", CLEAN);
    let b = bench.connect("b", CLEAN);
    bench.subscribe(b, "t", Q2);
    bench.publish(a, publish("t", "1", Q0, 0));
    bench.expect(b, [publish("t", "1", Q2, 1)]);
}

/// The QoS of a rule is a maximum, whatever `upgrade_outgoing_qos` says.
#[test]
fn upgrade_outgoing_qos_holds_for_bridges() {
    let mut bench = TestBench::with(|settings| {
        settings.limits.upgrade_outgoing_qos = true;
        settings.bridges = vec![bridge(&[("#", Direction::Out, Q2, "", "")])];
    });
    let link = bench.connect_bridge(NO_SESSION);
    bench.take_bridge_sent(link);
    let a = bench.connect("a", CLEAN);
    bench.publish(a, publish("t", "1", Q0, 0));
    assert_eq!(bench.take_bridge_sent(link), [publish("t", "1", Q2, 1)]);
}

/// [MQTT 3.1.1, section 4.7.2]: they are acknowledged, as in mosquitto, and not delivered.
#[test]
fn clients_cannot_publish_sys_messages() {
    let mut bench = TestBench::new();
    let a = bench.connect("a", CLEAN);
    let b = bench.connect("b", CLEAN);
    bench.subscribe(b, "$SYS/#", Q0);
    for topic in ["$SYS", "$SYS/broker/uptime", "$SYS/broker/connection/x/y/state"] {
        bench.send(a, publish(topic, "1", Q1, 1));
        bench.expect(a, [puback(1)]);
        bench.expect(b, []);
    }
    let is_refused =
        |event: &Event| matches!(event, Event::Dropped { reason: DropReason::ReservedTopic, .. });
    assert_eq!(bench.events.iter().filter(|event| is_refused(event)).count(), 3);
    let topic = Topic::parse("$SYS/broker/version").expect("a topic");
    let will = Some(Message::new(topic, "mine", Q0, true).into());
    let c = bench.send_connect(Connect { will, ..connect("c", CLEAN) });
    bench.cut(c);
    bench.expect(b, []);
}
