//! Plays a script step by step, slowly enough to read its sentences, and stops it if it fails. It
//! makes no notices.
//!
//! The demo sees that a command has taken effect when the snapshot's `commands_done` changes.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use egui::Ui;
use twinboard_configuration::conf::scenario::{Condition, StepAction};
use twinboard_configuration::system::System;
use twinboard_execution::run::script::{Script, ScriptAction, timeout_in_titles};
use twinboard_execution::world::Snapshot;
use twinboard_execution::world::condition::holds;

use super::rehearsal::Rehearsal;
use super::{has_sentences, is_result, repair};
use crate::gui::context::clock::Clock;
use crate::gui::context::outbox::Outbox;
use crate::gui::context::view::ViewContext;
use crate::gui::lab::experiment::changed_switch::ChangedSwitch;

/// How long a sentence of the demo stays before the next step.
const READING_TIME: Duration = Duration::from_secs(4);

/// How long the result of a sentence's steps stays before the next sentence, and a failure before the next command.
pub(super) const RESULT_TIME: Duration = Duration::from_secs(3);
const FAILURE_TIME: Duration = Duration::from_secs(2);

/// How often the demo looks whether a step may go on. The Lab's own frames are rarer during steady traffic, and a step
/// should follow its condition soon.
const LOOK_EVERY: Duration = Duration::from_millis(150);

/// The time between the last step and the result.
const SETTLE_TIME: Duration = Duration::from_secs(1);

/// How long a step waits for a condition that has not come in the rehearsal.
const SHORT_WAIT: Duration = Duration::from_secs(3);

/// Why a demo cannot continue.
#[derive(Debug)]
pub(super) enum Problem {
    /// The condition of a step has not come; the text says which.
    TimedOut(String),
    /// The same for a step that has failed in the rehearsal, too.
    AsRehearsed(String),
    /// The earlier steps have run with other switches than the later ones would.
    SwitchChanged,
}

#[derive(Debug)]
pub(super) struct Failure {
    pub problem: Problem,
    /// Whether the demo had cut or stopped something, and has repaired that.
    pub has_repaired: bool,
    /// How many requests the windows had sent after that.
    pub sent: u64,
}

/// The scenario's script, played step by step.
#[derive(Debug)]
pub(super) struct Demo {
    pub script: Script,
    /// Whether the command of the first step was sent already, together with the fresh start.
    pub is_first_sent: bool,
    /// `commands_done` and the newest archive before the fresh start. When one of them changes, the
    /// fresh start is done, and this becomes `None`.
    pub starting: Option<(u64, Option<PathBuf>)>,
    pub is_playing: bool,
    /// Whether one more step is done during a pause.
    pub does_one_step: bool,
    /// The time that passed during pauses.
    time_paused: Duration,
    /// When the present pause began.
    paused_since: Option<Duration>,
    pub sentence: String,
    /// The index of the step that has this sentence.
    pub sentence_step: usize,
    /// When the last step was done.
    ended: Option<Duration>,
    /// Whether the messages of the last step have had time to arrive.
    pub has_settled: bool,
    /// When the next sentence may be shown, and when the next command may be sent; in the time of the demo.
    next_sentence_at: Duration,
    next_command_at: Duration,
    /// How many commands were done when the demo ended; `None` until then.
    pub commands_done_at_end: Option<u64>,
    /// The system with which the script began.
    system: Arc<System>,
    /// When the demo stops waiting for a condition that has not come in the rehearsal.
    gives_up_at: Option<Duration>,
    pub failure: Option<Failure>,
}

impl Demo {
    pub(super) fn new(snapshot: &Snapshot) -> Self {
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
            system: Arc::clone(&snapshot.system),
            gives_up_at: None,
            failure: None,
        }
    }

    /// Does all steps that are due.
    pub(super) fn advance(
        &mut self,
        ui: &Ui,
        cx: &ViewContext,
        outbox: &Outbox,
        rehearsal: &Rehearsal,
    ) {
        if let Some((done, archived)) = &self.starting {
            let is_fresh =
                cx.commands_done > *done || cx.archived_states.first() != archived.as_ref();
            if !is_fresh || rehearsal.is_running() {
                return;
            }
            self.starting = None;
            self.system = Arc::clone(&cx.system);
        }
        if self.failure.is_none() && !self.has_settled && self.has_switch_changed(cx) {
            self.fail(Problem::SwitchChanged, cx, outbox);
        }
        if rehearsal.is_running() {
            return;
        }
        while self.failure.is_none() && (self.is_playing || self.does_one_step) {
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
                    if let Some(why) = self.reason_to_give_up(rehearsal, cx, now) {
                        self.fail(Problem::AsRehearsed(why), cx, outbox);
                    }
                    return;
                }
                ScriptAction::TimedOut(step) => {
                    let why = timeout_in_titles(&self.script.steps()[step], cx).unwrap_or_default();
                    let is_rehearsed =
                        rehearsal.failure().is_some_and(|(failed, _)| failed == step);
                    let problem = if is_rehearsed {
                        Problem::AsRehearsed(why)
                    } else {
                        Problem::TimedOut(why)
                    };
                    self.fail(problem, cx, outbox);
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

    fn has_switch_changed(&self, snapshot: &Snapshot) -> bool {
        !Arc::ptr_eq(&self.system, &snapshot.system)
            && !ChangedSwitch::all(&self.system, &snapshot.system).is_empty()
    }

    /// What is not true yet, if the step that waits has failed in the rehearsal, and has waited long enough.
    fn reason_to_give_up(
        &mut self,
        rehearsal: &Rehearsal,
        snapshot: &Snapshot,
        now: Duration,
    ) -> Option<String> {
        let (next, _) = self.script.progress();
        rehearsal.failure().filter(|(failed, _)| *failed == next)?;
        if now < *self.gives_up_at.get_or_insert(now + SHORT_WAIT) {
            return None;
        }
        let mut step = self.script.steps().get(next)?.clone();
        if let StepAction::WaitUntil { within, .. } = &mut step.action {
            *within = SHORT_WAIT;
        }
        timeout_in_titles(&step, snapshot)
    }

    /// Stops the demo, and repairs what it has broken.
    fn fail(&mut self, problem: Problem, snapshot: &Snapshot, outbox: &Outbox) {
        let (done, _) = self.script.progress();
        let repairs = repair::commands(&self.script.steps()[..done], snapshot);
        let has_repaired = !repairs.is_empty();
        for command in repairs {
            outbox.send(command);
        }
        self.failure = Some(Failure { problem, has_repaired, sent: outbox.sent() });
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
        let action = &steps[index].action;
        if is_timed(action) {
            return;
        }
        self.next_sentence_at = self.next_sentence_at.max(now + RESULT_TIME);
        if has_sentences(steps)
            && matches!(action, StepAction::Kill(_) | StepAction::PowerOff(_) | StepAction::Stop(_))
        {
            self.next_command_at = now + FAILURE_TIME;
        }
    }

    /// The script's times do not pass during a pause.
    pub(super) fn set_playing(&mut self, plays: bool, clock: &Clock) {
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

/// Whether the script has timed the step after this one. No delay may come between them, because a
/// publisher would go on sending meanwhile.
pub(super) fn is_timed(action: &StepAction) -> bool {
    matches!(
        action,
        StepAction::Wait(_) | StepAction::WaitUntil { condition: Condition::Published { .. }, .. }
    )
}
