//! Says why a store cannot be opened ([`StoreError`]) or written ([`TableError`]), and what the
//! user can do. This file does not depend on the tables.

use std::fmt;
use std::io;
use std::path::{Path, PathBuf};

use derive_more::Display;
use rusqlite::types::FromSqlError;
use rusqlite::{ErrorCode, ffi};
use thiserror::Error;

use super::schema;
use crate::broker::io::DISK_FULL;

/// Why a store cannot be opened. The file was not changed.
#[derive(Debug, Error)]
pub enum StoreError {
    /// Another broker has it open.
    #[error(
        "the broker's store {} is in use by {holder}: stop it first, or choose another folder",
        path.display()
    )]
    InUse { path: PathBuf, holder: Holder },
    /// The operating system refuses to read or write it.
    #[error(
        "the broker's store {} cannot be opened: {reason}. Check the permissions of the file and \
         of its folder, and the space on the disk, or choose another folder",
        path.display()
    )]
    Unusable { path: PathBuf, reason: String },
    /// The file is not a store.
    #[error(
        "{} is not a Twinboard broker store ({reason}); it was not changed. Move it away, or \
         choose another folder",
        path.display()
    )]
    NotAStore { path: PathBuf, reason: String },
    /// Another version of this program wrote it.
    #[error(
        "the broker's store {} has format {found}, but this Twinboard reads format {}; it was \
         not changed. Start with an empty store with --fresh, which archives this one, or use \
         the Twinboard that wrote it",
        path.display(),
        schema::VERSION
    )]
    OtherFormat { path: PathBuf, found: i32 },
    /// Its content is invalid.
    #[error(
        "the broker's store {} is damaged ({reason}); it was not changed. Restore a good copy, \
         or start with an empty store with --fresh, which archives this one",
        path.display()
    )]
    Damaged { path: PathBuf, reason: String },
    /// The file is missing, but SQLite's log of its latest changes is there.
    #[error(
        "the broker's store {} is missing, but {} with its latest changes is there. Put the \
         store back, or move that file away to start with an empty store",
        path.display(),
        log.display()
    )]
    Orphaned {
        path: PathBuf,
        /// The log: a `-wal` or `-journal` file.
        log: PathBuf,
    },
}

impl StoreError {
    pub(super) fn io(path: &Path, error: &io::Error) -> Self {
        Self::Unusable { path: path.to_owned(), reason: error.to_string() }
    }

    pub(super) fn damaged(path: &Path, reason: impl fmt::Display) -> Self {
        Self::Damaged { path: path.to_owned(), reason: reason.to_string() }
    }

    /// Distinguishes a damaged file from one that the system refuses: the remedies differ.
    pub(super) fn sqlite(path: &Path, error: &rusqlite::Error) -> Self {
        use ErrorCode as Code;
        match error.sqlite_error_code() {
            Some(Code::NotADatabase) => {
                Self::NotAStore { path: path.to_owned(), reason: error.to_string() }
            }
            Some(
                Code::CannotOpen
                | Code::PermissionDenied
                | Code::ReadOnly
                | Code::SystemIoFailure
                | Code::DiskFull
                | Code::DatabaseBusy
                | Code::DatabaseLocked
                | Code::FileLockingProtocolFailed
                | Code::OutOfMemory
                | Code::NoLargeFileSupport
                | Code::AuthorizationForStatementDenied,
            ) => Self::Unusable { path: path.to_owned(), reason: describe(error) },
            _ => Self::damaged(path, error),
        }
    }
}

/// The process that has a store open.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Display)]
pub enum Holder {
    #[display("another broker of this program")]
    ThisProcess,
    /// The process with this number.
    #[display("process {_0}")]
    Process(u32),
    /// A process whose number could not be read.
    #[display("another process")]
    Unknown,
}

/// Why the tables cannot be read, or nothing of a commit was written. The same commit can be tried
/// again.
#[derive(Debug, Error)]
pub enum TableError {
    /// The disk failed or is full, or another program has locked the file.
    #[error("{}", describe(.0))]
    Sqlite(rusqlite::Error),
    #[error("a copy of the store cannot be made: {0}")]
    Copy(#[from] std::io::Error),
    /// A record contradicts the store: a defect of the broker, or another program changed the file.
    #[error("the store contradicts the broker: {0}. Did another program change the store's file?")]
    Mismatch(String),
}

impl TableError {
    /// Whether the disk has no space.
    pub(super) fn is_full(&self) -> bool {
        matches!(self, Self::Sqlite(error) if is_disk_full(error))
    }
}

fn is_disk_full(error: &rusqlite::Error) -> bool {
    // SQLite reports `SQLITE_IOERR_SHMSIZE` when the index of its WAL has no space.
    error.sqlite_error_code() == Some(ErrorCode::DiskFull)
        || error
            .sqlite_error()
            .is_some_and(|error| error.extended_code.get() == ffi::SQLITE_IOERR_SHMSIZE)
}

/// The text of an error. SQLite itself calls a full disk an "I/O error" in some cases.
fn describe(error: &rusqlite::Error) -> String {
    if is_disk_full(error) { DISK_FULL.to_owned() } else { error.to_string() }
}

impl From<rusqlite::Error> for TableError {
    fn from(error: rusqlite::Error) -> Self {
        match error.sqlite_error_code() {
            Some(ErrorCode::ConstraintViolation) => Self::Mismatch(error.to_string()),
            _ => Self::Sqlite(error),
        }
    }
}

impl From<FromSqlError> for TableError {
    fn from(error: FromSqlError) -> Self {
        Self::Mismatch(error.to_string())
    }
}
