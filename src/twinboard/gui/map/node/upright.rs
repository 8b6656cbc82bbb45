//! Measures and paints the cards of the nodes in the upright [diagram](crate::gui::map::diagram). They
//! are low, so the state stands beside the title. The tiles are those of a program's window, unless
//! such windows are open.

use egui::{Rangef, Rect, pos2, vec2};

use super::in_diagram::{RETAINED_TOPICS, small_line};
use super::{NodeCard, RetainedTopic};
use crate::gui::boards::sensor::TextSizes;
use crate::gui::map::canvas::{Canvas, take_top};
use crate::gui::map::line::Line;
use crate::gui::map::look::{Detail, Look};
use crate::gui::style::text::times;
use crate::gui::style::tokens::space;

/// The greatest number of large tiles side by side.
const IN_A_ROW: usize = 3;
/// The distance between two of them, in points.
const TILE_GAP: f32 = 2.0;

impl NodeCard {
    /// The lines of a card. Of its session and its switches, they name only what is off.
    fn upright_lines(&self) -> impl Iterator<Item = &Line> {
        self.lines.iter().filter(|line| !matches!(line, Line::Session(_))).chain(&self.off_switches)
    }

    fn upright_lines_height(&self, look: Look) -> f32 {
        self.upright_lines().map(|line| line.height(look)).sum()
    }

    /// The indexes of the sensors in each row of large tiles. Received ones begin a new row.
    fn tile_rows(&self) -> Vec<Vec<usize>> {
        let (own, received) = self.own_and_received();
        own.chunks(IN_A_ROW).chain(received.chunks(IN_A_ROW)).map(<[_]>::to_vec).collect()
    }

    /// The height of a program's card of this width: without notes on its tiles, and with them.
    pub(in crate::gui::map) fn upright_program_heights(&self, look: Look, width: f32) -> Rangef {
        let inner = width - 2.0 * look.padding();
        let rest = look.head() + self.upright_lines_height(look) + look.padding();
        if look.detail == Detail::Compact {
            let room = Rect::from_min_size(egui::Pos2::ZERO, vec2(inner, 0.0));
            let places = self.sensor_places(room, look);
            return Rangef::point(rest + places.iter().map(Rect::bottom).fold(0.0, f32::max));
        }
        let [least, most] = [false, true].map(|has_notes| {
            let tile = TextSizes::for_width(tile_width(inner), has_notes, look.sizes).tile_height();
            rest + times(self.tile_rows().len()) * (tile.ceil() + TILE_GAP)
        });
        Rangef::new(least, most)
    }

    pub(in crate::gui::map) fn upright_broker_height(&self, look: Look) -> f32 {
        let caption = if self.holdings.is_none() { small_line(look) } else { 0.0 };
        look.head()
            + caption
            + RetainedTopic::height(look)
            + self.upright_lines_height(look)
            + TILE_GAP
    }

    /// Shows the card with its head and its lines. Returns the room between those.
    fn show_upright_frame(&self, canvas: &mut Canvas<'_>, rect: Rect) -> Rect {
        let look = canvas.look;
        self.show_background(canvas, rect);
        let mut room = rect.shrink2(vec2(look.padding(), 0.0));
        self.show_head(canvas, take_top(&mut room, look.head()));
        let lines_top = rect.bottom() - look.padding() - self.upright_lines_height(look);
        let (room, mut below) = room.split_top_bottom_at_y(lines_top);
        for line in self.upright_lines().filter(|line| line.height(look) > 0.0) {
            self.show_line(canvas, line, take_top(&mut below, line.height(look)));
        }
        room
    }

    pub(super) fn show_upright_program(&self, canvas: &mut Canvas<'_>, rect: Rect) {
        let room = self.show_upright_frame(canvas, rect);
        if canvas.look.detail == Detail::Compact {
            self.show_sensors(canvas, room);
        } else {
            self.show_large_tiles(canvas, room);
        }
    }

    /// Fills `room` with the tiles.
    fn show_large_tiles(&self, canvas: &mut Canvas<'_>, room: Rect) {
        let rows = self.tile_rows();
        let height = (room.height() + TILE_GAP) / times(rows.len()) - TILE_GAP;
        let size = vec2(tile_width(room.width()), height);
        let texts = |has_notes| TextSizes::for_width(size.x, has_notes, canvas.look.sizes);
        let texts = texts(texts(true).tile_height() <= height);
        for (row, indexes) in rows.into_iter().enumerate() {
            for (column, index) in indexes.into_iter().enumerate() {
                let offset = (size + vec2(TILE_GAP, TILE_GAP)) * vec2(times(column), times(row));
                let place = Rect::from_min_size(room.min + offset, size);
                self.show_sensor(canvas, &self.sensors[index], place, Some(texts));
            }
        }
    }

    /// The retained topics stand side by side. The head counts all retained and queued messages.
    pub(super) fn show_upright_broker(&self, canvas: &mut Canvas<'_>, rect: Rect) {
        let Canvas { look, palette, .. } = *canvas;
        let mut room = self.show_upright_frame(canvas, rect);
        if self.show_end(canvas, room) {
            return;
        }
        let shown = &self.retained[..self.retained.len().min(RETAINED_TOPICS)];
        if self.holdings.is_none() {
            let caption = take_top(&mut room, small_line(look));
            canvas.remark(caption, &self.retained_captions(shown), palette.weak);
        }
        let step = (room.width() + space::XS) / times(RETAINED_TOPICS);
        for (index, topic) in shown.iter().enumerate() {
            let left = room.left() + step * times(index);
            let size = vec2(step - space::XS, RetainedTopic::height(look));
            let place = Rect::from_min_size(pos2(left, room.top()), size);
            topic.show(canvas, canvas.id(&self.part).with(("retained", index)), &self.name, place);
        }
    }
}

fn tile_width(row_width: f32) -> f32 {
    (row_width + TILE_GAP) / times(IN_A_ROW) - TILE_GAP
}
