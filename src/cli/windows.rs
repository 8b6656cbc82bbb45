//! The windows of a scenario: in real time for `twinboard` without a command, and in simulated time
//! for `twinboard sim` and `twinboard replay`.
//!
//! This file starts a *world*, which runs the brokers and clients, and connects it to `gui`:
//! snapshots go to the windows, and the user's requests come back. The *Lab* is the main window.
//! Windows can be opened only once in a process, so the program starts itself again when the user
//! chooses another scenario.

mod one_program;
mod sensor_pipe;

use std::ffi::OsString;
#[cfg(unix)]
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{self, ExitCode};
use std::sync::{Arc, OnceLock};

use anyhow::{Context, anyhow};
use clap::Args;
use crossbeam_channel::Sender;
use time::UtcOffset;

use super::process::signals;
use super::script::trace_files::{TraceFiles, TraceSink};
use super::{DATA, ERROR_WINDOW, ONE_WINDOW, PORTS, Ports, ScenarioArgs, open, recent};
use crate::cli::open::Scenario;
use crate::files::folder::Folder;
use crate::files::save::in_place;
use crate::report::jsonl::Header;
use crate::run::lesson;
use crate::run::spec::{HOST, RunSpec};
use crate::run::timeline::{self, Timeline};
use crate::system::{Command, NodeName, System};
use crate::world::RunningWorld;
use crate::world::live::data::{Data, FolderLock};
use crate::world::live::{self, LabOptions, Options, PortChoice};
use crate::world::request::Request;
use crate::{gui, net};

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

/// Opens the windows, and waits until the Lab is closed.
pub(crate) fn windows(windows: &Windows, offset: UtcOffset) -> anyhow::Result<ExitCode> {
    if let Some(name) = &windows.program
        && matches!(gui::display_available(), Err(gui::DisplayError::NoDisplay))
    {
        return one_program::without_window(windows, &NodeName::new(name), offset);
    }
    if let Err(no_display) = gui::display_available() {
        // A mistyped command arrives here as the name of a scenario, and that is the more useful
        // error.
        windows.scenario.folder()?;
        return Err(no_display.into());
    }
    #[cfg(target_os = "linux")]
    keep_freed_memory();
    if let Some(name) = &windows.program {
        return one_program::with_window(windows, &NodeName::new(name), offset);
    }
    let folder = windows.scenario.folder()?;
    if let Some(status) = ask_and_restart(&folder, &windows.scenario)? {
        return Ok(status);
    }
    let (changed, ready) = repaint_callbacks();
    let (lab, options) = windows.start(folder, open::program_path()?, offset, changed)?;
    let RunningWorld { snapshots, requests, .. } = &lab.world;
    signals::on_stop(quit(requests))?;
    let shown = gui::open_with(options, None, snapshots.clone(), requests.clone(), ready);
    lab.end();
    match shown? {
        Some(next) => open_next(&next, &windows.variables()),
        None => Ok(ExitCode::SUCCESS),
    }
}

/// A system that runs in real time for the windows.
struct RunningLab {
    world: RunningWorld,
    trace: TraceSink,
    _lock: FolderLock,
}

impl RunningLab {
    /// Stops the system and releases its data, which the next scenario may need.
    fn end(self) {
        self.world.end();
        self.trace.finish();
    }
}

impl Windows {
    /// Starts a system in real time, and returns it with the options for its windows. The world
    /// calls `changed` after each snapshot.
    fn start(
        &self,
        folder: Folder,
        program_path: PathBuf,
        offset: UtcOffset,
        changed: Box<dyn Fn() + Send>,
    ) -> anyhow::Result<(RunningLab, gui::Options)> {
        let args = &self.scenario_args;
        let (system, data, lock) = open::open(&folder, args, offset)?;
        let has_ports_option = args.ports.is_some();
        let ports = if has_ports_option { PortChoice::Conf } else { PortChoice::ConfOrFree };
        let auto_ports = has_ports_option && args.uses_free_ports(&folder, &system);
        let working_folder = gui::Source::working_folder(&folder);
        let options = gui::Options {
            title: system.title.clone(),
            one_window: self.one_window,
            settings_file: Some(data.folder().join("windows.ron")),
            source: Some(gui::Source {
                engines: args.engine.clone(),
                ..source(folder, &open::host_name(), data.folder().parent())
            }),
            scenarios: Some(open::scenarios(args.data.as_deref())),
            lesson: None,
        };
        let header = Header::new(&system.name, offset.whole_seconds());
        let trace = self.trace_files.open(&header, None, false)?;
        let entries = trace.listener();
        let lab = LabOptions { ports, folder: working_folder, ..LabOptions::default() };
        let live_options = Options { data, auto_ports, offset, program_path, changed, entries };
        let world = live::start_with(lab, system, live_options)
            .context("the scenario cannot be started")?;
        Ok((RunningLab { world, trace, _lock: lock }, options))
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
        if self.one_window {
            variables.push((ONE_WINDOW, "true".into()));
        }
        variables
    }
}

