//! The teacher's table: each QoS of a bridge's rule, with each kind of session, under each failure.
//! What the Lab says is compared with what the subscribing programs have really got.

pub(super) mod cell;
mod guests;
pub(super) mod other_engines;
mod screen;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bytes::Bytes;
use twinboard_configuration::system::{NodeName, System};
use twinboard_execution::world::sim::witness::{Handed, Sighting};
use twinboard_messaging::mqtt::{Packet, Topic};
use twinboard_messaging::program::fence::is_internal;

use self::cell::{Cell, Example};
use self::screen::Received;
use super::SimLab;
use crate::testing::sample;

/// Compares what clients have published with what the libraries have given to their programs. In
/// both systems, each topic is meant to reach all its subscribers.
fn truth(system: &System, sightings: &[Sighting]) -> BTreeMap<NodeName, Received> {
    let mut truth = BTreeMap::new();
    for (_, name, program) in system.programs().filter(|(.., it)| it.setup.is_built_in()) {
        let facts = &program.setup.facts;
        // How often each content was published, was got live, and was got for a SUBSCRIBE.
        let mut counts: BTreeMap<(&Topic, &Bytes), [u64; 3]> = BTreeMap::new();
        let mut seen = BTreeSet::new();
        for sighting in sightings {
            match sighting {
                Sighting::Handed(Handed { from: None, packet: Packet::Publish(sent), .. })
                    if facts.subscribes.iter().any(|(filter, _)| filter.matches(&sent.topic)) =>
                {
                    let is_new = seen.insert((sent.packet_id, &sent.payload)) || !sent.dup;
                    counts.entry((&sent.topic, &sent.payload)).or_default()[0] += u64::from(is_new);
                }
                Sighting::Got { client, topic, payload, retain }
                    if *client == facts.session.client_id =>
                {
                    counts.entry((topic, payload)).or_default()[1 + usize::from(*retain)] += 1;
                }
                _ => {}
            }
        }
        counts.retain(|(topic, _), _| !is_internal(topic));
        let mut received = Received::default();
        for [published, live, copies] in counts.into_values() {
            received.missed += published.saturating_sub(live + copies.min(1));
            received.extra += live.saturating_sub(published);
        }
        truth.insert(name.clone(), received);
    }
    truth
}

/// Plays a cell in simulated time, and returns what is false or untold at its end.
fn play(cell: Cell) -> Vec<String> {
    let mut lab = SimLab::of(&cell.folder());
    lab.0.take_sightings();
    for command in cell.commands() {
        lab.execute(command);
    }
    let snapshot = lab.wait(Duration::from_secs(8)).snapshot();
    let truth = truth(&snapshot.system, &lab.0.take_sightings());
    screen::faults(cell, snapshot, &truth)
}

fn assert_all_true(cells: impl Iterator<Item = Cell>, play: impl Fn(Cell) -> Vec<String>) {
    let results: Vec<_> = cells.map(|cell| (cell, play(cell))).collect();
    let failed = results.iter().filter(|(_, faults)| !faults.is_empty());
    let failed: Vec<_> = failed.map(|(cell, faults)| format!("{cell:?}: {faults:?}")).collect();
    let (count, all) = (failed.len(), results.len());
    assert!(all > 0 && count == 0, "{count} of {all} cells fail:\n{}", failed.join("\n"));
}

#[test]
fn each_miss_and_duplicate_of_the_dual_board_is_told() {
    assert_all_true(sample::of(Cell::all(Example::DualBoard)), play);
}

#[test]
fn each_miss_and_duplicate_of_counting_is_told() {
    assert_all_true(sample::of(Cell::all(Example::Counting)), play);
}
