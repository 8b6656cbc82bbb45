//! Shows the dialog that explains why the sensors have their states back after a restart. It
//! searches for the fewest [`Support`]s, such as retained messages, without which a state is lost,
//! and shows the restart with and without them side by side. It simulates copies, and leaves the
//! running system alone.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use egui::{Label, Ui};

use crate::conf::Engine;
use crate::gui::style::theme;
use crate::gui::texts::event_text::EventText;
use crate::gui::widgets::button::Button;
use crate::gui::widgets::comparison::Comparison;
use crate::gui::widgets::job::{self, Job};
use crate::gui::widgets::{controls, dialog};
use crate::run::restore_causes::{Restart, Support, is_start, origins};
use crate::run::story::Story;
use crate::system::System;
use crate::text::{capitalized, joined};
use crate::trace::Entry;
use crate::world::Snapshot;

pub(crate) const TITLE: &str = "What restores the state?";

#[derive(Debug)]
pub(crate) struct WhyRestore {
    /// What came back, and why.
    explanation: String,
    /// None if this system's restart cannot be repeated in a simulation.
    experiment: Option<Experiment>,
}

/// The restart, repeated in simulated copies of the system.
#[derive(Debug)]
struct Experiment {
    restart: Arc<Restart>,
    search: Option<Job<Result<SearchResult, String>>>,
    /// How many changes the search has tried.
    tried: Arc<AtomicUsize>,
    search_result: Option<Result<SearchResult, String>>,
    /// What the second run lacks.
    without: BTreeSet<Support>,
    second_run: Option<Job<Result<Comparison, String>>>,
    comparison: Option<Result<Comparison, String>>,
}

#[derive(Debug)]
struct SearchResult {
    /// The restart with all its supports.
    whole: Arc<Story>,
    /// The sentence about the smallest change that loses a state.
    conclusion: String,
    /// What the second run lacks at first.
    without: Vec<Support>,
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

    /// Opens the dialog. `told` is the trace entry of a start that has just happened, with its
    /// explanation. Without it, the dialog is about the last start in the history.
    pub(crate) fn new(snapshot: &Snapshot, told: Option<(Arc<Entry>, String)>) -> Self {
        let (number, mut explanation) = match told {
            Some((start, text)) => (start.number, text),
            None => last_start(snapshot),
        };
        if !Self::fits(&snapshot.system) {
            return Self { explanation, experiment: None };
        }
        let mut engines = snapshot.system.brokers().map(|(.., broker)| &broker.engine);
        if let Some(engine) =
            engines.find(|engine| !matches!(engine, Engine::Native | Engine::Mosquitto))
        {
            explanation += &format!(
                "\nThe Lab cannot simulate a broker of the kind \"{}\", so it cannot repeat this restart with changes.",
                engine.name()
            );
            return Self { explanation, experiment: None };
        }
        Self { explanation, experiment: Some(Experiment::new(Restart::of(snapshot, number))) }
    }

    /// Returns whether it stays open.
    pub(crate) fn show(&mut self, ui: &Ui) -> bool {
        let content = |ui: &mut Ui| {
            // Above an experiment, the details are folded.
            match self.explanation.split_once('\n') {
                Some((summary, details)) if self.experiment.is_some() => {
                    ui.add(Label::new(summary).wrap());
                    if controls::section(
                        ui,
                        "restore details",
                        "What came back to each part",
                        false,
                    ) {
                        ui.add(Label::new(details).wrap());
                    }
                }
                _ => drop(ui.add(Label::new(&self.explanation).wrap())),
            }
            if let Some(experiment) = &mut self.experiment {
                experiment.show(ui);
            }
        };
        !dialog::show(ui, TITLE, dialog::LARGE, |ui| dialog::scrolled(ui, 0.0, content)).is_closed
    }
}

/// The number of the entry of the last start, and a sentence about it.
fn last_start(snapshot: &Snapshot) -> (u64, String) {
    let commands = snapshot.lab.history.commands();
    let Some(start) = commands.into_iter().rfind(|entry| is_start(&entry.event)) else {
        return (
            0,
            "Nothing was restarted yet, so this is about a power cut of all boards.".to_owned(),
        );
    };
    let EventText { subject, text, .. } = EventText::of(snapshot, &start.event);
    (start.number, format!("This is about the last start. {subject}: {text}."))
}

