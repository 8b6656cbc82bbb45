//! Asks whether the commands and broker plugins that a system's files name may be executed. The
//! files may come from anybody, so the node that needs such code does not start until the user
//! agrees.

use egui::{Label, RichText, Ui};
use lucide_icons::Icon;
use twinboard_configuration::system::consent::Code;
use twinboard_execution::world::Snapshot;
use twinboard_execution::world::request::LiveRequest;
use twinboard_messaging::text::visible;

use crate::gui::context::outbox::Outbox;
use crate::gui::style::theme;
use crate::gui::texts::names;
use crate::gui::widgets::button::Button;
use crate::gui::widgets::{controls, dialog};

/// Shows the dialog while a node waits for consent.
pub(crate) fn show(ui: &Ui, snapshot: &Snapshot, outbox: &Outbox) {
    let waiting: Vec<_> =
        snapshot.lab.live.iter().flat_map(|live| &live.awaiting_consent).collect();
    let has_plugin = waiting.iter().any(|(_, launch)| matches!(launch.code, Code::Libraries(_)));
    let title = match waiting.len() {
        0 => return,
        _ if has_plugin => "Run this code?".to_owned(),
        1 => "Run this command?".to_owned(),
        count => format!("Run these {count} commands?"),
    };
    let shown = dialog::show(ui, &title, dialog::SMALL, |ui| {
        ui.label(format!(
            "A command{} can do everything that you can do on this computer. \
             Run it only if you trust the scenario and its files.",
            if has_plugin { " or a plugin" } else { "" }
        ));
        // The buttons come last, so that no part of a command can hide below them.
        dialog::scrolled(ui, 0.0, |ui| {
            for (name, launch) in &waiting {
                ui.label(theme::bold(names::part(&snapshot.system, name.as_str())));
                // Runs of spaces are made visible, so that they cannot hide the rest of a command.
                let text = launch.code.to_string().replace("  ", " ·");
                ui.add(Label::new(RichText::new(text).monospace()).wrap());
                controls::remark(ui, format!("in the folder {}", visible(launch.folder.display())));
            }
            let row = ui.horizontal(|ui| {
                let allows = Button::primary("Run").icon(Icon::Play).of("the commands").clicked(ui);
                (allows, Button::new("Don't run").clicked(ui))
            });
            row.inner
        })
    });
    let (allows, declines) = shown.inner;
    if allows {
        let launches = waiting.iter().map(|(_, launch)| (*launch).clone());
        outbox.send(LiveRequest::Allow(launches.collect()));
    } else if declines || shown.is_closed {
        outbox.send(LiveRequest::Decline);
    }
}
