//! `cargo run --example dual_board` in a terminal, seen by subscribers from outside.
//! `documents/dual_board.rs` tests its windows.
//!
//! A test that counts messages causes one more at its end, so that no extra message stays unseen.

use std::fs;
use std::net::{Ipv4Addr, TcpListener};
use std::path::PathBuf;

use crate::common::example::{Example, Subscriber, command, path_of};
use crate::common::process::free_port;

const RULES: &str = "topic sensors/card1 in 2\ntopic sensors/all out 2\n";
const ALL_OK: &str = "[global_display] 1: OK  2: OK  3: OK  4: OK  5: OK  6: OK";

/// A config file with free ports.
struct Setup {
    folder: tempfile::TempDir,
    port1: u16,
    port2: u16,
}

impl Setup {
    fn new(rules: &str) -> Self {
        let folder = tempfile::tempdir().expect("a folder");
        let setup = Self { folder, port1: free_port(), port2: free_port() };
        let Self { port1, port2, .. } = setup;
        setup
            .write(format!("listener {port2}\nconnection one\naddress localhost:{port1}\n{rules}"));
        setup
    }

    fn config(&self) -> PathBuf {
        self.folder.path().join("bridge.conf")
    }

    fn disk(&self) -> PathBuf {
        self.folder.path().join("bridge.conf.json")
    }

    fn write(&self, config: impl AsRef<[u8]>) {
        fs::write(self.config(), config).expect("a file");
    }

    fn start(&self) -> Example {
        Example::spawn(command(path_of("dual_board")).arg(self.config()))
    }

    /// The first start, until all sensors are OK at both brokers.
    fn start_settled(&self) -> Example {
        let app = self.start();
        app.wait_for(ALL_OK);
        Subscriber::new(self.port1, "sensors/all").wait_for("oooooo");
        app
    }

    #[track_caller]
    fn assert_refused(&self, message: &str) {
        let mut app = self.start();
        app.wait_for(message);
        assert_eq!(app.exit_code(), Some(1), "{message}");
    }
}

/// Types an order, and waits for a line that shows its effect.
#[track_caller]
fn order(app: &mut Example, order: &str, effect: &str) {
    app.type_line(order);
    app.wait_for(effect);
}

#[test]
fn card_2_restores_all_six_sensors_and_gets_the_clicks_that_it_has_missed() {
    let setup = Setup::new(RULES);
    let mut app = setup.start_settled();
    let mut all = Subscriber::new(setup.port2, "sensors/all");
    all.expect(&["oooooo"]);
    app.type_line("2");
    all.expect(&["oxoooo"]);
    app.type_line("5");
    all.expect(&["oxooxo"]);

    order(&mut app, "stop card2_monitor", "[card2_monitor] Stopped");
    order(&mut app, "4", "Sensor 4 stays as it is: card2_monitor is stopped.");
    app.type_line("3\n3\n1");
    Subscriber::new(setup.port2, "sensors/card1").wait_for("xxo");
    let restored = "Restored from sensors/all: 1: OK  2: KO  3: OK  4: OK  5: KO  6: OK";
    order(&mut app, "start card2_monitor", &format!("[card2_monitor] {restored}"));
    app.wait_for(&format!("[card2_monitor] Online at 127.0.0.1:{}, resumed session", setup.port2));
    all.expect(&["oxooxo", "oxxoxo", "oxooxo", "xxooxo"]);
    app.type_line("6");
    all.expect(&["xxooxx"]);
    app.wait_for("[global_display] 1: KO  2: KO  3: OK  4: OK  5: KO  6: KO");
}

#[test]
fn the_display_gets_the_states_that_its_session_has_queued() {
    let setup = Setup::new(RULES);
    let mut app = setup.start_settled();
    order(&mut app, "stop global_display", "[global_display] Stopped");
    app.type_line("4\n4\n5");
    Subscriber::new(setup.port2, "sensors/all").wait_for("ooooxo");
    app.type_line("start global_display");
    app.wait_for("[global_display] Restored from sensors/all: 1: OK  2: OK  3: OK  4: OK  5: KO");
    app.wait_for("[global_display] 1: OK  2: OK  3: OK  4: KO  5: OK  6: OK");
    app.wait_for(ALL_OK);
    app.wait_for("[global_display] 1: OK  2: OK  3: OK  4: OK  5: KO  6: OK");
}

