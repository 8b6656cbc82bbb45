//! Tests the dual board as a student uses it who reads only the README or the status bar: the hints,
//! the clicks after a switch is turned off, and the results.

use egui_kittest::kittest::Queryable;
use twinboard_configuration::conf::node_switch::NodeSwitch;
use twinboard_execution::verdict::account::Outcome;

use super::switch_table::{CARD1, CARD2, DISPLAY, tiles};
use super::*;
use crate::gui::app::test_app::scenarios;
use crate::gui::texts::event_text::Level;

const RETAIN: &str = "Retain of Card 2 monitor";
const SESSION: &str = "Persistent session of Card 2 monitor";
const DISK: &str = "Disk of Board 2's broker";
const STOP: &str = "Stop Card 2 monitor on the map";
const START: &str = "Start Card 2 monitor on the map";
const SENSOR_1: &str = "Click sensor 1 of Card 1 monitor*";

fn dual_board() -> TestApp {
    let mut app = TestApp::playing("dual-board", DESKTOP);
    app.frames(10);
    app
}

#[track_caller]
fn click(app: &mut TestApp, names: &[&str]) {
    for name in names {
        app.click(name);
        app.frames(12);
    }
}

/// Makes one click as the README or the status bar names it, such as `"Stop" on Card 2 monitor`.
#[track_caller]
fn click_named(app: &mut TestApp, words: &str) {
    if let Some(once) = words.strip_suffix(" twice") {
        click_named(app, once);
        return click_named(app, once);
    }
    let name = if let Some(board) = words.strip_prefix("the power button of ") {
        let off = format!("Power off {board}");
        if app.find(&off).is_some() { off } else { format!("Power on {board}") }
    } else if let Some(button) = words.strip_suffix(" at the bridge") {
        format!("{} cable *", button.trim_matches('"'))
    } else if let Some((button, part)) = words.split_once(" on ") {
        format!("{} {part} on the map", button.trim_matches(['"', '*']))
    } else {
        format!("Click {words}*")
    };
    click(app, &[&name]);
    // A bridge reconnects within five seconds.
    if words.starts_with("\"Mend\"") || words.starts_with("the power") {
        app.frames(60);
    }
}

/// The clicks in a text such as `click a, b, and then c.`
fn clicks_in(text: &str) -> Option<Vec<String>> {
    let (_, rest) = text.split_once("click ")?;
    let list = rest.split('.').next()?.replace("and then ", "");
    Some(list.split(", ").map(str::to_owned).collect())
}

fn named_clicks(app: &TestApp) -> Option<Vec<String>> {
    app.names().iter().find_map(|name| clicks_in(name.split_once("To see the effect, ")?.1))
}

/// The switches, and what the status bar says after the clicks that it has named.
const EXPERIMENTS: [(&[&str], &str); 8] = [
    (&[RETAIN], "(\"Retain\" was off)"),
    (&["Retain of Card 1 monitor"], "(\"Retain\" was off)"),
    (&[SESSION], "\"Persistent session\" is off on Card 2 monitor"),
    (&["Persistent session of Global display"], "\"Persistent session\" is off on Global display"),
    (&[DISK], "(\"Disk\" was off)"),
    (&["Disk of Board 1's broker"], "(\"Disk\" was off)"),
    (&["QoS 2 of Card 2 monitor", "QoS 0: *"], "\"QoS\" is 0 on Card 2 monitor"),
    (&["QoS 2 of Card 1 monitor", "QoS 0: *"], "\"QoS\" is 0 on Card 1 monitor"),
];

fn check_named_clicks(before: &[&str]) {
    for (switch, result) in EXPERIMENTS {
        let mut app = dual_board();
        click(&mut app, before);
        click(&mut app, switch);
        let what = format!("{before:?} {switch:?}");
        let clicks = named_clicks(&app).unwrap_or_else(|| panic!("{what}: {:?}", app.names()));
        for words in &clicks {
            assert!(named_clicks(&app).is_some(), "{what}, before {words}: {:?}", app.names());
            click_named(&mut app, words);
        }
        assert!(app.shows_part(result), "{what} {clicks:?}: {:?}", app.names());
        assert_eq!(named_clicks(&app), None, "{what}");
    }
}

