//! `twinboard bench`: the options, the progress and the output of [`crate::bench`], which measures
//! brokers under load.

mod growth;
mod sim;
mod sim_sizes;

use std::path::PathBuf;
use std::process::ExitCode;
use std::sync::atomic::AtomicBool;

use anyhow::{Context, bail};
use clap::{Args, Subcommand, ValueEnum};
use serde::Serialize;
use twinboard_execution::report;
use twinboard_messaging::text::visible;

use super::overwriting::{CommandFiles, Inputs};
use super::process::output::{self, errln, outln};
use super::process::signals;
use super::process::terminal::{self, progress_bar};
use crate::IS_OPTIMIZED;
use crate::bench::load::{LOADS, Load};
use crate::bench::options::Options;
use crate::bench::results::Report;
use crate::bench::table::{self, Style, thousands};
use crate::bench::target::Target;
use crate::bench::{Bench, Progress};

/// The targets without `--engine`.
const DEFAULT_TARGETS: [Target; 6] = [
    Target::Native,
    Target::Durable,
    Target::Standby,
    Target::Rumqttd,
    Target::Mosquitto,
    Target::Nats,
];

/// Measure brokers under load, side by side.
#[derive(Debug, Args)]
#[command(args_conflicts_with_subcommands = true)]
pub(crate) struct BenchArgs {
    #[command(subcommand)]
    command: Option<BenchCommand>,
    /// The loads to run (default: all)
    #[arg(long, value_name = "NAME", num_args = 1.., value_parser = parse_load)]
    load: Vec<Load>,
    /// List the loads
    #[arg(long)]
    list: bool,
    /// native, durable, standby, rumqttd, mosquitto, nats (these are the default), cluster or HOST:PORT. A
    /// cluster has an address for each node: HOST:PORT,HOST:PORT. Also native behind a cable:
    /// cabled, cabled-seen (the cable reports all packets) and cabled-apart (the cable is another
    /// process)
    #[arg(long = "engine", alias = "target", value_name = "ENGINE", num_args = 1.., value_parser = str::parse::<Target>)]
    target: Vec<Target>,
    #[command(flatten)]
    options: Options,
    #[command(flatten)]
    output: Output,
}

/// Where the results go.
#[derive(Debug, Args)]
struct Output {
    /// Format of the results; progress goes to standard error
    #[arg(long, value_enum, default_value_t = Format::Table)]
    format: Format,
    /// Write the results to this file instead of standard output
    #[arg(long = "output", alias = "out", value_name = "FILE")]
    out: Option<PathBuf>,
}

#[derive(Debug, Subcommand)]
enum BenchCommand {
    /// Measure brokers while the number of retained messages and subscriptions grows
    Growth(growth::GrowthArgs),
    /// Measure how fast simulated runs are: a long run, a million packets, and random schedules
    Sim(sim::SimBenchArgs),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Format {
    #[value(name = "text", alias = "table")]
    Table,
    Json,
    Markdown,
}

impl BenchArgs {
    pub(super) fn files(&self) -> CommandFiles<'_> {
        let (results, chart) = match &self.command {
            Some(BenchCommand::Growth(growth)) => (&growth.output, growth.svg.as_deref()),
            Some(BenchCommand::Sim(_)) | None => (&self.output, None),
        };
        CommandFiles {
            inputs: Inputs::None,
            outputs: vec![("--output", results.out.as_deref()), ("--svg", chart)],
        }
    }
}

/// Runs the bench. The exit status is 1 when this program's broker broke a promise, or when a
/// target could not be measured.
pub(crate) fn run(args: &BenchArgs) -> anyhow::Result<ExitCode> {
    match &args.command {
        Some(BenchCommand::Growth(growth)) => return growth::run(growth),
        Some(BenchCommand::Sim(sim)) => {
            terminal::note_slow_build();
            return sim::run(sim);
        }
        None => {}
    }
    if args.list {
        for load in LOADS {
            outln!("{:16} {}", load.name, load.what);
        }
        return Ok(ExitCode::SUCCESS);
    }
    let loads = if args.load.is_empty() { LOADS.to_vec() } else { args.load.clone() };
    let targets =
        if args.target.is_empty() { DEFAULT_TARGETS.to_vec() } else { args.target.clone() };
    check_build(&targets)?;
    let bench = Bench { options: checked_options(&args.options)?, loads, targets };
    for target in &bench.targets {
        if let Some(why) = target.missing() {
            errln!("{target} is skipped: {why}");
        }
    }
    let stop = signals::stop_flag()?;
    let report = measure(&bench, &stop);
    args.output.write(&report, |style| table::draw(&report, style))?;
    Ok(if report.errors.is_empty() { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

/// Refuses to compare different brokers if those in this program are not optimized.
fn check_build(targets: &[Target]) -> anyhow::Result<()> {
    let installed = || targets.iter().filter(|target| target.missing().is_none());
    let is_built_in = |target: &Target| target.is_ours() || *target == Target::Rumqttd;
    let is_comparison = installed().count() > 1 && !installed().all(Target::is_ours);
    if !IS_OPTIMIZED && is_comparison && installed().any(is_built_in) {
        bail!(
            "this build is not optimized, so it cannot compare brokers fairly. Use \
             `cargo run --release -- bench`, or measure one broker with `--engine NAME`"
        );
    }
    terminal::note_slow_build();
    Ok(())
}

/// Checks the folder, and lowers the number of connections if the system does not allow so many.
fn checked_options(options: &Options) -> anyhow::Result<Options> {
    let mut options = options.clone();
    if let Some(folder) = &options.folder
        && !folder.is_dir()
    {
        bail!("{} is not a folder; create it first", visible(folder.display()));
    }
    if let Some(note) = options.limit_connections() {
        errln!("{note}");
    }
    Ok(options)
}

impl Output {
    /// Writes the results to the file, or to standard output. `table` draws them.
    fn write(
        &self,
        results: &impl Serialize,
        table: impl Fn(Style) -> String,
    ) -> anyhow::Result<()> {
        let text = match self.format {
            Format::Table => table(Style::Text),
            Format::Markdown => table(Style::Markdown),
            Format::Json => report::json(results),
        };
        if let Some(path) = &self.out {
            let message = || format!("the results cannot be written to {}", path.display());
            return std::fs::write(path, text).with_context(message);
        }
        if matches!(self.format, Format::Json) {
            output::out_data(&text);
        } else {
            output::out_lines(text);
        }
        Ok(())
    }
}

/// Runs the bench, with a progress bar and a line for each run on standard error.
fn measure(bench: &Bench, stop: &AtomicBool) -> Report {
    let bar = progress_bar(bench.runs(), "{bar:30} {pos}/{len} {elapsed}, {eta} left: {msg}");
    let line = |text: String| bar.suspend(|| errln!("{text}"));
    let report = bench.run(stop, |progress| match progress {
        Progress::Started(load, round, target) => {
            bar.set_message(format!("{} on {target}, round {round}", load.name));
        }
        Progress::Finished(load, round, target, result) => {
            let result = result.map_or_else(|why| format!("FAILED: {why}"), thousands);
            line(format!("{:16} {round:>3}  {:12} {result:>12}", load.name, target.to_string()));
            bar.inc(1);
        }
    });
    bar.finish_and_clear();
    report
}

fn parse_load(name: &str) -> Result<Load, String> {
    Load::named(name).ok_or_else(|| {
        let names: Vec<_> = LOADS.iter().map(|load| load.name).collect();
        format!("the loads are {}", names.join(", "))
    })
}
