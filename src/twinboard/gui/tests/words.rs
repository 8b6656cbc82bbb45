//! Tests that each word on the screen has one meaning, and that the parts of one screen agree.

use super::truth::{lab, wait};
use super::*;

const BRIDGE: &str = "bridge_to_broker1";
/// The Lab beside the other windows on a laptop, and one of those.
const BESIDE: egui::Vec2 = vec2(1030.0, 730.0);
const MONITOR: egui::Vec2 = vec2(326.0, 230.0);

fn paints(app: &TestApp, words: &str) -> bool {
    app.painted().iter().any(|text| text.contains(words))
}

fn display(lab: &mut SimLab) -> TestApp {
    TestApp::window(&lab.snapshot(), "global_display", MONITOR)
}

fn publish(lab: &mut SimLab, name: &str) {
    lab.execute(Command::Publish { program: program(name), count: 1 });
}

#[test]
fn a_tile_that_has_its_state_is_not_called_queued() {
    let mut lab = SimLab::builtin("dual-board");
    lab.act("global_display", Action::Stop).click("card1_monitor", 2);
    lab.act("global_display", Action::Start);
    display(&mut lab).expect(&["Sensor 2: KO, from its session's queue"]);
    for size in [BESIDE, LAPTOP] {
        let states = |app: &TestApp| {
            let tabs = app.place("Timeline").top();
            let is_state_on_map = |shape: &egui::Shape| matches!(shape, egui::Shape::Text(text) if text.pos.y < tabs && ["OK", "KO"].contains(&text.galley.text()));
            app.harness
                .output()
                .shapes
                .iter()
                .filter(|clipped| is_state_on_map(&clipped.shape))
                .count()
        };
        let app = TestApp::sized(&lab.snapshot(), size);
        let live = TestApp::sized(
            &SimLab::builtin("dual-board").click("card1_monitor", 2).snapshot(),
            size,
        );
        assert!(!app.painted().contains(&"queued"));
        assert_eq!(states(&app), states(&live));
    }
    lab.act("global_display", Action::Restart);
    display(&mut lab).expect(&["Sensor 2: KO, from the retained message"]);
}

#[test]
fn a_state_from_before_an_absence_has_not_come_from_the_queue() {
    let mut lab = SimLab::builtin("dual-board");
    lab.cut(BRIDGE).click("card1_monitor", 2).act("card2_monitor", Action::Stop);
    lab.mend(BRIDGE).act("card2_monitor", Action::Start);
    let app = TestApp::window(&lab.snapshot(), "card2_monitor", MONITOR);
    app.expect(&["Sensor 2: KO, from the retained message"]);
}

#[test]
fn a_message_is_in_flight_while_its_connection_is_open_and_else_queued() {
    let mut app = lab();
    app.click_all(&["Slow motion on bridge_to_broker1", "Click sensor 2 of *"]);
    wait(&mut app, 1);
    assert!(paints(&app, "1 in flight") && !paints(&app, "1 queued"), "{:?}", app.painted());
    app.click("Cut cable *");
    wait(&mut app, 1);
    assert!(paints(&app, "1 queued") && !paints(&app, "in flight"), "{:?}", app.painted());
}

#[test]
fn a_display_that_waits_for_a_frozen_broker_has_lost_nothing() {
    let mut lab = SimLab::builtin("dual-board");
    lab.click("card1_monitor", 2)
        .act("board2", Action::Freeze)
        .act("global_display", Action::Restart);
    assert!(!display(&mut lab).shows_part("frozen"), "only the Lab knows that");
    let mut app = TestApp::new(&lab.snapshot());
    app.frames(10);
    app.expect(&["Sensor 2 = KO: not restored yet"]);
    app.select("Global display");
    app.expect(&["its broker is frozen"]);
}

#[test]
fn a_click_that_a_reader_shows_is_delivered() {
    let mut app = TestApp::playing("new-system", LAPTOP);
    app.click_all(&["Add board", "Sensor board"]);
    wait(&mut app, 3);
    app.click("Click *");
    wait(&mut app, 3);
    app.expect(&["KO: delivered to"]);
}

#[test]
fn the_header_counts_a_number_that_a_restarted_tally_has_missed_and_says_why() {
    let mut lab = SimLab::builtin("redundant-tree");
    publish(&mut lab, "shop");
    publish(lab.act("kitchen", Action::Stop), "shop");
    publish(lab.act("kitchen", Action::Start), "shop");
    let mut app = TestApp::new(&lab.snapshot());
    app.click("Kitchen missed 1 of 3 messages");
    app.expect(&["the subscriber was disconnected, and had a clean session"]);
}

#[test]
fn a_message_that_three_programs_ignore_is_one_mistake() {
    let mut lab = SimLab::builtin("dual-board");
    lab.console("mosquitto_pub -p 1884 -t sensors/all -r -q 2 -m hello");
    let app = TestApp::new(&lab.snapshot());
    app.expect(&["ignored a message"]);
    assert!(!app.shows_part(" times"), "{:?}", app.names());
}

#[test]
fn a_note_in_a_low_window_is_not_cut_through_a_line() {
    let mut lab = SimLab::builtin("dual-board");
    lab.console("mosquitto_pub -p 1884 -t sensors/all -r -q 2 -m hello");
    let app = TestApp::window(&lab.snapshot(), "card2_monitor", vec2(326.0, 236.0));
    app.expect(&["1 message ignored"]);
    for clipped in &app.harness.output().shapes {
        if let egui::Shape::Text(text) = &clipped.shape {
            assert!(
                clipped.clip_rect.contains_rect(text.visual_bounding_rect()),
                "{}",
                text.galley.text()
            );
        }
    }
}

