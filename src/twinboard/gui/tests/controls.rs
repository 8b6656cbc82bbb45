//! Tests the buttons and the tabs of the Lab: each button sends its command and keeps its place,
//! and the states of brokers and bridges are shown.

use std::collections::BTreeMap;
use std::path::PathBuf;

use egui::accesskit::Role;
use egui_kittest::Node;
use egui_kittest::kittest::{NodeT, Queryable};
use twinboard_configuration::lint::{Finding, Severity};
use twinboard_execution::world::snapshot::{BridgeState, CableState, RunState};
use twinboard_messaging::mqtt::{Filter, QoS};

use super::*;

#[test]
fn buttons_of_the_lab_send_their_commands() {
    let mut snapshot = fixtures::dual_board();
    program_mut(&mut snapshot, "global_display").run = RunState::Stopped;
    let mut app = TestApp::new(&snapshot);
    let on_program = |name: &str, action| Command::Node { node: program(name), action };
    let on_broker = |action| Command::Node { node: NodeName::new("board2"), action };
    let on_bridge = |action| Command::Bridge { bridge: fixtures::bridge_name(), action };
    let on_cable = |command| Command::Cable { cable: CableName::new("bridge_to_broker1"), command };
    let off = Command::Power { board: HostName::new("board2"), on: false };
    // The part to select, the button to click, and the command that it must send.
    for (part, name, expected) in [
        ("Board 2", "Power off Board 2", off.clone()),
        ("Board 2", "Power off the board Board 2", off),
        ("Card 1 monitor", "Stop Card 1 monitor", on_program("card1_monitor", Action::Stop)),
        ("Card 2 monitor", "Restart Card 2 monitor", on_program("card2_monitor", Action::Restart)),
        ("Card 2 monitor", "Kill Card 2 monitor", on_program("card2_monitor", Action::Kill)),
        ("Global display", "Start Global display", on_program("global_display", Action::Start)),
        ("Board 2's broker", "Stop Board 2's broker", on_broker(Action::Stop)),
        ("Board 2's broker", "Restart Board 2's broker", on_broker(Action::Restart)),
        ("Board 2's broker", "Kill Board 2's broker", on_broker(Action::Kill)),
        ("bridge_to_broker1", "Stop bridge_to_broker1", on_bridge(Action::Stop)),
        ("bridge_to_broker1", "Restart bridge_to_broker1", on_bridge(Action::Restart)),
        ("bridge_to_broker1", "Kill bridge_to_broker1", on_bridge(Action::Kill)),
        (
            "bridge_to_broker1",
            "Cut silently the cable of bridge_to_broker1",
            on_cable(CableCommand::cut_silently()),
        ),
    ] {
        app.select(part);
        if app.find(name).is_none() {
            app.click("More faults");
        }
        app.click(name);
        assert_eq!(app.take_commands(), [expected], "{name}");
    }
}

#[test]
fn a_bridge_shows_the_state_at_each_end() {
    let mut snapshot = fixtures::dual_board();
    let bridge = bridge_mut(&mut snapshot);
    bridge.cable = CableState::Silent;
    bridge.connected_at_remote = Some(false);
    let mut app = TestApp::new(&snapshot);
    app.select("bridge_to_broker1");
    app.expect(&[
        "Seen by Board 2: connected",
        "Seen by Board 1: not connected",
        "Cable cut silently",
        "5 out · 7 in · 0 queued",
    ]);
    app.click("Mend the cable of bridge_to_broker1");
    let cable = CableName::new("bridge_to_broker1");
    assert_eq!(app.take_commands(), [Command::Cable { cable, command: CableCommand::Mend }]);
    snapshot.hosts[1].power = false;
    app.update(&snapshot);
    app.expect(&["Board 2's broker is not running"]);
}

