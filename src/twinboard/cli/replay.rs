//! `twinboard replay`: repeats a run in simulated time, from its file or a link.
//!
//! A simulation is deterministic, so a [`RunSpec`] is all that it needs. `twinboard sim` plays its
//! single runs with [`play`], too.

use std::convert::Infallible;
use std::path::Path;
use std::process::ExitCode;
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Context, anyhow};
use clap::Args;
use indicatif::{HumanCount, ProgressBar};
use time::UtcOffset;
use twinboard_configuration::conf::text_file;
use twinboard_configuration::files::folder::Folder;
use twinboard_configuration::system::{Command, System};
use twinboard_execution::report::{Report, StepReport};
use twinboard_execution::run::explore::{Attempt, FalseClaims, repair_and_judge};
use twinboard_execution::run::player::{ScriptTarget, VirtualTime, WaitFor};
use twinboard_execution::run::spec::{ManualStep, RunSpec};
use twinboard_execution::run::timeline::{SimRun, Timeline};
use twinboard_execution::world::Snapshot;

use super::overwriting::{CommandFiles, Inputs};
use super::process::long_run::LongRun;
use super::process::output::errln;
use super::process::terminal;
use super::script::real_system::RealSystem;
use super::script::report_args::ReportArgs;
use super::script::script_run::{NotDone, ScriptRun, attempt_report};
use super::script::trace_files::TraceSink;
use super::windows::SimWindows;

/// How often the program checks whether all manual steps are done.
const POLL_INTERVAL: Duration = Duration::from_millis(16);
/// How much simulated time may pass before its entries are recorded.
const RECORD_EVERY: Duration = Duration::from_secs(1);

/// Repeat a saved run in simulated time: the result is the same, byte for byte.
#[derive(Debug, Args)]
#[command(after_help = AFTER_HELP)]
pub(crate) struct Replay {
    /// The file of the run, a link to it (`http://…#tb1:…`), or `-` to read either from standard input
    #[arg(value_name = "FILE|LINK")]
    run: String,
    /// Show the run in this terminal: step forward and back, change the speed, cause faults
    #[arg(long, conflicts_with_all = ["trace", "pcapng", "report", "output", "paths"])]
    tui: bool,
    #[command(flatten)]
    windows: SimWindows,
    #[command(flatten)]
    report_args: ReportArgs,
}

const AFTER_HELP: &str = "\
Examples:
  twinboard replay run.toml --trace run.jsonl
  twinboard replay run.toml --tui
  twinboard replay 'http://localhost:8000/#tb1:…' --windows";

impl Replay {
    pub(super) fn files(&self) -> CommandFiles<'_> {
        let inputs = Inputs::Arguments(vec![Path::new(&self.run)]);
        CommandFiles { inputs, outputs: self.report_args.outputs() }
    }
}

/// Repeats the run. The exit status is 0 when all expectations were met, 1 when not.
pub(crate) fn run(replay: &Replay, offset: UtcOffset) -> anyhow::Result<ExitCode> {
    let spec = RunSpec::read(&run_text(&replay.run)?)?;
    let system = Arc::new(spec.to_system()?);
    if let Some(note) = system.left_out() {
        errln!("note: {note}");
    }
    if replay.tui {
        return open_tui(system, spec);
    }
    if replay.windows.windows {
        return replay.windows.show(spec.last_folder()?, system, spec, offset);
    }
    // Tell the user if this run differs from the one that was saved.
    if spec.is_changed || spec.checksum.is_some() {
        let mut timeline =
            Timeline::new(Arc::clone(&system), spec.clone()).map_err(|why| anyhow!(why))?;
        if let Some(note) = timeline.go_to_first_moment() {
            errln!("note: {note}");
        }
    }
    play(&system, &spec, &spec.last_folder()?, NotDone::IsOnlyShown, &replay.report_args, offset)
}

/// Plays a run to its end, and writes the report. `folder` has its files after all edits.
pub(super) fn play(
    system: &Arc<System>,
    spec: &RunSpec,
    folder: &Folder,
    not_done: NotDone,
    report_args: &ReportArgs,
    offset: UtcOffset,
) -> anyhow::Result<ExitCode> {
    let long_run = LongRun::begin()?;
    let sim_run = SimRun::without_script(Arc::clone(system), spec).map_err(|why| anyhow!(why))?;
    let trace_sink = report_args.trace_sink(system, None)?;
    let started = Instant::now();
    let spinner = terminal::spinner();
    let mut run = RecordedRun { sim_run, trace_sink: trace_sink.clone(), long_run, spinner };
    let report = if spec.steps.is_some() {
        run.play_schedule(spec)
    } else {
        let Ok(report) = run.play_script(system, &spec.manual_steps, not_done);
        report
    };
    let history = trace_sink.finish();
    let world = run.sim_run.world();
    errln!();
    errln!(
        "  {} packets and {:.1} s of simulated time in {:.3} s",
        HumanCount(world.crossed()),
        world.now().as_secs_f64(),
        started.elapsed().as_secs_f64()
    );
    let system = if spec.last_edit().is_some() { world.system() } else { system };
    report_args.show(report, system, &RealSystem::of(folder, system, true), history, offset)
}

