//! Keeps the last states of all sensors in a JSON file in the data folder, so that the next start
//! of the lab can say which of them are lost (`reading/lost_states.rs`). The programs never read
//! that file: they must get their states back from their brokers.

use std::fs;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use super::data::Data;
use crate::program::Origin;
use crate::world::Snapshot;
use crate::world::reading::lost_states::{EarlierStates, LastState, LastStates};

pub(super) struct LastStatesFile {
    path: PathBuf,
    /// What the file had when it was opened.
    pub(super) earlier: Arc<EarlierStates>,
    /// What the file has now.
    written: LastStates,
    /// A state from before this time belongs to other data: that before a fresh start, for example.
    opened_at: Duration,
}

impl LastStatesFile {
    /// Reads the states of the previous start. If the user edited the system then, the file has
    /// moved away with the brokers' state, and has left a copy that is read only once.
    pub(super) fn open(data: &Data, now: Duration) -> Self {
        let path = data.last_states();
        let of_this_system = read(&path);
        let of_edited_system = read(&data.states_of_edited_system());
        if of_edited_system.is_some()
            && let Err(error) = fs::remove_file(data.states_of_edited_system())
        {
            tracing::warn!(%error, "the next start will name the same lost states");
        }
        let earlier = EarlierStates {
            are_of_edited_system: of_this_system.is_none() && of_edited_system.is_some(),
            sensors: of_this_system.clone().or(of_edited_system).unwrap_or_default(),
        };
        let written = of_this_system.unwrap_or_default();
        Self { path, earlier: Arc::new(earlier), written, opened_at: now }
    }

    /// Writes the file if a sensor has changed. A default and a measured value are not worth
    /// noting.
    pub(super) fn update(&mut self, snapshot: &Snapshot) {
        let mut has_changed = false;
        for (_, program) in snapshot.programs() {
            for sensor in &program.state.own_sensors {
                let Some((origin, at)) = sensor.origin else { continue };
                if at < self.opened_at {
                    continue;
                }
                let name = sensor.name.as_str();
                if matches!(origin, Origin::Clicked | Origin::Restored) {
                    let state =
                        LastState { value: sensor.words().to_owned(), unsent: sensor.unsent };
                    let sensors = self.written.entry(program.name.to_string()).or_default();
                    has_changed |= sensors.insert(name.to_owned(), state.clone()) != Some(state);
                } else if let Some(sensors) = self.written.get_mut(program.name.as_str()) {
                    has_changed |= sensors.remove(name).is_some();
                }
            }
        }
        if has_changed && let Err(error) = self.write() {
            tracing::warn!(%error, "the next start cannot say which states are lost");
        }
    }

    /// Replaces the file by a rename, so that it is never half written.
    fn write(&self) -> io::Result<()> {
        let new = self.path.with_extension("new");
        self.path.parent().map_or(Ok(()), fs::create_dir_all)?;
        fs::write(&new, serde_json::to_vec(&self.written)?)?;
        fs::rename(new, &self.path)
    }
}

/// None if there is no such file, or it cannot be read.
fn read(path: &Path) -> Option<LastStates> {
    match fs::read(path).and_then(|bytes| Ok(serde_json::from_slice(&bytes)?)) {
        Ok(states) => Some(states),
        Err(error) if error.kind() == ErrorKind::NotFound => None,
        Err(error) => {
            tracing::warn!(%error, "the Lab cannot say which states are lost: {}", path.display());
            None
        }
    }
}
