//! Hides from `desktop` what differs between Linux, macOS and Windows: how the event loop is
//! started, which part of the screen is free, and whether windows can be placed. Most of it is for
//! Linux, where X11 and Wayland treat the Lab's window differently.

use std::cell::Cell;

use eframe::{AppCreator, Frame, NativeOptions};
use egui::{Context, Rect, Vec2, ViewportBuilder, pos2, vec2};

use super::arrangement::{Screen, USUAL_FRAME};
#[cfg(target_os = "linux")]
use super::display_server::{DisplayServer, x11_work_area};
use super::monitors::{Monitor, Monitors};

/// The name under which eframe saves its settings.
const NAME: &str = "twinboard";

/// The desktop on which the windows open.
pub(crate) struct Platform {
    #[cfg(target_os = "linux")]
    server: DisplayServer,
    #[cfg(target_os = "linux")]
    needs_frame: Cell<Option<winit::window::WindowId>>,
    /// The monitor that the Lab was last on, and its work area; in pixels.
    monitor: Cell<Option<(Rect, Rect)>>,
    /// What the title bar and the borders add to the size of a window, in points without zoom.
    window_frame: Cell<Option<Vec2>>,
}

impl Platform {
    /// The screen of the Lab's window, if the system says which that is.
    #[expect(clippy::cast_possible_truncation, reason = "scales are small numbers")]
    fn screen_of_window(&self, ctx: &Context, frame: &Frame, can_place: bool) -> Option<Screen> {
        let monitor = frame.winit_window()?.current_monitor()?;
        let whole = pixels_of(&monitor);
        let scale = monitor.scale_factor() as f32;
        let area = match self.monitor.get() {
            Some((last_monitor, area)) if last_monitor == whole => area,
            _ => work_area(whole, scale),
        };
        self.monitor.set(Some((whole, area)));
        if !whole.is_positive() {
            return None;
        }
        let pixels_per_point = scale * ctx.zoom_factor();
        Some(Screen {
            size: whole.size() / scale,
            area: area / pixels_per_point,
            height: whole.height() / pixels_per_point,
            frame: self.window_frame.get().unwrap_or(USUAL_FRAME) / ctx.zoom_factor(),
            can_place,
        })
    }

    /// Measures the frame of the Lab's window, and returns whether its size is known. On X11, a
    /// window gets its frame only after it has been shown.
    pub(crate) fn measure_frame(&self, frame: &Frame) -> bool {
        // egui's sizes would not do: after a change of the zoom, they are those of the old one for a frame.
        if let Some(window) = frame.winit_window()
            // A maximized window may lack its borders, and a single title bar would not be this high.
            && !window.is_maximized()
            && let outer = window.outer_size().to_logical::<f32>(window.scale_factor())
            && let inner = window.inner_size().to_logical::<f32>(window.scale_factor())
            && let frame = vec2(outer.width - inner.width, outer.height - inner.height).round()
            && frame.x >= 0.0
            && (10.0..2.0 * USUAL_FRAME.y).contains(&frame.y)
        {
            self.window_frame.set(Some(frame));
        }
        self.window_frame.get().is_some()
    }
}

#[expect(clippy::cast_possible_truncation, reason = "scales are small numbers")]
pub(super) fn monitors(ctx: &Context, frame: &Frame) -> Monitors {
    let all = frame.winit_window().into_iter().flat_map(|window| window.available_monitors());
    let all = all.map(|monitor| Monitor {
        pixels: pixels_of(&monitor),
        scale: monitor.scale_factor() as f32,
    });
    Monitors {
        all: all.filter(|monitor| monitor.pixels.is_positive()).collect(),
        is_in_points: cfg!(target_os = "macos"),
        zoom: ctx.zoom_factor(),
    }
}

fn pixels_of(monitor: &winit::monitor::MonitorHandle) -> Rect {
    let pos = monitor.position().cast();
    let size = monitor.size().cast();
    Rect::from_min_size(pos2(pos.x, pos.y), vec2(size.width, size.height))
}

#[cfg(target_os = "linux")]
impl Platform {
    pub(crate) fn find() -> Self {
        Self {
            server: DisplayServer::find(),
            needs_frame: Cell::default(),
            monitor: Cell::default(),
            window_frame: Cell::default(),
        }
    }

