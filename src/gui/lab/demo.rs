//! The demo: the scenario's script, played step by step with time to read its sentences. It also follows the script that a
//! simulated run plays by itself.
//!
//! ```text
//! Snapshot ---> Script ---> Command, and the sentence of the step
//! ```

use std::time::Duration;

use egui::Ui;
use lucide_icons::Icon;

use super::Now;
use super::notice::Notice;
use super::notice_line::Action;
use crate::gui::widgets::button::Button;
use crate::gui::widgets::clock::Clock;
use crate::gui::widgets::event_text::Level;
use crate::gui::widgets::names;
use crate::gui::widgets::outbox::Outbox;
use crate::run::script::{Script, ScriptAction};
use crate::world::Snapshot;
use crate::world::condition::holds;

/// How long a sentence of the demo stays before the next step.
const READING_TIME: Duration = Duration::from_secs(4);

#[derive(Debug, Default)]
pub(super) struct Demos {
    demo: Option<Demo>,
    /// Whether a simulated run played its script in the last frame.
    played_script: bool,
    /// How many commands were done when that script ended as expected.
    concluded_at: Option<u64>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum DemoAction {
    Play(bool),
    Step,
    End,
}

impl Demos {
    /// Starts the scenario's demo from its first step.
    pub(super) fn play(&mut self, now: Now<'_>) {
        self.demo = Some(Demo::new(now.snapshot, now.clock));
    }

    /// Lets the demo go on.
    pub(super) fn advance(&mut self, ui: &Ui, now: Now<'_>) {
        if let Some(demo) = &mut self.demo {
            demo.advance(ui, now.snapshot, now.clock, now.outbox);
        }
    }

    pub(super) fn act(&mut self, action: DemoAction, clock: Clock) {
        let Some(demo) = &mut self.demo else { return };
        match action {
            DemoAction::Play(plays) => demo.set_playing(plays, clock),
            DemoAction::Step => {
                demo.set_playing(false, clock);
                demo.does_one_step = true;
            }
            DemoAction::End => self.demo = None,
        }
    }

    /// The sentence of the demo, with its buttons.
    pub(super) fn notice(&self, snapshot: &Snapshot) -> Option<Notice> {
        let demo = self.demo.as_ref()?;
        let ((done, all), sentence) =
            (demo.script.progress(), names::in_text(&snapshot.system, &demo.sentence));
        let notice = match &demo.problem {
            Some(problem) => {
                let text = format!(
                    "{}. To play it again, click \"Reset\" first.",
                    names::in_text(&snapshot.system, problem)
                );
                Notice::new(Level::Bad, text).titled("The demo stops here:")
            }
            None if done == all => Notice::new(Level::Good, sentence).titled("The demo is over."),
            None => {
                let (text, icon) =
                    if demo.is_playing { ("Pause", Icon::Pause) } else { ("Continue", Icon::Play) };
                let step = Button::quiet("Step")
                    .icon(Icon::StepForward)
                    .of("of the demo")
                    .hint("Do only the next step");
                Notice::new(Level::Normal, sentence)
                    .titled(format!("Step {done} of {all}."))
                    .with(
                        Button::quiet(text).icon(icon).of("the demo"),
                        Action::Demo(DemoAction::Play(!demo.is_playing)),
                    )
                    .with(step, Action::Demo(DemoAction::Step))
            }
        };
        Some(notice.closable("End the demo", Action::Demo(DemoAction::End)))
    }

    /// Notices the end of a simulated run's script. Returns whether it played until this frame.
    pub(super) fn follow_script(&mut self, snapshot: &Snapshot) -> bool {
        let plays = snapshot.run_status.as_ref().is_some_and(|run| run.script.is_some());
        let played = std::mem::replace(&mut self.played_script, plays);
        if played && !plays {
            let mut expected = snapshot.system.expectations.iter();
            self.concluded_at = expected
                .all(|own| holds(&own.condition, snapshot))
                .then_some(snapshot.commands_done);
        }
        played
    }

    /// The sentence of the step that a simulated run has reached in its script. The last one stays until the next
    /// command.
    pub(super) fn script_notice(&self, snapshot: &Snapshot) -> Option<Notice> {
        let steps = &snapshot.system.steps;
        let end = (self.concluded_at == Some(snapshot.commands_done))
            .then_some((steps.len(), steps.len()));
        let (done, all) = snapshot.run_status.as_ref()?.script.or(end)?;
        let say = steps.iter().take(done + 1).rev().find_map(|step| step.say.as_ref())?;
        Some(
            Notice::new(Level::Normal, names::in_text(&snapshot.system, say))
                .titled(format!("Step {done} of {all}.")),
        )
    }
}

/// Whether the system has a script that can be played now. A simulated run may play it by itself.
pub(super) fn can_play(snapshot: &Snapshot) -> bool {
    !snapshot.system.steps.is_empty()
        && snapshot.run_status.as_ref().is_none_or(|run| run.script.is_none())
}

/// The scenario's script, played step by step.
#[derive(Debug)]
struct Demo {
    script: Script,
    is_playing: bool,
    /// Whether one more step is done during a pause.
    does_one_step: bool,
    /// The time that passed during pauses.
    paused: Duration,
    /// When the present pause began.
    paused_since: Option<Duration>,
    sentence: String,
    /// When the next step may begin, in the time of the demo.
    next_at: Duration,
    /// Why it cannot continue.
    problem: Option<String>,
}

impl Demo {
    fn new(snapshot: &Snapshot, clock: Clock) -> Self {
        Self {
            script: Script::new(snapshot.system.steps.clone(), snapshot.commands_done),
            is_playing: true,
            does_one_step: false,
            paused: Duration::ZERO,
            paused_since: None,
            sentence: "The demo begins.".to_owned(),
            next_at: clock.now(),
            problem: None,
        }
    }

    /// Does all steps that are due.
    fn advance(&mut self, ui: &Ui, snapshot: &Snapshot, clock: Clock, outbox: &Outbox) {
        while self.problem.is_none() && (self.is_playing || self.does_one_step) {
            let now = clock.now().saturating_sub(self.paused);
            let (next, _) = self.script.progress();
            let say = self.script.steps().get(next).and_then(|step| step.say.clone());
            if let Some(say) = say.filter(|say| *say != self.sentence) {
                if now < self.next_at && !self.does_one_step {
                    ui.ctx().request_repaint_after(self.next_at.saturating_sub(now));
                    return;
                }
                (self.sentence, self.next_at) = (say, now + READING_TIME);
            }
            match self.script.next_action(snapshot, now) {
                ScriptAction::Send(_, command) => outbox.send(command),
                ScriptAction::StepDone(_) => {}
                ScriptAction::Wait { until: Some(until) } | ScriptAction::Sleep { until } => {
                    ui.ctx().request_repaint_after(until.saturating_sub(now));
                    return;
                }
                ScriptAction::TimedOut(step) => {
                    self.problem = Some(self.script.timeout_reason(step, snapshot));
                }
                ScriptAction::Wait { until: None } | ScriptAction::Done => return,
            }
            self.does_one_step = false;
        }
    }

    /// The script's times do not pass during a pause.
    fn set_playing(&mut self, plays: bool, clock: Clock) {
        self.is_playing = plays;
        if plays {
            let since = self.paused_since.take();
            self.paused += since.map_or(Duration::ZERO, |since| clock.now().saturating_sub(since));
        } else {
            self.paused_since.get_or_insert(clock.now());
        }
    }
}
