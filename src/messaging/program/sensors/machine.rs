//! The state machine of a board with sensors. It has no disk, so after a start it restores its
//! values from the retained and queued messages that arrive before its [`Fence`]. It publishes its
//! state again on each connection, so the client's queue is never the only copy.
//!
//! ```text
//! Connected -> SUBSCRIBE -> SUBACK -> fence … fence back: merge what each topic said last, publish
//!     |                                          |
//!     +-- publish at once, if all                +-- from here on: publish after each change, and after
//!         sensors of the topic are known             each message on an `always` topic
//! ```
//! A publication must not replace a value that a broker kept with a null or a default. So before the fence of the
//! current connection is back, a topic is published only if all its sensors are known. Until then, clicks wait and are
//! shown as not acknowledged.
//!
//! - A known own sensor is never changed by a message. An unknown one takes what the first topic says that knows it, or
//!   else its start value, but only when all other boards that may know it have been heard.
//!   If another board's retained copy has the same value, that copy counts as its source. A topic that the board
//!   publishes without the retain flag comes last, because its retained message is an old one.
//! - A sensor of another board follows its first topic. The others only fill it while it is unknown.
//!
//! Start reading at `handle`, near the end: it applies one input, and then publishes the topics
//! that are marked `must_publish`. A topic with the setting `always` causes publications even if
//! its message changes nothing.

mod publishing;

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use serde_json::Value;

use super::clicks::Click;
use super::handover::{Handover, KeptState, OldPublishers};
use super::heartbeat::{Heartbeats, UnreadSensors};
use super::payload::{self, Unread};
use super::queued::QueuedValues;
use super::read::ReadRules;
use super::remote::Remote;
use super::send_window::SendWindow;
use super::values::next_value;
use super::{SensorSettings, SensorTopic};
use crate::defect::{self, Defect};
use crate::mqtt::{Filter, Message, QoS, Topic};
use crate::program::fence::Fence;
use crate::program::sensor::{self, Kept, Liveness, Origin, SensorName, SensorState, StateMessage};
use crate::program::state::{Level, Line};
use crate::program::{ConnectionState, Input, Output, Program, ProgramState, Token};
use crate::text::{joined, visible};

/// A board with sensors.
#[derive(Debug, Clone)]
pub struct Sensors {
    settings: Arc<SensorSettings>,
    /// The topics on which others can set the sensors, and the board's online message.
    remote: Arc<Remote>,
    read_rules: ReadRules,
    /// After a [`Handover`], until the first fence: its states are newer than any retained message.
    has_current_states: bool,
    /// In the same time, it skips their kept messages without a report if it cannot read them.
    old_publishers: OldPublishers,
    state: ProgramState,
    /// The value of each sensor, by its place.
    values: Vec<Option<Value>>,
    topics: Vec<TopicState>,
    fence: Fence,
    heartbeats: Heartbeats,
    backlog: Backlog,
    queued: QueuedValues,
    /// Where the broker reports whether its bridge is connected.
    bridge_topic: Option<Topic>,
    /// Whether the bridge is connected; `None` until the broker has reported that.
    bridge: Option<bool>,
    /// Only a real machine fills it.
    send_window: SendWindow,
    is_on_real_machine: bool,
    /// How many publications were made, without fences.
    published: u64,
    /// When each sensor gets its next value by itself.
    due: Vec<Option<Duration>>,
    random: u64,
}

/// Whether messages that were queued in the session are still coming. A broker sends the first of
/// them before SUBACK, and all before the retained messages and the fence.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Backlog {
    Possible,
    Arriving,
    Over,
}

/// What is known of one topic.
#[derive(Debug, Clone, Default)]
struct TopicState {
    /// The first message with the last value of each sensor. Null never overwrites a value.
    known: BTreeMap<usize, StateMessage>,
    was_heard: bool,
    /// Whether it must be published as soon as possible.
    must_publish: bool,
    /// What this board published here and has not received yet. Anything else is from another client.
    echoes: VecDeque<Bytes>,
    /// The last payload that it published: the broker should retain it.
    last_payload: Option<Bytes>,
}

