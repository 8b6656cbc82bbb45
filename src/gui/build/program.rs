//! The fields of a program: its topics, its QoS, its session. They change nothing themselves.

use egui::Ui;
use toml::{Table, Value};

use super::bridge::typed;
use crate::gui::widgets::{button, names, theme};
use crate::mqtt::Filter;
use crate::mqtt::topic::TopicError;
use crate::program::{self, command};

#[derive(Clone, Copy)]
enum Field {
    Text,
    List,
    Command,
    Qos,
    Flag,
}

/// By their keys in `scenario.toml`.
const FIELDS: [(&str, &str, Field); 9] = [
    ("command", "Command", Field::Command),
    ("topics", "Topics", Field::List),
    ("topic", "Topic", Field::Text),
    ("client_id", "Client id", Field::Text),
    ("qos", "QoS", Field::Qos),
    ("retain", "Retain its messages", Field::Flag),
    ("will.retain", "Retain its will message", Field::Flag),
    ("clean_session", "Clean session", Field::Flag),
    ("forgets", "Publish defaults at the start", Field::Flag),
];

pub(crate) fn name(keys: &Table) -> &str {
    keys.get("name").and_then(Value::as_str).unwrap_or_default()
}

fn fields(keys: &Table) -> impl Iterator<Item = (&'static str, &'static str, Field)> {
    let own = keys
        .get("kind")
        .and_then(|kind| program::kind(kind.as_str()?))
        .map_or(&[][..], |kind| kind.keys);
    FIELDS.into_iter().filter(move |(key, ..)| match *key {
        "will.retain" => keys.contains_key("will"),
        // The topics of sensors are tables.
        "topics" => {
            own.contains(key)
                && !own.contains(&"sensors")
                && (keys.contains_key("topics") || !own.contains(&"topic"))
        }
        "topic" => own.contains(key) && !keys.contains_key("topics"),
        _ => own.contains(key),
    })
}

/// Whether the fields are enough to make one program of the other.
pub(crate) fn can_change(old: &Table, new: &Table) -> bool {
    let [old, new] = [old, new].map(|keys| {
        let mut rest = keys.clone();
        for (key, ..) in fields(old) {
            match key.split_once('.') {
                Some((outer, key)) => {
                    rest.get_mut(outer).and_then(|outer| outer.as_table_mut()?.remove(key))
                }
                None => rest.remove(key),
            };
        }
        rest
    });
    old == new
}

/// Returns the keys that the user has changed, with their new values.
pub(crate) fn show(ui: &mut Ui, keys: &Table) -> Vec<(&'static str, toml_edit::Value)> {
    let (name, mut changes) = (names::in_words(name(keys)), Vec::new());
    let name = name.as_str();
    if fields(keys).next().is_some() {
        ui.label(theme::bold(name));
    }
    for (key, label, kind) in fields(keys) {
        let value =
            key.split_once('.').map_or(keys.get(key), |(outer, key)| keys.get(outer)?.get(key));
        let new = ui.horizontal_wrapped(|ui| match kind {
            Field::Flag => {
                let mut is_set = value.and_then(Value::as_bool).unwrap_or_default();
                ui.checkbox(&mut is_set, label).changed().then(|| is_set.into())
            }
            Field::Qos => {
                let mut qos = value.and_then(Value::as_integer).unwrap_or(2);
                button::choices(
                    ui,
                    &mut qos,
                    (0..=2).map(|level| (level, format!("{label} {level}"))),
                )
                .then(|| qos.into())
            }
            Field::Text => {
                text(ui, (label, name), value.and_then(Value::as_str).unwrap_or_default())
                    .map(|text| text.trim().into())
            }
            Field::Command => {
                let old =
                    value.and_then(Value::as_array).into_iter().flatten().filter_map(Value::as_str);
                let old = command::text(&old.map(str::to_owned).collect::<Vec<_>>());
                // A text in place of a list is a mistake, which `check` explains.
                text(ui, (label, name), &old).map(|text| {
                    command::words(&text)
                        .map_or_else(|_| text.into(), |words| words.iter().collect())
                })
            }
            Field::List => {
                let old: Vec<_> = value
                    .and_then(Value::as_array)
                    .into_iter()
                    .flatten()
                    .filter_map(Value::as_str)
                    .collect();
                text(ui, (label, name), &old.join(", ")).map(|text| {
                    text.split(',').map(str::trim).filter(|item| !item.is_empty()).collect()
                })
            }
        });
        changes.extend(new.inner.map(|new| (key, new)));
    }
    changes
}

/// Returns the new text when the user has left the field.
fn text(ui: &mut Ui, (label, program): (&str, &str), old: &str) -> Option<String> {
    ui.label(label);
    let width = (ui.available_size_before_wrap().x - 12.0).min(260.0);
    typed(ui, old, (width, ""), &format!("{label} of {program}"))
}

/// Explains what is wrong with the new value of a key, if it is a topic.
pub(crate) fn check(key: &str, value: &toml_edit::Value) -> Result<(), String> {
    let (texts, subscribes): (Vec<_>, _) = match (key, value.as_array()) {
        ("topics", Some(all)) => (all.iter().filter_map(toml_edit::Value::as_str).collect(), true),
        ("command", None) => return command::words(value.as_str().unwrap_or_default()).map(drop),
        ("topic", _) => (value.as_str().into_iter().collect(), false),
        _ => return Ok(()),
    };
    for text in texts {
        let why = match Filter::parse(text) {
            Ok(_) => continue,
            Err(TopicError::MultiLevel) => "# stands for all remaining levels, so it must be the whole last level, as in house/#".to_owned(),
            Err(TopicError::SingleLevel) => "+ stands for exactly one level, so it must be a whole level, as in house/+/light".to_owned(),
            Err(other) => other.to_string(),
        };
        let what = if subscribes { "topic filter" } else { "topic" };
        return Err(format!("\"{text}\" is not a valid {what}: {why}."));
    }
    Ok(())
}
