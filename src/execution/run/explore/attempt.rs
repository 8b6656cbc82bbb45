//! Runs one [schedule](super) in a simulated world, and judges the result.
//!
//! After the last step, all faults are repaired. Then the system must *settle*: all clients and
//! bridges connect, and no message stays in flight. And its verdict must have no breach.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use twinboard_configuration::conf::scenario::{BreachKind, Condition, Step};
use twinboard_configuration::system::command::to_command;
use twinboard_configuration::system::{Action, Command, Role, System, Target};
use twinboard_messaging::cable;

use crate::trace::Entry;
use crate::verdict::{Breach, Verdict};
use crate::world::condition::unmet_reason;
use crate::world::false_claims;
use crate::world::sim::World;
use crate::world::snapshot::{BridgeState, HostView, NodeView, RunState};

/// How long the system may take to settle after the repair.
const SETTLE_TIMEOUT: Duration = Duration::from_mins(3);
/// How long the world runs on before it is first looked at.
const FIRST_WAIT: Duration = Duration::from_secs(2);
/// How long a balancer and its clients may take to find another broker.
const SERVED_WITHIN: Duration = Duration::from_secs(15);
const CHECK_INTERVAL: Duration = Duration::from_millis(500);

/// A schedule that has been run, and its result.
#[derive(Debug, Clone)]
pub struct Attempt {
    pub seed: u64,
    pub steps: Vec<Step>,
    pub verdict: Arc<Verdict>,
    /// What did not settle, in words.
    pub unsettled: Option<String>,
    pub packets: u64,
    /// The duration in simulated time.
    pub lasted: Duration,
}

/// How a run failed. While a schedule is reduced, this must stay the same.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Failure {
    /// A promise was broken.
    Breach(BreachKind),
    /// The system did not settle.
    Unsettled,
}

impl Attempt {
    /// All failures, without the breaches that the scenario expects.
    pub fn failures(&self, expected: &[BreachKind]) -> Vec<Failure> {
        let breaches = self.verdict.breaches.iter().map(|breach| breach.kind);
        let breaches = breaches.filter(|kind| !expected.contains(kind)).map(Failure::Breach);
        let mut all: Vec<_> = breaches.collect();
        if self.unsettled.is_some() {
            all.push(Failure::Unsettled);
        }
        all.sort();
        all.dedup();
        all
    }
}

/// Runs a schedule in a new world with this seed. Returns none if `must_end` became true before the
/// end.
///
/// # Panics
/// When the system cannot be simulated; see [`World::new`].
pub fn attempt_unless(
    must_end: &AtomicBool,
    system: &Arc<System>,
    seed: u64,
    steps: Vec<Step>,
) -> Option<Attempt> {
    let mut world = World::new(Arc::clone(system), seed).expect("the system can be simulated");
    world.skip_account();
    let mut claims = FalseClaims::default();
    for step in &steps {
        let at = step.at.unwrap_or_default();
        while world.now() < at {
            if must_end.load(Ordering::Relaxed) {
                return None;
            }
            world.run_until(at.min(world.now() + CHECK_INTERVAL));
        }
        if world.has_endless_loop() {
            break;
        }
        // A command may be impossible, for example to start a program that runs.
        if !step.action.is_wait() {
            world.execute(to_command(&step.action));
        }
        drop(world.take_entries());
        claims.look(&world);
    }
    let unsettled = repair_and_judge(&mut world, &mut |entries| {
        drop(entries);
        !must_end.load(Ordering::Relaxed)
    });
    let verdict = claims.add_to(world.verdict());
    if must_end.load(Ordering::Relaxed) {
        return None;
    }
    Some(Attempt { seed, steps, verdict, unsettled, packets: world.crossed(), lasted: world.now() })
}

/// States that programs showed during the run without having received them. They must be checked
/// during the run, because the correct state arrives later.
#[derive(Debug, Default)]
pub struct FalseClaims(Vec<Breach>);

impl FalseClaims {
    /// Checks the current states, unless a false one was found before.
    pub fn look(&mut self, world: &World) {
        if self.0.is_empty() {
            self.0 = false_claims(world.ledger(), world.program_states());
        }
    }

    pub fn add_to(self, mut verdict: Arc<Verdict>) -> Arc<Verdict> {
        if !self.0.is_empty() {
            Arc::make_mut(&mut verdict).add(self.0);
        }
        verdict
    }
}

/// Repairs everything, waits until the system settles, and judges. Passes the trace entries to
/// `keep`, which returns false to end this early. Returns what did not settle.
pub fn repair_and_judge(world: &mut World, keep: Keep<'_>) -> Option<String> {
    let mut unsettled = None;
    if world.has_endless_loop() {
        // A repaired bridge would only continue it.
        world.run_until(world.now() + FIRST_WAIT);
    } else {
        repair(world);
        unsettled = settle(world, keep).or_else(|| kill_first_targets(world, keep));
    }
    world.execute(Command::Judge);
    unsettled
}