#[test]
fn a_waiting_bridge_has_a_countdown_and_a_retry_button() {
    let mut snapshot = fixtures::dual_board();
    let until = snapshot.now + Duration::from_hours(1);
    bridge_mut(&mut snapshot).state =
        BridgeState::Waiting { until, reason: String::from("connection refused") };
    let mut app = TestApp::new(&snapshot);
    app.select("bridge_to_broker1");
    app.expect(&["Tries again in 3"]);
    app.expect(&["Not connected: connection refused"]);
    app.click("Retry now bridge_to_broker1");
    assert_eq!(app.take_commands(), [Command::RetryNow { bridge: fixtures::bridge_name() }]);
}

#[test]
fn an_idle_application_draws_no_frames_and_a_countdown_one_per_second() {
    let repaint_delay = |app: &TestApp| {
        app.harness
            .output()
            .viewport_output
            .values()
            .map(|viewport| viewport.repaint_delay)
            .min()
            .expect("a viewport")
    };
    let mut snapshot = fixtures::dual_board();
    let mut app = TestApp::new(&snapshot);
    app.select("bridge_to_broker1");
    app.frames(50);
    assert_eq!(repaint_delay(&app), Duration::MAX);
    let until = snapshot.now + Duration::from_hours(1);
    bridge_mut(&mut snapshot).state = BridgeState::Waiting { until, reason: String::new() };
    app.update(&snapshot);
    app.frames(50);
    assert!(repaint_delay(&app) <= Duration::from_millis(1005), "{:?}", repaint_delay(&app));
    assert!(repaint_delay(&app) > Duration::ZERO, "a countdown must not keep it busy");
}

#[test]
fn a_broker_without_persistence_is_marked() {
    let mut snapshot = fixtures::dual_board();
    let mut app = TestApp::new(&snapshot);
    app.select("Board 1's broker");
    assert!(!app.shows("Memory only"));
    broker_mut(&mut snapshot, 0).persistent = false;
    app.update(&snapshot);
    app.expect(&["Memory only"]);
}

#[test]
fn a_fresh_start_lists_the_removed_data_and_asks_first() {
    let mut snapshot = fixtures::dual_board();
    snapshot.archived_states = vec![PathBuf::from("aside/yesterday")];
    let mut app = TestApp::new(&snapshot);
    let holdings = "Board 1: 3 retained messages, 2 sessions, 4 queued";
    app.choose("Stored data…");
    assert!(app.shows(holdings));
    app.expect(&["It is archived, and can be restored here."]);
    assert_eq!(app.take_commands(), []);
    app.click("Close");
    assert!(!app.shows(holdings));
    app.choose("Stored data…");
    app.press(Key::Escape);
    assert!(!app.shows(holdings));
    assert_eq!(app.take_commands(), []);
    app.choose("Stored data…");
    app.click("Start without data");
    assert!(!app.shows(holdings));
    assert_eq!(app.take_commands(), [Command::FreshStart]);
    app.choose("Stored data…");
    app.click("Restore yesterday");
    assert_eq!(
        app.take_commands(),
        [Command::RestoreState { aside: PathBuf::from("aside/yesterday") }]
    );
}

#[test]
fn buttons_keep_their_places() {
    let mut snapshot = fixtures::dual_board();
    let places = |app: &TestApp| -> BTreeMap<String, egui::Rect> {
        let buttons = app.harness.query_all_by_role(Role::Button);
        let named = buttons.filter_map(|node| Some((node.accesskit_node().label()?, node.rect())));
        let is_fixed = |name: &String| !name.starts_with("Dismiss") && !name.contains("hints");
        named.filter(|(name, _)| is_fixed(name)).collect()
    };
    for size in [LAPTOP, DESKTOP] {
        let mut app = TestApp::sized(&snapshot, size);
        for part in ["Card 1 monitor", "bridge_to_broker1", "Board 1's broker"] {
            snapshot = fixtures::dual_board();
            app.update(&snapshot);
            app.select(part);
            let before = places(&app);
            assert!(before.len() > 15, "{before:?}");
            snapshot.last_error = Some("no space left on the disk".to_owned());
            Arc::make_mut(&mut snapshot.verdict).counts.delivered = 1_234_567;
            bridge_mut(&mut snapshot).cable = CableState::Cut;
            program_mut(&mut snapshot, "card1_monitor").state.own_sensors[0].unsent = true;
            app.update(&snapshot);
            let after = places(&app);
            for (name, was) in before.iter().filter(|(name, _)| after.contains_key(*name)) {
                assert_eq!(after[name], *was, "{name} at {size}, with {part}");
            }
        }
    }
}

