//! The decoded packets of MQTT 3.1.1 and 5. [MQTT 3.1.1 and 5.0, section 3]
//!
//! Both versions use the same types. A packet of 3.1.1 has no properties, and its return code is
//! converted to the nearest reason code of MQTT 5. Fields that 3.1.1 does not have are omitted when
//! a packet is encoded for it.

use std::num::NonZeroU16;
use std::sync::Arc;

use bytes::Bytes;
use derive_more::Display;

use super::properties::Properties;
use super::reason::Reason;
use super::topic::Topic;
use super::{Filter, Message, PacketKind, QoS};

/// A packet identifier, in use until the packet is acknowledged; never 0. [MQTT-2.3.1-1]
pub type PacketId = NonZeroU16;

/// The name that identifies a client and its session at a broker. [MQTT-3.1.3-3]
#[derive(
    Debug,
    Clone,
    PartialEq,
    Eq,
    PartialOrd,
    Ord,
    Hash,
    Default,
    serde::Deserialize,
    serde::Serialize,
    Display,
)]
pub struct ClientId(Arc<str>);

impl ClientId {
    /// Twinboard adds this to the id of a client for whom it reads rumqttd's retained messages on a
    /// second connection.
    pub const RETAINED_SUFFIX: &str = "-retained";

    /// Any UTF-8 string is a client identifier. The broker decides whether it accepts an empty one.
    pub fn new(id: &str) -> Self {
        Self(id.into())
    }

    pub fn as_str(&self) -> &str {
        &self.0
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Packet {
    /// Opens a session.
    Connect(Box<Connect>),
    /// Accepts or refuses a CONNECT.
    ConnAck(ConnAck),
    Publish(Publish),
    /// Acknowledges a QoS 1 message.
    PubAck(Ack),
    /// Acknowledges a QoS 2 message: the receiver is responsible for it now.
    PubRec(Ack),
    /// Answers PUBREC: the sender will not send the message again.
    PubRel(Ack),
    /// Answers PUBREL: the packet id is free again.
    PubComp(Ack),
    Subscribe(Subscribe),
    /// The granted `QoS` or an error for each filter.
    SubAck(FilterAck),
    Unsubscribe(Unsubscribe),
    /// Answers UNSUBSCRIBE; without reasons in 3.1.1.
    UnsubAck(FilterAck),
    PingReq,
    PingResp,
    /// Ends a connection. In 3.1.1 only a client sends it, and the will is discarded.
    /// [MQTT-3.14.4-3]
    Disconnect(Notice),
    /// A step of enhanced authentication; MQTT 5 only.
    Auth(Notice),
}

impl Packet {
    pub fn kind(&self) -> PacketKind {
        match self {
            Self::Connect(_) => PacketKind::CONNECT,
            Self::ConnAck(_) => PacketKind::CONNACK,
            Self::Publish(_) => PacketKind::PUBLISH,
            Self::PubAck(_) => PacketKind::PUBACK,
            Self::PubRec(_) => PacketKind::PUBREC,
            Self::PubRel(_) => PacketKind::PUBREL,
            Self::PubComp(_) => PacketKind::PUBCOMP,
            Self::Subscribe(_) => PacketKind::SUBSCRIBE,
            Self::SubAck(_) => PacketKind::SUBACK,
            Self::Unsubscribe(_) => PacketKind::UNSUBSCRIBE,
            Self::UnsubAck(_) => PacketKind::UNSUBACK,
            Self::PingReq => PacketKind::PINGREQ,
            Self::PingResp => PacketKind::PINGRESP,
            Self::Disconnect(_) => PacketKind::DISCONNECT,
            Self::Auth(_) => PacketKind::AUTH,
        }
    }

    pub fn name(&self) -> &'static str {
        self.kind().name()
    }
}

/// The protocol level of a connection. [MQTT 5.0, section 3.1.2.2]
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default)]
pub enum ProtocolLevel {
    /// MQTT 3.1: level 3, with the protocol name `MQIsdp`.
    V31,
    /// MQTT 3.1.1: level 4.
    #[default]
    V311,
    /// MQTT 5: level 5.
    V5,
    /// Any other level. The broker answers with return code 1. [MQTT-3.1.2-2]
    Unknown(u8),
}

impl ProtocolLevel {
    /// The level with this number, whatever the protocol name is.
    pub fn of_number(number: u8) -> Self {
        match number {
            3 => Self::V31,
            4 => Self::V311,
            5 => Self::V5,
            other => Self::Unknown(other),
        }
    }

    /// The number in CONNECT.
    pub fn number(self) -> u8 {
        match self {
            Self::V31 => 3,
            Self::V311 => 4,
            Self::V5 => 5,
            Self::Unknown(other) => other,
        }
    }

    /// The version of MQTT, such as "3.1.1".
    pub fn as_str(self) -> &'static str {
        match self {
            Self::V31 => "3.1",
            Self::V311 => "3.1.1",
            Self::V5 => "5",
            Self::Unknown(_) => "unknown",
        }
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Connect {
    /// The protocol level, without the bridge bit.
    pub level: ProtocolLevel,
    /// The bit 0x80 of the level, set by bridges: the broker must not send them their own messages,
    /// and must keep the retain flag as published. MQTT 5 has subscription options for that.
    pub bridge: bool,
    pub client_id: ClientId,
    /// Whether to discard an earlier session; in 3.1.1 also this one when its connection ends.
    pub clean_start: bool,
    /// In seconds; 0 for none. The broker closes the connection when it has received no packet for
    /// one and a half times this. [MQTT-3.1.2-22; 3.1.1: MQTT-3.1.2-24]
    pub keep_alive_s: u16,
    /// Published when the connection ends without a DISCONNECT.
    pub will: Option<Will>,
    pub username: Option<String>,
    pub password: Option<Bytes>,
    pub properties: Properties,
}

impl Connect {
    /// A CONNECT of an unknown level, whose other fields cannot be decoded.
    pub fn unknown(level: ProtocolLevel) -> Self {
        Self { level, clean_start: true, ..Self::default() }
    }

