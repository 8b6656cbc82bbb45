//! The commit buffer stands between the broker and its store on disk. The broker adds a record for each
//! change of its state. The caller takes the records as one numbered commit, writes them, and
//! reports when that commit is durable.
//!
//! A packet that announces a change is sent only when the change is durable: it waits for the
//! commit [`CommitBuffer::latest`]. This includes changes by other packets: the answer to a repeated
//! packet changes nothing, but must wait for the change of the first packet.

use std::sync::Arc;

use super::durable::{Commit, Record};
use super::message_refs::MessageRefs;
use super::numbered::NumberedMessage;
use crate::mqtt::ClientId;

/// The changes that are not durable yet. Without persistence the commit buffer keeps no records, and
/// everything counts as durable.
#[derive(Debug, Clone, Default)]
pub(crate) struct CommitBuffer {
    enabled: bool,
    /// Whether changes are saved only now and then. Nothing waits for that.
    saves_rarely: bool,
    /// Whether the changes so far are to be saved.
    save_due: bool,
    /// See [`Self::count_change`].
    changes: usize,
    records: Vec<Record>,
    /// The number of the last commit that the caller has taken.
    last_taken: u64,
    /// Number of records that were taken and are not durable yet.
    records_at_store: usize,
    /// How many of `records` come from [`Self::record_lazily`].
    lazy: usize,
    /// The number of the last durable commit.
    committed: u64,
    /// Messages that retained messages, deliveries and wills refer to, durable or not.
    pub message_refs: MessageRefs,
    /// Why commits fail; `None` if they work.
    commit_error: Option<String>,
    /// Why the disk is full; `None` if it has space. Commits work in both cases.
    disk_full: Option<String>,
}

impl CommitBuffer {
    /// An empty commit buffer. If not `enabled`, it keeps no records. With `saves_rarely`, the store gets them only after
    /// [`Self::save`].
    pub(crate) fn new(enabled: bool, saves_rarely: bool) -> Self {
        Self { enabled, saves_rarely, ..Self::default() }
    }

    /// With `saves_rarely`: lets the next [`Self::take`] return the changes so far.
    pub(crate) fn save(&mut self) {
        self.save_due = true;
        self.changes = 0;
    }

    /// Counts a change as mosquitto does for `autosave_on_changes`: a message is retained, queued or delivered, a client
    /// subscribes or unsubscribes, or it connects with a session.
    pub(crate) fn count_change(&mut self) {
        self.changes = self.changes.wrapping_add(1);
    }

    pub(crate) fn record(&mut self, record: Record) {
        if self.enabled {
            self.records.push(record);
        }
    }

    /// Adds a record that is not worth a commit of its own, and for which no packet waits. It goes
    /// with the next commit, whose event does not count it: the checksums of saved runs depend on that.
    pub(crate) fn record_lazily(&mut self, record: Record) {
        self.lazy += usize::from(self.enabled);
        self.record(record);
    }

    /// Lets the lazy records have a commit, even if nothing else changes.
    pub(crate) fn flush_lazy_records(&mut self) {
        self.lazy = 0;
    }

    fn is_idle(&self) -> bool {
        self.records.len() == self.lazy
    }

    /// Whether the wills of sessions that end with their connection are stored. Mosquitto stores no wills.
    pub(crate) fn stores_wills(&self) -> bool {
        self.enabled && !self.saves_rarely
    }

    /// Adds a reference to a message. The first durable reference also records the message itself.
    pub(crate) fn add_ref(&mut self, numbered: &NumberedMessage, durable: bool) {
        if self.message_refs.add_ref(numbered, durable && self.enabled) {
            let message = Arc::clone(&numbered.message);
            self.records.push(Record::Message { id: numbered.id, message });
        }
    }

    /// Adds a reference that the store already has, at the start of the broker.
    pub(crate) fn restore_ref(&mut self, numbered: &NumberedMessage) {
        self.message_refs.add_ref(numbered, self.enabled);
    }

    /// Removes a reference to a message. The last durable reference also removes the record of it.
    pub(crate) fn remove_ref(&mut self, numbered: &NumberedMessage, durable: bool) {
        if self.message_refs.remove_ref(numbered, durable && self.enabled) {
            self.records.push(Record::DropMessage { id: numbered.id });
        }
    }

    /// The commit that the newest change belongs to, whether it was taken or not.
    pub(crate) fn latest(&self) -> u64 {
        match (self.saves_rarely, self.is_idle()) {
            (true, _) => self.committed,
            (false, true) => self.last_taken,
            (false, false) => self.last_taken + 1,
        }
    }

    /// Whether everything up to this commit is durable.
    pub(crate) fn is_durable(&self, number: u64) -> bool {
        number <= self.committed
    }

    /// Takes all changes since the last call as one commit.
    pub(crate) fn take(&mut self) -> Option<Commit> {
        let save_due = std::mem::take(&mut self.save_due);
        if self.is_idle() || self.saves_rarely && !save_due {
            return None;
        }
        self.last_taken += 1;
        self.records_at_store += self.records.len() - std::mem::take(&mut self.lazy);
        Some(Commit { number: self.last_taken, records: std::mem::take(&mut self.records) })
    }

    /// Number of changes that were not taken yet, although the store should have them.
    pub(crate) fn waiting(&self) -> usize {
        if self.saves_rarely { 0 } else { self.records.len() - self.lazy }
    }

    /// Number of changes since the last save.
    pub(crate) fn unsaved(&self) -> usize {
        self.changes
    }

    /// Notes that everything up to commit `number` is durable. Returns the number of newly durable
    /// records, and whether new messages are accepted again.
    pub(crate) fn committed(&mut self, number: u64) -> (usize, bool) {
        debug_assert!(number <= self.last_taken, "commit {number} was never taken");
        self.committed = self.committed.max(number);
        let failed = self.commit_error.take().is_some();
        (std::mem::take(&mut self.records_at_store), failed && self.disk_full.is_none())
    }

    /// Notes that commits fail. Returns whether the reason is new.
    pub(crate) fn set_commit_error(&mut self, reason: String) -> bool {
        let is_new = self.commit_error.as_ref() != Some(&reason);
        self.commit_error = Some(reason);
        is_new
    }

    /// Notes that the disk is full, or has space again (`None`). Returns whether to report this.
    pub(crate) fn set_full(&mut self, reason: Option<String>) -> bool {
        let is_new = self.disk_full.is_some() != reason.is_some() && self.commit_error.is_none();
        self.disk_full = reason;
        is_new
    }

    /// Why commits fail; `None` if they work.
    pub(crate) fn commit_error(&self) -> Option<&str> {
        self.commit_error.as_deref()
    }

    /// Why no new messages are accepted: commits fail, or the disk is full.
    pub(crate) fn refusal(&self) -> Option<&str> {
        self.commit_error().or(self.disk_full.as_deref())
    }
}

/// Records the changes of one session, if the session is persistent.
#[derive(Debug)]
pub(crate) struct SessionCommits<'a> {
    pub buffer: &'a mut CommitBuffer,
    pub client: &'a ClientId,
    /// Whether changes are recorded.
    pub persistent: bool,
}

impl SessionCommits<'_> {
    pub(crate) fn record(&mut self, record: impl FnOnce(ClientId) -> Record) {
        if self.persistent {
            self.buffer.record(record(self.client.clone()));
        }
    }
}
