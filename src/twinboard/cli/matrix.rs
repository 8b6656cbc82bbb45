//! `twinboard matrix`: compares brokers. It runs each trial of [`twinboard_execution::run::matrix`] on each
//! engine, in real time and several at once, and prints a table.

use std::process::ExitCode;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Context, anyhow};
use clap::{Args, ValueEnum};
use crossbeam_channel::{Receiver, unbounded};
use parking_lot::Mutex;
use time::UtcOffset;
use twinboard_configuration::conf::scenario::Step;
use twinboard_configuration::conf::{Engine, EngineOverride};
use twinboard_configuration::files::folder::Folder;
use twinboard_configuration::system::System;
use twinboard_execution::engine;
use twinboard_execution::engine::rumqttd::Purpose;
use twinboard_execution::report::matrix::{MatrixReport, Outcome, TrialReport};
use twinboard_execution::report::{self, Report};
use twinboard_execution::run::matrix::{self, Trial};
use twinboard_execution::run::player::ScriptTarget;
use twinboard_execution::world::live::data::Data;
use twinboard_execution::world::live::{self, Options, PortChoice};

use super::open;
use super::process::terminal::progress_bar;
use super::process::{output, signals};
use super::script::live_target::{LiveTarget, is_stopped};
use super::script::script_run::ScriptRun;

/// How long messages may still arrive after the last step.
const SETTLE_TIME: Duration = Duration::from_secs(2);
/// Trials run in parallel because they mostly wait for reconnects.
const PARALLEL_TRIALS: usize = 4;

