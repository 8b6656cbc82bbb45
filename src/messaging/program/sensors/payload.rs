//! The payload of messages with sensor values: JSON such as `{"sensor_1": true, "air": {"celsius": 21.5}}`, or one value
//! as plain text. A device reports a failed sensor with `null` or `nan`. From a board that passes on the values of
//! others, null only means that it does not know a value.
//!
//! `parse` finds the values at the keys that the topic's settings name (`air.celsius`), and
//! converts each to its sensor's type, so that `"ON"` becomes `true`. If that fails, an [`Unread`]
//! tells the user which setting would help.
//!
//! This file does not know who sends the messages or what they change.

use std::fmt;

use bytes::Bytes;
use serde::de::{Deserialize, Deserializer, MapAccess, SeqAccess, Visitor};
use serde_json::{Map, Number, Value};

use super::{Sensor, SensorTopic, Values};
use crate::program::sensor::plain_text;
use crate::text::{joined, listed, shortened};

/// The most characters of a payload that a reason quotes.
const MAX_QUOTED: usize = 40;

/// The most keys that a reason lists.
const MAX_LISTED: usize = 3;

/// Among this many keys of a payload, a reason looks for the one that was meant.
const MAX_SEARCHED: usize = 200;

/// What a user writes for a sensor that takes any value.
const WRITE_ANY: &str = "`values = \"any\"`";

/// The longest payload that is read, in bytes.
pub const MAX_BYTES: usize = 64 * 1024;

/// The value of a sensor that has failed, however its device has said that.
pub(super) const FAILED: &str = "nan";

/// The values in a message, each with the [place](super::SensorSettings::sensors) of its sensor, or
/// `None` if this board does not show that sensor.
pub(crate) type Found = Vec<(Option<usize>, Value)>;

/// Writes the known values of a topic's sensors, by their places. An unknown one is null if its place
/// `takes_null`, and else left out.
pub(crate) fn encode(
    topic: &SensorTopic,
    values: &[Option<Value>],
    takes_null: impl Fn(usize) -> bool,
) -> Bytes {
    let value = |place: Option<usize>| place.and_then(|place| values[place].clone());
    if topic.is_plain {
        let value = topic.keys.first().and_then(|(_, place)| value(*place));
        return value.map_or_else(String::new, |value| plain_text(&value)).into();
    }
    let written = topic
        .keys
        .iter()
        .filter(|(_, place)| value(*place).is_some() || place.is_none_or(&takes_null));
    let members = written.map(|(key, place)| {
        format!("{}: {}", Value::from(key.as_str()), value(*place).unwrap_or(Value::Null))
    });
    format!("{{{}}}", members.collect::<Vec<_>>().join(", ")).into()
}

/// Why a message must be ignored as a whole.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Unread {
    pub reason: String,
    /// What to write in `scenario.toml` to read such a message.
    pub advice: Option<String>,
    /// Whether it is well formed, and only has none of the keys.
    pub lacks_keys: bool,
}

impl Unread {
    fn new(reason: impl Into<String>) -> Self {
        Self { reason: reason.into(), advice: None, lacks_keys: false }
    }

    fn advising(self, advice: impl Into<String>) -> Self {
        Self { advice: Some(advice.into()), ..self }
    }
}

impl fmt::Display for Unread {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.reason)?;
        match &self.advice {
            Some(advice) => write!(f, "; to show it, write {advice}"),
            None => Ok(()),
        }
    }
}

/// Reads a payload. Other keys are skipped if it has a known one, unless `is_strict` is set.
pub(crate) fn parse(
    payload: &[u8],
    topic: &SensorTopic,
    sensors: &[Sensor],
    is_strict: bool,
) -> Result<Found, Unread> {
    let found = values(payload, topic, is_strict)?.into_iter();
    found
        .map(|(place, value)| {
            Ok((place, convert_for_sensor(value, place.map(|at| &sensors[at]), topic, payload)?))
        })
        .collect()
}

