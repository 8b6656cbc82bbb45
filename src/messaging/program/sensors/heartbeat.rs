//! Heartbeats: messages with which a program on a real machine shows that it runs, and that its
//! states get through.
//!
//! Neither a will nor a bridge's notification can show that. A frozen broker publishes neither, and
//! mosquitto 2.0.11 never reports a lost bridge while the remote name does not resolve. A heartbeat
//! has QoS 0 and no retain flag, so by default a broker neither queues nor saves it.

use std::collections::BTreeMap;
use std::time::Duration;

use super::remote::refuse_state_topic;
use super::{Sensor, SensorTopic};
use crate::mqtt::{Filter, Message, QoS, Topic};
use crate::program::keys::Keys;
use crate::program::sensor::{Liveness, SensorName};

/// The key with the topic of a program's own heartbeat.
pub const HEARTBEAT: &str = "heartbeat";
/// The key with the topics of other heartbeats, each with the sensors that depend on it.
pub const CONFIRMED_BY: &str = "confirmed_by";

/// The keep-alive interval of the connections that receive heartbeats. They send little else, so
/// only a ping tells them that the other machine has restarted.
pub const KEEP_ALIVE: Duration = Duration::from_secs(10);

const INTERVAL: Duration = Duration::from_secs(2);
/// A source is gone after this many whole intervals without a heartbeat. A new process waits as
/// long before its first one, so that a service that keeps crashing does not look alive.
const TIMEOUT_TICKS: u32 = 5;

/// Time is counted in ticks. A process that was held up has only one tick for that time, and so it
/// reads the heartbeats that wait for it before it misses them.
#[derive(Debug, Clone, Default)]
pub struct Heartbeats {
    own: Option<Topic>,
    /// None without the key [`CONFIRMED_BY`].
    sources: Option<Vec<Source>>,
    ticks: u32,
    next_tick: Duration,
}

#[derive(Debug, Clone)]
struct Source {
    topic: Topic,
    sensors: Vec<SensorName>,
    /// The tick and the time of its last heartbeat.
    last: Option<(u32, Duration)>,
}

impl Heartbeats {
    /// Reads both keys. `topics` carry the states of `sensors`.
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
        if let Some(table) = keys.take::<BTreeMap<String, Vec<SensorName>>>(CONFIRMED_BY) {
            let sources = heartbeats.sources.insert(Vec::new());
            for (text, names) in table {
                for name in &names {
                    if !sensors.iter().any(|sensor| sensor.name == *name && !sensor.is_own()) {
                        let what =
                            format!("this program shows no sensor `{name}` of another board");
                        keys.refuse(CONFIRMED_BY, what, None);
                    }
                }
                let topic = parse_topic(keys, CONFIRMED_BY, &text)?;
                sources.push(Source { topic, sensors: names, last: None });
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

    /// The topics of the heartbeats on which a sensor depends.
    pub fn topics_for(&self, sensor: &SensorName) -> impl Iterator<Item = &Topic> {
        self.sources_of(sensor).map(|source| &source.topic)
    }

    fn sources_of(&self, sensor: &SensorName) -> impl Iterator<Item = &Source> {
        self.sources.iter().flatten().filter(|source| source.sensors.contains(sensor))
    }

    pub(super) fn deadline(&self) -> Option<Duration> {
        if self.own.is_some() || self.are_expected() { Some(self.next_tick) } else { None }
    }

    /// Returns the program's own heartbeat, if that is due.
    pub(super) fn tick(&mut self, now: Duration) -> Option<Message> {
        if now < self.deadline()? {
            return None;
        }
        self.next_tick = now + INTERVAL;
        self.ticks += 1;
        if self.ticks <= TIMEOUT_TICKS {
            return None;
        }
        Some(Message::new(self.own.clone()?, "1", QoS::AtMostOnce, false))
    }

    /// Returns whether the topic is that of a heartbeat. A retained one confirms nothing.
    pub(super) fn receive(&mut self, now: Duration, topic: &Topic, retain: bool) -> bool {
        let mut sources = self.sources.iter_mut().flatten();
        let Some(source) = sources.find(|source| source.topic == *topic) else { return false };
        if !retain {
            source.last = Some((self.ticks, now));
        }
        true
    }

    /// The worst that is known of the programs through which a sensor's state comes.
    pub(super) fn liveness(&self, sensor: &SensorName) -> Liveness {
        if !self.are_expected() {
            return Liveness::NotWatched;
        }
        let each = self.sources_of(sensor).map(|source| match source.last {
            None => Liveness::NotConfirmed,
            Some((tick, since)) if self.ticks - tick > TIMEOUT_TICKS => Liveness::Gone { since },
            Some(_) => Liveness::Alive,
        });
        each.min().unwrap_or(Liveness::NotConfirmed)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::program::sensors::{CARD1, DISPLAY};
    use crate::program::{Input, Kind, Output, Program, Setup};

    const BOTH: &str = "confirmed_by = { one = [1, 2, 3], two = [1, 2, 3, 4, 5, 6] }";

    /// A connected program that knows all six states.
    struct Running {
        program: Box<dyn Program>,
        now: Duration,
    }

    impl Running {
        fn new(kind: &'static Kind, keys: &str) -> Self {
            let program = Setup::parse(kind, "name", keys).expect("valid keys").start(1, None);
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
            (&CARD1, "heartbeat = 'sensors/card1'", "already used"),
            (&DISPLAY, "confirmed_by = { 'sensors/all' = [1] }", "already used"),
            (&DISPLAY, "confirmed_by = { one = [7] }", "no sensor `7`"),
        ] {
            let mistake = Setup::parse(kind, "name", keys).expect_err(keys);
            assert!(mistake.contains(expected), "{mistake}");
        }
    }
}
