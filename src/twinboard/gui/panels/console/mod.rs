//! The *Console* tab, in which the user types `mosquitto_pub` and `mosquitto_sub` command lines.
//! The world starts a client for each valid line. This file has the input field and the buttons,
//! and `rows` shows the output.

mod rows;
#[cfg(test)]
mod tests;

use egui::text::{CCursor, CCursorRange};
use egui::{Align2, Event, Key, Modifiers, Rect, Role, TextEdit, TextStyle, Ui, WidgetInfo};
use lucide_icons::Icon;
use twinboard_configuration::system::run_control::RunControl;
use twinboard_configuration::system::{Action, Command, NodeName};
use twinboard_execution::trace::payload_preview;
use twinboard_execution::world::Snapshot;
use twinboard_messaging::program::console::{self, Line, Work};
use twinboard_messaging::text::{shortened, visible};

use self::rows::Notes;
use crate::gui::context::outbox::Outbox;
use crate::gui::context::view::ViewContext;
use crate::gui::style::theme;
use crate::gui::style::tokens::space;
use crate::gui::widgets::button::{self, Button};
use crate::gui::widgets::{controls, dialog};

/// This many lines are in the history.
const MAX_HISTORY: usize = 100;
/// This many lines can be kept as buttons.
const MAX_KEPT: usize = 12;
/// The most characters on a button.
const MAX_LABEL: usize = 28;

#[derive(Debug, Default)]
pub(crate) struct Console {
    typed: String,
    /// The lines that were run, oldest first. They are not saved, because they may have passwords.
    history: Vec<String>,
    /// The line of the history that the field shows, and what was typed before.
    recalled: Option<(usize, String)>,
    /// The lines that have a button.
    pub kept: Vec<String>,
    notes: Notes,
    /// The height of the buttons in the last frame.
    buttons_height: f32,
    /// Whether the field is to get the focus, because the tab was just opened.
    pub wants_focus: bool,
    /// Whether the user has pressed Escape since the field last had the focus.
    leaves_keys_to_lab: bool,
}

impl Console {
    /// The lines with a button, except those that have a password or a token.
    pub(crate) fn lines_to_save(&self) -> Vec<String> {
        self.kept.iter().filter(|line| !console::has_secrets(line)).cloned().collect()
    }

    /// Shows the tab in all of `ui`.
    pub(crate) fn show(&mut self, ui: &mut Ui, cx: &ViewContext, outbox: &Outbox) {
        let all = ui.available_rect_before_wrap();
        let field = all
            .with_min_y(all.bottom() - theme::sizes(ui).control - space::S)
            .with_max_y(all.bottom() - space::S);
        let buttons =
            field.with_min_y(field.top() - self.buttons_height - space::XS).with_max_y(field.top());
        controls::show_in(ui, "output", all.with_max_y(buttons.top() - space::XS), |ui| {
            rows::show(ui, cx, &mut self.notes);
        });
        let height =
            controls::show_in(ui, "buttons", buttons, |ui| self.show_buttons(ui, cx, outbox));
        if (std::mem::replace(&mut self.buttons_height, height) - height).abs() > 0.5 {
            ui.ctx().request_discard("the buttons of the console need another height");
        }
        self.show_field(ui, field, cx, outbox);
    }

