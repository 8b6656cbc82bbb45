//! Plays the script of a scenario, and evaluates the result.
//!
//! A *world* runs the brokers and programs, in real or in simulated time, and shows its state in
//! snapshots. [`Script`] decides what comes next; the [`ScriptPlayer`] does the sending and the
//! waiting. At the end it lets messages in flight arrive, checks the scenario's expectations, and
//! asks for the *verdict* on lost and duplicated messages.
//!
//! ```text
//! steps --> Script --> Command --> ScriptTarget (a world) --> Snapshot --> Script ...
//!                                                                |
//!                     at the end: settle, judge --> Outcome <----+
//! ```

use std::convert::Infallible;
use std::ops::ControlFlow;
use std::sync::Arc;
use std::time::Duration;

use super::script::{Script, ScriptAction};
use crate::conf::scenario::{BreachKind, Expectation, Step};
use crate::system::command::Command;
use crate::text::visible;
use crate::verdict::Verdict;
use crate::world::condition::unmet_reasons;
use crate::world::sim::World;
use crate::world::snapshot::{NodeView, RunState, Snapshot};

/// The time limit for one command, and for a new snapshot.
pub const COMMAND_TIMEOUT: Duration = Duration::from_secs(30);
/// The shortest time between two snapshots of a simulated world.
pub const SNAPSHOT_EVERY: Duration = Duration::from_millis(16);

/// If programs show different states at the end of a run, they get this time to agree, at most
/// [`MAX_PAUSES`] times.
const PAUSE: Duration = Duration::from_millis(500);
const MAX_PAUSES: usize = 4;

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
    /// Why the run must end now, in words; none if it can continue.
    fn end_reason(&self) -> Option<String> {
        None
    }
    /// The error for a world that does not carry out a command within [`COMMAND_TIMEOUT`].
    fn timeout_error(&self) -> Self::Error;
}

#[derive(Debug, Clone)]
pub struct Outcome {
    /// Each expectation, and the reason if it is not met.
    pub expectations: Vec<(Expectation, Option<String>)>,
    pub verdict: Arc<Verdict>,
    pub snapshot: Arc<Snapshot>,
}

