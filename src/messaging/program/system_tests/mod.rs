//! Tests the monitors and the display of the dual board together, in the [`model`].
//!
//! Each test kills and starts parts, and then checks that no acknowledged click is lost. `run_some`
//! delivers only a few messages, so that the next action meets others on their way.

mod hazards;
mod model;

use super::SensorName;
use crate::testing::sample;
use model::{Model, Part};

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

/// A model in which all parts run and sensors 1 and 4 are KO.
fn running(seed: u64) -> Model {
    let mut model = Model::new(seed);
    for part in PARTS {
        model.start(part);
    }
    model.run();
    model.click(SensorName::from(1));
    model.click(SensorName::from(4));
    model.run();
    model.check();
    model
}

#[test]
fn successive_restarts() {
    for sequence in sequences(2).into_iter().chain(sample::of(sequences(3))) {
        let mut model = running(1);
        for (turn, part) in (1..).zip(&sequence) {
            model.kill(*part);
            model.run();
            // One sensor of each card is clicked while the part is down.
            model.click(SensorName::from(turn));
            model.click(SensorName::from(turn + 3));
            model.run();
            model.start(*part);
            model.run();
            model.check();
        }
    }
}

#[test]
fn overlapping_restarts() {
    for (number, sequence) in sample::of((0..).zip(sequences(2).into_iter().chain(sequences(3)))) {
        for seed in 0..8 {
            let mut model = running(1_000 * number + seed);
            let clicked = SensorName::from(1 + u8::try_from(seed % 6).expect("below six"));
            for part in &sequence {
                model.kill(*part);
                model.run_some();
            }
            model.click(clicked.clone());
            model.run_some();
            let mut starts = sequence.clone();
            if seed % 2 == 1 {
                starts.reverse();
            }
            for part in starts {
                model.start(part);
                model.run_some();
                // This is a sensor of the other card.
                model.click(SensorName::from(7 - clicked.number().expect("a number")));
            }
            model.run();
            model.check();
        }
    }
}

#[test]
fn programs_are_killed_while_they_restore() {
    for seed in sample::of(0..400) {
        let mut model = running(seed);
        for turn in 0..6 {
            let part =
                [Part::Card1, Part::Card2, Part::Display][(turn + usize::from(seed % 2 == 1)) % 3];
            for _ in 0..=seed % 3 {
                model.kill(part);
                model.start(part);
                model.run_some();
            }
        }
        model.run();
        model.check();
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
        let mut model = running(seed);
        model.click(SensorName::from(2));
        model.run_some();
        for part in PARTS {
            model.kill(part);
        }
        for part in order {
            model.start(part);
            if seed % 3 == 0 {
                model.run();
            } else {
                model.run_some();
            }
        }
        model.run();
        model.check();
    }
}
