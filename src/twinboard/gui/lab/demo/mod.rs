//! Carries out *Play demo*: after a fresh start, it plays the scenario's script slowly enough to
//! read the sentences of its steps in the notice line. If a simulated run plays the script by
//! itself, this file only shows the sentences.
//!
//! Where a changed switch makes a sentence untrue, the notice names that switch in its place. A
//! [`rehearsal`] finds those sentences beforehand.

mod outcome;
mod playback;
mod rehearsal;
mod repair;
#[cfg(test)]
mod tests;
mod text;

use egui::Ui;
use lucide_icons::Icon;
use twinboard_configuration::conf::scenario::{Step, StepAction};
use twinboard_configuration::system::Command;
use twinboard_configuration::system::command::to_command;
use twinboard_configuration::system::run_control::{RunControl, Speed};
use twinboard_execution::verdict::account::Outcome;
use twinboard_execution::world::Snapshot;
use twinboard_messaging::text::counted;

use self::outcome::is_as_expected;
use self::playback::{Demo, Failure, Problem};
use self::rehearsal::Rehearsal;
use super::FrameContext;
use super::notice::Notice;
use super::notice_line::Action;
use crate::gui::editor::Files;
use crate::gui::texts::event_text::Level;
use crate::gui::texts::{account_text, names};
use crate::gui::widgets::button::Button;

const STOPS_HERE: &str = "The demo stops here:";

/// The state of both ways to play a script: as a demo, and by a simulated run itself.
#[derive(Debug, Default)]
pub(super) struct Demos {
    demo: Option<Demo>,
    rehearsal: Rehearsal,
    /// Whether a simulated run played its script in the last frame.
    played_script: bool,
    /// How many commands were done when that script ended as expected.
    concluded_at: Option<u64>,
    /// The same if it did not end as expected.
    failed_at: Option<u64>,
}

/// A button of the demo. `Play(false)` pauses it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum DemoAction {
    Play(bool),
    Step,
    /// Repairs what the script of a simulated run has left broken.
    Repair,
    End,
}

impl Demos {
    /// Starts the system again with an empty state, and then the demo: its counts are those of a new run.
    pub(super) fn play(&mut self, frame: FrameContext<'_>) {
        frame.outbox.send(Command::FreshStart);
        if frame.cx.run_status.is_some() {
            // At a higher speed, a step would miss what lasts only for a moment.
            frame.outbox.send(Command::RunControl(RunControl::Speed(Speed::Real)));
        }
        let mut demo = Demo::new(frame.cx);
        // A program that the script stops first must not publish while the window waits for the fresh start.
        if let Some(Step { action: action @ StepAction::Stop(_), at: None, .. }) =
            frame.cx.system.steps.first()
        {
            frame.outbox.send(to_command(action));
            demo.is_first_sent = true;
        }
        self.demo = Some(demo);
    }

    pub(super) fn is_open(&self) -> bool {
        self.demo.is_some()
    }

    /// Whether a step has failed.
    pub(super) fn has_problem(&self) -> bool {
        self.demo.as_ref().is_some_and(|demo| demo.failure.is_some())
    }

    /// Lets the demo go on. `files` are those of the editor.
    pub(super) fn advance(&mut self, ui: &Ui, frame: FrameContext<'_>, files: Option<&Files>) {
        let FrameContext { cx, outbox, .. } = frame;
        if self.demo.is_some() || plays_script(cx) || self.rehearsal.is_running() {
            self.rehearsal.follow(ui.ctx(), &cx.system, || files?.original());
        }
        // A simulated run that has a script plays it by itself after a fresh start.
        if !can_play(cx) {
            self.demo = None;
        }
        let Some(demo) = &mut self.demo else { return };
        demo.advance(ui, cx, outbox, &self.rehearsal);
        // The last sentence of a demo is about a state, which the next command may end. So that command closes the demo.
        let is_outdated = match &demo.failure {
            Some(failure) => failure.sent != outbox.sent(),
            None if demo.has_settled => {
                *demo.commands_done_at_end.get_or_insert(cx.commands_done) != cx.commands_done
            }
            None => false,
        };
        if is_outdated {
            self.demo = None;
        }
    }

