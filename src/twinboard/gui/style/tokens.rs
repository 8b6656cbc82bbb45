//! The design tokens: all colours, text sizes, distances and corner radii of the windows. Sizes are in points.

use egui::{Color32, FontFamily, FontId};

/// The distances between things.
pub(crate) mod space {
    pub(crate) const XS: f32 = 4.0;
    pub(crate) const S: f32 = 8.0;
    pub(crate) const M: f32 = 12.0;
    pub(crate) const L: f32 = 16.0;
    pub(crate) const XL: f32 = 24.0;
}

/// The radii of corners: for buttons and sensors, for cards, and for boards and dialogs.
pub(crate) mod radius {
    pub(crate) const S: f32 = 6.0;
    pub(crate) const M: f32 = 8.0;
    pub(crate) const L: f32 = 12.0;
}

/// The screen of a phone is narrower than this.
pub(crate) const NARROW: f32 = 600.0;

/// The sizes that depend on how the windows are operated.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(crate) struct Sizes {
    /// The smallest text.
    pub small: f32,
    pub text: f32,
    pub heading: f32,
    /// The least width and height of anything that can be clicked.
    pub target: f32,
    /// The height of a button or a field.
    pub control: f32,
}

impl Sizes {
    pub(crate) const DESKTOP: Self =
        Self { small: 11.5, text: 13.0, heading: 16.0, target: 24.0, control: 28.0 };
    pub(crate) const TOUCH: Self =
        Self { small: 12.0, text: 14.0, heading: 17.0, target: 44.0, control: 44.0 };

    pub(crate) fn is_touch(self) -> bool {
        self.target >= Self::TOUCH.target
    }

    /// The same sizes for a larger map. A finger needs no larger target.
    pub(crate) fn scaled(self, factor: f32) -> Self {
        let text = |points: f32| (points * factor * 2.0).round() / 2.0;
        let control =
            |points: f32| if self.is_touch() { points } else { (points * factor).round() };
        Self {
            small: text(self.small),
            text: text(self.text),
            heading: text(self.heading),
            target: control(self.target),
            control: control(self.control),
        }
    }

    /// The height of a line of normal text, with its distance to the next one.
    pub(crate) fn line(self) -> f32 {
        (self.text * 1.45).round()
    }

    pub(crate) fn small_font(self) -> FontId {
        FontId::proportional(self.small)
    }

    pub(crate) fn font(self) -> FontId {
        FontId::proportional(self.text)
    }

    pub(crate) fn bold_font(self) -> FontId {
        FontId::new(self.text, bold_family())
    }

    pub(crate) fn heading_font(self) -> FontId {
        FontId::new(self.heading, bold_family())
    }

    pub(crate) fn code_font(self) -> FontId {
        FontId::monospace(self.text - 1.0)
    }

    /// The width of this many letters of code.
    pub(crate) fn code_width(self, letters: usize) -> f32 {
        /// The width of a monospace letter, as a part of the font's size.
        const LETTER_WIDTH: f32 = 0.61;
        super::text::times(letters) * self.code_font().size * LETTER_WIDTH
    }

    pub(crate) fn icon_font(self) -> FontId {
        FontId::new(self.text + 2.0, icon_family())
    }
}

pub(crate) fn bold_family() -> FontFamily {
    FontFamily::Name("bold".into())
}

pub(crate) fn icon_family() -> FontFamily {
    FontFamily::Name("icons".into())
}

const fn rgb(colour: u32) -> Color32 {
    let [_, red, green, blue] = colour.to_be_bytes();
    Color32::from_rgb(red, green, blue)
}

/// A sensor that is OK.
pub(crate) const OK: Color32 = rgb(0x0062_C466);
/// A sensor that is KO. It is much darker than OK, for those who cannot tell red from green.
pub(crate) const KO: Color32 = rgb(0x00BE_2222);
/// A sensor whose state is unknown.
pub(crate) const UNKNOWN: Color32 = rgb(0x00A8_AEB5);
/// Tell brokers apart, by the index of their board. They are mixed with the background.
pub(crate) const MACHINES: [Color32; 4] =
    [rgb(0x0021_7AE0), rgb(0x009C_4DD6), rgb(0x0000_9E96), rgb(0x00C2_5B9B)];
/// The outline of a tile that differs from its sensor.
pub(crate) const WRONG: Color32 = rgb(0x00E8_8A00);
/// Text and symbols on the colours above, except on KO.
pub(crate) const ON_STATE: Color32 = rgb(0x0012_1518);
pub(crate) const ON_KO: Color32 = Color32::WHITE;

