//! A [`Tree`] gives read access to the folder in which brokers are searched for.
//!
//! The files are on the disk, or in memory, as in the web version. The search works the same for
//! both. This file knows no file format.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};

use derive_more::Display;
use twinboard_messaging::text::with_slashes;

use crate::conf::Mistake;
use crate::conf::mosquitto::{Disk, OtherFiles};
use crate::conf::paths::{clean, name, parent};

/// The most files and folders that a search looks at.
const MAX_ENTRIES: usize = 100_000;
/// The folders of tools. Hidden ones are skipped, too, except those of `CONTAINER_FOLDERS`.
const TOOL_FOLDERS: [&str; 8] = [
    "node_modules",
    "target",
    "vendor",
    "venv",
    "site-packages",
    "__pycache__",
    "__MACOSX",
    "bower_components",
];
const CONTAINER_FOLDERS: [&str; 2] = [".docker", ".devcontainer"];

/// A folder with all below it. The paths that its methods take begin with `root`, and have no `..`.
#[derive(Debug, Clone, Default)]
pub struct Tree {
    /// The absolute path of the folder on the disk; empty for files in memory.
    pub root: PathBuf,
    /// The root as the user has named it.
    pub given: PathBuf,
    /// Texts that count in place of those on the disk.
    pub changed: Arc<BTreeMap<PathBuf, String>>,
    /// All files, if they are not on the disk.
    memory: Option<Arc<BTreeMap<PathBuf, String>>>,
    /// The files on the disk that this tree and its clones have read.
    read: Arc<Mutex<BTreeSet<PathBuf>>>,
}

/// Files that are left out, each with the reason.
pub(super) type LeftOut = Vec<(PathBuf, Objection)>;

/// Why a file is not taken for the config file of a broker.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Display)]
pub(crate) enum Objection {
    #[display("an example")]
    Example,
    #[display("a template")]
    Template,
    /// Only the placeholder in this line shows that the file is a template.
    #[display("a template")]
    Placeholder(usize),
    #[display("an ACL")]
    Acl,
    #[display("of another program")]
    OtherProgram,
    #[display("of another broker")]
    OtherBroker,
    #[display("it has only comments")]
    OnlyComments,
    #[display("a scenario: open it by itself")]
    Scenario,
    #[display("no `include_dir` names its folder")]
    NotIncluded,
    #[display("it cannot be read")]
    Unreadable,
    #[display("a circular link")]
    CircularLink,
}

impl Tree {
    pub(crate) fn on_disk(folder: &Path) -> Self {
        let root =
            std::path::absolute(Path::new(".").join(folder)).unwrap_or_else(|_| folder.to_owned());
        Self { root: clean(&root), given: folder.to_owned(), ..Self::default() }
    }

    pub(crate) fn in_memory(files: &BTreeMap<String, String>) -> Self {
        let files = files.iter().map(|(path, text)| (path.into(), text.clone()));
        Self { memory: Some(Arc::new(files.collect())), ..Self::default() }
    }

    pub(crate) fn is_on_disk(&self) -> bool {
        self.memory.is_none()
    }

