//! The dialog that plays a restart of the dual board with and without one of its supports. It sends no command.

use egui::{Label, RichText, Ui};

use crate::gui::widgets::comparison::Comparison;
use crate::gui::widgets::{button, dialog, names, theme};
use crate::run::take_away::{Restart, Support, origins};
use crate::system::System;
use crate::trace::{Entry, Event};
use crate::world::Snapshot;

pub(crate) const TITLE: &str = "Why does it restore?";

#[derive(Debug)]
pub(crate) struct WhyRestore {
    system: System,
    restarts: Vec<Restart>,
    chosen: (usize, Support),
    result: Option<Result<Comparison, String>>,
}

impl WhyRestore {
    /// Other sensors may change by themselves, so two runs would always differ.
    pub(crate) fn fits(system: &System) -> bool {
        let mut with_buttons = system
            .programs()
            .filter(|(.., program)| program.setup.facts.buttons().next().is_some());
        with_buttons.any(|(.., program)| program.setup.kind.name != "sensors")
    }

    /// It begins with the part that `start` has started.
    pub(crate) fn new(snapshot: &Snapshot, start: Option<&Entry>) -> Self {
        let title = start.and_then(|start| match &start.event {
            Event::Node { node, .. } => Some(names::part(&snapshot.system, node.as_str())),
            Event::Power { board, .. } => Some(names::board(&snapshot.system, board.as_str())),
            _ => None,
        });
        let mut restarts = Restart::all(&snapshot.system);
        for restart in &mut restarts {
            restart.title = names::part(&snapshot.system, &restart.title);
        }
        let first =
            restarts.iter().position(|own| Some(&own.title) == title.as_ref()).unwrap_or_default();
        Self {
            system: System::clone(&snapshot.system),
            restarts,
            chosen: (first, Support::default()),
            result: None,
        }
    }

    /// Returns whether it stays open.
    pub(crate) fn show(&mut self, ui: &Ui) -> bool {
        let content = |ui: &mut Ui| dialog::scrolled(ui, 0.0, |ui| self.content(ui));
        !dialog::show(ui, TITLE, dialog::LARGE, content).is_closed
    }

    fn content(&mut self, ui: &mut Ui) {
        ui.label("In a simulated copy, the second sensor of each board becomes KO. A part is killed, each monitor that still runs \
sets its third sensor to KO, and the part starts again. Your system and its states are not touched.");
        let before = self.chosen;
        ui.horizontal_wrapped(|ui| {
            ui.label("Restart:");
            let all = self.restarts.iter().map(|restart| restart.title.clone()).enumerate();
            button::choices(ui, &mut self.chosen.0, all);
        });
        ui.horizontal_wrapped(|ui| {
            ui.label("Take away:");
            button::choices(ui, &mut self.chosen.1, Support::ALL.map(|own| (own, own.words().0)));
        });
        self.result.take_if(|_| before != self.chosen);
        let (restart, support) = (&self.restarts[self.chosen.0], self.chosen.1);
        let ((name, title), palette) = (support.words(), theme::palette(ui));
        let play = || {
            let stories = [
                restart.play(self.system.clone())?,
                restart.play(support.taken_from(self.system.clone()))?,
            ];
            Ok(Comparison::new(["As it is", title], stories.each_ref(), origins))
        };
        match self.result.get_or_insert_with(play) {
            Ok(comparison) => {
                let (text, colour) = if comparison.ends_alike() {
                    (
                        "no state differs. Each message has all states of a board, so one that is kept or sent later is enough",
                        palette.good,
                    )
                } else {
                    ("states differ at the end. Below is where each one comes from", palette.bad)
                };
                ui.add(
                    Label::new(RichText::new(format!("Without {name}, {text}.")).color(colour))
                        .wrap(),
                );
                comparison.show(ui);
            }
            Err(why) => drop(ui.colored_label(palette.bad, &*why)),
        }
    }
}