/// What a player tells its caller while it plays a script.
#[cfg_attr(not(feature = "live"), expect(dead_code, reason = "only the commands read all of it"))]
pub(crate) enum Progress<'a> {
    /// The script acts on this snapshot.
    Snapshot(&'a Snapshot),
    /// A step has sent its command, or has ended its wait. If it has `failed`, the script stops.
    Step { step: &'a Step, index: usize, now: Duration, failed: Option<String> },
    /// The command of the last step has not reached its goal, for this reason. The script goes on.
    NotDone(String),
}

pub struct ScriptPlayer<'a, S: ScriptTarget> {
    pub target: &'a mut S,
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
    /// failed. A command that the world refuses is no failure here.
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
    pub(crate) fn play_and_watch(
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
        let found_loop = self.snapshot.found_loop.as_ref();
        let is_endless = found_loop != known_loop && self.snapshot.system.fuse.is_none();
        self.ended_by = if is_endless { found_loop.cloned() } else { None };
        if self.ended_by.is_some() {
            return Ok(ControlFlow::Break(()));
        }
        if let Some(why) = self.target.end_reason() {
            let index = script.progress().0;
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
            ScriptAction::Wait { until: None } => {
                if !self.wait(COMMAND_TIMEOUT, WaitFor::Command)?
                    && self.target.end_reason().is_none()
                {
                    return Err(self.target.timeout_error());
                }
            }
            ScriptAction::Wait { until: Some(until) } => {
                self.wait(until.saturating_sub(now), WaitFor::Change)?;
            }
            ScriptAction::Sleep { until } => {
                self.wait(until.saturating_sub(now), WaitFor::End)?;
            }
            ScriptAction::TimedOut(index) => {
                on_step(index, Some(script.timeout_reason(index, &self.snapshot)));
                return Ok(ControlFlow::Break(()));
            }
            ScriptAction::Done => return Ok(ControlFlow::Break(())),
        }
        Ok(ControlFlow::Continue(()))
    }

    /// Waits for messages in flight: for the time `settle`, and longer while their number falls
    /// quickly. Then waits at most `settle` for the expectations, and lets the world judge the run.
    ///
    /// # Errors
    /// When the script cannot continue.
    pub fn conclude(
        &mut self,
        expectations: &[Expectation],
        settle: Duration,
    ) -> Result<Outcome, S::Error> {
        self.settle(settle)?;
        self.wait_for(expectations, settle)?;
        let expectations =
            expectations.iter().cloned().zip(reasons(expectations, &self.snapshot)).collect();
        self.judge()?;
        // States differ while the message that makes them equal is still with its publisher, or not
        // yet acknowledged.
        for _ in 0..MAX_PAUSES {
            let is_about_states = |kind| matches!(kind, BreachKind::Disagree | BreachKind::Shows);
            let may_settle =
                self.snapshot.verdict.breaches.iter().any(|breach| is_about_states(breach.kind));
            if !may_settle || self.ended_by.is_some() || self.target.end_reason().is_some() {
                break;
            }
            self.wait_until(self.target.now() + PAUSE, |_| false)?;
            self.judge()?;
        }
        let verdict = Arc::clone(&self.snapshot.verdict);
        let snapshot = Arc::clone(&self.snapshot);
        Ok(Outcome { expectations, verdict, snapshot })
    }

    fn judge(&mut self) -> Result<(), S::Error> {
        self.send(Command::Judge)?;
        while self.snapshot.commands_done < self.commands_sent {
            if !self.wait(COMMAND_TIMEOUT, WaitFor::Command)? {
                return Err(self.target.timeout_error());
            }
        }
        Ok(())
    }

    /// Waits until the expectations are met, at most for `settle`. Returns the lines of those that
    /// are not, and why.
    ///
    /// # Errors
    /// When the script cannot continue.
    pub fn wait_for(
        &mut self,
        expectations: &[Expectation],
        settle: Duration,
    ) -> Result<Vec<(usize, String)>, S::Error> {
        let until = self.target.now() + settle;
        self.wait_until(until, |snapshot| {
            reasons(expectations, snapshot).all(|why| why.is_none())
        })?;
        let all = expectations.iter().zip(reasons(expectations, &self.snapshot));
        Ok(all.filter_map(|(expectation, why)| Some((expectation.line, why?))).collect())
    }

    /// Waits for the messages in flight. If deliveries stall because a packet was dropped,
    /// reconnects the clients: MQTT sends such a packet again only on a new connection.
    fn settle(&mut self, settle: Duration) -> Result<(), S::Error> {
        let mut until = self.target.now() + settle;
        let commands_sent = self.commands_sent;
        let is_settled = move |snapshot: &Snapshot| {
            snapshot.verdict.counts.under_way == 0 && snapshot.commands_done >= commands_sent
        };
        let is_over =
            |snapshot: &Snapshot| is_settled(snapshot) || snapshot.verdict.counts.stalled > 0;
        loop {
            let before = backlog(&self.snapshot);
            self.wait_until(until, is_over)?;
            // A backlog that shrinks by less than a tenth would keep the user waiting for too long.
            let is_shrinking = backlog(&self.snapshot) < before - before / 10;
            if is_over(&self.snapshot) || !is_shrinking {
                break;
            }
            until += settle;
        }
        if self.snapshot.verdict.counts.stalled > 0 {
            self.send(Command::Reconnect)?;
            let commands_sent = self.commands_sent;
            self.wait_until(until, |snapshot| {
                is_settled(snapshot)
                    && snapshot.commands_done >= commands_sent
                    && snapshot.verdict.counts.stalled == 0
            })?;
        }
        Ok(())
    }

    fn send(&mut self, command: Command) -> Result<(), S::Error> {
        self.commands_sent += 1;
        self.target.send(command)
    }

    /// Waits until a snapshot meets a condition, at most until the time `until`.
    pub(crate) fn wait_until(
        &mut self,
        until: Duration,
        is_met: impl Fn(&Snapshot) -> bool,
    ) -> Result<(), S::Error> {
        while !is_met(&self.snapshot) && self.target.end_reason().is_none() {
            let remaining = until.saturating_sub(self.target.now());
            let is_old = self.snapshot.commands_done < self.commands_sent;
            let wait_for = if is_old { WaitFor::Command } else { WaitFor::Change };
            if remaining.is_zero() || !self.wait(remaining, wait_for)? {
                break;
            }
        }
        Ok(())
    }

    /// Waits for the next snapshot. Returns whether there is one.
    fn wait(&mut self, within: Duration, wait_for: WaitFor) -> Result<bool, S::Error> {
        let Some(next) = self.target.next_snapshot(within, wait_for)? else { return Ok(false) };
        self.snapshot = next;
        Ok(true)
    }
}

