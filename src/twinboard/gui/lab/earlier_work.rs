//! Tells the user, after a start, what earlier starts have left: it names the edits of a
//! [draft](twinboard_configuration::files::save::draft) that runs, or offers one, offers the system of the last work,
//! and says what else has happened to the data. All of that ends when the user begins to work.

use std::path::Path;

use twinboard_configuration::files::folder::draft_time;
use twinboard_configuration::files::save::draft::Draft;
use twinboard_configuration::system::Command;
use twinboard_execution::world::Snapshot;
use twinboard_execution::world::stored_data::{StartNote, Unassigned};
use twinboard_messaging::text::{joined, visible};

use super::notice::Notice;
use super::notice_line::Action;
use super::tabs::Tab;
use super::{FrameContext, Lab};
use crate::gui::dialogs::chooser::{Choice, Mode, Scenarios};
use crate::gui::editor::keeper::{DataKeeper, FoundDraft, NotStarted};
use crate::gui::texts::event_text::Level;
use crate::gui::widgets::button::Button;

const REACHES_OUT: &str =
    "changes a connection to the outside, an open port, a command or a plugin";

#[derive(Debug, Default)]
pub(super) struct EarlierWork {
    /// The sentences about the draft with which the system has started.
    edits: Option<String>,
    /// The draft that has not started.
    draft: Option<Offer>,
    last_work: Option<Offer>,
    /// Whether the user has declined the data of a folder that has vanished.
    has_declined_data: bool,
    is_closed: bool,
}

#[derive(Debug)]
struct Offer {
    /// The path or the built-in name that opens it.
    scenario: String,
    text: String,
}

#[derive(Debug, Clone, Copy)]
enum OfferKind {
    Draft,
    Data,
    LastWork,
}

impl Offer {
    fn of_draft(found: &FoundDraft) -> Option<Self> {
        let reason = match found.not_started.as_ref()? {
            NotStarted::CannotStart(why) => {
                format!(" It cannot start: {}.", visible(why.lines().next().unwrap_or_default()))
            }
            NotStarted::ReachesOut => {
                format!(" It has not started by itself, because it {REACHES_OUT}.")
            }
            NotStarted::FilesChanged => " The original files have changed since.".to_owned(),
            NotStarted::OtherFilesRun => String::new(),
        };
        let time = draft_time(&found.path)?;
        let text = format!("Unsaved, from {time}: {}.{reason}", found.draft.summary());
        Some(Self { scenario: found.path.display().to_string(), text })
    }

    fn of_last_work(keeper: &dyn DataKeeper) -> Option<Self> {
        let scenario = keeper.last_work()?;
        let text = match read_draft(scenario) {
            Some(draft) => format!(
                "You last worked on an unsaved system: {}.{}",
                draft.summary(),
                warning_of_reach(keeper.last_work_reaches_out(&draft))
            ),
            None => format!("You last worked on {}.", visible(scenario)),
        };
        Some(Self { scenario: scenario.to_owned(), text })
    }
}

impl EarlierWork {
    /// Whether it names the edits of the system and asks nothing, so that it can follow another notice.
    pub(super) fn names_only_edits(&self) -> bool {
        !self.is_closed && self.edits.is_some() && self.draft.is_none() && self.last_work.is_none()
    }

