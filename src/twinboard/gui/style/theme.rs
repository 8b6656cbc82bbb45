//! Applies the colours and sizes of `tokens` to egui: fonts, styles, frames, and the ring around
//! the focus. [`install`] does that once. Widgets then ask [`palette`] for the light or dark
//! colours, and [`sizes`] for the sizes that suit a mouse or a finger.

use std::sync::Arc;

use egui::epaint::text::VariationCoords;
use egui::style::ScrollStyle;
use egui::{
    Color32, Context, FontData, FontDefinitions, FontFamily, FontTweak, Frame, FullOutput, Id,
    Margin, Plugin, RichText, Shadow, Stroke, StrokeKind, Style, TextStyle, TextureId,
    TextureOptions, Theme, Ui, Visuals, vec2,
};
use twinboard_messaging::mqtt::PacketKind;

use super::tokens::{
    DARK, KO, LIGHT, NARROW, OK, ON_KO, ON_STATE, Palette, Sizes, UNKNOWN, bold_family,
    icon_family, radius, space,
};

/// The zoom for a projector.
const LARGE_ZOOM: f32 = 1.5;

/// The colours of the current theme of `ui`.
pub(crate) fn palette(ui: &Ui) -> &'static Palette {
    if ui.visuals().dark_mode { &DARK } else { &LIGHT }
}

/// The sizes that `ui` has now.
pub(crate) fn sizes(ui: &Ui) -> Sizes {
    if ui.spacing().interact_size.y >= Sizes::TOUCH.control { Sizes::TOUCH } else { Sizes::DESKTOP }
}

/// Sets this look for all windows of `ctx`, in light and in dark. The fonts are there from the next frame on.
pub(crate) fn install(ctx: &Context) {
    ctx.set_fonts(fonts());
    ctx.set_visuals_of(Theme::Light, visuals(Visuals::light(), &LIGHT));
    ctx.set_visuals_of(Theme::Dark, visuals(Visuals::dark(), &DARK));
    ctx.all_styles_mut(|style| set_sizes(style, Sizes::DESKTOP));
    ctx.add_plugin(Finish);
    // For systems that have no preference.
    ctx.options_mut(|options| options.fallback_theme = Theme::Light);
    // egui measures a click by the times of its frames, so a late frame would turn it into a long press.
    ctx.options_mut(|options| options.input_options.max_click_duration = f64::INFINITY);
}

/// Returns whether the look was installed before this frame, and installs it if not. The frame must
/// then stay empty, because it has no fonts yet. This is for windows without setup code.
#[cfg(not(target_arch = "wasm32"))]
pub(crate) fn is_installed(ctx: &Context) -> bool {
    let id = Id::unique("the look is installed");
    let was_installed =
        ctx.data_mut(|data| std::mem::replace(data.get_temp_mut_or(id, false), true));
    if !was_installed {
        install(ctx);
        ctx.request_repaint();
    }
    was_installed
}

/// Chooses the sizes for a finger on a touch screen, or in a main window that is as narrow as a phone.
pub(crate) fn adapt_to_screen(ui: &mut Ui) {
    let ctx = ui.ctx().clone();
    let is_narrow = ctx.content_rect().width() * ctx.zoom_factor() < NARROW;
    let wanted = if is_narrow || has_coarse_pointer(&ctx) { Sizes::TOUCH } else { Sizes::DESKTOP };
    if sizes(ui) != wanted {
        ctx.all_styles_mut(|style| set_sizes(style, wanted));
        set_sizes(ui.style_mut(), wanted);
    }
}

/// Whether the main pointer is a finger. Only a browser knows this before the first touch, and nothing may move at that touch.
fn has_coarse_pointer(ctx: &Context) -> bool {
    #[cfg(target_arch = "wasm32")]
    let ask = || {
        let query =
            web_sys::window().and_then(|window| window.match_media("(pointer: coarse)").ok());
        query.flatten().is_some_and(|query| query.matches())
    };
    #[cfg(not(target_arch = "wasm32"))]
    let ask = || false;
    ctx.data_mut(|data| *data.get_temp_mut_or_insert_with(Id::unique("coarse pointer"), ask))
}

/// Whether everything is enlarged for a projector.
pub(crate) fn is_enlarged(ctx: &Context) -> bool {
    ctx.zoom_factor() >= LARGE_ZOOM
}