/// As `parse`, for a payload that may be from a device. A sensor that has failed gets the value `FAILED`.
pub fn parse_with_failures(
    payload: &[u8],
    topic: &SensorTopic,
    sensors: &[Sensor],
    is_strict: bool,
) -> Result<Found, Unread> {
    // Null means a failure only from the sensor's own device, not from a board that passes it on.
    let is_first_hand = |sensor: &Sensor| {
        topic.is_plain
            || !topic.publish
                && topic.topic.as_str() != super::preset::CARD1_TOPIC
                && (topic.from.as_ref().map_or(sensor.is_own(), |board| sensor.is_of(board))
                    || sensor.values.is_any())
    };
    let mut found = Found::new();
    for (place, value) in values_and_nulls(payload, topic, is_strict)? {
        let sensor = place.map(|at| &sensors[at]);
        let reports_failure = sensor.is_some_and(|sensor| {
            has_failed(sensor, &value) && (!value.is_null() || is_first_hand(sensor))
        });
        if reports_failure {
            found.push((place, FAILED.into()));
        } else if topic.is_plain || !value.is_null() {
            found.push((place, convert_for_sensor(value, sensor, topic, payload)?));
        }
    }
    Ok(found)
}

/// A value of a payload as the type of its sensor, if this board shows that sensor.
fn convert_for_sensor(
    value: Value,
    sensor: Option<&Sensor>,
    topic: &SensorTopic,
    payload: &[u8],
) -> Result<Value, Unread> {
    let Some(sensor) = sensor else { return Ok(value) };
    if topic.is_plain && sensor.values.is_any() {
        return Ok(String::from_utf8_lossy(payload).trim().into());
    }
    check(&sensor.key, &sensor.values, value.clone()).map_err(|why| {
        match leaf_paths(&value).first() {
            Some(key) if topic.is_plain => {
                why.advising(format!("{} and read the topic as JSON", key_line(key)))
            }
            _ => why,
        }
    })
}

/// Whether a value says that another device's sensor has no reading. A word such as "unknown" does
/// not, if the sensor takes texts or lists it among its values.
fn has_failed(sensor: &Sensor, value: &Value) -> bool {
    let (is_listed, takes_texts) = match &sensor.values {
        Values::List(known) => {
            (known.contains(value), known.is_empty() || !known.iter().all(Value::is_number))
        }
        Values::Switch | Values::Range { .. } => (false, false),
    };
    let is_failure =
        match plain_text(value).trim().trim_start_matches('-').to_ascii_lowercase().as_str() {
            "null" | "nan" => true,
            "none" | "inf" | "infinity" | "unknown" | "unavailable" => !takes_texts,
            _ => false,
        };
    is_failure && !is_listed && !sensor.is_own()
}

/// Puts each bare `nan` in quotes. JSON does not allow it, but `printf` and Python write it.
fn quote_nan(json: &[u8]) -> Vec<u8> {
    let mut quoted = Vec::new();
    let mut rest = json;
    let mut is_in_text = false;
    while let Some(&first) = rest.first() {
        let unsigned = rest.strip_prefix(b"-").unwrap_or(rest);
        if let Some((word, after)) = unsigned.split_at_checked(3)
            && !is_in_text
            && word.eq_ignore_ascii_case(b"nan")
        {
            quoted.extend(b"\"nan\"");
            rest = after;
            continue;
        }
        is_in_text ^= first == b'"';
        let (piece, after) = rest.split_at(if first == b'\\' { rest.len().min(2) } else { 1 });
        quoted.extend(piece);
        rest = after;
    }
    quoted
}

/// As [`parse`], without a check of the values.
pub(super) fn values(
    payload: &[u8],
    topic: &SensorTopic,
    is_strict: bool,
) -> Result<Found, Unread> {
    let mut found = values_and_nulls(payload, topic, is_strict)?;
    found.retain(|(_, value)| topic.is_plain || !value.is_null());
    Ok(found)
}

/// As [`values`], but it keeps the values that are null.
fn values_and_nulls(payload: &[u8], topic: &SensorTopic, is_strict: bool) -> Result<Found, Unread> {
    if payload.is_empty() {
        return Err(Unread::new("it is empty: the retained message was deleted"));
    }
    if payload.len() > MAX_BYTES {
        let size = payload.len();
        return Err(Unread::new(format!(
            "{size} bytes are too many, at most {MAX_BYTES} are read"
        )));
    }
    if topic.is_plain {
        let text = std::str::from_utf8(payload)
            .map_err(|error| Unread::new(format!("not a text: {error}")))?;
        let Some((_, place)) = topic.keys.first() else { return Ok(Vec::new()) };
        let value = serde_json::from_str(text).unwrap_or_else(|_| Value::from(text));
        return Ok(vec![(*place, value)]);
    }
    let object = json_object(payload, topic, is_strict)?;
    let is_empty = object.is_empty();
    let message = Value::Object(object);
    let found: Found = topic
        .keys
        .iter()
        .filter_map(|(key, place)| Some((*place, find(&message, key)?.clone())))
        .collect();
    if found.is_empty() && !is_empty {
        return Err(lacks_keys(topic, &message));
    }
    Ok(found)
}

