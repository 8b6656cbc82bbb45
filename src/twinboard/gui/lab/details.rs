//! Places the [`inspector`]. It takes the right half of the Lab's lower pane, or the *Details* tab
//! in a window without room for that.

use egui::{Align2, Key, Rect, ScrollArea, Ui, vec2};
use lucide_icons::Icon;
use twinboard_configuration::system::CableName;

use super::tabs::Tab;
use super::{FrameContext, Lab};
use crate::gui::map::{Request, Selection};
use crate::gui::panels::inspector::{self, Section};
use crate::gui::style::theme;
use crate::gui::style::tokens::space;
use crate::gui::widgets::button::Button;
use crate::gui::widgets::controls;

/// The greatest width of the inspector's content, in points.
const MAX_WIDTH: f32 = 720.0;

impl Lab {
    /// Selects a part, and shows it in the inspector.
    pub(super) fn select(&mut self, part: Selection) {
        self.map.selected = Some(part);
        if !self.has_inspector_pane {
            self.open_details_tab();
        }
    }

    pub(super) fn open_details_tab(&mut self) {
        if self.tab != Tab::Details {
            self.tab_before_details = std::mem::replace(&mut self.tab, Tab::Details);
        }
    }

    /// Ends the selection. Where the details are a tab, that leads back to the map.
    fn close_details(&mut self, ui: &Ui) {
        self.map.selected = None;
        if self.tab == Tab::Details {
            self.tab = self.tab_before_details;
            self.covers_map = false;
        }
        ui.ctx().request_repaint();
    }

    /// The selected part, if the system still has it.
    pub(super) fn inspected(&self, frame: FrameContext<'_>) -> Option<Selection> {
        self.map.selected.clone().filter(|part| inspector::exists(frame.cx, part))
    }

    pub(super) fn inspector_pane(&mut self, ui: &mut Ui, rect: Rect, frame: FrameContext<'_>) {
        let palette = theme::palette(ui);
        ui.painter().rect_filled(rect, 0.0, palette.card);
        ui.painter().vline(rect.left() + 0.5, rect.y_range(), (1.0, palette.edge));
        let inner = rect.shrink2(vec2(space::L, 0.0)).with_min_y(rect.top() + space::S);
        controls::show_in(ui, "inspector", inner, |ui| {
            ui.set_clip_rect(rect);
            self.details(ui, frame);
        });
    }

    /// The state and the buttons of the selected part, with its settings.
    pub(super) fn details(&mut self, ui: &mut Ui, frame: FrameContext<'_>) {
        let is_busy = ui.ctx().text_edit_focused()
            || ui.ctx().any_popup_open()
            || ui.memory(|memory| memory.top_modal_layer().is_some());
        let selected = self.inspected(frame);
        let pass = ui.ctx().cumulative_pass_nr();
        let last = self.last_details.replace((selected.clone(), pass));
        let was_open =
            last.is_some_and(|(part, last_pass)| part == selected && last_pass + 1 == pass);
        let mut area = ScrollArea::vertical().auto_shrink(false).min_scrolled_height(0.0);
        if !was_open {
            area = area.vertical_scroll_offset(0.0);
        }
        area.show(ui, |ui| {
            ui.set_max_width(ui.available_width().min(MAX_WIDTH));
            // Each part has its own open sections.
            ui.push_id(&selected, |ui| self.column(ui, selected.as_ref(), frame));
            ui.add_space(space::S);
        });
        // Escape closes the details, unless it has just left a field or a menu. These have lost the focus by now, so the
        // last frame counts, too.
        let was_busy = std::mem::replace(&mut self.is_inspector_busy, is_busy);
        if !is_busy && !was_busy && ui.input(|input| input.key_pressed(Key::Escape)) {
            self.close_details(ui);
        }
    }

    /// Shows the sections of the inspector one below the other.
    fn column(&mut self, ui: &mut Ui, selected: Option<&Selection>, frame: FrameContext<'_>) {
        let FrameContext { cx, outbox, .. } = frame;
        // The part that a click in the inspector selects.
        let mut next = None;
        if let Some(part) = selected {
            let close = Button::symbol(Icon::X, "Close the details");
            let corner = ui.max_rect().right_top();
            let place = Align2::RIGHT_TOP.anchor_size(corner, close.size(ui));
            if close.show_at(ui, ui.scope_id().with("close"), place).clicked() {
                self.close_details(ui);
            }
            if let Selection::Node(node) = part {
                inspector::heading(ui, cx.name_of(node.as_str()));
                // The switches of a built-in program do not apply to a client in its place.
                let with_switches = cx.successor(node).is_none()
                    && (self.covers_map || !self.map.with_switches.contains(node));
                if let Err(why) = self.editor.show_node(ui, cx, node, with_switches, outbox) {
                    self.line.failure = Some(why);
                }
            }
            next = inspector::show(ui, cx, part, Section::Main, outbox);
            self.slow_motion_button(ui, part, frame);
            self.testing.show(ui, part, frame);
            next = inspector::show(ui, cx, part, Section::More, outbox).or(next);
        } else {
            controls::remark(ui, "Click a board, a broker, a program or a bridge on the map.");
        }
        match self.editor.show_details(ui, cx, selected, outbox) {
            Ok(None) => {}
            Ok(Some(bridge)) => next = Some(Selection::Cable(CableName::new(bridge.as_str()))),
            Err(why) => self.line.failure = Some(why),
        }
        if next.is_some() {
            self.map.selected = next;
        }
    }

    /// Shows the button *Slow motion* of a bridge that the map draws as a plain wire, which has no room for it.
    fn slow_motion_button(&mut self, ui: &mut Ui, part: &Selection, frame: FrameContext<'_>) {
        let Selection::Cable(cable) = part else { return };
        let is_slow = frame.cx.cables.iter().any(|view| view.name == *cable && view.is_holding());
        let button =
            Button::choice("Slow motion", is_slow).icon(Icon::Snail).of(&format!("on {cable}"));
        let button = button.hint("Step through the handshake of each message");
        if self.map.is_too_full_for_cable_cards()
            && !self.has_bridge_buttons
            && frame.cx.bridge_of(cable).is_some()
            && button.clicked(ui)
        {
            self.handle_map_request(ui, Request::SlowMotion(cable.clone(), !is_slow), frame);
        }
    }
}
