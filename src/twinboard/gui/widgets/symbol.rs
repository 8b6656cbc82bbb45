//! Symbols that are drawn as shapes, because their sizes and directions vary. This file defines no colours.

use crate::gui::style::tokens::radius;
use egui::{Color32, Painter, Pos2, Rect, Shape, Stroke, Vec2, pos2, vec2};

/// The symbol of a sensor's state, about `size` points high: a tick, a cross or an empty ring.
pub(crate) fn state(
    painter: &Painter,
    state: Option<bool>,
    centre: Pos2,
    size: f32,
    colour: Color32,
) {
    let stroke = Stroke::new((size * 0.15).max(1.6), colour);
    let half = size * 0.5;
    let at = |x: f32, y: f32| centre + vec2(x, y) * half;
    match state {
        Some(true) => {
            painter.add(Shape::line(vec![at(-0.85, 0.1), at(-0.25, 0.7), at(0.9, -0.65)], stroke));
        }
        Some(false) => {
            painter.line_segment([at(-0.7, -0.7), at(0.7, 0.7)], stroke);
            painter.line_segment([at(-0.7, 0.7), at(0.7, -0.7)], stroke);
        }
        None => {
            painter.circle_stroke(centre, half * 0.8, stroke);
        }
    }
}

/// Diagonal lines over `rect`, for a state that may be out of date.
pub(crate) fn hatch(painter: &Painter, rect: Rect, colour: Color32) {
    let painter = painter.with_clip_rect(rect.intersect(painter.clip_rect()));
    let step = (rect.height() / 4.0).max(12.0);
    let stroke = Stroke::new(step / 3.0, colour);
    let mut x = rect.left() - rect.height();
    while x < rect.right() {
        painter.line_segment([pos2(x, rect.bottom()), pos2(x + rect.height(), rect.top())], stroke);
        x += step;
    }
}

/// An outline around `rect`, with an exclamation mark on its upper right corner: what it shows is wrong.
pub(crate) fn wrong(painter: &Painter, rect: Rect, fill: Color32, colour: Color32) {
    painter.rect_stroke(rect, radius::S, Stroke::new(2.5, fill), egui::StrokeKind::Inside);
    let centre = rect.right_top() + vec2(-2.0, 1.5);
    painter.circle_filled(centre, 6.0, fill);
    painter
        .line_segment([centre - vec2(0.0, 3.8), centre + vec2(0.0, 1.0)], Stroke::new(1.8, colour));
    painter.circle_filled(centre + vec2(0.0, 3.2), 1.1, colour);
}

pub(crate) fn arrow(painter: &Painter, from: Pos2, to: Pos2, stroke: Stroke, dashed: bool) {
    let vector = to - from;
    if vector.length() < 1.0 {
        return;
    }
    let along = vector.normalized();
    let across = Vec2::new(-along.y, along.x);
    let neck = to - along * 7.0;
    if dashed {
        painter.extend(Shape::dashed_line(&[from, neck], stroke, 5.0, 4.0));
    } else {
        painter.line_segment([from, neck], stroke);
    }
    let head = vec![to, neck + across * 4.0, neck - across * 4.0];
    painter.add(Shape::convex_polygon(head, stroke.color, Stroke::NONE));
}

/// The triangle of a line that can be opened.
pub(crate) fn fold(painter: &Painter, centre: Pos2, is_open: bool, colour: Color32) {
    let (along, across) = if is_open { (Vec2::Y, -Vec2::X) } else { (Vec2::X, Vec2::Y) };
    let base = centre - along * 3.0;
    let corners = vec![centre + along * 4.0, base + across * 4.5, base - across * 4.5];
    painter.add(Shape::convex_polygon(corners, colour, Stroke::NONE));
}
