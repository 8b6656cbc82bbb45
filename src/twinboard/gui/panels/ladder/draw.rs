//! Draws the ladder of the *Packets* tab. A packet is an arrow between two columns, an event is a
//! ring on its column, and a command is a line across all columns. `LadderView` does the scrolling
//! and the selection.

use std::sync::Arc;

use egui::{
    Align2, Color32, FontId, Galley, Label, Painter, Pos2, Rangef, Rect, Stroke, Ui, UiBuilder,
    pos2, vec2,
};
use twinboard_configuration::system::System;
use twinboard_execution::trace::{Endpoint, Entry, Event, PacketEvent, fault_text};
use twinboard_execution::verdict::ladder::{Row, RowContent};
use twinboard_execution::world::Snapshot;
use twinboard_messaging::mqtt::Packet;
use twinboard_messaging::text::visible;

use super::fence::without_fence;
use super::http::Arrow;
use super::wording::{hop_texts, packet_text, row_text};
use crate::gui::style::text::times;
use crate::gui::style::theme::packet_colour;
use crate::gui::style::tokens::{NARROW, Palette, space};
use crate::gui::style::{text, theme};
use crate::gui::texts::event_text::{self, EventText, Level};
use crate::gui::texts::names;
use crate::gui::widgets::symbol;
use egui::text::{LayoutJob, TextFormat};

/// The height of the names above the columns, in points.
pub(crate) const HEADER_HEIGHT: f32 = 18.0;
/// The width of the times, which do not scroll sideways; in points.
const TIME_WIDTH: f32 = 96.0;
/// The least distance between two columns, in points.
const MIN_GAP: f32 = 112.0;

/// The columns and their places.
#[derive(Debug)]
pub(crate) struct Diagram<'a> {
    columns: &'a [Endpoint],
    /// The distance between two columns, in points.
    gap: f32,
    /// The width of the rows if they are only text, because a phone has no room for all columns.
    list_width: Option<f32>,
}

/// An entry of the trace, and where its row is.
pub(super) struct ShownRow<'a> {
    /// The visible part of the row.
    pub rect: Rect,
    /// Where the scrolled content begins.
    pub left: f32,
    /// The colour behind the row.
    pub fill: Color32,
    pub time: &'a str,
    pub entry: &'a Entry,
    /// The request or answer that is drawn in place of the entry's packet.
    pub http: Option<&'a Arrow>,
    pub is_will: bool,
    /// The hops that are drawn in place of the entry's packet, which is the first of them.
    pub hops: &'a [Hop<'a>],
    /// How many packets are folded into the row.
    pub folded: usize,
}

/// A PUBLISH in a row that is not unfolded.
pub(super) struct Hop<'a> {
    pub packet: &'a PacketEvent,
    /// Whether its receiver had already got the message.
    pub is_repeat: bool,
}

impl<'a> Diagram<'a> {
    /// Uses all of `width`, the visible width in points, and more if there are many columns.
    pub(crate) fn new(columns: &'a [Endpoint], width: f32) -> Self {
        let gap = (width - TIME_WIDTH) / times(columns.len().max(1));
        let list_width = if width < NARROW && gap < MIN_GAP { Some(width) } else { None };
        Self {
            columns: if list_width.is_some() { &[] } else { columns },
            gap: gap.max(MIN_GAP),
            list_width,
        }
    }

    /// The width of a whole row, in points.
    pub(crate) fn width(&self) -> f32 {
        self.list_width.unwrap_or(TIME_WIDTH + self.gap * times(self.columns.len()))
    }

    /// The place of a column. `left` is where the scrolled content begins.
    fn x(&self, left: f32, column: usize) -> f32 {
        left + TIME_WIDTH + self.gap * (times(column) + 0.5)
    }

    /// Whether the rows are only text.
    pub(super) fn is_list(&self) -> bool {
        self.list_width.is_some()
    }

    /// The places of a packet's sender and receiver.
    fn ends(&self, left: f32, packet: &PacketEvent) -> Option<(f32, f32)> {
        let x = |end| Some(self.x(left, self.columns.iter().position(|column| column == end)?));
        x(packet.sender()).zip(x(packet.receiver()))
    }

