//! Adds, changes and removes boards and their sensors in `scenario.toml`, for the window's editor.
//!
//! A board is one simulated machine: a `[[board]]` table that names the config file of its broker
//! and lists its programs. A program's *own* sensors are those that it publishes. An entry with the
//! key `of` only shows a sensor from elsewhere.
//!
//! The functions below the methods find and change TOML tables without disturbing comments and
//! layout. The other edits use them, too.

use toml_edit::{
    Array, ArrayOfTables, DocumentMut, InlineTable, Item, Table, TableLike, Value, value,
};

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

/// A sensor as the user writes it.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct SensorText {
    pub name: String,
    /// `shut, open` for texts, `10-40` for a number between these, or nothing for OK and KO.
    pub values: String,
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
    pub(crate) fn retitle_after(&mut self, before: &Self) -> Result<(), String> {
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
    pub(crate) fn set_simulated_engine(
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
        self.edit_scenario(|document| {
            for list in ["step", "expect"] {
                let Some(items) = document.get_mut(list).and_then(Item::as_array_of_tables_mut)
                else {
                    continue;
                };
                items.retain(|item| !item.iter().any(|(_, value)| mentions(value, names)));
                if items.is_empty() {
                    document.remove(list);
                }
            }
            Ok(())
        })
    }

    /// The own sensors of a program of the kind `sensors`.
    #[must_use]
    pub fn sensors(&self, program: &str) -> Vec<SensorText> {
        own_sensors(&mut self.document().unwrap_or_default(), program)
            .map(|sensor| sensor_text(sensor))
            .collect()
    }

    /// The value of `key` (`unit` or `every`) for each of a program's own sensors. It is empty for
    /// a sensor without that key.
    pub(crate) fn sensor_keys(&self, program: &str, key: &str) -> Vec<String> {
        let mut document = self.document().unwrap_or_default();
        own_sensors(&mut document, program)
            .map(|sensor| sensor.get(key).map(plain).unwrap_or_default())
            .collect()
    }

    /// Sets `unit` or `every` of a sensor to what the user has typed. An empty text removes the
    /// key.
    pub(crate) fn set_sensor_key(
        &mut self,
        program: &str,
        at: usize,
        key: &str,
        text: &str,
    ) -> Result<(), String> {
        self.edit_scenario(|document| {
            let sensor = own_sensors(document, program).nth(at).ok_or("the sensor is gone")?;
            let text = text.trim();
            let seconds = || {
                text.trim_end_matches(['s', ' '])
                    .replace(',', ".")
                    .parse::<Value>()
                    .ok()
                    .filter(|value| value.is_integer() || value.is_float())
            };
            match key {
                _ if text.is_empty() => drop(sensor.remove(key)),
                "every" => set(
                    sensor,
                    key,
                    seconds().ok_or("the interval is a number of seconds, such as 2.5")?,
                ),
                _ => set(sensor, key, text.into()),
            }
            sensor.fmt();
            Ok(())
        })
    }

    /// Replaces the sensor with the index `at` among a program's own sensors, or removes it if
    /// `new` is none. If no sensor has that index, a new one is added.
    ///
    /// # Errors
    /// When the program has no sensors, or the text of the new one is wrong.
    pub fn change_sensor(
        &mut self,
        program: &str,
        at: usize,
        new: Option<&SensorText>,
    ) -> Result<(), String> {
        let default_name = self.new_numbered("sensor");
        self.edit_scenario(|document| {
            let sensors = sensors_of(document, program)?;
            let is_own = |value: &Value| {
                value.as_inline_table().is_some_and(|sensor| !sensor.contains_key("of"))
            };
            let own_sensors = sensors.iter().enumerate().filter(|(_, value)| is_own(value));
            let place = own_sensors.map(|(at, _)| at).nth(at);
            match (place.and_then(|at| sensors.get_mut(at)), new) {
                (Some(value), Some(new)) => {
                    let sensor =
                        value.as_inline_table_mut().ok_or("this sensor is not a TOML table")?;
                    write_sensor(sensor, new)
                }
                (Some(_), None) => {
                    sensors.remove(place.unwrap_or_default());
                    Ok(())
                }
                (None, new) => {
                    let name = new.map_or("", |new| &new.name);
                    let name = if name.trim().is_empty() { default_name } else { name.to_owned() };
                    let mut sensor = InlineTable::new();
                    let values = new.map_or_else(String::new, |new| new.values.clone());
                    write_sensor(&mut sensor, &SensorText { name, values })?;
                    push(sensors, sensor.into());
                    Ok(())
                }
            }
        })
    }

    /// Appends the first number to `kind` that gives an unused name, such as `sensor1`.
    fn new_numbered(&self, kind: &str) -> String {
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

/// The `[[board]]` tables. It is an error if the boards are written as an inline list.
fn boards(document: &mut DocumentMut) -> Result<&mut ArrayOfTables, String> {
    if document.get("board").and_then(Item::as_array).is_some_and(Array::is_empty) {
        document.remove("board");
    }
    let boards = document.entry("board").or_insert_with(|| ArrayOfTables::new().into());
    boards.as_array_of_tables_mut().ok_or_else(|| {
        let help = "write each board of scenario.toml below its own `[[board]]`: then it can be \
                    changed here";
        help.to_owned()
    })
}

pub(super) fn find_board<'a>(
    document: &'a mut DocumentMut,
    board: &str,
) -> Result<&'a mut Table, String> {
    let found = boards(document)?.iter_mut().find(|table| text(*table, "name") == Some(board));
    found.ok_or_else(|| format!("there is no board {board}"))
}

