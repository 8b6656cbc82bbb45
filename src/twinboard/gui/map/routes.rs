//! Computes for each cable the [`Route`] along which its packets move. Routes run between the
//! cards, so that they cover no text.
//!
//! Where `wires` has laid a line, the route follows it. The other routes are found here: from a
//! board over the cable's card to the other board, between tiles, and from a program to its broker.

use std::collections::BTreeMap;

use egui::{Color32, Painter, Pos2, Rect, Shape, Stroke, pos2};
use twinboard_configuration::system::CableName;
use twinboard_messaging::cable::Direction;

use super::cards::{Cards, Style};
use super::layout::Places;
use super::wires::Wire;
use crate::gui::style::text::times;
use crate::gui::style::tokens::space;

/// With more cards than this, only a line between two neighbours is straight. The search for obstacles would be slow.
const MAX_OBSTACLES: usize = 100;

/// The way of a cable from the end that connects, as polylines, the legs. If the cable has a card
/// of its own, that lies between two legs.
#[derive(Debug, Clone, Default)]
pub(super) struct Route {
    legs: Vec<Vec<Pos2>>,
    /// The line for the packets to the end that connects, if they have their own. It begins there, too.
    way_back: Option<Vec<Pos2>>,
}

pub(super) type Routes = BTreeMap<CableName, Route>;

impl Route {
    pub(super) fn of(line: Vec<Pos2>) -> Self {
        Self::of_legs(vec![line])
    }

    pub(super) fn of_legs(legs: Vec<Vec<Pos2>>) -> Self {
        Self { legs, way_back: None }
    }

    pub(super) fn with_way_back(self, line: Vec<Pos2>) -> Self {
        Self { way_back: Some(line), ..self }
    }

    /// Where a packet is after this part of its way; 0 is its sender, 1 its receiver.
    pub(super) fn place_of_packet(&self, direction: Direction, done: f32) -> Pos2 {
        match (direction, &self.way_back) {
            (Direction::Out, _) => along(&self.legs, done),
            (Direction::In, Some(line)) => along(std::slice::from_ref(line), 1.0 - done),
            (Direction::In, None) => along(&self.legs, 1.0 - done),
        }
    }

    pub(super) fn paint(&self, painter: &Painter, stroke: Stroke, is_dashed: bool) {
        for leg in self.legs.iter().chain(&self.way_back) {
            if is_dashed {
                painter.extend(Shape::dashed_line(leg, stroke, 6.0, 4.0));
            } else {
                painter.line(leg.clone(), stroke);
            }
        }
    }

    /// Paints an arrowhead at its start, at its end, or at both.
    pub(super) fn paint_arrows(&self, painter: &Painter, wanted: [bool; 2], colour: Color32) {
        for (route, is_wanted) in [self.reversed(), self.clone()].into_iter().zip(wanted) {
            if !is_wanted {
                continue;
            }
            let Some((&tip, others)) = route.legs.last().and_then(|leg| leg.split_last()) else {
                continue;
            };
            let Some(before) = others.iter().rfind(|point| point.distance(tip) > 1.0) else {
                continue;
            };
            let back = (*before - tip).normalized() * space::S;
            let side = back.rot90() * 0.6;
            painter.add(Shape::convex_polygon(
                vec![tip, tip + back + side, tip + back - side],
                colour,
                Stroke::NONE,
            ));
        }
    }

    fn reversed(&self) -> Self {
        Self::of_legs(
            self.legs.iter().rev().map(|leg| leg.iter().rev().copied().collect()).collect(),
        )
    }
}

/// The point after this part of the legs' length.
fn along(legs: &[Vec<Pos2>], part: f32) -> Pos2 {
    let lines = || legs.iter().flat_map(|leg| leg.windows(2));
    let mut remaining = lines().map(|ends| ends[0].distance(ends[1])).sum::<f32>() * part;
    for ends in lines() {
        let length = ends[0].distance(ends[1]);
        if remaining <= length && length > 0.0 {
            return ends[0].lerp(ends[1], remaining / length);
        }
        remaining -= length;
    }
    legs.last().and_then(|leg| leg.last()).copied().unwrap_or_default()
}

