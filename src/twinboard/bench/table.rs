//! Draws the report of `twinboard bench` as text or Markdown. The first table has the main value
//! for each load and target. The second has the details: latency, processor time, memory and
//! losses.

use indicatif::HumanFloatCount;
use twinboard_messaging::text::aligned;

use super::load::Unit;
use super::results::{Cell, Latency, Report, Spread, to_f64};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Style {
    Text,
    Markdown,
}

/// A table of texts, whose first row is the header.
pub(crate) struct Table {
    pub rows: Vec<Vec<String>>,
}

/// Draws all tables of the report, and notes below them.
pub(crate) fn draw(report: &Report, style: Style) -> String {
    let mut text = String::new();
    let mut targets: Vec<&str> = Vec::new();
    for cell in &report.cells {
        if !targets.contains(&cell.target.as_str()) {
            targets.push(&cell.target);
        }
    }
    text += &values_table(report, &targets).draw(style);
    text += "\n";
    text += &details_table(report).draw(style);
    text += "\n";
    text += &notes(report);
    text
}

/// One row per load, one column per target.
fn values_table(report: &Report, targets: &[&str]) -> Table {
    let mut header = vec!["load".to_owned(), "unit".to_owned()];
    header.extend(targets.iter().map(|&target| target.to_owned()));
    let mut rows = vec![header];
    for cell in &report.cells {
        if rows.last().is_none_or(|row| row[0] != cell.what) {
            rows.push(vec![cell.what.to_owned(), unit(cell.unit).to_owned()]);
        }
        let text = match (&cell.value, &cell.absent) {
            (Some(value), _) => format_value(cell.unit, value.median) + &lost_share(cell),
            (None, Some(why)) => why.clone(),
            (None, None) => "not measured".to_owned(),
        };
        if let Some(row) = rows.last_mut() {
            row.push(text);
        }
    }
    Table { rows }
}

/// The share of messages that a target lost; empty if it lost none.
fn lost_share(cell: &Cell) -> String {
    let lost = cell.sum(|result| result.lost);
    let due = cell.sum(|result| result.due);
    let percent = 100.0 * to_f64(lost) / to_f64(due);
    match lost {
        0 => String::new(),
        _ if percent < 0.1 => " (under 0.1 % lost)".to_owned(),
        _ => format!(" ({percent:.1} % lost)"),
    }
}

/// One row per load and target.
fn details_table(report: &Report) -> Table {
    let header = [
        "load",
        "target",
        "min",
        "max",
        "p50",
        "p90",
        "p99",
        "p99.9",
        "max µs",
        "CPU µs each",
        "peak MiB",
        "lost",
        "duplicated",
        "reordered",
        "other",
    ];
    let mut rows = vec![header.map(str::to_owned).to_vec()];
    for cell in report.cells.iter().filter(|cell| cell.value.is_some()) {
        rows.push(details_row(cell));
    }
    Table { rows }
}

fn details_row(cell: &Cell) -> Vec<String> {
    let spread = |of: fn(&Spread) -> f64| {
        cell.value.as_ref().map_or("n/a".to_owned(), |spread| format_value(cell.unit, of(spread)))
    };
    let latency = |of: fn(&Latency) -> f64| {
        let median = cell.median(|result| result.latency.as_ref().map(of));
        median.map_or(String::new(), |median| format!("{median:.1}"))
    };
    let cpu = cell.median(|result| result.cpu_us_per_message);
    let peak =
        cell.median(|result| result.peak_memory_bytes.map(|bytes| to_f64(bytes) / 1_048_576.0));
    let format_optional = |value: Option<f64>, digits: usize| {
        value.map_or("n/a".to_owned(), |value| format!("{value:.digits$}"))
    };
    let names = cell.rounds.iter().flat_map(|result| result.more.keys()).copied();
    let extra = names.collect::<std::collections::BTreeSet<_>>().into_iter().map(|name| {
        let value = cell.median(|result| result.more.get(name).copied()).unwrap_or_default();
        let value = if value < 100.0 { format!("{value:.2}") } else { thousands(value) };
        format!("{} {value}", name.replace('_', " "))
    });
    vec![
        cell.load.to_owned(),
        cell.target.clone(),
        spread(|spread| spread.min),
        spread(|spread| spread.max),
        latency(|latency| latency.p50_us),
        latency(|latency| latency.p90_us),
        latency(|latency| latency.p99_us),
        latency(|latency| latency.p999_us),
        latency(|latency| latency.max_us),
        format_optional(cpu, 2),
        format_optional(peak, 1),
        cell.sum(|result| result.lost).to_string(),
        cell.sum(|result| result.duplicated).to_string(),
        cell.sum(|result| result.reordered).to_string(),
        extra.collect::<Vec<_>>().join(", "),
    ]
}

