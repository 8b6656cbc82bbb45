//! Tells the windows what their start has found, and follows their system from one data folder to
//! the next, at each *Save as*.

use std::collections::BTreeSet;
use std::fs;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};

use parking_lot::Mutex;
use time::{OffsetDateTime, UtcOffset};
use twinboard_configuration::conf::paths::name;
use twinboard_configuration::conf::{EngineOverride, builtin};
use twinboard_configuration::files::discover::Choices;
use twinboard_configuration::files::folder::{Folder, draft_time};
use twinboard_configuration::files::save::draft::Draft;
use twinboard_configuration::files::save::in_place::forget;
use twinboard_execution::world::live::data::Data;
use twinboard_messaging::os::ports;

use super::last_work::LastWork;
use super::owner::{Owner, Record};
use super::saved_files::SavedFiles;
use super::{DataRoot, unassigned};
use crate::cli::{open, recent};
use crate::gui::{Choice, DataKeeper, FoundDraft, Mode, NewData};

#[derive(Debug)]
pub(in crate::cli) struct Keeper {
    pub root: DataRoot,
    /// The data folder with which the windows have opened.
    pub first: Data,
    pub found_draft: Option<FoundDraft>,
    /// The options `--engine` of this start.
    pub engines: Vec<EngineOverride>,
    last_work: Option<LastWork>,
    present: Mutex<Data>,
    mode: Mode,
    offset: UtcOffset,
}

impl Keeper {
    pub(in crate::cli) fn new(root: DataRoot, data: Data, mode: Mode, offset: UtcOffset) -> Self {
        Self {
            root,
            first: data.clone(),
            found_draft: None,
            engines: Vec::new(),
            last_work: None,
            present: Mutex::new(data),
            mode,
            offset,
        }
    }

    /// A plain start, which names no scenario, offers the last work. So does the start of a new system
    /// or a link, if that work began with the same files. Any other system becomes the last work.
    pub(in crate::cli) fn follow_last_work(&mut self, opened: &Folder, is_plain: bool) {
        if !is_plain && Owner::of(opened).is_some() {
            return self.note_work();
        }
        let began_here = |work: &LastWork| {
            let path = work.scenario.as_ref();
            draft_time(path).is_some()
                && Draft::read(path).is_ok_and(|draft| draft.origin.has_files_of(opened))
        };
        self.last_work =
            self.root.last_work(&self.first).filter(|work| is_plain || began_here(work));
    }

    /// The engines with which a choice is opened. The last work gets its own again, and other unsaved
    /// work keeps the one that all boards have now.
    pub(in crate::cli) fn engines_for(&self, next: &Choice) -> Vec<EngineOverride> {
        if let Some(engine) = next.engine.clone() {
            return vec![EngineOverride { board: None, engine }];
        }
        if let Some(work) = self.last_work.as_ref().filter(|work| work.scenario == next.scenario) {
            return work.engines.clone();
        }
        if draft_time(next.scenario.as_ref()).is_none() {
            return Vec::new();
        }
        self.engines.iter().filter(|choice| choice.board.is_none()).cloned().collect()
    }

    fn now(&self) -> OffsetDateTime {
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
        let has_only_copy = first.has_state() && !(is_saved_elsewhere && present.has_state());
        if is_of_new_system(first)
            && !has_only_copy
            && first.drafts().is_empty()
            && first.archived_states().is_empty()
        {
            forget(first.folder());
        }
    }
}

fn is_of_new_system(data: &Data) -> bool {
    name(data.folder()).starts_with(builtin::EMPTY) && Record::read(data).is_none()
}

impl DataKeeper for Keeper {
    fn is_live(&self) -> bool {
        self.mode == Mode::Real
    }

    fn is_port_in_use(&self, address: SocketAddr) -> bool {
        self.is_live() && ports::is_in_use(address)
    }

    fn found_draft(&self) -> Option<&FoundDraft> {
        self.found_draft.as_ref()
    }

    fn last_work(&self) -> Option<&str> {
        Some(&self.last_work.as_ref()?.scenario)
    }

    fn last_work_reaches_out(&self, draft: &Draft) -> bool {
        self.last_work.as_ref().is_some_and(|work| super::drafts::reaches_out(draft, &work.engines))
    }

    fn note_work(&self) {
        self.root.note_work(&self.present.lock(), &self.engines);
    }

    fn end_offer_of_data(&self) {
        if self.is_live() {
            unassigned::end_offer(&self.first);
        }
    }

    fn new_draft(&self) -> PathBuf {
        self.present.lock().new_draft(self.now())
    }

    fn saved(&self, files: &Folder) {
        // Files that were saved in simulated time have not made the data.
        if self.is_live() {
            let data = self.present.lock();
            SavedFiles::note(&data, files);
            data.forget_added_boards();
        }
    }

    fn added_boards(&self) -> BTreeSet<String> {
        self.present.lock().added_boards()
    }

    fn options(&self) -> Vec<String> {
        let mut options = Vec::new();
        if self.root.is_by_name {
            options.extend(["--data".to_owned(), self.root.path.display().to_string()]);
        }
        options.extend(self.engines.iter().map(|choice| format!("--engine={choice}")));
        options
    }

    fn saved_as(&self, folder: &Path) -> Result<NewData, String> {
        recent::add(&self.root.path, folder);
        let owner = Owner::at(folder);
        let data = self.root.data_of(&owner);
        let mut present = self.present.lock();
        let is_other_folder = data.folder() != present.folder();
        let leaves_original = is_other_folder && !is_of_new_system(&present);
        if is_other_folder {
            // What is there belongs to an earlier folder.
            self.root.set_aside(&data, self.now()).map_err(|error| error.to_string())?;
        }
        if let Some(record) = Record::of(&owner) {
            record.write(&data);
        }
        self.root.note_work(&data, &self.engines);
        *present = data;
        Ok(NewData { folder: present.folder().to_owned(), leaves_original })
    }

    fn runs_elsewhere(&self, scenario: &str) -> bool {
        // The start of a system that cannot be read says why.
        let Ok(folder) = open::folder(scenario, &Choices::default()) else { return false };
        let of_owner = || Some(self.root.data_of(&Owner::of(&folder)?));
        let Some(data) = self.root.data_around_draft(&folder).or_else(of_owner) else {
            return false;
        };
        let runs_here = self.is_live() && data.folder() == self.present.lock().folder();
        !runs_here && data.is_in_use()
    }
}
