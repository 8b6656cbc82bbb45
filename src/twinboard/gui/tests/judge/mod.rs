//! The judge is a randomized test. It plays a [`schedule`] in a simulated world, and asks two
//! questions. Is what the Lab says true? Does the system work again after a repair?
//!
//! The Lab's statements come from the ledger. The judge has its own sources:
//!
//! ```text
//! schedule ---> world --+--> trace ---> ledger ---> journeys, header, cards ---+
//!                       |                                                      +--> claims: what is false
//!                       '--> queues, disks, packets at their receivers: truth -+
//!                                                                              +--> recovery: what does not happen
//! the system's files ---> promises: who must get what -------------------------+
//! ```
//!
//! In this folder, a *pair* is a primary with its standby.
//!
//! `TWINBOARD_SCHEDULES=0..2000` chooses the seeds for each system. With a single seed, or with
//! `0..0` for only the kept schedules, a failure also prints its trace.

mod account;
mod cards;
mod changed_bridges;
mod claims;
mod clients;
mod examples;
mod final_verdict;
mod generator;
mod healing;
mod live;
mod promises;
mod recovery;
mod repair;
mod schedule;
mod screen;
mod truth;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::time::Duration;

use twinboard_configuration::conf::node_switch::NodeSwitch;
use twinboard_configuration::files::folder::Folder;
use twinboard_execution::trace::EntryLog;
use twinboard_execution::world::sim::World;
use twinboard_messaging::broker::acl::Action as Access;
use twinboard_messaging::mqtt::{ClientId, Filter, QoS, Topic};
use twinboard_messaging::random::Random;
use twinboard_messaging::text::listed;

use self::cards::SeenStates;
use self::claims::{Claims, Falsehood};
use self::final_verdict::FinalVerdict;
use self::promises::{Subscriber, allows, broker_name};
use self::repair::StoppedBridges;
use self::schedule::{Action, Lab, Schedule, Step};
use self::truth::Truth;
use super::table::cell::{Cell, Example};
use crate::gui::app::test_app::{DESKTOP, TestApp};
use crate::gui::context::view::ViewContext;
use crate::testing::sample;

/// How long the judge waits for a moment without a packet in flight. With a delay on a busy cable
/// there is no such moment, and nothing is compared.
const REST_WITHIN: Duration = Duration::from_millis(500);

/// How much the judge has compared. It skips a snapshot while a packet is in flight, so it could
/// pass without comparing anything.
#[derive(Debug, Default)]
struct Comparisons {
    snapshots: usize,
    /// The hops of journeys in these snapshots.
    hops: usize,
}

/// A simulated world, and all that the judge has noted about it.
struct Run {
    world: World,
    /// The files of the system that runs, with the edits so far.
    folder: Folder,
    truth: Truth,
    /// What the Lab has said about messages so far.
    claims: Claims,
    /// What the sensors have shown so far.
    states: SeenStates,
    /// See [`clients`].
    watchers: Vec<Subscriber>,
    stopped_bridges: StoppedBridges,
    comparisons: Comparisons,
}

impl Run {
    fn new(lab: &Lab, seed: u64) -> Self {
        let mut world = World::new(Arc::clone(&lab.system), seed).expect("a built-in system");
        let mut truth = Truth::new(&lab.system);
        truth.look(&mut world);
        Self {
            world,
            folder: lab.folder.clone(),
            truth,
            claims: Claims::default(),
            states: SeenStates::default(),
            watchers: Vec::new(),
            stopped_bridges: StoppedBridges::default(),
            comparisons: Comparisons::default(),
        }
    }

    /// Closes the lab (`cleanly`) or kills it, and starts it again.
    fn restart(&mut self, lab: &Lab, cleanly: bool, seed: u64) {
        let next = self.world.restarted(cleanly, seed);
        self.truth.look(&mut self.world);
        self.world = next;
        self.truth = std::mem::take(&mut self.truth).for_next_start();
        self.claims = Claims::default();
        // Only the live world notes the states for the next start.
        self.states = SeenStates::default();
        self.stopped_bridges = StoppedBridges::default();
        self.truth.read_subscriptions(&self.world);
        if !std::mem::take(&mut self.watchers).is_empty() {
            self.add_watchers(lab);
        }
        self.truth.look(&mut self.world);
    }

