//! Divides the Lab among the bars, the map, the tabs and the inspector. The *body* is all between
//! the bars. In a low or narrow window, the map is one of the tabs.
//!
//! ```text
//! +------------------+     +-----------+
//! | header           |     | header    |
//! | map              |     | Map, tabs |
//! | tabs | inspector |     |           |
//! | time bar         |     | time bar  |
//! | line             |     | line      |
//! +------------------+     +-----------+
//! ```

use egui::{Color32, Rangef, Rect, Ui, Vec2};

use super::notice::Notice;
use super::tabs::Tab;
use super::{FrameContext, Lab};
use crate::gui::map::Room;
use crate::gui::style::theme;
use crate::gui::style::tokens::{NARROW, space};

/// The least size of the map, and of the tabs with their names; in points.
pub(super) const MIN_MAP: Vec2 = egui::vec2(400.0, 150.0);
const MIN_TABS: Vec2 = egui::vec2(440.0, 176.0);
/// A lower map could not show a board with two programs, so it gets a tab of its own; in points.
const USEFUL_MAP: f32 = 270.0;
/// The part of the height that the map has at first.
const MAP_PART: f32 = 0.6;

/// The bars of the window, and the room between them.
#[derive(Debug)]
pub(super) struct Bars {
    pub header: Rect,
    pub body: Rect,
    pub time: Rect,
    pub line: Rect,
    /// How much of the body a long notice has taken. The map does not rearrange itself for that.
    borrowed: f32,
}

/// How the user has divided the room between the map and the tabs.
#[derive(Debug, Default)]
pub(super) struct Split {
    /// The part that the map has, from 0 to 1; `None` until the user drags the bar of the tabs.
    part: Option<f32>,
    /// Whether the tabs have the room of the map, too.
    pub is_large: bool,
}

/// The height of a bar with one row of buttons.
pub(super) fn bar_height(ui: &Ui) -> f32 {
    let sizes = theme::sizes(ui);
    sizes.control + if sizes.is_touch() { space::XS } else { space::M }
}

/// Divides all of `ui` into the bars and the body.
pub(super) fn bars(ui: &Ui, notice: Option<&Notice>, has_time_bar: bool) -> Bars {
    let all = ui.available_rect_before_wrap();
    let usual = notice.map_or(0.0, |_| Notice::usual_height(ui, all.width()));
    let needed = notice.map_or(0.0, |notice| notice.height(ui, all.width()));
    let (header, rest) = all.split_top_bottom_at_y(all.top() + bar_height(ui).max(2.0 * space::XL));
    let (rest, line) = rest.split_top_bottom_at_y(rest.bottom() - needed.min(rest.height() / 2.0));
    let time = if has_time_bar { bar_height(ui) } else { 0.0 };
    let (body, time) = rest.split_top_bottom_at_y(rest.bottom() - time);
    Bars { header, body, time, line, borrowed: line.height() - usual }
}

/// Fills a bar, and draws a line along its edge at `y`.
pub(super) fn paint_bar(ui: &Ui, rect: Rect, fill: Color32, y: f32) {
    ui.painter().rect_filled(rect, 0.0, fill);
    ui.painter().hline(rect.x_range(), y, (1.0, theme::palette(ui).edge));
}

impl Lab {
    /// Shows the map, the tabs and the inspector.
    pub(super) fn show_body(&mut self, ui: &mut Ui, bars: &Bars, frame: FrameContext<'_>) {
        let size = bars.body.size() + egui::vec2(0.0, bars.borrowed);
        self.map.edited = self.editor.files().and_then(|files| files.running_system.clone());
        self.map.can_build = self.editor.can_build() && !self.is_teaching();
        let is_low = size.y < USEFUL_MAP + MIN_TABS.y;
        let is_small = self.is_teaching() || size.x < NARROW || is_low;
        self.has_inspector_pane = !is_small && size.x >= 2.0 * MIN_TABS.x;
        if self.has_inspector_pane && self.tab == Tab::Details {
            self.tab = self.tab_before_details;
        }
        if is_small {
            self.show_map_as_tab(ui, bars.body, size.y, frame);
        } else {
            self.show_map_and_tabs(ui, bars.body, size.y, frame);
        }
    }

    /// In a small window, the map is one of the tabs. It is arranged for a body of this `height`.
    fn show_map_as_tab(&mut self, ui: &mut Ui, body: Rect, height: f32, frame: FrameContext<'_>) {
        // Below the header, the names of the tabs need no more height than a button.
        let names_height = theme::sizes(ui).control + space::XS;
        let (names, content) = body.split_top_bottom_at_y(body.top() + names_height);
        self.tab_names(ui, names, true, frame);
        let room = Room { width: body.width(), heights: Rangef::point(height - names.height()) };
        let arranged = self.map.arrange(ui, frame.cx, room);
        if self.covers_map {
            self.map.callouts.go_without_map(ui.ctx());
            self.tab_content(ui, content, frame);
        } else {
            self.show_map(ui, content, arranged, frame);
        }
    }

    /// Shows the map above the tabs. It is arranged for a body of this `height`.
    fn show_map_and_tabs(&mut self, ui: &mut Ui, body: Rect, height: f32, frame: FrameContext<'_>) {
        self.covers_map = false;
        // Three heights of the map: the most that the tabs leave it, what the user has dragged it
        // to, and what it gets unless its content needs more.
        let most = (height - MIN_TABS.y).max(MIN_MAP.y);
        let chosen = self.split.part.map(|part| (part * height).clamp(MIN_MAP.y, most).round());
        let usual = chosen.unwrap_or((MAP_PART * height).min(most).round());
        // Unless the user has chosen a height, the map may grow by a tenth to enlarge its cards, and
        // up to `most` before they must show less.
        let heights =
            Rangef::new(chosen.unwrap_or((usual * 1.1).min(most)), chosen.unwrap_or(most));
        let arranged = self.map.arrange(ui, frame.cx, Room { width: body.width(), heights });
        let map_height = arranged.height.clamp(usual, heights.max.max(usual));
        let (map, tabs) = body.split_top_bottom_at_y(body.top() + map_height);
        let tabs = if self.split.is_large { body } else { tabs };
        if self.split.is_large {
            self.map.callouts.go_without_map(ui.ctx());
        } else {
            self.show_map(ui, map, arranged, frame);
        }
        let is_inspecting = self.has_inspector_pane && self.inspected(frame).is_some();
        let inspector_left = if is_inspecting { tabs.center().x.round() } else { tabs.right() };
        let (left, inspector) = tabs.split_left_right_at_x(inspector_left);
        let (names, content) = left.split_top_bottom_at_y(tabs.top() + bar_height(ui));
        let dragged = self.tab_names(ui, names, false, frame);
        if dragged != 0.0 && !self.split.is_large {
            self.split.part = Some((map.height() + dragged) / height);
        }
        self.tab_content(ui, content, frame);
        if is_inspecting {
            self.inspector_pane(ui, inspector, frame);
        }
        ui.painter().hline(tabs.x_range(), tabs.top(), (1.0, theme::palette(ui).edge));
    }
}
