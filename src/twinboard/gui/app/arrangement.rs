//! Computes where the windows open. The programs' windows ("monitors") stand side by side above the
//! Lab. On the screen of a laptop, they stand one below the other beside it. This file only
//! computes; `geometries` moves the windows.
//!
//! ```text
//! +--------+--------+---------+      +----------------+--------+
//! | board  | board  | display |      | Lab            | board  |
//! |        |        |         |      |                +--------+
//! +--------+--------+---------+      |                | board  |
//! | Lab                       |      |                +--------+
//! +---------------------------+      |                | display|
//!                                    +----------------+--------+
//! ```

use std::collections::BTreeMap;

use egui::{Pos2, Rect, Vec2, pos2, vec2};
use serde::{Deserialize, Serialize};
use twinboard_configuration::system::NodeName;
use twinboard_execution::world::Snapshot;
use twinboard_execution::world::snapshot::ProgramView;

use crate::gui::boards::sensors;
use crate::gui::style::text::times;
use crate::gui::style::theme;
use crate::gui::style::tokens::{NARROW, Sizes};

/// The screen on which the windows open.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(crate) struct Screen {
    /// The whole size, in points without zoom.
    pub size: Vec2,
    /// The part that panels and taskbars leave free, in points.
    pub area: Rect,
    /// False where the desktop chooses the positions of windows: on Wayland, and with tiling window managers.
    pub can_place: bool,
}

#[cfg(test)]
impl Screen {
    /// A screen without panels, on which windows can be placed.
    pub(crate) fn plain(size: Vec2) -> Self {
        Self { size, area: Rect::from_min_size(Pos2::ZERO, size), can_place: true }
    }
}

/// Position and size of a window, in points.
#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
pub(crate) struct Geometry {
    /// The upper left corner of the window with its frame. `None` if the system gives no positions.
    pub pos: Option<Pos2>,
    /// The size of the content, without the frame.
    pub size: Vec2,
}

#[cfg(test)]
impl Geometry {
    /// The window with its title bar.
    pub(crate) fn outer_rect(self) -> Rect {
        Rect::from_min_size(self.pos.expect("a position"), self.size + vec2(0.0, TITLE_BAR))
    }
}

/// The first positions and sizes of all windows.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Arrangement {
    /// The programs' windows.
    pub monitors: BTreeMap<NodeName, Geometry>,
    /// The Lab's window.
    pub lab: Geometry,
}

/// A window with many sensors can be made as low as this, and scrolls then; in points.
const SCROLLING_HEIGHT: f32 = 260.0;
/// Height of a window's title bar in points, a little more than most systems need.
const TITLE_BAR: f32 = 38.0;
const GAP: f32 = 6.0;
/// The width of the windows beside the Lab, in points.
const COLUMN_WIDTH: f32 = 330.0;
/// A work area that is lower than this has no room for the Lab below the monitors.
const MIN_HEIGHT_FOR_ROW: f32 = 1000.0;
const LAB_MAX: Vec2 = vec2(1918.0, 800.0);
/// A window above the Lab gets at most so many times the width that its program asks for.
const MAX_STRETCH: f32 = 1.5;
/// The largest part of the work area's height that the windows above the Lab take.
const MAX_ROW_PART: f32 = 0.46;

/// The size of a program's window when it is opened for the first time.
pub(crate) fn default_size(program: &ProgramView) -> Vec2 {
    let (width, height) = program.setup.facts.window.size;
    vec2(width.into(), height.into())
}

/// A smaller window would clip its text.
pub(crate) fn min_size(program: &ProgramView) -> Vec2 {
    let (width, height) = program.setup.facts.window.least;
    vec2(width.into(), f32::from(height).max(sensors_height(program).min(SCROLLING_HEIGHT)))
}

/// The size of the Lab if it is the only window in a work area of this size.
pub(crate) fn one_window_size(area: Option<Vec2>) -> Vec2 {
    let wanted = vec2(1900.0, 1060.0);
    area.map_or(vec2(1340.0, wanted.y), |area| wanted.min(area - vec2(2.0 * GAP, TITLE_BAR + GAP)))
}

