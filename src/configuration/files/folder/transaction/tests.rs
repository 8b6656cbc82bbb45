//! Tests that saving several files leaves all of them old or all of them new, also after an error
//! or a kill, and that it respects later edits, read-only files and links.
//!
//! After a kill, `Folder::read` already sees the staged texts, and `finish` puts them in place.

use std::time::{Duration, SystemTime};

use tempfile::TempDir;

use super::*;
use crate::files::folder::Folder;

const OLD: [(&str, &str); 3] = [("a.conf", "a"), ("b.conf", "b"), ("scenario.toml", "s")];
const NEW: [(&str, &str); 4] =
    [("a.conf", "A"), ("b.conf", "B"), ("scenario.toml", "S"), ("z.conf", "Z")];

fn texts<K: From<&'static str> + Ord>(files: &[(&'static str, &str)]) -> BTreeMap<K, String> {
    files.iter().map(|(name, text)| ((*name).into(), (*text).to_owned())).collect()
}

/// A folder with the old files, and the change to the new ones.
fn prepared() -> (TempDir, Transaction) {
    let root = tempfile::tempdir().expect("a folder");
    for (name, text) in OLD {
        fs::write(root.path().join(name), text).expect("a file");
    }
    let change = Transaction { folder: root.path().to_owned(), old: texts(&OLD), new: texts(&NEW) };
    (root, change)
}

/// All files of a folder, also the hidden ones.
fn on_disk(root: &TempDir) -> BTreeMap<String, String> {
    let paths = fs::read_dir(root).expect("a folder").map(|entry| entry.expect("a file").path());
    paths
        .filter_map(|path| Some((name(&path).to_owned(), fs::read_to_string(&path).ok()?)))
        .collect()
}

/// Leaves what a kill leaves after this many files were replaced.
fn kill_after(change: &Transaction, count: usize) {
    let mut steps = Vec::new();
    change.stage(&mut steps).expect("it is staged");
    steps[..count].iter().try_for_each(|step| staged::commit(&step.file)).expect("it is replaced");
}

#[test]
fn after_an_error_all_files_are_old_and_nothing_else_is_left() {
    // A folder in the place of a file stops the work: before the target list is there, and after three
    // files were replaced.
    for obstacle in [".z.conf.twinboard-new", "z.conf"] {
        let (root, change) = prepared();
        fs::create_dir(root.path().join(obstacle)).expect("a folder");
        change.write().expect_err("it is stopped");
        assert_eq!(on_disk(&root), texts(&OLD), "{obstacle}");
        fs::remove_dir(root.path().join(obstacle)).expect("an empty folder");
        change.write().expect("the next time it works");
        assert_eq!(on_disk(&root), texts(&NEW));
    }
}

#[test]
fn after_a_kill_all_files_are_new() {
    for count in 0..=NEW.len() {
        let (root, change) = prepared();
        kill_after(&change, count);
        assert_eq!(Folder::read(root.path()).expect("a scenario").files, texts(&NEW));
        assert_eq!(finish(root.path()).expect("it is finished").len(), NEW.len() - count);
        assert_eq!(on_disk(&root), texts(&NEW));
    }
}

#[test]
fn what_a_kill_leaves_behind_replaces_no_later_edit() {
    let edits = [("b.conf", "mine"), ("z.conf", "mine")];
    let expected: BTreeMap<String, _> = texts(&[&NEW[..], &edits].concat());
    // The target list of an older release lists only paths. Then an edit is recognized by its time.
    for is_old_list in [false, true] {
        let (root, change) = prepared();
        kill_after(&change, 1);
        let path = |name: &str| real(&root.path().join(name));
        if is_old_list {
            let lines = NEW.map(|(name, _)| format!("{}\n", path(name).display()));
            fs::write(path(TARGET_LIST), lines.concat()).expect("a target list");
        }
        for (name, text) in edits {
            fs::write(path(name), text).expect("an edit");
        }
        // With today's target list, an edit must survive even if its file has an old time.
        let earlier = SystemTime::UNIX_EPOCH;
        let later = SystemTime::now() + Duration::from_mins(1);
        let edited_at = if is_old_list { later } else { earlier };
        for (name, time) in
            [("scenario.toml", earlier), ("b.conf", edited_at), ("z.conf", edited_at)]
        {
            let file = fs::File::options().write(true).open(path(name));
            file.and_then(|file| file.set_modified(time)).expect("a time");
        }
        assert_eq!(Folder::read(root.path()).expect("a scenario").files, expected);
        finish(root.path()).expect("it is finished");
        assert_eq!(on_disk(&root), expected);
    }
}

#[cfg(unix)]
#[test]
fn a_file_that_is_read_only_or_behind_a_link_out_of_the_folder_is_left_alone() {
    use std::os::unix::fs::{PermissionsExt as _, symlink};

    let (root, change) = prepared();
    let (outside, _) = prepared();
    let path = |name: &str| root.path().join(name);
    fs::set_permissions(path("b.conf"), fs::Permissions::from_mode(0o444)).expect("a mode");
    assert!(change.check().is_err() && change.write().is_err());
    assert_eq!(on_disk(&root), texts(&OLD));

    symlink(outside.path(), path("conf.d")).expect("a link");
    symlink(outside.path().join("a.conf"), path("far.conf")).expect("a link");
    symlink("a.conf", path("near.conf")).expect("a link");
    for (name, expected) in [
        ("b.conf", Some(Protection::ReadOnly)),
        ("conf.d/a.conf", Some(Protection::Outside)),
        ("conf.d/new/new.conf", Some(Protection::Outside)),
        ("far.conf", Some(Protection::Outside)),
        ("../other.conf", Some(Protection::Outside)),
        ("near.conf", None),
        ("new/new.conf", None),
    ] {
        assert_eq!(Protection::of(root.path(), &path(name)), expected, "{name}");
    }
}

#[cfg(unix)]
#[test]
fn a_first_secret_makes_only_twinboards_own_files_private() {
    use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _};

    let root = tempfile::tempdir().expect("a folder");
    // The first file is the user's. Twinboard generates those in `machines/`.
    let files = ["a.conf", "machines/a/mosquitto.conf"];
    let all = |text| texts(&files.map(|name| (name, text)));
    let write = |old, new| Transaction { folder: root.path().to_owned(), old, new }.write();
    write(Contents::new(), all("")).expect("new files");
    let paths = files.map(|name| root.path().join(name));
    for path in &paths {
        fs::set_permissions(path, fs::Permissions::from_mode(0o644)).expect("a mode");
    }
    write(all(""), all("remote_password p")).expect("changed files");
    assert_eq!(paths.map(|path| path.metadata().expect("a file").mode() & 0o777), [0o644, 0o600]);
}

#[test]
#[cfg(unix)]
fn a_new_file_with_a_user_name_or_a_command_is_private() {
    use std::os::unix::fs::MetadataExt as _;

    for (name, text) in [
        ("cloud.conf", "connection cloud\nremote_username A1b2C3\n"),
        ("scenario.toml", "[[board.program]]\nusername=\"A1b2C3\"\n"),
        ("scenario.toml", "[[board.program]]\ncommand = [\"lamp\", \"--token\", \"A1b2C3\"]\n"),
    ] {
        let root = tempfile::tempdir().expect("a folder");
        let new = [(name.into(), text.to_owned())].into();
        Transaction { folder: root.path().to_owned(), old: Contents::new(), new }
            .write()
            .expect("it is written");
        let mode = root.path().join(name).metadata().expect("a file").mode();
        assert_eq!(mode & 0o777, 0o600, "{text}");
    }
}
