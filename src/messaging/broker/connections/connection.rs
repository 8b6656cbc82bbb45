//! The broker's state of one network connection: who is at the other end (here called the peer),
//! the limits that both sides have agreed on, and the outgoing packets that wait for a commit.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use super::blocked::Blocked;
use super::http::accepts_message;
use super::topic_aliases::Aliases;
use crate::broker::event::Event;
use crate::broker::ids::{BridgeNumber, SessionKey};
use crate::broker::routing::retained::PendingRetained;
use crate::broker::shrink::Shrink;
use crate::broker::storage::durable::MessageId;
use crate::mqtt::packet::ProtocolLevel;
use crate::mqtt::{Packet, PacketId, Properties, Property, Reason};

/// Only peers that accept packets of this many bytes get reason strings.
const MIN_SIZE_FOR_REASON: usize = 512;

/// About how much the kernels of two machines hold for a connection.
const SOCKET_BYTES: usize = 2 << 20;

/// Who is at the other end of a connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(crate) enum PeerKind {
    /// CONNECT has not come yet.
    #[default]
    Unidentified,
    Client(SessionKey),
    /// The remote broker of one of this broker's bridges.
    RemoteBroker(BridgeNumber),
}

/// A packet and its trace event, which is boxed because tracing is usually off.
pub(crate) type TracedPacket = (Packet, Option<Box<Event>>);

/// The QoS 0 messages that a broker like mosquitto has sent since a connection stalled.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Backlog {
    bytes_in_socket: usize,
    /// The messages that did not fit into the socket.
    messages_behind: usize,
}

/// A connection with a client, or with the remote broker of a bridge. What outlives the connection
/// is in its session.
#[derive(Debug, Clone, Default)]
pub(crate) struct Connection {
    pub peer: PeerKind,
    /// The port of the listener at which it came in.
    pub port: Option<u16>,
    /// The result of the slow password check, if the caller has made it beforehand.
    pub is_password_correct: Option<bool>,
    /// The user that its certificate names. It counts instead of the login in CONNECT.
    pub certified_user: Option<Box<str>>,
    /// Protocol level, known after CONNECT.
    pub level: ProtocolLevel,
    /// Packets that wait for a commit, with its number (0 for none). Later packets wait behind
    /// them, because the order must not change. [MQTT-4.6.0]
    outbox: VecDeque<(u64, TracedPacket)>,
    held_bytes: usize,
    /// Whether the peer reads more slowly than the broker sends.
    pub stalled: bool,
    pub last_received: Duration,
    /// When the last packet was sent. A bridge's keep-alive counts from this or `last_received`,
    /// whichever is earlier.
    pub last_sent: Duration,
    /// How long a client may be silent; `None` means for ever. [MQTT-3.1.2-22; 3.1.1:
    /// MQTT-3.1.2-24]
    pub inactivity_timeout: Option<Duration>,
    /// When [`Timer::Inactivity`](crate::broker::timers::Timer::Inactivity) is due.
    pub inactivity_timer_at: Option<Duration>,
    /// Whether CONNECT said that it comes from a bridge (mosquitto's `try_private`).
    pub bridge_bit: bool,
    /// The peer's Maximum Packet Size, in bytes.
    pub max_packet_size: usize,
    /// Request Problem Information: whether any packet may have a reason string.
    pub wants_reasons: bool,
    /// Whether no packet has a reason string, as with mosquitto.
    pub omits_reasons: bool,
    pub aliases: Aliases,
    /// `mount_point` of the listener.
    pub mount_point: Option<Arc<str>>,
    /// Received QoS 2 messages without a final acknowledgement. [MQTT 5.0, section 4.9]
    pub unacknowledged: u16,
    /// Received packets that wait for subscribers.
    pub blocked: Option<Box<Blocked>>,
    /// Whether the caller was told not to read the connection.
    pub paused: bool,
    /// How many packets were sent since the connection stalled. With too many, it is not read.
    pub sent_while_stalled: usize,
    /// See [`Self::add_to_backlog`].
    pub backlog: Backlog,
    /// Whether the connection is closed, and only its blocked packets are left.
    pub closed: bool,
    /// The Receive Maximum in CONNACK. Later changes of the limit do not apply here.
    pub receive_maximum: u16,
    pub pending_retained: PendingRetained,
    /// The second in which the last messages came, and their number, for a service with a limit.
    pub messages_in_second: (Duration, u32),
    /// The SUBSCRIBE packets to other nodes that must be answered before the next SUBACK.
    pub awaited_nodes: Vec<(BridgeNumber, PacketId)>,
    /// Whether the client stands for an HTTP request.
    pub is_for_http: bool,
    /// The copies of its message that bridges must deliver before the acknowledgement is sent.
    pub awaited_deliveries: Vec<(SessionKey, MessageId)>,
    /// The computed messages with QoS 0 that are sent, but may not have reached its socket.
    pub unwritten: Vec<MessageId>,
}

