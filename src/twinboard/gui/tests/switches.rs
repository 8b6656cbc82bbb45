//! Tests the edits of the dual board in the window: its switches, its sensors and its ports.

use std::assert_matches;

use egui_kittest::kittest::Queryable;
use twinboard_configuration::conf::node_switch::NodeSwitch;
use twinboard_configuration::files::edit::{NewTile, SensorText};
use twinboard_configuration::system::System;
use twinboard_execution::world::history::ChangeKind;
use twinboard_execution::world::reading::handshake::Reader;
use twinboard_execution::world::reading::truth;
use twinboard_messaging::mqtt::Topic;

use super::switch_table::{CARD1, CARD2, DISPLAY, tiles};
use super::*;
use crate::gui::app::arrangement::Screen;
use crate::gui::editor::Suggestion;
use crate::gui::style::tokens::{DARK, LIGHT};
use crate::gui::texts::event_text::Level;
use crate::gui::texts::handshake_text;

fn dual_board(size: egui::Vec2) -> TestApp {
    let mut app = TestApp::playing("dual-board", size);
    app.frames(10);
    app
}

/// A Lab that is too narrow for the diagram.
fn on_laptop() -> TestApp {
    dual_board(vec2(1028.0, 724.0))
}

fn click_slowly(app: &mut TestApp, names: &[&str]) {
    for name in names {
        app.click(name);
        app.frames(8);
    }
}

fn change_to(folder: Folder) -> Command {
    let system = System::build(&folder.name, folder.open("host").expect("a scenario"));
    Command::ChangeSystem(Arc::new(system.expect("a system")), Arc::new(folder))
}

fn enter(app: &mut TestApp, field: &str, text: &str) {
    app.write(field, text);
    app.press(Key::Enter);
    app.frames(8);
}

#[test]
fn a_switch_acts_at_the_next_failure_and_not_on_an_earlier_one() {
    let mut app = on_laptop();
    let restart = "Restart Card 2 monitor on the map";
    click_slowly(&mut app, &["Click sensor 5 of *", restart, "Retain of Card 2 monitor"]);
    assert_eq!((&*tiles(&app.snapshot(), DISPLAY), app.verdict_level()), ("OOOOKO", Level::Good));
    click_slowly(&mut app, &[restart]);
    assert_eq!(tiles(&app.snapshot(), DISPLAY), "OOOOKO", "the old retained message stays");
    let retain = "Retain of Card 2 monitor";
    click_slowly(&mut app, &[retain, retain, "Delete that message", restart]);
    assert_eq!((&*tiles(&app.snapshot(), DISPLAY), app.verdict_level()), ("OOOOOO", Level::Warn));
    assert!(app.shows_part("\"Retain\" was off"));
    click_slowly(&mut app, &["Undo*"]);
    assert_eq!((&*tiles(&app.snapshot(), DISPLAY), app.verdict_level()), ("OOOOOO", Level::Good));
    click_slowly(&mut app, &["Click sensor 4 of *", restart]);
    assert_eq!(tiles(&app.snapshot(), DISPLAY), "OOOKOO");
}

#[test]
fn a_switch_that_discards_a_queue_says_so() {
    for switch in ["Persistent session of Global display", "Disk of Board 2's broker"] {
        let mut app = on_laptop();
        click_slowly(&mut app, &["Stop Global display on the map", "Click sensor 5 of *"]);
        app.click(switch);
        assert!(app.shows_part("That discards 1 queued message."), "{:?}", app.names());
    }
}

