//! The interface of a file format for traces. `jsonl` and `pcapng` implement it, and `recorder`
//! writes either of them while the run goes on.

use std::io::{self, Write};

use twinboard_configuration::conf::secrets::Secrets;

use crate::trace::Entry;

/// Writes entries one after the other.
pub trait Format: Send {
    /// Writes what comes before the first entry.
    ///
    /// # Errors
    /// When `to` cannot be written.
    fn begin(&mut self, to: &mut dyn Write) -> io::Result<()>;

    /// Writes the next entry.
    ///
    /// # Errors
    /// When `to` cannot be written.
    fn entry(&mut self, entry: &Entry, to: &mut dyn Write) -> io::Result<()>;
}

/// A format whose entries have placeholders in place of secrets.
pub struct WithoutSecrets<F> {
    pub format: F,
    /// Those of the system, if it is known. The entries add to them.
    pub secrets: Secrets,
}

impl<F: Format> Format for WithoutSecrets<F> {
    fn begin(&mut self, to: &mut dyn Write) -> io::Result<()> {
        self.format.begin(to)
    }

    fn entry(&mut self, entry: &Entry, to: &mut dyn Write) -> io::Result<()> {
        self.format.entry(&entry.without_secrets(&mut self.secrets), to)
    }
}