/// A value for a sensor, and where it comes from.
struct SourcedValue {
    value: Value,
    origin: Origin,
    message: Option<StateMessage>,
}

impl SourcedValue {
    /// What a topic said last about the sensor at `place`.
    fn on(state: &TopicState, place: usize, origin: Origin) -> Option<Self> {
        let message = state.known.get(&place)?.clone();
        Some(Self { value: message.value.clone(), origin, message: Some(message) })
    }
}

impl Sensors {
    /// A board that knows nothing yet. `seed` must differ from process to process, so that fences that an earlier process
    /// left in the session are recognized.
    pub fn new(settings: SensorSettings, seed: u64, bridge_topic: Option<Topic>) -> Self {
        let mut state = ProgramState::default();
        for (place, sensor) in settings.sensors.iter().enumerate() {
            let unknown = SensorState {
                topic: settings
                    .topics
                    .iter()
                    .find(|topic| topic.has(place))
                    .map(|topic| topic.topic.clone()),
                ..sensor.unknown(place)
            };
            let list =
                if sensor.is_own() { &mut state.own_sensors } else { &mut state.remote_sensors };
            list.push(unknown);
        }
        Self {
            state,
            values: vec![None; settings.sensors.len()],
            topics: vec![TopicState::default(); settings.topics.len()],
            fence: Fence::new(settings.client_id.as_str(), seed),
            bridge_topic: if settings.hears_bridge { bridge_topic } else { None },
            heartbeats: Heartbeats::default(),
            backlog: Backlog::Over,
            queued: QueuedValues::default(),
            bridge: None,
            send_window: SendWindow::default(),
            is_on_real_machine: false,
            published: 0,
            due: vec![None; settings.sensors.len()],
            random: seed,
            settings: Arc::new(settings),
            remote: Arc::default(),
            read_rules: ReadRules::default(),
            has_current_states: false,
            old_publishers: OldPublishers::default(),
        }
    }

    /// The same board with topics that set its sensors, and with the messages that say who is online.
    pub(super) fn described(
        self,
        remote: Arc<Remote>,
        heartbeats: Heartbeats,
        read_rules: ReadRules,
    ) -> Self {
        Self { remote, read_rules, heartbeats, ..self }
    }

    fn has_own(&self) -> bool {
        !self.state.own_sensors.is_empty()
    }

    fn shown(&mut self, place: usize) -> Option<&mut SensorState> {
        let ProgramState { own_sensors, remote_sensors, .. } = &mut self.state;
        own_sensors.iter_mut().chain(remote_sensors).find(|sensor| sensor.place == place)
    }

    /// Sets the value of a sensor.
    fn set(&mut self, place: usize, value: Value, origin: Origin, now: Duration) {
        let settings = Arc::clone(&self.settings);
        if let Some(shown) = self.shown(place) {
            settings.sensors[place].show(shown, &value, origin, now);
        }
        self.heartbeats.note_change(place, &value);
        self.values[place] = Some(value);
        self.publish_soon(|topic| topic.has(place));
    }

    /// Marks the topics that must be published.
    fn publish_soon(&mut self, fits: impl Fn(&SensorTopic) -> bool) {
        for (topic, state) in self.settings.topics.iter().zip(&mut self.topics) {
            state.must_publish |= topic.publish && fits(topic);
        }
    }

    /// Updates the sensors from the last values on their topics, by the rules in this file's head.
    fn merge(&mut self, now: Duration, origin: Origin) {
        for place in 0..self.values.len() {
            let found = if self.settings.sensors[place].is_own() {
                self.restore_own(place)
            } else {
                self.follow_remote(place, origin)
            };
            let Some(SourcedValue { value, origin, message }) = found else { continue };
            if self.values[place].as_ref() != Some(&value) {
                self.set(place, value, origin, now);
                if let Some(shown) = self.shown(place) {
                    shown.message = message;
                }
                self.state.updated = Some(now);
            }
        }
        self.state.restored |= self.state.own_sensors.iter().all(|sensor| sensor.state.is_some());
    }

