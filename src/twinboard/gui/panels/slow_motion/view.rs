//! Shows the diagram of slow motion, and lets the user turn to the other stepped messages.

use egui::{Frame, Margin, Panel, ScrollArea, Ui};
use lucide_icons::Icon;
use twinboard_execution::world::Snapshot;
use twinboard_execution::world::reading::handshake::{Handshake, HandshakeKey, Passage};
use twinboard_messaging::text::shortened;

use super::SlowMotion;
use crate::gui::context::outbox::Outbox;
use crate::gui::style::text::times;
use crate::gui::style::theme;
use crate::gui::style::tokens::space;
use crate::gui::texts::handshake_text;
use crate::gui::widgets::button::Button;
use crate::gui::widgets::controls;
use crate::gui::widgets::handshake::HandshakeDiagram;

/// The width of the list of messages, in points.
const LIST_WIDTH: f32 = 204.0;
/// A narrower pane has buttons for the previous and the next message in its place; in points.
const LIST_BESIDE: f32 = 820.0;
/// A longer title has no room in the list.
const LISTED_CHARS: usize = 15;

impl SlowMotion {
    /// Shows the diagram and the other messages in all of `ui`. [`HandshakeDiagram`] has the two flags.
    pub(crate) fn show(
        &mut self,
        ui: &mut Ui,
        snapshot: &Snapshot,
        outbox: &Outbox,
        is_mirrored: bool,
        is_large: bool,
    ) {
        if self.stepped.is_empty() {
            controls::remark(ui, "The handshake of the next message is drawn here.");
            return;
        }
        if let Some(key) = self.show_others(ui, is_large) {
            self.turn_to(key, outbox);
            self.next = self.find_next(snapshot, false).filter(|_| self.under_way.is_none());
            ui.ctx().request_repaint();
        }
        let Some(handshake) = self.drawn() else { return };
        if self.told.as_ref().is_none_or(|(key, _)| *key != handshake.key) {
            self.told = Some((handshake.key, handshake.explain(snapshot, &self.followers)));
        }
        let (Some(handshake), Some((_, told))) = (self.drawn(), &self.told) else { return };
        let told = self.before_edit.get(&handshake.key).unwrap_or(told);
        let current = told.steps.iter().position(|step| matches!(step.passage, Passage::Held(_)));
        let system = &snapshot.system;
        HandshakeDiagram { system, handshake, told, current, is_mirrored, is_large }.show(ui);
    }

    /// Shows the list of messages, or a pager, at an edge of `ui`. Returns the one that is chosen.
    fn show_others(&mut self, ui: &mut Ui, is_large: bool) -> Option<HandshakeKey> {
        let control = theme::sizes(ui).control;
        let has_list = !is_large && ui.available_width() >= LIST_BESIDE;
        let (panel, margin) = if is_large {
            (Panel::right("pager beside").exact_size(control), Margin::ZERO)
        } else if has_list {
            (
                Panel::right("messages beside").exact_size(LIST_WIDTH),
                Margin { left: 8, ..Margin::ZERO },
            )
        } else {
            (Panel::bottom("messages below").exact_size(control), Margin::ZERO)
        };
        let panel = panel.frame(Frame::new().inner_margin(margin)).show_separator_line(false);
        let chosen = panel.resizable(false).show(ui, |ui| {
            if has_list {
                return self.show_list(ui);
            }
            if is_large {
                return if self.stepped.len() > 1 { self.show_arrows(ui) } else { None };
            }
            let row = ui.horizontal(|ui| {
                let chosen = self.show_arrows(ui);
                let number = self.index_of_shown().unwrap_or_default() + 1;
                ui.weak(format!("Message {number} of {}", self.stepped.len()));
                chosen
            });
            row.inner
        });
        chosen.inner
    }

    fn index_of_shown(&self) -> Option<usize> {
        self.stepped.iter().position(|handshake| Some(handshake.key) == self.shown)
    }

    /// Returns the handshake that the user has chosen.
    fn show_list(&mut self, ui: &mut Ui) -> Option<HandshakeKey> {
        ui.spacing_mut().item_spacing.y = space::XS;
        let height = theme::sizes(ui).control;
        let mut area = ScrollArea::vertical().auto_shrink(false).min_scrolled_height(0.0);
        if self.listed != self.shown
            && let Some(index) = self.index_of_shown()
        {
            self.listed = self.shown;
            let bottom = times(self.stepped.len().min(index + 2)) * (height + space::XS);
            area = area.vertical_scroll_offset((bottom - ui.available_height()).max(0.0));
        }
        let mut chosen = None;
        area.show_rows(ui, height, self.stepped.len(), |ui, rows| {
            for (number, handshake) in (rows.start + 1..).zip(&self.stepped[rows]) {
                let title = handshake_text::change(handshake)
                    .unwrap_or_else(|| handshake_text::topic(&handshake.first));
                let text = format!("{}: {}", shortened(&title, LISTED_CHARS), progress(handshake));
                let button =
                    Button::choice(format!("{number}. {text}"), Some(handshake.key) == self.shown)
                        .named(format!("Message {number}, {text}"))
                        .min_width(ui.available_width())
                        .hint(handshake_text::message(&handshake.first));
                if button.clicked(ui) {
                    chosen = Some(handshake.key);
                    self.listed = chosen;
                }
            }
        });
        chosen
    }

    /// Returns the handshake that the user has chosen.
    fn show_arrows(&self, ui: &mut Ui) -> Option<HandshakeKey> {
        let index = self.index_of_shown().unwrap_or_default();
        let mut button = |icon, text, index: Option<usize>| {
            let key = index.and_then(|index| Some(self.stepped.get(index)?.key));
            if Button::symbol(icon, text).enabled(key.is_some()).clicked(ui) { key } else { None }
        };
        let earlier = button(Icon::ChevronLeft, "Earlier message", index.checked_sub(1));
        earlier.or(button(Icon::ChevronRight, "Later message", Some(index + 1)))
    }
}

/// "2 of 4".
fn progress(handshake: &Handshake) -> String {
    match handshake.transfers.last() {
        _ if handshake.is_complete() => "done".to_owned(),
        Some(last) if !handshake.is_interrupted() => {
            format!("{} of {}", handshake.number_of(last.kind), handshake.plan().len())
        }
        _ => "broken".to_owned(),
    }
}
