//! Tests flow control: while a subscriber has a long queue and still reads, the broker delays its
//! publishers instead of dropping messages. Nobody waits for a subscriber that has stopped reading.

use std::time::Duration;

use crate::broker::event::DropReason;
use crate::broker::settings::Limits;
use crate::broker::tests::counts;
use crate::broker::tests::test_bench::*;

/// A queue of at most four messages counts as long from the second one on.
fn short_queues(limits: &mut Limits) {
    limits.max_inflight_messages = 1;
    limits.max_queued_messages = 4;
}

fn short_queue_bench() -> TestBench {
    TestBench::with(|settings| short_queues(&mut settings.limits))
}

/// Acknowledges messages until no more come, and returns their payloads.
fn read_all(bench: &mut TestBench, conn: ConnId) -> Vec<String> {
    let mut payloads = Vec::new();
    loop {
        let packets = bench.take_sent(conn);
        if packets.is_empty() {
            return payloads;
        }
        for packet in packets {
            let Packet::Publish(publish) = packet else { continue };
            payloads.push(String::from_utf8(publish.payload.to_vec()).expect("text"));
            if let Some(id) = publish.packet_id {
                bench.send(conn, Packet::PubAck(id.into()));
            }
        }
        bench.wait(secs(0));
    }
}

fn numbers(range: std::ops::Range<u16>) -> Vec<String> {
    range.map(|number| number.to_string()).collect()
}

/// The receiver and the reason of each message that the broker has dropped.
fn dropped_messages(bench: &TestBench) -> Vec<(&str, DropReason)> {
    let loss = |event| match event {
        &Event::Dropped { ref client, reason, .. } => Some((client.as_str(), reason)),
        _ => None,
    };
    bench.events.iter().filter_map(loss).collect()
}

/// The subscriber for which this client's messages are delayed, if any.
fn waits_for(bench: &TestBench, client: &str) -> Option<String> {
    let status = bench.broker.status();
    let session = status.sessions.iter().find(|session| session.client.as_str() == client);
    session?.waits_for.as_ref().map(ToString::to_string)
}

#[test]
fn fast_publisher_waits_and_loses_nothing() {
    for qos in [Q0, Q1] {
        let mut bench = short_queue_bench();
        let publisher = bench.connect("p", CLEAN);
        let subscriber = bench.connect("s", CLEAN);
        bench.subscribe(subscriber, "t", Q1);
        if qos == Q0 {
            bench.input(Input::Stalled { conn: subscriber });
        }
        for number in 0..1000 {
            bench.send(publisher, publish("t", &number.to_string(), qos, number + 1));
        }
        assert_eq!(waits_for(&bench, "p").as_deref(), Some("s"));
        // Other packets of the publisher are handled at once.
        bench.take_sent(publisher);
        bench.send(publisher, Packet::PingReq);
        bench.expect(publisher, [Packet::PingResp]);
        if qos == Q0 {
            bench.input(Input::Drained { conn: subscriber });
        }
        assert_eq!(read_all(&mut bench, subscriber), numbers(0..1000), "{qos}");
        assert_eq!(dropped_messages(&bench), []);
        assert_eq!(waits_for(&bench, "p"), None);
    }
}

/// The queue is too short even for one message of each publisher.
#[test]
fn many_publishers_take_turns() {
    let mut bench = short_queue_bench();
    let subscriber = bench.connect("s", CLEAN);
    bench.subscribe(subscriber, "t", Q1);
    let publishers: Vec<_> = (0..200).map(|at| bench.connect(&format!("p{at}"), CLEAN)).collect();
    for round in 1..=64 {
        for publisher in &publishers {
            bench.send(*publisher, publish("t", &round.to_string(), Q1, round));
        }
    }
    let came = read_all(&mut bench, subscriber);
    assert_eq!((came.len(), dropped_messages(&bench)), (12_800, vec![]));
    // All first messages come before any last one: a turn has at most 32.
    assert!(
        came.iter().rposition(|payload| payload == "1")
            < came.iter().position(|payload| payload == "64")
    );
}

