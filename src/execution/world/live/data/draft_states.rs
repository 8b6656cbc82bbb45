//! Keeps a copy of the state for each draft that does not run, and brings it back. A draft without
//! a copy has the present state of its data folder.

use std::path::{Path, PathBuf};

use time::OffsetDateTime;
use twinboard_configuration::conf::paths::{name, parent};

use super::{Data, DataError, move_folder, subfolders};

const COPIES: &str = "unsaved-states";

impl Data {
    /// The data folder in which a draft is kept.
    pub fn around(draft: &Path) -> Self {
        Self::at(parent(parent(draft)).to_owned())
    }

    /// The folder for a draft's copy of the state.
    pub(crate) fn copy_for(draft: &Path) -> PathBuf {
        Self::around(draft).folder.join(COPIES).join(name(draft))
    }

    pub fn has_copy_for(draft: &Path) -> bool {
        Self::copy_for(draft).is_dir()
    }

    /// Gives a draft a copy of the state, which no broker may use now. An older copy is archived.
    pub fn copy_state_for(&self, draft: &Path, now: OffsetDateTime) -> Result<(), DataError> {
        let copy = self.complete_copy(&self.state())?;
        if Self::has_copy_for(draft) {
            self.add_archive(&Self::copy_for(draft), now)?;
        }
        move_folder(&copy, &Self::copy_for(draft))
    }

    /// Gives a draft a copy of a state that is about to be replaced. If the copy fails, as on a full
    /// disk, the draft gets the state itself.
    pub(crate) fn leave_state_to(
        &self,
        draft: &Path,
        now: OffsetDateTime,
    ) -> Result<(), DataError> {
        self.copy_state_for(draft, now).or_else(|error| {
            tracing::warn!(%error, "only the unsaved work keeps the old state");
            move_folder(&self.state(), &Self::copy_for(draft))
        })
    }

    /// Makes the copy of a draft the state, and archives the present one.
    pub fn take_state_of(&self, draft: &Path, now: OffsetDateTime) -> Result<(), DataError> {
        if Self::has_copy_for(draft) {
            self.restore_state(&Self::copy_for(draft), now)
        } else {
            Ok(())
        }
    }

    /// The same for a draft that keeps its state. It may be of another system.
    pub(crate) fn copy_state_of(&self, draft: &Path, now: OffsetDateTime) -> Result<(), DataError> {
        let its_data = Self::around(draft);
        if Self::has_copy_for(draft) {
            self.copy_state_from(&Self::copy_for(draft), now)
        } else if its_data.folder == self.folder {
            Ok(())
        } else {
            self.restore_or_copy(&its_data.state(), now)
        }
    }

    /// Archives the copies whose drafts were discarded or saved.
    pub fn archive_states_of_removed_drafts(&self, now: OffsetDateTime) -> Result<(), DataError> {
        let needed: Vec<_> = self.drafts().iter().map(|draft| Self::copy_for(draft)).collect();
        for copy in subfolders(&self.folder.join(COPIES)) {
            if !needed.contains(&copy) {
                self.add_archive(&copy, now)?;
            }
        }
        Ok(())
    }
}
