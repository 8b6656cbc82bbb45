//! Lays each [`Wire`] once the boards have their places, and finds room for its label.
//!
//! A wire runs only through the *gutters* between the boards of a row, and through the *bands*
//! between the rows, so that it covers no text.

use std::ops::Range;

use egui::{Painter, Pos2, Rangef, Rect, Vec2, pos2, vec2};

use super::cable::CableCard;
use super::cards::{Cards, Style};
use super::cluster::network;
use super::grid::Cell;
use super::label::{self, LabelText};
use super::layout::Places;
use crate::gui::style::text::times;
use crate::gui::style::tokens::{Sizes, space};

/// Where a label is tried on its part of the line; 0 is the start, 1 the end.
const ALONG: [f32; 9] = [0.5, 0.4, 0.6, 0.3, 0.7, 0.2, 0.8, 0.1, 0.9];
/// The search for a place beside a line gives up after this many steps to each side.
const NEARBY_STEPS: usize = 80;

/// The height of the room between two rows, in points.
pub(super) fn band(sizes: Sizes) -> f32 {
    label::height(sizes, true) + space::L
}

/// The room below each row of a network. It is always there, so that a cut moves nothing.
pub(super) fn network_band(sizes: Sizes) -> f32 {
    sizes.target + space::L
}

/// Whether a wire needs a band below the last row. `cells` are those of the boards.
pub(super) fn pass_below(cards: &Cards, cells: &[Cell]) -> bool {
    let last_row = cells.iter().map(|cell| cell.row).max();
    cards.cables.iter().any(|cable| {
        let from = cells[cable.from];
        let to = cable.to.map(|to| cells[to]);
        let has_board_between =
            |to: Cell| cells.iter().any(|cell| from.min(to) < *cell && *cell < from.max(to));
        Some(from.row) == last_row
            && to.is_none_or(|to| to == from || to.row == from.row && has_board_between(to))
    })
}

/// The line that stands for a cable without a card, and the wording of its label that has found
/// room.
#[derive(Debug, Clone)]
pub(super) struct Wire {
    /// From the board that connects to the other one.
    pub line: Vec<Pos2>,
    /// The part of the line on which its label may be.
    track: [Pos2; 2],
    pub text: LabelText,
}

/// The end of a wire at the upper or the lower edge of a board.
#[derive(Debug, Clone, Copy)]
struct End {
    cable: usize,
    board: usize,
    is_top: bool,
    /// The ends at one edge are sorted by this, so that their wires do not cross there.
    towards: f32,
}

/// Finds the wire of each cable, and puts the place of its label into `places`. `view` is the width of the map.
pub(super) fn lay(
    painter: &Painter,
    cards: &Cards,
    places: &mut Places,
    view: Rangef,
) -> Vec<Wire> {
    let router = Router::new(cards, places);
    let mut wires: Vec<_> = (0..cards.cables.len()).map(|index| router.wire(index)).collect();
    let sizes = places.look.sizes;
    // Each label gets its least room first. Then they grow, those with most to say first.
    let mut order: Vec<_> =
        (0..wires.len()).filter(|index| !cards.is_on_network(&cards.cables[*index])).collect();
    for &index in &order {
        let wire = &wires[index];
        let size = Vec2::splat(sizes.target);
        places.cables[index] = free_place(places, index, wire, size, view)
            .or_else(|| place_nearby(places, index, wire, size, view))
            .unwrap_or(Rect::ZERO);
    }

    order.sort_by_key(|index| !cards.cables[*index].label.is_special);
    for index in order {
        let grown = cards.cables[index].label.texts().find_map(|text| {
            let place = free_place(places, index, &wires[index], text.size(painter, sizes), view)?;
            Some((place, text))
        });
        if let Some((place, text)) = grown {
            places.cables[index] = place;
            wires[index].text = text;
        }
    }
    wires
}

/// Whether the label of the cable `index` is in view at `place`, and touches no board or other label.
fn is_free(places: &Places, index: usize, place: Rect, view: Rangef) -> bool {
    let labels = places.cables.iter().enumerate().filter(|(other, _)| *other != index);
    let mut others = places
        .boards
        .iter()
        .chain(labels.map(|(_, label)| label))
        .filter(|rect| rect.is_positive());
    view.contains(place.left())
        && view.contains(place.right())
        && !others.any(|other| other.intersects(place.expand(2.0)))
}

