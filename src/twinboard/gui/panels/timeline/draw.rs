//! Paints the [lanes](super::lanes) of the *Timeline* tab, and converts between times and screen
//! positions. Spans become bars, or a line chart if they have numbers, and marks become pins.

use std::time::Duration;

use egui::{Align2, Color32, Painter, Rangef, Rect, Shape, Stroke, StrokeKind, Ui, pos2};
use twinboard_execution::world::history::{Change, ChangeKind};

use super::condition::role_report;
use super::lanes::{Span, SpanKind};
use crate::gui::style::tokens::{Palette, Sizes, WRONG, space};
use crate::gui::style::{text, theme};
use crate::gui::texts::event_text;

/// The distances between two times on the axis, in seconds.
const TICKS: [u64; 14] = [1, 2, 5, 10, 30, 60, 120, 300, 600, 1_800, 3_600, 10_800, 43_200, 86_400];
/// The height of a bar, in points.
const BAR_HEIGHT: f32 = 18.0;
/// The radius of a bar's corners, in points.
const BAR_RADIUS: f32 = 3.0;
/// The least width of a bar, so that even a moment can be seen; in points.
const MIN_WIDTH: f32 = 3.0;

/// The times that are shown, and where.
#[derive(Debug, Clone, Copy)]
pub(super) struct Axis {
    pub from: Duration,
    pub length: Duration,
    pub range: Rangef,
}

impl Axis {
    pub(super) fn x(self, at: Duration) -> f32 {
        let part = at.saturating_sub(self.from).div_duration_f32(self.length).min(1.0);
        self.range.min + self.range.span() * part
    }

    pub(super) fn time(self, x: f32) -> Duration {
        let part = (x - self.range.min) / self.range.span().max(1.0);
        self.from + self.length.mul_f32(part.clamp(0.0, 1.0))
    }

    pub(super) fn contains(self, at: Duration) -> bool {
        (self.from..=self.from + self.length).contains(&at)
    }

    /// Round times that are at least `gap` points apart.
    pub(super) fn ticks(self, gap: f32) -> impl Iterator<Item = Duration> {
        let least = self.length.mul_f32(gap / self.range.span().max(gap)).as_secs_f32();
        let step =
            TICKS.into_iter().find(|seconds| Duration::from_secs(*seconds).as_secs_f32() >= least);
        let step = step.unwrap_or(self.length.as_secs());
        let ticks =
            (self.from.as_secs() / step..).map(move |index| Duration::from_secs(index * step));
        ticks.skip_while(move |at| *at < self.from).take_while(move |at| self.contains(*at))
    }
}

/// Paints one lane.
pub(super) struct Canvas<'a> {
    painter: &'a Painter,
    palette: &'a Palette,
    sizes: Sizes,
    axis: Axis,
    bar: Rangef,
}

impl<'a> Canvas<'a> {
    pub(super) fn new(ui: &'a Ui, axis: Axis, row: Rect) -> Self {
        let bar = Rangef::point(row.center().y).expand(BAR_HEIGHT / 2.0);
        Self {
            painter: ui.painter(),
            palette: theme::palette(ui),
            sizes: theme::sizes(ui),
            axis,
            bar,
        }
    }

    fn rect(&self, span: &Span) -> Rect {
        let left = self.axis.x(span.from);
        let right = self.axis.x(span.to);
        Rect::from_x_y_ranges(left..=right.max(left + MIN_WIDTH), self.bar)
    }

