//! Draws the nodes of a cluster as if they shared one network, instead of a line for each pair.
//!
//! A bar runs above each row of boards, and a [`Tap`] leads down to each node. The label of a tap
//! says whether the last published message was sent to that node, and why.

use egui::{Align2, Pos2, Rect, Stroke, StrokeKind, pos2, vec2};
use twinboard_execution::world::snapshot::HostView;
use twinboard_messaging::text::visible;

use crate::gui::map::board::Sources;
use crate::gui::map::canvas::Canvas;
use crate::gui::map::layout::Places;
use crate::gui::map::link::Condition;
use crate::gui::map::routes::Route;
use crate::gui::parts::cluster::{self, Outcome};
use crate::gui::style::text;
use crate::gui::style::tokens::{radius, space};
use crate::gui::texts::event_text::{self, Level};
use crate::gui::widgets::controls;

/// The room above a row of boards, in points.
pub(in crate::gui::map) const HEIGHT: f32 = 64.0;
/// The height of the bar in that room, in points.
const BAR: f32 = 24.0;

/// The line from the network to a node.
#[derive(Debug)]
pub(in crate::gui::map) struct Tap {
    condition: Condition,
    /// The label, from the longest wording to the shortest; empty if there is nothing to say.
    texts: Vec<String>,
    level: Level,
}

impl Tap {
    pub(in crate::gui::map) fn new(sources: &Sources<'_>, host: &HostView) -> Self {
        let cx = sources.cx;
        if !host.broker().is_some_and(|broker| broker.run.is_alive()) {
            let members = cx.hosts.iter().flat_map(|other| cluster::members(cx, other));
            let queued: usize = members
                .filter(|member| member.board == host.name)
                .map(|member| member.queued)
                .sum();
            let text = if queued > 0 {
                format!("down, {queued} queued for it")
            } else {
                "down".to_owned()
            };
            return Self { condition: Condition::Down, texts: vec![text], level: Level::Bad };
        }
        let label = sources.forwarding.as_ref().and_then(|last| {
            if last.origin == host.name {
                let topic = visible(&last.topic);
                return Some((vec![format!("published here: {topic}"), topic], Level::Good));
            }
            let (_, outcome) = last.outcomes.iter().find(|(node, _)| *node == host.name)?;
            let level = match outcome {
                Outcome::Sent(_) | Outcome::Retained => Level::Good,
                Outcome::Queued => Level::Warn,
                Outcome::NoSubscriber => Level::Normal,
            };
            Some((outcome.texts(&host.title), level))
        });
        let (texts, level) = label.unwrap_or((Vec::new(), Level::Normal));
        Self { condition: Condition::Idle, texts, level }
    }
}

/// Where the line of a board meets the bar.
fn joint(board: Rect) -> Pos2 {
    board.center_top() - vec2(0.0, HEIGHT - BAR / 2.0)
}

/// Where the bars of several rows are joined.
fn spine(places: &Places) -> f32 {
    places.boards[0].left() - space::M
}

/// The way of a packet from one board to another.
pub(in crate::gui::map) fn way(places: &Places, from: usize, to: usize) -> Vec<Pos2> {
    let [from, to] = [from, to].map(|board| places.boards[board]);
    let mut line = vec![from.center_top(), joint(from)];
    if places.row_at(from.top()) != places.row_at(to.top()) {
        line.extend([from, to].map(|board| pos2(spine(places), joint(board).y)));
    }
    line.extend([joint(to), to.center_top()]);
    line
}

/// Paints the bars and the taps.
pub(in crate::gui::map) fn show(canvas: &Canvas<'_>, taps: &[Tap], places: &Places) {
    if taps.is_empty() {
        return;
    }
    let Some(all) = places.boards.iter().copied().reduce(Rect::union) else { return };
    let painter = canvas.ui.painter();
    let palette = canvas.palette;
    let left = if places.rows.len() > 1 { spine(places) - space::XS } else { all.left() };
    let bar = |top: f32| {
        Rect::from_min_max(pos2(left, top - HEIGHT), pos2(all.right(), top - HEIGHT + BAR))
    };
    for row in &places.rows {
        painter.rect_filled(bar(row.min), radius::M, palette.edge);
        painter.rect_filled(
            bar(all.top()).union(bar(row.min)).with_max_x(left + space::S),
            radius::M,
            palette.edge,
        );
    }
    let name = bar(all.top()).with_min_x(all.right() - places.boards[0].width() / 2.0 + space::S);
    canvas.remark(name, &["Cluster network", "Network"], palette.text);
    for (tap, board) in taps.iter().zip(&places.boards) {
        let (stroke, is_dashed) = tap.condition.stroke(palette);
        Route::of(vec![joint(*board) + vec2(0.0, BAR / 2.0), board.center_top()])
            .paint(painter, stroke, is_dashed);
    }
}

/// Paints the labels of the taps. This is a separate step, so that packets pass below the labels.
pub(in crate::gui::map) fn show_labels(canvas: &Canvas<'_>, taps: &[Tap], places: &Places) {
    let painter = canvas.ui.painter();
    let palette = canvas.palette;
    for (index, (tap, board)) in taps.iter().zip(&places.boards).enumerate() {
        let Some(words) = tap.texts.first() else { continue };
        let (fill, colour) = match tap.level {
            Level::Good => (palette.accent_fill, palette.accent),
            level => event_text::tint(palette, level),
        };
        let galley = text::longest(
            painter,
            &tap.texts,
            canvas.look.sizes.small_font(),
            board.width() - space::L,
        );
        let rect = Rect::from_center_size(
            board.center_top() - vec2(0.0, (HEIGHT - BAR) / 2.0),
            galley.size() + vec2(space::L, space::S),
        );
        painter.rect(rect, radius::M, fill, Stroke::new(1.0, palette.edge), StrokeKind::Inside);
        text::put(painter, rect.center(), Align2::CENTER_CENTER, galley, colour);
        controls::name_painted(canvas.ui, canvas.ui.scope_id().with(("tap", index)), rect, words);
    }
}
