//! Shows the output of the *Console* tab, like a terminal.
//!
//! The output of clients comes from the snapshot. Help texts and syntax errors start no client, and
//! are kept in `Notes`. Both are merged by their position in the trace.

use egui::text::LayoutJob;
use egui::{Align, Label, ScrollArea, TextFormat, TextStyle, Ui};
use twinboard_execution::world::Snapshot;
use twinboard_execution::world::console::Printed;
use twinboard_messaging::text::{counted, shortened, visible};

use crate::gui::context::view::ViewContext;
use crate::gui::style::theme;
use crate::gui::widgets::controls;

/// This many rows are shown.
const MAX_ROWS: usize = 200;
/// The most characters of a line that are shown.
const MAX_LINE: usize = 500;

/// The sort key of a row: the number of the last trace entry before it, and the number of its run.
/// A run is one typed line that has started a client.
type Order = (u64, u64);

/// What the console itself has answered, without a client.
#[derive(Debug, Default)]
pub(super) struct Notes {
    /// Each typed line, with the help or the error that it has got.
    all: Vec<(Order, String, Result<String, String>)>,
    /// The rows up to here are hidden.
    cleared: Option<Order>,
    /// Whether the last row is scrolled into view in the next frame.
    pub scrolls: bool,
}

enum Row<'a> {
    Typed(&'a str),
    /// The name of a client, and a line that it has printed.
    Printed(&'a str, &'a Printed),
    /// What the lab says about the outcome of a line.
    Answer(&'a str),
    Help(&'a str),
    Error(&'a str),
    /// The name of a client, and how many of its earlier lines were discarded.
    Dropped(&'a str, u64),
}

impl Notes {
    pub(super) fn add(&mut self, snapshot: &Snapshot, line: &str, answer: Result<String, String>) {
        self.all.push((current_order(snapshot), line.to_owned(), answer));
        self.all.drain(..self.all.len().saturating_sub(MAX_ROWS / 2));
    }

    pub(super) fn clear(&mut self, snapshot: &Snapshot) {
        self.all = Vec::new();
        self.cleared = Some(current_order(snapshot));
    }
}

fn current_order(snapshot: &Snapshot) -> Order {
    (snapshot.entries.last_number(), snapshot.lab.console.last().map_or(0, |run| run.number))
}

pub(super) fn show(ui: &mut Ui, cx: &ViewContext, notes: &mut Notes) {
    // A simulated run may have gone back, or begun again.
    notes.all.retain(|(order, ..)| *order <= current_order(cx));
    notes.cleared.take_if(|order| *order > current_order(cx));
    let scrolls = std::mem::take(&mut notes.scrolls);
    let rows = rows(cx, notes);
    let area =
        ScrollArea::vertical().auto_shrink(false).min_scrolled_height(0.0).stick_to_bottom(true);
    area.animated(false).show(ui, |ui| {
        ui.spacing_mut().item_spacing.y = 2.0;
        if rows.is_empty() {
            controls::remark(ui, introduction(cx));
        }
        let mut previous_client = "";
        for (client, row) in &rows {
            let text = row_text(ui, row, *client != previous_client);
            ui.add(Label::new(text).wrap());
            previous_client = client;
        }
        if scrolls {
            ui.scroll_to_cursor(Some(Align::Max));
        }
    });
}

fn introduction(snapshot: &Snapshot) -> String {
    let brokers = snapshot
        .brokers()
        .take(4)
        .map(|(host, broker)| format!(" {} has port {}.", host.title, broker.port));
    format!(
        "Type a line such as mosquitto_sub -t '#' -v or mosquitto_pub -t lamp/set -m on. Type help for all flags.{}",
        brokers.collect::<String>()
    )
}

/// The last rows, each with the name of its client.
fn rows<'a>(cx: &'a ViewContext, notes: &'a Notes) -> Vec<(&'a str, Row<'a>)> {
    let mut rows = Vec::new();
    for (run, outcome) in cx.lab.console.iter().zip(cx.console_outcomes()) {
        let name = run.name.as_str();
        let order = (run.after, run.number);
        rows.push((order, name, Row::Typed(&run.line.text)));
        if run.dropped > 0
            && let Some((entry, _)) = run.output.front()
        {
            rows.push(((*entry, run.number), name, Row::Dropped(name, run.dropped)));
        }
        for (entry, printed) in &run.output {
            rows.push(((*entry, run.number), name, Row::Printed(name, printed)));
        }
        // With `-d`, the answer follows the packets.
        let end = run.output.back().map_or(order, |(entry, _)| (*entry, run.number));
        rows.extend(outcome.iter().map(|text| (end, name, Row::Answer(text))));
    }
    rows.retain(|(order, ..)| notes.cleared.is_none_or(|cleared| *order > cleared));
    for (order, line, answer) in &notes.all {
        let answer = match answer {
            Ok(text) => Row::Help(text),
            Err(why) => Row::Error(why),
        };
        rows.extend([(*order, "", Row::Typed(line)), (*order, "", answer)]);
    }
    rows.sort_by_key(|(order, ..)| *order);
    let first = rows.len().saturating_sub(MAX_ROWS);
    rows.into_iter().skip(first).map(|(_, name, row)| (name, row)).collect()
}

/// The coloured text of a row. With `names_client`, a printed line begins with the name of its client.
fn row_text(ui: &Ui, row: &Row<'_>, names_client: bool) -> LayoutJob {
    let palette = theme::palette(ui);
    let font = TextStyle::Monospace.resolve(ui.style());
    let mut job = LayoutJob::default();
    let mut add =
        |text: &str, colour| job.append(text, 0.0, TextFormat::simple(font.clone(), colour));
    match row {
        Row::Typed(line) => {
            add("$ ", palette.weak);
            add(&visible(shortened(line, MAX_LINE)), palette.text);
        }
        Row::Answer(text) => add(&visible(text), palette.weak),
        Row::Help(text) => add(text, palette.weak),
        Row::Error(text) => add(&visible(shortened(text, MAX_LINE)), palette.bad),
        Row::Dropped(name, count) => {
            add(&format!("{name}: {} not shown", counted(count, "earlier line")), palette.weak);
        }
        Row::Printed(name, printed) => {
            if names_client {
                add(&format!("{name}: "), palette.accent);
            }
            match printed {
                Printed::Message { text, is_retained } => {
                    add(text, palette.text);
                    add(if *is_retained { "  (retained)" } else { "" }, palette.accent);
                }
                Printed::Remark(text) => add(text, palette.weak),
                Printed::Error(text) => add(&visible(text), palette.bad),
            }
        }
    }
    job
}
