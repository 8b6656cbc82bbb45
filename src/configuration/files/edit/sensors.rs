//! Adds, changes and removes a program's *own* sensors, which are those that it publishes. An entry
//! with the key `of` only shows a sensor from elsewhere.

use toml_edit::{Array, DocumentMut, InlineTable, Value};
use twinboard_messaging::program::keys::MAX_SECONDS;

use super::tables::{find_program, plain, push, set};
use crate::files::folder::Folder;

/// A sensor as the user writes it.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct SensorText {
    pub name: String,
    /// `shut, open` for texts, `10-40` for a number between these, or nothing for OK and KO.
    pub values: String,
}

impl Folder {
    /// The own sensors of a program of the kind `sensors`.
    #[must_use]
    pub fn sensors(&self, program: &str) -> Vec<SensorText> {
        own_sensors(&mut self.document().unwrap_or_default(), program)
            .map(|sensor| sensor_text(sensor))
            .collect()
    }

    /// The value of `key` (`unit` or `every`) for each of a program's own sensors. It is empty for
    /// a sensor without that key.
    pub fn sensor_keys(&self, program: &str, key: &str) -> Vec<String> {
        let mut document = self.document().unwrap_or_default();
        own_sensors(&mut document, program)
            .map(|sensor| sensor.get(key).map_or_default(plain))
            .collect()
    }

    /// Sets `unit` or `every` of a sensor to what the user has typed. An empty text removes the
    /// key.
    pub fn set_sensor_key(
        &mut self,
        program: &str,
        at: usize,
        key: &str,
        text: &str,
    ) -> Result<(), String> {
        self.edit_scenario(|document| {
            let sensor = own_sensors(document, program).nth(at).ok_or("the sensor is gone")?;
            let text = text.trim();
            let seconds = || {
                text.trim_end_matches(['s', ' '])
                    .replace(',', ".")
                    .parse::<Value>()
                    .ok()
                    .filter(|value| value.is_integer() || value.is_float())
                    .filter(|value| {
                        plain(value)
                            .parse()
                            .is_ok_and(|seconds: f64| 0.0 < seconds && seconds <= MAX_SECONDS)
                    })
            };
            match key {
                _ if text.is_empty() => drop(sensor.remove(key)),
                "every" => set(
                    sensor,
                    key,
                    seconds().ok_or(
                        "the interval is a number of seconds, such as 2.5, above 0 and up to a day",
                    )?,
                ),
                _ => set(sensor, key, text.into()),
            }
            sensor.fmt();
            Ok(())
        })
    }

    /// Replaces the sensor with the index `at` among a program's own sensors, or removes it if
    /// `new` is none. If no sensor has that index, a new one is added.
    ///
    /// # Errors
    /// When the program has no sensors, or the text of the new one is wrong.
    pub fn change_sensor(
        &mut self,
        program: &str,
        at: usize,
        new: Option<&SensorText>,
    ) -> Result<(), String> {
        let default_name = self.new_numbered("sensor");
        self.edit_scenario(|document| {
            if new.is_some_and(|new| new.name.contains(['+', '#']))
                && has_topic_per_sensor(document, program)
            {
                return Err(
                    "the name of this sensor is a part of its topic: write it without + and #"
                        .into(),
                );
            }
            let sensors = sensors_of(document, program)?;
            let is_own = |value: &Value| {
                value.as_inline_table().is_some_and(|sensor| !sensor.contains_key("of"))
            };
            let own_sensors = sensors.iter().enumerate().filter(|(_, value)| is_own(value));
            let place = own_sensors.map(|(at, _)| at).nth(at);
            match (place.and_then(|at| sensors.get_mut(at)), new) {
                (Some(value), Some(new)) => {
                    let sensor =
                        value.as_inline_table_mut().ok_or("this sensor is not a TOML table")?;
                    write_sensor(sensor, new)
                }
                (Some(_), None) => {
                    sensors.remove(place.unwrap_or_default());
                    Ok(())
                }
                (None, new) => {
                    let name = new.map_or("", |new| &new.name);
                    let name = if name.trim().is_empty() { default_name } else { name.to_owned() };
                    let mut sensor = InlineTable::new();
                    let values = new.map_or_else(String::new, |new| new.values.clone());
                    write_sensor(&mut sensor, &SensorText { name, values })?;
                    push(sensors, sensor.into());
                    Ok(())
                }
            }
        })
    }
}