    /// The part of a row that belongs to each of the entries that are drawn in it.
    pub(super) fn parts(&self, left: f32, row: Rect, drawn: &[&Entry]) -> Vec<Rect> {
        let part = |entry: &&Entry| match &entry.event {
            Event::Packet(packet) if drawn.len() > 1 => {
                let (from, to) = self.ends(left, packet)?;
                Some(
                    Rect::from_x_y_ranges(Rangef::new(from, to).as_positive(), row.y_range())
                        .intersect(row),
                )
            }
            _ => None,
        };
        drawn.iter().map(|entry| part(entry).unwrap_or(row)).collect()
    }

    /// Shows the names in `rect`.
    pub(crate) fn show_header(&self, ui: &mut Ui, snapshot: &Snapshot, rect: Rect, left: f32) {
        let mut header = ui.new_child(UiBuilder::new().max_rect(rect));
        header.set_clip_rect(without_time(rect).intersect(ui.clip_rect()));
        for (column, endpoint) in self.columns.iter().enumerate() {
            let centre = pos2(self.x(left, column), rect.center().y);
            let place = Rect::from_center_size(centre, vec2(self.gap - 6.0, HEADER_HEIGHT));
            if header.is_rect_visible(place) {
                let text = theme::bold(names::endpoint(&snapshot.system, endpoint)).small();
                header.put(place, Label::new(text).truncate());
            }
        }
    }

    pub(crate) fn draw_columns(&self, painter: &Painter, left: f32, colour: Color32) {
        let visible = painter.clip_rect();
        let painter = painter.with_clip_rect(without_time(visible));
        for column in 0..self.columns.len() {
            painter.vline(self.x(left, column), visible.y_range(), Stroke::new(1.0, colour));
        }
    }

    /// Draws the mark of a commit on the column of its broker, between two rows. Returns its place,
    /// or `None` if the broker has no column.
    pub(crate) fn draw_commit(
        &self,
        painter: &Painter,
        left: f32,
        y: f32,
        commit: &Entry,
        colour: Color32,
    ) -> Option<Rect> {
        let Event::Broker { board, .. } = &commit.event else { return None };
        let mut columns = self.columns.iter();
        let column = columns.position(|column| column.as_board() == Some(board))?;
        let mark = Rect::from_center_size(pos2(self.x(left, column), y), vec2(6.0, 6.0));
        let painter = painter.with_clip_rect(without_time(painter.clip_rect()));
        painter.rect_filled(mark, 1.0, colour);
        Some(mark)
    }

    /// Draws the time of an entry and its arrow, ring or line; on a phone, its text instead.
    pub(super) fn draw_row(&self, ui: &Ui, system: &System, row: &ShownRow<'_>) {
        let ShownRow { rect, left, fill, time, entry, http, is_will, hops, folded } = *row;
        let painter = ui.painter();
        let palette = theme::palette(ui);
        let small = theme::sizes(ui).small;
        let will = if is_will { " (will message)" } else { "" };
        let marked = |text: &str| without_fence(&entry.event, visible(text)) + will;
        let colour = match http.map(|arrow| arrow.level) {
            None => colour(palette, entry),
            Some(Level::Normal) => palette.accent,
            Some(level) => event_text::state_colour(palette, level),
        };
        if self.list_width.is_some() {
            let text = match http {
                Some(arrow) => arrow.describe(system),
                None => row_text(system, &entry.event) + will,
            };
            return draw_text_row(ui, rect, time, &text, colour);
        }
        let place = pos2(rect.left() + 4.0, rect.center().y);
        painter.text(place, Align2::LEFT_CENTER, time, FontId::monospace(small), palette.weak);
        let clip = without_time(rect).intersect(painter.clip_rect());
        let canvas = RowPainter {
            painter: &painter.with_clip_rect(clip),
            rect,
            fill,
            font: FontId::proportional(small),
        };
        let whole = Rangef::new(left + TIME_WIDTH, left + self.width());
        if let Some(arrow) = http {
            if let [Some(from), Some(to)] =
                arrow.way().map(|end| self.columns.iter().position(|column| column == end))
            {
                let ends = (self.x(left, from), self.x(left, to));
                canvas.arrow(ends, true, colour);
                canvas.label_above(f32::midpoint(ends.0, ends.1), whole, &arrow.text, colour);
            }
            return;
        }
        if !hops.is_empty() {
            return self.draw_hops(&canvas, palette, left, hops, will);
        }
        let Some(row) = Row::of(self.columns, entry, entry.at) else { return };
        match &row.what {
            RowContent::Arrow { from, to, passage, .. } => {
                let Event::Packet(packet) = &entry.event else { return };
                let ends = (self.x(left, *from), self.x(left, *to));
                let text = &if folded > 1 && matches!(packet.packet(), Some(Packet::PubRel(_))) {
                    "PUBRELs for ids that may still be open".to_owned()
                } else if fault_text::effect_on(packet).is_empty() {
                    packet_text(packet)
                } else {
                    format!("{}: {}", packet_text(packet), fault_text::effect_on(packet))
                };
                canvas.arrow(ends, passage.arrived(), colour);
                canvas.label_above(f32::midpoint(ends.0, ends.1), whole, &marked(text), colour);
            }
            RowContent::Line { at: Some(column), .. } if !entry.event.is_command() => {
                let text = EventText::in_system(system, &entry.event).text;
                canvas.mark(self.x(left, *column), whole, &marked(&text), palette.warn);
            }
            RowContent::Line { is_fault, .. } => {
                canvas.line_across(
                    whole,
                    &row_text(system, &entry.event),
                    if *is_fault { palette.bad } else { palette.text },
                );
            }
        }
    }

