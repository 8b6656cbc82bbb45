//! Tests the broker's limits, such as `max_inflight_messages` and `max_queued_messages`: what it
//! keeps for a client is bounded, and what happens to the messages beyond the bound.

use super::test_bench::*;
use crate::broker::event::DropReason;
use crate::broker::settings::Limits;

/// A broker, and a subscriber that has acknowledged none of `count` QoS 1 messages.
fn flooded(change: impl FnOnce(&mut Limits), online: bool, count: u16) -> (TestBench, ConnId) {
    let mut bench = TestBench::with(|settings| change(&mut settings.limits));
    let a = bench.connect("a", CLEAN);
    let b = bench.connect("b", KEEP_SESSION);
    bench.subscribe(b, "t", Q1);
    if !online {
        bench.cut(b);
    }
    for number in 1..=count {
        bench.publish(a, publish("t", "12345678", Q1, number));
    }
    (bench, b)
}

fn queued_for(bench: &TestBench, client: &str) -> usize {
    let mut sessions = bench.broker.status().sessions.into_iter();
    sessions.find(|session| session.client.as_str() == client).expect("a session").queued
}

#[test]
fn by_default_an_offline_client_gets_more_than_a_thousand_messages() {
    let (bench, _) = flooded(|_| {}, false, 5000);
    assert_eq!(queued_for(&bench, "b"), 5000);
    // This is how a config file sets mosquitto's default.
    let (bench, _) = flooded(|limits| limits.max_queued_for_bridge = 1000, false, 5000);
    assert_eq!(queued_for(&bench, "b"), 1000);
}

/// One queue holds 64 MiB, and the queues of offline clients stop growing at 256 MiB for all.
#[test]
fn clients_that_never_return_cannot_fill_the_memory() {
    let mut bench = TestBench::new();
    let publisher = bench.connect("from", CLEAN);
    let mut queued = Vec::new();
    for name in ["a", "b", "c", "d", "e"] {
        let subscriber = bench.connect(name, KEEP_SESSION);
        bench.subscribe(subscriber, name, Q1);
        bench.cut(subscriber);
        for _ in 0..1000 {
            bench.publish(publisher, publish(name, "", Q1, 1));
        }
        let large = publish(name, &"x".repeat(1_000_000), Q1, 1);
        for _ in 0..70 {
            bench.publish(publisher, large.clone());
        }
        queued.push(queued_for(&bench, name));
    }
    assert_eq!(queued, [1066, 1066, 1066, 1066, 1003]);
}

/// `max_inflight_messages` and `max_inflight_bytes`
#[test]
fn inflight_limits_bound_what_is_sent_before_a_puback() {
    let check = |messages: u16, bytes: usize, expected: usize| {
        let change = |limits: &mut Limits| {
            limits.max_inflight_messages = messages;
            limits.max_inflight_bytes = bytes;
        };
        let (mut bench, b) = flooded(change, true, 50);
        assert_eq!(bench.take_sent(b).len(), expected);
        for number in 1..=u16::try_from(expected).expect("few") {
            bench.send(b, puback(number));
        }
        assert_eq!(bench.take_sent(b).len(), expected.min(50 - expected));
    };
    // Columns: the limits in messages and bytes (0 for none), and how many of 50 are sent. Each
    // message has 9 bytes.
    check(20, 0, 20);
    check(1, 0, 1);
    check(0, 0, 50);
    check(0, 27, 3);
    check(20, 1, 1); // A larger message is sent alone, or it would wait forever.
}

