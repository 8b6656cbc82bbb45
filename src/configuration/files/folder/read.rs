//! Makes a [`Folder`] from files on the disk or in memory. Parsing it is left to `open.rs`.
//!
//! A folder with a `scenario.toml` is read as it is. Any other folder is taken for the user's own
//! project: its brokers are discovered, and their config files are
//! [localized](crate::files::localize).

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use twinboard_messaging::text::with_slashes;

use super::home::{HOME_FILE, Home};
use super::{Folder, staged, transaction};
use crate::conf::error::{ConfError, Mistake};
use crate::conf::mosquitto::include::{self, ScenarioFiles};
use crate::conf::mosquitto::value::Kind;
use crate::conf::mosquitto::{Document, HOST, OtherFiles};
use crate::conf::paths::{is_conf, is_inside, name, parent};
use crate::conf::scenario::SCENARIO_FILE;
use crate::conf::scenario::lesson::{LESSON_FILE, language_of};
use crate::conf::text_file;
use crate::files::discover::tree::Tree;
use crate::files::discover::{Choices, KnownAddress, Project};
use crate::files::localize::{Localized, with_scenario};

/// The path of a draft's folder ends with this text, followed by the date and the time.
pub const DRAFT: &str = "unsaved/system";

/// The day and the time in the name of a draft's folder; none if it is not a draft.
pub fn draft_time(path: &Path) -> Option<String> {
    if !parent(path).ends_with(parent(DRAFT.as_ref())) {
        return None;
    }
    let time = name(path).strip_prefix(name(DRAFT.as_ref()))?;
    // A date begins with its year, and takes 16 characters up to the minute.
    if !time.is_empty() && !time.starts_with(" 2") {
        return None;
    }
    Some(time.get(1..17).unwrap_or_default().replace('.', ":"))
}

impl Folder {
    /// Reads a folder, or a file in it: `scenario.toml` and every `.conf` file beside it. Without
    /// `scenario.toml`, it is the system of the conf files, as copies: see `localize`.
    ///
    /// # Errors
    /// When the folder or a file in it cannot be read.
    pub fn read(path: &Path) -> Result<Self, ConfError> {
        Self::read_choosing(path, &Choices::default(), HOST)
    }

    /// Reads a folder as [`Folder::read`] does, with the user's `--address` and `--variant`
    /// options. `host` is the name of the machine in messages.
    pub fn read_choosing(path: &Path, choices: &Choices, host: &str) -> Result<Self, ConfError> {
        let folder = if path.is_file() { parent(path) } else { path };
        let folder = if folder == Path::new("") { Path::new(".") } else { folder };
        let shown = with_slashes(folder);
        // A path such as `.` has a name only when it is absolute.
        let absolute = Tree::on_disk(folder).root;
        let name = scenario_name(&absolute);
        if path.exists() && !is_scenario(path) {
            let copies = Self::of_project(name, Project::read(&[path], choices, host)?)?;
            let opened_file = if path.is_file() { Some(self::name(path).into()) } else { None };
            return Ok(Self { originals: Some(folder.to_owned()), opened_file, ..copies });
        }
        let addresses = choices.addresses.iter().map(|address| format!("--address {address}"));
        let variants = choices.variants.iter().map(|file| format!("--variant {file}"));
        if let Some(option) = addresses.chain(variants).next() {
            let what = format!("{shown} has a {SCENARIO_FILE}, which says where bridges lead");
            return Err(Mistake::of_file(&option, what, "leave out this option").into());
        }
        let files = read_scenario_files(folder)?;
        Ok(Self {
            prefix: format!("{shown}/").into(),
            path: Some(absolute.clone()),
            ..Self::with_home(name, files)?
        })
    }

    /// The paths of the files from which this system was read, and of those that they name.
    pub fn paths_on_disk(&self) -> Vec<PathBuf> {
        let mut paths = Vec::new();
        for broker in self.project.iter().flat_map(|project| &project.brokers) {
            paths.extend(broker.paths.tree.files_read());
            let document = Document::new(&broker.joined.text);
            paths.extend(named_paths(&document).filter_map(|path| broker.paths.find(path).ok()));
        }
        let Some(folder) = self.path() else { return paths };
        paths.push(folder.join(HOME_FILE));
        let others = ScenarioFiles { files: &self.files, folder: Some(folder) };
        for (file, text) in &self.files {
            paths.push(folder.join(file));
            if is_conf(file.as_ref()) {
                let joined = include::join("", text, &others);
                paths.extend(joined.included.iter().map(|(path, _)| folder.join(path)));
                paths.extend(
                    named_paths(&Document::new(&joined.text)).map(|path| folder.join(path)),
                );
            }
        }
        paths
    }

    /// The files of this folder that a conf file includes or names.
    pub(crate) fn files_named_in(&self, text: &str) -> BTreeMap<String, String> {
        let others = ScenarioFiles { files: &self.files, folder: self.path() };
        let joined = include::join("", text, &others);
        let document = Document::new(&joined.text);
        let paths = named_paths(&document);
        // The path of a folder stands for all files in it.
        let paths =
            paths.filter(|path| is_inside(path)).flat_map(|path| match others.names_in(path) {
                Ok(names) => names.iter().map(|name| format!("{path}/{name}")).collect(),
                Err(_) => vec![path.to_owned()],
            });
        let named = paths.filter_map(|path| Some((path.clone(), others.text(&path).ok()?)));
        named.chain(joined.included.into_iter().filter(|(path, _)| is_inside(path))).collect()
    }

