//! The *Topics* tab shows the last messages of all brokers side by side: a row for each topic, and
//! a column for each broker. It marks where brokers differ that a bridge should keep equal.
//!
//! A click on the cell of a [`Place`] shows the payload, and the hops by which the message came.
//! From there, the user can put a value on a display, as a new tile.
//!
//! ```text
//! Snapshot ---> Tree ---> the rows that the user has opened ---> a Cell for each visible place
//! ```
//!
//! Only visible cells are laid out, and a large tree is made again only from time to time.

mod cell;
mod payload;
#[cfg(test)]
mod tests;
mod to_tile;
mod tree;

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use egui::{
    Frame, Label, Margin, Panel, Rect, RichText, Role, ScrollArea, Sense, Stroke, StrokeKind, Ui,
    WidgetInfo, pos2, vec2,
};
use twinboard_configuration::files::edit::NewTile;
use twinboard_configuration::files::folder::Folder;
use twinboard_configuration::system::{Command, HostName};
use twinboard_execution::trace::{Endpoint, PacketEvent};
use twinboard_execution::world::Snapshot;
use twinboard_execution::world::reading::pending::{self, BusySession};
use twinboard_execution::world::snapshot::{BrokerView, HostView};
use twinboard_messaging::broker::topics::{MAX_PAYLOAD, MAX_TOPICS, TopicTable};
use twinboard_messaging::mqtt::{Message, QoS, Topic};
use twinboard_messaging::text::{counted, visible};

use self::cell::Cell;
use self::payload::Payload;
use self::tree::{Choice, Place, Row, Tree};
use super::ladder;
use crate::gui::context::outbox::Outbox;
use crate::gui::context::view::ViewContext;
use crate::gui::map;
use crate::gui::style::tokens::NARROW;
use crate::gui::style::{text, theme};
use crate::gui::texts::names;
use crate::gui::widgets::button::{self, Button};
use crate::gui::widgets::{controls, symbol};
use lucide_icons::Icon;

/// Sizes in points.
const NAME_WIDTH: f32 = 170.0;
const MIN_CELL_WIDTH: f32 = 160.0;
const LINE: f32 = 20.0;
const INDENT: f32 = 12.0;
const SELECTED_WIDTH: f32 = 380.0;
/// The names of topics get a column only if each cell keeps this width, in points.
const CELL_WIDTH_BESIDE_NAME: f32 = 220.0;
/// The pause before the tree is made again, for each topic at each broker. 10,000 topics at two brokers make one second.
const TIME_PER_TOPIC: Duration = Duration::from_micros(50);

#[derive(Debug, Default)]
pub(crate) struct Topics {
    tree: Tree,
    topic_count: usize,
    /// The number of topics in which the brokers differ.
    differing_count: usize,
    /// The tables of topics from which the tree was made.
    tables: BTreeMap<HostName, TopicTable>,
    /// Whether each bridge worked when the tree was made.
    working_bridges: Vec<bool>,
    /// When the next tree may be made, in egui's time.
    next_tree: f64,
    /// The user's filter, and the branches that are open.
    choice: Choice,
    /// The rows, and the choice that they are for.
    rows: Option<(Choice, Vec<Row>)>,
    /// The height of each row when it was last visible.
    heights: Vec<f32>,
    /// The selected place, and the way of the message that it had then.
    selected: Option<(Place, String)>,
    payload: Payload,
    /// The tile that the user has just asked for.
    pub new_tile: Option<NewTile>,
}

/// The columns of one frame.
struct Columns<'a> {
    brokers: Vec<(&'a HostView, &'a BrokerView)>,
    /// Zero if the names of topics are above their cells.
    name_width: f32,
    cell_width: f32,
    /// Whether the cells of a topic stand below each other, because a phone has no room for all columns.
    is_stacked: bool,
}

impl<'a> Columns<'a> {
    fn new(snapshot: &'a Snapshot, width: f32) -> Self {
        let brokers =
            map::shown_hosts(snapshot).into_iter().filter_map(|host| Some((host, host.broker()?)));
        let brokers: Vec<_> = brokers.collect();
        let count = u16::try_from(brokers.len().max(1)).map_or(1.0, f32::from);
        let name_width =
            if width < NAME_WIDTH + count * CELL_WIDTH_BESIDE_NAME { 0.0 } else { NAME_WIDTH };
        let is_stacked = width < NARROW && width < count * MIN_CELL_WIDTH;
        let cell_width = if is_stacked { width } else { ((width - name_width) / count).floor() };
        Self { brokers, name_width, cell_width: cell_width.max(MIN_CELL_WIDTH), is_stacked }
    }

