//! Shows the text field of the *Files* tab, with line numbers, and with the linter's findings below
//! their lines. egui's `TextEdit` has neither. So the laid-out rows are moved apart, and the
//! findings are painted into the gaps.

use std::collections::BTreeMap;
use std::sync::Arc;

use egui::text::{LayoutJob, TextFormat};
use egui::text_selection::CCursorRange;
use egui::{
    Align, Align2, Galley, InputState, Label, Layout, Margin, Rect, RichText, Role, ScrollArea,
    TextBuffer, TextEdit, TextStyle, Ui, UiBuilder, WidgetInfo, pos2,
};
use twinboard_configuration::lint::Finding;

use crate::gui::style::theme;
use crate::gui::widgets::findings;

/// The width of the line numbers, in points.
const NUMBERS_WIDTH: i8 = 36;
/// The height of the findings below a line, in points.
const FINDINGS_HEIGHT: f32 = 18.0;

/// The findings of each line.
type Findings<'a> = BTreeMap<usize, Vec<&'a Finding>>;

/// Shows the text in all of `ui`. If the user changed it, this returns the number of the line with
/// the cursor. `scroll_to` is a line that must become visible, and where.
pub(crate) fn show<'a>(
    ui: &mut Ui,
    name: &str,
    text: &mut String,
    findings: impl Iterator<Item = &'a Finding>,
    scroll_to: Option<(usize, Option<Align>)>,
) -> Option<usize> {
    let mut by_line = Findings::new();
    for finding in findings {
        by_line.entry(finding.line.unwrap_or_default()).or_default().push(finding);
    }
    let mut layouter = |ui: &Ui, text: &dyn TextBuffer, width: f32| {
        make_room(&lay_out(ui, text.as_str(), width), &by_line)
    };
    let area = ScrollArea::vertical().id_salt(("conf text", name)).auto_shrink([false, false]);
    area.show(ui, |ui| {
        // The Tab key leaves the text, so that the keyboard reaches the rest of the window.
        let edit = TextEdit::multiline(text)
            .id_salt(name)
            .layouter(&mut layouter)
            .margin(Margin { left: NUMBERS_WIDTH, right: 12, ..Margin::same(4) })
            .desired_width(f32::INFINITY)
            .min_size(ui.available_size())
            .show(ui);
        edit.response.widget_info(|| {
            WidgetInfo::labeled(Role::MultilineTextInput, true, format!("Text of {name}"))
        });
        if edit.response.clicked()
            && ui.input(InputState::has_touch_screen)
            && let Some(finger) = edit.response.interact_pointer_pos()
        {
            // On a touch screen, the first touch would only put the cursor at the end of the text.
            let cursor = edit.galley.cursor_from_pos(finger - edit.galley_pos);
            let mut state = edit.state.clone();
            state.cursor.set_char_range(Some(CCursorRange::one(cursor)));
            state.store(ui.ctx(), edit.response.id);
        }
        let is_changed = edit.response.changed();
        let cursor = if is_changed { edit.cursor_range } else { None };
        let cursor_row = cursor.map(|range| edit.galley.layout_from_cursor(range.primary).row);
        let mut changed_line = is_changed.then_some(1);
        // A long line wraps into several rows.
        let mut line = 1;
        let mut is_first_row = true;
        for (index, row) in edit.galley.rows.iter().enumerate() {
            let rect = row.rect().translate(edit.galley_pos.to_vec2());
            let ends_line = row.ends_with_newline || index + 1 == edit.galley.rows.len();
            let findings = by_line.get(&line).map_or_default(Vec::as_slice);
            if is_first_row && ui.is_rect_visible(rect) {
                show_number(ui, rect, line, findings);
            }
            let mut with_findings = rect;
            if ends_line && !findings.is_empty() {
                let end = pos2(edit.response.rect.right(), rect.bottom() + FINDINGS_HEIGHT);
                show_findings(ui, Rect::from_min_max(rect.left_bottom(), end), findings);
                with_findings.max.y = end.y;
            }
            if ends_line
                && let Some((wanted, align)) = scroll_to
                && wanted == line
            {
                ui.scroll_to_rect(with_findings, align);
            }
            if cursor_row == Some(index) {
                changed_line = Some(line);
            }
            is_first_row = ends_line;
            line += usize::from(ends_line);
        }
        changed_line
    })
    .inner
}

/// Breaks the text into rows, with its comments in a pale colour.
fn lay_out(ui: &Ui, text: &str, width: f32) -> Arc<Galley> {
    let font = TextStyle::Monospace.resolve(ui.style());
    let palette = theme::palette(ui);
    let mut job = LayoutJob::default();
    // An empty text needs a format, too, for the height of its cursor.
    for line in text.split_inclusive('\n').chain([""]) {
        let colour = if line.trim_start().starts_with('#') { palette.weak } else { palette.text };
        job.append(line, 0.0, TextFormat::simple(font.clone(), colour));
    }
    job.wrap.max_width = width;
    job.keep_trailing_whitespace = true;
    ui.fonts_mut(|fonts| fonts.layout_job(job))
}

/// Moves the text after each line with findings down.
fn make_room(galley: &Arc<Galley>, findings: &Findings<'_>) -> Arc<Galley> {
    if findings.is_empty() {
        return Arc::clone(galley);
    }
    let mut galley = Galley::clone(galley);
    let mut line = 1;
    let mut room = 0.0;
    let last = galley.rows.len().saturating_sub(1);
    for (index, row) in galley.rows.iter_mut().enumerate() {
        row.pos.y += room;
        if row.ends_with_newline || index == last {
            if findings.contains_key(&line) {
                room += FINDINGS_HEIGHT;
            }
            line += 1;
        }
    }
    galley.rect.max.y += room;
    galley.mesh_bounds.max.y += room;
    Arc::new(galley)
}

fn show_number(ui: &Ui, row: Rect, line: usize, findings: &[&Finding]) {
    let palette = theme::palette(ui);
    let worst = findings.iter().map(|finding| finding.severity).max();
    let colour = worst.map_or(palette.weak, |severity| findings::colour(palette, severity));
    let font = TextStyle::Monospace.resolve(ui.style());
    let at = pos2(row.left() - 8.0, row.top());
    ui.painter().text(at, Align2::RIGHT_TOP, line, font, colour);
}

fn show_findings(ui: &mut Ui, place: Rect, findings: &[&Finding]) {
    let mut short = Vec::new();
    let mut long = Vec::new();
    for finding in findings {
        short.push(format!("{}: {}", finding.severity, finding.message));
        long.push(findings::finding_text(finding));
    }
    let colour = findings::colour(theme::palette(ui), findings[0].severity);
    // A child takes no room in the layout, as the text has it already.
    let layout = Layout::left_to_right(Align::Center);
    let mut child = ui.new_child(UiBuilder::new().max_rect(place).layout(layout));
    let label = RichText::new(short.join("; ").replace('`', "\"")).small().color(colour);
    let label = child.add(Label::new(label).truncate().selectable(false));
    label.on_hover_text(findings::with_code(ui, &long.join("\n\n"), theme::palette(ui).text));
}
