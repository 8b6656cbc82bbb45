//! Decides at a start whether a system's [draft](twinboard_configuration::files::save::draft) runs or is only offered.
//!
//! Data belongs to the files that made it: other files would forward or overwrite its retained
//! messages. So the draft that ran last runs again, and before any other files run, each draft gets
//! a copy of the state.

use std::path::{Path, PathBuf};

use time::OffsetDateTime;
use twinboard_configuration::conf::EngineOverride;
use twinboard_configuration::files::folder::Folder;
use twinboard_configuration::files::folder::transaction::real;
use twinboard_configuration::files::save::draft::{Draft, Status};
use twinboard_configuration::files::save::in_place::forget;
use twinboard_configuration::files::save::origin::Origin;
use twinboard_configuration::system::System;
use twinboard_execution::world::live::data::{Data, DataError};

use super::saved_files::SavedFiles;
use crate::gui::{FoundDraft, NotStarted};

/// A start of the saved files in real time.
pub(in crate::cli) struct Start<'a> {
    pub data: &'a Data,
    pub folder: &'a Folder,
    pub system: &'a System,
    pub saved_files: SavedFiles,
    pub engines: &'a [EngineOverride],
    pub host: &'a str,
    pub is_fresh: bool,
}

impl Start<'_> {
    /// The draft that runs or is offered, and its system if it runs.
    pub(in crate::cli) fn choose(&self) -> Option<(FoundDraft, Option<System>)> {
        let saved = Origin::of(self.folder);
        let mut drafts = own_drafts(self.data, &saved);
        let last = drafts.iter().rposition(|(path, draft)| ran_last(path, draft));
        let (path, stored) = match last {
            Some(index) => drafts.remove(index),
            None => newest(drafts, &saved)?,
        };
        if !stored.has_edits_for(&saved) {
            // Another program has made the same edits in the saved files.
            forget(&path);
            return None;
        }
        Some(match self.try_draft(&path, &stored, &saved) {
            Ok((draft, system)) => (FoundDraft { path, draft, not_started: None }, Some(system)),
            Err(why) => (FoundDraft { path, draft: stored, not_started: Some(why) }, None),
        })
    }

    /// The reasons are in the order in which they matter to somebody who may click *Continue*.
    fn try_draft(
        &self,
        path: &Path,
        stored: &Draft,
        saved: &Origin,
    ) -> Result<(Draft, System), NotStarted> {
        let draft = stored.applied_to(saved).map_err(NotStarted::CannotStart)?;
        let folder = draft.in_place_of(self.folder);
        let opened = folder.open_with(self.host, self.engines).map_err(|error| error.to_string());
        let system = opened.and_then(|opened| System::of_folder(&folder, opened));
        let system = system.map_err(NotStarted::CannotStart)?;
        if system.reaches_further_than(self.system) {
            return Err(NotStarted::ReachesOut);
        }
        // The digests decide if there are any: after *Save*, the Lab's copies of the user's config
        // files can differ from those that this start has made.
        let has_same_files = match self.saved_files {
            SavedFiles::Same => draft.origin.conflicts == stored.origin.conflicts,
            SavedFiles::Changed => false,
            SavedFiles::Unknown => stored.origin.files == saved.files,
        };
        if !has_same_files {
            return Err(NotStarted::FilesChanged);
        }
        if self.is_fresh || !ran_last(path, stored) {
            return Err(NotStarted::OtherFilesRun);
        }
        Ok((draft, system))
    }
}

/// The draft that a simulated run of the saved files offers.
pub(in crate::cli) fn offer_in_simulation(data: &Data, folder: &Folder) -> Option<FoundDraft> {
    let saved = Origin::of(folder);
    let (path, draft) = newest(own_drafts(data, &saved), &saved)?;
    Some(FoundDraft { path, draft, not_started: Some(NotStarted::OtherFilesRun) })
}

/// Gives the state to the draft `running`, or without one, to the saved files.
pub(in crate::cli) fn hand_over_state(
    data: &Data,
    running: Option<&Path>,
    now: OffsetDateTime,
) -> Result<(), DataError> {
    data.archive_states_of_removed_drafts(now)?;
    let (running, others): (Vec<_>, Vec<_>) =
        data.drafts().into_iter().partition(|draft| Some(real(draft)) == running.map(real));
    for draft in others.iter().filter(|draft| !Data::has_copy_for(draft)) {
        data.copy_state_for(draft, now)?;
    }
    running.iter().try_for_each(|draft| data.take_state_of(draft, now))
}

/// The draft that has made the present state. If none says so, the newest that may have done it.
pub(super) fn with_present_state(data: &Data) -> Option<PathBuf> {
    let without_copy = data.drafts().into_iter().filter(|path| !Data::has_copy_for(path));
    without_copy.max_by_key(|path| Draft::read(path).is_ok_and(|draft| ran_last(path, &draft)))
}

/// Whether a draft reaches further than the files with which it began. One that cannot run does not.
pub(super) fn reaches_out(draft: &Draft, engines: &[EngineOverride]) -> bool {
    let system = |folder: &Folder| {
        System::build(
            &folder.name,
            folder.open_with(twinboard_execution::run::spec::HOST, engines).ok()?,
        )
        .ok()
    };
    let before = draft.origin.folder().as_ref().and_then(system).unwrap_or_default();
    system(&draft.folder).is_some_and(|edited| edited.reaches_further_than(&before))
}

fn ran_last(path: &Path, draft: &Draft) -> bool {
    draft.status == Status::Live && !Data::has_copy_for(path)
}

/// The drafts of one system, the newest last.
fn own_drafts(data: &Data, saved: &Origin) -> Vec<(PathBuf, Draft)> {
    let mut own = Vec::new();
    for path in data.drafts() {
        match Draft::read(&path) {
            Ok(draft) if draft.is_of(saved) => own.push((path, draft)),
            Ok(_) => {}
            Err(error) => tracing::warn!(%error, "unsaved work cannot be read"),
        }
    }
    own
}

/// The newest draft that differs from the saved files, unless the user has put it away.
fn newest(drafts: Vec<(PathBuf, Draft)>, saved: &Origin) -> Option<(PathBuf, Draft)> {
    let newest = drafts.into_iter().rfind(|(_, draft)| draft.has_edits_for(saved));
    newest.filter(|(_, draft)| draft.status != Status::PutAway)
}
