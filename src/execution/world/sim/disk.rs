//! The disk of a simulated broker. A commit takes time to write. A power failure keeps the finished
//! commits, and may lose the one that is being written.
//!
//! A commit is stored as a whole or not at all, like a transaction of the live world's store: a
//! write that breaks off has a wrong checksum and does not count.

use std::time::Duration;

use twinboard_configuration::system::DiskFault;
use twinboard_messaging::broker::io::DISK_FULL;
use twinboard_messaging::broker::{Commit, Record, StoredState};
use twinboard_messaging::defect::{self, Defect};

/// The disk of a simulated broker.
#[derive(Debug, Clone, Default)]
pub struct Disk {
    stored_state: StoredState,
    /// The commit that is being written.
    writing: Option<Commit>,
    fault: Option<DiskFault>,
}

impl Disk {
    /// The state that a broker reads when it starts.
    pub(super) fn open(&mut self) -> StoredState {
        let role = &mut self.stored_state.role;
        role.start_count += u32::from(!role.is_standby);
        self.stored_state.clone()
    }

    /// Begins to write a commit. Only one can be written at a time.
    pub(super) fn begin(&mut self, commit: Commit) {
        debug_assert!(self.writing.is_none(), "one commit at a time");
        self.writing = Some(commit);
    }

    /// The number of the commit that is being written.
    pub(super) fn writing(&self) -> Option<u64> {
        self.writing.as_ref().map(|commit| commit.number)
    }

    /// How much longer a commit takes on a slow disk.
    pub(super) fn extra_delay(&self) -> Duration {
        match self.fault {
            Some(DiskFault::Slow { ms }) => Duration::from_millis(ms),
            Some(DiskFault::Full) | None => Duration::ZERO,
        }
    }

    /// Ends the write, and returns the number of the commit, which is durable now.
    pub(super) fn finish(&mut self) -> Option<u64> {
        let commit = self.writing.take()?;
        for record in &commit.records {
            // A test can plant this bug on purpose, to check that the verdict finds it.
            let is_delivery_state = matches!(record, Record::Advance { .. });
            if is_delivery_state && defect::is_planted(Defect::DiskLosesDeliveryState) {
                continue;
            }
            self.stored_state.apply(record);
        }
        Some(commit.number)
    }

    /// The power fails. With `reached`, the commit that was being written is on the disk, although
    /// the broker does not know.
    pub(super) fn lose_power(&mut self, reached: bool) {
        if reached {
            self.finish();
        }
        self.writing = None;
    }

    /// Makes the disk full or slow, or ends that.
    pub(super) fn set(&mut self, fault: Option<DiskFault>) {
        self.fault = fault;
    }

    /// Why the broker must refuse new messages, if the disk is full. Commits still succeed, as in a
    /// store that has a reserve.
    pub(super) fn full(&self) -> Option<String> {
        (self.fault == Some(DiskFault::Full)).then(|| DISK_FULL.to_owned())
    }

    pub(super) fn fault(&self) -> Option<DiskFault> {
        self.fault
    }

    /// The stored state.
    pub fn stored_state(&self) -> &StoredState {
        &self.stored_state
    }
}