    /// The distance from one column to the next.
    fn step(&self) -> f32 {
        if self.is_stacked { 0.0 } else { self.cell_width }
    }

    fn width(&self) -> f32 {
        self.name_width
            + self.cell_width
            + self.step() * text::times(self.brokers.len().saturating_sub(1))
    }

    /// The brokers that are in view and their left edges, if the first column begins at `left`.
    fn visible(
        &self,
        left: f32,
        view: Rect,
    ) -> impl Iterator<Item = (&'a HostView, &'a BrokerView, f32)> {
        let edges = (0..u16::MAX)
            .map(move |column| left + self.name_width + f32::from(column) * self.step());
        let all = self.brokers.iter().zip(edges).map(|((host, broker), x)| (*host, *broker, x));
        all.filter(move |(.., x)| x + self.cell_width > view.left() && *x < view.right())
    }
}

impl Topics {
    /// Shows the topics in all of `ui`. After a click on a cell, returns the hops of its message. `folder` has the files
    /// of the system, if tiles can be added to it.
    pub(crate) fn show(
        &mut self,
        ui: &mut Ui,
        cx: &ViewContext,
        folder: Option<&Folder>,
        outbox: &Outbox,
    ) -> Option<Vec<PacketEvent>> {
        self.update(ui, cx);
        self.show_selected(ui, cx, folder, outbox);
        self.show_controls(ui, cx);
        let rows = self.rows.take().filter(|(choice, _)| *choice == self.choice);
        let rows = rows.unwrap_or_else(|| (self.choice.clone(), self.tree.rows(&self.choice)));
        let place = self.show_table(ui, cx, &rows.1);
        self.rows = Some(rows);
        self.select(cx, place?)
    }

    /// Selects a place, with a sentence about the way of its last message. Returns the hops of that
    /// way, or `None` if the broker does not have the topic.
    fn select(&mut self, cx: &ViewContext, place: Place) -> Option<Vec<PacketEvent>> {
        let last = &cell::state(cx, &place)?.last;
        let hops = if last.at.is_some() { way(cx, &place) } else { Vec::new() };
        let way = match hops.first() {
            None if last.at.is_none() => "was read from the disk".to_owned(),
            None => "has no packets in the trace".to_owned(),
            Some(first) => {
                let ends =
                    [first.sender()].into_iter().chain(hops.iter().map(PacketEvent::receiver));
                let ends: Vec<_> = ends.map(|end| names::endpoint(&cx.system, end)).collect();
                format!("went from {}", ends.join(" to "))
            }
        };
        let at = last.at.map_or_default(|at| format!(" of {}", cx.clock.hms(at)));
        let text = format!("The message{at} on {} {way}.", place.1);
        self.selected = Some((place, text));
        Some(hops)
    }

    /// Makes the tree again if a table or a bridge has changed, but not before `next_tree`.
    fn update(&mut self, ui: &Ui, cx: &ViewContext) {
        let tables = &cx.lab.topics;
        let old = &self.tables;
        let bridges: Vec<_> = cx.crossings().all.iter().map(|crossing| crossing.works).collect();
        let is_same = |(host, table): (_, &TopicTable)| {
            old.get(host).is_some_and(|old| table.is_copy_of(old))
        };
        if bridges == self.working_bridges
            && tables.len() == old.len()
            && tables.iter().all(is_same)
        {
            return;
        }
        let now = ui.input(|input| input.time);
        if now < self.next_tree {
            return ui.ctx().request_repaint_after(Duration::from_secs_f64(self.next_tree - now));
        }
        self.tree = Tree::of(cx);
        self.rows = None;
        self.tables = tables.clone();
        self.working_bridges = bridges;
        (self.topic_count, self.differing_count) = self.tree.counts();
        let size =
            u32::try_from(tables.values().map(TopicTable::size).sum::<usize>()).unwrap_or(u32::MAX);
        self.next_tree = now + (TIME_PER_TOPIC * size).as_secs_f64();
    }

