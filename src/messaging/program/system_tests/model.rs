//! A model of the dual board without sockets: its three programs, two perfect brokers and a perfect
//! bridge. It keeps what a broker with persistence keeps: retained messages, sessions and the
//! queues of the bridge.
//!
//! ```text
//! card 1 (sensors 1-3) -- broker 1 == bridge == broker 2 -- card 2 (sensors 4-6), display
//! ```
//!
//! The bridge carries `sensors/card1` to broker 2, and `sensors/all` back. A test starts and kills
//! parts and clicks sensors, and [`Model::run`] then moves the messages in a seeded random order.
//! The model panics when a state is lost. It checks that:
//!
//! - a retained state is replaced only by a later click, never by a default or an older state;
//! - a click that a program shows as sent is retained by its broker;
//! - in the end, all programs and both brokers have the last acknowledged clicks.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use bytes::Bytes;

use crate::mqtt::{Filter, Message, Topic};
use crate::program::sensors::{CARD1, CARD2, DISPLAY};
use crate::program::tests::{ALL_TOPIC, CARD1_TOPIC};
use crate::program::{Input, Output, Program, ProgramState, SensorName};
use crate::random::next_simple;

// The *slots* of the programs: their indexes in `Model::slots`.
pub(super) const CARD1_SLOT: usize = 0;
pub(super) const CARD2_SLOT: usize = 1;
const DISPLAY_SLOT: usize = 2;

// The indexes in `Model::brokers`.
pub(super) const BROKER1: usize = 0;
pub(super) const BROKER2: usize = 1;

/// What can be killed and started. Killing the bridge cuts its connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Part {
    Card1,
    Card2,
    Display,
    Broker1,
    Broker2,
    Bridge,
}

/// Messages with their topics, payloads and retain flags.
type Queue = VecDeque<(Topic, Bytes, bool)>;

#[derive(Default)]
struct ModelSession {
    filters: Vec<Filter>,
    queue: Queue,
}

/// A broker with persistence: a kill only clears `up`.
#[derive(Default)]
pub(super) struct Broker {
    up: bool,
    retained: BTreeMap<Topic, Bytes>,
    /// By the slot of the client.
    sessions: BTreeMap<usize, ModelSession>,
    /// The messages that the bridge has to send to the other broker.
    bridge_queue: Queue,
}

/// A program that may run, and its connection.
struct ProgramSlot {
    broker: usize,
    /// `None` while the program does not run.
    program: Option<Box<dyn Program>>,
    online: bool,
    outbox: VecDeque<Output>,
}

/// One thing that can happen next.
#[derive(Debug, Clone, Copy)]
enum Step {
    /// The program in this slot connects to its broker.
    Connect(usize),
    /// The broker handles the oldest output of the program in this slot.
    Send(usize),
    /// The program in this slot gets the oldest message of its session.
    Deliver(usize),
    /// The bridge connects, and queues the retained message of each side again.
    ConnectBridge,
    /// Sends a message from this broker to the other over the bridge.
    Forward(usize),
}

/// The modelled system, and what the checks remember about it.
pub(super) struct Model {
    seed: u64,
    random: u64,
    now: Duration,
    brokers: [Broker; 2],
    bridge_may_connect: bool,
    bridge_online: bool,
    slots: [ProgramSlot; 3],
    /// What each sensor was set to, in order.
    history: BTreeMap<SensorName, Vec<bool>>,
    /// The index in `history` of each retained state, by broker, topic and sensor.
    retained_index: BTreeMap<(usize, Topic, SensorName), usize>,
    /// The states of clicks that are not acknowledged.
    pending: BTreeMap<SensorName, bool>,
    /// The states that all programs must show in the end.
    expected: BTreeMap<SensorName, bool>,
    /// All steps and publications, for the message of a failed check.
    log: Vec<String>,
}

impl Model {
    pub(super) fn new(seed: u64) -> Self {
        let slot =
            |broker| ProgramSlot { broker, program: None, online: false, outbox: VecDeque::new() };
        let all = |state| (1..=6).map(move |n| (SensorName::from(n), state));
        Self {
            seed,
            random: seed,
            now: Duration::ZERO,
            brokers: Default::default(),
            bridge_may_connect: false,
            bridge_online: false,
            slots: [slot(BROKER1), slot(BROKER2), slot(BROKER2)],
            history: all(true).map(|(n, state)| (n, vec![state])).collect(),
            retained_index: BTreeMap::new(),
            pending: BTreeMap::new(),
            expected: all(true).collect(),
            log: Vec::new(),
        }
    }

