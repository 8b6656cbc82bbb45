//! Shows the dialog that saves a simulated run to a file, or copies it as a link, so that it can be
//! replayed. The dialog only sends commands. The simulation makes the link and writes the file, and
//! reports both in the [`Shared`] of a later snapshot.

use std::path::PathBuf;

use egui::{Label, RichText, Ui};
use twinboard_configuration::conf::secrets::NOTICE;
use twinboard_configuration::system::Command;
use twinboard_configuration::system::run_control::{RunControl, RunStatus, Shared};

use crate::gui::context::outbox::Outbox;
use crate::gui::style::theme;
use crate::gui::widgets::button::Button;
use crate::gui::widgets::{IN_BROWSER, controls, dialog};

#[derive(Debug, Default)]
pub(crate) struct SaveRun {
    open: bool,
    /// `None` until the user enters a name. Until then the proposed name is shown.
    file: Option<String>,
}

impl SaveRun {
    /// Opens the dialog and asks for a link to the run.
    pub(crate) fn open(&mut self, outbox: &Outbox) {
        *self = Self { open: true, file: None };
        outbox.send(Command::RunControl(RunControl::Share));
    }

    /// Shows the dialog while it is open.
    pub(crate) fn show(&mut self, ui: &Ui, status: &RunStatus, outbox: &Outbox) {
        if !self.open {
            return;
        }
        let shown = dialog::show(ui, "Save this run", dialog::SMALL, |ui| {
            ui.label(format!(
                "This saves the scenario, everything that you did, and the seed of its random numbers ({}). A \
                 replay repeats the run exactly.",
                status.seed
            ));
            controls::remark(ui, NOTICE);
            match &status.shared {
                None => {
                    ui.label("Writing…");
                }
                Some(shared) => {
                    if !IN_BROWSER {
                        self.show_file(ui, shared, outbox);
                    }
                    show_link(ui, shared);
                }
            }
        });
        self.open = !shown.is_closed;
    }

    fn show_file(&mut self, ui: &mut Ui, shared: &Shared, outbox: &Outbox) {
        let palette = theme::palette(ui);
        ui.horizontal(|ui| {
            ui.label("File");
            let mut file = self.file.clone().unwrap_or_else(|| shared.proposed.clone());
            let save = Button::new("Save").enabled(!file.trim().is_empty());
            let width = ui.available_width() - save.size(ui).x - ui.spacing().item_spacing.x;
            let edit = controls::field(ui, &mut file, width, "", "File of the run");
            if edit.changed() {
                self.file = Some(file.clone());
            }
            if save.clicked(ui) {
                let path = PathBuf::from(file.trim());
                // Keeps the name of the saved file until the user enters another.
                self.file = Some(file);
                outbox.send(Command::RunControl(RunControl::Save(path)));
            }
        });
        match &shared.saved {
            None => {
                let text =
                    "A name without a folder is saved in the folder where Twinboard was started.";
                ui.label(RichText::new(text).small().color(palette.weak));
            }
            Some(Ok(path)) => {
                let text = format!(
                    "Saved. To replay it: twinboard replay {}",
                    twinboard_messaging::text::path_argument(path)
                );
                ui.add(Label::new(RichText::new(text).color(palette.good)).wrap());
            }
            Some(Err(reason)) => {
                ui.add(Label::new(RichText::new(reason).color(palette.bad)).wrap());
            }
        }
    }
}

fn show_link(ui: &mut Ui, shared: &Shared) {
    let palette = theme::palette(ui);
    ui.label(if IN_BROWSER {
        "This link opens the run at this moment. It is also the address of this page now."
    } else {
        "This link opens the run at this moment, with \"twinboard replay LINK\", or in a browser while \
         \"twinboard web\" runs."
    });
    match &shared.link {
        Err(reason) => {
            ui.add(Label::new(RichText::new(reason).color(palette.bad)).wrap());
        }
        Ok(link) => {
            // There is a link, so this cannot fail.
            let _ = Button::primary("Copy link").copies(ui, || Ok(link.clone()));
        }
    }
}
