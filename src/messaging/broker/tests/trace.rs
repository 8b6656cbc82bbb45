//! Tests the events that a broker with `Settings::trace` reports for each message, from its PUBLISH
//! to the end of each delivery. Events are compared as short lines: `m1 from p on 2/7: t 1` says
//! that message 1 came from client `p`, on connection 2 with packet id 7, on topic `t` with QoS 1.
//!
//! `m1 to s on 1/1: t 1 Live` is a delivery in the same form. Its last word is the cause: `Live`
//! for a message that was just published, `Subscribed` or `BridgeConnected` for a retained one.
//! `waits for` (queued) and `not for` (dropped) end with the reason.

use std::assert_matches;

use super::test_bench::*;
use crate::broker::MessageId;
use crate::broker::storage::durable::StoredState;

fn tracing_bench() -> TestBench {
    tracing_bench_with(|_| {})
}

fn tracing_bench_with(change: impl FnOnce(&mut Settings)) -> TestBench {
    TestBench::with(|settings| {
        settings.trace = true;
        change(settings);
    })
}

/// A bridge with one rule and without notifications.
fn bench_with_bridge(rule: (&str, Direction, QoS, &str, &str)) -> TestBench {
    tracing_bench_with(|settings| {
        let bridge = BridgeSettings { notifications: false, ..bridge(&[rule]) };
        settings.bridges = vec![bridge];
    })
}

/// Compares the message events since the last call, one line each. `m1` is the first message since
/// the start of the broker.
#[track_caller]
fn expect(bench: &mut TestBench, expected: &[&str]) {
    let events = std::mem::take(&mut bench.events);
    let lines: Vec<_> = events.iter().filter_map(line).collect();
    assert_eq!(lines, expected);
}

/// The short line for an event; `None` if the event is not about a message.
fn line(event: &Event) -> Option<String> {
    let flag = |set: bool, word: &'static str| if set { word } else { "" };
    let packet = |conn: &ConnId, id: &Option<PacketId>| match id {
        Some(id) => format!("{}/{id}", conn.0),
        None => conn.0.to_string(),
    };
    Some(match event {
        Event::Published { message, packet: origin, client, topic, qos, retain, .. } => {
            let who = client.as_ref().map_or("the broker", ClientId::as_str);
            let retain = flag(*retain, " retained");
            let by = origin.as_ref().map_or(String::new(), |origin| {
                let rule = origin.rule.as_ref().map_or(String::new(), |rule| format!(", {rule}"));
                format!(" on {}{rule}", packet(&origin.conn, &origin.packet_id))
            });
            format!("{} from {who}{by}: {topic} {}{retain}", message_name(*message), qos.level())
        }
        Event::TakenOut { message, becomes, client, rule, topic } => {
            format!(
                "{} out by {client}, {rule}: {} {topic}",
                message_name(*message),
                message_name(*becomes)
            )
        }
        Event::Queued { message, client, qos, cause, behind } => {
            format!(
                "{} waits for {client}: {} {cause:?} {behind:?}",
                message_name(*message),
                qos.level()
            )
        }
        Event::Sent { message, client, conn, packet_id, topic, qos, retain, dup, cause } => {
            let name = message.map_or("unnumbered".to_owned(), message_name);
            let on = packet(conn, packet_id);
            let retain = flag(*retain, " retained");
            let dup = flag(*dup, " again");
            let qos = qos.level();
            format!("{name} to {client} on {on}: {topic} {qos}{retain}{dup} {cause:?}")
        }
        Event::Delivered { message, client } => {
            format!("{} delivered to {client}", message_name(*message))
        }
        Event::Dropped { message, client, topic, qos, reason } => {
            let name = message.map_or("unnumbered".to_owned(), message_name);
            format!("{name} not for {client}: {topic} {} {reason:?}", qos.level())
        }
        _ => return None,
    })
}

/// Names a message by its number, whose upper bits count the starts of the broker.
fn message_name(message: MessageId) -> String {
    let start = message.0 >> MessageId::START_SHIFT;
    let number = message.0 - (start << MessageId::START_SHIFT) + 1;
    if start == 1 { format!("m{number}") } else { format!("start {start} m{number}") }
}

