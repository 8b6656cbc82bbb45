//! Plays the trials, one after the other. Each module adds the methods for its part of the test.

mod command;
mod endings;
mod errors;
mod learning;
mod outages;
mod payloads;
mod recovery;
mod waits;

use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use crossbeam_channel::{Receiver, Sender};

use self::command::Answer;
use super::log::Log;
use super::problem::Problem;
use super::profile::{Profile, Style};
use super::results::Outcome;
use super::tracebacks::Tracebacks;
use super::{Grade, Plan, Step, Trial, advice};
use crate::text::joined;
use crate::trace::Entry;
use crate::world::lab_view::CommandView;
use crate::world::printed_error::{ErrorKind, PrintedError};

/// What has happened in the world since the last look.
pub(super) struct Look {
    pub entries: Vec<Arc<Entry>>,
    pub now: Duration,
    /// A program's output may have secrets, so it is not in the trace.
    pub program: Option<CommandView>,
}

pub(super) enum Update {
    /// The next look comes after this step.
    Step(Step),
    Trial(Trial),
    Wait(&'static str, Duration),
    Sentence(String),
    Outcome(Outcome),
    Unchecked(String),
    Failure(String),
    Gaps,
}

/// What has gone well in a trial, and what has not.
type Findings = (Option<String>, Vec<Problem>);

pub(super) struct Player {
    plan: Plan,
    looks: Receiver<Look>,
    updates: Sender<Update>,
    now: Duration,
    program: Option<CommandView>,
    log: Log,
    tracebacks: Tracebacks,
    /// When the present trial has done its harm, if that is known more exactly than its whole time.
    harm_time: Option<Range<Duration>>,
    /// The first time that it has abandoned a persistent session for a new client id.
    changed_id: Option<Problem>,
    /// The times in which the client was its usual self.
    calm: Vec<Range<Duration>>,
    profile: Profile,
    answers: Vec<Answer>,
    /// Its longest pause before an attempt to connect; none until it has come back from an outage.
    longest_pause: Option<Duration>,
    /// For each connection of the present process, how many filters and messages have followed it.
    greetings: Vec<[u32; 2]>,
    /// Whether it is no longer its usual self.
    is_broken: bool,
    /// All that the trials have found so far.
    problems: Vec<(Trial, Problem)>,
    /// The fixes of those problems.
    fixes: BTreeSet<String>,
}

impl Player {
    pub(super) fn new(plan: Plan, looks: Receiver<Look>, updates: Sender<Update>) -> Self {
        Self {
            plan,
            looks,
            updates,
            now: Duration::ZERO,
            program: None,
            log: Log::default(),
            tracebacks: Tracebacks::default(),
            harm_time: None,
            changed_id: None,
            calm: Vec::new(),
            profile: Profile::default(),
            answers: Vec::new(),
            longest_pause: None,
            greetings: Vec::new(),
            is_broken: false,
            problems: Vec::new(),
            fixes: BTreeSet::new(),
        }
    }

    pub(super) async fn play(mut self) {
        self.look().await;
        let gaps = self.log.gaps;
        if let Err(why) = self.learn().await {
            return self.report(Update::Failure(why));
        }
        for trial in self.plan.trials.clone() {
            self.report(Update::Trial(trial));
            let outcome = self.play_trial(trial).await;
            self.report(Update::Outcome(outcome));
        }
        self.report_unchecked();
        if self.log.gaps > gaps {
            self.report(Update::Gaps);
        }
    }

    async fn play_trial(&mut self, trial: Trial) -> Outcome {
        if let Some(why) = self.why_not(trial) {
            return Outcome::new(trial, Grade::Skipped, why);
        } else if let Some(problem) = self.foregone(trial) {
            return self.outcome(trial, (None, vec![problem]), None);
        } else if trial != Trial::LateBroker && !self.prepare(trial).await {
            let findings = undecided("it was not connected when the trial was to begin");
            return self.outcome(trial, findings, None);
        }
        let began = self.now;
        let gaps = self.log.gaps;
        let old_error = self.last_error();
        let mut findings = match trial {
            Trial::Payloads => self.play_payloads().await,
            Trial::Restore => self.play_restore().await,
            Trial::Kill | Trial::Stop => self.play_ending(trial).await,
            _ => self.play_outage(trial).await,
        };
        let error = self.error_of_trial(began, old_error.as_ref());
        let has_ended_later = findings.1.iter().any(|problem| matches!(problem, Problem::Ended(_)));
        if (!trial.needs_program() || has_ended_later) && self.also_ends_undisturbed().await {
            return Outcome::new(trial, Grade::Skipped, "it also ends if nothing fails");
        } else if self.log.gaps > gaps && !self.has_ended() {
            findings = undecided("its packets came faster than Twinboard could record them");
        }
        findings.1.extend(self.check_id(trial).await);
        self.outcome(trial, findings, error)
    }

