//! The wire format between a primary and its [standby](crate::standby). It consists of MQTT
//! packets, so that the lab can disturb and record this connection like any other.
//!
//! ```text
//! CONNECT, CONNACK: a user property has each machine's role and its number of starts
//! CONNECT: the password is `standby_secret`, if there is one
//! PUBLISH (QoS 0): pieces of a stream of messages; a count shows a lost packet
//! ```
//!
//! In the stream, a [`LinkMessage`] is its length, the sender's time in microseconds, a byte for
//! its kind, and its fields.

use std::time::Duration;

use bytes::{Buf, BufMut, Bytes, BytesMut};

use crate::broker::durable::StoredRole;
use crate::broker::encode::{self, Damaged};
use crate::broker::{MessageId, Record, StoredState};
use crate::mqtt::packet::{ConnAck, Connect, ProtocolLevel, Publish};
use crate::mqtt::{ClientId, Packet, Properties, Property, QoS, Topic};

/// The user property in CONNECT and CONNACK.
const PROPERTY: &str = "twinboard-standby";
/// The topic of the stream, and the client id of the machine that connects.
pub(super) const TOPIC: &str = "$standby";

/// How many bytes of the stream one packet has.
const PIECE_BYTES: usize = 32 << 10;
/// Room in a packet for all but its topic and its piece: MQTT's header, and the packet count.
const PACKET_OVERHEAD_BYTES: usize = 16;
/// The size of the length that precedes each message in the stream.
const LENGTH_BYTES: usize = size_of::<u64>();

/// What a machine says of itself when it connects.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Introduction {
    /// The higher number wins if both machines act as primary.
    pub(super) start_count: u32,
    pub(super) claim: Claim,
}

/// The role that a machine claims.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Claim {
    Standby,
    Primary,
    /// A primary that has started without the other machine, and has stored messages since. It keeps its role when that
    /// machine comes back. An older version reads this as `Primary`.
    Alone,
}

impl Introduction {
    fn to_properties(self) -> Properties {
        let role = match self.claim {
            Claim::Standby => "standby",
            Claim::Primary => "primary",
            Claim::Alone => "alone",
        };
        let text = format!("{} {role}", self.start_count);
        Properties::of(&[Property::UserProperty(PROPERTY, &text)])
    }

    /// Reads it from the properties of CONNECT or CONNACK.
    pub(super) fn of(properties: &Properties) -> Option<Self> {
        let (start_count, role) = properties.user_property(PROPERTY)?.split_once(' ')?;
        let claim = match role {
            "standby" => Claim::Standby,
            "alone" => Claim::Alone,
            _ => Claim::Primary,
        };
        Some(Self { start_count: start_count.parse().ok()?, claim })
    }

    pub(super) fn to_connect(self, secret: &str) -> Packet {
        let password = Bytes::copy_from_slice(secret.as_bytes());
        Packet::Connect(Box::new(Connect {
            level: ProtocolLevel::V5,
            client_id: ClientId::new(TOPIC),
            clean_start: true,
            password: if secret.is_empty() { None } else { Some(password) },
            properties: self.to_properties(),
            ..Connect::default()
        }))
    }

    pub(super) fn to_connack(self) -> Packet {
        Packet::ConnAck(ConnAck { properties: self.to_properties(), ..ConnAck::default() })
    }
}

/// A message between the two machines.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum LinkMessage {
    /// From the primary: a part of its state.
    Part(Vec<Record>),
    /// The state is complete. Each commit since then follows.
    State(StoredRole),
    /// From the primary: changes that must be stored together.
    Commit(Vec<Record>),
    /// From now on the primary acknowledges only what its standby has, too.
    MayTakeOver,
    /// From the standby: it has stored everything up to the message with this number.
    Stored { number: u64, has_room: bool },
    /// From the primary: it has stopped to serve clients, and the standby takes over.
    HandOver,
}

/// Sends messages as a stream. Packets are made when they can be sent.
#[derive(Debug, Clone, Default)]
pub(super) struct Sender {
    bytes: BytesMut,
    packets: u32,
}

impl Sender {
    pub(super) fn is_empty(&self) -> bool {
        self.bytes.is_empty()
    }

    /// Whether the next packet is as large as it can be.
    pub(super) fn has_piece(&self) -> bool {
        self.bytes.len() >= PIECE_BYTES
    }

    /// Adds a message, which was made at `now`.
    pub(super) fn push(&mut self, now: Duration, message: &LinkMessage) {
        let mut body = Vec::new();
        body.put_u64(u64::try_from(now.as_micros()).unwrap_or(u64::MAX));
        let put_records = |records: &[Record], body: &mut Vec<u8>| {
            for record in records {
                encode::put(record, body);
            }
        };
        match message {
            LinkMessage::Part(records) => {
                body.put_u8(1);
                put_records(records, &mut body);
            }
            LinkMessage::State(role) => {
                body.put_u8(2);
                body.put_u32(role.start_count);
                body.put_u64(role.taken_over_after.map_or(u64::MAX, |id| id.0));
            }
            LinkMessage::Commit(records) => {
                body.put_u8(3);
                put_records(records, &mut body);
            }
            LinkMessage::MayTakeOver => body.put_u8(4),
            LinkMessage::Stored { number, has_room } => {
                body.put_u8(5);
                body.put_u64(*number);
                body.put_u8((*has_room).into());
            }
            LinkMessage::HandOver => body.put_u8(6),
        }
        self.bytes.put_u64(body.len() as u64);
        self.bytes.put_slice(&body);
    }

