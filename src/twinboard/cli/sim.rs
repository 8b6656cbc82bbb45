//! `twinboard sim`: runs a scenario in simulated time, once or with thousands of random schedules.
//!
//! A single run is played by `replay`. Two searches of [`twinboard_execution::run::explore`] look for a run that
//! breaks a promise: `--seeds` tries random schedules, and `--explore` tries every order of the
//! next few deliveries. This file shows their progress and results.

use std::ops::Range;
use std::process::ExitCode;
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{anyhow, bail};
use clap::{Args, ValueEnum};
use indicatif::{HumanCount, ProgressBar};
use time::UtcOffset;
use twinboard_configuration::conf::{Engine, EngineOverride};
use twinboard_configuration::system::System;
use twinboard_execution::report::VerdictReport;
use twinboard_execution::run::explore::exhaustive::Exhaustive;
use twinboard_execution::run::explore::search::{Options, Search, SearchReport};
use twinboard_execution::run::explore::{Attempt, shrink};
use twinboard_execution::run::spec::RunSpec;
use twinboard_execution::verdict::Verdict;
use twinboard_execution::verdict::account::Account;
use twinboard_execution::world::sim::World;

use super::data::DataRoot;
use super::overwriting::{CommandFiles, Inputs};
use super::process::long_run::LongRun;
use super::process::output::{self, errln, outln};
use super::process::terminal;
use super::script::report_args::ReportArgs;
use super::script::script_run::NotDone;
use super::windows::{SimWindows, ask_and_restart};
use super::{open, replay};
use crate::cli::open::Scenario;

/// With `--count`, only the first failing runs are printed in detail.
const MAX_SHOWN_FAILURES: usize = 3;
/// More threads would gain nothing, and the system may refuse them.
const MAX_THREADS: usize = 1_024;

/// Run a scenario in simulated time: repeatable with a seed, and thousands of times faster.
#[derive(Debug, Args)]
pub(crate) struct Sim {
    #[command(flatten)]
    scenario: Scenario,
    /// Seed of all random latencies and choices: the same seed gives the same run, byte for byte
    #[arg(long, default_value_t = 0)]
    seed: u64,
    /// Instead of the script, run the random schedule of each of these seeds: clicks, cuts, power failures and more,
    /// within the limits of the scenario's [explore] table; stop at the first broken promise
    #[arg(long, value_name = "A..B", value_parser = seeds, conflicts_with = "windows")]
    seeds: Option<Range<u64>>,
    /// With --seeds: continue after a broken promise, and count the failed runs
    #[arg(long, requires = "seeds")]
    count: bool,
    /// With --seeds: reduce a failing schedule to the smallest one that still fails
    #[arg(long, requires = "seeds")]
    shrink: bool,
    /// After the script's first click, simulate every order of the next --depth deliveries, with a cut or a power
    /// failure at every point
    #[arg(long, value_enum, conflicts_with_all = ["seeds", "windows"])]
    explore: Option<ExploreMode>,
    /// With --explore: the number of deliveries
    #[arg(long, default_value_t = 6, value_name = "N")]
    depth: usize,
    /// With --seeds and --explore: the number of threads (default: one per processor)
    #[arg(long, value_name = "N")]
    threads: Option<usize>,
    /// Show the run in this terminal: step forward and back, change the speed, cause faults
    #[arg(
        long,
        conflicts_with_all = [
            "seeds", "explore", "trace", "pcapng", "report", "output", "paths",
        ]
    )]
    tui: bool,
    /// The broker that is simulated, for one board or for all: native or mosquitto
    #[arg(long, value_name = "[BOARD=]ENGINE")]
    engine: Vec<EngineOverride>,
    #[command(flatten)]
    windows: SimWindows,
    /// With --windows: do not play the script
    #[arg(long, requires = "windows")]
    by_hand: bool,
    #[command(flatten)]
    report_args: ReportArgs,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum ExploreMode {
    /// Every order and every cut
    Exhaustive,
}

/// Parses `3..20`, or one seed.
fn seeds(text: &str) -> Result<Range<u64>, String> {
    let number = |text: &str| text.parse::<u64>().map_err(|_| format!("`{text}` is not a number"));
    let (from, to) = match text.split_once("..") {
        Some((from, to)) => (number(from)?, number(to)?),
        None => (number(text)?, number(text)?.saturating_add(1)),
    };
    if from >= to {
        Err("the range is empty; `0..1000` has a thousand seeds".to_owned())
    } else {
        Ok(from..to)
    }
}