    /// The value with which an own sensor starts. Once the sensor is known, no message changes it.
    fn restore_own(&self, place: usize) -> Option<SourcedValue> {
        if self.values[place].is_some() {
            return None;
        }
        let mut topics: Vec<_> = self.topics_of(place).collect();
        topics.sort_by_key(|(topic, _)| topic.publish && !topic.retain);
        // A broker may have kept a value from before the user changed the values of the sensor.
        let mut kept = topics.into_iter().filter_map(|(topic, state)| {
            let message = state.known.get(&place)?;
            self.settings.sensors[place].has(&message.value).then_some((topic, message))
        });
        if let Some((_, first)) = kept.next() {
            let message = match kept.next() {
                Some((_, other)) if other.value != first.value => {
                    StateMessage { differs_from: Some(other.topic.clone()), ..first.clone() }
                }
                Some((topic, copy)) if topic.from.is_some() && copy.is_retained => {
                    StateMessage { kept: Some(Kept::Retained), ..copy.clone() }
                }
                _ => first.clone(),
            };
            let value = message.value.clone();
            return Some(SourcedValue { value, origin: Origin::Restored, message: Some(message) });
        }
        // A board that has not been heard yet may still know the value.
        let all_heard =
            self.topics_of(place).all(|(topic, state)| topic.from.is_none() || state.was_heard);
        let value = self.settings.sensors[place].start.clone();
        all_heard.then_some(SourcedValue { value, origin: Origin::Assumed, message: None })
    }

    /// The value of another board's sensor. Its first topic decides; the others only fill it while it is unknown.
    fn follow_remote(&self, place: usize, origin: Origin) -> Option<SourcedValue> {
        let topics = if self.values[place].is_some() { 1 } else { usize::MAX };
        self.topics_of(place)
            .take(topics)
            .find_map(|(_, state)| SourcedValue::on(state, place, origin))
    }

    /// Lets the sensors of other boards show what the queue has brought at a start. Only a board
    /// that has retained its own copy of such a sensor knows which of the queued values are changes.
    /// If there is none, that copy counts as the source.
    fn show_queued_changes(&mut self, queued: &QueuedValues) {
        for index in 0..self.state.remote_sensors.len() {
            let place = self.state.remote_sensors[index].place;
            let mut copies = self.topics_of(place).filter(|(topic, _)| topic.publish);
            let Some(before) = copies.find_map(|(_, state)| state.known.get(&place)) else {
                continue;
            };
            let changes = queued.changes(place, &before.value, |value| {
                let mut shown = SensorState::default();
                self.settings.sensors[place].show(
                    &mut shown,
                    value,
                    Origin::Restored,
                    Duration::ZERO,
                );
                shown.words().to_owned()
            });
            let copy = before.clone();
            drop(copies);
            let Some(message) = &mut self.state.remote_sensors[index].message else { continue };
            if changes.is_empty() && message.kept == Some(Kept::Session) && copy.is_retained {
                *message = StateMessage { kept: Some(Kept::Retained), ..copy };
            } else {
                message.queued = changes;
            }
        }
    }

    /// The topics that carry a sensor, in the order of the scenario.
    fn topics_of(&self, place: usize) -> impl Iterator<Item = (&SensorTopic, &TopicState)> {
        self.settings.topics.iter().zip(&self.topics).filter(move |(topic, _)| topic.has(place))
    }

    /// Where the broker had kept the message that comes now; `None` for a live message.
    fn where_kept(&mut self, retain: bool) -> Option<Kept> {
        if retain || self.fence.is_back || self.backlog == Backlog::Over {
            self.backlog = Backlog::Over;
            return retain.then_some(Kept::Retained);
        }
        self.backlog = Backlog::Arriving;
        Some(Kept::Session)
    }

