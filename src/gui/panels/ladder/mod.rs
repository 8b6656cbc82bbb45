//! The tab *Packets*: a ladder with an arrow for each message, which unfolds to all its packets.
//! Each row is an entry of the trace. This file does the scrolling and the selection.
//!
//! ```text
//! EntryLog --- RowFilter ---> RowList ---> the visible rows ---> Diagram
//!                                               |
//!                     MessagePackets <--- the selected row
//! ```
//!
//! Only new entries are filtered, and only visible rows are drawn, so a frame costs the same with
//! ten and with 100,000 entries.

mod details;
mod draw;
mod fence;
mod fields;
mod filter;
mod folds;
mod http;
pub(crate) mod message;
mod rows;
#[cfg(test)]
mod tests;
mod wording;

use std::collections::BTreeSet;
use std::sync::Arc;

use egui::{
    Align2, EventFilter, Id, Key, Margin, Panel, Rect, Role, ScrollArea, Sense, Ui, WidgetInfo,
    vec2,
};

use self::draw::{Diagram, HEADER_HEIGHT, ShownRow};
use self::filter::RowFilter;
use self::message::MessagePackets;
use self::rows::RowList;
pub(crate) use self::wording::payload;
use self::wording::row_text;
use crate::gui::context::view::ViewContext;
use crate::gui::parts::http::Listener;
use crate::gui::style::text::times;
use crate::gui::style::theme;
use crate::gui::style::tokens::{NARROW, Palette, Sizes, space};
use crate::gui::widgets::button::Button;
use crate::gui::widgets::controls;
use crate::system::CableName;
use crate::trace::{Endpoint, Entry};
use crate::verdict::ladder::Columns;
use crate::world::Snapshot;
use lucide_icons::Icon;

/// From this width on, the details are beside the rows; in points.
const WIDE: f32 = 800.0;
/// The width of the details beside the rows, in points.
const DETAILS_WIDTH: f32 = 380.0;
/// The least height of the details below the rows, in points: two lines.
const DETAILS_MIN_HEIGHT: f32 = 42.0;

/// The width of the column for the buttons that unfold messages, in heights of a button.
const FOLD_COLUMN: f32 = 3.0;

const FILTER_HINT: &str = "Show only rows with these words: names of nodes, topics, or kinds of \
                           packets.\nPUBLISH    sensors/#    -$SYS (without this word)\n\
                           Commands, such as a cut, are always shown.";

#[derive(Debug, Default)]
pub(crate) struct LadderView {
    /// The text of the filter.
    words: String,
    filter: RowFilter,
    rows: RowList,
    columns: Vec<Endpoint>,
    /// Whether new rows do not move the view. Otherwise, the newest row is visible.
    is_held: bool,
    /// The first row that the last frame drew.
    top: usize,
    /// The entry in that row, which is kept while the rows are made again.
    top_entry: Option<u64>,
    /// The height of the rows above the view, in points.
    offset: f32,
    /// The height of the view in the last frame, in points.
    height: f32,
    /// The height of a row: a line of text above an arrow.
    row_height: f32,
    /// The number of the selected entry.
    selected: Option<u64>,
    /// Whether `message` is still that of an earlier selection.
    is_new_selection: bool,
    /// The message that the selected packet belongs to.
    message: Option<MessagePackets>,
    /// Whether to scroll to the selected row.
    scrolls_to_selected: bool,
}

#[derive(Debug, Clone, Copy)]
enum RowClick {
    Select(u64),
    /// Folds or unfolds the message that begins with this entry.
    Fold(u64),
}

impl LadderView {
    /// Unfolds all messages, for a lesson about handshakes.
    pub(crate) fn show_each_packet(&mut self) {
        self.filter.each_packet = true;
    }

