//! Waits until the client is its usual self again, and asks an undisturbed process whether a difference is a fault.

use std::mem::discriminant;
use std::ops::Range;
use std::time::Duration;

use super::Player;
use super::waits::{SHORT_SLACK, SLACK};
use crate::mqtt::Topic;
use crate::run::trials::judge::Judge;
use crate::run::trials::problem::Problem;
use crate::run::trials::profile::Style;
use crate::run::trials::series::{GREETING, Rhythm};
use crate::run::trials::{Step, Trial};
use crate::text::listed;

/// A result must hold for this time: packets and the events of the broker are reported one after the other.
pub(super) const STEADY_TIME: Duration = Duration::from_millis(500);

impl Player {
    pub(super) fn judge(&self, failure: &Range<Duration>) -> Judge<'_> {
        Judge { log: &self.log, profile: &self.profile, failure: failure.clone(), now: self.now }
    }

    /// Returns whether a trial can begin. A broken program gets a new process first.
    pub(super) async fn prepare(&mut self, trial: Trial) -> bool {
        let is_ready =
            |own: &Self| !own.has_ended() && (own.log.is_connected() || !own.profile.stays());
        if self.is_program() && (self.is_broken || !is_ready(self)) {
            if trial.needs_program() {
                self.profile.rhythms.clear();
            }
            self.restart().await;
        }
        let is_ready = self.until("it connects", SLACK, is_ready).await;
        if is_ready && !self.is_broken {
            self.profile.learn(&self.log, &self.calm, self.now);
        }
        is_ready
    }

    pub(super) async fn kill(&mut self) {
        self.send(Step::KillProgram).await;
        self.wait("its connection ends", SLACK, |own| !own.log.is_connected()).await;
        // A new process need not publish all that the old one has.
        self.profile.retained.clear();
    }

    /// Gives the program a new process. Returns when that has connected.
    pub(super) async fn start_anew(&mut self) -> Option<Duration> {
        self.kill().await;
        let started = self.now;
        self.send(Step::StartProgram).await;
        self.is_broken = false;
        self.await_connection(started, self.time_to_connect()).await
    }

    pub(super) async fn restart(&mut self) {
        let subscribes = self.log.subscribes;
        if let Some(connected) = self.start_anew().await {
            self.settle(&(connected..connected)).await;
            self.calm.push(connected..self.now);
            self.note_greeting(connected, subscribes);
        }
    }

    /// Returns the time of its first connection after `since`.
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

    /// Waits until it does all that it did before a failure. Returns the differences that have lasted.
    pub(super) async fn settle(&mut self, failure: &Range<Duration>) -> Vec<Problem> {
        let (began, mut steady_since) = (self.now, None);
        let longest = self.profile.rhythms.values().map(|own| own.due()).max().unwrap_or_default();
        let limit = self.usual_time_to_connect() + longest + 2 * self.profile.setup_time + SLACK;
        self.until("it subscribes and publishes as before", limit, |own| {
            let judge = own.judge(failure);
            let since = began.max(judge.recovered().saturating_sub(GREETING));
            let is_over = judge.has_seen_enough()
                && judge
                    .differences()
                    .iter()
                    .all(|problem| own.now >= since + own.time_for(problem));
            steady_since = steady_since.or(Some(own.now)).filter(|_| is_over);
            steady_since.is_some_and(|at| own.now >= at + STEADY_TIME)
        })
        .await;
        let made = self.log.connections_since(failure.end).len();
        if !self.judge(failure).has_seen_enough() && made > 3 * self.profile.connections.len() {
            return vec![Problem::KeepsReconnecting(made)];
        }
        self.judge(failure).differences()
    }

    /// How long a difference may last after the client has connected.
    fn time_for(&self, problem: &Problem) -> Duration {
        let is_known =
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
            _ if is_known || !problem.is_failure() => SHORT_SLACK + 2 * self.profile.setup_time,
            _ => SLACK + 2 * self.profile.setup_time,
        };
        if problem.is_failure() { usual.max(self.plan.patience) } else { usual }
    }

    /// Removes the topics that also end without a failure from a list of problems. That may need a new process.
    pub(super) async fn confirm(&mut self, problems: &mut Vec<Problem>, failure: &Range<Duration>) {
        let found =
            problems.extract_if(.., |own| matches!(own, Problem::StoppedPublishing(_))).next();
        let Some(Problem::StoppedPublishing(mut silent)) = found else { return };
        let new: Vec<_> =
            self.judge(failure).new_series(&self.calm).map(|own| own.topic.clone()).collect();
        if let Some(process) = self.log.processes.last() {
            let age = self.judge(failure).recovered().saturating_sub(process.started);
            self.keep_those_that_go_on(&mut silent, age).await;
        }
        let topics = listed(silent.iter().map(|own| &own.1), 3);
        problems.extend(match silent.len() {
            0 => None,
            count if count <= new.len() => Some(Problem::Changed(format!(
                "publishes on {} in place of {topics}",
                listed(new, 3)
            ))),
            // A device cannot be asked whether these topics end by themselves.
            count if !self.is_program() && count < self.profile.rhythms.len() => {
                Some(Problem::Changed(format!("goes on publishing, but not on {topics}")))
            }
            _ => Some(Problem::StoppedPublishing(silent)),
        });
    }

    /// Keeps the series on which another process still publishes regularly at this age.
    async fn keep_those_that_go_on(&mut self, silent: &mut Vec<(usize, Topic)>, age: Duration) {
        let is_shown =
            |own: &Self| silent.iter().any(|(index, _)| own.log.has_published_at_age(*index, age));
        if !is_shown(self)
            && let Some(connected) = self.start_anew().await
        {
            let due = silent.iter().map(|(index, _)| self.profile.rhythms[index].due()).max();
            let limit = age + due.unwrap_or_default() + SHORT_SLACK;
            self.until(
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

    /// Some programs send a few messages and end. That may have happened during a trial by chance.
    pub(super) async fn also_ends_undisturbed(&mut self) -> bool {
        if !self.has_ended()
            || self.log.exit() != Some(true)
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
        // A process that a failure has left waiting may outlive its work, so only the calm times count.
        let has_worked_longer = self.log.processes.iter().any(|process| {
            let later_life = process.started + limit..=process.ended.unwrap_or(Duration::MAX);
            self.calm.iter().any(|time| later_life.contains(&time.end))
        });
        if !has_worked_longer {
            self.send(Step::StartProgram).await;
            self.pause("a new process shows whether it also ends without a failure", limit).await;
            if self.log.exit() == Some(true) {
                self.profile.style = Style::RunsOnce;
            }
        }
        self.profile.style == Style::RunsOnce
    }

    /// Counts what has followed a connection. `subscribes` is the count of the log before it.
    pub(super) fn note_greeting(&mut self, connected: Duration, subscribes: u32) {
        let series = self.log.series.iter().filter(|own| !own.is_spontaneous(&self.calm));
        let messages = series.map(|own| own.messages(connected..connected + GREETING)).sum();
        self.greetings.push([self.log.subscribes - subscribes, messages]);
    }

    /// What has grown with each of its last connections, by the same number or by doubling.
    pub(super) fn growth(&self) -> Option<Problem> {
        let last: &[_; 3] = self.greetings.last_chunk()?;
        ["subscriptions", "messages"].into_iter().enumerate().find_map(|(index, what)| {
            let counts @ [one, two, three] = last.map(|counts| counts[index]);
            let step = two.checked_sub(one).filter(|step| one > 0 && *step > 0)?;
            [two + step, two + 2 * step].contains(&three).then_some(Problem::Growing(what, counts))
        })
    }
}
