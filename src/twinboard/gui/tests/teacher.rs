//! Tests the suggestions that the Lab makes during a demo, such as adding a second bridge or
//! correcting a wrong state. Each suggested step must have a button, and the promised effect.

use twinboard_messaging::cable::fault::Drop;
use twinboard_messaging::cable::{Fault, PacketSelector};
use twinboard_messaging::mqtt::PacketKind;

use super::*;

fn dual_board() -> TestApp {
    let mut app = TestApp::playing("dual-board", vec2(1028.0, 724.0));
    app.frames(10);
    app
}

#[test]
fn the_suggested_second_bridge_makes_a_loop() {
    for topic in ["sensors/all", "sensors/card1"] {
        let mut app = dual_board();
        app.click(&format!("Direction both for {topic} on the map"));
        app.frames(20);
        assert!(app.snapshot().found_loop.is_none());
        app.click("Add that bridge");
        app.frames(30);
        assert!(app.snapshot().found_loop.is_some(), "{topic}");
        app.click("Click sensor 2 of *");
        app.frames(30);
        assert!(app.shows_part("Messages have circulated in a loop"), "{topic}");
    }
}

#[test]
fn the_sensor_of_a_new_board_is_offered_to_the_display() {
    let mut app = dual_board();
    app.click_all(&["Add board", "Sensor board", "Show it on Global display"]);
    app.frames(20);
    let shown = |app: &mut TestApp| {
        let snapshot = app.snapshot();
        let (_, display) = snapshot.program(&program("global_display")).expect("the display");
        // The new sensor comes after the six of the dual board. `true` means OK.
        display.state.remote_sensors[6].state
    };
    assert_eq!(shown(&mut app), Some(true));
    let sensor = app
        .names()
        .into_iter()
        .find(|name| name.starts_with("Click ") && name.contains("of Board 3"))
        .expect("its sensor");
    app.click(&sensor);
    assert_eq!(shown(&mut app), Some(false));
    assert_eq!(app.snapshot().system.title, "My system");
}

#[test]
fn the_tile_for_a_new_board_follows_the_values_and_the_name_of_its_sensor() {
    let mut app = dual_board();
    app.click_all(&["Add board", "Sensor board", "Show it on Global display"]);
    app.select("Board 3 sensors");
    for (field, text) in [
        ("Values of sensor sensor7", "dry, wet"),
        ("Name of sensor sensor7", "soil"),
        ("Values of sensor soil", "10 to 40"),
        ("Values of sensor soil", " "),
    ] {
        app.write(field, text);
        app.press(Key::Enter);
        app.frames(20);
        let is_sensor = |name: &String| name.starts_with("Click ") && name.contains("of Board 3");
        let sensor = app.names().into_iter().find(is_sensor).expect("its sensor");
        app.click(&sensor);
        app.frames(5);
        let snapshot = app.snapshot();
        let (_, display) = snapshot.program(&program("global_display")).expect("the display");
        let (_, owner) = snapshot.programs().find(|(host, _)| host.title == "Board 3").expect("it");
        let shown = display.state.remote_sensors[6].words();
        assert_eq!(shown, owner.state.own_sensors[0].words(), "{field}: {text}");
    }
}

#[test]
fn the_last_sentence_of_a_demo_ends_with_the_next_command() {
    let mut app = TestApp::playing("redundant-tree", LAPTOP);
    app.click("Play demo");
    assert!((0..100).any(|_| {
        app.frames(10);
        app.shows_part("The demo is over")
    }));
    app.expect(&["Select Kitchen: 0 received since its restart"]);
    app.select("Parent's broker");
    app.click("Kill Parent's broker");
    assert!(!app.shows_part("All three brokers run again"));
}

/// The command that replaces the bridge's rule for `sensors/card1` in the running system.
fn with_rule(rule: &str) -> Command {
    let mut folder = Folder::builtin("dual-board").expect("built in");
    for text in folder.files.values_mut() {
        *text = text.replace("sensors/card1 in 2", rule);
    }
    Command::ChangeSystem(SimLab::of(&folder).snapshot().system, Arc::new(folder))
}

