//! Tests the windows of the programs: their clicks and keys, what they show without a connection or
//! power, and when they open and close. Most tests change a snapshot from `fixtures`, and look at
//! the texts or at the commands that are sent.

use twinboard_execution::world::snapshot::RunState;
use twinboard_messaging::program::state::Line;
use twinboard_messaging::program::{ConnectionState, IgnoredMessage, Level, Origin, SensorName};

use super::*;
use crate::gui::app::arrangement::{self, Screen};
use crate::gui::boards::program_window::ProgramWindow;
use crate::gui::fixtures::set_count;

fn window(snapshot: &Snapshot, program: &str) -> TestApp {
    TestApp::window(snapshot, program, vec2(520.0, 420.0))
}

#[test]
fn a_click_sends_a_command_and_does_not_change_the_window() {
    let mut app = window(&fixtures::dual_board(), "card1_monitor");
    app.click("Sensor 1: OK, clicked here 12:00:04");
    let toggle = Command::Toggle { program: program("card1_monitor"), sensor: SensorName::from(1) };
    assert_eq!(app.take_commands(), [toggle]);
    // The window changes only after a new snapshot.
    app.expect(&["Sensor 1: OK, clicked here 12:00:04"]);
    let mut changed = fixtures::dual_board();
    program_mut(&mut changed, "card1_monitor").state.own_sensors[0].state = Some(false);
    app.update(&changed);
    app.expect(&["Sensor 1: KO, clicked here 12:00:04"]);
}

#[test]
fn the_keys_work_in_every_window() {
    let snapshot = fixtures::dual_board();
    let toggle =
        |name, number: u8| Command::Toggle { program: program(name), sensor: number.into() };
    let cut =
        Command::Cable { cable: CableName::new("bridge_to_broker1"), command: CableCommand::cut() };
    let mut lab = TestApp::new(&snapshot);
    lab.select("Card 1 monitor");
    let windows = ["card1_monitor", "card2_monitor", "global_display"]
        .map(|name| (window(&snapshot, name), name));
    for (mut app, name) in windows.into_iter().chain(std::iter::once((lab, "card1_monitor"))) {
        for key in [Key::Num2, Key::Num6, Key::C, Key::R] {
            app.press(key);
        }
        let restart = Command::Node { node: program(name), action: Action::Restart };
        let expected =
            [toggle("card1_monitor", 2), toggle("card2_monitor", 6), cut.clone(), restart];
        assert_eq!(app.take_commands(), expected, "{name}");
    }
}

#[test]
fn a_key_does_nothing_in_a_field_or_behind_a_dialog() {
    let mut app = TestApp::new(&fixtures::dual_board());
    app.click_all(&["Topics", "Filter topics"]);
    app.press(Key::Num2);
    app.choose("Help and keys");
    app.press(Key::C);
    assert_eq!(app.take_commands(), []);
}

#[test]
fn a_focused_sensor_is_toggled_by_space_and_enter() {
    let mut app = window(&fixtures::dual_board(), "card2_monitor");
    for key in [Key::Space, Key::Enter] {
        app.target("Sensor 5: OK*").focus();
        app.frames(4);
        app.press(key);
        let sensor = SensorName::from(5);
        let expected = Command::Toggle { program: program("card2_monitor"), sensor };
        assert_eq!(app.take_commands(), [expected], "{key:?}");
    }
}

#[test]
fn a_click_without_a_connection_is_shown_as_not_sent() {
    let mut snapshot = fixtures::dual_board();
    let state = &mut program_mut(&mut snapshot, "card1_monitor").state;
    state.own_sensors[0].unsent = true;
    state.connection =
        ConnectionState::Offline { since: Duration::from_secs(5), reason: String::from("cut off") };
    state.note = String::from("Waits for its broker.");
    let app = window(&snapshot, "card1_monitor");
    app.expect(&["Sensor 1: OK, clicked here 12:00:04, not acknowledged"]);
    app.expect(&["Not connected", "cut off", "Waits for its broker."]);
}

#[test]
fn monitors_show_an_ignored_message_until_the_next_change() {
    let mut snapshot = fixtures::dual_board();
    let state = &mut program_mut(&mut snapshot, "card2_monitor").state;
    state.ignored_count = 3;
    state.ignored = Some(IgnoredMessage {
        at: Duration::from_secs(9),
        topic: String::from("sensors/card1"),
        reason: String::from("not JSON"),
    });
    let app = window(&snapshot, "card2_monitor");
    app.expect(&["3 messages ignored, the last at 12:00:09 on sensors/card1: not JSON"]);
    let says_ignored = |app: &TestApp| app.painted().iter().any(|text| text.contains("ignored"));
    assert!(says_ignored(&app));
    let sensor = &mut program_mut(&mut snapshot, "card2_monitor").state.own_sensors[0];
    sensor.origin = Some((Origin::Clicked, Duration::from_secs(10)));
    assert!(!says_ignored(&window(&snapshot, "card2_monitor")));
}

