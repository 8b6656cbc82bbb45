//! Chooses the user's steps that a simulated run repeats after an edit.
//!
//! A run is played again from its start with the new files, so that a link can reproduce it. After
//! a change of a switch or of the sensors, an old failure would then lose what it had restored. So
//! such a run has no failure that is over, and its sensors are set as they have changed.

use std::time::Duration;

use twinboard_configuration::conf::node_switch::NodeSwitch;
use twinboard_configuration::conf::scenario::StepAction;
use twinboard_configuration::system::{Node, Role, System};
use twinboard_messaging::program::sensors::handover::new_place;

use crate::run::restore_causes::last_failure;
use crate::run::spec::ManualStep;
use crate::world::Snapshot;
use crate::world::history::ChangeKind;

/// The steps for the `new` system, from those that have led to a snapshot.
pub(super) fn steps(old: &[ManualStep], snapshot: &Snapshot, new: &System) -> Vec<ManualStep> {
    let mut nodes = snapshot.system.hosts.iter().flat_map(|host| &host.nodes);
    if !nodes
        .any(|node| new.find(&node.name).is_some_and(|edited| restores_otherwise(node, edited)))
    {
        return old.to_vec();
    }
    let commands = snapshot.lab.history.commands();
    let failure = last_failure(&snapshot.system, &commands);
    let failed_at = if failure.is_over { Duration::MAX } else { commands[failure.start].at };
    let kept = old.iter().filter(|step| match &step.action {
        _ if step.at > snapshot.now => true,
        action if action.console_line().is_some() => true,
        StepAction::Toggle { .. } | StepAction::Set { .. } => false,
        StepAction::Publish { .. } | StepAction::Message { .. } => true,
        _ => step.at >= failed_at,
    });
    let mut steps = changes_of_sensors(snapshot, new);
    steps.extend(kept.cloned());
    steps.sort_by_key(|step| step.at);
    steps
}

fn restores_otherwise(old: &Node, new: &Node) -> bool {
    if let (Role::Program(old), Role::Program(new)) = (&old.role, &new.role)
        && old.setup.facts.buttons().next().is_some()
        && old.setup.sensors != new.setup.sensors
    {
        return true;
    }
    NodeSwitch::all_of(old) != NodeSwitch::all_of(new)
}

/// A step for each change of an own sensor, unless it goes on changing by itself.
fn changes_of_sensors(snapshot: &Snapshot, new: &System) -> Vec<ManualStep> {
    let mut steps = Vec::new();
    for (_, name, edited) in new.programs() {
        let Some((_, old)) = snapshot.program(name) else { continue };
        for (place, sensor) in old.setup.sensors.iter().enumerate().filter(|(_, it)| it.is_own()) {
            let Some(place) = new_place(&old.setup, place, &edited.setup) else { continue };
            let edited = &edited.setup.sensors[place];
            if edited.every.is_some() {
                continue;
            }
            let mut last = edited.start.clone();
            for change in snapshot.lab.history.sensor(name, &sensor.name) {
                let ChangeKind::Value(Some(is_ok), text) = &change.what else { continue };
                let value = sensor.value_of(*is_ok, text.as_deref());
                if std::mem::replace(&mut last, value.clone()) != value {
                    let ok = value.as_bool();
                    let to = if ok.is_some() { None } else { Some(value) };
                    let action = StepAction::Set {
                        program: name.to_string(),
                        sensor: edited.name.clone(),
                        ok,
                        to,
                    };
                    steps.push(ManualStep { at: change.at, after_turn: 0, action });
                }
            }
        }
    }
    steps
}
