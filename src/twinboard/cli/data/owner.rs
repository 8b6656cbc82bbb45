//! Says to which system a data folder belongs, and recognizes a system's folder after a move.

use std::path::{Path, PathBuf};
use std::time::SystemTime;

use serde::{Deserialize, Serialize};
use twinboard_configuration::conf::builtin;
use twinboard_configuration::conf::paths::name;
use twinboard_configuration::files::folder::Folder;
use twinboard_configuration::files::folder::transaction::real;
use twinboard_execution::world::live::data::{Data, json};

const FILE: &str = "owner.json";

/// Where a system came from.
#[derive(Debug, Clone)]
pub(crate) struct Owner {
    pub name: String,
    /// The full path of its folder, without links; `None` if it is built in.
    pub path: Option<PathBuf>,
    /// The name of its file, if it is only one of the config files in that folder.
    pub file: Option<String>,
}

impl Owner {
    /// `None` for a new system and for a link, which cannot be started again by a name.
    pub(crate) fn of(folder: &Folder) -> Option<Self> {
        let path = folder.path().or(folder.originals.as_deref()).map(real);
        let is_built_in = || {
            folder.name != builtin::EMPTY
                && Folder::builtin(&folder.name).is_some_and(|own| own.files == folder.files)
        };
        if path.is_none() && !is_built_in() {
            return None;
        }
        Some(Self {
            name: folder.name.clone(),
            path,
            file: folder.opened_file.as_deref().map(str::to_owned),
        })
    }

    pub(crate) fn at(path: &Path) -> Self {
        let path = real(path);
        Self { name: name(&path).to_owned(), path: Some(path), file: None }
    }

    /// The full path by which the system is opened.
    pub(crate) fn system_path(&self) -> Option<PathBuf> {
        Some(with_file(self.path.as_ref()?, self.file.as_deref()))
    }
}

fn with_file(folder: &Path, file: Option<&str>) -> PathBuf {
    file.map_or_else(|| folder.to_owned(), |file| folder.join(file))
}

/// Whether a data folder with this name is that of a built-in system.
pub(super) fn is_built_in(name: &str) -> bool {
    Folder::builtin(name).is_some_and(|folder| Owner::of(&folder).is_some())
}

/// What a data folder notes about the folder of its system.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Record {
    pub path: PathBuf,
    #[serde(default)]
    file: Option<String>,
    id: Option<FolderId>,
    /// False for the data of the releases up to `e1b8269a`, which a folder has shared with each of its
    /// config files.
    #[serde(default)]
    pub is_unshared: bool,
}

impl Record {
    /// `None` for a built-in system.
    pub(crate) fn of(owner: &Owner) -> Option<Self> {
        let path = owner.path.clone()?;
        Some(Self { id: FolderId::of(&path), path, file: owner.file.clone(), is_unshared: true })
    }

    /// As [`Owner::system_path`].
    pub(super) fn system_path(&self) -> PathBuf {
        with_file(&self.path, self.file.as_deref())
    }

    pub(crate) fn read(data: &Data) -> Option<Self> {
        json::read(&data.folder().join(FILE))
    }

    /// Keeps `is_unshared` as the data folder has it. One that exists without a record is shared.
    pub(crate) fn write(mut self, data: &Data) {
        let old = Self::read(data);
        self.is_unshared = old.as_ref().map_or(!data.folder().exists(), |old| old.is_unshared);
        if old.as_ref() != Some(&self) {
            json::write(&data.folder().join(FILE), &self);
        }
    }

    /// Whether the file system shows that both describe one system, at any path.
    pub(super) fn is_same_system(&self, other: &Self) -> bool {
        self.id.is_some() && self.id == other.id && self.file == other.file
    }

    /// Whether the file system shows that this folder is now the one that `present` describes.
    pub(super) fn has_moved_to(&self, present: &Self) -> bool {
        self.is_same_system(present)
            && (self.path == present.path || FolderId::of(&self.path) != self.id)
    }
}

/// It stays the same when a folder is moved within its file system. A copy has another one.
#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
struct FolderId {
    /// The inode alone would not do, because that of a deleted folder is used again.
    created: SystemTime,
    inode: u64,
}

impl FolderId {
    fn of(path: &Path) -> Option<Self> {
        // A link that was left at an old path is not the folder.
        let metadata = path.symlink_metadata().ok()?;
        #[cfg(unix)]
        let inode = std::os::unix::fs::MetadataExt::ino(&metadata);
        #[cfg(not(unix))]
        let inode = 0;
        Self::new(metadata.created().ok()?, inode)
    }

    /// `None` unless the file system tells both. The time alone would not do either: on Windows,
    /// folders that were made together can have the same one.
    fn new(created: SystemTime, inode: u64) -> Option<Self> {
        if inode == 0 || created <= SystemTime::UNIX_EPOCH {
            return None;
        }
        Some(Self { created, inode })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_equal_creation_time_alone_does_not_show_a_move() {
        let created = SystemTime::now();
        let record = |path: &str, inode| Record {
            path: path.into(),
            file: None,
            id: FolderId::new(created, inode),
            is_unshared: true,
        };
        for (old, new, has_moved) in [(0, 0, false), (7, 8, false), (7, 7, true)] {
            assert_eq!(record("gone/a", old).has_moved_to(&record("new/b", new)), has_moved);
        }
    }
}
