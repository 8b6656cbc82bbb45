//! Tests that the Lab says correctly what became of a click on a sensor: in its header, on the map,
//! in slow motion and in the timeline. The tests follow a teacher's demo with the [dual
//! board](super).

use std::time::Duration;

use egui::Key;
use twinboard_configuration::system::Action;
use twinboard_execution::trace::{Event, PacketOutcome};
use twinboard_execution::world::reading::truth;

use crate::gui::app::test_app::{LAPTOP, PHONE, TestApp};
use crate::gui::fixtures::SimLab;

const GREEN_HEADER: &str = "The displays are up to date";

/// The Lab with the dual board, after everything has connected.
pub(super) fn lab() -> TestApp {
    let mut app = TestApp::playing("dual-board", LAPTOP);
    wait(&mut app, 3);
    app.expect(&[GREEN_HEADER]);
    app
}

/// Lets this many seconds of simulated time pass. No tile may stay wrong under a green header meanwhile.
pub(super) fn wait(app: &mut TestApp, seconds: usize) {
    let mut wrong_frames = 0;
    for _ in 0..10 * seconds {
        app.frames(1);
        let is_wrong = truth::tiles(&app.snapshot()).iter().any(truth::Tile::is_wrong);
        wrong_frames = if is_wrong && app.harness.state().lab.verdict.text == GREEN_HEADER {
            wrong_frames + 1
        } else {
            0
        };
        assert!(wrong_frames < 3, "a wrong tile under a green header");
    }
}

pub(super) fn click_sensor(app: &mut TestApp, number: u8) {
    app.show_map();
    app.click(&format!("Click sensor {number} of *"));
    wait(app, 1);
}

/// The present text of the config file that defines the bridge.
fn bridge_conf(app: &mut TestApp) -> String {
    app.harness.state().lab.editor.folder().expect("files").0.files["board2.conf"].clone()
}

#[test]
fn a_click_is_delivered() {
    let mut app = lab();
    click_sensor(&mut app, 2);
    app.expect(&[
        GREEN_HEADER,
        "Sensor 2 = KO: delivered to Card 2 monitor and Global display. It took",
    ]);
    app.click("Close the explanation");
    assert!(!app.shows_part("delivered to"));
}

#[test]
fn a_wrong_direction_is_named_and_undone() {
    let mut app = lab();
    app.click("Direction out for sensors/card1 on the map");
    assert!(bridge_conf(&mut app).contains("\ntopic sensors/card1 out 2\n"));
    click_sensor(&mut app, 2);
    app.expect(&[
        "The displays show a wrong state",
        "Global display shows sensor 2 as OK; wrong, the sensor is KO",
        "Sensor 2 = KO: not forwarded by the bridge. No rule matches it in this direction. In board2.conf, turn \"topic sensors/card1 out 2\" to \"in\".",
    ]);
    app.click("The displays show a wrong state");
    app.expect(&["Rules in Board 2's board2.conf"]);
    app.choose("Undo");
    wait(&mut app, 1);
    assert!(bridge_conf(&mut app).contains("\ntopic sensors/card1 in 2\n"));
    app.expect(&[GREEN_HEADER, "Sensor 2 = KO: delivered"]);
}

#[test]
fn two_quick_clicks_change_one_rule() {
    let mut app = lab();
    for name in ["Direction both for sensors/all on the map", "QoS 1 for sensors/all on the map"] {
        app.target(name).click();
    }
    app.frames(8);
    let rules: Vec<_> = bridge_conf(&mut app)
        .lines()
        .filter(|line| line.starts_with("topic "))
        .map(str::to_owned)
        .collect();
    assert_eq!(rules, ["topic sensors/card1 in 2", "topic sensors/all both 1"]);
}

