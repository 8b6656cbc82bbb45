//! The *Timeline* tab: a horizontal lane for each sensor, tile, bridge, broker and program.
//!
//! [`lanes`] makes them from the history of the run, `draw` paints them, and this file handles the
//! time axis and the clicks. A click on a mark explains it. In simulated time, a click anywhere
//! else takes the run to that moment.

mod absences;
mod condition;
mod draw;
mod explanation;
mod lanes;
mod special_lanes;

use std::time::Duration;

use egui::{
    Align2, CursorIcon, Rangef, Rect, Response, Role, ScrollArea, Sense, Stroke, Ui, WidgetInfo,
    pos2, vec2,
};
use twinboard_configuration::system::Command;
use twinboard_configuration::system::run_control::RunControl;
use twinboard_execution::world::Snapshot;
use twinboard_execution::world::history::{Change, ChangeKind};

use self::draw::{Axis, Canvas};
use self::explanation::{Choice, Explanation};
use self::lanes::Source;
use crate::gui::context::clock::Clock;
use crate::gui::context::outbox::Outbox;
use crate::gui::context::view::ViewContext;
use crate::gui::style::tokens::space;
use crate::gui::style::{text, theme};
use crate::gui::widgets::button;
use crate::gui::widgets::controls;

/// How much time the timeline shows. Without a length, that is all of the run.
const LENGTHS: [(Option<Duration>, &str); 3] = [
    (Some(Duration::from_mins(1)), "1 min"),
    (Some(Duration::from_mins(10)), "10 min"),
    (None, "All"),
];
/// The width of the lanes' titles, in points.
const TITLE_WIDTH: f32 = 200.0;
/// The width of the room for the last value of a chart, in points.
const LAST_VALUE_WIDTH: f32 = 56.0;
/// The width of an explanation, in points.
const EXPLANATION_WIDTH: f32 = 420.0;
/// How near to a mark a click must be, in points.
const REACH: f32 = 14.0;

#[derive(Debug, Default)]
pub(crate) struct Timeline {
    /// The index in [`LENGTHS`].
    length: usize,
    explanation: Option<Explanation>,
    /// The end of the axis in the last frame. It stays there while the user goes back in simulated time.
    end: Duration,
}

/// What all lanes get in one frame.
#[derive(Clone, Copy)]
struct Frame<'a> {
    snapshot: &'a Snapshot,
    outbox: &'a Outbox,
    axis: Axis,
    now: Duration,
}

impl Timeline {
    /// Shows the timeline in all of `ui`. Returns the entry of a packet that the user wants to see.
    pub(crate) fn show(&mut self, ui: &mut Ui, cx: &ViewContext, outbox: &Outbox) -> Option<u64> {
        let (first_entry, _) = cx.lab.history.start.unwrap_or_default();
        self.explanation
            .take_if(|shown| shown.change.number < first_entry || shown.change.at > cx.now);
        let sources = lanes::sources(cx);
        let mut all = ui.available_rect_before_wrap();
        let mut packet = None;
        if let Some(explanation) = &mut self.explanation {
            let place = all.with_min_x(if all.width() < 2.0 * EXPLANATION_WIDTH {
                all.left()
            } else {
                all.right() - EXPLANATION_WIDTH
            });
            all.max.x = place.left() - space::L;
            match controls::show_in(ui, "mark", place, |ui| explanation.show(ui, cx, outbox)) {
                None => {}
                Some(Choice::Close) => self.explanation = None,
                Some(Choice::Packet(number)) => packet = Some(number),
                Some(Choice::Step(step)) => {
                    if let Some(neighbour) = self.neighbour(cx, &sources, step) {
                        self.explanation = Some(neighbour);
                    }
                }
            }
        }
        if all.is_positive() {
            controls::show_in(ui, "lanes", all, |ui| {
                // No label reaches into the explanation.
                ui.shrink_clip_rect(ui.clip_rect().with_max_x(all.right()));
                self.show_lanes(ui, cx, &sources, outbox);
            });
        }
        packet
    }

