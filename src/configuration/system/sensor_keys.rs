//! Finds the sensors that have left their states behind by getting another name. A program restores
//! a state from a topic, and from a key in its payload. Usually one of them has the sensor's name.

use std::collections::BTreeMap;
use std::fmt;

use serde::{Deserialize, Serialize};
use twinboard_messaging::text::visible;

use super::System;

/// The own sensors of each built-in program, by the program's name.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SensorKeys(BTreeMap<String, Vec<Sensor>>);

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
struct Sensor {
    name: String,
    /// Each topic with its state, and the key there. A plain payload has none.
    sources: Vec<(String, Option<String>)>,
}

/// It is displayed as a sentence for the user.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RenamedSensor {
    old: String,
    new: String,
}

impl SensorKeys {
    pub fn of(system: &System) -> Self {
        let mut all = BTreeMap::<_, Vec<_>>::new();
        for (_, name, program) in system.programs() {
            let sensors = program.setup.sensors.iter().enumerate();
            for (place, sensor) in sensors.filter(|(_, sensor)| sensor.of.is_none()) {
                let sources = program.setup.sensor_topics.iter().filter_map(|topic| {
                    let (key, _) = topic.keys.iter().find(|(_, of)| *of == Some(place))?;
                    let key = if topic.is_plain { None } else { Some(key.clone()) };
                    Some((topic.topic.to_string(), key))
                });
                let sensor = Sensor { name: sensor.name.to_string(), sources: sources.collect() };
                all.entry(name.to_string()).or_default().push(sensor);
            }
        }
        Self(all)
    }

    /// Pairs each sensor that a program no longer has with one that it has got instead.
    pub fn renamed_since(&self, earlier: &Self) -> Vec<RenamedSensor> {
        let mut renamed = Vec::new();
        for (program, now) in &self.0 {
            let Some(before) = earlier.0.get(program) else { continue };
            for (old, new) in only_in(before, now).zip(only_in(now, before)) {
                if !old.sources.iter().any(|source| new.sources.contains(source)) {
                    renamed.push(RenamedSensor { old: old.name.clone(), new: new.name.clone() });
                }
            }
        }
        renamed
    }
}

fn only_in<'a>(these: &'a [Sensor], others: &[Sensor]) -> impl Iterator<Item = &'a Sensor> {
    these.iter().filter(|sensor| others.iter().all(|other| other.name != sensor.name))
}

impl fmt::Display for RenamedSensor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "The sensor \"{}\" does not get the state of \"{}\", because a state is stored under its sensor's name.",
            visible(&self.new),
            visible(&self.old)
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::files::folder::Folder;

    fn keys(sensor: &str, topic: &str) -> SensorKeys {
        let scenario = format!(
            "title = 'T'\n[[board]]\nname = 'one'\nconf = 'one.conf'\n[[board.program]]\n\
             name = 'p'\nkind = 'sensors'\nsensors = [{{ name = '{sensor}' }}]\n\
             topics = [{{ {topic}, publish = true }}]"
        );
        let conf = "listener 1883 127.0.0.1\nallow_anonymous true\n".to_owned();
        let files = [("scenario.toml".to_owned(), scenario), ("one.conf".to_owned(), conf)];
        let opened = Folder::of("t", files.into()).open("host").expect("a scenario");
        SensorKeys::of(&System::build("t", opened).expect("a system"))
    }

    #[test]
    fn a_new_name_matters_only_if_it_is_in_the_topic_or_the_payload() {
        for (topic, count) in [
            ("topic = 'a/{sensor}', payload = 'plain'", 1),
            ("topic = 'a'", 1),
            ("topic = 'a', payload = 'plain'", 0),
        ] {
            let before = keys("door", topic);
            assert_eq!(keys("gate", topic).renamed_since(&before).len(), count, "{topic}");
            assert_eq!(before.renamed_since(&before), []);
        }
    }
}
