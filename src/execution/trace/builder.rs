//! Makes trace entries from what cables report: it splits the bytes into packets, decodes them, and
//! adds the connection that each belongs to. It works the same for simulated, live and watched
//! systems.
//!
//! Behind a balancer, a packet passes two cables. It is recorded once, at the balancer's cable to
//! the broker, but under the name of the client.
//!
//! The caller numbers the connections. For each, it calls [`TraceBuilder::connection_opened`], then
//! [`TraceBuilder::packet`] for every packet, and at last [`TraceBuilder::connection_closed`].

use std::collections::{BTreeMap, BTreeSet};
#[cfg(feature = "live")]
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use twinboard_configuration::system::name::CableName;
use twinboard_messaging::broker::inventory::PayloadDigest;
use twinboard_messaging::cable::connection::DecodedPacket;
use twinboard_messaging::cable::{ConnectionTracker, Direction, PacketOutcome, frame};
use twinboard_messaging::mqtt::Packet;
use twinboard_messaging::text::visible;

use super::event::Event;
use super::fact::Fact;
use super::secrets;
use crate::trace::connection::{Connection, Endpoint};
use crate::trace::packet::PacketEvent;

/// What a cable connects.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CableEnds {
    pub cable: CableName,
    /// The endpoint that dials; none if any client may dial.
    pub dialer: Option<Endpoint>,
    pub target: Endpoint,
    /// See [`Connection::acl_port`].
    pub acl_port: Option<u16>,
}

impl CableEnds {
    /// A cable to a listener that has no ACL of its own.
    pub fn new(cable: CableName, dialer: Option<Endpoint>, target: Endpoint) -> Self {
        Self { cable, dialer, target, acl_port: None }
    }
}

/// A packet as the cable saw it, not decoded.
#[derive(Debug, Clone)]
pub struct ObservedPacket {
    pub direction: Direction,
    /// When it came to the cable.
    pub received_at: Duration,
    pub outcome: PacketOutcome,
    /// The names of the faults that affected it.
    pub faults: Vec<String>,
    /// Whether the cable repeated it.
    pub repeated: bool,
    /// The bytes of one complete packet.
    pub bytes: Bytes,
}

impl ObservedPacket {
    /// A packet that arrived and that no fault affected.
    pub fn arrived(direction: Direction, received_at: Duration, bytes: Bytes) -> Self {
        let outcome = PacketOutcome::Arrived;
        Self { direction, received_at, outcome, faults: Vec::new(), repeated: false, bytes }
    }
}

/// Tracks all connections of a world, and makes the trace events for their packets.
#[derive(Debug, Clone, Default)]
pub struct TraceBuilder {
    connections: BTreeMap<u64, TrackedConnection>,
    /// The numbers of the connections that were opened through each cable.
    by_cable: BTreeMap<CableName, BTreeSet<u64>>,
}

#[derive(Debug, Clone)]
struct TrackedConnection {
    decoder: ConnectionTracker,
    #[cfg(feature = "live")]
    peer: Option<SocketAddr>,
    connection: Arc<Connection>,
}

impl TraceBuilder {
    /// Starts to track a connection. `peer` names the dialer if the cable does not.
    pub fn connection_opened(&mut self, number: u64, ends: &CableEnds, peer: String) {
        let connection = Connection {
            number,
            cable: ends.cable.clone(),
            dialer: ends.dialer.clone().unwrap_or(Endpoint::Outside(peer)),
            target: ends.target.clone(),
            client: None,
            balancer: None,
            acl_port: ends.acl_port,
        };
        self.by_cable.entry(ends.cable.clone()).or_default().insert(number);
        self.connections.insert(
            number,
            TrackedConnection {
                decoder: ConnectionTracker::default(),
                #[cfg(feature = "live")]
                peer: None,
                connection: Arc::new(connection),
            },
        );
    }

    /// Where the newest connection of a program or bridge leads, which may have several addresses.
    pub fn target(&self, ends: &CableEnds) -> Option<&Endpoint> {
        let dialer = ends.dialer.as_ref()?;
        let numbers = self.by_cable.get(&ends.cable)?.iter().rev();
        let mut connections =
            numbers.filter_map(|number| Some(&self.connections.get(number)?.connection));
        let newest = connections
            .find(|connection| connection.balancer.is_none() && connection.dialer == *dialer)?;
        Some(&newest.target)
    }

    /// Bytes were forwarded without a delay. They contain only complete packets.
    pub fn bytes_forwarded(
        &mut self,
        number: u64,
        direction: Direction,
        at: Duration,
        bytes: &Bytes,
    ) -> Vec<Event> {
        let mut events = Vec::new();
        let mut from = 0;
        while from < bytes.len() {
            let frame = frame::first(&bytes[from..]);
            let size = frame.ok().flatten().map_or(bytes.len() - from, |frame| frame.bytes().len());
            let packet = bytes.slice(from..from + size);
            events.extend(self.packet(number, ObservedPacket::arrived(direction, at, packet)));
            from += size;
        }
        events
    }

