//! The control messages by which the nodes of a [cluster](super::cluster) tell each other of
//! sessions, and their format. This file knows no broker.
//!
//! A control message is a PUBLISH on [`TOPIC`], sent to the other node's bridge without a
//! subscription. So no client can publish or receive one. Its payload is a line of JSON, which
//! [records](crate::broker::encode) may follow.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::broker::storage::durable::Record;
use crate::broker::storage::encode::{self, Damaged};
use crate::mqtt::{ClientId, Filter, Message, QoS, Topic};

pub(super) const TOPIC: &str = "$cluster/control";

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Control {
    /// A step of a [handover](super::cluster_handover). The client's new node numbers its attempts.
    Handover { client: ClientId, attempt: u64, step: Step },
    /// A third node has a disk, and subscribes to these filters. If it is offline, its session
    /// expires after `expires_in`.
    OtherNode { node: String, filters: Vec<Filter>, expires_in: Duration },
    /// The receiver's session has these filters, to which the receiver has not subscribed itself.
    Presubscribed { filters: Vec<Filter> },
}

/// The steps of a handover, in their usual order.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Step {
    /// From the new node to all others: who has the session?
    Ask,
    /// An answer to `Ask`.
    NoSession,
    /// The node cannot give the session now, and the new node should ask again.
    Busy,
    /// The old node's answer to `Ask`. The client last connected there at `connected_at`.
    Offer { connected_at: Duration, filters: Vec<Filter> },
    /// From the new node to each third node: send a `Marker` to me and to `old_node`.
    AskForMarker { old_node: String },
    /// From a third node. Its later messages reach the session at `new_node`.
    Marker { new_node: String },
    /// The new node's marker: send the session when the markers of these nodes have come.
    Fetch { third_nodes: Vec<String> },
    /// From the old node: a subscription, a queued message or a handshake.
    Part(#[serde(skip)] Vec<Record>),
    /// The old node's marker, which follows this number of parts.
    Complete { parts: usize },
    /// The new node has saved the session, so the old node can end it.
    Saved,
    /// The new node gives up this attempt.
    Cancel,
}

impl Control {
    /// With QoS 1, a control message keeps its place among the messages for the other node, and
    /// waits until the sender's changes are on disk.
    pub(super) fn qos(&self) -> QoS {
        match self {
            Self::Handover {
                step: Step::Marker { .. } | Step::Fetch { .. } | Step::Complete { .. } | Step::Saved,
                ..
            } => QoS::AtLeastOnce,
            _ => QoS::AtMostOnce,
        }
    }

    pub(super) fn to_message(&self) -> Message {
        let mut payload = serde_json::to_vec(self).expect("a control message has no map");
        if let Self::Handover { step: Step::Part(records), .. } = self {
            payload.push(b'\n');
            for record in records {
                encode::put(record, &mut payload);
            }
        }
        Message::new(Topic::parse(TOPIC).expect("a valid topic"), payload, self.qos(), false)
    }

    pub(super) fn parse(payload: &[u8]) -> Result<Self, Damaged> {
        let mut parts = payload.splitn(2, |byte| *byte == b'\n');
        let mut control = serde_json::from_slice(parts.next().unwrap_or_default())?;
        if let Self::Handover { step: Step::Part(records), .. } = &mut control {
            *records = encode::take_all(parts.next().unwrap_or_default())?;
        }
        Ok(control)
    }
}
