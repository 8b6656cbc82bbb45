//! Tests that a sensor keeps the name that the user has typed, and with it its tiles and its history.

use egui_kittest::kittest::Queryable;
use twinboard_configuration::files::edit::{SensorText, Template};

use super::layout_faults::{MOUSE, faults};
use super::low_lab::dual_board_on;
use super::switch_table::{CARD1, CARD2, DISPLAY};
use super::*;

fn rename(app: &mut TestApp, old: &str, new: &str) {
    app.select("Card 1 monitor");
    app.write(&format!("Name of sensor {old}"), new);
    app.press(Key::Enter);
    app.frames(8);
}

#[test]
fn a_typed_name_stays_as_typed_everywhere() {
    let mut app = TestApp::playing("dual-board", DESKTOP);
    app.frames(10);
    let mut old = "1";
    for name in ["DS18B20", "pH", "Pump #2", "a+b", "co2_level", "Boiler temperature at the top"] {
        rename(&mut app, old, name);
        app.press(Key::Escape);
        app.click(&format!("Click {name} of Card 1 monitor*"));
        app.expect(&[&format!("{name} = "), &format!("Timeline of {name} on Global display")]);
        assert_eq!(app.painted().iter().filter(|text| **text == name).count(), 4, "{name}");
        for program in [CARD1, CARD2, DISPLAY] {
            let window = TestApp::window(&app.snapshot(), program, vec2(403.0, 215.0));
            assert!(window.painted().contains(&name), "{name}: {:?}", window.painted());
            assert_eq!(faults(&window.harness, MOUSE), [""; 0], "{name} in {program}");
        }
        old = name;
    }
}

#[test]
fn a_wildcard_is_refused_only_in_a_name_that_is_part_of_a_topic() {
    let mut folder = Folder::builtin("dual-board").expect("built in");
    let garden = folder.add_board(Template::Sensors, "Garden").expect("a board");
    for name in ["Pump #2", "a+b"] {
        let sensor = SensorText { name: name.to_owned(), values: String::new() };
        let refusal = folder.edit_sensor(&format!("{garden}_sensors"), 0, &sensor);
        assert!(refusal.is_err_and(|why| why.contains("part of its topic")), "{name}");
    }
}

#[test]
fn a_new_sensor_gets_a_number_that_no_board_has() {
    let mut folder = Folder::builtin("dual-board").expect("built in");
    folder.add_board(Template::Sensors, "Garden").expect("a board");
    folder.add_preset_sensor(CARD1, |_| false).expect("added");
    assert!(folder.rename_preset_sensor(CARD1, 0, "Sensor 7").is_err(), "the garden has it");
    let snapshot = SimLab::of(&folder).snapshot();
    let own = snapshot.programs().flat_map(|(_, program)| &program.state.own_sensors);
    let labels: Vec<_> = own.map(|sensor| sensor.name.label()).collect();
    assert_eq!(labels, [1, 2, 3, 8, 4, 5, 6, 7].map(|number| format!("Sensor {number}")));
}

#[test]
fn a_long_name_leaves_all_tiles_on_the_map_with_their_marks() {
    let pin = lucide_icons::Icon::Pin.unicode().to_string();
    let mut narrow = TestApp::playing("dual-board", vec2(1028.0, 724.0));
    narrow.leave_room_for_windows();
    for mut app in [Box::new(narrow), Box::new(dual_board_on(LAPTOP))] {
        rename(&mut app, "1", "Water pressure");
        app.press(Key::Escape);
        app.click("Restart Global display on the map");
        app.frames(20);
        app.expect(&[
            "Global display shows Water pressure as OK",
            "Global display shows sensor 6 as OK",
        ]);
        let tile = app.harness.get_by_label_contains("Global display shows Water pressure").rect();
        let is_mark = |clipped: &egui::epaint::ClippedShape| {
            matches!(&clipped.shape, egui::Shape::Text(text)
                if tile.contains(text.pos) && [&*pin, "retained"].contains(&text.galley.text()))
        };
        assert!(app.harness.output().shapes.iter().any(is_mark), "{:?}", app.painted());
    }
}

#[test]
fn a_renamed_sensor_keeps_its_history() {
    let mut app = TestApp::playing("dual-board", DESKTOP);
    app.frames(10);
    app.click_all(&["Click sensor 1*", "Click sensor 1*", "Click sensor 1*"]);
    let times = |app: &mut TestApp, sensor: &str| {
        let history = app.snapshot().lab.history;
        [CARD1, DISPLAY].map(|name| {
            let lane = history.sensor(&program(name), &sensor.into());
            lane.iter().take(4).map(|change| change.at).collect::<Vec<_>>()
        })
    };
    let before = times(&mut app, "1");
    assert_eq!(before[0].len(), 4);
    rename(&mut app, "1", "door");
    assert_eq!(times(&mut app, "door"), before);
    app.click("Undo: *");
    assert_eq!(times(&mut app, "1"), before);
}
