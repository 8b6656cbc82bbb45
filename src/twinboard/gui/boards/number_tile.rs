//! Paints one count of a program: a large number above a caption, such as "Received". The colour
//! tells whether the count is normal, pending or bad.

use egui::{Align2, FontId, Stroke, StrokeKind, Ui, Vec2, vec2};
use twinboard_messaging::program::Level;
use twinboard_messaging::program::state::{Count, group_digits};

use crate::gui::style::tokens::{bold_family, radius, space};
use crate::gui::style::{text, theme};
use crate::gui::widgets::controls::name_painted;

/// Shows a number above its caption, `size` points large.
pub(super) fn show(ui: &mut Ui, count: &Count, size: Vec2) {
    let palette = theme::palette(ui);
    let sizes = theme::sizes(ui);
    let (fill, colour, weak) = match count.level {
        Level::Normal => (palette.card, palette.text, palette.weak),
        Level::Pending => (palette.warn_fill, palette.warn, palette.warn),
        Level::Bad => (palette.bad_fill, palette.bad, palette.bad),
    };
    let (id, rect) = ui.allocate_space(size);
    let number = group_digits(count.number);
    let caption = text::capitalized(count.noun());
    name_painted(ui, id, rect, &format!("{caption}: {number}"));
    let painter = ui.painter();
    let room = rect.width() - space::XS;
    painter.rect(rect, radius::M, fill, Stroke::new(1.0, palette.edge), StrokeKind::Inside);
    let caption = text::line(painter, &caption, sizes.small_font(), room);
    let height = rect.height() - caption.size().y - space::S;
    // The number gets the largest font that fits. A line is 1.2 times as high as its font.
    let fonts = [3.0, 2.0, 1.0].map(|factor| FontId::new(sizes.heading * factor, bold_family()));
    let mut fonts = fonts.iter().filter(|font| font.size * 1.2 <= height);
    let number = fonts
        .find_map(|font| text::fitting(painter, &[&number], font, room))
        .unwrap_or_else(|| text::line(painter, &number, sizes.bold_font(), room));
    let between = rect.center() + vec2(0.0, (number.size().y - caption.size().y) / 2.0);
    text::put(painter, between, Align2::CENTER_BOTTOM, number, colour);
    text::put(painter, between, Align2::CENTER_TOP, caption, weak);
}
