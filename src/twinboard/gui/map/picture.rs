//! A thumbnail of a system, without text, for the dialog that lists the systems. Its boards are
//! arranged by the same search as on the map.

use egui::{Rect, Stroke, StrokeKind, Ui, Vec2, vec2};
use twinboard_execution::world::Snapshot;

use super::board::Abilities;
use super::cards::Cards;
use super::grid::{Cell, Grid};
use super::traffic::Traffic;
use crate::gui::context::view::ViewContext;
use crate::gui::style::theme;
use crate::gui::style::tokens::space;

/// The most boards side by side.
const PER_ROW: usize = 3;
/// The width of the picture in columns of the grid, where a board takes two.
const COLUMNS: f32 = 6.0;

/// A picture can be painted at any size.
#[derive(Debug)]
pub(crate) struct Picture {
    /// The middles of the boards, between 0 and 1.
    boards: Vec<Vec2>,
    /// The ends of each cable, as indexes into `boards`.
    links: Vec<(usize, usize)>,
}

impl Picture {
    pub(crate) fn of(snapshot: Snapshot) -> Self {
        let cx = ViewContext::new(snapshot.into());
        let cards =
            Cards::new(&cx, &cx.lab.account, &Traffic::default(), None, Abilities::default());
        let structure = &cards.structure;
        let grid = &Grid::plans(structure, PER_ROW)[0];
        let cells = structure.boards.iter().map(|(id, _)| grid.boards[id]);
        let last = grid.last();
        let left = (COLUMNS - f32::from(last.column)) / 2.0;
        let boards = cells.map(|Cell { row, column }| {
            vec2(
                (left + f32::from(column)) / COLUMNS,
                (f32::from(row) + 0.5) / f32::from(last.row + 1),
            )
        });
        let links = structure.links.iter().filter_map(|(from, to)| Some((*from, (*to)?)));
        Self { boards: boards.collect(), links: links.collect() }
    }

    pub(crate) fn paint(&self, ui: &Ui, rect: Rect) {
        let painter = ui.painter();
        let palette = theme::palette(ui);
        let at = |board: usize| rect.lerp_inside(self.boards[board]);
        for (from, to) in &self.links {
            painter.line_segment([at(*from), at(*to)], Stroke::new(1.5, palette.accent));
        }
        for board in 0..self.boards.len() {
            let place =
                Rect::from_center_size(at(board), vec2(space::L + space::XS, space::M + 2.0));
            painter.rect(
                place,
                space::XS,
                palette.accent_fill,
                Stroke::new(1.5, palette.accent),
                StrokeKind::Inside,
            );
        }
    }
}
