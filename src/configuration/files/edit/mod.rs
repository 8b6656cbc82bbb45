//! Changes the files of a scenario as a person would: only the lines that must change. Comments,
//! order, unknown options and line ends stay, byte for byte.
//!
//! Each edit that the window offers is a method of [`Folder`], and changes only texts in memory.
//! This file has what the edits share: rewriting `scenario.toml`, and finding free names.

mod boards;
mod bridges;
mod displays;
#[cfg(test)]
mod dual_board_tests;
mod paste;
mod ports;
mod presets;
mod programs;
mod rename;
mod sensors;
mod switches;
mod tables;
#[cfg(test)]
mod tests;
mod tiles;

use std::collections::BTreeSet;

use toml_edit::DocumentMut;

use crate::conf::mosquitto::{Config, HOST};
use crate::conf::paths::is_conf;
use crate::conf::scenario::SCENARIO_FILE;
use crate::files::discover::names::unique;
use crate::files::folder::Folder;

pub use boards::Template;
pub(crate) use displays::GENERATED_DISPLAY;
pub use displays::SensorId;
pub use sensors::SensorText;
pub use tiles::NewTile;

impl Folder {
    /// Parses `scenario.toml` with its comments and its layout.
    fn document(&self) -> Result<DocumentMut, String> {
        self.scenario()
            .trim_start_matches('\u{feff}')
            .parse()
            .map_err(|error| format!("{SCENARIO_FILE} has a mistake: {error}"))
    }

    /// Applies `change` to `scenario.toml`. If that fails, the file stays as it was.
    fn edit_scenario<T>(
        &mut self,
        change: impl FnOnce(&mut DocumentMut) -> Result<T, String>,
    ) -> Result<T, String> {
        let old = self.scenario();
        let mut document = self.document()?;
        let result = change(&mut document)?;
        let new = keep_lines(old, &document.to_string());
        self.files.insert(SCENARIO_FILE.to_owned(), new);
        Ok(result)
    }

    /// A name that no board, program, bridge or balancer has. `wanted` is a title of the user.
    fn new_name(&self, wanted: &str) -> String {
        let fits = |c: char| c.is_ascii_alphanumeric() || c == '-' || c == '_';
        let plain = wanted
            .trim()
            .to_lowercase()
            .replace(' ', "_")
            .replace('ä', "ae")
            .replace('ö', "oe")
            .replace('ü', "ue")
            .replace('ß', "ss");
        let plain: String = plain.chars().filter(|c| fits(*c)).collect();
        let plain = match plain.trim_matches(['_', '-']) {
            "" => "board".to_owned(),
            trimmed => trimmed.to_owned(),
        };
        let taken = self.names();
        unique(plain, |name| {
            taken.contains(name) || self.files.contains_key(&format!("{name}.conf"))
        })
    }

    /// All names in `scenario.toml`, and those of all bridges.
    fn names(&self) -> BTreeSet<String> {
        let mut names = BTreeSet::new();
        if let Ok(scenario) = self.scenario().parse::<toml::Table>() {
            scenario.values().for_each(|value| add_names(value, &mut names));
        }
        names.extend(self.files.keys().flat_map(|file| self.bridges_of(file)));
        // The names of the user's real brokers stay taken, because a removed board can come back.
        for file in self.home.originals.brokers.keys() {
            names.insert(file.trim_end_matches(".conf").to_owned());
        }
        names
    }

    /// The conf files, as far as they can be read.
    fn confs(&self) -> impl Iterator<Item = (&str, Config)> {
        let confs = self.files.iter().filter(|(name, _)| is_conf(name.as_ref()));
        confs.map(|(name, text)| (name.as_str(), Config::read(name, text, HOST).0))
    }

    /// The ports on which the brokers of the scenario listen.
    fn ports(&self) -> BTreeSet<u16> {
        let listeners = self.confs().flat_map(|(_, conf)| conf.listeners);
        listeners.map(|listener| listener.port).collect()
    }
}

/// Collects the value of each key `name`, except those of sensors, which need not be unique.
fn add_names(value: &toml::Value, names: &mut BTreeSet<String>) {
    match value {
        toml::Value::Table(table) => {
            if let Some(name) = table.get("name").and_then(toml::Value::as_str) {
                names.insert(name.to_owned());
            }
            for (key, value) in table {
                if key != "sensors" {
                    add_names(value, names);
                }
            }
        }
        toml::Value::Array(values) => values.iter().for_each(|value| add_names(value, names)),
        _ => {}
    }
}

/// Returns `new` with the byte order mark and the line ends of `old`. The lines above and below the
/// changed part are taken from `old`, byte for byte.
fn keep_lines(old: &str, new: &str) -> String {
    let end = line_end(old);
    let mark = if old.starts_with('\u{feff}') { "\u{feff}" } else { "" };
    let old: Vec<&str> = old[mark.len()..].split_inclusive('\n').collect();
    let new: Vec<&str> = new.split_inclusive('\n').collect();
    let is_same = |(old, new): &(&&str, &&str)| old.trim_end() == new.trim_end();
    let same_above = old.iter().zip(&new).take_while(is_same).count();
    let same_below = old[same_above..]
        .iter()
        .rev()
        .zip(new[same_above..].iter().rev())
        .take_while(is_same)
        .count();
    let changed = new[same_above..new.len() - same_below].iter();
    let changed = changed.map(|line| line.trim_end_matches(['\r', '\n']).to_owned() + end);
    let before = old[..same_above].concat();
    let after = old[old.len() - same_below..].concat();
    let changed = changed.collect::<String>();
    let gap = if before.is_empty() || before.ends_with('\n') { "" } else { end };
    let mut text = format!("{mark}{before}{gap}{changed}{after}");
    if old.last().is_some_and(|line| !line.ends_with('\n')) && after.is_empty() {
        text.truncate(text.trim_end_matches(['\r', '\n']).len());
    }
    text
}

/// How the lines of a file end.
pub(super) fn line_end(text: &str) -> &'static str {
    let first = text.split_inclusive('\n').next();
    if first.is_some_and(|line| line.ends_with("\r\n")) { "\r\n" } else { "\n" }
}
