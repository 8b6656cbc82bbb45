//! Manages the folder in which the live brokers of a scenario keep their state between runs: locks
//! it, archives the state for a fresh start, and restores it.
//!
//! When the user edits a running scenario without saving it, the state belongs to the edited system
//! from then on. That system has no folder yet, so it is known by a digest of its files.
//!
//! ```text
//! DATA/<scenario>/state/<board>/broker.db     the state of a native broker
//! DATA/<scenario>/state/<board>/<engine>/…    the state of another engine, in its own format
//! DATA/<scenario>/state/.last-states.json     what the sensors showed last, to name those that a start has lost
//! DATA/<scenario>/aside/<day and time>/…      a state that a fresh start archived
//! DATA/<scenario>/edited-by                   the digest of the unsaved system that `state` belongs to
//! DATA/<scenario>/edited/<digest>/…           the state of such a system, until that is opened again
//! DATA/<scenario>/edited-states.json          what its sensors showed last, until the next start of the original
//! DATA/<scenario>/in-use                      locked by the process that runs the scenario
//! ```

use std::fs::{self, File, TryLockError};
use std::io::{self, Read, Write};
use std::path::{Path, PathBuf};

use sha2::{Digest, Sha256};
use thiserror::Error;
use time::OffsetDateTime;
use time::macros::format_description;

use crate::conf::scenario::SCENARIO_FILE;
use crate::files::folder::Folder;
use crate::system::name::HostName;
use crate::text::visible;

const EDITED_BY: &str = "edited-by";
const EDITED: &str = "edited";

/// A folder could not be used.
#[derive(Debug, Error)]
#[error("{what} {}: {why}; {advice}choose another folder with --data DIR", visible(path.display()))]
pub struct DataError {
    what: &'static str,
    path: PathBuf,
    why: io::Error,
    advice: &'static str,
}

/// The lock on a scenario's folder. It ends with the process at the latest.
#[derive(Debug)]
pub struct FolderLock {
    _locked: File,
}

/// The folder of a scenario's state.
#[derive(Debug, Clone)]
pub struct Data {
    folder: PathBuf,
}

impl Data {
    /// The folder of `scenario` under `root`, or in the user's data folder.
    ///
    /// # Errors
    /// If the operating system names no data folder.
    pub fn new(root: Option<&Path>, scenario: &str) -> Result<Self, String> {
        Ok(Self { folder: Self::root(root)?.join(folder_name(scenario)) })
    }

    /// The folder with the data of all scenarios: the given one, or that of the user.
    ///
    /// # Errors
    /// If the operating system names no data folder.
    pub fn root(root: Option<&Path>) -> Result<PathBuf, String> {
        match root {
            Some(root) => Ok(root.to_owned()),
            None => directories::ProjectDirs::from("", "", "twinboard")
                .map(|dirs| dirs.data_dir().to_owned())
                .ok_or(
                    "the operating system names no data folder: choose one with --data DIR".into(),
                ),
        }
    }

    /// Creates the folder and locks it for this process.
    ///
    /// # Errors
    /// If the folder cannot be created or written, or if another process has locked it.
    pub fn lock(&self) -> Result<FolderLock, DataError> {
        let folder = &self.folder;
        fs::create_dir_all(folder).map_err(error("cannot make the folder", folder))?;
        let path = folder.join("in-use");
        let cannot = || error("cannot store data in", folder);
        let mut options = File::options();
        options.create(true).truncate(false).read(true).write(true);
        let mut file = options.open(&path).map_err(cannot())?;
        match file.try_lock() {
            Ok(()) => {}
            Err(TryLockError::Error(why)) => return Err(cannot()(why)),
            Err(TryLockError::WouldBlock) => {
                let mut holder = String::new();
                // On some systems a locked file cannot be read. Then the error has no process id.
                let named = file.read_to_string(&mut holder).is_ok() && !holder.is_empty();
                let who = if named { format!(" (process {holder})") } else { String::new() };
                let why = io::Error::other(format!("another Twinboard{who} runs there"));
                return Err(DataError { advice: "close that one, or ", ..cannot()(why) });
            }
        }
        file.set_len(0)
            .and_then(|()| file.write_all(std::process::id().to_string().as_bytes()))
            .map_err(cannot())?;
        Ok(FolderLock { _locked: file })
    }

