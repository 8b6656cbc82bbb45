//! Answers "what has become of my click?" for the window: where the last change of a sensor, or the
//! last message of a program, is now, and why. For example, "Sensor 2 = KO" is queued for a bridge.
//!
//! This file finds the message that carries the change, and the causes inside the viewer of a
//! [`Tile`]: it has ignored the payload, or another message has overwritten the state. [`Way`]
//! finds the causes on the way there. Events may be recorded slightly out of order, so comparisons
//! allow for `REORDERED_TIME`.

use std::time::Duration;

use twinboard_configuration::system::NodeName;
use twinboard_messaging::program::{Origin, SensorName, SensorState};

use super::scene::{self, Caption, Tone};
use super::way::{Position, Way, next_message};
use crate::trace::{Endpoint, Event, names};
use crate::verdict::journey::{self, HopState, Journey, JourneyKey, Receiver};
use crate::world::Snapshot;
use crate::world::history::{Change, ChangeKind};
use crate::world::reading::advice::is_resent_by_mosquitto;
use crate::world::reading::follower::Follower;
use crate::world::reading::lost_states::{
    REORDERED_ENTRIES, REORDERED_TIME, is_unretained_by_choice,
};
use crate::world::reading::truth::{Owner, Tile};
use crate::world::snapshot::ProgramView;

/// What a [`Fate`] is about.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub enum Subject {
    /// The last change of a program's own sensor.
    Sensor(NodeName, SensorName),
    /// The last value that a device has published for this tile of this program.
    Reading(NodeName, SensorName),
    /// The last message that a program has published.
    Message(NodeName),
}

impl Subject {
    /// The change that a tile should show.
    pub fn of(tile: &Tile<'_>) -> Self {
        match tile.owner {
            Owner::Program(owner) => Self::Sensor(owner.name.clone(), tile.truth.name.clone()),
            Owner::Device(_) => Self::Reading(tile.viewer.name.clone(), tile.shown.name.clone()),
        }
    }
}

/// Where a change or a message is now, and why.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Fate {
    /// "Sensor 2 = KO", or the topic and the payload.
    pub subject: String,
    pub caption: Caption,
    /// When the change was made, or the message published.
    pub began: Duration,
    /// Since when it has been where it is now.
    pub since: Duration,
    /// The state of the hop that the caption describes. None if no hop explains it, as when a
    /// program is the cause.
    pub state: Option<HopState>,
    /// The message and the receiver of that hop, if it has not arrived. The message may be one with
    /// which a viewer passes the change on.
    pub blocked_hop: Option<(JourneyKey, Receiver)>,
    /// The message that carries the change; none before that is published.
    pub journey: Option<JourneyKey>,
}

impl Fate {
    fn new(way: &Way<'_>, subject: String, position: Position) -> Self {
        let Position { caption, since, state, blocked_hop } = position;
        let journey = way.journeys.first().map(|journey| journey.key);
        Self { subject, caption, began: way.began, since, state, blocked_hop, journey }
    }

    /// None if the trace has nothing about the subject. `tiles` are those of the follower's
    /// snapshot.
    pub fn of(follower: &Follower<'_>, tiles: &[Tile<'_>], subject: &Subject) -> Option<Self> {
        let snapshot = follower.snapshot;
        let tiles =
            || tiles.iter().filter(|tile| Subject::of(tile) == *subject).collect::<Vec<_>>();
        match subject {
            Subject::Sensor(program, sensor) => {
                let (_, owner) = snapshot.program(program)?;
                let state = owner.state.own_sensors.iter().find(|state| state.name == *sensor)?;
                of_sensor(follower, &tiles(), Owner::Program(owner), state)
            }
            Subject::Reading(program, tile) => {
                let reading = snapshot.lab.history.readings.get(program, tile)?;
                of_sensor(follower, &tiles(), Owner::Device(reading), &reading.state)
            }
            Subject::Message(program) => of_message(follower, program),
        }
    }
}

/// The message with which a program has published a change of its sensor.
fn message_of(
    snapshot: &Snapshot,
    owner: &ProgramView,
    sensor: &SensorState,
    change: &Change,
) -> Option<JourneyKey> {
    let first_entry = change.number.saturating_sub(REORDERED_ENTRIES);
    let find = |topic: Option<_>| {
        next_message(snapshot, owner, first_entry, |message| {
            message.at + REORDERED_TIME >= change.at
                && topic.is_none_or(|topic| message.topic == topic)
        })
    };
    find(sensor.topic.as_ref()).or_else(|| find(None))
}