#[test]
fn twenty_clicks_behind_a_cut_arrive_once_and_in_order_in_each_direction() {
    let setup = Setup::new(RULES);
    let mut app = setup.start_settled();
    let mut card1_at_2 = Subscriber::new(setup.port2, "sensors/card1");
    let mut all_at_1 = Subscriber::new(setup.port1, "sensors/all");
    card1_at_2.expect(&["ooo"]);
    all_at_1.expect(&["oooooo"]);
    order(&mut app, "cut", "[bridge] Cut");
    for (sensor, broker) in [("1", 1), ("4", 2)] {
        app.type_line(&[sensor; 20].join("\n"));
        for _ in 0..20 {
            app.wait_for(&format!("[bridge] Waiting at broker {broker}"));
        }
    }
    card1_at_2.publish("sensors/card1", "nothing has crossed", false);
    card1_at_2.expect(&["nothing has crossed"]);

    app.type_line("mend");
    card1_at_2.expect(&["xoo", "ooo"].repeat(10));
    all_at_1.expect(&["oooxoo", "oooooo"].repeat(10));
    all_at_1.expect(&["xooooo", "oooooo"].repeat(10));
    app.type_line("2");
    card1_at_2.expect(&["oxo"]);
    all_at_1.expect(&["oxoooo"]);
}

#[test]
fn cuts_and_stops_in_the_middle_of_clicks_lose_and_repeat_nothing() {
    let setup = Setup::new(RULES);
    let mut app = setup.start_settled();
    let mut all_at_1 = Subscriber::new(setup.port1, "sensors/all");
    all_at_1.expect(&["oooooo"]);
    app.type_line(&format!("{}cut\n1\nmend\n", "1\n".repeat(299)).repeat(3));
    all_at_1.expect(&["xooooo", "oooooo"].repeat(450));

    // Each of the ten starts publishes the restored states once more.
    app.type_line(&["1\n1\nstop card2_monitor\nstart card2_monitor"; 10].join("\n"));
    app.type_line("2");
    let mut seen = vec!["oooooo".to_owned()];
    while seen.last().is_some_and(|last| last != "oxoooo") {
        seen.push(all_at_1.receive());
    }
    assert_eq!(seen.len(), 1 + 20 + 10 + 1, "{seen:?}");
    seen.dedup();
    assert_eq!(seen[1..], [&["xooooo", "oooooo"].repeat(10)[..], &["oxoooo"]].concat());
}

#[test]
fn each_message_of_a_burst_that_a_cut_interrupts_has_crossed_or_is_listed() {
    const CLICKS: usize = 300;
    // With `both`, the bridge's own copies must not be listed.
    for (rule, missed) in [("in 2", "Waiting"), ("both 2", "Waiting"), ("in 0", "Lost")] {
        let setup = Setup::new(&RULES.replace("in 2", rule));
        let mut app = setup.start_settled();
        let mut at_2 = Subscriber::new(setup.port2, "sensors/card1");
        at_2.expect(&["ooo"]);
        order(&mut app, "stop card2_monitor", "[card2_monitor] Stopped");
        app.type_line(&["1"; CLICKS - 1].join("\n"));
        let (mut crossed, mut listed) = (0, 0);
        while crossed + listed < CLICKS {
            let line = app.next_line_with("sensors/card1");
            if line.starts_with("[bridge] Crossed to broker 2: ") {
                crossed += 1;
                if crossed == CLICKS / 10 {
                    app.type_line("cut\n2");
                }
            } else {
                assert!(line.starts_with(&format!("[bridge] {missed} at broker 1: ")), "{line}");
                listed += 1;
            }
        }
        let states = ["xoo", "ooo"].repeat(CLICKS / 2);
        at_2.expect(&states[..crossed]);
        at_2.publish("sensors/card1", "nothing else has crossed", false);
        at_2.expect(&["nothing else has crossed"]);
        app.type_line("mend");
        if missed == "Waiting" {
            at_2.expect(&states[crossed..CLICKS - 1]);
        }
        at_2.expect(&["xxo"]);
    }
}

