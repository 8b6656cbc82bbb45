//! Opens a small window before a system starts: to ask what the user's config files leave unclear,
//! such as the broker to which a bridge leads, to let the user correct them, or to say why the
//! system cannot start. Each function blocks until its window closes.

use std::sync::{Arc, OnceLock};

use egui::{CentralPanel, ScrollArea, Ui, ViewportBuilder, ViewportCommand};
use twinboard_configuration::files::discover::Choices;

use super::screen::{DisplayError, display_available};
use crate::gui::dialogs::unclear_files::Question;
use crate::gui::style::theme;
use crate::gui::style::tokens::space;
use crate::gui::widgets::button::Button;

/// Shows an error in a window of its own, until the user closes it.
///
/// # Errors
/// If there is no display, or this process had windows before.
pub(crate) fn show_error(text: &str) -> Result<(), DisplayError> {
    let text = text.to_owned();
    show(small_window(), move |ui| {
        ui.heading("Twinboard cannot start");
        ScrollArea::vertical().max_height(320.0).show(ui, |ui| ui.label(&text));
        Button::primary("Close").clicked(ui)
    })
}

/// Asks everything that the files of a folder leave unclear. Returns `None` if there is nothing to ask, and
/// `Some(Ok(None))` if the user closes the window.
#[cfg(feature = "live")]
pub(crate) fn ask(
    folder: &twinboard_configuration::files::folder::Folder,
    chosen: &Choices,
) -> Option<Result<Option<Choices>, DisplayError>> {
    Question::about(folder, chosen).map(show_question)
}

fn show_question(mut question: Question) -> Result<Option<Choices>, DisplayError> {
    let answered = Arc::new(OnceLock::new());
    let result = Arc::clone(&answered);
    show(small_window(), move |ui| {
        ui.heading(question.title());
        question.show(ui);
        question.is_answered && result.set(question.answers.clone()).is_ok()
    })?;
    Ok(answered.get().cloned())
}

/// Lets the user correct the system with this name. Returns nothing if the user closes the window.
#[cfg(feature = "live")]
pub(crate) fn correct(
    name: &str,
    mut correction: crate::gui::Correction,
) -> Result<Option<crate::gui::AfterCorrection>, DisplayError> {
    let chosen = Arc::new(OnceLock::new());
    let result = Arc::clone(&chosen);
    let window =
        small_window().with_title(format!("Twinboard - {name}")).with_inner_size([880.0, 620.0]);
    show(window, move |ui| correction.show(ui).is_some_and(|next| result.set(next).is_ok()))?;
    Ok(chosen.get().cloned())
}

fn small_window() -> ViewportBuilder {
    ViewportBuilder::default().with_title("Twinboard").with_inner_size([640.0, 420.0])
}

/// Shows a window until `content` returns true, or the user closes it.
fn show(
    viewport: ViewportBuilder,
    mut content: impl FnMut(&mut Ui) -> bool + 'static,
) -> Result<(), DisplayError> {
    display_available()?;
    let native_options = eframe::NativeOptions {
        viewport,
        renderer: eframe::Renderer::Glow,
        ..eframe::NativeOptions::default()
    };
    let show = move |ui: &mut Ui, _: &mut eframe::Frame| {
        if !theme::is_installed(ui.ctx()) {
            return;
        }
        let frame = egui::Frame::central_panel(ui.style()).inner_margin(space::L);
        CentralPanel::default().frame(frame).show(ui, |ui| {
            if content(ui) {
                ui.ctx().send_viewport_cmd(ViewportCommand::Close);
            }
        });
    };
    let mut has_opened = false;
    let create: eframe::AppCreator<'_> = Box::new(|_| {
        has_opened = true;
        Ok(Box::new(StartApp(show)))
    });
    let needs_frame = std::cell::Cell::default();
    let result = super::event_loop::run("twinboard start", native_options, create, &needs_frame);
    result.map_err(|error| DisplayError::from_eframe(&error))?;
    if has_opened { Ok(()) } else { Err(DisplayError::no_opengl()) }
}

/// An eframe application that only calls a function in each frame.
struct StartApp<F>(F);

impl<F: FnMut(&mut egui::Ui, &mut eframe::Frame)> eframe::App for StartApp<F> {
    fn ui(&mut self, ui: &mut egui::Ui, frame: &mut eframe::Frame) {
        self.0(ui, frame);
    }
}
