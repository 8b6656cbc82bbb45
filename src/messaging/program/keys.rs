//! Typed access to the TOML keys of one program in `scenario.toml`.
//!
//! A wrong value does not end the reading. It is recorded as a [`KeyMistake`] with its position, so
//! that the user sees several mistakes at once.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::time::Duration;

use serde::de::DeserializeOwned;
use toml::{Spanned, Value};

use super::SensorName;
use super::kind::{Kind, Source};
use super::sensors::heartbeat::Heartbeats;
use super::sensors::{SensorTopic, TileReader};
use super::{ConnectOptions, KINDS};
use crate::mqtt::packet::ProtocolLevel;
use crate::mqtt::{ClientId, QoS};

/// The longest time in a scenario, in seconds: one day.
pub const MAX_SECONDS: f64 = 86_400.0;
/// The longest work on a message, in milliseconds.
const MAX_WORK_MS: u64 = 60_000;

/// Keys and values, with their places in the text.
pub type Entries = BTreeMap<String, Spanned<Value>>;

/// A mistake in a key or its value.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct KeyMistake {
    /// Where it is, in bytes from the start of the text.
    pub at: usize,
    pub what: String,
    /// What to do.
    pub help: Option<String>,
}

/// The keys of one program while its kind reads them. It collects the mistakes, and what the kind leaves for its
/// [`super::Setup`].
pub struct Keys {
    /// The name of the program.
    pub(super) name: String,
    entries: Entries,
    /// Where each key's value is, also when it was taken.
    places: BTreeMap<String, usize>,
    mistakes: Vec<KeyMistake>,
    /// Whether the program is built in or the user's. This and the following fields are filled by
    /// the kind's `read`, beside what that returns.
    pub(super) source: Source,
    /// The key that each sensor has in messages.
    pub(super) of_sensors: BTreeMap<SensorName, String>,
    /// The topics that sensors name with their key `topic`.
    pub(super) own_topics: Vec<SensorTopic>,
    /// The QoS and the retain flag of the sensors' topics that have none of their own.
    pub(super) default_qos: QoS,
    pub(super) default_retain: bool,
    /// Readers for the tiles of other boards' sensors.
    pub(super) tiles: Vec<TileReader>,
    pub(super) sensors: Vec<super::sensors::Sensor>,
    pub(super) sensor_topics: Vec<SensorTopic>,
    pub(super) command_topics: Vec<SensorTopic>,
    pub(super) heartbeats: Heartbeats,
}

impl Keys {
    pub(super) fn new(name: &str, entries: Entries) -> Self {
        let places = entries.iter().map(|(key, value)| (key.clone(), value.span().start)).collect();
        Self {
            name: name.to_owned(),
            entries,
            places,
            mistakes: Vec::new(),
            source: Source::BuiltIn,
            of_sensors: BTreeMap::new(),
            own_topics: Vec::new(),
            command_topics: Vec::new(),
            default_qos: QoS::ExactlyOnce,
            default_retain: true,
            sensors: Vec::new(),
            sensor_topics: Vec::new(),
            tiles: Vec::new(),
            heartbeats: Heartbeats::default(),
        }
    }

    /// Adds the keys of a preset that are not written. A mistake in one is shown at `sensors`, from
    /// which it follows.
    pub(super) fn add_preset(&mut self, kind: &str) {
        let at = self.places.get("sensors").copied().unwrap_or_default();
        let sensors = self.entries.get("sensors").map(Spanned::get_ref);
        for (key, value) in super::sensors::preset::defaults(kind, sensors) {
            self.places.entry(key.clone()).or_insert(at);
            self.entries.entry(key).or_insert(Spanned::new(at..at, value));
        }
    }

    pub(super) fn into_mistakes(self) -> Vec<KeyMistake> {
        self.mistakes
    }

    /// The client id of a program that uses its name. It tells its session from those of others at the same broker.
    pub fn client_id(&self) -> ClientId {
        ClientId::new(&self.name)
    }

    /// The options of connections with this client id, without a will.
    pub fn session(&self, clean_session: bool) -> ConnectOptions {
        ConnectOptions { client_id: self.client_id(), clean_session, ..ConnectOptions::default() }
    }

    pub fn has(&self, key: &str) -> bool {
        self.places.contains_key(key)
    }