/// Parses a payload as a JSON object. It refuses a key of the topic that is repeated, and with `is_strict` any other key.
fn json_object(
    payload: &[u8],
    topic: &SensorTopic,
    is_strict: bool,
) -> Result<Map<String, Value>, Unread> {
    let members = serde_json::from_slice(payload)
        .or_else(|error| serde_json::from_slice(&quote_nan(payload)).map_err(|_| error));
    let Members(members) = members.map_err(|error| {
        let what = if error.is_data() { "not a JSON object" } else { "not JSON" };
        let why = Unread::new(format!("{what}: {error}"));
        let is_plain = topic.keys.len() == 1 && !payload.trim_ascii_start().starts_with(b"{");
        if is_plain {
            why.advising("`payload = \"plain\"` at its topic, or a `topic` without `key`")
        } else {
            why
        }
    })?;
    let mut object = Map::new();
    for (key, value) in members {
        let is_known =
            topic.keys.iter().any(|(path, _)| rest_of(path, &key).is_some() || *path == key);
        if is_strict && !is_known {
            return Err(Unread::new(format!(
                "its key {:?} is unknown",
                shortened(&key, MAX_QUOTED)
            )));
        } else if is_known && object.contains_key(&key) {
            return Err(Unread::new(format!("{key} is there twice")));
        }
        object.insert(key, value);
    }
    Ok(object)
}

/// The value with this key, or else at the end of this path of keys and indexes, which are joined by dots.
pub(in crate::program) fn find<'a>(value: &'a Value, path: &str) -> Option<&'a Value> {
    // All values of a part that is null are null.
    if value.is_null() {
        return Some(value);
    }
    let child = |key: &str| value.get(key).or_else(|| value.get(key.parse::<usize>().ok()?));
    let mut splits = path.match_indices('.').map(|(at, _)| (&path[..at], &path[at + 1..]));
    child(path).or_else(|| splits.find_map(|(key, rest)| find(child(key)?, rest)))
}

/// The rest of a dotted path after its first key; `None` if it does not continue from `key`.
fn rest_of<'a>(path: &'a str, key: &str) -> Option<&'a str> {
    path.strip_prefix(key)?.strip_prefix('.')
}

/// The members of an object, or the items of an array with their indexes.
pub fn children(value: &Value) -> impl Iterator<Item = (String, &Value)> {
    let members =
        value.as_object().into_iter().flatten().map(|(key, member)| (key.clone(), member));
    let items = value.as_array().into_iter().flatten().enumerate();
    members.chain(items.map(|(index, item)| (index.to_string(), item)))
}

/// The dotted paths of the values that are neither objects nor arrays, up to [`MAX_SEARCHED`].
fn leaf_paths(value: &Value) -> Vec<String> {
    let paths = children(value).flat_map(|(key, child)| {
        let key = shortened(&key, MAX_QUOTED);
        if child.is_object() || child.is_array() {
            leaf_paths(child).iter().map(|rest| format!("{key}.{rest}")).collect()
        } else {
            vec![key]
        }
    });
    paths.take(MAX_SEARCHED).collect()
}

/// The setting that would read the value at `path`, for use in advice.
fn key_line(path: &str) -> String {
    format!("`key = {:?}`", shortened(path, 2 * MAX_QUOTED))
}

/// Names the keys that a message has, and the one that is most like a wanted one.
fn lacks_keys(topic: &SensorTopic, message: &Value) -> Unread {
    let wanted = || topic.keys.iter().map(|(key, _)| key);
    let present = leaf_paths(message);
    let last = |path: &str| path.rsplit('.').next().unwrap_or_default().to_lowercase();
    let likeness = |path: &String| {
        let scores = wanted().map(|key| strsim::jaro_winkler(&last(key), &last(path)));
        scores.fold(0.0, f64::max)
    };
    let best = present.iter().rev().max_by(|one, other| likeness(one).total_cmp(&likeness(other)));
    let keys = if topic.keys.len() > MAX_LISTED {
        listed(wanted(), MAX_LISTED)
    } else {
        joined(wanted(), "or")
    };
    let others = listed(present.iter().map(|path| shortened(path, MAX_QUOTED)), MAX_LISTED);
    let others = if present.is_empty() { others } else { format!(", only {others}") };
    let reason = format!("it has no key {keys}{others}");
    Unread { reason, advice: best.map(|path| key_line(path)), lacks_keys: true }
}

