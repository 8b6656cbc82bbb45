//! Lets the user move a board to another cell of the grid, by dragging its title.

use egui::{Pos2, Response, Stroke, StrokeKind};

use super::board::BoardCard;
use super::canvas::Canvas;
use super::grid::Grid;
use super::layout::Layout;
use crate::gui::style::tokens::radius;

/// A board that is dragged or dropped in this frame.
pub(super) struct Drag<'a> {
    pub board: &'a BoardCard,
    pub title: Response,
}

impl Drag<'_> {
    /// Marks the place under the pointer, and moves the board there when it is dropped. `corner` is
    /// the upper left corner of the map.
    pub(super) fn show(self, canvas: &Canvas<'_>, layout: &mut Layout, corner: Pos2) {
        let Self { board, title } = self;
        let pointer = title.interact_pointer_pos().map(|pointer| pointer - corner.to_vec2());
        let Some((grid, place)) = pointer.and_then(|at| layout.dropped(board.id.as_str(), at))
        else {
            return;
        };
        let stroke = Stroke::new(2.0, canvas.palette.accent);
        let place = place.translate(corner.to_vec2());
        canvas.ui.painter().rect_stroke(place, radius::L, stroke, StrokeKind::Outside);
        canvas.ui.ctx().set_cursor_icon(egui::CursorIcon::Grabbing);
        if title.drag_stopped() {
            layout.rearrange(Some(Grid { system: canvas.cx.system.name.clone(), ..grid }));
            canvas.ui.ctx().request_repaint();
        }
    }
}
