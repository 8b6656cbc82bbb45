//! Follows a state back from its tile, PUBLISH by PUBLISH, to where it was at the moment of a start.
//! It reads the packets of the trace, so it works for every engine: a broker that sends a message
//! which it has not received since its own start has read it from its disk.

use std::collections::BTreeMap;

use twinboard_messaging::mqtt::packet::Publish;
use twinboard_messaging::program::SensorState;
use twinboard_messaging::program::sensor::Kept;
use twinboard_messaging::program::sensors::payload;

use super::{KeptAs, MAX_ENTRIES, Source, Starts};
use crate::trace::{Endpoint, Entry, Event, PacketEvent};
use crate::world::Snapshot;
use crate::world::snapshot::ProgramView;

/// A PUBLISH that has reached its receiver.
#[derive(Clone, Copy)]
struct Arrival<'a> {
    entry: &'a Entry,
    packet: &'a PacketEvent,
    publish: &'a Publish,
}

/// The messages that have arrived since the first of some starts.
pub(super) struct Arrivals<'a> {
    snapshot: &'a Snapshot,
    starts: &'a Starts,
    /// Each list begins with its oldest message.
    by_receiver: BTreeMap<&'a Endpoint, Vec<Arrival<'a>>>,
}

impl<'a> Arrivals<'a> {
    pub(super) fn since(snapshot: &'a Snapshot, starts: &'a Starts) -> Self {
        let mut by_receiver: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for entry in snapshot.entries.since(starts.first().number).take(MAX_ENTRIES) {
            if let Event::Packet(packet) = &entry.event
                && let Some(publish) = packet.message()
                && packet.outcome.arrived()
            {
                let arrival = Arrival { entry, packet, publish };
                by_receiver.entry(packet.receiver()).or_default().push(arrival);
            }
        }
        Self { snapshot, starts, by_receiver }
    }

    /// The source of a state that a message has brought, and how many bridges it has crossed since.
    /// Returns `None` if the trace lacks a part of its way.
    pub(super) fn trace_back(
        &self,
        program: &ProgramView,
        sensor: &SensorState,
    ) -> Option<(Source, usize)> {
        let (_, changed_at) = sensor.origin?;
        let start = self.starts.before(changed_at);
        let mut sent = self.carrier_of(program, sensor)?;
        let mut bridges = 0;
        loop {
            let came = self.snapshot.lab.journeys.came_with(sent.entry)?;
            let Some(received) = self.received_since(start, sent, came) else {
                return Some((self.keeper_of(sent, came, start), bridges));
            };
            let sender = received.packet.sender();
            if !matches!(sender, Endpoint::Board(_) | Endpoint::Outside(_)) {
                return Some((Source::Publisher(sender.clone()), bridges));
            }
            sent = received;
            bridges += 1;
        }
    }

