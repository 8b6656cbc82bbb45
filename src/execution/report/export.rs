//! Makes the files that a window exports: a capture for Wireshark, an HTML report, and a CSV table
//! of the messages.
//!
//! They are made from a [`Snapshot`], which may have only the latest entries of the trace, so each
//! file says which part of the run it covers. The functions are `async` only to pause between
//! slices of their work, so that the window does not freeze.

use std::time::Duration;

use super::detail::{Detail, Topology};
use super::entry_text::{clock, date_time};
use super::format::{Format, WithoutSecrets};
use super::history::RunHistory;
use super::pcapng::PcapNg;
use super::{ExpectationReport, Report, VerdictReport, html};
use crate::run::slices::end_slice;
use crate::trace::{Entry, Event, remark};
use crate::world::Snapshot;
use crate::world::reading::truth;

/// The number of trace entries between two pauses.
const SLICE: u64 = 1_000;
const COLUMNS: [&str; 10] =
    ["time", "from", "to", "topic", "payload", "qos", "retain", "dup", "arrived", "note"];

/// The time of a snapshot: "2026-01-01 12:03:04", or "63.0 s of simulated time".
pub fn moment(snapshot: &Snapshot) -> String {
    time_text(snapshot, snapshot.now)
        + if snapshot.run_status.is_some() { " of simulated time" } else { "" }
}

fn time_text(snapshot: &Snapshot, at: Duration) -> String {
    if snapshot.run_status.is_some() {
        return format!("{:.1} s", at.as_secs_f64());
    }
    let seconds = snapshot.lab.wall_clock.time(at).as_secs();
    format!("{}:{:02}", date_time(seconds, snapshot.epoch.offset()), seconds % 60)
}

/// The part of the run whose packets the snapshot has: "the whole run, from … to …".
pub fn coverage(snapshot: &Snapshot) -> String {
    let (number, start) = snapshot.lab.history.start.unwrap_or((0, snapshot.now));
    // The log begins after the entry of a fresh start.
    let (part, from) =
        match snapshot.entries.iter().next().filter(|first| first.number > number + 1) {
            Some(first) => ("only the last part of the run", first.at),
            None => ("the whole run", start),
        };
    let missed = match snapshot.verdict.counts.missed {
        0 => String::new(),
        missed => format!(", without {missed} packets that came too fast"),
    };
    format!("{part}, from {} to {}{missed}", time_text(snapshot, from), moment(snapshot))
}

/// All packets, for Wireshark.
pub async fn capture(snapshot: &Snapshot) -> Vec<u8> {
    const IN_MEMORY: &str = "writing to memory cannot fail";
    let mut format = PcapNg::new(&format!("{}: {}", snapshot.system.name, coverage(snapshot)));
    format.wall_clock = snapshot.lab.wall_clock.clone();
    let mut format = WithoutSecrets { format, secrets: snapshot.secrets() };
    let mut bytes = Vec::new();
    format.begin(&mut bytes).expect(IN_MEMORY);
    for entry in snapshot.entries.iter() {
        format.entry(entry, &mut bytes).expect(IN_MEMORY);
        pause_at(entry).await;
    }
    bytes
}

async fn pause_at(entry: &Entry) {
    if entry.number.is_multiple_of(SLICE) {
        end_slice().await;
    }
}

/// Whether the boards' displays show the true states of the sensors; none if nothing is
/// displayed.
fn displays_expectation(snapshot: &Snapshot) -> Option<ExpectationReport> {
    let tiles = truth::tiles(snapshot);
    if tiles.is_empty() {
        return None;
    }
    let why = tiles.iter().find(|tile| tile.is_wrong()).map(|tile| {
        let sensor = tile.truth.name.title();
        let truth = tile.truth.words();
        format!("{} shows {sensor} as {}, but it is {truth}", tile.viewer.name, tile.shown.words())
    });
    let what = "the displays show the true states at the end".to_owned();
    Some(ExpectationReport { what, kept: why.is_none(), why })
}

/// The HTML report. Its verdict and its counts are those of the whole run.
pub async fn report(snapshot: &Snapshot) -> String {
    let system = &snapshot.system;
    let verdict = snapshot.full_verdict();
    let mut history = RunHistory::default();
    history.ledger.wall_clock = snapshot.lab.wall_clock.clone();
    for entry in snapshot.entries.iter() {
        history.record(entry);
        pause_at(entry).await;
    }
    let expectation = displays_expectation(snapshot);
    let detail = Detail::new(&system.title, Topology::of(system), &history);
    let report = Report {
        scenario: format!("{}: {}", system.name, coverage(snapshot)),
        passed: verdict.is_kept() && expectation.as_ref().is_none_or(|displays| displays.kept),
        seconds: snapshot
            .now
            .saturating_sub(snapshot.entries.iter().next().map_or(snapshot.now, |first| first.at))
            .as_secs_f64(),
        expectations: expectation.into_iter().collect(),
        detail: Some(detail),
        ..Report::of(snapshot, VerdictReport::from(&verdict))
    };
    let page = html::page(&report, snapshot.epoch.offset());
    snapshot.secrets().hide_in_report(&page)
}

