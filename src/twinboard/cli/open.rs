//! Turns the scenario argument of a command into a system that can run.
//!
//! [`folder`] finds the files: those of a built-in scenario, of the user's scenario, or copies of
//! the user's real config files. [`system()`] checks them, and builds the system. For a run in real
//! time, [`open`] also locks the data folder. Small helpers that several commands need are here,
//! too.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};

use anyhow::{Context, anyhow, bail};
use clap::Args;
use time::{OffsetDateTime, UtcOffset};
use twinboard_configuration::conf::mosquitto::address;
use twinboard_configuration::conf::nearest::suggestion;
use twinboard_configuration::conf::scenario::SCENARIO_FILE;
use twinboard_configuration::conf::scenario::lesson::LESSON_FILE;
use twinboard_configuration::conf::{EngineOverride, builtin};
use twinboard_configuration::files::discover::{Choices, KnownAddress};
use twinboard_configuration::files::folder::Folder;
use twinboard_configuration::lint;
use twinboard_configuration::lint::Severity;
use twinboard_configuration::lint::losses::Losses;
use twinboard_configuration::system;
use twinboard_execution::report;
use twinboard_execution::report::findings;
use twinboard_execution::world::live::data::{Data, FolderLock};
use twinboard_execution::world::stored_data::{StartNote, Unassigned};
use twinboard_messaging::text::visible;

use super::data::owner::{Owner, Record};
use super::data::saved_files::SavedFiles;
use super::data::{DataRoot, KILLED_PROCESS_TIMEOUT, drafts, saved_boards};
use super::process::output::{self, errln};
use super::{ScenarioArgs, recent};
use crate::gui;

/// A system that is ready to run in real time.
pub(crate) struct Opened {
    pub system: system::System,
    pub data: Data,
    /// No other process can use the data while this is held.
    pub lock: FolderLock,
    pub draft: Option<gui::FoundDraft>,
    /// Whether the state was made by other saved files at the same path.
    pub has_state_of_other_files: bool,
    /// The data of a vanished folder, which this one may be.
    pub offered_data: Option<Unassigned>,
    /// What the start has done with the states of removed boards.
    pub notes: Vec<StartNote>,
}

#[derive(Clone, Copy)]
pub(crate) enum Purpose<'a> {
    /// The system's draft may run in place of the files that were opened.
    Windows,
    /// The function may refuse the system, before its data is touched.
    Script(&'a dyn Fn(&system::System) -> anyhow::Result<()>),
}

/// Opens a scenario with its data.
pub(crate) fn open(
    folder: &mut Folder,
    args: &ScenarioArgs,
    root: &DataRoot,
    offset: UtcOffset,
    purpose: Purpose<'_>,
) -> anyhow::Result<Opened> {
    let now = OffsetDateTime::now_utc().to_offset(offset);
    let data_of_windows = root.find(folder, now)?;
    let host = &host_name();
    let mut system = self::system(folder, &args.engine, host)?;
    if let Purpose::Script(check) = purpose {
        check(&system)?;
    }
    let is_apart = matches!(purpose, Purpose::Script(_)) && !root.shares_data_with_scripts();
    let data = if is_apart { data_of_windows.of_scripts() } else { data_of_windows.clone() };
    let lock = data.lock_within(KILLED_PROCESS_TIMEOUT)?;
    if is_apart {
        if !args.fresh {
            data.begin_as_copy_of(&data_of_windows, now).context(
                "the first run begins with a copy of the windows' data, unless it has `--fresh`",
            )?;
        }
        if let Some(record) = Record::read(&data_of_windows) {
            record.write(&data);
        }
    }
    let saved_files =
        if folder.is_draft() { SavedFiles::Unknown } else { SavedFiles::compare(&data, folder) };
    let start = drafts::Start {
        data: &data,
        folder,
        system: &system,
        saved_files,
        engines: &args.engine,
        host,
        is_fresh: args.fresh,
    };
    let chosen = match purpose {
        Purpose::Windows if !folder.is_draft() => start.choose(),
        Purpose::Windows | Purpose::Script(_) => None,
    };
    let mut running_draft =
        if folder.is_draft() { folder.path().map(Path::to_owned) } else { None };
    let mut draft = None;
    if let Some((found, edited)) = chosen {
        if let Some(edited) = edited {
            errln!("This system starts with its unsaved edits: {}.", found.draft.summary());
            system = edited;
            running_draft = Some(found.path.clone());
        }
        draft = Some(found);
    }
    introduce(folder, &system);
    let path =
        Owner::of(folder).filter(|_| !folder.is_draft()).and_then(|owner| owner.system_path());
    let offered_data =
        path.and_then(|path| root.perhaps_moved(&system, &path, &data_of_windows, &args.engine));
    prepare_state(&data, folder, running_draft.as_deref(), args.fresh, now)?;
    let mut notes = Vec::new();
    if running_draft.is_none() {
        notes = empty_new_boards(&data, folder, now)?;
    }
    if !folder.is_draft() {
        SavedFiles::note(&data, folder);
    }
    let has_state_of_other_files = saved_files == SavedFiles::Changed && data.has_state();
    Ok(Opened { system, data, lock, draft, has_state_of_other_files, offered_data, notes })
}

