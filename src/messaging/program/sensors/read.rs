//! Reads the keys of a board with sensors in `scenario.toml` (`sensors`, `topics` and so on) into its
//! [`SensorSettings`]. Mistakes are collected in the [`Keys`], and a function returns `None` if it cannot go on.
//!
//! ```toml
//! sensors = [{ name = "air", range = [0, 40] }, { name = "door", of = "hall" }]
//! topics = [{ topic = "air", publish = true }, { topic = "door", from = "hall" }]
//! ```
//!
//! `read` is the entry point, and `settings` does most of its work. [`describe_shown`] is an
//! earlier pass over all programs, which lets `door` inherit its description from the board `hall`.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use serde::Deserialize;
use serde_json::Value;
use toml::Table;

use super::heartbeat::Heartbeats;
use super::remote::Remote;
use super::{Sensor, SensorSettings, SensorTopic, Sensors, TileReader, Values};
use crate::mqtt::{ClientId, Filter, QoS, Topic};
use crate::program::ConnectOptions;
use crate::program::keys::{Entries, Keys, parse_qos, parse_seconds};
use crate::program::kind::{Facts, Start, Window, start};
use crate::program::sensor::SensorName;

/// The most sensors of a board.
const MAX_SENSORS: usize = 100;

/// An entry of `sensors`, as it is written.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct RawSensor {
    name: SensorName,
    key: Option<String>,
    topic: Option<String>,
    #[serde(default)]
    unit: String,
    range: Option<(f64, f64)>,
    step: Option<f64>,
    /// A list, or the word `any`.
    values: Option<Value>,
    every: Option<f64>,
    #[serde(default)]
    ok: Vec<Value>,
    start: Option<Value>,
    of: Option<String>,
    bridged: Option<bool>,
}

/// An entry of `topics`, as it is written.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct RawTopic {
    topic: String,
    #[serde(default)]
    publish: bool,
    #[serde(default)]
    set: bool,
    sensors: Option<Vec<SensorName>>,
    from: Option<String>,
    payload: Option<String>,
    qos: Option<u64>,
    retain: Option<bool>,
    #[serde(default)]
    always: bool,
}

/// Gives the sensors that boards show of others the unit, range and values that their own board has for them.
/// `boards` has the name of each program's board. If several boards have such a sensor, `of` chooses.
pub fn describe_shown(boards: &[String], programs: &mut [&mut Entries]) {
    const SAME: &[&str] = &["key", "unit", "range", "step", "values", "ok"];
    let originals = own_sensors_by_name(boards, programs);
    for sensor in programs.iter_mut().flat_map(|program| tables(program)) {
        let is_described = ["range", "values", "topic"].iter().any(|key| sensor.contains_key(*key));
        if is_described || !sensor.contains_key("of") {
            continue;
        }
        let namesakes = sensor.get("name").and_then(|name| originals.get(&name.to_string()));
        let board = sensor.get("of").and_then(toml::Value::as_str).unwrap_or_default();
        let Some(known) = namesakes.and_then(|namesakes| namesakes.choose(board)) else { continue };
        for (key, value) in known.iter().filter(|(key, _)| SAME.contains(&key.as_str())) {
            sensor.entry(key.as_str()).or_insert_with(|| value.clone());
        }
    }
}

/// The sensors that have one name, as their own boards describe them.
#[derive(Default)]
struct Namesakes {
    all: Vec<Table>,
    /// The index in `all` of the first one on each board, by the board's name in lower case.
    by_board: BTreeMap<String, usize>,
}

impl Namesakes {
    /// The only sensor, or else the one on this board.
    fn choose(&self, board: &str) -> Option<&Table> {
        match &self.all[..] {
            [only] => Some(only),
            all => all.get(*self.by_board.get(&board.to_ascii_lowercase())?),
        }
    }
}

