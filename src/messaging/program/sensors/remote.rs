//! How others control and monitor a board with sensors: the topics on which they set its values, and its will.
//!
//! In `scenario.toml`, a topic with `set = true` takes commands such as `{"door": "open"}`. The key
//! `will` gives the will message, and optionally an `online` payload for the same topic. This file
//! reads both and decodes the commands, which `machine` then carries out.

use serde::Deserialize;
use serde_json::Value;

use super::{Sensor, SensorTopic, payload};
use crate::mqtt::{Filter, Message, QoS, Topic};
use crate::program::keys::{Keys, parse_qos};
use crate::program::sensor::SensorName;
use crate::text::shortened;

/// The most characters of a value that a reason quotes.
const MAX_QUOTED: usize = 40;

/// The command topics and the presence messages of one board.
#[derive(Debug, Clone, Default)]
pub(super) struct Remote {
    commands: Vec<SensorTopic>,
    pub will: Option<Message>,
    /// What it publishes on the topic of its will after each connection.
    pub online: Option<Message>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct RawWill {
    topic: String,
    #[serde(default)]
    payload: String,
    online: Option<String>,
    qos: Option<u64>,
    #[serde(default)]
    retain: bool,
}

impl Remote {
    /// Reads the key `will`. `commands` are the topics with `set = true`, and `topics` the others.
    pub(super) fn read(
        keys: &mut Keys,
        commands: Vec<SensorTopic>,
        sensors: &[Sensor],
        topics: &[SensorTopic],
    ) -> Option<Self> {
        for command in &commands {
            refuse_state_topic(keys, "topics", &command.topic, topics);
            if command.publish || command.from.is_some() {
                keys.refuse(
                    "topics",
                    "a topic with `set = true` cannot have `publish` or `from`",
                    None,
                );
            }
            let mut named = command.keys.iter().filter_map(|(_, place)| sensors.get((*place)?));
            if let Some(other) = named.find(|sensor| !sensor.is_own()) {
                let what = format!(
                    "`{}` is a sensor of another board, so it cannot be set here",
                    other.name
                );
                keys.refuse("topics", what, None);
            }
        }
        keys.command_topics.clone_from(&commands);
        let Some(raw) = keys.take::<RawWill>("will") else {
            return Some(Self { commands, ..Self::default() });
        };
        let topic = keys.ok_or_mistake("will", Topic::parse(&raw.topic))?;
        refuse_state_topic(keys, "will", &topic, topics);
        let qos = keys.ok_or_mistake("will", parse_qos(raw.qos))?;
        let message = |payload: String| Message::new(topic.clone(), payload, qos, raw.retain);
        Some(Self { commands, will: Some(message(raw.payload)), online: raw.online.map(message) })
    }

    pub(super) fn subscriptions(&self) -> impl Iterator<Item = (Filter, QoS)> {
        self.commands.iter().map(|command| (Filter::from(&command.topic), command.qos))
    }

    /// The values that a message sets, or why it is ignored. None if its topic is not a command.
    pub(super) fn command(
        &self,
        topic: &Topic,
        payload: &[u8],
        sensors: &[Sensor],
    ) -> Option<Result<Vec<(SensorName, Value)>, String>> {
        let command = self.commands.iter().find(|command| command.topic == *topic)?;
        let checked = |(place, value): (Option<usize>, Value)| {
            let sensor = sensors.get(place?)?;
            Some(match sensor.refuses(&value) {
                None => Ok((sensor.name.clone(), value)),
                Some(possible) => {
                    let value = shortened(&value.to_string(), MAX_QUOTED);
                    Err(format!("{} cannot be {value}, only {possible}", sensor.name.title()))
                }
            })
        };
        let found = payload::values(payload, command, false).map_err(|why| why.reason);
        Some(found.and_then(|found| found.into_iter().filter_map(checked).collect()))
    }
}

/// Adds a mistake at `key` if its topic is one of those that carry the states.
pub(super) fn refuse_state_topic(
    keys: &mut Keys,
    key: &str,
    topic: &Topic,
    states: &[SensorTopic],
) {
    if states.iter().any(|used| used.topic == *topic) {
        let what = format!("the topic `{topic}` is already used for the state of sensors");
        keys.refuse(key, what, Some("choose another topic"));
    }
}
