//! Fits a [`LessonPage`] into the Lab: gives it room beside or below the map, carries out what it
//! asks of the map and the editor, and keeps the learner's answers for the next start.

use egui::{Rect, Ui, vec2};
use twinboard_configuration::conf::scenario::lesson::Lesson;
use twinboard_configuration::files::folder::Folder;
use twinboard_execution::run::loaded_lesson::LoadedLesson;
use twinboard_execution::world::Snapshot;

use super::regions::{Bars, MIN_MAP};
use super::tabs::Tab;
use super::{FrameContext, Lab};
use crate::gui::lesson::{Answers, LessonPage, PageRequest, Surroundings};
use crate::gui::map::Selection;
use crate::gui::style::theme;
use crate::gui::style::tokens::{NARROW, space};
use crate::gui::widgets::controls;

/// From this width on, the lesson stays beside the map while its messages move; in points.
const WIDE: f32 = 1150.0;

impl Lab {
    /// Shows a lesson about the files of [`Self::edit_rules`] beside the map. It replaces the hints.
    pub(crate) fn teach(&mut self, lesson: Lesson) {
        if let Some((folder, _)) = self.editor.folder() {
            let loaded = twinboard_execution::run::lesson::load(folder);
            let mut extras = loaded.map_or_default(|loaded| loaded.extras);
            extras.resize_with(lesson.parts.len(), Default::default);
            let answers = self.answers.get(&lesson.title).cloned().unwrap_or_default();
            let loaded = LoadedLesson { folder: folder.clone(), lesson, extras };
            self.lesson = Some(LessonPage::new(loaded, answers));
        } else {
            self.line.failure = Some("a lesson needs the files of its scenario".to_owned());
        }
        self.tab = Tab::Packets;
        self.map.lesson.get_or_insert_default();
    }

    #[cfg(test)]
    pub(crate) fn lesson_mut(&mut self) -> &mut LessonPage {
        self.lesson.as_mut().expect("a lesson")
    }

    pub(crate) fn is_teaching(&self) -> bool {
        self.lesson.is_some()
    }

    /// The files of the lesson, without the learner's changes.
    pub(crate) fn lesson_files(&self) -> Option<&Folder> {
        Some(&self.lesson.as_ref()?.loaded.folder)
    }

    /// Takes over the answers of the open lesson, and returns whether they have changed. The caller
    /// must then save them at once, because a browser can close the web version at any time.
    pub(crate) fn note_answers(&mut self) -> bool {
        let is_afresh = std::mem::take(&mut self.chooser.begins_afresh);
        if is_afresh {
            self.answers.clear();
            self.begin_lesson_again();
        }
        let Some(page) = &self.lesson else { return is_afresh };
        let before = self.answers.insert(page.loaded.lesson.title.clone(), page.answers.clone());
        before.as_ref() != Some(&page.answers)
    }

    fn begin_lesson_again(&mut self) {
        let Some((page, files)) = self.lesson.as_mut().zip(self.editor.folder_mut()) else {
            return;
        };
        files.clone_from(&page.loaded.folder);
        *page = LessonPage::new(LoadedLesson::clone(&page.loaded), Answers::default());
    }

    /// Shows the handshake of the lesson in `body`. Returns false if the learner steps through none.
    pub(super) fn show_walkthrough(
        &mut self,
        ui: &mut Ui,
        body: Rect,
        snapshot: &Snapshot,
    ) -> bool {
        let Some(walkthrough) = self.lesson.as_mut().and_then(LessonPage::walkthrough) else {
            return false;
        };
        ui.painter().rect_filled(body.shrink(0.5), 0.0, theme::palette(ui).card);
        let room = body.shrink2(vec2(space::M, space::L));
        controls::show_in(ui, "walkthrough", room, |ui| walkthrough.show(ui, snapshot));
        true
    }

    /// Shows the lesson in a part of the body, and leaves the rest to the map.
    pub(super) fn show_lesson(
        &mut self,
        ui: &mut Ui,
        bars: &mut Bars,
        FrameContext { cx, outbox, .. }: FrameContext<'_>,
    ) {
        let Some((lesson, files)) = self.lesson.as_mut().zip(self.editor.folder_mut()) else {
            return;
        };
        let clicked = if self.is_selection_new {
            self.map.selected.as_ref().map(Selection::name)
        } else {
            None
        };
        let body = bars.body;
        let palette = theme::palette(ui);
        // The page is below the map on a phone, and in a small window while the messages move.
        // Otherwise it is left of the map. `edge` is the line between the two.
        let (page, edge) = if body.width() < NARROW || lesson.is_playing() && body.width() < WIDE {
            let height = if lesson.is_playing() {
                theme::sizes(ui).control + if body.width() < NARROW { 190.0 } else { 104.0 }
            } else {
                (body.height() * 0.5).min(body.height() - MIN_MAP.y).max(110.0).round()
            };
            let page;
            (bars.body, page) = body.split_top_bottom_at_y(body.bottom() - height);
            (page, [page.left_top(), page.right_top()])
        } else {
            let page;
            (page, bars.body) = body.split_left_right_at_x(
                body.left() + (body.width() * 0.33).clamp(330.0, 560.0).round(),
            );
            (page, [page.right_top(), page.right_bottom()].map(|end| end - vec2(0.5, 0.0)))
        };
        ui.painter().rect_filled(page, 0.0, palette.card);
        ui.painter().line_segment(edge, (1.0, palette.edge));
        let margin = if page.width() < body.width() {
            vec2(space::XL, space::L)
        } else {
            vec2(space::M, space::S)
        };
        let overlay = self.map.lesson.get_or_insert_default();
        let unplaced = &overlay.unplaced_scenes;
        let mut lab = Surroundings { snapshot: cx, clicked, unplaced, files, outbox };
        let requests =
            controls::show_in(ui, "lesson", page.shrink2(margin), |ui| lesson.show(ui, &mut lab));
        overlay.hides_arrows = lesson.is_asking();
        overlay.shows_settings = lesson.loaded.has_changes();
        overlay.scenes = lesson.scenes(cx);
        self.is_selection_new = false;
        for request in requests {
            match request {
                PageRequest::ShowMap(packet) => {
                    self.tab = Tab::Packets;
                    self.covers_map = false;
                    self.map.selected = None;
                    match packet {
                        Some(number) => self.ladder.show_entry(number),
                        None => self.ladder.hide_entry(),
                    }
                }
                PageRequest::ScrollMap(id) => self.map.scrolls_to = Some(id),
                PageRequest::ShowEditor(solution) => {
                    self.tab = Tab::Files;
                    self.covers_map = true;
                    self.editor.show_file(&solution.file, &solution.old);
                }
                PageRequest::Finished => {
                    self.chooser.finish_lesson(&cx.system.name);
                    self.begin_lesson_again();
                }
            }
        }
    }
}
