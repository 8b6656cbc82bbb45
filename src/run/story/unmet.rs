//! Says in one plain sentence, for a learner, why a condition does not hold.

use crate::cable::CableState;
use crate::conf::scenario::{Condition, Counts};
use crate::program::Shown;
use crate::system::NodeName;
use crate::text::counted;
use crate::trace::names;
use crate::world::Snapshot;
use crate::world::condition::unmet_in_titles;

/// None if the condition holds.
pub(super) fn sentence(condition: &Condition, snapshot: &Snapshot) -> Option<String> {
    let general = unmet_in_titles(condition, snapshot)?;
    let name = |id: &str| names::cable(&snapshot.system, id);
    let plain = match condition {
        Condition::Counted { program, counts } => snapshot
            .program(&NodeName::new(program))
            .and_then(|(_, view)| miscount(&view.state.shown, counts))
            .map(|what| format!("{} {what}", name(program))),
        Condition::Received { program, topic, payload } => Some(format!(
            "{} has not received {} on {topic}",
            name(program),
            message(payload.as_deref())
        )),
        Condition::NotReceived { program, topic, payload } => Some(format!(
            "{} has received {} on {topic}",
            name(program),
            message(payload.as_deref())
        )),
        Condition::Connected(bridge) => Some(format!("{} is not connected", name(bridge))),
        Condition::Disconnected(bridge) => {
            let cable = snapshot.cables.iter().find(|cable| cable.name.as_str() == bridge);
            let is_cut = cable.is_some_and(|cable| cable.state == CableState::Silent);
            is_cut.then(|| format!("{} has not noticed the cut", name(bridge)))
        }
        _ => None,
    };
    Some(plain.unwrap_or(general))
}

fn message(payload: Option<&str>) -> String {
    payload.map_or_else(|| "a message".to_owned(), |text| format!("\"{text}\""))
}

/// "has missed 10 messages"; none if a tally has too few of a fault that is expected.
fn miscount(shown: &Shown, wanted: &Counts) -> Option<String> {
    let number = |count| shown.number(count).unwrap_or_default();
    let has_too_many = |most: Option<u64>, count| most.is_some_and(|most| number(count) > most);
    if has_too_many(wanted.doubled, "doubled") {
        return Some(format!("has received {}", counted(number("doubled"), "duplicate")));
    }
    if has_too_many(wanted.missing, "missing") {
        return Some(format!("has missed {}", counted(number("missing"), "message")));
    }
    if has_too_many(wanted.out_of_order, "out of order") {
        return Some(format!(
            "has received {} out of order",
            counted(number("out of order"), "message")
        ));
    }
    match (number("received"), wanted.received?) {
        (received, wanted) if received >= wanted => None,
        (0, _) => Some("has received no message".to_owned()),
        (received, wanted) => Some(format!("has received only {received} of {wanted} messages")),
    }
}
