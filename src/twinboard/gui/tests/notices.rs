//! Tests the status bar of the Lab: when errors, hints and confirmations come and go. Also
//! tests the demo, which plays a system's script, and the replay of packets.

use twinboard_configuration::conf::scenario::{Step, StepAction};
use twinboard_configuration::system::run_control::RunStatus;
use twinboard_execution::trace::{Entry, Event};
use twinboard_execution::world::snapshot::RunState;
use twinboard_messaging::program::SensorName;

use super::*;

#[test]
fn errors_are_shown_until_they_are_dismissed() {
    let mut snapshot = fixtures::dual_board();
    let text = "port 1883 is taken by pid 7; stop it, or use --ports auto";
    broker_mut(&mut snapshot, 0).run = RunState::Failed(text.to_owned());
    snapshot.last_error = Some(String::from("no space left on the disk; make some"));
    let mut app = TestApp::new(&snapshot);
    app.expect(&["no space left on the disk; make some"]);
    app.expect(&["Error (and 1 more)"]);
    app.click("Dismiss Error");
    assert!(!app.shows_part("no space left on the disk; make some"));
    app.expect(&["Board 1's broker failed"]);
    app.click("Dismiss Board 1's broker failed");
    assert!(!app.shows_part("Board 1's broker failed"));
    // The broker has still failed, and says why.
    app.select("Board 1's broker");
    assert!(app.shows(text));
    snapshot.last_error = None;
    app.update(&snapshot);
    snapshot.last_error = Some(String::from("no space left on the disk; make some"));
    app.update(&snapshot);
    assert!(app.shows_part("no space left on the disk; make some"), "a new error is shown again");
}

#[test]
fn what_was_not_possible_is_shown_until_the_next_action() {
    let mut app = TestApp::playing("dual-board", DESKTOP);
    // The key R restarts the selected part, and nothing is selected.
    for _ in 0..2 {
        app.press(Key::R);
        app.frames(20);
        app.expect(&["Not possible:"]);
    }
    app.choose("Arrange the map");
    assert!(app.shows_part("Arranged the map.") && !app.shows_part("Not possible:"));
    app.press(Key::R);
    app.click("Dismiss Not possible");
    assert!(!app.shows_part("Not possible:"));
}

#[test]
fn hints_go_away_when_they_are_followed() {
    const CUT: &str = "and click a sensor again";
    let mut lab = SimLab::of(&fixtures::doors("topic # out 2"));
    let mut app = TestApp::new(&lab.snapshot());
    app.expect(&["Click a sensor of"]);
    let clicked = lab.toggle("east_sensors", "door").snapshot();
    app.update(&clicked);
    assert!(!app.shows_part("Click a sensor of") && app.shows_part(CUT), "{:?}", app.names());
    let mut mended = clicked.clone();
    let event = Event::Cable { cable: CableName::new("bridge"), command: CableCommand::Mend };
    mended.trace.push_back(Arc::new(Entry { number: 2, at: Duration::from_secs(9), event }));
    app.update(&mended);
    assert!(!app.shows_part(CUT));
    app.update(&clicked);
    assert!(!app.shows_part(CUT), "they do not come again");
}

#[test]
fn the_demo_plays_the_script_and_can_be_paused_and_stepped() {
    let mut snapshot = fixtures::dual_board();
    let set = |sensor: u8| Step {
        say: Some(format!("Sensor {sensor} fails.")),
        at: None,
        engine: None,
        action: StepAction::Set {
            program: "card1_monitor".to_owned(),
            sensor: sensor.into(),
            ok: Some(false),
            to: None,
        },
        line: 0,
    };
    Arc::make_mut(&mut snapshot.system).steps = vec![set(1), set(2), set(3)];
    let command = |sensor: u8| Command::Set {
        program: program("card1_monitor"),
        sensor: SensorName::from(sensor),
        value: false.into(),
    };
    let mut app = TestApp::new(&snapshot);
    app.click("Play demo");
    assert_eq!(app.take_commands(), [Command::FreshStart]);
    app.expect(&["The demo begins."]);
    // The demo goes on when a snapshot reports that its last command is done.
    snapshot.commands_done = 1;
    app.update(&snapshot);
    assert_eq!(app.take_commands(), [command(1)]);
    assert!(app.shows_part("Sensor 1 fails.") && app.shows_part("Step 1 of 3."));
    snapshot.commands_done = 2;
    app.update(&snapshot);
    assert_eq!(app.take_commands(), [], "there is time to read the sentence");
    app.click("Pause the demo");
    app.click("Step of the demo");
    assert_eq!(app.take_commands(), [command(2)]);
    app.expect(&["Sensor 2 fails."]);
    snapshot.commands_done = 3;
    app.update(&snapshot);
    assert_eq!(app.take_commands(), [], "it is paused");
    app.click("End the demo");
    assert!(!app.shows_part("Sensor 2 fails."));
}