/// Subscriber `s` on connection 1, whose session is kept, and publisher `p` on 2.
fn subscriber_and_publisher(bench: &mut TestBench, qos: QoS) -> (ConnId, ConnId) {
    let s = bench.connect("s", KEEP_SESSION);
    bench.subscribe(s, "t", qos);
    (s, bench.connect("p", CLEAN))
}

#[test]
fn trace_follows_a_message_until_its_delivery() {
    let mut bench = tracing_bench();
    let (s, p) = subscriber_and_publisher(&mut bench, Q2);
    bench.send(p, publish("t", "x", Q0, 0));
    expect(&mut bench, &["m1 from p on 2: t 0", "m1 to s on 1: t 0 Live"]);
    bench.send(p, publish("t", "x", Q1, 7));
    expect(&mut bench, &["m2 from p on 2/7: t 1", "m2 to s on 1/1: t 1 Live"]);
    bench.send(s, puback(1));
    expect(&mut bench, &["m2 delivered to s"]);
    bench.send(p, publish("t", "x", Q2, 8));
    expect(&mut bench, &["m3 from p on 2/8: t 2", "m3 to s on 1/2: t 2 Live"]);
    bench.send(p, dup(publish("t", "x", Q2, 8)));
    bench.send(p, pubrel(8));
    bench.send(s, pubrec(2));
    expect(&mut bench, &[]);
    bench.send(s, pubcomp(2));
    expect(&mut bench, &["m3 delivered to s"]);
    bench.send(s, pubcomp(2));
    bench.send(p, publish("nobody", "x", Q0, 0));
    expect(&mut bench, &["m4 from p on 2: nobody 0"]);
}

#[test]
fn without_trace_only_dropped_messages_are_reported() {
    let mut bench = TestBench::with(|settings| settings.limits.max_queued_messages = 1);
    let (s, p) = subscriber_and_publisher(&mut bench, Q1);
    bench.send(p, publish("t", "x", Q1, 1));
    bench.send(s, puback(1));
    bench.cut(s);
    bench.send(p, publish("t", "x", Q1, 2));
    bench.send(p, publish("t", "x", Q1, 3));
    expect(&mut bench, &["m3 not for s: t 1 QueueFull"]);
}

#[test]
fn trace_shows_that_a_message_waits_for_an_offline_client() {
    let mut bench = tracing_bench();
    let (s, p) = subscriber_and_publisher(&mut bench, Q2);
    bench.cut(s);
    bench.send(p, publish("t", "x", Q2, 1));
    expect(&mut bench, &["m1 from p on 2/1: t 2", "m1 waits for s: 2 Live Offline"]);
    let s = bench.connect("s", KEEP_SESSION);
    expect(&mut bench, &["m1 to s on 3/1: t 2 Live"]);
    bench.send(s, pubrec(1));
    bench.cut(s);
    // Only PUBREL is sent again, and it has no message.
    let s = bench.connect("s", KEEP_SESSION);
    expect(&mut bench, &[]);
    bench.send(s, pubcomp(1));
    expect(&mut bench, &["m1 delivered to s"]);
}

#[test]
fn trace_shows_repeats_after_a_reconnect_and_a_restart() {
    let mut bench = tracing_bench();
    let (s, p) = subscriber_and_publisher(&mut bench, Q1);
    bench.send(p, publish("t", "x", Q1, 1));
    expect(&mut bench, &["m1 from p on 2/1: t 1", "m1 to s on 1/1: t 1 Live"]);
    bench.cut(s);
    let s = bench.connect("s", KEEP_SESSION);
    expect(&mut bench, &["m1 to s on 3/1: t 1 again Live"]);
    bench.cut(s);
    bench.power_cycle(|_| {});
    let s = bench.connect("s", KEEP_SESSION);
    bench.send(s, puback(1));
    let p = bench.connect("p", CLEAN);
    bench.send(p, publish("t", "x", Q1, 1));
    let second = ["start 2 m1 from p on 5/1: t 1", "start 2 m1 to s on 4/2: t 1 Live"];
    let first = ["m1 to s on 4/1: t 1 again Live", "m1 delivered to s"];
    expect(&mut bench, &[first, second].concat());
}