/// A measure of the messages that have not arrived. Brokers count, too, because the ledger forgets
/// some of very many.
fn backlog(snapshot: &Snapshot) -> u64 {
    let queued: usize = snapshot.brokers().map(|(_, broker)| broker.counts.queued).sum();
    let unsent = snapshot.programs().map(|(_, program)| program.state.shown.unsent);
    unsent.fold(snapshot.verdict.counts.under_way + queued as u64, u64::saturating_add)
}

/// For each expectation the reason why it is not met.
fn reasons(
    expectations: &[Expectation],
    snapshot: &Snapshot,
) -> impl Iterator<Item = Option<String>> {
    unmet_reasons(expectations.iter().map(|expectation| &expectation.condition), snapshot)
}

/// A world whose time passes only in [`VirtualTime::run_until`].
pub trait VirtualTime {
    fn now(&self) -> Duration;
    /// When something happens next; none if nothing will.
    fn next_at(&self) -> Option<Duration>;
    /// See [`ScriptTarget::end_reason`].
    fn end_reason(&self) -> Option<String> {
        None
    }
    /// Carries out a command at once.
    fn execute(&mut self, command: Command);
    /// Simulates everything up to this time.
    fn run_until(&mut self, until: Duration);
    /// The current state, as scripts see it.
    fn snapshot(&mut self) -> Snapshot;
}

impl VirtualTime for World {
    fn now(&self) -> Duration {
        World::now(self)
    }

    fn next_at(&self) -> Option<Duration> {
        World::next_at(self)
    }

    fn execute(&mut self, command: Command) {
        World::execute(self, command);
    }

    fn run_until(&mut self, until: Duration) {
        World::run_until(self, until);
    }

    fn snapshot(&mut self) -> Snapshot {
        World::snapshot(self)
    }
}

impl<T: VirtualTime> ScriptTarget for T {
    type Error = Infallible;

    fn now(&self) -> Duration {
        VirtualTime::now(self)
    }

    fn send(&mut self, command: Command) -> Result<(), Infallible> {
        self.execute(command);
        Ok(())
    }

    fn next_snapshot(
        &mut self,
        within: Duration,
        wait_for: WaitFor,
    ) -> Result<Option<Arc<Snapshot>>, Infallible> {
        let now = VirtualTime::now(self);
        let wait = match wait_for {
            WaitFor::Command => SNAPSHOT_EVERY,
            WaitFor::Change => {
                // Snapshots have a fixed distance. Those before the next event would be equal to
                // the last one.
                let quiet = self.next_at().map_or(within, |at| at.saturating_sub(now).min(within));
                let snapshots = quiet.as_nanos().div_ceil(SNAPSHOT_EVERY.as_nanos()).max(1);
                SNAPSHOT_EVERY * u32::try_from(snapshots).unwrap_or(u32::MAX)
            }
            WaitFor::End => within,
        };
        if within > Duration::ZERO {
            self.run_until(now + wait.min(within));
        }
        Ok(Some(Arc::new(self.snapshot())))
    }

    fn end_reason(&self) -> Option<String> {
        VirtualTime::end_reason(self)
    }

    fn timeout_error(&self) -> Infallible {
        unreachable!("a simulated world carries out each command at once")
    }
}
