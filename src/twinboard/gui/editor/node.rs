//! The settings with which the inspector of a node begins: its switches if the map has no room for
//! them, and then a program's sensors or a broker's port.

use std::net::SocketAddr;
use std::sync::Arc;

use egui::{Id, Ui, UiBuilder};
use twinboard_configuration::conf::node_switch::NodeSwitch;
use twinboard_configuration::system::{Broker, NodeName};
use twinboard_execution::world::Snapshot;
use twinboard_messaging::text::capitalized;

use super::bridge::typed;
use super::sensors::SensorForm;
use super::{Files, switches};
use crate::gui::context::outbox::Outbox;
use crate::gui::style::theme;
use crate::gui::texts::names;
use crate::gui::widgets::dialog;
use crate::gui::widgets::node_switch::SwitchFace;

#[derive(Debug, Default)]
pub(super) struct NodeForm {
    /// The node for which the form was filled; `None` if the files must be read again.
    node: Option<NodeName>,
    sensors: Option<SensorForm>,
    /// Why the last typed port was refused.
    port_refusal: Option<String>,
}

impl NodeForm {
    /// Lets the next frame read the files again.
    pub(super) fn forget(&mut self) {
        self.node = None;
    }

    /// Returns why a switch cannot be changed. A field has its refusal beside it.
    pub(super) fn show(
        &mut self,
        ui: &mut Ui,
        snapshot: &Snapshot,
        name: &NodeName,
        with_switches: bool,
        files: &mut Files,
        outbox: &Outbox,
    ) -> Result<(), String> {
        let system = Arc::clone(files.running_system.as_ref().unwrap_or(&snapshot.system));
        let Some(node) = system.find(name) else { return Ok(()) };
        let program = snapshot.program(name).map(|(_, program)| program);
        if self.node.as_ref() != Some(name) {
            let sensors = program.and_then(|program| SensorForm::read(program, files));
            let sensors = sensors.map(|form| form.with_used_numbers(snapshot, name));
            *self = Self { node: Some(name.clone()), sensors, port_refusal: None };
        }
        let title = names::part(&system, name.as_str());
        let clicked =
            if with_switches { show_switches(ui, &NodeSwitch::all_of(node), &title) } else { None };
        if let (Some(form), Some(program)) = (&mut self.sensors, program) {
            // With an id of its own, a field keeps the focus when the switches appear above it.
            let scope = UiBuilder::new().scope_id(Id::unique("sensors of the selected program"));
            ui.scope_builder(scope, |ui| form.show(ui, program, &title, files, outbox));
        }
        if let Some(broker) = node.as_broker().filter(|broker| !broker.is_remote()) {
            self.show_port(ui, snapshot, broker, name, files, outbox);
        }
        clicked.map_or(Ok(()), |switch| switches::apply(snapshot, name, switch, files, outbox))
    }

    /// Shows the port of the first listener, as the config file has it.
    fn show_port(
        &mut self,
        ui: &mut Ui,
        snapshot: &Snapshot,
        broker: &Broker,
        board: &NodeName,
        files: &mut Files,
        outbox: &Outbox,
    ) {
        let Some(&old) = broker.listen.first() else { return };
        let title = names::part(&snapshot.system, board.as_str());
        ui.horizontal_wrapped(|ui| {
            ui.label("Port");
            let label = format!("Port of {title}");
            if let Some(new) = typed(ui, &old.port().to_string(), 64.0, "", &label) {
                let taken = new.trim().parse().ok().and_then(|port| {
                    why_taken(snapshot, board, SocketAddr::new(old.ip(), port), files)
                });
                let moved =
                    files.change(&format!("Moved {title} to port {new}"), outbox, |folder| {
                        folder.set_port(board.as_str(), old.port(), &new)?;
                        taken.map_or(Ok(()), Err)
                    });
                self.port_refusal = moved.err();
            }
            if let Some(why) = &self.port_refusal {
                dialog::error(ui, &capitalized(why));
            }
        });
    }
}

/// Why the broker of `board` cannot move to this address. It may have got that port already, in
/// place of one that was in use.
fn why_taken(
    snapshot: &Snapshot,
    board: &NodeName,
    address: SocketAddr,
    files: &Files,
) -> Option<String> {
    if snapshot.brokers().any(|(_, broker)| broker.name == *board && broker.port == address.port())
    {
        return None;
    }
    let is_in_use = files.keeper.as_ref()?.is_port_in_use(address);
    is_in_use.then(|| format!("port {} is in use by another program", address.port()))
}

fn show_switches(ui: &mut Ui, switches: &[NodeSwitch], node: &str) -> Option<NodeSwitch> {
    if switches.is_empty() {
        return None;
    }
    let sizes = theme::sizes(ui);
    let mut clicked = None;
    ui.horizontal_wrapped(|ui| {
        for &switch in switches {
            let face = SwitchFace { switch, node, sizes, is_short: false, subscriptions: "" };
            clicked = face.show(ui).or(clicked);
        }
    });
    clicked
}
