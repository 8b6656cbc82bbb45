//! Saves the files of a scenario as they are, with their comments: to a new folder, as a draft that
//! survives a crash, or one file at a time.
//!
//! [`merge`] carries the lines that were edited in the lab's copy of a config file over to the
//! original.

use std::collections::BTreeMap;
use std::ops::Range;
use std::path::Path;

use similar::{Algorithm, DiffTag, capture_diff_slices};
use twinboard_messaging::os::private;

use crate::conf::paths::{is_conf, is_inside, name, parent};
use crate::conf::scenario::lesson::LESSON_FILE;
use crate::files::edit::line_end;
use crate::files::folder::home::{HOME_FILE, Home};
use crate::files::folder::transaction::{Contents, Transaction};
use crate::files::folder::{Folder, draft_time};

/// Turns the names of files into relative paths. Names that lead out of the folder are dropped,
/// because they may come from a stranger's link.
pub fn contents(files: BTreeMap<String, String>) -> Contents {
    files
        .into_iter()
        .filter(|(name, _)| is_inside(name))
        .map(|(name, text)| (name.trim_start_matches("./").into(), text))
        .collect()
}

impl Folder {
    /// The folder's files, with `machines.json` if anything is known about the real machines.
    pub fn own_files(&self) -> BTreeMap<String, String> {
        let mut files = self.files.clone();
        if *self.home != Home::default()
            && let Ok(text) = serde_json::to_string(&self.home)
        {
            files.insert(HOME_FILE.to_owned(), text);
        }
        files
    }

    /// [`Folder::own_files`] and the files that they name: all that is needed to run elsewhere.
    pub fn all_files(&self) -> BTreeMap<String, String> {
        let confs = self.files.iter().filter(|(name, _)| is_conf(name.as_ref()));
        confs.flat_map(|(_, text)| self.files_named_in(text)).chain(self.own_files()).collect()
    }

    /// Whether these are files that the user has not saved yet.
    pub fn is_draft(&self) -> bool {
        self.path().is_some_and(|path| draft_time(path).is_some())
    }

    /// The folder into which edits are saved. A draft has none, and a lesson must stay as it is for
    /// the next learner.
    pub fn own_place(&self) -> Option<&Path> {
        if self.is_draft() || self.files.contains_key(LESSON_FILE) { None } else { self.path() }
    }

    /// Writes all files to a new or empty folder.
    ///
    /// # Errors
    /// When there is something at `path` already, or when a file cannot be written.
    pub fn save_as(&self, path: &Path) -> Result<(), String> {
        let is_empty = || std::fs::read_dir(path).is_ok_and(|mut files| files.next().is_none());
        if path.exists() && !is_empty() {
            return Err(format!("{} exists already: choose another name", path.display()));
        }
        let write = |folder: &Path| {
            Transaction {
                folder: folder.to_owned(),
                old: Contents::new(),
                new: contents(self.all_files()),
            }
            .write()
        };
        if path.exists() {
            return write(path);
        }
        // The folder appears with all its files, or not at all.
        let new = path.with_file_name(format!(".{}.twinboard-new", name(path)));
        let failed = |why| format!("the folder {} cannot be made: {why}", path.display());
        forget(&new);
        std::fs::create_dir(&new).map_err(failed)?;
        let written = write(&new).map_err(|why| why.replace(name(&new), name(path)));
        written
            .and_then(|()| std::fs::rename(&new, path).map_err(failed))
            .inspect_err(|_| forget(&new))
    }

    /// Keeps the files in a private folder of the program's own, so that they are there again after a
    /// crash. What was there is replaced.
    ///
    /// # Errors
    /// When a file cannot be written.
    pub fn keep(&self, path: &Path) -> Result<(), String> {
        let old = Self::read(path).map_or_default(|old| contents(old.all_files()));
        let is_new = !path.exists();
        private::create_folder(path)
            .map_err(|why| format!("the folder {} cannot be made: {why}", path.display()))?;
        let written =
            Transaction { folder: path.to_owned(), old, new: contents(self.all_files()) }.write();
        if written.is_err() && is_new {
            forget(path);
        }
        written
    }
}