    fn notes<'a>(&self, snapshot: &'a Snapshot) -> Vec<&'a StartNote> {
        let all = snapshot.lab.live.iter().flat_map(|live| live.start_notes.iter());
        all.filter(|note| !(self.has_declined_data && offers_data(note))).collect()
    }

    /// The offer that closing the notice declines.
    fn first_offer(&self, snapshot: &Snapshot) -> Option<OfferKind> {
        if self.draft.is_some() {
            Some(OfferKind::Draft)
        } else if self.notes(snapshot).into_iter().any(offers_data) {
            Some(OfferKind::Data)
        } else if self.last_work.is_some() {
            Some(OfferKind::LastWork)
        } else {
            None
        }
    }

    /// Adds the notes and the offers to an `urgent` notice, which would otherwise hide them until
    /// they end. Without one, they are a notice of their own.
    pub(super) fn notice(&self, urgent: Option<Notice>, snapshot: &Snapshot) -> Option<Notice> {
        let notes = self.notes(snapshot);
        let has_offer = self.draft.is_some() || self.last_work.is_some();
        if self.is_closed || (self.edits.is_none() && !has_offer && notes.is_empty()) {
            return urgent;
        }
        let is_alone = urgent.is_none();
        let mut notice = urgent.unwrap_or_else(|| {
            let title = if has_offer { "Continue your work?" } else { "" };
            let close = match self.first_offer(snapshot) {
                Some(OfferKind::Draft) => "Not now. The unsaved work stays under \"Open\"",
                Some(OfferKind::Data) => "Not now. That data stays under \"Stored data…\"",
                Some(OfferKind::LastWork) => "Not now. You can open it later with \"Open\"",
                None => "Close the note about this start",
            };
            Notice::new(Level::Normal, "").titled(title).closable(close, Action::CloseEarlierWork)
        });
        if let Some(edits) = &self.edits {
            let title = "This system is edited:";
            if is_alone {
                notice = Notice {
                    level: Some(Level::Warn),
                    text: edits.clone(),
                    ..notice.titled(title)
                };
            } else {
                notice.text += &format!(" {title} {edits}");
            }
        }
        let mut buttons = Vec::new();
        if let Some(offer) = &self.draft {
            notice.text += &format!(" {}", offer.text);
            buttons
                .push((Button::primary("Continue").of("the unsaved work"), Action::ContinueDraft));
        }
        for note in notes {
            notice.text += &format!(" {}", visible(sentence(note)));
            if let StartNote::MayHaveMoved(data) = note {
                buttons.push((Button::primary("Use its data"), Action::UseData(data.clone())));
            }
        }
        if let Some(offer) = &self.last_work {
            notice.text += &format!(" {}", offer.text);
            buttons.push((Button::primary("Continue there"), Action::OpenLastWork));
        }
        notice.buttons.splice(0..0, buttons);
        Some(Notice { text: notice.text.trim_start().to_owned(), ..notice })
    }
}

fn offers_data(note: &StartNote) -> bool {
    matches!(note, StartNote::MayHaveMoved(_))
}

fn sentence(note: &StartNote) -> String {
    match note {
        StartNote::OtherEngine { before, now } => format!(
            "Each engine has its own data: this start uses {}, and the last one used {}.",
            joined(now.iter().map(|name| engine_title(name)), "and"),
            joined(before.iter().map(|name| engine_title(name)), "and")
        ),
        StartNote::ScriptRan => {
            "\"twinboard run\" has used this data last, so its script may have changed the states."
                .to_owned()
        }
        StartNote::FilesChanged => String::from(
            "The stored data is from a start with other files at this path; \"Reset\" starts without it.",
        ),
        StartNote::NamesakeArchived(board) => format!(
            "The new board \"{board}\" starts empty. \"Stored data…\" has the data of the earlier board with that name."
        ),
        StartNote::Renamed(renamed) => renamed.to_string(),
        StartNote::MayHaveMoved(Unassigned { label, draft, reaches_out, .. }) => format!(
            "An earlier folder {label} has left data{}. Use that if you have moved or restored the folder here.{}",
            if draft.is_some() { " and unsaved work" } else { "" },
            warning_of_reach(*reaches_out)
        ),
    }
}

fn warning_of_reach(reaches_out: bool) -> String {
    if reaches_out { format!(" That work {REACHES_OUT}.") } else { String::new() }
}

fn engine_title(name: &str) -> &str {
    match name {
        "native" => "Twinboard's own broker",
        "remote" => "an external broker",
        name => name,
    }
}

impl Lab {
    /// Lists these scenarios in the chooser, and prepares the notice about what the start has found.
    pub(crate) fn offer(&mut self, scenarios: Scenarios) {
        self.chooser.offer(scenarios);
        self.chooser.offers_engines = self.editor.data_keeper().is_some();
        if let Some(files) = self.editor.files().filter(|files| files.is_resumed) {
            self.earlier_work.edits = Some(format!(
                "{}.{} \"Reset\" returns to the original.",
                files.draft().summary(),
                files.remarks_on_draft()
            ));
            self.show_resumed();
        }
        let Some(keeper) = self.editor.data_keeper() else { return };
        self.earlier_work.draft = keeper.found_draft().and_then(Offer::of_draft);
        self.earlier_work.last_work = Offer::of_last_work(keeper);
    }

