//! Shows the tab bar of the Lab, and lets the panel of the chosen tab draw itself. The bar is also
//! the handle that divides the room between the tabs and the map. In a small window, the map is one
//! of the tabs.

use egui::{CursorIcon, Rect, Sense, Ui, pos2, vec2};
use lucide_icons::Icon;

use super::regions::paint_bar;
use super::{FrameContext, Lab};
use crate::gui::style::theme;
use crate::gui::style::tokens::{NARROW, space};
use crate::gui::widgets::button::{self, Button};
use crate::gui::widgets::controls;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(super) enum Tab {
    #[default]
    Timeline,
    Details,
    Topics,
    Packets,
    Console,
    Files,
}

/// Each tab with its name and its tooltip.
const TABS: [(Tab, &str, &str); 6] = [
    (
        Tab::Timeline,
        "Timeline",
        "The true and the displayed states, the connections, and the faults over time",
    ),
    (
        Tab::Details,
        "Details",
        "The state, the buttons and the settings of the part that is selected on the map",
    ),
    (Tab::Topics, "Topics", "What each broker has, and what is queued in its sessions"),
    (Tab::Packets, "Packets", "Every packet, as an arrow between its ends"),
    (Tab::Console, "Console", "Type mosquitto_pub and mosquitto_sub lines"),
    (Tab::Files, "Files", "The text of the config files and of the scenario"),
];

impl Lab {
    /// Shows the names of the tabs in `rect`. `has_map` makes the map one of them. Otherwise the bar
    /// can be dragged up and down, and this returns how far it was dragged.
    pub(super) fn tab_names(
        &mut self,
        ui: &Ui,
        rect: Rect,
        has_map: bool,
        frame: FrameContext<'_>,
    ) -> f32 {
        paint_bar(ui, rect, theme::palette(ui).card, rect.bottom() - 0.5);
        let id = ui.scope_id().with("tabs");
        let mut dragged = 0.0;
        if !has_map {
            let bar = ui.interact(rect, id, Sense::DRAG);
            dragged = bar.on_hover_cursor(CursorIcon::ResizeVertical).drag_delta().y;
        }
        // `None` stands for the map, here and in `all`.
        let shown = if has_map && !self.covers_map { None } else { Some(self.tab) };
        let mut all = Vec::new();
        if has_map {
            all.push((None, Button::tab("Map", shown.is_none())));
        }
        for (tab, text, hint) in TABS {
            if tab == Tab::Details && self.has_inspector_pane {
                continue;
            }
            all.push((Some(tab), Button::tab(text, shown == Some(tab)).hint(hint)));
        }
        let needed: f32 = all.iter().map(|(_, button)| button.size(ui).x).sum();
        let for_size_button = if has_map { 0.0 } else { theme::sizes(ui).control + space::M };
        let room = rect.width() - for_size_button;
        let gap = ((room - needed) / 8.0).clamp(0.0, space::M);
        let mut left = rect.left() + gap;
        for (index, (tab, button)) in all.into_iter().enumerate() {
            let place =
                Rect::from_min_size(pos2(left, rect.top()), vec2(button.size(ui).x, rect.height()));
            left = place.right() + gap;
            if button.show_at(ui, id.with(index), place).clicked() {
                if tab == Some(Tab::Details) {
                    self.open_details_tab();
                }
                self.tab = tab.unwrap_or(self.tab);
                self.covers_map = tab.is_some();
                self.console.wants_focus = tab == Some(Tab::Console);
                // The tables of these tabs need the whole width, so the inspector closes.
                if self.has_inspector_pane && matches!(tab, Some(Tab::Topics | Tab::Packets)) {
                    self.map.selected = None;
                }
            }
        }
        let beside_tabs = rect.with_min_x(left + space::M).with_max_x(rect.left() + room);
        let beside_tabs = self.show_bridge_buttons(ui, beside_tabs, frame);
        let margin = (rect.height() - theme::sizes(ui).control) / 2.0;
        self.ladder.room_in_tab_bar =
            (!theme::sizes(ui).is_touch()).then(|| beside_tabs.shrink2(vec2(0.0, margin)));
        if !has_map {
            let button = if self.split.is_large {
                Button::symbol(Icon::Minimize2, "Show the map again")
            } else {
                Button::symbol(Icon::Maximize2, "Give the tabs the whole window")
            };
            let room = rect.with_max_x(rect.right() - space::M);
            if button::row_at_right(ui, id.with("size"), room, vec![button])[0].clicked() {
                self.split.is_large = !self.split.is_large;
            }
        }
        dragged
    }

    /// Shows the chosen tab in `rect`.
    pub(super) fn tab_content(&mut self, ui: &mut Ui, rect: Rect, frame: FrameContext<'_>) {
        let FrameContext { cx, outbox, .. } = frame;
        ui.painter().rect_filled(rect, 0.0, theme::palette(ui).card);
        let side = if rect.width() < NARROW { space::M } else { space::L };
        let inner = rect.shrink2(vec2(side, 0.0)).with_min_y(rect.top() + space::S);
        controls::show_in(ui, "tab", inner, |ui| {
            ui.set_clip_rect(rect);
            match self.tab {
                Tab::Details => self.details(ui, frame),
                Tab::Topics => {
                    let folder = match self.editor.folder() {
                        Some((folder, _)) if !self.is_teaching() => Some(folder),
                        _ => None,
                    };
                    if let Some(hops) = self.topics.show(ui, cx, folder, outbox) {
                        self.map.traffic.show_hops(ui, &hops);
                    }
                    if let Some(tile) = self.topics.new_tile.take() {
                        self.line.failure = self.editor.add_tile(&tile, outbox).err();
                    }
                }
                Tab::Timeline => {
                    if let Some(number) = self.timeline.show(ui, cx, outbox) {
                        self.tab = Tab::Packets;
                        self.slow_motion.shows_rows = self.slow_motion.has_holding_cable();
                        self.ladder.show_entry(number);
                    }
                }
                Tab::Packets
                    if self.slow_motion.has_holding_cable() && !self.slow_motion.shows_rows =>
                {
                    self.show_handshake(ui, frame, false);
                }
                Tab::Packets => self.ladder.show(ui, cx),
                Tab::Console => self.console.show(ui, cx, outbox),
                Tab::Files => {
                    self.editor.show_files(ui, cx, self.map.selected.as_ref(), outbox);
                }
            }
        });
    }
}
