//! Tests the Session Expiry Interval, also across restarts of the broker.
//! [MQTT 5.0, sections 3.1.2.4, 3.1.2.11.2 and 3.14.2.2.2]

use super::test_bench::*;

const YEAR_S: u64 = 365 * 24 * 3600;

/// How the connection ends.
#[derive(Debug, Clone, Copy)]
enum Interruption {
    /// The connection breaks, and the broker keeps running.
    Cut,
    /// The connection breaks, then the broker is off for the whole time.
    CutThenOff,
    /// The broker stops cleanly and is off for the whole time.
    StopThenOff,
    /// The power fails while the client is connected. The interval starts when the broker is back.
    PowerFails,
    /// The same, then a second failure, which does not restart the interval.
    PowerFailsTwice,
}

use Interruption::{Cut, CutThenOff, PowerFails, PowerFailsTwice, StopThenOff};

/// Ends the connection, and lets `seconds` of the session's interval pass.
fn interrupt(bench: &mut TestBench, conn: ConnId, interruption: Interruption, seconds: u64) {
    match interruption {
        Cut => {
            bench.cut(conn);
            bench.wait(secs(seconds));
        }
        CutThenOff => {
            bench.cut(conn);
            bench.power_off_for(secs(seconds));
        }
        StopThenOff => {
            bench.input(Input::Shutdown);
            bench.power_off_for(secs(seconds));
        }
        PowerFails => {
            bench.power_off_for(secs(1_000_000));
            bench.wait(secs(seconds));
        }
        PowerFailsTwice => {
            bench.power_off_for(secs(1_000_000));
            bench.wait(secs(seconds / 2));
            bench.power_off_for(secs(0));
            bench.wait(secs(seconds - seconds / 2));
        }
    }
}

#[test]
fn session_lasts_for_its_expiry_interval() {
    let check = |expiry: Option<u32>, seconds: u64, expected: bool| {
        for interruption in [Cut, CutThenOff, StopThenOff, PowerFails, PowerFailsTwice] {
            for clean in [false, true] {
                let mut bench = TestBench::new();
                let properties: Vec<_> = expiry.map(session_expiry).into_iter().collect();
                let conn = bench.connect5("a", clean, &properties);
                interrupt(&mut bench, conn, interruption, seconds);
                let context = format!("{expiry:?}, {interruption:?}, {seconds} s, clean {clean}");
                assert_eq!(
                    bench.broker.status().sessions.len(),
                    usize::from(expected),
                    "{context}"
                );
                assert_eq!(bench.stored.sessions.len(), usize::from(expected), "{context}");
                assert_eq!(bench.has_session("a", 1), expected, "{context}");
            }
        }
    };
    // Columns: the interval, the seconds without a connection, and whether the session is left.
    check(None, 0, false);
    check(Some(0), 0, false);
    check(Some(10), 9, true);
    check(Some(10), 10, false);
    check(Some(NEVER - 1), YEAR_S, true);
    check(Some(NEVER), 200 * YEAR_S, true);
}

#[test]
fn expired_session_is_deleted_with_its_messages_and_subscriptions() {
    for end in ["time", "restart", "command"] {
        let mut bench = TestBench::new();
        let b = bench.connect5("b", CLEAN, &[session_expiry(10)]);
        bench.input(Input::EndSession { client: ClientId::new("b") });
        assert_eq!(bench.broker.status().sessions.len(), 1, "a connected client keeps its session");
        bench.subscribe(b, "t", Q2);
        let a = bench.connect5("a", CLEAN, &[]);
        bench.send(b, publish("u", "open", Q2, 7));
        bench.publish(a, publish("t", "in flight", Q2, 1));
        bench.cut(b);
        bench.publish(a, publish("t", "waits", Q2, 1));
        match end {
            "time" => bench.wait(secs(10)),
            "restart" => bench.power_off_for(secs(10)),
            _ => bench.input(Input::EndSession { client: ClientId::new("b") }),
        }
        assert!(bench.stored.sessions.is_empty() && bench.stored.messages.is_empty());
        let expired = Event::SessionExpired { client: ClientId::new("b") };
        assert_eq!(bench.events.iter().filter(|event| **event == expired).count(), 1);
        let a = bench.connect5("a", CLEAN, &[]);
        bench.send(a, publish("t", "x", Q1, 1));
        bench.expect(a, [with_reason(puback(1), Reason::NoMatchingSubscribers)]);
        assert!(!bench.has_session("b", 0));
    }
}

