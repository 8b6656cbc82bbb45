//! Which cell of the map each board and each cable has. It knows no sizes.
//!
//! The cells are like a chessboard: boards stand on one colour, and the cards of their cables on the other. So a card
//! touches both of its boards if they are neighbours, and no line has to pass anything.
//!
//! ```text
//! A  ab  B         ra  R  rb
//! ac  C  bc         A  .  B
//! a ring           a tree
//! ```

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use serde::{Deserialize, Serialize};

/// The search for a good arrangement gives up after so many steps, and takes the best one so far.
const MAX_STEPS: u32 = 4_000;

/// What is wrong with an arrangement costs so much: a step more between neighbours, a child that is not below its
/// parent, a row, and two boards that are not in the order of the scenario.
const DETOUR: usize = 100;
const NOT_BELOW: usize = 90;
const ROW: usize = 30;
const DISORDER: usize = 1;

/// Cells are sorted in reading order.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) struct Cell {
    pub row: usize,
    pub column: usize,
}

impl Cell {
    fn distance(self, other: Self) -> usize {
        self.row.abs_diff(other.row) + self.column.abs_diff(other.column)
    }

    fn colour(self) -> usize {
        (self.row + self.column) % 2
    }
}

/// A cable, by the indexes of the board that connects and of the other one. That may be outside the system.
pub(super) type Link = (usize, Option<usize>);

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Grid {
    /// The name of the system for which the user has made it. A browser has one storage for all systems.
    pub(super) system: String,
    pub(super) columns: usize,
    /// By their ids.
    pub(super) boards: BTreeMap<String, Cell>,
    /// By their ids. Several may share a cell.
    pub(super) cables: BTreeMap<String, Cell>,
}

impl Grid {
    /// Arranges boards so that neighbours are close, and children are below their parents.
    pub(super) fn plan(columns: usize, boards: &[&str], links: &[Link]) -> Self {
        let cells = Search::new(columns, boards.len(), links).run();
        let boards = boards.iter().map(|id| (*id).to_owned()).zip(cells).collect();
        Self { columns, boards, ..Self::default() }
    }

    /// Puts a board into every cell, in their order. This is for many boards, whose cables have no cards.
    pub(super) fn dense(columns: usize, boards: &[&str]) -> Self {
        let boards = boards.iter().map(|id| (*id).to_owned()).zip(cells(columns)).collect();
        Self { columns, boards, ..Self::default() }
    }

    /// The cells that boards can have, in reading order.
    pub(super) fn board_cells(&self) -> impl Iterator<Item = Cell> + use<> {
        let colour = self.boards.values().next().map_or(0, |cell| cell.colour());
        cells(self.columns).filter(move |cell| cell.colour() == colour)
    }

    /// Gives a new board the first free cell that `has_room` for it.
    pub(super) fn add_board(&mut self, id: &str, has_room: impl Fn(Cell) -> bool) {
        let is_free = |cell: &Cell| !self.boards.values().any(|own| own == cell) && has_room(*cell);
        let cell = self.board_cells().find(is_free);
        self.boards.extend(cell.map(|cell| (id.to_owned(), cell)));
    }

    /// How many cells two boards are apart; none unless both have a cell.
    pub(super) fn distance(&self, [one, other]: [&str; 2]) -> Option<usize> {
        Some(self.boards.get(one)?.distance(*self.boards.get(other)?))
    }

    /// Gives a new cable a cell near its boards that `has_room` for it.
    pub(super) fn add_cable(&mut self, id: &str, ends: [&str; 2], has_room: impl Fn(Cell) -> bool) {
        let ends =
            ends.map(|end| self.boards.get(end).copied().unwrap_or(Cell { row: 0, column: 0 }));
        let last_row = self.boards.values().chain(self.cables.values()).map(|cell| cell.row).max();
        let last_row = last_row.unwrap_or_default();
        let free = cells(self.columns).take_while(|cell| cell.row <= last_row + 2);
        let best = free.filter(|cell| cell.colour() != ends[0].colour() && has_room(*cell));
        let best = best.min_by_key(|cell| {
            let sharing = self.cables.values().filter(|own| *own == cell).count();
            // A cell between many boards is kept for cables that have no other.
            let around = self.boards.values().filter(|own| own.distance(*cell) == 1).count();
            (
                ends[0].distance(*cell) + ends[1].distance(*cell) + sharing,
                cell.row > last_row,
                around,
            )
        });
        self.cables.extend(best.map(|cell| (id.to_owned(), cell)));
    }

