//! Plays the trials, one after the other. Each module adds the methods for its part of the test.

mod command;
mod endings;
mod learning;
mod outages;
mod payloads;
mod recovery;
mod waits;

use std::cmp::Reverse;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use crossbeam_channel::{Receiver, Sender};

use self::command::Answer;
use super::log::Log;
use super::problem::Problem;
use super::profile::{Profile, Style};
use super::results::Outcome;
use super::{Grade, Plan, Step, Trial, advice};
use crate::text::joined;
use crate::trace::Entry;
use crate::world::error_line::error_line;
use crate::world::lab_view::CommandView;

/// What has happened in the world since the last look.
pub(super) struct Look {
    pub entries: Vec<Arc<Entry>>,
    pub now: Duration,
    /// Only for the words of the report. A program's output may have secrets, so it is not in the trace.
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
            calm: Vec::new(),
            profile: Profile::default(),
            answers: Vec::new(),
            longest_pause: None,
            greetings: Vec::new(),
            is_broken: false,
            problems: Vec::new(),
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
            return self.outcome(trial, (None, vec![problem]));
        } else if trial != Trial::LateBroker && !self.prepare(trial).await {
            return self
                .outcome(trial, undecided("it was not connected when the trial was to begin"));
        }
        let (gaps, old_error) = (self.log.gaps, self.printed_error());
        let mut findings = match trial {
            Trial::Payloads => self.play_payloads().await,
            Trial::Restore => self.play_restore().await,
            Trial::Kill | Trial::Stop => self.play_ending(trial).await,
            _ => self.play_outage(trial).await,
        };
        let error = self.printed_error().filter(|new| old_error.as_ref() != Some(new));
        if !trial.needs_program() && self.also_ends_undisturbed().await {
            return Outcome::new(trial, Grade::Skipped, "it also ends if nothing fails");
        } else if self.log.gaps > gaps && !self.has_ended() {
            findings = undecided("its packets came faster than Twinboard could record them");
        }
        let outcome = self.outcome(trial, findings);
        let matters = outcome.grade == Grade::Failed || trial == Trial::Payloads;
        let error = error.filter(|line| matters && !outcome.text.contains(line));
        Outcome { error, ..outcome }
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
            (Trial::Restore, _) if self.answers.iter().all(|own| !own.is_state) => {
                "it has answered no command with a retained state"
            }
            (Trial::Kill, _) if !self.has_status() => {
                "it has no will, and no status such as `online`"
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

    fn outcome(&mut self, trial: Trial, (fact, mut problems): Findings) -> Outcome {
        problems.sort_by_key(|problem| Reverse(problem.grade()));
        let found = (!problems.is_empty()).then(|| joined(&problems, "and"));
        let text = fact.into_iter().chain(found).collect::<Vec<_>>().join(", but ");
        let mut outcome =
            Outcome::new(trial, problems.first().map_or(Grade::Ok, Problem::grade), &text);
        for problem in problems {
            let fix = advice::fix(&problem, &self.plan);
            if self.problems.iter().all(|(_, old)| advice::fix(old, &self.plan) != fix) {
                outcome.fixes.extend(fix);
            }
            self.is_broken |= problem.lasts();
            self.problems.push((trial, problem));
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

    fn printed_error(&self) -> Option<String> {
        error_line(&self.program.as_ref()?.output)
    }
}

fn undecided(why: &str) -> Findings {
    (None, vec![Problem::Undecided(why.to_owned())])
}