#[test]
fn a_tally_tells_received_messages_from_processed_and_numbered_ones() {
    let mut lab = SimLab::builtin("redundant-tree");
    lab.console("mosquitto_pub -t orders -m pizza");
    TestApp::new(&lab.snapshot()).expect(&["Select At parent: 1 received, 0 numbered"]);

    let mut app = TestApp::playing_files(fixtures::pair_with_slow_worker(), LAPTOP, None);
    wait(&mut app, 2);
    app.expect(&["Switch off the board that serves the clients"]);
    app.click("Stop Worker on the map");
    wait(&mut app, 6);
    app.click("Start Worker on the map");
    app.expect(&[" processed · ", " to process"]);
}

#[test]
fn a_suggestion_outlasts_other_commands() {
    let mut app = lab();
    app.click_all(&[
        "Slow motion on bridge_to_broker1",
        "Direction both for sensors/card1 on the map",
    ]);
    app.click("Slow motion on bridge_to_broker1");
    wait(&mut app, 6);
    app.click("Add that bridge");
    assert!(app.find("Add that bridge").is_none());
}

#[test]
fn a_monitor_has_words_on_its_buttons_and_the_keys_of_the_lab() {
    let mut app = TestApp::window(&fixtures::dual_board(), "card1_monitor", MONITOR);
    assert!(paints(&app, "Stop") && paints(&app, "Restart"), "{:?}", app.painted());
    app.press(Key::Questionmark);
    assert!(app.harness.state().lab.shows_help);
    app.press(Key::F5);
    assert!(app.harness.ctx.zoom_factor() > 1.0);
}

#[test]
fn save_as_begins_in_its_field() {
    let mut app = lab();
    app.choose("Save as…");
    assert!(app.target("New folder").is_focused());
}

#[test]
fn new_clients_move_no_card_and_no_button_of_the_map() {
    for system in ["dual-board", "redundant-tree", "cluster", "primary-backup", "gateway"] {
        for size in [BESIDE, LAPTOP] {
            let mut lab = SimLab::builtin(system);
            // A counter that finishes gets another button.
            let before = lab.wait(Duration::from_secs(50)).snapshot();
            let mut app = TestApp::sized(&before, size);
            let patterns = app.names().into_iter().filter_map(|name| match name.split_once(": ") {
                Some((part, _)) if part.starts_with("Select ") => Some(format!("{part}: *")),
                _ if name.ends_with(" on the map") || name == "Timeline" => Some(name),
                _ => None,
            });
            // The label of a wire is as wide as its text, which may count the clients.
            let places: Vec<_> = patterns.map(|name| (app.place(&name).y_range(), name)).collect();
            let running = || before.brokers().filter(|(host, _)| host.power);
            for _ in 0..3 {
                for (_, broker) in running() {
                    lab.console(&format!(
                        "mosquitto_sub -p {} -t x -u machine -P secret",
                        broker.port
                    ));
                }
                app.update(&lab.snapshot());
                for (place, name) in &places {
                    assert_eq!(app.place(name).y_range(), *place, "{system}, {size}: {name}");
                }
            }
            let is_client =
                |name: &String| name.starts_with("Select Sub") || name.contains(" clients of ");
            assert!(app.names().iter().any(is_client), "{system}: {:?}", app.names());
        }
    }
}

#[test]
fn the_queue_of_another_client_is_not_why_the_displays_are_behind() {
    let mut lab = SimLab::builtin("dual-board");
    lab.console("mosquitto_sub -p 1884 -t sensors/all -q 2 -c -i away -C 1");
    lab.click("card1_monitor", 1).click("card1_monitor", 2).cut(BRIDGE).click("card1_monitor", 3);
    assert_eq!(lab.snapshot().verdict.counts.waiting, 3);
    let mut app = TestApp::new(&lab.snapshot());
    app.frames(5);
    app.expect(&["The bridge is cut, and the displays are behind: 1 message is queued"]);
}

#[test]
fn a_cut_ends_a_replay() {
    let mut app = lab();
    app.click_all(&["Click sensor 2 of *", "Replay slowly"]);
    app.expect(&["Read this packet"]);
    app.click("Cut cable *");
    assert!(!app.shows("Read this packet"));
}

#[test]
fn a_tally_says_since_when_it_counts() {
    let mut lab = SimLab::builtin("redundant-tree");
    publish(lab.act("kitchen", Action::Stop), "shop");
    publish(lab.act("kitchen", Action::Start), "shop");
    lab.power("child2", false).power("child2", true);
    TestApp::new(&lab.snapshot())
        .expect(&["Kitchen missed 1 of 2", "At child 2: 0 received since its restart"]);
}

#[test]
fn the_packets_say_what_a_fault_does_and_not_its_key() {
    let on_bridge =
        |command| Command::Cable { cable: CableName::new("bridge_to_broker1"), command };
    let fault = toml::from_str("cut_before = { packet = 'PUBLISH' }").expect("a fault");
    let mut lab = SimLab::builtin("dual-board");
    lab.execute(on_bridge(CableCommand::Set(fault))).click("card1_monitor", 1);
    lab.execute(on_bridge(CableCommand::Clear("cut_before".to_owned())));
    let mut app = TestApp::sized(&lab.snapshot(), vec2(1920.0, 6000.0));
    app.click_all(&["Packets", "Each packet"]);
    app.expect(&["lost with its connection", "its cable no longer breaks the connection"]);
    assert!(!app.shows_part("cut_before") && !app.painted().concat().contains("cut_before"));
}