/// Makes the stored state of earlier runs fit these files, or archives it.
fn prepare_state(
    data: &Data,
    folder: &Folder,
    running_draft: Option<&Path>,
    wants_fresh_state: bool,
    now: OffsetDateTime,
) -> anyhow::Result<()> {
    let brokers = folder.project.iter().flat_map(|project| &project.brokers);
    let renamed: Vec<_> =
        brokers.filter_map(|broker| Some((broker.old_name.as_deref()?, &*broker.name))).collect();
    data.rename_boards(&renamed)?;
    drafts::hand_over_state(data, running_draft, now)
        .context("unsaved work would lose its data")?;
    if wants_fresh_state {
        let archive = data.archive_state(now).context("the old state cannot be archived")?;
        if let Some(archive) = archive {
            errln!("the old state is kept in {}", archive.display());
        }
    }
    Ok(())
}

/// Lets the boards that another program has added to the saved files start empty.
fn empty_new_boards(
    data: &Data,
    folder: &Folder,
    now: OffsetDateTime,
) -> anyhow::Result<Vec<StartNote>> {
    let mut notes = Vec::new();
    for board in saved_boards::added_since_note(data, folder) {
        if let Some(archive) = data.archive_namesake(&board, now)? {
            errln!(
                "The new board `{board}` starts empty. The data of the earlier board with that name is kept in {}",
                archive.display()
            );
            notes.push(StartNote::NamesakeArchived(board));
        }
    }
    Ok(notes)
}

/// Reads a scenario on a machine named `host`; `engines` replace the engines that it names.
pub(crate) fn system(
    folder: &Folder,
    engines: &[EngineOverride],
    host: &str,
) -> anyhow::Result<system::System> {
    let opened = folder.open_with(host, engines)?;
    // Notes about copies of the user's config files could name lines that the user has not written.
    let has_copies = folder.unclear_addresses.is_some();
    if !has_copies {
        opened.confs.iter().flat_map(|conf| &conf.notes).for_each(output::mistake);
    }
    system::System::of_folder(folder, opened).map_err(|error| anyhow!(error))
}

/// Says how the lab differs from the real system, and what the linter has found.
pub(crate) fn introduce(folder: &Folder, system: &system::System) {
    if let Some(project) = &folder.project {
        let real = lint::System::of_project(project);
        let losses = Losses::of(&real);
        let table =
            report::losses::text(&losses, &losses.faults().collect::<Vec<_>>(), |_| Vec::new());
        let losses = table + &report::losses::trade_offs(&losses);
        output::err_lines(format_args!("{}\n{losses}", system.description));
        for line in lint::limits(&real, &lint::Said::default()).lines() {
            errln!("{line}");
        }
    }
    print_serious_findings(system);
}

/// Prints the worst warning or error of each check, and counts the others.
fn print_serious_findings(system: &system::System) {
    let mut ids = std::collections::BTreeSet::new();
    let mut serious: Vec<_> =
        system.findings.iter().filter(|finding| finding.severity >= Severity::Warning).collect();
    serious.sort_by_key(|finding| finding.harm());
    let (first, more): (Vec<_>, Vec<_>) =
        serious.into_iter().partition(|finding| ids.insert(finding.id));
    for finding in first {
        errln!("{}", findings::line(finding));
    }
    if !more.is_empty() {
        errln!("… and {} more of these kinds: see `twinboard check --losses`", more.len());
    }
}

/// Parses a socket address. Its host is an IP address or `localhost`; no name is resolved.
pub(crate) fn socket_address(text: &str) -> Result<SocketAddr, String> {
    text.trim().parse().or_else(|_| {
        let address = address(text.trim().trim_start_matches("http://"))?;
        let host = if address.host == "localhost" { "127.0.0.1" } else { &address.host };
        Ok(SocketAddr::new(
            host.parse().map_err(|_| format!("write an IP address in place of `{host}`"))?,
            address.port,
        ))
    })
}

pub(crate) fn program_path() -> anyhow::Result<PathBuf> {
    std::env::current_exe().context("the path of this program's executable is unknown")
}

/// The scenario that a command opens.
#[derive(Debug, Args)]
pub(crate) struct Scenario {
    /// A built-in scenario, the folder of one, a folder with config files or a compose file, or one such file
    /// (default: dual-board)
    pub scenario: Option<String>,
    #[command(flatten)]
    pub choices: ChoiceArgs,
}

