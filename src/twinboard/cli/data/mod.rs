//! Chooses the [data folder](twinboard_execution::world::live::data) of a system, by one rule: it depends only on
//! where the system came from, and never on what its files say.
//!
//! ```text
//! ROOT/dual-board/                  a built-in system, by its name
//! ROOT/lab-<hash of its path>/      a folder or a config file, by its full path; with --data, by the folder's name
//! ROOT/new-system <day and time>/   a new system or a link: each start has its own
//! ROOT/_unassigned/<name>/          data whose system has lost its place to another one
//! ROOT/last-work.json               the system on which the user has worked last
//! ```

mod chosen_engine;
pub(super) mod drafts;
pub(super) mod keeper;
mod last_work;
pub(super) mod old_folders;
pub(crate) mod owner;
pub(super) mod saved_boards;
pub(super) mod saved_files;
mod unassigned;

use std::fs::File;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::anyhow;
use sha2::{Digest, Sha256};
use time::OffsetDateTime;
use twinboard_configuration::conf::builtin;
use twinboard_configuration::conf::paths::name;
use twinboard_configuration::files::folder::Folder;
use twinboard_configuration::files::folder::transaction::real;
use twinboard_configuration::files::save::draft::Draft;
use twinboard_execution::world::live::data::{
    Data, DataError, error, exact_time, free_name, last_change, move_folder, subfolders,
};
use twinboard_messaging::os::private;

use self::owner::{Owner, Record};

/// A data folder has at most this many characters of its system's name, so that the hash fits.
const MAX_NAME: usize = 40;
/// How long a start waits for its data folder. A killed process holds the lock until the operating
/// system has freed its memory.
pub(super) const KILLED_PROCESS_TIMEOUT: Duration = Duration::from_secs(2);

/// The folder with the data folders of all systems.
#[derive(Debug, Clone)]
pub(crate) struct DataRoot {
    pub path: PathBuf,
    /// Whether folders are found by their names, too. Scripts rely on that with `--data`.
    pub is_by_name: bool,
}

impl DataRoot {
    /// The folder that `--data` names, or that of the user.
    pub(crate) fn new(chosen: Option<&Path>) -> anyhow::Result<Self> {
        let path = Data::root(chosen).map_err(|why| anyhow!(why))?;
        Ok(Self { path, is_by_name: chosen.is_some() })
    }

    /// For the commands without `--data`, to which the windows pass it in a variable.
    pub(super) fn from_environment() -> anyhow::Result<Self> {
        Self::new(std::env::var_os(super::DATA).as_deref().map(Path::new))
    }

    /// The rule. It does not look at the disk.
    pub(crate) fn data_of(&self, owner: &Owner) -> Data {
        match &owner.system_path() {
            Some(path) if !self.is_by_name => {
                let start: String = name(path).chars().take(MAX_NAME).collect();
                let hash = Sha256::digest(path.as_os_str().as_encoded_bytes());
                Data::named(&self.path, &format!("{start}-{}", hex::encode(&hash[..6])))
            }
            _ => Data::named(&self.path, &owner.name),
        }
    }

    /// Whether scripts run on the data of the windows, and not [beside it](Data::of_scripts).
    pub(crate) fn shares_data_with_scripts(&self) -> bool {
        self.is_by_name
    }

    /// The data folder of a system without an [`Owner`], which has begun at this time.
    pub(crate) fn data_of_new_system(&self, time: &str) -> Data {
        Data::named(&self.path, format!("{} {time}", builtin::EMPTY).trim_end())
    }

    /// Returns the data folder of a system that is being opened, after bringing there what the
    /// system has left at an earlier path, or with an earlier release. If that moves the draft from
    /// which `folder` was read, it gets the new path.
    pub(super) fn find(&self, folder: &mut Folder, now: OffsetDateTime) -> Result<Data, DataError> {
        let _lock = self.lock()?;
        old_folders::migrate(self, folder, now)?;
        if let Some(data) = self.data_around_draft(folder) {
            return Ok(data);
        }
        let Some(owner) = Owner::of(folder) else {
            return Ok(self.data_of_new_system(&exact_time(now)));
        };
        old_folders::adopt_shared_data(self, &owner, folder, now)?;
        let data = self.claim(&owner, now)?;
        old_folders::adopt_saved_edit(self, folder, &data, now)?;
        Ok(data)
    }

