//! Adopts the data of earlier releases. Up to `e1b8269a`, a folder shared its data with each config
//! file in it. Those up to `8d8e5fc9` found a system's data by its name, and
//! that of an edited system by a digest of its files.
//!
//! ```text
//! ROOT/<name>/                         the data of all systems with this name; drafts had the name `system`
//! ROOT/<name>/edited-by                the digest of the edited files to which its state belongs
//! ROOT/<name>/edited/<digest>/         the state of edited files, put away
//! ROOT/unsaved/system <time>/          the drafts of all systems
//! ```
//!
//! First, each state of edited files becomes unassigned data, with the digest in its name. A system
//! or a draft with that digest then takes it from there. No step deletes a state, and each ends with
//! one rename, so the next start goes on after an interruption.

use std::fs;
use std::path::{Path, PathBuf};

use sha2::{Digest, Sha256};
use time::OffsetDateTime;
use twinboard_configuration::conf::builtin;
use twinboard_configuration::conf::paths::name;
use twinboard_configuration::conf::scenario::SCENARIO_FILE;
use twinboard_configuration::files::folder::transaction::real;
use twinboard_configuration::files::folder::{DRAFT, Folder};
use twinboard_configuration::files::save::draft::{Draft, Status};
use twinboard_configuration::files::save::in_place::forget;
use twinboard_execution::world::live::data::{
    Data, DataError, copy_folder, error, free_name, last_change, move_folder, subfolders,
};

use crate::cli::data::DataRoot;
use crate::cli::data::owner::{Owner, Record};
use crate::cli::recent;

const NAME_OF_DRAFTS: &str = "system";

/// A draft that is still in `ROOT/unsaved`.
struct OldDraft {
    path: PathBuf,
    digest: String,
    owner: Option<Owner>,
}

impl OldDraft {
    /// `None` if it is damaged. Then it stays where it is.
    fn read(path: PathBuf) -> Option<Self> {
        let Draft { folder, origin, .. } = Draft::read(&path).ok()?;
        let owner = match origin.path() {
            Some(path) => Some(Owner::at(path)),
            None => origin.original().as_ref().and_then(Owner::of),
        };
        Some(Self { path, digest: digest(&folder), owner })
    }
}

/// Treats the root as a data folder, to reach the old drafts in it.
pub(crate) fn with_old_drafts(root: &DataRoot) -> Data {
    Data::at(root.path.clone())
}

/// Moves each draft, with its state, to the data folder of its system. If `opened` is one of these
/// drafts, it gets its new path.
pub(crate) fn migrate(
    root: &DataRoot,
    opened: &mut Folder,
    now: OffsetDateTime,
) -> Result<(), DataError> {
    let drafts = with_old_drafts(root).drafts().into_iter().rev().filter_map(OldDraft::read);
    let drafts: Vec<_> = drafts.collect();
    for folder in subfolders(&root.path) {
        release_edited_states(root, &Data::at(folder), &drafts, now)?;
    }
    for draft in drafts {
        let time = name(&draft.path).trim_start_matches(NAME_OF_DRAFTS).trim();
        let data = match &draft.owner {
            Some(owner) => root.claim(owner, now)?,
            None => root.data_of_new_system(time),
        };
        adopt_states(root, &draft.digest, &data, now)?;
        let settings = Data::named(&root.path, NAME_OF_DRAFTS).settings_file();
        if settings.exists() && data.folder().exists() && !data.settings_file().exists() {
            fs::copy(&settings, data.settings_file()).map_err(error("cannot copy", &settings))?;
        }
        let is_opened = opened.path().map(real) == Some(real(&draft.path));
        let mut to = data.folder().join(DRAFT).with_file_name(name(&draft.path));
        if to.exists() {
            to = data.new_draft(now);
        }
        move_folder(&draft.path, &to)?;
        if is_opened {
            opened.set_path(Some(real(&to)));
        }
    }
    Ok(())
}

/// Makes the states of edited files in one data folder unassigned.
fn release_edited_states(
    root: &DataRoot,
    data: &Data,
    drafts: &[OldDraft],
    now: OffsetDateTime,
) -> Result<(), DataError> {
    let system = name(data.folder());
    let unassigned = |digest: &str| {
        let prefix = format!("{system}, edited ({digest}), found ");
        Data::at(free_name(&root.unassigned_folder(), &prefix, "", now))
    };
    // `--data` may name a folder that has other things, too.
    if !data.folder().join("in-use").exists() {
        return Ok(());
    }
    for state in subfolders(&data.folder().join("edited")) {
        move_folder(&state, &unassigned(name(&state)).state())?;
    }
    let marker = data.folder().join("edited-by");
    let Ok(mut edited_by) = fs::read_to_string(&marker) else { return Ok(()) };
    edited_by.retain(|digit| digit.is_ascii_hexdigit());
    let _lock = data.lock()?;
    let is_own_draft = |draft: &OldDraft| {
        let owner = draft.owner.as_ref();
        draft.digest == edited_by
            && owner.is_some_and(|owner| owner.name == system && owner.path.is_none())
    };
    let is_in_place = drafts.iter().any(is_own_draft)
        || Folder::builtin(system).is_some_and(|files| digest(&files) == edited_by);
    if data.has_state() && !is_in_place {
        if [NAME_OF_DRAFTS, builtin::EMPTY].contains(&system) {
            move_folder(&data.state(), &unassigned(&edited_by).state())?;
        } else {
            // The edit was saved in a new folder, and *Save as* leaves the state to both systems.
            unassigned(&edited_by).copy_state_from(&data.state(), now)?;
        }
    }
    fs::remove_file(&marker).map_err(error("cannot remove", &marker))
}