    /// Handles a message by its topic: a heartbeat, the fence, the bridge's state, a command, or
    /// sensor values.
    fn receive(&mut self, now: Duration, topic: &Topic, payload: &Bytes, retain: bool) {
        if self.heartbeats.receive(now, topic, payload, retain, &self.values) {
            return;
        }
        let kept = self.where_kept(retain);
        if *topic == self.fence.topic {
            if self.fence.receive(payload) {
                self.has_current_states = false;
                self.old_publishers = OldPublishers::default();
                let was_known = self.state.remote_sensors.iter().any(|it| it.origin.is_some());
                let queued = std::mem::take(&mut self.queued);
                self.merge(now, Origin::Restored);
                if !was_known {
                    self.show_queued_changes(&queued);
                }
                self.show_bridge(now);
            }
            return;
        }
        if self.bridge_topic.as_ref() == Some(topic) {
            return self.receive_bridge_state(now, topic, payload);
        }
        match self.remote.command(topic, payload, &self.settings.sensors) {
            Some(Ok(values)) => {
                for (name, value) in &values {
                    self.change(now, name, Some(value));
                }
            }
            Some(Err(reason)) => self.state.ignore(now, topic.as_str(), reason),
            None => self.receive_values(now, topic, payload, kept),
        }
    }

    /// Handles a message with values of sensors, or records why it is ignored.
    fn receive_values(
        &mut self,
        now: Duration,
        topic: &Topic,
        payload: &Bytes,
        kept: Option<Kept>,
    ) {
        let settings = Arc::clone(&self.settings);
        // Several sensors may each read their own part of the message.
        let mut was_used = false;
        let mut unread = Vec::new();
        for (at, rules) in settings.topics.iter().enumerate() {
            if rules.topic != *topic || !self.read_rules.includes(rules) {
                continue;
            }
            self.republish_if_foreign(at, payload);
            // It only deletes the retained message. [MQTT-3.3.1-10]
            if payload.is_empty() {
                was_used = true;
                continue;
            }
            let parse = if self.read_rules.null_means_unknown {
                payload::parse
            } else {
                payload::parse_with_failures
            };
            match parse(payload, rules, &settings.sensors, settings.is_strict) {
                Ok(found) => self.record_values(now, at, &found, kept),
                // A device may send only the values that have changed.
                Err(why)
                    if why.lacks_keys
                        && self.topics[at].was_heard
                        && !self.read_rules.always_reports_missing_keys => {}
                Err(_) if kept.is_some() && self.old_publishers.may_have_sent(payload) => {}
                Err(why) => {
                    unread.push(why);
                    continue;
                }
            }
            was_used = true;
        }
        // Missing keys are not worth a report if another sensor has used the message.
        let reason = match unread.into_iter().find(|why| !(why.lacks_keys && was_used)) {
            Some(Unread { reason, .. }) if self.read_rules.blames_publisher => reason,
            Some(why) => why.to_string(),
            None if was_used => return,
            None => "the program has no subscription for this topic".to_owned(),
        };
        self.state.ignore(now, topic.as_str(), reason);
    }

    /// Takes the values of a message on the topic with the index `at`.
    fn record_values(
        &mut self,
        now: Duration,
        at: usize,
        found: &payload::Found,
        kept: Option<Kept>,
    ) {
        let known = &mut self.topics[at].known;
        let is_retained = kept == Some(Kept::Retained);
        for (place, value) in found {
            let Some(place) = place else { continue };
            if is_retained && self.has_current_states && self.values[*place].is_some() {
                continue;
            }
            if kept == Some(Kept::Session) && !self.settings.topics[at].publish {
                self.queued.add(*place, value);
            }
            match known.get_mut(place) {
                Some(message) if message.value == *value => message.is_retained |= is_retained,
                _ => {
                    let message = StateMessage {
                        topic: self.settings.topics[at].topic.clone(),
                        kept,
                        is_retained,
                        liveness: Liveness::NotWatched,
                        value: value.clone(),
                        differs_from: None,
                        queued: Arc::default(),
                    };
                    known.insert(*place, message);
                }
            }
        }
        self.topics[at].was_heard = true;
        if self.fence.is_back {
            self.merge(now, Origin::Live);
            // A message that confirms the shown values counts as an update, too.
            let agrees = |(place, value): &(Option<usize>, Value)| {
                place.is_some_and(|place| self.values[place].as_ref() == Some(value))
            };
            if !found.is_empty() && found.iter().all(agrees) {
                self.state.updated = Some(now);
            }
            let SensorTopic { topic, publish, .. } = &self.settings.topics[at];
            let is_remote = |(place, _): &(Option<usize>, Value)| {
                place.is_some_and(|place| !self.settings.sensors[place].is_own())
            };
            if !publish && kept.is_none() && found.iter().any(is_remote) {
                self.state.last_received = Some((now, topic.clone()));
            }
            if self.settings.topics[at].always {
                self.publish_soon(|_| true);
            }
        }
    }

