//! Keeps a broker's sessions, queues and retained messages in SQLite, so that they survive a
//! restart. Each broker has one file, its store, which `sqlite3` can read at any time. The broker
//! hands over its changes as commits of [`Record`]s.
//!
//! ```text
//! open --> lock --> check header --> check and load --> count the start --> Store, StoredState
//!                        |                 |
//!                        +-----------------+--> an error; the file is unchanged
//!
//! broker --- Commit ---> Writer (a thread) --- one transaction, one fsync ---> table `log`
//! broker <-- Committed --- Writer                                                 |
//!                            |  when idle, or when `log` is long: flush           v
//!                            +---------------------------------------------> the other tables
//! ```
//!
//! After [`Store::commit`] returned `Ok`, the records survive `kill -9` and a power loss: SQLite's
//! write-ahead log (WAL) is on the disk. This module does not know MQTT's rules, sockets or time.
//! From `broker` and `mqtt` it imports types only.
//!
//! While a broker runs, the other tables may lack the latest changes. After it has stopped they are
//! complete. See [`Store::flush_log`].
//!
//! Commits fail while another connection to the file holds `BEGIN IMMEDIATE`, and work again after
//! that. Tests use this to make a broker's store fail.
//!
//! While a store is open, no other code of this process may open and close its file, not even to
//! copy it: when any handle of a file is closed, POSIX releases all locks of the process on it.

mod error;
mod file;
mod load;
mod lock;
mod log;
mod pending;
mod reserve;
mod schema;
mod tables;
mod value;
mod writer;

#[cfg(test)]
mod tests;

use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use rusqlite::config::DbConfig;
use rusqlite::{Connection, OpenFlags, TransactionBehavior, ffi};

pub use error::{Holder, StoreError, TableError};
pub use lock::NewestTime;
pub use writer::{UnsavedCommits, Writer, WriterEvent};

use crate::broker::{Record, StoredState};
use crate::os::{fsync, private};
use file::SideFiles;
use lock::Lock;
use log::Log;
use reserve::Reserve;

/// How long a commit waits for another program that writes to the file. Then the commit fails, and
/// [`Writer`] tries it again.
const BUSY_TIMEOUT: Duration = Duration::from_millis(250);

/// The size of SQLite's page cache: enough for the pages that a busy broker changes.
const CACHE_KIB: i64 = 8 << 10;

/// SQLite copies the WAL into the file when the WAL has this many pages. Most rows exist only for a
/// few transactions, so a long WAL saves copying them at all. 4000 pages are 16 MB.
const CHECKPOINT_PAGES: i64 = 4000;

/// [`CHECKPOINT_PAGES`] while the disk is full.
const CHECKPOINT_PAGES_FULL: i64 = 50;

/// The number of free pages that stay in the file for later changes.
const MAX_FREE_PAGES: i64 = 4000;

/// How many free pages are released in one step: a commit must wait until the step is done.
const STEP_PAGES: i64 = 1000;

/// [`STEP_PAGES`] while the disk is full: pages that SQLite moves need space in the WAL.
const STEP_PAGES_FULL: i64 = 100;

/// SQLite truncates the file of the WAL to this size.
const WAL_LIMIT_BYTES: i64 = 32 << 20;

/// An open store. Dropping it flushes the log, removes the WAL and releases the lock.
#[derive(Debug)]
pub struct Store {
    // The order matters: the database must be closed before the lock is released.
    db: Connection,
    log: Log,
    /// Whether `log` may differ from the file, as after a commit that failed.
    is_log_stale: bool,
    /// Whether dropping the store must not write to the file.
    abandoned: bool,
    path: PathBuf,
    reserve: Option<Reserve>,
    /// Whether the file has free pages that should be released.
    has_free_pages: bool,
    lock: Lock,
}

