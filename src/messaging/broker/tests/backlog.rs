//! Tests of the option `work_ms`. Each message takes 100 ms here, unless a test says otherwise.

use std::time::Duration;

use super::test_bench::*;
use crate::broker::event::DropReason;

const NOTHING: [&str; 0] = [];

fn millis(count: u64) -> Duration {
    Duration::from_millis(count)
}

/// A broker that computes, and the connection of a publisher.
fn computing(least_ms: u64, most_ms: u64) -> (TestBench, ConnId) {
    let mut bench = TestBench::new();
    bench.settings.work = Some((millis(least_ms), millis(most_ms)));
    bench.power_cycle(|_| {});
    let publisher = bench.connect("publisher", CLEAN);
    (bench, publisher)
}

fn subscriber(bench: &mut TestBench, id: &str, clean: bool, qos: QoS) -> ConnId {
    let conn = bench.connect(id, clean);
    bench.subscribe(conn, "t", qos);
    conn
}

fn publish_numbers(bench: &mut TestBench, conn: ConnId, numbers: std::ops::RangeInclusive<u16>) {
    for number in numbers {
        bench.send(conn, publish("t", &number.to_string(), Q1, number));
    }
}

/// The payloads of the backlog on the disk, which is what a standby has.
fn stored(bench: &TestBench) -> Vec<String> {
    let queue = bench.stored.backlog().into_iter().flatten();
    let payloads = queue.map(|(_, delivery)| &bench.stored.messages[&delivery.id].payload);
    payloads.map(|payload| String::from_utf8_lossy(payload).into_owned()).collect()
}

#[test]
fn a_message_is_stored_acknowledged_computed_delivered_and_cleared() {
    let (mut bench, publisher) = computing(100, 100);
    let reader = subscriber(&mut bench, "reader", CLEAN, Q1);
    bench.hold_commits();
    publish_numbers(&mut bench, publisher, 1..=1);
    bench.expect(publisher, []);
    bench.commit();
    bench.expect(publisher, [puback(1)]);
    assert_eq!(stored(&bench), ["1"]);
    bench.wait(millis(99));
    bench.expect(reader, []);
    bench.wait(millis(1));
    bench.expect(reader, [publish("t", "1", Q1, 1)]);
    bench.wait(secs(1));
    bench.commit();
    assert_eq!(stored(&bench), ["1"], "the subscriber has not acknowledged it");
    bench.send(reader, puback(1));
    bench.wait(millis(20));
    bench.commit();
    assert!(bench.stored.sessions.is_empty() && bench.stored.messages.is_empty());
}

#[test]
fn messages_of_each_qos_are_computed_one_at_a_time() {
    for (published, subscribed) in [(Q0, Q0), (Q0, Q1), (Q1, Q0), (Q1, Q1), (Q2, Q2)] {
        for clean in [CLEAN, KEEP_SESSION] {
            let (mut bench, publisher) = computing(100, 100);
            let reader = subscriber(&mut bench, "reader", clean, subscribed);
            for (id, payload) in [(1, "a"), (2, "b")] {
                bench.publish(publisher, publish("t", payload, published, id));
            }
            for expected in [&[][..], &["a"], &["b"]] {
                assert_eq!(bench.take_payloads(reader), expected, "{published}, {subscribed}");
                bench.wait(millis(100));
            }
        }
    }
}

#[test]
fn the_times_are_spread_over_the_whole_range() {
    let (mut bench, publisher) = computing(50, 150);
    let reader = subscriber(&mut bench, "reader", CLEAN, Q0);
    let mut times = Vec::new();
    for number in 1..=200 {
        publish_numbers(&mut bench, publisher, number..=number);
        let began = bench.now;
        while bench.take_payloads(reader).is_empty() {
            bench.wait(millis(1));
        }
        times.push(bench.now.saturating_sub(began).as_millis());
    }
    times.sort_unstable();
    let [least, middle, most] = [0, 100, 199].map(|place| times[place]);
    assert!((50..55).contains(&least) && (146..=150).contains(&most), "{times:?}");
    assert!((90..110).contains(&middle), "{times:?}");
}

#[test]
fn a_publisher_waits_behind_ten_messages_but_for_one_computation_only() {
    let (mut bench, publisher) = computing(100, 100);
    publish_numbers(&mut bench, publisher, 1..=12);
    assert_eq!(bench.take_sent(publisher).len(), 10);
    bench.wait(millis(100));
    bench.expect(publisher, [puback(11)]);

    // The restored messages take no places.
    bench.power_cycle(|_| {});
    let publisher = bench.connect("publisher", CLEAN);
    publish_numbers(&mut bench, publisher, 1..=11);
    assert_eq!(bench.take_sent(publisher).len(), 10);
    bench.wait(millis(600));
    bench.expect(publisher, [puback(11)]);
}