#[test]
fn a_state_that_was_sent_with_a_prefix_is_corrected_when_that_is_undone() {
    let mut lab = SimLab::builtin("dual-board");
    lab.execute(with_rule("sensors/card1 in 2 far/ \"\"")).click("card1_monitor", 3);
    let mut app = TestApp::new(&lab.snapshot());
    app.frames(10);
    app.click("Close the explanation");
    assert!(!app.shows_part("The displays are up to date"));
    assert!(app.find("Publish again").is_none(), "the prefix is still there");
    app.update(&lab.execute(with_rule("sensors/card1 in 2")).snapshot());
    app.frames(10);
    app.expect(&["The displays are up to date"]);
}

#[test]
fn a_state_that_was_dropped_is_corrected_with_one_click() {
    let mut app = dual_board();
    app.click_all(&["QoS 0 for sensors/card1 on the map", "Slow motion on bridge_to_broker1"]);
    app.frames(100);
    app.click_all(&["Click sensor 2 of *", "Break here", "Slow motion on bridge_to_broker1"]);
    app.frames(100);
    app.click("Publish again");
    app.frames(20);
    app.expect(&["The displays are up to date, but Card 2 monitor missed 1 message"]);
    app.click("The displays *");
    app.expect(&["lost the PUBLISH, and QoS 0 does not resend it"]);
}

#[test]
fn a_dropped_message_with_qos_0_comes_back_only_as_the_retained_one() {
    let drop = Fault::both(Drop(PacketSelector::next_of(PacketKind::PUBLISH)));
    let cable = CableName::new("bridge_to_broker1");
    let mut lab = SimLab::builtin("dual-board");
    lab.execute(with_rule("sensors/card1 in 0"));
    lab.execute(Command::Cable { cable, command: CableCommand::Set(drop) });
    let mut app = TestApp::new(&lab.click("card1_monitor", 2).snapshot());
    app.frames(10);
    app.expect(&["lost the PUBLISH, and QoS 0 does not resend it"]);
    // A new outgoing rule makes the bridge exchange all retained messages again.
    app.update(&lab.execute(with_rule("sensors/card1 in 0\ntopic other out 0")).snapshot());
    app.frames(10);
    app.expect(&["The displays are up to date", "The retained message has brought the state"]);
}

#[test]
fn a_stopped_program_tells_notifications_from_clicks() {
    let mut lab = SimLab::builtin("dual-board");
    lab.execute(Command::Node { node: program("card2_monitor"), action: Action::Stop });
    let snapshot = lab.click("card1_monitor", 3).cut("bridge_to_broker1").snapshot();
    let (_, monitor) = snapshot.program(&program("card2_monitor")).expect("the monitor");
    let queue = crate::gui::parts::queue::Queue::of(&snapshot, monitor).expect("a queue");
    assert_eq!(
        queue.sentence(&snapshot, monitor),
        "2 messages are queued for it, including 1 notification about the bridge."
    );
}

#[test]
fn undo_names_its_change_and_moves_no_button() {
    let mut app = dual_board();
    let before = app.place("Play demo");
    assert!(app.find("Undo*").is_none());
    app.click_all(&["QoS 0 for sensors/card1 on the map", "Cut cable *"]);
    assert!(app.painted().contains(&"Undo: QoS 0") && app.place("Play demo") == before);
    app.click("Undo: QoS 0");
    assert!(app.find("Undo*").is_none());
}

#[test]
fn a_cut_bridge_says_why_it_queues_or_not() {
    for (broker_line, rule, expected) in [
        ("", "in 0", "does not queue QoS 0"),
        ("queue_qos0_messages true\n", "in 0", "This broker queues even QoS 0"),
        ("", "in 2\ncleansession true", "Select bridge_to_broker1: Cut, clean session"),
    ] {
        let mut folder = Folder::builtin("dual-board").expect("built in");
        folder.files.get_mut("board1.conf").expect("a file").push_str(broker_line);
        let bridge = folder.files.get_mut("board2.conf").expect("a file");
        *bridge =
            bridge.replace("\ntopic sensors/card1 in 2", &format!("\ntopic sensors/card1 {rule}"));
        let mut app = TestApp::playing_files(folder, LAPTOP, None);
        app.frames(30);
        app.click_all(&["Cut cable*", "Click sensor 2*"]);
        app.frames(20);
        app.expect(&[expected]);
    }
}
