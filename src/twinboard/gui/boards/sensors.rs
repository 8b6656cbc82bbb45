//! Draws the window of a program that has sensors: its own, and below them those whose states it
//! has received, grouped by board. The tiles fill the window, and their texts grow with it.

use egui::{Align2, Rect, ScrollArea, Ui, Vec2, pos2, vec2};
use twinboard_configuration::system::Command;
use twinboard_execution::world::snapshot::ProgramView;
use twinboard_messaging::program::SensorState;
use twinboard_messaging::program::state::DoubtReason;

use super::foot;
use super::program_window::{self, ProgramWindow};
use super::sensor::{SensorFace, TextSizes, has_newer_event};
use crate::gui::context::outbox::Outbox;
use crate::gui::style::text::{how_many, times};
use crate::gui::style::tokens::{Sizes, space};
use crate::gui::style::{text, theme};
use crate::gui::texts::names;
use crate::gui::widgets::controls;

/// The font size of a state, as a part of the width and the height that the window has for each tile.
const STATE_PART: Vec2 = vec2(0.27, 0.34);
/// *A+* enlarges the states by this factor, as far as the larger captions leave room.
const ENLARGED_STATE: f32 = 1.15;
/// A window that is as high as this many lines has two rows for its last line.
const HIGH_WINDOW: f32 = 19.0;
/// The distance between two rows, in points.
pub(super) const ROW_GAP: f32 = 2.0;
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

fn caption_height(sizes: Sizes) -> f32 {
    (sizes.small * 1.25).ceil()
}

/// How many rows of sensors there are, and the height of the captions and gaps between them.
fn rows(groups: &[Group<'_>], in_a_row: usize, sizes: Sizes) -> (f32, f32) {
    let rows = times(groups.iter().map(|(_, sensors)| sensors.len().div_ceil(in_a_row)).sum());
    let captions = times(groups.iter().filter(|(board, _)| board.is_some()).count());
    let gaps = (captions + times(groups.len()) - 1.0) * ROW_GAP;
    let row_gaps = (rows - times(groups.len())) * space::XS;
    (rows, captions * caption_height(sizes) + gaps + row_gaps)
}

/// The least height in which a program shows all its sensors, or its numbers; in points.
pub(crate) fn least_height(program: &ProgramView, sizes: Sizes) -> f32 {
    let groups = groups(program);
    if groups.is_empty() {
        return program.setup.facts.window.least.1.into();
    }
    let (rows, between) = rows(&groups, IN_A_ROW, sizes);
    let tile = TextSizes::new(sizes.heading, true, sizes).tile_height().ceil();
    sizes.control + sizes.line() + 2.0 * ROW_GAP + between + rows * tile
}

/// The size of the tiles of one window.
#[derive(Clone, Copy)]
struct Tiles {
    in_a_row: usize,
    height: f32,
    texts: TextSizes,
    sizes: Sizes,
}

impl Tiles {
    /// The largest tiles that fit into `body`. Their states depend on the size of the whole window,
    /// which *A+* does not change on the screen.
    fn new(ui: &Ui, window: &ProgramWindow<'_>, groups: &[Group<'_>], body: Rect) -> Self {
        let sizes = window.sizes(ui);
        let longest = groups.iter().map(|(_, sensors)| sensors.len()).max().unwrap_or(1);
        let fitting = how_many(body.width() + space::XS, MIN_WIDTH + space::XS);
        let in_a_row = fitting.min(IN_A_ROW).min(longest);
        let (rows, between) = rows(groups, in_a_row, sizes);
        let program = window.program;
        let has_notes = window.is_in_lab
            || !program.state.own_sensors.is_empty()
            || program.setup.heartbeats.are_expected();
        let texts = |state| TextSizes::new(state, has_notes, theme::sizes(ui));
        let least = theme::sizes(ui).text;
        let height = ((body.height() - between) / rows).floor();
        let height = height.max(texts(least).tile_height()).max(sizes.target);

        let zoom = ui.ctx().zoom_factor();
        let whole = ui.max_rect().size() + theme::window_frame().total_margin().sum();
        let wanted = (whole / vec2(times(in_a_row), rows) * STATE_PART).min_elem()
            * if theme::is_enlarged(ui.ctx()) { ENLARGED_STATE } else { 1.0 };
        // Steps of two pixels keep the number of font sizes small.
        let step = 2.0 / zoom;
        let mut state = (wanted / step).floor() * step;
        while state > least && texts(state).tile_height() > height {
            state -= step;
        }
        Self { in_a_row, height, texts: texts(state.max(least)), sizes: theme::sizes(ui) }
    }
}

