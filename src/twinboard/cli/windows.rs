//! The windows of a scenario: in real time for `twinboard` without a command, and in simulated time
//! for `twinboard sim` and `twinboard replay`.
//!
//! This file starts a world, and connects it to `gui`. Windows can be opened only once in a
//! process, so the program starts itself again when the user chooses another scenario.

mod one_program;
mod readings;
mod sensor_pipe;
mod state_printer;
mod status_log;
#[cfg(test)]
mod tests;

use std::ffi::OsString;
#[cfg(unix)]
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{self, ExitCode};
use std::sync::{Arc, OnceLock};

use anyhow::{Context, anyhow};
use clap::Args;
use crossbeam_channel::Sender;
use time::{OffsetDateTime, UtcOffset};
use twinboard_configuration::conf::EngineOverride;
use twinboard_configuration::conf::builtin;
use twinboard_configuration::files::folder::Folder;
use twinboard_configuration::files::folder::transaction::real;
use twinboard_configuration::files::save::draft::Draft;
use twinboard_configuration::files::save::in_place;
use twinboard_configuration::system::{Command, NodeName, System};
use twinboard_execution::report::jsonl::Header;
use twinboard_execution::run::lesson;
use twinboard_execution::run::spec::{HOST, RunSpec};
use twinboard_execution::run::timeline::{self, Timeline};
use twinboard_execution::world::RunningWorld;
use twinboard_execution::world::live::data::last_use::LastUse;
use twinboard_execution::world::live::{self, Options, PortChoice};
use twinboard_execution::world::request::Request;
use twinboard_execution::world::stored_data::StartNote;
use twinboard_messaging::net;

use super::data::keeper::Keeper;
use super::data::{DataRoot, drafts};
use super::overwriting::{CommandFiles, Inputs};
use super::process::{output, signals};
use super::script::trace_files::{TraceFiles, TraceSink};
use super::{
    DATA, ERROR_WINDOW, ONE_WINDOW, PART_OF_PLAN, PORTS, Ports, ScenarioArgs, open, recent,
};
use crate::cli::open::{Opened, Purpose, Scenario};
use crate::gui;
use crate::gui::DataKeeper;

/// Open the windows of a scenario.
#[derive(Debug, Args)]
pub(crate) struct Windows {
    #[command(flatten)]
    scenario: Scenario,
    #[command(flatten)]
    scenario_args: ScenarioArgs,
    #[command(flatten)]
    trace_files: TraceFiles,
    /// Open only the Lab, whose map has all sensors (F9 switches)
    #[arg(long, env = ONE_WINDOW, hide_env = true)]
    one_window: bool,
    /// Run only this program, such as card1_monitor; without a display, it has no window. Its broker must run
    /// elsewhere: at the port of its config file, or at --engine remote:HOST:PORT. Lines such as {"sensor_2": false}
    /// on standard input set its sensors, and it prints its states in the same form
    #[arg(long, value_name = "NAME", conflicts_with = "fresh")]
    program: Option<String>,
}

impl Windows {
    pub(super) fn files(&self) -> CommandFiles<'_> {
        CommandFiles {
            inputs: Inputs::Scenario(&self.scenario),
            outputs: self.trace_files.outputs(),
        }
    }

    /// The arguments with which `run` plays the same system; none for a single program.
    pub(super) fn words_of_run(&self) -> Option<Vec<String>> {
        let system = self.scenario.scenario.as_deref().unwrap_or(builtin::DUAL_BOARD);
        let engines = self.scenario_args.engine.iter();
        let engines = engines.flat_map(|engine| ["--engine".to_owned(), engine.to_string()]);
        let words = ["run", system].map(str::to_owned).into_iter().chain(engines);
        self.program.is_none().then(|| words.collect())
    }
}

