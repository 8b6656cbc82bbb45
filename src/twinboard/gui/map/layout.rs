//! Computes the rectangles of the cards on the map.
//!
//! [`Grid::plans`] proposes arrangements of the boards. [`Layout::update`] chooses one, and the
//! largest [`Look`] with which the cards fit. The choice is kept until the system or the room
//! changes, so that nothing moves while the user watches.

use egui::{Pos2, Rangef, Rect, Ui, Vec2, pos2, vec2};
use twinboard_messaging::program::SensorName;

use super::board::BoardCard;
use super::cards::{Cards, Style};
use super::cluster::network;
use super::grid::{Cell, Grid, Structure};
use super::look::{Detail, Look};
use super::node::NodeCard;
use super::{LABEL_ROOM, diagram, wires};
use crate::gui::style::text::{how_many, times};
use crate::gui::style::tokens::{NARROW, Sizes, space};

/// The least and the greatest width of a card, in points.
const WIDTHS: Rangef = Rangef { min: 222.0, max: 620.0 };
/// The least width of a card in a lesson, where it has no buttons; in points.
const LESSON_WIDTH: f32 = 174.0;
/// The greatest width of a board between wires, in points.
const WIRED_WIDTH: f32 = 360.0;
/// The least width of a tile, in points.
const TILE_WIDTH: f32 = 150.0;
/// The distance between two boards that leaves room for the label of a wire, in points.
const GUTTER: Rangef = Rangef { min: 112.0, max: 220.0 };

/// The room that the map has.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(crate) struct Room {
    pub width: f32,
    /// The cards are enlarged only while the map stays below `min`, and they show less to keep it below `max`.
    pub heights: Rangef,
}

/// What a layout is made for.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(super) struct Conditions {
    pub room: Room,
    pub sizes: Sizes,
    /// Whether boards may be added.
    pub can_grow: bool,
    /// Whether programs have windows of their own.
    pub has_windows: bool,
    /// Whether *A+* is on.
    pub is_enlarged: bool,
    /// Whether the map is that of a lesson, which keeps the lines of its programs if it can.
    pub needs_programs: bool,
}

/// Where the columns of the boards are, in points.
#[derive(Debug, Clone, Copy)]
pub(super) struct Columns {
    pub left: f32,
    pub width: f32,
    /// From the left edge of a board to that of its neighbour.
    pub step: f32,
}

impl Columns {
    fn range(self, column: i16) -> Rangef {
        let left = (self.left + self.step * f32::from(column) / 2.0).floor();
        Rangef::new(left, left + self.width)
    }
}

impl Conditions {
    /// The distance of the cards from the edge of the map, and the least distance between two of them.
    fn gaps(self, style: Style) -> (Vec2, Vec2) {
        let is_narrow = self.room.width < NARROW;
        match style {
            // Wires pass at the sides.
            Style::Wires => (vec2(space::XL, space::M), vec2(GUTTER.min, wires::band(self.sizes))),
            Style::Network => (
                vec2(space::XL, space::M + network::HEIGHT),
                vec2(space::L, wires::network_band(self.sizes) + network::HEIGHT),
            ),
            // A lesson on a projector has no height to spare.
            Style::Open if self.needs_programs && self.is_enlarged => {
                (vec2(space::M, space::XS), vec2(space::L, space::L))
            }
            _ if is_narrow => (Vec2::splat(space::M), Vec2::splat(space::L)),
            Style::Open if self.room.width < 3.0 * WIDTHS.min + 6.0 * space::L => {
                (vec2(space::XS, space::L), vec2(space::S, space::XL))
            }
            _ => (Vec2::splat(space::L), vec2(2.0 * space::L, space::XL)),
        }
    }

    /// How many cards fit side by side.
    fn per_row(self, style: Style) -> usize {
        let is_narrow = self.room.width < NARROW;
        let width = match style {
            Style::Open if !is_narrow => return 3,
            Style::Tiles => TILE_WIDTH,
            Style::Wires if is_narrow && self.needs_programs => LESSON_WIDTH,
            _ => WIDTHS.min,
        };
        let (margin, gap) = self.gaps(style);
        how_many(self.room.width - 2.0 * margin.x + gap.x, width + gap.x)
    }

