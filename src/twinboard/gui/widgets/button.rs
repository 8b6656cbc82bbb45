//! All windows use this button in place of egui's. It has a text, an icon or both, and a name for
//! screen readers and tests. It can be measured before it is shown, so that a bar can choose the
//! buttons that fit. For example: `Button::primary("Start").icon(Icon::Play).clicked(ui)`.

use std::borrow::Cow;
use std::sync::Arc;
use std::time::Duration;

use egui::{
    Align2, Color32, CursorIcon, Galley, Id, Rect, Response, Role, Sense, Stroke, StrokeKind, Ui,
    Vec2, WidgetInfo, pos2, vec2,
};
use lucide_icons::Icon;

use crate::gui::style::tokens::{Palette, Sizes, radius, space};
use crate::gui::style::{text, theme};
use crate::gui::texts::event_text;
use crate::gui::texts::event_text::Level;

/// How long a button says that it has copied something, in seconds.
const COPIED_TIME: f64 = 2.5;

/// The role of a button, which decides its look.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Rank {
    /// Filled: the next step. A dialog or a card has at most one.
    Primary,
    Normal,
    /// Without a background, in bars and beside titles.
    Quiet,
    /// A row of a menu or a list.
    Item,
    /// One of several choices, and whether it is the chosen one.
    Choice(bool),
    /// A tab, and whether it is the chosen one.
    Tab(bool),
    /// A state, which leads to its details.
    Badge(Level),
}

#[derive(Debug, Clone)]
#[must_use]
pub(crate) struct Button<'a> {
    text: Cow<'a, str>,
    icon: Option<Icon>,
    rank: Rank,
    shows_text: bool,
    /// The accessible name, if that is not the text.
    name: Option<String>,
    hint: Cow<'a, str>,
    /// At the right end of an item.
    remark: &'a str,
    is_enabled: bool,
    min_width: f32,
    /// `None` takes the sizes of the window.
    sizes: Option<Sizes>,
}

impl<'a> Button<'a> {
    pub(crate) fn new(text: impl Into<Cow<'a, str>>) -> Self {
        Self {
            text: text.into(),
            icon: None,
            rank: Rank::Normal,
            shows_text: true,
            name: None,
            hint: Cow::Borrowed(""),
            remark: "",
            is_enabled: true,
            min_width: 0.0,
            sizes: None,
        }
    }

    pub(crate) fn primary(text: impl Into<Cow<'a, str>>) -> Self {
        Self { rank: Rank::Primary, ..Self::new(text) }
    }

    pub(crate) fn quiet(text: impl Into<Cow<'a, str>>) -> Self {
        Self { rank: Rank::Quiet, ..Self::new(text) }
    }

    pub(crate) fn item(text: impl Into<Cow<'a, str>>) -> Self {
        Self { rank: Rank::Item, ..Self::new(text) }
    }

    pub(crate) fn choice(text: impl Into<Cow<'a, str>>, is_chosen: bool) -> Self {
        Self { rank: Rank::Choice(is_chosen), ..Self::new(text) }
    }

    pub(crate) fn tab(text: &'a str, is_chosen: bool) -> Self {
        Self { rank: Rank::Tab(is_chosen), ..Self::new(text) }
    }

    pub(crate) fn badge(text: impl Into<Cow<'a, str>>, level: Level) -> Self {
        Self { rank: Rank::Badge(level), ..Self::new(text).icon(event_text::icon(level)) }
    }

    /// A quiet button that shows only its icon. The text is its name and its hint.
    pub(crate) fn symbol(icon: Icon, text: impl Into<Cow<'a, str>>) -> Self {
        Self::quiet(text).icon(icon).with_text(false)
    }

    pub(crate) fn icon(self, icon: Icon) -> Self {
        Self { icon: Some(icon), ..self }
    }

    pub(crate) fn with_text(self, shows_text: bool) -> Self {
        Self { shows_text, ..self }
    }

    /// Without its text, if it has an icon.
    pub(crate) fn compact(self) -> Self {
        Self { shows_text: self.shows_text && self.icon.is_none(), ..self }
    }

