//! Remembers which numbers of one [run](super) have arrived, so that a tally can tell a late
//! message from a duplicate. Only the ranges of missing numbers are stored, so that a long run
//! takes little memory.
//!
//! Counting starts at the first number that arrives: a client that subscribes late cannot know
//! whether there were earlier numbers, so they are not missing.

use std::collections::BTreeMap;

/// How many ranges of missing numbers are stored.
const MAX_RANGES: usize = 1_000;

/// The numbers of one run that arrived.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct ReceivedNumbers {
    /// The lowest number that arrived.
    first: u64,
    /// The highest number that arrived.
    last: u64,
    /// The missing numbers between them, as ranges: first number to last number.
    missing: BTreeMap<u64, u64>,
    /// Up to this number, the missing ranges are forgotten.
    forgotten_up_to: u64,
}

/// How a number arrived.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Arrival {
    /// The number is higher than all before. The numbers that it skipped are now missing.
    InOrder { skipped: Option<(u64, u64)> },
    /// The number came for the first time, but after a higher one. Either it was missing, or it is
    /// lower than all before; then the numbers between are now missing.
    Late { was_missing: bool, skipped: Option<(u64, u64)> },
    /// The number came before.
    Duplicate,
    /// The number is a duplicate or late, but its range is forgotten.
    TooOld,
}

impl ReceivedNumbers {
    /// A run whose first number to arrive is `n`.
    pub(super) fn new(n: u64) -> Self {
        Self { first: n, last: n, missing: BTreeMap::new(), forgotten_up_to: 0 }
    }

    /// The lowest and the highest number that arrived.
    pub(super) fn span(&self) -> (u64, u64) {
        (self.first, self.last)
    }

    /// Records a number.
    pub(super) fn receive(&mut self, n: u64) -> Arrival {
        if n > self.last {
            let skipped = self.add_missing(self.last + 1, n - 1);
            self.last = n;
            return Arrival::InOrder { skipped };
        }
        if n < self.first {
            let skipped = self.add_missing(n + 1, self.first - 1);
            self.first = n;
            return Arrival::Late { was_missing: false, skipped };
        }
        if self.remove_missing(n) {
            return Arrival::Late { was_missing: true, skipped: None };
        }
        if n <= self.forgotten_up_to { Arrival::TooOld } else { Arrival::Duplicate }
    }

    /// Records the range as missing, unless it is empty.
    fn add_missing(&mut self, from: u64, to: u64) -> Option<(u64, u64)> {
        if from > to {
            return None;
        }
        self.missing.insert(from, to);
        if self.missing.len() > MAX_RANGES
            && let Some((_, end)) = self.missing.pop_first()
        {
            self.forgotten_up_to = end;
        }
        Some((from, to))
    }

    /// Removes a number from the missing ones. Returns whether it was missing.
    fn remove_missing(&mut self, n: u64) -> bool {
        let Some((&from, &to)) = self.missing.range(..=n).next_back() else { return false };
        if n > to {
            return false;
        }
        self.missing.remove(&from);
        if from < n {
            self.missing.insert(from, n - 1);
        }
        if n < to {
            self.missing.insert(n + 1, to);
        }
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Checks how each number after the first arrives, and which ranges are missing at the end.
    fn check(numbers: &[u64], expected: &[Arrival], missing: &[(u64, u64)]) {
        let mut received = ReceivedNumbers::new(numbers[0]);
        let arrivals: Vec<_> = numbers[1..].iter().map(|n| received.receive(*n)).collect();
        assert_eq!(arrivals, expected, "{numbers:?}");
        let ranges: Vec<_> = received.missing.iter().map(|(from, to)| (*from, *to)).collect();
        assert_eq!(ranges, missing, "{numbers:?}");
    }

    #[test]
    fn numbers_in_any_order() {
        let next = || Arrival::InOrder { skipped: None };
        let skips = |from, to| Arrival::InOrder { skipped: Some((from, to)) };
        let late = || Arrival::Late { was_missing: true, skipped: None };
        let before = |skipped| Arrival::Late { was_missing: false, skipped };
        check(&[1, 2, 3], &[next(), next()], &[]);
        check(&[7, 8], &[next()], &[]);
        check(&[1, 1], &[Arrival::Duplicate], &[]);
        check(&[1, 2, 1, 2], &[next(), Arrival::Duplicate, Arrival::Duplicate], &[]);
        check(&[1, 5], &[skips(2, 4)], &[(2, 4)]);
        check(&[1, 5, 3, 3], &[skips(2, 4), late(), Arrival::Duplicate], &[(2, 2), (4, 4)]);
        check(&[1, 5, 2, 4, 3], &[skips(2, 4), late(), late(), late()], &[]);
        check(&[1, 3, 2, 2, 5], &[skips(2, 2), late(), Arrival::Duplicate, skips(4, 4)], &[(4, 4)]);
        check(&[2, 1], &[before(None)], &[]);
        check(&[5, 2, 3], &[before(Some((3, 4))), late()], &[(4, 4)]);
        check(
            &[5, 2, 5, 2],
            &[before(Some((3, 4))), Arrival::Duplicate, Arrival::Duplicate],
            &[(3, 4)],
        );
    }

    #[test]
    fn old_numbers_do_not_count_as_duplicates() {
        let mut received = ReceivedNumbers::new(1);
        let last = 2 * u64::try_from(MAX_RANGES).expect("it is small") + 3;
        for n in (3..=last).step_by(2) {
            received.receive(n);
        }
        assert_eq!(received.missing.len(), MAX_RANGES);
        assert_eq!((received.receive(1), received.receive(2)), (Arrival::TooOld, Arrival::TooOld));
        assert_eq!(received.receive(3), Arrival::Duplicate);
        assert_eq!(received.receive(4), Arrival::Late { was_missing: true, skipped: None });
    }

    #[test]
    fn the_largest_number() {
        let last = super::super::number::LARGEST;
        check(&[1, last], &[Arrival::InOrder { skipped: Some((2, last - 1)) }], &[(2, last - 1)]);
    }
}
