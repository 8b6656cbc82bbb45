//! The state of the *handovers* at one node of a [cluster](super::cluster). A handover moves a
//! persistent session to the node at which its client has reconnected, before the CONNACK.
//!
//! ```text
//! new node                        old node                  each third node
//!    |--- Ask ----------------------->|---------------------------->|
//!    |<-- Offer: the filters ---------|<-------------- NoSession ---|
//!    |--- SUBSCRIBE to the filters -->|---------------------------->|
//!    |--- Fetch --------------------->|--- AskForMarker ----------->|
//!    |<-------------------------------|<-- Marker, to both nodes ---|
//!    |<-- Part … Part, Complete ------|
//!    |--- Saved --------------------->|
//! ```
//!
//! Meanwhile, both nodes get the session's messages. Each node puts a *marker* among the messages
//! that it sends: what it has sent before the marker comes with the old node's queue, and the rest
//! is collected by the new node. So the client gets each message once and in order.
//! [Chandy and Lamport, Distributed Snapshots, 1985]
//!
//! The old node queues everything until `Saved`, so an attempt that fails loses nothing.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use crate::broker::ids::{BridgeNumber, ConnId};
use crate::broker::storage::durable::{MessageId, Record};
use crate::broker::storage::numbered::NumberedMessage;
use crate::mqtt::packet::Connect;
use crate::mqtt::{ClientId, Filter, Packet, PacketId};

/// How long the new node waits for the next answer of another node.
pub(super) const ANSWER_TIMEOUT: Duration = Duration::from_secs(2);

#[derive(Debug, Clone, Default)]
pub(crate) struct Handovers {
    /// The clients whose CONNECT waits at this node.
    pub(super) arrivals: BTreeMap<ClientId, Arrival>,
    /// The same clients, by their connections.
    pub(super) waiting: BTreeMap<ConnId, ClientId>,
    /// The sessions that this node has offered to another one.
    pub(super) departures: BTreeMap<ClientId, Departure>,
    /// The sessions that have arrived, until they are reported for the trace.
    pub(super) unreported: Vec<ArrivedSession>,
}

/// A handover at the new node.
#[derive(Debug, Clone)]
pub(super) struct Arrival {
    pub conn: ConnId,
    pub connect: Connect,
    /// What the client has sent after its CONNECT.
    pub packets: Vec<Packet>,
    pub began: Duration,
    pub attempt: u64,
    pub phase: Phase,
    /// When the phase ends at the latest.
    pub deadline: Option<Duration>,
    /// The filters for which this node has subscribed at the others in advance.
    pub filters: Vec<Filter>,
}

#[derive(Debug, Clone)]
pub(super) enum Phase {
    /// The next attempt begins at the deadline.
    Pausing,
    Asking(Answers),
    /// The SUBSCRIBE packets in `awaited` have no SUBACK yet.
    Subscribing {
        old_node: String,
        third_nodes: Vec<String>,
        awaited: Vec<(BridgeNumber, PacketId)>,
    },
    Fetching(Fetched),
}

#[derive(Debug, Clone, Default)]
pub(super) struct Answers {
    pub awaited: BTreeSet<String>,
    pub answered: Vec<String>,
    /// The newest session that was offered. After a partition, several nodes can have one.
    pub offer: Option<Offer>,
}

#[derive(Debug, Clone)]
pub(super) struct Offer {
    pub node: String,
    pub connected_at: Duration,
    pub filters: Vec<Filter>,
}

#[derive(Debug, Clone)]
pub(super) struct Fetched {
    pub old_node: String,
    /// The nodes whose marker has not come, including the old node.
    pub unmarked: BTreeSet<String>,
    pub parts: Vec<Vec<Record>>,
    /// The session's messages that have come after their nodes' markers.
    pub after_markers: Vec<NumberedMessage>,
}

impl Phase {
    /// The node whose offer this node has accepted so far.
    pub(super) fn old_node(&self) -> Option<&str> {
        match self {
            Self::Pausing => None,
            Self::Asking(answers) => answers.offer.as_ref().map(|offer| offer.node.as_str()),
            Self::Subscribing { old_node, .. } | Self::Fetching(Fetched { old_node, .. }) => {
                Some(old_node)
            }
        }
    }
}

/// A handover at the old node.
#[derive(Debug, Clone)]
pub(super) struct Departure {
    pub new_node: String,
    pub attempt: u64,
    /// Until then, nobody else gets the session.
    pub reserved_until: Duration,
    /// The nodes whose marker has come.
    pub marked: BTreeSet<String>,
    /// The nodes whose markers are needed; `None` before `Fetch`.
    pub third_nodes: Option<Vec<String>>,
    /// The messages that have come after their nodes' markers. The new node has them, too.
    pub after_markers: BTreeSet<MessageId>,
    /// Set when the session is sent: the deliveries below this number are the new node's.
    pub sent_below: Option<u64>,
}

#[derive(Debug, Clone)]
pub(super) struct ArrivedSession {
    pub client: ClientId,
    pub old_node: String,
    /// The commit that saves it.
    pub commit: u64,
    /// The old node's number of each message, by its number here.
    pub old_numbers: BTreeMap<MessageId, MessageId>,
}
