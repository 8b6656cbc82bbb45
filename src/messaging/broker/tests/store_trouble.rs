//! A store that fails or is full: the broker acknowledges nothing that is not durable, undoes
//! nothing, and continues when the store works again.

use std::assert_matches;

use super::test_bench::*;

#[test]
fn failing_store_refuses_only_what_must_be_durable() {
    let mut bench = TestBench::new();
    let a = bench.connect("a", KEEP_SESSION);
    let b = bench.connect("b", CLEAN);
    let c = bench.connect("c", CLEAN);
    bench.subscribe(c, "#", Q2);
    bench.hold_commits();
    bench.send(a, publish("t", "1", Q2, 1));
    bench.store_fails();
    bench.store_fails();
    let reports =
        bench.events.iter().filter(|event| matches!(event, Event::StoreFails { .. })).count();
    assert_eq!(reports, 1);
    assert_eq!(bench.broker.status().store_error.as_deref(), Some("the disk is full"));
    bench.expect(a, []);
    bench.send(a, subscribe(2, &[("t", Q1)]));
    bench.send(b, publish("t", "2", Q1, 1));
    bench.expect_closed(b, "the store does not take anything");
    let refused = [connack(NO_SESSION, Reason::ServerUnavailable)];
    let conn = bench.send_connect(connect("d", KEEP_SESSION));
    bench.expect(conn, refused.clone());
    // A will may need the store when the client is gone and cannot get an error.
    let will = Some(message("t", "gone", Q1, true).into());
    let conn = bench.send_connect(Connect { will, ..connect("e", CLEAN) });
    bench.expect(conn, refused);
    // QoS 0 needs no store.
    let conn = bench.send_connect(connect("f", CLEAN));
    bench.send(conn, publish("t", "3", Q0, 0));
    assert!(bench.is_open(conn));
    bench.commit();
    assert_eq!(bench.events.last(), Some(&Event::StoreWorks));
    bench.expect(a, [pubrec(1), suback(2, &[None])]);
    bench.expect(c, [publish("t", "1", Q2, 1), publish("t", "3", Q0, 0)]);
    bench.send(a, publish("t", "4", Q1, 9));
    bench.commit();
    bench.expect(a, [puback(9)]);
}

#[test]
fn uncommitted_records_do_not_grow_while_the_store_fails() {
    let mut bench = TestBench::new();
    let a = bench.connect("a", KEEP_SESSION);
    bench.hold_commits();
    bench.send(a, subscribe(1, &[("#", Q2)]));
    bench.store_fails();
    let mut waiting_after_round_10 = 0;
    for round in 0..100 {
        let will = Some(message("t", "gone", Q1, true).into());
        let conn = bench.send_connect(Connect { will, ..connect(&format!("c{round}"), CLEAN) });
        bench.send(conn, publish("t", "x", Q0, 0));
        bench.send(conn, retain(publish("t", "x", Q0, 0)));
        bench.cut(conn);
        if round == 10 {
            waiting_after_round_10 = bench.broker.commits.waiting();
        }
    }
    assert_eq!(bench.broker.commits.waiting(), waiting_after_round_10);
}

#[test]
fn client_without_a_stored_session_gets_errors_while_the_store_fails() {
    let mut bench = TestBench::new();
    let stuck = bench.connect("stuck", KEEP_SESSION);
    bench.hold_commits();
    bench.send(stuck, retain(publish("t", "x", Q1, 1)));
    bench.store_fails();
    bench.expect(stuck, []);
    let v5 = bench.send_connect(Connect { level: ProtocolLevel::V5, ..connect("v5", CLEAN) });
    assert_matches!(bench.take_sent(v5)[..], [Packet::ConnAck(_)]);
    bench.send(v5, subscribe(1, &[("u", Q1)]));
    bench.expect(v5, [suback(1, &[Some(Q1)])]);
    bench.send(v5, publish("t", "y", Q1, 2));
    let sent = bench.take_sent(v5);
    let quota = Reason::QuotaExceeded;
    assert_matches!(&sent[..], [Packet::PubAck(ack)] if ack.reason == quota);
    assert!(bench.is_open(v5));
    let v311 = bench.send_connect(connect("v311", CLEAN));
    bench.expect(v311, [connack(NO_SESSION, Reason::Success)]);
    bench.send(v311, publish("t", "z", Q1, 3));
    bench.expect_closed(v311, "store");
    // A client whose clean session replaces a stored one has to wait.
    bench.cut(stuck);
    let again = bench.send_connect(connect("stuck", CLEAN));
    bench.expect(again, []);
    bench.commit();
    bench.expect(again, []);
    bench.commit();
    bench.expect(again, [connack(NO_SESSION, Reason::Success)]);
}

