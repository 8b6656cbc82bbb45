//! The events by which a broker reports its decisions, and the sentence that each is shown as.
//!
//! They go into the broker's log and into the trace. They tell what packets do not show, such as
//! why a message was queued or dropped.

use std::fmt;

use derive_more::Display;
use serde::{Deserialize, Serialize};

use super::ids::ConnId;
use super::storage::durable::MessageId;
use crate::mqtt::{ClientId, Filter, PacketId, QoS, Topic};
use crate::text::{counted, joined};

/// A decision or an observation of the broker. Events marked "Trace" occur several times for each
/// message, and only if [`Settings::trace`](super::Settings::trace) is set.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Event {
    /// A client connected.
    Connected { client: ClientId, conn: ConnId, session_present: bool, clean_session: bool },
    /// A connection or a CONNECT was refused.
    Refused { client: Option<ClientId>, reason: String },
    /// A client's connection ended, with or without DISCONNECT.
    Disconnected { client: ClientId, reason: String },
    /// A session has expired.
    SessionExpired { client: ClientId },
    /// Another node of the cluster has handed over the session of a client that connects here.
    SessionMoved { client: ClientId, node: String, queued: usize },
    /// A client gets a new session, although these nodes have not said whether they have its old one.
    SessionUnreachable { client: ClientId, nodes: Vec<String> },
    /// A session is discarded with its queue, because its client has got a new one at another node.
    SessionLost { client: ClientId, node: String, queued: usize },
    /// What waited for another node of the cluster is discarded, because its session has expired.
    NodeQueueLost { client: ClientId, queued: usize },
    /// Trace: a message was published, with its topic on this broker. The broker's statistics under
    /// `$SYS` are left out; only their delivery to subscribers is reported.
    Published {
        /// Number of the message in this broker.
        message: MessageId,
        /// The packet it came in. `None` for wills and the broker's own messages.
        packet: Option<Box<IncomingPacket>>,
        /// Who published it. `None` for the broker's own messages.
        client: Option<ClientId>,
        topic: Topic,
        qos: QoS,
        retain: bool,
        size_bytes: usize,
    },
    /// Trace: a bridge's rule takes a message out, under its topic on the remote broker. If that
    /// topic is another one, the message gets a new number: `becomes`.
    TakenOut {
        message: MessageId,
        becomes: MessageId,
        client: ClientId,
        rule: String,
        topic: Topic,
    },
    /// Trace: a message was queued for a session.
    Queued { message: MessageId, client: ClientId, qos: QoS, cause: Cause, behind: WaitReason },
    /// Trace: a PUBLISH is sent; it is the next output. A packet that waits for a commit is
    /// reported when it leaves, and never if the connection ends before.
    Sent {
        /// `None` for a bridge's notification to its remote broker: it has no number here.
        message: Option<MessageId>,
        client: ClientId,
        conn: ConnId,
        packet_id: Option<PacketId>,
        topic: Topic,
        qos: QoS,
        retain: bool,
        dup: bool,
        cause: Cause,
    },
    /// Trace: the receiver has the message. PUBACK or PUBCOMP came, or PUBREC had come from a
    /// remote broker that then lost the session.
    Delivered { message: MessageId, client: ClientId },
    /// A session does not get a message: it was refused, or is of no use any more. `message` is
    /// `None` if the broker did not accept it at all.
    Dropped {
        message: Option<MessageId>,
        client: ClientId,
        topic: Topic,
        qos: QoS,
        reason: DropReason,
    },
    /// Trace: a peer sent a retained message that is not newer than the one here. Subscribers get
    /// the newest one again, unless the peer sent its message only because this broker subscribed.
    Outdated { client: ClientId, topic: Topic, newest: Option<MessageId> },
    /// A subscriber read nothing for too long. Until it has read its queue, publishers do not wait
    /// for it, and it loses messages that do not fit into the queue.
    TooSlow { client: ClientId },
    /// A client subscribed, or changed the QoS of a subscription.
    Subscribed { client: ClientId, filter: Filter, qos: QoS },
    /// A client unsubscribed.
    Unsubscribed { client: ClientId, filter: Filter },
    /// Trace: all changes up to this commit are durable. `records` counts the new ones.
    Committed { number: u64, records: usize },
    /// A bridge dials an address.
    BridgeDials { bridge: String, address: String },
    /// A bridge is connected.
    BridgeUp { bridge: String, session_present: bool },
    /// A bridge lost its connection, or could not connect.
    BridgeDown { bridge: String, reason: String },
    /// The remote broker lost a bridge's session that it should have kept.
    RemoteForgot { bridge: String, in_flight: usize },
    /// The remote broker refused a subscription that a bridge's rule needs.
    SubscriptionRefused { bridge: String, filter: Filter },
    /// Commits fail, or the disk is full. Until [`Event::StoreWorks`], the broker refuses new
    /// messages that need the store.
    StoreFails { reason: String },
    /// The store accepts new messages again.
    StoreWorks,
    /// Something has changed between a broker and its standby. The text says what this broker does.
    Standby { text: String },
}

