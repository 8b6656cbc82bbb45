//! Lets tests look inside a simulation: what the brokers really hold, and which packets each end of
//! a connection was really handed.
//!
//! `gui/tests/judge` checks the ledger's inferences against this. So this file must not read the
//! trace or the ledger. Nothing here has an effect until a test calls `World::take_sightings`.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use twinboard_configuration::system::{CableName, HostName, NodeName};
use twinboard_messaging::broker::inventory::PayloadDigest;
use twinboard_messaging::broker::status::{Role, SessionStatus};
use twinboard_messaging::broker::{Broker, Event, Input, MessageId, Output, StoredState};
use twinboard_messaging::mqtt::packet::Publish;
use twinboard_messaging::mqtt::{ClientId, Filter, Message, Packet, QoS, Topic};
use twinboard_messaging::program::{self, Link};

use super::client::Client;
use super::latency::LatencyModel;
use super::world::ready;
use super::{ClientNumber, ConnectionEnd, NodeNumber, Sim, SimEvent, World};
use crate::trace::Endpoint;
use crate::world::commands::stop_everything;

/// No built-in system has this many events at one instant, unless it loops.
const MAX_EVENTS_AT_ONCE: u32 = 100_000;

/// A packet that has reached an end of a connection that is still open there.
#[derive(Debug, Clone)]
pub struct Handed {
    pub connection: u64,
    pub cable: CableName,
    /// The broker or the balancer that has sent it; none for a client.
    pub from: Option<HostName>,
    pub to: Option<HostName>,
    pub is_from_dialer: bool,
    pub packet: Packet,
}

/// Something that has really happened in the simulation.
#[derive(Debug, Clone)]
pub enum Sighting {
    /// See [`Handed`].
    Handed(Handed),
    /// A broker with these sessions reads a PUBLISH.
    Read { at: Duration, broker: HostName, publish: Publish, sessions: Vec<SessionStatus> },
    /// A broker that computes accepts a message, which it may have read long ago, with these sessions.
    Accepted { at: Duration, broker: HostName, payload: Bytes, sessions: Vec<SessionStatus> },
    /// A session outlives its connection to a broker that has not computed these messages yet.
    Left { broker: HostName, session: SessionStatus, uncomputed: Vec<Message> },
    /// A broker with these sessions sends a CONNACK that accepts a client, or a SUBACK.
    Answered {
        at: Duration,
        broker: HostName,
        connection: u64,
        sessions: Vec<SessionStatus>,
        /// The messages from before its start that it has not computed yet.
        restored: Vec<PayloadDigest>,
    },
    /// A step ends a session, whose queue has these payloads.
    SessionEnded { at: Duration, client: ClientId, queued: Vec<Bytes> },
    /// A client's library gives a message to its program.
    Got { client: ClientId, topic: Topic, payload: Bytes, retain: bool },
    /// A program starts as a new process.
    Started { client: ClientId },
    /// A cable drops a packet.
    Dropped { connection: u64 },
}

impl Sim {
    /// Turns a step that would never end into a panic. `at` is the time of the next event.
    pub(super) fn witness_event(&mut self, at: Duration, event: &SimEvent) {
        if self.sightings.is_none() {
            return;
        }
        if at > self.now {
            self.events_at_once = 0;
        }
        self.events_at_once += 1;
        assert!(self.events_at_once < MAX_EVENTS_AT_ONCE, "the time stands still: {event:?}");
    }

    /// Notes that a packet is handed to one end of the connection with this number.
    pub(super) fn witness_packet(&mut self, number: u64, to: ConnectionEnd, bytes: &Bytes) {
        if self.sightings.is_none() {
            return;
        }
        let level = self.level(number);
        let (Some(sightings), Some(connection)) =
            (&mut self.sightings, self.connections.get(number))
        else {
            return;
        };
        let name = |end| match end {
            ConnectionEnd::Node(NodeNumber(node), _) => Some(self.nodes[node].name.clone()),
            ConnectionEnd::Client(_) | ConnectionEnd::RawClient(_) => None,
        };
        sightings.push(Sighting::Handed(Handed {
            connection: number,
            cable: connection.cable.clone(),
            from: name(connection.other(to)),
            to: name(to),
            is_from_dialer: to == connection.target,
            packet: twinboard_messaging::mqtt::codec::decode(bytes, level)
                .expect("it was encoded here"),
        }));
    }

    pub(super) fn witness(&mut self, sighting: Sighting) {
        if let Some(sightings) = &mut self.sightings {
            sightings.push(sighting);
        }
    }