impl Store {
    /// Opens the store at `path`, or creates an empty one, and counts this start.
    ///
    /// # Errors
    /// Each error names the file and says what to do. A file that is not a store, has another
    /// format or is damaged is not changed.
    pub fn open(path: &Path) -> Result<(Self, StoredState), StoreError> {
        let path = file::resolve(path)?;
        let io = |error| StoreError::io(&path, &error);
        file::make_folders(path.parent().unwrap_or(Path::new(""))).map_err(io)?;
        // Before any other access to the file: see the note on POSIX locks above.
        let lock = Lock::take(&path)?;
        if fs::exists(&path).map_err(io)? {
            file::check_header(&path)?;
            file::check_wal(&path)?;
            file::make_private(&path);
        } else {
            file::create(&path)?;
        }
        let side_files = SideFiles::find(&path);
        let (mut db, mut state, log) = read(&path).inspect_err(|_| side_files.restore())?;
        // The store of a standby is a copy of its primary's, and keeps the primary's count.
        if !state.role.is_standby {
            state.role.start_count += 1;
        }
        prepare_for_writing(&mut db, state.role.start_count)
            .map_err(|error| StoreError::sqlite(&path, &error))?;
        let store = Self {
            db,
            log,
            is_log_stale: false,
            abandoned: false,
            path,
            reserve: None,
            has_free_pages: false,
            lock,
        };
        Ok((store, state))
    }

    /// Opens the store as [`Store::open`] does, and reserves disk space for when the disk is full.
    /// Nothing is reserved where the system does not report the size of a disk.
    ///
    /// # Errors
    /// As [`Store::open`].
    pub fn open_with_reserve(path: &Path) -> Result<(Self, StoredState), StoreError> {
        let path = file::resolve(path)?;
        let io = |error| StoreError::io(&path, &error);
        file::make_folders(path.parent().unwrap_or(Path::new(""))).map_err(io)?;
        let reserve = Reserve::new(&path).ok();
        if let Some(reserve) = &reserve {
            reserve.release_to_open();
        }
        let (mut store, state) = Self::open(&path)?;
        if let Some(reserve) = &reserve {
            reserve.fill();
        }
        store.reserve = reserve;
        store.set_checkpoint_pages().map_err(|error| StoreError::sqlite(&path, &error))?;
        Ok((store, state))
    }

    /// The newest time that this store's broker has seen.
    ///
    /// # Errors
    /// When the lock file's handle cannot be duplicated.
    pub fn newest_time(&self) -> io::Result<NewestTime> {
        self.lock.newest_time()
    }

    /// Whether the disk is full, so that the reserve is in use.
    pub fn is_short_of_space(&self) -> bool {
        self.reserve.as_ref().is_some_and(|reserve| !reserve.is_whole())
    }

    /// Frees a part of the reserve. Returns whether any was left: then a commit that found no space
    /// can be tried again.
    pub fn use_reserve(&mut self) -> bool {
        if !self.reserve.as_ref().is_some_and(Reserve::release) {
            return false;
        }
        // The WAL needs no space after it was copied into the file.
        if let Err(error) = self.set_checkpoint_pages().and_then(|()| self.truncate_wal()) {
            tracing::debug!("{}: the WAL was not truncated: {error}", self.path.display());
        }
        true
    }

    /// Fills the reserve again if the disk has enough space. Returns whether it is full.
    pub fn fill_reserve(&mut self) -> bool {
        let filled = self.reserve.as_ref().is_none_or(Reserve::fill);
        if filled && let Err(error) = self.set_checkpoint_pages() {
            tracing::debug!("{}: the WAL stays short: {error}", self.path.display());
        }
        filled
    }

    /// SQLite copies the WAL into the file when the WAL is half as large as the reserve: a full
    /// disk has space for that. While the reserve is in use, the WAL is kept short.
    fn set_checkpoint_pages(&self) -> rusqlite::Result<()> {
        let pages = match &self.reserve {
            Some(_) if self.is_short_of_space() => CHECKPOINT_PAGES_FULL,
            Some(reserve) => {
                let pages = reserve.bytes().cast_signed() / 2 / schema::PAGE_SIZE_BYTES;
                pages.clamp(CHECKPOINT_PAGES_FULL, CHECKPOINT_PAGES)
            }
            None => CHECKPOINT_PAGES,
        };
        self.db.pragma_update(None, "wal_autocheckpoint", pages)
    }

    /// Copies the WAL into the file and frees its disk space.
    fn truncate_wal(&self) -> rusqlite::Result<()> {
        self.db.query_row("PRAGMA wal_checkpoint(TRUNCATE)", (), |_| Ok(()))
    }

