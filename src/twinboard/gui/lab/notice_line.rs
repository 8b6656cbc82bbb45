//! Decides what the *notice line* at the bottom of the Lab says, and carries out its buttons. The
//! line has room for one notice. Errors come first, then what the user has just done, and hints
//! last: see [`Lab::choose_notice`].
//!
//! The line also shows a callout that has no room on the map, or whose map is hidden.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use egui::{Event, Ui};
use lucide_icons::Icon;
use twinboard_configuration::system::{self, Command, NodeName};
use twinboard_execution::run::story::Tone;
use twinboard_execution::trace::Entry;
use twinboard_execution::verdict::ledger::SessionKey;
use twinboard_execution::verdict::{Cause, Diagnosis};
use twinboard_execution::world::Snapshot;
use twinboard_execution::world::snapshot::{CableView, RunState};
use twinboard_execution::world::stored_data::Unassigned;
use twinboard_messaging::mqtt::BridgeRule;

use super::account::Dismissed;
use super::demo::{self, DemoAction};
use super::hints::{Hint, Stage};
use super::lost_state::{self, KnownLosses};
use super::notice::Notice;
use super::stepping::StepAction;
use super::{FrameContext, Lab, missing_rule};
use crate::gui::context::outbox::AppRequest;
use crate::gui::context::view::ViewContext;
use crate::gui::dialogs::why_restore::WhyRestore;
use crate::gui::editor::Suggestion;
use crate::gui::map;
use crate::gui::map::Request;
use crate::gui::texts::account_text;
use crate::gui::texts::event_text::{EventText, Level};
use crate::gui::texts::names;
use crate::gui::texts::restore_text::Restore;
use crate::gui::widgets::button::Button;
use crate::gui::widgets::findings::mistake_text;

/// How long the line confirms what the user has done, in seconds.
const CONFIRMATION_TIME: f64 = 10.0;
/// How long the line names the last command before it goes on with its hints, in seconds.
const COMMAND_TIME: f64 = 4.0;

/// What the line remembers between frames.
#[derive(Debug, Default)]
pub(super) struct Line {
    /// Why the last thing that the user wanted was not possible.
    pub failure: Option<String>,
    /// The texts of errors that the user dismissed.
    dismissed: BTreeSet<String>,
    /// The mistakes of clients that the user has dismissed.
    dismissed_mistakes: BTreeSet<(Cause, SessionKey)>,
    /// The lost states of sensors that the user has dismissed.
    pub known_losses: KnownLosses,
    /// The misses and duplicates that the user has dismissed.
    pub dismissed_account: Dismissed,
    /// The titles of the offers of a rule that the user has closed.
    declined_rules: BTreeSet<String>,
    /// What the user has just done.
    confirmation: Option<Confirmation>,
    /// A confirmation with a suggestion, after later commands. It is shown until the next edit,
    /// whenever the line has no news.
    earlier_suggestion: Option<Confirmation>,
    /// The last command in the trace, and until when it is named, in the time of egui.
    command: Option<(Arc<Entry>, f64)>,
    /// The program whose window the user has closed, and whether it has stopped since.
    pub closed: Option<(NodeName, bool)>,
    /// The place and the tone of the callout for which the map had no room in the last frame.
    unplaced: Option<(String, Tone)>,
    /// Finds out which states of sensors have come back after a start.
    restore: Restore,
    /// The last start, while the line can tell what it brought back.
    start: Option<Arc<Entry>>,
}

/// A text that stays for a while: what the user has just done, or an explanation that was asked
/// for.
#[derive(Debug)]
struct Confirmation {
    /// An explanation has a title.
    title: Option<String>,
    text: String,
    level: Level,
    suggestion: Option<Suggestion>,
    /// When it was shown first, and until when it stays, in the time of egui.
    since: f64,
    until: f64,
    /// How many requests the windows had sent when it was shown first. It ends with the next one.
    sent: Option<u64>,
}

