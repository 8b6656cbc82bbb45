//! Saves several files as one change: after an error or a kill, all are old or all are new.
//!
//! The *target list* is a file that names the files to replace, and shows that all texts are
//! [staged].
//!
//! ```text
//! stage each new text ---> write the target list ---> replace each file ---> remove the list
//! ```
//!
//! After an error, the files that were replaced get their old bytes back. After a kill, the target list
//! stays: the staged texts then count, and the next change puts them in place. A file that somebody
//! has edited since then keeps that edit.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::{fs, io};

use sha2::{Digest, Sha256};

use super::draft_time;
use super::home::{MACHINES, has_secrets};
use super::staged::{self, Mode};
use crate::conf::paths::{is_conf, name, parent};
use crate::conf::scenario::SCENARIO_FILE;
use crate::conf::text_file;

/// A JSON object: the paths of the files, each with the digest of its old bytes, or null if the
/// file is new.
const TARGET_LIST: &str = ".twinboard-saving";

/// Texts by their paths.
pub type Contents = BTreeMap<PathBuf, String>;

/// A change of files from their `old` texts to `new` ones.
#[derive(Debug, Clone)]
pub struct Transaction {
    /// The folder for the target list. Relative paths begin here.
    pub folder: PathBuf,
    /// What the disk is thought to have. Files that are only here are removed.
    pub old: Contents,
    pub new: Contents,
}

/// Why a file is left alone.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum Protection {
    #[error("is read-only")]
    ReadOnly,
    #[error("is outside the folder")]
    Outside,
}

impl Protection {
    /// Why `file` must not be changed as a part of `folder`; none if it may be. Links are followed.
    pub fn of(folder: &Path, file: &Path) -> Option<Self> {
        if !real(file).starts_with(real(folder)) {
            Some(Self::Outside)
        } else if is_read_only(file) {
            Some(Self::ReadOnly)
        } else {
            None
        }
    }
}

/// Whether a file exists and may not be written. Its mode counts even for root.
fn is_read_only(file: &Path) -> bool {
    file.is_file()
        && (file.metadata().is_ok_and(|metadata| metadata.permissions().readonly())
            || fs::File::options().write(true).open(file).is_err())
}

/// A file that is going to be replaced.
struct Step {
    file: PathBuf,
    /// The bytes that it has before the change; none if the file is new.
    old: Option<Vec<u8>>,
}

impl Transaction {
    pub fn changed(&self) -> impl Iterator<Item = (&PathBuf, &String)> {
        self.new.iter().filter(|(path, text)| self.old.get(*path) != Some(text))
    }

    /// The files to be written that another program has changed. Line ends do not count, because
    /// saving adapts them.
    pub fn conflicts(&self) -> Vec<String> {
        let conflicts = self.changed().filter(|(path, new)| {
            let file = current(&self.folder, &self.folder.join(path));
            let mut expected = self.old.get(*path).into_iter().chain([*new]);
            file.exists()
                && !text_file::read(&file)
                    .is_ok_and(|now| expected.any(|text| text.lines().eq(now.lines())))
        });
        conflicts.map(|(path, _)| path.display().to_string()).collect()
    }

    /// Refuses to change the folder if one of the files must be left alone.
    ///
    /// # Errors
    /// In words, with the first such file.
    pub fn check(&self) -> Result<(), String> {
        for (path, _) in self.changed() {
            let file = self.folder.join(path);
            if let Some(why) = Protection::of(&self.folder, &file) {
                return Err(format!("{} {why}", file.display()));
            }
        }
        Ok(())
    }

    /// Writes the files, also those with conflicts.
    ///
    /// # Errors
    /// In words, with the file that cannot be written.
    pub fn write(&self) -> Result<(), String> {
        finish(&self.folder)?;
        let target_list = self.folder.join(TARGET_LIST);
        let mut steps = Vec::new();
        let written = self.stage(&mut steps).and_then(|()| commit_or_undo(&steps));
        for step in &steps {
            staged::discard(&step.file);
        }
        staged::discard(&target_list);
        // A target list without staged files has no effect.
        drop(fs::remove_file(target_list));
        written?;
        self.remove_obsolete_files();
        Ok(())
    }

