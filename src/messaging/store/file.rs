//! Does the file system's part of opening a store. It creates a new store atomically, and checks an
//! existing file before SQLite opens it, so that a file that is not a store is never changed. It
//! does not depend on the tables.

use std::ffi::OsString;
use std::fs::{self, File};
use std::io::{self, Read};
use std::path::{Path, PathBuf};

use rusqlite::{Connection, OpenFlags};

use super::error::StoreError;
use super::schema;
use crate::os::{fsync, private};

/// The suffixes of SQLite's files with changes that are not in the database yet.
const LOG_SUFFIXES: [&str; 2] = ["-wal", "-journal"];
/// A copy of a store has this suffix, followed by the number of starts.
pub(super) const ASIDE: &str = ".aside";

/// `path` with `suffix` appended to the file name.
pub(super) fn with_suffix(path: &Path, suffix: &str) -> PathBuf {
    let mut name = OsString::from(path);
    name.push(suffix);
    name.into()
}

/// Follows a link, because SQLite puts its files beside the target. The lock must be there too.
pub(super) fn resolve(path: &Path) -> Result<PathBuf, StoreError> {
    if path.is_symlink() {
        return fs::canonicalize(path).map_err(|error| StoreError::io(path, &error));
    }
    Ok(path.to_owned())
}

/// Creates `folder` and its parents so that they survive a power loss.
pub(super) fn make_folders(folder: &Path) -> io::Result<()> {
    if folder.as_os_str().is_empty() || folder.is_dir() {
        return Ok(());
    }
    let parent = folder.parent().unwrap_or(Path::new(""));
    make_folders(parent)?;
    private::create_folder(folder)?;
    sync_folder(parent)
}

/// Makes an existing store private, with all files that belong to it. SQLite gives the files that it
/// creates later the mode of the store.
pub(super) fn make_private(path: &Path) {
    for suffix in ["", "-wal", "-shm", "-journal", ".nodes", ".reserve"] {
        private::restrict(&with_suffix(path, suffix));
    }
    let aside = with_suffix(Path::new(path.file_name().unwrap_or_default()), ASIDE);
    let folder = Path::new(".").join(path.parent().unwrap_or(Path::new("")));
    match fs::read_dir(&folder) {
        Ok(entries) => {
            for entry in entries.flatten() {
                let name = entry.file_name();
                if name.as_encoded_bytes().starts_with(aside.as_os_str().as_encoded_bytes()) {
                    private::restrict(&entry.path());
                }
            }
        }
        Err(error) => tracing::warn!("{} cannot be listed: {error}", folder.display()),
    }
}

/// Creates an empty store at `path`, where no file is.
///
/// The store is built under another name and renamed when it is on the disk, so the file at `path`
/// is always complete or absent.
pub(super) fn create(path: &Path) -> Result<(), StoreError> {
    // A log without its database is user data, and SQLite would replay it into the new file.
    if let Some(log) =
        LOG_SUFFIXES.map(|suffix| with_suffix(path, suffix)).into_iter().find(|log| log.exists())
    {
        return Err(StoreError::Orphaned { path: path.to_owned(), log });
    }
    let new = with_suffix(path, ".new");
    let created = build(&new).and_then(|()| {
        let io_error = |error| StoreError::io(path, &error);
        File::options()
            .write(true)
            .open(&new)
            .and_then(|file| fsync::sync_all(&file))
            .map_err(io_error)?;
        fs::rename(&new, path).map_err(io_error)?;
        sync_folder(path.parent().unwrap_or(Path::new(""))).map_err(io_error)
    });
    if created.is_err() {
        discard(&new);
    }
    created
}

/// Writes the empty store that `create` renames.
fn build(new: &Path) -> Result<(), StoreError> {
    // A process that died may have left an incomplete one.
    if new.exists() {
        fs::remove_file(new).map_err(|error| StoreError::io(new, &error))?;
    }
    private::create(new).map_err(|error| StoreError::io(new, &error))?;
    let flags = OpenFlags::SQLITE_OPEN_READ_WRITE | OpenFlags::SQLITE_OPEN_NO_MUTEX;
    let sqlite = |error: rusqlite::Error| StoreError::sqlite(new, &error);
    let mut db = Connection::open_with_flags(new, flags).map_err(sqlite)?;
    schema::create(&mut db).map_err(sqlite)?;
    db.close().map_err(|(_, error)| StoreError::sqlite(new, &error))
}