    fn show_controls(&mut self, ui: &mut Ui, snapshot: &Snapshot) {
        ui.horizontal_wrapped(|ui| {
            controls::filter(ui, &mut self.choice.filter, "topics");
            ui.style_mut().wrap_mode = Some(egui::TextWrapMode::Extend);
            ui.checkbox(&mut self.choice.only_differences, "Only differences");
            let all = counted(self.topic_count, "topic");
            let differing = self.differing_count;
            let mut brokers = map::shown_hosts(snapshot).into_iter().filter_map(HostView::broker);
            if differing == 0 && brokers.any(|broker| !broker.run.is_alive()) {
                ui.weak(format!("{all}; only running brokers are compared"));
            } else if differing == 0 {
                ui.weak(format!("{all}, no difference across a bridge"));
            } else {
                ui.colored_label(
                    theme::palette(ui).warn,
                    format!("The brokers differ in {differing} of {all}"),
                );
            }
            if snapshot.lab.topics.values().any(TopicTable::is_full) {
                ui.weak(format!("(only the first {MAX_TOPICS} of each broker)"));
            }
        });
    }

    /// The topic, the payload and the way of the selected message, and the button that deletes a retained one.
    fn show_selected(
        &mut self,
        ui: &mut Ui,
        cx: &ViewContext,
        folder: Option<&Folder>,
        outbox: &Outbox,
    ) {
        let Some((place, way)) = self.selected.clone() else { return };
        let (panel, margin) = if ui.available_width() >= 2.0 * SELECTED_WIDTH {
            (
                Panel::right("topic beside").exact_size(SELECTED_WIDTH),
                Margin { left: 12, ..Margin::ZERO },
            )
        } else {
            (
                Panel::bottom("topic below").exact_size(ui.available_height() / 2.0),
                Margin { top: 4, ..Margin::ZERO },
            )
        };
        let state = cell::state(cx, &place);
        panel
            .frame(Frame::new().inner_margin(margin))
            .show_separator_line(false)
            .resizable(false)
            .show(ui, |ui| {
                ui.horizontal(|ui| {
                    if Button::symbol(Icon::X, "Close the topic").clicked(ui) {
                        self.selected = None;
                    }
                    if state.is_some_and(|state| state.retained.is_some()) {
                        delete_button(ui, cx, &place, outbox);
                    }
                    ui.add(Label::new(theme::bold(visible(&place.1))).truncate());
                });
                ScrollArea::vertical()
                    .id_salt(&place)
                    .auto_shrink(false)
                    .min_scrolled_height(0.0)
                    .show(ui, |ui| {
                        if let Some(state) = state {
                            self.show_payload(ui, cx, folder, &place, &state.last.payload);
                        }
                        controls::remark(ui, way);
                    });
            });
    }

    /// Shows the payload at a place. With a `folder`, a click on a value offers to put it on a display.
    fn show_payload(
        &mut self,
        ui: &mut Ui,
        cx: &ViewContext,
        folder: Option<&Folder>,
        place: &Place,
        beginning: &Bytes,
    ) {
        self.payload.update(beginning, || whole_payload(cx, place, beginning));
        let new_tile = &mut self.new_tile;
        let menu = folder.map(|folder| {
            move |value: &egui::Response, key: Option<&str>| {
                let items = |ui: &mut Ui| to_tile::menu(ui, cx, folder, place, key);
                if let Some(Some(tile)) = button::menu(value, to_tile::MENU_WIDTH, items) {
                    *new_tile = Some(tile);
                }
            }
        });
        ui.scope(|ui| self.payload.show(ui, menu));
    }

    /// Shows the rows, and the queues below them. Returns the place that was clicked.
    fn show_table(&mut self, ui: &mut Ui, cx: &ViewContext, rows: &[Row]) -> Option<Place> {
        let columns = Columns::new(cx, ui.available_width());
        ui.spacing_mut().item_spacing.y = 0.0;
        let height = if columns.is_stacked { 0.0 } else { LINE };
        let (_, header) = ui.allocate_space(vec2(ui.available_width(), height));
        self.heights.resize(rows.len(), 2.0 * LINE);
        let mut clicked = None;
        let area = ScrollArea::both()
            .id_salt("topics")
            .auto_shrink([false, false])
            .min_scrolled_height(0.0);
        let output = area.show(ui, |ui| {
            let corner = ui.cursor().min;
            let view = ui.clip_rect();
            let mut top = corner.y;
            for (index, row) in rows.iter().enumerate() {
                if top + self.heights[index] > view.top() && top < view.bottom() {
                    let line = Rect::from_min_size(
                        pos2(header.left(), top),
                        vec2(header.width(), theme::sizes(ui).target),
                    );
                    ui.painter().hline(
                        line.x_range(),
                        top,
                        Stroke::new(1.0, theme::palette(ui).edge),
                    );
                    self.heights[index] = self.show_name(ui, row, line, columns.name_width);
                    if let Row::Topic { topic, .. } = row {
                        let above =
                            if columns.name_width > 0.0 { 0.0 } else { self.heights[index] };
                        let at = pos2(corner.x, top + above);
                        let (height, place) = self.show_cells(ui, cx, &columns, topic, at);
                        self.heights[index] = self.heights[index].max(above + height);
                        clicked = clicked.take().or(place);
                    }
                }
                top += self.heights[index];
            }
            ui.allocate_space(vec2(columns.width(), top - corner.y));
            if rows.is_empty() {
                ui.weak(if self.topic_count == 0 {
                    "No messages yet."
                } else {
                    "No topic matches."
                });
            }
            ui.set_max_width(header.width());
            show_queues(ui, cx, &columns);
            corner.x
        });
        if !columns.is_stacked {
            show_header(ui, &columns, header, output.inner);
        }
        clicked
    }