/// The position and size of the Lab if it is the only window.
pub(crate) fn one_window(screen: Option<Screen>) -> Geometry {
    let size = one_window_size(screen.map(|screen| screen.area.size()));
    let area = screen.filter(|screen| screen.can_place).map(|screen| screen.area);
    Geometry {
        pos: area.map(|area| pos2((area.center().x - size.x / 2.0).floor(), area.top())),
        size,
    }
}

/// Arranges all windows on a screen. Without a screen, it sets only the sizes.
pub(crate) fn arrange(snapshot: &Snapshot, screen: Option<Screen>) -> Arrangement {
    let programs = snapshot.programs().map(|(_, program)| program);
    let programs: Vec<_> = programs.filter(|program| program.setup.has_window_content()).collect();
    if !snapshot.system.windows || programs.is_empty() {
        return Arrangement { monitors: BTreeMap::new(), lab: one_window(screen) };
    }
    let Some(Screen { area, can_place, .. }) = screen else {
        let geometry = |size| Geometry { pos: None, size };
        let monitors =
            programs.iter().map(|program| (program.name.clone(), geometry(default_size(program))));
        return Arrangement { monitors: monitors.collect(), lab: geometry(vec2(1300.0, 560.0)) };
    };
    let mut arrangement = beside(&programs, area).unwrap_or_else(|| above(&programs, area));
    if !can_place {
        for window in arrangement.monitors.values_mut().chain([&mut arrangement.lab]) {
            window.pos = None;
        }
    }
    arrangement
}

/// Whether all windows can open without covering each other. If not, they are shown in one.
pub(crate) fn can_separate(snapshot: &Snapshot, screen: Option<Screen>) -> bool {
    let Arrangement { monitors, lab } = arrange(snapshot, screen);
    let fits = |(_, program): (_, &ProgramView)| {
        let least = min_size(program).max(vec2(0.0, least_height(program)));
        monitors.get(&program.name).is_none_or(|window| (window.size - least).min_elem() >= 0.0)
    };
    if monitors.is_empty() {
        return true;
    }
    let can_place = screen.is_none_or(|screen| screen.can_place);
    can_place && lab.size.x >= NARROW && snapshot.programs().all(fits)
}

/// The height of a window that shows all sensors of its program. Unlike [`min_size`], it does not
/// count on scrolling.
fn least_height(program: &ProgramView) -> f32 {
    min_size(program).y.max(sensors_height(program))
}

fn sensors_height(program: &ProgramView) -> f32 {
    sensors::least_height(program, Sizes::DESKTOP) + theme::window_frame().total_margin().sum().y
}

/// The windows side by side, together as wide as the Lab below them.
fn above(programs: &[&ProgramView], area: Rect) -> Arrangement {
    let width = (area.width() - 2.0).min(LAB_MAX.x);
    let sizes = || programs.iter().map(|program| default_size(program));
    let scale = ((width + GAP) / sizes().map(|size| size.x).sum::<f32>()).min(MAX_STRETCH);
    let tallest = sizes().map(|size| size.y).fold(0.0, f32::max);
    let height = tallest.min((area.height() * MAX_ROW_PART).floor() - TITLE_BAR - GAP);
    let corner = area.min + vec2(((area.width() - 2.0 - width) / 2.0).floor(), 0.0);
    let mut pos = corner;
    let monitors = programs.iter().zip(sizes()).map(|(program, size)| {
        let size = vec2((size.x * scale).floor() - GAP, height);
        let geometry = Geometry { pos: Some(pos), size };
        pos.x += size.x + GAP;
        (program.name.clone(), geometry)
    });
    let top = height + TITLE_BAR + GAP;
    let size = vec2(width, (area.height() - top - TITLE_BAR).min(LAB_MAX.y));
    let lab = Geometry { pos: Some(corner + vec2(0.0, top)), size };
    Arrangement { monitors: monitors.collect(), lab }
}

