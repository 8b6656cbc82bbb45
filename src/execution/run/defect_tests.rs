//! Mutation tests for the verdict. It must find each planted [`Defect`] in a simulated run, and
//! nothing without a defect.

use std::time::Duration;

use strum::IntoEnumIterator;
use twinboard_configuration::conf::scenario::BreachKind;
use twinboard_configuration::system::{Action, CableName, Command, NodeName};
use twinboard_messaging::cable::fault::Delay;
use twinboard_messaging::cable::{CableCommand, Fault};
use twinboard_messaging::defect::{Defect, plant};

use super::explore::{attempt, schedule};
use crate::testing::sample;
use crate::verdict::Breach;
use crate::world::fixtures::builtin_system;
use crate::world::sim::World;
use crate::world::sim::storm_tests::{Scene, counting_alone, foreign_word, forgetful, storm};

const SEEDS: u64 = 40;

/// The run in which a defect shows. The scenes that are not defined below are described in
/// `storm_tests`; `storm` is the general one.
fn scene(defect: Defect) -> Scene {
    match defect {
        Defect::BridgeStaysUnsubscribed | Defect::BridgeDropsInFlight | Defect::SubscribesOnce => {
            forgetful
        }
        // In the storm, this defect makes a very long run.
        Defect::ReusesIds if !sample::is_full() => dual_board,
        Defect::PublishesDefaults => dual_board,
        Defect::SkipsUnchangedState => foreign_word,
        Defect::CountsUnacknowledged => counting_alone,
        Defect::PassesOnToPeers | Defect::ForgetsDeletions | Defect::BalancerKeepsDead => {
            redundant_tree
        }
        Defect::AcksBeforeStandby => takeover,
        Defect::TakesOverWithoutState => late_standby,
        _ => storm,
    }
}

/// Random clicks and failures in the scenario `dual-board`, which has two bridged brokers.
fn dual_board(seed: u64) -> Vec<Breach> {
    let system = builtin_system("dual-board");
    attempt(&system, seed, schedule(&system, seed)).verdict.breaches.clone()
}

/// Random failures in the scenario `redundant-tree`. If it does not recover, that counts as a
/// breach.
fn redundant_tree(seed: u64) -> Vec<Breach> {
    let system = builtin_system("redundant-tree");
    // In one of these schedules, an old message comes after a deletion.
    let seed = seed + 60;
    let attempt = attempt(&system, seed, schedule(&system, seed));
    let unsettled = attempt.unsettled.map(|description| Breach {
        kind: BreachKind::Shows,
        description,
        entries: Vec::new(),
    });
    attempt.verdict.breaches.iter().cloned().chain(unsettled).collect()
}

/// Runs the scenario with a standby, and carries out commands at their times in milliseconds.
fn with_standby(seed: u64, commands: impl IntoIterator<Item = (u64, Command)>) -> Vec<Breach> {
    let mut world =
        World::new(builtin_system("primary-backup"), seed).expect("it can be simulated");
    for (at_ms, command) in commands {
        world.run_until(Duration::from_millis(at_ms));
        world.execute(command);
    }
    world.run_until(Duration::from_secs(40));
    world.execute(Command::Judge);
    world.verdict().breaches.clone()
}

fn act(node: &str, action: Action) -> Command {
    Command::Node { node: NodeName::new(node), action }
}

/// The primary dies while the link to its standby is slow.
fn takeover(seed: u64) -> Vec<Breach> {
    let delay = Delay { ms: 80, ..Delay::default() };
    let cable = CableName::new("backup_to_primary");
    let slow = Command::Cable { cable, command: CableCommand::Set(Fault::both(delay)) };
    with_standby(seed, [(4_000, slow), (6_000 + 7 * seed, act("primary", Action::Kill))])
}

/// The standby comes back when the primary has just died.
fn late_standby(seed: u64) -> Vec<Breach> {
    let commands = [
        (4_000, act("backup", Action::Kill)),
        (4_500, act("worker", Action::Stop)),
        (8_000, act("primary", Action::Kill)),
        (8_100, act("backup", Action::Start)),
        (20_000, act("primary", Action::Start)),
        (25_000, act("worker", Action::Start)),
    ];
    with_standby(seed, commands)
}

#[test]
#[cfg_attr(not(debug_assertions), ignore = "an optimized build has no defects")]
fn every_defect_is_found() {
    let mut missed = Vec::new();
    for defect in Defect::iter() {
        let _planted = plant(defect);
        // Few seeds show these defects, so the search begins at one that does.
        let first = match defect {
            Defect::AcksBeforeStandby => 37,
            Defect::ForgetsDeletions => 18,
            Defect::PublishesDefaults => 7,
            Defect::BridgeResendsRetained => 5,
            Defect::WillAfterDisconnect | Defect::BridgeDropsDeletes => 2,
            Defect::ResendsAfterRelease
            | Defect::ForgetsRelease
            | Defect::IgnoresDelete
            | Defect::IgnoresReceiveMaximum => 1,
            _ => 0,
        };
        let found = (first..SEEDS)
            .chain(0..first)
            .find_map(|seed| Some((seed, scene(defect)(seed).into_iter().next()?)));
        let Some((seed, breach)) = found else {
            missed.push(defect);
            continue;
        };
        println!("{defect:?}: seed {seed}: {}: {}", breach.kind.name(), breach.description);
    }
    assert!(missed.is_empty(), "not found: {missed:?}");
}

#[test]
fn without_a_defect_nothing_is_found() {
    for scene in
        [storm, forgetful, foreign_word, counting_alone, takeover, late_standby] as [Scene; 6]
    {
        for seed in sample::of(0..SEEDS) {
            let found: Vec<_> = scene(seed).into_iter().map(|breach| breach.description).collect();
            assert!(found.is_empty(), "seed {seed}: {found:#?}");
        }
    }
}
