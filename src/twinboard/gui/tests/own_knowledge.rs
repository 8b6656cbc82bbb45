//! Tests that a program's window beside the Lab shows what it would show with `--program`. Two real
//! labs get the same commands. In one of them, the program runs apart, in a world of its own.

use std::time::Instant;

use ::time::UtcOffset;
use twinboard_configuration::system::System;
use twinboard_execution::world::RunningWorld;
use twinboard_execution::world::live::data::Data;
use twinboard_execution::world::live::{self, Options};
use twinboard_execution::world::reading::truth;
use twinboard_messaging::broker::Address;

use super::switch_table::{CARD1, CARD2, DISPLAY, tiles};
use super::table::other_engines;
use super::*;

/// A running world with its newest snapshot.
struct Running {
    world: RunningWorld,
    snapshot: Arc<Snapshot>,
    _data: tempfile::TempDir,
}

impl Running {
    fn new(start: impl FnOnce(&std::path::Path) -> RunningWorld) -> Self {
        let data = tempfile::tempdir().expect("a folder");
        let world = start(data.path());
        let snapshot = world.snapshots.recv().expect("a first snapshot");
        Self { world, snapshot, _data: data }
    }

    fn lab() -> Self {
        let folder = Folder::builtin("dual-board").expect("built in");
        let mut lab = Self::new(|data| other_engines::start(folder, "native", data));
        lab.wait_until("the start", |snapshot| tiles(snapshot, DISPLAY) == "OOOOOO");
        lab
    }

    /// Stops the lab's own program of this name on board 2, and starts it as `--program` does.
    fn program_apart(&mut self, name: &str) -> Self {
        self.send(Command::Node { node: program(name), action: Action::Stop });
        let (_, broker) = self.snapshot.brokers().nth(1).expect("two brokers");
        let address = Address { host: "127.0.0.1".to_owned(), port: broker.port };
        let files = Folder::builtin("dual-board").expect("built in").open("host").expect("valid");
        let system = System::of_one_program("apart", files, &program(name), Some(address));
        let mut apart = Self::new(|data| {
            let data = Data::new(Some(data), "apart").expect("a root is given");
            let options = Options::new(data, std::path::PathBuf::new(), UtcOffset::UTC);
            live::start(system.expect("a program"), options).expect("threads")
        });
        apart.wait_until("its restore", |snapshot| tiles(snapshot, name) == "OOOOOO");
        apart
    }

    fn send(&mut self, command: Command) {
        let before = self.snapshot.commands_done;
        self.world.requests.send(command.into()).expect("the world runs");
        self.wait_until("a command", |snapshot| snapshot.commands_done > before);
    }

    #[track_caller]
    fn wait_until(&mut self, what: &str, mut holds: impl FnMut(&Snapshot) -> bool) {
        let deadline = Instant::now() + Duration::from_mins(1);
        while !holds(&self.snapshot) {
            let next = self.world.snapshots.recv_deadline(deadline);
            self.snapshot = next.unwrap_or_else(|_| panic!("this did not happen: {what}"));
        }
    }
}

/// All that the window of a program says and paints, without the times of day.
fn window(snapshot: &Snapshot, name: &str) -> String {
    let app = TestApp::window(snapshot, name, vec2(640.0, 380.0));
    let all = format!("{:?} {:?}", app.names(), app.painted());
    let is_time = |word: &&str| word.matches(':').count() == 2;
    let words = all.split([' ', '"', ',']).filter(|word| !word.is_empty() && !is_time(word));
    words.collect::<Vec<_>>().join(" ")
}

fn click(name: &str, sensor: u8) -> Command {
    Command::Toggle { program: program(name), sensor: sensor.into() }
}

/// After the `fault` and a click on sensor 1, the Lab knows that the tile of the program `name` is
/// wrong. Both windows of that program must be the same, and say `expected`.
fn compare(name: &str, fault: &Command, expected: &str) {
    let [mut lab, mut other_lab] = [Running::lab(), Running::lab()];
    let mut apart = other_lab.program_apart(name);
    // These clicks replace all states of the start, whose origins depend on the timing.
    for sensor in (1..=6).rev() {
        let owner = if sensor <= 3 { CARD1 } else { CARD2 };
        let states = format!("{:K<6}", "O".repeat(usize::from(sensor) - 1));
        lab.send(click(owner, sensor));
        if owner == name { &mut apart } else { &mut other_lab }.send(click(owner, sensor));
        for world in [&mut lab, &mut apart] {
            world.wait_until(&states, |snapshot| {
                let (_, view) = snapshot.program(&program(name)).expect("a program");
                tiles(snapshot, name) == states && view.state.sensors().all(|it| !it.unsent)
            });
        }
    }
    for world in [&mut lab, &mut other_lab] {
        world.send(fault.clone());
        world.send(click(CARD1, 1));
    }
    lab.wait_until("a wrong tile", |snapshot| {
        truth::tiles(snapshot)
            .iter()
            .any(|tile| tile.is_wrong() && tile.viewer.name.as_str() == name)
    });
    apart.wait_until(expected, |snapshot| window(snapshot, name).contains(expected));
    lab.wait_until(expected, |snapshot| window(snapshot, name).contains(expected));
    assert_eq!(window(&lab.snapshot, name), window(&apart.snapshot, name));
    for running in [apart, lab, other_lab] {
        running.world.end();
    }
}

#[test]
fn at_a_cut_both_know_only_that_the_bridge_is_down() {
    let cut =
        Command::Cable { cable: CableName::new("bridge_to_broker1"), command: CableCommand::cut() };
    for name in [CARD2, DISPLAY] {
        compare(name, &cut, "may be out of date because the bridge is down");
    }
}

#[test]
fn neither_display_notices_that_the_card_2_monitor_is_stopped() {
    let stop = Command::Node { node: program(CARD2), action: Action::Stop };
    compare(DISPLAY, &stop, "Sensor 1: KO arrived live Sensor 2");
}

#[test]
fn neither_notices_a_frozen_broker_before_its_keep_alive_ends() {
    let freeze = Command::Node { node: program("board2"), action: Action::Freeze };
    for name in [CARD2, DISPLAY] {
        compare(name, &freeze, "Sensor 1: KO arrived live Sensor 2");
    }
}