#[test]
fn trace_shows_why_a_message_waits() {
    let limited = |settings: &mut Settings| {
        settings.limits.max_inflight_messages = 1;
        settings.limits.queue_qos0_messages = true;
        settings.limits.wait_for_subscribers = false;
    };
    let mut bench = tracing_bench_with(limited);
    let (s, p) = subscriber_and_publisher(&mut bench, Q1);
    bench.send(p, publish("t", "1", Q1, 1));
    bench.send(p, publish("t", "2", Q1, 1));
    bench.send(p, publish("t", "3", Q0, 0));
    let first = ["m1 from p on 2/1: t 1", "m1 to s on 1/1: t 1 Live"];
    let second = ["m2 from p on 2/1: t 1", "m2 waits for s: 1 Live Window"];
    let third = ["m3 from p on 2: t 0", "m3 waits for s: 0 Live Window"];
    expect(&mut bench, &[first, second, third].concat());
    bench.send(s, puback(1));
    bench.send(s, puback(2));
    let second = ["m1 delivered to s", "m2 to s on 1/2: t 1 Live"];
    let third = ["m3 to s on 1: t 0 Live", "m2 delivered to s"];
    // QoS 0 needs no room in the window.
    expect(&mut bench, &[second, third].concat());
    bench.input(Input::Stalled { conn: s });
    bench.send(p, publish("t", "4", Q1, 1));
    expect(&mut bench, &["m4 from p on 2/1: t 1", "m4 waits for s: 1 Live SlowReader"]);
    bench.send(p, publish("t", "5", Q0, 0));
    expect(&mut bench, &["m5 from p on 2: t 0", "m5 waits for s: 0 Live SlowReader"]);
    bench.input(Input::Drained { conn: s });
    expect(&mut bench, &["m4 to s on 1/3: t 1 Live", "m5 to s on 1: t 0 Live"]);
    bench.cut(s);
    bench.send(p, publish("t", "6", Q0, 0));
    expect(&mut bench, &["m6 from p on 2: t 0", "m6 waits for s: 0 Live Offline"]);
}

#[test]
fn trace_shows_why_a_retained_message_is_sent() {
    let mut bench = tracing_bench();
    let p = bench.connect("p", CLEAN);
    bench.send(p, retain(publish("t", "x", Q1, 1)));
    expect(&mut bench, &["m1 from p on 1/1: t 1 retained"]);
    let s = bench.connect("s", KEEP_SESSION);
    bench.subscribe(s, "t", Q1);
    expect(&mut bench, &["m1 to s on 2/1: t 1 retained Subscribed"]);
    bench.cut(s);
    // The cause is known until the broker restarts.
    let s = bench.connect("s", KEEP_SESSION);
    expect(&mut bench, &["m1 to s on 3/1: t 1 retained again Subscribed"]);
    bench.cut(s);
    bench.power_cycle(|_| {});
    bench.connect("s", KEEP_SESSION);
    let s = bench.connect("other", CLEAN);
    bench.subscribe(s, "#", Q0);
    let again = "m1 to s on 4/1: t 1 retained again Live";
    expect(&mut bench, &[again, "m1 to other on 5: t 0 retained Subscribed"]);
}

#[test]
fn trace_shows_a_will_when_it_is_published() {
    let mut bench = tracing_bench();
    let (s, p) = subscriber_and_publisher(&mut bench, Q1);
    let will = Some(message("t", "gone", Q1, false).into());
    let w = bench.send_connect(Connect { will, ..connect("w", CLEAN) });
    bench.cut(w);
    // The will has the number `m1` since CONNECT, but is published with a new number.
    expect(&mut bench, &["m2 from w: t 1", "m2 to s on 1/1: t 1 Live"]);
    bench.send(s, puback(1));
    bench.send(p, disconnect());
    expect(&mut bench, &["m2 delivered to s"]);
}

#[test]
fn trace_shows_the_rule_of_an_outgoing_bridge_message() {
    let mut bench = bench_with_bridge(("#", Direction::Out, Q1, "", "far/"));
    let p = bench.connect("p", CLEAN);
    bench.send(p, retain(publish("t", "x", Q2, 1)));
    let name = "local.host.link";
    let rule = "topic # out 1 \"\" far/";
    let out = format!("m1 out by {name}, {rule}: m2 far/t");
    let waits = format!("m2 waits for {name}: 1 Live Offline");
    expect(&mut bench, &["m1 from p on 1/1: t 2 retained", &out, &waits]);
    let link = bench.connect_bridge(NO_SESSION);
    // A waiting message is not sent again as a retained one.
    expect(&mut bench, &[&format!("m2 to {name} on 2/1: far/t 1 retained Live")]);
    bench.take_bridge_sent(link);
    bench.send(link, puback(1));
    expect(&mut bench, &[&format!("m2 delivered to {name}")]);
    bench.cut(link);
    bench.connect_bridge(NO_SESSION);
    let out = format!("m1 out by {name}, {rule}: m3 far/t");
    let sent = format!("m3 to {name} on 3/2: far/t 1 retained BridgeConnected");
    expect(&mut bench, &[&out, &sent]);
}