    /// Notes the state of a broker at the moment when it reads a PUBLISH, or ends a session.
    pub(super) fn witness_input(&mut self, node: NodeNumber, input: &Input) {
        if self.sightings.is_none() {
            return;
        }
        let state = &self.nodes[node.0];
        let Some(replica) = &state.broker else { return };
        if state.is_frozen() {
            return;
        }
        match input {
            Input::Packet { packet: Packet::Publish(publish), .. } => {
                self.witness(Sighting::Read {
                    at: self.now,
                    broker: state.name.clone(),
                    publish: publish.clone(),
                    sessions: replica.status().sessions,
                });
            }
            Input::EndSession { client } => {
                let sessions = replica.status().sessions;
                if !sessions.iter().any(|session| session.client == *client && !session.connected) {
                    return;
                }
                let deliveries = replica.broker().into_iter().flat_map(Broker::queued);
                let queued = deliveries
                    .filter(|(session, _)| session.client == *client)
                    .map(|(_, delivery)| delivery.numbered.message.payload.clone())
                    .collect();
                self.witness(Sighting::SessionEnded {
                    at: self.now,
                    client: client.clone(),
                    queued,
                });
            }
            _ => {}
        }
    }

    /// Notes the sessions of a broker at the moment when it accepts a message, or answers a CONNECT
    /// or a SUBSCRIBE, and its backlog when it loses a client.
    pub(super) fn witness_output(&mut self, node: NodeNumber, output: &Output) {
        if self.sightings.is_none() {
            return;
        }
        let conn = match output {
            Output::Send { conn, packet: Packet::ConnAck(ack) } if !ack.reason.is_error() => conn,
            Output::Send { conn, packet: Packet::SubAck(_) } => conn,
            Output::Event(Event::Published { message, .. }) => {
                return self.witness_acceptance(node, *message);
            }
            Output::Event(Event::Disconnected { client, .. }) => {
                return self.witness_leaving(node, client);
            }
            _ => return,
        };
        if let Some((connection, _)) = self.other_end(ConnectionEnd::Node(node, *conn))
            && let Some(broker) = self.broker(node)
        {
            let sessions = broker.status().sessions;
            let restored = broker.inventory().backlog.iter().map(|it| it.payload).collect();
            self.witness(Sighting::Answered {
                at: self.now,
                broker: self.nodes[node.0].name.clone(),
                connection,
                sessions,
                restored,
            });
        }
    }

    fn witness_acceptance(&mut self, node: NodeNumber, message: MessageId) {
        let Some(broker) = self.broker(node) else { return };
        let Some((_, message)) = broker.uncomputed().find(|(id, _)| *id == message) else { return };
        let payload = message.payload.clone();
        let sessions = broker.status().sessions;
        let broker = self.nodes[node.0].name.clone();
        self.witness(Sighting::Accepted { at: self.now, broker, payload, sessions });
    }

    fn witness_leaving(&mut self, node: NodeNumber, client: &ClientId) {
        let Some(broker) = self.broker(node) else { return };
        let mut sessions = broker.status().sessions.into_iter();
        let Some(session) = sessions.find(|it| it.client == *client && it.persistent) else {
            return;
        };
        let uncomputed = broker.uncomputed().map(|(_, message)| message.clone()).collect();
        let broker = self.nodes[node.0].name.clone();
        self.witness(Sighting::Left { broker, session, uncomputed });
    }

    /// Notes what a client's library tells its program.
    pub(super) fn witness_program_input(&mut self, number: ClientNumber, input: &program::Input) {
        if self.sightings.is_none() {
            return;
        }
        let session = &mut self.clients[number.0].session;
        match input {
            program::Input::Message { topic, payload, retain } => {
                let client = session.options.client_id.clone();
                self.witness(Sighting::Got {
                    client,
                    topic: topic.clone(),
                    payload: payload.clone(),
                    retain: *retain,
                });
            }
            // This makes a client of `subscribe_from_outside` subscribe on each connection. The programs
            // of the system send their SUBSCRIBE themselves, and do not look at `granted`.
            program::Input::Disconnected { .. } if session.is_program => session.granted.clear(),
            _ => {}
        }
    }

    pub(super) fn witness_program_start(&mut self, number: ClientNumber) {
        let client = self.clients[number.0].session.options.client_id.clone();
        self.witness(Sighting::Started { client });
    }
}