impl Confirmation {
    /// `next` says what to do now, and may be empty.
    fn notice(&self, next: &str) -> Notice {
        let Self { title, text, suggestion, .. } = self;
        let text = format!("{} {}", text.trim_end(), if title.is_none() { next } else { "" });
        let level = if title.is_some() { Level::Normal } else { self.level };
        let mut notice =
            Notice::new(level, text.trim_end()).titled(title.clone().unwrap_or_default());
        if let Some(suggestion) = suggestion {
            let (sentence, words) = suggestion.texts();
            let button =
                if suggestion.is_next_step() { Button::primary(words) } else { Button::new(words) };
            notice.text = format!("{} {sentence}", notice.text);
            notice = notice.with(button, Action::Accept(Box::new(suggestion.clone())));
        }
        notice.closable("Close the confirmation", Action::CloseConfirmation)
    }
}

/// What a button of the line does.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Action {
    /// Hides the error or the note with this text.
    Dismiss(String),
    Accept(Box<Suggestion>),
    /// Lets a program publish its state again.
    Republish(NodeName),
    CloseConfirmation,
    CloseMistake(Cause, SessionKey),
    CloseLosses,
    CloseExperiment,
    DismissAccount,
    CloseRetainedAgain,
    Start(NodeName),
    CloseStopped,
    /// Adds these rules, each to the bridge with the name beside it.
    AddRules(Vec<(String, BridgeRule)>),
    DeclineRule(String),
    Replay,
    Why,
    CloseRestore,
    PlayDemo,
    Demo(DemoAction),
    Help,
    ContinueDraft,
    OpenLastWork,
    UseData(Unassigned),
    CloseEarlierWork,
    ToggleWindows,
    Close(Hint),
    Step(StepAction),
    /// A button of a callout.
    Map(Request),
}

impl Line {
    /// Says for a while that something was done.
    pub(super) fn confirm(&mut self, ui: &Ui, text: impl Into<String>) {
        let since = ui.input(|input| input.time);
        let until = since + CONFIRMATION_TIME;
        self.confirmation = Some(Confirmation {
            title: None,
            text: text.into(),
            level: Level::Good,
            suggestion: None,
            since,
            until,
            sent: None,
        });
        ui.ctx().request_repaint();
    }

    /// Explains something for a while.
    pub(super) fn explain(&mut self, ui: &Ui, title: impl Into<String>, text: String) {
        self.confirm(ui, text);
        if let Some(confirmation) = &mut self.confirmation {
            confirmation.title = Some(title.into());
            confirmation.until += 2.0 * CONFIRMATION_TIME;
        }
    }

    /// Adds an item to the list below the explanation that is shown.
    pub(super) fn add_to_explanation(&mut self, item: &str) {
        if let Some(shown) = &mut self.confirmation {
            shown.text = format!("{}\n• {item}", shown.text);
        }
    }

    fn has_suggestion(&self) -> bool {
        self.confirmation.as_ref().is_some_and(|shown| shown.suggestion.is_some())
    }

    /// Ends an explanation, because its state has ended.
    pub(super) fn end_explanation(&mut self) {
        self.confirmation.take_if(|shown| shown.title.is_some());
    }

    /// The failure of an earlier frame stays until the user does something else, or another failure replaces it.
    pub(super) fn keep_failure(&mut self, ui: &Ui, old: Option<String>) {
        let is_key = |event: &Event| matches!(event, Event::Key { pressed: true, .. });
        let has_acted =
            ui.input(|input| input.pointer.any_click() || input.events.iter().any(is_key));
        if self.failure.is_none() {
            self.failure = old.filter(|text| !has_acted && !self.dismissed.contains(text));
        }
    }

    /// The first of these errors or notes that the user has not dismissed.
    fn first_error(&self, all: &[(Kind, String)]) -> Option<Notice> {
        let mut undismissed = all.iter().filter(|(_, text)| !self.dismissed.contains(text));
        let (kind, text) = undismissed.next()?;
        let more = undismissed.count();
        let level = match kind {
            Kind::Note | Kind::Port => Level::Warn,
            Kind::Error | Kind::NotPossible | Kind::Failed(_) => Level::Bad,
        };
        let more = if more > 0 { format!(" (and {more} more)") } else { String::new() };
        let notice = Notice::new(level, text.clone());
        let notice = notice.titled(format!("{}{more}:", kind.title()));
        Some(notice.closable(format!("Dismiss {}", kind.title()), Action::Dismiss(text.clone())))
    }

