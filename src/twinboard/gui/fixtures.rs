//! The fixtures that the tests of the windows share.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use egui_kittest::{Harness, HarnessBuilder};
use twinboard_configuration::system::run_control::{RunStatus, Speed};
use twinboard_execution::world::Snapshot;

use super::context::view::ViewContext;
use super::style::theme;
pub(crate) use twinboard_execution::world::fixtures::*;

/// A window of this size, with the fonts and the look of the program.
pub(crate) fn harness<State>(size: egui::Vec2) -> HarnessBuilder<State> {
    Harness::builder().with_size(size).with_context_setup(theme::install)
}

/// The path and the text of a file that is dropped on a window.
#[derive(Debug)]
pub(crate) struct Dropped(pub &'static str, pub &'static str);

impl egui::DroppedFile for Dropped {
    fn path(&self) -> &Path {
        Path::new(self.0)
    }

    fn bytes(&self) -> Result<Vec<u8>, String> {
        Ok(self.1.into())
    }
}

/// What the windows keep between two starts.
#[derive(Default)]
pub(crate) struct MemoryStorage(BTreeMap<String, String>);

impl eframe::Storage for MemoryStorage {
    fn get_string(&self, key: &str) -> Option<String> {
        self.0.get(key).cloned()
    }

    fn set_string(&mut self, key: &str, value: String) {
        self.0.insert(key.to_owned(), value);
    }

    fn remove_string(&mut self, key: &str) {
        self.0.remove(key);
    }

    fn flush(&mut self) {}
}

pub(crate) fn context(snapshot: &Snapshot) -> ViewContext {
    ViewContext::new(Arc::new(snapshot.clone()))
}

/// A run that was paused after one minute and then set back to 30 seconds.
pub(crate) fn run_status() -> RunStatus {
    RunStatus {
        seed: 7,
        at: Duration::from_secs(30),
        position: 400,
        known_until: Duration::from_mins(1),
        known_position: 900,
        playing: false,
        speed: Speed::Real,
        script: Some((2, 5)),
        shared: None,
        marks: Arc::default(),
        what_if: None,
        note: None,
    }
}
