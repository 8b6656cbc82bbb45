//! The sentences about missed and duplicated messages, for the notice line and for *Why?*.

use std::cmp::Reverse;

use twinboard_configuration::conf::node_switch::NodeSwitch;
use twinboard_configuration::system::{NodeName, System};
use twinboard_execution::run::story::states_text;
use twinboard_execution::verdict::account::{Account, Miss, Outcome, Reason, Via};
use twinboard_execution::verdict::journey::Origin;
use twinboard_execution::world::Snapshot;
use twinboard_messaging::mqtt::QoS;
use twinboard_messaging::text::{brief, capitalized, listed};

use super::names;

/// The line has room for so many sentences. A click on the header shows more.
pub(crate) const FEW: usize = 2;
pub(crate) const MANY: usize = 5;
/// One sentence names at most so many subscribers.
const MAX_SUBSCRIBERS: usize = 3;

/// Who, how many and why, with one sentence for each of at most `most` causes. The newest warning
/// comes first. `None` if no message has one of these outcomes.
pub(crate) fn sentences(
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

/// The sentence about the newest miss. Further ones name the states in that message, and a switch
/// that has caused the miss and is still off.
pub(crate) fn missed_changes(snapshot: &Snapshot, account: &Account) -> Option<String> {
    let mut text = sentences(&snapshot.system, account, &[Outcome::Missed], 1)?;
    let misses = account.exceptions(&[Outcome::Missed]);
    let (subscriber, miss) = misses.iter().max_by_key(|(_, miss)| miss.example)?;
    // The example of a cause stays, even if its retained copy arrives after all.
    let journeys = &snapshot.lab.journeys;
    let has_arrived = journeys
        .receipts(miss.example)
        .iter()
        .any(|it| it.subscriber == subscriber.id && it.live + it.retained > 0);
    if !has_arrived
        && let Some(states) = journeys.get(miss.example).and_then(|it| states_text(&it.payload))
    {
        let which = if miss.messages == 1 { "That message" } else { "The last of them" };
        text += &format!(" {which} said \"{}\".", brief(states));
    }
    let (switch, words) = match miss.cause.reason {
        Reason::Miss(Miss::CleanSession) if miss.cause.via == Via::Subscriber => {
            (NodeSwitch::PersistentSession(false), "\"Persistent session\" is off")
        }
        Reason::Miss(Miss::Qos0Offline) => (NodeSwitch::Qos(QoS::AtMostOnce), "\"QoS\" is 0"),
        _ => return Some(text),
    };
    let is_publisher = |name: &NodeName| {
        let origin = snapshot.lab.journeys.origin(miss.example);
        matches!(origin, Some(Origin::Client(client)) if client.name() == name.as_str())
    };
    let mut nodes = snapshot.system.hosts.iter().flat_map(|host| &host.nodes);
    let owner = nodes.find(|node| {
        let is_involved = subscriber.is_program(&node.name)
            || (matches!(switch, NodeSwitch::Qos(_)) && is_publisher(&node.name));
        is_involved && NodeSwitch::all_of(node).contains(&switch)
    });
    Some(match owner {
        Some(node) => {
            format!("{text} {words} on {}.", names::part(&snapshot.system, node.name.as_str()))
        }
        None => text,
    })
}
