//! Checks the search for failing runs. Random schedules must not break the built-in scenarios, a
//! shrunk schedule must need each of its steps, and no result may depend on the number of threads.

use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use twinboard_configuration::conf::scenario::{FailureKind, Step};
use twinboard_configuration::system::System;

use super::exhaustive::Exhaustive;
use super::search::{Options, Search, SearchReport};
use super::{Attempt, attempt_unless, schedule, shrink};
use crate::testing::sample;
use crate::world::fixtures::builtin_system;

/// Runs `steps` to their end and judges what came of them.
pub(crate) fn attempt(system: &Arc<System>, seed: u64, steps: Vec<Step>) -> Attempt {
    attempt_unless(&AtomicBool::new(false), system, seed, steps).expect("nothing ends it early")
}

/// Runs the schedule of each seed, until one fails.
fn search(system: &Arc<System>, seeds: Range<u64>, threads: usize) -> SearchReport {
    let continue_after_failure = false;
    let must_end = Arc::default();
    let options = Options { threads, continue_after_failure, max_failures: 1, must_end };
    let mut search = Search::new(Arc::clone(system), seeds, options);
    while search.advance() {}
    search.found
}

#[test]
fn a_schedule_depends_on_its_seed() {
    let system = builtin_system("dual-board");
    assert_eq!(schedule(&system, 7), schedule(&system, 7));
    assert_ne!(schedule(&system, 7), schedule(&system, 8));
    let steps = schedule(&system, 7);
    assert!(steps.is_sorted_by_key(|step| step.at));
}

#[test]
fn built_in_scenarios_keep_their_promises() {
    for name in ["dual-board", "counting"] {
        let system = builtin_system(name);
        let found = search(&system, 0..sample::count(40).into(), 2);
        let details = found.first_failures.iter().map(|attempt| {
            let steps: Vec<_> =
                attempt.steps.iter().map(|step| format!("{:?} {}", step.at, step.action)).collect();
            (attempt.seed, attempt.unsettled.clone(), attempt.verdict.breaches.clone(), steps)
        });
        assert_eq!(found.failed, 0, "{name}: {:#?}", details.collect::<Vec<_>>());
    }
}

#[test]
fn the_smallest_schedule_needs_each_of_its_steps() {
    // TCP never drops a packet on a living connection, and MQTT relies on that.
    let mut system = Arc::unwrap_or_clone(builtin_system("dual-board"));
    system.explore_limits.may = vec![FailureKind::Drop, FailureKind::Kill];
    let system = Arc::new(system);
    // The first failure is soon after seed 160.
    let first = if sample::is_full() { 0 } else { 160 };
    let find = |threads| {
        search(&system, first..5_000, threads)
            .first_failures
            .pop()
            .expect("a run that breaks a promise")
    };
    let found = find(1);
    let same = find(2);
    assert_eq!((found.seed, &found.steps), (same.seed, &same.steps), "the lowest seed that fails");
    let smallest = shrink::shrink(&system, &found, &AtomicBool::new(false), |_| {});
    assert!(smallest.steps.len() <= found.steps.len());
    let failures = |steps| attempt(&system, found.seed, steps).failures(&[]);
    let expected = failures(smallest.steps.clone());
    assert!(expected.iter().any(|failure| found.failures(&[]).contains(failure)), "{expected:?}");
    for index in 0..smallest.steps.len() {
        let mut steps = smallest.steps.clone();
        let removed = steps.remove(index);
        let remaining = failures(steps);
        assert!(
            !remaining.iter().any(|failure| expected.contains(failure)),
            "without {}",
            removed.action
        );
    }
}

/// Tries every order of the next six deliveries, with one thread and with two.
#[test]
fn every_order_and_cut_after_a_user_action() {
    let system = builtin_system("dual-board");
    let visit = |threads| {
        let search = Exhaustive::new(Arc::clone(&system), 6, 0, threads);
        let mut search = search.expect("a script with a command");
        while search.advance() {}
        search.visited
    };
    let one = visit(1);
    let two = visit(2);
    assert!(one.states > 100 && one.revisited > 50 && one.judged > 50, "{one:?}");
    assert_eq!((one.states, one.revisited, one.judged), (two.states, two.revisited, two.judged));
    assert_eq!(one.failed, 0, "{:?}", one.shortest);
}
