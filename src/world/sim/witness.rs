//! Lets tests look inside a simulation: what the brokers really hold, and which packets each end of
//! a connection was really handed.
//!
//! Twinboard infers what has become of each message from its trace of packets, in the ledger.
//! `gui/tests/judge` checks these inferences against the facts from here. So this file must not
//! read the trace or the ledger.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;

use super::client::Client;
use super::latency::LatencyModel;
use super::world::ready;
use super::{ConnectionEnd, NodeNumber, Sim, SimEvent, World};
use crate::broker::status::{Role, SessionStatus};
use crate::broker::{Broker, Input, StoredState};
use crate::mqtt::packet::Publish;
use crate::mqtt::{Message, Packet};
use crate::program::Link;
use crate::system::{CableName, HostName, NodeName};
use crate::world::commands::stop_everything;

/// No built-in system has this many events at one instant, unless it loops.
const MAX_EVENTS_AT_ONCE: u32 = 100_000;

/// Something that has really happened in the simulation.
#[derive(Debug, Clone)]
pub(crate) enum Sighting {
    /// A packet has reached an end of a connection that is still open there.
    Handed {
        connection: u64,
        cable: CableName,
        /// The broker or the balancer that has sent it; none for a client.
        from: Option<HostName>,
        to: Option<HostName>,
        is_from_dialer: bool,
        packet: Packet,
    },
    /// A broker with these sessions reads a PUBLISH.
    Read { at: Duration, broker: HostName, publish: Publish, sessions: Vec<SessionStatus> },
}

impl Sim {
    /// Turns a step that would never end into a panic. `at` is the time of the next event.
    pub(super) fn witness_event(&mut self, at: Duration, event: &SimEvent) {
        if at > self.now || self.sightings.is_none() {
            self.events_at_once = 0;
        }
        self.events_at_once += 1;
        assert!(self.events_at_once < MAX_EVENTS_AT_ONCE, "the time stands still: {event:?}");
    }

    /// Notes that a packet is handed to one end of the connection with this number.
    pub(super) fn witness_packet(&mut self, number: u64, to: ConnectionEnd, bytes: &Bytes) {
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
        sightings.push(Sighting::Handed {
            connection: number,
            cable: connection.cable.clone(),
            from: name(connection.other(to)),
            to: name(to),
            is_from_dialer: to == connection.target,
            packet: crate::mqtt::codec::decode(bytes, level).expect("it was encoded here"),
        });
    }

    /// Notes the sessions of a broker at the moment when it reads a PUBLISH.
    pub(super) fn witness_input(&mut self, node: NodeNumber, input: &Input) {
        let node = &self.nodes[node.0];
        if let (Some(sightings), Some(replica)) = (&mut self.sightings, &node.broker)
            && let Input::Packet { packet: Packet::Publish(publish), .. } = input
            && !node.is_frozen()
        {
            sightings.push(Sighting::Read {
                at: self.now,
                broker: node.name.clone(),
                publish: publish.clone(),
                sessions: replica.status().sessions,
            });
        }
    }
}

impl World {
    /// What has happened since the last call. Nothing is kept before the first call.
    pub(crate) fn take_sightings(&mut self) -> Vec<Sighting> {
        self.sim.sightings.replace(Vec::new()).unwrap_or_default()
    }

    /// A board's broker while it serves clients, and its disk.
    pub(crate) fn machine(&self, board: &HostName) -> (Option<&Broker>, &StoredState) {
        let node = self.sim.node_number(&NodeName::new(board.as_str()));
        (self.sim.broker(node), self.sim.disk(node).stored_state())
    }

    /// A board's broker or standby while it is neither ended nor frozen.
    pub(crate) fn answering_replica(&self, board: &HostName) -> Option<&crate::standby::Replica> {
        let node = &self.sim.nodes[self.sim.node_number(&NodeName::new(board.as_str())).0];
        if node.is_frozen() { None } else { node.broker.as_ref() }
    }

    pub(crate) fn has_disk_fault(&self, board: &HostName) -> bool {
        self.sim.disk(self.sim.node_number(&NodeName::new(board.as_str()))).fault().is_some()
    }

    /// Connects a new client to a board's broker. It publishes these messages, and stays connected.
    pub(crate) fn publish_from_outside(
        &mut self,
        board: &HostName,
        link: Link,
        messages: Vec<Message>,
    ) {
        let node = self.sim.node_number(&NodeName::new(board.as_str()));
        let mut client = Client::new(node, &format!("outside_{board}"), true);
        client.session.link = link;
        for message in messages {
            client.session.publish(message);
        }
        self.sim.add_client(client);
    }

    pub(crate) fn packets_in_cables(&self) -> Vec<Bytes> {
        self.sim
            .connections
            .held()
            .into_values()
            .flatten()
            .flat_map(|(_, packets)| packets)
            .collect()
    }

    /// Whether a broker has a standby, and that does not have its state.
    pub(crate) fn is_pair_apart(&self) -> bool {
        let mut machines =
            self.sim.nodes.iter().filter(|node| node.settings().standby.is_some()).peekable();
        let in_sync = Some(Role::Primary { is_copied: true });
        machines.peek().is_some()
            && machines
                .filter_map(|node| node.broker.as_ref())
                .all(|replica| replica.status().role != in_sync)
    }

    /// Whether a packet or a commit arrives as soon as enough time has passed.
    pub(crate) fn is_in_flight(&self) -> bool {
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
    pub(crate) fn restarted(&mut self, cleanly: bool, seed: u64) -> Self {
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