    /// The columns of a row that is as wide as `count` cards.
    fn columns(self, style: Style, count: f32) -> Columns {
        let (margin, gap) = self.gaps(style);
        let room = self.room.width - 2.0 * margin.x;
        let is_wired = style == Style::Wires;
        let most = if is_wired && count > 1.0 { WIRED_WIDTH } else { WIDTHS.max };
        let width = ((room + gap.x) / count - gap.x).floor().min(most);
        let spare = (room - count * width) / (count - 1.0).max(0.5);
        let step = width + if is_wired { spare.clamp(GUTTER.min, GUTTER.max) } else { gap.x };
        Columns { left: (self.room.width - width - (count - 1.0) * step) / 2.0, width, step }
    }
}

/// What the map remembers of its arrangement between frames.
#[derive(Debug, Default)]
pub(crate) struct Layout {
    /// The grid in which the user has moved a board. It is used whenever its rows fit.
    custom: Option<Grid>,
    /// The grids to choose from.
    plans: Vec<Grid>,
    /// The structure, and the number of boards in a row, for which `plans` were made.
    planned_structure: Structure,
    planned_per_row: usize,
    /// None until the map is arranged.
    state: Option<State>,
}

/// The arrangement of the last frame.
#[derive(Debug)]
struct State {
    conditions: Conditions,
    grid: Grid,
    style: Style,
    /// The largest look for the next frame. It may grow again only when a card is removed, or the
    /// sensors are edited.
    look: Look,
    /// The number of cards inside the boards, by which a removed card is noticed.
    nodes: usize,
    sensors: Vec<SensorName>,
    columns: Columns,
    rows: Vec<Rangef>,
}

/// The places of all cards, counted from the upper left corner of the map.
#[derive(Debug, Clone)]
pub(super) struct Places {
    pub look: Look,
    pub boards: Vec<Rect>,
    /// For each board, the cards of its nodes. A board that is only a tile has none.
    pub nodes: Vec<Vec<Rect>>,
    /// The open card, the label or the mark of each cable. Labels get their places in [`wires`].
    pub cables: Vec<Rect>,
    pub rows: Vec<Rangef>,
    /// The distance between two cards.
    pub gap: Vec2,
    pub height: f32,
    pub columns: Columns,
}

impl Layout {
    /// Where the user has put the boards, if anywhere.
    pub(crate) fn custom_grid(&self) -> Option<&Grid> {
        self.custom.as_ref()
    }

    /// Arranges the map anew: with this grid, or automatically.
    pub(crate) fn rearrange(&mut self, custom: Option<Grid>) {
        self.custom = custom;
        self.state = None;
    }

    /// Forgets the user's grid if it was made for another system than this one.
    pub(super) fn forget_grid_unless_for(&mut self, system: &str) {
        self.custom.take_if(|grid| grid.system != system);
    }

    /// The places of the cards in this frame. The last grid is kept if the structure and the
    /// conditions are the same.
    pub(super) fn update(&mut self, ui: &Ui, cards: &Cards, conditions: Conditions) -> Places {
        let structure = &cards.structure;
        let per_row = conditions.per_row(cards.style);
        if *structure != self.planned_structure || per_row != self.planned_per_row {
            self.plans = match cards.style {
                Style::Wires => Grid::plans(structure, per_row),
                Style::Open => vec![Grid::dense(structure, 2)],
                Style::Network | Style::Tiles => vec![Grid::dense(structure, per_row)],
            };
            self.planned_structure = structure.clone();
            self.planned_per_row = per_row;
            self.state = None;
        }
        let nodes = cards.boards.iter().map(|board| board.nodes.len()).sum();
        let shown =
            cards.boards.iter().flat_map(|board| &board.nodes).flat_map(|node| &node.sensors);
        let sensors: Vec<_> = shown.map(|sensor| sensor.state.name.clone()).collect();
        let (grid, places) = match self.state.take().filter(|old| old.conditions == conditions) {
            Some(old) => {
                let largest_look = if nodes >= old.nodes && sensors == old.sensors {
                    Some(old.look)
                } else {
                    None
                };
                let places = Draft { ui, grid: &old.grid, cards, conditions }.best(largest_look);
                (old.grid, places)
            }
            None => self.choose(ui, cards, conditions),
        };
        self.state = Some(State {
            conditions,
            grid,
            style: cards.style,
            look: places.look,
            nodes,
            sensors,
            columns: places.columns,
            rows: places.rows.clone(),
        });
        places
    }

