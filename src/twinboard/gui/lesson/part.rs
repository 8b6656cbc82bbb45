//! Shows the page of one part of a lesson: its text, its task, the result of the last try, and the
//! dialog of *What if…?*.

use std::sync::Arc;

use egui::{Align, Color32, Label, RichText, Ui};
use lucide_icons::Icon;
use twinboard_configuration::conf::scenario::lesson::{Answer, Part, Solution, Task};
use twinboard_configuration::files::folder::Folder;
use twinboard_execution::run::{lesson, loaded_lesson};
use twinboard_execution::world::Snapshot;

use super::answers::Tries;
use super::text::{plain, show_text};
use super::{
    LessonPage, PageRequest, Purpose, Run, SCROLL_FRAMES, Surroundings, lesson_run, show_sentence,
    task,
};
use crate::gui::context::outbox::Outbox;
use crate::gui::style::theme;
use crate::gui::texts::scene_text;
use crate::gui::widgets::button::Button;
use crate::gui::widgets::{dialog, findings};

const CHANGED_BY_HAND: &str = "You have changed the system on the map. This task is about the system as it was, so \
                               the lesson undoes your changes when it plays.";

impl LessonPage {
    /// Shows the text of a part, a card with its task, and the explanation once the task is over.
    pub(super) fn show_part(&mut self, ui: &mut Ui, part: &Part, lab: &mut Surroundings<'_>) {
        ui.heading(&part.title);
        show_text(ui, &part.text);
        let Some((task, mut tries)) = part.task.as_ref().zip(self.tries().cloned()) else { return };
        let palette = theme::palette(ui);
        let is_explained = tries.is_over();
        if self.page.scroll_frames > 0 {
            self.page.scroll_frames -= 1;
            ui.scroll_to_cursor(Some(Align::Min));
            ui.ctx().request_repaint();
        }
        theme::card(palette).fill(palette.window).show(ui, |ui| {
            ui.set_min_width(ui.available_width());
            show_text(ui, &task.text);
            self.show_result(ui, task, &tries, lab.snapshot);
            let result = match &task.answer {
                Answer::Change(solution) => self.show_goal(ui, task, solution, lab),
                _ if tries.is_over() => Ok(()),
                _ => {
                    self.show_question(ui, task, &mut tries, lab);
                    Ok(())
                }
            };
            // What can appear while the learner chooses is below the answers, so that they stay put.
            self.show_hint(ui, &tries);
            let more = ui.horizontal_wrapped(|ui| self.show_more(ui, task, &mut tries, lab)).inner;
            if self.page.commands_of_story.is_some_and(|count| lab.snapshot.commands_done > count) {
                ui.add(Label::new(RichText::new(CHANGED_BY_HAND).color(palette.warn)).wrap());
            }
            if let Err(why) = result.and(more) {
                self.page.error = Some(why);
            }
        });
        if self.page.run.is_some() {
            for scene in lab.unplaced {
                show_sentence(ui, scene, scene_text::tint(palette, scene.caption.tone).0);
            }
        }
        if is_explained {
            show_text(ui, &part.explanation);
        }
        if let Some(stored) = self.tries() {
            *stored = tries;
        }
    }

    /// The sentence about the last try, and its colour; none before the first try.
    fn result_text(
        &self,
        ui: &Ui,
        task: &Task,
        tries: &Tries,
        snapshot: &Snapshot,
    ) -> Option<(String, Color32)> {
        let palette = theme::palette(ui);
        let right_answer = || task::right_sentence(snapshot, &task.answer);
        if matches!(task.answer, Answer::Change(_)) {
            if tries.is_shown {
                return Some((right_answer(), palette.accent));
            }
            if let Some(run) = &self.page.run
                && let Some(why) = &run.story.unmet
            {
                return Some((format!("Not yet: {why}."), palette.bad));
            }
            if !tries.is_right {
                return None;
            }
            let more = if self.page.run.is_none() { " That was in an earlier try." } else { "" };
            return Some((format!("You have reached the goal.{more}"), palette.good));
        }
        let Some(given) = tries.given.last() else {
            return tries.is_shown.then(|| (right_answer(), palette.accent));
        };
        if tries.is_right {
            Some((format!("\"{given}\" is right."), palette.good))
        } else if tries.is_shown {
            Some((format!("\"{given}\" is not right. {}", right_answer()), palette.bad))
        } else {
            Some((format!("\"{given}\" is not right. Try again."), palette.bad))
        }
    }

    /// Shows whether the last try was right.
    fn show_result(&self, ui: &mut Ui, task: &Task, tries: &Tries, snapshot: &Snapshot) {
        if let Some(why) = &self.page.error {
            ui.add(Label::new(findings::with_code(ui, why, theme::palette(ui).bad)).wrap());
        } else if let Some((text, colour)) = self.result_text(ui, task, tries, snapshot) {
            ui.add(Label::new(RichText::new(text).color(colour)).wrap());
        }
    }

    fn show_hint(&self, ui: &mut Ui, tries: &Tries) {
        if let Some(hint) = &self.loaded.extras[self.answers.page - 1].hint
            && !tries.is_over()
            && (self.page.shows_hint || !tries.given.is_empty() || self.page.error.is_some())
        {
            show_text(ui, &format!("Hint: {hint}"));
        }
    }