    /// The notice about what the user has just done. `sent` is how many requests the windows have sent so far.
    fn confirmation(&mut self, ui: &Ui, sent: u64, next: &str) -> Option<Notice> {
        let shown = self.confirmation.as_mut()?;
        let has_sent_more = *shown.sent.get_or_insert(sent) != sent;
        // A confirmation with a suggestion does not run out.
        if has_sent_more || (shown.suggestion.is_none() && !is_before(ui, shown.until)) {
            let ended = self.confirmation.take().filter(|ended| ended.suggestion.is_some());
            self.earlier_suggestion = ended.or(self.earlier_suggestion.take());
        }
        self.confirmation.as_ref().map(|shown| shown.notice(next))
    }

    /// The newest mistake of a client that the user has not dismissed. A client that only watches a
    /// demo must not hide its sentences.
    fn mistake(&mut self, snapshot: &Snapshot, is_demo: bool) -> Option<Notice> {
        let key = |mistake: &Diagnosis| (mistake.cause, mistake.session.clone());
        let all = &snapshot.lab.mistakes;
        self.dismissed_mistakes.retain(|known| all.iter().any(|mistake| key(mistake) == *known));
        let is_of_guest = |mistake: &Diagnosis| {
            let mut clients = snapshot.lab.clients.iter();
            clients.any(|client| client.session == mistake.session && client.program.is_none())
        };
        let mut shown = all.iter().filter(|mistake| !is_demo || !is_of_guest(mistake));
        let mistake = shown.find(|mistake| !self.dismissed_mistakes.contains(&key(mistake)))?;
        let fix =
            mistake.fix.map(|fix| format!(" Fix: {}.", names::unquoted(&snapshot.system, fix)));
        let notice =
            Notice::new(Level::Warn, mistake_text(snapshot, mistake) + &fix.unwrap_or_default())
                .titled("Client mistake:");
        Some(notice.closable(
            "Dismiss the mistake",
            Action::CloseMistake(mistake.cause, mistake.session.clone()),
        ))
    }

    /// Says that closing a window has stopped its program, until the program runs again.
    fn stopped(&mut self, snapshot: &Snapshot) -> Option<Notice> {
        let (program, has_stopped) = self.closed.as_mut()?;
        let runs = snapshot.program(program).is_none_or(|(_, view)| view.run.is_alive());
        *has_stopped |= !runs;
        if runs && *has_stopped {
            self.closed = None;
            return None;
        }
        let name = names::part(&snapshot.system, program.as_str());
        let start = Button::primary("Start").icon(Icon::Play).of(&format!("{name} again"));
        let notice = Notice::new(Level::Normal, "Closing a window stops its program.");
        let notice = notice
            .titled(format!("{name} is stopped."))
            .with(start, Action::Start(program.clone()));
        Some(notice.closable("Close the note", Action::CloseStopped))
    }

    /// The command that was just carried out, in words: "Board 1: power off."
    fn command(&mut self, ui: &Ui, snapshot: &Snapshot) -> Option<String> {
        let last = snapshot.lab.history.last_command.as_ref()?;
        if self.command.as_ref().is_none_or(|(known, _)| known != last) {
            self.command = Some((Arc::clone(last), ui.input(|input| input.time) + COMMAND_TIME));
        }
        let (_, until) = self.command.as_ref()?;
        if !is_before(ui, *until) {
            return None;
        }
        let EventText { subject, text, .. } = EventText::of(snapshot, &last.event);
        Some(format!("{subject}: {text}."))
    }
}

pub(super) fn why_button() -> Button<'static> {
    Button::quiet("Why?").icon(Icon::Lightbulb)
}

/// Whether this time of egui has not come yet. There will be a frame when it comes.
fn is_before(ui: &Ui, time: f64) -> bool {
    let left = time - ui.input(|input| input.time);
    if left > 0.0 {
        ui.ctx().request_repaint_after(Duration::from_secs_f64(left.max(0.1)));
    }
    left > 0.0
}

impl Lab {
    /// What the line shows now, with the buttons for held packets.
    pub(super) fn notice(&mut self, ui: &Ui, frame: FrameContext<'_>) -> Option<Notice> {
        let notice = self.choose_notice(ui, frame)?;
        Some(Notice { pinned: self.step_buttons(), ..notice })
    }

