//! Holds the results of [`bench`](mod@crate::bench), and computes their statistics. The fields of
//! these types are the keys of `--format json`; `table` draws them for people.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use serde::Serialize;

use super::ledger::Counts;
use super::load::{Load, Unit};
use super::options::Options;
use crate::bench::context::LoadContext;

#[derive(Debug, Clone, PartialEq, Serialize)]
pub(crate) struct LoadResult {
    /// The load's main value, in the unit of the load.
    pub value: f64,
    /// Messages that arrived during the measurement, counted once per subscriber; for
    /// `connect-storm`, connections.
    pub delivered: u64,
    pub seconds: f64,
    /// Expected messages of the whole run, warm-up included, counted once per subscriber.
    pub due: u64,
    /// Expected messages that did not arrive.
    pub lost: u64,
    /// Messages that arrived again, in the whole run.
    pub duplicated: u64,
    /// Messages that arrived after a later one of the same publisher, in the whole run.
    pub reordered: u64,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub latency: Option<Latency>,
    /// The broker's user and system time during the measurement.
    pub cpu_seconds: Option<f64>,
    /// The broker's processor time per delivered message, in microseconds.
    pub cpu_us_per_message: Option<f64>,
    /// The highest physical memory of the broker since it started.
    pub peak_memory_bytes: Option<u64>,
    /// Values that only this load has.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub more: BTreeMap<&'static str, f64>,
}

impl LoadResult {
    /// `took` is the duration of the measurement, `cpu` the brokers' processor time in it.
    pub(crate) fn of(
        delivered: u64,
        took: Duration,
        counts: Counts,
        cpu: Option<Duration>,
    ) -> Self {
        let seconds = took.as_secs_f64();
        let per_message = |cpu: Duration| cpu.as_secs_f64() * 1e6 / to_f64(delivered);
        Self {
            value: to_f64(delivered) / seconds,
            delivered,
            seconds,
            due: counts.due,
            lost: counts.lost,
            duplicated: counts.duplicated,
            reordered: counts.reordered,
            latency: None,
            cpu_seconds: cpu.map(|time| time.as_secs_f64()),
            cpu_us_per_message: if delivered > 0 { cpu.map(per_message) } else { None },
            peak_memory_bytes: None,
            more: BTreeMap::new(),
        }
    }
}

/// Measures elapsed time and the brokers' processor time.
pub(crate) struct Measurement {
    pub begun: Instant,
    cpu: Option<Duration>,
}

impl Measurement {
    pub(crate) fn begin(context: &LoadContext<'_>) -> Self {
        Self { cpu: context.cpu(), begun: Instant::now() }
    }

    pub(crate) fn elapsed(&self) -> Duration {
        self.begun.elapsed()
    }

    /// The time since the start, and the processor time that the brokers used in it.
    pub(crate) fn end(&self, context: &LoadContext<'_>) -> (Duration, Option<Duration>) {
        let took = self.elapsed();
        let cpu = self.cpu.zip(context.cpu()).map(|(before, after)| after.saturating_sub(before));
        (took, cpu)
    }
}

/// Latencies of single messages, in microseconds.
#[derive(Debug, Clone, Copy, PartialEq, Serialize)]
pub(crate) struct Latency {
    pub samples: u64,
    pub p50_us: f64,
    pub p90_us: f64,
    pub p99_us: f64,
    pub p999_us: f64,
    pub max_us: f64,
}

impl Latency {
    /// Sorts these samples (in nanoseconds) and summarises them. `None` if there are none.
    pub(crate) fn of(samples_ns: &mut [u64]) -> Option<Self> {
        samples_ns.sort_unstable();
        let us = |share| percentile(samples_ns, share).map(|nanoseconds| to_f64(nanoseconds) / 1e3);
        Some(Self {
            samples: samples_ns.len() as u64,
            p50_us: us(0.5)?,
            p90_us: us(0.9)?,
            p99_us: us(0.99)?,
            p999_us: us(0.999)?,
            max_us: us(1.0)?,
        })
    }
}

/// The smallest sample that is not exceeded by at least this share of all samples (nearest rank).
pub(crate) fn percentile(sorted: &[u64], share: f64) -> Option<u64> {
    let rank = (share * to_f64(sorted.len() as u64)).ceil().max(1.0);
    #[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "whole, above 0")]
    let rank = rank as usize;
    sorted.get(rank - 1).copied()
}

pub(crate) fn nanoseconds(time: Duration) -> u64 {
    u64::try_from(time.as_nanos()).unwrap_or(u64::MAX)
}

/// A count as a floating-point number. Inexact above 2^53.
#[expect(clippy::cast_precision_loss, reason = "a figure to look at")]
pub(crate) fn to_f64(count: u64) -> f64 {
    count as f64
}

