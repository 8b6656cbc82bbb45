//! A [`Handshake`] is the packets that bring one message over one hop: one with QoS 0, two with
//! QoS 1 and four with QoS 2, and more after a broken connection.
//!
//! ```text
//! trace, held packets --- reader ---> Handshake --- steps ---> what each side does with each packet
//!                                               |-- outcome -> how often the subscribers got it
//!                                               '-- occasion -> why its message was sent
//! ```

mod occasion;
mod outcome;
mod reader;
mod steps;

use std::time::Duration;

pub use self::occasion::Occasion;
pub use self::outcome::{Explanation, Summary};
pub use self::reader::Reader;
pub use self::steps::{ReceiverAction, Step};
use twinboard_messaging::cable::Direction;
use twinboard_messaging::mqtt::packet::Publish;
use twinboard_messaging::mqtt::{PacketId, PacketKind, QoS, Reason};

use crate::trace::PacketEvent;
use crate::verdict::journey::JourneyKey;

#[derive(Debug, Clone)]
pub struct Handshake {
    pub key: HandshakeKey,
    /// Its first PUBLISH.
    pub first: PacketEvent,
    pub publish: Publish,
    /// Its packets so far. There is at least one.
    pub transfers: Vec<Transfer>,
    /// `None` while the ledger has not caught up with its message.
    pub occasion: Option<Occasion>,
    journey: Option<JourneyKey>,
    /// The entry of the change of a sensor that its message carries.
    change: Option<u64>,
    /// Whether its PUBLISH came soon after a CONNACK or a subscription, as retained copies do.
    follows_subscription: bool,
    /// Whether a new connection has taken up its session since its last packet was lost.
    is_resumed: bool,
    /// Why no further packet is expected, although the last one has not passed.
    stop: Option<Stop>,
    /// What has happened to the receiver since the last packet that reached it.
    receiver_history: ReceiverHistory,
}

/// Stays the same when a held PUBLISH passes. It is valid only within one [`Reader`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct HandshakeKey {
    connection: u64,
    direction: Direction,
    /// Counts the handshakes that have begun there.
    number: u64,
}

/// One packet of a handshake.
#[derive(Debug, Clone, Copy)]
pub struct Transfer {
    pub kind: PacketKind,
    pub id: Option<PacketId>,
    pub passage: Passage,
    /// The reason code with which an acknowledgement refuses the message or its id.
    pub error: Option<Reason>,
    /// The number and the time of its trace entry; `None` if it has not left its cable.
    pub entry: Option<(u64, Duration)>,
    connection: u64,
    receiver_history: ReceiverHistory,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Passage {
    Passed,
    /// The connection ended before the packet arrived, and perhaps before it was sent.
    Broken,
    Dropped,
    /// It waits in its cable, and has this index among the held packets of the snapshot.
    Held(usize),
    /// It has not been sent yet. Only a [`Step`] can be in this state.
    ToCome,
}

impl Passage {
    pub fn is_lost(self) -> bool {
        matches!(self, Self::Broken | Self::Dropped)
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Stop {
    /// The next connection has a new session.
    SessionLost,
    /// rumqttd would close the connection at a resent PUBREL, so the relay answers that itself.
    EndedByRelay,
    /// An acknowledgement has an error code.
    Refused,
    /// In that new session, the sender has given its packet id to another message.
    IdReused,
}

/// What can make a receiver forget a packet id, from the mildest to the worst.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum ReceiverHistory {
    Undisturbed,
    Reconnected,
    MayHaveRestarted,
    SessionLost,
}

/// Whether packets of this kind go from the sender of the message to its receiver.
pub fn goes_forward(kind: PacketKind) -> bool {
    matches!(kind, PacketKind::PUBLISH | PacketKind::PUBREL)
}

impl Handshake {
    /// Its packets if nothing goes wrong. [MQTT 3.1.1, section 4.3]
    pub fn plan(&self) -> &'static [PacketKind] {
        match self.publish.qos {
            QoS::AtMostOnce => &[PacketKind::PUBLISH],
            QoS::AtLeastOnce => &[PacketKind::PUBLISH, PacketKind::PUBACK],
            QoS::ExactlyOnce => {
                &[PacketKind::PUBLISH, PacketKind::PUBREC, PacketKind::PUBREL, PacketKind::PUBCOMP]
            }
        }
    }

    /// The place of a packet in the [plan](Self::plan), from 1.
    pub fn number_of(&self, kind: PacketKind) -> usize {
        self.plan().partition_point(|planned| *planned <= kind)
    }

    fn last(&self) -> &Transfer {
        self.transfers.last().expect("a handshake begins with its PUBLISH")
    }

    fn has_passed(&self, kind: PacketKind) -> bool {
        self.transfers.iter().any(|it| it.kind == kind && it.passage == Passage::Passed)
    }

    pub fn is_complete(&self) -> bool {
        self.plan().last().is_some_and(|kind| self.has_passed(*kind))
    }

    /// Whether its last packet was lost. Only a new connection can continue it. [MQTT-4.4.0-1]
    pub fn is_interrupted(&self) -> bool {
        self.last().passage.is_lost()
    }

    pub fn is_open(&self) -> bool {
        self.held().is_some() || !self.to_come().is_empty()
    }

    /// The index of its first waiting packet among the held packets of the snapshot.
    pub fn held(&self) -> Option<usize> {
        self.transfers.iter().find_map(|transfer| match transfer.passage {
            Passage::Held(index) => Some(index),
            _ => None,
        })
    }

    /// Whether the held packet with this index is one of its own.
    pub fn holds(&self, index: usize) -> bool {
        self.transfers.iter().any(|transfer| transfer.passage == Passage::Held(index))
    }

    /// The packets that have not been sent yet.
    fn to_come(&self) -> &'static [PacketKind] {
        if self.stop.is_some() || self.is_complete() || self.publish.qos == QoS::AtMostOnce {
            return &[];
        }
        let done = if !self.is_interrupted() {
            self.number_of(self.last().kind)
        } else if self.has_passed(PacketKind::PUBREC) {
            self.number_of(PacketKind::PUBREC)
        } else {
            0
        };
        &self.plan()[done..]
    }

    /// The numbers of its trace entries.
    pub fn entries(&self) -> impl Iterator<Item = u64> {
        self.transfers.iter().filter_map(|transfer| Some(transfer.entry?.0))
    }

    /// Whether a PUBLISH has the same ends and the same content.
    pub(crate) fn has_message_of(&self, packet: &PacketEvent) -> bool {
        packet.publish().is_some_and(|publish| publish.payload == self.publish.payload)
            && packet.topic() == self.first.topic()
            && self.is_on_way_of(packet, PacketKind::PUBLISH)
    }

    /// Whether a packet goes between its ends, in the direction that its `kind` has here.
    fn is_on_way_of(&self, packet: &PacketEvent, kind: PacketKind) -> bool {
        (packet.direction == self.first.direction) == goes_forward(kind)
            && self.has_client_of(packet)
    }

    fn has_client_of(&self, packet: &PacketEvent) -> bool {
        let own = &self.first.connection;
        own.cable == packet.connection.cable && own.client == packet.connection.client
    }
}