#[test]
fn a_queued_state_says_how_long_it_took() {
    let mut app = lab();
    app.click("Cut cable bridge_to_broker1");
    click_sensor(&mut app, 2);
    wait(&mut app, 4);
    app.expect(&[
        "The bridge is cut, and the displays are behind: 1 message is queued",
        "Sensor 2 = KO: queued at Board 1's broker, for 5\u{a0}s.",
    ]);
    app.expect(&[
        "Global display shows sensor 2 as OK; this may be out of date; wrong, the sensor is KO",
    ]);
    let window = TestApp::window(&app.snapshot(), "global_display", LAPTOP);
    assert!(!window.shows_part("wrong"), "only the Lab knows that");
    app.click("Mend cable bridge_to_broker1");
    wait(&mut app, 10);
    app.expect(&[
        GREEN_HEADER,
        "delivered to Card 2 monitor and Global display. It was queued at Board 1's broker for",
    ]);
    let window = TestApp::window(&app.snapshot(), "global_display", LAPTOP);
    assert!(!window.shows_part(" late"), "a payload does not tell when it was published");
    app.select("Global display");
    let names = app.names();
    assert!(
        names
            .iter()
            .any(|name| name.starts_with("Sensor 2: KO, arrived ") && name.ends_with(" s late")),
        "{names:?}"
    );
}

#[test]
fn a_click_that_has_waited_in_two_queues_names_both() {
    let mut app = lab();
    app.click_all(&["Stop Card 2 monitor on the map", "Cut cable bridge_to_broker1"]);
    click_sensor(&mut app, 2);
    app.click("Mend cable bridge_to_broker1");
    wait(&mut app, 10);
    app.click("Start Card 2 monitor on the map");
    wait(&mut app, 2);
    app.expect(&["It was queued at Board 1's broker and Board 2's broker for"]);
}

#[test]
fn a_state_that_a_restart_brings_again_is_not_late() {
    let mut app = lab();
    click_sensor(&mut app, 2);
    wait(&mut app, 5);
    app.click("Restart Global display on the map");
    wait(&mut app, 3);
    let snapshot = app.snapshot();
    let tiles = truth::tiles(&snapshot);
    assert!(tiles.len() >= 6);
    assert!(tiles.iter().all(|tile| !tile.is_wrong() && tile.delay(&snapshot).is_none()));
}

#[test]
fn the_queue_of_another_program_does_not_explain_an_unsent_click() {
    let mut app = lab();
    app.click("Stop Global display on the map");
    click_sensor(&mut app, 5);
    app.select("Board 1's broker");
    app.click("Kill Board 1's broker");
    click_sensor(&mut app, 1);
    let header = &app.harness.state().lab.verdict.text;
    assert_eq!(header, "Card 2 monitor is behind: a change is not acknowledged");
}

#[test]
fn a_lower_qos_and_a_clean_session_queue_nothing() {
    for (change, expected) in [
        (
            "QoS 0 for sensors/card1",
            "Sensor 2 = KO: not queued for the bridge, for 1\u{a0}s. A broker does not queue QoS 0 messages, and the bridge was offline. The retained message is sent",
        ),
        (
            "Persistent session",
            "The broker queued nothing for the bridge, which was offline and has a clean session.",
        ),
    ] {
        let mut app = lab();
        app.click_all(&["Settings of bridge_to_broker1", change, "Cut cable bridge_to_broker1"]);
        click_sensor(&mut app, 2);
        app.expect(&["The bridge is cut, and the displays are behind", expected]);
        app.click("Mend cable bridge_to_broker1");
        wait(&mut app, 10);
        app.expect(&[GREEN_HEADER, "The retained message has brought the state after"]);
    }
}

#[test]
fn a_prefix_renames_the_message_so_that_nobody_subscribes() {
    let mut app = lab();
    app.click("Settings of bridge_to_broker1");
    app.write("Prefix at Board 2 for sensors/card1", "site");
    app.press(Key::Enter);
    assert!(bridge_conf(&mut app).contains("\ntopic sensors/card1 in 2 site/ \"\"\n"));
    click_sensor(&mut app, 2);
    app.expect(&[
        "changed sensors/card1 to site/sensors/card1, and no client subscribes to that topic.",
    ]);
}

#[test]
fn rules_are_added_and_removed() {
    let mut app = lab();
    app.click_all(&["Settings of bridge_to_broker1", "Remove the rule for sensors/card1"]);
    assert!(!bridge_conf(&mut app).contains("topic sensors/card1"));
    app.click("Add the rule sensors/card1 in");
    app.write("Topic of a new rule", "a/#/b");
    app.press(Key::Enter);
    app.expect(&["is not a valid topic filter"]);
    assert!(
        bridge_conf(&mut app).contains("topic sensors/card1 in 2")
            && !bridge_conf(&mut app).contains("a/#")
    );
}