    /// Chooses an urgent notice and what earlier starts have left, or
    /// else the first of the news and hints at the end of this function. A lesson has the line only
    /// for errors.
    fn choose_notice(&mut self, ui: &Ui, frame: FrameContext<'_>) -> Option<Notice> {
        let snapshot = frame.cx;
        let failure = self.line.failure.iter().map(|text| (Kind::NotPossible, text.clone()));
        let all: Vec<_> = failure.chain(errors(snapshot)).collect();
        // If an error goes away and comes again, it is shown again.
        self.line.dismissed.retain(|text| all.iter().any(|(_, current)| current == text));
        if self.is_teaching() {
            return self.line.first_error(&all);
        }
        let (ports, errors): (Vec<_>, Vec<_>) =
            all.into_iter().partition(|(kind, _)| *kind == Kind::Port);
        if let Some(message) = self.editor.take_message() {
            self.line.confirm(ui, message.text);
            self.line.earlier_suggestion = None;
            if let Some(confirmation) = &mut self.line.confirmation {
                confirmation.level = message.level;
                confirmation.suggestion = message.suggestion;
            }
        }
        // These follow the system in each frame, even if another notice is shown.
        let mut restored = self.restored(snapshot);
        let command = self.line.command(ui, snapshot);
        let retained_again = self.line.dismissed_account.retained_notice(snapshot);
        self.make_way_for_callout(ui);
        // What a display has missed until its start matters more than the mistake of a client that watches.
        let tells_miss =
            restored.is_some() && self.line.dismissed_account.has_miss_of_display(snapshot);
        let tells_mistakes = !tells_miss && !self.demos.has_problem();
        let urgent = self.urgent_notice(ui, frame, &errors, tells_mistakes);
        if self.line.confirmation.is_some() || snapshot.commands_done > 0 || self.editor.edits() > 0
        {
            self.begin_work();
        }
        // That a broker has got another port is news until the first command. After that, it ranks
        // below what the user does.
        let new_ports =
            if snapshot.commands_done == 0 { self.line.first_error(&ports) } else { None };
        let hint = self.hints.notice(snapshot, &self.map, &self.experiments.tried);
        let is_result = restored.as_ref().is_some_and(|it| it.level == Some(Level::Warn));
        // The sentence about a start stays until the next click, so it has to name that click.
        if let (Some(restored), Some(next)) = (&mut restored, &self.hints.next)
            && !is_result
            && (snapshot.commands_done > 0 || self.hints.part_of_plan.is_some())
        {
            restored.text += &format!("\nNext: {next}");
        }
        let mut of_start = new_ports.or_else(|| lost_state::republished(snapshot)).or(restored);
        let first = urgent.or_else(|| of_start.take_if(|_| self.earlier_work.names_only_edits()));
        if let Some(notice) = self.earlier_work.notice(first, snapshot) {
            return Some(notice);
        }
        // A hint follows the words of a callout that has no room on the map.
        let fate = self.map.callouts.unplaced.as_ref().map(|callout| format!("{}.", callout.title));
        let hint = hint.map(|hint| hint.titled(fate.unwrap_or_default()));
        let is_slow = snapshot.cables.iter().any(CableView::is_in_slow_motion);
        let command = if is_slow {
            Some("Slow motion: click a sensor, or publish a message.".to_owned())
        } else {
            command
        };
        let mut notice = of_start
            .or_else(|| self.demos.script_notice(snapshot))
            .or_else(|| command.map(|text| Notice { text, ..Notice::default() }))
            .or_else(|| self.line.dismissed_account.warning(snapshot))
            .or_else(|| self.line.first_error(&ports))
            .or_else(|| self.line.earlier_suggestion.as_ref().map(|shown| shown.notice("")))
            .or(retained_again)
            .or(hint)
            .or_else(|| self.unplaced_callout(Callouts::All))
            .unwrap_or_default();
        if !is_slow && !is_result && map::can_replay(snapshot, self.line.start.as_deref()) {
            let hint = "Show the packets of the last start, click, message or loop again (S)";
            let replay = Button::quiet("Replay slowly").icon(Icon::Repeat).hint(hint);
            notice.buttons.insert(0, (replay, Action::Replay));
        }
        Some(notice)
    }

