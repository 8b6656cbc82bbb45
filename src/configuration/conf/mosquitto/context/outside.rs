//! Finds what was read for a broker outside the user's folder. The broker's machine may have other
//! files under these paths.

use std::collections::BTreeSet;

use crate::conf::mosquitto::named_files::names_secret_file;
use crate::conf::mosquitto::{Document, parse_lines};

/// The paths of what was read outside the user's folder.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Outside {
    /// All files and folders.
    pub paths: BTreeSet<String>,
    /// The first of those that an `include_dir` line names.
    pub include_dir: Option<String>,
}

impl Outside {
    /// `main` is the text of the main file, and `joined` also has the included lines. `find_outside`
    /// returns where a path of these texts leads, if that exists and is outside the folder.
    pub(crate) fn of(
        main: &str,
        joined: &str,
        find_outside: impl Fn(&str) -> Option<String>,
    ) -> Self {
        let includes = parse_lines(main).filter(|line| line.option == "include_dir");
        let folders: Vec<_> =
            includes.filter_map(|line| find_outside(line.words().next()?)).collect();
        let document = Document::new(joined);
        let named = document.entries().filter(names_secret_file);
        let files = named.filter_map(|entry| find_outside(entry.text()));
        Self { include_dir: folders.first().cloned(), paths: files.chain(folders).collect() }
    }
}