/// The value of a key, if it is a string.
pub(super) fn text<'a>(table: &'a dyn TableLike, key: &str) -> Option<&'a str> {
    table.get(key)?.as_str()
}

/// The programs of a board, in sections of their own or in one line.
pub(super) fn programs(board: &Table) -> impl Iterator<Item = &dyn TableLike> {
    let programs = board.get("program");
    let sections = programs.and_then(Item::as_array_of_tables).into_iter().flatten();
    let inline = programs.and_then(Item::as_array).into_iter().flatten();
    let sections = sections.map(|table| table as &dyn TableLike);
    sections.chain(inline.filter_map(|value| Some(value.as_inline_table()? as &dyn TableLike)))
}

/// Adds a program to a board. `login` is the user name and the password that it needs.
pub(super) fn add_program(
    document: &mut DocumentMut,
    board: &str,
    mut program: Table,
    login: Option<(&str, &str)>,
) -> Result<(), String> {
    if let Some((user, password)) = login {
        program.extend([("username", user), ("password", password)]);
    }
    match find_board(document, board)?
        .entry("program")
        .or_insert_with(|| ArrayOfTables::new().into())
    {
        Item::ArrayOfTables(programs) => {
            program.decor_mut().set_prefix("\n");
            programs.push(program);
        }
        Item::Value(Value::Array(programs)) => push(programs, program.into_inline_table().into()),
        _ => return Err("the programs of this board are not a TOML list".to_owned()),
    }
    Ok(())
}

fn sensors_of<'a>(document: &'a mut DocumentMut, program: &str) -> Result<&'a mut Array, String> {
    let sensors =
        find_program(document, program).and_then(|table| table.get_mut("sensors")?.as_array_mut());
    sensors.ok_or_else(|| format!("{program} has no sensors that can be changed here"))
}

pub(super) fn find_program<'a>(
    document: &'a mut DocumentMut,
    program: &str,
) -> Option<&'a mut dyn TableLike> {
    for board in boards(document).ok()?.iter_mut() {
        let Some(programs) = board.get_mut("program") else { continue };
        let found = match programs {
            Item::ArrayOfTables(tables) => {
                let mut tables = tables.iter_mut();
                let table = tables.find(|table| text(*table, "name") == Some(program));
                table.map(|table| table as &mut dyn TableLike)
            }
            Item::Value(Value::Array(values)) => {
                let mut tables = values.iter_mut().filter_map(Value::as_inline_table_mut);
                let table = tables.find(|table| text(*table, "name") == Some(program));
                table.map(|table| table as &mut dyn TableLike)
            }
            _ => None,
        };
        if found.is_some() {
            return found;
        }
    }
    None
}

fn own_sensors<'a>(
    document: &'a mut DocumentMut,
    program: &str,
) -> impl Iterator<Item = &'a mut InlineTable> + use<'a> {
    let sensors = sensors_of(document, program).into_iter().flat_map(Array::iter_mut);
    sensors.filter_map(Value::as_inline_table_mut).filter(|sensor| !sensor.contains_key("of"))
}

/// Appends a value with the indentation of the last one, so on a new line if that has its own.
pub(super) fn push(values: &mut Array, mut value: Value) {
    let last = values.iter().last().map(|last| last.decor().clone());
    match last {
        Some(decor) => {
            let prefix = decor.prefix().and_then(|prefix| prefix.as_str()).unwrap_or(" ");
            // A comment above the last value is not about the new one.
            let prefix =
                prefix.rsplit_once('\n').map_or(prefix.to_owned(), |(_, end)| format!("\n{end}"));
            let prefix = if prefix.is_empty() { " ".to_owned() } else { prefix };
            value.decor_mut().set_prefix(prefix);
            value.decor_mut().set_suffix("");
            values.push_formatted(value);
        }
        None => values.push(value),
    }
}

/// Changes a value, and keeps the comment behind it.
pub(super) fn set(table: &mut dyn TableLike, key: &str, value: Value) {
    match table.get_mut(key).and_then(Item::as_value_mut) {
        Some(old) => {
            let decor = old.decor().clone();
            *old = value;
            *old.decor_mut() = decor;
        }
        None => drop(table.insert(key, Item::Value(value))),
    }
}

