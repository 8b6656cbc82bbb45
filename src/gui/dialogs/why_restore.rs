//! The dialog that explains the last restart, and plays it with and without what brings its states back. It sends no
//! command.

use std::collections::BTreeSet;
use std::sync::Arc;

use egui::{Label, Ui};

use crate::gui::widgets::button::Button;
use crate::gui::widgets::comparison::Comparison;
use crate::gui::widgets::event_text::EventText;
use crate::gui::widgets::{controls, dialog, theme};
use crate::run::story::Story;
use crate::run::take_away::{Restart, Support, is_start, origins};
use crate::system::System;
use crate::text::{capitalized, joined};
use crate::trace::Entry;
use crate::world::Snapshot;

pub(crate) const TITLE: &str = "What restores the state?";

#[derive(Debug)]
pub(crate) struct WhyRestore {
    /// What came back, and why.
    explanation: String,
    restart: Restart,
    /// The restart as it is, and the sentence about the smallest change that loses a state.
    result: Result<(Story, String), String>,
    /// What the second run lacks.
    without: BTreeSet<Support>,
    comparison: Option<Result<Comparison, String>>,
}

impl WhyRestore {
    /// Other sensors may change by themselves, so two runs would always differ.
    pub(crate) fn fits(system: &System) -> bool {
        let mut with_buttons = system
            .programs()
            .filter(|(.., program)| program.setup.facts.buttons().next().is_some());
        with_buttons.any(|(.., program)| program.setup.kind.name != "sensors")
    }

    /// `told` is the start that has just happened, with its explanation. Without one, it takes the last start.
    pub(crate) fn new(snapshot: &Snapshot, told: Option<(Arc<Entry>, String)>) -> Self {
        let earlier = || {
            let start = snapshot
                .lab
                .history
                .commands()
                .into_iter()
                .rfind(|entry| is_start(&entry.event))?;
            let EventText { subject, text, .. } = EventText::of(snapshot, &start.event);
            Some((start.number, format!("This is about the last start. {subject}: {text}.")))
        };
        let nothing = || {
            (0, "Nothing was restarted yet, so both runs switch all boards off and on.".to_owned())
        };
        let (number, explanation) =
            told.map(|(start, text)| (start.number, text)).or_else(earlier).unwrap_or_else(nothing);
        let (restart, mut without) = (Restart::of(snapshot, number), BTreeSet::new());
        let result = restart.play(&[]).and_then(|whole| {
            if restart.loses_state(&whole) {
                return Ok((
                    whole,
                    "This restart loses a state already, without any change.".to_owned(),
                ));
            }
            let smallest = restart.smallest_loss(&whole)?.unwrap_or_default();
            without.extend(if smallest.is_empty() { &Support::ALL[..] } else { &smallest });
            Ok((whole, conclusion(&smallest)))
        });
        Self { explanation, restart, result, without, comparison: None }
    }

    /// Returns whether it stays open.
    pub(crate) fn show(&mut self, ui: &Ui) -> bool {
        let content = |ui: &mut Ui| dialog::scrolled(ui, 0.0, |ui| self.content(ui));
        !dialog::show(ui, TITLE, dialog::LARGE, content).is_closed
    }

    fn content(&mut self, ui: &mut Ui) {
        ui.add(Label::new(&self.explanation).wrap());
        let (whole, conclusion) = match &self.result {
            Ok(result) => result,
            Err(why) => return dialog::error(ui, why),
        };
        ui.add(Label::new(theme::bold(conclusion)).wrap());
        ui.horizontal_wrapped(|ui| {
            ui.label("Second run without:");
            for support in Support::ALL {
                if Button::choice(support.words().0, self.without.contains(&support)).clicked(ui) {
                    self.without = &self.without ^ &BTreeSet::from([support]);
                    self.comparison = None;
                }
            }
        });
        if self.without.is_empty() {
            controls::remark(ui, "Choose what the second run lacks, to compare the two.");
            return;
        }
        let states = if self.restart.has_other_states {
            " In the copy, one sensor of each board is KO, because OK is the default and would hide a loss."
        } else {
            ""
        };
        controls::remark(
            ui,
            format!("Both runs repeat this restart in a simulated copy of your system.{states}"),
        );
        let play = || {
            let without: Vec<_> = self.without.iter().copied().collect();
            let changes = joined(without.iter().map(|own| own.words().1), "and");
            let title = capitalized(&changes);
            Ok(Comparison::new(
                ["As it is", &title],
                [whole, &self.restart.play(&without)?],
                origins,
            ))
        };
        match self.comparison.get_or_insert_with(play) {
            Ok(comparison) => comparison.show(ui),
            Err(why) => dialog::error(ui, why),
        }
    }
}

/// `smallest` are the fewest supports without which a state is lost.
fn conclusion(smallest: &[Support]) -> String {
    let names = joined(smallest.iter().map(|own| own.words().0), "and");
    match smallest {
        [] => "No change below makes this restart lose a state: the programs that keep running still have all of them.".to_owned(),
        [one] => format!("The smallest change that loses a state: {}.", one.words().1),
        [_, _] => format!("{} can each restore the state alone. It is lost only without both.", capitalized(&names)),
        _ => format!("{} can each restore the state alone. It is lost only without all of them.", capitalized(&names)),
    }
}
