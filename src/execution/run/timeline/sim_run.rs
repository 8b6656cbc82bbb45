//! Advances a simulated world one [turn](SimRun::position) at a time. The timeline keeps clones of
//! a run as checkpoints, to go back in time.
//!
//! Commands come from the scenario's script, or from a schedule that replaces it, and from the
//! user's manual steps. A saved run must repeat exactly, so of several things that are due at the
//! same time, the first in this list goes first:
//!
//! 1. a manual step, once the run has reached the turn after which the user did it,
//! 2. an event of the world,
//! 3. a scheduled step,
//! 4. the script's check of a snapshot,
//! 5. a manual step whose turn has not come, as can happen in an edited file.
//!
//! There is one exception. If the clock has to advance to a time that has events, the first of them
//! advances it, and so goes before any manual step of that time.
//!
//! The script sees snapshots as often as in [`ScriptPlayer`](crate::run::player::ScriptPlayer), so
//! it sends the same commands at the same times.

use std::sync::Arc;
use std::time::Duration;

use twinboard_configuration::conf::scenario::{Step, StepAction};
use twinboard_configuration::files::folder::Folder;
use twinboard_configuration::system::command::to_command;
use twinboard_configuration::system::{Command, System};

use crate::run::player::SNAPSHOT_EVERY;
use crate::run::script::{Script, ScriptAction};
use crate::run::spec::{ManualStep, RunSpec};
use crate::trace::Entry;
use crate::world::Snapshot;
use crate::world::sim::World;

#[derive(Clone)]
pub struct SimRun {
    world: World,
    position: u64,
    script: Option<ActiveScript>,
    /// Steps that replace the script, sorted by time.
    schedule: Arc<[Step]>,
    schedule_done: usize,
    /// Steps that a user did by hand, each with its command.
    manual_steps: Arc<[(ManualStep, Command)]>,
    manual_done: usize,
}

/// A script that has not ended.
#[derive(Clone)]
struct ActiveScript {
    script: Script,
    /// When the script gets its next snapshot.
    next_check: Duration,
}

/// What can be due at a time.
enum Due {
    ManualStep,
    Event,
    ScheduledStep,
    ScriptCheck,
}

impl SimRun {
    /// A run at its start. The script is played unless `spec` has steps.
    ///
    /// # Errors
    /// When the system cannot be simulated.
    pub fn new(system: Arc<System>, spec: &RunSpec) -> Result<Self, String> {
        let steps = if spec.steps.is_none() { Some(system.steps.clone()) } else { None };
        let mut run = Self::without_script(system, spec)?;
        run.script = steps.map(|steps| ActiveScript {
            script: Script::new(steps, run.commands_done()),
            next_check: SNAPSHOT_EVERY,
        });
        Ok(run)
    }

    /// A run at its start, without the script. The caller can play one with a
    /// [`ScriptPlayer`](crate::run::player::ScriptPlayer).
    ///
    /// # Errors
    /// As [`SimRun::new`].
    pub fn without_script(system: Arc<System>, spec: &RunSpec) -> Result<Self, String> {
        let is_command = |step: &&Step| !step.action.is_wait();
        let schedule = spec.steps.iter().flatten().filter(is_command).cloned().collect();
        let world = World::new(system, spec.seed)?;
        let commands = spec.manual_commands().map_err(|why| why.to_string())?;
        let manual = spec.manual_steps.iter().cloned().zip(commands).collect();
        Ok(Self {
            world,
            position: 0,
            script: None,
            schedule,
            schedule_done: 0,
            manual_steps: manual,
            manual_done: 0,
        })
    }

    pub fn world(&self) -> &World {
        &self.world
    }

    /// The world, to end the run with commands that are not part of it.
    pub fn world_mut(&mut self) -> &mut World {
        &mut self.world
    }

    /// The number of turns so far. A turn is one event of the world, or one command with everything
    /// that happens while it is carried out.
    pub fn position(&self) -> u64 {
        self.position
    }

    pub fn now(&self) -> Duration {
        self.world.now()
    }

    /// The number of script steps that are done, and of all. `None` after the end of the script.
    pub fn script(&self) -> Option<(usize, usize)> {
        self.script.as_ref().map(|active| active.script.progress())
    }

    /// Whether all scheduled and manual steps are done.
    pub fn is_done(&self) -> bool {
        self.schedule_done == self.schedule.len() && self.manual_done == self.manual_steps.len()
    }

    /// How many steps of the schedule are done.
    pub fn steps_done(&self) -> usize {
        self.schedule_done
    }

    /// The new trace entries since the last call.
    pub fn take_entries(&mut self) -> Vec<Arc<Entry>> {
        self.world.take_entries()
    }

    pub fn snapshot(&mut self) -> Snapshot {
        let snapshot = self.world.snapshot();
        Snapshot { commands_done: self.commands_done(), ..snapshot }
    }

    /// A snapshot that has only what a script reads.
    pub fn snapshot_for_script(&mut self) -> Snapshot {
        let snapshot = self.world.snapshot_for_script();
        Snapshot { commands_done: self.commands_done(), ..snapshot }
    }

