//! Explains why the states of sensors come back after a restart, for a dialog of the window.
//!
//! Four features of MQTT and its brokers can keep a state, and are called [`Support`]s here:
//! retained messages, persistent sessions, QoS 2, and persistence on disk. A [`Restart`] repeats
//! what the user has just done in a simulated copy of the system, with some supports turned off.
//! [`restore_losses`](super::restore_losses) compares these runs.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use twinboard_configuration::conf::scenario::{Condition, Step, StepAction};
use twinboard_configuration::system::command::to_step_action;
use twinboard_configuration::system::{Command, NodeName, Role, System};
use twinboard_messaging::cable::{CableCommand, Fault, FaultKind};
use twinboard_messaging::mqtt::{BridgeRule, BridgeRules, QoS};
use twinboard_messaging::program::SensorName;
use twinboard_messaging::program::command;

use super::story::{Focus, Story};
use crate::trace::action_text::MarkEffect;
use crate::trace::{CableFaults, Entry, Event};
use crate::world::Snapshot;
use crate::world::history::ChangeKind;
use crate::world::reading::recovery::{is_start, measuring_sensors};

/// A bridge may wait 30 seconds before it dials.
const RECONNECT_TIME: Duration = Duration::from_secs(40);
/// A program that starts has its states after this time.
const RESTORE_TIME: Duration = Duration::from_secs(1);
const PAUSE: StepAction = StepAction::Wait(Duration::from_secs(2));

/// A feature that may help a state to survive a restart.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Support {
    Retain,
    Session,
    Qos2,
    Disk,
}

impl Support {
    pub(crate) const ALL: [Self; 4] = [Self::Retain, Self::Session, Self::Qos2, Self::Disk];

    /// The system with this support turned off everywhere.
    pub(crate) fn taken_from(self, mut system: System) -> System {
        for node in system.hosts.iter_mut().flat_map(|host| &mut host.nodes) {
            match (self, &mut node.role) {
                (Self::Retain, Role::Program(program)) => {
                    program.setup.change_messages(|message| message.retain = false);
                }
                (Self::Qos2, Role::Program(program)) => {
                    program.setup.change_messages(|message| message.qos = QoS::AtMostOnce);
                }
                (Self::Session, Role::Program(program)) => {
                    Arc::make_mut(&mut program.setup.facts).session.clean_session = true;
                }
                (Self::Disk, Role::Broker(broker)) => broker.settings.persistence = false,
                (Self::Session, Role::Broker(broker)) => {
                    for bridge in &mut broker.settings.bridges {
                        bridge.cleansession = true;
                        bridge.local_cleansession = true;
                    }
                }
                (Self::Qos2, Role::Broker(broker)) => {
                    for bridge in &mut broker.settings.bridges {
                        bridge.rules = BridgeRules::new(
                            bridge.rules.iter().filter_map(with_qos0).collect(),
                            bridge.attempt_unsubscribe,
                        );
                    }
                }
                _ => {}
            }
        }
        system
    }
}

fn with_qos0(rule: &BridgeRule) -> Option<BridgeRule> {
    BridgeRule::new(
        rule.pattern(),
        rule.direction(),
        QoS::AtMostOnce,
        rule.local_prefix(),
        rule.remote_prefix(),
    )
    .ok()
}

/// The state of a sensor that the user can click.
#[derive(Debug, Clone)]
struct ButtonState {
    program: NodeName,
    sensor: SensorName,
    is_ok: bool,
}

impl ButtonState {
    /// The step that sets this state.
    fn step(&self) -> StepAction {
        StepAction::Set {
            program: self.program.to_string(),
            sensor: self.sensor.clone(),
            ok: Some(self.is_ok),
            to: None,
        }
    }
}

/// A restart, with the faults and clicks that led to it.
#[derive(Debug, Clone)]
pub struct Restart {
    system: System,
    /// The states before it.
    before: Vec<ButtonState>,
    steps: Vec<StepAction>,
}

