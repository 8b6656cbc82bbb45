//! Shows how two simulated runs of a system differ, for *What if…?* in lessons. Their
//! [stories](twinboard_execution::run::story) stand side by side, or one below the other on a phone, and the
//! scenes that only one of them has are marked. The scenes of the second story appear one by one.

use egui::{Color32, Label, RichText, Sense, Stroke, Ui, vec2};
use twinboard_execution::run::story::{Scene, Story, Tone};

use super::symbol;
use crate::gui::style::text;
use crate::gui::style::theme;
use crate::gui::style::tokens::NARROW;
use crate::gui::texts::scene_text;

/// This many scenes are shown from the first packet that differs on: a whole handshake of QoS 2.
const FIRST_SCENES: usize = 4;
/// This many retained or queued messages of a restore are shown.
const RESTORE_SCENES: usize = 3;
/// The time between two frames of the animation.
const FRAME_PAUSE: std::time::Duration = std::time::Duration::from_millis(60);
/// How long each of them takes, in seconds.
const SCENE_TIME: f32 = 0.7;

#[derive(Debug)]
pub(crate) struct Comparison {
    sides: [Side; 2],
    /// How long the comparison has been shown, in seconds.
    age: f32,
    shows_all: bool,
}

/// The column of one run.
#[derive(Debug)]
struct Side {
    title: String,
    /// Each scene, and whether only this side has it.
    scenes: Vec<(Scene, bool)>,
    /// The final states in which this run differs from the other, in words.
    states: Vec<String>,
}

impl Comparison {
    pub(crate) fn new(titles: [&str; 2], stories: [&Story; 2]) -> Self {
        let sides = [0, 1].map(|at| {
            let story = stories[at];
            let other = stories[1 - at];
            Side {
                title: titles[at].to_owned(),
                scenes: story.scenes.iter().cloned().zip(story.unmatched_scenes(other)).collect(),
                states: story.differing_states(other),
            }
        });
        Self { sides, age: 0.0, shows_all: false }
    }

    /// Shows both sides: the first at once, and the second as far as its time has come.
    pub(crate) fn show(&mut self, ui: &mut Ui) {
        // A late frame skips no scene.
        self.age += ui.input(|input| input.unstable_dt).min(SCENE_TIME);
        let progress = [f32::MAX, if self.shows_all { f32::MAX } else { self.age / SCENE_TIME }];
        let count = if ui.available_width() < NARROW { 1 } else { 2 };
        ui.columns(count, |columns| {
            for (at, side) in self.sides.iter().enumerate() {
                columns[at % count].vertical(|ui| {
                    theme::card(theme::palette(ui))
                        .show(ui, |ui| side.show(ui, self.shows_all, progress[at]))
                });
            }
        });
        ui.checkbox(&mut self.shows_all, "Show all steps and messages");
    }
}

impl Side {
    /// The first scene of this kind that only this side has.
    fn first_difference(&self, is_wanted: impl Fn(&Scene) -> bool) -> Option<usize> {
        self.scenes.iter().position(|(scene, differs)| *differs && is_wanted(scene))
    }

    /// If a program gets retained or queued messages: the step that causes that, the first of them,
    /// and the first loss that only this side has.
    fn restore(&self) -> Option<Vec<usize>> {
        let caption = |at: &usize| &self.scenes[*at].0.caption;
        let messages = (0..self.scenes.len()).filter(|at| caption(at).is_restore);
        let loss = self.first_difference(|scene| scene.caption.tone == Tone::Lost);
        let step = (0..messages.clone().next()?).rfind(|at| caption(at).tone == Tone::Step);
        Some(step.into_iter().chain(messages.take(RESTORE_SCENES)).chain(loss).collect())
    }

    /// The indexes of the scenes to show. Unless all are wanted, these are: the first difference
    /// and the scene before it; the first differing scenes in which a message waits, ends or is
    /// lost; and the [restore](Self::restore), or else [`FIRST_SCENES`] scenes from the first differing packet on.
    fn shown(&self, shows_all: bool) -> Vec<usize> {
        let first = self.first_difference(|_| true);
        let before = first.unwrap_or(self.scenes.len()).checked_sub(1);
        let decisive = [Tone::Waits, Tone::Ends, Tone::Lost]
            .map(|tone| self.first_difference(|scene| scene.caption.tone == tone));
        let packets = self
            .first_difference(Scene::is_packet)
            .or(first)
            .into_iter()
            .flat_map(|at| at..at + FIRST_SCENES);
        let mut chosen = self.restore().unwrap_or_else(|| packets.collect());
        chosen.extend([before, first].into_iter().chain(decisive).flatten());
        // A gap of one scene is filled: the scene takes no more room than the note that it is left out.
        let is_between =
            |at: usize| at > 0 && chosen.contains(&(at - 1)) && chosen.contains(&(at + 1));
        (0..self.scenes.len())
            .filter(|at| shows_all || chosen.contains(at) || is_between(*at))
            .collect()
    }

