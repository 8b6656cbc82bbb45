//! The lines with which a script sets the sensors of a program, and learns their states. Both have the form of its
//! payload: `{"sensor_2": false}`.
//!
//! `cli/windows/sensor_pipe.rs` exchanges these lines with the user's script. This file only parses
//! and writes them. A script can set only the program's own sensors.

use serde_json::{Map, Value};

use super::payload::MAX_BYTES;
use super::{Sensor, Values};
use crate::program::sensor::{SensorName, plain_text};
use crate::text::{listed, shortened};

/// The most characters of a key, and the most keys, that an error quotes.
const MAX_QUOTED: usize = 40;
const MAX_LISTED: usize = 10;

/// The sensors of a program, and the values that it shows.
#[derive(Debug)]
pub struct SensorLines(Vec<Entry>);

#[derive(Debug)]
struct Entry {
    sensor: Sensor,
    key: String,
    /// Null while it is not known.
    value: Value,
}

/// What a line asks for.
#[derive(Debug, Default, PartialEq)]
pub struct Request {
    /// The own sensors that do not have their value yet.
    pub changes: Vec<(SensorName, Value)>,
    /// The own sensors for which it has a value, also one that is not new.
    pub read: Vec<SensorName>,
    /// The own sensors for which it has null.
    pub unread: Vec<SensorName>,
    /// The keys of other boards' sensors, which the program cannot set.
    pub foreign: Vec<String>,
}

impl SensorLines {
    pub fn new(sensors: &[Sensor]) -> Self {
        let entries = sensors.iter().map(|sensor| Entry {
            sensor: sensor.clone(),
            key: sensor.key_in_lines(sensors),
            value: Value::Null,
        });
        Self(entries.collect())
    }

    pub fn has_own_sensors(&self) -> bool {
        self.0.iter().any(|entry| entry.sensor.is_own())
    }

    /// Parses a line of the script. A line with a mistake sets nothing. Null leaves a sensor as it is.
    pub fn read(&self, line: &str) -> Result<Request, String> {
        let own_entries = || self.0.iter().filter(|entry| entry.sensor.is_own());
        let Some(first) = own_entries().next() else {
            return Err("this program has no sensors of its own".to_owned());
        };
        if line.len() > MAX_BYTES {
            return Err(format!("it is longer than {MAX_BYTES} bytes"));
        }
        let members: Map<String, Value> = serde_json::from_str(line).map_err(|_| {
            let example =
                format!("{{{}: {}}}", Value::from(first.key.as_str()), first.sensor.start);
            format!("it is not a JSON object such as {example}")
        })?;
        let mut request = Request::default();
        for (key, wanted) in members {
            let Some(Entry { sensor, value, .. }) = self.0.iter().find(|entry| entry.key == key)
            else {
                let keys = listed(own_entries().map(|entry| &entry.key), MAX_LISTED);
                return Err(format!(
                    "there is no sensor {:?}; this program has {keys}",
                    shortened(&key, MAX_QUOTED)
                ));
            };
            if !sensor.is_own() {
                if !wanted.is_null() {
                    request.foreign.push(key);
                }
                continue;
            }
            if wanted.is_null() {
                request.unread.push(sensor.name.clone());
                continue;
            }
            request.read.push(sensor.name.clone());
            match sensor.value_for(&wanted) {
                Some(new) if is_same(&new, value) => {}
                Some(new) => request.changes.push((sensor.name.clone(), new)),
                None if sensor.values == Values::Switch => {
                    return Err(format!("{key} must be true or false"));
                }
                None => {
                    return Err(format!(
                        "{key} must be {}",
                        sensor.refuses(&wanted).unwrap_or_default()
                    ));
                }
            }
        }
        Ok(request)
    }

    /// Takes what the program shows of a sensor: whether it is OK, and its value with its unit if it has more than two.
    pub fn update(&mut self, name: &SensorName, is_ok: Option<bool>, text: Option<&str>) {
        let Some(Entry { sensor, value, .. }) =
            self.0.iter_mut().find(|entry| entry.sensor.name == *name)
        else {
            return;
        };
        let Some(text) = text else {
            *value = is_ok.into();
            return;
        };
        let text = text.strip_suffix(&sensor.unit).unwrap_or(text).trim_end();
        let listed = match &sensor.values {
            Values::List(values) => values.iter().find(|value| plain_text(value) == text).cloned(),
            Values::Switch | Values::Range { .. } => None,
        };
        *value = listed.unwrap_or_else(|| text.parse().map_or_else(|_| text.into(), Value::Number));
    }

