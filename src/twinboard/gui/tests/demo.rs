//! Tests *Play demo* in the window after an edit, and a simulated run that plays its script by
//! itself. `lab/demo/tests.rs` has the table of all switches.

use twinboard_configuration::conf::node_switch::NodeSwitch;
use twinboard_execution::run::spec::RunSpec;
use twinboard_execution::run::timeline::{Controller, Timeline};
use twinboard_messaging::cable::CableState;

use super::*;

fn demo_after(clicks: &[&str]) -> TestApp {
    let mut app = TestApp::playing("dual-board", LAPTOP);
    for name in clicks {
        app.frames(10);
        app.click(name);
    }
    app.frames(10);
    app.click("Play demo");
    app
}

/// Returns after how many seconds the window has this text.
#[track_caller]
fn seconds_until(app: &mut TestApp, text: &str) -> usize {
    for seconds in 0..90 {
        if app.shows_part(text) {
            return seconds;
        }
        app.frames(10);
    }
    panic!("there is no {text:?} in {:?}", app.names());
}

fn are_cables_whole(snapshot: &Snapshot) -> bool {
    snapshot.cables.iter().all(|cable| cable.state == CableState::Whole)
}

#[test]
fn the_demo_claims_no_queue_without_a_session() {
    let mut app = demo_after(&["Persistent session of Card 2 monitor"]);
    seconds_until(&mut app, "Step 4 of 12.");
    assert!(!app.shows_part("queued in its session"));
    app.expect(&["\"Persistent session\" is off on Card 2 monitor, so no message was queued"]);
}

#[test]
fn a_demo_that_cannot_go_on_names_the_switch_soon_and_mends_the_bridge() {
    let mut app = demo_after(&["Retain of Card 1 monitor"]);
    seconds_until(&mut app, "Step 6 of 12.");
    assert!(seconds_until(&mut app, "The demo stops here") <= 5);
    app.frames(30);
    assert!(are_cables_whole(&app.snapshot()));
    app.expect(&["The demo stops here", "\"Retain\" is off on Card 1 monitor."]);
}

#[test]
fn a_wrong_direction_stops_the_demo_at_its_first_step() {
    let mut files = Folder::builtin("dual-board").expect("it is built in");
    let conf = files.files.get_mut("board2.conf").expect("a file");
    *conf = conf.replace("sensors/card1 in 2", "sensors/card1 out 2");
    let mut app = TestApp::playing_files(files, LAPTOP, None);
    app.frames(30);
    app.click("Play demo");
    seconds_until(&mut app, "so this step cannot end as the script expects");
    assert!(seconds_until(&mut app, "The demo stops here") <= 5);
    app.expect(&["rule for sensors/card1 has the direction \"out\""]);
}

#[test]
fn a_switch_during_the_demo_stops_it_and_starts_the_stopped_monitor() {
    let mut app = demo_after(&["Persistent session of Card 2 monitor"]);
    seconds_until(&mut app, "Step 3 of 12.");
    app.click_all(&["Persistent session of Card 2 monitor", "Close the confirmation"]);
    app.frames(30);
    app.expect(&["The demo stops here", "A switch was changed"]);
    assert!(app.snapshot().programs().all(|(_, program)| program.run.is_alive()));
}

#[test]
fn a_script_that_plays_by_itself_names_the_switch_and_offers_the_repair() {
    let mut files = Folder::builtin("dual-board").expect("it is built in");
    files.set_switch("card1_monitor", NodeSwitch::Retain(false)).expect("a program");
    let spec = RunSpec::new(files, 0);
    let system = Arc::new(spec.to_system().expect("a system"));
    let mut controller = Controller::new(Timeline::new(system, spec).expect("a run"));
    let mut app = TestApp::sized(&controller.snapshot(), LAPTOP);
    let mut play = |app: &mut TestApp, seconds: usize| {
        assert!(controller.handle(app.requests.try_iter()).is_continue());
        for _ in 0..10 * seconds {
            controller.advance(Duration::from_millis(100));
        }
        let snapshot = controller.snapshot();
        app.update(&snapshot);
        snapshot
    };
    play(&mut app, 5);
    assert!(!app.shows_part("has its states as a retained message"));
    app.expect(&["Step 6 of 12.", "\"Retain\" is off on Card 1 monitor"]);
    play(&mut app, 20);
    app.expect(&["The demo stops here", "\"Retain\" is off on Card 1 monitor"]);
    assert!(app.take_commands().is_empty(), "a link must replay the same run");
    app.click("Repair what the script has broken");
    assert!(are_cables_whole(&play(&mut app, 1)));
}
