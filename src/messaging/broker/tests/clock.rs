//! The system clock is changed while the broker is off. State without an expiry time is never lost.
//! State with one expires when the clock shows that time. So a clock that was wrong for a while, as
//! on a board without a battery, deletes nothing that expires later.

use super::test_bench::*;

/// Seconds since 1970, large enough that tests can set the clock back.
const FIRST_START_S: u64 = 1_500_000_000;
const HOUR_S: u32 = 3600;

/// Restarts the broker with a clock that is changed by `seconds`.
fn restart_with_clock_change(bench: &mut TestBench, seconds: i64) {
    let now = i64::try_from(bench.now.as_secs()).expect("a time");
    bench.now = secs(u64::try_from(now + seconds).expect("not before 1970"));
    bench.power_cycle(|_| {});
}

/// Sessions, queues, retained messages and a will, with an expiry time of one hour and without one.
fn bench_with_state() -> TestBench {
    let mut bench = TestBench::new();
    bench.wait(secs(FIRST_START_S));
    let watcher = bench.connect5("watcher", CLEAN, &[session_expiry(NEVER)]);
    bench.subscribe(watcher, "will", Q1);
    for (name, expiry) in [("forever", NEVER), ("an hour", HOUR_S)] {
        let conn = bench.connect5(name, CLEAN, &[session_expiry(expiry)]);
        bench.subscribe(conn, "t", Q2);
        bench.cut(conn);
    }
    let old = bench.connect("3.1.1", KEEP_SESSION);
    bench.subscribe(old, "t", Q2);
    bench.cut(old);
    let will = Will { delay_s: HOUR_S, ..message("will", "gone", Q1, false).into() };
    let conn = bench.send_connect(Connect {
        will: Some(will),
        ..connect5("wills", CLEAN, &[session_expiry(NEVER)])
    });
    bench.cut(conn);
    let a = bench.connect5("a", CLEAN, &[]);
    bench.publish(a, retain(publish("t", "stays", Q2, 1)));
    bench.publish(a, retain(with(publish("u", "goes", Q2, 1), &[message_expiry(HOUR_S)])));
    bench.publish(a, with(publish("t", "goes", Q2, 1), &[message_expiry(HOUR_S)]));
    bench.publish(a, publish("t", "stays too", Q2, 1));
    bench
}

#[test]
fn clock_change_deletes_only_state_that_expired() {
    let first_start = i64::try_from(FIRST_START_S).expect("a time");
    let hour = i64::from(HOUR_S);
    for seconds in [-first_start, -1_000_000_000, -hour, -1, 0, 1, hour - 1, hour, 10_000_000_000] {
        for second_change in [0, seconds.min(0) / 2, -seconds.min(0)] {
            let mut bench = bench_with_state();
            restart_with_clock_change(&mut bench, seconds);
            if second_change != 0 && seconds + second_change >= -first_start {
                restart_with_clock_change(&mut bench, second_change);
            }
            let expired = seconds >= hour;
            let context = format!("{seconds} s, then {second_change} s");
            let has = |bench: &TestBench, name: &str| {
                bench.stored.sessions.contains_key(&ClientId::new(name))
            };
            assert_eq!(has(&bench, "an hour"), !expired, "{context}");
            assert_eq!(bench.broker.status().retained, 1 + usize::from(!expired), "{context}");
            for name in ["forever", "3.1.1"] {
                let properties = [session_expiry(NEVER)];
                let conn = if name == "3.1.1" {
                    bench.send_connect(connect(name, KEEP_SESSION))
                } else {
                    bench.send_connect(connect5(name, KEEP_SESSION, &properties))
                };
                assert!(bench.expect_accepted(conn), "{context}: {name}");
                let expected: &[_] =
                    if expired { &["stays", "stays too"] } else { &["stays", "goes", "stays too"] };
                assert_eq!(bench.take_payloads(conn), expected, "{context}: {name}");
            }
            let end = secs(FIRST_START_S + u64::from(HOUR_S));
            bench.wait(end.saturating_sub(bench.now));
            assert!(!has(&bench, "an hour"), "{context}");
            let watcher = bench.connect5("watcher", KEEP_SESSION, &[session_expiry(NEVER)]);
            assert_eq!(bench.take_payloads(watcher), ["gone"], "{context}");
        }
    }
}
