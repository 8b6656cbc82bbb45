//! Tests the dual board with *A+* on screens that then have room for only one window.

use egui::{Rect, Vec2};
use egui_kittest::kittest::Queryable as _;

use super::layout_faults::{MOUSE, faults};
use super::switch_table::{CARD1, CARD2, DISPLAY};
use super::tiles::{PANELS, SMALL_LAPTOP, screen, size_on, state_size};
use super::*;
use crate::gui::app::arrangement::{self, Screen};
use crate::gui::app::test_app::scenarios;

const ZOOM: f32 = 1.5;

/// Presses *A+*, and gives the Lab the size that it then has as the only window on this screen.
fn enlarge(app: &mut TestApp, screen: Screen) {
    app.harness.ctx.set_zoom_factor(ZOOM);
    app.frames(2);
    app.harness.set_size(arrangement::one_window(Some(screen)).size / ZOOM);
    app.frames(8);
}

/// The font size of each "OK" and "KO" in `place`, in pixels.
fn state_sizes(app: &TestApp, place: Rect) -> Vec<f32> {
    let texts = app.harness.output().shapes.iter().filter_map(|clipped| match &clipped.shape {
        egui::Shape::Text(text) if ["OK", "KO"].contains(&text.galley.text()) => {
            place.contains(text.pos).then(|| text.galley.job.sections[0].format.font_id.size * ZOOM)
        }
        _ => None,
    });
    texts.collect()
}

#[test]
fn no_state_gets_smaller_and_topics_and_retained_states_stay_in_view() {
    let mut snapshot = SimLab::builtin("dual-board").click(CARD1, 2).snapshot();
    snapshot.run_status = None;
    for size in [SMALL_LAPTOP, vec2(1280.0, 800.0), LAPTOP, vec2(1440.0, 900.0)] {
        for screen in PANELS.map(|panels| screen(size, panels)) {
            let mut app = TestApp::sized(&snapshot, size);
            enlarge(&mut app, screen);
            for (name, title, count) in [
                (CARD1, "Card 1 monitor", 3),
                (CARD2, "Card 2 monitor", 6),
                (DISPLAY, "Global display", 6),
            ] {
                let window = TestApp::window(&snapshot, name, size_on(screen, &snapshot, name));
                let before = state_size(&window);
                let after = state_sizes(&app, app.place(&format!("Select {title}: *")));
                assert_eq!(after.len(), count, "{name}, {screen:?}");
                assert!(
                    after.iter().all(|it| *it >= before),
                    "{name}, {screen:?}: {before}, {after:?}"
                );
            }
            let painted = app.painted();
            let count =
                |topic| painted.iter().flat_map(|it| it.lines()).filter(|it| *it == topic).count();
            // On the arrows, at both brokers, and on the bridge.
            assert_eq!(
                [count("sensors/card1"), count("sensors/all")],
                [6, 7],
                "{screen:?}: {painted:?}"
            );
            let edge = app.place("Close the hints").top() - 8.0;
            for board in [1, 2] {
                app.expect(&[&format!(
                    "Board {board}'s broker retains on sensors/all: sensor 1 OK"
                )]);
                let broker = app.place(&format!("Select Board {board}'s broker: *"));
                assert!(broker.bottom() <= edge, "{screen:?}: {broker}");
            }
            assert_eq!(faults(&app.harness, MOUSE), [""; 0], "{screen:?}");
        }
    }
}

fn enlarged_on(size: Vec2, folder: Folder) -> TestApp {
    let mut app = TestApp::playing_files(folder, size, None);
    enlarge(&mut app, Screen::plain(size));
    app
}

#[test]
fn sensors_and_the_bridge_are_clicked_on_the_map_and_switches_in_the_details() {
    let mut app = enlarged_on(LAPTOP, Folder::builtin("dual-board").expect("built in"));
    assert!(!app.painted().contains(&"Retain") && !app.painted().contains(&"Disk"));
    app.click_all(&["Cut cable*", "Click sensor 2*"]);
    app.expect(&["Board 1's broker retains on sensors/card1: sensor 1 OK, sensor 2 KO"]);
    app.expect(&["Board 2's broker retains on sensors/card1: sensor 1 OK, sensor 2 OK"]);
    app.frames(30);
    assert_eq!(faults(&app.harness, MOUSE), [""; 0]);
    app.click("Mend cable*");
    app.frames(70);
    app.expect(&["Global display shows sensor 2 as KO"]);
    app.click("Lessons");
    app.click("Step 5 of the plan*");
    app.expect(&["click Card 2 monitor on the map, and switch it off"]);
    for (part, switch) in [("Card 2 monitor", "Retain"), ("Board 2's broker", "Disk")] {
        app.select(part);
        assert!(app.painted().contains(&switch), "{part}: {:?}", app.painted());
        app.press(Key::Escape);
    }
    app.select("Card 2 monitor");
    app.click("Retain*");
    app.press(Key::Escape);
    app.frames(30);
    assert!(app.painted().contains(&"Retain off"), "{:?}", app.painted());
    assert_eq!(faults(&app.harness, MOUSE), [""; 0]);
    let next = app.offer(scenarios());
    app.click("Lessons");
    app.click_last("Step 4 of the plan*");
    assert!(next.get().is_some_and(|lesson| lesson.is_enlarged));
}

#[test]
fn the_lesson_on_restoring_shows_the_display_while_it_plays() {
    let mut learner = enlarged_on(LAPTOP, Folder::builtin_lesson("restoring").expect("built in"));
    learner.click_all(&["Next", "KO"]);
    learner.frames(10);
    let question = learner.harness.get_by_label_contains("Which state does the display").rect();
    assert!(learner.place("Select Global display: *").bottom() < question.top(), "{question}");
    assert!(learner.place("Select Board 2: *").top() >= learner.place("Map").bottom());
}

#[test]
fn many_sensors_and_long_names_fit() {
    let mut folder = Folder::builtin("dual-board").expect("built in");
    for _ in 0..4 {
        folder.add_preset_sensor(CARD1, |_| false).expect("added");
    }
    folder.rename_preset_sensor(CARD1, 0, "Water pressure").expect("renamed");
    let app = enlarged_on(SMALL_LAPTOP, folder);
    assert!(app.find("Select the connection of *").is_some());
    assert_eq!(faults(&app.harness, MOUSE), [""; 0]);
}
