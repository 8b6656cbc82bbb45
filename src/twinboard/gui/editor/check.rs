//! Checks the edited files, and shows the result. Mistakes are found after each keystroke. The system
//! is built and simulated only when the user pauses, in a [`Job`], so that typing never waits.

use std::sync::Arc;
use std::time::Duration;

use egui::Ui;
use twinboard_configuration::system::System;
use twinboard_messaging::mqtt::Topic;

use super::{Editor, effects};
use crate::gui::context::outbox::Outbox;
use crate::gui::widgets::dialog;
use crate::gui::widgets::findings::{self, show_findings};
use crate::gui::widgets::job::{self, Job};

/// How long after the last keystroke the system is built and simulated, in seconds. Building it may
/// look up the host name of a listener.
const PAUSE: f64 = 0.3;

impl Editor {
    /// After an edit that was not typed: reads the files again, and has them checked at once.
    pub(super) fn files_changed(&mut self) {
        self.read();
        self.board_form.forget();
        self.node_form.forget();
        self.build_at = Some(0.0);
    }

    /// After a keystroke: reads the files again, and has them checked after [`PAUSE`].
    pub(super) fn text_changed(&mut self, ui: &Ui) {
        self.read();
        self.system = None;
        self.keystrokes += 1;
        self.build_at = Some(ui.input(|input| input.time) + PAUSE);
    }

    /// Finds the mistakes in the present texts, and abandons the check of the earlier ones.
    fn read(&mut self) {
        self.reading.update(&self.files.source);
        self.check = None;
    }

    /// Starts the job that builds and simulates the edited system. It replaces a job that still
    /// runs.
    fn begin_check(&mut self) {
        let mut reading = self.reading.clone();
        let source = self.files.source.clone();
        let topic = Topic::parse(&self.topic).ok();
        self.check = Some(Job::new(async move {
            let system = source.system().map(Arc::new);
            reading.simulate(&source, topic.as_ref()).await;
            (reading, system)
        }));
    }

    fn is_checking(&self) -> bool {
        self.build_at.is_some() || self.check.is_some()
    }

    /// Begins the check once the user has paused, and takes its result when that is ready.
    pub(super) fn build_when_due(&mut self, ui: &Ui) {
        if let Some(at) = self.build_at {
            let wait = at - ui.input(|input| input.time);
            if wait > 0.0 {
                ui.ctx().request_repaint_after(Duration::from_secs_f64(wait));
                return;
            }
            self.build_at = None;
            self.begin_check();
        }
        let Some((reading, system)) = job::take_result(&mut self.check, ui.ctx()) else { return };
        self.reading = reading;
        self.system = Some(system);
    }

    /// Applies the fix with this index in the reading.
    fn apply_fix(&mut self, index: usize, outbox: &Outbox) {
        let (finding, fix) = &self.reading.fixes[index];
        let what = format!("Applied the fix for \"{}\"", finding.id);
        let applied = self.files.change(&what, outbox, |folder| {
            for edits in fix.edits.chunk_by(|one, other| one.file == other.file) {
                let file = self.reading.files.iter().find(|file| file.shown_name == edits[0].file);
                let text = file
                    .and_then(|file| folder.files.get_mut(&file.name))
                    .ok_or("the file is gone")?;
                *text = twinboard_configuration::lint::Edit::apply_all(edits, text);
            }
            Ok(())
        });
        match applied {
            Ok(()) => self.files_changed(),
            Err(why) => self.files.error = Some(why),
        }
    }

    /// Lists the findings, first those with a fix. Beside the text of a file, those at its lines are left out, because the
    /// text shows them. Elsewhere, each finding is folded.
    pub(super) fn show_findings(&mut self, ui: &mut Ui, is_beside_text: bool, outbox: &Outbox) {
        let file = if is_beside_text { self.reading.files.get(self.chosen.file) } else { None };
        let shown_file = file.map(|file| &file.shown_name);
        let fixable = self.reading.fixes.iter().map(|(finding, _)| finding);
        let others = self.reading.findings.iter().filter(|finding| {
            let has_fix = fixable.clone().any(|other| other == *finding);
            let is_in_text = finding.line.is_some() && Some(&finding.file) == shown_file;
            !has_fix && !is_in_text
        });
        let mut clicked = None;
        for (index, finding) in fixable.clone().chain(others).enumerate() {
            if is_beside_text || ui.push_id(index, |ui| findings::show_folded(ui, finding)).inner {
                show_findings(ui, [finding].into_iter());
                if index < fixable.len() && findings::fix_button(ui, finding) {
                    clicked = Some(index);
                }
            }
        }
        if let Some(index) = clicked {
            self.apply_fix(index, outbox);
        }
        if let Some(Err(why)) = &self.system
            && !self.reading.has_mistakes
        {
            dialog::error(ui, why);
        }
    }

    /// Shows the *effects* of the files: where topics are forwarded, and what failures lose.
    pub(super) fn show_effects(&mut self, ui: &mut Ui, system: &System) {
        if effects::show_routes(ui, system, &self.reading.routes, &mut self.topic) {
            self.begin_check();
            ui.ctx().request_repaint();
        }
        if self.is_checking() && !self.reading.has_losses() && !self.reading.has_mistakes {
            return job::show_progress(ui, "Simulating failures…");
        }
        if let Some(file) = self.reading.files.get(self.chosen.file)
            && file.board.is_some()
        {
            effects::show_losses(ui, system, &self.reading.losses_around(file, self.chosen.bridge));
        }
    }
}
