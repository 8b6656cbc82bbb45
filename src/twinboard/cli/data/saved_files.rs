//! Notes the content that a system's files had on the disk when its data was last used. So a start
//! can tell that another program, such as `git switch`, has put other files at the same path.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use sha2::{Digest, Sha256};
use twinboard_configuration::files::folder::transaction::real;
use twinboard_configuration::files::folder::{Folder, is_scenario};
use twinboard_execution::world::live::data::{Data, json};

use super::owner::Record;

const FILE: &str = "saved-files.json";

/// The digests of files, by their paths from the system's folder. A missing file has none.
type Digests = BTreeMap<PathBuf, Option<String>>;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum SavedFiles {
    Same,
    Changed,
    /// The system has no folder, or nothing was noted.
    Unknown,
}

impl SavedFiles {
    /// Compares the files on the disk with those that were noted.
    pub(in crate::cli) fn compare(data: &Data, folder: &Folder) -> Self {
        let noted: Option<Digests> = json::read(&data.folder().join(FILE));
        let (Some(noted), Some(record)) = (noted, Record::read(data)) else { return Self::Unknown };
        let files = noted.keys().cloned().chain(paths(&record, folder));
        if digests(&record.path, files) == noted { Self::Same } else { Self::Changed }
    }

    /// Notes the files from which `folder` was read, or into which it was just saved, and their boards.
    pub(in crate::cli) fn note(data: &Data, folder: &Folder) {
        let Some(record) = Record::read(data) else { return };
        json::write(&data.folder().join(FILE), &digests(&record.path, paths(&record, folder)));
        super::saved_boards::note(data, folder);
    }
}

fn paths(record: &Record, folder: &Folder) -> Vec<PathBuf> {
    if is_scenario(&record.system_path()) {
        return folder.files.keys().map(PathBuf::from).collect();
    }
    let originals = folder.home.originals.brokers.values().flat_map(|broker| &broker.files);
    let paths = originals.filter_map(|file| file.path.as_deref()).map(real);
    paths.map(|path| path.strip_prefix(&record.path).unwrap_or(&path).to_owned()).collect()
}

fn digests(folder: &Path, files: impl IntoIterator<Item = PathBuf>) -> Digests {
    let with_digest = |file: PathBuf| {
        let bytes = std::fs::read(folder.join(&file)).ok();
        // A short digest is enough to see a change, and tells little about a password in the file.
        (file, bytes.map(|bytes| hex::encode(&Sha256::digest(bytes)[..4])))
    };
    files.into_iter().map(with_digest).collect()
}
