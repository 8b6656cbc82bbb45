//! Recognizes the default places that earlier releases have saved as if the user had chosen them.
//! Their windows stood in a column beside the Lab, or on a high screen in a higher row. The numbers
//! here are those of these releases, so they must not follow today's sizes.

use std::collections::{BTreeMap, BTreeSet};

use egui::{Rect, pos2, vec2};
use twinboard_execution::world::Snapshot;
use twinboard_execution::world::snapshot::ProgramView;

use super::arrangement::{Arrangement, Geometry, default_size, programs_with_windows};
use crate::gui::style::text::times;

const TITLE_BAR: f32 = 38.0;
const GAP: f32 = 6.0;
const COLUMN_WIDTH: f32 = 330.0;
/// A desktop rounds places to pixels, and may count a border differently; in points.
const TOLERANCE: f32 = 2.5;

/// Where an earlier release has opened the windows of this system, if it has any.
pub(super) fn arrangement(snapshot: &Snapshot, area: Rect) -> Option<Arrangement> {
    let programs = programs_with_windows(snapshot);
    if programs.is_empty() {
        return None;
    }
    Some(column(&programs, area).unwrap_or_else(|| row(&programs, area)))
}

/// Whether a window has neither been moved nor resized since it opened at `default`.
pub(super) fn is_at(window: Geometry, default: Geometry) -> bool {
    let Some((pos, default_pos)) = window.pos.zip(default.pos) else { return false };
    (pos - default_pos).abs().max((window.size - default.size).abs()).max_elem() <= TOLERANCE
}

fn column(programs: &[&ProgramView], area: Rect) -> Option<Arrangement> {
    let frame = TITLE_BAR + GAP;
    let spare = area.height() - programs.iter().map(|it| least_height(it) + frame).sum::<f32>();
    if area.height() >= 1000.0 || spare < 0.0 {
        return None;
    }
    let mut pos = pos2(area.right() - COLUMN_WIDTH - 2.0, area.top());
    let lab_size = vec2(pos.x - area.left() - GAP, area.height() - frame);
    let mut monitors = BTreeMap::new();
    for program in programs {
        let size =
            vec2(COLUMN_WIDTH, least_height(program) + (spare / times(programs.len())).floor());
        monitors.insert(program.name.clone(), Geometry { pos: Some(pos), size });
        pos.y += size.y + frame;
    }
    Some(Arrangement { monitors, lab: Geometry { pos: Some(area.min), size: lab_size } })
}

/// The height of a window with three sensors in each row, and a caption for each other board.
fn least_height(program: &ProgramView) -> f32 {
    let sensors = || program.state.sensors();
    let boards: BTreeSet<_> = sensors().map(|sensor| &sensor.of).collect();
    if boards.is_empty() {
        return f32::from(program.setup.facts.window.least.1) + 16.0;
    }
    let rows =
        boards.iter().map(|board| sensors().filter(|it| it.of == **board).count().div_ceil(3));
    let captions = boards.iter().filter(|board| board.is_some()).count();
    67.0 + 59.0 * times(rows.sum()) + 19.5 * times(captions)
}

fn row(programs: &[&ProgramView], area: Rect) -> Arrangement {
    let width = (area.width() - 2.0).min(1918.0);
    let sizes = || programs.iter().map(|program| default_size(program));
    let scale = ((width + GAP) / sizes().map(|size| size.x).sum::<f32>()).min(1.5);
    let tallest = sizes().map(|size| size.y).fold(0.0, f32::max);
    let height = tallest.min((area.height() * 0.46).floor() - TITLE_BAR - GAP);
    let corner = area.min + vec2(((area.width() - 2.0 - width) / 2.0).floor(), 0.0);
    let mut pos = corner;
    let mut monitors = BTreeMap::new();
    for (program, size) in programs.iter().zip(sizes()) {
        let size = vec2((size.x * scale).floor() - GAP, height);
        monitors.insert(program.name.clone(), Geometry { pos: Some(pos), size });
        pos.x += size.x + GAP;
    }
    let top = height + TITLE_BAR + GAP;
    let size = vec2(width, (area.height() - top - TITLE_BAR).min(800.0));
    Arrangement { monitors, lab: Geometry { pos: Some(corner + vec2(0.0, top)), size } }
}