#[test]
fn programs_and_brokers_can_be_frozen_and_thawed() {
    let mut snapshot = fixtures::dual_board();
    let mut app = TestApp::new(&snapshot);
    app.select("Card 1 monitor");
    app.click("Freeze Card 1 monitor");
    app.select("Board 1's broker");
    app.click("Freeze Board 1's broker");
    program_mut(&mut snapshot, "card1_monitor").run = RunState::Frozen;
    broker_mut(&mut snapshot, 0).run = RunState::Frozen;
    app.update(&snapshot);
    app.expect(&["Select Card 1 monitor: Frozen"]);
    app.click("Thaw Board 1's broker");
    app.select("Card 1 monitor");
    app.click("Thaw Card 1 monitor");
    let on_program = |action| Command::Node { node: program("card1_monitor"), action };
    let on_broker = |action| Command::Node { node: NodeName::new("board1"), action };
    let freeze = Action::Freeze;
    let thaw = Action::Thaw;
    let expected = [on_program(freeze), on_broker(freeze), on_broker(thaw), on_program(thaw)];
    assert_eq!(app.take_commands(), expected);
}

#[test]
fn findings_are_collapsed_at_first() {
    let mut snapshot = fixtures::dual_board();
    assert!(!TestApp::new(&snapshot).shows_part("in the config files"));
    let finding = Finding {
        id: "loop",
        severity: Severity::Error,
        file: String::from("board2.conf"),
        line: Some(31),
        message: String::from("it circulates forever"),
        why: "",
        fix: String::from("take a bridge away"),
        is_about_unreadable: false,
        stops_old_mosquitto: false,
    };
    Arc::make_mut(&mut snapshot.system).findings = [finding].into();
    let mut app = TestApp::new(&snapshot);
    assert!(!app.shows_part("it circulates forever"));
    app.click("1 finding in the config files: loop");
    app.expect(&["loop", "board2.conf:31", "it circulates forever", "Fix: take a bridge away"]);
    assert_eq!(app.take_commands(), []);
}

#[test]
fn a_broker_shows_its_sessions() {
    let mut snapshot = fixtures::dual_board();
    let session = &mut broker_mut(&mut snapshot, 0).sessions[0];
    session.subscriptions =
        vec![(Filter::parse("sensors/all").expect("a filter"), QoS::ExactlyOnce)];
    session.queued = 3;
    let mut app = TestApp::new(&snapshot);
    app.select("Board 1's broker");
    app.expect(&["Card 1 monitor: connected, 3 queued", "Subscribes to sensors/all (QoS 2)"]);
    app.click("Add client Board 1");
    app.expect(&["has no files that can be changed"]);
}

#[test]
fn the_question_mark_lists_the_keys() {
    let mut app = TestApp::new(&fixtures::dual_board());
    for _ in 0..2 {
        assert!(!app.shows("Click a sensor"));
        app.press(Key::Questionmark);
        assert!(app.shows("Click a sensor") && app.shows("F9"));
        app.click("Close");
    }
}

