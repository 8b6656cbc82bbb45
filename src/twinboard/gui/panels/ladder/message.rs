//! Finds all packets of the message that is selected in the *Packets* tab, so that their rows and
//! their cables on the map can be highlighted.
//!
//! The journey tells which PUBLISH packets belong to the message. This file adds the
//! acknowledgements of each PUBLISH, its handshake, by reading the entries of the trace.

use std::collections::BTreeSet;

use twinboard_configuration::system::CableName;
use twinboard_execution::trace::{Endpoint, Entry, EntryLog, Event, PacketEvent};
use twinboard_execution::verdict::journey::{Journey, JourneyKey};
use twinboard_execution::world::reading::handshake::Reader;
use twinboard_messaging::mqtt::{Packet, PacketId};

use crate::gui::context::view::ViewContext;

/// The sender and the receiver of a PUBLISH, and its packet id. A handshake can continue on a new
/// connection, so the connection is not part of it.
pub(super) type HandshakeId = (Endpoint, Endpoint, PacketId);

/// The packets of one message that the trace has so far.
#[derive(Debug)]
pub(crate) struct MessagePackets {
    key: JourneyKey,
    /// The way of the message. This copy stays when the ledger forgets the journey.
    pub journey: Option<Journey>,
    /// The handshakes that are not finished.
    open: BTreeSet<HandshakeId>,
    /// The numbers of the entries with its packets.
    numbers: BTreeSet<u64>,
    /// The cables that it passed.
    cables: BTreeSet<CableName>,
    /// The next entry to read.
    next: u64,
}

impl MessagePackets {
    /// Finds the message that an entry belongs to; none if the entry is no PUBLISH and no part of a handshake.
    pub(crate) fn find(cx: &ViewContext, number: u64) -> Option<Self> {
        let (publish, _) = publish_of(&cx.entries, number)?;
        let key = cx.lab.journeys.key_of(publish)?;
        let mut message = Self {
            key,
            journey: None,
            open: BTreeSet::new(),
            numbers: BTreeSet::new(),
            cables: BTreeSet::new(),
            // The key of a journey is the number of its first entry.
            next: key.0,
        };
        message.update(cx);
        Some(message)
    }

    pub(crate) fn cables(&self) -> &BTreeSet<CableName> {
        &self.cables
    }

    pub(crate) fn contains(&self, number: u64) -> bool {
        self.numbers.contains(&number)
    }

    /// Reads the new entries.
    pub(crate) fn update(&mut self, cx: &ViewContext) {
        let end = cx.entries.last_number() + 1;
        if self.next >= end {
            return;
        }
        for entry in cx.entries.since(self.next) {
            if let Event::Packet(event) = &entry.event
                && self.add(event, || cx.lab.journeys.key_of(entry))
            {
                self.numbers.insert(entry.number);
            }
        }
        if let Some(journey) = cx.follower().journey(self.key) {
            self.journey = Some(journey);
        }
        let arrivals =
            self.journey.iter().flat_map(|journey| &journey.hops).filter_map(|hop| hop.arrival());
        self.cables = arrivals.map(|(_, packet)| packet.connection.cable.clone()).collect();
        self.next = end;
    }

    /// Returns whether the packet belongs to the message. `key` gives the journey of a PUBLISH.
    fn add(&mut self, event: &PacketEvent, key: impl Fn() -> Option<JourneyKey>) -> bool {
        let belongs = event.publish().is_some() && key() == Some(self.key);
        if !belongs && self.open.is_empty() {
            return false;
        }
        let Some(handshake) = handshake_id(event) else { return belongs };
        match event.packet() {
            _ if belongs => {
                self.open.insert(handshake);
                true
            }
            // The packet id is used again, for another message.
            Some(Packet::Publish(_)) => {
                self.open.remove(&handshake);
                false
            }
            Some(Packet::PubAck(_) | Packet::PubComp(_)) if event.outcome.arrived() => {
                self.open.remove(&handshake)
            }
            _ => self.open.contains(&handshake),
        }
    }
}

/// The PUBLISH in the entry with this number, or the one that its packet acknowledges.
fn publish_of(log: &EntryLog, number: u64) -> Option<(&Entry, &PacketEvent)> {
    let entry = log.get(number)?;
    let Event::Packet(selected) = &entry.event else { return None };
    if selected.publish().is_some() {
        return Some((entry, selected));
    }
    let id = Some(handshake_id(selected)?);
    let mut earlier = log.iter().rev().skip_while(|entry| entry.number > number);
    earlier.find_map(|entry| match &entry.event {
        Event::Packet(event) if event.publish().is_some() && handshake_id(event) == id => {
            Some((&**entry, event))
        }
        _ => None,
    })
}

/// A reader for the handshake that has the entry with this number.
pub(super) fn handshake_reader(cx: &ViewContext, number: u64) -> Option<Reader> {
    let (entry, publish) = publish_of(&cx.entries, number)?;
    // The PUBLISH may repeat an earlier one.
    let since = cx.lab.journeys.key_of(entry).map_or(entry.number, |key| key.0);
    Some(Reader::of_message(publish, since))
}

/// The handshake that a packet belongs to; none for a PUBLISH with QoS 0 and for other packets.
pub(super) fn handshake_id(event: &PacketEvent) -> Option<HandshakeId> {
    let (sender, receiver, id) = match event.packet()? {
        Packet::Publish(publish) => (event.sender(), event.receiver(), publish.packet_id?),
        Packet::PubRel(ack) => (event.sender(), event.receiver(), ack.id),
        Packet::PubAck(ack) | Packet::PubRec(ack) | Packet::PubComp(ack) => {
            (event.receiver(), event.sender(), ack.id)
        }
        _ => return None,
    };
    Some((sender.clone(), receiver.clone(), id))
}