impl World {
    /// What has happened since the last call. Nothing is kept before the first call.
    pub fn take_sightings(&mut self) -> Vec<Sighting> {
        self.sim.sightings.replace(Vec::new()).unwrap_or_default()
    }

    /// A board's broker while it serves clients, and its disk.
    pub fn machine(&self, board: &HostName) -> (Option<&Broker>, &StoredState) {
        let node = self.sim.node_number(&NodeName::new(board.as_str()));
        (self.sim.broker(node), self.sim.disk(node).stored_state())
    }

    /// A board's broker or standby while it is neither ended nor frozen.
    pub fn answering_replica(
        &self,
        board: &HostName,
    ) -> Option<&twinboard_messaging::standby::Replica> {
        let node = &self.sim.nodes[self.sim.node_number(&NodeName::new(board.as_str())).0];
        if node.is_frozen() { None } else { node.broker.as_ref() }
    }

    pub fn has_disk_fault(&self, board: &HostName) -> bool {
        self.sim.disk(self.sim.node_number(&NodeName::new(board.as_str()))).fault().is_some()
    }

    /// Connects a new client to a board's broker. It publishes these messages, and stays connected.
    pub fn publish_from_outside(&mut self, board: &HostName, link: Link, messages: Vec<Message>) {
        let node = self.sim.node_number(&NodeName::new(board.as_str()));
        let mut client = Client::new(node, &format!("outside_{board}"), true);
        client.session.link = link;
        for message in messages {
            client.session.publish(message);
        }
        self.sim.add_client(client);
    }

    /// Adds a client with a persistent session that is not a program of the system. It dials these
    /// boards in turn, through the cable of the first.
    pub fn subscribe_from_outside(
        &mut self,
        boards: &[HostName],
        id: &ClientId,
        link: Link,
        filters: Vec<(Filter, QoS)>,
    ) {
        let number = |board: &HostName| self.sim.node_number(&NodeName::new(board.as_str()));
        let client = Client::new(number(&boards[0]), id.as_str(), false);
        let mut client = boards[1..].iter().map(number).fold(client, Client::with_other_broker);
        client.session.link = link;
        client.session.subscriptions = filters;
        let cable = CableName::new(boards[0].as_str());
        self.sim.add_client(client.of_program(Endpoint::Client(id.clone()), cable));
    }

    /// The cable of a connection, while that is open.
    pub fn cable_of(&self, connection: u64) -> Option<CableName> {
        Some(self.sim.connections.get(connection)?.cable.clone())
    }

    /// The packets that wait in cables, each with the number of its connection.
    pub fn packets_in_cables(&self) -> Vec<(u64, Bytes)> {
        self.sim
            .connections
            .held()
            .into_values()
            .flatten()
            .flat_map(|((connection, _), packets)| {
                packets.into_iter().map(move |(_, packet)| (connection, packet))
            })
            .collect()
    }

    /// Whether a broker has a standby, and that does not have its state.
    pub fn is_pair_apart(&self) -> bool {
        let mut pair =
            self.sim.nodes.iter().filter(|node| node.settings().standby.is_some()).peekable();
        let in_sync = Some(Role::Primary { is_copied: true });
        pair.peek().is_some()
            && pair
                .filter_map(|node| node.broker.as_ref())
                .all(|replica| replica.status().role != in_sync)
    }

    /// Whether a packet or a commit arrives as soon as enough time has passed.
    pub fn is_in_flight(&self) -> bool {
        use SimEvent::{Arrive, Close, Committed, QueueDue, Read};
        self.sim.event_queue.values().any(|event| {
            matches!(
                event,
                Arrive { .. } | Close { .. } | Committed { .. } | QueueDue { .. } | Read { .. }
            )
        })
    }

    /// Closes the lab (`cleanly`) or kills it, and starts it again on its old disks, with a new
    /// trace.
    #[must_use]
    pub fn restarted(&mut self, cleanly: bool, seed: u64) -> Self {
        if cleanly {
            ready(stop_everything(self));
        }
        let system = Arc::new(self.system.without_console());
        let mut next = Self::switched_off(system, LatencyModel::seeded(seed)).expect("it has run");
        next.sim.now = self.now() + Duration::from_secs(5);
        for (old, new) in self.sim.nodes.iter().zip(&mut next.sim.nodes) {
            if old.settings().persistence {
                new.disk = old.disk.clone();
                // The seed decides whether an unfinished write has reached the disk.
                new.disk.lose_power(seed.is_multiple_of(2));
            }
        }
        next.take_sightings();
        next.switched_on()
    }
}
