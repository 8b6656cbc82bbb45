//! Simulates TCP connections, with their latency, their order and their backpressure. Each goes
//! from a dialer to a target, and is known by its number. `faults.rs` has what happens at its cable.
//!
//! ```text
//! send ---> latency ---> arrive at the cable ---> PacketQueue::poll ---> deliver
//! ```

mod faults;

pub use faults::PacketFault;

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use twinboard_configuration::system::name::CableName;
use twinboard_messaging::broker::{ConnId, Input};
use twinboard_messaging::cable::{Cable, CableState, ConnectionTracker, Direction, PacketQueue};
use twinboard_messaging::mqtt::packet::ProtocolLevel;
use twinboard_messaging::mqtt::{Packet, codec};

use super::{ClientNumber, NodeNumber, Sim, SimEvent};
use crate::world::sim::raw_clients::RawClientNumber;
use crate::world::view::HeldPackets;

/// The limit for bytes under way in one direction of a connection, with the buffers of both ends.
/// It is far less than with TCP, so that short runs reach it.
const CAPACITY_BYTES: usize = 4 * 1024;

/// A broker that has reached the capacity may send again when only this many bytes are under way.
const DRAINED_BYTES: usize = CAPACITY_BYTES / 4;

/// Most packets fit into this, so their buffer need not grow.
const USUAL_PACKET_BYTES: usize = 64;

/// One end of a connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum ConnectionEnd {
    /// A connection of a broker.
    Node(NodeNumber, ConnId),
    /// The only connection of a client.
    Client(ClientNumber),
    /// The connection of a raw client, with which a test sends any bytes.
    RawClient(RawClientNumber),
}

/// A connection. Its arrays are indexed by `Direction`: `Out` is from the dialer to the target.
#[derive(Debug, Clone)]
pub(super) struct SimConnection {
    pub(super) dialer: ConnectionEnd,
    pub(super) target: ConnectionEnd,
    pub(super) cable: CableName,
    /// The port of the target's listener, unless that is its first one.
    port: Option<u16>,
    /// The MQTT version; `None` until the first CONNECT.
    level: Option<ProtocolLevel>,
    /// Whether a CONNECT has had the bridge flag.
    is_of_bridge: bool,
    tracker: ConnectionTracker,
    /// The packets that wait at the cable because of a fault.
    queues: [PacketQueue; 2],
    /// When the last packet in each direction reaches the cable. Later packets do not overtake it.
    last: [Duration; 2],
    /// Whether the target knows of the connection. A silent cable delays that.
    accepted: bool,
    /// What is under way, by direction.
    streams: [Stream; 2],
    /// The end that has closed while the other does not know; of two such ends, the last one.
    pub(super) closed_end: Option<ConnectionEnd>,
    /// Whether a client has closed it. Its next process must get no packet of this connection.
    has_client_closed: bool,
}

/// What is under way in one direction of a connection.
#[derive(Debug, Clone, Default)]
struct Stream {
    /// Bytes that were sent and not read.
    bytes: usize,
    /// Packets that have arrived and were not read.
    unread: VecDeque<Bytes>,
    /// Whether the reader has paused.
    paused: bool,
    /// Whether the sender knows that the limit is reached.
    stalled: bool,
    /// Whether the sender has closed the connection.
    ended: bool,
}

impl SimConnection {
    pub(super) fn other(&self, end: ConnectionEnd) -> ConnectionEnd {
        if end == self.dialer { self.target } else { self.dialer }
    }

    /// Whether the end that packets in this direction go to has closed the connection.
    pub(super) fn is_closed_towards(&self, direction: Direction) -> bool {
        self.closed_end.is_some_and(|end| self.towards(end) == direction)
            || (self.has_client_closed && self.towards(self.dialer) == direction)
    }

    fn close_at(&mut self, end: ConnectionEnd) {
        self.closed_end = Some(end);
        self.has_client_closed |= matches!(end, ConnectionEnd::Client(_));
    }

    /// The direction of packets to that end.
    fn towards(&self, end: ConnectionEnd) -> Direction {
        if end == self.target { Direction::Out } else { Direction::In }
    }
}

