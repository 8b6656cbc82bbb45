//! The points for a chart of the numbers that a program has received from a counter over time. When
//! there are too many points, their spacing doubles. So the memory is bounded, and the chart still
//! covers the whole run.

use std::time::Duration;

use twinboard_messaging::program::count::longest_gap;

const MAX_POINTS: usize = 2_000;
/// The shortest time between two points of a short run.
const FINEST_SPACING: Duration = Duration::from_millis(50);

/// When a number arrived, and the number.
type Point = (Duration, u64);

/// A sample of the numbers that one program has received.
#[derive(Debug, Clone)]
pub struct Course {
    points: Vec<Point>,
    /// The shortest time between two of the points.
    spacing: Duration,
    /// The last number, which the sample may not have.
    newest: Option<Point>,
    longest_gap: Option<(Duration, Duration)>,
}

impl Default for Course {
    fn default() -> Self {
        Self { points: Vec::new(), spacing: FINEST_SPACING, newest: None, longest_gap: None }
    }
}

impl Course {
    /// Records that `number` has arrived at the time `at`.
    pub(super) fn add(&mut self, at: Duration, number: u64) {
        if let Some((previous, _)) = self.newest
            && let Some((from, to)) = longest_gap([previous, at].into_iter())
            && self
                .longest_gap
                .is_none_or(|(old_from, old_to)| to.abs_diff(from) >= old_to.abs_diff(old_from))
        {
            self.longest_gap = Some((from, to));
        }
        self.newest = Some((at, number));
        if self.points.last().is_none_or(|(last, _)| at >= *last + self.spacing) {
            self.points.push((at, number));
        }
        while self.points.len() >= MAX_POINTS {
            self.spacing *= 2;
            let spacing = self.spacing;
            self.points.dedup_by(|(later, _), (earlier, _)| *later < *earlier + spacing);
        }
    }

    /// The first number, the newest one, and a sample of those between them.
    pub(crate) fn points(&self) -> Vec<Point> {
        let mut points = self.points.clone();
        points.extend(self.newest);
        points.dedup();
        points
    }

    /// The start and the end of the longest time without a number, if it is a second or more. All
    /// numbers count, not only the sample.
    pub(crate) fn longest_gap(&self) -> Option<(Duration, Duration)> {
        self.longest_gap
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_long_run_is_covered_from_start_to_end_and_its_gap_is_exact() {
        let tenths = |count: u64| Duration::from_millis(100 * count);
        for end in [1_000, 3_000, 30_000, 864_000] {
            let mut course = Course::default();
            for number in (0..=end - 400).chain(end - 380..=end) {
                course.add(tenths(number), number);
            }
            assert_eq!(course.longest_gap(), Some((tenths(end - 400), tenths(end - 380))));
            let points = course.points();
            assert!(points.len() <= MAX_POINTS, "{end}");
            assert_eq!(points.first(), Some(&(Duration::ZERO, 0)));
            assert_eq!(points.last(), Some(&(tenths(end), end)));
            let widest = points.windows(2).map(|pair| pair[1].1 - pair[0].1).max();
            assert!(widest <= Some(20 + end / 500), "{end}: {widest:?}");
        }
    }
}
