//! Writes `machines/README.md`, when a system is saved for real machines.
//!
//! The page has a section for each machine, with the shell commands that install its files for
//! mosquitto and start its programs. Fixed texts from `assets/machines` follow.

use std::fmt;

use super::programs::PROGRAMS;
use crate::broker::Address;
use crate::conf::paths::name;

pub(crate) const README: &str = "machines/README.md";
const TITLE: &str = "# Which file goes where";
/// The last line. Its number grows when the files of a system change with a release.
const EDITION: &str = "<!-- edition 3 -->";
/// Where the service of mosquitto's packages finds its `mosquitto.conf`.
const SERVICE_FOLDER: &str = "/etc/mosquitto/";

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
}

#[derive(Debug)]
pub(super) struct Installation {
    /// The folder that its `mosquitto.conf` names for the other files. It ends with a slash.
    pub folder: String,
    /// Whether the machine has another broker, so that the one service cannot run them all.
    pub is_shared: bool,
    /// None if its config file keeps a `persistence_file` with another name.
    pub store: Option<DefaultStore>,
    /// The lines for an ACL that is not among the files.
    pub missing_rights: String,
}

/// The `mosquitto.db` of a machine. It may hold the state of the broker that runs there now, so it
/// gets a backup.
#[derive(Debug)]
pub(super) struct DefaultStore {
    pub path: String,
    /// The store that an earlier release's files have used, if that had another name.
    pub earlier_path: Option<String>,
}

impl DefaultStore {
    fn backup_command(&self) -> String {
        let new = quoted(&self.path);
        let copy = format!("sudo cp -pf --backup=numbered {new} {new}");
        match self.earlier_path.as_deref().map(quoted) {
            Some(old) => format!(
                "if sudo test -e {old}; then sudo mv --backup=numbered {old} {new}\n\
                 elif sudo test -e {new}; then {copy}; fi"
            ),
            None => format!("if sudo test -e {new}; then {copy}; fi"),
        }
    }
}

/// Whether this page, and so the other files for the machines, are from an earlier release.
pub(crate) fn is_earlier_readme(text: &str) -> bool {
    text.starts_with(TITLE) && !text.contains(EDITION)
}

fn quoted(word: &str) -> String {
    shlex::try_quote(word).unwrap_or_default().into_owned()
}

impl Installation {
    /// The path of a file on the machine, as a word for the shell.
    fn path(&self, name: &str) -> String {
        let is_for_service = name == "mosquitto.conf" && !self.is_shared;
        quoted(&format!("{}{name}", if is_for_service { SERVICE_FOLDER } else { &self.folder }))
    }

    fn write_steps(&self, f: &mut fmt::Formatter<'_>, files: &[String]) -> fmt::Result {
        let mut commands = Vec::new();
        let paths: Vec<_> = files.iter().map(|name| self.path(name)).collect();
        let mut folders: Vec<_> = files
            .iter()
            .map(|name| self.path(name.rsplit_once('/').map_or("", |(folder, _)| folder)))
            .collect();
        folders.dedup();
        commands.push(format!("sudo mkdir -p {}", folders.join(" ")));
        for (name, path) in files.iter().zip(&paths) {
            commands.push(format!("sudo cp --backup=numbered {} {path}", quoted(name)));
        }
        commands.push(format!("sudo chown mosquitto: {}", paths.join(" ")));
        if let Some(store) = &self.store {
            // Mosquitto writes its store when it stops.
            commands.push("sudo systemctl stop mosquitto".to_owned());
            commands.push(store.backup_command());
        }
        if self.is_shared {
            writeln!(f, "{}", include_str!("../../../../assets/machines/shared.md"))?;
            commands.push(format!("sudo mosquitto -d -c {}", self.path("mosquitto.conf")));
        } else {
            commands.push("sudo systemctl restart mosquitto".to_owned());
        }
        let commands = commands.join(" &&\n");
        writeln!(f, "In that folder on the machine, give mosquitto its files, and start it:\n")?;
        writeln!(f, "```sh\n{commands}\n```")?;
        if self.folder != SERVICE_FOLDER {
            let page = include_str!("../../../../assets/machines/other-folder.md");
            write!(f, "\n{}", page.replace("FOLDER", &self.folder))?;
        }
        if !self.missing_rights.is_empty() {
            writeln!(
                f,
                "\nFor the heartbeats, add these lines to its ACL, directly above the first `user` \
                 line, and restart mosquitto:\n\n```text\n{}\n```",
                self.missing_rights.trim()
            )?;
        }
        Ok(())
    }

    fn write_way_back(&self, f: &mut fmt::Formatter<'_>, files: &[String]) -> fmt::Result {
        let mut paths: Vec<_> = files.iter().map(|name| self.path(name)).collect();
        let mut stop = "sudo systemctl stop mosquitto".to_owned();
        if let Some(DefaultStore { path, earlier_path: Some(earlier_path) }) = &self.store {
            let old = quoted(earlier_path);
            let new = quoted(path);
            let line = quoted(&format!("persistence_file {}", name(earlier_path.as_ref())));
            let backup = self.path("mosquitto.conf") + ".~1~";
            // An earlier release's config file looks for the states under the old name.
            stop +=
                &format!("\nif sudo grep -qsF {line} {backup}; then sudo cp -an {new} {old}; fi");
        }
        paths.extend(self.store.iter().map(|store| quoted(&store.path)));
        let page = include_str!("../../../../assets/machines/way-back.md");
        write!(f, "\n{}", page.replace("FILES", &paths.join(" ")).replacen("STOP", &stop, 1))
    }
}

impl fmt::Display for Readme {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(
            f,
            "{TITLE}\n\nEach machine needs mosquitto, and Twinboard if it has programs. Copy only \
             its own folder there."
        )?;
        if self.sections.iter().any(|section| section.installation.is_some()) {
            write!(f, "\n{}", include_str!("../../../../assets/machines/changes.md"))?;
        }
        for section in &self.sections {
            write!(f, "\n{section}")?;
        }
        if let Some(program) = self.sections.iter().find_map(|section| section.programs.first()) {
            write!(f, "\n{}", include_str!("../../../../assets/machines/heartbeats.md"))?;
            let page = include_str!("../../../../assets/machines/no-screen.md");
            write!(f, "\n{}", page.replace("PROGRAM", program))?;
        }
        if let Some(folder) = &self.watch {
            let page = include_str!("../../../../assets/machines/watch.md");
            write!(f, "\n{}", page.replace("FOLDER", folder))?;
        }
        writeln!(f, "\n{}\n{EDITION}", include_str!("../../../../assets/machines/secrets.md"))
    }
}

impl fmt::Display for Section {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { board, address, files, installation, programs } = self;
        writeln!(f, "## `{board}/`, for the machine at {address}\n")?;
        let Some(installation) = installation else {
            let names: Vec<_> = files.iter().map(|name| format!("`{name}`")).collect();
            return writeln!(
                f,
                "Copy {} to the places of the old ones with `sudo cp --backup=numbered`, and run \
                 `sudo systemctl restart mosquitto`.",
                names.join(", ")
            );
        };
        installation.write_steps(f, files)?;
        if !programs.is_empty() {
            writeln!(
                f,
                "\nThen start each program in its own terminal, in the same folder:\n\n```sh"
            )?;
            for program in programs {
                writeln!(f, "twinboard ./{PROGRAMS} --program {program}")?;
            }
            writeln!(f, "```")?;
        }
        installation.write_way_back(f, files)
    }
}
