//! Creates the temporary folder for the broker of `twinboard test`. A test that is killed cannot
//! remove its folder, so the next test does. A file lock tells which folders are still in use.

use std::fs::{self, File};
use std::io::{self, Write};
use std::path::Path;

use tempfile::TempDir;

const PREFIX: &str = "twinboard-test-";
/// A test locks this file, and then writes its process id into it.
const LOCK_FILE: &str = "test.lock";

pub(super) struct TempFolder {
    _lock: File,
    folder: TempDir,
}

impl TempFolder {
    pub(super) fn new_in(parent: &Path) -> io::Result<Self> {
        for entry in fs::read_dir(parent).into_iter().flatten().flatten() {
            if entry.file_name().to_string_lossy().starts_with(PREFIX)
                && is_abandoned(&entry.path())
                && let Err(error) = fs::remove_dir_all(entry.path())
            {
                tracing::debug!(%error, "the folder of an earlier test stays");
            }
        }
        let folder = TempDir::with_prefix_in(PREFIX, parent)?;
        let mut lock = File::create(folder.path().join(LOCK_FILE))?;
        if lock.try_lock().is_ok() {
            write!(lock, "{}", std::process::id())?;
        }
        Ok(Self { _lock: lock, folder })
    }

    pub(super) fn path(&self) -> &Path {
        self.folder.path()
    }
}

/// Whether the test of this folder has ended. An empty lock file proves nothing: its test may be
/// about to lock it, or the file system may have no locks.
fn is_abandoned(folder: &Path) -> bool {
    let path = folder.join(LOCK_FILE);
    path.metadata().is_ok_and(|file| file.len() > 0)
        && File::open(path).is_ok_and(|file| file.try_lock().is_ok())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_folders_of_ended_tests_are_removed() {
        let parent = tempfile::tempdir().expect("a folder");
        let running = TempFolder::new_in(parent.path()).expect("a folder");
        let [killed, foreign] =
            [("killed", LOCK_FILE), ("notes", "notes.txt")].map(|(name, file)| {
                let folder = parent.path().join(format!("{PREFIX}{name}"));
                fs::create_dir(&folder)
                    .and_then(|()| fs::write(folder.join(file), "1"))
                    .expect("a file");
                folder
            });
        TempFolder::new_in(parent.path()).expect("a folder");
        assert_eq!([running.path(), &killed, &foreign].map(Path::exists), [true, false, true]);
    }
}