    /// The explanation of the earlier or the later mark of the same lane.
    fn neighbour(
        &self,
        snapshot: &Snapshot,
        sources: &[Source<'_>],
        step: isize,
    ) -> Option<Explanation> {
        let shown = self.explanation.as_ref()?;
        let source = sources.iter().find(|source| shown.is_of(&source.name(snapshot)))?;
        let marks = source.marks(snapshot);
        let index = marks
            .iter()
            .position(|mark| mark.number == shown.change.number)?
            .checked_add_signed(step)?;
        Some(Explanation::new(source.name(snapshot), Change::clone(marks.get(index)?)))
    }

    /// Chooses the times that are shown between the screen positions of `range`.
    fn axis(&mut self, snapshot: &Snapshot, now: Duration, range: Rangef) -> Axis {
        let start = snapshot.lab.history.start.map_or(now, |(_, at)| at);
        // Only a simulated run has a `run_status`. It may have got further than `now`, and gone
        // back.
        let known_until = snapshot.run_status.as_ref().map_or(now, |run| run.known_until.max(now));
        // The time so far fills the axis, until it is longer than the chosen length.
        let all = known_until.saturating_sub(start);
        let (chosen, _) = LENGTHS[self.length];
        let length = chosen.map_or(all, |chosen| chosen.min(all)).max(Duration::from_secs(1));
        let is_visible = (self.end.saturating_sub(length)..=self.end).contains(&now);
        let end = if now >= known_until {
            now
        } else if is_visible {
            // The user has gone back in simulated time, and the axis stays where it is.
            self.end.min(known_until)
        } else {
            (now + length / 2).min(known_until)
        };
        self.end = end.max(start + length);
        Axis { from: self.end.saturating_sub(length), length, range }
    }

    fn show_lanes(
        &mut self,
        ui: &mut Ui,
        cx: &ViewContext,
        sources: &[Source<'_>],
        outbox: &Outbox,
    ) {
        let all = ui.available_rect_before_wrap();
        let sizes = theme::sizes(ui);
        let now = cx.clock.now();
        // On a phone, the title of a lane is above it.
        let title_width = if all.width() < 2.0 * TITLE_WIDTH { 0.0 } else { TITLE_WIDTH };
        let has_charts = cx
            .programs()
            .any(|(_, program)| program.state.sensors().any(|sensor| sensor.text.is_some()));
        let range = Rangef::new(
            all.left() + title_width,
            all.right() - if has_charts { LAST_VALUE_WIDTH } else { space::M },
        );
        ui.spacing_mut().item_spacing.y = 0.0;
        let lengths = LENGTHS.iter().enumerate().map(|(index, (_, words))| (index, *words));
        let choices =
            ui.horizontal(|ui| button::choices(ui, &mut self.length, lengths)).response.rect;
        let frame = Frame { snapshot: cx, outbox, axis: self.axis(cx, now, range), now };
        let place = if title_width > 0.0 {
            choices
        } else {
            ui.allocate_space(vec2(all.width(), sizes.target)).1
        };
        show_axis(ui, frame, &cx.clock, Rect::from_x_y_ranges(range, place.y_range()));
        let area =
            ScrollArea::vertical().id_salt("lanes").auto_shrink(false).min_scrolled_height(0.0);
        let height = if title_width > 0.0 {
            sizes.target
        } else {
            sizes.target.max(sizes.line() + space::XL)
        };
        area.show_rows(ui, height, sources.len(), |ui, rows| {
            for index in rows {
                let (_, row) = ui.allocate_space(vec2(ui.available_width(), height));
                self.show_lane(ui, frame, index, sources[index], row);
            }
        });
    }

    /// Paints one lane in `row`, and handles a click on it.
    fn show_lane(
        &mut self,
        ui: &Ui,
        frame: Frame<'_>,
        index: usize,
        source: Source<'_>,
        row: Rect,
    ) {
        let Frame { snapshot, axis, now, .. } = frame;
        let palette = theme::palette(ui);
        let sizes = theme::sizes(ui);
        let name = source.name(snapshot);
        let (title, lane) = if axis.range.min > row.left() {
            row.split_left_right_at_x(axis.range.min)
        } else {
            row.split_top_bottom_at_y(row.top() + sizes.line())
        };
        show_title(ui, title, source.title(snapshot));
        for at in axis.ticks(tick_gap(ui)) {
            ui.painter().vline(axis.x(at), lane.y_range(), (1.0, palette.edge));
        }
        let canvas = Canvas::new(ui, axis, lane);
        let spans = source.spans(snapshot, now);
        canvas.spans(&spans, matches!(source, Source::Truth(..)));
        let mut marks = source.marks(snapshot);
        marks.retain(|mark| axis.contains(mark.at));

        let chosen = self
            .explanation
            .as_ref()
            .filter(|shown| shown.is_of(&name))
            .map(|shown| shown.change.number);
        for (index, mark) in marks.iter().enumerate() {
            canvas.mark(mark, chosen == Some(mark.number));
            // A command begins a span, which has its words.
            if let (ChangeKind::Problem(problem), None) = (&mark.what, condition::role_report(mark))
            {
                let next = spans.iter().map(|span| span.from).find(|from| *from > mark.at);
                let next = marks.get(index + 1).map(|next| next.at).into_iter().chain(next).min();
                canvas.mark_label(mark.at, &explanation::problem_text(snapshot, problem), next);
            }
        }
        if snapshot.run_status.is_some() {
            ui.painter().vline(axis.x(now), lane.y_range(), Stroke::new(1.5, palette.accent));
        }
        let response = ui.interact(row, ui.scope_id().with(index), Sense::click());
        let state = spans
            .iter()
            .rfind(|span| span.to >= now && !span.text.is_empty())
            .map(|span| format!(": {}", span.text));
        response.widget_info(|| {
            WidgetInfo::labeled(
                Role::Button,
                true,
                format!("Timeline of {name}{}", state.as_deref().unwrap_or_default()),
            )
        });
        let mark_near = |x: f32| {
            let distance = |mark: &Change| (axis.x(mark.at) - x).abs();
            marks
                .iter()
                .filter(|mark| distance(mark) <= REACH)
                .min_by(|one, other| distance(one).total_cmp(&distance(other)))
        };
        if let Some(mark) = response.hover_pos().and_then(|at| mark_near(at.x)) {
            ui.ctx().set_cursor_icon(CursorIcon::PointingHand);
            response.clone().on_hover_text_at_pointer(explanation::title(snapshot, &name, mark));
        }
        if !response.clicked() {
            return;
        }
        let pointer =
            response.interact_pointer_pos().map(|at| at.x).filter(|x| *x >= axis.range.min - REACH);
        let clicked_mark = match pointer {
            // The title was clicked, or a key was pressed.
            None => marks.last(),
            // In simulated time, a click beside the marks goes to that moment.
            Some(x) if snapshot.run_status.is_some() => mark_near(x),
            Some(x) => mark_near(x).or_else(|| marks.iter().rfind(|mark| axis.x(mark.at) <= x)),
        };
        match clicked_mark {
            Some(mark) => self.explanation = Some(Explanation::new(name, Change::clone(mark))),
            None => jump(frame, &response),
        }
    }
}

/// The least distance between two times on the axis: room for "12:03:04" and a gap, in points.
fn tick_gap(ui: &Ui) -> f32 {
    theme::sizes(ui).small * 7.0
}

fn show_title(ui: &Ui, room: Rect, (title, words): (String, String)) {
    let painter = ui.painter();
    let palette = theme::palette(ui);
    let sizes = theme::sizes(ui);
    let galley = text::line(painter, &title, sizes.bold_font(), room.width() - space::S);
    let used = text::put(painter, room.left_center(), Align2::LEFT_CENTER, galley, palette.text);
    let left = (used.right() + space::S).max(room.left() + sizes.text * 4.8);
    if let Some(galley) =
        text::fitting(painter, &[words], &sizes.small_font(), room.right() - left - space::XS)
    {
        text::put(painter, pos2(left, room.center().y), Align2::LEFT_CENTER, galley, palette.weak);
    }
}

/// Shows the times in `rect`. In simulated time, the user can drag the present moment along them.
fn show_axis(ui: &Ui, frame: Frame<'_>, clock: &Clock, rect: Rect) {
    let painter = ui.painter();
    let palette = theme::palette(ui);
    let axis = frame.axis;
    for at in axis.ticks(tick_gap(ui)) {
        let words =
            if clock.is_real_time() { clock.hms(at) } else { format!("{} s", at.as_secs()) };
        let galley = text::line(painter, &words, theme::sizes(ui).small_font(), f32::INFINITY);
        let half = galley.size().x / 2.0;
        let x = axis.x(at).max(rect.left() + half).min(rect.right() - half);
        text::put(painter, pos2(x, rect.center().y), Align2::CENTER_CENTER, galley, palette.weak);
    }
    if frame.snapshot.run_status.is_some() {
        painter.circle_filled(
            pos2(axis.x(frame.now), rect.bottom() - space::XS),
            space::XS,
            palette.accent,
        );
        let response = ui.interact(rect, ui.scope_id().with("axis"), Sense::CLICK | Sense::DRAG);
        let response = response
            .on_hover_cursor(CursorIcon::ResizeHorizontal)
            .on_hover_text("Click or drag to go to this time");
        if response.clicked() || response.dragged() {
            jump(frame, &response);
        }
    }
}

/// Takes a simulated run to the time under the pointer, and pauses it there.
fn jump(Frame { snapshot, outbox, axis, .. }: Frame<'_>, response: &Response) {
    if let Some((run, pointer)) = snapshot.run_status.as_ref().zip(response.interact_pointer_pos())
    {
        if run.playing {
            outbox.send(Command::RunControl(RunControl::Pause));
        }
        outbox
            .send(Command::RunControl(RunControl::Jump(axis.time(pointer.x).min(run.known_until))));
    }
}