    /// Ends the last confirmation, after a second, if a new callout has no room on the map. That callout matters more.
    fn make_way_for_callout(&mut self, ui: &Ui) {
        let unplaced = self
            .map
            .callouts
            .unplaced
            .as_ref()
            .map(|callout| (callout.place.clone(), callout.tone));
        let is_new = unplaced.is_some() && self.line.unplaced != unplaced;
        if is_new && !self.line.has_suggestion() {
            let time = ui.input(|input| input.time);
            self.line.confirmation.take_if(|shown| shown.since + 1.0 < time);
        }
        self.line.unplaced = unplaced;
    }

    /// The most important of the notices that come before all hints.
    fn urgent_notice(
        &mut self,
        ui: &Ui,
        frame: FrameContext<'_>,
        errors: &[(Kind, String)],
        tells_mistakes: bool,
    ) -> Option<Notice> {
        let snapshot = frame.cx;
        if let Some(error) = self.line.first_error(errors) {
            return Some(error);
        }
        if self.map.new_bridge.is_open() {
            let text = "Click the board to which the new bridge should connect.";
            return Some(Notice::new(Level::Normal, text));
        }
        if let Some(notice) = missing_rule::notice(snapshot, &self.line.declined_rules) {
            return Some(notice);
        }
        // A new suggestion or a requested explanation matters more, and this warning can wait.
        let explains = self.line.confirmation.as_ref().is_some_and(|shown| shown.title.is_some());
        if !self.line.has_suggestion()
            && !explains
            && let Some(notice) = self.republish_notice(snapshot)
        {
            return Some(notice);
        }
        let experiment = self.experiments.current.as_ref();
        let steps = experiment.and_then(|it| it.notice(snapshot));
        let next = match &steps {
            Some(steps) => &steps.text,
            None if experiment.is_some_and(|it| !it.has_started) => {
                "The effect shows at the next failure."
            }
            None => "",
        };
        self.line
            .confirmation(ui, frame.outbox.sent(), next)
            .or_else(|| self.demos.script_warning(snapshot))
            .or_else(|| self.lost_state_notice(snapshot))
            .or_else(|| self.step_notice(snapshot).filter(|_| !self.demos.is_open()))
            .or_else(|| {
                self.line.mistake(snapshot, self.demos.is_open()).filter(|_| tells_mistakes)
            })
            .or(steps.filter(|_| !self.demos.is_open()))
            .or_else(|| self.unplaced_callout(Callouts::OnlyUrgent))
            .or_else(|| self.line.stopped(snapshot))
            .or_else(|| self.demos.notice(snapshot, &self.verdict.text))
    }

    fn lost_state_notice(&mut self, cx: &ViewContext) -> Option<Notice> {
        // A demo has sentences of its own for what it loses.
        if self.demos.is_open() {
            return None;
        }
        let losses = self.line.known_losses.undismissed(cx);
        let mut notice = lost_state::notice(&cx.system, &losses)?;
        let account = self.line.dismissed_account.rest(cx);
        if let Some(missed) = account_text::missed_changes(cx, &account) {
            notice.text += &format!(" {missed}");
        }
        if self.line.start.is_some() {
            notice.buttons.insert(0, (why_button(), Action::Why));
        }
        Some(self.with_switch_back(notice))
    }

    /// Lets the result of an experiment offer to turn its switch on again.
    fn with_switch_back(&self, mut result: Notice) -> Notice {
        if let Some(experiment) = self.experiments.current.as_ref().filter(|it| it.has_started) {
            result.buttons.insert(0, experiment.switch_back());
        }
        result
    }