/// Compare brokers in the same trials: which messages each one keeps, loses, duplicates or
/// reorders.
#[derive(Debug, Args)]
pub(crate) struct Matrix {
    /// The brokers to compare, one column each
    #[arg(long = "engine", alias = "engines", value_name = "ENGINE", num_args = 1.., value_delimiter = ',', value_parser = own_engine, default_value = "native,rumqttd,mosquitto,nats")]
    engines: Vec<Engine>,
    /// Run only trials whose name contains this text
    #[arg(long, value_name = "WORDS")]
    only: Option<String>,
    /// Format of the table; progress goes to standard error
    #[arg(long, value_enum, default_value_t = Format::Text)]
    format: Format,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Format {
    Text,
    Json,
    Markdown,
}

/// An engine that Twinboard starts itself.
fn own_engine(text: &str) -> Result<Engine, String> {
    match text.parse::<Engine>()? {
        Engine::Remote(_) => Err("the trials kill their brokers, and would leave retained messages and sessions at yours; \
             choose native, rumqttd, mosquitto or nats"
            .to_owned()),
        engine => Ok(engine),
    }
}

/// Runs the trials. The exit status is 0 even when an engine fails a trial: the table shows that.
pub(crate) fn run(args: &Matrix, offset: UtcOffset) -> anyhow::Result<ExitCode> {
    let (stop, stopped) = unbounded();
    signals::on_stop(move || drop(stop))?;
    let is_selected =
        |trial: &Trial| args.only.as_ref().is_none_or(|words| trial.name.contains(words));
    let trials: Vec<Trial> = matrix::all().into_iter().filter(is_selected).collect();
    if trials.is_empty() {
        let names: Vec<String> = matrix::all().into_iter().map(|trial| trial.name).collect();
        return Err(anyhow!(
            "no trial's name contains this text; the trials are:\n{}",
            names.join("\n")
        ));
    }
    let jobs: Vec<(&Trial, &Engine)> = trials
        .iter()
        .flat_map(|trial| args.engines.iter().map(move |engine| (trial, engine)))
        .collect();
    let outcomes = run_trials(&jobs, &stopped, offset)?;
    let mut outcomes = outcomes.into_iter();
    let trials = trials.iter().map(|trial| TrialReport {
        name: trial.name.clone(),
        outcomes: outcomes.by_ref().take(args.engines.len()).collect(),
    });
    let trials = trials.collect();
    let report =
        MatrixReport { engines: args.engines.iter().map(name_and_version).collect(), trials };
    match args.format {
        Format::Text => output::out_lines(report.text()),
        Format::Json => output::out_data(&report::json(&report)),
        Format::Markdown => output::out_lines(report.markdown()),
    }
    Ok(ExitCode::SUCCESS)
}

fn name_and_version(engine: &Engine) -> String {
    match engine {
        Engine::Native => format!("native {}", env!("CARGO_PKG_VERSION")),
        _ => engine::name_and_version(engine),
    }
}

/// Runs all jobs in parallel; returns the outcomes in the order of the jobs.
fn run_trials(
    jobs: &[(&Trial, &Engine)],
    stopped: &Receiver<()>,
    offset: UtcOffset,
) -> anyhow::Result<Vec<Outcome>> {
    let template = "{bar:30} {pos}/{len} {elapsed}, {eta} left: {msg}";
    let bar = progress_bar(jobs.len() as u64, template);
    let next_job = AtomicUsize::new(0);
    let done = Mutex::new(Vec::new());
    thread::scope(|scope| {
        for _ in 0..PARALLEL_TRIALS.min(jobs.len()) {
            scope.spawn(|| {
                loop {
                    let index = next_job.fetch_add(1, Ordering::Relaxed);
                    let Some((trial, engine)) = jobs.get(index) else { return };
                    bar.set_message(format!("{}, {engine}", trial.name));
                    let outcome = run_trial(trial, engine, stopped, offset);
                    done.lock().push((index, outcome));
                    bar.inc(1);
                }
            });
        }
    });
    bar.finish_and_clear();
    let mut done = done.into_inner();
    done.sort_by_key(|(index, _)| *index);
    done.into_iter().map(|(_, outcome)| outcome).collect()
}

/// Runs one trial on one engine, with its state in a temporary folder.
fn run_trial(
    trial: &Trial,
    engine: &Engine,
    stopped: &Receiver<()>,
    offset: UtcOffset,
) -> anyhow::Result<Outcome> {
    let engine_override = EngineOverride { board: None, engine: engine.clone() };
    let folder = Folder::of("trial", trial.files.clone());
    let cannot = |why: String| Ok(Outcome::Cannot { why });
    if is_stopped(stopped) {
        return cannot(signals::STOPPED.to_owned());
    }
    let opened = match folder.open_with(&open::host_name(), &[engine_override]) {
        Ok(opened) => opened,
        Err(error) => return cannot(error.to_string()),
    };
    let system = match System::build("trial", opened) {
        Ok(system) => system.without_journals(),
        Err(why) => return cannot(why),
    };
    // With the relay in place of bridges, the trial would measure Twinboard's own clients.
    if system.has_relay() {
        return cannot("rumqttd has no bridge that keeps a session or QoS 2".to_owned());
    }
    let root = tempfile::tempdir().context("no temporary folder can be made for a trial")?;
    let data = Data::new(Some(root.path()), "trial").map_err(|error| anyhow!(error))?;
    let steps = system.steps.clone();
    let options = Options {
        ports: PortChoice::Free,
        rumqttd: Purpose::Measurement,
        ..Options::new(data, open::program_path()?, offset)
    };
    let live = live::start(system, options).context("the trial's system cannot be started")?;
    let stopped = stopped.clone();
    let started = Instant::now();
    let mut target = LiveTarget { live: &live, stopped, started };
    let played = play_trial(&mut target, trial.name.clone(), steps);
    let ended_early = target.end_reason();
    live.end();
    if let Some(why) = ended_early {
        return cannot(why);
    }
    match played? {
        Ok(report) => Ok(outcome_of(report)),
        Err(why) => cannot(why),
    }
}

/// The outcome of a trial that was played. It is stuck if a part has crashed or a step has failed.
fn outcome_of(report: Report) -> Outcome {
    let failed = report.steps.iter().find_map(|step| {
        step.failed.as_ref().map(|why| format!("step {}, {}: {why}", step.number, step.what))
    });
    // The only expectation of a trial is that its parts keep running.
    let crash = report.expectations.into_iter().find_map(|expectation| expectation.why);
    Outcome::Ran { verdict: Box::new(report.verdict), stuck: crash.or(failed) }
}

/// Plays the script. The inner error says why the engine cannot run this trial.
fn play_trial(
    target: &mut LiveTarget<'_>,
    name: String,
    steps: Vec<Step>,
) -> anyhow::Result<Result<Report, String>> {
    let mut script_run = ScriptRun::begin(target, None)?;
    if let Some(why) = script_run.player.start_error() {
        return Ok(Err(why));
    }
    script_run.play(steps)?;
    Ok(Ok(script_run.report(name, &[], &[], SETTLE_TIME)?))
}
