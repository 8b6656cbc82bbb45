//! Lays out and paints the cell of one [`Place`] in the *Topics* tab.
//!
//! The cell has the last payload, where and when that came from, the messages that are queued on
//! the topic, and a small chart if the payloads are numbers. If the broker across a bridge has
//! another value, the cell is tinted and the differing parts are underlined.

use std::sync::Arc;

use egui::text::LayoutJob;
use egui::{Color32, FontId, Galley, Painter, Rect, Shape, Stroke, TextFormat, Ui, pos2, vec2};
use serde_json::Value;
use twinboard_configuration::system::BridgeName;
use twinboard_execution::trace::Endpoint;
use twinboard_execution::world::Snapshot;
use twinboard_execution::world::reading::pending::{self, Pending};
use twinboard_execution::world::snapshot::BrokerView;
use twinboard_messaging::broker::topics::TopicState;
use twinboard_messaging::text::shortened;

use super::payload::json;
use super::tree::{Place, Tree};
use crate::gui::context::view::ViewContext;
use crate::gui::panels::ladder;
use crate::gui::style::theme;
use crate::gui::texts::names;

const CHART_WIDTH: f32 = 56.0;
const PADDING: f32 = 4.0;
/// A longer value is cut off here; in characters.
const MAX_VALUE: usize = 120;

/// A cell that is laid out, so that its height is known before it is painted.
pub(crate) struct Cell {
    pub text: Arc<Galley>,
    numbers: Vec<f64>,
    differs: bool,
}

impl Cell {
    /// Lays out the cell. `title` names its board, for a narrow table without column headings.
    pub(crate) fn new(
        ui: &Ui,
        cx: &ViewContext,
        tree: &Tree,
        broker: &BrokerView,
        place: &Place,
        title: Option<&str>,
        width: f32,
    ) -> Self {
        let palette = theme::palette(ui);
        let sizes = theme::sizes(ui);
        // The place across a bridge that should have the same value, and does not.
        let other = tree.differences.get(place);
        let mut job = LayoutJob::default();
        let mut add = |text: &str, points: f32, colour: Color32| {
            let underline =
                if colour == palette.bad { Stroke::new(1.0, colour) } else { Stroke::NONE };
            job.append(
                text,
                0.0,
                TextFormat {
                    underline,
                    ..TextFormat::simple(FontId::proportional(points), colour)
                },
            );
        };
        let mut numbers = Vec::new();
        if let Some(title) = title
            && (other.is_some() || state(cx, place).is_some())
        {
            add(&format!("{title}: "), sizes.text, palette.weak);
        }
        if let Some(here) = state(cx, place) {
            let other_value = other
                .and_then(|other| state(cx, other))
                .map(|other| value_text(&other.last.payload));
            for part in value_text(&here.last.payload).split_inclusive(", ") {
                let differs = other_value.as_ref().is_some_and(|other_value| {
                    !other_value.split_inclusive(", ").any(|other| other == part)
                });
                add(part, sizes.text, if differs { palette.bad } else { palette.text });
            }
            add(&format!("\n{}", origin_text(cx, place, here)), sizes.small, palette.weak);
            numbers.extend(here.history.iter().filter_map(|payload| number(payload)));
        } else if other.is_some() {
            add("missing here", sizes.text, palette.bad);
        }
        for session in pending::sessions(broker) {
            let here: Vec<_> =
                session.first.iter().filter(|message| message.topic == place.1).cloned().collect();
            if !here.is_empty() {
                // The snapshot has only the beginning of a long queue.
                let at_least = if session.total > session.first.len() { "at least " } else { "" };
                add(
                    &format!(
                        "\n{at_least}{} in the session of {}",
                        Pending::new(here.len(), &here, session.is_connected),
                        names::client(&cx.system, session.client)
                    ),
                    sizes.small,
                    palette.warn,
                );
            }
        }
        job.wrap.max_width =
            width - 2.0 * PADDING - if numbers.len() > 1 { CHART_WIDTH } else { 0.0 };
        Self { text: ui.painter().layout_job(job), numbers, differs: other.is_some() }
    }

