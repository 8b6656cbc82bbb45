//! What serde needs to read `scenario.toml` and to write steps. Most actions and conditions are
//! read and written as their own types; this file has those that look different in TOML.

use std::time::Duration;

use serde::de::Error as _;
use serde::ser::Error as _;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use toml::{Spanned, Value};
use twinboard_messaging::cable::fault::Hold;
use twinboard_messaging::cable::{CableCommand, Direction, Fault};
use twinboard_messaging::mqtt::{Message, QoS, Topic};
use twinboard_messaging::program::keys::{parse_qos, parse_seconds};

use super::step::StepAction;
use super::{Balancer, ExploreLimits};

/// The keys and values of a program, a step or an expectation.
pub(super) use twinboard_messaging::program::keys::Entries;

/// Splits a spanned value into the byte offset at which it begins, and the value itself.
pub(super) fn located<T>(spanned: Spanned<T>) -> (usize, T) {
    (spanned.span().start, spanned.into_inner())
}

/// The file as serde reads it, before its names and steps are checked.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct RawScenario {
    pub(super) title: String,
    #[serde(default)]
    pub(super) description: String,
    pub(super) fuse: Option<u32>,
    #[serde(default)]
    pub(super) windows: bool,
    #[serde(default)]
    pub(super) explore: ExploreLimits,
    pub(super) board: Option<Vec<RawBoard>>,
    #[serde(default)]
    pub(super) step: Vec<Spanned<Entries>>,
    #[serde(default)]
    pub(super) expect: Vec<Spanned<Entries>>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct RawBoard {
    pub(super) name: Spanned<String>,
    pub(super) title: Option<String>,
    pub(super) conf: Option<Spanned<String>>,
    pub(super) engine: Option<Spanned<String>>,
    pub(super) address: Option<Spanned<String>>,
    pub(super) cafile: Option<String>,
    #[serde(default)]
    pub(super) program: Vec<Spanned<Entries>>,
    pub(super) balancer: Option<Spanned<Balancer>>,
    #[serde(default)]
    pub(super) spare: bool,
    pub(super) machine: Option<Spanned<String>>,
}

/// A step that was typed in one line, wrapped as `step = { … }` to make it valid TOML.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct RawInlineStep {
    pub(super) step: Entries,
}

/// How steps write the actions on a cable. Each becomes a [`StepAction::Cable`].
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub(super) enum CableAction {
    Cut(String),
    CutSilently(String),
    Hold(String),
    Fault(CableFault),
    Clear {
        cable: String,
        fault: String,
    },
    Release {
        cable: String,
        #[serde(default = "one_packet")]
        packets: u64,
        #[serde(skip_serializing_if = "Option::is_none")]
        direction: Option<Direction>,
    },
    Reset(String),
    Mend(String),
}

#[derive(Serialize, Deserialize)]
pub(super) struct CableFault {
    cable: String,
    #[serde(flatten, serialize_with = "write_fault")]
    fault: Fault,
}

fn one_packet() -> u64 {
    1
}

/// Writes a seed as a string if it is too large for TOML.
fn write_fault<S: Serializer>(fault: &Fault, serializer: S) -> Result<S::Ok, S::Error> {
    let mut fault = serde_json::to_value(fault).map_err(S::Error::custom)?;
    for settings in fault.as_object_mut().into_iter().flat_map(|fault| fault.values_mut()) {
        if let Some(seed) = settings.get_mut("seed").filter(|seed| !seed.is_i64()) {
            *seed = seed.to_string().into();
        }
    }
    fault.serialize(serializer)
}

impl CableAction {
    pub(super) const KEYS: [&str; 8] =
        ["cut", "cut_silently", "hold", "fault", "clear", "release", "reset", "mend"];

    pub(super) fn new(cable: &str, command: &CableCommand) -> Self {
        let cable = cable.to_owned();
        match command.clone() {
            command if command == CableCommand::cut() => Self::Cut(cable),
            command if command == CableCommand::cut_silently() => Self::CutSilently(cable),
            CableCommand::Set(fault) => Self::Fault(CableFault { cable, fault }),
            CableCommand::Clear(fault) => Self::Clear { cable, fault },
            CableCommand::Release { direction, packets } => {
                Self::Release { cable, packets, direction }
            }
            CableCommand::Reset => Self::Reset(cable),
            CableCommand::Mend => Self::Mend(cable),
        }
    }
}

