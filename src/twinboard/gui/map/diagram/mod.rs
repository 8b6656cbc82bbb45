//! The *diagram* is the map of the dual board where that is wide enough. A click travels through it
//! from left to right, and each connection names its topics.
//!
//! ```text
//! +- Board 1 --------------------+   +--------+   +- Board 2 --------------------+
//! | card 1 --topics--> | broker  |---| bridge |---|  broker | <--topics-> card 2  |
//! |  (room for labels) |         |   |        |   |         | --topics--> display |
//! +------------------------------+   +--------+   +------------------------------+
//! ```
//!
//! This file places the cards. `wire` draws the *lane* between a program and its broker, and
//! `node/in_diagram.rs` the cards of the nodes. If *A+* leaves too little width, `upright` places them.

mod upright;
mod wire;

use egui::{Rangef, Rect, Ui, pos2, vec2};
use twinboard_configuration::system::CableName;
use twinboard_execution::world::Snapshot;
use twinboard_execution::world::snapshot::{HostView, ProgramView};
use twinboard_messaging::program::sensors::preset;

pub(super) use self::wire::Wire;
use super::board::BoardCard;
use super::canvas::Canvas;
use super::cards::Cards;
use super::layout::{Columns, Conditions, Places};
use super::look::Detail::{Compact, Full};
use super::look::Look;
use super::node::NodeCard;
use super::routes::{Route, Routes};
use crate::gui::parts;
use crate::gui::style::tokens::space;

// Each column has a least and a comfortable width, in points at the scale 1.
const MARGIN: Rangef = Rangef { min: 4.0, max: 10.0 };
const SMALL_PROGRAM: Rangef = Rangef { min: 176.0, max: 200.0 };
const LARGE_PROGRAM: Rangef = Rangef { min: 226.0, max: 310.0 };
const LANE: Rangef = Rangef { min: 92.0, max: 106.0 };
const BROKER: Rangef = Rangef { min: 134.0, max: 146.0 };
const GAP: Rangef = Rangef { min: 12.0, max: 22.0 };
const BRIDGE: Rangef = Rangef { min: 218.0, max: 256.0 };
/// On a wider map, a column grows by at most this many times the difference between its two widths.
const MAX_GROWTH: f32 = 2.5;

/// The distance of the cards from the upper and the lower edge of the map, in points.
const EDGE: f32 = 6.0;

/// Whether these boards are the dual board: two brokers with a program of the dual board among
/// theirs, and nothing but bridges between them.
pub(super) fn suits(snapshot: &Snapshot, hosts: &[&HostView]) -> bool {
    let programs = || snapshot.programs().map(|(_, it)| it).filter(|it| it.setup.line().is_none());
    let is_complete = |host: &&HostView| {
        host.broker().is_some() && host.programs().any(|it| it.setup.line().is_none())
    };
    let is_preset = |program: &ProgramView| preset::is_preset(program.setup.kind.name);
    hosts.len() == 2
        && hosts.iter().all(is_complete)
        && programs().any(is_preset)
        && programs().all(|program| program.uses_own_broker)
        && !parts::has_any(&snapshot.system)
}

/// The places with the largest look that fits, or else with the smallest one, for which the map
/// scrolls. `None` if the map is too narrow. With `is_swapped`, the second board is at the left.
pub(super) fn places(
    ui: &Ui,
    cards: &Cards,
    conditions: Conditions,
    is_swapped: bool,
) -> Option<Places> {
    let Conditions { room, sizes, has_windows, .. } = conditions;
    // Below windows with large tiles, the map leaves its spare room to the labels and the tabs.
    let looks = [(Full, 1.4), (Full, 1.2), (Full, 1.0), (Compact, 1.2), (Compact, 1.0)];
    let looks = looks.into_iter().filter(|(detail, _)| *detail == Compact || !has_windows);
    let looks = looks.map(|(detail, scale)| Look::of_diagram(detail, scale, sizes));
    let mut smallest = None;
    for places in looks.filter_map(|look| lay_out(ui, cards, look, room.width, is_swapped)) {
        let is_enlarged = places.look.scale > 1.0;
        if places.height <= if is_enlarged { room.heights.min } else { room.heights.max } {
            return Some(places);
        }
        smallest = Some(places);
    }
    if smallest.is_none() && conditions.is_enlarged {
        return upright::places(ui, cards, conditions, is_swapped);
    }
    smallest
}

