//! `twinboard run`: plays a scenario's script in a live world without windows, for example in CI,
//! and writes the report.

use std::io::Write;
use std::net::Ipv4Addr;
use std::process::ExitCode;
use std::time::Instant;

use anyhow::{Context, bail};
use clap::Args;
use crossbeam_channel::bounded;
use indicatif::ProgressBar;
use time::UtcOffset;
use twinboard_configuration::conf::Engine;
use twinboard_configuration::conf::mosquitto::without_passwords;
use twinboard_configuration::files::folder::Folder;
use twinboard_configuration::system::System;
use twinboard_execution::engine::mosquitto_conf::{Replacements, derive_conf};
use twinboard_execution::engine::{free_ports, mosquitto};
use twinboard_execution::report::Report;
use twinboard_execution::verdict::Note;
use twinboard_execution::world::live::data::Data;
use twinboard_execution::world::live::data::last_use::LastUse;
use twinboard_execution::world::live::{self, Options, PortChoice};
use twinboard_messaging::text::visible;

use super::data::owner::Owner;
use super::data::saved_files::SavedFiles;
use super::overwriting::{CommandFiles, Inputs};
use super::process::output::{self, errln};
use super::process::{signals, terminal};
use super::script::live_target::LiveTarget;
use super::script::real_system::RealSystem;
use super::script::report_args::ReportArgs;
use super::script::script_run::ScriptRun;
use super::script::step_input::StepInput;
use super::{ScenarioArgs, open};
use crate::cli::open::Scenario;

/// Run a scenario's script without windows, and check its expectations.
#[derive(Debug, Args)]
pub(crate) struct Run {
    #[command(flatten)]
    scenario: Scenario,
    #[command(flatten)]
    scenario_args: ScenarioArgs,
    #[command(flatten)]
    report_args: ReportArgs,
    /// After the script, read more steps from standard input, one per line; `help` lists them.
    /// Answers go to standard output, or to standard error when the report is not text
    #[arg(long)]
    by_hand: bool,
    /// Execute the programs of the kind `command`. They can do all that you can do on this machine, so read them first
    #[arg(long)]
    allow_commands: bool,
    /// Print the config file that mosquitto would get on this board, and exit
    #[arg(long, value_name = "BOARD")]
    show_conf: Option<String>,
}

/// Runs the scenario. The exit status is 0 when all expectations were met, 1 when not, 3 when
/// packets are missing in the trace.
pub(crate) fn run(run: &Run, offset: UtcOffset) -> anyhow::Result<ExitCode> {
    if let Some(board) = &run.show_conf {
        output::out_lines(run.derived_conf(board)?);
        return Ok(ExitCode::SUCCESS);
    }
    let mut folder = run.scenario.folder()?;
    let root = run.scenario_args.data_root()?;
    let purpose = open::Purpose::Script(&|system| run.check_consent(system));
    let open::Opened { system, data, lock: _lock, has_state_of_other_files, .. } =
        open::open(&mut folder, &run.scenario_args, &root, offset, purpose)?;
    if root.shares_data_with_scripts() {
        LastUse::note_script(&data, &system);
    }
    let mut causes = Vec::new();
    if has_state_of_other_files {
        errln!(
            "The files have changed, and their stored data is kept; `--fresh` starts without it."
        );
        causes.extend(brokers_without_their_data(&system, &data));
    }
    let by_hand = if run.by_hand { Some(run.step_input(&folder)?) } else { None };
    let trace_sink = run.report_args.trace_sink(&system, Some(offset))?;
    let auto_ports = run.scenario_args.uses_free_ports(&folder, &system);
    let options = Options {
        ports: if auto_ports { PortChoice::Free } else { PortChoice::Conf },
        entries: trace_sink.listener(),
        folder: folder.path().map(Into::into),
        allows_commands: run.allow_commands,
        ..Options::new(data.clone(), open::program_path()?, offset)
    };
    let (stop, stopped) = bounded(1);
    signals::on_stop(move || drop(stop))?;
    let live = live::start(system.clone(), options).context("the scenario cannot be started")?;
    let mut target = LiveTarget { live: &live, stopped, started: Instant::now() };
    let report = play_script(&mut target, &system, auto_ports, by_hand);
    // Before the end of the world, so that the shutdown is not part of the trace.
    let history = trace_sink.finish();
    live.end();
    let mut report = report?;
    if !folder.is_draft() && SavedFiles::compare(&data, &folder) == SavedFiles::Changed {
        causes.push(Note::cause(
            "the system's files were edited during this run, which reads them only at its start",
        ));
    }
    report.verdict.notes.extend(causes);
    let real_system = RealSystem::of(&folder, &system, false);
    run.report_args.show(report, &system, &real_system, history, offset)
}

