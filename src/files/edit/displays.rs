//! The sensors of other boards that a board shows. One program has them all, and it is written anew when a sensor or
//! its way changes.

use std::collections::{BTreeSet, VecDeque};

use toml_edit::{Array, ArrayOfTables, DocumentMut, InlineTable, Item, Table, Value, value};

use super::boards::{find, programs, text};
use crate::files::folder::Folder;
use crate::mqtt::{Direction, Topic};

/// Above such a program.
const MARK: &str = "# Twinboard writes this program anew, as long as this line is above it.";

/// The name of a board, and that of its sensor.
pub(crate) type SensorId = (String, String);

/// A sensor that its board publishes.
struct Source {
    id: SensorId,
    sensor: InlineTable,
    topic: Topic,
    payload: Option<Value>,
}

impl Folder {
    /// The sensors of the other boards, each with whether this board shows it.
    pub(crate) fn shown_sensors(&self, board: &str) -> Vec<(SensorId, bool)> {
        let document = self.document().unwrap_or_default();
        let all = sources(&document);
        let shown = shown(&document, &all, board);
        all.into_iter()
            .filter(|source| source.id.0 != board)
            .map(|source| (source.id.clone(), shown.contains(&source.id)))
            .collect()
    }

    /// What each board shows that has such a program.
    pub(crate) fn displays(&self) -> Vec<(String, BTreeSet<SensorId>)> {
        let document = self.document().unwrap_or_default();
        let all = sources(&document);
        let boards = tables(document.get("board"))
            .filter(|board| tables(board.get("program")).any(is_marked));
        boards
            .filter_map(|board| text(board, "name"))
            .map(|board| (board.to_owned(), shown(&document, &all, board)))
            .collect()
    }

    /// Lets each display follow a change of the sensors or the bridges.
    pub(crate) fn refresh_displays(&mut self) -> Result<(), String> {
        self.displays().iter().try_for_each(|(board, sensors)| self.show_sensors(board, sensors))
    }

    /// Lets a board show these sensors, and no others.
    pub(crate) fn show_sensors(
        &mut self,
        board: &str,
        wanted: &BTreeSet<SensorId>,
    ) -> Result<(), String> {
        let (all, arriving) = (sources(&self.document()?), self.arriving(board));
        let (mut sensors, mut topics) = (Array::new(), Array::new());
        for source in all.iter().filter(|source| wanted.contains(&source.id)) {
            let (of, name) = &source.id;
            let is_ambiguous = all.iter().any(|other| other.id.1 == *name && other.id.0 != *of);
            let shown = if is_ambiguous { format!("{of} {name}") } else { name.clone() };
            let mut sensor = InlineTable::from_iter([("name", &shown), ("of", of), ("key", name)]);
            sensor.extend(
                source
                    .sensor
                    .iter()
                    .filter(|(key, _)| !matches!(*key, "name" | "every" | "start" | "topic"))
                    .map(|(key, value)| (key, value.clone())),
            );
            let mut topic =
                InlineTable::from_iter([("topic", arriving(source).as_str()), ("from", of)]);
            topic.insert("sensors", Array::from_iter([shown]).into());
            topic.extend(source.payload.clone().map(|payload| ("payload", payload)));
            for (list, mut table) in [(&mut sensors, sensor), (&mut topics, topic)] {
                table.fmt();
                list.push_formatted(Value::from(table).decorated("\n    ", ""));
                list.set_trailing_comma(true);
                list.set_trailing("\n");
            }
        }
        let name = self.new_name(&format!("{board}_values"));
        drop(arriving);
        self.edit_scenario(|document| {
            let programs = find(document, board)?
                .entry("program")
                .or_insert_with(|| ArrayOfTables::new().into());
            let programs = programs
                .as_array_of_tables_mut()
                .ok_or("write each program of this board below its own `[[board.program]]`")?;
            if !programs.iter().any(is_marked) {
                let mut program = Table::from_iter([("name", &*name), ("kind", "sensors")]);
                program.decor_mut().set_prefix(format!("\n{MARK}\n"));
                programs.push(program);
            }
            programs.retain(|program| !(is_marked(program) && sensors.is_empty()));
            if let Some(program) = programs.iter_mut().find(|program| is_marked(program)) {
                program.extend([("sensors", value(sensors)), ("topics", value(topics))]);
            }
            Ok(())
        })
    }

