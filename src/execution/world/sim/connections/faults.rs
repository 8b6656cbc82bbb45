//! Applies faults to the packets of simulated connections when they reach their cable.
//!
//! The cable's own faults are decided by the same code as in the live world. A [`PacketFault`]
//! exists only here, so that a test can break a run at each of its packets in turn.

use std::time::Duration;

use bytes::{Bytes, BytesMut};
use twinboard_configuration::system::name::CableName;
use twinboard_messaging::cable::state::Decision;
use twinboard_messaging::cable::{Cable, CableCommand, CableState, Direction, QueueOutput};
use twinboard_messaging::mqtt::PacketKind;

use super::ConnectionEnd;
use crate::trace::{Event, ObservedPacket, PacketOutcome};
use crate::world::sim::{NodeNumber, Sim, SimEvent};

/// How long a broker stays without power after [`PacketFault::PowerOff`].
const POWER_OFF_TIME: Duration = Duration::from_millis(40);

/// A fault that one packet meets, whatever the state of its cable.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum PacketFault {
    /// The packet arrives, then its connection breaks.
    CutAfter,
    /// The connection breaks, and the packet is lost.
    CutBefore,
    /// The packet arrives, then this broker loses its power.
    PowerOff(NodeNumber),
}

impl Sim {
    /// Sets a fault for one packet: the `number`th that reaches a cable, counted from the start.
    pub fn fault_at(&mut self, number: u64, fault: PacketFault) {
        self.faults.insert(number, fault);
    }

    /// Applies a command to a cable. A bridge's cable has its name, a client's cable its client id.
    pub fn apply(&mut self, cable: &str, command: CableCommand) {
        let name = CableName::new(cable);
        self.record_event(Event::Cable { cable: name.clone(), command: command.clone() });
        self.command_cable(&name, command);
    }

    /// Applies a command that the trace has already.
    pub(in crate::world::sim) fn command_cable(&mut self, name: &CableName, command: CableCommand) {
        let cable = self.connections.cables.entry(name.clone()).or_default();
        let resets_before = cable.reset_count();
        cable.apply(command);
        let is_cut = cable.reset_count() != resets_before;
        let silent = cable.state() == CableState::Silent;
        for number in self.connections.of_cable(name) {
            if is_cut {
                self.cut_connection(number);
                continue;
            }
            if !silent {
                self.accept(number);
            }
            for direction in Direction::BOTH {
                self.run_queue(number, direction);
            }
        }
    }

    /// Handles a packet that reaches its cable. It is delivered at once if the cable has no fault
    /// and no earlier packet waits there. Otherwise it joins the cable's queue.
    pub(in crate::world::sim) fn arrive(
        &mut self,
        number: u64,
        to: ConnectionEnd,
        bytes: BytesMut,
    ) {
        let Some(connection) = self.connections.all.get(&number) else { return };
        let from = connection.other(to);
        let direction = connection.towards(to);
        self.crossed += 1;
        let fault = self.faults.remove(&self.crossed);
        if let (ConnectionEnd::RawClient(client), ConnectionEnd::Node(node, conn)) = (from, to) {
            if fault == Some(PacketFault::CutBefore) {
                return self.cut_connection(number);
            }
            self.read_raw_bytes(number, client, node, conn, &bytes);
            return self.apply_packet_fault(number, fault);
        }
        let bytes = bytes.freeze();
        if fault == Some(PacketFault::CutBefore) {
            self.record_packet(number, direction, &bytes, PacketOutcome::Cut);
            return self.cut_connection(number);
        }
        let is_clear = self.connections.cables.get(&connection.cable).is_none_or(Cable::is_clear);
        let Some(connection) = self.connections.all.get_mut(&number) else { return };
        let is_connect = PacketKind::of(bytes[0]) == PacketKind::CONNECT;
        let queue = &mut connection.queues[direction as usize];
        if is_clear && queue.waiting_bytes() == 0 {
            // Faults that are set later need the MQTT version to decode packets.
            if is_connect {
                connection.tracker.decode(direction, &bytes);
            }
            let cut = fault == Some(PacketFault::CutAfter);
            let outcome = if cut { PacketOutcome::ArrivedAndCut } else { PacketOutcome::Arrived };
            self.record_packet(number, direction, &bytes, outcome);
            self.deliver(number, to, &bytes);
        } else {
            let topic = connection.tracker.decode(direction, &bytes).topic;
            queue.push(self.now, bytes, topic);
            self.run_queue(number, direction);
        }
        self.apply_packet_fault(number, fault);
    }

