//! Places and paints each [`Callout`]. It stands in the free room nearest to its card, so that it
//! covers no text. If there is no such room, the caller is told.

use std::sync::Arc;

use egui::text::LayoutJob;
use egui::{
    Align2, Color32, Context, Galley, Pos2, Rect, Sense, Shape, Stroke, StrokeKind, TextFormat,
    Vec2, pos2, vec2,
};
use lucide_icons::Icon;
use twinboard_execution::run::story::Tone;

use super::Request;
use super::canvas::Canvas;
use super::cards::Cards;
use super::cluster::network;
use super::diagram;
use super::layout::Places;
use crate::gui::style::tokens::{radius, space};
use crate::gui::texts::scene_text;
use crate::gui::widgets::button::{self, Button};
use crate::gui::widgets::controls;

/// A callout within this distance of its card is clearly about that card; in points.
const NEAR: f32 = 28.0;
/// The distance of a callout's content from its edge.
const PADDING: Vec2 = vec2(space::M, space::S);

/// A speech bubble that points at a card, and explains a packet or the effect of a click. Each
/// button has the request that a click on it makes.
#[derive(Debug, Clone)]
pub(crate) struct Callout {
    /// The id of the node or the cable that it is about; may be empty.
    pub place: String,
    pub tone: Tone,
    /// The first words, which are bold.
    pub title: String,
    pub text: String,
    pub buttons: Vec<(Button<'static>, Request)>,
    /// What its button for closing asks for, if it has one.
    pub close: Option<Request>,
}

impl Callout {
    pub(crate) fn new(place: &str, tone: Tone, title: String, text: String) -> Self {
        Self { place: place.to_owned(), tone, title, text, buttons: Vec::new(), close: None }
    }

    pub(crate) fn with(mut self, button: Button<'static>, request: Request) -> Self {
        self.buttons.push((button, request));
        self
    }
}

/// The callouts that the Lab hands to the map, and the one that it gets back.
#[derive(Debug, Default)]
pub(crate) struct Callouts {
    /// They explain the effects of the last click.
    pub of_last_click: Vec<Callout>,
    /// The first callout for which the map had no room, or which has no map. The notice line shows it instead.
    pub unplaced: Option<Callout>,
}

impl Callouts {
    /// Hands the first callout to the notice line, because the map is not in view.
    pub(crate) fn go_without_map(&mut self, ctx: &Context) {
        self.set_unplaced(ctx, self.of_last_click.first().cloned());
    }

    fn set_unplaced(&mut self, ctx: &Context, callout: Option<Callout>) {
        let title = |callout: &Callout| callout.title.clone();
        if self.unplaced.as_ref().map(title) != callout.as_ref().map(title) {
            // The notice line was chosen before the map.
            ctx.request_repaint();
        }
        self.unplaced = callout;
    }

    /// Shows the callout of a packet, and then those about the last click.
    pub(super) fn show(
        &mut self,
        canvas: &mut Canvas<'_>,
        cards: &Cards,
        places: &Places,
        packet: Option<&Callout>,
    ) {
        let goes_with_packet = |callout: &&Callout| {
            packet.is_none_or(|packet| {
                packet.place != callout.place && callout.tone != Tone::Delivered
            })
        };
        let mut unplaced = None;
        for callout in packet.into_iter().chain(self.of_last_click.iter().filter(goes_with_packet))
        {
            if !canvas.callout(callout, cards, places) && unplaced.is_none() {
                unplaced = Some(callout.clone());
            }
        }
        self.set_unplaced(canvas.ui.ctx(), unplaced);
    }
}

impl Canvas<'_> {
    /// Marks the card of a callout, and shows the callout in the nearest free room. Returns false if there is none.
    pub(super) fn callout(&mut self, callout: &Callout, cards: &Cards, places: &Places) -> bool {
        let painter = self.ui.painter();
        let sizes = self.look.button_sizes();
        let (fill, colour) = scene_text::tint(self.palette, callout.tone);
        let card = find(cards, places, &callout.place);
        if let Some(card) = card {
            painter.rect_stroke(card, radius::M, Stroke::new(2.5, colour), StrokeKind::Inside);
        }

        let buttons: Vec<_> =
            callout.buttons.iter().map(|(button, _)| button.clone().sized(sizes)).collect();
        let Some((rect, galley)) = self.place_callout(callout, card, &buttons, cards, places)
        else {
            return false;
        };
        let id = self.ui.scope_id().with(("callout", self.taken.len()));
        self.taken.push(rect);
        // A click on it is not a click on the map.
        self.ui.interact(rect, id, Sense::CLICK);
        painter.rect(rect, radius::M, fill, Stroke::new(1.5, colour), StrokeKind::Inside);
        let nodes = places.nodes.iter().flatten().copied();
        let earlier_callouts = self.taken.iter().copied().filter(|taken| *taken != rect);
        let others: Vec<_> = places.cards().chain(nodes).chain(earlier_callouts).collect();
        if let Some(card) = card {
            painter.add(pointer(rect, card, &others, colour));
        }

        let place = Rect::from_min_size(rect.min + PADDING, galley.size());
        painter.galley(place.min, galley, self.palette.text);
        let words = format!("{}. {}", callout.title, callout.text);
        controls::name_painted(self.ui, id.with("text"), place, words.trim_end());
        let below = rect.shrink2(PADDING).with_min_y(place.bottom() + space::XS);
        let responses = button::row_at_right(self.ui, id.with(&callout.place), below, buttons);
        let clicked =
            callout.buttons.iter().zip(responses).find(|(_, response)| response.clicked());
        if let Some(((_, request), _)) = clicked {
            self.request = Some(request.clone());
        }
        if let Some(request) = &callout.close {
            let corner = Align2::RIGHT_TOP
                .anchor_size(rect.right_top() + vec2(-2.0, 2.0), Vec2::splat(sizes.target));
            if Button::symbol(Icon::X, "Close the explanation")
                .sized(sizes)
                .show_at(self.ui, id.with("close"), corner)
                .clicked()
            {
                self.request = Some(request.clone());
            }
        }
        true
    }

