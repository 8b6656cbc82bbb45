//! A sample of the dual board's switches on real brokers. The whole table runs in simulated time,
//! among the tests of the windows.

use std::sync::Arc;

use twinboard_configuration::conf::node_switch::NodeSwitch::{
    self, Disk, PersistentSession, Retain,
};
use twinboard_configuration::files::folder::Folder;
use twinboard_configuration::system::{Action, CableName, Command, HostName, NodeName, System};
use twinboard_execution::verdict::account::Outcome;
use twinboard_execution::world::Snapshot;
use twinboard_execution::world::reading::lost_states::{LossReason, lost_states};
use twinboard_execution::world::reading::recovery::{Recovery, last_start};
use twinboard_messaging::cable::CableCommand;

use crate::common::world::{BRIDGE, CARD1, DISPLAY, World, dual_board_on, sensor};
use crate::rumqttd::{CARD2, at_rest};

fn check_switches(engine: &str) {
    let data = tempfile::tempdir().expect("a folder");
    let mut world = World::start(dual_board_on(&[engine]), data.path());
    let mut files = Folder::builtin("dual-board").expect("it is built in");
    let states =
        |world: &World| [1, 2, 3, 4, 5, 6].map(|it| sensor(world.snapshot(), DISPLAY, it).state);
    let mut switch = |world: &mut World, node, switch: NodeSwitch| {
        world.wait_until_agreed();
        let before = states(world);
        files.set_switch(node, switch).expect("an edit");
        let opened = files.open_with("lab", &[engine.parse().expect("an engine")]).expect("valid");
        let system = System::build("dual-board", opened).expect("a system");
        at_rest(world, Command::ChangeSystem(Arc::new(system), Arc::new(files.clone())));
        world.wait_until_agreed();
        assert_eq!(states(world), before, "{switch:?}");
    };
    let on_card2 = |action| Command::Node { node: NodeName::new(CARD2), action };
    let wait_for_loss = |world: &mut World, reason: LossReason| {
        world.wait_until("the KO of sensor 5 is lost", |snapshot| {
            lost_states(snapshot).iter().any(|it| it.sensor == 5.into() && it.reason == reason)
        });
    };

    switch(&mut world, CARD2, Retain(false));
    world.set(CARD2, 5, false);
    switch(&mut world, CARD2, PersistentSession(false));
    at_rest(&mut world, on_card2(Action::Stop));
    world.set(CARD1, 1, false);
    world.set(CARD1, 2, false);
    at_rest(&mut world, on_card2(Action::Start));
    wait_for_loss(&mut world, LossReason::NotRetained);
    world.wait_until_shows(DISPLAY, 2, false);
    world.wait_until("the first click is missed", |it| it.lab.account.count(Outcome::Missed) == 1);
    switch(&mut world, CARD2, Retain(true));

    // Board 1 retains an old KO, which its bridge must not bring to the display.
    switch(&mut world, CARD1, Retain(false));
    world.set(CARD1, 1, true);
    for (board, is_on) in [("board2", false), ("board2", true), ("board1", false), ("board1", true)]
    {
        switch(&mut world, board, Disk(is_on));
    }
    switch(&mut world, CARD1, Retain(true));

    let board = HostName::new("board2");
    let power = |on| Command::Power { board: board.clone(), on };
    world.set(CARD2, 5, false);
    switch(&mut world, "board2", Disk(false));
    world.execute_ok(Command::Judge);
    assert!(world.snapshot().verdict.is_kept(), "{:#?}", world.snapshot().verdict);
    at_rest(&mut world, power(false));
    world.execute_ok(power(true));
    wait_for_loss(&mut world, LossReason::NoPersistence(board.clone()));

    // The old file has the KO, and must not come back, even if no program corrects it.
    world.wait_until_agreed();
    at_rest(&mut world, power(false));
    let original = Folder::builtin("dual-board").expect("it is built in");
    world.execute_ok(Command::ChangeSystem(Arc::new(dual_board_on(&[engine])), Arc::new(original)));
    world.execute_ok(power(true));
    world.wait_until_agreed();
    assert_eq!(sensor(world.snapshot(), CARD2, 5).state, Some(true));
    assert!(data.path().join("dual-board/erased").read_dir().expect("archives").count() > 0);
    world.end();
}

#[test]
fn a_sensor_that_changes_by_itself_goes_on_after_a_switch() {
    let data = tempfile::tempdir().expect("a folder");
    let mut world = World::start(dual_board_on(&["native"]), data.path());
    world.wait_until_agreed();
    let mut files = Folder::builtin("dual-board").expect("it is built in");
    files.write_preset_sensors().expect("written");
    files.set_sensor_key(CARD1, 0, "every", "0.1").expect("set");
    let changes = |it: &Snapshot| it.lab.history.sensor(&NodeName::new(CARD1), &1.into()).clone();
    for is_on in [false, true] {
        files.set_switch(DISPLAY, PersistentSession(is_on)).expect("an edit");
        let system = System::build("dual-board", files.open("lab").expect("valid"));
        let system = Arc::new(system.expect("a system"));
        world.execute_ok(Command::ChangeSystem(system, Arc::new(files.clone())));
        let edit = world.snapshot().lab.history.last_edit;
        world.wait_until("it changes again", |snapshot| {
            changes(snapshot).iter().filter(|change| change.number > edit).count() > 2
        });
    }
    world.end();
}

#[test]
fn on_twinboards_broker() {
    check_switches("native");
}

#[test]
fn on_rumqttd() {
    check_switches("rumqttd");
}

#[test]
#[ignore = "needs mosquitto"]
fn on_mosquitto() {
    check_switches("mosquitto");
}

#[test]
fn a_state_comes_from_the_disk_even_if_it_was_also_queued_for_the_bridge() {
    for engine in ["native", "rumqttd"] {
        let data = tempfile::tempdir().expect("a folder");
        let mut world = World::start(dual_board_on(&[engine]), data.path());
        at_rest(
            &mut world,
            Command::Cable { cable: CableName::new(BRIDGE), command: CableCommand::cut() },
        );
        world.set(CARD2, 5, false);
        world.end();
        let mut world = World::start(dual_board_on(&[engine]), data.path());
        world.execute_ok(Command::Judge);
        let snapshot = world.snapshot();
        let recovery = Recovery::new(snapshot, last_start(snapshot).expect("a start"));
        let from_disks = recovery.tiles().filter(|tile| tile.is_own() && tile.is_from_disk());
        assert_eq!(from_disks.count(), 6, "{engine}: {recovery:#?}");
        world.end();
    }
}