#[test]
fn the_named_clicks_show_the_effect_of_each_switch() {
    check_named_clicks(&[]);
}

#[test]
fn the_named_clicks_work_when_all_sensors_are_ko() {
    let clicks: Vec<_> = (1..=6).map(|number| format!("Click sensor {number} of *")).collect();
    check_named_clicks(&clicks.iter().map(String::as_str).collect::<Vec<_>>());
}

#[test]
fn the_named_clicks_work_during_a_cut() {
    check_named_clicks(&["Cut cable *"]);
}

#[test]
fn the_named_clicks_work_while_a_monitor_is_stopped() {
    check_named_clicks(&[STOP]);
}

#[test]
fn the_named_clicks_work_while_a_board_has_no_power() {
    check_named_clicks(&["Power off Board 2"]);
}

#[test]
fn the_named_clicks_are_those_that_are_left() {
    let mut app = dual_board();
    click(&mut app, &[SESSION, STOP, SENSOR_1]);
    // The second click must undo the first, or the retained message would have both changes.
    let left = ["sensor 1 of Card 1 monitor", "\"Start\" on Card 2 monitor"];
    assert_eq!(named_clicks(&app), Some(left.map(str::to_owned).to_vec()));
    click(&mut app, &["Close the steps"]);
    assert_eq!(named_clicks(&app), None);
}

/// The README's row for a switch: its name on the screen, its clicks, and the result.
fn readme_row(label: &str) -> (String, Vec<String>, String) {
    let readme = include_str!("../../../../README.md");
    let row = readme.lines().find(|line| line.starts_with(&format!("| *{label}*"))).expect("a row");
    let cells: Vec<_> = row.split('|').map(str::trim).collect();
    let clicks = clicks_in(&format!("click {}.", cells[2])).expect("clicks");
    (cells[1].replace('*', ""), clicks, cells[3].to_owned())
}

#[test]
fn the_readmes_steps_make_the_difference_that_it_promises() {
    for label in ["Retain", "Persistent session", "Disk"] {
        let (switch, clicks, promise) = readme_row(label);
        let play = |is_on: bool| {
            let mut app = dual_board();
            if !is_on {
                click(&mut app, &[&switch]);
            }
            for words in &clicks {
                click_named(&mut app, words);
            }
            app
        };
        let mut with = play(true);
        let mut without = play(false);
        assert_eq!((with.verdict_level(), without.verdict_level()), (Level::Good, Level::Warn));
        if promise == "Sensor 4 loses its KO." {
            assert_eq!(tiles(&with.snapshot(), DISPLAY), "OOOKOO", "{label}");
            assert_eq!(tiles(&without.snapshot(), DISPLAY), "OOOOOO", "{label}");
            without.expect(&["Sensor 4 has lost its KO."]);
        } else {
            assert_eq!(promise, "The monitor misses the KO between the two clicks.");
            let line = |app: &mut TestApp| TestApp::window(&app.snapshot(), CARD2, DESKTOP);
            line(&mut with).expect(&["Queued: sensor 1 KO, then OK."]);
            assert!(!line(&mut without).shows_part("Queued"));
            without.expect(&["Card 2 monitor missed 1 message: ", "It said \"sensor 1 KO\"."]);
        }
    }
}

