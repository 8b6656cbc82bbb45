//! Shows one sensor, in a program's window and on the map. This file decides what its tile says, and
//! `paint` draws that.
//!
//! `SensorState::of` names the other board, and is `None` for an own sensor. A switch is a sensor
//! with only OK and KO; any other has its value in `text`, such as a temperature.

mod paint;

use std::time::Duration;

use egui::{CursorIcon, Id, Rect, Response, Role, Sense, Ui, WidgetInfo};
use twinboard_messaging::program::sensor::{Kept, Liveness, StateMessage};
use twinboard_messaging::program::{Origin, ProgramState, SensorState};

pub(crate) use self::paint::TextSizes;
use crate::gui::context::clock::Clock;
use crate::gui::context::truth::{self, Accuracy, USUAL_DELAY};
use crate::gui::style::text;
use crate::gui::style::tokens::{Sizes, radius, space};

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
    /// Whether its program has done something since. That ends the notes "restored" and "was queued".
    pub has_newer_event: bool,
    pub sizes: Sizes,
    /// The sizes of large, centred texts, as in a program's window. A small tile has none of its own.
    pub text_sizes: Option<TextSizes>,
}

impl SensorFace<'_> {
    /// The height for one line with name and state, for two lines, or for a third one with the note.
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
        // and, on a single line, the value and its mark.
        let name = text::times(sensor.name.as_str().chars().count()) * 0.5;
        sizes.text * (name + if lines == 1 { 5.5 } else { 1.5 }).clamp(8.0, 22.0)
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
            // Without a line for its note, an offline tile says that instead of its old value.
            Accuracy::Offline if height < Self::height(self.sizes, 3) => "offline",
            Accuracy::Waiting => "Waiting",
            _ => return None,
        };
        Some(SensorState { state: None, text: Some(word.into()), ..self.sensor.clone() })
    }

    /// The accessible name: "Sensor 2: KO, clicked here 12:03:04, not acknowledged".
    pub(crate) fn label(&self) -> String {
        let name = self.sensor.name.label();
        let value = self.value();
        let mut label = format!("{name}: {value}, {}", self.origin());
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

    /// Why the state cannot be trusted, or how late it has come; from the longest text to the shortest.
    fn doubts(&self) -> Option<Vec<String>> {
        let texts = match self.sensor.liveness() {
            Liveness::Gone { since } => {
                let long = format!("no heartbeat since {}", self.clock.hms(since));
                return Some(vec![long, "out of date".to_owned(), "stale".to_owned()]);
            }
            Liveness::Alive | Liveness::NotConfirmed if self.old_since.is_some() => {
                ["out of date", "stale"]
            }
            Liveness::NotConfirmed => ["not confirmed", "unsure"],
            Liveness::Alive | Liveness::NotWatched => {
                let Accuracy::Late(delay) = self.accuracy else { return None };
                let delay = text::duration((*delay + Duration::from_millis(500)).as_secs());
                let late = format!("{delay} late");
                return Some(vec![format!("arrived {late}"), late, "late".to_owned()]);
            }
        };
        Some(texts.map(str::to_owned).to_vec())
    }

    /// Where the program has the state from, and since when.
    fn origin(&self) -> String {
        if let Some(mut doubts) = self.doubts() {
            return doubts.swap_remove(0);
        }
        let Some((origin, at)) = self.sensor.origin else { return "nothing known yet".to_owned() };
        let words = match (origin, &self.sensor.message) {
            (_, Some(StateMessage { topic, kept: Some(Kept::Retained), .. })) => {
                &format!("from the retained message on {topic}")
            }
            (_, Some(StateMessage { kept: Some(Kept::Session), .. })) => "from its session's queue",
            (_, Some(_)) | (Origin::Live, _) => "arrived live",
            (Origin::Clicked, _) => "clicked here",
            (Origin::Measured, _) => "measured",
            (Origin::Restored, _) => "restored",
            (Origin::Assumed, _) => "default",
        };
        format!("{words} {}", self.clock.hms(at))
    }

    /// Where a broker had kept the message with the state, if it had.
    fn kept(&self) -> Option<Kept> {
        self.sensor.message.as_ref()?.kept.filter(|_| !self.has_newer_event)
    }

    /// The note below the state: what is wrong with it, or else where it comes from. A state that
    /// has simply arrived or was measured needs none.
    fn note(&self) -> Option<Note> {
        let note = |texts: &[&str], is_urgent| {
            Some(Note { texts: texts.iter().map(|text| (*text).to_owned()).collect(), is_urgent })
        };
        match self.accuracy {
            Accuracy::Wrong(truth) => {
                let long = format!("wrong: it is {truth}");
                return note(&[&long, &format!("really {truth}"), "wrong"], true);
            }
            Accuracy::Offline => return note(&["device is offline", "offline"], true),
            Accuracy::Waiting => return note(&["for the next message", "for a message"], false),
            Accuracy::Right | Accuracy::Late(_) => {}
        }
        if self.sensor.unsent {
            return note(&["not acknowledged", "no ack yet"], true);
        }
        if let Some(texts) = self.doubts() {
            return Some(Note { texts, is_urgent: false });
        }
        match (self.sensor.origin?.0, self.kept()) {
            (_, Some(Kept::Session)) => note(&["was queued", "queued"], false),
            (_, Some(Kept::Retained)) => note(&["restored"], false),
            (Origin::Restored, None) if self.sensor.of.is_none() && !self.has_newer_event => {
                note(&["restored"], false)
            }
            (Origin::Clicked, None) => note(&["clicked"], false),
            (Origin::Assumed, None) => note(&["default"], false),
            (Origin::Live | Origin::Measured | Origin::Restored, None) => None,
        }
    }
}

/// Whether another sensor of the program has changed after this one. For a received sensor, any
/// later message with states counts, too.
pub(crate) fn has_newer_event(program: &ProgramState, sensor: &SensorState) -> bool {
    let changed_at = |sensor: &SensorState| sensor.origin.map(|(_, at)| at);
    let mut all = program.own_sensors.iter().chain(&program.remote_sensors);
    let confirmed_at =
        program.last_received.as_ref().filter(|_| sensor.of.is_some()).map(|(at, _)| *at);
    confirmed_at > changed_at(sensor) || all.any(|other| changed_at(other) > changed_at(sensor))
}

/// The last line of a tile.
struct Note {
    /// From the longest wording to the shortest.
    texts: Vec<String>,
    /// Whether it is bold.
    is_urgent: bool,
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
                has_newer_event: false,
                sizes,
                text_sizes: None,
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
