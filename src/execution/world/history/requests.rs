//! Records the last requests to the HTTP listeners of brokers, for the windows.
//!
//! A listener translates each request to MQTT, and the trace has only these packets, so the
//! requests are reconstructed from them. In real time, each request has a connection of its own,
//! and the server reports its path and its status. In simulated time, a program's requests share a
//! connection, and the status follows from the acknowledgement.

use std::collections::{BTreeMap, VecDeque};
use std::net::SocketAddr;
use std::time::Duration;

use twinboard_configuration::system::HostName;
use twinboard_messaging::broker::http;
use twinboard_messaging::cable::Direction;
use twinboard_messaging::mqtt::{Packet, Reason};

use crate::trace::{Connection, Endpoint, Entry, PacketEvent, payload_preview};

/// How many requests are kept.
const MAX_REQUESTS: usize = 300;
pub const PUBLISH: &str = "POST /publish";

/// A request, as far as it is known yet.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct HttpRequest {
    pub at: Duration,
    /// See [`caller`].
    pub caller: Endpoint,
    pub board: HostName,
    /// The method and the path; none until they are known.
    pub line: Option<String>,
    /// The topic and the first characters of the payload, if it publishes.
    pub message: Option<(String, String)>,
    /// None until it is answered.
    pub status: Option<u16>,
    /// The number of its connection. A request that needs no broker has none.
    pub connection: Option<u64>,
    /// The number of the trace entry at which it begins.
    pub entry: u64,
    peer: Option<SocketAddr>,
}

/// The program that has opened a connection, or one name for all clients from outside.
pub fn caller(connection: &Connection) -> Endpoint {
    match &connection.dialer {
        program @ Endpoint::Program(_) => program.clone(),
        _ => outside(),
    }
}

fn outside() -> Endpoint {
    Endpoint::Outside("HTTP client".to_owned())
}

/// How the MQTT connection of a CONNECT is used for requests.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Carries {
    OneRequest,
    /// Each PUBLISH is a request.
    ManyRequests,
}

impl Carries {
    /// None unless the packet is the CONNECT of such a connection.
    pub fn of(packet: &PacketEvent) -> Option<Self> {
        let Packet::Connect(connect) = packet.packet()? else { return None };
        let is_shared = matches!(packet.connection.dialer, Endpoint::Program(_))
            && !connect.client_id.as_str().is_empty();
        if !http::is_for_http(connect) {
            return None;
        }
        Some(if is_shared { Self::ManyRequests } else { Self::OneRequest })
    }
}

/// The last requests to all brokers.
#[derive(Debug, Clone, Default)]
pub struct Requests {
    /// The oldest first.
    pub all: VecDeque<HttpRequest>,
    /// The open MQTT connections that carry requests, by their numbers.
    open: BTreeMap<u64, Carries>,
}

impl Requests {
    /// Whether [`Self::record`] has something to do for this packet.
    pub(super) fn concerns(&self, packet: &PacketEvent) -> bool {
        self.is_open(packet.connection.number) || Carries::of(packet).is_some()
    }

    pub(super) fn is_open(&self, connection: u64) -> bool {
        self.open.contains_key(&connection)
    }

    pub(super) fn has_one_request(&self, connection: u64) -> bool {
        self.open.get(&connection) == Some(&Carries::OneRequest)
    }

    /// Begins or completes a request with a packet. `peer` is the address from which the packet's
    /// connection comes, by which the server's answer is matched later.
    pub(super) fn record(&mut self, entry: &Entry, packet: &PacketEvent, peer: Option<SocketAddr>) {
        let number = packet.connection.number;
        if let Some(carries) = Carries::of(packet) {
            self.open.insert(number, carries);
        }
        let is_shared = self.open.get(&number) == Some(&Carries::ManyRequests);
        match (packet.packet(), packet.direction) {
            (Some(Packet::Connect(_)), _) if !is_shared => self.begin(entry, packet, peer),
            (Some(Packet::Publish(publish)), Direction::Out) => {
                if is_shared {
                    self.begin(entry, packet, peer);
                }
                if let Some(request) = self.last_of(number) {
                    request.line = Some(PUBLISH.to_owned());
                    request.message = Some((
                        publish.topic.as_str().to_owned(),
                        payload_preview(&publish.payload),
                    ));
                }
            }
            (Some(Packet::PubAck(ack) | Packet::PubRec(ack)), Direction::In)
                if is_shared && packet.outcome.arrived() =>
            {
                let mut open =
                    self.all.iter_mut().filter(|request| request.connection == Some(number));
                if let Some(request) = open.find(|request| request.status.is_none()) {
                    request.status = Some(status_of(ack.reason, packet));
                }
            }
            _ => {}
        }
    }

    pub(super) fn close(&mut self, connection: u64) {
        self.open.remove(&connection);
    }

    /// Notes what the server has answered to the client at `peer`.
    #[cfg(feature = "live")]
    pub(crate) fn answered(
        &mut self,
        at: Duration,
        board: HostName,
        peer: Option<SocketAddr>,
        line: String,
        status: u16,
    ) {
        let is_unanswered = |request: &&mut HttpRequest| {
            peer.is_some() && request.peer == peer && request.status.is_none()
        };
        let line = Some(line);
        let status = Some(status);
        if let Some(request) = self.all.iter_mut().rfind(is_unanswered) {
            request.line = line;
            request.status = status;
            return;
        }
        self.push(HttpRequest {
            at,
            caller: outside(),
            board,
            line,
            message: None,
            status,
            connection: None,
            entry: 0,
            peer,
        });
    }

    fn begin(&mut self, entry: &Entry, packet: &PacketEvent, peer: Option<SocketAddr>) {
        let Some(board) = packet.connection.target.as_board().cloned() else { return };
        self.push(HttpRequest {
            at: entry.at,
            caller: caller(&packet.connection),
            board,
            line: None,
            message: None,
            status: None,
            connection: Some(packet.connection.number),
            entry: entry.number,
            peer,
        });
    }

    fn last_of(&mut self, connection: u64) -> Option<&mut HttpRequest> {
        self.all.iter_mut().rfind(|request| request.connection == Some(connection))
    }

    fn push(&mut self, request: HttpRequest) {
        if self.all.len() == MAX_REQUESTS {
            self.all.pop_front();
        }
        self.all.push_back(request);
    }
}

/// The status for the acknowledgement of a request's message.
pub fn status_of(reason: Reason, packet: &PacketEvent) -> u16 {
    http::status(reason, packet.topic().is_some_and(http::is_for_bridge))
}
