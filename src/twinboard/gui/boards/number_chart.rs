//! A small chart of when each number arrived at a tally. It marks the longest time in which none
//! did, so that an outage can be seen as a gap.

use std::collections::VecDeque;
use std::time::Duration;

use egui::{RichText, Role, Sense, Stroke, Ui, WidgetInfo, pos2, vec2};
use twinboard_messaging::program::count::longest_gap;

use crate::gui::context::clock::Clock;
use crate::gui::style::theme;

const HEIGHT: f32 = 54.0;

/// Shows the chart if there was a time without numbers. Each point is the time of an arrival, and
/// the number that arrived.
pub(crate) fn show(ui: &mut Ui, points: &VecDeque<(Duration, u64)>, clock: &Clock) {
    let Some((from, to)) = longest_gap(points.iter().map(|(at, _)| *at)) else { return };
    let palette = theme::palette(ui);
    let seconds = to.saturating_sub(from).as_secs_f64();
    let text = format!("{}: no number for {seconds:.1} s", clock.hms(from));
    ui.label(RichText::new(&text).small().color(palette.warn));
    let (rect, response) =
        ui.allocate_exact_size(vec2(ui.available_width(), HEIGHT), Sense::hover());
    response.widget_info(|| WidgetInfo::labeled(Role::Image, true, &text));
    let (Some((start, _)), Some((end, _))) = (points.front(), points.back()) else {
        return;
    };
    let highest = points.iter().map(|(_, number)| *number).max().unwrap_or(1).max(1);
    let length = end.saturating_sub(*start).max(Duration::from_millis(1)).as_secs_f32();
    let x = |at: Duration| {
        rect.left() + rect.width() * at.saturating_sub(*start).as_secs_f32() / length
    };
    let painter = ui.painter();
    let gap = egui::Rect::from_min_max(pos2(x(from), rect.top()), pos2(x(to), rect.bottom()));
    painter.rect_filled(gap, 0.0, palette.warn.gamma_multiply(0.25));
    painter.hline(rect.x_range(), rect.bottom(), Stroke::new(1.0, palette.weak));
    for (at, number) in points {
        #[expect(clippy::cast_precision_loss, reason = "a place on the screen")]
        let part = *number as f32 / highest as f32;
        let point = pos2(x(*at), rect.bottom() - 1.0 - (HEIGHT - 3.0) * part);
        painter.circle_filled(point, 1.2, palette.accent);
    }
}
