//! Where the cards of the map are on the screen. The layout is remembered, so that a new board or bridge moves nothing
//! that is there. It is made again when the size of the window changes.

use std::collections::BTreeMap;

use egui::{Pos2, Rangef, Rect, Vec2, pos2, vec2};

use super::Cards;
use super::board::BoardCard;
use super::cable::CableCard;
use super::grid::{Cell, Grid};
use super::look::{Detail, Look};
use crate::gui::widgets::text::{how_many, times};
use crate::gui::widgets::tokens::{NARROW, Sizes, space};

/// The least and the greatest width of a card, and the least width of a tile; in points.
const WIDTHS: Rangef = Rangef { min: 222.0, max: 620.0 };
const TILE_WIDTH: f32 = 150.0;

/// The room that the map has.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(crate) struct Room {
    pub width: f32,
    /// It is enlarged only up to the first height, and its cards show less to stay within the second one.
    pub heights: Rangef,
}

/// What a layout is made for.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(super) struct Conditions {
    pub room: Room,
    pub sizes: Sizes,
    /// Whether boards may be added, and whether all programs must be shown.
    pub can_grow: bool,
    pub needs_programs: bool,
}

impl Conditions {
    /// The distance of the cards from the edge of the map, and between two of them.
    fn gaps(self) -> (f32, Vec2) {
        if self.room.width < NARROW {
            (space::M, vec2(space::L, space::L))
        } else {
            (space::L, vec2(2.0 * space::L, space::XL))
        }
    }

    fn max_columns(self, cards: &Cards) -> usize {
        let ((margin, gap), width) =
            (self.gaps(), if cards.are_tiles { TILE_WIDTH } else { WIDTHS.min });
        how_many(self.room.width - 2.0 * margin + gap.x, width + gap.x)
    }

    /// The left edge of the first column, the width of each, and the distance from one left edge to the next.
    fn columns(self, count: usize) -> (f32, f32, f32) {
        let ((margin, gap), count) = (self.gaps(), times(count.max(1)));
        let width =
            ((self.room.width - 2.0 * margin + gap.x) / count - gap.x).floor().min(WIDTHS.max);
        let left = (self.room.width + gap.x - count * (width + gap.x)) / 2.0;
        (left.floor(), width, width + gap.x)
    }
}

#[derive(Debug, Default)]
pub(super) struct Layout {
    grid: Grid,
    /// The grid in which the user has moved a board. It is used whenever its columns fit.
    pub custom: Option<Grid>,
    /// None until the map is arranged.
    state: Option<State>,
}

#[derive(Debug)]
struct State {
    conditions: Conditions,
    look: Look,
    /// Where the rows begin and end. A row stays where it is when the cards above it get smaller.
    rows: Vec<Rangef>,
    /// The heights of all cards.
    heights: Vec<f32>,
}

/// The places of all cards, counted from the upper left corner of the map.
#[derive(Debug, Clone)]
pub(super) struct Places {
    pub look: Look,
    pub boards: Vec<Rect>,
    pub cables: Vec<Rect>,
    pub rows: Vec<Rangef>,
    /// The distance between two cards.
    pub gap: Vec2,
    pub height: f32,
}

impl Layout {
    /// Lets the next frame arrange the map anew.
    pub(super) fn forget(&mut self) {
        self.state = None;
    }

    /// The places of the cards.
    pub(super) fn update(&mut self, cards: &Cards, conditions: Conditions) -> Places {
        let old = self.state.take().filter(|old| {
            (old.look.detail == Detail::Tile) == cards.are_tiles
                && old.conditions.max_columns(cards) == conditions.max_columns(cards)
        });
        if old.is_none() || cards.are_tiles {
            self.grid = self.plan(cards, conditions);
        }
        let count = cards.boards.len() + cards.cables.len();
        // After a removal, and with another size, the map fills its room again.
        let old = old.filter(|old| old.conditions == conditions && old.heights.len() <= count);
        follow(&mut self.grid, cards, conditions, old.as_ref());
        let draft = Draft { grid: &self.grid, cards, conditions };
        let places = match &old {
            Some(old) if old.heights == draft.heights(old.look) => {
                draft.places(old.look, &old.rows)
            }
            _ => draft.best(old.as_ref()),
        };
        let (look, rows) = (places.look, places.rows.clone());
        self.state = Some(State { conditions, look, rows, heights: draft.heights(look) });
        places
    }

