//! Tells the windows which tiles to mark as wrong or late, compared with the true states of their
//! sensors.

use std::collections::BTreeMap;
use std::time::Duration;

use egui::{Id, Ui};
use twinboard_configuration::system::NodeName;
use twinboard_execution::world::Snapshot;
use twinboard_execution::world::reading::truth::Tile;
use twinboard_messaging::program::SensorName;

use crate::gui::context::view::ViewContext;

/// A tile is behind for a moment after each change of its sensor. It is marked after this time, in seconds.
pub(crate) const USUAL_DELAY: f64 = 0.2;

/// How a tile compares with the true state of its sensor.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) enum Accuracy {
    #[default]
    Right,
    /// It is right, but the state has taken this long to arrive.
    Late(Duration),
    /// The sensor has this other state.
    Wrong(String),
    /// It has the last value of a device that is gone.
    Offline,
    /// Its device has published nothing since the tile was added.
    Waiting,
}

impl Accuracy {
    /// The end of a tile's accessible name.
    pub(crate) fn remark(&self) -> String {
        match self {
            Self::Wrong(truth) => format!("; wrong, the sensor is {truth}"),
            Self::Offline => "; its device is offline".to_owned(),
            Self::Waiting => "; it waits for the next message".to_owned(),
            Self::Right | Self::Late(_) => String::new(),
        }
    }
}

/// The tiles that are late, wrong or offline, by program and sensor.
#[derive(Debug, Default)]
pub(crate) struct Accuracies(BTreeMap<(NodeName, SensorName), Accuracy>);

impl Accuracies {
    pub(crate) fn of(snapshot: &Snapshot, tiles: &[Tile<'_>]) -> Self {
        let all = tiles.iter().filter_map(|tile| {
            let accuracy = if tile.is_wrong() {
                Accuracy::Wrong(tile.truth.words().to_owned())
            } else if tile.owner.program().is_none() && tile.shown.state.is_none() {
                Accuracy::Waiting
            } else if tile.offline_device(snapshot).is_some() {
                Accuracy::Offline
            } else {
                // A retained or queued message is old by design, so it does not count as late.
                let is_live =
                    tile.shown.message.as_ref().is_some_and(|message| message.kept.is_none());
                if !is_live {
                    return None;
                }
                Accuracy::Late(tile.delay(snapshot)?)
            };
            Some(((tile.viewer.name.clone(), tile.shown.name.clone()), accuracy))
        });
        Self(all.collect())
    }

    pub(crate) fn get(&self, program: &NodeName, sensor: &SensorName) -> Accuracy {
        self.0.get(&(program.clone(), sensor.clone())).cloned().unwrap_or_default()
    }
}

/// The tiles that have been wrong for longer than usual.
pub(crate) fn wrong_tiles<'a>(ui: &Ui, cx: &'a ViewContext) -> Vec<Tile<'a>> {
    let mut tiles = cx.tiles().to_vec();
    tiles.retain(|tile| {
        lasts(ui, Id::unique((&tile.viewer.name, &tile.shown.name)), tile.is_wrong(), USUAL_DELAY)
    });
    tiles
}

/// Whether the run was paused so soon after a time that a message from then may still be on its way.
pub(crate) fn is_paused_after(snapshot: &Snapshot, time: Duration) -> bool {
    snapshot.run_status.as_ref().is_some_and(|run| !run.playing)
        && snapshot.now < time + Duration::from_secs_f64(USUAL_DELAY)
}

/// Whether a condition has been true in all frames of the last `seconds`. There will be a frame when that time is over.
pub(crate) fn lasts(ui: &Ui, id: Id, condition: bool, seconds: f64) -> bool {
    if !condition {
        ui.data_mut(|data| data.remove::<f64>(id));
        return false;
    }
    let now = ui.input(|input| input.time);
    let left = ui.data_mut(|data| *data.get_temp_mut_or(id, now)) + seconds - now;
    if left > 0.0 {
        // egui paints one predicted frame time earlier than it is asked to.
        ui.ctx().request_repaint_after(Duration::from_secs_f64(left + 0.02));
    }
    left <= 0.0
}