    pub(super) fn start(&mut self, part: Part) {
        self.log.push(format!("start {part:?}"));
        let seed = self.next_random();
        let (slot, program): (_, Box<dyn Program>) = match part {
            Part::Card1 => (CARD1_SLOT, CARD1.start(seed, None)),
            Part::Card2 => (CARD2_SLOT, CARD2.start(seed, None)),
            Part::Display => (DISPLAY_SLOT, DISPLAY.start(seed, None)),
            Part::Broker1 => return self.brokers[BROKER1].up = true,
            Part::Broker2 => return self.brokers[BROKER2].up = true,
            Part::Bridge => return self.bridge_may_connect = true,
        };
        self.slots[slot].program.get_or_insert(program);
    }

    pub(super) fn kill(&mut self, part: Part) {
        self.log.push(format!("kill {part:?}"));
        match part {
            Part::Card1 => self.kill_program(CARD1_SLOT),
            Part::Card2 => self.kill_program(CARD2_SLOT),
            Part::Display => self.kill_program(DISPLAY_SLOT),
            Part::Broker1 => self.kill_broker(BROKER1),
            Part::Broker2 => self.kill_broker(BROKER2),
            Part::Bridge => {
                self.bridge_may_connect = false;
                self.bridge_online = false;
            }
        }
    }

    /// Erases the data of a broker, as if it had no persistence.
    pub(super) fn erase(&mut self, broker: usize) {
        self.brokers[broker] = Broker::default();
        self.retained_index.retain(|(at, ..), _| *at != broker);
    }

    /// Erases the data of a broker and returns them.
    pub(super) fn take_data(&mut self, broker: usize) -> Broker {
        std::mem::take(&mut self.brokers[broker])
    }

    /// Restores the data of a broker.
    pub(super) fn restore_data(&mut self, broker: usize, kept: Broker) {
        self.brokers[broker] = Broker { up: false, ..kept };
    }

    fn kill_program(&mut self, slot: usize) {
        let Some(program) = self.slots[slot].program.take() else {
            return;
        };
        for sensor in &program.state().own_sensors {
            self.pending.remove(&sensor.name);
        }
        self.slots[slot].online = false;
        self.slots[slot].outbox = VecDeque::new();
    }

    fn kill_broker(&mut self, broker: usize) {
        self.brokers[broker].up = false;
        self.bridge_online = false;
        for slot in 0..self.slots.len() {
            if self.slots[slot].broker == broker && self.slots[slot].online {
                self.slots[slot].online = false;
                self.slots[slot].outbox = VecDeque::new();
                self.input(slot, Input::Disconnected { reason: "killed".to_owned() });
            }
        }
    }

    /// Clicks a sensor, if its program runs.
    pub(super) fn click(&mut self, sensor: SensorName) {
        let slot = if sensor.number() > Some(3) { CARD2_SLOT } else { CARD1_SLOT };
        if self.slots[slot].program.is_none() {
            return;
        }
        self.log.push(format!("click {sensor}"));
        self.input(slot, Input::Toggle(sensor.clone()));
        let program = self.state(slot);
        let clicked = program.own_sensors.iter().find(|shown| shown.name == sensor);
        let state = clicked.and_then(|shown| shown.state).expect("a click sets the state");
        self.history.entry(sensor.clone()).or_default().push(state);
        self.pending.insert(sensor, state);
    }

    pub(super) fn state(&self, slot: usize) -> &ProgramState {
        self.slots[slot].program.as_ref().expect("it runs").state()
    }

    /// Runs until no step is possible.
    pub(super) fn run(&mut self) {
        for _ in 0..10_000 {
            if !self.step() {
                return;
            }
        }
        panic!("{} the steps never end", self.log_text());
    }

    /// Runs a few steps.
    pub(super) fn run_some(&mut self) {
        for _ in 0..self.next_random() % 8 {
            self.step();
        }
    }