fn notes(report: &Report) -> String {
    let mut text = String::new();
    let options = &report.options;
    let machine = &report.machine;
    text += &format!(
        "Medians of {} rounds of {} s; payloads of {} bytes, windows of {}; load and brokers share \
         {} processors ({}).\n",
        options.rounds,
        options.seconds,
        options.payload_bytes,
        options.window,
        machine.processors,
        machine.system
    );
    if let (Some(p50), Some(p99)) = (machine.fsync_p50_us, machine.fsync_p99_us) {
        text += &format!(
            "A small write with its fsync in the durable broker's folder: median {p50:.0} µs, \
             99 % within {p99:.0} µs.\n"
        );
    }
    if report.ended_early {
        text += "Stopped early: the results are incomplete.\n";
    }
    for error in &report.errors {
        text += &format!("ERROR: {error}\n");
    }
    text
}

fn unit(unit: Unit) -> &'static str {
    match unit {
        Unit::MessagesPerSecond => "messages/s",
        Unit::ConnectionsPerSecond => "connections/s",
        Unit::Microseconds => "µs",
        Unit::BytesPerConnection => "bytes",
    }
}

fn format_value(unit: Unit, value: f64) -> String {
    if value.is_nan() {
        return "n/a".to_owned();
    }
    match unit {
        Unit::Microseconds => format!("{value:.1}"),
        _ => thousands(value),
    }
}

/// Formats 1234567.8 as 1,234,568.
pub(crate) fn thousands(value: f64) -> String {
    format!("{:.0}", HumanFloatCount(value))
}