    /// Shows the buttons of the running clients and of the kept lines, and returns their height.
    fn show_buttons(&mut self, ui: &mut Ui, snapshot: &Snapshot, outbox: &Outbox) -> f32 {
        let running = running(snapshot);
        if running.is_empty() && self.kept.is_empty() {
            return 0.0;
        }
        let mut clicked = None;
        let mut removed = None;
        let row = ui.horizontal_wrapped(|ui| {
            ui.spacing_mut().item_spacing = egui::Vec2::splat(space::XS);
            for (index, text) in self.kept.iter().enumerate() {
                let label = label(text);
                let button = Button::new(&label)
                    .icon(Icon::Play)
                    .named(format!("Run {label}"))
                    .hint(visible(text));
                if ui.push_id(index, |ui| button.clicked(ui)).inner {
                    clicked = Some(text.clone());
                }
                if Button::symbol(Icon::X, "Remove").of(&format!("the button {label}")).clicked(ui)
                {
                    removed = Some(index);
                }
            }
            for node in running {
                let stop = Button::new(format!("Stop {node}"))
                    .icon(Icon::Square)
                    .hint("It sends DISCONNECT (Ctrl+C)");
                let kill = Button::symbol(Icon::Zap, "Kill")
                    .of(node.as_str())
                    .hint("It sends no DISCONNECT, so the broker publishes its will message");
                for (button, action) in [(stop, Action::Stop), (kill, Action::Kill)] {
                    if button.clicked(ui) {
                        outbox.send(Command::Node { node: node.clone(), action });
                    }
                }
            }
        });
        if let Some(index) = removed {
            self.kept.remove(index);
        }
        if let Some(text) = clicked {
            self.run(&text, snapshot, outbox);
        }
        row.response.rect.height()
    }

    /// The line that *Keep as a button* would keep: the typed one, or else the last one that was run.
    fn line_to_keep(&self) -> Option<String> {
        let typed = self.typed.trim();
        let text = if typed.is_empty() { self.history.last()?.as_str() } else { typed };
        let can_keep = self.kept.len() < MAX_KEPT
            && !self.kept.iter().any(|kept| kept == text)
            && Line::parse(text).is_ok();
        if can_keep { Some(text.to_owned()) } else { None }
    }

    /// Whether the user types after a click has taken the focus from the field. The digits of a port
    /// would then click sensors. A space presses the button that has the focus.
    fn is_typing_beside_field(&self, ui: &Ui) -> bool {
        if self.leaves_keys_to_lab || ui.ctx().text_edit_focused() || dialog::is_open(ui) {
            return false;
        }
        let is_text = |event: &Event| matches!(event, Event::Text(text) if text != " ");
        ui.input(|input| input.events.iter().any(is_text))
    }

    /// Shows the input field with its three buttons, and handles its keys.
    fn show_field(&mut self, ui: &mut Ui, rect: Rect, snapshot: &Snapshot, outbox: &Outbox) {
        let to_keep = self.line_to_keep();
        let buttons = vec![
            Button::new("Run").of("the line"),
            Button::symbol(Icon::History, "Earlier line")
                .hint("Recall the previous command (Up)")
                .enabled(!self.history.is_empty()),
            Button::symbol(Icon::Pin, "Keep as a button")
                .hint("Save this command as a button, or the last command if the field is empty")
                .enabled(to_keep.is_some()),
        ];
        let place = rect.with_max_x(rect.right() - button::row_width(ui, &buttons) - space::S);
        let id = ui.scope_id().with("console");
        if self.is_typing_beside_field(ui) {
            ui.memory_mut(|memory| memory.request_focus(id));
        }
        // -1 recalls an earlier line, and 1 a later one.
        let mut history_step = 0;
        if ui.memory(|memory| memory.has_focus(id)) {
            let pressed =
                |key| i8::from(ui.input_mut(|input| input.consume_key(Modifiers::NONE, key)));
            history_step = pressed(Key::ArrowDown) - pressed(Key::ArrowUp);
            // Ctrl+C in the empty field stops the newest client, as in a terminal.
            if self.typed.is_empty()
                && ui.input(|input| input.events.contains(&Event::Copy))
                && let Some(node) = running(snapshot).pop()
            {
                outbox.send(Command::Node { node, action: Action::Stop });
            }
        }
        let edit = TextEdit::singleline(&mut self.typed)
            .id(id)
            .font(TextStyle::Monospace)
            .align(Align2::LEFT_CENTER);
        let edit = ui.put(place, edit.hint_text("mosquitto_pub -t …"));
        edit.widget_info(|| WidgetInfo::labeled(Role::TextInput, true, "Line of the console"));
        // On a touch screen, the focus would open a keyboard that covers the output.
        if std::mem::take(&mut self.wants_focus) && !theme::sizes(ui).is_touch() {
            edit.request_focus();
        }
        self.leaves_keys_to_lab |= ui.input(|input| input.key_pressed(Key::Escape));
        self.leaves_keys_to_lab &= !edit.has_focus();
        let responses = button::row_at_right(ui, id.with("buttons"), rect, buttons);
        let [runs, recalls, keeps] = [0, 1, 2].map(|index| responses[index].clicked());
        if runs || edit.lost_focus() && ui.input(|input| input.key_pressed(Key::Enter)) {
            let text = std::mem::take(&mut self.typed);
            self.run(text.trim(), snapshot, outbox);
            edit.request_focus();
        }
        if recalls || history_step != 0 {
            self.recall(history_step <= 0);
            let mut state = TextEdit::load_state(ui.ctx(), id).unwrap_or_default();
            state
                .cursor
                .set_char_range(Some(CCursorRange::one(CCursor::new(self.typed.chars().count()))));
            state.store(ui.ctx(), id);
            ui.ctx().request_repaint();
        }
        if keeps && let Some(line) = to_keep {
            self.kept.push(line);
        }
    }

