//! A live world leaves no threads or open files behind, also when its boards lose their power.

use super::{alone, counts, wait_until_at_most};
use crate::common::world::{CARD1, DISPLAY, World, board, bridge, dual_board, program};
use twinboard_configuration::system::{Command, HostName};

const ROUNDS: usize = 20;

fn run_world(rounds: usize) {
    let data = tempfile::tempdir().expect("a folder");
    let mut world = World::start(dual_board(), data.path());
    let running = counts();
    for round in 0..rounds {
        let name = ["board1", "board2"][round % 2];
        world.execute_ok(Command::Power { board: HostName::new(name), on: false });
        assert!(!board(world.snapshot(), name).power);
        world.execute_ok(Command::Power { board: HostName::new(name), on: true });
        world.wait_until_agreed();
        // tokio's threads for blocking calls end only after seconds without a call.
        wait_until_at_most((running.0, running.1 + 2), &format!("round {round}"));
    }
    world.set(CARD1, 1, false);
    world.wait_until_shows(DISPLAY, 1, false);
    assert!(
        bridge(world.snapshot()).queued <= 1 && program(world.snapshot(), DISPLAY).state.restored
    );
    world.end();
}

#[test]
fn a_live_world_leaves_no_threads_or_files() {
    alone(|| {
        // The first world creates what exists once in a process.
        run_world(0);
        let before = counts();
        run_world(ROUNDS);
        wait_until_at_most(before, "after the end");
    });
}