/// All sensors without the key `of`.
fn own_sensors_by_name(
    boards: &[String],
    programs: &mut [&mut Entries],
) -> BTreeMap<String, Namesakes> {
    let mut by_name: BTreeMap<String, Namesakes> = BTreeMap::new();
    for (at, program) in programs.iter_mut().enumerate() {
        for sensor in tables(program) {
            let (Some(name), None) = (sensor.get("name"), sensor.get("of")) else { continue };
            let Namesakes { all, by_board } = by_name.entry(name.to_string()).or_default();
            if let Some(board) = boards.get(at) {
                by_board.entry(board.to_ascii_lowercase()).or_insert(all.len());
            }
            all.push(sensor.clone());
        }
    }
    by_name
}

/// The sensors of a program, as they are written.
fn tables(program: &mut Entries) -> impl Iterator<Item = &mut Table> {
    let sensors = program.get_mut("sensors").and_then(|sensors| sensors.get_mut().as_array_mut());
    sensors.into_iter().flatten().filter_map(toml::Value::as_table_mut)
}

/// Reads a program of the kind `sensors`.
pub(super) fn read(keys: &mut Keys) -> Option<(Facts, Start)> {
    let found = program(keys, false)?;
    keys.tiles = TileReader::all(&keys.sensors, &keys.sensor_topics, &keys.own_topics);
    Some(found)
}

/// Reads a [preset](super::preset). `about` describes it with its usual sensors.
pub(super) fn preset(keys: &mut Keys, kind: &str, about: &str) -> Option<(Facts, Start)> {
    let has_usual_sensors = !keys.has("sensors");
    keys.add_preset(kind);
    let (mut facts, start) = program(keys, true)?;
    keys.of_sensors.clear();
    if has_usual_sensors {
        about.clone_into(&mut facts.about);
    }
    Some((facts, start))
}

/// What is known of the program before it runs, and the function that starts it.
fn program(keys: &mut Keys, is_preset: bool) -> Option<(Facts, Start)> {
    let read_rules = if is_preset {
        ReadRules::OF_PRESETS
    } else {
        ReadRules { reads_unretained: keys.has("retain"), ..ReadRules::default() }
    };
    keys.default_qos = keys.qos()?;
    keys.default_retain = keys.take("retain").unwrap_or(true);
    let (settings, remote) = settings(keys, is_preset)?;
    keys.sensors.clone_from(&settings.sensors);
    keys.sensor_topics.clone_from(&settings.topics);
    let heartbeats = Heartbeats::read(keys, &settings.sensors, &settings.topics)?;
    keys.heartbeats = heartbeats.clone();
    let session = ConnectOptions {
        client_id: settings.client_id.clone(),
        clean_session: keys.flag("clean_session"),
        will: remote.will.clone(),
        ..ConnectOptions::default()
    };
    let about = match settings.sensors.iter().filter(|sensor| sensor.is_own()).count() {
        0 => "display".to_owned(),
        own => crate::text::counted(own, "sensor"),
    };
    let mut facts = Facts::new(session, &about);
    let published = settings.topics.iter().filter(|topic| topic.publish);
    facts.publishes = published.map(|topic| (topic.topic.clone(), topic.qos)).collect();
    facts.subscribes = settings.subscriptions(read_rules);
    if let Some(will) = &remote.will {
        facts.publishes.push((will.topic.clone(), will.qos));
    }
    facts.subscribes.extend(remote.subscriptions());
    let sensors = settings.sensors.iter();
    facts.sensors = sensors.map(|sensor| (sensor.name.clone(), sensor.is_own())).collect();
    facts.window = settings.window.clone();
    let remote = Arc::new(remote);
    let start = start(move |seed, bridge_topic| {
        Sensors::new(settings.clone(), seed, bridge_topic).described(
            Arc::clone(&remote),
            heartbeats.clone(),
            read_rules,
        )
    });
    Some((facts, start))
}

