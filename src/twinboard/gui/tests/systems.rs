//! Tests that the Lab shows what is special about each built-in system: a load balancer, a cluster,
//! a standby broker, an HTTP listener, and the bridge rules of the dual board.

use egui_kittest::kittest::Queryable;
use twinboard_configuration::conf::builtin;
use twinboard_execution::run::spec::RunSpec;
use twinboard_execution::run::timeline::{Controller, Timeline};
use twinboard_execution::verdict::account::Outcome;

use super::*;

/// A window on a screen of 1366x768.
const WINDOW: egui::Vec2 = vec2(1366.0, 728.0);

/// The Lab with a built-in system that has had three seconds to connect.
fn running(name: &str) -> TestApp {
    let mut app = TestApp::playing(name, LAPTOP);
    app.frames(30);
    app
}

#[test]
fn each_built_in_system_fits_a_laptop_throughout_its_script() {
    for name in builtin::NAMES {
        let spec = RunSpec::new(Folder::builtin(name).expect("built in"), 0);
        let system = Arc::new(spec.to_system().expect("a system"));
        let mut run = Controller::new(Timeline::new(system, spec).expect("a run"));
        // Without a `run_status`, the window looks as in real time: it has no control bar.
        let mut app = TestApp::sized(&Snapshot { run_status: None, ..run.snapshot() }, WINDOW);
        let mut last = None;
        while let Some(step) = run.snapshot().run_status.and_then(|status| status.script) {
            // Once for each step of the script: all cards must end above the tabs.
            if last.replace(step) != Some(step) {
                app.update(&Snapshot { run_status: None, ..run.snapshot() });
                let tabs = app.place("Topics").top();
                let names = app.names();
                for card in names.iter().filter(|card| card.starts_with("Select ")) {
                    assert!(app.place(card).bottom() <= tabs, "{name}, step {step:?}: {card}");
                }
            }
            run.advance(Duration::from_millis(100));
        }
    }
}

#[test]
fn a_balancer_shows_the_health_of_its_brokers_and_where_the_clients_went() {
    let mut app = running("redundant-tree");
    app.expect(&["Timeline of Kitchen: at Parent"]);
    app.select("Parent's broker");
    app.click("Kill Parent's broker");
    app.frames(80);
    app.expect(&[
        "Select Balancer to Parent: Down",
        "Timeline of Kitchen: at Child 1",
        "Parent's broker is down",
    ]);
    app.select("Balancer");
    app.expect(&["Parent, 1st choice", "health checks fail", "Clients: "]);
    app.click("Close the details");
    assert!(!app.shows_part("Parent, 1st choice"));
}

#[test]
fn a_node_shows_its_members_and_where_a_message_goes() {
    let mut app = running("cluster");
    app.select("Node 3's broker");
    app.write("Topic of a message", "status/a");
    app.expect(&["To Node 1, which wants status/#. Not to Node 2"]);
    app.select("Node 1's broker");
    app.click("Kill Node 1's broker");
    app.frames(10);
    app.select("Node 3's broker");
    app.expect(&["To Node 1 when it is back", "Timeline of Nodes that run: 2 of 3"]);
}

#[test]
fn a_standby_shows_its_takeover_and_who_delivered_the_numbers() {
    let mut app = running("primary-backup");
    app.select("Primary's broker");
    app.expect(&["Standby, can take over", "in sync"]);
    app.click("Kill Primary's broker");
    app.frames(100);
    app.expect(&["Has taken over"]);
    app.click("Close the details");
    let painted = app.painted();
    assert!(
        ["from Primary", "from Backup"]
            .iter()
            .all(|end| painted.iter().any(|text| text.ends_with(end))),
        "{painted:?}"
    );
}

#[test]
fn a_pair_that_computes_shows_its_backlog_its_text_ports_and_what_it_copies() {
    let mut lab = SimLab::builtin("primary-backup");
    lab.act("sensor", Action::Stop);
    let app = TestApp::new(&lab.snapshot());
    let painted = app.painted();
    for text in [
        "Holds 0, computes 50–150 ms each",
        "Holds 0 messages for a takeover",
        "text 8081",
        "copy, clear",
    ] {
        assert!(painted.iter().any(|it| it.ends_with(text)), "{text}: {painted:?}");
    }
    lab.console("mosquitto_pub -p 1883 -t other -q 1 -m 249");
    let mut app = TestApp::new(&lab.snapshot());
    app.click("Packets");
    let paints = |app: &TestApp, text: &str| app.painted().contains(&text);
    assert!(paints(&app, "copy 249") && paints(&app, "clear"), "{:?}", app.painted());
    assert!(!paints(&app, "stored") && !paints(&app, "update"));
    app.write("Filter packets", "stored");
    assert!(paints(&app, "stored") && !paints(&app, "clear"), "{:?}", app.painted());

    let mut app = running("primary-backup");
    app.click_all(&["Stop Sensor on the map", "Console"]);
    app.write("Line of the console", "mosquitto_pub -p 1883 -t topicC -q 1 -m text");
    app.press(egui::Key::Enter);
    app.frames(30);
    assert!(app.painted().iter().any(|it| it.starts_with("topicC: text")), "{:?}", app.painted());
    assert!(!paints(&app, "from Primary"), "the strip is about earlier numbers");

    let mut app = running("primary-backup");
    let held =
        |snapshot: &Snapshot| snapshot.lab.topics.values().map(|it| it.backlog).collect::<Vec<_>>();
    while !matches!(held(&app.snapshot())[..], [2, 2]) {
        assert!(app.snapshot().now.as_secs() % 1000 < 40, "no backlog has formed");
        app.frames(1);
    }
    app.frames(0);
    assert!(app.painted().iter().any(|it| it.starts_with("Holds ") && !it.starts_with("Holds 0")));
}