/// A value as the user would type it: a string has no quotes.
pub(super) fn plain(value: &Value) -> String {
    value.as_str().map_or_else(|| value.to_string().trim().to_owned(), str::to_owned)
}

fn sensor_text(sensor: &InlineTable) -> SensorText {
    let list = |key: &str, between: &str| {
        let values = sensor.get(key)?.as_array()?;
        Some(values.iter().map(plain).collect::<Vec<_>>().join(between))
    };
    let values = list("values", ", ").or_else(|| list("range", " to ")).unwrap_or_default();
    SensorText { name: sensor.get("name").map(plain).unwrap_or_default(), values }
}

/// Writes the name and the values that the user has typed into a sensor's table, where they differ.
fn write_sensor(sensor: &mut InlineTable, new: &SensorText) -> Result<(), String> {
    let old = sensor_text(sensor);
    let name = new.name.trim();
    if name.is_empty() {
        return Err("a sensor needs a name".to_owned());
    }
    if name.contains(['+', '#']) || name.contains(char::is_control) {
        return Err(
            "the name of a sensor is a part of its topic: write it without + and #".to_owned()
        );
    }
    if old.name != name {
        let number = name.parse::<i64>().ok().filter(|number| (1..=255).contains(number));
        set(sensor, "name", number.map_or_else(|| name.into(), Value::from));
    }
    if old.values == new.values {
        return Ok(());
    }
    let values = parse_values(&new.values)?;
    // These keys are about the old values.
    for key in ["values", "range", "step", "ok", "start"] {
        sensor.remove(key);
    }
    let is_number = matches!(values, SensorValues::Range(_));
    match values {
        SensorValues::Range(ends) => set(sensor, "range", Value::Array(ends)),
        SensorValues::List(list) => set(sensor, "values", Value::Array(list)),
        SensorValues::OkOrKo => {}
    }
    if is_number && !sensor.contains_key("every") {
        set(sensor, "every", 5.into());
    } else if !is_number && old.values.contains(" to ") {
        sensor.remove("every");
    }
    // Blanks only between the braces and the text: `{ name = "pump", values = … }`.
    let count = sensor.len();
    for (at, (_, value)) in sensor.iter_mut().enumerate() {
        value.decor_mut().set_suffix(if at + 1 == count { " " } else { "" });
    }
    Ok(())
}

/// The values that a sensor can have.
enum SensorValues {
    OkOrKo,
    List(Array),
    /// Any number between the two in the array.
    Range(Array),
}

/// Parses [`SensorText::values`]: `shut, open` is a list, and `10-40` or `10 to 40` is a range.
fn parse_values(text: &str) -> Result<SensorValues, String> {
    let number = |text: &str| {
        let text = text.trim();
        let whole = text.parse::<i64>().ok().map(Value::from);
        whole.or_else(|| {
            text.parse::<f64>().ok().filter(|number| number.is_finite()).map(Value::from)
        })
    };
    let text = text.trim();
    // The first character may be the sign of a negative number.
    let dash =
        text.char_indices().skip(1).find(|(_, c)| *c == '-').map(|(at, _)| text.split_at(at));
    let ends = text.split_once(" to ").or(dash.map(|(least, most)| (least, &most[1..])));
    if let Some((least, most)) = ends
        && let Some(least) = number(least)
        && let Some(most) = number(most)
    {
        return Ok(SensorValues::Range(Array::from_iter([least, most])));
    }
    let values = text.split(',').map(str::trim).filter(|value| !value.is_empty());
    let values: Array = values.map(|value| number(value).unwrap_or_else(|| value.into())).collect();
    if values.len() == 1 {
        return Err(format!(
            "write at least two values, such as `shut, {text}`, or a range such as `10 to 40`"
        ));
    }
    Ok(if values.is_empty() { SensorValues::OkOrKo } else { SensorValues::List(values) })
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

/// Clears the positions that a table and its inner tables had in their document. In another
/// document, they are then written behind the table that comes before them.
fn clear_positions(table: &mut Table) {
    table.set_position(None);
    for (_, item) in table.iter_mut() {
        match item {
            Item::Table(table) => clear_positions(table),
            Item::ArrayOfTables(tables) => tables.iter_mut().for_each(clear_positions),
            Item::None | Item::Value(_) => {}
        }
    }
}

/// The section of a board, as text.
pub(super) fn section_of(document: &mut DocumentMut, board: &str) -> Result<String, String> {
    let mut board = find_board(document, board)?.clone();
    clear_positions(&mut board);
    board.decor_mut().set_prefix("");
    let mut boards = ArrayOfTables::new();
    boards.push(board);
    let mut copy = DocumentMut::new();
    copy.insert("board", Item::ArrayOfTables(boards));
    Ok(copy.to_string())
}
