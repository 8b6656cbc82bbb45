//! Shows problems with their fixes, in the colour of their severity: findings in config files, and
//! the mistakes of the user's clients.

use egui::text::LayoutJob;
use egui::{Color32, Label, TextFormat, Ui};
use lucide_icons::Icon;
use twinboard_configuration::lint::{Finding, Severity};
use twinboard_execution::verdict::Diagnosis;
use twinboard_execution::world::Snapshot;
use twinboard_messaging::text::capitalized;

use super::button::Button;
use super::controls;
use crate::gui::style::theme;
use crate::gui::style::tokens::Palette;
use crate::gui::texts::event_text::Level;
use crate::gui::texts::names;

/// The finding with its fix.
pub(crate) fn finding_text(finding: &Finding) -> String {
    format!("{}: {}.\nFix: {}", finding.severity, finding.message, finding.fix)
}

pub(crate) fn colour(palette: &Palette, severity: Severity) -> Color32 {
    match severity {
        Severity::Note => palette.weak,
        Severity::Warning => palette.warn,
        Severity::Error => palette.bad,
    }
}

/// Shows findings that do not belong to a line of the shown text.
pub(crate) fn show_findings<'a>(ui: &mut Ui, findings: impl Iterator<Item = &'a Finding>) {
    let palette = theme::palette(ui);
    for finding in findings {
        let line = finding.line.map_or_else(String::new, |line| format!(":{line}"));
        let text = format!("{}{line} {}", finding.file, finding_text(finding));
        ui.add(Label::new(with_code(ui, &text, colour(palette, finding.severity))).wrap());
    }
}

/// A message in which the parts in backticks have the font of code instead.
pub(crate) fn with_code(ui: &Ui, text: &str, colour: Color32) -> LayoutJob {
    let sizes = theme::sizes(ui);
    let mut job = LayoutJob::default();
    for (piece, is_code) in text.split('`').zip([false, true].into_iter().cycle()) {
        let font = if is_code { sizes.code_font() } else { sizes.font() };
        let background = if is_code { theme::palette(ui).button } else { Color32::TRANSPARENT };
        job.append(piece, 0.0, TextFormat { background, ..TextFormat::simple(font, colour) });
    }
    job
}

/// One line about a finding, which unfolds. Returns whether it is open.
pub(crate) fn show_folded(ui: &mut Ui, finding: &Finding) -> bool {
    let id = ui.scope_id().with((finding.id, &finding.file, finding.line));
    let about = twinboard_configuration::lint::explain(finding.id)
        .map_or(finding.id, |check| check.about)
        .replace('`', "");
    let title = format!("{}: {}", capitalized(&finding.severity.to_string()), about);
    let font = theme::sizes(ui).font();
    let colour = colour(theme::palette(ui), finding.severity);
    controls::fold(ui, id, &title, font, colour, false)
}

/// Shows the button that applies the fix of a finding. Returns whether that was clicked.
pub(crate) fn fix_button(ui: &mut Ui, finding: &Finding) -> bool {
    Button::new("Apply this fix")
        .icon(Icon::Wrench)
        .named(format!("Fix {}", finding.id))
        .clicked(ui)
}

/// A mistake of one of the user's clients, with its fix.
pub(crate) fn show_mistake(ui: &mut Ui, snapshot: &Snapshot, mistake: &Diagnosis) {
    controls::status(ui, Level::Warn, &mistake_text(snapshot, mistake));
    if let Some(fix) = mistake.fix {
        show_fix(ui, fix);
    }
}

pub(crate) fn show_fix(ui: &mut Ui, fix: &str) {
    ui.add(Label::new(with_code(ui, &format!("Fix: {fix}."), theme::palette(ui).text)).wrap());
}

/// What has happened, as a sentence.
pub(crate) fn mistake_text(snapshot: &Snapshot, mistake: &Diagnosis) -> String {
    // A client id is in backticks here, so it keeps its small first letter.
    let text = names::unquoted(&snapshot.system, &capitalized(&mistake.what));
    format!("{text}.")
}