    /// The user's grid, or else the first plan that needs no scrolling, or else the lowest one.
    fn choose(&self, ui: &Ui, cards: &Cards, conditions: Conditions) -> (Grid, Places) {
        let custom = self.custom.clone().map(|grid| grid.with_boards(&cards.structure));
        let custom = custom.filter(|grid| match cards.style {
            Style::Wires => grid.fits(conditions.per_row(cards.style)),
            Style::Open => true,
            Style::Network | Style::Tiles => false,
        });
        let grids = if custom.is_some() { custom.as_slice() } else { &self.plans };
        let all = grids.iter().map(|grid| (grid, Draft { ui, grid, cards, conditions }.best(None)));
        // All plans that fit count as equally high, so that the first of them wins.
        let height = |places: &Places| places.height.max(conditions.room.heights.max);
        let best = all.min_by(|(_, one), (_, other)| height(one).total_cmp(&height(other)));
        let (grid, places) = best.expect("there is always a plan");
        (grid.clone(), places)
    }

    /// The grid after the user drops a board at `at`, and the new place of that board. `None` if
    /// the boards of this map cannot be moved.
    pub(super) fn dropped(&self, id: &str, at: Pos2) -> Option<(Grid, Rect)> {
        let State { conditions, grid, style, look, columns, rows, .. } = self.state.as_ref()?;
        let last = grid.last();
        let per_row = conditions.per_row(*style);
        let below = rows.last()?.max + space::S;
        let rows = rows.iter().copied().chain([Rangef::new(below, below + look.head())]);
        // The cells on which the board can be dropped, each with its ranges of x and y.
        let places: Vec<_> = match style {
            Style::Network | Style::Tiles => return None,
            Style::Open if per_row >= 2 => {
                // With three columns, the card of the cable is between the boards.
                let spread = if per_row >= 3 { 2 } else { 1 };
                let first = rows.take(1).flat_map(|y| [0, 2].map(|column| (column, y)));
                first
                    .map(|(column, y)| (Cell { row: 0, column }, columns.range(spread * column), y))
                    .collect()
            }
            Style::Open => {
                let all = [0, 2].into_iter().zip(rows.step_by(2));
                all.map(|(column, y)| (Cell { row: 0, column }, columns.range(0), y)).collect()
            }
            Style::Wires => {
                let cells = (0..).zip(rows).flat_map(|(row, y)| {
                    (-2..=last.column + 2)
                        .map(move |column| (Cell { row, column }, columns.range(column), y))
                });
                cells.collect()
            }
        };
        let all = places
            .into_iter()
            .map(|(cell, x, y)| (grid.clone().with_moved(id, cell), Rect::from_x_y_ranges(x, y)));
        let distance =
            |place: &Rect| place.distance_to_pos(at) + 0.1 * (place.center().x - at.x).abs();
        let fitting = all.filter(|(grid, _)| *style == Style::Open || grid.fits(per_row));
        fitting.min_by(|(_, one), (_, other)| distance(one).total_cmp(&distance(other)))
    }
}

/// How a map with open cards arranges its two boards and the cables between them.
#[derive(Debug, Clone, Copy)]
enum OpenShape {
    Row,
    /// The boards are side by side, and the cables are centred below them.
    CablesBelow,
    Column,
}

/// A grid with its cards, for trying looks.
struct Draft<'a> {
    ui: &'a Ui,
    grid: &'a Grid,
    cards: &'a Cards,
    conditions: Conditions,
}