/// The fate of a sensor's last change. `tiles` are those that show the sensor.
fn of_sensor(
    follower: &Follower<'_>,
    tiles: &[&Tile<'_>],
    owner: Owner<'_>,
    state: &SensorState,
) -> Option<Fate> {
    let snapshot = follower.snapshot;
    let sensor = &state.name;
    let lane = owner.lane(snapshot, sensor);
    let mut change = lane.back()?;
    if matches!(state.origin, Some((Origin::Restored, _)))
        && tiles.iter().any(|tile| tile.is_wrong())
    {
        // The owner has only restored this value after a restart. Go back to the change that set
        // it.
        let with_values =
            lane.iter().rev().filter(|change| matches!(change.what, ChangeKind::Value(Some(_), _)));
        change =
            with_values.take_while(|change| change.has_value_of(state)).last().unwrap_or(change);
    }
    let viewers = match owner {
        // A sensor without tiles may still have subscribers.
        Owner::Program(owner) if tiles.is_empty() => others(snapshot, &owner.name),
        _ => tiles.iter().map(|tile| tile.viewer).collect(),
    };
    let message = match owner {
        Owner::Program(program) => message_of(snapshot, program, state, change),
        Owner::Device(reading) => reading.journey,
    };
    let mut way = Way::new(follower, owner.program(), viewers.clone(), change.at, message);
    way.follow_republications();
    // The first tile that lacks the change is explained. If there is none, the delivery is.
    let is_missing = |tile: &&Tile<'_>| {
        tile.is_wrong() || !tile.viewer.run.is_alive() && way.arrival(tile.viewer).is_none()
    };
    let missing = tiles.iter().copied().find(is_missing);
    let position = if let Some(tile) = missing {
        match overwritten(&way, tile, change).or_else(|| ignored(&way, tile.viewer)) {
            Some(position) => position,
            None => way.stop(Some(tile.viewer)),
        }
    } else {
        // A viewer that has kept the state all the time shows it anew after a restart.
        let arrivals = tiles.iter().filter_map(|tile| match shown_at(snapshot, tile, change) {
            Some(at) if tile.has_kept_value(snapshot, tile.truth, change.at..at) => None,
            arrival => Some(arrival),
        });
        // A tile may be right only because it still has this state from before.
        let last = arrivals.collect::<Option<Vec<_>>>().and_then(|all| all.into_iter().max());
        last.map_or_else(|| way.end(), |last| way.delivered(&viewers, last))
    };
    let position = way.with_account(position, missing.is_none() && !tiles.is_empty());
    let mut fate = Fate::new(&way, format!("{} = {}", sensor.label(), state.words()), position);
    if let Some(tile) = missing
        && matches!(state.origin, Some((Origin::Measured, _)))
    {
        // Measured values keep coming, so the wait counts from the first one that the tile missed.
        let shown_at = tile.shown.origin.map_or(Duration::ZERO, |(_, at)| at);
        let is_missed = |it: &&Change| {
            it.at > shown_at
                && matches!(it.what, ChangeKind::Value(Some(_), _))
                && !it.has_value_of(tile.shown)
        };
        let first_missed = lane.iter().find(is_missed).unwrap_or(change);
        fate.began = first_missed.at;
        fate.since = first_missed.at;
    }
    Some(fate)
}

fn others<'a>(snapshot: &'a Snapshot, program: &NodeName) -> Vec<&'a ProgramView> {
    snapshot.programs().map(|(_, other)| other).filter(|other| other.name != *program).collect()
}

/// When a tile first showed the state of its sensor after a change.
fn shown_at(snapshot: &Snapshot, tile: &Tile<'_>, change: &Change) -> Option<Duration> {
    let lane = snapshot.lab.history.sensor(&tile.viewer.name, &tile.shown.name);
    let mut later = lane.iter().filter(|shown| shown.at + REORDERED_TIME >= change.at);
    later.find(|shown| shown.has_value_of(tile.truth)).map(|shown| shown.at)
}

