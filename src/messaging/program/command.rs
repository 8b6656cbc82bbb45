//! The program kind `command`: a program of the user, in any language, which the lab runs as a
//! process (`engine/own_program.rs`). This file reads its keys, and has the [`Mirror`] that fills
//! its window. Its sensors are described as in [`super::sensors`].
//!
//! ```text
//! click ---> Mirror ---> a line for its standard input: {"sensor_2": false}
//!              ^
//!              +--- its packets: whether it is connected, and the values that it publishes or receives
//! ```

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use serde_json::Value;

use super::keys::Keys;
use super::kind::{Facts, Kind, Setup, Source, Start, start};
use super::sensors::values::next_value;
use super::sensors::{MAX_BYTES, Sensor, SensorTopic, payload, read};
use super::state::ReceivedMessage;
use super::{
    ConnectOptions, ConnectionState, Input, Origin, Output, Program, ProgramState, SensorName,
};
use crate::mqtt::{ClientId, Topic};
use crate::text::{listed, visible};

pub static COMMAND: Kind = Kind {
    name: "command",
    title: "a command",
    about: "your own program, in any language",
    keys: &["command", "client_id", "sensors", "topics", "title", "heading"],
    words: &["received"],
    http: false,
    read,
};

/// For this long after a click, a message with another value is one that was on its way before the click.
#[cfg(any(feature = "live", test))]
const CLICK_TIME: Duration = Duration::from_secs(2);
/// The most topics that [`Mirror::published_topics`] remembers.
#[cfg(any(feature = "live", test))]
const MAX_TOPICS: usize = 100;

/// What `scenario.toml` says about one such program.
#[derive(Debug, Clone, PartialEq)]
pub struct Settings {
    /// The program and its arguments.
    pub words: Vec<String>,
    sensors: Vec<Sensor>,
    topics: Vec<SensorTopic>,
    /// For each sensor: whether its value is read only from the topics that are declared for it.
    /// Otherwise it is looked for in every message.
    is_bound: Vec<bool>,
}

/// A command as a shell would need it. No word can hide another one, or move the cursor.
pub fn text(words: &[String]) -> String {
    let quoted = words
        .iter()
        .map(|word| shlex::try_quote(word).map_or_else(|_| format!("{word:?}"), visible));
    quoted.collect::<Vec<_>>().join(" ")
}

/// As [`text`], but without what may be secret, for the map and for reports.
pub fn shown(words: &[String]) -> String {
    text(&super::public_words::hide(words))
}

/// The words of a command that a user has typed.
///
/// # Errors
/// When a quote is not closed, or there is no word.
pub fn words(text: &str) -> Result<Vec<String>, String> {
    // On Windows, a backslash separates folders, and escapes nothing.
    let words = shlex::split(&crate::text::with_slashes(text))
        .ok_or("a quote in the command is not closed")?;
    if words.is_empty() {
        Err("type a command, such as python3 card1.py".to_owned())
    } else {
        Ok(words)
    }
}

/// Says that these programs are not executed; none if there are none.
pub fn left_out<'a>(names: impl Iterator<Item = &'a str>) -> Option<String> {
    let names: Vec<_> = names.map(|name| format!("`{name}`")).collect();
    let are = if names.len() == 1 { "is" } else { "are" };
    if names.is_empty() {
        return None;
    }
    Some(format!(
        "{} {are} left out: your own programs run only in real time, in the desktop windows or with \
         `twinboard run --allow-commands`",
        listed(names, 5)
    ))
}

/// The words of the key `command`; none if they are not a program and its arguments.
fn take_command(keys: &mut Keys) -> Option<Vec<String>> {
    let toml::Value::Array(items) = keys.take::<toml::Value>("command")? else { return None };
    let words: Vec<String> =
        items.iter().map(|item| item.as_str().map(str::to_owned)).collect::<Option<_>>()?;
    let program = words.first()?;
    if program.trim().is_empty() || words.iter().any(|word| word.contains('\0')) {
        return None;
    }
    Some(words)
}