/// Converts a value to the type of a sensor's `values`. Only the type is checked, not the range or the list.
pub(in crate::program) fn check(key: &str, values: &Values, value: Value) -> Result<Value, Unread> {
    let (read, wanted) = match values {
        Values::Switch => (switch(&value).map(Value::Bool), "true, false, ON, OFF, 1 or 0"),
        Values::Range { .. } => (number(&value), "a number"),
        Values::List(known) if !known.is_empty() && known.iter().all(Value::is_number) => {
            (number(&value), "a number")
        }
        Values::List(_) if !value.is_object() && !value.is_array() => return Ok(value),
        Values::List(_) => (None, "a single value"),
    };
    read.ok_or_else(|| {
        let quoted = shortened(&value.to_string(), MAX_QUOTED);
        let advice = match leaf_paths(&value).first() {
            Some(rest) => key_line(&format!("{key}.{rest}")),
            None if number(&value).is_some() => format!("a `range`, or {WRITE_ANY}"),
            None => format!("`values = [{quoted}, …]`, or {WRITE_ANY}"),
        };
        Unread::new(format!("{key} is {quoted}, not {wanted}")).advising(advice)
    })
}

fn switch(value: &Value) -> Option<bool> {
    match plain_text(value).trim().to_ascii_lowercase().as_str() {
        "true" | "on" | "1" | "1.0" => Some(true),
        "false" | "off" | "0" | "0.0" => Some(false),
        _ => None,
    }
}

/// A number, also one in quotes, or in a form that JSON does not allow, such as `+07.5`.
fn number(value: &Value) -> Option<Value> {
    let Value::String(text) = value else { return value.is_number().then(|| value.clone()) };
    let text = text.trim();
    let whole = text.parse::<i64>().ok().map(Number::from);
    whole.or_else(|| Number::from_f64(text.parse().ok()?)).map(Value::Number)
}

/// The members of a JSON object in order, or the items of an array. Unlike a map, it keeps repeated keys.
struct Members(Vec<(String, Value)>);

impl<'de> Deserialize<'de> for Members {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct MembersVisitor;
        impl<'de> Visitor<'de> for MembersVisitor {
            type Value = Members;

            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("an object")
            }

            fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Members, A::Error> {
                let mut members = Vec::new();
                while let Some(member) = map.next_entry()? {
                    members.push(member);
                }
                Ok(Members(members))
            }

