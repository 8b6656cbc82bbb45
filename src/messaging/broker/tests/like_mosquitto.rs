//! The details of what a broker with `like_mosquitto true` does. `differences.rs` has one test for each difference.

use super::test_bench::*;
use crate::broker::Autosave;
use crate::broker::settings::Settings;
use crate::mqtt::Packet;

const CLEAN_STOP: bool = true;
const CRASH: bool = false;

/// Whether a retained message survives a restart `wait_s` seconds later: a clean stop if `stops`,
/// and otherwise a crash.
fn survives(autosave: Autosave, wait_s: u64, stops: bool) -> bool {
    let mut bench = TestBench::with(|settings: &mut Settings| {
        settings.limits.like_mosquitto = true;
        settings.autosave = autosave;
    });
    let a = bench.connect("a", CLEAN);
    bench.send(a, retain(publish("t", "x", Q1, 1)));
    bench.expect(a, [puback(1)]);
    bench.wait(secs(wait_s));
    if stops {
        bench.input(Input::Shutdown);
    }
    bench.power_cycle(|_| {});
    let b = bench.connect("b", CLEAN);
    bench.send(b, subscribe(1, &[("t", Q0)]));
    bench.take_sent(b).iter().any(|packet| matches!(packet, Packet::Publish(_)))
}

#[test]
fn a_crash_loses_what_came_after_the_last_save() {
    let after_seconds = |interval| Autosave { interval, on_changes: false };
    let after_changes = |interval| Autosave { interval, on_changes: true };
    assert!(!survives(Autosave::default(), 0, CRASH), "it was acknowledged, and is lost");
    assert!(survives(Autosave::default(), 0, CLEAN_STOP), "a proper stop saves it");
    assert!(survives(after_seconds(60), 61, CRASH));
    assert!(!survives(after_seconds(60), 59, CRASH));
    assert!(!survives(after_seconds(0), 10_000, CRASH), "0 means never");
    assert!(survives(after_changes(1), 0, CRASH), "each change is saved");
    assert!(!survives(after_changes(1_000), 10_000, CRASH));
}

#[test]
fn a_bridge_gets_and_sends_retained_messages_on_each_connection() {
    let mut bench = TestBench::with(|settings| {
        settings.limits.like_mosquitto = true;
        settings.bridges = vec![bridge(&[("t", Direction::Both, Q1, "", "")])];
    });
    let a = bench.connect("a", CLEAN);
    bench.publish(a, retain(publish("t", "x", Q0, 0)));
    for session_present in [false, true] {
        let link = bench.connect_bridge(session_present);
        let sent = bench.take_sent(link);
        let has = |is_wanted: fn(&Packet) -> bool| sent.iter().any(is_wanted);
        assert!(has(|packet| matches!(packet, Packet::Subscribe(_))), "{sent:?}");
        let is_retained_message = |packet: &Packet| match packet {
            Packet::Publish(publish) => publish.topic.as_str() == "t",
            _ => false,
        };
        assert!(has(is_retained_message), "{sent:?}");
        // After it, the remote broker would send the same message back.
        let place = |is_wanted: fn(&Packet) -> bool| sent.iter().position(is_wanted);
        assert!(
            place(|packet| matches!(packet, Packet::Subscribe(_))) < place(is_retained_message),
            "{sent:?}"
        );
        bench.cut(link);
        bench.wait(secs(60));
    }
}

/// The connections end before PUBREL could be sent, and a subscriber's library waits for that.
#[test]
fn a_will_of_qos_2_reaches_nobody_when_the_broker_stops() {
    for (qos, arrives) in [(Q1, true), (Q2, false)] {
        let mut bench = TestBench::with(|settings| settings.limits.like_mosquitto = true);
        let a = bench.connect("a", CLEAN);
        bench.subscribe(a, "w", Q2);
        let will = Some(message("w", "gone", qos, false).into());
        bench.send_connect(Connect { will, ..connect("b", CLEAN) });
        bench.input(Input::Shutdown);
        let sent = bench.take_sent(a);
        let came = sent.iter().any(|packet| matches!(packet, Packet::Publish(_)));
        assert_eq!(came, arrives, "{sent:?}");
    }
}