    /// Moves a board to a cell. A board that is there changes places with it. The cables need new cells then.
    pub(super) fn move_board(&mut self, id: &str, to: Cell) {
        let Some(from) = self.boards.get(id).copied() else { return };
        for cell in self.boards.values_mut() {
            if *cell == to {
                *cell = from;
            } else if *cell == from {
                *cell = to;
            }
        }
        self.cables.clear();
    }
}

fn cells(columns: usize) -> impl Iterator<Item = Cell> {
    let columns = columns.max(1);
    (0..usize::MAX).map(move |index| Cell { row: index / columns, column: index % columns })
}

/// Tries the cells for one board after the other, the cheapest first, and drops what costs more than the best so far.
struct Search {
    columns: usize,
    neighbours: Vec<BTreeSet<usize>>,
    /// The boards in the order in which they are placed: each one after a neighbour.
    order: Vec<usize>,
    /// How far each board is from the root, if the system has one.
    depths: Option<Vec<usize>>,
    placed: Vec<Cell>,
    best: (usize, Vec<Cell>),
    steps: u32,
}

impl Search {
    fn new(columns: usize, count: usize, links: &[Link]) -> Self {
        let mut neighbours = vec![BTreeSet::new(); count];
        for (from, to) in
            links.iter().filter_map(|(from, to)| Some((*from, to.filter(|to| to != from)?)))
        {
            neighbours[from].insert(to);
            neighbours[to].insert(from);
        }
        let root = root(&neighbours, links);
        let (mut order, mut depths) = (Vec::new(), vec![None; count]);
        for start in root.into_iter().chain(0..count) {
            let mut next = VecDeque::from([(start, 0)]);
            while let Some((board, depth)) = next.pop_front() {
                if depths[board].is_none() {
                    depths[board] = Some(depth);
                    order.push(board);
                    next.extend(neighbours[board].iter().map(|other| (*other, depth + 1)));
                }
            }
        }
        let depths = root.map(|_| depths.into_iter().flatten().collect());
        Self {
            columns,
            neighbours,
            order,
            depths,
            placed: Vec::new(),
            best: (usize::MAX, Vec::new()),
            steps: 0,
        }
    }

    /// The cell of each board.
    fn run(mut self) -> Vec<Cell> {
        for colour in 0..self.columns.min(2) {
            self.steps = 0;
            self.place_next(colour, 0);
        }
        let mut cells: Vec<_> = self.order.into_iter().zip(self.best.1).collect();
        cells.sort_unstable();
        cells.into_iter().map(|(_, cell)| cell).collect()
    }

    fn place_next(&mut self, colour: usize, cost: usize) {
        let Some(&board) = self.order.get(self.placed.len()) else {
            self.best = (cost, self.placed.clone());
            return;
        };
        let rows = self.placed.iter().map(|cell| cell.row + 1).max().unwrap_or_default();
        let free = cells(self.columns).take_while(|cell| cell.row < rows + 2);
        let free = free.filter(|cell| cell.colour() == colour && !self.placed.contains(cell));
        let mut choices: Vec<_> =
            free.map(|cell| (cost + self.cost(board, cell, rows), cell)).collect();
        choices.sort_unstable();
        for (cost, cell) in choices {
            self.steps += 1;
            if cost >= self.best.0 || self.steps > MAX_STEPS {
                return;
            }
            self.placed.push(cell);
            self.place_next(colour, cost);
            self.placed.pop();
        }
    }