impl Connection {
    /// A new connection, closed after `inactivity_timeout` without packets.
    pub(crate) fn new(peer: PeerKind, now: Duration, inactivity_timeout: Option<Duration>) -> Self {
        Self {
            peer,
            last_received: now,
            last_sent: now,
            inactivity_timeout,
            max_packet_size: usize::MAX,
            wants_reasons: true,
            ..Self::default()
        }
    }

    /// Whether mosquitto has room for a message of QoS 0 on a stalled connection: in the socket, or among the `most`
    /// packets behind it. 0 means no limit.
    pub(crate) fn add_to_backlog(&mut self, size_bytes: usize, most: usize) -> bool {
        let Backlog { bytes_in_socket: bytes, messages_behind: messages } = &mut self.backlog;
        if *bytes < SOCKET_BYTES {
            *bytes += size_bytes;
        } else {
            *messages += 1;
        }
        self.pending_retained.is_empty() && (most == 0 || *messages <= most)
    }

    /// Holds a packet back until `commit` is durable and all earlier packets are sent.
    pub(crate) fn hold(&mut self, traced: TracedPacket, commit: Option<u64>) {
        self.held_bytes += payload_bytes(&traced.0);
        self.outbox.push_back((commit.unwrap_or(0), traced));
    }

    /// Takes the next packet that is held back, if it need not wait.
    pub(crate) fn pop_durable(&mut self, is_durable: impl Fn(u64) -> bool) -> Option<TracedPacket> {
        let (_, (packet, _)) = self.outbox.front().filter(|(commit, _)| is_durable(*commit))?;
        if self.awaits_others(packet) {
            return None;
        }
        let (_, traced) = self.outbox.pop_front()?;
        self.outbox.shrink();
        self.held_bytes -= payload_bytes(&traced.0);
        self.count_acknowledgement(&traced.0);
        Some(traced)
    }

    /// Whether a packet must wait for other brokers.
    pub(crate) fn awaits_others(&self, packet: &Packet) -> bool {
        !self.awaited_nodes.is_empty() && matches!(packet, Packet::SubAck(_))
            || !self.awaited_deliveries.is_empty() && accepts_message(packet)
    }

    /// Makes the first acknowledgement that is held back a refusal.
    pub(crate) fn refuse_held(&mut self) {
        for (_, (packet, _)) in &mut self.outbox {
            if let Packet::PubAck(ack) | Packet::PubRec(ack) = packet {
                ack.reason = Reason::QuotaExceeded;
                return;
            }
        }
    }

    pub(crate) fn held_packets(&self) -> usize {
        self.outbox.len()
    }

    /// Whether its CONNACK still waits for a commit.
    pub(super) fn holds_connack(&self) -> bool {
        matches!(self.outbox.front(), Some((_, (Packet::ConnAck(_), _))))
    }

    /// Payload bytes in the packets held back.
    pub(crate) fn held_bytes(&self) -> usize {
        self.held_bytes
    }

    /// Sets the peer's Maximum Packet Size. [MQTT 5.0, section 3.1.2.11.4]
    pub(crate) fn set_max_packet_size(&mut self, properties: &Properties) {
        let size = properties.maximum_packet_size().and_then(|size| usize::try_from(size).ok());
        self.max_packet_size = size.unwrap_or(usize::MAX);
    }

    /// A reason string, if the peer allows it in any packet. [MQTT-3.1.2-29]
    pub(crate) fn reason_string(&self, text: &str) -> Properties {
        if self.wants_reasons { self.final_reason_string(text) } else { Properties::NONE }
    }

    /// A reason string for CONNACK or DISCONNECT, which may always have one.
    pub(crate) fn final_reason_string(&self, text: &str) -> Properties {
        let fits = self.level == ProtocolLevel::V5 && self.max_packet_size >= MIN_SIZE_FOR_REASON;
        if fits && !self.omits_reasons {
            Properties::of(&[Property::ReasonString(text)])
        } else {
            Properties::NONE
        }
    }

    /// Gives send quota back to the peer with a final acknowledgement. [MQTT 5.0, section 4.9]
    pub(crate) fn count_acknowledgement(&mut self, packet: &Packet) {
        let is_final = match packet {
            Packet::PubComp(_) => true,
            Packet::PubRec(ack) => ack.reason.is_error(),
            _ => false,
        };
        if is_final {
            self.unacknowledged = self.unacknowledged.saturating_sub(1);
        }
    }
}

fn payload_bytes(packet: &Packet) -> usize {
    if let Packet::Publish(publish) = packet { publish.payload.len() } else { 0 }
}
