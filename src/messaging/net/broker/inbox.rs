//! Carries events to a broker's [owner](super::owner). There are two channels, so that a flood of
//! packets cannot hold up the reports of the store. [`LocalConnector`] uses the first to connect a
//! client of this process without a socket.
//!
//! ```text
//! listeners, connections --- NetworkEvent ---> bounded: connections that are too fast must wait
//! store, dials, handle ---- InternalEvent ---> unbounded: each sender has few events at a time
//! ```

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use bytes::Bytes;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc, oneshot};

use crate::broker::reasons::ConnectFailure;
use crate::broker::{BridgeNumber, ConnId, Input, Settings, Status};
use crate::mqtt::Packet;
use crate::mqtt::Topic;
use crate::mqtt::codec::DecodeError;
use crate::mqtt::packet::ProtocolLevel;
use crate::net::http::client::Connector;
use crate::net::transport::pipe::{ClientInfo, Pipe};
use crate::net::transport::stream::Stream;
use crate::net::transport::tls_websocket::Translation;

/// How many network events may wait.
const MAX_WAITING_EVENTS: usize = 256;

/// How many bytes the waiting packets of all connections may have together.
const BUDGET_BYTES: usize = 8 * 1024 * 1024;

/// The approximate memory of a decoded packet, without its bytes.
const PACKET_BYTES: usize = size_of::<Packet>();

/// An event from a listener or a connection.
#[derive(Debug)]
pub(super) enum NetworkEvent {
    /// A client connected. If there is a translation, the owner must run it to feed the stream.
    Accepted { stream: Stream, translation: Option<Translation> },
    /// Whether the password is right in the CONNECT that comes next.
    PasswordChecked { conn: ConnId, is_correct: bool },
    /// Packets arrived, with `bytes` bytes in all. Dropping the permit returns them to the budget.
    Packets { conn: ConnId, packets: Vec<Packet>, bytes: usize, permit: OwnedSemaphorePermit },
    /// A malformed packet arrived. This is the connection's last event.
    Malformed { conn: ConnId, error: DecodeError },
    /// The connection ended. This is its last event.
    Closed { conn: ConnId, reason: String },
}

/// An event from another part of the broker.
#[derive(Debug)]
pub(super) enum InternalEvent {
    /// Some bytes of a stalled connection were written.
    Written { conn: ConnId },
    /// A connection is not stalled any more.
    Drained { conn: ConnId },
    /// A bridge has reached its remote broker. With TLS, the owner must run the translation.
    Dialled {
        bridge: BridgeNumber,
        stream: Stream,
        level: ProtocolLevel,
        translation: Option<Translation>,
    },
    /// The handshake with a client at this address failed.
    Refused { client: Option<SocketAddr>, reason: String },
    /// Any other input for the core.
    Input(Input),
    /// All commits up to this number are durable.
    Committed { number: u64 },
    /// The configuration has changed.
    Reload(Box<Settings>),
    /// The handle asks for the status.
    Status { answer: oneshot::Sender<Status> },
    /// The handle asks for the retained messages.
    Retained { answer: oneshot::Sender<BTreeMap<Topic, Bytes>> },
}

/// The sender of the unbounded channel. Events for a broker that has ended are ignored.
#[derive(Debug, Clone)]
pub(super) struct InternalSender(pub(in crate::net) mpsc::UnboundedSender<InternalEvent>);

impl InternalSender {
    pub(in crate::net) fn send(&self, event: InternalEvent) {
        if self.0.send(event).is_err() {
            tracing::trace!("an event for a broker that has ended");
        }
    }
}

/// The sender of the bounded channel. Events for a broker that has ended are ignored, as the
/// sender's task will be ended soon too.
#[derive(Debug, Clone)]
pub(super) struct Inbox {
    sender: mpsc::Sender<NetworkEvent>,
    budget: Arc<Semaphore>,
    /// Whether the broker accepts connections: a standby does not.
    is_open: Arc<AtomicBool>,
}

impl Inbox {
    pub(in crate::net) fn new() -> (Self, mpsc::Receiver<NetworkEvent>) {
        let (sender, receiver) = mpsc::channel(MAX_WAITING_EVENTS);
        let budget = Arc::new(Semaphore::new(BUDGET_BYTES));
        (Self { sender, budget, is_open: Arc::default() }, receiver)
    }

    pub(super) fn set_open(&self, open: bool) {
        self.is_open.store(open, Ordering::Release);
    }

    /// Sends packets with `bytes` bytes in all. Waits while the budget is used up. A batch that is
    /// larger than the whole budget takes all of it.
    pub(in crate::net) async fn packets(&self, conn: ConnId, packets: Vec<Packet>, bytes: usize) {
        let cost = (bytes + packets.len() * PACKET_BYTES).min(BUDGET_BYTES);
        let cost = u32::try_from(cost).expect("the budget fits into 32 bits");
        let permit = Arc::clone(&self.budget).acquire_many_owned(cost).await;
        let permit = permit.expect("the semaphore is never closed");
        self.send(NetworkEvent::Packets { conn, packets, bytes, permit }).await;
    }

    /// Sends any other event; false if the broker has ended.
    pub(in crate::net) async fn send(&self, event: NetworkEvent) -> bool {
        self.sender.send(event).await.is_ok()
    }
}

/// Connects to one run of a broker. Clones connect to the same run, and are equal.
#[derive(Debug, Clone)]
pub struct LocalConnector(pub(super) Inbox);

impl LocalConnector {
    /// Opens a connection to the broker, for this client.
    ///
    /// # Errors
    /// With the reason, when the broker has ended or accepts no connections.
    pub(in crate::net) async fn connect(&self, client: ClientInfo) -> Result<Pipe, String> {
        if !self.0.is_open.load(Ordering::Acquire) {
            return Err(ConnectFailure::Refused.to_string());
        }
        let (near, far) = Pipe::pair_for(client);
        let event = NetworkEvent::Accepted { stream: Stream::Pipe(far), translation: None };
        if self.0.send(event).await { Ok(near) } else { Err("the broker has ended".to_owned()) }
    }

    /// Opens the MQTT connections of HTTP requests.
    pub(in crate::net) fn for_http(self) -> Connector {
        Arc::new(move |client| {
            let connector = self.clone();
            Box::pin(async move { connector.connect(client).await.map(Stream::Pipe) })
        })
    }
}

impl PartialEq for LocalConnector {
    fn eq(&self, other: &Self) -> bool {
        self.0.sender.same_channel(&other.0.sender)
    }
}

impl Eq for LocalConnector {}