/// The bridge's last connection ended while messages from it waited.
#[test]
fn bridge_that_connects_again_gets_its_turn() {
    let mut bench = TestBench::with(|settings| {
        short_queues(&mut settings.limits);
        settings.bridges = vec![bridge(&[("t", Direction::In, Q1, "", "")])];
    });
    let subscriber = bench.connect("s", CLEAN);
    bench.subscribe(subscriber, "t", Q1);
    let first = bench.connect_bridge(NO_SESSION);
    let publish_all = |bench: &mut TestBench, link| {
        for number in 0..10 {
            bench.send(link, publish("t", &number.to_string(), Q1, number + 1));
        }
    };
    publish_all(&mut bench, first);
    bench.cut(first);
    bench.input(Input::Bridge { bridge: BRIDGE, command: BridgeCommand::Retry });
    let second = bench.connect_bridge(SESSION_PRESENT);
    publish_all(&mut bench, second);
    let came = read_all(&mut bench, subscriber);
    assert!(came.ends_with(&numbers(0..10)), "{came:?}");
}

/// Each client waits for the other one, and the acknowledgements come after the messages.
#[test]
fn clients_that_flood_each_other_do_not_deadlock() {
    let mut bench = short_queue_bench();
    let a = bench.connect("a", CLEAN);
    let b = bench.connect("b", CLEAN);
    bench.subscribe(a, "to/a", Q1);
    bench.subscribe(b, "to/b", Q1);
    let large = "x".repeat(1000);
    for number in 1..=1000 {
        bench.send(a, publish("to/b", &large, Q1, number));
        bench.send(b, publish("to/a", &large, Q1, number));
    }
    assert!(bench.paused.is_empty(), "acknowledgements would not be read");
    let mut to_a = 0;
    let mut to_b = 0;
    while to_a + to_b < 2000 {
        let more = [read_all(&mut bench, a).len(), read_all(&mut bench, b).len()];
        assert_ne!(more, [0, 0], "{to_a} and {to_b} came");
        to_a += more[0];
        to_b += more[1];
    }
    assert_eq!(dropped_messages(&bench), []);
}

/// This holds if no other publisher waits for this client. Its keep-alive time stops meanwhile.
#[test]
fn publisher_with_many_waiting_messages_is_not_read() {
    let mut bench = short_queue_bench();
    let subscriber = bench.connect("s", CLEAN);
    bench.subscribe(subscriber, "t", Q1);
    let publisher = bench.send_connect(Connect { keep_alive_s: 1, ..connect("p", CLEAN) });
    let large = "x".repeat(1000);
    for number in 1..=100 {
        bench.send(publisher, publish("t", &large, Q1, number));
    }
    assert!(bench.paused.contains(&publisher));
    for _ in 0..100 {
        // The subscriber is much slower than the keep-alive time of the publisher.
        bench.wait(Duration::from_millis(400));
        let Some(Packet::Publish(publish)) = bench.take_sent(subscriber).pop() else { continue };
        bench.send(subscriber, Packet::PubAck(publish.packet_id.expect("QoS 1").into()));
    }
    assert!(bench.is_open(publisher) || !bench.paused.contains(&publisher));
    assert!(bench.events.iter().any(|event| matches!(event, Event::TooSlow { .. })));
}

/// A new SUBSCRIBE changes nothing. When the subscriber has read its queue, publishers wait again.
#[test]
fn only_a_subscriber_that_does_not_read_loses_messages() {
    let mut bench = short_queue_bench();
    let publisher = bench.connect("p", CLEAN);
    let blocked = bench.connect("blocked", CLEAN);
    let subscriber = bench.connect("s", CLEAN);
    for conn in [subscriber, blocked] {
        bench.subscribe(conn, "t", Q1);
    }
    for number in 0..100 {
        bench.send(publisher, publish("t", &number.to_string(), Q1, number + 1));
    }
    assert!(read_all(&mut bench, subscriber).len() < 10);
    assert_eq!(waits_for(&bench, "p").as_deref(), Some("blocked"));
    for _ in 0..4 {
        bench.wait(Duration::from_millis(500));
        read_all(&mut bench, subscriber);
    }
    let report = Event::TooSlow { client: ClientId::new("blocked") };
    let reports = |bench: &TestBench| bench.events.iter().filter(|event| **event == report).count();
    assert_eq!(reports(&bench), 1);
    bench.subscribe(blocked, "t", Q1);
    while !read_all(&mut bench, subscriber).is_empty() {}
    bench.publish(publisher, publish("t", "last", Q1, 200));
    assert_eq!(read_all(&mut bench, subscriber), ["last"]);
    let lost = dropped_messages(&bench);
    assert!(lost.len() > 90, "{}", lost.len());
    let others: Vec<_> =
        lost.iter().filter(|loss| **loss != ("blocked", DropReason::QueueFull)).collect();
    assert!(others.is_empty(), "{others:?}");
    read_all(&mut bench, blocked);
    bench.cut(subscriber);
    for number in 0..100 {
        bench.send(publisher, publish("t", &number.to_string(), Q1, number + 300));
    }
    assert_eq!(waits_for(&bench, "p").as_deref(), Some("blocked"));
    assert_eq!(reports(&bench), 1);
}

