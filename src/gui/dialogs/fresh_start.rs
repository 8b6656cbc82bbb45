//! Shows the dialog *Stored data*. It lists what each broker holds, and offers a *fresh start*: all
//! brokers and programs start again without data, and the old data is archived. It also lists those
//! archives, to restore one. The dialog only sends the commands.

use egui::Ui;
use lucide_icons::Icon;

use crate::gui::context::outbox::Outbox;
use crate::gui::style::theme;
use crate::gui::widgets::button::Button;
use crate::gui::widgets::dialog;
use crate::system::Command;
use crate::text::counted;
use crate::world::Snapshot;
use crate::world::snapshot::BrokerCounts;

/// Whether the dialog is open.
#[derive(Debug, Default)]
pub(crate) struct FreshStart {
    open: bool,
}

impl FreshStart {
    /// Opens the dialog.
    pub(crate) fn open(&mut self) {
        self.open = true;
    }

    /// Shows the dialog while it is open.
    pub(crate) fn show(&mut self, ui: &Ui, snapshot: &Snapshot, outbox: &Outbox) {
        if !self.open {
            return;
        }
        let shown = dialog::show(ui, "Stored data", dialog::SMALL, |ui| {
            dialog::scrolled(ui, 0.0, |ui| {
                show_removed_state(ui, snapshot);
                ui.label(
                    "All brokers and programs can start again without this data. \
                     It is archived, and can be restored here.",
                );
                let starts = Button::new("Start without data").icon(Icon::Eraser).clicked(ui);
                if starts {
                    outbox.send(Command::FreshStart);
                }
                show_old_states(ui, snapshot, outbox) || starts
            })
        });
        let has_sent_command = shown.inner;
        self.open = !shown.is_closed && !has_sent_command;
    }
}

/// "3 retained messages, 2 sessions, 4 queued".
pub(crate) fn holdings_text(counts: BrokerCounts) -> String {
    format!(
        "{}, {}, {} queued",
        counted(counts.retained, "retained message"),
        counted(counts.sessions, "session"),
        counts.queued
    )
}

fn show_removed_state(ui: &mut Ui, snapshot: &Snapshot) {
    theme::strip(theme::palette(ui).window).show(ui, |ui| {
        ui.set_min_width(ui.available_width());
        for (board, broker) in snapshot.brokers() {
            let unknown = !broker.run.is_alive() && broker.counts == BrokerCounts::default();
            let data = if !broker.reports_status {
                String::from("all data of its broker, which does not report how much")
            } else if unknown && broker.persistent {
                String::from("all data on the disk of its broker, which is not running")
            } else {
                holdings_text(broker.counts)
            };
            ui.label(format!("{}: {data}", board.title));
        }
    });
}

/// Shows the data saved by earlier fresh starts. Returns whether some is to be restored.
fn show_old_states(ui: &mut Ui, snapshot: &Snapshot, outbox: &Outbox) -> bool {
    if snapshot.archived_states.is_empty() {
        return false;
    }
    let mut restored = false;
    ui.separator();
    ui.label(theme::bold("Archived data"));
    for archived in &snapshot.archived_states {
        let name = archived.file_name().unwrap_or(archived.as_os_str()).to_string_lossy();
        let button = Button::item(&*name).icon(Icon::ArchiveRestore).remark("Restore");
        if button.named(format!("Restore {name}")).hint(archived.display().to_string()).clicked(ui)
        {
            outbox.send(Command::RestoreState { aside: archived.clone() });
            restored = true;
        }
    }
    restored
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn counts_in_words() {
        let check = |retained, sessions, queued, expected: &str| {
            let counts = BrokerCounts { retained, sessions, queued, refused: 0 };
            assert_eq!(holdings_text(counts), expected);
        };
        check(3, 2, 4, "3 retained messages, 2 sessions, 4 queued");
        check(1, 1, 1, "1 retained message, 1 session, 1 queued");
        check(0, 0, 0, "0 retained messages, 0 sessions, 0 queued");
    }
}
