//! Decides what the line at the bottom of the Lab says, and carries out its buttons. Errors come first, then what the
//! user has just done, and hints last: see [`Lab::notice`].

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use egui::{Event, Ui};
use lucide_icons::Icon;

use super::demo::DemoAction;
use super::hints::Hint;
use super::lost_state::{self, KnownLosses};
use super::notice::Notice;
use super::{Lab, Now, missing_rule};
use crate::gui::build::Suggestion;
use crate::gui::dialogs::why_restore::WhyRestore;
use crate::gui::map::Map;
use crate::gui::map::{Callout, Request};
use crate::gui::widgets::button::Button;
use crate::gui::widgets::context::ViewContext;
use crate::gui::widgets::event_text::{EventText, Level};
use crate::gui::widgets::findings::mistake_text;
use crate::gui::widgets::names;
use crate::gui::widgets::outbox::AppRequest;
use crate::gui::widgets::restore_text::Restore;
use crate::mqtt::BridgeRule;
use crate::run::story::Tone;
use crate::system::{self, Command, NodeName};
use crate::trace::Entry;
use crate::verdict::ledger::SessionKey;
use crate::verdict::{Cause, Diagnosis};
use crate::world::Snapshot;
use crate::world::snapshot::RunState;

/// How long the line confirms what the user has done, in seconds.
const CONFIRMATION_TIME: f64 = 10.0;
/// How long it names the last command before it goes on with its hints.
const COMMAND_TIME: f64 = 4.0;

/// What the line remembers between frames.
#[derive(Debug, Default)]
pub(super) struct Line {
    /// Why the last thing that the user wanted was not possible.
    pub failure: Option<String>,
    /// The texts of errors that the user dismissed.
    dismissed: BTreeSet<String>,
    /// The mistakes of clients that the user has dismissed.
    known_mistakes: BTreeSet<(Cause, SessionKey)>,
    pub known_losses: KnownLosses,
    /// The titles of the offers of a rule that the user has closed.
    declined_rules: BTreeSet<String>,
    /// What the user has just done.
    confirmation: Option<Confirmation>,
    /// The last command in the trace, and until when it is named, in the time of egui.
    command: Option<(Arc<Entry>, f64)>,
    /// The program whose window the user has closed, and whether it has stopped since.
    pub closed: Option<(NodeName, bool)>,
    /// The place and the tone of the callout for which the map had no room in the last frame.
    unplaced: Option<(String, Tone)>,
    restore: Restore,
    /// The last start, while the line can tell what it brought back.
    start: Option<Arc<Entry>>,
}

#[derive(Debug)]
struct Confirmation {
    /// An explanation has a title.
    title: Option<String>,
    text: String,
    suggestion: Option<Suggestion>,
    /// When it was shown first, and until when it stays, in the time of egui.
    since: f64,
    until: f64,
    /// How many requests the windows had sent when it was shown first. It ends with the next one.
    sent: Option<u64>,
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
    Start(NodeName),
    CloseStopped,
    /// Each with the name of its bridge.
    AddRules(Vec<(String, BridgeRule)>),
    DeclineRule(String),
    Replay,
    Why,
    CloseRestore,
    PlayDemo,
    Demo(DemoAction),
    Help,
    OpenDraft,
    ToggleWindows,
    Close(Hint),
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
        if let Some(own) = &mut self.confirmation {
            (own.title, own.until) = (Some(title.into()), own.until + 2.0 * CONFIRMATION_TIME);
        }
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
    fn error(&self, all: &[(Kind, String)]) -> Option<Notice> {
        let mut left = all.iter().filter(|(_, text)| !self.dismissed.contains(text));
        let ((kind, text), more) = (left.next()?, left.count());
        let level = match kind {
            Kind::Note | Kind::Port => Level::Warn,
            Kind::Error | Kind::NotPossible | Kind::Failed(_) => Level::Bad,
        };
        let more = if more > 0 { format!(" (and {more} more)") } else { String::new() };
        let notice = Notice::new(level, text.clone());
        let notice = notice.titled(format!("{}{more}:", kind.title()));
        Some(notice.closable(format!("Dismiss {}", kind.title()), Action::Dismiss(text.clone())))
    }

    fn confirmation(&mut self, ui: &Ui, sent: u64) -> Option<Notice> {
        self.confirmation.take_if(|own| {
            *own.sent.get_or_insert(sent) != sent
                || own.suggestion.is_none() && !is_before(ui, own.until)
        });
        let Confirmation { title, text, suggestion, .. } = self.confirmation.as_ref()?;
        let level = if title.is_some() { Level::Normal } else { Level::Good };
        let mut notice =
            Notice::new(level, text.trim_end()).titled(title.clone().unwrap_or_default());
        if let Some(suggestion) = suggestion {
            let (sentence, button) = suggestion.texts();
            notice.text = format!("{} {sentence}", notice.text);
            notice =
                notice.with(Button::primary(button), Action::Accept(Box::new(suggestion.clone())));
        }
        Some(notice.closable("Close the confirmation", Action::CloseConfirmation))
    }

