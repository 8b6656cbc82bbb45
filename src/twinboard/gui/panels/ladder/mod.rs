//! The *Packets* tab: a ladder with an arrow for each hop of a message. A row unfolds to all its
//! packets, each of which is an entry of the trace. This file does the scrolling and the selection.
//!
//! ```text
//! EntryLog --- RowFilter ---> RowList ---> the visible rows ---> Diagram
//!                                               |
//!                     MessagePackets <--- the selected row
//! ```
//!
//! Only new entries are filtered, and only visible rows are drawn, so a frame costs the same with
//! ten and with 100,000 entries.

mod columns;
mod details;
mod draw;
mod fence;
mod fields;
mod filter;
mod folds;
mod http;
pub(crate) mod message;
mod rows;
mod selected;
#[cfg(test)]
mod tests;
mod wording;

use std::collections::BTreeSet;
use std::sync::Arc;

use egui::{
    Align2, Color32, EventFilter, Id, Key, Modifiers, Rect, Role, ScrollArea, Sense, Ui,
    WidgetInfo, vec2,
};

use self::draw::{Diagram, HEADER_HEIGHT, Hop, ShownRow};
use self::filter::RowFilter;
use self::message::MessagePackets;
use self::rows::RowList;
pub(crate) use self::wording::payload;
use twinboard_configuration::system::CableName;
use twinboard_execution::trace::{Endpoint, Entry, Event};
use twinboard_execution::world::Snapshot;
use twinboard_execution::world::reading::handshake::{Handshake, Reader};

use self::wording::row_text;
use crate::gui::context::view::ViewContext;
use crate::gui::parts::http::Listener;
use crate::gui::style::text::times;
use crate::gui::style::theme;
use crate::gui::style::tokens::{NARROW, Palette, Sizes, space};
use crate::gui::widgets::button::Button;
use crate::gui::widgets::controls;
use lucide_icons::Icon;

/// The width of the column for the buttons that unfold messages, in heights of a button.
const FOLD_COLUMN: f32 = 3.0;
/// The width that all buttons and the filter need in one row, in points.
const CONTROLS_WIDTH: f32 = 620.0;

const FILTER_HINT: &str = "Show only rows with these words: names of nodes, topics, or kinds of \
                           packets.\nPUBLISH    sensors/#    -$SYS (without this word)\n\
                           Commands, such as a cut, are always shown.";

