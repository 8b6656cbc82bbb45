//! The windows: they read a [`Snapshot`](twinboard_execution::world::Snapshot) and send
//! [`Command`](twinboard_configuration::system::Command)s. They open no socket. They use the disk only to save a system or an export.
//!
//! ```text
//! world --- Arc<Snapshot> ---> App --- ProgramWindow ---> sensors, numbers
//!                               |----- ViewContext -----> lab
//! world <----- Request ------ Outbox <--- clicks, keys
//! ```
//!
//! Each folder may use those after it: `app`, `lab`, `lesson`, `editor`, `dialogs`, `panels`, `map`, `boards`,
//! `parts`, `widgets`, `texts`, `context`, `style`.
//!
//! A program's window knows only the state of its program. The Lab knows the whole snapshot, and
//! controls a run in simulated time. The application repaints after a new snapshot, after user
//! input, and once a second while a countdown is visible.

mod app;
mod boards;
mod context;
mod dialogs;
mod editor;
#[cfg(test)]
mod fixtures;
mod lab;
mod lesson;
mod map;
mod panels;
mod parts;
mod style;
#[cfg(test)]
mod tests;
mod texts;
mod widgets;

use std::sync::Arc;

use egui::IconData;

#[cfg(not(target_arch = "wasm32"))]
pub(crate) use self::app::desktop::open;
#[cfg(not(target_arch = "wasm32"))]
pub(crate) use self::app::desktop::{Options, Waker};
#[cfg(not(target_arch = "wasm32"))]
pub(crate) use self::app::screen::{DisplayError, display_available};
#[cfg(not(target_arch = "wasm32"))]
pub(crate) use self::app::start::show_error;
#[cfg(feature = "live")]
pub(crate) use self::app::start::{ask, correct};
#[cfg(all(test, feature = "live"))]
pub(crate) use self::app::test_app::TestApp;
pub use self::app::web_page::{Browser, Files, Page};
#[cfg(feature = "live")]
pub(crate) use self::dialogs::chooser::PlanPart;
pub(crate) use self::dialogs::chooser::{Choice, Mode, Scenarios};
#[cfg(feature = "live")]
pub(crate) use editor::correction::{AfterCorrection, Correction};
#[cfg(feature = "live")]
pub(crate) use editor::keeper::{DataKeeper, FoundDraft, NewData, NotStarted};
pub(crate) use editor::{Disk, Source};

/// For `--help`, and for the Lab's help.
pub(crate) const WHERE_THE_MANUAL_IS: &str =
    "The manual begins at assets/manual/README.md, in a clone and in the folder of a package.";

/// The environment variable with the first theme: Dark, Light or System.
pub(crate) const THEME: &str = "TWINBOARD_THEME";
/// The environment variable that hands the state of *A+* to the next system or lesson: true or false.
pub(crate) const ENLARGED: &str = "TWINBOARD_ENLARGED";

/// The icon of the windows. It is empty in a browser, where all windows are part of one page.
#[cfg(target_arch = "wasm32")]
fn icon() -> Arc<IconData> {
    Arc::default()
}

#[cfg(not(target_arch = "wasm32"))]
fn icon() -> Arc<IconData> {
    // The icon is decoded only once, because each frame asks for it, for each window.
    static ICON: std::sync::LazyLock<Arc<IconData>> = std::sync::LazyLock::new(|| {
        let icon =
            eframe::icon_data::from_png_bytes(include_bytes!("../../../assets/pictures/icon.png"));
        Arc::new(icon.unwrap_or_default())
    });
    Arc::clone(&ICON)
}