    /// The next packet. `max_packet_size` is the limit of the receiver, which has the same settings.
    pub(super) fn next_packet(&mut self, max_packet_size: usize) -> Packet {
        let most = max_packet_size
            .saturating_sub(TOPIC.len() + PACKET_OVERHEAD_BYTES)
            .clamp(1, PIECE_BYTES);
        let piece = self.bytes.split_to(most.min(self.bytes.len()));
        let mut payload = BytesMut::with_capacity(piece.len() + size_of::<u32>());
        payload.put_u32(self.packets);
        payload.put(piece);
        self.packets = self.packets.wrapping_add(1);
        Packet::Publish(Publish {
            dup: false,
            qos: QoS::AtMostOnce,
            retain: false,
            topic: Topic::parse(TOPIC).expect("a valid topic"),
            packet_id: None,
            properties: Properties::NONE,
            payload: payload.freeze(),
        })
    }
}

/// Puts the stream together again.
#[derive(Debug, Clone, Default)]
pub(super) struct Receiver {
    bytes: BytesMut,
    packets: u32,
}

impl Receiver {
    /// Adds the payload of a packet. Returns the messages that are complete now, with their times.
    ///
    /// # Errors
    /// When a packet is missing or damaged: the connection is of no use any more.
    pub(super) fn receive(
        &mut self,
        mut payload: Bytes,
    ) -> Result<Vec<(Duration, LinkMessage)>, Damaged> {
        if payload.try_get_u32()? != self.packets {
            return Err(Damaged);
        }
        self.packets = self.packets.wrapping_add(1);
        self.bytes.put(payload);
        let mut messages = Vec::new();
        while let Some(len) = self.bytes.get(..LENGTH_BYTES) {
            let len = usize::try_from((&mut &*len).get_u64())?;
            if self.bytes.len() - LENGTH_BYTES < len {
                break;
            }
            self.bytes.advance(LENGTH_BYTES);
            messages.push(decode(&self.bytes.split_to(len))?);
        }
        Ok(messages)
    }
}

/// The messages in the payload of one packet; none unless it has only whole ones.
pub(super) fn whole_messages(payload: &Bytes) -> Option<Vec<LinkMessage>> {
    let packets = payload.clone().try_get_u32().ok()?;
    let mut receiver = Receiver { packets, ..Receiver::default() };
    let messages = receiver.receive(payload.clone()).ok()?;
    receiver.bytes.is_empty().then(|| messages.into_iter().map(|(_, message)| message).collect())
}

fn decode(mut body: &[u8]) -> Result<(Duration, LinkMessage), Damaged> {
    let at = Duration::from_micros(body.try_get_u64()?);
    let message = match body.try_get_u8()? {
        1 => LinkMessage::Part(encode::take_all(body)?),
        2 => {
            let start_count = body.try_get_u32()?;
            let taken_over_after = match body.try_get_u64()? {
                u64::MAX => None,
                id => Some(MessageId(id)),
            };
            LinkMessage::State(StoredRole { start_count, is_standby: true, taken_over_after })
        }
        3 => LinkMessage::Commit(encode::take_all(body)?),
        4 => LinkMessage::MayTakeOver,
        // A standby of an earlier version does not say whether it has room.
        5 => LinkMessage::Stored {
            number: body.try_get_u64()?,
            has_room: body.try_get_u8().is_ok_and(|byte| byte == 1),
        },
        6 => LinkMessage::HandOver,
        _ => return Err(Damaged),
    };
    Ok((at, message))
}

/// The records that add up to a state, without its role.
pub(super) fn records_of(state: &StoredState) -> Vec<Record> {
    let mut records = Vec::new();
    let messages = state.messages.iter();
    records.extend(
        messages.map(|(id, message)| Record::Message { id: *id, message: message.clone() }),
    );
    records.extend(state.retained.iter().map(|(topic, retained)| Record::Retain {
        topic: topic.clone(),
        id: retained.id,
        origin: retained.origin.clone(),
    }));
    for (client, session) in &state.sessions {
        let client = || client.clone();
        records.push(Record::OpenSession { client: client(), kind: session.kind });
        let subscriptions = session.subscriptions.iter();
        records.extend(subscriptions.map(|(filter, options)| Record::Subscribe {
            client: client(),
            filter: filter.clone(),
            options: *options,
        }));
        let deliveries = session.deliveries.iter();
        records.extend(deliveries.map(|(number, delivery)| Record::Queue {
            client: client(),
            number: *number,
            delivery: delivery.clone(),
        }));
        let received = session.received.iter();
        records.extend(received.map(|(packet_id, digest)| Record::Receive {
            client: client(),
            packet_id: *packet_id,
            digest: *digest,
        }));
        records.extend([
            Record::BridgeRetainedSent { client: client(), rules: session.retained_sent_for },
            Record::MissedRetained { client: client(), missed: session.missed_retained },
            Record::SessionExpiry {
                client: client(),
                expiry: session.expiry,
                ends_at: session.ends_at,
            },
            Record::Will { client: client(), will: session.will },
        ]);
    }
    records
}