/// The windows one below the other at the right edge, and the Lab beside them. `None` if they do not fit, or if the
/// screen is high enough for [`above`].
fn beside(programs: &[&ProgramView], area: Rect) -> Option<Arrangement> {
    let frame = TITLE_BAR + GAP;
    let least: Vec<_> = programs.iter().map(|program| least_height(program) + frame).collect();
    if area.height() >= MIN_HEIGHT_FOR_ROW || least.iter().sum::<f32>() > area.height() {
        return None;
    }
    let mut pos = pos2(area.right() - COLUMN_WIDTH - 2.0, area.top());
    let lab_size = vec2(pos.x - area.left() - GAP, area.height() - frame);
    let heights = share_height(&least, area.height());
    let monitors = programs.iter().zip(heights).map(|(program, height)| {
        let geometry = Geometry { pos: Some(pos), size: vec2(COLUMN_WIDTH, height - frame) };
        pos.y += height;
        (program.name.clone(), geometry)
    });
    let lab = Geometry { pos: Some(area.min), size: lab_size };
    Some(Arrangement { monitors: monitors.collect(), lab })
}

/// Gives each window its least height, and an equal part of the room that is left.
fn share_height(least: &[f32], room: f32) -> Vec<f32> {
    let more = ((room - least.iter().sum::<f32>()) / times(least.len())).floor().max(0.0);
    least.iter().map(|height| height + more).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::gui::fixtures;

    #[test]
    fn windows_do_not_overlap_nor_leave_the_work_area() {
        let snapshot = fixtures::dual_board();
        let sizes =
            [(3840, 2160), (1920, 1200), (1920, 1080), (1366, 768), (1280, 720), (1024, 768)];
        // Where the work area begins (left, top), and what it lacks at the bottom: no panel; a
        // taskbar; a panel at the top and a dock at the left; the same on a second monitor.
        let panels = [(0, 0, 0), (0, 0, 48), (64, 32, 0), (1920 + 64, 32, 0)];
        for (width, height) in sizes.map(|(x, y): (u16, u16)| (f32::from(x), f32::from(y))) {
            for (left, top, bottom) in panels.map(|(a, b, c): (u16, u16, u16)| (a, b, c)) {
                let corner = pos2(left.into(), top.into());
                let size = vec2(width - f32::from(left % 1920), height - f32::from(top + bottom));
                let area = Rect::from_min_size(corner, size);
                let screen = Some(Screen { area, ..Screen::plain(vec2(width, height)) });
                assert!(can_separate(&snapshot, screen), "{area}");
                let Arrangement { monitors, lab } = arrange(&snapshot, screen);
                let rects: Vec<_> =
                    monitors.into_values().chain([lab]).map(Geometry::outer_rect).collect();
                for (index, one) in rects.iter().enumerate() {
                    assert!(area.contains_rect(*one), "{area}: {one}");
                    for other in &rects[index + 1..] {
                        assert!(!one.intersect(*other).is_positive(), "{area}: {one} {other}");
                    }
                }
                assert!(area.contains_rect(one_window(screen).outer_rect()), "{area}");
            }
        }
    }

    #[test]
    fn windows_stay_together_where_they_would_cover_each_other() {
        let large = Screen::plain(vec2(1920.0, 1080.0));
        for screen in [Screen { can_place: false, ..large }, Screen::plain(vec2(960.0, 540.0))] {
            assert!(!can_separate(&fixtures::dual_board(), Some(screen)), "{screen:?}");
        }
    }

    #[test]
    fn the_sizes_are_known_without_a_screen() {
        let arrangement = arrange(&fixtures::dual_board(), None);
        let sizes: Vec<_> = arrangement
            .monitors
            .values()
            .map(|geometry| (geometry.size.x, geometry.size.y))
            .collect();
        assert_eq!(sizes, [(400.0, 350.0), (400.0, 450.0), (500.0, 550.0)]);
        assert!(arrangement.monitors.values().all(|geometry| geometry.pos.is_none()));
    }
}