#[test]
fn a_message_of_qos_2_goes_on_when_it_is_released() {
    let mut bench = TestBench::with(|settings| {
        settings.limits.like_mosquitto = true;
        settings.limits.max_inflight_messages = 2;
    });
    let a = bench.connect("a", CLEAN);
    let b = bench.connect("b", CLEAN);
    bench.subscribe(b, "t", Q0);
    bench.send(a, publish("t", "1", Q2, 1));
    bench.expect(a, [pubrec(1)]);
    bench.send(a, publish("t", "2", Q1, 2));
    bench.expect(a, [puback(2)]);
    assert_eq!(bench.take_payloads(b), ["2"]);
    bench.send(a, pubrel(1));
    bench.expect(a, [pubcomp(1)]);
    assert_eq!(bench.take_payloads(b), ["1"]);
    // What comes while as many messages are in flight as `max_inflight_messages` allows is lost.
    for id in 3..=5 {
        bench.send(a, publish("t", &id.to_string(), Q2, id));
        bench.expect(a, [pubrec(id)]);
    }
    for id in 3..=5 {
        bench.send(a, pubrel(id));
        bench.expect(a, [pubcomp(id)]);
    }
    assert_eq!(bench.take_payloads(b), ["3", "4"]);
}

/// A message of QoS 0 that waited takes a place in the window until the next connection.
#[test]
fn messages_of_qos_0_that_waited_fill_the_window() {
    let mut bench = TestBench::with(|settings| {
        settings.limits.like_mosquitto = true;
        settings.limits.queue_qos0_messages = true;
        settings.limits.max_inflight_messages = 1;
    });
    let a = bench.connect("a", CLEAN);
    let b = bench.connect("b", KEEP_SESSION);
    bench.subscribe(b, "t", Q1);
    bench.cut(b);
    bench.publish(a, publish("t", "1", Q0, 0));
    let b = bench.connect("b", KEEP_SESSION);
    bench.publish(a, publish("t", "2", Q1, 1));
    bench.expect(b, [publish("t", "1", Q0, 0)]);
    bench.cut(b);
    let b = bench.connect("b", KEEP_SESSION);
    bench.expect(b, [publish("t", "2", Q1, 1)]);
}

/// Equal patterns count once for new messages, and not for retained ones.
#[test]
fn a_bridge_sends_retained_messages_for_each_rule() {
    let mut bench = TestBench::with(|settings| {
        settings.limits.like_mosquitto = true;
        let rules = [("t", Direction::Out, Q0, "", ""), ("t", Direction::Both, Q1, "", "")];
        settings.bridges = vec![bridge(&rules)];
    });
    let a = bench.connect("a", CLEAN);
    bench.publish(a, retain(publish("t", "x", Q1, 1)));
    let link = bench.connect_bridge(NO_SESSION);
    let sent = bench.take_sent(link).into_iter().filter_map(|packet| match packet {
        Packet::Publish(publish) if publish.topic.as_str() == "t" => Some(publish.qos),
        _ => None,
    });
    assert_eq!(sent.filter(|qos| *qos == Q0).count(), 1);
}

#[test]
fn only_changes_of_the_stored_state_count_for_a_save() {
    let mut bench = TestBench::with(|settings| {
        settings.limits.like_mosquitto = true;
        settings.autosave = Autosave { interval: 100, on_changes: true };
    });
    let a = bench.connect("a", CLEAN);
    for count in 1..=100 {
        assert_eq!(bench.stored.retained.len(), 0);
        bench.publish(a, retain(publish(&format!("t{count}"), "x", Q1, 1)));
    }
    assert_eq!(bench.stored.retained.len(), 100);
}

#[test]
fn a_message_waits_for_pubrel_over_a_restart() {
    let mut bench = TestBench::with(|settings| settings.limits.like_mosquitto = true);
    let a = bench.connect("a", KEEP_SESSION);
    let gone = bench.connect("gone", KEEP_SESSION);
    bench.send(gone, publish("t", "never", Q2, 1));
    for (payload, id) in [("x", 1), ("y", 2), ("x", 3)] {
        bench.send(a, publish("t", payload, Q2, id));
    }
    bench.input(Input::Shutdown);
    bench.power_cycle(|_| {});
    let a = bench.connect("a", KEEP_SESSION);
    let b = bench.connect("gone", CLEAN);
    bench.subscribe(b, "t", Q0);
    for id in 1..=3 {
        bench.send(a, pubrel(id));
    }
    assert_eq!(bench.take_payloads(b), ["x", "y", "x"]);
    bench.input(Input::Shutdown);
    assert_eq!(bench.stored.messages.len(), 0);
}

#[test]
fn the_queue_of_a_bridge_holds_a_window_more_after_a_dial() {
    let mut bench = TestBench::with(|settings| {
        settings.limits.like_mosquitto = true;
        settings.bridges = vec![bridge(&[("t", Direction::Out, Q1, "", "")])];
    });
    let a = bench.connect("a", CLEAN);
    // The queue holds 1,000. A dial moves 20 into the send window, but only once.
    for expected in [1000, 1020, 1020] {
        for _ in 0..1100 {
            bench.publish(a, publish("t", "x", Q1, 1));
        }
        assert_eq!(bench.broker.status().bridges[0].queued, expected);
        bench.input(Input::DialFailed { bridge: BRIDGE, reason: String::new() });
        bench.wait(secs(60));
    }
}
