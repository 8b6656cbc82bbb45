//! Tests what a session keeps after its connection has ended.
//! [MQTT 3.1.1, sections 3.1.2.4 and 4.1]

use super::test_bench::*;
use crate::broker::storage::durable::{SessionKind, StoredRole};

/// [MQTT-3.1.2-4 to -6, MQTT-3.2.2-1 to -3]
#[test]
fn session_is_resumed_only_if_neither_connect_is_clean() {
    for (clean_before, clean_now, expected) in
        [(false, false, true), (false, true, false), (true, false, false), (true, true, false)]
    {
        for restart in [false, true] {
            let mut bench = TestBench::new();
            let conn = bench.connect("a", clean_before);
            bench.subscribe(conn, "t", Q1);
            if restart {
                bench.power_cycle(|_| {});
            } else {
                bench.send(conn, disconnect());
            }
            let conn = bench.send_connect(connect("a", clean_now));
            bench.expect(conn, [connack(expected, Reason::Success)]);
            bench.publish(conn, publish("t", "x", Q1, 1));
            let got = bench.take_sent(conn);
            assert_eq!(
                got == [publish("t", "x", Q1, 1)],
                expected,
                "{clean_before} {clean_now} {restart} {got:?}"
            );
        }
    }
}

/// QoS 0 messages wait only with `queue_qos0_messages`. [MQTT-3.1.2-5]
#[test]
fn messages_wait_in_order_for_an_offline_client() {
    for (qos0, restart) in [(false, false), (true, false), (true, true)] {
        let mut bench = TestBench::with(|settings| settings.limits.queue_qos0_messages = qos0);
        let a = bench.connect("a", CLEAN);
        let b = bench.connect("b", KEEP_SESSION);
        bench.subscribe(b, "t", Q2);
        bench.cut(b);
        bench.publish(a, publish("t", "1", Q1, 1));
        bench.publish(a, publish("t", "2", Q0, 0));
        bench.publish(a, publish("t", "3", Q2, 1));
        if restart {
            bench.power_cycle(|_| {});
        }
        let b = bench.connect("b", KEEP_SESSION);
        let mut expected = vec![publish("t", "1", Q1, 1), publish("t", "3", Q2, 2)];
        if qos0 {
            expected.insert(1, publish("t", "2", Q0, 0));
        }
        assert_eq!(bench.take_sent(b), expected);
    }
}

/// [MQTT-4.6.0-6]
#[test]
fn new_qos_0_message_does_not_overtake_a_queued_one() {
    let mut bench = TestBench::with(|settings| {
        settings.limits.queue_qos0_messages = true;
        settings.limits.max_inflight_messages = 1;
    });
    let a = bench.connect("a", CLEAN);
    let b = bench.connect("b", KEEP_SESSION);
    bench.subscribe(b, "t", Q2);
    bench.cut(b);
    bench.publish(a, publish("t", "1", Q1, 1));
    bench.publish(a, publish("t", "2", Q1, 1));
    bench.publish(a, publish("t", "3", Q0, 0));
    let b = bench.connect("b", KEEP_SESSION);
    bench.publish(a, publish("t", "4", Q0, 0));
    bench.expect(b, [publish("t", "1", Q1, 1)]);
    bench.send(b, puback(1));
    bench.expect(b, [publish("t", "2", Q1, 2), publish("t", "3", Q0, 0), publish("t", "4", Q0, 0)]);
}

#[test]
fn clean_session_deletes_the_stored_one_and_stores_nothing() {
    let mut bench = TestBench::new();
    let b = bench.connect("b", KEEP_SESSION);
    bench.subscribe(b, "t", Q2);
    bench.publish(b, publish("t", "x", Q2, 1));
    bench.send(b, publish("u", "y", Q2, 2));
    bench.cut(b);
    let b = bench.connect("b", CLEAN);
    assert!(bench.stored.sessions.is_empty() && bench.stored.messages.is_empty());
    bench.send(b, publish("u", "y", Q2, 2));
    bench.expect(b, [pubrec(2)]);
    bench.send(b, disconnect());
    assert!(bench.broker.status().sessions.is_empty());
}

#[test]
fn without_persistence_nothing_is_written() {
    let mut bench = TestBench::with(|settings| settings.persistence = false);
    let a = bench.connect("a", KEEP_SESSION);
    bench.subscribe(a, "t", Q2);
    bench.publish(a, retain(publish("t", "x", Q2, 1)));
    bench.expect(a, [publish("t", "x", Q2, 1)]);
    let role = StoredRole { start_count: 1, ..StoredRole::default() };
    assert_eq!(bench.stored, StoredState { role, ..StoredState::default() });
}

/// The session of a removed bridge is deleted. A new bridge replaces the session of a client with
/// the same client id.
#[test]
fn session_of_a_bridge_follows_the_configuration() {
    let mut bench = TestBench::with(|settings| {
        settings.bridges = vec![bridge(&[("#", Direction::Out, Q2, "", "")])];
    });
    let a = bench.connect("a", CLEAN);
    bench.publish(a, publish("t", "x", Q2, 1));
    assert_eq!(bench.broker.status().bridges[0].queued, 1);
    bench.power_cycle(|_| {});
    assert_eq!(bench.broker.status().bridges[0].queued, 1);
    bench.power_cycle(|settings| settings.bridges.clear());
    assert!(bench.stored.sessions.is_empty() && bench.stored.messages.is_empty());
    bench.connect("local.host.link", KEEP_SESSION);
    bench.power_cycle(|settings| {
        settings.bridges = vec![bridge(&[("#", Direction::Out, Q2, "", "")])];
    });
    let kind = bench.stored.sessions[&ClientId::new("local.host.link")].kind;
    assert_eq!(kind, SessionKind::Bridge);
    assert!(bench.broker.status().sessions.is_empty());
}

#[test]
fn shutdown_closes_all_connections_and_keeps_sessions() {
    let mut bench = TestBench::with(|settings| {
        settings.bridges = vec![bridge(&[("#", Direction::Out, Q2, "", "")])];
    });
    let link = bench.connect_bridge(NO_SESSION);
    bench.take_bridge_sent(link);
    let a = bench.connect("a", KEEP_SESSION);
    let b = bench.connect("b", CLEAN);
    bench.subscribe(a, "t", Q2);
    bench.publish(b, publish("t", "x", Q2, 1));
    bench.take_sent(link);
    bench.input(Input::Shutdown);
    for conn in [a, b, link] {
        bench.expect_closed(conn, "stop");
    }
    // The remote broker gets the state of the bridge and a DISCONNECT.
    let state = retain(publish("$SYS/broker/connection/host.link/state", "0", Q0, 0));
    bench.expect(link, [state, disconnect()]);
    assert_eq!(bench.stored.sessions.len(), 2);
    bench.power_cycle(|_| {});
    let a = bench.send_connect(connect("a", KEEP_SESSION));
    let repeat = dup(publish("t", "x", Q2, 1));
    bench.expect(a, [connack(SESSION_PRESENT, Reason::Success), repeat]);
}
