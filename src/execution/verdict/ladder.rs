//! Lays out trace entries as a ladder (sequence) diagram: clients and brokers are columns, packets
//! are arrows between them, and other events are lines of text. This module only makes the data,
//! which the windows and reports draw.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use serde::Serialize;

use crate::trace::{Endpoint, Entry, Event, PacketOutcome, remark};

#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Ladder {
    /// From left to right.
    pub columns: Vec<Endpoint>,
    /// From top to bottom.
    pub rows: Vec<Row>,
}

/// A trace entry in a ladder.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Row {
    /// The number of the trace entry.
    pub number: u64,
    /// The time since the first row.
    pub after: Duration,
    pub what: RowContent,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum RowContent {
    /// A packet.
    Arrow {
        /// The sender's index in the columns.
        from: usize,
        /// The receiver's index in the columns.
        to: usize,
        /// The packet as text.
        text: String,
        /// How the packet ended at its cable.
        passage: PacketOutcome,
        /// What the cable did to it; empty if it did nothing.
        remark: String,
    },
    /// An event that is not a packet.
    Line {
        /// The index of its column; none if it concerns the whole system.
        at: Option<usize>,
        /// The event as text.
        text: String,
        /// Whether a user or a script did this on purpose.
        is_fault: bool,
    },
}

impl Ladder {
    /// Makes a ladder of these entries. Events of programs have no row, because their packets show
    /// the same.
    pub fn of(entries: &[Arc<Entry>]) -> Self {
        let mut columns = Columns::default();
        for entry in entries {
            columns.add_entry(entry);
        }
        let columns = columns.list();
        let start = entries.first().map_or(Duration::ZERO, |entry| entry.at);
        let rows = entries.iter().filter_map(|entry| Row::of(&columns, entry, start));
        Self { rows: rows.collect(), columns }
    }
}

impl Row {
    /// Makes the row of an entry, with its time counted from `start`. Returns none if it has no
    /// row.
    pub fn of(columns: &[Endpoint], entry: &Entry, start: Duration) -> Option<Self> {
        let number = entry.number;
        let after = entry.at.saturating_sub(start);
        Some(Self { number, after, what: row_content(columns, entry)? })
    }
}

/// The endpoints that a ladder needs columns for.
#[derive(Debug, Clone, Default)]
pub struct Columns {
    /// Brokers and balancers.
    brokers: BTreeSet<Endpoint>,
    /// Each broker with one of its clients, in the order in which they came.
    clients: Vec<(Endpoint, Endpoint)>,
    /// The items of `clients` as a set, to find them quickly.
    known_clients: BTreeSet<(Endpoint, Endpoint)>,
}

impl Columns {
    /// Adds the endpoints of an entry. Returns whether one of them is new.
    pub fn add_entry(&mut self, entry: &Entry) -> bool {
        let connection = match &entry.event {
            Event::Packet(event) => &event.connection,
            Event::ConnectionEnded { connection, .. } => connection,
            _ => return false,
        };
        self.add_ends(Some(&connection.dialer), &connection.target)
    }

    /// Adds the ends of a cable. Returns whether one of them is new.
    pub fn add_ends(&mut self, dialer: Option<&Endpoint>, target: &Endpoint) -> bool {
        let mut is_new = self.brokers.insert(target.clone());
        match dialer {
            None => {}
            Some(broker @ (Endpoint::Board(_) | Endpoint::Balancer(_))) => {
                is_new |= self.brokers.insert(broker.clone());
            }
            Some(dialer) => {
                let client = (target.clone(), dialer.clone());
                if self.known_clients.insert(client.clone()) {
                    self.clients.push(client);
                    is_new = true;
                }
            }
        }
        is_new
    }

    /// Removes a client that has left.
    pub fn remove_client(&mut self, client: &Endpoint) {
        self.clients.retain(|(_, other)| other != client);
        self.known_clients.retain(|(_, other)| other != client);
    }

    /// The columns from left to right. Brokers are sorted by name, and each has its own clients
    /// beside it, so that arrows are short.
    pub fn list(&self) -> Vec<Endpoint> {
        let mut columns: Vec<Endpoint> = Vec::new();
        let count = self.brokers.len();
        for (index, broker) in self.brokers.iter().enumerate() {
            let mut clients: Vec<Endpoint> = Vec::new();
            for (_, client) in self.clients.iter().filter(|(target, _)| target == broker) {
                if !clients.contains(client) && !columns.contains(client) {
                    clients.push(client.clone());
                }
            }
            // With several brokers, the first has its clients on its left and the last on its
            // right. So no arrow of a bridge crosses a client.
            let left_count = match (index, count) {
                (0, 1) => clients.len().div_ceil(2).max(1),
                (0, _) => clients.len(),
                (index, count) if index + 1 == count => 0,
                _ => clients.len().div_ceil(2),
            };
            let right = clients.split_off(left_count.min(clients.len()));
            columns.extend(clients);
            columns.push(broker.clone());
            columns.extend(right);
        }
        columns
    }
}

fn row_content(columns: &[Endpoint], entry: &Entry) -> Option<RowContent> {
    let index = |endpoint: &Endpoint| columns.iter().position(|column| column == endpoint);
    let at = match &entry.event {
        Event::Packet(event) => {
            return Some(RowContent::Arrow {
                from: index(event.sender())?,
                to: index(event.receiver())?,
                text: event.describe(),
                passage: event.outcome,
                remark: remark(event),
            });
        }
        Event::Fact(_)
        | Event::Program { .. }
        | Event::Bridges(_)
        | Event::SameBrokers(_)
        | Event::AccessLists(_) => return None,
        Event::ConnectionEnded { connection, .. } => {
            index(&connection.dialer).min(index(&connection.target))
        }
        Event::Broker { board, .. }
        | Event::Power { board, .. }
        | Event::Disk { board, .. }
        | Event::EngineSays { board, .. }
        | Event::EngineDrops { board, .. } => index(&Endpoint::Board(board.clone())),
        Event::Cable { .. }
        | Event::Node { .. }
        | Event::Bridge { .. }
        | Event::Missed { .. }
        | Event::Fresh
        | Event::Note(_) => None,
    };
    Some(RowContent::Line { at, text: entry.event.describe(), is_fault: entry.event.is_command() })
}
