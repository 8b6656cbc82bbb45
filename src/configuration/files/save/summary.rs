//! Names the edits of a system in a few words, for somebody who has forgotten them. It compares the
//! files, so it also covers edits of their text, and leaves out what was undone.

use std::collections::{BTreeMap, BTreeSet};

use similar::{Algorithm, DiffTag, capture_diff_slices};
use toml::{Table, Value};
use twinboard_messaging::program::command::COMMAND;
use twinboard_messaging::program::sensors::{SENSORS, preset};
use twinboard_messaging::text::{counted, joined, shortened, visible};

use super::origin::Texts;
use crate::conf::mosquitto::without_passwords;
use crate::conf::paths::is_conf;
use crate::conf::scenario::SCENARIO_FILE;

/// This many edits are named, and this many characters of a line.
const MAX_EDITS: usize = 2;
const MAX_LINE: usize = 48;

/// For example: `Garden is added; board2.conf has "topic a out 2" instead of "topic a in 2"`.
pub(crate) fn of_edits(before: &Texts, after: &Texts) -> String {
    let [old, new] = [before, after].map(|files| {
        files.get(SCENARIO_FILE).and_then(|text| text.parse::<Table>().ok()).unwrap_or_default()
    });
    let mut edits = changed_parts(&old, &new, &["board", "program", "sensors"]);
    let mut changed_files = Vec::new();
    for (file, new) in after {
        let Some(old) = before.get(file).filter(|old| *old != new) else { continue };
        changed_files.push(format!("{file} is changed"));
        if is_conf(file.as_ref()) {
            edits.extend(changed_lines(old, new).iter().map(|edit| format!("{file} {edit}")));
        }
    }
    if edits.is_empty() {
        edits = changed_files;
    }
    if edits.len() > MAX_EDITS {
        let more = edits.drain(MAX_EDITS..).count();
        edits.push(counted(more, "more change"));
    }
    visible(edits.join("; "))
}

/// Compares the parts of two tables of a scenario. `lists` has the key of their list, and those of
/// the lists within. Values are left out, because a command or a login may have a secret.
fn changed_parts(old: &Table, new: &Table, lists: &[&str]) -> Vec<String> {
    let Some((list, inner_lists)) = lists.split_first() else { return Vec::new() };
    let mut old_parts = parts(old, list);
    // New parts come first, because other changes often follow from them.
    let mut added = Vec::new();
    let mut edits = Vec::new();
    for (id, (name, part)) in parts(new, list) {
        let Some((old_name, before)) = old_parts.remove(&id) else {
            added.push(format!("{name} is added"));
            continue;
        };
        let [before, part] = &[before, part].map(with_defaults);
        let mut keys: BTreeSet<_> = before.keys().chain(part.keys()).map(String::as_str).collect();
        keys.retain(|key| before.get(*key) != part.get(*key) && !inner_lists.contains(key));
        if keys.contains("kind") && part.get("kind").and_then(Value::as_str) == Some(COMMAND.name) {
            edits.push(format!("{name} is replaced by your program"));
            continue;
        }
        if old_name != name {
            keys.remove("title");
            keys.remove("name");
            edits.push(format!("{old_name} is renamed to {name}"));
        }
        edits.extend(changed_parts(before, part, inner_lists));
        if keys.remove("every") {
            keys.insert("interval");
        }
        for key in keys.clone() {
            if let Some(position) = part.get(key).and_then(|value| switch_position(key, value)) {
                edits.push(format!("{position} on {name}"));
                keys.remove(key);
            }
        }
        if !keys.is_empty() {
            edits.push(format!("{name} has changed its {}", joined(keys, "and")));
        }
    }
    edits.extend(old_parts.values().map(|(name, _)| format!("{name} is removed")));
    [added, edits].concat()
}

/// The value of a key as the window shows it, if that key has a switch there.
fn switch_position(key: &str, value: &Value) -> Option<String> {
    let position = |is_on: bool| if is_on { "on" } else { "off" };
    Some(match key {
        "qos" => format!("\"QoS\" is {}", value.as_integer()?),
        "retain" => format!("\"Retain\" is {}", position(value.as_bool()?)),
        "clean_session" => format!("\"Persistent session\" is {}", position(!value.as_bool()?)),
        _ => return None,
    })
}

/// A preset as the kind `sensors`, because writing out its defaults is not an edit of the user.
fn with_defaults(part: &Table) -> Table {
    let kind = part.get("kind").and_then(Value::as_str).unwrap_or_default();
    let mut keys = preset::defaults(kind, None);
    keys.extend(part.clone());
    if preset::is_preset(kind) {
        keys.insert("kind".to_owned(), SENSORS.name.into());
    }
    keys
}

