//! Paints the time axis and the lanes. It knows nothing of clicks.

use std::time::Duration;

use egui::{Align2, Color32, Painter, Rangef, Rect, Shape, Stroke, StrokeKind, Ui, pos2, vec2};

use super::lanes::{Span, SpanKind};
use crate::gui::widgets::tokens::{ON_STATE, Palette, Sizes, WRONG, space};
use crate::gui::widgets::{event_text, text, theme};
use crate::program::Shown;
use crate::world::history::{Change, What};

/// The distances between two times on the axis, in seconds.
const TICKS: [u64; 14] = [1, 2, 5, 10, 30, 60, 120, 300, 600, 1_800, 3_600, 10_800, 43_200, 86_400];
/// The height of a bar and the radius of its corners, in points.
const BAR: (f32, f32) = (18.0, 3.0);

/// The times that are shown, and where.
#[derive(Debug, Clone, Copy)]
pub(super) struct Axis {
    pub from: Duration,
    pub length: Duration,
    pub range: Rangef,
}

impl Axis {
    pub(super) fn x(self, at: Duration) -> f32 {
        self.range.min
            + self.range.span()
                * at.saturating_sub(self.from).div_duration_f32(self.length).min(1.0)
    }

    pub(super) fn time(self, x: f32) -> Duration {
        self.from
            + self
                .length
                .mul_f32(((x - self.range.min) / self.range.span().max(1.0)).clamp(0.0, 1.0))
    }

    pub(super) fn contains(self, at: Duration) -> bool {
        (self.from..=self.from + self.length).contains(&at)
    }

    /// Round times that are at least `gap` points apart.
    pub(super) fn ticks(self, gap: f32) -> impl Iterator<Item = Duration> {
        let least = self.length.mul_f32(gap / self.range.span().max(gap)).as_secs_f32();
        let step = TICKS.into_iter().find(|own| Duration::from_secs(*own).as_secs_f32() >= least);
        let step = step.unwrap_or(self.length.as_secs());
        let ticks =
            (self.from.as_secs() / step..).map(move |index| Duration::from_secs(index * step));
        ticks.skip_while(move |at| *at < self.from).take_while(move |at| self.contains(*at))
    }
}

/// One lane.
pub(super) struct Canvas<'a> {
    painter: &'a Painter,
    palette: &'a Palette,
    sizes: Sizes,
    axis: Axis,
    bar: Rangef,
}

impl<'a> Canvas<'a> {
    pub(super) fn new(ui: &'a Ui, axis: Axis, row: Rect) -> Self {
        let bar = Rangef::point(row.center().y).expand(BAR.0 / 2.0);
        Self {
            painter: ui.painter(),
            palette: theme::palette(ui),
            sizes: theme::sizes(ui),
            axis,
            bar,
        }
    }

    fn rect(&self, span: &Span) -> Rect {
        Rect::from_x_y_ranges(self.axis.x(span.from)..=self.axis.x(span.to), self.bar)
    }

    /// The states of a sensor at its own program are strong, and all others pale.
    pub(super) fn spans(&self, all: &[Span], is_truth: bool) {
        let shown = || {
            all.iter().filter(|span| {
                span.to > self.axis.from && span.from < self.axis.from + self.axis.length
            })
        };
        let numbers = shown().filter_map(|span| match span.kind {
            SpanKind::State(_, number) => Some((self.rect(span).x_range(), number?)),
            _ => None,
        });
        let numbers: Vec<_> = numbers.collect();
        for span in shown() {
            let is_strong = is_truth && numbers.is_empty();
            let colour = self.bar(span, is_strong);
            let is_wrong = |own: &Span| {
                own.kind == SpanKind::Wrong && own.from < span.to && own.to > span.from
            };
            // The words of a difference take the place of the state.
            let end = if span.kind == SpanKind::Wrong {
                None
            } else {
                all.iter()
                    .rev()
                    .take_while(|own| own.kind == SpanKind::Wrong)
                    .filter(|own| is_wrong(own))
                    .last()
            };
            let rect = self.rect(span);
            let room =
                end.map_or(rect.right(), |own| self.axis.x(own.from)) - rect.left() - space::M;
            if room > self.sizes.small && (numbers.is_empty() || span.kind == SpanKind::Wrong) {
                self.label(rect.left_center() + vec2(space::S, 0.0), &span.text, room, colour);
            }
        }
        self.chart(&numbers, shown().rfind(|span| matches!(span.kind, SpanKind::State(..))));
    }

