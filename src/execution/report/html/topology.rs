//! Draws the system for the HTML report, as SVG. The boards are boxes side by side, with a chip for
//! each program. Below them, each bridge is an arrow from the board that connects to the board that
//! accepts the connection, with the bridge's rules.

use super::svg::{Svg, to_f64, width};
use crate::report::detail::{BoardReport, BridgeReport, Topology};

const GAP: f64 = 70.0;
const CHIP_HEIGHT: f64 = 26.0;
const LINE_HEIGHT: f64 = 17.0;
const TOP: f64 = 10.0;

pub(crate) fn svg(topology: &Topology) -> String {
    let mut boards: Vec<BoardReport> = topology.boards.clone();
    // A remote broker outside the system gets a box beside the boards.
    for bridge in &topology.bridges {
        if boards.iter().all(|board| board.name != bridge.to) {
            boards.push(BoardReport {
                name: bridge.to.clone(),
                title: bridge.to.clone(),
                engine: String::new(),
                programs: Vec::new(),
            });
        }
    }
    let box_widths: Vec<f64> = boards.iter().map(board_width).collect();
    let max_programs = boards.iter().map(|board| board.programs.len()).max().unwrap_or(0);
    let height = 48.0 + CHIP_HEIGHT * to_f64(max_programs) + 8.0;
    let bottom = TOP + height;
    let bridges_height: f64 =
        topology.bridges.iter().map(|bridge| 44.0 + LINE_HEIGHT * to_f64(bridge.rules.len())).sum();
    let mut lefts = Vec::new();
    let mut right = 10.0;
    for box_width in &box_widths {
        lefts.push(right);
        right += box_width + GAP;
    }
    let label_widths = topology.bridges.iter().map(|bridge| {
        let rules = bridge.rules.iter().map(|rule| width(rule)).fold(0.0, f64::max);
        rules.max(width(&bridge.name) + 160.0)
    });
    let right = label_widths.fold(right - GAP + 10.0, |right, label| right.max(label + 60.0));
    let mut svg = Svg::new(right, bottom + bridges_height + 20.0, "boards, programs and bridges");
    for ((board, left), box_width) in boards.iter().zip(&lefts).zip(&box_widths) {
        draw_board(&mut svg, board, *left, *box_width, height);
    }
    let mut y = bottom + 24.0;
    for (at, bridge) in topology.bridges.iter().enumerate() {
        let center_of = |name: &str| {
            let at = boards.iter().position(|board| board.name == name).unwrap_or_default();
            lefts[at] + box_widths[at] / 2.0
        };
        // Two bridges of one board do not leave it at one point.
        let shift = 14.0 * to_f64(at % 5);
        let from = center_of(&bridge.from) + shift;
        let to = center_of(&bridge.to) + shift;
        y = draw_bridge(&mut svg, bridge, from, to, bottom, y);
    }
    svg.finish()
}

/// Draws a bridge between the x positions `from` and `to`. Its line leaves the `bottom` of the
/// boxes, and runs across at `y`. Returns the `y` for the next bridge.
fn draw_bridge(
    svg: &mut Svg,
    bridge: &BridgeReport,
    from: f64,
    to: f64,
    bottom: f64,
    y: f64,
) -> f64 {
    svg.path("line", &format!("M{from:.1} {bottom:.1}V{y:.1}H{to:.1}V{:.1}", bottom + 8.0));
    svg.path("head", &triangle((to, bottom)));
    let left = from.min(to) + 8.0;
    let words = if to > from { "dials →" } else { "← dials" };
    svg.text("strong", "start", (left, y + 16.0), &bridge.name);
    let after = left + width(&bridge.name) + 12.0;
    svg.text("quiet", "start", (after, y + 16.0), words);
    let mut line = y + 16.0;
    for rule in &bridge.rules {
        line += LINE_HEIGHT;
        svg.text("", "start", (left, line), rule);
    }
    line + 28.0
}

fn triangle((x, y): (f64, f64)) -> String {
    format!("M{x:.1} {y:.1}L{:.1} {:.1}L{:.1} {:.1}Z", x - 4.5, y + 9.0, x + 4.5, y + 9.0)
}

fn draw_board(svg: &mut Svg, board: &BoardReport, left: f64, box_width: f64, height: f64) {
    svg.rect("box", (left, TOP), (box_width, height), &board.name);
    svg.text("strong", "start", (left + 12.0, TOP + 20.0), &board.title);
    svg.text("quiet", "start", (left + 12.0, TOP + 37.0), &subtitle(board));
    let mut y = TOP + 46.0;
    for (name, kind) in &board.programs {
        svg.rect("chip", (left + 10.0, y), (box_width - 20.0, CHIP_HEIGHT - 5.0), kind);
        svg.text("", "start", (left + 18.0, y + 15.0), name);
        svg.text("quiet", "end", (left + box_width - 18.0, y + 15.0), kind);
        y += CHIP_HEIGHT;
    }
}

/// The board's name, unless that is also its title, and the kind of its broker.
fn subtitle(board: &BoardReport) -> String {
    let name = if board.title == board.name { "" } else { board.name.as_str() };
    let dot = if name.is_empty() || board.engine.is_empty() { "" } else { ", " };
    format!("{name}{dot}{}", board.engine)
}

fn board_width(board: &BoardReport) -> f64 {
    let chips = board.programs.iter().map(|(name, kind)| width(name) + width(kind) + 56.0);
    chips.fold(width(&board.title).max(width(&subtitle(board))).max(140.0) + 24.0, f64::max)
}
