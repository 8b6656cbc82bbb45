//! Generates the display with which a board shows the sensors of others.
//!
//! The user only chooses sensors. This file writes one `[[board.program]]` for them into
//! `scenario.toml`, which subscribes to each sensor's topic as it arrives at that board, after
//! bridges have changed its prefix. A comment marks the program as generated, and it is written
//! anew when a sensor or a bridge changes.

use std::collections::{BTreeSet, VecDeque};

use toml_edit::{
    Array, ArrayOfTables, DocumentMut, InlineTable, Item, Table, TableLike, Value, value,
};
use twinboard_messaging::mqtt::{BridgeRules, Direction, Topic};

use super::tables::{find_board, plain, programs, text};
use crate::files::folder::Folder;

/// This comment stands above a generated display.
pub(crate) const GENERATED_DISPLAY: &str =
    "# Twinboard writes this program anew, as long as this line is above it.";

/// The name of a board, and that of its sensor.
pub type SensorId = (String, String);

/// A sensor that its board publishes.
pub(super) struct PublishedSensor {
    pub board: String,
    program: String,
    name: String,
    /// The sensor's table in `scenario.toml`.
    keys: InlineTable,
    /// The topic on which its board publishes it.
    pub topic: Topic,
    /// The format of the payload, if it is not the default.
    payload: Option<Value>,
}

impl PublishedSensor {
    fn id(&self) -> SensorId {
        (self.board.clone(), self.name.clone())
    }

    /// Whether its values are OK and KO.
    pub(super) fn is_switch(&self) -> bool {
        ["values", "range"].iter().all(|key| !self.keys.contains_key(key))
    }

    /// The entry for this sensor in the `sensors` of a display, which calls it `label`.
    fn sensor_entry(&self, label: &str) -> InlineTable {
        let mut entry =
            InlineTable::from_iter([("name", label), ("of", &*self.board), ("key", &*self.name)]);
        let inherited = self
            .keys
            .iter()
            .filter(|(key, _)| !matches!(*key, "name" | "every" | "start" | "topic"));
        entry.extend(inherited.map(|(key, value)| (key, value.clone())));
        entry
    }

    /// The entry for this sensor in the `topics` of a display, which receives it on `topic`.
    fn topic_entry(&self, label: &str, topic: &Topic) -> InlineTable {
        let mut entry = InlineTable::from_iter([("topic", topic.as_str()), ("from", &*self.board)]);
        entry.insert("sensors", Array::from_iter([label]).into());
        if let Some(payload) = &self.payload {
            entry.insert("payload", payload.clone());
        }
        entry
    }
}

/// One direction of a bridge between two boards.
struct BridgeHop {
    from: String,
    to: String,
    direction: Direction,
    rules: BridgeRules,
}

impl Folder {
    /// The sensors of the other boards, each with whether this board shows it.
    pub fn shown_sensors(&self, board: &str) -> Vec<(SensorId, bool)> {
        let document = self.document().unwrap_or_default();
        let all = published_sensors(&document);
        let shown = shown(&document, &all, board);
        all.into_iter()
            .filter(|sensor| sensor.board != board)
            .map(|sensor| (sensor.id(), shown.contains(&sensor.id())))
            .collect()
    }

    /// The boards that have a generated display, each with the sensors that it shows.
    pub(crate) fn displays(&self) -> Vec<(String, BTreeSet<SensorId>)> {
        let document = self.document().unwrap_or_default();
        let all = published_sensors(&document);
        let boards = tables(document.get("board"))
            .filter(|board| tables(board.get("program")).any(is_marked));
        boards
            .filter_map(|board| text(board, "name"))
            .map(|board| (board.to_owned(), shown(&document, &all, board)))
            .collect()
    }

    /// The own sensor of a program with this index, if the program publishes it.
    pub(super) fn published_sensor(&self, program: &str, at: usize) -> Option<PublishedSensor> {
        let name = self.sensors(program).into_iter().nth(at)?.name;
        let all = published_sensors(&self.document().ok()?);
        all.into_iter().find(|sensor| sensor.program == program && sensor.name == name)
    }

