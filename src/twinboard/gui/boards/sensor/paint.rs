//! Paints the tile of a sensor. Its state shows in the colour, the lightness, the symbol and the text.
//!
//! A program's own sensor is a raised button with round corners, which the user clicks to change the
//! state. A sensor of another board, whose state the program has received over MQTT, is flat and square.

use std::sync::Arc;

use egui::text::LayoutJob;
use egui::{Align, Align2, Color32, FontId, Galley, Painter, Pos2, Rect, Response, Ui, pos2, vec2};
use lucide_icons::Icon;
use twinboard_messaging::program::sensor::Kept;

use super::{Note, SensorFace};
use crate::gui::context::truth::Accuracy;
use crate::gui::style::tokens::{ON_STATE, Sizes, WRONG, bold_family, radius, space};
use crate::gui::style::{text, theme};
use crate::gui::widgets::symbol;

/// How far a small button stands out, in points.
const LIFT: f32 = 3.0;
/// The radius of the corners of a tile that cannot be clicked, in points.
const SQUARE_CORNER: f32 = 2.0;
/// The height of a line of small text, as a multiple of its font size.
const LINE: f32 = 1.2;
/// The least space between a tile's state and its note, in points.
const GAP: f32 = 2.0;
/// The width of "OK" with its symbol, in font sizes.
const STATE_WIDTH: f32 = 2.48;

/// The font sizes that all tiles of a program's window share.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(crate) struct TextSizes {
    name: f32,
    pub state: f32,
    /// `None` if the tiles have no notes.
    note: Option<f32>,
}

impl TextSizes {
    /// The sizes that go with a state of this size.
    pub(crate) fn new(state: f32, has_notes: bool, sizes: Sizes) -> Self {
        let part = |part: f32| (state * part).max(sizes.small);
        Self { name: part(0.36), state, note: has_notes.then(|| part(0.28)) }
    }

    /// The largest sizes with which "OK" and its symbol fit into a tile of this width.
    pub(crate) fn for_width(width: f32, has_notes: bool, sizes: Sizes) -> Self {
        let state = (width - 2.0 * space::XS - GAP) / STATE_WIDTH;
        Self::new((state * 2.0).floor() / 2.0, has_notes, sizes)
    }

    /// The height that a tile needs for its texts. Only a tile with a note can be a button.
    pub(crate) fn tile_height(self) -> f32 {
        let note = self.note.map_or(0.0, |note| note * LINE + LIFT);
        self.name * LINE + self.state + note + space::XS
    }
}

