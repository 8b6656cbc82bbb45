//! Tests what a room reads in the programs' windows: the size of the states, the note on each tile,
//! and the line at the bottom.

use egui::{Rect, Vec2, ViewportCommand};
use twinboard_configuration::conf::node_switch::NodeSwitch;
use twinboard_messaging::mqtt::QoS;

use super::layout_faults::{MOUSE, faults};
use super::switch_table::{CARD1, CARD2, DISPLAY};
use super::*;
use crate::gui::app::arrangement::{self, Screen};

/// A screen, and what its panels take at the left, the top and the bottom.
pub(super) fn screen(size: Vec2, [left, top, bottom]: [f32; 3]) -> Screen {
    let area = Rect::from_min_max(egui::pos2(left, top), egui::pos2(size.x, size.y - bottom));
    Screen { area, ..Screen::plain(size) }
}

/// No panel, a taskbar, and a dock with a bar at the top.
pub(super) const PANELS: [[f32; 3]; 3] = [[0.0; 3], [0.0, 0.0, 48.0], [64.0, 32.0, 0.0]];
pub(super) const SMALL_LAPTOP: Vec2 = vec2(1280.0, 720.0);

pub(super) fn size_on(screen: Screen, snapshot: &Snapshot, name: &str) -> Vec2 {
    arrangement::arrange(snapshot, Some(screen)).monitors[&program(name)].size
}

fn on_laptop(snapshot: &Snapshot, name: &str) -> TestApp {
    TestApp::window(snapshot, name, size_on(Screen::plain(LAPTOP), snapshot, name))
}

/// The font size that all states of a window have.
pub(super) fn state_size(app: &TestApp) -> f32 {
    let mut sizes = app.font_sizes();
    sizes.retain(|(text, _)| ["OK", "KO"].contains(text));
    assert!(sizes.iter().all(|(_, size)| size.total_cmp(&sizes[0].1).is_eq()), "{sizes:?}");
    sizes[0].1
}

#[test]
fn a_state_can_be_read_in_a_picture_of_400_pixels_and_grows_with_its_window() {
    let snapshot = SimLab::builtin("dual-board").click(CARD1, 2).snapshot();
    for size in [SMALL_LAPTOP, LAPTOP, DESKTOP] {
        for screen in PANELS.map(|panels| screen(size, panels)) {
            let window = TestApp::window(&snapshot, DISPLAY, size_on(screen, &snapshot, DISPLAY));
            let in_picture = state_size(&window) * 400.0 / size.x;
            assert!(in_picture >= 10.0, "{screen:?}: {in_picture}");
        }
    }
    let full = state_size(&TestApp::window(&snapshot, DISPLAY, DESKTOP));
    assert!(full > 4.0 * state_size(&on_laptop(&snapshot, DISPLAY)), "{full}");
}

#[test]
fn a_plus_makes_no_text_of_a_window_smaller() {
    let snapshot =
        SimLab::builtin("dual-board").click(CARD1, 2).act(CARD2, Action::Restart).snapshot();
    for name in [CARD1, CARD2, DISPLAY] {
        let in_row = PANELS.map(|panels| size_on(screen(DESKTOP, panels), &snapshot, name));
        for pixels in in_row.into_iter().chain([DESKTOP]) {
            let normal = TestApp::window(&snapshot, name, pixels);
            let mut enlarged = TestApp::window(&snapshot, name, pixels / 1.5);
            enlarged.harness.ctx.set_zoom_factor(1.5);
            enlarged.frames(2);
            enlarged.harness.set_size(pixels / 1.5);
            enlarged.frames(2);
            assert!((enlarged.harness.ctx.content_rect().size() * 1.5 - pixels).length() < 1.0);
            assert!(1.5 * state_size(&enlarged) >= state_size(&normal), "{name} at {pixels}");
            for (text, before) in normal.font_sizes() {
                let mut same = enlarged.font_sizes().into_iter().filter(|(it, _)| *it == text);
                assert!(
                    same.all(|(_, after)| 1.5 * after >= before),
                    "{text} of {name} at {pixels}"
                );
            }
            assert_eq!(faults(&enlarged.harness, MOUSE), [""; 0], "{name} at {pixels}");
        }
    }
}

