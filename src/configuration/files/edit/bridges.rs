//! Adds, changes and removes bridges in the config files of a system, for the window's editor.

use std::collections::BTreeSet;

use twinboard_messaging::broker::{BridgeSettings, Transport};
use twinboard_messaging::mqtt::{BridgeRule, Direction, Filter, TopicSet};

use crate::conf::mosquitto::{self, Config, Document, Entry, HOST, rule_line, topic_value};
use crate::conf::scenario::{SCENARIO_FILE, Scenario};
use crate::files::folder::Folder;

/// The config file that defines a bridge.
struct BridgeFile {
    file: String,
    document: Document,
    /// The number of the bridge's `connection` line.
    start: usize,
}

impl Folder {
    /// Adds a bridge with which the broker of the board `from` connects to that of `to`, and
    /// forwards what the programs of `from` publish. Returns its name. `login` is the user name and
    /// the password that the broker of `to` requires.
    ///
    /// # Errors
    /// When one of the boards has no broker.
    pub fn add_bridge(
        &mut self,
        from: &str,
        to: &str,
        login: Option<(&str, &str)>,
    ) -> Result<String, String> {
        let from_file = self.conf_of(from)?;
        let to_file = self.conf_of(to)?;
        let (config, _) = Config::read(&to_file, &self.files[&to_file], HOST);
        let plain = config.listeners_without_text().find(|listener| {
            listener.transport.protocol == Transport::default().protocol
                && (listener.transport.tls.is_none()
                    || self.home.originals.brokers.contains_key(&to_file))
        });
        let port = match (plain, config.listeners.is_empty()) {
            (Some(listener), _) => listener.port,
            (None, true) => mosquitto::DEFAULT_PORT,
            (None, false) => {
                return Err(format!("{to} has no listener for plain MQTT: add one to {to_file}"));
            }
        };
        let name = self.new_name(&format!("{from}_to_{to}"));
        let mut lines = vec![
            String::new(),
            format!("connection {name}"),
            format!("address 127.0.0.1:{port}"),
            format!("remote_clientid {name}"),
        ];
        if let Some((user, password)) = login {
            lines
                .extend([format!("remote_username {user}"), format!("remote_password {password}")]);
        }
        lines.push("restart_timeout 1 5".to_owned());
        lines.extend(self.first_rules(from, to).lines().map(str::to_owned));
        let mut document = Document::new(&self.files[&from_file]);
        document.append(lines);
        self.files.insert(from_file, document.to_string());
        Ok(name)
    }

    /// The `topic` lines of a new bridge, because mosquitto refuses a bridge without any. They send
    /// what `from` publishes, or else fetch what `to` publishes, or else send everything.
    fn first_rules(&self, from: &str, to: &str) -> String {
        let scenario = Scenario::parse(SCENARIO_FILE, self.scenario()).ok();
        let published = |name: &str, direction: &str| {
            let boards = scenario.iter().flat_map(|scenario| &scenario.boards);
            let programs =
                boards.filter(|board| board.name == name).flat_map(|board| &board.programs);
            let topics = programs.flat_map(|program| &program.setup.facts.publishes);
            let filters: BTreeSet<_> = topics
                .filter_map(|(topic, _)| Filter::parse(&BridgeRule::pattern_for(topic)).ok())
                .collect();
            let is_covered = |filter: &Filter| {
                filters.iter().any(|other| {
                    other != filter && TopicSet::of(other).is_superset(&TopicSet::of(filter))
                })
            };
            filters
                .iter()
                .filter(|filter| !is_covered(filter))
                .map(|topic| format!("topic {topic} {direction} 2\n"))
                .collect::<String>()
        };
        let rules = [published(from, "out"), published(to, "in"), "topic # out 2\n".to_owned()];
        rules.into_iter().find(|rules| !rules.is_empty()).unwrap_or_default()
    }

    /// Replaces the rule `old` of a bridge by `new`. Without `old` the new rule is added, and
    /// without `new` the old one is removed.
    ///
    /// # Errors
    /// When no conf file has the bridge.
    pub fn change_rule(
        &mut self,
        bridge: &str,
        old: Option<&BridgeRule>,
        new: Option<&BridgeRule>,
    ) -> Result<(), String> {
        if let Some(new) = new {
            check_readable(new)?;
        }
        let BridgeFile { file, mut document, start } = self.find_bridge(bridge)?;
        let section: Vec<_> =
            document.entries().filter(|entry| entry.section == Some(start)).collect();
        let old_entry = old.and_then(|old| {
            let mut topics = section.iter().filter(|entry| entry.name() == "topic");
            topics.find(|entry| mosquitto::rule(&entry.line).as_ref() == Some(old))
        });
        match (old_entry, new) {
            (Some(entry), _) => {
                let line = new.map(|new| {
                    entry.with_value(&(topic_value(new) + mosquitto::comment(&entry.line)))
                });
                document.replace([(entry.line.number, Vec::from_iter(line))]);
            }
            (None, Some(new)) => {
                let above = line_above_new_rule(&section, new).unwrap_or(start);
                document.insert(above, [rule_line(new)]);
            }
            (None, None) => return Err("the bridge has no such rule".to_owned()),
        }
        self.files.insert(file, document.to_string());
        Ok(())
    }

