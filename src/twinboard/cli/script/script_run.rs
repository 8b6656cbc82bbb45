//! Lets the [`ScriptPlayer`] play a script in real or simulated time, prints its steps, and makes
//! the report.
//!
//! A run passes if no step has failed, the expectations hold, nothing has crashed, and the verdict
//! has only the breaches that the scenario expects.

use std::time::Duration;

use indicatif::ProgressBar;
use twinboard_configuration::conf::scenario::{BreachKind, Condition, Expectation, Step};
use twinboard_configuration::system::{HostName, System};
use twinboard_execution::report::{ExpectationReport, Report, StepReport, VerdictReport};
use twinboard_execution::run::explore::Attempt;
use twinboard_execution::run::player::{Progress, ScriptPlayer, ScriptTarget};
use twinboard_execution::world::reading::conduct::Standing;
use twinboard_execution::world::snapshot::{NodeView, RunState, Snapshot};
use twinboard_messaging::text::brief;

use super::console_output::ConsoleOutput;
use crate::cli::process::output::errln;

/// How long after the script the expectations may still be met.
const SETTLE_TIME: Duration = Duration::from_secs(10);

/// How long a program of the user may take from its start to its first connection.
const START_TIME: Duration = Duration::from_secs(15);
/// The time for its first packets after that.
const FIRST_PACKETS: Duration = Duration::from_secs(1);

/// What it means for a run that one of its steps was not done. The script goes on in both cases.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::cli) enum NotDone {
    FailsTheRun,
    /// A saved run repeats what has happened, and that includes its refused steps.
    IsOnlyShown,
}

/// A script that is played, and the steps so far.
pub(in crate::cli) struct ScriptRun<'a, T: ScriptTarget> {
    pub(in crate::cli) player: ScriptPlayer<'a, T>,
    pub(in crate::cli) steps: Vec<StepReport>,
    pub(in crate::cli) not_done: NotDone,
    started_at: Duration,
    /// Shows the present step. If there is none, steps are not printed to standard error either.
    spinner: Option<ProgressBar>,
    console: ConsoleOutput,
}

impl<'a, T: ScriptTarget> ScriptRun<'a, T> {
    /// Prepares a run in a started world. With a `spinner`, steps are printed to standard error.
    pub(in crate::cli) fn begin(
        target: &'a mut T,
        spinner: Option<ProgressBar>,
    ) -> Result<Self, T::Error> {
        let started_at = target.now();
        Ok(Self {
            player: ScriptPlayer::new(target)?,
            steps: Vec::new(),
            not_done: NotDone::FailsTheRun,
            started_at,
            spinner,
            console: ConsoleOutput::default(),
        })
    }

    /// Seconds since the start of the run, in the world's time.
    pub(in crate::cli) fn seconds(&self) -> f64 {
        (self.player.target.now().saturating_sub(self.started_at)).as_secs_f64()
    }

    /// Adds a step to the report that happens now, and is not part of the script.
    pub(in crate::cli) fn add_step(&mut self, what: String, failed: Option<String>) {
        let number = self.steps.len() + 1;
        self.steps.push(StepReport { number, what, at_seconds: self.seconds(), failed });
    }

    /// Plays the steps, and adds each to the report.
    pub(in crate::cli) fn play(&mut self, steps: Vec<Step>) -> Result<(), T::Error> {
        let Self { player, steps: played, not_done, started_at, spinner, console } = self;
        let spinner = spinner.as_ref();
        let texts: Vec<_> = steps.iter().map(|step| brief(&step.action)).collect();
        let show_next = |index: usize| {
            if let (Some(spinner), Some(text)) = (spinner, texts.get(index)) {
                spinner.set_prefix(format!("{}/{}  {text}", index + 1, texts.len()));
            }
        };
        show_next(0);
        player.play_and_watch(steps, |progress| match progress {
            Progress::Snapshot(snapshot) => print_console(console, spinner, snapshot, false),
            Progress::Step { step, index, now, failed } => {
                let report = StepReport {
                    number: index + 1,
                    what: step.action.to_string(),
                    at_seconds: now.saturating_sub(*started_at).as_secs_f64(),
                    failed,
                };
                if let Some(spinner) = spinner {
                    spinner.suspend(|| print_step(step, &report, texts.len()));
                }
                show_next(index + 1);
                played.push(report);
            }
            Progress::NotDone(why) => {
                if let Some(spinner) = spinner {
                    spinner.suspend(|| errln!("           NOT DONE: {}", brief(&why)));
                }
                if *not_done == NotDone::FailsTheRun
                    && let Some(report) = played.last_mut()
                {
                    report.failed = Some(why);
                }
            }
        })?;
        if let (Some(found), Some(spinner)) = (&self.player.ended_by, &self.spinner) {
            spinner.suspend(|| errln!("           ENDED: the script stops here, because {found}"));
        }
        Ok(())
    }