    /// Checks that all programs and both brokers have the expected states. Call it after `run`.
    pub(super) fn check(&self) {
        let shown = |sensors: &[crate::program::SensorState]| {
            sensors.iter().map(|s| (s.name.clone(), s.state)).collect::<Vec<_>>()
        };
        let expected = |range: std::ops::RangeInclusive<u8>| {
            let state = |n| (SensorName::from(n), self.expected.get(&SensorName::from(n)).copied());
            range.map(state).collect::<Vec<_>>()
        };
        assert!(self.pending.is_empty(), "{} unsent: {:?}", self.log_text(), self.pending);
        let check = |what: &str, found, wanted| {
            assert_eq!(found, wanted, "{} {what}", self.log_text());
        };
        check("card 1", shown(&self.state(CARD1_SLOT).own_sensors), expected(1..=3));
        check("card 2", shown(&self.state(CARD2_SLOT).own_sensors), expected(4..=6));
        check("card 2, remote", shown(&self.state(CARD2_SLOT).remote_sensors), expected(1..=3));
        check("display", shown(&self.state(DISPLAY_SLOT).remote_sensors), expected(1..=6));
        for broker in [BROKER1, BROKER2] {
            let kept = self.retained_states(broker, ALL_TOPIC);
            check(
                "retained",
                (1..=6).map(|n| (SensorName::from(n), kept(n))).collect(),
                expected(1..=6),
            );
        }
        for slot in [CARD1_SLOT, CARD2_SLOT, DISPLAY_SLOT] {
            let program = self.state(slot);
            assert!(program.restored, "{} {program:?}", self.log_text());
            assert_eq!(program.ignored_count, 0, "{} {program:?}", self.log_text());
        }
    }

    /// The states in a broker's retained message on a topic, as a function of the sensor's number.
    pub(super) fn retained_states(
        &self,
        broker: usize,
        name: &str,
    ) -> impl Fn(u8) -> Option<bool> + use<> {
        let topic = Topic::parse(name).expect("a topic");
        let payload = self.brokers[broker].retained.get(&topic);
        let states = payload.map(|payload| states_in(payload));
        move |n| states.as_ref().and_then(|states| states.get(&SensorName::from(n)).copied())
    }

    fn log_text(&self) -> String {
        format!("seed {}\n{}\n", self.seed, self.log.join("\n"))
    }

    fn next_random(&mut self) -> u64 {
        next_simple(&mut self.random);
        self.random >> 33
    }

    fn possible_steps(&self) -> Vec<Step> {
        let mut steps = Vec::new();
        for (number, slot) in self.slots.iter().enumerate() {
            let broker = &self.brokers[slot.broker];
            if slot.program.is_some() && !slot.online && broker.up {
                steps.push(Step::Connect(number));
            }
            if slot.online && !slot.outbox.is_empty() {
                steps.push(Step::Send(number));
            }
            let session = broker.sessions.get(&number);
            if slot.online && session.is_some_and(|session| !session.queue.is_empty()) {
                steps.push(Step::Deliver(number));
            }
        }
        if self.bridge_online {
            let forwarding = (0..2).filter(|broker| !self.brokers[*broker].bridge_queue.is_empty());
            steps.extend(forwarding.map(Step::Forward));
        } else if self.bridge_may_connect && self.brokers.iter().all(|broker| broker.up) {
            steps.push(Step::ConnectBridge);
        }
        steps
    }

    /// Executes one of the possible steps, chosen at random. Returns false if there is none.
    fn step(&mut self) -> bool {
        let steps = self.possible_steps();
        if steps.is_empty() {
            return false;
        }
        let count = u64::try_from(steps.len()).expect("a few");
        let step = steps[usize::try_from(self.next_random() % count).expect("a few")];
        self.execute(step);
        true
    }

    fn execute(&mut self, step: Step) {
        self.now += Duration::from_millis(1);
        match step {
            Step::Connect(slot) => {
                let sessions = &mut self.brokers[self.slots[slot].broker].sessions;
                let session_present = sessions.contains_key(&slot);
                sessions.entry(slot).or_default();
                self.slots[slot].online = true;
                self.input(slot, Input::Connected { session_present });
            }
            Step::Send(slot) => {
                let output = self.slots[slot].outbox.pop_front().expect("the step is possible");
                self.send(slot, output);
            }
            Step::Deliver(slot) => {
                let session = self.brokers[self.slots[slot].broker].sessions.get_mut(&slot);
                let next = session.and_then(|session| session.queue.pop_front());
                let (topic, payload, retain) = next.expect("the step is possible");
                self.input(slot, Input::Message { topic, payload, retain });
            }
            Step::ConnectBridge => {
                self.bridge_online = true;
                for (broker, name) in [(BROKER1, CARD1_TOPIC), (BROKER2, ALL_TOPIC)] {
                    let broker = &mut self.brokers[broker];
                    let topic = Topic::parse(name).expect("a topic");
                    if let Some(payload) = broker.retained.get(&topic) {
                        broker.bridge_queue.push_back((topic, payload.clone(), true));
                    }
                }
            }
            Step::Forward(from) => {
                let next = self.brokers[from].bridge_queue.pop_front();
                let (topic, payload, _) = next.expect("the step is possible");
                self.publish(1 - from, &topic, &payload, true);
            }
        }
    }

