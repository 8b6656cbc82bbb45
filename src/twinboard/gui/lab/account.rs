//! Shows the [account](twinboard_execution::verdict::account) in the notice line. When the user closes that
//! notice, the line and the header count from there. Cards and reports keep the whole run.

use std::cmp::Reverse;
use std::sync::Arc;
use std::time::Duration;

use twinboard_configuration::system::System;
use twinboard_execution::verdict::account::{Account, Outcome};
use twinboard_execution::world::Snapshot;
use twinboard_messaging::text::{capitalized, listed};

use super::notice::Notice;
use super::notice_line::Action;
use crate::gui::texts::event_text::Level;
use crate::gui::texts::names;

/// The line has room for so many sentences. A click on the header shows more.
pub(super) const FEW: usize = 2;
pub(super) const MANY: usize = 5;
/// One sentence names at most so many subscribers.
const MAX_SUBSCRIBERS: usize = 3;

/// What the user has dismissed.
#[derive(Debug, Default)]
pub(super) struct Dismissed {
    account: Arc<Account>,
    /// The start of the run to which that belongs, and the last entry at that time.
    start: Option<(u64, Duration)>,
    entry: u64,
    /// Bridges send retained messages at each connection, so that is told only until it is closed.
    pub knows_retained: bool,
}

impl Dismissed {
    pub(super) fn dismiss(&mut self, snapshot: &Snapshot) {
        self.account = Arc::clone(&snapshot.lab.account);
        self.start = snapshot.lab.history.start;
        self.entry = snapshot.entries.last_number();
    }

    /// The account without what is dismissed. A fresh start or a step back in time ends that.
    pub(super) fn rest(&mut self, snapshot: &Snapshot) -> Account {
        if self.start != snapshot.lab.history.start || snapshot.entries.last_number() < self.entry {
            self.account = Arc::default();
        }
        snapshot.lab.account.since(&self.account)
    }

    /// The notice about misses and duplicates.
    pub(super) fn warning(&mut self, snapshot: &Snapshot) -> Option<Notice> {
        let text = sentences(&snapshot.system, &self.rest(snapshot), &Outcome::WARNINGS, FEW)?;
        Some(Notice::new(Level::Warn, text).closable("Dismiss the count", Action::DismissAccount))
    }

    /// The notice about retained messages that a bridge has sent again.
    pub(super) fn retained_notice(&self, snapshot: &Snapshot) -> Option<Notice> {
        if self.knows_retained {
            return None;
        }
        let text =
            sentences(&snapshot.system, &snapshot.lab.account, &[Outcome::RetainedAgain], 1)?;
        Some(
            Notice::new(Level::Normal, text).closable("Close the note", Action::CloseRetainedAgain),
        )
    }
}

/// Who, how many and why, with one sentence for each of at most `most` causes. The newest warning
/// comes first. `None` if no message has one of these outcomes.
pub(super) fn sentences(
    system: &System,
    account: &Account,
    outcomes: &[Outcome],
    most: usize,
) -> Option<String> {
    let mut all = account.exceptions(outcomes);
    all.sort_by_key(|(_, it)| Reverse((Outcome::WARNINGS.contains(&it.outcome()), it.example)));
    let mut texts = Vec::new();
    while texts.len() < most
        && let Some(&(_, first)) = all.first()
    {
        let alike = all.extract_if(.., |(_, other)| other.cause == first.cause);
        let statements: Vec<_> =
            alike.map(|(subscriber, exception)| subscriber.statement(exception)).collect();
        let sentence = format!("{}: {}.", listed(statements, MAX_SUBSCRIBERS), first.why());
        texts.push(capitalized(&names::unquoted(system, &sentence)));
    }
    if !all.is_empty() {
        let place = if most < MANY { "A click on the header" } else { "The exported report" };
        texts.push(format!("{place} shows more."));
    }
    if texts.is_empty() { None } else { Some(texts.join(" ")) }
}
