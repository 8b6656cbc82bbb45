//! Writes the changes of `twinboard check --fix` as a unified diff, for `patch -p0` and
//! `git apply -p0 --unidiff-zero`. It has no lines of context, because those may have passwords.
//! It is made of bytes, because a config file need not be UTF-8.

use std::path::{Path, PathBuf};

use similar::{Algorithm, DiffTag, capture_diff_slices};
use twinboard_configuration::files::folder::staged::encode;
use twinboard_configuration::files::folder::transaction::{Contents, real};
use twinboard_messaging::text::{is_control, visible, with_slashes};

/// The folder in which the patch applies: the working folder if all files are below it, because
/// both tools refuse other paths. `folders` are those that the user has named.
pub(super) fn base(new: &Contents, folders: &[PathBuf]) -> PathBuf {
    let here = real(Path::new("."));
    let has_all = |folder: &&Path| new.keys().all(|path| real(path).starts_with(folder));
    let above = folders.iter().flat_map(|folder| folder.ancestors());
    [here.as_path()].into_iter().chain(above).find(has_all).unwrap_or(&here).to_owned()
}

/// The patch that gives the files on the disk these texts.
///
/// # Errors
/// When a file cannot be read.
pub(super) fn of(new: &Contents, base: &Path) -> Result<Vec<u8>, String> {
    let mut bytes = Vec::new();
    for (path, text) in new {
        let path = real(path);
        let old = std::fs::read(&path)
            .map_err(|why| format!("{} cannot be read: {why}", path.display()))?;
        let name = quoted(path.strip_prefix(base).unwrap_or(&path));
        bytes.extend(format!("--- {name}\n+++ {name}\n").bytes());
        bytes.extend(hunks(&old, &encode(&old, text)));
    }
    Ok(bytes)
}

/// The differences in one file, each with its `@@` header.
fn hunks(old: &[u8], new: &[u8]) -> Vec<u8> {
    let [old, new] =
        [old, new].map(|text| text.split_inclusive(|byte| *byte == b'\n').collect::<Vec<_>>());
    let place = |lines: std::ops::Range<usize>| match lines.len() {
        0 => format!("{},0", lines.start),
        1 => lines.end.to_string(),
        count => format!("{},{count}", lines.start + 1),
    };
    let mut text = Vec::new();
    for hunk in capture_diff_slices(Algorithm::Patience, &old, &new) {
        if hunk.tag() != DiffTag::Equal {
            text.extend(
                format!("@@ -{} +{} @@\n", place(hunk.old_range()), place(hunk.new_range()))
                    .bytes(),
            );
            text.extend(old[hunk.old_range()].iter().flat_map(|line| diff_line(b'-', line)));
            text.extend(new[hunk.new_range()].iter().flat_map(|line| diff_line(b'+', line)));
        }
    }
    text
}

/// One line of a hunk. It keeps its bytes, except for control characters that a terminal obeys.
fn diff_line(sign: u8, whole: &[u8]) -> Vec<u8> {
    let text = whole.strip_suffix(b"\r\n").or(whole.strip_suffix(b"\n")).unwrap_or(whole);
    let mut line = vec![sign];
    for chunk in text.utf8_chunks() {
        line.extend(chunk.valid().split('\t').map(visible).collect::<Vec<_>>().join("\t").bytes());
        line.extend(
            chunk
                .invalid()
                .iter()
                .map(|byte| if is_control(char::from(*byte)) { b'?' } else { *byte }),
        );
    }
    let end = &whole[text.len()..];
    line.extend(if end.is_empty() { b"\n\\ No newline at end of file\n" } else { end });
    line
}

/// A file name as git writes it: as a C string literal if it has a space or needs escapes.
fn quoted(path: &Path) -> String {
    let name = with_slashes(path);
    let needs_escape = |letter: char| is_control(letter) || matches!(letter, '"' | '\\');
    if !name.contains(|letter| needs_escape(letter) || letter == ' ') {
        return name;
    }
    let escaped = name.chars().map(|letter| match letter.to_string() {
        odd if needs_escape(letter) => odd.bytes().map(|byte| format!("\\{byte:03o}")).collect(),
        plain => plain,
    });
    format!("\"{}\"", escaped.collect::<String>())
}