#[test]
fn totals_and_captions_are_there_at_every_size() {
    let snapshot = fixtures::dual_board();
    let least =
        arrangement::min_size(snapshot.program(&program("global_display")).expect("a program").1);
    for size in [least, vec2(least.x, 900.0), vec2(900.0, least.y), DESKTOP] {
        let app = TestApp::window(&snapshot, "global_display", size);
        for text in ["Global display", "Received from Board 1", "Sensor 6", "1 KO, 5 OK"] {
            assert!(app.painted().contains(&text), "{text} at {size}: {:?}", app.painted());
        }
    }
}

#[test]
fn the_line_of_a_monitor_tells_of_publish_until_the_next_change() {
    for (name, topic) in [("card1_monitor", "sensors/card1"), ("card2_monitor", "sensors/all")] {
        let mut lab = SimLab::builtin("dual-board");
        lab.click("card1_monitor", 2)
            .execute(Command::Publish { program: program(name), count: 1 });
        window(&lab.snapshot(), name).expect(&[&format!("Published {topic} again.")]);
        assert!(!window(&lab.click("card1_monitor", 2).snapshot(), name).shows_part(" again."));
    }
}

#[test]
fn was_queued_gives_way_to_the_next_change() {
    let mut lab = SimLab::builtin("dual-board");
    lab.act("card2_monitor", Action::Stop).click("card1_monitor", 2);
    let is_marked = |lab: &mut SimLab| {
        let snapshot = lab.snapshot();
        let has_mark = |app: TestApp| app.painted().contains(&"was queued");
        has_mark(window(&snapshot, "card2_monitor")) || has_mark(TestApp::new(&snapshot))
    };
    assert!(is_marked(lab.act("card2_monitor", Action::Start)));
    assert!(!is_marked(lab.click("card1_monitor", 1)));
}

#[test]
fn publish_sends_the_present_states_again() {
    let mut lab = SimLab::builtin("dual-board");
    let before = lab.click("card1_monitor", 2).snapshot();
    let mut app = window(&before, "card1_monitor");
    app.click("Publish the states of Card 1 monitor");
    let after = lab.execute(app.take_commands().remove(0)).snapshot();
    let [before, after] = [&before, &after].map(|snapshot| {
        let state = &snapshot.program(&program("global_display")).expect("a program").1.state;
        (state.sensors().map(|sensor| sensor.state).collect::<Vec<_>>(), state.updated)
    });
    // The states are the same, and the time of the update is later.
    assert!(after.0 == before.0 && after.1 > before.1, "{before:?} {after:?}");
    assert!(!window(&lab.snapshot(), "global_display").shows_part("Publish"));
}

#[test]
fn the_display_shows_the_age_of_board_1_while_the_bridge_is_down() {
    let mut snapshot = fixtures::dual_board();
    assert!(!window(&snapshot, "global_display").shows_part("as of"));
    // The bridge is down since 12:00:09.
    program_mut(&mut snapshot, "global_display").state.bridge =
        Some((false, Duration::from_secs(9)));
    let app = window(&snapshot, "global_display");
    app.expect(&["Received from Board 1: may be out of date"]);
    for (text, expected) in [
        ("Sensor 1: OK, arrived live 12:00:04, as of 12:00:09", true),
        ("Sensor 2: KO, arrived live 12:00:04, as of 12:00:09", true),
        ("Sensor 4: OK, arrived live 12:00:04, as of 12:00:09", false),
        ("Sensor 4: OK, arrived live 12:00:04", true),
    ] {
        assert_eq!(app.shows(text), expected, "{text}");
    }
}

#[test]
fn a_board_without_power_has_a_power_on_button() {
    let mut snapshot = fixtures::dual_board();
    snapshot.hosts[0].power = false;
    let mut app = window(&snapshot, "card1_monitor");
    app.expect(&["Board 1 has no power"]);
    assert!(!app.shows("Sensor 1: OK, clicked here 12:00:04"));
    let on = Command::Power { board: HostName::new("board1"), on: true };
    app.click("Power on");
    assert_eq!(app.take_commands(), [on]);
}

#[test]
fn the_window_of_a_stopped_program_has_a_start_button() {
    let mut snapshot = fixtures::dual_board();
    program_mut(&mut snapshot, "global_display").run = RunState::Stopped;
    let mut app = window(&snapshot, "global_display");
    app.expect(&["Global display is stopped"]);
    app.click("Start");
    let start = Command::Node { node: program("global_display"), action: Action::Start };
    assert_eq!(app.take_commands(), [start]);
}