    /// The first mistake of a client that the user has not dismissed.
    fn mistake(&mut self, snapshot: &Snapshot) -> Option<Notice> {
        let key = |own: &Diagnosis| (own.cause, own.session.clone());
        let all = &snapshot.lab.mistakes;
        self.known_mistakes.retain(|known| all.iter().any(|own| key(own) == *known));
        let mistake = all.iter().find(|own| !self.known_mistakes.contains(&key(own)))?;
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
        self.command.as_ref().filter(|(_, until)| is_before(ui, *until))?;
        let EventText { subject, text, .. } = EventText::of(snapshot, &last.event);
        Some(format!("{subject}: {text}."))
    }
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
    /// What the line shows now. A lesson has the line only for errors.
    pub(super) fn notice(&mut self, ui: &Ui, now: Now<'_>) -> Option<Notice> {
        let snapshot = now.cx;
        let failure = self.line.failure.iter().map(|text| (Kind::NotPossible, text.clone()));
        let all: Vec<_> = failure.chain(errors(snapshot)).collect();
        // If an error goes away and comes again, it is shown again.
        self.line.dismissed.retain(|text| all.iter().any(|(_, now)| now == text));
        if self.is_teaching() {
            return self.line.error(&all);
        }
        let (ports, errors): (Vec<_>, Vec<_>) =
            all.into_iter().partition(|(kind, _)| *kind == Kind::Port);
        if let Some(message) = self.rules.take_message() {
            self.line.confirm(ui, message.text);
            if let Some(confirmation) = &mut self.line.confirmation {
                confirmation.suggestion = message.suggestion;
            }
        }
        let (restored, command) = (self.restored(snapshot), self.line.command(ui, snapshot));
        // A new callout that has no room on the map matters more than the last confirmation.
        let unplaced = self.map.unplaced.as_ref().map(|own| (own.place.clone(), own.tone));
        let has_suggestion =
            self.line.confirmation.as_ref().is_some_and(|shown| shown.suggestion.is_some());
        if unplaced.is_some() && self.line.unplaced != unplaced && !has_suggestion {
            self.line.confirmation.take_if(|own| own.since + 1.0 < ui.input(|input| input.time));
        }
        self.line.unplaced = unplaced;
        let drawing = self.map.new_bridge.is_open().then(|| {
            Notice::new(Level::Normal, "Click the board to which the new bridge should connect.")
        });
        let urgent = (self.line.error(&errors).or(drawing))
            .or_else(|| missing_rule::notice(snapshot, &self.line.declined_rules))
            // A suggestion is made only once, and the warning can wait.
            .or_else(|| if has_suggestion { None } else { self.republish_notice(snapshot) })
            .or_else(|| self.line.confirmation(ui, now.outbox.sent()))
            .or_else(|| self.lost_state_notice(snapshot))
            .or_else(|| self.line.mistake(snapshot))
            .or_else(|| self.unplaced(false))
            .or_else(|| self.line.stopped(snapshot))
            .or_else(|| self.demos.notice(snapshot, &self.verdict.text));
        if self.line.confirmation.is_some() {
            self.hints.draft = None;
        }
        if let Some(urgent) = urgent.or_else(|| self.hints.offer(snapshot)) {
            return Some(urgent);
        }
        // In slow motion, the commands are those of the map.
        let command = command.filter(|_| !self.map.has_slow_motion());
        let hint = self.hints.notice(snapshot);
        let plain = |text: String| Notice { text, ..Notice::default() };
        let mut notice =
            (self.line.error(&ports).filter(|_| snapshot.commands_done == 0).or(restored))
                .or_else(|| self.demos.script_notice(snapshot))
                .or_else(|| command.map(plain))
                .or_else(|| self.line.error(&ports).or(hint).or(self.unplaced(true)))
                .unwrap_or_default();
        if Map::can_replay(snapshot, self.line.start.as_deref()) {
            let hint = "Show the packets of the last start, click, message or loop again (S)";
            let replay = Button::quiet("Replay slowly").icon(Icon::Repeat).hint(hint);
            notice.buttons.insert(0, (replay, Action::Replay));
        }
        Some(notice)
    }

    fn lost_state_notice(&mut self, cx: &ViewContext) -> Option<Notice> {
        // A demo has sentences of its own for what it loses.
        if self.demos.is_open() {
            return None;
        }
        let losses = self.line.known_losses.undismissed(cx);
        lost_state::notice(&cx.system, &losses, self.hints.draft.is_some())
    }

