//! Draws the map of the system in the Lab.
//!
//! Each part of the system is drawn as a box, its *card*. A click selects a part, whose state and
//! settings the inspector then shows. In each frame, the Lab calls `Map::arrange` and then
//! `Map::show`:
//!
//! ```text
//! Snapshot ---> Cards (board, node, cable) ---> cells (grid) ---> Places (layout) ---> lines and labels (wires)
//!          ---> packets on their way (traffic) ---> along the Routes
//! ```
//!
//! The dual board on a wide map has a layout of its own, the `diagram`.
//!
//! Many texts here are lists "in ever fewer words": the same statement from its longest form to its shortest. A card paints
//! the first form that fits.

mod board;
mod cable;
mod callout;
mod canvas;
mod cards;
mod client;
mod cluster;
mod diagram;
mod drag;
mod grid;
mod held;
mod label;
mod layout;
mod line;
mod link;
mod look;
mod new_bridge;
mod node;
mod picture;
mod routes;
mod rule;
mod scene;
#[cfg(test)]
pub(super) mod statements;
mod traffic;
mod wires;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use egui::{Rect, ScrollArea, Sense, Stroke, Ui, vec2};

pub(crate) use self::board::shown_hosts;
pub(crate) use self::callout::Callout;
use self::callout::Callouts;
use self::canvas::Canvas;
use self::cards::{Cards, FEW_BOARDS, Style};
pub(crate) use self::cards::{has_open_cards, has_program_cards};
use self::cluster::network;
use self::drag::Drag;
pub(crate) use self::grid::Grid;
pub(crate) use self::layout::Room;
use self::layout::{Conditions, Layout, Places};
use self::link::Condition;
use self::new_bridge::NewBridge;
pub(crate) use self::picture::Picture;
use self::routes::Routes;
use self::scene::LessonOverlay;
use self::traffic::Traffic;
pub(crate) use self::traffic::can_replay;
use twinboard_configuration::conf::node_switch::NodeSwitch;
use twinboard_configuration::system::Command;
use twinboard_configuration::system::run_control::RunControl;
use twinboard_configuration::system::{CableName, HostName, NodeName, System};
use twinboard_execution::trace::PacketEvent;
use twinboard_execution::verdict::account::Account;
use twinboard_execution::verdict::ledger::SessionKey;
use twinboard_execution::world::Snapshot;
use twinboard_messaging::cable::fault::{CutBefore, Hold};
use twinboard_messaging::cable::{CableCommand, Fault, PacketSelector};
use twinboard_messaging::mqtt::Packet;

use self::wires::Wire;
use super::context::outbox::Outbox;
use super::style::theme;
use super::style::tokens::space;
use super::widgets::rule_switch::Switch;
use crate::gui::context::view::ViewContext;

/// The room below the cards of a lesson, in which a label always has a place; in points.
const LABEL_ROOM: f32 = 56.0;

/// A part of the system that can be selected.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(crate) enum Selection {
    Host(HostName),
    Node(NodeName),
    /// A bridge has the name of its cable.
    Cable(CableName),
    /// A client from outside the system.
    Client(SessionKey),
    /// The HTTP listener of a board.
    Http(HostName),
}

impl Selection {
    pub(crate) fn name(&self) -> &str {
        match self {
            Self::Host(name) | Self::Http(name) => name.as_str(),
            Self::Node(name) => name.as_str(),
            Self::Cable(name) => name.as_str(),
            Self::Client(session) => session.client.as_str(),
        }
    }
}

/// What the buttons of cards and callouts ask for.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Request {
    /// Changes the rule with this index.
    Switch(CableName, usize, Switch),
    SwitchNode(NodeName, NodeSwitch),
    /// Switches slow motion on or off for a cable.
    SlowMotion(CableName, bool),
    /// Ends the connections of a cable once.
    Reconnect(CableName),
    /// Brings the diagram of slow motion into view.
    ShowHandshake,
    /// Replays the first rounds of a message in a loop of bridges.
    ReplayLoop,
    /// Pauses a replay at this packet. `None` resumes the replay.
    StopReplay(Option<Box<PacketEvent>>),
    /// Takes a simulated run back to a packet, and breaks its connection there.
    BreakEarlier(Box<PacketEvent>),
    /// Hides the callout about what began at this time.
    Close(Duration),
}