    /// Gives the Lab its size before it opens, on Wayland: the compositor finds a place only for that size.
    pub(crate) fn size_lab(&self, lab: &mut ViewportBuilder) {
        if let DisplayServer::Wayland(monitor) = self.server {
            let area = monitor.map(|monitor| monitor.size);
            lab.inner_size = Some(super::arrangement::one_window_size(area));
            // eframe knows only whole scales there, so at 125 % it takes the monitor for a much smaller one.
            lab.clamp_size_to_monitor_size = Some(monitor.is_none());
        }
    }

    /// Opens the windows, and returns after the last one is closed.
    pub(crate) fn run<'a>(
        &'a self,
        mut options: NativeOptions,
        create: AppCreator<'a>,
    ) -> eframe::Result {
        use winit::platform::x11::EventLoopBuilderExtX11;
        if let DisplayServer::XWayland { .. } = self.server {
            options.event_loop_builder = Some(Box::new(|builder| {
                builder.with_x11();
            }));
            // A covered window gets one refresh a second there, and all windows would wait for it.
            options.glow_options.vsync = false;
        }
        super::event_loop::run(NAME, options, create, &self.needs_frame)
    }

    /// Whether the desktop is known to have a scale of 100 %. Where nobody tells it a scale, winit guesses another one
    /// from the monitor's size in millimetres.
    pub(crate) fn is_unscaled(&self) -> bool {
        self.server == DisplayServer::XWayland { is_scaled: false }
    }

    pub(crate) fn screen(&self, ctx: &Context, frame: &Frame) -> Option<Screen> {
        match self.server {
            DisplayServer::X11 { can_place } => self.screen_of_window(ctx, frame, can_place),
            DisplayServer::XWayland { .. } => self.screen_of_window(ctx, frame, true),
            DisplayServer::Wayland(monitor) => {
                let size = monitor.map_or(vec2(1366.0, 768.0), |monitor| monitor.size);
                Some(Screen { size, can_place: false, ..Screen::plain(size / ctx.zoom_factor()) })
            }
        }
    }

    /// Says whether the Lab needs a frame although it may be out of sight.
    pub(crate) fn need_frame(&self, frame: &Frame, is_needed: bool) {
        let lab = if is_needed { frame.winit_window() } else { None };
        self.needs_frame.set(lab.map(|lab| lab.id()));
    }
}

#[cfg(not(target_os = "linux"))]
#[expect(clippy::unused_self, reason = "the methods are those of Linux")]
impl Platform {
    pub(crate) fn find() -> Self {
        Self { monitor: Cell::default(), window_frame: Cell::default() }
    }

    pub(crate) fn size_lab(&self, _: &mut ViewportBuilder) {}

    pub(crate) fn run(&self, options: NativeOptions, create: AppCreator<'_>) -> eframe::Result {
        super::event_loop::run(NAME, options, create, &Cell::default())
    }

    pub(crate) fn is_unscaled(&self) -> bool {
        false
    }

    pub(crate) fn screen(&self, ctx: &Context, frame: &Frame) -> Option<Screen> {
        self.screen_of_window(ctx, frame, true)
    }

    /// Here eframe gives the Lab frames as long as one of the windows is in sight.
    pub(crate) fn need_frame(&self, _: &Frame, _: bool) {}
}

/// The part of a monitor that the desktop's panels leave free, in pixels.
#[cfg(target_os = "linux")]
fn work_area(monitor: Rect, _scale: f32) -> Rect {
    x11_work_area().map(|area| area.intersect(monitor)).filter(Rect::is_positive).unwrap_or(monitor)
}

/// The part of a monitor that the menu bar and the Dock, or the taskbar, leave free, in pixels. It assumes their usual
/// sizes: winit does not tell the real ones.
#[cfg(not(target_os = "linux"))]
fn work_area(monitor: Rect, scale: f32) -> Rect {
    let (top, bottom) = if cfg!(target_os = "macos") { (38.0, 80.0) } else { (0.0, 48.0) };
    Rect::from_min_max(
        monitor.min + vec2(0.0, top * scale),
        monitor.max - vec2(0.0, bottom * scale),
    )
}