    /// The callout for which the map has no room. One about a delivery, or one during a demo, is not urgent.
    fn unplaced(&self, shows_all: bool) -> Option<Notice> {
        let is_urgent = |own: &Callout| own.tone != Tone::Delivered && !self.demos.is_open();
        let callout = self.map.unplaced.clone().filter(|own| shows_all || is_urgent(own))?;
        let level = match callout.tone {
            Tone::Step | Tone::Normal => Level::Normal,
            Tone::Delivered => Level::Good,
            Tone::Waits | Tone::Ends => Level::Warn,
            Tone::Lost => Level::Bad,
        };
        let notice = Notice::new(level, callout.text.replace('\n', " "))
            .titled(format!("{}.", callout.title));
        let buttons = callout.buttons.into_iter();
        let notice = buttons
            .fold(notice, |notice, (button, request)| notice.with(button, Action::Map(request)));
        Some(match callout.close {
            Some(request) => notice.closable("Close the explanation", Action::Map(request)),
            None => notice,
        })
    }

    /// What the last start brought back.
    fn restored(&mut self, snapshot: &Snapshot) -> Option<Notice> {
        let line = &mut self.line;
        let (start, text) = line.restore.update(snapshot).unzip();
        line.start = start;
        // A script has sentences of its own for what it starts.
        line.restore.is_dismissed |= self.demos.follow_script(snapshot);
        let text = text.filter(|_| !line.restore.is_dismissed)?;
        let why = Button::quiet("Why?").icon(Icon::Lightbulb);
        let notice = Notice::new(Level::Normal, text).with(why, Action::Why);
        Some(notice.closable("Close what came back", Action::CloseRestore))
    }

    pub(super) fn act(&mut self, ui: &Ui, action: Action, now: Now<'_>) {
        let Now { cx, outbox, .. } = now;
        match action {
            Action::Dismiss(text) => {
                self.line.dismissed.insert(text);
            }
            Action::Accept(suggestion) => {
                self.line.failure = self.rules.accept(&suggestion, outbox).err();
            }
            Action::Republish(program) => {
                outbox.send(Command::Publish { program, count: 1 });
                *outbox.publisher() = None;
            }
            Action::CloseConfirmation => self.line.confirmation = None,
            Action::CloseMistake(cause, session) => {
                self.line.known_mistakes.insert((cause, session));
            }
            Action::CloseLosses => self.line.known_losses.close_shown(cx),
            Action::Start(node) => {
                outbox.send(Command::Node { node: node.clone(), action: system::Action::Start });
                outbox.request(AppRequest::Reopen(node));
            }
            Action::CloseStopped => self.line.closed = None,
            Action::AddRules(rules) => {
                self.line.failure = self.rules.add_rules(&rules, outbox).err();
            }
            Action::DeclineRule(title) => drop(self.line.declined_rules.insert(title)),
            Action::Replay => {
                self.map.replay(ui, cx, self.line.start.as_deref());
                (self.covers_map, self.split.is_large) = (false, false);
            }
            Action::Why => {
                let told = self.line.restore.explanation(cx);
                self.why_restore = Some(WhyRestore::new(cx, told));
            }
            Action::CloseRestore => self.line.restore.is_dismissed = true,
            Action::PlayDemo => self.play_demo(now),
            Action::Demo(action) => self.demos.act(action, now),
            Action::Help => self.shows_help = true,
            Action::OpenDraft => {
                if let Some((path, _)) = self.hints.draft.take() {
                    self.chooser.open_folder(&path, cx.run_status.is_some());
                }
            }
            Action::ToggleWindows => outbox.request(AppRequest::ToggleWindows),
            Action::Close(hint) => self.hints.close(hint),
            Action::Map(request) => self.request(ui, request, now),
        }
        ui.ctx().request_repaint();
    }

    pub(super) fn play_demo(&mut self, now: Now<'_>) {
        self.forget_old_reset(now.cx);
        self.demos.play(now);
        (self.hints.are_done, self.line.confirmation, self.covers_map) = (true, None, false);
    }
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
            || snapshot.lab.console.last().is_some_and(|own| own.has_error(text))
    };
    if let Some(text) = snapshot.last_error.as_ref().filter(|text| !is_listed(text)) {
        all.insert(0, (Kind::Error, text.clone()));
    }
    let note = snapshot.run_status.as_ref().and_then(|status| status.note.as_ref());
    all.extend(note.map(|text| (Kind::Note, text.to_string())));
    let left_out = snapshot.run_status.as_ref().and_then(|_| snapshot.system.left_out());
    all.extend(
        left_out.map(|text| (Kind::Note, format!("{}.", names::unquoted(&snapshot.system, &text)))),
    );
    all.extend(snapshot.lab.notes.iter().map(|text| (Kind::Port, text.clone())));
    if !crate::IS_OPTIMIZED && snapshot.verdict.counts.missed > 0 {
        all.push((Kind::Note, crate::SLOW_BUILD.to_owned()));
    }
    all
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::gui::fixtures;
    use crate::world::fixtures::broker_mut;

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
