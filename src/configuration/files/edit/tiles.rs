//! Adds a tile to a display, when the user picks a value in the messages of a device.
//!
//! In `scenario.toml`, a tile is an entry in the program's `sensors`. For example, the JSON key
//! `AM2301.Temperature` on `tele/plug/SENSOR` becomes a tile called `Temperature`.

use toml_edit::visit_mut::{VisitMut, visit_inline_table_mut};
use toml_edit::{Array, InlineTable, Item, Table};
use twinboard_messaging::mqtt::Topic;
use twinboard_messaging::program::Setup;
use twinboard_messaging::program::sensors::{DISPLAY, SENSORS};
use twinboard_messaging::text::{shortened, visible};

use super::displays::{PublishedSensor, is_generated};
use super::presets::write_out;
use super::tables::{add_program, find_program, push, set, text};
use crate::files::folder::Folder;

/// The most characters of a tile's name.
const MAX_NAME: usize = 40;
/// These words say too little to be the name of a tile.
const VAGUE: [&str; 7] = ["state", "status", "value", "val", "result", "output", "data"];

/// A value in the messages of a topic, and the display that should show it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NewTile {
    /// The board to whose broker the device publishes.
    pub source: String,
    /// The topic as it arrives at the display's broker.
    pub topic: Topic,
    /// The path of the value in a JSON payload, with dots; none for the whole payload.
    pub key: Option<String>,
    /// The board of the display.
    pub board: String,
    /// The name of the display; none for a new one.
    pub display: Option<String>,
}

impl Folder {
    /// Tells whether tiles can be added to a program: it has nothing but tiles, and Twinboard does
    /// not write it anew.
    pub fn takes_tiles(&self) -> impl Fn(&str, &Setup) -> bool {
        let document = self.document().ok();
        move |program, setup| {
            [DISPLAY.name, SENSORS.name].contains(&setup.kind.name)
                && setup.facts.buttons().next().is_none()
                && document.as_ref().is_some_and(|document| !is_generated(document, program))
        }
    }

    /// Adds a tile. `login` is the user name and the password that a new display needs.
    pub fn add_tile(&mut self, tile: &NewTile, login: Option<(&str, &str)>) -> Result<(), String> {
        let new_name = self.new_name(&format!("{}_display", tile.board));
        let display = tile.display.as_deref().unwrap_or(&new_name);
        self.edit_scenario(|document| {
            if tile.display.is_none() {
                let mut program = Table::from_iter([("name", display), ("kind", SENSORS.name)]);
                let mut sensors = Array::new();
                sensors.set_trailing_comma(true);
                sensors.set_trailing("\n");
                program.insert("sensors", toml_edit::value(sensors));
                add_program(document, tile.board.as_str(), program, login)?;
            }
            let is_switch =
                tile.key.is_none() && super::displays::has_switch(document, &tile.topic);
            let not_editable = || format!("{display} can only be changed in the text");
            let program = find_program(document, display).ok_or_else(not_editable)?;
            // Only the kind `sensors` reads devices.
            write_out(program, &["client_id", "sensors", "topics"]);
            set(program, "kind", SENSORS.name.into());
            let sensors =
                program.get_mut("sensors").and_then(Item::as_array_mut).ok_or_else(not_editable)?;
            let mut sensor = sensor_entry(tile, sensors)?;
            if is_switch {
                sensor.remove("values");
            }
            if sensors.is_empty() {
                sensors.push_formatted(toml_edit::Value::from(sensor).decorated("\n    ", ""));
            } else {
                push(sensors, sensor.into());
            }
            Ok(())
        })
    }

    /// Lets the tiles that read the topic of a sensor follow an edit of that sensor.
    pub(super) fn update_tiles(
        &mut self,
        before: &PublishedSensor,
        after: &PublishedSensor,
    ) -> Result<(), String> {
        self.edit_scenario(|document| {
            TileUpdate { before, after }.visit_document_mut(document);
            Ok(())
        })
    }
}