#[test]
fn the_readme_works_from_top_to_bottom_in_one_sitting() {
    let mut app = dual_board();
    let shown = |app: &mut TestApp| tiles(&app.snapshot(), DISPLAY);
    click(&mut app, &["Click sensor 2 of *", "Click sensor 4 of *", STOP, SENSOR_1]);
    assert_eq!(shown(&mut app), "OKOKOO", "the display stands still");
    click(&mut app, &[START]);
    assert_eq!([shown(&mut app), tiles(&app.snapshot(), CARD2)], ["KKOKOO"; 2]);
    click(&mut app, &["Cut cable *", SENSOR_1]);
    assert_eq!(shown(&mut app), "KKOKOO");
    click_named(&mut app, "\"Mend\" at the bridge");
    assert_eq!(shown(&mut app), "OKOKOO");
    click(&mut app, &["Slow motion*", SENSOR_1, "Next packet", "Break here"]);
    app.frames(60);
    click(&mut app, &["Next packet"; 4]);
    app.expect(&["got it once"]);
    click(&mut app, &["Slow motion*", "Reset"]);
    for (label, result) in [
        ("Retain", "Sensor 4 has lost its KO."),
        ("Persistent session", "Card 2 monitor missed 1 message"),
        ("Disk", "Sensor 4 has lost its KO."),
    ] {
        let (switch, clicks, _) = readme_row(label);
        click(&mut app, &[&switch]);
        for words in &clicks {
            click_named(&mut app, words);
        }
        app.expect(&[result]);
        click(&mut app, &[&switch]);
        app.frames(60);
    }
}

#[test]
fn no_warning_of_an_experiment_stays_after_its_switch_is_back() {
    let mut app = dual_board();
    click(&mut app, &["Disk of Board 1's broker"]);
    for words in named_clicks(&app).expect("clicks") {
        click_named(&mut app, &words);
    }
    assert_eq!(app.verdict_level(), Level::Warn);
    click(&mut app, &["Disk of Board 1's broker"]);
    app.frames(100);
    click(&mut app, &["Click sensor 2 of *"]);
    assert_eq!(app.verdict_level(), Level::Good, "{:?}", app.names());
}

#[test]
fn a_missed_message_is_named_by_its_change() {
    let mut app = dual_board();
    click(&mut app, &[SENSOR_1, "Click sensor 2 of *", SESSION, STOP, SENSOR_1, SENSOR_1, START]);
    app.expect(&["It said \"sensor 1 OK\"."]);
}

#[test]
fn the_hints_stay_with_the_switches_once_the_user_has_begun_with_them() {
    let mut app = dual_board();
    click(&mut app, &[RETAIN, RETAIN, "Close the confirmation"]);
    app.expect(&["To see what \"Persistent session\" saves"]);
}

#[test]
fn the_last_step_of_the_plan_begins_with_the_first_switch() {
    const HINT: &str = "To see what \"Retain\" saves";
    let mut app = dual_board();
    app.offer(scenarios());
    click(&mut app, &[RETAIN, RETAIN, "Close the confirmation", "Close the hints"]);
    click(&mut app, &["Lessons", "Step 5 of the plan*"]);
    app.expect(&[HINT]);
}

#[test]
fn the_steps_of_the_plan_on_the_dual_board_each_have_an_end() {
    let mut app = dual_board();
    let wait_for = |app: &mut TestApp, text: &str| {
        app.frames(150);
        app.expect(&[text]);
    };
    click(
        &mut app,
        &["Lessons", "Step 1 of the plan*", SENSOR_1, STOP, START, "Cut cable *", "Mend cable *"],
    );
    wait_for(&mut app, "Click \"Lessons\" for the next step");

    click(&mut app, &["Lessons", "Step 5 of the plan*"]);
    click(
        &mut app,
        &[RETAIN, RETAIN, SESSION, SESSION, DISK, "Close the confirmation", "Close the steps"],
    );
    wait_for(&mut app, "Switch \"Disk\" on again");
    click(&mut app, &[DISK]);
    wait_for(&mut app, "Now click the bridge");
    app.select("bridge_to_broker1");
    click(&mut app, &["Persistent session"]);
    wait_for(&mut app, "Click \"Cut\", click a sensor of Card 1 monitor twice");
    click(&mut app, &["Persistent session"]);
    app.frames(150);
    assert!(!app.shows_part("click the bridge") && !app.shows_part("twice"), "{:?}", app.names());
}