/// The key `sensors`; empty without it.
pub(in crate::program) fn sensors(keys: &mut Keys) -> Option<Vec<Sensor>> {
    let sensors =
        if keys.has("sensors") { keys.take::<Vec<RawSensor>>("sensors")? } else { Vec::new() };
    if sensors.len() > MAX_SENSORS {
        keys.refuse("sensors", format!("a board has at most {MAX_SENSORS} sensors"), None);
        return None;
    }
    let sensors = sensors.into_iter().enumerate().map(|(place, raw)| sensor(keys, raw, place));
    let sensors = sensors.collect::<Option<Vec<_>>>()?;
    for (at, sensor) in sensors.iter().enumerate() {
        if sensors[..at].iter().any(|other| other.name == sensor.name) {
            keys.refuse("sensors", format!("there are two sensors `{}`", sensor.name), None);
        }
    }
    keys.of_sensors =
        sensors.iter().map(|sensor| (sensor.name.clone(), sensor.key.clone())).collect();
    Some(sensors)
}

/// The window for these sensors, with the keys `title` and `heading`.
pub(in crate::program) fn window(keys: &mut Keys, sensors: &[Sensor]) -> Option<Window> {
    // Heights in points. Each own sensor has a button, and each other sensor a tile.
    const BASE: u16 = 140;
    const BUTTON: u16 = 70;
    const TILES_HEADING: u16 = 28;
    const TILE_ROW: u16 = 72;
    const MAX_HEIGHT: u16 = 900;

    const TILES_PER_ROW: u16 = 3;

    let buttons = u16::try_from(sensors.iter().filter(|sensor| sensor.is_own()).count()).ok()?;
    let tiles = u16::try_from(sensors.len()).ok()? - buttons;
    let tiles_height =
        if tiles > 0 { TILES_HEADING + TILE_ROW * tiles.div_ceil(TILES_PER_ROW) } else { 0 };
    let size = if buttons == 0 {
        (500, 550)
    } else {
        (400, (BASE + BUTTON * buttons + tiles_height).min(MAX_HEIGHT))
    };
    let Window { title, heading, .. } = Window::default();
    Some(Window {
        title: keys.take("title").unwrap_or(title),
        heading: keys.take("heading").unwrap_or(heading),
        size,
        least: (300, 120),
    })
}

/// Reads the topics of a user's own program, and adds to `facts` what it publishes and subscribes to.
pub(in crate::program) fn declare_topics(
    keys: &mut Keys,
    sensors: &[Sensor],
    facts: &mut Facts,
) -> Option<Vec<SensorTopic>> {
    let mut all = keys.own_topics.clone();
    for raw in keys.take::<Vec<RawTopic>>("topics").unwrap_or_default() {
        all.extend(topics(keys, &raw, sensors, false)?);
    }
    for topic in &all {
        if topic.publish {
            facts.publishes.push((topic.topic.clone(), topic.qos));
        } else {
            facts.subscribes.push(topic.subscription());
        }
    }
    Some(all)
}

/// Reads all keys of a board, and checks that each sensor is on some topic. The [`Remote`] has the
/// board's will, and the topics with `set = true`, on which others set its sensors.
fn settings(keys: &mut Keys, is_preset: bool) -> Option<(SensorSettings, Remote)> {
    if !keys.has("sensors") {
        let help = "write `sensors = [{ name = \"door\" }]`";
        keys.refuse("sensors", "this board has no sensors", Some(help));
        return None;
    }
    let sensors = sensors(keys)?;
    let raw = keys.take::<Vec<RawTopic>>("topics").unwrap_or_default();
    let mut topics_with_set = |set: bool| {
        let chosen = raw.iter().filter(|raw| raw.set == set);
        let lists: Option<Vec<_>> =
            chosen.map(|raw| topics(keys, raw, &sensors, is_preset)).collect();
        Some(lists?.concat())
    };
    let state_topics = topics_with_set(false);
    let commands = topics_with_set(true);
    let topics = [keys.own_topics.clone(), state_topics?].concat();
    let remote = Remote::read(keys, commands?, &sensors, &topics)?;
    for (place, sensor) in sensors.iter().enumerate() {
        if !topics.iter().any(|topic| topic.has(place)) {
            let what = format!("the sensor `{}` is not in any of the `topics`", sensor.name);
            let key = match &sensor.of {
                Some(board) => format!("from = \"{board}\""),
                None => "publish = true".to_owned(),
            };
            keys.refuse("topics", what, Some(&format!("add a topic with `{key}`")));
        }
    }
    let window = window(keys, &sensors)?;
    let client_id = keys.take::<String>("client_id").map(|id| ClientId::new(&id));
    let settings = SensorSettings {
        client_id: client_id.unwrap_or_else(|| keys.client_id()),
        sensors,
        topics,
        forgets: keys.flag("forgets"),
        hears_bridge: keys.take("bridge_state").unwrap_or(true),
        is_strict: false,
        window,
    };
    Some((settings, remote))
}

