//! Tells the user, after a start, what earlier starts have left: it offers a
//! [draft](crate::files::save::draft), and says what else has happened to the system's data. Both
//! end when the user begins to work.

use std::path::Path;

use super::notice::Notice;
use super::notice_line::Action;
use super::tabs::Tab;
use super::{FrameContext, Lab};
use crate::files::folder::draft_time;
use crate::files::save::draft::Draft;
use crate::gui::dialogs::chooser::{Choice, Mode, Scenarios};
use crate::gui::dialogs::drafts::label;
use crate::gui::texts::event_text::Level;
use crate::gui::widgets::button::Button;
use crate::system::Command;
use crate::text::{joined, visible};
use crate::world::Snapshot;
use crate::world::stored_data::{StartNote, Unassigned};

#[derive(Debug, Default)]
pub(super) struct EarlierWork {
    /// The path and the label of the draft that is offered.
    draft: Option<(String, String)>,
    /// The path of the last draft that the user did not want to continue.
    pub declined_draft: String,
    pub is_closed: bool,
}

impl EarlierWork {
    /// Adds the notes and the offer to an `urgent` notice, which would otherwise hide them until
    /// they end. Without one, they are a notice of their own.
    pub(super) fn notice(&mut self, urgent: Option<Notice>, snapshot: &Snapshot) -> Option<Notice> {
        self.is_closed |= snapshot.commands_done > 0;
        let notes = snapshot.lab.live.as_ref().map_or(&[][..], |live| &live.start_notes);
        if self.is_closed || (self.draft.is_none() && notes.is_empty()) {
            return urgent;
        }
        let mut notice = urgent.unwrap_or_else(|| {
            let (title, close) = match self.draft {
                Some(_) => ("Continue your work?", "Not now. You can open it later with \"Open\""),
                None => ("", "Close the note about the data"),
            };
            Notice::new(Level::Normal, "").titled(title).closable(close, Action::CloseEarlierWork)
        });
        if let Some((_, label)) = &self.draft {
            notice.text += &format!(" {label}.");
            let button = Button::primary("Continue").of("the unsaved work");
            notice.buttons.insert(0, (button, Action::ContinueDraft));
        }
        for note in notes {
            notice.text += &format!(" {}", visible(sentence(note)));
            if let StartNote::MayHaveMoved(data) = note {
                let action = Action::UseData(data.clone());
                notice.buttons.insert(0, (Button::primary("Use its data"), action));
            }
        }
        notice.text = notice.text.trim_start().to_owned();
        Some(notice)
    }

    pub(super) fn decline(&mut self) {
        self.is_closed = true;
        if let Some((path, _)) = self.draft.take() {
            self.declined_draft = path;
        }
    }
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
        StartNote::Renamed(renamed) => renamed.to_string(),
        StartNote::MayHaveMoved(Unassigned { label, draft, .. }) => format!(
            "An earlier folder {label} has left data{}. Use that if you have moved or restored the folder here.",
            if draft.is_some() { " and unsaved work" } else { "" }
        ),
    }
}

fn engine_title(name: &str) -> &str {
    match name {
        "native" => "Twinboard's own broker",
        "remote" => "a remote broker",
        name => name,
    }
}

impl Lab {
    /// Lists these scenarios in the chooser, and offers the newest draft among them that belongs
    /// here, unless the user has declined it before.
    pub(crate) fn offer(&mut self, scenarios: Scenarios) {
        if self.editor.files().is_some_and(|files| files.is_resumed) {
            self.show_resumed();
        } else {
            self.earlier_work.draft = self.draft_to_offer(&scenarios.recent);
        }
        self.chooser.offer(scenarios);
    }

    /// The system's own draft comes before that of a system for which it only stands in.
    fn draft_to_offer(&self, recent: &[String]) -> Option<(String, String)> {
        let files = self.editor.files()?;
        let drafts = || recent.iter().filter_map(|path| Some((path, read_draft(path)?)));
        let own = drafts()
            .find(|(path, draft)| files.owns(path.as_ref(), draft) && files.lacks_edits_of(draft));
        let other = || {
            drafts().find(|(path, draft)| {
                !files.owns(path.as_ref(), draft) && files.stands_in_for(draft)
            })
        };
        // A draft keeps its name when its data folder moves.
        let declined = Path::new(&self.earlier_work.declined_draft).file_name();
        let (path, draft) = own.or_else(other)?;
        if Path::new(path).file_name() == declined {
            return None;
        }
        Some((path.clone(), label(&draft.folder, &draft_time(path.as_ref())?)))
    }

    /// Carries out *Continue*.
    pub(super) fn continue_draft(&mut self, frame: FrameContext<'_>) {
        let Some((path, _)) = self.earlier_work.draft.take() else { return };
        if self.is_own_draft(&path) {
            self.resume(path.as_ref(), frame);
        } else {
            self.chooser.open_folder(&path, frame.cx.run_status.is_some());
        }
    }

    /// Continues a draft of this system that was chosen under *Open*. Returns any other choice.
    pub(super) fn open_here(&mut self, choice: Choice, frame: FrameContext<'_>) -> Option<Choice> {
        let mode = if frame.cx.run_status.is_some() { Mode::Simulated } else { Mode::Real };
        if choice.mode != mode || !self.is_own_draft(&choice.scenario) {
            return Some(choice);
        }
        self.resume(choice.scenario.as_ref(), frame);
        None
    }

    /// Carries out *Use its data*.
    pub(super) fn use_data(&mut self, data: Unassigned, frame: FrameContext<'_>) {
        if let Some(draft) = &data.draft {
            self.resume(draft, frame);
        }
        frame.outbox.send(Command::RestoreState { aside: data.state });
    }

    fn is_own_draft(&self, path: &str) -> bool {
        let Some(files) = self.editor.files() else { return false };
        read_draft(path).is_some_and(|draft| files.owns(path.as_ref(), &draft))
    }

    fn resume(&mut self, draft: &Path, frame: FrameContext<'_>) {
        self.line.failure = self.editor.resume(draft, frame.outbox).err();
        self.show_resumed();
    }

    fn show_resumed(&mut self) {
        // An earlier "no" is forgotten, so that the next start offers this work again.
        self.earlier_work.declined_draft.clear();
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
