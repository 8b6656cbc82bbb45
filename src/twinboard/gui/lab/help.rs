//! The dialog that describes the system and lists the keys.

use egui::{Label, Ui};
use twinboard_configuration::system::System;

use crate::gui::style::theme;
use crate::gui::widgets::dialog;

const KEYS: [(&str, &str); 10] = [
    ("1 to 6", "Click a sensor"),
    ("C", "Cut or mend the selected bridge, or else the first one"),
    ("R", "Restart the selected part, or the program of a window"),
    ("S", "Replay the last message slowly"),
    ("N, B", "In slow motion: pass the next packet, or break the connection at it"),
    ("Ctrl+Z, Y", "Undo the last change of the system, or redo it"),
    ("Ctrl+S", "Save the system"),
    ("Ctrl+C, V", "Copy the selected board, or add the copy"),
    ("Up, Down", "Select the previous or the next packet"),
    ("?", "Show this list"),
];

const DESKTOP_KEYS: [(&str, &str); 3] = [
    ("F5", "Switch to the size for a projector, and back"),
    ("F9", "Switch between one window and separate ones"),
    ("F11", "Let a window fill the screen, and back"),
];

/// Shows the dialog *Help and keys*. Returns whether it stays open.
pub(super) fn show(ui: &Ui, system: &System, is_in_page: bool) -> bool {
    let shown = dialog::show(ui, &system.title, dialog::SMALL + 60.0, |ui| {
        dialog::scrolled(ui, 0.0, |ui| {
            ui.add(Label::new(&system.description).wrap());
            if !is_in_page {
                ui.add(Label::new(crate::gui::WHERE_THE_MANUAL_IS).wrap());
            }
            ui.separator();
            let desktop_keys: &[_] = if is_in_page { &[] } else { &DESKTOP_KEYS };
            for &(key, text) in KEYS.iter().chain(desktop_keys) {
                ui.horizontal_top(|ui| {
                    ui.scope(|ui| {
                        ui.set_width(theme::sizes(ui).text * 6.0);
                        ui.label(theme::bold(key));
                    });
                    ui.add(Label::new(text).wrap());
                });
            }
        });
    });
    !shown.is_closed
}
