//! Heartbeats: messages with which a program on a real machine shows that it runs, and that its
//! states get through.
//!
//! Neither a will nor a bridge's notification can show that. A frozen broker publishes neither, and
//! mosquitto 2.0.11 never reports a lost bridge while the remote name does not resolve. A heartbeat
//! has QoS 0 and no retain flag, so by default a broker neither queues nor saves it.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use serde::Deserialize;
use serde_json::{Value, json};

use super::confirmation::{Confirmation, Report, Watched};
use super::remote::refuse_state_topic;
use super::{Sensor, SensorTopic};
use crate::mqtt::{Filter, Message, QoS, Topic};
use crate::program::keys::Keys;
use crate::program::sensor::{Liveness, SensorName};

/// The key with the topic of a program's own heartbeat.
pub const HEARTBEAT: &str = "heartbeat";
/// The key with the own sensors whose states that heartbeat has. Without it, the payload is `1`.
pub const HEARTBEAT_STATES: &str = "heartbeat_states";
/// The key with the topics of other heartbeats, each with the sensors that depend on it.
pub const CONFIRMED_BY: &str = "confirmed_by";

/// The keep-alive interval of the connections that receive heartbeats. They send little else, so
/// only a ping tells them that the other machine has restarted.
pub const KEEP_ALIVE: Duration = Duration::from_secs(10);

pub(super) const INTERVAL: Duration = Duration::from_secs(2);
/// A source is gone after this many whole intervals without a heartbeat. A new process waits as
/// long before its first one, so that a service that keeps crashing does not look alive.
const TIMEOUT_TICKS: u32 = 5;

/// What the input of a program on a real machine has not read.
#[derive(Debug, Clone, Default)]
pub struct UnreadSensors {
    pub names: BTreeSet<SensorName>,
    /// Whether a script for the pins still owes a value, or null, for one of them.
    pub awaits_script: bool,
}

/// Time is counted in ticks. A process that was held up has only one tick for that time, and so it
/// reads the heartbeats that wait for it before it misses them.
#[derive(Debug, Clone, Default)]
pub struct Heartbeats {
    own: Option<Topic>,
    /// The sensors of [`HEARTBEAT_STATES`], by their places.
    reported: BTreeMap<usize, SensorName>,
    /// How often they have changed since the last tick.
    changes: u64,
    pub(super) unread: UnreadSensors,
    /// None without the key [`CONFIRMED_BY`].
    sources: Option<Vec<Source>>,
    ticks: u32,
    next_tick: Duration,
}

#[derive(Debug, Clone)]
struct Source {
    topic: Topic,
    sensors: Vec<Watched>,
    needs_bridge: bool,
    confirmation: Confirmation,
    /// The tick and the time of its last heartbeat.
    last: Option<(u32, Duration)>,
}

/// A sensor in [`CONFIRMED_BY`].
#[derive(Deserialize)]
#[serde(
    untagged,
    expecting = "expected a sensor's name, or a pair of that and its name at the source"
)]
enum Listed {
    Same(SensorName),
    Renamed(SensorName, SensorName),
}

impl Source {
    fn read(keys: &mut Keys, topic: Topic, list: Vec<Listed>, all: &[Sensor]) -> Self {
        let mut sensors = Vec::new();
        for listed in list {
            let (name, name_at_source) = match listed {
                Listed::Same(name) => (name.clone(), name),
                Listed::Renamed(name, name_at_source) => (name, name_at_source),
            };
            if let Some(place) =
                all.iter().position(|sensor| sensor.name == name && !sensor.is_own())
            {
                sensors.push(Watched {
                    name,
                    name_at_source,
                    place,
                    values: all[place].values.clone(),
                });
            } else {
                let what = format!("this program shows no sensor `{name}` of another board");
                keys.refuse(CONFIRMED_BY, what, None);
            }
        }
        let needs_bridge = sensors.iter().all(|sensor| all[sensor.place].needs_bridge);
        Self { topic, sensors, needs_bridge, confirmation: Confirmation::default(), last: None }
    }
}

