//! Assigns each board a cell on the map, so that the lines between the boards are short and a ring
//! or a tree looks like one. A branch-and-bound search finds the arrangement with the lowest cost.
//! This file knows no sizes: `layout` turns cells into points.
//!
//! A board is two columns wide, so a row can be offset by half a board against the one above it.
//!
//! ```text
//! A  B  C      A  B        R
//!               C       A  B  C
//! a chain     a ring    a tree
//! ```

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use serde::{Deserialize, Serialize};

/// The search for a good arrangement gives up after this many steps, and takes the best one so far.
const MAX_STEPS: u32 = 4_000;

// The costs of an arrangement's flaws. The search takes the arrangement with the lowest sum.
/// A wire has to pass a board.
const DETOUR: u32 = 120;
/// A child in a tree is not below its parent.
const NOT_BELOW: u32 = 200;
/// Clients come after their broker.
const CLIENTS_LAST: u32 = 40;
/// The map needs one more row.
const ROW: u32 = 30;
/// A wire leans by one more column.
const LEAN: u32 = 6;
/// Two boards are not in the order of the scenario.
const DISORDER: u32 = 1;

/// Cells are sorted in reading order.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) struct Cell {
    pub row: i16,
    /// The left one of a board's two columns.
    pub column: i16,
}

impl Cell {
    fn overlaps(self, other: Self) -> bool {
        self.row == other.row && self.column.abs_diff(other.column) < 2
    }
}

/// A connection, as the indexes of the board that connects and of its target. The target is `None`
/// if it is outside the system.
pub(super) type Link = (usize, Option<usize>);

/// What an arrangement depends on.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Structure {
    /// The id and the kind of each board.
    pub boards: Vec<(String, Kind)>,
    pub links: Vec<Link>,
}

/// What runs on a board.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    Broker,
    Balancer,
    /// It has only programs.
    Clients,
}

/// An arrangement of all boards. It is saved if the user has made it by dragging.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Grid {
    /// The name of the system for which the user has made it. A browser has one storage for all systems.
    pub(super) system: String,
    /// The cells, by the ids of their boards. Rows and columns begin at 0, and no row is empty.
    pub(super) boards: BTreeMap<String, Cell>,
}

impl Grid {
    /// The best arrangement for each of the lowest numbers of rows, with at most `per_row` boards side by side. The one that
    /// shows the structure best comes first.
    pub(super) fn plans(structure: &Structure, per_row: usize) -> Vec<Self> {
        let least = structure.boards.len().div_ceil(per_row.max(1));
        let searches = (least..=structure.boards.len().min(least + 2))
            .filter_map(|rows| Search::new(structure, rows, per_row).run());
        let mut all: Vec<_> = searches.collect();
        all.sort_by_key(|(cost, _)| *cost);
        let mut all: Vec<_> =
            all.into_iter().map(|(_, cells)| Self::of(structure, cells)).collect();
        all.push(Self::dense(structure, per_row));
        all
    }

    /// Fills one row after the other, in the order of the boards.
    pub(super) fn dense(structure: &Structure, per_row: usize) -> Self {
        let cells = (0..).flat_map(|row| {
            (0..).step_by(2).take(per_row.max(1)).map(move |column| Cell { row, column })
        });
        Self::of(structure, cells)
    }

    fn of(structure: &Structure, cells: impl IntoIterator<Item = Cell>) -> Self {
        let boards = structure.boards.iter().map(|(id, _)| id.clone()).zip(cells).collect();
        Self { boards, ..Self::default() }.normalized()
    }

    /// The same arrangement for these boards: those that it lacks get a new row.
    pub(super) fn with_boards(mut self, structure: &Structure) -> Self {
        self.boards.retain(|id, _| structure.boards.iter().any(|(known, _)| known == id));
        for (id, _) in &structure.boards {
            let below = self.boards.values().map(|cell| cell.row + 1).max().unwrap_or(0);
            self.boards.entry(id.clone()).or_insert(Cell { row: below, column: 0 });
        }
        self.normalized()
    }

    fn normalized(mut self) -> Self {
        let left = self.boards.values().map(|cell| cell.column).min().unwrap_or(0);
        let rows: BTreeSet<_> = self.boards.values().map(|cell| cell.row).collect();
        let rows: BTreeMap<_, _> = rows.into_iter().zip(0..).collect();
        for cell in self.boards.values_mut() {
            *cell = Cell { row: rows[&cell.row], column: cell.column - left };
        }
        self
    }

    /// The last row and the last column in which a board begins.
    pub(super) fn last(&self) -> Cell {
        let most = |of: fn(&Cell) -> i16| self.boards.values().map(of).max().unwrap_or(0);
        Cell { row: most(|cell| cell.row), column: most(|cell| cell.column) }
    }

    /// Whether its rows are at most as wide as this many boards.
    pub(super) fn fits(&self, per_row: usize) -> bool {
        usize::from(self.last().column.unsigned_abs()) + 2 <= 2 * per_row
    }