#[test]
fn qos_0_lists_what_it_loses_while_the_bridge_connects() {
    const MESSAGES: usize = 2000;
    let setup = Setup::new("topic t in 0");
    let mut app = setup.start();
    order(&mut app, "cut", "[bridge] Cut");
    let mut at_1 = Subscriber::new(setup.port1, "other");
    let mut at_2 = Subscriber::new(setup.port2, "t");
    for number in 0..MESSAGES {
        at_1.publish("t", &number.to_string(), false);
        if number == MESSAGES / 10 {
            app.type_line("mend");
        }
    }
    let mut numbers = Vec::new();
    while numbers.len() < MESSAGES {
        let line = app.next_line_with(": t  ");
        let (_, number) = line.rsplit_once(' ').expect("a payload");
        if line.starts_with("[bridge] Crossed") {
            at_2.expect(&[number]);
        }
        numbers.push(number.parse::<usize>().expect("a number"));
    }
    numbers.sort_unstable();
    assert_eq!(numbers, (0..MESSAGES).collect::<Vec<_>>());
}

#[test]
fn what_a_full_queue_drops_is_listed_as_lost() {
    const MESSAGES: usize = 24;
    let setup = Setup::new("topic t in 2");
    let mut app = setup.start();
    order(&mut app, "cut", "[bridge] Cut");
    let mut at_1 = Subscriber::new(setup.port1, "other");
    let mut at_2 = Subscriber::new(setup.port2, "t");
    let payload = |number| format!("{number} {}", "x".repeat(990_000));
    for number in 0..MESSAGES {
        at_1.publish("t", &payload(number), false);
        app.wait_for(&format!("[bridge] Waiting at broker 1: t  {number} "));
    }
    app.type_line("mend");
    let first = at_2.receive();
    let lost = (1..MESSAGES).find(|number| payload(*number) == first).expect("a later message");
    for number in 0..lost {
        app.wait_for(&format!("[bridge] Lost at broker 1: t  {number} "));
    }
}

#[test]
fn card_1_keeps_its_last_click_through_a_restart_during_a_cut() {
    let setup = Setup::new(RULES);
    let mut app = setup.start_settled();
    let mut card1_at_2 = Subscriber::new(setup.port2, "sensors/card1");
    card1_at_2.expect(&["ooo"]);
    app.type_line("cut\n1\n2\nstop card1_monitor\nstart card1_monitor");
    app.wait_for("[card1_monitor] Restored from sensors/all: 1: OK  2: OK  3: OK");
    app.wait_for("[card1_monitor] Restored from sensors/card1: 1: KO  2: KO  3: OK");
    app.type_line("mend\n3");
    card1_at_2.expect(&["xoo", "xxo", "xxo", "xxx"]);
}

#[test]
fn the_states_survive_a_kill_during_a_cut() {
    for rules in [RULES, "topic sensors/# both 2"] {
        let setup = Setup::new(rules);
        let mut app = setup.start_settled();
        order(&mut app, "cut\n2", "Waiting at broker 1: sensors/card1  1: OK  2: KO");
        order(
            &mut app,
            "6",
            "Waiting at broker 2: sensors/all  1: OK  2: OK  3: OK  4: OK  5: OK  6: KO",
        );
        drop(app);

        let mut app = setup.start();
        app.wait_for(
            "[card2_monitor] Restored from sensors/all: 1: OK  2: OK  3: OK  4: OK  5: OK  6: KO",
        );
        app.wait_for("[card1_monitor] Restored from sensors/card1: 1: OK  2: KO  3: OK");
        app.wait_for("[bridge] Crossed to broker 2 (retained): sensors/card1  1: OK  2: KO");
        app.type_line("1\n4");
        for port in [setup.port1, setup.port2] {
            Subscriber::new(port, "sensors/all").wait_for("xxoxox");
        }
    }
}