/// The values that a sensor can have, from its keys `range`, `step` and `values`.
fn possible_values(keys: &mut Keys, raw: &RawSensor) -> Option<Values> {
    let values = match (raw.range, raw.values.clone()) {
        (None, None) => Values::Switch,
        (Some((least, most)), None) if least < most => {
            let step = raw.step.unwrap_or(1.0);
            if step <= 0.0 || step > most - least {
                let what = format!("the step of `{}` does not fit into its range", raw.name);
                keys.refuse("sensors", what, None);
            }
            Values::Range { least, most, step }
        }
        (None, Some(Value::Array(values))) if !values.is_empty() => Values::List(values),
        (None, Some(word)) if word == "any" && raw.of.is_some() => Values::List(Vec::new()),
        (None, Some(word)) if word == "any" => {
            let what = format!("`{}` can be clicked, so it needs a list of `values`", raw.name);
            keys.refuse("sensors", what, Some("`values = \"any\"` is for a sensor with `of`"));
            return None;
        }
        _ => {
            let what = format!(
                "`{}` needs `range = [0, 40]` or `values = [\"open\", \"shut\"]`",
                raw.name
            );
            keys.refuse("sensors", what, None);
            return None;
        }
    };
    Some(values)
}

/// One entry of `sensors`. If it has a `topic`, that is added to [`Keys::own_topics`].
fn sensor(keys: &mut Keys, raw: RawSensor, place: usize) -> Option<Sensor> {
    let every = match raw.every {
        Some(seconds) => {
            let every = keys.ok_or_mistake("sensors", parse_seconds("every", seconds))?;
            Some(every.max(Duration::from_millis(10)))
        }
        None => None,
    };
    let values = possible_values(keys, &raw)?;
    let start = match &values {
        Values::Switch => Value::Bool(true),
        Values::Range { least, most, step } => super::values::rounded((least + most) / 2.0, *step),
        Values::List(values) => values.first().cloned().unwrap_or_default(),
    };
    let key = raw.key.clone().unwrap_or_else(|| raw.name.to_string());
    if let Some(topic) = &raw.topic {
        let topic = keys.ok_or_mistake("sensors", Topic::parse(topic))?;
        keys.own_topics.push(SensorTopic {
            topic,
            keys: vec![(key.clone(), Some(place))],
            publish: raw.of.is_none(),
            from: raw.of.clone(),
            is_plain: raw.key.is_none(),
            qos: keys.default_qos,
            retain: keys.default_retain && raw.of.is_none(),
            always: false,
        });
    }
    // Sensors may name the same `topic` only to read it: their publications would replace each
    // other.
    if let Some((last, others)) = keys.own_topics.split_last()
        && last.has(place)
        && others.iter().any(|other| other.topic == last.topic && (other.publish || last.publish))
    {
        let what = format!("two sensors have the topic `{}`", last.topic);
        keys.refuse("sensors", what, Some("to publish both in one message, write it in `topics`"));
    }
    Some(Sensor {
        key,
        name: raw.name,
        values,
        ok: raw.ok,
        unit: raw.unit,
        start: raw.start.unwrap_or(start),
        every,
        needs_bridge: raw.of.is_some() && raw.bridged.unwrap_or(true),
        of: raw.of.map(Into::into),
    })
}

