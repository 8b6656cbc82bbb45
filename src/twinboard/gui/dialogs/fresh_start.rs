//! Shows the dialog *Stored data*. It lists what each broker holds, and offers a *fresh start*: all
//! brokers and programs start again without data, and the old data is archived. It also lists those
//! archives, and the data that belongs to no system, to restore one. The dialog only sends the
//! commands.

use std::path::Path;

use egui::Ui;
use lucide_icons::Icon;
use twinboard_configuration::system::Command;
use twinboard_execution::world::Snapshot;
use twinboard_execution::world::snapshot::BrokerCounts;
use twinboard_messaging::text::{counted, visible};

use crate::gui::context::outbox::Outbox;
use crate::gui::style::theme;
use crate::gui::widgets::button::Button;
use crate::gui::widgets::dialog;

#[derive(Debug, Default)]
pub(crate) struct FreshStart {
    open: bool,
}

impl FreshStart {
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

/// Shows the data that can be restored. Returns whether the user has chosen some.
fn show_old_states(ui: &mut Ui, snapshot: &Snapshot, outbox: &Outbox) -> bool {
    let archived = snapshot.archived_states.iter().map(|state| {
        (state.file_name().unwrap_or(state.as_os_str()).display().to_string(), state.as_path())
    });
    let unassigned = snapshot.lab.live.iter().flat_map(|live| live.unassigned.iter());
    let unassigned = unassigned.map(|data| (visible(&data.label), data.state.as_path()));
    let archived = show_list(ui, "Archived data", archived);
    let unassigned = show_list(ui, "Data that is not assigned to a system", unassigned);
    let Some(chosen) = archived.or(unassigned) else { return false };
    outbox.send(Command::RestoreState { aside: chosen.to_owned() });
    true
}

/// Shows a button for each state, with its name. Returns the one that is clicked.
fn show_list<'a>(
    ui: &mut Ui,
    title: &str,
    states: impl Iterator<Item = (String, &'a Path)>,
) -> Option<&'a Path> {
    let mut chosen = None;
    for (index, (name, state)) in states.enumerate() {
        if index == 0 {
            ui.separator();
            ui.label(theme::bold(title));
        }
        let button = Button::item(&*name).icon(Icon::ArchiveRestore).remark("Restore");
        if button.named(format!("Restore {name}")).hint(state.display().to_string()).clicked(ui) {
            chosen = Some(state);
        }
    }
    chosen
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