    /// The free or occupied cell for a board that is nearest to `at`, and its place.
    pub(super) fn nearest_cell(&self, at: Pos2) -> Option<(Cell, Rect)> {
        let State { conditions, rows, look, .. } = self.state.as_ref()?;
        let (left, width, step) = conditions.columns(self.grid.columns);
        let below = rows.last().map_or(0.0, |row| row.max) + conditions.gaps().1.y;
        let cells = self.grid.board_cells().take_while(|cell| cell.row <= rows.len()).map(|cell| {
            let x = left + step * times(cell.column);
            let y = rows
                .get(cell.row)
                .copied()
                .unwrap_or(Rangef::new(below, below + 3.0 * look.head()));
            (cell, Rect::from_x_y_ranges(x..=x + width, y))
        });
        let cells = cells.filter(|_| look.detail != Detail::Tile);
        cells.min_by(|(_, one), (_, other)| {
            one.distance_to_pos(at).total_cmp(&other.distance_to_pos(at))
        })
    }

    pub(super) fn move_board(&mut self, system: &str, id: &str, to: Cell) {
        self.grid.move_board(id, to);
        self.custom = Some(Grid { system: system.to_owned(), ..self.grid.clone() });
        self.forget();
    }

    /// The grid with which the cards can show the most; of several, the one with the fewest columns.
    fn plan(&self, cards: &Cards, conditions: Conditions) -> Grid {
        let ids: Vec<_> = cards.boards.iter().map(|board| board.id.as_str()).collect();
        let most = conditions.max_columns(cards);
        if cards.are_tiles {
            return Grid::dense(most, &ids);
        }
        if let Some(custom) =
            self.custom.as_ref().filter(|custom| (1..=most).contains(&custom.columns))
        {
            return custom.clone();
        }
        let is_single = ids.len() + cards.cables.len() == 1 && !conditions.can_grow;
        let least = if is_single { 1 } else { most.min(3) };
        let grids = (least..=most.min(2 * ids.len()).max(least)).step_by(2).map(|columns| {
            let mut grid = Grid::plan(columns, &ids, &cards.links);
            follow(&mut grid, cards, conditions, None);
            let Places { look, height, .. } = Draft { grid: &grid, cards, conditions }.best(None);
            ((-height.max(conditions.room.heights.max), look.detail), grid)
        });
        let best = grids.reduce(|best, other| if other.0 > best.0 { other } else { best });
        best.map(|(_, grid)| grid).unwrap_or_default()
    }
}

/// Removes from the grid what the system no longer has, and adds what is new. A new card gets a cell in which it needs no
/// higher row, or one in the last row or below it.
fn follow(grid: &mut Grid, cards: &Cards, conditions: Conditions, old: Option<&State>) {
    if cards.are_tiles {
        return;
    }
    grid.boards.retain(|id, _| cards.boards.iter().any(|board| board.id.as_str() == id));
    grid.cables.retain(|id, _| cards.cables.iter().any(|cable| cable.id.as_str() == id));
    let (_, width, _) = conditions.columns(grid.columns);
    let has_room = |cell: Cell, needed: &dyn Fn(Look) -> f32| {
        let Some(State { rows, look, .. }) = old else { return true };
        rows.get(cell.row + 1).is_none_or(|next| {
            rows[cell.row].min + needed(*look) + conditions.gaps().1.y <= next.min
        })
    };
    for board in &cards.boards {
        if !grid.boards.contains_key(board.id.as_str()) {
            grid.add_board(board.id.as_str(), |cell| {
                has_room(cell, &|look| board.height(look, width))
            });
        }
    }
    let ends = |cable: &CableCard| {
        [cable.from, cable.to.unwrap_or(cable.from)].map(|end| cards.boards[end].id.as_str())
    };
    // The cell between two neighbours belongs to their own cable, so short cables choose first.
    let mut cables: Vec<_> = cards.cables.iter().collect();
    cables.sort_by_key(|cable| grid.distance(ends(cable)));
    for cable in cables {
        if !grid.cables.contains_key(cable.id.as_str()) {
            let taken = grid.cables.clone();
            let needed = |cell: Cell, look: Look| {
                let above =
                    cards.cables.iter().filter(|own| taken.get(own.id.as_str()) == Some(&cell));
                above.map(|own| own.height(look, width) + space::S).sum::<f32>()
                    + cable.height(look, width)
            };
            grid.add_cable(cable.id.as_str(), ends(cable), |cell| {
                has_room(cell, &|look| needed(cell, look))
            });
        }
    }
}

/// A grid with its cards, for trying looks.
struct Draft<'a> {
    grid: &'a Grid,
    cards: &'a Cards,
    conditions: Conditions,
}