    /// The player, and a function that prints the news of the console in a snapshot.
    pub(in crate::cli) fn player_and_console_printer(
        &mut self,
    ) -> (&mut ScriptPlayer<'a, T>, impl FnMut(&Snapshot)) {
        let Self { player, console, spinner, .. } = self;
        (player, |snapshot: &Snapshot| print_console(console, spinner.as_ref(), snapshot, false))
    }

    /// Makes the report on a run of this system, with its expectations.
    pub(in crate::cli) fn report_on(mut self, system: &System) -> Result<Report, T::Error> {
        self.wait_for_programs()?;
        self.report(system.name.clone(), &system.expectations, &system.breaches, SETTLE_TIME)
    }

    /// Gives the user's programs time to start, and to send their first packets.
    fn wait_for_programs(&mut self) -> Result<(), T::Error> {
        let is_starting = |snapshot: &Snapshot| {
            snapshot
                .programs()
                .any(|(_, program)| snapshot.standing(program) == Some(Standing::NeverConnected))
        };
        let snapshot = &self.player.snapshot;
        let starts = snapshot
            .lab
            .live
            .iter()
            .flat_map(|live| live.programs.values())
            .filter_map(|program| program.conduct.started);
        let Some(last_start) = starts.max() else { return Ok(()) };
        if !is_starting(snapshot) {
            return Ok(());
        }
        if let Some(spinner) = &self.spinner {
            spinner.set_prefix("wait until the programs have connected");
        }
        let left = (last_start + START_TIME).saturating_sub(snapshot.now);
        self.player
            .wait_until(self.player.target.now() + left, |snapshot| !is_starting(snapshot))?;
        self.player.wait_until(self.player.target.now() + FIRST_PACKETS, |_| false)
    }

    /// Makes the report. Before that, messages have the time `settle` to arrive.
    pub(in crate::cli) fn report(
        mut self,
        scenario: String,
        expectations: &[Expectation],
        breaches: &[BreachKind],
        settle: Duration,
    ) -> Result<Report, T::Error> {
        if let Some(spinner) = &self.spinner {
            spinner.set_prefix("wait for the last messages");
        }
        let outcome = self.player.conclude(expectations, settle)?;
        print_console(&mut self.console, self.spinner.as_ref(), &outcome.snapshot, true);
        if let Some(spinner) = &self.spinner {
            spinner.finish_and_clear();
        }
        // A run that was ended early must fail, even if all its steps were done before that.
        let failed = self.player.target.end_reason();
        if failed.is_some() && self.steps.iter().all(|step| step.failed != failed) {
            self.add_step("wait for the last messages".to_owned(), failed);
        }
        let verdict = VerdictReport::from(&*outcome.verdict).expecting(breaches);
        let conditions = outcome.expectations.into_iter().map(|(expectation, why)| {
            ExpectationReport { what: expectation.condition.to_string(), kept: why.is_none(), why }
        });
        let breaches = breaches.iter().filter_map(|kind| verdict.expectation(*kind));
        let programs = program_expectations(&outcome.snapshot, expectations);
        let mut expectations: Vec<_> = conditions.chain(breaches).chain(programs).collect();
        expectations.extend(failed_parts(&outcome.snapshot));
        let passed = self.steps.iter().all(|step| step.failed.is_none())
            && expectations.iter().all(|expectation| expectation.kept)
            && verdict.as_expected
            && verdict.counts.missed == 0;
        if !passed && self.spinner.is_some() {
            print_output(&outcome.snapshot);
        }
        Ok(Report {
            scenario,
            passed,
            seconds: self.seconds(),
            steps: self.steps,
            expectations,
            ..Report::of(&outcome.snapshot, verdict)
        })
    }
}

