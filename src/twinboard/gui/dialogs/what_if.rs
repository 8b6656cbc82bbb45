//! Shows the dialog *What if…* of a simulated run. For each possible failure, such as a killed
//! broker, it gives two outcomes: what would be lost at this moment of the run, and what the
//! failure does to test messages in general. The first comes with the run's status, and a
//! background job computes the second. *Do it* lets the failure happen.

use std::sync::Arc;

use egui::{Label, RichText, Ui};
use twinboard_configuration::experiment::{Failure, Outcome};
use twinboard_configuration::system::command::to_command;
use twinboard_configuration::system::run_control::{FailureOutcome, RunControl, RunStatus};
use twinboard_configuration::system::{Command, System};
use twinboard_execution::run::slices::end_slice;

use crate::gui::context::outbox::Outbox;
use crate::gui::style::theme;
use crate::gui::texts::part_text;
use crate::gui::widgets::button::Button;
use crate::gui::widgets::dialog;
use crate::gui::widgets::job::{self, Job};

/// Each failure, with what it does to test messages.
type GeneralOutcomes = Vec<(Failure, Option<Outcome>)>;

#[derive(Debug, Default)]
pub(crate) struct WhatIf {
    is_open: bool,
    /// Whether the run was playing before the dialog paused it.
    was_playing: bool,
    simulation: Option<Job<GeneralOutcomes>>,
    general: GeneralOutcomes,
}

impl WhatIf {
    /// Opens the dialog and asks for the results.
    pub(crate) fn open(&mut self, system: &Arc<System>, status: &RunStatus, outbox: &Outbox) {
        self.is_open = true;
        self.was_playing = status.playing;
        self.simulation = Some(Job::new(general_outcomes(Arc::clone(system))));
        outbox.send(Command::RunControl(RunControl::WhatIf));
    }

    /// Shows the dialog while it is open.
    pub(crate) fn show(&mut self, ui: &Ui, system: &System, status: &RunStatus, outbox: &Outbox) {
        if !self.is_open {
            return;
        }
        if let Some(general) = job::take_result(&mut self.simulation, ui.ctx()) {
            self.general = general;
        }
        let title = format!("What if this happened at {:.3} s?", status.at.as_secs_f64());
        let shown = dialog::show(ui, &title, dialog::SMALL + 120.0, |ui| match &status.what_if {
            Some(outcomes) if self.simulation.is_none() => self.show_outcomes(ui, system, outcomes),
            _ => {
                job::show_progress(ui, "Simulating…");
                None
            }
        });
        if !shown.is_closed && shown.inner.is_none() {
            return;
        }
        if let Some(command) = shown.inner {
            outbox.send(command);
        }
        // Any request also makes the run abandon the failures that it has not tried yet.
        let was_playing = std::mem::take(self).was_playing;
        outbox.send(Command::RunControl(if was_playing {
            RunControl::Play
        } else {
            RunControl::Pause
        }));
    }

    /// Returns the command of the failure that the user lets happen.
    fn show_outcomes(
        &self,
        ui: &mut Ui,
        system: &System,
        outcomes: &[FailureOutcome],
    ) -> Option<Command> {
        ui.label("Each failure was simulated for three seconds, in a copy of this run.");
        dialog::scrolled(ui, 0.0, |ui| {
            let mut chosen = None;
            for outcome in outcomes {
                let mut outcome = outcome.clone();
                // The two lists are matched by the command with which a failure begins.
                let mut all = self.general.iter();
                let same =
                    all.find(|(failure, _)| to_command(&failure.steps()[0]) == outcome.command);
                if let Some((failure, _)) = same {
                    outcome.failure = part_text::failure(system, failure);
                }
                if show_outcome(ui, &outcome, same.and_then(|(_, general)| *general)) {
                    chosen = Some(outcome.command);
                }
            }
            chosen
        })
    }
}

async fn general_outcomes(system: Arc<System>) -> GeneralOutcomes {
    let mut all = Vec::new();
    for failure in Failure::all(&system) {
        let outcome = failure.outcome(&system);
        all.push((failure, outcome));
        end_slice().await;
    }
    all
}

/// Returns whether the user lets this failure happen.
fn show_outcome(ui: &mut Ui, outcome: &FailureOutcome, general: Option<Outcome>) -> bool {
    let palette = theme::palette(ui);
    let line = |ui: &mut Ui, text: String, colour| {
        ui.add(Label::new(RichText::new(text).color(colour)).wrap());
    };
    let hint = "Cause this failure in your run, until you repair it. \
                The run after this moment is discarded.";
    let row = ui.horizontal_top(|ui| {
        let is_clicked = Button::new("Do it").of(&outcome.failure).hint(hint).clicked(ui);
        ui.vertical(|ui| {
            ui.spacing_mut().item_spacing.y = 0.0;
            let is_harmless = outcome.lost + outcome.doubled == 0;
            line(ui, outcome.to_string(), if is_harmless { palette.text } else { palette.bad });
            if let Some(general) = general {
                let colour = if general.is_loss() { palette.bad } else { palette.weak };
                line(ui, format!("With test messages: {general}"), colour);
            }
        });
        is_clicked
    });
    row.inner
}