/// Shows the program in the rest of `ui`.
pub(super) fn show(ui: &mut Ui, window: &ProgramWindow<'_>, outbox: &Outbox) {
    let sizes = window.sizes(ui);
    let groups = groups(window.program);
    let all = ui.available_rect_before_wrap();
    let is_high = ui.max_rect().height() >= HIGH_WINDOW * sizes.line();
    let foot_height = sizes.line() * if is_high { 2.0 } else { 1.0 };
    let (body, foot) = all.split_top_bottom_at_y(all.bottom() - foot_height);
    let body = body.with_max_y(body.bottom() - ROW_GAP);
    let tiles = Tiles::new(ui, window, &groups, body);
    controls::show_in(ui, "sensors", body, |ui| {
        ui.spacing_mut().item_spacing.y = ROW_GAP;
        ScrollArea::vertical().auto_shrink(false).min_scrolled_height(0.0).show(ui, |ui| {
            for (board, sensors) in &groups {
                if let Some(board) = board {
                    caption(ui, window, board, sensors, sizes);
                }
                show_group(ui, window, sensors, tiles, outbox);
            }
        });
    });
    foot::show(ui, window, foot, sizes);
}

/// Lists the program's notes in full. Only the inspector has room for that.
pub(crate) fn show_notes(ui: &mut Ui, window: &ProgramWindow<'_>) {
    if groups(window.program).is_empty() {
        return;
    }
    for note in program_window::notes(window) {
        controls::status(ui, note.level, &note.texts[0]);
    }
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
    let (texts, colour) = if let Some(old) =
        sensors.iter().find(|it| window.old_since(it).is_some())
    {
        let reason = match window.program.state.doubt(old).map(|doubt| doubt.reason) {
            Some(DoubtReason::BridgeIsDown) => ", because the bridge is down",
            Some(DoubtReason::NoHeartbeat) => ", because no heartbeat comes",
            Some(DoubtReason::Offline) | None => "",
        };
        let short = format!("From {board}: may be out of date");
        let long = format!("Received from {board}: may be out of date{reason}");
        (
            vec![long, format!("{short}{reason}"), short, "May be out of date".to_owned()],
            palette.warn,
        )
    } else if sensors.iter().all(|sensor| sensor.is_not_confirmed()) {
        let texts = ["Received from", "From"].map(|from| format!("{from} {board}: not confirmed"));
        (texts.to_vec(), palette.text)
    } else {
        (vec![format!("Received from {board}"), board], palette.weak)
    };
    let (id, rect) = ui.allocate_space(vec2(ui.available_width(), caption_height(sizes)));
    let galley = text::longest(ui.painter(), &texts, sizes.small_font(), rect.width());
    text::put(ui.painter(), rect.left_bottom(), Align2::LEFT_BOTTOM, galley, colour);
    controls::name_painted(ui, id, rect, &texts[0]);
}

/// Shows the sensors of one board. A click on a button sends the command that toggles its sensor.
fn show_group(
    ui: &mut Ui,
    window: &ProgramWindow<'_>,
    sensors: &[&SensorState],
    tiles: Tiles,
    outbox: &Outbox,
) {
    let columns = sensors.len().min(tiles.in_a_row);
    let step = vec2((ui.available_width() + space::XS) / times(columns), tiles.height + space::XS);
    let height = step.y * times(sensors.len().div_ceil(columns)) - space::XS;
    let (id, all) = ui.allocate_space(vec2(ui.available_width(), height));
    for (index, sensor) in sensors.iter().enumerate() {
        let corner = pos2(
            all.left() + step.x * times(index % columns),
            all.top() + step.y * times(index / columns),
        );
        let rect = Rect::from_min_size(corner, step - Vec2::splat(space::XS));
        let face = SensorFace {
            sensor,
            clock: &window.cx.clock,
            old_since: window.old_since(sensor),
            accuracy: &window.accuracy(sensor),
            runs: true,
            has_newer_event: has_newer_event(&window.program.state, sensor),
            sizes: tiles.sizes,
            text_sizes: Some(tiles.texts),
        };
        if face.show(ui, id.with(index), rect, &face.label()).clicked() {
            let program = window.program.name.clone();
            let sensor = sensor.name.clone();
            outbox.send(Command::Toggle { program, sensor });
        }
    }
}