/// A free place for a label of this size on the wire's line.
fn free_place(
    places: &Places,
    index: usize,
    wire: &Wire,
    size: Vec2,
    view: Rangef,
) -> Option<Rect> {
    let aside = (size.x / 2.0 - space::S).max(0.0);
    let centres = [0.0, -aside / 2.0, aside / 2.0, -aside, aside].into_iter().flat_map(|aside| {
        ALONG.map(|part| wire.track[0].lerp(wire.track[1], part) + vec2(aside, 0.0))
    });
    let mut all = centres.map(|centre| Rect::from_min_size((centre - size / 2.0).round(), size));
    all.find(|place| is_free(places, index, *place, view))
}

/// A free place for a label beside the line, for a crowded band.
fn place_nearby(
    places: &Places,
    index: usize,
    wire: &Wire,
    size: Vec2,
    view: Rangef,
) -> Option<Rect> {
    let middle = wire.track[0].lerp(wire.track[1], 0.5);
    let steps =
        (1..NEARBY_STEPS).flat_map(|step| [-1.0, 1.0].map(|side| side * space::S * times(step)));
    let mut all = steps.map(|aside| Rect::from_center_size(middle + vec2(aside, 0.0), size));
    all.find(|place| is_free(places, index, *place, view))
}

/// Finds the lines of the wires. It spreads the ends that share the edge of a board along that edge.
struct Router<'a> {
    cards: &'a Cards,
    places: &'a Places,
    ends: Vec<End>,
}

impl<'a> Router<'a> {
    fn new(cards: &'a Cards, places: &'a Places) -> Self {
        let mut router = Self { cards, places, ends: Vec::new() };
        let middle = |board: usize| places.boards[board].center().x;
        for (cable, card) in
            cards.cables.iter().enumerate().filter(|(_, cable)| !cards.is_on_network(cable))
        {
            let Some(to) = card.to.filter(|to| *to != card.from) else {
                // The cable leads out of the system, or back to its board.
                let board = card.from;
                let towards = middle(board);
                router.ends.push(End { cable, board, is_top: false, towards });
                continue;
            };
            if router.are_neighbours(card.from, to) {
                continue;
            }
            for (board, other) in [(card.from, to), (to, card.from)] {
                let is_top = router.row(other) < router.row(board);
                // A wire to a row further away leaves at the left, where it passes the boards between.
                let is_far = router.row(other).abs_diff(router.row(board)) > 1;
                let towards = middle(other) - if is_far { 1.0 } else { 0.0 };
                router.ends.push(End { cable, board, is_top, towards });
            }
        }
        router.ends.sort_by(|one, other| one.towards.total_cmp(&other.towards));
        router
    }

    fn row(&self, board: usize) -> usize {
        self.places.row_at(self.places.boards[board].top())
    }

    /// Whether two boards are in one row, with no other one between them.
    fn are_neighbours(&self, one: usize, other: usize) -> bool {
        let boards = &self.places.boards;
        let between =
            Rangef::new(boards[one].left(), boards[other].left()).as_positive().shrink(1.0);
        let is_between = |board: usize| {
            self.row(board) == self.row(one) && between.contains(boards[board].left())
        };
        self.cards.style == Style::Wires
            && self.row(one) == self.row(other)
            && !(0..boards.len()).any(is_between)
    }

    /// Where a wire meets the upper or the lower edge of a board.
    fn port(&self, cable: usize, board: usize) -> Pos2 {
        let is_this_end = |end: &&End| (end.cable, end.board) == (cable, board);
        let is_top = self.ends.iter().find(is_this_end).is_some_and(|end| end.is_top);
        let edge: Vec<_> =
            self.ends.iter().filter(|end| (end.board, end.is_top) == (board, is_top)).collect();
        let index = edge.iter().position(is_this_end).unwrap_or(0);
        let rect = self.places.boards[board];
        let x = rect.left() + rect.width() * (times(index) + 0.5) / times(edge.len().max(1));
        pos2(x.round(), if is_top { rect.top() } else { rect.bottom() })
    }

