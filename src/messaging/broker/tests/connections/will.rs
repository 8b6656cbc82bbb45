//! Wills and the Will Delay Interval. [MQTT 5.0, sections 3.1.2.5, 3.1.3.2 and 3.14]

use crate::broker::tests::test_bench::*;

/// A retained will with the payload `gone`, on the topic `will`.
fn will(delay_s: u32) -> Will {
    Will { delay_s, ..message("will", "gone", Q1, true).into() }
}

fn with_will(expiry_s: u32, will: Will) -> Connect {
    Connect { will: Some(will), ..connect5("a", KEEP_SESSION, &[session_expiry(expiry_s)]) }
}

/// A broker, a watcher with a persistent session that subscribes to the will, and the client `a`,
/// which has this Session Expiry Interval and this will.
fn watcher_and_client_with_will(expiry_s: u32, will: Will) -> (TestBench, ConnId, ConnId) {
    let mut bench = TestBench::new();
    let watcher = bench.connect5("watcher", CLEAN, &[session_expiry(NEVER)]);
    bench.subscribe(watcher, "will", Q1);
    let conn = bench.send_connect(with_will(expiry_s, will));
    bench.expect_accepted(conn);
    (bench, watcher, conn)
}

/// The watcher received exactly this number of wills.
#[track_caller]
fn expect_wills(bench: &mut TestBench, watcher: ConnId, count: usize, context: &str) {
    let got = bench.take_payloads(watcher);
    assert_eq!(got, vec!["gone"; count], "{context}");
}

fn reconnect_watcher(bench: &mut TestBench) -> ConnId {
    bench.connect5("watcher", KEEP_SESSION, &[session_expiry(NEVER)])
}

/// [MQTT-3.1.2-8, -17]
#[test]
fn will_is_published_when_the_broker_closes_the_connection() {
    type EndConnection = fn(&mut TestBench, ConnId);
    let violation: EndConnection = |bench, conn| bench.send(conn, Packet::PingResp);
    let silence: EndConnection = |bench, _| bench.wait(secs(16));
    // Mosquitto does the same.
    let shutdown: EndConnection = |bench, _| bench.input(Input::Shutdown);
    for cause in [violation, silence, shutdown] {
        let mut bench = TestBench::new();
        let connect = Connect { keep_alive_s: 10, ..with_will(0, will(0)) };
        let conn = bench.send_connect(connect);
        cause(&mut bench, conn);
        assert_eq!(bench.broker.status().retained, 1);
    }
}

/// The will is published after this time, and not a second earlier.
#[track_caller]
fn expect_will_after(bench: &mut TestBench, watcher: ConnId, after_s: u64, context: &str) {
    if let Some(before) = after_s.checked_sub(1) {
        bench.wait(secs(before));
        expect_wills(bench, watcher, 0, context);
        bench.wait(secs(1));
    }
    expect_wills(bench, watcher, 1, context);
}

/// The earlier time counts. [MQTT-3.1.2-8]
#[test]
fn will_is_published_after_its_delay_or_when_the_session_ends() {
    let check = |expiry_s: u32, delay_s: u32, after_s: u64| {
        let (mut bench, watcher, conn) = watcher_and_client_with_will(expiry_s, will(delay_s));
        bench.wait(secs(100));
        bench.cut(conn);
        let context = format!("session {expiry_s} s, delay {delay_s} s");
        expect_will_after(&mut bench, watcher, after_s, &context);
        assert_eq!(bench.broker.status().retained, 1, "{context}");
        bench.wait(secs(1_000_000));
        expect_wills(&mut bench, watcher, 0, &context);
    };
    // Columns, in seconds: session expiry, will delay, and when the will is published.
    check(NEVER, 0, 0);
    check(NEVER, 10, 10);
    check(20, 10, 10);
    check(10, 10, 10);
    check(5, 10, 5);
    check(0, 10, 0);
}

