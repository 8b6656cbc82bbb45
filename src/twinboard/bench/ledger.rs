//! Records which numbered messages arrived, and counts those that are lost, duplicated or out of
//! order, for each publisher and subscriber. The counts are exact for any order of arrival;
//! messages in order are the fast case.
//!
//! Each publisher of a benchmark numbers its messages from 0. If it has sent 4, and a subscriber
//! receives 0, 2, 2, 1, then one is duplicated (2), one is out of order (1), and one is lost (3).

use std::collections::BTreeMap;

/// The messages of one publisher at one subscriber.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
struct Stream {
    /// The highest number that arrived, plus 1.
    next: u64,
    /// Ranges of numbers below `next` that have not arrived: first number, and one past the last.
    missing: BTreeMap<u64, u64>,
    duplicated: u64,
    reordered: u64,
}

/// The messages of all publishers at all subscribers.
#[derive(Debug, Clone)]
pub(crate) struct Ledger {
    publishers: usize,
    /// All publishers for subscriber 0, then for subscriber 1, and so on.
    streams: Vec<Stream>,
    /// Messages that arrived, without duplicates, counted once per subscriber.
    pub received: u64,
    /// For each subscriber, the messages that arrived or that are not waited for any more.
    passed: Vec<u64>,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Counts {
    /// Expected messages, counted once per subscriber.
    pub due: u64,
    pub lost: u64,
    pub duplicated: u64,
    /// Messages that arrived after a later one of the same publisher.
    pub reordered: u64,
}

impl Ledger {
    pub(crate) fn new(publishers: usize, subscribers: usize) -> Self {
        let streams = vec![Stream::default(); publishers * subscribers];
        Self { publishers, streams, received: 0, passed: vec![0; subscribers] }
    }

    /// Records message `number` of `publisher` at `subscriber`. Ignores unknown publishers.
    #[inline]
    pub(crate) fn record(&mut self, subscriber: usize, publisher: usize, number: u64) {
        if publisher >= self.publishers {
            return;
        }
        let stream = &mut self.streams[subscriber * self.publishers + publisher];
        if stream.next == number {
            stream.next += 1;
            self.received += 1;
            self.passed[subscriber] += 1;
        } else if stream.record_out_of_order(number) {
            self.received += 1;
            self.passed[subscriber] += 1;
        }
    }

    /// The messages that arrived at the slowest subscriber, and those before the last
    /// [`Self::skip_lost`].
    pub(crate) fn passed_by_slowest(&self) -> u64 {
        self.passed.iter().min().copied().unwrap_or(0)
    }

    /// Stops waiting for messages that have not arrived. `sent` is the number of all messages.
    pub(crate) fn skip_lost(&mut self, sent: u64) {
        self.passed.fill(sent);
    }

    /// For this publisher, the lowest `next` number of all subscribers.
    #[inline]
    pub(crate) fn min_received(&self, publisher: usize) -> u64 {
        let streams = self.streams.iter().skip(publisher).step_by(self.publishers);
        streams.map(|stream| stream.next).min().unwrap_or(0)
    }

    /// The counts when `sent` has the number of messages of each publisher.
    pub(crate) fn counts(&self, sent: &[u64]) -> Counts {
        let mut counts = Counts::default();
        for (at, stream) in self.streams.iter().enumerate() {
            counts.due += sent[at % self.publishers];
            let gaps: u64 = stream.missing.iter().map(|(from, to)| to - from).sum();
            counts.lost += gaps + sent[at % self.publishers].saturating_sub(stream.next);
            counts.duplicated += stream.duplicated;
            counts.reordered += stream.reordered;
        }
        counts
    }
}

impl Stream {
    /// Records a number other than `next`. Returns true if the message had not arrived before.
    #[cold]
    fn record_out_of_order(&mut self, number: u64) -> bool {
        if number > self.next {
            self.missing.insert(self.next, number);
            self.next = number + 1;
            return true;
        }
        let gap = self.missing.range(..=number).next_back().map(|(from, to)| (*from, *to));
        let Some((from, to)) = gap.filter(|(_, to)| number < *to) else {
            self.duplicated += 1;
            return false;
        };
        self.missing.remove(&from);
        if from < number {
            self.missing.insert(from, number);
        }
        if number + 1 < to {
            self.missing.insert(number + 1, to);
        }
        self.reordered += 1;
        true
    }
}

/// Records which numbers from a range arrived, in any order: retained messages are unordered.
#[derive(Debug, Clone)]
pub(crate) struct ReceivedSet {
    seen: Vec<bool>,
    pub distinct: u64,
    duplicated: u64,
}

impl ReceivedSet {
    /// For the numbers from 0 up to `expected`, exclusive.
    pub(crate) fn new(expected: usize) -> Self {
        Self { seen: vec![false; expected], distinct: 0, duplicated: 0 }
    }