    /// Moves a board to a cell. A board that is there changes places with it.
    pub(super) fn with_moved(mut self, id: &str, to: Cell) -> Self {
        let Some(from) = self.boards.remove(id) else { return self };
        let other = self.boards.values_mut().find(|cell| cell.overlaps(to));
        let to = other.map_or(to, |other| std::mem::replace(other, from));
        self.boards.insert(id.to_owned(), to);
        self.normalized()
    }
}

/// Tries the cells for one board after the other, the cheapest first, and drops what costs more than the best so far.
struct Search<'a> {
    structure: &'a Structure,
    /// How far two boards may be apart.
    max_distance: Cell,
    neighbours: Vec<BTreeSet<usize>>,
    /// The boards in the order in which they are placed: each one after a neighbour.
    order: Vec<usize>,
    /// How far each board is from the root, if the system has one.
    depths: Option<Vec<usize>>,
    /// The cells of the first boards in `order`.
    placed: Vec<Cell>,
    /// The cost and the cells of the cheapest complete arrangement so far.
    best: Option<(u32, Vec<Cell>)>,
    steps: u32,
}

impl<'a> Search<'a> {
    fn new(structure: &'a Structure, rows: usize, per_row: usize) -> Self {
        let count = structure.boards.len();
        let mut neighbours = vec![BTreeSet::new(); count];
        for &(from, to) in &structure.links {
            if let Some(to) = to
                && to != from
            {
                neighbours[from].insert(to);
                neighbours[to].insert(from);
            }
        }
        let root = root(structure, &neighbours);
        // A breadth-first walk, which begins at the root.
        let mut order = Vec::new();
        let mut depths = vec![None; count];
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
        let depths =
            if root.is_some() { Some(depths.into_iter().flatten().collect()) } else { None };
        let less_one = |number: usize| i16::try_from(number.min(count).max(1) - 1).unwrap_or(0);
        let max_distance = Cell { row: less_one(rows), column: 2 * less_one(per_row) };
        Self {
            structure,
            max_distance,
            neighbours,
            order,
            depths,
            placed: Vec::new(),
            best: None,
            steps: 0,
        }
    }

    /// The cost, and the cell of each board.
    fn run(mut self) -> Option<(u32, Vec<Cell>)> {
        self.placed.push(Cell { row: 0, column: 0 });
        self.place_next(0);
        let (cost, cells) = self.best?;
        let cells: BTreeMap<_, _> = self.order.into_iter().zip(cells).collect();
        Some((cost, cells.into_values().collect()))
    }

    /// Tries each free cell for the next board, recursively. `cost` is that of the boards so far.
    fn place_next(&mut self, cost: u32) {
        let Some(&board) = self.order.get(self.placed.len()) else {
            self.best = Some((cost, self.placed.clone()));
            return;
        };
        let span = |of: fn(&Cell) -> i16| {
            self.placed
                .iter()
                .map(of)
                .fold((0, 0), |(low, high), index| (index.min(low), index.max(high)))
        };
        let (top, bottom) = span(|cell| cell.row);
        let (left, right) = span(|cell| cell.column);
        // The board may begin a new row next to the others, but must stay within `max_distance` of
        // all.
        let rows = (bottom - self.max_distance.row).max(top - 1)
            ..=(top + self.max_distance.row).min(bottom + 1);
        let columns = right - self.max_distance.column..=left + self.max_distance.column;
        let cells = rows.flat_map(|row| columns.clone().map(move |column| Cell { row, column }));
        let free = cells.filter(|cell| !self.placed.iter().any(|other| other.overlaps(*cell)));
        let with_cost = |cell: Cell| {
            let wider = (left - cell.column).max(cell.column - right).max(0).unsigned_abs();
            let higher = ROW * u32::from(!(top..=bottom).contains(&cell.row));
            (cost + higher + u32::from(wider) + self.cost(board, cell), cell)
        };
        let mut choices: Vec<_> = free.map(with_cost).collect();
        choices.sort_unstable();
        for (cost, cell) in choices {
            self.steps += 1;
            if self.best.as_ref().is_some_and(|(best, _)| cost >= *best) || self.steps > MAX_STEPS {
                return;
            }
            self.placed.push(cell);
            self.place_next(cost);
            self.placed.pop();
        }
    }

    /// What it costs to put `board` into `cell`, beside the boards so far.
    fn cost(&self, board: usize, cell: Cell) -> u32 {
        let is_clients = |board: usize| self.structure.boards[board].1 == Kind::Clients;
        let mut cost = 0;
        for (&other, &there) in self.order.iter().zip(&self.placed) {
            cost += DISORDER * u32::from((other < board) != (there < cell));
            if !self.neighbours[board].contains(&other) {
                continue;
            }
            let columns = u32::from(cell.column.abs_diff(there.column));
            // The cost of the wire between the two, by how many rows they are apart.
            cost += match u32::from(cell.row.abs_diff(there.row)) {
                // A detour below the first row would cross the wires to the second one.
                0 if columns >= 4 => DETOUR + LEAN * (columns + u32::from(cell.row <= 0)),
                0 => LEAN * (columns - 2),
                // Two wires that lean a little look better than one that leans much.
                rows => LEAN * (columns + 2) + columns * columns + DETOUR * (rows - 1),
            };
            if is_clients(board) != is_clients(other) {
                let (clients, broker) =
                    if is_clients(board) { (cell, there) } else { (there, cell) };
                cost += CLIENTS_LAST * u32::from(clients > broker);
            } else if self.depths.as_ref().is_some_and(|depths| depths[other] < depths[board]) {
                cost += NOT_BELOW * u32::from(cell.row <= there.row);
            }
        }
        cost
    }
}