impl Restart {
    /// The restart that ended with the command in the entry `number`. Without such a command, all
    /// boards lose their power.
    pub fn of(snapshot: &Snapshot, number: u64) -> Self {
        let system = snapshot.system.without_spares().with_simulated_journals();
        let commands = commands_of_restart(snapshot, &system, number);
        let began = commands.first().map_or(snapshot.now, |entry| entry.at);
        let ended = commands.last().map_or(snapshot.now, |entry| entry.at);
        let mut steps: Vec<_> = commands
            .iter()
            .filter_map(|entry| Some((entry.at, step_of(&entry.event, &system)?)))
            .collect();
        // A sensor's history gives its state before the failure, and its clicks during it.
        let measuring = measuring_sensors(&system);
        let mut before = Vec::new();
        for (_, name, program) in system.programs() {
            for sensor in program.setup.facts.buttons().filter(|name| !measuring.contains(name)) {
                let lane = snapshot
                    .lab
                    .history
                    .sensor(name, sensor)
                    .iter()
                    .take_while(|change| change.at <= ended);
                let states = lane.filter_map(|change| match change.what {
                    ChangeKind::Value(state, _) => Some((change.at, state?)),
                    _ => None,
                });
                let (earlier, later): (Vec<_>, Vec<_>) = states.partition(|(at, _)| *at <= began);
                let state =
                    |is_ok| ButtonState { program: name.clone(), sensor: sensor.clone(), is_ok };
                before.push(state(earlier.last().is_none_or(|(_, is_ok)| *is_ok)));
                for (at, is_ok) in later {
                    // A state that a program restores after a start is not a click.
                    if !is_just_after_start(&commands, at) {
                        steps.push((at, state(is_ok).step()));
                    }
                }
            }
        }
        for deletion in snapshot.lab.history.retention.deletions() {
            if (began..ended).contains(&deletion.at) {
                let words = [
                    "mosquitto_pub",
                    "-h",
                    deletion.board.as_str(),
                    "-t",
                    deletion.topic.as_str(),
                    "-q",
                    "2",
                    "-r",
                    "-n",
                ];
                let line = command::text(&words.map(str::to_owned));
                steps.push((deletion.at, StepAction::Console(line.into())));
            }
        }
        steps.sort_by_key(|(at, _)| *at);
        let mut steps: Vec<_> = steps.into_iter().map(|(_, step)| step).collect();
        if steps.is_empty() {
            let boards = || system.hosts.iter().map(|host| host.name.to_string());
            steps = boards()
                .map(StepAction::PowerOff)
                .chain(boards().map(StepAction::PowerOn))
                .collect();
        }
        Self { system: System::clone(&system), before, steps }
    }

    /// Simulates the restart without these supports.
    pub(crate) async fn play(&self, without: &[Support]) -> Result<Story, String> {
        let system =
            without.iter().fold(self.system.clone(), |system, support| support.taken_from(system));
        let bridges = system.brokers().flat_map(|(.., broker)| &broker.bridges);
        let bridges = bridges.map(|bridge| Condition::Connected(bridge.name.to_string()));
        let connected = system
            .programs()
            .map(|(_, name, _)| Condition::Online(name.to_string()))
            .chain(bridges);
        let settle =
            connected.map(|condition| StepAction::WaitUntil { condition, within: RECONNECT_TIME });
        let settle: Vec<_> = settle.chain([PAUSE]).collect();
        // The run connects everything and sets the states. Then it repeats the steps with pauses.
        let preparation =
            settle.iter().cloned().chain(self.before.iter().map(ButtonState::step)).chain([PAUSE]);
        let restart =
            self.steps.iter().flat_map(|step| [step.clone(), PAUSE]).chain(settle.iter().cloned());
        let preparation: Vec<_> = preparation.map(Step::from).collect();
        let restart: Vec<_> = restart.map(Step::from).collect();
        Story::play(system, &[(&preparation, &[]), (&restart, &[])], &Focus::default()).await
    }

    /// Whether a sensor has changed twice during the failure, so that the last states lack a change.
    pub fn changes_a_sensor_twice(&self) -> bool {
        let mut changed = BTreeSet::new();
        self.steps.iter().any(|step| {
            matches!(step, StepAction::Set { program, sensor, .. } if !changed.insert((program, sensor)))
        })
    }

    /// Whether the sensor can be clicked in this program.
    pub(super) fn is_owner(&self, program: &NodeName, sensor: &SensorName) -> bool {
        self.before.iter().any(|state| state.program == *program && state.sensor == *sensor)
    }

