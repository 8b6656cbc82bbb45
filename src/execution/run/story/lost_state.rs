//! Finds the states of sensors that a restart has lost. No packet shows such a loss: the program
//! publishes another state, and that message is delivered like any other.

use std::collections::BTreeMap;
use std::time::Duration;

use twinboard_configuration::conf::scenario::{BreachKind, Step};
use twinboard_configuration::system::command::to_command;
use twinboard_configuration::system::{Command, NodeName};
use twinboard_messaging::program::SensorState;
use twinboard_messaging::program::sensor::Origin;

use super::scene::{Caption, Scene, Tone};
use crate::trace::names;
use crate::world::Snapshot;

/// A scene for each sensor that the `steps` have set to OK or KO, and that its own program has
/// since started with the opposite state. `end` is the system's state after the run.
pub(super) fn scenes(steps: &[Step], end: &Snapshot) -> Vec<Scene> {
    // The story's result tells of a wrong state that the verdict has found, with its reason.
    if end.lab.breaches.iter().any(|breach| breach.kind == BreachKind::Shows) {
        return Vec::new();
    }
    let mut last_set = BTreeMap::new();
    for step in steps.iter().filter(|step| !step.action.is_wait()) {
        match to_command(&step.action) {
            Command::Set { program, sensor, value } => {
                last_set.insert((program, sensor), value.as_bool().zip(step.at));
            }
            Command::Toggle { program, sensor } => {
                last_set.insert((program, sensor), None);
            }
            _ => {}
        }
    }
    let mut scenes = Vec::new();
    for ((program, name), set) in last_set {
        if let Some((was_ok, set_at)) = set
            && let Some((_, view)) = end.program(&program)
            && let Some(sensor) = view.state.own_sensors.iter().find(|sensor| sensor.name == name)
            && sensor.state == Some(!was_ok)
        {
            scenes.extend(scene(end, &program, sensor, set_at));
        }
    }
    scenes
}

/// `None` unless the program has got the sensor's present state at a start after `set_at`.
fn scene(
    end: &Snapshot,
    program: &NodeName,
    sensor: &SensorState,
    set_at: Duration,
) -> Option<Scene> {
    let (origin, at) = sensor.origin.filter(|(_, at)| *at > set_at)?;
    let name = names::part(&end.system, program.as_str());
    let present = sensor.words();
    let why = match (origin, &sensor.message) {
        (Origin::Assumed, _) => {
            format!("{name} found nothing to restore, and took the default, {present}.")
        }
        (Origin::Restored, Some(message)) => {
            format!("{name} restored {present} from {}.", message.topic)
        }
        _ => return None,
    };
    let lost = if sensor.state == Some(true) { "KO" } else { "OK" };
    let words = format!("The {lost} of {} is lost", sensor.name.title());
    Some(Scene {
        at,
        until: at,
        caption: Caption::at(program, Tone::Lost, words).because(why),
        message: None,
        payloads: vec![String::new()],
        journeys: Vec::new(),
    })
}
