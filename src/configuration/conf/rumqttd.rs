//! The limits of rumqttd: its sizes, and the packets that it refuses or would crash on. The paths
//! in the comments are those of rumqttd 0.20.
//!
//! They are in one place because several parts must agree on them: the adapter that keeps such
//! packets from rumqttd, the relay, the check of a system before the start, and the ledger.

use std::fmt;

use serde::{Deserialize, Serialize};
use twinboard_messaging::mqtt::packet::{Connect, ProtocolLevel};
use twinboard_messaging::mqtt::{Packet, QoS, Topic};

/// What people read for a rumqttd whose state Twinboard saves.
pub const WITH_JOURNAL: &str = "rumqttd with Twinboard's journal";

/// The most bytes of a packet, without its fixed header.
pub const MAX_PACKET_BYTES: usize = 1024 * 1024;
/// The most messages with QoS 1 or 2 that it sends before it waits for an acknowledgement. Retained
/// messages that find no room are left out. [rumqttd 0.20, `router/iobufs.rs`]
pub const MAX_INFLIGHT: usize = 100;
/// The most retained messages that it sends for a filter with QoS 0. [rumqttd 0.20, `router/routing.rs`]
pub const MAX_RETAINED: usize = 200;

/// Each filter has one log for all its subscribers, which also keeps the delivered messages. The
/// log consists of segments, and the oldest one is dropped when a new one begins.
/// [rumqttd 0.20, `segments/mod.rs`]
///
/// A segment holds at least one message of any size, so many small segments also hold many large
/// messages.
pub const SEGMENTS: usize = 128;
/// A segment is full at this size, as [`size_in_log`] counts it.
pub const SEGMENT_BYTES: usize = 16 * 1024;

/// How much of a segment a message fills, in bytes. It takes several hundred more in memory.
/// [rumqttd 0.20, `router/logs.rs`]
pub fn size_in_log(topic: &Topic, payload: &[u8]) -> usize {
    (4 + topic.as_str().len() + payload.len()).min(SEGMENT_BYTES)
}

/// Why rumqttd or its adapter refuses a filter in the SUBACK, or else closes the connection without
/// an answer.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Refusal {
    /// The client uses this protocol level, but the listener speaks only MQTT 3.1.1.
    Version(u8),
    NoKeepAlive,
    /// rumqttd refuses this id, and would panic at the next attempt. [rumqttd 0.20, `server/broker.rs`]
    ClientId(String),
    /// rumqttd would panic at this topic, because it looks at its first byte alone.
    /// [rumqttd 0.20, `protocol/mod.rs`]
    Topic(String),
    /// The message on this topic has more than [`MAX_PACKET_BYTES`].
    TooLarge(String),
    /// rumqttd refuses this filter, because it begins with `$`.
    DollarFilter(String),
    /// rumqttd would panic if the last client of this group left with an unacknowledged message.
    /// [rumqttd 0.20, `router/routing.rs`]
    SharedFilter(String),
}

/// Whether a connection to rumqttd survives a packet. It does survive a refused subscription.
pub fn check_packet(packet: &Packet) -> Result<(), Refusal> {
    match packet {
        Packet::Connect(connect) => check_connect(connect),
        Packet::Publish(publish) => check_message(&publish.topic, &publish.payload, publish.qos),
        _ => Ok(()),
    }
}

pub fn check_connect(connect: &Connect) -> Result<(), Refusal> {
    check_version(connect.level)?;
    if connect.keep_alive_s == 0 {
        return Err(Refusal::NoKeepAlive);
    }
    check_client_id(connect.client_id.as_str())?;
    match &connect.will {
        Some(will) => check_topic(will.message.topic.as_str()),
        None => Ok(()),
    }
}

pub(crate) fn check_version(level: ProtocolLevel) -> Result<(), Refusal> {
    match level {
        ProtocolLevel::V311 => Ok(()),
        other => Err(Refusal::Version(other.number())),
    }
}

pub fn check_client_id(id: &str) -> Result<(), Refusal> {
    if id.contains(['+', '$', '#', '/']) {
        return Err(Refusal::ClientId(id.to_owned()));
    }
    Ok(())
}

pub fn check_topic(topic: &str) -> Result<(), Refusal> {
    if topic.starts_with(|first: char| !first.is_ascii()) {
        return Err(Refusal::Topic(topic.to_owned()));
    }
    Ok(())
}

pub fn check_message(topic: &Topic, payload: &[u8], qos: QoS) -> Result<(), Refusal> {
    check_topic(topic.as_str())?;
    // The length of the topic and the packet id have two bytes each.
    let overhead = if qos == QoS::AtMostOnce { 2 } else { 4 };
    if overhead + topic.as_str().len() + payload.len() > MAX_PACKET_BYTES {
        return Err(Refusal::TooLarge(topic.to_string()));
    }
    Ok(())
}

/// `is_acknowledged` says that the subscription has QoS 1 or 2.
pub fn check_subscription(
    filter: &str,
    is_acknowledged: bool,
    is_clean_session: bool,
) -> Result<(), Refusal> {
    if filter.starts_with('$') && !filter.starts_with("$share") {
        return Err(Refusal::DollarFilter(filter.to_owned()));
    }
    if filter.starts_with("$share/") && is_acknowledged && !is_clean_session {
        return Err(Refusal::SharedFilter(filter.to_owned()));
    }
    Ok(())
}

impl fmt::Display for Refusal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Version(level) => {
                f.write_str("rumqttd accepts only MQTT 3.1.1 here, and not ")?;
                match ProtocolLevel::of_number(*level) {
                    ProtocolLevel::V31 => f.write_str("MQTT 3.1"),
                    ProtocolLevel::V5 => f.write_str("MQTT 5"),
                    _ => write!(f, "the protocol level {level}"),
                }
            }
            Self::NoKeepAlive => f.write_str("rumqttd does not accept a keep-alive of 0"),
            Self::ClientId(id) => {
                write!(f, "rumqttd does not accept the client id `{id}`, which has one of + $ # /")
            }
            Self::Topic(topic) => write!(
                f,
                "rumqttd would crash at the topic `{topic}`, whose first character is not ASCII"
            ),
            Self::TooLarge(topic) => {
                write!(f, "the message on `{topic}` is too large for rumqttd, which accepts 1 MiB")
            }
            Self::DollarFilter(filter) => {
                write!(f, "rumqttd does not accept the filter `{filter}`, which begins with $")
            }
            Self::SharedFilter(filter) => write!(
                f,
                "rumqttd can crash if a persistent session has the shared subscription \
                 `{filter}` with QoS 1 or 2"
            ),
        }
    }
}