    /// Removes the files that have no new text, unless they are protected or were edited meanwhile.
    fn remove_obsolete_files(&self) {
        for (path, old) in self.old.iter().filter(|(path, _)| !self.new.contains_key(*path)) {
            let file = self.folder.join(path);
            if Protection::of(&self.folder, &file).is_none()
                && text_file::read(&file).is_ok_and(|now| now == *old)
            {
                // A file that stays does no harm, and only an empty folder goes.
                let _ = fs::remove_file(&file).and_then(|()| fs::remove_dir(parent(&file)));
            }
        }
    }

    /// Stages the new texts, and writes the target list. `steps` gets each file that may have a staged
    /// text.
    fn stage(&self, steps: &mut Vec<Step>) -> Result<(), String> {
        for (path, text) in self.changed() {
            let file = real(&self.folder.join(path));
            if is_read_only(&file) {
                return Err(format!("{} {}", file.display(), Protection::ReadOnly));
            }
            let old = if file.is_file() {
                Some(fs::read(&file).map_err(|why| failed(&file, &why))?)
            } else {
                None
            };
            let bytes = staged::encode(old.as_deref().unwrap_or_default(), text);
            let mode = self.mode(path, old.as_deref(), text);
            steps.push(Step { file: file.clone(), old });
            staged::write(&file, &bytes, mode).map_err(|why| {
                let folder = parent(&file).display();
                format!(
                    "{} cannot be changed, because no new file can be written in {folder}: {why}",
                    file.display()
                )
            })?;
        }
        self.write_target_list(steps)
    }

    fn write_target_list(&self, steps: &[Step]) -> Result<(), String> {
        let target_list = self.folder.join(TARGET_LIST);
        let folder = real(&self.folder);
        let entries = steps.iter().map(|Step { file, old }| {
            (
                file.strip_prefix(&folder).unwrap_or(file).to_string_lossy(),
                old.as_deref().map(digest),
            )
        });
        let text = serde_json::to_vec(&entries.collect::<BTreeMap<_, _>>()).expect("texts as keys");
        staged::write(&target_list, &text, Mode::Unchanged)
            .and_then(|()| staged::commit(&target_list))
            .map_err(|why| failed(&target_list, &why))
    }

    /// A file that Twinboard makes becomes private with its first secret. The user's own files keep
    /// their modes.
    fn mode(&self, path: &Path, old: Option<&[u8]>, new: &str) -> Mode {
        // Generated files are in `machines/BOARD/`, or one level below.
        let file = self.folder.join(path);
        let is_generated = file.ancestors().skip(2).take(2).any(|folder| name(folder) == MACHINES);
        let belongs_to_user = old.is_some()
            && self.old.contains_key(path)
            && draft_time(&self.folder).is_none()
            && !is_generated;
        let had_secrets =
            old.is_some_and(|old| may_have_login(name(path), &String::from_utf8_lossy(old)));
        if !belongs_to_user && !had_secrets && may_have_login(name(path), new) {
            Mode::Private
        } else {
            Mode::Unchanged
        }
    }
}

/// Whether a file has a secret, or may have one in a user name or a command, as with an access token.
fn may_have_login(file: &str, text: &str) -> bool {
    let is_settings = file == SCENARIO_FILE || is_conf(file.as_ref());
    let mut keys = text.lines().filter_map(|line| line.trim_start().split([' ', '\t', '=']).next());
    has_secrets(file, text)
        || (is_settings
            && keys.any(|key| ["username", "remote_username", "command"].contains(&key)))
}