    /// Lets a program's broker handle and acknowledge a SUBSCRIBE or a PUBLISH.
    fn send(&mut self, slot: usize, output: Output) {
        let number = self.slots[slot].broker;
        match output {
            Output::Subscribe(filters) => {
                let broker = &mut self.brokers[number];
                let session = broker.sessions.get_mut(&slot).expect("it is connected");
                session.filters = filters.into_iter().map(|(filter, _)| filter).collect();
                for (topic, payload) in &broker.retained {
                    if session.filters.iter().any(|filter| filter.matches(topic)) {
                        session.queue.push_back((topic.clone(), payload.clone(), true));
                    }
                }
                self.input(slot, Input::Subscribed);
            }
            Output::Publish(token, Message { topic, payload, retain, .. }) => {
                self.publish(number, &topic, &payload, retain);
                let bridged = [CARD1_TOPIC, ALL_TOPIC][number];
                if topic.as_str() == bridged {
                    self.brokers[number].bridge_queue.push_back((topic, payload, true));
                }
                self.input(slot, Input::Acknowledged(token));
            }
        }
    }

    fn publish(&mut self, broker: usize, topic: &Topic, payload: &Bytes, retain: bool) {
        if retain {
            self.log.push(format!("broker {}: {topic} {payload:?}", broker + 1));
            self.check_publication(broker, topic, payload);
            self.brokers[broker].retained.insert(topic.clone(), payload.clone());
        }
        for ModelSession { filters, queue } in self.brokers[broker].sessions.values_mut() {
            if filters.iter().any(|filter| filter.matches(topic)) {
                queue.push_back((topic.clone(), payload.clone(), false));
            }
        }
    }

    /// Checks that a retained state is replaced only by a state that the sensor was set to later.
    fn check_publication(&mut self, broker: usize, topic: &Topic, payload: &Bytes) {
        let new = states_in(payload);
        let old = self.retained_states(broker, topic.as_str());
        for number in 1..=6 {
            let sensor = SensorName::from(number);
            let before = old(number);
            let Some(state) = new.get(&sensor).copied() else {
                assert_eq!(before, None, "{} null replaces sensor {sensor}", self.log_text());
                continue;
            };
            let key = (broker, topic.clone(), sensor.clone());
            let index = self.retained_index.get(&key).copied();
            // Search the sensor's history forward from the entry that was retained before. A state
            // that is not found there is an old one or a default.
            let from = match index {
                Some(index) if before == Some(state) => index,
                Some(index) => index + 1,
                None => 0,
            };
            let found = self.history[&sensor][from..].iter().position(|set| *set == state);
            let found = found.unwrap_or_else(|| {
                panic!("{} sensor {sensor} becomes {state} without a click", self.log_text())
            });
            self.retained_index.insert(key, from + found);
        }
    }

    /// Gives a program an input, and queues its outputs for the broker.
    fn input(&mut self, slot: usize, input: Input) {
        let now = self.now;
        let client = &mut self.slots[slot];
        let program = client.program.as_mut().expect("it runs");
        let outputs = program.handle(now, input);
        let publishes = |output: &Output| matches!(output, Output::Publish(..));
        assert!(client.online || !outputs.iter().any(publishes), "it publishes offline");
        client.outbox.extend(outputs);
        self.check_sent_clicks(slot);
    }

    /// Checks that each click that a program now shows as sent is retained by its broker. From
    /// then on, that state is expected to survive.
    fn check_sent_clicks(&mut self, slot: usize) {
        let own_sensors = self.state(slot).own_sensors.clone();
        for sensor in own_sensors.iter().filter(|sensor| !sensor.unsent) {
            if let Some(state) = self.pending.remove(&sensor.name) {
                let name = if sensor.name.number() <= Some(3) { CARD1_TOPIC } else { ALL_TOPIC };
                let retained = self.retained_states(self.slots[slot].broker, name);
                let kept = retained(sensor.name.number().expect("a number"));
                assert_eq!(kept, Some(state), "{} sent, but not kept", self.log_text());
                self.expected.insert(sensor.name.clone(), state);
            }
        }
    }
}

/// The known states in a payload.
fn states_in(payload: &[u8]) -> BTreeMap<SensorName, bool> {
    let values: BTreeMap<String, Option<bool>> = serde_json::from_slice(payload).expect("ours");
    let name = |key: String| SensorName::from(key.trim_start_matches("sensor_"));
    values.into_iter().filter_map(|(key, state)| Some((name(key), state?))).collect()
}
