//! Runs the test of a client: learns what it usually does, plays the trials one after the other,
//! and grades each.
//!
//! The [`Player`] does no I/O. The `Tester` polls it, gives it [`Look`]s at the running system, and
//! gets [`Update`]s back. Each submodule adds the methods for one part of the test.

mod announcement;
mod command;
mod endings;
mod errors;
mod learning;
mod outages;
mod payloads;
mod pubrel;
mod recovery;
mod waits;

use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use crossbeam_channel::{Receiver, Sender};
use twinboard_messaging::text::joined;

use self::announcement::Announcement;
use self::command::Answer;
use self::recovery::Greeting;
use super::advice::Circumstances;
use super::log::Log;
use super::problem::Problem;
use super::profile::{Profile, Style};
use super::results::{Outcome, RatedProblem};
use super::targets::can_be_reached;
use super::tracebacks::Tracebacks;
use super::{Grade, Plan, Step, Trial, advice};
use crate::trace::Entry;
use crate::world::lab_view::CommandView;
use crate::world::printed_error::PrintedError;

/// What has happened in the world since the last look.
pub(super) struct Look {
    pub entries: Vec<Arc<Entry>>,
    pub now: Duration,
    /// A program's output may have secrets, so it is not in the trace.
    pub program: Option<CommandView>,
}

/// What the player tells the tester.
pub(super) enum Update {
    /// The world must carry out this step before the next look.
    Step(Step),
    /// This trial begins.
    Trial(Trial),
    /// The player waits for this goal, at most until this time.
    Wait(&'static str, Duration),
    /// A sentence for the introduction of the report.
    Sentence(String),
    /// A line of announced topics, which must not be shortened.
    Topics(String),
    Outcome(Outcome),
    /// Something that the test says nothing about.
    Unchecked(String),
    /// Why the client cannot be tested.
    Failure(String),
    /// Packets are missing in the trace.
    Gaps,
}

/// What has gone well in a trial, and what has not.
struct Findings {
    /// For example, "back after 1.2 s".
    success: Option<String>,
    problems: Vec<Problem>,
}

impl Findings {
    fn success(text: String) -> Self {
        Self { success: Some(text), problems: Vec::new() }
    }

    fn problem(problem: Problem) -> Self {
        Self { success: None, problems: vec![problem] }
    }