    /// Shows the ladder in all of `ui`.
    pub(crate) fn show(&mut self, ui: &mut Ui, cx: &ViewContext) {
        let palette = theme::palette(ui);
        let sizes = theme::sizes(ui);
        // In a narrow pane, a row has two lines of text in place of an arrow.
        self.row_height = (sizes.target + space::XS).max((sizes.small * 2.5).ceil());
        self.show_controls(ui, cx);
        self.update(cx);
        if self.rows.is_behind() {
            ui.ctx().request_repaint();
        }
        if self.is_finding_place() {
            controls::remark(ui, "Reading the packets…");
            return;
        }
        if let Some(entry) = self.selected().and_then(|number| cx.entries.get(number)) {
            let (panel, margin) = if ui.available_width() >= WIDE {
                let panel = Panel::right("ladder details beside").exact_size(DETAILS_WIDTH);
                (panel, Margin { left: 8, ..Margin::ZERO })
            } else {
                let height = (ui.available_height() * 0.45).max(DETAILS_MIN_HEIGHT);
                let panel = Panel::bottom("ladder details below").exact_size(height);
                (panel, Margin { top: 6, ..Margin::ZERO })
            };
            let selected = panel
                .frame(egui::Frame::new().inner_margin(margin))
                .show_separator_line(false)
                .resizable(false)
                .show(ui, |ui| details::show(ui, cx, entry, self.message.as_ref()))
                .inner;
            match selected {
                None => {
                    self.selected = None;
                    self.message = None;
                }
                Some(number) if number != entry.number => self.show_entry(number),
                Some(_) => {}
            }
        }
        if self.rows.len() == 0 {
            let is_empty = cx.entries.last_number() == 0;
            controls::remark(
                ui,
                if is_empty { "No packets yet." } else { "No row matches the filter." },
            );
        } else {
            self.show_rows(ui, cx, palette);
        }
    }

    /// The cables that the selected message passed.
    pub(crate) fn way(&self) -> Option<&BTreeSet<CableName>> {
        self.message.as_ref().map(MessagePackets::cables)
    }

    /// The number of the selected entry.
    pub(crate) fn selected(&self) -> Option<u64> {
        self.selected
    }

    /// Selects no entry.
    pub(crate) fn hide_entry(&mut self) {
        self.selected = None;
        self.message = None;
        self.is_held = false;
    }

    /// Selects an entry and scrolls to it.
    pub(crate) fn show_entry(&mut self, number: u64) {
        self.selected = Some(number);
        self.is_new_selection = true;
        self.is_held = true;
        self.scrolls_to_selected = true;
    }

    fn show_controls(&mut self, ui: &mut Ui, snapshot: &Snapshot) {
        ui.horizontal_wrapped(|ui| {
            let hint = "Stop scrolling. Otherwise, the diagram scrolls to each new row.\n\
                        Scrolling up also stops it, and scrolling to the end resumes it.";
            self.is_held ^= Button::choice("Hold", self.is_held).hint(hint).clicked(ui);
            let RowFilter { each_packet, commits, pings, .. } = &mut self.filter;
            for (shown, text, hint) in [
                (
                    each_packet,
                    "Each packet",
                    "Unfold all messages: each hop, with its acknowledgements",
                ),
                (
                    commits,
                    "Disk writes",
                    "Mark with a square when a broker has saved its state on its disk",
                ),
                (pings, "Pings", "Show PINGREQ and PINGRESP"),
            ] {
                *shown ^= Button::choice(text, *shown).hint(hint).clicked(ui);
            }
            if snapshot.hosts.iter().any(|host| Listener::of(snapshot, &host.name).is_some()) {
                let button = Button::choice("HTTP as MQTT", self.filter.mqtt_of_http);
                self.filter.mqtt_of_http ^= button
                    .hint("Show the packets into which a broker translates a request")
                    .clicked(ui);
            }
            if controls::filter(ui, &mut self.words, "packets").on_hover_text(FILTER_HINT).changed()
            {
                self.filter.set_words(&self.words);
            }
        });
    }

    /// The height of this number of rows, in points.
    fn height_of(&self, rows: usize) -> f32 {
        times(rows) * self.row_height
    }

