//! Writes and removes [drafts](twinboard_configuration::files::save::draft) in a thread, so that no click and no
//! keystroke waits for the disk. Of the changes that wait for one draft, only the last is written.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::thread::{self, JoinHandle};

use crossbeam_channel::{Sender, bounded};
use twinboard_configuration::files::save::draft::Draft;

use super::Disk;

/// Dropping it waits until all is written.
#[derive(Debug, Default)]
pub(super) struct DraftWriter {
    shared: Arc<Mutex<Shared>>,
    /// The channel that wakes the thread, and the thread. It starts with the first change, so never
    /// in a browser.
    thread: Option<(Sender<()>, JoinHandle<()>)>,
}

#[derive(Debug, Default)]
struct Shared {
    /// What each folder is to have; `None` removes it.
    waiting: BTreeMap<PathBuf, Option<Draft>>,
    error: Option<String>,
}

impl DraftWriter {
    /// Has the draft written to `path`, or with `None` has that folder removed.
    #[cfg_attr(
        target_arch = "wasm32",
        expect(clippy::disallowed_methods, reason = "a page has no folder for a draft")
    )]
    pub(super) fn put(&mut self, path: &Path, draft: Option<Draft>, disk: Disk) {
        lock(&self.shared).waiting.insert(path.to_owned(), draft);
        let (wake, _) = self.thread.get_or_insert_with(|| {
            let (wake, woken) = bounded(1);
            let shared = Arc::clone(&self.shared);
            let write = move || {
                for () in woken {
                    write_waiting(&shared, disk);
                }
                // A disk that was full may have room by now.
                write_waiting(&shared, disk);
            };
            let thread = thread::Builder::new().name("drafts".to_owned()).spawn(write);
            (wake, thread.expect("a thread for drafts"))
        });
        // If the channel is full, the thread is going to look anyway.
        let _ = wake.try_send(());
    }

    /// Why a draft has not been written.
    pub(super) fn take_error(&self) -> Option<String> {
        lock(&self.shared).error.take()
    }

    /// Tries once more to write what waits, and returns whether all is on the disk.
    pub(super) fn flush(&mut self, disk: Disk) -> bool {
        self.finish();
        write_waiting(&self.shared, disk);
        let mut shared = lock(&self.shared);
        shared.error = None;
        shared.waiting.is_empty()
    }

    /// Waits until all is written.
    pub(super) fn finish(&mut self) {
        let Some((wake, thread)) = self.thread.take() else { return };
        drop(wake);
        if thread.join().is_err() {
            tracing::error!("the unsaved work may not be on the disk");
        }
    }
}

impl Drop for DraftWriter {
    fn drop(&mut self) {
        self.finish();
    }
}

/// A draft that cannot be written goes on waiting, unless a newer one has come.
fn write_waiting(shared: &Mutex<Shared>, disk: Disk) {
    let waiting = std::mem::take(&mut lock(shared).waiting);
    for (path, draft) in waiting {
        let Some(draft) = draft else {
            (disk.forget)(&path);
            continue;
        };
        if let Err(error) = draft.stored().and_then(|files| (disk.keep)(&files, &path)) {
            tracing::warn!(%error, "the unsaved work is not on the disk");
            let mut shared = lock(shared);
            shared.error = Some(error);
            shared.waiting.entry(path).or_insert(Some(draft));
        }
    }
}

fn lock(shared: &Mutex<Shared>) -> MutexGuard<'_, Shared> {
    shared.lock().unwrap_or_else(PoisonError::into_inner)
}

#[cfg(test)]
mod tests {
    use twinboard_configuration::files::folder::{DRAFT, Folder};
    use twinboard_configuration::files::save::draft::Status;
    use twinboard_configuration::files::save::origin::Origin;

    use super::*;

    fn draft(typed: &str) -> Draft {
        let folder = Folder::builtin("dual-board").expect("built in");
        let typed = [("board1.conf".to_owned(), typed.to_owned())].into();
        Draft { origin: Origin::of(&folder), folder, typed, status: Status::Live }
    }

    #[test]
    fn changes_do_not_wait_for_the_disk_and_the_last_one_is_written() {
        static BUSY_DISK: Mutex<()> = Mutex::new(());
        let keep = |files: &Folder, path: &Path| {
            assert_eq!(thread::current().name(), Some("drafts"));
            let _disk = BUSY_DISK.lock();
            files.keep(path)
        };
        let root = tempfile::tempdir().expect("a folder");
        let path = root.path().join(DRAFT);
        let mut writer = DraftWriter::default();
        let busy = BUSY_DISK.lock();
        for text in ["l", "li", "lis", "list"] {
            writer.put(&path, Some(draft(text)), Disk { keep, ..Disk::default() });
        }
        drop(busy);
        drop(writer);
        assert_eq!(Draft::read(&path).expect("a draft").typed["board1.conf"], "list");
    }

    #[test]
    fn a_failure_is_reported_and_tried_again_at_the_end() {
        let root = tempfile::tempdir().expect("a folder");
        let obstacle = root.path().join("data");
        std::fs::write(&obstacle, "").expect("a file");
        let path = obstacle.join(DRAFT);
        let mut writer = DraftWriter::default();
        writer.put(&path, Some(draft("a")), Disk { keep: Folder::keep, ..Disk::default() });
        let deadline = std::time::Instant::now() + std::time::Duration::from_mins(1);
        while writer.take_error().is_none() {
            assert!(std::time::Instant::now() < deadline, "no error is reported");
            thread::yield_now();
        }
        std::fs::remove_file(obstacle).expect("removed");
        drop(writer);
        assert_eq!(Draft::read(&path).expect("a draft").typed["board1.conf"], "a");
    }
}
