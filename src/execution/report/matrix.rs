//! Formats the comparison of brokers: a table with a row for each trial, and a column for each
//! engine. Below the table, each failed trial has the ladder of its first breach.

use serde::Serialize;
use twinboard_configuration::conf::scenario::BreachKind::{Claims, Conduct, Disagree, Loop, Shows};
use twinboard_messaging::text::{table, visible};

use super::{Total, VerdictReport, counts_text, ladder};
use crate::verdict::{Counts, Ruling};

#[derive(Debug, Clone, PartialEq, Serialize)]
pub struct MatrixReport {
    /// Names and versions.
    pub engines: Vec<String>,
    /// In the order of the run.
    pub trials: Vec<TrialReport>,
}

/// One trial on all engines.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub struct TrialReport {
    pub name: String,
    /// In the order of the engines.
    pub outcomes: Vec<Outcome>,
}

/// The result of a trial on one engine.
#[derive(Debug, Clone, PartialEq, Serialize)]
#[serde(rename_all = "snake_case", tag = "outcome")]
pub enum Outcome {
    /// The trial was run.
    Ran {
        /// Which promises were kept and which were broken.
        verdict: Box<VerdictReport>,
        /// The step that did not finish in time, or why a broker has ended by itself.
        stuck: Option<String>,
    },
    /// The engine does not support the trial, or is not installed.
    Cannot {
        /// The reason, in words.
        why: String,
    },
}

impl Outcome {
    /// `kept`, `2 lost, 1 doubled`, `40 refused`, `stuck` or `cannot`.
    pub fn summary(&self) -> String {
        let Self::Ran { verdict, stuck } = self else { return "cannot".to_owned() };
        let Counts { lost, doubled, reordered, forgot, dropped, .. } = verdict.counts;
        let counts = counts_text(&[
            (Total::exact(lost), "lost"),
            (Total::exact(doubled), "doubled"),
            (Total::exact(reordered), "reordered"),
            (Total::exact(forgot), "forgot"),
            (verdict.listed(&[Disagree]), "disagree"),
            (verdict.listed(&[Loop]), "loop"),
            (verdict.listed(&[Shows, Claims]), "wrong state"),
            (verdict.listed(&[Conduct]), "against MQTT"),
            (Total::exact(dropped), "refused"),
        ]);
        match (counts.is_empty(), stuck) {
            (false, _) => counts,
            (true, Some(_)) => "stuck".to_owned(),
            (true, None) if verdict.ruling == Ruling::Incomplete => "incomplete".to_owned(),
            (true, None) => "kept".to_owned(),
        }
    }

    /// Whether every promise was kept and every step finished in time. Messages that a full queue
    /// refused were not promised.
    pub fn is_kept(&self) -> bool {
        matches!(self, Self::Ran { verdict, stuck: None } if verdict.kept)
    }
}

impl MatrixReport {
    fn rows(&self) -> Vec<Vec<String>> {
        let head = [String::from("trial")].into_iter().chain(self.engines.iter().map(visible));
        let mut rows = vec![head.collect::<Vec<_>>()];
        for trial in &self.trials {
            let outcomes = trial.outcomes.iter().map(Outcome::summary);
            rows.push([trial.name.clone()].into_iter().chain(outcomes).collect());
        }
        let kept = (0..self.engines.len()).map(|engine| {
            let kept = self.trials.iter().filter(|trial| trial.outcomes[engine].is_kept());
            format!("{} of {}", kept.count(), self.trials.len())
        });
        rows.push([String::from("kept")].into_iter().chain(kept).collect());
        rows
    }

    /// The table for a terminal, and each failure with its ladder.
    pub fn text(&self) -> String {
        let mut text = table(&self.rows()).join("\n") + "\n";
        for trial in &self.trials {
            for (engine, outcome) in self.engines.iter().zip(&trial.outcomes) {
                text.push_str(&failure(&trial.name, engine, outcome));
            }
        }
        text
    }

    /// Only the table, in Markdown.
    pub fn markdown(&self) -> String {
        let mut text = String::new();
        for (index, row) in self.rows().iter().enumerate() {
            text += &format!("| {} |\n", row.join(" | "));
            if index == 0 {
                let separator = vec!["---"; row.len()].join(" | ");
                text += &format!("| {separator} |\n");
            }
        }
        text
    }
}

/// The text about a failed trial, with the ladder of the first breach. Empty if the trial was kept.
fn failure(trial: &str, engine: &str, outcome: &Outcome) -> String {
    let mut text = String::new();
    match outcome {
        Outcome::Cannot { why } => {
            text += &format!("\n{trial}, {engine}: {}\n", visible(why));
        }
        Outcome::Ran { .. } if outcome.is_kept() => {}
        Outcome::Ran { verdict, stuck } => {
            text += &format!("\n{trial}, {engine}: {}\n", outcome.summary());
            if let Some(stuck) = stuck {
                text += &format!("  {}\n", visible(stuck));
            }
            if let Some(breach) = verdict.breaches.first() {
                text += &format!("  {}\n", visible(&breach.what));
                for line in ladder::text_within(&breach.ladder, None).lines() {
                    text += &format!("  {line}\n");
                }
            }
        }
    }
    text
}
