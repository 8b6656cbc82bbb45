//! Where a system came from, and what it was like there. A draft has this beside its files, so that it can be saved into
//! its folder after a crash.

use std::path::PathBuf;

use serde::{Deserialize, Serialize};

use super::files::Texts;
use crate::conf::scenario::lesson::LESSON_FILE;
use crate::conf::text_file;
use crate::folder::Folder;
use crate::folder::home::ORIGIN_FILE;

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Origin {
    name: String,
    /// Its folder with `scenario.toml`. A built-in system has none, and a lesson stays as it is for the next learner.
    pub place: Option<PathBuf>,
    /// The folder with the user's config files, if the system's files are copies of them.
    pub originals: Option<PathBuf>,
    /// The files as they were opened, or last saved.
    files: Texts,
}

impl Origin {
    /// None for a draft that does not know it.
    pub(super) fn of(folder: &Folder) -> Option<Self> {
        match folder.path() {
            Some(path) if folder.is_draft() => {
                serde_json::from_str(&text_file::read(&path.join(ORIGIN_FILE)).ok()?).ok()
            }
            path => Some(Self::at(
                path.filter(|_| !folder.files.contains_key(LESSON_FILE)).map(PathBuf::from),
                folder,
            )),
        }
    }

    /// That of a system that was just saved.
    pub(super) fn at(place: Option<PathBuf>, folder: &Folder) -> Self {
        let absolute =
            |path: Option<PathBuf>| path.map(|path| std::path::absolute(&path).unwrap_or(path));
        let (place, originals) = (absolute(place), absolute(folder.originals.clone()));
        Self { name: folder.name.clone(), place, originals, files: folder.own_files() }
    }

    /// The system as it was there.
    pub(super) fn folder(&self) -> Option<Folder> {
        let mut folder = Folder::with_home(&self.name, self.files.clone()).ok()?;
        folder.originals.clone_from(&self.originals);
        Some(folder)
    }

    /// The system to which *Reset* returns. A link or a browser may have opened a built-in one with changes.
    pub(super) fn original(&self) -> Option<Folder> {
        let is_own = self.place.is_some() || self.originals.is_some();
        Folder::builtin(&self.name).filter(|_| !is_own).or_else(|| self.folder())
    }

    /// The files of a draft of `folder`.
    pub(super) fn draft(&self, folder: &Folder) -> Folder {
        let mut draft = folder.clone();
        draft
            .files
            .extend(serde_json::to_string(self).ok().map(|text| (ORIGIN_FILE.to_owned(), text)));
        draft
    }

    pub(super) fn has_files_of(&self, folder: &Folder) -> bool {
        self.files == folder.own_files()
    }
}
