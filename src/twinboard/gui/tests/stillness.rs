//! Tests that the Lab stands still while the user works in it. A selection or a failure moves no
//! board on the map, and no lane of the timeline. Only a change of the
//! system or of the window's size may rearrange the map.

use std::collections::BTreeMap;

use twinboard_configuration::conf::builtin;

use super::*;
use egui_kittest::kittest::Queryable;

/// The Lab without room for the diagram, alone on a laptop, and below the three windows on a large screen.
const SIZES: [egui::Vec2; 3] = [vec2(1028.0, 724.0), vec2(1354.0, 724.0), vec2(1918.0, 650.0)];

/// The parts on the map. Each has a card with the accessible name "Select NAME: STATE".
fn selectable_parts(app: &TestApp) -> Vec<String> {
    let names = app.names();
    names
        .iter()
        .filter_map(|name| Some(name.strip_prefix("Select ")?.split_once(": ")?.0.to_owned()))
        .collect()
}

/// The rectangles that must not move, by name: those of the boards and brokers, and of some buttons
/// and tabs. The labels of connections are left out, because they grow with their texts.
fn fixed_places(app: &mut TestApp) -> BTreeMap<String, egui::Rect> {
    let snapshot = app.snapshot();
    let hosts = crate::gui::map::shown_hosts(&snapshot);
    let boards = hosts.iter().map(|host| format!("Power off {}", host.title));
    let brokers = hosts
        .iter()
        .filter(|host| host.broker().is_some())
        .map(|host| format!("Select {}'s broker: *", host.title));
    let names =
        boards.chain(brokers).chain(["Reset", "Menu", "Timeline", "Files"].map(str::to_owned));
    // The inspector, which comes last, has buttons with the same names.
    let first = |name: &str| {
        app.harness
            .query_all_by(|node| {
                node.label().is_some_and(|label| {
                    name.strip_suffix('*').map_or(label == name, |start| label.starts_with(start))
                })
            })
            .next()
            .map(|node| node.rect())
            .expect(name)
    };
    names
        .map(|name| {
            let place = first(&name);
            (name, place)
        })
        .collect()
}

#[test]
fn neither_a_selection_nor_a_failure_moves_a_board() {
    for (name, size) in builtin::NAMES.iter().flat_map(|name| SIZES.map(|size| (name, size))) {
        // All systems get the laptop. Only a full test run tries the other sizes, with one system.
        if size != SIZES[1] && !(*name == "dual-board" && crate::testing::sample::is_full()) {
            continue;
        }
        let mut app = TestApp::playing(name, size);
        app.frames(10);
        let before = fixed_places(&mut app);
        for part in selectable_parts(&app) {
            app.select(&part);
            assert_eq!(fixed_places(&mut app), before, "{name} at {size}: {part} is selected");
            let faults = [
                format!("Kill {part}"),
                "Cut the link to *".to_owned(),
                "Cut the cable of *".to_owned(),
            ];
            for fault in faults.iter().rev() {
                if app.find(fault).is_some() {
                    app.click(fault);
                    assert_eq!(fixed_places(&mut app), before, "{name} at {size}: {fault}");
                }
            }
        }
    }
}

#[test]
fn two_boards_are_stacked_only_on_a_phone() {
    for size in [PHONE, vec2(640.0, 700.0), vec2(1160.0, 450.0)].into_iter().chain(SIZES) {
        let app = TestApp::playing("dual-board", size);
        let [one, two] = ["Select Board 1: *", "Select Board 2: *"].map(|board| app.place(board));
        assert_eq!(one.right() < two.left(), size != PHONE, "{size}");
    }
}

#[test]
fn no_click_or_failure_moves_a_lane_of_the_timeline() {
    let mut app = TestApp::playing("dual-board", DESKTOP);
    app.frames(20);
    let lanes = |app: &TestApp| -> Vec<_> {
        let all = app.names().into_iter().filter(|name| name.starts_with("Timeline of"));
        all.map(|name| (app.place(&name), name.split(':').next().map(str::to_owned))).collect()
    };
    let before = lanes(&app);
    assert!(before.len() > 5, "{before:?}");
    for button in ["Click sensor 5*", "Cut cable*", "Click sensor 2*", "Restart Global display on*"]
    {
        app.click(button);
        assert_eq!(lanes(&app), before, "{button}");
    }
}

#[test]
fn only_a_cut_link_of_a_cluster_has_a_wire() {
    let mut app = TestApp::playing("cluster", LAPTOP);
    let wires = |app: &TestApp| {
        selectable_parts(app).into_iter().filter(|part| part.contains(" and ")).collect::<Vec<_>>()
    };
    app.frames(20);
    assert_eq!(wires(&app), [""; 0]);
    app.select("Node 2's broker");
    app.click("Cut the link to Node 3");
    assert_eq!(wires(&app), ["Node 2 and Node 3"]);
    app.expect(&["this may be out of date"]);
    app.click("Mend the link to Node 3");
    app.frames(60);
    assert_eq!(wires(&app), [""; 0]);
}