/// Gives a system the state that its files had while they were an edit.
pub(crate) fn adopt_saved_edit(
    root: &DataRoot,
    files: &Folder,
    data: &Data,
    now: OffsetDateTime,
) -> Result<(), DataError> {
    // An edit that was undone has left the digest of a built-in system, which a copy has as well.
    let own_digest = digest(files);
    let mut built_in = builtin::NAMES.iter().filter_map(|name| Folder::builtin(name));
    if files.path().is_some() && built_in.any(|original| digest(&original) == own_digest) {
        return Ok(());
    }
    adopt_states(root, &own_digest, data, now)
}

/// Takes the unassigned states with this digest. Of these and the present one, the newest becomes
/// the state, and the others are archived.
fn adopt_states(
    root: &DataRoot,
    digest: &str,
    data: &Data,
    now: OffsetDateTime,
) -> Result<(), DataError> {
    for folder in subfolders(&root.unassigned_folder()) {
        let state = Data::at(folder.clone()).state();
        if !name(&folder).contains(digest) || !state.exists() {
            continue;
        }
        let _lock = data.lock()?;
        let is_newer = last_change(&state) >= last_change(&data.state());
        let older = if is_newer { data.state() } else { state.clone() };
        if older.exists() {
            let time = last_change(&older).map_or(now, OffsetDateTime::from);
            let archive = data.add_archive(&older, time.to_offset(now.offset()))?;
            tracing::warn!(
                "a system had two states; \"Stored data…\" restores the older one from {}",
                archive.display()
            );
        }
        if is_newer {
            move_folder(&state, &data.state())?;
        }
    }
    Ok(())
}

/// Gives a system without data the data folder of its name, unless a namesake has taken that.
pub(crate) fn adopt_by_name(root: &DataRoot, owner: &Owner, data: &Data) -> Result<(), DataError> {
    let old = Data::named(&root.path, &owner.name);
    let is_data = old.state().exists() || old.settings_file().exists();
    if data.folder().exists() || !is_data || Record::read(&old).is_some() {
        return Ok(());
    }
    if Folder::builtin(&owner.name).is_none() {
        drop(old.lock()?);
        return move_folder(old.folder(), data.folder());
    }
    // The built-in system keeps its data. A folder that is known to have shared it gets a copy.
    let mut opened_before = recent::folders(&root.path).into_iter();
    if old.has_state() && opened_before.any(|path| Some(real(path.as_ref())) == owner.path) {
        let _lock = old.lock()?;
        let copy = Data::at(old.folder().join("for-namesake"));
        copy_folder(&old.state(), &copy.state()).map_err(error("cannot copy", &old.state()))?;
        move_folder(copy.folder(), data.folder())?;
    }
    Ok(())
}

/// Gives a config file without data a copy of what it has shared with its folder, and its drafts.
pub(crate) fn adopt_shared_data(
    root: &DataRoot,
    owner: &Owner,
    files: &Folder,
    now: OffsetDateTime,
) -> Result<(), DataError> {
    let data = root.data_of(owner);
    let whole = Owner { file: None, ..owner.clone() };
    let shared = root.data_of(&whole);
    let (Some(own), Some(record)) = (Record::of(owner), Record::of(&whole)) else { return Ok(()) };
    if shared.folder() == data.folder() {
        return Ok(());
    }
    root.follow_move(&own, &data, now)?;
    if data.folder().exists() {
        return Ok(());
    }
    root.follow_move(&record, &shared, now)?;
    adopt_by_name(root, &whole, &shared)?;
    if !shared.folder().exists() {
        return Ok(());
    }
    record.write(&shared);
    if Record::read(&shared).is_some_and(|record| record.is_unshared) {
        return Ok(());
    }
    // Windows does not copy a locked file.
    drop(shared.lock()?);
    let copy = Data::at(root.path.join(".copying").join("data"));
    forget(copy.folder());
    copy_folder(shared.folder(), copy.folder()).map_err(error("cannot copy", shared.folder()))?;
    let is_own = |path: &PathBuf| {
        Draft::read(path).is_ok_and(|draft| {
            draft.status == Status::Offered
                && draft.origin.files.keys().eq(files.own_files().keys())
        })
    };
    copy.drafts().iter().filter(|draft| !is_own(draft)).for_each(|draft| forget(draft));
    own.write(&copy);
    move_folder(copy.folder(), data.folder())?;
    shared.drafts().iter().filter(|draft| is_own(draft)).for_each(|draft| forget(draft));
    Ok(())
}

fn digest(folder: &Folder) -> String {
    let is_conf = |name: &str| {
        Path::new(name).extension().is_some_and(|extension| extension == "conf")
            && !name.contains('/')
    };
    let mut hasher = Sha256::new();
    for (name, text) in &folder.files {
        if name == SCENARIO_FILE || is_conf(name) {
            hasher.update(format!("{name}\0{text}\0").as_bytes());
        }
    }
    hex::encode(&hasher.finalize()[..8])
}