/// Gives each file its staged text. After an error, the files so far get their old bytes back.
fn commit_or_undo(steps: &[Step]) -> Result<(), String> {
    for (at, step) in steps.iter().enumerate() {
        if let Err(why) = staged::commit(&step.file) {
            let is_undone = undo(&steps[..=at]);
            let rest = if is_undone { "" } else { "; other files are changed already" };
            return Err(failed(&step.file, &why) + rest);
        }
    }
    Ok(())
}

/// Gives these files their old bytes back. Returns whether all have them.
fn undo(steps: &[Step]) -> bool {
    let failures = steps.iter().filter(|Step { file, old }| match old {
        Some(old) => {
            fs::read(file).ok().as_ref() != Some(old) && staged::overwrite(file, old).is_err()
        }
        None => file.is_file() && fs::remove_file(file).is_err(),
    });
    failures.count() == 0
}

/// Completes a change in this folder that was interrupted. Returns the files that get their new
/// texts now.
///
/// # Errors
/// In words, with the file that cannot be written.
pub fn finish(folder: &Path) -> Result<Vec<PathBuf>, String> {
    let mut finished = Vec::new();
    for ListedTarget { file, is_pending } in read_target_list(folder) {
        if is_pending {
            staged::commit(&file).map_err(|why| failed(&file, &why))?;
            finished.push(file);
        } else {
            staged::discard(&file);
        }
    }
    drop(fs::remove_file(folder.join(TARGET_LIST)));
    Ok(finished)
}

/// Where the text of a file is, also if a change in `folder` was interrupted.
pub(crate) fn current(folder: &Path, file: &Path) -> PathBuf {
    let is_pending =
        read_target_list(folder).iter().any(|entry| entry.is_pending && entry.file == real(file));
    if is_pending { staged::path(&real(file)) } else { file.to_owned() }
}

/// A file of an interrupted change.
struct ListedTarget {
    file: PathBuf,
    /// Whether its staged text is still to replace it.
    is_pending: bool,
}

/// The files in the target list of a folder; none unless a change there was interrupted.
fn read_target_list(folder: &Path) -> Vec<ListedTarget> {
    let target_list = folder.join(TARGET_LIST);
    if !target_list.is_file() {
        return Vec::new();
    }
    let Ok(text) = text_file::read(&target_list) else { return Vec::new() };
    let entry = |file: PathBuf, is_untouched: bool| {
        let is_pending = is_untouched && staged::path(&file).is_file() && !is_read_only(&file);
        ListedTarget { file, is_pending }
    };
    if let Ok(digests) = serde_json::from_str::<BTreeMap<PathBuf, Option<String>>>(&text) {
        let all = digests.into_iter().map(|(path, old)| {
            let file = real(&folder.join(path));
            let now = if file.is_file() { fs::read(&file).ok() } else { None };
            entry(file, now.as_deref().map(digest) == old)
        });
        return all.collect();
    }
    // An older release wrote only a path in each line, so only the times show a later edit.
    let modified = |file: &Path| file.metadata().and_then(|metadata| metadata.modified()).ok();
    let files = text.lines().map(Path::new);
    files.map(|file| entry(file.to_owned(), modified(file) < modified(&target_list))).collect()
}

/// The path with all links followed, also for a file that does not exist yet. A link stays one: the
/// file behind it is changed.
pub fn real(file: &Path) -> PathBuf {
    let file = std::path::absolute(Path::new(".").join(file)).unwrap_or_else(|_| file.to_owned());
    let found = file.ancestors().find_map(|above| {
        let mut real = above.canonicalize().ok()?;
        real.extend(file.strip_prefix(above).ok()?);
        Some(real)
    });
    found.unwrap_or(file)
}

fn digest(bytes: &[u8]) -> String {
    hex::encode(Sha256::digest(bytes))
}

fn failed(file: &Path, why: &io::Error) -> String {
    format!("{} cannot be written: {why}", file.display())
}

#[cfg(test)]
mod tests;