#[test]
fn a_queue_is_not_promised_to_a_program_that_will_start_clean() {
    let mut lab = SimLab::builtin("dual-board");
    let mut folder = Folder::builtin("dual-board").expect("a built-in scenario");
    folder.set_switch("card2_monitor", NodeSwitch::PersistentSession(false)).expect("a program");
    lab.act("card2_monitor", Action::Stop).execute(change_to(folder));
    let first = lab.snapshot().entries.last_number();
    lab.click("card1_monitor", 2);
    let snapshot = lab.snapshot();
    TestApp::new(&snapshot).expect(&["will connect with a clean session, which discards"]);
    TestApp::window(&snapshot, "card2_monitor", DESKTOP)
        .expect(&["It will start with a clean session, which discards 1 queued message."]);
    assert!(reason_on_bridge(&snapshot, first).contains("new clean session will discard"));
    let snapshot = lab.act("card2_monitor", Action::Start).snapshot();
    let reason = reason_on_bridge(&snapshot, first);
    assert!(reason.contains("was discarded with its session"), "{reason}");
}

/// The reason below the diagram of the first handshake on the bridge since an entry.
fn reason_on_bridge(snapshot: &Snapshot, since: u64) -> String {
    let all = Reader::of_cables([CableName::new("bridge_to_broker1")].into(), since).read(snapshot);
    handshake_text::reason(&snapshot.system, &all[0], &all[0].explain(snapshot, &all))
}

#[test]
fn a_retained_message_that_finds_a_full_queue_says_so() {
    let mut folder = Folder::builtin("dual-board").expect("a built-in scenario");
    folder.files.get_mut("board2.conf").expect("a file").insert_str(0, "max_queued_messages 1\n");
    let mut lab = SimLab::of(&folder);
    lab.act("card2_monitor", Action::Stop).click("card1_monitor", 1);
    let first = lab.snapshot().entries.last_number();
    let reason = reason_on_bridge(&lab.click("card1_monitor", 2).snapshot(), first);
    assert!(reason.contains("whose queue was full, but retained"), "{reason}");
    let reason = reason_on_bridge(&lab.act("card2_monitor", Action::Start).snapshot(), first);
    assert!(reason.contains("but the queue of Card 2 monitor was full"), "{reason}");
}

#[test]
fn on_a_phone_the_inspector_begins_with_the_switches() {
    let mut app = dual_board(PHONE);
    app.select("Card 2 monitor");
    assert!(app.place("Retain of Card 2 monitor").bottom() < app.place("Name of sensor 4").top());
    click_slowly(&mut app, &["QoS 2 of Card 2 monitor", "QoS 0: *"]);
    assert!(app.shows("QoS 0 of Card 2 monitor") && app.shows_part("sensors/card1 (QoS 0)"));
}

#[test]
fn an_added_sensor_reaches_all_and_a_renamed_one_keeps_its_state_and_its_key() {
    let mut app = on_laptop();
    app.select("Card 1 monitor");
    assert!(app.find("Delete Board 1").is_none());
    click_slowly(&mut app, &["Add sensor to *", "Click sensor 7 of *"]);
    enter(&mut app, "Name of sensor 7", "Pump");
    click_slowly(&mut app, &["Remove sensor 2", "Restart Card 1 monitor on the map"]);
    let snapshot = app.snapshot();
    assert_eq!([CARD1, CARD2, DISPLAY].map(|it| tiles(&snapshot, it)), ["OOK", "OOKOOO", "OOKOOO"]);
    assert!(app.shows("Global display shows Pump as KO"));
    let retained = &snapshot.hosts[0].broker().expect("a broker").retained;
    let payload = r#"{"sensor_1": true, "sensor_3": true, "sensor_7": false}"#;
    assert!(retained.iter().any(|message| message.payload == payload), "{retained:?}");

    click_slowly(&mut app, &["Set all to OK*"]);
    assert_eq!(tiles(&app.snapshot(), DISPLAY), "OOOOOO");
    enter(&mut app, "Interval of sensor 1", "1");
    assert!((0..40).any(|_| {
        app.frames(1);
        tiles(&app.snapshot(), DISPLAY) == "KOOOOO"
    }));
}