impl Table {
    /// Draws the table, without the columns that are empty below the header.
    pub(crate) fn draw(&self, style: Style) -> String {
        let Some(header) = self.rows.first() else { return String::new() };
        let cell = |row: &'_ Vec<String>, at: usize| row.get(at).cloned().unwrap_or_default();
        let columns: Vec<usize> = (0..header.len())
            .filter(|at| self.rows[1..].iter().any(|row| !cell(row, *at).is_empty()))
            .collect();
        let rows = self.rows.iter().map(|row| columns.iter().map(|at| cell(row, *at)).collect());
        // Numbers are aligned to the right; the first column is text.
        let mut rows = aligned(&rows.collect::<Vec<_>>(), |at| columns[at] > 0);
        let line = |cells: Vec<String>| match style {
            Style::Markdown => format!("| {} |\n", cells.join(" | ")),
            Style::Text => format!("{}\n", cells.join("  ").trim_end()),
        };
        let widths = rows[0].iter().map(|title| title.chars().count());
        let separator = columns.iter().zip(widths).map(|(at, width)| match style {
            Style::Markdown if *at > 0 => format!("{}:", "-".repeat(width.max(2) - 1)),
            _ => "-".repeat(width),
        });
        rows.insert(1, separator.collect());
        rows.into_iter().map(line).collect()
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::super::ledger::Counts;
    use super::super::load::Load;
    use super::super::options::{Options, Protocol};
    use super::super::results::{LoadResult, Machine};
    use super::*;

    fn report() -> Report {
        let stream = Load::named("qos0-1-1").expect("there is one");
        let single = Load::named("latency-qos2").expect("there is one");
        let counts = Counts { due: 1000, lost: 3, duplicated: 0, reordered: 1 };
        let result = |count| {
            let second = Duration::from_secs(1);
            LoadResult::of(count, second, counts, Some(second / 10))
        };
        let mut own_broker = Cell::new(&stream, "native".to_owned());
        own_broker.push(result(1_000_000));
        own_broker.push(result(2_000_000));
        own_broker.push(result(1_200_000));
        let mut absent = Cell::new(&stream, "mosquitto".to_owned());
        absent.absent = Some("not installed".to_owned());
        let mut slow = Cell::new(&single, "native".to_owned());
        let latency = Latency::of(&mut [48_250]);
        let value = latency.map_or(0.0, |latency| latency.p50_us);
        slow.push(LoadResult { value, latency, ..result(1) });
        Report {
            options: Options {
                seconds: 1.0,
                rounds: 3,
                payload_bytes: 64,
                window: 20,
                lag: 2000,
                protocol: Protocol::V311,
                retained: 1,
                connections: 1,
                folder: None,
            },
            machine: Machine {
                system: "linux",
                processors: 2,
                fsync_p50_us: Some(123.4),
                fsync_p99_us: Some(456.7),
            },
            ended_early: true,
            errors: vec!["something".to_owned()],
            cells: vec![own_broker, absent, slow, Cell::new(&single, "mosquitto".to_owned())],
        }
    }

    #[test]
    fn each_target_has_a_column() {
        let text = draw(&report(), Style::Text);
        let lines: Vec<_> = text.lines().collect();
        let words = |line: usize| lines[line].split_whitespace().collect::<Vec<_>>().join(" ");
        assert_eq!(words(0), "load unit native mosquitto");
        assert_eq!(
            words(2),
            "QoS 0, 1 publisher to 1 subscriber messages/s 1,200,000 (0.3 % lost) not installed"
        );
        assert_eq!(words(3), "QoS 2, one at a time, median µs 48.2 (0.3 % lost) not measured");
        assert_eq!(lines[2].chars().count(), lines[0].chars().count());
    }

    #[test]
    fn details_follow_the_values() {
        let text = draw(&report(), Style::Text);
        assert!(text.contains("qos0-1-1"), "{text}");
        let line = text.lines().find(|line| line.starts_with("qos0-1-1")).expect("a line of it");
        let words: Vec<_> = line.split_whitespace().collect();
        assert_eq!(
            words,
            ["qos0-1-1", "native", "1,000,000", "2,000,000", "0.08", "n/a", "9", "0", "3"]
        );
        assert!(!text.contains("other"), "empty columns are left out");
        for expected in ["median 123 µs", "Stopped early", "ERROR: something", "3 rounds of 1 s"] {
            assert!(text.contains(expected), "{expected} in {text}");
        }
    }

    #[test]
    fn markdown_has_a_separator_row() {
        let text = draw(&report(), Style::Markdown);
        let lines: Vec<_> = text.lines().collect();
        assert!(lines[0].starts_with("| load ") && lines[0].ends_with(" |"), "{}", lines[0]);
        assert!(lines[1].starts_with("| ---") && lines[1].ends_with("-: |"), "{}", lines[1]);
        let columns = |line: &str| line.matches('|').count();
        assert!(lines[..4].iter().all(|line| columns(line) == columns(lines[0])), "{text}");
    }

    #[test]
    fn thousands_have_separators() {
        for (value, expected) in [
            (0.0, "0"),
            (999.4, "999"),
            (999.5, "1,000"),
            (1_234_567.0, "1,234,567"),
            (-1e4, "-10,000"),
        ] {
            assert_eq!(thousands(value), expected);
        }
    }
}
