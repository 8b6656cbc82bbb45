//! Describes programs before they run. For example, `counter` is a [`Kind`], and a counter with
//! `rate = 10` is a [`Setup`], which can be started. Both worlds, the windows, the map, the
//! terminal and the reports know programs only through these types.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use toml::Value;

use super::console::Line;
use super::fence::is_internal;
use super::keys::{Entries, KeyMistake, Keys};
use super::sensors::{SensorTopic, TileReader, heartbeat, payload};
use super::session::Session;
use super::{
    ConnectOptions, Input, Link, Origin, Output, Program, ProgramState, SensorName, SensorState,
    command,
};
use crate::mqtt::{Filter, Message, QoS, Topic};

/// A kind of program.
pub struct Kind {
    /// The word in `scenario.toml`.
    pub name: &'static str,
    /// In a sentence: "a counter".
    pub title: &'static str,
    /// What it does, for the help.
    pub about: &'static str,
    /// Its keys, besides those that each program has.
    pub keys: &'static [&'static str],
    /// The steps and conditions that not every kind has: `publish`, `counted`.
    pub words: &'static [&'static str],
    /// Whether it can send HTTP requests.
    pub http: bool,
    /// Reads its keys. The keys collect the mistakes.
    pub read: fn(&mut Keys) -> Option<(Facts, Start)>,
}

/// Makes a new process of a program, from a seed that differs from process to process, and from the topic on which the
/// broker reports the state of its bridge, if it does.
pub type Start = Arc<dyn Fn(u64, Option<Topic>) -> Box<dyn Program> + Send + Sync>;

/// Wraps the constructor of a program as a [`Start`].
pub fn start<P: Program + 'static>(
    make: impl Fn(u64, Option<Topic>) -> P + Send + Sync + 'static,
) -> Start {
    Arc::new(move |seed, bridge_topic| Box::new(make(seed, bridge_topic)))
}

/// What is known of a program before it runs.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Facts {
    /// The options for each connection.
    pub session: ConnectOptions,
    /// For a report: "sensors 1 to 3".
    pub about: String,
    /// The topics on which it publishes.
    pub publishes: Vec<(Topic, QoS)>,
    /// Its subscriptions, without those that only it uses.
    pub subscribes: Vec<(Filter, QoS)>,
    /// The sensors that it shows, and whether each can be clicked.
    pub sensors: Vec<(SensorName, bool)>,
    pub window: Window,
}

/// The window of a program. `{board}` stands for the title of its board, `{name}` for the name of the program.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Window {
    pub title: String,
    pub heading: String,
    /// Its size when it opens, in points.
    pub size: (u16, u16),
    /// A smaller window would clip its text.
    pub least: (u16, u16),
}

impl Default for Window {
    fn default() -> Self {
        let title = "{board} - {name}".to_owned();
        let heading = "{name}".to_owned();
        Self { title, heading, size: (380, 400), least: (300, 320) }
    }
}

impl Facts {
    /// The facts of a program that has nothing yet but its session.
    pub fn new(session: ConnectOptions, about: &str) -> Self {
        Self { session, about: about.to_owned(), ..Self::default() }
    }

    /// The sensors that can be clicked.
    pub fn buttons(&self) -> impl Iterator<Item = &SensorName> {
        self.sensors.iter().filter(|(_, is_own)| *is_own).map(|(name, _)| name)
    }
}

/// A program as `scenario.toml` describes it.
#[derive(Clone)]
pub struct Setup {
    pub kind: &'static Kind,
    pub facts: Arc<Facts>,
    /// Whether it is a program of the user whose address is a listener with `protocol text`.
    pub sends_text: bool,
    keys: Vec<(String, Value)>,
    start: Start,
    source: Source,
    sensor_keys: Arc<BTreeMap<SensorName, String>>,
    /// For the sensors of other boards, if the user has described them.
    pub tiles: Arc<[TileReader]>,
    /// Its own sensors and those of others, if it is built in.
    pub sensors: Arc<[super::sensors::Sensor]>,
    /// The topics that carry these sensors.
    pub sensor_topics: Arc<[SensorTopic]>,
    pub heartbeats: Arc<heartbeat::Heartbeats>,
    /// The topics on which others set its sensors.
    pub command_topics: Arc<[SensorTopic]>,
}