#[test]
fn only_the_lab_says_that_the_broker_of_a_program_does_not_run() {
    let snapshot = SimLab::builtin("dual-board").act("board1", Action::Stop).snapshot();
    let reason = "Not connected: its broker does not run";
    let own = window(&snapshot, "card1_monitor");
    assert!(own.shows_part("Not connected: ") && !own.shows_part(reason));
    let mut lab = TestApp::new(&snapshot);
    lab.select("Card 1 monitor");
    lab.expect(&[reason]);
}

#[test]
fn a_window_is_painted_again_only_for_what_its_program_learns() {
    let mut lab = SimLab::builtin("dual-board");
    let snapshots = [
        lab.snapshot(),
        lab.act("card2_monitor", Action::Kill).click("card1_monitor", 1).snapshot(),
        lab.cut("bridge_to_broker1").snapshot(),
    ];
    let contexts = snapshots.each_ref().map(fixtures::context);
    let [before, wrong, cut] = contexts
        .each_ref()
        .map(|cx| ProgramWindow::find(cx, &program("global_display")).expect("a program"));
    assert!(before.looks_like(&wrong) && !wrong.looks_like(&cut));
}

#[test]
fn a_counter_shows_its_numbers_and_publishes_on_a_click() {
    let mut snapshot = fixtures::counting();
    let mut app = TestApp::new(&snapshot);
    app.select("Counter");
    app.expect(&[
        "count · QoS 2 · 10 a second",
        "Published: 1,000",
        "Acknowledged: 1,000",
        "Unacknowledged: 0",
        "Waiting: 234",
        "Run 00003f9a",
        "Select Counter: 1,000 published",
    ]);
    for (button, count) in [("Publish one", 1), ("Publish 100", 100)] {
        app.click(button);
        assert_eq!(app.take_commands(), [Command::Publish { program: program("counter"), count }]);
    }
    let open = &mut program_mut(&mut snapshot, "counter").state.shown.counts[2];
    open.number = 30;
    open.level = Level::Pending;
    set_count(&mut snapshot, "counter", "waiting", 0);
    app.update(&snapshot);
    assert!(
        app.shows("Unacknowledged: 30") && app.shows_part("1,000 published · 30 unacknowledged")
    );
    assert!(!app.shows_part("Waiting"), "there is nothing to wait for");
    program_mut(&mut snapshot, "counter").run = RunState::Stopped;
    app.update(&snapshot);
    assert!(app.shows("Stopped") && !app.shows("Publish one"));
}

#[test]
fn a_tally_shows_received_missing_and_doubled_numbers() {
    let mut snapshot = fixtures::counting();
    let mut app = TestApp::new(&snapshot);
    app.select("Tally");
    app.expect(&[
        "count · QoS 2",
        "Received: 1,000",
        "Missing: 0",
        "Duplicated: 0",
        "Out of order: 0",
        "Refreshed: 0",
        "Run 00003f9a on count: 1 to 1,000",
        "Select Tally: 1,000 received",
    ]);
    for (name, number) in [("missing", 3), ("doubled", 1), ("out of order", 2)] {
        set_count(&mut snapshot, "tally", name, number);
    }
    let at = Some(Duration::from_secs(4));
    let text = "17 came again".to_owned();
    let lines = &mut program_mut(&mut snapshot, "tally").state.shown.lines;
    lines.push(Line { at, text, level: Level::Bad });
    app.update(&snapshot);
    app.expect(&[
        "Missing: 3",
        "Duplicated: 1",
        "Out of order: 2",
        "12:00:04: 17 came again",
        "Select Tally: 1,000 received · 3 missing · 1 duplicated · 2 out of order",
    ]);
}

#[test]
fn each_program_has_a_window_until_f9_closes_them() {
    let mut snapshot = fixtures::dual_board();
    snapshot.hosts[0].title = String::from("Pump house");
    snapshot.hosts[1].nodes.pop();
    let mut app = TestApp::on(Screen::plain(DESKTOP), &snapshot);
    app.expect(&["Pump house - Card 1 monitor", "Board 2 - Card 2 monitor"]);
    assert!(!app.shows_part("Global display"));
    app.press(Key::F9);
    assert!(!app.shows("Board 2 - Card 2 monitor"));
    app.choose("Separate windows");
    app.expect(&["Board 2 - Card 2 monitor"]);
    assert_eq!(app.take_commands(), []);
}

/// The button *A+*, or F5, enlarges everything, so that the screen has fewer points.
#[test]
fn a_plus_closes_the_other_windows_only_while_they_have_no_room() {
    let title = "Board 2 - Global display";
    for (size, has_room) in [(LAPTOP, false), (DESKTOP, true)] {
        let mut app = TestApp::on(Screen::plain(size), &fixtures::dual_board());
        assert!(app.shows(title), "{size}");
        app.set_screen(Screen { size, ..Screen::plain(size / 1.5) });
        app.press(Key::F5);
        assert_eq!(app.shows(title), has_room, "{size}");
        app.set_screen(Screen::plain(size));
        app.press(Key::F5);
        assert!(app.shows(title), "{size}");
    }
}

