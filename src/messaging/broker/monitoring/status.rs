//! A summary of a broker's state for display: its sessions, queues, bridges and retained messages.
//! The windows get it in their snapshots. The lists of messages are cut short. The broker's
//! decisions must not depend on it.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

pub use super::topics::FromDisk;
pub use super::topics::TopicTable;
use crate::broker::storage::durable::Stage;
use crate::mqtt::{ClientId, Filter, Message, QoS, Topic};

/// How many retained messages a status has.
pub const MAX_RETAINED: usize = 200;
/// How many waiting messages a status has for each session.
pub const MAX_WAITING: usize = 20;

/// A broker at one moment.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Status {
    /// Retained messages outside `$SYS`.
    pub retained: usize,
    /// Some of them, sorted by topic.
    pub retained_messages: Vec<Arc<Message>>,
    /// Messages that were not delivered to a subscribed session, since the start.
    pub refused: u64,
    /// Why the store takes no new messages; `None` if it does.
    pub store_error: Option<String>,
    /// Sessions of clients in order of their ids, without those of bridges.
    pub sessions: Vec<SessionStatus>,
    /// Bridges, in the order of the settings.
    pub bridges: Vec<BridgeStatus>,
    /// Set if it has a standby or is one.
    pub role: Option<Role>,
    /// Empty without [`Settings::trace`](crate::broker::Settings::trace).
    pub topics: TopicTable,
}

/// What a machine does whose broker has a standby: see [`crate::standby`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Role {
    /// It serves clients. `is_copied` says that the standby has its whole state.
    Primary { is_copied: bool },
    /// It serves no clients until its standby has its whole state.
    Waiting,
    /// It copies the state of the primary. `can_take_over` says that it has all of it.
    Standby { can_take_over: bool },
}

impl fmt::Display for Role {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Primary { is_copied: true } => "primary with a standby",
            Self::Primary { is_copied: false } => "primary without a standby",
            Self::Waiting => "waits for its standby",
            Self::Standby { can_take_over: true } => "standby, can take over",
            Self::Standby { can_take_over: false } => "standby without the newest state",
        })
    }
}

/// The session of one client.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SessionStatus {
    pub client: ClientId,
    pub connected: bool,
    /// Whether it outlives its connections.
    pub persistent: bool,
    /// Whether it is that of another broker, for which more messages can wait.
    pub is_link: bool,
    /// Messages queued or in flight to it.
    pub queued: usize,
    /// The first of them, oldest first.
    pub waiting: Vec<WaitingMessage>,
    pub subscriptions: Vec<(Filter, QoS)>,
    /// The subscriber with a long queue for which this client's messages wait.
    pub waits_for: Option<ClientId>,
}

/// A message that is queued or in flight to a session.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct WaitingMessage {
    pub topic: Topic,
    pub qos: QoS,
    pub stage: Stage,
}

/// One of the broker's own bridges.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BridgeStatus {
    pub name: String,
    pub state: BridgeState,
    /// Messages queued or in flight to the remote broker.
    pub queued: usize,
    /// The first of them, oldest first.
    pub waiting: Vec<WaitingMessage>,
    /// The subscriber with a long queue for which messages from the remote broker wait.
    pub waits_for: Option<ClientId>,
    /// Messages sent to the remote broker since the start.
    pub sent: u64,
    /// Messages received from the remote broker since the start.
    pub received: u64,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum BridgeState {
    /// Not started, or stopped.
    Stopped,
    /// Opening the connection, or waiting for CONNACK.
    Connecting,
    /// Connected.
    Connected { since: Duration },
    /// Connects again at `until`.
    Waiting { until: Duration, reason: String },
}

impl fmt::Display for WaitingMessage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { topic, qos, stage } = self;
        match stage {
            Stage::Queued => write!(f, "{topic}, {qos}: queued"),
            Stage::Published(id) if *qos == QoS::AtLeastOnce => {
                write!(f, "{topic}, {qos}: sent as {id}, waits for PUBACK")
            }
            Stage::Published(id) => write!(f, "{topic}, {qos}: sent as {id}, waits for PUBREC"),
            Stage::Released(id) => write!(f, "{topic}, {qos}: sent as {id}, waits for PUBCOMP"),
        }
    }
}