    /// Adds the button's target to its accessible name: "Stop" becomes "Stop Card 1 monitor".
    pub(crate) fn of(self, target: &str) -> Self {
        let name = format!("{} {target}", self.text.trim_end_matches('…'));
        self.named(name.trim_end())
    }

    pub(crate) fn named(self, name: impl Into<String>) -> Self {
        Self { name: Some(name.into()), ..self }
    }

    pub(crate) fn hint(self, hint: impl Into<Cow<'a, str>>) -> Self {
        Self { hint: hint.into(), ..self }
    }

    pub(crate) fn remark(self, remark: &'a str) -> Self {
        Self { remark, ..self }
    }

    pub(crate) fn enabled(self, is_enabled: bool) -> Self {
        Self { is_enabled, ..self }
    }

    /// Sets a least width, so that its neighbours stay where they are when its text changes.
    pub(crate) fn min_width(self, min_width: f32) -> Self {
        Self { min_width, ..self }
    }

    /// For a part that has its own sizes, such as the map.
    pub(crate) fn sized(self, sizes: Sizes) -> Self {
        Self { sizes: Some(sizes), ..self }
    }

    /// The size that it takes if there is enough room.
    pub(crate) fn size(&self, ui: &Ui) -> Vec2 {
        self.size_with(ui, self.galley(ui, f32::INFINITY).as_ref())
    }

    pub(crate) fn show(self, ui: &mut Ui) -> Response {
        let room = ui.max_rect().width();
        let galley = self.galley(ui, room);
        let mut size = self.size_with(ui, galley.as_ref());
        if self.rank == Rank::Item {
            size.x = size.x.max(ui.available_width());
        }
        let (id, rect) = ui.allocate_space(size);
        self.finish(ui, id, rect, galley)
    }

    /// Shows the button in `rect`, and takes no room of `ui`.
    pub(crate) fn show_at(self, ui: &Ui, id: Id, rect: Rect) -> Response {
        let galley = self.galley(ui, rect.width() + 1.0);
        self.finish(ui, id, rect, galley)
    }

    pub(crate) fn clicked(self, ui: &mut Ui) -> bool {
        self.show(ui).clicked()
    }

    /// Shows the button. After a click, it copies the text that `make` returns, and says so for a moment.
    ///
    /// # Errors
    /// That of `make`.
    pub(crate) fn copies(
        self,
        ui: &mut Ui,
        make: impl FnOnce() -> Result<String, String>,
    ) -> Result<(), String> {
        let id = ui.scope_id().with(("copied", &self.text));
        let now = ui.input(|input| input.time);
        let left = ui.data(|data| data.get_temp(id)).unwrap_or(0.0) - now;
        let normal = self.icon(Icon::Copy);
        let copied = Self::new("Copied").icon(Icon::Check);
        let width = normal.size(ui).x.max(copied.size(ui).x);
        if left > 0.0 {
            ui.ctx().request_repaint_after(Duration::from_secs_f64(left));
        }
        let button = if left > 0.0 { copied } else { normal };
        if button.min_width(width).clicked(ui) {
            ui.ctx().copy_text(make()?);
            ui.data_mut(|data| data.insert_temp(id, now + COPIED_TIME));
        }
        Ok(())
    }

    fn sizes(&self, ui: &Ui) -> Sizes {
        self.sizes.unwrap_or_else(|| theme::sizes(ui))
    }

    /// The distance of the content from the left and the right edge, and the room for the icon.
    fn margins(&self, ui: &Ui) -> (f32, f32) {
        let padding = match self.rank {
            Rank::Primary | Rank::Normal => 10.0,
            // Their bar adds the room that it has.
            Rank::Tab(_) => space::XS / 2.0,
            _ => space::S,
        };
        let icon_width =
            if self.icon.is_some() { self.sizes(ui).icon_font().size + radius::S } else { 0.0 };
        (padding, icon_width)
    }

    /// Its text. A long one is wrapped, so that the button is no wider than `room`.
    fn galley(&self, ui: &Ui, room: f32) -> Option<Arc<Galley>> {
        if !self.shows_text {
            return None;
        }
        let (padding, icon) = self.margins(ui);
        let font = match self.sizes {
            Some(sizes) => sizes.font(),
            None => egui::TextStyle::Button.resolve(ui.style()),
        };
        let width = room - 2.0 * padding - icon - self.remark_width(ui);
        Some(ui.painter().layout(self.text.to_string(), font, Color32::PLACEHOLDER, width))
    }