#[test]
fn a_waiting_message_that_is_refused_after_its_publisher_has_left_is_reported() {
    let (mut bench, publisher) = computing(100, 100);
    publish_numbers(&mut bench, publisher, 1..=10);
    let leaver = bench.connect("leaver", CLEAN);
    for topic in ["first", "second"] {
        bench.send(leaver, retain(publish(topic, "x", Q0, 0)));
    }
    bench.send(leaver, disconnect());
    bench.cut(leaver);
    bench.input(Input::StoreFull { reason: Some("no space".to_owned()) });
    bench.wait(millis(100));
    let refused = bench.events.iter().filter_map(|event| match event {
        Event::Dropped { topic, reason: DropReason::Store, .. } => Some(topic.as_str()),
        _ => None,
    });
    assert_eq!(refused.collect::<Vec<_>>(), ["first", "second"]);
}

#[test]
fn qos_0_that_waits_for_a_client_which_leaves_is_reported_as_missed() {
    for (published, subscribed, queues_qos0, missed) in
        [(Q0, Q1, false, 1), (Q1, Q0, false, 1), (Q1, Q1, false, 0), (Q0, Q1, true, 0)]
    {
        let (mut bench, _) = computing(100, 100);
        bench.power_cycle(|settings| {
            settings.trace = true;
            settings.limits.queue_qos0_messages = queues_qos0;
        });
        let publisher = bench.connect("publisher", CLEAN);
        let reader = subscriber(&mut bench, "reader", KEEP_SESSION, subscribed);
        bench.send(publisher, publish("t", "m", published, u16::from(published == Q1)));
        bench.cut(reader);
        bench.wait(secs(1));
        let reader = bench.send_connect(connect("reader", KEEP_SESSION));
        let got = bench.take_sent(reader).into_iter().filter(|it| matches!(it, Packet::Publish(_)));
        let events = bench.events.iter();
        let reports =
            events.filter(|it| matches!(it, Event::Dropped { reason: DropReason::Away, .. }));
        assert_eq!(
            (got.count(), reports.count()),
            (1 - missed, missed),
            "{published} {subscribed}"
        );
    }
}

#[test]
fn a_session_that_is_ended_by_hand_first_publishes_its_waiting_messages() {
    for (clean, has_disconnected) in [(CLEAN, false), (CLEAN, true), (KEEP_SESSION, false)] {
        let (mut bench, publisher) = computing(100, 100);
        let reader = bench.connect("reader", CLEAN);
        bench.subscribe(reader, "u", Q0);
        publish_numbers(&mut bench, publisher, 1..=10);
        let leaver = bench.connect("leaver", clean);
        bench.send(leaver, publish("u", "a", Q1, 1));
        bench.send(leaver, publish("u", "b", Q0, 0));
        if has_disconnected {
            bench.send(leaver, disconnect());
        }
        bench.cut(leaver);
        bench.input(Input::EndSession { client: ClientId::new("leaver") });
        let sessions = bench.broker.status().sessions;
        assert!(sessions.iter().all(|session| session.client.as_str() != "leaver"));
        bench.wait(secs(2));
        assert_eq!(bench.take_payloads(reader), ["a", "b"]);
    }
}

#[test]
fn after_a_start_each_subscriber_gets_what_was_not_cleared_before_new_messages() {
    let (mut bench, publisher) = computing(100, 100);
    let kept = subscriber(&mut bench, "kept", KEEP_SESSION, Q1);
    bench.cut(kept);
    publish_numbers(&mut bench, publisher, 1..=3);
    bench.wait(millis(150));
    assert_eq!(stored(&bench), ["2", "3"], "a persistent session has its own copy of the first");
    bench.power_cycle(|_| {});
    let clean = subscriber(&mut bench, "clean", CLEAN, Q1);
    let elsewhere = bench.connect("elsewhere", CLEAN);
    bench.subscribe(elsewhere, "other", Q1);
    let kept = bench.send_connect(connect("kept", KEEP_SESSION));
    assert_eq!(
        bench.take_sent(kept),
        [connack(SESSION_PRESENT, Reason::Success), publish("t", "1", Q1, 1)]
    );
    bench.subscribe(kept, "+", Q1);
    bench.subscribe(clean, "t", Q1);
    bench.send(kept, unsubscribe(9, &["+"]));
    bench.take_sent(kept);
    let publisher = bench.connect("publisher", CLEAN);
    publish_numbers(&mut bench, publisher, 4..=4);
    assert_eq!(bench.take_payloads(clean), NOTHING);
    bench.wait(secs(1));
    assert_eq!(bench.take_payloads(clean), ["2", "3", "4"]);
    assert_eq!(bench.take_payloads(kept), ["2", "3", "4"]);
    assert_eq!(bench.take_payloads(elsewhere), NOTHING);
}

