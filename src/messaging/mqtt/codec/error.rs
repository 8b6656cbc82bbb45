//! Why a packet cannot be decoded.

use thiserror::Error;

use crate::mqtt::Reason;
use crate::mqtt::topic::TopicError;

/// Why a packet cannot be decoded.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum DecodeError {
    /// The remaining length has at most four bytes [MQTT 3.1.1, section 2.2.3]. In MQTT 5 it must
    /// have as few bytes as possible [MQTT-1.5.5-1].
    #[error("the remaining length has more than four bytes, or more than it needs")]
    Length,
    /// The packet is larger than `max_packet_size`.
    #[error("a packet of {size} bytes is over max_packet_size {limit}")]
    TooLarge {
        /// The size of the whole packet, in bytes.
        size: usize,
        /// The limit, in bytes.
        limit: usize,
    },
    /// The packet type is reserved, or a reserved flag is set. [MQTT-2.2.2-2]
    #[error("the first byte {0:#04x} is no packet of this version of MQTT")]
    FirstByte(u8),
    /// The packet ends before its last field, or continues after it.
    #[error("{0} is too short or too long for its fields")]
    Size(&'static str),
    /// A field has an invalid value: the packet is malformed.
    #[error("{0}")]
    Value(&'static str),
    /// The fields are valid, but the standard forbids their combination or use: a protocol error.
    #[error("{0}")]
    Protocol(&'static str),
    /// A property that this packet must not have, or must not have twice.
    #[error("the property {id:#04x} has no place in {packet}, or stands there twice")]
    Property {
        /// The property's identifier.
        id: u8,
        /// The name of the packet.
        packet: &'static str,
    },
    /// A topic alias of 0. [MQTT-3.3.2-8]
    #[error("a topic alias is 0")]
    Alias,
    /// A topic name is invalid.
    #[error("{0}")]
    Topic(TopicError),
    /// A topic filter is invalid.
    #[error("{0}")]
    Filter(TopicError),
}

impl DecodeError {
    /// The reason code for the DISCONNECT of MQTT 5. [MQTT 5.0, section 4.13]
    pub fn reason(&self) -> Reason {
        match self {
            Self::TooLarge { .. } => Reason::PacketTooLarge,
            Self::Protocol(_) | Self::Property { .. } => Reason::ProtocolError,
            Self::Alias => Reason::TopicAliasInvalid,
            Self::Topic(_) => Reason::TopicNameInvalid,
            Self::Filter(_) => Reason::TopicFilterInvalid,
            Self::Length | Self::FirstByte(_) | Self::Size(_) | Self::Value(_) => {
                Reason::MalformedPacket
            }
        }
    }
}
