//! The basic operations from which the trials of `twinboard test` are written: look at the running
//! system, have a step carried out, and wait for a condition. The time limits for the client under
//! test are here, too.
//!
//! Nothing here sleeps. The player is suspended until it gets the next [`Look`](super::Look).

use std::future::poll_fn;
use std::task::Poll;
use std::time::Duration;

use super::{Player, Update};
use crate::run::trials::Step;
use crate::run::trials::problem::Problem;

/// The time for what a client does once a minute.
pub(super) const GOOD_MINUTE: Duration = Duration::from_secs(65);
/// The time for what a client does at once, also on a busy machine.
pub(super) const SLACK: Duration = Duration::from_secs(14);
/// A shorter allowance, for example for what the client has already failed to do once.
pub(super) const SHORT_SLACK: Duration = Duration::from_secs(4);
/// A trial that needs a longer wait is played only with `--patience`.
pub(super) const MAX_WAIT: Duration = Duration::from_secs(375);
/// A supervisor starts a program again after this time.
const RESTART_DELAY: Duration = Duration::from_secs(1);
/// A longer time between two looks is a stall of the machine, and does not count against the
/// client.
const MAX_TICK: Duration = Duration::from_secs(1);

impl Player {
    /// Waits for the next look, and records what it shows.
    pub(super) async fn look(&mut self) {
        let look = poll_fn(|_| self.looks.try_recv().map_or(Poll::Pending, Poll::Ready)).await;
        for entry in &look.entries {
            self.log.record(&self.plan.subject, entry);
        }
        self.now = look.now.max(self.now);
        self.program = look.program;
        if let Some(program) = &self.program {
            self.tracebacks.read(program, self.now);
        }
        if self.changed_id.is_none() {
            self.changed_id = self.judge(&(self.now..self.now)).changed_id();
        }
    }

    /// Returns when the world has carried out the step.
    pub(super) async fn send(&mut self, step: Step) {
        if step == Step::StartProgram {
            self.greetings.clear();
        }
        self.report(Update::Step(step));
        self.look().await;
    }

    /// Waits until `is_reached`, and returns whether that happened within `limit`. The user sees
    /// `goal` after "waiting until". A supervised program that ends meanwhile is started again.
    pub(super) async fn wait_even_if_ended(
        &mut self,
        goal: &'static str,
        mut limit: Duration,
        mut is_reached: impl FnMut(&Self) -> bool,
    ) -> bool {
        self.report(Update::Wait(goal, self.now + limit));
        while !is_reached(self) {
            if limit.is_zero() {
                return false;
            }
            let before = self.now;
            if self.is_restart_due() {
                self.send(Step::StartProgram).await;
            } else {
                self.look().await;
            }
            limit = limit.saturating_sub(self.now.saturating_sub(before).min(MAX_TICK));
        }
        true
    }

    /// Like [`Self::wait_even_if_ended`], but gives up as soon as the program has ended.
    pub(super) async fn wait_until(
        &mut self,
        goal: &'static str,
        limit: Duration,
        mut is_reached: impl FnMut(&Self) -> bool,
    ) -> bool {
        self.wait_even_if_ended(goal, limit, |player| player.has_ended() || is_reached(player))
            .await
            && is_reached(self)
    }

    /// Lets this time pass, unless the program ends.
    pub(super) async fn pause(&mut self, goal: &'static str, time: Duration) {
        self.wait_until(goal, time, |_| false).await;
    }

    /// Whether the program has ended by itself, and its supervisor would start it again by now.
    fn is_restart_due(&self) -> bool {
        let ended = self.log.processes.last().and_then(|process| process.ended);
        self.plan.is_supervised
            && self.log.exit_success().is_some()
            && ended.is_some_and(|at| self.now >= at + RESTART_DELAY)
    }

    /// Whether the program does not run, and no supervisor will start it.
    pub(super) fn has_ended(&self) -> bool {
        self.is_program()
            && !self.log.runs()
            && !(self.plan.is_supervised && self.log.exit_success().is_some())
    }

    /// How long the client may take until it tries to connect.
    pub(super) fn time_to_connect(&self) -> Duration {
        let has_given_up = self
            .problems
            .iter()
            .any(|(_, problem)| matches!(problem, Problem::NoFirstConnection(_)));
        // Without a network loop, it learns of the end of its connection only with a ping or a
        // message.
        let ping = (self.profile.keep_alive() + SHORT_SLACK).min(MAX_WAIT);
        let period = match self.profile.periods().min() {
            Some(period) => period,
            // It is probably there to publish, at a pace that a short test has not seen.
            None if !self.plan.is_thorough && self.log.subscribes == 0 => Duration::from_mins(1),
            None => Duration::ZERO,
        };
        let message = 2 * period + SHORT_SLACK;
        // A client that has failed to connect once is not waited for as long again.
        let usual = if has_given_up { 2 * SLACK } else { GOOD_MINUTE.max(ping) };
        usual.max(message).max(self.plan.patience + SHORT_SLACK) + self.back_off()
    }

    /// A tighter limit than [`Self::time_to_connect`], once the client has shown how long it
    /// pauses.
    pub(super) fn usual_time_to_connect(&self) -> Duration {
        match self.longest_pause {
            Some(_) => SLACK.max(self.plan.patience) + self.back_off(),
            None => self.time_to_connect(),
        }
    }

    /// The allowance for the client's back-off and start. Some libraries go on doubling their pause
    /// from one outage to the next.
    fn back_off(&self) -> Duration {
        4 * self.longest_pause.unwrap_or_default() + 2 * self.profile.start_time
    }
}
