//! Lists the stored states that no system would open, so that the user can still restore them.

use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use twinboard_configuration::conf::EngineOverride;
use twinboard_configuration::conf::paths::{name, parent};
use twinboard_configuration::files::save::draft::Draft;
use twinboard_configuration::system::System;
use twinboard_execution::world::live::data::{Data, json, last_change};
use twinboard_execution::world::stored_data::Unassigned;

use super::DataRoot;
use super::owner::{Record, is_built_in};

/// The file with the path of the vanished system whose data is offered.
const OFFER: &str = "offered-data.json";

impl DataRoot {
    /// The states and the archives of all systems that are gone or unknown. `own` is that which runs.
    pub(in crate::cli) fn unassigned(&self, own: &Data) -> Vec<Unassigned> {
        let mut found = Vec::new();
        for data in self.all().filter(|data| data.folder() != own.folder()) {
            let Some(label) = self.label_if_unassigned(&data) else { continue };
            if data.has_state() {
                found.push(Unassigned {
                    label: label.clone(),
                    state: data.state(),
                    draft: None,
                    reaches_out: false,
                });
            }
            for state in data.archived_states() {
                found.push(Unassigned {
                    label: format!("{label}, {}", name(&state)),
                    state,
                    draft: None,
                    reaches_out: false,
                });
            }
        }
        found
    }

    fn label_if_unassigned(&self, data: &Data) -> Option<String> {
        let name = name(data.folder());
        if is_built_in(name) {
            return None;
        }
        match Record::read(data).map(|record| record.system_path()) {
            Some(path) if self.is_set_aside(data) => {
                Some(format!("the earlier {}", path.display()))
            }
            Some(path) if !path.exists() => Some(path.display().to_string()),
            // A new system is opened by its draft.
            None if data.drafts().is_empty() => Some(name.to_owned()),
            _ => None,
        }
    }

    /// The data of a vanished folder that has the same boards as `system`, which is at `path` and has
    /// the data folder `own`. A move that the file system does not show cannot be told from a copy.
    /// So this data is only offered: from the first start until [`end_offer`].
    pub(in crate::cli) fn perhaps_moved(
        &self,
        system: &System,
        path: &Path,
        own: &Data,
        engines: &[EngineOverride],
    ) -> Option<Unassigned> {
        system.brokers().find(|(.., broker)| broker.uses_disk())?;
        let offer = own.folder().join(OFFER);
        let offered: Option<PathBuf> =
            if own.has_state() { Some(json::read(&offer)?) } else { None };
        let known = self.all().filter_map(|data| Some((Record::read(&data)?.system_path(), data)));
        let fitting = known.filter(|(old, data)| {
            let mut boards =
                system.brokers().filter(|(_, host, broker)| broker.uses_disk() && !host.spare);
            let has_vanished = !old.exists() || (self.is_set_aside(data) && old != path);
            has_vanished
                && offered.as_ref().is_none_or(|offered| offered == old)
                && data.has_state()
                && !is_built_in(name(data.folder()))
                && boards.all(|(_, host, _)| parent(&data.store(&host.name)).exists())
        });
        // After a parent was renamed, the end of the path is still the same.
        let (old, data) = fitting.max_by_key(|(old, data)| {
            let ends = old.iter().rev().zip(path.iter().rev());
            (ends.take_while(|(old, new)| old == new).count(), last_change(data.folder()))
        })?;
        json::write(&offer, &old);
        let draft = super::drafts::with_present_state(&data);
        let stored = draft.as_deref().and_then(|path| Draft::read(path).ok());
        let reaches_out =
            stored.as_ref().is_some_and(|draft| super::drafts::reaches_out(draft, engines));
        Some(Unassigned {
            label: old.display().to_string(),
            state: data.state(),
            draft,
            reaches_out,
        })
    }
}

/// Notes that the user has answered the offer of [`DataRoot::perhaps_moved`], if there was one.
pub(super) fn end_offer(own: &Data) {
    if let Err(error) = std::fs::remove_file(own.folder().join(OFFER))
        && error.kind() != ErrorKind::NotFound
    {
        tracing::warn!(%error, "the next start offers the data again");
    }
}
