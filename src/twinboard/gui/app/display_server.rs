//! What a Linux desktop lets a program do with its windows. This file asks X11 and Wayland, and opens no window.
//!
//! Only X11 lets a program place its windows. So X11 is used also on Wayland (XWayland), if the desktop stacks its
//! windows and X11 programs have the right size there.

use egui::{Rect, Vec2, pos2, vec2};
use wayland_client::globals::{GlobalListContents, registry_queue_init};
use wayland_client::protocol::wl_output::{self, Transform, WlOutput};
use wayland_client::protocol::wl_registry::{self, WlRegistry};
use wayland_client::{Dispatch, QueueHandle, WEnum, delegate_noop};
use wayland_protocols::xdg::xdg_output::zv1::client::zxdg_output_manager_v1::ZxdgOutputManagerV1;
use wayland_protocols::xdg::xdg_output::zv1::client::zxdg_output_v1::{self, ZxdgOutputV1};
use x11rb::connection::Connection;
use x11rb::protocol::xproto::{AtomEnum, ConnectionExt};
use x11rb::rust_connection::RustConnection;

use super::screen::{has_x11_libraries, is_set};

/// The resolution of X11 at a scale of 100 %, in dots per inch.
const PLAIN_DPI: f32 = 96.0;

/// The protocol of the windows.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(crate) enum DisplayServer {
    X11 {
        /// False with a tiling window manager.
        can_place: bool,
    },
    XWayland {
        /// Whether the desktop's scale is above 100 %.
        is_scaled: bool,
    },
    /// With the smallest monitor: a program learns its own only after its window has opened.
    Wayland(Option<Monitor>),
}

/// A monitor of a Wayland desktop.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(crate) struct Monitor {
    /// In pixels at a scale of 100 %.
    pub size: Vec2,
    /// 2 for 200 %.
    pub scale: f32,
}

/// What an X11 server says about its desktop.
#[derive(Debug, Clone, Copy)]
struct X11Desktop {
    can_place: bool,
    /// Whether it tells programs to enlarge themselves.
    is_scaled: bool,
}

impl DisplayServer {
    /// Asks the servers that the environment names.
    pub(crate) fn find() -> Self {
        // This socket takes only one connection, which the windows need.
        if is_set("WAYLAND_SOCKET") {
            return Self::Wayland(None);
        }
        let x11 = match X11::connect() {
            Some(x11) if has_x11_libraries() => Some(x11.desktop()),
            _ => None,
        };
        if !is_set("WAYLAND_DISPLAY") {
            return Self::X11 { can_place: x11.is_none_or(|x11| x11.can_place) };
        }
        Self::on_wayland(&wayland_monitors().unwrap_or_default(), x11)
    }

    fn on_wayland(monitors: &[Monitor], x11: Option<X11Desktop>) -> Self {
        // Without the scale, X11 windows would be tiny or blurred.
        let is_scaled = monitors.iter().any(|monitor| monitor.scale > 1.0);
        if let Some(x11) = x11
            && x11.can_place
            && (x11.is_scaled || !is_scaled)
        {
            return Self::XWayland { is_scaled: x11.is_scaled };
        }
        Self::Wayland(monitors.iter().copied().min_by(|a, b| a.size.y.total_cmp(&b.size.y)))
    }
}

/// The part of an X11 desktop that its panels leave free, in pixels. It spans all monitors.
pub(crate) fn x11_work_area() -> Option<Rect> {
    let x11 = X11::connect()?;
    let desktop = x11.root_property("_NET_CURRENT_DESKTOP").first().copied().unwrap_or(0);
    work_area_of(desktop, &x11.root_property("_NET_WORKAREA"))
}

/// `areas` has x, y, width and height for each desktop. [Extended Window Manager Hints, `_NET_WORKAREA`]
fn work_area_of(desktop: u32, areas: &[u32]) -> Option<Rect> {
    let (areas, _) = areas.as_chunks::<4>();
    let area = areas.get(desktop as usize).or(areas.first())?;
    let [x, y, width, height] = area.map(|pixels| u16::try_from(pixels).ok().map(f32::from));
    Some(Rect::from_min_size(pos2(x?, y?), vec2(width?, height?)))
}

