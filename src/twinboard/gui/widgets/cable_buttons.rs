//! The buttons *Cut*, *Mend* and *Slow motion*. A bridge's card has them, and so has the tab bar
//! while the map is hidden.

use egui::{Response, Ui};
use lucide_icons::Icon;

use super::button::Button;
use crate::gui::style::tokens::Sizes;

/// *Cut*, or *Mend* for a cable that is cut. Both have the same width.
pub(crate) fn cut(ui: &Ui, cable: &str, is_cut: bool, sizes: Sizes) -> Button<'static> {
    let mend = Button::primary("Mend").icon(Icon::Plug).sized(sizes);
    let width = mend.size(ui).x;
    let button = if is_cut { mend } else { Button::new("Cut").icon(Icon::Scissors).sized(sizes) };
    button.min_width(width).of(&format!("cable {cable}")).hint("The key C does the same")
}

/// *Mend* takes the place of *Cut*, so a double click must not count twice.
pub(crate) fn is_single_click(response: &Response) -> bool {
    response.clicked() && !response.double_clicked()
}

/// *Slow motion*, as complete as it fits into `width`.
pub(crate) fn slow_motion(
    ui: &Ui,
    cable: &str,
    is_on: bool,
    sizes: Sizes,
    width: f32,
) -> Button<'static> {
    let words = Button::choice("Slow motion", is_on)
        .of(&format!("on {cable}"))
        .hint("Each packet waits for you, so that you can follow the handshake")
        .sized(sizes);
    let whole = words.clone().icon(Icon::Snail);
    let fitting = [whole.clone(), words].into_iter().find(|button| button.size(ui).x <= width);
    fitting.unwrap_or_else(|| whole.compact())
}