    /// The callout for which the map has no room, as a notice.
    fn unplaced_callout(&self, wanted: Callouts) -> Option<Notice> {
        let callout = self.map.callouts.unplaced.clone()?;
        let is_urgent = callout.tone != Tone::Delivered && !self.demos.is_open();
        if wanted == Callouts::OnlyUrgent && !is_urgent {
            return None;
        }
        let level = match callout.tone {
            Tone::Step | Tone::Normal => Level::Normal,
            Tone::Delivered => Level::Good,
            Tone::Waits | Tone::Ends => Level::Warn,
            Tone::Lost => Level::Bad,
        };
        let mut notice = Notice::new(level, callout.text.replace('\n', " "))
            .titled(format!("{}.", callout.title));
        // A hint says what ends the wait.
        if let Some(next) = &self.hints.next
            && callout.tone == Tone::Waits
            && self.hints.stage <= Stage::Bridge
        {
            notice.text += &format!(" {next}");
        }
        for (button, request) in callout.buttons {
            notice = notice.with(button, Action::Map(request));
        }
        Some(match callout.close {
            Some(request) => notice.closable("Close the explanation", Action::Map(request)),
            None => notice,
        })
    }

    /// The notice about which states the last start has restored, and from where.
    fn restored(&mut self, snapshot: &Snapshot) -> Option<Notice> {
        let line = &mut self.line;
        let (start, text) = line.restore.update(snapshot).unzip();
        line.start = start;
        // A script has sentences of its own for what it starts.
        line.restore.is_dismissed |= self.demos.follow_script(snapshot);
        if line.restore.is_dismissed {
            return None;
        }
        let text = text?;
        let is_result = self.experiments.current.as_ref().is_some_and(|it| it.has_started);
        let notice =
            match account_text::missed_changes(snapshot, &line.dismissed_account.rest(snapshot)) {
                Some(missed) if is_result => {
                    self.with_switch_back(Notice::new(Level::Warn, missed))
                }
                Some(missed) => Notice::new(Level::Warn, format!("{missed} {text}")),
                None => Notice::new(Level::Normal, text),
            };
        let notice = notice.with(why_button(), Action::Why);
        Some(notice.closable("Close what came back", Action::CloseRestore))
    }

    /// Carries out a button of the line.
    pub(super) fn handle_action(&mut self, ui: &Ui, action: Action, frame: FrameContext<'_>) {
        let FrameContext { cx, outbox, .. } = frame;
        match action {
            Action::Dismiss(text) => {
                self.line.dismissed.insert(text);
            }
            Action::Accept(suggestion) => {
                self.line.failure = self.editor.accept(&suggestion, outbox).err();
            }
            Action::Republish(program) => {
                outbox.send(Command::Publish { program, count: 1 });
                *outbox.publisher() = None;
            }
            Action::CloseConfirmation => {
                self.line.confirmation = None;
                self.line.earlier_suggestion = None;
            }
            Action::CloseMistake(cause, session) => {
                self.line.dismissed_mistakes.insert((cause, session));
            }
            Action::DismissAccount => self.line.dismissed_account.dismiss(cx),
            Action::CloseRetainedAgain => self.line.dismissed_account.knows_retained = true,
            Action::CloseLosses => {
                self.line.known_losses.close_shown(cx);
                self.line.dismissed_account.dismiss_misses(cx);
            }
            Action::CloseExperiment => self.experiments.current = None,
            Action::Start(node) => {
                outbox.send(Command::Node { node: node.clone(), action: system::Action::Start });
                outbox.request(AppRequest::Reopen(node));
            }
            Action::CloseStopped => self.line.closed = None,
            Action::AddRules(rules) => {
                self.line.failure = self.editor.add_rules(&rules, outbox).err();
            }
            Action::DeclineRule(title) => {
                self.line.declined_rules.insert(title);
            }
            Action::Replay => {
                self.map.traffic.replay(ui, cx, self.line.start.as_deref());
                self.covers_map = false;
                self.split.is_large = false;
            }
            Action::Why => {
                let told = self.line.restore.explanation(cx);
                self.why_restore = Some(WhyRestore::new(cx, told));
            }
            Action::CloseRestore => {
                self.line.restore.is_dismissed = true;
                self.line.dismissed_account.dismiss_misses(cx);
            }
            Action::PlayDemo => self.play_demo(frame),
            Action::Demo(action) => self.demos.act(action, frame),
            Action::Help => self.shows_help = true,
            Action::ContinueDraft => self.continue_draft(frame),
            Action::UseData(data) => self.use_data(data, frame),
            Action::CloseEarlierWork => self.decline_earlier_work(cx),
            Action::OpenLastWork => self.open_last_work(frame),
            Action::ToggleWindows => outbox.request(AppRequest::ToggleWindows),
            Action::Close(hint) => self.hints.close(hint),
            Action::Step(action) => self.step_slowly(ui, action, frame),
            Action::Map(request) => self.handle_map_request(ui, request, frame),
        }
        ui.ctx().request_repaint();
    }

