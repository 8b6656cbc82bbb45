//! Plays the script of a scenario in either world. [`Script`] decides what comes next, and the
//! [`ScriptPlayer`] does the sending and the waiting.
//!
//! ```text
//! steps --> Script --> Command --> ScriptTarget (a world) --> Snapshot --> Script ...
//! ```

mod conclusion;
mod virtual_time;

use std::ops::ControlFlow;
use std::sync::Arc;
use std::time::Duration;

pub use self::conclusion::Outcome;
pub use self::virtual_time::{SNAPSHOT_EVERY, VirtualTime};
use twinboard_configuration::conf::scenario::Step;
use twinboard_configuration::system::command::Command;
use twinboard_messaging::text::visible;

use super::script::{Script, ScriptAction};
use crate::world::snapshot::{NodeView, RunState, Snapshot};

/// The time limit for one command, and for a new snapshot.
pub const COMMAND_TIMEOUT: Duration = Duration::from_secs(30);

/// What the next snapshot must show. A simulated world skips the snapshots before it, because each
/// costs time.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum WaitFor {
    /// The effect of a command.
    Command,
    /// Any change.
    Change,
    /// The state at the end of the wait.
    End,
}

/// What a world answers to a script that waits for its last command.
pub enum Answer {
    /// The command has reached its goal, and a script has nothing else to learn.
    Done,
    /// As from [`ScriptTarget::next_snapshot`].
    Snapshot(Option<Arc<Snapshot>>),
}

/// A world in which a script can be played.
pub trait ScriptTarget {
    /// Why the script cannot continue: the world has ended, or the run was stopped.
    type Error;
    fn now(&self) -> Duration;
    /// Sends a command to the world.
    ///
    /// # Errors
    /// When the script cannot continue.
    fn send(&mut self, command: Command) -> Result<(), Self::Error>;
    /// Waits for the next snapshot, at most for `within`. `None` if there is none. The snapshot may
    /// be an earlier one than `wait_for` asks for.
    ///
    /// # Errors
    /// When the script cannot continue.
    fn next_snapshot(
        &mut self,
        within: Duration,
        wait_for: WaitFor,
    ) -> Result<Option<Arc<Snapshot>>, Self::Error>;
    /// Waits for the last command. The time for a snapshot grows with the system, so a world may
    /// answer without one, unless the script `needs_snapshot`.
    fn await_command(&mut self, _needs_snapshot: bool) -> Result<Answer, Self::Error> {
        self.next_snapshot(COMMAND_TIMEOUT, WaitFor::Command).map(Answer::Snapshot)
    }
    /// Why the run must end now, in words; none if it can continue.
    fn end_reason(&self) -> Option<String> {
        None
    }
    /// The error for a world that does not carry out a command within [`COMMAND_TIMEOUT`].
    fn timeout_error(&self) -> Self::Error;
}

/// What a player tells its caller while it plays a script.
pub enum Progress<'a> {
    /// The script acts on this snapshot.
    Snapshot(&'a Snapshot),
    /// A step has sent its command, or has ended its wait. If it has `failed`, the script stops.
    Step { step: &'a Step, index: usize, now: Duration, failed: Option<String> },
    /// The command of the last step has not reached its goal, for this reason. The script goes on.
    NotDone(String),
}

/// Plays scripts in one world, its `target`.
pub struct ScriptPlayer<'a, S: ScriptTarget> {
    pub target: &'a mut S,
    /// The newest snapshot of the world.
    pub snapshot: Arc<Snapshot>,
    /// The value of `commands_done` when the world has carried out all commands so far.
    pub commands_sent: u64,
    /// The loop of messages that has ended the last script, in words.
    pub ended_by: Option<Arc<str>>,
}

impl<'a, S: ScriptTarget> ScriptPlayer<'a, S> {
    /// Waits for the first snapshot.
    ///
    /// # Errors
    /// When there is no snapshot in time, or the script cannot continue.
    pub fn new(target: &'a mut S) -> Result<Self, S::Error> {
        let snapshot = target
            .next_snapshot(COMMAND_TIMEOUT, WaitFor::Command)?
            .ok_or_else(|| target.timeout_error())?;
        let commands_sent = snapshot.commands_done;
        Ok(Self { target, snapshot, commands_sent, ended_by: None })
    }

    /// Why a broker or a balancer cannot start; then no script can be played.
    pub fn start_error(&self) -> Option<String> {
        for host in &self.snapshot.hosts {
            for node in &host.nodes {
                let RunState::Failed(why) = node.run() else { continue };
                let name = match node {
                    NodeView::Broker(_) => host.title.as_str(),
                    NodeView::Balancer(balancer) => balancer.name.as_str(),
                    NodeView::Program(_) => continue,
                };
                return Some(format!("{} cannot start: {why}", visible(name)));
            }
        }
        None
    }