/// `max_queued_messages` and `max_queued_bytes`
#[test]
fn queue_limits_refuse_the_newest_message() {
    let check = |messages: usize, bytes: usize, kept: usize| {
        let change = |limits: &mut Limits| {
            limits.max_queued_messages = messages;
            limits.max_queued_bytes = bytes;
        };
        let (bench, _) = flooded(change, false, 50);
        let status = bench.broker.status();
        assert_eq!(status.sessions.iter().map(|session| session.queued).sum::<usize>(), kept);
        assert_eq!(usize::try_from(status.refused).expect("few"), 50 - kept);
        let drops = bench.events.iter().filter(|event| {
            matches!(event, Event::Dropped { reason: DropReason::QueueFull, client, .. }
                if client.as_str() == "b")
        });
        assert_eq!(drops.count(), 50 - kept);
    };
    // Columns: the limits in messages and bytes (0 for none), and how many of 50 are kept.
    check(1000, 0, 50);
    check(7, 0, 7);
    check(0, 0, 50);
    check(0, 29, 3);
}

#[test]
fn stalled_connection_gets_nothing_until_it_reads_again() {
    let (mut bench, b) = flooded(|limits| limits.wait_for_subscribers = false, true, 0);
    let a = bench.connect("a", CLEAN);
    bench.input(Input::Stalled { conn: b });
    bench.publish(a, publish("t", "1", Q1, 1));
    bench.publish(a, publish("t", "2", Q0, 0));
    bench.expect(b, []);
    assert_eq!(bench.broker.status().refused, 1);
    bench.input(Input::Drained { conn: b });
    bench.expect(b, [publish("t", "1", Q1, 1)]);
}

#[test]
fn max_connections_and_max_qos_of_wills_are_enforced() {
    let mut bench = TestBench::with(|settings| {
        settings.limits.max_connections = Some(2);
        settings.limits.max_qos = Q1;
    });
    let a = bench.connect("a", CLEAN);
    bench.connect("b", CLEAN);
    let third = bench.new_conn();
    bench.input(Input::Accepted { conn: third });
    bench.expect_closed(third, "max_connections");
    bench.cut(a);
    let will = Some(message("will", "gone", Q2, false).into());
    let conn = bench.send_connect(Connect { will, ..connect("c", CLEAN) });
    bench.expect(conn, [connack(NO_SESSION, Reason::NotAuthorized)]);
}

/// The limits are a number of answers and a number of bytes.
#[test]
fn answers_that_wait_for_the_store_are_bounded() {
    let mut bench = TestBench::new();
    let a = bench.connect("a", KEEP_SESSION);
    bench.hold_commits();
    bench.send(a, publish("t", "x", Q2, 1));
    let mut sent: u32 = 0;
    while bench.is_open(a) && sent < 1_000_000 {
        bench.send(a, Packet::PingReq);
        sent += 1;
    }
    bench.expect_closed(a, "wait for the store");

    let mut bench = TestBench::new();
    let a = bench.connect("a", CLEAN);
    let b = bench.connect("b", KEEP_SESSION);
    bench.subscribe(b, "#", Q0);
    bench.hold_commits();
    bench.send(b, publish("u", "x", Q2, 1));
    let large = "x".repeat(1_000_000);
    for _ in 0..170 {
        bench.send(a, publish("t", &large, Q0, 0));
    }
    assert!(bench.broker.status().refused > 20);
    assert!(bench.is_open(b));
    bench.commit();
    assert!(bench.take_sent(b).len() > 20);
}

/// A bridge needs one for its SUBSCRIBE.
#[test]
fn unlimited_window_leaves_packet_ids_for_a_bridge() {
    let mut bench = TestBench::with(|settings| {
        settings.limits.max_inflight_messages = 0;
        settings.limits.max_queued_messages = 0;
        settings.persistence = false;
        let rules = [("t", Direction::Out, Q1, "", ""), ("u", Direction::In, Q1, "", "")];
        settings.bridges = vec![bridge(&rules)];
    });
    let a = bench.connect("a", CLEAN);
    for _ in 0..=u16::MAX {
        bench.send(a, publish("t", "x", Q1, 1));
    }
    let link = bench.connect_bridge(NO_SESSION);
    bench.cut(link);
    let link = bench.connect_bridge(SESSION_PRESENT);
    let mut used = std::collections::BTreeSet::new();
    for packet in bench.take_sent(link) {
        if let Packet::Publish(Publish { packet_id: Some(id), .. })
        | Packet::Subscribe(Subscribe { id, .. }) = packet
        {
            assert!(used.insert(id), "{id} is in use");
        }
    }
    // Messages leave 15 packet ids free, and the SUBSCRIBE takes one of those.
    assert_eq!(used.len(), usize::from(u16::MAX) - 14);
}