#[test]
fn a_panic_of_rumqttd_ends_the_app() {
    let setup = Setup::new(RULES);
    let mut app = setup.start_settled();
    Subscriber::new(setup.port2, "a").publish("état/x", "1", true);
    app.wait_for("Error: panicked");
    assert_eq!(app.exit_code(), Some(1));
    setup.start().wait_for("[bridge] Crossed");
}

#[test]
fn quitting_saves_the_last_click() {
    let setup = Setup::new(RULES);
    let mut app = setup.start_settled();
    app.type_line("4\nquit");
    assert_eq!(app.exit_code(), Some(0));
    setup
        .start()
        .wait_for("[global_display] Restored from sensors/all: 1: OK  2: OK  3: OK  4: KO");
}

#[test]
fn only_retained_messages_are_saved_and_any_bytes_stay_as_they_are() {
    let setup = Setup::new(RULES);
    let disk =
        r#"{"broker 1": {"bytes": [255, 0], "text": "é", "deleted": "old"}, "broker 2": {}}"#;
    fs::write(setup.disk(), disk).expect("a file");
    let mut app = setup.start_settled();
    let mut outside = Subscriber::new(setup.port1, "deleted");
    outside.expect(&["old"]);
    outside.publish("passing", "not retained", false);
    outside.publish("deleted", "", true);
    outside.expect(&[""]);
    order(&mut app, "cut\n1", "[bridge] Waiting");
    let saved: serde_json::Value =
        serde_json::from_slice(&fs::read(setup.disk()).expect("a file")).expect("JSON");
    let saved = saved["broker 1"].as_object().expect("an object");
    assert_eq!(saved.keys().collect::<Vec<_>>(), ["bytes", "sensors/all", "sensors/card1", "text"]);
    assert_eq!((&saved["bytes"], &saved["text"]), (&serde_json::json!([255, 0]), &"é".into()));
}

#[test]
fn each_direction_copies_only_its_way_and_both_does_not_loop() {
    // The last rule has mosquitto's defaults.
    let setup = Setup::new("topic t/in in 2\ntopic t/both both 1\ntopic t/out");
    let app = setup.start();
    app.wait_for("[bridge] Connected");
    let [mut at_1, mut at_2] = [setup.port1, setup.port2].map(|port| Subscriber::new(port, "t/#"));
    for _ in 0..2 {
        for (topic, crosses) in [("t/out", false), ("t/in", true), ("t/both", true)] {
            at_1.publish(topic, topic, false);
            at_1.expect(&[topic]);
            at_2.expect(&[topic][..usize::from(crosses)]);
        }
        for (topic, crosses) in [("t/in", false), ("t/out", true), ("t/both", true)] {
            at_2.publish(topic, topic, false);
            at_2.expect(&[topic]);
            at_1.expect(&[topic][..usize::from(crosses)]);
        }
    }
    at_1.publish("t/both", "\u{1b}[2J", false);
    at_2.expect(&["\u{1b}[2J"]);
    app.wait_for("[bridge] Crossed to broker 2: t/both   [2J");
}

#[test]
fn qos_0_loses_the_clicks_of_a_cut_and_brings_only_the_retained_state() {
    let setup = Setup::new(&RULES.replace("in 2", "in 0"));
    let mut app = setup.start_settled();
    let mut card1_at_2 = Subscriber::new(setup.port2, "sensors/card1");
    card1_at_2.expect(&["ooo"]);
    for (clicks, last) in [("1\n1\n2", "oxo"), ("3\n3\n2", "ooo")] {
        app.type_line(&format!("cut\n{clicks}"));
        for _ in 0..3 {
            app.wait_for("[bridge] Lost at broker 1: sensors/card1");
        }
        app.type_line("mend");
        card1_at_2.expect(&[last]);
    }
    app.type_line("3");
    card1_at_2.expect(&["oox"]);
}

