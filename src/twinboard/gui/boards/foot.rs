//! Shows the line at the bottom of a window with sensors. It says what the program did last, unless
//! it is in trouble or waits for something. A display also has its totals there.

use egui::text::LayoutJob;
use egui::{Align2, Rect, Ui};
use twinboard_messaging::program::SensorState;

use super::activity::Activity;
use super::program_window::{self, Note, ProgramWindow};
use super::sensor::state_text;
use crate::gui::style::tokens::{Sizes, space};
use crate::gui::style::{text, theme};
use crate::gui::texts::event_text::{self, Level};
use crate::gui::widgets::controls;

/// Shows the line in `rect`. If that has room for several rows, a long text wraps.
pub(super) fn show(ui: &Ui, window: &ProgramWindow<'_>, mut rect: Rect, sizes: Sizes) {
    let id = ui.scope_id().with("foot");
    let painter = ui.painter();
    let palette = theme::palette(ui);
    if window.program.state.own_sensors.is_empty() {
        let totals = totals(window);
        let galley = text::longest(painter, &totals, sizes.bold_font(), rect.width() / 2.0);
        let place =
            text::put(painter, rect.right_center(), Align2::RIGHT_CENTER, galley, palette.text);
        controls::name_painted(ui, id.with("totals"), place, &totals[0]);
        rect.max.x = place.left() - space::M;
    }
    let notes = program_window::notes(window);
    let Some((texts, level)) = line(window, &notes) else { return };
    let colour = event_text::colour(palette, level);
    let layout = |words: &String| {
        let mut job = LayoutJob::simple(words.clone(), sizes.font(), colour, rect.width());
        job.wrap.max_rows = text::how_many(rect.height(), sizes.line() - 1.0);
        painter.layout_job(job)
    };
    let fitting = texts.iter().map(layout).find(|galley| !galley.elided);
    let Some(galley) = fitting.or_else(|| texts.last().map(layout)) else { return };
    text::put(painter, rect.left_center(), Align2::LEFT_CENTER, galley, colour);
    let others = notes.iter().map(|note| &note.texts[0]).filter(|note| **note != texts[0]);
    let all: Vec<_> = [&texts[0]].into_iter().chain(others).map(String::as_str).collect();
    controls::name_painted(ui, id, rect, &all.join("\n")).on_hover_ui(|ui| {
        ui.set_max_width(ui.ctx().content_rect().width() - space::XL);
        ui.label(all.join("\n"));
    });
}

/// The texts of the line, from the longest to the shortest. An ignored message gives way to the next change.
fn line(window: &ProgramWindow<'_>, notes: &[Note]) -> Option<(Vec<String>, Level)> {
    let activity = Activity::of(window.program);
    let changed_at = activity.as_ref().map(|activity| activity.at);
    // The inspector lists the notes below this line.
    let current = notes.iter().find(|note| note.at.is_none_or(|at| Some(at) >= changed_at));
    if let Some(note) = current.filter(|_| !window.is_in_lab) {
        return Some((note.texts.clone(), note.level));
    }
    let Activity { at, texts } = activity?;
    let time = window.cx.clock.hms(at);
    // What has happened matters more than when.
    let with_times = texts.into_iter().flat_map(|text| [format!("{time}  {text}"), text]);
    Some((with_times.collect(), Level::Normal))
}

/// "1 KO, 5 OK", and a shorter form with only the worst.
fn totals(window: &ProgramWindow<'_>) -> [String; 2] {
    let is_old =
        |sensor: &&SensorState| sensor.is_source_gone() || window.old_since(sensor).is_some();
    let (old, current): (Vec<_>, Vec<_>) = window.program.state.sensors().partition(is_old);
    let count = |state| current.iter().filter(|sensor| sensor.state == state).count();
    let old_text = match old.iter().filter(|sensor| sensor.state == Some(false)).count() {
        0 => "out of date".to_owned(),
        failed => format!("out of date ({failed} {})", state_text(Some(false))),
    };
    let counts = [
        (count(Some(false)), state_text(Some(false))),
        (old.len(), &old_text),
        (count(None), "unknown"),
        (count(Some(true)), state_text(Some(true))),
    ];
    let present = counts.into_iter().filter(|(count, _)| *count > 0);
    let parts: Vec<_> = present.map(|(count, words)| format!("{count} {words}")).collect();
    [parts.join(", "), parts.first().cloned().unwrap_or_default()]
}