    /// A cable has forwarded or lost a packet. Returns none if the connection is not tracked, or if
    /// the packet passed between a client and a balancer: the balancer's own cable reports it. Of a
    /// PUBLISH to such a client, only a note for the verdict is returned.
    pub fn packet(&mut self, number: u64, observed: ObservedPacket) -> Option<Event> {
        let event = self.decode(number, observed)?;
        let is_at_balancer = matches!(event.connection.target, Endpoint::Balancer(_));
        if !is_at_balancer || !event.outcome.arrived() {
            return Some(Event::Packet(event));
        }
        let (Direction::In, Some(publish)) = (event.direction, event.publish()) else {
            return None;
        };
        let client = event.connection.client.clone();
        let payload = PayloadDigest::of(&publish.payload);
        Some(Fact::Forwarded { client, payload }.into())
    }

    /// Notes where a connection comes from, if that is one of a client to a broker.
    #[cfg(feature = "live")]
    pub(crate) fn set_peer(&mut self, number: u64, peer: SocketAddr) {
        if let Some(tracked) = self.connections.get_mut(&number)
            && tracked.is_of_client()
        {
            tracked.peer = Some(peer);
        }
    }

    /// The address of a connection, once, after its CONNECT was decoded. A mere attempt to connect
    /// gets no entry.
    #[cfg(feature = "live")]
    pub(crate) fn take_address(&mut self, connection: u64) -> Option<Fact> {
        let tracked = self.connections.get_mut(&connection)?;
        tracked.decoder.client()?;
        Some(Fact::Address { connection, address: tracked.peer.take()? })
    }

    /// The dialer has closed its end of a connection.
    #[cfg(feature = "live")]
    pub(crate) fn closed_by_dialer(&self, connection: u64) -> Option<Fact> {
        let tracked = self.connections.get(&connection)?;
        if tracked.decoder.client().is_none() || !tracked.is_of_client() {
            return None;
        }
        Some(Fact::ClosedByClient { connection })
    }

    /// Decodes the next packet of a connection; none if the connection is not tracked.
    fn decode(&mut self, number: u64, observed: ObservedPacket) -> Option<PacketEvent> {
        let tracked = self.connections.get_mut(&number)?;
        let ObservedPacket { direction, received_at, outcome, faults, repeated, bytes } = observed;
        let level = tracked.decoder.level();
        let mut decoded = tracked.decoder.decode(direction, &bytes);
        let bytes = secrets::hide(bytes, &mut decoded.packet, level);
        tracked.update_client(&decoded);
        let mut connection = Arc::clone(&tracked.connection);
        if matches!(connection.dialer, Endpoint::Balancer(_)) {
            connection = self.forwarded_connection(&connection);
            self.connections.get_mut(&number)?.connection = Arc::clone(&connection);
        }
        // CONNECT contains its own protocol level.
        let level = match &decoded.packet {
            Ok(Packet::Connect(connect)) => connect.level,
            _ => level,
        };
        Some(PacketEvent {
            connection,
            direction,
            received_at,
            outcome,
            faults,
            repeated,
            level,
            bytes,
            decoded,
        })
    }

    /// The connection of a balancer, as a connection of the client that it forwards.
    fn forwarded_connection(&self, connection: &Connection) -> Arc<Connection> {
        let mut connection = connection.clone();
        let mut clients = self.connections.values().rev().map(|tracked| &tracked.connection);
        let client = clients.find(|client| {
            client.target == connection.dialer && client.client == connection.client
        });
        if let (Some(client), Endpoint::Balancer(balancer)) = (client, &connection.dialer) {
            connection.balancer = Some((balancer.clone(), connection.cable.clone()));
            connection.cable = client.cable.clone();
            connection.dialer = client.dialer.clone();
        }
        Arc::new(connection)
    }

    /// The packets that wait in one direction of a connection. They are decoded with a copy of the
    /// connection's state, because they are not in the trace yet.
    pub fn waiting_packets(
        &self,
        number: u64,
        direction: Direction,
        waiting: &[Bytes],
    ) -> Vec<PacketEvent> {
        let waiting = waiting.iter().map(|bytes| (Duration::ZERO, bytes.clone()));
        self.decode_waiting(number, direction, waiting)
    }

    /// As [`Self::waiting_packets`], for packets with the time at which they came to the cable.
    pub(crate) fn decode_waiting(
        &self,
        number: u64,
        direction: Direction,
        waiting: impl IntoIterator<Item = (Duration, Bytes)>,
    ) -> Vec<PacketEvent> {
        let Some(tracked) = self.connections.get(&number) else { return Vec::new() };
        let connections = BTreeMap::from([(number, tracked.clone())]);
        let mut ahead = Self { connections, by_cable: BTreeMap::new() };
        let packets = waiting.into_iter().filter_map(|(since, bytes)| {
            ahead.decode(number, ObservedPacket::arrived(direction, since, bytes))
        });
        packets.collect()
    }