    /// Whether the rows that should be in view are not read yet.
    fn is_finding_place(&self) -> bool {
        !self.rows.has_read(self.top_entry.max(self.selected))
    }

    /// Reads the new entries, and finds the place of the visible rows again.
    fn update(&mut self, cx: &ViewContext) {
        // Rows may come and go above the view, so its place is remembered by the entry at its top.
        if !self.is_finding_place() {
            self.top_entry = self.rows.number(self.top);
        }
        let below_top = self.offset - self.height_of(self.top);
        let went_back = self.rows.update(cx, &self.filter);
        self.is_new_selection |= went_back;
        if self.scrolls_to_selected
            && self.rows.has_read(self.selected)
            && let Some(selected) = self.selected
        {
            self.reveal(selected, cx);
        }
        if self.is_finding_place() {
            return;
        }
        if let Some(selected) = self.selected {
            if std::mem::take(&mut self.is_new_selection) {
                self.message = MessagePackets::find(cx, selected);
            } else if let Some(message) = &mut self.message {
                message.update(cx);
            }
        }
        let end = (self.height_of(self.rows.len()) - self.height).max(0.0);
        if !self.is_held {
            self.offset = end;
        } else if let Some(top) = self.top_entry {
            self.offset = (self.height_of(self.rows.index_of(top)) + below_top).min(end);
        }
        if self.scrolls_to_selected
            && let Some(selected) = self.selected
        {
            let place = self.height_of(self.rows.index_of(selected));
            let view = self.offset..=self.offset + self.height - self.row_height;
            if !view.contains(&place) {
                self.offset = (place - (self.height - self.row_height) / 2.0).clamp(0.0, end);
            }
        }
    }

    /// Changes the filter so that an entry has a row. If the entry is folded into the first row of
    /// its message, that message is unfolded.
    fn reveal(&mut self, number: u64, snapshot: &Snapshot) {
        if !self.rows.contains(number) && self.rows.folds.head_of(number).is_none() {
            self.words.clear();
            self.filter.show_all_kinds();
            self.rows.update(snapshot, &self.filter);
        }
        if let Some(head) = self.rows.folds.head_of(number) {
            self.filter.unfolded.insert(head);
            self.rows.update(snapshot, &self.filter);
        }
    }

    /// Shows the scrolling diagram with the names of its columns, and handles a click on a row.
    fn show_rows(&mut self, ui: &mut Ui, cx: &ViewContext, palette: &Palette) {
        let (_, header) = ui.allocate_space(vec2(ui.available_width(), HEADER_HEIGHT));
        ui.spacing_mut().item_spacing.y = 0.0;
        // When the list grows, egui would pull the new offset back to the earlier end.
        ui.spacing_mut().scroll.kinetic.rubber_band = false;
        let output = ScrollArea::both()
            .id_salt("ladder")
            .auto_shrink([false, false])
            .min_scrolled_height(self.row_height)
            .vertical_scroll_offset(self.offset)
            .show_rows(ui, self.row_height, self.rows.len(), |ui, rows| {
                self.top = rows.start;
                let numbers = rows.filter_map(|row| self.rows.number(row));
                let entries: Vec<&Arc<Entry>> =
                    numbers.filter_map(|number| cx.entries.get(number)).collect();
                self.update_columns(cx, &entries);
                self.draw_rows(ui, cx, palette, &entries)
            });
        let view = output.inner_rect;
        let left = view.left() - output.state.unclamped_offset().x;
        let width = view.width() - self.fold_column_width(ui);
        Diagram::new(&self.columns, width).show_header(ui, cx, header, left);
        self.follow_or_hold(output.state.unclamped_offset().y, view.height());
        if (self.height - view.height()).abs() > 0.5 {
            // The newest row or the selected one may be out of view now.
            self.height = view.height();
            ui.ctx().request_repaint();
        } else {
            self.scrolls_to_selected = false;
        }
        match output.inner {
            None => return,
            Some(RowClick::Select(number)) => {
                if !self.has_fold_column(ui) && self.rows.folds.size_of(number) > 0 {
                    self.filter.unfolded.insert(number);
                }
                self.show_entry(number);
            }
            Some(RowClick::Fold(head)) => {
                self.is_held = true;
                if !self.filter.unfolded.remove(&head) {
                    self.filter.unfolded.insert(head);
                }
            }
        }
        ui.ctx().request_repaint();
    }

