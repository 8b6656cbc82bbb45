//! Shows the *Files* tab, in which the user edits the text of one file and applies it.

use egui::{
    Align, CentralPanel, ComboBox, Frame, Label, Margin, Panel, RichText, Role, ScrollArea, Ui,
    WidgetInfo,
};
use twinboard_configuration::system::System;

use super::files::APPLIED_TEXT;
use super::reading::BridgeIndex;
use super::{Editor, text};
use crate::gui::context::outbox::Outbox;
use crate::gui::style::theme;
use crate::gui::style::tokens::NARROW;
use crate::gui::widgets::button::Button;
use crate::gui::widgets::findings::show_findings;

/// If the width is more than this times the height, the effects are beside the text, not below it.
const WIDE: f32 = 1.6;
/// The part of the width or height for the effects.
const EFFECTS_PART: f32 = 0.45;

impl Editor {
    /// Shows a row of buttons, the text, and its effects beside or below it.
    pub(super) fn show_files(&mut self, ui: &mut Ui, system: &System, outbox: &Outbox) {
        let is_lesson = self.is_of_lesson();
        ui.horizontal_wrapped(|ui| {
            self.show_file_choice(ui);
            // In a lesson, *Try it* runs the files.
            if !is_lesson {
                self.show_buttons(ui, outbox);
            }
        });
        let size = ui.available_size();
        let (effects, margin, length) = if size.x > WIDE * size.y {
            (Panel::right("effects beside"), Margin { left: 10, ..Margin::ZERO }, size.x)
        } else {
            (Panel::bottom("effects below"), Margin { top: 8, ..Margin::ZERO }, size.y)
        };
        let effects = effects.frame(Frame::new().inner_margin(margin)).show_separator_line(false);
        // On a phone and in a lesson, the text needs all the room.
        if is_lesson || ui.ctx().content_rect().width() < NARROW {
            let mistake =
                if self.reading.has_mistakes { self.reading.findings.first() } else { None };
            Panel::bottom("first mistake")
                .frame(Frame::new())
                .show_separator_line(false)
                .resizable(false)
                .show(ui, |ui| show_findings(ui, mistake.into_iter()));
        } else {
            effects.resizable(false).exact_size((length * EFFECTS_PART).round()).show(ui, |ui| {
                // With a wide table, a panel without a horizontal scroll bar would grow.
                let area = ScrollArea::both().id_salt("effects").auto_shrink([false, false]);
                area.show(ui, |ui| {
                    self.show_findings(ui, true, outbox);
                    self.show_effects(ui, system);
                });
            });
        }
        CentralPanel::default().frame(Frame::new()).show(ui, |ui| self.show_text(ui, is_lesson));
    }

    fn show_file_choice(&mut self, ui: &mut Ui) {
        let files = &self.reading.files;
        let mut chosen = self.chosen;
        let selected = files.get(chosen.file).map_or("", |file| &file.name);
        let choice = ComboBox::from_id_salt("bridge to edit")
            .selected_text(selected)
            .show_ui(ui, |ui| {
                for (index, file) in files.iter().enumerate() {
                    for (bridge, (name, _)) in file.bridges.iter().enumerate() {
                        let text = format!("{}: {name}", file.title);
                        ui.selectable_value(&mut chosen, BridgeIndex { file: index, bridge }, text);
                    }
                    // A bridge can also be added to a file that has none.
                    if file.bridges.is_empty() {
                        let text = file.title_without_bridge();
                        ui.selectable_value(&mut chosen, BridgeIndex::first_in(index), text);
                    }
                }
            })
            .response
            .on_hover_text("The file that is shown: that of a bridge, or that of the programs");
        choice.widget_info(|| WidgetInfo::labeled(Role::ComboBox, true, "Bridge to edit"));
        if chosen != self.chosen {
            self.choose(chosen);
        }
    }

    fn show_buttons(&mut self, ui: &mut Ui, outbox: &Outbox) {
        let is_changed = self.files.is_edited();
        let (system, status) = match &self.system {
            _ if !is_changed => (None, "Running now."),
            None => (None, "Checking…"),
            Some(Err(_)) => (None, "Has errors."),
            Some(Ok(system)) => (Some(system), "Not applied."),
        };
        let apply = Button::primary("Apply")
            .hint("Apply the text. The brokers and programs whose settings have changed restart.");
        if apply.enabled(system.is_some()).clicked(ui)
            && let Some(system) = system
        {
            self.files.run(APPLIED_TEXT, system, outbox);
            self.board_form.forget();
            self.node_form.forget();
        }
        if Button::new("Revert")
            .hint("Discard the changes that are not applied yet")
            .enabled(is_changed)
            .clicked(ui)
        {
            self.files.revert();
            self.text_changed(ui);
        }
        self.saving.show_button(ui, &mut self.files);
        let status = RichText::new(status).color(theme::palette(ui).weak);
        ui.add(Label::new(status).extend());
    }

    fn show_text(&mut self, ui: &mut Ui, is_lesson: bool) {
        let mut scroll_to = self.changed_line.take().map(|line| (line, None));
        if self.scroll_frames > 0 {
            self.scroll_frames -= 1;
            let line = self.wanted_line.or_else(|| self.bridge_line());
            scroll_to = line.map(|line| (line, Some(Align::Min)));
            ui.ctx().request_repaint();
        }
        let Some(file) = self.reading.files.get(self.chosen.file) else {
            ui.label("The files cannot be read.");
            return;
        };
        let Some(text) = self.files.source.folder.files.get_mut(&file.name) else { return };
        let findings = self
            .reading
            .findings
            .iter()
            .filter(|found| !is_lesson && found.file == file.shown_name);
        self.changed_line = text::show(ui, &file.name, text, findings, scroll_to);
        if self.changed_line.is_some() {
            self.files.source.folder.forget_removed_bridges();
            self.files.keep_draft();
            self.text_changed(ui);
        }
    }

    /// The number of the `connection` line of the chosen bridge; none if the text has no such bridge.
    fn bridge_line(&self) -> Option<usize> {
        let (_, line) =
            self.reading.files.get(self.chosen.file)?.bridges.get(self.chosen.bridge)?;
        Some(*line)
    }
}