/// What the map remembers between frames.
#[derive(Debug, Default)]
pub(crate) struct Map {
    pub selected: Option<Selection>,
    /// Whether the user has clicked a part since this was last set to false.
    pub was_clicked: bool,
    /// The id of a part that is scrolled into view in the next frame.
    pub scrolls_to: Option<String>,
    /// How many boards the last frame showed.
    shown_boards: usize,
    /// Whether the user can add bridges.
    pub can_build: bool,
    /// The system after the last edit, so that a switch need not wait for the world.
    pub edited: Option<Arc<System>>,
    /// What has become of the messages since the user's last result; `None` to count the whole run.
    pub account: Option<Account>,
    /// Whether the programs have windows of their own.
    pub has_windows: bool,
    /// The nodes whose switches had room in the last frame.
    pub with_switches: BTreeSet<NodeName>,
    /// Whether the cards of programs have *Stop*.
    pub has_stop_buttons: bool,
    /// The boards as they were last arranged.
    pub boards_from_left: Vec<HostName>,
    pub new_bridge: NewBridge,
    pub layout: Layout,
    pub traffic: Traffic,
    pub callouts: Callouts,
    /// `None` outside a lesson.
    pub lesson: Option<LessonOverlay>,
}

/// The cards of one frame, with their places.
#[derive(Debug)]
pub(crate) struct Arranged {
    cards: Cards,
    places: Places,
    /// The height that the map needs.
    pub height: f32,
}

impl Map {
    /// Reads the snapshot, and finds the places of the cards in `room`.
    pub(crate) fn arrange(&mut self, ui: &Ui, cx: &ViewContext, mut room: Room) -> Arranged {
        self.layout.forget_grid_unless_for(&cx.system.name);
        self.traffic.update(ui, cx);
        // While a scene plays, messages are still on their way, so no sensor is marked as wrong.
        let is_playing = self.lesson.as_ref().is_some_and(LessonOverlay::is_playing);
        let accuracies = if is_playing { None } else { Some(cx.accuracies()) };
        let abilities = board::Abilities {
            can_edit: self.can_build,
            can_publish: !self.is_of_lesson(),
            sees_settings: self.lesson.as_ref().is_some_and(|lesson| lesson.shows_settings),
        };
        let account = self.account.as_ref().unwrap_or(&cx.lab.account);
        let cards = Cards::new(cx, account, &self.traffic, accuracies, abilities);
        // The room for the buttons that start and stop the nodes of a cluster.
        let buttons = cluster::room(ui, cx, room.width);
        room.width -= buttons.x;
        let reserved_height = buttons.y + if self.is_of_lesson() { LABEL_ROOM } else { 0.0 };
        room.heights.min -= reserved_height;
        room.heights.max -= reserved_height;
        let conditions = Conditions {
            room,
            sizes: theme::sizes(ui),
            can_grow: self.can_build,
            has_windows: self.has_windows,
            is_enlarged: theme::is_enlarged(ui.ctx()),
            needs_programs: self.is_of_lesson(),
        };
        self.has_stop_buttons = node::has_stop_button(conditions.sizes);
        let places = self.layout.update(ui, &cards, conditions);
        let mut boards: Vec<_> = cards.boards.iter().zip(&places.boards).collect();
        boards.sort_by(|(_, one), (_, other)| one.left().total_cmp(&other.left()));
        self.boards_from_left = boards.into_iter().map(|(board, _)| board.id.clone()).collect();
        Arranged { height: places.height + reserved_height, cards, places }
    }