#[test]
fn outgoing_bridge_message_with_the_same_topic_keeps_its_number() {
    let mut bench = bench_with_bridge(("t", Direction::Out, Q2, "", ""));
    let link = bench.connect_bridge(NO_SESSION);
    let p = bench.connect("p", CLEAN);
    bench.send(p, publish("t", "x", Q2, 1));
    let name = "local.host.link";
    let out = format!("m1 out by {name}, topic t out 2: m1 t");
    let sent = format!("m1 to {name} on 1/1: t 2 Live");
    expect(&mut bench, &["m1 from p on 2/1: t 2", &out, &sent]);
    bench.send(link, pubrec(1));
    bench.send(p, publish("t", "y", Q2, 2));
    let out = format!("m2 out by {name}, topic t out 2: m2 t");
    let sent = format!("m2 to {name} on 1/2: t 2 Live");
    expect(&mut bench, &["m2 from p on 2/2: t 2", &out, &sent]);
    bench.cut(link);
    // The remote broker lost the session: the message with a PUBREC counts as delivered, the other
    // one is sent as new.
    bench.connect_bridge(NO_SESSION);
    let sent = format!("m2 to {name} on 3/2: t 2 Live");
    expect(&mut bench, &[&format!("m1 delivered to {name}"), &sent]);
}

#[test]
fn trace_shows_that_a_message_waits_after_quota_exceeded() {
    let mut bench = tracing_bench_with(|settings| {
        let rule = ("t", Direction::Out, Q1, "", "");
        let bridge = bridge(&[rule]);
        settings.bridges =
            vec![BridgeSettings { level: ProtocolLevel::V5, notifications: false, ..bridge }];
    });
    let link = bench.connect_bridge(NO_SESSION);
    let p = bench.connect("p", CLEAN);
    bench.send(p, publish("t", "x", Q1, 1));
    bench.events.clear();
    bench.send(link, with_reason(puback(1), Reason::QuotaExceeded));
    expect(&mut bench, &["m1 waits for local.host.link: 1 Live Offline"]);
    bench.connect_bridge(SESSION_PRESENT);
    expect(&mut bench, &["m1 to local.host.link on 3/2: t 1 Live"]);
}

#[test]
fn trace_shows_the_rule_of_an_incoming_bridge_message() {
    let mut bench = bench_with_bridge(("#", Direction::In, Q1, "near/", ""));
    let link = bench.connect_bridge(NO_SESSION);
    bench.take_bridge_sent(link);
    let s = bench.connect("s", CLEAN);
    bench.subscribe(s, "near/t", Q2);
    bench.send(link, publish("t", "x", Q2, 9));
    let came = "m1 from local.host.link on 1/9, topic # in 1 near/ \"\": near/t 1";
    expect(&mut bench, &[came, "m1 to s on 2/1: near/t 1 Live"]);
    bench.send(link, dup(publish("t", "x", Q2, 9)));
    expect(&mut bench, &[]);
}

/// It is not a message of this broker.
#[test]
fn bridge_notification_for_the_remote_broker_has_no_message_number() {
    let mut bench = tracing_bench_with(|settings| settings.bridges = vec![bridge(&[])]);
    let topic = "$SYS/broker/connection/host.link/state";
    let name = "local.host.link";
    let published = |number| format!("m{number} from {name}: {topic} 1 retained");
    expect(&mut bench, &[&published(1)]);
    bench.connect_bridge(SESSION_PRESENT);
    let sent = format!("unnumbered to {name} on 1: {topic} 0 retained Live");
    expect(&mut bench, &[&sent, &published(2)]);
}

