//! Plays random schedules, and compares what the Lab says with what the brokers hold and the clients get.
//!
//! ```text
//! schedule ---> world --+--> trace ---> ledger ---> journeys, counts, header --+
//!                       |                                                      +--> claims: what is false
//!                       '--> queues, disks, packets at their receivers: truth -+
//! ```
//!
//! `truth` shares no code with the ledger. `TWINBOARD_SCHEDULES=0..2000` chooses the seeds for each system. With a
//! single seed, a failure also prints its trace.

mod claims;
mod examples;
mod live;
mod schedule;
mod truth;

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use self::claims::{Claims, Falsehood};
use self::schedule::{Action, Lab, Step};
use self::truth::Truth;
use crate::run::explore::repair_and_judge;
use crate::system::Command;
use crate::testing::sample;
use crate::text::listed;
use crate::trace::EntryLog;
use crate::world::sim::World;

/// With a delay on a busy cable, some packet is always in flight. Nothing is compared then.
const REST_WITHIN: Duration = Duration::from_millis(500);

/// One start of the lab.
struct Run {
    world: World,
    truth: Truth,
    claims: Claims,
}

impl Run {
    fn first(lab: &Lab, seed: u64) -> Self {
        let world = World::new(Arc::clone(&lab.system), seed).expect("a built-in system");
        Self::new(world, Truth::new(&lab.system))
    }

    fn new(world: World, truth: Truth) -> Self {
        let mut run = Self { world, truth, claims: Claims::default() };
        run.truth.look(&mut run.world);
        run
    }

    fn wait(&mut self, pause: Duration) -> Result<(), Falsehood> {
        self.world.run_until(self.world.now() + pause);
        // After a short pause, the next step is meant to meet packets in flight.
        if pause >= Duration::from_millis(100) {
            let until = self.world.now() + REST_WITHIN;
            while self.world.is_in_flight() && self.world.step_until(until) {}
        }
        self.truth.look(&mut self.world);
        if self.world.is_in_flight() {
            return Ok(());
        }
        let mut snapshot = self.world.snapshot();
        self.world.inspect(&mut snapshot);
        self.claims.check(Arc::new(snapshot), &self.truth)
    }
}

/// Returns the first false claim, and the trace of that start of the lab.
fn play(lab: &Lab, seed: u64, steps: &[Step]) -> Result<(), (Falsehood, EntryLog)> {
    let mut run = Run::first(lab, seed);
    play_steps(&mut run, lab, seed, steps)
        .and_then(|()| finish(&mut run, seed))
        .map_err(|found| (found, run.world.ledger().entries().clone()))
}

fn play_steps(run: &mut Run, lab: &Lab, seed: u64, steps: &[Step]) -> Result<(), Falsehood> {
    let mut starts = 0;
    run.wait(Duration::from_secs(2))?;
    for step in steps {
        match &step.action {
            Action::Script(text) => {
                let command = lab.command(text)?;
                run.truth.before(&command);
                run.world.execute(command);
            }
            Action::RestartLab { cleanly } => {
                starts += 1;
                let world = run.world.restarted(*cleanly, seed + starts);
                run.truth.look(&mut run.world);
                *run = Run::new(world, std::mem::take(&mut run.truth).for_next_start());
            }
        }
        run.wait(step.pause)?;
    }
    Ok(())
}

/// Repairs everything, and checks the final verdict.
fn finish(run: &mut Run, seed: u64) -> Result<(), Falsehood> {
    // It need not wait for empty queues: some clients of the console never come back.
    let mut trace = Vec::new();
    repair_and_judge(&mut run.world, &mut |entries| {
        trace.extend(entries);
        false
    });
    run.world.execute(Command::Reconnect);
    run.wait(Duration::from_secs(15))?;
    run.world.execute(Command::Judge);
    claims::check_breaches(&run.world.verdict(), &run.truth)?;
    if seed.is_multiple_of(8) {
        trace.extend(run.world.take_entries());
        claims::check_saved_trace(&trace, &run.world.verdict())?;
    }
    Ok(())
}

/// Leaves out each step without which the same kind of claim is still false.
fn shrink(lab: &Lab, seed: u64, (mut found, mut trace): (Falsehood, EntryLog)) -> String {
    let mut steps = lab.schedule(seed);
    for index in (0..steps.len()).rev() {
        let step = steps.remove(index);
        match play(lab, seed, &steps) {
            Err(same) if same.0.kind == found.kind => (found, trace) = same,
            _ => steps.insert(index, step),
        }
    }
    if seeds().count() == 1 {
        print_trace(&trace);
    }
    let steps: String = steps.iter().map(|step| format!("\n    {step}")).collect();
    format!("{}: {}{steps}", found.kind, found.details)
}

fn print_trace(trace: &EntryLog) {
    for entry in trace.iter() {
        println!("{} {:.4} {}", entry.number, entry.at.as_secs_f64(), entry.event.describe());
    }
}

fn seeds() -> Range<u64> {
    seeds_or(sample::count(30))
}

/// The seeds that `TWINBOARD_SCHEDULES` chooses, or else the first `count`.
fn seeds_or(count: u32) -> Range<u64> {
    let Ok(text) = std::env::var("TWINBOARD_SCHEDULES") else { return 0..u64::from(count) };
    let range = text.split_once("..").and_then(|(a, b)| Some(a.parse().ok()?..b.parse().ok()?));
    range.expect("TWINBOARD_SCHEDULES is a range, such as 0..2000")
}

/// `rare` are seeds that reach what few others do, such as two CONNECTs that cross.
fn judge(system: &str, rare: &[u64]) {
    let (lab, mut by_kind) = (Lab::builtin(system), BTreeMap::new());
    for seed in seeds().chain(rare.iter().copied().filter(|_| seeds().count() > 1)) {
        if let Err(found) = play(&lab, seed, &lab.schedule(seed)) {
            by_kind.entry(found.0.kind).or_insert((found, Vec::new())).1.push(seed);
        }
    }
    let report = by_kind.into_values().map(|(first, seeds)| {
        format!("\nseeds {}: {}", listed(&seeds, 6), shrink(&lab, seeds[0], first))
    });
    let report: String = report.collect();
    assert!(report.is_empty(), "{system}{report}");
}

#[test]
fn the_lab_tells_the_truth_about_the_dual_board() {
    judge("dual-board", &[]);
}

#[test]
fn the_lab_tells_the_truth_about_the_redundant_tree() {
    judge("redundant-tree", &[901, 968, 1141]);
}

#[test]
fn the_lab_tells_the_truth_about_the_cluster() {
    judge("cluster", &[960]);
}

#[test]
fn the_lab_tells_the_truth_about_primary_and_backup() {
    judge("primary-backup", &[107, 989, 991, 1054, 1060, 1162]);
}

#[test]
fn the_lab_tells_the_truth_about_the_gateway() {
    judge("gateway", &[1086]);
}

#[test]
fn the_lab_tells_the_truth_about_counting() {
    judge("counting", &[655, 905]);
}

#[test]
fn the_lab_tells_the_truth_about_the_greenhouse() {
    judge("greenhouse", &[]);
}

#[test]
fn the_lab_tells_the_truth_about_the_backup_by_programs() {
    judge("backup-by-programs", &[]);
}
