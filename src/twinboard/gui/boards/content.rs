//! Chooses what the window of a program shows: its sensors, or else its counts, or why it does not
//! run. The inspector shows the same body for the selected program.

use egui::text::LayoutJob;
use egui::{Align, Align2, FontId, TextFormat, Ui, pos2};
use lucide_icons::Icon;
use twinboard_configuration::system::{Action, Command};
use twinboard_execution::world::snapshot::RunState;

use super::program_window::{self, ProgramWindow};
use super::{numbers, sensors};
use crate::gui::context::outbox::{AppRequest, Outbox};
use crate::gui::parts::queue::Queue;
use crate::gui::style::text::how_many;
use crate::gui::style::theme;
use crate::gui::style::tokens::{radius, space};
use crate::gui::widgets::button::Button;
use crate::gui::widgets::controls;

/// Shows a program's content, or why the program does not run.
pub(crate) fn show_content(ui: &mut Ui, window: &ProgramWindow<'_>, outbox: &Outbox) {
    ui.spacing_mut().item_spacing.y = sensors::ROW_GAP;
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
    let sizes = window.sizes(ui);
    let rect = ui.available_rect_before_wrap();
    ui.painter().rect_filled(rect, radius::M, palette.board);
    let icon = if window.power { Icon::Play } else { Icon::Power };
    let button = Button::primary(button).icon(icon).sized(sizes);
    // The button is always in view, and the texts get the room above it.
    let room = rect.shrink(space::XS);
    let middle = room.center().y + 2.0 * sizes.line();
    let top = middle.min(room.bottom() - sizes.control);
    let above = room.with_max_y(top - space::S);
    let detail = if window.successor().is_some() {
        Some("Your client has taken its place.".to_owned())
    } else if window.cx.is_successor_offline(&node) {
        Some("Your client in its place is offline.".to_owned())
    } else {
        Queue::of(window.cx, window.program).map(|it| it.sentence(window.cx, window.program))
    };
    let layout = |font: FontId| {
        let mut text = LayoutJob::default();
        text.wrap.max_width = above.width();
        text.wrap.max_rows = how_many(above.height(), font.size * 1.25);
        text.halign = Align::Center;
        text.append(&reason, 0.0, TextFormat::simple(font, palette.weak));
        if let Some(detail) = &detail {
            text.append(
                &format!("\n{detail}"),
                0.0,
                TextFormat::simple(sizes.font(), palette.text),
            );
        }
        ui.painter().layout_job(text)
    };
    let large = layout(sizes.heading_font());
    let galley = if large.elided { layout(sizes.bold_font()) } else { large };
    let corner = pos2(above.center().x, (above.bottom() - galley.size().y).max(above.top()));
    ui.painter().galley(corner, galley, palette.text);
    let id = ui.scope_id().with("inactive");
    for (index, words) in [&reason].into_iter().chain(&detail).enumerate() {
        controls::name_painted(ui, id.with(index), above, words).on_hover_text(&reason);
    }
    let place = Align2::CENTER_TOP.anchor_size(pos2(room.center().x, top), button.size(ui));
    if button.show_at(ui, id, place).clicked() {
        outbox.send(command);
        outbox.request(AppRequest::Reopen(node));
    }
}
