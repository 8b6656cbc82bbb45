//! What the trace needs to know of a broker besides its events. [`Event`](crate::broker::Event) is released, so it cannot
//! have these.

use serde::{Deserialize, Serialize};

use super::inventory::Inventory;
use crate::mqtt::ClientId;

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum StateChange {
    /// It begins to serve clients, with this state from its disk or from its primary.
    Restored(Inventory),
    /// Its standby has replaced its own state with this one.
    Copied(Inventory),
    /// It serves no clients any more: it has ended, or has stepped down.
    Stopped,
    /// A node of a cluster has ended this session: the client has moved, or the other node has left.
    SessionEnded(ClientId),
}
