//! Lets a program keep the states of its sensors, and its unsent clicks, when the user edits it. The edited program is a
//! new process, but an edit is not a failure, and must not look like one.

use std::sync::Arc;

use serde_json::Value;

use super::clicks::{Click, Clicks};
use super::{Sensor, SensorTopic, payload};
use crate::mqtt::Topic;
use crate::program::{Event, ProgramState, SensorName, SensorState, Setup};

/// What the new process gets from the old one.
#[derive(Debug, Clone)]
pub struct Handover {
    pub(super) states: Vec<KeptState>,
    pub(super) clicks: Clicks,
    /// Whether the old process was connected, so that no retained message is newer than its states.
    pub is_current: bool,
    pub old_publishers: OldPublishers,
}

/// The programs whose own sensors an edit has changed, as they were before it. Brokers still keep
/// their messages, which may not fit the new sensors.
#[derive(Debug, Clone, Default)]
pub struct OldPublishers(Vec<OldSensors>);

/// The sensors of a program and their topics, as they were before an edit.
#[derive(Debug, Clone)]
pub struct OldSensors {
    sensors: Arc<[Sensor]>,
    topics: Arc<[SensorTopic]>,
}

impl OldSensors {
    pub fn of(setup: &Setup) -> Self {
        Self { sensors: Arc::clone(&setup.sensors), topics: Arc::clone(&setup.sensor_topics) }
    }

    /// The old and the new name of each sensor that the edit has renamed.
    pub fn renamed<'a>(&'a self, new: &'a Setup) -> Vec<(&'a SensorName, &'a SensorName)> {
        let names = self.sensors.iter().enumerate().filter_map(|(place, sensor)| {
            Some((&sensor.name, &new.sensors[self.new_place(place, new)?].name))
        });
        names.filter(|(before, after)| before != after).collect()
    }

    /// Where a sensor is after the edit. Its key and its topic identify it, as they do at a broker.
    fn new_place(&self, place: usize, new: &Setup) -> Option<usize> {
        let wanted = identity(&self.sensors, &self.topics, place)?;
        (0..new.sensors.len())
            .find(|place| identity(&new.sensors, &new.sensor_topics, *place) == Some(wanted))
    }
}

impl OldPublishers {
    /// Takes the old and the new setup of each edited program.
    pub fn among<'a>(edits: impl Iterator<Item = (&'a Setup, &'a Setup)>) -> Self {
        let own = |setup: &'a Setup| setup.sensors.iter().filter(|sensor| sensor.is_own());
        let changed = edits.filter(|(old, new)| own(old).ne(own(new)));
        Self(changed.map(|(old, _)| OldSensors::of(old)).collect())
    }

    /// Whether one of them could have published this payload. The topic is not compared, because a
    /// bridge may have changed it.
    pub(super) fn may_have_sent(&self, payload: &[u8]) -> bool {
        self.0.iter().any(|OldSensors { sensors, topics }| {
            let mut published = topics.iter().filter(|topic| topic.publish);
            let is_possible = |(place, value): &(Option<usize>, Value)| {
                place.is_none_or(|place| sensors[place].has(value))
            };
            published.any(|topic| {
                let found = payload::parse(payload, topic, sensors, true);
                found.is_ok_and(|found| found.iter().all(is_possible))
            })
        })
    }
}

#[derive(Debug, Clone)]
pub(super) struct KeptState {
    /// The sensor's place in the new process.
    pub place: usize,
    pub value: Value,
    pub shown: SensorState,
    /// Whether the old process had no sensor of this name.
    is_new: bool,
}

impl Handover {
    /// `last` is what the program showed with its `old` setup.
    pub fn new(old: &Setup, last: &ProgramState, is_current: bool, new: &Setup) -> Self {
        let old = OldSensors::of(old);
        let states = last.sensors().filter_map(|shown| {
            let place = old.new_place(shown.place, new)?;
            let value = value_of(&old.sensors[shown.place], shown)?;
            let sensor = &new.sensors[place];
            let fits = sensor.has(&value) || sensor.values == old.sensors[shown.place].values;
            fits.then(|| KeptState {
                place,
                value,
                shown: shown.clone(),
                is_new: sensor.name != shown.name,
            })
        });
        let states: Vec<_> = states.collect();
        let clicks = last.clicks.for_new_process(|click| {
            let place = old.new_place(click.place, new)?;
            let is_kept = states.iter().any(|state| state.place == place);
            let fits = [&click.before, &click.value].iter().all(|it| new.sensors[place].has(it));
            (is_kept && fits).then(|| Click { place, ..click.clone() })
        });
        Self { states, clicks, is_current, old_publishers: OldPublishers::default() }
    }

    /// Adds the own sensors that an edit had removed. The program has shown `earlier` when it last had
    /// the sensors of this setup.
    pub fn add_removed(&mut self, earlier: &ProgramState, setup: &Setup) {
        for state in Self::new(setup, earlier, false, setup).states {
            if setup.sensors[state.place].is_own()
                && self.states.iter().all(|kept| kept.place != state.place)
            {
                self.states.push(KeptState { is_new: true, ..state });
            }
        }
    }

    /// Tells the trace the states of the sensors whose names are new.
    pub fn events(&self, new: &Setup) -> Vec<Event> {
        let mut events = Vec::new();
        for KeptState { place, shown, is_new, .. } in &self.states {
            let sensor = new.sensors[*place].name.clone();
            if *is_new {
                let value = shown.text.as_deref().map(Into::into);
                events.push(Event::Sensor { sensor, state: shown.state, value });
            }
        }
        events
    }
}

fn identity<'a>(
    sensors: &'a [Sensor],
    topics: &'a [SensorTopic],
    place: usize,
) -> Option<(&'a str, &'a Topic, bool)> {
    let sensor = sensors.get(place)?;
    let first = topics.iter().find(|topic| topic.has(place))?;
    Some((&sensor.key, &first.topic, sensor.is_own()))
}

/// The value that a sensor shows. Unless a message has brought it, it is one of the sensor's own.
fn value_of(sensor: &Sensor, shown: &SensorState) -> Option<Value> {
    if let Some(message) = &shown.message {
        return Some(message.value.clone());
    }
    shown.state.and_then(|_| sensor.value_shown_as(shown.words()))
}
