//! Carries out *Play demo*: after a fresh start, it plays the scenario's script slowly enough to
//! read the sentences of its steps in the notice line. If a simulated run plays the script by
//! itself, this file only shows the sentences.
//!
//! The demo sees that a command has taken effect when the snapshot's `commands_done` changes.

use std::time::Duration;

use egui::Ui;
use lucide_icons::Icon;
use twinboard_configuration::conf::scenario::{Condition, Step, StepAction};
use twinboard_configuration::system::Command;
use twinboard_configuration::system::command::to_command;
use twinboard_configuration::system::run_control::{RunControl, Speed};
use twinboard_execution::run::script::{Script, ScriptAction, timeout_in_titles};
use twinboard_execution::verdict::account::Outcome;
use twinboard_execution::world::Snapshot;
use twinboard_execution::world::condition::holds;
use twinboard_messaging::text::counted;

use super::FrameContext;
use super::notice::Notice;
use super::notice_line::Action;
use crate::gui::context::clock::Clock;
use crate::gui::context::outbox::Outbox;
use crate::gui::context::view::ViewContext;
use crate::gui::texts::account_text;
use crate::gui::texts::event_text::Level;
use crate::gui::widgets::button::Button;
use std::path::PathBuf;

/// How long a sentence of the demo stays before the next step.
const READING_TIME: Duration = Duration::from_secs(4);

/// How long the result of a sentence's steps stays before the next sentence, and a failure before the next command.
const RESULT_TIME: Duration = Duration::from_secs(3);
const FAILURE_TIME: Duration = Duration::from_secs(2);

/// How often the demo looks whether a step may go on. The Lab's own frames are rarer during steady traffic, and a step
/// should follow its condition soon.
const LOOK_EVERY: Duration = Duration::from_millis(150);

/// The time between the last step and the result.
const SETTLE_TIME: Duration = Duration::from_secs(1);

/// The state of both ways to play a script: as a demo, and by a simulated run itself.
#[derive(Debug, Default)]
pub(super) struct Demos {
    demo: Option<Demo>,
    /// Whether a simulated run played its script in the last frame.
    played_script: bool,
    /// How many commands were done when that script ended as expected.
    concluded_at: Option<u64>,
}