    /// Draws the arrows of a row. If no label of the first is as short as its arrow, it may use the
    /// room that the others leave.
    fn draw_hops(
        &self,
        canvas: &RowPainter<'_>,
        palette: &Palette,
        left: f32,
        hops: &[Hop<'_>],
        will: &str,
    ) {
        let first = hops[0].packet;
        let Some((start, end)) = self.ends(left, first) else { return };
        let mut free = Rangef::new(left + TIME_WIDTH, left + self.width());
        for (index, hop) in hops.iter().enumerate().rev() {
            let Some((from, to)) = self.ends(left, hop.packet) else { continue };
            let colour = if hop.is_repeat { palette.warn } else { palette.accent };
            canvas.arrow((from, to), true, colour);
            let mut texts = hop_texts(hop.packet, first, hop.is_repeat);
            if index == 0 {
                for text in &mut texts {
                    text.push_str(will);
                }
            }
            let arrow = Rangef::new(from, to).as_positive();
            let view = canvas.painter.clip_rect().x_range();
            let room = match index {
                0 if view.contains(arrow.center()) => free.intersection(view),
                0 => free,
                _ => arrow,
            };
            let label = canvas.hop_label(texts, arrow, room);
            let centre = arrow.center();
            canvas.label_above(centre, room, label.text(), colour);
            let half = label.size().x / 2.0 + space::S;
            if centre > f32::midpoint(start, end) {
                free.max = free.max.min(centre - half);
            } else {
                free.min = free.min.max(centre + half);
            }
        }
    }
}

fn colour(palette: &Palette, entry: &Entry) -> Color32 {
    match &entry.event {
        Event::Packet(packet) if packet.outcome.arrived() => {
            packet_colour(palette, packet.packet().map(Packet::kind))
        }
        Event::Packet(_) => palette.bad,
        _ => palette.text,
    }
}

/// The time and the text of an entry, in as many lines as the row has room for.
fn draw_text_row(ui: &Ui, rect: Rect, time: &str, text: &str, colour: Color32) {
    let palette = theme::palette(ui);
    let font = theme::sizes(ui).small_font();
    let mut job = LayoutJob::default();
    job.wrap.max_rows =
        text::how_many(rect.height(), ui.fonts_mut(|fonts| fonts.row_height(&font)).round());
    job.append(time, 0.0, TextFormat::simple(font.clone(), palette.weak));
    job.append(text, space::S, TextFormat::simple(font, colour));
    job.wrap.max_width = rect.width() - space::L;
    let at = rect.left_center() + vec2(space::S, 0.0);
    text::put(ui.painter(), at, Align2::LEFT_CENTER, ui.painter().layout_job(job), colour);
    ui.painter().hline(rect.x_range(), rect.top(), (1.0, palette.edge));
}

/// One row, and how to draw in it.
struct RowPainter<'a> {
    painter: &'a Painter,
    rect: Rect,
    fill: Color32,
    font: FontId,
}

