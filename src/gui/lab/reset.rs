//! *Reset*, and the undo of it and of all other changes.

use std::path::PathBuf;

use egui::Ui;

use super::demo::DemoAction;
use super::{Lab, Now};
use crate::gui::map::Grid;
use crate::system::Command;

/// What the undo of a reset needs.
#[derive(Debug)]
pub(super) struct BeforeReset {
    grid: Option<Grid>,
    /// The newest archived state at that time. The reset adds a newer one.
    archived: Option<PathBuf>,
    has_changed_files: bool,
    /// How many changes of the files could be undone after the reset. Later ones are undone first.
    depth: usize,
}

impl Lab {
    /// Returns the system to its original files, to an empty state, and to its first layout.
    pub(super) fn reset(&mut self, ui: &Ui, Now { snapshot, clock, outbox, .. }: Now<'_>) {
        // A simulated run is archived with its system. Real brokers must not keep anything from the old one.
        let is_simulated = snapshot.run_status.is_some();
        if is_simulated {
            outbox.send(Command::FreshStart);
        }
        let has_changed_files = match self.rules.reset(outbox) {
            Ok(has_changed) => has_changed,
            Err(why) => return self.command_failed(why),
        };
        if !is_simulated {
            outbox.send(Command::FreshStart);
        }
        self.before_reset = Some(BeforeReset {
            grid: self.map.custom_grid().cloned(),
            archived: snapshot.archived_states.first().cloned(),
            has_changed_files,
            depth: self.rules.undo_depth(),
        });
        self.map.rearrange(None);
        self.demos.act(DemoAction::End, clock);
        (self.map.selected, self.line.failure, self.line.closed) = (None, None, None);
        self.rules.take_message();
        self.line.confirm_change(
            ui,
            "Reset the system to its original files, state and layout.",
            true,
        );
    }

    fn is_reset_last(&self) -> bool {
        self.before_reset.as_ref().is_some_and(|before| before.depth == self.rules.undo_depth())
    }

    /// The last change that can be undone, or done again.
    pub(super) fn next_step(&self, is_undo: bool) -> Option<&str> {
        if is_undo && self.is_reset_last() { Some("Reset") } else { self.rules.next_step(is_undo) }
    }

    /// Undoes the last change of the system, or does it again.
    pub(super) fn step(&mut self, ui: &Ui, is_undo: bool, Now { snapshot, outbox, .. }: Now<'_>) {
        let undoes_reset = is_undo && self.is_reset_last();
        let before = self.before_reset.take_if(|_| undoes_reset);
        if before.as_ref().is_none_or(|before| before.has_changed_files) {
            self.line.failure = self.rules.step(is_undo, outbox).err();
        }
        let Some(BeforeReset { grid, archived, .. }) = before else { return };
        if let Some(aside) =
            snapshot.archived_states.first().filter(|new| Some(*new) != archived.as_ref())
        {
            outbox.send(Command::RestoreState { aside: aside.clone() });
        }
        self.map.rearrange(grid);
        self.rules.take_message();
        self.line.confirm(ui, "Undid the reset: your files, state and layout are back.");
    }
}
