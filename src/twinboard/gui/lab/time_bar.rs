//! Shows the control bar of a run in simulated time: play and pause, steps, speeds, and a slider
//! that can also go back in time. It reads the run's status, and sends [`RunControl`] commands.

use std::time::Duration;

use egui::{
    Align, Layout, Rangef, Rect, RichText, Slider, Stroke, Ui, UiBuilder, WidgetInfo, vec2,
};
use lucide_icons::Icon;
use twinboard_configuration::system::Command;
use twinboard_configuration::system::run_control::{MarkKind, RunControl, RunStatus, Speed};

use super::regions::paint_bar;
use crate::gui::context::outbox::Outbox;
use crate::gui::style::theme;
use crate::gui::style::tokens::space;
use crate::gui::widgets::button::{self, Button};

/// From this width on, the bar has the buttons that step; in points. A narrower one has them in a menu.
const WIDTH_FOR_STEPS: f32 = 640.0;
/// From this width on, the bar also has the speeds and the texts of all buttons; in points.
const WIDTH_FOR_ALL: f32 = 1100.0;

/// The warning on everything that goes back in time.
const BRANCH_HINT: &str = "If you go back and then click something, the run continues from there, and its later \
     events are discarded";

/// A dialog that the bar opens.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Dialog {
    SaveRun,
    WhatIf,
}

/// The buttons that step, with their hints and whether they go back.
const STEPS: [(Icon, &str, RunControl, &str, bool); 4] = [
    (
        Icon::SkipBack,
        "Previous event",
        RunControl::PreviousEntry,
        "Go back to the previous event on the timeline",
        true,
    ),
    (
        Icon::StepBack,
        "One step back",
        RunControl::Back,
        "Go back by one packet, disk write or action",
        true,
    ),
    (
        Icon::StepForward,
        "One step forward",
        RunControl::Forward,
        "Run to the next packet, disk write or action",
        false,
    ),
    (
        Icon::SkipForward,
        "Next event",
        RunControl::NextEntry,
        "Run to the next event on the timeline, at most one minute",
        false,
    ),
];

const DIALOGS: [(Icon, &str, Dialog, &str); 2] = [
    (
        Icon::FlaskConical,
        "What if…",
        Dialog::WhatIf,
        "See what a killed broker or a cut bridge would lose at this moment",
    ),
    (Icon::Link, "Save run…", Dialog::SaveRun, "Save this run, to replay or to share it"),
];

/// Shows the bar in `rect`. Returns the dialog that the user wants to see.
pub(super) fn show(ui: &mut Ui, rect: Rect, status: &RunStatus, outbox: &Outbox) -> Option<Dialog> {
    let send = |control| outbox.send(Command::RunControl(control));
    paint_bar(ui, rect, theme::palette(ui).card, rect.top() + 0.5);
    let has_steps = rect.width() >= WIDTH_FOR_STEPS;
    let has_all = rect.width() >= WIDTH_FOR_ALL;
    let room = rect.shrink2(vec2(space::S, 0.0));
    let id = ui.scope_id().with("time bar");
    let dialogs = DIALOGS.map(|(icon, text, _, hint)| {
        Button::quiet(text).of("").icon(icon).hint(hint).with_text(has_all)
    });
    let mut right = Vec::from(dialogs);
    if !has_all {
        right.push(Button::symbol(Icon::Ellipsis, "More about the time"));
    }
    let left = room.with_max_x(room.right() - button::row_width(ui, &right) - space::S);
    let mut row =
        ui.new_child(UiBuilder::new().max_rect(left).layout(Layout::left_to_right(Align::Center)));
    row.spacing_mut().item_spacing.x = space::XS;
    let (button, control) = if status.playing {
        (Button::new("Pause").icon(Icon::Pause), RunControl::Pause)
    } else {
        (Button::primary("Play").icon(Icon::Play), RunControl::Play)
    };
    if button.with_text(false).of("the run").clicked(&mut row) {
        send(control);
    }
    if has_steps {
        show_steps(&mut row, Button::symbol, send);
    }
    if has_all {
        show_speeds(&mut row, status, send);
    }
    row.add_space(space::S);
    show_time_slider(&mut row, status, has_steps, send);
    let responses = button::row_at_right(ui, id, room, right);
    if let Some(more) = responses.get(DIALOGS.len()) {
        button::menu(more, 330.0, |ui| {
            show_steps(ui, |icon, text| Button::item(text).icon(icon), send);
            ui.horizontal_wrapped(|ui| show_speeds(ui, status, send));
        });
    }
    DIALOGS
        .iter()
        .zip(responses)
        .find(|(_, response)| response.clicked())
        .map(|((.., dialog, _), _)| *dialog)
}