    /// Shows the map in all of `ui`. `way` has the cables that a selected message passed.
    /// Returns what the user has asked for.
    pub(crate) fn show(
        &mut self,
        ui: &mut Ui,
        cx: &ViewContext,
        Arranged { mut cards, places, height }: Arranged,
        way: Option<&BTreeSet<CableName>>,
        outbox: &Outbox,
    ) -> Option<Request> {
        let buttons = cluster::room(ui, cx, ui.available_width());
        let height = height - buttons.y;
        cluster::show(ui, cx, outbox);
        let view = ui.available_size();
        // egui saves the position, and a browser has one storage for all systems.
        let area = ScrollArea::vertical().id_salt(("map", &cx.system.name));
        let area = area.auto_shrink(false).min_scrolled_height(0.0);
        let shown = area.show(ui, |ui| {
            let (id, all) = ui.allocate_space(vec2(view.x, height.max(view.y - 1.0)));
            // A lesson gets no more boards, so it can stand in the middle.
            let above =
                if self.is_of_lesson() { ((view.y - height) / 2.0).max(0.0).floor() } else { 0.0 };
            let corner = all.min + vec2(buttons.x, above);
            let mut places = places.at(corner);
            let wires = if cards.style.has_wires() {
                wires::lay(ui.painter(), &cards, &mut places, (corner.x..=all.right()).into())
            } else {
                Vec::new()
            };
            cards.seat_guests(ui, &mut places, &wires, all);
            let routes = if places.look.is_diagram() {
                diagram::routes(ui, &cards, &places)
            } else {
                routes::routes(&cards, &places, &wires)
            };
            if ui.interact(all.with_min_x(corner.x), id, Sense::CLICK).clicked() {
                self.selected = None;
            }
            self.scroll_to_news(ui, cx, &cards, &places);
            let mut canvas = Canvas {
                ui,
                palette: theme::palette(ui),
                look: places.look,
                cx,
                outbox,
                selected: self.selected.clone(),
                edited: Arc::clone(self.edited.as_ref().unwrap_or(&cx.system)),
                with_switches: BTreeSet::new(),
                has_buttons: !self.is_of_lesson(),
                clicked: None,
                request: None,
                slow: cx
                    .cables
                    .iter()
                    .filter(|cable| cable.is_in_slow_motion())
                    .map(|cable| cable.name.clone())
                    .collect(),
                taken: Vec::new(),
                followed: None,
            };
            network::show(&canvas, &cards.taps, &places);
            self.show_lines(&canvas, &cards, &routes, way);
            let drag = self.show_cards(&mut canvas, &cards, &places, &wires);
            let packet =
                self.show_packets_and_labels(&mut canvas, &cards, &places, &wires, &routes);
            if let Some(drag) = drag {
                drag.show(&canvas, &mut self.layout, corner);
            }
            self.callouts.show(&mut canvas, &cards, &places, packet.as_ref());
            self.new_bridge.finish(&mut canvas, &cards.boards, &places.boards);
            self.with_switches = canvas.with_switches;
            if let Some(program) = &canvas.followed {
                self.traffic.show_way(ui, program);
            }
            if let Some(part) = canvas.clicked {
                self.selected = Some(part);
                self.was_clicked = true;
            }
            canvas.request
        });
        shown.inner
    }

    /// Scrolls to a board that was just added, and to the parts that `scrolls_to` or a new scene names.
    fn scroll_to_news(&mut self, ui: &Ui, snapshot: &Snapshot, cards: &Cards, places: &Places) {
        let boards_before = std::mem::replace(&mut self.shown_boards, cards.boards.len());
        if boards_before > 0
            && let Some(new_board) = places.boards.get(boards_before)
        {
            ui.scroll_to_rect(new_board.expand(space::S), None);
        }
        let ids = match (self.scrolls_to.take(), &mut self.lesson) {
            (Some(id), _) => vec![id],
            (None, Some(lesson)) => lesson.new_scene_parts(snapshot),
            (None, None) => Vec::new(),
        };
        let wanted = ids.iter().filter_map(|id| callout::find(cards, places, id));
        if let Some(place) = wanted.reduce(Rect::union) {
            ui.scroll_to_rect(place.expand(space::S), None);
        }
    }

    /// Carries out a request about packets and cables. Returns any other one.
    pub(crate) fn carry_out(&mut self, request: Request, outbox: &Outbox) -> Option<Request> {
        match request {
            Request::SlowMotion(cable, is_on) => {
                let hold = Fault::both(Hold::SLOW_MOTION);
                let command = if is_on {
                    CableCommand::Set(hold)
                } else {
                    CableCommand::Clear(hold.kind.name().to_owned())
                };
                outbox.send(Command::Cable { cable, command });
            }
            Request::Reconnect(cable) => {
                outbox.send(Command::Cable { cable, command: CableCommand::Reset });
            }
            Request::StopReplay(packet) => self.traffic.stop_at(packet.map(|packet| *packet)),
            Request::BreakEarlier(packet) => {
                let before = packet.received_at.saturating_sub(Duration::from_nanos(1));
                outbox.send(Command::RunControl(RunControl::Jump(before)));
                let selector = PacketSelector {
                    packet: packet.packet().map(Packet::kind),
                    ..PacketSelector::default()
                };
                let command =
                    CableCommand::Set(Fault::one_way(packet.direction, CutBefore(selector)));
                outbox.send(Command::Cable { cable: packet.connection.cable.clone(), command });
                outbox.send(Command::RunControl(RunControl::Play));
                self.traffic.stop();
            }
            Request::Switch(..)
            | Request::SwitchNode(..)
            | Request::ShowHandshake
            | Request::ReplayLoop
            | Request::Close(_) => return Some(request),
        }
        None
    }

