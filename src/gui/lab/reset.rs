//! *Reset*, and the undo of it and of all other changes.

use std::path::PathBuf;

use egui::Ui;

use super::demo::DemoAction;
use super::{Lab, Now};
use crate::gui::map::Grid;
use crate::run::timeline::MAX_ARCHIVED;
use crate::system::Command;
use crate::world::Snapshot;

/// What the undo of a reset needs.
#[derive(Debug)]
pub(super) struct BeforeReset {
    grid: Option<Grid>,
    /// The newest archived state at that time. The reset adds a newer one.
    archived: Option<PathBuf>,
    has_changed_files: bool,
    /// How many changes of the files could be undone after the reset. Later ones are undone first.
    depth: usize,
    /// How many commands were sent then.
    sent: u64,
}

impl Lab {
    /// Returns the system to its original files, to an empty state, and to its first layout.
    pub(super) fn reset(&mut self, ui: &Ui, now: Now<'_>) {
        // A second click must not replace what the first one has archived.
        let is_repeated = self.is_reset_last()
            && self.map.custom_grid().is_none()
            && self.before_reset.as_ref().is_some_and(|before| before.sent == now.outbox.sent());
        if is_repeated && now.cx.run_status.is_none() {
            // Clients from outside may have published since.
            now.outbox.send(Command::FreshStart);
            self.before_reset.iter_mut().for_each(|before| before.sent += 1);
        } else if !is_repeated && let Err(why) = self.archive_and_reset(now) {
            return self.command_failed(why);
        }
        self.map.rearrange(None);
        self.demos.act(DemoAction::End, now);
        (self.map.selected, self.line.failure, self.line.closed) = (None, None, None);
        self.rules.take_message();
        self.line.confirm(ui, "Reset the system to its original files, state and layout.");
    }

    fn archive_and_reset(&mut self, Now { cx, outbox, .. }: Now<'_>) -> Result<(), String> {
        // A simulated run is archived with its system. Real brokers must not keep anything from the old one.
        let is_simulated = cx.run_status.is_some();
        if is_simulated {
            outbox.send(Command::FreshStart);
        }
        let has_changed_files = self.rules.reset(outbox)?;
        if !is_simulated {
            outbox.send(Command::FreshStart);
        }
        self.export.keep(cx, outbox);
        self.before_reset = Some(BeforeReset {
            grid: self.map.custom_grid().cloned(),
            archived: cx.archived_states.first().cloned(),
            has_changed_files,
            depth: self.rules.undo_depth(),
            sent: outbox.sent(),
        });
        Ok(())
    }

    /// Call this before another fresh start. A simulated run keeps only a few archives, and the undo needs its own.
    pub(super) fn forget_old_reset(&mut self, snapshot: &Snapshot) {
        self.before_reset.take_if(|before| {
            let newer = snapshot
                .archived_states
                .iter()
                .take_while(|own| Some(*own) != before.archived.as_ref());
            snapshot.run_status.is_some() && newer.count() >= MAX_ARCHIVED
        });
    }

    fn is_reset_last(&self) -> bool {
        let depth = self.before_reset.as_ref().map(|before| before.depth);
        depth == Some(self.rules.undo_depth()) && !self.rules.is_edited()
    }

    /// The last change that can be undone, or done again.
    pub(super) fn next_step(&self, is_undo: bool) -> Option<&str> {
        if is_undo && self.is_reset_last() { Some("Reset") } else { self.rules.next_step(is_undo) }
    }

    /// Undoes the last change of the system, or does it again.
    pub(super) fn step(&mut self, ui: &Ui, is_undo: bool, Now { cx, outbox, .. }: Now<'_>) {
        let reset = self.before_reset.as_ref().filter(|_| is_undo && self.is_reset_last());
        let undoes_reset = reset.is_some();
        if reset.is_none_or(|before| before.has_changed_files) {
            if let Err(why) = self.rules.step(is_undo, outbox) {
                return self.command_failed(why);
            }
            self.line.failure = None;
        }
        let Some(BeforeReset { grid, archived, .. }) = self.before_reset.take_if(|_| undoes_reset)
        else {
            return;
        };
        let newer = cx.archived_states.iter().take_while(|own| Some(*own) != archived.as_ref());
        if let Some(aside) = newer.last() {
            outbox.send(Command::RestoreState { aside: aside.clone() });
        }
        self.map.rearrange(grid);
        self.rules.take_message();
        self.line.confirm(ui, "Undid the reset: your files, state and layout are back.");
    }
}
