//! Shows two lists that tell what the edited config files would do: to which boards the bridges
//! forward each topic, and which messages a failure would lose. `reading` computes both.

use egui::{Grid, Label, RichText, TextStyle, Ui};
use twinboard_configuration::conf::Engine;
use twinboard_configuration::lint::Route;
use twinboard_configuration::system::System;
use twinboard_messaging::mqtt::Topic;

use super::reading::Loss;
use crate::gui::style::theme;
use crate::gui::style::tokens::space;
use crate::gui::texts::names;
use crate::gui::texts::part_text;
use crate::gui::widgets::{controls, dialog};

/// Shows a row for each board that a message reaches, and a field for a topic of the user's choice.
/// Returns whether that topic was changed.
pub(crate) fn show_routes(
    ui: &mut Ui,
    system: &System,
    routes: &[Route],
    topic: &mut String,
) -> bool {
    let palette = theme::palette(ui);
    let edit = ui.horizontal(|ui| {
        ui.label(theme::bold("Where messages go"));
        let width = ui.available_width() - space::M;
        controls::field(ui, topic, width, "Any topic: a/b", "Topic to follow")
    });
    let edit = edit.inner.on_hover_text("See where a message on this topic would go");
    if !topic.is_empty()
        && let Err(error) = Topic::parse(topic)
    {
        dialog::error(ui, &format!("Not a valid topic: {error}"));
    }
    let row = ui.text_style_height(&TextStyle::Body);
    // The last column wraps its text.
    Grid::new("routes").num_columns(2).min_row_height(row).striped(true).show(ui, |ui| {
        let mut show = |topic: &Topic, text: String, loops: bool| {
            ui.monospace(topic.as_str());
            let colour = if loops { palette.bad } else { palette.text };
            ui.add(Label::new(RichText::new(text).color(colour)).wrap());
            ui.end_row();
        };
        for Route { broker, topic, arrivals, ends, loops, .. } in routes {
            let broker = names::board(system, broker);
            if arrivals.is_empty() {
                show(topic, format!("stays at {broker}"), false);
            }
            for arrival in arrivals {
                let mut text = format!(
                    "{broker} to {}, {}",
                    names::board(system, &arrival.broker),
                    arrival.qos
                );
                if arrival.topic != *topic {
                    text = format!("{text}, as {}", arrival.topic);
                }
                if *loops {
                    text.push_str(", again and again in a loop");
                }
                show(topic, text, *loops);
            }
            for (end, fix) in ends.iter().filter_map(|end| Some((end, end.fix.as_ref()?))) {
                let text =
                    format!("to forward it from {}, {fix}", names::board(system, &end.broker));
                show(topic, text.replace('`', "\""), false);
            }
        }
    });
    edit.changed()
}

/// Shows what each failure loses. A row is green only if real mosquitto loses nothing either, with
/// the files that would be saved for it.
pub(crate) fn show_losses(ui: &mut Ui, system: &System, losses: &[&Loss]) {
    let palette = theme::palette(ui);
    ui.label(theme::bold("What a failure loses"))
        .on_hover_text("Simulated with test messages, as `twinboard check` does it");
    if losses.is_empty() {
        let mut engines = system.brokers().map(|(.., broker)| &broker.engine);
        let text = if engines.all(|engine| matches!(engine, Engine::Native | Engine::Mosquitto)) {
            "This is shown when the files have no errors."
        } else {
            "This is simulated only for Twinboard's own broker and for mosquitto."
        };
        ui.label(RichText::new(text).color(palette.weak));
    }
    for Loss { row, advice, on_mosquitto } in losses {
        let rules = row.rules.as_ref().map_or_default(|rules| format!(" ({rules})"));
        let outcome =
            row.outcome.map_or("it forwards nothing".to_owned(), |outcome| outcome.to_string());
        let text = RichText::new(format!(
            "{}{rules}: {outcome}",
            part_text::failure(system, &row.failure)
        ));
        let text = match (row.outcome, on_mosquitto) {
            (Some(outcome), _) if outcome.is_loss() => text.color(palette.bad),
            (Some(_), None) => text.color(palette.good),
            _ => text,
        };
        ui.add(Label::new(text).wrap());
        if advice.is_empty() && on_mosquitto.is_none() {
            continue;
        }
        ui.indent("below a loss", |ui| {
            for words in advice {
                ui.add(
                    Label::new(RichText::new(names::unquoted(system, words)).color(palette.weak))
                        .wrap(),
                );
            }
            if let Some(outcome) = on_mosquitto {
                dialog::error(ui, &format!("With the files for mosquitto: {outcome}"));
            }
        });
    }
}

#[cfg(test)]
mod tests {
    use egui_kittest::kittest::Queryable;
    use twinboard_configuration::files::folder::Folder;

    use super::*;
    use crate::gui::fixtures;

    #[test]
    fn a_missing_table_of_losses_has_its_reason() {
        for (engine, reason) in [("native", "no errors"), ("rumqttd", "simulated only for")] {
            let folder = Folder::builtin("dual-board").expect("it is built in");
            let opened = folder.open_with("lab", &[engine.parse().expect("an engine")]);
            let system = System::build("lab", opened.expect("valid")).expect("a system");
            let mut harness = fixtures::harness(egui::vec2(600.0, 200.0)).build_ui(|ui| {
                show_losses(ui, &system, &[]);
            });
            harness.run();
            assert!(harness.query_by_label_contains(reason).is_some(), "{engine}");
        }
    }
}
