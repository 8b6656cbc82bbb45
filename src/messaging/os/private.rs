//! Creates files and folders that only their owner can read: those with messages or logins.
//!
//! A file that exists already and is open to everybody is closed, too. One that only its group
//! shares keeps its mode, which an administrator has chosen. On Windows, files and folders inherit
//! the permissions of their parent.

use std::fs::{DirBuilder, File, OpenOptions};
use std::io::{self, Write};
use std::path::Path;

/// Opens a file with these options, and makes it private.
///
/// # Errors
/// As [`OpenOptions::open`].
pub fn open(options: &mut OpenOptions, path: &Path) -> io::Result<File> {
    #[cfg(unix)]
    std::os::unix::fs::OpenOptionsExt::mode(options, 0o600);
    let file = options.open(path)?;
    restrict(path);
    Ok(file)
}

/// Creates a private file, or empties one.
///
/// # Errors
/// As [`File::create`].
pub fn create(path: &Path) -> io::Result<File> {
    open(File::options().write(true).create(true).truncate(true), path)
}

/// Writes a private file.
///
/// # Errors
/// As [`std::fs::write`].
pub fn write(path: &Path, bytes: impl AsRef<[u8]>) -> io::Result<()> {
    create(path)?.write_all(bytes.as_ref())
}

/// Creates a private folder, and the missing folders above it. One that exists keeps its mode,
/// because it may have other things.
///
/// # Errors
/// As [`std::fs::create_dir_all`].
pub fn create_folder(path: &Path) -> io::Result<()> {
    let mut builder = DirBuilder::new();
    #[cfg(unix)]
    std::os::unix::fs::DirBuilderExt::mode(&mut builder, 0o700);
    builder.recursive(true).create(path)
}

/// Makes a file or a folder private, if it exists. It is not opened, so its locks stay.
///
/// A failure is only a warning: the file may belong to another user, or its file system may have no
/// modes.
pub fn restrict(path: &Path) {
    if let Err(error) = remove_rights_of_others(path)
        && error.kind() != io::ErrorKind::NotFound
    {
        tracing::warn!("other users may be able to read {}: {error}", path.display());
    }
}

#[cfg(unix)]
fn remove_rights_of_others(path: &Path) -> io::Result<()> {
    use std::os::unix::fs::PermissionsExt as _;

    let metadata = path.metadata()?;
    let mode = metadata.permissions().mode();
    // A device or a pipe, such as `/dev/null`, stores nothing, and is not ours.
    let stores_data = metadata.is_file() || metadata.is_dir();
    let is_open_to_all = mode & 0o007 != 0;
    if stores_data && is_open_to_all {
        std::fs::set_permissions(path, std::fs::Permissions::from_mode(mode & !0o077))?;
    }
    Ok(())
}

#[cfg(not(unix))]
#[expect(clippy::unnecessary_wraps, reason = "it can fail on Unix")]
fn remove_rights_of_others(_: &Path) -> io::Result<()> {
    Ok(())
}

#[cfg(test)]
#[cfg(unix)]
mod tests {
    use std::fs::{self, Permissions};
    use std::os::unix::fs::PermissionsExt as _;
    use std::os::unix::net::UnixListener;

    use super::*;

    fn mode(path: &Path) -> u32 {
        path.metadata().expect("it exists").permissions().mode() & 0o777
    }

    #[test]
    fn new_files_and_folders_are_private() {
        let root = tempfile::tempdir().expect("a folder");
        let [outer, inner, file] = ["a", "a/b", "a/b/c"].map(|name| root.path().join(name));
        create_folder(&inner).expect("a folder");
        write(&file, "text").expect("a file");
        assert_eq!([mode(&outer), mode(&inner), mode(&file)], [0o700, 0o700, 0o600]);
    }

    #[test]
    fn an_old_file_is_closed_unless_only_its_group_shares_it() {
        let root = tempfile::tempdir().expect("a folder");
        let file = root.path().join("file");
        for (before, after) in [(0o644, 0o600), (0o666, 0o600), (0o640, 0o640)] {
            fs::write(&file, "old").expect("a file");
            fs::set_permissions(&file, Permissions::from_mode(before)).expect("a mode");
            write(&file, "new").expect("it is written");
            assert_eq!(mode(&file), after, "{before:o}");
        }
    }

    #[test]
    fn a_special_file_keeps_its_mode() {
        let root = tempfile::tempdir().expect("a folder");
        let socket = root.path().join("socket");
        let _listener = UnixListener::bind(&socket).expect("a socket");
        fs::set_permissions(&socket, Permissions::from_mode(0o666)).expect("a mode");
        restrict(&socket);
        assert_eq!(mode(&socket), 0o666);
    }
}
