//! Writes a broker's commits to its store on a thread of its own, so that the broker does not wait
//! for the disk. When it is idle, the thread cleans up: it flushes the [log](super::log), and gives
//! free pages back to the disk.
//!
//! A commit that fails is tried again until it succeeds or the writer is stopped.

use std::io;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use crossbeam_channel::{
    Receiver, RecvTimeoutError, Sender, TryRecvError, after, bounded, never, select, tick,
};
use thiserror::Error;

use super::Store;
use crate::broker::Commit;
use crate::broker::io::DISK_FULL;

/// After this time without a commit the log is flushed to the tables.
const IDLE_TIME: Duration = Duration::from_millis(50);

/// The pause before a failed commit is tried again; doubled after each try.
const FIRST_RETRY: Duration = Duration::from_millis(100);

/// The longest pause before a failed commit is tried again.
const MAX_RETRY: Duration = Duration::from_secs(2);

/// How often a full disk is checked for free space.
const SPACE_CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// How many tries all commits have together while the writer stops, [`FIRST_RETRY`] apart.
const TRIES_AT_STOP: usize = 5;

/// What the thread reports.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum WriterEvent {
    /// This commit and all before it are durable.
    Committed { number: u64 },
    /// This commit failed and will be tried again. Reported again only when the reason changes.
    Failing { number: u64, reason: String },
    /// With a reason: the disk is full. Commits use the reserve, which is not for new messages.
    /// Without a reason: the disk has space again.
    Full { reason: Option<String> },
}

/// The commits that could not be written before the writer stopped. None had been acknowledged.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[error(
    "the broker's last {} could not be saved in {file}: {reason}. No client had received an \
     acknowledgement of that; all acknowledged changes are saved",
    if numbers.len() == 1 { "change".to_owned() } else { format!("{} changes", numbers.len()) }
)]
pub struct UnsavedCommits {
    pub file: String,
    pub numbers: Vec<u64>,
    /// The error of the last try.
    pub reason: String,
}

/// The handle of the thread. Dropping it does the same as [`Writer::abandon`].
#[derive(Debug)]
pub struct Writer {
    commits: Sender<Commit>,
    stop: Sender<StopMode>,
    thread: Option<JoinHandle<Result<(), UnsavedCommits>>>,
}

impl Writer {
    /// Starts the thread `store <name>`, which calls `report` for each event.
    ///
    /// # Errors
    /// When the system cannot start another thread.
    pub fn spawn(
        name: &str,
        store: Store,
        report: impl Fn(WriterEvent) + Send + 'static,
    ) -> io::Result<Self> {
        // One is enough: a broker submits a commit only after the one before it is done.
        let (commits, incoming) = bounded(1);
        let (stop, stop_rx) = bounded(1);
        let thread = thread::Builder::new().name(format!("store {name}")).spawn(move || {
            WriterThread { store, incoming, stop_rx, report, last_number: 0 }.run()
        })?;
        Ok(Self { commits, stop, thread: Some(thread) })
    }

    /// Sends a commit to the thread. Blocks only if an earlier commit is still in the queue, which
    /// does not happen to a broker that submits one commit at a time.
    ///
    /// # Panics
    /// When the thread panicked, in the store or in `report`: no commit can be made durable any
    /// more.
    pub fn submit(&self, commit: Commit) {
        self.commits.send(commit).expect("a store's thread runs until it is stopped");
    }

    /// Waits until all submitted commits are durable, and closes the store.
    ///
    /// # Errors
    /// The commits that could not be written, after tries for about half a second.
    ///
    /// # Panics
    /// When the thread panicked.
    pub fn stop(mut self) -> Result<(), UnsavedCommits> {
        match self.finish(StopMode::Stop) {
            Some(result) => result.expect("a store's thread does not panic"),
            None => Ok(()),
        }
    }

    /// Stops as a power failure would: a queued commit is not written, and a transaction that has
    /// begun may be written or not. The store is closed when this returns.
    pub fn abandon(self) {
        drop(self);
    }

    /// Stops the thread and waits for its end. `None` if that was done before.
    fn finish(&mut self, mode: StopMode) -> Option<thread::Result<Result<(), UnsavedCommits>>> {
        let thread = self.thread.take()?;
        if self.stop.send(mode).is_err() {
            tracing::error!("the thread of a store ended before it was stopped");
        }
        Some(thread.join())
    }
}