    /// Keeps the place to which the user scrolled. Scrolling up holds the view, and scrolling to the end releases it.
    fn follow_or_hold(&mut self, offset: f32, view_height: f32) {
        let end = self.height_of(self.rows.len()) - view_height;
        let is_at_end = offset >= end - 0.5;
        if offset < self.offset - 0.5 && !is_at_end {
            self.is_held = true;
        } else if offset > self.offset + 0.5 && is_at_end {
            self.is_held = false;
        }
        self.offset = offset;
    }

    /// The nodes of the system have columns, and the clients of the visible rows. A column stays
    /// until another endpoint needs one, so that the columns seldom move.
    fn update_columns(&mut self, snapshot: &Snapshot, visible: &[&Arc<Entry>]) {
        let mut columns = Columns::default();
        for cable in &snapshot.cables {
            columns.add_ends(cable.dialer.as_ref(), &cable.target);
        }
        for entry in visible {
            match self.http_arrow(snapshot, entry) {
                Some(http::Arrow { ends: [caller, board], .. }) => {
                    columns.add_ends(Some(&caller), &board)
                }
                None => columns.add_entry(entry),
            };
        }
        let columns = columns.list();
        if columns.iter().any(|endpoint| !self.columns.contains(endpoint)) {
            self.columns = columns;
        }
    }

    fn http_arrow(&self, snapshot: &Snapshot, entry: &Entry) -> Option<http::Arrow> {
        http::Arrow::of(snapshot, entry, *self.rows.http.get(&entry.number)?)
    }

    /// Draws the visible rows. Returns what the user has clicked.
    fn draw_rows(
        &self,
        ui: &mut Ui,
        cx: &ViewContext,
        palette: &Palette,
        entries: &[&Arc<Entry>],
    ) -> Option<RowClick> {
        let left = ui.max_rect().left();
        let whole = ui.clip_rect();
        let fold_column_width = self.fold_column_width(ui);
        let visible = whole.with_max_x(whole.right() - fold_column_width);
        ui.set_clip_rect(visible);
        let diagram = Diagram::new(&self.columns, visible.width());
        diagram.draw_columns(ui.painter(), left, palette.edge);
        let mut chosen = None;
        let mut commits = Vec::new();
        for (row, entry) in (self.top..).zip(entries) {
            let size = vec2(diagram.width() + fold_column_width, self.row_height);
            let (_, rect) = ui.allocate_space(size);
            let rect = Rect::from_x_y_ranges(visible.x_range(), rect.y_range());
            commits
                .extend(self.rows.commits_after(row).map(|number| (number, rect.bottom() - 1.0)));
            let response = ui.interact(rect, row_id(entry.number), Sense::click());
            let time = cx.clock.hms_milli(entry.at);
            let is_selected = self.selected == Some(entry.number);
            let arrow = self.http_arrow(cx, entry);
            response.widget_info(|| {
                let text = match &arrow {
                    Some(arrow) => arrow.describe(&cx.system),
                    None => row_text(&cx.system, &entry.event),
                };
                let text = format!("{time} {text}");
                WidgetInfo::selected(Role::Button, true, is_selected, text)
            });
            let is_related =
                self.message.as_ref().is_some_and(|message| message.contains(entry.number));
            // How much of the accent colour is mixed into the row's background.
            let strength = match (is_selected, is_related, response.hovered()) {
                (true, ..) => 0.28,
                (_, true, _) => 0.12,
                (.., true) => 0.05,
                _ => 0.0,
            };
            let fill = palette.card.lerp_to_gamma(palette.accent, strength);
            if strength > 0.0 {
                ui.painter().rect_filled(rect, 0.0, fill);
                diagram.draw_columns(
                    &ui.painter().with_clip_rect(rect.intersect(visible)),
                    left,
                    palette.edge,
                );
            }
            if is_selected || is_related {
                let bar = Rect::from_min_size(rect.min, vec2(3.0, self.row_height));
                ui.painter().rect_filled(bar, 0.0, palette.accent);
            }
            let row = ShownRow {
                rect,
                left,
                fill,
                time: &time,
                entry,
                http: arrow.as_ref(),
                is_will: cx.lab.journeys.is_will(entry),
            };
            diagram.draw_row(ui, &cx.system, &row);
            if response.clicked() {
                response.request_focus();
                chosen = Some(RowClick::Select(entry.number));
            }
            if response.has_focus()
                && let Some(number) = self.neighbour(ui, entry.number)
            {
                chosen = Some(RowClick::Select(number));
            }
            ui.set_clip_rect(whole);
            if self.show_fold_button(ui, rect, entry.number) {
                chosen = Some(RowClick::Fold(entry.number));
            }
            ui.set_clip_rect(visible);
        }
        // The marks of commits come last, because they lie over the text of the next row.
        for (number, y) in commits {
            let Some(commit) = cx.entries.get(number) else { continue };
            let mark = diagram.draw_commit(ui.painter(), left, y, commit, palette.text);
            if let Some(mark) = mark {
                ui.interact(mark.expand(3.0), row_id(number), Sense::hover())
                    .on_hover_text(commit.event.describe());
            }
        }
        chosen
    }

