//! Shows a story scene by scene. The run behind the map follows, so the map tells nothing before its time.

use std::sync::Arc;
use std::time::Duration;

use egui::Ui;

use crate::gui::widgets::outbox::Outbox;
use crate::run::story::{Scene, Story, Tone};
use crate::system::Command;
use crate::system::run_control::RunControl;

/// How long a scene takes in a long and in a short story, and with a loss; in seconds.
const TIMES: (f32, f32, f32) = (1.2, 2.2, 4.0);
const SHORT_STORY: usize = 10;
/// A packet has arrived after this part of its scene.
const MOVING: f32 = 0.7;

#[derive(Debug)]
pub(crate) struct Playback {
    pub story: Arc<Story>,
    /// The index of the scene, and how much of it is over.
    pub at: usize,
    done: f32,
    pub is_paused: bool,
    /// The time that the map shows.
    shown: Option<Duration>,
}

impl Playback {
    pub(crate) fn new(story: Arc<Story>) -> Self {
        Self { story, at: 0, done: 0.0, is_paused: false, shown: None }
    }

    /// The scene, and how far its packet has come; none at the end.
    pub(crate) fn scene(&self) -> Option<(&Scene, f32)> {
        Some((self.story.played.get(self.at)?, (self.done / MOVING).min(1.0)))
    }

    pub(crate) fn skip(&mut self) {
        self.at = self.story.played.len();
    }

    pub(crate) fn advance(&mut self, ui: &Ui, outbox: &Outbox) {
        let scenes = &self.story.played;
        if let Some(scene) = scenes.get(self.at).filter(|_| !self.is_paused) {
            let time = if scene.caption.tone == Tone::Lost {
                TIMES.2
            } else if scenes.len() > SHORT_STORY {
                TIMES.0
            } else {
                TIMES.1
            };
            self.done += ui.input(|input| input.unstable_dt.min(0.25)) / time;
            if self.done >= 1.0 {
                (self.at, self.done) = (self.at + 1, 0.0);
            }
            ui.ctx().request_repaint_after(Duration::from_millis(30));
        }
        let time = self.scene().map_or(self.story.end.now, |(scene, done)| {
            if scene.is_packet() && done < 1.0 {
                scene.at.saturating_sub(Duration::from_nanos(1))
            } else {
                scene.until
            }
        });
        if self.shown < Some(time) {
            self.shown = Some(time);
            outbox.send(Command::RunControl(RunControl::Jump(time)));
        }
    }
}
