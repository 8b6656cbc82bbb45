//! Replaces the text of one file in two steps, so that a full disk cannot leave half a file.
//!
//! First the new text is *staged*: that of `a.conf` is written to `.a.conf.twinboard-new`. Then it
//! is *committed*, and takes the place of the file. The file keeps its owner, its mode, its ACL and
//! its line ends. `transaction.rs` uses these steps to change several files as one.

use std::fs::{self, File};
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};

use similar::{Algorithm, DiffTag, capture_diff_slices};
use twinboard_messaging::os::private;

use crate::conf::paths::{name, parent};
use crate::conf::text_file;

const SUFFIX: &str = ".twinboard-new";

/// The mode that a file gets.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Mode {
    /// The file keeps its mode. A new file gets the usual one.
    Unchanged,
    /// Only its owner can read it.
    Private,
}

/// Where the new text of a file waits.
pub(super) fn path(file: &Path) -> PathBuf {
    file.with_file_name(format!(".{}{SUFFIX}", name(file)))
}

/// The name of the file that a staged file is going to replace. Any other name is returned as it
/// is.
pub(super) fn final_name(name: &str) -> &str {
    name.strip_suffix(SUFFIX).and_then(|name| name.strip_prefix('.')).unwrap_or(name)
}

/// Writes the new bytes beside a file.
pub(super) fn write(file: &Path, bytes: &[u8], mode: Mode) -> io::Result<()> {
    fs::create_dir_all(parent(file))?;
    // A killed process may have left a staged text.
    discard(file);
    let mut options = File::options();
    options.write(true).create_new(true);
    // Nobody else may open it before it has the rights of the old file.
    let mut new = if mode == Mode::Private || file.exists() {
        private::open(&mut options, &path(file))?
    } else {
        options.open(path(file))?
    };
    if let Err(error) = rights::copy(file, &new, mode) {
        tracing::debug!(%error, "the file is new, or is going to be overwritten in place");
    }
    new.write_all(bytes)?;
    twinboard_messaging::os::fsync::sync_all(&new)
}

/// Gives a file its staged text. A rename does that in one step, but it cannot keep all that
/// belongs to some files: then the file is overwritten in place. So is a file that is mounted into
/// a container, which refuses the rename.
pub(super) fn commit(file: &Path) -> io::Result<()> {
    let staged = path(file);
    if !file.exists() {
        return fs::rename(staged, file);
    }
    if rights::survive_rename(file, &staged) && fs::rename(&staged, file).is_ok() {
        return Ok(());
    }
    overwrite(file, &fs::read(&staged)?)?;
    fs::remove_file(staged)
}

/// Replaces the bytes of a file, which is never empty in between.
pub(super) fn overwrite(file: &Path, bytes: &[u8]) -> io::Result<()> {
    let mut open = File::options().write(true).open(file)?;
    open.write_all(bytes)?;
    open.set_len(bytes.len() as u64)?;
    twinboard_messaging::os::fsync::sync_all(&open)
}

/// Removes the staged text of a file, if there is one.
pub(super) fn discard(file: &Path) {
    drop(fs::remove_file(path(file)));
}

/// The bytes of a file that has the bytes `raw` now, and is to have the text `new`. Lines that stay
/// keep their bytes. The others get the line end of the file's first line, and their comments stay
/// in Latin-1 if the file has such comments.
pub fn encode(raw: &[u8], new: &str) -> Vec<u8> {
    let Some(old) = text_file::read_from(raw).ok().filter(|old| old.contains('\n')) else {
        return new.into();
    };
    let is_latin_1 = old.as_bytes() != raw;
    let raw: Vec<_> = raw.split_inclusive(|byte| *byte == b'\n').collect();
    let end = if raw[0].ends_with(b"\r\n") { "\r\n" } else { "\n" };
    let [old, new] = [&old, new].map(|text| text.split_inclusive('\n').collect::<Vec<_>>());
    let changed = |line: &&str| encode_line(line, end, is_latin_1);
    let hunks = capture_diff_slices(Algorithm::Patience, &old, &new).into_iter();
    let parts = hunks.flat_map(|hunk| match hunk.tag() {
        DiffTag::Equal => raw[hunk.old_range()].concat(),
        _ => new[hunk.new_range()].iter().flat_map(changed).collect(),
    });
    parts.collect()
}

/// The bytes of a changed line. Its comment is in Latin-1 if the file is and all its letters fit.
fn encode_line(line: &str, line_end: &str, is_latin_1: bool) -> Vec<u8> {
    let (text, end) = match line.strip_suffix('\n') {
        Some(text) => (text.strip_suffix('\r').unwrap_or(text), line_end),
        None => (line, ""),
    };
    let (start, comment) = text.split_at(text.find('#').unwrap_or(text.len()));
    if is_latin_1
        && let Ok(comment) = comment.chars().map(u8::try_from).collect::<Result<Vec<_>, _>>()
    {
        return [start.as_bytes(), &comment, end.as_bytes()].concat();
    }
    [text.as_bytes(), end.as_bytes()].concat()
}

#[cfg(target_os = "linux")]
mod rights {
    use std::collections::BTreeMap;
    use std::fs::File;
    use std::io;
    use std::os::unix::fs::{MetadataExt as _, fchown};
    use std::path::Path;

    use rustix::fs::{XattrFlags, fremovexattr, fsetxattr, getxattr, listxattr};

    use super::Mode;

