//! Measures and paints the cards of the nodes in the [diagram](crate::gui::map::diagram). They are
//! narrow and high, so a title wraps, and the state has a line of its own.

use std::sync::Arc;

use egui::{Color32, Galley, Rect, Ui, vec2};
use lucide_icons::Icon;

use super::{NodeCard, RetainedTopic};
use crate::gui::map::canvas::{Canvas, take_top};
use crate::gui::map::line::Line;
use crate::gui::map::look::Look;
use crate::gui::style::text::{how_many, times};
use crate::gui::style::tokens::space;
use crate::gui::texts::event_text::{self, Level};

/// A broker has room for the states of at least this many topics.
pub(super) const RETAINED_TOPICS: usize = 2;
/// A program with more sensors than this gets a wide card.
const FEW_SENSORS: usize = 3;
/// The width of a card with all switches of a program in one row, in font sizes.
const SWITCHES_WIDTH: f32 = 21.0;

/// The height of a line with a state or a caption.
pub(super) fn small_line(look: Look) -> f32 {
    (look.sizes.small * 1.45).round()
}

impl NodeCard {
    pub(in crate::gui::map) fn has_few_sensors(&self) -> bool {
        self.sensors.len() <= FEW_SENSORS
    }

    /// The title on a card of this width, wrapped beside its buttons.
    fn wrapped_title(&self, ui: &Ui, look: Look, width: f32) -> Arc<Galley> {
        let buttons = look.sizes.target * if self.can_stop { 2.0 } else { 1.0 };
        let room = width - 2.0 * look.padding() - buttons + space::XS;
        ui.painter().layout(self.title.clone(), look.sizes.bold_font(), Color32::PLACEHOLDER, room)
    }

    /// A card with few sensors has the height for two rows of switches, and one with many the width for one.
    fn switch_rows(&self, look: Look, width: f32) -> f32 {
        let is_narrow = width < SWITCHES_WIDTH * look.sizes.text;
        if self.has_switches && self.has_few_sensors() && is_narrow { 2.0 } else { 1.0 }
    }

    fn line_height(&self, line: &Line, look: Look, width: f32) -> f32 {
        match line {
            Line::Session(_) => self.switch_rows(look, width) * look.sizes.target,
            _ => line.height(look),
        }
    }

    pub(in crate::gui::map) fn program_height(&self, ui: &Ui, look: Look, width: f32) -> f32 {
        let head = look.head().max(self.wrapped_title(ui, look, width).size().y + space::S);
        let room = Rect::from_min_size(egui::Pos2::ZERO, vec2(width - 2.0 * look.padding(), 0.0));
        let tiles = self.sensor_places(room, look).iter().map(Rect::bottom).fold(0.0, f32::max);
        let lines: f32 = self.lines.iter().map(|line| self.line_height(line, look, width)).sum();
        head + small_line(look) + tiles + lines + space::XS
    }

    pub(in crate::gui::map) fn broker_height(&self, look: Look) -> f32 {
        let topics = times(self.retained.len().min(RETAINED_TOPICS)) * RetainedTopic::height(look);
        look.head()
            + 2.0 * small_line(look)
            + topics
            + look.sizes.line()
            + look.sizes.target
            + space::S
    }