/// The places with this look, unless it needs more than `width`.
fn lay_out(ui: &Ui, cards: &Cards, look: Look, width: f32, is_swapped: bool) -> Option<Places> {
    let [left, right] = if is_swapped { [1, 0] } else { [0, 1] };
    let program = |board: usize| {
        let is_small = cards.boards[board].nodes.iter().all(NodeCard::has_few_sensors);
        if is_small { SMALL_PROGRAM } else { LARGE_PROGRAM }
    };
    let padding = Rangef::point(look.padding() / look.scale);
    let side = |board| [MARGIN, padding, program(board), LANE, BROKER, padding, GAP];
    let ranges = side(left).into_iter().chain([BRIDGE]).chain(side(right).into_iter().rev());
    let x = columns(&ranges.collect::<Vec<_>>(), look.scale, width)?;
    // The indexes of the columns: the board's first and last, its programs, and its broker.
    let mut sides = [(1, 5, 2, 4), (9, 13, 12, 10)];
    if is_swapped {
        sides.reverse();
    }

    let top = EDGE + look.head();
    let mut nodes: Vec<_> = (cards.boards.iter().zip(sides))
        .map(|(board, (.., programs, broker))| {
            node_places(ui, board, look, top, [x[broker], x[programs]])
        })
        .collect();
    let mut below_cables = EDGE - space::S;
    let cables = cards.cables.iter().map(|cable| {
        let top = below_cables + space::S;
        below_cables = top + cable.height(look, x[7].span());
        Rect::from_x_y_ranges(x[7], top..=below_cables)
    });
    let mut cables: Vec<_> = cables.collect();
    let bottoms = nodes.iter().flatten().map(|node| node.bottom() + look.padding());
    let row = Rangef::new(EDGE, bottoms.fold(below_cables, f32::max));
    for places in &mut nodes {
        places[0].max.y = row.max - look.padding();
    }
    if let [cable] = &mut cables[..] {
        cable.max.y = row.max;
    }
    let boards =
        sides.map(|(first, last, ..)| Rect::from_x_y_ranges(x[first].min..=x[last].max, row));
    Some(in_one_row(look, boards, nodes, cables, x[6].span()))
}

/// The places of two boards side by side, which are `gap` away from the cables between them.
fn in_one_row(
    look: Look,
    boards: [Rect; 2],
    nodes: Vec<Vec<Rect>>,
    cables: Vec<Rect>,
    gap: f32,
) -> Places {
    let [left, right] =
        if boards[0].left() < boards[1].left() { boards } else { [boards[1], boards[0]] };
    let step = (right.left() - left.left()) / 2.0;
    Places {
        look,
        boards: boards.to_vec(),
        nodes,
        cables,
        rows: vec![left.y_range()],
        gap: vec2(gap, space::S),
        height: left.bottom() + left.top(),
        columns: Columns { left: left.left(), width: left.width(), step },
    }
}

/// Shares `width` among columns with these least and comfortable widths, and centres them.
fn columns(widths: &[Rangef], scale: f32, width: f32) -> Option<Vec<Rangef>> {
    let least: f32 = widths.iter().map(|range| range.min * scale).sum();
    let more: f32 = widths.iter().map(|range| range.span() * scale).sum();
    // Larger texts are not worth shorter ones.
    if width < least + if scale > 1.0 { more } else { 0.0 } {
        return None;
    }
    let growth = ((width - least) / more).min(MAX_GROWTH);
    let mut right = (width - least - growth * more) / 2.0;
    let columns = widths.iter().map(|range| {
        let left = right;
        right += (range.min + growth * range.span()) * scale;
        Rangef::new(left.round(), right.round())
    });
    Some(columns.collect())
}

