//! Paints one sensor, in a program's window and on the map. Colour, symbol and text all show its
//! state.
//!
//! A program's own sensor is a raised button, which the user clicks to change the state. A sensor
//! of another board, whose state the program has received over MQTT, is a flat, pale tile. With
//! enough room, a third line gives the origin of the state, such as "retained" or "clicked".
//!
//! `SensorState::of` names the other board, and is `None` for an own sensor. A switch is a sensor
//! with only OK and KO; any other has its value in `text`, such as a temperature.

use std::time::Duration;

use egui::{
    Align2, Color32, CursorIcon, FontId, Id, Painter, Pos2, Rect, Response, Role, Sense, Ui,
    WidgetInfo, pos2, vec2,
};
use twinboard_messaging::program::sensor::{Kept, Liveness, StateMessage};
use twinboard_messaging::program::{Origin, SensorState};

use lucide_icons::Icon;

use crate::gui::context::clock::Clock;
use crate::gui::context::truth::{self, Accuracy, USUAL_DELAY};
use crate::gui::style::tokens::WRONG;
use crate::gui::style::tokens::{ON_STATE, Sizes, bold_family, radius, space};
use crate::gui::style::{text, theme};
use crate::gui::texts::names;
use crate::gui::widgets::symbol;

/// How far a button stands out, in points.
const LIFT: f32 = 3.0;

/// A sensor, and what its look depends on.
#[derive(Debug, Clone, Copy)]
pub(crate) struct SensorFace<'a> {
    pub sensor: &'a SensorState,
    pub clock: &'a Clock,
    /// Since when the state may be out of date. It is hatched then.
    pub old_since: Option<Duration>,
    /// Whether the shown state is the sensor's true state.
    pub accuracy: &'a Accuracy,
    /// Whether its program runs. Otherwise it is grey, and shows no state.
    pub runs: bool,
    pub sizes: Sizes,
}

