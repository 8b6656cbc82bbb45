//! Changes of a broker's state that no packet shows, such as what it has restored from disk.
//! `standby::StateObserver` notices them for the trace.
//!
//! They are not variants of [`Event`](crate::broker::Event), because that enum is public, and a new
//! variant would break its users.

use serde::{Deserialize, Serialize};

use super::inventory::Inventory;
use crate::broker::storage::durable::MessageId;
use crate::mqtt::{ClientId, Filter, PacketId};

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum StateChange {
    /// The broker begins to serve clients, with this state from its disk or from its primary.
    Restored(Inventory),
    /// The broker's standby has replaced its own state with this one.
    Copied(Inventory),
    /// The broker serves no clients any more: it has ended, or is no longer the primary.
    Stopped,
    /// A node of a cluster has ended this session: the client has moved, or the other node has left.
    SessionEnded(ClientId),
    /// A node of a cluster is about to end this session, whose client has asked another node for it
    /// in vain.
    SessionLost(ClientId),
    /// A node of a cluster has saved a session that another node has handed over.
    SessionMoved(MovedSession),
    /// A node of a cluster queues messages on these filters for a node that it has not met.
    /// `client` is the id of that node's bridge.
    Presubscribed { client: ClientId, filters: Vec<Filter> },
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct MovedSession {
    pub client: ClientId,
    /// The new node's bridge to the old node.
    pub bridge: String,
    pub queue: Vec<MovedMessage>,
    /// The QoS 2 messages from the client whose PUBREL has not come.
    pub received: Vec<PacketId>,
}

/// A message in the queue of a moved session.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct MovedMessage {
    pub number: MessageId,
    /// Its number at the old node; `None` if the new node has queued it.
    pub old_number: Option<MessageId>,
}
