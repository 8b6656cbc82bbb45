//! Lists the stored states that no system would open, so that the user can still restore them.

use std::path::Path;

use super::DataRoot;
use super::owner::{Owner, Record};
use crate::conf::paths::{name, parent};
use crate::files::folder::Folder;
use crate::system::System;
use crate::world::live::data::{Data, last_change};
use crate::world::stored_data::Unassigned;

impl DataRoot {
    /// The states and the archives of all systems that are gone or unknown. `own` is that which runs.
    pub(in crate::cli) fn unassigned(&self, own: &Data) -> Vec<Unassigned> {
        let mut found = Vec::new();
        for data in self.all().filter(|data| data.folder() != own.folder()) {
            let Some(label) = self.label_if_unassigned(&data) else { continue };
            if data.has_state() {
                found.push(Unassigned { label: label.clone(), state: data.state(), draft: None });
            }
            for state in data.archived_states() {
                found.push(Unassigned {
                    label: format!("{label}, {}", name(&state)),
                    state,
                    draft: None,
                });
            }
        }
        found
    }

    fn label_if_unassigned(&self, data: &Data) -> Option<String> {
        let name = name(data.folder());
        let is_set_aside = parent(data.folder()) == self.unassigned_folder();
        if is_built_in(name) {
            return None;
        }
        match Record::read(data) {
            Some(record) if is_set_aside => Some(format!("the earlier {}", record.path.display())),
            Some(record) if !record.path.exists() => Some(record.path.display().to_string()),
            // A new system is opened by its draft.
            None if data.drafts().is_empty() => Some(name.to_owned()),
            _ => None,
        }
    }

    /// The data of a vanished folder that has the same boards as `system`, which is at `path`. A
    /// folder that was moved to another disk, or restored from a backup, cannot be told from a copy.
    /// So this data is only offered.
    pub(in crate::cli) fn perhaps_moved(&self, system: &System, path: &Path) -> Option<Unassigned> {
        system.brokers().find(|(.., broker)| broker.uses_disk())?;
        let vanished = self.all().filter_map(|data| Some((Record::read(&data)?.path, data)));
        let fitting = vanished.filter(|(old, data)| {
            let mut boards =
                system.brokers().filter(|(_, host, broker)| broker.uses_disk() && !host.spare);
            (!old.exists() || old == path)
                && data.has_state()
                && !is_built_in(name(data.folder()))
                && boards.all(|(_, host, _)| parent(&data.store(&host.name)).exists())
        });
        let (old, data) = fitting.max_by_key(|(old, data)| {
            (old == path, name(old) == name(path), last_change(data.folder()))
        })?;
        let label = old.display().to_string();
        Some(Unassigned { label, state: data.state(), draft: data.drafts().pop() })
    }
}

fn is_built_in(name: &str) -> bool {
    Folder::builtin(name).is_some_and(|folder| Owner::of(&folder).is_some())
}