    /// Lets each display follow a change of the sensors or the bridges.
    pub fn refresh_displays(&mut self) -> Result<(), String> {
        self.displays().iter().try_for_each(|(board, sensors)| self.show_sensors(board, sensors))
    }

    /// Lets a board show these sensors, and no others.
    pub fn show_sensors(&mut self, board: &str, wanted: &BTreeSet<SensorId>) -> Result<(), String> {
        let all = published_sensors(&self.document()?);
        let hops = self.bridge_hops();
        let mut sensors = Array::new();
        let mut topics = Array::new();
        for sensor in all.iter().filter(|sensor| wanted.contains(&sensor.id())) {
            let PublishedSensor { board: owner, name, .. } = sensor;
            let is_ambiguous = all.iter().any(|other| other.name == *name && other.board != *owner);
            let label = if is_ambiguous { format!("{owner} {name}") } else { name.clone() };
            let topic = arriving_topic(sensor, board, &hops);
            push_on_new_line(&mut sensors, sensor.sensor_entry(&label));
            push_on_new_line(&mut topics, sensor.topic_entry(&label, &topic));
        }
        self.write_display(board, sensors, topics)
    }

    /// Adds or updates the generated display of a board. A display without sensors is removed.
    fn write_display(&mut self, board: &str, sensors: Array, topics: Array) -> Result<(), String> {
        let name = self.new_name(&format!("{board}_values"));
        self.edit_scenario(|document| {
            let programs = find_board(document, board)?
                .entry("program")
                .or_insert_with(|| ArrayOfTables::new().into());
            let programs = programs
                .as_array_of_tables_mut()
                .ok_or("write each program of this board below its own `[[board.program]]`")?;
            if !programs.iter().any(is_marked) {
                let mut program = Table::from_iter([("name", &*name), ("kind", "sensors")]);
                program.decor_mut().set_prefix(format!("\n{GENERATED_DISPLAY}\n"));
                programs.push(program);
            }
            programs.retain(|program| !(is_marked(program) && sensors.is_empty()));
            if let Some(program) = programs.iter_mut().find(|program| is_marked(program)) {
                program.extend([("sensors", value(sensors)), ("topics", value(topics))]);
            }
            Ok(())
        })
    }

    /// Both directions of each bridge in the system.
    fn bridge_hops(&self) -> Vec<BridgeHop> {
        let boards = self.boards();
        let mut confs = Vec::new();
        for (file, conf) in self.confs() {
            if let Some(board) = boards.iter().find(|board| board.conf.as_deref() == Some(file)) {
                confs.push((board.name.as_str(), conf));
            }
        }
        let mut hops = Vec::new();
        for (local, local_conf) in &confs {
            for bridge in &local_conf.settings.bridges {
                let hop = |from: &str, to: &str, direction| BridgeHop {
                    from: from.to_owned(),
                    to: to.to_owned(),
                    direction,
                    rules: bridge.rules.clone(),
                };
                for (remote, remote_conf) in &confs {
                    if bridge.addresses.iter().any(|address| remote_conf.listens_on(address.port)) {
                        hops.push(hop(local, remote, Direction::Out));
                        hops.push(hop(remote, local, Direction::In));
                    }
                }
            }
        }
        hops
    }
}

/// The topic that a sensor's messages have at `board`, after the fewest bridges that forward them
/// there. If they do not arrive, it is the topic on which they are published.
fn arriving_topic(sensor: &PublishedSensor, board: &str, hops: &[BridgeHop]) -> Topic {
    let mut queue = VecDeque::from([(&sensor.board, sensor.topic.clone())]);
    let mut visited = BTreeSet::new();
    while let Some((here, topic)) = queue.pop_front() {
        if here == board {
            return topic;
        }
        if !visited.insert(here) {
            continue;
        }
        for hop in hops.iter().filter(|hop| hop.from == *here) {
            if let Some((_, forwarded)) = hop.rules.forward(hop.direction, &topic) {
                queue.push_back((&hop.to, forwarded));
            }
        }
    }
    sensor.topic.clone()
}

