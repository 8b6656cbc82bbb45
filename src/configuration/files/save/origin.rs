//! Remembers where an edited system came from, and what its files were there. The editor needs that
//! for *Save* and *Reset*, and a [`draft`](super::draft) stores it for the next start.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

use crate::conf::builtin;
use crate::files::folder::Folder;

/// The texts of files, by their names.
pub type Texts = BTreeMap<String, String>;

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Origin {
    pub name: String,
    /// The system's folder with `scenario.toml`. `None` for a built-in system, and for a lesson,
    /// which must stay as it is for the next learner.
    pub place: Option<PathBuf>,
    /// The folder with the user's config files, if the system's files are copies of them.
    pub originals: Option<PathBuf>,
    /// Whether it may be a built-in system. A link or a browser may have opened one with changes.
    pub may_be_built_in: bool,
    /// The files as they were opened, or last saved; empty if they are not known.
    pub files: Texts,
    /// The files whose edits began with an older text than this. Saving them would undo what has
    /// changed on the disk since.
    #[serde(default)]
    pub conflicts: BTreeSet<String>,
}

impl Origin {
    /// The origin of a folder that was just opened, and is not a draft.
    pub fn of(folder: &Folder) -> Self {
        let may_be_built_in =
            folder.path().is_none() && folder.originals.is_none() && folder.project.is_none();
        Self { may_be_built_in, ..Self::saved(folder.own_place().map(PathBuf::from), folder) }
    }

    /// The origin of a draft that has not stored one. It counts as a new system.
    pub(super) fn unknown() -> Self {
        Self::saved(None, &Folder::of(builtin::EMPTY, Texts::new()))
    }

    /// The origin of a system that was just saved.
    pub fn saved(place: Option<PathBuf>, folder: &Folder) -> Self {
        let absolute =
            |path: Option<PathBuf>| path.map(|path| std::path::absolute(&path).unwrap_or(path));
        Self {
            name: folder.name.clone(),
            place: absolute(place),
            originals: absolute(folder.originals.clone()),
            may_be_built_in: false,
            files: folder.own_files(),
            conflicts: BTreeSet::new(),
        }
    }

    /// The folder into which *Save* writes.
    pub fn path(&self) -> Option<&Path> {
        self.place.as_deref().or(self.originals.as_deref())
    }

    /// The system as it was opened, or last saved.
    pub fn folder(&self) -> Option<Folder> {
        if self.files.is_empty() {
            return None;
        }
        let mut folder = Folder::with_home(&self.name, self.files.clone()).ok()?;
        folder.originals.clone_from(&self.originals);
        Some(folder)
    }

    /// The system to which *Reset* returns.
    pub fn original(&self) -> Option<Folder> {
        if self.may_be_built_in
            && let Some(built_in) = Folder::builtin(&self.name)
        {
            return Some(built_in);
        }
        self.folder()
    }

    /// Whether `folder` is unchanged since it was opened, or last saved.
    pub fn has_files_of(&self, folder: &Folder) -> bool {
        self.files == folder.own_files()
    }
}
