//! The part of the [judge](super) that compares the cards of the map with the simulated brokers
//! themselves.
//!
//! It also remembers what each sensor showed, to check that the Lab calls a state lost if a restart
//! has changed it, and not if the restart has restored it.

use std::collections::BTreeMap;

use bytes::Bytes;
use serde_json::Value;
use twinboard_configuration::system::{Command, HostName, NodeName, Role};
use twinboard_execution::world::sim::World;
use twinboard_execution::world::snapshot::CableState;
use twinboard_messaging::mqtt::{ClientId, Topic};
use twinboard_messaging::program::{Origin, SensorName};

use super::claims::{Falsehood, ensure};
use crate::gui::context::view::ViewContext;
use crate::gui::map::Selection;
use crate::gui::map::statements::{RetainedStates, Statement, statements};

/// Returns the first statement of a card that the world contradicts, as the error.
pub(super) fn check_cards(cx: &ViewContext, world: &World) -> Result<(), Falsehood> {
    for card in statements(cx) {
        match &card.part {
            Selection::Node(name) => match cx.system.find(name).map(|node| &node.role) {
                Some(Role::Broker(_)) => {
                    check_broker(cx, &card, &HostName::new(name.as_str()), world)?;
                }
                Some(Role::Program(program)) if program.link.http => {
                    let has_session = says(&card, "session") || says(&card, "Connected");
                    ensure(!has_session, "an HTTP client is said to have a session", &card)?;
                }
                Some(Role::Program(program)) if program.setup.is_built_in() => {
                    check_queue(cx, &card, &program.setup.facts.session.client_id, world)?;
                }
                _ => {}
            },
            Selection::Cable(_) => check_link(cx, &card, world)?,
            Selection::Host(_) | Selection::Client(_) | Selection::Http(_) => {}
        }
    }
    Ok(())
}

pub(super) fn says(card: &Statement, words: &str) -> bool {
    card.texts.iter().any(|text| text.contains(words))
}

/// Checks the role of a broker, and its numbers of retained and of queued messages.
fn check_broker(
    cx: &ViewContext,
    card: &Statement,
    board: &HostName,
    world: &World,
) -> Result<(), Falsehood> {
    let replica = world.answering_replica(board);
    let serves = replica.is_some_and(|replica| replica.broker().is_some());
    let is_said_to_serve = says(card, "Serves clients") || says(card, "Has taken over");
    ensure(serves || !is_said_to_serve, "said to serve clients", card)?;
    ensure(!serves || !says(card, "Serves no clients"), "said to serve nobody", card)?;
    ensure(!serves || !says(card, "Standby"), "called a standby", card)?;
    ensure(!says(card, "has a standby") || !world.is_pair_apart(), "said to have a standby", card)?;
    ensure(card.works == replica.is_some(), "shown as running, or not", card)?;

    let Some(shown) = card.holdings else { return Ok(()) };
    if replica.is_none() {
        return Ok(());
    }
    let (broker, disk) = world.machine(board);
    if let Some(broker) = broker {
        check_retained_states(cx, card, &broker.retained_messages())?;
    }
    let real = if let Some(broker) = broker {
        (broker.status().retained, broker.queued().count())
    } else {
        let retained = disk.retained.keys().filter(|topic| !topic.is_dollar()).count();
        // The card counts the backlog in a line of its own.
        let sessions = disk.sessions.iter().filter(|(client, _)| client.as_str() != "$backlog");
        (retained, sessions.map(|(_, session)| session.deliveries.len()).sum())
    };
    // A standby has a change in its memory before a slow or a full disk has it.
    let has_disk_fault = world.has_disk_fault(board) && broker.is_none();
    ensure(shown == real || has_disk_fault, "other counts than the broker has", (card, real))
}