    /// Paints the spans as bars with their words, or as a chart if they have numbers. The states of a sensor at its own
    /// program (`is_truth`) have strong colours, and all others pale ones.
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
        let is_strong = is_truth && numbers.is_empty();
        let bars: Vec<_> = shown().map(|span| (span, self.bar(span, is_strong))).collect();
        // The differences come last in the list.
        let differences = || all.iter().rev().take_while(|span| span.kind == SpanKind::Wrong);
        for (index, (span, colour)) in bars.iter().enumerate() {
            let rect = self.rect(span);
            if !numbers.is_empty() && span.kind != SpanKind::Wrong {
                continue;
            }
            // The words of a difference take the place of the state.
            let covers = |difference: &&Span| {
                span.kind != SpanKind::Wrong
                    && difference.from < span.to
                    && difference.to > span.from
            };
            let end = differences()
                .filter(covers)
                .last()
                .map_or(rect.right(), |difference| self.axis.x(difference.from));
            let inside = Rangef::new(rect.left(), end);
            let may_be_outside = !matches!(span.kind, SpanKind::State(..) | SpanKind::Wrong);
            let next = bars
                .get(index + 1)
                .map_or(self.painter.clip_rect().right(), |(next, _)| self.axis.x(next.from));
            let outside =
                Rangef::new(rect.right(), if may_be_outside { next } else { rect.right() });
            // The words go into the bar, or else after it, or else their first clause goes into it.
            if !self.label(inside, &span.text, *colour)
                && !self.label(outside, &span.text, self.palette.text)
            {
                self.label(inside, span.text.split([':', ',']).next().unwrap_or_default(), *colour);
            }
        }
        self.chart(&numbers, shown().rfind(|span| matches!(span.kind, SpanKind::State(..))));
    }

    /// Paints the bar of a span. Returns the colour for its text.
    fn bar(&self, span: &Span, is_strong: bool) -> Color32 {
        let palette = self.palette;
        let rect = self.rect(span);
        let (fill, colour, edge) = match span.kind {
            SpanKind::State(state, _) => {
                let (fill, colour) = theme::state_colours(state);
                if is_strong {
                    (fill, colour, None)
                } else {
                    (palette.card.lerp_to_gamma(fill, 0.35), palette.text, None)
                }
            }
            SpanKind::Wrong => (Color32::TRANSPARENT, palette.text, Some(Stroke::new(2.0, WRONG))),
            SpanKind::Queued(state) => {
                let fill = palette.card.lerp_to_gamma(theme::state_colours(state).0, 0.35);
                (fill, palette.text, Some(Stroke::new(2.0, palette.accent)))
            }
            SpanKind::Runs => (palette.button, palette.text, None),
            SpanKind::Connected => {
                (palette.card.lerp_to_gamma(palette.accent, 0.25), palette.text, None)
            }
            SpanKind::Machine(board) => (theme::machine_fill(palette, board), palette.text, None),
            SpanKind::Failed => (palette.bad, palette.card, None),
            SpanKind::Doubtful => (palette.warn, palette.card, None),
            SpanKind::Spare => (Color32::TRANSPARENT, palette.weak, None),
            SpanKind::Impaired => (palette.warn_fill, palette.warn, None),
            SpanKind::Down => (palette.card, palette.bad, Some(Stroke::new(1.0, palette.bad))),
        };
        let corner = if rect.width() > 4.0 * BAR_RADIUS
            && !matches!(span.kind, SpanKind::State(_, Some(_)))
        {
            BAR_RADIUS
        } else {
            0.0
        };
        self.painter.rect(rect, corner, fill, edge.unwrap_or_default(), StrokeKind::Inside);
        colour
    }

    /// Paints the words if they fit into `room`. Returns whether they do.
    fn label(&self, room: Rangef, words: &str, colour: Color32) -> bool {
        let width = room.span() - space::M;
        if width > 0.0
            && let Some(galley) =
                text::fitting(self.painter, &[words], &self.sizes.small_font(), width)
        {
            let at = pos2(room.min + space::S, self.bar.center());
            text::put(self.painter, at, Align2::LEFT_CENTER, galley, colour);
            return true;
        }
        false
    }

    /// The values of a sensor as a line, with the last one in words after it if there is room.
    fn chart(&self, numbers: &[(Rangef, f32)], last: Option<&Span>) {
        let Some(last) = last else { return };
        if numbers.is_empty() {
            return;
        }
        let values = numbers.iter().map(|(_, number)| *number);
        let low = values.clone().fold(f32::MAX, f32::min);
        let high = values.fold(f32::MIN, f32::max);
        let y = |number: f32| {
            self.chart_y(if high > low { (number - low) / (high - low) } else { 0.5 })
        };
        let points = numbers
            .iter()
            .flat_map(|(range, number)| [range.min, range.max].map(|x| pos2(x, y(*number))));
        self.painter.line(points.collect(), Stroke::new(1.5, self.palette.text));
        let after = Rangef::new(self.rect(last).right(), self.painter.clip_rect().right());
        self.label(after, &last.text, self.palette.text);
    }

    /// The y of a value in a chart, where `part` is 0 for the lowest value and 1 for the highest.
    fn chart_y(&self, part: f32) -> f32 {
        self.bar.max - 2.0 - part * (self.bar.span() - 4.0)
    }

    /// The words of a problem, beside its pin, if they end before `next`.
    pub(super) fn mark_label(&self, at: Duration, words: &str, next: Option<Duration>) {
        let left = self.axis.x(at) + space::S;
        let font = self.sizes.small_font();
        let right = next.map_or(self.painter.clip_rect().right(), |next| self.axis.x(next));
        if let Some(galley) = text::fitting(self.painter, &[words], &font, right - left - space::M)
        {
            let place = Rect::from_x_y_ranges(
                left - space::XS..=left + galley.size().x + space::XS,
                self.bar,
            );
            self.painter.rect_filled(place, BAR_RADIUS, self.palette.bad_fill);
            text::put(
                self.painter,
                place.center(),
                Align2::CENTER_CENTER,
                galley,
                self.palette.bad,
            );
        }
    }

    /// A pin for a command or a problem. The changes of a sensor can be seen without one, unless they are `is_chosen`.
    pub(super) fn mark(&self, change: &Change, is_chosen: bool) {
        let colour = match &change.what {
            _ if is_chosen => self.palette.accent,
            ChangeKind::Command(entry) => entry
                .event
                .action_text()
                .map_or(self.palette.text, |action| event_text::colour(self.palette, action.level)),
            ChangeKind::Problem(_) if role_report(change).is_some() => self.palette.text,
            ChangeKind::Problem(_) => self.palette.bad,
            ChangeKind::Value(..)
            | ChangeKind::Connected(_)
            | ChangeKind::Disconnected
            | ChangeKind::Successor { .. } => return,
        };
        let x = self.axis.x(change.at);
        let top = self.bar.min - 3.0;
        self.painter.vline(
            x,
            top..=self.bar.max,
            Stroke::new(if is_chosen { 3.0 } else { 1.5 }, colour),
        );
        let head = vec![pos2(x - 5.0, top), pos2(x + 5.0, top), pos2(x, top + 7.0)];
        self.painter.add(Shape::convex_polygon(head, colour, Stroke::NONE));
    }
}