#[test]
fn a_mend_in_slow_motion_ends_the_hint_about_the_cut() {
    let mut app = dual_board();
    click(&mut app, &[SENSOR_1, STOP, START, "Close what came back"]);
    app.expect(&["Click \"Cut\" at a bridge"]);
    click(&mut app, &["Slow motion*", "Cut cable *", "Mend cable *", "Slow motion*"]);
    app.frames(60);
    app.expect(&["To see what \"Retain\" saves"]);
}

#[test]
fn a_hint_does_not_send_the_user_to_a_board_without_power() {
    let mut app = dual_board();
    click(&mut app, &[SENSOR_1, "Power off Board 2"]);
    app.frames(60);
    app.expect(&["Click the power button of Board 2"]);
}

#[test]
fn a_monitor_names_the_queued_changes_in_their_order() {
    for (clicks, changes) in [
        (&[2][..], "sensor 2 KO."),
        (&[3], "sensor 3 OK."),
        (&[2, 1, 2], "sensor 2 KO, sensor 1 KO, sensor 2 OK."),
        (&[1; 9], "9 changes."),
    ] {
        let mut lab = SimLab::builtin("dual-board");
        lab.click(CARD1, 3).act(CARD2, Action::Stop);
        for sensor in clicks {
            lab.click(CARD1, *sensor);
        }
        let window = TestApp::window(&lab.act(CARD2, Action::Start).snapshot(), CARD2, DESKTOP);
        window.expect(&[&format!("Queued: {changes} Restored from the retained sensors/all.")]);
    }
}

#[test]
fn the_timeline_has_the_queued_changes_or_the_missed_one() {
    let lane = "Timeline of Sensor 1 on Card 2 monitor: OK, after the";
    for (switch, text) in [(&[][..], "queued KO and OK"), (&[SESSION], "missed KO")] {
        let mut app = dual_board();
        click(&mut app, switch);
        click(&mut app, &[STOP, SENSOR_1, SENSOR_1, START, "Timeline"]);
        assert!(app.shows(&format!("{lane} {text}")), "{:?}", app.names());
        assert!(app.shows("Timeline of Sensor 1 on Global display: OK"));
    }
}

#[test]
fn a_change_that_waits_for_a_cut_bridge_is_not_marked_as_missed() {
    let mut app = dual_board();
    click(&mut app, &[SESSION, STOP, SENSOR_1, SENSOR_1, START, SESSION]);
    click(&mut app, &["Cut cable *", STOP, SENSOR_1, SENSOR_1, START, "Timeline"]);
    assert!(app.shows("Timeline of Sensor 1 on Card 2 monitor: OK"), "{:?}", app.names());
}

/// Card 2 passes these changes on only after the display is back, so they are in no queue of the display.
#[test]
fn a_change_that_arrives_late_is_not_marked_as_missed() {
    let [stop, start] = ["Stop Global display on the map", "Start Global display on the map"];
    let session = "Persistent session of Global display";
    let mut app = dual_board();
    click(&mut app, &[session, stop, SENSOR_1, SENSOR_1, start, session]);
    click(&mut app, &["Cut cable *", stop, SENSOR_1, SENSOR_1, start, "Mend cable *"]);
    app.frames(80);
    click(&mut app, &["Timeline"]);
    let marks = app.painted().into_iter().filter(|text| text.contains("after the missed"));
    assert_eq!(marks.count(), 1, "{:?}", app.painted());
}

#[test]
fn a_cut_after_the_result_is_no_step_of_the_experiment() {
    let mut app = dual_board();
    click(&mut app, &[DISK, "Click sensor 5 of *", "Power off Board 2", "Power on Board 2"]);
    click(&mut app, &["Close the note about lost states", "Cut cable *"]);
    assert_eq!(named_clicks(&app), None);
}