#[test]
fn a_persistent_session_keeps_qos_0_through_a_start_only_with_queue_qos0_messages() {
    for (queues, expected) in [(true, &["1", "2"][..]), (false, &[])] {
        let (mut bench, _) = computing(100, 100);
        bench.power_cycle(|settings| settings.limits.queue_qos0_messages = queues);
        subscriber(&mut bench, "kept", KEEP_SESSION, Q0);
        let publisher = bench.connect("publisher", CLEAN);
        publish_numbers(&mut bench, publisher, 1..=2);
        bench.power_cycle(|settings| settings.limits.queue_qos0_messages = queues);
        let kept = bench.connect("kept", KEEP_SESSION);
        bench.wait(secs(1));
        assert_eq!(bench.take_payloads(kept), expected);
    }
}

#[test]
fn a_message_with_qos_0_is_cleared_only_when_its_socket_has_taken_it() {
    let (mut bench, publisher) = computing(100, 100);
    let reader = subscriber(&mut bench, "reader", CLEAN, Q0);
    publish_numbers(&mut bench, publisher, 1..=3);
    bench.wait(millis(200));
    assert_eq!(bench.take_payloads(reader), ["1", "2"]);
    // The second one is computed and sent, but does not fit into the socket.
    bench.input(Input::Stalled { conn: reader });
    bench.wait(secs(5));
    assert_eq!(stored(&bench), ["2", "3"]);
    bench.input(Input::Drained { conn: reader });
    assert_eq!(bench.take_payloads(reader), ["3"]);
    bench.wait(millis(40));
    assert_eq!(stored(&bench), NOTHING);
}

#[test]
fn a_subscriber_that_keeps_a_thousand_messages_uncleared_is_disconnected() {
    let (mut bench, publisher) = computing(100, 100);
    let reader = subscriber(&mut bench, "reader", CLEAN, Q1);
    publish_numbers(&mut bench, publisher, 1..=999);
    bench.wait(secs(200));
    assert!(bench.is_open(reader) && stored(&bench).len() == 999);
    publish_numbers(&mut bench, publisher, 1000..=1000);
    bench.wait(secs(1));
    bench.expect_closed(reader, "too many computed messages");
    assert_eq!(stored(&bench), NOTHING);
}

#[test]
fn messages_that_are_not_computed_make_no_subscriber_congested() {
    let (mut bench, _) = computing(100, 100);
    bench.power_cycle(|settings| settings.limits.max_queued_messages = 12);
    let publisher = bench.connect("publisher", CLEAN);
    subscriber(&mut bench, "reader", CLEAN, Q1);
    publish_numbers(&mut bench, publisher, 1..=10);
    assert_eq!(bench.take_sent(publisher).len(), 10);
}

#[test]
fn a_bridge_sends_a_renamed_message_when_it_is_computed() {
    let (mut bench, _) = computing(100, 100);
    let rules = [("t", Direction::Out, Q1, "", "far/")];
    bench.power_cycle(|settings| settings.bridges = vec![bridge(&rules)]);
    let link = bench.connect_bridge(NO_SESSION);
    let publisher = bench.connect("publisher", CLEAN);
    bench.take_sent(link);
    publish_numbers(&mut bench, publisher, 1..=2);
    for expected in [&[][..], &["1"], &["2"]] {
        assert_eq!(bench.take_payloads(link), expected);
        bench.wait(millis(100));
    }
}

#[test]
fn the_backlog_is_no_session_and_ends_with_the_option() {
    let (mut bench, publisher) = computing(100, 100);
    let reader = bench.connect("reader", CLEAN);
    bench.subscribe(reader, "$health/a", Q0);
    bench.publish(publisher, publish("t", "1", Q1, 1));
    bench.publish(publisher, publish("$health/a", "ping", Q0, 0));
    assert_eq!(bench.take_payloads(reader), ["ping"]);
    let refused = bench.send_connect(connect("$backlog", KEEP_SESSION));
    bench.expect(refused, [connack(NO_SESSION, Reason::ClientIdentifierNotValid)]);
    bench.power_cycle(|_| {});
    let status = bench.broker.status();
    assert_eq!((status.sessions.len(), status.topics.backlog), (0, 1));

    bench.settings.work = None;
    bench.power_cycle(|_| {});
    assert!(bench.stored.sessions.is_empty() && bench.stored.messages.is_empty());
}
