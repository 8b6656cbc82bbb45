//! Tests the Message Expiry Interval of queued and retained messages. [MQTT 5.0, section 3.3.2.3.3]

use crate::broker::event::DropReason;
use crate::broker::tests::counts;
use crate::broker::tests::test_bench::*;

/// A broker at which the subscriber `b` of `t` is offline, and the connection of a publisher.
fn offline_subscriber_and_publisher() -> (TestBench, ConnId) {
    let mut bench = TestBench::new();
    let subscriber = bench.connect5("b", CLEAN, &[session_expiry(NEVER)]);
    bench.subscribe(subscriber, "t", Q2);
    bench.cut(subscriber);
    let publisher = bench.connect5("a", CLEAN, &[]);
    (bench, publisher)
}

fn reconnect(bench: &mut TestBench) -> ConnId {
    bench.connect5("b", KEEP_SESSION, &[session_expiry(NEVER)])
}

/// Time passes while the broker is running, or while it is off (`restart`).
fn pass_time(bench: &mut TestBench, restart: bool, seconds: u64) {
    if restart {
        bench.power_off_for(secs(seconds));
    } else {
        bench.wait(secs(seconds));
    }
}

/// [MQTT-3.3.2-5, -6]. Expired messages are reported as dropped.
#[test]
fn waiting_message_expires_or_is_sent_with_its_remaining_time() {
    let check = |expiry_s: u32, after_s: u64, left: Option<u32>| {
        for restart in [false, true] {
            for qos in [Q1, Q2] {
                let (mut bench, publisher) = offline_subscriber_and_publisher();
                bench.publish(
                    publisher,
                    with(publish("t", "x", qos, 1), &[message_expiry(expiry_s)]),
                );
                bench.publish(publisher, publish("t", "forever", qos, 1));
                pass_time(&mut bench, restart, after_s);
                let subscriber = reconnect(&mut bench);
                let sent = bench.take_sent(subscriber);
                let last = publish("t", "forever", qos, if left.is_some() { 2 } else { 1 });
                let expiring_in = |left| with(publish("t", "x", qos, 1), &[message_expiry(left)]);
                let expected: Vec<_> = left.map(expiring_in).into_iter().chain([last]).collect();
                assert_eq!(sent, expected, "{expiry_s} s after {after_s} s, restart {restart}");
                let gone = usize::from(left.is_none());
                assert_eq!(bench.dropped(DropReason::Expired), gone);
                assert_eq!(bench.broker.status().refused, gone as u64);
                assert_eq!(bench.stored.messages.len(), 2 - gone);
            }
        }
    };
    // Columns, in seconds: the interval, the wait, and the time left (`None` if it has expired).
    check(10, 0, Some(10));
    check(10, 4, Some(6));
    check(10, 9, Some(1));
    check(10, 10, None);
    check(10, 1_000_000, None);
    check(NEVER, 1_000_000, Some(NEVER - 1_000_000));
}

#[test]
fn retained_message_expires_in_memory_and_on_disk() {
    let check = |after_s: u64, left: Option<u32>| {
        for restart in [false, true] {
            let mut bench = TestBench::new();
            let publisher = bench.connect5("a", CLEAN, &[]);
            bench.publish(publisher, retain(with(publish("t", "x", Q1, 1), &[message_expiry(10)])));
            bench.publish(publisher, retain(publish("u", "forever", Q1, 1)));
            pass_time(&mut bench, restart, after_s);
            let kept = 1 + usize::from(left.is_some());
            assert_eq!(bench.broker.status().retained, kept, "{after_s} s, restart {restart}");
            assert_eq!((bench.stored.retained.len(), bench.stored.messages.len()), (kept, kept));
            let subscriber = bench.connect5("b", CLEAN, &[]);
            bench.subscribe(subscriber, "#", Q0);
            let expiring_in =
                |left| with(retain(publish("t", "x", Q0, 0)), &[message_expiry(left)]);
            let last = retain(publish("u", "forever", Q0, 0));
            let expected: Vec<_> = left.map(expiring_in).into_iter().chain([last]).collect();
            assert_eq!(bench.take_sent(subscriber), expected, "{after_s} s, restart {restart}");
        }
    };
    check(0, Some(10));
    check(4, Some(6));
    check(9, Some(1));
    check(10, None);
    check(1_000_000, None);
}

/// This also holds after a restart. No timers are left behind.
#[test]
fn each_retained_message_expires_at_its_own_time() {
    for restart in [false, true] {
        let mut bench = TestBench::new();
        let publisher = bench.connect5("a", CLEAN, &[]);
        for number in 1..=10_u16 {
            let left =
                with(publish(&format!("t/{number}"), "x", Q0, 0), &[message_expiry(number.into())]);
            bench.publish(publisher, retain(left));
            // Each of these is replaced before it expires.
            let later = with(publish("u", "x", Q0, 0), &[message_expiry(1000 + u32::from(number))]);
            bench.publish(publisher, retain(later));
            counts::assert_consistent(&bench.broker);
        }
        if restart {
            bench.power_off_for(secs(0));
        }
        for left in (0..10).rev() {
            bench.wait(secs(1));
            assert_eq!(bench.stored.retained.len(), 1 + left, "restart {restart}");
            assert_eq!(bench.broker.status().retained, 1 + left, "restart {restart}");
        }
        counts::assert_consistent(&bench.broker);
    }
}