impl Draft<'_> {
    /// The places with the largest look that fits, and is not larger than `old`.
    fn best(&self, old: Option<Look>) -> Places {
        let Conditions { room, sizes, needs_programs, can_grow, .. } = self.conditions;
        if self.cards.style == Style::Tiles {
            return self.places(Look::new(Detail::Tile, 1.0, sizes));
        }
        if self.cards.is_dual_board && !needs_programs && !sizes.is_touch() {
            let (cells, _) = self.cells();
            let is_swapped = cells[0] > cells[1];
            if let Some(places) = diagram::places(self.ui, self.cards, self.conditions, is_swapped)
            {
                return places;
            }
        }
        let width = self.columns().width;
        // A row of sensors needs more width than a line of text.
        let has_sensors = self.cards.boards.iter().any(BoardCard::has_sensors);
        let least = WIDTHS.min * if has_sensors { 1.5 } else { 1.0 };
        let keeps_switches = self.cards.style == Style::Open && has_sensors && can_grow;
        let looks = Look::all(sizes, keeps_switches).into_iter().filter(|look| {
            let has_room = width >= look.scale * least
                && (self.cards.style != Style::Open
                    || self.cards.cables.iter().all(|cable| cable.width(*look) <= width));
            let hides_needed_lines = needs_programs && look.detail == Detail::Least;
            (look.scale <= 1.0 || has_room)
                && !hides_needed_lines
                && old.is_none_or(|old| look.rank() <= old.rank())
        });
        let fits = |places: &Places| {
            let is_enlarged = places.look.scale > 1.0;
            places.height <= if is_enlarged { room.heights.min } else { room.heights.max }
        };
        looks.map(|look| self.places(look)).find(fits).unwrap_or_else(|| self.crowded(old))
    }

    /// The places if no look fits. A map that has to scroll anyway shows all lines.
    fn crowded(&self, old: Option<Look>) -> Places {
        let Conditions { room, sizes, needs_programs, .. } = self.conditions;
        let look = old.filter(|old| old.detail < Detail::Compact);
        let places = self.places(look.unwrap_or(Look::new(Detail::Compact, 1.0, sizes)));
        // A class cannot scroll a projector's picture, so a lesson gives up the room for its labels,
        // and then some lines.
        let whole_height = room.heights.max + LABEL_ROOM;
        if needs_programs && !sizes.is_touch() && places.height > whole_height {
            let least = self.places(Look::new(Detail::Least, 1.0, sizes));
            if least.height <= whole_height {
                return least;
            }
        }
        places
    }

    fn open_shape(&self) -> OpenShape {
        let Self { cards, conditions, .. } = self;
        let is_single = cards.boards.len() + cards.cables.len() == 1 && !conditions.can_grow;
        match conditions.per_row(Style::Open) {
            3.. if !is_single => OpenShape::Row,
            2 if cards.boards.len() == 2 => OpenShape::CablesBelow,
            _ => OpenShape::Column,
        }
    }

    fn columns(&self) -> Columns {
        let count = match self.cards.style {
            Style::Open => match self.open_shape() {
                OpenShape::Row => 3.0,
                OpenShape::CablesBelow => 2.0,
                OpenShape::Column => 1.0,
            },
            Style::Network | Style::Wires => f32::from(self.grid.last().column) / 2.0 + 1.0,
            Style::Tiles => times(self.conditions.per_row(Style::Tiles)),
        };
        self.conditions.columns(self.cards.style, count)
    }

    /// The cell of each board, and that of all open cards.
    fn cells(&self) -> (Vec<Cell>, Option<Cell>) {
        let of_board = |board: &BoardCard| self.grid.boards.get(board.id.as_str()).copied();
        let cells = self
            .cards
            .boards
            .iter()
            .map(|board| of_board(board).unwrap_or(Cell { row: 0, column: 0 }));
        if self.cards.style != Style::Open {
            return (cells.collect(), None);
        }
        // An open map has three slots: the first board, the cables, and the second board.
        let place = |index: i16| match self.open_shape() {
            OpenShape::Row => Cell { row: 0, column: 2 * index },
            OpenShape::CablesBelow => Cell { row: index % 2, column: index },
            OpenShape::Column => Cell { row: index, column: 0 },
        };
        let first = cells.clone().min();
        let boards = cells.map(|cell| place(if Some(cell) == first { 0 } else { 2 }));
        (boards.collect(), Some(place(1)))
    }

    /// Measures all cards with this look, and stacks their rows.
    fn places(&self, look: Look) -> Places {
        let Self { cards, conditions, .. } = self;
        let columns = self.columns();
        let (margin, gap) = conditions.gaps(cards.style);
        let (cells, cable_cell) = self.cells();
        // Each card with its cell, its distance from the top of that cell, and its height.
        let boards = cards.boards.iter().zip(&cells);
        let mut all: Vec<_> =
            boards.map(|(board, cell)| (*cell, 0.0, board.height(look, columns.width))).collect();
        if let Some(cell) = cable_cell {
            let mut above = 0.0;
            for cable in &cards.cables {
                let height = cable.height(look, columns.width);
                all.push((cell, above, height));
                above += height + space::S;
            }
        }
        let mut rows: Vec<Rangef> = Vec::new();
        for row in 0..all.iter().map(|(cell, ..)| cell.row + 1).max().unwrap_or(0) {
            let top = rows.last().map_or(margin.y, |above| above.max + gap.y);
            let in_row = all.iter().filter(|(cell, ..)| cell.row == row);
            let height = in_row.map(|(_, above, height)| above + height).fold(0.0, f32::max);
            rows.push(Rangef::new(top, top + height));
        }
        let mut rects = all.into_iter().map(|(cell, above, height)| {
            let top = rows[usize::from(cell.row.unsigned_abs())].min + above;
            Rect::from_min_size(
                pos2(columns.range(cell.column).min, top),
                vec2(columns.width, height),
            )
        });
        let boards: Vec<_> = rects.by_ref().take(cards.boards.len()).collect();
        let (cables, below) = match cards.style {
            Style::Open => (rects.collect(), margin.y),
            Style::Tiles => (marks(cards, &boards, look), margin.y),
            Style::Network => {
                (vec![Rect::ZERO; cards.cables.len()], wires::network_band(look.sizes))
            }
            Style::Wires => {
                let has_band = wires::pass_below(cards, &cells);
                (
                    vec![Rect::ZERO; cards.cables.len()],
                    if has_band { gap.y - space::XS } else { margin.y },
                )
            }
        };
        let height = rows.last().map_or(0.0, |row| row.max) + below;
        let gap = vec2(columns.step - columns.width, gap.y);
        let nodes = cards.boards.iter().zip(&boards).map(|(board, rect)| board.stack(*rect, look));
        Places { look, nodes: nodes.collect(), boards, cables, rows, gap, height, columns }
    }
}

