//! The card of a board on the map: its title and its buttons, with the cards of its nodes inside.
//!
//! A board is one computer of the system, and its nodes are the broker, the programs and the
//! balancers that run on it. The card is built from a snapshot in each frame, measured by `layout`,
//! and then painted. In a system of many boards it shrinks to a tile: a title and one line.
//!
//! A `Look` is the scale and the amount of detail of all cards. Outside clients, which the user
//! connects to a broker's port, get the last cards of its board. Wires are the lines between boards
//! on a map with more than two.

use std::collections::BTreeSet;

use egui::{Rect, Response, Sense, vec2};
use lucide_icons::Icon;

use super::canvas::{Canvas, take_top};
use super::grid::Kind;
use super::look::{Detail, Look};
use super::new_bridge::NewBridge;
use super::node::NodeCard;
use super::traffic::Traffic;
use super::{Selection, client};
use crate::gui::context::truth::{self, Accuracies, Accuracy, USUAL_DELAY};
use crate::gui::context::view::ViewContext;
use crate::gui::parts::cluster::Forwarding;
use crate::gui::style::tokens::space;
use crate::gui::texts::event_text::{self, Level};
use crate::gui::widgets::button::Button;
use crate::gui::widgets::controls;
use crate::system::{Command, HostName};
use crate::world::Snapshot;
use crate::world::snapshot::HostView;

/// What the map shows of one board in this frame.
#[derive(Debug)]
pub(super) struct BoardCard {
    pub id: HostName,
    pub title: String,
    power: bool,
    /// Whether its broker runs elsewhere, so that the Lab cannot switch it off.
    is_remote: bool,
    pub kind: Kind,
    pub nodes: Vec<NodeCard>,
    /// How many of the last cards are clients from outside for which the map does not rearrange itself.
    overhanging_cards: usize,
}

/// The inputs from which all cards of one frame are built.
pub(super) struct Sources<'a> {
    pub cx: &'a ViewContext,
    pub traffic: &'a Traffic,
    /// Whether each program shows the true states of sensors. `None` if that is not to be marked.
    pub accuracies: Option<&'a Accuracies>,
    /// The ids of the cables that let nothing pass.
    pub cut: BTreeSet<&'a str>,
    /// Whether the user can change the rules of bridges.
    pub can_edit: bool,
    /// Whether the boards are only tiles, which need no details.
    pub are_tiles: bool,
    /// Whether the cables are wires. A new card must then not change the layout, because every board would move.
    pub has_wires: bool,
    /// Whether the sensors may be reduced to a remark, because the system is about something else.
    pub folds_sensors: bool,
    /// Where the last message in a cluster has gone.
    pub forwarding: Option<Forwarding>,
}

impl BoardCard {
    /// The number of cards for which the layout makes room.
    pub(super) fn node_count(&self) -> usize {
        self.nodes.len() - self.overhanging_cards
    }

    pub(super) fn new(sources: &Sources<'_>, host: &HostView) -> Self {
        let mut nodes: Vec<_> = host
            .nodes
            .iter()
            .filter(|node| !client::has_left(sources.cx, node))
            .map(|node| NodeCard::new(sources, host, node))
            .collect();
        if !sources.are_tiles
            && let Some(listener) = NodeCard::of_http(sources.cx, host)
        {
            nodes.insert(1, listener);
        }
        let clients =
            if sources.are_tiles { Vec::new() } else { client::outside_cards(sources.cx, host) };
        if sources.has_wires
            && !clients.is_empty()
            && let Some(broker) = nodes.first_mut()
            && let Some(port) = broker.remarks.last()
        {
            // Their cards may be out of view.
            broker.remarks.insert(0, format!("{port}, with outside clients"));
        }
        Self {
            id: host.name.clone(),
            title: host.title.clone(),
            power: host.power,
            is_remote: sources.cx.system.remote_address(host.name.as_str()).is_some(),
            kind: match (host.broker(), host.balancers().next()) {
                (Some(_), _) => Kind::Broker,
                (None, Some(_)) => Kind::Balancer,
                (None, None) => Kind::Clients,
            },
            overhanging_cards: if sources.has_wires { clients.len() } else { 0 },
            nodes: nodes.into_iter().chain(clients).collect(),
        }
    }

    pub(super) fn has_node(&self, id: &str) -> bool {
        self.nodes.iter().any(|node| node.id.as_str() == id)
    }

    pub(super) fn has_sensors(&self) -> bool {
        self.nodes.iter().any(|node| !node.sensors.is_empty())
    }

    pub(super) fn height(&self, look: Look, width: f32) -> f32 {
        if look.detail == Detail::Tile {
            return look.sizes.target + look.sizes.line() + space::M;
        }
        let rect = Rect::from_min_size(egui::Pos2::ZERO, vec2(width, 0.0));
        let bottom = self.nodes(rect, look).last().map_or(look.head(), |(_, last)| last.bottom());
        bottom + look.padding()
    }

    /// The part of its height that the map does not make room for: it scrolls instead.
    pub(super) fn overhang(&self, look: Look, width: f32) -> f32 {
        let cards = &self.nodes[self.node_count()..];
        let width = width - 2.0 * look.padding();
        cards.iter().map(|card| card.height(look, width) + look.gap()).sum()
    }