/// The keys in the messages of a topic, with the places of their sensors: see [`SensorTopic::keys`].
fn payload_keys(
    keys: &mut Keys,
    raw: &RawTopic,
    sensors: &[Sensor],
    is_preset: bool,
) -> Vec<(String, Option<usize>)> {
    let places = || sensors.iter().enumerate();
    if let Some(names) = &raw.sensors {
        let mut found = Vec::new();
        for name in names {
            let known = places().find(|(_, sensor)| sensor.name == *name);
            if known.is_none() && !is_preset {
                let what = format!(
                    "the topic `{}` has a sensor `{name}`, which is not among `sensors`",
                    raw.topic
                );
                keys.refuse("topics", what, None);
            }
            let key = match known {
                Some((_, sensor)) => sensor.key.clone(),
                // A preset's topic may have sensors that the board does not show.
                None => format!("sensor_{name}"),
            };
            found.push((key, known.map(|(place, _)| place)));
        }
        found
    } else {
        // Without a list, a topic has the sensors of the board that it is `from`. Otherwise it has
        // the own sensors, or all sensors if it is only read.
        let fits = |sensor: &Sensor| match &raw.from {
            Some(from) => sensor.is_of(from),
            None => sensor.is_own() || !(raw.publish || raw.set),
        };
        let has_own_topic =
            |place| !raw.set && keys.own_topics.iter().any(|topic| topic.has(place));
        let found = places().filter(|(place, sensor)| fits(sensor) && !has_own_topic(*place));
        found.map(|(place, sensor)| (sensor.key.clone(), Some(place))).collect()
    }
}

/// One entry of `topics`: a single topic, or one for each sensor if it has `{sensor}`.
fn topics(
    keys: &mut Keys,
    raw: &RawTopic,
    sensors: &[Sensor],
    is_preset: bool,
) -> Option<Vec<SensorTopic>> {
    let found = payload_keys(keys, raw, sensors, is_preset);
    let is_plain = match raw.payload.as_deref() {
        None | Some("json") => false,
        Some("plain") => true,
        Some(other) => {
            keys.refuse("topics", format!("`payload` must be json or plain, not {other}"), None);
            return None;
        }
    };
    let name_of = |place: Option<usize>| place.map_or("", |place| sensors[place].name.as_str());
    let each: Vec<(String, Vec<_>)> = if raw.topic.contains("{sensor}") {
        let one = |(key, place): &(String, Option<usize>)| {
            let topic = raw.topic.replace("{sensor}", name_of(*place));
            (topic, vec![(key.clone(), *place)])
        };
        found.iter().map(one).collect()
    } else {
        vec![(raw.topic.clone(), found)]
    };
    if is_plain && each.iter().any(|(_, keys)| keys.len() != 1) {
        let what = format!(
            "a plain payload can hold only one value, but the topic `{}` has several sensors",
            raw.topic
        );
        keys.refuse("topics", what, Some("write `{sensor}` in the topic"));
    }
    let qos =
        keys.ok_or_mistake("topics", parse_qos(raw.qos.or(Some(keys.default_qos.level().into()))))?;
    let each = each.into_iter().map(|(topic, found)| {
        Some(SensorTopic {
            topic: keys.ok_or_mistake("topics", Topic::parse(&topic))?,
            keys: found,
            publish: raw.publish,
            from: raw.from.clone(),
            is_plain,
            qos,
            retain: raw.retain.unwrap_or(keys.default_retain) && raw.publish,
            always: raw.always,
        })
    });
    each.collect()
}

impl SensorSettings {
    /// Each filter once, because a broker sends the retained message again for each repetition.
    pub(super) fn subscriptions(&self, read_rules: ReadRules) -> Vec<(Filter, QoS)> {
        let mut all: Vec<(Filter, QoS)> = Vec::new();
        let read = self.topics.iter().filter(|topic| read_rules.includes(topic));
        for (filter, qos) in read.map(SensorTopic::subscription) {
            match all.iter_mut().find(|(known, _)| *known == filter) {
                Some((_, known)) => *known = qos.max(*known),
                None => all.push((filter, qos)),
            }
        }
        all
    }
}

impl SensorTopic {
    fn subscription(&self) -> (Filter, QoS) {
        (Filter::from(&self.topic), self.qos)
    }
}