impl From<CableAction> for StepAction {
    fn from(action: CableAction) -> Self {
        let (cable, command) = match action {
            CableAction::Cut(cable) => (cable, CableCommand::cut()),
            CableAction::CutSilently(cable) => (cable, CableCommand::cut_silently()),
            CableAction::Hold(cable) => (cable, CableCommand::Set(Fault::both(Hold::default()))),
            CableAction::Fault(CableFault { cable, fault }) => (cable, CableCommand::Set(fault)),
            CableAction::Clear { cable, fault } => (cable, CableCommand::Clear(fault)),
            CableAction::Release { cable, packets, direction } => {
                (cable, CableCommand::Release { direction, packets })
            }
            CableAction::Reset(cable) => (cable, CableCommand::Reset),
            CableAction::Mend(cable) => (cable, CableCommand::Mend),
        };
        Self::Cable { cable, command }
    }
}

/// The value of a `message` step. Keys that have their default are not written.
#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct ProgramMessage {
    program: String,
    topic: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    payload: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    qos: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    retain: Option<bool>,
    #[serde(skip_serializing_if = "Option::is_none")]
    expiry: Option<u32>,
}

pub(super) fn write_message<S: Serializer>(
    program: &str,
    message: &Message,
    serializer: S,
) -> Result<S::Ok, S::Error> {
    let Message { topic, payload, qos, retain, properties, expires_at } = message;
    let topic = topic.as_str().to_owned();
    let expiry = properties.message_expiry_s();
    if properties.iter().count() > usize::from(expiry.is_some()) || expires_at.is_some() {
        return Err(S::Error::custom(format!(
            "the message to {topic} has MQTT 5 properties that a step cannot contain"
        )));
    }
    let payload = String::from_utf8(payload.to_vec()).map_err(|_| {
        S::Error::custom(format!(
            "the payload of a message to {topic} is not UTF-8, so it cannot be written to a file"
        ))
    })?;
    ProgramMessage {
        program: program.to_owned(),
        topic,
        payload: if payload.is_empty() { None } else { Some(payload) },
        qos: if *qos == QoS::ExactlyOnce { None } else { Some(qos.level().into()) },
        retain: if *retain { Some(true) } else { None },
        expiry,
    }
    .serialize(serializer)
}

pub(super) fn read_message<'de, D: Deserializer<'de>>(
    deserializer: D,
) -> Result<(String, Message), D::Error> {
    let raw = ProgramMessage::deserialize(deserializer)?;
    let topic = Topic::parse(&raw.topic).map_err(D::Error::custom)?;
    let qos = parse_qos(raw.qos).map_err(D::Error::custom)?;
    let payload = raw.payload.unwrap_or_default();
    let message = Message::new(topic, payload, qos, raw.retain.unwrap_or_default());
    Ok((raw.program, message.with_expiry(raw.expiry)))
}

pub(super) fn read_wait<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Duration, D::Error> {
    parse_seconds("wait", f64::deserialize(deserializer)?).map_err(D::Error::custom)
}

pub(super) fn write_wait<S: Serializer>(time: &Duration, serializer: S) -> Result<S::Ok, S::Error> {
    seconds(*time).serialize(serializer)
}

/// A time in seconds, without a fraction if possible.
pub(super) fn seconds(time: Duration) -> Value {
    match i64::try_from(time.as_secs()) {
        Ok(seconds) if time.subsec_nanos() == 0 => Value::Integer(seconds),
        _ => Value::Float(time.as_secs_f64()),
    }
}

/// Reads what a sensor shows: `ok`, `ko`, `unknown`, or a value.
pub(super) fn read_shown<'de, D: Deserializer<'de>>(deserializer: D) -> Result<String, D::Error> {
    let value = serde_json::Value::deserialize(deserializer)?;
    let text = twinboard_messaging::program::sensor::plain_text(&value);
    let word = text.to_lowercase();
    Ok(if ["ok", "ko", "unknown"].contains(&word.as_str()) { word } else { text })
}

/// Writes the value of a condition that has no settings.
pub(super) fn write_true<S: Serializer>(serializer: S) -> Result<S::Ok, S::Error> {
    serializer.serialize_bool(true)
}

pub(super) fn read_true<'de, D: Deserializer<'de>>(deserializer: D) -> Result<(), D::Error> {
    let is_true = bool::deserialize(deserializer)?;
    if is_true { Ok(()) } else { Err(D::Error::custom("this key can only be true")) }
}
