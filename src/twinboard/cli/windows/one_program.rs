//! `twinboard --program NAME`: runs one program of a scenario against a broker that runs elsewhere,
//! so that a scenario can be spread over real machines.
//!
//! With a display, the program has its window. Without one, it has a `status_log`, and keeps no
//! history. In both cases, `sensor_pipe` connects its sensors to standard input and output.

use std::io::{self, IsTerminal};
use std::process::ExitCode;
use std::sync::Arc;

use anyhow::{Context, anyhow};
use parking_lot::Mutex;
use time::UtcOffset;
use twinboard_configuration::conf::{Engine, EngineOverride};
use twinboard_configuration::system::{NodeName, System};
use twinboard_execution::report::jsonl::Header;
use twinboard_execution::trace::{Entry, names};
use twinboard_execution::world::Memory;
use twinboard_execution::world::RunningWorld;
use twinboard_execution::world::live::data::Data;
use twinboard_execution::world::live::{self, Options};

use super::sensor_pipe::SensorPipe;
use super::status_log::{StatusLog, TrustBySensor};
use super::{Windows, quit, repaint_callbacks};
use crate::cli::data::old_folders;
use crate::cli::data::owner::Owner;
use crate::cli::open;
use crate::cli::process::output::errln;
use crate::cli::process::signals;
use crate::gui::{self, DisplayError};

pub(super) fn run(args: &Windows, name: &NodeName, offset: UtcOffset) -> anyhow::Result<ExitCode> {
    match gui::display_available() {
        Ok(()) => with_window(args, name, offset),
        Err(DisplayError::NoDisplay) => without_window(args, name, offset),
        Err(unusable) => Err(display_error(&unusable)),
    }
}

/// The error's own advice would start a whole lab.
fn display_error(error: &DisplayError) -> anyhow::Error {
    let reason = match error {
        DisplayError::Unusable(reason) => reason,
        DisplayError::NoDisplay => "there is none",
    };
    let advice = if cfg!(target_os = "linux") {
        ". To run this program without a window, write `env -u DISPLAY -u WAYLAND_DISPLAY` before \
         the command"
    } else {
        ""
    };
    anyhow!("the display could not be used: {reason}{advice}")
}

/// Runs the program until its window is closed.
fn with_window(args: &Windows, name: &NodeName, offset: UtcOffset) -> anyhow::Result<ExitCode> {
    #[cfg(target_os = "linux")]
    super::keep_freed_memory();
    let (system, data) = open_system(args, name)?;
    let (index, _, program) = system.programs().next().context("the program is missing")?;
    let window = program.setup.facts.window.clone();
    let options = gui::Options {
        title: names::fill_in(&window.title, &system.hosts[index.host].title, name.as_str()),
        settings_file: Some(data.settings_file()),
        only: Some((name.clone(), window)),
        ..gui::Options::default()
    };
    let (changed, ready) = repaint_callbacks();
    let reads_input = !io::stdin().is_terminal();
    let start = Start { args, system, data, offset, changed, reads_input, has_window: true };
    start.run(|live, _| {
        gui::open(options, live.snapshots.clone(), live.requests.clone(), ready)
            .map_err(|error| display_error(&error))?;
        Ok(())
    })
}

/// Runs the program until a signal.
fn without_window(args: &Windows, name: &NodeName, offset: UtcOffset) -> anyhow::Result<ExitCode> {
    let (system, data) = open_system(args, name)?;
    let (.., program) = system.programs().next().context("the program is missing")?;
    let address = twinboard_messaging::text::joined(system.remote_targets(program), "or");
    let changed = Box::new(|| {});
    let reads_input = !is_in_background();
    let start = Start { args, system, data, offset, changed, reads_input, has_window: false };
    start.run(|live, trust| {
        errln!("There is no display, so {name} runs without a window until a signal ends it.");
        let mut log = StatusLog::new(address, trust);
        for snapshot in &live.snapshots {
            let Some((_, program)) = snapshot.program(name) else { continue };
            if let twinboard_execution::world::snapshot::RunState::Failed(why) = &program.run {
                return Err(anyhow!("{name} has failed: {why}"));
            }
            for line in log.changes(&snapshot, program) {
                errln!("{name} {line}");
            }
        }
        Ok(())
    })
}

/// Whether this is a background job of a terminal, which the system would stop if it read its
/// input.
fn is_in_background() -> bool {
    #[cfg(unix)]
    return rustix::termios::tcgetpgrp(io::stdin())
        .is_ok_and(|group| group != rustix::process::getpgrp());
    #[cfg(not(unix))]
    false
}

/// Builds a system that has only this program, and finds its data folder.
fn open_system(args: &Windows, name: &NodeName) -> anyhow::Result<(System, Data)> {
    let folder = args.scenario.folder()?;
    let mut address = None;
    let mut engines = Vec::new();
    for choice in &args.scenario_args.engine {
        match choice {
            EngineOverride { board: None, engine: Engine::Remote(remote) } => {
                address = Some(remote.clone());
            }
            other => engines.push(other.clone()),
        }
    }
    let scenario = folder.open_with(&open::host_name(), &engines)?;
    let system = System::of_one_program(&folder.name, scenario, name, address)
        .map_err(|why| anyhow!(why))?;
    // Each program has a data folder of its own, so that several can run at the same time.
    let path = Owner::of(&folder).and_then(|owner| Some(owner.path?.join(name.as_str())));
    let owner = Owner { name: system.name.clone(), path, file: None };
    let root = args.scenario_args.data_root()?;
    let data = root.data_of(&owner);
    old_folders::adopt_by_name(&root, &owner, &data)?;
    Ok((system, data))
}

/// What is needed to start the program, with or without a window.
struct Start<'a> {
    args: &'a Windows,
    system: System,
    data: Data,
    offset: UtcOffset,
    /// Is called after each snapshot.
    changed: Box<dyn Fn() + Send>,
    /// Whether lines on standard input set the sensors.
    reads_input: bool,
    has_window: bool,
}

impl Start<'_> {
    /// Runs the program until `wait` returns.
    fn run(
        self,
        wait: impl FnOnce(&RunningWorld, Arc<Mutex<TrustBySensor>>) -> anyhow::Result<()>,
    ) -> anyhow::Result<ExitCode> {
        let Self { args, system, data, offset, changed, reads_input, has_window } = self;
        let _lock = data.lock_within(crate::cli::data::KILLED_PROCESS_TIMEOUT)?;
        let header = Header::new(&system.name, offset.whole_seconds());
        let trace = args.trace_files.open(&header, &system.secrets(), None, false)?;
        let (_, name, program) = system.programs().next().context("the program is missing")?;
        let (pipe, mut to_pipe) = SensorPipe::new(name.clone(), &program.setup, has_window)?;
        let mut to_trace = trace.listener();
        let on_entry = move |entry: &Arc<Entry>| {
            to_pipe(entry);
            if let Some(to_trace) = &mut to_trace {
                to_trace(entry);
            }
        };
        let options = Options {
            changed,
            entries: Some(Box::new(on_entry)),
            memory: if has_window { Memory::History } else { Memory::Present },
            unread_sensors: Some(Arc::clone(&pipe.unread)),
            ..Options::new(data, open::program_path()?, offset)
        };
        let trust = Arc::clone(&pipe.trust);
        let live = live::start(system, options).context("the program cannot be started")?;
        signals::on_stop(quit(&live.requests))?;
        let ended =
            pipe.start(live.requests.clone(), reads_input).and_then(|()| wait(&live, trust));
        live.end();
        trace.finish();
        ended.map(|()| ExitCode::SUCCESS)
    }
}