/// What the files of a folder leave open.
#[derive(Debug, Args)]
pub(crate) struct ChoiceArgs {
    /// In a folder with only config files: the broker that a bridge reaches at this address, or `simulated` if that
    /// broker is not in the folder. May be repeated
    #[arg(long, value_name = "HOST:PORT=BROKER")]
    address: Vec<KnownAddress>,
    /// If a broker has several config files, use this one. May be repeated
    #[arg(long, value_name = "FILE")]
    variant: Vec<String>,
}

impl ChoiceArgs {
    pub(crate) fn choices(&self) -> Choices {
        Choices { addresses: self.address.clone(), variants: self.variant.clone() }
    }
}

impl Scenario {
    /// The user's files that a start of this scenario reads. None if it cannot be read, which the
    /// start then reports.
    pub(crate) fn input_files(&self) -> Vec<PathBuf> {
        let is_on_disk = |name: &&str| !builtin::NAMES.contains(name) && Path::new(name).exists();
        let Some(path) = self.scenario.as_deref().filter(is_on_disk) else { return Vec::new() };
        let Ok(folder) = self.folder() else { return vec![path.into()] };
        let mut files = folder.paths_on_disk();
        files.push(path.into());
        for program in folder.boards().iter().flat_map(|board| &board.programs) {
            if let (Some(command), Some(place)) = (program.setup.command(), folder.path()) {
                files.extend(command.words.iter().map(|word| place.join(word)));
            }
        }
        files
    }

    pub(crate) fn folder(&self) -> anyhow::Result<Folder> {
        folder(self.scenario.as_deref().unwrap_or("dual-board"), &self.choices.choices())
    }
}

/// Tells the user if the built-in scenario or lesson `name` hides a folder of the same name.
pub(crate) fn note_hidden_folder(what: &str, name: &str) {
    if Path::new(name).is_dir() {
        errln!(
            "`{name}` opens the built-in {what}; to open your folder of that name, write `./{name}`"
        );
    }
}

/// Fails if a folder has a lesson but no scenario: the lesson would run in an invented system.
pub(crate) fn check_lesson(folder: &Path) -> anyhow::Result<()> {
    let lesson = folder.join(LESSON_FILE);
    let scenario = folder.join(SCENARIO_FILE);
    if lesson.is_file() && !scenario.is_file() {
        bail!(
            "there is no file {}: a lesson needs it, because it defines the lesson's boards",
            visible(scenario.display())
        );
    }
    Ok(())
}

/// A built-in scenario by its name, or a folder by its path.
pub(crate) fn folder(scenario: &str, choices: &Choices) -> anyhow::Result<Folder> {
    if let Some(folder) = Folder::builtin(scenario)
        && scenario != builtin::OWN_PROGRAM
    {
        note_hidden_folder("scenario", scenario);
        return Ok(folder);
    }
    if Path::new(scenario).exists() {
        return Ok(Folder::read_choosing(Path::new(scenario), choices, &host_name())?);
    }
    if scenario == builtin::OWN_PROGRAM {
        bail!("this exercise needs a folder: `twinboard new FOLDER --like {scenario}` writes it");
    }
    bail!(
        "`{}` is neither a built-in scenario nor a folder; {}",
        visible(scenario),
        suggestion(scenario, builtin::NAMES)
    )
}

/// What the windows offer to open: with a `root`, also its drafts and recent folders.
pub(crate) fn scenarios(root: Option<&DataRoot>) -> gui::Scenarios {
    let mut recent = Vec::new();
    if let Some(root) = root {
        recent.extend(root.drafts().iter().map(|draft| draft.display().to_string()));
        recent.extend(recent::folders(&root.path));
    }
    let read = |path: &str| folder(path, &Choices::default()).map_err(|error| format!("{error:#}"));
    let lessons_done = Data::root(None).map_or_default(|root| recent::lessons(&root));
    let finish_lesson = |name: &str| match Data::root(None) {
        Ok(root) => recent::finish_lesson(&root, name),
        Err(error) => tracing::warn!(%error, "the progress is not remembered"),
    };
    let forget_lessons = || match Data::root(None) {
        Ok(root) => recent::forget_lessons(&root),
        Err(error) => tracing::warn!(%error, "the progress is still there"),
    };
    gui::Scenarios {
        recent,
        read,
        lessons_done,
        finish_lesson,
        forget_lessons,
        choose_folder: None,
        added_lessons: Vec::new(),
        open_lesson: |_| {},
    }
}

/// The machine's name: the default `remote_clientid` of a bridge contains it.
pub(crate) fn host_name() -> String {
    let env = std::env::var("HOSTNAME").or_else(|_| std::env::var("COMPUTERNAME"));
    env.ok()
        .or_else(|| gethostname::gethostname().into_string().ok())
        .map(|name| name.trim().to_owned())
        .filter(|name| !name.is_empty())
        .unwrap_or("localhost".into())
}