    /// Prepares the data folder of `owner`.
    pub(crate) fn claim(&self, owner: &Owner, now: OffsetDateTime) -> Result<Data, DataError> {
        let data = self.data_of(owner);
        let Some(record) = Record::of(owner) else { return Ok(data) };
        if !self.is_by_name {
            self.follow_move(&record, &data, now)?;
            old_folders::adopt_by_name(self, owner, &data)?;
        }
        record.write(&data);
        Ok(data)
    }

    /// Sets aside what an earlier folder has left at a path where a new system is. Returns whether
    /// there was anything.
    pub(in crate::cli) fn vacate(
        &self,
        path: &Path,
        now: OffsetDateTime,
    ) -> Result<bool, DataError> {
        let owner = Owner::at(path);
        let data = self.data_of(&owner);
        if Record::read(&data).map(|record| record.path) != owner.path {
            return Ok(false);
        }
        let _lock = self.lock()?;
        self.set_aside(&data, now)?;
        Ok(true)
    }

    /// Gives a folder the data that it had at another path, if the file system shows that. Otherwise
    /// the path decides, also for a folder that was made anew, as git does.
    pub(crate) fn follow_move(
        &self,
        present: &Record,
        data: &Data,
        now: OffsetDateTime,
    ) -> Result<(), DataError> {
        if Record::read(data).is_some_and(|old| old.is_same_system(present)) {
            return Ok(());
        }
        let has_moved = |old: &Data| Record::read(old).is_some_and(|old| old.has_moved_to(present));
        if let Some(old) = self.all().find(has_moved) {
            self.set_aside(data, now)?;
            move_data(&old, data, Some(&present.system_path()))?;
        }
        Ok(())
    }

    /// Moves a data folder, if it exists, among the unassigned ones.
    fn set_aside(&self, data: &Data, now: OffsetDateTime) -> Result<(), DataError> {
        if !data.folder().exists() {
            return Ok(());
        }
        let prefix = format!("{} until ", name(data.folder()));
        move_data(data, &Data::at(free_name(&self.unassigned_folder(), &prefix, "", now)), None)
    }

    pub(crate) fn unassigned_folder(&self) -> PathBuf {
        self.path.join("_unassigned")
    }

    fn is_set_aside(&self, data: &Data) -> bool {
        data.folder().parent() == Some(&self.unassigned_folder())
    }

    /// The data folder in which a draft is kept; `None` for other files, and for a draft elsewhere.
    fn data_around_draft(&self, folder: &Folder) -> Option<Data> {
        if !folder.is_draft() {
            return None;
        }
        let around = real(Data::around(folder.path()?).folder());
        self.all().find(|data| real(data.folder()) == around)
    }

    fn all(&self) -> impl Iterator<Item = Data> + use<> {
        let folders = [subfolders(&self.path), subfolders(&self.unassigned_folder())];
        folders.into_iter().flatten().map(Data::at)
    }

    /// The drafts of all systems, the newest first.
    pub(super) fn drafts(&self) -> Vec<PathBuf> {
        let all = self.all().chain([old_folders::with_old_drafts(self)]);
        let mut drafts: Vec<_> = all.flat_map(|data| data.drafts()).collect();
        drafts.sort_by_cached_key(|path| last_change(path));
        drafts.reverse();
        drafts
    }

    /// Waits until no other process moves data folders. The lock ends when the file is dropped.
    fn lock(&self) -> Result<File, DataError> {
        private::create_folder(&self.path).map_err(error("cannot make the folder", &self.path))?;
        // A folder that `--data` names may have other things, and keeps its mode.
        if !self.is_by_name {
            private::restrict(&self.path);
        }
        let cannot = error("cannot store data in", &self.path);
        let file = File::create(self.path.join(".lock")).map_err(&cannot)?;
        file.lock().map_err(&cannot)?;
        Ok(file)
    }
}

/// Moves a data folder that no process uses. *Save* of its drafts then writes to `system`, or
/// without one, asks for a folder.
fn move_data(from: &Data, to: &Data, system: Option<&Path>) -> Result<(), DataError> {
    // Windows does not move a folder with an open file.
    drop(from.lock()?);
    if from.of_scripts().is_in_use() {
        drop(from.of_scripts().lock()?);
    }
    for path in from.drafts() {
        if let Err(error) = Draft::redirect(&path, system) {
            tracing::warn!(%error, "unsaved work still names its old folder");
        }
    }
    move_folder(from.folder(), to.folder())
}