/// Explains a tile that has shown the new state, until a restart or another message replaced it.
/// None if that is not what has happened.
fn overwritten(way: &Way<'_>, tile: &Tile<'_>, change: &Change) -> Option<Position> {
    let snapshot = way.follower.snapshot;
    let id = &tile.viewer.name;
    let name = names::part(&snapshot.system, id.as_str());
    let shown = tile.shown.words();
    let shown_at = shown_at(snapshot, tile, change)?;
    let Some((_, at)) = tile.shown.origin else {
        let mut caption = if tile.viewer.state.restored {
            Caption::at(id, Tone::Lost, ": delivered, and lost again").because(format!(
                "{name} has restarted since, and no retained or queued message has brought the state back."
            ))
        } else {
            Caption::at(id, Tone::Waits, ": not restored yet")
                .because(format!("{name} has restarted, and waits for its broker."))
        };
        caption.is_of_switch = is_unretained_by_choice(snapshot, tile, snapshot.now);
        return Some(Position::new(caption, shown_at));
    };
    if at < shown_at {
        return None;
    }
    let last = last_delivery(way.follower, tile, change);
    let caption = if tile.is_published_by_viewer() {
        Caption::at(id, Tone::Lost, ": received, but not passed on")
            .because(format!("{name} has published {shown} after it."))
    } else if let Some(client) = last.as_ref().and_then(|it| rival(snapshot, it, tile, change)) {
        let client = names::endpoint(&snapshot.system, client);
        Caption::at(id, Tone::Lost, ": overwritten by another client")
            .because(format!("{client} has published {shown} after it."))
    } else {
        let mut why = format!(
            "A message with {shown} was published earlier, but reached {name} later. Only a new \
             message corrects the state."
        );
        let mut hops = last.iter().flat_map(|journey| &journey.hops);
        let mut caption = Caption::at(id, Tone::Lost, ": overwritten by an older message");
        // An old retained message stays only if the change has not replaced it.
        let is_retained_copy = matches!(tile.shown.origin, Some((Origin::Restored, _)))
            || hops.clone().any(|hop| hop.is_retained);
        caption.is_of_switch = is_retained_copy && is_unretained_by_choice(snapshot, tile, at);
        if hops.any(|hop| is_resent_by_mosquitto(snapshot, hop)) {
            caption.about_mosquitto = Some(super::AboutMosquitto::HasResentOldMessage);
            why += " Mosquitto's bridge sends old retained messages again when it connects, also \
                    those that came over it.";
        }
        caption.because(why)
    };
    Some(Position::new(caption, at))
}

/// Whether the message of another client has replaced the last state of a tile's sensor.
pub fn is_overwritten_by_rival(follower: &Follower<'_>, tile: &Tile<'_>) -> bool {
    let snapshot = follower.snapshot;
    let Some(change) = tile.owner.lane(snapshot, &tile.truth.name).back() else { return false };
    let last = last_delivery(follower, tile, change);
    last.is_some_and(|last| rival(snapshot, &last, tile, change).is_some())
}

/// The message that has brought a tile its present state, if that came after a change.
fn last_delivery(follower: &Follower<'_>, tile: &Tile<'_>, change: &Change) -> Option<Journey> {
    let (_, at) = tile.shown.origin?;
    let receiver = Endpoint::Program(tile.viewer.name.clone());
    let entries = follower.snapshot.entries.since(change.number);
    let deliveries = entries.take_while(|entry| entry.at <= at + REORDERED_TIME).filter(|entry| {
        let Event::Packet(packet) = &entry.event else { return false };
        packet.message().is_some()
            && follower.snapshot.lab.journeys.receiver_of(packet) == receiver
            && packet.topic() == tile.shown.topic.as_ref()
    });
    follower.journey_with(deliveries.last()?)
}

/// The publisher of a message that is newer than a change, unless that is the sensor's owner, or a
/// program that only passes its states on.
fn rival<'a>(
    snapshot: &Snapshot,
    message: &'a Journey,
    tile: &Tile<'_>,
    change: &Change,
) -> Option<&'a Endpoint> {
    let journey::Origin::Client(client) = &message.origin else { return None };
    let passes_on = snapshot.programs().any(|(_, program)| {
        program.name.as_str() == client.name()
            && program.state.remote_sensors.iter().any(|sensor| sensor.name == tile.truth.name)
            && program.state.own_sensors.iter().any(|it| it.topic.as_ref() == Some(&message.topic))
    });
    let is_owner = client.name() == tile.owner.program()?.name.as_str();
    (message.began >= change.at && !is_owner && !passes_on).then_some(client)
}

/// Explains a message that has reached the viewer with a payload that it could not use.
fn ignored(way: &Way<'_>, viewer: &ProgramView) -> Option<Position> {
    let (_, hop) = way.arrival(viewer)?;
    let arrived = hop.arrived_at()?;
    let last = viewer.state.ignored.as_ref()?;
    if last.at + REORDERED_TIME < arrived {
        return None;
    }
    let name = names::part(&way.follower.snapshot.system, viewer.name.as_str());
    let caption = Caption::at(&viewer.name, Tone::Ends, format!(": ignored by {name}"))
        .because(format!("It cannot use the payload on {}: {}.", last.topic, last.reason));
    Some(Position::new(caption, last.at))
}

/// The fate of the last message that a program has published.
fn of_message(follower: &Follower<'_>, program: &NodeName) -> Option<Fate> {
    let snapshot = follower.snapshot;
    let (_, owner) = snapshot.program(program)?;
    let origin = journey::Origin::Client(Endpoint::Program(program.clone()));
    let last = snapshot
        .lab
        .journeys
        .since(0)
        .rfind(|message| *message.origin == origin && message.is_message())?;
    let way = Way::new(follower, Some(owner), others(snapshot, program), last.at, Some(last.key));
    let journey = way.journeys.first()?;
    Some(Fate::new(
        &way,
        scene::subject(&journey.topic, &journey.payload),
        way.with_account(way.end(), false),
    ))
}
