//! Lets only one broker open a store, in this and in all other processes. The lock is a separate
//! file beside the store, so that `sqlite3` can still read the store. That file also keeps the
//! broker's [`NewestTime`].
//!
//! The system releases the lock when the process ends, however it ends. The lock file stays: if it
//! were removed while other processes open it, two of them could get the lock.

use std::fs::{File, OpenOptions, TryLockError};
use std::io::{self, Read, Seek, Write};
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use super::error::{Holder, StoreError};
use crate::os::private;

/// The newest time that the broker of a store has seen, saved as the lock file's modification time:
/// the system's clock may be set back while the broker is off.
#[derive(Debug)]
pub struct NewestTime {
    file: File,
    found: SystemTime,
}

impl NewestTime {
    /// The time that was found when the store was opened, since 1970.
    pub fn found(&self) -> Duration {
        self.found.duration_since(UNIX_EPOCH).unwrap_or_default()
    }

    /// Saves a time. The system writes it to the disk within seconds, even if this process dies.
    ///
    /// # Errors
    /// When the file system refuses to set the file's modification time.
    pub fn save(&self, now: Duration) -> io::Result<()> {
        self.file.set_modified(UNIX_EPOCH + now)
    }
}

/// A store's lock, held until dropped.
#[derive(Debug)]
pub(super) struct Lock {
    file: File,
    /// The modification time that the file had when the lock was taken: see [`NewestTime`].
    found_time: SystemTime,
}

impl Lock {
    /// Takes the lock of the store at `path`, whose folder must exist.
    pub(super) fn take(path: &Path) -> Result<Self, StoreError> {
        let lock_path = lock_path(path);
        let unusable = |error: io::Error| StoreError::Unusable {
            path: path.to_owned(),
            reason: format!("its lock file {}: {error}", lock_path.display()),
        };
        let mut options = OpenOptions::new();
        // Not truncated: another process may hold the lock, and the file has its process id.
        options.read(true).write(true).create(true).truncate(false);
        let mut file = private::open(&mut options, &lock_path).map_err(unusable)?;
        match file.try_lock() {
            Ok(()) => {}
            Err(TryLockError::WouldBlock) => {
                return Err(StoreError::InUse { path: path.to_owned(), holder: holder(&mut file) });
            }
            Err(TryLockError::Error(error)) => return Err(unusable(error)),
        }
        let found = file.metadata().and_then(|file| file.modified()).unwrap_or(UNIX_EPOCH);
        // An error below drops `Lock`, which unlocks the file.
        let mut lock = Self { file, found_time: found };
        lock.write_pid().map_err(unusable)?;
        lock.file.set_modified(found.max(SystemTime::now())).map_err(unusable)?;
        Ok(lock)
    }

    /// The newest time that the store's broker has seen.
    pub(super) fn newest_time(&self) -> io::Result<NewestTime> {
        Ok(NewestTime { file: self.file.try_clone()?, found: self.found_time })
    }

    /// Writes this process's id, for the error message of a process that finds the lock taken.
    fn write_pid(&mut self) -> io::Result<()> {
        // Written before the file is truncated: a full disk may have no other space for it.
        self.file.rewind()?;
        writeln!(self.file, "{}", std::process::id())?;
        let length = self.file.stream_position()?;
        self.file.set_len(length)
    }
}

impl Drop for Lock {
    /// Closing the file is not enough: a child process that another thread is just starting may
    /// still have a copy of the handle.
    fn drop(&mut self) {
        if let Err(error) = self.file.unlock() {
            // Wine always reports this. The lock ends with the file at the latest.
            tracing::debug!("the lock of a store could not be released: {error}");
        }
    }
}

/// The lock file of the store at `path`.
pub(super) fn lock_path(path: &Path) -> PathBuf {
    super::file::with_suffix(path, ".lock")
}

/// Reads which process has the lock. On Windows a locked file cannot be read: it is unknown there.
fn holder(file: &mut File) -> Holder {
    let mut text = String::new();
    let pid = match file.take(32).read_to_string(&mut text) {
        Ok(_) => text.trim().parse::<u32>().ok(),
        Err(_) => None,
    };
    match pid {
        Some(pid) if pid == std::process::id() => Holder::ThisProcess,
        Some(pid) => Holder::Process(pid),
        None => Holder::Unknown,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_lock_file_of_a_dead_process_is_no_lock() {
        let folder = tempfile::tempdir().expect("a folder");
        let path = folder.path().join("broker.db");
        std::fs::write(lock_path(&path), "4194304999\n").expect("a file");
        drop(Lock::take(&path).expect("a free lock"));
        let text = std::fs::read_to_string(lock_path(&path)).expect("the file stays");
        assert_eq!(text, format!("{}\n", std::process::id()));
    }

    #[test]
    fn the_newest_time_is_kept_when_the_clock_is_set_back() {
        let folder = tempfile::tempdir().expect("a folder");
        let path = folder.path().join("broker.db");
        let now = SystemTime::now().duration_since(UNIX_EPOCH).expect("after 1970");
        let later = now + Duration::from_hours(1);
        let lock = Lock::take(&path).expect("a lock");
        lock.newest_time().expect("a file").save(later).expect("a saved time");
        drop(lock);
        for _ in 0..2 {
            let lock = Lock::take(&path).expect("a lock that was released");
            let found = lock.newest_time().expect("a file").found();
            // Some file systems keep whole seconds.
            assert!(found + Duration::from_secs(2) > later, "{found:?}, {later:?}");
        }
    }

    #[test]
    fn the_error_of_a_lock_that_cannot_be_created_names_its_file() {
        let folder = tempfile::tempdir().expect("a folder");
        let path = folder.path().join("missing").join("broker.db");
        let error = Lock::take(&path).expect_err("no folder").to_string();
        assert!(error.contains("broker.db.lock"), "{error}");
    }
}