#[test]
fn a_message_of_a_readme_shows_at_its_subscribers_and_is_no_mistake() {
    let login = "-u web -P secret";
    for (system, options, topic, payload, subscribers) in [
        ("gateway", format!("-p 1883 {login}"), "test/topic", "Hello", 1),
        ("gateway", format!("-p 1883 {login}"), "orders", "one pizza", 1),
        ("cluster", "-p 1884".to_owned(), "test/hello", "Hello from node2!", 2),
        ("redundant-tree", "-p 1883".to_owned(), "test/topic", "Hello from parent", 4),
    ] {
        let mut app = TestApp::playing(system, DESKTOP);
        app.frames(30);
        app.click("Console");
        app.write(
            "Line of the console",
            &format!("mosquitto_pub {options} -t {topic} -m '{payload}'"),
        );
        app.press(egui::Key::Enter);
        app.frames(30);
        let painted = app.painted();
        let shown = painted.iter().filter(|it| it.starts_with(&format!("{topic}: {payload}")));
        assert_eq!(shown.count(), subscribers, "{system}: {painted:?}");
        assert!(!app.shows_part("mistake"), "{system}");
    }
}

#[test]
fn a_wide_map_says_how_long_a_broker_computes() {
    for (option, time) in [("work_ms 50 150", "50–150 ms"), ("work_ms 80", "80 ms")] {
        let mut lab =
            SimLab::of(&account::changed("primary-backup", &[("work_ms 50 150", option)]));
        lab.act("sensor", Action::Stop);
        let app = TestApp::sized(&lab.snapshot(), WINDOW);
        let line = format!("Holds 0 messages, computes {time} each");
        assert!(app.painted().contains(&line.as_str()), "{:?}", app.painted());
    }
}

#[test]
fn the_final_verdict_calls_no_message_lost_that_is_still_computed() {
    for (work_ms, count) in [(9_000, 1), (20_000, 1), (60_000, 3), (10_000, 10), (10_000, 30)] {
        let option = format!("work_ms {work_ms}");
        let changes = [("work_ms 50 150", option.as_str()), ("rate = 10", "rate = 0")];
        let mut lab = SimLab::of(&account::changed("primary-backup", &changes));
        lab.execute(Command::Publish { program: NodeName::new("sensor"), count });
        lab.0.execute(Command::Judge);
        let verdict = lab.snapshot().verdict;
        assert_eq!((verdict.counts.lost, verdict.breaches.len()), (0, 0), "{option}, {count}");
        assert!(verdict.counts.under_way > 0, "{option}, {count}: {:?}", verdict.counts);
    }
}

/// The pair that computes, whose sensor has just published this many numbers at once.
fn pair_after_burst(count: u64, qos: u8) -> SimLab {
    let settings = format!("rate = 0\nqos = {qos}");
    let mut lab = SimLab::of(&account::changed("primary-backup", &[("rate = 10", &settings)]));
    lab.0.execute(Command::Publish { program: program("sensor"), count });
    lab
}

#[test]
fn a_burst_that_waits_for_the_backlog_is_not_called_missed() {
    for qos in 0..=2 {
        let mut lab = pair_after_burst(60, qos);
        lab.wait(Duration::from_millis(100));
        lab.0.execute(Command::Node { node: program("sensor"), action: Action::Kill });
        for _ in 0..30 {
            let account = lab.wait(Duration::from_millis(300)).snapshot().lab.account;
            assert_eq!(account.count(Outcome::Missed), 0, "QoS {qos}: {account:?}");
        }
        let account = lab.snapshot().lab.account;
        assert_eq!(account.count(Outcome::OnItsWay), 0, "QoS {qos}: {account:?}");
        assert!(account.published >= 30, "QoS {qos}: {account:?}");
    }
}

