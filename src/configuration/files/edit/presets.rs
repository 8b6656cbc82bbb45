//! Adds, renames and removes the sensors of the dual board's monitors, which are
//! [presets](preset). The first such edit writes the sensors of all presets into `scenario.toml`.
//!
//! Other programs show these sensors under the same names and keys, and their lists follow.

use toml_edit::visit_mut::{VisitMut, visit_table_like_mut};
use toml_edit::{Array, ArrayOfTables, DocumentMut, InlineTable, Item, TableLike, Value};
use twinboard_messaging::program::SensorName;
use twinboard_messaging::program::sensors::{Sensor, preset};

use super::tables::{find_program, plain, push, set, text};
use crate::files::folder::Folder;

/// A longer name would not fit on a tile.
const MAX_NAME: usize = 30;

impl Folder {
    /// Writes out the sensors of all presets, so that they can be edited like any others.
    pub fn write_preset_sensors(&mut self) -> Result<(), String> {
        let programs: Vec<_> = self.boards().into_iter().flat_map(|board| board.programs).collect();
        self.edit_scenario(|document| {
            for program in programs {
                if let Some(table) = find_program(document, &program.name) {
                    write_out(table, &["sensors"]);
                }
            }
            Ok(())
        })
    }

    /// Adds a sensor with the next number to a monitor, and to all that show its last one. It
    /// skips each number that `was_used`, or it would get the state of a removed sensor.
    pub fn add_preset_sensor(
        &mut self,
        program: &str,
        was_used: impl Fn(u8) -> bool,
    ) -> Result<(), String> {
        let all = self.described_sensors(|_| true);
        let is_free = |number: &u8| {
            let key = format!("sensor_{number}");
            !was_used(*number)
                && all
                    .iter()
                    .all(|sensor| sensor.name.shown_number() != Some(*number) && sensor.key != key)
        };
        let number = (1..=u8::MAX).find(is_free).ok_or("no number is left for a sensor")?;
        let last = self.own_sensors(program).pop().ok_or("it has no sensors of its own")?;
        self.edit_lists_with(&last, |list, at| {
            let name = Value::from(i64::from(number));
            let Some(sibling) = list.get(at).and_then(Value::as_inline_table) else {
                return push(list, name);
            };
            let key = format!("sensor_{number}").into();
            let mut entry = InlineTable::from_iter([("name", name), ("key", key)]);
            let source = sibling.iter().filter(|(key, _)| ["of", "bridged"].contains(key));
            entry.extend(source.map(|(key, value)| (key, value.clone())));
            entry.fmt();
            // The sensors of one board stay together.
            push(list, entry.into());
            let entry = list.remove(list.len() - 1);
            list.insert_formatted(at + 1, entry);
        })
    }

    /// Renames the sensor with the index `at` among a monitor's own ones. It keeps its key.
    pub fn rename_preset_sensor(
        &mut self,
        program: &str,
        at: usize,
        typed: &str,
    ) -> Result<(), String> {
        // The windows call the sensor `4` "Sensor 4".
        let lower = typed.trim().to_lowercase();
        let number = lower.strip_prefix("sensor").and_then(|rest| rest.trim().parse::<u8>().ok());
        let name = number.map_or_else(|| typed.trim().into(), SensorName::from);
        if name.as_str().chars().count() > MAX_NAME {
            return Err(format!("a name has at most {MAX_NAME} characters"));
        }
        let old = self.own_sensors(program).into_iter().nth(at).ok_or("the sensor is gone")?;
        let is_namesake = |other: &Sensor| {
            other.name != old.name
                && other.name.label().to_lowercase() == name.label().to_lowercase()
        };
        if self.described_sensors(|_| true).iter().any(is_namesake) {
            return Err(format!("there is a sensor \"{name}\" already"));
        }
        self.write_preset_sensors()?;
        let mut new = self.sensors(program).into_iter().nth(at).ok_or("the sensor is gone")?;
        new.name = name.to_string();
        self.edit_sensor(program, at, &new)
    }