/// The places of a board's broker, and then of its programs, from `top` down in these two columns.
fn node_places(
    ui: &Ui,
    board: &BoardCard,
    look: Look,
    mut top: f32,
    [broker, programs]: [Rangef; 2],
) -> Vec<Rect> {
    let broker = Rect::from_x_y_ranges(broker, top..=top + board.nodes[0].broker_height(look));
    let mut places = vec![broker];
    for node in &board.nodes[1..] {
        let mut place = Rect::from_x_y_ranges(programs, Rangef::point(top));
        place.max.y += program_height(ui, node, look, place.width(), lane(broker, place));
        top = place.bottom() + look.gap();
        places.push(place);
    }
    places
}

/// The height of a program's card, which is also that of its wire in this `lane`.
pub(super) fn program_height(ui: &Ui, node: &NodeCard, look: Look, width: f32, lane: Rect) -> f32 {
    node.program_height(ui, look, width).max(node.wire.height(ui, look, lane.width()))
}

/// The room between a broker and one of its programs, which is beside it or above it.
pub(super) fn lane(broker: Rect, program: Rect) -> Rect {
    if broker.x_range().contains(program.center().x) {
        return Rect::from_x_y_ranges(program.x_range(), program.bottom()..=broker.top());
    }
    let x = broker.right().min(program.right())..=broker.left().max(program.left());
    Rect::from_x_y_ranges(x, program.y_range())
}

/// Shows the nodes of a board and the wires between them, from left to right.
pub(super) fn show_nodes(canvas: &mut Canvas<'_>, nodes: &[NodeCard], places: &[Rect]) {
    let broker = places[0];
    let is_broker_first = broker.right() < places[1].left();
    if is_broker_first {
        nodes[0].show_broker(canvas, broker);
    }
    for (node, place) in nodes.iter().zip(places).skip(1) {
        node.show_program(canvas, *place);
        node.wire.show(canvas, node, lane(broker, *place), is_broker_first);
    }
    if !is_broker_first {
        nodes[0].show_broker(canvas, broker);
    }
}

/// The routes of the bridges from broker to broker, and of the programs along their arrows.
pub(super) fn routes(ui: &Ui, cards: &Cards, places: &Places) -> Routes {
    let mut routes = Routes::new();
    for (cable, card) in cards.cables.iter().zip(&places.cables) {
        let leg = |board: usize| {
            let broker = places.nodes[board][0];
            let y = card.intersect(broker).center().y;
            if broker.left() < card.left() {
                vec![pos2(broker.right(), y), pos2(card.left(), y)]
            } else {
                vec![pos2(broker.left(), y), pos2(card.right(), y)]
            }
        };
        let onward = cable.to.map(|to| leg(to).into_iter().rev().collect());
        let legs = [leg(cable.from)].into_iter().chain(onward);
        routes.insert(cable.id.clone(), Route::of_legs(legs.collect()));
    }
    for (board, nodes) in cards.boards.iter().zip(&places.nodes) {
        for (node, place) in board.nodes.iter().zip(nodes).skip(1) {
            let is_broker_left = nodes[0].left() < place.left();
            let route = node.wire.route(ui, places.look, lane(nodes[0], *place), is_broker_left);
            routes.insert(CableName::new(node.id.as_str()), route);
        }
    }
    routes
}

/// What a label must not cover. It may stand on a board, below its programs.
pub(super) fn filled_places(places: &Places) -> Vec<Rect> {
    if places.look.is_upright() {
        return places.cards().collect();
    }
    let mut filled = places.cables.clone();
    for (board, nodes) in places.boards.iter().zip(&places.nodes) {
        let below_programs = nodes[nodes.len() - 1].bottom();
        filled.extend([board.with_max_y(below_programs), nodes[0]]);
    }
    filled
}

/// The width of the room for a label below the programs of the board that has the most room there.
pub(super) fn label_width(places: &Places) -> f32 {
    let lasts = places.nodes.iter().map(|nodes| (nodes[0], nodes[nodes.len() - 1]));
    let highest = lasts.min_by(|(_, one), (_, other)| one.bottom().total_cmp(&other.bottom()));
    highest.map_or(0.0, |(broker, last)| lane(broker, last).union(last).width() - space::S)
}
