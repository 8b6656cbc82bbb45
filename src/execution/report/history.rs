//! What a report shows of a run besides its verdict: commands and faults with their times, and how
//! long deliveries took. [`RunHistory`] is given every entry of the trace; its memory grows
//! only with the number of commands.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use serde::Serialize;

use super::marks::Marks;
use crate::trace::{Entry, Event};
use crate::verdict::ledger::{Delivery, Ledger, Message};
use crate::world::history::NumbersByProgram;

pub use crate::trace::action_text::MarkEffect;

/// Collects the history of a run from its trace.
#[derive(Debug, Clone, Default)]
pub struct RunHistory {
    /// The source of the delivery times.
    pub ledger: Ledger,
    /// The times of the first and the last entry.
    pub(super) between: Option<(Duration, Duration)>,
    pub(super) marks: Marks,
    numbers: NumbersByProgram,
}

/// The numbered test messages that a program has received, for a chart.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub struct NumbersReport {
    pub program: String,
    /// Seconds since the start of the run, and the number. Of many numbers, this is a sample from
    /// the whole run.
    pub points: Vec<(f64, u64)>,
    /// The longest time without a number, if it is a second or more: its beginning and its end.
    pub gap: Option<(f64, f64)>,
}

/// A command to the lab, or an effect of a fault.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub struct Mark {
    /// Seconds since the start of the run.
    pub at_seconds: f64,
    /// The cable, board or program.
    pub who: String,
    /// What happened, in words.
    pub what: String,
    pub turn: MarkEffect,
}

/// Delivery times from one broker to one client, from the publisher's PUBLISH at its broker to the
/// subscriber's PUBLISH.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub struct PathTimes {
    /// The broker where the messages were published.
    pub from: String,
    /// The broker that delivered them.
    pub by: String,
    /// The client that received them.
    pub to: String,
    pub count: usize,
    pub median_ms: f64,
    /// The 99th percentile.
    pub p99_ms: f64,
    pub longest_ms: f64,
}

impl RunHistory {
    pub fn record(&mut self, entry: &Arc<Entry>) {
        self.ledger.record(entry);
        let (first, _) = self.between.unwrap_or((entry.at, entry.at));
        self.between = Some((first, entry.at));
        self.marks.record(entry.at.saturating_sub(first).as_secs_f64(), &entry.event);
        if let Event::Packet(packet) = &entry.event {
            self.numbers.record(entry.at, packet);
        }
    }

    pub(super) fn numbers(&self) -> Vec<NumbersReport> {
        let (start, _) = self.between.unwrap_or_default();
        let seconds = |at: Duration| at.saturating_sub(start).as_secs_f64();
        let numbers = self.numbers.iter().map(|(program, numbers)| NumbersReport {
            program: program.to_string(),
            points: numbers.course.points().into_iter().map(|(at, n)| (seconds(at), n)).collect(),
            gap: numbers.course.longest_gap().map(|(from, to)| (seconds(from), seconds(to))),
        });
        numbers.collect()
    }

    /// The delivery times of each path, sorted by names, and of all deliveries, the shortest first.
    /// They include the time in a broker's queue or store.
    pub(super) fn timings(&self) -> (Vec<PathTimes>, Vec<Duration>) {
        let mut times_by_path: BTreeMap<(String, String, String), Vec<Duration>> = BTreeMap::new();
        for message in self.ledger.messages() {
            let origin = self.origin(message);
            let Some(published_at) = origin.incoming_packets.first().map(|entry| entry.at) else {
                continue;
            };
            for delivery in message.deliveries.iter().filter(|delivery| !self.is_bridge(delivery)) {
                let mut packets = delivery.packets.iter();
                let Some(arrived) = packets.find(|entry| entry.event.is_arrived_publish()) else {
                    continue;
                };
                let from = origin.broker.to_string();
                let by = message.broker.to_string();
                let times =
                    times_by_path.entry((from, delivery.to.client.to_string(), by)).or_default();
                times.push(arrived.at.saturating_sub(published_at));
            }
        }
        let mut all: Vec<Duration> = times_by_path.values().flatten().copied().collect();
        all.sort_unstable();
        let paths = times_by_path.into_iter().map(|((from, to, by), mut times)| {
            times.sort_unstable();
            let [median_ms, p99_ms, longest_ms] =
                [50, 99, 100].map(|percent| ms(percentile(&times, percent)));
            PathTimes { from, by, to, count: times.len(), median_ms, p99_ms, longest_ms }
        });
        (paths.collect(), all)
    }

    /// The message as a client published it, before any bridge forwarded it.
    fn origin<'a>(&'a self, mut message: &'a Message) -> &'a Message {
        // A longer chain of parents is a loop.
        for _ in 0..100 {
            match message.parent.and_then(|parent| self.ledger.message(parent)) {
                Some(parent) => message = parent,
                None => break,
            }
        }
        message
    }

    fn is_bridge(&self, delivery: &Delivery) -> bool {
        delivery.child.is_some() || self.ledger.behind_bridge(&delivery.to).is_some()
    }
}

/// The nearest-rank percentile. `times` must be sorted, the shortest first.
pub fn percentile(times: &[Duration], percent: usize) -> Duration {
    let rank = (times.len() * percent).div_ceil(100).max(1);
    times.get(rank - 1).copied().unwrap_or_default()
}

pub(super) fn ms(time: Duration) -> f64 {
    time.as_secs_f64() * 1_000.0
}