/// A subscriber that reads steadily but slowly changes nothing.
#[test]
fn publisher_waits_at_most_half_of_its_keep_alive_time() {
    let check = |keep_alive_s: u16, waits: u64| {
        let mut bench = short_queue_bench();
        let subscriber = bench.connect("s", CLEAN);
        bench.subscribe(subscriber, "t", Q1);
        let flood = bench.connect("flood", CLEAN);
        let publisher = bench.send_connect(Connect { keep_alive_s, ..connect("p", CLEAN) });
        for number in 1..=10 {
            bench.send(flood, publish("t", "x", Q1, number));
        }
        bench.send(publisher, publish("t", "x", Q1, 1));
        let began = bench.now;
        while !bench.events.iter().any(|event| matches!(event, Event::TooSlow { .. })) {
            // The subscriber reads some bytes of a very large message.
            bench.wait(Duration::from_millis(500));
            bench.input(Input::Written { conn: subscriber });
            assert!(bench.now < secs(100));
        }
        let waited = bench.now.saturating_sub(began);
        assert!(waited >= secs(waits) && waited <= secs(waits + 1), "{waited:?}");
    };
    // Columns: the keep-alive (0 for none), and the longest wait, in seconds.
    check(20, 10);
    check(0, 30);
}

#[test]
fn publisher_does_not_wait_for_offline_subscribers_or_if_disabled() {
    let waits = |change: fn(&mut Settings), trouble: fn(&mut TestBench, ConnId)| {
        let mut bench = TestBench::with(|settings| {
            short_queues(&mut settings.limits);
            change(settings);
        });
        let publisher = bench.connect("p", CLEAN);
        let subscriber = bench.connect("s", KEEP_SESSION);
        bench.subscribe(subscriber, "t", Q1);
        trouble(&mut bench, subscriber);
        for number in 1..=20 {
            bench.send(publisher, publish("t", "x", Q1, number));
        }
        waits_for(&bench, "p").is_some()
    };
    assert!(waits(|_| {}, |_, _| {}));
    // The session keeps the messages.
    assert!(!waits(|_| {}, TestBench::cut));
    assert!(!waits(|settings| settings.limits.wait_for_subscribers = false, |_, _| {}));
}

#[test]
fn waiting_publishers_get_an_error_when_the_store_fails() {
    let mut bench = short_queue_bench();
    let subscriber = bench.connect("s", CLEAN);
    bench.subscribe(subscriber, "t", Q1);
    let publisher = bench.send_connect(Connect { level: ProtocolLevel::V5, ..connect("p", CLEAN) });
    for number in 1..=10 {
        bench.send(publisher, publish("t", "x", Q1, number));
    }
    assert!(waits_for(&bench, "p").is_some());
    bench.take_sent(publisher);
    bench.store_fails();
    assert!(waits_for(&bench, "p").is_none());
    let quota = Reason::QuotaExceeded;
    let refused = |packet: &Packet| matches!(packet, Packet::PubAck(ack) if ack.reason == quota);
    assert!(bench.take_sent(publisher).iter().any(refused));
}

/// Publishers often close the connection right after sending.
#[test]
fn disconnect_will_and_next_connect_come_after_waiting_messages() {
    let check = |sends_disconnect: bool| {
        let mut bench = short_queue_bench();
        let subscriber = bench.connect("s", CLEAN);
        bench.subscribe(subscriber, "#", Q1);
        let will = Some(message("will", "gone", Q1, false).into());
        let publisher = bench.send_connect(Connect { will, ..connect("p", KEEP_SESSION) });
        bench.take_sent(publisher);
        for number in 0..20 {
            bench.send(publisher, publish("t", &number.to_string(), Q1, number + 1));
        }
        if sends_disconnect {
            bench.send(publisher, disconnect());
        }
        bench.cut(publisher);
        counts::assert_consistent(&bench.broker);
        let publisher = bench.send_connect(connect("p", KEEP_SESSION));
        bench.expect(publisher, []);
        bench.wait(Duration::from_millis(900));
        let mut expected = numbers(0..20);
        if !sends_disconnect {
            expected.push("gone".to_owned());
        }
        assert_eq!(read_all(&mut bench, subscriber), expected);
        bench.expect(publisher, [connack(SESSION_PRESENT, Reason::Success)]);
        assert_eq!(dropped_messages(&bench), []);
    };
    check(true);
    check(false);
}

