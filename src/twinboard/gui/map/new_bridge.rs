//! Lets the user draw a new bridge on the map: from the *Bridge* button of one board to another
//! board, by dragging or with two clicks.
//!
//! This file only follows the gesture. The Lab takes the result from `drawn`, and adds the bridge.

use egui::{Align2, Key, Pos2, Rect, Sense, Stroke};
use lucide_icons::Icon;
use twinboard_configuration::system::HostName;

use super::Selection;
use super::board::BoardCard;
use super::canvas::Canvas;
use crate::gui::style::tokens::space;
use crate::gui::widgets::button::Button;

/// The state of the gesture between frames.
#[derive(Debug, Default)]
pub(crate) struct NewBridge {
    /// Where the bridge begins, while the user draws it: the board, and the middle of its button.
    from: Option<(HostName, Pos2)>,
    /// Where the user has ended a drag in this frame.
    dropped: Option<Pos2>,
    /// The connecting board and the target of a finished bridge, until the Lab takes them.
    pub drawn: Option<(HostName, HostName)>,
}

impl NewBridge {
    pub(crate) fn is_open(&self) -> bool {
        self.from.is_some()
    }

    /// Ends the bridge at this board.
    fn end_at(&mut self, board: &HostName) {
        let from = self.from.take().filter(|(from, _)| from != board);
        self.drawn = from.map(|(from, _)| (from, board.clone()));
    }

    /// Shows the button of a board at the right edge of `room`. Returns the width that it takes.
    pub(super) fn button(&mut self, canvas: &Canvas<'_>, board: &BoardCard, room: Rect) -> f32 {
        let ui = canvas.ui;
        let sizes = canvas.look.button_sizes();
        let is_wide = room.width() > sizes.text * 16.0;
        let finish = |button: Button<'static>| button.with_text(is_wide).sized(sizes);
        let begin = finish(Button::quiet("Bridge").icon(Icon::Plus));
        let place = Align2::RIGHT_CENTER.anchor_size(room.right_center(), begin.size(ui));
        let button = match &self.from {
            None => {
                let hint = "Drag to another board, or click both. This board's broker connects to \
                            the other one.";
                begin.named(format!("Bridge from {}", board.title)).hint(hint)
            }
            Some((from, _)) if *from == board.id => {
                finish(Button::choice("Bridge", true).icon(Icon::Plus)).named("Cancel the bridge")
            }
            Some(_) => finish(Button::primary("Here").icon(Icon::Plug))
                .named(format!("Bridge to {}", board.title)),
        };
        let id = canvas.id(&Selection::Host(board.id.clone())).with("new bridge");
        let response = button.show_at(ui, id, place).interact(Sense::drag());
        if response.clicked() && self.is_open() {
            self.end_at(&board.id);
        } else if response.clicked() || response.drag_started() {
            self.from = Some((board.id.clone(), place.center()));
        }
        if response.drag_stopped() {
            self.dropped = response.interact_pointer_pos();
        }
        if let Some((_, start)) = self.from.as_mut().filter(|(from, _)| *from == board.id) {
            *start = place.center_bottom();
        }
        place.width() + space::XS
    }

    /// Paints the line to the pointer. Ends the bridge at the board on which it was dropped or that was clicked, and
    /// forgets it after Esc.
    pub(super) fn finish(
        &mut self,
        canvas: &mut Canvas<'_>,
        boards: &[BoardCard],
        places: &[Rect],
    ) {
        let Some((_, start)) = self.from else { return };
        let ui = canvas.ui;
        let pointer = ui.ctx().pointer_latest_pos();
        if let Some(pointer) = pointer {
            ui.painter().line_segment([start, pointer], Stroke::new(2.0, canvas.palette.accent));
        }
        let clicked = canvas.clicked.take().and(pointer);
        if let Some(at) = self.dropped.take().or(clicked) {
            match boards.iter().zip(places).find(|(_, place)| place.contains(at)) {
                Some((board, _)) => self.end_at(&board.id),
                None => self.from = None,
            }
        }
        if ui.input(|input| input.key_pressed(Key::Escape)) {
            self.from = None;
        }
    }
}
