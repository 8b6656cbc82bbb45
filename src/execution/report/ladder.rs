//! Draws a ladder as text for a terminal.
//!
//! ```text
//!    ms         pub                                board1
//!   0.0          |-- PUBLISH 1 a QoS 2 x ------------>|
//!   0.2          |<-x PUBREC 1 a ---------------------|  dropped (drop)
//! ```
//!
//! [`text_within`] draws a ladder that is in memory. [`Measures`] and [`RowPainter`] draw a trace
//! file of any size, and [`LiveLadder`] draws a run while it goes on.

use std::collections::BTreeMap;
use std::time::Duration;

use twinboard_messaging::text::{fitted, visible};

use crate::trace::{Endpoint, Entry, Event, PacketOutcome, remark};
use crate::verdict::ladder::{Columns, Ladder, Row, RowContent};

/// The least number of characters between two columns.
const MIN_GAP: usize = 16;
/// The most characters between two columns, if the width of the terminal is not known.
const MAX_GAP: usize = 54;
/// Characters in a line of a [`LiveLadder`], if the width of the terminal is not known.
const DEFAULT_WIDTH: usize = 140;
/// Characters of the time at the beginning of a line.
const TIME: usize = 12;
/// Characters that are kept free for a remark behind the columns.
const REMARK: usize = 24;
/// The place of the first column.
const MARGIN: usize = 8;

/// The ladder as text; empty if it has no rows. `width` is the number of characters in a line of
/// the terminal, if it is known.
pub fn text_within(ladder: &Ladder, width: Option<usize>) -> String {
    if ladder.rows.is_empty() {
        return String::new();
    }
    let arrows = ladder.rows.iter().filter_map(|row| match &row.what {
        RowContent::Arrow { from, to, text, remark, .. } => Some((*from, *to, text, remark)),
        RowContent::Line { .. } => None,
    });
    let longest_remark = arrows.clone().map(|(.., remark)| remark.chars().count()).max();
    let arrows =
        arrows.map(|(from, to, text, _)| ArrowSize { from, to, length: text.chars().count() });
    let places = places(&ladder.columns, arrows, longest_remark.unwrap_or(0), width);
    let mut text = header(&ladder.columns, &places);
    for row in &ladder.rows {
        text.push_str(&line(&places, row));
    }
    text
}

/// The ladder as text with equal gaps, so that the columns do not move when rows change.
pub fn text_evenly(ladder: &Ladder, width: usize) -> String {
    let places = equal_places(&ladder.columns, width);
    let rows = ladder.rows.iter().map(|row| line(&places, row));
    std::iter::once(header(&ladder.columns, &places)).chain(rows).collect()
}

/// One row, with the columns at `places`.
fn line(places: &[usize], row: &Row) -> String {
    let ms = row.after.as_secs_f64() * 1_000.0;
    let (cells, remark) = match &row.what {
        // The bridge of a broker to itself has no room for an arrow.
        RowContent::Arrow { from, to, text, remark, .. } if from == to => {
            (event_line(places, Some(*from), text, false), remark.as_str())
        }
        RowContent::Arrow { from, to, text, passage, remark } => {
            (arrow(places, *from, *to, text, *passage), remark.as_str())
        }
        RowContent::Line { at, text, is_fault } => (event_line(places, *at, text, *is_fault), ""),
    };
    visible(format!("{ms:10.1}  {cells}  {remark}").trim_end()) + "\n"
}

/// The indexes of an arrow's columns, and the length of its text.
struct ArrowSize {
    from: usize,
    to: usize,
    length: usize,
}