/// In a system of many boards, a cable is only a mark in the tile of the end that has fewer cables. One for which there is
/// no room has no size.
fn marks(cards: &Cards, tiles: &[Rect], look: Look) -> Vec<Rect> {
    let mut counts = vec![0_usize; tiles.len()];
    let mut used = vec![0.0; tiles.len()];
    for end in cards.cables.iter().flat_map(|cable| [Some(cable.from), cable.to]).flatten() {
        counts[end] += 1;
    }
    let size = Vec2::splat(look.sizes.target);
    let marks = cards.cables.iter().map(|cable| {
        let end = cable.to.filter(|to| counts[*to] < counts[cable.from]).unwrap_or(cable.from);
        used[end] += size.x;
        let corner = tiles[end].right_top() + vec2(-used[end] - space::XS, space::XS);
        Rect::from_min_size(
            corner,
            if used[end] <= tiles[end].width() / 3.0 { size } else { Vec2::ZERO },
        )
    });
    marks.collect()
}

impl Places {
    /// The same places on the screen, if the map begins at `corner`.
    pub(super) fn at(mut self, corner: Pos2) -> Self {
        let nodes = self.nodes.iter_mut().flatten();
        for rect in self.boards.iter_mut().chain(&mut self.cables).chain(nodes) {
            *rect = rect.translate(corner.to_vec2());
        }
        for row in &mut self.rows {
            *row = Rangef::new(row.min + corner.y, row.max + corner.y);
        }
        self
    }

    /// The index of the row at the vertical position `y`.
    pub(super) fn row_at(&self, y: f32) -> usize {
        self.rows.partition_point(|row| row.min <= y + 1.0).saturating_sub(1)
    }

    /// The upper edge of the row at the vertical position `y`.
    pub(super) fn row_top(&self, y: f32) -> f32 {
        self.rows.get(self.row_at(y)).map_or(y, |row| row.min)
    }

    /// The cards of all nodes, each with its place.
    pub(super) fn of_nodes<'a>(
        &self,
        cards: &'a Cards,
    ) -> impl Iterator<Item = (&'a NodeCard, Rect)> {
        let boards = cards.boards.iter().zip(&self.nodes);
        boards.flat_map(|(board, places)| board.nodes.iter().zip(places.iter().copied()))
    }

    pub(super) fn cards(&self) -> impl Iterator<Item = Rect> + Clone {
        self.boards.iter().chain(&self.cables).copied().filter(Rect::is_positive)
    }
}
