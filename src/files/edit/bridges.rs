//! Adds, changes and removes bridges in conf files.

use std::collections::BTreeSet;

use crate::broker::{BridgeSettings, Transport};
use crate::conf::mosquitto::{self, Config, Document, Entry, HOST, rule_line, topic_value};
use crate::conf::scenario::{SCENARIO_FILE, Scenario};
use crate::files::folder::Folder;
use crate::mqtt::{BridgeRule, Direction, Filter, TopicSet};

impl Folder {
    /// Adds a bridge from the broker of a board, which dials, to that of another one. It takes there what the programs
    /// of the first one publish. Returns its name.
    /// `login` are the user name and the password that the other broker wants.
    ///
    /// # Errors
    /// When one of the boards has no broker.
    pub fn add_bridge(
        &mut self,
        from: &str,
        to: &str,
        login: Option<(&str, &str)>,
    ) -> Result<String, String> {
        let (from_file, to_file) = (self.conf_of(from)?, self.conf_of(to)?);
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

    /// The rules of a new bridge, which mosquitto refuses without one.
    fn first_rules(&self, from: &str, to: &str) -> String {
        let scenario = Scenario::parse(SCENARIO_FILE, self.scenario()).ok();
        let published = |board: &str, direction: &str| {
            let boards = scenario.iter().flat_map(|scenario| &scenario.boards);
            let programs = boards.filter(|own| own.name == board).flat_map(|own| &own.programs);
            let topics = programs.flat_map(|program| &program.setup.facts.publishes);
            let all: BTreeSet<_> = topics
                .filter_map(|(topic, _)| Filter::parse(&BridgeRule::pattern_for(topic)).ok())
                .collect();
            let is_covered = |own: &Filter| {
                all.iter().any(|other| {
                    other != own && TopicSet::of(other).is_superset(&TopicSet::of(own))
                })
            };
            all.iter()
                .filter(|own| !is_covered(own))
                .map(|topic| format!("topic {topic} {direction} 2\n"))
                .collect::<String>()
        };
        let rules = [published(from, "out"), published(to, "in"), "topic # out 2\n".to_owned()];
        rules.into_iter().find(|rules| !rules.is_empty()).unwrap_or_default()
    }

    /// Replaces a rule of a bridge, adds one, or removes one.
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
            let text = rule_line(new);
            if mosquitto::parse_lines(&text).next().and_then(|line| mosquitto::rule(&line)).as_ref()
                != Some(new)
            {
                return Err(format!(
                    "mosquitto cannot read `{text}`: a prefix cannot contain a space, and a pattern cannot contain \
                     both spaces and quotes"
                ));
            }
        }
        let (file, mut document, start) = self.find_bridge(bridge)?;
        let own: Vec<_> = document.entries().filter(|entry| entry.section == Some(start)).collect();
        let mut topics = own.iter().filter(|entry| entry.name() == "topic");
        let last =
            topics.clone().next_back().or(own.last()).map_or(start, |entry| entry.line.number);
        // Below an `in` rule, an `out` rule for the same topics would undo it.
        let is_undone = |entry: &&Entry<'_>| {
            let both = mosquitto::rule(&entry.line)
                .zip(new.filter(|new| new.direction() == Direction::Out));
            both.is_some_and(|(rule, new)| rule.remote_filter() == new.remote_filter())
        };
        let last = topics.clone().find(is_undone).map_or(last, |entry| entry.line.number - 1);
        match (
            topics.find(|entry| old.is_some() && mosquitto::rule(&entry.line).as_ref() == old),
            new,
        ) {
            (Some(entry), _) => {
                let line = new.map(|new| {
                    entry.with_value(&(topic_value(new) + mosquitto::comment(&entry.line)))
                });
                document.replace([(entry.line.number, Vec::from_iter(line))]);
            }
            (None, Some(new)) => document.insert(last, [rule_line(new)]),
            (None, None) => return Err("the bridge has no such rule".to_owned()),
        }
        self.files.insert(file, document.to_string());
        Ok(())
    }

    /// The rules of a bridge, in the order of its file.
    pub(crate) fn rules_of(&self, bridge: &str) -> Result<Vec<BridgeRule>, String> {
        let (file, ..) = self.find_bridge(bridge)?;
        let (config, _) = Config::read(&file, &self.files[&file], HOST);
        let own = config.settings.bridges.into_iter().find(|own| own.name == bridge);
        Ok(own.map(|own| own.rules.into()).unwrap_or_default())
    }

    /// Gives a bridge clean sessions at both brokers, or persistent ones.
    pub(crate) fn set_clean_session(&mut self, bridge: &str, is_clean: bool) -> Result<(), String> {
        let (file, mut document, start) = self.find_bridge(bridge)?;
        let mut has_line = false;
        document.edit(|entry| {
            let is_own = entry.section == Some(start)
                && ["cleansession", "local_cleansession"].contains(&entry.name());
            has_line |= is_own && entry.name() == "cleansession";
            is_own.then(|| {
                vec![entry.with_words(|index, _| (index == 0).then(|| is_clean.to_string()))]
            })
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
        let (file, mut document, start) = self.find_bridge(bridge)?;
        let (mut removed, mut above) = (Vec::new(), start - 1);
        // Not two empty lines in a row, and none at the end.
        if above > 0
            && document.lines().nth(above - 1).is_some_and(|(text, _)| text.trim().is_empty())
        {
            above -= 1;
        }
        // Each of its lines goes with the comments above it. Lines of the broker may stand between them.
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

    /// The name of a board's conf file, which is here.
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

    /// The name of the file with a bridge, the file, and the number of the `connection` line.
    fn find_bridge(&self, bridge: &str) -> Result<(String, Document, usize), String> {
        let found = self.files.iter().find_map(|(name, text)| {
            let document = Document::new(text);
            let start =
                document.all("connection").find(|entry| entry.word() == bridge)?.line.number;
            Some((name.clone(), document, start))
        });
        found.ok_or_else(|| {
            format!(
                "{bridge} is not in a config file of this folder: change it in the file that is \
             included"
            )
        })
    }
}