struct X11 {
    connection: RustConnection,
    screen: usize,
}

impl X11 {
    fn connect() -> Option<Self> {
        let (connection, screen) = RustConnection::connect(None).ok()?;
        Some(Self { connection, screen })
    }

    fn desktop(&self) -> X11Desktop {
        // Window managers that tile have no work area. Without a window manager, nothing is supported, and windows
        // stay where they are put. [Extended Window Manager Hints, `_NET_SUPPORTED`]
        let supported = self.root_property("_NET_SUPPORTED");
        let can_place = supported.is_empty()
            || self.atom("_NET_WORKAREA").is_some_and(|atom| supported.contains(&atom))
            || !self.root_property("_NET_WORKAREA").is_empty();
        let resources = x11rb::resource_manager::new_from_resource_manager(&self.connection);
        let dpi = resources.ok().flatten().and_then(|all| all.get_value("Xft.dpi", "").ok()?);
        let is_scaled =
            dpi.is_some_and(|dpi: f32| dpi > PLAIN_DPI) || is_set("WINIT_X11_SCALE_FACTOR");
        X11Desktop { can_place, is_scaled }
    }

    fn atom(&self, name: &str) -> Option<u32> {
        Some(self.connection.intern_atom(false, name.as_bytes()).ok()?.reply().ok()?.atom)
    }

    /// The numbers in a property of the root window; none if it is not set.
    fn root_property(&self, name: &str) -> Vec<u32> {
        let read = || {
            let root = self.connection.setup().roots.get(self.screen)?.root;
            let atom = self.atom(name)?;
            let any = AtomEnum::ANY;
            let request = self.connection.get_property(false, root, atom, any, 0, 1024).ok()?;
            Some(request.reply().ok()?.value32()?.collect())
        };
        read().unwrap_or_default()
    }
}

fn wayland_monitors() -> Option<Vec<Monitor>> {
    let connection = wayland_client::Connection::connect_to_env().ok()?;
    let (globals, mut queue) = registry_queue_init::<Outputs>(&connection).ok()?;
    let mut outputs = Outputs::default();
    let manager: Option<ZxdgOutputManagerV1> = globals.bind(&queue.handle(), 1..=1, ()).ok();
    for global in globals.contents().clone_list() {
        if global.interface == "wl_output" {
            // The scale came with version 2.
            let version = global.version.min(2);
            let index = outputs.0.len();
            let output: WlOutput =
                globals.registry().bind(global.name, version, &queue.handle(), index);
            if let Some(manager) = &manager {
                manager.get_xdg_output(&output, &queue.handle(), index);
            }
            outputs.0.push(Output {
                pixels: Vec2::ZERO,
                scale: 1.0,
                is_rotated: false,
                points: None,
            });
        }
    }
    queue.roundtrip(&mut outputs).ok()?;
    let monitors = outputs.0.iter().map(Output::monitor);
    Some(monitors.filter(|monitor| monitor.size.min_elem() > 0.0).collect())
}

/// Collects the events of all outputs.
#[derive(Default)]
struct Outputs(Vec<Output>);

struct Output {
    pixels: Vec2,
    /// A whole number: 2 for 125 %.
    scale: f32,
    is_rotated: bool,
    /// Its size on the desktop, if the compositor says that.
    points: Option<Vec2>,
}

impl Output {
    fn monitor(&self) -> Monitor {
        let pixels = if self.is_rotated { self.pixels.yx() } else { self.pixels };
        // With whole scales, GNOME gives the size on the desktop in pixels.
        match self.points.filter(|points| points.x > 0.0 && points.x < pixels.x) {
            Some(size) => Monitor { size, scale: pixels.x / size.x },
            None => Monitor { size: pixels / self.scale, scale: self.scale },
        }
    }
}

fn float(number: i32) -> f32 {
    u16::try_from(number).map_or(0.0, f32::from)
}

delegate_noop!(Outputs: ZxdgOutputManagerV1);

