//! Remembers the boards that were added to a system since its files were last saved. Even one that
//! is removed again may have left messages and sessions at any broker, so the list is part of the state.

use std::collections::BTreeSet;
use std::fs;
use std::io::ErrorKind;
use std::path::PathBuf;

use twinboard_configuration::system::System;

use super::{Data, json};

impl Data {
    /// No board can have the name of this file.
    fn added_boards_file(&self) -> PathBuf {
        self.state().join(".added-boards.json")
    }

    pub fn added_boards(&self) -> BTreeSet<String> {
        json::read(&self.added_boards_file()).unwrap_or_default()
    }

    /// Notes the boards that only the `new` system has.
    pub(crate) fn note_added_boards(&self, old: &System, new: &System) {
        let added = new.hosts.iter().filter(|host| old.host_index(&host.name).is_err());
        let mut names: BTreeSet<_> = added.map(|host| host.name.to_string()).collect();
        if !names.is_empty() {
            names.extend(self.added_boards());
            json::write(&self.added_boards_file(), &names);
        }
    }

    pub fn forget_added_boards(&self) {
        if let Err(error) = fs::remove_file(self.added_boards_file())
            && error.kind() != ErrorKind::NotFound
        {
            tracing::warn!(%error, "the list of added boards cannot be removed");
        }
    }
}
