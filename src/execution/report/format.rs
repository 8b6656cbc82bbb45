//! The interface of a file format for traces. `jsonl` and `pcapng` implement it, and `recorder`
//! writes either of them while the run goes on.

use std::io::{self, Write};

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