    /// The folder of this scenario.
    pub fn folder(&self) -> &Path {
        &self.folder
    }

    /// The database of a board's native broker.
    pub fn store(&self, board: &HostName) -> PathBuf {
        self.state().join(folder_name(board.as_str())).join("broker.db")
    }

    /// The folder of a board's broker of another engine.
    pub fn engine(&self, board: &HostName, engine: &str) -> PathBuf {
        self.state().join(folder_name(board.as_str())).join(engine)
    }

    /// The file with the last states of the sensors. No board can have its name.
    pub(super) fn last_states(&self) -> PathBuf {
        self.state().join(".last-states.json")
    }

    /// A copy of that file, which stays here when the state goes with an edited system.
    pub(super) fn states_of_edited_system(&self) -> PathBuf {
        self.folder.join("edited-states.json")
    }

    /// What a board's own broker has in its file. It must not run.
    #[cfg(test)]
    pub(crate) fn stored_state(&self, board: &HostName) -> crate::broker::StoredState {
        crate::store::Store::open(&self.store(board)).expect("the store opens").1
    }

    /// Gives a board an empty state. The old one stays in the folder `erased`, until that of this
    /// board is erased again.
    ///
    /// # Errors
    /// If it cannot be moved there.
    pub(crate) fn erase_state(&self, board: &HostName) -> std::io::Result<()> {
        let name = folder_name(board.as_str());
        let erased = self.folder.join("erased");
        let from = self.state().join(&name);
        let to = erased.join(&name);
        if !from.exists() {
            return Ok(());
        }
        if to.exists() {
            std::fs::remove_dir_all(&to)?;
        }
        std::fs::create_dir_all(erased)?;
        std::fs::rename(from, to)
    }

    /// Gives the states of boards their new names, once for each pair of an old and a new name.
    /// Boards may swap names.
    pub(crate) fn rename_boards(&self, names: &[(&str, &str)]) -> Result<(), DataError> {
        // This file lists the renames that are done. Each goes by a temporary name, to allow swaps.
        let list = self.folder.join("renamed");
        let state = self.state();
        let mut done = fs::read_to_string(&list).unwrap_or_default();
        let folder_of = |name| state.join(folder_name(name));
        let temporary = |new| state.join(format!("{new}.renamed"));
        let move_folder = |from: PathBuf, to: PathBuf| {
            if from.exists() && !to.exists() {
                fs::rename(from, &to).map_err(error("cannot move the state to", &to))
            } else {
                Ok(())
            }
        };
        let before = done.len();
        for (old, new) in names {
            let line = format!("[{old} {new}]\n");
            if !done.contains(&line) {
                move_folder(folder_of(old), temporary(new))?;
                done += &line;
            }
        }
        if done.len() > before {
            fs::write(&list, done).map_err(error("cannot write", &list))?;
        }
        names.iter().try_for_each(|(_, new)| move_folder(temporary(new), folder_of(new)))
    }

    /// Notes that the state belongs to these files from now on. They have no folder of their own
    /// yet.
    pub(crate) fn note_edit(&self, files: &Folder) -> Result<(), DataError> {
        let path = self.folder.join(EDITED_BY);
        fs::write(&path, digest(files)).map_err(error("cannot write", &path))
    }

    /// Finds the right state before `files` are run. A state here that belongs to an edited system
    /// is put away. If `files` are themselves the result of an edit, their state is fetched from
    /// the scenario in which they were edited. Returns whether such a state was fetched.
    pub(crate) fn claim_state(
        &self,
        files: &Folder,
        now: OffsetDateTime,
    ) -> Result<bool, DataError> {
        let digest = digest(files);
        self.put_edited_state_away()?;
        let has_own_state = self.state().exists() && !files.is_draft();
        if has_own_state {
            return Ok(false);
        }
        let scenarios = fs::read_dir(self.folder.parent().unwrap_or(&self.folder));
        for entry in scenarios.into_iter().flatten().flatten() {
            let other = Self { folder: entry.path() };
            // A system that still runs keeps its state.
            if other.edited_by().as_ref() == Some(&digest)
                && let Ok(_lock) = other.lock()
            {
                other.put_edited_state_away()?;
            }
            let from = other.folder.join(EDITED).join(&digest);
            if from.is_dir() {
                return self.restore_state(&from, now).map(|()| true);
            }
        }
        Ok(false)
    }