#[test]
fn events_of_the_start_come_with_the_first_input() {
    let mut bench = tracing_bench();
    let s = bench.connect("s", KEEP_SESSION);
    bench.subscribe(s, "$SYS/broker/connection/#", Q1);
    bench.cut(s);
    bench.power_cycle(|settings| settings.bridges = vec![bridge(&[])]);
    let topic = "$SYS/broker/connection/host.link/state";
    let published = format!("start 2 m1 from local.host.link: {topic} 1 retained");
    expect(&mut bench, &[&published, "start 2 m1 waits for s: 1 Live Offline"]);
    bench.connect("s", KEEP_SESSION);
    expect(&mut bench, &[&format!("start 2 m1 to s on 2/1: {topic} 1 Live")]);
}

#[test]
fn trace_shows_retained_messages_that_a_remote_bridge_had_missed() {
    let mut bench = tracing_bench_with(|settings| {
        settings.limits.max_queued_for_bridge = 1;
        settings.limits.queue_qos0_messages = true;
    });
    let far = || Connect { bridge: true, ..connect("far", KEEP_SESSION) };
    let conn = bench.send_connect(far());
    bench.subscribe(conn, "#", Q1);
    bench.cut(conn);
    let p = bench.connect("p", CLEAN);
    bench.send(p, retain(publish("t", "x", Q1, 1)));
    expect(&mut bench, &["m1 from p on 2/1: t 1 retained", "m1 waits for far: 1 Live Offline"]);
    bench.send(p, publish("t", "x", Q0, 0));
    expect(&mut bench, &["m2 from p on 2: t 0", "m2 waits for far: 0 Live Offline"]);
    bench.send(p, retain(publish("u", "x", Q0, 0)));
    expect(&mut bench, &["m3 from p on 2: u 0 retained", "m3 not for far: u 0 QueueFull"]);
    bench.send_connect(far());
    let waited = ["m1 to far on 3/1: t 1 retained Live", "m2 to far on 3: t 0 Live"];
    let missed = ["m3 to far on 3: u 0 retained BridgeConnected"];
    expect(&mut bench, &[&waited[..], &missed].concat());
}

#[test]
fn trace_shows_that_a_message_moves_to_another_group_member() {
    let mut bench = tracing_bench();
    let one = bench.connect("one", CLEAN);
    let two = bench.connect("two", CLEAN);
    for conn in [one, two] {
        bench.subscribe(conn, "$share/g/t", Q1);
    }
    let p = bench.connect("p", CLEAN);
    bench.send(p, publish("t", "x", Q1, 1));
    expect(&mut bench, &["m1 from p on 3/1: t 1", "m1 to one on 1/1: t 1 Live"]);
    bench.cut(one);
    expect(&mut bench, &["m1 to two on 2/1: t 1 Live"]);
    bench.send(two, puback(1));
    expect(&mut bench, &["m1 delivered to two"]);
}

#[test]
fn trace_shows_why_a_message_is_dropped() {
    let mut bench = tracing_bench_with(|settings| {
        settings.limits.max_queued_messages = 1;
        settings.limits.message_size_limit = 10;
    });
    let lasting = [session_expiry(NEVER), Property::MaximumPacketSize(20)];
    let s = bench.connect5("s", KEEP_SESSION, &lasting);
    bench.subscribe(s, "t", Q1);
    let p = bench.connect5("p", CLEAN, &[]);
    bench.send(p, publish("$SYS/x", "x", Q1, 1));
    bench.send(p, publish("t", "far too large", Q1, 1));
    let refused =
        ["unnumbered not for p: $SYS/x 1 ReservedTopic", "unnumbered not for p: t 1 TooLarge"];
    expect(&mut bench, &refused);
    bench.send(p, with(publish("t", "large", Q1, 1), &[Property::ContentType("application")]));
    expect(&mut bench, &["m1 from p on 2/1: t 1", "m1 not for s: t 1 TooLarge"]);
    bench.send(p, publish("t", "x", Q1, 1));
    bench.send(s, with_reason(puback(1), Reason::UnspecifiedError));
    let came = ["m2 from p on 2/1: t 1", "m2 to s on 1/1: t 1 Live"];
    expect(&mut bench, &[&came[..], &["m2 not for s: t 1 Refused"]].concat());
    bench.cut(s);
    bench.send(p, with(publish("t", "x", Q1, 1), &[message_expiry(1)]));
    expect(&mut bench, &["m3 from p on 2/1: t 1", "m3 waits for s: 1 Live Offline"]);
    bench.wait(secs(2));
    bench.send(p, publish("t", "x", Q1, 1));
    let expired = ["m4 from p on 2/1: t 1", "m3 not for s: t 1 Expired"];
    expect(&mut bench, &[&expired[..], &["m4 waits for s: 1 Live Offline"]].concat());
    bench.send(p, publish("t", "x", Q1, 1));
    expect(&mut bench, &["m5 from p on 2/1: t 1", "m5 not for s: t 1 QueueFull"]);
    bench.hold_commits();
    bench.store_fails();
    bench.send(p, publish("t", "x", Q1, 1));
    expect(&mut bench, &["unnumbered not for p: t 1 Store"]);
}