#[test]
fn other_values_or_another_unit_of_a_sensor_raise_no_alarm() {
    type Edit = fn(&mut Folder) -> Result<(), String>;
    fn values(folder: &mut Folder, program: &str, at: usize, text: &str) -> Result<(), String> {
        let sensor = SensorText { values: text.to_owned(), ..folder.sensors(program).remove(at) };
        folder.edit_sensor(program, at, &sensor)
    }
    let edits: [(&str, Edit); 6] = [
        ("a switch becomes a range", |folder| values(folder, "water", 1, "10 to 40")),
        ("a switch becomes a list", |folder| values(folder, "water", 1, "on, off")),
        ("a range becomes a switch", |folder| values(folder, "water", 0, "")),
        ("a range moves", |folder| values(folder, "water", 0, "1000 to 2000")),
        ("a list changes", |folder| values(folder, "panel", 0, "summer, winter")),
        ("a unit changes", |folder| folder.set_sensor_key("water", 0, "unit", "gal")),
    ];
    for (what, edit) in edits {
        let mut folder = Folder::builtin("greenhouse").expect("a built-in scenario");
        for (program, at) in [("water", 0), ("climate", 0), ("climate", 1)] {
            folder.set_sensor_key(program, at, "every", "").expect("a sensor");
        }
        let mut lab = SimLab::of(&folder);
        lab.toggle("water", "pump").toggle("water", "level").toggle("panel", "mode");
        edit(&mut folder).expect(what);
        lab.execute(change_to(folder));
        for program in ["water", "panel"] {
            assert_eq!(ignored_by(&lab.snapshot(), program), (0, false), "{what}, {program}");
        }
        for moment in ["after the edit", "after a restart"] {
            let app = TestApp::new(&lab.snapshot());
            assert_eq!(app.verdict_level(), Level::Good, "{what}, {moment}: {:?}", app.names());
            lab.act("water", Action::Restart).act("panel", Action::Restart);
        }
    }
}

/// How many messages a program has ignored, and whether its row in the timeline has a problem.
fn ignored_by(snapshot: &Snapshot, program: &str) -> (u64, bool) {
    let mut programs = snapshot.programs();
    let (_, view) = programs.find(|(_, it)| it.name.as_str() == program).expect("a program");
    let mut changes = snapshot.lab.history.part(program).iter();
    (view.state.ignored_count, changes.any(|it| matches!(it.what, ChangeKind::Problem(_))))
}

#[test]
fn a_bad_message_is_reported_also_at_an_edit() {
    let publish = |payload: &str| format!("mosquitto_pub -p 1883 -r -t east/door -m {payload}");
    // `true` has fitted the sensor before the edit.
    for (before, after) in [(None, Some("true")), (None, Some("junk")), (Some("junk"), None)] {
        let mut folder = fixtures::doors("topic # out 2");
        let mut lab = SimLab::of(&folder);
        if let Some(payload) = before {
            lab.act("east_sensors", Action::Stop).console(&publish(payload));
        }
        let range = SensorText { name: "door".to_owned(), values: "10 to 40".to_owned() };
        folder.edit_sensor("east_sensors", 0, &range).expect("a sensor");
        folder.refresh_displays().expect("a display");
        lab.0.execute(change_to(folder));
        lab.wait(Duration::from_millis(500));
        if let Some(payload) = after {
            assert_eq!(ignored_by(&lab.snapshot(), "hub_values"), (0, false));
            lab.console(&publish(payload));
        }
        assert_eq!(ignored_by(&lab.snapshot(), "hub_values"), (1, true), "{before:?} {after:?}");
    }
}

