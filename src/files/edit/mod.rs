//! Changes the files of a scenario as a person would: only the lines that must change. Comments, order, unknown
//! options and line ends stay, byte for byte.
//!
//! ```text
//! Folder ---> boards.rs   scenario.toml: boards, their programs and sensors
//!        ---> bridges.rs  conf files: `connection` and `topic` lines
//! ```

mod boards;
mod bridges;
mod displays;
mod paste;
mod programs;
mod rename;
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

pub use boards::{SensorText, Template};
pub(crate) use displays::SensorId;
pub(crate) use tiles::NewTile;

impl Folder {
    fn document(&self) -> Result<DocumentMut, String> {
        self.scenario()
            .trim_start_matches('\u{feff}')
            .parse()
            .map_err(|error| format!("{SCENARIO_FILE} has a mistake: {error}"))
    }

    /// Changes `scenario.toml`.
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
        let plain = Some(plain.trim_matches(['_', '-']))
            .filter(|plain| !plain.is_empty())
            .unwrap_or("board")
            .to_owned();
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
        // A board that is removed can come back.
        names.extend(
            self.home
                .originals
                .brokers
                .keys()
                .map(|file| file.trim_end_matches(".conf").to_owned()),
        );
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

/// Adds each string with the key `name`. Sensors of different boards may have the same.
fn add_names(value: &toml::Value, names: &mut BTreeSet<String>) {
    match value {
        toml::Value::Table(table) => {
            names.extend(table.get("name").and_then(toml::Value::as_str).map(str::to_owned));
            table
                .iter()
                .filter(|(key, _)| *key != "sensors")
                .for_each(|(_, value)| add_names(value, names));
        }
        toml::Value::Array(values) => values.iter().for_each(|value| add_names(value, names)),
        _ => {}
    }
}

/// The new text with the lines of the old one where they say the same: they may have other line ends.
fn keep_lines(old: &str, new: &str) -> String {
    let end = line_end(old);
    let mark = if old.starts_with('\u{feff}') { "\u{feff}" } else { "" };
    let old: Vec<&str> = old[mark.len()..].split_inclusive('\n').collect();
    let new: Vec<&str> = new.split_inclusive('\n').collect();
    let is_same = |(one, other): &(&&str, &&str)| one.trim_end() == other.trim_end();
    let first = old.iter().zip(&new).take_while(is_same).count();
    let last = old[first..].iter().rev().zip(new[first..].iter().rev()).take_while(is_same).count();
    let changed = new[first..new.len() - last].iter();
    let changed = changed.map(|line| line.trim_end_matches(['\r', '\n']).to_owned() + end);
    let kept = |lines: &[&str]| lines.concat();
    let (before, after) = (kept(&old[..first]), kept(&old[old.len() - last..]));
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
