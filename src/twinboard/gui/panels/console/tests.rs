//! Tests the *Console* tab in simulated time, by typing valid lines, wrong lines and repeated ones.

use egui::{Key, vec2};

use crate::gui::app::test_app::TestApp;

const FIELD: &str = "Line of the console";

fn console() -> TestApp {
    let mut app = TestApp::playing("dual-board", vec2(1920.0, 1080.0));
    app.click("Console");
    app
}

fn enter(app: &mut TestApp, line: &str) {
    app.write(FIELD, line);
    app.press(Key::Enter);
    app.frames(10);
}

#[test]
fn a_line_is_a_client_on_the_map_and_has_an_answer() {
    let mut app = console();
    app.expect(&["Board 2 has port 1884."]);
    enter(&mut app, "mosquitto_sub -t 'lamp/#' -v");
    enter(&mut app, "mosquitto_pub -t lamp/1 -m on");
    app.expect(&["Select mosquitto_sub 1", "lamp/1 on", "Delivered to mosquitto_sub 1."]);
    app.click("Stop mosquitto_sub 1");
    app.frames(10);
    app.expect(&["Stopped, with DISCONNECT."]);
    enter(&mut app, "clear");
    assert!(!app.shows_part("Delivered to mosquitto_sub 1."));
}

#[test]
fn a_wrong_line_starts_no_client() {
    let mut app = console();
    enter(&mut app, "mosquitto_sub -t a --colour");
    enter(&mut app, "mosquitto_sub --help");
    app.expect(&["Unknown flag --colour", "--will-topic TOPIC"]);
    assert!(app.snapshot().lab.console.is_empty());
}

#[test]
fn a_line_is_run_again_from_the_history_or_with_its_button() {
    let mut app = console();
    enter(&mut app, "mosquitto_pub -t lamp -m on");
    app.click("Keep as a button");
    enter(&mut app, "mosquitto_pub -t lamp -m off");
    enter(&mut app, "mosquitto_pub -t lamp -m dim");
    for key in [Key::ArrowUp, Key::ArrowUp, Key::ArrowUp, Key::ArrowDown, Key::Enter] {
        app.press(key);
    }
    app.click("Run lamp on");
    app.frames(10);
    let lines = app.snapshot().lab.console;
    let payloads: Vec<_> =
        lines.iter().filter_map(|run| run.line.text.rsplit(' ').next()).collect();
    assert_eq!(payloads, ["on", "off", "dim", "off", "on"]);
    app.click("Remove the button lamp on");
    assert!(app.find("Run lamp on").is_none());
}

#[test]
fn typing_clicks_no_sensor_until_escape_is_pressed() {
    let type_2 = |app: &mut TestApp| {
        let modifiers = egui::Modifiers::NONE;
        let key = |pressed| egui::Event::Key {
            key: Key::Num2,
            physical_key: None,
            pressed,
            repeat: false,
            modifiers,
        };
        app.harness.input_mut().events.extend([
            key(true),
            egui::Event::Text("2".into()),
            key(false),
        ]);
        app.frames(10);
        app.shows("Global display shows sensor 2 as KO")
    };
    let mut app = console();
    app.frames(30);
    assert!(app.target(FIELD).is_focused());
    assert!(!type_2(&mut app));
    app.click("Click sensor 5*");
    assert!(!app.target(FIELD).is_focused());
    assert!(!type_2(&mut app));
    assert_eq!(app.target(FIELD).value().as_deref(), Some("22"));
    app.press(Key::Escape);
    assert!(type_2(&mut app));
}

#[test]
fn a_phone_opens_no_keyboard_by_itself() {
    let mut app = TestApp::playing("dual-board", vec2(390.0, 800.0));
    app.click("Console");
    assert!(!app.target(FIELD).is_focused());
}