impl Event {
    /// The client that it is about.
    pub fn client(&self) -> Option<&ClientId> {
        match self {
            Self::Connected { client, .. }
            | Self::Disconnected { client, .. }
            | Self::SessionExpired { client }
            | Self::SessionMoved { client, .. }
            | Self::SessionUnreachable { client, .. }
            | Self::SessionLost { client, .. }
            | Self::NodeQueueLost { client, .. }
            | Self::TakenOut { client, .. }
            | Self::Queued { client, .. }
            | Self::Sent { client, .. }
            | Self::Delivered { client, .. }
            | Self::Dropped { client, .. }
            | Self::Outdated { client, .. }
            | Self::TooSlow { client }
            | Self::Subscribed { client, .. }
            | Self::Unsubscribed { client, .. } => Some(client),
            Self::Refused { client, .. } | Self::Published { client, .. } => client.as_ref(),
            Self::Committed { .. }
            | Self::BridgeDials { .. }
            | Self::BridgeUp { .. }
            | Self::BridgeDown { .. }
            | Self::RemoteForgot { .. }
            | Self::SubscriptionRefused { .. }
            | Self::StoreFails { .. }
            | Self::StoreWorks
            | Self::Standby { .. } => None,
        }
    }

    /// The same event with another name for its client, for its sentence.
    #[must_use]
    pub fn with_client(&self, name: impl FnOnce(&ClientId) -> String) -> Self {
        let mut event = self.clone();
        if let Self::Connected { client, .. }
        | Self::Disconnected { client, .. }
        | Self::SessionExpired { client }
        | Self::SessionMoved { client, .. }
        | Self::SessionUnreachable { client, .. }
        | Self::SessionLost { client, .. }
        | Self::NodeQueueLost { client, .. }
        | Self::TakenOut { client, .. }
        | Self::Queued { client, .. }
        | Self::Sent { client, .. }
        | Self::Delivered { client, .. }
        | Self::Dropped { client, .. }
        | Self::Outdated { client, .. }
        | Self::TooSlow { client }
        | Self::Subscribed { client, .. }
        | Self::Unsubscribed { client, .. }
        | Self::Refused { client: Some(client), .. }
        | Self::Published { client: Some(client), .. } = &mut event
        {
            *client = ClientId::new(&name(client));
        }
        event
    }
}

/// The packet that a message came in.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct IncomingPacket {
    pub conn: ConnId,
    /// `None` for QoS 0.
    pub packet_id: Option<PacketId>,
    /// The rule that let the message in, if it came over a bridge.
    pub rule: Option<String>,
}

/// Why a message is sent to a session. It is displayed as the end of the sentence "sent ... to
/// CLIENT", which is empty in the usual case.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize, Display)]
#[serde(rename_all = "snake_case")]
pub enum Cause {
    /// It was published, and a subscription matches.
    #[display("")]
    Live,
    /// It was retained when the session subscribed.
    #[display(", retained, because it subscribed")]
    Subscribed,
    /// It was retained when a bridge connected.
    #[display(", retained, because the bridge connected")]
    BridgeConnected,
}

