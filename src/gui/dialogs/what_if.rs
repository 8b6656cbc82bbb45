//! The dialog that says what each failure would lose at this moment of a simulated run, and in general. The first comes
//! with the run's status, and the second from `experiment`.

use egui::{Label, RichText, Ui};

use crate::experiment::Failure;
use crate::gui::widgets::button::Button;
use crate::gui::widgets::outbox::Outbox;
use crate::gui::widgets::part_text;
use crate::gui::widgets::{dialog, theme};
use crate::system::command::to_command;
use crate::system::run_control::{FailureOutcome, RunControl, RunStatus};
use crate::system::{Command, System};

#[derive(Debug, Default)]
pub(crate) struct WhatIf {
    is_open: bool,
}

impl WhatIf {
    /// Opens the dialog and asks for the results.
    pub(crate) fn open(&mut self, outbox: &Outbox) {
        self.is_open = true;
        outbox.send(Command::RunControl(RunControl::WhatIf));
    }

    /// Shows the dialog while it is open.
    pub(crate) fn show(&mut self, ui: &Ui, system: &System, status: &RunStatus, outbox: &Outbox) {
        if !self.is_open {
            return;
        }
        let title = format!("What if this happened at {:.3} s?", status.at.as_secs_f64());
        let shown = dialog::show(ui, &title, dialog::SMALL + 120.0, |ui| {
            let Some(outcomes) = &status.what_if else {
                ui.label("Simulating…");
                return None;
            };
            ui.label("Each failure was simulated for three seconds, in a copy of this run.");
            let failures = Failure::all(system);
            dialog::scrolled(ui, 0.0, |ui| {
                let chosen =
                    outcomes.iter().filter(|outcome| show_outcome(ui, system, &failures, outcome));
                chosen.fold(None, |_, outcome| Some(outcome.command.clone()))
            })
        });
        self.is_open = !shown.is_closed && shown.inner.is_none();
        shown.inner.into_iter().for_each(|command| outbox.send(command));
    }
}

/// Returns whether the user lets this failure happen.
fn show_outcome(
    ui: &mut Ui,
    system: &System,
    failures: &[Failure],
    outcome: &FailureOutcome,
) -> bool {
    let palette = theme::palette(ui);
    let line = |ui: &mut Ui, text: String, colour| {
        ui.add(Label::new(RichText::new(text).color(colour)).wrap());
    };
    let same = failures.iter().find(|own| to_command(&own.steps()[0]) == outcome.command);
    let failure =
        same.map_or_else(|| outcome.failure.clone(), |own| part_text::failure(system, own));
    let outcome = &FailureOutcome { failure, ..outcome.clone() };
    let row = ui.horizontal_top(|ui| {
        let hint = "Cause this failure in your run, until you repair it. The run after this moment is discarded.";
        let is_clicked = Button::new("Do it").of(&outcome.failure).hint(hint).clicked(ui);
        ui.vertical(|ui| {
            ui.spacing_mut().item_spacing.y = 0.0;
            line(ui, outcome.to_string(), if outcome.lost + outcome.doubled == 0 { palette.text } else { palette.bad });
            if let Some(general) = same.and_then(|failure| failure.outcome(system)) {
                line(ui, format!("With test messages: {general}"), if general.is_loss() { palette.bad } else { palette.weak });
            }
        });
        is_clicked
    });
    row.inner
}
