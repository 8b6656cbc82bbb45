//! Finds room for the details of the row that is selected in the *Packets* tab. A packet of a
//! message has the diagram of its handshake besides, which covers the rows in a low pane.

use egui::{Frame, Key, Margin, Panel, Ui};
use twinboard_execution::trace::Entry;
use twinboard_execution::world::reading::handshake::Handshake;

use super::{LadderView, details, row_id};
use crate::gui::boards::keys::is_pressed;
use crate::gui::context::view::ViewContext;
use crate::gui::widgets::handshake::HandshakeDiagram;

// All of these are in points.
/// From this width on, the fields are beside the rows or the diagram.
const WIDE: f32 = 800.0;
const FIELDS_WIDTH: f32 = 380.0;
const FIELDS_WIDTH_AT_DIAGRAM: f32 = 270.0;
/// The least height of the fields below the rows: two lines.
const FIELDS_MIN_HEIGHT: f32 = 42.0;
const DIAGRAM_HEIGHT: f32 = 240.0;

impl LadderView {
    /// Shows the selected packet's handshake, if it has one. Returns whether the rows have room left.
    pub(super) fn show_handshake(&mut self, ui: &mut Ui, cx: &ViewContext) -> bool {
        let Some(entry) = self.selected.and_then(|number| cx.entries.get(number)) else {
            return true;
        };
        let Some(handshake) = self.handshake.clone() else { return true };
        if ui.available_width() >= WIDE && ui.available_height() >= 2.0 * DIAGRAM_HEIGHT {
            let panel =
                Panel::bottom("ladder handshake").exact_size(DIAGRAM_HEIGHT).resizable(false);
            let frame = Frame::new().inner_margin(Margin { top: 6, ..Margin::ZERO });
            panel.frame(frame).show(ui, |ui| self.show_diagram(ui, cx, entry, &handshake));
            return true;
        }
        self.show_diagram(ui, cx, entry, &handshake);
        false
    }

    fn show_diagram(
        &mut self,
        ui: &mut Ui,
        cx: &ViewContext,
        entry: &Entry,
        handshake: &Handshake,
    ) {
        // The selected row may be hidden, so the button that closes the details takes its focus.
        let close = details::close_id();
        if ui.memory(|memory| memory.has_focus(row_id(entry.number))) {
            ui.memory_mut(|memory| memory.request_focus(close));
        }
        self.show_fields(ui, cx, entry);
        if ui.memory(|memory| memory.has_focus(close)) {
            if self.selected.is_none() {
                ui.memory_mut(|memory| memory.request_focus(row_id(entry.number)));
            } else if let Some(number) = self.neighbour(ui, close, entry.number) {
                self.show_entry(number);
            }
        }
        let told = &handshake.explain(cx, &[]);
        let current = told.steps.iter().position(|step| step.entry == Some(entry.number));
        let column = |end| self.columns.iter().position(|column| column == end);
        let ends = column(handshake.first.sender()).zip(column(handshake.first.receiver()));
        let is_mirrored = ends.is_some_and(|(sender, receiver)| sender > receiver);
        let system = &cx.system;
        HandshakeDiagram { system, handshake, told, current, is_mirrored, is_large: false }
            .show(ui);
    }

    /// Shows the fields at the right or at the bottom of `ui`.
    pub(super) fn show_fields(&mut self, ui: &mut Ui, cx: &ViewContext, entry: &Entry) {
        let (panel, margin) = if ui.available_width() >= WIDE {
            let width =
                if self.handshake.is_some() { FIELDS_WIDTH_AT_DIAGRAM } else { FIELDS_WIDTH };
            (
                Panel::right("ladder details beside").exact_size(width),
                Margin { left: 8, ..Margin::ZERO },
            )
        } else {
            let part = if self.handshake.is_some() { 0.35 } else { 0.45 };
            let height = (ui.available_height() * part).max(FIELDS_MIN_HEIGHT);
            (
                Panel::bottom("ladder details below").exact_size(height),
                Margin { top: 6, ..Margin::ZERO },
            )
        };
        let selected = panel
            .frame(Frame::new().inner_margin(margin))
            .show_separator_line(false)
            .resizable(false)
            .show(ui, |ui| {
                details::show(ui, cx, entry, self.message.as_ref(), self.handshake.as_ref())
            })
            .inner;
        match selected.filter(|_| !is_pressed(ui, Key::Escape)) {
            None => self.close_details(),
            Some(number) if number != entry.number => self.show_entry(number),
            Some(_) => {}
        }
    }
}
