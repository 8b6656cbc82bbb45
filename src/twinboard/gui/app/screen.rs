//! Checks, before a window opens, that there is a display and that its libraries are installed. The
//! errors tell the user what to install, or how to run without windows.

use thiserror::Error;

const OPENGL_ADVICE: &str = if cfg!(target_os = "linux") {
    "OpenGL does not start. It needs libEGL.so.1 or libGL.so.1, and a driver; on Debian and Ubuntu: \
     `sudo apt install libegl1 libgl1 libgl1-mesa-dri`"
} else if cfg!(windows) {
    "OpenGL 2 does not start. Install the driver of the graphics card. A virtual machine often has no such driver: \
     put Mesa's opengl32.dll beside twinboard.exe, or open the Lab in a browser with `twinboard web`"
} else {
    "OpenGL 2 does not start. `twinboard web` opens the Lab in a browser"
};

/// Why no window could be opened.
#[derive(Debug, Error)]
pub(crate) enum DisplayError {
    /// No environment variable names a display.
    #[error("there is no display: neither WAYLAND_DISPLAY nor DISPLAY is set")]
    NoDisplay,
    /// A display is named, but it cannot be used.
    #[error("the display could not be used: {0}")]
    Unusable(String),
}

impl DisplayError {
    pub(super) fn no_opengl() -> Self {
        Self::Unusable(OPENGL_ADVICE.to_owned())
    }

    /// Takes the reason from an eframe error, without the source position in front of it.
    pub(super) fn from_eframe(error: &eframe::Error) -> Self {
        let reason = reason(&error.to_string()).to_owned();
        match error {
            eframe::Error::Glutin(_)
            | eframe::Error::NoGlutinConfigs(..)
            | eframe::Error::OpenGL(_) => {
                tracing::debug!(reason, "OpenGL does not start");
                Self::no_opengl()
            }
            _ => Self::Unusable(reason),
        }
    }
}

/// Checks that the environment names a display, and that its libraries are installed. Only Unix systems other than
/// macOS need that.
///
/// # Errors
/// [`DisplayError`].
pub(crate) fn display_available() -> Result<(), DisplayError> {
    let needs_name = cfg!(all(unix, not(target_os = "macos")));
    if needs_name && !["WAYLAND_DISPLAY", "WAYLAND_SOCKET", "DISPLAY"].into_iter().any(is_set) {
        return Err(DisplayError::NoDisplay);
    }
    #[cfg(target_os = "linux")]
    check_libraries(is_set("WAYLAND_DISPLAY") || is_set("WAYLAND_SOCKET"))?;
    Ok(())
}

/// Whether an environment variable has a value.
pub(super) fn is_set(name: &str) -> bool {
    std::env::var_os(name).is_some_and(|value| !value.is_empty())
}

#[cfg(target_os = "linux")]
pub(super) fn has_x11_libraries() -> bool {
    check_libraries(false).is_ok()
}

/// Loads the libraries that the window toolkit needs. It would panic without some of them, and not name the others.
#[cfg(target_os = "linux")]
fn check_libraries(is_wayland: bool) -> Result<(), DisplayError> {
    // For each library: whether it loads, its file, and its Debian package.
    let mut libraries =
        vec![(xkbcommon_dl::xkbcommon_option().is_some(), "libxkbcommon.so.0", "libxkbcommon0")];
    if is_wayland {
        libraries.extend([
            (
                wayland_sys::client::is_lib_available(),
                "libwayland-client.so.0",
                "libwayland-client0",
            ),
            (wayland_sys::egl::is_lib_available(), "libwayland-egl.so.1", "libwayland-egl1"),
        ]);
    } else {
        let has_keyboard = xkbcommon_dl::x11::xkbcommon_x11_option().is_some();
        libraries.extend([
            (has_keyboard, "libxkbcommon-x11.so.0", "libxkbcommon-x11-0"),
            (x11_dl::xlib::Xlib::open().is_ok(), "libX11.so.6", "libx11-6"),
            (x11_dl::xlib_xcb::Xlib_xcb::open().is_ok(), "libX11-xcb.so.1", "libx11-xcb1"),
            (x11_dl::xcursor::Xcursor::open().is_ok(), "libXcursor.so.1", "libxcursor1"),
            (x11_dl::xinput2::XInput2::open().is_ok(), "libXi.so.6", "libxi6"),
        ]);
    }
    let missing = libraries.into_iter().filter(|(is_there, ..)| !is_there);
    let (files, packages): (Vec<_>, Vec<_>) =
        missing.map(|(_, file, package)| (file, package)).unzip();
    if files.is_empty() {
        return Ok(());
    }
    let files = files.join(", ");
    let packages = packages.join(" ");
    Err(DisplayError::Unusable(format!(
        "{files} cannot be loaded; on Debian and Ubuntu: `sudo apt install {packages}`"
    )))
}

/// The text after "os error at FILE.rs:LINE: ", or all of `text` if that is not there.
fn reason(text: &str) -> &str {
    let after_position = text.rsplit_once(".rs:").and_then(|(_, rest)| rest.split_once(": "));
    after_position.map_or(text, |(_, reason)| reason)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_reason_has_no_source_position() {
        let check = |text: &str, expected: &str| assert_eq!(reason(text), expected);
        check("winit EventLoopError: os error at /a/b.rs:788: no X server", "no X server");
        check("glutin error: no config: none found", "glutin error: no config: none found");
        check("at /a/b.rs:788", "at /a/b.rs:788");
    }
}