impl Heartbeats {
    /// Reads the three keys. `topics` carry the states of `sensors`.
    pub(super) fn read(
        keys: &mut Keys,
        sensors: &[Sensor],
        topics: &[SensorTopic],
    ) -> Option<Self> {
        let parse_topic = |keys: &mut Keys, key: &str, text: &str| {
            let topic = keys.ok_or_mistake(key, Topic::parse(text))?;
            refuse_state_topic(keys, key, &topic, topics);
            Some(topic)
        };
        let mut heartbeats = Self::default();
        if let Some(text) = keys.take::<String>(HEARTBEAT) {
            heartbeats.own = Some(parse_topic(keys, HEARTBEAT, &text)?);
        }
        for name in keys.take::<Vec<SensorName>>(HEARTBEAT_STATES).unwrap_or_default() {
            if let Some(place) =
                sensors.iter().position(|sensor| sensor.name == name && sensor.is_own())
            {
                heartbeats.reported.insert(place, name);
            } else {
                keys.refuse(
                    HEARTBEAT_STATES,
                    format!("this program has no sensor `{name}` of its own"),
                    None,
                );
            }
        }
        if let Some(table) = keys.take::<BTreeMap<String, Vec<Listed>>>(CONFIRMED_BY) {
            let sources = heartbeats.sources.insert(Vec::new());
            for (text, list) in table {
                let topic = parse_topic(keys, CONFIRMED_BY, &text)?;
                sources.push(Source::read(keys, topic, list, sensors));
            }
        }
        Some(heartbeats)
    }

    pub(super) fn subscriptions(&self) -> impl Iterator<Item = (Filter, QoS)> {
        self.sources.iter().flatten().map(|source| (Filter::from(&source.topic), QoS::AtMostOnce))
    }

    /// Whether the program marks the states that no heartbeat confirms.
    pub fn are_expected(&self) -> bool {
        self.sources.is_some()
    }

    /// Whether the program sends or expects heartbeats on this topic.
    pub fn has_topic(&self, topic: &Topic) -> bool {
        self.own.as_ref() == Some(topic)
            || self.sources.iter().flatten().any(|source| source.topic == *topic)
    }

    /// The topics of the heartbeats on which a sensor depends.
    pub fn topics_for(&self, sensor: &SensorName) -> impl Iterator<Item = &Topic> {
        self.sources_of(sensor).map(|source| &source.topic)
    }

    fn sources_of(&self, sensor: &SensorName) -> impl Iterator<Item = &Source> {
        let sources = self.sources.iter().flatten();
        sources.filter(move |source| source.sensors.iter().any(|watched| watched.name == *sensor))
    }

    pub(super) fn deadline(&self) -> Option<Duration> {
        if self.own.is_some() || self.are_expected() { Some(self.next_tick) } else { None }
    }

    /// Notes that the sensor at `place` has a new value.
    pub(super) fn note_change(&mut self, place: usize, value: &Value) {
        self.changes += u64::from(self.reported.contains_key(&place));
        for source in self.sources.iter_mut().flatten() {
            source.confirmation.note_change(place, value);
        }
    }

    /// Even a short break can leave a backlog, so the states must be confirmed again.
    pub(super) fn note_lost_connection(&mut self) {
        for source in self.sources.iter_mut().flatten() {
            source.confirmation = Confirmation::default();
        }
    }

    /// As [`Self::note_lost_connection`], for the sources beyond the bridge.
    pub(super) fn note_lost_bridge(&mut self) {
        for source in self.sources.iter_mut().flatten().filter(|source| source.needs_bridge) {
            source.confirmation = Confirmation::default();
        }
    }

    /// Returns the program's own heartbeat, if that is due. `waiting_since` is the time of its
    /// oldest unacknowledged publication.
    pub(super) fn tick(
        &mut self,
        now: Duration,
        values: &[Option<Value>],
        waiting_since: Option<Duration>,
    ) -> Option<Message> {
        if now < self.deadline()? {
            return None;
        }
        self.next_tick = now + INTERVAL;
        self.ticks += 1;
        let changes = std::mem::take(&mut self.changes);
        if self.ticks <= TIMEOUT_TICKS {
            return None;
        }
        // The heartbeat waits behind these publications, and is old when it arrives.
        let is_late = waiting_since.is_some_and(|since| now >= since + INTERVAL);
        let payload = if self.reported.is_empty() {
            // Such a heartbeat cannot say which states it does not confirm.
            if is_late || self.unread.awaits_script {
                return None;
            }
            "1".to_owned()
        } else {
            let mut states = BTreeMap::new();
            for (place, name) in &self.reported {
                let is_current = !is_late && !self.unread.names.contains(name);
                let value = if is_current { values[*place].clone() } else { None };
                states.insert(name.to_string(), value.unwrap_or(Value::Null));
            }
            json!(Report { states, changes }).to_string()
        };
        Some(Message::new(self.own.clone()?, payload, QoS::AtMostOnce, false))
    }