/// The place of each column, in characters after the time.
fn places(
    columns: &[Endpoint],
    arrows: impl Iterator<Item = ArrowSize>,
    longest_remark: usize,
    width: Option<usize>,
) -> Vec<usize> {
    let mut gaps: Vec<usize> = columns
        .windows(2)
        .map(|pair| name_width(&pair[0]).midpoint(name_width(&pair[1])) + 3)
        .map(|names| names.max(MIN_GAP))
        .collect();
    for ArrowSize { from, to, length } in arrows {
        // Only an arrow between neighbouring columns widens their gap.
        if let [gap] = &mut gaps[from.min(to)..from.max(to)] {
            *gap = (length + 10).max(*gap);
        }
    }
    match width {
        None => gaps.iter_mut().for_each(|gap| *gap = (*gap).min(MAX_GAP)),
        Some(width) => fit(&mut gaps, width, longest_remark),
    }
    let mut places = vec![MARGIN];
    for gap in gaps {
        places.push(places[places.len() - 1] + gap);
    }
    places
}

/// Makes the widest gaps smaller until the lines fit into the terminal.
fn fit(gaps: &mut [usize], width: usize, longest_remark: usize) {
    let room = width.saturating_sub(TIME + MARGIN + 3 + longest_remark.min(REMARK));
    let mut over = gaps.iter().sum::<usize>().saturating_sub(room);
    while over > 0
        && let Some(widest) = gaps.iter_mut().max()
        && *widest > MIN_GAP
    {
        *widest -= 1;
        over -= 1;
    }
}

/// What must be known of all entries of a ladder before its first row can be drawn. So a trace of
/// any size can be drawn: it is read twice, and not kept.
#[derive(Debug, Default)]
pub struct Measures {
    columns: Columns,
    /// The longest text between two endpoints.
    longest_texts: BTreeMap<(Endpoint, Endpoint), usize>,
    longest_remark: usize,
}

/// Draws the rows of a ladder, one after the other.
#[derive(Debug, Default)]
pub struct RowPainter {
    columns: Vec<Endpoint>,
    places: Vec<usize>,
    /// The time of the first entry.
    start: Option<Duration>,
    /// Whether the names of the columns were drawn.
    has_header: bool,
}

impl Measures {
    pub fn add_entry(&mut self, entry: &Entry) {
        self.columns.add_entry(entry);
        let Event::Packet(event) = &entry.event else { return };
        let ends = (event.sender().clone(), event.receiver().clone());
        let longest = self.longest_texts.entry(ends).or_default();
        *longest = event.describe().chars().count().max(*longest);
        self.longest_remark = remark(event).chars().count().max(self.longest_remark);
    }

    /// `width` is the number of characters in a line of the terminal, if it is known.
    pub fn painter(&self, width: Option<usize>) -> RowPainter {
        let columns = self.columns.list();
        let index = |endpoint| columns.iter().position(|column| column == endpoint);
        let arrows = self.longest_texts.iter();
        let arrows = arrows.filter_map(|((from, to), &length)| {
            Some(ArrowSize { from: index(from)?, to: index(to)?, length })
        });
        let places = places(&columns, arrows, self.longest_remark, width);
        RowPainter { columns, places, ..RowPainter::default() }
    }
}

impl RowPainter {
    /// The text that the next entry adds; empty if it has no row.
    pub fn draw(&mut self, entry: &Entry) -> String {
        let start = *self.start.get_or_insert(entry.at);
        let Some(row) = Row::of(&self.columns, entry, start) else { return String::new() };
        let line = line(&self.places, &row);
        if std::mem::replace(&mut self.has_header, true) {
            return line;
        }
        header(&self.columns, &self.places) + &line
    }
}

/// A ladder that grows row by row, for a terminal. It prints its header again when an endpoint is
/// new.
#[derive(Debug)]
pub struct LiveLadder {
    width: usize,
    columns: Columns,
    painter: RowPainter,
}

impl LiveLadder {
    /// `width` is the number of characters in a line of the terminal, if it is known.
    pub fn new(width: Option<usize>) -> Self {
        // `add_entry` draws the header.
        let painter = RowPainter { has_header: true, ..RowPainter::default() };
        Self { width: width.unwrap_or(DEFAULT_WIDTH), columns: Columns::default(), painter }
    }

