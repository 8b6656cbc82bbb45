//! Records the plugins that a config file loads, and guesses from their file names what they do.
//!
//! Twinboard's broker cannot load plugins, but two kinds matter. A persistence plugin counts as
//! `persistence true`. Any plugin that is not known to be harmless may check logins, so the broker
//! [does not start](super::access::ways_in) with it.

use std::path::{Path, PathBuf};

use super::Config;
use super::line::Line;
use super::reader::ConfReader;
use crate::conf::advice::correction::Correction;
use crate::conf::error::Mistake;

const SQLITE: &str = "mosquitto_persist_sqlite";
/// Mosquitto's own plugins that refuse no client and no message. [mosquitto 2.1.2, `plugins/`]
const HARMLESS: [&str; 9] = [
    SQLITE,
    "mosquitto_sparkplug_aware",
    "mosquitto_add_properties",
    "mosquitto_client_lifetime_stats",
    "mosquitto_connection_state",
    "mosquitto_force_retain",
    "mosquitto_message_timestamp",
    "mosquitto_payload_size_stats",
    "mosquitto_plugin_event_stats",
];

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Plugin {
    pub line: usize,
    /// The name of its file, without the ending.
    pub name: String,
    /// The folder of `plugin_opt_db_file`.
    db_folder: Option<PathBuf>,
}

impl Plugin {
    /// Whether it is known not to decide who can connect, or who can use a topic.
    fn is_harmless(&self) -> bool {
        HARMLESS.contains(&self.name.as_str())
    }

    /// Whether it is made to save the broker's state. Mosquitto names such plugins
    /// `mosquitto_persist_…`.
    pub(crate) fn is_for_persistence(&self) -> bool {
        self.name.contains("persist")
    }
}

impl Config {
    /// The line of the first plugin that may decide who can connect.
    pub(super) fn security_plugin_line(&self) -> Option<usize> {
        Some(self.plugins.iter().find(|plugin| !plugin.is_harmless())?.line)
    }

    /// The line of a plugin that is made to save the broker's state, even if it is not active.
    pub(crate) fn persistence_plugin_line(&self) -> Option<usize> {
        Some(self.plugins.iter().find(|plugin| plugin.is_for_persistence())?.line)
    }

    /// The plugin that saves the broker's state. The SQLite plugin stays inactive until it has a
    /// place for its file.
    pub(crate) fn persistence_plugin(&self) -> Option<&Plugin> {
        let plugins = &self.plugins;
        plugins.iter().filter(|plugin| plugin.is_for_persistence()).find(|plugin| {
            plugin.name != SQLITE
                || plugin.db_folder.is_some()
                || self.persistence_location.is_some()
        })
    }

    /// Treats an active persistence plugin as `persistence true`. The `autosave_…` options are
    /// reset, because the plugin has its own intervals.
    pub(crate) fn count_plugin_as_persistence(&mut self) {
        let Some(folder) = self.persistence_plugin().map(|plugin| plugin.db_folder.clone()) else {
            return;
        };
        self.settings.persistence = true;
        self.settings.autosave = twinboard_messaging::broker::settings::Autosave::default();
        self.persistence_location = self.persistence_location.take().or(folder);
    }

    /// Whether a plugin may decide who can connect.
    pub(crate) fn has_security_plugin(&self) -> bool {
        self.security_plugin_line().is_some()
    }
}

/// Notes a line that loads a plugin, or that gives it an option.
pub(super) fn read(reader: &mut ConfReader<'_>, line: &Line<'_>, loads_plugin: bool) {
    let plugins = &mut reader.config.plugins;
    if loads_plugin {
        let file = line.value.trim_ascii().rsplit(['/', '\\', ' ']).next().unwrap_or_default();
        let name = file.split('.').next().unwrap_or_default().to_owned();
        plugins.push(Plugin { line: line.number, name, db_folder: None });
    } else if line.option.ends_with("_opt_db_file")
        && let Some(last) = plugins.last_mut()
    {
        last.db_folder = Path::new(line.value.trim_ascii()).parent().map(Path::to_owned);
    }
}

/// Adds a note for a persistence plugin that stops mosquitto, or that saves nothing.
pub(super) fn finish(reader: &mut ConfReader<'_>) {
    let conf = &reader.config;
    let Some(first) = conf.persistence_plugin_line() else {
        return;
    };
    let persistence_line =
        if conf.settings.persistence { conf.lines.options.get("persistence") } else { None };
    let (line, note) = match (conf.persistence_plugin(), persistence_line) {
        (Some(plugin), Some(line)) => {
            let what = format!(
                "`persistence true` cannot be used with the persistence plugin in {}",
                conf.place(plugin.line, *line)
            );
            let line = *line;
            let correction =
                Correction::remove(line).followed_by(": the plugin saves the broker's data");
            (line, conf.advise(Mistake::new(what), correction).only_in_mosquitto())
        }
        (Some(_), None) => return,
        (None, _) => {
            let what = "this plugin is not active, because no line names a place for its file";
            (first, Mistake::misleading(what, "add `plugin_opt_db_file FILE` below this line"))
        }
    };
    reader.config.notes.push(reader.mistake(&reader.line(line), note));
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::conf::MistakeKind;

    fn read(text: &str) -> Config {
        Config::read("a.conf", text, "host").0
    }

    #[test]
    fn a_persistence_plugin_needs_a_place_and_excludes_the_option() {
        for (more, saves, note) in [
            ("persistence_location /tmp", true, None),
            ("plugin_opt_db_file /tmp/a.db", true, None),
            ("", false, Some((1, MistakeKind::Misleading))),
            ("persistence true\npersistence_location /tmp", true, Some((2, MistakeKind::Refused))),
        ] {
            let mut conf = read(&format!("plugin mosquitto_persist_sqlite.so\n{more}"));
            conf.count_plugin_as_persistence();
            assert_eq!(conf.settings.persistence, saves, "{more}");
            // The plugin's file is missing here, and Twinboard's broker ignores it.
            conf.notes
                .retain(|note| note.kind != MistakeKind::Unsupported && !note.is_about_unreadable);
            let notes: Vec<_> =
                conf.notes.iter().filter_map(|note| Some((note.line?, note.kind))).collect();
            assert_eq!(notes, Vec::from_iter(note), "{more}");
        }
    }
}
