//! Remembers between starts what the dialog for opening a scenario offers: the recently opened
//! folders and the finished lessons.
//!
//! All of that is kept below `root`, the user's data folder. The lists are text files with one
//! entry per line. They are only a convenience, so errors never stop the program.

use std::fs;
use std::path::Path;

use twinboard_configuration::files::folder::draft_time;

const FOLDERS_FILE: &str = "recent-folders";
const MAX_FOLDERS: usize = 5;

/// The folders and config files that still exist, the last opened one first.
pub(crate) fn folders(root: &Path) -> Vec<String> {
    // Nothing was opened yet, or the list cannot be read: then there are no proposals.
    let text = fs::read_to_string(root.join(FOLDERS_FILE)).unwrap_or_default();
    let folders = text
        .lines()
        .filter(|folder| draft_time(folder.as_ref()).is_none() && Path::new(folder).exists());
    folders.map(str::to_owned).collect()
}

/// Puts a folder at the beginning of the list.
pub(crate) fn add(root: &Path, folder: &Path) {
    let folder = std::path::absolute(folder).as_deref().unwrap_or(folder).display().to_string();
    let old = folders(root).into_iter().filter(|other| *other != folder);
    let new: Vec<_> = std::iter::once(folder.clone())
        .chain(old)
        .filter(|path| draft_time(path.as_ref()).is_none())
        .take(MAX_FOLDERS)
        .collect();
    if let Err(error) = fs::create_dir_all(root)
        .and_then(|()| fs::write(root.join(FOLDERS_FILE), new.join("\n") + "\n"))
    {
        tracing::warn!(%error, folder, "the folder is not remembered");
    }
}

const LESSONS_FILE: &str = "lessons-done";

pub(crate) fn lessons(root: &Path) -> Vec<String> {
    let text = fs::read_to_string(root.join(LESSONS_FILE)).unwrap_or_default();
    text.lines().map(str::to_owned).collect()
}

pub(crate) fn finish_lesson(root: &Path, name: &str) {
    let mut done = lessons(root);
    done.retain(|other| other != name);
    done.push(name.to_owned());
    let written = fs::create_dir_all(root)
        .and_then(|()| fs::write(root.join(LESSONS_FILE), done.join("\n") + "\n"));
    if let Err(error) = written {
        tracing::warn!(%error, name, "the progress is not remembered");
    }
}

/// Forgets all finished lessons, for the next learner.
pub(crate) fn forget_lessons(root: &Path) {
    if let Err(error) = fs::remove_file(root.join(LESSONS_FILE)) {
        tracing::debug!(%error, "no lesson was finished");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_last_opened_folder_comes_first() {
        let root = tempfile::tempdir().expect("a folder");
        assert_eq!(folders(root.path()), [""; 0]);
        let folders: Vec<_> = (0..7).map(|number| root.path().join(number.to_string())).collect();
        for folder in folders.iter().chain([&folders[5]]) {
            fs::create_dir_all(folder).expect("a folder");
            add(root.path(), folder);
        }
        fs::remove_dir(&folders[4]).expect("an empty folder");
        let expected = [5, 6, 3, 2].map(|index| folders[index].display().to_string());
        assert_eq!(super::folders(root.path()), expected);
    }
}
