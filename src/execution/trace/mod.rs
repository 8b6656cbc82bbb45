//! The *trace* is the ordered list of everything that happened in a world: the packets at all
//! cables, the events of brokers and programs, and the commands. Windows, verdicts, reports and
//! exports read only the trace and the world's snapshots.
//!
//! Most entries are *details*, such as single packets: see [`Event::is_detail`]. The others are
//! *notable*, and are listed for people.

pub mod action_text;
mod bridge;
mod builder;
mod cable_faults;
mod connection;
mod entry;
mod entry_log;
mod event;
pub mod fact;
pub mod fault_text;
pub mod names;
mod note;
mod packet;
mod secrets;
mod sharing;
pub mod wall_clock;

pub use bridge::BridgeFacts;
pub use builder::{CableEnds, ObservedPacket, TraceBuilder};
pub use cable_faults::CableFaults;
pub use connection::{Connection, Endpoint};
pub use entry::{Entry, EntryHandler};
pub use entry_log::EntryLog;
pub use event::Event;
pub use note::Note;
pub use packet::answers_text;
pub use packet::{PacketEvent, payload_preview, remark};
pub(crate) use packet::{payload_summary, states_text};
pub use twinboard_messaging::cable::PacketOutcome;

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

/// The number of entries that are kept for lists.
pub(crate) const MAX_NOTABLE: usize = 2_000;

/// Numbers the entries of a world and keeps the last ones that are not details. An [`EntryHandler`]
/// gets all entries.
#[derive(Debug, Clone, Default)]
pub struct Trace {
    notable: VecDeque<Arc<Entry>>,
    number: u64,
}

impl Trace {
    /// Adds an event that happened at `at`, a time since 1970.
    pub fn add(&mut self, at: Duration, event: Event) -> Arc<Entry> {
        let entry = self.numbered(at, event);
        if !entry.event.is_detail() {
            if self.notable.len() == MAX_NOTABLE {
                self.notable.pop_front();
            }
            self.notable.push_back(Arc::clone(&entry));
        }
        entry
    }

    /// Makes the next entry, and does not keep it.
    pub(crate) fn numbered(&mut self, at: Duration, event: Event) -> Arc<Entry> {
        self.number += 1;
        Arc::new(Entry { number: self.number, at, event })
    }

    /// The number of the newest entry; 0 if there is none.
    pub fn last_number(&self) -> u64 {
        self.number
    }

    /// The last entries that are not details, oldest first.
    pub fn notable_entries(&self) -> VecDeque<Arc<Entry>> {
        self.notable.clone()
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use twinboard_configuration::system::CableName;
    use twinboard_messaging::cable::Direction;

    use super::*;

    fn packet() -> Event {
        let mut builder = TraceBuilder::default();
        let cable = CableName::new("c");
        let ends = CableEnds::new(cable, None, Endpoint::Outside("b".to_owned()));
        builder.connection_opened(1, &ends, "a".to_owned());
        let bytes = Bytes::from_static(&[0xc0, 0]);
        let observed = ObservedPacket::arrived(Direction::Out, Duration::ZERO, bytes);
        builder.packet(1, observed).expect("a tracked connection")
    }

    fn note(number: u64) -> Event {
        Event::Note(number.to_string())
    }

    #[test]
    fn details_do_not_replace_notable_entries() {
        let mut trace = Trace::default();
        trace.add(Duration::ZERO, note(1));
        for _ in 0..=MAX_NOTABLE {
            trace.add(Duration::ZERO, packet());
        }
        let numbers: Vec<_> = trace.notable_entries().iter().map(|entry| entry.number).collect();
        assert_eq!(numbers, [1]);
        let first = trace.last_number() + 1;
        for number in 0..=MAX_NOTABLE {
            trace.add(Duration::ZERO, note(number as u64));
        }
        let last = trace.notable_entries();
        assert_eq!(last.len(), MAX_NOTABLE);
        assert_eq!(last.front().map(|entry| entry.number), Some(first + 1));
        assert_eq!(last.back().map(|entry| entry.number), Some(trace.last_number()));
    }
}
