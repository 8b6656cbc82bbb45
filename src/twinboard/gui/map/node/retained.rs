//! The states in a broker's retained messages, as the programs would read them. The diagram and a
//! lesson with settings show them, so that one sees the two brokers disagree.

use egui::{Rect, vec2};
use lucide_icons::Icon;
use twinboard_execution::world::Snapshot;
use twinboard_execution::world::snapshot::{BrokerView, HostView};
use twinboard_messaging::mqtt::Topic;
use twinboard_messaging::program::sensors::SensorTopic;
use twinboard_messaging::program::{SensorState, Setup};
use twinboard_messaging::text::visible;

use super::Sources;
use crate::gui::map::canvas::{Canvas, take_top};
use crate::gui::map::look::Look;
use crate::gui::style::text::times;
use crate::gui::style::theme;
use crate::gui::style::tokens::space;
use crate::gui::texts::event_text::{self, Level};
use crate::gui::widgets::{controls, symbol};

/// The distance between the squares of two states, in points.
const GAP: f32 = 2.0;

/// A topic on which programs exchange states, and what one broker retains on it.
#[derive(Debug)]
pub(crate) struct RetainedTopic {
    pub topic: Topic,
    pub states: RetainedStates,
    /// Whether the broker does not report what it retains, so that this is what a cable has last seen.
    pub is_last_seen: bool,
}

#[derive(Debug)]
pub(crate) enum RetainedStates {
    Known(Vec<SensorState>),
    /// The broker has no retained message on the topic.
    Nothing,
    /// The programs would ignore the message.
    Unreadable,
    /// The Lab cannot tell whether the broker has one.
    Unknown,
}

impl RetainedTopic {
    /// One for each topic with states, in the order of the programs. The disk of a broker that has ended is not read.
    pub(super) fn all_of(sources: &Sources<'_>, host: &HostView, broker: &BrokerView) -> Vec<Self> {
        let snapshot = sources.cx;
        let is_list_complete = broker.reports_status
            && broker.retained.iter().filter(|it| !it.topic.is_dollar()).count()
                >= broker.counts.retained;
        let all = readers(snapshot).into_iter().map(|(setup, rules)| {
            let topic = rules.topic.clone();
            let earlier = sources.traffic.earlier_retained(&host.name, &topic);
            let payload = if let Some(earlier) = earlier {
                earlier.payload.as_ref()
            } else if broker.reports_status {
                broker.retained.iter().find(|it| it.topic == topic).map(|it| &it.payload)
            } else {
                let seen = snapshot.lab.topics.get(&host.name).and_then(|table| table.get(&topic));
                seen.and_then(|state| state.retained.as_ref()).map(|it| &it.payload)
            };
            let states = match payload.filter(|_| broker.run.is_alive()) {
                Some(payload) if payload.is_empty() => RetainedStates::Nothing,
                Some(payload) => setup
                    .states_in(rules, payload)
                    .map_or(RetainedStates::Unreadable, RetainedStates::Known),
                None if earlier.is_none() && is_list_complete && broker.run.is_alive() => {
                    RetainedStates::Nothing
                }
                None => RetainedStates::Unknown,
            };
            Self { topic, states, is_last_seen: !broker.reports_status }
        });
        all.collect()
    }

    pub(super) fn has_message(&self) -> bool {
        matches!(self.states, RetainedStates::Known(_) | RetainedStates::Unreadable)
    }

    pub(super) fn height(look: Look) -> f32 {
        2.0 * look.sizes.line() + space::XS
    }

    /// "Board 1's broker retains on sensors/card1: sensor 1 OK, sensor 2 KO".
    fn description(&self, broker: &str) -> String {
        let topic = visible(&self.topic);
        let what = match &self.states {
            RetainedStates::Known(states) => {
                let all = states.iter().map(|it| format!("{} {}", it.name.title(), it.words()));
                all.collect::<Vec<_>>().join(", ")
            }
            RetainedStates::Nothing => "nothing".to_owned(),
            RetainedStates::Unreadable => "a payload without states".to_owned(),
            RetainedStates::Unknown => {
                return format!("It is not known what {broker} retains on {topic}");
            }
        };
        let verb = if self.is_last_seen { "was last seen to retain" } else { "retains" };
        format!("{broker} {verb} on {topic}: {what}")
    }

