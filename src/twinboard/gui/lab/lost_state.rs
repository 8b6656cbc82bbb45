//! Finds the words that tell which sensors have lost their state in a restart, and why: a notice,
//! and a title for the header. A program has no disk, so it must get its states back from a broker.

use std::collections::BTreeSet;
use std::time::Duration;

use twinboard_configuration::system::{NodeName, System};
use twinboard_execution::world::reading::lost_states::{LossReason, LostState};
use twinboard_messaging::program::SensorName;
use twinboard_messaging::program::sensor::list;
use twinboard_messaging::text::{capitalized, counted, visible};

use super::notice::Notice;
use super::notice_line::Action;
use crate::gui::context::view::ViewContext;
use crate::gui::texts::event_text::Level;
use crate::gui::texts::names;

/// More sensors than these are counted, not named.
const MAX_NAMES: usize = 6;

/// The losses whose notice the user has closed: each with its program, its sensor, and since when it had the lost state.
#[derive(Debug, Default)]
pub(super) struct KnownLosses(BTreeSet<(NodeName, SensorName, Option<Duration>)>);

impl KnownLosses {
    /// The losses that the user has not closed.
    pub(super) fn undismissed<'a>(&mut self, cx: &'a ViewContext) -> Vec<&'a LostState> {
        let all = cx.lost_states();
        self.0.retain(|known| all.iter().any(|loss| key(loss) == *known));
        all.iter().filter(|loss| !self.0.contains(&key(loss))).collect()
    }

    /// Closes the losses that the line shows now.
    pub(super) fn close_shown(&mut self, cx: &ViewContext) {
        let shown = first_group(&self.undismissed(cx));
        self.0.extend(shown.into_iter().map(key));
    }
}

fn key(loss: &LostState) -> (NodeName, SensorName, Option<Duration>) {
    (loss.program.clone(), loss.sensor.clone(), loss.since)
}

/// The first loss, and all others that its reason explains.
fn first_group<'a>(losses: &[&'a LostState]) -> Vec<&'a LostState> {
    let Some(first) = losses.first() else { return Vec::new() };
    let has_same_reason = |loss: &LostState| match (&first.reason, &loss.reason) {
        (LossReason::NoPersistence(_), LossReason::NoPersistence(_))
        | (LossReason::DiskFull, LossReason::DiskFull) => true,
        (one, other) => one == other && loss.program == first.program,
    };
    losses.iter().copied().filter(|loss| has_same_reason(loss)).collect()
}

/// "Sensor 3 has lost its KO".
pub(super) fn title(losses: &[&LostState]) -> String {
    let names: BTreeSet<_> = losses.iter().map(|loss| &loss.sensor).collect();
    let text = match losses {
        [loss] if ["OK", "KO"].contains(&loss.was.as_str()) => {
            format!("{} has lost its {}", loss.sensor.title(), loss.was)
        }
        [loss] => format!("{} has lost its value {}", loss.sensor.title(), loss.was),
        _ if names.len() == losses.len() && names.len() <= MAX_NAMES => {
            format!("{} have lost their states", list(names))
        }
        _ => format!("{} have lost their states", counted(losses.len(), "sensor")),
    };
    visible(capitalized(&text))
}

/// The notice about the first loss and all with the same reason; `None` without losses.
pub(super) fn notice(system: &System, losses: &[&LostState]) -> Option<Notice> {
    if losses.is_empty() {
        return None;
    }
    let losses = first_group(losses);
    let notice = Notice::new(Level::Warn, reason(system, &losses));
    let notice = notice.titled(format!("{}.", title(&losses)));
    Some(notice.closable("Close the note about lost states", Action::CloseLosses))
}

/// Says why these states were lost. `losses` must not be empty, and must have the same reason.
fn reason(system: &System, losses: &[&LostState]) -> String {
    let program = names::part(system, losses[0].program.as_str());
    match &losses[0].reason {
        LossReason::NeverSent => {
            format!("{program} ended before it could send the change, and a program has no disk.")
        }
        LossReason::NotAcknowledged => format!(
            "{program} ended before its broker had acknowledged the change, and a program has no disk."
        ),
        LossReason::NotRetained => {
            format!(
                "{program} publishes without the retain flag, so its broker kept nothing for its restart."
            )
        }
        LossReason::NoPersistence(board) => {
            if losses.iter().any(|loss| loss.reason != losses[0].reason) {
                let text = "The brokers have no persistence, so they forgot their retained \
                            messages when they ended.";
                return text.to_owned();
            }
            format!(
                "{} has no persistence, so it forgot its retained messages when it ended.",
                names::part(system, board.as_str())
            )
        }
        LossReason::DiskFull => {
            "The disk with the data folder was full, so the broker could not save the change."
                .to_owned()
        }
        LossReason::NothingRestored => {
            format!("{program} restored no state after its start, so it uses its default.")
        }
        LossReason::ReplacedByMosquitto => format!(
            "Mosquitto's bridge sends old retained messages again when it connects, and {program} has restored from one."
        ),
        LossReason::OtherMessage => {
            format!("{program} has restored from a message that had another state.")
        }
    }
}