/// All connections, and the cables they go through.
#[derive(Debug, Clone, Default)]
pub(super) struct SimConnections {
    all: BTreeMap<u64, SimConnection>,
    by_end: BTreeMap<ConnectionEnd, u64>,
    cables: BTreeMap<CableName, Cable>,
    next: u64,
}

impl SimConnections {
    pub(super) fn get(&self, number: u64) -> Option<&SimConnection> {
        self.all.get(&number)
    }

    /// The connections of a broker.
    pub(super) fn of_node(&self, node: NodeNumber) -> Vec<u64> {
        let is_here = |end| matches!(end, ConnectionEnd::Node(other, _) if other == node);
        let all = self.all.iter();
        let all =
            all.filter(|(_, connection)| is_here(connection.dialer) || is_here(connection.target));
        all.map(|(number, _)| *number).collect()
    }

    fn of_cable(&self, cable: &CableName) -> Vec<u64> {
        let all = self.all.iter().filter(|(_, connection)| connection.cable == *cable);
        all.map(|(number, _)| *number).collect()
    }

    fn remove(&mut self, number: u64) -> Option<SimConnection> {
        let connection = self.all.remove(&number)?;
        for end in [connection.dialer, connection.target] {
            self.forget(end, number);
        }
        Some(connection)
    }

    /// Takes a connection from its end. A client that dialled again keeps its new one.
    fn forget(&mut self, end: ConnectionEnd, number: u64) {
        if self.by_end.get(&end) == Some(&number) {
            self.by_end.remove(&end);
        }
    }

    /// The packets that wait, by cable.
    pub(super) fn held(&self) -> BTreeMap<&CableName, HeldPackets> {
        let mut by_cable: BTreeMap<_, HeldPackets> = BTreeMap::new();
        for (number, connection) in &self.all {
            for direction in Direction::BOTH {
                let waiting = connection.queues[direction as usize].waiting_since();
                let waiting: Vec<_> = waiting.collect();
                if !waiting.is_empty() {
                    let held = by_cable.entry(&connection.cable).or_default();
                    held.push(((*number, direction), waiting));
                }
            }
        }
        by_cable
    }

    /// A copy of the cable with this name. It has no faults if no command has changed it.
    pub(super) fn cable(&self, name: &CableName) -> Cable {
        self.cables.get(name).cloned().unwrap_or_default()
    }
}

impl Sim {
    /// Hands a packet that has passed its cable to the end `to`, unless that end has closed.
    fn deliver(&mut self, number: u64, to: ConnectionEnd, bytes: &Bytes) {
        self.accept(number);
        let Some(connection) = self.connections.all.get(&number) else { return };
        if connection.is_closed_towards(connection.towards(to)) {
            return;
        }
        let direction = connection.towards(to) as usize;
        self.witness_packet(number, to, bytes);
        if let Some(connection) = self.connections.all.get_mut(&number) {
            connection.streams[direction].unread.push_back(bytes.clone());
        }
        self.read(number, to);
    }

    /// Lets one end read what has arrived. A client reads only while it can write, so two clients
    /// can wait for each other for ever.
    pub(super) fn read(&mut self, number: u64, to: ConnectionEnd) {
        while let Some(connection) = self.connections.all.get_mut(&number) {
            let direction = connection.towards(to);
            let is_full = connection.streams[direction.opposite() as usize].bytes > CAPACITY_BYTES;
            let must_write = is_full && matches!(to, ConnectionEnd::Client(_));
            let stream = &mut connection.streams[direction as usize];
            if stream.paused || must_write {
                return;
            }
            let Some(bytes) = stream.unread.pop_front() else {
                if stream.ended {
                    self.finish_close(number, to);
                }
                return;
            };
            let level = connection.level.unwrap_or_default();
            let packet = codec::decode(&bytes, level).expect("a packet that was encoded here");
            let is_from_broker = connection.is_of_bridge || to == connection.dialer;
            self.release_bytes(number, to, bytes.len());
            match to {
                ConnectionEnd::Node(node, conn) => {
                    // As at a real socket, a packet from another broker may exceed the limit a bit.
                    let allowance = if is_from_broker { codec::LARGER_FROM_BROKER } else { 0 };
                    let size = bytes.len();
                    let limit = self.nodes[node.0].max_packet_size().saturating_add(allowance);
                    if size > limit && !self.nodes[node.0].is_balancing() {
                        let error = codec::DecodeError::TooLarge { size, limit };
                        self.input(node, Input::Malformed { conn, error });
                    } else {
                        self.input(node, Input::Packet { conn, packet });
                    }
                }
                ConnectionEnd::Client(client) => self.hand_to_client(client, packet),
                ConnectionEnd::RawClient(client) => self.receive_raw(client, packet),
            }
        }
    }