    fn remark_galley(&self, ui: &Ui) -> Option<Arc<Galley>> {
        if self.remark.is_empty() {
            return None;
        }
        Some(text::line(ui.painter(), self.remark, self.sizes(ui).small_font(), f32::INFINITY))
    }

    fn remark_width(&self, ui: &Ui) -> f32 {
        self.remark_galley(ui).map_or(0.0, |remark| remark.size().x + space::L)
    }

    fn size_with(&self, ui: &Ui, galley: Option<&Arc<Galley>>) -> Vec2 {
        let (padding, icon) = self.margins(ui);
        let sizes = self.sizes(ui);
        let least = vec2(sizes.control.max(self.min_width), sizes.control);
        let Some(galley) = galley else { return least };
        let around = vec2(2.0 * padding + icon + self.remark_width(ui), space::M);
        (galley.size() + around).ceil().max(least)
    }

    /// The colours of the background and of the content.
    fn colours(
        &self,
        palette: &Palette,
        response: &Response,
        is_enabled: bool,
    ) -> (Color32, Color32) {
        let (fill, colour) = match self.rank {
            Rank::Primary | Rank::Normal if !is_enabled => {
                (palette.button.gamma_multiply(0.5), palette.weak)
            }
            Rank::Primary => (palette.accent, palette.on_accent),
            Rank::Normal => (palette.button, palette.text),
            Rank::Choice(true) => (palette.accent_fill, palette.accent),
            Rank::Badge(level) => event_text::tint(palette, level),
            Rank::Tab(false) => (Color32::TRANSPARENT, palette.weak),
            Rank::Quiet if !self.shows_text => (Color32::TRANSPARENT, palette.weak),
            _ => (Color32::TRANSPARENT, palette.text),
        };
        if !is_enabled {
            return (fill, palette.weak.gamma_multiply(0.6));
        }
        let strength = match (response.is_pointer_button_down_on(), response.hovered()) {
            (true, _) => 0.16,
            (false, true) => 0.08,
            (false, false) => 0.0,
        };
        (fill.blend(palette.text.gamma_multiply(strength)), colour)
    }

    /// Lets the button in `rect` sense clicks, paints it, and gives it its accessible name and its hint.
    fn finish(self, ui: &Ui, id: Id, rect: Rect, galley: Option<Arc<Galley>>) -> Response {
        let response =
            ui.interact(rect, id, if self.is_enabled { Sense::click() } else { Sense::hover() });
        let is_enabled = self.is_enabled && ui.is_enabled();
        let name = self.name.as_deref().unwrap_or(&self.text);
        response.widget_info(|| match self.rank {
            Rank::Choice(is_chosen) | Rank::Tab(is_chosen) => {
                WidgetInfo::selected(Role::Button, is_enabled, is_chosen, name)
            }
            _ => WidgetInfo::labeled(Role::Button, is_enabled, name),
        });
        if response.gained_focus() {
            response.scroll_to_me(None);
        }
        if ui.is_rect_visible(rect) {
            self.paint(ui, &response, galley, is_enabled);
        }
        let hint = match (self.shows_text, &*self.hint) {
            (true, hint) => hint.to_owned(),
            (false, "") => name.to_owned(),
            (false, hint) => format!("{}\n{hint}", self.text),
        };
        let response =
            if is_enabled { response.on_hover_cursor(CursorIcon::PointingHand) } else { response };
        if hint.is_empty() { response } else { response.on_hover_text(hint) }
    }