    /// Shows the name of a topic, or a branch that opens and closes. Returns its height.
    fn show_name(&mut self, ui: &Ui, row: &Row, line: Rect, name_width: f32) -> f32 {
        let palette = theme::palette(ui);
        let (Row::Branch { depth, .. } | Row::Topic { depth, .. }) = row;
        let indent = 4.0 + INDENT * f32::from(*depth);
        let (text, indent, width, colour) = match row {
            Row::Topic { topic, .. } => (
                topic.to_string(),
                indent,
                if name_width > 0.0 { name_width } else { line.width() },
                palette.text,
            ),
            Row::Branch { path, topics, differing, is_open, .. } => {
                let response = ui.interact(line, ui.scope_id().with(path), Sense::click());
                response.widget_info(|| WidgetInfo::selected(Role::Button, true, *is_open, path));
                if response.clicked() {
                    self.choice.open.insert(path.clone(), !is_open);
                }
                symbol::fold(
                    ui.painter(),
                    pos2(line.left() + indent + 4.0, line.center().y),
                    *is_open,
                    palette.accent,
                );
                let (more, colour) = if *differing > 0 {
                    (format!(", {differing} different"), palette.warn)
                } else {
                    (String::new(), palette.weak)
                };
                (format!("{path}  {topics} topics{more}"), indent + INDENT, line.width(), colour)
            }
        };
        let font = if matches!(row, Row::Topic { .. }) {
            theme::sizes(ui).bold_font()
        } else {
            theme::sizes(ui).font()
        };
        let galley = ui.painter().layout(text, font, colour, width - indent - INDENT);
        let least = if matches!(row, Row::Branch { .. }) { line.height() } else { 0.0 };
        let height = (galley.size().y + 8.0).max(least);
        ui.painter().galley(
            line.min + vec2(indent, (height - galley.size().y) / 2.0),
            galley,
            colour,
        );
        height
    }

    /// Shows a topic at each broker. Returns the height, and the place that was clicked.
    fn show_cells(
        &self,
        ui: &Ui,
        cx: &ViewContext,
        columns: &Columns<'_>,
        topic: &Topic,
        at: egui::Pos2,
    ) -> (f32, Option<Place>) {
        let cells = columns.visible(at.x, ui.clip_rect()).map(|(host, broker, x)| {
            let place = (host.name.clone(), topic.clone());
            let title = columns.is_stacked.then_some(host.title.as_str());
            (Cell::new(ui, cx, &self.tree, broker, &place, title, columns.cell_width), place, x)
        });
        let cells: Vec<_> = cells.filter(|(cell, ..)| !cell.text.text().is_empty()).collect();
        let least = theme::sizes(ui).target;
        let highest = cells.iter().map(|(cell, ..)| cell.height()).fold(least, f32::max);
        let mut clicked = None;
        let mut bottom = at.y;
        for (cell, place, x) in cells {
            let (top, height) = if columns.is_stacked {
                (bottom, cell.height().max(least))
            } else {
                (at.y, highest)
            };
            let rect = Rect::from_min_size(pos2(x, top), vec2(columns.cell_width, height));
            bottom = rect.bottom();
            let response = ui.interact(rect, ui.scope_id().with(&place), Sense::click());
            response.widget_info(|| {
                WidgetInfo::labeled(
                    Role::Button,
                    true,
                    format!(
                        "{topic} at {}: {}",
                        names::board(&cx.system, place.0.as_str()),
                        cell.text.text()
                    ),
                )
            });
            cell.paint(ui, rect);
            if response.hovered()
                || self.selected.as_ref().is_some_and(|(selected, _)| *selected == place)
            {
                ui.painter().rect_stroke(
                    rect,
                    4.0,
                    Stroke::new(1.5, theme::palette(ui).accent),
                    StrokeKind::Inside,
                );
            }
            let Some(state) = cell::state(cx, &place) else { continue };
            let hint = format!(
                "{}\nClick to see all of it and its way, or to show it on a display.",
                ladder::payload(&state.last.payload)
            );
            if response.on_hover_text(hint).clicked() {
                clicked = Some(place);
            }
        }
        (bottom - at.y, clicked)
    }
}

