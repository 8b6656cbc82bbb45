//! Plays a script in simulated time, at about the pace of the demo, and notes for each of its
//! sentences what has happened. Two such runs differ in [`Effect`]s. It never reads the sentences.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use twinboard_configuration::conf::Engine;
use twinboard_configuration::conf::scenario::{StepAction, StepTarget};
use twinboard_configuration::system::{Node, NodeName, Role, System};
use twinboard_execution::run::script::{Script, ScriptAction};
use twinboard_execution::run::slices::end_slice;
use twinboard_execution::verdict::account::{self, HopCause, Reason, Via, Wait};
use twinboard_execution::world::Snapshot;
use twinboard_execution::world::condition::holds;
use twinboard_execution::world::sim::World;
use twinboard_messaging::program::Origin;

use super::playback::{RESULT_TIME, is_timed};

/// The least time between two snapshots. A message reaches its queue within it.
const LOOK_EVERY: Duration = Duration::from_millis(100);

/// What the steps of one sentence have done.
#[derive(Debug, Default)]
pub(super) struct Outcome {
    /// The queues that had a message just before one of the commands.
    queues: BTreeSet<Queue>,
    /// Those of them that were empty in the end.
    emptied_queues: BTreeSet<Queue>,
    started_without_disk: BTreeSet<NodeName>,
    started_with_defaults: BTreeSet<NodeName>,
    /// The index of the step whose condition did not become true.
    pub failed_step: Option<usize>,
    /// Only the last sentence can have this.
    has_unmet_expectation: bool,
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Queue {
    pub cause: HopCause,
    /// Empty for the queue of a bridge, which serves all subscribers behind it.
    pub subscriber: String,
}

/// How the outcome of a sentence differs from the one for which it was written.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Effect {
    StartsWithoutDisk(NodeName),
    NothingQueued(Queue),
    StartsWithDefaults(NodeName),
    Fails,
    EndsOtherwise,
}

impl Outcome {
    /// The effect that explains the most comes first.
    pub(super) fn effects(&self, original: &Self) -> Vec<Effect> {
        let brokers = self.started_without_disk.difference(&original.started_without_disk);
        let queues = original.emptied_queues.difference(&self.queues);
        let programs = self.started_with_defaults.difference(&original.started_with_defaults);
        let mut effects: Vec<_> = brokers.cloned().map(Effect::StartsWithoutDisk).collect();
        effects.extend(queues.cloned().map(Effect::NothingQueued));
        effects.extend(programs.cloned().map(Effect::StartsWithDefaults));
        if self.failed_step.is_some() && original.failed_step.is_none() {
            effects.push(Effect::Fails);
        }
        if self.has_unmet_expectation && !original.has_unmet_expectation {
            effects.push(Effect::EndsOtherwise);
        }
        effects
    }

    fn note_command(&mut self, action: &StepAction, before: &Snapshot) {
        self.queues.extend(queues(before));
        let (StepAction::PowerOn(board)
        | StepAction::Start(StepTarget::Broker(board))
        | StepAction::Restart(StepTarget::Broker(board))) = action
        else {
            return;
        };
        let name = NodeName::new(board);
        let broker = before.system.find(&name).and_then(Node::as_broker);
        if broker.is_some_and(|broker| !broker.settings.persistence) {
            self.started_without_disk.insert(name);
        }
    }

    fn finished(mut self, began: Duration, end: &Snapshot) -> Self {
        self.emptied_queues = &self.queues - &queues(end);
        for (_, program) in end.programs() {
            let mut origins = program.state.own_sensors.iter().filter_map(|sensor| sensor.origin);
            // In the first sentence, every program starts with an empty state.
            if !began.is_zero()
                && origins.any(|(origin, at)| origin == Origin::Assumed && at >= began)
            {
                self.started_with_defaults.insert(program.name.clone());
            }
        }
        self
    }
}

fn queues(snapshot: &Snapshot) -> BTreeSet<Queue> {
    let mut found = BTreeSet::new();
    for (subscriber, exception) in snapshot.lab.account.exceptions(&[account::Outcome::OnItsWay]) {
        if exception.cause.reason == Reason::Wait(Wait::Queued) {
            let is_own = exception.cause.via == Via::Subscriber;
            let subscriber = if is_own { subscriber.name.to_string() } else { String::new() };
            found.insert(Queue { cause: exception.cause.clone(), subscriber });
        }
    }
    found
}

/// The outcomes of the sentences, up to the first one that fails. Steps before the first sentence
/// belong to it. Returns `None` if the system cannot be simulated.
pub(super) async fn play(system: &System) -> Option<Vec<Outcome>> {
    let mut world = World::new(Arc::new(with_simulated_brokers(system)), 0).ok()?;
    let steps = &system.steps;
    let mut script = Script::new(steps.clone(), world.snapshot().commands_done);
    let mut outcomes = Vec::new();
    let mut outcome = Outcome::default();
    let mut began = Duration::ZERO;
    let mut sentence_step = steps.iter().position(|step| step.say.is_some())?;
    loop {
        end_slice().await;
        let (next, _) = script.progress();
        if next > sentence_step && steps.get(next).is_some_and(|step| step.say.is_some()) {
            if !is_timed(&steps[next - 1].action) {
                world.run_until(world.now() + RESULT_TIME);
            }
            outcomes.push(std::mem::take(&mut outcome).finished(began, &world.snapshot()));
            began = world.now();
            sentence_step = next;
        }
        let snapshot = world.snapshot();
        let soon = world.now() + LOOK_EVERY;
        match script.next_action(&snapshot, world.now()) {
            ScriptAction::Send(step, command) => {
                outcome.note_command(&steps[step].action, &snapshot);
                world.execute(command);
                world.run_until(soon.max(world.now()));
            }
            ScriptAction::StepDone(_) => {}
            ScriptAction::Sleep { until } => world.run_until(until),
            ScriptAction::Wait { until } => {
                let until = until?;
                world.run_until(world.next_at().unwrap_or(until).max(soon).min(until));
            }
            ScriptAction::TimedOut(step) => {
                outcome.failed_step = Some(step);
                break;
            }
            ScriptAction::Done => {
                world.run_until(world.now() + RESULT_TIME);
                outcome.has_unmet_expectation = !is_as_expected(&world.snapshot());
                break;
            }
        }
    }
    outcomes.push(outcome.finished(began, &world.snapshot()));
    Some(outcomes)
}

/// Whether all that the scenario expects after its script holds.
pub(super) fn is_as_expected(snapshot: &Snapshot) -> bool {
    snapshot.system.expectations.iter().all(|expected| holds(&expected.condition, snapshot))
}

/// Twinboard's own broker stands in for rumqttd, which cannot be simulated.
fn with_simulated_brokers(system: &System) -> System {
    let mut system = system.without_console().with_simulated_journals();
    for node in system.hosts.iter_mut().flat_map(|host| &mut host.nodes) {
        if let Role::Broker(broker) = &mut node.role
            && broker.engine == Engine::Rumqttd
        {
            broker.engine = Engine::Native;
        }
    }
    system
}