fn push_on_new_line(list: &mut Array, mut table: InlineTable) {
    table.fmt();
    list.push_formatted(Value::from(table).decorated("\n    ", ""));
    list.set_trailing_comma(true);
    list.set_trailing("\n");
}

fn tables(item: Option<&Item>) -> impl Iterator<Item = &Table> {
    item.and_then(Item::as_array_of_tables).into_iter().flatten()
}

fn inline_tables(item: Option<&Item>) -> impl Iterator<Item = &InlineTable> {
    item.and_then(Item::as_array).into_iter().flatten().filter_map(Value::as_inline_table)
}

/// Whether the program with this name is a generated display.
pub(super) fn is_generated(document: &DocumentMut, program: &str) -> bool {
    let mut programs = tables(document.get("board")).flat_map(|board| tables(board.get("program")));
    programs.any(|table| is_marked(table) && text(table, "name") == Some(program))
}

/// Whether a board of the system publishes a sensor with OK and KO on this topic.
pub(super) fn has_switch(document: &DocumentMut, topic: &Topic) -> bool {
    published_sensors(document).iter().any(|sensor| sensor.topic == *topic && sensor.is_switch())
}

fn is_marked(program: &Table) -> bool {
    program
        .decor()
        .prefix()
        .and_then(|prefix| prefix.as_str())
        .is_some_and(|prefix| prefix.contains(GENERATED_DISPLAY))
}

/// The sensors among `all` that the generated display of a board lists.
fn shown(document: &DocumentMut, all: &[PublishedSensor], board: &str) -> BTreeSet<SensorId> {
    let boards = tables(document.get("board")).filter(|table| text(*table, "name") == Some(board));
    let programs =
        boards.flat_map(|board| tables(board.get("program"))).filter(|program| is_marked(program));
    let keys: BTreeSet<_> = programs
        .flat_map(|program| inline_tables(program.get("sensors")))
        .filter_map(|sensor| text(sensor, "of").zip(text(sensor, "key")))
        .collect();
    let shown = all.iter().filter(|sensor| {
        keys.contains(&(&sensor.board, text(&sensor.keys, "key").unwrap_or(&sensor.name)))
    });
    shown.map(PublishedSensor::id).collect()
}

fn published_sensors(document: &DocumentMut) -> Vec<PublishedSensor> {
    let mut all = Vec::new();
    for board in tables(document.get("board")) {
        for program in programs(board) {
            // A sensor with the key `of` is only shown here, and published elsewhere.
            let sensors =
                inline_tables(program.get("sensors")).filter(|sensor| !sensor.contains_key("of"));
            all.extend(sensors.filter_map(|sensor| read_sensor(board, program, sensor)));
        }
    }
    all
}

/// Finds out how a program publishes a sensor: on the sensor's own `topic`, or else on the first of
/// the program's `topics` that carries it.
fn read_sensor(
    board: &Table,
    program: &dyn TableLike,
    sensor: &InlineTable,
) -> Option<PublishedSensor> {
    let name = plain(sensor.get("name")?);
    let carries_sensor = |topic: &&InlineTable| {
        let listed = topic.get("sensors").and_then(Value::as_array);
        topic.get("publish").and_then(Value::as_bool) == Some(true)
            && listed.is_none_or(|names| names.iter().any(|listed| plain(listed) == name))
    };
    let (topic, payload) = if let Some(topic) = text(sensor, "topic") {
        let payload = if sensor.contains_key("key") { None } else { Some("plain".into()) };
        (topic.to_owned(), payload)
    } else {
        let published = inline_tables(program.get("topics")).find(carries_sensor)?;
        (text(published, "topic")?.replace("{sensor}", &name), published.get("payload").cloned())
    };
    Some(PublishedSensor {
        board: text(board, "name")?.to_owned(),
        program: text(program, "name")?.to_owned(),
        name,
        keys: sensor.clone(),
        topic: Topic::parse(&topic).ok()?,
        payload,
    })
}