    /// The program has ended, and knows no state any more.
    pub fn forget(&mut self) {
        for entry in &mut self.0 {
            entry.value = Value::Null;
        }
    }

    /// The line with the current values of all sensors.
    pub fn write(&self) -> String {
        self.write_with_doubts(|_| None)
    }

    /// As [`Self::write`], but a value with a doubt becomes a text: `"out of date (was OK)"`.
    pub fn write_with_doubts(&self, doubt_of: impl Fn(&Sensor) -> Option<&'static str>) -> String {
        let member = |entry: &Entry| {
            let value: Value = match (doubt_of(&entry.sensor), &entry.value) {
                (None, _) | (_, Value::Null) => entry.value.clone(),
                (Some(doubt), Value::Bool(true)) => format!("{doubt} (was OK)").into(),
                (Some(doubt), Value::Bool(false)) => format!("{doubt} (was KO)").into(),
                (Some(doubt), other) => format!("{doubt} (was {})", plain_text(other)).into(),
            };
            format!("{}: {value}", Value::from(entry.key.as_str()))
        };
        format!("{{{}}}", self.0.iter().map(member).collect::<Vec<_>>().join(", "))
    }
}

/// 21 and 21.0 are the same.
fn is_same(one: &Value, other: &Value) -> bool {
    one == other || one.is_number() && one.as_f64() == other.as_f64()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::program::{Setup, kind};

    fn lines(kind_name: &str, keys: &str) -> SensorLines {
        let setup =
            Setup::parse(kind(kind_name).expect("a kind"), "test", keys).expect("a program");
        SensorLines::new(&setup.sensors)
    }

    #[test]
    fn a_line_sets_only_own_sensors_that_change() {
        let mut card2 = lines("card2", "");
        card2.update(&4.into(), Some(true), None);
        let line = r#"{"sensor_1": false, "sensor_2": null, "sensor_4": true, "sensor_5": "KO"}"#;
        let expected = Request {
            changes: vec![(5.into(), json!(false))],
            read: vec![4.into(), 5.into()],
            unread: Vec::new(),
            foreign: vec!["sensor_1".to_owned()],
        };
        assert_eq!(card2.read(line), Ok(expected));
    }

    #[test]
    fn a_bad_line_sets_nothing_and_says_why() {
        let card1 = lines("card1", "");
        for (line, why) in [
            ("sensor_2=0", r#"not a JSON object such as {"sensor_1": true}"#),
            ("[false]", "not a JSON object"),
            (r#"{"sensor_1": false"#, "not a JSON object"),
            (
                r#"{"sensor_1": false, "Sensor_2": false}"#,
                r#"no sensor "Sensor_2"; this program has sensor_1"#,
            ),
            (r#"{"sensor_1": 0}"#, "sensor_1 must be true or false"),
            (&" ".repeat(MAX_BYTES + 1), "longer than"),
        ] {
            let error = card1.read(line).expect_err(why);
            assert!(error.contains(why), "{error}");
        }
        assert!(lines("display", "").read("{}").is_err());
    }

    #[test]
    fn values_are_written_without_their_units() {
        let keys = r#"
            sensors = [{ name = "air", range = [0, 40], unit = "°C" }, { name = "door", values = ["shut", "open"] }, { name = "pump" }]
            topics = [{ topic = "t", publish = true }]"#;
        let mut board = lines("sensors", keys);
        board.update(
            &serde_json::from_value(json!("air")).expect("a name"),
            Some(true),
            Some("21.5 °C"),
        );
        board.update(
            &serde_json::from_value(json!("door")).expect("a name"),
            Some(true),
            Some("open"),
        );
        assert_eq!(board.write(), r#"{"air": 21.5, "door": "open", "pump": null}"#);
        let request = board.read(&board.write()).expect("its own line");
        assert_eq!((request.changes, request.foreign), (Vec::new(), Vec::new()));
        assert_eq!(
            board.read(r#"{"air": 41}"#),
            Err("air must be a number from 0 to 40".to_owned())
        );
    }
}