    /// The CONNECT with which Twinboard reads retained messages. Its unusual keep-alive tells it
    /// from that of a user's client with a similar id.
    pub(crate) fn of_retained_query(client_id: ClientId) -> Self {
        Self { client_id, keep_alive_s: 61, ..Self::unknown(ProtocolLevel::V311) }
    }

    /// Whether Twinboard reads retained messages on this connection, on behalf of another client.
    pub fn is_of_retained_query(&self) -> bool {
        self.client_id.as_str().ends_with(ClientId::RETAINED_SUFFIX)
            && *self == Self::of_retained_query(self.client_id.clone())
    }

    /// Whether the session outlives the connection.
    pub fn keeps_session(&self) -> bool {
        match self.level {
            ProtocolLevel::V5 => self.properties.session_expiry_s().unwrap_or(0) > 0,
            _ => !self.clean_start,
        }
    }
}

/// A will message and its options. [MQTT 5.0, section 3.1.2.5]
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Will {
    /// The message. `expires_at` is `None` until it is published; see `expiry_s`.
    pub message: Message,
    /// Will Delay Interval: seconds from the end of the connection to the publication.
    pub delay_s: u32,
    /// Message Expiry Interval, in seconds from the publication.
    pub expiry_s: Option<u32>,
}

impl From<Message> for Will {
    fn from(mut message: Message) -> Self {
        let expiry_s = message.properties.message_expiry_s();
        message.properties = message.properties.forwarded();
        Self { message, delay_s: 0, expiry_s }
    }
}

/// CONNACK.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct ConnAck {
    /// Whether the broker continues an earlier session of this client. [MQTT-3.2.2-2]
    pub session_present: bool,
    pub reason: Reason,
    pub properties: Properties,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Publish {
    /// Whether this might be a repeated delivery attempt. [MQTT-3.3.1-1]
    pub dup: bool,
    pub qos: QoS,
    pub retain: bool,
    /// The topic; [`Topic::omitted`] if the packet has only a topic alias.
    pub topic: Topic,
    /// `None` for `QoS` 0. [MQTT-2.3.1-5]
    pub packet_id: Option<PacketId>,
    pub properties: Properties,
    pub payload: Bytes,
}

impl Publish {
    /// A PUBLISH of `message` without properties and without DUP.
    pub fn of(message: &Message, packet_id: Option<PacketId>) -> Self {
        Self {
            dup: false,
            qos: message.qos,
            retain: message.retain,
            topic: message.topic.clone(),
            packet_id,
            properties: Properties::NONE,
            payload: message.payload.clone(),
        }
    }
}

/// PUBACK, PUBREC, PUBREL or PUBCOMP.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Ack {
    /// The id of the acknowledged packet.
    pub id: PacketId,
    pub reason: Reason,
    pub properties: Properties,
}

impl Ack {
    /// Without properties.
    pub fn with_reason(id: PacketId, reason: Reason) -> Self {
        Self { id, reason, properties: Properties::NONE }
    }
}

impl From<PacketId> for Ack {
    fn from(id: PacketId) -> Self {
        Self::with_reason(id, Reason::Success)
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Subscribe {
    pub id: PacketId,
    pub filters: Vec<(Filter, SubscribeOptions)>,
    pub properties: Properties,
}

impl Subscribe {
    /// Without properties.
    pub fn new(id: PacketId, filters: Vec<(Filter, SubscribeOptions)>) -> Self {
        Self { id, filters, properties: Properties::NONE }
    }
}

/// The options of a subscription. [MQTT 5.0, section 3.8.3.1]
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default)]
pub struct SubscribeOptions {
    /// The maximum `QoS` of deliveries.
    pub qos: QoS,
    /// Do not send the client its own messages.
    pub no_local: bool,
    /// Keep the retain flag as published.
    pub retain_as_published: bool,
    pub retain_handling: RetainHandling,
}

impl From<QoS> for SubscribeOptions {
    fn from(qos: QoS) -> Self {
        Self { qos, ..Self::default() }
    }
}

/// When a broker sends the retained messages after a SUBSCRIBE.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub enum RetainHandling {
    #[default]
    Send = 0,
    SendIfNew = 1,
    DoNotSend = 2,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Unsubscribe {
    pub id: PacketId,
    pub filters: Vec<Filter>,
    pub properties: Properties,
}

impl Unsubscribe {
    /// Without properties.
    pub fn new(id: PacketId, filters: Vec<Filter>) -> Self {
        Self { id, filters, properties: Properties::NONE }
    }
}

/// SUBACK or UNSUBACK.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FilterAck {
    /// The id of the acknowledged packet.
    pub id: PacketId,
    /// One for each filter, in the same order. [MQTT-3.8.4-6, MQTT-3.11.3-1]
    pub reasons: Vec<Reason>,
    pub properties: Properties,
}

impl FilterAck {
    /// Without properties.
    pub fn new(id: PacketId, reasons: Vec<Reason>) -> Self {
        Self { id, reasons, properties: Properties::NONE }
    }
}

/// DISCONNECT or AUTH.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Notice {
    pub reason: Reason,
    pub properties: Properties,
}

impl From<Reason> for Notice {
    fn from(reason: Reason) -> Self {
        Self { reason, properties: Properties::NONE }
    }
}
