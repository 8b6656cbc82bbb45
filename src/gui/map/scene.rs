//! What lies over the cards: one scene of a story, and the label of a packet. A label stands in the free room beside the
//! cards, so that it covers no text.

use egui::{Color32, Pos2, Rect, Stroke, StrokeKind, Vec2, pos2, vec2};

use super::Cards;
use super::canvas::Canvas;
use super::layout::Places;
use super::routes::Routes;
use crate::cable::Direction;
use crate::gui::widgets::comparison::colour;
use crate::gui::widgets::tokens::{radius, space};
use crate::gui::widgets::{names, symbol};
use crate::run::story::{Place, Scene, Tone};

/// The radius of a packet, in points. It is smaller than the margins of the cards.
pub(super) const DOT: f32 = 7.0;

impl Canvas<'_> {
    /// `done` is the part of the way that a packet has gone.
    pub(super) fn scene(
        &self,
        (scene, done): &(Scene, f32),
        (cards, places): (&Cards, &Places),
        routes: &Routes,
    ) {
        let (painter, colour) = (self.ui.painter(), colour(self.palette, scene.tone));
        // The packet, and the point near which its label stays.
        let points = match &scene.place {
            Place::Way(cable, direction, _) => routes.get(cable).map(|route| {
                route.paint(painter, Stroke::new(5.0, colour.gamma_multiply(0.4)), false);
                let done = if scene.tone == Tone::Lost { done * 0.4 } else { *done };
                (
                    route.along(if *direction == Direction::In { 1.0 - done } else { done }),
                    route.along(0.5),
                )
            }),
            Place::At(name) => find(cards, places, name).map(|rect| {
                painter.rect_stroke(rect, radius::M, Stroke::new(2.5, colour), StrokeKind::Inside);
                (rect.left_center() - vec2(2.0, 0.0), rect.left_center())
            }),
        };
        let near = points.map_or(self.ui.clip_rect().center_bottom(), |(_, near)| near);
        self.label(places, near, &names::in_text(&self.snapshot.system, &scene.text()), colour);
        if let Some((at, _)) = points {
            self.packet(at, DOT, colour, scene.tone == Tone::Lost);
        }
    }

    pub(super) fn packet(&self, at: Pos2, radius: f32, colour: Color32, is_lost: bool) {
        self.ui.painter().circle(at, radius, colour, Stroke::new(1.0, self.palette.card));
        if is_lost {
            symbol::state(self.ui.painter(), Some(false), at, radius * 1.2, self.palette.card);
        }
    }

    /// Paints a text in the free room that is nearest to `near`. If there is none, the line below the map has to do.
    pub(super) fn label(&self, places: &Places, near: Pos2, text: &str, colour: Color32) {
        let (painter, sizes) = (self.ui.painter(), self.look.sizes);
        let (view, padding) = (self.ui.clip_rect().shrink(space::XS), vec2(space::M, space::S));
        let widths = [sizes.text * 24.0, sizes.text * 14.0, view.width()];
        let found = widths.into_iter().find_map(|width| {
            let width = width.min(view.width()) - 2.0 * padding.x;
            let galley = painter.layout(text.to_owned(), sizes.font(), self.palette.text, width);
            Some((free_place(places.cards(), view, galley.size() + 2.0 * padding, near)?, galley))
        });
        if let Some((rect, galley)) = found {
            painter.rect(
                rect,
                radius::M,
                self.palette.card,
                Stroke::new(2.0, colour),
                StrokeKind::Inside,
            );
            painter.galley(rect.min + padding, galley, self.palette.text);
        }
    }
}

/// The place of this size in `view` that touches no card and is nearest to `near`.
fn free_place(
    cards: impl Iterator<Item = Rect> + Clone,
    view: Rect,
    size: Vec2,
    near: Pos2,
) -> Option<Rect> {
    let cards = cards.filter(move |card| card.intersects(view)).map(|card| card.expand(space::S));
    let wanted = near - size / 2.0;
    let lefts = cards.clone().flat_map(|card| [card.left(), card.right(), card.left() - size.x]);
    let tops = cards.clone().flat_map(|card| [card.bottom(), card.top() - size.y]);
    let lefts = lefts.chain([wanted.x.min(view.right() - size.x).max(view.left())]);
    let all = lefts.flat_map(|x| {
        tops.clone().chain([wanted.y]).map(move |y| Rect::from_min_size(pos2(x, y), size))
    });
    let free = all.filter(|rect| {
        view.contains_rect(*rect) && !cards.clone().any(|card| card.intersects(rect.shrink(0.5)))
    });
    let distance = |rect: &Rect| rect.distance_to_pos(near) + 0.1 * rect.center().distance(near);
    free.min_by(|one, other| distance(one).total_cmp(&distance(other)))
}

/// The card of a node or of a cable.
fn find(cards: &Cards, places: &Places, id: &str) -> Option<Rect> {
    let boards = cards.boards.iter().zip(&places.boards);
    let mut nodes = boards.flat_map(|(board, rect)| board.nodes(*rect, places.look));
    let cable =
        || Some(places.cables[cards.cables.iter().position(|cable| cable.id.as_str() == id)?]);
    nodes.find(|(node, _)| node.id.as_str() == id).map(|(_, rect)| rect).or_else(cable)
}
