//! Changes single keys of a program in `scenario.toml`, for the editor in the window.

use toml_edit::{Item, Value};
use twinboard_messaging::program;
use twinboard_messaging::program::command::COMMAND;

use super::presets::write_out;
use super::tables::{find_program, set};
use crate::files::folder::Folder;

impl Folder {
    /// The keys of all programs, as they are written. Empty if the file has a mistake.
    pub fn program_keys(&self) -> Vec<toml::Table> {
        let scenario = self.scenario().parse::<toml::Table>().unwrap_or_default();
        let boards = scenario.get("board").and_then(toml::Value::as_array).into_iter().flatten();
        let programs = boards.filter_map(|board| board.get("program")?.as_array()).flatten();
        programs.filter_map(toml::Value::as_table).cloned().collect()
    }

    /// Whether a step or an expectation names a program.
    #[cfg(feature = "live")]
    pub fn script_names(&self, program: &str) -> bool {
        let mut without = self.clone();
        without.remove_steps(&[program.to_owned()]).is_ok()
            && without.scenario().parse::<toml::Table>().ok() != self.scenario().parse().ok()
    }

    /// Sets a key of a program. A key with a dot, such as `will.retain`, is in an inner table.
    pub fn set_program_key(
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
                Some((outer, key)) => {
                    let inner = table.get_mut(outer).and_then(Item::as_table_like_mut);
                    let inner = inner.ok_or_else(|| format!("{program} has no `{outer}`"))?;
                    set(inner, key, value);
                }
            }
            Ok(())
        })
    }

    /// Lets a command do the work of a built-in program. It keeps its connection, its client id and
    /// its sensors.
    pub fn replace_by_command(&mut self, program: &str, words: &[String]) -> Result<(), String> {
        self.edit_scenario(|document| {
            let table = find_program(document, program)
                .ok_or_else(|| format!("{program} can only be changed in the text"))?;
            let kind = table.get("kind").and_then(Item::as_str).and_then(program::kind);
            let kind = kind.ok_or_else(|| format!("{program} has no kind"))?;
            // `topics` stays only for kinds with sensors. Others have filters there, not tables.
            let stays = |key: &str| {
                COMMAND.keys.contains(&key) && (key != "topics" || kind.keys.contains(&"sensors"))
            };
            for key in kind.keys.iter().filter(|key| !stays(key)) {
                table.remove(key);
            }
            set(table, "command", words.iter().collect());
            write_out(table, &["client_id", "sensors"]);
            set(table, "kind", COMMAND.name.into());
            if let Some(sensors) = table.get_mut("sensors").and_then(Item::as_array_mut) {
                for sensor in sensors.iter_mut().filter_map(Value::as_inline_table_mut) {
                    if sensor.remove("every").is_some() {
                        sensor.fmt();
                    }
                }
            }
            Ok(())
        })
    }
}