#[test]
fn a_stopped_monitor_has_start_in_view_however_low_its_window_is() {
    let snapshot =
        SimLab::builtin("dual-board").act(CARD2, Action::Stop).click(CARD1, 1).snapshot();
    for size in [vec2(220.0, 100.0), vec2(300.0, 120.0), vec2(425.0, 215.0), DESKTOP] {
        let app = TestApp::window(&snapshot, CARD2, size);
        assert!(app.harness.ctx.content_rect().contains_rect(app.place("Start")), "{size}");
        assert_eq!(faults(&app.harness, MOUSE), [""; 0], "{size}");
    }
}

#[test]
fn f11_lets_each_window_fill_the_screen() {
    let snapshot = fixtures::dual_board();
    for mut app in [Box::new(on_laptop(&snapshot, DISPLAY)), Box::new(TestApp::new(&snapshot))] {
        app.harness.key_down(Key::F11);
        app.frames(1);
        let commands = &app.harness.output().viewport_output[&egui::ViewportId::ROOT].commands;
        assert!(commands.contains(&ViewportCommand::Fullscreen(true)), "{commands:?}");
    }
}

/// The notes of a window's tiles in their order, and its last line without the time.
fn notes_and_line(lab: &mut SimLab, name: &str) -> (String, String) {
    let app = on_laptop(&lab.snapshot(), name);
    let painted = app.painted();
    let after_states = painted.windows(2).filter(|pair| ["OK", "KO"].contains(&pair[0]));
    let notes: Vec<_> = after_states
        .map(|pair| if pair[1].starts_with(char::is_lowercase) { pair[1] } else { "-" })
        .collect();
    let line = painted.last().expect("a line").rsplit("  ").next().unwrap_or_default();
    (notes.join(", "), line.to_owned())
}

#[track_caller]
fn expect(lab: &mut SimLab, name: &str, notes: &str, line: &str) {
    assert_eq!(notes_and_line(lab, name), (notes.to_owned(), line.to_owned()));
}

#[test]
fn the_notes_and_the_line_follow_a_click_and_a_restart() {
    let lab = &mut SimLab::builtin("dual-board");
    expect(
        lab,
        CARD1,
        "default, default, default",
        "Started with the default for sensors 1, 2, 3.",
    );
    lab.click(CARD1, 2);
    expect(lab, CARD1, "default, clicked, default", "Published sensors/card1. Its broker has it.");
    expect(lab, DISPLAY, "-, -, -, -, -, -", "Received sensors/all.");
    assert_eq!(notes_and_line(lab, CARD2).1, "Received sensors/card1, and published sensors/all.");

    lab.act(CARD2, Action::Stop).click(CARD1, 1).act(CARD2, Action::Start);
    let notes = "restored, restored, restored, was queued, restored, restored";
    let restore = "Queued: sensor 1 KO. Restored from the retained sensors/all.";
    expect(lab, CARD2, notes, restore);
    // Card 1 publishes the same states again, which changes no tile.
    lab.wait(Duration::from_mins(5)).act(CARD1, Action::Restart);
    let notes = "restored, restored, restored, -, -, -";
    expect(lab, CARD2, notes, "Received sensors/card1, and published sensors/all.");
    expect(lab, CARD1, "restored, restored, restored", "Restored from the retained sensors/all.");
    lab.click(CARD2, 5);
    let notes = "-, clicked, -, -, -, -";
    expect(lab, CARD2, notes, "Published sensors/all. Its broker has it.");
}

#[test]
fn a_reconnection_is_not_called_a_start() {
    let lab = &mut SimLab::builtin("dual-board");
    lab.cut(CARD2).click(CARD1, 2).mend(CARD2).wait(Duration::from_secs(5));
    assert_eq!(notes_and_line(lab, CARD2).1, "Restored from the queued sensors/card1.");
}