#[test]
fn new_retained_message_replaces_the_expiry_time() {
    let check = |first: &[Property], second: &[Property], after_s: u64, expected: usize| {
        let mut bench = TestBench::new();
        let publisher = bench.connect5("a", CLEAN, &[]);
        bench.publish(publisher, retain(with(publish("t", "1", Q1, 1), first)));
        bench.publish(publisher, retain(with(publish("t", "2", Q1, 1), second)));
        bench.wait(secs(after_s));
        assert_eq!(bench.broker.status().retained, expected, "{first:?}, {second:?}");
        bench.power_off_for(secs(0));
        assert_eq!(bench.broker.status().retained, expected, "{first:?}, {second:?}");
    };
    // Columns: the properties of both messages, the wait in seconds, and how many are retained.
    check(&[message_expiry(10)], &[], 1000, 1);
    check(&[message_expiry(10)], &[message_expiry(20)], 19, 1);
    check(&[message_expiry(10)], &[message_expiry(20)], 20, 0);
    check(&[message_expiry(20)], &[message_expiry(10)], 10, 0);
    check(&[], &[message_expiry(10)], 10, 0);
}

#[test]
fn expired_messages_make_room_in_a_full_queue() {
    let mut bench = TestBench::with(|settings| settings.limits.max_queued_messages = 3);
    let subscriber = bench.connect5("b", CLEAN, &[session_expiry(NEVER)]);
    bench.subscribe(subscriber, "t", Q1);
    bench.cut(subscriber);
    let publisher = bench.connect5("a", CLEAN, &[]);
    bench.publish(publisher, with(publish("t", "1", Q1, 1), &[message_expiry(10)]));
    bench.publish(publisher, publish("t", "2", Q1, 1));
    bench.publish(publisher, with(publish("t", "3", Q1, 1), &[message_expiry(10)]));
    bench.publish(publisher, publish("t", "refused", Q1, 1));
    assert_eq!(bench.dropped(DropReason::QueueFull), 1);
    bench.wait(secs(10));
    for payload in ["4", "5", "refused"] {
        bench.publish(publisher, publish("t", payload, Q1, 1));
    }
    assert_eq!(bench.dropped(DropReason::QueueFull), 2);
    assert_eq!(bench.stored.messages.len(), 3);
    let subscriber = reconnect(&mut bench);
    assert_eq!(bench.take_payloads(subscriber), ["2", "4", "5"]);
}

#[test]
fn a_large_message_gets_the_room_of_all_expired_messages() {
    let mut bench = TestBench::with(|settings| settings.limits.max_queued_bytes = 1000);
    let subscriber = bench.connect5("b", CLEAN, &[session_expiry(NEVER)]);
    bench.subscribe(subscriber, "t", Q1);
    bench.cut(subscriber);
    let publisher = bench.connect5("a", CLEAN, &[]);
    let large = "x".repeat(700);
    bench.publish(publisher, with(publish("t", "small", Q1, 1), &[message_expiry(10)]));
    bench.publish(publisher, publish("t", "stays", Q1, 1));
    bench.publish(publisher, with(publish("t", &large, Q1, 1), &[message_expiry(10)]));
    bench.wait(secs(10));
    bench.publish(publisher, publish("t", &large, Q1, 1));
    let subscriber = reconnect(&mut bench);
    assert_eq!(bench.take_payloads(subscriber), ["stays", &large]);
}

#[test]
fn message_can_expire_while_the_window_is_full() {
    let mut bench = TestBench::new();
    let subscriber = bench.connect5("b", CLEAN, &[Property::ReceiveMaximum(1)]);
    bench.subscribe(subscriber, "t", Q1);
    let publisher = bench.connect5("a", CLEAN, &[]);
    bench.publish(publisher, publish("t", "1", Q1, 1));
    bench.publish(publisher, with(publish("t", "2", Q1, 1), &[message_expiry(10)]));
    bench.publish(publisher, publish("t", "3", Q1, 1));
    bench.wait(secs(10));
    bench.send(subscriber, puback(1));
    assert_eq!(bench.take_payloads(subscriber), ["1", "3"]);
    assert_eq!(bench.dropped(DropReason::Expired), 1);
}

/// It may not have arrived, and a QoS 2 handshake must be completed. [MQTT-4.4.0-1]
#[test]
fn inflight_message_is_repeated_although_it_has_expired() {
    for restart in [false, true] {
        for qos in [Q1, Q2] {
            let mut bench = TestBench::new();
            let subscriber = bench.connect5("b", CLEAN, &[session_expiry(NEVER)]);
            bench.subscribe(subscriber, "t", Q2);
            let publisher = bench.connect5("a", CLEAN, &[]);
            let packet = publish("t", "x", qos, 1);
            bench.publish(publisher, with(packet.clone(), &[message_expiry(10)]));
            bench.expect(subscriber, [with(packet.clone(), &[message_expiry(10)])]);
            bench.cut(subscriber);
            pass_time(&mut bench, restart, 1000);
            let subscriber = reconnect(&mut bench);
            bench.expect(subscriber, [dup(with(packet, &[message_expiry(0)]))]);
            bench.send(subscriber, if qos == Q1 { puback(1) } else { pubrec(1) });
            if qos == Q2 {
                bench.expect(subscriber, [pubrel(1)]);
                bench.send(subscriber, pubcomp(1));
            }
            assert!(bench.stored.messages.is_empty());
            assert_eq!(bench.dropped(DropReason::Expired), 0);
        }
    }
}
