//! Tests the dialog *Why?* with the [dual board](super). The expected sources follow from MQTT and
//! from the two rules of the bridge: `sensors/card1` goes only to board 2, and `sensors/all` only to
//! board 1.

use twinboard_execution::world::fixtures::doors;

use super::layout_faults::{self, FINGER, MOUSE};
use super::*;
use crate::gui::style::theme;
use crate::gui::widgets::job::Runner;

/// Opens the dialog from the menu, which has it even while the bottom line tells of a loss.
fn why(lab: &mut SimLab) -> TestApp {
    let mut app = TestApp::sized(&lab.snapshot(), LAPTOP);
    app.click_all(&["Menu", "What restores the state?"]);
    app
}

/// The dual board with one change in `board2.conf`.
fn changed(old: &str, new: &str) -> SimLab {
    let mut folder = Folder::builtin("dual-board").expect("a scenario");
    let conf = folder.files.get_mut("board2.conf").expect("a config file");
    *conf = conf.replace(old, new);
    SimLab::of(&folder)
}

/// Sensor 5 becomes KO before the power failure of board 2, and sensor 2 during it.
fn fail_board2(lab: &mut SimLab) -> &mut SimLab {
    lab.click("card2_monitor", 5).power("board2", false);
    lab.click("card1_monitor", 2).power("board2", true)
}

#[test]
fn a_board_has_its_own_states_from_its_disk_and_a_missed_click_from_the_bridges_queue() {
    why(fail_board2(&mut SimLab::builtin("dual-board"))).expect(&[
        "sensors 1, 3, 4, 5, 6 came from Board 2's disk, sensor 2 from the queued sensors/card1.",
        "sensor 5 KO, sensor 6 OK. Source: Board 2's disk, retained message",
        "Source: Board 1's broker, queued for the bridge, sensors/card1, over the bridge.",
        "Global display has sensor 2 KO. Source: Card 2 monitor, published after the start",
        "Without retained messages: sensors 4, 5, 6 lost. Card 2 monitor started with defaults.",
        "Without persistent sessions: nothing lost. Sensor",
        "With QoS 0: nothing lost.",
        "Without the brokers' disks: sensors 4, 5, 6 lost.",
    ]);
}

#[test]
fn a_clean_bridge_has_no_queue_and_fetches_the_retained_message() {
    let mut lab = changed("\nrestart_timeout", "\ncleansession true\nrestart_timeout");
    let app = why(fail_board2(&mut lab));
    app.expect(&["Source: Board 1's broker, retained message, sensors/card1, over the bridge."]);
    app.expect(&["from Board 1's retained sensors/card1"]);
    assert!(!app.shows_part("Source: Board 1's broker, queued"));
}

#[test]
fn without_persistence_no_disk_is_named() {
    let app = why(fail_board2(&mut changed("persistence true", "persistence false")));
    app.expect(&[
        "Card 2 monitor has sensor 4 OK, sensor 5 OK, sensor 6 OK. Source: Default",
        "had no persistence",
    ]);
    assert!(!app.shows_part("Board 2's disk") && !app.shows_part("Without "));

    // The table comes only if no state was really lost.
    let mut lab = changed("persistence true", "persistence false");
    let app = why(lab.power("board2", false).power("board2", true));
    app.expect(&[
        "The simulated restart loses sensors 4, 5, 6 even without a change.",
        "Without the brokers' disks: nothing more lost.",
    ]);
    assert!(!app.shows_part("Board 2's disk"));
}

