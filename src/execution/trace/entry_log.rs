//! The last entries of a trace, for sequence diagrams and excerpts. Every snapshot has a copy of
//! this log. To make that cheap, the entries are kept in blocks that the copies share, and are
//! forgotten a block at a time.

use std::collections::VecDeque;
use std::sync::Arc;

use super::Entry;

/// The number of entries in one block.
const BLOCK: usize = 256;
/// The limit, in blocks: about 100,000 entries.
const MAX_BLOCKS: usize = 400;
/// The same limit, in bytes of packets.
const MAX_BYTES: usize = 64 << 20;

/// The last entries, oldest first.
#[derive(Debug, Clone, Default)]
pub struct EntryLog {
    /// All full blocks, each with the size of its packets in bytes.
    full: VecDeque<(Arc<Vec<Arc<Entry>>>, usize)>,
    /// The block that is being filled.
    last: Arc<Vec<Arc<Entry>>>,
    /// The size of all packets in full blocks.
    bytes: usize,
}

impl EntryLog {
    /// Adds the next entry, and forgets the oldest ones if there are too many.
    pub fn push(&mut self, entry: &Arc<Entry>) {
        Arc::make_mut(&mut self.last).push(Arc::clone(entry));
        if self.last.len() < BLOCK {
            return;
        }
        let block = std::mem::take(&mut self.last);
        let bytes = block.iter().map(|entry| entry.event.size()).sum();
        self.bytes += bytes;
        self.full.push_back((block, bytes));
        while self.full.len() > MAX_BLOCKS || (self.bytes > MAX_BYTES && self.full.len() > 1) {
            let Some((_, gone)) = self.full.pop_front() else { break };
            self.bytes -= gone;
        }
    }

    pub fn iter(&self) -> impl DoubleEndedIterator<Item = &Arc<Entry>> {
        self.full.iter().flat_map(|(block, _)| block.iter()).chain(self.last.iter())
    }

    /// The entries with a number of at least `number`. Earlier blocks are skipped at once.
    pub fn since(&self, number: u64) -> impl Iterator<Item = &Arc<Entry>> {
        let is_earlier = |(block, _): &(Arc<Vec<Arc<Entry>>>, usize)| {
            block.last().is_some_and(|last| last.number < number)
        };
        let blocks = self.full.range(self.full.partition_point(is_earlier)..);
        let blocks = blocks.map(|(block, _)| block).chain([&self.last]);
        blocks.flat_map(|block| block.iter()).skip_while(move |entry| entry.number < number)
    }

    /// The entry with that number, if it is kept.
    pub fn get(&self, number: u64) -> Option<&Arc<Entry>> {
        self.since(number).next().filter(|entry| entry.number == number)
    }

    /// The number of the oldest entry; 0 if there is none.
    pub fn first_number(&self) -> u64 {
        self.iter().next().map_or(0, |entry| entry.number)
    }

    /// The number of the newest entry; 0 if there is none.
    pub fn last_number(&self) -> u64 {
        self.iter().next_back().map_or(0, |entry| entry.number)
    }

    /// The number of the last entry that both logs have; 0 if there is none. A simulated run that
    /// went back in time makes new entries, with the same numbers, from there on.
    pub fn last_shared(&self, other: &Self) -> u64 {
        let is_shared = |number| match (self.get(number), other.get(number)) {
            (Some(one), Some(two)) => Arc::ptr_eq(one, two),
            _ => false,
        };
        let mut end = self.last_number().min(other.last_number());
        if is_shared(end) {
            return end;
        }
        // A binary search works, because all kept entries before a shared one are shared, too.
        let mut shared = self.first_number().max(other.first_number()).saturating_sub(1);
        while shared + 1 < end {
            let middle = shared.midpoint(end);
            if is_shared(middle) {
                shared = middle;
            } else {
                end = middle;
            }
        }
        if is_shared(shared) { shared } else { 0 }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::trace::Event;

    #[test]
    fn a_log_has_the_last_entries_and_finds_them_by_number() {
        let mut log = EntryLog::default();
        assert_eq!((log.first_number(), log.last_number()), (0, 0));
        let last = u64::try_from(BLOCK * (MAX_BLOCKS + 3) + 7).expect("a small number");
        let mut copy = log.clone();
        for number in 1..=last {
            let at = Duration::ZERO;
            let event = Event::Note(number.to_string());
            log.push(&Arc::new(Entry { number, at, event }));
            if number == 10 {
                copy = log.clone();
            }
        }
        assert_eq!(copy.last_number(), 10, "a copy does not change");
        let block = u64::try_from(BLOCK).expect("a small number");
        assert_eq!((log.first_number(), log.last_number()), (3 * block + 1, last));
        let numbers = |from| log.since(from).map(|entry| entry.number).collect::<Vec<_>>();
        assert_eq!(numbers(last - 300), (last - 300..=last).collect::<Vec<_>>());
        assert_eq!(numbers(1).len(), BLOCK * MAX_BLOCKS + 7);
        assert_eq!(numbers(last + 1), [0; 0]);
        assert_eq!(log.get(last - 999).map(|entry| entry.number), Some(last - 999));
        assert!(log.get(5).is_none() && log.get(last + 1).is_none());
    }

    #[test]
    fn logs_of_one_run_share_entries_until_it_goes_back() {
        let add = |log: &mut EntryLog, numbers: std::ops::RangeInclusive<u64>| {
            for number in numbers {
                let at = Duration::ZERO;
                let event = Event::Fresh;
                log.push(&Arc::new(Entry { number, at, event }));
            }
        };
        let mut log = EntryLog::default();
        assert_eq!(log.last_shared(&log.clone()), 0);
        add(&mut log, 1..=700);
        let mut longer = log.clone();
        let mut shorter = EntryLog::default();
        add(&mut longer, 701..=1500);
        assert_eq!((longer.last_shared(&log), log.last_shared(&longer)), (700, 700));
        // The run goes back to entry 700, and continues differently.
        add(&mut log, 701..=900);
        assert_eq!((longer.last_shared(&log), log.last_shared(&longer)), (700, 700));
        add(&mut shorter, 1..=20);
        assert_eq!(shorter.last_shared(&log), 0, "another run");
    }
}
