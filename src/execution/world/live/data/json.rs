//! Reads and writes the small JSON files of a data folder. A system can run without them.

use std::fs;
use std::io::{self, ErrorKind};
use std::path::Path;

use serde::Serialize;
use serde::de::DeserializeOwned;
use twinboard_messaging::os::private;

/// `None` if there is no such file, or, with a warning, if it cannot be read.
pub fn read<T: DeserializeOwned>(path: &Path) -> Option<T> {
    match fs::read(path).and_then(|bytes| Ok(serde_json::from_slice(&bytes)?)) {
        Ok(value) => Some(value),
        Err(error) if error.kind() == ErrorKind::NotFound => None,
        Err(error) => {
            tracing::warn!(%error, "{} cannot be read", path.display());
            None
        }
    }
}

/// Warns if the file cannot be written.
pub fn write(path: &Path, value: &impl Serialize) {
    if let Err(error) = write_padded(path, value, 0) {
        tracing::warn!(%error, "{} cannot be written", path.display());
    }
}

/// Replaces the file by a rename, so that it is never half written. It ends with `spaces`.
pub(crate) fn write_padded(path: &Path, value: &impl Serialize, spaces: usize) -> io::Result<()> {
    let new = path.with_extension("new");
    path.parent().map_or(Ok(()), private::create_folder)?;
    private::write(&new, serde_json::to_string(value)? + &" ".repeat(spaces))?;
    fs::rename(new, path)
}