impl Draft<'_> {
    /// The heights of the boards, and then of the cables.
    fn heights(&self, look: Look) -> Vec<f32> {
        let (_, width, _) = self.conditions.columns(self.grid.columns);
        let boards = self.cards.boards.iter().map(|board| board.height(look, width));
        boards.chain(self.cards.cables.iter().map(|cable| cable.height(look, width))).collect()
    }

    /// The places with the largest look that fits. If there is an `old` state, its rows stay, and nothing gets larger.
    fn best(&self, old: Option<&State>) -> Places {
        let Conditions { room, sizes, needs_programs, .. } = self.conditions;
        if self.cards.are_tiles {
            return self.places(Look::new(Detail::Tile, 1.0, sizes), &[]);
        }
        let (_, width, _) = self.conditions.columns(self.grid.columns);
        let rows = old.map_or(&[][..], |old| &old.rows);
        let rank = |look: &Look| (look.detail, look.scale);
        // A row of sensors needs more width than a line of text.
        let least = WIDTHS.min
            * if self.cards.boards.iter().any(BoardCard::has_sensors) { 1.5 } else { 1.0 };
        let looks = Look::all(sizes).into_iter().filter(|look| {
            let has_room = width >= look.scale * least
                && self.cards.cables.iter().all(|cable| cable.width(*look) <= width);
            (look.scale <= 1.0 || has_room)
                && (look.detail != Detail::Least || !needs_programs)
                && old.is_none_or(|old| rank(look) <= rank(&old.look))
        });
        let fits = |places: &Places| {
            places.height
                <= if places.look.scale > 1.0 { room.heights.min } else { room.heights.max }
        };
        let found = looks.map(|look| self.places(look, rows)).find(fits);
        // If the map has to scroll anyway, it shows all programs.
        let scrolling = Look::new(Detail::Compact, 1.0, sizes);
        found.unwrap_or_else(|| {
            let look = old.map(|old| old.look).filter(|old| old.detail < Detail::Compact);
            self.places(look.unwrap_or(scrolling), rows)
        })
    }

    /// The places with this look. No row begins higher than it does in `old_rows`.
    fn places(&self, look: Look, old_rows: &[Rangef]) -> Places {
        let (Self { grid, cards, conditions }, heights) = (self, self.heights(look));
        let ((left, width, step), (margin, gap)) =
            (conditions.columns(grid.columns), conditions.gaps());
        let boards = cards.boards.iter().map(|board| grid.boards.get(board.id.as_str()));
        let cables = cards.cables.iter().map(|cable| grid.cables.get(cable.id.as_str()));
        // Each card with its cell, and with its distance from the top of that cell.
        let mut filled: BTreeMap<Cell, f32> = BTreeMap::new();
        let stacked = boards.chain(cables).zip(&heights).map(|(cell, height)| {
            let used = filled.entry(*cell?).or_insert(-space::S);
            let above = *used + space::S;
            *used = above + height;
            Some((*cell?, above, *height))
        });
        let stacked: Vec<_> = stacked.collect();
        let mut rows: Vec<Rangef> = Vec::new();
        for row in 0..filled.last_key_value().map_or(0, |(cell, _)| cell.row + 1) {
            let top = rows.last().map_or(margin, |above| above.max + gap.y);
            let top = old_rows.get(row).map_or(top, |old| old.min.max(top));
            let own = filled.range(Cell { row, column: 0 }..Cell { row: row + 1, column: 0 });
            // An empty row keeps room for a cable between the boards above and below it.
            let height = own.map(|(_, height)| *height).reduce(f32::max);
            rows.push(Rangef::new(
                top,
                top + height.unwrap_or_else(|| CableCard::usual_height(look)),
            ));
        }
        let mut rects = stacked.into_iter().map(|card| {
            card.map_or(Rect::ZERO, |(cell, above, height)| {
                let corner = pos2(left + step * times(cell.column), rows[cell.row].min + above);
                Rect::from_min_size(corner, vec2(width, height))
            })
        });
        let boards: Vec<_> = rects.by_ref().take(cards.boards.len()).collect();
        let cables = if cards.are_tiles { marks(cards, &boards, look) } else { rects.collect() };
        let height = rows.last().map_or(0.0, |row| row.max) + margin;
        Places { look, boards, cables, rows, gap, height }
    }
}

/// In a system of many boards, a cable is only a mark in the tile of the end that has fewer cables. One for which there is
/// no room has no size.
fn marks(cards: &Cards, tiles: &[Rect], look: Look) -> Vec<Rect> {
    let (mut counts, mut used) = (vec![0_usize; tiles.len()], vec![0.0; tiles.len()]);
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
        for rect in self.boards.iter_mut().chain(&mut self.cables) {
            *rect = rect.translate(corner.to_vec2());
        }
        for row in &mut self.rows {
            *row = Rangef::new(row.min + corner.y, row.max + corner.y);
        }
        self
    }

    /// Where the row begins that has this height.
    pub(super) fn row_top(&self, y: f32) -> f32 {
        let above = self.rows.partition_point(|row| row.min <= y + 1.0);
        self.rows.get(above.saturating_sub(1)).map_or(y, |row| row.min)
    }

    pub(super) fn cards(&self) -> impl Iterator<Item = Rect> + Clone {
        self.boards.iter().chain(&self.cables).copied().filter(Rect::is_positive)
    }
}