fn show_steps(
    ui: &mut Ui,
    button: fn(Icon, &'static str) -> Button<'static>,
    send: impl Fn(RunControl),
) {
    for (icon, text, control, hint, goes_back) in STEPS {
        let hint = if goes_back { format!("{hint}.\n{BRANCH_HINT}.") } else { hint.to_owned() };
        if button(icon, text).hint(hint).clicked(ui) {
            send(control);
        }
    }
}

fn show_speeds(ui: &mut Ui, status: &RunStatus, send: impl Fn(RunControl)) {
    let mut speed = status.speed;
    if button::choices(ui, &mut speed, Speed::ALL.map(|speed| (speed, speed.name()))) {
        send(RunControl::Speed(speed));
    }
}

/// The slider, and the time as text.
fn show_time_slider(ui: &mut Ui, status: &RunStatus, is_exact: bool, send: impl Fn(RunControl)) {
    let simulated = status.known_until.as_secs_f64();
    let mut at = status.at.as_secs_f64();
    // The text has a fixed width, so that the slider does not move.
    let text_width = theme::sizes(ui).text * if is_exact { 15.0 } else { 4.5 };
    ui.spacing_mut().slider_width = (ui.available_width() - text_width).max(space::XL);
    let palette = theme::palette(ui);
    ui.visuals_mut().widgets.inactive.bg_fill = palette.button;
    let slider = Slider::new(&mut at, 0.0..=simulated).show_value(false).smart_aim(false);
    let slider = slider.handle_shape(egui::style::HandleShape::Rect { aspect_ratio: 0.4 });
    let slider = ui.add(slider.trailing_fill(true)).on_hover_text(format!(
        "Go to any time in the {simulated:.3} s that are simulated so far.\n{BRANCH_HINT}."
    ));
    show_marks(ui, slider.rect, status);
    slider.widget_info(|| WidgetInfo::slider(true, at, "Time of the run"));
    // `changed` is false if the slider only rounded the value.
    if slider.changed()
        && let Ok(at) = Duration::try_from_secs_f64(at)
    {
        send(RunControl::Jump(at.min(status.known_until)));
    }
    let behind = status.is_behind();
    let colour = if behind { palette.warn } else { palette.text };
    let text = if is_exact && !status.playing {
        time_text(status)
    } else {
        format!("{:.1} s", status.at.as_secs_f64())
    };
    let time = ui.label(RichText::new(text).monospace().color(colour));
    let mut hint =
        format!("Step {} of {}, seed {}", status.position, status.known_position, status.seed);
    if let Some((done, all)) = status.script {
        hint = format!("{hint}; {done} of {all} steps of the script are done");
    }
    if behind {
        hint = format!("{hint}.\n{BRANCH_HINT}");
    }
    time.on_hover_text(format!("{hint}."));
}

/// Marks the clicks, faults and broken promises below the slider. Their heights differ, too.
fn show_marks(ui: &Ui, slider: Rect, status: &RunStatus) {
    let palette = theme::palette(ui);
    let simulated = status.known_until.as_secs_f32();
    if status.known_until.is_zero() {
        return;
    }
    // The handle stays inside the slider, so its middle does not reach the ends.
    let range = slider.x_range().shrink(slider.height() / 2.5);
    for mark in &*status.marks {
        let (colour, height) = match mark.kind {
            MarkKind::Click => (palette.accent, 4.0),
            MarkKind::Fault => (palette.warn, 7.0),
            MarkKind::Breach => (palette.bad, 10.0),
        };
        let x = range.min + range.span() * (mark.at.as_secs_f32() / simulated).min(1.0);
        let y = Rangef::new(slider.bottom() - height, slider.bottom());
        ui.painter().vline(x, y, Stroke::new(1.5, colour));
    }
}

/// "12.345678 s of 60.000 s".
fn time_text(status: &RunStatus) -> String {
    let at = status.at.as_secs_f64();
    let simulated = status.known_until.as_secs_f64();
    if status.is_behind() { format!("{at:.6} s of {simulated:.3} s") } else { format!("{at:.6} s") }
}
