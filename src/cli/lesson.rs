//! `twinboard lesson`: opens a lesson, or checks what lessons claim.

use std::path::Path;
use std::process::ExitCode;
use std::time::Instant;

use anyhow::{anyhow, bail};
use clap::Args;
use crossbeam_channel::bounded;
use time::UtcOffset;

use super::process::output::{self, outln};
use super::process::signals;
use super::script::live_target::LiveTarget;
use super::{open, windows};
use crate::conf::nearest::suggestion;
use crate::conf::scenario::lesson::LESSON_FILE;
use crate::conf::{EngineOverride, Mistake, builtin};
use crate::files::folder::Folder;
use crate::run::lesson;
use crate::system::System;
use crate::system::consent::Code;
use crate::text::visible;
use crate::world::live::data::Data;
use crate::world::live::{self, Options};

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
    if !args.check {
        let done = open::scenarios(None).lessons_done;
        let all = builtin::LESSONS.iter().map(|(name, _)| (*name).to_owned());
        let next = all.clone().find(|name| !done.contains(name)).or(all.into_iter().next());
        let name = args.lessons.first().cloned().or(next).unwrap_or_default();
        let language =
            ["LC_ALL", "LC_MESSAGES", "LANG"].iter().find_map(|name| std::env::var(name).ok());
        return windows::show_lesson(folder(&name)?.in_language(&language.unwrap_or_default()));
    }
    let builtin = builtin::LESSONS.iter().map(|(name, _)| (*name).to_owned());
    let names = if args.lessons.is_empty() { builtin.collect() } else { args.lessons.clone() };
    let mut is_true = true;
    for name in names {
        let folder = folder(&name)?;
        let original = folder.clone().in_language("");
        let mut mistakes = check(&original, offset)?;
        let parts = |folder: &Folder| lesson::read(folder).map(|lesson| lesson.parts.len());
        for language in folder.languages() {
            let translation = folder.clone().in_language(&language);
            mistakes.extend(check(&translation, offset)?);
            if parts(&translation) != parts(&original) {
                let file = translation.shown_name(LESSON_FILE);
                let what = format!(
                    "this translation does not have the same number of parts as {LESSON_FILE}"
                );
                mistakes.push(Mistake { file, ..Mistake::new(what) });
            }
        }
        outln!("{name}: {}", if mistakes.is_empty() { "true" } else { "NOT TRUE" });
        for mistake in &mistakes {
            output::out_lines(format_args!("{mistake}\n"));
        }
        if mistakes.is_empty() && !args.lessons.is_empty() {
            print_possibilities(&original).map_err(|why| anyhow!(why))?;
        }
        is_true &= mistakes.is_empty();
    }
    Ok(if is_true { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

/// Tells the author how each other possibility ends.
fn print_possibilities(folder: &Folder) -> Result<(), String> {
    let course = lesson::course(folder)?;
    for (part, extras) in course.extras.iter().enumerate() {
        let Some(otherwise) = &extras.otherwise else { continue };
        outln!("  otherwise ({}): {}", otherwise.say, course.compare(part, otherwise)?);
    }
    Ok(())
}

/// A built-in lesson by its name, or a folder by its path.
fn folder(name: &str) -> anyhow::Result<Folder> {
    let path = Path::new(name);
    let path = path.parent().filter(|_| path.ends_with(LESSON_FILE)).unwrap_or(path);
    // The parent of `lesson.md` alone has no name.
    let path = if path.as_os_str().is_empty() { Path::new(".") } else { path };
    match Folder::builtin_lesson(name) {
        Some(folder) => {
            open::say_which("lesson", name);
            Ok(folder)
        }
        None if path.is_dir() => {
            open::check_lesson(path)?;
            Ok(Folder::read(path)?)
        }
        None => {
            let known: Vec<_> = builtin::LESSONS.iter().map(|(name, _)| *name).collect();
            bail!(
                "`{}` is neither a built-in lesson nor a folder; {}",
                visible(name),
                suggestion(name, &known)
            )
        }
    }
}

/// What is not true in a lesson, in simulated time and with the engines that it speaks of.
fn check(folder: &Folder, offset: UtcOffset) -> anyhow::Result<Vec<Mistake>> {
    let mut mistakes = lesson::check(folder).map_err(|why| anyhow!(why))?;
    let read = lesson::read(folder).map_err(|why| anyhow!(why))?;
    for engine in lesson::engines(&read) {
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
        let (program_path, changed) = (open::program_path()?, Box::new(|| {}));
        let options =
            Options { data, auto_ports: true, offset, program_path, changed, entries: None };
        let (stop, stopped) = bounded(1);
        signals::on_stop(move || drop(stop))?;
        let live = live::start(system, options)?;
        let mut target = LiveTarget { live: &live, stopped, started: Instant::now() };
        let found = lesson::check_engine(folder, &read, &engine, &mut target);
        live.end();
        mistakes.extend(found?);
    }
    Ok(mistakes)
}
