//! Remembers how a data folder was last used, so that the next start of the windows can say why its
//! states differ.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use twinboard_configuration::system::System;
use twinboard_configuration::system::sensor_keys::SensorKeys;

use super::old_last_states;
use super::{Data, json};
use crate::world::stored_data::StartNote;

const FILE: &str = "last-use.json";

#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct LastUse {
    /// The engine of each board, when the windows were last open.
    engines: BTreeMap<String, String>,
    /// The sensors at that time.
    sensors: SensorKeys,
    /// The boards and engines whose data a script has used since the windows did.
    scripted: BTreeSet<(String, String)>,
}

impl LastUse {
    pub fn read(data: &Data) -> Self {
        json::read(&data.folder.join(FILE)).unwrap_or_else(|| Self {
            engines: old_last_states::last_engines(data),
            ..Self::default()
        })
    }

    /// What the windows should say if they start `system` now.
    pub fn notes(&self, system: &System) -> Vec<StartNote> {
        let mut before = BTreeSet::new();
        let mut now = BTreeSet::new();
        for (board, engine) in engines(system) {
            if let Some(last) = self.engines.get(&board).filter(|last| **last != engine) {
                before.insert(last.clone());
                now.insert(engine);
            }
        }
        let mut notes = Vec::new();
        if !now.is_empty() {
            notes.push(StartNote::OtherEngine { before, now });
        }
        if engines(system).any(|used| self.scripted.contains(&used)) {
            notes.push(StartNote::ScriptRan);
        }
        let renamed = SensorKeys::of(system).renamed_since(&self.sensors);
        notes.extend(renamed.into_iter().map(StartNote::Renamed));
        notes
    }

    /// Notes that the windows show `system`.
    pub(crate) fn note_windows(data: &Data, system: &System) {
        let mut scripted = Self::read(data).scripted;
        for used in engines(system) {
            scripted.remove(&used);
        }
        let sensors = SensorKeys::of(system);
        let now = Self { engines: engines(system).collect(), sensors, scripted };
        json::write(&data.folder.join(FILE), &now);
    }

    /// Notes that a script runs `system`.
    pub fn note_script(data: &Data, system: &System) {
        let mut last = Self::read(data);
        last.scripted.extend(engines(system));
        json::write(&data.folder.join(FILE), &last);
    }
}

/// The name of each board with a broker, and that of its engine.
fn engines(system: &System) -> impl Iterator<Item = (String, String)> {
    system
        .brokers()
        .map(|(_, host, broker)| (host.name.to_string(), broker.engine.name().to_owned()))
}