impl SensorFace<'_> {
    /// The height for one line with name and state, for two lines, or for a third one with the origin.
    pub(crate) fn height(sizes: Sizes, lines: u8) -> f32 {
        let small = (sizes.small * 1.2).ceil();
        sizes.line() + small * f32::from(lines - 1) + if lines == 1 { radius::S } else { space::S }
    }

    /// The least width of a tile with this many lines in which no text is cut. A number and a symbol need less than a
    /// name and a value.
    pub(crate) fn width(sensor: &SensorState, sizes: Sizes, lines: u8) -> f32 {
        if sensor.name.number().is_some() && sensor.text.is_none() {
            return (sizes.text * 2.4).max(if sensor.of.is_none() { sizes.target } else { 0.0 });
        }
        // These widths are in font sizes: half of one for each letter, and the rest for the padding
        // and, on a single line, the value.
        let name = text::times(sensor.name.as_str().chars().count()) * 0.5;
        sizes.text * (name + if lines == 1 { 5.5 } else { 1.5 }).clamp(8.0, 16.0)
    }

    /// Shows the sensor in `rect`. `label` is its accessible name.
    pub(crate) fn show(&self, ui: &Ui, id: Id, rect: Rect, label: &str) -> Response {
        let is_own = self.sensor.of.is_none();
        let (sense, role) =
            if is_own { (Sense::click(), Role::Button) } else { (Sense::hover(), Role::Label) };
        let response = ui.interact(rect, id, sense);
        response.widget_info(|| WidgetInfo::labeled(role, true, label));
        if response.gained_focus() {
            response.scroll_to_me(None);
        }
        let is_wrong = self.runs && matches!(self.accuracy, Accuracy::Wrong(_));
        let is_marked = truth::lasts(ui, id.with("wrong"), is_wrong, USUAL_DELAY);
        if ui.is_rect_visible(rect) {
            // A state that is wrong only for the usual delay of a message is painted as right.
            let accuracy = if is_wrong && !is_marked { &Accuracy::Right } else { self.accuracy };
            let stand_in = self.stand_in(rect.height());
            let sensor = stand_in.as_ref().unwrap_or(self.sensor);
            SensorFace { sensor, accuracy, ..*self }.paint(ui, &response);
        }
        let (response, hint) = match (self.runs, is_own) {
            (false, _) => (response, "Its program does not run".to_owned()),
            (true, false) => (response, self.label()),
            (true, true) => (
                response.on_hover_cursor(CursorIcon::PointingHand),
                format!("{}. Click to change it.", self.label()),
            ),
        };
        // A program's window can be narrower than a tooltip.
        response.on_hover_ui(|ui| {
            ui.set_max_width(
                ui.spacing().tooltip_width.min(ui.ctx().content_rect().width() - space::XL),
            );
            ui.label(hint);
        })
    }

    /// The sensor with a word in place of its value, if a tile of this height must not show that value.
    fn stand_in(&self, height: f32) -> Option<SensorState> {
        let word = match self.accuracy {
            // Without a line for its origin, an offline tile says that instead of its old value.
            Accuracy::Offline if height < Self::height(self.sizes, 3) => "offline",
            Accuracy::Waiting => "Waiting",
            _ => return None,
        };
        Some(SensorState { state: None, text: Some(word.into()), ..self.sensor.clone() })
    }

    /// The accessible name: "Sensor 2: KO, clicked here 12:03:04, not acknowledged".
    pub(crate) fn label(&self) -> String {
        let name = text::capitalized(&self.sensor.name.title());
        let value = self.value();
        let mut label = format!("{name}: {value}, {}", self.origins()[0]);
        if self.sensor.unsent {
            label += ", not acknowledged";
        }
        if let Some(at) = self.old_since {
            label += &format!(", as of {}", self.clock.hms(at));
        }
        label + &self.accuracy.remark()
    }

    /// The accessible name outside the window of its program, which has this name.
    pub(crate) fn label_in(&self, program: &str) -> String {
        let sensor = self.sensor;
        let title = sensor.name.title();
        let now = if self.runs { sensor.words() } else { "nothing" };
        let label = match (&sensor.of, self.old_since) {
            (None, _) => format!("Click {title} of {program}, now {now}"),
            (Some(_), None) if sensor.is_not_confirmed() => {
                format!("{program} shows {title} as {now}; this is not confirmed")
            }
            (Some(_), None) => format!("{program} shows {title} as {now}"),
            (Some(_), Some(_)) => {
                format!("{program} shows {title} as {now}; this may be out of date")
            }
        };
        label + &self.accuracy.remark()
    }

    /// The value in words, or the state of a switch.
    fn value(&self) -> &str {
        self.sensor.text.as_deref().unwrap_or_else(|| state_text(self.sensor.state))
    }

    /// Texts that say where the program has the state from, from the longest to the shortest. The first one has the time.
    fn origins(&self) -> Vec<String> {
        let sensor = self.sensor;
        match sensor.liveness() {
            Liveness::Gone { since } => {
                let long = format!("no heartbeat since {}", self.clock.hms(since));
                return vec![long, "out of date".to_owned(), "stale".to_owned()];
            }
            Liveness::Alive | Liveness::NotConfirmed if self.old_since.is_some() => {
                return ["out of date", "stale"].map(str::to_owned).to_vec();
            }
            Liveness::NotConfirmed => {
                return ["not confirmed", "unsure"].map(str::to_owned).to_vec();
            }
            Liveness::Alive | Liveness::NotWatched => {}
        }
        if let Accuracy::Late(delay) = self.accuracy {
            let late =
                format!("{} late", text::duration((*delay + Duration::from_millis(500)).as_secs()));
            return vec![format!("arrived {late}"), late, "late".to_owned()];
        }
        // `kept` tells how a broker had stored the message: as a retained one, or in a queue.
        let (long, short) = match (sensor.origin.map(|(origin, _)| origin), &sensor.message) {
            (_, Some(StateMessage { topic, kept: Some(Kept::Retained), .. })) => {
                (format!("from the retained message on {topic}"), "retained")
            }
            (_, Some(StateMessage { kept: Some(Kept::Session), .. })) => {
                ("from its session's queue".to_owned(), "from queue")
            }
            (_, Some(_)) | (Some(Origin::Live), _) => ("arrived live".to_owned(), "live"),
            (Some(Origin::Clicked), _) => ("clicked here".to_owned(), "clicked"),
            (Some(Origin::Measured), _) => ("measured".to_owned(), "measured"),
            (Some(Origin::Restored), _) => ("restored".to_owned(), "restored"),
            (Some(Origin::Assumed), _) => ("default".to_owned(), "default"),
            (None, _) => ("nothing known yet".to_owned(), "no value"),
        };
        let Some((_, at)) = sensor.origin else { return vec![long, short.to_owned()] };
        let time = self.clock.hms(at);
        vec![format!("{long} {time}"), format!("{short} {time}"), long, short.to_owned()]
    }

    /// Paints the background (grey, a raised button or a pale tile), and as many lines as fit.
    pub(crate) fn paint(&self, ui: &Ui, response: &Response) {
        let painter = ui.painter();
        let palette = theme::palette(ui);
        let rect = response.rect;
        let fill = theme::state_fill(self.sensor.state);
        let (face, colour) = if !self.runs {
            painter.rect_filled(rect, radius::S, palette.button);
            (rect, palette.weak)
        } else if self.sensor.of.is_none() {
            let is_pressed = response.is_pointer_button_down_on();
            let face = rect.with_max_y(rect.bottom() - if is_pressed { 1.0 } else { LIFT });
            let side = rect.with_min_y(face.bottom() - 2.0 * radius::S);
            painter.rect_filled(side, radius::S, fill.lerp_to_gamma(Color32::BLACK, 0.35));
            let light = if response.hovered() { 0.14 } else { 0.0 };
            painter.rect_filled(face, radius::S, fill.lerp_to_gamma(Color32::WHITE, light));
            (face, ON_STATE)
        } else {
            let is_old = self.old_since.is_some();
            let pale = palette.card.lerp_to_gamma(fill, 0.3);
            painter.rect_filled(
                rect,
                radius::S,
                if is_old || self.sensor.is_not_confirmed() {
                    pale.lerp_to_gamma(palette.card, 0.7)
                } else {
                    pale
                },
            );
            if is_old {
                symbol::hatch(painter, rect.shrink(2.0), pale);
            }
            (rect, palette.text)
        };
        let is_narrow = rect.width() < self.sizes.text * 5.5;
        let room = face.shrink2(vec2(if is_narrow { space::XS + 1.0 } else { space::S }, 0.0));
        let lines = (2..=3).rfind(|lines| rect.height() >= Self::height(self.sizes, *lines));
        match lines {
            Some(lines) => self.paint_lines(painter, room, lines == 3, colour),
            None => self.paint_one_line(painter, room, colour),
        }
        if self.runs && matches!(self.accuracy, Accuracy::Wrong(_)) {
            symbol::wrong(painter, rect, WRONG, ON_STATE);
        }
    }

    /// "Sensor 2" if that fits into `width` with any digit, so that a row has one kind of names; otherwise "2".
    fn name(&self, painter: &Painter, font: &FontId, width: f32) -> String {
        // The mark of a wrong tile needs the corner.
        let width =
            width - if matches!(self.accuracy, Accuracy::Wrong(_)) { space::S } else { 0.0 };
        let title = names::in_words(&self.sensor.name.title());
        let widest = title.replace(|letter: char| letter.is_ascii_digit(), "4");
        match text::fitting(painter, &[widest], font, width) {
            Some(_) => title,
            None => names::in_words(self.sensor.name.as_str()),
        }
    }

    /// If a broker had kept the message with the state, this paints "retained" or "from queue" at the right edge of `room`,
    /// or an icon for that. `taken` is the width that must stay free. Returns the width that it has
    /// used. It is for a tile without a line for its origin.
    fn paint_kept(&self, painter: &Painter, room: Rect, taken: f32, colour: Color32) -> f32 {
        let is_plain = matches!(self.accuracy, Accuracy::Right | Accuracy::Late(_));
        let (word, icon) = match self.sensor.message.as_ref().and_then(|message| message.kept) {
            _ if !self.runs || !is_plain || self.sensor.text.is_some() => return 0.0,
            Some(Kept::Retained) => ("retained", Icon::Pin),
            Some(Kept::Session) => ("from queue", Icon::MailOpen),
            None => return 0.0,
        };
        let free = room.width() - taken;
        if let Some(galley) = text::fitting(painter, &[word], &self.sizes.small_font(), free) {
            let place =
                text::put(painter, room.right_center(), Align2::RIGHT_CENTER, galley, colour);
            return place.width();
        }
        let size = self.sizes.small;
        if free < size {
            return 0.0;
        }
        let centre = room.right_center() - vec2(size / 2.0, 0.0);
        text::icon(painter, centre, icon, FontId { size, ..self.sizes.icon_font() }, colour);
        size
    }

    /// The width that the symbol and the value need, with a gap after them.
    fn state_width(&self, painter: &Painter) -> f32 {
        let value = text::line(painter, self.value(), self.sizes.bold_font(), f32::INFINITY);
        self.sizes.text + value.size().x + 2.0
    }

    /// The name, the state below it, and perhaps the origin.
    fn paint_lines(&self, painter: &Painter, room: Rect, has_origin: bool, colour: Color32) {
        let sizes = self.sizes;
        // A large sensor is read from far away.
        let is_large =
            room.height() > 1.5 * Self::height(sizes, 3) && room.width() > sizes.text * 7.5;
        let (name_font, font_size) = if is_large {
            (sizes.font(), sizes.text * 2.0)
        } else {
            (sizes.small_font(), sizes.text + 1.0)
        };
        let name_height = (name_font.size * 1.2).ceil();
        let state_height = (font_size * 1.3).ceil();
        let origin_height = if has_origin { (sizes.small * 1.2).ceil() } else { 0.0 };
        let top =
            room.left_center() - vec2(0.0, (name_height + state_height + origin_height) / 2.0);
        let galley = text::line(
            painter,
            &self.name(painter, &name_font, room.width()),
            name_font,
            room.width(),
        );
        text::put(painter, top, Align2::LEFT_TOP, galley, colour);
        let mut width = room.width();
        if !has_origin {
            let line =
                room.with_min_y(top.y + name_height).with_max_y(top.y + name_height + state_height);
            width -= self.paint_kept(painter, line, self.state_width(painter), colour);
        }
        self.paint_state(
            painter,
            top + vec2(0.0, name_height + state_height / 2.0),
            width,
            font_size,
            colour,
        );
        if has_origin && self.runs {
            let (texts, font) = self.third_line();
            if let Some(galley) = text::fitting(painter, &texts, &font, room.width()) {
                let at = top + vec2(0.0, name_height + state_height);
                text::put(painter, at, Align2::LEFT_TOP, galley, colour);
            }
        }
    }

    /// The texts for the line below the state, from the longest to the shortest, and their font. They say what is wrong with
    /// the state, or else where it comes from.
    fn third_line(&self) -> (Vec<String>, FontId) {
        let bold = FontId::new(self.sizes.small, bold_family());
        let owned = |texts: [&str; 2]| texts.map(str::to_owned).to_vec();
        match self.accuracy {
            Accuracy::Wrong(truth) => {
                let long = format!("wrong: it is {truth}");
                (vec![long, format!("really {truth}"), "wrong".to_owned()], bold)
            }
            Accuracy::Offline => (owned(["device is offline", "offline"]), bold),
            Accuracy::Waiting => {
                (owned(["for the next message", "for a message"]), self.sizes.small_font())
            }
            _ if self.sensor.unsent => (owned(["not acknowledged", "no ack yet"]), bold),
            _ => (self.origins(), self.sizes.small_font()),
        }
    }

    /// The name and the state side by side.
    fn paint_one_line(&self, painter: &Painter, room: Rect, colour: Color32) {
        let font_size = self.sizes.text;
        let whole = text::line(painter, self.value(), self.sizes.bold_font(), f32::INFINITY);
        let state = if self.sensor.text.is_some() { whole.size().x } else { font_size * 0.7 };
        let is_number = self.sensor.name.number().is_some();
        let taken = if is_number { font_size + self.state_width(painter) } else { room.width() };
        let room = room.with_max_x(room.right() - self.paint_kept(painter, room, taken, colour));
        let for_name = room.width() - state - if is_number { font_size * 2.5 } else { space::XS };
        let font = self.sizes.small_font();
        let name = text::line(
            painter,
            &self.name(painter, &font, for_name),
            font,
            for_name.max(room.width() / 2.0),
        );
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
        match with_symbol {
            Some((font_size, value)) => {
                symbol(font_size);
                text::put(painter, at + vec2(font_size, 0.0), Align2::LEFT_CENTER, value, colour);
            }
            // The symbol says all about a switch, and the value says more about any other sensor.
            None if self.sensor.text.is_none() => symbol(font_size.min(self.sizes.heading)),
            None => {
                let value = text::line(painter, self.value(), self.sizes.bold_font(), width + 1.0);
                text::put(painter, at, Align2::LEFT_CENTER, value, colour);
            }
        }
    }
}

