//! The helpers for all tests of the verdict. No broker runs in them: each test writes the packets
//! of both sides into a [`TestTrace`], and asks for the verdict.
//!
//! Unless a test says otherwise, the broker is `one`, messages have the topic `t` and QoS 2, and a
//! number beside a payload is the packet id.

mod outside_broker;
mod promises;
mod transit;

use std::sync::Arc;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use twinboard_configuration::system::name::{CableName, HostName};
use twinboard_messaging::cable::Direction;
use twinboard_messaging::mqtt::packet::{
    ConnAck, Connect, FilterAck, ProtocolLevel, Publish, Subscribe, Unsubscribe,
};
use twinboard_messaging::mqtt::{
    ClientId, Filter, Message, Packet, PacketId, QoS, Reason, Topic, codec,
};
use twinboard_messaging::mqtt::{Properties, Property};

use super::*;
use crate::trace::{
    BridgeFacts, CableEnds, Entry, Event, ObservedPacket, PacketOutcome, TraceBuilder,
};

/// A trace that grows, and its ledger.
#[derive(Clone)]
pub(super) struct TestTrace {
    builder: TraceBuilder,
    pub(super) ledger: Ledger,
    /// The number of the last trace entry.
    number: u64,
    last_connection: u64,
    pub(super) level: ProtocolLevel,
    /// The properties of each CONNECT, in MQTT 5.
    pub(super) properties: Vec<Property<'static>>,
    pub(super) now: Duration,
    /// The broker to which clients connect, unless a test names another.
    target: Endpoint,
}

#[derive(Debug, Clone, Copy)]
pub(super) struct ConnectionNumber(pub u64);

use Direction::{In, Out};

impl TestTrace {
    pub(super) fn new() -> Self {
        Self::with_bridges(Vec::new())
    }

    fn with_bridges(bridges: Vec<BridgeFacts>) -> Self {
        let mut ledger = Ledger::default();
        let event = Event::Bridges(bridges);
        ledger.record(&Arc::new(Entry { number: 0, at: Duration::ZERO, event }));
        Self {
            builder: TraceBuilder::default(),
            ledger,
            number: 0,
            last_connection: 0,
            level: ProtocolLevel::V311,
            properties: Vec::new(),
            now: Duration::ZERO,
            target: board("one"),
        }
    }

    /// A trace of clients at a broker that is not part of the system.
    pub(super) fn outside() -> Self {
        Self { target: Endpoint::Outside("broker".to_owned()), ..Self::new() }
    }

    /// Adds a client `sub` that subscribes to `t`, and a client `pub`. Returns their connections in
    /// that order.
    pub(super) fn with_clients(mut self) -> (Self, ConnectionNumber, ConnectionNumber) {
        let subscriber = self.persistent_subscriber("sub", "t");
        let publisher = self.persistent_client("pub");
        (self, subscriber, publisher)
    }

    pub(super) fn add_event(&mut self, event: Event) {
        self.number += 1;
        let at = self.now + Duration::from_millis(self.number);
        self.ledger.record(&Arc::new(Entry { number: self.number, at, event }));
    }

    pub(super) fn packet(
        &mut self,
        connection: ConnectionNumber,
        direction: Direction,
        packet: &Packet,
        outcome: PacketOutcome,
    ) {
        let mut bytes = BytesMut::new();
        codec::write(packet, self.level, &mut bytes);
        let observed = ObservedPacket::arrived(direction, Duration::ZERO, bytes.freeze());
        let observed = ObservedPacket { outcome, ..observed };
        let event = self.builder.packet(connection.0, observed).expect("a connection that began");
        self.add_event(event);
    }

    pub(super) fn client_sends(&mut self, connection: ConnectionNumber, packet: &Packet) {
        self.packet(connection, Out, packet, PacketOutcome::Arrived);
    }

    pub(super) fn broker_sends(&mut self, connection: ConnectionNumber, packet: &Packet) {
        self.packet(connection, In, packet, PacketOutcome::Arrived);
    }

    /// A client sends CONNECT. `dialer` is none for a client from outside.
    pub(super) fn open(
        &mut self,
        cable: &str,
        dialer: Option<Endpoint>,
        to: Endpoint,
        connect: Connect,
    ) -> ConnectionNumber {
        self.last_connection += 1;
        let connection = ConnectionNumber(self.last_connection);
        let ends = CableEnds::new(CableName::new(cable), dialer, to);
        self.builder.connection_opened(connection.0, &ends, "peer".to_owned());
        self.client_sends(connection, &Packet::Connect(Box::new(connect)));
        connection
    }

    /// A client connects through a cable, and the broker accepts it.
    pub(super) fn connect(
        &mut self,
        cable: &str,
        dialer: Option<Endpoint>,
        to: Endpoint,
        client_id: &str,
        session_present: bool,
    ) -> ConnectionNumber {
        let connect = self.connect_packet(client_id, false);
        let connection = self.open(cable, dialer, to, connect);
        self.accept(connection, session_present);
        connection
    }

    pub(super) fn connect_packet(&self, client_id: &str, clean_start: bool) -> Connect {
        Connect {
            client_id: ClientId::new(client_id),
            clean_start,
            properties: Properties::of(&self.properties),
            ..Connect::unknown(self.level)
        }
    }

