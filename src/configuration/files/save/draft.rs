//! Reads and writes a draft, and applies it to files that may have changed since. The caller
//! chooses its place on the disk.
//!
//! A draft's folder is a scenario with the files as they were applied, so it can be opened. Text
//! that was typed but not applied may have mistakes, and is in `origin.json`, with the [`Origin`].

use std::collections::BTreeSet;
use std::path::Path;

use serde::{Deserialize, Serialize};
use twinboard_messaging::text::{joined, visible};

use super::origin::{Origin, Texts};
use super::summary;
use crate::conf::paths::is_conf;
use crate::conf::scenario::SCENARIO_FILE;
use crate::conf::text_file;
use crate::files::folder::home::{HOME_FILE, ORIGIN_FILE};
use crate::files::folder::transaction::real;
use crate::files::folder::{Folder, transaction};

#[derive(Debug, Clone)]
pub struct Draft {
    /// The files that ran.
    pub folder: Folder,
    /// The files with typed text that was not applied.
    pub typed: Texts,
    pub origin: Origin,
    pub status: Status,
}

/// What the next start may do with a draft.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Status {
    /// It ran on the system's data, and may start by itself unless other files have run since.
    Live,
    /// It is from simulated time, or from a release that did not note what ran last.
    #[default]
    Offered,
    /// The user has declined it, or left it for other files, so only *Open* lists it.
    PutAway,
}

impl Status {
    /// Whether a live or a simulated world may write to the draft. Simulated time works on a copy
    /// of the draft to which the real brokers' data belongs.
    pub fn is_writable(self, is_world_live: bool) -> bool {
        is_world_live || self != Self::Live
    }
}

/// The content of [`ORIGIN_FILE`].
#[derive(Serialize, Deserialize)]
struct OriginFile {
    #[serde(flatten)]
    origin: Origin,
    #[serde(default)]
    typed: Texts,
    #[serde(default)]
    status: Status,
}

impl OriginFile {
    /// `None` for the drafts of the first releases, which have none.
    fn read(draft: &Path) -> Option<Self> {
        let text = text_file::read(&transaction::current(draft, &draft.join(ORIGIN_FILE))).ok()?;
        serde_json::from_str(&text).ok()
    }

    fn add_to(&self, mut folder: Folder) -> Result<Folder, String> {
        let text = serde_json::to_string(self).map_err(|error| error.to_string())?;
        folder.files.insert(ORIGIN_FILE.to_owned(), text);
        Ok(folder)
    }
}

impl Draft {
    /// # Errors
    /// In words, if the folder is not a readable draft.
    pub fn read(path: &Path) -> Result<Self, String> {
        let folder = Folder::read(path).map_err(|error| error.to_string())?;
        Self::of(&folder).ok_or_else(|| format!("{} has no unsaved work", path.display()))
    }

    /// The draft from whose folder these files were read; `None` for any other files. The result
    /// does not depend on that folder, which is removed when nothing is unsaved.
    pub fn of(stored: &Folder) -> Option<Self> {
        if !stored.is_draft() {
            return None;
        }
        let (origin, typed, status) = match OriginFile::read(stored.path()?) {
            Some(OriginFile { origin, typed, status }) => (origin, typed, status),
            None => (Origin::unknown(), Texts::new(), Status::Offered),
        };
        let place = origin.place.clone().filter(|place| place.is_dir());
        let mut folder = stored.clone();
        // Further files, such as password files, stay in the system's own folder if they were there.
        for (name, text) in stored.all_files() {
            let is_in_place = place.as_ref().is_some_and(|place| place.join(&name).exists());
            if name != HOME_FILE && (origin.files.contains_key(&name) || !is_in_place) {
                folder.files.insert(name, text);
            }
        }
        folder.originals.clone_from(&origin.originals);
        folder.set_path(place);
        Some(Self { folder, typed, origin, status })
    }

    /// The files that are written to the draft's folder.
    ///
    /// # Errors
    /// In words, if the draft's origin cannot be written as a file.
    pub fn stored(&self) -> Result<Folder, String> {
        let Self { folder, typed, origin, status } = self.clone();
        OriginFile { origin, typed, status }.add_to(folder)
    }

