//! Decides which packets share a row of the *Packets* tab.
//!
//! Each hop of a message is an arrow. It continues the row in which the message came to its sender,
//! unless it would lie over another arrow there. The acknowledgements, and a message's echo to its
//! own publisher, are folded into that row. Packets are known by their entry numbers in the trace.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::time::Duration;

use twinboard_execution::trace::{Endpoint, Entry, Event, PacketEvent};
use twinboard_execution::verdict::journey::{JourneyKey, Journeys, Origin};
use twinboard_messaging::mqtt::Packet;

use super::message::{HandshakeId, handshake_id};

/// A message that goes on after a longer pause, from a queue or as a retained message, gets a new row.
const MAX_PAUSE: Duration = Duration::from_secs(1);

/// All rows with packets so far. A row is known by the number of its first entry, its head.
#[derive(Debug, Default)]
pub(super) struct Folds {
    /// The columns whose order is fixed. An arrow to any other column has a row of its own.
    columns: Vec<Endpoint>,
    /// The head of each packet that is not a head itself.
    heads: BTreeMap<u64, u64>,
    rows: BTreeMap<u64, FoldedRow>,
    /// For each message, the row in which it has last come to each endpoint.
    arrivals: BTreeMap<JourneyKey, BTreeMap<Endpoint, u64>>,
    /// The PUBLISH packets whose receiver had already got their message.
    repeats: BTreeSet<u64>,
    /// The row to which the acknowledgements of each open handshake belong.
    of_handshake: BTreeMap<HandshakeId, u64>,
    /// The row of each connection's PUBRELs for which the trace has no PUBLISH.
    of_unknown_ids: BTreeMap<u64, u64>,
    /// The last command or subscription. No later arrow is drawn above it.
    last_change: u64,
}

#[derive(Debug, Default)]
struct FoldedRow {
    at: Duration,
    /// How many packets follow its head.
    size: usize,
    /// The packets after its head that are drawn as arrows.
    arrows: Vec<u64>,
    /// The indexes of the columns between which its arrows are.
    span: Option<Range<usize>>,
}

impl Folds {
    pub(super) fn new(columns: &[Endpoint]) -> Self {
        Self { columns: columns.to_vec(), ..Self::default() }
    }

    /// Adds the next entry that passes the filter. Returns the head of its row; none if it needs a row of its own.
    pub(super) fn add(&mut self, entry: &Entry, journeys: &Journeys) -> Option<u64> {
        if entry.event.is_command() {
            self.last_change = entry.number;
        }
        let Event::Packet(packet) = &entry.event else { return None };
        // A packet that did not arrive is never hidden.
        if !packet.outcome.arrived() {
            return None;
        }
        let id = handshake_id(packet);
        let head = match packet.packet()? {
            Packet::Publish(_) => {
                let head = self.add_publish(entry, packet, journeys);
                self.of_handshake.extend(id.map(|id| (id, head)));
                head
            }
            // A restarted program releases each packet id that its last process may have left open.
            Packet::PubRel(_) if packet.topic().is_none() => {
                *self.of_handshake.entry(id?).or_insert_with(|| {
                    *self.of_unknown_ids.entry(packet.connection.number).or_insert(entry.number)
                })
            }
            Packet::PubAck(_) | Packet::PubComp(_) => self.of_handshake.remove(&id?)?,
            Packet::Subscribe(_) => {
                self.last_change = entry.number;
                return None;
            }
            _ => *self.of_handshake.get(&id?)?,
        };
        if head == entry.number {
            return None;
        }
        self.heads.insert(entry.number, head);
        self.rows.entry(head).or_default().size += 1;
        Some(head)
    }

    /// Returns the head of its row, which may be the PUBLISH itself.
    fn add_publish(&mut self, entry: &Entry, packet: &PacketEvent, journeys: &Journeys) -> u64 {
        let Some(key) = journeys.key_of(entry) else { return entry.number };
        let span = self.span_of(packet);
        let arrivals = self.arrivals.entry(key).or_default();
        let is_repeat = arrivals.contains_key(packet.receiver());
        let is_echo = matches!(journeys.origin(key), Some(Origin::Client(publisher)) if publisher == packet.receiver());
        let mut head = entry.number;
        if let Some(&earlier) = arrivals.get(packet.sender())
            && earlier > self.last_change
            && let Some(row) = self.rows.get_mut(&earlier)
            && entry.at <= row.at + MAX_PAUSE
            && (is_echo && !is_repeat || row.add_arrow(entry.number, span.as_ref()))
        {
            head = earlier;
        } else {
            self.rows.insert(head, FoldedRow { at: entry.at, span, ..FoldedRow::default() });
        }
        arrivals.insert(packet.receiver().clone(), head);
        if is_repeat {
            self.repeats.insert(entry.number);
        }
        head
    }

    fn span_of(&self, packet: &PacketEvent) -> Option<Range<usize>> {
        let column = |end| self.columns.iter().position(|column| column == end);
        let from = column(packet.sender())?;
        let to = column(packet.receiver())?;
        Some(from.min(to)..from.max(to))
    }

    /// The head of a packet that is not one itself.
    pub(super) fn head_of(&self, number: u64) -> Option<u64> {
        self.heads.get(&number).copied()
    }

    /// How many packets follow this entry in its row; 0 if it is not a head.
    pub(super) fn size_of(&self, head: u64) -> usize {
        self.rows.get(&head).map_or(0, |row| row.size)
    }

    /// The further arrows in the row of this entry.
    pub(super) fn arrows_after(&self, head: u64) -> &[u64] {
        self.rows.get(&head).map_or(&[], |row| &row.arrows)
    }

    pub(super) fn is_repeat(&self, number: u64) -> bool {
        self.repeats.contains(&number)
    }

    /// Forgets the rows that began before this entry.
    pub(super) fn forget_before(&mut self, first: u64) {
        if self.rows.first_key_value().is_none_or(|(head, _)| *head >= first) {
            return;
        }
        self.heads = self.heads.split_off(&first);
        self.rows = self.rows.split_off(&first);
        self.repeats = self.repeats.split_off(&first);
        self.arrivals = self.arrivals.split_off(&JourneyKey(first));
        self.of_handshake.retain(|_, head| *head >= first);
        self.of_unknown_ids.retain(|_, head| *head >= first);
    }
}

impl FoldedRow {
    /// Returns false if the arrow has no room here.
    fn add_arrow(&mut self, number: u64, span: Option<&Range<usize>>) -> bool {
        let Some((taken, new)) = self.span.as_mut().zip(span) else { return false };
        if new.start < taken.end && taken.start < new.end {
            return false;
        }
        *taken = taken.start.min(new.start)..taken.end.max(new.end);
        self.arrows.push(number);
        true
    }
}