impl RowPainter<'_> {
    /// An arrow at the bottom of the row. The arrow of a lost packet is dashed, and ends with a
    /// cross before the receiver.
    fn arrow(&self, (from, to): (f32, f32), arrived: bool, colour: Color32) {
        let y = self.rect.center().y + 7.0;
        let stroke = Stroke::new(1.5, colour);
        if arrived {
            return symbol::arrow(self.painter, pos2(from, y), pos2(to, y), stroke, false);
        }
        let end = pos2(from + (to - from) * 0.7, y);
        self.painter.extend(egui::Shape::dashed_line(&[pos2(from, y), end], stroke, 5.0, 4.0));
        symbol::state(self.painter, Some(false), end, 8.0, colour);
    }

    /// The first of `texts` that fits above an arrow. If none does, the last and shortest one may use
    /// all of `room`, and is cut to the last level of its topic where even that is too small.
    fn hop_label(&self, mut texts: Vec<String>, arrow: Rangef, room: Rangef) -> Arc<Galley> {
        if let Some(label) = text::fitting(self.painter, &texts, &self.font, arrow.span() - 8.0) {
            return label;
        }
        let shortest = texts.pop().unwrap_or_default();
        let last_level = shortest.rsplit_once('/').map(|(_, level)| format!("…/{level}"));
        let texts: Vec<_> = [shortest].into_iter().chain(last_level).collect();
        text::longest(self.painter, &texts, self.font.clone(), room.span() - 8.0)
    }

    /// A text above the arrow. It may be longer than the arrow, but not than the whole diagram.
    fn label_above(&self, centre: f32, whole: Rangef, text: &str, colour: Color32) {
        let galley = self.layout(text, whole.span() - 8.0);
        let half = galley.size().x / 2.0;
        let x = (centre - half).min(whole.max - 4.0 - 2.0 * half).max(whole.min + 4.0);
        self.text(pos2(x, self.rect.center().y + 2.0 - galley.size().y), galley, colour);
    }

    /// A ring on a column, with a text beside it.
    fn mark(&self, x: f32, whole: Rangef, text: &str, colour: Color32) {
        let y = self.rect.center().y;
        self.painter.circle(pos2(x, y), 4.0, self.fill, Stroke::new(1.5, colour));
        let left = x - 10.0 - whole.min;
        let right = whole.max - x - 10.0;
        let galley = self.layout(text, left.max(right));
        let size = galley.size();
        let begin = if size.x <= right { x + 10.0 } else { x - 10.0 - size.x };
        self.text(pos2(begin, y - size.y / 2.0), galley, colour);
    }

    /// A line through all columns, with a text on it.
    fn line_across(&self, whole: Rangef, text: &str, colour: Color32) {
        let y = self.rect.center().y;
        self.painter.hline(whole, y, Stroke::new(2.0, colour));
        let galley = self.layout(text, whole.span() - 40.0);
        let size = galley.size();
        // The text stays in view when the diagram is scrolled sideways.
        let visible = self.painter.clip_rect().x_range();
        let centre = Rangef::new(visible.min.max(whole.min), visible.max.min(whole.max)).center();
        self.text(pos2(centre - size.x / 2.0, y - size.y / 2.0), galley, colour);
    }

    fn layout(&self, text: &str, width: f32) -> Arc<Galley> {
        text::line(self.painter, text, self.font.clone(), width)
    }

    /// Draws a text. The lines behind it are hidden, so that it can be read.
    pub(super) fn text(&self, place: Pos2, galley: Arc<Galley>, colour: Color32) {
        let behind = Rect::from_min_size(place, galley.size()).expand2(vec2(3.0, -1.0));
        self.painter.rect_filled(behind, 0.0, self.fill);
        self.painter.galley(place, galley, colour);
    }
}

/// The part of a row where the diagram is.
fn without_time(mut rect: Rect) -> Rect {
    rect.min.x += TIME_WIDTH;
    rect
}
