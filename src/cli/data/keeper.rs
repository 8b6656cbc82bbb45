//! Follows the system of the open windows from one data folder to the next, at each *Save as*.

use std::fs;
use std::path::Path;

use parking_lot::Mutex;
use time::{OffsetDateTime, UtcOffset};

use super::DataRoot;
use super::owner::{Owner, Record};
use crate::cli::recent;
use crate::conf::paths::name;
use crate::conf::{EngineOverride, builtin};
use crate::files::save::in_place::forget;
use crate::gui::{DataKeeper, Mode, NewData};
use crate::world::live::data::Data;

#[derive(Debug)]
pub(in crate::cli) struct Keeper {
    pub root: DataRoot,
    /// The data folder with which the windows have opened.
    pub first: Data,
    present: Mutex<Data>,
    mode: Mode,
    offset: UtcOffset,
}

impl Keeper {
    pub(in crate::cli) fn new(root: DataRoot, data: Data, mode: Mode, offset: UtcOffset) -> Self {
        Self { root, first: data.clone(), present: Mutex::new(data), mode, offset }
    }

    pub(in crate::cli) fn now(&self) -> OffsetDateTime {
        OffsetDateTime::now_utc().to_offset(self.offset)
    }

    /// Tidies up, after the windows and the brokers have ended.
    pub(in crate::cli) fn finish(&self) {
        let Self { first, .. } = self;
        let present = self.present.lock();
        let is_saved_elsewhere = present.folder() != first.folder();
        // The windows write their settings to the file with which they have opened.
        if is_saved_elsewhere
            && first.settings_file().exists()
            && let Err(error) = fs::copy(first.settings_file(), present.settings_file())
        {
            tracing::warn!(%error, "the saved system has not got the settings of its windows");
        }
        // Each start of a new system makes a data folder, which goes unless it has more to keep.
        let is_of_new_system =
            name(first.folder()).starts_with(builtin::EMPTY) && Record::read(first).is_none();
        let has_only_copy = first.has_state() && !(is_saved_elsewhere && present.has_state());
        if is_of_new_system
            && !has_only_copy
            && first.drafts().is_empty()
            && first.archived_states().is_empty()
        {
            forget(first.folder());
        }
    }
}

impl DataKeeper for Keeper {
    fn options(&self, engines: &[EngineOverride]) -> Vec<String> {
        let mut options = Vec::new();
        if self.root.is_by_name {
            options.extend(["--data".to_owned(), self.root.path.display().to_string()]);
        }
        if self.mode == Mode::Real {
            options.extend(engines.iter().map(|choice| format!("--engine={choice}")));
        }
        options
    }

    fn saved_as(&self, folder: &Path) -> Result<NewData, String> {
        recent::add(&self.root.path, folder);
        let owner = Owner::at(folder);
        let data = self.root.data_of(&owner);
        let mut present = self.present.lock();
        if data.folder() != present.folder() {
            // What is there belongs to an earlier folder.
            self.root.set_aside(&data, self.now()).map_err(|error| error.to_string())?;
        }
        if let Some(path) = &owner.path {
            Record::of(path).write(&data);
        }
        *present = data;
        let folder = if self.mode == Mode::Real { Some(present.folder().to_owned()) } else { None };
        Ok(NewData { draft: present.new_draft(self.now()), folder })
    }
}