    /// Removes the sensor with the index `at` among a monitor's own ones, with its tiles, and with
    /// the steps, sentences and expectations about it.
    pub fn remove_preset_sensor(&mut self, program: &str, at: usize) -> Result<(), String> {
        let own = self.own_sensors(program);
        let sensor = own.get(at).ok_or("the sensor is gone")?;
        if own.len() == 1 {
            return Err("a monitor needs at least one sensor".to_owned());
        }
        self.edit_lists_with(sensor, |list, at| drop(list.remove(at)))?;
        let is_about_it = |item: &Item| names_sensor(item, sensor.name.as_str());
        self.remove_sentences_about(is_about_it)?;
        self.remove_steps_with(is_about_it)
    }

    /// Removes the sentence of each step that `fits`. It is the last `say` up to that step.
    fn remove_sentences_about(&mut self, fits: impl Fn(&Item) -> bool) -> Result<(), String> {
        self.edit_scenario(|document| {
            let steps = document.get_mut("step").and_then(Item::as_array_of_tables_mut);
            let steps: Vec<_> = steps.into_iter().flat_map(ArrayOfTables::iter_mut).collect();
            let mut is_outdated = false;
            for step in steps.into_iter().rev() {
                is_outdated |= step.iter().any(|(_, value)| fits(value));
                if is_outdated && step.remove("say").is_some() {
                    is_outdated = false;
                }
            }
            Ok(())
        })
    }

    /// The sensors and tiles of the programs with these names.
    fn described_sensors(&self, is_wanted: impl Fn(&str) -> bool) -> Vec<Sensor> {
        let programs = self.boards().into_iter().flat_map(|board| board.programs);
        let wanted = programs.filter(|program| is_wanted(&program.name));
        wanted.flat_map(|program| program.setup.sensors.to_vec()).collect()
    }

    fn own_sensors(&self, program: &str) -> Vec<Sensor> {
        let mut sensors = self.described_sensors(|name| name == program);
        sensors.retain(Sensor::is_own);
        sensors
    }

    /// Calls `edit` with each list `sensors` of a program or a topic that has this sensor, and with
    /// its index there.
    fn edit_lists_with(
        &mut self,
        sensor: &Sensor,
        edit: impl Fn(&mut Array, usize),
    ) -> Result<(), String> {
        self.write_preset_sensors()?;
        self.edit_scenario(|document| {
            SensorLists { sensor, edit }.visit_document_mut(document);
            Ok(())
        })
    }
}

/// Writes the defaults for these keys into the table of a program, if it is a preset.
pub(super) fn write_out(program: &mut dyn TableLike, keys: &[&str]) {
    let kind = text(program, "kind").unwrap_or_default();
    let Some(usual) = preset::text_of(kind) else { return };
    let mut defaults: DocumentMut = usual.parse().expect("a preset is valid");
    if let Some(Ok(sensors)) = program
        .get("sensors")
        .and_then(Item::as_value)
        .map(|list| list.clone().decorated("", "").to_string().parse())
    {
        let topics = preset::defaults(kind, Some(&sensors))["topics"].to_string();
        defaults["topics"] = topics.parse().expect("it was written as TOML");
    }
    for key in keys {
        if !program.contains_key(key)
            && let Some(value) = defaults.get(key).and_then(Item::as_value)
        {
            set(program, key, value.clone());
        }
    }
}

struct SensorLists<'a, F> {
    sensor: &'a Sensor,
    edit: F,
}

impl<F: Fn(&mut Array, usize)> VisitMut for SensorLists<'_, F> {
    fn visit_table_like_mut(&mut self, table: &mut dyn TableLike) {
        if let Some(list) = table.get_mut("sensors").and_then(Item::as_array_mut) {
            let has_name = |name: &Value| plain(name) == self.sensor.name.as_str();
            let found = list.iter().position(|item| match item.as_inline_table() {
                None => has_name(item),
                Some(entry) => {
                    entry.get("name").is_some_and(has_name)
                        && text(entry, "key").unwrap_or(self.sensor.name.as_str())
                            == self.sensor.key
                        && !entry.contains_key("topic")
                }
            });
            // The topics of a program without this sensor can only name another one.
            let Some(at) = found else { return };
            (self.edit)(list, at);
        }
        visit_table_like_mut(self, table);
    }
}

fn names_sensor(item: &Item, name: &str) -> bool {
    let Some(table) = item.as_table_like() else { return false };
    table.get("sensor").and_then(Item::as_value).is_some_and(|sensor| plain(sensor) == name)
        || table.iter().any(|(_, inner)| names_sensor(inner, name))
}
