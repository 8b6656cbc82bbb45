//! Tests the dual board's map where it is wide enough for the diagram.

use twinboard_configuration::files::edit::Template;

use super::layout_faults::{MOUSE, faults};
use super::low_lab::{dual_board_on, lab_on};
use super::switch_table::{CARD1, DISPLAY, tiles};
use super::table::other_engines;
use super::tiles::{PANELS, SMALL_LAPTOP, screen};
use super::*;

const FROM_LEFT: [&str; 7] = [
    "Card 1 monitor",
    "the connection of Card 1 monitor",
    "Board 1's broker",
    "bridge_to_broker1",
    "Board 2's broker",
    "the connection of Card 2 monitor",
    "Card 2 monitor",
];

fn place(app: &TestApp, part: &str) -> egui::Rect {
    app.place(&format!("Select {part}: *"))
}

fn is_diagram(app: &TestApp) -> bool {
    app.find("Select the connection of *").is_some()
}

#[test]
fn a_click_travels_from_left_to_right_along_named_topics() {
    for app in [Box::new(dual_board_on(LAPTOP)), Box::new(TestApp::playing("dual-board", LAPTOP))] {
        let places = FROM_LEFT.map(|part| place(&app, part));
        assert!(places.is_sorted_by(|one, next| one.right() <= next.left()), "{places:?}");
        assert_eq!(place(&app, "Global display").x_range(), places[6].x_range());
        app.expect(&[
            "Card 1 monitor: publishes sensors/card1; restores from sensors/card1 and sensors/all",
            "Card 2 monitor: subscribes to sensors/card1; publishes sensors/all; restores from sensors/all",
            "Global display: subscribes to sensors/all",
        ]);
    }
}

#[test]
fn narrow_maps_lessons_and_other_systems_have_no_diagram() {
    let mut three = Folder::builtin("dual-board").expect("built in");
    three.add_board(Template::Sensors, "Garden").expect("a board");
    assert!(!is_diagram(&TestApp::playing_files(three, DESKTOP, None)));
    for (name, size) in
        [("dual-board", vec2(1028.0, 724.0)), ("dual-board", PHONE), ("counting", DESKTOP)]
    {
        assert!(!is_diagram(&TestApp::playing(name, size)), "{name} at {size}");
    }
    for (lesson, _) in twinboard_configuration::conf::builtin::LESSONS {
        let folder = Folder::builtin_lesson(lesson).expect("built in");
        if folder.scenario().contains("card1") {
            assert!(!is_diagram(&TestApp::playing(lesson, DESKTOP)), "{lesson}");
        }
    }
}

#[test]
fn the_brokers_disagree_during_a_cut() {
    let mut app = dual_board_on(LAPTOP);
    let card1 = |board, state| {
        format!(
            "Board {board}'s broker retains on sensors/card1: sensor 1 OK, sensor 2 {state}, sensor 3 OK"
        )
    };
    app.click_all(&["Cut cable*", "Click sensor 2*"]);
    app.expect(&[&card1(1, "KO"), &card1(2, "OK")]);
    app.click("Mend cable*");
    app.frames(70);
    app.expect(&[&card1(1, "KO"), &card1(2, "KO")]);
}

#[test]
fn in_a_replay_the_retained_states_change_in_the_order_of_the_hops() {
    let snapshot = SimLab::builtin("dual-board").click(CARD1, 2).snapshot();
    let mut app = TestApp::sized(&snapshot, LAPTOP);
    let hops = [(1, "card1"), (2, "card1"), (2, "all"), (1, "all")];
    let states = |app: &TestApp| -> String {
        let has = |(board, topic), state| {
            app.shows_part(&format!(
                "Board {board}'s broker retains on sensors/{topic}: sensor 1 OK, sensor 2 {state}"
            ))
        };
        let letter = |hop| match (has(hop, "OK"), has(hop, "KO")) {
            (true, false) => 'O',
            (false, true) => 'K',
            _ => '?',
        };
        hops.map(letter).iter().collect()
    };
    assert_eq!(states(&app), "KKKK");
    app.click("Replay slowly");
    let mut seen = Vec::new();
    for _ in 0..300 {
        seen.push(states(&app));
        app.frames(1);
    }
    seen.dedup();
    assert_eq!(seen, ["OOOO", "KOOO", "KKOO", "KKKO", "KKKK"]);
}

