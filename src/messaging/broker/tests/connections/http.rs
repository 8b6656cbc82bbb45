//! Tests the [MQTT clients that stand for HTTP requests](crate::broker::connections::http), and
//! what they learn about a message to `$bridge/NAME/TOPIC`.

use std::assert_matches;

use crate::broker::connections::http::{INTERNAL, PROPERTY, bridge_topic};
use crate::broker::tests::test_bench::*;

/// A broker whose bridge has no rule for the tests' topics, and a client whose CONNECT has
/// `PROPERTY`, the mark of an HTTP request.
fn bench(change: impl FnOnce(&mut Settings)) -> (TestBench, ConnId) {
    let mut bench = TestBench::with(|settings| {
        settings.bridges = vec![bridge(&[("other", Direction::Out, Q0, "", "")])];
        settings.trace = true;
        change(settings);
    });
    let client = bench.connect5("http", CLEAN, &[PROPERTY]);
    (bench, client)
}

/// The topic by which a client sends to `name` at the remote broker of the test bridge.
fn topic_via_bridge(name: &str) -> String {
    bridge_topic(&bridge(&[]).name, name)
}

#[test]
fn the_acknowledgement_waits_for_the_remote_broker() {
    let (mut bench, client) = bench(|_| {});
    bench.send(client, retain(publish(&topic_via_bridge("a/b"), "x", Q1, 1)));
    bench.expect(client, []);
    let link = bench.connect_bridge(NO_SESSION);
    assert_eq!(bench.take_bridge_sent(link), [retain(publish("a/b", "x", Q1, 1))]);
    bench.expect(client, []);
    bench.send(link, puback(1));
    bench.expect(client, [puback(1)]);
    assert_eq!(bench.broker.status().retained, 0, "it is a message of the remote broker only");
}

#[test]
fn with_qos_2_the_remote_broker_has_it_after_pubcomp() {
    let (mut bench, client) = bench(|_| {});
    let link = bench.connect_bridge(NO_SESSION);
    bench.take_bridge_sent(link);
    bench.send(client, publish(&topic_via_bridge("a"), "x", Q2, 1));
    bench.send(link, pubrec(1));
    bench.expect(client, []);
    bench.send(link, pubcomp(1));
    bench.expect(client, [pubrec(1)]);
}

/// The client has given up, but the message still arrives.
#[test]
fn the_message_crosses_after_its_publisher_has_gone() {
    let (mut bench, client) = bench(|_| {});
    bench.send(client, publish(&topic_via_bridge("a"), "x", Q1, 1));
    bench.cut(client);
    bench.power_cycle(|_| {});
    let link = bench.connect_bridge(NO_SESSION);
    assert_eq!(bench.take_bridge_sent(link), [publish("a", "x", Q1, 1)]);
    bench.send(link, puback(1));
}

#[test]
fn a_message_that_the_bridge_cannot_take_is_refused() {
    let refused = |reason| Packet::PubAck(Ack::with_reason(id(1), reason));
    let (mut full, client) = bench(|settings| settings.limits.max_queued_for_bridge = 1);
    let other = full.connect5("http2", CLEAN, &[PROPERTY]);
    full.send(other, publish(&topic_via_bridge("a"), "1", Q1, 1));
    full.send(client, publish(&topic_via_bridge("a"), "2", Q1, 1));
    full.expect(client, [refused(Reason::QuotaExceeded)]);
    let (mut clean, client) = bench(|settings| settings.bridges[0].local_cleansession = true);
    clean.send(client, publish(&topic_via_bridge("a"), "1", Q1, 1));
    clean.expect(client, [refused(Reason::ImplementationSpecificError)]);
    clean.send(client, publish(&bridge_topic("unknown", "a"), "1", Q1, 1));
    clean.expect(client, [refused(Reason::NoMatchingSubscribers)]);
}

#[test]
fn a_message_that_the_remote_broker_refuses_is_refused() {
    let (mut bench, client) = bench(|settings| settings.bridges[0].level = ProtocolLevel::V5);
    let link = bench.connect_bridge(NO_SESSION);
    bench.take_bridge_sent(link);
    bench.send(client, publish(&topic_via_bridge("a"), "x", Q1, 1));
    bench.send(link, Packet::PubAck(Ack::with_reason(id(1), Reason::NotAuthorized)));
    bench.expect(client, [Packet::PubAck(Ack::with_reason(id(1), Reason::QuotaExceeded))]);
}

/// To other clients, these are topics as all others.
#[test]
fn only_some_clients_can_name_a_bridge() {
    let (mut bench, _) = bench(|_| {});
    let link = bench.connect_bridge(NO_SESSION);
    bench.take_bridge_sent(link);
    let plain = bench.connect("plain", CLEAN);
    bench.send(plain, publish(&topic_via_bridge("a"), "x", Q1, 1));
    bench.expect(plain, [puback(1)]);
    assert_eq!(bench.take_bridge_sent(link), []);
}

