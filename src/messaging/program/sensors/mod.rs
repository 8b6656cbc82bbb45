//! `sensors`: a board with sensors of its own, or one that shows those of others. Users describe the sensors and their
//! topics in `scenario.toml`; the monitors and the display of the built-in scenarios are described in the same way.
//!
//! A program's *own* sensors can be clicked, and it publishes their values. The others have the key
//! `of`, which names their board, and the program learns their values from messages.
//!
//! ```text
//! settings (this file) ---> machine: clicks, times, messages ---> publications, states
//!                                          |
//!                           payload: JSON or plain text <--- MQTT
//! ```

mod clicks;
mod confirmation;
pub mod handover;
pub mod heartbeat;
#[cfg(feature = "live")]
pub mod lines;
mod machine;
pub mod payload;
pub mod preset;
mod queued;
pub(super) mod read;
mod remote;
mod send_window;
mod tile;
pub(super) mod values;

pub use clicks::{Clicks, MAX_CLICKS};
pub use machine::Sensors;
pub use payload::MAX_BYTES;
pub use read::describe_shown;
pub use tile::TileReader;

use std::sync::Arc;
use std::time::Duration;

use serde_json::Value;

use self::heartbeat::{CONFIRMED_BY, HEARTBEAT, HEARTBEAT_STATES};
use super::kind::{Kind, Window};
use super::sensor::{SensorName, plain_text};
use crate::mqtt::{ClientId, QoS, Topic};

/// A board with sensors that the user describes.
pub static SENSORS: Kind = Kind {
    name: "sensors",
    title: "a board with sensors",
    about: "has the sensors that you describe, or shows those of others",
    keys: &[
        "sensors",
        "topics",
        "client_id",
        "qos",
        "retain",
        "clean_session",
        "title",
        "heading",
        "forgets",
        "bridge_state",
        "will",
        HEARTBEAT,
        HEARTBEAT_STATES,
        CONFIRMED_BY,
    ],
    words: &["republish"],
    http: false,
    read: read::read,
};

/// The monitor of board 1, with sensors 1 to 3.
pub static CARD1: Kind = Kind {
    name: "card1",
    title: "card1",
    about: "sensors 1 to 3 of `dual-board`",
    keys: &[
        "sensors",
        "topics",
        "qos",
        "retain",
        "clean_session",
        "forgets",
        HEARTBEAT,
        HEARTBEAT_STATES,
    ],
    words: &["republish"],
    http: false,
    read: |keys| read::preset(keys, CARD1.name, "sensors 1 to 3"),
};

/// The monitor of board 2, with sensors 4 to 6. It also shows those of board 1.
pub static CARD2: Kind = Kind {
    name: "card2",
    title: "card2",
    about: "sensors 4 to 6 of `dual-board`; it shows the others, too",
    keys: &[
        "sensors",
        "topics",
        "qos",
        "retain",
        "clean_session",
        "forgets",
        HEARTBEAT,
        HEARTBEAT_STATES,
        CONFIRMED_BY,
    ],
    words: &["republish"],
    http: false,
    read: |keys| read::preset(keys, CARD2.name, "sensors 4 to 6"),
};

/// Shows all six sensors.
pub static DISPLAY: Kind = Kind {
    name: "display",
    title: "the display",
    about: "shows all sensors of `dual-board`",
    keys: &["sensors", "topics", "qos", "clean_session", CONFIRMED_BY],
    words: &[],
    http: false,
    read: |keys| read::preset(keys, DISPLAY.name, "display"),
};

/// What a board with sensors does.
#[derive(Debug, Clone, PartialEq)]
pub struct SensorSettings {
    pub client_id: ClientId,
    /// Its own sensors and those of others, in the order of its window. A sensor's index here is its *place*.
    pub sensors: Vec<Sensor>,
    /// What it publishes and subscribes to. The first topic with a sensor counts more than later ones.
    pub topics: Vec<SensorTopic>,
    /// Whether it takes the first value of each own sensor when it starts, and does not ask the broker what it kept.
    pub forgets: bool,
    /// Whether it shows if the bridge of its broker is connected.
    pub hears_bridge: bool,
    /// Whether messages with other keys are ignored as a whole.
    pub is_strict: bool,
    pub window: Window,
}

/// The description of one sensor. Its current value is kept by the running program.
#[derive(Debug, Clone, PartialEq)]
pub struct Sensor {
    pub name: SensorName,
    /// Its key in a JSON object, or a path of keys that are joined by dots.
    pub key: String,
    pub values: Values,
    /// The values that are OK; all are, if there are none.
    pub ok: Vec<Value>,
    pub unit: String,
    /// The value that it has when no broker kept one.
    pub start: Value,
    /// How often it gets a new value by itself.
    pub every: Option<Duration>,
    /// The board that it belongs to, if that is another one.
    pub of: Option<Arc<str>>,
    /// Whether its state comes over a bridge of this broker.
    pub needs_bridge: bool,
}

/// The values that a sensor can have.
#[derive(Debug, Clone, PartialEq)]
pub enum Values {
    /// True and false.
    Switch,
    /// A number that moves up or down by a step, from the least to the greatest.
    Range { least: f64, most: f64, step: f64 },
    /// One after the other. An empty list stands for any number or text.
    List(Vec<Value>),
}

impl Values {
    fn is_any(&self) -> bool {
        matches!(self, Self::List(all) if all.is_empty())
    }
}

/// A topic that carries values of sensors, and the format of its messages.
#[derive(Debug, Clone, PartialEq)]
pub struct SensorTopic {
    pub topic: Topic,
    /// The keys in its messages, and the place of each sensor; none for one that this board does not show.
    pub keys: Vec<(String, Option<usize>)>,
    /// Whether this board publishes it.
    pub publish: bool,
    /// The board that publishes it, if that is another one.
    pub from: Option<String>,
    /// Whether a message has only the value of its one sensor, and no JSON object.
    pub is_plain: bool,
    pub qos: QoS,
    pub retain: bool,
    /// Whether each message here leads to publications, also one that changes nothing.
    pub always: bool,
}

impl SensorTopic {
    pub fn has(&self, place: usize) -> bool {
        self.keys.iter().any(|(_, known)| *known == Some(place))
    }
}

impl Sensor {
    pub fn is_own(&self) -> bool {
        self.of.is_none()
    }

    /// Whether it belongs to this other board. A name and a title such as `board1` and "Board 1" mean the same.
    fn is_of(&self, board: &str) -> bool {
        let letters = |text: &str| text.replace([' ', '_', '-'], "").to_lowercase();
        self.of.as_deref().is_some_and(|of| letters(of) == letters(board))
    }

    /// Whether this is one of its values.
    fn has(&self, value: &Value) -> bool {
        match &self.values {
            _ if *value == self.start => true,
            Values::Switch => value.is_boolean(),
            // A measured value is rounded to the decimals of the step, and so may be a little outside.
            Values::Range { least, most, step } => value
                .as_f64()
                .is_some_and(|number| (least - step / 2.0..=most + step / 2.0).contains(&number)),
            Values::List(all) => all.iter().any(|listed| plain_text(listed) == plain_text(value)),
        }
    }

    /// Whether a value is OK.
    fn is_ok(&self, value: &Value) -> bool {
        match (&self.values, &self.ok[..]) {
            (Values::Switch, _) => value == &Value::Bool(true),
            (_, []) => true,
            (_, [least, most]) if least.is_number() && most.is_number() => {
                let number = |value: &Value| value.as_f64().unwrap_or(f64::NAN);
                (number(least)..=number(most)).contains(&number(value))
            }
            (_, all) => all.contains(value),
        }
    }
}
