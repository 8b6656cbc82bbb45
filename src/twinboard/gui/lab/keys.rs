//! Handles the keyboard shortcuts of the Lab. A lesson has only those for the size and for help.
//! The keys that work in every window are in `boards/keys.rs`.

use egui::{Event, Key, Modifiers, Ui};

use super::notice_line::Action;
use super::{FrameContext, Lab};
use crate::gui::boards::keys::{self, is_pressed};
use crate::gui::editor::{SaveAction, Step};
use crate::gui::map::Selection;
use crate::gui::style::theme;
use crate::gui::texts::names;
use crate::gui::widgets::IN_BROWSER;

impl Lab {
    pub(super) fn keys(&mut self, ui: &Ui, frame: FrameContext<'_>) {
        // A browser reloads the page with this key.
        if !IN_BROWSER && ui.input_mut(|input| input.consume_key(Modifiers::NONE, Key::F5)) {
            theme::toggle_enlarged(ui.ctx());
        }
        self.shows_help |= is_pressed(ui, Key::Questionmark);
        if self.is_teaching() {
            return;
        }
        if is_pressed(ui, Key::S) {
            self.handle_action(ui, Action::Replay, frame);
        }
        let (node, cable) = match &self.map.selected {
            Some(Selection::Node(node)) => (Some(node), None),
            Some(Selection::Cable(cable)) => (None, Some(cable)),
            Some(Selection::Host(_) | Selection::Client(_) | Selection::Http(_)) | None => {
                (None, None)
            }
        };
        if !keys::handle(ui, frame.cx, node, cable, frame.outbox) {
            self.line.failure =
                Some("Select a broker or a program on the map, and then press R.".to_owned());
        }
        if ui.input_mut(|input| input.consume_key(Modifiers::COMMAND, Key::S)) {
            self.editor.save(SaveAction::Save);
        }
        if !ui.ctx().text_edit_focused() && self.editor.can_build() {
            self.editing_keys(ui, frame);
        }
    }

    /// Undo, copy and paste.
    fn editing_keys(&mut self, ui: &Ui, frame: FrameContext<'_>) {
        let (redo, undo) = ui.input_mut(|input| {
            let shift_z = input.consume_key(Modifiers::COMMAND | Modifiers::SHIFT, Key::Z);
            let redo = shift_z || input.consume_key(Modifiers::COMMAND, Key::Y);
            (redo, input.consume_key(Modifiers::COMMAND, Key::Z))
        });
        if undo {
            self.step(ui, Step::Undo, frame);
        } else if redo {
            self.step(ui, Step::Redo, frame);
        }
        for event in ui.input(|input| input.events.clone()) {
            let result = match (event, &self.map.selected) {
                (Event::Paste(text), _) => self.editor.paste(&text, frame.outbox),
                (Event::Copy, Some(Selection::Host(host))) => self.editor.copy(host).map(|text| {
                    ui.ctx().copy_text(text);
                    let name = names::board(&frame.cx.system, host.as_str());
                    self.line.confirm(ui, format!("Copied {name}. Ctrl+V adds the copy."));
                }),
                _ => continue,
            };
            self.line.failure = result.err();
        }
    }
}
