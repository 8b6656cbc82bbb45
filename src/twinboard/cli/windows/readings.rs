//! Tracks for which sensors the input of `twinboard --program` has a current value. Any other
//! sensor has only a stored, default or simulated state, which must not look like a reading.

use std::collections::BTreeSet;

use twinboard_messaging::program::sensors::heartbeat::UnreadSensors;
use twinboard_messaging::program::sensors::lines::Request;
use twinboard_messaging::program::{SensorName, Setup};

#[derive(Debug, Default)]
pub(super) struct Readings {
    /// The sensors that get their states from the input.
    inputs: BTreeSet<SensorName>,
    /// The sensors that a script for the pins must print; none without such a script.
    pins: BTreeSet<SensorName>,
    /// The inputs for which neither a value nor null has come.
    missing: BTreeSet<SensorName>,
    /// The inputs whose last value is null.
    unwired: BTreeSet<SensorName>,
    /// The sensors that change by themselves, which also overwrites a reading.
    simulated: BTreeSet<SensorName>,
}

impl Readings {
    pub(super) fn new(setup: &Setup, has_window: bool, has_pin_script: bool) -> Self {
        let mut readings = Self::default();
        for (place, sensor) in setup.sensors.iter().enumerate() {
            let is_pin = has_pin_script && sensor.fits_pin();
            let has_other_source = has_window
                || sensor.every.is_some()
                || setup.command_topics.iter().any(|topic| topic.has(place));
            if sensor.is_own() && sensor.every.is_some() {
                readings.simulated.insert(sensor.name.clone());
            }
            if is_pin {
                readings.pins.insert(sensor.name.clone());
            }
            if is_pin || sensor.is_own() && !has_other_source {
                readings.inputs.insert(sensor.name.clone());
            }
        }
        readings.forget();
        readings
    }

    pub(super) fn note_line(&mut self, line: &Request) {
        for sensor in &line.read {
            self.inputs.insert(sensor.clone());
            self.missing.remove(sensor);
            self.unwired.remove(sensor);
        }
        for sensor in line.unread.iter().filter(|sensor| self.inputs.contains(sensor)) {
            self.missing.remove(sensor);
            self.unwired.insert(sensor.clone());
        }
    }

    /// After a refused line or the end of the input, any sensor may have changed unseen.
    pub(super) fn forget(&mut self) {
        self.missing = &self.inputs - &self.unwired;
    }

    pub(super) fn is_missing(&self, sensor: &SensorName) -> bool {
        self.missing.contains(sensor)
    }

    pub(super) fn unread(&self) -> UnreadSensors {
        UnreadSensors {
            names: self
                .missing
                .iter()
                .chain(&self.unwired)
                .chain(&self.simulated)
                .cloned()
                .collect(),
            awaits_script: !self.missing.is_disjoint(&self.pins),
        }
    }
}

#[cfg(test)]
mod tests {
    use twinboard_messaging::program::sensor::list;
    use twinboard_messaging::program::sensors::SENSORS;

    use super::*;

    #[test]
    fn a_sensor_is_unread_unless_a_person_or_a_command_sets_it() {
        let keys = "
            sensors = [{ name = 'door' }, { name = 'air', range = [0, 9] }, { name = 'lamp' }, { name = 'blinker', every = 1 }]
            topics = [{ topic = 't', publish = true }, { topic = 'set', set = true, sensors = ['lamp'] }]";
        let setup = Setup::parse(&SENSORS, "hut", keys).expect("a program");
        for (has_window, has_pin_script, expected) in [
            (false, false, "air, blinker, door"),
            (false, true, "air, blinker, door, lamp"),
            (true, false, "blinker"),
        ] {
            let unread = Readings::new(&setup, has_window, has_pin_script).unread();
            assert_eq!(list(&unread.names), expected);
        }
    }
}