/// Whether the window has room to be enlarged. A phone has none.
pub(crate) fn can_enlarge(ctx: &Context) -> bool {
    is_enlarged(ctx) || ctx.content_rect().width() * ctx.zoom_factor() >= LARGE_ZOOM * NARROW
}

/// Switches between the normal size and that for a projector.
pub(crate) fn toggle_enlarged(ctx: &Context) {
    ctx.set_zoom_factor(if is_enlarged(ctx) { 1.0 } else { LARGE_ZOOM });
}

/// Inter in two weights, and the icons. On a desktop, the system's fonts supply the characters that they lack.
fn fonts() -> FontDefinitions {
    let mut fonts = FontDefinitions::default();
    let fallback = fonts.families.get(&FontFamily::Proportional).cloned().unwrap_or_default();
    let inter = |weight| {
        let coords = VariationCoords::new([(b"wght", weight)]);
        FontData::from_static(ttf_inter::REGULAR)
            .tweak(FontTweak { coords, ..FontTweak::default() })
    };
    for (name, family, data) in [
        ("Inter", FontFamily::Proportional, inter(430.0)),
        ("Inter SemiBold", bold_family(), inter(620.0)),
        ("Lucide", icon_family(), FontData::from_static(lucide_icons::LUCIDE_FONT_BYTES)),
    ] {
        fonts.font_data.insert(name.to_owned(), Arc::new(data));
        fonts.families.insert(family, [vec![name.to_owned()], fallback.clone()].concat());
    }
    fonts
}

/// What is done at the end of each frame of each window.
struct Finish;

impl Plugin for Finish {
    fn debug_name(&self) -> &'static str {
        "Finish"
    }

    /// Paints the ring around whatever has the keyboard focus.
    fn on_end_pass(&mut self, ui: &mut Ui) {
        let ctx = ui.ctx();
        let focused = ctx.memory(egui::Memory::focused);
        let widget = focused
            .and_then(|id| ctx.viewport(|viewport| viewport.this_pass.widgets.get(id).copied()));
        if let Some(widget) = widget.filter(|widget| widget.interact_rect.is_positive()) {
            let stroke = Stroke::new(2.0, palette(ui).accent);
            let ring = widget.interact_rect.expand(1.0);
            let painter = ctx.layer_painter(widget.layer_id);
            painter.rect_stroke(ring, radius::S + 1.0, stroke, StrokeKind::Outside);
        }
    }

    /// Lets the renderer take the nearest pixel of each glyph. Text looks the same, because egui places glyphs on whole
    /// pixels, and a software renderer needs much less time.
    fn output_hook(&mut self, _ctx: &Context, output: &mut FullOutput) {
        for delta in output.textures_delta.set.get_mut(&TextureId::default()).into_iter().flatten()
        {
            delta.options = TextureOptions::NEAREST;
        }
    }
}

fn visuals(base: Visuals, palette: &Palette) -> Visuals {
    let mut visuals = base;
    if cfg!(test) {
        // Each test makes its glyphs again, and none looks at their pixels.
        visuals.text_options.font_hinting = false;
        visuals.text_options.subpixel_binning = false;
    }
    visuals.panel_fill = palette.window;
    visuals.window_fill = palette.card;
    visuals.window_stroke = Stroke::new(1.0, palette.edge);
    visuals.window_corner_radius = radius::L.into();
    visuals.menu_corner_radius = radius::M.into();
    visuals.window_shadow =
        Shadow { offset: [0, 6], blur: 18, spread: 0, color: Color32::from_black_alpha(50) };
    visuals.popup_shadow = visuals.window_shadow;
    visuals.extreme_bg_color = palette.card;
    visuals.faint_bg_color = palette.card.lerp_to_gamma(palette.window, 0.35);
    visuals.weak_text_color = Some(palette.weak);
    visuals.hyperlink_color = palette.accent;
    visuals.warn_fg_color = palette.warn;
    visuals.error_fg_color = palette.bad;
    visuals.selection.stroke = Stroke::new(1.0, palette.text);
    visuals.selection.bg_fill = palette.card.lerp_to_gamma(palette.accent, 0.3);
    visuals.indent_has_left_vline = false;
    let widgets = &mut visuals.widgets;
    widgets.noninteractive.fg_stroke.color = palette.text;
    widgets.noninteractive.bg_stroke = Stroke::new(1.0, palette.edge);
    // These are fields, check boxes and lists of choices. Buttons are painted in `button.rs`.
    for (state, fill, edge) in [
        (&mut widgets.inactive, palette.card, palette.field_edge),
        (&mut widgets.open, palette.card, palette.accent),
        (&mut widgets.hovered, palette.accent_fill, palette.accent),
        (&mut widgets.active, palette.accent_fill, palette.accent),
    ] {
        state.weak_bg_fill = fill;
        state.bg_fill = fill;
        state.bg_stroke = Stroke::new(1.0, edge);
        state.fg_stroke = Stroke::new(1.8, palette.text);
        state.corner_radius = radius::S.into();
        state.expansion = 0.0;
    }
    visuals
}