/// A cause for each broker that has stored data, and does not read it.
fn brokers_without_their_data(system: &System, data: &Data) -> impl Iterator<Item = Note> {
    let forgetful = system.brokers().filter(|(_, host, broker)| {
        let obeys_option =
            matches!(broker.engine, Engine::Native | Engine::Mosquitto | Engine::Rumqttd);
        obeys_option && !broker.settings.persistence && data.has_state_of(&host.name)
    });
    forgetful.map(|(_, host, _)| {
        Note::cause(format!(
            "`{}` has no persistence, so it has started without its earlier sessions, queues and \
             retained messages",
            host.name
        ))
    })
}

fn play_script(
    target: &mut LiveTarget<'_>,
    system: &System,
    shows_ports: bool,
    by_hand: Option<StepInput>,
) -> anyhow::Result<Report> {
    let spinner = if by_hand.is_some() { ProgressBar::hidden() } else { terminal::spinner() };
    let mut script_run = ScriptRun::begin(target, Some(spinner))?;
    if let Some(why) = script_run.player.start_error() {
        bail!(why);
    }
    if shows_ports {
        for (host, broker) in script_run.player.snapshot.brokers() {
            errln!("  {} listens on 127.0.0.1:{}", host.title, broker.port);
        }
    }
    script_run.play(system.steps.clone())?;
    if let Some(by_hand) = by_hand {
        by_hand.run(&mut script_run)?;
    }
    script_run.report_on(system)
}

impl Run {
    pub(super) fn files(&self) -> CommandFiles<'_> {
        CommandFiles {
            inputs: Inputs::Scenario(&self.scenario),
            outputs: self.report_args.outputs(),
        }
    }

    /// Fails if the scenario would execute code of its own without `--allow-commands`.
    fn check_consent(&self, system: &System) -> anyhow::Result<()> {
        if self.allow_commands || system.code().next().is_none() {
            return Ok(());
        }
        for (name, code) in system.code() {
            errln!("  {name}: {code}");
        }
        bail!("this scenario executes the code above; if you trust it, add `--allow-commands`")
    }

    fn step_input(&self, folder: &Folder) -> anyhow::Result<StepInput> {
        let answers: Box<dyn Write> = if self.report_args.is_text() {
            Box::new(output::stdout())
        } else {
            // Standard output contains only the report.
            Box::new(output::stderr())
        };
        StepInput::begin(folder.open_with(&open::host_name(), &self.scenario_args.engine)?, answers)
    }

    /// The conf of a board's mosquitto. Its ports are examples: each start chooses free ports.
    fn derived_conf(&self, name: &str) -> anyhow::Result<String> {
        let folder = self.scenario.folder()?;
        let system = open::system(&folder, &self.scenario_args.engine, &open::host_name())?;
        let mut brokers = system.brokers();
        let Some((_, host, board)) = brokers.find(|(_, host, _)| host.name.as_str() == name) else {
            bail!("there is no board `{}` with a broker", visible(name));
        };
        if board.engine != Engine::Mosquitto {
            let engine = board.engine.name();
            let help = format!("add `--engine {name}=mosquitto`");
            bail!("{name} runs {engine}, and only mosquitto gets a generated config file; {help}");
        }
        let ports = free_ports(board.listen.len())?;
        let bridges = board.settings.bridges.iter().map(|bridge| {
            let ports = free_ports(bridge.addresses.len())?;
            Ok(ports.iter().map(|port| (Ipv4Addr::LOCALHOST, *port).into()).collect())
        });
        let bridges = bridges.collect::<anyhow::Result<Vec<_>>>()?;
        let owner = Owner::of(&folder).context("this system has no data folder")?;
        let data_root = self.scenario_args.data_root()?;
        let mut data = data_root.data_of(&owner);
        if !data_root.shares_data_with_scripts() {
            data = data.of_scripts();
        }
        let folder = data.engine(&host.name, "mosquitto");
        let root = mosquitto::is_root();
        let replacements = Replacements { ports: &ports, bridges: &bridges, folder: &folder, root };
        let conf = without_passwords(&derive_conf(&board.conf.text, &replacements));
        Ok(system.secrets().hide_in_report(&conf))
    }
}
