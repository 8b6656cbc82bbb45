//! `twinboard lesson`: opens a lesson, or checks what lessons claim. `--check` is for authors: it
//! plays a lesson and its translations, and reports each claim that does not come true.

use std::path::Path;
use std::process::ExitCode;
use std::time::Instant;

use anyhow::{anyhow, bail};
use clap::Args;
use crossbeam_channel::bounded;
use time::UtcOffset;
use twinboard_configuration::conf::nearest::suggestion;
use twinboard_configuration::conf::scenario::lesson::LESSON_FILE;
use twinboard_configuration::conf::{EngineOverride, Mistake, builtin};
use twinboard_configuration::files::folder::Folder;
use twinboard_configuration::system::System;
use twinboard_configuration::system::consent::Code;
use twinboard_execution::run::lesson;
use twinboard_execution::world::live::data::Data;
use twinboard_execution::world::live::{self, Options, PortChoice};
use twinboard_messaging::text::{joined, visible};

use super::process::output::{self, outln};
use super::process::signals;
use super::script::live_target::LiveTarget;
use super::{open, windows};
use crate::gui;

/// Take a lesson about MQTT and bridges.
#[derive(Debug, Args)]
pub(crate) struct LessonArgs {
    /// Built-in lessons, or folders with a `lesson.md`
    lessons: Vec<String>,
    /// Simulate the lessons without windows, and fail if a lesson claims something untrue (default: all lessons)
    #[arg(long)]
    check: bool,
}

pub(crate) fn run(args: &LessonArgs, offset: UtcOffset) -> anyhow::Result<ExitCode> {
    if args.check { check_lessons(args, offset) } else { open_lesson(args) }
}

fn builtin_names() -> impl Iterator<Item = &'static str> {
    builtin::LESSONS.iter().map(|(name, _)| *name)
}

/// Opens the named lesson, or else the first that the user has not finished, or else the first.
fn open_lesson(args: &LessonArgs) -> anyhow::Result<ExitCode> {
    let finished = open::scenarios(None).lessons_done;
    let next = builtin_names().find(|name| !finished.iter().any(|done| done == name));
    let named = args.lessons.first().map(String::as_str);
    let name = named.or(next).or(builtin_names().next()).unwrap_or_default();
    let folder = folder(name)?.in_language(&sys_locale::get_locale().unwrap_or_default());
    windows::show_lesson(folder).inspect_err(|why| {
        if why.is::<gui::DisplayError>() {
            outln!("The lessons are {}.", joined(builtin_names(), "and"));
            outln!("`twinboard web` serves them to a browser.");
        }
    })
}

fn check_lessons(args: &LessonArgs, offset: UtcOffset) -> anyhow::Result<ExitCode> {
    let names = if args.lessons.is_empty() {
        builtin_names().map(str::to_owned).collect()
    } else {
        args.lessons.clone()
    };
    let mut are_all_true = true;
    for name in names {
        let folder = folder(&name)?;
        let original = folder.clone().in_language("");
        let mut mistakes = check(&original, offset)?;
        for language in folder.languages() {
            let translation = folder.clone().in_language(&language);
            mistakes.extend(check_translation(&translation, &original, offset)?);
        }
        outln!("{name}: {}", if mistakes.is_empty() { "true" } else { "NOT TRUE" });
        for mistake in &mistakes {
            output::out_lines(format_args!("{mistake}\n"));
        }
        if mistakes.is_empty() && !args.lessons.is_empty() {
            print_what_ifs(&original).map_err(|why| anyhow!(why))?;
        }
        are_all_true &= mistakes.is_empty();
    }
    Ok(if are_all_true { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

fn check_translation(
    translation: &Folder,
    original: &Folder,
    offset: UtcOffset,
) -> anyhow::Result<Vec<Mistake>> {
    let mut mistakes = check(translation, offset)?;
    let parts = |folder: &Folder| lesson::read(folder).map(|lesson| lesson.parts.len());
    if parts(translation) != parts(original) {
        let file = translation.shown_name(LESSON_FILE);
        let what =
            format!("this translation does not have the same number of parts as {LESSON_FILE}");
        mistakes.push(Mistake { file, ..Mistake::new(what) });
    }
    Ok(mistakes)
}

/// Tells the author the result of each "What if…?" variant (`otherwise`) in the lesson.
fn print_what_ifs(folder: &Folder) -> Result<(), String> {
    let loaded = lesson::load(folder)?;
    for (part, extras) in loaded.extras.iter().enumerate() {
        let Some(otherwise) = &extras.otherwise else { continue };
        outln!("  otherwise ({}): {}", otherwise.say, loaded.compare(part, otherwise)?);
    }
    Ok(())
}

/// A built-in lesson by its name, or a folder by its path.
fn folder(name: &str) -> anyhow::Result<Folder> {
    let path = Path::new(name);
    let path = if path.ends_with(LESSON_FILE) { path.parent().unwrap_or(path) } else { path };
    // The parent of `lesson.md` alone has no name.
    let path = if path.as_os_str().is_empty() { Path::new(".") } else { path };
    match Folder::builtin_lesson(name) {
        Some(folder) => {
            open::note_hidden_folder("lesson", name);
            Ok(folder)
        }
        None if path.is_dir() => {
            open::check_lesson(path)?;
            Ok(Folder::read(path)?)
        }
        None => {
            let names: Vec<_> = builtin_names().collect();
            bail!(
                "`{}` is neither a built-in lesson nor a folder; {}",
                visible(name),
                suggestion(name, &names)
            )
        }
    }
}

/// Finds the untrue claims of a lesson: in simulated time, and then in real time with each real
/// broker (engine) that the lesson makes claims about.
fn check(folder: &Folder, offset: UtcOffset) -> anyhow::Result<Vec<Mistake>> {
    let mut mistakes = lesson::check(folder).map_err(|why| anyhow!(why))?;
    let parsed = lesson::read(folder).map_err(|why| anyhow!(why))?;
    for engine in lesson::engines(&parsed) {
        let engines = [EngineOverride { board: None, engine: engine.clone() }];
        let opened = folder.open_with(&open::host_name(), &engines)?;
        let system = System::new(&folder.name, opened).map_err(|why| anyhow!(why))?;
        if let Some((board, code)) =
            system.code().find(|(_, code)| matches!(code, Code::Libraries(_)))
        {
            bail!("`{board}` would run {code}, and a lesson never executes code from its folder");
        }
        let state = tempfile::tempdir()?;
        let data = Data::new(Some(state.path()), &system.name).map_err(|why| anyhow!(why))?;
        let options = Options {
            ports: PortChoice::Free,
            ..Options::new(data, open::program_path()?, offset)
        };
        let (stop, stopped) = bounded(1);
        signals::on_stop(move || drop(stop))?;
        let live = live::start(system.without_journals(), options)?;
        let mut target = LiveTarget { live: &live, stopped, started: Instant::now() };
        let found = lesson::check_engine(folder, &parsed, &engine, &mut target);
        live.end();
        mistakes.extend(found?);
    }
    Ok(mistakes)
}