impl Drop for Writer {
    fn drop(&mut self) {
        // A panic of the thread was printed when it happened.
        if let Some(Ok(Err(unsaved))) = self.finish(StopMode::Abandon) {
            tracing::error!("{unsaved}");
        }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum StopMode {
    Stop,
    Abandon,
}

/// A commit that the thread had taken from its queue, but not written, when it was stopped.
struct UnwrittenCommit {
    commit: Commit,
    /// Why its last try failed; empty if it was not tried.
    reason: String,
}

struct WriterThread<F> {
    store: Store,
    incoming: Receiver<Commit>,
    stop_rx: Receiver<StopMode>,
    report: F,
    /// The number of the last commit that has come.
    last_number: u64,
}

impl<F: Fn(WriterEvent)> WriterThread<F> {
    fn run(mut self) -> Result<(), UnsavedCommits> {
        let (mode, unwritten) = match catch_unwind(AssertUnwindSafe(|| self.write_until_stopped()))
        {
            Ok(ended) => ended,
            Err(panic) => {
                // Otherwise the broker would wait for its commit for ever, and look healthy.
                let reason = "the store has ended because of a bug in Twinboard".to_owned();
                (self.report)(WriterEvent::Failing { number: self.last_number, reason });
                resume_unwind(panic)
            }
        };
        match mode {
            StopMode::Abandon => {
                self.store.abandon();
                Ok(())
            }
            StopMode::Stop => self.stop(unwritten),
        }
    }

    /// Writes commits until the writer is stopped. Returns the commit that was not written by then,
    /// with the reason of its failure.
    fn write_until_stopped(&mut self) -> (StopMode, Option<UnwrittenCommit>) {
        let mut can_clean_up = true;
        let space_checks = tick(SPACE_CHECK_INTERVAL);
        if self.store.is_short_of_space() {
            (self.report)(WriterEvent::Full { reason: Some(DISK_FULL.to_owned()) });
        }
        loop {
            let has_work =
                can_clean_up && (!self.store.is_log_flushed() || self.store.has_free_pages());
            let idle = if has_work { after(IDLE_TIME) } else { never() };
            let space_check = if self.store.is_short_of_space() { &space_checks } else { &never() };
            let commit = select! {
                recv(idle) -> _ => {
                    // After a failure this is tried again only after the next commit.
                    can_clean_up = self.clean_up();
                    continue;
                }
                recv(space_check) -> _ => {
                    if self.store.fill_reserve() {
                        (self.report)(WriterEvent::Full { reason: None });
                    }
                    continue;
                }
                recv(self.stop_rx) -> mode => return (mode.unwrap_or(StopMode::Abandon), None),
                recv(self.incoming) -> commit => match commit {
                    Ok(commit) => commit,
                    // The handle was dropped. It may have sent a stop request before.
                    Err(_) => return (self.stop_rx.recv().unwrap_or(StopMode::Abandon), None),
                },
            };
            self.last_number = commit.number;
            // `select!` chooses at random if both are ready, but a stop request goes first.
            match self.stop_rx.try_recv() {
                Ok(StopMode::Abandon) | Err(TryRecvError::Disconnected) => {
                    return (StopMode::Abandon, None);
                }
                Ok(StopMode::Stop) => {
                    return (
                        StopMode::Stop,
                        Some(UnwrittenCommit { commit, reason: String::new() }),
                    );
                }
                Err(TryRecvError::Empty) => {}
            }
            if let Err((mode, reason)) = self.commit_with_retries(&commit) {
                return (mode, Some(UnwrittenCommit { commit, reason }));
            }
            (self.report)(WriterEvent::Committed { number: commit.number });
            can_clean_up = true;
            if self.store.is_log_flushed() && self.store.has_free_pages() {
                // A busy broker may not be idle for a long time.
                self.clean_up();
            }
        }
    }

    /// Flushes the log to the tables, or else releases free pages. Returns whether that succeeded.
    /// Nothing is lost if not.
    fn clean_up(&mut self) -> bool {
        let file = self.store.path().display().to_string();
        if !self.store.is_log_flushed() {
            let flushed = self.store.flush_log();
            if let Err(error) = &flushed {
                tracing::warn!("{file}: the latest changes stay in the table log: {error}");
            }
            return flushed.is_ok();
        }
        let released = self.store.release_pages();
        if let Err(error) = &released {
            tracing::debug!("{file}: free pages could not be released: {error}");
        }
        released.is_ok()
    }

    /// Tries a commit until it succeeds. The error says how the writer was stopped before, and why
    /// the commit had failed.
    fn commit_with_retries(&mut self, commit: &Commit) -> Result<(), (StopMode, String)> {
        let mut wait = FIRST_RETRY;
        let mut reported = String::new();
        while let Err(error) = self.store.commit(&commit.records) {
            let reason = error.to_string();
            if error.is_full() && self.store.use_reserve() {
                (self.report)(WriterEvent::Full { reason: Some(reason) });
                continue;
            }
            if reason != reported {
                let failing =
                    WriterEvent::Failing { number: commit.number, reason: reason.clone() };
                (self.report)(failing);
                reported = reason;
            }
            match self.stop_rx.recv_timeout(wait) {
                Ok(mode) => return Err((mode, reported)),
                Err(RecvTimeoutError::Disconnected) => return Err((StopMode::Abandon, reported)),
                Err(RecvTimeoutError::Timeout) => wait = (wait * 2).min(MAX_RETRY),
            }
        }
        Ok(())
    }

    /// Writes the remaining commits, with a few tries if they fail, and closes the store.
    fn stop(mut self, unwritten: Option<UnwrittenCommit>) -> Result<(), UnsavedCommits> {
        let (first, mut reason) = match unwritten {
            Some(UnwrittenCommit { commit, reason }) => (Some(commit), Some(reason)),
            None => (None, None),
        };
        // The handle waits for this thread, so it cannot submit more commits.
        let incoming = self.incoming.clone();
        let mut tries = TRIES_AT_STOP;
        let mut unsaved = Vec::new();
        for commit in first.into_iter().chain(incoming.try_iter()) {
            // Commits are written in order: after one that failed, no later one may be written.
            if unsaved.is_empty() && self.commit_at_stop(&commit, &mut tries, &mut reason) {
                (self.report)(WriterEvent::Committed { number: commit.number });
            } else {
                unsaved.push(commit.number);
            }
        }
        let file = self.store.path().display().to_string();
        drop(self.store);
        if unsaved.is_empty() {
            return Ok(());
        }
        Err(UnsavedCommits { file, numbers: unsaved, reason: reason.unwrap_or_default() })
    }

    /// Returns whether the commit was written. `tries` and `reason` are shared by all commits.
    fn commit_at_stop(
        &mut self,
        commit: &Commit,
        tries: &mut usize,
        reason: &mut Option<String>,
    ) -> bool {
        while let Err(error) = self.store.commit(&commit.records) {
            *reason = Some(error.to_string());
            *tries = tries.saturating_sub(1);
            if *tries == 0 {
                return false;
            }
            thread::sleep(FIRST_RETRY);
        }
        true
    }
}