/// Runs the scenario. The exit status is 1 when a promise was broken or an expectation failed.
pub(crate) fn run(sim: &Sim, offset: UtcOffset) -> anyhow::Result<ExitCode> {
    let can_be_simulated = |engine: &Engine| matches!(engine, Engine::Native | Engine::Mosquitto);
    let mut engines = sim.engine.iter().map(|choice| &choice.engine);
    if let Some(engine) = engines.find(|engine| !can_be_simulated(engine)) {
        bail!(
            "{} cannot be simulated: choose native or mosquitto, or use `twinboard run`",
            engine.name()
        );
    }
    let mut folder = sim.scenario.folder()?;
    if sim.windows.windows {
        let root = DataRoot::from_environment().ok();
        if let Some(status) =
            ask_and_restart(&folder, &sim.scenario, &sim.engine, root.as_ref(), &[])?
        {
            return Ok(status);
        }
    }
    let system = open::system(&folder, &sim.engine, "lab")?;
    if folder.project.is_some() {
        open::introduce(&folder, &system);
    }
    if let Some(note) = system.left_out() {
        errln!("note: {note}");
    }
    // A saved run must have the same engines.
    if !sim.engine.is_empty() {
        for (_, host, broker) in system.brokers() {
            folder
                .set_simulated_engine(host.name.as_str(), &broker.engine)
                .map_err(|why| anyhow!(why))?;
        }
    }
    // Report at once that a scenario cannot be simulated.
    drop(World::new(Arc::new(system), sim.seed).map_err(|why| anyhow!(why))?);
    let spec = RunSpec::new(folder.clone(), sim.seed);
    let system = Arc::new(spec.to_system()?);
    if sim.windows.windows {
        let spec = if sim.by_hand { spec.with_steps(Vec::new()) } else { spec };
        return sim.windows.show(folder, system, spec, offset);
    }
    match (&sim.seeds, sim.explore) {
        (Some(seeds), _) => sim.search(&system, &spec, seeds.clone()),
        (None, Some(ExploreMode::Exhaustive)) => sim.search_exhaustively(&system),
        (None, None) if sim.tui => replay::open_tui(system, spec),
        (None, None) => {
            if let Some((name, _)) =
                system.commands().find(|(name, _)| folder.script_names(name.as_str()))
            {
                bail!(
                    "the script cannot be judged without `{name}`; run it with `twinboard run \
                     --allow-commands`"
                );
            }
            replay::play(&system, &spec, &folder, NotDone::FailsTheRun, &sim.report_args, offset)
        }
    }
}