#[test]
fn a_session_that_a_command_has_ended_leaves_no_timer() {
    for (is_restarted, comes_back) in [(false, false), (true, false), (false, true), (true, true)] {
        let mut bench = TestBench::new();
        let conn = bench.connect5("b", CLEAN, &[session_expiry(10)]);
        bench.cut(conn);
        if is_restarted {
            bench.power_off_for(secs(1));
        }
        bench.input(Input::EndSession { client: ClientId::new("b") });
        if comes_back {
            let conn = bench.connect5("b", CLEAN, &[session_expiry(100)]);
            bench.cut(conn);
        }
        bench.wait(secs(20));
        let expired = Event::SessionExpired { client: ClientId::new("b") };
        assert_eq!(bench.events.iter().filter(|event| **event == expired).count(), 1);
        assert_eq!(bench.has_session("b", 0), comes_back);
    }
}

#[test]
fn disconnect_can_change_the_interval() {
    let check = |before: u32, after: Option<u32>, seconds: u64, expected: bool| {
        for restart in [false, true] {
            let mut bench = TestBench::new();
            let conn = bench.connect5("a", CLEAN, &[session_expiry(before)]);
            let properties: Vec<_> = after.map(session_expiry).into_iter().collect();
            bench.send(conn, with(disconnect(), &properties));
            bench.expect(conn, []);
            if restart {
                bench.power_off_for(secs(seconds));
            } else {
                bench.wait(secs(seconds));
            }
            let context = format!("{before}, then {after:?}, {seconds} s, restart {restart}");
            assert_eq!(bench.has_session("a", 1), expected, "{context}");
        }
    };
    // Columns: the intervals in CONNECT and DISCONNECT, the wait, and whether the session is left.
    check(10, None, 9, true);
    check(10, None, 10, false);
    check(10, Some(100), 99, true);
    check(10, Some(100), 100, false);
    check(10, Some(0), 0, false);
    check(NEVER, Some(5), 5, false);
    check(5, Some(NEVER), YEAR_S, true);
    check(0, Some(0), 0, false);
}

/// [MQTT 5.0, section 3.14.2.2.2]
#[test]
fn disconnect_cannot_extend_an_interval_of_0() {
    for before in [vec![], vec![session_expiry(0)]] {
        for after in [1, NEVER] {
            let mut bench = TestBench::new();
            let conn = bench.connect5("a", CLEAN, &before);
            bench.send(conn, with(disconnect(), &[session_expiry(after)]));
            bench.expect_disconnect(conn, Reason::ProtocolError);
            assert!(!bench.has_session("a", 0));
        }
    }
}

#[test]
fn each_connect_sets_a_new_interval() {
    let check = |expiries: [u32; 2], seconds: u64, expected: bool| {
        let mut bench = TestBench::new();
        for expiry in expiries {
            let conn = bench.connect5("a", KEEP_SESSION, &[session_expiry(expiry)]);
            bench.cut(conn);
        }
        bench.wait(secs(seconds));
        assert_eq!(bench.stored.sessions.len(), usize::from(expected), "{expiries:?}");
        assert_eq!(bench.has_session("a", 1), expected, "{expiries:?}, {seconds} s");
    };
    check([10, 100], 99, true);
    check([100, 10], 10, false);
    check([NEVER, 0], 0, false);
    check([0, NEVER], YEAR_S, true);
    check([10, NEVER], YEAR_S, true);
}

#[test]
fn session_does_not_expire_while_its_client_is_connected() {
    let mut bench = TestBench::new();
    let conn = bench.connect5("a", CLEAN, &[session_expiry(10)]);
    bench.subscribe(conn, "t", Q1);
    bench.cut(conn);
    bench.wait(secs(9));
    let conn = bench.connect5("a", KEEP_SESSION, &[session_expiry(10)]);
    bench.wait(secs(1000));
    bench.send(conn, publish("t", "x", Q1, 1));
    bench.expect(conn, [publish("t", "x", Q1, 1), puback(1)]);
    assert!(bench.is_open(conn));
}