#[test]
fn an_older_message_overwrites_the_click_and_the_command_line_agrees() {
    let mut app = lab();
    app.click_all(&["Settings of bridge_to_broker1", "More faults", "drop it *"]);
    click_sensor(&mut app, 1);
    app.expect(&[
        "1 message is stalled",
        "Sensor 1 = KO: dropped on the cable of the bridge.",
        "only on a new connection",
    ]);
    click_sensor(&mut app, 3);
    app.click_all(&["Cut cable bridge_to_broker1", "Mend cable bridge_to_broker1"]);
    wait(&mut app, 10);
    app.expect(&[
        "The displays show a wrong state",
        "Sensor 3 = KO: overwritten by an older message.",
    ]);
    assert!(!app.snapshot().full_verdict().is_kept());
}

#[test]
fn a_dropped_packet_is_sent_again_on_a_new_connection() {
    let mut app = lab();
    app.select("bridge_to_broker1");
    app.click_all(&["More faults", "drop it the cable of bridge_to_broker1"]);
    click_sensor(&mut app, 2);
    app.expect(&["Sensor 2 = KO: dropped on the cable of the bridge."]);
    app.click("Reconnect");
    wait(&mut app, 10);
    app.expect(&[GREEN_HEADER, "It was sent again, and arrived after"]);
    assert!(app.painted().iter().any(|text| text.ends_with("1 packet dropped")));
}

#[test]
fn the_first_rounds_of_a_loop_are_replayed() {
    let mut app = lab();
    app.click_all(&["Bridge from Board 1", "Bridge to Board 2"]);
    app.click("Direction both for sensors/card1 on the map");
    click_sensor(&mut app, 2);
    app.expect(&["Loop protection cuts"]);
    app.click("Replay slowly the loop");
    assert!(!app.shows_part("once more"));
    wait(&mut app, 5);
    app.expect(&["QoS 2, once more"]);
}

#[test]
fn slow_motion_delivers_by_itself() {
    let mut app = lab();
    app.click("Slow motion on bridge_to_broker1");
    app.click_all(&["Click sensor 2 of *", "Play all packets slowly"]);
    app.expect(&["The displays are behind", "Hold this packet"]);
    wait(&mut app, 12);
    app.expect(&[GREEN_HEADER, "Sensor 2 = KO: delivered"]);
}

#[test]
fn a_replayed_packet_is_lost_by_going_back() {
    let mut app = lab();
    click_sensor(&mut app, 2);
    app.click("Replay slowly");
    app.target("Read this packet").click_accesskit();
    app.frames(20);
    app.expect(&["This is a replay."]);
    app.click("Break here in the replay");
    wait(&mut app, 6);
    app.expect(&[GREEN_HEADER]);
    let is_broken = |event: &Event| matches!(event, Event::Packet(packet) if packet.outcome == PacketOutcome::Cut);
    assert!(app.snapshot().entries.iter().any(|entry| is_broken(&entry.event)));
}

#[test]
fn a_loop_is_explained_at_its_bridge_until_the_reset() {
    let mut app = lab();
    app.click_all(&["Bridge from Board 1", "Bridge to Board 2"]);
    app.click("Direction both for sensors/card1 on the map");
    click_sensor(&mut app, 2);
    app.expect(&["Loop protection cuts", "Change a rule, and then mend the bridge."]);
    assert!(!app.shows(GREEN_HEADER));
    app.click("Reset");
    wait(&mut app, 3);
    assert!(app.shows(GREEN_HEADER) && !app.shows_part("Loop protection"));
}

#[test]
fn each_bridge_that_a_loop_has_cut_is_named() {
    let mut app = lab();
    for _ in 0..2 {
        app.click_all(&["Bridge from Board 1", "Bridge to Board 2"]);
    }
    app.select("bridge_to_broker1");
    app.click("Direction both for sensors/card1");
    click_sensor(&mut app, 2);
    wait(&mut app, 3);
    let cut: Vec<_> = app.snapshot().lab.loop_cuts.keys().cloned().collect();
    let [first, second, ..] = &cut[..] else { panic!("{cut:?}") };
    app.expect(&[
        &format!("Loop protection cuts {first}:"),
        &format!("Also cut for a loop: {second}"),
    ]);
}

