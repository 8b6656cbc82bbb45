//! Tests the control bar of a run in simulated time, where the user can pause the clock and move
//! it. Also tests the dialogs that save such a run, and that show what a failure would lose.
//!
//! A snapshot with a `run_status` is one of a simulated run; that of `fixtures` is paused at 30 of
//! 60 seconds.

use std::path::PathBuf;

use egui_kittest::kittest::Queryable;
use twinboard_configuration::system::run_control::{
    FailureOutcome, RunControl, RunStatus, Shared, Speed,
};
use twinboard_execution::run::spec::RunSpec;
use twinboard_execution::run::timeline::{Controller, Timeline};
use twinboard_execution::world::snapshot::BridgeState;

use super::*;
use crate::gui::editor::Source;

#[test]
fn the_control_bar_controls_a_simulated_run() {
    let mut snapshot = fixtures::dual_board();
    assert!(!TestApp::new(&snapshot).shows("One step back"), "real time has no way back");
    snapshot.run_status = Some(fixtures::run_status());
    let mut app = TestApp::new(&snapshot);
    for (name, expected) in [
        ("Play the run", RunControl::Play),
        ("Previous event", RunControl::PreviousEntry),
        ("One step back", RunControl::Back),
        ("One step forward", RunControl::Forward),
        ("Next event", RunControl::NextEntry),
        ("10x", RunControl::Speed(Speed::Ten)),
    ] {
        app.click(name);
        assert_eq!(app.take_commands(), [Command::RunControl(expected)], "{name}");
    }
    app.click("1x");
    assert_eq!(app.take_commands(), [], "it is that fast already");
    let time = app.harness.get_by_label("30.000000 s of 60.000 s").rect();
    let buttons = app.harness.get_by_label("Play the run").rect();
    assert!(time.y_range().intersects(buttons.y_range()), "they are in one row");
    assert!(!app.shows("Pause the run"));
    app.target("Time of the run").focus();
    app.frames(4);
    app.press(Key::ArrowLeft);
    let sent = app.take_commands();
    let [Command::RunControl(RunControl::Jump(at))] = sent[..] else { panic!("{sent:?}") };
    assert!(at < Duration::from_secs(30), "{at:?}");
    if let Some(status) = &mut snapshot.run_status {
        status.playing = true;
    }
    app.update(&snapshot);
    app.click("Pause the run");
    assert_eq!(app.take_commands(), [Command::RunControl(RunControl::Pause)]);
}

#[test]
fn simulated_time_has_no_retry_button() {
    let mut snapshot = fixtures::dual_board();
    let until = snapshot.now + Duration::from_secs(5);
    bridge_mut(&mut snapshot).state = BridgeState::Waiting { until, reason: String::new() };
    snapshot.run_status = Some(fixtures::run_status());
    let mut app = TestApp::new(&snapshot);
    app.select("bridge_to_broker1");
    app.expect(&["Tries again in 5 s"]);
    assert!(!app.shows("Retry now bridge_to_broker1"));
}

#[test]
fn a_run_is_saved_to_a_file_or_copied_as_a_link() {
    let mut snapshot = fixtures::dual_board();
    snapshot.run_status = Some(fixtures::run_status());
    let mut app = TestApp::new(&snapshot);
    // Answers as the simulation would: with a link, a file name, and the result of saving, if any.
    let shared = |app: &mut TestApp, saved| {
        let link = Ok(String::from("tb1:abc"));
        let proposed = String::from("dual-board-7.toml");
        let mut snapshot = snapshot.clone();
        let shared = Some(Arc::new(Shared { link, proposed, saved }));
        snapshot.run_status = Some(RunStatus { shared, ..fixtures::run_status() });
        app.update(&snapshot);
    };
    app.click("Save run");
    assert_eq!(app.take_commands(), [Command::RunControl(RunControl::Share)]);
    assert!(!app.shows("Copy link"), "it is not written yet");
    shared(&mut app, None);
    app.target("Copy link").click();
    app.frames(1);
    let copy = egui::OutputCommand::CopyText(String::from("tb1:abc"));
    assert_eq!(app.harness.output().platform_output.commands, [copy]);
    app.write("File of the run", "mine.toml");
    app.click("Save");
    let path = PathBuf::from("mine.toml");
    assert_eq!(app.take_commands(), [Command::RunControl(RunControl::Save(path.clone()))]);
    shared(&mut app, Some(Err(String::from("it is there already"))));
    app.expect(&["it is there already"]);
    shared(&mut app, Some(Ok(path)));
    app.expect(&["Saved. To replay it: twinboard replay mine.toml"]);
    app.press(Key::Escape);
    assert!(!app.shows("Save this run"));
    assert_eq!(app.take_commands(), []);
}

#[test]
fn the_control_bar_fits_every_window_size() {
    let mut snapshot = fixtures::dual_board();
    snapshot.run_status = Some(fixtures::run_status());
    for size in [vec2(400.0, 300.0), vec2(808.0, 238.0), LAPTOP] {
        let slider = TestApp::sized(&snapshot, size).place("Time of the run");
        assert!(slider.width() >= 80.0, "{size}: {slider}");
    }
}

#[test]
fn the_user_sees_what_a_failure_would_lose_and_lets_it_happen() {
    let mut snapshot = fixtures::dual_board();
    let command = Command::Node { node: NodeName::new("board1"), action: Action::Kill };
    snapshot.run_status = Some(fixtures::run_status());
    let mut app = TestApp::new(&snapshot);
    app.click("What if");
    assert_eq!(app.take_commands(), [Command::RunControl(RunControl::WhatIf)]);
    let outcome = FailureOutcome {
        failure: "Kill the broker of board1".to_owned(),
        command: command.clone(),
        lost: 2,
        doubled: 0,
    };
    let status = RunStatus { what_if: Some([outcome].into()), ..fixtures::run_status() };
    snapshot.run_status = Some(status);
    app.update(&snapshot);
    app.expect(&["Board 1's broker is killed: 2 would be lost"]);
    app.expect(&["With test messages: nothing lost"]);
    app.click("Do it Board 1's broker is killed");
    // The run was paused before the dialog, too.
    assert_eq!(app.take_commands(), [command, Command::RunControl(RunControl::Pause)]);
    assert!(!app.shows_part("2 would be lost"));
}

/// On a desktop, the run has a thread of its own, and its time can pass between any two requests.
#[test]
fn a_reset_leaves_no_edit_in_the_new_run() {
    let folder = Folder::builtin("dual-board").expect("built in");
    let spec = RunSpec::new(folder.clone(), 0).with_steps(Vec::new());
    let system = Arc::new(spec.to_system().expect("a system"));
    let mut controller = Controller::new(Timeline::new(system, spec).expect("a run"));
    let mut app = TestApp::new(&controller.snapshot());
    app.harness.state_mut().lab.edit_rules(Source::new(folder.clone(), "host"));
    app.frames(2);
    for button in ["Direction out for sensors/card1 on the map", "Reset"] {
        app.click(button);
        for command in app.take_commands() {
            controller.advance(Duration::from_millis(50));
            assert!(controller.handle([command]).is_continue());
        }
    }
    let run = RunSpec::read(&controller.string(None).expect("a string")).expect("a run");
    assert_eq!((run.last_edit(), controller.is_playing()), (None, true));
    assert_eq!(run.last_folder().expect("files").files, folder.files);
}