    /// The rules of a bridge, in the order of its file.
    pub fn rules_of(&self, bridge: &str) -> Result<Vec<BridgeRule>, String> {
        let file = self.find_bridge(bridge)?.file;
        let (config, _) = Config::read(&file, &self.files[&file], HOST);
        let settings = config.settings.bridges.into_iter().find(|settings| settings.name == bridge);
        Ok(settings.map_or_default(|settings| settings.rules.into()))
    }

    /// Gives a bridge clean sessions at both brokers, or persistent ones.
    pub fn set_clean_session(&mut self, bridge: &str, is_clean: bool) -> Result<(), String> {
        let BridgeFile { file, mut document, start } = self.find_bridge(bridge)?;
        let mut has_line = false;
        document.edit(|entry| {
            let is_session_option = ["cleansession", "local_cleansession"].contains(&entry.name());
            if entry.section != Some(start) || !is_session_option {
                return None;
            }
            has_line |= entry.name() == "cleansession";
            Some(vec![entry.with_words(|index, _| (index == 0).then(|| is_clean.to_string()))])
        });
        if !has_line {
            document.insert(start, [format!("cleansession {is_clean}")]);
        }
        self.files.insert(file, document.to_string());
        Ok(())
    }

    /// Removes a bridge with all its lines.
    ///
    /// # Errors
    /// When no conf file has the bridge.
    pub fn remove_bridge(&mut self, bridge: &str) -> Result<(), String> {
        let BridgeFile { file, mut document, start } = self.find_bridge(bridge)?;
        let mut removed = Vec::new();
        let mut above = start - 1;
        // An empty line above the bridge goes, too, so that no gap is left.
        if above > 0
            && document.lines().nth(above - 1).is_some_and(|(text, _)| text.trim().is_empty())
        {
            above -= 1;
        }
        // Each of its lines goes with the comments above it. Lines of the broker may stand between
        // them.
        for entry in document.entries().filter(|entry| entry.line.number >= start) {
            if entry.section == Some(start) {
                removed.extend((above + 1..=entry.line.number).map(|number| (number, Vec::new())));
            }
            above = entry.line.number;
        }
        document.replace(removed);
        self.files.insert(file, document.to_string());
        self.remove_steps(&[bridge.to_owned()])
    }

    /// The name of a board's config file. It is an error if the folder does not have that file.
    pub(super) fn conf_of(&self, board: &str) -> Result<String, String> {
        let scenario =
            Scenario::parse(SCENARIO_FILE, self.scenario()).map_err(|why| why.to_string())?;
        let found = scenario.boards.into_iter().find(|found| found.name == board);
        let conf = found.and_then(|board| board.conf).filter(|conf| self.files.contains_key(conf));
        conf.ok_or_else(|| format!("{board} has no broker with a config file"))
    }

    /// The bridges in a conf file.
    pub(super) fn bridges_of(&self, file: &str) -> Vec<String> {
        let text = self.files.get(file).map_or("", String::as_str);
        Document::new(text).all("connection").map(|entry| entry.word().to_owned()).collect()
    }

    /// The bridges of other brokers that lead to the broker of a conf file.
    pub(super) fn bridges_to(&self, file: &str) -> Vec<String> {
        let Some((_, target)) = self.confs().find(|(name, _)| *name == file) else {
            return Vec::new();
        };
        let others = self.confs().filter(|(name, _)| *name != file);
        let bridges = others.flat_map(|(_, conf)| conf.settings.bridges);
        let leads_here = |bridge: &BridgeSettings| {
            let mut addresses = bridge.addresses.iter();
            addresses.any(|address| address.is_loopback() && target.listens_on(address.port))
        };
        bridges.filter(leads_here).map(|bridge| bridge.name).collect()
    }

    fn find_bridge(&self, bridge: &str) -> Result<BridgeFile, String> {
        for (file, text) in &self.files {
            let document = Document::new(text);
            let connection = document.all("connection").find(|entry| entry.word() == bridge);
            if let Some(start) = connection.map(|entry| entry.line.number) {
                return Ok(BridgeFile { file: file.clone(), document, start });
            }
        }
        Err(format!(
            "{bridge} is not in a config file of this folder: change it in the file that is \
             included"
        ))
    }
}

/// Refuses a rule that would not be the same after it is written as a line and read again.
fn check_readable(rule: &BridgeRule) -> Result<(), String> {
    let text = rule_line(rule);
    let read_back = mosquitto::parse_lines(&text).next().and_then(|line| mosquitto::rule(&line));
    if read_back.as_ref() == Some(rule) {
        return Ok(());
    }
    Err(format!(
        "mosquitto cannot read `{text}`: a prefix cannot contain a space, and a pattern cannot \
         contain both spaces and quotes"
    ))
}

/// The number of the line in a bridge's section below which a new rule belongs. That is usually its
/// last rule.
fn line_above_new_rule(section: &[Entry<'_>], new: &BridgeRule) -> Option<usize> {
    let mut topics = section.iter().filter(|entry| entry.name() == "topic");
    let has_same_filter = |entry: &&Entry<'_>| {
        mosquitto::rule(&entry.line).is_some_and(|rule| rule.remote_filter() == new.remote_filter())
    };
    // Below an `in` rule, an `out` rule for the same topics would undo it.
    if new.direction() == Direction::Out
        && let Some(entry) = topics.clone().find(has_same_filter)
    {
        return Some(entry.line.number - 1);
    }
    topics.next_back().or(section.last()).map(|entry| entry.line.number)
}