    /// What it costs to put `board` into `cell`, when the boards so far have `rows` rows.
    fn cost(&self, board: usize, cell: Cell, rows: usize) -> usize {
        let mut cost = (cell.row + 1).saturating_sub(rows) * ROW;
        for (other, there) in self.order.iter().zip(&self.placed) {
            cost += DISORDER * usize::from((*other < board) != (*there < cell));
            if self.neighbours[board].contains(other) {
                let is_child =
                    self.depths.as_ref().is_some_and(|depths| depths[*other] < depths[board]);
                cost += (cell.distance(*there) - 2) * DETOUR;
                cost += NOT_BELOW * usize::from(is_child && cell.row <= there.row);
            }
        }
        cost
    }
}

/// The board at the top of a tree: one to which all its neighbours connect, or else one that connects to all of them. A
/// ring has none, and neither has a system in which each board is a neighbour of all others.
fn root(neighbours: &[BTreeSet<usize>], links: &[Link]) -> Option<usize> {
    let inside = || links.iter().filter_map(|(from, to)| Some((*from, (*to)?)));
    let connects = |board| inside().any(|(from, _)| from == board);
    let is_connected_to = |board| inside().any(|(_, to)| to == board);
    let has_strangers = |board: &usize| {
        let own = &neighbours[*board];
        own.iter()
            .any(|one| own.iter().any(|other| one != other && !neighbours[*one].contains(other)))
    };
    let candidates = (0..neighbours.len()).rev().filter(has_strangers);
    let candidates = candidates.filter(|board| {
        !connects(*board) || !is_connected_to(*board) || neighbours[*board].len() > 2
    });
    candidates.max_by_key(|board| (!connects(*board), neighbours[*board].len()))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The map of boards A, B, C … with cables such as "AB", as rows of text.
    fn draw(columns: usize, count: usize, cables: &[&str]) -> Vec<String> {
        let boards = &["A", "B", "C", "D", "E"][..count];
        let index = |id: &str| boards.iter().position(|own| *own == id);
        let links: Vec<_> = cables
            .iter()
            .map(|cable| (index(&cable[..1]).expect("a board"), index(&cable[1..])))
            .collect();
        let mut grid = Grid::plan(columns, boards, &links);
        for cable in cables {
            grid.add_cable(&cable.to_lowercase(), [&cable[..1], &cable[1..]], |_| true);
        }
        let all: Vec<_> = grid.boards.iter().chain(&grid.cables).collect();
        let rows = all.iter().map(|(_, cell)| cell.row + 1).max().expect("a board");
        let text =
            |cell| all.iter().find(|(_, own)| **own == cell).map_or(".", |(id, _)| id.as_str());
        let texts: Vec<_> = cells(columns).take(rows * columns).map(text).collect();
        texts.chunks(columns).map(|row| row.join(" ")).collect()
    }

    #[test]
    fn a_chain_is_a_row_or_a_column() {
        assert_eq!(draw(3, 2, &["BA"]), ["A ba B"]);
        assert_eq!(draw(5, 3, &["AB", "BC"]), ["A ab B bc C"]);
        assert_eq!(draw(1, 3, &["AB", "BC"]), ["A", "ab", "B", "bc", "C"]);
    }

    #[test]
    fn a_ring_is_a_ring() {
        assert_eq!(draw(3, 3, &["AB", "BC", "CA"]), ["A ab B", "ca C bc"]);
        assert_eq!(draw(5, 5, &["AB", "BC", "CD", "DE", "EA"]), ["A ab B bc C", "ea E de D cd"]);
    }

    #[test]
    fn a_tree_has_its_root_at_the_top() {
        assert_eq!(draw(3, 3, &["AC", "BC"]), ["ac C bc", "A . B"]);
        assert_eq!(draw(3, 4, &["BA", "CA", "DB", "DC"]), ["ba A ca", "B . C", "db D dc"]);
        assert_eq!(draw(3, 4, &["AB", "AC", "AD"]), ["ab A ac", "B ad C", ". D ."]);
    }

    #[test]
    fn a_board_changes_places_with_the_one_that_it_is_moved_to() {
        let mut grid = Grid::plan(3, &["A", "B"], &[(0, Some(1))]);
        let (first, second) = (grid.boards["A"], grid.boards["B"]);
        grid.move_board("A", second);
        assert_eq!((grid.boards["A"], grid.boards["B"]), (second, first));
    }
}