    /// Takes `count` bytes from those under way to that end. Their sender may continue.
    fn release_bytes(&mut self, number: u64, to: ConnectionEnd, count: usize) {
        let Some(connection) = self.connections.all.get_mut(&number) else { return };
        let from = connection.other(to);
        let direction = connection.towards(to);
        let stream = &mut connection.streams[direction as usize];
        let before = stream.bytes;
        stream.bytes = before.saturating_sub(count);
        let drained = stream.bytes <= DRAINED_BYTES;
        match from {
            ConnectionEnd::Node(node, conn) if stream.stalled => {
                stream.stalled = !drained;
                let input = if drained { Input::Drained { conn } } else { Input::Written { conn } };
                self.input(node, input);
            }
            ConnectionEnd::Client(_)
                if before > CAPACITY_BYTES && stream.bytes <= CAPACITY_BYTES =>
            {
                self.read(number, from);
            }
            _ => {}
        }
    }

    /// Lets a broker pause or resume reading a connection.
    pub(super) fn set_paused(&mut self, end: ConnectionEnd, paused: bool) {
        let Some(number) = self.connections.by_end.get(&end).copied() else { return };
        if let Some(connection) = self.connections.all.get_mut(&number) {
            let direction = connection.towards(end);
            connection.streams[direction as usize].paused = paused;
        }
        if !paused {
            self.schedule(Duration::ZERO, SimEvent::Read { connection: number, to: end });
        }
    }

    /// Removes a connection when the end `to` has read all packets, and then the other end's close.
    fn finish_close(&mut self, number: u64, to: ConnectionEnd) {
        // An end that has closed it, too, may have a newer connection already.
        let is_open = self.connections.by_end.get(&to) == Some(&number);
        if self.connections.remove(number).is_some() {
            self.record_closed(number, "closed");
            if is_open {
                self.end_disconnected(to);
            }
        }
    }

    /// Tells the target of a connection that it did not know yet.
    fn accept(&mut self, number: u64) {
        let Some(connection) = self.connections.all.get_mut(&number) else { return };
        let ConnectionEnd::Node(node, conn) = connection.target else { return };
        if std::mem::replace(&mut connection.accepted, true) {
            return;
        }
        let port = connection.port;
        if self.nodes[node.0].accepts() {
            self.input(node, Input::Accepted { conn });
            if let Some(port) = port {
                self.input(node, Input::Port { conn, port });
            }
        } else {
            self.cut_connection(number);
        }
    }

    /// Breaks a connection. Both ends notice it at once, and packets under way are lost.
    pub(super) fn cut_connection(&mut self, number: u64) {
        let Some(connection) = self.connections.remove(number) else { return };
        self.record_closed(number, "cut");
        let ends = [connection.dialer, connection.target];
        for end in ends.into_iter().filter(|end| connection.closed_end != Some(*end)) {
            if connection.accepted || end == connection.dialer {
                self.end_disconnected(end);
            }
        }
    }

    /// Ends a connection at one end without closing it. The other end notices it, unless the cable
    /// stops that.
    pub(super) fn drop_end(&mut self, number: u64, end: ConnectionEnd) {
        let Some(connection) = self.connections.all.get_mut(&number) else { return };
        let direction = connection.towards(connection.other(end));
        let other_end_notices = self
            .connections
            .cables
            .get(&connection.cable)
            .is_none_or(|cable| cable.passes_tcp_control(direction));
        if other_end_notices {
            self.cut_connection(number);
        } else {
            connection.close_at(end);
            connection.queues[direction as usize].close(self.now);
            self.connections.forget(end, number);
            self.end_disconnected(end);
        }
    }