#[test]
fn a_click_on_the_verdict_opens_the_missing_message_field_by_field() {
    let mut folder = Folder::builtin("counting").expect("a built-in scenario");
    for text in folder.files.values_mut() {
        *text = text.replace("topic count out 2", "topic count out 0");
    }
    let publish_one = || Command::Publish { program: program("counter"), count: 1 };
    let mut lab = SimLab::of(&folder);
    lab.execute(publish_one())
        .cut("bridge_to_broker2")
        .execute(publish_one())
        .mend("bridge_to_broker2")
        .execute(publish_one());
    let mut app = TestApp::new(&lab.snapshot());
    let verdict =
        app.names().into_iter().find(|name| name.contains("Tally 2 missed 1 of 3 messages"));
    app.click(&verdict.expect("a verdict"));
    assert!(app.shows_part("Payload: {\"n\": 2,") && app.shows_part("QoS: 2  Exactly once"));
    for (packet, step) in [("PUBREC", 2), ("PUBREL", 3), ("PUBCOMP", 4)] {
        app.click("Later packet of the handshake");
        assert!(app.shows_part(&format!("Type: {packet}  QoS 2, step {step} of 4")));
    }
}

#[test]
fn a_fault_that_waits_for_its_packet_moves_no_button() {
    let mut lab = SimLab::builtin("dual-board");
    let mut app = TestApp::new(&lab.snapshot());
    app.select("bridge_to_broker1");
    app.click("More faults");
    let places = |app: &TestApp| {
        let buttons = ["Delay the cable of", "drop it the cable of", "Kill"];
        buttons.map(|name| app.harness.get_by_label(&format!("{name} bridge_to_broker1")).rect())
    };
    let before = places(&app);
    app.click("drop it the cable of bridge_to_broker1");
    app.update(&lab.execute(app.take_commands().remove(0)).snapshot());
    assert_eq!(places(&app), before);
}

#[test]
fn the_tab_key_follows_the_reading_order() {
    let mut app = TestApp::playing("dual-board", DESKTOP);
    let mut reached = Vec::new();
    for _ in 0..100 {
        app.harness.key_press(Key::Tab);
        app.frames(1);
        let focused = app.harness.query_all_by(|_| true).rfind(Node::is_focused);
        reached.extend(focused.and_then(|node| node.accesskit_node().label()));
    }
    let mut remaining = reached.iter();
    for start in [
        "Reset",
        "Menu",
        "Select Board 1:",
        "Click sensor 1",
        "Click sensor 3",
        "Select the connection of Card 1 monitor",
        "Select Board 1's broker",
        "Cut cable",
        "Select Board 2:",
        "Click sensor 4",
        "Click sensor 6",
        "Select Global display",
        "Timeline",
        "Files",
        "1 min",
        "Timeline of Sensor 1",
        "Pause the run",
        "Close the hints",
    ] {
        assert!(remaining.any(|name| name.starts_with(start)), "{start} in {reached:#?}");
    }
}

#[test]
fn each_part_has_one_name_and_internal_topics_are_hidden() {
    let mut app = TestApp::playing("dual-board", DESKTOP);
    app.click_all(&["Click sensor 2*", "Restart Card 2 monitor on the map", "Cut cable*"]);
    app.frames(30);
    let ids = [
        "twinboard/fence",
        "card1_monitor",
        "card2_monitor",
        "global_display",
        "board1",
        "board 1",
    ];
    let check = |app: &TestApp| {
        // A client id and the name of a file are data.
        let is_data = |text: &str| {
            text.starts_with("Client id") || text.starts_with("CONNECT ") || text.contains(".conf")
        };
        let has_id = |text: &&str| !is_data(text) && ids.iter().any(|id| text.contains(id));
        assert_eq!(app.painted().into_iter().filter(has_id).collect::<Vec<_>>(), [""; 0]);
    };
    for part in ["Board 1", "Board 2's broker", "Card 2 monitor", "bridge_to_broker1"] {
        app.select(part);
        check(&app);
    }
    app.click("Give the tabs the whole window");
    for tab in ["Topics", "Timeline", "Packets"] {
        app.click(tab);
        check(&app);
    }
}
