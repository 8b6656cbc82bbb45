//! The card of a board: its title and its buttons, with the cards of its nodes inside.
//!
//! *Guests* are the clients that come and go: those from outside, and those of the console. The
//! layout makes no room for them, so that nothing moves. They get cards where there is room, and
//! else one button beside the board's title.

use std::collections::BTreeSet;

use egui::{Align2, Rect, Response, Sense, Ui, vec2};
use lucide_icons::Icon;
use twinboard_configuration::system::{Command, HostName};
use twinboard_execution::verdict::account::Account;
use twinboard_execution::world::Snapshot;
use twinboard_execution::world::snapshot::HostView;
use twinboard_messaging::text::counted;

use super::canvas::{Canvas, take_top};
use super::grid::Kind;
use super::look::{Detail, Look};
use super::new_bridge::NewBridge;
use super::node::NodeCard;
use super::traffic::Traffic;
use super::{Selection, client, diagram};
use crate::gui::context::truth::{self, Accuracies, Accuracy, USUAL_DELAY};
use crate::gui::context::view::ViewContext;
use crate::gui::parts::cluster::Forwarding;
use crate::gui::style::tokens::space;
use crate::gui::texts::event_text::{self, Level};
use crate::gui::widgets::button::Button;
use crate::gui::widgets::controls;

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
    /// The guests that are not among `nodes`.
    guests: Vec<NodeCard>,
}

/// What the user can do on the cards, as far as the controls for it take room.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Abilities {
    /// Whether the user can change the rules of bridges.
    pub can_edit: bool,
    /// Whether the user can let a test publisher publish.
    pub can_publish: bool,
    /// Whether the user can read the values of switches that cannot be changed.
    pub sees_settings: bool,
}

/// The inputs from which all cards of one frame are built.
pub(super) struct Sources<'a> {
    pub cx: &'a ViewContext,
    /// The part of the account whose misses and duplicates the cards show.
    pub account: &'a Account,
    pub traffic: &'a Traffic,
    /// Whether each program shows the true states of sensors. `None` if that is not to be marked.
    pub accuracies: Option<&'a Accuracies>,
    /// The ids of the cables that let nothing pass.
    pub cut: BTreeSet<&'a str>,
    pub abilities: Abilities,
    /// Whether the boards are only tiles, which need no details.
    pub are_tiles: bool,
    /// Whether the sensors may be reduced to a remark, because the system is about something else.
    pub folds_sensors: bool,
    /// Whether the cards need what only the [diagram] shows.
    pub is_dual_board: bool,
    /// Where the last message in a cluster has gone.
    pub forwarding: Option<Forwarding>,
}

impl BoardCard {
    pub(super) fn new(sources: &Sources<'_>, host: &HostView) -> Self {
        let mut nodes = Vec::new();
        let mut guests = Vec::new();
        for node in host.nodes.iter().filter(|node| !client::has_left(sources.cx, node)) {
            let cards = if node.is_of_console() { &mut guests } else { &mut nodes };
            cards.push(NodeCard::new(sources, host, node));
        }
        if !sources.are_tiles
            && let Some(listener) = NodeCard::of_http(sources.cx, host)
        {
            nodes.insert(1, listener);
        }
        if !sources.are_tiles {
            guests.extend(client::outside_cards(sources, host));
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
            nodes,
            guests,
        }
    }

    pub(super) fn has_node(&self, id: &str) -> bool {
        self.nodes.iter().chain(&self.guests).any(|node| node.id.as_str() == id)
    }

    pub(super) fn has_sensors(&self) -> bool {
        self.nodes.iter().any(|node| !node.sensors.is_empty())
    }

    pub(super) fn height(&self, look: Look, width: f32) -> f32 {
        if look.detail == Detail::Tile {
            return look.sizes.target + look.sizes.line() + space::M;
        }
        let rect = Rect::from_min_size(egui::Pos2::ZERO, vec2(width, 0.0));
        let bottom = self.stack(rect, look).last().map_or(look.head(), Rect::bottom);
        bottom + look.padding()
    }

