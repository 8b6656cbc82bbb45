//! The text of a broker's config file, kept beside the parsed settings. A real mosquitto is started
//! from this text, and later checks use it to quote the line that they complain about.

use std::collections::BTreeMap;
use std::path::PathBuf;

use super::error::Mistake;
use super::mosquitto::{Line, Origins};

/// The text of a board's conf file.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct ConfText {
    /// The file's name in messages.
    pub file: String,
    pub text: String,
    /// The folder for relative paths in the file; none if the scenario is built in.
    pub folder: Option<PathBuf>,
    /// The files and lines from which the lines of the text come.
    pub origins: Origins,
    /// The texts of its password files and ACLs that may be on no disk, by their names.
    pub unsaved_files: BTreeMap<String, String>,
}

impl ConfText {
    /// Adds the file and the line to an error.
    pub(crate) fn mistake(&self, line: &Line<'_>, error: Mistake) -> Mistake {
        let mut mistake = line.mistake(&self.file, error);
        self.origins.place(&mut mistake);
        mistake
    }
}
