//! Changes single keys of a program in `scenario.toml`.

use toml_edit::{Array, DocumentMut, Item, Value};

use super::boards::{find_program, set};
use crate::files::folder::Folder;
use crate::program::command::COMMAND;
use crate::program::{self, sensors};

impl Folder {
    /// The keys of all programs, as they are written. Empty if the file has a mistake.
    pub(crate) fn program_keys(&self) -> Vec<toml::Table> {
        let scenario = self.scenario().parse::<toml::Table>().unwrap_or_default();
        let boards = scenario.get("board").and_then(toml::Value::as_array).into_iter().flatten();
        let programs = boards.filter_map(|board| board.get("program")?.as_array()).flatten();
        programs.filter_map(toml::Value::as_table).cloned().collect()
    }

    /// Whether a step or an expectation names a program.
    #[cfg(feature = "live")]
    pub(crate) fn script_names(&self, program: &str) -> bool {
        let mut without = self.clone();
        without.remove_steps(&[program.to_owned()]).is_ok()
            && without.scenario().parse::<toml::Table>().ok() != self.scenario().parse().ok()
    }

    /// `key` may be one in a table of the program: `will.retain`.
    pub(crate) fn set_program_key(
        &mut self,
        program: &str,
        key: &str,
        value: Value,
    ) -> Result<(), String> {
        self.edit_scenario(|document| {
            let table = find_program(document, program)
                .ok_or_else(|| format!("{program} can only be changed in the text"))?;
            match key.split_once('.') {
                None => set(table, key, value),
                Some((outer, key)) => set(
                    table
                        .get_mut(outer)
                        .and_then(Item::as_table_like_mut)
                        .ok_or_else(|| format!("{program} has no `{outer}`"))?,
                    key,
                    value,
                ),
            }
            Ok(())
        })
    }

    /// Lets a command do the work of a built-in program. It keeps its connection, its client id and its sensors.
    pub(crate) fn replace_by_command(
        &mut self,
        program: &str,
        words: &[String],
    ) -> Result<(), String> {
        self.edit_scenario(|document| {
            let table = find_program(document, program)
                .ok_or_else(|| format!("{program} can only be changed in the text"))?;
            let kind = table.get("kind").and_then(Item::as_str).and_then(program::kind);
            let kind = kind.ok_or_else(|| format!("{program} has no kind"))?;
            // The topics of other kinds are filters, and not tables.
            let stays = |key: &str| {
                COMMAND.keys.contains(&key) && (key != "topics" || kind.keys.contains(&"sensors"))
            };
            for key in kind.keys.iter().filter(|key| !stays(key)) {
                table.remove(key);
            }
            set(table, "kind", COMMAND.name.into());
            set(table, "command", words.iter().collect());
            let built_in =
                sensors::keys_of(kind.name).and_then(|keys| keys.parse::<DocumentMut>().ok());
            for key in ["client_id", "sensors"] {
                built_in
                    .as_ref()
                    .and_then(|keys| keys.get(key)?.as_value())
                    .inspect(|own| set(table, key, (*own).clone()));
            }
            let sensors = table
                .get_mut("sensors")
                .and_then(Item::as_array_mut)
                .into_iter()
                .flat_map(Array::iter_mut);
            for sensor in sensors.filter_map(Value::as_inline_table_mut) {
                sensor.remove("every").inspect(|_| sensor.fmt());
            }
            Ok(())
        })
    }
}
