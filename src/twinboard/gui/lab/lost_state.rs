//! The notices about states that sensors have lost in a restart, and about a deleted or replaced state
//! that is back. It remembers which losses the user has closed.

use std::collections::BTreeSet;
use std::time::Duration;

use twinboard_configuration::system::{NodeName, System};
use twinboard_execution::world::Snapshot;
use twinboard_execution::world::reading::loss_text::{first_group, reason, title};
use twinboard_execution::world::reading::lost_states::{LostState, lost_states};
use twinboard_messaging::program::SensorName;
use twinboard_messaging::text::visible;

use super::notice::Notice;
use super::notice_line::Action;
use crate::gui::context::view::ViewContext;
use crate::gui::texts::event_text::Level;
use crate::gui::texts::names;

#[derive(Debug, Default)]
pub(super) struct KnownLosses {
    closed: BTreeSet<LossKey>,
}

/// A loss's program, its sensor, and since when that had the lost state.
type LossKey = (NodeName, SensorName, Option<Duration>);

impl KnownLosses {
    /// The losses that the user has not closed.
    pub(super) fn undismissed<'a>(&mut self, cx: &'a ViewContext) -> Vec<&'a LostState> {
        let all = cx.lost_states();
        self.closed.retain(|known| all.iter().any(|loss| key(loss) == *known));
        all.iter().filter(|loss| !self.closed.contains(&key(loss))).collect()
    }

    pub(super) fn close_all(&mut self, snapshot: &Snapshot) {
        self.closed.extend(lost_states(snapshot).iter().map(key));
    }

    /// Closes the losses that the line shows now.
    pub(super) fn close_shown(&mut self, cx: &ViewContext) {
        let shown = first_group(&self.undismissed(cx));
        self.closed.extend(shown.into_iter().map(key));
    }
}

fn key(loss: &LostState) -> LossKey {
    (loss.program.clone(), loss.sensor.clone(), loss.since)
}

/// Explains for a while why a program's message is back that the user has just deleted or replaced.
pub(super) fn republished(cx: &ViewContext) -> Option<Notice> {
    const SHOWN_FOR: Duration = Duration::from_secs(20);
    let history = &cx.lab.history;
    if let Some(replacement) = history.retention.last_replacement()
        && cx.now < replacement.at + SHOWN_FOR
        && history.last_command.as_ref().is_none_or(|command| command.at < replacement.at)
    {
        let name = names::part(&cx.system, replacement.program.as_str());
        let topic = visible(replacement.topic);
        let text = "It restores its states from that topic, so it has published its own again. Stop that program first.";
        let title = format!("{name} has replaced another client's message on {topic}.");
        return Some(Notice::new(Level::Normal, text).titled(title));
    }
    let deletion = history.retention.deletions().into_iter().find(|deletion| {
        deletion.republished_at.is_some_and(|at| cx.now < at + SHOWN_FOR)
            && history.last_command.as_ref().is_none_or(|command| command.at < deletion.at)
    })?;
    let text = format!(
        "{} has published it again, because it restores its states from it. Stop that program first.",
        names::part(&cx.system, deletion.program.as_str())
    );
    let title = format!("The deleted message on {} is back.", visible(deletion.topic));
    Some(Notice::new(Level::Normal, text).titled(title))
}

/// The notice about the first loss and all with the same reason; `None` without losses.
pub(super) fn notice(system: &System, losses: &[&LostState]) -> Option<Notice> {
    if losses.is_empty() {
        return None;
    }
    let losses = first_group(losses);
    let notice = Notice::new(Level::Warn, reason(&losses, |part| names::part(system, part)));
    let notice = notice.titled(format!("{}.", title(&losses)));
    Some(notice.closable("Close the note about lost states", Action::CloseLosses))
}
