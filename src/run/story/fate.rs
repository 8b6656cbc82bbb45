//! What became of the last change of a sensor, or of the last message of a program: the one scene that tells where it is
//! now, and why.

use std::time::Duration;

use super::scene::{self, Caption, Tone};
use super::way::{Position, Way, next_message};
use crate::program::{Origin, SensorName, SensorState};
use crate::system::NodeName;
use crate::text::capitalized;
use crate::trace::{Endpoint, Event, names};
use crate::verdict::journey::{self, HopState, Journey, JourneyKey};
use crate::world::Snapshot;
use crate::world::history::{Change, What};
use crate::world::reading::advice::is_mosquitto;
use crate::world::reading::follower::Follower;
use crate::world::reading::lost_states::{REORDERED_ENTRIES, REORDERED_TIME};
use crate::world::reading::truth::{Owner, Tile};
use crate::world::snapshot::ProgramView;

#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(crate) enum Subject {
    /// The last change of a program's own sensor.
    Sensor(NodeName, SensorName),
    /// The last value that a device has published for this tile of this program.
    Reading(NodeName, SensorName),
    /// The last message that a program has published.
    Message(NodeName),
}

impl Subject {
    /// What a tile should show.
    pub(crate) fn of(tile: &Tile<'_>) -> Self {
        match tile.owner {
            Owner::Program(owner) => Self::Sensor(owner.name.clone(), tile.truth.name.clone()),
            Owner::Device(_) => Self::Reading(tile.viewer.name.clone(), tile.shown.name.clone()),
        }
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Fate {
    /// "Sensor 2 = KO", or the topic and the payload.
    pub subject: String,
    pub caption: Caption,
    /// When it began, and when it came to where it is.
    pub began: Duration,
    pub since: Duration,
    /// The state of the hop that it tells of; none if a program has the cause.
    pub state: Option<HopState>,
    /// The message that carries it; none before that is published.
    pub journey: Option<JourneyKey>,
}

impl Fate {
    fn new(way: &Way<'_>, subject: String, Position { caption, since, state }: Position) -> Self {
        let journey = way.journeys.first().map(|journey| journey.key);
        Self { subject, caption, began: way.began, since, state, journey }
    }

    /// None if the trace has nothing about the subject. `tiles` are those of the follower's snapshot.
    pub(crate) fn of(
        follower: &Follower<'_>,
        tiles: &[Tile<'_>],
        subject: &Subject,
    ) -> Option<Self> {
        let snapshot = follower.snapshot;
        let tiles =
            || tiles.iter().filter(|tile| Subject::of(tile) == *subject).collect::<Vec<_>>();
        match subject {
            Subject::Sensor(program, sensor) => {
                let (_, owner) = snapshot.program(program)?;
                let state = owner.state.own_sensors.iter().find(|own| own.name == *sensor)?;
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
    let first = change.number.saturating_sub(REORDERED_ENTRIES);
    let find = |topic: Option<_>| {
        next_message(snapshot, owner, first, |own| {
            own.at + REORDERED_TIME >= change.at && topic.is_none_or(|topic| own.topic == topic)
        })
    };
    find(sensor.topic.as_ref()).or_else(|| find(None))
}

/// `tiles` are those that show the sensor.
fn of_sensor(
    follower: &Follower<'_>,
    tiles: &[&Tile<'_>],
    owner: Owner<'_>,
    state: &SensorState,
) -> Option<Fate> {
    let (snapshot, sensor) = (follower.snapshot, &state.name);
    let lane = owner.lane(snapshot, sensor);
    let mut change = lane.back()?;
    if matches!(state.origin, Some((Origin::Restored, _)))
        && tiles.iter().any(|tile| tile.is_wrong())
    {
        // The restart of its program is not when the tile began to miss this value.
        let known = lane.iter().rev().filter(|own| matches!(own.what, What::Value(Some(_), _)));
        change = known.take_while(|own| own.has_value_of(state)).last().unwrap_or(change);
    }
    let viewers: Vec<_> = tiles.iter().map(|tile| tile.viewer).collect();
    let message = match owner {
        Owner::Program(program) => message_of(snapshot, program, state, change),
        Owner::Device(reading) => reading.journey,
    };
    let mut way = Way::new(follower, owner.program(), viewers.clone(), change.at, message);
    way.follow_relays();
    let is_missing = |tile: &&Tile<'_>| {
        tile.is_wrong() || !tile.viewer.run.is_alive() && way.arrival(tile.viewer).is_none()
    };
    let missing = tiles.iter().copied().find(is_missing);
    let position = if let Some(tile) = missing {
        let of_program = overwritten(&way, tile, change).or_else(|| ignored(&way, tile.viewer));
        of_program.map_or_else(
            || way.stop(Some(tile.viewer)),
            |(caption, since)| Position { caption, since, state: None },
        )
    } else {
        let arrivals = tiles.iter().map(|tile| shown_at(snapshot, tile, change));
        // A tile may be right only because it still has this state from before.
        let last = arrivals.collect::<Option<Vec<_>>>().and_then(|all| all.into_iter().max());
        last.map_or_else(|| way.end(), |last| way.delivered(&viewers, last))
    };
    let mut fate =
        Fate::new(&way, format!("{} = {}", capitalized(&sensor.title()), state.words()), position);
    if let Some((tile, (Origin::Measured, _))) = missing.zip(state.origin) {
        // Each new value continues what began with the first one that the tile has missed.
        let shown_at = tile.shown.origin.map_or(Duration::ZERO, |(_, at)| at);
        let first = lane.iter().find(|own| own.at > shown_at).unwrap_or(change);
        (fate.began, fate.since) = (first.at, first.at);
    }
    Some(fate)
}

/// When a tile first showed the state of its sensor after a change.
fn shown_at(snapshot: &Snapshot, tile: &Tile<'_>, change: &Change) -> Option<Duration> {
    let lane = snapshot.lab.history.sensor(&tile.viewer.name, &tile.shown.name);
    let mut later = lane.iter().filter(|own| own.at + REORDERED_TIME >= change.at);
    later.find(|own| own.has_value_of(tile.truth)).map(|own| own.at)
}

/// The program has shown the new state, and then a message has replaced it, or a restart.
fn overwritten(way: &Way<'_>, tile: &Tile<'_>, change: &Change) -> Option<(Caption, Duration)> {
    let (snapshot, id) = (way.follower.snapshot, &tile.viewer.name);
    let (name, shown) = (names::part(&snapshot.system, id.as_str()), tile.shown.words());
    let shown_at = shown_at(snapshot, tile, change)?;
    let Some((_, at)) = tile.shown.origin else {
        let why = format!(
            "{name} has restarted since, and no retained or queued message has brought the state back."
        );
        return Some((
            Caption::at(id, Tone::Lost, ": delivered, and lost again").because(why),
            shown_at,
        ));
    };
    if at < shown_at {
        return None;
    }
    let receiver = Endpoint::Program(id.clone());
    let deliveries = snapshot.entries.since(change.number).take_while(|entry| entry.at <= at + REORDERED_TIME).filter(|entry| {
        matches!(&entry.event, Event::Packet(packet)
            if packet.message().is_some() && *packet.receiver() == receiver && packet.topic() == tile.shown.topic.as_ref())
    });
    let last = deliveries.last().and_then(|entry| way.follower.journey_with(entry));
    let other_client = match &last {
        Some(Journey { began, origin: journey::Origin::Client(client), .. })
            if *began >= change.at =>
        {
            way.owner.filter(|owner| client.name() != owner.name.as_str()).map(|_| client)
        }
        _ => None,
    };
    let caption = if let Some(client) = other_client {
        let client = names::endpoint(&snapshot.system, client);
        Caption::at(id, Tone::Lost, ": overwritten by another client")
            .because(format!("{client} has published {shown} after it."))
    } else {
        let mut why = format!(
            "A message with {shown} was published earlier, but reached {name} later. Only a new message corrects the state."
        );
        if last.is_some_and(|journey| is_resent_by_mosquitto(snapshot, &journey)) {
            why += " Mosquitto's bridge sends old retained messages again when it connects, also those that came over it.";
        }
        Caption::at(id, Tone::Lost, ": overwritten by an older message").because(why)
    };
    Some((caption, at))
}

/// Whether a bridge of mosquitto has brought a message as a retained one.
fn is_resent_by_mosquitto(snapshot: &Snapshot, journey: &Journey) -> bool {
    let brokers = snapshot.system.brokers().filter(|(.., broker)| is_mosquitto(broker));
    let bridges: Vec<_> = brokers.flat_map(|(.., broker)| &broker.bridges).collect();
    let mut cables =
        journey.hops.iter().filter(|hop| hop.is_retained).filter_map(|hop| hop.to.cable());
    cables.any(|cable| bridges.iter().any(|bridge| bridge.name.as_str() == cable))
}

/// The message has reached the program, which could not use it.
fn ignored(way: &Way<'_>, viewer: &ProgramView) -> Option<(Caption, Duration)> {
    let (arrived, last) = (way.arrival(viewer)?.1.arrived_at()?, viewer.state.ignored.as_ref()?);
    let name = names::part(&way.follower.snapshot.system, viewer.name.as_str());
    let caption = Caption::at(&viewer.name, Tone::Ends, format!(": ignored by {name}"))
        .because(format!("It cannot use the payload on {}: {}.", last.topic, last.reason));
    (last.at + REORDERED_TIME >= arrived).then_some((caption, last.at))
}

fn of_message(follower: &Follower<'_>, program: &NodeName) -> Option<Fate> {
    let snapshot = follower.snapshot;
    let (_, owner) = snapshot.program(program)?;
    let origin = journey::Origin::Client(Endpoint::Program(program.clone()));
    let last =
        snapshot.lab.journeys.since(0).rfind(|own| *own.origin == origin && own.is_message())?;
    let viewers = snapshot.programs().map(|(_, own)| own).filter(|own| own.name != *program);
    let way = Way::new(follower, Some(owner), viewers.collect(), last.at, Some(last.key));
    let journey = way.journeys.first()?;
    Some(Fate::new(&way, scene::subject(&journey.topic, &journey.payload), way.end()))
}
