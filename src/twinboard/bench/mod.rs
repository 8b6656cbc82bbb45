//! `twinboard bench`: measures brokers under load, side by side. It talks to them over sockets only
//! and has its own MQTT codec, so that all brokers are treated alike.
//!
//! A *target* is a broker with its settings, and a *load* is one kind of traffic. The report has a
//! *cell* for each load and target, with the results of all rounds.
//! `assets/manual/speed.md` has the method and its limits.

mod chart;
mod cleanup;
mod context;
pub(crate) mod curve;
mod error;
mod frame;
mod fsync;
pub(crate) mod growth;
mod ledger;
pub(crate) mod load;
mod loads;
mod net;
pub(crate) mod options;
mod packet;
mod process;
pub(crate) mod process_usage;
pub(crate) mod results;
pub(crate) mod table;
pub(crate) mod target;

use std::sync::atomic::{AtomicBool, Ordering};

use context::LoadContext;
use error::LoadError;
use load::{Kind, Load};
use options::Options;
use results::{Cell, Machine, Report, percentile, to_f64};
use target::Target;

/// The `absent` text of a cell whose target could not be measured.
const FAILED: &str = "failed";

/// Which targets are measured under which loads.
pub(crate) struct Bench {
    pub options: Options,
    pub loads: Vec<Load>,
    pub targets: Vec<Target>,
}

/// What [`Bench::run`] tells its caller while it works.
pub(crate) enum Progress<'a> {
    /// A run starts: the load, the round (from 1) and the target.
    Started(&'a Load, u32, &'a Target),
    /// A run ended, with its value or with the reason why it has no valid one.
    Finished(&'a Load, u32, &'a Target, Result<f64, String>),
}

impl Bench {
    /// The number of runs, including those that will be skipped.
    pub(crate) fn runs(&self) -> u64 {
        let rounds = u64::from(self.options.rounds);
        self.loads.len() as u64 * self.targets.len() as u64 * rounds
    }

    /// Runs all loads, or those before the stop flag is set. `on_progress` is called for each run.
    pub(crate) fn run(
        &self,
        stop: &AtomicBool,
        mut on_progress: impl FnMut(Progress<'_>),
    ) -> Report {
        let is_stopped = || stop.load(Ordering::Relaxed);
        let mut report = self.empty_report();
        let mut fsyncs = Vec::new();
        let durable = self.targets.contains(&Target::Durable);
        for (number, load) in self.loads.iter().enumerate() {
            let row = number * self.targets.len();
            for round in 1..=self.options.rounds {
                if durable && !is_stopped() {
                    fsyncs.extend(self.fsyncs().unwrap_or_default());
                }
                for (column, target) in self.targets.iter().enumerate() {
                    let cell = &mut report.cells[row + column];
                    if cell.absent.is_some() || is_stopped() {
                        continue;
                    }
                    on_progress(Progress::Started(load, round, target));
                    let outcome = self.run_once(load, target, cell, &mut report.errors, stop);
                    // If another broker loses messages or stalls, that is a result, not an error.
                    if let Err(why) = &outcome
                        && !is_stopped()
                        && (target.is_ours() || cell.absent.as_deref() == Some(FAILED))
                    {
                        report.errors.push(format!("{} on {target}: {why}", load.name));
                    }
                    on_progress(Progress::Finished(load, round, target, outcome));
                }
            }
        }
        fsyncs.sort_unstable();
        let us = |share| percentile(&fsyncs, share).map(|nanoseconds| to_f64(nanoseconds) / 1e3);
        report.machine.fsync_p50_us = us(0.5);
        report.machine.fsync_p99_us = us(0.99);
        report.ended_early = is_stopped();
        report
    }

    /// Runs one load once and adds the result to its cell. Fails if the value is not valid.
    /// `errors` gets a failure to clean up.
    fn run_once(
        &self,
        load: &Load,
        target: &Target,
        cell: &mut Cell,
        errors: &mut Vec<String>,
        stop: &AtomicBool,
    ) -> Result<f64, String> {
        let started = target.start(&self.options, matches!(load.kind, Kind::Bridge(_)), stop);
        let run = |running| {
            let result = load.run(&LoadContext { target: &running, options: &self.options, stop });
            if let Err(left) = cleanup::remove_retained(&running, &self.options) {
                errors.push(format!("{} on {target}: {left}", load.name));
            }
            result
        };
        match started.and_then(run) {
            Ok(result) => {
                let value = result.value;
                let breach = load.breach(&result);
                cell.push(result);
                breach.map_or(Ok(value), Err)
            }
            Err(LoadError::Stopped) => Err("ended early".to_owned()),
            Err(error) => {
                let what = match error {
                    LoadError::Timeout(..) => "no progress",
                    LoadError::Closed => "closed",
                    _ => FAILED,
                };
                cell.absent = Some(what.to_owned());
                Err(error.to_string())
            }
        }
    }

    fn fsyncs(&self) -> Option<Vec<u64>> {
        let folder = target::folder(&self.options).ok()?;
        fsync::times(folder.path()).ok()
    }

    /// A report without results. Each cell that cannot be measured already says why.
    fn empty_report(&self) -> Report {
        let missing: Vec<_> =
            self.targets.iter().map(|target| (target, target.missing())).collect();
        let cells = self.loads.iter().flat_map(|load| {
            missing.iter().map(|(target, missing)| {
                let mut cell = Cell::new(load, target.to_string());
                cell.absent = missing.or(target.unsupported(load.kind)).map(str::to_owned);
                cell
            })
        });
        let processors = std::thread::available_parallelism().map_or(1, usize::from);
        Report {
            options: self.options.clone(),
            machine: Machine {
                system: std::env::consts::OS,
                processors,
                fsync_p50_us: None,
                fsync_p99_us: None,
            },
            ended_early: false,
            errors: Vec::new(),
            cells: cells.collect(),
        }
    }
}
