//! Mutation tests for the search with random schedules, which must find each planted [`Defect`]
//! within a few seeds.
//!
//! The scenarios' programs do not use wills, clean sessions and MQTT 5; the tests of `world::sim`
//! cover these.

use std::sync::Arc;

use twinboard_configuration::conf::builtin;
use twinboard_configuration::files::folder::Folder;
use twinboard_configuration::system::System;
use twinboard_messaging::defect::{Defect, plant};

use super::{attempt, schedule};
use crate::testing::sample;
use crate::world::fixtures::builtin_system;

/// A defect, and in which scenario it is found within how many seeds. The scenario is built in, or one of [`FIXTURES`].
const FOUND: [(Defect, &str, u64); 31] = [
    (Defect::AcksBeforeCommit, "dual-board", 4),
    (Defect::ForgetsInbound, "dual-board", 1),
    (Defect::SkipsStoringInbound, "dual-board", 29),
    (Defect::ResendsWithoutDup, "dual-board", 1),
    (Defect::MarksFirstAsRepeat, "dual-board", 1),
    (Defect::ResendsAfterRelease, "dual-board", 1),
    (Defect::ForgetsRelease, "dual-board", 1),
    (Defect::ResendsInDisorder, "counting", 3),
    (Defect::ReusesIds, "dual-board", 1),
    (Defect::DropsOldest, "short-queues", 31),
    (Defect::RefusesSilently, "short-queues", 31),
    (Defect::LowersQos, "dual-board", 1),
    (Defect::KeepsRetainFlag, "dual-board", 1),
    (Defect::LosesRetainFlag, "dual-board", 1),
    (Defect::OmitsSubackReason, "dual-board", 1),
    (Defect::ForgetsSubscriptions, "dual-board", 1),
    (Defect::KeepsStaleRetained, "dual-board", 1),
    (Defect::SkipsStoringRetained, "dual-board", 1),
    (Defect::IgnoresDelete, "short-queues", 1),
    (Defect::BridgeDropsDeletes, "short-queues", 5),
    (Defect::BridgeEchoes, "short-queues", 1),
    (Defect::BridgeResendsRetained, "dual-board", 1),
    (Defect::BridgeCapsQos, "dual-board", 1),
    (Defect::DiskLosesDeliveryState, "dual-board", 9),
    (Defect::PublishesDefaults, "dual-board", 8),
    (Defect::SkipsUnchangedState, "foreign-message", 9),
    (Defect::SubscribesOnce, "short-queues", 22),
    (Defect::CountsUnacknowledged, "counting", 1),
    (Defect::PassesOnToPeers, "redundant-tree", 1),
    (Defect::ForgetsDeletions, "redundant-tree", 79),
    (Defect::BalancerKeepsDead, "redundant-tree", 1),
];

/// The scenarios in `tests/fixtures`.
const FIXTURES: [&str; 2] = ["short-queues", "foreign-message"];

fn fixture(name: &str) -> Arc<System> {
    let path = crate::testing::in_repository(&format!("tests/fixtures/{name}"));
    let opened = Folder::read(&path).expect("a folder").open("lab").expect("a valid scenario");
    Arc::new(System::build(name, opened).expect("a valid system"))
}

fn fails(system: &Arc<System>, seed: u64) -> bool {
    !attempt(system, seed, schedule(system, seed)).failures(&system.breaches).is_empty()
}

#[test]
#[cfg_attr(not(debug_assertions), ignore = "an optimized build has no defects")]
fn each_defect_is_found_within_its_seeds() {
    let systems = builtin::NAMES.iter().map(|name| (*name, builtin_system(name)));
    let systems: Vec<_> = systems.chain(FIXTURES.map(|name| (name, fixture(name)))).collect();
    for (defect, scenario, within) in FOUND {
        let _planted = plant(defect);
        let (_, system) =
            systems.iter().find(|(name, _)| *name == scenario).expect("a known scenario");
        // Mostly, the last seed is the one that finds it.
        let seed = (0..within).rev().find(|seed| fails(system, *seed));
        println!("{defect:?} in {scenario}: seed {seed:?}");
        assert!(seed.is_some(), "{defect:?} is not found in {within} seeds of {scenario}");
    }
}

#[test]
fn without_a_defect_no_schedule_fails() {
    for name in FIXTURES {
        let system = fixture(name);
        assert_eq!(sample::of(0..30).find(|seed| fails(&system, *seed)), None, "{name}");
    }
}
