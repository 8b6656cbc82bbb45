//! Draws the window of a program that has sensors: its own, and below them those whose states it
//! has received, grouped by board. The captions and totals stay visible at every window size.

use egui::{Align2, ScrollArea, Ui, Vec2, pos2, vec2};
use twinboard_configuration::system::Command;
use twinboard_execution::world::snapshot::ProgramView;
use twinboard_messaging::program::SensorState;

use super::program_window::{self, ProgramWindow};
use super::sensor::SensorFace;
use crate::gui::context::outbox::Outbox;
use crate::gui::style::text::{how_many, times};
use crate::gui::style::tokens::{Sizes, space};
use crate::gui::style::{text, theme};
use crate::gui::texts::names;
use crate::gui::widgets::controls;

/// The greatest height of a sensor, in points, before its window is enlarged.
const MAX_HEIGHT: f32 = 200.0;
/// In a larger window than this, the sensors and their texts grow with it; in points.
const USUAL_SIZE: Vec2 = vec2(640.0, 440.0);
/// The least width of a sensor, in points. Three of them fit into the narrowest window.
const MIN_WIDTH: f32 = 88.0;
/// The greatest number of sensors side by side.
const IN_A_ROW: usize = 3;

/// A board and its sensors. The board is `None` for the program's own sensors.
type Group<'a> = (Option<&'a str>, Vec<&'a SensorState>);

fn groups(program: &ProgramView) -> Vec<Group<'_>> {
    let mut groups: Vec<Group<'_>> = Vec::new();
    for sensor in program.state.own_sensors.iter().chain(&program.state.remote_sensors) {
        match groups.iter_mut().find(|(board, _)| *board == sensor.of.as_deref()) {
            Some((_, sensors)) => sensors.push(sensor),
            None => groups.push((sensor.of.as_deref(), vec![sensor])),
        }
    }
    groups
}

/// How many rows of sensors there are, and the height of the captions and gaps between them.
fn rows(groups: &[Group<'_>], in_a_row: usize, sizes: Sizes) -> (f32, f32) {
    let rows = times(groups.iter().map(|(_, sensors)| sensors.len().div_ceil(in_a_row)).sum());
    let captions = times(groups.iter().filter(|(board, _)| board.is_some()).count());
    (rows, captions * (sizes.small + space::S) + (rows - 1.0) * space::XS)
}

/// The least height in which a program shows all its sensors, or its numbers; in points.
pub(crate) fn least_height(program: &ProgramView, sizes: Sizes) -> f32 {
    let groups = groups(program);
    if groups.is_empty() {
        return program.setup.facts.window.least.1.into();
    }
    let (rows, between) = rows(&groups, IN_A_ROW, sizes);
    sizes.control + sizes.line() + 2.0 * space::XS + between + rows * SensorFace::height(sizes, 3)
}

/// Shows the program in all of `ui`.
pub(super) fn show(ui: &mut Ui, window: &ProgramWindow<'_>, outbox: &Outbox) {
    let sizes = theme::sizes(ui);
    let groups = groups(window.program);
    let all = ui.available_rect_before_wrap();
    let (body, totals) = all.split_top_bottom_at_y(all.bottom() - sizes.line());
    let body = body.with_max_y(body.bottom() - space::XS);
    // Few steps keep the number of font sizes small.
    let scale = (((body.size() / USUAL_SIZE).min_elem() * 4.0).floor() / 4.0).max(1.0);
    let sizes = sizes.scaled(scale);
    let in_a_row = how_many(body.width() + space::XS, MIN_WIDTH + space::XS).min(IN_A_ROW);
    let (rows, between) = rows(&groups, in_a_row, sizes);
    // In a lower window, the sensors have fewer lines.
    let full = SensorFace::height(sizes, 3);
    // Room for a note is kept free, so that the sensors do not move when one comes.
    let for_notes =
        (body.height() - between - rows * full).clamp(0.0, 2.0 * theme::sizes(ui).line());
    let height = ((body.height() - between - for_notes) / rows)
        .floor()
        .clamp(SensorFace::height(sizes, 1).max(sizes.target), MAX_HEIGHT * scale);
    controls::show_in(ui, "sensors", body, |ui| {
        ScrollArea::vertical().auto_shrink(false).min_scrolled_height(0.0).show(ui, |ui| {
            for (board, sensors) in &groups {
                if let Some(board) = board {
                    caption(ui, window, board, sensors, sizes);
                }
                for row in sensors.chunks(in_a_row) {
                    let columns = sensors.len().min(in_a_row);
                    show_row(ui, window, row, columns, height, sizes, outbox);
                }
            }
            program_window::show_notes(ui, &program_window::notes(window));
        });
    });
    program_window::totals(ui, window, totals);
}

/// Shows the line above the sensors of another board: "Received from Board 1".
fn caption(
    ui: &mut Ui,
    window: &ProgramWindow<'_>,
    board: &str,
    sensors: &[&SensorState],
    sizes: Sizes,
) {
    let palette = theme::palette(ui);
    let board = text::capitalized(&names::board(&window.cx.system, board));
    let (texts, colour) = if sensors.iter().any(|sensor| window.old_since(sensor).is_some()) {
        let old =
            ["Received from", "From"].map(|from| format!("{from} {board}: may be out of date"));
        (old.to_vec(), palette.warn)
    } else if sensors.iter().all(|sensor| sensor.is_not_confirmed()) {
        let texts = ["Received from", "From"].map(|from| format!("{from} {board}: not confirmed"));
        (texts.to_vec(), palette.text)
    } else {
        (vec![format!("Received from {board}")], palette.weak)
    };
    let (id, rect) = ui.allocate_space(vec2(ui.available_width(), sizes.small + space::XS));
    let galley = text::longest(ui.painter(), &texts, sizes.small_font(), rect.width());
    text::put(ui.painter(), rect.left_bottom(), Align2::LEFT_BOTTOM, galley, colour);
    controls::name_painted(ui, id, rect, &texts[0]);
}

/// Shows one row of sensors. A click on a button sends the command that toggles its sensor.
fn show_row(
    ui: &mut Ui,
    window: &ProgramWindow<'_>,
    sensors: &[&SensorState],
    columns: usize,
    height: f32,
    sizes: Sizes,
    outbox: &Outbox,
) {
    let (id, row) = ui.allocate_space(vec2(ui.available_width(), height));
    let step = (row.width() + space::XS) / times(columns);
    for (index, sensor) in sensors.iter().enumerate() {
        let corner = pos2(row.left() + step * times(index), row.top());
        let rect = egui::Rect::from_min_size(corner, vec2(step - space::XS, height));
        let face = SensorFace {
            sensor,
            clock: &window.cx.clock,
            old_since: window.old_since(sensor),
            accuracy: &window.cx.accuracies().get(&window.program.name, &sensor.name),
            runs: true,
            sizes,
        };
        if face.show(ui, id.with(index), rect, &face.label()).clicked() {
            let program = window.program.name.clone();
            let sensor = sensor.name.clone();
            outbox.send(Command::Toggle { program, sensor });
        }
    }
}