/// Shows a run in this terminal until the user quits.
pub(super) fn open_tui(system: Arc<System>, spec: RunSpec) -> anyhow::Result<ExitCode> {
    let timeline = Timeline::new(system, spec).map_err(|why| anyhow!(why))?;
    crate::tui::run(timeline).context("the run cannot be shown in this terminal")?;
    Ok(ExitCode::SUCCESS)
}

/// The text of a run: the argument itself, or the content of the file that it names.
fn run_text(run: &str) -> anyhow::Result<String> {
    if run == "-" {
        return text_file::read_from(std::io::stdin()).context("standard input cannot be read");
    }
    let path = Path::new(run);
    // Links of any version count here: a newer or damaged link must not be reported as a missing
    // file.
    let string = run.rsplit('#').next().unwrap_or(run);
    if RunSpec::find_string(string).is_some() && !path.exists() {
        return Ok(string.to_owned());
    }
    text_file::read(path).with_context(|| format!("{run} cannot be read"))
}

/// A simulated run that writes its trace, shows its progress, and can be ended early.
struct RecordedRun {
    sim_run: SimRun,
    trace_sink: TraceSink,
    long_run: LongRun,
    spinner: ProgressBar,
}

impl RecordedRun {
    /// Plays the scenario's script and the manual steps.
    fn play_script(
        &mut self,
        system: &System,
        manual_steps: &[ManualStep],
        not_done: NotDone,
    ) -> Result<Report, Infallible> {
        let spinner = Some(self.spinner.clone());
        let mut script_run = ScriptRun::begin(self, spinner)?;
        script_run.not_done = not_done;
        script_run.play(system.steps.clone())?;
        // Manual steps may come after the end of the script.
        while !script_run.player.target.sim_run.is_done()
            && script_run.player.target.long_run.end_reason().is_none()
        {
            let player = &mut script_run.player;
            if let Some(next) = player.target.next_snapshot(POLL_INTERVAL, WaitFor::End)? {
                player.snapshot = next;
            }
        }
        for ManualStep { at, action, .. } in manual_steps {
            let number = script_run.steps.len() + 1;
            let what = format!("{action} (by hand)");
            let at_seconds = at.as_secs_f64();
            errln!("   by hand  {at_seconds:6.2} s  {action}");
            script_run.steps.push(StepReport { number, what, at_seconds, failed: None });
        }
        let last = Arc::clone(script_run.player.target.sim_run.world().system());
        script_run.report_on(&last)
    }

    /// Plays a schedule as the explorer does: after the last step, repairs all faults, waits until
    /// the system settles, and judges the run.
    fn play_schedule(&mut self, spec: &RunSpec) -> Report {
        // A false claim is a state that a program shows without having received it. It can vanish
        // again, so it is looked for after each step.
        let mut claims = FalseClaims::default();
        let mut steps_done = 0;
        while !self.sim_run.is_done()
            && self.long_run.end_reason().is_none()
            && self.sim_run.step_until(None)
        {
            self.record_entries();
            if self.sim_run.steps_done() > steps_done {
                steps_done = self.sim_run.steps_done();
                claims.look(self.sim_run.world());
            }
        }
        let Self { sim_run, trace_sink, long_run, .. } = self;
        let unsettled = repair_and_judge(sim_run.world_mut(), &mut |entries| {
            for entry in &entries {
                trace_sink.record(entry);
            }
            long_run.end_reason().is_none()
        });
        self.record_entries();
        let unsettled = self.long_run.end_reason().or(unsettled);
        let world = self.sim_run.world();
        let packets = world.crossed();
        let lasted = world.now();
        let manual_steps = spec.manual_steps.iter().map(ManualStep::step);
        let mut steps: Vec<_> = spec.steps.iter().flatten().cloned().chain(manual_steps).collect();
        steps.sort_by_key(|step| step.at);
        let verdict = claims.add_to(world.verdict());
        let attempt = Attempt { seed: spec.seed, steps, verdict, unsettled, packets, lasted };
        attempt_report(&self.sim_run.world_mut().snapshot(), &attempt)
    }