    /// Returns a change of its client id once. If the last trial ends with its first process, a second one must show that.
    async fn check_id(&mut self, trial: Trial) -> Option<Problem> {
        let is_played =
            |trial: &&Trial| self.why_not(**trial).is_none() && self.foregone(**trial).is_none();
        let is_last = self.plan.trials.iter().rfind(is_played) == Some(&trial);
        let judge = self.judge(&(self.now..self.now));
        let has_session = self
            .profile
            .first_connections
            .iter()
            .any(|connect| judge.wants_lasting_session(connect));
        if is_last
            && has_session
            && self.log.processes.len() == 1
            && self.start_anew().await.is_some()
        {
            let usual = self.profile.first_connections.len();
            self.until("it has all its connections", waits::SHORT_SLACK, |player| {
                player.log.links().count() >= usual
            })
            .await;
        }
        if self.problems.iter().any(|(_, problem)| matches!(problem, Problem::ChangedId { .. })) {
            return None;
        }
        self.changed_id.clone()
    }

    /// Why a trial does not apply to the client.
    fn why_not(&self, trial: Trial) -> Option<&'static str> {
        Some(match (trial, self.profile.style) {
            (Trial::LateBroker, _) => return None,
            (_, Style::RunsOnce) => "it does not keep running",
            (Trial::Reset | Trial::Restart | Trial::EmptyDisk | Trial::Refusal, _) => return None,
            (_, Style::ComesAndGoes) => "it does not stay connected",
            // The program would be killed, and its will would hide a mistake in how it ends.
            (Trial::Stop, _) if cfg!(windows) => "Windows has no signal that asks a program to end",
            (Trial::Payloads, _) if self.subscribed_topics().is_empty() => {
                "it subscribes to nothing"
            }
            (Trial::Restore, _) if self.answers.iter().any(|answer| answer.rhythm.is_some()) => {
                "it answers on a regular topic, where a state cannot be told from a reading"
            }
            (Trial::Restore, _) if self.answers.iter().all(|own| !own.is_state) => {
                "it has answered no command with a retained state"
            }
            (Trial::Kill, _) if !self.has_status() => {
                "it has no will, and no message of it looks like a status"
            }
            _ => return None,
        })
    }

    /// The result of a trial that is not worth its time.
    fn foregone(&self, trial: Trial) -> Option<Problem> {
        let blocks = |problem: &Problem| {
            problem.is_slow_to_find()
                || trial == Trial::Silence && matches!(problem, Problem::Ended(_))
        };
        let earlier =
            self.problems.iter().find(|(trial, problem)| trial.is_outage() && blocks(problem));
        if let Some((earlier, _)) = earlier.filter(|_| trial.is_outage()) {
            return Some(Problem::Undecided(format!("it must pass `{}` first", earlier.name())));
        }
        let (what, time) = match trial {
            Trial::Silence if self.profile.keep_alive().is_zero() => {
                return Some(Problem::NoKeepAlive);
            }
            Trial::Silence => ("its keep-alive", self.profile.time_to_notice()),
            Trial::Kill | Trial::Stop => ("the delay of its will", self.profile.will_delay()),
            _ => return None,
        };
        (time > waits::MAX_WAIT.max(self.plan.patience)).then(|| {
            Problem::Undecided(format!(
                "{what} needs a test with `--patience {}`",
                time.as_secs() + 1
            ))
        })
    }

    fn outcome(
        &mut self,
        trial: Trial,
        (fact, mut problems): Findings,
        error: Option<PrintedError>,
    ) -> Outcome {
        problems
            .sort_by_key(|problem| Reverse((problem.grade(), problem.severity(trial).is_listed())));
        let found = (!problems.is_empty()).then(|| joined(&problems, "and"));
        let text = fact.into_iter().chain(found).collect::<Vec<_>>().join(", but ");
        let mut outcome =
            Outcome::new(trial, problems.first().map_or(Grade::Ok, Problem::grade), &text);
        if let Some(error) = error {
            outcome.has_lost_network_thread = error.kind == ErrorKind::EndedNetworkThread;
            let matters = outcome.grade == Grade::Failed
                || trial == Trial::Payloads
                || error.kind >= ErrorKind::EndedThread;
            // The words for the end of a process have its last error.
            if matters && !text.contains(&error.message) {
                outcome.error = Some(error.to_string());
            }
        }
        for problem in problems {
            let fix = advice::fix(&problem, &self.plan, outcome.has_lost_network_thread);
            if let Some(fix) = &fix
                && self.fixes.insert(fix.clone())
            {
                outcome.fixes.push(fix.clone());
            }
            self.is_broken |= problem.lasts();
            self.problems.push((trial, problem.clone()));
            outcome.problems.push((problem, fix));
        }
        outcome
    }

    fn report(&self, update: Update) {
        self.updates.send(update).expect("the tester outlives its player");
    }

    fn is_program(&self) -> bool {
        self.plan.subject.program().is_some()
    }

    /// "ended with exit status 1", with its error.
    fn how_it_ended(&self) -> String {
        let exit = self.program.as_ref().and_then(|program| program.conduct.exit.as_ref());
        exit.map_or_else(|| "ended".to_owned(), |exit| exit.how.clone())
    }
}

fn undecided(why: &str) -> Findings {
    (None, vec![Problem::Undecided(why.to_owned())])
}