/// Whether the screen tells of a loss, a miss or a duplicate, apart from the timeline.
fn has_result(app: &TestApp) -> bool {
    let texts = app.names().into_iter().filter(|name| !name.starts_with("Timeline of"));
    let mut texts = texts.chain(app.painted().into_iter().map(str::to_owned));
    texts.any(|text| {
        ["has lost", "message missed", "missed 1"].iter().any(|part| text.contains(part))
    })
}

#[test]
fn a_switch_or_a_closed_result_starts_the_counts_anew() {
    for end in ["Switch it on", "Close what came back", RETAIN] {
        let mut app = dual_board();
        click(&mut app, &[SESSION, STOP, SENSOR_1, SENSOR_1, START]);
        app.expect(&["Select Card 2 monitor: Connected, 1 message missed"]);
        click(&mut app, &[end]);
        assert_eq!(app.shows_part("delivered to"), end == "Close what came back", "{end}");
        assert!(
            !has_result(&app) && app.verdict_level() == Level::Good,
            "{end}: {:?}",
            app.names()
        );
        let whole = app.snapshot().lab.account.counts_text(&Outcome::WARNINGS);
        assert_eq!(whole.as_deref(), Some("1 message missed"));
    }
}

#[test]
fn another_qos_of_a_rule_starts_the_counts_anew() {
    let mut app = dual_board();
    click(&mut app, &[SESSION, STOP, SENSOR_1, SENSOR_1, START]);
    let names = app.names();
    let qos_1 =
        names.iter().find(|name| name.starts_with("QoS 1") && name.contains("sensors/card1"));
    click(&mut app, &[qos_1.unwrap_or_else(|| panic!("{names:?}"))]);
    assert!(!has_result(&app), "{:?}", app.names());
}

#[test]
fn a_student_who_follows_the_status_bar_makes_all_experiments() {
    let mut app = dual_board();
    let steps: [(&str, &[&str]); 8] = [
        ("Click a sensor of Card 1 monitor", &[SENSOR_1]),
        ("Click \"Stop\" on Card 2 monitor, click a sensor of Card 1 monitor", &[STOP]),
        ("Click a sensor of Card 1 monitor, and then click \"Start\"", &[SENSOR_1]),
        ("Now click \"Start\" on Card 2 monitor.", &[START]),
        ("Click \"Cut\" at a bridge", &["Cut cable *", SENSOR_1]),
        ("Now click \"Mend\"", &["Mend cable *"]),
        ("Click \"Slow motion\" at the bridge", &["Slow motion*"]),
        ("Slow motion", &["Slow motion*"]),
    ];
    for (hint, clicks) in steps {
        app.frames(60);
        app.expect(&[hint]);
        click(&mut app, clicks);
    }
    for (label, switch) in [("Retain", RETAIN), ("Persistent session", SESSION), ("Disk", DISK)] {
        app.frames(120);
        app.expect(&[&format!("To see what \"{label}\" saves, switch it off")]);
        assert!(!has_result(&app) && app.verdict_level() == Level::Good, "{:?}", app.names());
        click(&mut app, &[switch]);
        for words in named_clicks(&app).expect("clicks") {
            click_named(&mut app, &words);
        }
        assert!(has_result(&app), "{label}: {:?}", app.names());
        click(&mut app, &["Switch it on"]);
    }
    let system = app.snapshot().system;
    let nodes = system.hosts.iter().flat_map(|host| &host.nodes);
    assert!(nodes.flat_map(NodeSwitch::all_of).all(NodeSwitch::is_on));
    app.frames(120);
    assert!(app.find("Close the hints").is_none() && !has_result(&app));
}