/// Which topics a program reads, and how. The default suits sensors that the user describes, whose
/// messages may come from any device.
#[derive(Debug, Clone, Copy, Default)]
#[expect(clippy::struct_excessive_bools, reason = "they are independent rules")]
pub(super) struct ReadRules {
    /// Whether null always stands for an unknown value, in what the program reads and publishes.
    /// Otherwise, null or `nan` from a sensor's own device says that the sensor has failed.
    pub null_means_unknown: bool,
    /// Whether each message with none of its topic's keys is reported. Otherwise, that ends when the
    /// topic has been heard, because a device may send only the values that have changed.
    pub always_reports_missing_keys: bool,
    /// Whether an unreadable message counts as its publisher's mistake. Otherwise, the report also
    /// says which setting would read the message.
    pub blames_publisher: bool,
    /// Whether it reads its own topics even if it does not retain them. The program's key `retain`
    /// changes only the flag, because an older retained message stays. [MQTT-3.3.1-12]
    reads_unretained: bool,
}

impl ReadRules {
    /// The programs of the dual board exchange payloads of one fixed format.
    const OF_PRESETS: Self = Self {
        null_means_unknown: true,
        always_reports_missing_keys: true,
        blames_publisher: true,
        reads_unretained: true,
    };

    /// A board reads its own retained messages when it starts, and notices when somebody replaces them.
    pub(super) fn includes(self, topic: &SensorTopic) -> bool {
        !topic.publish || topic.retain || self.reads_unretained
    }
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;
    use crate::program::sensors::{CARD1, SENSORS};

    /// The settings of a board, with these keys.
    pub(crate) fn settings(kind: &str, text: &str) -> SensorSettings {
        let text = if kind == CARD1.name { include_str!("card1.toml") } else { text };
        let mut keys = Keys::new("board", toml::from_str(text).expect("TOML"));
        let found = super::settings(&mut keys, kind != SENSORS.name);
        assert_eq!(keys.into_mistakes(), []);
        found.expect("settings").0
    }

    #[test]
    fn mistakes_say_what_is_wrong() {
        let check = |text: &str, expected: &str| {
            let mut keys = Keys::new("board", toml::from_str(text).expect("TOML"));
            super::settings(&mut keys, false);
            let mistakes = keys.into_mistakes();
            assert!(mistakes.iter().any(|one| one.what.contains(expected)), "{text}: {mistakes:?}");
        };
        check("", "this board has no sensors");
        check("sensors = [{ name = 'a' }]", "the sensor `a` is not in any of the `topics`");
        check("sensors = [{ name = 'a' }, { name = 'a' }]", "two sensors `a`");
        check("sensors = [{ name = 'a', range = [3, 1] }]", "`a` needs `range");
        check("sensors = [{ name = 'a', range = [0, 1], step = 2 }]", "does not fit");
        check("sensors = [{ name = 'a', values = 'any' }]", "needs a list of `values`");
        check("sensors = [{ name = 'a', of = 'b', values = 'all' }]", "`a` needs `range");
        check("sensors = [{ name = 'a', topic = 'a/+' }]", "+");
        check(
            "sensors = [{ name = 'a', topic = 't' }, { name = 'b', topic = 't' }]",
            "have the topic `t`",
        );
        let topic = |keys: &str| {
            format!(
                "sensors = [{{ name = 'a' }}, {{ name = 'b' }}]\ntopics = [{{ topic = 't', publish = true, {keys} }}]"
            )
        };
        check(&topic("sensors = ['c']"), "a sensor `c`");
        check(&topic("payload = 'plain'"), "has several sensors");
        check(&topic("payload = 'xml'"), "json or plain");
        check(&topic("qos = 3"), "`qos` must be 0, 1 or 2");
        check(&topic("set = true"), "cannot have `publish` or `from`");
        let state = "sensors = [{ name = 'a' }, { name = 'b', of = 'far' }]
            topics = [{ topic = 't', publish = true }, { topic = 'u', from = 'far' }";
        check(&format!("{state}, {{ topic = 't', set = true }}]"), "is already used for the state");
        check(
            &format!("{state}, {{ topic = 's', set = true, sensors = ['b'] }}]"),
            "another board",
        );
        check(&format!("{state}]\nwill = {{ topic = 'a/#' }}"), "#");
        check(&format!("{state}]\nwill = {{ topic = 't' }}"), "is already used for the state");
    }
}