    /// Returns the colour of its text.
    fn bar(&self, span: &Span, is_strong: bool) -> Color32 {
        let (palette, rect) = (self.palette, self.rect(span));
        let (fill, colour, edge) = match span.kind {
            SpanKind::State(state, _) if is_strong => (theme::state_fill(state), ON_STATE, None),
            SpanKind::State(state, _) => {
                (palette.card.lerp_to_gamma(theme::state_fill(state), 0.35), palette.text, None)
            }
            SpanKind::Wrong => (Color32::TRANSPARENT, palette.text, Some(Stroke::new(2.0, WRONG))),
            SpanKind::Runs => (palette.button, palette.text, None),
            SpanKind::Connected => {
                (palette.card.lerp_to_gamma(palette.accent, 0.25), palette.text, None)
            }
            SpanKind::Impaired => (palette.warn_fill, palette.warn, None),
            SpanKind::Down => (palette.card, palette.bad, Some(Stroke::new(1.0, palette.bad))),
        };
        let corner =
            if rect.width() > 4.0 * BAR.1 && !matches!(span.kind, SpanKind::State(_, Some(_))) {
                BAR.1
            } else {
                0.0
            };
        self.painter.rect(rect, corner, fill, edge.unwrap_or_default(), StrokeKind::Inside);
        colour
    }

    fn label(&self, at: egui::Pos2, words: &str, room: f32, colour: Color32) {
        if let Some(galley) = text::fitting(self.painter, &[words], &self.sizes.small_font(), room)
        {
            text::put(self.painter, at, Align2::LEFT_CENTER, galley, colour);
        }
    }

    /// The values of a sensor as a line, with the last one in words after it if there is room.
    fn chart(&self, numbers: &[(Rangef, f32)], last: Option<&Span>) {
        let Some(last) = last.filter(|_| !numbers.is_empty()) else { return };
        let values = numbers.iter().map(|(_, number)| *number);
        let (low, high) =
            (values.clone().fold(f32::MAX, f32::min), values.fold(f32::MIN, f32::max));
        let y =
            |number: f32| self.height(if high > low { (number - low) / (high - low) } else { 0.5 });
        let points = numbers
            .iter()
            .flat_map(|(range, number)| [range.min, range.max].map(|x| pos2(x, y(*number))));
        self.painter.line(points.collect(), Stroke::new(1.5, self.palette.text));
        self.after(self.rect(last).right(), &last.text);
    }

    /// The numbers that a program has received, each as a dot, and then their count.
    pub(super) fn numbers(&self, program: &Shown, now: Duration) {
        let shown = || program.points.iter().filter(|(at, _)| self.axis.contains(*at));
        let (Some(low), Some(high)) =
            (shown().map(|own| own.1).min(), shown().map(|own| own.1).max())
        else {
            return;
        };
        let mut last = f32::MIN;
        for (at, number) in shown() {
            let x = self.axis.x(*at);
            if x >= last + 1.0 {
                #[expect(clippy::cast_precision_loss, reason = "a place on the screen")]
                let part = (number - low) as f32 / (high - low).max(1) as f32;
                self.painter.circle_filled(pos2(x, self.height(part)), 1.5, self.palette.accent);
                last = x;
            }
        }
        self.after(self.axis.x(now), &program.number("received").unwrap_or_default().to_string());
    }

    fn height(&self, part: f32) -> f32 {
        self.bar.max - 2.0 - part * (self.bar.span() - 4.0)
    }

    fn after(&self, x: f32, words: &str) {
        let room = self.painter.clip_rect().right() - x - space::M;
        self.label(pos2(x + space::S, self.bar.center()), words, room, self.palette.text);
    }

    /// A pin for a command or a problem. The changes of a sensor can be seen without one, unless they are `is_chosen`.
    pub(super) fn mark(&self, change: &Change, is_chosen: bool) {
        let colour = match &change.what {
            _ if is_chosen => self.palette.accent,
            What::Command(entry) => entry
                .event
                .action_text()
                .map_or(self.palette.text, |own| event_text::colour(self.palette, own.level)),
            What::Problem(_) => self.palette.bad,
            What::Value(..) | What::Connected | What::Disconnected => return,
        };
        let (x, top) = (self.axis.x(change.at), self.bar.min - 3.0);
        self.painter.vline(
            x,
            top..=self.bar.max,
            Stroke::new(if is_chosen { 3.0 } else { 1.5 }, colour),
        );
        let head = vec![pos2(x - 5.0, top), pos2(x + 5.0, top), pos2(x, top + 7.0)];
        self.painter.add(Shape::convex_polygon(head, colour, Stroke::NONE));
    }
}