    /// Ends the notice, because the user works on this system now.
    pub(super) fn begin_work(&mut self) {
        if !std::mem::replace(&mut self.earlier_work.is_closed, true)
            && let Some(keeper) = self.editor.data_keeper()
        {
            keeper.note_work();
        }
    }

    /// Declines the first offer of the notice, which stays while it has others.
    pub(super) fn decline_earlier_work(&mut self, snapshot: &Snapshot) {
        match self.earlier_work.first_offer(snapshot) {
            Some(OfferKind::Draft) => {
                self.earlier_work.draft = None;
                self.editor.decline_found_draft();
            }
            Some(OfferKind::Data) => {
                self.earlier_work.has_declined_data = true;
                if let Some(keeper) = self.editor.data_keeper() {
                    keeper.end_offer_of_data();
                }
            }
            Some(OfferKind::LastWork) => self.earlier_work.last_work = None,
            None => {}
        }
        if self.earlier_work.first_offer(snapshot).is_none() {
            self.begin_work();
        }
    }

    /// Carries out *Continue*.
    pub(super) fn continue_draft(&mut self, frame: FrameContext<'_>) {
        if let Some(offer) = self.earlier_work.draft.take() {
            self.resume(offer.scenario.as_ref(), frame);
        }
    }

    /// Carries out *Continue there*.
    pub(super) fn open_last_work(&mut self, frame: FrameContext<'_>) {
        if let Some(offer) = &self.earlier_work.last_work {
            self.chooser.open_folder(&offer.scenario, frame.cx.run_status.is_some());
        }
    }

    /// Continues a draft of this system that was chosen under *Open*, and refuses a system that
    /// another process runs. Returns any other choice.
    pub(super) fn open_here(&mut self, choice: Choice, frame: FrameContext<'_>) -> Option<Choice> {
        if choice.mode == Mode::Real
            && self.editor.data_keeper().is_some_and(|it| it.runs_elsewhere(&choice.scenario))
        {
            let text = "Another Twinboard has that system open. Use its window, or close it first.";
            self.line.failure = Some(text.to_owned());
            return None;
        }
        let mode = if frame.cx.run_status.is_some() { Mode::Simulated } else { Mode::Real };
        if choice.mode != mode || !self.is_own_draft(&choice.scenario) {
            return Some(choice);
        }
        self.resume(choice.scenario.as_ref(), frame);
        None
    }

    /// Carries out *Use its data*. If that fails, the next start offers it again.
    pub(super) fn use_data(&mut self, data: Unassigned, frame: FrameContext<'_>) {
        match &data.draft {
            Some(draft) => {
                self.resume(draft, frame);
                if self.line.failure.is_some() {
                    return;
                }
            }
            None => frame.outbox.send(Command::RestoreState { aside: data.state }),
        }
        if let Some(keeper) = self.editor.data_keeper() {
            keeper.end_offer_of_data();
        }
    }

    fn is_own_draft(&self, path: &str) -> bool {
        let Some(files) = self.editor.files() else { return false };
        read_draft(path).is_some_and(|draft| files.owns(path.as_ref(), &draft))
    }

    fn resume(&mut self, draft: &Path, frame: FrameContext<'_>) {
        self.line.failure = self.editor.resume(draft, frame.outbox).err();
        if self.line.failure.is_none() {
            self.before_reset = None;
        }
        self.show_resumed();
    }

    fn show_resumed(&mut self) {
        if self.editor.show_typed_text() {
            self.tab = Tab::Files;
        }
    }
}

/// `None` for any other folder, and for a draft that is gone or damaged.
fn read_draft(path: &str) -> Option<Draft> {
    draft_time(path.as_ref())?;
    let draft = Draft::read(path.as_ref());
    draft.inspect_err(|error| tracing::warn!(%error, "unsaved work cannot be read")).ok()
}