/// [MQTT-3.14.4-3]
#[test]
fn reason_code_of_disconnect_decides_about_the_will() {
    let check = |disconnect: Option<Reason>, expected: usize| {
        for (delay_s, wait) in [(0, secs(0)), (10, secs(10))] {
            let (mut bench, watcher, conn) = watcher_and_client_with_will(NEVER, will(delay_s));
            match disconnect {
                Some(reason) => bench.send(conn, Packet::Disconnect(reason.into())),
                None => bench.cut(conn),
            }
            bench.wait(wait);
            expect_wills(
                &mut bench,
                watcher,
                expected,
                &format!("{disconnect:?}, delay {delay_s} s"),
            );
        }
    };
    check(None, 1);
    check(Some(Reason::Success), 0);
    check(Some(Reason::DisconnectWithWill), 1);
    check(Some(Reason::UnspecifiedError), 1);
    check(Some(Reason::ImplementationSpecificError), 1);
}

/// A clean start does not cancel the will, because it ends the session. [MQTT-3.1.3-9]
#[test]
fn reconnect_during_the_delay_cancels_the_will() {
    let check = |clean: bool, after_s: u64, expected: usize| {
        for restart in [false, true] {
            let (mut bench, mut watcher, conn) = watcher_and_client_with_will(NEVER, will(10));
            bench.cut(conn);
            if restart {
                bench.power_off_for(secs(after_s));
                watcher = reconnect_watcher(&mut bench);
            } else {
                bench.wait(secs(after_s));
            }
            let back = bench.connect5("a", clean, &[session_expiry(NEVER)]);
            bench.wait(secs(1000));
            let context = format!("clean {clean}, after {after_s} s, restart {restart}");
            expect_wills(&mut bench, watcher, expected, &context);
            // The new connection has no will.
            bench.cut(back);
            bench.wait(secs(1000));
            expect_wills(&mut bench, watcher, 0, &context);
        }
    };
    // The delay is 10 s. Columns: how the client returns, after how many seconds, and wills.
    check(KEEP_SESSION, 9, 0);
    check(KEEP_SESSION, 10, 1);
    check(CLEAN, 9, 1);
}

/// So the new connection cancels a delayed will.
#[test]
fn takeover_starts_the_delay_like_any_end_of_a_connection() {
    for (delay_s, clean, expected) in [(0, false, 1), (10, false, 0), (0, true, 1), (10, true, 1)] {
        let (mut bench, watcher, _) = watcher_and_client_with_will(NEVER, will(delay_s));
        bench.connect5("a", clean, &[session_expiry(NEVER)]);
        bench.wait(secs(1000));
        expect_wills(&mut bench, watcher, expected, &format!("delay {delay_s} s, clean {clean}"));
    }
}

#[test]
fn disconnect_with_expiry_interval_0_publishes_the_will_at_once() {
    let (mut bench, watcher, conn) = watcher_and_client_with_will(NEVER, will(10));
    let disconnect = Packet::Disconnect(Reason::DisconnectWithWill.into());
    bench.send(conn, with(disconnect, &[session_expiry(0)]));
    expect_wills(&mut bench, watcher, 1, "");
}

/// The expiry interval starts when the will is published.
#[test]
fn will_has_its_properties_and_expires_after_it_is_published() {
    let mut full = Will { expiry_s: Some(5), ..will(10) };
    let properties = [
        Property::UserProperty("k", "1"),
        Property::ContentType("text"),
        Property::UserProperty("k", "2"),
    ];
    full.message.properties = Properties::of(&properties);
    for restart in [false, true] {
        let (mut bench, mut watcher, conn) = watcher_and_client_with_will(NEVER, full.clone());
        bench.wait(secs(1000));
        if restart {
            bench.power_off_for(secs(0));
            watcher = reconnect_watcher(&mut bench);
        } else {
            bench.cut(conn);
        }
        bench.wait(secs(10));
        let expected = with(publish("will", "gone", Q1, 1), &properties);
        bench.expect(watcher, [with(expected.clone(), &[message_expiry(5)])]);
        bench.send(watcher, puback(1));
        bench.wait(secs(4));
        bench.subscribe(watcher, "will", Q0);
        let kept = retain(with(publish("will", "gone", Q0, 0), &properties));
        bench.expect(watcher, [with(kept, &[message_expiry(1)])]);
        bench.wait(secs(1));
        assert_eq!(bench.broker.status().retained, 0);
        assert!(bench.stored.retained.is_empty() && bench.stored.messages.is_empty());
    }
}

