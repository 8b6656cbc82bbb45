//! The place of the inspector: the right half of the lower pane while a part is selected, or the tab *Details* in a window without
//! room for that.

use egui::{Align2, Key, Rect, ScrollArea, Ui, vec2};
use lucide_icons::Icon;

use super::tabs::Tab;
use super::{Lab, Now};
use crate::gui::map::{Request, Selection};
use crate::gui::panels::inspector::{self, Section};
use crate::gui::widgets::button::Button;
use crate::gui::widgets::tokens::space;
use crate::gui::widgets::{controls, theme};
use crate::system::CableName;

/// In points.
const MAX_WIDTH: f32 = 720.0;

impl Lab {
    /// Selects a part, and shows it in the inspector.
    pub(super) fn select(&mut self, part: Selection) {
        self.map.selected = Some(part);
        if !self.has_inspector_pane {
            self.tab = Tab::Details;
        }
    }

    /// The selected part, if the system still has it.
    pub(super) fn inspected(&self, now: Now<'_>) -> Option<Selection> {
        self.map.selected.clone().filter(|part| inspector::exists(now.cx, part))
    }

    pub(super) fn inspector_pane(&mut self, ui: &mut Ui, rect: Rect, now: Now<'_>) {
        let palette = theme::palette(ui);
        ui.painter().rect_filled(rect, 0.0, palette.card);
        ui.painter().vline(rect.left() + 0.5, rect.y_range(), (1.0, palette.edge));
        let is_busy = ui.ctx().text_edit_focused()
            || ui.ctx().any_popup_open()
            || ui.memory(|own| own.top_modal_layer().is_some());
        let inner = rect.shrink2(vec2(space::L, 0.0)).with_min_y(rect.top() + space::S);
        controls::show_in(ui, "inspector", inner, |ui| {
            ui.set_clip_rect(rect);
            self.details(ui, now);
        });
        // In a field, this key only leaves the field, which has lost the focus by now.
        let was_busy = std::mem::replace(&mut self.is_inspector_busy, is_busy);
        if !is_busy && !was_busy && ui.input(|input| input.key_pressed(Key::Escape)) {
            self.map.selected = None;
        }
    }

    /// The state and the buttons of the selected part, with its settings.
    pub(super) fn details(&mut self, ui: &mut Ui, now: Now<'_>) {
        let selected = self.inspected(now);
        // Each part has its own place in the scroll area, and its own open sections.
        let area =
            ScrollArea::vertical().id_salt(&selected).auto_shrink(false).min_scrolled_height(0.0);
        area.show(ui, |ui| {
            ui.set_max_width(ui.available_width().min(MAX_WIDTH));
            ui.push_id(&selected, |ui| self.column(ui, selected.as_ref(), now));
            ui.add_space(space::S);
        });
    }

    fn column(&mut self, ui: &mut Ui, selected: Option<&Selection>, now: Now<'_>) {
        let (Now { cx, outbox, .. }, mut next) = (now, None);
        if let Some(part) = selected {
            let (close, corner) =
                (Button::symbol(Icon::X, "Close the inspector"), ui.max_rect().right_top());
            let place = Align2::RIGHT_TOP.anchor_size(corner, close.size(ui));
            if self.has_inspector_pane
                && close.show_at(ui, ui.scope_id().with("close"), place).clicked()
            {
                self.map.selected = None;
            }
            next = inspector::show(ui, cx, (part, Section::Main), outbox);
            self.slow_motion(ui, part, now);
            self.testing.show(ui, part, now);
            next = inspector::show(ui, cx, (part, Section::More), outbox).or(next);
        } else {
            controls::remark(ui, "Click a board, a broker, a program or a bridge on the map.");
        }
        match self.rules.show_details(ui, cx, selected, outbox) {
            Ok(bridge) => {
                next = bridge.map(|own| Selection::Cable(CableName::new(own.as_str()))).or(next);
            }
            Err(why) => self.line.failure = Some(why),
        }
        self.map.selected = next.or(self.map.selected.take());
    }

    /// A wire has no room for the button that an open card has.
    fn slow_motion(&mut self, ui: &mut Ui, part: &Selection, now: Now<'_>) {
        let Selection::Cable(cable) = part else { return };
        let is_slow = self.map.is_slow(cable);
        let button =
            Button::choice("Slow motion", is_slow).icon(Icon::Snail).of(&format!("on {cable}"));
        let button = button.hint("Show each packet on its way, so that you can click it");
        if self.map.has_wires() && now.cx.bridge_of(cable).is_some() && button.clicked(ui) {
            self.request(ui, Request::SlowMotion(cable.clone(), !is_slow), now);
        }
    }
}
