//! Notes the boards that a system's saved files had when its data was last used. So a start can
//! tell which boards an editor has added since.

use std::collections::BTreeSet;
use std::path::PathBuf;

use serde::{Deserialize, Serialize};
use twinboard_configuration::files::folder::Folder;
use twinboard_configuration::system::HostName;
use twinboard_execution::world::live::data::{Data, json};

use super::owner::Record;

const FILE: &str = "saved-boards.json";

#[derive(Serialize, Deserialize)]
struct SavedBoards {
    /// With `--data`, systems at several paths can share a data folder.
    system: PathBuf,
    names: BTreeSet<String>,
}

impl SavedBoards {
    /// `None` for a built-in system. Also for the user's own config files: which of them are
    /// boards depends on the options of a start.
    fn of(data: &Data, folder: &Folder) -> Option<Self> {
        let record = Record::read(data).filter(|_| folder.project.is_none())?;
        let names = folder.boards().into_iter().map(|board| board.name).collect();
        Some(Self { system: record.system_path(), names })
    }
}

pub(super) fn note(data: &Data, folder: &Folder) {
    if let Some(boards) = SavedBoards::of(data, folder) {
        json::write(&data.folder().join(FILE), &boards);
    }
}

/// The boards of `folder` that the same system did not have at the last [`note`].
pub(in crate::cli) fn added_since_note(data: &Data, folder: &Folder) -> Vec<HostName> {
    let noted: Option<SavedBoards> = json::read(&data.folder().join(FILE));
    match (noted, SavedBoards::of(data, folder)) {
        (Some(noted), Some(present)) if noted.system == present.system => {
            present.names.difference(&noted.names).map(|name| HostName::new(name)).collect()
        }
        _ => Vec::new(),
    }
}
