//! Gives a sensor another name, also in the rules of bridges, on displays, and in the script.

use toml_edit::visit_mut::{VisitMut, visit_table_like_mut};
use toml_edit::{Item, TableLike};

use super::boards::{SensorText, plain, set, text};
use crate::files::folder::Folder;
use crate::mqtt::{BridgeRule, Topic};

impl Folder {
    /// As [`Folder::change_sensor`], and what names the sensor follows.
    pub(crate) fn edit_sensor(
        &mut self,
        program: &str,
        at: usize,
        new: &SensorText,
    ) -> Result<(), String> {
        let (old, name) =
            (self.sensors(program).get(at).map(|sensor| sensor.name.clone()), new.name.trim());
        let Some(old) = old.filter(|old| old != name) else {
            return self.change_sensor(program, at, Some(new));
        };
        let (boards, displays, before) = (self.boards(), self.displays(), self.published(program));
        let owners = boards
            .iter()
            .flat_map(|board| &board.programs)
            .filter(|own| own.setup.facts.buttons().any(|sensor| sensor.as_str() == old));
        let board = boards
            .iter()
            .find(|board| board.programs.iter().any(|own| own.name == program))
            .ok_or("the program is gone")?;
        let mut rename = Rename {
            old: &old,
            new: name,
            owner: [program, &board.name, &board.title],
            is_only: owners.count() == 1,
            is_inside: false,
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
        let after = self.published(program);
        for bridge in self.confs().flat_map(|(_, conf)| conf.settings.bridges).collect::<Vec<_>>() {
            for rule in bridge.rules.iter() {
                let Some((_, topic)) = before
                    .iter()
                    .zip(&after)
                    .find(|(old, new)| old != new && old.as_str() == rule.pattern())
                else {
                    continue;
                };
                let renamed = BridgeRule::new(
                    topic.as_str(),
                    rule.direction(),
                    rule.qos(),
                    rule.local_prefix(),
                    rule.remote_prefix(),
                );
                self.change_rule(
                    &bridge.name,
                    Some(rule),
                    Some(&renamed.map_err(|why| why.to_string())?),
                )?;
            }
        }
        // With the new rules, the topics have their prefixes again.
        self.refresh_displays()
    }

    fn published(&self, program: &str) -> Vec<Topic> {
        let programs = self
            .boards()
            .into_iter()
            .flat_map(|board| board.programs)
            .filter(|own| own.name == program);
        programs.flat_map(|own| own.setup.facts.publishes.clone()).map(|(topic, _)| topic).collect()
    }
}

struct Rename<'a> {
    old: &'a str,
    new: &'a str,
    /// The names of the sensor's program and of its board.
    owner: [&'a str; 3],
    /// Whether no other board has a sensor with the old name.
    is_only: bool,
    /// Whether the last program was its own.
    is_inside: bool,
}

impl VisitMut for Rename<'_> {
    fn visit_table_like_mut(&mut self, table: &mut dyn TableLike) {
        if table.contains_key("kind") {
            self.is_inside = text(table, "name") == Some(self.owner[0]);
        }
        let owner = ["program", "of", "from"].into_iter().find_map(|key| text(table, key));
        if self.is_only || owner.map_or(self.is_inside, |owner| self.owner.contains(&owner)) {
            let key = if table.contains_key("of") { "name" } else { "sensor" };
            if table.get(key).and_then(Item::as_value).is_some_and(|name| plain(name) == self.old) {
                set(table, key, self.new.into());
            }
            if let Some(names) = table.get_mut("sensors").and_then(Item::as_array_mut) {
                let at = names.iter().position(|name| plain(name) == self.old);
                at.map(|at| names.replace(at, self.new));
            }
        }
        visit_table_like_mut(self, table);
    }
}