    fn newest_first(&self, receiver: &Endpoint) -> impl Iterator<Item = Arrival<'a>> {
        self.by_receiver.get(receiver).into_iter().flatten().rev().copied()
    }

    /// The PUBLISH that has brought a program its state. Later ones with the same state have only
    /// confirmed it.
    fn carrier_of(&self, program: &ProgramView, sensor: &SensorState) -> Option<Arrival<'a>> {
        let message = sensor.message.as_ref()?;
        let (_, changed_at) = sensor.origin?;
        let receiver = Endpoint::Program(program.name.clone());
        let candidates = self.newest_first(&receiver).filter(|arrival| {
            arrival.packet.topic() == Some(&message.topic)
                && arrival.packet.received_at <= changed_at
                && (arrival.publish.retain || message.kept != Some(Kept::Retained))
        });
        candidates
            .skip_while(|arrival| !has_state(*arrival, program, sensor))
            .take_while(|arrival| has_state(*arrival, program, sensor))
            .last()
    }

    /// The PUBLISH with which a broker has received what it has `sent`, if that was after `start`.
    /// `came` is the number of that entry according to the ledger, or 0 if it does not know it.
    fn received_since(&self, start: &Entry, sent: Arrival<'a>, came: u64) -> Option<Arrival<'a>> {
        let mut earlier = self
            .newest_first(sent.packet.sender())
            .filter(|arrival| (start.number..sent.entry.number).contains(&arrival.entry.number));
        let is_equal = |arrival: &Arrival<'_>| arrival.publish.payload == sent.publish.payload;
        let received = if came == 0 {
            earlier.find(|arrival| {
                arrival.packet.topic() == sent.packet.topic() && is_equal(arrival)
            })?
        } else {
            earlier.find(|arrival| arrival.entry.number == came)?
        };
        // A bridge may bring a message from its queue, and then again as a retained copy.
        let on_topic = earlier.filter(|arrival| arrival.packet.topic() == received.packet.topic());
        Some(on_topic.take_while(is_equal).last().unwrap_or(received))
    }

    /// Where the broker had the message that it has `sent`, and has not received since `start`.
    fn keeper_of(&self, sent: Arrival<'_>, came: u64, start: &Entry) -> Source {
        let broker = sent.packet.sender();
        // A message in a restored queue has come with the broker's report of its disk.
        let is_restored =
            self.snapshot.entries.get(came).is_some_and(|entry| entry.event.is_fact());
        let is_from_disk = self.disk_read_at(broker).is_some_and(|read| is_restored || came < read);
        let is_old = is_from_disk || (1..start.number).contains(&came);
        let is_to_program = matches!(sent.packet.receiver(), Endpoint::Program(_));
        let kept = match (is_to_program, sent.publish.retain) {
            (true, true) => KeptAs::Retained,
            (true, false) if is_old => KeptAs::QueuedForProgram,
            (false, false) if is_old => KeptAs::QueuedForBridge,
            (false, true) if is_restored => KeptAs::QueuedForBridge,
            (false, true) => self.kept_for_bridge(sent, came).unwrap_or(KeptAs::Unknown),
            (_, false) => KeptAs::Unknown,
        };
        if is_from_disk {
            Source::Disk(broker.clone(), kept)
        } else {
            Source::Broker(broker.clone(), kept)
        }
    }

    /// On a bridge, a queued message keeps its retain flag, so only the ledger can tell it from a
    /// retained copy.
    fn kept_for_bridge(&self, sent: Arrival<'_>, came: u64) -> Option<KeptAs> {
        let journeys = &self.snapshot.lab.journeys;
        let journey = journeys.get(journeys.key_of(sent.entry)?)?;
        let hop = journey.hop_with(sent.entry.number)?;
        if came == 0 && hop.is_inferred {
            return None;
        }
        Some(if hop.is_retained { KeptAs::Retained } else { KeptAs::QueuedForBridge })
    }

    /// The number of the start at which a broker has read its disk. A broker with a standby does not
    /// count, because it may have its state from the other machine.
    fn disk_read_at(&self, broker: &Endpoint) -> Option<u64> {
        let board = broker.as_board()?;
        let mut brokers = self.snapshot.system.brokers();
        let (.., broker) = brokers.find(|(_, host, _)| host.name == *board)?;
        if !broker.uses_disk() || broker.settings.standby.is_some() {
            return None;
        }
        Some(self.starts.of_broker(board)?.number)
    }
}

/// Whether a message has the state that `program` shows of `sensor`.
fn has_state(arrival: Arrival<'_>, program: &ProgramView, sensor: &SensorState) -> bool {
    let setup = &program.setup;
    let Some(description) = setup.sensors.get(sensor.place) else { return false };
    let Some((origin, at)) = sensor.origin else { return false };
    let topics = setup.sensor_topics.iter();
    let values =
        topics.filter(|topic| arrival.packet.topic() == Some(&topic.topic)).flat_map(|topic| {
            payload::parse_with_failures(&arrival.publish.payload, topic, &setup.sensors, false)
                .unwrap_or_default()
        });
    values.filter(|(place, _)| *place == Some(sensor.place)).any(|(_, value)| {
        let mut carried = SensorState::default();
        description.show(&mut carried, &value, origin, at);
        carried.words() == sensor.words()
    })
}