#[test]
fn session_can_be_resumed_with_another_mqtt_version() {
    let mut bench = TestBench::new();
    let conn = bench.connect("a", KEEP_SESSION);
    bench.cut(conn);
    bench.wait(secs(YEAR_S));
    assert!(bench.has_session("a", 10));
    let conn = bench.send_connect(connect("a", KEEP_SESSION));
    assert!(bench.expect_accepted(conn));
    bench.cut(conn);
    bench.wait(secs(YEAR_S));
    assert!(bench.has_session("a", 0));
    let conn = bench.send_connect(connect("a", KEEP_SESSION));
    assert!(!bench.expect_accepted(conn), "the session ended with its last connection");
}

/// This holds for both MQTT versions. MQTT 5 clients get the shorter interval in CONNACK.
#[test]
fn persistent_client_expiration_is_the_longest_interval() {
    let limit = 60;
    let check = |asked: u32, given: Option<u32>, lasts_s: u64| {
        let mut bench = TestBench::with(|settings| {
            settings.limits.persistent_client_expiration_s = Some(limit);
        });
        let conn = bench.send_connect(connect5("a", CLEAN, &[session_expiry(asked)]));
        assert_eq!(bench.take_connack(conn).properties.session_expiry_s(), given);
        bench.send(conn, with(disconnect(), &[session_expiry(NEVER)]));
        bench.wait(secs(lasts_s - 1));
        assert_eq!(bench.broker.status().sessions.len(), 1);
        bench.wait(secs(1));
        assert_eq!(bench.broker.status().sessions.len(), 0);
    };
    // Columns: the intervals in CONNECT and CONNACK, and how long the session lasts after a
    // DISCONNECT that asks to keep it for ever.
    check(10, None, 60);
    check(60, None, 60);
    check(61, Some(limit), 60);
    check(NEVER, Some(limit), 60);
    let mut bench =
        TestBench::with(|settings| settings.limits.persistent_client_expiration_s = Some(limit));
    let conn = bench.connect("a", KEEP_SESSION);
    bench.cut(conn);
    bench.wait(secs(59));
    assert_eq!(bench.broker.status().sessions.len(), 1);
    bench.wait(secs(1));
    assert_eq!(bench.broker.status().sessions.len(), 0);
}

/// [MQTT-3.1.2-4]
#[test]
fn clean_start_deletes_the_old_session_and_keeps_the_new_one() {
    let mut bench = TestBench::new();
    let b = bench.connect5("b", CLEAN, &[session_expiry(NEVER)]);
    bench.subscribe(b, "t", Q1);
    bench.cut(b);
    let a = bench.connect5("a", CLEAN, &[]);
    bench.publish(a, publish("t", "old", Q1, 1));
    let b = bench.send_connect(connect5("b", CLEAN, &[session_expiry(NEVER)]));
    assert!(!bench.expect_accepted(b));
    bench.expect(b, []);
    assert!(bench.stored.messages.is_empty());
    bench.subscribe(b, "u", Q1);
    bench.power_off_for(secs(YEAR_S));
    let a = bench.connect5("a", CLEAN, &[]);
    bench.publish(a, publish("u", "new", Q1, 1));
    let b = bench.send_connect(connect5("b", KEEP_SESSION, &[session_expiry(NEVER)]));
    assert!(bench.expect_accepted(b));
    bench.expect(b, [publish("u", "new", Q1, 1)]);
}

/// DISCONNECT has no other answer than the end of the connection.
#[test]
fn connection_is_closed_when_its_disconnect_is_durable() {
    let mut bench = TestBench::new();
    let conn = bench.connect5("a", KEEP_SESSION, &[session_expiry(NEVER)]);
    bench.hold_commits();
    let properties = Properties::of(&[session_expiry(0)]);
    bench.send(conn, Packet::Disconnect(Notice { reason: Reason::Success, properties }));
    assert!(bench.is_open(conn), "the new interval is not durable yet");
    bench.commit();
    bench.expect_closed(conn, "DISCONNECT");
    bench.power_cycle(|_| {});
    assert!(bench.broker.status().sessions.is_empty());
}