/// A takeover closes the old connection at once.
#[test]
fn new_connection_starts_after_waiting_messages_of_the_old_one() {
    let mut bench = short_queue_bench();
    let subscriber = bench.connect("s", CLEAN);
    bench.subscribe(subscriber, "#", Q1);
    let old = bench.connect("p", CLEAN);
    for number in 0..20 {
        bench.send(old, publish("t", &number.to_string(), Q1, number + 1));
    }
    let new = bench.send_connect(connect("p", CLEAN));
    bench.expect_closed(old, "taken over");
    bench.expect(new, []);
    bench.send(new, publish("t", "new", Q1, 1));
    let mut expected = numbers(0..20);
    expected.push("new".to_owned());
    assert_eq!(read_all(&mut bench, subscriber), expected);
    assert!(bench.is_open(new));
}

/// If one message waits, the remote broker has to keep all later ones too. So only messages that
/// the remote broker would repeat wait.
#[test]
fn only_qos_1_and_2_messages_from_a_bridge_wait() {
    for qos in [Q0, Q1] {
        let mut bench = TestBench::with(|settings| {
            short_queues(&mut settings.limits);
            settings.bridges = vec![bridge(&[("t", Direction::In, Q1, "in/", "")])];
        });
        let subscriber = bench.connect("s", CLEAN);
        bench.subscribe(subscriber, "in/t", Q1);
        let link = bench.connect_bridge(NO_SESSION);
        bench.take_bridge_sent(link);
        let flood = bench.connect("flood", CLEAN);
        for number in 1..=10 {
            bench.send(flood, publish("in/t", "x", Q1, number));
        }
        bench.send(link, publish("t", "far", qos, 1));
        let waits = bench.broker.status().bridges[0].waits_for.is_some();
        assert_eq!(waits, qos == Q1);
    }
}

#[test]
fn waiting_packets_count_for_the_memory_limit() {
    let mut bench = TestBench::with(|settings| {
        short_queues(&mut settings.limits);
        settings.limits.memory_limit = 40_000;
    });
    let publisher = bench.connect("p", CLEAN);
    let subscriber = bench.connect("s", CLEAN);
    bench.subscribe(subscriber, "t", Q1);
    for number in 1..=4 {
        bench.send(publisher, publish("t", &"x".repeat(10_000), Q1, number));
    }
    let other = bench.connect("other", CLEAN);
    bench.send(other, publish("u", &"x".repeat(10_000), Q1, 1));
    bench.expect_closed(other, "memory_limit");
}

#[test]
fn shutdown_handles_waiting_messages() {
    let mut bench = short_queue_bench();
    let publisher = bench.connect("p", CLEAN);
    let subscriber = bench.connect("s", KEEP_SESSION);
    bench.subscribe(subscriber, "t", Q1);
    for number in 1..=20 {
        bench.send(publisher, retain(publish(&format!("t/{number}"), "x", Q1, number)));
        bench.send(publisher, publish("t", "x", Q1, number + 100));
    }
    bench.input(Input::Shutdown);
    assert_eq!(bench.stored.retained.len(), 20);
}

/// Blocked packets are handled in portions, so some still wait when the subscriber is gone.
#[test]
fn status_is_known_while_publishers_wait_for_a_session_that_has_ended() {
    let mut bench = short_queue_bench();
    let subscriber = bench.connect("s", CLEAN);
    bench.subscribe(subscriber, "t", Q1);
    let publishers = ["a", "b", "c", "d"].map(|client| bench.connect(client, CLEAN));
    let payload = "x".repeat(40_000);
    for number in 1..=3 {
        for conn in publishers {
            bench.send(conn, publish("t", &payload, Q1, number));
        }
    }
    assert!(publishers.len() > 2 && waits_for(&bench, "d").as_deref() == Some("s"));
    bench.broker.handle(
        bench.now,
        Input::Closed { conn: subscriber, reason: "cut".into() },
        &mut Vec::new(),
    );
    assert_eq!(waits_for(&bench, "d"), None);
}
