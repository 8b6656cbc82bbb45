//! Keeps a file with the addresses where other nodes of the cluster were found. After a power
//! failure of all machines, [`gossip`](super::gossip) finds the nodes with it, even if its seeds do
//! not come back.

use std::path::PathBuf;
use std::{fs, io};

/// How many addresses are kept, the newest first.
const MAX_KNOWN: usize = 100;

/// The addresses, `HOST:PORT` each.
#[derive(Debug, Default)]
pub struct KnownNodes {
    /// None for a broker without a store.
    file: Option<PathBuf>,
    addresses: Vec<String>,
}

impl KnownNodes {
    /// Reads the file, if there is one.
    pub fn read(file: Option<PathBuf>) -> Self {
        let text = file.as_ref().and_then(|file| fs::read_to_string(file).ok()).unwrap_or_default();
        Self { addresses: text.lines().map(str::to_owned).take(MAX_KNOWN).collect(), file }
    }

    pub fn addresses(&self) -> &[String] {
        &self.addresses
    }

    /// Adds addresses. The file is written if one of them is new.
    ///
    /// # Errors
    /// When the file cannot be written.
    pub fn add(&mut self, found: Vec<String>) -> io::Result<()> {
        let new: Vec<_> =
            found.into_iter().filter(|address| !self.addresses.contains(address)).collect();
        if new.is_empty() {
            return Ok(());
        }
        self.addresses.splice(..0, new);
        self.addresses.truncate(MAX_KNOWN);
        let Some(file) = &self.file else { return Ok(()) };
        let new_file = file.with_extension("nodes.new");
        crate::os::private::write(&new_file, self.addresses.join("\n") + "\n")?;
        fs::rename(new_file, file)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn addresses_are_kept_in_the_file() {
        let folder = tempfile::tempdir().expect("a folder");
        let file = || Some(folder.path().join("a.db.nodes"));
        let mut known = KnownNodes::read(file());
        known.add(vec!["a:1".to_owned(), "b:1".to_owned()]).expect("a file");
        known.add(vec!["a:1".to_owned(), "c:1".to_owned()]).expect("a file");
        assert_eq!(KnownNodes::read(file()).addresses(), ["c:1", "a:1", "b:1"]);
        KnownNodes::read(None).add(vec!["a:1".to_owned()]).expect("no file");
    }
}