    /// Shows the line before the present one in the field, or the one after it.
    fn recall(&mut self, is_earlier: bool) {
        let (index, typed) =
            self.recalled.take().unwrap_or_else(|| (self.history.len(), self.typed.clone()));
        let index = if is_earlier { index.saturating_sub(1) } else { index + 1 };
        self.typed = self.history.get(index).unwrap_or(&typed).clone();
        if index < self.history.len() {
            self.recalled = Some((index, typed));
        }
    }

    /// Adds a line to the history and starts its client. `clear`, help and errors are handled here.
    fn run(&mut self, text: &str, snapshot: &Snapshot, outbox: &Outbox) {
        self.recalled = None;
        if text.is_empty() {
            return;
        }
        self.history.retain(|old| old != text);
        self.history.push(text.to_owned());
        self.history.drain(..self.history.len().saturating_sub(MAX_HISTORY));
        match (console::help(text), Line::parse(text)) {
            _ if text == "clear" => self.notes.clear(snapshot),
            (Some(lines), _) => self.notes.add(snapshot, text, Ok(lines.join("\n"))),
            (None, Err(why)) => self.notes.add(snapshot, text, Err(why)),
            (None, Ok(_)) => {
                outbox.send(Command::Console(text.into()));
                if snapshot.run_status.as_ref().is_some_and(|run| !run.playing) {
                    outbox.send(Command::RunControl(RunControl::Play));
                }
            }
        }
        self.notes.scrolls = true;
    }
}

/// The clients that go on until they are stopped, oldest first.
fn running(snapshot: &Snapshot) -> Vec<NodeName> {
    let lasts = |line: &Line| !matches!(line.work, Work::Publish { count: 1, .. });
    let all = snapshot.lab.console.iter().filter(|run| lasts(&run.line));
    let all = all.filter(|run| {
        snapshot.program(&run.name).is_some_and(|(_, program)| program.run.is_alive())
    });
    all.map(|run| run.name.clone()).collect()
}

/// The text of a kept line's button: "lamp/set on", or "Subscribe to lamp/#".
fn label(text: &str) -> String {
    let label = match Line::parse(text).map(|line| line.work) {
        Ok(Work::Publish { message, .. }) => {
            format!("{} {}", message.topic, payload_preview(&message.payload))
        }
        Ok(Work::Subscribe(subscriber)) => format!("Subscribe to {}", subscriber.filters[0].0),
        Err(_) => text.to_owned(),
    };
    visible(shortened(&label, MAX_LABEL))
}