    fn undecided(why: &str) -> Self {
        Self::problem(Problem::Undecided(why.to_owned()))
    }
}

/// The state of one test.
pub(super) struct Player {
    plan: Plan,
    looks: Receiver<Look>,
    updates: Sender<Update>,
    now: Duration,
    program: Option<CommandView>,
    /// All that the client has done so far.
    log: Log,
    /// The errors that the program has printed.
    tracebacks: Tracebacks,
    /// The part of the present trial in which a payload has done harm. The program's error is
    /// looked for there.
    harm_time: Option<Range<Duration>>,
    /// The first case in which the client has abandoned a persistent session for a new client id.
    changed_id: Option<Problem>,
    /// The times in which nothing failed, and the client behaved as usual.
    calm: Vec<Range<Duration>>,
    /// The client's usual behaviour, which it must show again after each failure.
    profile: Profile,
    /// How the client answers the message of `--send`.
    answers: Vec<Answer>,
    announcement: Announcement,
    /// The client's longest pause before an attempt to connect; none until it has come back from an
    /// outage.
    longest_pause: Option<Duration>,
    /// What the client has sent right after each connection of its present process.
    greetings: Vec<Greeting>,
    /// Whether a trial has left the client in a bad state, so that a program needs a new process.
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
            announcement: Announcement::default(),
            longest_pause: None,
            greetings: Vec::new(),
            is_broken: false,
            problems: Vec::new(),
            fixes: BTreeSet::new(),
        }
    }

    /// Plays the whole test.
    pub(super) async fn play(mut self) {
        self.look().await;
        let gaps_before = self.log.gaps;
        if let Err(why) = self.learn().await {
            return self.report(Update::Failure(why));
        }
        for trial in self.plan.trials.clone() {
            self.report(Update::Trial(trial));
            let outcome = self.play_trial(trial).await;
            self.report(Update::Outcome(outcome));
        }
        self.report_unchecked();
        if self.log.gaps > gaps_before {
            self.report(Update::Gaps);
        }
    }

    /// Plays one trial and grades it, unless it does not apply or cannot show anything new.
    async fn play_trial(&mut self, trial: Trial) -> Outcome {
        if let Some(why) = self.why_skipped(trial) {
            return Outcome::new(trial, Grade::Skipped, why);
        } else if let Some(problem) = self.why_not_worth_playing(trial) {
            return self.outcome(trial, Findings::problem(problem), None, false);
        } else if trial != Trial::LateBroker && !self.prepare(trial).await {
            let findings = Findings::undecided("it was not connected when the trial was to begin");
            return self.outcome(trial, findings, None, false);
        }
        let began = self.now;
        let gaps_before = self.log.gaps;
        let old_error = self.last_error();
        let mut findings = match trial {
            Trial::Payloads => self.play_payloads().await,
            Trial::Restore => self.play_restore().await,
            Trial::Pubrel => self.play_pubrel().await,
            Trial::Kill | Trial::Stop => self.play_ending(trial).await,
            _ => self.play_outage(trial).await,
        };
        let error = self.error_of_trial(began, old_error.as_ref());
        let has_crashed = self.has_crashed(error.as_ref());
        let has_ended_later =
            findings.problems.iter().any(|problem| matches!(problem, Problem::Ended(_)));
        // A program that has simply finished its work is not blamed for its end.
        if (!trial.needs_program() || has_ended_later) && self.also_ends_undisturbed().await {
            return Outcome::new(trial, Grade::Skipped, "it also ends if nothing fails");
        } else if self.log.gaps > gaps_before && !self.has_ended() {
            findings =
                Findings::undecided("its packets came faster than Twinboard could record them");
        }
        if let Some(problem) = self.check_id(trial).await {
            findings.problems.push(problem);
        }
        self.outcome(trial, findings, error, has_crashed)
    }

    /// Returns a change of the client id, unless an earlier trial has reported it. A random id may
    /// show only in a second process, so the last trial starts one if there has been none.
    async fn check_id(&mut self, trial: Trial) -> Option<Problem> {
        let is_last =
            self.plan.trials.iter().rfind(|planned| self.is_played(**planned)) == Some(&trial);
        let judge = self.judge(&(self.now..self.now));
        let has_session = self
            .profile
            .first_connections
            .iter()
            .any(|connect| judge.wants_lasting_session(connect));
        if is_last
            && has_session
            && self.log.processes.len() == 1
            && self.start_new_process().await.is_some()
        {
            let usual = self.profile.first_connections.len();
            self.wait_until("it has all its connections", waits::SHORT_SLACK, |player| {
                player.log.links().count() >= usual
            })
            .await;
        }
        if self.problems.iter().any(|(_, problem)| matches!(problem, Problem::ChangedId { .. })) {
            return None;
        }
        self.changed_id.clone()
    }

    fn is_played(&self, trial: Trial) -> bool {
        self.why_skipped(trial).is_none() && self.why_not_worth_playing(trial).is_none()
    }

    /// Why a trial does not apply to the client.
    fn why_skipped(&self, trial: Trial) -> Option<&'static str> {
        Some(match (trial, self.profile.style) {
            (Trial::LateBroker, _) => return None,
            (_, Style::RunsOnce) => "it does not keep running",
            (Trial::Reset | Trial::Restart | Trial::EmptyDisk | Trial::Refusal, _) => return None,
            (_, Style::ComesAndGoes) => "it does not stay connected",
            // The program would be killed, and its will would hide a mistake in how it ends.
            (Trial::Stop, _) if cfg!(windows) => "Windows has no signal that asks a program to end",
            (Trial::Payloads, _) if !self.profile.subscriptions.keys().any(can_be_reached) => {
                "it subscribes to nothing"
            }
            (Trial::Restore, _) if self.answers.iter().any(|answer| answer.rhythm.is_some()) => {
                "it answers on a regular topic, where a state cannot be told from a reading"
            }
            (Trial::Restore, _) if self.answers.iter().all(|answer| !answer.is_state) => {
                "the command was sent twice, and did not get a retained state as its answer each time"
            }
            (Trial::Pubrel, _) => return self.pubrel_target().err(),
            (Trial::Kill, _) if !self.has_status() => {
                "it has no will, and no message of it looks like a status"
            }
            _ => return None,
        })
    }

    /// The problem to report without playing a trial, because its result is known already or it
    /// would take too long. None if the trial is to be played.
    fn why_not_worth_playing(&self, trial: Trial) -> Option<Problem> {
        // After such a problem in one outage, the next would wait long only to find it again.
        let blocks = |problem: &Problem| {
            problem.is_slow_to_find()
                || trial == Trial::Silence && matches!(problem, Problem::Ended(_))
        };
        let earlier =
            self.problems.iter().find(|(trial, problem)| trial.is_outage() && blocks(problem));
        if let Some((earlier, _)) = earlier
            && (trial.is_outage() || trial == Trial::Pubrel)
        {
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
        if time <= waits::MAX_WAIT.max(self.plan.patience) {
            return None;
        }
        let seconds = time.as_secs() + 1;
        Some(Problem::Undecided(format!("{what} needs a test with `--patience {seconds}`")))
    }

    /// Grades and words the findings of a trial, and remembers its problems for the later trials.
    fn outcome(
        &mut self,
        trial: Trial,
        findings: Findings,
        error: Option<PrintedError>,
        has_crashed: bool,
    ) -> Outcome {
        let Findings { success, mut problems } = findings;
        problems.sort_by_key(|problem| {
            Reverse((problem.grade(), problem.severity(trial, has_crashed).is_listed()))
        });
        let text = match success {
            Some(success) if problems.is_empty() => success,
            Some(success) => format!("{success}, but {}", joined(&problems, "and")),
            None => joined(&problems, "and"),
        };
        let mut outcome =
            Outcome::new(trial, problems.first().map_or(Grade::Ok, Problem::grade), &text);
        outcome.has_crashed = has_crashed;
        let is_about_payloads = trial == Trial::Payloads && outcome.grade != Grade::Ok;
        if outcome.grade == Grade::Failed || is_about_payloads || has_crashed {
            outcome.printed = error;
        }
        let has_lost_network_thread = outcome.has_lost_network_thread();
        for problem in problems {
            let covers_earlier = !has_lost_network_thread
                && self.problems.iter().any(|(_, earlier)| problem.gives_up_like(earlier));
            let circumstances = Circumstances {
                plan: &self.plan,
                library: self.plan.library.max(self.tracebacks.library),
                has_lost_network_thread,
                has_crashed,
                gives_up_elsewhere: covers_earlier,
            };
            let fix = advice::fix(&problem, &circumstances);
            if let Some(fix) = &fix
                && self.fixes.insert(fix.clone())
            {
                outcome.fixes.push(fix.clone());
            }
            self.is_broken |= problem.outlasts_trial();
            self.problems.push((trial, problem.clone()));
            let severity = problem.severity(trial, has_crashed);
            outcome.problems.push(RatedProblem { problem, severity, fix, covers_earlier });
        }
        outcome
    }

    fn report(&self, update: Update) {
        self.updates.send(update).expect("the tester outlives its player");
    }

    fn is_program(&self) -> bool {
        self.plan.subject.program().is_some()
    }

    /// How the program has ended, such as "ended with exit status 1", with its last error.
    fn how_it_ended(&self) -> String {
        let exit = self.program.as_ref().and_then(|program| program.conduct.exit.as_ref());
        exit.map_or_else(|| "ended".to_owned(), |exit| exit.how.clone())
    }
}