    /// Applies the faults that come after the packet.
    fn apply_packet_fault(&mut self, number: u64, fault: Option<PacketFault>) {
        match fault {
            Some(PacketFault::CutAfter) => self.cut_connection(number),
            Some(PacketFault::PowerOff(node)) => {
                self.power_off(node);
                self.power_on_after(node, POWER_OFF_TIME);
            }
            Some(PacketFault::CutBefore) | None => {}
        }
    }

    /// Processes the packets that wait at a cable, until one must wait longer.
    pub(in crate::world::sim) fn run_queue(&mut self, number: u64, direction: Direction) {
        loop {
            let now = self.now;
            let Some(connection) = self.connections.all.get_mut(&number) else { return };
            let to =
                if direction == Direction::Out { connection.target } else { connection.dialer };
            let cable = self.connections.cables.entry(connection.cable.clone()).or_default();
            match connection.queues[direction as usize].poll(now, &connection.tracker, cable) {
                QueueOutput::Packet { bytes, arrived, decision } => {
                    self.apply_decision(number, to, &bytes, arrived, &decision);
                }
                QueueOutput::WaitUntil(until) => {
                    let wait = until.saturating_sub(now);
                    return self
                        .schedule(wait, SimEvent::QueueDue { connection: number, direction });
                }
                QueueOutput::Held | QueueOutput::Empty => return,
                QueueOutput::Closed => {
                    connection.streams[direction as usize].ended = true;
                    return self.read(number, to);
                }
            }
        }
    }

    /// Records and carries out what a cable's faults have decided for a packet: it is delivered,
    /// repeated or dropped, and its connection may be cut.
    fn apply_decision(
        &mut self,
        number: u64,
        to: ConnectionEnd,
        bytes: &Bytes,
        arrived: Duration,
        decision: &Decision,
    ) {
        let Some(connection) = self.connections.all.get(&number) else { return };
        let direction = connection.towards(to);
        let outcome = decision.outcome;
        if !outcome.arrived() {
            self.witness(crate::world::sim::witness::Sighting::Dropped { connection: number });
            self.release_bytes(number, to, bytes.len());
        }
        let packet = ObservedPacket {
            outcome,
            faults: decision.faults.iter().map(ToString::to_string).collect(),
            ..ObservedPacket::arrived(direction, arrived, bytes.clone())
        };
        self.record_observed(number, packet);
        if outcome.arrived() {
            self.deliver(number, to, bytes);
            for again in &decision.repeats {
                let packet = ObservedPacket::arrived(direction, self.now, again.clone());
                self.record_observed(number, ObservedPacket { repeated: true, ..packet });
                self.deliver(number, to, again);
            }
        }
        if matches!(outcome, PacketOutcome::Cut | PacketOutcome::ArrivedAndCut) {
            self.cut_connection(number);
        }
    }

    /// The close of the other end reaches the cable.
    pub(in crate::world::sim) fn close_arrived(&mut self, number: u64, to: ConnectionEnd) {
        let now = self.now;
        if let Some(connection) = self.connections.all.get_mut(&number) {
            let direction = connection.towards(to);
            connection.queues[direction as usize].close(now);
            self.run_queue(number, direction);
        }
    }
}