    /// Shows the possible answers. The first answer that is given starts the story.
    fn show_question(
        &mut self,
        ui: &mut Ui,
        task: &Task,
        tries: &mut Tries,
        lab: &Surroundings<'_>,
    ) {
        let Some((given, is_right)) =
            task::ask(ui, lab.snapshot, &task.answer, &mut self.page.typed, lab.clicked)
        else {
            return;
        };
        tries.add_answer(given, is_right, &task.answer);
        self.page.typed = String::new();
        self.page.scroll_frames = SCROLL_FRAMES;
        // Another engine cannot run in simulated time, and before a second try the learner has seen the story.
        if task.engine.is_none() && self.page.run.is_none() {
            self.simulate(Purpose::Answer, lesson_run(Arc::clone(&self.loaded), self.answers.page));
        }
    }

    /// Shows the means to reach a goal (a console line, fields, or a button for the editor), and
    /// *Try it*, which simulates the task with the learner's change.
    fn show_goal(
        &mut self,
        ui: &mut Ui,
        task: &Task,
        solution: &Solution,
        lab: &mut Surroundings<'_>,
    ) -> Result<(), String> {
        let is_typed = solution.console_line().is_some();
        let mut is_entered = false;
        if is_typed {
            let edit = egui::TextEdit::multiline(&mut self.page.typed).return_key(None);
            let edit = edit.code_editor().lock_focus(false).hint_text("mosquitto_…");
            let edit = ui.add(edit.desired_rows(2).desired_width(f32::INFINITY));
            let label = "Your line for the console";
            edit.widget_info(|| egui::WidgetInfo::labeled(egui::Role::TextInput, true, label));
            is_entered = edit.has_focus() && ui.input(|input| input.key_pressed(egui::Key::Enter));
        }
        let has_fields = is_typed || task::show_fields(ui, lab.files, &self.page.programs)?;
        let row = ui.horizontal(|ui| {
            if !has_fields && Button::new("Edit the file").icon(Icon::FilePen).clicked(ui) {
                self.requests.push(PageRequest::ShowEditor(solution.clone()));
            }
            Button::primary("Try it").icon(Icon::Play).clicked(ui)
        });
        if row.inner || is_entered {
            lesson::check_edit(&self.loaded.folder, solution, lab.files)?;
            let task = match solution.console_line() {
                Some(right) => {
                    let line = task::typed_line(&self.page.typed, right, lab.files)?;
                    task.with_line(&line.text)
                }
                None => task.clone(),
            };
            let files = Arc::new(lab.files.clone());
            self.simulate(Purpose::Try, async move {
                let story = Arc::new(loaded_lesson::play(&files, &[&task]).await?);
                Ok(Run { story, files })
            });
        }
        Ok(())
    }

    /// Shows *Hint*, *Show the answer*, *What if…?* and *Show again*, each when it applies.
    fn show_more(
        &mut self,
        ui: &mut Ui,
        task: &Task,
        tries: &mut Tries,
        lab: &mut Surroundings<'_>,
    ) -> Result<(), String> {
        let loaded = Arc::clone(&self.loaded);
        let page = self.answers.page;
        let extras = &loaded.extras[page - 1];
        if tries.given.is_empty() && self.page.error.is_none() {
            let offers_hint = extras.hint.is_some() && !self.page.shows_hint;
            if offers_hint && Button::quiet("Hint").icon(Icon::Lightbulb).clicked(ui) {
                self.page.shows_hint = true;
            }
        } else if !tries.is_over() && Button::quiet("Show the answer").icon(Icon::Eye).clicked(ui) {
            tries.reveal();
            self.page.error = None;
            if let Answer::Change(solution) = &task.answer {
                self.fill_in(solution, lab.files);
            }
        }
        let Some(run) = self.page.run.clone() else { return Ok(()) };
        if let Some(otherwise) = &extras.otherwise
            && tries.is_over()
            && Button::new("What if…?").icon(Icon::FlaskConical).clicked(ui)
        {
            let other = loaded.variant(page - 1, otherwise)?;
            let title = format!("What if: {}", plain(&otherwise.say));
            self.simulate(Purpose::Otherwise(title), lesson_run(Arc::new(other), page));
        }
        if Button::quiet("Show again").icon(Icon::Repeat).clicked(ui) {
            self.play(&run, lab.outbox);
        }
        Ok(())
    }

    /// Fills in the solution of a goal: as the line for the console, or as a change of `files`.
    fn fill_in(&mut self, solution: &Solution, files: &mut Folder) {
        if let Some(line) = solution.console_line() {
            line.clone_into(&mut self.page.typed);
        } else if let Some(solved) = lesson::change(&self.loaded.folder, solution) {
            *files = solved;
            if self.page.programs.is_empty() {
                // No field shows the change, so the editor does.
                let place = Solution { old: solution.new.clone(), ..solution.clone() };
                self.requests.push(PageRequest::ShowEditor(place));
            }
        }
    }

    /// Shows the dialog of *What if…?* while it is open. It steps aside while a story plays.
    pub(super) fn show_otherwise(&mut self, ui: &Ui, outbox: &Outbox) {
        if self.is_playing() {
            return;
        }
        let Some((run, mut comparison)) = self.page.otherwise.take() else { return };
        let shown = dialog::show(ui, "What if…?", dialog::LARGE, |ui| {
            dialog::scrolled(ui, 1.0, |ui| comparison.show(ui));
            Button::primary("Play it on the map").icon(Icon::Play).clicked(ui)
        });
        if shown.inner {
            self.play(&run, outbox);
        }
        if !shown.is_closed {
            self.page.otherwise = Some((run, comparison));
        }
    }
}
