//! Says to which system a data folder belongs, and recognizes a system's folder after a move.

use std::path::{Path, PathBuf};
use std::time::SystemTime;

use serde::{Deserialize, Serialize};

use crate::conf::builtin;
use crate::conf::paths::name;
use crate::files::folder::Folder;
use crate::files::folder::transaction::real;
use crate::world::live::data::{Data, json};

const FILE: &str = "owner.json";

/// Where a system came from.
#[derive(Debug, Clone)]
pub(crate) struct Owner {
    pub name: String,
    /// The full path of its folder, without links; `None` if it is built in.
    pub path: Option<PathBuf>,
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
        Some(Self { name: folder.name.clone(), path })
    }

    pub(crate) fn at(path: &Path) -> Self {
        let path = real(path);
        Self { name: name(&path).to_owned(), path: Some(path) }
    }
}

/// What a data folder notes about the folder of its system.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Record {
    pub path: PathBuf,
    id: Option<FolderId>,
}

impl Record {
    pub(super) fn of(path: &Path) -> Self {
        Self { path: path.to_owned(), id: FolderId::of(path) }
    }

    pub(crate) fn read(data: &Data) -> Option<Self> {
        json::read(&data.folder().join(FILE))
    }

    pub(super) fn write(&self, data: &Data) {
        if Self::read(data).as_ref() != Some(self) {
            json::write(&data.folder().join(FILE), self);
        }
    }

    /// Whether the file system shows that this folder is now the one that `present` describes.
    pub(super) fn has_moved_to(&self, present: &Self) -> bool {
        self.id.is_some()
            && self.id == present.id
            && (self.path == present.path || FolderId::of(&self.path) != self.id)
    }

    /// Whether the file system shows that `present` is another folder than this one. Only the time
    /// counts, because some file systems give a folder another inode at each mount.
    pub(super) fn is_replaced_by(&self, present: &Self) -> bool {
        matches!((self.id, present.id), (Some(old), Some(new)) if old.created != new.created)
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
    /// `None` if the file system does not know when the folder was created.
    fn of(path: &Path) -> Option<Self> {
        // A link that was left at an old path is not the folder.
        let metadata = path.symlink_metadata().ok()?;
        #[cfg(unix)]
        let inode = std::os::unix::fs::MetadataExt::ino(&metadata);
        #[cfg(not(unix))]
        let inode = 0;
        let created = metadata.created().ok().filter(|time| *time > SystemTime::UNIX_EPOCH)?;
        Some(Self { created, inode })
    }
}