    /// A connection ended. Returns none if it never had a CONNECT, or led to a balancer: then the
    /// balancer's own connection ends too.
    pub fn connection_closed(&mut self, number: u64, reason: String) -> Option<Event> {
        let tracked = self.connections.remove(&number)?;
        let cable = tracked.cable();
        if let Some(numbers) = self.by_cable.get_mut(cable) {
            numbers.remove(&number);
            if numbers.is_empty() {
                self.by_cable.remove(cable);
            }
        }
        let is_known = tracked.decoder.client().is_some();
        let to_balancer = matches!(tracked.connection.target, Endpoint::Balancer(_));
        if !is_known || to_balancer {
            return None;
        }
        Some(Event::ConnectionEnded { connection: tracked.connection, reason })
    }
}

impl TrackedConnection {
    #[cfg(feature = "live")]
    fn is_of_client(&self) -> bool {
        let Connection { dialer, target, .. } = &*self.connection;
        dialer.as_board().is_none() && !matches!(target, Endpoint::Balancer(_))
    }

    /// The cable through which it was opened.
    fn cable(&self) -> &CableName {
        let Connection { cable, balancer, .. } = &*self.connection;
        balancer.as_ref().map_or(cable, |(_, cable)| cable)
    }

    /// Sets the client id from CONNECT, or from CONNACK if the broker assigned it.
    fn update_client(&mut self, decoded: &DecodedPacket) {
        if !matches!(decoded.packet, Ok(Packet::Connect(_) | Packet::ConnAck(_))) {
            return;
        }
        let Some(client) = self.decoder.client() else { return };
        if client.as_str().is_empty() || self.connection.client.as_ref() == Some(client) {
            return;
        }
        let mut connection = Connection::clone(&self.connection);
        if matches!(connection.dialer, Endpoint::Outside(_)) {
            connection.dialer =
                Endpoint::Client(twinboard_messaging::mqtt::ClientId::new(&visible(client)));
        }
        connection.client = Some(client.clone());
        self.connection = Arc::new(connection);
    }
}

#[cfg(test)]
mod tests {
    use bytes::BytesMut;
    use twinboard_configuration::system::name::{HostName, NodeName};
    use twinboard_messaging::mqtt::packet::{Connect, ProtocolLevel};
    use twinboard_messaging::mqtt::{ClientId, codec};

    use super::*;

    fn encode(packet: &Packet) -> Bytes {
        let mut bytes = BytesMut::new();
        codec::write(packet, ProtocolLevel::V311, &mut bytes);
        bytes.freeze()
    }

    #[test]
    fn the_password_of_a_client_is_not_recorded() {
        let connect = Connect {
            level: ProtocolLevel::V311,
            username: Some("ann".to_owned()),
            password: Some(Bytes::from_static(b"right")),
            ..Connect::default()
        };
        let bytes = encode(&Packet::Connect(Box::new(connect.clone())));
        let mut builder = TraceBuilder::default();
        let target = Endpoint::Board(HostName::new("board1"));
        let ends = CableEnds::new(CableName::new("cable"), None, target);
        builder.connection_opened(1, &ends, "peer".to_owned());
        let observed = ObservedPacket::arrived(Direction::Out, Duration::ZERO, bytes);
        let Some(Event::Packet(event)) = builder.packet(1, observed) else { panic!("a packet") };
        let expected = Connect { password: Some(Bytes::from_static(b"***")), ..connect };
        let expected = Packet::Connect(Box::new(expected));
        assert_eq!((event.packet(), &event.bytes), (Some(&expected), &encode(&expected)));
    }

    #[test]
    fn held_packets_are_described_also_on_the_way_to_a_balancer() {
        let connect =
            Connect { client_id: ClientId::new("guest"), ..Connect::unknown(ProtocolLevel::V311) };
        let waiting =
            [Packet::Connect(Box::new(connect)), Packet::PingReq].map(|held| encode(&held));
        let board = Endpoint::Board(HostName::new("board1"));
        let balancer = Endpoint::Balancer(NodeName::new("balancer"));
        let check = |dialer: Option<Endpoint>, target: Endpoint| {
            let mut builder = TraceBuilder::default();
            let ends = CableEnds::new(CableName::new("cable"), dialer, target);
            builder.connection_opened(1, &ends, "peer".to_owned());
            let packets = builder.waiting_packets(1, Direction::Out, &waiting);
            let texts: Vec<_> = packets.iter().map(PacketEvent::describe).collect();
            assert_eq!(texts.len(), 2, "{ends:?}: {texts:?}");
            assert!(texts[0].starts_with("CONNECT guest"), "{texts:?}");
            assert_eq!(texts[1], "PINGREQ");
        };
        check(None, board.clone());
        check(None, balancer.clone());
        check(Some(balancer), board);
    }
}