/// Prints a step of a script that has `count` steps.
fn print_step(step: &Step, report: &StepReport, count: usize) {
    if let Some(say) = &step.say {
        errln!();
        errln!("  {}", say.lines().collect::<Vec<_>>().join(" "));
    }
    let StepReport { number, what, at_seconds, failed } = report;
    errln!("  {number:>3}/{count}  {at_seconds:6.2} s  {}", brief(what));
    if let Some(why) = failed {
        errln!("           FAILED: {}", brief(why));
    }
}

/// Prints the news of the console among the steps.
fn print_console(
    console: &mut ConsoleOutput,
    spinner: Option<&ProgressBar>,
    snapshot: &Snapshot,
    is_last: bool,
) {
    let Some(spinner) = spinner else { return };
    for line in console.news(snapshot, is_last) {
        spinner.suspend(|| errln!("           {line}"));
    }
}

/// The implicit expectation that each of the user's programs runs and connects. A program that the
/// scenario expects to be offline need not connect.
fn program_expectations(
    snapshot: &Snapshot,
    expectations: &[Expectation],
) -> impl Iterator<Item = ExpectationReport> {
    snapshot.programs().filter_map(|(_, program)| {
        let name = &program.name;
        let standing = snapshot.standing(program)?;
        let offline = Condition::Offline(name.to_string());
        let is_expected =
            matches!(
                standing,
                Standing::NeverConnected | Standing::Away { .. } | Standing::HangsUp
            ) && expectations.iter().any(|expectation| expectation.condition == offline);
        Some(if standing.is_fault() && !is_expected {
            ExpectationReport {
                what: format!("{name} runs"),
                kept: false,
                why: Some(format!("it {standing}")),
            }
        } else {
            ExpectationReport { what: format!("{name} {standing}"), kept: true, why: None }
        })
    })
}

/// A failed expectation for each broker, balancer or built-in program that could not start, or has
/// ended by itself. A broker's crash counts even if the broker was started again.
fn failed_parts(snapshot: &Snapshot) -> Vec<ExpectationReport> {
    let mut reports = Vec::new();
    for node in snapshot.hosts.iter().flat_map(|host| &host.nodes) {
        let crash = snapshot.lab.totals.crashes.get(&HostName::new(node.name().as_str()));
        let failure = match node.run() {
            RunState::Failed(why) => Some(why),
            _ => crash,
        };
        let Some(why) = failure else { continue };
        let what = match node {
            NodeView::Program(program) if program.setup.command().is_some() => continue,
            NodeView::Program(_) | NodeView::Balancer(_) => format!("{} runs", node.name()),
            NodeView::Broker(_) => format!("the broker of {} runs", node.name()),
        };
        reports.push(ExpectationReport { what, kept: false, why: Some(why.clone()) });
    }
    reports
}

/// Prints the end of what the user's programs have printed.
pub(in crate::cli) fn print_output(snapshot: &Snapshot) {
    const LINES: usize = 10;
    let mut secrets = snapshot.secrets();
    for (name, program) in snapshot.lab.live.iter().flat_map(|live| &live.programs) {
        let lines = program.last_lines(LINES);
        if program.has_printed {
            errln!();
            errln!("  The last output of {name}:");
            for line in &lines {
                errln!("    {}", secrets.hide_in_report(line));
            }
        }
    }
}

/// The report of a random schedule. Its only expectation is that the system settles.
pub(in crate::cli) fn attempt_report(end: &Snapshot, attempt: &Attempt) -> Report {
    let breaches = &end.system.breaches;
    let what = "after all repairs, the system comes to rest".to_owned();
    let why = attempt.unsettled.clone();
    let steps = attempt.steps.iter().enumerate().map(|(index, step)| StepReport {
        number: index + 1,
        what: step.action.to_string(),
        at_seconds: step.at.unwrap_or_default().as_secs_f64(),
        failed: None,
    });
    Report {
        passed: attempt.failures(breaches).is_empty(),
        seconds: attempt.lasted.as_secs_f64(),
        steps: steps.collect(),
        expectations: vec![ExpectationReport { what, kept: why.is_none(), why }],
        ..Report::of(end, VerdictReport::from(&*attempt.verdict).expecting(breaches))
    }
}