#[test]
fn the_conclusion_of_a_simulated_script_stays_if_it_is_true() {
    let mut lab = SimLab::builtin("dual-board");
    let failed = lab.snapshot();
    let expected = lab
        .click("card1_monitor", 1)
        .click("card1_monitor", 3)
        .click("card2_monitor", 4)
        .click("card2_monitor", 5)
        .snapshot();
    let mut app = TestApp::new(&failed);
    for (end, is_shown) in [(failed, false), (expected, true)] {
        // The script is at step 2 of 5, and then it is over.
        for script in [Some((2, 5)), None] {
            app.update(&Snapshot {
                run_status: Some(RunStatus { script, ..fixtures::run_status() }),
                ..end.clone()
            });
        }
        assert_eq!(app.shows_part("have brought the states back"), is_shown);
    }
}

#[test]
fn one_click_restarts_a_program_and_a_replay_shows_what_came_back() {
    let mut lab = SimLab::builtin("dual-board");
    let mut app = TestApp::new(&lab.click("card2_monitor", 5).snapshot());
    app.click("Restart Card 2 monitor on the map");
    app.update(&lab.execute(app.take_commands().remove(0)).snapshot());
    app.expect(&["Card 2 monitor started: sensors 1, 2, 3 came from the retained sensors/card1"]);
    app.click("Replay slowly");
    app.expect(&["Click sensor 5 of Card 2 monitor, now unknown"]);
    app.frames(20);
    app.expect(&["Click sensor 5 of Card 2 monitor, now KO"]);
}

#[test]
fn a_replay_begins_with_the_old_state_at_the_receivers() {
    let mut app = TestApp::new(&SimLab::builtin("dual-board").click("card1_monitor", 2).snapshot());
    app.expect(&["Global display shows sensor 2 as KO"]);
    app.click("Replay slowly");
    app.expect(&["Click sensor 2 of Card 1 monitor, now KO"]);
    assert!(
        app.shows("Card 2 monitor shows sensor 2 as OK")
            && app.shows("Global display shows sensor 2 as OK")
    );
}

#[test]
fn actions_confirm_themselves() {
    let mut app = TestApp::new(&fixtures::dual_board());
    let files = Folder::builtin("dual-board").expect("a scenario");
    app.harness.state_mut().edit_rules(crate::gui::Source::new(files, "lab"));
    app.frames(1);
    for (entry, confirmation) in
        [("Copy link", "Copied a link"), ("Arrange the map", "Arranged the map.")]
    {
        app.choose(entry);
        app.expect(&[confirmation]);
    }
    app.frames(50);
    assert!(!app.shows_part("Arranged the map."), "it goes away by itself");

    let mut app = TestApp::playing("dual-board", LAPTOP);
    app.click("Power off Board 1");
    app.expect(&["Board 1: power off."]);
    app.click_all(&["Save run", "Copy link"]);
    app.expect(&["Copied"]);
}

#[test]
fn a_hint_names_only_buttons_that_are_there() {
    for name in ["dual-board", "redundant-tree", "cluster"] {
        let mut app = TestApp::playing(name, LAPTOP);
        app.frames(20);
        if name == "redundant-tree" {
            app.expect(&["Click \"Publish\" on Shop"]);
            app.click("Publish a message of Shop");
        } else {
            app.press(Key::Num1);
        }
        app.frames(20);
        let names = app.names();
        let is_hint = |text: &&String| {
            ["click a sensor again", "click a sensor of", "publish again"]
                .iter()
                .any(|it| text.contains(it))
        };
        let hint = names.iter().find(is_hint);
        let hint = hint.unwrap_or_else(|| panic!("{name}: {names:?}"));
        // A hint has the names of buttons in quotes.
        // *Start* appears after the stop.
        for button in hint.split('"').skip(1).step_by(2).filter(|button| *button != "Start") {
            assert!(app.find(&format!("{button} *")).is_some(), "{name}: {hint}");
        }
    }
}
