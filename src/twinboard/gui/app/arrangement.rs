//! Computes where the windows open. The programs' windows ("monitors") stand in a row above the Lab.
//! This file only computes; `geometries` moves the windows.
//!
//! ```text
//! +--------+--------+---------+
//! | card 1 | card 2 | display |
//! +--------+--------+---------+
//! | Lab                       |
//! +---------------------------+
//! ```

use std::collections::BTreeMap;

use egui::{Pos2, Rangef, Rect, Vec2, pos2, vec2};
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
    /// The whole height, in points.
    pub height: f32,
    /// What the title bar and the borders add to the size of a window, in points.
    pub frame: Vec2,
    /// False where the desktop chooses the positions of windows: on Wayland, and with tiling window managers.
    pub can_place: bool,
}

impl Screen {
    /// A screen without panels, on which windows can be placed.
    #[cfg(any(test, target_os = "linux"))]
    pub(crate) fn plain(size: Vec2) -> Self {
        let area = Rect::from_min_size(Pos2::ZERO, size);
        Self { size, area, height: size.y, frame: USUAL_FRAME, can_place: true }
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
    /// The window with the usual frame.
    pub(crate) fn outer_rect(self) -> Rect {
        Rect::from_min_size(self.pos.expect("a position"), self.size + USUAL_FRAME)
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
/// A window's frame, if the desktop does not tell it. Few title bars are higher.
pub(super) const USUAL_FRAME: Vec2 = vec2(2.0, 38.0);
/// The distance of a single window from the edges of the work area, in points.
const GAP: f32 = 6.0;
/// The least and the usual part of the screen's height that the row takes, with its title bars.
const ROW_PART: Rangef = Rangef { min: 1.0 / 3.0, max: 3.0 / 8.0 };
/// A Lab of this height shows the dual board's map without scrolling; in points.
const LAB_HEIGHT: f32 = 394.0;
/// In simulated time, the Lab needs this much more; in points.
const TIME_BAR: f32 = 40.0;
/// A lower Lab is of no use, so it becomes the only window; in points.
const MIN_LAB_HEIGHT: f32 = 330.0;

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
    area.map_or(vec2(1340.0, wanted.y), |area| {
        wanted.min(area - vec2(2.0 * GAP, USUAL_FRAME.y + GAP))
    })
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
    let programs = programs_with_windows(snapshot);
    if programs.is_empty() {
        return Arrangement { monitors: BTreeMap::new(), lab: one_window(screen) };
    }
    let Some(screen) = screen else {
        let geometry = |size| Geometry { pos: None, size };
        let monitors =
            programs.iter().map(|program| (program.name.clone(), geometry(default_size(program))));
        return Arrangement { monitors: monitors.collect(), lab: geometry(vec2(1300.0, 560.0)) };
    };
    let lab_height = LAB_HEIGHT + if snapshot.run_status.is_some() { TIME_BAR } else { 0.0 };
    let mut arrangement = row_above_lab(&programs, screen, lab_height);
    if !screen.can_place {
        for window in arrangement.monitors.values_mut().chain([&mut arrangement.lab]) {
            window.pos = None;
        }
    }
    arrangement
}

/// The programs whose windows open together with the Lab.
pub(super) fn programs_with_windows(snapshot: &Snapshot) -> Vec<&ProgramView> {
    let programs = snapshot.programs().map(|(_, program)| program);
    programs.filter(|it| snapshot.system.windows && it.setup.has_window_content()).collect()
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
    can_place
        && lab.size.x >= NARROW
        && lab.size.y >= MIN_LAB_HEIGHT
        && snapshot.programs().all(fits)
}

/// The height of a window that shows all sensors of its program. Unlike [`min_size`], it does not
/// count on scrolling.
fn least_height(program: &ProgramView) -> f32 {
    min_size(program).y.max(sensors_height(program))
}

fn sensors_height(program: &ProgramView) -> f32 {
    sensors::least_height(program, Sizes::DESKTOP) + theme::window_frame().total_margin().sum().y
}

/// The windows side by side and equally large, and the Lab in the rest of the work area. The row
/// gives up some of its usual height if the Lab would get less than `lab_height`.
fn row_above_lab(programs: &[&ProgramView], screen: Screen, lab_height: f32) -> Arrangement {
    let Screen { area, frame, .. } = screen;
    let needed = programs.iter().map(|program| least_height(program)).fold(0.0, f32::max);
    let row_height = (area.height() - lab_height - frame.y)
        .clamp(ROW_PART.min * screen.height, ROW_PART.max * screen.height)
        .max(needed + frame.y)
        .ceil();
    let (row, lab) = area.split_top_bottom_at_y(area.top() + row_height);
    let inside = |outer: Rect| Geometry { pos: Some(outer.min), size: outer.size() - frame };
    let edge = |index| row.left() + (row.width() * times(index) / times(programs.len())).round();
    let monitors = programs.iter().enumerate().map(|(index, program)| {
        let place = Rect::from_x_y_ranges(edge(index)..=edge(index + 1), row.y_range());
        (program.name.clone(), inside(place))
    });
    Arrangement { monitors: monitors.collect(), lab: inside(lab) }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::gui::fixtures;

    #[test]
    fn the_row_has_a_third_of_the_screen_and_no_window_overlaps_or_leaves_the_work_area() {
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
                for monitor in &rects[..3] {
                    assert!(3.0 * monitor.height() >= height, "{area}: {monitor}");
                    assert_eq!(monitor.y_range(), Rangef::new(area.top(), rects[3].top()));
                }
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