    /// Tells the draft at `path` where its system is now, or that this is not known.
    ///
    /// # Errors
    /// In words, if the draft cannot be changed.
    #[cfg(feature = "live")]
    pub fn redirect(path: &Path, system: Option<&Path>) -> Result<(), String> {
        let Some(mut file) = OriginFile::read(path) else { return Ok(()) };
        if system.is_some_and(crate::files::folder::is_scenario) {
            file.origin.place = system.map(Path::to_owned);
        } else {
            let folder = if system.is_some_and(Path::is_file) {
                system.and_then(Path::parent)
            } else {
                system
            };
            file.origin.place = None;
            file.origin.originals = folder.map(Path::to_owned);
        }
        file.add_to(Folder::read(path).map_err(|error| error.to_string())?)?.keep(path)
    }

    /// The files as the editor showed them.
    pub fn edited(&self) -> Folder {
        let mut folder = self.folder.clone();
        folder.files.extend(self.typed.clone());
        folder
    }

    /// The files that ran, with the name and the place of `saved`.
    pub fn in_place_of(&self, saved: &Folder) -> Folder {
        let mut folder = saved.clone();
        folder.files.clone_from(&self.folder.files);
        folder.home.clone_from(&self.folder.home);
        folder
    }

    /// Names the edits that ran, or else the files with typed text.
    pub fn summary(&self) -> String {
        let edits = summary::of_edits(&self.origin.files, &self.folder.own_files());
        if edits.is_empty() && !self.typed.is_empty() {
            return visible(format!("text is typed into {}", joined(self.typed.keys(), "and")));
        }
        if edits.is_empty() { "its settings are changed".to_owned() } else { edits }
    }

    /// Whether a draft in the data folder of `saved` is of that system. With `--data`, folders with
    /// one name share a data folder, and so do the config files of one folder.
    pub fn is_of(&self, saved: &Origin) -> bool {
        let has_same_path = match (self.origin.path(), saved.path()) {
            (Some(its), Some(saved)) => real(its) == real(saved) || !its.exists(),
            (its, saved) => its == saved,
        };
        let mut confs = self.origin.files.keys().filter(|name| is_conf(name.as_ref()));
        has_same_path
            && (self.origin.originals.is_none() || confs.any(|name| saved.files.contains_key(name)))
    }

    /// Whether it has edits that the saved files lack.
    #[cfg(feature = "live")]
    pub fn has_edits_for(&self, saved: &Origin) -> bool {
        !self
            .applied_to(saved)
            .is_ok_and(|now| saved.has_files_of(&now.folder) && saved.has_files_of(&now.edited()))
    }

    /// The same edits of the files that `saved` has. A file that this draft has not changed keeps
    /// its saved text. A file that has changed in both gets the draft's text, and is a conflict.
    ///
    /// # Errors
    /// In words, if the combined files cannot be read.
    pub fn applied_to(&self, saved: &Origin) -> Result<Self, String> {
        let mut origin = Origin { conflicts: self.origin.conflicts.clone(), ..saved.clone() };
        // The files of two releases may not fit together.
        if self.origin.may_be_built_in {
            return Ok(Self { origin, ..self.clone() });
        }
        let before = &self.origin.files;
        let after = self.folder.own_files();
        let has_own_scenario = after.get(SCENARIO_FILE) != before.get(SCENARIO_FILE);
        let mut files = saved.files.clone();
        for name in before.keys().chain(after.keys()).collect::<BTreeSet<_>>() {
            let edited = self.typed.get(name).or(after.get(name));
            // The scenario of the user's config files is not on the disk, and follows their folder's name.
            let is_generated =
                name == SCENARIO_FILE && saved.place.is_none() && saved.originals.is_some();
            if let Some(on_disk) = saved.files.get(name)
                && !is_generated
                && edited != before.get(name)
                && ![before.get(name), edited].contains(&Some(on_disk))
            {
                origin.conflicts.insert(name.clone());
            }
            // The draft's scenario may still have a board that was deleted on the disk.
            let is_missing = has_own_scenario && !files.contains_key(name);
            if after.get(name) != before.get(name) || is_missing {
                match after.get(name) {
                    Some(text) => files.insert(name.clone(), text.clone()),
                    None => files.remove(name),
                };
            }
        }
        let folder = Folder::with_home(&saved.name, files).map_err(|why| why.to_string())?;
        Ok(Self { folder, typed: self.typed.clone(), origin, status: self.status })
    }
}