/// The state in words.
pub(crate) fn state_text(state: Option<bool>) -> &'static str {
    match state {
        Some(true) => "OK",
        Some(false) => "KO",
        None => "Unknown",
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::gui::fixtures;

    #[test]
    fn the_accessible_name_of_a_sensor() {
        let clock = &Clock::new(&fixtures::dual_board());
        let check = |state, origin: Option<Origin>, unsent, as_of: Option<u64>, expected: &str| {
            let origin = origin.map(|origin| (origin, Duration::from_secs(4)));
            let unknown = SensorState::unknown(2.into(), 0);
            let sensor = SensorState { state, origin, unsent, ..unknown };
            let old_since = as_of.map(Duration::from_secs);
            let sizes = Sizes::DESKTOP;
            let face = SensorFace {
                sensor: &sensor,
                clock,
                old_since,
                accuracy: &Accuracy::Right,
                runs: true,
                sizes,
            };
            assert_eq!(face.label(), expected);
        };
        // The arguments: the state, its origin, whether it is unsent, and since which second it is
        // old.
        let ok = Some(true);
        let ko = Some(false);
        check(
            ko,
            Some(Origin::Clicked),
            true,
            None,
            "Sensor 2: KO, clicked here 12:00:04, not acknowledged",
        );
        check(ok, Some(Origin::Live), false, None, "Sensor 2: OK, arrived live 12:00:04");
        check(
            ok,
            Some(Origin::Restored),
            false,
            Some(9),
            "Sensor 2: OK, restored 12:00:04, as of 12:00:09",
        );
        check(ok, Some(Origin::Assumed), false, None, "Sensor 2: OK, default 12:00:04");
        check(None, None, false, None, "Sensor 2: Unknown, nothing known yet");
    }
}
