//! Keep-alive of clients. [MQTT-3.1.2-22; 3.1.1: MQTT-3.1.2-24]

use crate::broker::tests::test_bench::*;

#[test]
fn client_is_closed_after_one_and_a_half_keep_alive_times() {
    let check = |keep_alive_s: u16, silence: u64, open: bool| {
        let mut bench = TestBench::new();
        let conn = bench.send_connect(Connect { keep_alive_s, ..connect("a", CLEAN) });
        bench.wait(secs(20));
        bench.send(conn, Packet::PingReq);
        bench.wait(secs(silence));
        assert_eq!(bench.is_open(conn), open, "{keep_alive_s} s, {silence} s of silence");
    };
    check(0, 1_000_000, true);
    check(20, 29, true);
    check(20, 30, false);
    check(u16::MAX, 98_302, true);
    check(u16::MAX, 98_303, false);
}

#[test]
fn any_packet_restarts_the_keep_alive_time() {
    let mut bench = TestBench::new();
    let conn = bench.send_connect(Connect { keep_alive_s: 10, ..connect("a", CLEAN) });
    for _ in 0..10 {
        bench.wait(secs(14));
        bench.send(conn, publish("t", "x", Q0, 0));
    }
    assert!(bench.is_open(conn));
    bench.wait(secs(15));
    bench.expect_closed(conn, "one and a half times the keep-alive");
}

#[test]
fn keep_alive_time_stops_while_a_slow_store_blocks_reading() {
    let mut bench = TestBench::new();
    let p = bench.connect("p", KEEP_SESSION);
    let quiet = bench.send_connect(Connect { keep_alive_s: 10, ..connect("quiet", CLEAN) });
    bench.hold_commits();
    let mut number = 0;
    while !bench.broker.is_store_overloaded() {
        number += 1;
        bench.send(p, publish("t", "x", Q2, number));
    }
    bench.wait(secs(100));
    bench.commit();
    bench.wait(secs(14));
    assert!(bench.is_open(quiet));
    bench.wait(secs(2));
    bench.expect_closed(quiet, "keep-alive");
}

/// The longest keep-alive timer would stay for 27 hours.
#[test]
fn closed_connections_leave_no_timers() {
    let mut bench = TestBench::new();
    for _ in 0..100 {
        let conn = bench.send_connect(Connect { keep_alive_s: u16::MAX, ..connect("a", CLEAN) });
        bench.wait(secs(11));
        bench.send(conn, Packet::PingReq);
        bench.send(conn, disconnect());
    }
    assert_eq!(bench.broker.deadline(), None);
}
