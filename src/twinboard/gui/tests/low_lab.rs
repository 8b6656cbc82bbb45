//! Tests the Lab below the row of the programs' windows. On a laptop its map is a tab, and no
//! function may get lost for that.

use egui::Vec2;
use twinboard_execution::world::snapshot::CableState;

use super::layout_faults::{MOUSE, faults};
use super::tiles::{PANELS, SMALL_LAPTOP, screen};
use super::*;
use crate::gui::app::arrangement::{self, Screen};

const TABS: [&str; 6] = ["Timeline", "Details", "Topics", "Packets", "Console", "Files"];

/// The Lab as it opens on this screen. Its simulated time gets a bar in addition.
pub(super) fn lab_on(screen: Screen, folder: Folder) -> TestApp {
    let size = arrangement::arrange(&SimLab::of(&folder).snapshot(), Some(screen)).lab.size;
    let mut app = TestApp::playing_files(folder, size + vec2(0.0, 40.0), None);
    app.leave_room_for_windows();
    app.frames(20);
    app
}

pub(super) fn dual_board_on(size: Vec2) -> TestApp {
    lab_on(Screen::plain(size), Folder::builtin("dual-board").expect("built in"))
}

#[test]
fn both_boards_and_the_bridge_show_without_scrolling_also_beside_panels() {
    for size in [SMALL_LAPTOP, LAPTOP, DESKTOP] {
        for screen in PANELS.map(|panels| screen(size, panels)) {
            let app = lab_on(screen, Folder::builtin("dual-board").expect("built in"));
            let is_tab = app.find("Map").is_some();
            assert_eq!(is_tab, size != DESKTOP, "{screen:?}");
            let edge = app.place(if is_tab { "Pause the run" } else { "Timeline" }).top();
            assert!(app.place("Select bridge_to_broker1: *").bottom() < edge, "{screen:?}");
            let painted = app.painted();
            let count = |text| painted.iter().filter(|it| it.lines().next() == Some(text)).count();
            assert_eq!(
                ["Disk", "Retain", "QoS 2", "restores from"].map(count),
                [2, 2, 3, 2],
                "{screen:?}"
            );
            assert_eq!(["Slow motion", "Cut", "1 min"].map(count), [1, 1, usize::from(!is_tab)]);
            assert_eq!(faults(&app.harness, MOUSE), [""; 0], "{screen:?}");
        }
    }
}

#[test]
fn each_tab_has_cut_mend_and_slow_motion() {
    let mut app = dual_board_on(SMALL_LAPTOP);
    let bridge = |app: &mut TestApp| {
        let cables = app.snapshot().cables;
        let cable =
            cables.iter().find(|it| it.name.as_str() == "bridge_to_broker1").expect("a bridge");
        (cable.state == CableState::Whole, cable.is_in_slow_motion())
    };
    for tab in TABS {
        app.click(tab);
        for (button, expected) in [
            ("Cut cable bridge_to_broker1", (false, false)),
            ("Mend cable bridge_to_broker1", (true, false)),
            ("Slow motion on bridge_to_broker1", (true, true)),
            ("Slow motion on bridge_to_broker1", (true, false)),
        ] {
            app.click(button);
            assert_eq!(bridge(&mut app), expected, "{tab}: {button}");
            assert!(app.find("Select Board 1: *").is_none(), "{tab} stays");
            assert_eq!(faults(&app.harness, MOUSE), [""; 0], "{tab}: {button}");
        }
    }

    let mut phone = TestApp::playing("dual-board", PHONE);
    phone.click("Topics");
    for (item, expected) in [
        ("Cut the bridge", (false, false)),
        ("Mend the bridge", (true, false)),
        ("Slow motion", (true, true)),
        ("End slow motion", (true, false)),
    ] {
        phone.choose(item);
        assert_eq!(bridge(&mut phone), expected, "{item}");
    }
}

#[test]
fn slow_motion_can_be_ended_from_its_diagram() {
    let mut app = dual_board_on(SMALL_LAPTOP);
    app.click_all(&["Slow motion on*", "Click sensor 2*", "Next packet", "Break here"]);
    assert!(app.find("Select Board 1: *").is_none() && app.painted().contains(&"Slow motion"));
    assert_eq!(faults(&app.harness, MOUSE), [""; 0]);
    app.click("Slow motion on*");
    app.frames(80);
    app.expect(&["The displays are up to date"]);
}

#[test]
fn the_label_of_a_delivered_click_stands_on_the_map() {
    for size in [SMALL_LAPTOP, LAPTOP, DESKTOP] {
        let screen = Screen { frame: vec2(2.0, 25.0), ..Screen::plain(size) };
        let mut app = lab_on(screen, Folder::builtin("dual-board").expect("built in"));
        app.press(Key::Num2);
        app.expect(&["Sensor 2 = KO: delivered to Card 2 monitor and Global display"]);
        let close = app.place("Close the explanation");
        let display = app.place("Select Global display: *");
        assert!((0.0..40.0).contains(&(close.top() - display.bottom())), "{size}: {close}");
    }
}

#[test]
fn a_label_whose_map_is_hidden_goes_to_the_status_bar() {
    for (size, hide) in [(LAPTOP, "Topics"), (DESKTOP, "Give the tabs the whole window")] {
        let mut app = dual_board_on(size);
        app.click(hide);
        app.press(Key::Num2);
        app.expect(&["Sensor 2 = KO: delivered to Card 2 monitor and Global display."]);
        app.press(Key::C);
        app.press(Key::Num1);
        app.frames(10);
        app.expect(&[
            "Sensor 1 = KO: queued at Board 1's broker",
            "when the bridge connects again",
        ]);
    }
}

#[test]
fn one_click_or_escape_leads_back_from_the_details() {
    let close: [fn(&mut TestApp); 2] =
        [|app| app.click("Close the details"), |app| app.press(Key::Escape)];
    for mut app in
        [Box::new(dual_board_on(LAPTOP)), Box::new(TestApp::playing("dual-board", PHONE))]
    {
        for close in close {
            app.select("Card 2 monitor");
            assert!(app.find("Select Board 1: *").is_none());
            close(&mut app);
            assert!(app.find("Select Board 1: *").is_some() && app.find("Add sensor*").is_none());
        }
    }
}

#[test]
fn details_open_at_the_top() {
    for size in [LAPTOP, DESKTOP] {
        let mut app = dual_board_on(size);
        app.select("Card 1 monitor");
        let top = app.place("Name of sensor 1");
        app.target("Own window*").scroll_to_me();
        app.frames(8);
        assert_ne!(app.place("Name of sensor 1"), top);
        app.press(Key::Escape);
        app.select("Card 1 monitor");
        assert_eq!(app.place("Name of sensor 1"), top);
    }
}
