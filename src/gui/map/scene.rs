//! Paints one scene of a lesson on the map. A lesson tells what happened to a message as a story,
//! and a scene is one step of it, such as a PUBLISH that crosses a bridge.
//!
//! A scene has a dot that moves along the connection, and a callout (a speech bubble) that explains
//! the step. `traffic` and `held` paint their packets with the same dot.

use egui::{Color32, Pos2, Stroke};

use super::Cards;
use super::callout::Callout;
use super::canvas::Canvas;
use super::layout::Places;
use super::routes::Routes;
use crate::cable::Direction;
use crate::gui::texts::scene_text;
use crate::gui::widgets::symbol;
use crate::run::story::{Place, Scene, Tone};

/// The radius of a packet, in points. It is smaller than the margins of the cards.
pub(super) const DOT: f32 = 7.0;
/// How near to a packet a click must be, in points.
const REACH: f32 = 16.0;
/// The part of its way after which a lost packet stops: before the card in the middle of the line.
pub(super) const LOST_AT: f32 = 0.4;

impl Canvas<'_> {
    /// Paints the packet of a scene, and returns its callout. `done` is the part of the way that the packet has gone; none for the result
    /// of a story, in which nothing moves.
    pub(super) fn scene(&self, (scene, done): &(Scene, Option<f32>), routes: &Routes) -> Callout {
        let caption = &scene.caption;
        let (_, colour) = scene_text::tint(self.palette, caption.tone);
        if let Place::Way(cable, direction, _) = &caption.place
            && let Some(route) = routes.get(cable)
        {
            route.paint(self.ui.painter(), Stroke::new(5.0, colour.gamma_multiply(0.4)), false);
            if let Some(done) = *done {
                let done = if caption.tone == Tone::Lost { done * LOST_AT } else { done };
                let at = route.along(if *direction == Direction::In { 1.0 - done } else { done });
                self.packet(at, DOT, colour, caption.tone == Tone::Lost);
            }
        }
        let mut title = scene_text::title(&scene.subject(), &scene.predicate());
        if let (Tone::Delivered, Some([_, to])) = (caption.tone, scene.ends()) {
            let is_moving = done.is_some_and(|done| done < 1.0);
            title = format!("{} {to}: {title}", if is_moving { "Sent to" } else { "Delivered to" });
        }
        Callout::new(caption.place.id(), caption.tone, title, caption.why.clone())
    }

    /// Shows the callout of a scene, or only its title if there is no room for more. Returns whether
    /// all of it is shown.
    pub(super) fn scene_callout(
        &mut self,
        mut callout: Callout,
        cards: &Cards,
        places: &Places,
    ) -> bool {
        if self.callout(&callout, cards, places) {
            return true;
        }
        callout.text.clear();
        self.callout(&callout, cards, places);
        false
    }

    /// Paints a packet. Returns whether the user has clicked it.
    pub(super) fn packet(&self, at: Pos2, radius: f32, colour: Color32, is_lost: bool) -> bool {
        self.ui.painter().circle(at, radius, colour, Stroke::new(1.0, self.palette.card));
        if is_lost {
            symbol::state(self.ui.painter(), Some(false), at, radius * 1.2, self.palette.card);
        }
        // The packet moves, so the press counts, and not the release.
        self.ui
            .rect_contains_pointer(egui::Rect::from_center_size(at, egui::Vec2::splat(2.0 * REACH)))
            && self.ui.input(|input| input.pointer.primary_pressed())
    }
}
