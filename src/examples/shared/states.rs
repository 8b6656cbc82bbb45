//! The states of sensors, and their payload: `{"sensor_1":true,"sensor_2":false,"sensor_3":null}`.

use std::collections::BTreeMap;
use std::fmt;

use serde_json::Value;

pub const CARD1_SENSORS: &[u8] = &[1, 2, 3];
pub const CARD2_SENSORS: &[u8] = &[4, 5, 6];

pub fn all_sensors() -> Vec<u8> {
    [CARD1_SENSORS, CARD2_SENSORS].concat()
}

/// The user's change of a sensor.
pub enum Click {
    Toggle(u8),
    Set(u8, bool),
}

/// The state of each sensor, by its number: `Some(true)` is OK, `Some(false)` is KO, and `None` is
/// unknown.
#[derive(Clone, Default, PartialEq)]
pub struct States(BTreeMap<u8, Option<bool>>);

impl States {
    pub fn unknown(sensors: &[u8]) -> Self {
        Self(sensors.iter().map(|&sensor| (sensor, None)).collect())
    }

    pub fn get(&self, sensor: u8) -> Option<bool> {
        self.0.get(&sensor).copied().flatten()
    }

    pub fn sensors(&self) -> Vec<u8> {
        self.0.keys().copied().collect()
    }

    pub fn unknown_sensors(&self) -> Vec<u8> {
        self.sensors().into_iter().filter(|&sensor| self.get(sensor).is_none()).collect()
    }

    /// Those of these sensors whose state is known, if there are any.
    pub fn known(&self, sensors: &[u8]) -> Option<States> {
        let mut known = self.0.clone();
        known.retain(|sensor, state| sensors.contains(sensor) && state.is_some());
        if known.is_empty() { None } else { Some(Self(known)) }
    }

    /// Takes these sensors from `other`, unless they are unknown there.
    pub fn update(&mut self, sensors: &[u8], other: &States) {
        for &sensor in sensors {
            self.0.insert(sensor, other.get(sensor).or(self.get(sensor)));
        }
    }

    /// Makes these sensors OK, if they are still unknown.
    pub fn default_to_ok(&mut self, sensors: &[u8]) {
        for &sensor in sensors {
            self.0.insert(sensor, self.get(sensor).or(Some(true)));
        }
    }

    pub fn apply(&mut self, click: Click) {
        let (sensor, is_ok) = match click {
            Click::Toggle(sensor) => (sensor, !self.get(sensor).unwrap_or(true)),
            Click::Set(sensor, is_ok) => (sensor, is_ok),
        };
        self.0.insert(sensor, Some(is_ok));
    }

    /// The state of a sensor, as people read it.
    pub fn word(&self, sensor: u8) -> &'static str {
        match self.get(sensor) {
            Some(true) => "OK",
            Some(false) => "KO",
            None => "unknown",
        }
    }

    pub fn to_json(&self) -> String {
        let entries = self.0.iter().map(|(sensor, &state)| (format!("sensor_{sensor}"), state));
        Value::from_iter(entries).to_string()
    }

    pub fn from_json(payload: &[u8]) -> Result<Self, String> {
        let json: Value =
            serde_json::from_slice(payload).map_err(|error| format!("not valid JSON ({error})"))?;
        let mut states = Self::default();
        for sensor in all_sensors() {
            match json.get(format!("sensor_{sensor}")) {
                Some(Value::Bool(is_ok)) => states.0.insert(sensor, Some(*is_ok)),
                Some(Value::Null) => states.0.insert(sensor, None),
                Some(_) => return Err(format!("sensor_{sensor} must be true, false or null")),
                None => continue,
            };
        }
        if states.0.is_empty() {
            return Err("it has no key such as sensor_1".to_owned());
        }
        Ok(states)
    }
}

/// As in `1: OK  2: KO  3: unknown`.
impl fmt::Display for States {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let words = self.0.keys().map(|&sensor| format!("{sensor}: {}", self.word(sensor)));
        formatter.write_str(&words.collect::<Vec<_>>().join("  "))
    }
}
