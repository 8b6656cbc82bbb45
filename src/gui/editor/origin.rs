//! Remembers where an edited system came from, and what its files were there. The editor needs that
//! for *Save* and *Reset*. A *draft* (the copy of unsaved work on the disk) stores its origin
//! beside its files, so that it can be saved into the system's folder after a crash.

use std::path::PathBuf;

use serde::{Deserialize, Serialize};

use super::files::Texts;
use crate::conf::builtin;
use crate::conf::scenario::lesson::LESSON_FILE;
use crate::conf::text_file;
use crate::files::folder::Folder;
use crate::files::folder::home::{HOME_FILE, ORIGIN_FILE};

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Origin {
    name: String,
    /// The system's folder with `scenario.toml`. `None` for a built-in system, and for a lesson,
    /// which must stay as it is for the next learner.
    pub place: Option<PathBuf>,
    /// The folder with the user's config files, if the system's files are copies of them.
    pub originals: Option<PathBuf>,
    /// Whether it may be a built-in system. A link or a browser may have opened one with changes.
    may_be_built_in: bool,
    /// The files as they were opened, or last saved.
    files: Texts,
}

impl Origin {
    /// The origin of a folder that was just opened; `None` for a draft whose `ORIGIN_FILE` cannot
    /// be read.
    pub(super) fn of(folder: &Folder) -> Option<Self> {
        match folder.path() {
            Some(path) if folder.is_draft() => {
                serde_json::from_str(&text_file::read(&path.join(ORIGIN_FILE)).ok()?).ok()
            }
            path => {
                let place = if folder.files.contains_key(LESSON_FILE) { None } else { path };
                let may_be_built_in =
                    path.is_none() && folder.originals.is_none() && folder.project.is_none();
                Some(Self { may_be_built_in, ..Self::saved(place.map(PathBuf::from), folder) })
            }
        }
    }

    /// Whether `draft` has this origin. A draft that began with the empty system, or whose origin
    /// is unknown, belongs to the system that opens by default.
    pub(super) fn is_of(&self, draft: &Folder) -> bool {
        match Self::of(draft)
            .filter(|origin| origin.name != builtin::EMPTY || origin.place.is_some())
        {
            Some(origin) => {
                (&origin.name, &origin.place, &origin.originals)
                    == (&self.name, &self.place, &self.originals)
            }
            None => self.may_be_built_in && self.name == builtin::NAMES[0],
        }
    }

    /// The origin of a system that was just saved.
    pub(super) fn saved(place: Option<PathBuf>, folder: &Folder) -> Self {
        let absolute =
            |path: Option<PathBuf>| path.map(|path| std::path::absolute(&path).unwrap_or(path));
        let place = absolute(place);
        let originals = absolute(folder.originals.clone());
        Self {
            name: folder.name.clone(),
            place,
            originals,
            may_be_built_in: false,
            files: folder.own_files(),
        }
    }

    /// Lets a draft depend on its origin again, and not on its own folder, which is removed when
    /// nothing is unsaved. So further files, such as password files, are read into memory now.
    pub(super) fn resume(&self, draft: &mut Folder) {
        let others = draft
            .all_files()
            .into_iter()
            .filter(|(name, _)| self.files.contains_key(name) && name != HOME_FILE);
        draft.files.extend(others.collect::<Texts>());
        draft.originals.clone_from(&self.originals);
        draft.set_path(self.place.clone().filter(|place| place.is_dir()));
    }

    /// The system as it was opened, or last saved.
    pub(super) fn folder(&self) -> Option<Folder> {
        let mut folder = Folder::with_home(&self.name, self.files.clone()).ok()?;
        folder.originals.clone_from(&self.originals);
        Some(folder)
    }

    /// The system to which *Reset* returns.
    pub(super) fn original(&self) -> Option<Folder> {
        if self.may_be_built_in
            && let Some(built_in) = Folder::builtin(&self.name)
        {
            return Some(built_in);
        }
        self.folder()
    }

    /// What is written as the draft of `folder`: its files, and this origin as JSON.
    pub(super) fn draft(&self, folder: &Folder) -> Folder {
        let mut draft = folder.clone();
        if let Ok(text) = serde_json::to_string(self) {
            draft.files.insert(ORIGIN_FILE.to_owned(), text);
        }
        draft
    }

    /// Whether `folder` is unchanged since it was opened, or last saved.
    pub(super) fn has_files_of(&self, folder: &Folder) -> bool {
        self.files == folder.own_files()
    }
}
