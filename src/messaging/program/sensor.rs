//! The name and the shown state of a simulated sensor, which programs, windows and traces share.
//!
//! [`SensorState`] also records where the state came from, so that a window can tell a live value
//! from one that a broker had kept. The program that has sensors is in `sensors/`.

use std::cmp::Ordering;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use derive_more::Display;
use serde::de::{self, Visitor};
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use serde_json::Value;

use crate::mqtt::Topic;

/// The name of a sensor. A number is written and read as one, so `sensor = 2` is the sensor `2`.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Default, Display)]
pub struct SensorName(Arc<str>);

impl SensorName {
    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// Its number, if that is its name.
    pub fn number(&self) -> Option<u8> {
        let number = self.0.parse().ok()?;
        (format!("{number}") == *self.0).then_some(number)
    }

    /// For people: "sensor 2", "air".
    pub fn title(&self) -> String {
        match self.number() {
            Some(number) => format!("sensor {number}"),
            None => self.0.to_string(),
        }
    }

    /// The number that people see in its [label](Self::label): 2 for both `2` and `sensor2`.
    pub fn shown_number(&self) -> Option<u8> {
        Self::from(self.0.strip_prefix("sensor").unwrap_or(&self.0)).number()
    }

    /// For a tile or the start of a sentence: "Sensor 2". Any other name stays as it was typed.
    pub fn label(&self) -> String {
        match self.shown_number() {
            Some(number) => format!("Sensor {number}"),
            None => self.0.to_string(),
        }
    }
}

impl From<u8> for SensorName {
    fn from(number: u8) -> Self {
        Self(number.to_string().into())
    }
}

impl From<&str> for SensorName {
    fn from(name: &str) -> Self {
        Self(name.into())
    }
}

/// Numbers come first, by their value.
impl Ord for SensorName {
    fn cmp(&self, other: &Self) -> Ordering {
        let key = |name: &Self| (name.number().is_none(), name.number());
        key(self).cmp(&key(other)).then_with(|| self.0.cmp(&other.0))
    }
}

impl PartialOrd for SensorName {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl Serialize for SensorName {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self.number() {
            Some(number) => serializer.serialize_u8(number),
            None => serializer.serialize_str(&self.0),
        }
    }
}

impl<'de> Deserialize<'de> for SensorName {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct NameVisitor;
        impl Visitor<'_> for NameVisitor {
            type Value = SensorName;

            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("the number or the name of a sensor")
            }

            fn visit_u64<E: de::Error>(self, number: u64) -> Result<SensorName, E> {
                Ok(SensorName(number.to_string().into()))
            }

            fn visit_i64<E: de::Error>(self, number: i64) -> Result<SensorName, E> {
                Ok(SensorName(number.to_string().into()))
            }

            fn visit_str<E: de::Error>(self, name: &str) -> Result<SensorName, E> {
                Ok(SensorName(name.into()))
            }
        }
        deserializer.deserialize_any(NameVisitor)
    }
}

/// What a program knows of one sensor.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct SensorState {
    pub name: SensorName,
    /// Its place in the window.
    pub place: usize,
    /// True is OK, false is KO, `None` is unknown.
    pub state: Option<bool>,
    /// Its value for people, if that is more than OK or KO: "21.5 °C", "open".
    pub text: Option<Arc<str>>,
    /// Where the state comes from, and when it came.
    pub origin: Option<(Origin, Duration)>,
    /// Whether the last change is not acknowledged by the broker, or with QoS 0 not published yet.
    pub unsent: bool,
    /// The board that it belongs to, if that is another one: "board 1".
    pub of: Option<Arc<str>>,
    /// Whether its state is old while the bridge of this broker is not connected.
    pub needs_bridge: bool,
    /// The topic that the program follows for its state.
    pub topic: Option<Topic>,
    /// The message that brought the state, if one did.
    pub message: Option<StateMessage>,
}

/// For example "sensors 1, 2, 3"; empty without sensors.
pub fn list<'a>(names: impl IntoIterator<Item = &'a SensorName>) -> String {
    let names: Vec<_> = names.into_iter().collect();
    let all = || names.iter().map(ToString::to_string).collect::<Vec<_>>().join(", ");
    match &names[..] {
        [] => String::new(),
        [one] => one.title(),
        many if many.iter().any(|name| name.number().is_some()) => format!("sensors {}", all()),
        _ => all(),
    }
}