impl Dispatch<ZxdgOutputV1, usize> for Outputs {
    fn event(
        outputs: &mut Self,
        _: &ZxdgOutputV1,
        event: zxdg_output_v1::Event,
        index: &usize,
        _: &wayland_client::Connection,
        _: &QueueHandle<Self>,
    ) {
        if let zxdg_output_v1::Event::LogicalSize { width, height } = event {
            outputs.0[*index].points = Some(vec2(float(width), float(height)));
        }
    }
}

impl Dispatch<WlOutput, usize> for Outputs {
    fn event(
        outputs: &mut Self,
        _: &WlOutput,
        event: wl_output::Event,
        index: &usize,
        _: &wayland_client::Connection,
        _: &QueueHandle<Self>,
    ) {
        let output = &mut outputs.0[*index];
        match event {
            wl_output::Event::Mode { flags: WEnum::Value(flags), width, height, .. }
                if flags.contains(wl_output::Mode::Current) =>
            {
                output.pixels = vec2(float(width), float(height));
            }
            wl_output::Event::Scale { factor } => output.scale = float(factor).max(1.0),
            wl_output::Event::Geometry { transform: WEnum::Value(transform), .. } => {
                output.is_rotated = matches!(
                    transform,
                    Transform::_90 | Transform::_270 | Transform::Flipped90 | Transform::Flipped270
                );
            }
            _ => {}
        }
    }
}

/// Monitors that come or go during the one question do not matter.
impl Dispatch<WlRegistry, GlobalListContents> for Outputs {
    fn event(
        _: &mut Self,
        _: &WlRegistry,
        _: wl_registry::Event,
        _: &GlobalListContents,
        _: &wayland_client::Connection,
        _: &QueueHandle<Self>,
    ) {
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_desktop_has_its_own_work_area() {
        let areas = [0, 0, 1366, 728, 60, 30, 1306, 738];
        let size = |desktop| work_area_of(desktop, &areas).map(|area| (area.min, area.size()));
        assert_eq!(size(1), Some((pos2(60.0, 30.0), vec2(1306.0, 738.0))));
        assert_eq!(size(0), Some((pos2(0.0, 0.0), vec2(1366.0, 728.0))));
        assert_eq!((size(2), work_area_of(0, &[])), (size(0), None));
    }

    #[test]
    fn a_fractional_scale_follows_from_the_size_on_the_desktop() {
        let pixels = vec2(1920.0, 1080.0);
        for (points, is_rotated, size, scale) in [
            (Some(vec2(1536.0, 864.0)), false, vec2(1536.0, 864.0), 1.25),
            (Some(vec2(720.0, 1280.0)), true, vec2(720.0, 1280.0), 1.5),
            (Some(pixels), false, pixels / 2.0, 2.0),
            (None, false, pixels / 2.0, 2.0),
        ] {
            assert_eq!(
                Output { pixels, scale: 2.0, is_rotated, points }.monitor(),
                Monitor { size, scale }
            );
        }
    }

    #[test]
    fn xwayland_is_used_where_it_places_windows_of_the_right_size() {
        let plain = Monitor { size: vec2(1920.0, 1080.0), scale: 1.0 };
        let scaled = Monitor { size: vec2(1280.0, 800.0), scale: 2.0 };
        let plain_x11 = Some(X11Desktop { can_place: true, is_scaled: false });
        let scaled_x11 = Some(X11Desktop { can_place: true, is_scaled: true });
        let tiling_x11 = Some(X11Desktop { can_place: false, is_scaled: false });
        for (monitors, x11, expected) in [
            (vec![plain], plain_x11, DisplayServer::XWayland { is_scaled: false }),
            (vec![scaled], scaled_x11, DisplayServer::XWayland { is_scaled: true }),
            // WAYLAND_DISPLAY names a compositor that does not answer.
            (vec![], plain_x11, DisplayServer::XWayland { is_scaled: false }),
            (vec![plain, scaled], plain_x11, DisplayServer::Wayland(Some(scaled))),
            (vec![plain], tiling_x11, DisplayServer::Wayland(Some(plain))),
            (vec![plain], None, DisplayServer::Wayland(Some(plain))),
        ] {
            assert_eq!(DisplayServer::on_wayland(&monitors, x11), expected, "{monitors:?} {x11:?}");
        }
    }
}
