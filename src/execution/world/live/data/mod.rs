//! Manages the *data folder* of one system, which has all that it keeps between runs: locks it,
//! archives the state for a fresh start, and restores it. `cli/data/mod.rs` says which folder a
//! system has.
//!
//! ```text
//! state/<board>/broker.db          the state of a native broker
//! state/<board>/<engine>/…         the state of another engine, in its own format
//! state/<board>/relays.json        what the relays of its bridges have subscribed to
//! state/.sensors.json              what the sensors showed last, to name those that a start has lost
//! state/.added-boards.json         the boards that were added since the last save
//! aside/<day and time>/…           a state that a fresh start archived, or that of a removed board
//! unsaved/system <day and time>/…  a draft
//! unsaved-states/<its name>/…      the state of a draft that does not run
//! saved-files.json                 the digests of the system's files, when they last ran
//! offered-data.json                the path of a vanished system, while its data is offered
//! saved-boards.json                the boards that those files had
//! run/…                            the data folder of `twinboard run`, unless it has `--data`
//! owner.json                       the path of the system's folder
//! last-use.json                    its last engines and sensors, and whether a script has run since
//! windows.ron                      the places of the windows, and the console's buttons
//! in-use                           locked by the process that runs the system
//! ```

mod added_boards;
mod draft_states;
pub mod json;
pub mod last_use;
mod namesakes;
pub(super) mod old_last_states;

use std::fs::{self, File, TryLockError};
use std::io::{self, Read, Write};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant, SystemTime};

use thiserror::Error;
use time::OffsetDateTime;
use time::macros::format_description;
use twinboard_configuration::conf::Engine;
use twinboard_configuration::files::folder::{DRAFT, draft_time};
use twinboard_configuration::system::name::HostName;
use twinboard_messaging::os::{fsync, private};
use twinboard_messaging::text::visible;

const LOCK_FILE: &str = "in-use";
const LOCK_POLL_INTERVAL: Duration = Duration::from_millis(20);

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
    file: File,
}

