//! Shows a form for a program: its topics, its QoS and its session. `keys` is always the program's
//! table in `scenario.toml`. The form only returns the new values; its callers, the form of a board
//! and the lessons, [`check`] and write them.

use egui::Ui;
use toml::{Table, Value};
use twinboard_messaging::mqtt::Filter;
use twinboard_messaging::mqtt::topic::TopicError;
use twinboard_messaging::program::sensors::preset;
use twinboard_messaging::program::{self, command};

use super::bridge::typed;
use crate::gui::style::theme;
use crate::gui::texts::names;
use crate::gui::widgets::button;

/// The kind of control that edits a key.
#[derive(Clone, Copy)]
enum Field {
    Text,
    List,
    Command,
    Qos,
    Flag,
}

/// All fields, each with its key in `scenario.toml` and its label.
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

/// The fields that a program with these keys has.
fn fields(keys: &Table) -> impl Iterator<Item = (&'static str, &'static str, Field)> {
    let kind_keys = keys
        .get("kind")
        .and_then(|kind| program::kind(kind.as_str()?))
        .map_or(&[][..], |kind| kind.keys);
    let is_preset = keys.get("kind").and_then(Value::as_str).is_some_and(preset::is_preset);
    FIELDS.into_iter().filter(move |(key, ..)| match *key {
        "will.retain" => keys.contains_key("will"),
        // A kind with sensors has tables as its topics, which no field can edit. A kind that
        // accepts both `topics` and `topic` gets the field for the key that the program uses.
        "topics" => {
            kind_keys.contains(key)
                && !kind_keys.contains(&"sensors")
                && (keys.contains_key("topics") || !kind_keys.contains(&"topic"))
        }
        "topic" => kind_keys.contains(key) && !keys.contains_key("topics"),
        // A program with sensors has switches for these, which a lesson does not offer.
        "qos" | "retain" => kind_keys.contains(key) && !kind_keys.contains(&"sensors"),
        "clean_session" if is_preset => false,
        _ => kind_keys.contains(key),
    })
}

/// Whether the user can turn the program `old` into `new` with its fields alone.
pub(crate) fn can_change(old: &Table, new: &Table) -> bool {
    // Without the keys that have a field, the two tables must be equal.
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
    let name = names::in_words(name(keys));
    let mut changes = Vec::new();
    let name = name.as_str();
    if fields(keys).next().is_some() {
        ui.label(theme::bold(name));
    }
    for (key, label, kind) in fields(keys) {
        let value = match key.split_once('.') {
            Some((outer, inner)) => keys.get(outer).and_then(|outer| outer.get(inner)),
            None => keys.get(key),
        };
        let shown = ui.horizontal_wrapped(|ui| show_field(ui, kind, label, name, value));
        if let Some(new) = shown.inner {
            changes.push((key, new));
        }
    }
    changes
}

/// Shows one field of a program with its `value`. Returns the new value if the user has changed it.
fn show_field(
    ui: &mut Ui,
    kind: Field,
    label: &str,
    program: &str,
    value: Option<&Value>,
) -> Option<toml_edit::Value> {
    let items = || value.and_then(Value::as_array).into_iter().flatten().filter_map(Value::as_str);
    match kind {
        Field::Flag => {
            let mut is_set = value.and_then(Value::as_bool).unwrap_or_default();
            let is_changed = ui.checkbox(&mut is_set, label).changed();
            is_changed.then(|| is_set.into())
        }
        Field::Qos => {
            let mut qos = value.and_then(Value::as_integer).unwrap_or(2);
            let levels = (0..=2).map(|level| (level, format!("{label} {level}")));
            let is_changed = button::choices(ui, &mut qos, levels);
            is_changed.then(|| qos.into())
        }
        Field::Text => {
            let old = value.and_then(Value::as_str).unwrap_or_default();
            Some(text_field(ui, label, program, old)?.trim().into())
        }
        Field::Command => {
            let old = command::text(&items().map(str::to_owned).collect::<Vec<_>>());
            let text = text_field(ui, label, program, &old)?;
            match command::words(&text) {
                Ok(words) => Some(words.iter().collect()),
                // A text in place of a list is a mistake, which `check` explains.
                Err(_) => Some(text.into()),
            }
        }
        Field::List => {
            let old = items().collect::<Vec<_>>().join(", ");
            let text = text_field(ui, label, program, &old)?;
            Some(text.split(',').map(str::trim).filter(|item| !item.is_empty()).collect())
        }
    }
}

/// Returns the new text when the user has left the field.
fn text_field(ui: &mut Ui, label: &str, program: &str, old: &str) -> Option<String> {
    ui.label(label);
    let width = (ui.available_size_before_wrap().x - 12.0).min(260.0);
    typed(ui, old, width, "", &format!("{label} of {program}"))
}

/// Explains what is wrong with the new value of a key, if it is a topic or a command.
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
            Err(TopicError::MultiLevel) => String::from(
                "# stands for all remaining levels, so it must be the whole last level, \
                 as in house/#",
            ),
            Err(TopicError::SingleLevel) => String::from(
                "+ stands for exactly one level, so it must be a whole level, as in house/+/light",
            ),
            Err(other) => other.to_string(),
        };
        let what = if subscribes { "topic filter" } else { "topic" };
        return Err(format!("\"{text}\" is not a valid {what}: {why}."));
    }
    Ok(())
}