#[derive(Debug, Default)]
pub(crate) struct LadderView {
    /// What the names of the tabs leave of their bar. Its controls stand there if they fit.
    pub room_in_tab_bar: Option<Rect>,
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
    /// Finds the selected packet's handshake.
    reader: Option<Reader>,
    handshake: Option<Handshake>,
    /// Whether new rows moved the view before something was selected.
    was_following: bool,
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
    /// Shows the ladder in all of `ui`.
    pub(crate) fn show(&mut self, ui: &mut Ui, cx: &ViewContext) {
        let palette = theme::palette(ui);
        let sizes = theme::sizes(ui);
        let fixed = columns::of_system(cx);
        let all = if self.columns.len() > fixed.len() { &self.columns } else { &fixed };
        // In a narrow pane, a row has two lines of text in place of its arrows.
        if Diagram::new(all, ui.available_width() - self.fold_column_width(ui)).is_list() {
            self.row_height = (sizes.target + space::XS).max((sizes.small * 2.5).ceil());
            self.filter.columns.clear();
        } else {
            self.row_height = sizes.target;
            self.filter.columns.clone_from(&fixed);
        }
        self.update(cx);
        if self.rows.is_behind() {
            ui.ctx().request_repaint();
        }
        if !self.show_handshake(ui, cx) {
            return;
        }
        match self.room_in_tab_bar.filter(|room| room.width() >= CONTROLS_WIDTH) {
            Some(room) => controls::show_in(ui, "controls", room, |ui| {
                ui.set_clip_rect(room.expand(space::XS));
                self.show_controls(ui, cx);
            }),
            None => self.show_controls(ui, cx),
        }
        if self.is_finding_place() {
            controls::remark(ui, "Reading the packets…");
            return;
        }
        if self.handshake.is_none()
            && let Some(entry) = self.selected().and_then(|number| cx.entries.get(number))
        {
            self.show_fields(ui, cx, entry);
        }
        if self.rows.len() == 0 {
            let is_empty = cx.entries.last_number() == 0;
            controls::remark(
                ui,
                if is_empty { "No packets yet." } else { "No row matches the filter." },
            );
        } else {
            self.show_rows(ui, cx, palette, fixed);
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
        self.close_details();
        self.is_held = false;
    }

    fn close_details(&mut self) {
        self.selected = None;
        self.message = None;
        self.handshake = None;
        self.is_held &= !self.was_following;
    }

    /// Selects an entry and scrolls to it.
    pub(crate) fn show_entry(&mut self, number: u64) {
        if self.selected.is_none() {
            self.was_following = !self.is_held;
        }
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
            let RowFilter { each_packet, commits, background, .. } = &mut self.filter;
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
                (
                    background,
                    "Pings, logs",
                    "Show PINGREQ and PINGRESP, $SYS messages, and the logs of other brokers",
                ),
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
                self.reader = message::handshake_reader(cx, selected);
            } else if let Some(message) = &mut self.message {
                message.update(cx);
            }
            self.handshake =
                self.reader.as_mut().and_then(|reader| reader.read_one(cx, selected)).cloned();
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

    /// Changes the filter if that hides an entry.
    fn reveal(&mut self, number: u64, snapshot: &Snapshot) {
        if !self.rows.contains(number) {
            self.words.clear();
            self.filter.show_all_kinds();
            self.rows.update(snapshot, &self.filter);
        }
    }

    /// Shows the scrolling diagram with the names of its columns, and handles a click on a row.
    fn show_rows(
        &mut self,
        ui: &mut Ui,
        cx: &ViewContext,
        palette: &Palette,
        fixed: Vec<Endpoint>,
    ) {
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
                self.update_columns(cx, fixed, &entries);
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
            Some(RowClick::Select(number)) => self.show_entry(number),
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
    fn update_columns(
        &mut self,
        snapshot: &Snapshot,
        fixed: Vec<Endpoint>,
        visible: &[&Arc<Entry>],
    ) {
        let is_in_order = self.columns.iter().filter(|column| fixed.contains(column)).eq(&fixed);
        let mut columns = fixed;
        for entry in visible {
            let connection = match &entry.event {
                Event::Packet(packet) => &packet.connection,
                Event::ConnectionEnded { connection, .. } => connection,
                _ => continue,
            };
            match self.http_arrow(snapshot, entry) {
                Some(http::Arrow { ends: [caller, board], .. }) => {
                    columns::add_ends(&mut columns, &caller, &board);
                }
                None => columns::add_ends(&mut columns, &connection.dialer, &connection.target),
            }
        }
        if !is_in_order || columns.iter().any(|endpoint| !self.columns.contains(endpoint)) {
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
            let drawn = self.rows.drawn_in(row).into_iter();
            let drawn: Vec<&Entry> =
                drawn.filter_map(|number| Some(&**cx.entries.get(number)?)).collect();
            let mut fill = palette.card;
            for (entry, place) in drawn.iter().zip(diagram.parts(left, rect, &drawn)) {
                if !place.is_positive() {
                    continue;
                }
                let (highlight, click) = self.show_target(ui, cx, entry, place);
                chosen = click.or(chosen);
                if let Some(highlight) = highlight {
                    // A label may reach over the parts of several arrows.
                    fill = if drawn.len() == 1 { highlight } else { Color32::TRANSPARENT };
                    ui.painter().rect_filled(place, 0.0, highlight);
                }
            }
            let arrow = self.http_arrow(cx, entry);
            let is_folded = !self.filter.each_packet
                && !self.filter.unfolded.contains(&entry.number)
                && self.rows.folds.head_of(entry.number).is_none();
            let row = ShownRow {
                rect,
                left,
                fill,
                time: &cx.clock.hms_milli(entry.at),
                entry,
                http: arrow.as_ref(),
                is_will: cx.lab.journeys.is_will(entry),
                hops: &if is_folded { self.hops(&drawn) } else { Vec::new() },
                folded: if is_folded { self.rows.folds.size_of(entry.number) } else { 0 },
            };
            diagram.draw_row(ui, &cx.system, &row);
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

    fn hops<'a>(&self, drawn: &[&'a Entry]) -> Vec<Hop<'a>> {
        let hops = drawn.iter().filter_map(|entry| match &entry.event {
            Event::Packet(packet) if entry.event.is_arrived_publish() => {
                Some(Hop { packet, is_repeat: self.rows.folds.is_repeat(entry.number) })
            }
            _ => None,
        });
        hops.collect()
    }

    /// Lets the user select an entry in this part of its row. Returns its highlight, and the click.
    fn show_target(
        &self,
        ui: &Ui,
        cx: &ViewContext,
        entry: &Entry,
        place: Rect,
    ) -> (Option<Color32>, Option<RowClick>) {
        let response = ui.interact(place, row_id(entry.number), Sense::click());
        let is_selected = self.selected == Some(entry.number);
        response.widget_info(|| {
            let text = match self.http_arrow(cx, entry) {
                Some(arrow) => arrow.describe(&cx.system),
                None => row_text(&cx.system, &entry.event),
            };
            let text = format!("{} {text}", cx.clock.hms_milli(entry.at));
            WidgetInfo::selected(Role::Button, true, is_selected, text)
        });
        let is_related =
            self.message.as_ref().is_some_and(|message| message.contains(entry.number));
        // How much of the accent colour is mixed into the background.
        let strength = if is_selected {
            Some(0.28)
        } else if is_related {
            Some(0.12)
        } else {
            response.hovered().then_some(0.05)
        };
        let chosen = if response.clicked() {
            response.request_focus();
            Some(entry.number)
        } else if response.has_focus() {
            self.neighbour(ui, response.id, entry.number)
        } else {
            None
        };
        let palette = theme::palette(ui);
        let highlight =
            strength.map(|strength| palette.card.lerp_to_gamma(palette.accent, strength));
        (highlight, chosen.map(RowClick::Select))
    }

    /// A phone needs its whole width for the text.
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
        let button = Button::quiet((more + 1).to_string())
            .icon(icon)
            .hint(format!("{verb} the {} packets of this row", more + 1))
            .named(format!("{verb} the message of entry {head}"))
            .sized(Sizes { control: sizes.target, text: sizes.small, ..sizes });
        let size = vec2(button.size(ui).x, sizes.target);
        let place = Align2::LEFT_CENTER.anchor_size(row.right_center(), size);
        button.show_at(ui, row_id(head).with("fold"), place).clicked()
    }

    /// The arrow or row before or after an entry, which an arrow key selects.
    fn neighbour(&self, ui: &Ui, focused: Id, number: u64) -> Option<u64> {
        let arrows = EventFilter { vertical_arrows: true, ..EventFilter::default() };
        ui.memory_mut(|memory| memory.set_focus_lock_filter(focused, arrows));
        let row = self.rows.index_of(number);
        let [up, down] = [Key::ArrowUp, Key::ArrowDown]
            .map(|key| ui.input_mut(|input| input.consume_key(Modifiers::NONE, key)));
        let around: Vec<_> =
            (row.saturating_sub(1)..=row + 1).flat_map(|row| self.rows.drawn_in(row)).collect();
        let place = |number| around.iter().position(|other| *other == number);
        let index = place(number).or_else(|| place(self.rows.number(row)?))?;
        let index = if up {
            index.checked_sub(1)?
        } else if down {
            index + 1
        } else {
            return None;
        };
        let number = *around.get(index)?;
        ui.memory_mut(|memory| memory.request_focus(row_id(number)));
        Some(number)
    }
}

fn row_id(number: u64) -> Id {
    Id::unique(("ladder row", number))
}