#[test]
fn memory_limit_refuses_large_messages_until_memory_is_free() {
    let body = "x".repeat(10_000);
    let mut bench = TestBench::with(|settings| settings.limits.memory_limit = 35_000);
    let v5_connect = |id: &str| Connect { level: ProtocolLevel::V5, ..connect(id, CLEAN) };
    let a = bench.send_connect(v5_connect("a"));
    let b = bench.connect("b", KEEP_SESSION);
    bench.subscribe(b, "t", Q1);
    bench.cut(b);
    bench.take_sent(a);
    for number in 1..=3 {
        bench.send(a, publish("t", &body, Q1, number));
        bench.expect(a, [puback(number)]);
    }
    let reason = Reason::QuotaExceeded;
    let properties = Properties::of(&[Property::ReasonString("memory_limit is reached")]);
    let refused = |number: u16| Ack { id: id(number), reason, properties: properties.clone() };
    bench.send(a, publish("t", &body, Q1, 4));
    bench.expect(a, [Packet::PubAck(refused(4))]);
    bench.send(a, publish("t", &body, Q2, 5));
    bench.expect(a, [Packet::PubRec(refused(5))]);
    let dropped =
        |event: &&Event| matches!(event, Event::Dropped { reason: DropReason::Memory, .. });
    assert_eq!(bench.events.iter().filter(dropped).count(), 2);
    // Messages that are not kept are accepted, and small ones still fit.
    bench.send(a, publish("t", &body, Q0, 0));
    bench.send(a, retain(publish("r", "small", Q1, 6)));
    bench.expect(a, [Packet::PubAck(Ack::with_reason(id(6), Reason::NoMatchingSubscribers))]);
    // MQTT 3.1.1 and QoS 0 have no error code for this.
    let c = bench.connect("c", CLEAN);
    bench.send(c, publish("t", &body, Q1, 1));
    bench.expect_closed(c, "memory_limit is reached");
    let c = bench.send_connect(v5_connect("c"));
    bench.send(c, retain(publish("t", &body, Q0, 0)));
    bench.expect_closed(c, "memory_limit is reached");
    let will = Some(message("t", &body, Q1, false).into());
    let d = bench.send_connect(Connect { will, ..connect("d", CLEAN) });
    bench.expect(d, [connack(NO_SESSION, reason)]);
    let b = bench.connect("b", KEEP_SESSION);
    for number in 1..=3 {
        bench.send(b, puback(number));
    }
    bench.send(a, publish("t", &body, Q1, 7));
    bench.expect(a, [puback(7)]);
}

/// Repeats of accepted messages are still recognized.
#[test]
fn clearing_retained_messages_frees_full_memory() {
    let mut bench = TestBench::with(|settings| settings.limits.memory_limit = 2000);
    let a = bench.connect("a", CLEAN);
    bench.send(a, publish("t", "x", Q2, 1));
    bench.expect(a, [pubrec(1)]);
    let mut kept = 0;
    while bench.is_open(a) {
        bench.publish(a, retain(publish(&format!("r/{kept}"), "x", Q1, 2)));
        kept += 1;
    }
    bench.expect_closed(a, "memory_limit is reached");
    let a = bench.connect("a", CLEAN);
    bench.send(a, retain(publish("not/there", "", Q1, 1)));
    bench.expect_closed(a, "memory_limit is reached");
    let mut b = bench.connect("b", KEEP_SESSION);
    bench.send(b, retain(publish("r/0", "", Q1, 1)));
    bench.send(b, publish("t", "x", Q2, 2));
    bench.expect(b, [puback(1), pubrec(2)]);
    bench.send(b, retain(publish("r/new", "x", Q1, 3)));
    bench.expect(b, [puback(3)]);
    bench.cut(b);
    b = bench.connect("b", KEEP_SESSION);
    bench.send(b, dup(publish("t", "x", Q2, 2)));
    bench.expect(b, [pubrec(2)]);
}

