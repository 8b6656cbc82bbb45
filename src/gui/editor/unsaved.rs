//! Keeps the [draft](crate::files::save::draft) of the edited files up to date, and continues that
//! of an earlier start. Each start has a draft of its own, so ignoring an offer discards nothing.

use std::path::Path;

use super::files::{Files, Message};
use crate::conf::builtin;
use crate::conf::paths::is_conf;
use crate::files::folder::transaction::real;
use crate::files::save::draft::Draft;
use crate::gui::context::outbox::Outbox;
use crate::text::joined;

const CONTINUED: &str = "Continued the unsaved work";

impl Files {
    /// Has the texts written to the draft, or has the draft removed if nothing is unsaved.
    pub(super) fn keep_draft(&mut self) {
        let Some(path) = &self.source.draft else { return };
        if self.origin.has_files_of(&self.source.folder) {
            return self.draft_writer.put(path, None, self.source.disk);
        }
        let mut folder = self.source.folder.clone();
        let mut typed = std::mem::replace(&mut folder.files, self.running.clone());
        typed.retain(|name, text| self.running.get(name) != Some(text));
        let draft = Draft { folder, typed, origin: self.origin.clone() };
        self.draft_writer.put(path, Some(draft), self.source.disk);
    }

    /// Whether the draft at `path` is of this system.
    pub(crate) fn owns(&self, path: &Path, draft: &Draft) -> bool {
        let own_folder = self.source.draft.as_deref().and_then(Path::parent);
        if path.parent().map(real) != own_folder.map(real) {
            return false;
        }
        // With `--data`, folders with one name share their data folder.
        let has_same_path = match (draft.origin.path(), self.origin.path()) {
            (Some(its), Some(ours)) => real(its) == real(ours) || !its.exists(),
            (its, ours) => its == ours,
        };
        // The user may have opened another config file of the same folder.
        let mut confs = draft.origin.files.keys().filter(|name| is_conf(name.as_ref()));
        has_same_path
            && (draft.origin.originals.is_none()
                || confs.any(|name| self.origin.files.contains_key(name)))
    }

    /// Whether a draft has edits that the saved files lack.
    pub(crate) fn lacks_edits_of(&self, draft: &Draft) -> bool {
        !draft.applied_to(&self.origin).is_ok_and(|now| self.origin.has_files_of(&now.edited()))
    }

    /// Whether this start offers the draft of a new system or a link, which cannot be started again
    /// by a name. The same files do that, and for a new system, also the default one.
    pub(crate) fn stands_in_for(&self, draft: &Draft) -> bool {
        if !self.origin.may_be_built_in || draft.origin.path().is_some() {
            return false;
        }
        if draft.origin.name == builtin::EMPTY {
            return [builtin::EMPTY, builtin::NAMES[0]].contains(&self.origin.name.as_str());
        }
        draft.origin.may_be_built_in && draft.origin.files == self.origin.files
    }

    /// Applies a draft to the running system, as one change. What was only typed is typed again,
    /// and so is all of a draft that cannot run any more: the editor then shows its mistakes.
    pub(super) fn resume(&mut self, path: &Path, outbox: &Outbox) -> Result<(), String> {
        self.draft_writer.finish();
        let stored = Draft::read(path)?;
        let Draft { folder, typed, origin } = stored.applied_to(&self.origin)?;
        if self.owns(path, &stored) {
            self.source.draft = Some(path.to_owned());
        }
        self.origin = origin;
        let mut source = self.source.clone();
        source.folder.files = folder.files;
        source.folder.home = folder.home;
        let mut text = format!("{CONTINUED}.");
        if source.folder.files != self.running
            && let Ok(system) = source.system()
        {
            self.replace(CONTINUED, source, system, outbox);
            text = self.message.take().map_or(text, |message| message.text);
        } else {
            self.source = source;
        }
        self.source.folder.files.extend(typed);
        self.keep_draft();
        if self.is_edited() {
            text += " \"Files\" has text that is not applied.";
        }
        if !self.origin.conflicts.is_empty() {
            let names = joined(&self.origin.conflicts, "and");
            text += &format!(" It lacks later changes of {names} on the disk.");
        }
        self.message = Some(Message { text, suggestion: None });
        Ok(())
    }
}
