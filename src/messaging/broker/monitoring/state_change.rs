//! Changes of a broker's state that no packet shows, such as what it has restored from disk.
//! `standby::StateObserver` notices them for the trace.
//!
//! They are not variants of [`Event`](crate::broker::Event), because that enum is public, and a new
//! variant would break its users.

use serde::{Deserialize, Serialize};

use super::inventory::Inventory;
use crate::mqtt::ClientId;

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
}