fn sensors_of<'a>(document: &'a mut DocumentMut, program: &str) -> Result<&'a mut Array, String> {
    let sensors =
        find_program(document, program).and_then(|table| table.get_mut("sensors")?.as_array_mut());
    sensors.ok_or_else(|| format!("{program} has no sensors that can be changed here"))
}

/// Whether a topic of the program has the placeholder for the name of each sensor.
fn has_topic_per_sensor(document: &mut DocumentMut, program: &str) -> bool {
    let topics = find_program(document, program).and_then(|table| table.get("topics"));
    topics.is_some_and(|topics| topics.to_string().contains("{sensor}"))
}

fn own_sensors<'a>(
    document: &'a mut DocumentMut,
    program: &str,
) -> impl Iterator<Item = &'a mut InlineTable> + use<'a> {
    let sensors = sensors_of(document, program).into_iter().flat_map(Array::iter_mut);
    sensors.filter_map(Value::as_inline_table_mut).filter(|sensor| !sensor.contains_key("of"))
}

fn sensor_text(sensor: &InlineTable) -> SensorText {
    let list = |key: &str, between: &str| {
        let values = sensor.get(key)?.as_array()?;
        Some(values.iter().map(plain).collect::<Vec<_>>().join(between))
    };
    let values = list("values", ", ").or_else(|| list("range", " to ")).unwrap_or_default();
    SensorText { name: sensor.get("name").map_or_default(plain), values }
}

/// Writes the name and the values that the user has typed into a sensor's table, where they differ.
fn write_sensor(sensor: &mut InlineTable, new: &SensorText) -> Result<(), String> {
    let old = sensor_text(sensor);
    let name = new.name.trim();
    if name.is_empty() {
        return Err("a sensor needs a name".to_owned());
    }
    if name.contains(char::is_control) {
        return Err("write the name of a sensor without control characters".to_owned());
    }
    if old.name != name {
        let number = name.parse::<i64>().ok().filter(|number| (1..=255).contains(number));
        set(sensor, "name", number.map_or_else(|| name.into(), Value::from));
    }
    if old.values == new.values {
        return Ok(());
    }
    let values = parse_values(&new.values)?;
    // These keys are about the old values.
    for key in ["values", "range", "step", "ok", "start"] {
        sensor.remove(key);
    }
    let is_number = matches!(values, SensorValues::Range(_));
    match values {
        SensorValues::Range(ends) => set(sensor, "range", Value::Array(ends)),
        SensorValues::List(list) => set(sensor, "values", Value::Array(list)),
        SensorValues::OkOrKo => {}
    }
    if is_number && !sensor.contains_key("every") {
        set(sensor, "every", 5.into());
    } else if !is_number && old.values.contains(" to ") {
        sensor.remove("every");
    }
    // Blanks only between the braces and the text: `{ name = "pump", values = … }`.
    let count = sensor.len();
    for (at, (_, value)) in sensor.iter_mut().enumerate() {
        value.decor_mut().set_suffix(if at + 1 == count { " " } else { "" });
    }
    Ok(())
}

/// The values that a sensor can have.
enum SensorValues {
    OkOrKo,
    List(Array),
    /// Any number between the two in the array.
    Range(Array),
}

/// Parses [`SensorText::values`]: `shut, open` is a list, and `10-40` or `10 to 40` is a range.
fn parse_values(text: &str) -> Result<SensorValues, String> {
    let number = |text: &str| {
        let text = text.trim();
        let whole = text.parse::<i64>().ok().map(Value::from);
        whole.or_else(|| {
            text.parse::<f64>().ok().filter(|number| number.is_finite()).map(Value::from)
        })
    };
    let text = text.trim();
    // The first character may be the sign of a negative number.
    let dash =
        text.char_indices().skip(1).find(|(_, c)| *c == '-').map(|(at, _)| text.split_at(at));
    let ends = text.split_once(" to ").or(dash.map(|(least, most)| (least, &most[1..])));
    if let Some((least, most)) = ends
        && let Some(least) = number(least)
        && let Some(most) = number(most)
    {
        return Ok(SensorValues::Range(Array::from_iter([least, most])));
    }
    let values = text.split(',').map(str::trim).filter(|value| !value.is_empty());
    let values: Array = values.map(|value| number(value).unwrap_or_else(|| value.into())).collect();
    if values.len() == 1 {
        return Err(format!(
            "write at least two values, such as `shut, {text}`, or a range such as `10 to 40`"
        ));
    }
    Ok(if values.is_empty() { SensorValues::OkOrKo } else { SensorValues::List(values) })
}
