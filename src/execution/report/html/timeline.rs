//! Draws the timeline of the HTML report as SVG: the script's steps, and a lane for each board,
//! program or cable that was disturbed. A bar shows how long a disturbance lasted: from the
//! [`Mark`] that breaks something to the one that heals it.

use std::collections::BTreeSet;

use twinboard_messaging::text::{counted, joined};

use super::svg::{Svg, to_f64, truncate, width};
use crate::report::Report;
use crate::report::detail::Detail;
use crate::report::history::{Mark, MarkEffect};

/// At most this many marks are listed below the picture.
pub(crate) const LISTED: usize = 200;
/// At most this many lanes are drawn.
const MAX_LANES: usize = 24;

const LANE_HEIGHT: f64 = 26.0;
const WIDTH: f64 = 1_000.0;
const MAX_NAME_WIDTH: f64 = 250.0;

/// The names of all lanes, in the order of their first marks.
fn lanes(detail: &Detail) -> Vec<&str> {
    let mut seen = BTreeSet::new();
    detail.timeline.iter().map(|mark| mark.who.as_str()).filter(|name| seen.insert(*name)).collect()
}

/// A sentence about what the picture does not show, if there is anything.
pub(crate) fn omissions(detail: &Detail) -> Option<String> {
    let mut omitted = Vec::new();
    let more_lanes = lanes(detail).len().saturating_sub(MAX_LANES);
    if more_lanes > 0 {
        omitted.push(counted(more_lanes, "more row"));
    }
    if detail.left_out > 0 {
        omitted
            .push(format!("the last {} of faults on packets", counted(detail.left_out, "effect")));
    }
    if omitted.is_empty() {
        return None;
    }
    Some(format!("The picture leaves out {}.", joined(omitted, "and")))
}

pub(crate) fn svg(report: &Report, detail: &Detail) -> String {
    let mut lanes = lanes(detail);
    lanes.truncate(MAX_LANES);
    let names_width =
        lanes.iter().map(|name| width(name)).fold(width("steps"), f64::max).min(MAX_NAME_WIDTH)
            + 24.0;
    let longest = report.steps.last().map_or(0.0, |step| step.at_seconds).max(detail.seconds);
    let seconds = longest.max(report.seconds).max(0.001);
    let axis = Axis { left: names_width, scale: (WIDTH - names_width - 20.0) / seconds, seconds };
    let rows = to_f64(lanes.len() + 1);
    let mut svg = Svg::new(WIDTH, rows * LANE_HEIGHT + 40.0, "what was done when");
    axis.draw(&mut svg, rows * LANE_HEIGHT + 8.0);
    svg.text("strong", "end", (names_width - 12.0, LANE_HEIGHT / 2.0 + 8.0), "steps");
    draw_steps(&mut svg, &axis, report);
    for (at, lane) in (1_u32..).zip(&lanes) {
        let y = f64::from(at) * LANE_HEIGHT + 8.0;
        svg.text("", "end", (names_width - 12.0, y + 12.0), &truncate(lane, MAX_NAME_WIDTH));
        let marks: Vec<_> = detail.timeline.iter().filter(|mark| mark.who == **lane).collect();
        draw_lane(&mut svg, &axis, y, &marks);
    }
    svg.finish()
}

/// A tick for each step of the script, with its number if there is room.
fn draw_steps(svg: &mut Svg, axis: &Axis, report: &Report) {
    let mut free_from = 0.0;
    for step in &report.steps {
        let x = axis.x(step.at_seconds);
        let class = if step.failed.is_some() { "tick bad" } else { "tick" };
        svg.line(class, (x, 14.0), (x, LANE_HEIGHT));
        let number = step.number.to_string();
        if x - width(&number) / 2.0 > free_from {
            svg.text("quiet", "middle", (x, 11.0), &number);
            free_from = x + width(&number) / 2.0 + 3.0;
        }
    }
}

fn draw_lane(svg: &mut Svg, axis: &Axis, y: f64, marks: &[&Mark]) {
    let mut broken: Option<&Mark> = None;
    let bar = |svg: &mut Svg, from: &Mark, until: f64| {
        let x = axis.x(from.at_seconds);
        let end = axis.x(until);
        let tip = format!("{} from {:.2} s to {until:.2} s", from.what, from.at_seconds);
        let size = (end - x).max(3.0);
        svg.rect("fault", (x, y), (size, LANE_HEIGHT - 9.0), &tip);
        if size > 40.0 {
            svg.text("bad", "start", (x + 5.0, y + 12.5), &truncate(&from.what, size - 10.0));
        }
    };
    for mark in marks {
        match mark.turn {
            MarkEffect::Breaks => {
                if let Some(from) = broken.replace(mark) {
                    bar(svg, from, mark.at_seconds);
                }
            }
            MarkEffect::Heals => {
                if let Some(from) = broken.take() {
                    bar(svg, from, mark.at_seconds);
                } else {
                    let x = axis.x(mark.at_seconds);
                    svg.line("tick", (x, y), (x, y + LANE_HEIGHT - 9.0));
                }
            }
            MarkEffect::Moment => {
                let x = axis.x(mark.at_seconds);
                svg.line("tick bad", (x, y), (x, y + LANE_HEIGHT - 9.0));
            }
        }
    }
    if let Some(from) = broken {
        bar(svg, from, axis.seconds);
    }
}

struct Axis {
    left: f64,
    /// Units of the picture for each second.
    scale: f64,
    seconds: f64,
}

impl Axis {
    fn x(&self, seconds: f64) -> f64 {
        self.left + seconds.clamp(0.0, self.seconds) * self.scale
    }

    fn draw(&self, svg: &mut Svg, bottom: f64) {
        let step = step(self.seconds);
        let mut at = 0.0;
        while at <= self.seconds {
            let x = self.x(at);
            svg.line("rail", (x, LANE_HEIGHT), (x, bottom));
            let words = if step < 1.0 { format!("{at:.1} s") } else { format!("{at:.0} s") };
            svg.text("quiet", "middle", (x, bottom + 16.0), &words);
            at += step;
        }
    }
}

/// A round number of seconds that divides the axis into at most ten parts.
fn step(seconds: f64) -> f64 {
    let mut step = 0.1;
    for factor in [2.0, 2.5, 2.0].into_iter().cycle().take(30) {
        if seconds / step <= 10.0 {
            break;
        }
        step *= factor;
    }
    step
}
