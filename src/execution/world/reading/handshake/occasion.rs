//! Finds the message of each [`Handshake`] in the ledger, and says why it was sent. Slow motion
//! names a handshake after its click, and lets those pass that only follow from another one.

use std::collections::BTreeMap;
use std::time::Duration;

use twinboard_messaging::mqtt::Packet;
use twinboard_messaging::program::{Origin as StateOrigin, SensorName};

use super::Handshake;
use crate::trace::{Endpoint, Event, PacketEvent};
use crate::verdict::journey::{Hop, Journey, JourneyKey, Origin};
use crate::world::Snapshot;
use crate::world::history::{Change, ChangeKind};
use crate::world::reading::lost_states::{REORDERED_TIME, words};
use crate::world::snapshot::ProgramView;

/// A built-in program publishes within this time after a change or a message. The ledger of a live
/// world has caught up with a packet after the same time.
const REACTION_TIME: Duration = Duration::from_secs(1);
/// The packet to which a program answers is among this many entries before its own.
const MAX_SEARCHED: u64 = 500;

/// Why the message of a handshake is sent.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Occasion {
    /// A sensor of its publisher has got this state.
    Change(SensorName, String),
    /// A program with sensors publishes its states because it has got a message or a connection.
    Answer,
    /// The sender retains the message, and has got a new connection or subscription.
    RetainedCopy,
    Other,
}

impl Occasion {
    /// Whether the message only follows from an earlier one, or from a new connection.
    pub fn follows(&self) -> bool {
        matches!(self, Self::Answer | Self::RetainedCopy)
    }
}

/// Gives each handshake that has none its journey and its occasion. They are oldest first.
pub(super) fn find_all(handshakes: &mut [Handshake], snapshot: &Snapshot) {
    let is_ledger_behind = snapshot.lab.live.as_ref().is_some_and(|live| live.has_unjudged_entries);
    // For each content on each way: the unsent messages that no earlier held PUBLISH stands for.
    let mut unsent = BTreeMap::new();
    for index in 0..handshakes.len() {
        let (earlier, rest) = handshakes.split_at_mut(index);
        let handshake = &mut rest[0];
        if handshake.occasion.is_some() {
            continue;
        }
        let Handshake { first, publish, .. } = &*handshake;
        let journeys = &snapshot.lab.journeys;
        let is_new = snapshot.now < first.received_at + REACTION_TIME;
        let (key, is_copy) = if let Some(number) = handshake.entries().next() {
            let key = snapshot.entries.get(number).and_then(|entry| journeys.key_of(entry));
            let journey = key.and_then(|key| journeys.get(key));
            (key, journey.is_some_and(|journey| handshake.is_copy_in(&journey, number)))
        } else if first.sender().as_board().is_none() {
            // The ledger has not seen the message of a client before its PUBLISH has passed.
            (None, false)
        } else {
            let equal = || journeys.all_with(first.sender(), &publish.payload);
            let way = (first.connection.number, first.direction, first.topic().cloned());
            let waiting = unsent.entry((way, publish.payload.clone())).or_insert_with(|| {
                let is_waiting = |key: &JourneyKey| {
                    journeys.get(*key).is_some_and(|journey| waits_for(&journey, first))
                };
                equal().filter(is_waiting).collect::<Vec<_>>()
            });
            match waiting.pop() {
                Some(oldest) => (Some(oldest), false),
                None if is_ledger_behind && is_new => continue,
                None => (equal().next(), publish.retain && handshake.follows_subscription),
            }
        };
        if key.is_none() && is_ledger_behind && is_new && handshake.entries().next().is_some() {
            continue;
        }
        handshake.journey = key;
        (handshake.occasion, handshake.change) = match of_publisher(handshake, earlier, snapshot) {
            _ if is_copy => (Some(Occasion::RetainedCopy), None),
            Some((occasion, change)) => (Some(occasion), change),
            None => (Some(Occasion::Other), None),
        };
    }
}

