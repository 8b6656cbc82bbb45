//! Adds, changes and removes the boards of a scenario, with their config files.

use toml_edit::{Array, DocumentMut, Item, Table, Value, value};

use super::tables::{add_program, boards, clear_positions, find_board, programs, set, text};
use crate::conf::mosquitto::{DEFAULT_PORT, parse_address};
use crate::conf::scenario::write::quoted;
use crate::files::folder::Folder;
use crate::files::localize::free_port;

/// What a new board has.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Template {
    /// A broker, a program with a sensor, and one that shows what arrives.
    Sensors,
    /// A broker, and a program that shows what arrives.
    Display,
    Broker,
    /// A broker with the limits of a public service, by its id.
    Service(&'static str),
}

impl Folder {
    /// Adds a board with a broker. Returns its name.
    ///
    /// # Errors
    /// When the boards are written in a way that cannot be continued.
    pub fn add_board(&mut self, template: Template, title: &str) -> Result<String, String> {
        let name = self.new_name(title);
        let port = free_port(DEFAULT_PORT, &mut self.ports());
        let title = title.trim();
        let title = quoted(if title.is_empty() { &name } else { title });
        let mut text =
            format!("[[board]]\nname = \"{name}\"\ntitle = {title}\nconf = \"{name}.conf\"\n");
        if template == Template::Sensors {
            let sensor = self.new_numbered("sensor");
            text.push_str(&format!(
                "\n[[board.program]]\nname = \"{name}_sensors\"\nkind = \"sensors\"\n\
                 heading = \"{{board}} sensors\"\n\
                 sensors = [\n    {{ name = \"{sensor}\" }},\n]\n\
                 topics = [{{ topic = \"{name}/{{sensor}}\", publish = true, \
                 payload = \"plain\" }}]\n"
            ));
        }
        if matches!(template, Template::Sensors | Template::Display) {
            text.push_str(&format!(
                "\n[[board.program]]\nname = \"{name}_reader\"\nkind = \"client\"\n\
                 topics = [\"#\"]\n"
            ));
        }
        let limits = match template {
            Template::Service(service) => format!("service {service}\n"),
            _ => String::new(),
        };
        let conf = format!(
            "listener {port} 127.0.0.1\nallow_anonymous true\n\n\
             persistence true\npersistence_file {name}.db\n\
             # Without these two lines, mosquitto loses its newest messages if it is killed.\n\
             autosave_on_changes true\nautosave_interval 1\n{limits}"
        );
        self.paste_board(&text)?;
        self.files.insert(format!("{name}.conf"), conf);
        Ok(name)
    }

    /// Replaces the title of a built-in system and removes its description, if an edit has changed
    /// the number of its boards. `before` is the system before that edit.
    pub fn retitle_after(&mut self, before: &Self) -> Result<(), String> {
        let title =
            |folder: &Self| Some(folder.document().ok()?.get("title")?.as_str()?.to_owned());
        let mut built_in =
            crate::conf::builtin::NAMES.iter().filter_map(|name| Self::builtin(name));
        if self.boards().len() == before.boards().len()
            || !built_in.any(|folder| title(&folder) == title(self))
        {
            return Ok(());
        }
        self.edit_scenario(|document| {
            set(document.as_table_mut(), "title", "My system".into());
            document.remove("description");
            Ok(())
        })
    }

    /// Adds the boards in a piece of `scenario.toml`.
    pub(super) fn paste_board(&mut self, text: &str) -> Result<(), String> {
        let mut new: DocumentMut = text.parse().map_err(|error| format!("{error}"))?;
        let new = new.remove("board").and_then(|boards| boards.into_array_of_tables().ok());
        let new = new.ok_or("the text has no `[[board]]`")?;
        self.edit_scenario(|document| {
            let boards = boards(document)?;
            for mut board in new {
                clear_positions(&mut board);
                board.decor_mut().set_prefix("\n");
                boards.push(board);
            }
            Ok(())
        })
    }

    /// Adds a plain client to the broker of a board. `login` are the user name and the password
    /// that it needs.
    ///
    /// # Errors
    /// When there is no such board.
    pub fn add_client(&mut self, board: &str, login: Option<(&str, &str)>) -> Result<(), String> {
        let name = self.new_numbered("client");
        let mut client = Table::from_iter([("name", &*name), ("kind", "client")]);
        client.insert("topics", value(Array::from_iter(["#"])));
        self.edit_scenario(|document| add_program(document, board, client, login))
    }

    /// Gives a board another title. Its name stays, because other files have it, too.
    ///
    /// # Errors
    /// When there is no such board.
    pub fn rename_board(&mut self, board: &str, title: &str) -> Result<(), String> {
        self.edit_scenario(|document| {
            set(find_board(document, board)?, "title", title.trim().into());
            Ok(())
        })
    }