/// Why a message waits.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize, Display)]
#[serde(rename_all = "snake_case")]
pub enum WaitReason {
    #[display("it is not connected")]
    Offline,
    /// The send window is full, other messages wait already, or the message is not computed yet.
    #[display("too many messages are in flight, or the broker is computing")]
    Window,
    /// The receiver reads more slowly than the broker sends.
    #[display("it does not read")]
    SlowReader,
}

/// What the log says of a bridge when it has connected. `bench` waits for it.
pub const BRIDGE_UP: &str = "is connected";

/// Why a session does not get a message.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, Display,
)]
#[serde(rename_all = "snake_case")]
pub enum DropReason {
    /// `max_queued_messages` or `max_queued_bytes` is reached.
    #[display("its queue is full")]
    QueueFull,
    /// The client does not read, and the message has QoS 0.
    #[display("it does not read")]
    SlowReader,
    /// The client or the bridge has no connection, and the message has QoS 0. This is reported only
    /// with the trace on.
    #[display("it is offline, and QoS 0 messages are not queued")]
    Away,
    /// The packet would be larger than `max_packet_size` or the receiver allows.
    #[display("it exceeds a size limit")]
    TooLarge,
    /// A client published under `$SYS`, where only the broker may publish.
    #[serde(rename = "brokers_own")]
    #[display("only the broker publishes there")]
    ReservedTopic,
    /// The access list does not allow it to the client.
    #[display("the acl_file does not allow it")]
    NotAllowed,
    /// The public service for which the broker stands does not accept it.
    #[display("the service does not accept it")]
    Service,
    /// Its Message Expiry Interval has passed.
    #[display("it has expired")]
    Expired,
    /// The receiver has answered with an error code.
    #[display("the other side refused it")]
    Refused,
    /// The store fails, or its disk is full.
    #[display("the store does not take anything")]
    Store,
    /// `memory_limit` is reached.
    #[display("memory_limit is reached")]
    Memory,
    /// A bridge or a peer is to get it, and their queue is full.
    #[display("the queue of a bridge is full")]
    BridgeFull,
    /// Its sender has more messages in flight than mosquitto takes.
    #[display("more are in flight than max_inflight_messages")]
    InFlight,
    /// The session is that of a bridge, and an HTTP request has published the message only for this
    /// broker. This is reported only with the trace on.
    #[display("its HTTP request names the broker `internal`")]
    Internal,
}

