//! Shows the dialog that explains why the sensors have their states back after a restart. It begins
//! with what was lost. Its [`picture`] has what has really happened. If nothing was lost, its [`table`]
//! has what would have been lost without each feature: that is simulated in copies, and leaves the running system alone.

mod picture;
mod rows;
mod table;

use egui::{Key, Label, Ui, vec2};
use twinboard_configuration::conf::Engine;
use twinboard_configuration::system::System;
use twinboard_execution::run::restore_causes::commands_of_restart;
use twinboard_execution::verdict::account::Account;
use twinboard_execution::world::Snapshot;
use twinboard_execution::world::reading::loss_text;
use twinboard_execution::world::reading::lost_states::LostState;
use twinboard_execution::world::reading::recovery::{Recovery, Source};
use twinboard_messaging::text::{counted, joined};

use self::table::Table;
use crate::gui::context::clock::Clock;
use crate::gui::context::view::ViewContext;
use crate::gui::style::theme;
use crate::gui::texts::account_text;
use crate::gui::texts::{names, restore_text};
use crate::gui::widgets::dialog;

pub(crate) const TITLE: &str = "What restores the state?";
/// The title counts the started parts if there are more than these.
const MAX_NAMES: usize = 2;

#[derive(Debug)]
pub(crate) struct WhyRestore {
    title: String,
    /// None if the trace has forgotten the last start.
    recovery: Option<Recovery>,
    cards: Vec<rows::Card>,
    /// What no arrow shows, such as a disk from which no tile has its state.
    remark: Option<String>,
    /// Where a program had to choose between two topics.
    differences: Vec<String>,
    /// The states that are lost and the changes that were missed, with their causes.
    losses: Vec<String>,
    clock: Clock,
    /// None if this system's restart cannot be repeated in a simulation.
    table: Option<Table>,
}

impl WhyRestore {
    /// Whether a restart of this system is worth repeating. That needs sensors that change only by
    /// a click. Those of the kind `sensors` may change by themselves, so two runs would always
    /// differ.
    pub(crate) fn fits(system: &System) -> bool {
        let mut with_buttons = system
            .programs()
            .filter(|(.., program)| program.setup.facts.buttons().next().is_some());
        with_buttons.any(|(.., program)| program.setup.kind.name != "sensors")
    }

    /// Opens the dialog about the last start.
    pub(crate) fn new(snapshot: &Snapshot, recovery: Option<Recovery>) -> Self {
        let system = &snapshot.system;
        // The simulation would play the built-in program in the place of a successor.
        let can_simulate = Self::fits(system)
            && snapshot.successor_changes().next().is_none()
            && system.brokers().all(|(.., broker)| {
                matches!(broker.engine, Engine::Native | Engine::Mosquitto) || broker.has_journal()
            });
        let start = recovery.as_ref().map(|recovery| &*recovery.starts.last);
        Self {
            title: recovery.as_ref().map_or(TITLE.to_owned(), |recovery| title(system, recovery)),
            table: if can_simulate { Some(Table::new(snapshot, start)) } else { None },
            recovery,
            cards: Vec::new(),
            differences: Vec::new(),
            losses: Vec::new(),
            remark: Some("The trace no longer has the last start.".to_owned()),
            clock: Clock::new(snapshot),
        }
    }

    /// Reads what has come back so far. `losses` and `account` lack the results that the user has closed.
    pub(crate) fn follow(&mut self, cx: &ViewContext, losses: &[&LostState], mut account: Account) {
        let snapshot: &Snapshot = cx;
        let Some(recovery) = &mut self.recovery else { return };
        recovery.follow(snapshot);
        self.cards = rows::cards(&snapshot.system, recovery);
        self.remark = restore_text::remark(snapshot, recovery);
        let system = &snapshot.system;
        self.differences = restore_text::differences(system, recovery);
        // A loss of this very start is told even if the user has closed it.
        let is_of_start = |loss: &LostState| {
            let mut tiles = recovery.tiles().filter(|tile| tile.source != Source::Memory);
            tiles.any(|tile| tile.program == loss.program && tile.sensor.name == loss.sensor)
        };
        let told = cx.lost_states().iter().filter(|it| losses.contains(it) || is_of_start(it));
        self.losses =
            loss_text::sentences_about(snapshot, told.collect(), |part| names::part(system, part));
        // An earlier miss has nothing to do with this start.
        let failure = commands_of_restart(snapshot, system, recovery.starts.last.number);
        let first =
            failure.first().and_then(|entry| snapshot.lab.journeys.since(entry.number).next());
        for subscriber in &mut account.subscribers {
            subscriber
                .exceptions
                .retain(|it| first.as_ref().is_some_and(|first| it.example >= first.key));
        }
        self.losses.extend(account_text::missed_changes(snapshot, &account));
    }

    /// Returns whether it stays open.
    pub(crate) fn show(&mut self, ui: &Ui) -> bool {
        let content = |ui: &mut Ui| {
            scroll_with_keys(ui);
            for loss in &self.losses {
                ui.add(Label::new(theme::bold(loss).color(theme::palette(ui).warn)).wrap());
            }
            picture::show(ui, &self.cards, &self.clock);
            for remark in self.differences.iter().chain(&self.remark) {
                ui.add(Label::new(remark).wrap());
            }
            // Beside a real loss, simulated ones would only confuse.
            if let Some(table) = self.table.as_mut().filter(|_| self.losses.is_empty()) {
                table.show(ui);
            }
        };
        !dialog::show(ui, &self.title, dialog::LARGE, |ui| dialog::scrolled(ui, 0.0, content))
            .is_closed
    }
}

fn title(system: &System, recovery: &Recovery) -> String {
    let parts: Vec<_> =
        recovery.starts.all().map(|start| restore_text::subject(system, start)).collect();
    let parts =
        if parts.len() > MAX_NAMES { counted(parts.len(), "part") } else { joined(parts, "and") };
    if recovery.tiles().next().is_none() {
        return format!("{parts} started. What came back?");
    }
    format!("{parts} started. Where did each state come from?")
}

/// The picture of a large system is higher than the screen, and has no widget that Tab could reach.
fn scroll_with_keys(ui: &Ui) {
    let line = theme::sizes(ui).control;
    let page = ui.clip_rect().height() - line;
    let keys = [
        (Key::ArrowUp, line),
        (Key::ArrowDown, -line),
        (Key::PageUp, page),
        (Key::PageDown, -page),
    ];
    for (key, distance) in keys {
        if ui.input(|input| input.key_pressed(key)) {
            ui.scroll_with_delta(vec2(0.0, distance));
        }
    }
}
