//! Times small writes with fsync, as a baseline for `twinboard bench`: a broker that stores each
//! message before it acknowledges it cannot answer a single message faster.

use std::fs::OpenOptions;
use std::io::{self, Write};
use std::path::Path;
use std::time::{Duration, Instant};

use super::results::nanoseconds;

const WRITES: u32 = 100;
/// The size of a write: about that of a message and its metadata in a log.
const BYTES: usize = 128;
/// After this time, fewer writes are enough.
const MAX_DURATION: Duration = Duration::from_secs(2);

/// Times small writes with fsync in this folder, in nanoseconds.
pub(crate) fn times(folder: &Path) -> io::Result<Vec<u64>> {
    let path = folder.join("fsync");
    let mut file = OpenOptions::new().create(true).append(true).open(&path)?;
    let started = Instant::now();
    let mut times = Vec::new();
    for _ in 0..WRITES {
        let write_started = Instant::now();
        file.write_all(&[b'x'; BYTES])?;
        twinboard_messaging::os::fsync::sync_data(&file)?;
        times.push(nanoseconds(write_started.elapsed()));
        if started.elapsed() > MAX_DURATION {
            break;
        }
    }
    std::fs::remove_file(path)?;
    Ok(times)
}

#[cfg(test)]
mod tests {
    #[test]
    fn the_file_is_removed() {
        let folder = tempfile::tempdir().expect("a folder");
        let times = super::times(folder.path()).expect("it can be written");
        assert!(!times.is_empty());
        assert_eq!(folder.path().read_dir().expect("it is there").count(), 0);
    }
}