/// Removes what [`Folder::keep`] has written.
pub fn forget(path: &Path) {
    if !path.exists() {
        return;
    }
    // Under another name, what a kill leaves of the folder is not taken for a draft.
    let hidden = path.with_file_name(format!(".{}.removed", name(path)));
    let path = if std::fs::rename(path, &hidden).is_ok() { &hidden } else { path };
    if let Err(error) = std::fs::remove_dir_all(path) {
        tracing::warn!(%error, "{} cannot be removed", path.display());
    }
}

/// For each line of a copy, the index of the line in the original that corresponds to it.
fn places(original: &[&str], copy: &[&str]) -> Vec<Option<usize>> {
    let mut places = vec![None; copy.len()];
    for hunk in capture_diff_slices(Algorithm::Patience, copy, original) {
        let mut in_copy: Vec<_> = hunk.old_range().collect();
        let mut in_original: Vec<_> = hunk.new_range().collect();
        // A changed line may have gained or lost a comment.
        if in_copy.len() != in_original.len() {
            in_copy.retain(|at| !copy[*at].starts_with('#'));
            in_original.retain(|at| !original[*at].starts_with('#'));
        }
        if in_copy.len() == in_original.len() {
            for (place, at) in in_copy.into_iter().zip(in_original) {
                places[place] = Some(at);
            }
        }
    }
    places
}

/// The number that a line of a copy has in the original. For a line that only the copy has, it is
/// that of the line before.
pub fn line_in_original(original: &str, copy: &str, line: usize) -> usize {
    let [original, copy] =
        [original, copy].map(|text| text.lines().map(str::trim_end).collect::<Vec<_>>());
    places(&original, &copy).into_iter().take(line).flatten().last().map_or(1, |index| index + 1)
}

/// Changes the lines of a file that were changed in its copy. The copy has other ports and
/// addresses.
///
/// # Errors
/// When a changed line has none in the original that belongs to it.
pub fn merge(original: &str, copy: &str, edited: &str) -> Result<String, String> {
    let end = line_end(original);
    let [old, base, new] =
        [original, copy, edited].map(|text| text.lines().map(str::trim_end).collect::<Vec<_>>());
    let places = places(&old, &base);
    let mut merged: Vec<_> = original.split_inclusive('\n').map(str::to_owned).collect();
    // From the bottom up, so that the indexes of the remaining changes stay valid.
    for hunk in capture_diff_slices(Algorithm::Patience, &base, &new).into_iter().rev() {
        if hunk.tag() == DiffTag::Equal {
            continue;
        }
        let changed = hunk.old_range();
        let Some(place) = range_in_original(&places, &changed) else {
            let line = new.get(hunk.new_range().start).or(base.get(changed.start));
            return Err(format!(
                "`{}` cannot be written back to the original file: make this change in that file",
                line.map_or("", |line| line)
            ));
        };
        if let Some(before) = merged[..place.start].last_mut()
            && !before.ends_with('\n')
        {
            before.push_str(end);
        }
        merged.splice(place, new[hunk.new_range()].iter().map(|line| format!("{line}{end}")));
    }
    Ok(merged.concat())
}

/// The lines of the original that correspond to the `changed` lines of the copy; none unless they
/// match one to one. An empty range is the point at which lines are inserted.
fn range_in_original(places: &[Option<usize>], changed: &Range<usize>) -> Option<Range<usize>> {
    if changed.is_empty() {
        let at = if changed.start == 0 { 0 } else { places[changed.start - 1]? + 1 };
        return Some(at..at);
    }
    let first = places[changed.start]?;
    let last = places[changed.end - 1]?;
    if last - first + 1 == changed.len() { Some(first..last + 1) } else { None }
}