    /// Connects a subscriber of all topics to each broker that is not spare.
    fn add_watchers(&mut self, lab: &Lab) {
        let mut brokers = BTreeMap::<_, Vec<_>>::new();
        for (_, host, _) in lab.system.brokers().filter(|(_, host, _)| !host.spare) {
            brokers
                .entry(broker_name(&lab.system, &host.name))
                .or_default()
                .push(host.name.clone());
        }
        let topics: BTreeSet<_> = lab.topics.iter().collect();
        let user = lab.link().username;
        for (broker, machines) in brokers {
            let mut filters = Vec::new();
            for name in &topics {
                let topic = Topic::parse(name).expect("a topic");
                if allows(&lab.system, &broker, user.as_deref(), Access::Read, &topic) {
                    filters.push((Filter::parse(name).expect("a filter"), QoS::ExactlyOnce));
                }
            }
            let client = ClientId::new(&format!("{}{broker}", clients::WATCHER));
            self.world.subscribe_from_outside(&machines, &client, lab.link(), filters.clone());
            self.watchers.push(Subscriber {
                client,
                brokers: vec![broker],
                user: user.clone(),
                filters,
                is_clean: false,
            });
        }
    }

    /// The clients that must stay connected from now on.
    fn subscribers(&self) -> Vec<Subscriber> {
        let system = self.world.system();
        let running: BTreeSet<_> = self.world.program_states().map(|(name, _)| name).collect();
        let mut subscribers = self.watchers.clone();
        for (_, name, program) in system.programs() {
            let subscriber = Subscriber::of(system, program);
            // A client of the console ends by these flags, or if it is refused.
            let may_end = program.setup.line().is_some_and(|line| {
                [" -m ", " -C ", " -E"].iter().any(|flag| line.text.contains(flag))
                    || recovery::connected_session(
                        &self.world,
                        &subscriber.brokers,
                        &subscriber.client,
                    )
                    .is_none()
            });
            if running.contains(name) && !program.link.http && !may_end {
                subscribers.push(subscriber);
            }
        }
        subscribers
    }

    fn wait(&mut self, time: Duration) {
        self.world.run_until(self.world.now() + time);
        self.truth.look(&mut self.world);
    }

    /// Lets time pass, and then compares the Lab with the truth, unless packets are in flight.
    fn wait_and_compare(&mut self, pause: Duration) -> Result<(), Falsehood> {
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
        let snapshot = Arc::new(snapshot);
        let cx = ViewContext::new(Arc::clone(&snapshot));
        cards::check_cards(&cx, &self.world)?;
        screen::check(&cx)?;
        self.states.check(&cx)?;
        account::check_resting(&self.world)?;
        account::check(&self.world, &self.truth, &mut self.claims.called_missed)?;
        self.comparisons.hops += self.claims.check(snapshot, &self.truth)?;
        self.comparisons.snapshots += 1;
        Ok(())
    }
}

/// Plays a schedule with all checks. The error is the first failure, with the trace since the lab's
/// last start.
fn play(lab: &Lab, schedule: &Schedule) -> Result<Comparisons, (Falsehood, EntryLog)> {
    let mut run = Run::new(lab, schedule.seed);
    if schedule.seed % 5 >= 3 {
        run.add_watchers(lab);
    }
    let played = catch_unwind(AssertUnwindSafe(|| {
        play_steps(&mut run, lab, schedule.seed, &schedule.steps)?;
        finish(&mut run, lab, schedule.seed)
    }));
    let result = played.unwrap_or_else(|panic| {
        let details = panic.downcast_ref::<String>().cloned().unwrap_or_default();
        Err(Falsehood { kind: "a panic", details })
    });
    match result {
        Ok(()) => Ok(run.comparisons),
        Err(falsehood) => Err((falsehood, run.world.ledger().entries().clone())),
    }
}

/// Lets the programs connect, and then executes the steps, with a comparison after each.
fn play_steps(run: &mut Run, lab: &Lab, seed: u64, steps: &[Step]) -> Result<(), Falsehood> {
    let mut starts = 0;
    run.wait_and_compare(Duration::from_secs(2))?;
    for step in steps {
        match &step.action {
            Action::Script(text) => {
                let command = lab.command(text)?;
                run.truth.note_command(&command);
                run.states.note_command(&command, &run.world);
                run.world.execute(command.clone());
                run.stopped_bridges.follow(&command, &run.world.snapshot());
            }
            Action::RestartLab { cleanly } => {
                starts += 1;
                run.restart(lab, *cleanly, seed + starts);
            }
            Action::EditRule { file, index, rule } => run.edit_rule(file, *index, rule),
        }
        run.wait_and_compare(step.pause)?;
    }
    Ok(())
}