    /// Shows the card, its title with the buttons, and its state. Returns the room below them.
    fn show_top(&self, canvas: &mut Canvas<'_>, rect: Rect) -> Rect {
        let Canvas { ui, look, palette, .. } = *canvas;
        self.show_background(canvas, rect);
        let mut room = rect.shrink2(vec2(look.padding(), 0.0));
        let title = self.wrapped_title(ui, look, rect.width());
        let mut head = take_top(&mut room, look.head().max(title.size().y + space::S));
        let buttons = look.sizes.target * if self.can_stop { 2.0 } else { 1.0 };
        self.show_buttons(canvas, head);
        if title.size().x + look.sizes.icon_font().size + space::XS + buttons <= head.width() {
            head = canvas.icon(head, self.icon, palette.weak);
        }
        let corner = head.left_center() - vec2(0.0, title.size().y / 2.0);
        ui.painter().galley(corner, title, if self.runs { palette.text } else { palette.weak });

        // The line is close to the title, which has spare room around it.
        let line = take_top(&mut room, small_line(look)).translate(vec2(0.0, -space::XS));
        let (texts, level) = self.state_texts(look);
        canvas.dot(line.left_center() + vec2(space::XS, 0.0), level);
        let line = line.with_min_x(line.left() + space::M + 2.0);
        if level == Level::Good {
            canvas.remark(line, &[&self.remarks[..], &texts].concat(), palette.weak);
        } else {
            canvas.remark(line, &texts, event_text::state_colour(palette, level));
        }
        room
    }

    pub(in crate::gui::map) fn show_program(&self, canvas: &mut Canvas<'_>, rect: Rect) {
        let look = canvas.look;
        if look.is_upright() {
            return self.show_upright_program(canvas, rect);
        }
        let mut room = self.show_top(canvas, rect);
        room.min.y = self.show_sensors(canvas, room);
        for line in &self.lines {
            let place = take_top(&mut room, self.line_height(line, look, rect.width()));
            if place.height() > 0.0 {
                self.show_line(canvas, line, place);
            }
        }
    }

    pub(in crate::gui::map) fn show_broker(&self, canvas: &mut Canvas<'_>, rect: Rect) {
        let Canvas { look, palette, .. } = *canvas;
        if look.is_upright() {
            return self.show_upright_broker(canvas, rect);
        }
        let room = self.show_top(canvas, rect);
        let (room, foot) =
            room.split_top_bottom_at_y(room.bottom() - look.sizes.target - space::XS);
        let (mut room, queue) = room.split_top_bottom_at_y(room.bottom() - look.sizes.line());
        if !self.show_end(canvas, room) {
            let caption = take_top(&mut room, small_line(look));
            let height = RetainedTopic::height(look);
            let shown = &self.retained[..how_many(room.height(), height).min(self.retained.len())];
            canvas.remark(caption, &self.retained_captions(shown), palette.weak);
            for (index, topic) in shown.iter().enumerate() {
                let id = canvas.id(&self.part).with(("retained", index));
                topic.show(canvas, id, &self.name, take_top(&mut room, height));
            }
            if let Some(holdings) = self.holdings.as_ref().filter(|it| it.pending.total > 0) {
                let tint = event_text::tint(palette, Level::Warn);
                canvas.chip(queue, Icon::Mail, &holdings.pending.short(), tint);
            }
        }
        self.show_switches(canvas, foot.with_min_y(foot.top() + space::XS), "");
    }

    /// If the broker has ended, says so in `room`, in place of what it retains. Returns whether it has.
    pub(super) fn show_end(&self, canvas: &Canvas<'_>, room: Rect) -> bool {
        let Canvas { ui, look, palette, .. } = *canvas;
        let Some(texts) = self.holdings.as_ref().and_then(|it| it.after_end.as_ref()) else {
            return false;
        };
        let words = texts.first().cloned().unwrap_or_default();
        let galley =
            ui.painter().layout(words, look.sizes.small_font(), palette.weak, room.width());
        ui.painter().galley(room.min, galley, palette.weak);
        true
    }

    /// The caption above the retained states, in ever fewer words. It counts the messages that are not `shown`.
    pub(super) fn retained_captions(&self, shown: &[RetainedTopic]) -> Vec<String> {
        let Some(holdings) = &self.holdings else {
            return ["Retained, as last seen", "Last seen"].map(str::to_owned).to_vec();
        };
        match holdings.retained.saturating_sub(shown.iter().filter(|it| it.has_message()).count()) {
            0 => vec!["Retained".to_owned()],
            more => vec![
                format!("Retained, and {more} more"),
                format!("{} retained", holdings.retained),
            ],
        }
    }
}