/// Takes trace entries, and returns whether the run shall continue.
pub(crate) type Keep<'a> = &'a mut dyn FnMut(Vec<Arc<Entry>>) -> bool;

/// Removes all faults and starts everything that does not run.
fn repair(world: &mut World) {
    let snapshot = world.snapshot();
    let faulty = snapshot.cables.into_iter().filter(|cable| !cable.faults.is_empty());
    for cable in faulty.map(|cable| cable.name) {
        world.execute(Command::Cable { cable, command: cable::CableCommand::Mend });
    }
    // Spare parts need not run, and are left as they are.
    let system = world.system().without_spares();
    let hosts = snapshot.hosts.into_iter();
    let hosts = hosts.filter(|host| system.host_index(&host.name).is_ok());
    for HostView { name, power, disk, nodes, .. } in hosts {
        if disk.is_some() {
            world.execute(Command::Disk { board: name.clone(), fault: None });
        }
        if !power {
            world.execute(Command::Power { board: name, on: true });
        }
        for node in nodes {
            // The action that makes a node run again while its board has power.
            let action = match node.run() {
                RunState::Running => None,
                RunState::Frozen => Some(Action::Thaw),
                RunState::Stopped | RunState::Killed | RunState::Failed(_) => Some(Action::Start),
            };
            if power && let Some(action) = action {
                world.execute(Command::Node { node: node.name().clone(), action });
            }
            let NodeView::Broker(broker) = node else { continue };
            let bridges = broker.bridges.into_iter();
            let bridges = bridges.filter(|bridge| system.bridge_index(&bridge.name).is_ok());
            for bridge in bridges.filter(|bridge| bridge.state == BridgeState::Stopped) {
                world.execute(Command::Bridge { bridge: bridge.name, action: Action::Start });
            }
        }
    }
}

/// Waits until all clients are connected and no message is in flight. Returns what did not settle.
fn settle(world: &mut World, keep: Keep<'_>) -> Option<String> {
    // Right after the repair, no message is in flight: clients must first connect and subscribe.
    world.run_until(world.now() + FIRST_WAIT);
    let mut goes_on = keep(world.take_entries());
    let until = world.now() + SETTLE_TIMEOUT;
    let conditions = conditions(&world.system().without_spares());
    let mut reconnected = false;
    loop {
        let snapshot = world.snapshot();
        let counts = snapshot.verdict.counts;
        let mut unsettled =
            conditions.iter().find_map(|condition| unmet_reason(condition, &snapshot));
        if unsettled.is_none() && counts.stalled > 0 {
            unsettled = Some(format!("{} deliveries stall", counts.stalled));
        }
        if unsettled.is_none() || world.now() >= until || !goes_on {
            return unsettled;
        }
        // A packet that was dropped is sent again only on a new connection.
        if !reconnected && world.ledger().stalled().next().is_some() {
            reconnected = true;
            world.execute(Command::Reconnect);
        }
        world.run_until(world.now() + CHECK_INTERVAL);
        goes_on = keep(world.take_entries());
    }
}

/// Kills the first broker behind each balancer: its clients must be served by another one. Returns
/// who is not, and starts the broker again.
fn kill_first_targets(world: &mut World, keep: Keep<'_>) -> Option<String> {
    let system = Arc::clone(world.system());
    for node in system.hosts.iter().flat_map(|host| &host.nodes) {
        let Role::Balancer(balancer) = &node.role else { continue };
        let [(broker, _), _, ..] = &balancer.targets[..] else { continue };
        let command = |action| Command::Node { node: broker.clone(), action };
        world.execute(command(Action::Kill));
        world.run_until(world.now() + SERVED_WITHIN);
        let snapshot = world.snapshot();
        let clients = system
            .programs()
            .filter(|(.., program)| program.target == Target::Node(node.name.clone()));
        let unserved = clients
            .map(|(_, name, _)| Condition::Online(name.to_string()))
            .find_map(|condition| unmet_reason(&condition, &snapshot));
        world.execute(command(Action::Start));
        if let Some(why) = unserved {
            return Some(format!("{why}, although only {broker} behind {} was killed", node.name));
        }
        if let Some(unsettled) = settle(world, keep) {
            return Some(unsettled);
        }
    }
    None
}

/// The conditions that every settled system meets.
fn conditions(system: &System) -> Vec<Condition> {
    let programs = system.programs().map(|(_, name, _)| name.to_string());
    let bridges = system.brokers().flat_map(|(.., broker)| &broker.bridges);
    // The remote broker of a bridge that leaves the system may not exist.
    let inside = bridges.filter(|bridge| bridge.remote.is_some());
    let connected = inside.map(|bridge| Condition::Connected(bridge.name.to_string()));
    programs.map(Condition::Online).chain(connected).chain([Condition::Quiet]).collect()
}
