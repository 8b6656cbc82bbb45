//! Shows the Lab: its header, the map, the inspector, the tabs and the notice line. While a
//! program's window shows what that program believes, the Lab shows the true state of all parts.
//!
//! This folder owns the layout of that window. It may use all folders of `gui` but `app`.

mod account;
mod bridge_buttons;
mod demo;
mod details;
mod earlier_work;
mod experiment;
mod fates;
mod findings;
mod header;
mod help;
mod hints;
mod keys;
mod lost_state;
mod missing_rule;
mod notice;
mod notice_line;
mod regions;
mod reset;
mod stepping;
mod tabs;
mod teaching;
mod testing;
mod time_bar;
pub(super) mod verdict;

use std::collections::BTreeMap;

use eframe::Storage;
use egui::{Rect, Ui};
use serde::{Deserialize, Serialize};
use twinboard_configuration::system::{CableName, HostName, NodeName};

use self::demo::Demos;
use self::earlier_work::EarlierWork;
use self::experiment::Experiments;
use self::fates::Fates;
use self::hints::{Hints, Stage};
use self::notice_line::Line;
use self::regions::Split;
use self::reset::BeforeReset;
use self::tabs::Tab;
use self::testing::Testing;
use self::verdict::Verdict;
use super::context::outbox::Outbox;
use super::context::truth;
use super::dialogs::chooser::{Choice, Chooser, PlanPart};
use super::dialogs::consent;
use super::dialogs::export::Export;
use super::dialogs::fresh_start::FreshStart;
use super::dialogs::save_run::SaveRun;
use super::dialogs::what_if::WhatIf;
use super::dialogs::why_restore::WhyRestore;
use super::editor::Source;
use super::editor::SystemEditor;
use super::lesson::{Answers, LessonPage};
use super::map::{Arranged, Grid, Map, Selection};
use super::panels::console::Console;
use super::panels::ladder::LadderView;
use super::panels::slow_motion::SlowMotion;
use super::panels::timeline::Timeline;
use super::panels::topics::Topics;
use super::style::theme;
use super::widgets::controls;
use crate::gui::context::view::ViewContext;

/// What the Lab remembers between frames.
#[derive(Debug, Default)]
pub(crate) struct Lab {
    tab: Tab,
    /// In a small window the map is one of the tabs. This says that `tab` is shown there, and not the map.
    covers_map: bool,
    /// Whether the window has room for the inspector beside the tabs.
    has_inspector_pane: bool,
    /// The tab to which closing the *Details* tab returns.
    tab_before_details: Tab,
    /// The part whose details were shown last, and the number of that pass.
    last_details: Option<(Option<Selection>, u64)>,
    /// Whether the tab bar had the buttons of a bridge in the last frame.
    has_bridge_buttons: bool,
    /// Whether a field, a menu or a dialog was in use in the last frame of the inspector.
    is_inspector_busy: bool,
    /// How the user has divided the room between the map and the tabs.
    split: Split,
    topics: Topics,
    timeline: Timeline,
    /// The badge in the header.
    pub verdict: Verdict,
    /// The messages that have callouts on the map.
    fates: Fates,
    /// The *Packets* tab.
    ladder: LadderView,
    slow_motion: SlowMotion,
    /// Whether its diagram has the room of the map and of the tabs in this frame.
    is_projected: bool,
    console: Console,
    pub editor: SystemEditor,
    map: Map,
    line: Line,
    pub hints: Hints,
    earlier_work: EarlierWork,
    demos: Demos,
    experiments: Experiments,
    /// The button *Test*, and its results.
    testing: Testing,
    /// `None` unless there is a reset that can be undone.
    before_reset: Option<BeforeReset>,
    lesson: Option<LessonPage>,
    /// Whether a part of the map was clicked in the last frame.
    is_selection_new: bool,
    /// The learner's answers, by the titles of the lessons.
    answers: BTreeMap<String, Answers>,
    /// The dialog that opens another scenario.
    pub chooser: Chooser,
    /// The dialog *Stored data*, which can restart everything without its data.
    fresh_start: FreshStart,
    save_run: SaveRun,
    export: Export,
    what_if: WhatIf,
    /// The dialog that explains how the sensors got their states back after a restart, while open.
    why_restore: Option<WhyRestore>,
    pub shows_help: bool,
}

/// What all parts of the Lab get in one frame.
#[derive(Clone, Copy)]
pub(crate) struct FrameContext<'a> {
    pub cx: &'a ViewContext,
    pub outbox: &'a Outbox,
    /// Whether the programs have no windows of their own.
    pub is_one_window: bool,
}

/// What the user asked of the application.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum LabRequest {
    /// Move all windows to their default places.
    Arrange,
    /// Open another scenario instead of this one.
    Open(Choice),
}

