//! The program kind `relay`: it works on each message of one topic for a while, and then publishes it on another
//! topic. Two workers can act as a primary and its backup, to compare failover in programs with a broker that has a
//! standby.
//!
//! It has nothing to do with the relays of `world/live/rumqttd_relay`. Its type is therefore
//! `Worker`, and only its names in files say `relay`.
//!
//! ```text
//! primary: topic ---> work ---> to
//! backup:  copies ---> stored until the primary has published them, or does not answer any more
//!          topic  ---> dropped while it believes that the primary is alive
//! ```
//!
//! The backup checks once a second whether the bridge to the primary is connected. After two checks without a
//! connection it believes that the primary is dead.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use bytes::Bytes;

use super::count::DEFAULT_TOPIC;
use super::keys::Keys;
use super::kind::{Facts, Kind, Start, start};
use super::state::Count;
use super::state::ReceivedMessage;
use super::{ConnectionState, Input, Output, Program, ProgramState, Token};
use crate::mqtt::{Filter, Message, QoS, Topic};
use crate::random::next_simple;

/// Works on messages and publishes them again.
pub static RELAY: Kind = Kind {
    name: "relay",
    title: "a relay",
    about: "works on each message of a topic, and publishes it on another one",
    keys: &["topic", "to", "copies", "copies_done", "work_ms"],
    words: &[],
    http: false,
    read,
};

const CHECK_EVERY: Duration = Duration::from_secs(1);
/// How many checks in a row must fail.
const MAX_FAILED_CHECKS: u32 = 2;

/// Reads a worker's settings in `scenario.toml`. Returns its description and its constructor, or
/// `None` after a mistake, which `keys` records.
fn read(keys: &mut Keys) -> Option<(Facts, Start)> {
    let topic = keys.parse("topic", DEFAULT_TOPIC, Topic::parse);
    let to = keys.parse("to", "done", Topic::parse);
    let copies =
        if keys.has("copies") { Some(keys.parse("copies", "", Topic::parse)?) } else { None };
    let default = to.as_ref().map_or("done", Topic::as_str).to_owned();
    let copies_done = keys.parse("copies_done", &default, Topic::parse);
    let worker = Worker {
        topic: topic?,
        to: to?,
        work: keys.work().unwrap_or_default(),
        copies,
        copies_done: copies_done?,
        bridge_topic: None,
        state: ProgramState::default(),
        published: 0,
        received: 0,
        waiting: VecDeque::new(),
        done_at: None,
        stored: BTreeSet::new(),
        is_connected_to_primary: true,
        failed_checks: 0,
        check_at: None,
        dropped: 0,
        unacknowledged: BTreeMap::new(),
        random: 0,
    };
    let mut facts = Facts::new(keys.session(true), "relay");
    facts.publishes = vec![(worker.to.clone(), QoS::AtLeastOnce)];
    facts.subscribes = vec![(Filter::from(&worker.topic), QoS::ExactlyOnce)];
    Some((
        facts,
        start(move |random, bridge_topic| Worker { bridge_topic, random, ..worker.clone() }),
    ))
}

/// A program of the kind `relay`.
#[derive(Debug, Clone)]
struct Worker {
    /// The topic of the messages that it works on.
    topic: Topic,
    /// The topic on which it publishes them.
    to: Topic,
    /// How long it works on each message: at least, and at most.
    work: (Duration, Duration),
    /// The topic on which a backup gets copies of the primary's input; `None` for a primary.
    copies: Option<Topic>,
    /// On which topic the backup learns what the primary has published.
    copies_done: Topic,
    /// Where the broker reports the state of its bridge.
    bridge_topic: Option<Topic>,
    state: ProgramState,
    published: u64,
    received: u64,
    /// Messages to work on, and when the first one is done.
    waiting: VecDeque<Bytes>,
    done_at: Option<Duration>,
    /// Copies of what the primary has not published yet. Equal messages are one entry.
    stored: BTreeSet<Bytes>,
    is_connected_to_primary: bool,
    failed_checks: u32,
    check_at: Option<Duration>,
    dropped: u64,
    unacknowledged: BTreeMap<Token, Bytes>,
    random: u64,
}

impl Worker {
    /// Whether it is a backup that believes that the primary is alive.
    fn is_passive(&self) -> bool {
        self.copies.is_some() && self.failed_checks < MAX_FAILED_CHECKS
    }

    fn subscriptions(&self) -> Vec<(Filter, QoS)> {
        let Self { topic, copies, copies_done, .. } = self;
        let of_backup = copies.iter().flat_map(|copies| [copies, copies_done]);
        let topics = [topic].into_iter().chain(of_backup).chain(&self.bridge_topic);
        topics.map(|topic| (Filter::from(topic), QoS::AtLeastOnce)).collect()
    }

    /// Handles a message by its topic: the state of the bridge, a copy of the primary's input, a
    /// result of the primary, or else a message to work on.
    fn receive(&mut self, now: Duration, topic: &Topic, payload: Bytes) {
        if Some(topic) == self.bridge_topic.as_ref() {
            self.is_connected_to_primary = payload == "1";
        } else if Some(topic) == self.copies.as_ref() {
            if self.is_passive() {
                self.stored.insert(payload);
            }
        } else if *topic == self.copies_done {
            self.stored.remove(&payload);
        } else if self.is_passive() {
            self.dropped += 1;
            self.state.note = format!(
                "Dropped {} messages, because the primary seemed to be alive.",
                self.dropped
            );
        } else {
            self.received += 1;
            let messages = &mut self.state.shown.messages;
            ReceivedMessage::push(messages, now, topic.clone(), &payload, false);
            self.waiting.push_back(payload);
        }
    }