    /// Makes all of `records` durable, or none of them.
    ///
    /// # Errors
    /// Nothing was written. The same records can be committed again.
    pub fn commit(&mut self, records: &[Record]) -> Result<(), TableError> {
        self.reload_stale_log()?;
        // `Clear` empties the store, so the records before the last one need not be written.
        let clear = records.iter().rposition(|record| matches!(record, Record::Clear { .. }));
        let records = &records[clear.unwrap_or(0)..];
        if let Some(Record::Clear { keep_copy: true }) = records.first() {
            self.copy_aside()?;
        }
        let max_log_bytes = self.reserve.as_ref().map_or(usize::MAX, |reserve| {
            usize::try_from(reserve.bytes() / 4).unwrap_or(usize::MAX)
        });
        let transaction = self.db.transaction_with_behavior(TransactionBehavior::Immediate)?;
        // An error below leaves `self.log` different from the file.
        self.is_log_stale = true;
        if clear.is_some() {
            tables::clear(&transaction)?;
            self.log = Log::default();
        }
        for record in records {
            if let Record::Role(role) = record {
                tables::set_role(&transaction, role)?;
            }
        }
        self.log.write(&transaction, records, max_log_bytes)?;
        transaction.commit()?;
        self.is_log_stale = false;
        if self.log.is_empty() {
            self.check_free_pages()?;
        }
        Ok(())
    }

    /// Copies the store to a file beside it, whose name ends with `.aside` and the number of
    /// starts.
    fn copy_aside(&mut self) -> Result<(), TableError> {
        self.flush_log()?;
        let starts: u32 = self.db.query_row("SELECT boot FROM broker", (), |row| row.get(0))?;
        let copy = file::with_suffix(&self.path, &format!("{}{starts}", file::ASIDE));
        if copy.exists() {
            return Ok(());
        }
        // The copy gets its name only when it is complete: a full disk or a crash can end this.
        let unfinished = file::with_suffix(&copy, ".new");
        file::discard(&unfinished);
        let write_copy = || -> Result<(), TableError> {
            // SQLite accepts an empty file, which keeps its mode.
            private::create(&unfinished)?;
            self.db.execute("VACUUM INTO ?1", [unfinished.to_string_lossy()])?;
            // Windows flushes only files that are open for writing.
            fsync::sync_all(&File::options().write(true).open(&unfinished)?)?;
            Ok(fs::rename(&unfinished, &copy)?)
        };
        write_copy().inspect_err(|_| file::discard(&unfinished))
    }

    /// Moves the changes in the `log` table to the other tables, where people can read them. They
    /// are durable already.
    ///
    /// # Errors
    /// Nothing was written and nothing is lost. This can be tried again.
    pub fn flush_log(&mut self) -> Result<(), TableError> {
        self.reload_stale_log()?;
        if self.log.is_empty() {
            return Ok(());
        }
        let transaction = self.db.transaction_with_behavior(TransactionBehavior::Immediate)?;
        self.log.flush(&transaction)?;
        transaction.commit()?;
        self.log.clear();
        self.check_free_pages()?;
        Ok(())
    }

    /// Releases some of the file's free pages to the disk.
    ///
    /// # Errors
    /// No page was released. This can be tried again.
    pub fn release_pages(&mut self) -> Result<(), TableError> {
        let step = if self.is_short_of_space() { STEP_PAGES_FULL } else { STEP_PAGES };
        self.db.pragma(None, "incremental_vacuum", step, |_| Ok(()))?;
        self.check_free_pages()?;
        if !self.has_free_pages {
            self.truncate_wal()?;
        }
        Ok(())
    }

    /// Whether [`Store::release_pages`] has something to release.
    pub fn has_free_pages(&self) -> bool {
        self.has_free_pages
    }

    fn check_free_pages(&mut self) -> rusqlite::Result<()> {
        let max = if self.is_short_of_space() { 0 } else { MAX_FREE_PAGES };
        let free: i64 = self.db.query_row("PRAGMA freelist_count", (), |row| row.get(0))?;
        self.has_free_pages = free > max;
        Ok(())
    }