/// Undoes the edits and the faults, checks the final verdict, and then whether the system works.
fn finish(run: &mut Run, lab: &Lab, seed: u64) -> Result<(), Falsehood> {
    // A script may also end with its faults, or right after their repair.
    FinalVerdict::of(&mut run.world.clone(), &run.truth).check_breaches()?;
    run.apply(lab.folder.clone());
    repair::undo_faults(run, &lab.system, seed);
    run.wait(Duration::from_secs(2));
    FinalVerdict::of(&mut run.world.clone(), &run.truth).check_breaches()?;
    recovery::wait_until_healed(run)?;
    run.wait_and_compare(Duration::from_secs(3))?;
    account::check_at_rest(&run.world, &run.truth)?;
    let subscribers = run.subscribers();
    let verdict = FinalVerdict::of(&mut run.world, &run.truth);
    verdict.check_breaches()?;
    verdict.check_messages(&subscribers)?;
    // A sample of the runs is also saved and read again.
    if seed.is_multiple_of(8) {
        claims::check_saved_trace(&run.world.take_entries(), &run.world.snapshot())?;
    }
    recovery::check_retained(run, lab)?;
    recovery::probe(run, lab)
}

/// Leaves out each step without which the schedule still fails in the same way.
fn shrink(
    lab: &Lab,
    mut schedule: Schedule,
    mut falsehood: Falsehood,
    mut trace: EntryLog,
) -> String {
    for index in (0..schedule.steps.len()).rev() {
        let step = schedule.steps.remove(index);
        match play(lab, &schedule) {
            Err(same) if same.0.kind == falsehood.kind => (falsehood, trace) = same,
            _ => schedule.steps.insert(index, step),
        }
    }
    if seeds().count() <= 1 {
        print_trace(&trace);
    }
    format!("{}: {}\n{schedule}", falsehood.kind, falsehood.details)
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
    crate::testing::seeds("TWINBOARD_SCHEDULES", count)
}

/// The whole test of one built-in system: plays random schedules, and those that are kept in
/// `tests/fixtures/schedules`. Fails with one shrunk schedule for each kind of falsehood.
fn judge(system: &str) {
    judge_lab(&Lab::builtin(system));
}

fn judge_lab(lab: &Lab) {
    let mut schedules: Vec<_> = seeds().map(|seed| generator::schedule(lab, seed)).collect();
    if schedules.len() != 1 {
        schedules.extend(lab.kept_schedules());
    }
    judge_schedules(
        &lab.system.name,
        schedules.into_iter().map(|schedule| (lab, schedule)).collect(),
    );
}

/// Plays each schedule with the settings of a cell of the teacher's table, which its seed chooses.
fn judge_settings(example: Example) {
    let cells = Cell::all(example);
    let folder = |seed| {
        let index = Random(seed).next_u64() % cells.len() as u64;
        let cell = cells[usize::try_from(index).expect("an index")];
        println!("seed {seed} has the settings of {cell:?}");
        cell.folder()
    };
    judge_variants(&format!("{example:?}"), folder);
}

/// Judges one schedule for each seed, on the files that `folder` makes for it.
fn judge_variants(name: &str, folder: impl Fn(u64) -> Folder) {
    let labs: Vec<_> = seeds().map(|seed| (Lab::of(&folder(seed)), seed)).collect();
    let schedules = labs.iter().map(|(lab, seed)| (lab, generator::schedule(lab, *seed)));
    judge_schedules(name, schedules.collect());
}

fn judge_schedules(system: &str, schedules: Vec<(&Lab, Schedule)>) {
    let mut first_by_kind = BTreeMap::new();
    let mut seeds_by_kind = BTreeMap::<_, Vec<_>>::new();
    let steps: usize = schedules.iter().map(|(_, schedule)| schedule.steps.len()).sum();
    let mut total = Comparisons::default();
    for (lab, schedule) in schedules {
        match play(lab, &schedule) {
            Ok(comparisons) => {
                total.snapshots += comparisons.snapshots;
                total.hops += comparisons.hops;
            }
            Err((falsehood, trace)) => {
                seeds_by_kind.entry(falsehood.kind).or_default().push(schedule.seed);
                first_by_kind.entry(falsehood.kind).or_insert((lab, schedule, falsehood, trace));
            }
        }
    }
    let mut report = String::new();
    for (kind, (lab, schedule, falsehood, trace)) in first_by_kind {
        let seeds = listed(&seeds_by_kind[kind], 12);
        report += &format!("\nseeds {seeds}: {}", shrink(lab, schedule, falsehood, trace));
    }
    assert!(report.is_empty(), "{system}{report}");
    println!("{system}: {total:?} for {steps} steps");
    assert!(total.snapshots >= steps * 3 / 4, "too few snapshots were compared");
    assert!(total.hops >= steps * 3, "too few hops were compared");
}

