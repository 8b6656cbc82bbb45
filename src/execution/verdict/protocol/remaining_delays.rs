//! Follows the delays that outlast their faults. A packet stays in its cable for its whole delay,
//! and a slow commit takes its whole time, also if the fault has been mended since.

use std::collections::BTreeMap;
use std::time::Duration;

use twinboard_configuration::system::{CableName, DiskFault, HostName};

use crate::trace::{CableFaults, Connection, Entry, Event};

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
enum Part {
    Cable(CableName),
    Disk(HostName),
}

#[derive(Debug, Clone, Default)]
pub(super) struct RemainingDelays {
    /// Until when each part may keep back what came before the last change of its faults.
    until: BTreeMap<Part, Duration>,
    pub(super) slow_disks: BTreeMap<HostName, Duration>,
    largest_packet_bytes: usize,
}

impl RemainingDelays {
    /// Follows an entry, which `cables` has not seen yet.
    pub(super) fn record(&mut self, entry: &Entry, cables: &CableFaults) {
        self.until.retain(|_, until| *until > entry.at);
        let (part, delay) = match &entry.event {
            Event::Cable { cable, .. } => {
                let faults = cables.of(cable.as_str()).iter();
                let delays =
                    faults.map(|fault| fault.kind.longest_delay(self.largest_packet_bytes));
                (Part::Cable(cable.clone()), delays.fold(Duration::ZERO, Duration::saturating_add))
            }
            Event::Disk { board, fault } => {
                let delay = self.slow_disks.remove(board).unwrap_or_default();
                if let Some(DiskFault::Slow { ms }) = fault {
                    self.slow_disks.insert(board.clone(), Duration::from_millis(*ms));
                }
                (Part::Disk(board.clone()), delay)
            }
            Event::Packet(packet) => {
                self.largest_packet_bytes = self.largest_packet_bytes.max(packet.bytes.len());
                return;
            }
            _ => return,
        };
        if !delay.is_zero() {
            let until = self.until.entry(part).or_default();
            *until = entry.at.saturating_add(delay).max(*until);
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.until.is_empty()
    }

    /// When the last of these delays ends for a connection; `None` if none had lasted until the
    /// newest entry.
    pub(super) fn end_for(&self, connection: &Connection) -> Option<Duration> {
        let is_on_its_way = |part: &Part| match part {
            Part::Cable(name) => connection.cables().any(|cable| cable == name),
            Part::Disk(board) => connection.has_end_at(board),
        };
        self.until.iter().filter(|(part, _)| is_on_its_way(part)).map(|(_, until)| *until).max()
    }
}
