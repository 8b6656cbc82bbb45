//! Lets a new board start empty if a removed board had its name. A board's state is found by that
//! name, and stays in place at a removal, so that *Undo* finds it.

use std::path::{Path, PathBuf};

use time::OffsetDateTime;
use twinboard_configuration::system::name::HostName;

use super::{Data, DataError, folder_name, free_name, move_folder};

impl Data {
    /// Moves what is stored under the name of a new board to an archive of its own. Returns that
    /// archive, if there was anything.
    ///
    /// # Errors
    /// If the folder cannot be moved.
    pub fn archive_namesake(
        &self,
        board: &HostName,
        now: OffsetDateTime,
    ) -> Result<Option<PathBuf>, DataError> {
        if !self.board(board).exists() {
            return Ok(None);
        }
        let name = folder_name(board.as_str());
        let archive = free_name(&self.folder.join("aside"), "", &format!(", only {name}"), now);
        move_folder(&self.board(board), &archive.join(name))?;
        Ok(Some(archive))
    }

    /// Exchanges the state of a board that does not run with that in the `archive` of its namesake.
    /// Does nothing if the user has restored that archive.
    pub(crate) fn swap_with_namesake(
        &self,
        board: &HostName,
        archive: &Path,
    ) -> Result<(), DataError> {
        if !archive.exists() {
            return Ok(());
        }
        let present = self.board(board);
        let archived = archive.join(folder_name(board.as_str()));
        let between = archive.join(".swapping");
        for (from, to) in [(&present, &between), (&archived, &present), (&between, &archived)] {
            if from.exists() {
                move_folder(from, to)?;
            }
        }
        Ok(())
    }
}
