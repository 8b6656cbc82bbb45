//! Quotes payloads for the report of `twinboard test`, so that they fit into a sentence. Of two
//! payloads that are compared, it shows the parts that differ, such as one field of a JSON object.

use serde_json::{Map, Value};
use twinboard_messaging::text::{counted, shortened};

const MAX_CHARS: usize = 80;
/// Of two long texts, this many characters are shown before the first difference.
const CONTEXT: usize = 15;

/// A payload in backticks and in one line, or its size if it is not text.
pub(super) fn quoted(payload: &[u8]) -> String {
    match one_line(payload) {
        _ if payload.is_empty() => "an empty payload".to_owned(),
        Some(text) => format!("`{}`", shortened(&text, MAX_CHARS)),
        None if payload.len() <= MAX_CHARS / 2 => {
            format!("the bytes `{}`", hex::encode(payload))
        }
        None => counted(payload.len(), "byte"),
    }
}

/// Quotes the parts in which two payloads differ.
pub(super) fn differences(old: &[u8], new: &[u8]) -> [String; 2] {
    let objects =
        [old, new].map(|payload| serde_json::from_slice::<Map<String, Value>>(payload).ok());
    if let [Some(old), Some(new)] = objects
        && old != new
    {
        let [old, new] = [changed_fields(&old, &new), changed_fields(&new, &old)]
            .map(|fields| Value::Object(fields).to_string());
        return from_first_difference(&old, &new);
    }
    match [old, new].map(one_line) {
        [Some(old), Some(new)] if old != new => from_first_difference(&old, &new),
        _ => [old, new].map(quoted),
    }
}

/// The fields of an object that the other one does not have with the same value.
fn changed_fields(object: &Map<String, Value>, other: &Map<String, Value>) -> Map<String, Value> {
    let changed = object.iter().filter(|(key, value)| other.get(*key) != Some(value));
    let fields = changed.map(|(key, value)| match (value, other.get(key)) {
        (Value::Object(inner), Some(Value::Object(other))) => {
            (key.clone(), Value::Object(changed_fields(inner, other)))
        }
        _ => (key.clone(), value.clone()),
    });
    fields.collect()
}

fn from_first_difference(old: &str, new: &str) -> [String; 2] {
    let common = old.chars().zip(new.chars()).take_while(|(old, new)| old == new).count();
    [old, new].map(|text| {
        if common + CONTEXT < MAX_CHARS {
            return quoted(text.as_bytes());
        }
        let rest: String = text.chars().skip(common - CONTEXT).collect();
        quoted(format!("…{rest}").as_bytes())
    })
}

/// A payload with each run of white space as one space. None if it is not text.
fn one_line(payload: &[u8]) -> Option<String> {
    let words: Vec<_> = str::from_utf8(payload).ok()?.split_whitespace().collect();
    Some(words.join(" ")).filter(|text| !text.contains(char::is_control))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn of_two_states_only_the_difference_is_shown() {
        let long = "name=thermostat;".repeat(9);
        for (old, new, expected) in [
            ("ON", "OFF", ["`ON`", "`OFF`"]),
            (
                r#"{"name":"hall","heat":"hot"}"#,
                r#"{"heat":"cold","name":"hall"}"#,
                [r#"`{"heat":"hot"}`"#, r#"`{"heat":"cold"}`"#],
            ),
            (
                r#"{"a":{"b":1,"c":2}}"#,
                "{\n  \"a\": {\"b\": 1, \"c\": 3}\n}",
                [r#"`{"a":{"c":2}}`"#, r#"`{"a":{"c":3}}`"#],
            ),
            (r#"{"a":1,"b":2}"#, r#"{"a":1}"#, [r#"`{"b":2}`"#, "`{}`"]),
            (
                &format!("{long}heat=on"),
                &format!("{long}heat=off"),
                ["`…ermostat;heat=on`", "`…ermostat;heat=off`"],
            ),
            ("on\n", "\u{1}\u{2}", ["`on`", "the bytes `0102`"]),
        ] {
            assert_eq!(differences(old.as_bytes(), new.as_bytes()), expected);
        }
    }
}