/// Opens the windows, and waits until the Lab is closed.
pub(crate) fn windows(windows: &Windows, offset: UtcOffset) -> anyhow::Result<ExitCode> {
    if let Some(name) = &windows.program {
        return one_program::run(windows, &NodeName::new(name), offset);
    }
    if let Err(no_display) = gui::display_available() {
        // A mistyped command arrives here as the name of a scenario, and that is the more useful
        // error.
        windows.scenario.folder()?;
        return Err(no_display.into());
    }
    #[cfg(target_os = "linux")]
    keep_freed_memory();
    let folder = windows.scenario.folder()?;
    let root = windows.scenario_args.data_root()?;
    let engines = &windows.scenario_args.engine;
    if let Some(status) =
        ask_and_restart(&folder, &windows.scenario, engines, Some(&root), &windows.variables())?
    {
        return Ok(status);
    }
    let (changed, ready) = repaint_callbacks();
    let (lab, options) = windows.start(folder, root, open::program_path()?, offset, changed)?;
    let RunningWorld { snapshots, requests, .. } = &lab.world;
    signals::on_stop(quit(requests))?;
    let options = gui::Options { part_of_plan: part_of_plan(std::env::vars_os()), ..options };
    let shown = gui::open(options, snapshots.clone(), requests.clone(), ready);
    let keeper = Arc::clone(&lab.keeper);
    lab.end();
    match shown? {
        Some(next) => {
            open_next(&next, &keeper.engines_for(&next), Some(&keeper.root), &windows.variables())
        }
        None => Ok(ExitCode::SUCCESS),
    }
}

/// The part of the plan for a class with which a process with these environment variables begins.
fn part_of_plan(
    mut variables: impl Iterator<Item = (OsString, OsString)>,
) -> Option<gui::PlanPart> {
    let (_, part) = variables.find(|(name, _)| name == PART_OF_PLAN)?;
    gui::PlanPart::named(part.to_str()?)
}

/// A system that runs in real time for the windows.
struct RunningLab {
    world: RunningWorld,
    trace: TraceSink,
    keeper: Arc<Keeper>,
}

impl RunningLab {
    /// Stops the system and releases its data, which the next scenario may need.
    fn end(self) {
        self.world.end();
        self.trace.finish();
        self.keeper.finish();
    }
}

impl Windows {
    /// Starts a system in real time, and returns it with the options for its windows. The world
    /// calls `changed` after each snapshot.
    fn start(
        &self,
        mut folder: Folder,
        root: DataRoot,
        program_path: PathBuf,
        offset: UtcOffset,
        changed: Box<dyn Fn() + Send>,
    ) -> anyhow::Result<(RunningLab, gui::Options)> {
        let args = &ScenarioArgs { engine: self.engines(&root), ..self.scenario_args.clone() };
        let opened = open::open(&mut folder, args, &root, offset, Purpose::Windows)?;
        let start_notes = if args.fresh { Vec::new() } else { start_notes(&opened) };
        let Opened { system, data, lock, draft, .. } = opened;
        let ports = if args.ports.is_none() {
            PortChoice::ConfOrFree
        } else if args.uses_free_ports(&folder, &system) {
            PortChoice::Free
        } else {
            PortChoice::Conf
        };
        let header = Header::new(&system.name, offset.whole_seconds());
        let trace = self.trace_files.open(&header, &system.secrets(), None, false)?;
        let live_options = Options {
            ports,
            changed,
            entries: trace.listener(),
            folder: working_folder(&folder),
            lock: Some(lock),
            start_notes,
            unassigned: root.unassigned(&data),
            ..Options::new(data.clone(), program_path, offset)
        };
        let mut keeper = Keeper::new(root, data.clone(), gui::Mode::Real, offset);
        keeper.found_draft = draft;
        keeper.engines.clone_from(&args.engine);
        keeper.follow_last_work(&folder, self.scenario.scenario.is_none());
        let keeper = Arc::new(keeper);
        let options = gui::Options {
            title: system.title.clone(),
            one_window: self.one_window,
            settings_file: Some(data.settings_file()),
            source: Some(gui::Source {
                engines: args.engine.clone(),
                ..source(folder, &open::host_name(), Some(&keeper))
            }),
            scenarios: Some(open::scenarios(Some(&keeper.root))),
            data_keeper: Some(keeper.clone()),
            ..gui::Options::default()
        };
        let world = live::start(system, live_options).context("the scenario cannot be started")?;
        Ok((RunningLab { world, trace, keeper }, options))
    }

    /// The engines of the command line. A start that names neither those nor a scenario has the chosen one.
    fn engines(&self, root: &DataRoot) -> Vec<EngineOverride> {
        if self.scenario.scenario.is_none() && self.scenario_args.engine.is_empty() {
            return Vec::from_iter(root.chosen_engine());
        }
        self.scenario_args.engine.clone()
    }

