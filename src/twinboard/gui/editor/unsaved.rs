//! Keeps the [draft](twinboard_configuration::files::save::draft) of the edited files up to date, puts it away at a
//! reset, and continues another one. In real time, the brokers' state goes with its draft.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use twinboard_configuration::files::folder::transaction::real;
use twinboard_configuration::files::save::draft::{Draft, Status};
use twinboard_execution::world::request::{NextState, StateSwap};
use twinboard_messaging::text::joined;

use super::files::{Files, Message};
use super::keeper::DataKeeper;
use crate::gui::context::outbox::Outbox;

const CONTINUED: &str = "Continued the unsaved work";

impl Files {
    /// Takes the keeper, and the draft with which it has started the system.
    #[cfg_attr(target_arch = "wasm32", expect(dead_code, reason = "a browser has no keeper"))]
    pub(super) fn set_keeper(&mut self, keeper: Arc<dyn DataKeeper>) {
        if let Some(found) = keeper.found_draft().filter(|found| found.not_started.is_none()) {
            self.source.draft = Some(found.path.clone());
            self.source.folder = found.draft.in_place_of(&self.source.folder);
            self.running.clone_from(&self.source.folder.files);
            self.source.folder.files.extend(found.draft.typed.clone());
            self.origin = found.draft.origin.clone();
            self.is_resumed = true;
        }
        self.keeper = Some(keeper);
        // A draft that was opened by its path may have been put away.
        if self.is_live() && self.source.draft.as_deref().is_some_and(Path::exists) {
            self.keep_draft();
        }
    }

    /// Whether brokers run on the system's data.
    pub(crate) fn is_live(&self) -> bool {
        self.keeper.as_ref().is_some_and(|keeper| keeper.is_live())
    }

    fn has_unsaved_work(&self) -> bool {
        self.is_edited() || !self.origin.has_files_of(&self.source.folder)
    }

    /// The present files as a draft.
    pub(crate) fn draft(&self) -> Draft {
        let mut folder = self.source.folder.clone();
        let mut typed = std::mem::replace(&mut folder.files, self.running.clone());
        typed.retain(|name, text| self.running.get(name) != Some(text));
        let status = if self.is_live() { Status::Live } else { Status::Offered };
        Draft { folder, typed, origin: self.origin.clone(), status }
    }

    /// Has the texts written to the draft, or has the draft removed if nothing is unsaved.
    pub(super) fn keep_draft(&mut self) {
        let Some(path) = &self.source.draft else { return };
        let draft = if self.has_unsaved_work() { Some(self.draft()) } else { None };
        self.draft_writer.put(path, draft, self.source.disk);
    }

    /// Has the draft removed after a save, which also writes the text that was only typed.
    pub(super) fn remove_draft(&mut self) {
        if let Some(path) = &self.source.draft {
            self.draft_writer.put(path, None, self.source.disk);
        }
    }

    /// Keeps the present files under *Open*, and begins a new draft. Returns the path of the old one.
    pub(super) fn put_draft_away(&mut self) -> Option<PathBuf> {
        let new = self.keeper.as_ref()?.new_draft();
        let old = self.source.draft.replace(new)?;
        let draft = Draft { status: Status::PutAway, ..self.draft() };
        self.draft_writer.put(&old, Some(draft), self.source.disk);
        Some(old)
    }

    /// Goes on in the draft at `path`, and returns how to get its state. The draft of another
    /// system stays as it is.
    pub(super) fn return_to_draft(&mut self, path: PathBuf) -> NextState {
        if !self.is_beside_own_draft(&path) {
            return NextState::CopyOfDraft(path);
        }
        if let Some(unused) = self.source.draft.replace(path.clone()) {
            self.draft_writer.put(&unused, None, self.source.disk);
        }
        NextState::OfDraft(path)
    }

    fn is_beside_own_draft(&self, path: &Path) -> bool {
        let own_folder = self.source.draft.as_deref().and_then(Path::parent);
        path.parent().map(real) == own_folder.map(real)
    }

    /// Whether the draft at `path` is of this system.
    pub(crate) fn owns(&self, path: &Path, draft: &Draft) -> bool {
        self.is_beside_own_draft(path) && draft.is_of(&self.origin)
    }

    /// Runs a draft in place of the present files, whose edits are put away. What was only typed is
    /// typed again. So is all of a draft that cannot run, and the editor shows its mistakes; that
    /// draft and its state then stay under *Open*.
    pub(super) fn resume(&mut self, path: &Path, outbox: &Outbox) -> Result<(), String> {
        if self.source.draft.as_deref().map(real) == Some(real(path)) {
            return Ok(());
        }
        self.draft_writer.finish();
        let draft = Draft::read(path)?.applied_to(&self.origin)?;
        let edited = draft.in_place_of(&self.source.folder);
        let mut source = self.source.clone();
        source.folder = edited.clone();
        let system = source.system();
        let can_run = system.is_ok();
        if !can_run {
            source.folder = self.draft().folder;
        }
        let system = system.or_else(|_| source.system())?;
        let copy_for = if self.has_unsaved_work() { self.put_draft_away() } else { None };
        let path = path.to_owned();
        let goes_on_in_it = can_run && draft.status.is_writable(self.is_live());
        let next =
            if goes_on_in_it { self.return_to_draft(path) } else { NextState::CopyOfDraft(path) };
        self.source.folder = source.folder;
        self.origin = draft.origin;
        self.run_without_history(&Arc::new(system), StateSwap { copy_for, next }, outbox);
        self.source.folder = edited;
        self.source.folder.files.extend(draft.typed);
        if self.is_live() {
            self.keep_draft();
        }
        let data = if self.is_live() { ", with its data" } else { "" };
        let text = format!("{CONTINUED}{data}.{}", self.remarks_on_draft());
        self.message = Some(Message::new(text));
        Ok(())
    }

    /// What the user must know about a draft that is back. Each sentence has a space before it.
    pub(crate) fn remarks_on_draft(&self) -> String {
        let mut text = String::new();
        if self.is_edited() {
            text += " \"Files\" has text that is not applied.";
        }
        if !self.origin.conflicts.is_empty() {
            let names = joined(&self.origin.conflicts, "and");
            text += &format!(" It lacks later changes of {names} on the disk.");
        }
        text
    }
}