fn set_sizes(style: &mut Style, sizes: Sizes) {
    let spacing = &mut style.spacing;
    spacing.item_spacing = vec2(space::S, space::S);
    spacing.button_padding = vec2(space::S, ((sizes.control - sizes.line()) / 2.0).floor());
    spacing.interact_size = vec2(sizes.target, sizes.control);
    spacing.icon_width = sizes.text + 4.0;
    spacing.icon_width_inner = sizes.text - 3.0;
    spacing.icon_spacing = radius::S;
    // A bar that is always there shows that there is more.
    spacing.scroll = ScrollStyle { foreground_color: true, ..ScrollStyle::thin() };
    spacing.scroll.dormant_handle_opacity = 0.25;
    spacing.scroll.active_handle_opacity = 0.4;
    spacing.scroll.fade.strength = 0.0;
    style.text_styles.extend([
        (TextStyle::Small, sizes.small_font()),
        (TextStyle::Body, sizes.font()),
        (TextStyle::Button, sizes.font()),
        (TextStyle::Heading, sizes.heading_font()),
        (TextStyle::Monospace, sizes.code_font()),
    ]);
}

/// A text in the heavier weight.
pub(crate) fn bold(text: impl Into<String>) -> RichText {
    RichText::new(text).family(bold_family())
}

/// The background for what has come from the broker of the board with this index.
pub(crate) fn machine_fill(palette: &Palette, board: usize) -> Color32 {
    let all = super::tokens::MACHINES;
    palette.card.lerp_to_gamma(all[board % all.len()], 0.35)
}

/// The fill of a sensor that is OK (`true`), not OK, or in an unknown state (`None`), and the colour
/// of its text.
pub(crate) fn state_colours(state: Option<bool>) -> (Color32, Color32) {
    match state {
        Some(true) => (OK, ON_STATE),
        Some(false) => (KO, ON_KO),
        None => (UNKNOWN, ON_STATE),
    }
}

/// The colour of a packet, in the *Packets* tab and on the map. `None`: it cannot be decoded, or it was lost.
pub(crate) fn packet_colour(palette: &Palette, kind: Option<PacketKind>) -> Color32 {
    match kind {
        Some(PacketKind::PUBLISH) => palette.accent,
        Some(
            PacketKind::PUBACK | PacketKind::PUBREC | PacketKind::PUBREL | PacketKind::PUBCOMP,
        ) => palette.good,
        Some(PacketKind::PINGREQ | PacketKind::PINGRESP) => palette.weak,
        Some(_) => palette.text,
        None => palette.bad,
    }
}

pub(crate) fn card(palette: &Palette) -> Frame {
    Frame::new()
        .fill(palette.card)
        .stroke(Stroke::new(1.0, palette.edge))
        .corner_radius(radius::M)
        .inner_margin(vec2(space::M, space::S))
}

/// A tinted box for some text.
pub(crate) fn strip(fill: Color32) -> Frame {
    Frame::new().fill(fill).corner_radius(radius::S).inner_margin(vec2(space::M, space::S))
}

/// The frame of a program's window. It has no fill: the renderer clears the window with that colour, which is faster.
pub(crate) fn window_frame() -> Frame {
    Frame::new().inner_margin(Margin::from(vec2(space::S, space::XS)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_second_weight_is_heavier_and_both_have_cyrillic() {
        let ctx = Context::default();
        install(&ctx);
        ctx.run_ui(egui::RawInput::default(), |ui| {
            let [normal, bold] = [Sizes::DESKTOP.font(), Sizes::DESKTOP.bold_font()].map(|font| {
                assert!(ui.fonts_mut(|fonts| fonts.has_glyphs(&font, "Датчик")));
                ui.painter().layout_no_wrap("Global display".to_owned(), font, OK).size().x
            });
            assert!(bold > normal + 1.0, "{normal} {bold}");
        })
        .textures_delta
        .clear();
    }
}