    /// The environment variables with which the next scenario gets the same options.
    fn variables(&self) -> Vec<(&'static str, OsString)> {
        let mut variables = Vec::new();
        if let Some(data) = &self.scenario_args.data {
            variables.push((DATA, data.clone().into_os_string()));
        }
        match self.scenario_args.ports {
            Some(Ports::Auto) => variables.push((PORTS, "auto".into())),
            Some(Ports::Conf) => variables.push((PORTS, "conf".into())),
            None => {}
        }
        variables.extend(one_window_variable(self.one_window));
        variables
    }
}

fn one_window_variable(is_one_window: bool) -> Option<(&'static str, OsString)> {
    is_one_window.then(|| (ONE_WINDOW, "true".into()))
}

/// Where the user's own programs run: in the scenario's folder, and for a draft in that of its system.
fn working_folder(folder: &Folder) -> Option<PathBuf> {
    let draft = Draft::of(folder);
    draft.as_ref().map_or(folder, |draft| &draft.folder).path().map(Path::to_owned)
}

fn start_notes(opened: &Opened) -> Vec<StartNote> {
    let Opened { system, data, .. } = opened;
    let mut notes = LastUse::read(data).notes(system);
    if opened.has_state_of_other_files {
        notes.push(StartNote::FilesChanged);
    }
    notes.extend(opened.notes.iter().cloned());
    notes.extend(opened.offered_data.clone().map(StartNote::MayHaveMoved));
    notes
}

