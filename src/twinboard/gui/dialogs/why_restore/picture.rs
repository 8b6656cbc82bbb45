//! Paints where the states came from. Each [`Row`] has its source at the left, and an arrow to its
//! tiles in the card of their program, so no two arrows cross.
//!
//! ```text
//! [ Board 1's broker      ]  sensors/card1   +-----------------------------+
//! [ queued for the bridge ] ---------------> | [1] [2] [3]  Card 2 monitor |
//! ```
//!
//! On a phone, the labels of an arrow are in its source, and a program's name is above its tiles.

use egui::{Align2, Color32, Rect, Response, Stroke, Ui, Vec2, pos2, vec2};
use lucide_icons::Icon;
use twinboard_execution::world::reading::recovery::{KeptAs, Source};
use twinboard_messaging::program::SensorState;

use super::rows::{Card, Row};
use crate::gui::boards::sensor::SensorFace;
use crate::gui::context::clock::Clock;
use crate::gui::context::truth::Accuracy;
use crate::gui::style::tokens::{NARROW, Palette, Sizes, radius, space};
use crate::gui::style::{text, theme};
use crate::gui::widgets::{controls, symbol};

/// From this width of the picture on, a tile has two lines. It is in points.
const ROOMY: f32 = 820.0;
/// A row has room for the six sensors of the dual board, and for half of them on a phone.
const TILES_PER_LINE: usize = 6;

/// The widths of the columns, and what else depends on the room; in points.
struct Layout {
    sizes: Sizes,
    is_narrow: bool,
    source: f32,
    arrow: f32,
    tiles: f32,
    tile_lines: u8,
    /// The space above and below each row.
    padding: f32,
}

impl Layout {
    fn new(ui: &Ui) -> Self {
        let width = ui.available_width();
        let is_narrow = ui.ctx().content_rect().width() < NARROW;
        let is_roomy = width >= ROOMY;
        // These are shares of the width. The rest is for the name of the program.
        let (source, arrow, tiles) = if is_narrow {
            (0.46, 0.06, 0.48)
        } else if is_roomy {
            (0.2, 0.16, 0.49)
        } else {
            (0.26, 0.17, 0.39)
        };
        Self {
            sizes: theme::sizes(ui),
            is_narrow,
            source: width * source,
            arrow: width * arrow,
            tiles: width * tiles,
            tile_lines: if is_roomy { 2 } else { 1 },
            padding: if is_roomy { space::XS } else { 1.0 },
        }
    }

    /// How many tiles of a row stand side by side, and the distances from one tile to the next.
    fn grid(&self, row: &Row) -> (usize, Vec2) {
        let room = self.tiles - space::XS;
        let width = |sensor| SensorFace::width(&flat(sensor), self.sizes, self.tile_lines);
        let widest = row.sensors.iter().map(width).fold(0.0, f32::max);
        let most = if self.is_narrow { TILES_PER_LINE / 2 } else { TILES_PER_LINE };
        let columns = text::how_many(room, widest + space::XS).clamp(1, most);
        let height = SensorFace::height(self.sizes, self.tile_lines);
        (columns, vec2(room / text::times(columns), height + space::XS))
    }

    fn tiles_height(&self, row: &Row) -> f32 {
        let (columns, step) = self.grid(row);
        step.y * text::times(row.sensors.len().div_ceil(columns)) - space::XS
    }

    /// The lines of a source below its place.
    fn details<'a>(&self, row: &'a Row) -> Vec<&'a str> {
        let mut details = vec![row.form];
        if self.is_narrow {
            details.extend(row.way.iter().map(String::as_str));
        }
        details
    }

    fn small_line(&self) -> f32 {
        (self.sizes.small * 1.2).ceil()
    }

    fn source_height(&self, row: &Row) -> f32 {
        let details = self.small_line() * text::times(self.details(row).len());
        self.sizes.line() + details + 2.0 * self.padding
    }

    fn row_height(&self, row: &Row) -> f32 {
        self.source_height(row).max(self.tiles_height(row)) + 2.0 * self.padding
    }
}

pub(super) fn show(ui: &mut Ui, cards: &[Card], clock: &Clock) {
    let layout = Layout::new(ui);
    for card in cards {
        show_card(ui, &layout, card, clock);
    }
}

fn show_card(ui: &mut Ui, layout: &Layout, card: &Card, clock: &Clock) {
    let palette = theme::palette(ui);
    let width = ui.available_width();
    let name_left = if layout.is_narrow { space::S } else { layout.tiles + layout.padding };
    let room = width - layout.source - layout.arrow - name_left - space::XS;
    let font = layout.sizes.bold_font();
    let name = ui.painter().layout(card.program.clone(), font, Color32::PLACEHOLDER, room);
    let heading = if layout.is_narrow { name.size().y + space::XS } else { 0.0 };
    let rows: f32 = card.rows.iter().map(|row| layout.row_height(row)).sum();
    let (id, whole) = ui.allocate_space(vec2(width, name.size().y.max(heading + rows)));
    let frame = whole.with_min_x(whole.left() + layout.source + layout.arrow);
    let painter = ui.painter();
    painter.rect_filled(frame, radius::M, palette.window);
    painter.rect_stroke(frame, radius::M, Stroke::new(1.0, palette.edge), egui::StrokeKind::Inside);
    let name_height = if layout.is_narrow { heading + space::XS } else { frame.height() };
    let name_at = frame.min + vec2(name_left, name_height / 2.0);
    text::put(painter, name_at, Align2::LEFT_CENTER, name, palette.text);

    let mut top = whole.top() + heading;
    for (index, row) in card.rows.iter().enumerate() {
        let rect = whole.with_min_y(top).with_max_y(top + layout.row_height(row));
        top = rect.bottom();
        let label = row.label(&card.program);
        let response = controls::name_painted(ui, id.with(index), rect, &label);
        if ui.is_rect_visible(rect) {
            paint_source(ui, layout, row, rect);
            paint_arrow(ui, layout, row, rect);
            paint_tiles(ui, layout, row, &response, clock);
        }
        response.on_hover_text(label);
    }
}

