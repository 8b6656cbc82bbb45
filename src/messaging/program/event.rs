//! What happened to a program: the difference of its states before and after an input.
//!
//! Whoever runs a program calls [`Event::between`] after each input, and records the events in the
//! trace. This file knows nothing of how a program changes its state.

use std::fmt;

use serde::{Deserialize, Serialize};

use super::count::Anomaly;
use super::sensors::MAX_CLICKS;
use super::state::group_digits;
use super::{ConnectionState, ProgramState, SensorName};

/// A change of a program's state, for the trace.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Event {
    /// It connected to its broker.
    Connected { session_present: bool },
    /// It lost the connection to its broker, or could not connect.
    Disconnected { reason: String },
    /// It received all that its broker kept for it.
    Restored,
    /// A sensor's state became known or changed.
    Sensor {
        sensor: SensorName,
        state: Option<bool>,
        /// Its value, if it is more than OK or KO.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        value: Option<String>,
    },
    /// It ignored a message.
    Ignored { topic: String, reason: String },
    /// A board dropped its oldest click: the first, the tenth, the hundredth …, or the last of a backlog.
    ClicksDropped { so_far: u64 },
    /// A counter reached its limit.
    LimitReached { limit: u64 },
    /// A tally found an anomaly: the first, the tenth, the hundredth … of its kind.
    Odd { odd: Anomaly, so_far: u64 },
}

/// For example "sensor 2 is KO".
impl fmt::Display for Event {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Connected { session_present: true } => {
                f.write_str("connected, and resumed its session")
            }
            Self::Connected { session_present: false } => {
                f.write_str("connected with a new session")
            }
            Self::Disconnected { reason } => write!(f, "not connected: {reason}"),
            Self::Restored => f.write_str("has received its retained and queued messages"),
            Self::Sensor { sensor, state, value } => {
                let state = match (value, state) {
                    (Some(value), _) => value,
                    (None, Some(true)) => "OK",
                    (None, Some(false)) => "KO",
                    (None, None) => "unknown",
                };
                write!(f, "{} is {state}", sensor.title())
            }
            Self::Ignored { topic, reason } => write!(f, "ignored a message on {topic}: {reason}"),
            Self::ClicksDropped { so_far } => f.write_str(&dropped_clicks_text(*so_far)),
            Self::LimitReached { limit } => write!(f, "counted to its limit of {limit}"),
            Self::Odd { odd, so_far: 1 } => odd.fmt(f),
            Self::Odd { odd, so_far } => write!(f, "{odd}; {so_far} so far"),
        }
    }
}

/// "dropped its 10 oldest changes, because 1,000 newer ones waited for the broker".
pub fn dropped_clicks_text(count: u64) -> String {
    let changes = if count == 1 {
        "oldest change".to_owned()
    } else {
        format!("{} oldest changes", group_digits(count))
    };
    let limit = group_digits(MAX_CLICKS as u64);
    format!("dropped its {changes}, because {limit} newer ones waited for the broker")
}

impl Event {
    /// The events between two states of one program.
    pub fn between(before: &ProgramState, after: &ProgramState) -> Vec<Self> {
        let mut events = Vec::new();
        if before.connection != after.connection {
            events.push(match &after.connection {
                ConnectionState::Online { session_present, .. } => {
                    Self::Connected { session_present: *session_present }
                }
                ConnectionState::Offline { reason, .. } => {
                    Self::Disconnected { reason: reason.clone() }
                }
            });
        }
        if let Some(ignored) = &after.ignored
            && before.ignored_count != after.ignored_count
        {
            events.push(Self::Ignored {
                topic: ignored.topic.clone(),
                reason: ignored.reason.clone(),
            });
        }
        for (old, new) in before.sensors().zip(after.sensors()) {
            if (old.state, &old.text) != (new.state, &new.text) {
                let value = new.text.as_ref().map(ToString::to_string);
                events.push(Self::Sensor { sensor: new.name.clone(), state: new.state, value });
            }
        }
        if after.restored && !before.restored {
            events.push(Self::Restored);
        }
        if after.clicks.reported_drops > before.clicks.reported_drops {
            events.push(Self::ClicksDropped { so_far: after.clicks.reported_drops });
        }
        // Counters and tallies report events themselves. `told` counts these reports.
        let (told, last) = &after.shown.told;
        if before.shown.told.0 != *told
            && let Some(event) = last
        {
            events.push(event.clone());
        }
        events
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::program::{IgnoredMessage, SensorState};

    fn program_state() -> ProgramState {
        let sensor = |n: u8| SensorState::unknown(n.into(), n.into());
        ProgramState {
            own_sensors: vec![sensor(4)],
            remote_sensors: vec![sensor(1)],
            ..ProgramState::default()
        }
    }

    #[test]
    fn events_are_the_difference_of_two_states() {
        let check = |change: fn(&mut ProgramState), expected: &[Event]| {
            let mut after = program_state();
            change(&mut after);
            assert_eq!(Event::between(&program_state(), &after), expected);
        };
        check(|_| {}, &[]);
        check(|state| state.note = "a note".to_owned(), &[]);
        check(|state| state.own_sensors[0].unsent = true, &[]);
        check(|state| state.restored = true, &[Event::Restored]);
        check(
            |state| {
                state.connection =
                    ConnectionState::Online { since: Duration::ZERO, session_present: true }
            },
            &[Event::Connected { session_present: true }],
        );
        check(
            |state| {
                state.connection =
                    ConnectionState::Offline { since: Duration::ZERO, reason: "gone".to_owned() }
            },
            &[Event::Disconnected { reason: "gone".to_owned() }],
        );
        check(
            |state| {
                state.own_sensors[0].state = Some(false);
                state.remote_sensors[0].state = Some(true);
            },
            &[
                Event::Sensor { sensor: 1.into(), state: Some(true), value: None },
                Event::Sensor { sensor: 4.into(), state: Some(false), value: None },
            ],
        );
        check(
            |state| {
                let topic = "a".to_owned();
                let reason = "b".to_owned();
                state.ignored = Some(IgnoredMessage { at: Duration::ZERO, topic, reason });
                state.ignored_count = 1;
            },
            &[Event::Ignored { topic: "a".to_owned(), reason: "b".to_owned() }],
        );
    }
}
