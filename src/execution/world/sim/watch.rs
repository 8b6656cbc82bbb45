//! Records the connections, packets and events of a simulation in its trace.
//!
//! A `World` always records. A bare [`Sim`] records only after [`Sim::watch`]; before that, the
//! `record_*` methods do nothing.

use std::sync::Arc;

use bytes::Bytes;
use twinboard_configuration::system::name::{CableName, NodeName};
use twinboard_messaging::cable::Direction;
use twinboard_messaging::program;

use super::{ClientNumber, NodeNumber, Sim};
use crate::trace::fact::Fact;
use crate::trace::{BridgeFacts, CableEnds, Endpoint, Entry, Event, ObservedPacket, PacketOutcome};
use crate::verdict::ledger::Ledger;
use crate::world::record::WorldRecord;
use crate::world::sim::connections::ConnectionEnd;

/// The record, and the entries that were not taken yet.
#[derive(Debug, Clone, Default)]
pub(super) struct Recorded {
    pub(super) record: WorldRecord,
    pub(super) entries: Vec<Arc<Entry>>,
    /// Whether raw clients, with which tests send any bytes, may connect. The trace does not have
    /// their packets, so it must not have their sessions either.
    pub(super) has_raw_clients: bool,
}

impl Sim {
    /// Starts the trace. Add the brokers before, and everything else afterwards.
    pub fn watch(&mut self) {
        let mut bridges = Vec::new();
        for (at, node) in self.nodes.iter().enumerate() {
            for settings in &node.settings().bridges {
                let remote = settings.addresses.first().and_then(|address| self.listener(address));
                let remote =
                    remote.map_or(Endpoint::Outside(String::new()), |node| self.endpoint(node));
                bridges.push(BridgeFacts::new(settings, self.endpoint(NodeNumber(at)), remote));
            }
        }
        self.record = Some(Recorded { has_raw_clients: true, ..Recorded::default() });
        self.record_event(Event::Bridges(bridges));
    }

    /// The ledger, if [`Sim::watch`] was called.
    pub fn ledger(&self) -> Option<&Ledger> {
        self.record.as_ref().map(|recorded| &recorded.record.ledger)
    }

    /// The trace, if [`Sim::watch`] was called.
    pub fn trace(&self) -> &[Arc<Entry>] {
        self.record.as_ref().map_or(&[], |record| &record.entries)
    }

    /// Drops the trace so far. The ledger stays.
    pub fn forget_trace(&mut self) {
        if let Some(recorded) = &mut self.record {
            recorded.entries.clear();
        }
    }

    pub(super) fn record_event(&mut self, event: Event) {
        let at = self.now;
        if let Some(recorded) = &mut self.record {
            let entry = recorded.record.add(at, event);
            recorded.entries.push(entry);
        }
    }

    /// Notes who is at the two ends of a new connection, so that its packets get their names.
    pub(super) fn record_opened(
        &mut self,
        connection: u64,
        cable: &CableName,
        dialer: ConnectionEnd,
        target: ConnectionEnd,
        port: Option<u16>,
    ) {
        let acl_port = match target {
            ConnectionEnd::Node(node, _) => {
                port.filter(|port| self.nodes[node.0].settings().access.has_own_acl(*port))
            }
            ConnectionEnd::Client(_) | ConnectionEnd::RawClient(_) => None,
        };
        let endpoint = |end| match end {
            ConnectionEnd::Node(node, _) => Some(self.endpoint(node)),
            ConnectionEnd::Client(client) => Some(self.clients[client.0].endpoint.clone()),
            ConnectionEnd::RawClient(_) => None,
        };
        let dialer = endpoint(dialer);
        let target = endpoint(target);
        if let (Some(recorded), Some(target)) = (&mut self.record, target) {
            let ends = CableEnds { cable: cable.clone(), dialer, target, acl_port };
            recorded.record.trace_builder.connection_opened(
                connection,
                &ends,
                "unknown".to_owned(),
            );
        }
    }

    /// Records a packet that no fault has changed.
    pub(super) fn record_packet(
        &mut self,
        connection: u64,
        direction: Direction,
        bytes: &Bytes,
        outcome: PacketOutcome,
    ) {
        let packet = ObservedPacket::arrived(direction, self.now, bytes.clone());
        self.record_observed(connection, ObservedPacket { outcome, ..packet });
    }

    /// Records a packet, and what its cable has done with it.
    pub(super) fn record_observed(&mut self, connection: u64, packet: ObservedPacket) {
        let Some(recorded) = &mut self.record else { return };
        let is_receiver_closed = self.connections.get(connection).is_some_and(|open| {
            let is_ending = packet.direction == Direction::In
                && matches!(open.dialer, ConnectionEnd::Client(client)
                    if self.clients[client.0].session.ignores_messages());
            is_ending || open.is_closed_towards(packet.direction)
        });
        let Some(event) = recorded.record.trace_builder.packet(connection, packet) else { return };
        if is_receiver_closed && event.is_arrived_publish() {
            self.record_event(Fact::ReceiverClosed.into());
        }
        // If the event is a fact, it says that a balancer's client has got the packet. That is not
        // true of a client that has closed its connection.
        if !(is_receiver_closed && event.is_fact()) {
            self.record_event(event);
        }
    }

    pub(super) fn record_closed(&mut self, connection: u64, reason: &str) {
        let ended = self.record.as_mut().and_then(|recorded| {
            recorded.record.trace_builder.connection_closed(connection, reason.to_owned())
        });
        if let Some(event) = ended {
            self.record_event(event);
        }
    }

    pub(super) fn record_program_events(
        &mut self,
        client: ClientNumber,
        events: Vec<program::Event>,
    ) {
        if let Endpoint::Program(program) = self.clients[client.0].endpoint.clone() {
            for event in events {
                self.record_event(Event::Program { program: program.clone(), event });
            }
        }
    }

    /// What the trace calls a broker or a balancer.
    fn endpoint(&self, node: NodeNumber) -> Endpoint {
        let node = &self.nodes[node.0];
        match node.balancer {
            Some(_) => Endpoint::Balancer(NodeName::new(node.name.as_str())),
            None => Endpoint::Board(node.name.clone()),
        }
    }
}