#[test]
fn other_values_leave_the_earlier_states_of_a_tile_as_they_were() {
    let mut folder = fixtures::doors("topic # out 2");
    let topic = Topic::parse("east/door").expect("a topic");
    let (source, board) = ("east".to_owned(), "hub".to_owned());
    let tile = NewTile { source, topic, key: None, board, display: None };
    folder.add_tile(&tile, None).expect("a tile");
    let mut lab = SimLab::of(&folder);
    lab.toggle("east_sensors", "door");
    let range = SensorText { name: "door".to_owned(), values: "10 to 40".to_owned() };
    folder.edit_sensor("east_sensors", 0, &range).expect("a sensor");
    let snapshot = lab.execute(change_to(folder)).snapshot();
    let all = truth::tiles(&snapshot);
    let tile = all.iter().find(|tile| tile.viewer.name.as_str() == "hub_display").expect("a tile");
    let lane = tile.owner.lane(&snapshot, &tile.truth.name);
    assert_matches!(lane[0].what, ChangeKind::Value(Some(true), None), "{lane:?}");
    assert_matches!(lane[1].what, ChangeKind::Value(Some(false), None), "{lane:?}");
}

#[test]
fn a_bad_name_number_or_port_has_its_reason_beside_the_field() {
    let mut app = on_laptop();
    let before = app.snapshot().system;
    for (part, field, text, reason) in [
        ("Card 1 monitor", "Name of sensor 1", "Sensor 5", "There is a sensor \"5\" already"),
        ("Card 1 monitor", "Name of sensor 1", " ", "A sensor needs a name"),
        ("Card 1 monitor", "Interval of sensor 1", "-1", "The interval is a number"),
        ("Board 1's broker", "Port of Board 1's broker", "1884", "A broker of this system has"),
        ("Board 1's broker", "Port of Board 1's broker", "70000", "Write a number from"),
    ] {
        app.select(part);
        enter(&mut app, field, text);
        let beside = app.harness.get_by_label_contains(reason).rect();
        assert!(app.place(field).expand(30.0).y_range().intersects(beside.y_range()));
        assert!(Arc::ptr_eq(&app.snapshot().system, &before));
    }
    enter(&mut app, "Port of Board 1's broker", "2000");
    click_slowly(&mut app, &["Click sensor 1 of *"]);
    assert_eq!(tiles(&app.snapshot(), DISPLAY), "KOOOOO");
    assert!(app.shows_part("Port 2000 on"));
}

#[test]
fn why_tells_a_missed_change_from_a_lost_state() {
    let mut app = on_laptop();
    let click = "Click sensor 2 of *";
    click_slowly(
        &mut app,
        &[
            "Stop Card 2 monitor on the map",
            click,
            click,
            "Start Card 2 monitor on the map",
            "Why?",
        ],
    );
    app.frames(20);
    for row in [
        "Without persistent sessions: changes missed",
        "With QoS 0: changes missed",
        "disks: nothing lost",
    ] {
        assert!(app.shows_part(row), "{row}: {:?}", app.names());
    }
}

#[test]
fn a_miss_names_its_switch_until_the_line_is_closed() {
    let mut app = on_laptop();
    let click = "Click sensor 2 of *";
    click_slowly(
        &mut app,
        &[
            "Persistent session of Card 2 monitor",
            "Stop Card 2 monitor on the map",
            click,
            click,
            "Start Card 2 monitor on the map",
        ],
    );
    assert!(app.shows_part("\"Persistent session\" is off on Card 2 monitor."));
    assert!(app.shows_part("It said \"sensor 2 KO\"."));
    click_slowly(&mut app, &["Close what came back"]);
    assert_eq!(app.verdict_level(), Level::Good);
    click_slowly(&mut app, &["Restart Card 1 monitor on the map", "Why?"]);
    assert!(!app.shows_part("It said"), "it belongs to an earlier start");
}

#[test]
fn a_name_that_crowds_the_map_leaves_the_focus_and_the_switches() {
    let mut app = on_laptop();
    app.select("Card 1 monitor");
    let roomy = app.place("Retain of Card 2 monitor");
    app.write("Name of sensor 2", "Door");
    app.press(Key::Tab);
    app.frames(8);
    assert!(app.target("Interval of sensor Door").is_focused());
    assert!(app.shows("Disk of Board 2's broker"));
    assert_ne!(app.place("Retain of Card 2 monitor"), roomy);
    click_slowly(&mut app, &["Undo*"]);
    assert_eq!(app.place("Retain of Card 2 monitor"), roomy);
}