    /// The text that the next entry adds; empty if it has no row.
    pub fn add_entry(&mut self, entry: &Entry) -> String {
        let painter = &mut self.painter;
        let mut text = String::new();
        if self.columns.add_entry(entry) {
            painter.columns = self.columns.list();
            painter.places = equal_places(&painter.columns, self.width);
            text = header(&painter.columns, &painter.places);
        }
        text += &painter.draw(entry);
        // The column stays until a new endpoint needs the room.
        if let Event::ConnectionEnded { connection, .. } = &entry.event {
            self.columns.remove_client(&connection.dialer);
        }
        text
    }
}

/// The places of the columns with equal gaps, as wide as the terminal allows.
fn equal_places(columns: &[Endpoint], width: usize) -> Vec<usize> {
    let room = width.saturating_sub(TIME + MARGIN + 3 + REMARK);
    let gap = room / columns.len().saturating_sub(1).max(1);
    let mut at = MARGIN;
    let mut places = Vec::new();
    for endpoint in columns {
        if !places.is_empty() {
            at += gap.clamp(MIN_GAP, MAX_GAP).max(endpoint.name().chars().count() + 2);
        }
        places.push(at);
    }
    places
}

fn name_width(column: &Endpoint) -> usize {
    column.name().chars().count()
}

fn header(columns: &[Endpoint], places: &[usize]) -> String {
    let mut line = format!("{:>10}  ", "ms");
    let margin = line.len();
    for (endpoint, place) in columns.iter().zip(places) {
        let name = &visible(endpoint.name());
        let half = name.chars().count() / 2;
        let want = margin + place.saturating_sub(half);
        let have = line.chars().count();
        line.extend(std::iter::repeat_n(
            ' ',
            want.saturating_sub(have).max(usize::from(have > margin)),
        ));
        line.push_str(name);
    }
    line.push('\n');
    line
}

/// The vertical lines of the columns.
fn column_lines(places: &[usize]) -> Vec<char> {
    let mut cells = vec![' '; places.last().map_or(0, |last| last + 1)];
    for place in places {
        cells[*place] = '|';
    }
    cells
}

fn arrow(places: &[usize], from: usize, to: usize, text: &str, outcome: PacketOutcome) -> String {
    let mut cells = column_lines(places);
    let left = places[from].min(places[to]);
    let right = places[from].max(places[to]);
    let room = right - left - 1;
    for cell in &mut cells[left + 1..right] {
        *cell = '-';
    }
    let label: Vec<char> = fitted(text, room.saturating_sub(6).max(1)).chars().collect();
    let begin = left + 3;
    cells[begin] = ' ';
    cells[begin + 1..=begin + label.len()].copy_from_slice(&label);
    cells[begin + 1 + label.len()] = ' ';
    let (head, last) = if from < to { ('>', right - 1) } else { ('<', left + 1) };
    cells[last] = if outcome.arrived() { head } else { 'x' };
    cells.into_iter().collect()
}

fn event_line(places: &[usize], at: Option<usize>, text: &str, is_fault: bool) -> String {
    let mark = if is_fault { "**" } else { "--" };
    let text = format!("{mark} {text} {mark}");
    let mut cells = column_lines(places);
    let begin = at.map_or(0, |at| places[at] + 2);
    let needed = begin + text.chars().count();
    if cells.len() < needed {
        cells.resize(needed, ' ');
    }
    for (cell, letter) in cells[begin..].iter_mut().zip(text.chars()) {
        *cell = letter;
    }
    cells.into_iter().collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::report::fixtures;

    #[test]
    fn a_ladder_of_entries_that_are_read_twice_is_the_same() {
        for entries in [fixtures::both_versions(), fixtures::every_event(), Vec::new()] {
            for width in [None, Some(80), Some(200)] {
                let mut measures = Measures::default();
                for entry in &entries {
                    measures.add_entry(entry);
                }
                let mut painter = measures.painter(width);
                let text: String = entries.iter().map(|entry| painter.draw(entry)).collect();
                assert_eq!(text, text_within(&Ladder::of(&entries), width), "{width:?}");
            }
        }
    }
}