/// Reads the program's settings. Returns its description and the constructor of its [`Mirror`], or
/// `None` after a mistake, which `keys` records.
fn read(keys: &mut Keys) -> Option<(Facts, Start)> {
    let Some(words) = take_command(keys) else {
        let help = Some("write each word by itself: `command = [\"python3\", \"card1.py\"]`");
        keys.refuse(
            "command",
            "`command` must be a list of texts: a program and its arguments",
            help,
        );
        return None;
    };
    let sensors = read::sensors(keys)?;
    if sensors.iter().any(|sensor| sensor.every.is_some()) {
        keys.refuse(
            "sensors",
            "the sensors of your own program cannot have `every`",
            Some("let your program change the values itself"),
        );
    }
    let client_id =
        keys.take::<String>("client_id").map_or_else(|| keys.client_id(), |id| ClientId::new(&id));
    let mut facts = Facts {
        sensors: sensors.iter().map(|sensor| (sensor.name.clone(), sensor.is_own())).collect(),
        window: read::window(keys, &sensors)?,
        ..Facts::new(ConnectOptions { client_id, ..ConnectOptions::default() }, &shown(&words))
    };
    let topics = read::declare_topics(keys, &sensors, &mut facts)?;
    // A sensor is bound if it names a `topic` itself. If several sensors have the same JSON key,
    // only topics tell them apart, so an entry of `topics` binds them, too.
    let is_bound = sensors.iter().enumerate().map(|(place, sensor)| {
        let shares_key = sensors.iter().filter(|other| other.key == sensor.key).count() > 1;
        let binding_topics = if shares_key { &topics } else { &keys.own_topics };
        binding_topics.iter().any(|topic| topic.has(place))
    });
    let is_bound = is_bound.collect();
    let settings = Arc::new(Settings { words, sensors, topics, is_bound });
    keys.source = Source::Command(Arc::clone(&settings));
    Some((facts, start(move |seed, _| Mirror::new(Arc::clone(&settings), seed))))
}

/// What the lab knows of one process of the program. It cannot look inside, so it shows the values that were clicked,
/// published or received last.
#[derive(Debug, Clone)]
pub struct Mirror {
    settings: Arc<Settings>,
    state: ProgramState,
    /// By the places of the sensors.
    mirrored: Vec<MirroredSensor>,
    /// The topics on which the program has published.
    published_topics: BTreeSet<Topic>,
    random: u64,
}

/// What the lab has inferred about one sensor.
#[derive(Debug, Clone, Default)]
struct MirroredSensor {
    value: Option<Value>,
    /// When it was clicked, until the program has published that value.
    clicked: Option<Duration>,
    /// Whether a value of this sensor was found in any message that the program has published.
    is_published: bool,
}

impl Mirror {
    pub fn new(settings: Arc<Settings>, seed: u64) -> Self {
        let mut state = ProgramState::default();
        for (place, sensor) in settings.sensors.iter().enumerate() {
            let list =
                if sensor.is_own() { &mut state.own_sensors } else { &mut state.remote_sensors };
            list.push(sensor.unknown(place));
        }
        let mirrored = vec![MirroredSensor::default(); settings.sensors.len()];
        Self { settings, state, mirrored, published_topics: BTreeSet::new(), random: seed }
    }

    /// The mirror of a client that has taken the place of the built-in program with this setup. It
    /// reads the sensors only on that program's topics.
    pub fn in_place_of(setup: &Setup) -> Self {
        let sensors = setup.sensors.to_vec();
        let is_bound = vec![true; sensors.len()];
        let topics = setup.sensor_topics.to_vec();
        let mut mirror =
            Self::new(Arc::new(Settings { words: Vec::new(), sensors, topics, is_bound }), 0);
        // Only what the client publishes shows the states of its own sensors.
        mirror.mirrored.iter_mut().for_each(|sensor| sensor.is_published = true);
        for sensor in &mut mirror.state.remote_sensors {
            let source = setup.sensor_topics.iter().find(|topic| topic.has(sensor.place));
            sensor.topic = source.map(|source| source.topic.clone());
        }
        mirror
    }

    /// Gives an own sensor a value, or its next one. Returns the line that tells the program.
    pub fn click(
        &mut self,
        now: Duration,
        name: &SensorName,
        wanted: Option<&Value>,
    ) -> Option<String> {
        let settings = Arc::clone(&self.settings);
        let mut sensors = settings.sensors.iter().enumerate();
        let (place, sensor) =
            sensors.find(|(_, sensor)| sensor.name == *name && sensor.is_own())?;
        let value = match wanted {
            Some(wanted) => sensor.value_for(wanted)?,
            None => next_value(sensor, self.mirrored[place].value.as_ref(), &mut self.random),
        };
        let line = format!("{{{}: {value}}}\n", Value::from(sensor.key.as_str()));
        self.mirrored[place].clicked = Some(now);
        self.set(now, place, value, Origin::Clicked);
        Some(line)
    }

    /// Takes the values from a message that the program has published. Right after a click, only
    /// the clicked value is taken.
    #[cfg(any(feature = "live", test))]
    pub fn published(&mut self, now: Duration, topic: &Topic, payload: &[u8]) {
        if self.published_topics.len() < MAX_TOPICS {
            self.published_topics.insert(topic.clone());
        }
        for (place, value) in self.values_in(topic, payload) {
            let mirrored = &mut self.mirrored[place];
            mirrored.is_published = true;
            if mirrored.value.as_ref() == Some(&value)
                || mirrored.clicked.is_none_or(|at| now >= at + CLICK_TIME)
            {
                mirrored.clicked = None;
                self.set(now, place, value, Origin::Measured);
            }
        }
    }

