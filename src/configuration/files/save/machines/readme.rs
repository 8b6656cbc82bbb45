//! Writes `machines/README.md`, when a system is saved for real machines.
//!
//! The page has a section for each machine, which the owner can paste there as a whole. What only
//! some owners want, such as real pins, has sections of its own. Fixed texts are in `templates`.

use std::fmt;

use twinboard_messaging::broker::Address;
use twinboard_messaging::text::visible;

use super::pins::PinScript;
use super::scripts::{Installation, SERVICE_FOLDER};

pub const README: &str = "machines/README.md";
const TITLE: &str = "# Which file goes where";
/// The last line. Its number grows when the files of a system change with a release.
const EDITION: &str = "<!-- edition 5 -->";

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
    /// None if they replace the user's own files.
    pub installation: Option<Installation>,
    pub programs: Vec<String>,
    pub pin_scripts: Vec<PinScript>,
}

/// Whether this page, and so the other files for the machines, are from an earlier release.
pub fn is_earlier_readme(text: &str) -> bool {
    text.starts_with(TITLE) && !text.contains(EDITION)
}

impl Readme {
    fn write_pins(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.sections.iter().any(|section| !section.pin_scripts.is_empty()) {
            write!(f, "\n{}", include_str!("templates/pins.md"))?;
        }
        for Section { board, pin_scripts, .. } in &self.sections {
            for script in pin_scripts {
                let program = &script.program;
                writeln!(f, "\n### The pins of `{program}`\n\n```text")?;
                for (key, pin) in &script.pins {
                    let pin = pin.map_or("no free pin".to_owned(), |pin| format!("GPIO {pin}"));
                    writeln!(f, "{}: {pin}", visible(key))?;
                }
                writeln!(
                    f,
                    "```\n\nWhen they are wired, run this on their machine, in the folder `{board}`:\n\n\
                     ```sh\ncp -n {} pins/{program}.py\nsudo systemctl restart twinboard@{program}\n```",
                    script.path()
                )?;
            }
        }
        write!(f, "\n{}", include_str!("templates/own-script.md"))
    }
}

impl fmt::Display for Readme {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(
            f,
            "{TITLE}\n\nEach machine needs mosquitto, and Twinboard if it has programs. Copy only \
             its own folder there."
        )?;
        let has_scripts = self.sections.iter().any(|section| section.installation.is_some());
        if has_scripts {
            write!(f, "\n{}", include_str!("templates/changes.md"))?;
        }
        for section in &self.sections {
            write!(f, "\n{section}")?;
        }
        if self.sections.iter().any(|section| !section.programs.is_empty()) {
            write!(f, "\n{}", include_str!("templates/services.md"))?;
            self.write_pins(f)?;
            write!(f, "\n{}", include_str!("templates/heartbeats.md"))?;
        }
        if let Some(folder) = &self.watch {
            let page = include_str!("templates/watch.md");
            write!(f, "\n{}", page.replace("FOLDER", folder))?;
        }
        write!(f, "\n{}", include_str!("templates/secrets.md"))?;
        if has_scripts {
            write!(f, "\n{}", include_str!("templates/sd-card.md"))?;
            write!(f, "\n{}", include_str!("templates/way-back.md"))?;
            write!(f, "\n{}", include_str!("templates/earlier.md"))?;
        }
        writeln!(f, "\n{EDITION}")
    }
}

impl fmt::Display for Section {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { board, address, files, installation, programs, .. } = self;
        writeln!(f, "## `{board}/`, for the machine at {address}\n")?;
        let Some(Installation { folder, is_shared, missing_rights, .. }) = installation else {
            let names: Vec<_> = files.iter().map(|name| format!("`{name}`")).collect();
            return writeln!(
                f,
                "Copy {} to the places of the old ones with `sudo cp --backup=numbered`, and run \
                 `sudo systemctl restart mosquitto`.",
                names.join(", ")
            );
        };
        if *is_shared {
            writeln!(f, "{}", include_str!("templates/shared.md"))?;
        }
        writeln!(
            f,
            "Run this on that machine, in the folder `{board}`, as a user who may use `sudo`:"
        )?;
        write!(f, "\n```sh\nbash install-broker.sh {board}")?;
        if !programs.is_empty() {
            write!(f, " &&\nbash install-services.sh {}", programs.join(" "))?;
        }
        writeln!(f, "\n```")?;
        if folder != SERVICE_FOLDER {
            let page = include_str!("templates/other-folder.md");
            write!(f, "\n{}", page.replace("FOLDER", folder))?;
        }
        if !missing_rights.is_empty() {
            writeln!(
                f,
                "\nFor the heartbeats, add these lines to its ACL, directly above the first `user` \
                 line, and restart mosquitto:\n\n```text\n{}\n```",
                missing_rights.trim()
            )?;
        }
        Ok(())
    }
}
