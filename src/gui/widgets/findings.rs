//! The findings of the linter, as texts in the colour of their severity.

use egui::{Color32, Label, RichText, Ui};
use lucide_icons::Icon;

use super::button::Button;
use super::theme;
use super::tokens::Palette;
use crate::lint::{Finding, Severity};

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
        ui.add(Label::new(RichText::new(text).color(colour(palette, finding.severity))).wrap());
    }
}

/// Shows a finding with the button that applies its fix. Returns whether that was clicked.
pub(crate) fn show_with_fix(ui: &mut Ui, finding: &Finding) -> bool {
    show_findings(ui, [finding].into_iter());
    Button::new("Apply this fix")
        .icon(Icon::Wrench)
        .named(format!("Fix {}", finding.id))
        .clicked(ui)
}
