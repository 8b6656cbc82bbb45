//! The types of MQTT: topics, filters, `QoS`, messages, packets and their encoding.
//!
//! All functions are pure. This module does not know brokers, sessions, sockets or clocks.

pub mod bridge_rules;
pub mod codec;
pub mod filter;
pub mod heartbeat_topic;
pub mod kind;
pub mod message;
pub mod packet;
pub mod properties;
pub mod reason;
pub mod reused_id;
pub mod rule;
mod serde_text;
pub mod topic;
pub mod topic_index;
pub mod topic_set;

pub use bridge_rules::BridgeRules;
pub use filter::Filter;
pub use kind::PacketKind;
pub use message::{Message, QoS};
pub use packet::{ClientId, Packet, PacketId};
pub use properties::{Properties, Property};
pub use reason::Reason;
pub use rule::{BridgeRule, Direction};
pub use topic::Topic;
pub use topic_index::TopicIndex;
pub use topic_set::TopicSet;