    /// A phone needs its whole width for the text. There, a message unfolds when its row is selected.
    fn has_fold_column(&self, ui: &Ui) -> bool {
        !self.filter.each_packet && ui.ctx().content_rect().width() >= NARROW
    }

    fn fold_column_width(&self, ui: &Ui) -> f32 {
        if self.has_fold_column(ui) { theme::sizes(ui).target * FOLD_COLUMN } else { 0.0 }
    }

    /// Shows the button that unfolds a message, at the right of its row. Returns whether it was clicked.
    fn show_fold_button(&self, ui: &Ui, row: Rect, head: u64) -> bool {
        let more = self.rows.folds.size_of(head);
        if more == 0 || !self.has_fold_column(ui) {
            return false;
        }
        let is_unfolded = self.filter.unfolded.contains(&head);
        let (verb, icon) =
            if is_unfolded { ("Fold", Icon::ChevronUp) } else { ("Unfold", Icon::ChevronDown) };
        let sizes = theme::sizes(ui);
        let button = Button::new((more + 1).to_string())
            .icon(icon)
            .hint(format!("{verb} the {} packets of this message", more + 1))
            .named(format!("{verb} the message of entry {head}"))
            .sized(Sizes { control: sizes.target, text: sizes.small, ..sizes });
        let size = vec2(button.size(ui).x, sizes.target);
        let place = Align2::LEFT_CENTER.anchor_size(row.right_center(), size);
        button.show_at(ui, row_id(head).with("fold"), place).clicked()
    }

    /// The entry above or below that an arrow key selects.
    fn neighbour(&self, ui: &Ui, number: u64) -> Option<u64> {
        let arrows = EventFilter { vertical_arrows: true, ..EventFilter::default() };
        ui.memory_mut(|memory| memory.set_focus_lock_filter(row_id(number), arrows));
        let row = self.rows.index_of(number);
        let [up, down] =
            ui.input(|input| [Key::ArrowUp, Key::ArrowDown].map(|key| input.key_pressed(key)));
        let row = if up {
            row.checked_sub(1)?
        } else if down {
            row + 1
        } else {
            return None;
        };
        let number = self.rows.number(row)?;
        ui.memory_mut(|memory| memory.request_focus(row_id(number)));
        Some(number)
    }
}

fn row_id(number: u64) -> Id {
    Id::unique(("ladder row", number))
}
