//! Holds the results of `twinboard bench growth`, and shows them as a table, as JSON and as SVG.
//!
//! A [`Curve`] belongs to one target and one [`Measure`]. For example, its points are the processor
//! time per message with 1, 10, 100 … retained topics.

use serde::Serialize;

use super::chart;
use super::options::Options;
use super::table::{Style, Table, thousands};
use super::target::Target;
use crate::bench::results::{Spread, to_f64};

/// What grows, and what is measured.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Measure {
    Connections,
    Retained,
    Subscriptions,
    Restart,
}

#[derive(Debug, Clone, PartialEq, Serialize)]
pub(crate) struct Point {
    /// The number of connections, retained topics or subscriptions.
    pub count: u64,
    /// The broker's processor time per message in microseconds; for restarts, seconds.
    pub value: Spread,
    pub per_second: Option<f64>,
    /// The broker's memory at this step, before the messages.
    pub memory_bytes: Option<u64>,
    /// By how many bytes each item since the first step has increased the memory.
    pub bytes_each: Option<f64>,
}

#[derive(Debug, Clone, PartialEq, Serialize)]
pub(crate) struct Curve {
    pub measure: Measure,
    pub target: String,
    pub points: Vec<Point>,
}

#[derive(Debug, Clone, Serialize)]
pub(crate) struct Growth {
    pub options: Options,
    pub curves: Vec<Curve>,
    pub errors: Vec<String>,
}

impl Measure {
    /// In the order in which they are measured.
    pub(crate) const ALL: [Self; 4] =
        [Self::Connections, Self::Retained, Self::Subscriptions, Self::Restart];

    /// A description with the unit.
    pub(crate) fn what(self) -> &'static str {
        match self {
            Self::Connections => "CPU µs per message, with connections",
            Self::Retained => "CPU µs per retained message, with retained topics",
            Self::Subscriptions => "CPU µs per message, with subscriptions",
            Self::Restart => "seconds to restart, with retained messages",
        }
    }

    /// Whether this target can be measured.
    pub(crate) fn applies_to(self, target: &Target) -> bool {
        self != Self::Restart || *target == Target::Durable
    }
}

impl Growth {
    /// Draws a table with one row for each curve, one column for each step.
    pub(crate) fn table(&self, style: Style) -> String {
        let mut counts: Vec<_> =
            self.curves.iter().flat_map(|curve| &curve.points).map(|point| point.count).collect();
        counts.sort_unstable();
        counts.dedup();
        let mut head = vec!["growth".to_owned(), "target".to_owned()];
        head.extend(counts.iter().map(|count| thousands(to_f64(*count))));
        head.push("bytes each".to_owned());
        let mut rows = vec![head];
        for curve in &self.curves {
            let point_at = |count: &u64| curve.points.iter().find(|point| point.count == *count);
            let format_point = |point: Option<&Point>| {
                point.map_or(String::new(), |point| format_value(point.value.median))
            };
            let mut row = vec![curve.measure.what().to_owned(), curve.target.clone()];
            row.extend(counts.iter().map(|count| format_point(point_at(count))));
            let each = curve.points.last().and_then(|point| point.bytes_each);
            row.push(each.map_or(String::new(), thousands));
            rows.push(row);
        }
        let errors = self.errors.iter().map(|error| format!("ERROR: {error}\n"));
        Table { rows }.draw(style) + &errors.collect::<String>()
    }

    /// Draws two charts: on the left the cost of a message, on the right the restarts.
    pub(crate) fn svg(&self) -> String {
        let items = |measure| match measure {
            Measure::Connections => "connections",
            Measure::Retained | Measure::Restart => "retained topics",
            Measure::Subscriptions => "subscriptions",
        };
        let line = |curve: &Curve| chart::Line {
            name: format!("{}, {}", items(curve.measure), curve.target),
            points: curve
                .points
                .iter()
                .map(|point| (to_f64(point.count), point.value.median))
                .collect(),
        };
        let lines = |restart: bool| {
            let curves = self.curves.iter();
            curves
                .filter(move |curve| (curve.measure == Measure::Restart) == restart)
                .map(line)
                .collect()
        };
        chart::draw(&[
            chart::Panel {
                title: "What a message costs as the broker grows".to_owned(),
                x_label: "connections, retained topics or subscriptions".to_owned(),
                y_label: "processor time of the broker, µs per message".to_owned(),
                lines: lines(false),
            },
            chart::Panel {
                title: "How long a killed broker takes to answer again".to_owned(),
                x_label: "retained messages on disk".to_owned(),
                y_label: "seconds from start to CONNACK".to_owned(),
                lines: lines(true),
            },
        ])
    }
}

/// Formats a value with more decimals the smaller it is.
fn format_value(value: f64) -> String {
    if value.is_nan() {
        "n/a".to_owned()
    } else if value >= 100.0 {
        thousands(value)
    } else if value >= 1.0 {
        format!("{value:.2}")
    } else {
        format!("{value:.3}")
    }
}
