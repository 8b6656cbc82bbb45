//! Chooses what the window of a program shows: its sensors, or else its counts, or why it does not
//! run. The inspector shows the same body for the selected program.

use egui::{Label, RichText, Ui};
use lucide_icons::Icon;
use twinboard_configuration::system::{Action, Command};
use twinboard_execution::world::snapshot::RunState;

use super::program_window::{self, ProgramWindow};
use super::{numbers, sensors};
use crate::gui::context::outbox::{AppRequest, Outbox};
use crate::gui::parts::queue::Queue;
use crate::gui::style::theme;
use crate::gui::style::tokens::{radius, space};
use crate::gui::widgets::button::Button;

/// Shows a program's content, or why the program does not run.
pub(crate) fn show_content(ui: &mut Ui, window: &ProgramWindow<'_>, outbox: &Outbox) {
    ui.spacing_mut().item_spacing.y = space::XS;
    if window.runs() {
        program_window::head(ui, window, outbox);
        show_body(ui, window, outbox);
    } else {
        show_inactive(ui, window, outbox);
    }
}

/// Shows what a running program has below its heading and its buttons.
pub(crate) fn show_body(ui: &mut Ui, window: &ProgramWindow<'_>, outbox: &Outbox) {
    ui.spacing_mut().item_spacing.y = space::XS;
    if window.program.state.sensors().next().is_some() {
        sensors::show(ui, window, outbox);
    } else {
        numbers::show(ui, window, outbox);
    }
}

/// Shows why the program does not run, and a button to make it run.
fn show_inactive(ui: &mut Ui, window: &ProgramWindow<'_>, outbox: &Outbox) {
    let name = window.heading();
    let node = window.program.name.clone();
    let act = |action| Command::Node { node: node.clone(), action };
    let (reason, button, command) = match &window.program.run {
        _ if !window.power => {
            let on = Command::Power { board: window.board.clone(), on: true };
            (format!("{} has no power", window.board_title), "Power on", on)
        }
        RunState::Failed(reason) => {
            (format!("{name} failed: {reason}"), "Start", act(Action::Start))
        }
        RunState::Frozen => (format!("{name} is frozen"), "Thaw", act(Action::Thaw)),
        RunState::Killed => (format!("{name} was killed"), "Start", act(Action::Start)),
        RunState::Stopped | RunState::Running => {
            (format!("{name} is stopped"), "Start", act(Action::Start))
        }
    };
    let palette = theme::palette(ui);
    let rect = ui.available_rect_before_wrap();
    ui.painter().rect_filled(rect, radius::M, palette.board);
    ui.vertical_centered(|ui| {
        ui.add_space((rect.height() / 2.0 - 3.0 * space::L).max(space::S));
        ui.add(Label::new(RichText::new(reason).heading().color(palette.weak)).wrap());
        if let Some(queue) = Queue::of(window.cx, window.program) {
            ui.add(Label::new(queue.sentence(window.cx, window.program)).wrap());
        }
        ui.add_space(space::S);
        let icon = if window.power { Icon::Play } else { Icon::Power };
        if Button::primary(button).icon(icon).clicked(ui) {
            outbox.send(command);
            outbox.request(AppRequest::Reopen(node));
        }
    });
}