    /// The value of a key; none if it is not there, or after a mistake.
    pub fn take<T: DeserializeOwned>(&mut self, key: &str) -> Option<T> {
        let value = self.entries.remove(key)?.into_inner();
        self.ok_or_mistake(
            key,
            value.try_into().map_err(|error: toml::de::Error| error.message().trim().to_owned()),
        )
    }

    /// Parses the text of a key; none after a mistake.
    pub fn parse<T, E: Display>(
        &mut self,
        key: &str,
        default: &str,
        parse: impl Fn(&str) -> Result<T, E>,
    ) -> Option<T> {
        let text = if self.has(key) { self.take::<String>(key)? } else { default.to_owned() };
        self.ok_or_mistake(key, parse(&text))
    }

    pub fn ok_or_mistake<T>(&mut self, key: &str, parsed: Result<T, impl Display>) -> Option<T> {
        parsed.map_err(|error| self.refuse(key, error.to_string(), None)).ok()
    }

    /// Adds a mistake at a key.
    pub fn refuse(&mut self, key: &str, what: impl Into<String>, help: Option<&str>) {
        let at = self.places.get(key).copied().unwrap_or_default();
        let help = help.map(str::to_owned);
        self.mistakes.push(KeyMistake { at, what: what.into(), help });
    }

    /// The `qos` key; by default QoS 2.
    pub fn qos(&mut self) -> Option<QoS> {
        let level = self.take("qos");
        self.ok_or_mistake("qos", parse_qos(level))
    }

    /// The `mqtt` key, the version of MQTT; by default 3.1.1.
    pub fn level(&mut self) -> Option<ProtocolLevel> {
        let version = self.take("mqtt").map(|version| match version {
            Value::String(text) => text,
            number => number.to_string(),
        });
        let level = match version.as_deref() {
            None | Some("3.1.1") => Ok(ProtocolLevel::V311),
            Some("5" | "5.0") => Ok(ProtocolLevel::V5),
            Some(other) => Err(format!("`mqtt` must be 5 or \"3.1.1\", not {other}")),
        };
        self.ok_or_mistake("mqtt", level)
    }

    /// A key that is false by default.
    pub fn flag(&mut self, key: &str) -> bool {
        self.take(key).unwrap_or_default()
    }

    /// `work_ms`: how long a program works on a message, at least and at most.
    pub fn work(&mut self) -> Option<(Duration, Duration)> {
        let (least, most) = self.take("work_ms")?;
        if least > most || most > MAX_WORK_MS {
            let what = format!(
                "`work_ms` must be two times of at most {MAX_WORK_MS} ms, the shorter one first"
            );
            self.refuse("work_ms", what, Some("write `work_ms = [50, 150]`"));
        }
        Some((Duration::from_millis(least), Duration::from_millis(most)))
    }

    /// Adds mistakes for the keys that this kind does not have.
    pub(super) fn refuse_unknown(&mut self, kind: &Kind) {
        let unknown = self.entries.keys().filter(|key| !kind.keys.contains(&key.as_str()));
        for key in unknown.cloned().collect::<Vec<_>>() {
            self.entries.remove(&key);
            let owners = KINDS.iter().filter(|other| other.keys.contains(&key.as_str()));
            let owners: Vec<_> = owners.map(|other| other.title).collect();
            let has = match kind.keys {
                [] => "nothing but its name, kind and address".to_owned(),
                known => format!("{}, address", known.join(", ")),
            };
            let owners = match owners.as_slice() {
                [] => "no program has it".to_owned(),
                owners => format!("it belongs to {}", crate::text::joined(owners, "and")),
            };
            let help = format!("{owners}; {} has {has}", kind.title);
            self.refuse(&key, format!("{} has no `{key}`", kind.title), Some(&help));
        }
    }
}

/// The default is QoS 2.
///
/// # Errors
/// When there is no such level.
pub fn parse_qos(level: Option<u64>) -> Result<QoS, String> {
    let level = level.unwrap_or(2);
    let qos = u8::try_from(level).ok().and_then(QoS::from_level);
    qos.ok_or_else(|| format!("`qos` must be 0, 1 or 2, not {level}"))
}

/// A time of 0 to [`MAX_SECONDS`].
///
/// # Errors
/// When `seconds` is outside that range.
pub fn parse_seconds(key: &str, seconds: f64) -> Result<Duration, String> {
    if (0.0..=MAX_SECONDS).contains(&seconds) {
        return Ok(Duration::from_secs_f64(seconds));
    }
    Err(format!("`{key}` must be 0 to {MAX_SECONDS} seconds, not {seconds}"))
}