    /// The digest of the edited system that the state belongs to, if there is one.
    fn edited_by(&self) -> Option<String> {
        let text = fs::read_to_string(self.folder.join(EDITED_BY)).ok()?;
        let is_digest = !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_hexdigit());
        is_digest.then_some(text)
    }

    /// Moves the state to `edited/<digest>`, if it belongs to an edited system.
    fn put_edited_state_away(&self) -> Result<(), DataError> {
        let Some(digest) = self.edited_by() else { return Ok(()) };
        let edited = self.folder.join(EDITED);
        let note = self.folder.join(EDITED_BY);
        let to = edited.join(digest);
        if self.state().exists() {
            fs::create_dir_all(&edited).map_err(error("cannot make the folder", &edited))?;
            if to.exists() {
                // The same edit was made before. Its state is the older one.
                let older = free_name(&edited, OffsetDateTime::now_utc());
                fs::rename(&to, &older).map_err(error("cannot move the state to", &older))?;
            }
            if self.last_states().exists() {
                let copy = self.states_of_edited_system();
                fs::copy(self.last_states(), &copy).map_err(error("cannot write", &copy))?;
            }
            fs::rename(self.state(), &to).map_err(error("cannot move the state to", &to))?;
        }
        fs::remove_file(&note).map_err(error("cannot remove", &note))
    }

    /// Archives the state and returns its new folder; `None` if there was no state.
    ///
    /// # Errors
    /// If a folder cannot be created or moved. Then nothing has changed.
    pub fn archive_state(&self, now: OffsetDateTime) -> Result<Option<PathBuf>, DataError> {
        let of_edited_system = self.states_of_edited_system();
        if of_edited_system.exists() {
            // The user has asked for another state, so the next start must not call these states
            // lost.
            fs::remove_file(&of_edited_system)
                .map_err(error("cannot remove", &of_edited_system))?;
        }
        if !self.state().exists() {
            return Ok(None);
        }
        let aside = self.folder.join("aside");
        fs::create_dir_all(&aside).map_err(error("cannot make the folder", &aside))?;
        let to = free_name(&aside, now);
        fs::rename(self.state(), &to).map_err(error("cannot move the state to", &to))?;
        Ok(Some(to))
    }

    /// Puts an archived state back, and archives the present one.
    ///
    /// # Errors
    /// If a folder cannot be moved.
    pub fn restore_state(&self, from: &Path, now: OffsetDateTime) -> Result<(), DataError> {
        if !from.is_dir() {
            let gone =
                io::Error::new(io::ErrorKind::NotFound, "the folder does not exist any more");
            return Err(error("cannot restore the state from", from)(gone));
        }
        self.archive_state(now)?;
        fs::rename(from, self.state()).map_err(error("cannot restore the state from", from))
    }

    /// The archived states, newest first. Empty if the folder cannot be read.
    pub fn archived_states(&self) -> Vec<PathBuf> {
        let Ok(entries) = fs::read_dir(self.folder.join("aside")) else { return Vec::new() };
        let mut found: Vec<_> = entries.filter_map(|entry| Some(entry.ok()?.path())).collect();
        found.sort();
        found.reverse();
        found
    }

    fn state(&self) -> PathBuf {
        self.folder.join("state")
    }
}

/// A hash of the files that make a system, whatever its name and its place are.
fn digest(folder: &Folder) -> String {
    let is_conf = |name: &str| {
        Path::new(name).extension().is_some_and(|extension| extension == "conf")
            && !name.contains('/')
    };
    let mut hasher = Sha256::new();
    for (name, text) in
        folder.files.iter().filter(|(name, _)| *name == SCENARIO_FILE || is_conf(name))
    {
        hasher.update(format!("{name}\0{text}\0").as_bytes());
    }
    let hash = hasher.finalize();
    let first_bytes = hash.iter().take(8).fold(0_u64, |all, byte| all << 8 | u64::from(*byte));
    format!("{first_bytes:016x}")
}

/// The name of the folder for a scenario or a board.
fn folder_name(name: &str) -> String {
    if cfg!(windows) && is_device_name(name) { format!("({name})") } else { name.to_owned() }
}