#[test]
fn why_begins_with_the_real_loss_and_names_no_other() {
    let mut app = dual_board();
    click(&mut app, &[RETAIN, "Click sensor 5 of *", "Restart Card 2 monitor on the map", "Why?"]);
    let top = |text| {
        let all = app.harness.get_all_by_label_contains(text);
        all.map(|node| node.rect().top()).fold(f32::MAX, f32::min)
    };
    assert!(top("Sensor 5 has lost its KO. Card 2 monitor published") < top("Source: "));
    assert!(!app.shows_part("Without ") && !app.shows_part("simulated"));

    // The start has lost that state, even if the user has closed the note about it.
    app.press(Key::Escape);
    click(&mut app, &["Close the note about lost states"]);
    app.expect(&["Next: Switch \"Retain\" on again on Card 2 monitor."]);
    click(&mut app, &["Why?"]);
    assert!(app.shows_part("Sensor 5 has lost its KO.") && !app.shows_part("simulated"));
}

#[test]
fn nothing_of_the_earlier_run_stays_after_a_reset() {
    let mut app = dual_board();
    click(&mut app, &[SENSOR_1, RETAIN, "Restart Card 2 monitor on the map"]);
    app.choose("Reset*");
    app.frames(20);
    click(&mut app, &["Cut cable *"]);
    app.frames(60);
    assert!(!app.shows_part("\"Retain\"") && app.find("Delete that message").is_none());
}

#[test]
fn a_replay_after_a_fresh_start_has_no_state_of_the_earlier_run() {
    let mut lab = SimLab::builtin("dual-board");
    lab.click(CARD1, 1).click(CARD2, 4).execute(Command::FreshStart);
    let mut app = TestApp::new(&lab.snapshot());
    app.click("Replay slowly");
    assert!(!app.shows_part("KO"), "{:?}", app.names());
}