/// Checks the first bytes of the store's WAL, because SQLite would silently discard a damaged one.
/// After a power failure, a new WAL may be short, or have only zeros.
pub(super) fn check_wal(path: &Path) -> Result<(), StoreError> {
    let wal = with_suffix(path, "-wal");
    let mut magic = [0; 4];
    match File::open(&wal).and_then(|mut file| file.read_exact(&mut magic)) {
        Ok(()) if matches!(u32::from_be_bytes(magic), 0 | 0x377f_0682 | 0x377f_0683) => Ok(()),
        Ok(()) => {
            let reason = "the file `-wal` beside it, with its latest changes, has a wrong header";
            Err(StoreError::Damaged { path: path.to_owned(), reason: reason.to_owned() })
        }
        Err(error)
            if matches!(error.kind(), io::ErrorKind::NotFound | io::ErrorKind::UnexpectedEof) =>
        {
            Ok(())
        }
        Err(error) => Err(StoreError::io(&wal, &error)),
    }
}

/// Checks by its first bytes that the file at `path` is a store.
///
/// Must be called before SQLite opens the file, because SQLite may write to it. Must not be called
/// while this process has the file open: closing any handle of a file releases all the locks that
/// SQLite has on it in this process.
pub(super) fn check_header(path: &Path) -> Result<(), StoreError> {
    let not_a_store = |reason: &str| {
        Err(StoreError::NotAStore { path: path.to_owned(), reason: reason.to_owned() })
    };
    let io_error = |error: io::Error| StoreError::io(path, &error);
    let file_type = fs::metadata(path).map_err(io_error)?.file_type();
    if file_type.is_dir() {
        return not_a_store("it is a folder");
    }
    if !file_type.is_file() {
        return not_a_store("it is not a regular file");
    }
    let mut header = Vec::with_capacity(100);
    File::open(path).and_then(|file| file.take(100).read_to_end(&mut header)).map_err(io_error)?;
    if header.is_empty() {
        return not_a_store("it is empty");
    }
    // https://sqlite.org/fileformat2.html#the_database_header
    let Some(header) =
        header.as_array::<100>().filter(|header| header.starts_with(b"SQLite format 3\0"))
    else {
        return not_a_store("it is not an SQLite database");
    };
    if header[68..72] != schema::APPLICATION_ID.to_be_bytes() {
        return not_a_store("it is another program's SQLite database");
    }
    Ok(())
}

/// Which of SQLite's files beside a database were missing before SQLite opened it.
#[derive(Debug)]
pub(super) struct SideFiles {
    absent: Vec<PathBuf>,
}

impl SideFiles {
    pub(super) fn find(path: &Path) -> Self {
        let all = ["-wal", "-shm"].map(|suffix| with_suffix(path, suffix));
        Self { absent: all.into_iter().filter(|file| !file.exists()).collect() }
    }

    /// Removes the files that SQLite has created since, for a database that was only read.
    pub(super) fn restore(&self) {
        for file in self.absent.iter().filter(|file| file.exists()) {
            discard(file);
        }
    }
}

/// Removes a file that only this process uses. Only logs a failure: the file does no harm.
pub(super) fn discard(file: &Path) {
    if let Err(error) = fs::remove_file(file)
        && error.kind() != io::ErrorKind::NotFound
    {
        tracing::warn!("{} could not be removed: {error}", file.display());
    }
}

/// Makes a folder's entries durable. Windows has no such call, and NTFS needs none.
fn sync_folder(folder: &Path) -> io::Result<()> {
    if cfg!(windows) {
        return Ok(());
    }
    let current = Path::new(".");
    fsync::sync_all(&File::open(if folder.as_os_str().is_empty() { current } else { folder })?)
}
