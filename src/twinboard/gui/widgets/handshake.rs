//! Draws a [`Handshake`], for slow motion, for a selected arrow in *Packets*, and for lessons.
//!
//! ```text
//!      Board 1 sends        Sensor 2 → KO      Board 2 receives
//!  keeps the message |--- 1 PUBLISH, id 7 -->| notes id 7, and delivers it
//!                    |<- - - 2 PUBREC -------|
//! Card 2 monitor got it once. …
//! ```

use std::sync::Arc;

use egui::text::LayoutJob;
use egui::{
    Align, Align2, Color32, Galley, Rangef, Rect, ScrollArea, Shape, Stroke, TextFormat, Ui, Vec2,
    pos2, vec2,
};
use twinboard_configuration::system::System;
use twinboard_execution::world::reading::handshake::{
    Explanation, Handshake, Passage, Step, goes_forward,
};

use super::{controls, symbol};
use crate::gui::style::tokens::{Palette, Sizes, radius, space};
use crate::gui::style::{text, theme};
use crate::gui::texts::event_text::{self, Level};
use crate::gui::texts::handshake_text::{self, Note};

/// The part of the width that the arrows have.
const ARROWS_PART: f32 = 0.31;
/// The least width of the arrows, in points.
const MIN_ARROWS: f32 = 124.0;
/// Below this width, the notes have the small font; in points.
const SMALL_BELOW: f32 = 700.0;
/// A wider diagram would be harder to read; in points.
const MAX_WIDTH: f32 = 960.0;
/// A handshake with one break has this many rows. The rows of a shorter one are no higher, so that
/// they stay in their places when it grows.
const USUAL_ROWS: usize = 6;
/// The width and the height that a large diagram needs, in font sizes: with notes of one line, and
/// with notes of two.
const LARGE_SIZES: [Vec2; 2] = [vec2(54.0, 15.0), vec2(40.0, 23.0)];

/// A handshake, and the step that is highlighted.
pub(crate) struct HandshakeDiagram<'a> {
    pub system: &'a System,
    pub handshake: &'a Handshake,
    pub told: &'a Explanation,
    pub current: Option<usize>,
    /// Whether the sender is at the right, as its board is on the map.
    pub is_mirrored: bool,
    /// Whether its text grows with its room, so that a class can read it.
    pub is_large: bool,
}

/// The places and the look of a diagram's three columns.
struct Columns {
    all: Rangef,
    arrows: Rangef,
    is_mirrored: bool,
    sizes: Sizes,
    palette: &'static Palette,
}