    /// Plays these steps until all are done, a condition is not met in time, or the run must end. A
    /// message that goes round in a loop ends them, too, if the scenario has no loop protection
    /// (`fuse`). Calls `on_step` after each step with its index, the time, and the reason if it
    /// failed. A command that the world refuses is not a failure here.
    ///
    /// # Errors
    /// When the script cannot continue.
    pub fn play(
        &mut self,
        steps: Vec<Step>,
        mut on_step: impl FnMut(&Step, usize, Duration, Option<String>),
    ) -> Result<(), S::Error> {
        self.play_and_watch(steps, |progress| {
            if let Progress::Step { step, index, now, failed } = progress {
                on_step(step, index, now, failed);
            }
        })
    }

    /// As [`Self::play`], but `watch` learns all that happens.
    pub fn play_and_watch(
        &mut self,
        steps: Vec<Step>,
        mut watch: impl FnMut(Progress<'_>),
    ) -> Result<(), S::Error> {
        let mut script = Script::new(steps, self.commands_sent);
        let known_loop = self.snapshot.found_loop.clone();
        while self.play_turn(&mut script, known_loop.as_ref(), &mut watch)?.is_continue() {}
        Ok(())
    }

    /// Lets the script act once, or wait once. Breaks at its end. `known_loop` is a loop of
    /// messages that was found before the script began, and so does not end it.
    pub(super) fn play_turn(
        &mut self,
        script: &mut Script,
        known_loop: Option<&Arc<str>>,
        watch: &mut impl FnMut(Progress<'_>),
    ) -> Result<ControlFlow<()>, S::Error> {
        let now = self.target.now();
        watch(Progress::Snapshot(&self.snapshot));
        if let Some(why) = script.take_not_done(&self.snapshot, now) {
            watch(Progress::NotDone(why));
        }
        // Without loop protection (`fuse`), a new loop of messages would never end.
        let found_loop = self.snapshot.found_loop.as_ref();
        let is_endless = found_loop != known_loop && self.snapshot.system.fuse.is_none();
        self.ended_by = if is_endless { found_loop.cloned() } else { None };
        if self.ended_by.is_some() {
            return Ok(ControlFlow::Break(()));
        }
        if let Some(why) = self.target.end_reason() {
            let (index, _) = script.progress();
            if let Some(step) = script.steps().get(index) {
                watch(Progress::Step { step, index, now, failed: Some(why) });
            }
            return Ok(ControlFlow::Break(()));
        }
        let action = script.next_action(&self.snapshot, now);
        self.commands_sent = script.commands_sent();
        let mut on_step = |index: usize, failed| {
            watch(Progress::Step { step: &script.steps()[index], index, now, failed });
        };
        match action {
            ScriptAction::Send(index, command) => {
                on_step(index, None);
                self.target.send(command)?;
            }
            ScriptAction::StepDone(index) => on_step(index, None),
            // The world has not yet carried out the last command.
            ScriptAction::Wait { until: None } => {
                match self.target.await_command(script.needs_snapshot())? {
                    Answer::Done => script.confirm(),
                    Answer::Snapshot(Some(next)) => self.snapshot = next,
                    Answer::Snapshot(None) if self.target.end_reason().is_some() => {}
                    Answer::Snapshot(None) => return Err(self.target.timeout_error()),
                }
            }
            ScriptAction::Wait { until: Some(until) } => {
                self.refresh_snapshot(until.saturating_sub(now), WaitFor::Change)?;
            }
            ScriptAction::Sleep { until } => {
                self.refresh_snapshot(until.saturating_sub(now), WaitFor::End)?;
            }
            ScriptAction::TimedOut(index) => {
                on_step(index, Some(script.timeout_reason(index, &self.snapshot)));
                return Ok(ControlFlow::Break(()));
            }
            ScriptAction::Done => return Ok(ControlFlow::Break(())),
        }
        Ok(ControlFlow::Continue(()))
    }

    /// Waits until a snapshot meets a condition, at most until the time `until`.
    pub fn wait_until(
        &mut self,
        until: Duration,
        is_met: impl Fn(&Snapshot) -> bool,
    ) -> Result<(), S::Error> {
        while !is_met(&self.snapshot) && self.target.end_reason().is_none() {
            let remaining = until.saturating_sub(self.target.now());
            let has_pending_command = self.snapshot.commands_done < self.commands_sent;
            let wait_for = if has_pending_command { WaitFor::Command } else { WaitFor::Change };
            if remaining.is_zero() || !self.refresh_snapshot(remaining, wait_for)? {
                break;
            }
        }
        Ok(())
    }

    /// Waits for the next snapshot, and stores it. Returns false if none has come in time.
    fn refresh_snapshot(&mut self, within: Duration, wait_for: WaitFor) -> Result<bool, S::Error> {
        let Some(next) = self.target.next_snapshot(within, wait_for)? else { return Ok(false) };
        self.snapshot = next;
        Ok(true)
    }
}