/// Whether Windows keeps the name for a device, so that no file can have it.
fn is_device_name(name: &str) -> bool {
    let stem = name.split('.').next().unwrap_or(name).to_ascii_lowercase();
    let port = stem.strip_suffix(|last: char| last.is_ascii_digit());
    matches!(&*stem, "aux" | "con" | "nul" | "prn") || matches!(port, Some("com" | "lpt"))
}

/// A free name that sorts by time.
fn free_name(folder: &Path, now: OffsetDateTime) -> PathBuf {
    let format = format_description!("[year]-[month]-[day] [hour].[minute].[second]");
    let name = now.format(&format).expect("a date has all these parts");
    let first = folder.join(&name);
    let others = (2..).map(|number| folder.join(format!("{name} ({number})")));
    let mut names = std::iter::once(first).chain(others);
    names.find(|path| !path.exists()).expect("one of endlessly many is free")
}

/// A function for `map_err` that adds what has failed, and the path.
fn error<'a>(what: &'static str, path: &'a Path) -> impl Fn(io::Error) -> DataError + 'a {
    move |why| DataError { what, path: path.to_owned(), why, advice: "" }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_process_at_a_time() {
        let root = tempfile::tempdir().expect("a folder");
        let data = Data::new(Some(root.path()), "dual-board").expect("a root is given");
        for _ in 0..2 {
            let lock = data.lock().expect("it is free");
            let error = data.lock().expect_err("it is taken").to_string();
            let holder = format!("(process {}) runs there; close that one, or", std::process::id());
            assert!(error.contains(&holder), "{error}");
            drop(lock);
        }
        let file = root.path().join("a file");
        fs::write(&file, "").expect("written");
        let data = Data::new(Some(&file), "dual-board").expect("a root is given");
        let error = data.lock().expect_err("no folder can be there").to_string();
        assert!(error.contains("a file") && error.contains("--data DIR"), "{error}");
    }

    #[test]
    fn archive_and_restore() {
        let root = tempfile::tempdir().expect("a folder");
        let data = Data::new(Some(root.path()), "dual-board").expect("a root is given");
        let now = OffsetDateTime::UNIX_EPOCH;
        assert_eq!(data.archive_state(now).expect("nothing to move"), None);
        let store = data.store(&HostName::new("board1"));
        let write = |text: &str| {
            fs::create_dir_all(store.parent().expect("a folder")).expect("made");
            fs::write(&store, text).expect("written");
        };
        write("first");
        let first = data.archive_state(now).expect("moved").expect("there was a state");
        assert!(!store.exists());
        write("second");
        let second = data.archive_state(now).expect("moved").expect("there was a state");
        assert_eq!(data.archived_states(), [second, first.clone()]);
        write("third");
        data.restore_state(&first, now).expect("moved");
        assert_eq!(fs::read_to_string(&store).expect("it is back"), "first");
        assert_eq!(data.archived_states().len(), 2);
        let error = data.restore_state(&first, now).expect_err("it is gone").to_string();
        assert!(error.contains("does not exist any more"), "{error}");
        assert!(store.exists(), "a failed restore changes nothing");
    }

    #[test]
    fn the_device_names_of_windows_are_known() {
        assert!(["aux", "CON", "Com1", "lpt9", "nul.x"].into_iter().all(is_device_name));
        assert!(!["aux1", "com", "com10", "board1", ""].into_iter().any(is_device_name));
    }

    #[test]
    fn the_state_of_an_edited_system_goes_with_it() {
        let root = tempfile::tempdir().expect("a folder");
        let now = OffsetDateTime::UNIX_EPOCH;
        let data = |name| Data::new(Some(root.path()), name).expect("a root is given");
        let original = Folder::builtin("dual-board").expect("built in");
        for opens_original_first in [true, false] {
            let built_in = data("dual-board");
            let saved = data(if opens_original_first { "one" } else { "two" });
            let mut edited = original.clone();
            edited.files.insert("third.conf".to_owned(), "listener 1885".to_owned());
            fs::create_dir_all(built_in.state().join("third")).expect("a state");
            fs::create_dir_all(saved.folder()).expect("a folder");
            built_in.note_edit(&edited).expect("a note");
            if opens_original_first {
                assert!(
                    !built_in.claim_state(&original, now).expect("no error")
                        && !built_in.state().exists()
                );
            }
            assert!(saved.claim_state(&edited, now).expect("no error"));
            assert!(saved.state().join("third").is_dir() && !built_in.state().exists());
        }
    }
}