/// One row for each PUBLISH in the trace, as CSV. The note of the first row says what the file
/// covers. [RFC 4180]
pub async fn messages(snapshot: &Snapshot) -> String {
    let offset = snapshot.epoch.offset();
    let time = |at: Duration| {
        if snapshot.run_status.is_some() {
            return format!("{:.6}", at.as_secs_f64());
        }
        let at = snapshot.lab.wall_clock.time(at);
        let date_time = date_time(at.as_secs(), offset);
        format!("{} {}", date_time.split(' ').next().unwrap_or_default(), clock(at, offset))
    };
    // Without the byte order mark, Excel does not read UTF-8.
    let mut text = format!("\u{feff}{}\r\n", COLUMNS.join(","));
    text += &format!(
        "{}{}\r\n",
        ",".repeat(COLUMNS.len() - 1),
        cell(&format!("This file covers {}.", coverage(snapshot)))
    );
    let mut secrets = snapshot.secrets();
    for entry in snapshot.entries.iter() {
        pause_at(entry).await;
        let Event::Packet(packet) = &entry.event else { continue };
        let Some((publish, topic)) = packet.message().zip(packet.topic()) else { continue };
        let mut notes = vec![remark(packet)];
        let payload = match std::str::from_utf8(&publish.payload) {
            Ok(payload) if !payload.contains('\0') => payload.to_owned(),
            _ => {
                notes.push("payload in hexadecimal".to_owned());
                hex::encode(&publish.payload)
            }
        };
        if snapshot.lab.journeys.is_will(entry) {
            notes.push("will message".to_owned());
        }
        notes.retain(|note| !note.is_empty());
        let [from, to] =
            [packet.sender(), packet.receiver()].map(|end| secrets.hide_in(end.name()));
        let topic = secrets.hide_in_topic(topic.as_str());
        let texts = [from, to, topic, payload].map(|text| cell(&text)).join(",");
        let flags = [publish.retain, publish.dup, packet.outcome.arrived()]
            .map(|flag| u8::from(flag).to_string())
            .join(",");
        text += &format!(
            "{},{texts},{},{flags},{}\r\n",
            time(entry.at),
            publish.qos.level(),
            cell(&notes.join("; "))
        );
    }
    text
}

/// A quoted cell. A spreadsheet would run a formula, and change a number or a date, so text
/// that may look like these gets a `'` in front.
fn cell(text: &str) -> String {
    let trimmed = text.trim();
    let is_text = trimmed
        .starts_with(|first: char| first.is_alphabetic() || "{[\"/_".contains(first))
        && !["true", "false"].iter().any(|word| trimmed.eq_ignore_ascii_case(word));
    let mut safe = String::from(if is_text || text.is_empty() { "" } else { "'" });
    // A spreadsheet that splits at another letter than the comma does not see the quotes, and
    // begins a cell after each of these.
    for (index, part) in text.split_inclusive([';', '\t', '\r', '\n']).enumerate() {
        let start = part.trim_start_matches(|letter: char| letter.is_whitespace() || letter == '"');
        if index > 0 && start.starts_with(['=', '+', '-', '@', '＝', '＋', '－', '＠']) {
            safe.push('\'');
        }
        safe.push_str(part);
    }
    format!("\"{}\"", safe.replace('"', "\"\""))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_export_has_the_time_of_day_after_a_sleep() {
        use crate::run::slices::finish;

        let mut lab = crate::world::fixtures::SimLab::builtin("dual-board");
        let mut snapshot = lab.snapshot();
        let capture_before = finish(capture(&snapshot));
        snapshot.lab.wall_clock.add_jump(Duration::ZERO, 27 * 3_600_000);
        assert!(moment(&snapshot).starts_with("1970-01-02 03:00:"));
        let table = finish(messages(&snapshot));
        assert!(
            table.lines().last().is_some_and(|row| row.contains("1970-01-02 03:00:")),
            "{table}"
        );
        // The comment at the start names the time, too, so only the packets are compared.
        let half = capture_before.len() / 2;
        assert!(finish(capture(&snapshot))[half..] != capture_before[half..]);
    }

    #[test]
    fn a_cell_stays_text() {
        for formula in
            ["=1+1", "+49 30", "-1", "@SUM(A1)", " =1", "007", "1/2", "TRUE", "＝1", "'a", "$5"]
        {
            assert_eq!(cell(formula), format!("\"'{formula}\""));
        }
        for (text, expected) in [
            ("a;=1+1", "a;'=1+1"),
            ("a; \"@x\";-1;2", "a;' \"\"@x\"\";'-1;2"),
            ("a\r\n+1", "a\r\n'+1"),
            ("\t=1", "'\t'=1"),
        ] {
            assert_eq!(cell(text), format!("\"{expected}\""));
        }
        assert_eq!(cell("{\"a\": 1,\n\"b\": 2}"), "\"{\"\"a\"\": 1,\n\"\"b\"\": 2}\"");
        assert_eq!(
            (cell("offen; Tür"), cell("")),
            ("\"offen; Tür\"".to_owned(), "\"\"".to_owned())
        );
    }
}