/// The guide's second and third experiment, and what a user does next.
#[test]
fn an_earlier_experiment_does_not_return() {
    let mut app = on_laptop();
    let session = "Persistent session of Card 2 monitor";
    let disk = "Disk of Board 2's broker";
    let click = "Click sensor 1 of *";
    click_slowly(
        &mut app,
        &[
            session,
            "Stop Card 2 monitor on the map",
            click,
            click,
            "Start Card 2 monitor on the map",
            "Close what came back",
            session,
        ],
    );
    click_slowly(&mut app, &[disk, "Click sensor 5 of *", "Power off Board 2", "Power on Board 2"]);
    app.frames(20);
    assert!(!app.shows_part("Sensor 1 = OK") && !app.shows_part(" late"), "{:?}", app.names());
    click_slowly(&mut app, &[disk, "Disk of Board 1's broker"]);
    app.frames(20);
    assert_eq!(app.verdict_level(), Level::Good, "{:?}", app.names());
    click_slowly(&mut app, &["Cut cable *", "Mend cable *"]);
    app.frames(60);
    assert!(!app.shows_part("retained messages again"), "{:?}", app.names());
}

#[test]
fn a_click_that_was_reversed_stops_waiting_when_its_state_is_restored() {
    let mut app = on_laptop();
    let click = "Click sensor 1 of *";
    click_slowly(
        &mut app,
        &["Persistent session of Card 2 monitor", "Stop Card 2 monitor on the map", click, click],
    );
    click_slowly(&mut app, &["Disk of Board 2's broker", "Power off Board 2", "Power on Board 2"]);
    app.frames(20);
    assert!(
        !app.shows_part("not queued for") && !app.shows_part("said \"all OK"),
        "{:?}",
        app.names()
    );
}

#[test]
fn an_added_sensor_is_no_result_of_the_last_start() {
    let mut app = on_laptop();
    click_slowly(&mut app, &["Restart Card 1 monitor on the map"]);
    app.select("Card 1 monitor");
    click_slowly(&mut app, &["Add sensor to *", "Close the confirmation"]);
    assert!(!app.shows_part("from defaults"), "{:?}", app.names());
}

#[test]
fn only_undo_brings_the_state_of_a_removed_sensor_back() {
    let mut app = on_laptop();
    app.select("Card 1 monitor");
    click_slowly(&mut app, &["Click sensor 3 of *", "Remove sensor 3", "Add sensor to *"]);
    assert_eq!(tiles(&app.snapshot(), DISPLAY), "OOOOOO");
    click_slowly(&mut app, &["Undo*", "Undo*"]);
    assert_eq!(tiles(&app.snapshot(), DISPLAY), "OOKOOO");
}

#[test]
fn the_owner_of_a_topic_deletes_its_old_message() {
    let mut files = Folder::builtin("dual-board").expect("it is built in");
    let first = "name = 'first'\nkind = 'client'\n[[board.program]]\nname = \"card2_monitor\"";
    let scenario = files.scenario().replacen("name = \"card2_monitor\"", first, 1);
    files.files.insert("scenario.toml".to_owned(), scenario);
    let mut lab = SimLab::of(&files);
    for (action, expected) in [(Action::Stop, "first"), (Action::Start, CARD2)] {
        let found =
            Suggestion::of_old_retained(&lab.act(CARD2, action).snapshot(), &program(CARD2));
        assert_matches!(found, Some(Suggestion::DeleteRetained(by, _)) if by == program(expected));
    }
}