/// What is saved for the next start.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
struct Saved {
    /// Where the user has put the boards on the map.
    grid: Option<Grid>,
    /// Whether the hints are not needed any more.
    knows_hints: bool,
    /// The hint that is due.
    hint: Stage,
    answers: BTreeMap<String, Answers>,
    /// The lines of the console that have a button.
    console_buttons: Vec<String>,
}

/// The storage key of [`Saved`].
const KEY: &str = "lab";

impl Lab {
    /// A Lab with what an earlier one has saved.
    pub(crate) fn load(storage: Option<&dyn Storage>) -> Self {
        let saved = storage.and_then(|storage| eframe::get_value::<Saved>(storage, KEY));
        let Saved { grid, knows_hints, hint, answers, console_buttons } = saved.unwrap_or_default();
        let mut lab = Self { answers, ..Self::default() };
        lab.hints.are_done = knows_hints;
        lab.hints.stage = hint;
        lab.map.layout.rearrange(grid);
        lab.console.kept = console_buttons;
        lab
    }

    pub(crate) fn save(&self, storage: &mut dyn Storage) {
        let saved = Saved {
            grid: self.map.layout.custom_grid().cloned(),
            // The switches come last, and their hints do not begin again after the first was tried.
            knows_hints: self.hints.are_done
                || self.hints.stage == Stage::Switches && !self.experiments.tried.is_empty(),
            hint: self.hints.stage,
            answers: self.answers.clone(),
            console_buttons: self.console.lines_to_save(),
        };
        eframe::set_value(storage, KEY, &saved);
    }

    /// The names of the lessons that were finished.
    pub(crate) fn lessons_done(&self) -> &[String] {
        self.chooser.lessons_done()
    }

    /// Shows that something that the user wanted was not possible.
    pub(crate) fn command_failed(&mut self, text: String) {
        self.line.failure = Some(text);
    }

    /// Says that a program was stopped because the user has closed its window.
    pub(crate) fn window_closed(&mut self, program: NodeName) {
        // A later snapshot will show that the stop has taken effect.
        let has_stopped = false;
        self.line.closed = Some((program, has_stopped));
    }

    /// Adds a client to the broker of a host, while the system runs.
    pub(crate) fn add_client(&mut self, host: &HostName, outbox: &Outbox) {
        self.line.failure = self.editor.add_client(host, outbox).err();
    }

    /// Lets the user edit these files.
    pub(crate) fn edit_rules(&mut self, source: Source) {
        // For copies of the user's files, a hint says what was found, and how the lab differs from the real system.
        self.hints.has_copies = source.folder.project.is_some();
        self.editor = SystemEditor::new(source);
    }

    /// Shows the Lab in all of `ui`. Its parts come in reading order, which is the order of the Tab key.
    pub(crate) fn show(&mut self, ui: &mut Ui, frame: FrameContext<'_>) -> Option<LabRequest> {
        theme::adapt_to_screen(ui);
        let FrameContext { cx, outbox, .. } = frame;
        self.map.has_windows = cx.system.windows && !frame.is_one_window;
        self.note_archive_of_reset(cx);
        self.demos.advance(ui, frame, self.editor.files());
        self.testing.advance(ui, frame);
        // These are the places where a display shows another state than its sensor has.
        let wrong = truth::wrong_tiles(ui, cx);
        if !self.is_teaching() {
            self.follow_experiment(frame);
            self.map.account = Some(self.line.dismissed_account.rest(cx));
            self.follow_slow_motion(ui.ctx(), frame);
            self.follow_fates(ui, frame, &wrong);
        }
        self.is_projected = self.wants_screen(ui.ctx(), cx) && !self.slow_motion.shows_rows;
        self.update_verdict(ui, cx, &wrong);
        let notice = self.notice(ui, frame);
        // The failure is taken out, so that `keep_failure` can tell whether this frame has a new
        // one.
        let old_failure = self.line.failure.take();
        let has_time_bar =
            cx.run_status.is_some() && self.lesson.as_ref().is_none_or(|lesson| lesson.shows_time);
        let mut bars = regions::bars(ui, notice.as_ref(), has_time_bar);
        let request = self.header(ui, bars.header, frame);
        self.show_lesson(ui, &mut bars, frame);
        if self.is_projected {
            self.show_projected(ui, bars.body, frame);
        } else if !self.show_walkthrough(ui, bars.body, cx) {
            self.show_body(ui, &bars, frame);
        }
        if has_time_bar && let Some(status) = &cx.run_status {
            match time_bar::show(ui, bars.time, status, outbox) {
                None => {}
                Some(time_bar::Dialog::SaveRun) => self.save_run.open(outbox),
                Some(time_bar::Dialog::WhatIf) => self.what_if.open(&cx.system, status, outbox),
            }
        }
        if let Some(action) = notice.and_then(|notice| notice.show(ui, bars.line)) {
            self.handle_action(ui, action, frame);
        }
        self.keys(ui, frame);
        let choice = self.show_dialogs(ui, frame).and_then(|choice| self.open_here(choice, frame));
        self.line.keep_failure(ui, old_failure);
        let part_of_plan = self.chooser.part_of_plan.take();
        let Some(choice) = choice else {
            self.begin_plan(part_of_plan);
            return request;
        };
        Some(LabRequest::Open(choice))
    }