    /// Goes one turn forward and returns true, if a turn is due by `until`. Otherwise time advances
    /// to `until`. Without `until`, waits for the next turn, and returns false if there is none.
    pub fn step_until(&mut self, until: Option<Duration>) -> bool {
        loop {
            if let Some(command) = self.take_due_command() {
                self.execute(command);
                return true;
            }
            let Some(next) = self.next_at() else {
                if let Some(until) = until {
                    self.world.run_until(until);
                }
                return false;
            };
            let next = next.max(self.now());
            if let Some(until) = until
                && until < next
            {
                self.world.run_until(until);
                return false;
            }
            if self.world.next_at().is_some_and(|at| at <= next) {
                self.position += 1;
                return self.world.step_until(next);
            }
            if self.now() < next {
                self.world.run_until(next);
                continue;
            }
            // Only the script's check is left at this time. A user's command at the same time must
            // come before it, so the check waits for the next call.
            if until == Some(next) {
                return false;
            }
            if self.check_script() {
                return true;
            }
        }
    }

    /// Simulates everything up to this time.
    pub fn run_until(&mut self, until: Duration) {
        while self.step_until(Some(until)) {}
    }

    /// Carries out a user's step now and removes the later ones.
    pub(super) fn execute_manual(&mut self, action: StepAction, command: Command) {
        let done = &self.manual_steps[..self.manual_done];
        let step = ManualStep { at: self.now(), after_turn: self.position(), action };
        self.manual_steps = done.iter().cloned().chain([(step, command)]).collect();
        self.step_until(Some(self.now()));
    }

    /// The user's steps that are done.
    pub(super) fn manual_steps_done(&self) -> Vec<ManualStep> {
        self.manual_steps[..self.manual_done].iter().map(|(step, _)| step.clone()).collect()
    }

    /// The system and the files of the user's last edit, if that is still to come.
    pub(super) fn later_edit(&self) -> Option<(Arc<System>, Arc<Folder>)> {
        self.manual_steps[self.manual_done..].iter().rev().find_map(|(_, command)| match command {
            Command::ChangeSystem(system, files) => Some((Arc::clone(system), Arc::clone(files))),
            _ => None,
        })
    }

    fn next_manual_step(&self) -> Option<&ManualStep> {
        self.manual_steps.get(self.manual_done).map(|(step, _)| step)
    }

    /// Takes the later manual steps from another run, which must have the same past.
    pub(super) fn copy_manual_steps(&mut self, other: &Self) {
        self.manual_steps = Arc::clone(&other.manual_steps);
    }

    /// The commands that the script has sent, without scheduled and manual steps.
    fn commands_done(&self) -> u64 {
        self.world.commands_done() - (self.schedule_done + self.manual_done) as u64
    }

    /// Carries out a command now, as one turn.
    pub fn execute(&mut self, command: Command) {
        self.position += 1;
        self.world.execute(command);
    }

    /// What goes first of all that is due now, in the order that the head of this file lists.
    fn first_due(&self) -> Option<Due> {
        let is_due = |at: Duration| at <= self.now();
        let manual_step = self.next_manual_step().filter(|step| is_due(step.at));
        if manual_step.is_some_and(|step| step.after_turn <= self.position) {
            Some(Due::ManualStep)
        } else if self.world.next_at().is_some_and(is_due) {
            Some(Due::Event)
        } else if self.next_scheduled_at().is_some_and(is_due) {
            Some(Due::ScheduledStep)
        } else if self.next_check().is_some_and(is_due) {
            Some(Due::ScriptCheck)
        } else if manual_step.is_some() {
            Some(Due::ManualStep)
        } else {
            None
        }
    }

    /// If a manual or scheduled step goes first now, counts it as done and returns its command.
    fn take_due_command(&mut self) -> Option<Command> {
        match self.first_due()? {
            Due::ManualStep => {
                let (_, command) = self.manual_steps[self.manual_done].clone();
                self.manual_done += 1;
                Some(command)
            }
            // A message that loops for ever ends the schedule.
            Due::ScheduledStep if self.world.has_endless_loop() => {
                self.schedule = self.schedule[..self.schedule_done].into();
                None
            }
            Due::ScheduledStep => {
                let command = to_command(&self.schedule[self.schedule_done].action);
                self.schedule_done += 1;
                Some(command)
            }
            Due::Event | Due::ScriptCheck => None,
        }
    }

    /// The time of the next event or step, if there is any.
    pub fn next_at(&self) -> Option<Duration> {
        let manual = self.next_manual_step().map(|step| step.at);
        let times = [manual, self.world.next_at(), self.next_scheduled_at(), self.next_check()];
        times.into_iter().flatten().min()
    }

    fn next_scheduled_at(&self) -> Option<Duration> {
        self.schedule.get(self.schedule_done).map(|step| step.at.unwrap_or_default())
    }

    fn next_check(&self) -> Option<Duration> {
        self.script.as_ref().map(|active| active.next_check)
    }

    /// Gives the script a snapshot. Returns true if it sent a command.
    fn check_script(&mut self) -> bool {
        let Some(mut active) = self.script.take() else { return false };
        let snapshot = self.snapshot();
        let now = self.now();
        loop {
            match active.script.next_action(&snapshot, now) {
                ScriptAction::Send(_, command) => {
                    self.execute(command);
                    active.next_check = now + SNAPSHOT_EVERY;
                    self.script = Some(active);
                    return true;
                }
                ScriptAction::StepDone(_) => {}
                ScriptAction::Wait { until } => {
                    let next = now + SNAPSHOT_EVERY;
                    active.next_check = until.map_or(next, |until| until.min(next));
                    self.script = Some(active);
                    return false;
                }
                ScriptAction::Sleep { until } => {
                    active.next_check = until;
                    self.script = Some(active);
                    return false;
                }
                ScriptAction::TimedOut(_) | ScriptAction::Done => return false,
            }
        }
    }
}