    /// Shows the topic, and its states below it, or beside it in a single line. `broker` is the broker's name.
    pub(in crate::gui::map) fn show(
        &self,
        canvas: &Canvas<'_>,
        id: egui::Id,
        broker: &str,
        mut room: Rect,
    ) {
        let Canvas { look, palette, .. } = *canvas;
        let description = self.description(broker);
        controls::name_painted(canvas.ui, id, room, &description).on_hover_text(description);
        let tint = if self.has_message() {
            (palette.accent_fill, palette.accent)
        } else {
            event_text::tint(palette, Level::Normal)
        };
        let topic = visible(&self.topic);
        let end = topic.rsplit_once('/').map(|(_, last)| format!("…/{last}"));
        let (for_topic, row) = if room.height() < 2.0 * look.sizes.line() {
            room.shrink2(vec2(0.0, GAP / 2.0)).split_left_right_at_fraction(0.52)
        } else {
            let for_topic = take_top(&mut room, look.sizes.line());
            room.min.y += GAP;
            (for_topic, take_top(&mut room, look.sizes.line() - 1.0))
        };
        let is_long = canvas.chip_width(&topic) > for_topic.width();
        canvas.chip(for_topic, Icon::Pin, &end.filter(|_| is_long).unwrap_or(topic), tint);
        let words = match &self.states {
            RetainedStates::Known(states) => return show_states(canvas, states, row),
            RetainedStates::Nothing => "no message",
            RetainedStates::Unreadable => "not readable",
            RetainedStates::Unknown => "unknown",
        };
        canvas.remark(row.with_min_x(row.left() + space::XS), &[words], palette.weak);
    }
}

/// A square for each state, or their counts if the row is too short for that.
fn show_states(canvas: &Canvas<'_>, states: &[SensorState], row: Rect) {
    let step = ((row.width() + GAP) / times(states.len())).min(row.height() + 2.0 * GAP).floor();
    if step < canvas.look.sizes.text + GAP {
        let count = |state| states.iter().filter(|it| it.state == state).count();
        let known = format!("{} KO, {} OK", count(Some(false)), count(Some(true)));
        let all = (count(None) > 0).then(|| format!("{known}, {} unknown", count(None)));
        let texts: Vec<_> = all.into_iter().chain([known]).collect();
        return canvas.remark(row, &texts, canvas.palette.text);
    }
    for (index, sensor) in states.iter().enumerate() {
        let corner = row.min + vec2(step * times(index), 0.0);
        let square = Rect::from_min_size(corner, vec2(step - GAP, row.height()));
        let (fill, colour) = theme::state_colours(sensor.state);
        canvas.ui.painter().rect_filled(square, GAP, fill);
        let size = canvas.look.sizes.small * 0.85;
        symbol::state(canvas.ui.painter(), sensor.state, square.center(), size, colour);
    }
}

/// For each topic with states, the program that knows most of its sensors, and how that reads it.
fn readers(snapshot: &Snapshot) -> Vec<(&Setup, &SensorTopic)> {
    let known =
        |rules: &SensorTopic| rules.keys.iter().filter(|(_, place)| place.is_some()).count();
    let mut readers: Vec<(&Setup, &SensorTopic)> = Vec::new();
    for (_, program) in snapshot.programs() {
        for rules in program.setup.sensor_topics.iter() {
            match readers.iter_mut().find(|(_, other)| other.topic == rules.topic) {
                Some(best) if known(rules) > known(best.1) => *best = (&program.setup, rules),
                Some(_) => {}
                None => readers.push((&program.setup, rules)),
            }
        }
    }
    readers
}
