//! Passes snapshots from the thread of a world to the windows. The channel holds one snapshot, and
//! a newer one replaces it. So a slow window never blocks the world, and never works through old
//! states.

use std::sync::Arc;

use crossbeam_channel::{Receiver, Sender, bounded};

use super::snapshot::Snapshot;

/// The world's end of the channel.
pub struct SnapshotSender {
    sender: Sender<Arc<Snapshot>>,
    /// A second receiver, with which the sender removes a snapshot that nobody has taken.
    stale: Receiver<Arc<Snapshot>>,
    /// Wakes the receiver.
    changed: Box<dyn Fn() + Send>,
}

impl SnapshotSender {
    /// The sender and the receiver. `changed` is called after each new snapshot.
    pub fn new(changed: Box<dyn Fn() + Send>) -> (Self, Receiver<Arc<Snapshot>>) {
        let (sender, snapshots) = bounded(1);
        (Self { sender, stale: snapshots.clone(), changed }, snapshots)
    }

    /// Replaces the snapshot that waits.
    pub fn put(&self, snapshot: Snapshot) {
        let snapshot = Arc::new(snapshot);
        // Full: the receiver has not taken the last one, which is now old.
        while self.sender.try_send(Arc::clone(&snapshot)).is_err() {
            drop(self.stale.try_recv());
        }
        (self.changed)();
    }

    /// Closes the channel. The last call of `changed` lets the receiver notice it.
    #[cfg(feature = "live")]
    pub(crate) fn close(self) {
        let Self { sender, stale, changed } = self;
        drop((sender, stale));
        changed();
    }
}