/// `rect` is the place of the whole row.
fn paint_source(ui: &Ui, layout: &Layout, row: &Row, rect: Rect) {
    let painter = ui.painter();
    let palette = theme::palette(ui);
    let sizes = layout.sizes;
    let (colour, fill) = colours(palette, &row.source);
    let size = vec2(layout.source, layout.source_height(row));
    let frame = Align2::LEFT_CENTER.anchor_size(rect.left_center(), size);
    painter.rect_filled(frame, radius::M, fill);
    let room = frame.shrink2(vec2(radius::S, layout.padding));
    let first_line = room.left_top() + vec2(0.0, sizes.line() / 2.0);
    let icon_font = sizes.icon_font();
    let indent = icon_font.size + space::XS;
    let centre = first_line + vec2(icon_font.size / 2.0, 0.0);
    text::icon(painter, centre, icon(&row.source), icon_font, colour);
    let place = text::line(painter, &row.place, sizes.bold_font(), room.width() - indent);
    text::put(painter, first_line + vec2(indent, 0.0), Align2::LEFT_CENTER, place, palette.text);
    let mut at = room.left_top() + vec2(0.0, sizes.line() - 1.0);
    for detail in layout.details(row) {
        let galley = text::line(painter, detail, sizes.small_font(), room.width());
        text::put(painter, at, Align2::LEFT_TOP, galley, colour);
        at.y += layout.small_line();
    }
}

/// `rect` is the place of the whole row.
fn paint_arrow(ui: &Ui, layout: &Layout, row: &Row, rect: Rect) {
    let painter = ui.painter();
    let (colour, _) = colours(theme::palette(ui), &row.source);
    let from = rect.left_center() + vec2(layout.source, 0.0);
    let to = from + vec2(layout.arrow + space::XS, 0.0);
    let is_dashed = matches!(row.source, Source::Missing | Source::Untraced);
    symbol::arrow(painter, from, to, Stroke::new(1.5, colour), is_dashed);
    if layout.is_narrow {
        return;
    }
    let above_and_below = [(Align2::CENTER_BOTTOM, -2.0), (Align2::CENTER_TOP, 2.0)];
    for (label, (anchor, offset)) in row.way.iter().zip(above_and_below) {
        let galley = text::line(painter, label, layout.sizes.small_font(), layout.arrow - space::S);
        text::put(painter, from + vec2(layout.arrow / 2.0, offset), anchor, galley, colour);
    }
}

/// `response` is that of the whole row.
fn paint_tiles(ui: &Ui, layout: &Layout, row: &Row, response: &Response, clock: &Clock) {
    let (columns, step) = layout.grid(row);
    let corner = pos2(
        response.rect.left() + layout.source + layout.arrow + space::XS,
        response.rect.center().y - layout.tiles_height(row) / 2.0,
    );
    for (index, sensor) in row.sensors.iter().enumerate() {
        let cell = vec2(text::times(index % columns), text::times(index / columns));
        let rect = Rect::from_min_size(corner + cell * step, step - Vec2::splat(space::XS));
        let face = SensorFace {
            has_newer_event: false,
            text_sizes: None,
            sensor: &flat(sensor),
            clock,
            old_since: None,
            accuracy: &Accuracy::Right,
            runs: true,
            sizes: layout.sizes,
        };
        face.paint(ui, &response.clone().with_new_rect(rect));
    }
}

/// The sensor as a flat tile, because it cannot be clicked here, and without the word for its
/// origin, which the arrow replaces.
fn flat(sensor: &SensorState) -> SensorState {
    SensorState { of: Some("".into()), message: None, unsent: false, ..sensor.clone() }
}

/// The colour and the fill of a source. Retained and queued messages have their colours of the map.
fn colours(palette: &Palette, source: &Source) -> (Color32, Color32) {
    match source {
        Source::Disk(_, kept) | Source::Broker(_, kept) => match kept {
            KeptAs::Retained => (palette.accent, palette.accent_fill),
            KeptAs::QueuedForProgram | KeptAs::QueuedForBridge => (palette.warn, palette.warn_fill),
            KeptAs::Unknown => (palette.weak, palette.board),
        },
        Source::Publisher(_) => (palette.good, palette.good_fill),
        _ => (palette.weak, palette.board),
    }
}

fn icon(source: &Source) -> Icon {
    match source {
        Source::Disk(..) => Icon::HardDrive,
        Source::Broker(..) => Icon::Database,
        Source::Publisher(_) => Icon::Send,
        Source::Default => Icon::RotateCcw,
        Source::Memory | Source::Changed => Icon::Cpu,
        Source::Missing | Source::Untraced => Icon::CircleDashed,
    }
}