    /// Whether the last frame had too many boards to show each cable as a card.
    pub(crate) fn is_too_full_for_cable_cards(&self) -> bool {
        self.shown_boards > FEW_BOARDS
    }

    fn is_of_lesson(&self) -> bool {
        self.lesson.is_some()
    }

    fn hides_arrows(&self) -> bool {
        self.lesson.as_ref().is_some_and(|lesson| lesson.hides_arrows)
    }

    /// Paints the lines of the cables. `way` has those that are lit.
    fn show_lines(
        &self,
        canvas: &Canvas<'_>,
        cards: &Cards,
        routes: &Routes,
        way: Option<&BTreeSet<CableName>>,
    ) {
        let palette = canvas.palette;
        let painter = canvas.ui.painter();
        for route in way.into_iter().flatten().filter_map(|cable| routes.get(cable)) {
            route.paint(painter, Stroke::new(7.0, palette.accent.gamma_multiply(0.4)), false);
        }
        for cable in &cards.cables {
            let Some(route) = routes.get(&cable.id) else { continue };
            if cards.is_on_network(cable) && cable.condition != Condition::InUse {
                continue;
            }
            let (stroke, is_dashed) = cable.condition.stroke(palette);
            route.paint(painter, stroke, is_dashed);
            if cards.style == Style::Wires && !self.hides_arrows() {
                route.paint_arrows(painter, cable.arrows(), stroke.color);
            }
        }
    }

    /// Shows all cards in reading order, which is the order of the Tab key.
    fn show_cards<'a>(
        &mut self,
        canvas: &mut Canvas<'_>,
        cards: &'a Cards,
        places: &Places,
        wires: &[Wire],
    ) -> Option<Drag<'a>> {
        let cable_cards: &[Rect] = if wires.is_empty() { &places.cables } else { &[] };
        // The indexes count the boards first, and then the cables.
        let mut order: Vec<_> = places.boards.iter().chain(cable_cards).enumerate().collect();
        order.sort_by(|(_, one), (_, other)| {
            let key = |rect: &Rect| (places.row_top(rect.top()), rect.left());
            key(one).partial_cmp(&key(other)).unwrap_or(std::cmp::Ordering::Equal)
        });
        let mut dragged = None;
        for (index, rect) in order {
            if let Some(board) = cards.boards.get(index) {
                let new_bridge = if self.can_build { Some(&mut self.new_bridge) } else { None };
                let title = board.show(canvas, *rect, &places.nodes[index], new_bridge);
                if title.dragged() || title.drag_stopped() {
                    dragged = Some(Drag { board, title });
                }
            } else {
                let cable = &cards.cables[index - cards.boards.len()];
                let far = cable.to.map_or(rect.min, |to| places.boards[to].min);
                let direction = far - places.boards[cable.from].min;
                cable.show(canvas, *rect, if self.hides_arrows() { None } else { Some(direction) });
            }
        }
        dragged
    }

    /// Shows the packets and a lesson's scenes, and the labels below which they pass. Returns the
    /// callout of a packet.
    fn show_packets_and_labels(
        &mut self,
        canvas: &mut Canvas<'_>,
        cards: &Cards,
        places: &Places,
        wires: &[Wire],
        routes: &Routes,
    ) -> Option<Callout> {
        if self.is_of_lesson() && canvas.cx.run_status.as_ref().is_some_and(|run| !run.playing) {
            // A lesson jumps in time.
            self.traffic.hide_new();
        }
        let packet = self.traffic.show(canvas, routes);
        held::show(canvas, routes);
        let scene_callouts = self.lesson.as_ref().map(|lesson| lesson.show_packets(canvas, routes));
        for ((cable, wire), place) in cards.cables.iter().zip(wires).zip(&places.cables) {
            cable.show_label(canvas, *place, &wire.text);
        }
        network::show_labels(canvas, &cards.taps, places);
        if let Some((lesson, callouts)) = self.lesson.as_mut().zip(scene_callouts) {
            lesson.show_callouts(canvas, callouts, cards, places);
        }
        packet
    }
}