/// Walks through `scenario.toml`, and gives the tiles for a sensor its new topic and kind of values.
struct TileUpdate<'a> {
    before: &'a PublishedSensor,
    after: &'a PublishedSensor,
}

impl VisitMut for TileUpdate<'_> {
    fn visit_inline_table_mut(&mut self, table: &mut InlineTable) {
        let Self { before, after } = *self;
        let is_tile = text(table, "of") == Some(&before.board)
            && text(table, "topic") == Some(before.topic.as_str())
            && !table.contains_key("key");
        if !is_tile {
            return visit_inline_table_mut(self, table);
        }
        set(table, "topic", after.topic.as_str().into());
        if after.is_switch() && text(table, "values") == Some("any") {
            table.remove("values");
            table.fmt();
        } else if before.is_switch() && !after.is_switch() {
            set(table, "values", "any".into());
        }
    }
}

/// The entry for a tile in the `sensors` of a display, which has the entries `others` already.
fn sensor_entry(tile: &NewTile, others: &Array) -> Result<InlineTable, String> {
    let others: Vec<_> = others.iter().filter_map(toml_edit::Value::as_inline_table).collect();
    let is_same = |other: &&InlineTable| {
        text(*other, "topic") == Some(tile.topic.as_str())
            && text(*other, "key") == tile.key.as_deref()
    };
    if others.iter().any(is_same) {
        return Err("this display has a tile for that value already".to_owned());
    }
    let name =
        tile_name(tile, |name| others.iter().any(|other| text(*other, "name") == Some(name)));
    let mut sensor = InlineTable::from_iter([
        ("name", &*name),
        ("of", tile.source.as_str()),
        ("topic", tile.topic.as_str()),
    ]);
    if let Some(key) = tile.key.as_deref() {
        sensor.insert("key", key.into());
    }
    sensor.insert("values", "any".into());
    if tile.source == tile.board {
        sensor.insert("bridged", false.into());
    }
    sensor.fmt();
    Ok(sensor)
}

/// Names a tile by the last words of its topic and its key: as many as make it clear and unique.
fn tile_name(tile: &NewTile, is_taken: impl Fn(&str) -> bool) -> String {
    let keys = tile.key.iter().flat_map(|key| key.split('.'));
    let words: Vec<_> =
        tile.topic.levels().chain(keys).map(str::trim).filter(|word| !word.is_empty()).collect();
    let is_clear =
        |word: &&str| word.contains(char::is_alphabetic) && !VAGUE.contains(&&*word.to_lowercase());
    let ending = |first: usize| visible(shortened(&words[first..].join(" "), MAX_NAME));
    let first = words.iter().rposition(is_clear);
    let short = first.map_or_else(|| "value".to_owned(), ending);
    let longer = (0..first.unwrap_or_default()).rev().map(ending);
    let numbered = (2..=u16::MAX).map(|number| format!("{short} {number}"));
    let mut names = [short.clone()].into_iter().chain(longer).chain(numbered);
    names.find(|name| !is_taken(name)).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_says_what_the_value_is() {
        for (topic, key, taken, expected) in [
            ("tele/plug/SENSOR", Some("AM2301.Temperature"), "", "Temperature"),
            ("tele/plug/SENSOR", Some("DS18B20.Temperature"), "Temperature", "DS18B20 Temperature"),
            ("node/sensor/humidity/state", None, "", "humidity state"),
            ("shellies/plug/relay/0", None, "", "relay 0"),
            ("a", None, "a", "a 2"),
            ("/1/", Some(""), "", "value"),
            ("a", Some("<b>\n"), "", "<b>"),
        ] {
            let board = "board".to_owned();
            let tile = NewTile {
                source: board.clone(),
                topic: Topic::parse(topic).expect("a topic"),
                key: key.map(str::to_owned),
                board,
                display: None,
            };
            assert_eq!(tile_name(&tile, |name| name == taken), expected);
        }
    }
}
