//! Keeps the list of the trace entries that have a row in the *Packets* tab.
//!
//! An entry has no row if the filter hides it, if it is folded into the row of its message, or if
//! it is a fence. A frame reads only the new entries, unless the filter has changed or a simulated
//! run has gone back in time.

use std::collections::{BTreeMap, VecDeque};

use twinboard_execution::trace::{EntryLog, Event};
use twinboard_execution::world::Snapshot;
use twinboard_messaging::broker;

use super::fence::Fences;
use super::filter::RowFilter;
use super::folds::Folds;
use super::http::{Connections, Part};

/// The greatest number of commits that are marked between two rows.
const MAX_COMMITS: usize = 20;

/// A frame reads this many entries more than have come since the last frame.
const CATCH_UP: u64 = 3_000;

/// The rows for one filter.
#[derive(Debug, Default)]
pub(crate) struct RowList {
    filter: RowFilter,
    fences: Fences,
    connections: Connections,
    pub(super) folds: Folds,
    /// The rows that are HTTP requests and answers, by the numbers of their entries.
    pub http: BTreeMap<u64, Part>,
    /// The numbers of the entries, oldest first.
    numbers: VecDeque<u64>,
    /// The numbers of the commits, which are marks between the rows.
    commits: VecDeque<u64>,
    /// The log at the last update.
    log: EntryLog,
    /// The last entry of it that was read.
    read_until: u64,
    /// How many entries were compared with the filter so far.
    #[cfg(test)]
    pub compared: usize,
}

impl RowList {
    /// Adds the new entries of `log`, and removes those that it does not have any more. Returns
    /// whether the run went back in time.
    pub(crate) fn update(&mut self, snapshot: &Snapshot, filter: &RowFilter) -> bool {
        let log = &snapshot.entries;
        // The rows up to this entry stay valid.
        let mut valid_until = log.last_shared(&self.log);
        let went_back = valid_until < self.log.last_number();
        let has_come =
            if self.is_behind() { log.last_number().saturating_sub(valid_until) } else { 0 };
        valid_until = valid_until.min(self.read_until);
        // `folds` cannot be taken back to an earlier entry, so all rows are made again.
        if went_back || self.filter != *filter {
            self.filter = filter.clone();
            self.folds = Folds::new(&filter.columns);
            valid_until = 0;
        }
        let first = log.first_number();
        self.folds.forget_before(first);
        for numbers in [&mut self.numbers, &mut self.commits] {
            numbers.truncate(numbers.partition_point(|number| *number <= valid_until));
            numbers.drain(..numbers.partition_point(|number| *number < first));
        }
        // Keeps the requests from `first` to `valid_until`.
        self.http.split_off(&(valid_until + 1));
        self.http = self.http.split_off(&first);
        let until = log.last_number().min(valid_until.max(first) + has_come + CATCH_UP);
        self.read_until = until;
        for entry in log.since(valid_until + 1).take_while(|entry| entry.number <= until) {
            #[cfg(test)]
            {
                self.compared += 1;
            }
            // `connections` must see each event, even while the filter ignores its answer.
            let http = self.connections.part_of(&entry.event);
            let http = if filter.mqtt_of_http { None } else { http };
            if self.fences.contains(&entry.event) || http == Some(Part::Inner) {
                continue;
            }
            if let Some(part) = http {
                if filter.has_words(&entry.event) {
                    self.http.insert(entry.number, part);
                    self.numbers.push_back(entry.number);
                }
            } else if filter.matches(&entry.event) {
                // The entry into whose row this one is folded, if any.
                let head = if filter.each_packet {
                    None
                } else {
                    self.folds.add(entry, &snapshot.lab.journeys)
                };
                if head.is_none_or(|head| filter.unfolded.contains(&head)) {
                    self.numbers.push_back(entry.number);
                }
            } else if filter.commits
                && matches!(
                    entry.event,
                    Event::Broker { event: broker::Event::Committed { .. }, .. }
                )
            {
                self.commits.push_back(entry.number);
            }
        }
        self.log = log.clone();
        went_back
    }

    /// Whether entries are left for the next frames.
    pub(crate) fn is_behind(&self) -> bool {
        self.read_until < self.log.last_number()
    }

    /// Whether this entry and those soon after it are read.
    pub(crate) fn has_read(&self, number: Option<u64>) -> bool {
        !self.is_behind() || number.is_none_or(|number| number + CATCH_UP / 2 <= self.read_until)
    }

    pub(crate) fn len(&self) -> usize {
        self.numbers.len()
    }

    /// The number of the entry in a row.
    pub(crate) fn number(&self, row: usize) -> Option<u64> {
        self.numbers.get(row).copied()
    }

    /// The commits between this row and the next one.
    pub(crate) fn commits_after(&self, row: usize) -> impl Iterator<Item = u64> {
        let begin = self.number(row).unwrap_or(u64::MAX);
        let end = self.number(row + 1).unwrap_or(u64::MAX);
        let first = self.commits.partition_point(|commit| *commit < begin);
        let commits = self.commits.range(first..).copied();
        commits.take_while(move |commit| *commit < end).take(MAX_COMMITS)
    }

    /// The entries that are drawn in a row: its own, and the further hops of its message.
    pub(crate) fn drawn_in(&self, row: usize) -> Vec<u64> {
        let Some(head) = self.number(row) else { return Vec::new() };
        let mut numbers = vec![head];
        if !self.filter.unfolded.contains(&head) {
            numbers.extend(self.folds.arrows_after(head));
        }
        numbers
    }

    /// The row into which an entry is folded, or its own, or else the next one.
    pub(crate) fn index_of(&self, number: u64) -> usize {
        let head = self.folds.head_of(number).filter(|head| !self.filter.unfolded.contains(head));
        self.numbers.partition_point(|other| *other < head.unwrap_or(number))
    }

    /// Whether an entry has a row, or is folded into one.
    pub(crate) fn contains(&self, number: u64) -> bool {
        self.folds.head_of(number).is_some() || self.numbers.binary_search(&number).is_ok()
    }
}
