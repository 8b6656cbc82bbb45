//! What the windows and the reports add to the [account](crate::verdict::account) about a missed
//! message: which change of a sensor it had, and which switch would have kept it.

use std::time::Duration;

use twinboard_configuration::conf::node_switch::NodeSwitch;
use twinboard_configuration::system::{NodeName, System};
use twinboard_messaging::text::{brief, counted};

use crate::trace::states_text;
use crate::verdict::account::{Exception, Outcome, SubscriberAccount};
use crate::verdict::journey::{Journey, Origin};
use crate::world::Snapshot;

/// A program publishes a change of a sensor within this time.
const REACTION_TIME: Duration = Duration::from_millis(500);

/// Who and how many. A program with sensors gets no total, because that would include the messages of
/// each start, which nobody who clicks can count.
pub fn statement(system: &System, subscriber: &SubscriberAccount, exception: &Exception) -> String {
    let mut programs = system.programs();
    let has_sensors =
        programs.any(|(_, name, it)| subscriber.is_program(name) && !it.setup.sensors.is_empty());
    if has_sensors && exception.outcome() == Outcome::Missed {
        return format!("{} missed {}", subscriber.name, counted(exception.messages, "message"));
    }
    subscriber.statement(exception)
}

/// The sentences about the newest message of a miss, without their full stops. `name` gives the words
/// for a program.
pub fn details(
    snapshot: &Snapshot,
    subscriber: &SubscriberAccount,
    miss: &Exception,
    name: impl Fn(&str) -> String,
) -> Vec<String> {
    let mut sentences = Vec::new();
    // The example of a cause stays, even if its retained copy arrives after all.
    let journeys = &snapshot.lab.journeys;
    let has_arrived = journeys
        .receipts(miss.example)
        .iter()
        .any(|it| it.subscriber == subscriber.id && it.live + it.retained > 0);
    if let Some(journey) = journeys.get(miss.example).filter(|_| !has_arrived)
        && let Some(states) =
            change_in(snapshot, subscriber, &journey).or_else(|| states_text(&journey.payload))
    {
        let which = if miss.messages == 1 { "It" } else { "The last one" };
        sentences.push(format!("{which} said \"{}\"", brief(states)));
    }
    sentences.extend(switch_text(snapshot, subscriber, miss, name));
    sentences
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
    name: impl Fn(&str) -> String,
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
    Some(format!("{words} on {}", name(owner.name.as_str())))
}