    /// Takes values from a message to the program, unless the mirror may already have newer ones.
    fn received(&mut self, now: Duration, topic: &Topic, payload: &[u8], retain: bool) {
        for (place, value) in self.values_in(topic, payload) {
            let mirrored = &self.mirrored[place];
            let is_news = if self.settings.sensors[place].is_own() {
                !mirrored.is_published && mirrored.clicked.is_none()
            } else {
                // Its own messages come back later than what they are about.
                mirrored.value.is_none() || !self.published_topics.contains(topic)
            };
            if is_news {
                self.set(now, place, value, if retain { Origin::Restored } else { Origin::Live });
            }
        }
    }

    /// The values in JSON with the keys of the sensors, or the one value on a topic that belongs to one sensor or ends with
    /// its key.
    fn values_in(&self, topic: &Topic, payload: &[u8]) -> Vec<(usize, Value)> {
        let Ok(text) = std::str::from_utf8(payload) else { return Vec::new() };
        if !(1..MAX_BYTES).contains(&text.len()) || self.mirrored.is_empty() {
            return Vec::new();
        }
        let message = serde_json::from_str(text).unwrap_or_else(|_| Value::from(text));
        let places = 0..self.settings.sensors.len();
        places.filter_map(|place| Some((place, self.value_of(place, topic, &message)?))).collect()
    }

    /// The value that a message has for the sensor at `place`.
    fn value_of(&self, place: usize, topic: &Topic, message: &Value) -> Option<Value> {
        let sensor = &self.settings.sensors[place];
        let mut topics = self.settings.topics.iter();
        let declared = topics.find(|declared| declared.topic == *topic && declared.has(place));
        if declared.is_none() && self.settings.is_bound[place] {
            return None;
        }
        let has_topic_to_itself = declared.is_some_and(|declared| declared.keys.len() == 1)
            || topic.levels().last() == Some(&sensor.key);
        let value = match payload::find(message, &sensor.key) {
            Some(value) => value,
            None if has_topic_to_itself && !message.is_object() => message,
            None => return None,
        };
        let exact = payload::check(&sensor.key, &sensor.values, value.clone()).ok();
        exact.or_else(|| sensor.value_for(value)).filter(|value| !value.is_null())
    }

    fn set(&mut self, now: Duration, place: usize, value: Value, origin: Origin) {
        let ProgramState { own_sensors, remote_sensors, updated, .. } = &mut self.state;
        let mirrored = &mut self.mirrored[place];
        let mut sensors = own_sensors.iter_mut().chain(remote_sensors);
        let Some(shown) = sensors.find(|sensor| sensor.place == place) else { return };
        if mirrored.value.as_ref() != Some(&value) {
            self.settings.sensors[place].show(shown, &value, origin, now);
        }
        // A program whose payloads the lab cannot read would never be done with a click.
        shown.unsent = mirrored.clicked.is_some() && mirrored.is_published;
        mirrored.value = Some(value);
        *updated = Some(now);
    }
}

/// The mirror has no outputs: the user's process sends its packets by itself.
impl Program for Mirror {
    fn handle(&mut self, now: Duration, input: Input) -> Vec<Output> {
        match input {
            Input::Connected { session_present } => {
                self.state.connection = ConnectionState::Online { since: now, session_present };
            }
            Input::Disconnected { reason } => self.state.connection.set_offline(now, reason),
            Input::Subscribed => self.state.shown.subscribed = true,
            Input::Message { topic, payload, retain } => {
                self.received(now, &topic, &payload, retain);
                ReceivedMessage::push(&mut self.state.shown.messages, now, topic, &payload, retain);
            }
            Input::Toggle(name) => drop(self.click(now, &name, None)),
            Input::Set(name, value) => drop(self.click(now, &name, Some(&value))),
            Input::Acknowledged(_)
            | Input::PublishNumbers(_)
            | Input::KeepCounting
            | Input::Time => {}
        }
        Vec::new()
    }

    fn refuses(&self, name: &SensorName, value: &Value) -> Option<String> {
        let mut sensors = self.settings.sensors.iter();
        sensors.find(|sensor| sensor.name == *name && sensor.is_own())?.refuses(value)
    }

