//! The desktop's own dialog for choosing a folder. The windows go on while it is open.
//!
//! The dialog is a future of the crate `rfd`. No executor runs it: each frame polls it, and its
//! waker asks egui for a frame.

use std::fmt;
use std::path::PathBuf;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, Wake, Waker};

/// One text for two cases that cannot be told apart: the user has cancelled, or there is no dialog.
const NOTHING_CHOSEN: &str =
    "No folder was chosen. If this desktop has no dialog for that, type the path.";

type Answer = Pin<Box<dyn Future<Output = Option<PathBuf>> + Send>>;

/// The pending answer with its waker; `None` while no dialog is open.
#[derive(Default)]
pub(super) struct FolderPicker(Option<(Answer, Waker)>);

/// Asks for a frame when the answer is there.
struct Repaint(egui::Context);

impl Wake for Repaint {
    fn wake(self: Arc<Self>) {
        self.0.request_repaint_of(egui::ViewportId::ROOT);
    }
}

impl FolderPicker {
    pub(super) fn open(&mut self, ctx: &egui::Context) {
        self.0 = Some((ask(), Arc::new(Repaint(ctx.clone())).into()));
        ctx.request_repaint();
    }

    pub(super) fn is_open(&self) -> bool {
        self.0.is_some()
    }

    /// The folder, or why there is none, once the dialog has closed.
    pub(super) fn poll(&mut self) -> Option<Result<PathBuf, String>> {
        let (answer, waker) = self.0.as_mut()?;
        let Poll::Ready(folder) = answer.as_mut().poll(&mut Context::from_waker(waker)) else {
            return None;
        };
        self.0 = None;
        Some(folder.ok_or_else(|| NOTHING_CHOSEN.to_owned()))
    }
}

#[cfg(not(target_arch = "wasm32"))]
fn ask() -> Answer {
    let answer = rfd::AsyncFileDialog::new().set_title("Open a system").pick_folder();
    Box::pin(async { Some(answer.await?.path().to_owned()) })
}

/// A page asks its browser instead: see `Scenarios::choose_folder`.
#[cfg(target_arch = "wasm32")]
fn ask() -> Answer {
    Box::pin(std::future::ready(None))
}

impl fmt::Debug for FolderPicker {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("FolderPicker").field(&self.is_open()).finish()
    }
}
