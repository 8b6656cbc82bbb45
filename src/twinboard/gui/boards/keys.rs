//! The keys that act on the system from every window: 1 to 6 click a sensor, C cuts or mends a
//! bridge, R restarts a part, and N and B step in slow motion.

use egui::{Event, Key, Ui};
use twinboard_configuration::system::{Action, BridgeName, CableName, Command, NodeName};
use twinboard_execution::world::Snapshot;
use twinboard_execution::world::snapshot::{CableState, ProgramView, RunState};
use twinboard_messaging::cable::fault::Hold;
use twinboard_messaging::cable::{CableCommand, Fault, FaultKind};

use crate::gui::context::outbox::{AppRequest, Outbox, Step};
use crate::gui::widgets::dialog;

const NUMBERS: [Key; 6] = [Key::Num1, Key::Num2, Key::Num3, Key::Num4, Key::Num5, Key::Num6];

/// Whether the user has pressed this key without Ctrl or Alt, and not to type a text. No other window gets it then.
pub(crate) fn is_pressed(ui: &Ui, wanted: Key) -> bool {
    // Enter takes the focus from a field, also from one that has got its last letters in this frame.
    if ui.ctx().text_edit_focused()
        || ui.input(|input| input.key_pressed(Key::Enter))
        || dialog::is_open(ui)
    {
        return false;
    }
    ui.input_mut(|input| {
        let found = input.events.iter().position(|event| {
            matches!(event, Event::Key { key, pressed: true, repeat: false, modifiers, .. }
                if *key == wanted && !modifiers.command && !modifiers.ctrl && !modifiers.alt)
        });
        let Some(index) = found else { return false };
        input.events.remove(index);
        true
    })
}

/// Handles the keys. `node` and `cable` are what the window is about, or what is selected in it. Returns false if R was
/// pressed without a node.
pub(crate) fn handle(
    ui: &Ui,
    snapshot: &Snapshot,
    node: Option<&NodeName>,
    cable: Option<&CableName>,
    outbox: &Outbox,
) -> bool {
    for (number, key) in (1..).zip(NUMBERS) {
        if is_pressed(ui, key)
            && let Some(command) = click(snapshot, node, number)
        {
            outbox.send(command);
        }
    }
    for (key, step) in [(Key::N, Step::Next), (Key::B, Step::Break)] {
        if is_pressed(ui, key) {
            outbox.request(AppRequest::Step(step));
        }
    }
    if is_pressed(ui, Key::C) {
        let first = snapshot.brokers().find_map(|(_, broker)| broker.bridges.first());
        let first = first.map(|bridge| CableName::new(bridge.name.as_str()));
        if let Some(cable) = cable.or(first.as_ref()) {
            cut_or_mend(snapshot, cable, outbox);
        }
    }
    if !is_pressed(ui, Key::R) {
        return true;
    }
    let Some((_, view)) = node.and_then(|node| snapshot.node(node)) else { return false };
    let action = if snapshot.own_run(view).is_alive() { Action::Restart } else { Action::Start };
    outbox.send(Command::Node { node: view.name().clone(), action });
    true
}

/// Cuts an intact cable, or mends a cut one. Two peers have a bridge in each direction, and the
/// command goes to the cables of both.
pub(crate) fn cut_or_mend(snapshot: &Snapshot, cable: &CableName, outbox: &Outbox) {
    let opposite = snapshot.system.opposite_bridge(&BridgeName::new(cable.as_str()));
    let both = [Some(cable.clone()), opposite.map(|bridge| CableName::new(bridge.as_str()))];
    let mut views =
        snapshot.cables.iter().filter(|view| both.iter().flatten().any(|name| *name == view.name));
    let is_whole = views.all(|view| view.state == CableState::Whole);
    for cable in both.into_iter().flatten() {
        let commands = if is_whole { vec![CableCommand::cut()] } else { mend(snapshot, &cable) };
        for command in commands {
            outbox.send(Command::Cable { cable: cable.clone(), command });
        }
    }
}

/// The commands that mend a cable, and leave its slow motion on. [`CableCommand::Mend`] alone would
/// end that, too.
fn mend(snapshot: &Snapshot, cable: &CableName) -> Vec<CableCommand> {
    let view = snapshot.cables.iter().find(|view| view.name == *cable);
    let Some(view) = view.filter(|view| view.is_in_slow_motion()) else {
        return vec![CableCommand::Mend];
    };
    // Only `Mend` tells the loop protection that its cut has ended.
    if snapshot.lab.loop_cuts.contains_key(cable) {
        return vec![CableCommand::Mend, CableCommand::Set(Fault::both(Hold::SLOW_MOTION))];
    }
    let others = view.faults.iter().filter(|fault| !matches!(fault.kind, FaultKind::Hold(_)));
    others.map(|fault| CableCommand::Clear(fault.kind.name().to_owned())).collect()
}

/// The command for a number key: a click on the sensor that has this number as its name. Sensors with other names count
/// from 1, in the program `preferred` if it has any, and otherwise through the whole system.
fn click(snapshot: &Snapshot, preferred: Option<&NodeName>, number: u8) -> Option<Command> {
    let all_sensors = snapshot.programs().flat_map(|(_, program)| {
        program.state.own_sensors.iter().map(move |sensor| (program, &sensor.name))
    });
    let all_sensors: Vec<_> = all_sensors.collect();
    let is_preferred = |program: &ProgramView| Some(&program.name) == preferred;
    let of_preferred: Vec<_> =
        all_sensors.iter().copied().filter(|(program, _)| is_preferred(program)).collect();
    let by_name =
        of_preferred.iter().chain(&all_sensors).find(|(_, sensor)| sensor.number() == Some(number));
    let numbered_by_position = if of_preferred.is_empty() { &all_sensors } else { &of_preferred };
    let by_position = numbered_by_position
        .get(usize::from(number) - 1)
        .filter(|(_, sensor)| sensor.number().is_none());
    let (program, sensor) = match by_position {
        Some(found) if is_preferred(found.0) => found,
        _ => by_name.or(by_position)?,
    };
    if program.run != RunState::Running || snapshot.successor(&program.name).is_some() {
        return None;
    }
    Some(Command::Toggle { program: program.name.clone(), sensor: (*sensor).clone() })
}