/// QoS 0 has no acknowledgement that could say so.
#[test]
fn a_refused_message_of_qos_0_ends_the_connection() {
    let (mut bench, client) = bench(|_| {});
    bench.send(client, publish(&topic_via_bridge("a"), "x", Q0, 0));
    bench.expect_disconnect(client, Reason::ImplementationSpecificError);
}

/// A copy that a full queue refuses is lost, so the request must not succeed.
#[test]
fn a_message_that_a_full_queue_refuses_is_refused() {
    let (mut bench, client) = bench(|settings| {
        settings.bridges = vec![bridge(&[("t", Direction::Out, Q1, "", "")])];
        settings.limits.max_queued_for_bridge = 1;
    });
    bench.send(client, publish("t", "1", Q1, 1));
    bench.expect(client, [puback(1)]);
    bench.send(client, publish("t", "2", Q1, 2));
    let answer = bench.take_sent(client);
    assert_matches!(&answer[..], [Packet::PubAck(ack)] if ack.reason == Reason::QuotaExceeded);
}

#[test]
fn the_longer_name_of_two_bridges_is_meant() {
    let named = |name: &str| BridgeSettings { name: name.to_owned(), ..bridge(&[]) };
    let (mut bench, client) = bench(|settings| {
        let other = ClientId::new("other");
        let second = BridgeSettings { local_clientid: other, ..named("a/b") };
        settings.bridges = vec![named("a"), second];
    });
    bench.send(client, publish(&bridge_topic("a/b", "t"), "x", Q1, 1));
    let queued =
        bench.broker.status().bridges.iter().map(|bridge| bridge.queued).collect::<Vec<_>>();
    assert_eq!(queued, [0, 1]);
}

/// Gives the broker a bridge whose rule forwards the topic `t`.
fn forward_t(settings: &mut Settings) {
    settings.bridges = vec![bridge(&[("t", Direction::Out, Q1, "", "")])];
}

#[test]
fn a_message_that_a_bridge_discards_is_refused() {
    let refused = Packet::PubAck(Ack::with_reason(id(1), Reason::ImplementationSpecificError));
    let (mut clean, client) = bench(|settings| {
        forward_t(settings);
        settings.bridges[0].local_cleansession = true;
    });
    clean.send(client, publish("t", "x", Q1, 1));
    clean.expect(client, [refused.clone()]);
    let (mut rule_with_qos_0, client) = bench(|_| {});
    rule_with_qos_0.send(client, publish("other", "x", Q1, 1));
    rule_with_qos_0.expect(client, [refused]);
    let (mut message_with_qos_0, client) = bench(forward_t);
    message_with_qos_0.send(client, publish("t", "x", Q0, 0));
    message_with_qos_0.expect_disconnect(client, Reason::ImplementationSpecificError);
}

#[test]
fn the_acknowledgement_waits_for_a_bridge_whose_queue_is_not_on_disk() {
    for (has_disk, is_clean) in [(false, false), (true, true), (true, false)] {
        let (mut bench, client) = bench(|settings| {
            forward_t(settings);
            settings.persistence = has_disk;
            settings.bridges[0].local_cleansession = is_clean;
        });
        let link = bench.connect_bridge(NO_SESSION);
        let reader = bench.connect("reader", CLEAN);
        bench.subscribe(reader, "t", Q1);
        bench.send(client, publish("t", "x", Q1, 1));
        bench.send(reader, puback(1));
        if has_disk && !is_clean {
            bench.expect(client, [puback(1)]);
            continue;
        }
        bench.expect(client, []);
        bench.send(link, puback(1));
        bench.expect(client, [puback(1)]);
    }
}

#[test]
fn a_message_that_ends_with_the_connection_of_a_clean_bridge_is_refused() {
    let (mut bench, client) = bench(|settings| {
        forward_t(settings);
        settings.bridges[0].local_cleansession = true;
    });
    let link = bench.connect_bridge(NO_SESSION);
    bench.send(client, publish("t", "x", Q1, 1));
    bench.cut(link);
    bench.expect(client, [Packet::PubAck(Ack::with_reason(id(1), Reason::QuotaExceeded))]);
}

#[test]
fn an_internal_message_crosses_no_bridge_even_as_a_retained_one_after_a_restart() {
    let (mut bench, client) = bench(forward_t);
    let Packet::Publish(mut message) = retain(publish("t", "private", Q1, 1)) else { panic!() };
    message.properties = Properties::of(&[INTERNAL]);
    bench.send(client, Packet::Publish(message));
    bench.expect(client, [puback(1)]);
    bench.power_cycle(|_| {});
    assert_eq!(bench.broker.status().retained, 1);
    let link = bench.connect_bridge(NO_SESSION);
    assert_eq!(bench.take_bridge_sent(link), []);
}