#[test]
fn where_windows_cannot_be_placed_the_lab_starts_alone_and_says_so() {
    let title = "Board 2 - Global display";
    let note = "Separate windows anyway";
    let app = TestApp::on(Screen::plain(DESKTOP), &fixtures::dual_board());
    assert!(app.shows(title) && !app.shows_part(note));
    let mut app =
        TestApp::on(Screen { can_place: false, ..Screen::plain(DESKTOP) }, &fixtures::dual_board());
    assert!(!app.shows(title) && app.shows_part(note));
    app.press(Key::F9);
    assert!(app.shows(title) && !app.shows_part(note));
}

#[test]
fn closing_a_window_stops_its_program_and_the_lab_offers_to_start_it() {
    let mut lab = SimLab::builtin("dual-board");
    let mut app = TestApp::new(&lab.snapshot());
    app.close_window("card1_monitor");
    app.update(&lab.execute(app.take_commands().remove(0)).snapshot());
    app.expect(&[
        "Card 1 monitor is stopped.",
        "Closing a window stops its program.",
        "Select Card 1 monitor: Stopped",
    ]);
    // Its last states are not shown as if they were true.
    app.expect(&["Click sensor 1 of Card 1 monitor, now nothing"]);
    app.click("Start Card 1 monitor again");
    app.update(&lab.execute(app.take_commands().remove(0)).snapshot());
    assert!(app.shows("Select Card 1 monitor: Connected") && !app.shows_part("Closing a window"));
}

#[test]
fn quit_is_sent_once() {
    let mut app = TestApp::new(&fixtures::dual_board());
    app.harness.state_mut().quit();
    app.harness.state_mut().quit();
    assert_eq!(app.take_commands(), [Command::Quit]);
}

/// The monitor is stopped, a sensor changes, and the monitor gets the change at its next start.
#[test]
fn three_clicks_let_a_monitor_miss_a_change_and_get_it() {
    let mut app = TestApp::playing("dual-board", LAPTOP);
    app.frames(20);
    app.click("Stop Card 2 monitor on the map");
    app.click("Click sensor 3 of Card 1 monitor*");
    app.expect(&[
        "Select Card 2 monitor: Stopped, 1 queued",
        "Global display shows sensor 3 as OK",
    ]);
    let window = TestApp::window(&app.snapshot(), "card2_monitor", vec2(330.0, 230.0));
    window.expect(&["Card 2 monitor is stopped", "1 message is queued for it.", "Start"]);
    app.click("Start Card 2 monitor on the map");
    app.expect(&["Global display shows sensor 3 as KO"]);
}

#[test]
fn each_window_has_stop_beside_restart() {
    let snapshot = fixtures::dual_board();
    for (id, name) in [("card1_monitor", "Card 1 monitor"), ("global_display", "Global display")] {
        let mut app = TestApp::window(&snapshot, id, vec2(330.0, 230.0));
        let [stop, restart] = ["Stop", "Restart"].map(|verb| format!("{verb} the program {name}"));
        let gap = app.place(&restart).left() - app.place(&stop).right();
        assert!((0.0..10.0).contains(&gap), "{gap}");
        app.click(&stop);
        assert_eq!(
            app.take_commands(),
            [Command::Node { node: program(id), action: Action::Stop }]
        );
    }
}

#[test]
fn the_inspector_has_the_title_and_restart_once() {
    let mut app = TestApp::playing("dual-board", DESKTOP);
    app.select("Card 1 monitor");
    assert!(app.find("Restart Card 1 monitor").is_some());
    assert!(app.find("Restart the program*").is_none());
    assert!(app.find("Publish the states of Card 1 monitor").is_some());
}

#[test]
fn an_empty_log_says_where_the_packets_are() {
    let mut snapshot = SimLab::builtin("dual-board").snapshot();
    snapshot.trace.clear();
    let mut app = TestApp::new(&snapshot);
    app.click_all(&["Select Board 1's broker*", "Log"]);
    assert!(app.shows_part("No recent lines. The Packets tab shows"));
}

#[test]
fn a_log_begins_anew_at_a_reset() {
    let mut lab = SimLab::builtin("dual-board");
    let lines_about_stranger = |lab: &mut SimLab| {
        let mut app = TestApp::new(&lab.snapshot());
        app.click_all(&["Select Board 1's broker*", "Log"]);
        app.names().iter().filter(|name| name.contains("stranger")).count()
    };
    assert_ne!(lines_about_stranger(lab.console("mosquitto_pub -t stranger -m 1")), 0);
    assert_eq!(lines_about_stranger(lab.execute(Command::FreshStart)), 0);
}