/// A sentence, such as "card1_monitor connected and resumes its session".
impl fmt::Display for Event {
    #[expect(clippy::too_many_lines, reason = "it is a table with one sentence for each event")]
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Connected { client, session_present, clean_session, .. } => {
                let session = match (clean_session, session_present) {
                    (true, _) => "with a clean session",
                    (false, true) => "and resumes its session",
                    (false, false) => "with a new persistent session",
                };
                write!(f, "{client} connected {session}")
            }
            Self::Refused { client: Some(client), reason } if client.as_str().is_empty() => {
                write!(f, "refused a client without an id: {reason}")
            }
            Self::Refused { client: Some(client), reason } => {
                write!(f, "refused {client}: {reason}")
            }
            Self::Refused { client: None, reason } => write!(f, "refused a connection: {reason}"),
            Self::Disconnected { client, reason } => write!(f, "{client} disconnected: {reason}"),
            Self::SessionExpired { client } => write!(f, "the session of {client} has expired"),
            Self::SessionMoved { client, node, queued } => {
                let messages = counted(queued, "queued message");
                write!(f, "the session of {client} has moved here from {node}, with {messages}")
            }
            Self::SessionUnreachable { client, nodes } => {
                let nodes = joined(nodes, "and");
                write!(
                    f,
                    "{client} gets a new session: {nodes} did not answer, and may have its old one"
                )
            }
            Self::SessionLost { client, node, queued } => {
                let messages = counted(queued, "queued message");
                write!(
                    f,
                    "discarded the session of {client} with {messages}: it has a new one at {node}"
                )
            }
            Self::NodeQueueLost { client, queued } => {
                let messages = counted(queued, "queued message");
                write!(f, "discarded {messages} for {client}: that node has not come back")
            }
            Self::TooSlow { client } => {
                write!(f, "{client} reads too slowly: publishers do not wait for it any more")
            }
            Self::Subscribed { client, filter, qos } => {
                write!(f, "{client} is subscribed to {filter} ({qos})")
            }
            Self::Unsubscribed { client, filter } => {
                write!(f, "{client} is not subscribed to {filter} any more")
            }
            Self::Committed { number, records } => {
                write!(f, "commit {number} is durable ({records} records)")
            }
            Self::BridgeDials { bridge, address } => write!(f, "{bridge} connects to {address}"),
            Self::BridgeUp { bridge, session_present } => {
                let session = if *session_present {
                    "the remote broker had kept its session"
                } else {
                    "the remote broker began a new session"
                };
                write!(f, "{bridge} {BRIDGE_UP}; {session}")
            }
            Self::BridgeDown { bridge, reason } => write!(f, "{bridge} is not connected: {reason}"),
            Self::RemoteForgot { bridge, in_flight } => {
                write!(f, "the remote broker of {bridge} has lost its session; ")?;
                match in_flight {
                    0 => f.write_str("no message was in flight"),
                    1 => f.write_str("1 message is sent again"),
                    n => write!(f, "{n} messages are sent again"),
                }
            }
            Self::SubscriptionRefused { bridge, filter } => {
                write!(f, "the remote broker of {bridge} refused a subscription to {filter}")
            }
            Self::StoreFails { reason } => {
                write!(f, "the store does not accept new messages: {reason}")
            }
            Self::StoreWorks => f.write_str("the store accepts new messages again"),
            Self::Standby { text } => f.write_str(text),
            Self::Published { client, topic, qos, retain, size_bytes, packet, .. } => {
                let publisher = client.as_ref().map_or("the broker", ClientId::as_str);
                let retained = if *retain { ", retained" } else { "" };
                let bytes = counted(size_bytes, "byte");
                if let (None, Some(client)) = (packet, client) {
                    return write!(
                        f,
                        "published the will message of {client} on {topic} ({qos}{retained}, {bytes})"
                    );
                }
                write!(f, "{publisher} published {topic} ({qos}{retained}, {bytes})")?;
                match packet.as_ref().and_then(|packet| packet.rule.as_ref()) {
                    Some(rule) => write!(f, ", forwarded by {rule}"),
                    None => Ok(()),
                }
            }
            Self::Dropped { message, client, topic, qos, reason } => {
                write!(f, "{topic} ({qos}) {}", drop_text(*message, client, *reason))
            }
            Self::Outdated { client, topic, newest: Some(_) } => {
                write!(f, "{client} sent an older {topic}: subscribers get the newest again")
            }
            Self::Outdated { client, topic, newest: None } => {
                write!(f, "{client} sent {topic}, which is not newer than the one here: ignored")
            }
            Self::TakenOut { client, rule, topic, .. } => {
                write!(f, "goes out by {client} as {topic} ({rule})")
            }
            Self::Queued { client, behind, .. } => write!(f, "queued for {client}: {behind}"),
            Self::Sent { client, topic, qos, cause, .. } => {
                write!(f, "sent {topic} ({qos}) to {client}{cause}")
            }
            Self::Delivered { client, .. } => write!(f, "{client} has acknowledged it"),
        }
    }
}

/// The end of the sentence about a dropped message, which has no number if it was not accepted.
fn drop_text(message: Option<MessageId>, client: &ClientId, reason: DropReason) -> String {
    match (message, reason) {
        (None, DropReason::NotAllowed | DropReason::InFlight) => {
            format!("of {client} was not accepted: {reason}")
        }
        (None, DropReason::TooLarge) => {
            format!("of {client} was not accepted: it exceeds message_size_limit")
        }
        (_, DropReason::Expired) => format!("was not delivered to {client}: {reason}"),
        _ => format!("was not queued for {client}: {reason}"),
    }
}
