//! `twinboard bench growth`: measures brokers while they hold more and more connections, retained
//! messages and subscriptions. `crate::bench::growth` does the measuring.

use std::path::PathBuf;
use std::process::ExitCode;

use anyhow::Context;
use clap::Args;

use super::{Output, check_build, checked_options};
use crate::bench::growth::GrowthBench;
use crate::bench::options::Options;
use crate::bench::results::to_f64;
use crate::bench::table::thousands;
use crate::bench::target::Target;
use crate::cli::process::output::errln;
use crate::cli::process::signals;
use crate::cli::process::terminal::progress_bar;

/// Measure brokers while the number of retained messages and subscriptions grows.
#[derive(Debug, Args)]
pub(crate) struct GrowthArgs {
    /// native, durable, rumqttd, mosquitto, nats or HOST:PORT (default: native and durable)
    #[arg(long = "engine", alias = "target", value_name = "ENGINE", num_args = 1.., value_parser = str::parse::<Target>)]
    target: Vec<Target>,
    /// The largest number of retained topics, and of subscriptions
    #[arg(long, value_name = "COUNT", default_value_t = 1_000_000, value_parser = clap::value_parser!(u64).range(1..=9_999_999))]
    topics: u64,
    #[command(flatten)]
    options: Options,
    #[command(flatten)]
    pub(super) output: Output,
    /// Also write a chart to this file
    #[arg(long, value_name = "FILE")]
    pub(super) svg: Option<PathBuf>,
}

/// Runs the bench. The exit status is 1 when a value could not be measured.
pub(crate) fn run(args: &GrowthArgs) -> anyhow::Result<ExitCode> {
    let targets = if args.target.is_empty() {
        vec![Target::Native, Target::Durable]
    } else {
        args.target.clone()
    };
    check_build(&targets)?;
    let options = checked_options(&args.options)?;
    let bench = GrowthBench { options, targets, topics: args.topics };
    let stop = signals::stop_flag()?;
    let bar = progress_bar(bench.points(), "{bar:30} {pos}/{len} {elapsed}: {msg}");
    let growth = bench.run(&stop, |measure, target, point| {
        let count = thousands(to_f64(point.count));
        let value = point.value.median;
        let line = format!("{:10} {count:>10} {value:10.3} {}", target.to_string(), measure.what());
        bar.suspend(|| errln!("{line}"));
        bar.set_message(measure.what());
        bar.inc(1);
    });
    bar.finish_and_clear();
    if let Some(path) = &args.svg {
        let message = || format!("the chart cannot be written to {}", path.display());
        std::fs::write(path, growth.svg()).with_context(message)?;
    }
    args.output.write(&growth, |style| growth.table(style))?;
    Ok(if growth.errors.is_empty() { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}
