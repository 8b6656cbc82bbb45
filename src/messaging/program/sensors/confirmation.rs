//! Decides which of the states that a program shows are confirmed by the
//! [heartbeats](super::heartbeat) of one source.
//!
//! A heartbeat overtakes queued messages, so its arrival proves only that its source runs. The
//! states are current if, between two heartbeats, the program has shown the values of the first
//! one, and has seen no more changes than the source has made. A backlog can have the right values
//! by chance, but it then has too many changes.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::heartbeat::INTERVAL;
use super::{Values, payload};
use crate::program::sensor::{SensorName, plain_text};

/// The payload of a heartbeat with states.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct Report {
    /// The values by the names of their sensors. Null stands for one that is not current.
    pub states: BTreeMap<String, Value>,
    /// How often they have changed since the heartbeat before.
    pub changes: u64,
}

/// A sensor whose state comes from the source, or passes it.
#[derive(Debug, Clone)]
pub(super) struct Watched {
    pub name: SensorName,
    pub name_at_source: SensorName,
    pub place: usize,
    pub values: Values,
}

/// What the heartbeats of one source confirm. Sensors are known by their places.
#[derive(Debug, Clone, Default)]
pub(super) struct Confirmation {
    confirmed: BTreeSet<usize>,
    interval: Option<Interval>,
}

/// The time since the last [`Report`].
#[derive(Debug, Clone, Default)]
struct Interval {
    start: Duration,
    /// The sensors for which the report has a value, and the program has one, too.
    compared: BTreeSet<usize>,
    /// Those of these values that the program has not shown yet.
    awaited: BTreeMap<usize, String>,
    /// The changes before the report. They may arrive after it.
    reported_changes: u64,
    seen_changes: u64,
}

impl Confirmation {
    pub(super) fn has(&self, place: usize) -> bool {
        self.confirmed.contains(&place)
    }

    /// Notes that the program shows a new value.
    pub(super) fn note_change(&mut self, place: usize, value: &Value) {
        if let Some(interval) = &mut self.interval
            && interval.compared.contains(&place)
        {
            interval.seen_changes += 1;
            if interval.awaited.get(&place) == Some(&comparable(value)) {
                interval.awaited.remove(&place);
            }
        }
    }

    /// Takes a heartbeat. For a sensor that it does not name, its arrival is enough.
    pub(super) fn receive(
        &mut self,
        now: Duration,
        report: &Report,
        sensors: &[Watched],
        shown: &[Option<Value>],
    ) {
        let ended = self.interval.take().filter(|interval| interval.is_in_step(now, report));
        let confirmed_before = std::mem::take(&mut self.confirmed);
        let mut next =
            Interval { start: now, reported_changes: report.changes, ..Interval::default() };
        for Watched { name_at_source, place, values, .. } in sensors {
            let Some(reported) = report.states.get(name_at_source.as_str()) else {
                self.confirmed.insert(*place);
                continue;
            };
            let Some(value) = &shown[*place] else { continue };
            if reported.is_null() {
                continue;
            }
            let expected = match payload::check("", values, reported.clone()) {
                Ok(converted) => comparable(&converted),
                Err(_) => comparable(&payload::FAILED.into()),
            };
            next.compared.insert(*place);
            if expected != comparable(value) {
                next.awaited.insert(*place, expected);
            }
            if let Some(ended) = &ended
                && ended.compared.contains(place)
            {
                // Heartbeats that come together were held up, and may be old themselves.
                let is_timely = now >= ended.start + INTERVAL / 2;
                if is_timely || confirmed_before.contains(place) {
                    self.confirmed.insert(*place);
                }
            }
        }
        self.interval = Some(next);
    }
}

impl Interval {
    /// Whether the program has kept up with its source until this report.
    fn is_in_step(&self, now: Duration, report: &Report) -> bool {
        let has_gap = now > self.start + 2 * INTERVAL;
        let possible_changes = self.reported_changes.saturating_add(report.changes);
        !has_gap && self.awaited.is_empty() && self.seen_changes <= possible_changes
    }
}

/// On its way, a number may become a text, or lose its last digit.
fn comparable(value: &Value) -> String {
    let text = plain_text(value);
    match text.trim().parse::<f64>() {
        Ok(number) => format!("{number:.11e}"),
        Err(_) => text.trim().to_owned(),
    }
}