fn show_header(ui: &Ui, columns: &Columns<'_>, rect: Rect, left: f32) {
    let painter = ui.painter_at(rect);
    let palette = theme::palette(ui);
    for (host, broker, x) in columns.visible(left, rect) {
        let (state, colour) = match broker.role {
            _ if !broker.run.is_alive() => (": not running", palette.bad),
            _ if !broker.reports_status => (": as seen in packets", palette.text),
            Some(twinboard_messaging::broker::status::Role::Standby { .. }) => {
                (": standby", palette.text)
            }
            _ => ("'s broker", palette.text),
        };
        let texts = [format!("{}{state}", host.title), host.title.clone()];
        let title =
            text::longest(&painter, &texts, theme::sizes(ui).bold_font(), columns.cell_width - 8.0);
        painter.galley(pos2(x + 4.0, rect.top()), title, colour);
    }
}

/// Lists what waits in each session.
fn show_queues(ui: &mut Ui, snapshot: &Snapshot, columns: &Columns<'_>) {
    for (host, broker) in &columns.brokers {
        for session in pending::sessions(broker) {
            let BusySession { client, total, first, .. } = session;
            let title = format!(
                "{}: {} for {}",
                host.title,
                session.pending(),
                names::client(&snapshot.system, client)
            );
            egui::CollapsingHeader::new(title).id_salt((&host.name, client)).show(ui, |ui| {
                let more =
                    (total > first.len()).then(|| format!("and {} more", total - first.len()));
                for line in first.iter().map(ToString::to_string).chain(more) {
                    ui.add(Label::new(RichText::new(line).small()).wrap());
                }
            });
        }
    }
}

/// Shows the button that deletes a retained message, by letting a client publish an empty one.
fn delete_button(ui: &mut Ui, snapshot: &Snapshot, (host, topic): &Place, outbox: &Outbox) {
    let publisher = snapshot.publisher_at(host);
    let hint = match publisher {
        Some(_) => "Publish an empty retained message on this topic",
        None => "No built-in program is connected to this broker, so none can publish the deletion",
    };
    let button = Button::new("Delete").icon(Icon::Trash2).of(topic.as_str()).hint(hint);
    let button = button.enabled(publisher.is_some()).show(ui);
    if button.clicked()
        && let Some(program) = publisher
    {
        let message = Message::new(topic.clone(), Bytes::new(), QoS::ExactlyOnce, true);
        outbox.send(Command::Message { program: program.name.clone(), message });
    }
}

/// All bytes of the last message at a place, of which the table of topics has only the `beginning`.
fn whole_payload(cx: &ViewContext, (board, topic): &Place, beginning: &Bytes) -> Option<Bytes> {
    if beginning.len() < MAX_PAYLOAD {
        return Some(beginning.clone());
    }
    let key = cx.lab.journeys.last_on(&Endpoint::Board(board.clone()), topic);
    let last = key.and_then(|key| cx.lab.journeys.get(key)).map(|journey| journey.payload);
    let brokers = cx.brokers().filter(|(host, _)| host.name == *board);
    let retained = brokers
        .flat_map(|(_, broker)| broker.retained.iter())
        .filter(|message| message.topic == *topic);
    last.into_iter()
        .chain(retained.map(|message| message.payload.clone()))
        .find(|payload| payload.starts_with(beginning))
}

/// The packets by which the last message on a topic has come to its broker.
fn way(cx: &ViewContext, (board, topic): &Place) -> Vec<PacketEvent> {
    let broker = Endpoint::Board(board.clone());
    let journey =
        cx.lab.journeys.last_on(&broker, topic).and_then(|key| cx.follower().journey(key));
    let packets = journey.as_ref().and_then(|journey| {
        let visit =
            journey.visits.iter().rfind(|visit| visit.broker == broker && visit.topic == *topic)?;
        Some(journey.packets_to(&journey.hops[visit.hop?]))
    });
    packets.unwrap_or_default()
}