    /// Gives the hints for a part of the plan for a class, if there is one.
    pub(crate) fn begin_plan(&mut self, part: Option<PlanPart>) {
        let Some(part) = part else { return };
        self.experiments.tried.clear();
        self.hints.begin(part);
    }

    /// Returns the scenario that the user wants to open.
    fn show_dialogs(
        &mut self,
        ui: &Ui,
        FrameContext { cx, outbox, .. }: FrameContext<'_>,
    ) -> Option<Choice> {
        if let Some(status) = &cx.run_status {
            self.what_if.show(ui, &cx.system, status, outbox);
            self.save_run.show(ui, status, outbox);
        }
        self.shows_help = self.shows_help && help::show(ui, &cx.system, self.chooser.is_in_page());
        self.fresh_start.show(ui, cx, outbox);
        consent::show(ui, cx, outbox);
        match self.export.show(ui, cx) {
            None => {}
            Some(Ok(text)) => self.line.confirm(ui, text),
            Some(Err(why)) => self.line.failure = Some(why),
        }
        if self.export.wants_picture() {
            self.covers_map = false;
            self.split.is_large = false;
        }
        if let Some(dialog) = &mut self.why_restore {
            let losses = self.line.known_losses.undismissed(cx);
            dialog.follow(cx, &losses, self.line.dismissed_account.rest(cx));
            let stays_open = dialog.show(ui);
            if !stays_open {
                self.why_restore = None;
            }
        }
        if let Some(board) = self.editor.show_dialogs(ui, outbox) {
            self.select(Selection::Host(board));
        }
        if let Some(why) = self.editor.take_error() {
            self.line.failure = Some(why);
        }
        let saved_in_folder = self.editor.place();
        self.chooser.remember(saved_in_folder);
        self.chooser
            .follow_draft(self.editor.files().and_then(|files| files.source.draft.as_deref()));
        self.chooser.open_dropped(ui, cx.run_status.is_some());
        self.chooser.show(ui)
    }

    /// Shows the map, and carries out what the user does on it: a button, a new bridge, a
    /// selection.
    fn show_map(&mut self, ui: &mut Ui, rect: Rect, arranged: Arranged, frame: FrameContext<'_>) {
        let FrameContext { cx, outbox, .. } = frame;
        let request = controls::show_in(ui, "map", rect, |ui| {
            ui.set_clip_rect(rect);
            let route_of_selected_message = self.ladder.way();
            self.map.show(ui, cx, arranged, route_of_selected_message, outbox)
        });
        if let Some(request) = request {
            self.handle_map_request(ui, request, frame);
        }
        // The picture has the header, too.
        self.export.take_picture(ui, rect.with_min_y(ui.max_rect().top()), cx);
        if let Some((from, to)) = self.map.new_bridge.drawn.take() {
            match self.editor.add_bridge(cx, &from, &to, outbox) {
                // The map shows a bridge as its cable, which has the same name.
                Ok(bridge) => self.select(Selection::Cable(CableName::new(bridge.as_str()))),
                Err(why) => self.line.failure = Some(why),
            }
        }
        self.is_selection_new = std::mem::take(&mut self.map.was_clicked);
        // Without room for the inspector, a click opens the *Details* tab. But the *Files* tab
        // stays for a bridge, because it scrolls to that bridge.
        let is_cable = matches!(self.map.selected, Some(Selection::Cable(_)));
        if self.is_selection_new
            && !self.has_inspector_pane
            && !(self.tab == Tab::Files && is_cable)
        {
            // In a lesson, a click may be an answer, and the map then shows the result.
            self.open_details_tab();
            self.covers_map = !self.is_teaching();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::gui::fixtures::MemoryStorage;

    #[test]
    fn settings_with_the_places_of_an_earlier_map_keep_all_else() {
        let mut storage = MemoryStorage::default();
        let old = r#"(places:{"board1":(x:3.0,y:4.0)},knows_hints:true,answers:{"Too late":(page:2,tries:{})})"#;
        storage.set_string(KEY, old.to_owned());
        let lab = Lab::load(Some(&storage));
        assert!(lab.hints.are_done && lab.answers["Too late"].page == 2);
    }
}