#[test]
fn a_broker_names_what_it_retains_besides_states() {
    let mut lab = SimLab::builtin("dual-board");
    lab.act(CARD1, Action::Stop).console("mosquitto_pub -p 1883 -t sensors/card1 -r -m broken");
    lab.console("mosquitto_pub -p 1883 -t sensors/all -r -n")
        .console("mosquitto_pub -p 1883 -t x -r -m 1");
    let mut app = TestApp::sized(&lab.snapshot(), LAPTOP);
    app.expect(&[
        "Board 1's broker retains on sensors/card1: a payload without states",
        "Board 1's broker retains on sensors/all: nothing",
    ]);
    assert!(app.painted().contains(&"Retained, and 1 more"), "{:?}", app.painted());
    app.update(&lab.act("board1", Action::Kill).snapshot());
    assert!(
        !app.shows_part("Board 1's broker retains") && app.shows_part("Board 2's broker retains")
    );
}

/// Clicks sensor 2 on an engine, and waits until the map has this text for both brokers.
fn retains_a_click(engine: &str, verb: &str) {
    let data = tempfile::tempdir().expect("a folder");
    let world =
        other_engines::start(Folder::builtin("dual-board").expect("built in"), engine, data.path());
    let deadline = std::time::Instant::now() + Duration::from_mins(1);
    let mut snapshots = std::iter::from_fn(|| world.snapshots.recv_deadline(deadline).ok());
    assert!(snapshots.any(|snapshot| tiles(&snapshot, DISPLAY) == "OOOOOO"));
    world
        .requests
        .send(Command::Toggle { program: program(CARD1), sensor: 2.into() }.into())
        .expect("it runs");
    let texts = [(1, "all"), (1, "card1"), (2, "all"), (2, "card1")].map(|(board, topic)| {
        format!("Board {board}'s broker {verb} on sensors/{topic}: sensor 1 OK, sensor 2 KO")
    });
    assert!(snapshots.any(|snapshot| {
        let app = TestApp::sized(&snapshot, LAPTOP);
        texts.iter().all(|text| app.shows_part(text))
    }));
    world.end();
}

#[test]
fn rumqttd_with_its_journal_shows_what_it_retains() {
    retains_a_click("rumqttd", "retains");
}

#[test]
#[ignore = "needs mosquitto"]
fn mosquitto_shows_what_it_was_last_seen_to_retain() {
    retains_a_click("mosquitto", "was last seen to retain");
}

#[test]
fn a_broker_without_a_report_is_not_said_to_retain_nothing() {
    let mut snapshot = SimLab::builtin("dual-board").snapshot();
    broker_mut(&mut snapshot, 0).reports_status = false;
    snapshot.lab.topics.clear();
    let app = TestApp::sized(&snapshot, LAPTOP);
    app.expect(&["It is not known what Board 1's broker retains on sensors/all"]);
    assert!(
        app.painted().contains(&"unknown") && app.painted().contains(&"Retained, as last seen")
    );
}

#[test]
fn a_click_on_a_connection_leads_to_cutting_it() {
    let mut app = dual_board_on(LAPTOP);
    app.click_all(&["Select the connection of Global display: *", "Cut the cable*", "Map"]);
    app.expect(&["Select Global display: Cable cut"]);
}

#[test]
fn a_board_can_be_dragged_to_the_other_side() {
    let mut app = dual_board_on(LAPTOP);
    let [one, two] = ["Board 1", "Board 2"].map(|board| place(&app, board));
    app.drag(one.left_center() + vec2(100.0, 0.0), two.center());
    let places = FROM_LEFT.map(|part| place(&app, part));
    assert!(places.is_sorted_by(|one, next| one.left() >= next.right()), "{places:?}");
    assert_eq!(faults(&app.harness, MOUSE), [""; 0]);
}

#[test]
fn long_names_many_sensors_and_a_guest_fit_the_smallest_diagram() {
    let mut folder = Folder::builtin("dual-board").expect("built in");
    for _ in 0..6 {
        folder.add_preset_sensor(CARD1, |_| false).expect("added");
    }
    folder.rename_preset_sensor(CARD1, 0, "Water pressure").expect("renamed");
    let text = folder.files.get_mut("scenario.toml").expect("a scenario");
    *text = text.replace("\"global_display\"", "\"display_of_all_sensors_in_the_control_room\"");
    let mut app = lab_on(screen(SMALL_LAPTOP, PANELS[2]), folder);
    assert!(is_diagram(&app) && app.painted().contains(&"0 KO, 12 OK"), "{:?}", app.painted());
    assert_eq!(faults(&app.harness, MOUSE), [""; 0]);

    let before = FROM_LEFT.map(|part| place(&app, part).min);
    app.click("Console");
    app.write("Line of the console", "mosquitto_sub -p 1883 -t 'a/long/topic/of/a/guest/#'");
    app.press(Key::Enter);
    app.click("Map");
    app.expect(&["the connection of mosquitto_sub 1: subscribes to a/long/topic/of/a/guest/#"]);
    assert_eq!(FROM_LEFT.map(|part| place(&app, part).min), before);
    assert_eq!(faults(&app.harness, MOUSE), [""; 0]);
}