    /// The topic of a sensor at a board, after the prefixes on the shortest way there.
    fn arriving(&self, board: &str) -> impl Fn(&Source) -> Topic + use<> {
        let boards = self.boards();
        let named = self.confs().filter_map(|(file, conf)| {
            Some((
                boards.iter().find(|board| board.conf.as_deref() == Some(file))?.name.clone(),
                conf,
            ))
        });
        let (confs, board): (Vec<_>, _) = (named.collect(), board.to_owned());
        let mut ways = Vec::new();
        for (local, bridge) in confs
            .iter()
            .flat_map(|(name, conf)| conf.settings.bridges.iter().map(move |bridge| (name, bridge)))
        {
            for (remote, _) in confs.iter().filter(|(_, conf)| {
                bridge.addresses.iter().any(|address| conf.listens_on(address.port))
            }) {
                ways.push((local.clone(), remote.clone(), Direction::Out, bridge.rules.clone()));
                ways.push((remote.clone(), local.clone(), Direction::In, bridge.rules.clone()));
            }
        }
        move |source| {
            let (mut waiting, mut seen) =
                (VecDeque::from([(&source.id.0, source.topic.clone())]), BTreeSet::new());
            while let Some((here, topic)) = waiting.pop_front() {
                if *here == board {
                    return topic;
                } else if seen.insert(here) {
                    let next = ways.iter().filter(|(from, ..)| from == here);
                    waiting.extend(next.filter_map(|(_, to, direction, rules)| {
                        Some((to, rules.forward(*direction, &topic)?.1))
                    }));
                }
            }
            source.topic.clone()
        }
    }
}

fn tables(item: Option<&Item>) -> impl Iterator<Item = &Table> {
    item.and_then(Item::as_array_of_tables).into_iter().flatten()
}

fn inline_tables(item: Option<&Item>) -> impl Iterator<Item = &InlineTable> {
    item.and_then(Item::as_array).into_iter().flatten().filter_map(Value::as_inline_table)
}

/// Whether a program is such a display.
pub(super) fn is_generated(document: &DocumentMut, program: &str) -> bool {
    let mut programs = tables(document.get("board")).flat_map(|board| tables(board.get("program")));
    programs.any(|own| is_marked(own) && text(own, "name") == Some(program))
}

/// Whether a board of the system publishes a sensor with OK and KO on this topic.
pub(super) fn has_switch(document: &DocumentMut, topic: &Topic) -> bool {
    sources(document).iter().any(|source| {
        source.topic == *topic
            && ["values", "range"].iter().all(|key| !source.sensor.contains_key(key))
    })
}

fn is_marked(program: &Table) -> bool {
    program
        .decor()
        .prefix()
        .and_then(|prefix| prefix.as_str())
        .is_some_and(|prefix| prefix.contains(MARK))
}

fn shown(document: &DocumentMut, all: &[Source], board: &str) -> BTreeSet<SensorId> {
    let boards = tables(document.get("board")).filter(|own| text(*own, "name") == Some(board));
    let programs =
        boards.flat_map(|board| tables(board.get("program"))).filter(|program| is_marked(program));
    let keys: BTreeSet<_> = programs
        .flat_map(|program| inline_tables(program.get("sensors")))
        .filter_map(|sensor| text(sensor, "of").zip(text(sensor, "key")))
        .collect();
    let shown = all.iter().filter(|source| {
        keys.contains(&(&source.id.0, text(&source.sensor, "key").unwrap_or(&source.id.1)))
    });
    shown.map(|source| source.id.clone()).collect()
}

fn sources(document: &DocumentMut) -> Vec<Source> {
    let mut all = Vec::new();
    for (board, program) in tables(document.get("board"))
        .flat_map(|board| programs(board).map(move |program| (board, program)))
    {
        let own = inline_tables(program.get("sensors")).filter(|sensor| !sensor.contains_key("of"));
        all.extend(own.filter_map(|sensor| {
            let name = super::boards::plain(sensor.get("name")?);
            let has_it = |topic: &&InlineTable| {
                let listed = topic.get("sensors").and_then(Value::as_array);
                topic.get("publish").and_then(Value::as_bool) == Some(true)
                    && listed.is_none_or(|names| {
                        names.iter().any(|own| super::boards::plain(own) == name)
                    })
            };
            let (topic, payload) = if let Some(topic) = text(sensor, "topic") {
                (topic.to_owned(), (!sensor.contains_key("key")).then(|| "plain".into()))
            } else {
                let published = inline_tables(program.get("topics")).find(has_it)?;
                (
                    text(published, "topic")?.replace("{sensor}", &name),
                    published.get("payload").cloned(),
                )
            };
            Some(Source {
                id: (text(board, "name")?.to_owned(), name),
                sensor: sensor.clone(),
                topic: Topic::parse(&topic).ok()?,
                payload,
            })
        }));
    }
    all
}