            fn visit_seq<A: SeqAccess<'de>>(self, mut items: A) -> Result<Members, A::Error> {
                let mut members = Vec::new();
                while let Some(item) = items.next_element()? {
                    members.push((members.len().to_string(), item));
                }
                Ok(Members(members))
            }
        }
        deserializer.deserialize_any(MembersVisitor)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::program::sensors::read::tests::settings;

    fn values(payload: &[u8]) -> Result<Found, String> {
        let settings = settings("card1", "");
        parse(payload, &settings.topics[0], &settings.sensors, false).map_err(|why| why.reason)
    }

    /// The value that a sensor of another board with these settings reads from a payload, or the
    /// error.
    fn tile(keys: &str, payload: &str) -> String {
        let text = format!("sensors = [{{ name = 's', of = 'b', topic = 't', {keys} }}]");
        let settings = settings("sensors", &text);
        let found = parse(payload.as_bytes(), &settings.topics[0], &settings.sensors, false);
        found.map_or_else(
            |why| why.to_string(),
            |all| all.iter().map(|(_, value)| value.to_string()).collect(),
        )
    }

    #[test]
    fn a_failed_sensor_shows_that_it_has_no_value() {
        let shown = |keys: &str, payload: &str| {
            let settings = settings(
                "sensors",
                &format!("sensors = [{{ name = 's', of = 'b', topic = 't', {keys} }}]"),
            );
            let tile = crate::program::sensors::tile::TileReader::all(
                &settings.sensors,
                &settings.topics,
                &[],
            )
            .remove(0);
            tile.read(payload.as_bytes(), std::time::Duration::ZERO)
                .map(|state| (state.state, state.words().to_owned()))
        };
        let number = "range = [0, 40]";
        let nested = "range = [0, 40], key = 'a.b'";
        for (keys, payload) in [
            (nested, r#"{"a": {"b": null}}"#),
            (nested, r#"{"a": null}"#),
            (nested, r#"{"x": "\\\" nan", "a": {"b": NaN}}"#),
            (nested, r#"{"a": {"b": -nan}}"#),
            (nested, r#"{"a": {"b": "nan"}}"#),
            (number, "nan"),
            (number, "NaN\r\n"),
            (number, "null"),
            (number, "unavailable"),
            ("values = 'any'", "nan"),
            ("key = 'POWER'", r#"{"POWER": null}"#),
        ] {
            assert_eq!(
                shown(keys, payload),
                Some((Some(false), "no value".to_owned())),
                "{payload}"
            );
        }
        assert_eq!(shown("values = 'any'", "none"), Some((Some(true), "none".to_owned())));
        assert_eq!(
            shown(nested, r#"{"a": {"b": 7, "c": nan}}"#),
            Some((Some(true), "7".to_owned()))
        );
    }

    #[test]
    fn null_from_a_board_that_passes_values_on_is_no_failure() {
        let settings = settings(
            "sensors",
            "sensors = [{ name = 's', of = 'b' }]\ntopics = [{ topic = 'all' }]",
        );
        assert_eq!(
            parse_with_failures(br#"{"s": null}"#, &settings.topics[0], &settings.sensors, false),
            Ok(Vec::new())
        );
    }

    #[test]
    fn the_payloads_of_devices_are_read() {
        let switch = "unit = ''";
        let number = "range = [0, 100]";
        let any = "values = 'any'";
        for (kind, key, payload, expected) in [
            (number, "AM2301.Temperature", r#"{"Time":"x","AM2301":{"Temperature":22.5}}"#, "22.5"),
            (number, "a.b", r#"{"a": {"b": 1}, "a.b": 7}"#, "7"),
            (number, "v1.2.x.y", r#"{"v1": 0, "v1.2": {"x.y": 3}}"#, "3"),
            (number, "ENERGY.Power.1", r#"{"ENERGY": {"Power": [4, 5]}}"#, "5"),
            (number, "0.tC", r#"[{"tC": -3}]"#, "-3"),
            (number, "battery", r#"{"battery": "87.50"}"#, "87.5"),
            (number, "", "+07.5\r\n", "7.5"),
            (number, "", "\"12\"", "12"),
            (
                switch,
                "params.switch:0.output",
                r#"{"params": {"switch:0": {"output": true}}}"#,
                "true",
            ),
            (switch, "POWER", r#"{"POWER": "Off"}"#, "false"),
            (switch, "ison", r#"{"ison": "1"}"#, "true"),
            (switch, "", "on\n", "true"),
            (switch, "", "0", "false"),
            (any, "action", r#"{"action": "single"}"#, "\"single\""),
            (any, "action", r#"{"action": null}"#, ""),
            (any, "", "1.10 ", "\"1.10\""),
            (any, "", "null", "\"null\""),
        ] {
            let keys =
                if key.is_empty() { kind.to_owned() } else { format!("{kind}, key = '{key}'") };
            assert_eq!(tile(&keys, payload), expected, "{keys}: {payload}");
        }
    }

    #[test]
    fn the_advice_names_what_to_write() {
        let tasmota = r#"{"Time": "x", "AM2301": {"Humidity": 40, "Temperature": 22.5}}"#;
        for (keys, payload, expected) in [
            (
                "range = [0, 1], key = 'temperature'",
                tasmota,
                "write `key = \"AM2301.Temperature\"`",
            ),
            ("values = 'any', key = 'AM2301'", tasmota, "write `key = \"AM2301.Humidity\"`"),
            ("range = [0, 1]", r#"{"tC": 3}"#, "write `key = \"tC\"` and read the topic as JSON"),
            ("unit = ''", "open", "write `values = [\"open\", …]`, or `values = \"any\"`"),
            ("unit = ''", "21.5", "write a `range`, or"),
            ("range = [0, 1]", "nan", "s is \"nan\", not a number"),
            ("range = [0, 1], key = 'a'", "21.5", "write `payload = \"plain\"`"),
        ] {
            let said = tile(keys, payload);
            assert!(said.contains(expected), "{keys}: {said}");
        }
    }

    #[test]
    fn valid_messages_are_read() {
        let check = |payload: &str, expected: &[(usize, bool)]| {
            let expected = expected.iter().map(|(place, ok)| (Some(*place), Value::Bool(*ok)));
            assert_eq!(values(payload.as_bytes()), Ok(expected.collect()), "{payload}");
        };
        let all = r#"{"sensor_1": true, "sensor_2": false, "sensor_3": null}"#;
        check(all, &[(0, true), (1, false)]);
        check("  {\"sensor_3\":false}\n", &[(2, false)]);
        check("{}", &[]);
        check(r#"{"ts": 123, "sensor_2": false, "more": {"sensor_1": 1}}"#, &[(1, false)]);
    }

    #[test]
    fn invalid_messages_are_explained() {
        let check = |payload: &[u8], reason: &str| {
            let error = values(payload).expect_err("invalid");
            assert!(error.contains(reason), "{error:?} does not say {reason:?}");
            assert!(error.len() < 200, "{error:?} is too long for a window");
        };
        check(b"", "empty");
        check(b"OK", "not JSON: ");
        check(b"{\"sensor_1\": true} true", "not JSON: ");
        check(b"{\"sensor_1\": tru", "not JSON: ");
        check(b"\xff\xfe", "not JSON: ");
        check(b"[true, false]", "it has no key");
        check(b"true", "not a JSON object: ");
        check(b"{\"sensor_1\": 2}", "sensor_1 is 2, not true, false, ON, OFF, 1 or 0");
        check(b"{\"sensor_1\": \"OK\"}", "sensor_1 is \"OK\", not");
        check(b"{\"sensor_1\": {\"state\": true}}", "sensor_1 is {");
        check(
            b"{\"sensor_4\": true}",
            "it has no key sensor_1, sensor_2 or sensor_3, only sensor_4",
        );
        check(b"{\"sensor_01\": true}", "only sensor_01");
        check(b"{\"sensor_1\": true, \"sensor_1\": true}", "sensor_1 is there twice");
        check(b"{\"sensor_1\": null, \"sensor_1\": true}", "sensor_1 is there twice");
        check(&b" ".repeat(MAX_BYTES + 1), "65537 bytes are too many");
        check(format!("{{\"{}\": true}}", "ä".repeat(9_000)).as_bytes(), "ä…");
        check(format!("{{\"sensor_1\": \"{}\"}}", "x".repeat(9_000)).as_bytes(), "x…");
        check("[".repeat(9_000).as_bytes(), "not JSON");
        check(format!("{{\"sensor_1\": {}", "[".repeat(9_000)).as_bytes(), "not JSON");
    }

    #[test]
    fn written_values_are_read_back() {
        let text = "sensors = [{ name = 'air', range = [0, 40] }, { name = 'door', values = ['open', 'shut'] }]
                    topics = [{ topic = 'a', publish = true }, { topic = 'b/{sensor}', publish = true, payload = 'plain' }]";
        let settings = settings("sensors", text);
        let check = |topic: usize, values: [Option<Value>; 2], expected: &str| {
            let topic = &settings.topics[topic];
            let written = encode(topic, &values, |_| true);
            assert_eq!(written, expected);
            let found = parse(&written, topic, &settings.sensors, false).expect("readable");
            for (place, value) in found {
                assert_eq!(Some(value), place.and_then(|place| values[place].clone()));
            }
        };
        let values = || [Some(Value::from(21.5)), Some(Value::from("shut"))];
        check(0, values(), r#"{"air": 21.5, "door": "shut"}"#);
        check(0, [None, values()[1].clone()], r#"{"air": null, "door": "shut"}"#);
        check(1, values(), "21.5");
        check(2, values(), "shut");
    }

    #[test]
    fn a_board_leaves_out_an_own_sensor_that_it_does_not_know_yet() {
        use crate::program::sensors::{CARD1, SENSORS};
        use crate::program::{Input, Output, Setup};

        let keys = "sensors = [{ name = 1 }, { name = 2 }]
            topics = [{ topic = 'a', publish = true }, { topic = 'b', from = 'x', sensors = [1, 2] }]";
        for (kind, expected) in
            [(&SENSORS, r#"{"1": false}"#), (&CARD1, r#"{"1": false, "2": null}"#)]
        {
            let mut board = Setup::parse(kind, "board", keys).expect("valid").start(0, None);
            let mut published = |input| match board.handle(std::time::Duration::ZERO, input).pop() {
                Some(Output::Publish(_, message)) => Some(message),
                _ => None,
            };
            published(Input::Connected { session_present: false });
            let fence = published(Input::Subscribed).expect("a fence");
            published(Input::Message { topic: fence.topic, payload: fence.payload, retain: false });
            assert_eq!(
                published(Input::Set(1.into(), false.into())).expect("sent").payload,
                expected
            );
        }
    }
}