/// A button of the demo. `Play(false)` pauses it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum DemoAction {
    Play(bool),
    Step,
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
        self.demo.as_ref().is_some_and(|demo| demo.problem.is_some())
    }

    /// Lets the demo go on.
    pub(super) fn advance(&mut self, ui: &Ui, frame: FrameContext<'_>) {
        if let Some(demo) = &mut self.demo {
            demo.advance(ui, frame.cx, frame.outbox);
        }
        // A simulated run that has a script plays it by itself after a fresh start.
        if !can_play(frame.cx) {
            self.demo = None;
        }
        // The last sentence of a demo is about a state, which the next command may end. So that command closes the demo.
        if let Some(demo) = &mut self.demo
            && (demo.has_settled || demo.problem.is_some())
        {
            let done_at_end = *demo.commands_done_at_end.get_or_insert(frame.cx.commands_done);
            if done_at_end != frame.cx.commands_done {
                self.demo = None;
            }
        }
    }

    pub(super) fn act(&mut self, action: DemoAction, FrameContext { cx, .. }: FrameContext<'_>) {
        let Some(demo) = &mut self.demo else { return };
        let clock = &cx.clock;
        match action {
            DemoAction::Play(plays) => demo.set_playing(plays, clock),
            DemoAction::Step => {
                demo.set_playing(false, clock);
                demo.does_one_step = true;
            }

            DemoAction::End => self.demo = None,
        }
    }

    /// The sentence of the demo, with its buttons. `verdict` is the text in the header.
    pub(super) fn notice(&self, snapshot: &Snapshot, verdict: &str) -> Option<Notice> {
        let demo = self.demo.as_ref()?;
        let sentence = demo.sentence.clone();
        let exceptions = || {
            account_text::sentences(
                &snapshot.system,
                &snapshot.lab.account,
                &Outcome::WARNINGS,
                account_text::FEW,
            )
        };
        let notice = match &demo.problem {
            Some(problem) => {
                let exceptions = exceptions().map(|text| text + " ").unwrap_or_default();
                let advice = snapshot
                    .programs()
                    .find_map(|(_, program)| snapshot.why_click_is_unused(program));
                let advice = advice
                    .as_deref()
                    .unwrap_or("If you have changed the files, click \"Reset\" and play it again.");
                let text = format!("{problem}. {exceptions}{advice}");
                Notice::new(Level::Bad, text).titled("The demo stops here:")
            }
            None if demo.starting.is_some() => {
                Notice::new(Level::Normal, "The system starts with an empty state.")
                    .titled("The demo begins.")
            }
            None if demo.has_settled => {
                let last =
                    if has_sentences(demo.script.steps()) { sentence } else { counts(snapshot) };
                // The script's last sentence may claim what a changed setting has made false.
                let last = exceptions().unwrap_or(last);
                Notice::new(Level::Normal, format!("{last} Result: {verdict}.").trim_start())
                    .titled("The demo is over.")
            }
            None => {
                let (text, icon) =
                    if demo.is_playing { ("Pause", Icon::Pause) } else { ("Continue", Icon::Play) };
                let step = Button::quiet("Step")
                    .icon(Icon::StepForward)
                    .of("of the demo")
                    .hint("Do only the next step");
                Notice::new(Level::Normal, sentence)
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

    /// Notices the end of a simulated run's script. Returns whether it played until this frame.
    pub(super) fn follow_script(&mut self, snapshot: &Snapshot) -> bool {
        let plays = snapshot.run_status.as_ref().is_some_and(|run| run.script.is_some());
        let played = std::mem::replace(&mut self.played_script, plays);
        if played && !plays {
            let mut expectations = snapshot.system.expectations.iter();
            let is_as_expected = expectations.all(|expected| holds(&expected.condition, snapshot));
            self.concluded_at = is_as_expected.then_some(snapshot.commands_done);
        }
        played
    }

    /// The sentence of the step that a simulated run has reached in its script. The last one stays until the next
    /// command.
    pub(super) fn script_notice(&self, snapshot: &Snapshot) -> Option<Notice> {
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
        Some(Notice::new(Level::Normal, steps[sentence_step].say.clone()?).titled(title))
    }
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
    !snapshot.system.steps.is_empty()
        && snapshot.run_status.as_ref().is_none_or(|run| run.script.is_none())
}

/// The scenario's script, played step by step.
#[derive(Debug)]
struct Demo {
    script: Script,
    /// Whether the command of the first step was sent already, together with the fresh start.
    is_first_sent: bool,
    /// `commands_done` and the newest archive before the fresh start. When one of them changes, the
    /// fresh start is done, and this becomes `None`.
    starting: Option<(u64, Option<PathBuf>)>,
    is_playing: bool,
    /// Whether one more step is done during a pause.
    does_one_step: bool,
    /// The time that passed during pauses.
    time_paused: Duration,
    /// When the present pause began.
    paused_since: Option<Duration>,
    sentence: String,
    /// The index of the step that has this sentence.
    sentence_step: usize,
    /// When the last step was done.
    ended: Option<Duration>,
    /// Whether the messages of the last step have had time to arrive.
    has_settled: bool,
    /// When the next sentence may be shown, and when the next command may be sent; in the time of the demo.
    next_sentence_at: Duration,
    next_command_at: Duration,
    /// How many commands were done when the demo ended or failed; `None` until then.
    commands_done_at_end: Option<u64>,
    /// Why the demo cannot continue.
    problem: Option<String>,
}

impl Demo {
    fn new(snapshot: &Snapshot) -> Self {
        Self {
            script: Script::new(
                snapshot.system.steps.clone(),
                // `commands_done` after the fresh start: a simulated run counts anew.
                if snapshot.run_status.is_some() { 0 } else { snapshot.commands_done + 1 },
            ),
            is_playing: true,
            does_one_step: false,
            time_paused: Duration::ZERO,
            paused_since: None,
            starting: Some((snapshot.commands_done, snapshot.archived_states.first().cloned())),
            sentence: "The script is playing.".to_owned(),
            sentence_step: 0,
            is_first_sent: false,
            ended: None,
            has_settled: false,
            next_sentence_at: Duration::ZERO,
            next_command_at: Duration::ZERO,
            commands_done_at_end: None,
            problem: None,
        }
    }

    /// Does all steps that are due.
    fn advance(&mut self, ui: &Ui, cx: &ViewContext, outbox: &Outbox) {
        if let Some((done, archived)) = &self.starting {
            if cx.commands_done <= *done && cx.archived_states.first() == archived.as_ref() {
                return;
            }
            self.starting = None;
        }
        while self.problem.is_none() && (self.is_playing || self.does_one_step) {
            let now = cx.clock.now().saturating_sub(self.time_paused);
            let due = self.begin_step(cx, now);
            if now < due {
                return ui.ctx().request_repaint_after(due.saturating_sub(now));
            }
            match self.script.next_action(cx, now) {
                ScriptAction::Send(0, _) if self.is_first_sent => {}
                ScriptAction::Send(step, command) => {
                    outbox.send(command);
                    self.end_step(step, now);
                }
                ScriptAction::StepDone(step) => self.end_step(step, now),
                ScriptAction::Wait { until: Some(until) } | ScriptAction::Sleep { until } => {
                    ui.ctx().request_repaint_after(until.saturating_sub(now).min(LOOK_EVERY));
                    return;
                }
                ScriptAction::TimedOut(step) => {
                    self.problem = timeout_in_titles(&self.script.steps()[step], cx);
                }
                ScriptAction::Wait { until: None } => return,
                ScriptAction::Done => {
                    let end = *self.ended.get_or_insert(now) + SETTLE_TIME;
                    self.has_settled = now >= end;
                    if !self.has_settled {
                        ui.ctx().request_repaint_after(end.saturating_sub(now));
                    }
                    return;
                }
            }
            self.does_one_step = false;
        }
    }

    /// Shows the sentence of the next step if that is due. Returns when the step may begin.
    fn begin_step(&mut self, snapshot: &Snapshot, now: Duration) -> Duration {
        let steps = self.script.steps();
        let (next, _) = self.script.progress();
        let Some(step) = steps.get(next) else { return now };
        let has_waited_enough = match &step.action {
            StepAction::WaitUntil { condition, .. } => holds(condition, snapshot),
            _ => false,
        };
        // A new sentence is shown before its step, unless it tells the result of a wait.
        let may_speak = has_waited_enough || !is_result(steps, next);
        let say = match &step.say {
            Some(say) if may_speak && *say != self.sentence => Some(say),
            _ => None,
        };
        // A new sentence waits until the last one was read, and a command until the last failure
        // was seen. A wait, and a click on *Step*, begin at once.
        let due = match (say, &step.action) {
            _ if self.does_one_step => now,
            (Some(_), _) => self.next_sentence_at,
            (None, StepAction::Wait(_) | StepAction::WaitUntil { .. }) => now,
            (None, _) => self.next_command_at,
        };
        if let Some(say) = say
            && now >= due
        {
            self.sentence.clone_from(say);
            self.sentence_step = next;
            self.next_sentence_at = now + READING_TIME;
        }
        due
    }

    /// Keeps what a step has done on the screen for a while.
    fn end_step(&mut self, index: usize, now: Duration) {
        let steps = self.script.steps();
        match &steps[index].action {
            // No delay after these: the script has timed its next step, and a publisher would go on
            // sending meanwhile.
            StepAction::Wait(_)
            | StepAction::WaitUntil { condition: Condition::Published { .. }, .. } => {}
            action => {
                self.next_sentence_at = self.next_sentence_at.max(now + RESULT_TIME);
                if has_sentences(steps)
                    && matches!(
                        action,
                        StepAction::Kill(_) | StepAction::PowerOff(_) | StepAction::Stop(_)
                    )
                {
                    self.next_command_at = now + FAILURE_TIME;
                }
            }
        }
    }

    /// The script's times do not pass during a pause.
    fn set_playing(&mut self, plays: bool, clock: &Clock) {
        self.is_playing = plays;
        if plays {
            if let Some(since) = self.paused_since.take() {
                self.time_paused += clock.now().saturating_sub(since);
            }
        } else {
            self.paused_since.get_or_insert(clock.now());
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use twinboard_configuration::conf::builtin;
    use twinboard_configuration::files::folder::Folder;
    use twinboard_execution::run::spec::RunSpec;
    use twinboard_execution::run::timeline::{Controller, Timeline};

    use super::*;

    /// Plays the demo of a system that has run for half a minute. Returns its last notice, and the snapshot then.
    fn play(folder: Folder) -> (Notice, Snapshot) {
        let spec = RunSpec::new(folder, 0).with_steps(Vec::new());
        let mut timeline =
            Timeline::new(Arc::new(spec.to_system().expect("a system")), spec).expect("a run");
        timeline.play_until(Duration::from_secs(30));
        let mut controller = Controller::new(timeline);
        let mut demos = Demos::default();
        let (sender, commands) = crossbeam_channel::unbounded();
        let ctx = egui::Context::default();
        let (outbox, _requests) = Outbox::new(&egui::Context::default(), sender);
        for frame_number in 0..2_000 {
            let snapshot = controller.snapshot();
            let frame = FrameContext {
                cx: &crate::gui::fixtures::context(&snapshot),
                outbox: &outbox,
                is_one_window: true,
            };
            ctx.run_ui(egui::RawInput::default(), |ui| {
                if frame_number == 0 { demos.play(frame) } else { demos.advance(ui, frame) }
            })
            .textures_delta
            .clear();
            let notice = demos.notice(&snapshot, "fine").expect("a demo");
            assert_eq!(frame_number == 0, notice.title == "The demo begins.");
            if frame_number > 0 && !notice.title.starts_with("Step ") {
                return (notice, snapshot);
            }
            assert!(controller.handle(commands.try_iter()).is_continue());
            controller.advance(Duration::from_millis(100));
        }
        panic!("the demo does not end");
    }

    #[test]
    fn each_demo_ends_as_its_scenario_expects() {
        for name in builtin::NAMES {
            let (notice, snapshot) = play(Folder::builtin(name).expect("built in"));
            assert_eq!(notice.title, "The demo is over.", "{name}: {}", notice.text);
            let unmet: Vec<_> = snapshot
                .system
                .expectations
                .iter()
                .filter(|expected| !holds(&expected.condition, &snapshot))
                .collect();
            assert!(unmet.is_empty(), "{name}: {unmet:?}");
            let cx = crate::gui::fixtures::context(&snapshot);
            let header = crate::gui::lab::verdict::Verdict::of(
                &cx,
                &cx.lab.account,
                &[],
                &[],
                |_, holds| holds,
            );
            // These two show on purpose how numbers are lost, and how a repeated request duplicates
            // one.
            let shows =
                |count| snapshot.programs().any(|(_, it)| it.state.shown.number(count) > Some(0));
            assert_eq!(shows("missing"), *name == "backup-by-programs");
            assert_eq!(shows("doubled"), *name == "gateway");
            assert_eq!(
                header.level != Level::Good,
                shows("missing") || shows("doubled"),
                "{header:?}"
            );
            if *name == "primary-backup" {
                assert_eq!(
                    counts(&snapshot),
                    "The publishers sent 250 messages, and no subscriber lacks one."
                );
                assert_eq!(received(&snapshot), 250);
            }
        }
    }

    /// What the programs themselves have counted.
    fn received(snapshot: &Snapshot) -> u64 {
        snapshot.programs().filter_map(|(_, it)| it.state.shown.number("received")).sum()
    }

    #[test]
    fn a_demo_that_a_wrong_setting_stops_says_who_has_missed_how_many() {
        let mut folder = Folder::builtin("counting").expect("built in");
        folder.files.get_mut("board1.conf").expect("a file").push_str("cleansession true\n");
        let (notice, snapshot) = play(folder);
        let (_, tally) = snapshot
            .program(&twinboard_configuration::system::NodeName::new("tally2"))
            .expect("a tally");
        let missed = 150 - tally.state.shown.number("received").expect("a count");
        assert!(
            notice.text.contains(&format!("Tally 2 missed {missed} of 150")),
            "{}",
            notice.text
        );
        assert!(notice.text.contains("had a clean session") && snapshot.verdict.is_kept());
    }

    #[test]
    fn the_demo_of_a_folder_ends_with_its_counts() {
        let bridge = "listener 1884\nallow_anonymous true\n\
                      connection up\naddress localhost:1883\ntopic a/# out 1\n";
        let files = [("edge.conf", bridge), ("hub.conf", "listener 1883\nallow_anonymous true\n")];
        let files = files.map(|(name, text)| (name.to_owned(), text.to_owned())).into();
        let (notice, snapshot) = play(Folder::from_files("site", &files, &[]).expect("a folder"));
        assert_eq!(notice.title, "The demo is over.");
        assert_eq!(
            notice.text,
            "The publishers sent 5 messages, and no subscriber lacks one. Result: fine."
        );
        assert_eq!(received(&snapshot), 5);
    }
}
