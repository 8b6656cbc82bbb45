//! Keeps the last states of all sensors in a JSON file in the data folder, so that the next start
//! of the lab can say which of them are lost (`reading/lost_states.rs`). The programs never read
//! that file: they must get their states back from their brokers.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, ErrorKind, Write};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use twinboard_configuration::system::NodeName;
use twinboard_messaging::program::Origin;

use super::data::old_last_states;
use super::data::{Data, json};
use crate::world::Snapshot;
use crate::world::reading::lost_states::{LastState, LastStates, engine_of};

/// The file ends with this many spaces for each sensor, so that it has room when the disk is full.
const RESERVE_PER_SENSOR: usize = 256;

/// A snapshot shows a click within this time.
const CLICK_TIME: Duration = Duration::from_secs(1);

pub(super) struct LastStatesFile {
    path: PathBuf,
    /// What the file had when it was opened.
    pub(super) earlier: Arc<LastStates>,
    /// What the file is to have.
    states: LastStates,
    sensor_count: usize,
    is_written: bool,
    has_warned: bool,
    /// A state from before this time belongs to other data: that before a fresh start, for example.
    opened_at: Duration,
    /// When each program has got its last click, while that may still be under way.
    clicked_at: BTreeMap<String, Duration>,
}

impl LastStatesFile {
    /// Reads the states of the previous start.
    pub(super) fn open(data: &Data, now: Duration) -> Self {
        let path = data.last_states();
        let states = json::read(&path).or_else(|| old_last_states::last_states(data));
        let states = states.unwrap_or_default();
        let earlier = Arc::new(states.clone());
        let clicked_at = BTreeMap::new();
        Self {
            path,
            earlier,
            states,
            sensor_count: 0,
            is_written: false,
            has_warned: false,
            opened_at: now,
            clicked_at,
        }
    }

    /// Writes to another data folder from now on, which has a copy of the state.
    pub(super) fn go_on_in(&mut self, data: &Data) {
        self.path = data.last_states();
    }

    /// Must be called before a program gets a click: its broker may save that before this file has it.
    pub(super) fn expect_click(&mut self, program: &NodeName, now: Duration) {
        self.clicked_at.insert(program.to_string(), now);
        if self.mark_clicked_programs() {
            self.write(&[]);
        }
    }

    /// Returns whether a mark has changed.
    fn mark_clicked_programs(&mut self) -> bool {
        let mut has_changed = false;
        for (program, sensors) in self.states.values_mut().flatten() {
            let is_clicked = self.clicked_at.contains_key(program);
            for state in sensors.values_mut() {
                has_changed |=
                    std::mem::replace(&mut state.may_be_outdated, is_clicked) != is_clicked;
            }
        }
        has_changed
    }

    /// Writes the file if a sensor has changed, or if the last attempt has failed. A default and a
    /// measured value are not worth noting.
    pub(super) fn update(&mut self, snapshot: &Snapshot) {
        let has_forgotten = self.forget_removed_programs(snapshot);
        self.is_written &= !has_forgotten;
        let mut count = 0;
        let mut changed = Vec::new();
        for (_, program) in snapshot.programs() {
            if program.state.own_sensors.is_empty() {
                continue;
            }
            count += program.state.own_sensors.len();
            let engine = engine_of(snapshot, program);
            let programs = self.states.entry(engine.clone()).or_default();
            let sensors = programs.entry(program.name.to_string()).or_default();
            for sensor in &program.state.own_sensors {
                let Some((origin, at)) = sensor.origin else { continue };
                if at < self.opened_at {
                    continue;
                }
                let name = sensor.name.as_str();
                let is_same =
                    |last: &LastState| last.value == sensor.words() && last.unsent == sensor.unsent;
                if !matches!(origin, Origin::Clicked | Origin::Restored) {
                    self.is_written &= sensors.remove(name).is_none();
                } else if !sensors.get(name).is_some_and(is_same) {
                    let value = sensor.words().to_owned();
                    let state = LastState { value, unsent: sensor.unsent, ..LastState::default() };
                    sensors.insert(name.to_owned(), state);
                    changed.push([engine.clone(), program.name.to_string(), name.to_owned()]);
                }
            }
        }
        self.clicked_at.retain(|_, at| snapshot.now < *at + CLICK_TIME);
        self.is_written &= !self.mark_clicked_programs();
        self.sensor_count = count;
        if (count > 0 || has_forgotten) && !(self.is_written && changed.is_empty()) {
            self.write(&changed);
        }
    }

    /// `changed` has the engine, the program and the sensor of each new state.
    fn write(&mut self, changed: &[[String; 3]]) {
        let reserve = self.sensor_count * RESERVE_PER_SENSOR;
        let written = match json::write_padded(&self.path, &self.states, reserve) {
            Err(error)
                if matches!(error.kind(), ErrorKind::StorageFull | ErrorKind::QuotaExceeded) =>
            {
                self.write_to_full_disk(changed)
            }
            written => written,
        };
        self.is_written = written.is_ok();
        if let Err(error) = written
            && !std::mem::replace(&mut self.has_warned, true)
        {
            tracing::warn!(%error, "the next start may not say which states are lost");
        }
    }

    /// A later program with the name of a removed one has not lost its states. Returns whether any
    /// were noted.
    fn forget_removed_programs(&mut self, snapshot: &Snapshot) -> bool {
        let mut has_forgotten = false;
        for programs in self.states.values_mut() {
            let before = programs.len();
            programs.retain(|name, _| snapshot.programs().any(|(_, it)| it.name.as_str() == name));
            has_forgotten |= programs.len() < before;
        }
        has_forgotten
    }

    /// Marks the new states, and overwrites the file in place, which needs no free space.
    fn write_to_full_disk(&mut self, changed: &[[String; 3]]) -> io::Result<()> {
        for [engine, program, sensor] in changed {
            let programs = self.states.get_mut(engine);
            if let Some(state) = programs.and_then(|all| all.get_mut(program)?.get_mut(sensor)) {
                state.disk_was_full = true;
            }
        }
        let room = fs::read(&self.path)?.len();
        let mut bytes = serde_json::to_vec(&self.states)?;
        if bytes.len() > room {
            return Err(ErrorKind::StorageFull.into());
        }
        bytes.resize(room, b' ');
        File::options().write(true).open(&self.path)?.write_all(&bytes)
    }
}