#[test]
fn stopped_parts_are_named() {
    for (part, expected) in [
        ("Card 2 monitor", "Sensor 2 = KO: queued at Board 2's broker"),
        ("Global display", "Global display does not run"),
        ("Board 1's broker", "Sensor 2 = KO: not published yet"),
        ("Board 2's broker", "Sensor 2 = KO: queued at Board 1's broker"),
    ] {
        let mut app = lab();
        app.select(part);
        app.click(&format!("Kill {part}"));
        click_sensor(&mut app, 2);
        app.expect(&[expected]);
        assert!(!app.shows(GREEN_HEADER), "{part}");
    }
}

#[test]
fn a_phone_has_the_fate_in_its_line() {
    let mut app = TestApp::playing("dual-board", PHONE);
    wait(&mut app, 3);
    app.click("Cut cable bridge_to_broker1");
    click_sensor(&mut app, 2);
    app.expect(&["Sensor 2 = KO: queued at Board 1's broker"]);
}

#[test]
fn the_timeline_shows_the_gap_explains_a_mark_and_goes_back() {
    let mut app = lab();
    app.click("Cut cable bridge_to_broker1");
    click_sensor(&mut app, 2);
    wait(&mut app, 4);
    app.expect(&[
        "Timeline of Sensor 2 at Card 1 monitor: KO",
        "Timeline of Sensor 2 on Global display: out of date for 5 s",
        "Timeline of Bridge bridge_to_broker1: cut",
    ]);
    let lane = app.place("Timeline of Bridge *");
    app.target("Timeline of Bridge *").click_accesskit();
    app.frames(2);
    app.expect(&[
        "its cable is cut",
        "A persistent session queues messages",
        "sensors/card1 \"sensor 2 KO\": queued at Board 1's broker",
    ]);
    app.click("Show its packets");
    app.expect(&["Close details"]);
    app.click_all(&["Timeline", "Close the mark"]);
    let early = egui::pos2(lane.left() + 220.0, lane.center().y);
    app.drag(early, early);
    let snapshot = app.snapshot();
    assert!(snapshot.now.as_secs() < 3 && snapshot.run_status.is_some_and(|run| run.is_behind()));
    app.expect(&["Timeline of Bridge bridge_to_broker1: connected"]);
}

#[test]
fn the_export_has_the_run_before_a_reset_and_overwrites_nothing() {
    let mut app = lab();
    let folder = tempfile::tempdir().expect("a folder");
    app.click("Cut cable bridge_to_broker1");
    click_sensor(&mut app, 2);
    app.click("Reset");
    for kind in ["Wireshark capture", "Report", "Messages as a table", "Report"] {
        app.choose("Export");
        app.write("Folder for the export", &folder.path().display().to_string());
        app.click(kind);
    }
    app.expect(&["Saved dual-board-2.html in"]);
    let read = |name: &str| {
        String::from_utf8_lossy(&std::fs::read(folder.path().join(name)).expect(name)).into_owned()
    };
    for name in ["dual-board.pcapng", "dual-board.html", "dual-board.csv"] {
        assert!(read(name).contains("the whole run, from 0.0 s to "), "{name}");
    }
    assert!(read("dual-board.html").contains("card2_monitor shows sensor 2 as OK, but it is KO"));
    let row = r#","card1_monitor","board1","sensors/card1","{""sensor_1"": true, ""sensor_2"": false, ""sensor_3"": true}",2,1,0,1,"""#;
    assert!(
        read("dual-board.csv").lines().last().is_some_and(|last| last.ends_with(r#",1,"""#))
            && read("dual-board.csv").contains(row)
    );
    app.choose("Export");
    app.write("Folder for the export", &folder.path().join("dual-board.csv").display().to_string());
    app.click("Report");
    app.expect(&["dual-board.html cannot be written to"]);
}

#[test]
fn a_lost_click_is_named_in_the_header_and_in_the_line_until_the_user_closes_it() {
    let mut lab = SimLab::builtin("dual-board");
    lab.act("board1", Action::Kill).click("card1_monitor", 3).act("card1_monitor", Action::Stop);
    let mut app = TestApp::new(&lab.snapshot());
    for _ in 0..2 {
        app.frames(8);
        assert!(app.find("Sensor 3 has lost its KO").is_some(), "{:?}", app.names());
        app.expect(&["Card 1 monitor ended before it could send the change"]);
        lab.act("card1_monitor", Action::Start).act("board1", Action::Start);
        app.update(&lab.wait(Duration::from_secs(10)).snapshot());
    }
    assert!(!app.shows_part("The displays are up to date"));
    app.click("Close the note about lost states");
    app.expect(&["The displays are up to date"]);
}
