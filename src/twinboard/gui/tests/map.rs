//! Tests the map in the Lab: where it places the boards at different window sizes, and what the
//! cards of brokers and clients and the lines of the cables show.
//!
//! A card has the accessible name "Select NAME: STATE", and `place` gives its rectangle. "A plus"
//! in the name of a test is the button *A+* (or F5), which enlarges everything.

use std::collections::BTreeMap;

use egui::Rect;
use twinboard_configuration::files::edit::Template;
use twinboard_configuration::files::folder::Folder;
use twinboard_execution::world::sim::World;
use twinboard_execution::world::snapshot::SessionView;

use super::*;
use crate::gui::fixtures::MemoryStorage;

/// The upper edge of the card of each part, as a rectangle without height.
fn top_edges(app: &TestApp, parts: &[&str]) -> BTreeMap<String, Rect> {
    let places =
        parts.iter().map(|part| ((*part).to_owned(), app.place(&format!("Select {part}: *"))));
    places.map(|(part, place)| (part, place.with_max_y(place.top()))).collect()
}

fn add_board(app: &mut TestApp, name: &str) {
    app.choose("Add board");
    app.write("Name of the board", name);
    app.click("Sensor board");
}

#[test]
fn a_ring_that_is_built_with_the_mouse_looks_like_one() {
    let mut app = TestApp::playing("dual-board", DESKTOP);
    add_board(&mut app, "Garden");
    let boards = ["Board 1", "Board 2", "Garden"];
    for other in &boards[..2] {
        let to = top_edges(&app, &boards)[*other].left_top() + vec2(30.0, 10.0);
        app.drag(app.place("Bridge from Garden").center(), to);
    }
    let all = top_edges(&app, &boards);
    let [one, two, garden] = boards.map(|board| all[board].left_top());
    assert!((one.y - two.y).abs() < 1.0 && garden.y > one.y, "{all:?}");
    assert!(one.x < garden.x && garden.x < two.x, "{all:?}");
    app.expect(&["Select garden_to_board1: Connected", "Select garden_to_board2: Connected"]);
}

#[test]
fn on_a_phone_a_chain_is_a_column_with_its_bridges_between_the_boards() {
    let mut folder = Folder::builtin("dual-board").expect("a built-in scenario");
    folder.add_board(Template::Sensors, "Garden").expect("a board");
    folder.add_bridge("board1", "garden", None).expect("a bridge");
    let app = TestApp::playing_files(folder, PHONE, None);
    let parts = ["Board 2", "bridge_to_broker1", "Board 1", "board1_to_garden", "Garden"];
    let all = top_edges(&app, &parts);
    assert!(parts.map(|part| all[part].top()).is_sorted(), "{all:?}");
}

#[test]
fn a_new_board_has_names_of_its_own() {
    let mut app = TestApp::playing("dual-board", DESKTOP);
    app.choose("Add board");
    app.click("Sensor board");
    app.expect(&["Added Board 3.", "Select Board 3 sensors"]);
    assert!(app.painted().contains(&"Sensor 7"), "{:?}", app.painted());
    add_board(&mut app, "Теплица");
    app.expect(&["Select Теплица sensors"]);
}

#[test]
fn with_a_plus_a_laptop_shows_all_tiles() {
    let mut app = TestApp::playing("dual-board", LAPTOP);
    app.press(Key::F5);
    app.harness.set_size(LAPTOP / 1.5);
    app.frames(4);
    let display = app.place("Select Global display: *");
    let time = app.place("Time of the run");
    assert!(app.find("Map").is_some() && display.bottom() < time.top(), "{display} {time}");
}

#[test]
fn the_map_fills_its_room_and_a_plus_enlarges_it() {
    let mut app = TestApp::playing("dual-board", DESKTOP);
    let left = app.place("Select Board 1: *");
    let right = app.place("Select Board 2: *");
    assert!(right.right() - left.left() > 0.95 * DESKTOP.x, "{left} {right}");
    // In pixels.
    let size_of_title = |app: &TestApp| {
        let found = app.harness.output().shapes.iter().find_map(|clipped| match &clipped.shape {
            egui::Shape::Text(text) if text.galley.text() == "Card 1 monitor" => {
                Some(text.galley.size().y)
            }
            _ => None,
        });
        found.expect("a title") * app.harness.ctx.zoom_factor()
    };
    let before = size_of_title(&app);
    app.click("A+");
    app.harness.set_size(DESKTOP / app.harness.ctx.zoom_factor());
    app.frames(4);
    assert!(size_of_title(&app) > before, "{before}");
}

#[test]
fn a_moved_board_stays_there_at_the_next_start() {
    let mut app = TestApp::new(&fixtures::dual_board());
    let mut storage = MemoryStorage::default();
    let left = app.place("Select Board 1: *");
    let right = app.place("Select Board 2: *");
    app.drag(left.center(), right.center());
    app.harness.state().save(&mut storage);
    let files = Folder::builtin("dual-board").expect("a scenario");
    let mut again = TestApp::playing_files(files, DESKTOP, Some(&storage));
    let is_swapped = |app: &TestApp| {
        app.place("Select Board 1: *").left() > app.place("Select Board 2: *").left()
    };
    assert!(is_swapped(&again));
    let other = Folder::builtin("counting").expect("a scenario");
    assert!(!is_swapped(&TestApp::playing_files(other, DESKTOP, Some(&storage))));
    again.choose("Arrange the map");
    assert!(!is_swapped(&again));
}