#[test]
fn trace_shows_the_topic_that_an_alias_stands_for() {
    let mut bench = tracing_bench();
    let s = bench.connect5("s", CLEAN, &[Property::TopicAliasMaximum(1)]);
    bench.subscribe(s, "topic", Q0);
    let p = bench.connect("p", CLEAN);
    bench.send(p, publish("topic", "x", Q0, 0));
    bench.send(p, publish("topic", "x", Q0, 0));
    let first = ["m1 from p on 2: topic 0", "m1 to s on 1: topic 0 Live"];
    let second = ["m2 from p on 2: topic 0", "m2 to s on 1: topic 0 Live"];
    expect(&mut bench, &[first, second].concat());
}

/// A packet waits for its commit. If the connection ends before, the packet is never sent.
#[test]
fn trace_shows_a_packet_only_when_it_is_sent() {
    let mut bench = tracing_bench();
    let (s, p) = subscriber_and_publisher(&mut bench, Q1);
    bench.hold_commits();
    bench.send(p, publish("t", "x", Q1, 1));
    expect(&mut bench, &["m1 from p on 2/1: t 1"]);
    bench.cut(s);
    bench.commit();
    expect(&mut bench, &[]);
    let s = bench.connect("s", KEEP_SESSION);
    expect(&mut bench, &["m1 to s on 3/1: t 1 again Live"]);
    bench.send(p, publish("t", "y", Q1, 2));
    bench.events.clear();
    bench.commit();
    // Only the message and its delivery.
    let committed = bench.events.remove(0);
    assert_matches!(committed, Event::Committed { records: 2, .. });
    expect(&mut bench, &["m2 to s on 3/2: t 1 Live"]);
    assert!(bench.is_open(s));
}

#[test]
fn trace_shows_each_commit() {
    let mut bench = tracing_bench();
    let before = bench.stored.clone();
    let s = bench.connect("s", KEEP_SESSION);
    bench.subscribe(s, "t", Q1);
    let commits: Vec<_> = bench
        .events
        .iter()
        .filter_map(|event| match event {
            Event::Committed { number, records } => Some((*number, *records)),
            _ => None,
        })
        .collect();
    // (commit number, records): first the session, then its subscription.
    assert_eq!(commits, [(1, 1), (2, 1)]);
    assert_ne!(before.sessions, bench.stored.sessions);
    let mut bench = TestBench::new();
    bench.connect("s", KEEP_SESSION);
    assert!(!bench.events.iter().any(|event| matches!(event, Event::Committed { .. })));
    assert_ne!(bench.stored.sessions, StoredState::default().sessions);
}

#[test]
fn subscriptions_are_reported_without_trace() {
    let mut bench = TestBench::with(|settings| settings.limits.max_subscriptions_per_client = 2);
    let s = bench.connect("s", CLEAN);
    bench.events.clear();
    bench.send(s, subscribe(1, &[("t", Q1), ("$share/g/t", Q2), ("u", Q1)]));
    bench.send(s, subscribe(2, &[("t", Q0)]));
    bench.send(s, unsubscribe(3, &["t", "u"]));
    let client = || ClientId::new("s");
    let subscribed = |text, qos| Event::Subscribed { client: client(), filter: filter(text), qos };
    let expected = [
        subscribed("t", Q1),
        subscribed("$share/g/t", Q2),
        subscribed("t", Q0),
        Event::Unsubscribed { client: client(), filter: filter("t") },
    ];
    assert_eq!(bench.events, expected);
}
