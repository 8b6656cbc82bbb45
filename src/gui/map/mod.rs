//! Draws the map of the system in the Lab, the main window.
//!
//! A board is one computer. Its nodes (a broker, programs, a balancer) are cards inside the board's
//! card. A cable is the network path of a bridge or a client, and a callout is a speech bubble
//! beside a card. A click selects a part, whose state and settings the inspector then shows. In
//! each frame, the Lab calls `Map::arrange` and then `Map::show`:
//!
//! ```text
//! Snapshot ---> Cards (board, node, cable) ---> cells (grid) ---> Places (layout) ---> lines and labels (wires)
//!          ---> packets on their way (traffic) ---> along the Routes
//! ```
//!
//! The map owns the selection and the layout. A lesson (a guided exercise) plays scenes on it: each
//! is one step of a message, with a caption.
//!
//! Many texts here are lists "in ever fewer words": the same statement from its longest form to its shortest. A card paints
//! the first form that fits.

mod board;
mod cable;
mod callout;
mod canvas;
mod client;
mod cluster;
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

use egui::{Pos2, Rect, Response, ScrollArea, Sense, Stroke, StrokeKind, Ui, vec2};

pub(crate) use self::board::shown_hosts;
use self::board::{BoardCard, Sources};
use self::cable::CableCard;
pub(crate) use self::callout::Callout;
use self::canvas::Canvas;
use self::cluster::network;
pub(crate) use self::grid::Grid;
use self::grid::Structure;
use self::held::Held;
pub(crate) use self::layout::Room;
use self::layout::{Conditions, Layout, Places};
use self::link::Condition;
use self::new_bridge::NewBridge;
pub(crate) use self::picture::Picture;
use self::routes::Routes;
use self::traffic::Traffic;
use self::wires::Wire;
use super::context::outbox::Outbox;
use super::context::truth::Accuracies;
use super::parts;
use super::style::theme;
use super::style::tokens::{radius, space};
use super::widgets::button::Button;
use super::widgets::rule_switch::Switch;
use crate::cable::CableCommand;
use crate::gui::context::view::ViewContext;
use crate::run::story::{Place, Scene, Tone};
use crate::system::Command;
use crate::system::run_control::RunControl;
use crate::system::{CableName, HostName, NodeName};
use crate::trace::{Entry, PacketEvent};
use crate::verdict::ledger::SessionKey;
use crate::world::Snapshot;
use crate::world::snapshot::{CableState, HostView};
use std::time::Duration;

/// With more boards than this, a cable is shown as a wire with a label, and not as a card.
const FEW_BOARDS: usize = 2;
/// With more boards than this, each board is only a tile.
const MANY_BOARDS: usize = 8;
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
    /// Switches slow motion on or off for a cable.
    SlowMotion(CableName, bool),
    /// Ends the connections of a cable once.
    Reconnect(CableName),
    /// Lets a held packet stand still in slow motion.
    Choose(Box<PacketEvent>),
    /// Lets all packets in slow motion go on by themselves.
    PlaySlowly,
    /// Lets a packet pass that a cable holds.
    Release(Box<PacketEvent>),
    /// Discards a packet that a cable holds.
    Drop(Box<PacketEvent>),
    /// Replays the first rounds of a message in a loop of bridges.
    ReplayLoop,
    /// Pauses a replay at this packet. `None` resumes the replay.
    StopReplay(Option<Box<PacketEvent>>),
    /// Takes a simulated run back to a packet, and drops it.
    DropEarlier(Box<PacketEvent>),
    /// Hides the callout about what began at this time.
    Close(Duration),
}