    pub(crate) fn height(&self) -> f32 {
        self.text.size().y + 2.0 * PADDING
    }

    pub(crate) fn paint(self, ui: &Ui, rect: Rect) {
        let painter = ui.painter();
        let palette = theme::palette(ui);
        if self.differs {
            painter.rect_filled(rect.shrink(1.0), 4.0, palette.warn_fill);
        }
        painter.galley(rect.min + vec2(PADDING, PADDING), self.text, palette.text);
        let place = Rect::from_min_size(
            pos2(rect.right() - CHART_WIDTH, rect.top() + 6.0),
            vec2(CHART_WIDTH - 8.0, 22.0),
        );
        chart(painter, place, &self.numbers, palette.accent);
    }
}

/// What a broker has on a topic. `None` if its table does not have the topic.
pub(crate) fn state<'a>(snapshot: &'a Snapshot, (host, topic): &Place) -> Option<&'a TopicState> {
    snapshot.lab.topics.get(host)?.get(topic)
}

/// "retained, QoS 2, 12:00:04 over bridge_to_broker1".
fn origin_text(cx: &ViewContext, (board, topic): &Place, state: &TopicState) -> String {
    let last = &state.last;
    let (retained, older) = match &state.retained {
        Some(retained) if retained == last => ("retained", String::new()),
        Some(retained) => {
            ("not retained", format!("\nretained: {}", value_text(&retained.payload)))
        }
        None => ("not retained", String::new()),
    };
    let at = last.at.map_or_else(|| "read from disk".to_owned(), |at| cx.clock.hms(at));
    let sender = match &last.client {
        Some(client) => {
            let name = names::client(&cx.system, client.as_str());
            let is_bridge = cx.bridge(&BridgeName::new(&name)).is_some();
            format!(", {} {name}", if is_bridge { "over" } else { "from" })
        }
        None => String::new(),
    };
    let is_will =
        last.at.is_some() && cx.lab.journeys.ends_with_will(&Endpoint::Board(board.clone()), topic);
    let will = if is_will { "will message, " } else { "" };
    format!("{will}{retained}, {}, {at}{sender}{older}", last.qos)
}

/// The payload in one short line. A JSON object has no braces, and its keys have no quotes.
fn value_text(payload: &[u8]) -> String {
    let text = match json(payload) {
        Some(Value::Object(object)) if !object.is_empty() => object
            .iter()
            .map(|(key, value)| format!("{key}:\u{a0}{value}"))
            .collect::<Vec<_>>()
            .join(", "),
        _ if payload.is_empty() => "(empty)".to_owned(),
        _ => ladder::payload(payload),
    };
    shortened(&text.replace(char::is_control, " "), MAX_VALUE)
}

/// The payload as a number, or the first number in a JSON object.
fn number(payload: &[u8]) -> Option<f64> {
    match json(payload)? {
        Value::Object(object) => object.values().find_map(Value::as_f64),
        value => value.as_f64(),
    }
}

#[expect(
    clippy::cast_possible_truncation,
    clippy::cast_precision_loss,
    reason = "places on the screen"
)]
fn chart(painter: &Painter, rect: Rect, numbers: &[f64], colour: Color32) {
    if numbers.len() < 2 {
        return;
    }
    let (least, most) =
        numbers.iter().fold((f64::MAX, f64::MIN), |(least, most), n| (n.min(least), n.max(most)));
    let points = numbers.iter().enumerate().map(|(index, number)| {
        let down = (most - number) / (most - least);
        let down = if down.is_finite() { down } else { 0.5 };
        rect.lerp_inside(vec2(index as f32 / (numbers.len() - 1) as f32, down as f32))
    });
    painter.add(Shape::line(points.collect(), Stroke::new(1.5, colour)));
}
