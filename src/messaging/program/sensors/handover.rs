//! Lets a program keep the states of its sensors when the user edits it. The edited program is a
//! new process, but an edit is no failure, and must not look like one.

use serde_json::Value;

use super::payload::FAILED;
use super::values::NO_VALUE;
use super::{Sensor, Values};
use crate::mqtt::Topic;
use crate::program::sensor::plain_text;
use crate::program::{Event, ProgramState, SensorState, Setup};

/// What the new process gets from the old one.
#[derive(Debug, Clone)]
pub struct Handover {
    pub(super) states: Vec<KeptState>,
    /// Whether the old process was connected, so that no retained message is newer than its states.
    pub(super) is_current: bool,
}

#[derive(Debug, Clone)]
pub(super) struct KeptState {
    /// The sensor's place in the new process.
    pub place: usize,
    pub value: Value,
    pub shown: SensorState,
}

impl Handover {
    /// `last` is what the program showed with its `old` setup.
    pub fn new(old: &Setup, last: &ProgramState, is_current: bool, new: &Setup) -> Self {
        let states = last.sensors().filter_map(|shown| {
            let place = new_place(old, shown.place, new)?;
            let value = old.sensors[shown.place].value_of(shown.state?, shown.text.as_deref());
            let sensor = &new.sensors[place];
            let fits = sensor.has(&value) || sensor.values == old.sensors[shown.place].values;
            fits.then(|| KeptState { place, value, shown: shown.clone() })
        });
        Self { states: states.collect(), is_current }
    }

    /// Tells the trace the states of the sensors that have another name in the `new` setup.
    pub fn events(&self, new: &Setup) -> Vec<Event> {
        let mut events = Vec::new();
        for KeptState { place, shown, .. } in &self.states {
            let sensor = new.sensors[*place].name.clone();
            if sensor != shown.name {
                let value = shown.text.as_deref().map(Into::into);
                events.push(Event::Sensor { sensor, state: shown.state, value });
            }
        }
        events
    }
}

/// Where a sensor is after an edit. Its key and its topic identify it, as they do at a broker.
pub fn new_place(old: &Setup, place: usize, new: &Setup) -> Option<usize> {
    let wanted = identity(old, place)?;
    (0..new.sensors.len()).find(|place| identity(new, *place) == Some(wanted))
}

fn identity(setup: &Setup, place: usize) -> Option<(&str, &Topic, bool)> {
    let sensor = setup.sensors.get(place)?;
    let first = setup.sensor_topics.iter().find(|topic| topic.has(place))?;
    Some((&sensor.key, &first.topic, sensor.is_own()))
}

impl Sensor {
    /// The value that [`Sensor::show`] has turned into this state and text.
    #[doc(hidden)]
    pub fn value_of(&self, is_ok: bool, text: Option<&str>) -> Value {
        let Some(text) = text else { return is_ok.into() };
        if text == NO_VALUE && !self.is_own() {
            return FAILED.into();
        }
        let text = text.strip_suffix(self.unit.as_str()).unwrap_or(text).trim_end();
        if let Values::List(all) = &self.values
            && let Some(listed) = all.iter().find(|value| plain_text(value) == text)
        {
            return listed.clone();
        }
        text.parse().map_or_else(|_| text.into(), Value::Number)
    }
}