/// The board at the top of a tree: one with a balancer, one to which all its neighbours connect, or else one that connects to
/// all of them. A ring has none, and neither has a system in which each broker is a neighbour of all others.
fn root(Structure { boards, links }: &Structure, neighbours: &[BTreeSet<usize>]) -> Option<usize> {
    let inside = || links.iter().filter_map(|(from, to)| Some((*from, (*to)?)));
    let connects = |board| inside().any(|(from, _)| from == board);
    let is_connected_to = |board| inside().any(|(_, to)| to == board);
    // In a tree, the children of the root are not all linked with each other.
    let has_unlinked_neighbours = |board: &usize| {
        let around = &neighbours[*board];
        around
            .iter()
            .any(|one| around.iter().any(|other| one != other && !neighbours[*one].contains(other)))
    };
    let candidates = (0..boards.len()).rev().filter(has_unlinked_neighbours);
    let candidates = candidates.filter(|board| {
        !connects(*board) || !is_connected_to(*board) || neighbours[*board].len() > 2
    });
    let balancer = boards.iter().position(|(_, kind)| *kind == Kind::Balancer);
    balancer.or(candidates.max_by_key(|board| (!connects(*board), neighbours[*board].len())))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each letter is a board: `X` has a balancer, `Y` only clients. A cable is "AB".
    fn structure(boards: &str, cables: &[&str]) -> Structure {
        let kind = |id| match id {
            'X' => Kind::Balancer,
            'Y' => Kind::Clients,
            _ => Kind::Broker,
        };
        let link =
            |cable: &&str| (boards.find(&cable[..1]).expect("a board"), boards.find(&cable[1..]));
        let boards = boards.chars().map(|id| (id.to_string(), kind(id))).collect();
        Structure { boards, links: cables.iter().map(link).collect() }
    }

    fn draw(grid: &Grid) -> Vec<String> {
        let id = |cell| grid.boards.iter().find(|(_, at)| **at == cell).map_or(" ", |(id, _)| id);
        let row = |row| {
            (0..=grid.last().column).map(|column| id(Cell { row, column })).collect::<String>()
        };
        (0..=grid.last().row).map(|index| row(index).trim_end().to_owned()).collect()
    }

    fn best(per_row: usize, boards: &str, cables: &[&str]) -> Vec<String> {
        draw(&Grid::plans(&structure(boards, cables), per_row)[0])
    }

    #[test]
    fn a_chain_is_a_row_or_a_column() {
        assert_eq!(best(3, "ABC", &["AB", "BC"]), ["A B C"]);
        assert_eq!(best(1, "ABC", &["AB", "BC"]), ["A", "B", "C"]);
    }

    #[test]
    fn a_ring_is_a_ring() {
        assert_eq!(best(3, "ABC", &["AB", "BC", "CA"]), ["A B", " C"]);
        assert_eq!(best(4, "ABCD", &["AB", "BC", "CD", "DA"]), ["A B", "D C"]);
        assert_eq!(best(4, "ABCDE", &["AB", "BC", "CD", "DE", "EA"]), ["A B C", "E  D"]);
    }

    #[test]
    fn a_tree_has_its_root_at_the_top_or_else_in_the_middle() {
        let plans = Grid::plans(&structure("ABC", &["AC", "BC"]), 3);
        assert_eq!(draw(&plans[0]), [" C", "A B"]);
        assert!(plans.iter().any(|plan| draw(plan) == ["A C B"]));
        assert_eq!(best(3, "ABCX", &["AB", "AC", "BC", "XA", "XB", "XC"]), ["  X", "A B C"]);
    }

    #[test]
    fn clients_come_before_their_brokers() {
        assert_eq!(best(3, "ABY", &["BA", "YA", "YB"]), [" Y", "A B"]);
        assert_eq!(best(3, "YABC", &["YA", "AB", "AC"]), ["Y A", " B C"]);
    }

    #[test]
    fn a_moved_board_changes_places_or_begins_a_row() {
        let grid = Grid::dense(&structure("ABC", &[]), 3);
        assert_eq!(draw(&grid.clone().with_moved("A", Cell { row: 0, column: 4 })), ["C B A"]);
        assert_eq!(draw(&grid.with_moved("A", Cell { row: -1, column: 3 })), [" A", "B C"]);
    }
}
