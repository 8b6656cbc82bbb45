//! The badge in the header that counts the findings in the config files and the mistakes of the
//! user's clients, and lists them after a click.

use std::collections::BTreeSet;

use egui::{Align, Align2, Label, Layout, Rect, RichText, Ui};
use twinboard_configuration::lint::{Finding, Severity};
use twinboard_execution::world::Snapshot;
use twinboard_messaging::text::counted;

use crate::gui::style::theme;
use crate::gui::style::tokens::{Palette, space};
use crate::gui::texts::event_text::Level;
use crate::gui::widgets::button::{self, Button};
use crate::gui::widgets::findings::{colour, show_mistake, with_code};

/// Shows the button at the left edge of `room`, if there are findings.
pub(super) fn show(ui: &Ui, room: Rect, snapshot: &Snapshot) {
    let findings = &*snapshot.system.findings;
    let mistakes = &*snapshot.lab.mistakes;
    let severities = findings.iter().map(|finding| finding.severity);
    let level = match severities.chain(mistakes.iter().map(|_| Severity::Warning)).max() {
        None => return,
        Some(Severity::Note) => Level::Normal,
        Some(Severity::Warning) => Level::Warn,
        Some(Severity::Error) => Level::Bad,
    };
    let mut titles = Vec::new();
    if !mistakes.is_empty() {
        titles.push(counted(mistakes.len(), "client mistake"));
    }
    if !findings.is_empty() {
        titles.push(title(findings));
    }
    let title = titles.join(", ");
    let badge = |text: String| Button::badge(text, level).named(&title);
    let short = badge(counted(findings.len() + mistakes.len(), "finding"));
    let mut all = [badge(title.clone()), short.clone()].into_iter();
    let badge =
        all.find(|badge| badge.size(ui).x <= room.width()).unwrap_or_else(|| short.compact());
    let place = Align2::LEFT_CENTER.anchor_size(room.left_center(), badge.size(ui));
    button::menu(&badge.show_at(ui, ui.scope_id().with("findings"), place), 460.0, |ui| {
        // A menu would justify the texts.
        ui.with_layout(Layout::top_down(Align::Min), |ui| {
            ui.spacing_mut().item_spacing.y = space::XS;
            for mistake in mistakes {
                show_mistake(ui, snapshot, mistake);
            }
            for finding in findings {
                show_finding(ui, theme::palette(ui), finding);
            }
        });
    });
}

/// "4 findings in the config files: loop". Only errors are named.
fn title(findings: &[Finding]) -> String {
    let errors = findings.iter().filter(|finding| finding.severity == Severity::Error);
    let names: BTreeSet<_> = errors.map(|finding| finding.id).collect();
    let colon = if names.is_empty() { "" } else { ": " };
    let names = names.into_iter().collect::<Vec<_>>().join(", ");
    format!("{} in the config files{colon}{names}", counted(findings.len(), "finding"))
}

fn show_finding(ui: &mut Ui, palette: &Palette, finding: &Finding) {
    ui.horizontal_wrapped(|ui| {
        let id = theme::bold(finding.id).color(colour(palette, finding.severity));
        ui.label(id).on_hover_text(format!("twinboard check --explain {}", finding.id));
        let place = match finding.line {
            Some(line) => format!("{}:{line}", finding.file),
            None => finding.file.clone(),
        };
        ui.label(RichText::new(place).monospace().color(palette.weak));
    });
    ui.add(Label::new(with_code(ui, &finding.message, palette.text)).wrap());
    ui.add(Label::new(with_code(ui, &format!("Fix: {}", finding.fix), palette.weak)).wrap());
}