impl HandshakeDiagram<'_> {
    /// Shows the diagram in all of `ui`. If the steps do not fit, only they scroll.
    pub(crate) fn show(&self, ui: &mut Ui) {
        ui.spacing_mut().item_spacing.y = 0.0;
        let columns = Columns::of(ui, self);
        self.show_heading(ui, &columns);
        let (outcome, fill) = self.outcome(ui, &columns);
        let least = if self.is_large { 2.0 * columns.sizes.line() } else { 0.0 };
        let outcome_height = (outcome.size().y + space::XS).max(least);
        let room = ui.available_height() - outcome_height - space::S;
        let steps = self.told.steps.iter();
        let notes: Vec<_> = steps.map(|step| columns.notes(ui, self.told, step)).collect();
        let rows = text::times(notes.len().max(USUAL_ROWS));
        // Notes of several lines leave less for the other rows.
        let line = (columns.sizes.text * 1.25).ceil();
        let beyond: f32 = notes.iter().map(|notes| (height_of(notes) - line).max(0.0)).sum();
        let highest = if self.is_large { 3.0 * line } else { line + space::XL };
        let even = (room / rows).floor().clamp(line + 2.0, highest);
        let fits = notes.iter().all(|notes| height_of(notes) + 2.0 <= even);
        let row_height = if fits { even } else { ((room - beyond) / rows).floor().min(even) };

        let id = ui.scope_id().with("handshake");
        let progress = (self.handshake.key, self.current, self.told.steps.len());
        let has_moved = ui.data(|data| data.get_temp(id)) != Some(progress);
        ui.data_mut(|data| data.insert_temp(id, progress));
        let area = ScrollArea::vertical().id_salt(id).animated(false);
        let area = area.auto_shrink([false, !self.is_large]);
        area.max_height(room).min_scrolled_height(0.0).show(ui, |ui| {
            for (index, notes) in notes.into_iter().enumerate() {
                let row = columns.allocate(ui, row_height.max(height_of(&notes).max(line) + 2.0));
                self.show_step(ui, &columns, row, index, notes);
                if has_moved && self.current == Some(index) {
                    ui.scroll_to_rect(row, Some(Align::Center));
                }
            }
        });

        ui.add_space(space::XS);
        let place = columns.allocate(ui, outcome_height);
        ui.painter().rect_filled(place, radius::S, fill);
        controls::name_painted(ui, id.with("outcome"), place, outcome.text());
        let at = place.left_center() + vec2(space::S, 0.0);
        text::put(ui.painter(), at, Align2::LEFT_CENTER, outcome, columns.palette.text);
    }

    fn show_heading(&self, ui: &mut Ui, columns: &Columns) {
        let first = &self.handshake.first;
        let colour = columns.palette.text;
        let [sender, receiver] = handshake_text::ends(self.system, first);
        let sends =
            if self.handshake.is_retained_copy() { "sends a retained copy" } else { "sends" };
        let message = format!("{}, {}", handshake_text::message(first), self.handshake.publish.qos);
        let words = format!("Handshake: {sender} {sends} {message} to {receiver}");
        let bold = |text| LayoutJob::simple_singleline(text, columns.sizes.bold_font(), colour);
        let sides = columns
            .lay_out(ui, [format!("{sender} {sends}"), format!("{receiver} receives")].map(bold));
        let middle = self.title(ui, columns, message);

        let row = columns.allocate(ui, height_of(&sides).max(middle.size().y) + 2.0);
        columns.paint_sides(ui, row, sides);
        let at = pos2(columns.arrows.center(), row.center().y - middle.size().y / 2.0);
        ui.painter().galley(at, middle, colour);
        let title = handshake_text::change(self.handshake).map(|title| format!("{title}. "));
        let words = title.unwrap_or_default() + &words;
        controls::name_painted(ui, ui.scope_id().with("heading"), row, &words);
    }

    /// The click, with as much of the message as fits. Any other message has only its own text.
    fn title(&self, ui: &Ui, columns: &Columns, message: String) -> Arc<Galley> {
        let Columns { sizes, palette, arrows, .. } = *columns;
        let centred = |mut job: LayoutJob| {
            job.halign = Align::Center;
            job.wrap.max_width = arrows.span();
            ui.painter().layout_job(job)
        };
        let Some(click) = handshake_text::change(self.handshake) else {
            let font = if self.is_large { sizes.font() } else { sizes.small_font() };
            return centred(LayoutJob::simple_singleline(message, font, palette.text));
        };
        let with = |rest: &str| {
            let mut job =
                LayoutJob::simple_singleline(click.clone(), sizes.heading_font(), palette.text);
            let format = TextFormat::simple(sizes.font(), palette.weak);
            job.append(rest, 0.0, TextFormat { valign: Align::Center, ..format });
            centred(job)
        };
        let qos = self.handshake.publish.qos;
        let topic = handshake_text::topic(&self.handshake.first);
        let longer = [format!("  on {topic}, {qos}"), format!("  {qos}")];
        let fitting = longer.iter().map(|rest| with(rest)).find(|title| title.rows.len() == 1);
        fitting.unwrap_or_else(|| with(""))
    }

    /// The last lines, and the colour behind them.
    fn outcome(&self, ui: &Ui, columns: &Columns) -> (Arc<Galley>, Color32) {
        let Columns { sizes, palette, .. } = *columns;
        let (counts, level) = handshake_text::outcome(self.system, self.handshake, self.told);
        let reason = handshake_text::reason(self.system, self.handshake, self.told);
        let (fill, colour) = if level == Level::Normal {
            (palette.window, palette.text)
        } else {
            event_text::tint(palette, level)
        };
        let mut job = LayoutJob::default();
        if !counts.is_empty() {
            job.append(&(counts + " "), 0.0, TextFormat::simple(sizes.bold_font(), colour));
        }
        job.append(&reason, 0.0, TextFormat::simple(sizes.font(), palette.text));
        job.wrap.max_width = columns.all.span() - 2.0 * space::S;
        (ui.painter().layout_job(job), fill)
    }

    fn show_step(
        &self,
        ui: &Ui,
        columns: &Columns,
        row: Rect,
        index: usize,
        notes: [Arc<Galley>; 2],
    ) {
        let step = &self.told.steps[index];
        let is_current = self.current == Some(index);
        let palette = columns.palette;
        let (colour, state) = match step.passage {
            Passage::Passed => (palette.accent, ", has passed"),
            Passage::Broken | Passage::Dropped => (palette.bad, ""),
            Passage::Held(_) => (palette.warn, ", waits"),
            Passage::ToCome => (palette.weak, ", is still to come"),
        };
        if is_current {
            let is_held = matches!(step.passage, Passage::Held(_));
            let fill = if is_held { palette.warn_fill } else { palette.accent_fill };
            ui.painter().rect_filled(row, radius::S, fill);
        }
        for x in [columns.arrows.min, columns.arrows.max] {
            ui.painter().vline(x, row.y_range(), (1.0, palette.field_edge));
        }
        let labels = handshake_text::arrow(self.handshake, step);
        let mut sentences = vec![format!("{}{state}.", labels[0])];
        for (name, note) in
            handshake_text::ends(self.system, &self.handshake.first).iter().zip(&notes)
        {
            if !note.text().is_empty() {
                sentences.push(format!("{name} {}.", note.text()));
            }
        }
        controls::name_painted(ui, ui.scope_id().with(("step", index)), row, &sentences.join(" "));

        let font = if is_current { columns.sizes.bold_font() } else { columns.sizes.font() };
        let label = text::longest(ui.painter(), &labels, font, columns.arrows.span() - space::XL);
        let centre = pos2(columns.arrows.center(), row.center().y);
        let label = text::put(ui.painter(), centre, Align2::CENTER_CENTER, label, colour);
        columns.paint_arrow(ui, step, label.expand(space::XS), colour);
        columns.paint_sides(ui, row, notes);
    }
}