    pub(super) fn accept(&mut self, connection: ConnectionNumber, session_present: bool) {
        let answer = ConnAck { session_present, ..ConnAck::default() };
        self.broker_sends(connection, &Packet::ConnAck(answer));
    }

    /// A client that connects without a clean start, and gets a new session.
    pub(super) fn persistent_client(&mut self, client_id: &str) -> ConnectionNumber {
        self.connect("front", None, self.target.clone(), client_id, false)
    }

    /// A client that connects without a clean start, and whose CONNACK says "session present".
    pub(super) fn resumed_client(&mut self, client_id: &str) -> ConnectionNumber {
        self.connect("front", None, self.target.clone(), client_id, true)
    }

    /// A client that connects with a clean start.
    pub(super) fn clean_client(&mut self, client_id: &str) -> ConnectionNumber {
        let connect = self.connect_packet(client_id, true);
        let connection = self.open("front", None, self.target.clone(), connect);
        self.accept(connection, false);
        connection
    }

    /// A client that connects with a clean start, and subscribes to `filter`.
    pub(super) fn clean_subscriber(&mut self, client_id: &str, filter: &str) -> ConnectionNumber {
        let connection = self.clean_client(client_id);
        self.subscribe(connection, filter);
        connection
    }

    /// A client that subscribes to `filter`.
    pub(super) fn persistent_subscriber(
        &mut self,
        client_id: &str,
        filter: &str,
    ) -> ConnectionNumber {
        let connection = self.persistent_client(client_id);
        self.subscribe(connection, filter);
        connection
    }

    pub(super) fn subscribe(&mut self, connection: ConnectionNumber, filter: &str) {
        let filter = Filter::parse(filter).expect("a filter");
        let requested = vec![(filter, QoS::ExactlyOnce.into())];
        self.client_sends(connection, &Packet::Subscribe(Subscribe::new(id(900), requested)));
        let granted = vec![Reason::GrantedQos2];
        self.broker_sends(connection, &Packet::SubAck(FilterAck::new(id(900), granted)));
    }

    pub(super) fn unsubscribe(&mut self, connection: ConnectionNumber, filter: &str) {
        let filters = vec![Filter::parse(filter).expect("a filter")];
        self.client_sends(connection, &Packet::Unsubscribe(Unsubscribe::new(id(901), filters)));
        let answer = FilterAck::new(id(901), vec![Reason::Success]);
        self.broker_sends(connection, &Packet::UnsubAck(answer));
    }

    /// Publishes a QoS 2 message, with its whole handshake.
    pub(super) fn publish(&mut self, connection: ConnectionNumber, number: u16, payload: &str) {
        self.client_sends(connection, &qos2_publish(number, payload));
        self.finish_publish(connection, number);
    }

    /// The handshake of a message that a client has published.
    pub(super) fn finish_publish(&mut self, connection: ConnectionNumber, number: u16) {
        self.broker_sends(connection, &Packet::PubRec(id(number).into()));
        self.client_sends(connection, &Packet::PubRel(id(number).into()));
        self.broker_sends(connection, &Packet::PubComp(id(number).into()));
    }

    /// Delivers a QoS 2 message, with its whole handshake.
    pub(super) fn deliver(&mut self, connection: ConnectionNumber, number: u16, payload: &str) {
        self.broker_sends(connection, &qos2_publish(number, payload));
        self.finish_delivery(connection, number);
    }

    /// The handshake of a message that the broker has sent.
    pub(super) fn finish_delivery(&mut self, connection: ConnectionNumber, number: u16) {
        self.client_sends(connection, &Packet::PubRec(id(number).into()));
        self.broker_sends(connection, &Packet::PubRel(id(number).into()));
        self.client_sends(connection, &Packet::PubComp(id(number).into()));
    }

    /// Cuts a connection, without a DISCONNECT packet.
    pub(super) fn cut(&mut self, connection: ConnectionNumber) {
        self.end(connection, "cut");
    }

    pub(super) fn end(&mut self, connection: ConnectionNumber, reason: &str) {
        if let Some(event) = self.builder.connection_closed(connection.0, reason.to_owned()) {
            self.add_event(event);
        }
    }

    /// The verdict while more packets may come.
    pub(super) fn verdict_so_far(&self) -> Verdict {
        judge(&self.ledger, false)
    }

    /// The verdict when no more packets are expected.
    pub(super) fn verdict(&self) -> Verdict {
        judge(&self.ledger, true)
    }

    pub(super) fn breach_kinds(&self) -> Vec<BreachKind> {
        self.verdict().breaches.iter().map(|breach| breach.kind).collect()
    }
}

pub(super) fn board(name: &str) -> Endpoint {
    Endpoint::Board(HostName::new(name))
}

pub(super) fn id(number: u16) -> PacketId {
    PacketId::new(number).expect("not 0")
}

pub(super) fn message(payload: &str) -> Message {
    let topic = Topic::parse("t").expect("a topic");
    Message::new(topic, payload.to_owned(), QoS::ExactlyOnce, false)
}

pub(super) fn qos2_publish(number: u16, payload: &str) -> Packet {
    Packet::Publish(Publish::of(&message(payload), Some(id(number))))
}

/// A retained PUBLISH with the packet id 50.
pub(super) fn retained(payload: &str) -> Packet {
    Packet::Publish(Publish { retain: true, ..Publish::of(&message(payload), Some(id(50))) })
}