#[test]
fn the_lab_tells_the_truth_about_the_dual_board() {
    judge("dual-board");
}

#[test]
fn the_lab_tells_the_truth_about_the_redundant_tree() {
    judge("redundant-tree");
}

#[test]
fn the_lab_tells_the_truth_about_the_cluster() {
    judge("cluster");
}

#[test]
fn the_lab_tells_the_truth_about_primary_and_backup() {
    judge_lab(&Lab::of(&crate::gui::fixtures::pair_with_slow_worker()));
}

#[test]
fn the_lab_tells_the_truth_about_a_pair_that_computes() {
    let lab = Lab::builtin("primary-backup");
    // In these, a client, a session or a machine comes or leaves while messages wait.
    let hard_seeds = [
        9, 16, 18, 24, 34, 36, 37, 52, 58, 72, 91, 153, 165, 187, 196, 265, 289, 339, 429, 432,
        450, 457, 537, 541, 553, 558, 574, 604, 636, 664, 687, 723, 816, 838, 853, 901, 916, 924,
        999, 1111, 1122, 1239, 1288, 1347, 1396, 1399, 1482, 1564, 3004, 3058, 3099, 3418,
    ]
    .into_iter()
    .filter(|_| seeds().count() > 1);
    let schedules = seeds().chain(hard_seeds).map(|seed| (&lab, generator::schedule(&lab, seed)));
    judge_schedules("a pair that computes", schedules.collect());
}

#[test]
fn the_lab_tells_the_truth_about_the_gateway() {
    judge("gateway");
}

#[test]
fn the_lab_tells_the_truth_about_counting() {
    judge("counting");
}

#[test]
fn the_lab_tells_the_truth_about_the_dual_board_with_other_settings() {
    judge_settings(Example::DualBoard);
}

#[test]
fn the_lab_tells_the_truth_about_counting_with_other_settings() {
    judge_settings(Example::Counting);
}

#[test]
fn the_lab_tells_the_truth_about_the_greenhouse() {
    judge("greenhouse");
}

#[test]
fn the_lab_tells_the_truth_about_the_backup_by_programs() {
    judge("backup-by-programs");
}

#[test]
fn the_lab_tells_the_truth_about_a_system_that_was_built_with_the_mouse() {
    let mut app = TestApp::playing("new-system", DESKTOP);
    app.click_all(&["Add board", "Sensor board", "Add board", "Sensor board"]);
    app.click_all(&["Bridge from Board 1", "Bridge to Board 2"]);
    let (folder, _) = app.harness.state().lab.editor.folder().expect("files");
    judge_lab(&Lab::of(folder));
}

/// Each schedule has a seventh sensor, a renamed one, and switches that its seed chooses.
#[test]
fn the_lab_tells_the_truth_about_the_dual_board_with_other_switches() {
    judge_variants("switches", |seed| {
        let mut random = Random(seed);
        let mut folder = Folder::builtin("dual-board").expect("it is built in");
        folder.add_preset_sensor("card1_monitor", |_| false).expect("added");
        folder.rename_preset_sensor("card2_monitor", 1, "pump").expect("renamed");
        for node in ["card1_monitor", "card2_monitor", "global_display"] {
            let switch = match random.next_u64() % 4 {
                0 => NodeSwitch::Qos(QoS::AtLeastOnce),
                1 => NodeSwitch::PersistentSession(false),
                2 if node != "global_display" => NodeSwitch::Retain(false),
                _ => NodeSwitch::Qos(QoS::AtMostOnce),
            };
            println!("seed {seed} has {switch:?} on {node}");
            folder.set_switch(node, switch).expect("switched");
        }
        for board in ["board1", "board2"] {
            if random.next_u64().is_multiple_of(3) {
                println!("seed {seed} has no disk on {board}");
                folder.set_switch(board, NodeSwitch::Disk(false)).expect("switched");
            }
        }
        folder
    });
}