/// Whether the sender of a held PUBLISH still has to send a message on that way.
fn waits_for(journey: &Journey, held: &PacketEvent) -> bool {
    let connection = &held.connection;
    journey.hops.iter().any(|hop| {
        let is_its_way = hop.to.cable() == Some(connection.cable.as_str())
            || hop.to.session().is_some_and(|id| Some(id) == connection.client.as_ref());
        is_its_way
            && journey.visit_of(hop).is_some_and(|visit| visit.broker == *held.sender())
            && hop.publishes().next().is_none()
            && !hop.state.is_loss()
            && !hop.state.is_unwanted()
    })
}

/// Why a program with sensors has published, with the entry of its change if that is the reason.
fn of_publisher(
    handshake: &Handshake,
    earlier: &[Handshake],
    snapshot: &Snapshot,
) -> Option<(Occasion, Option<u64>)> {
    let (publisher, at, entry) = match handshake.journey {
        Some(key) => {
            let beginning = snapshot.lab.journeys.since(key.0).next()?;
            let Origin::Client(client) = beginning.origin else { return None };
            (client, beginning.at, key.0)
        }
        None => {
            (handshake.first.sender(), handshake.first.received_at, snapshot.entries.last_number())
        }
    };
    let Endpoint::Program(name) = publisher else { return None };
    let (_, program) = snapshot.program(name)?;
    // The first message after a change carries it.
    if let Some((sensor, change)) = last_change(snapshot, program, at)
        && earlier.iter().all(|other| other.change != Some(change.number))
    {
        return Some((Occasion::Change(sensor.clone(), words(change)), Some(change.number)));
    }
    let has_sensors = program.state.sensors().next().is_some();
    (has_sensors && has_just_received(snapshot, publisher, at, entry))
        .then_some((Occasion::Answer, None))
}

/// The last change of a program's own sensors shortly before a time. A restored state is none.
fn last_change<'a>(
    snapshot: &'a Snapshot,
    program: &'a ProgramView,
    at: Duration,
) -> Option<(&'a SensorName, &'a Change)> {
    let changes = program.state.own_sensors.iter().filter_map(|sensor| {
        let lane = snapshot.lab.history.sensor(&program.name, &sensor.name).iter().rev();
        let mut older = lane.skip_while(|change| change.at > at + REORDERED_TIME);
        let change = older.next().filter(|change| change.at + REACTION_TIME > at)?;
        let before = older.next()?;
        let is_change = !matches!(before.what, ChangeKind::Value(None, None))
            && words(before) != words(change)
            && !matches!(sensor.origin, Some((StateOrigin::Restored | StateOrigin::Assumed, _)));
        is_change.then_some((&sensor.name, change))
    });
    changes.max_by_key(|(_, change)| change.number)
}

/// Whether a client has got a message or a CONNACK shortly before a time and an entry.
fn has_just_received(snapshot: &Snapshot, client: &Endpoint, at: Duration, entry: u64) -> bool {
    let numbers = (entry.saturating_sub(MAX_SEARCHED)..=entry).rev();
    let entries = numbers.filter_map(|number| snapshot.entries.get(number));
    entries.take_while(|entry| entry.at + REACTION_TIME > at).any(|entry| {
        let Event::Packet(packet) = &entry.event else { return false };
        entry.at <= at
            && packet.receiver() == client
            && matches!(packet.packet(), Some(Packet::Publish(_) | Packet::ConnAck(_)))
    })
}

impl Handshake {
    /// Whether its first PUBLISH, in the entry `first`, is a retained copy of this message.
    fn is_copy_in(&self, journey: &Journey, first: u64) -> bool {
        if !self.publish.retain || self.first.sender().as_board().is_none() {
            return false;
        }
        // A bridge gets the retain flag with live messages, too.
        let mut publishes = journey.hops.iter().flat_map(Hop::publishes);
        let was_sent_before =
            publishes.any(|(entry, packet)| entry.number < first && self.has_message_of(packet));
        let is_whole_hop = journey.hop_with(first).is_some_and(|hop| {
            hop.is_retained
                && hop.publishes().all(|(entry, _)| self.entries().any(|own| own == entry.number))
        });
        was_sent_before && !self.publish.dup || is_whole_hop
    }
}
