//! The sentences about missed and duplicated messages, for the notice line and for *Why?*.

use std::cmp::Reverse;
use std::time::Duration;

use twinboard_configuration::conf::node_switch::NodeSwitch;
use twinboard_configuration::system::{NodeName, System};
use twinboard_execution::run::story::states_text;
use twinboard_execution::verdict::account::{
    Account, Exception, Outcome, Reason, SubscriberAccount, Wait,
};
use twinboard_execution::verdict::journey::{Journey, Origin};
use twinboard_execution::world::Snapshot;
use twinboard_messaging::text::{brief, capitalized, counted, listed};

use super::names;

/// The line has room for this many sentences, and the header's details for this many.
pub(crate) const FEW: usize = 2;
const MAX_DETAILS: usize = 3;
/// One sentence names at most this many subscribers.
const MAX_SUBSCRIBERS: usize = 3;
/// A program publishes a change of a sensor within this time.
const REACTION_TIME: Duration = Duration::from_millis(500);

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
    let texts = by_cause(system, all, most, "A click on the header shows more.");
    if texts.is_empty() { None } else { Some(texts.join(" ")) }
}

/// The same for the header's details: the worst outcome first, and in it the largest count.
pub(crate) fn details(system: &System, account: &Account) -> Vec<String> {
    let mut all = account.exceptions(&Outcome::ALL);
    // Some message is nearly always in flight, which says nothing about a loss.
    if all.iter().any(|(_, it)| Outcome::WARNINGS.contains(&it.outcome())) {
        all.retain(|(_, it)| it.cause.reason != Reason::Wait(Wait::InFlight));
    }
    all.sort_by_key(|(_, it)| (it.is_voluntary(), it.outcome(), Reverse(it.messages)));
    by_cause(system, all, MAX_DETAILS, "The exported report shows more.")
}

/// Who and how many. A program with sensors gets no total, because that would include the messages of
/// each start, which nobody who clicks can count.
pub(crate) fn statement(
    system: &System,
    subscriber: &SubscriberAccount,
    exception: &Exception,
) -> String {
    let mut programs = system.programs();
    let has_sensors =
        programs.any(|(_, name, it)| subscriber.is_program(name) && !it.setup.sensors.is_empty());
    if has_sensors && exception.outcome() == Outcome::Missed {
        return format!("{} missed {}", subscriber.name, counted(exception.messages, "message"));
    }
    subscriber.statement(exception)
}

/// One sentence for each of the first `most` causes, and `more` if there are others.
fn by_cause(
    system: &System,
    mut all: Vec<(&SubscriberAccount, &Exception)>,
    most: usize,
    more: &str,
) -> Vec<String> {
    let mut texts = Vec::new();
    while texts.len() < most
        && let Some(&(_, first)) = all.first()
    {
        let alike = all.extract_if(.., |(_, other)| other.cause == first.cause);
        let statements: Vec<_> =
            alike.map(|(subscriber, exception)| statement(system, subscriber, exception)).collect();
        let sentence = format!("{}: {}.", listed(statements, MAX_SUBSCRIBERS), first.why());
        texts.push(capitalized(&names::unquoted(system, &sentence)));
    }
    if !all.is_empty() {
        texts.push(more.to_owned());
    }
    texts
}

/// The sentences about the newest miss: who has missed how many, the states in that message, and why.
pub(crate) fn missed_changes(snapshot: &Snapshot, account: &Account) -> Option<String> {
    let misses = account.exceptions(&[Outcome::Missed]);
    let (subscriber, miss) = misses.iter().max_by_key(|(_, miss)| miss.example)?;
    // The example of a cause stays, even if its retained copy arrives after all.
    let journeys = &snapshot.lab.journeys;
    let has_arrived = journeys
        .receipts(miss.example)
        .iter()
        .any(|it| it.subscriber == subscriber.id && it.live + it.retained > 0);
    let mut text = sentences(&snapshot.system, account, &[Outcome::Missed], 1)?;
    if let Some(journey) = journeys.get(miss.example).filter(|_| !has_arrived)
        && let Some(states) =
            change_in(snapshot, subscriber, &journey).or_else(|| states_text(&journey.payload))
    {
        let which = if miss.messages == 1 { "It" } else { "The last one" };
        text += &format!(" {which} said \"{}\".", brief(states));
    }
    if let Some(switch) = switch_text(snapshot, subscriber, miss) {
        text += &format!(" {switch}.");
    }
    Some(text)
}

/// The change of a sensor that has caused a message to a program: "sensor 1 OK". The payload has the
/// other sensors, too, and does not tell which one has changed.
fn change_in(
    snapshot: &Snapshot,
    subscriber: &SubscriberAccount,
    message: &Journey,
) -> Option<String> {
    let (_, viewer) = snapshot.programs().find(|(_, it)| subscriber.is_program(&it.name))?;
    let topic = viewer.setup.sensor_topics.iter().find(|it| it.topic == message.topic)?;
    let states = viewer.setup.states_in(topic, &message.payload)?;
    let mut changes = Vec::new();
    for (_, owner) in snapshot.programs() {
        for state in &states {
            let is_own = owner.state.own_sensors.iter().any(|own| own.name == state.name);
            let mut lane = snapshot.lab.history.sensor(&owner.name, &state.name).iter();
            if is_own && let Some(change) = lane.rfind(|change| change.at <= message.began) {
                changes.push((change.at, state));
            }
        }
    }
    changes.retain(|(at, _)| message.began < *at + REACTION_TIME);
    changes.sort_by_key(|(at, _)| *at);
    match changes[..] {
        // A start sets all sensors at once.
        [.., (before, _), (last, _)] if before == last => None,
        [.., (_, state)] => Some(format!("{} {}", state.name.title(), state.words())),
        [] => None,
    }
}

/// Names the switch that has caused a miss, if it is still off.
fn switch_text(
    snapshot: &Snapshot,
    subscriber: &SubscriberAccount,
    miss: &Exception,
) -> Option<String> {
    let (switch, words) = match miss.cause.switch()? {
        switch @ NodeSwitch::PersistentSession(_) => (switch, "\"Persistent session\" is off"),
        switch @ NodeSwitch::Qos(_) => (switch, "\"QoS\" is 0"),
        NodeSwitch::Retain(_) | NodeSwitch::Disk(_) => return None,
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
    })?;
    Some(format!("{words} on {}", names::part(&snapshot.system, owner.name.as_str())))
}