    /// Whether the `log` table is empty: the other tables have all that was committed.
    pub fn is_log_flushed(&self) -> bool {
        !self.is_log_stale && self.log.is_empty()
    }

    /// Reads the `log` table again if `self.log` may differ from it.
    fn reload_stale_log(&mut self) -> Result<(), TableError> {
        if self.is_log_stale {
            let transaction = self.db.unchecked_transaction()?;
            self.log = Log::read(&transaction, |_| ())?;
            transaction.finish()?;
            self.is_log_stale = false;
        }
        Ok(())
    }

    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Closes the store as a power failure would: the WAL and the `log` table are left for the next
    /// start to read.
    pub fn abandon(mut self) {
        self.abandoned = true;
        if let Err(error) = keep_wal(&self.db, true) {
            // Nothing is lost by that.
            tracing::debug!("{}: closing it will checkpoint the WAL: {error}", self.path.display());
        }
    }
}

impl Drop for Store {
    /// Flushes the log, so that the tables of a stopped broker are complete.
    fn drop(&mut self) {
        if self.abandoned {
            return;
        }
        if let Err(error) = self.flush_log() {
            let file = self.path.display();
            tracing::warn!("{file}: the latest changes stay in the table log: {error}");
        }
    }
}

/// Opens the file and reads all of it. Changes neither the file nor its WAL, even on an error.
fn read(path: &Path) -> Result<(Connection, StoredState, Log), StoreError> {
    let sqlite = |error: rusqlite::Error| StoreError::sqlite(path, &error);
    let flags = OpenFlags::SQLITE_OPEN_READ_WRITE | OpenFlags::SQLITE_OPEN_NO_MUTEX;
    let db = Connection::open_with_flags(path, flags).map_err(sqlite)?;
    // Otherwise closing would copy the WAL into a file that may be damaged.
    keep_wal(&db, true).map_err(sqlite)?;
    db.busy_timeout(BUSY_TIMEOUT).map_err(sqlite)?;
    db.pragma_update(None, "cell_size_check", true).map_err(sqlite)?;
    db.pragma_update(None, "trusted_schema", false).map_err(sqlite)?;
    let (state, log) = load::stored_state(&db, path)?;
    Ok((db, state, log))
}

/// Prepares a store for writing and saves the number of starts.
fn prepare_for_writing(db: &mut Connection, start_count: u32) -> rusqlite::Result<()> {
    let mode: String = db.pragma_update_and_check(None, "journal_mode", "WAL", |row| row.get(0))?;
    if mode != "wal" {
        // SQLite would go on without a WAL, and commits would not be durable as promised.
        let code = ffi::Error::new(ffi::SQLITE_CANTOPEN);
        let reason = "the file system lacks the shared memory that SQLite's WAL needs".to_owned();
        return Err(rusqlite::Error::SqliteFailure(code, Some(reason)));
    }
    // One fsync of the WAL for each transaction, before it is reported as committed.
    db.pragma_update(None, "synchronous", "FULL")?;
    // Only macOS needs these: its fsync does not flush the drive's own cache.
    db.pragma_update(None, "fullfsync", true)?;
    db.pragma_update(None, "checkpoint_fullfsync", true)?;
    db.pragma_update(None, "foreign_keys", false)?;
    db.pragma_update(None, "temp_store", "MEMORY")?;
    db.pragma_update(None, "cache_size", -CACHE_KIB)?;
    db.pragma_update(None, "wal_autocheckpoint", CHECKPOINT_PAGES)?;
    db.pragma_update(None, "journal_size_limit", WAL_LIMIT_BYTES)?;
    db.set_prepared_statement_cache_capacity(tables::STATEMENTS);
    schema::upgrade(db)?;
    db.execute("UPDATE broker SET boot = ?1", [start_count])?;
    keep_wal(db, false)
}

/// Sets whether closing the database leaves the WAL as it is.
fn keep_wal(db: &Connection, keep: bool) -> rusqlite::Result<()> {
    db.set_db_config(DbConfig::SQLITE_DBCONFIG_NO_CKPT_ON_CLOSE, keep).map(drop)
}