    /// The files in all levels whose names are wanted.
    pub(super) fn walk(
        &self,
        is_wanted: fn(&str) -> bool,
        left_out: &mut LeftOut,
    ) -> Result<Vec<PathBuf>, Mistake> {
        let is_skipped = |name: &str| {
            TOOL_FOLDERS.contains(&name)
                || (name.starts_with('.') && !CONTAINER_FOLDERS.contains(&name))
        };
        if let Some(memory) = &self.memory {
            let paths = memory
                .keys()
                .filter(|path| !path.iter().any(|part| is_skipped(&part.to_string_lossy())));
            return Ok(paths.filter(|path| is_wanted(name(path))).cloned().collect());
        }
        let mut folders = vec![self.root.clone()];
        let mut found = Vec::new();
        let mut count = 0;
        while let Some(folder) = folders.pop() {
            let entries = match std::fs::read_dir(&folder) {
                Ok(entries) => entries,
                Err(why) if folder == self.root => {
                    return Err(Mistake::unreadable("the folder", why));
                }
                Err(_) => {
                    left_out.push((folder, Objection::Unreadable));
                    continue;
                }
            };
            for entry in entries.flatten() {
                count += 1;
                if count > MAX_ENTRIES {
                    return Err(Mistake::new(format!(
                        "the folder has more than {MAX_ENTRIES} files"
                    )));
                }
                let Ok(kind) = entry.file_type() else { continue };
                let Ok(name) = entry.file_name().into_string() else { continue };
                if is_skipped(&name) {
                    // A broker may have the name of a tool's folder.
                    let main = entry.path().join("mosquitto.conf");
                    if !name.starts_with('.') && main.is_file() {
                        found.push(main);
                    }
                } else if kind.is_dir() {
                    folders.push(entry.path());
                } else if kind.is_symlink() && entry.path().is_dir() {
                    if let Some(main) = self.behind_link(entry.path(), left_out) {
                        found.push(main);
                    }
                } else if is_wanted(&name) {
                    found.push(entry.path());
                }
            }
        }
        found.sort();
        Ok(found)
    }

    /// The `mosquitto.conf` behind a link to a folder outside the tree. Nothing else there is
    /// searched, so links cannot lead the search in a circle.
    fn behind_link(&self, link: PathBuf, left_out: &mut LeftOut) -> Option<PathBuf> {
        let target = link.canonicalize().ok()?;
        let main = link.join("mosquitto.conf");
        if parent(&link).canonicalize().ok()?.starts_with(&target) {
            left_out.push((link, Objection::CircularLink));
            return None;
        }
        let is_outside = !target.starts_with(self.root.canonicalize().ok()?);
        if is_outside && main.is_file() { Some(main) } else { None }
    }

    pub(crate) fn text(&self, path: &Path) -> Result<String, String> {
        match &self.memory {
            Some(memory) => {
                memory.get(path).cloned().ok_or_else(|| "it is not in the folder".to_owned())
            }
            None if self.changed.contains_key(path) => Ok(self.changed[path].clone()),
            // A pipe or a device might never end.
            None if path.exists() && !path.is_file() => Err("it is not a regular file".to_owned()),
            None => {
                self.read.lock().unwrap_or_else(PoisonError::into_inner).insert(path.to_owned());
                Disk::default().text(&path.to_string_lossy())
            }
        }
    }

    pub(crate) fn files_read(&self) -> BTreeSet<PathBuf> {
        self.read.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    pub(crate) fn names_in(&self, folder: &Path) -> Result<Vec<String>, String> {
        let Some(memory) = &self.memory else {
            return Disk::default().names_in(&folder.to_string_lossy());
        };
        if !self.exists(folder) {
            return Err("it is not in the folder".to_owned());
        }
        let below = memory.keys().filter_map(|path| path.strip_prefix(folder).ok()?.iter().next());
        let mut names: Vec<_> = below.map(|name| name.to_string_lossy().into_owned()).collect();
        names.dedup();
        Ok(names)
    }

    pub(super) fn is_folder(&self, path: &Path) -> bool {
        let Some(memory) = &self.memory else { return path.is_dir() };
        self.exists(path) && !memory.contains_key(path)
    }

    pub(crate) fn exists(&self, path: &Path) -> bool {
        let Some(memory) = &self.memory else { return path.exists() };
        memory.range(path.to_owned()..).next().is_some_and(|(first, _)| first.starts_with(path))
    }

    /// The path in the folder, with `/` on every system.
    pub(crate) fn relative(&self, path: &Path) -> String {
        with_slashes(path.strip_prefix(&self.root).unwrap_or(path))
    }

    /// The name in messages, by which the user can open the file.
    pub(crate) fn shown(&self, path: &Path) -> String {
        with_slashes(self.given.join(self.relative(path)))
    }
}
