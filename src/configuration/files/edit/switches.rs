//! Writes the value of a [`NodeSwitch`] into the files.

use toml_edit::{Item, Value};

use super::tables::{find_program, set};
use crate::conf::mosquitto::Document;
use crate::conf::node_switch::NodeSwitch;
use crate::files::folder::Folder;

impl Folder {
    /// Sets a switch of a program, or of the broker of the board with this name.
    pub fn set_switch(&mut self, node: &str, switch: NodeSwitch) -> Result<(), String> {
        let (key, value): (_, Value) = match switch {
            NodeSwitch::Qos(qos) => ("qos", i64::from(qos.level()).into()),
            NodeSwitch::Retain(is_on) => ("retain", is_on.into()),
            NodeSwitch::PersistentSession(is_on) => ("clean_session", (!is_on).into()),
            NodeSwitch::Disk(is_on) => return self.set_persistence(node, is_on),
        };
        self.edit_scenario(|document| {
            let program = find_program(document, node)
                .ok_or_else(|| format!("{node} can only be changed in the text"))?;
            // A topic's own value would win.
            match program.get_mut("topics") {
                Some(Item::Value(Value::Array(topics))) => {
                    for topic in topics.iter_mut().filter_map(Value::as_inline_table_mut) {
                        if topic.remove(key).is_some() {
                            topic.fmt();
                        }
                    }
                }
                Some(Item::ArrayOfTables(topics)) => {
                    topics.iter_mut().for_each(|topic| drop(topic.remove(key)));
                }
                _ => {}
            }
            // Off and on again leaves the file as it was. A line with a comment stays.
            if switch.is_on() && !has_comment(program, key) {
                program.remove(key);
            } else {
                set(program, key, value);
            }
            Ok(())
        })
    }

    fn set_persistence(&mut self, board: &str, is_on: bool) -> Result<(), String> {
        let file = self.conf_of(board)?;
        let mut document = Document::new(&self.files[&file]);
        if !document.has("persistence") {
            // Below the included files, so that it wins, but above the bridges.
            let first_bridge = document.all("connection").next().map(|entry| entry.line.number);
            let above = document.entries().filter(|entry| {
                entry.name() == "include_dir"
                    || first_bridge.is_none_or(|bridge| entry.line.number < bridge)
            });
            let below = above.last().map_or(0, |entry| entry.line.number);
            document.insert(below, ["persistence true"]);
        }
        document.edit(|entry| {
            if entry.name() != "persistence" {
                return None;
            }
            Some(vec![entry.with_words(|index, _| (index == 0).then(|| is_on.to_string()))])
        });
        self.files.insert(file, document.to_string());
        Ok(())
    }
}

fn has_comment(table: &dyn toml_edit::TableLike, key: &str) -> bool {
    let Some((key, item)) = table.get_key_value(key) else { return false };
    let around =
        [key.leaf_decor().prefix(), item.as_value().and_then(|value| value.decor().suffix())];
    around.into_iter().filter_map(|text| text?.as_str()).any(|text| text.contains('#'))
}