#[test]
fn added_sensors_do_not_enlarge_a_window() {
    let mut files = Folder::builtin("dual-board").expect("it is built in");
    for _ in 0..6 {
        files.add_preset_sensor(CARD1, |_| false).expect("added");
    }
    let mut app =
        TestApp::on(Screen::plain(vec2(1366.0, 768.0)), &SimLab::builtin("dual-board").snapshot());
    app.harness.ctx.set_embed_viewports(false);
    app.update(&SimLab::of(&files).snapshot());
    let windows = app.harness.output().viewport_output.values().map(|window| &window.builder);
    let sizes: Vec<_> = windows.filter_map(|it| it.inner_size.zip(it.min_inner_size)).collect();
    assert_eq!(sizes.len(), 3);
    assert!(sizes.iter().all(|(size, least)| least.y <= size.y), "{sizes:?}");
}

#[test]
fn the_lost_states_of_a_renamed_and_a_numbered_sensor_are_named_together() {
    let mut app = on_laptop();
    app.select("Card 2 monitor");
    enter(&mut app, "Name of sensor 4", "Door");
    click_slowly(&mut app, &["Retain of Card 2 monitor", "Click Door of *", "Click sensor 5 of *"]);
    click_slowly(&mut app, &["Restart Card 2 monitor on the map"]);
    app.expect(&["Sensors 5, Door have lost their states"]);
}

#[test]
fn nothing_is_red_when_a_stopped_program_misses_a_click_because_of_switches() {
    for (publisher, subscriber) in [("Card 1", "Card 2 monitor"), ("Card 2", "Global display")] {
        let mut app = on_laptop();
        click_slowly(
            &mut app,
            &[
                &format!("Retain of {publisher} monitor"),
                &format!("Persistent session of {subscriber}"),
                &format!("Stop {subscriber} on the map"),
                "Click sensor 1 of *",
            ],
        );
        app.frames(20);
        app.expect(&["Sensor 1 = KO"]);
        let is_red = |shape: &egui::Shape| matches!(shape, egui::Shape::Rect(it) if [LIGHT.bad_fill, DARK.bad_fill].contains(&it.fill));
        let mut shapes = app.harness.output().shapes.iter().flat_map(|it| match &it.shape {
            egui::Shape::Vec(parts) => &parts[..],
            shape => std::slice::from_ref(shape),
        });
        assert!(!shapes.any(is_red), "{:?}", app.names());
    }
}

#[test]
fn a_switch_that_is_scrolled_away_is_in_the_inspector() {
    let mut app = dual_board(LAPTOP);
    let bar = app.place("Files").right_center() + vec2(100.0, 0.0);
    app.drag(bar, bar - vec2(0.0, 300.0));
    let name = "QoS 2 of Global display";
    assert!(app.place(name).center().y > app.place("Files").top(), "it is scrolled away");
    app.select("Global display");
    app.frames(8);
    assert_eq!(app.harness.query_all_by_label(name).count(), 2);
}

#[test]
fn a_click_on_the_header_names_the_switch_that_has_lost_a_state() {
    let mut app = on_laptop();
    let restart = "Restart Card 2 monitor on the map";
    click_slowly(&mut app, &["Retain of Card 2 monitor", "Click sensor 5 of *", restart]);
    app.frames(20);
    click_slowly(&mut app, &["Sensor 5 has lost its KO"]);
    app.expect(&["\"Retain\""]);
}

#[test]
fn a_queue_that_is_lost_with_a_disk_has_its_cause_once_for_all_subscribers() {
    let mut folder = Folder::builtin("dual-board").expect("a built-in scenario");
    folder.set_switch("board2", NodeSwitch::Disk(false)).expect("a broker");
    let mut lab = SimLab::of(&folder);
    lab.act(CARD2, Action::Stop);
    let first = lab.snapshot().entries.last_number();
    let snapshot = lab.click(CARD1, 2).act("board2", Action::Kill).snapshot();
    let all =
        Reader::of_cables([CableName::new("bridge_to_broker1")].into(), first).read(&snapshot);
    let mut told = all[0].explain(&snapshot, &all);
    told.later_causes.push(told.later_causes[0].clone());
    let reason = handshake_text::reason(&snapshot.system, &all[0], &told);
    assert_eq!(reason.matches("nothing to disk").count(), 1, "{reason}");
}