    /// Tells the broker or client at this end that its connection is gone.
    pub(super) fn end_disconnected(&mut self, end: ConnectionEnd) {
        match end {
            ConnectionEnd::Node(node, conn) => {
                if self.nodes[node.0].is_running() {
                    self.input(node, Input::Closed { conn, reason: "cut".to_owned() });
                }
            }
            ConnectionEnd::Client(client) => self.client_is_cut_off(client),
            ConnectionEnd::RawClient(client) => {
                self.raw_clients.remove(&client);
            }
        }
    }

    /// Sends a packet and returns whether this reaches the connection's limit.
    pub(super) fn send(&mut self, from: ConnectionEnd, packet: &Packet) -> bool {
        let Some((number, to)) = self.other_end(from) else { return false };
        let Some(connection) = self.connections.all.get_mut(&number) else { return false };
        if let Packet::Connect(connect) = packet {
            connection.level.get_or_insert(connect.level);
            connection.is_of_bridge |= connect.bridge;
        }
        let mut bytes = BytesMut::with_capacity(USUAL_PACKET_BYTES);
        codec::write(packet, connection.level.unwrap_or_default(), &mut bytes);
        let direction = connection.towards(to);
        let stream = &mut connection.streams[direction as usize];
        stream.bytes += bytes.len();
        let stalls = stream.bytes > CAPACITY_BYTES && !stream.stalled;
        stream.stalled |= stalls;
        self.schedule_arrival(number, to, SimEvent::Arrive { connection: number, to, bytes });
        stalls
    }

    /// Schedules an event at that end, after everything that was sent there before.
    pub(super) fn schedule_arrival(&mut self, number: u64, to: ConnectionEnd, event: SimEvent) {
        let due = self.now + self.latency_model.latency();
        let Some(connection) = self.connections.all.get_mut(&number) else { return };
        let direction = connection.towards(to);
        let last = &mut connection.last[direction as usize];
        *last = due.max(*last);
        let wait = last.saturating_sub(self.now);
        self.schedule(wait, event);
    }

    /// Closes a connection at one end. The other end notices it after the packets under way.
    pub(super) fn close(&mut self, from: ConnectionEnd) {
        if let Some((number, to)) = self.other_end(from) {
            if let Some(connection) = self.connections.all.get_mut(&number) {
                connection.close_at(from);
            }
            self.connections.by_end.remove(&from);
            self.schedule_arrival(number, to, SimEvent::Close { connection: number, to });
        }
    }

    /// The number of an end's connection, and the opposite end; `None` if the end is not connected.
    pub(super) fn other_end(&self, from: ConnectionEnd) -> Option<(u64, ConnectionEnd)> {
        let number = *self.connections.by_end.get(&from)?;
        Some((number, self.connections.all.get(&number)?.other(from)))
    }

    /// The protocol level of the first CONNECT.
    pub(super) fn level(&self, number: u64) -> ProtocolLevel {
        self.connections.get(number).and_then(|connection| connection.level).unwrap_or_default()
    }

    /// Sets the level from a raw client's first CONNECT.
    pub(super) fn set_level(&mut self, number: u64, level: ProtocolLevel) {
        if let Some(connection) = self.connections.all.get_mut(&number) {
            connection.level.get_or_insert(level);
        }
    }

    /// Opens a connection through a cable. The target knows of it at once, unless the cable is
    /// silent. `port` is `None` for the target's first listener.
    pub(super) fn add_connection(
        &mut self,
        cable: &CableName,
        dialer: ConnectionEnd,
        target: ConnectionEnd,
        port: Option<u16>,
    ) {
        let number = self.connections.next;
        self.connections.next += 1;
        let silent = self.connections.cable(cable).state() == CableState::Silent;
        let connection = SimConnection {
            dialer,
            target,
            cable: cable.clone(),
            port,
            level: None,
            is_of_bridge: false,
            tracker: ConnectionTracker::default(),
            queues: Direction::BOTH.map(|direction| PacketQueue::new(number, direction)),
            last: [Duration::ZERO; 2],
            accepted: false,
            streams: Default::default(),
            closed_end: None,
            has_client_closed: false,
        };
        self.connections.all.insert(number, connection);
        self.connections.by_end.insert(dialer, number);
        self.connections.by_end.insert(target, number);
        self.record_opened(number, cable, dialer, target, port);
        if !silent {
            self.accept(number);
        }
    }
}