#[derive(Debug, Clone, Copy, PartialEq, Serialize)]
pub(crate) struct Spread {
    pub median: f64,
    pub min: f64,
    pub max: f64,
}

impl Spread {
    /// `None` if there are no values. For an even number of values, the median is the mean of the
    /// middle two.
    pub(crate) fn of(values: impl IntoIterator<Item = f64>) -> Option<Self> {
        let mut values: Vec<_> = values.into_iter().collect();
        values.sort_unstable_by(f64::total_cmp);
        let min = *values.first()?;
        let max = *values.last()?;
        let middle = values.len() / 2;
        let median = if values.len() % 2 == 1 {
            values[middle]
        } else {
            f64::midpoint(values[middle - 1], values[middle])
        };
        Some(Self { median, min, max })
    }
}

#[derive(Debug, Clone, Serialize)]
pub(crate) struct Report {
    pub options: Options,
    pub machine: Machine,
    /// Whether the bench was stopped before everything was measured.
    pub ended_early: bool,
    /// Losses and duplicates that MQTT does not allow, and runs that failed.
    pub errors: Vec<String>,
    /// One per load and target, ordered by load.
    pub cells: Vec<Cell>,
}

#[derive(Debug, Clone, Serialize)]
pub(crate) struct Machine {
    pub system: &'static str,
    pub processors: usize,
    /// Small writes with fsync in the durable broker's folder: the median.
    pub fsync_p50_us: Option<f64>,
    pub fsync_p99_us: Option<f64>,
}

/// The results of one target under one load.
#[derive(Debug, Clone, Serialize)]
pub(crate) struct Cell {
    pub load: &'static str,
    pub what: &'static str,
    pub target: String,
    pub unit: Unit,
    /// Why the cell is not measured, or no further, for example "not installed".
    #[serde(skip_serializing_if = "Option::is_none")]
    pub absent: Option<String>,
    /// The value over all rounds. `None` before the first one.
    pub value: Option<Spread>,
    pub rounds: Vec<LoadResult>,
}

impl Cell {
    /// A cell that has no results yet.
    pub(crate) fn new(load: &Load, target: String) -> Self {
        let Load { name, what, .. } = *load;
        Self {
            load: name,
            what,
            target,
            unit: load.unit(),
            absent: None,
            value: None,
            rounds: Vec::new(),
        }
    }

    pub(crate) fn push(&mut self, result: LoadResult) {
        self.rounds.push(result);
        self.value = Spread::of(self.rounds.iter().map(|result| result.value));
    }

    /// The median over the rounds that have this value.
    pub(crate) fn median(&self, of: impl Fn(&LoadResult) -> Option<f64>) -> Option<f64> {
        Spread::of(self.rounds.iter().filter_map(of)).map(|spread| spread.median)
    }

    pub(crate) fn sum(&self, of: impl Fn(&LoadResult) -> u64) -> u64 {
        self.rounds.iter().map(of).sum()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn percentiles_are_samples() {
        let check = |samples: &[u64], share: f64, expected| {
            assert_eq!(percentile(samples, share), expected, "{share} of {samples:?}");
        };
        check(&[], 0.5, None);
        check(&[7], 0.0, Some(7));
        check(&[7], 1.0, Some(7));
        check(&[1, 2, 3, 4], 0.5, Some(2));
        check(&[1, 2, 3, 4], 0.51, Some(3));
        let hundred: Vec<_> = (1..=100).collect();
        check(&hundred, 0.99, Some(99));
        check(&hundred, 0.999, Some(100));
    }

    #[test]
    fn latency_sorts_its_samples() {
        let latency = Latency::of(&mut [3000, 1000, 2000]).expect("there are samples");
        assert_eq!((latency.samples, latency.p50_us, latency.max_us), (3, 2.0, 3.0));
        assert_eq!(Latency::of(&mut []), None);
    }

    #[test]
    fn spread_has_median_minimum_and_maximum() {
        let check = |values: &[f64], expected: Option<(f64, f64, f64)>| {
            let expected = expected.map(|(median, min, max)| Spread { median, min, max });
            assert_eq!(Spread::of(values.iter().copied()), expected, "{values:?}");
        };
        check(&[], None);
        check(&[5.0], Some((5.0, 5.0, 5.0)));
        check(&[9.0, 1.0, 5.0], Some((5.0, 1.0, 9.0)));
        check(&[9.0, 1.0, 4.0, 5.0], Some((4.5, 1.0, 9.0)));
    }

    #[test]
    fn a_result_without_messages_has_no_cpu_time_per_message() {
        let second = Duration::from_secs(1);
        let result = LoadResult::of(0, second, Counts::default(), Some(second));
        assert_eq!((result.value, result.cpu_us_per_message), (0.0, None));
        let result = LoadResult::of(4, second * 2, Counts::default(), Some(second));
        assert_eq!((result.value, result.cpu_us_per_message), (2.0, Some(250_000.0)));
    }
}