/// The delay starts at the restart. It is five seconds at least.
#[test]
fn will_is_published_after_a_power_failure() {
    let check = |expiry_s: u32, delay_s: u32, after_s: u64| {
        let (mut bench, _, _) = watcher_and_client_with_will(expiry_s, will(delay_s));
        bench.power_off_for(secs(1000));
        let mut watcher = reconnect_watcher(&mut bench);
        let context = format!("session {expiry_s} s, delay {delay_s} s");
        expect_will_after(&mut bench, watcher, after_s, &context);
        bench.send(watcher, puback(1));
        bench.power_off_for(secs(1000));
        watcher = reconnect_watcher(&mut bench);
        expect_wills(&mut bench, watcher, 0, &context);
    };
    // Columns, in seconds: session expiry, will delay, and when the will is published.
    check(NEVER, 0, 5);
    check(NEVER, 10, 10);
    check(2, 10, 5);
    check(10, 5, 5);
}

/// A will that is due in this time is published once, at the restart, however often the power
/// fails.
#[test]
fn will_delay_continues_while_the_broker_is_off() {
    let check = |expiry_s: u32, delay_s: u32, off_s: u64, expected: usize| {
        let (mut bench, watcher, conn) = watcher_and_client_with_will(expiry_s, will(delay_s));
        bench.cut(conn);
        bench.cut(watcher);
        bench.power_off_for(secs(off_s));
        let watcher = reconnect_watcher(&mut bench);
        let context = format!("session {expiry_s} s, delay {delay_s} s, power off for {off_s} s");
        expect_wills(&mut bench, watcher, expected, &context);
        if expected > 0 {
            bench.send(watcher, puback(1));
        }
        bench.power_off_for(secs(0));
        let watcher = reconnect_watcher(&mut bench);
        expect_wills(&mut bench, watcher, 0, &context);
        bench.wait(secs(1000));
        expect_wills(&mut bench, watcher, 1 - expected, &context);
    };
    // Columns: session expiry, will delay, seconds without power, and wills at the restart.
    check(NEVER, 10, 9, 0);
    check(NEVER, 10, 10, 1);
    check(5, 10, 5, 1);
    check(5, 10, 4, 0);
}

#[test]
fn will_is_published_once_even_if_commits_are_lost() {
    for commits in [0, 1] {
        let (mut bench, _, conn) = watcher_and_client_with_will(NEVER, will(10));
        bench.cut(conn);
        bench.hold_commits();
        bench.wait(secs(10));
        for _ in 0..commits {
            bench.commit();
        }
        bench.power_off_for(secs(0));
        let watcher = reconnect_watcher(&mut bench);
        expect_wills(&mut bench, watcher, 1, &format!("{commits} commits"));
    }
}

/// The store has the will, although the session would end with its connection.
#[test]
fn after_a_crash_the_wills_of_all_clients_wait_for_them() {
    for clean in [true, false] {
        let mut bench = TestBench::new();
        for id in ["returns", "stays away"] {
            let mut connect = connect(id, clean);
            connect.will = Some(message("gone", id, Q1, false).into());
            bench.send_connect(connect);
        }
        bench.power_cycle(|_| {});
        let watcher = bench.connect("watcher", CLEAN);
        bench.subscribe(watcher, "gone", Q0);
        let returned = bench.send_connect(connect("returns", clean));
        bench.expect(returned, [connack(!clean, Reason::Success)]);
        bench.wait(secs(4));
        bench.expect(watcher, []);
        bench.wait(secs(2));
        bench.expect(watcher, [publish("gone", "stays away", Q0, 0)]);
    }
}