/// The routes of all cables between boards, and of those from each program to the broker of its own board.
pub(super) fn routes(cards: &Cards, places: &Places, wires: &[Wire]) -> Routes {
    let mut routes = Routes::new();
    for (index, (cable, card)) in cards.cables.iter().zip(&places.cables).enumerate() {
        let from = places.boards[cable.from];
        let to = cable.to.map(|to| places.boards[to]);
        let ends = if cards.style == Style::Tiles {
            vec![to.map(|to| (from, to))]
        } else {
            vec![Some((from, *card)), to.map(|to| (*card, to))]
        };
        // Lines in the same gap run side by side, in three lanes around its middle.
        let shift = (times(index % 3) - 1.0) * places.gap.y / 6.0;
        let legs = ends.into_iter().flatten().map(|(from, to)| leg(from, to, places, shift));
        let route = match wires.get(index) {
            Some(wire) => Route::of(wire.line.clone()),
            None => Route::of_legs(legs.collect()),
        };
        if let Some(opposite) = &cable.opposite {
            routes.insert(opposite.clone(), route.reversed());
        }
        routes.insert(cable.id.clone(), route);
    }
    for ((board, rect), nodes) in cards.boards.iter().zip(&places.boards).zip(&places.nodes) {
        let mut nodes = board.nodes.iter().zip(nodes.iter().copied());
        // The broker is the first node of its board.
        let Some((_, broker)) = nodes.next() else { continue };
        let port = |node: Rect| pos2(node.left(), node.top() + space::L);
        for (node, place) in nodes {
            let start = port(place);
            let end = port(broker);
            let lane = f32::midpoint(rect.left(), place.left());
            let leg = vec![start, pos2(lane, start.y), pos2(lane, end.y), end];
            routes.entry(CableName::new(node.id.as_str())).or_insert(Route::of(leg));
        }
    }
    routes
}

/// A line from one card to another: straight if nothing is between them, and otherwise through the gaps.
fn leg(from: Rect, to: Rect, places: &Places, shift: f32) -> Vec<Pos2> {
    // The overlap has a height if the cards are side by side, and a width if one is above the
    // other.
    let shared = from.intersect(to);
    let attach_y = |rect: Rect| (rect.top() + 1.5 * places.look.head()).min(rect.center().y);
    let straight = if shared.height() >= space::L {
        let y = attach_y(shared);
        let goes_right = from.left() < to.left();
        let (start, end) =
            if goes_right { (from.right(), to.left()) } else { (from.left(), to.right()) };
        Some([pos2(start, y), pos2(end, y)])
    } else if shared.width() >= space::L {
        let x = shared.center().x;
        let goes_down = from.top() < to.top();
        let (start, end) =
            if goes_down { (from.bottom(), to.top()) } else { (from.top(), to.bottom()) };
        Some([pos2(x, start), pos2(x, end)])
    } else {
        None
    };
    let is_clear = |[start, end]: &[Pos2; 2]| {
        let line = Rect::from_two_pos(*start, *end);
        start.distance(*end) <= places.gap.max_elem() + 1.0
            || places.boards.len() <= MAX_OBSTACLES
                && !places.cards().any(|card| card.shrink(1.0).intersects(line))
    };
    if let Some(line) = straight.filter(is_clear) {
        return line.to_vec();
    }
    // The edge that faces the other card, and the middle of the gap there. The outer margin is narrower than a gap.
    let side = |card: Rect, other: Rect| {
        let half = places.gap.x / 2.0 + shift;
        if card.left() < other.left() - 1.0 {
            (card.right(), card.right() + half)
        } else if card.left() > other.left() + 1.0 {
            (card.left(), card.left() - places.gap.x + half)
        } else {
            (card.left(), card.left() - half / 2.0 - 2.0)
        }
    };
    let (start, lane_from) = side(from, to);
    let (end, lane_to) = side(to, from);
    let y_from = attach_y(from) + shift;
    let y_to = attach_y(to) + shift;
    let mut line = vec![pos2(start, y_from), pos2(lane_from, y_from)];
    // Two different vertical lanes are joined in the gap above the lower card.
    if (lane_from - lane_to).abs() > 1.0 {
        let across = places.row_top(from.top().max(to.top())) - places.gap.y / 2.0 + shift;
        line.extend([pos2(lane_from, across), pos2(lane_to, across)]);
    }
    line.extend([pos2(lane_to, y_to), pos2(end, y_to)]);
    line
}