/// Who has written a program.
#[derive(Debug, Clone, Default)]
pub(super) enum Source {
    #[default]
    BuiltIn,
    Command(Arc<command::Settings>),
    Console(Arc<Line>),
}

impl Setup {
    /// A client of the console, which is in no file.
    pub(super) fn of_line(
        kind: &'static Kind,
        line: Arc<Line>,
        facts: Facts,
        start: Start,
    ) -> Self {
        Self {
            kind,
            facts: facts.into(),
            sends_text: false,
            keys: Vec::new(),
            start,
            source: Source::Console(line),
            sensor_keys: Arc::default(),
            tiles: Arc::default(),
            sensors: Arc::default(),
            sensor_topics: Arc::default(),
            heartbeats: Arc::default(),
            command_topics: Arc::default(),
        }
    }

    /// False for the user's own programs, and for the clients of the console.
    pub fn is_built_in(&self) -> bool {
        matches!(self.source, Source::BuiltIn)
    }

    /// Whether a window has something to show for it. One of the user's clients needs sensors for that.
    pub fn has_window_content(&self) -> bool {
        self.is_built_in() || !self.facts.sensors.is_empty()
    }

    /// What it executes, if it is a program of the user.
    pub fn command(&self) -> Option<&Arc<command::Settings>> {
        let Source::Command(settings) = &self.source else { return None };
        Some(settings)
    }

    /// The key of a sensor in messages; none in the kinds whose sensors are built in.
    pub fn key_of(&self, sensor: &SensorName) -> Option<&str> {
        self.sensor_keys.get(sensor).map(String::as_str)
    }

    /// The states of its sensors in a payload on one of its `sensor_topics`, as it would read them.
    /// A sensor that the payload lacks is unknown. None if it would ignore the message.
    pub fn states_in(&self, topic: &SensorTopic, payload: &[u8]) -> Option<Vec<SensorState>> {
        let found = payload::parse_with_failures(payload, topic, &self.sensors, false).ok()?;
        let states = topic.keys.iter().filter_map(|(_, place)| *place).map(|place| {
            let sensor = &self.sensors[place];
            let mut state = sensor.unknown(place);
            if let Some((_, value)) = found.iter().find(|(known, _)| *known == Some(place)) {
                sensor.show(&mut state, value, Origin::Restored, Duration::ZERO);
            }
            state
        });
        Some(states.collect())
    }

    /// Whether it is a counter that waits for its tallies in simulated time, too.
    pub fn waits_for_tallies(&self) -> bool {
        self.keys.iter().any(|(key, value)| {
            key == super::count::WAITS_FOR_TALLIES && value.as_bool() == Some(true)
        })
    }

    /// The keys of its kind, as `scenario.toml` has them. Tiles have the descriptions of their sensors, too.
    pub fn written_keys(&self) -> impl Iterator<Item = (String, Value)> {
        self.keys.iter().cloned()
    }

    /// Its line, if it is a client of the console.
    pub fn line(&self) -> Option<&Arc<Line>> {
        let Source::Console(line) = &self.source else { return None };
        Some(line)
    }

    /// The program's end of a new MQTT session.
    pub fn session(&self, link: Link) -> Session {
        let mut session = Session::new(self.facts.session.clone(), link);
        if self.heartbeats.are_expected() {
            session.keep_alive = heartbeat::KEEP_ALIVE;
        }
        if let Some(line) = self.line() {
            session.keep_alive = line.keep_alive;
            session.expiry_s = line.session_expiry_s.unwrap_or(session.expiry_s);
            session.receive_maximum = line.receive_maximum();
            session.progress = line.progress();
        }
        session
    }

