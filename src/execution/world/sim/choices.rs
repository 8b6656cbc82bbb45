//! Lists the events that could happen next in a simulated world: a packet arrives, a connection
//! ends, or a commit completes. `run::explore` copies the world and tries them in every order, to
//! find failures that depend on a race.
//!
//! Time stands still meanwhile. So the way to a state does not matter: the same state has the same
//! [`fingerprint`](World::fingerprint).

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::{self, Write};
use std::hash::{DefaultHasher, Hasher};
use std::time::Duration;

use derive_more::Display;
use twinboard_messaging::mqtt::codec;

use super::world::World;
use super::{PacketFault, Sim, SimEvent};
use crate::verdict::{self, Counts};
use crate::world::sim::connections::ConnectionEnd;

/// A possible next event.
#[derive(Debug, Clone, Display)]
#[display("{description}")]
pub struct Choice {
    /// The event's key in the event queue.
    key: (Duration, u64),
    fault: Option<PacketFault>,
    /// The event as text.
    pub description: String,
}

impl Choice {
    /// Whether the event comes with a fault.
    pub fn is_fault(&self) -> bool {
        self.fault.is_some()
    }
}

impl World {
    /// The possible next events: the first packet of each connection and direction, and each commit
    /// in progress. With `faults`, each packet also with a cut and with a power failure.
    pub fn choices(&self, faults: bool) -> Vec<Choice> {
        // TCP keeps the order, so only the first event towards each end of a connection can be
        // next.
        let mut seen = BTreeSet::new();
        let mut choices = Vec::new();
        for (key, event) in &self.sim.event_queue {
            match event {
                SimEvent::Arrive { connection, to, bytes } => {
                    if !seen.insert((*connection, *to)) {
                        continue;
                    }
                    let description = self.sim.describe_packet(*connection, *to, bytes);
                    let mut add = |fault, how: &str| {
                        let description = format!("{description}{how}");
                        choices.push(Choice { key: *key, fault, description });
                    };
                    add(None, "");
                    if faults {
                        add(Some(PacketFault::CutBefore), ", cut before it arrives");
                        add(Some(PacketFault::CutAfter), ", cut when it has arrived");
                        if let ConnectionEnd::Node(node, _) = to {
                            add(
                                Some(PacketFault::PowerOff(*node)),
                                ", then the broker loses its power",
                            );
                        }
                    }
                }
                SimEvent::Close { connection, to } if seen.insert((*connection, *to)) => {
                    let description = "the end of a connection".to_owned();
                    choices.push(Choice { key: *key, fault: None, description });
                }
                SimEvent::Committed { node, start }
                    if self.sim.nodes[node.0].still_runs(*start)
                        && self.sim.nodes[node.0].disk.writing().is_some() =>
                {
                    let description =
                        format!("{}: a commit is durable", self.sim.nodes[node.0].name);
                    choices.push(Choice { key: *key, fault: None, description });
                }
                _ => {}
            }
        }
        choices
    }

    /// Processes this event next.
    pub fn choose(&mut self, choice: &Choice) {
        let Some(event) = self.sim.event_queue.remove(&choice.key) else { return };
        if let Some(fault) = choice.fault {
            let next = self.sim.crossed + 1;
            self.sim.fault_at(next, fault);
        }
        self.sim.process(event);
    }

    /// A hash that is the same for worlds in the same state.
    pub fn fingerprint(&self) -> u64 {
        let mut hasher = HashWriter(DefaultHasher::new());
        let verdict = verdict::judge(self.ledger(), false);
        let states: Vec<_> = self.sim.programs.values().map(|program| program.state()).collect();
        let parts = (&self.sim.nodes, &self.sim.clients, &self.sim.connections, states);
        // Messages that were delivered as promised make no difference to what can happen next.
        let counts = Counts { published: 0, bridged: 0, delivered: 0, ..verdict.counts };
        let owed = (counts, verdict.breaches.len());
        write!(hasher, "{parts:?}{owed:?}{:?}", self.sim.under_way())
            .expect("a hasher takes any text");
        hasher.0.finish()
    }
}

impl Sim {
    fn describe_packet(&self, number: u64, to: ConnectionEnd, bytes: &[u8]) -> String {
        let Some(connection) = self.connections.get(number) else { return String::new() };
        let name = |end| match end {
            ConnectionEnd::Node(node, _) => self.nodes[node.0].name.to_string(),
            ConnectionEnd::Client(client) => self.clients[client.0].endpoint.to_string(),
            ConnectionEnd::RawClient(_) => "a raw client".to_owned(),
        };
        let from = name(connection.other(to));
        let packet = codec::decode(&bytes::Bytes::copy_from_slice(bytes), self.level(number));
        let packet =
            packet.map_or_else(|error| error.to_string(), |packet| packet.kind().to_string());
        format!("{from} -> {}: {packet}", name(to))
    }

    /// The pending events. Only the order within a connection and direction matters.
    fn under_way(&self) -> BTreeMap<String, Vec<String>> {
        let mut all: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for event in self.event_queue.values() {
            let text = format!("{event:?}");
            let order = match event {
                SimEvent::Arrive { connection, to, .. } | SimEvent::Close { connection, to } => {
                    format!("{connection} {to:?}")
                }
                _ => text.clone(),
            };
            all.entry(order).or_default().push(text);
        }
        all
    }
}

/// Hashes text and does not store it.
struct HashWriter(DefaultHasher);

impl Write for HashWriter {
    fn write_str(&mut self, text: &str) -> fmt::Result {
        self.0.write(text.as_bytes());
        Ok(())
    }
}