    /// Checks whether the primary is alive. When it is not any more, the stored copies are worked on.
    fn check(&mut self, now: Duration) {
        if self.copies.is_none() || self.check_at.is_some_and(|at| at > now) {
            return;
        }
        self.check_at = Some(now + CHECK_EVERY);
        self.failed_checks = if self.is_connected_to_primary { 0 } else { self.failed_checks + 1 };
        if !self.is_passive() {
            self.waiting.extend(std::mem::take(&mut self.stored));
        }
    }

    /// Publishes the message whose work is done, and begins with the next one.
    fn work(&mut self, now: Duration) -> Option<Output> {
        let mut output = None;
        if self.done_at.is_some_and(|at| at <= now) {
            self.done_at = None;
            if let Some(payload) = self.waiting.pop_front() {
                self.published += 1;
                let token = Token(self.published);
                self.unacknowledged.insert(token, payload.clone());
                output = Some(self.publish(token, payload));
            }
        }
        if self.done_at.is_none() && !self.waiting.is_empty() {
            let (least, most) = self.work;
            let range = most.saturating_sub(least);
            // 24 random bits choose a point in the range.
            let part = u32::try_from(next_simple(&mut self.random) >> 40).unwrap_or(0);
            self.done_at = Some(now + least + range * part / (1 << 24));
        }
        output
    }

    fn publish(&self, token: Token, payload: Bytes) -> Output {
        Output::Publish(token, Message::new(self.to.clone(), payload, QoS::AtLeastOnce, false))
    }
}

impl Program for Worker {
    fn handle(&mut self, now: Duration, input: Input) -> Vec<Output> {
        let mut outputs = Vec::new();
        match input {
            Input::Connected { session_present } => {
                self.state.connection = ConnectionState::Online { since: now, session_present };
                outputs.push(Output::Subscribe(self.subscriptions()));
                let again = self.unacknowledged.iter();
                outputs.extend(again.map(|(token, payload)| self.publish(*token, payload.clone())));
            }
            Input::Disconnected { reason } => self.state.connection.set_offline(now, reason),
            Input::Message { topic, payload, .. } => self.receive(now, &topic, payload),
            Input::Acknowledged(token) => drop(self.unacknowledged.remove(&token)),
            _ => {}
        }
        self.check(now);
        outputs.extend(self.work(now));
        self.state.shown.set_traffic(self.published, self.received, self.unacknowledged.len());
        if self.copies.is_some() {
            let stored = u64::try_from(self.stored.len()).unwrap_or(u64::MAX);
            self.state.shown.counts =
                vec![Count::new("in its buffer", stored), Count::fault("dropped", self.dropped)];
        }
        outputs
    }

    fn deadline(&self) -> Option<Duration> {
        self.done_at.into_iter().chain(self.check_at).min()
    }

    fn state(&self) -> &ProgramState {
        &self.state
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::program::Setup;

    fn topic(name: &str) -> Topic {
        Topic::parse(name).expect("a topic")
    }

    fn worker(copies: Option<&str>) -> Box<dyn Program> {
        let copies_line = copies.map_or_default(|topic| format!("copies = '{topic}'"));
        let keys = format!("topic = 'jobs'\nto = 'done'\nwork_ms = [50, 150]\n{copies_line}");
        let setup = Setup::parse(&RELAY, "relay", &keys).expect("a relay");
        let mut worker = setup.start(7, copies.map(|_| topic("bridge")));
        worker.handle(Duration::ZERO, Input::Connected { session_present: false });
        worker
    }

    /// Gives it a message at a time in milliseconds.
    fn receive(worker: &mut Box<dyn Program>, at_ms: u64, name: &str, payload: &str) {
        let topic = topic(name);
        let payload = Bytes::from(payload.to_owned());
        let message = Input::Message { topic, payload, retain: false };
        assert_eq!(worker.handle(Duration::from_millis(at_ms), message), []);
    }

    /// What it publishes until a time in milliseconds.
    fn published(worker: &mut Box<dyn Program>, until_ms: u64) -> Vec<Bytes> {
        let mut found = Vec::new();
        while let Some(at) = worker.deadline().filter(|at| *at <= Duration::from_millis(until_ms)) {
            for output in worker.handle(at, Input::Time) {
                let Output::Publish(_, message) = output else { panic!("{output:?}") };
                found.push(message.payload);
            }
        }
        found
    }

    #[test]
    fn messages_are_worked_on_one_after_the_other() {
        let mut worker = worker(None);
        receive(&mut worker, 0, "jobs", "1");
        receive(&mut worker, 1, "jobs", "2");
        assert!(published(&mut worker, 49).is_empty());
        assert_eq!(published(&mut worker, 400), ["1", "2"]);
    }

    #[test]
    fn a_backup_drops_messages_until_it_believes_that_the_primary_is_dead() {
        let mut worker = worker(Some("copy/jobs"));
        for number in ["1", "2", "3"] {
            receive(&mut worker, 100, "copy/jobs", number);
        }
        receive(&mut worker, 200, "done", "1");
        receive(&mut worker, 300, "bridge", "0");
        receive(&mut worker, 500, "jobs", "4");
        assert_eq!(published(&mut worker, 3_000), ["2", "3"]);
        receive(&mut worker, 3_100, "jobs", "5");
        assert_eq!(published(&mut worker, 4_000), ["5"]);
        assert!(worker.state().note.starts_with("Dropped 1 messages"), "{}", worker.state().note);
    }
}
