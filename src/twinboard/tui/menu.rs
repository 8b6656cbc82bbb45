//! The menus with which the user of the terminal interface breaks and repairs cables, boards, nodes
//! and bridges. They are built from a snapshot, and `app` carries out the chosen command.

use twinboard_configuration::system::{Action, CableName, Command, DiskFault};
use twinboard_execution::world::Snapshot;
use twinboard_execution::world::snapshot::{CableState, HostView, NodeView, RunState};
use twinboard_messaging::cable::fault::{Delay, Drop, Hold};
use twinboard_messaging::cable::{CableCommand, Fault, PacketSelector};
use twinboard_messaging::mqtt::PacketKind;

/// A list with one selected item.
#[derive(Debug)]
pub(super) struct Menu {
    pub(super) title: String,
    pub(super) items: Vec<(String, Item)>,
    pub(super) selected: usize,
}

#[derive(Debug, Clone)]
pub(super) enum Item {
    /// Opens the menu of this cable.
    Cable(CableName),
    Command(Command),
}

impl Menu {
    fn new(title: impl Into<String>, items: Vec<(String, Item)>) -> Self {
        Self { title: title.into(), items, selected: 0 }
    }

    pub(super) fn cables(snapshot: &Snapshot) -> Self {
        let items = snapshot.cables.iter().map(|cable| {
            let state = match cable.state {
                CableState::Whole if cable.faults.is_empty() => String::new(),
                CableState::Whole => format!(": {}", cable.faults_text()),
                CableState::Cut => ": cut".to_owned(),
                CableState::Silent => ": cut silently".to_owned(),
            };
            (format!("{}{state}", cable.name), Item::Cable(cable.name.clone()))
        });
        Self::new("Which cable?", items.collect())
    }

    pub(super) fn cable_commands(cable: &CableName) -> Self {
        let mut commands = vec![
            ("clear all faults".to_owned(), CableCommand::Mend),
            ("cut".to_owned(), CableCommand::cut()),
            ("cut silently".to_owned(), CableCommand::cut_silently()),
            ("close its connections once".to_owned(), CableCommand::Reset),
            ("hold every packet".to_owned(), CableCommand::Set(Fault::both(Hold::default()))),
            (
                "release one held packet".to_owned(),
                CableCommand::Release { direction: None, packets: 1 },
            ),
        ];
        for packet in [
            PacketKind::CONNACK,
            PacketKind::PUBLISH,
            PacketKind::PUBACK,
            PacketKind::PUBREC,
            PacketKind::PUBREL,
            PacketKind::PUBCOMP,
            PacketKind::SUBACK,
        ] {
            let fault = Fault::both(Drop(PacketSelector::next_of(packet)));
            commands.push((fault.to_string(), CableCommand::Set(fault)));
        }
        let slow = Fault::both(Delay { ms: 200, jitter_ms: 100, ..Delay::default() });
        commands.push((slow.to_string(), CableCommand::Set(slow)));
        let item = |command| Item::Command(Command::Cable { cable: cable.clone(), command });
        let items = commands.into_iter().map(|(text, command)| (text, item(command)));
        Self::new(format!("{cable}:"), items.collect())
    }

    /// The commands that the current state of boards, brokers, bridges and programs allows.
    pub(super) fn parts(snapshot: &Snapshot) -> Self {
        let mut items = Vec::new();
        for board in &snapshot.hosts {
            let mut add = |text: String, command| items.push((text, Item::Command(command)));
            let power = if board.power { "off" } else { "on" };
            let name = board.name.clone();
            add(
                format!("power {power} {}", board.name),
                Command::Power { board: name.clone(), on: !board.power },
            );
            if board.broker().is_some_and(|broker| broker.persistent) {
                let (verb, fault) = match board.disk {
                    None => ("fill", Some(DiskFault::Full)),
                    Some(_) => ("repair", None),
                };
                add(
                    format!("{verb} the disk of {name}"),
                    Command::Disk { board: name.clone(), fault },
                );
            }
            for node in &board.nodes {
                let (description, bridges) = match node {
                    NodeView::Broker(broker) => {
                        (format!("the broker of {name}"), &broker.bridges[..])
                    }
                    NodeView::Program(_) | NodeView::Balancer(_) => {
                        (node.name().to_string(), &[][..])
                    }
                };
                for &action in actions(snapshot.own_run(node), board) {
                    let command = Command::Node { node: node.name().clone(), action };
                    add(format!("{action} {description}"), command);
                }
                for bridge in bridges {
                    for action in [Action::Kill, Action::Start] {
                        let command = Command::Bridge { bridge: bridge.name.clone(), action };
                        add(format!("{action} the bridge {}", bridge.name), command);
                    }
                }
            }
        }
        Self::new("Which command?", items)
    }

    pub(super) fn up(&mut self) {
        self.selected = self.selected.checked_sub(1).unwrap_or(self.items.len().saturating_sub(1));
    }

    pub(super) fn down(&mut self) {
        self.selected = (self.selected + 1) % self.items.len().max(1);
    }
}

/// The actions that a node's state allows.
fn actions(run: &RunState, board: &HostView) -> &'static [Action] {
    match run {
        RunState::Running => &[Action::Kill, Action::Stop, Action::Freeze],
        RunState::Frozen => &[Action::Thaw, Action::Kill],
        RunState::Stopped | RunState::Killed | RunState::Failed(_) if board.power => {
            &[Action::Start]
        }
        RunState::Stopped | RunState::Killed | RunState::Failed(_) => &[],
    }
}