/// The message that brought the state of a sensor.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StateMessage {
    pub topic: Topic,
    /// A program takes all that comes before its retained messages for [`Kept::Session`]. In a
    /// snapshot, that is checked against the trace.
    pub kept: Option<Kept>,
    /// Whether the topic's retained message has brought this state too.
    pub is_retained: bool,
    /// Whether its publishers can still send another one.
    pub(crate) liveness: Liveness,
    /// The whole value, of which a window may show only the beginning.
    pub(crate) value: serde_json::Value,
    /// At a start: the other topic that had another state for this sensor.
    pub differs_from: Option<Topic>,
    /// At a start: how the queue of the session has changed this sensor, if the program can tell.
    pub queued: Arc<[QueuedChange]>,
}

/// A change of a sensor that has waited in the queue of a session.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct QueuedChange {
    /// A later change of any sensor has a higher number.
    pub order: usize,
    /// The new state, as [`SensorState::words`] has it.
    pub words: String,
}

/// What [heartbeats](super::sensors::heartbeat) show of the source of a state, the worst first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Liveness {
    /// Its last heartbeat came at this time.
    Gone {
        since: Duration,
    },
    /// No heartbeat has come, or the last ones do not confirm this state.
    NotConfirmed,
    Alive,
    /// The program expects no heartbeats, or knows no state.
    NotWatched,
}

/// Where a broker had kept a message before a program got it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kept {
    Retained,
    /// It waited in the program's session.
    Session,
}

impl SensorState {
    /// A sensor of which nothing is known.
    pub fn unknown(name: SensorName, place: usize) -> Self {
        Self { name, place, ..Self::default() }
    }

    pub fn liveness(&self) -> Liveness {
        self.message.as_ref().map_or(Liveness::NotWatched, |message| message.liveness)
    }

    pub fn is_source_gone(&self) -> bool {
        matches!(self.liveness(), Liveness::Gone { .. })
    }

    pub fn is_not_confirmed(&self) -> bool {
        self.liveness() == Liveness::NotConfirmed
    }

    /// What it shows, in words: "OK", "KO", "unknown", "21.5 °C".
    pub fn words(&self) -> &str {
        match (&self.text, self.state) {
            (Some(text), _) => text,
            (None, Some(true)) => "OK",
            (None, Some(false)) => "KO",
            (None, None) => "unknown",
        }
    }

    /// Whether it shows this: "ok", "ko" and "unknown" are states, other texts are values.
    pub fn shows(&self, wanted: &str) -> bool {
        let number = |text: &str| text.split(' ').next().and_then(|text| text.parse::<f64>().ok());
        match (wanted, &self.text) {
            ("ok", _) => self.state == Some(true),
            ("ko", _) => self.state == Some(false),
            ("unknown", _) => self.state.is_none(),
            (_, Some(text)) => {
                **text == *wanted || number(text).is_some() && number(text) == number(wanted)
            }
            (_, None) => false,
        }
    }
}

/// Where a program has the state of a sensor from.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Origin {
    /// A click in this program.
    Clicked,
    /// The sensor has a new value by itself.
    Measured,
    /// A message that was published while the program was connected.
    Live,
    /// A message that a broker kept.
    Restored,
    /// No message gave a state, so the sensor has its first one.
    Assumed,
}

/// The text of a value in a payload or a window, without quotes.
pub fn plain_text(value: &Value) -> String {
    match value {
        Value::String(text) => text.clone(),
        other => other.to_string(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_numbered_sensor_has_a_label_other_than_its_name() {
        let label = |name: &str| SensorName::from(name).label();
        assert_eq!(["2", "sensor7"].map(label), ["Sensor 2", "Sensor 7"]);
        for typed in ["DS18B20", "pH", "BME280", "co2_level", "Pump #2", "sensor07", "éCO2"] {
            assert_eq!(label(typed), typed);
        }
    }

    #[test]
    fn numbers_stay_numbers() {
        let written = |name: &str| serde_json::to_string(&SensorName::from(name)).expect("JSON");
        assert_eq!(["2", "02", "air"].map(written), ["2", "\"02\"", "\"air\""]);
        let read = |text: &str| serde_json::from_str::<SensorName>(text).expect("a name");
        assert_eq!((read("2"), read("\"air\"")), (SensorName::from(2), SensorName::from("air")));
        let mut names = ["b", "10", "a", "9"].map(SensorName::from);
        names.sort();
        assert_eq!(names.each_ref().map(SensorName::as_str), ["9", "10", "a", "b"]);
    }
}