impl Sim {
    pub(super) fn files(&self) -> CommandFiles<'_> {
        CommandFiles {
            inputs: Inputs::Scenario(&self.scenario),
            outputs: self.report_args.outputs(),
        }
    }

    /// Runs the random schedule of each seed.
    fn search(
        &self,
        system: &Arc<System>,
        spec: &RunSpec,
        seeds: Range<u64>,
    ) -> anyhow::Result<ExitCode> {
        let long_run = LongRun::begin()?;
        errln!("  {}: {}", system.title, system.explore_limits);
        terminal::note_slow_build();
        let template = "{bar:30} {human_pos}/{human_len} {per_sec}, {eta} left {msg}";
        let bar = terminal::progress_bar(seeds.end - seeds.start, template);
        let options = Options {
            threads: self.threads(),
            continue_after_failure: self.count,
            max_failures: MAX_SHOWN_FAILURES,
            must_end: Arc::clone(&long_run.must_end),
        };
        let mut search = Search::new(Arc::clone(system), seeds, options);
        let started = Instant::now();
        while search.advance() {
            bar.set_position(search.found.runs);
            if search.found.failed > 0 {
                bar.set_message(format!("{} failed", search.found.failed));
            }
        }
        bar.finish_and_clear();
        let report = search.found;
        print_summary(&report, started.elapsed());
        if (report.runs, report.failed) == (1, 0) {
            outln!("One number means one seed. For a hundred runs, write `--seeds 0..100`.");
        }
        for attempt in &report.first_failures {
            self.print_failure(system, spec, attempt, &long_run);
        }
        if let Some(why) = long_run.end_reason() {
            bail!(why);
        }
        Ok(if report.failed == 0 { ExitCode::SUCCESS } else { ExitCode::FAILURE })
    }

    /// Prints a failed schedule, its verdict, and the command that repeats it.
    fn print_failure(
        &self,
        system: &Arc<System>,
        spec: &RunSpec,
        attempt: &Attempt,
        long_run: &LongRun,
    ) {
        outln!();
        outln!("seed {} breaks a promise, after {} steps", attempt.seed, attempt.steps.len());
        let smallest;
        let mut shown = attempt;
        if self.shrink {
            let bar = ProgressBar::new_spinner();
            smallest = shrink::shrink(system, attempt, &long_run.must_end, |left| {
                bar.set_message(format!("{left} steps still fail"));
                bar.tick();
            });
            bar.finish_and_clear();
            outln!("The same failure needs only {} of these steps:", smallest.steps.len());
            shown = &smallest;
        }
        for step in &shown.steps {
            outln!("  {:9.6} s  {}", step.at.unwrap_or_default().as_secs_f64(), step.action);
        }
        print_verdict(system, &shown.verdict, shown.unsettled.as_deref());
        let spec = RunSpec { seed: shown.seed, ..spec.clone() }.with_steps(shown.steps.clone());
        match spec.to_compact_string() {
            Ok(run) => outln!("To repeat it: twinboard replay {run}"),
            Err(why) => outln!("this run cannot be saved as a link: {why}"),
        }
    }

    fn search_exhaustively(&self, system: &Arc<System>) -> anyhow::Result<ExitCode> {
        let long_run = LongRun::begin()?;
        terminal::note_slow_build();
        let bar = ProgressBar::new_spinner();
        let started = Instant::now();
        let search = Exhaustive::new(Arc::clone(system), self.depth, self.seed, self.threads());
        let mut search = search.map_err(|why| anyhow!(why))?;
        while long_run.end_reason().is_none() && search.advance() {
            let states = search.visited.states;
            let judged = search.visited.judged;
            bar.set_message(format!(
                "{} states, {} runs checked",
                HumanCount(states),
                HumanCount(judged)
            ));
            bar.tick();
        }
        bar.finish_and_clear();
        let visited = search.visited;
        outln!(
            "{} states of the system were reached ({} of them again), and {} runs checked to \
             their end, in {:.1} s: {}",
            HumanCount(visited.states),
            HumanCount(visited.revisited),
            HumanCount(visited.judged),
            started.elapsed().as_secs_f64(),
            if visited.failed == 0 {
                "no promise broken".to_owned()
            } else {
                format!("{} runs broke a promise", visited.failed)
            }
        );
        let ended_early = long_run.end_reason();
        if let Some(shortest) = &visited.shortest {
            outln!();
            outln!("The shortest run that breaks one:");
            for choice in &shortest.choices {
                outln!("  {choice}");
            }
            print_verdict(system, &shortest.verdict, shortest.unsettled.as_deref());
        }
        if let Some(why) = ended_early {
            bail!(why);
        }
        Ok(if visited.shortest.is_some() { ExitCode::FAILURE } else { ExitCode::SUCCESS })
    }

    fn threads(&self) -> usize {
        let all = || std::thread::available_parallelism().map_or(1, usize::from);
        self.threads.unwrap_or_else(all).min(MAX_THREADS)
    }
}

/// Prints the verdict of a failed run. `unsettled` says why the system has not come to rest.
fn print_verdict(system: &System, verdict: &Verdict, unsettled: Option<&str>) {
    if let Some(reason) = unsettled {
        outln!();
        outln!("After all faults were repaired, the system is still busy: {reason}");
    }
    let verdict = VerdictReport::from(verdict).expecting(&system.breaches);
    output::out_lines(format_args!(
        "\n{}\n",
        verdict.text_within(&Account::default(), terminal::width())
    ));
}

fn print_summary(report: &SearchReport, elapsed: Duration) {
    let seconds = elapsed.as_secs_f64().max(0.001);
    #[expect(clippy::cast_precision_loss, reason = "only displayed")]
    let rate = report.runs as f64 / seconds;
    outln!(
        "{} {} with {} packets in {seconds:.1} s, {rate:.0} a second: {}",
        HumanCount(report.runs),
        if report.runs == 1 { "run" } else { "runs" },
        HumanCount(report.packets),
        match report.failed {
            0 => "no promise broken".to_owned(),
            1 => "one run broke a promise".to_owned(),
            failed => format!("{failed} runs broke a promise"),
        }
    );
}