/// What the map remembers between frames.
#[derive(Debug, Default)]
pub(crate) struct Map {
    pub selected: Option<Selection>,
    /// Whether the user has clicked a part since this was last set to false.
    pub was_clicked: bool,
    layout: Layout,
    /// How many boards the last frame showed.
    shown_boards: usize,
    /// Whether the arrows of the bridges are hidden, because a lesson asks for them.
    pub hides_arrows: bool,
    traffic: Traffic,
    /// The scenes that a lesson shows in place of the packets, each with its progress from 0 to 1.
    /// The progress is `None` for a result, in which nothing moves.
    pub scenes: Vec<(Scene, Option<f32>)>,
    /// The scenes of a result whose callouts had too little room. The lesson's page shows them.
    pub unplaced_scenes: Vec<Scene>,
    /// The callouts that explain the effects of the last click.
    pub callouts: Vec<Callout>,
    /// The first callout for which the map had no room. The line at the bottom shows it instead.
    pub unplaced: Option<Callout>,
    /// The id of a part that is scrolled into view in the next frame.
    pub scrolls_to: Option<String>,
    /// The place of the scene that played in the last frame.
    scene_place: Option<Place>,
    held: Held,
    /// Whether the map is part of a lesson. It then has no buttons to restart parts.
    pub is_of_lesson: bool,
    /// Whether the user can add bridges.
    pub can_build: bool,
    pub new_bridge: NewBridge,
}

/// All that is on the map.
#[derive(Debug)]
struct Cards {
    boards: Vec<BoardCard>,
    cables: Vec<CableCard>,
    /// One for each board on a network.
    taps: Vec<network::Tap>,
    structure: Structure,
    style: Style,
}

/// How the cables are shown, which depends on the number of boards.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Style {
    /// As open cards, with their rules.
    Open,
    /// As lines with a label.
    Wires,
    /// As one network, if all boards are nodes of a cluster. Only a link with a fault has a wire.
    Network,
    /// As marks in the tiles of the boards.
    Tiles,
}

impl Style {
    fn of(snapshot: &Snapshot, hosts: &[&HostView]) -> Self {
        let is_node = |host: &&HostView| parts::cluster::is_node(&snapshot.system, &host.name);
        match hosts.len() {
            1..=MANY_BOARDS if hosts.iter().all(is_node) => Self::Network,
            ..=FEW_BOARDS => Self::Open,
            count if count <= MANY_BOARDS => Self::Wires,
            _ => Self::Tiles,
        }
    }

    fn has_wires(self) -> bool {
        matches!(self, Self::Wires | Self::Network)
    }
}

/// Whether the map shows each cable as a card, with its rules and buttons.
pub(crate) fn has_open_cards(snapshot: &Snapshot) -> bool {
    Style::of(snapshot, &shown_hosts(snapshot)) == Style::Open
}

impl Cards {
    fn new(
        cx: &ViewContext,
        traffic: &Traffic,
        accuracies: Option<&Accuracies>,
        can_edit: bool,
    ) -> Self {
        let hosts = shown_hosts(cx);
        let style = Style::of(cx, &hosts);
        let are_tiles = style == Style::Tiles;
        let cut = cx.cables.iter().filter(|cable| cable.state != CableState::Whole);
        let sources = Sources {
            cx,
            traffic,
            accuracies,
            can_edit,
            cut: cut.map(|cable| cable.name.as_str()).collect(),
            are_tiles,
            folds_sensors: style.has_wires() && parts::has_any(&cx.system),
            forwarding: match style {
                Style::Network => parts::cluster::last_forwarding(cx),
                Style::Open | Style::Wires | Style::Tiles => None,
            },
        };
        let boards: Vec<_> = hosts.iter().map(|host| BoardCard::new(&sources, host)).collect();
        let cables = cable::cables(&sources, &hosts);
        let structure = Structure {
            boards: boards.iter().map(|board| (board.id.to_string(), board.kind)).collect(),
            links: if are_tiles { Vec::new() } else { cable::possible_links(cx, &hosts, &cables) },
        };
        let taps = if style == Style::Network {
            hosts.iter().map(|host| network::Tap::new(&sources, host)).collect()
        } else {
            Vec::new()
        };
        Self { boards, cables, taps, structure, style }
    }