    /// The nodes that are shown and their places, if the board is at `rect`.
    pub(super) fn nodes(&self, rect: Rect, look: Look) -> impl Iterator<Item = (&NodeCard, Rect)> {
        let mut room = rect.shrink2(vec2(look.padding(), 0.0)).with_min_y(rect.top() + look.head());
        let shown: &[NodeCard] = if look.detail == Detail::Tile { &[] } else { &self.nodes };
        shown.iter().map(move |node| {
            let height = node.height(look, room.width());
            let place = take_top(&mut room, height);
            room.min.y += look.gap();
            (node, place)
        })
    }

    /// Shows the board in `rect`. `new_bridge` is there if bridges can be added. Returns the response of its title, by
    /// which it is dragged.
    pub(super) fn show(
        &self,
        canvas: &mut Canvas<'_>,
        rect: Rect,
        new_bridge: Option<&mut NewBridge>,
    ) -> Response {
        let Canvas { look, palette, .. } = *canvas;
        let part = Selection::Host(self.id.clone());
        let is_tile = look.detail == Detail::Tile;
        let head = if is_tile { rect } else { rect.with_max_y(rect.top() + look.head()) };
        let state = if self.power { "has power" } else { "no power" };
        // A finger that drags scrolls the map.
        let sense =
            if is_tile || look.sizes.is_touch() { Sense::click() } else { Sense::click_and_drag() };
        let response = canvas.select(&part, head, sense, &self.title, state);
        if is_tile && !canvas.ui.is_rect_visible(rect) {
            return response;
        }
        canvas.card(&part, rect, palette.board, response.hovered());
        let colour = if self.power { palette.text } else { palette.weak };
        let mut room = head.with_min_x(head.left() + space::M).with_max_x(head.right() - space::XS);
        if is_tile {
            room.min.y += space::XS;
            let title = take_top(&mut room, look.sizes.target);
            canvas.text(
                title.with_max_x(title.right() - rect.width() / 3.0),
                &[&self.title],
                look.sizes.bold_font(),
                colour,
            );
            self.show_tile_line(canvas, take_top(&mut room, look.sizes.line()));
            return response;
        }
        let (power, beside) =
            canvas.square_at_right(room.with_max_x(head.right() - look.padding()));
        if canvas.has_buttons {
            room = beside;
        }
        if self.kind == Kind::Broker
            && let Some(new_bridge) = new_bridge
        {
            room.max.x -= new_bridge.button(canvas, self, room);
        }
        if canvas.has_buttons && !self.is_remote {
            self.power_button(canvas, power);
        }
        let font = egui::FontId { size: look.sizes.text + 1.0, ..look.sizes.bold_font() };
        let beside = canvas.text(room, &[&self.title], font, colour);
        if !self.power {
            canvas.remark(beside, &["No power"], palette.weak);
        }
        for (node, place) in self.nodes(rect, look) {
            node.show(canvas, place);
        }
        response
    }

    fn power_button(&self, canvas: &Canvas<'_>, rect: Rect) {
        let button =
            if self.power { Button::quiet("Power off") } else { Button::primary("Power on") };
        let hint = controls::power_hint(self.power);
        let button = button.icon(Icon::Power).with_text(false).of(&self.title).hint(hint);
        let id = canvas.id(&Selection::Host(self.id.clone())).with("power");
        let response = button.sized(canvas.look.button_sizes()).show_at(canvas.ui, id, rect);
        if response.clicked() && !response.double_clicked() {
            canvas.outbox.send(Command::Power { board: self.id.clone(), on: !self.power });
        }
    }

    /// The line of a tile: what is wrong, or else the first values.
    fn show_tile_line(&self, canvas: &Canvas<'_>, room: Rect) {
        let troubled_node = self.nodes.iter().find(|node| node.state.1 != Level::Good);
        let sensors = self.nodes.iter().flat_map(|node| &node.sensors).take(2);
        let values: Vec<_> = sensors.map(|sensor| sensor.state.words()).collect();
        let mut all = self.nodes.iter().flat_map(|node| &node.sensors);
        let shows_wrong_state = all.any(|sensor| matches!(sensor.accuracy, Accuracy::Wrong(_)));
        let id = canvas.id(&Selection::Host(self.id.clone())).with("wrong");
        let shows_wrong_state = truth::lasts(canvas.ui, id, shows_wrong_state, USUAL_DELAY);
        let (words, level) = match troubled_node {
            Some(node) => node.state.clone(),
            None if shows_wrong_state => ("Shows a wrong state".to_owned(), Level::Warn),
            None if values.is_empty() => ("Running".to_owned(), Level::Good),
            None => (values.join(" · "), Level::Good),
        };
        canvas.dot(room.left_center() + vec2(space::XS, 0.0), level);
        let colour = event_text::state_colour(canvas.palette, level);
        canvas.text(
            room.with_min_x(room.left() + space::L),
            &[words],
            canvas.look.sizes.small_font(),
            colour,
        );
    }
}

/// The boards on the map: all except spare ones without power.
pub(crate) fn shown_hosts(snapshot: &Snapshot) -> Vec<&HostView> {
    let is_spare = |host: &HostView| {
        snapshot
            .system
            .hosts
            .iter()
            .any(|configured| configured.name == host.name && configured.spare)
    };
    snapshot.hosts.iter().filter(|host| host.power || !is_spare(host)).collect()
}