#[test]
fn qos_0_message_is_accepted_but_not_queued_if_memory_is_full() {
    let check = |queue: bool, upgrade: bool| {
        let mut bench = TestBench::with(|settings| {
            settings.limits.memory_limit = 1000;
            settings.limits.queue_qos0_messages = queue;
            settings.limits.upgrade_outgoing_qos = upgrade;
        });
        let a = bench.connect("a", CLEAN);
        let b = bench.connect("b", KEEP_SESSION);
        bench.subscribe(b, "t", if upgrade { Q1 } else { Q0 });
        bench.cut(b);
        for _ in 0..100 {
            bench.send(a, publish("t", "x", Q0, 0));
        }
        assert!(bench.is_open(a));
        let status = bench.broker.status();
        let queued: usize = status.sessions.iter().map(|session| session.queued).sum();
        assert!(queued > 0 && queued < 10, "{queued}");
        assert_eq!(usize::try_from(status.refused), Ok(100 - queued));
    };
    check(true, false);
    check(false, true);
}

/// Sessions without a connection count too, sessions of bridges do not.
#[test]
fn global_max_clients_limits_the_number_of_sessions() {
    let mut bench = TestBench::with(|settings| {
        settings.limits.global_max_clients = Some(2);
        settings.bridges = vec![bridge(&[("t", Direction::Out, Q1, "", "")])];
    });
    let a = bench.connect("a", CLEAN);
    let b = bench.connect("b", KEEP_SESSION);
    bench.cut(b);
    let conn = bench.send_connect(connect("c", CLEAN));
    bench.expect(conn, [connack(NO_SESSION, Reason::ServerBusy)]);
    bench.expect_closed(conn, "global_max_clients is reached");
    let conn = bench.send_connect(connect("", CLEAN));
    bench.expect(conn, [connack(NO_SESSION, Reason::ServerBusy)]);
    // A client that has a session may connect, also with a clean session.
    bench.connect("b", KEEP_SESSION);
    bench.connect("b", CLEAN);
    bench.send(a, disconnect());
    bench.connect("c", CLEAN);
}

/// As with a full disk: nothing that was acknowledged is lost. It is the same for a bridge of this broker and for one that
/// another broker has to here.
#[test]
fn messages_for_a_full_bridge_are_refused() {
    for is_own in [true, false] {
        let mut bench = TestBench::with(|settings| {
            settings.limits.max_queued_for_bridge = 2;
            if is_own {
                settings.bridges = vec![bridge(&[("t", Direction::Out, Q1, "", "")])];
            }
        });
        if !is_own {
            let far = bench.send_connect(Connect { bridge: true, ..connect("far", KEEP_SESSION) });
            bench.subscribe(far, "t", Q1);
            bench.cut(far);
            bench.power_cycle(|_| {});
        }
        let a = bench.connect("a", CLEAN);
        for number in 1..=2 {
            bench.publish(a, publish("t", &number.to_string(), Q1, number));
        }
        bench.publish(a, publish("other", "x", Q1, 3));
        bench.publish(a, publish("t", "x", Q0, 0));
        bench.send(a, publish("t", "3", Q1, 4));
        bench.expect_closed(a, "the queue of a bridge is full");
        let far = if is_own {
            bench.connect_bridge(NO_SESSION)
        } else {
            bench.send_connect(Connect { bridge: true, ..connect("far", KEEP_SESSION) })
        };
        bench.take_sent(far);
        bench.send(far, puback(1));
        let a = bench.connect("a", CLEAN);
        bench.publish(a, publish("t", "3", Q1, 1));
        assert!(bench.is_open(a), "{is_own}");
    }
}