    pub(super) fn play_demo(&mut self, frame: FrameContext<'_>) {
        if let Some(why) = demo::obstacle(frame.cx) {
            return self.command_failed(why);
        }
        self.forget_old_reset(frame.cx);
        self.demos.play(frame);
        self.hints.are_done = true;
        self.forget_run();
        self.covers_map = false;
    }

    /// Ends the notices about the run that a fresh start ends.
    pub(super) fn forget_run(&mut self) {
        self.line.confirmation = None;
        self.line.earlier_suggestion = None;
        self.line.closed = None;
        self.experiments.current = None;
    }
}

/// Which callouts of the map the line shows.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Callouts {
    All,
    /// A callout about a delivery, or one during a demo, is not urgent.
    OnlyUrgent,
}

/// What an error or a note is about.
#[derive(Debug, Clone, PartialEq, Eq)]
enum Kind {
    Error,
    /// What the user wanted could not be done.
    NotPossible,
    /// The part with this title does not run.
    Failed(String),
    Note,
    /// A broker has another port than its config file says.
    Port,
}

impl Kind {
    fn title(&self) -> String {
        match self {
            Self::Failed(part) => return format!("{part} failed"),
            Self::Error => "Error",
            Self::NotPossible => "Not possible",
            Self::Note => "Note",
            Self::Port => "Port",
        }
        .to_owned()
    }
}

/// All errors and notes with their texts, without a last error that a failed part or the console shows already.
fn errors(snapshot: &Snapshot) -> Vec<(Kind, String)> {
    let mut all = Vec::new();
    for board in snapshot.hosts.iter().filter(|board| board.power) {
        for node in &board.nodes {
            if let RunState::Failed(reason) = node.run() {
                let title = names::part(&snapshot.system, node.name().as_str());
                all.push((Kind::Failed(title), reason.clone()));
            }
        }
    }
    let is_listed = |text: &String| {
        all.iter().any(|(_, reason)| reason == text)
            || snapshot.lab.console.last().is_some_and(|line| line.has_error(text))
    };
    if let Some(text) = snapshot.last_error.as_ref().filter(|text| !is_listed(text)) {
        all.insert(0, (Kind::Error, text.clone()));
    }
    if let Some(status) = &snapshot.run_status {
        if let Some(text) = &status.note {
            all.push((Kind::Note, text.to_string()));
        }
        if let Some(text) = snapshot.system.left_out() {
            all.push((Kind::Note, format!("{}.", names::unquoted(&snapshot.system, &text))));
        }
    }
    all.extend(snapshot.lab.notes.iter().map(|text| (Kind::Port, text.clone())));
    if !crate::IS_OPTIMIZED && snapshot.verdict.counts.missed > 0 {
        all.push((Kind::Note, crate::SLOW_BUILD.to_owned()));
    }
    all
}

#[cfg(test)]
mod tests {
    use twinboard_execution::world::fixtures::broker_mut;

    use super::*;
    use crate::gui::fixtures;

    #[test]
    fn each_error_is_shown_once() {
        let check = |last_error: Option<&str>, failed: Option<&str>, expected: &[(&str, &str)]| {
            let mut snapshot = fixtures::dual_board();
            snapshot.last_error = last_error.map(str::to_owned);
            if let Some(why) = failed {
                broker_mut(&mut snapshot, 0).run = RunState::Failed(why.to_owned());
            }
            let shown: Vec<_> =
                errors(&snapshot).into_iter().map(|(kind, text)| (kind.title(), text)).collect();
            let shown: Vec<_> =
                shown.iter().map(|(title, text)| (title.as_str(), text.as_str())).collect();
            assert_eq!(shown, expected);
        };
        check(None, None, &[]);
        check(Some("no"), None, &[("Error", "no")]);
        check(Some("taken"), Some("taken"), &[("Board 1's broker failed", "taken")]);
        let both = [("Error", "no"), ("Board 1's broker failed", "taken")];
        check(Some("no"), Some("taken"), &both);
    }
}
