//! Draws the window of a program without sensors, such as a counter or a tally. The program itself
//! says what to show, in its `Shown`, so this file needs to know no kind of program.

use egui::{Align2, Grid, Label, Rect, RichText, ScrollArea, Ui, vec2};
use lucide_icons::Icon;
use twinboard_configuration::system::Command;
use twinboard_messaging::program::Level;
use twinboard_messaging::program::fence::is_fence;
use twinboard_messaging::program::state::{self, Count, Shown};

use super::program_window::{self, ProgramWindow};
use super::{number_chart, number_tile};
use crate::gui::context::outbox::Outbox;
use crate::gui::style::text::{how_many, times};
use crate::gui::style::tokens::space;
use crate::gui::style::{text, theme};
use crate::gui::widgets::button::Button;
use crate::gui::widgets::controls;

/// The least width of a number with its caption, in points.
const MIN_TILE_WIDTH: f32 = 108.0;

/// Shows the program in all of `ui`.
pub(super) fn show(ui: &mut Ui, window: &ProgramWindow<'_>, outbox: &Outbox) {
    let shown = &window.program.state.shown;
    let all = ui.available_rect_before_wrap();
    let (body, foot) = all.split_top_bottom_at_y(all.bottom() - theme::sizes(ui).line());
    controls::show_in(ui, "numbers", body, |ui| {
        ScrollArea::vertical().auto_shrink(false).min_scrolled_height(0.0).show(ui, |ui| {
            if window.program.setup.can("publish") {
                ui.horizontal(|ui| publish_buttons(ui, window, outbox));
            }
            show_numbers(ui, window, (body.height() * 0.3).min(120.0));
            program_window::show_notes(ui, &program_window::notes(window));
            number_chart::show(ui, &shown.points, &window.cx.clock);
        });
    });
    show_foot(ui, window, foot);
}

/// Shows the program's own last line and the time of its last update in `rect`, which is one line high.
fn show_foot(ui: &Ui, window: &ProgramWindow<'_>, mut rect: Rect) {
    let state = &window.program.state;
    let palette = theme::palette(ui);
    let sizes = theme::sizes(ui);
    let painter = ui.painter();
    let id = ui.scope_id().with("foot");
    if let Some((words, meaning)) = &state.shown.foot {
        let galley = text::line(painter, words, sizes.font(), rect.width());
        let place =
            text::put(painter, rect.left_center(), Align2::LEFT_CENTER, galley, palette.text);
        let response = controls::name_painted(ui, id, place, words);
        if !meaning.is_empty() {
            response.on_hover_text(*meaning);
        }
        rect.min.x = place.right() + space::M;
    }
    let texts = match state.updated.map(|at| window.cx.clock.hms(at)) {
        Some(time) => vec![format!("Updated: {time}"), time],
        None => vec!["Not updated yet".to_owned()],
    };
    if let Some(updated) = text::fitting(painter, &texts, &sizes.small_font(), rect.width()) {
        let place =
            text::put(painter, rect.right_center(), Align2::RIGHT_CENTER, updated, palette.weak);
        controls::name_painted(ui, id.with("updated"), place, &texts[0]);
    }
}

/// Shows the numbers, the lines about them, and the last messages. The first number is `height` points high.
fn show_numbers(ui: &mut Ui, window: &ProgramWindow<'_>, height: f32) {
    let shown = &window.program.state.shown;
    if !shown.about.is_empty() {
        controls::remark(ui, &*shown.about);
    }
    if shown.counts.is_empty() {
        messages(ui, window, shown);
    } else {
        tiles(ui, &window.program.state.captioned_counts(), height);
    }
    lines(ui, window, shown);
}

/// Shows the first count as a large tile, and the other counts in rows below it.
fn tiles(ui: &mut Ui, counts: &[Count], height: f32) {
    let width = ui.available_width();
    let small_height = 2.0 * space::XL;
    let counts: Vec<_> =
        counts.iter().filter(|count| !count.is_minor || count.number > 0).collect();
    let Some((first, others)) = counts.split_first() else { return };
    number_tile::show(ui, first, vec2(width, height.max(small_height)));
    let rows = others.len().div_ceil(how_many(width, MIN_TILE_WIDTH)).max(1);
    let in_a_row = others.len().div_ceil(rows).max(1);
    for row in others.chunks(in_a_row) {
        ui.horizontal(|ui| {
            ui.spacing_mut().item_spacing.x = space::XS;
            let tile_width = ((width + space::XS) / times(row.len()) - space::XS).floor();
            for count in row {
                number_tile::show(ui, count, vec2(tile_width, small_height));
            }
        });
    }
}

/// The buttons that let a counter publish.
fn publish_buttons(ui: &mut Ui, window: &ProgramWindow<'_>, outbox: &Outbox) {
    for (button, count) in [(Button::primary("Publish one"), 1), (Button::new("Publish 100"), 100)]
    {
        if button.icon(Icon::Send).clicked(ui) {
            outbox.send(Command::Publish { program: window.program.name.clone(), count });
        }
    }
}

/// Shows the program's own lines of text, each in the colour of its level.
fn lines(ui: &mut Ui, window: &ProgramWindow<'_>, shown: &Shown) {
    let palette = theme::palette(ui);
    for state::Line { at, text, level } in &shown.lines {
        let colour = match level {
            Level::Normal => palette.weak,
            Level::Pending => palette.warn,
            Level::Bad => palette.bad,
        };
        let text = match at {
            Some(at) => format!("{}: {text}", window.cx.clock.hms(*at)),
            None => text.clone(),
        };
        ui.add(Label::new(RichText::new(text).small().color(colour)).wrap());
    }
}

/// Lists the last messages, without the fences.
fn messages(ui: &mut Ui, window: &ProgramWindow<'_>, shown: &Shown) {
    let name = window.program.name.as_str();
    let palette = theme::palette(ui);
    let grid = Grid::new(("messages", name)).min_row_height(theme::sizes(ui).line());
    grid.num_columns(3).striped(true).show(ui, |ui| {
        for message in shown.messages.iter().filter(|message| !is_fence(message.topic.as_str())) {
            let time = RichText::new(window.cx.clock.hms(message.at)).small().color(palette.weak);
            ui.label(time);
            let retained = if message.retain { " (retained)" } else { "" };
            ui.label(format!("{}{retained}", message.topic));
            ui.add(Label::new(&message.payload).wrap());
            ui.end_row();
        }
    });
}