#[test]
fn what_dies_with_a_primary_that_computes_is_called_missed_without_further_traffic() {
    let mut lab = pair_after_burst(100, 0);
    lab.wait(Duration::from_millis(1500));
    lab.0.execute(Command::Node { node: program("primary"), action: Action::Kill });
    let snapshot = lab.wait(Duration::from_secs(15)).snapshot();
    let (_, worker) = snapshot.program(&program("worker")).expect("the worker");
    let lacks = 100 - worker.state.shown.number("received").expect("a count");
    let counts = [Outcome::Missed, Outcome::OnItsWay].map(|it| snapshot.lab.account.count(it));
    assert!(lacks > 50 && counts == [lacks, 0], "{lacks}: {counts:?}");
}

#[test]
fn a_forbidden_message_is_not_counted_as_delivered() {
    let mut lab = SimLab::builtin("gateway");
    for (topic, count) in [("admin/reset", 0), ("orders", 1)] {
        lab.console(&format!("mosquitto_pub -p 1883 -u web -P secret -t {topic} -m m"));
        assert_eq!(lab.snapshot().lab.account.published, count, "{topic}");
    }
}

#[test]
fn a_crowded_map_shows_the_text_that_a_tally_has_got() {
    let mut app = TestApp::playing("redundant-tree", LAPTOP);
    app.frames(30);
    app.click("Console");
    app.write("Line of the console", "mosquitto_pub -p 1884 -t test/topic -m Hello");
    app.press(egui::Key::Enter);
    app.frames(30);
    let painted = app.painted();
    assert_eq!(painted.iter().filter(|it| **it == "1 received: Hello").count(), 4, "{painted:?}");
}

#[test]
fn requests_have_their_status_in_the_packets_and_in_the_inspector() {
    let mut lab = SimLab::builtin("gateway");
    let mut app = TestApp::new(
        &lab.execute(Command::Publish { program: program("shop"), count: 1 }).snapshot(),
    );
    app.click_all(&["Packets", "Select Gateway's HTTP*"]);
    app.expect(&["http://localhost:8080", "Shop: POST /publish"]);
    app.write("Filter packets", "shop");
    app.expect(&["Shop -> Gateway: POST /publish orders", "Gateway -> Shop: 200 OK"]);
    assert!(!app.shows_part("Shop -> Gateway: CONNECT"));
    app.click("HTTP as MQTT");
    app.expect(&["Shop -> Gateway: CONNECT"]);
}

#[test]
fn a_request_to_a_gateway_without_power_is_not_published() {
    let said = |lab: &mut SimLab| {
        let snapshot = lab.snapshot();
        let (_, shop) = snapshot.program(&program("shop")).expect("the shop");
        shop.state.shown.summary().expect("its counts").0
    };
    let mut lab = SimLab::builtin("gateway");
    lab.power("gateway", false).execute(Command::Publish { program: program("shop"), count: 1 });
    assert_eq!(said(&mut lab), "0 published · 1 unacknowledged");
    TestApp::new(&lab.snapshot()).expect(&["Select Shop: Has no broker"]);
    assert_eq!(said(lab.power("gateway", true)), "1 published");
}

#[test]
fn the_rules_of_the_dual_board_explain_themselves() {
    let mut app = running("dual-board");
    app.click("Direction both for sensors/card1 on the map");
    app.expect(&["This makes no loop"]);
    app.click("Restart Card 2 monitor on the map");
    app.frames(10);
    assert!(!app.shows_part("This makes no loop"), "a new notice replaces the old one");
}

#[test]
fn no_callout_blames_a_prefix_that_was_undone() {
    let mut app = TestApp::playing("dual-board", DESKTOP);
    app.select("bridge_to_broker1");
    app.write("Prefix at Board 2 for sensors/card1", "site");
    app.press(Key::Enter);
    app.frames(30);
    app.click("Click sensor 2*");
    app.frames(30);
    assert!(app.shows_part("site/sensors/card1"));
    app.choose("Undo");
    app.frames(60);
    let painted = app.painted().join("\n");
    let is_healed = app.shows("Global display shows sensor 2 as KO");
    assert!(is_healed || painted.contains("click the sensor again"), "{painted}");
}

#[test]
fn the_cluster_scales_as_its_readme_says_while_node_2_is_stopped() {
    let mut app = running("cluster");
    // Whether the brokers of nodes 1 to 5 run.
    let up = |app: &mut TestApp| -> Vec<_> {
        app.snapshot().brokers().map(|(_, broker)| broker.run.is_alive()).collect()
    };
    app.select("Node 2's broker");
    app.click_all(&["Stop Node 2's broker", "Start Node 4", "Start Node 5"]);
    assert_eq!(up(&mut app), [true, false, true, true, true]);
    app.frames(30);
    app.expect(&["Node 2's broker is down"]);
    app.click_all(&["Stop Node 5", "Stop Node 4"]);
    assert_eq!(up(&mut app), [true, false, true, false, false]);
}

