//! Lays out and paints single lines of text, for the map and the other parts that use egui's
//! painter instead of its labels. A text that does not fit is replaced by a shorter wording, or cut
//! off; its font never gets smaller.

use std::sync::Arc;

use egui::text::{LayoutJob, TextWrapping};
use egui::{Align2, Color32, FontId, Galley, Painter, Pos2, Rect};
use lucide_icons::Icon;

pub(crate) use twinboard_messaging::text::capitalized;

/// A line of text that is cut off after `width` points. It gets its colour when it is painted.
pub(crate) fn line(painter: &Painter, text: &str, font: FontId, width: f32) -> Arc<Galley> {
    let whole = painter.layout_no_wrap(text.replace('\n', " "), font.clone(), Color32::PLACEHOLDER);
    if whole.size().x <= width {
        return whole;
    }
    let mut job = LayoutJob::simple_singleline(text.to_owned(), font, Color32::PLACEHOLDER);
    job.wrap = TextWrapping::truncate_at_width(width.max(0.0));
    painter.layout_job(job)
}

/// The first of these texts that fits into `width`, if one does.
pub(crate) fn fitting<T: AsRef<str>>(
    painter: &Painter,
    texts: &[T],
    font: &FontId,
    width: f32,
) -> Option<Arc<Galley>> {
    let mut whole =
        texts.iter().map(|text| line(painter, text.as_ref(), font.clone(), f32::INFINITY));
    whole.find(|galley| galley.size().x <= width)
}

/// The first of these texts that fits into `width`, or else the last one, cut off.
pub(crate) fn longest<T: AsRef<str>>(
    painter: &Painter,
    texts: &[T],
    font: FontId,
    width: f32,
) -> Arc<Galley> {
    fitting(painter, texts, &font, width)
        .unwrap_or_else(|| line(painter, texts.last().map_or("", AsRef::as_ref), font, width))
}

/// Paints a text whose `anchor` is at `at`. Returns its place.
pub(crate) fn put(
    painter: &Painter,
    at: Pos2,
    anchor: Align2,
    galley: Arc<Galley>,
    colour: Color32,
) -> Rect {
    let rect = anchor.anchor_size(at, galley.size());
    painter.galley(rect.min, galley, colour);
    rect
}

/// Paints an icon around `centre`.
pub(crate) fn icon(painter: &Painter, centre: Pos2, icon: Icon, font: FontId, colour: Color32) {
    // The glyphs of this font stand a little above the middle of their line.
    let centre = centre + egui::vec2(0.0, font.size / 20.0);
    painter.text(centre, Align2::CENTER_CENTER, icon.unicode(), font, colour);
}

/// "43 s", "5 min", "3 h".
pub(crate) fn duration(seconds: u64) -> String {
    match seconds {
        0..120 => format!("{seconds} s"),
        120..7_200 => format!("{} min", seconds / 60),
        _ => format!("{} h", seconds / 3_600),
    }
}

/// A count as a factor for a size.
#[expect(clippy::cast_precision_loss, reason = "no list has millions of items")]
pub(crate) fn times(count: usize) -> f32 {
    count as f32
}

/// How many things of `size` fit into `room`; at least one.
#[expect(
    clippy::cast_possible_truncation,
    clippy::cast_sign_loss,
    reason = "it is small and positive"
)]
pub(crate) fn how_many(room: f32, size: f32) -> usize {
    (room / size).floor().clamp(1.0, 1e6) as usize
}
