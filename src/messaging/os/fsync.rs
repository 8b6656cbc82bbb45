//! Flushes a file to its disk, as far as the file system allows.
//!
//! On macOS, the standard library asks for `F_FULLFSYNC`, which network shares refuse. Some file systems have no fsync
//! at all. Saving must work on both.

use std::fs::File;
use std::io;

/// [`File::sync_all`], or the best that the file system offers.
///
/// # Errors
/// If the data may not be on the disk.
pub fn sync_all(file: &File) -> io::Result<()> {
    or_plain_fsync(file, file.sync_all())
}

/// [`File::sync_data`], or the best that the file system offers.
///
/// # Errors
/// If the data may not be on the disk.
#[cfg(feature = "live")]
pub fn sync_data(file: &File) -> io::Result<()> {
    or_plain_fsync(file, file.sync_data())
}

#[cfg(unix)]
fn or_plain_fsync(file: &File, full: io::Result<()>) -> io::Result<()> {
    use rustix::io::Errno;
    let unsupported = [Errno::NOTSUP, Errno::OPNOTSUPP, Errno::INVAL, Errno::NOTTY, Errno::NOSYS];
    match full {
        Err(error)
            if Errno::from_io_error(&error).is_some_and(|errno| unsupported.contains(&errno)) =>
        {
            match rustix::fs::fsync(file) {
                Err(error) if !unsupported.contains(&error) => Err(error.into()),
                _ => Ok(()),
            }
        }
        result => result,
    }
}

#[cfg(not(unix))]
fn or_plain_fsync(_: &File, full: io::Result<()>) -> io::Result<()> {
    full
}

#[cfg(all(test, unix))]
mod tests {
    use rustix::io::Errno;

    use super::*;

    #[test]
    fn a_refused_fsync_is_no_error_but_a_failed_one_is() {
        // The second file has no fsync at all.
        for file in [tempfile::tempfile(), File::open("/dev/null")] {
            let file = file.expect("a file");
            let after = |error: Errno| or_plain_fsync(&file, Err(error.into()));
            assert!([Errno::NOTSUP, Errno::INVAL].map(after).iter().all(Result::is_ok));
            assert!([Errno::IO, Errno::NOSPC].map(after).iter().all(Result::is_err));
            assert!(sync_all(&file).is_ok());
        }
    }
}
