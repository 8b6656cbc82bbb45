//! Plays the scripts of the built-in scenarios in simulated time. They must meet their
//! expectations, lose no message wherever they are cut off, and need few snapshots. Only the
//! breaches in `system.breaches` are allowed, which a scenario provokes on purpose.

use std::sync::Arc;
use std::time::Duration;

use twinboard_configuration::conf::builtin;
use twinboard_configuration::conf::scenario::{Condition, Step, StepAction};
use twinboard_configuration::files::folder::Folder;
use twinboard_configuration::system::{Command, System};

use super::player::{ScriptPlayer, VirtualTime};
use crate::world::Snapshot;
use crate::world::fixtures::builtin_system;
use crate::world::sim::World;
use crate::world::snapshot::{NodeView, RunState};

#[test]
fn built_in_scenarios_meet_all_expectations() {
    for name in ["dual-board", "counting"] {
        let system = builtin_system(name);
        for seed in 0..3 {
            let mut world = World::new(Arc::clone(&system), seed).expect("a valid system");
            let mut player = ScriptPlayer::new(&mut world).expect("a snapshot");
            let mut timeouts = Vec::new();
            let Ok(()) = player.play(system.steps.clone(), |step, _, _, why| {
                if let Some(why) = why {
                    timeouts.push(format!("{}: {why}", step.action));
                }
            });
            assert_eq!(timeouts, [""; 0], "{name}, seed {seed}");
            let Ok(outcome) = player.conclude(&system.expectations, Duration::from_secs(10));
            let unmet: Vec<_> =
                outcome.expectations.iter().filter(|(_, why)| why.is_some()).collect();
            assert!(unmet.is_empty(), "{name}, seed {seed}: {unmet:?}");
            assert!(outcome.verdict.is_kept(), "{name}, seed {seed}: {:?}", outcome.verdict);
        }
    }
}

/// Whether a fault is still active.
fn has_fault(snapshot: &Snapshot) -> bool {
    let system = snapshot.system.without_spares();
    let is_down =
        |node: &NodeView| *node.run() != RunState::Running && system.find(node.name()).is_some();
    snapshot.cables.iter().any(|cable| !cable.faults.is_empty())
        || snapshot.hosts.iter().any(|host| host.disk.is_some() || host.nodes.iter().any(is_down))
}

/// After each step that leaves no fault active, a copy of the world is judged as if the script
/// ended there.
#[test]
fn a_built_in_script_passes_wherever_it_is_cut_off() {
    let mut judged = 0;
    let mut failed = Vec::new();
    let seeds = if crate::testing::sample::is_full() { 5 } else { 1 };
    for (name, seed) in
        builtin::NAMES.iter().flat_map(|name| (0..seeds).map(move |seed| (name, seed)))
    {
        let system = builtin_system(name);
        let mut world = World::new(Arc::clone(&system), seed).expect("a valid system");
        for done in 0..=system.steps.len() {
            let mut copy = world.clone();
            if !has_fault(&copy.snapshot()) {
                let Ok(outcome) = ScriptPlayer::new(&mut copy)
                    .and_then(|mut player| player.conclude(&[], Duration::from_secs(10)));
                let unexpected = outcome
                    .verdict
                    .breaches
                    .iter()
                    .filter(|breach| !system.breaches.contains(&breach.kind));
                failed.extend(unexpected.take(1).map(|breach| {
                    format!("{name}, seed {seed}, {done} steps: {}", breach.description)
                }));
                judged += 1;
            }
            let next = system.steps.get(done).into_iter().cloned().collect();
            let Ok(()) = ScriptPlayer::new(&mut world)
                .and_then(|mut player| player.play(next, |_, _, _, _| {}));
        }
    }
    assert!(failed.is_empty() && judged > 50, "{judged}: {failed:#?}");
}

#[test]
fn the_dual_board_passes_in_simulated_mosquitto() {
    let engine = ["mosquitto".parse().expect("an engine")];
    let opened = Folder::builtin("dual-board").expect("built in").open_with("host", &engine);
    let system =
        Arc::new(System::build("dual-board", opened.expect("valid files")).expect("a system"));
    for seed in 0..20 {
        let mut world = World::new(Arc::clone(&system), seed).expect("a valid system");
        let Ok(mut player) = ScriptPlayer::new(&mut world);
        let Ok(()) =
            player.play(system.steps.clone(), |step, _, _, why| assert_eq!(why, None, "{step:?}"));
        let Ok(outcome) = player.conclude(&system.expectations, Duration::from_secs(10));
        let breaches: Vec<_> =
            outcome.verdict.breaches.iter().map(|breach| &breach.description).collect();
        assert!(breaches.is_empty(), "seed {seed}: {breaches:#?}");
    }
}

/// A world that counts its snapshots, which are the work of a script.
struct CountingWorld {
    world: World,
    snapshots: usize,
}

impl VirtualTime for CountingWorld {
    fn now(&self) -> Duration {
        self.world.now()
    }

    fn next_at(&self) -> Option<Duration> {
        self.world.next_at()
    }

    fn execute(&mut self, command: Command) {
        self.world.execute(command);
    }

    fn run_until(&mut self, until: Duration) {
        self.world.run_until(until);
        drop(self.world.take_entries());
    }

    fn snapshot(&mut self) -> Snapshot {
        self.snapshots += 1;
        self.world.snapshot()
    }
}

/// How many snapshots a script of one step needs in `counting`, and whether it fails.
fn snapshots(action: StepAction) -> (usize, bool) {
    let world = World::new(builtin_system("counting"), 1).expect("a valid system");
    let mut world = CountingWorld { world, snapshots: 0 };
    let mut player = ScriptPlayer::new(&mut world).expect("a snapshot");
    let mut failed = false;
    let step = Step { say: None, at: None, engine: None, action, line: 1 };
    let Ok(()) = player.play(vec![step], |_, _, _, why| failed |= why.is_some());
    (world.snapshots, failed)
}

#[test]
fn a_script_needs_snapshots_only_when_something_has_happened() {
    let (count, failed) = snapshots(StepAction::Wait(Duration::from_hours(1)));
    assert!(!failed);
    // One snapshot is at the start, and one at the end of the wait.
    assert_eq!(count, 2);
    let condition = Condition::Published { program: "counter".to_owned(), count: 1_000_000 };
    let within = Duration::from_mins(10);
    let (snapshots, failed) = snapshots(StepAction::WaitUntil { condition, within });
    assert!(failed);
    // Only the keep-alive packets change something. There could be 37,500 snapshots.
    assert!(snapshots < 1_000, "{snapshots}");
}

#[test]
fn each_demo_ends_with_a_conclusion_and_with_all_parts_running() {
    for name in twinboard_configuration::conf::builtin::NAMES {
        let mut world = crate::world::fixtures::SimLab::builtin(name).0;
        let steps = world.system().steps.clone();
        assert!(steps.last().is_some_and(|step| step.say.is_some()), "{name}");
        let mut player = super::player::ScriptPlayer::new(&mut world).expect("a world");
        player
            .play(steps, |_, step, _, failed| assert_eq!(failed, None, "{name}, step {step}"))
            .expect("a world");
        let snapshot = world.snapshot();
        for (host, _) in snapshot
            .hosts
            .iter()
            .zip(&snapshot.system.hosts)
            .filter(|(view, host)| view.power || !host.spare)
        {
            assert!(host.nodes.iter().all(|node| node.run().is_alive()), "{name}: {}", host.name);
        }
        assert!(snapshot.cables.iter().all(|cable| cable.faults.is_empty()), "{name}");
    }
}