#[test]
fn the_display_does_not_count_the_states_behind_a_cut_bridge_as_ok() {
    let lab = &mut SimLab::builtin("dual-board");
    lab.click(CARD2, 4).cut("bridge_to_broker1").wait(Duration::from_secs(2));
    on_laptop(&lab.snapshot(), DISPLAY).expect(&["1 KO, 3 out of date, 2 OK"]);
    lab.mend("bridge_to_broker1").wait(Duration::from_secs(10)).click(CARD1, 1);
    lab.cut("bridge_to_broker1").wait(Duration::from_secs(2));
    on_laptop(&lab.snapshot(), DISPLAY).expect(&["1 KO, 3 out of date (1 KO), 2 OK"]);
}

#[test]
fn the_line_counts_dropped_clicks_until_a_change_that_drops_none() {
    let lab = &mut SimLab::builtin("dual-board");
    lab.act("board1", Action::Stop);
    for _ in 0..1002 {
        lab.0.execute(Command::Toggle { program: program(CARD1), sensor: 1.into() });
    }
    let app = on_laptop(&lab.wait(Duration::from_secs(1)).snapshot(), CARD1);
    assert!(app.painted().contains(&"Dropped 2 changes."), "{:?}", app.painted());
    lab.act("board1", Action::Start).wait(Duration::from_secs(30));
    lab.act("board1", Action::Freeze).click(CARD1, 2);
    assert_eq!(notes_and_line(lab, CARD1).1, "Published sensors/card1. No acknowledgement yet.");
}

#[test]
fn a_broker_in_simulated_time_says_so_beside_its_port() {
    let mut app = TestApp::playing("dual-board", LAPTOP);
    app.frames(10);
    let painted = app.painted();
    assert_eq!(
        painted.iter().filter(|text| text.starts_with("simulated")).count(),
        2,
        "{painted:?}"
    );
    assert!(!painted.contains(&"port 1883"));
}

#[test]
fn the_line_says_that_the_broker_has_a_click_only_after_its_acknowledgement() {
    let lab = &mut SimLab::builtin("dual-board");
    lab.act("board1", Action::Freeze).click(CARD1, 1);
    let notes = "not acknowledged, default, default";
    expect(lab, CARD1, notes, "Published sensors/card1. No acknowledgement yet.");

    let mut folder = Folder::builtin("dual-board").expect("built in");
    folder.set_switch(CARD1, NodeSwitch::Qos(QoS::AtMostOnce)).expect("an edit");
    let lab = &mut SimLab::of(&folder);
    lab.click(CARD1, 1);
    expect(
        lab,
        CARD1,
        "clicked, default, default",
        "Published sensors/card1 with QoS 0, so unconfirmed.",
    );
}

#[test]
fn a_state_on_the_map_does_not_touch_its_note_at_any_width() {
    let mut lab = SimLab::builtin("dual-board");
    let snapshot = lab.click(CARD2, 4).act(CARD2, Action::Restart).snapshot();
    let mut gaps = Vec::new();
    for width in (1330..1400_u16).step_by(3) {
        let app = TestApp::sized(&snapshot, vec2(width.into(), LAPTOP.y));
        let places = |words: &'static str| {
            app.harness.output().shapes.iter().filter_map(move |clipped| match &clipped.shape {
                egui::Shape::Text(text) if text.galley.text() == words => {
                    Some(text.galley.rect.translate(text.pos.to_vec2()))
                }
                _ => None,
            })
        };
        for state in places("KO") {
            let is_beside = |note: &Rect| {
                state.y_range().contains(note.center().y) && note.right() > state.right()
            };
            gaps.extend(places("retained").filter(is_beside).map(|it| it.left() - state.right()));
        }
    }
    assert!(!gaps.is_empty() && gaps.iter().all(|gap| *gap >= 1.5), "{gaps:?}");
}