    /// Lets the boards grow into the free room of the `map`, for the cards of their guests.
    fn seat_guests(&mut self, places: &mut Places, wires: &[Wire], map: Rect) {
        let above = if self.style == Style::Network { network::HEIGHT } else { 0.0 };
        let legs = wires.iter().flat_map(|wire| wire.line.windows(2).map(Rect::from_points));
        let cards = places.cards().map(|card| card.with_min_y(card.top() - above));
        let obstacles: Vec<_> =
            cards.chain(legs).chain([Rect::everything_below(map.bottom())]).collect();
        for (board, rect) in self.boards.iter_mut().zip(&mut places.boards) {
            board.seat_guests(rect, places.look, obstacles.iter().copied());
        }
    }

    /// Whether a cable has no wire of its own. The line of a node that is down stands for all its links.
    fn is_on_network(&self, cable: &CableCard) -> bool {
        self.style == Style::Network
            && cable.opposite.is_some()
            && (!cable.label.is_special || cable.condition == Condition::Down)
    }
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
        self.layout.custom.take_if(|grid| grid.system != cx.system.name);
        self.traffic.update(ui, cx, &self.held.slow_cables());
        // While a scene plays, messages are still on their way, so no sensor is marked as wrong.
        let is_playing = self.scenes.iter().any(|(_, done)| done.is_some());
        let accuracies = if is_playing { None } else { Some(cx.accuracies()) };
        let cards = Cards::new(cx, &self.traffic, accuracies, self.can_build);
        // The room for the buttons that start and stop the nodes of a cluster.
        let buttons = cluster::room(ui, cx, room.width);
        room.width -= buttons.x;
        let reserved_height = buttons.y + if self.is_of_lesson { LABEL_ROOM } else { 0.0 };
        room.heights.min -= reserved_height;
        room.heights.max -= reserved_height;
        let conditions = Conditions {
            room,
            sizes: theme::sizes(ui),
            can_grow: self.can_build,
            needs_programs: self.is_of_lesson,
        };
        let places = self.layout.update(&cards, conditions);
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
                if self.is_of_lesson { ((view.y - height) / 2.0).max(0.0).floor() } else { 0.0 };
            let corner = all.min + vec2(buttons.x, above);
            let mut places = places.at(corner);
            let wires = match cards.style {
                Style::Wires | Style::Network => {
                    wires::lay(ui.painter(), &cards, &mut places, (corner.x..=all.right()).into())
                }
                Style::Open | Style::Tiles => Vec::new(),
            };
            cards.seat_guests(&mut places, &wires, all);
            let routes = routes::routes(&cards, &places, &wires);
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
                has_buttons: !self.is_of_lesson,
                clicked: None,
                request: None,
                slow: self.held.slow_cables(),
                taken: Vec::new(),
                followed: None,
            };
            network::show(&canvas, &cards.taps, &places);
            self.show_lines(&canvas, &cards, &routes, way);
            let packet = self.show_cards(&mut canvas, &cards, &places, &wires, &routes, corner);
            self.show_callouts(&mut canvas, &cards, &places, packet.as_ref());
            self.new_bridge.finish(&mut canvas, &cards.boards, &places.boards);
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
        let ids = match self.scrolls_to.take() {
            Some(id) => vec![id],
            None => self.new_scene_parts(snapshot),
        };
        let wanted = ids.iter().filter_map(|id| callout::find(cards, places, id));
        if let Some(place) = wanted.reduce(Rect::union) {
            ui.scroll_to_rect(place.expand(space::S), None);
        }
    }

    /// The ids of the parts that a lesson's scene is about, in the first frame of that scene.
    fn new_scene_parts(&mut self, snapshot: &Snapshot) -> Vec<String> {
        let playing = self.scenes.iter().find(|(_, done)| done.is_some());
        let place = playing.map(|(scene, _)| scene.caption.place.clone());
        let is_new = std::mem::replace(&mut self.scene_place, place.clone()) != place;
        if !is_new {
            return Vec::new();
        }
        match place {
            Some(Place::Way(name, ..)) => {
                let cable = snapshot.cables.iter().filter(|cable| cable.name == name);
                let ends = cable.flat_map(|cable| cable.dialer.iter().chain([&cable.target]));
                ends.map(|end| end.name().to_owned()).collect()
            }
            Some(Place::At(id)) => vec![id],
            None => Vec::new(),
        }
    }

    /// Carries out a request about packets and cables. Returns any other one.
    pub(crate) fn carry_out(
        &mut self,
        ui: &Ui,
        request: Request,
        outbox: &Outbox,
    ) -> Option<Request> {
        match request {
            Request::SlowMotion(cable, is_on) => {
                self.held.set_slow_motion(cable, is_on, ui.input(|input| input.time), outbox);
            }
            Request::Reconnect(cable) => {
                outbox.send(Command::Cable { cable, command: CableCommand::Reset });
            }
            Request::Choose(packet) => self.held.choose(&packet),
            Request::PlaySlowly => self.held.play(),
            Request::Release(packet) => held::release(&packet, outbox),
            Request::Drop(packet) => {
                held::drop_next(&packet, outbox);
                held::release(&packet, outbox);
            }
            Request::StopReplay(packet) => self.traffic.stop_at(packet.map(|packet| *packet)),
            Request::DropEarlier(packet) => {
                let before = packet.received_at.saturating_sub(Duration::from_nanos(1));
                outbox.send(Command::RunControl(RunControl::Jump(before)));
                held::drop_next(&packet, outbox);
                outbox.send(Command::RunControl(RunControl::Play));
                self.traffic.stop();
            }
            Request::Switch(..) | Request::ReplayLoop | Request::Close(_) => return Some(request),
        }
        None
    }

    /// Whether the last frame showed no open cards of cables.
    pub(crate) fn has_wires(&self) -> bool {
        self.shown_boards > FEW_BOARDS
    }

    pub(crate) fn is_slow(&self, cable: &CableName) -> bool {
        self.held.slow_cables().contains(cable)
    }

    pub(crate) fn has_slow_motion(&self) -> bool {
        !self.held.slow_cables().is_empty()
    }

    /// The buttons for held packets, which the line at the bottom shows. A lesson has no such line.
    pub(crate) fn packet_buttons(
        &self,
        snapshot: &Snapshot,
    ) -> Vec<(Button<'static>, Option<Request>)> {
        if self.is_of_lesson { Vec::new() } else { self.held.buttons(snapshot) }
    }

    /// Whether sensors show earlier states, because their messages are shown again.
    pub(crate) fn shows_earlier_states(&self) -> bool {
        self.traffic.shows_earlier_states()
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
            if cards.style == Style::Wires && !self.hides_arrows {
                route.paint_arrows(painter, cable.arrows(), stroke.color);
            }
        }
    }

    /// Shows all cards in reading order, which is the order of the Tab key, and the packets on their lines. Returns the callout
    /// of a packet. `corner` is the upper left corner of the map.
    fn show_cards(
        &mut self,
        canvas: &mut Canvas<'_>,
        cards: &Cards,
        places: &Places,
        wires: &[Wire],
        routes: &Routes,
        corner: Pos2,
    ) -> Option<Callout> {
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
                let title = board.show(canvas, *rect, new_bridge);
                if title.dragged() || title.drag_stopped() {
                    dragged = Some((board, title));
                }
            } else {
                let cable = &cards.cables[index - cards.boards.len()];
                let far = cable.to.map_or(rect.min, |to| places.boards[to].min);
                let direction = far - places.boards[cable.from].min;
                cable.show(canvas, *rect, if self.hides_arrows { None } else { Some(direction) });
            }
        }
        if self.is_of_lesson && canvas.cx.run_status.as_ref().is_some_and(|run| !run.playing) {
            // A lesson jumps in time.
            self.traffic.hide_new();
        }
        // Packets pass below the labels.
        let packet = self.traffic.show(canvas, routes).or(self.held.show(canvas, routes));
        let moving: Vec<_> = self.scenes.iter().map(|scene| canvas.scene(scene, routes)).collect();
        for ((cable, wire), place) in cards.cables.iter().zip(wires).zip(&places.cables) {
            cable.show_label(canvas, *place, &wire.text);
        }
        network::show_labels(canvas, &cards.taps, places);
        let unplaced_before = std::mem::take(&mut self.unplaced_scenes).len();
        for (callout, (scene, done)) in moving.into_iter().zip(&self.scenes) {
            if !canvas.scene_callout(callout, cards, places) && done.is_none() {
                self.unplaced_scenes.push(scene.clone());
            }
        }
        if self.unplaced_scenes.len() != unplaced_before {
            // The lesson's page was painted before the map. If it grew a frame later, its buttons would move.
            canvas.ui.ctx().request_discard("the lesson's page has other sentences");
            canvas.ui.ctx().request_repaint();
        }
        if let Some((board, title)) = dragged {
            self.drag(canvas, board, &title, corner);
        }
        packet
    }

    /// Marks the place to which the user drags a board, and moves the board there in the end.
    fn drag(&mut self, canvas: &Canvas<'_>, board: &BoardCard, title: &Response, corner: Pos2) {
        let pointer = title.interact_pointer_pos().map(|pointer| pointer - corner.to_vec2());
        let Some((grid, place)) = pointer.and_then(|at| self.layout.dropped(board.id.as_str(), at))
        else {
            return;
        };
        let stroke = Stroke::new(2.0, canvas.palette.accent);
        let place = place.translate(corner.to_vec2());
        canvas.ui.painter().rect_stroke(place, radius::L, stroke, StrokeKind::Outside);
        canvas.ui.ctx().set_cursor_icon(egui::CursorIcon::Grabbing);
        if title.drag_stopped() {
            self.rearrange(Some(Grid { system: canvas.cx.system.name.clone(), ..grid }));
            canvas.ui.ctx().request_repaint();
        }
    }

    /// Shows the callout of a packet, and then those about the last click.
    fn show_callouts(
        &mut self,
        canvas: &mut Canvas<'_>,
        cards: &Cards,
        places: &Places,
        packet: Option<&Callout>,
    ) {
        let goes_with_packet = |callout: &&Callout| {
            packet.is_none_or(|packet| {
                packet.place != callout.place && callout.tone != Tone::Delivered
            })
        };
        let before = self.unplaced.take().map(|callout| callout.title);
        for callout in packet.into_iter().chain(self.callouts.iter().filter(goes_with_packet)) {
            if !canvas.callout(callout, cards, places) && self.unplaced.is_none() {
                self.unplaced = Some(callout.clone());
            }
        }
        if before.as_ref() != self.unplaced.as_ref().map(|callout| &callout.title) {
            // The line at the bottom was painted before the map.
            canvas.ui.ctx().request_repaint();
        }
    }

    /// Where the user has put the boards, if anywhere.
    pub(crate) fn custom_grid(&self) -> Option<&Grid> {
        self.layout.custom.as_ref()
    }

    /// Arranges the map anew: with this grid, or automatically.
    pub(crate) fn rearrange(&mut self, custom: Option<Grid>) {
        self.layout.custom = custom;
        self.layout.forget();
    }

    /// Whether [`Self::replay`] has something to show.
    pub(crate) fn can_replay(cx: &ViewContext, start: Option<&Entry>) -> bool {
        start.is_some() || cx.last_action().is_some() || !cx.lab.loop_cuts.is_empty()
    }

    /// Shows again, slowly, the first rounds of a loop that was cut, or what came back after `start`, or else the packets
    /// of the last click or message.
    pub(crate) fn replay(&mut self, ui: &Ui, cx: &ViewContext, start: Option<&Entry>) {
        if !self.traffic.show_loop(ui, cx)
            && !start.is_some_and(|start| self.traffic.show_restore(ui, cx, start))
            && let Some(first) = cx.last_action()
        {
            self.traffic.show_from(ui, cx, first);
        }
    }

    /// Lights up the hops of a message.
    pub(crate) fn show_hops(&mut self, ui: &Ui, hops: &[PacketEvent]) {
        self.traffic.show_hops(ui, hops);
    }
}
