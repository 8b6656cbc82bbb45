//! Reads the messages of a tile for another board's sensor as its program would, so that the lab
//! can compare the tile with what was published.

use std::time::Duration;

use super::{Sensor, SensorTopic, payload};
use crate::mqtt::Topic;
use crate::program::{Origin, SensorState};

#[derive(Debug, Clone, PartialEq)]
pub struct TileReader {
    pub sensor: Sensor,
    /// The topic that the tile follows, with only its own key.
    topic: SensorTopic,
    /// Whether the tile stands for a value in messages, even if a program has a sensor of the same name.
    pub is_of_device: bool,
}

impl TileReader {
    /// One for each sensor of another board. `own_topics` are those of `topics` that belong to a single sensor.
    pub(super) fn all(
        sensors: &[Sensor],
        topics: &[SensorTopic],
        own_topics: &[SensorTopic],
    ) -> Vec<Self> {
        let tiles = sensors.iter().enumerate().filter(|(_, sensor)| !sensor.is_own());
        let readers = tiles.filter_map(|(place, sensor)| {
            let topic =
                topics.iter().find(|topic| topic.has(place)).filter(|topic| !topic.publish)?;
            Some(Self {
                sensor: sensor.clone(),
                topic: SensorTopic { keys: vec![(sensor.key.clone(), Some(0))], ..topic.clone() },
                is_of_device: sensor.values.is_any() || own_topics.contains(topic),
            })
        });
        readers.collect()
    }

    pub fn topic(&self) -> &Topic {
        &self.topic.topic
    }

    /// The state that a message gives the tile; none if it leaves the tile as it is.
    pub fn read(&self, payload: &[u8], at: Duration) -> Option<SensorState> {
        let sensors = std::slice::from_ref(&self.sensor);
        let (_, value) =
            payload::parse_with_failures(payload, &self.topic, sensors, false).ok()?.pop()?;
        let mut state = self.sensor.unknown(0);
        self.sensor.show(&mut state, &value, Origin::Measured, at);
        Some(state)
    }
}
