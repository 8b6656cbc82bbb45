//! Tests of the monitors and the display together, on two perfect brokers with a perfect bridge.
//!
//! The model keeps what a broker with persistence keeps: retained messages, sessions and the queues
//! of the bridge. A seeded random generator chooses each next step, so that unexpected orders are
//! tested too. Every retained publication is checked.
//!
//! The monitors are the programs card 1, with sensors 1 to 3, and card 2, with sensors 4 to 6. A
//! click switches a sensor between OK and KO. Each test kills and starts parts, and `check` then
//! asserts that no acknowledged click is lost. `run` delivers all messages, and `run_some` only a
//! few, so that the next action meets messages on their way. `sample::of` keeps only some of the
//! cases, unless `TWINBOARD_FULL` is set.

mod hazards;
mod model;

use super::SensorName;
use crate::testing::sample;
use model::{Part, World};

const PARTS: [Part; 6] =
    [Part::Card1, Part::Card2, Part::Display, Part::Broker1, Part::Broker2, Part::Bridge];

/// Every sequence of `length` parts.
fn sequences(length: usize) -> Vec<Vec<Part>> {
    if length == 0 {
        return vec![Vec::new()];
    }
    let longer = |shorter: Vec<Part>| {
        PARTS.map(|part| shorter.iter().copied().chain([part]).collect::<Vec<_>>())
    };
    sequences(length - 1).into_iter().flat_map(longer).collect()
}

/// A world in which all parts run and sensors 1 and 4 are KO.
fn running(seed: u64) -> World {
    let mut world = World::new(seed);
    for part in PARTS {
        world.start(part);
    }
    world.run();
    world.click(SensorName::from(1));
    world.click(SensorName::from(4));
    world.run();
    world.check();
    world
}

#[test]
fn successive_restarts() {
    for sequence in sequences(2).into_iter().chain(sample::of(sequences(3))) {
        let mut world = running(1);
        for (turn, part) in (1..).zip(&sequence) {
            world.kill(*part);
            world.run();
            // One sensor of each card is clicked while the part is down.
            world.click(SensorName::from(turn));
            world.click(SensorName::from(turn + 3));
            world.run();
            world.start(*part);
            world.run();
            world.check();
        }
    }
}

#[test]
fn overlapping_restarts() {
    for (number, sequence) in sample::of((0..).zip(sequences(2).into_iter().chain(sequences(3)))) {
        for seed in 0..8 {
            let mut world = running(1_000 * number + seed);
            let clicked = SensorName::from(1 + u8::try_from(seed % 6).expect("below six"));
            for part in &sequence {
                world.kill(*part);
                world.run_some();
            }
            world.click(clicked.clone());
            world.run_some();
            let mut starts = sequence.clone();
            if seed % 2 == 1 {
                starts.reverse();
            }
            for part in starts {
                world.start(part);
                world.run_some();
                // This is a sensor of the other card.
                world.click(SensorName::from(7 - clicked.number().expect("a number")));
            }
            world.run();
            world.check();
        }
    }
}

#[test]
fn programs_are_killed_while_they_restore() {
    for seed in sample::of(0..400) {
        let mut world = running(seed);
        for turn in 0..6 {
            let part =
                [Part::Card1, Part::Card2, Part::Display][(turn + usize::from(seed % 2 == 1)) % 3];
            for _ in 0..=seed % 3 {
                world.kill(part);
                world.start(part);
                world.run_some();
            }
        }
        world.run();
        world.check();
    }
}

#[test]
fn the_whole_application_restarts_in_every_order() {
    /// All permutations of `rest`.
    fn orders(rest: &[Part]) -> Vec<Vec<Part>> {
        if rest.is_empty() {
            return vec![Vec::new()];
        }
        let with_first = |first: &Part| {
            let others: Vec<_> = rest.iter().copied().filter(|part| part != first).collect();
            let join = |mut order: Vec<Part>| {
                order.insert(0, *first);
                order
            };
            orders(&others).into_iter().map(join).collect::<Vec<_>>()
        };
        rest.iter().flat_map(with_first).collect()
    }
    for (seed, order) in sample::of((0..).zip(orders(&PARTS))) {
        let mut world = running(seed);
        world.click(SensorName::from(2));
        world.run_some();
        for part in PARTS {
            world.kill(part);
        }
        for part in order {
            world.start(part);
            if seed % 3 == 0 {
                world.run();
            } else {
                world.run_some();
            }
        }
        world.run();
        world.check();
    }
}
