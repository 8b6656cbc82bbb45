//! Sets disk space aside for when the disk is full, as a file of zeros beside the store. It does
//! not depend on SQLite.
//!
//! The broker accepts new messages only while this reserve is complete. When the disk is full, the
//! file is shortened, so that clients can still connect and empty their queues. It is shortened in
//! steps, because other programs write to the same disk.

use std::fs::{self, File};
use std::io::{self, Write};
use std::path::{Path, PathBuf};

use super::file::with_suffix;

/// The size of the reserve on a large disk.
const MAX_BYTES: u64 = 32 << 20;

/// On a small disk the reserve is the disk's size divided by this.
const DISK_DIVISOR: u64 = 4;

/// A smaller reserve is of no use.
const MIN_BYTES: u64 = 16 << 10;

#[derive(Debug)]
pub(super) struct Reserve {
    file: PathBuf,
    bytes: u64,
}

impl Reserve {
    /// The reserve of the store at `path`, whose folder must exist. Nothing is written yet.
    ///
    /// # Errors
    /// When the system does not report the size of the disk.
    pub(super) fn new(path: &Path) -> io::Result<Self> {
        let file = with_suffix(path, ".reserve");
        let (_, total) = disk_space(&file)?;
        Ok(Self { file, bytes: MAX_BYTES.min(total / DISK_DIVISOR) })
    }

    /// The size of the complete reserve.
    pub(super) fn bytes(&self) -> u64 {
        self.bytes
    }

    /// Whether all of the space is reserved.
    pub(super) fn is_whole(&self) -> bool {
        fs::metadata(&self.file).is_ok_and(|file| file.len() >= self.bytes)
    }

    /// Reserves all of the space, if a quarter of it stays free for new messages. Returns whether
    /// all is reserved.
    pub(super) fn fill(&self) -> bool {
        if self.is_whole() {
            return true;
        }
        let fill = || -> io::Result<bool> {
            let (free, _) = disk_space(&self.file)?;
            let reserved = fs::metadata(&self.file).map_or(0, |file| file.len());
            if free + reserved < self.bytes + self.bytes / 4 {
                return Ok(false);
            }
            let mut file = crate::os::private::create(&self.file)?;
            let zeros = vec![0; 1 << 16];
            let mut left = self.bytes;
            while left > 0 {
                let count = left.min(1 << 16);
                file.write_all(&zeros[..usize::try_from(count).unwrap_or(zeros.len())])?;
                left -= count;
            }
            Ok(true)
        };
        fill().unwrap_or_else(|error| {
            tracing::debug!("{} could not be filled: {error}", self.file.display());
            false
        })
    }

    /// Frees three quarters of the reserved space. Returns whether there was enough to be of use.
    pub(super) fn release(&self) -> bool {
        let shorten = || -> io::Result<bool> {
            let file = File::options().write(true).open(&self.file)?;
            let bytes = file.metadata()?.len();
            file.set_len(bytes / 4)?;
            Ok(bytes >= MIN_BYTES)
        };
        shorten().unwrap_or(false)
    }

    /// Frees space if the disk has so little that no store could be opened.
    pub(super) fn release_to_open(&self) {
        if disk_space(&self.file).is_ok_and(|(free, _)| free < self.bytes / 4) {
            self.release();
        }
    }
}

/// The free bytes and the size of the disk that has `file`.
#[cfg(unix)]
fn disk_space(file: &Path) -> io::Result<(u64, u64)> {
    let folder =
        file.parent().filter(|folder| !folder.as_os_str().is_empty()).unwrap_or(Path::new("."));
    let disk = rustix::fs::statvfs(folder)?;
    Ok((disk.f_bavail * disk.f_frsize, disk.f_blocks * disk.f_frsize))
}

#[cfg(windows)]
fn disk_space(_: &Path) -> io::Result<(u64, u64)> {
    Err(io::ErrorKind::Unsupported.into())
}

#[cfg(all(test, unix))]
mod tests {
    use super::*;

    #[test]
    fn space_is_reserved_and_released() {
        let folder = tempfile::tempdir().expect("a folder");
        let path = folder.path().join("broker.db");
        let reserve = Reserve::new(&path).expect("a disk");
        assert!(!reserve.is_whole() && !reserve.release());
        assert!(reserve.fill() && reserve.fill() && reserve.is_whole());
        reserve.release_to_open();
        assert!(reserve.is_whole(), "the disk has space");
        let mut left = reserve.bytes();
        while reserve.release() {
            left /= 4;
            assert_eq!(fs::metadata(&reserve.file).expect("a file").len(), left);
            assert!(!reserve.is_whole());
        }
        assert!(left < MIN_BYTES, "{left}");
        assert!(reserve.fill() && reserve.is_whole());
        // No disk has so much space.
        let reserve = Reserve { bytes: 1 << 60, ..reserve };
        assert!(!reserve.fill());
        reserve.release_to_open();
    }
}
