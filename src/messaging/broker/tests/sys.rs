//! Statistics that a broker publishes under `$SYS`.

use std::assert_matches;
use std::collections::BTreeMap;

use super::test_bench::*;

const INTERVAL_S: u64 = 10;

fn bench_with_statistics() -> TestBench {
    TestBench::with(|settings| settings.sys_interval = secs(INTERVAL_S))
}

/// The values that a client received. The keys have no `$SYS/broker/`.
fn take_values(bench: &mut TestBench, conn: ConnId) -> BTreeMap<String, String> {
    let mut values = BTreeMap::new();
    for packet in bench.take_sent(conn) {
        let Packet::Publish(publish) = packet else { panic!("{packet:?}") };
        let name = publish.topic.as_str().strip_prefix("$SYS/broker/").expect("such a topic");
        let value = String::from_utf8(publish.payload.to_vec()).expect("text");
        values.insert(name.to_owned(), value);
    }
    values
}

/// Asserts that each of these topics has this value. Other topics are not checked.
#[track_caller]
fn expect(values: &BTreeMap<String, String>, expected: &[(&str, &str)]) {
    for (name, value) in expected {
        assert_eq!(values.get(*name).map(String::as_str), Some(*value), "{name}: {values:?}");
    }
}

/// [mosquitto's manual, section "Broker status"]
#[test]
fn new_subscriber_gets_all_values_under_the_names_of_mosquitto() {
    let mut bench = bench_with_statistics();
    let conn = bench.connect("a", CLEAN);
    bench.subscribe(conn, "$SYS/broker/#", Q0);
    let values = take_values(&mut bench, conn);
    let mut names: Vec<String> = "version uptime clients/total clients/connected clients/active \
         clients/disconnected clients/inactive clients/maximum clients/expired bytes/received \
         bytes/sent messages/received messages/sent messages/stored store/messages/count \
         store/messages/bytes publish/messages/received publish/messages/sent \
         publish/messages/dropped publish/bytes/received publish/bytes/sent \
         subscriptions/count shared_subscriptions/count connections/socket/count"
        .split_whitespace()
        .map(str::to_owned)
        .collect();
    // The second one is not in mosquitto.
    names.extend(["retained messages/count", "clients/queued"].map(str::to_owned));
    for load in "connections sockets messages/received messages/sent publish/received publish/sent \
                 publish/dropped bytes/received bytes/sent"
        .split_whitespace()
    {
        names.extend([1, 5, 15].map(|span| format!("load/{load}/{span}min")));
    }
    names.sort();
    assert_eq!(values.keys().cloned().collect::<Vec<_>>(), names);
    let version = format!("twinboard version {}", env!("CARGO_PKG_VERSION"));
    expect(&values, &[("version", &version), ("uptime", "0 seconds"), ("clients/total", "0")]);
    expect(&values, &[("load/sockets/1min", "0.00"), ("retained messages/count", "0")]);
}

#[test]
fn later_only_changed_values_are_published() {
    let mut bench = bench_with_statistics();
    let a = bench.connect("a", CLEAN);
    bench.subscribe(a, "$SYS/#", Q0);
    bench.take_sent(a);
    bench.wait(secs(INTERVAL_S - 1));
    bench.expect(a, []);
    bench.wait(secs(1));
    let values = take_values(&mut bench, a);
    expect(
        &values,
        &[
            ("uptime", "10 seconds"),
            ("clients/total", "1"),
            ("clients/connected", "1"),
            ("clients/active", "1"),
            ("clients/maximum", "1"),
            ("messages/received", "2"),
            ("subscriptions/count", "1"),
            ("connections/socket/count", "1"),
            // One in ten seconds is 6 a minute, of which 1 - e^(-1/6) counts.
            ("load/connections/1min", "0.92"),
            ("load/sockets/5min", "0.20"),
            ("load/messages/received/15min", "0.13"),
        ],
    );
    let unchanged = ["version", "clients/inactive", "messages/stored", "publish/messages/received"];
    assert!(unchanged.iter().all(|name| !values.contains_key(*name)), "{values:?}");
}

#[test]
fn values_count_clients_messages_and_bytes() {
    let mut bench = bench_with_statistics();
    let watcher = bench.connect("watcher", CLEAN);
    let a = bench.connect("a", CLEAN);
    let b = bench.connect("b", KEEP_SESSION);
    bench.subscribe(b, "t/#", Q1);
    bench.subscribe(b, "$share/g/u", Q1);
    bench.publish(a, publish("t", "1234", Q0, 0));
    bench.publish(a, retain(publish("t", "56", Q1, 1)));
    bench.cut(b);
    bench.publish(a, publish("t", "789", Q1, 2));
    bench.input(Input::Stalled { conn: watcher });
    bench.input(Input::Drained { conn: watcher });
    bench.input(Input::Traffic { received_bytes: 1000, sent_bytes: 30 });
    bench.input(Input::Traffic { received_bytes: 1, sent_bytes: 2 });
    bench.wait(secs(INTERVAL_S));
    bench.subscribe(watcher, "$SYS/#", Q0);
    let values = take_values(&mut bench, watcher);
    expect(
        &values,
        &[
            ("clients/total", "3"),
            ("clients/connected", "2"),
            ("clients/disconnected", "1"),
            ("clients/inactive", "1"),
            ("clients/maximum", "3"),
            ("subscriptions/count", "1"),
            ("shared_subscriptions/count", "1"),
            ("publish/messages/received", "3"),
            ("publish/messages/sent", "2"),
            ("publish/bytes/received", "9"),
            ("publish/bytes/sent", "6"),
            // Received: 3 CONNECT, 2 SUBSCRIBE, 3 PUBLISH.
            // Sent: 3 CONNACK, 2 SUBACK, 2 PUBACK, 2 PUBLISH.
            ("messages/received", "8"),
            ("messages/sent", "9"),
            ("messages/stored", "2"),
            ("store/messages/count", "2"),
            ("store/messages/bytes", "5"),
            ("retained messages/count", "1"),
            ("bytes/received", "1001"),
            ("bytes/sent", "32"),
            ("publish/messages/dropped", "0"),
            ("clients/expired", "0"),
        ],
    );
}