fn height_of([left, right]: &[Arc<Galley>; 2]) -> f32 {
    left.size().y.max(right.size().y)
}

impl Columns {
    fn of(ui: &Ui, diagram: &HandshakeDiagram<'_>) -> Self {
        let room = ui.available_rect_before_wrap();
        let mut all = room.x_range();
        let mut sizes = theme::sizes(ui);
        let [one_line, two_lines] = LARGE_SIZES.map(|size| (room.size() / size).min_elem().floor());
        let largest = one_line.max(two_lines);
        if diagram.is_large && largest >= sizes.text {
            sizes = sizes.scaled(largest / sizes.text);
        } else {
            all = all.shrink(((all.span() - MAX_WIDTH) / 2.0).max(0.0));
            if all.span() < SMALL_BELOW {
                sizes.text = sizes.small;
                sizes.heading = sizes.small;
            }
        }
        let width = (all.span() * ARROWS_PART).max(MIN_ARROWS).round();
        // The receiver's notes are longer.
        let part = if diagram.is_mirrored { 0.56 } else { 0.44 };
        let left = (all.min + (all.span() - width) * part).round();
        Self {
            all,
            arrows: Rangef::new(left, left + width),
            is_mirrored: diagram.is_mirrored,
            sizes,
            palette: theme::palette(ui),
        }
    }

    fn allocate(&self, ui: &mut Ui, height: f32) -> Rect {
        let (_, row) = ui.allocate_space(vec2(ui.available_width(), height));
        Rect::from_x_y_ranges(self.all, row.y_range())
    }

    /// The notes of the sender and of the receiver.
    fn notes(&self, ui: &Ui, told: &Explanation, step: &Step) -> [Arc<Galley>; 2] {
        let jobs = handshake_text::notes(told, step).map(|Note { text, highlight }| {
            let mut job = LayoutJob::simple_singleline(text, self.sizes.font(), self.palette.text);
            if let Some((words, level)) = highlight {
                let (background, colour) = event_text::tint(self.palette, level);
                let format = TextFormat::simple(self.sizes.bold_font(), colour);
                job.append(words, 0.0, TextFormat { background, ..format });
            }
            job
        });
        self.lay_out(ui, jobs)
    }

    /// Puts the values for the sender and the receiver into the order from left to right, or back.
    fn in_order<T>(&self, mut both: [T; 2]) -> [T; 2] {
        if self.is_mirrored {
            both.reverse();
        }
        both
    }

    /// Wraps the texts of the sender and the receiver, left and right of the arrows.
    fn lay_out(&self, ui: &Ui, sides: [LayoutJob; 2]) -> [Arc<Galley>; 2] {
        let [mut left, mut right] = self.in_order(sides);
        left.halign = Align::RIGHT;
        left.wrap.max_width = self.arrows.min - self.all.min - space::M;
        right.wrap.max_width = self.all.max - self.arrows.max - space::M;
        self.in_order([left, right].map(|job| ui.painter().layout_job(job)))
    }

    fn paint_sides(&self, ui: &Ui, row: Rect, sides: [Arc<Galley>; 2]) {
        let edges = [self.arrows.min - space::S, self.arrows.max + space::S];
        for (x, galley) in edges.into_iter().zip(self.in_order(sides)) {
            let top = row.center().y - galley.size().y / 2.0;
            ui.painter().galley(pos2(x, top), galley, self.palette.text);
        }
    }

    /// Paints an arrow on both sides of its `label`. It is solid as far as the packet has come.
    fn paint_arrow(&self, ui: &Ui, step: &Step, label: Rect, colour: Color32) {
        let painter = ui.painter();
        let stroke = Stroke::new((self.sizes.text / 9.0).max(1.5), colour);
        let mut places = [self.arrows.min, label.left(), label.right(), self.arrows.max];
        if goes_forward(step.kind) == self.is_mirrored {
            places.reverse();
        }
        let [from, before_label, after_label, to] = places.map(|x| pos2(x, label.center().y));
        if step.passage == Passage::ToCome {
            painter.extend(Shape::dashed_line(&[from, before_label], stroke, 5.0, 4.0));
        } else {
            painter.line_segment([from, before_label], stroke);
        }
        if step.passage.is_lost() {
            let centre = after_label + (to - after_label).normalized() * self.sizes.text * 0.5;
            symbol::state(painter, Some(false), centre, self.sizes.text * 0.8, colour);
        } else {
            symbol::arrow(painter, after_label, to, stroke, step.passage != Passage::Passed);
        }
    }
}