    /// A message from another client on our topic replaced our retained message, and the next process would restore from
    /// it. So we publish again.
    fn republish_if_foreign(&mut self, at: usize, payload: &Bytes) {
        if !self.settings.topics[at].publish {
            return;
        }
        let is_back = self.fence.is_back;
        let topic = &mut self.topics[at];
        // Each of our messages comes back once. An older one that comes again is from somebody else.
        let echo = topic.echoes.iter().position(|sent| sent == payload);
        let is_last = topic.last_payload.as_ref() == Some(payload);
        topic.must_publish |= echo.is_none() && !is_last && is_back;
        if let Some(echo) = echo {
            topic.echoes.drain(..=echo);
        }
    }

    fn receive_bridge_state(&mut self, now: Duration, topic: &Topic, payload: &Bytes) {
        self.bridge = match &payload[..] {
            b"1" => Some(true),
            b"0" => Some(false),
            _ if self.has_own() => Some(false),
            _ => return self.state.ignore(now, topic.as_str(), "it is neither 1 nor 0".to_owned()),
        };
        if self.bridge == Some(false) {
            self.heartbeats.note_lost_bridge();
        }
        if self.has_own() || self.fence.is_back {
            self.show_bridge(now);
        }
    }

    fn show_bridge(&mut self, now: Duration) {
        if self.state.bridge.map(|(up, _)| up) != self.bridge {
            self.state.bridge = self.bridge.map(|up| (up, now));
        }
    }

    /// Changes an own sensor: to a value, or to its next one.
    fn change(&mut self, now: Duration, name: &SensorName, value: Option<&Value>) {
        let mut sensors = self.settings.sensors.iter();
        let found = sensors.position(|sensor| sensor.name == *name && sensor.is_own());
        let Some(place) = found else { return };
        let sensor = &self.settings.sensors[place];
        let value = match value {
            Some(wanted) => sensor.value_for(wanted),
            None => Some(next_value(sensor, self.values[place].as_ref(), &mut self.random)),
        };
        let Some(value) = value else { return };
        let before = self.values[place].as_ref().unwrap_or(&value).clone();
        self.state.clicks.add(now, Click { place, value: value.clone(), before });
        self.set(place, value, Origin::Clicked, now);
        self.state.updated = Some(now);
        let all_known = self.state.own_sensors.iter().all(|sensor| sensor.state.is_some());
        self.state.restored |= all_known && self.fence.is_back;
    }

    /// Gives the sensors their next values that are due.
    fn measure(&mut self, now: Duration) {
        for place in 0..self.due.len() {
            if self.due[place].is_none_or(|due| due > now) {
                continue;
            }
            self.due[place] = None;
            let sensor = &self.settings.sensors[place];
            let value = next_value(sensor, self.values[place].as_ref(), &mut self.random);
            if self.values[place].as_ref() != Some(&value) {
                self.set(place, value, Origin::Measured, now);
                self.state.updated = Some(now);
            }
        }
    }

    /// States that are published on request change no sensor, so a line tells of them.
    fn show_republication(&mut self, now: Duration, publications: &[Output]) {
        let topics = publications.iter().filter_map(|output| match output {
            Output::Publish(_, message) if message.topic != self.fence.topic => {
                Some(visible(&message.topic))
            }
            _ => None,
        });
        let topics: Vec<_> = topics.collect();
        if !topics.is_empty() {
            let text = format!("Published {} again.", joined(topics, "and"));
            self.state.shown.lines = vec![Line { at: Some(now), text, level: Level::Normal }];
        }
    }

