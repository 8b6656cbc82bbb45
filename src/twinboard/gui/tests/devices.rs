//! Tests the tiles for the values of a user's device, such as a thermometer, and their marks when a
//! value may be out of date. `mosquitto_pub` lines in the Lab's console stand for the device.
//!
//! In the system `greenhouse`, the bridge `to_greenhouse` brings the values to the display `panel`
//! in the house.

use twinboard_configuration::files::edit::NewTile;
use twinboard_execution::verdict::ledger::Ledger;
use twinboard_execution::world::check_programs;
use twinboard_execution::world::reading::truth::Owner;
use twinboard_messaging::mqtt::Topic;

use super::*;
use crate::gui::context::truth::Accuracy;
use crate::gui::context::view::ViewContext;

const TOPIC: &str = "tele/plug/SENSOR";
const SHOWS: &str = "Global display shows Temperature as";

fn type_line(app: &mut TestApp, line: &str) {
    app.click("Console");
    app.write("Line of the console", line);
    app.press(Key::Enter);
    app.frames(30);
}

/// Publishes a temperature at Board 1. The payload is longer than what a broker's table of topics
/// keeps.
fn publish(app: &mut TestApp, celsius: f32) {
    let payload =
        format!(r#"{{"AM2301":{{"Temperature":{celsius}}},"Notes":"{}"}}"#, "x".repeat(600));
    type_line(app, &format!("mosquitto_pub -p 1883 -t {TOPIC} -r -q 1 -m '{payload}'"));
}

/// Puts a value from the message on `TOPIC` onto a display, by clicking in the *Topics* tab.
fn add_tile(app: &mut TestApp, value: &str, display: &str) {
    app.click_all(&[
        "Topics",
        &format!("{TOPIC} at Board 1*"),
        &format!("Show {value} on a display"),
        display,
    ]);
    app.frames(30);
}

#[test]
fn a_value_gets_a_tile_and_a_rule_and_is_marked_while_the_bridge_is_cut() {
    let mut app = TestApp::playing("dual-board", DESKTOP);
    app.frames(30);
    publish(&mut app, 22.5);
    add_tile(&mut app, "Temperature", "Global display*");
    app.expect(&["No bridge rule brings tele/plug/SENSOR from Board 1 to Board 2."]);
    app.click("Add the rule");
    app.frames(80);
    app.expect(&[&format!("{SHOWS} 22.5"), "The displays are up to date"]);
    assert!(app.find("Add the rule").is_none() && app.snapshot().system.findings.is_empty());

    app.click("Cut cable*");
    app.frames(10);
    app.expect(&[&format!("{SHOWS} 22.5; this may be out of date")]);
    publish(&mut app, 23.5);
    assert!(
        app.shows_part("wrong, the sensor is 23.5") && app.shows_part("Temperature = 23.5"),
        "{:?}",
        app.names()
    );
    app.click("Timeline");
    assert!(
        app.shows_part("Temperature at its device")
            && app.shows_part("Temperature on Global display")
    );
    app.click("Mend cable*");
    app.frames(100);
    app.expect(&[&format!("{SHOWS} 23.5"), "The displays are up to date"]);

    app.choose("Undo*");
    app.choose("Undo*");
    app.frames(30);
    assert!(
        !app.shows_part(SHOWS)
            && app.snapshot().system.programs().all(|(.., program)| program.setup.tiles.is_empty())
    );
}

#[test]
fn a_board_without_a_display_gets_one() {
    let mut app = TestApp::playing("dual-board", DESKTOP);
    app.frames(30);
    let line = format!("mosquitto_pub -p 1883 -t {TOPIC} -m '<b>on</b>'");
    type_line(&mut app, &line);
    add_tile(&mut app, "the payload", "A new display*");
    app.expect(&["SENSOR waits for its device to publish"]);
    type_line(&mut app, &line);
    app.expect(&["Board 1 display shows SENSOR as <b>on</b>", "The displays are up to date"]);
}

#[test]
fn the_header_does_not_vouch_for_a_device_that_has_not_published() {
    let app = TestApp::new(&greenhouse(&[("greenhouse/plug", None)]).snapshot());
    app.expect(&["plug waits for its device to publish"]);
}

/// The greenhouse with tiles on its panel. Each has a topic at the greenhouse's broker, and the
/// JSON key that it shows, or `None` for the whole payload.
fn greenhouse(tiles: &[(&str, Option<&str>)]) -> SimLab {
    let mut folder = Folder::builtin("greenhouse").expect("a built-in scenario");
    for (topic, key) in tiles {
        let tile = NewTile {
            source: "greenhouse".to_owned(),
            topic: Topic::parse(topic).expect("a topic"),
            key: key.map(str::to_owned),
            board: "house".to_owned(),
            display: Some("panel".to_owned()),
        };
        folder.add_tile(&tile, None).expect("a tile");
    }
    SimLab::of(&folder)
}

/// What each tile of a device shows, and how right that is.
fn tiles(lab: &mut SimLab) -> Vec<(String, Accuracy)> {
    let cx = ViewContext::new(Arc::new(lab.snapshot()));
    let tiles = cx
        .tiles()
        .iter()
        .filter(|tile| matches!(tile.owner, Owner::Device(device) if device.tile().is_of_device));
    tiles
        .map(|tile| {
            (
                tile.shown.words().to_owned(),
                cx.accuracies().get(&tile.viewer.name, &tile.shown.name),
            )
        })
        .collect()
}

/// What `tiles` returns if these values are up to date. "unknown" is a tile without a message yet.
fn showing_correctly<const N: usize>(values: [&str; N]) -> [(String, Accuracy); N] {
    values.map(|value| {
        (value.to_owned(), if value == "unknown" { Accuracy::Waiting } else { Accuracy::Right })
    })
}

/// The flags with which the device `plug` connects to the greenhouse's broker.
const AT_GREENHOUSE: &str = "-p 1883 -i plug";

#[test]
fn a_message_changes_only_the_tiles_whose_keys_it_has() {
    let mut lab =
        greenhouse(&[("greenhouse/plug", Some("power")), ("greenhouse/plug", Some("state"))]);
    for (payload, expected) in [
        (r#"{"power": 3}"#.to_owned(), ["3", "unknown"]),
        (r#"{"state": "ON"}"#.to_owned(), ["3", "ON"]),
        (r#"{"linkquality": 80}"#.to_owned(), ["3", "ON"]),
    ] {
        lab.console(&format!("mosquitto_pub {AT_GREENHOUSE} -t greenhouse/plug -m '{payload}'"));
        assert_eq!(tiles(&mut lab), showing_correctly(expected), "{payload}");
    }
    let snapshot = lab.snapshot();
    assert_eq!(
        snapshot.program(&program("panel")).map(|(_, view)| &view.state.ignored),
        Some(&None)
    );
}

#[test]
fn a_lost_reading_breaks_the_promise_of_the_displays() {
    let mut lab = greenhouse(&[("greenhouse/plug", None)]);
    let publish = |value| format!("mosquitto_pub {AT_GREENHOUSE} -t greenhouse/plug -m {value}");
    lab.console(&publish(1)).cut("to_greenhouse").console(&publish(2)).mend("to_greenhouse");
    assert_eq!(tiles(&mut lab), [("1".to_owned(), Accuracy::Wrong("2".to_owned()))]);
    let breaches = check_programs(&Ledger::default(), &lab.snapshot());
    assert!(
        breaches
            .iter()
            .any(|breach| breach.description.ends_with("as 1, but its device has published 2")),
        "{breaches:?}"
    );
}

#[test]
fn the_tiles_of_a_device_are_offline_after_its_will_until_it_is_back() {
    let mut lab = greenhouse(&[("greenhouse/plug", None), ("greenhouse/alive", None)]);
    for (topic, value) in [("plug", "7"), ("alive", "Online")] {
        lab.console(&format!("mosquitto_pub {AT_GREENHOUSE} -t greenhouse/{topic} -m {value}"));
    }
    let connect = format!(
        "mosquitto_sub {AT_GREENHOUSE} -t cmnd --will-topic greenhouse/alive --will-payload Offline"
    );
    assert_eq!(tiles(lab.console(&connect)), showing_correctly(["7", "Online"]));
    let snapshot = lab.snapshot();
    let (_, device) = snapshot
        .programs()
        .filter(|(_, view)| view.setup.line().is_some())
        .last()
        .expect("the subscriber");
    let expected = ["7", "Offline"].map(|value| (value.to_owned(), Accuracy::Offline));
    assert_eq!(tiles(lab.act(device.name.as_str(), Action::Kill)), expected);
    let mut replaced = lab.clone();
    replaced.console("mosquitto_pub -p 1883 -t greenhouse/plug -m 8");
    assert_eq!(tiles(&mut replaced)[0], ("8".to_owned(), Accuracy::Right));
    assert_eq!(tiles(lab.console(&connect)), showing_correctly(["7", "Offline"]));
}