    /// Records that this number arrived. Unknown numbers count as duplicates.
    #[inline]
    pub(crate) fn record(&mut self, number: u64) {
        match usize::try_from(number).ok().and_then(|at| self.seen.get_mut(at)) {
            Some(seen) if !*seen => {
                *seen = true;
                self.distinct += 1;
            }
            _ => self.duplicated += 1,
        }
    }

    pub(crate) fn counts(&self) -> Counts {
        let due = self.seen.len() as u64;
        Counts { due, lost: due - self.distinct, duplicated: self.duplicated, reordered: 0 }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// One publisher has sent `sent` messages, and its only subscriber has received these numbers.
    fn check(sent: u64, received: &[u64], expected: Counts) {
        let mut ledger = Ledger::new(1, 1);
        for number in received {
            ledger.record(0, 0, *number);
        }
        assert_eq!(
            ledger.counts(&[sent]),
            Counts { due: sent, ..expected },
            "{received:?} of {sent}"
        );
        let distinct: std::collections::BTreeSet<_> = received.iter().collect();
        assert_eq!(ledger.received, distinct.len() as u64, "{received:?}");
    }

    fn counts(lost: u64, duplicated: u64, reordered: u64) -> Counts {
        Counts { due: 0, lost, duplicated, reordered }
    }

    #[test]
    fn losses_duplicates_and_order_are_counted() {
        check(0, &[], counts(0, 0, 0));
        check(4, &[0, 1, 2, 3], counts(0, 0, 0));
        // Lost in the middle, at the beginning, at the end, and all.
        check(4, &[0, 1, 3], counts(1, 0, 0));
        check(4, &[2, 3], counts(2, 0, 0));
        check(4, &[0, 1], counts(2, 0, 0));
        check(4, &[], counts(4, 0, 0));
        // Duplicated immediately, later, and twice.
        check(3, &[0, 0, 1, 2], counts(0, 1, 0));
        check(3, &[0, 1, 2, 0], counts(0, 1, 0));
        check(3, &[0, 1, 1, 2, 1], counts(0, 2, 0));
        // A message that arrives late is not lost.
        check(3, &[0, 2, 1], counts(0, 0, 1));
        check(6, &[0, 5, 2, 1, 4, 3], counts(0, 0, 4));
        // Lost, duplicated and late.
        check(6, &[0, 4, 2, 2, 4], counts(3, 2, 1));
    }

    #[test]
    fn each_publisher_and_subscriber_is_counted_separately() {
        let mut ledger = Ledger::new(2, 2);
        for (subscriber, publisher, number) in
            [(0, 0, 0), (0, 0, 1), (0, 1, 0), (1, 0, 0), (1, 1, 1), (1, 0, 0), (1, 9, 0)]
        {
            ledger.record(subscriber, publisher, number);
        }
        assert_eq!((ledger.min_received(0), ledger.min_received(1), ledger.received), (1, 1, 5));
        assert_eq!(ledger.counts(&[2, 2]), Counts { due: 8, ..counts(3, 1, 0) });
    }

    #[test]
    fn lost_messages_are_waited_for_until_they_are_skipped() {
        let mut ledger = Ledger::new(2, 2);
        for (subscriber, publisher) in [(0, 0), (0, 1), (1, 1)] {
            ledger.record(subscriber, publisher, 0);
        }
        assert_eq!(ledger.passed_by_slowest(), 1);
        ledger.skip_lost(2);
        assert_eq!((ledger.passed_by_slowest(), ledger.received), (2, 3));
    }

    #[test]
    fn a_received_set_ignores_the_order() {
        let mut received_set = ReceivedSet::new(3);
        for number in [2, 0, 2, 7] {
            received_set.record(number);
        }
        let expected = Counts { due: 3, ..counts(1, 2, 0) };
        assert_eq!((received_set.distinct, received_set.counts()), (2, expected));
    }
}