impl Drop for FolderLock {
    /// Closing the file is not enough: a child process that is just starting may have a copy of it.
    fn drop(&mut self) {
        if let Err(error) = self.file.unlock() {
            tracing::debug!(%error, "the lock ends when its file is closed");
        }
    }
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
        Ok(Self::named(&Self::root(root)?, scenario))
    }

    pub fn named(root: &Path, name: &str) -> Self {
        Self::at(root.join(folder_name(name)))
    }

    pub fn at(folder: PathBuf) -> Self {
        Self { folder }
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

    /// Creates the folder, makes its contents private, and locks it for this process.
    ///
    /// # Errors
    /// If the folder cannot be created or written, or if another process has locked it.
    pub fn lock(&self) -> Result<FolderLock, DataError> {
        let folder = &self.folder;
        private::create_folder(folder).map_err(error("cannot make the folder", folder))?;
        // The folder itself may be the user's own, if `--data` names its parent.
        for name in ["state", "aside", "erased", "unsaved", "unsaved-states", "windows.ron"] {
            private::restrict(&folder.join(name));
        }
        let path = folder.join(LOCK_FILE);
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
        Ok(FolderLock { file })
    }

    /// As [`Self::lock`], but it gives another process this long to release the folder.
    pub fn lock_within(&self, timeout: Duration) -> Result<FolderLock, DataError> {
        let deadline = Instant::now() + timeout;
        while self.is_in_use() && Instant::now() < deadline {
            std::thread::sleep(LOCK_POLL_INTERVAL);
        }
        self.lock()
    }

    /// Whether a process has locked the folder.
    pub fn is_in_use(&self) -> bool {
        let Ok(file) = File::open(self.folder.join(LOCK_FILE)) else { return false };
        let probe = file.try_lock_shared().map(|()| FolderLock { file });
        matches!(probe, Err(TryLockError::WouldBlock))
    }

    /// The folder of this scenario.
    pub fn folder(&self) -> &Path {
        &self.folder
    }

    /// The data folder in which scripts run, so that they do not change the state of the windows.
    #[must_use]
    pub fn of_scripts(&self) -> Self {
        Self::at(self.folder.join("run"))
    }

    /// The folder with all that a board has stored.
    fn board(&self, board: &HostName) -> PathBuf {
        self.state().join(folder_name(board.as_str()))
    }

    /// The database of a board's native broker.
    pub fn store(&self, board: &HostName) -> PathBuf {
        self.board(board).join("broker.db")
    }

    /// The folder of a board's broker of another engine.
    pub fn engine(&self, board: &HostName, engine: &str) -> PathBuf {
        self.board(board).join(engine)
    }

    /// The file in which the relays of a board remember their subscriptions.
    pub(super) fn relays(&self, board: &HostName) -> PathBuf {
        self.board(board).join("relays.json")
    }

    /// The file with the last states of the sensors. No board can have its name.
    pub(super) fn last_states(&self) -> PathBuf {
        self.state().join(".sensors.json")
    }

    pub fn settings_file(&self) -> PathBuf {
        self.folder.join("windows.ron")
    }

    /// The folders of the drafts; the one that was changed last comes last.
    pub fn drafts(&self) -> Vec<PathBuf> {
        let mut drafts = subfolders(&self.folder.join(DRAFT).with_file_name(""));
        drafts.retain(|path| draft_time(path).is_some());
        drafts.sort_by_cached_key(|path| last_change(path));
        drafts
    }

    /// The folder for a draft that begins now.
    pub fn new_draft(&self, now: OffsetDateTime) -> PathBuf {
        self.folder.join(format!("{DRAFT} {}", exact_time(now)))
    }

    /// For tests: what a board's own broker has in its file. It must not run.
    pub fn stored_state(&self, board: &HostName) -> twinboard_messaging::broker::StoredState {
        twinboard_messaging::store::Store::open(&self.store(board)).expect("the store opens").1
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
        private::create_folder(&erased)?;
        std::fs::rename(from, to)
    }

    /// Gives the states of boards their new names, once for each pair of an old and a new name.
    /// Boards may swap names.
    pub fn rename_boards(&self, names: &[(&str, &str)]) -> Result<(), DataError> {
        // This file lists the renames that are done. Each goes by a temporary name, to allow swaps.
        let list = self.folder.join("renamed");
        let state = self.state();
        let mut done = fs::read_to_string(&list).unwrap_or_default();
        let folder_of = |name| state.join(folder_name(name));
        let temporary = |new| state.join(format!("{new}.renamed"));
        let move_if_free = |from: PathBuf, to: PathBuf| {
            if from.exists() && !to.exists() { move_folder(&from, &to) } else { Ok(()) }
        };
        let before = done.len();
        for (old, new) in names {
            let line = format!("[{old} {new}]\n");
            if !done.contains(&line) {
                move_if_free(folder_of(old), temporary(new))?;
                done += &line;
            }
        }
        if done.len() > before {
            fs::write(&list, done).map_err(error("cannot write", &list))?;
        }
        names.iter().try_for_each(|(_, new)| move_if_free(temporary(new), folder_of(new)))
    }

    /// Archives the state and returns its new folder; `None` if there was no state.
    ///
    /// # Errors
    /// If a folder cannot be created or moved. Then nothing has changed.
    pub fn archive_state(&self, now: OffsetDateTime) -> Result<Option<PathBuf>, DataError> {
        if !self.state().exists() {
            return Ok(None);
        }
        self.add_archive(&self.state(), now).map(Some)
    }

    /// Moves what one engine has saved for a board to a new folder, from which no start reads it.
    /// Returns that folder, if there was anything.
    pub(crate) fn archive_board(
        &self,
        board: &HostName,
        engine: &Engine,
        now: OffsetDateTime,
    ) -> Result<Option<PathBuf>, DataError> {
        let saved = if *engine == Engine::Native {
            ["db-shm", "db-wal", "db"].map(|end| self.store(board).with_extension(end)).to_vec()
        } else {
            vec![self.engine(board, engine.name())]
        };
        let prefix = format!("{} ", folder_name(board.as_str()));
        let to = free_name(&self.folder.join("erased"), &prefix, "", now);
        for path in saved.iter().filter(|path| path.exists()) {
            move_folder(path, &to.join(path.file_name().unwrap_or_default()))?;
        }
        Ok(to.exists().then_some(to))
    }

    /// Moves a state among the archives, and returns its new folder.
    pub fn add_archive(&self, state: &Path, time: OffsetDateTime) -> Result<PathBuf, DataError> {
        let to = free_name(&self.folder.join("aside"), "", "", time);
        move_folder(state, &to)?;
        Ok(to)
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

    /// Puts back one of this folder's archives. Any other state is copied, so that it is still
    /// there if its own system comes back.
    pub(super) fn restore_or_copy(
        &self,
        from: &Path,
        now: OffsetDateTime,
    ) -> Result<(), DataError> {
        if from.starts_with(&self.folder) || !from.is_dir() {
            return self.restore_state(from, now);
        }
        let other = Self::at(from.with_file_name(""));
        let _lock = if other.state() == from { Some(other.lock()?) } else { None };
        self.copy_state_from(from, now)
    }

    /// Takes a copy of a state that no broker uses, and archives the present one.
    pub fn copy_state_from(&self, from: &Path, now: OffsetDateTime) -> Result<(), DataError> {
        self.restore_state(&self.complete_copy(from)?, now)
    }

    /// Gives a folder that has never had a state a copy of that in `other`, with the notes about the
    /// files that have made it.
    ///
    /// # Errors
    /// If a file cannot be copied, or a process uses `other`.
    pub fn begin_as_copy_of(&self, other: &Self, now: OffsetDateTime) -> Result<(), DataError> {
        let has_begun = self.state().exists() || !self.archived_states().is_empty();
        if has_begun || !other.has_state() {
            return Ok(());
        }
        let _lock = other.lock()?;
        for name in ["renamed", "saved-files.json", "saved-boards.json"] {
            let note = other.folder.join(name);
            if note.exists() {
                fs::copy(&note, self.folder.join(name)).map_err(error("cannot copy", &note))?;
            }
        }
        self.copy_state_from(&other.state(), now)
    }

    /// Copies a state to a temporary place, from which one rename puts all of it to use.
    fn complete_copy(&self, from: &Path) -> Result<PathBuf, DataError> {
        let copy = self.folder.join("copying");
        if copy.exists() {
            fs::remove_dir_all(&copy).map_err(error("cannot remove", &copy))?;
        }
        // A system that has stored nothing has no folder for its state.
        let copied =
            if from.exists() { copy_folder(from, &copy) } else { private::create_folder(&copy) };
        copied.map_err(error("cannot copy the state from", from))?;
        Ok(copy)
    }

    /// The archived states, newest first. Empty if the folder cannot be read.
    pub fn archived_states(&self) -> Vec<PathBuf> {
        let mut found = subfolders(&self.folder.join("aside"));
        found.reverse();
        found
    }

    /// Whether a broker has stored anything.
    pub fn has_state(&self) -> bool {
        !subfolders(&self.state()).is_empty()
    }

    pub fn has_state_of(&self, board: &HostName) -> bool {
        self.board(board).exists()
    }

    pub fn state(&self) -> PathBuf {
        self.folder.join("state")
    }
}

/// The folders in a folder, sorted by name. Empty if it cannot be read.
pub fn subfolders(folder: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(folder).into_iter().flatten().flatten();
    let mut found: Vec<_> =
        entries.map(|entry| entry.path()).filter(|path| path.is_dir()).collect();
    found.sort();
    found
}

/// When a file in or below this folder was last written.
pub fn last_change(folder: &Path) -> Option<SystemTime> {
    let times = fs::read_dir(folder).ok()?.flatten().filter_map(|entry| {
        let metadata = entry.metadata().ok()?;
        if metadata.is_dir() { last_change(&entry.path()) } else { metadata.modified().ok() }
    });
    times.max()
}

/// Moves a folder in one step, after making the folders above its new place.
pub fn move_folder(from: &Path, to: &Path) -> Result<(), DataError> {
    let made = to.parent().map_or(Ok(()), private::create_folder);
    made.and_then(|()| fs::rename(from, to)).map_err(error("cannot move the data to", to))
}

/// The files keep their times, one of which is a store's [`NewestTime`](twinboard_messaging::store::NewestTime).
pub fn copy_folder(from: &Path, to: &Path) -> io::Result<()> {
    private::create_folder(to)?;
    for entry in fs::read_dir(from)? {
        let entry = entry?;
        let metadata = entry.metadata()?;
        let copy = to.join(entry.file_name());
        if metadata.is_dir() {
            copy_folder(&entry.path(), &copy)?;
        } else {
            fs::copy(entry.path(), &copy)?;
            let file = File::options().write(true).open(copy)?;
            file.set_modified(metadata.modified()?)?;
            fsync::sync_all(&file)?;
        }
    }
    Ok(())
}

/// A time for the name of a folder that no other process chooses.
pub fn exact_time(now: OffsetDateTime) -> String {
    let format = format_description!("[year]-[month]-[day] [hour].[minute].[second].[subsecond]");
    now.format(&format).expect("a date has all these parts")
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
pub fn free_name(folder: &Path, prefix: &str, suffix: &str, now: OffsetDateTime) -> PathBuf {
    let format = format_description!("[year]-[month]-[day] [hour].[minute].[second]");
    let time = now.format(&format).expect("a date has all these parts");
    let name = format!("{prefix}{time}{suffix}");
    let first = folder.join(&name);
    let others = (2..).map(|number| folder.join(format!("{name} ({number})")));
    let mut names = std::iter::once(first).chain(others);
    names.find(|path| !path.exists()).expect("one of endlessly many is free")
}

/// A function for `map_err` that adds what has failed, and the path.
pub fn error<'a>(what: &'static str, path: &'a Path) -> impl Fn(io::Error) -> DataError + 'a {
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
            assert!(error.contains(" runs there; close that one, or"), "{error}");
            // Windows lets nobody read the process id from the locked file.
            let holder = format!("(process {})", std::process::id());
            assert!(cfg!(windows) || error.contains(&holder), "{error}");
            drop(lock);
        }
        let file = root.path().join("a file");
        fs::write(&file, "").expect("written");
        let data = Data::new(Some(&file), "dual-board").expect("a root is given");
        let error = data.lock().expect_err("no folder can be there").to_string();
        assert!(error.contains("a file") && error.contains("--data DIR"), "{error}");
    }

    #[test]
    fn a_start_waits_for_a_process_that_is_ending() {
        let root = tempfile::tempdir().expect("a folder");
        let data = Data::named(root.path(), "dual-board");
        let old = data.lock().expect("it is free");
        std::thread::scope(|scope| {
            let patient = scope.spawn(|| data.lock_within(Duration::from_mins(1)));
            data.lock_within(LOCK_POLL_INTERVAL * 5).expect_err("it is still taken");
            drop(old);
            patient.join().expect("no panic").expect("it was released");
        });
        assert!(!data.is_in_use());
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
    #[cfg(unix)]
    fn the_states_of_an_earlier_release_become_private() {
        use std::os::unix::fs::PermissionsExt as _;

        let root = tempfile::tempdir().expect("a folder");
        let data = Data::named(root.path(), "lab");
        let folders = ["", "state", "aside", "unsaved"].map(|name| data.folder.join(name));
        for folder in &folders {
            fs::create_dir_all(folder).expect("made");
            fs::set_permissions(folder, fs::Permissions::from_mode(0o755)).expect("a mode");
        }
        let _lock = data.lock().expect("it is free");
        let modes = folders.map(|it| it.metadata().expect("a folder").permissions().mode() & 0o777);
        assert_eq!(modes, [0o755, 0o700, 0o700, 0o700]);
    }

    #[test]
    fn the_device_names_of_windows_are_known() {
        assert!(["aux", "CON", "Com1", "lpt9", "nul.x"].into_iter().all(is_device_name));
        assert!(!["aux1", "com", "com10", "board1", ""].into_iter().any(is_device_name));
    }
}