    /// Shows this column, with its result first. `progress` counts scenes: at 2.5, two are over, the packet of the third
    /// is half way, and the others are invisible.
    fn show(&self, ui: &mut Ui, shows_all: bool, mut progress: f32) {
        let palette = theme::palette(ui);
        ui.set_width(ui.available_width());
        ui.add(Label::new(theme::bold(&self.title)).wrap());
        let end = if self.states.is_empty() {
            "The end is the same.".to_owned()
        } else {
            format!("At the end\n{}", self.states.join("\n"))
        };
        let end = Label::new(end).wrap();
        theme::strip(palette.accent_fill).show(ui, |ui| ui.add(end));
        let first_packet = self.first_difference(Scene::is_packet);
        let mut next = 0;
        for at in self.shown(shows_all) {
            let (scene, differs) = &self.scenes[at];
            // What has not come yet takes its room, so that nothing jumps.
            if progress < 0.0 {
                ui.set_invisible();
            }
            left_out(ui, next, at);
            next = at + 1;
            let is_first = Some(at) == first_packet;
            let frame =
                theme::strip(if *differs { palette.warn_fill } else { Color32::TRANSPARENT })
                    .inner_margin(4);
            frame.stroke(Stroke::new(if is_first { 2.0 } else { 0.0 }, palette.warn)).show(
                ui,
                |ui| {
                    ui.set_width(ui.available_width());
                    ui.spacing_mut().item_spacing.y = 0.0;
                    if is_first {
                        ui.colored_label(palette.warn, "First packet that differs");
                    }
                    show_scene(ui, scene, progress.clamp(0.0, 1.0));
                },
            );
            progress -= 1.0;
        }
        if progress < 0.0 {
            ui.set_invisible();
            ui.ctx().request_repaint_after(FRAME_PAUSE);
        }
        left_out(ui, next, self.scenes.len());
    }
}

/// Says that the scenes from `from` to before `to` are not shown. Those at the beginning are the same on both sides.
fn left_out(ui: &mut Ui, from: usize, to: usize) {
    if from > 0 && to > from {
        ui.weak(format!("… {} more", to - from));
    }
}

/// Shows the text of a scene, and for a packet an arrow with a dot that has come `done` of its way.
fn show_scene(ui: &mut Ui, scene: &Scene, done: f32) {
    let (_, colour) = scene_text::tint(theme::palette(ui), scene.caption.tone);
    if let Some([from, to]) = scene.ends() {
        ui.spacing_mut().interact_size.y = 0.0;
        ui.horizontal_wrapped(|ui| {
            ui.label(text::capitalized(from));
            let (way, _) = ui.allocate_exact_size(vec2(56.0, 12.0), Sense::hover());
            let start = way.left_center();
            let end = way.right_center();
            let is_lost = scene.caption.tone == Tone::Lost;
            symbol::arrow(ui.painter(), start, end, Stroke::new(1.5, colour), is_lost);
            if done < 1.0 {
                ui.painter().circle_filled(start.lerp(end, done), 6.0, colour);
            }
            ui.label(to);
        });
    }
    ui.add(Label::new(RichText::new(scene_text::text(scene)).color(colour)).wrap());
}

#[cfg(test)]
mod tests {
    use twinboard_configuration::files::folder::Folder;

    use super::*;

    /// Both sides for a part of a lesson, which is counted from 1.
    fn sides(lesson: &str, part: usize) -> [Side; 2] {
        let loaded = twinboard_execution::run::lesson::load(
            &Folder::builtin_lesson(lesson).expect("built in"),
        )
        .expect("a lesson");
        let change = loaded.extras[part - 1].otherwise.as_ref().expect("another possibility");
        let other = loaded.variant(part - 1, change).expect("a change");
        let stories = [&loaded, &other].map(|loaded| {
            twinboard_execution::run::slices::finish(loaded.story(part)).expect("a run")
        });
        Comparison::new(["", ""], stories.each_ref()).sides
    }

    #[test]
    fn the_short_form_has_what_decides() {
        for (lesson, part, wanted) in [
            ("four-packets", 1, "PUBREL"),
            ("lower-qos", 2, "queued at the broker"),
            ("restoring", 1, "Card 2 monitor: sensors/all \"sensor 5 KO\", QoS 2, retained"),
            ("restoring", 2, "\"sensor 1 KO\", QoS 2, from the queue"),
            ("restoring", 3, "Card 2 monitor: sensors/all \"sensors 2, 5 KO\", QoS 2, retained"),
            ("restoring", 4, "Card 1 monitor: sensors/card1 \"sensor 1 KO\", QoS 2, retained"),
        ] {
            let [_, side] = sides(lesson, part);
            let scenes: Vec<_> = side
                .shown(false)
                .iter()
                .map(|at| scene_text::sentence(&side.scenes[*at].0))
                .collect();
            assert!(scenes.iter().any(|scene| scene.contains(wanted)), "{lesson}: {scenes:?}");
        }
    }

    #[test]
    fn the_end_has_no_message_of_an_earlier_question() {
        let [Side { states, .. }, _] = sides("topics", 2);
        assert!(states.contains(&"Anna: received nothing".to_owned()), "{states:?}");
    }
}