#[test]
fn a_power_failure_of_both_boards_is_one_picture_that_fits_each_screen() {
    let mut lab = SimLab::builtin("dual-board");
    lab.power("board2", false).click("card1_monitor", 2).power("board1", false);
    let snapshot = lab.power("board2", true).power("board1", true).snapshot();
    for (size, limits, is_enlarged) in
        [(LAPTOP, MOUSE, false), (LAPTOP, MOUSE, true), (PHONE, FINGER, false)]
    {
        let mut app = TestApp::sized(&snapshot, size);
        app.click_all(&["Menu", "What restores the state?"]);
        if is_enlarged {
            theme::toggle_enlarged(&app.harness.ctx);
        }
        app.frames(5);
        app.expect(&[
            "Board 2 and Board 1 started.",
            "Card 1 monitor has sensor 1 OK, sensor 2 KO, sensor 3 OK. Source: Board 1's disk, retained",
            "Card 2 monitor has sensor 2 KO. Source: Board 1's disk, queued for the bridge",
            "Without persistent sessions: nothing lost. Sensor",
            "Without the brokers' disks: 6 states lost.",
        ]);
        for text in ["Board 1's disk", "published after the start", "Without the brokers' disks"] {
            assert!(app.painted().contains(&text), "{text} at {size}");
        }
        assert_eq!(layout_faults::faults(&app.harness, limits), [""; 0]);
    }
}

#[test]
fn the_programs_of_a_restarted_broker_have_forgotten_nothing() {
    let mut lab = SimLab::builtin("dual-board");
    lab.cut("bridge_to_broker1").click("card1_monitor", 1).act("board1", Action::Restart);
    why(&mut lab).expect(&[
        "Card 1 monitor has sensor 1 KO, sensor 2 OK, sensor 3 OK. Source: Its own memory",
        "The disk had 2 retained messages and 2 sessions, with 1 message queued for bridge_to_broker1.",
        "Even without all four features, no state is lost.",
    ]);
}

#[test]
fn a_pair_is_named_if_no_single_feature_matters() {
    let mut lab = SimLab::builtin("dual-board");
    lab.act("global_display", Action::Stop).click("card2_monitor", 5);
    why(lab.act("global_display", Action::Start)).expect(&[
        "Source: Board 2's broker, queued for the program, sensors/all.",
        "A state is lost if retained messages and persistent sessions are both missing.",
    ]);
}

#[test]
fn the_open_dialog_gets_late_states_but_no_later_clicks() {
    let mut lab = SimLab::builtin("dual-board");
    lab.0.execute(Command::Node { node: program("card1_monitor"), action: Action::Restart });
    let mut app = why(&mut lab);
    app.expect(&["Source: Nothing"]);
    app.update(&lab.wait(Duration::from_secs(1)).snapshot());
    app.update(&lab.click("card1_monitor", 3).snapshot());
    app.expect(&["sensor 3 OK. Source: Board 1's broker, retained message, sensors/all."]);
}

#[test]
fn a_system_with_its_own_sensors_has_only_the_picture() {
    let mut lab = SimLab::of(&doors("topic # out 2"));
    lab.power("hub", false).toggle("east_sensors", "door").power("hub", true);
    let mut app = TestApp::sized(&lab.wait(Duration::from_secs(30)).snapshot(), LAPTOP);
    app.click("Why?");
    app.expect(&["KO. Source: East's broker, queued for the bridge", "Source: Hub's disk"]);
    assert!(!app.shows_part("Without retained messages"));
}

#[test]
fn before_any_restart_the_table_is_about_all_boards() {
    let app = why(&mut SimLab::builtin("dual-board"));
    app.expect(&["A power failure of all boards", "Without the brokers' disks: 6 states lost."]);
    assert!(app.take_commands().is_empty());
}

#[test]
fn the_table_is_computed_over_many_frames_and_can_be_closed_meanwhile() {
    let mut lab = SimLab::builtin("dual-board");
    let mut app = TestApp::sized(&lab.act("card1_monitor", Action::Restart).snapshot(), LAPTOP);
    Runner::Frames(Duration::ZERO).install(&app.harness.ctx);
    app.click("Why?");
    app.expect(&["Simulating this restart", "Source: Board 1's broker"]);
    app.press(Key::Escape);
    assert!(!app.shows_part("Simulating this restart"));

    app.click("Why?");
    for _ in 0..5_000 {
        if app.shows_part("Simulating this restart") {
            app.frames(1);
        }
    }
    app.expect(&["Without retained messages: sensors 1, 2, 3 lost."]);
}