#[test]
fn the_lab_says_that_a_monitor_has_replaced_a_published_state() {
    let all_ok = r#"{"sensor_1": true, "sensor_2": true, "sensor_3": true}"#;
    let failed = all_ok.replacen("true", "false", 1);
    let of_card_2 =
        failed.replace('}', r#", "sensor_4": true, "sensor_5": true, "sensor_6": true}"#);
    for (flags, payload, is_stopped, replacer) in [
        ("-p 1883 -r -t sensors/card1", &*failed, false, Some("Card 1 monitor")),
        ("-p 1883 -t sensors/card1", &failed, false, Some("Card 1 monitor")),
        ("-p 1884 -r -t sensors/all", &of_card_2, false, Some("Card 2 monitor")),
        ("-p 1883 -r -t sensors/card1", all_ok, false, None),
        ("-p 1883 -r -t sensors/card1", &failed, true, None),
    ] {
        let mut lab = SimLab::builtin("dual-board");
        if is_stopped {
            lab.act(CARD1, Action::Stop);
        }
        lab.console(&format!("mosquitto_pub -q 2 {flags} -m '{payload}'"));
        let names = TestApp::new(&lab.snapshot()).names();
        let told =
            names.iter().find_map(|it| Some(it.split_once(" has replaced another client's")?.0));
        assert_eq!(told, replacer, "{flags} {payload}");
    }
}

#[test]
fn card_1_restores_from_sensors_all_unless_its_own_topic_differs() {
    let mut lab = SimLab::builtin("dual-board");
    let check = |lab: &mut SimLab, states: &str, line: &str, why: &[&str]| {
        let snapshot = lab.act(CARD1, Action::Restart).snapshot();
        assert_eq!(tiles(&snapshot, CARD1), states);
        TestApp::window(&snapshot, CARD1, DESKTOP).expect(&[line]);
        let mut app = TestApp::sized(&snapshot, LAPTOP);
        app.click_all(&["Menu", "What restores the state?"]);
        app.expect(why);
    };
    let source = "Source: Board 1's broker, retained message, sensors/all.";
    check(lab.click(CARD1, 2), "OKO", "Restored from the retained sensors/all.", &[source]);
    check(
        lab.cut("bridge_to_broker1").click(CARD1, 1),
        "KKO",
        "sensors/all and sensors/card1 differ for sensor 1. It took sensors/card1.",
        &[
            "sensors/all and sensors/card1 differed for sensor 1. Card 1 monitor took sensors/card1.",
        ],
    );
}

#[test]
fn a_hint_does_not_return_after_another_step_or_at_the_next_start() {
    let stop = "Click \"Stop\" on Card 2 monitor";
    let folder = || Folder::builtin("dual-board").expect("built in");
    let mut app = TestApp::playing_files(folder(), LAPTOP, None);
    app.click("Click sensor 2*");
    app.expect(&[stop]);
    app.click("Restart Global display on the map");
    app.frames(60);
    assert!(!app.shows_part(stop) && app.shows_part("Click \"Cut\""), "{:?}", app.names());

    let mut storage = fixtures::MemoryStorage::default();
    app.harness.state().save(&mut storage);
    TestApp::playing_files(folder(), LAPTOP, Some(&storage)).expect(&["Click \"Cut\" at a bridge"]);
}

#[test]
fn a_phone_is_led_to_the_details_and_says_ko_and_when_the_bridge_returns() {
    let mut app = TestApp::playing("dual-board", PHONE);
    click(&mut app, &[SENSOR_1]);
    app.expect(&["Click the name Card 2 monitor, and stop it in its details."]);
    let failed = app.painted().into_iter().filter(|text| *text == "KO");
    assert_eq!(failed.count(), 3, "both monitors and the display: {:?}", app.painted());
    app.select("Card 2 monitor");
    click(&mut app, &["Stop Card 2 monitor"]);
    app.frames(50);
    app.expect(&["Now click \"Map\", and click a sensor of Card 1 monitor."]);
    click(&mut app, &["Map", SENSOR_1]);
    app.expect(&["Now click the name Card 2 monitor, and start it in its details."]);
    app.select("Card 2 monitor");
    click(&mut app, &["Start Card 2 monitor", "Map"]);
    click(&mut app, &["Cut cable *"]);
    app.frames(40);
    app.click("Mend cable *");
    assert!(
        app.painted().iter().any(|text| text.contains(" in ") && text.ends_with(" s")),
        "{:?}",
        app.painted()
    );
    app.expect(&[", tries again in "]);
}

#[test]
fn the_hint_to_mend_stays_through_a_restart() {
    let mut app = dual_board();
    click(
        &mut app,
        &[SENSOR_1, STOP, START, "Cut cable *", SENSOR_1, "Restart Card 1 monitor on the map"],
    );
    app.frames(60);
    assert!(
        app.shows_part("\"Mend\"") && !app.shows_part("Click \"Slow motion"),
        "{:?}",
        app.names()
    );
}

#[test]
fn no_hint_about_switches_returns_at_the_start_after_one_was_tried() {
    let mut app = dual_board();
    click(&mut app, &[RETAIN, RETAIN]);
    let mut storage = fixtures::MemoryStorage::default();
    app.harness.state().save(&mut storage);
    let folder = Folder::builtin("dual-board").expect("built in");
    assert!(
        TestApp::playing_files(folder, DESKTOP, Some(&storage)).find("Close the hints").is_none()
    );
}

#[test]
fn only_a_suggestion_that_completes_an_edit_is_blue() {
    for (edit, button, is_blue) in [
        (&["Direction both for sensors/all on the map"][..], "Add that bridge", false),
        (&[RETAIN], "Delete that message", false),
        (&["Add board", "Sensor board"], "Show it on Global display", true),
    ] {
        let mut app = dual_board();
        app.click_all(edit);
        let (middle, blue) =
            (app.place(button).center(), app.harness.ctx.global_style().visuals.hyperlink_color);
        let has_blue = app.harness.output().shapes.iter().any(|clipped| {
            matches!(&clipped.shape, egui::Shape::Rect(it) if it.fill == blue && it.rect.contains(middle))
        });
        assert_eq!(has_blue, is_blue, "{button}");
    }
}
