//! Measures and paints the label of a [wire](super::wires::Wire): a name, and below it a note such
//! as "cut, 3 queued". `link.rs` chooses the words, and `wires.rs` finds their place.

use egui::{Align2, Painter, Rect, Sense, Stroke, StrokeKind, Vec2, vec2};
use lucide_icons::Icon;

use super::Selection;
use super::cable::CableCard;
use super::canvas::Canvas;
use crate::gui::style::text;
use crate::gui::style::tokens::{Sizes, radius, space};
use crate::gui::texts::event_text::{self, Level};

/// All that a label could say.
#[derive(Debug, Clone)]
pub(super) struct Label {
    /// The first line. It is empty if a name would say no more than the wire does.
    pub name: String,
    /// The second line, from the longest wording to the shortest.
    pub notes: Vec<String>,
    pub level: Level,
    /// Whether the note is news, which matters more than the name.
    pub is_special: bool,
    /// Shown if there is no room for any text.
    pub icon: Icon,
}

/// The lines for which a label has room: none, one or two.
#[derive(Debug, Clone, Default)]
pub(super) struct LabelText(Vec<String>);

pub(super) fn height(sizes: Sizes, has_two_lines: bool) -> f32 {
    sizes.target.max(if has_two_lines { 2.0 * line_height(sizes) + space::S } else { 0.0 })
}

fn line_height(sizes: Sizes) -> f32 {
    (sizes.small * 1.2).ceil()
}

impl Label {
    /// The forms that the label can take, from the largest to the smallest.
    pub(super) fn texts(&self) -> impl Iterator<Item = LabelText> {
        let name = &self.name;
        let both = self.notes.iter().map(|note| vec![name.clone(), note.clone()]);
        let notes_alone: &[String] = if self.is_special { &self.notes } else { &[] };
        let notes = notes_alone.iter().map(|note| vec![note.clone()]);
        both.chain(notes).chain([vec![name.clone()]]).map(|mut lines| {
            lines.retain(|line| !line.is_empty());
            LabelText(lines)
        })
    }
}

impl LabelText {
    pub(super) fn size(&self, painter: &Painter, sizes: Sizes) -> Vec2 {
        let widths = self
            .0
            .iter()
            .map(|line| text::line(painter, line, sizes.small_font(), f32::INFINITY).size().x);
        let width = (widths.fold(0.0, f32::max) + space::M).ceil();
        vec2(width.max(sizes.target), height(sizes, self.0.len() > 1))
    }
}

impl CableCard {
    /// Shows its label in `rect`.
    pub(super) fn show_label(
        &self,
        canvas: &mut Canvas<'_>,
        rect: Rect,
        LabelText(lines): &LabelText,
    ) {
        if !rect.is_positive() {
            return;
        }
        let palette = canvas.palette;
        let sizes = canvas.look.sizes;
        let part = Selection::Cable(self.id.clone());
        let response = canvas.select(&part, rect, Sense::click(), &self.name, &self.state.0[0]);
        let (fill, colour) = match self.label.level {
            Level::Normal => (palette.card, palette.weak),
            Level::Good => (palette.accent_fill, palette.accent),
            level => event_text::tint(palette, level),
        };
        let edge = if canvas.selected.as_ref() == Some(&part) {
            Stroke::new(2.0, palette.accent)
        } else {
            Stroke::new(
                1.0,
                if self.label.level == Level::Normal { palette.field_edge } else { colour },
            )
        };
        let painter = canvas.ui.painter();
        painter.rect(rect, radius::M, fill, edge, StrokeKind::Inside);
        if lines.is_empty() {
            text::icon(painter, rect.center(), self.label.icon, sizes.icon_font(), colour);
        }
        let first =
            rect.center() - vec2(0.0, line_height(sizes) * (text::times(lines.len()) - 1.0) / 2.0);
        for (index, line) in lines.iter().enumerate() {
            let galley = text::line(painter, line, sizes.small_font(), f32::INFINITY);
            let colour = if *line == self.label.name { palette.text } else { colour };
            let at = first + vec2(0.0, line_height(sizes) * text::times(index));
            text::put(painter, at, Align2::CENTER_CENTER, galley, colour);
        }
        let note = self.label.notes.first().unwrap_or(&self.state.0[0]);
        response.on_hover_text(format!("{}: {note}. Click to cut or mend it.", self.name));
    }
}