    /// Finds free room for a callout near its `card`, trying several widths. Returns the place, and the text laid out for it.
    fn place_callout(
        &self,
        callout: &Callout,
        card: Option<Rect>,
        buttons: &[Button<'static>],
        cards: &Cards,
        places: &Places,
    ) -> Option<(Rect, Arc<Galley>)> {
        let sizes = self.look.button_sizes();
        let view = self.ui.clip_rect().shrink(space::XS);
        let near = card.map_or(view.center_bottom(), |card| card.center());
        let button_row = vec2(
            button::row_width(self.ui, buttons),
            buttons.first().map_or(0.0, |button| button.size(self.ui).y + space::XS),
        );
        let close_width = if callout.close.is_some() { sizes.target - space::S } else { 0.0 };
        let boards_on_network = places.boards.iter().take(cards.taps.len());
        let network_room =
            boards_on_network.map(|board| board.with_min_y(board.top() - network::HEIGHT));
        let filled: Vec<_> = if self.look.is_diagram() {
            diagram::filled_places(places)
        } else {
            places.cards().collect()
        };
        let obstacles = filled.into_iter().chain(network_room).chain(self.taken.iter().copied());

        // The widths are tried in this order: that of a board, a narrow one, two boards, the view.
        // The room below the diagram is wide and low, so there the text may also follow the title in its line.
        let column = places.boards.first().map_or(0.0, Rect::width).min(sizes.text * 34.0);
        let column = if self.look.is_diagram() { diagram::label_width(places) } else { column };
        let widths = [column, sizes.text * 16.0, 2.0 * column, view.width()];
        let one_line = self.look.is_diagram().then_some((view.width(), ". "));
        for (width, separator) in widths.map(|width| (width, "\n")).into_iter().chain(one_line) {
            let text_width = width.min(view.width()) - 2.0 * PADDING.x - close_width;
            let galley = self.callout_text(callout, separator, text_width);
            let content = vec2(
                (galley.size().x + close_width).max(button_row.x),
                galley.size().y + button_row.y,
            );
            let size = (content + 2.0 * PADDING).max(Vec2::splat(close_width + space::S)).ceil();
            if let Some(place) = free_place(obstacles.clone(), view, size, near)
                // A lesson has no status bar that could show the callout instead.
                && !(self.has_buttons && card.is_some_and(|card| is_at_other_board(place, card, &places.boards)))
            {
                return Some((place, galley));
            }
        }
        None
    }

    /// Lays out the bold title of a callout, and its text after the `separator`.
    fn callout_text(&self, callout: &Callout, separator: &str, width: f32) -> Arc<Galley> {
        let sizes = self.look.button_sizes();
        let mut job = LayoutJob::default();
        job.append(&callout.title, 0.0, TextFormat::simple(sizes.bold_font(), self.palette.text));
        if !callout.text.is_empty() {
            let text_format = TextFormat::simple(sizes.font(), self.palette.text);
            job.append(&format!("{separator}{}", callout.text), 0.0, text_format);
        }
        job.wrap.max_width = width;
        self.ui.painter().layout_job(job)
    }
}

/// Whether a callout at `place` would seem to be about another board than the one with its `card`.
fn is_at_other_board(place: Rect, card: Rect, boards: &[Rect]) -> bool {
    let distance = |board: &Rect| place.distance_to_pos(board.clamp(place.center()));
    let Some(own) = boards.iter().find(|board| board.contains_rect(card)) else { return false };
    distance(own) > 2.0 * NEAR && boards.iter().any(|other| distance(other) < distance(own))
}

/// A small triangle on the edge of `rect` that faces `card`. If it would point at another one of the `cards`, it is a line
/// that ends on `card` and crosses no other. Without room for that, the outline of `card` must do.
fn pointer(rect: Rect, card: Rect, cards: &[Rect], colour: Color32) -> Shape {
    let end = card.clamp(rect.center());
    let start = rect.clamp(end);
    let is_clear = |line: &[Pos2]| {
        line.windows(2).all(|ends| {
            let way = Rect::from_two_pos(ends[0], ends[1]).expand(0.5);
            !cards.iter().any(|other| other.intersects(way) && !other.contains_rect(card))
        })
    };
    if start.distance(end) > NEAR || !is_clear(&[start, end]) {
        let around = [(card.left_center(), -space::XS), (card.right_center(), space::XS)].map(
            |(end, aside)| {
                let corner = end + vec2(aside, 0.0);
                let start = rect.clamp(corner);
                vec![start, pos2(corner.x, start.y), corner, end]
            },
        );
        let line = [vec![start, end]].into_iter().chain(around).find(|line| is_clear(line));
        return line.map_or(Shape::Noop, |line| Shape::line(line, Stroke::new(1.5, colour)));
    }
    triangle(rect, card, colour)
}

/// The tip of the speech bubble at `rect`, on the edge that faces `card`.
fn triangle(rect: Rect, card: Rect, colour: Color32) -> Shape {
    let inner = rect.shrink(space::L.min(rect.height() / 2.0));
    let near = inner.clamp(card.center());
    let (base, outward) =
        if card.bottom() <= rect.top() && card.x_range().intersects(inner.x_range()) {
            (pos2(near.x, rect.top()), -Vec2::Y)
        } else if card.top() >= rect.bottom() && card.x_range().intersects(inner.x_range()) {
            (pos2(near.x, rect.bottom()), Vec2::Y)
        } else if card.center().x < rect.center().x {
            (pos2(rect.left(), near.y), -Vec2::X)
        } else {
            (pos2(rect.right(), near.y), Vec2::X)
        };
    let side = outward.rot90() * radius::S;
    Shape::convex_polygon(
        vec![base + side, base + outward * radius::S, base - side],
        colour,
        Stroke::NONE,
    )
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
    // The candidates are aligned with the edge of a card, or centred on `near`.
    let lefts = cards.clone().flat_map(|card| [card.left(), card.right(), card.left() - size.x]);
    let tops = cards.clone().flat_map(|card| [card.bottom(), card.top() - size.y]);
    let lefts = lefts.chain([wanted.x.min(view.right() - size.x).max(view.left())]);
    let all = lefts.flat_map(|x| {
        tops.clone().chain([wanted.y]).map(move |y| Rect::from_min_size(pos2(x, y), size))
    });
    let free = all.filter(|rect| {
        view.contains_rect(*rect) && !cards.clone().any(|card| card.intersects(rect.shrink(0.5)))
    });
    // The nearest edge counts most. The distance of the centre decides between similar places.
    let distance = |rect: &Rect| rect.distance_to_pos(near) + 0.1 * rect.center().distance(near);
    free.min_by(|one, other| distance(one).total_cmp(&distance(other)))
}

/// The card of a node or of a cable. A node that has no card has the place of its board.
pub(super) fn find(cards: &Cards, places: &Places, id: &str) -> Option<Rect> {
    let cable = cards.cables.iter().position(|cable| {
        [&cable.id].into_iter().chain(&cable.opposite).any(|name| name.as_str() == id)
    });
    let boards = || cards.boards.iter().zip(&places.boards);
    let node =
        places.of_nodes(cards).find(|(node, _)| node.id.as_str() == id).map(|(_, rect)| rect);
    let board = || boards().find(|(board, _)| board.has_node(id)).map(|(_, rect)| *rect);
    node.or(cable.map(|index| places.cables[index]).filter(Rect::is_positive)).or_else(board)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_callout_does_not_stand_under_another_board() {
        let at = |x, y| Rect::from_min_size(pos2(x, y), vec2(300.0, 100.0));
        let boards = [at(0.0, 0.0), at(320.0, 0.0), at(640.0, 0.0)];
        let card = boards[0].shrink(10.0);
        assert!(!is_at_other_board(at(0.0, 110.0), card, &boards));
        assert!(is_at_other_board(at(640.0, 110.0), card, &boards));
    }

    #[test]
    fn a_line_goes_round_the_card_between_a_callout_and_its_own() {
        let card = |top: f32| Rect::from_min_size(pos2(20.0, top), vec2(200.0, 40.0));
        let Shape::Path(line) =
            pointer(card(120.0), card(0.0), &[card(0.0), card(50.0)], Color32::RED)
        else {
            panic!("there is no line");
        };
        assert!(
            line.points
                .windows(2)
                .all(|ends| !card(50.0).intersects(Rect::from_two_pos(ends[0], ends[1])))
        );
        assert_eq!(line.points.last(), Some(&card(0.0).left_center()));
    }
}