    pub(super) fn act(
        &mut self,
        action: DemoAction,
        FrameContext { cx, outbox, .. }: FrameContext<'_>,
    ) {
        match (action, &mut self.demo) {
            (DemoAction::Play(plays), Some(demo)) => demo.set_playing(plays, &cx.clock),
            (DemoAction::Step, Some(demo)) => {
                demo.set_playing(false, &cx.clock);
                demo.does_one_step = true;
            }
            (DemoAction::Play(_) | DemoAction::Step, None) => {}
            (DemoAction::Repair, _) => {
                for command in self.repairs_after_script(cx) {
                    outbox.send(command);
                }
            }
            (DemoAction::End, _) => {
                self.demo = None;
                self.failed_at = None;
            }
        }
    }

    /// The sentence of the demo, with its buttons. `verdict` is the text in the header.
    pub(super) fn notice(&self, snapshot: &Snapshot, verdict: &str) -> Option<Notice> {
        let demo = self.demo.as_ref()?;
        let correction = text::correction(&self.rehearsal, demo.sentence_step, snapshot);
        let level = if correction.is_some() { Level::Warn } else { Level::Normal };
        let notice = match &demo.failure {
            Some(failure) => {
                Notice::new(Level::Bad, self.failure_text(failure, snapshot)).titled(STOPS_HERE)
            }
            None if demo.starting.is_some() => {
                Notice::new(Level::Normal, "The system starts with an empty state.")
                    .titled("The demo begins.")
            }
            None if demo.has_settled => {
                let last = if has_sentences(demo.script.steps()) {
                    demo.sentence.clone()
                } else {
                    counts(snapshot)
                };
                // The script's last sentence may claim what a changed setting has made false.
                let last = correction.or_else(|| exceptions(snapshot)).unwrap_or(last);
                Notice::new(level, format!("{last} Result: {verdict}.").trim_start())
                    .titled("The demo is over.")
            }
            None => {
                let (text, icon) =
                    if demo.is_playing { ("Pause", Icon::Pause) } else { ("Continue", Icon::Play) };
                let step = Button::quiet("Step")
                    .icon(Icon::StepForward)
                    .of("of the demo")
                    .hint("Do only the next step");
                Notice::new(level, correction.unwrap_or_else(|| demo.sentence.clone()))
                    .titled(progress(demo.script.steps(), demo.sentence_step))
                    .with(
                        Button::quiet(text).icon(icon).of("the demo"),
                        Action::Demo(DemoAction::Play(!demo.is_playing)),
                    )
                    .with(step, Action::Demo(DemoAction::Step))
            }
        };
        Some(notice.closable("End the demo", Action::Demo(DemoAction::End)))
    }

    fn failure_text(&self, failure: &Failure, snapshot: &Snapshot) -> String {
        let mut text = match (&failure.problem, self.rehearsal.failure()) {
            (Problem::SwitchChanged, _) => {
                "A switch was changed while it played. Play it again to see its effect.".to_owned()
            }
            (Problem::AsRehearsed(why), Some((_, deviation))) => {
                format!("{why}. {}.", text::switches(&snapshot.system, deviation))
            }
            (Problem::TimedOut(why) | Problem::AsRehearsed(why), _) => {
                let exceptions = exceptions(snapshot).map_or_default(|text| text + " ");
                let advice = snapshot
                    .programs()
                    .find_map(|(_, program)| snapshot.why_click_is_unused(program));
                let advice = advice
                    .as_deref()
                    .unwrap_or("If you have changed the files, click \"Reset\" and play it again.");
                format!("{why}. {exceptions}{advice}")
            }
        };
        if failure.has_repaired {
            text += " The demo has repaired what it had cut or stopped.";
        }
        text
    }

    /// Notices the end of a simulated run's script. Returns whether it played until this frame.
    pub(super) fn follow_script(&mut self, snapshot: &Snapshot) -> bool {
        let plays = plays_script(snapshot);
        let played = std::mem::replace(&mut self.played_script, plays);
        if played && !plays {
            let has_passed = is_as_expected(snapshot);
            self.concluded_at = has_passed.then_some(snapshot.commands_done);
            self.failed_at = (!has_passed).then_some(snapshot.commands_done);
        }
        played
    }

    /// The title for the step that a simulated run has reached in its script, and the index of the
    /// step that has its sentence. The last one stays until the next command.
    fn script_position(&self, snapshot: &Snapshot) -> Option<(String, usize)> {
        let steps = &snapshot.system.steps;
        let (done, all) = match snapshot.run_status.as_ref()?.script {
            Some(progress) => progress,
            None if self.concluded_at == Some(snapshot.commands_done) => (steps.len(), steps.len()),
            None => return None,
        };
        // The step in progress counts, unless its sentence would tell its result too early.
        let reached = if is_result(steps, done) { done } else { done + 1 };
        let sentence_step = steps.iter().take(reached).rposition(|step| step.say.is_some())?;
        let title = if done == all {
            "The demo is over.".to_owned()
        } else {
            progress(steps, sentence_step)
        };
        Some((title, sentence_step))
    }

