//! Lays out and paints a [`Notice`]. `notice_line.rs` decides which one is shown.

use std::sync::Arc;

use egui::text::LayoutJob;
use egui::{Galley, Rect, TextFormat, Ui, pos2, vec2};
use lucide_icons::Icon;

use super::notice_line::Action;
use super::regions::{bar_height, paint_bar};
use crate::gui::style::tokens::{NARROW, space};
use crate::gui::style::{text, theme};
use crate::gui::texts::event_text::{self, Level};
use crate::gui::widgets::button::{self, Button};
use crate::gui::widgets::controls;

/// Buttons that need more than this part of the width get a row of their own.
const MAX_BUTTONS_PART: f32 = 0.45;

/// A hint, a confirmation or an error: a text, and then its buttons.
#[derive(Debug, Default)]
pub(super) struct Notice {
    /// None for a text that needs no attention.
    pub level: Option<Level>,
    /// The first words, which are bold.
    pub title: String,
    pub text: String,
    pub buttons: Vec<(Button<'static>, Action)>,
    /// Buttons that stay in the lower right corner, whatever the text is. One without an action is disabled.
    pub pinned: Vec<(Button<'static>, Option<Action>)>,
}

/// The parts of a notice in a line of some width.
struct Parts {
    text: Arc<Galley>,
    buttons: Vec<Button<'static>>,
    pinned: Vec<Button<'static>>,
    /// The width of these, with a gap before them.
    pinned_width: f32,
    /// Whether the buttons have a row of their own, below the text.
    are_below: bool,
    height: f32,
}

impl Notice {
    pub(super) fn new(level: Level, text: impl Into<String>) -> Self {
        Self { level: Some(level), text: text.into(), ..Self::default() }
    }

    pub(super) fn titled(self, title: impl Into<String>) -> Self {
        Self { title: title.into(), ..self }
    }

    pub(super) fn with(mut self, button: Button<'static>, action: Action) -> Self {
        self.buttons.push((button, action));
        self
    }

    /// Adds the button that closes it. `name` is its accessible name.
    pub(super) fn closable(self, name: impl Into<String>, action: Action) -> Self {
        self.with(Button::symbol(Icon::X, name.into()), action)
    }

    /// The least height of the line. It has room for the usual texts, so that nothing above it moves when they change.
    pub(super) fn usual_height(ui: &Ui, width: f32) -> f32 {
        let lines = if width < NARROW { 3.0 } else { 2.0 };
        bar_height(ui).max(lines * (theme::sizes(ui).text * 1.25).ceil() + space::S + 2.0)
    }

    /// The height that this notice needs: the usual one, or more for a long text.
    pub(super) fn height(&self, ui: &Ui, width: f32) -> f32 {
        self.parts(ui, width).height
    }

    /// The room left of the text, which has the icon.
    fn indent(ui: &Ui, width: f32) -> f32 {
        if width < NARROW {
            space::M
        } else {
            space::L + theme::sizes(ui).icon_font().size + space::S
        }
    }

    fn parts(&self, ui: &Ui, width: f32) -> Parts {
        let sizes = theme::sizes(ui);
        let colour = theme::palette(ui).text;
        let fitted = |button: &Button<'static>| {
            if width < NARROW { button.clone().compact() } else { button.clone() }
        };
        let buttons: Vec<_> = self.buttons.iter().map(|(button, _)| fitted(button)).collect();
        let pinned: Vec<_> = self
            .pinned
            .iter()
            .map(|(button, action)| button.clone().enabled(action.is_some()))
            .collect();
        let pinned_width =
            if pinned.is_empty() { 0.0 } else { button::row_width(ui, &pinned) + space::S };
        let room = width - Self::indent(ui, width) - space::M;
        let buttons_width = button::row_width(ui, &buttons) + pinned_width;
        let are_below = buttons_width > room * MAX_BUTTONS_PART;
        let mut job = LayoutJob::default();
        job.append(&self.title, 0.0, TextFormat::simple(sizes.bold_font(), colour));
        let gap = if self.title.is_empty() { 0.0 } else { space::XS };
        job.append(&self.text, gap, TextFormat::simple(sizes.font(), colour));
        job.wrap.max_width = if are_below { room } else { room - buttons_width - space::XS };
        let text = ui.painter().layout_job(job);
        let needed =
            text.size().y + space::S + if are_below { sizes.control + space::XS } else { 0.0 };
        Parts {
            text,
            buttons,
            pinned,
            pinned_width,
            are_below,
            height: needed.ceil().max(Self::usual_height(ui, width)),
        }
    }

    /// Shows the notice in `rect`. Returns the action of the button that was clicked.
    pub(super) fn show(self, ui: &Ui, rect: Rect) -> Option<Action> {
        let palette = theme::palette(ui);
        let sizes = theme::sizes(ui);
        let id = ui.scope_id().with("notice");
        let (fill, colour) = match self.level {
            None => (palette.card, palette.weak),
            Some(Level::Normal) => (palette.accent_fill, palette.accent),
            Some(level) => event_text::tint(palette, level),
        };
        paint_bar(ui, rect, fill, rect.top() + 0.5);
        let Parts { text, buttons, pinned, pinned_width, are_below, .. } =
            self.parts(ui, rect.width());
        let row = rect.with_max_x(rect.right() - space::S);
        let (above, row) = if are_below {
            row.split_top_bottom_at_y(row.bottom() - sizes.control - space::XS)
        } else {
            (row, row)
        };
        if rect.width() >= NARROW && !text.text().is_empty() {
            let font = sizes.icon_font();
            let icon = self.level.map_or(Icon::Activity, event_text::icon);
            let centre = above.left_center() + vec2(space::L + font.size / 2.0, 0.0);
            text::icon(ui.painter(), centre, icon, font, colour);
        }
        let top = above.top() + ((above.height() - text.size().y) / 2.0).max(space::XS);
        let place = Rect::from_min_size(
            pos2(rect.left() + Self::indent(ui, rect.width()), top),
            text.size(),
        );
        ui.painter().with_clip_rect(above).galley(place.min, text, palette.text);
        for (index, words) in [&self.title, &self.text].into_iter().enumerate() {
            if !words.is_empty() {
                controls::name_painted(ui, id.with(("text", index)), place, words);
            }
        }
        let responses =
            button::row_at_right(ui, id, row.with_max_x(row.right() - pinned_width), buttons);
        let corner = row.with_min_y(rect.bottom() - bar_height(ui));
        let pinned = button::row_at_right(ui, id.with("pinned"), corner, pinned);
        if let Some(clicked) = pinned.iter().position(egui::Response::clicked) {
            return self.pinned[clicked].1.clone();
        }
        let clicked = responses.iter().position(egui::Response::clicked)?;
        self.buttons.into_iter().nth(clicked).map(|(_, action)| action)
    }
}