#[test]
fn cause_and_effect_are_visible_together() {
    for size in
        [vec2(970.0, 560.0), vec2(1280.0, 650.0), vec2(844.0, 720.0), PHONE, LAPTOP, DESKTOP]
    {
        let app = TestApp::sized(&fixtures::dual_board(), size);
        // The map ends at the hints, or above the tabs unless it is a tab itself.
        let lowest = app
            .place("Close the hints")
            .top()
            .min(app.find("Map").map_or(app.place("Topics").top(), |_| size.y));
        for part in ["Click sensor 2*", "Cut cable*", "Select Global display: *"] {
            assert!(app.place(part).bottom() <= lowest, "{part} at {size}");
        }
    }
}

#[test]
fn cards_show_what_is_retained_queued_and_subscribed() {
    let mut lab = SimLab::builtin("dual-board");
    lab.cut("bridge_to_broker1").click("card1_monitor", 1).click("card2_monitor", 4);
    let app = TestApp::new(&lab.snapshot());
    let painted = app.painted();
    for text in [
        "sensors/card1",
        "1 queued",
        "Cut, 2 queued",
        "Persistent session, subscribed to sensors/all",
    ] {
        assert!(painted.contains(&text), "{text} in {painted:?}");
    }
}

#[test]
fn the_map_shows_which_cables_are_in_use() {
    let system = fixtures::builtin_system("primary-backup");
    let mut world = World::with_fixed_latency(system, 1).expect("a valid system");
    world.run_until(Duration::from_secs(5));
    let mut app = TestApp::new(&world.snapshot());
    for cable in ["backup_to_primary", "Sensor", "Worker"] {
        app.expect(&[&format!("Select {cable}: Connected")]);
    }
    for node in ["primary", "sensor"] {
        world.execute(Command::Node { node: NodeName::new(node), action: Action::Kill });
    }
    world.run_until(Duration::from_secs(15));
    app.update(&world.snapshot());
    for cable in ["backup_to_primary", "Sensor"] {
        app.expect(&[&format!("Select {cable}: Down")]);
    }
    assert!(app.shows("Select Worker: Connected"), "to the backup");
}

#[test]
fn the_cluster_gets_more_and_fewer_nodes() {
    let system = fixtures::builtin_system("cluster");
    let mut world = World::with_fixed_latency(system, 1).expect("a valid system");
    world.run_until(Duration::from_secs(5));
    let mut app = TestApp::new(&world.snapshot());
    let shows_node = |app: &TestApp| app.shows("Select Node 4: has power");
    assert!(app.shows("3") && !shows_node(&app));
    // The two bridges between two nodes are one link, and one button cuts both.
    app.select("Node 1's broker");
    app.click("Cut the link to Node 2");
    let cut = |cable| Command::Cable { cable: CableName::new(cable), command: CableCommand::cut() };
    assert_eq!(app.take_commands(), [cut("node1_from_node2"), cut("node2_from_node1")]);

    app.click("Start Node 4");
    let power = |on| Command::Power { board: HostName::new("node4"), on };
    assert_eq!(app.take_commands(), [power(true)]);
    world.execute(power(true));
    world.run_until(Duration::from_secs(8));
    app.update(&world.snapshot());
    assert!(app.shows("4") && shows_node(&app));

    app.click("Stop Node 4");
    let stop = Command::Node { node: NodeName::new("node4"), action: Action::Stop };
    assert_eq!(app.take_commands(), [stop, power(false)]);
}

#[test]
fn clients_from_outside_have_a_row_on_the_map() {
    let mut snapshot = fixtures::dual_board();
    let mut app = TestApp::new(&snapshot);
    let rows =
        |app: &TestApp| app.names().iter().filter(|name| name.starts_with("Select ")).count();
    let before = rows(&app);
    // The bridge of board 2 is not a client from outside.
    let sessions = &mut broker_mut(&mut snapshot, 0).sessions;
    sessions.push(SessionView::connected("bridge_to_broker1".to_owned()));
    app.update(&snapshot);
    assert_eq!(rows(&app), before);
    let sessions = &mut broker_mut(&mut snapshot, 0).sessions;
    sessions.extend(["phone", "lamp"].map(|id| SessionView::connected(id.to_owned())));
    app.update(&snapshot);
    app.expect(&["Select phone: Connected", "Select lamp: Connected"]);
}

#[test]
fn no_window_size_causes_a_panic() {
    for snapshot in [fixtures::dual_board(), fixtures::counting()] {
        for size in [
            vec2(1.0, 1.0),
            vec2(320.0, 200.0),
            vec2(600.0, 700.0),
            vec2(808.0, 238.0),
            vec2(1300.0, 300.0),
        ] {
            TestApp::sized(&snapshot, size).expect(&["Menu"]);
        }
    }
}

#[test]
fn a_broker_that_cannot_save_says_why_on_its_card() {
    let mut snapshot = fixtures::dual_board();
    // The first disk is really full, and the second one has the fault.
    fixtures::broker_mut(&mut snapshot, 0).store_trouble = Some("the disk is full".to_owned());
    snapshot.hosts[1].disk = Some(twinboard_configuration::system::DiskFault::Full);
    let app = TestApp::new(&snapshot);
    app.expect(&[
        "Select Board 1's broker: The disk is full",
        "Select Board 2's broker: The disk is full",
    ]);
    let painted = app.painted();
    let count = painted.iter().filter(|text| **text == "The disk is full").count();
    assert_eq!(count, 2, "{painted:?}");
}