    /// Begins a connection: marks all topics for publication, and returns the SUBSCRIBE.
    fn connected(&mut self, now: Duration, session_present: bool) -> Output {
        self.fence.reset();
        self.state.connection = ConnectionState::Online { since: now, session_present };
        self.backlog = if session_present { Backlog::Possible } else { Backlog::Over };
        self.publish_soon(|_| true);
        if self.settings.forgets || defect::is_planted(Defect::PublishesDefaults) {
            for (place, sensor) in Arc::clone(&self.settings).sensors.iter().enumerate() {
                if sensor.is_own() && self.values[place].is_none() {
                    self.set(place, sensor.start.clone(), Origin::Assumed, now);
                }
            }
        }
        // SUBSCRIBE is needed even if the session still has the subscriptions, because only a SUBSCRIBE makes the broker send
        // the retained messages [MQTT-3.8.4-3].
        let of_sensors = self
            .settings
            .subscriptions(self.read_rules)
            .into_iter()
            .chain(self.remote.subscriptions());
        let others = self.bridge_topic.iter().chain([&self.fence.topic]);
        let others = others.map(|topic| (Filter::from(topic), QoS::ExactlyOnce));
        Output::Subscribe(of_sensors.chain(self.heartbeats.subscriptions()).chain(others).collect())
    }

    /// Updates the note, which sources are alive, which changes are not sent, and when
    /// sensors change by themselves.
    fn update_state(&mut self, now: Duration) {
        for sensor in &mut self.state.remote_sensors {
            if let Some(message) = &mut sensor.message {
                message.liveness = self.heartbeats.liveness(&sensor.name, sensor.place);
            }
        }
        for sensor in &mut self.state.own_sensors {
            sensor.unsent = self.state.clicks.iter().any(|click| click.place == sensor.place);
        }
        for (place, sensor) in self.settings.sensors.iter().enumerate() {
            if let Some(every) = sensor.every
                && sensor.is_own()
                && self.values[place].is_some()
            {
                self.due[place].get_or_insert(now + every);
            }
        }
        self.state.awaits_fence = !self.fence.is_back;
        self.state.note = match (self.state.connection.is_online(), self.fence.is_back) {
            (true, true) => self.waiting_note(),
            (true, false) if self.has_own() => "Waiting for the retained messages.".to_owned(),
            _ => String::new(),
        };
    }

    /// What the program still waits for after the fence; may be empty.
    fn waiting_note(&self) -> String {
        let mut topics = self.settings.topics.iter().zip(&self.topics);
        if !self.has_own() {
            let silent = topics.find(|(_, state)| !state.was_heard);
            return silent
                .map_or_else(String::new, |(topic, _)| format!("Waiting for {}.", source(topic)));
        }
        let unknown = |list: &[SensorState]| -> Vec<SensorState> {
            list.iter().filter(|sensor| sensor.state.is_none()).cloned().collect()
        };
        let own = unknown(&self.state.own_sensors);
        let remote = unknown(&self.state.remote_sensors);
        if let Some(first) = own.first() {
            let waits = |(topic, state): &(&SensorTopic, &TopicState)| {
                topic.has(first.place) && topic.from.is_some() && !state.was_heard
            };
            let topic = topics.find(waits).map_or_else(String::new, |(topic, _)| source(topic));
            let unknown = list(own.iter());
            return format!(
                "Nothing to restore for {unknown}: waiting for a message on {topic}, or for a click."
            );
        }
        if let Some(first) = remote.first()
            && let Some((topic, _)) = topics.find(|(topic, _)| topic.has(first.place))
        {
            return format!("Waiting for {}: {} unknown.", source(topic), list(remote.iter()));
        }
        String::new()
    }
}

