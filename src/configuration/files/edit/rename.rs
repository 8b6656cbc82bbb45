//! Renames a sensor wherever a system refers to it: in the steps and expectations of
//! `scenario.toml`, on the displays of other boards, and in the rules of bridges.
//!
//! A sensor's name is often a part of its topic. If `door` becomes `gate`, the rule `topic
//! garden/door out` must become `topic garden/gate out`, or it would match nothing.

use toml_edit::visit_mut::{VisitMut, visit_table_like_mut};
use toml_edit::{Item, TableLike};
use twinboard_messaging::mqtt::{BridgeRule, Topic};

use super::sensors::SensorText;
use super::tables::{plain, set, text};
use crate::conf::scenario::Board;
use crate::files::folder::Folder;

impl Folder {
    /// Changes a sensor as [`Folder::change_sensor`] does, and updates all references to it.
    pub fn edit_sensor(
        &mut self,
        program: &str,
        at: usize,
        new: &SensorText,
    ) -> Result<(), String> {
        let before = self.published_sensor(program, at);
        self.change_and_rename(program, at, new)?;
        match before.zip(self.published_sensor(program, at)) {
            Some((before, after)) => self.update_tiles(&before, &after),
            None => Ok(()),
        }
    }

    fn change_and_rename(
        &mut self,
        program: &str,
        at: usize,
        new: &SensorText,
    ) -> Result<(), String> {
        let name = new.name.trim();
        let old = self.sensors(program).get(at).map(|sensor| sensor.name.clone());
        let Some(old) = old.filter(|old| old != name) else {
            return self.change_sensor(program, at, Some(new));
        };
        let boards = self.boards();
        let displays = self.displays();
        let old_topics = self.published_topics(program);
        let owners = boards.iter().flat_map(|board| &board.programs).filter(|candidate| {
            candidate.setup.facts.buttons().any(|sensor| sensor.as_str() == old)
        });
        let board = boards
            .iter()
            .find(|board| board.programs.iter().any(|candidate| candidate.name == program))
            .ok_or("the program is gone")?;
        let mut rename = SensorRename {
            old: &old,
            new: name,
            program,
            board,
            is_unique: owners.count() == 1,
            is_in_program: false,
        };
        self.change_sensor(program, at, Some(new))?;
        self.edit_scenario(|document| {
            rename.visit_document_mut(document);
            Ok(())
        })?;
        for (display, mut sensors) in displays {
            if sensors.remove(&(board.name.clone(), old.clone())) {
                sensors.insert((board.name.clone(), name.to_owned()));
            }
            self.show_sensors(&display, &sensors)?;
        }
        self.rename_in_rules(&old_topics, &self.published_topics(program))?;
        // Only now do the rules match the new topics, and give them their prefixes at the displays.
        self.refresh_displays()
    }

    /// Gives each bridge rule whose pattern is one of `old_topics` the new topic at the same index.
    fn rename_in_rules(
        &mut self,
        old_topics: &[Topic],
        new_topics: &[Topic],
    ) -> Result<(), String> {
        let bridges: Vec<_> = self.confs().flat_map(|(_, conf)| conf.settings.bridges).collect();
        for bridge in bridges {
            for rule in bridge.rules.iter() {
                let mut pairs = old_topics.iter().zip(new_topics);
                let changed = pairs.find(|(old, new)| old != new && old.as_str() == rule.pattern());
                let Some((_, topic)) = changed else { continue };
                let renamed = BridgeRule::new(
                    topic.as_str(),
                    rule.direction(),
                    rule.qos(),
                    rule.local_prefix(),
                    rule.remote_prefix(),
                )
                .map_err(|why| why.to_string())?;
                self.change_rule(&bridge.name, Some(rule), Some(&renamed))?;
            }
        }
        Ok(())
    }

    fn published_topics(&self, program_name: &str) -> Vec<Topic> {
        self.boards()
            .into_iter()
            .flat_map(|board| board.programs)
            .filter(|program| program.name == program_name)
            .flat_map(|program| program.setup.facts.publishes.clone())
            .map(|(topic, _)| topic)
            .collect()
    }
}

/// Walks through `scenario.toml`, and replaces the references to one sensor.
struct SensorRename<'a> {
    old: &'a str,
    new: &'a str,
    /// The name of the program that has the sensor.
    program: &'a str,
    board: &'a Board,
    /// Whether no other program has a sensor with the old name.
    is_unique: bool,
    /// Whether the program that was visited last is the one with the sensor.
    is_in_program: bool,
}

impl VisitMut for SensorRename<'_> {
    fn visit_table_like_mut(&mut self, table: &mut dyn TableLike) {
        if table.contains_key("kind") {
            self.is_in_program = text(table, "name") == Some(self.program);
        }
        let owner = ["program", "of", "from"].into_iter().find_map(|key| text(table, key));
        let has_same_owner = match owner {
            Some(owner) => [self.program, &self.board.name, &self.board.title].contains(&owner),
            None => self.is_in_program,
        };
        if self.is_unique || has_same_owner {
            let key = if table.contains_key("of") { "name" } else { "sensor" };
            if table.get(key).and_then(Item::as_value).is_some_and(|name| plain(name) == self.old) {
                set(table, key, self.new.into());
            }
            if let Some(names) = table.get_mut("sensors").and_then(Item::as_array_mut) {
                let at = names.iter().position(|name| plain(name) == self.old);
                if let Some(at) = at {
                    names.replace(at, self.new);
                }
            }
        }
        visit_table_like_mut(self, table);
    }
}
