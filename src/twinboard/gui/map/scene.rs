//! Paints the [`Scene`]s of a lesson on the map, each as a dot that moves along a cable, and a
//! [`Callout`]. All other packets are painted with the same dot.

use egui::{Color32, Pos2, Stroke};
use twinboard_execution::run::story::{Place, Scene, Tone};
use twinboard_execution::world::Snapshot;

use super::callout::Callout;
use super::canvas::Canvas;
use super::cards::Cards;
use super::layout::Places;
use super::routes::Routes;
use crate::gui::texts::scene_text;
use crate::gui::widgets::symbol;

/// The radius of a packet, in points. It is smaller than the margins of the cards.
pub(super) const DOT: f32 = 7.0;
/// How near to a packet a click must be, in points.
const REACH: f32 = 16.0;
/// The part of its way after which a lost packet stops: before the card in the middle of the line.
pub(super) const LOST_AT: f32 = 0.4;

/// What a lesson shows and hides on the map.
#[derive(Debug, Default)]
pub(crate) struct LessonOverlay {
    /// Whether the arrows of the bridges are hidden, because they would give the answer away.
    pub hides_arrows: bool,
    /// Whether the cards show their settings, because these differ from one question to the next.
    pub shows_settings: bool,
    /// The scenes that a lesson shows in place of the packets, each with its progress from 0 to 1.
    /// The progress is `None` for a result, in which nothing moves.
    pub scenes: Vec<(Scene, Option<f32>)>,
    /// The scenes of a result whose callouts had too little room. The lesson's page shows them.
    pub unplaced_scenes: Vec<Scene>,
    /// The place of the scene that played in the last frame.
    scene_place: Option<Place>,
}

impl LessonOverlay {
    pub(super) fn is_playing(&self) -> bool {
        self.scenes.iter().any(|(_, done)| done.is_some())
    }

    /// The ids of the parts that a lesson's scene is about, in the first frame of that scene.
    pub(super) fn new_scene_parts(&mut self, snapshot: &Snapshot) -> Vec<String> {
        let playing = self.scenes.iter().find(|(_, done)| done.is_some());
        let place = playing.map(|(scene, _)| scene.caption.place.clone());
        let is_new = std::mem::replace(&mut self.scene_place, place.clone()) != place;
        if !is_new {
            return Vec::new();
        }
        match place {
            Some(Place::Way(name, ..)) => {
                let cable = snapshot.cables.iter().filter(|cable| cable.name == name);
                let ends = cable.flat_map(|cable| cable.dialer.iter().chain([&cable.target]));
                ends.map(|end| end.name().to_owned()).collect()
            }
            Some(Place::At(id)) => vec![id],
            None => Vec::new(),
        }
    }

    /// Paints the packet of each scene, and returns the callouts for [`Self::show_callouts`].
    pub(super) fn show_packets(&self, canvas: &Canvas<'_>, routes: &Routes) -> Vec<Callout> {
        self.scenes.iter().map(|scene| canvas.scene(scene, routes)).collect()
    }

    pub(super) fn show_callouts(
        &mut self,
        canvas: &mut Canvas<'_>,
        callouts: Vec<Callout>,
        cards: &Cards,
        places: &Places,
    ) {
        let unplaced_before = std::mem::take(&mut self.unplaced_scenes).len();
        for (callout, (scene, done)) in callouts.into_iter().zip(&self.scenes) {
            if !canvas.scene_callout(callout, cards, places) && done.is_none() {
                self.unplaced_scenes.push(scene.clone());
            }
        }
        if self.unplaced_scenes.len() != unplaced_before {
            // The lesson's page was painted before the map. If it grew a frame later, its buttons would move.
            canvas.ui.ctx().request_discard("the lesson's page has other sentences");
            canvas.ui.ctx().request_repaint();
        }
    }
}

impl Canvas<'_> {
    /// Paints the packet of a scene, and returns its callout. `done` is the part of the way that the packet has gone; none for the result
    /// of a story, in which nothing moves.
    fn scene(&self, (scene, done): &(Scene, Option<f32>), routes: &Routes) -> Callout {
        let caption = &scene.caption;
        let (_, colour) = scene_text::tint(self.palette, caption.tone);
        if let Place::Way(cable, direction, _) = &caption.place
            && let Some(route) = routes.get(cable)
        {
            route.paint(self.ui.painter(), Stroke::new(5.0, colour.gamma_multiply(0.4)), false);
            if let Some(done) = *done {
                let done = if caption.tone == Tone::Lost { done * LOST_AT } else { done };
                let at = route.place_of_packet(*direction, done);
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
    fn scene_callout(&mut self, mut callout: Callout, cards: &Cards, places: &Places) -> bool {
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