    /// Gives cards to as many guests as fit between the board's last node and the next obstacle below
    /// it. The board is at `rect`, and its nodes are at `places`.
    pub(super) fn seat_guests(
        &mut self,
        ui: &Ui,
        (rect, places): (&mut Rect, &mut Vec<Rect>),
        look: Look,
        obstacles: impl Iterator<Item = Rect>,
    ) {
        if self.guests.is_empty() || look.detail == Detail::Tile || look.is_upright() {
            return;
        }
        let below = obstacles.filter(|other| {
            other.bottom() > rect.bottom() && other.x_range().intersects(rect.x_range().shrink(1.0))
        });
        let floor = below.map(|other| other.top() - space::XS).fold(f32::INFINITY, f32::min);
        while let Some(guest) = self.guests.first() {
            let head = rect.shrink2(vec2(look.padding(), 0.0)).with_max_y(rect.top() + look.head());
            let above = places.last().copied().unwrap_or(head);
            let height = if look.is_diagram() {
                diagram::program_height(
                    ui,
                    guest,
                    look,
                    above.width(),
                    diagram::lane(places[0], above),
                )
            } else {
                guest.height(look, above.width())
            };
            let top = above.bottom() + look.gap();
            let place = Rect::from_x_y_ranges(above.x_range(), top..=top + height);
            let bottom = rect.bottom().max(place.bottom() + look.padding());
            if bottom > floor.max(rect.bottom()) {
                break;
            }
            if look.is_diagram() {
                // The wire of each program must reach the broker.
                places[0].max.y += bottom - rect.bottom();
            }
            rect.max.y = bottom;
            places.push(place);
            self.nodes.push(self.guests.remove(0));
        }
    }

    /// The places of its nodes, one below the other, if the board is at `rect`.
    pub(super) fn stack(&self, rect: Rect, look: Look) -> Vec<Rect> {
        let mut room = rect.shrink2(vec2(look.padding(), 0.0)).with_min_y(rect.top() + look.head());
        let shown: &[NodeCard] = if look.detail == Detail::Tile { &[] } else { &self.nodes };
        let places = shown.iter().map(|node| {
            let height = node.height(look, room.width());
            let place = take_top(&mut room, height);
            room.min.y += look.gap();
            place
        });
        places.collect()
    }

    /// Shows the board in `rect`, and its nodes at `places`. `new_bridge` is there if bridges can be added. Returns the response of its title, by
    /// which it is dragged.
    pub(super) fn show(
        &self,
        canvas: &mut Canvas<'_>,
        rect: Rect,
        places: &[Rect],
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
        } else if !self.guests.is_empty() {
            self.show_guests_button(canvas, beside);
        }
        if look.is_diagram() {
            diagram::show_nodes(canvas, &self.nodes, places);
        } else {
            for (node, place) in self.nodes.iter().zip(places) {
                node.show(canvas, *place);
            }
        }
        response
    }

    /// Selects the only guest without a card, or else the board, whose details list them all.
    fn show_guests_button(&self, canvas: &mut Canvas<'_>, room: Rect) {
        let count = self.guests.len();
        let clients = counted(count, "client");
        let (part, name, text) = match &self.guests[..] {
            [one] => (
                one.part.clone(),
                format!("Select {}: {}", one.name, one.state.0),
                one.name.clone(),
            ),
            _ => (
                Selection::Host(self.id.clone()),
                format!("Show {clients} of {}", self.title),
                clients.clone(),
            ),
        };
        let has_trouble =
            self.guests.iter().any(|guest| matches!(guest.state.1, Level::Warn | Level::Bad));
        let buttons = [text, clients, count.to_string()].map(|text| {
            let button =
                if has_trouble { Button::badge(text, Level::Warn) } else { Button::new(text) };
            button
                .icon(Icon::Wifi)
                .named(name.clone())
                .hint(name.clone())
                .sized(canvas.look.button_sizes())
        });
        let smallest = buttons[2].clone().with_text(false);
        let fits = |button: &Button<'_>| button.size(canvas.ui).x <= room.width();
        let Some(button) = buttons.into_iter().chain([smallest]).find(fits) else { return };
        let place = Align2::LEFT_CENTER.anchor_size(room.left_center(), button.size(canvas.ui));
        let id = canvas.id(&Selection::Host(self.id.clone())).with("guests");
        if button.show_at(canvas.ui, id, place).clicked() {
            canvas.clicked = Some(part);
        }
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