    /// Changes the engine of a board, if this makes a difference in simulated time.
    #[cfg(feature = "live")]
    pub fn set_simulated_engine(
        &mut self,
        board: &str,
        engine: &crate::conf::Engine,
    ) -> Result<(), String> {
        let is_mosquitto = |engine: &crate::conf::Engine| *engine == crate::conf::Engine::Mosquitto;
        let makes_difference = self
            .boards()
            .iter()
            .any(|old| old.name == board && is_mosquitto(&old.engine) != is_mosquitto(engine));
        if !makes_difference {
            return Ok(());
        }
        self.set_engine(board, engine)
    }

    /// Gives a board an engine that runs on this machine.
    pub fn set_engine(&mut self, board: &str, engine: &crate::conf::Engine) -> Result<(), String> {
        self.edit_scenario(|document| {
            if let Some(boards) = document.get_mut("board") {
                *boards = std::mem::take(boards)
                    .into_array_of_tables()
                    .map_or_else(|same| same, Item::from);
            }
            let board = find_board(document, board)?;
            board.remove("address");
            set(board, "engine", engine.name().into());
            Ok(())
        })
    }

    /// Says on which machine the broker of a board will run: `HOST` or `HOST:PORT`.
    ///
    /// # Errors
    /// When this is no address, or there is no such board.
    pub fn set_machine(&mut self, board: &str, address: &str) -> Result<(), String> {
        let parsed = parse_address(address)?;
        let address = if parsed.port == DEFAULT_PORT && !parsed.host.contains(':') {
            parsed.host
        } else {
            parsed.to_string()
        };
        self.edit_scenario(|document| {
            set(find_board(document, board)?, "machine", address.into());
            Ok(())
        })
    }

    /// Removes a board with its conf file, the bridges to it, and the steps and expectations that
    /// name a part of it.
    ///
    /// # Errors
    /// When there is no such board.
    pub fn remove_board(&mut self, board: &str) -> Result<(), String> {
        let conf = self.conf_of(board).ok();
        let (removed, is_shared) = self.edit_scenario(|document| {
            let boards = boards(document)?;
            let at = boards.iter().position(|found| text(found, "name") == Some(board));
            let at = at.ok_or_else(|| format!("there is no board {board}"))?;
            let removed = boards.get(at).cloned().unwrap_or_default();
            boards.remove(at);
            let is_shared =
                boards.iter().any(|other| text(other, "conf") == text(&removed, "conf"));
            if boards.is_empty() {
                document.insert("board", value(Array::new()));
            }
            Ok((removed, is_shared))
        })?;
        let names = programs(&removed).filter_map(|program| text(program, "name"));
        let mut names: Vec<_> = names.chain([board]).map(str::to_owned).collect();
        if let Some(conf) = conf
            && !is_shared
        {
            names.extend(self.bridges_of(&conf));
            for bridge in self.bridges_to(&conf) {
                self.remove_bridge(&bridge)?;
            }
            self.files.remove(&conf);
        }
        self.remove_steps(&names)
    }

    /// Removes the steps and expectations that name one of these parts.
    pub(super) fn remove_steps(&mut self, names: &[String]) -> Result<(), String> {
        self.remove_steps_with(|value| mentions(value, names))
    }

    /// Removes the steps and the expectations that have such a value.
    pub(super) fn remove_steps_with(&mut self, fits: impl Fn(&Item) -> bool) -> Result<(), String> {
        self.edit_scenario(|document| {
            for list in ["step", "expect"] {
                let Some(items) = document.get_mut(list).and_then(Item::as_array_of_tables_mut)
                else {
                    continue;
                };
                items.retain(|item| !item.iter().any(|(_, value)| fits(value)));
                if items.is_empty() {
                    document.remove(list);
                }
            }
            Ok(())
        })
    }

    /// Appends the first number to `kind` that gives an unused name, such as `sensor1`.
    pub(super) fn new_numbered(&self, kind: &str) -> String {
        let taken = self.names();
        // The windows call the sensors `1` and `sensor1` by the same name.
        let programs = self.boards().into_iter().flat_map(|board| board.programs);
        let sensors = programs.flat_map(|program| program.setup.facts.sensors.clone());
        let shown: Vec<_> = sensors.map(|(sensor, _)| sensor.title().replace(' ', "")).collect();
        let mut numbered =
            (1..).map(|number| format!("{kind}{number}")).filter(|name| !shown.contains(name));
        numbered
            .find(|name| !taken.contains(name) && !self.scenario().contains(&quoted(name)))
            .unwrap_or_default()
    }
}

/// Whether a value has one of these names in it.
fn mentions(item: &Item, names: &[String]) -> bool {
    let is_name =
        |text: Option<&str>| text.is_some_and(|text| names.iter().any(|name| name == text));
    match item {
        Item::Value(Value::InlineTable(table)) => {
            table.iter().any(|(_, value)| mentions(&Item::Value(value.clone()), names))
        }
        Item::Value(value) => is_name(value.as_str()),
        Item::Table(table) => table.iter().any(|(_, item)| mentions(item, names)),
        Item::None | Item::ArrayOfTables(_) => false,
    }
}