/// The store still commits from its reserve, and the broker accepts no new messages.
#[test]
fn clients_can_empty_their_queues_while_the_disk_is_full() {
    let mut bench = TestBench::new();
    let away = bench.connect("away", KEEP_SESSION);
    bench.subscribe(away, "t", Q1);
    bench.cut(away);
    let a = bench.connect("a", CLEAN);
    bench.publish(a, publish("t", "1", Q1, 1));
    bench.publish(a, retain(publish("old", "x", Q1, 2)));
    let full = |reason: Option<&str>| Input::StoreFull { reason: reason.map(str::to_owned) };
    bench.input(full(Some("no space")));
    bench.input(full(Some("no space")));
    assert_eq!(bench.broker.status().store_error.as_deref(), Some("no space"));
    let away = bench.send_connect(connect("away", KEEP_SESSION));
    bench.expect(away, [connack(SESSION_PRESENT, Reason::Success), publish("t", "1", Q1, 1)]);
    bench.send(away, puback(1));
    bench.send(away, subscribe(2, &[("t", Q1), ("u", Q1)]));
    bench.expect(away, [suback(2, &[Some(Q1), None])]);
    let session = &bench.stored.sessions[&ClientId::new("away")];
    assert!(session.deliveries.is_empty(), "its queue is empty on the disk, too");

    // Messages that free space or need none are accepted.
    bench.send(a, retain(publish("old", "", Q1, 3)));
    bench.expect(a, [puback(3)]);
    bench.send(a, publish("t", "2", Q0, 0));
    bench.expect(away, [publish("t", "2", Q0, 0)]);
    bench.send(a, publish("t", "3", Q1, 4));
    bench.expect_closed(a, "the store does not take anything");

    // An MQTT 5 client gets an error code, even if an earlier message is not answered yet.
    bench.input(full(None));
    let v5 = bench.send_connect(Connect { level: ProtocolLevel::V5, ..connect("v5", CLEAN) });
    bench.take_sent(v5);
    bench.hold_commits();
    bench.send(v5, publish("t", "4", Q1, 1));
    bench.input(full(Some("no space")));
    bench.send(v5, publish("t", "5", Q1, 2));
    bench.commit();
    let reasons: Vec<_> = bench
        .take_sent(v5)
        .into_iter()
        .map(|packet| match packet {
            Packet::PubAck(ack) => (ack.id.get(), ack.reason),
            other => panic!("{other:?}"),
        })
        .collect();
    assert_eq!(reasons, [(1, Reason::Success), (2, Reason::QuotaExceeded)]);
    bench.input(full(None));
    let is_store_event =
        |event: &Event| matches!(event, Event::StoreFails { .. } | Event::StoreWorks);
    assert_eq!(bench.events.iter().filter(|event| is_store_event(event)).count(), 4);
}

/// Commits fail when the reserve of the store is used up.
#[test]
fn disk_can_still_be_full_when_commits_work_again() {
    let mut bench = TestBench::new();
    bench.connect("a", KEEP_SESSION);
    bench.hold_commits();
    let b = bench.send_connect(connect("b", CLEAN));
    bench.send(b, retain(publish("t", "1", Q1, 1)));
    bench.input(Input::StoreFull { reason: Some("no space".to_owned()) });
    bench.store_fails();
    bench.commit();
    assert!(!bench.events.contains(&Event::StoreWorks));
    bench.send(b, publish("t", "2", Q1, 2));
    bench.expect_closed(b, "the store does not take anything");
    bench.input(Input::StoreFull { reason: None });
    assert_eq!(bench.events.last(), Some(&Event::StoreWorks));
}

/// Mosquitto's bridge sends one SUBSCRIBE for each of its rules, all at once.
#[test]
fn a_client_with_very_many_waiting_answers_is_not_read_until_the_commit() {
    let mut bench = TestBench::new();
    let a = bench.connect("a", KEEP_SESSION);
    bench.hold_commits();
    bench.send(a, subscribe(1, &[("t", Q1)]));
    let mut requests = 1;
    while !bench.paused.contains(&a) {
        bench.send(a, Packet::PingReq);
        requests += 1;
        assert!(requests < 100_000, "the answers take more and more memory");
    }
    bench.commit();
    assert!(bench.is_open(a) && !bench.paused.contains(&a));
    assert_eq!(bench.take_sent(a).len(), requests);
}