    fn state(&self) -> &ProgramState {
        &self.state
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::program::SensorState;

    fn mirror() -> Mirror {
        let keys = "command = ['x']
            sensors = [{ name = 1, key = 's1' }, { name = 'mode', values = ['day', 'night'] }, { name = 'far', of = 'b' }]";
        let setup = Setup::parse(&COMMAND, "own", keys).expect("valid keys");
        Mirror::new(Arc::clone(setup.command().expect("a command")), 0)
    }

    fn shown(mirror: &Mirror) -> Vec<&str> {
        mirror.state.sensors().map(SensorState::words).collect()
    }

    fn topic(name: &str) -> Topic {
        Topic::parse(name).expect("a topic")
    }

    fn receive(mirror: &mut Mirror, name: &str, payload: &'static str) {
        let topic = topic(name);
        let payload = payload.into();
        mirror.handle(Duration::ZERO, Input::Message { topic, payload, retain: true });
    }

    #[test]
    fn a_click_is_a_line_of_json() {
        let mut mirror = mirror();
        let now = Duration::ZERO;
        let mut click =
            |name: &str, value: Option<Value>| mirror.click(now, &name.into(), value.as_ref());
        assert_eq!(click("1", Some("KO".into())).as_deref(), Some("{\"s1\": false}\n"));
        assert_eq!(click("1", None).as_deref(), Some("{\"s1\": true}\n"));
        assert_eq!(click("mode", Some("Night".into())).as_deref(), Some("{\"mode\": \"night\"}\n"));
        assert_eq!(click("mode", Some("noon".into())), None);
        assert_eq!(click("far", None), None);
    }

    #[test]
    fn it_shows_what_the_program_has_received_and_published() {
        let mut mirror = mirror();
        let now = Duration::ZERO;
        receive(&mut mirror, "state", r#"{"s1": false, "far": true, "mode": null}"#);
        assert_eq!(shown(&mirror), ["KO", "unknown", "OK"]);
        mirror.published(now, &topic("state"), br#"{"s1": true}"#);
        mirror.published(now, &topic("house/mode"), b"night");
        receive(&mut mirror, "state", r#"{"s1": false, "far": false}"#);
        assert_eq!(shown(&mirror), ["OK", "night", "OK"], "an echo changes nothing");
        receive(&mut mirror, "b/far", "KO");
        assert_eq!(shown(&mirror), ["OK", "night", "KO"]);
    }

    #[test]
    fn each_sensor_may_have_a_topic_of_its_own() {
        let keys = "command = ['x']
            sensors = [
                { name = 'lamp', topic = 'hall/lamp/state' },
                { name = 'inside', key = 'now.value', range = [0, 40], topic = 'in' },
                { name = 'outside', key = 'now.value', range = [0, 40] },
                { name = 'fan' },
            ]
            topics = [
                { topic = 'out', publish = true, sensors = ['outside'] },
                { topic = 'fan/power', publish = true, sensors = ['fan'], payload = 'plain' },
            ]";
        let setup = Setup::parse(&COMMAND, "own", keys).expect("valid keys");
        let mut mirror = Mirror::new(Arc::clone(setup.command().expect("a command")), 0);
        for (name, payload) in [
            ("hall/lamp/state", "OFF"),
            ("in", r#"{"now": {"value": 21}}"#),
            ("out", r#"{"now": {"value": "4"}}"#),
            ("fan/power", "1"),
            ("elsewhere", r#"{"now": {"value": 9}, "lamp": true}"#),
        ] {
            mirror.published(Duration::ZERO, &topic(name), payload.as_bytes());
        }
        assert_eq!(shown(&mirror), ["KO", "21", "4", "OK"]);
    }

    #[test]
    fn a_click_waits_until_the_program_has_published_it() {
        let mut mirror = mirror();
        let now = Duration::ZERO;
        mirror.published(now, &topic("state"), br#"{"s1": true}"#);
        mirror.click(now, &1.into(), None);
        mirror.published(now, &topic("state"), br#"{"s1": true}"#);
        assert!(mirror.state.own_sensors[0].unsent && shown(&mirror)[0] == "KO");
        mirror.published(now, &topic("state"), br#"{"s1": false}"#);
        assert!(!mirror.state.own_sensors[0].unsent && shown(&mirror)[0] == "KO");
    }

    #[test]
    fn a_command_is_a_list_of_words() {
        for keys in
            ["", "command = 'python3 a.py'", "command = []", "command = ['']", "command = ['a', 1]"]
        {
            let why = Setup::parse(&COMMAND, "own", keys).expect_err(keys);
            assert!(why.contains("must be a list of texts"), "{keys}: {why}");
        }
        let words = ["sh", "-c", "a b\u{1b}[2K\nc"].map(str::to_owned);
        assert_eq!(text(&words), "sh -c 'a b\\u{1b}[2K\\nc'");
    }
}
