//! Places the cards of the *upright* diagram, which a small screen shows with *A+*. The programs stand
//! in a row, as their windows do, and have tiles of the same size. There are no switches.
//!
//! ```text
//! +- Board 1 -+  +--------+  +- Board 2 ------------+
//! |  card 1   |  |        |  |  card 2  |  display  |
//! |  topics   |  | bridge |  |  topics     topics   |
//! |  broker   |--|        |--|  broker              |
//! +-----------+  +--------+  +----------------------+
//! ```

use egui::{Rangef, Rect, Ui};

use super::in_one_row;
use crate::gui::map::cards::Cards;
use crate::gui::map::layout::{Conditions, Places};
use crate::gui::map::look::{Detail, Look};
use crate::gui::style::text::times;

/// The distance of the cards from the edges of the map, in points.
const EDGE: f32 = 2.0;
/// The distance between a board and the bridge, in points.
const GAP: f32 = 6.0;
/// The width of the bridge's card, in points.
const BRIDGE: f32 = 100.0;
/// The least width of a program's card, in points.
const MIN_PROGRAM: f32 = 200.0;

/// `None` if the map is too narrow, or if the boards are not joined by exactly one cable.
pub(super) fn places(
    ui: &Ui,
    cards: &Cards,
    conditions: Conditions,
    is_swapped: bool,
) -> Option<Places> {
    let Conditions { room, sizes, has_windows, .. } = conditions;
    let [cable] = &cards.cables[..] else { return None };
    let look = Look::upright(if has_windows { Detail::Compact } else { Detail::Full }, sizes);
    let padding = look.padding();
    let programs = || cards.boards.iter().flat_map(|board| &board.nodes[1..]);
    let count = times(programs().count());
    let around = 2.0 * (EDGE + GAP) + BRIDGE + (count + 2.0) * padding;
    let width = ((room.width - around) / count).floor();
    if width < MIN_PROGRAM {
        return None;
    }

    // The programs get the height that the rest leaves, as far as their tiles can use it.
    let lane = programs().map(|node| node.wire.height(ui, look, width)).fold(0.0, f32::max);
    let brokers = cards.boards.iter().map(|board| board.nodes[0].upright_broker_height(look));
    let broker = brokers.fold(0.0, f32::max);
    let heights = || programs().map(|node| node.upright_program_heights(look, width));
    let spare = room.heights.max - (2.0 * EDGE + look.head() + lane + broker + padding);
    let program = spare
        .min(heights().map(|range| range.max).fold(0.0, f32::max))
        .max(heights().map(|range| range.min).fold(0.0, f32::max))
        .floor();
    let of_programs = Rangef::new(EDGE + look.head(), EDGE + look.head() + program);
    let bottom = (of_programs.max + lane + broker).max(EDGE + cable.height(look, BRIDGE) - padding);
    let row = Rangef::new(EDGE, bottom + padding);

    let board_width =
        |board: usize| times(cards.boards[board].nodes.len() - 1) * (width + padding) + padding;
    let first = ((room.width - around - count * width) / 2.0).floor() + EDGE;
    let bridge = first + board_width(usize::from(is_swapped)) + GAP;
    let mut lefts = [first, bridge + BRIDGE + GAP];
    if is_swapped {
        lefts.reverse();
    }
    let boards = [0, 1]
        .map(|board| Rect::from_x_y_ranges(lefts[board]..=lefts[board] + board_width(board), row));
    let nodes = cards.boards.iter().zip(boards).map(|(board, rect)| {
        let inside = rect.x_range().shrink(padding);
        let programs = (0..board.nodes.len() - 1).map(|index| {
            let left = inside.min + times(index) * (width + padding);
            Rect::from_x_y_ranges(left..=left + width, of_programs)
        });
        let broker = Rect::from_x_y_ranges(inside, of_programs.max + lane..=bottom);
        [broker].into_iter().chain(programs).collect()
    });
    let cables = vec![Rect::from_x_y_ranges(bridge..=bridge + BRIDGE, row)];
    Some(in_one_row(look, boards, nodes.collect(), cables, GAP))
}