/// Lets the user correct files that cannot start, or asks what they leave unclear, such as which
/// broker a bridge's address means. Then it starts the program again, with the answers as options.
/// Returns `None` if there is nothing to ask, and otherwise the exit status.
///
/// The user may open another system instead: `root` has the recent ones, and that system gets the `variables`.
pub(super) fn ask_and_restart(
    folder: &Folder,
    scenario: &Scenario,
    engines: &[EngineOverride],
    root: Option<&DataRoot>,
    variables: &[(&'static str, OsString)],
) -> anyhow::Result<Option<ExitCode>> {
    let mut program = process::Command::new(open::program_path()?);
    program.args(std::env::args_os().skip(1));
    let source = gui::Source {
        engines: engines.to_vec(),
        ..gui::Source::new(folder.clone(), &open::host_name())
    };
    if let Some(mut correction) = gui::Correction::needed_by(source) {
        if let Err(mistakes) = open::system(folder, engines, &open::host_name()) {
            output::error(&mistakes);
        }
        correction.offer(open::scenarios(root));
        let status = match gui::correct(&folder.name, correction)? {
            Some(gui::AfterCorrection::Start) => start_again(program)?,
            Some(gui::AfterCorrection::OpenAnother(choice)) => {
                let engine =
                    choice.engine.clone().map(|engine| EngineOverride { board: None, engine });
                open_next(&choice, engine.as_slice(), root, variables)?
            }
            None => ExitCode::FAILURE,
        };
        return Ok(Some(status));
    }
    let Some(answers) = gui::ask(folder, &scenario.choices.choices()).transpose()? else {
        return Ok(None);
    };
    // There are no answers if the user has closed the dialog.
    let Some(answers) = answers else { return Ok(Some(ExitCode::SUCCESS)) };
    program.args(answers.addresses.iter().map(|answer| format!("--address={answer}")));
    program.args(answers.variants.iter().map(|file| format!("--variant={file}")));
    start_again(program).map(Some)
}

/// Starts the program again with the scenario or lesson that the user has chosen in a window.
fn open_next(
    next: &gui::Choice,
    engines: &[EngineOverride],
    root: Option<&DataRoot>,
    variables: &[(&'static str, OsString)],
) -> anyhow::Result<ExitCode> {
    let mut program = process::Command::new(open::program_path()?);
    program.envs(next_variables(next)).envs(variables.iter().cloned());
    program.args(prepare_next(next, engines, root));
    start_again(program)
}

/// The environment variables for what the user has chosen. They replace those of an earlier choice.
fn next_variables(next: &gui::Choice) -> [(OsString, OsString); 4] {
    let theme = format!("{:?}", next.theme);
    let part = next.part_of_plan.map_or_default(|part| format!("{part:?}"));
    [
        (ERROR_WINDOW, "1".to_owned()),
        (gui::THEME, theme),
        (gui::ENLARGED, next.is_enlarged.to_string()),
        (PART_OF_PLAN, part),
    ]
    .map(|(name, value)| (name.into(), value.into()))
}

/// Lets `root` remember the engine of a choice, which a return to the dual board gets again. Returns the
/// command line that opens the choice.
fn prepare_next(
    next: &gui::Choice,
    engines: &[EngineOverride],
    root: Option<&DataRoot>,
) -> Vec<String> {
    if let Some(root) = root {
        root.note_choice(next);
    }
    let chosen = root.filter(|_| next.is_return).and_then(DataRoot::chosen_engine);
    let engines = if chosen.is_some() { chosen.as_slice() } else { engines };
    let scenario = next.scenario.as_str();
    let words: &[&str] = match next.mode {
        gui::Mode::Real => &[scenario],
        gui::Mode::Simulated => &["sim", scenario, "--windows", "--by-hand"],
        gui::Mode::Lesson => &["lesson", scenario],
    };
    let mut arguments: Vec<_> = words.iter().map(ToString::to_string).collect();
    if next.mode == gui::Mode::Real {
        arguments.extend(engines.iter().map(|choice| format!("--engine={choice}")));
    }
    arguments
}

/// Starts this program again.
fn start_again(mut program: process::Command) -> anyhow::Result<ExitCode> {
    #[cfg(unix)]
    return Err(program.exec()).context("the program cannot start itself again");
    #[cfg(not(unix))]
    {
        let status = program.status().context("the program cannot start itself again")?;
        Ok(if status.success() { ExitCode::SUCCESS } else { ExitCode::FAILURE })
    }
}

/// Lets the C library keep what a software renderer frees: the next frame needs it again, and new
/// memory from the system costs a quarter of the time. The library reads such settings only when a
/// process starts, so this starts the program again.
#[cfg(target_os = "linux")]
fn keep_freed_memory() {
    const SETTINGS: [(&str, &str); 3] = [
        ("MALLOC_TRIM_THRESHOLD_", "268435456"),
        ("MALLOC_MMAP_THRESHOLD_", "268435456"),
        ("MALLOC_TOP_PAD_", "67108864"),
    ];
    let has_graphics_card = Path::new("/dev/dri").exists();
    if has_graphics_card || std::env::var_os(SETTINGS[0].0).is_some() {
        return;
    }
    if let Ok(path) = open::program_path() {
        let arguments = std::env::args_os().skip(1);
        let error = process::Command::new(path).args(arguments).envs(SETTINGS).exec();
        tracing::debug!(%error, "the windows will be slower");
    }
}

/// Options for the windows of a simulated run.
#[derive(Debug, Args)]
pub(super) struct SimWindows {
    /// Open the windows, with a bar to pause, step, go back, change the speed, and save the run
    #[arg(long, conflicts_with_all = ["tui", "report", "output", "paths", "trace", "pcapng"])]
    pub(super) windows: bool,
    /// With --windows: open only the Lab, whose map has all sensors (F9 switches)
    #[arg(long, requires = "windows")]
    one_window: bool,
}

impl SimWindows {
    /// The option does not read its variable itself, because it would then require `--windows` of each `sim`.
    fn is_one_window(&self, mut variables: impl Iterator<Item = (OsString, OsString)>) -> bool {
        self.one_window || variables.any(|(name, value)| name == ONE_WINDOW && value == "true")
    }

    /// Opens the windows and waits until the Lab is closed.
    pub(super) fn show(
        &self,
        mut folder: Folder,
        system: Arc<System>,
        spec: RunSpec,
        offset: UtcOffset,
    ) -> anyhow::Result<ExitCode> {
        gui::display_available()?;
        let keeper = DataRoot::from_environment().and_then(|root| {
            let data = root.find(&mut folder, OffsetDateTime::now_utc().to_offset(offset))?;
            let mut keeper = Keeper::new(root, data, gui::Mode::Simulated, offset);
            if !folder.is_draft() {
                keeper.found_draft = drafts::offer_in_simulation(&keeper.first, &folder);
            }
            keeper.follow_last_work(&folder, false);
            Ok(keeper)
        });
        let keeper =
            keeper.inspect_err(|error| tracing::warn!(%error, "unsaved work is not kept")).ok();
        let source = gui::Source {
            engines: twinboard_execution::run::spec::simulated_engines(&folder),
            ..source(folder, HOST, keeper.as_ref())
        };
        let options = gui::Options {
            title: format!("{} in simulated time", system.title),
            one_window: self.is_one_window(std::env::vars_os()),
            source: Some(source),
            ..gui::Options::default()
        };
        show_simulated(options, keeper, system, spec)
    }
}

/// Gives the windows the files of a scenario, and the functions that save them. With a `keeper`,
/// unsaved work goes into a draft, and the scenario is added to the recent folders.
fn source(folder: Folder, host: &str, keeper: Option<&Keeper>) -> gui::Source {
    let path = folder.path().or(folder.originals.as_deref());
    if let (Some(keeper), Some(path)) = (keeper, path) {
        let file = folder.opened_file.as_deref().map(|file| path.join(file));
        recent::add(&keeper.root.path, file.as_deref().unwrap_or(path));
    }
    let draft = keeper.map(|keeper| {
        if Draft::of(&folder).is_some_and(|draft| !draft.status.is_writable(keeper.is_live())) {
            return keeper.new_draft();
        }
        let mut drafts = keeper.first.drafts().into_iter();
        let opened = drafts.find(|draft| Some(real(draft)) == path.map(real));
        opened.unwrap_or_else(|| keeper.new_draft())
    });
    let disk = gui::Disk {
        save_as: Folder::save_as,
        replace_text: in_place::replace_text,
        keep: Folder::keep,
        forget: in_place::forget,
    };
    gui::Source {
        disk,
        draft,
        page: net::page_address(net::PAGE_PORT),
        ..gui::Source::new(folder, host)
    }
}

/// Opens the Lab with a lesson.
pub(super) fn show_lesson(folder: Folder) -> anyhow::Result<ExitCode> {
    let lesson = lesson::read(&folder).map_err(|why| anyhow!(why))?;
    let spec = lesson::run(folder.clone());
    let system = Arc::new(spec.to_system()?);
    let source = source(folder, HOST, None);
    let options = gui::Options {
        title: lesson.title.clone(),
        source: Some(source),
        lesson: Some(lesson),
        ..gui::Options::default()
    };
    show_simulated(options, None, system, spec)
}

/// Opens the windows of a run in simulated time, and waits until the Lab is closed.
fn show_simulated(
    options: gui::Options,
    keeper: Option<Keeper>,
    system: Arc<System>,
    spec: RunSpec,
) -> anyhow::Result<ExitCode> {
    gui::display_available()?;
    #[cfg(target_os = "linux")]
    keep_freed_memory();
    let root = DataRoot::from_environment().ok();
    let options = gui::Options { scenarios: Some(open::scenarios(root.as_ref())), ..options };
    let timeline = Timeline::new(system, spec).map_err(|why| anyhow!(why))?;
    let (changed, ready) = repaint_callbacks();
    let worker = timeline::play(timeline, net::page_address(net::PAGE_PORT), changed)
        .context("the simulation cannot be started")?;
    signals::on_stop_of_simulation(quit(&worker.requests))?;
    let variables = one_window_variable(options.one_window);
    let keeper = keeper.map(Arc::new);
    let data_keeper = keeper.clone().map(|keeper| keeper as Arc<dyn DataKeeper>);
    let options = gui::Options { data_keeper, ..options };
    let shown = gui::open(options, worker.snapshots.clone(), worker.requests.clone(), ready);
    worker.end();
    match shown? {
        Some(next) => {
            let engines = keeper.map_or_default(|keeper| keeper.engines_for(&next));
            open_next(&next, &engines, root.as_ref(), variables.as_slice())
        }
        None => Ok(ExitCode::SUCCESS),
    }
}

/// Two functions: the world calls the first after each snapshot, to repaint the windows; the
/// windows call the second when they are open, to make the first work.
fn repaint_callbacks() -> (Box<dyn Fn() + Send>, impl FnOnce(gui::Waker) + 'static) {
    let waker: Arc<OnceLock<gui::Waker>> = Arc::default();
    let waker_slot = Arc::clone(&waker);
    let changed = move || {
        if let Some(waker) = waker.get() {
            waker.wake();
        }
    };
    let ready = move |new_waker| {
        if waker_slot.set(new_waker).is_err() {
            tracing::debug!("the windows reported twice that they are open");
        }
    };
    (Box::new(changed), ready)
}

/// A function that ends the world, for when a signal asks the process to stop.
fn quit(requests: &Sender<Request>) -> impl FnOnce() + Send + use<> {
    let requests = requests.clone();
    move || {
        // Sending fails if the world has ended already.
        if requests.send(Command::Quit.into()).is_err() {
            signals::exit_at_once(1);
        }
    }
}
