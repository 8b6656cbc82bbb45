//! Decides where a window's position is on monitors with different scales, such as a laptop and a
//! projector. It calls no window system.
//!
//! egui gives a window's position in points: its pixels, divided by the zoom and by the scale of
//! that window. So the same numbers can mean another place for another window.

use egui::{Pos2, Rect, Vec2, vec2};

use super::arrangement::Geometry;

#[derive(Debug, Clone, Copy)]
pub(crate) struct Monitor {
    /// As winit reports it.
    pub pixels: Rect,
    pub scale: f32,
}

#[derive(Debug, Clone, Default)]
pub(crate) struct Monitors {
    /// Empty if they are not known.
    pub all: Vec<Monitor>,
    /// Whether the desktop is laid out in points, as on macOS. winit then multiplies each position by
    /// the scale of its own monitor or window. On Windows and X11, all monitors share their pixels.
    pub is_in_points: bool,
    pub zoom: f32,
}

impl Monitors {
    /// Whether enough of a window's title bar is on a monitor to drag it. The window had `scale`
    /// there; the settings of earlier releases do not tell it.
    pub(super) fn have_within_reach(&self, geometry: Geometry, scale: Option<f32>) -> bool {
        const TITLE_HEIGHT: f32 = 30.0;
        const GRIP: Vec2 = vec2(60.0, 15.0);
        let Some(pos) = geometry.pos else { return true };
        let title = Rect::from_min_size(pos, vec2(geometry.size.x, TITLE_HEIGHT));
        let has_grip = |monitor: &Monitor| {
            let scale =
                if self.is_in_points { monitor.scale } else { scale.unwrap_or(monitor.scale) };
            let part = (monitor.pixels / (scale * self.zoom)).intersect(title);
            part.width() >= GRIP.x && part.height() >= GRIP.y
        };
        self.all.is_empty() || self.all.iter().any(has_grip)
    }

    /// The position that takes a window with the scale `to` where one with `from` is at `pos`.
    pub(super) fn convert(&self, pos: Pos2, from: f32, to: f32) -> Pos2 {
        if self.is_in_points { pos } else { pos * (from / to) }
    }

    /// Whether a new window can miss its position, because it begins with another monitor's scale.
    pub(super) fn can_misplace(&self) -> bool {
        let differ = |two: &[Monitor]| (two[0].scale - two[1].scale).abs() > f32::EPSILON;
        !self.is_in_points && self.all.windows(2).any(differ)
    }
}

#[cfg(test)]
mod tests {
    use egui::pos2;

    use super::*;

    /// Monitors side by side, each with its left edge, its width and its scale.
    fn desktop(is_in_points: bool, monitors: &[(f32, f32, f32)]) -> Monitors {
        let all = monitors.iter().map(|&(x, width, scale)| Monitor {
            pixels: Rect::from_min_size(pos2(x, 0.0), vec2(width, width * 0.6)),
            scale,
        });
        Monitors { all: all.collect(), is_in_points, zoom: 1.0 }
    }

    #[test]
    fn a_window_stays_on_a_projector_with_another_scale_until_that_is_unplugged() {
        let mac_book = (0.0, 2880.0, 2.0);
        // The monitors, and where a window on the projector is, in its own points.
        for (is_mac, laptop, projector, x) in [
            (true, mac_book, (1440.0, 1920.0, 1.0), 1500.0),
            (true, mac_book, (1440.0, 1920.0, 1.0), 2900.0),
            (true, mac_book, (-1920.0, 1920.0, 1.0), -1900.0),
            (true, (0.0, 1440.0, 1.0), (2880.0, 3840.0, 2.0), 1500.0),
            (false, (0.0, 1920.0, 1.5), (1920.0, 1920.0, 1.0), 3300.0),
            (false, (0.0, 1920.0, 1.5), (-1920.0, 1920.0, 1.0), -1900.0),
            (false, (0.0, 1920.0, 1.0), (1920.0, 3840.0, 2.0), 1000.0),
        ] {
            let window = Geometry { pos: Some(pos2(x, 700.0)), size: vec2(400.0, 300.0) };
            let scale = Some(projector.2);
            let both = desktop(is_mac, &[laptop, projector]);
            assert!(both.have_within_reach(window, scale), "{x} on {projector:?}");
            assert!(both.have_within_reach(window, None), "{x} on {projector:?}");
            assert!(!desktop(is_mac, &[laptop]).have_within_reach(window, scale), "{x}");
            assert_eq!(both.can_misplace(), !is_mac);
        }
    }

    #[test]
    fn a_window_that_opens_on_the_laptop_is_sent_to_the_same_pixel_of_the_projector() {
        let saved = pos2(2100.0, 300.0);
        assert_eq!(desktop(false, &[]).convert(saved, 1.0, 1.5).round(), pos2(1400.0, 200.0));
        assert_eq!(desktop(false, &[]).convert(saved, 2.0, 1.0), pos2(4200.0, 600.0));
        assert_eq!(desktop(true, &[]).convert(saved, 1.0, 2.0), saved);
    }
}
