//! Shows the [account](twinboard_execution::verdict::account) in the notice line. When the user closes that
//! notice or changes a switch, the window counts from there. Reports keep the whole run.

use std::sync::Arc;
use std::time::Duration;

use twinboard_execution::verdict::account::{Account, Outcome};
use twinboard_execution::world::Snapshot;

use super::notice::Notice;
use super::notice_line::Action;
use crate::gui::texts::account_text::{FEW, sentences};
use crate::gui::texts::event_text::Level;

/// What the user has dismissed.
#[derive(Debug, Default)]
pub(super) struct Dismissed {
    account: Arc<Account>,
    /// The start of the run to which that belongs, and the last entry at that time.
    start: Option<(u64, Duration)>,
    entry: u64,
    /// Bridges send retained messages at each connection, so that is told only until it is closed.
    pub knows_retained: bool,
    /// How many such copies have come.
    retained_copies: u64,
    /// How many commands were done when that count changed.
    commands_at_last_copy: u64,
}

impl Dismissed {
    pub(super) fn dismiss(&mut self, snapshot: &Snapshot) {
        self.account = Arc::clone(&snapshot.lab.account);
        self.start = snapshot.lab.history.start;
        self.entry = snapshot.entries.last_number();
    }

    /// The user has closed a notice that names the misses, but no duplicate.
    pub(super) fn dismiss_misses(&mut self, snapshot: &Snapshot) {
        let rest = self.rest(snapshot);
        if rest.exceptions(&Outcome::WARNINGS).iter().all(|(_, it)| it.outcome() == Outcome::Missed)
        {
            self.dismiss(snapshot);
        }
    }

    /// The account without what is dismissed. A fresh start or a step back in time ends that.
    pub(super) fn rest(&mut self, snapshot: &Snapshot) -> Account {
        if self.start != snapshot.lab.history.start || snapshot.entries.last_number() < self.entry {
            self.account = Arc::default();
        }
        snapshot.lab.account.since(&self.account)
    }

    /// Whether a built-in program with sensors has a miss that is not dismissed.
    pub(super) fn has_miss_of_display(&mut self, snapshot: &Snapshot) -> bool {
        self.rest(snapshot).exceptions(&[Outcome::Missed]).iter().any(|(subscriber, _)| {
            snapshot.programs().any(|(_, program)| {
                subscriber.is_program(&program.name)
                    && program.setup.is_built_in()
                    && !program.setup.sensors.is_empty()
            })
        })
    }

    /// The notice about misses and duplicates.
    pub(super) fn warning(&mut self, snapshot: &Snapshot) -> Option<Notice> {
        let text =
            sentences(&snapshot.system, &self.rest(snapshot).warnings(), &Outcome::WARNINGS, FEW)?;
        Some(Notice::new(Level::Warn, text).closable("Dismiss the count", Action::DismissAccount))
    }

    /// The notice about retained messages that a bridge has sent again since the last command, edit
    /// or click. Call it in each frame.
    pub(super) fn retained_notice(&mut self, snapshot: &Snapshot) -> Option<Notice> {
        let again = snapshot.lab.account.exceptions(&[Outcome::RetainedAgain]);
        let copies = again.iter().map(|(_, it)| it.retained_copies).sum();
        if copies != self.retained_copies {
            self.retained_copies = copies;
            self.commands_at_last_copy = snapshot.commands_done;
        }
        if self.knows_retained || snapshot.commands_done != self.commands_at_last_copy {
            return None;
        }
        let text =
            sentences(&snapshot.system, &snapshot.lab.account, &[Outcome::RetainedAgain], 1)?;
        Some(
            Notice::new(Level::Normal, text).closable("Close the note", Action::CloseRetainedAgain),
        )
    }
}
