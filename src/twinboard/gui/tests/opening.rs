//! Tests how the Lab opens other systems and lessons, and how *Reset* returns to the original
//! system and is undone.

use egui::ThemePreference;

use super::*;
use crate::gui::app::test_app::scenarios;
use crate::gui::fixtures::Dropped;
use crate::gui::{Choice, Mode};

#[test]
fn another_scenario_is_chosen_and_the_windows_close() {
    let mut app = TestApp::new(&fixtures::dual_board());
    assert!(!app.shows("Open"), "there is nothing to choose from");
    let next = app.offer(scenarios());
    app.choose("Dark");
    app.click_all(&["Open", "gone"]);
    app.expect(&["no folder gone"]);
    app.click_all(&["Simulated time", "Open Counting"]);
    let theme = ThemePreference::Dark;
    let choice = Choice {
        scenario: "counting".to_owned(),
        mode: Mode::Simulated,
        theme,
        is_enlarged: false,
        engine: None,
        is_return: false,
        part_of_plan: None,
    };
    assert_eq!(next.get(), Some(&choice));
    assert_eq!(app.take_commands(), [Command::Quit]);
}

#[test]
fn the_built_in_systems_come_before_the_recent_ones() {
    let mut app = TestApp::new(&fixtures::dual_board());
    app.offer(scenarios());
    app.click("Open");
    assert!(app.place("Open Dual board").bottom() < app.place("gone").top());
}

#[test]
fn a_lesson_has_a_way_back_to_the_dual_board() {
    let mut learner = TestApp::playing("whose-in", LAPTOP);
    let next = learner.offer(scenarios());
    learner.click_last("Dual board");
    assert_eq!(next.get().map(|it| (&*it.scenario, it.is_return)), Some(("dual-board", true)));
}

#[test]
fn a_folder_is_typed_or_dropped() {
    let drop = |app: &mut TestApp, path| {
        app.harness.input_mut().dropped_files = vec![Arc::new(Dropped(path, ""))];
        app.frames(4);
    };
    for is_typed in [false, true] {
        let mut app = TestApp::new(&fixtures::dual_board());
        let next = app.offer(scenarios());
        drop(&mut app, "holidays");
        app.expect(&["no folder holidays"]);
        if is_typed {
            app.write("Folder to open", "counting");
            app.click("Open the path");
        } else {
            drop(&mut app, "counting");
        }
        assert_eq!(next.get().map(|next| &*next.scenario), Some("counting"));
    }
}

#[test]
fn a_laptop_shows_all_lessons_without_scrolling() {
    let mut app = TestApp::sized(&fixtures::dual_board(), LAPTOP);
    let next = app.offer(scenarios());
    app.click("Lessons");
    let lessons = twinboard_configuration::conf::builtin::LESSONS;
    for number in 1..=lessons.len() {
        let start = format!("{number}. ");
        assert!(app.painted().iter().any(|text| text.starts_with(&start)), "{number}");
    }
    app.click(&format!("{}. *", lessons.len()));
    let chosen = next.get().map(|next| (&*next.scenario, next.mode));
    assert_eq!(chosen, lessons.last().map(|(name, _)| (*name, Mode::Lesson)));
}

#[test]
fn each_step_of_the_plan_opens_its_lesson_or_the_dual_board() {
    for (running, step, expected) in [
        ("counting", 1, Some(("dual-board", Mode::Real))),
        ("counting", 2, Some(("whose-in", Mode::Lesson))),
        ("dual-board", 4, Some(("restoring", Mode::Lesson))),
        // A dual board that is open goes on, with its states.
        ("dual-board", 5, None),
    ] {
        let mut app = TestApp::playing(running, LAPTOP);
        let next = app.offer(scenarios());
        app.click("Lessons");
        app.click_last(&format!("Step {step} of the plan*"));
        assert_eq!(next.get().map(|next| (&*next.scenario, next.mode)), expected);
        assert!(app.find("Forget my progress").is_none(), "the dialog is closed");
    }
}

/// One sample each of what *Reset* must restore: the files, the state and the layout.
#[derive(Debug, PartialEq)]
struct ShownState {
    boards: usize,
    /// Whether the display shows sensor 2 as failed.
    is_ko: bool,
    board_1: egui::Rect,
}

#[test]
fn reset_returns_to_the_original_system_and_can_be_undone() {
    let mut app = TestApp::playing("dual-board", DESKTOP);
    app.frames(30);
    let state = |app: &mut TestApp| {
        app.frames(30);
        let is_ko = app.shows("Global display shows sensor 2 as KO");
        ShownState {
            boards: app.snapshot().hosts.len(),
            is_ko,
            board_1: app.place("Select Board 1: *"),
        }
    };
    let original = state(&mut app);
    app.click_all(&["Click sensor 2*", "Add board", "Sensor board", "Close the details"]);
    app.drag(app.place("Select Board 1: *").center(), app.place("Select Board 2: *").center());
    let changed = state(&mut app);
    assert!(
        changed.boards == 3 && changed.is_ko && changed.board_1 != original.board_1,
        "{changed:?}"
    );
    app.click_all(&["Reset", "Reset"]);
    app.expect(&["Reset the system to its original files, state and layout."]);
    assert_eq!(state(&mut app), original);
    app.click("Undo: *");
    assert_eq!(state(&mut app), changed);
    // A demo begins with a fresh start, too.
    app.click_all(&["Reset", "Play demo", "End the demo"]);
    app.choose("Undo");
    assert_eq!(state(&mut app), changed);
}

#[test]
fn in_real_time_reset_archives_the_state_and_its_undo_restores_it() {
    let mut snapshot = fixtures::dual_board();
    snapshot.archived_states = vec!["older".into()];
    let mut app = TestApp::new(&snapshot);
    for archive in ["newer", "empty"] {
        app.click("Reset");
        assert_eq!(app.take_commands(), [Command::FreshStart]);
        snapshot.archived_states.insert(0, archive.into());
        app.update(&snapshot);
    }
    app.choose("Undo");
    assert_eq!(app.take_commands(), [Command::RestoreState { aside: "newer".into() }]);
}