/// The tables of a list by their key `name`, each with the name that the user knows. A display's
/// copy of a sensor follows that sensor, and is not part of its own.
fn parts<'a>(table: &'a Table, list: &str) -> BTreeMap<String, (String, &'a Table)> {
    let all = table.get(list).and_then(Value::as_array).into_iter().flatten();
    let mut parts = BTreeMap::new();
    for part in all.filter_map(Value::as_table) {
        let title = if list == "board" { part.get("title") } else { None };
        let Some(id) = part.get("name") else { continue };
        let name = title.unwrap_or(id);
        let name =
            shortened(&name.as_str().map_or_else(|| name.to_string(), str::to_owned), MAX_LINE);
        if list != "sensors" {
            parts.insert(id.to_string(), (name, part));
        } else if !part.contains_key("of") {
            // A sensor with a key stays the same one under another name.
            let key = part.get("key").filter(|_| !part.contains_key("topic"));
            parts.insert(key.unwrap_or(id).to_string(), (format!("the sensor \"{name}\""), part));
        } else if part.contains_key("topic") {
            parts.insert(id.to_string(), (format!("the sensor \"{name}\""), part));
        }
    }
    parts
}

fn changed_lines(old: &str, new: &str) -> Vec<String> {
    let [old, new] = [old, new].map(|text| {
        let lines = text.lines().map(str::trim);
        lines.filter(|line| !line.is_empty() && !line.starts_with('#')).collect::<Vec<_>>()
    });
    let mut edits = Vec::new();
    let hunks = capture_diff_slices(Algorithm::Patience, &old, &new);
    for hunk in hunks.iter().filter(|hunk| hunk.tag() != DiffTag::Equal) {
        let mut removed = old[hunk.old_range()].iter().copied().map(quoted);
        for added in new[hunk.new_range()].iter().copied().map(quoted) {
            edits.push(match removed.next() {
                Some(removed) if removed == added => format!("has another {added}"),
                Some(removed) => format!("has {added} instead of {removed}"),
                None => format!("has {added}"),
            });
        }
        edits.extend(removed.map(|removed| format!("lacks {removed}")));
    }
    edits
}

/// The summary may be on a projector, so a line with a secret shows only its first word.
fn quoted(line: &str) -> String {
    if without_passwords(line).trim() != line {
        let first_word = line.split_whitespace().next().unwrap_or_default();
        return format!("\"{} …\"", shortened(first_word, MAX_LINE));
    }
    format!("\"{}\"", shortened(line, MAX_LINE))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn edits_are_named_without_comments_and_secrets() {
        let board = |name: &str| format!("[[board]]\nname = '{name}'\n");
        let program = |keys: &str| format!("{}[[board.program]]\nname = 'p'\n{keys}", board("Hut"));
        let door = &program("sensors = [{ name = 'door' }]");
        for (file, old, new, expected) in [
            (
                "a.conf",
                "topic a in",
                "# x\r\ntopic a out",
                r#"a.conf has "topic a out" instead of "topic a in""#,
            ),
            ("a.conf", "port 1\ntopic a", "port 1", r#"a.conf lacks "topic a""#),
            ("a.conf", "", "a\nb\nc\nd", r#"a.conf has "a"; a.conf has "b"; 2 more changes"#),
            ("a.conf", "# x", "# y", "a.conf is changed"),
            (
                "a.conf",
                "remote_password a",
                "remote_password b",
                r#"a.conf has another "remote_password …""#,
            ),
            ("a.conf", "", "cluster_secret abc", r#"a.conf has "cluster_secret …""#),
            ("a.conf", "", "topic \u{1b}", r#"a.conf has "topic \u{1b}""#),
            ("users", "ann:a", "ann:b", "users is changed"),
            (SCENARIO_FILE, &program(""), &program("password = 'a'"), "p has changed its password"),
            (SCENARIO_FILE, &program(""), &program("retain = false"), "\"Retain\" is off on p"),
            (
                SCENARIO_FILE,
                &program(""),
                &program("qos = 0\nclean_session = true"),
                r#""Persistent session" is off on p; "QoS" is 0 on p"#,
            ),
            (SCENARIO_FILE, &program(""), door, "the sensor \"door\" is added"),
            (
                SCENARIO_FILE,
                door,
                &door.replace(" }", ", values = [1] }"),
                "the sensor \"door\" has changed its values",
            ),
            (SCENARIO_FILE, door, &program("kind = 'command'"), "p is replaced by your program"),
            (SCENARIO_FILE, &board("Hut"), &board("Garden"), "Garden is added; Hut is removed"),
            (
                SCENARIO_FILE,
                &board("Hut"),
                &(board("Hut") + "title = 'Shed'"),
                "Hut is renamed to Shed",
            ),
        ] {
            let [old, new] = [old, new].map(|text| [(file.to_owned(), text.to_owned())].into());
            assert_eq!(of_edits(&old, &new), expected);
        }
    }

    #[test]
    fn the_summary_names_the_edit_and_not_the_defaults_that_it_has_written() {
        let original = crate::files::folder::Folder::builtin("dual-board").expect("it is built in");
        let mut folder = original.clone();
        folder.rename_preset_sensor("card1_monitor", 1, "pump").expect("renamed");
        let renamed = "the sensor \"2\" is renamed to the sensor \"pump\"";
        assert_eq!(of_edits(&original.files, &folder.files), renamed);
        folder.paste("[[board]]\nname = 'garden'\ntitle = 'Garden'\n").expect("added");
        assert!(of_edits(&original.files, &folder.files).starts_with("Garden is added"));
    }
}
