//! Makes the list at the end of the report of `twinboard test`: each problem once, the worst first.
//!
//! A test exposes a client to several failures (*trials*), and one mistake often shows in many of
//! them. The general checks of `crate::verdict`, which read the client's packets, may find it once
//! more. This file merges such repetitions.

use std::cmp::Reverse;

use super::problem::{Problem, Severity};
use super::results::Outcome;
use super::{Grade, Results, Trial};
use crate::text::capitalized;
use crate::verdict::{Cause, Diagnosis};

/// A failure or a likely mistake.
#[derive(Debug, Clone)]
pub(crate) struct ListedProblem {
    /// A sentence without its full stop.
    pub text: String,
    /// The trials that have shown it; none for a mistake that only its packets show.
    pub trials: Vec<Trial>,
    /// What the program has printed in those trials.
    pub errors: Vec<String>,
    pub fix: Option<String>,
}

impl ListedProblem {
    fn new(text: &str, fix: Option<String>) -> Self {
        Self { text: capitalized(text), trials: Vec::new(), errors: Vec::new(), fix }
    }
}

impl Outcome {
    /// Whether one of its problems is among [`Results::listed_problems`].
    pub(crate) fn is_listed(&self) -> bool {
        self.problems.iter().any(|(problem, _)| problem.severity(self.trial).is_listed())
    }
}

impl Results {
    /// The failures, and then the likely mistakes.
    pub(crate) fn listed_problems(&self) -> Vec<ListedProblem> {
        let mut listed = self.problems_of_trials();
        for diagnosis in self.other_causes() {
            if diagnosis.cause.is_client_mistake() {
                listed.push(ListedProblem::new(&diagnosis.what, diagnosis.fix.map(str::to_owned)));
            }
        }
        listed
    }

    /// The distinct problems that the trials have found, the worst first.
    fn problems_of_trials(&self) -> Vec<ListedProblem> {
        let mut distinct: Vec<(&Problem, Severity, ListedProblem)> = Vec::new();
        for outcome in &self.outcomes {
            // The error belongs to the worst problem of its trial.
            let mut error = outcome.error.clone();
            for (problem, fix) in &outcome.problems {
                let severity = problem.severity(outcome.trial);
                if !severity.is_listed() {
                    continue;
                }
                let same = distinct.iter().position(|(earlier, ..)| earlier.is_same_as(problem));
                let index = same.unwrap_or_else(|| {
                    let listed = ListedProblem::new(&problem.to_string(), fix.clone());
                    distinct.push((problem, severity, listed));
                    distinct.len() - 1
                });
                let (.., listed) = &mut distinct[index];
                if !listed.trials.contains(&outcome.trial) {
                    listed.trials.push(outcome.trial);
                }
                if let Some(error) = error.take()
                    && !listed.errors.contains(&error)
                {
                    listed.errors.push(error);
                }
            }
        }
        distinct.sort_by_key(|(_, severity, _)| Reverse(*severity));
        distinct.into_iter().map(|(.., listed)| listed).collect()
    }

    /// The warnings about behaviour that is often intended, such as "it has no keep-alive".
    pub(crate) fn choices(&self) -> Vec<&'static str> {
        let mut choices = Vec::new();
        for (_, severity) in self.problems() {
            if let Severity::Choice(words) = severity
                && !choices.contains(&words)
            {
                choices.push(words);
            }
        }
        choices
    }

    /// The verdict's first diagnosis for each cause that no trial has judged.
    pub(crate) fn other_causes(&self) -> Vec<&Diagnosis> {
        let mut causes: Vec<_> =
            self.diagnoses.iter().filter(|diagnosis| !self.has_judged(diagnosis.cause)).collect();
        causes.dedup_by_key(|diagnosis| diagnosis.cause);
        causes
    }

    fn problems(&self) -> impl Iterator<Item = (&Problem, Severity)> {
        self.outcomes.iter().flat_map(|outcome| {
            outcome.problems.iter().map(|(problem, _)| (problem, problem.severity(outcome.trial)))
        })
    }

    /// Whether the trials have brought this cause about, and have judged it by themselves.
    fn has_judged(&self, cause: Cause) -> bool {
        let has_found =
            |test: fn(&Problem) -> bool| self.problems().any(|(problem, _)| test(problem));
        match cause {
            Cause::NoSubscribe
            | Cause::CleanSession
            | Cause::Qos0Subscription
            | Cause::StaleWill
            | Cause::DiskErased
            | Cause::InMemory
            | Cause::Refused => true,
            Cause::NoExpiry => has_found(|problem| matches!(problem, Problem::NoExpiry(_))),
            Cause::AbandonedSession => {
                has_found(|problem| matches!(problem, Problem::ChangedId { .. }))
            }
            Cause::Defaults => {
                has_found(|problem| matches!(problem, Problem::StateOverwritten { .. }))
            }
            // A program falls silent when a payload or an error has ended its network loop.
            Cause::Unacknowledged | Cause::KeepAlive => self.outcomes.iter().any(|outcome| {
                outcome.has_lost_network_thread
                    || (outcome.trial, outcome.grade) == (Trial::Payloads, Grade::Failed)
            }),
            _ => false,
        }
    }
}