    /// The sentence of that step. [`Self::script_warning`] takes precedence.
    pub(super) fn script_notice(&self, snapshot: &Snapshot) -> Option<Notice> {
        if self.rehearsal.is_running() {
            return None;
        }
        let (title, step) = self.script_position(snapshot)?;
        Some(Notice::new(Level::Normal, snapshot.system.steps[step].say.clone()?).titled(title))
    }

    /// Names the switch that changes the present step of a simulated run's script, or has ended it.
    pub(super) fn script_warning(&self, snapshot: &Snapshot) -> Option<Notice> {
        if let Some((title, step)) = self.script_position(snapshot) {
            let correction = text::correction(&self.rehearsal, step, snapshot)?;
            return Some(Notice::new(Level::Warn, correction).titled(title));
        }
        if self.failed_at != Some(snapshot.commands_done) || self.demo.is_some() {
            return None;
        }
        let (_, deviation) = self.rehearsal.failure()?;
        let switches = text::switches(&snapshot.system, deviation);
        let text = format!("{switches}, so a step could not end as the script expects.");
        let mut notice = Notice::new(Level::Bad, text).titled(STOPS_HERE);
        // A command that nobody has asked for would change a run that a link or a file replays.
        if !self.repairs_after_script(snapshot).is_empty() {
            let button = Button::primary("Repair").of("what the script has broken");
            notice = notice.with(button, Action::Demo(DemoAction::Repair));
        }
        Some(notice.closable("End the demo", Action::Demo(DemoAction::End)))
    }

    fn repairs_after_script(&self, snapshot: &Snapshot) -> Vec<Command> {
        let done = self.rehearsal.failure().and_then(|(step, _)| snapshot.system.steps.get(..step));
        repair::commands(done.unwrap_or_default(), snapshot)
    }
}

/// Why the demo cannot begin now. It could not click in a client from outside, or kill it.
pub(super) fn obstacle(snapshot: &Snapshot) -> Option<String> {
    let mut programs = snapshot.programs().map(|(_, program)| &program.name);
    let replaced = programs.find(|name| snapshot.successor(name).is_some())?;
    Some(format!(
        "Your client has taken the place of {}, so the demo cannot click in that program or kill it. \
         Disconnect your client first.",
        names::part(&snapshot.system, replaced.as_str())
    ))
}

/// The sentences about the messages that were missed or duplicated.
fn exceptions(snapshot: &Snapshot) -> Option<String> {
    let account = &snapshot.lab.account;
    account_text::sentences(&snapshot.system, account, &Outcome::WARNINGS, account_text::FEW)
}

/// Whether a simulated run plays the script by itself.
fn plays_script(snapshot: &Snapshot) -> bool {
    snapshot.run_status.as_ref().is_some_and(|run| run.script.is_some())
}

/// Whether the sentence of a step says what has become true, so that it must not be shown while the step waits. The first
/// sentence introduces the demo.
fn is_result(steps: &[Step], index: usize) -> bool {
    let waits = |step: &Step| matches!(step.action, StepAction::WaitUntil { .. });
    steps.get(index).is_some_and(waits) && has_sentences(&steps[..index])
}

fn has_sentences(steps: &[Step]) -> bool {
    steps.iter().any(|step| step.say.is_some())
}

/// "Step 2 of 12." The steps that belong to one sentence count as one. `sentence_step` is the index of the step whose
/// sentence is shown.
fn progress(steps: &[Step], sentence_step: usize) -> String {
    let count = |steps: &[Step]| steps.iter().filter(|step| step.say.is_some()).count().max(1);
    format!("Step {} of {}.", count(&steps[..=sentence_step]), count(steps))
}

/// How many messages the programs have published, and whether all have arrived.
fn counts(snapshot: &Snapshot) -> String {
    let account = &snapshot.lab.account;
    if account.published == 0 {
        return String::new();
    }
    let is_complete =
        !account.subscribers.is_empty() && account.exceptions(&Outcome::ALL).is_empty();
    let rest = if is_complete { ", and no subscriber lacks one" } else { "" };
    format!("The publishers sent {}{rest}.", counted(account.published, "message"))
}

/// Whether the system has a script that can be played now. A simulated run may play it by itself.
pub(super) fn can_play(snapshot: &Snapshot) -> bool {
    !snapshot.system.steps.is_empty() && !plays_script(snapshot)
}