    /// A scenario from its own files, which may have `machines.json` among them.
    pub(crate) fn with_home(
        name: &str,
        mut files: BTreeMap<String, String>,
    ) -> Result<Self, Mistake> {
        let home = files
            .remove(HOME_FILE)
            .filter(|text| text.contains("\"originals\""))
            .map(|text| serde_json::from_str(&text))
            .transpose();
        let help =
            "restore it from a backup: it has the real addresses, passwords and certificates";
        let home = home.map_err(|why| {
            Mistake::of_file(
                HOME_FILE,
                format!("the file is damaged, in line {}", why.line()),
                help,
            )
        })?;
        Ok(Self { home: home.unwrap_or_default(), ..Self::of(name, files) })
    }

    /// Makes a scenario that runs copies of the config files in the user's project.
    fn of_project(name: &str, project: Project) -> Result<Self, ConfError> {
        if project.brokers.is_empty() {
            return Err(ConfError { mistakes: project.mistakes });
        }
        let Localized { files, originals, differences } = with_scenario(name, &project);
        Ok(Self {
            unclear_addresses: Some(project.unclear()),
            home: Arc::new(Home { originals, ..Home::default() }),
            differences: differences.into(),
            project: Some(Arc::new(project)),
            ..Self::of(name, files)
        })
    }

    /// A scenario from files that are not on this disk. Their names are paths in a folder. As for
    /// [`Folder::read`], they may be conf files only.
    ///
    /// # Errors
    /// When there is no conf file among them, or `known` does not fit them.
    pub fn from_files(
        name: &str,
        given: &BTreeMap<String, String>,
        known: &[KnownAddress],
    ) -> Result<Self, ConfError> {
        Self::from_files_choosing(
            name,
            given,
            &Choices { addresses: known.to_vec(), variants: Vec::new() },
        )
    }

    /// Works as [`Folder::from_files`], with the user's choices of both addresses and variants.
    pub fn from_files_choosing(
        name: &str,
        given: &BTreeMap<String, String>,
        choices: &Choices,
    ) -> Result<Self, ConfError> {
        if !given.contains_key(SCENARIO_FILE) {
            let only_file = given
                .keys()
                .next()
                .filter(|file| given.len() == 1 && is_conf(file.as_ref()))
                .map(PathBuf::from);
            return Self::of_project(
                name,
                Project::search(&[(Tree::in_memory(given), only_file)], choices, "host")?,
            );
        }
        let all = Self::of(name, given.clone());
        let parts = given.iter().filter(|(path, _)| {
            !path.contains('/') && (*path == SCENARIO_FILE || belongs_to_scenario(path))
        });
        let files = parts.flat_map(|(path, text)| {
            all.files_named_in(text).into_iter().chain([(path.clone(), text.clone())])
        });
        Ok(Self::with_home(name, files.collect())?)
    }
}

/// The values of the options that name a file or a folder.
fn named_paths(document: &Document) -> impl Iterator<Item = &str> {
    document
        .entries()
        .filter(|entry| entry.option.is_some_and(|option| matches!(option.kind, Kind::Path(_))))
        .map(|entry| entry.text())
}

/// The name of the scenario in a folder. That of a draft is without its date.
fn scenario_name(folder: &Path) -> &str {
    if draft_time(folder).is_some() {
        return name(DRAFT.as_ref());
    }
    match name(folder) {
        "" => "scenario",
        name => name,
    }
}

/// Reads `scenario.toml` and the files that belong to it. If saving them was interrupted, their new
/// texts count.
fn read_scenario_files(folder: &Path) -> Result<BTreeMap<String, String>, Mistake> {
    let current = |name: &str| transaction::current(folder, &folder.join(name));
    let mut files =
        BTreeMap::from([(SCENARIO_FILE.to_owned(), read_text(&current(SCENARIO_FILE))?)]);
    let names = Tree::on_disk(folder).names_in(folder).map_err(|why| {
        Mistake::unreadable("the folder", why)
            .in_file(&with_slashes(folder))
            .with_help("check the path")
    })?;
    for name in &names {
        let name = staged::final_name(name);
        if belongs_to_scenario(name) && current(name).is_file() {
            files.insert(name.to_owned(), read_text(&current(name))?);
        }
    }
    Ok(files)
}

/// Whether the path is that of a scenario's folder, or of its main file.
pub fn is_scenario(path: &Path) -> bool {
    path.ends_with(SCENARIO_FILE)
        || is_lesson(name(path))
        || transaction::current(path, &path.join(SCENARIO_FILE)).exists()
}

/// Whether a file beside `scenario.toml` is read with it.
fn belongs_to_scenario(name: &str) -> bool {
    !name.starts_with("._") && (is_conf(name.as_ref()) || is_lesson(name) || name == HOME_FILE)
}

fn is_lesson(file: &str) -> bool {
    file == LESSON_FILE || language_of(file).is_some()
}

fn read_text(path: &Path) -> Result<String, Mistake> {
    text_file::read(path).map_err(|why| {
        let help =
            format!("a scenario is a folder with `{SCENARIO_FILE}` and its boards' config files");
        // If the file exists, the reason itself says what to do.
        let help = if path.exists() { None } else { Some(help) };
        let file = with_slashes(path);
        Mistake { file, help, ..Mistake::unreadable("", why) }
    })
}