    fn record_entries(&mut self) {
        for entry in self.sim_run.take_entries() {
            self.trace_sink.record(&entry);
        }
    }
}

impl VirtualTime for RecordedRun {
    fn now(&self) -> Duration {
        self.sim_run.now()
    }

    fn next_at(&self) -> Option<Duration> {
        self.sim_run.next_at()
    }

    fn end_reason(&self) -> Option<String> {
        self.long_run.end_reason()
    }

    fn execute(&mut self, command: Command) {
        self.sim_run.execute(command);
        self.record_entries();
    }

    fn run_until(&mut self, until: Duration) {
        let found_loop = self.sim_run.world().found_loop().map(str::to_owned);
        while self.sim_run.now() < until
            && self.long_run.end_reason().is_none()
            // A new loop may end the script.
            && self.sim_run.world().found_loop() == found_loop.as_deref()
        {
            self.sim_run.run_until(until.min(self.sim_run.now() + RECORD_EVERY));
            self.record_entries();
            let seconds = HumanCount(self.sim_run.now().as_secs());
            self.spinner.set_message(format!("{seconds} s simulated"));
        }
    }

    fn snapshot(&mut self) -> Snapshot {
        self.sim_run.snapshot_for_script()
    }

    fn script_needs_snapshot(&self) -> bool {
        self.sim_run.world().script_needs_snapshot()
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::AtomicBool;

    use clap::Parser;
    use twinboard_configuration::conf::scenario::BreachKind;
    use twinboard_configuration::files::folder::Folder;
    use twinboard_execution::report::VerdictReport;
    use twinboard_execution::run::explore::{Failure, attempt_unless, schedule};

    use super::*;

    #[derive(Parser)]
    struct CommandLine {
        #[command(flatten)]
        report_args: ReportArgs,
    }

    /// Checks that the schedule of a seed has the same result in the explorer and replayed from its
    /// string.
    fn check_replay(scenario: &str, seed: u64) -> Attempt {
        let spec = RunSpec::new(Folder::builtin(scenario).expect("a built-in scenario"), seed);
        let system = Arc::new(spec.to_system().expect("a valid scenario"));
        let steps = schedule(&system, seed);
        let explored = attempt_unless(&AtomicBool::new(false), &system, seed, steps.clone());
        let explored = explored.expect("nothing ends it early");
        let spec = spec.with_steps(steps);
        let spec = RunSpec::read(&spec.to_compact_string().expect("a string")).expect("the same");
        let CommandLine { report_args } = CommandLine::parse_from(["replay"]);
        let trace_sink = report_args.trace_sink(&system, None).expect("no files are written");
        let sim_run = SimRun::without_script(Arc::clone(&system), &spec).expect("a valid run");
        let long_run = LongRun::begin().expect("a thread");
        let spinner = ProgressBar::hidden();
        let mut run = RecordedRun { sim_run, trace_sink, long_run, spinner };
        let report = run.play_schedule(&spec);
        assert_eq!(run.sim_run.world().crossed(), explored.packets, "seed {seed}");
        assert_eq!(run.sim_run.now(), explored.lasted, "seed {seed}");
        assert_eq!(report.verdict, VerdictReport::from(&*explored.verdict).expecting(&[]));
        assert_eq!(report.passed, explored.failures(&[]).is_empty());
        explored
    }

    #[test]
    fn a_link_is_no_file() {
        let text = |run: &str| run_text(run).ok();
        assert_eq!(text("http://localhost:8000/#tb9:abc").as_deref(), Some("tb9:abc"));
        assert_eq!(text("tb1:abc").as_deref(), Some("tb1:abc"));
        assert_eq!(text("tb/no-such-file"), None);
    }

    #[test]
    fn a_replayed_schedule_has_the_explorers_result() {
        for seed in 0..8 {
            check_replay("dual-board", seed);
        }
    }

    #[test]
    #[cfg_attr(not(debug_assertions), ignore = "an optimized build has no defects")]
    fn false_claims_during_a_schedule_are_replayed() {
        let _planted = twinboard_messaging::defect::plant(
            twinboard_messaging::defect::Defect::CountsUnacknowledged,
        );
        let claims = Failure::Breach(BreachKind::Claims);
        assert!(check_replay("counting", 0).failures(&[]).contains(&claims));
    }
}
