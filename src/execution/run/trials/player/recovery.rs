//! Waits until the client under test behaves as it did before a failure, and restarts its program
//! if a trial has left it broken.
//!
//! Not every difference is caused by the failure: a program may publish ten readings and then stop
//! anyway. So before a silent topic or a clean exit is held against a program, a new process that
//! is left undisturbed shows whether it does the same.

use std::mem::discriminant;
use std::ops::Range;
use std::time::Duration;

use twinboard_messaging::mqtt::Topic;
use twinboard_messaging::text::listed;

use super::Player;
use super::waits::{GOOD_MINUTE, SHORT_SLACK, SLACK};
use crate::run::trials::judge::Judge;
use crate::run::trials::problem::Problem;
use crate::run::trials::profile::Style;
use crate::run::trials::series::{GREETING, Rhythm};
use crate::run::trials::{Step, Trial};

/// A result must hold for this time: packets and the events of the broker are reported one after
/// the other.
pub(super) const STEADY_TIME: Duration = Duration::from_millis(500);

/// How much the client has sent right after a connection. If that grows each time, it probably
/// adds another handler in its connect callback.
#[derive(Clone, Copy)]
pub(super) struct Greeting {
    subscriptions: u32,
    messages: u32,
}

impl Player {
    /// Compares the client's present behaviour with its profile, after a failure in this time.
    pub(super) fn judge(&self, failure: &Range<Duration>) -> Judge<'_> {
        Judge { log: &self.log, profile: &self.profile, failure: failure.clone(), now: self.now }
    }

    /// Returns whether a trial can begin. A broken program gets a new process first.
    pub(super) async fn prepare(&mut self, trial: Trial) -> bool {
        let is_ready = |player: &Self| {
            !player.has_ended() && (player.log.is_connected() || !player.profile.stays_connected())
        };
        if self.is_program() && (self.is_broken || !is_ready(self)) {
            // These trials end the process anyway, so they do not wait for its regular messages.
            if trial.needs_program() {
                self.profile.rhythms.clear();
            }
            self.restart().await;
        }
        let is_ready = self.wait_until("it connects", SLACK, is_ready).await;
        if is_ready && !self.is_broken {
            self.profile.learn(&self.log, &self.calm, self.now);
        }
        is_ready
    }

    pub(super) async fn kill(&mut self) {
        self.send(Step::KillProgram).await;
        self.wait_even_if_ended("its connection ends", SLACK, |player| !player.log.is_connected())
            .await;
        // A new process need not publish all that the old one has.
        self.profile.retained.clear();
    }

    /// Gives the program a new process. Returns the time at which that has connected, if it has.
    pub(super) async fn start_new_process(&mut self) -> Option<Duration> {
        self.kill().await;
        let started = self.now;
        self.send(Step::StartProgram).await;
        self.is_broken = false;
        self.await_connection(started, self.time_to_connect()).await
    }

    /// Gives the program a new process, and waits until that behaves as usual.
    pub(super) async fn restart(&mut self) {
        let subscribes = self.log.subscribes;
        if let Some(connected) = self.start_new_process().await {
            self.pause("it has finished its start", self.profile.busy_time).await;
            self.settle(&(connected..connected)).await;
            self.calm.push(connected..self.now);
            self.note_greeting(connected, subscribes);
        }
    }

    /// Waits for the client's first connection after `since`, and returns its time.
    pub(super) async fn await_connection(
        &mut self,
        since: Duration,
        limit: Duration,
    ) -> Option<Duration> {
        self.until_network_thread_acts("it connects", limit, |player| {
            !player.log.connections_since(since).is_empty()
        })
        .await;
        self.log.connections_since(since).first().copied()
    }

    /// Waits until the client does all that it did before a failure. Returns the differences that
    /// have outlasted their grace time.
    pub(super) async fn settle(&mut self, failure: &Range<Duration>) -> Vec<Problem> {
        let began = self.now;
        let mut steady_since = None;
        let longest =
            self.profile.rhythms.values().map(|rhythm| rhythm.due()).max().unwrap_or_default();
        // The client must have the time to connect, to subscribe and to publish its slowest topic.
        let limit = self.usual_time_to_connect()
            + longest.max(self.unseen_period(failure))
            + 2 * self.profile.setup_time
            + SLACK;
        self.wait_until("it subscribes and publishes as before", limit, |player| {
            let judge = player.judge(failure);
            let since = began.max(judge.recovered_at().saturating_sub(GREETING));
            let is_over = judge.has_seen_enough()
                && judge
                    .differences()
                    .iter()
                    .all(|problem| player.now >= since + player.grace_time(problem, failure));
            if !is_over {
                steady_since = None;
                return false;
            }
            player.now >= *steady_since.get_or_insert(player.now) + STEADY_TIME
        })
        .await;
        // A client that keeps reconnecting is never back for long enough to be compared.
        let made = self.log.connections_since(failure.end).len();
        if !self.judge(failure).has_seen_enough() && made > 3 * self.profile.connections.len() {
            return vec![Problem::KeepsReconnecting(made)];
        }
        self.judge(failure).differences()
    }

    /// The time that is allowed for a slow main loop, whose period a short test could not learn. It
    /// grows with the failure, in which a message of that loop may have been lost.
    fn unseen_period(&self, failure: &Range<Duration>) -> Duration {
        const SLOW_LOOP: Duration = Duration::from_secs(20);
        if self.plan.is_thorough || failure.is_empty() {
            return Duration::ZERO;
        }
        GOOD_MINUTE.min(SLOW_LOOP + failure.end.saturating_sub(failure.start))
    }

    /// How long a difference may last after the client has connected.
    fn grace_time(&self, problem: &Problem, failure: &Range<Duration>) -> Duration {
        let was_found_before =
            self.problems.iter().any(|(_, old)| discriminant(old) == discriminant(problem));
        let usual = match problem {
            Problem::FewerConnections { .. } => self.usual_time_to_connect(),
            Problem::StoppedPublishing(silent) => {
                let due = silent.iter().map(|(index, _)| self.profile.rhythms[index].due()).max();
                SLACK.max(due.unwrap_or_default() + SHORT_SLACK)
            }
            Problem::MoreMessages(_) => {
                SLACK.max(3 * self.profile.periods().max().unwrap_or_default())
            }
            _ if was_found_before || !problem.is_failure() => {
                SHORT_SLACK + 2 * self.profile.setup_time
            }
            _ => SLACK.max(self.unseen_period(failure)) + 2 * self.profile.setup_time,
        };
        if problem.is_failure() { usual.max(self.plan.patience) } else { usual }
    }

    /// Checks a `StoppedPublishing` among the problems, which may need a new process. Topics that
    /// also end without a failure are removed, and topics that others have replaced become a mere
    /// change.
    pub(super) async fn confirm_silent_topics(
        &mut self,
        problems: &mut Vec<Problem>,
        failure: &Range<Duration>,
    ) {
        let found = problems
            .extract_if(.., |problem| matches!(problem, Problem::StoppedPublishing(_)))
            .next();
        let Some(Problem::StoppedPublishing(mut silent)) = found else { return };
        let new: Vec<_> =
            self.judge(failure).new_series(&self.calm).map(|series| series.topic.clone()).collect();
        if let Some(process) = self.log.processes.last() {
            let age = self.judge(failure).recovered_at().saturating_sub(process.started);
            self.retain_lasting_series(&mut silent, age).await;
        }
        if silent.is_empty() {
            return;
        }
        let topics = listed(silent.iter().map(|(_, topic)| topic), 3);
        problems.push(if silent.len() <= new.len() {
            Problem::Changed(format!("publishes on {} in place of {topics}", listed(new, 3)))
        } else if !self.is_program() && silent.len() < self.profile.rhythms.len() {
            // A device cannot be restarted to see whether these topics end by themselves.
            Problem::Changed(format!("goes on publishing, but not on {topics}"))
        } else {
            Problem::StoppedPublishing(silent)
        });
    }

    /// Keeps those of the `silent` series that do not end by themselves: some process has still
    /// published them regularly after it had run for `age`. If necessary, a new process shows that.
    async fn retain_lasting_series(&mut self, silent: &mut Vec<(usize, Topic)>, age: Duration) {
        let is_shown = |player: &Self| {
            silent.iter().any(|(index, _)| player.log.has_published_at_age(*index, age))
        };
        if !is_shown(self)
            && let Some(connected) = self.start_new_process().await
        {
            let due = silent.iter().map(|(index, _)| self.profile.rhythms[index].due()).max();
            let limit = age + due.unwrap_or_default() + SHORT_SLACK;
            self.wait_until(
                "a new process shows whether it also stops publishing without a failure",
                limit,
                is_shown,
            )
            .await;
            self.calm.push(connected..self.now);
        }
        silent.retain(|(index, _)| {
            self.log.has_published_at_age(*index, age)
                && Rhythm::of(&self.log.series[*index], &self.calm).is_some()
        });
    }

    /// Whether the program also ends if nothing fails. Some send a few messages and end, and that
    /// may have happened during a trial by chance.
    pub(super) async fn also_ends_undisturbed(&mut self) -> bool {
        if !self.has_ended()
            || self.log.exit_success() != Some(true)
            || self.profile.style == Style::RunsOnce
        {
            return self.profile.style == Style::RunsOnce;
        }
        let age = self
            .log
            .processes
            .last()
            .and_then(|process| process.ended?.checked_sub(process.started));
        let limit = age.unwrap_or_default() + SHORT_SLACK;
        // A process that a failure has left waiting may outlive its work, so only the calm times
        // count.
        let has_worked_longer = self.log.processes.iter().any(|process| {
            let later_life = process.started + limit..=process.ended.unwrap_or(Duration::MAX);
            self.calm.iter().any(|time| later_life.contains(&time.end))
        });
        if !has_worked_longer {
            self.send(Step::StartProgram).await;
            self.pause("a new process shows whether it also ends without a failure", limit).await;
            if self.log.exit_success() == Some(true) {
                self.profile.style = Style::RunsOnce;
            }
        }
        self.profile.style == Style::RunsOnce
    }

    /// Records the [`Greeting`] of a connection. `subscribes_before` is `Log::subscribes` before
    /// it.
    pub(super) fn note_greeting(&mut self, connected: Duration, subscribes_before: u32) {
        let series = self.log.series.iter().filter(|series| !series.is_spontaneous(&self.calm));
        let messages = series.map(|series| series.messages(connected..connected + GREETING)).sum();
        let subscriptions = self.log.subscribes - subscribes_before;
        self.greetings.push(Greeting { subscriptions, messages });
    }

    /// Finds a greeting that has grown over the last three connections, by an equal or a doubled
    /// step.
    pub(super) fn growth(&self) -> Option<Problem> {
        let last: &[_; 3] = self.greetings.last_chunk()?;
        let kinds = [
            ("subscriptions", last.map(|greeting| greeting.subscriptions)),
            ("messages", last.map(|greeting| greeting.messages)),
        ];
        for (what, counts) in kinds {
            let [first, second, third] = counts;
            let step = second.saturating_sub(first);
            if first > 0 && step > 0 && [second + step, second + 2 * step].contains(&third) {
                return Some(Problem::Growing(what, counts));
            }
        }
        None
    }
}
