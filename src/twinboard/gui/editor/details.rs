//! Adds the editor's sections to the inspector: the form of the selected part, the findings, and
//! *Routes and losses*. The kind of the selected part decides which are shown.

use egui::{Id, Ui, UiBuilder};
use twinboard_configuration::system::{BridgeName, NodeName};
use twinboard_execution::world::Snapshot;
use twinboard_execution::world::snapshot::HostView;

use super::bridge;
use super::{Editor, SystemEditor};
use crate::gui::context::outbox::Outbox;
use crate::gui::map::Selection;
use crate::gui::widgets::controls;

/// The board that is selected, or the one that has the selected node.
pub(super) fn board_of<'a>(
    snapshot: &'a Snapshot,
    selected: Option<&Selection>,
) -> Option<&'a HostView> {
    match selected? {
        Selection::Host(name) => snapshot.hosts.iter().find(|host| host.name == *name),
        Selection::Node(name) => snapshot.node(name).map(|(host, _)| host),
        Selection::Cable(_) | Selection::Client(_) | Selection::Http(_) => None,
    }
}

impl SystemEditor {
    /// Shows the settings with which the inspector of a node begins.
    ///
    /// # Errors
    /// Why a switch cannot be changed.
    pub(crate) fn show_node(
        &mut self,
        ui: &mut Ui,
        snapshot: &Snapshot,
        node: &NodeName,
        with_switches: bool,
        outbox: &Outbox,
    ) -> Result<(), String> {
        let Some(editor) = self.editor.as_mut().filter(|editor| !editor.is_of_lesson()) else {
            return Ok(());
        };
        let before = editor.files.changes;
        let result =
            editor.node_form.show(ui, snapshot, node, with_switches, &mut editor.files, outbox);
        if editor.files.changes != before {
            editor.files_changed();
        }
        result
    }

    /// Shows the editor's sections for the selected part. Returns a bridge that was added.
    ///
    /// # Errors
    /// Why a change is not possible.
    pub(crate) fn show_details(
        &mut self,
        ui: &mut Ui,
        snapshot: &Snapshot,
        selected: Option<&Selection>,
        outbox: &Outbox,
    ) -> Result<Option<BridgeName>, String> {
        let Some(editor) = &mut self.editor else { return Ok(None) };
        if editor.is_of_lesson() {
            return Ok(None);
        }
        editor.follow(ui, snapshot, selected);
        let (has_form, is_about_files) = match selected {
            None => (false, true),
            Some(Selection::Host(_)) => (true, true),
            Some(Selection::Cable(name)) => {
                let is_bridge = snapshot.bridge_of(name).is_some();
                (is_bridge, is_bridge)
            }
            Some(Selection::Node(name)) => {
                // In simulated time, a program with sensors has no setting but those at the top.
                let has_more = snapshot.program(name).is_some_and(|(_, program)| {
                    program.setup.line().is_none()
                        && (program.setup.sensors.is_empty() || snapshot.lab.live.is_some())
                });
                (has_more, false)
            }
            Some(Selection::Client(_) | Selection::Http(_)) => (false, false),
        };
        let mut result = Ok(None);
        if has_form && controls::section(ui, "settings", "Settings", is_about_files) {
            // With an id of its own, a field keeps the focus when lines appear above it.
            let form = UiBuilder::new().scope_id(Id::unique("form of the selected part"));
            result =
                ui.scope_builder(form, |ui| editor.show_form(ui, snapshot, selected, outbox)).inner;
        }
        // Findings come some time after an edit, and must not move the form's buttons.
        if is_about_files {
            editor.show_findings(ui, false, outbox);
        }
        if is_about_files
            && controls::section(ui, "effects", "Routes and losses", selected.is_none())
        {
            editor.show_effects(ui, &snapshot.system);
        }
        result
    }
}

impl Editor {
    /// What can be changed of the selected part.
    fn show_form(
        &mut self,
        ui: &mut Ui,
        snapshot: &Snapshot,
        selected: Option<&Selection>,
        outbox: &Outbox,
    ) -> Result<Option<BridgeName>, String> {
        let before = self.files.changes;
        let result = match (selected, board_of(snapshot, selected)) {
            (Some(Selection::Cable(name)), _) => {
                let bridge = BridgeName::new(name.as_str());
                bridge::show(ui, snapshot, &bridge, &mut self.files, outbox).map(|()| None)
            }
            (Some(Selection::Node(name)), Some(host)) => {
                let own: Vec<_> = host.programs().filter(|program| program.name == *name).collect();
                self.board_form.read(host, &self.files);
                self.board_form
                    .show_programs(ui, snapshot, &own, &mut self.files, outbox)
                    .map(|()| None)
            }
            (_, Some(host)) => self.board_form.show(ui, snapshot, host, &mut self.files, outbox),
            (_, None) => Ok(None),
        };
        if self.files.changes != before {
            self.files_changed();
        }
        result
    }
}