impl SensorFace<'_> {
    pub(crate) fn paint(&self, ui: &Ui, response: &Response) {
        let painter = ui.painter();
        let rect = response.rect;
        let (face, colour) = self.paint_background(ui, response);
        let is_narrow = rect.width() < self.sizes.text * 5.5;
        let room = face.shrink2(vec2(if is_narrow { space::XS + 1.0 } else { space::S }, 0.0));
        let lines = (2..=3).rfind(|lines| rect.height() >= Self::height(self.sizes, *lines));
        match (self.text_sizes, lines) {
            (Some(sizes), _) => {
                self.paint_centred(painter, face.shrink2(vec2(space::XS, 0.0)), sizes, colour);
            }
            (None, Some(lines)) => self.paint_lines(painter, room, lines == 3, colour),
            (None, None) => self.paint_one_line(painter, room, colour),
        }
        if self.runs && matches!(self.accuracy, Accuracy::Wrong(_)) {
            symbol::wrong(painter, rect, WRONG, ON_STATE);
        }
    }

    /// Returns the part of the tile that has the texts, and their colour.
    fn paint_background(&self, ui: &Ui, response: &Response) -> (Rect, Color32) {
        let painter = ui.painter();
        let palette = theme::palette(ui);
        let rect = response.rect;
        let (fill, colour) = theme::state_colours(self.sensor.state);
        if !self.runs {
            painter.rect_filled(rect, radius::S, palette.button);
            return (rect, palette.weak);
        }
        if self.sensor.of.is_none() {
            let corner = (rect.size().min_elem() / 6.0).clamp(radius::S, 4.0 * radius::L);
            let lift =
                if response.is_pointer_button_down_on() { 1.0 } else { LIFT.max(corner / 3.0) };
            let face = rect.with_max_y(rect.bottom() - lift);
            let side = rect.with_min_y(face.bottom() - 2.0 * corner);
            painter.rect_filled(side, corner, fill.lerp_to_gamma(Color32::BLACK, 0.35));
            let light = if response.hovered() { 0.12 } else { 0.0 };
            painter.rect_filled(face, corner, fill.lerp_to_gamma(Color32::WHITE, light));
            return (face, colour);
        }
        if self.old_since.is_none() && !self.sensor.is_not_confirmed() {
            painter.rect_filled(rect, SQUARE_CORNER, fill);
            return (rect, colour);
        }
        painter.rect_filled(rect, SQUARE_CORNER, palette.card.lerp_to_gamma(fill, 0.15));
        if self.old_since.is_some() {
            symbol::hatch(painter, rect.shrink(1.0), palette.card.lerp_to_gamma(fill, 0.42));
        }
        (rect, palette.text)
    }

    /// The name, the state and the note in the middle of `room`. A long name or value gets smaller.
    fn paint_centred(&self, painter: &Painter, room: Rect, sizes: TextSizes, colour: Color32) {
        let has_spare_line = room.height() >= sizes.tile_height() + sizes.name * LINE;
        let name = self.wrapped_name(painter, sizes.name, room.width(), has_spare_line);
        let note_height = sizes.note.map_or(0.0, |size| size * LINE);
        let is_wrapped = name.rows.len() > 1;
        let for_state =
            if is_wrapped { room.height() - name.size().y - note_height } else { f32::INFINITY };
        let state = sizes.state.min(for_state.floor()).max(self.sizes.text);
        let top = room.center().y - (name.size().y + state + note_height) / 2.0;
        let middle = top + name.size().y + state / 2.0;
        painter.galley(pos2(room.center().x, top), name, colour);

        let width = self.state_width(painter, state);
        let size =
            if width > room.width() { (state * room.width() / width).floor() - 1.0 } else { state };
        let size = size.max(self.sizes.text);
        let left = room.center().x - self.state_width(painter, size).min(room.width()) / 2.0;
        self.paint_state(painter, pos2(left, middle), room.right() - left, size, colour);

        let note = sizes.note.and_then(|size| self.note_galley(painter, size, room.width()));
        if let Some(note) = note {
            let at = pos2(room.center().x, middle + state / 2.0);
            text::put(painter, at, Align2::CENTER_TOP, note, colour);
        }
    }

    /// The name in this font size or a smaller one. Unless the tile has a spare line, it wraps only in
    /// the smallest size. Its position is that of its middle.
    fn wrapped_name(
        &self,
        painter: &Painter,
        size: f32,
        width: f32,
        has_spare_line: bool,
    ) -> Arc<Galley> {
        let name = self.sensor.name.label();
        let needed = text::line(painter, &name, FontId::proportional(size), f32::INFINITY).size().x;
        // Words do not fill two lines to their ends.
        let room = if has_spare_line { 1.5 * width } else { width };
        let size = if needed > room { (size * room / needed).floor() - 1.0 } else { size };
        let font = FontId::proportional(size.max(self.sizes.small));
        let mut job = LayoutJob::simple(name, font, Color32::PLACEHOLDER, width);
        job.wrap.max_rows = 2;
        job.halign = Align::Center;
        painter.layout_job(job)
    }

    fn note_galley(&self, painter: &Painter, size: f32, width: f32) -> Option<Arc<Galley>> {
        let Note { texts, is_urgent } = self.note().filter(|_| self.runs)?;
        let font =
            if is_urgent { FontId::new(size, bold_family()) } else { FontId::proportional(size) };
        text::fitting(painter, &texts, &font, width)
    }

    /// "Sensor 2" if that fits into `width` with any digit, so that a row has one kind of names; otherwise "2".
    fn name(&self, painter: &Painter, font: &FontId, width: f32) -> String {
        let label = self.sensor.name.label();
        let Some(number) = self.sensor.name.shown_number() else { return label };
        // The mark of a wrong tile needs the corner.
        let width =
            width - if matches!(self.accuracy, Accuracy::Wrong(_)) { space::S } else { 0.0 };
        let widest = label.replace(|letter: char| letter.is_ascii_digit(), "4");
        match text::fitting(painter, &[widest], font, width) {
            Some(_) => label,
            None => number.to_string(),
        }
    }

    /// If a broker had kept the message with the state, this paints "retained" or "was queued" at the
    /// right edge of `room`, or an icon for that. `taken` is the width that must stay free. Returns
    /// the width that it has used, with a gap. It is for a tile without a line for its note.
    fn paint_kept(&self, painter: &Painter, room: Rect, taken: f32, colour: Color32) -> f32 {
        let is_plain = matches!(self.accuracy, Accuracy::Right | Accuracy::Late(_));
        let (word, icon) = match self.kept() {
            _ if !self.runs || !is_plain || self.sensor.text.is_some() => return 0.0,
            Some(Kept::Retained) => ("retained", Icon::Pin),
            Some(Kept::Session) => ("was queued", Icon::MailOpen),
            None => return 0.0,
        };
        let free = room.width() - taken;
        if let Some(galley) = text::fitting(painter, &[word], &self.sizes.small_font(), free) {
            let place =
                text::put(painter, room.right_center(), Align2::RIGHT_CENTER, galley, colour);
            return place.width() + GAP;
        }
        let size = self.sizes.small;
        if free < size {
            return 0.0;
        }
        let centre = room.right_center() - vec2(size / 2.0, 0.0);
        text::icon(painter, centre, icon, FontId { size, ..self.sizes.icon_font() }, colour);
        size + GAP
    }

    /// The width that the symbol and the value need in this font size.
    fn state_width(&self, painter: &Painter, size: f32) -> f32 {
        let font = FontId::new(size, bold_family());
        size + text::line(painter, self.value(), font, f32::INFINITY).size().x + GAP
    }

    /// The name, the state below it, and perhaps the note.
    fn paint_lines(&self, painter: &Painter, room: Rect, has_note: bool, colour: Color32) {
        let sizes = self.sizes;
        let font_size = sizes.text + 1.0;
        let small_height = (sizes.small * LINE).ceil();
        let state_height = (font_size * 1.3).ceil();
        let note_height = if has_note { small_height } else { 0.0 };
        let top = room.left_center() - vec2(0.0, (small_height + state_height + note_height) / 2.0);
        let name = self.name(painter, &sizes.small_font(), room.width());
        let name = text::line(painter, &name, sizes.small_font(), room.width());
        text::put(painter, top, Align2::LEFT_TOP, name, colour);
        let line =
            room.with_min_y(top.y + small_height).with_max_y(top.y + small_height + state_height);
        let mut width = room.width();
        if !has_note {
            width -= self.paint_kept(painter, line, self.state_width(painter, sizes.text), colour);
        }
        self.paint_state(painter, line.left_center(), width, font_size, colour);
        if has_note && let Some(note) = self.note_galley(painter, sizes.small, room.width()) {
            text::put(painter, line.left_bottom(), Align2::LEFT_TOP, note, colour);
        }
    }

    /// The name and the state side by side.
    fn paint_one_line(&self, painter: &Painter, room: Rect, colour: Color32) {
        let font_size = self.sizes.text;
        let font = self.sizes.small_font();
        let width_of = |text: &str, font| text::line(painter, text, font, f32::INFINITY).size().x;
        let state = match &self.sensor.text {
            Some(value) => width_of(value, self.sizes.bold_font()),
            None => font_size * 0.7,
        };
        let is_number = self.sensor.name.shown_number().is_some();
        let shortest_name = width_of(&self.name(painter, &font, 0.0), font.clone());
        let taken = shortest_name + space::XS + self.state_width(painter, font_size);
        let room = room.with_max_x(room.right() - self.paint_kept(painter, room, taken, colour));
        let for_name = room.width() - state - if is_number { font_size * 2.5 } else { space::XS };
        let name = self.name(painter, &font, for_name);
        let name = text::line(painter, &name, font, for_name.max(room.width() / 2.0));
        let name = text::put(painter, room.left_center(), Align2::LEFT_CENTER, name, colour);
        let left = name.right() + space::XS;
        self.paint_state(
            painter,
            pos2(left, room.center().y),
            room.right() - left,
            font_size,
            colour,
        );
    }

    /// The symbol and the value, as far as they fit into `width`. `at` is the middle of their left edge.
    fn paint_state(
        &self,
        painter: &Painter,
        at: Pos2,
        width: f32,
        font_size: f32,
        colour: Color32,
    ) {
        if !self.runs {
            let dash = text::line(painter, "–", self.sizes.font(), f32::INFINITY);
            text::put(painter, at, Align2::LEFT_CENTER, dash, colour);
            return;
        }
        let layout = |font_size: f32, width| {
            text::fitting(painter, &[self.value()], &FontId::new(font_size, bold_family()), width)
        };
        // The first of two font sizes with which the value fits beside the symbol.
        let with_symbol = [font_size, self.sizes.text]
            .into_iter()
            .find_map(|font_size| Some((font_size, layout(font_size, width - font_size)?)));
        let symbol = |font_size: f32| {
            symbol::state(
                painter,
                self.sensor.state,
                at + vec2(font_size * 0.35, 0.0),
                font_size * 0.7,
                colour,
            );
        };
        // A phone has no tooltip that would name the symbol.
        let prefers_word = self.sizes.is_touch() && layout(self.sizes.text, width).is_some();
        match with_symbol {
            Some((font_size, value)) => {
                symbol(font_size);
                text::put(painter, at + vec2(font_size, 0.0), Align2::LEFT_CENTER, value, colour);
            }
            // The symbol says all about a switch, and the value says more about any other sensor.
            None if self.sensor.text.is_none() && !prefers_word => {
                symbol(font_size.min(self.sizes.heading));
            }
            None => {
                let value = text::line(painter, self.value(), self.sizes.bold_font(), width + 1.0);
                text::put(painter, at, Align2::LEFT_CENTER, value, colour);
            }
        }
    }
}
