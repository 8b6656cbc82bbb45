//! Small helpers that take file paths apart and normalize them. Nothing here looks at the disk, so
//! they also work for files in memory and for paths inside a container.

use std::path::{Component, Path, PathBuf};

pub fn is_conf(path: &Path) -> bool {
    path.extension().is_some_and(|end| end == "conf")
}

/// The file name; empty if there is none, or if it is not UTF-8.
pub fn name(path: &Path) -> &str {
    path.file_name().and_then(|name| name.to_str()).unwrap_or_default()
}

pub fn parent(path: &Path) -> &Path {
    path.parent().unwrap_or(Path::new(""))
}

/// The path without `.` and `..`.
pub(crate) fn clean(path: &Path) -> PathBuf {
    let mut clean = PathBuf::new();
    for part in path.components().filter(|part| *part != Component::CurDir) {
        if part != Component::ParentDir || !clean.pop() {
            clean.push(part);
        }
    }
    clean
}

/// Whether a path is relative and has no `..`, so that it stays in its folder.
pub(crate) fn is_inside(path: &str) -> bool {
    Path::new(path)
        .components()
        .all(|part| matches!(part, Component::Normal(_) | Component::CurDir))
}