    /// The middle of the band below a row.
    fn band_below(&self, row: usize) -> f32 {
        let height = if self.cards.style == Style::Network {
            network_band(self.places.look.sizes)
        } else {
            self.places.gap.y
        };
        self.places.rows[row].max + height / 2.0
    }

    fn wire(&self, index: usize) -> Wire {
        let CableCard { from, to, .. } = self.cards.cables[index];
        let (line, track) = match to.filter(|to| *to != from) {
            None => {
                let start = self.port(index, from);
                let end = pos2(start.x, self.band_below(self.row(from)));
                (vec![start, end], [end; 2])
            }
            Some(to) if self.cards.is_on_network(&self.cards.cables[index]) => {
                (network::way(self.places, from, to), [Pos2::ZERO; 2])
            }
            Some(to) if self.are_neighbours(from, to) => self.across(index, from, to),
            Some(to) if self.row(from) <= self.row(to) => self.downwards(index, from, to),
            Some(to) => {
                let (mut line, track) = self.downwards(index, to, from);
                line.reverse();
                (line, track)
            }
        };
        Wire { line, track, text: LabelText::default() }
    }

    /// The line and the label's track of a wire through the gutter between two neighbours.
    /// Several such wires are one below the other.
    fn across(&self, index: usize, from: usize, to: usize) -> (Vec<Pos2>, [Pos2; 2]) {
        let is_parallel = |cable: &&CableCard| {
            [(from, Some(to)), (to, Some(from))].contains(&(cable.from, cable.to))
        };
        let earlier = self.cards.cables[..index].iter().filter(is_parallel).count();
        let look = self.places.look;
        let one = self.places.boards[from];
        let other = self.places.boards[to];
        let y = one.top()
            + 1.5 * look.head()
            + times(earlier) * (label::height(look.sizes, true) + space::S);
        let end = |board: Rect, x: f32| pos2(x, y.min(board.bottom() - space::M));
        let ends = if one.left() < other.left() {
            [end(one, one.right()), end(other, other.left())]
        } else {
            [end(one, one.left()), end(other, other.right())]
        };
        (ends.to_vec(), ends)
    }

    /// The line and the label's track of a wire from the lower edge of a board to another board
    /// in the same row or further down.
    fn downwards(&self, index: usize, upper: usize, lower: usize) -> (Vec<Pos2>, [Pos2; 2]) {
        let start = self.port(index, upper);
        let end = self.port(index, lower);
        let first = self.row(upper);
        let last = self.row(lower);
        if last == first + 1 {
            let corner = pos2(start.x, self.places.rows[first].max);
            return (vec![start, corner, end], [corner, end]);
        }
        // Wires in the same band or gutter run side by side, in four lanes around its middle.
        let shift = (times(index % 4) - 1.5) * space::XS;
        let y = self.band_below(first) + shift;
        if last == first {
            let track = [pos2(start.x, y), pos2(end.x, y)];
            return (vec![start, track[0], track[1], end], track);
        }
        let lane = self.free_lane(first + 1..last, start.x, end.x) + shift;
        let track = [pos2(start.x, y), pos2(lane, y)];
        let low = self.band_below(last - 1) + shift;
        (vec![start, track[0], track[1], pos2(lane, low), pos2(end.x, low), end], track)
    }

    /// The x at which a wire from `start_x` to `end_x` passes the boards of `rows` with the least detour.
    fn free_lane(&self, rows: Range<usize>, start_x: f32, end_x: f32) -> f32 {
        let boards = (0..self.places.boards.len()).filter(|board| rows.contains(&self.row(*board)));
        let taken: Vec<_> = boards.map(|board| self.places.boards[board].x_range()).collect();
        let beside = taken.iter().flat_map(|range| [range.min - space::M, range.max + space::M]);
        let free = beside.filter(|x| !taken.iter().any(|range| range.contains(*x)));
        let length = |x: &f32| (x - start_x).abs() + (x - end_x).abs();
        free.min_by(|one, other| length(one).total_cmp(&length(other))).unwrap_or(start_x)
    }
}
