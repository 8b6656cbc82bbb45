//! Writes `machines/README.md`, when a system is saved for real machines.
//!
//! The page has a section for each machine, with the shell commands that install its files for
//! mosquitto and start its programs. Fixed texts from `assets/machines` follow.

use std::fmt;

use super::programs::PROGRAMS;
use crate::broker::Address;

pub(crate) const README: &str = "machines/README.md";
const TITLE: &str = "# Which file goes where";

#[derive(Debug, Default)]
pub(super) struct Readme {
    pub sections: Vec<Section>,
    /// The folder of the scenario with which a laptop watches the machines, if there is one.
    pub watch: Option<String>,
}

/// The instructions for the real machine that takes the place of one simulated board.
#[derive(Debug)]
pub(super) struct Section {
    pub board: String,
    pub address: Address,
    /// The files of its broker.
    pub files: Vec<String>,
    /// Their folder on the machine; none if they replace the user's own files.
    pub place: Option<String>,
    pub programs: Vec<String>,
}

/// Whether this page is from a release that wrote only the files of brokers.
pub(crate) fn is_readme_without_programs(text: &str) -> bool {
    text.starts_with(TITLE) && text.contains("\n1. Copy only its own files there.")
}

impl fmt::Display for Readme {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(
            f,
            "{TITLE}\n\nEach machine needs mosquitto, and Twinboard if it has programs. Copy only \
             its own folder there."
        )?;
        for section in &self.sections {
            write!(f, "\n{section}")?;
        }
        if let Some(program) = self.sections.iter().find_map(|section| section.programs.first()) {
            let page = include_str!("../../../../assets/machines/no-screen.md");
            write!(f, "\n{}", page.replace("PROGRAM", program))?;
        }
        if let Some(folder) = &self.watch {
            let page = include_str!("../../../../assets/machines/watch.md");
            write!(f, "\n{}", page.replace("FOLDER", folder))?;
        }
        write!(f, "\n{}", include_str!("../../../../assets/machines/secrets.md"))
    }
}

impl fmt::Display for Section {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { board, address, files, place, programs } = self;
        writeln!(f, "## `{board}/`, for the machine at {address}\n")?;
        let Some(place) = place else {
            let names: Vec<_> = files.iter().map(|name| format!("`{name}`")).collect();
            return writeln!(
                f,
                "Copy {} to the places of the old ones, and run `sudo systemctl restart mosquitto`.",
                names.join(", ")
            );
        };
        let quoted = |word: &str| shlex::try_quote(word).unwrap_or_default().into_owned();
        let names = files.iter().map(|name| quoted(name)).collect::<Vec<_>>().join(" ");
        let place = quoted(place);
        writeln!(
            f,
            "In that folder on the machine, give mosquitto its files, and start it again:\n\n```sh\n\
             sudo mkdir -p {place}\n\
             sudo cp {names} {place}\n\
             (cd {place} && sudo chown mosquitto: {names})\n\
             sudo systemctl restart mosquitto\n```"
        )?;
        if programs.is_empty() {
            return Ok(());
        }
        writeln!(f, "\nThen start each program in its own terminal, in the same folder:\n\n```sh")?;
        for program in programs {
            writeln!(f, "twinboard {PROGRAMS} --program {program}")?;
        }
        writeln!(f, "```")
    }
}