#[test]
fn a_reset_forgets_the_states_the_queues_and_the_cut() {
    let setup = Setup::new(RULES);
    let mut app = setup.start_settled();
    app.type_line("stop global_display\n5\nstop card2_monitor\n1\ncut\n2");
    app.wait_for("[bridge] Waiting at broker 1: sensors/card1  1: KO  2: KO");
    order(&mut app, "reset", "[bridge] Reset");
    let lines = app.wait_for(ALL_OK);
    assert!(
        lines.iter().all(|line| !line.contains("KO") && !line.contains("resumed")),
        "{lines:#?}"
    );
    order(&mut app, "3", "[global_display] 1: OK  2: OK  3: KO  4: OK  5: OK  6: OK");
}

#[test]
fn the_config_is_the_documents_and_may_be_saved_as_on_windows() {
    let original = include_str!("../../src/examples/mosquitto_bridge.conf");
    let lines = original.lines().filter(|line| !line.is_empty() && !line.starts_with('#'));
    let document =
        format!("listener 1884\nconnection bridge_to_broker1\naddress localhost:1883\n{RULES}");
    assert!(lines.eq(document.lines()));

    let setup = Setup::new("");
    let Setup { port1, port2, .. } = setup;
    let ports =
        original.replace(":1883", &format!(":{port1}")).replace(" 1884", &format!("\t{port2} "));
    setup.write(format!("\u{feff}{ports}persistence true\n").replace('\n', "\r\n"));
    let mut app = setup.start();
    app.wait_for("bridge.conf:13: ignored \"persistence\"");
    order(&mut app, "2", "[global_display] 1: OK  2: KO");
}

#[test]
fn a_bad_line_is_named() {
    for (line, why) in [
        ("topic a inn 2", "the direction must be in, out or both"),
        ("topic a in 3", "the QoS must be 0, 1 or 2, and the last word"),
        ("topic a in 2 local/ remote/", "the QoS must be 0, 1 or 2, and the last word"),
        ("topic a/#/b in 2", "the pattern must be a topic filter"),
        ("topic $SYS/# in 0", "the pattern must be a topic filter that does not begin with $"),
        ("topic sensors/+ both 2", "it overlaps an earlier rule"),
        ("topic sensors/all/# out 1", "it overlaps an earlier rule"),
        ("topic", "a word is missing"),
        ("listener 70000", "a port is a number from 1 to 65535"),
        ("listener 1885", "this app takes only one such line"),
        ("address example.invalid:1883", "both brokers run in this app"),
    ] {
        let setup = Setup::new(&format!("{RULES}{line}"));
        setup.assert_refused(&format!("bridge.conf:6: \"{line}\": {why}"));
    }
    let setup = Setup::new("");
    for config in ["", "listener 1883\naddress localhost"] {
        setup.write(config);
        setup.assert_refused("bridge.conf needs a listener, and an address with another port");
    }
    setup.write(b"\xff\xfel\0");
    setup.assert_refused("UTF-8");
}

#[test]
fn a_busy_port_and_a_damaged_file_get_a_message_and_the_file_stays() {
    let setup = Setup::new(RULES);
    for damaged in ["", "{\"broker 1\": {", "[]", r#"{"broker 1": {"a": 1}, "broker 2": {}}"#] {
        fs::write(setup.disk(), damaged).expect("a file");
        setup.assert_refused(&format!("cannot read {}: ", setup.disk().display()));
        assert_eq!(fs::read_to_string(setup.disk()).expect("a file"), damaged);
    }
    let whole = r#"{"broker 1": {"a": "1"}, "broker 2": {"b": "2"}}"#;
    fs::write(setup.disk(), whole).expect("a file");
    let _other = TcpListener::bind((Ipv4Addr::LOCALHOST, setup.port2)).expect("a free port");
    setup.assert_refused(&format!("no broker can listen on port {}: ", setup.port2));
    assert_eq!(fs::read_to_string(setup.disk()).expect("a file"), whole);
}
