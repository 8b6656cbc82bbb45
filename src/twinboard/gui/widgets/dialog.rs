//! The frame of all dialogs: a title, a button that closes it, and a part that scrolls.

use egui::{Align2, Frame, Id, Label, Modal, RichText, ScrollArea, Ui, vec2};
use lucide_icons::Icon;

use super::button::Button;
use crate::gui::style::theme;
use crate::gui::style::tokens::{NARROW, radius, space};

/// The width of a dialog with a few fields, and of one with lists or tables; in points.
pub(crate) const SMALL: f32 = 480.0;
pub(crate) const LARGE: f32 = 900.0;

/// What a dialog has returned in one frame.
pub(crate) struct Shown<R> {
    pub inner: R,
    /// Whether the user has closed it: with its button, with Esc, or with a click beside it.
    pub is_closed: bool,
}

/// Shows a modal dialog for one frame. It is `width` points wide, or narrower on a small screen.
pub(crate) fn show<R>(
    ui: &Ui,
    title: &str,
    width: f32,
    content: impl FnOnce(&mut Ui) -> R,
) -> Shown<R> {
    let screen = ui.ctx().content_rect().size();
    let style = ui.style().clone();
    let (margin, padding) =
        if screen.x < NARROW { (space::S, space::M) } else { (space::XL, space::XL) };
    let top = if screen.y < 800.0 || screen.x < NARROW { space::L } else { screen.y / 10.0 };
    let frame = Frame::popup(&style)
        .corner_radius(radius::L)
        .inner_margin(vec2(padding, padding.min(space::L)));
    let id = Id::unique(("dialog", title));
    // It is fixed at the top, so that nothing moves under the pointer when its height changes.
    let area = Modal::default_area(id).anchor(Align2::CENTER_TOP, vec2(0.0, top));
    let modal = Modal::new(id).area(area).frame(frame).show(ui.ctx(), |ui| {
        ui.set_style(style.clone());
        ui.set_width(width.min(screen.x - 2.0 * (margin + padding)));
        let closes = ui.horizontal(|ui| {
            let close = Button::symbol(Icon::X, "Close");
            let width = ui.available_width() - close.size(ui).x - space::S;
            ui.scope(|ui| {
                ui.set_width(width);
                ui.add(Label::new(RichText::new(title).heading()).wrap());
            });
            close.clicked(ui)
        });
        (closes.inner, content(ui))
    });
    let is_dismissed = modal.should_close();
    let (is_close_clicked, inner) = modal.inner;
    Shown { inner, is_closed: is_dismissed || is_close_clicked }
}

/// The part of a dialog that scrolls if the screen is too low. It leaves room for `rows` rows of buttons below it.
pub(crate) fn scrolled<R>(ui: &mut Ui, rows: f32, content: impl FnOnce(&mut Ui) -> R) -> R {
    let below = rows * (theme::sizes(ui).control + space::S) + 2.0 * space::XL;
    let height = (ui.ctx().content_rect().bottom() - ui.cursor().top() - below).max(80.0);
    // Without a smallest height, the dialog grows for several frames.
    let area = ScrollArea::vertical().max_height(height).min_scrolled_height(height);
    area.auto_shrink([false, true]).show(ui, content).inner
}

/// Shows why something is not possible.
pub(crate) fn error(ui: &mut Ui, text: &str) {
    ui.add(Label::new(RichText::new(text).color(theme::palette(ui).bad)).wrap());
}

/// Whether a dialog is open, so that keys must not act on what is behind it.
pub(crate) fn is_open(ui: &Ui) -> bool {
    ui.memory(|memory| memory.top_modal_layer().is_some())
}