/// Asks the user what the files leave unclear, such as which broker a bridge's address means, and
/// starts the program again with the answers as options. Returns `None` if there is no question,
/// and otherwise the exit status.
pub(super) fn ask_and_restart(
    folder: &Folder,
    scenario: &Scenario,
) -> anyhow::Result<Option<ExitCode>> {
    let Some(answers) = gui::ask(folder, &scenario.choices.choices()).transpose()? else {
        return Ok(None);
    };
    // There are no answers if the user has closed the dialog.
    let Some(answers) = answers else { return Ok(Some(ExitCode::SUCCESS)) };
    let mut program = process::Command::new(open::program_path()?);
    program.args(std::env::args_os().skip(1));
    program.args(answers.addresses.iter().map(|answer| format!("--address={answer}")));
    program.args(answers.variants.iter().map(|file| format!("--variant={file}")));
    start_again(program).map(Some)
}

/// Starts the program again with the scenario or lesson that the user has chosen in a window.
fn open_next(
    next: &gui::Choice,
    variables: &[(&'static str, OsString)],
) -> anyhow::Result<ExitCode> {
    let mut program = process::Command::new(open::program_path()?);
    program.env(ERROR_WINDOW, "1").env(gui::THEME, format!("{:?}", next.theme));
    program.envs(variables.iter().cloned());
    match next.mode {
        gui::Mode::Real => program.arg(&next.scenario),
        gui::Mode::Simulated => program.args(["sim", &next.scenario, "--windows", "--by-hand"]),
        gui::Mode::Lesson => program.args(["lesson", &next.scenario]),
    };
    start_again(program)
}

/// Starts this program again, because the window toolkit opens windows only once in a process.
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
    /// Opens the windows and waits until the Lab is closed.
    pub(super) fn show(
        &self,
        folder: Folder,
        system: Arc<System>,
        spec: RunSpec,
    ) -> anyhow::Result<ExitCode> {
        let data_root = Data::root(std::env::var_os(DATA).as_deref().map(Path::new)).ok();
        let source = gui::Source {
            engines: crate::run::spec::simulated_engines(&folder),
            ..source(folder, HOST, data_root.as_deref())
        };
        let options = gui::Options {
            title: format!("{} in simulated time", system.title),
            one_window: self.one_window,
            source: Some(source),
            ..gui::Options::default()
        };
        show_simulated(options, system, spec)
    }
}

/// Gives the windows the files of a scenario, and the functions that save them. The folder `data`
/// keeps unsaved changes, and the list of recent folders, to which this scenario is added.
fn source(folder: Folder, host: &str, data: Option<&Path>) -> gui::Source {
    /// `data`, for the function pointers of [`gui::Disk`], which cannot capture it. One value is
    /// enough, because a process shows one scenario.
    static ROOT: OnceLock<Option<PathBuf>> = OnceLock::new();
    fn remember(folder: &Path) {
        if let Some(Some(root)) = ROOT.get()
            && let Ok(folder) = std::path::absolute(folder)
        {
            recent::add(root, &folder);
        }
    }
    ROOT.get_or_init(|| data.map(Path::to_owned));
    if let Some(path) = folder.path().or(folder.originals.as_deref()) {
        remember(path);
    }
    let disk = gui::Disk {
        save_as: |folder, path| folder.save_as(path).inspect(|()| remember(path)),
        replace_text: in_place::replace_text,
        keep: Folder::keep,
        forget: in_place::forget,
    };
    let draft = data.map(|data| recent::draft(data, &folder));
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
    show_simulated(options, system, spec)
}

/// Opens the windows of a run in simulated time, and waits until the Lab is closed.
fn show_simulated(
    options: gui::Options,
    system: Arc<System>,
    spec: RunSpec,
) -> anyhow::Result<ExitCode> {
    gui::display_available()?;
    #[cfg(target_os = "linux")]
    keep_freed_memory();
    let data = std::env::var_os(DATA).map(PathBuf::from);
    let options = gui::Options { scenarios: Some(open::scenarios(data.as_deref())), ..options };
    let timeline = Timeline::new(system, spec).map_err(|why| anyhow!(why))?;
    let (changed, ready) = repaint_callbacks();
    let worker = timeline::play(timeline, net::page_address(net::PAGE_PORT), changed)
        .context("the simulation cannot be started")?;
    signals::on_stop_of_simulation(quit(&worker.requests))?;
    let shown = gui::open(options, worker.snapshots.clone(), worker.requests.clone(), ready);
    worker.end();
    match shown? {
        Some(next) => open_next(&next, &[]),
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
            std::process::exit(1);
        }
    }
}
