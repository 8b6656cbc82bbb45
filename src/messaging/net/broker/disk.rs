//! Imitates a full or slow disk, so that users can see how a running broker copes with it.
//! [`on_disk`] puts a wrapper between the [owner](super::owner) and its real store. A [`Disk`]
//! outlives the restarts of its broker, and its fault lasts until it is cleared.
//!
//! ```text
//! owner --- submit ---> StoreOnDisk --- at once, or later ---> store
//!   ^                        |
//!   +--- full, or not -------+
//! ```
//!
//! Commits still succeed on a full disk, because a store keeps a reserve: see
//! [`WriterEvent::Full`].

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio::time::timeout;

use super::durable_store::{DurableStore, OpenStore, StoreReporter};
use crate::broker::Commit;
use crate::broker::io::DISK_FULL;
use crate::store::WriterEvent;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum DiskState {
    #[default]
    Works,
    /// The disk has no space for new messages.
    Full,
    /// Each commit takes this much longer.
    Slow(Duration),
}

/// A disk that can have a fault. Clones are the same disk.
#[derive(Debug, Clone, Default)]
pub struct Disk(watch::Sender<DiskState>);

impl Disk {
    pub fn set(&self, state: DiskState) {
        self.0.send_replace(state);
    }

    pub fn state(&self) -> DiskState {
        *self.0.borrow()
    }
}

/// Puts the store that `open` opens on `disk`.
pub fn on_disk(disk: Disk, open: OpenStore) -> OpenStore {
    Box::new(move |reporter| {
        let store = Some(open(reporter.clone())?);
        let state = Arc::new(Mutex::new(StoreState { store, waiting: None }));
        let full_reporter = tokio::spawn(report_full(disk.0.subscribe(), reporter));
        Ok(Box::new(StoreOnDisk { disk, state, full_reporter, delayed_submit: None }))
    })
}

/// A store on a disk that can have a fault.
struct StoreOnDisk {
    disk: Disk,
    state: Arc<Mutex<StoreState>>,
    full_reporter: JoinHandle<()>,
    /// The task that submitted, or will submit, the last commit that a slow disk delayed.
    delayed_submit: Option<JoinHandle<()>>,
}

struct StoreState {
    /// None after the store was stopped or abandoned.
    store: Option<Box<dyn DurableStore>>,
    /// The commit that was not submitted to the store yet.
    waiting: Option<Commit>,
}

impl StoreState {
    fn submit_waiting(&mut self) {
        if let (Some(store), Some(commit)) = (&mut self.store, self.waiting.take()) {
            store.submit(commit);
        }
    }
}

impl StoreOnDisk {
    /// Removes the store and the commit that was not submitted to it yet.
    fn take_store(&self) -> (Option<Box<dyn DurableStore>>, Option<Commit>) {
        let mut state = self.state.lock();
        (state.store.take(), state.waiting.take())
    }
}

impl Drop for StoreOnDisk {
    fn drop(&mut self) {
        self.full_reporter.abort();
        if let Some(task) = &self.delayed_submit {
            task.abort();
        }
    }
}

impl DurableStore for StoreOnDisk {
    fn submit(&mut self, commit: Commit) {
        let mut state = self.state.lock();
        state.waiting = Some(commit);
        if !matches!(self.disk.state(), DiskState::Slow(_)) {
            return state.submit_waiting();
        }
        drop(state);
        let disk_state = self.disk.0.subscribe();
        let state = Arc::clone(&self.state);
        self.delayed_submit = Some(tokio::spawn(async move {
            wait_while_slow(disk_state).await;
            state.lock().submit_waiting();
        }));
    }

    fn stop(self: Box<Self>) -> Result<(), String> {
        let (store, waiting) = self.take_store();
        let Some(mut store) = store else { return Ok(()) };
        if let Some(commit) = waiting {
            store.submit(commit);
        }
        store.stop()
    }

    fn abandon(self: Box<Self>) {
        if let (Some(store), _) = self.take_store() {
            store.abandon();
        }
    }
}

/// Reports to the broker whether the disk is full, at the start and after each change.
async fn report_full(mut disk_state: watch::Receiver<DiskState>, reporter: StoreReporter) {
    let mut was_full = false;
    loop {
        let full = *disk_state.borrow_and_update() == DiskState::Full;
        if full != was_full {
            let reason = if full { Some(DISK_FULL.to_owned()) } else { None };
            reporter.report(WriterEvent::Full { reason });
            was_full = full;
        }
        if disk_state.changed().await.is_err() {
            return; // All handles of the disk are dropped, so the fault cannot change.
        }
    }
}

/// Waits as long as the disk delays a commit, or until the disk is not slow any more.
async fn wait_while_slow(mut disk_state: watch::Receiver<DiskState>) {
    loop {
        let DiskState::Slow(delay) = *disk_state.borrow_and_update() else { return };
        match timeout(delay, disk_state.changed()).await {
            Ok(Ok(())) => {}
            Ok(Err(_)) | Err(_) => return,
        }
    }
}