impl Program for Sensors {
    fn handle(&mut self, now: Duration, input: Input) -> Vec<Output> {
        let mut repetitions = Vec::new();
        let mut output = None;
        let mut online = None;
        let is_asked_to_publish = matches!(input, Input::PublishNumbers(_));
        match input {
            Input::Connected { session_present } => {
                repetitions = self.state.clicks.repetitions();
                output = Some(self.connected(now, session_present));
                if let Some(message) = self.remote.online.clone() {
                    self.published += 1;
                    online = Some(Output::Publish(Token(self.published), message));
                }
            }
            Input::Disconnected { reason } => {
                self.state.connection.set_offline(now, reason);
                self.send_window = SendWindow::default();
                self.heartbeats.note_lost_connection();
                self.has_current_states = false;
                self.fence.reset();
            }
            Input::Subscribed => {
                if self.backlog == Backlog::Possible {
                    self.backlog = Backlog::Over;
                }
                let topic = self.fence.topic.clone();
                let fence = Message::new(topic, self.fence.text(), QoS::ExactlyOnce, false);
                output = Some(Output::Publish(self.fence.token(), fence));
            }
            Input::Message { topic, payload, retain } => {
                self.receive(now, &topic, &payload, retain);
            }
            Input::Acknowledged(token) if Fence::is_token(token) => {}
            Input::Acknowledged(token) => {
                self.send_window.acknowledge(token);
                self.state.clicks.acknowledge(token);
            }
            Input::Toggle(name) => self.change(now, &name, None),
            Input::Set(name, value) => self.change(now, &name, Some(&value)),
            Input::Time => {
                self.measure(now);
                let waiting_since = self.send_window.waiting_since();
                // Before the fence is back, its states may not be published yet.
                if let Some(heartbeat) = self.heartbeats.tick(now, &self.values, waiting_since)
                    && self.fence.is_back
                {
                    self.published += 1;
                    output = Some(Output::Publish(Token(self.published), heartbeat));
                }
            }
            Input::PublishNumbers(_) => self.publish_soon(|_| true),
            Input::KeepCounting => {}
        }
        let publications = self.publications(now);
        if is_asked_to_publish {
            self.show_republication(now, &publications);
        }
        let outputs =
            repetitions.into_iter().chain(publications).chain(output).chain(online).collect();
        self.update_state(now);
        outputs
    }

    fn take_over(&mut self, handover: Handover) {
        self.has_current_states = handover.is_current;
        self.old_publishers = handover.old_publishers;
        self.state.clicks = handover.clicks;
        for KeptState { place, value, shown: old, .. } in handover.states {
            let Some((origin, at)) = old.origin else { continue };
            self.set(place, value, origin, at);
            self.state.updated = self.state.updated.max(Some(at));
            for (topic, state) in self.settings.topics.iter().zip(&mut self.topics) {
                let has_brought_it = old.message.as_ref().is_some_and(|it| it.topic == topic.topic);
                state.was_heard |= has_brought_it && old.of.is_some();
            }
            if let Some(shown) = self.shown(place) {
                shown.message = old.message;
                shown.unsent = old.unsent;
            }
        }
    }

    fn set_unread(&mut self, unread: &UnreadSensors) {
        self.is_on_real_machine = true;
        self.heartbeats.unread.clone_from(unread);
    }

    fn deadline(&self) -> Option<Duration> {
        self.due.iter().flatten().copied().chain(self.heartbeats.deadline()).min()
    }

    fn refuses(&self, name: &SensorName, value: &Value) -> Option<String> {
        let sensor =
            self.settings.sensors.iter().find(|sensor| sensor.name == *name && sensor.is_own())?;
        sensor.refuses(value)
    }

    fn state(&self) -> &ProgramState {
        &self.state
    }
}

/// "sensors/all from board 2".
fn source(topic: &SensorTopic) -> String {
    match &topic.from {
        Some(from) => format!("{} from {from}", topic.topic),
        None => topic.topic.to_string(),
    }
}

fn list<'a>(sensors: impl Iterator<Item = &'a SensorState>) -> String {
    sensor::list(sensors.map(|sensor| &sensor.name))
}
