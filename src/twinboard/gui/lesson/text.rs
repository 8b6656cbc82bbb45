//! Shows the Markdown of a lesson.

use egui::text::LayoutJob;
use egui::{FontFamily, FontId, Label, TextFormat, Ui};
use twinboard_configuration::conf::scenario::markdown::{self, Block, Style};

use crate::gui::style::theme;

/// Shows a text of the lesson.
pub(crate) fn show_text(ui: &mut Ui, text: &str) {
    for Block { mark, spans } in markdown::blocks(text) {
        let spans = styled(ui, spans);
        match mark {
            Some(mark) => {
                ui.horizontal_top(|ui| {
                    ui.label(mark);
                    ui.add(Label::new(spans).wrap());
                });
            }
            None => {
                ui.add(Label::new(spans).wrap());
            }
        }
        ui.add_space(4.0);
    }
}

/// The words of a paragraph in their styles.
fn styled(ui: &Ui, spans: Vec<(Style, String)>) -> LayoutJob {
    let palette = theme::palette(ui);
    let size = egui::TextStyle::Body.resolve(ui.style()).size;
    let normal = TextFormat::simple(FontId::proportional(size), palette.text);
    let mut job = LayoutJob::default();
    let mut is_after_slanted = false;
    for (style, text) in spans {
        let format = match style {
            Style::Normal => normal.clone(),
            Style::Emphasis => TextFormat { italics: true, ..normal.clone() },
            Style::Code => TextFormat {
                font_id: FontId::new(size - 1.5, FontFamily::Monospace),
                background: palette.button,
                ..normal.clone()
            },
        };
        // Slanted letters reach into the space after them.
        let space = if is_after_slanted && text.starts_with(' ') { 2.0 } else { 0.0 };
        job.append(&text, space, format);
        is_after_slanted = style == Style::Emphasis;
    }
    job
}

/// A line without its styles.
pub(crate) fn plain(text: &str) -> String {
    markdown::spans(text).into_iter().map(|(_, words)| words).collect()
}
