//! The dialog *Add a board*, in which the user names a board and chooses its template.

use egui::{Key, Ui, ViewportCommand};
use lucide_icons::Icon;
use twinboard_configuration::files::edit::Template;
use twinboard_configuration::system::HostName;
use twinboard_messaging::broker::service;

use super::Files;
use super::Suggestion;
use crate::gui::context::outbox::Outbox;
use crate::gui::widgets::button::{self, Button};
use crate::gui::widgets::{IN_BROWSER, controls, dialog};

/// The least width of a template's button, in points.
const BUTTON_WIDTH: f32 = 124.0;

/// Each template with the text of its button and its description.
const TEMPLATES: [(Template, &str, &str); 3] = [
    (Template::Sensors, "Sensor board", "a broker, a sensor that you can click, and a subscriber"),
    (Template::Display, "Display", "a broker, and a subscriber that shows all messages"),
    (Template::Broker, "Broker only", "to connect other boards, or your own clients"),
];

/// The state of the dialog.
#[derive(Debug, Default)]
pub(crate) struct NewBoard {
    /// The name that the user has typed; `None` while the dialog is closed.
    name: Option<String>,
    error: Option<String>,
}

impl NewBoard {
    pub(crate) fn open(&mut self) {
        *self = Self { name: Some(String::new()), error: None };
    }

    /// Shows the dialog while it is open. Returns the board that was added.
    pub(crate) fn show(&mut self, ui: &Ui, files: &mut Files, outbox: &Outbox) -> Option<HostName> {
        let mut name = self.name.take()?;
        let default = default_title(files);
        let shown = dialog::show(ui, "Add a board", dialog::SMALL, |ui| {
            let mut chosen = None;
            ui.horizontal(|ui| {
                ui.label("Name");
                let width = ui.available_width();
                let edit = controls::field(ui, &mut name, width, &default, "Name of the board");
                if ui.memory(|memory| memory.focused().is_none()) && !edit.lost_focus() {
                    edit.request_focus();
                }
                if edit.lost_focus() && ui.input(|input| input.key_pressed(Key::Enter)) {
                    chosen = Some(Template::Sensors);
                }
            });
            for (template, title, about) in TEMPLATES {
                ui.horizontal(|ui| {
                    let button = if template == Template::Sensors {
                        Button::primary(title)
                    } else {
                        Button::new(title)
                    };
                    if button.min_width(BUTTON_WIDTH).clicked(ui) {
                        chosen = Some(template);
                    }
                    controls::remark(ui, about);
                });
            }
            ui.horizontal(|ui| {
                button::menu(
                    &Button::new("Cloud broker…").min_width(BUTTON_WIDTH).show(ui),
                    260.0,
                    |ui| {
                        for service in service::all() {
                            if Button::item(&service.name).clicked(ui) {
                                chosen = Some(Template::Service(&service.id));
                            }
                        }
                    },
                );
                controls::remark(ui, "a local broker with the limits of a public service");
            });
            if let Some(error) = &self.error {
                dialog::error(ui, error);
            }
            let paste =
                Button::quiet("Paste a board or a mosquitto.conf").icon(Icon::ClipboardPaste);
            let pastes = !IN_BROWSER && paste.hint("Ctrl+V on the map does the same").clicked(ui);
            if pastes {
                ui.ctx().send_viewport_cmd(ViewportCommand::RequestPaste);
            }
            (chosen, pastes)
        });
        let (chosen, pastes) = shown.inner;
        if let Some(template) = chosen {
            let title = if name.trim().is_empty() { &default } else { name.trim() };
            let added = files.change(&format!("Added {title}"), outbox, |folder| {
                folder.add_board(template, title)
            });
            match added {
                Ok(board) => {
                    files.suggest(Suggestion::of_board(files, &board));
                    return Some(HostName::new(&board));
                }
                Err(why) => self.error = Some(why),
            }
        }
        if !pastes && !shown.is_closed {
            self.name = Some(name);
        }
        None
    }
}

/// "Board 3" in a system with two boards.
fn default_title(files: &Files) -> String {
    let boards = files.source.folder.boards();
    let mut titles = (boards.len() + 1..).map(|number| format!("Board {number}"));
    titles.find(|title| boards.iter().all(|board| board.title != *title)).unwrap_or_default()
}
