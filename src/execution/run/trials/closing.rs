//! Makes the list at the end of the report of `twinboard test`: each problem once, the worst first.
//!
//! One mistake often shows in many trials, and [`crate::verdict`] may find it once more in the
//! client's packets. This file merges such repetitions.

use std::cmp::Reverse;

use twinboard_configuration::conf::secrets::Secrets;
use twinboard_messaging::text::capitalized;

use super::problem::{Problem, Severity};
use super::results::{Outcome, RatedProblem};
use super::{Grade, Results, Trial};
use crate::verdict::{Cause, Diagnosis};
use crate::world::printed_error::PrintedError;
use crate::world::snapshot::Snapshot;

/// A failure or a likely mistake.
#[derive(Debug, Clone, Default)]
pub(crate) struct ListedProblem {
    /// A sentence without its full stop.
    pub text: String,
    /// The trials that have shown it; none for a mistake that only its packets show.
    pub trials: Vec<Trial>,
    /// The errors with which the program or its threads have crashed in those trials.
    pub crashes: Vec<PrintedError>,
    pub fix: Option<String>,
    /// The errors that the program has printed and survived. They often have no part in the problem.
    pub handled_errors: Vec<PrintedError>,
}

/// A problem, and the outcome of the trial that has shown it.
type Sighting<'a> = (&'a RatedProblem, &'a Outcome);

/// All sightings of one problem, in the order of the trials.
struct Group<'a>(Vec<Sighting<'a>>);

impl Group<'_> {
    fn accepts(&self, new: &RatedProblem) -> bool {
        self.0.iter().any(|(old, _)| {
            new.problem.is_same_as(&old.problem)
                || new.covers_earlier && new.problem.gives_up_like(&old.problem)
        })
    }

    /// The sighting that speaks for the group: the first of the worst ones.
    fn worst(&self) -> &RatedProblem {
        let all = self.0.iter().map(|(rated, _)| *rated);
        all.min_by_key(|rated| Reverse((&rated.severity, rated.covers_earlier)))
            .expect("a group begins with a sighting")
    }

    /// Its entry in the list. `quoted` collects the errors that the list has shown so far.
    fn listed(&self, quoted: &mut Vec<PrintedError>) -> ListedProblem {
        let worst = self.worst();
        let widest = self.0.iter().map(|(rated, _)| *rated).find(|rated| rated.covers_earlier);
        let mut listed = ListedProblem {
            text: capitalized(&worst.problem.to_string()),
            trials: self.0.iter().map(|(_, outcome)| outcome.trial).collect(),
            fix: widest.unwrap_or(worst).fix.clone(),
            ..ListedProblem::default()
        };
        listed.trials.dedup();
        for (rated, outcome) in &self.0 {
            let Some(error) = &outcome.printed else { continue };
            // The error belongs to the worst problem of its trial.
            if outcome.problems[0] != **rated || quoted.iter().any(|old| old.is_like(error)) {
                continue;
            }
            quoted.push(error.clone());
            if listed.text.contains(&error.message) {
                continue;
            }
            if outcome.has_crashed {
                listed.crashes.push(error.clone());
            } else {
                listed.handled_errors.push(error.clone());
            }
        }
        listed
    }
}

impl Outcome {
    /// Whether an earlier trial has shown exactly these problems.
    pub(crate) fn repeats(&self, earlier: &Self) -> bool {
        let [own, others] =
            [self, earlier].map(|outcome| outcome.problems.iter().map(|rated| &rated.problem));
        !self.problems.is_empty() && own.eq(others)
    }

    /// Whether one of its problems is bad enough for [`Results::listed_problems`].
    pub(crate) fn is_listed(&self) -> bool {
        self.problems.iter().any(|rated| rated.severity.is_listed())
    }
}

impl Results {
    /// The secrets of the test. An inline script may have the same words as a fix, which has nothing
    /// from the program.
    pub fn secrets(&self, snapshot: &Snapshot) -> Secrets {
        let mut secrets = snapshot.secrets();
        let fixes = self.sightings().filter_map(|(rated, _)| rated.fix.as_deref());
        for fix in fixes.chain(self.diagnoses.iter().filter_map(|diagnosis| diagnosis.fix)) {
            secrets.add_public_text(fix);
        }
        secrets
    }

    /// The failures, and then the likely mistakes.
    pub(crate) fn listed_problems(&self) -> Vec<ListedProblem> {
        let mut groups = self.groups();
        groups.retain(|group| group.worst().severity.is_listed());
        groups.sort_by_key(|group| {
            let has_crashed = group.0.iter().any(|(_, outcome)| outcome.has_crashed);
            Reverse((group.worst().severity.clone(), has_crashed))
        });
        let mut quoted = Vec::new();
        let mut listed: Vec<_> = groups.iter().map(|group| group.listed(&mut quoted)).collect();
        for diagnosis in self.other_causes() {
            if diagnosis.cause.is_client_mistake() {
                listed.push(ListedProblem {
                    text: capitalized(&diagnosis.what),
                    fix: diagnosis.fix.map(str::to_owned),
                    ..ListedProblem::default()
                });
            }
        }
        listed
    }

    fn groups(&self) -> Vec<Group<'_>> {
        let mut groups: Vec<Group<'_>> = Vec::new();
        for (rated, outcome) in self.sightings() {
            match groups.iter_mut().find(|group| group.accepts(rated)) {
                Some(group) => group.0.push((rated, outcome)),
                None => groups.push(Group(vec![(rated, outcome)])),
            }
        }
        groups
    }

    /// The warnings about behaviour that is often intended, such as "it has no keep-alive".
    pub(crate) fn choices(&self) -> Vec<&str> {
        let unlisted =
            self.groups().into_iter().filter(|group| !group.worst().severity.is_listed());
        let mut choices = Vec::new();
        for (rated, _) in unlisted.flat_map(|group| group.0) {
            if let Severity::Choice(words) = &rated.severity
                && !choices.contains(&words.as_str())
            {
                choices.push(words.as_str());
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

    fn sightings(&self) -> impl Iterator<Item = Sighting<'_>> {
        self.outcomes
            .iter()
            .flat_map(|outcome| outcome.problems.iter().map(move |rated| (rated, outcome)))
    }

    /// Whether the trials have brought this cause about, and have judged it by themselves.
    fn has_judged(&self, cause: Cause) -> bool {
        let has_found =
            |test: fn(&Problem) -> bool| self.sightings().any(|(rated, _)| test(&rated.problem));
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
            Cause::HangsUpAtPubrel => has_found(|problem| {
                matches!(problem, Problem::HangsUpAtPubrel(_) | Problem::EndedAtPubrel(_))
            }),
            Cause::Defaults => {
                has_found(|problem| matches!(problem, Problem::StateOverwritten { .. }))
            }
            // A program falls silent when a payload or an error has ended its network loop.
            Cause::Unacknowledged | Cause::KeepAlive => self.outcomes.iter().any(|outcome| {
                outcome.has_lost_network_thread()
                    || (outcome.trial, outcome.grade) == (Trial::Payloads, Grade::Failed)
            }),
            _ => false,
        }
    }
}