/// The colours that differ between light and dark.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Palette {
    /// The backgrounds of a window, of a board, and of a card or a bar.
    pub window: Color32,
    pub board: Color32,
    pub card: Color32,
    /// The outline of a card.
    pub edge: Color32,
    /// The outline of a field or a check box.
    pub field_edge: Color32,
    /// The background of a button of normal rank.
    pub button: Color32,
    pub text: Color32,
    /// Less important text.
    pub weak: Color32,
    /// Focus, selection, working connections, and the button for the next step.
    pub accent: Color32,
    pub on_accent: Color32,
    /// Running or connected; waiting or uncertain; failed or cut.
    pub good: Color32,
    pub warn: Color32,
    pub bad: Color32,
    /// Backgrounds for text in the four colours above.
    pub accent_fill: Color32,
    pub good_fill: Color32,
    pub warn_fill: Color32,
    pub bad_fill: Color32,
}

pub(crate) const LIGHT: Palette = Palette {
    window: rgb(0x00F4_F6F8),
    board: rgb(0x00E5_E9EE),
    card: Color32::WHITE,
    edge: rgb(0x00D9_DEE4),
    field_edge: rgb(0x0084_8F9B),
    button: rgb(0x00E5_E9EE),
    text: rgb(0x001C_232B),
    weak: rgb(0x0056_616E),
    accent: rgb(0x0015_65C0),
    on_accent: Color32::WHITE,
    good: rgb(0x0025_6F2A),
    warn: rgb(0x0085_4E00),
    bad: rgb(0x00B8_2020),
    accent_fill: rgb(0x00E6_EFFB),
    good_fill: rgb(0x00E1_F2E2),
    warn_fill: rgb(0x00FF_F1D0),
    bad_fill: rgb(0x00FD_E7E5),
};

pub(crate) const DARK: Palette = Palette {
    window: rgb(0x0013_161A),
    board: rgb(0x001D_2228),
    card: rgb(0x0027_2D34),
    edge: rgb(0x003A_424B),
    field_edge: rgb(0x007C_8894),
    button: rgb(0x003A_434D),
    text: rgb(0x00E8_EBEE),
    weak: rgb(0x00A6_B0BB),
    accent: rgb(0x0070_B9F7),
    on_accent: rgb(0x000B_1C2B),
    good: rgb(0x0086_CC89),
    warn: rgb(0x00FF_CC66),
    bad: rgb(0x00FF_948A),
    accent_fill: rgb(0x001D_3349),
    good_fill: rgb(0x001F_3A25),
    warn_fill: rgb(0x0040_351A),
    bad_fill: rgb(0x0048_2525),
};

#[cfg(test)]
mod tests {
    use super::*;

    /// The contrast ratio of WCAG 2.
    fn contrast(one: Color32, other: Color32) -> f32 {
        let luminance = |colour| {
            let linear = egui::Rgba::from(colour);
            0.2126 * linear.r() + 0.7152 * linear.g() + 0.0722 * linear.b() + 0.05
        };
        let one = luminance(one);
        let other = luminance(other);
        one.max(other) / one.min(other)
    }

    #[test]
    fn ok_and_ko_differ_in_lightness() {
        assert!(contrast(OK, KO) >= 2.7);
    }

    #[test]
    fn text_and_outlines_stand_out_from_their_backgrounds() {
        for palette in [LIGHT, DARK] {
            let texts = [
                palette.text,
                palette.weak,
                palette.accent,
                palette.good,
                palette.warn,
                palette.bad,
            ];
            let plain = [palette.window, palette.board, palette.card]
                .map(|fill| texts.map(|text| (text, fill)));
            let tinted = [
                (palette.accent, palette.accent_fill),
                (palette.good, palette.good_fill),
                (palette.warn, palette.warn_fill),
                (palette.bad, palette.bad_fill),
                (palette.on_accent, palette.accent),
                (palette.text, palette.button),
            ];
            let sensors = [(ON_STATE, OK), (ON_KO, KO), (ON_STATE, UNKNOWN)];
            for (text, fill) in plain.into_iter().flatten().chain(tinted).chain(sensors) {
                assert!(contrast(text, fill) >= 4.5, "{text:?} on {fill:?}");
            }
            assert!(contrast(palette.field_edge, palette.card) >= 3.0);
        }
    }
}