    const ACL: &[u8] = b"system.posix_acl_access";
    /// The kernel's limit for a value, and for the list of names.
    const MAX_BYTES: usize = 65_536;

    /// Gives a new file the owner, the mode and the extended attributes of an old one. The ACL is
    /// one of these attributes.
    pub(super) fn copy(old: &Path, new: &File, mode: Mode) -> io::Result<()> {
        let before = old.metadata()?;
        fchown(new, Some(before.uid()), Some(before.gid()))?;
        // It may have inherited an ACL from its folder.
        let _has_none = fremovexattr(new, ACL);
        for (name, value) in attributes(old) {
            fsetxattr(new, name, &value, XattrFlags::empty())?;
        }
        let permissions = match mode {
            Mode::Unchanged => before.permissions(),
            Mode::Private => std::os::unix::fs::PermissionsExt::from_mode(0o600),
        };
        new.set_permissions(permissions)
    }

    /// Whether the new file has all that [`copy`] copies, and the old one has no hard link.
    pub(super) fn survive_rename(old: &Path, new: &Path) -> bool {
        let facts = |file: &Path| {
            let metadata = file.metadata().ok()?;
            Some((metadata.uid(), metadata.gid(), metadata.nlink(), attributes(file)))
        };
        facts(old) == facts(new)
    }

    fn attributes(file: &Path) -> BTreeMap<Vec<u8>, Vec<u8>> {
        let mut names = vec![0; MAX_BYTES];
        let mut value = vec![0; MAX_BYTES];
        let length = listxattr(file, &mut names[..]).unwrap_or(0);
        let all = names[..length].split(|byte| *byte == 0).filter_map(|name| {
            let length = getxattr(file, name, &mut value[..]).ok()?;
            Some((name.to_vec(), value[..length].to_vec()))
        });
        all.collect()
    }
}

/// The ACLs of other systems cannot be copied here, so each existing file is overwritten in place.
#[cfg(not(target_os = "linux"))]
mod rights {
    use std::fs::File;
    use std::io;
    use std::path::Path;

    use super::Mode;

    pub(super) fn copy(old: &Path, new: &File, mode: Mode) -> io::Result<()> {
        match mode {
            Mode::Unchanged => Ok(()),
            Mode::Private => std::fs::set_permissions(old, new.metadata()?.permissions()),
        }
    }

    pub(super) fn survive_rename(_: &Path, _: &Path) -> bool {
        false
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_changed_line_gets_the_line_end_and_the_encoding_of_its_file() {
        let check = |raw: &[u8], new: &str, expected: &[u8]| {
            assert_eq!(encode(raw, new), expected, "{new:?}");
        };
        check(b"a\r\nb\r\n", "a\r\nc\nb\r\n", b"a\r\nc\r\nb\r\n");
        check(b"a\r\nb", "a\nb\nc", b"a\r\nb\r\nc");
        check(b"a\nb\r\n", "c\r\na\nb\r\n", b"c\na\nb\r\n");
        check(
            b"# \xe4\na 0 # \xfc\n",
            "# ä\na 1 # ü\n# €\n",
            b"# \xe4\na 1 # \xfc\n# \xe2\x82\xac\n",
        );
        check(b"", "a\r\n# ä\n", "a\r\n# ä\n".as_bytes());
    }

    #[cfg(target_os = "linux")]
    #[test]
    fn a_file_keeps_its_owner_its_mode_its_acl_and_its_second_name() {
        use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _, chown};

        use rustix::fs::{XattrFlags, getxattr, setxattr};

        // In the kernel's format: the owner may write, and the user 1883 may read.
        let entries = [
            (1, 6, u32::MAX),
            (2, 4, 1883),
            (4, 0, u32::MAX),
            (16, 4, u32::MAX),
            (32, 0, u32::MAX),
        ];
        let entries = entries.map(|(tag, rights, id): (u16, u16, u32)| {
            [&tag.to_le_bytes()[..], &rights.to_le_bytes(), &id.to_le_bytes()].concat()
        });
        let acl = [2_u32.to_le_bytes().to_vec(), entries.concat()].concat();
        let root = tempfile::tempdir().expect("a folder");
        let files = ["plain", "acl", "linked"].map(|name| root.path().join(name));
        for file in &files {
            fs::write(file, "the old text").expect("a file");
            fs::set_permissions(file, fs::Permissions::from_mode(0o640)).expect("a mode");
            // Only root can give a file away.
            drop(chown(file, Some(1883), Some(1884)));
        }
        fs::hard_link(&files[2], root.path().join("second")).expect("a link");
        // On a file system without ACLs, the rest is still tested.
        for (path, kind) in [(&*files[1], "access"), (root.path(), "default")] {
            let _unsupported =
                setxattr(path, format!("system.posix_acl_{kind}"), &acl, XattrFlags::empty());
        }
        let rights = |file: &Path| {
            let metadata = file.metadata().expect("a file");
            let mut acl = [0; 64];
            let has_acl = getxattr(file, "system.posix_acl_access", &mut acl[..]).is_ok();
            (metadata.uid(), metadata.gid(), metadata.mode(), metadata.nlink(), has_acl, acl)
        };
        for file in &files {
            let before = rights(file);
            write(file, b"new", Mode::Unchanged)
                .and_then(|()| commit(file))
                .expect("it is written");
            assert_eq!(rights(file), before, "{}", file.display());
            assert_eq!(fs::read(file).expect("a file"), b"new");
            assert!(!path(file).exists());
        }
    }
}
