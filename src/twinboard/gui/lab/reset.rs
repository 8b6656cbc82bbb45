//! Carries out the buttons *Reset*, *Undo* and *Redo*.
//!
//! The editor keeps the history of the files. A reset changes two more things: the layout of the
//! map, and the brokers' data, which a fresh start moves into an archive. So this file remembers
//! those two, and brings them back when the reset is undone. The exception is the data of an edited
//! system in real time, which the editor exchanges together with the files.

use std::path::PathBuf;
use std::time::Duration;

use egui::Ui;
use twinboard_configuration::system::Command;
use twinboard_configuration::system::run_control::RunControl;
use twinboard_execution::run::timeline::MAX_ARCHIVED;
use twinboard_execution::world::Snapshot;

use super::demo::DemoAction;
use super::{FrameContext, Lab};
use crate::gui::editor::{Files, Step};
use crate::gui::map::Grid;
use crate::gui::widgets::IN_BROWSER;

/// What the undo of a reset needs.
#[derive(Debug)]
pub(super) struct BeforeReset {
    /// Where the user had put the boards on the map; `None` for the automatic layout.
    grid: Option<Grid>,
    /// The archives at that time, newest first.
    older_archives: Vec<PathBuf>,
    /// The one that the reset has added, once a snapshot has shown it. After *Save as*, snapshots
    /// list those of the new folder.
    archive: Option<PathBuf>,
    has_changed_files: bool,
    /// How many changes of the files could be undone after the reset. Later ones are undone first.
    depth: usize,
    /// How many requests the windows had sent after the reset. While that number stays the same,
    /// the user has done nothing to the system.
    sent: u64,
}

impl Lab {
    /// Returns the system to its original files, to an empty state, and to its first layout.
    pub(super) fn reset(&mut self, ui: &Ui, frame: FrameContext<'_>) {
        // A second click must not replace what the first one has archived.
        let is_repeated = self.is_reset_last()
            && self.map.layout.custom_grid().is_none()
            && self.before_reset.as_ref().is_some_and(|before| before.sent == frame.outbox.sent());
        if is_repeated && frame.cx.run_status.is_none() {
            // Clients from outside may have published since.
            frame.outbox.send(Command::FreshStart);
            if let Some(before) = &mut self.before_reset {
                before.sent += 1;
            }
        } else if !is_repeated && let Err(why) = self.archive_and_reset(frame) {
            return self.command_failed(why);
        }
        self.map.layout.rearrange(None);
        self.demos.act(DemoAction::End, frame);
        self.map.selected = None;
        self.covers_map = false;
        self.forget_run();
        self.line.failure = None;
        self.editor.take_message();
        let mut text = "Reset the system to its original files, state and layout.".to_owned();
        let keeps_drafts = IN_BROWSER || self.editor.data_keeper().is_some();
        if keeps_drafts && self.before_reset.as_ref().is_some_and(|before| before.has_changed_files)
        {
            text += " Your edits are kept under \"Open\".";
        }
        if frame.cx.programs().any(|(_, program)| frame.cx.successor(&program.name).is_some()) {
            text += " Your client keeps running, so it may publish its old states again.";
        }
        self.line.confirm(ui, text);
    }

    /// Resets the files, orders a fresh start, and remembers what the undo needs.
    fn archive_and_reset(
        &mut self,
        FrameContext { cx, outbox, .. }: FrameContext<'_>,
    ) -> Result<(), String> {
        // The order matters. A simulated run is archived together with its system, so before the
        // files change. Real brokers are emptied afterwards, so that they keep nothing from the old
        // system.
        let is_simulated = cx.run_status.is_some();
        if is_simulated {
            outbox.send(Command::FreshStart);
            // Only at time 0 do the original files apply to the whole of the new run.
            outbox.send(Command::RunControl(RunControl::Pause));
            outbox.send(Command::RunControl(RunControl::Jump(Duration::ZERO)));
        }
        let has_changed_files = self.editor.reset(outbox);
        if is_simulated {
            // A fresh start always plays, also after a paused run.
            outbox.send(Command::RunControl(RunControl::Play));
        }
        let has_changed_files = has_changed_files?;
        if !is_simulated && !self.has_editor_changed_data(has_changed_files) {
            outbox.send(Command::FreshStart);
        }
        self.export.keep(cx, outbox);
        self.before_reset = Some(BeforeReset {
            grid: self.map.layout.custom_grid().cloned(),
            older_archives: cx.archived_states.clone(),
            archive: None,
            has_changed_files,
            depth: self.editor.files().map_or(0, Files::undo_depth),
            sent: outbox.sent(),
        });
        Ok(())
    }

    fn has_editor_changed_data(&self, has_changed_files: bool) -> bool {
        has_changed_files && self.editor.files().is_some_and(Files::is_live)
    }

    /// Finds the archive of the last reset: the oldest of those that were made since.
    pub(super) fn note_archive_of_reset(&mut self, snapshot: &Snapshot) {
        if let Some(BeforeReset { older_archives, archive: archive @ None, .. }) =
            &mut self.before_reset
        {
            let mut all = snapshot.archived_states.iter();
            *archive = all.rfind(|state| !older_archives.contains(state)).cloned();
        }
    }

    /// Gives up the undo of a reset whose archive the next fresh start would drop: a simulated run
    /// keeps only a few archives. Call this before that fresh start.
    pub(super) fn forget_old_reset(&mut self, snapshot: &Snapshot) {
        self.before_reset.take_if(|before| {
            let newer = snapshot
                .archived_states
                .iter()
                .filter(|state| !before.older_archives.contains(state));
            snapshot.run_status.is_some() && newer.count() >= MAX_ARCHIVED
        });
    }

    /// Whether a reset is the last thing that has changed the system.
    fn is_reset_last(&self) -> bool {
        let Some(before) = &self.before_reset else { return false };
        let files = self.editor.files();
        before.depth == files.map_or(0, Files::undo_depth) && !files.is_some_and(Files::is_edited)
    }

    /// The last change that can be undone, or done again.
    pub(super) fn next_step(&self, step: Step) -> Option<&str> {
        if step == Step::Undo && self.is_reset_last() {
            return Some("Reset");
        }
        self.editor.files()?.next_step(step)
    }

    /// Undoes the last change of the system, or does it again.
    pub(super) fn step(
        &mut self,
        ui: &Ui,
        step: Step,
        FrameContext { outbox, .. }: FrameContext<'_>,
    ) {
        let undoes_reset = step == Step::Undo && self.is_reset_last();
        let changes_files = match &self.before_reset {
            Some(before) if undoes_reset => before.has_changed_files,
            _ => true,
        };
        if changes_files {
            if let Err(why) = self.editor.step(step, outbox) {
                return self.command_failed(why);
            }
            self.line.failure = None;
        }
        if !undoes_reset {
            return;
        }
        let Some(BeforeReset { grid, archive, .. }) = self.before_reset.take() else { return };
        if let Some(aside) = archive
            && !self.has_editor_changed_data(changes_files)
        {
            outbox.send(Command::RestoreState { aside });
        }
        self.map.layout.rearrange(grid);
        self.editor.take_message();
        self.line.confirm(ui, "Undid the reset: your files, state and layout are back.");
    }
}