impl Experiment {
    fn new(restart: Restart) -> Self {
        let restart = Arc::new(restart);
        let tried = Arc::default();
        Self {
            search: Some(Job::new(search(Arc::clone(&restart), Arc::clone(&tried)))),
            restart,
            tried,
            search_result: None,
            without: BTreeSet::new(),
            second_run: None,
            comparison: None,
        }
    }

    /// Shows the search and its conclusion, and then the comparison with a second run, which is
    /// simulated anew whenever the user chooses other supports.
    fn show(&mut self, ui: &mut Ui) {
        if let Some(search_result) = job::take_result(&mut self.search, ui.ctx()) {
            if let Ok(search_result) = &search_result {
                self.without.extend(&search_result.without);
            }
            self.search_result = Some(search_result);
        }
        let whole = match &self.search_result {
            Some(Ok(search_result)) => {
                ui.add(Label::new(theme::bold(&search_result.conclusion)).wrap());
                Arc::clone(&search_result.whole)
            }
            Some(Err(why)) => return dialog::error(ui, why),
            None => {
                let text = format!(
                    "Simulating this restart: run {} of at most {}. Close this dialog to stop.",
                    self.tried.load(Ordering::Relaxed) + 1,
                    Restart::MAX_RUNS + 1
                );
                return job::show_progress(ui, &text);
            }
        };
        self.show_choices(ui);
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
        if self.comparison.is_none() {
            let without = self.without.iter().copied().collect();
            let restart = Arc::clone(&self.restart);
            self.second_run.get_or_insert_with(|| Job::new(compare(restart, whole, without)));
            self.comparison = job::take_result(&mut self.second_run, ui.ctx());
        }
        match &mut self.comparison {
            Some(Ok(comparison)) => comparison.show(ui),
            Some(Err(why)) => dialog::error(ui, why),
            None => job::show_progress(ui, "Simulating the second run…"),
        }
    }

    fn show_choices(&mut self, ui: &mut Ui) {
        ui.horizontal_wrapped(|ui| {
            ui.label("Second run without:");
            for support in Support::ALL {
                let (name, _) = support.words();
                if Button::choice(name, self.without.contains(&support)).clicked(ui) {
                    if !self.without.remove(&support) {
                        self.without.insert(support);
                    }
                    self.second_run = None;
                    self.comparison = None;
                }
            }
        });
    }
}

/// Looks for the smallest change with which the restart loses a state. It counts its runs in `tried`.
async fn search(restart: Arc<Restart>, tried: Arc<AtomicUsize>) -> Result<SearchResult, String> {
    let whole = Arc::new(restart.play(&[]).await?);
    if restart.loses_state(&whole) {
        let conclusion = "This restart loses a state already, without any change.".to_owned();
        return Ok(SearchResult { whole, conclusion, without: Vec::new() });
    }
    let count = || {
        tried.fetch_add(1, Ordering::Relaxed);
    };
    let smallest = restart.smallest_loss(&whole, count).await?;
    let conclusion = conclusion(smallest.as_deref().unwrap_or_default());
    Ok(SearchResult { whole, conclusion, without: smallest.unwrap_or(Support::ALL.into()) })
}

/// Plays the restart without these supports, and compares that with `whole`.
async fn compare(
    restart: Arc<Restart>,
    whole: Arc<Story>,
    without: Vec<Support>,
) -> Result<Comparison, String> {
    let second = restart.play(&without).await?;
    let title = capitalized(&joined(without.iter().map(|support| support.words().1), "and"));
    Ok(Comparison::new(["As it is", &title], [&whole, &second], origins))
}

/// The sentence about `smallest`, the fewest supports without which a state is lost. The `words` of
/// a support are its name, and a clause that describes a system without it.
fn conclusion(smallest: &[Support]) -> String {
    let names = joined(smallest.iter().map(|support| support.words().0), "and");
    match smallest {
        [] => String::from(
            "No change below makes this restart lose a state: \
             the programs that keep running still have all of them.",
        ),
        [one] => format!("The smallest change that loses a state: {}.", one.words().1),
        [_, _] => format!(
            "{} can each restore the state alone. It is lost only without both.",
            capitalized(&names)
        ),
        _ => format!(
            "{} can each restore the state alone. It is lost only without all of them.",
            capitalized(&names)
        ),
    }
}