    /// Returns whether the topic is that of a heartbeat. A retained one confirms nothing.
    pub(super) fn receive(
        &mut self,
        now: Duration,
        topic: &Topic,
        payload: &[u8],
        retain: bool,
        shown: &[Option<Value>],
    ) -> bool {
        let mut sources = self.sources.iter_mut().flatten();
        let Some(source) = sources.find(|source| source.topic == *topic) else { return false };
        if !retain {
            source.last = Some((self.ticks, now));
            // Any other payload, such as `1`, is a heartbeat without states.
            let report: Report = serde_json::from_slice(payload).unwrap_or_default();
            source.confirmation.receive(now, &report, &source.sensors, shown);
        }
        true
    }

    /// The worst that is known of the programs through which a sensor's state comes.
    pub(super) fn liveness(&self, sensor: &SensorName, place: usize) -> Liveness {
        if !self.are_expected() {
            return Liveness::NotWatched;
        }
        let each = self.sources_of(sensor).map(|source| match source.last {
            Some((tick, since)) if self.ticks - tick > TIMEOUT_TICKS => Liveness::Gone { since },
            _ if source.confirmation.has(place) => Liveness::Alive,
            _ => Liveness::NotConfirmed,
        });
        each.min().unwrap_or(Liveness::NotConfirmed)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::program::sensors::{CARD1, DISPLAY, SENSORS};
    use crate::program::{Input, Kind, Output, Program, Setup, Token};

    const BOTH: &str = "confirmed_by = { one = [1, 2, 3], two = [1, 2, 3, 4, 5, 6] }";

    /// A connected program that knows all six states.
    struct Running {
        program: Box<dyn Program>,
        now: Duration,
    }

    impl Running {
        fn new(kind: &'static Kind, keys: &str) -> Self {
            let setup = Setup::parse(kind, "name", keys).expect("valid keys");
            let program = setup.start(1, Topic::parse("bridge").ok());
            let mut running = Self { program, now: Duration::ZERO };
            running.handle(Input::Connected { session_present: false });
            let fence = running.handle(Input::Subscribed).remove(0);
            let states: Vec<_> = (1..=6).map(|at| format!("\"sensor_{at}\":true")).collect();
            running.receive("sensors/all", format!("{{{}}}", states.join(",")).as_bytes(), true);
            running.receive(fence.topic.as_str(), &fence.payload, false);
            running
        }

        fn handle(&mut self, input: Input) -> Vec<Message> {
            let outputs = self.program.handle(self.now, input).into_iter();
            let messages = outputs.filter_map(|output| match output {
                Output::Publish(_, message) => Some(message),
                Output::Subscribe(_) => None,
            });
            messages.collect()
        }

        fn receive(&mut self, topic: &str, payload: &[u8], retain: bool) {
            let topic = Topic::parse(topic).expect("a topic");
            self.handle(Input::Message { topic, payload: payload.to_vec().into(), retain });
        }

        /// Lets time pass while these heartbeats arrive. Returns what it publishes.
        fn run(&mut self, seconds: u32, heartbeats: &[&str]) -> Vec<Message> {
            let mut published = Vec::new();
            for _ in 0..seconds {
                if self.program.deadline().is_some_and(|due| due <= self.now) {
                    published.extend(self.handle(Input::Time));
                }
                for topic in heartbeats {
                    self.receive(topic, b"1", false);
                }
                self.now += Duration::from_secs(1);
            }
            published
        }

        /// Two seconds pass, in which sensor 1 gets these states. Then board 1 sends a heartbeat.
        fn interval(&mut self, arriving: &[bool], reported: Option<bool>, changes: u32) {
            for state in arriving {
                self.receive(
                    "sensors/all",
                    json!({ "sensor_1": state }).to_string().as_bytes(),
                    false,
                );
            }
            self.run(2, &["two"]);
            let report =
                json!({ "states": { "1": reported, "2": true, "3": true }, "changes": changes });
            self.receive("one", report.to_string().as_bytes(), false);
        }

        fn marks(&self) -> String {
            let marks = self.program.state().sensors().map(|sensor| match sensor.liveness() {
                Liveness::Gone { .. } => 'x',
                Liveness::NotConfirmed => '?',
                Liveness::Alive => 'o',
                Liveness::NotWatched => '-',
            });
            marks.collect()
        }
    }

    #[test]
    fn a_state_needs_each_program_on_its_way() {
        let mut display = Running::new(&DISPLAY, BOTH);
        display.receive("one", b"1", true);
        for (seconds, heartbeats, marks) in [
            (60, &[][..], "??????"),
            (60, &["two"], "???ooo"),
            (13, &[], "xxxxxx"),
            (1, &["one", "two"], "oooooo"),
            (9, &[], "oooooo"),
            (4, &["two"], "xxxooo"),
            (1, &["one", "two"], "oooooo"),
            (13, &["one"], "xxxxxx"),
        ] {
            display.run(seconds, heartbeats);
            assert_eq!(display.marks(), marks, "at {:?}", display.now);
        }
        assert_eq!(display.program.state().ignored_count, 0);
    }

    #[test]
    fn a_heartbeat_confirms_only_states_that_have_caught_up_with_it() {
        let mut display = Running::new(&DISPLAY, BOTH);
        for (what, arriving, reported, changes, marks) in [
            ("it overtakes a backlog", &[][..], Some(false), 0, "???ooo"),
            ("the backlog stalls", &[], Some(false), 0, "???ooo"),
            ("the backlog agrees by chance", &[false, true, false], Some(false), 0, "???ooo"),
            ("the backlog has ended", &[], Some(false), 0, "oooooo"),
            ("it overtakes one change", &[], Some(true), 1, "oooooo"),
            ("that change arrives", &[true], Some(true), 0, "oooooo"),
            ("the sensor is fast", &[false, true, false], Some(true), 4, "oooooo"),
            ("the sensor stays fast", &[true, false, true, false], Some(true), 4, "oooooo"),
            ("the last change is lost", &[], Some(true), 0, "???ooo"),
            ("it comes late", &[true], Some(true), 0, "???ooo"),
            ("the pin is not read", &[], None, 0, "?ooooo"),
        ] {
            display.interval(arriving, reported, changes);
            assert_eq!(display.marks(), marks, "{what}");
        }
    }

    #[test]
    fn states_must_be_confirmed_again_after_a_break() {
        let breaks: [fn(&mut Running); 3] = [
            |display| drop(display.run(6, &["two"])),
            |display| drop(display.handle(Input::Disconnected { reason: String::new() })),
            |display| display.receive("bridge", b"0", false),
        ];
        for interrupt in breaks {
            let mut display = Running::new(&DISPLAY, BOTH);
            for _ in 0..2 {
                display.interval(&[], Some(true), 0);
            }
            assert_eq!(display.marks(), "oooooo");
            interrupt(&mut display);
            display.interval(&[], Some(true), 0);
            display.receive(
                "one",
                br#"{"states": {"1": true, "2": true, "3": true}, "changes": 0}"#,
                false,
            );
            assert_eq!(display.marks(), "???ooo");
        }
    }

    #[test]
    fn a_tile_may_have_another_name_and_type_than_its_source() {
        for (values, message, reported, mark) in [
            (", values = 'any'", "21.0", json!(21), "o"),
            (", values = 'any'", "21.5", json!(21), "?"),
            ("", "ON", json!("ON"), "o"),
            ("", "ON", json!("half"), "?"),
        ] {
            let keys = format!(
                "sensors = [{{ name = 'far', of = 'hut', topic = 't'{values} }}]\n\
                 confirmed_by = {{ one = [['far', 'air']] }}"
            );
            let mut panel = Running::new(&SENSORS, &keys);
            panel.receive("t", message.as_bytes(), false);
            let report = json!({ "states": { "air": reported }, "changes": 0 }).to_string();
            for _ in 0..2 {
                panel.run(2, &[]);
                panel.receive("one", report.as_bytes(), false);
            }
            assert_eq!(panel.marks(), mark, "{message} for {report}");
        }
    }

    #[test]
    fn a_heartbeat_has_no_state_that_is_unread_or_waits_for_the_broker() {
        let mut monitor = Running::new(&CARD1, "heartbeat = 'one'\nheartbeat_states = [1, 2]");
        monitor
            .program
            .set_unread(&UnreadSensors { names: [2.into()].into(), awaits_script: true });
        monitor.run(10, &[]);
        monitor.handle(Input::Set(1.into(), false.into()));
        for expected in [
            json!({ "states": { "1": false, "2": null }, "changes": 1 }),
            json!({ "states": { "1": null, "2": null }, "changes": 0 }),
        ] {
            let beat = monitor.run(2, &[]).remove(0);
            assert_eq!(serde_json::from_slice::<Value>(&beat.payload).expect("JSON"), expected);
        }
    }

    /// Acknowledges each message, as a broker does, until none follows. Returns the states.
    fn drain(monitor: &mut Running, mut awaited: Vec<Token>) -> Vec<Message> {
        let mut states = Vec::new();
        while !awaited.is_empty() {
            for output in
                monitor.program.handle(monitor.now, Input::Acknowledged(awaited.remove(0)))
            {
                let Output::Publish(token, message) = output else { continue };
                awaited.extend((message.qos > QoS::AtMostOnce).then_some(token));
                states.extend(message.retain.then_some(message));
            }
        }
        states
    }

    #[test]
    fn of_changes_that_are_too_fast_for_the_broker_the_last_thousand_wait() {
        let mut monitor = Running::new(&CARD1, "");
        monitor.program.set_unread(&UnreadSensors::default());
        let published = (0..5_000).flat_map(|_| monitor.handle(Input::Toggle(1.into())));
        assert_eq!(published.count(), 100);
        monitor.handle(Input::Toggle(2.into()));
        let later = drain(&mut monitor, vec![Token(2)]);
        assert_eq!((later.len(), monitor.program.state().clicks.dropped), (1000, 3901));
        assert_eq!(
            later[999].payload,
            r#"{"sensor_1": true, "sensor_2": false, "sensor_3": true}"#
        );
    }

    #[test]
    fn changes_with_qos_0_wait_and_are_not_confirmed_until_the_broker_has_read_them() {
        let keys = "qos = 0\nheartbeat = 'one'\nheartbeat_states = [1]";
        let mut monitor = Running::new(&CARD1, keys);
        monitor.program.set_unread(&UnreadSensors::default());
        monitor.run(10, &[]);
        let mut states = 0;
        let mut awaited = Vec::new();
        for _ in 0..5_000 {
            for output in monitor.program.handle(monitor.now, Input::Toggle(1.into())) {
                match output {
                    Output::Publish(_, Message { qos: QoS::AtMostOnce, .. }) => states += 1,
                    Output::Publish(token, _) => awaited.push(token),
                    Output::Subscribe(_) => {}
                }
            }
        }
        assert_eq!(states, 100);
        monitor.handle(Input::Toggle(2.into()));
        let late = monitor.run(4, &[]).pop().expect("a heartbeat");
        assert_eq!(late.payload, r#"{"changes":0,"states":{"1":null}}"#);

        let last = drain(&mut monitor, awaited).pop().expect("a state");
        assert_eq!(last.payload, r#"{"sensor_1": true, "sensor_2": false, "sensor_3": true}"#);
        let current = monitor.run(2, &[]).remove(0);
        assert_eq!(current.payload, r#"{"changes":0,"states":{"1":true}}"#);
    }

    #[test]
    fn a_display_that_was_held_up_blames_nobody() {
        let mut display = Running::new(&DISPLAY, BOTH);
        display.run(1, &["one", "two"]);
        display.now += Duration::from_mins(5);
        display.run(1, &[]);
        assert_eq!(display.marks(), "oooooo");
    }

    #[test]
    fn only_the_keys_switch_heartbeats_on() {
        let display = Running::new(&DISPLAY, "");
        assert_eq!((display.marks().as_str(), display.program.deadline()), ("------", None));
        assert_eq!(Running::new(&DISPLAY, "confirmed_by = {}").marks(), "??????");
    }

    #[test]
    fn a_monitor_beats_after_ten_seconds_and_while_it_is_connected() {
        let mut monitor = Running::new(&CARD1, "heartbeat = 'one'");
        assert_eq!(monitor.run(10, &[]), []);
        let beat = Message::new(Topic::parse("one").expect("a topic"), "1", QoS::AtMostOnce, false);
        assert_eq!(monitor.run(10, &[]), vec![beat; 5]);
        monitor.handle(Input::Disconnected { reason: String::new() });
        assert_eq!(monitor.run(10, &[]), []);
    }

    #[test]
    fn a_reader_of_all_topics_lists_no_heartbeats() {
        let setup = Setup::parse(&crate::program::client::CLIENT, "name", "topics = ['#']");
        let program = setup.expect("valid keys").start(1, None);
        let mut reader = Running { program, now: Duration::ZERO };
        reader.run(1, &["door", "twinboard/heartbeat/a"]);
        assert_eq!(reader.program.state().shown.messages.len(), 1);
    }

    #[test]
    fn mistakes_say_what_is_wrong() {
        for (kind, keys, expected) in [
            (&CARD1, "heartbeat = 'a/#'", "#"),
            (&CARD1, "heartbeat_states = [4]", "no sensor `4`"),
            (&CARD1, "heartbeat = 'sensors/card1'", "already used"),
            (&DISPLAY, "confirmed_by = { 'sensors/all' = [1] }", "already used"),
            (&DISPLAY, "confirmed_by = { one = [7] }", "no sensor `7`"),
        ] {
            let mistake = Setup::parse(kind, "name", keys).expect_err(keys);
            assert!(mistake.contains(expected), "{mistake}");
        }
    }
}
