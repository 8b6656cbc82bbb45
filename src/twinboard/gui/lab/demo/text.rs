//! Puts a [`Deviation`] into the words that replace a sentence of the script.

use twinboard_configuration::conf::scenario::{StepAction, StepTarget};
use twinboard_configuration::system::System;
use twinboard_execution::world::Snapshot;
use twinboard_messaging::cable::CableCommand;
use twinboard_messaging::text::{capitalized, joined};

use super::outcome::{Effect, is_as_expected};
use super::rehearsal::{Deviation, Rehearsal};
use crate::gui::texts::names;

/// What the step with a sentence does, and what a switch changes about it. Returns `None` if the
/// script's own sentence holds.
pub(super) fn correction(
    rehearsal: &Rehearsal,
    step: usize,
    snapshot: &Snapshot,
) -> Option<String> {
    let system = &*snapshot.system;
    let own = rehearsal
        .of_sentence(step)
        .find(|deviation| deviation.effect != Effect::EndsOtherwise || !is_as_expected(snapshot));
    let Some(deviation) = own else {
        // A sentence at the very last step sums up the earlier ones.
        let earlier = rehearsal.first().filter(|_| step + 1 == system.steps.len())?;
        return Some(format!(
            "{}, so some steps did not end as the script expects.",
            switches(system, earlier)
        ));
    };
    let cause =
        format!("{}, so {}.", switches(system, deviation), effect(system, &deviation.effect));
    Some(match action(system, &system.steps.get(step)?.action) {
        Some(action) => format!("{}. {cause}", capitalized(&action)),
        None => cause,
    })
}

/// The positions of the switches, as a sentence without its full stop.
pub(super) fn switches(system: &System, deviation: &Deviation) -> String {
    capitalized(&joined(deviation.switches.iter().map(|switch| switch.words(system)), "and"))
}

fn effect(system: &System, effect: &Effect) -> String {
    match effect {
        Effect::StartsWithoutDisk(broker) => format!(
            "{} starts without its retained messages and sessions",
            names::part(system, broker.as_str())
        ),
        Effect::NothingQueued(queue) => {
            let queued = names::unquoted(system, &queue.cause.about(&queue.subscriber));
            format!("no message was {queued}")
        }
        Effect::StartsWithDefaults(program) => {
            format!("{} starts with default states", names::part(system, program.as_str()))
        }
        Effect::Fails => "this step cannot end as the script expects".to_owned(),
        Effect::EndsOtherwise => "the system does not end as the script expects".to_owned(),
    }
}

/// What a step does, without what comes of it. Returns `None` for waits and rare steps.
fn action(system: &System, action: &StepAction) -> Option<String> {
    let part = |target: &StepTarget| match target {
        StepTarget::Bridge(name) => names::cable(system, name),
        StepTarget::Program(name) | StepTarget::Broker(name) | StepTarget::Balancer(name) => {
            names::part(system, name)
        }
    };
    Some(match action {
        StepAction::Toggle { program, .. } | StepAction::Set { program, .. } => {
            format!("a sensor of {} changes", names::part(system, program))
        }
        StepAction::Start(target) => format!("{} starts", part(target)),
        StepAction::Stop(target) => format!("{} stops", part(target)),
        StepAction::Restart(target) => format!("{} restarts", part(target)),
        StepAction::Kill(target) => format!("{} is killed", part(target)),
        StepAction::PowerOff(board) => format!("{} loses its power", names::board(system, board)),
        StepAction::PowerOn(board) => format!("{} gets power", names::board(system, board)),
        StepAction::Cable { cable, command: CableCommand::Mend } => {
            format!("the cable of {} is mended", names::cable(system, cable))
        }
        StepAction::Cable { cable, command } if *command == CableCommand::cut() => {
            format!("the cable of {} is cut", names::cable(system, cable))
        }
        _ => return None,
    })
}
