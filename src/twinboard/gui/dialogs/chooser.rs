//! Lets the user choose what to open in place of the running system: with the dialogs *Open a
//! system* and *Lessons*, or by dropping a folder on the window. It opens nothing itself: the
//! caller gets a [`Choice`]. [`Scenarios`] hides what differs between the desktop and the web
//! version.

use std::fmt;
use std::path::{Path, PathBuf};

use egui::{ThemePreference, Ui};
use twinboard_configuration::conf::{Engine, builtin};
use twinboard_configuration::files::folder::Folder;

use super::lessons::{LessonChoice, Lessons};
use super::systems::{self, Systems};
use crate::gui::widgets::{IN_BROWSER, dialog};

/// The scenarios that can be opened.
#[derive(Clone)]
pub(crate) struct Scenarios {
    /// Folders that were opened before, the last one first.
    pub recent: Vec<String>,
    /// Reads a scenario by its name or path, with its mistakes as an error.
    pub read: fn(&str) -> Result<Folder, String>,
    /// The names of the lessons that were finished.
    pub lessons_done: Vec<String>,
    /// Remembers that a lesson was finished.
    pub finish_lesson: fn(&str),
    /// Forgets which lessons were finished.
    pub forget_lessons: fn(),
    /// Lets the user choose a folder, where the program cannot read one by its name.
    pub choose_folder: Option<fn()>,
    /// The names of the lessons that a teacher has added to the web version.
    pub added_lessons: Vec<String>,
    /// Opens one of the added lessons.
    pub open_lesson: fn(&str),
}

impl Scenarios {
    /// Whether a web page offers them. It has no paths, and only simulated time.
    pub(super) fn are_in_page(&self) -> bool {
        self.choose_folder.is_some()
    }
}

/// What the user wants to open next.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Choice {
    /// The name of a built-in scenario, or the path of a folder.
    pub scenario: String,
    pub mode: Mode,
    /// The theme of the windows, which stays the same.
    pub theme: ThemePreference,
    /// Whether *A+* is on, which stays the same, too.
    pub is_enlarged: bool,
    /// The engine of all boards, if the user has chosen one with the system.
    pub engine: Option<Engine>,
    /// Whether it leads back to the dual board, which then has the engine that was last chosen in *Open*.
    pub is_return: bool,
    pub part_of_plan: Option<PlanPart>,
}

/// How something is opened.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(crate) enum Mode {
    /// Real brokers on ports of this machine.
    #[default]
    Real,
    Simulated,
    /// The name is that of a lesson.
    Lesson,
}

/// The state of both dialogs. `systems` and `lessons` are `None` while their dialog is closed.
#[derive(Debug, Default)]
pub(crate) struct Chooser {
    /// `None` if the application cannot open anything else.
    scenarios: Option<Scenarios>,
    systems: Option<Systems>,
    lessons: Option<Lessons>,
    /// What was chosen without a dialog.
    chosen: Option<(String, Mode)>,
    /// Whether that is the way back to the dual board.
    is_return: bool,
    /// The draft into which the present edits go.
    draft: Option<PathBuf>,
    /// The unsaved systems that were discarded.
    pub discarded: Vec<String>,
    /// Whether the user has asked to forget all lessons, until the Lab has done its part.
    pub begins_afresh: bool,
    /// Whether the application can start a system with another engine.
    pub offers_engines: bool,
    /// What the user has chosen to do on the dual board, until the Lab has taken it for its hints,
    /// or for the next [`Choice`].
    pub part_of_plan: Option<PlanPart>,
}

/// What a step of the plan for a class does on the dual board.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum PlanPart {
    Basics,
    Switches,
}

impl PlanPart {
    /// The part whose `Debug` text is `name`.
    #[cfg(feature = "live")]
    pub(crate) fn named(name: &str) -> Option<Self> {
        [Self::Basics, Self::Switches].into_iter().find(|part| format!("{part:?}") == name)
    }
}

impl Chooser {
    /// Lets the user open one of these scenarios.
    pub(crate) fn offer(&mut self, scenarios: Scenarios) {
        self.scenarios = Some(scenarios);
    }

    /// The names of the lessons that were finished.
    pub(crate) fn lessons_done(&self) -> &[String] {
        self.scenarios.as_ref().map_or(&[], |scenarios| &scenarios.lessons_done)
    }

    /// Whether the application can open another scenario.
    pub(crate) fn is_available(&self) -> bool {
        self.scenarios.is_some()
    }

    pub(crate) fn is_in_page(&self) -> bool {
        self.scenarios.as_ref().is_some_and(Scenarios::are_in_page)
    }

    /// Remembers that a lesson was finished, and offers the next one.
    pub(crate) fn finish_lesson(&mut self, name: &str) {
        if let Some(scenarios) = &mut self.scenarios {
            (scenarios.finish_lesson)(name);
            scenarios.lessons_done.push(name.to_owned());
        }
        self.open_lessons(name);
    }

    pub(crate) fn open(&mut self) {
        self.systems = self
            .scenarios
            .as_ref()
            .map(|scenarios| Systems::new(scenarios, &self.discarded, self.offers_engines));
    }