    /// Reads the keys of a program. Without a setup, there is at least one mistake.
    pub fn read(
        kind: &'static Kind,
        name: &str,
        entries: Entries,
    ) -> (Option<Self>, Vec<KeyMistake>) {
        let written = entries.iter().map(|(key, value)| (key.clone(), value.get_ref().clone()));
        let written = written.collect();
        let mut keys = Keys::new(name, entries);
        keys.refuse_unknown(kind);
        let found = (kind.read)(&mut keys);
        let source = std::mem::take(&mut keys.source);
        let sensor_keys = Arc::new(std::mem::take(&mut keys.of_sensors));
        let tiles = std::mem::take(&mut keys.tiles).into();
        let sensors = std::mem::take(&mut keys.sensors).into();
        let sensor_topics = std::mem::take(&mut keys.sensor_topics).into();
        let heartbeats = std::mem::take(&mut keys.heartbeats).into();
        let command_topics = std::mem::take(&mut keys.command_topics).into();
        let mistakes = keys.into_mistakes();
        if !mistakes.is_empty() {
            return (None, mistakes);
        }
        let setup = found.map(|(facts, start)| Self {
            kind,
            facts: facts.into(),
            sends_text: false,
            keys: written,
            start,
            source,
            sensor_keys,
            tiles,
            sensors,
            sensor_topics,
            heartbeats,
            command_topics,
        });
        (setup, mistakes)
    }

    /// A program of that kind and name, with the keys in `text`, a piece of TOML.
    ///
    /// # Errors
    /// The first mistake in the text.
    pub fn parse(kind: &'static Kind, name: &str, text: &str) -> Result<Self, String> {
        let entries: Entries = toml::from_str(text).map_err(|error| error.message().to_owned())?;
        let (setup, mistakes) = Self::read(kind, name, entries);
        setup
            .ok_or_else(|| mistakes.into_iter().next().map_or_else(String::new, |first| first.what))
    }

    /// A new process of the program: see [`Start`].
    pub fn start(&self, seed: u64, bridge_topic: Option<Topic>) -> Box<dyn Program> {
        (self.start)(seed, bridge_topic)
    }

    /// The same program with another QoS or retain flag in what it publishes.
    pub fn change_messages(&mut self, change: fn(&mut Message)) {
        let original = Arc::clone(&self.start);
        self.start = start(move |seed, bridge_topic| WithChangedMessages {
            program: original(seed, bridge_topic),
            change,
        });
    }

    /// Whether the program's kind supports a step or condition of scripts, such as `publish`.
    pub fn can(&self, word: &str) -> bool {
        self.kind.words.contains(&word)
    }
}

/// See [`Setup::change_messages`].
#[derive(Clone)]
struct WithChangedMessages {
    program: Box<dyn Program>,
    change: fn(&mut Message),
}

impl Program for WithChangedMessages {
    fn handle(&mut self, now: Duration, input: Input) -> Vec<Output> {
        let mut outputs = self.program.handle(now, input);
        for output in &mut outputs {
            if let Output::Publish(_, message) = output
                && !is_internal(&message.topic)
            {
                (self.change)(message);
            }
        }
        outputs
    }

    fn deadline(&self) -> Option<Duration> {
        self.program.deadline()
    }

    fn state(&self) -> &ProgramState {
        self.program.state()
    }
}

/// Two programs are the same if the same is written about them.
impl PartialEq for Setup {
    fn eq(&self, other: &Self) -> bool {
        (self.kind.name, &self.facts.session.client_id, &self.keys, self.sends_text)
            == (other.kind.name, &other.facts.session.client_id, &other.keys, other.sends_text)
    }
}

impl fmt::Debug for Setup {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {:?}", self.kind.name, self.keys)
    }
}

impl fmt::Debug for Kind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name)
    }
}