    fn paint(&self, ui: &Ui, response: &Response, galley: Option<Arc<Galley>>, is_enabled: bool) {
        let painter = ui.painter();
        let palette = theme::palette(ui);
        let sizes = self.sizes(ui);
        let (fill, colour) = self.colours(palette, response, is_enabled);
        let (padding, icon_width) = self.margins(ui);
        let rect = response.rect;
        let height = galley.as_ref().map_or(0.0, |galley| galley.size().y);
        // A target for a finger is larger than what it shows.
        let spare =
            ((rect.height() - height.max(sizes.line()) - space::L) / 2.0).clamp(0.0, space::XS);
        let face = rect.shrink2(vec2(0.0, spare));
        let is_round = matches!(self.rank, Rank::Badge(_));
        painter.rect_filled(face, if is_round { space::L } else { radius::S }, fill);
        match self.rank {
            Rank::Tab(true) => {
                let under = rect.shrink2(vec2(padding, 0.0)).x_range();
                painter.hline(under, rect.bottom() - 1.0, Stroke::new(2.0, palette.accent));
            }
            Rank::Choice(is_chosen) => {
                let edge = Stroke::new(1.0, if is_chosen { colour } else { palette.edge });
                painter.rect_stroke(face, radius::S, edge, StrokeKind::Inside);
            }
            _ => {}
        }
        let width =
            galley.as_ref().map_or(sizes.icon_font().size, |galley| galley.size().x + icon_width);
        let left = if self.rank == Rank::Item {
            rect.left() + padding
        } else {
            rect.center().x - width / 2.0
        };
        let middle = rect.center().y;
        if let Some(icon) = self.icon {
            let font = sizes.icon_font();
            text::icon(painter, pos2(left + font.size / 2.0, middle), icon, font, colour);
        }
        if let Some(galley) = galley {
            text::put(
                painter,
                pos2(left + icon_width, middle),
                Align2::LEFT_CENTER,
                galley,
                colour,
            );
        }
        if let Some(remark) = self.remark_galley(ui) {
            let end = pos2(rect.right() - padding, middle);
            text::put(painter, end, Align2::RIGHT_CENTER, remark, palette.weak);
        }
    }
}

/// The width of these buttons in a row.
pub(crate) fn row_width<'a>(ui: &Ui, buttons: impl IntoIterator<Item = &'a Button<'a>>) -> f32 {
    let widths = buttons.into_iter().map(|button| button.size(ui).x + space::XS);
    (widths.sum::<f32>() - space::XS).max(0.0)
}

/// Shows buttons at the right end of `rect`, so that Tab reaches them from left to right. Returns their responses.
pub(crate) fn row_at_right(ui: &Ui, id: Id, rect: Rect, buttons: Vec<Button<'_>>) -> Vec<Response> {
    let mut left = rect.right() - row_width(ui, &buttons);
    let responses = buttons.into_iter().enumerate().map(|(index, button)| {
        let size = button.size(ui);
        let place = Align2::LEFT_CENTER.anchor_size(pos2(left, rect.center().y), size);
        left += size.x + space::XS;
        button.show_at(ui, id.with(index), place)
    });
    responses.collect()
}

/// Shows a row of choices, of which `chosen` is one. Returns whether the user chose another one.
pub(crate) fn choices<T: PartialEq, S: Into<Cow<'static, str>>>(
    ui: &mut Ui,
    chosen: &mut T,
    all: impl IntoIterator<Item = (T, S)>,
) -> bool {
    let mut is_changed = false;
    let gap = std::mem::replace(&mut ui.spacing_mut().item_spacing.x, space::XS);
    for (value, text) in all {
        if Button::choice(text, value == *chosen).clicked(ui) && value != *chosen {
            *chosen = value;
            is_changed = true;
        }
    }
    ui.spacing_mut().item_spacing.x = gap;
    is_changed
}

/// Shows the menu of a button while it is open.
pub(crate) fn menu<R>(
    button: &Response,
    width: f32,
    items: impl FnOnce(&mut Ui) -> R,
) -> Option<R> {
    let screen = button.ctx.content_rect();
    let style = button.ctx.global_style();
    let height = (screen.bottom() - button.rect.bottom()).max(button.rect.top()) - space::XL;
    let shown = egui::Popup::menu(button).show(|ui| {
        ui.set_style(style);
        ui.set_width(width.min(screen.width() - 2.0 * space::L));
        ui.spacing_mut().item_spacing.y = 0.0;
        let area = egui::ScrollArea::vertical().max_height(height).min_scrolled_height(height);
        area.show(ui, items).inner
    });
    shown.map(|shown| shown.inner)
}