    /// `running` is the name of the system or lesson that is open.
    pub(crate) fn open_lessons(&mut self, running: &str) {
        self.lessons = Some(Lessons::new(running));
    }

    pub(crate) fn return_to_dual_board(&mut self) {
        let mode = if IN_BROWSER { Mode::Simulated } else { Mode::Real };
        self.chosen = Some((builtin::DUAL_BOARD.to_owned(), mode));
        self.is_return = true;
    }

    /// Chooses a folder. If it cannot be opened, the dialog says why.
    pub(crate) fn open_folder(&mut self, path: &str, is_simulated: bool) {
        let Some(scenarios) = &self.scenarios else { return };
        let mode = if is_simulated { Mode::Simulated } else { Mode::Real };
        match systems::check(scenarios, path, mode) {
            Ok(choice) => self.chosen = Some(choice),
            Err(why) => {
                self.open();
                if let Some(systems) = &mut self.systems {
                    systems.refuse(path, why);
                }
            }
        }
    }

    /// Chooses a folder that was dropped on the window. A page has no paths, and reads the dropped files itself.
    pub(crate) fn open_dropped(&mut self, ui: &Ui, is_simulated: bool) {
        let reads_paths =
            self.scenarios.as_ref().is_some_and(|scenarios| scenarios.choose_folder.is_none());
        let dropped = ui.input(|input| input.raw.dropped_files.first().cloned());
        if reads_paths && let Some(dropped) = dropped {
            self.open_folder(&dropped.path().display().to_string(), is_simulated);
        }
    }

    /// Shows a dialog while it is open. Returns what the user chooses.
    pub(crate) fn show(&mut self, ui: &Ui) -> Option<Choice> {
        let without_engine = |(scenario, mode)| (scenario, mode, None);
        let (scenario, mode, engine) = self
            .chosen
            .take()
            .map(without_engine)
            .or_else(|| self.show_systems(ui))
            .or_else(|| self.show_lessons(ui).map(without_engine))?;
        let theme = ui.ctx().options(|options| options.theme_preference);
        let is_return = std::mem::take(&mut self.is_return);
        let is_enlarged = crate::gui::style::theme::is_enlarged(ui.ctx());
        Some(Choice {
            scenario,
            mode,
            theme,
            is_enlarged,
            engine,
            is_return,
            part_of_plan: self.part_of_plan,
        })
    }

    fn show_systems(&mut self, ui: &Ui) -> Option<(String, Mode, Option<Engine>)> {
        let systems = self.systems.as_mut()?;
        let scenarios = self.scenarios.as_ref()?;
        let shown = dialog::show(ui, "Open a system", dialog::LARGE, |ui| {
            systems.show(ui, scenarios, &mut self.discarded)
        });
        let engine = systems.chosen_engine.take();
        if shown.is_closed || shown.inner.is_some() {
            self.systems = None;
        }
        shown.inner.map(|(scenario, mode)| (scenario, mode, engine))
    }

    fn show_lessons(&mut self, ui: &Ui) -> Option<(String, Mode)> {
        let lessons = self.lessons.as_mut()?;
        let scenarios = self.scenarios.as_mut()?;
        let shown = dialog::show(ui, "Lessons", dialog::LARGE, |ui| lessons.show(ui, scenarios));
        let runs_dual_board = lessons.running == builtin::DUAL_BOARD;
        let opens =
            matches!(shown.inner, Some(LessonChoice::BuiltIn(_) | LessonChoice::DualBoard(_)));
        if shown.is_closed || opens {
            self.lessons = None;
        }
        match shown.inner? {
            LessonChoice::BuiltIn(name) => return Some((name.to_owned(), Mode::Lesson)),
            LessonChoice::DualBoard(part) if runs_dual_board => self.part_of_plan = Some(part),
            LessonChoice::DualBoard(part) => {
                self.part_of_plan = Some(part);
                self.return_to_dual_board();
                return self.chosen.take();
            }
            LessonChoice::Added(name) => (scenarios.open_lesson)(&name),
            LessonChoice::Afresh => {
                (scenarios.forget_lessons)();
                scenarios.lessons_done.clear();
                self.begins_afresh = true;
            }
        }
        None
    }

    /// Lists the drafts that were put away, and not the `present` one, which must not be discarded.
    pub(crate) fn follow_draft(&mut self, present: Option<&Path>) {
        if self.draft.as_deref() == present {
            return;
        }
        let old = std::mem::replace(&mut self.draft, present.map(Path::to_owned));
        self.remember(old.map(|path| path.display().to_string()));
        let is_other = |path: &String| Some(Path::new(path)) != present;
        self.discarded.retain(is_other);
        if let Some(scenarios) = &mut self.scenarios {
            scenarios.recent.retain(is_other);
        }
    }

    /// Also lists this folder, in which the system was saved, or this draft.
    pub(crate) fn remember(&mut self, folder: Option<String>) {
        if let Some(scenarios) = &mut self.scenarios
            && let Some(folder) = folder
            && !scenarios.recent.contains(&folder)
        {
            scenarios.recent.insert(0, folder);
        }
    }
}

impl fmt::Debug for Scenarios {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Scenarios").field("recent", &self.recent).finish_non_exhaustive()
    }
}
