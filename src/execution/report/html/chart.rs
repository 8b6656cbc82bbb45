//! Draws the two charts of the HTML report as SVG: a histogram of the delivery times on a
//! logarithmic scale, and a plot of when a tally received each number.

use std::time::Duration;

use super::svg::Svg;
use crate::report::history::{NumbersReport, ms, percentile};

const WIDTH: f64 = 620.0;
const HEIGHT: f64 = 150.0;
const LEFT: f64 = 20.0;
/// Bars for each power of ten.
const BARS_PER_DECADE: i32 = 4;

/// Draws the histogram. `times` must be sorted, the shortest first.
pub(crate) fn svg(times: &[Duration]) -> String {
    let bar_of = |time: Duration| scale_position(time).floor();
    let (Some(first), Some(last)) = (times.first(), times.last()) else { return String::new() };
    // The axis begins and ends at a power of ten.
    let decade = f64::from(BARS_PER_DECADE);
    let low = (bar_of(*first) / decade).floor() * decade;
    let high = ((bar_of(*last) + 1.0) / decade).ceil() * decade;
    let mut counts: Vec<u32> = Vec::new();
    for time in times {
        let at = index(bar_of(*time) - low);
        counts.resize(counts.len().max(at + 1), 0);
        counts[at] += 1;
    }
    let scale = (WIDTH - 2.0 * LEFT) / (high - low);
    let max_count = f64::from(counts.iter().copied().max().unwrap_or(1));
    let mut svg = Svg::new(WIDTH, HEIGHT + 44.0, "the distribution of the delivery times");
    for (at, count) in (0_u32..).zip(&counts) {
        let height = f64::from(*count) / max_count * (HEIGHT - 30.0);
        let x = LEFT + f64::from(at) * scale;
        if *count > 0 {
            let size = (scale - 2.0, height.max(1.5));
            let tip = format!("{count} deliveries");
            svg.rect("bar", (x + 1.0, HEIGHT - size.1), size, &tip);
        }
    }
    svg.line("rail", (LEFT, HEIGHT), (WIDTH - LEFT, HEIGHT));
    let mut at = low;
    while at <= high {
        let x = LEFT + (at - low) * scale;
        svg.line("rail", (x, HEIGHT), (x, HEIGHT + 5.0));
        let power_of_ten = time(10_f64.powf(at / decade)).replace(".0 ", " ");
        svg.text("quiet", "middle", (x, HEIGHT + 19.0), &power_of_ten);
        at += decade;
    }
    for (percent, name, y) in [(50, "median", 12.0), (99, "99 %", 26.0)] {
        let percentile_time = percentile(times, percent);
        let x = LEFT + (scale_position(percentile_time) - low) * scale;
        svg.line("mid", (x, y + 3.0), (x, HEIGHT));
        let words = format!("{name} {}", time(ms(percentile_time)));
        let (anchor, x) = if x > WIDTH * 0.7 { ("end", x - 4.0) } else { ("start", x + 4.0) };
        svg.text("", anchor, (x, y + 2.0), &words);
    }
    svg.finish()
}

/// Draws which number came when, and marks the longest time without any.
pub(crate) fn numbers(numbers: &NumbersReport) -> String {
    let highest = numbers.points.iter().map(|(_, n)| *n).max().unwrap_or(1).max(1);
    let end = numbers.points.last().map_or(1.0, |(at, _)| at.max(1.0));
    let x = |at: f64| LEFT + at / end * (WIDTH - 2.0 * LEFT);
    let mut svg = Svg::new(WIDTH, HEIGHT + 24.0, "when each number was received");
    if let Some((from, to)) = numbers.gap {
        let words = format!("no number for {}", time((to - from) * 1_000.0));
        svg.rect("gap", (x(from), 16.0), (x(to) - x(from), HEIGHT - 16.0), &words);
        let anchor = if from > end / 2.0 { "end" } else { "start" };
        svg.text("", anchor, (x(from), 11.0), &words);
    }
    for (at, n) in &numbers.points {
        #[expect(clippy::cast_precision_loss, reason = "a place in a picture")]
        let fraction = *n as f64 / highest as f64;
        svg.rect("bar", (x(*at) - 1.0, HEIGHT - 2.0 - fraction * (HEIGHT - 20.0)), (2.0, 2.0), "");
    }
    svg.line("rail", (LEFT, HEIGHT), (WIDTH - LEFT, HEIGHT));
    svg.text("quiet", "start", (LEFT, HEIGHT + 18.0), "0 s");
    svg.text("quiet", "end", (WIDTH - LEFT, HEIGHT + 18.0), &time(end * 1_000.0));
    svg.finish()
}

/// The position of a time on the scale, in bars: 0 is 1 ms, and [`BARS_PER_DECADE`] is 10 ms.
fn scale_position(time: Duration) -> f64 {
    ms(time).max(0.001).log10() * f64::from(BARS_PER_DECADE)
}

#[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "small and positive")]
fn index(position: f64) -> usize {
    position.max(0.0) as usize
}

/// Milliseconds with a fitting unit: `12 µs`, `1.0 ms`, `123 s`.
pub(crate) fn time(ms: f64) -> String {
    if ms < 0.9995 {
        format!("{:.0} µs", ms * 1_000.0)
    } else if ms < 9.995 {
        format!("{ms:.1} ms")
    } else if ms < 999.5 {
        format!("{ms:.0} ms")
    } else if ms < 99_950.0 {
        format!("{:.1} s", ms / 1_000.0)
    } else {
        format!("{:.0} s", ms / 1_000.0)
    }
}