/// The codes are from table 3.1 of MQTT 3.1.1, and from section 3.2.2.2 of MQTT 5.0.
#[test]
fn a_refused_login_has_the_code_of_its_version_of_mqtt() {
    for (version, code) in [("311", "return code 5"), ("5", "0x87")] {
        let mut lab = SimLab::builtin("gateway");
        lab.console(&format!("mosquitto_pub -p 1883 -V {version} -u web -P wrong -t orders -m 1"));
        let mut app = TestApp::new(&lab.snapshot());
        app.click("Packets");
        let row = format!("CONNACK not authorized ({code})");
        assert!(app.painted().contains(&row.as_str()), "{:?}", app.painted());
    }
}

#[test]
fn the_header_calls_no_display_up_to_date_behind_a_stopped_node() {
    let mut lab = SimLab::builtin("cluster");
    lab.act("node2", Action::Stop);
    lab.console("mosquitto_pub -p 1885 -t test/failover -m hello");
    let app = TestApp::new(&lab.snapshot());
    let is_called_up_to_date = app.shows_part("up to date") || app.shows_part("Up to date");
    assert!(app.shows_part("missed") && !is_called_up_to_date, "{:?}", app.painted());
}

#[test]
fn a_sensor_that_has_finished_goes_on_at_its_rate() {
    let mut app = running("primary-backup");
    app.frames(430);
    app.expect(&["Select Sensor: Finished"]);
    app.click("Continue Sensor on the map");
    app.frames(20);
    let snapshot = app.snapshot();
    let published = snapshot
        .program(&program("sensor"))
        .and_then(|(_, sensor)| sensor.state.shown.number("published"));
    assert!(
        (Some(420)..=Some(425)).contains(&published) && !app.shows_part("Finished"),
        "{published:?}"
    );
}

#[test]
fn lessons_and_slow_motion_have_their_words_beside_the_windows_of_the_programs() {
    let mut app = TestApp::playing("dual-board", vec2(1028.0, 724.0));
    app.frames(30);
    let check = |app: &TestApp, state: &str| {
        let painted = app.painted();
        for text in ["Lessons", "Play demo", "Slow motion", "Bridge", state] {
            assert!(painted.contains(&text), "{text}: {painted:?}");
        }
        assert!(app.find("Add board").is_some());
    };
    check(&app, "Connected");
    app.click_all(&["Cut cable*", "Click sensor 2*"]);
    check(&app, "Cut, 1 queued");
    app.click_all(&["Mend cable*", "Direction out for sensors/card1 on the map"]);
    app.frames(60);
    app.expect(&["Undo: "]);
    check(&app, "Connected");
}

#[test]
fn slow_motion_keeps_its_words_on_a_phone_and_in_an_enlarged_window() {
    for size in [PHONE, vec2(902.0, 482.0)] {
        assert!(TestApp::playing("dual-board", size).painted().contains(&"Slow motion"), "{size}");
    }
}

#[test]
fn a_test_publisher_publishes_from_its_card() {
    for (name, publisher, subscriber, size) in [
        ("redundant-tree", "Shop", "Kitchen", LAPTOP),
        ("gateway", "Planner", "Machine", LAPTOP),
        ("gateway", "Shop", "Order list", PHONE),
    ] {
        let mut app = TestApp::playing(name, size);
        app.frames(30);
        app.click(&format!("Publish a message of {publisher}"));
        app.expect(&[&format!("Select {subscriber}: 1 received")]);
    }
    assert!(!running("qos").shows_part("Publish a message of"), "a lesson plays its own steps");
}

#[test]
fn a_wire_names_the_topic_that_crosses_it_without_a_rule() {
    let mut app = running("gateway");
    let painted = app.painted();
    assert!(painted.contains(&"sensors/#, jobs") && painted.contains(&"orders"), "{painted:?}");
    app.select("to_plant");
    app.expect(&["jobs goes to Plant without a rule"]);
}

#[test]
fn the_cluster_tells_the_publishing_node_from_the_others_and_what_its_clients_are_for() {
    let mut app = TestApp::playing("cluster", WINDOW);
    app.frames(30);
    assert!(app.painted().contains(&"subscribes to test/#"), "{:?}", app.painted());
    app.press(Key::Num4);
    app.frames(10);
    let is_above = |label: &str, node: &str| {
        let card = app.place(&format!("Select {node}'s broker: *"));
        let mut labels = app.harness.query_all_by_label_contains(label);
        labels.any(|label| card.x_range().contains(label.rect().center().x))
    };
    assert!(is_above("published here: sensors/all", "Node 2"), "{:?}", app.names());
    assert!(is_above("forwarded here: a client subscribes to sensors/all", "Node 3"));
}