#[test]
fn values_count_expired_sessions_and_dropped_messages() {
    let mut bench = TestBench::with(|settings| {
        settings.sys_interval = secs(INTERVAL_S);
        settings.limits.persistent_client_expiration_s = Some(3);
        settings.limits.max_queued_messages = 1;
    });
    let a = bench.connect("a", CLEAN);
    let b = bench.connect("b", KEEP_SESSION);
    bench.subscribe(b, "t", Q1);
    bench.cut(b);
    for number in 1..=3 {
        bench.publish(a, publish("t", "x", Q1, number));
    }
    bench.wait(secs(INTERVAL_S));
    bench.subscribe(a, "$SYS/#", Q0);
    let values = take_values(&mut bench, a);
    expect(&values, &[("clients/expired", "1"), ("publish/messages/dropped", "2")]);
    expect(&values, &[("messages/stored", "0"), ("subscriptions/count", "0")]);
    expect(&values, &[("clients/total", "1"), ("load/publish/dropped/1min", "1.84")]);
}

#[test]
fn values_are_retained_and_available_with_qos_2() {
    let mut bench = bench_with_statistics();
    let conn = bench.connect("a", KEEP_SESSION);
    bench.subscribe(conn, "$SYS/broker/version", Q2);
    let text = format!("twinboard version {}", env!("CARGO_PKG_VERSION"));
    bench.expect(conn, [retain(publish("$SYS/broker/version", &text, Q2, 1))]);
    bench.subscribe(conn, "$SYS/broker/uptime", Q2);
    bench.expect(conn, [retain(publish("$SYS/broker/uptime", "0 seconds", Q2, 2))]);
    bench.wait(secs(INTERVAL_S));
    bench.expect(conn, [publish("$SYS/broker/uptime", "10 seconds", Q2, 3)]);
    bench.cut(conn);
    bench.wait(secs(INTERVAL_S));
    let conn = bench.send_connect(connect("a", KEEP_SESSION));
    let queued = bench.take_sent(conn).pop();
    assert_eq!(queued, Some(publish("$SYS/broker/uptime", "20 seconds", Q2, 4)));
}

/// They do not reach subscribers of `#` [MQTT-4.7.2-1], the status or the store. The trace shows
/// only their deliveries.
#[test]
fn statistics_change_nothing_else() {
    let mut bench = TestBench::with(|settings| {
        settings.sys_interval = secs(INTERVAL_S);
        settings.trace = true;
        settings.limits.max_queued_messages = 1;
    });
    let conn = bench.connect("a", KEEP_SESSION);
    for filter in ["#", "+/broker/uptime", "+/#"] {
        bench.subscribe(conn, filter, Q2);
    }
    let absent = bench.connect("b", KEEP_SESSION);
    bench.subscribe(absent, "$SYS/broker/uptime", Q0);
    bench.cut(absent);
    let status = bench.broker.status();
    let stored = bench.stored.clone();
    let events = bench.events.len();
    bench.wait(secs(5 * INTERVAL_S));
    bench.expect(conn, []);
    assert_eq!(bench.broker.status(), status);
    assert_eq!(bench.stored, stored);
    assert_eq!(bench.events.len(), events);
    // Statistics that a full queue refuses do not count as a loss.
    let absent = bench.connect("b", KEEP_SESSION);
    bench.subscribe(absent, "$SYS/broker/uptime", Q1);
    bench.cut(absent);
    bench.events.clear();
    bench.wait(secs(5 * INTERVAL_S));
    assert_eq!(bench.broker.status().refused, 0);
    let told = &bench.events[..];
    assert_matches!(told, [Event::Queued { .. }, Event::Committed { .. }]);
}

#[test]
fn statistics_start_again_with_the_broker() {
    let mut bench = bench_with_statistics();
    bench.wait(secs(7 * INTERVAL_S));
    bench.power_cycle(|_| {});
    let conn = bench.connect("a", CLEAN);
    bench.subscribe(conn, "$SYS/broker/uptime", Q0);
    expect(&take_values(&mut bench, conn), &[("uptime", "0 seconds")]);
    bench.power_cycle(|settings| settings.sys_interval = secs(0));
    let conn = bench.connect("a", CLEAN);
    bench.subscribe(conn, "$SYS/#", Q0);
    bench.expect(conn, []);
    assert_eq!(bench.broker.deadline(), None);
}

/// The caller uses it to report no change for statistics alone.
#[test]
fn only_statistics_due_is_false_if_a_timer_is_due() {
    let mut bench = bench_with_statistics();
    assert!(bench.broker.only_statistics_due(secs(INTERVAL_S)));
    let keep_alive_s = u16::try_from(INTERVAL_S).expect("few");
    let conn = bench.send_connect(Connect { keep_alive_s, ..connect("a", CLEAN) });
    assert!(bench.broker.only_statistics_due(secs(INTERVAL_S)));
    assert!(!bench.broker.only_statistics_due(secs(2 * INTERVAL_S)));
    bench.cut(conn);
    assert!(bench.broker.only_statistics_due(secs(2 * INTERVAL_S)));
}
