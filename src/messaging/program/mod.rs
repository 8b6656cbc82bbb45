//! A *program* is an MQTT client on a board, which the lab starts and stops. Each built-in program
//! is a pure state machine, which a world drives.
//!
//! ```text
//! click, MQTT ---> Input ---> Program::handle(now, input) ---> Output ---> MQTT
//!                                  |
//!                                  +--- ProgramState: what its window may show
//! ```
//!
//! A program knows only its inputs. All times are times of its world.
//!
//! Each kind of program has its own file, and a [`Kind`] in [`KINDS`]. Only `driver` has sockets,
//! clocks and tasks.

pub mod alarm;
pub mod client;
pub mod command;
pub mod console;
pub mod count;
#[cfg(feature = "live")]
pub mod driver;
pub mod event;
pub mod fence;
pub mod keys;
pub mod kind;
pub mod limits;
pub mod public_words;
pub mod relay;
mod resubscribe;
pub mod sensor;
pub mod sensors;
pub mod session;
pub mod state;
mod unreleased;

#[cfg(test)]
mod system_tests;
#[cfg(test)]
mod tests;

pub use event::Event;
pub use kind::{Facts, Kind, Setup};
pub use sensor::{Origin, SensorName, SensorState};
pub use state::{ConnectionState, IgnoredMessage, Level, ProgramState, Shown};

use std::time::Duration;

use bytes::Bytes;
use serde_json::Value;

use crate::mqtt::packet::ProtocolLevel;
use crate::mqtt::{ClientId, Filter, Message, QoS, Topic};

/// All kinds of programs.
pub static KINDS: &[&Kind] = &[
    &sensors::CARD1,
    &sensors::CARD2,
    &sensors::DISPLAY,
    &sensors::SENSORS,
    &count::COUNTER,
    &count::TALLY,
    &client::CLIENT,
    &relay::RELAY,
    &alarm::ALARM,
    &command::COMMAND,
];

/// The kind with this word in `scenario.toml`.
pub fn kind(name: &str) -> Option<&'static Kind> {
    KINDS.iter().find(|kind| kind.name == name).copied()
}

/// Identifies one publication of a program until the broker acknowledges it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Token(pub u64);

/// An event that a program reacts to.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Input {
    /// The broker answered CONNECT.
    Connected { session_present: bool },
    /// The connection ended, or could not be made. The driver dials again by itself.
    Disconnected { reason: String },
    /// The broker answered the SUBSCRIBE.
    Subscribed,
    /// A message came.
    Message { topic: Topic, payload: Bytes, retain: bool },
    /// PUBREC or, for `QoS` 1, PUBACK came for this publication, which is then not sent again. The
    /// broker has accepted it, or with MQTT 5 may have refused it. [MQTT-4.4.0-2]
    Acknowledged(Token),
    /// The button of a sensor was clicked.
    Toggle(SensorName),
    /// A script or a test sets a sensor: to OK (true), to KO (false) or to another value.
    Set(SensorName, Value),
    /// A counter is to publish this many more numbers at once. A board with sensors publishes its states again.
    PublishNumbers(u64),
    /// A counter is to go on beyond its limit.
    KeepCounting,
    /// The program's deadline has passed.
    Time,
}

/// What the driver has to send for a program.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Output {
    /// SUBSCRIBE to all of these in one packet.
    Subscribe(Vec<(Filter, QoS)>),
    /// PUBLISH. For `QoS` 1 and 2, [`Input::Acknowledged`] follows. A publication whose token is
    /// still in flight is not sent twice. So after a new connection, a program can output again all
    /// that is not acknowledged.
    Publish(Token, Message),
}

/// The options of a program's CONNECT.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct ConnectOptions {
    /// The client id, which identifies the session.
    pub client_id: ClientId,
    /// The clean session flag; false for the monitors and the display.
    pub clean_session: bool,
    /// The last will.
    pub will: Option<Message>,
    /// The version of MQTT.
    pub level: ProtocolLevel,
}

/// How a program talks to its broker.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Link {
    pub username: Option<String>,
    pub password: Option<String>,
    /// Whether it sends HTTP requests, and not MQTT packets.
    pub http: bool,
    /// After how long without an answer it connects again; `None` means 15 seconds.
    pub answer_within: Option<Duration>,
}

/// One program of a board.
pub trait Program: CloneProgram + Send + Sync {
    /// Handles one input at time `now`. Returns what is to be sent, in order.
    fn handle(&mut self, now: Duration, input: Input) -> Vec<Output>;
    /// When the program needs [`Input::Time`]; `None` if it waits for no time.
    fn deadline(&self) -> Option<Duration> {
        None
    }
    /// The values that a sensor can have, in words, if [`Input::Set`] cannot give it this one.
    fn refuses(&self, _sensor: &SensorName, _value: &Value) -> Option<String> {
        None
    }
    /// Whether it has done its work. Its world then stops it.
    fn is_finished(&self) -> bool {
        false
    }
    /// Takes the states of the process that it replaces after an edit, before its first input.
    fn take_over(&mut self, _handover: sensors::handover::Handover) {}
    /// Tells a program on a real machine which of its sensors have no current reading.
    fn set_unread(&mut self, _unread: &sensors::heartbeat::UnreadSensors) {}
    /// What the program's window may show.
    fn state(&self) -> &ProgramState;
}

/// An independent copy, because a simulated world can be copied.
pub trait CloneProgram {
    fn clone_box(&self) -> Box<dyn Program>;
}

impl<P: Program + Clone + 'static> CloneProgram for P {
    fn clone_box(&self) -> Box<dyn Program> {
        Box::new(self.clone())
    }
}

impl Clone for Box<dyn Program> {
    fn clone(&self) -> Self {
        (**self).clone_box()
    }
}