/// Replaces the text of a file, unless the file has changed since `old` was read. Without an old
/// text, the file is new.
///
/// # Errors
/// When the file has another text than `old`, or cannot be read or written.
pub fn replace_text(file: &Path, old: &str, new: &str) -> Result<(), String> {
    let file_with = |text: &str| Contents::from([(name(file).into(), text.to_owned())]);
    let change =
        Transaction { folder: parent(file).to_owned(), old: file_with(old), new: file_with(new) };
    if !change.conflicts().is_empty() {
        return Err(format!("{} was changed by another program", file.display()));
    }
    change.write()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_changed_line_is_found_with_more_or_fewer_comments() {
        let short = "persistence true\nlistener 1884 127.0.0.1\n";
        let long = "persistence true\n# Open.\nlistener 1883\n";
        assert_eq!(line_in_original(short, long, 3), 2);
        assert_eq!(line_in_original(long, short, 2), 3);
    }

    #[test]
    fn a_copy_has_all_files_and_keeps_comments() {
        let temp_folder = tempfile::tempdir().expect("a folder");
        let path = temp_folder.path().join("copy");
        let mut folder = Folder::builtin("dual-board").expect("a built-in scenario");
        folder.save_as(&path).expect("a new folder");
        let copy = Folder::read(&path).expect("a scenario");
        assert_eq!(copy.files, folder.files);
        let error = folder.save_as(&path).expect_err("it exists");
        assert!(error.contains("exists already"), "{error}");

        let text = folder.files.get_mut("board2.conf").expect("a file");
        let old = text.clone();
        *text = text.replace("sensors/card1 in 2", "sensors/card1 in 1");
        let file = path.join("board2.conf");
        replace_text(&file, &old, text).expect("the file has the old text");
        let saved = std::fs::read_to_string(&file).expect("a file");
        let changed: Vec<_> = old.lines().zip(saved.lines()).filter(|(a, b)| a != b).collect();
        assert_eq!(changed, [("topic sensors/card1 in 2", "topic sensors/card1 in 1")]);
        let error = replace_text(&file, &old, "").expect_err("it has another text now");
        assert!(error.contains("was changed by another program"), "{error}");
        replace_text(&path.join("machines/new/mosquitto.conf"), "", "new").expect("a new file");
        std::fs::write(&file, b"# K\xfcche\nport 1\n").expect("a file");
        replace_text(&file, "# Küche\nport 1\n", "# Küche\nport 2\n").expect("its text");
        assert_eq!(std::fs::read(&file).expect("a file"), b"# K\xfcche\nport 2\n");

        let kept = temp_folder.path().join("kept");
        for _ in 0..2 {
            folder.keep(&kept).expect("a folder of the program");
            assert_eq!(Folder::read(&kept).expect("a scenario").files, folder.files);
        }
    }

    /// A folder with only conf files runs as copies.
    #[test]
    fn only_changed_lines_go_back_to_the_original() {
        let original = "# Mine\r\nlistener 8883 0.0.0.0\r\ncafile /etc/ca.crt\r\nallow_anonymous true\r\n\r\nconnection up\r\naddress hub.example.org\r\n# All of it.\r\ntopic a/# out 1\r\ntopic b in";
        let copy = "# Mine\nlistener 1884 127.0.0.1\n\nallow_anonymous true\n\nconnection up\naddress 127.0.0.1:1883\n# All of it.\ntopic a/# out 1\ntopic b in\nlike_mosquitto true\n";
        let check = |old: &str, new: &str, expected: &str| {
            let merged = merge(original, copy, &copy.replace(old, new)).expect("a place");
            assert_eq!(merged, expected, "{old} -> {new}");
        };
        check("", "", original);
        check("out 1", "out 2", &original.replace("out 1", "out 2"));
        check("topic a/# out 1\n", "", &original.replace("topic a/# out 1\r\n", ""));
        check(
            "# All of it.\n",
            "# All of it.\ntopic c in 2\n",
            &original.replace("All of it.\r\n", "All of it.\r\ntopic c in 2\r\n"),
        );
        check("topic b in\n", "topic b in\ntopic c in\n", &format!("{original}\r\ntopic c in\r\n"));
        assert!(merge(original, copy, &copy.replace("like_mosquitto true", "x")).is_err());
    }
}
