//! Divides the Lab among the bars, the map, the tabs and the inspector. The window's size decides
//! between three layouts. The *body* is all between the bars.
//!
//! ```text
//! +------------------+     +-------------------+     +-----------+
//! | header           |     | header            |     | header    |
//! | map              |     | map      | tabs   |     | Map, tabs |
//! | tabs | inspector |     | time bar          |     |           |
//! | time bar         |     | line              |     | time bar  |
//! | line             |     +-------------------+     | line      |
//! +------------------+       wide and low            +-----------+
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
const USEFUL_MAP: f32 = 240.0;
/// The part of the width or the height that the map has at first.
const MAP_PART: f32 = 0.6;
/// The tabs are beside the map only in a body of at least this width, in points.
const BESIDE_MIN_WIDTH: f32 = 1150.0;
/// Such a body must also be more than so many times as wide as it is high.
const BESIDE_MIN_RATIO: f32 = 2.9;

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

/// Where the tabs are.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum TabsPlace {
    BelowMap,
    BesideMap,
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
        self.map.has_windows = frame.cx.system.windows && !frame.is_one_window;
        let is_beside = size.x >= BESIDE_MIN_WIDTH && size.x > BESIDE_MIN_RATIO * size.y;
        let is_too_low = size.y < USEFUL_MAP + MIN_TABS.y && !is_beside;
        let is_small = self.is_teaching() || size.x < NARROW || is_too_low;
        self.has_inspector_pane = !is_small && !is_beside && size.x >= 2.0 * MIN_TABS.x;
        if self.has_inspector_pane && self.tab == Tab::Details {
            self.tab = Tab::default();
        }
        if is_small {
            self.show_map_as_tab(ui, bars.body, size.y, frame);
        } else {
            let place = if is_beside { TabsPlace::BesideMap } else { TabsPlace::BelowMap };
            self.show_map_and_tabs(ui, bars.body, size.y, place, frame);
        }
    }

    /// In a small window, the map is one of the tabs. It is arranged for a body of this `height`.
    fn show_map_as_tab(&mut self, ui: &mut Ui, body: Rect, height: f32, frame: FrameContext<'_>) {
        let (names, content) = body.split_top_bottom_at_y(body.top() + bar_height(ui));
        self.tab_names(ui, names, true, None);
        let room = Room { width: body.width(), heights: Rangef::point(height - names.height()) };
        let arranged = self.map.arrange(ui, frame.cx, room);
        if self.covers_map {
            self.map.callouts.unplaced = None;
            self.tab_content(ui, content, frame);
        } else {
            self.show_map(ui, content, arranged, frame);
        }
    }

    /// Shows the map and the tabs at the same time. The map is arranged for a body of this `height`.
    fn show_map_and_tabs(
        &mut self,
        ui: &mut Ui,
        body: Rect,
        height: f32,
        place: TabsPlace,
        frame: FrameContext<'_>,
    ) {
        let size = egui::vec2(body.width(), height);
        let room = |width, heights| Room { width, heights };
        let is_beside = place == TabsPlace::BesideMap;
        self.covers_map = false;
        // The axis along which the room is divided: 0 for x, 1 for y.
        let axis = usize::from(!is_beside);
        // Three lengths of the map along that axis: the most that the tabs leave it, what the user
        // has dragged it to, and what it gets unless its content needs more.
        let most = (size[axis] - MIN_TABS[axis]).max(MIN_MAP[axis]);
        let chosen =
            self.split.part.map(|part| (part * size[axis]).clamp(MIN_MAP[axis], most).round());
        let usual = chosen.unwrap_or((MAP_PART * size[axis]).min(most).round());
        let (arranged, (map, tabs)) = if is_beside {
            let arranged = self.map.arrange(ui, frame.cx, room(usual, Rangef::point(size.y)));
            (arranged, body.split_left_right_at_x(body.left() + usual))
        } else {
            // Unless the user has chosen a height, the map may grow by a tenth to enlarge its
            // cards, and up to `most` before they must show less.
            let heights =
                Rangef::new(chosen.unwrap_or((usual * 1.1).min(most)), chosen.unwrap_or(most));
            let arranged = self.map.arrange(ui, frame.cx, room(size.x, heights));
            let height = arranged.height.clamp(usual, heights.max.max(usual));
            (arranged, body.split_top_bottom_at_y(body.top() + height))
        };
        let tabs = if self.split.is_large { body } else { tabs };
        if !self.split.is_large {
            self.show_map(ui, map, arranged, frame);
        }
        let is_inspecting = self.has_inspector_pane && self.inspected(frame).is_some();
        let inspector_left = if is_inspecting { tabs.center().x.round() } else { tabs.right() };
        let (left, inspector) = tabs.split_left_right_at_x(inspector_left);
        let (names, content) = left.split_top_bottom_at_y(tabs.top() + bar_height(ui));
        let dragged = self.tab_names(ui, names, false, Some(axis));
        if dragged != 0.0 && !self.split.is_large {
            self.split.part = Some((map.size()[axis] + dragged) / size[axis]);
        }
        self.tab_content(ui, content, frame);
        if is_inspecting {
            self.inspector_pane(ui, inspector, frame);
            if self.map.selected.is_none() {
                ui.ctx().request_repaint();
            }
        }
        let edge = if is_beside { tabs.left_bottom() } else { tabs.right_top() };
        ui.painter().line_segment([tabs.left_top(), edge], (1.0, theme::palette(ui).edge));
    }
}