/// The states in the diagram must be those of the payloads that the broker `retains`, read as plain JSON.
fn check_retained_states(
    cx: &ViewContext,
    card: &Statement,
    retains: &BTreeMap<Topic, Bytes>,
) -> Result<(), Falsehood> {
    for shown in &card.retained {
        let payload = retains.get(&shown.topic);
        let json = payload.and_then(|payload| serde_json::from_slice::<Value>(payload).ok());
        let is_true = match &shown.states {
            RetainedStates::Nothing => payload.is_none(),
            RetainedStates::Unknown => false,
            RetainedStates::Unreadable => {
                let has_state = |json: &Value| {
                    json.as_object().is_some_and(|all| all.values().all(Value::is_boolean))
                };
                payload.is_some() && !json.as_ref().is_some_and(has_state)
            }
            RetainedStates::Known(states) => json.as_ref().is_some_and(|json| {
                states.iter().all(|state| {
                    let mut sensors = cx.programs().flat_map(|(_, it)| it.setup.sensors.iter());
                    let sensor = sensors.find(|sensor| sensor.name == state.name);
                    sensor.is_some_and(|sensor| json[&sensor.key].as_bool() == state.state)
                })
            }),
        };
        ensure(is_true, "other retained states than the broker has", (shown, payload))?;
    }
    Ok(())
}

/// The card of a subscriber that has ended must show the real length of its session's queue.
fn check_queue(
    cx: &ViewContext,
    card: &Statement,
    client: &ClientId,
    world: &World,
) -> Result<(), Falsehood> {
    if card.works || says(card, "Frozen") || says(card, "Clean session") {
        return Ok(());
    }
    let brokers = cx.brokers().filter_map(|(host, _)| world.machine(&host.name).0);
    let lengths = brokers
        .map(|broker| broker.queued().filter(|(session, _)| session.client == *client).count());
    let real = lengths.max().unwrap_or_default();
    let Selection::Node(name) = &card.part else { return Ok(()) };
    let subscribes =
        cx.program(name).is_some_and(|(_, view)| !view.setup.facts.subscribes.is_empty());
    ensure(card.queued == real || !subscribes, "another queue than the broker has", (card, real))
}

/// A cable may be shown as working only if it is not cut, and the brokers at its ends answer.
fn check_link(cx: &ViewContext, card: &Statement, world: &World) -> Result<(), Falsehood> {
    let Some(cable) = cx.cables.iter().find(|cable| cable.name.as_str() == card.part.name()) else {
        return Ok(());
    };
    let mut boards = cable.dialer.iter().chain([&cable.target]).filter_map(|end| end.as_board());
    let passes = cable.state == CableState::Whole
        && boards.all(|board| world.answering_replica(board).is_some());
    let is_said_to_work =
        card.works || says(card, "alive checks answered") || says(card, "healthy");
    ensure(passes || !is_said_to_work, "a link is said to work", card)?;
    let is_in_sync = says(card, "alive checks answered");
    ensure(!is_in_sync || !world.is_pair_apart(), "a pair is said to be in sync", card)
}

/// What each sensor showed when the judge last looked. A sensor that was changed since then is left out.
#[derive(Default)]
pub(super) struct SeenStates(BTreeMap<(NodeName, SensorName), String>);

impl SeenStates {
    /// Forgets a sensor that the command is about to change on purpose, and those that have measured since.
    pub(super) fn note_command(&mut self, command: &Command, world: &World) {
        for (program, state) in world.program_states() {
            for sensor in &state.own_sensors {
                if matches!(sensor.origin, Some((Origin::Measured, _))) {
                    self.0.remove(&(program.clone(), sensor.name.clone()));
                }
            }
        }
        if let Command::Toggle { program, sensor } | Command::Set { program, sensor, .. } = command
        {
            self.0.remove(&(program.clone(), sensor.clone()));
        }
    }

    /// A sensor that a start has changed must be called lost, and one that it has brought back must not.
    pub(super) fn check(&mut self, cx: &ViewContext) -> Result<(), Falsehood> {
        for (_, program) in cx.programs() {
            for sensor in &program.state.own_sensors {
                let key = (program.name.clone(), sensor.name.clone());
                let mut losses = cx.lost_states().iter();
                let loss = losses.find(|loss| (&loss.program, &loss.sensor) == (&key.0, &key.1));
                let is_restored = match sensor.origin {
                    None => continue,
                    Some((Origin::Measured, _)) => {
                        self.0.remove(&key);
                        continue;
                    }
                    Some((origin, _)) => origin != Origin::Clicked,
                };
                let now = sensor.words().to_owned();
                let has_changed =
                    self.0.insert(key.clone(), now.clone()).is_some_and(|old| old != now);
                let is_silent = is_restored && has_changed && loss.is_none();
                ensure(!is_silent, "a state is lost without a word", &key)?;
                let is_back = is_restored && loss.is_some_and(|loss| loss.was == now);
                ensure(!is_back, "a state that is back is called lost", loss)?;
            }
        }
        Ok(())
    }
}