    /// The state that the user has last given a sensor which `viewer` shows. Returns `None` unless
    /// its name tells whose sensor it is.
    pub(super) fn last_state(&self, viewer: &NodeName, sensor: &SensorName) -> Option<bool> {
        let namesakes: Vec<_> =
            self.before.iter().filter(|state| state.sensor == *sensor).collect();
        let before = match namesakes[..] {
            [only] => only,
            _ => namesakes.into_iter().find(|state| state.program == *viewer)?,
        };
        let last_click = self.steps.iter().rev().find_map(|step| match step {
            StepAction::Set { program, sensor, ok, .. }
                if program == before.program.as_str() && *sensor == before.sensor =>
            {
                *ok
            }
            _ => None,
        });
        Some(last_click.unwrap_or(before.is_ok))
    }
}

/// The commands from the last time that nothing was broken, up to the one in the entry `number`.
pub fn commands_of_restart<'a>(
    snapshot: &'a Snapshot,
    system: &System,
    number: u64,
) -> Vec<&'a Arc<Entry>> {
    let mut commands = snapshot.lab.history.commands();
    let end = commands.iter().position(|entry| entry.number == number);
    commands.truncate(end.map_or(0, |end| end + 1));
    // A hold cannot be repeated, because the history does not have the releases of held packets.
    commands.retain(|entry| {
        let Event::Cable { command, .. } = &entry.event else { return true };
        !matches!(command, CableCommand::Set(Fault { kind: FaultKind::Hold(_), .. }))
    });
    commands.split_off(start_of_last_failure(system, &commands))
}

fn is_just_after_start(commands: &[&Arc<Entry>], at: Duration) -> bool {
    commands
        .iter()
        .any(|entry| is_start(&entry.event) && (entry.at..entry.at + RESTORE_TIME).contains(&at))
}

/// The index of the last command before which no part was broken.
fn start_of_last_failure(system: &System, commands: &[&Arc<Entry>]) -> usize {
    let mut cables = CableFaults::default();
    // The names of the other parts that are broken.
    let mut broken = BTreeSet::new();
    let mut last = 0;
    for (index, entry) in commands.iter().enumerate() {
        let Some(action) = entry.event.action_text() else { continue };
        if broken.is_empty() && !cables.has_lasting_fault() {
            last = index;
        }
        let (part, _) = action.mark;
        if matches!(entry.event, Event::Cable { .. }) {
            cables.record(&entry.event);
        } else if action.effect == MarkEffect::Breaks {
            broken.insert(part);
        } else if action.effect == MarkEffect::Heals || is_start(&entry.event) {
            broken.remove(&part);
        }
        // A board that gets power starts all its brokers and programs.
        if let Event::Power { board, on: true } = &entry.event {
            for node in
                system.hosts.iter().filter(|host| host.name == *board).flat_map(|host| &host.nodes)
            {
                broken.remove(node.name.as_str());
            }
        }
    }
    last
}

fn step_of(event: &Event, system: &System) -> Option<StepAction> {
    let command = match event.clone() {
        Event::Cable { cable, command } => Command::Cable { cable, command },
        Event::Power { board, on } => Command::Power { board, on },
        Event::Disk { board, fault } => Command::Disk { board, fault },
        Event::Node { node, action } => Command::Node { node, action },
        Event::Bridge { bridge, action } => Command::Bridge { bridge, action },
        _ => return None,
    };
    to_step_action(&command, system).ok()
}

#[cfg(test)]
mod tests {
    use twinboard_configuration::system::CableName;

    use super::*;
    use crate::world::fixtures::SimLab;

    #[test]
    fn a_restart_during_a_cut_is_played_with_the_cut_although_another_fault_has_ended() {
        let bridge = "bridge_to_broker1";
        let command = CableCommand::Clear("delay".to_owned());
        let mut lab = SimLab::builtin("dual-board");
        lab.cut(bridge).execute(Command::Cable { cable: CableName::new(bridge), command });
        let snapshot = lab.power("board2", false).power("board2", true).snapshot();
        let power_on = snapshot.lab.history.last_command.as_ref().expect("a command");
        let cut = StepAction::Cable { cable: bridge.to_owned(), command: CableCommand::cut() };
        assert_eq!(Restart::of(&snapshot, power_on.number).steps.first(), Some(&cut));
    }
}
