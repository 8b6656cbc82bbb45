//! Offers *Cut*, *Mend* and *Slow motion* while a tab hides the map. They stand in the tab bar, or in
//! the menu if that has no room, as on a phone.

use egui::{Rect, Ui};
use twinboard_execution::world::Snapshot;
use twinboard_execution::world::snapshot::{CableState, CableView};

use super::{FrameContext, Lab};
use crate::gui::boards::keys::cut_or_mend;
use crate::gui::map::{Request, Selection};
use crate::gui::style::theme;
use crate::gui::style::tokens::space;
use crate::gui::widgets::{button, cable_buttons};

impl Lab {
    /// The bridge for which the buttons are offered now: the selected one, or else one that is in
    /// slow motion or cut, or else the only one.
    pub(super) fn hidden_bridge<'a>(&self, snapshot: &'a Snapshot) -> Option<&'a CableView> {
        if self.is_teaching() || !(self.covers_map || self.split.is_large) {
            return None;
        }
        let bridges = snapshot.cables.iter().filter(|cable| {
            snapshot.bridge_of(&cable.name).is_some()
                && !snapshot.system.is_remote_bridge(cable.name.as_str())
        });
        let bridges: Vec<_> = bridges.collect();
        let is_selected =
            |cable: &CableView| self.map.selected == Some(Selection::Cable(cable.name.clone()));
        let find = |fits: &dyn Fn(&CableView) -> bool| bridges.iter().copied().find(|it| fits(it));
        find(&is_selected)
            .or_else(|| find(&CableView::is_holding))
            .or_else(|| find(&|cable| cable.state != CableState::Whole))
            .or_else(|| find(&|_| bridges.len() == 1))
    }

    /// Shows the buttons at the right edge of `room` if they fit, and returns the room that is left.
    pub(super) fn show_bridge_buttons(
        &mut self,
        ui: &Ui,
        room: Rect,
        frame: FrameContext<'_>,
    ) -> Rect {
        self.has_bridge_buttons = false;
        let Some(cable) = self.hidden_bridge(frame.cx) else { return room };
        let sizes = theme::sizes(ui);
        let name = frame.cx.name_of(cable.name.as_str());
        let buttons = vec![
            cable_buttons::slow_motion(ui, name, cable.is_holding(), sizes, f32::INFINITY),
            cable_buttons::cut(ui, name, cable.state != CableState::Whole, sizes),
        ];
        let row = room.with_max_x(room.right() - space::S);
        let width = button::row_width(ui, &buttons);
        if width > row.width() {
            return room;
        }
        self.has_bridge_buttons = true;
        let responses =
            button::row_at_right(ui, ui.scope_id().with("bridge buttons"), row, buttons);
        if responses[0].clicked() {
            self.toggle_slow_motion(ui, cable, frame);
        }
        if cable_buttons::is_single_click(&responses[1]) {
            cut_or_mend(frame.cx, &cable.name, frame.outbox);
        }
        room.with_max_x(row.right() - width - space::M)
    }

    pub(super) fn toggle_slow_motion(
        &mut self,
        ui: &Ui,
        cable: &CableView,
        frame: FrameContext<'_>,
    ) {
        let request = Request::SlowMotion(cable.name.clone(), !cable.is_holding());
        self.handle_map_request(ui, request, frame);
    }
}
