//! The sentences about [lost states](super::lost_states), which the windows and the reports share.
//! If a switch explains a loss, they name it as the windows do.

use std::collections::BTreeSet;

use twinboard_messaging::program::sensor::list;
use twinboard_messaging::text::{capitalized, counted, visible};

use super::consistency::is_at_rest;
use super::lost_states::{LossReason, LostState, lost_states, source_without_retain};
use super::truth::{self, Tile};
use crate::world::Snapshot;

/// More sensors than these are counted, not named.
const MAX_NAMES: usize = 6;

/// What a report says about the states that are lost at its end, at their owners or on displays.
pub(crate) fn notes(snapshot: &Snapshot) -> Vec<String> {
    let all = sentences(snapshot, |part| format!("`{part}`"));
    all.iter().map(|note| note.trim_end_matches('.').to_owned()).collect()
}

/// A title and a reason for each group of losses. `name` gives the words for a program or a broker.
pub fn sentences(snapshot: &Snapshot, name: impl Fn(&str) -> String) -> Vec<String> {
    sentences_about(snapshot, lost_states(snapshot).iter().collect(), name)
}

/// The same for only some of the lost states.
pub fn sentences_about(
    snapshot: &Snapshot,
    mut rest: Vec<&LostState>,
    name: impl Fn(&str) -> String,
) -> Vec<String> {
    let mut texts = Vec::new();
    while !rest.is_empty() {
        let group = first_group(&rest);
        texts.push(format!("{}. {}", title(&group), reason(&group, &name)));
        rest.retain(|loss| !group.contains(loss));
    }
    if is_at_rest(snapshot) {
        let wrong = truth::tiles(snapshot).into_iter().filter(Tile::is_wrong);
        let sources = wrong.filter_map(|tile| source_without_retain(snapshot, &tile));
        let sources: BTreeSet<_> = sources.map(|program| name(program.name.as_str())).collect();
        texts.extend(sources.iter().map(|source| stale_display(source)));
    }
    texts
}

/// Why a display lacks the last state of `source`.
pub fn stale_display(source: &str) -> String {
    format!(
        "{source} publishes without the retain flag (\"Retain\" is off), so a display that \
         subscribes gets an old state, or none."
    )
}

/// The first loss, and all others that its reason explains.
pub fn first_group<'a>(losses: &[&'a LostState]) -> Vec<&'a LostState> {
    let Some(first) = losses.first() else { return Vec::new() };
    let has_same_reason = |loss: &LostState| match (&first.reason, &loss.reason) {
        (LossReason::NoPersistence(_), LossReason::NoPersistence(_))
        | (LossReason::DiskFull, LossReason::DiskFull) => true,
        (one, other) => one == other && loss.program == first.program,
    };
    losses.iter().copied().filter(|loss| has_same_reason(loss)).collect()
}

/// "Sensor 3 has lost its KO".
pub fn title(losses: &[&LostState]) -> String {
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

/// Says why these states were lost. `losses` must not be empty, and must have the same reason.
/// `name` gives the words for a program or a broker.
pub fn reason(losses: &[&LostState], name: impl Fn(&str) -> String) -> String {
    let program = name(losses[0].program.as_str());
    match &losses[0].reason {
        LossReason::NeverSent => {
            format!("{program} ended before it could send the change, and a program has no disk.")
        }
        LossReason::NotAcknowledged => format!(
            "{program} ended before its broker had acknowledged the change, and a program has no disk."
        ),
        LossReason::NotRetained => {
            format!(
                "{program} published without the retain flag (\"Retain\" was off), so its broker did not keep the last state."
            )
        }
        LossReason::NotRetainedByClient => format!(
            "Your client in the place of {program} published without the retain flag, so its broker did not keep the last state."
        ),
        LossReason::NoPersistence(board) => {
            if losses.iter().any(|loss| loss.reason != losses[0].reason) {
                let text = "The brokers had no persistence (\"Disk\" was off), so they forgot their retained \
                            messages when they ended.";
                return text.to_owned();
            }
            format!(
                "{} had no persistence (\"Disk\" was off), so it forgot its retained messages when it ended.",
                name(board.as_str())
            )
        }
        LossReason::DiskErased(board) => {
            format!("The disk of {} was erased.", name(board.as_str()))
        }
        LossReason::Deleted(topic) => format!(
            "The retained message on {} was deleted, so {program} could not restore from it.",
            visible(topic)
        ),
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
