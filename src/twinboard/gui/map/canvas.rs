//! The [`Canvas`], with which the cards paint themselves and report clicks.
//!
//! Cards use no egui layout: they pass a rectangle, the `room`, and most helpers return the part of
//! it that is still free. The map reads the clicks from the canvas at the end of the frame.

use egui::{
    Align2, Color32, Id, Pos2, Rect, Response, Role, Sense, Stroke, StrokeKind, Ui, WidgetInfo,
    pos2, vec2,
};
use lucide_icons::Icon;
use twinboard_configuration::system::{CableName, NodeName, System};

use super::Request;
use super::Selection;
use super::look::Look;
use crate::gui::context::outbox::Outbox;
use crate::gui::context::view::ViewContext;
use crate::gui::style::text;
use crate::gui::style::tokens::{Palette, radius, space};
use crate::gui::texts::event_text::{self, Level};
use crate::gui::widgets::controls;
use std::collections::BTreeSet;
use std::sync::Arc;

/// One frame of the map.
pub(super) struct Canvas<'a> {
    pub ui: &'a Ui,
    pub palette: &'a Palette,
    pub look: Look,
    pub cx: &'a ViewContext,
    /// The system after the last edit, which a snapshot has only when its nodes have restarted.
    pub edited: Arc<System>,
    /// The nodes whose switches are shown so far.
    pub with_switches: BTreeSet<NodeName>,
    pub outbox: &'a Outbox,
    pub selected: Option<Selection>,
    /// Whether the cards have buttons that restart parts and switch the power. In a lesson they have not.
    pub has_buttons: bool,
    /// What the user has clicked in this frame.
    pub clicked: Option<Selection>,
    /// What the user has asked for in this frame.
    pub request: Option<Request>,
    /// The cables that are in slow motion, if they hold packets.
    pub slow: BTreeSet<CableName>,
    /// The places of the callouts so far.
    pub taken: Vec<Rect>,
    /// The program whose last message the user wants to follow.
    pub followed: Option<CableName>,
}

impl Canvas<'_> {
    /// Lets a click in `rect` select a part. `state` is for its accessible name.
    pub(super) fn select(
        &mut self,
        part: &Selection,
        rect: Rect,
        sense: Sense,
        name: &str,
        state: &str,
    ) -> Response {
        let response = self.ui.interact(rect, self.id(part), sense);
        let is_selected = self.selected.as_ref() == Some(part);
        response.widget_info(|| {
            WidgetInfo::selected(
                Role::ListBoxOption,
                true,
                is_selected,
                format!("Select {name}: {state}"),
            )
        });
        if response.gained_focus() {
            response.scroll_to_me(None);
        }
        if response.clicked() {
            self.clicked = Some(part.clone());
        }
        response
    }

    pub(super) fn id(&self, part: &Selection) -> Id {
        self.ui.scope_id().with(part)
    }

    /// Paints a card. Its outline shows whether it is selected, or under the pointer.
    pub(super) fn card(&self, part: &Selection, rect: Rect, fill: Color32, is_hovered: bool) {
        let is_board = matches!(part, Selection::Host(_));
        let stroke = match (self.selected.as_ref() == Some(part), is_hovered) {
            (true, _) => Stroke::new(2.0, self.palette.accent),
            (false, true) => Stroke::new(1.0, self.palette.field_edge),
            (false, false) => Stroke::new(1.0, self.palette.edge),
        };
        let radius = if is_board { radius::L } else { radius::M };
        self.ui.painter().rect(rect, radius, fill, stroke, StrokeKind::Inside);
    }

    /// Paints the longest of `texts` that fits into `room`, at its left edge. Returns the room that is left.
    pub(super) fn text<T: AsRef<str>>(
        &self,
        room: Rect,
        texts: &[T],
        font: egui::FontId,
        colour: Color32,
    ) -> Rect {
        let galley = text::longest(self.ui.painter(), texts, font, room.width());
        let used =
            text::put(self.ui.painter(), room.left_center(), Align2::LEFT_CENTER, galley, colour);
        room.with_min_x(used.right() + space::S)
    }

    /// Paints the longest of `texts` that fits into `room`, in a small font. If none fits, it paints nothing.
    pub(super) fn remark<T: AsRef<str>>(&self, room: Rect, texts: &[T], colour: Color32) {
        let font = self.look.sizes.small_font();
        if let Some(galley) = text::fitting(self.ui.painter(), texts, &font, room.width()) {
            text::put(self.ui.painter(), room.left_center(), Align2::LEFT_CENTER, galley, colour);
        }
    }

    /// Paints an icon at the left edge of `room`. Returns the room that is left.
    pub(super) fn icon(&self, room: Rect, icon: Icon, colour: Color32) -> Rect {
        let font = self.look.sizes.icon_font();
        let size = font.size;
        let centre = room.left_center() + vec2(size / 2.0, 0.0);
        text::icon(self.ui.painter(), centre, icon, font, colour);
        room.with_min_x(room.left() + size + radius::S)
    }

    /// Paints the dot of a state around `centre`.
    pub(super) fn dot(&self, centre: Pos2, level: Level) {
        controls::dot(
            self.ui.painter(),
            centre,
            level,
            event_text::state_colour(self.palette, level),
        );
    }

    /// The width of a chip with this text.
    pub(super) fn chip_width(&self, words: &str) -> f32 {
        let sizes = self.look.sizes;
        let galley = text::line(self.ui.painter(), words, sizes.small_font(), f32::INFINITY);
        galley.size().x + sizes.small + space::L
    }

    /// Paints a small tinted label at the left edge of `room`. Returns the room that is left.
    pub(super) fn chip(
        &self,
        room: Rect,
        icon: Icon,
        words: &str,
        (fill, colour): (Color32, Color32),
    ) -> Rect {
        let sizes = self.look.sizes;
        let painter = self.ui.painter();
        let rect = room.with_max_x((room.left() + self.chip_width(words)).min(room.right()));
        painter.rect_filled(rect, radius::S, fill);
        let font = egui::FontId { size: sizes.small, ..sizes.icon_font() };
        let left = rect.left() + radius::S;
        text::icon(painter, pos2(left + sizes.small / 2.0, rect.center().y), icon, font, colour);
        self.text(
            rect.with_min_x(left + sizes.small + space::XS),
            &[words],
            sizes.small_font(),
            colour,
        );
        room.with_min_x(rect.right() + space::XS)
    }

    /// The square for a button at the right edge of `room`, and the room that is left.
    pub(super) fn square_at_right(&self, room: Rect) -> (Rect, Rect) {
        let size = egui::Vec2::splat(self.look.sizes.target);
        let square = Align2::RIGHT_CENTER.anchor_size(room.right_center(), size);
        (square, room.with_max_x(square.left()))
    }
}

/// Takes a strip of this height from the top of `room`.
pub(super) fn take_top(room: &mut Rect, height: f32) -> Rect {
    let strip = room.with_max_y(room.top() + height);
    room.min.y += height;
    strip
}
