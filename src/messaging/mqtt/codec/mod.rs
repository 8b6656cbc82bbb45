//! Encodes and decodes packets. [MQTT 3.1.1 and 5.0, sections 2 and 3]
//!
//! The decoder is strict: it refuses every malformed packet and every protocol error within a
//! single packet, so the broker never gets one. The decoders of `mqtt-protocol-core` 0.7 and
//! rumqttc 0.25 were considered instead. Both accept reserved flag bits, null characters, a will
//! with QoS 3, wildcards in topic names and bytes after the last field. Checking for those needed
//! as much code as decoding. The tests compare with `mqtt-protocol-core`.
//!
//! The encoding depends on the protocol level in CONNECT. A [`Reader`] uses the level of the
//! CONNECT that it has read. To write, pass the level of the connection's CONNECT.

mod body;
mod connect;
mod error;
mod property_rules;
mod read;
mod write;

pub use error::DecodeError;
pub use read::{LARGER_FROM_BROKER, Reader, decode, lengths};
pub use write::{publish_size, write};

/// The maximum size of a packet, fixed header included. [MQTT 3.1.1, section 2.2.3]
pub const MAX_PACKET_SIZE: usize = 5 + (1 << 28) - 1;

/// The bit of the protocol level that bridges set. [mosquitto.conf manual, `try_private`]
const BRIDGE_BIT: u8 = 0x80;

#[cfg(test)]
mod tests;
