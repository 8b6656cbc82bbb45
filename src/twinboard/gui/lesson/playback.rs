//! Plays a [`Story`] on the map, with a few seconds for each [`Scene`]. The simulated run that the
//! map shows jumps to the time of each scene, so the map gives nothing away early.

use std::sync::Arc;
use std::time::Duration;

use egui::Ui;
use twinboard_configuration::system::Command;
use twinboard_configuration::system::run_control::RunControl;
use twinboard_execution::run::story::{Scene, Story, Tone};

use super::walkthrough::Walkthrough;
use crate::gui::context::outbox::Outbox;

/// How long a scene takes in a long story, in seconds.
const QUICK_SCENE_TIME: f32 = 1.2;
/// How long a scene takes in a story of at most [`SHORT_STORY`] scenes, in seconds.
const SCENE_TIME: f32 = 2.2;
/// How long a scene takes in which a message is lost, in seconds.
const LOSS_TIME: f32 = 4.0;
const SHORT_STORY: usize = 10;
/// A packet has arrived after this part of its scene.
const MOVING: f32 = 0.7;
/// A late frame counts as at most this many seconds, so that no scene passes unseen.
const MAX_FRAME_TIME: f32 = 0.25;

/// How far a story has been played.
#[derive(Debug)]
pub(crate) struct Playback {
    pub story: Arc<Story>,
    /// The index of the scene that plays.
    pub at: usize,
    /// How much of that scene is over, from 0 to 1.
    done: f32,
    /// It takes the place of the scenes in a task about a handshake.
    pub walkthrough: Option<Walkthrough>,
    pub is_paused: bool,
    /// The simulated time that the map shows; `None` before the first frame.
    shown: Option<Duration>,
}

impl Playback {
    /// With the name of a cable in `handshakes`, the learner steps through the handshakes there.
    pub(crate) fn new(story: Arc<Story>, handshakes: Option<&str>) -> Self {
        let walkthrough = handshakes.and_then(|cable| Walkthrough::of(&story, cable));
        let at = if walkthrough.is_some() { story.played.len() } else { 0 };
        Self { story, at, done: 0.0, walkthrough, is_paused: false, shown: None }
    }

    pub(crate) fn is_over(&self) -> bool {
        self.scene().is_none() && self.walkthrough.is_none()
    }

    /// The scene, and how far its packet has come; none at the end.
    pub(crate) fn scene(&self) -> Option<(&Scene, f32)> {
        Some((self.story.played.get(self.at)?, (self.done / MOVING).min(1.0)))
    }

    pub(crate) fn skip(&mut self) {
        self.at = self.story.played.len();
        self.walkthrough = None;
    }

    /// Lets the time of one frame pass, and moves the simulated run along.
    pub(crate) fn advance(&mut self, ui: &Ui, outbox: &Outbox) {
        let scenes = &self.story.played;
        if !self.is_paused
            && let Some(scene) = scenes.get(self.at)
        {
            let scene_time = if scene.caption.tone == Tone::Lost {
                LOSS_TIME
            } else if scenes.len() > SHORT_STORY {
                QUICK_SCENE_TIME
            } else {
                SCENE_TIME
            };
            self.done += ui.input(|input| input.unstable_dt.min(MAX_FRAME_TIME)) / scene_time;
            if self.done >= 1.0 {
                self.at += 1;
                self.done = 0.0;
            }
            ui.ctx().request_repaint_after(Duration::from_millis(30));
        }
        let time = match self.scene() {
            // While a packet moves, the map shows the moment before it.
            Some((scene, done)) if scene.is_packet() && done < 1.0 => {
                scene.at.saturating_sub(Duration::from_nanos(1))
            }
            Some((scene, _)) => scene.until,
            None => self.walkthrough.as_ref().map_or(self.story.end.now, Walkthrough::time),
        };
        if self.shown < Some(time) {
            self.shown = Some(time);
            outbox.send(Command::RunControl(RunControl::Jump(time)));
        }
    }
}
