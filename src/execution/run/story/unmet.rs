//! Tells a learner in one plain sentence why the goal of an exercise is not reached, such as "Anna
//! has missed 10 messages". A condition without a wording of its own here gets the general one from
//! `world::condition`.

use twinboard_configuration::conf::scenario::{Condition, Counts};
use twinboard_configuration::system::NodeName;
use twinboard_messaging::cable::CableState;
use twinboard_messaging::program::Shown;
use twinboard_messaging::program::state::{DOUBLED, MISSING, OUT_OF_ORDER, RECEIVED};
use twinboard_messaging::text::counted;

use crate::trace::names;
use crate::world::Snapshot;
use crate::world::condition::unmet_in_titles;

/// Why a condition does not hold. None if it holds.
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
            if is_cut { Some(format!("{} has not noticed the cut", name(bridge))) } else { None }
        }
        _ => None,
    };
    Some(plain.unwrap_or(general))
}

fn message(payload: Option<&str>) -> String {
    payload.map_or_else(|| "a message".to_owned(), |text| format!("\"{text}\""))
}

/// How the counts of a test subscriber miss the wanted ones: "has missed 10 messages". None if it
/// only has too few of a fault that is expected.
fn miscount(shown: &Shown, wanted: &Counts) -> Option<String> {
    let number = |count| shown.number(count).unwrap_or_default();
    let has_too_many = |most: Option<u64>, count| most.is_some_and(|most| number(count) > most);
    if has_too_many(wanted.doubled, DOUBLED) {
        return Some(format!("has received {}", counted(number(DOUBLED), "duplicate")));
    }
    if has_too_many(wanted.missing, MISSING) {
        return Some(format!("has missed {}", counted(number(MISSING), "message")));
    }
    if has_too_many(wanted.out_of_order, OUT_OF_ORDER) {
        return Some(format!(
            "has received {} out of order",
            counted(number(OUT_OF_ORDER), "message")
        ));
    }
    match (number(RECEIVED), wanted.received?) {
        (received, wanted) if received >= wanted => None,
        (0, _) => Some("has received no message".to_owned()),
        (received, wanted) => Some(format!("has received only {received} of {wanted} messages")),
    }
}
