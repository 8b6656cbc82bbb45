//! Previews advice before it is given: a simulation shows which findings it brings, and what
//! `check --fix` objects to. Findings, the table of losses and `--topic` all ask here.

use std::cell::{Cell, OnceCell};
use std::collections::{BTreeMap, BTreeSet};

use twinboard_messaging::text::joined;

use super::baseline::Baseline;
use super::{Approval, Change, Fix};
use crate::lint::system::{Link, System};
use crate::lint::{Finding, Found, Severity, find_all};

/// The limit for all previews of one kind of advice, in simulated rules.
const MAX_WORK: usize = 3_000;
/// What a broker and a preview cost, in the same unit.
const BROKER_WORK: usize = 5;
const PREVIEW_WORK: usize = 30;

pub(in crate::lint) struct Previews<'a> {
    pub system: &'a System,
    pub links: Vec<Link<'a>>,
    baseline: OnceCell<Baseline<'a>>,
    left: Cell<usize>,
}

impl<'a> Previews<'a> {
    pub(in crate::lint) fn new(system: &'a System) -> Self {
        let links: Vec<_> = system.links().collect();
        let rules: usize = links.iter().map(|link| link.settings.rules.len()).sum();
        let work = PREVIEW_WORK + BROKER_WORK * system.nodes.len() + rules;
        Self { system, links, baseline: OnceCell::new(), left: Cell::new(MAX_WORK / work) }
    }

    pub(super) fn with_baseline(baseline: Baseline<'a>) -> Self {
        let previews = Self::new(baseline.system);
        Self { baseline: OnceCell::from(baseline), ..previews }
    }

    pub(super) fn baseline(&self) -> &Baseline<'a> {
        self.baseline.get_or_init(|| Baseline::of(self.system))
    }

    /// Uses up one preview, if one is left.
    fn begin(&self) -> Option<&Baseline<'a>> {
        self.left.set(self.left.get().checked_sub(1)?);
        Some(self.baseline())
    }

    /// What these changes add to the findings; none if no preview is left.
    pub(in crate::lint) fn new_findings(&self, changes: &[Change]) -> Option<NewFindings> {
        let baseline = self.begin()?;
        let (_, fixed, walks) = baseline.after(changes);
        Some(Counts::of_found(&find_all(&fixed, &walks)).new_since(&baseline.counts))
    }

    /// The fix with the decision of `check --fix`.
    pub(super) fn approve(&self, fix: Fix) -> Fix {
        let Some(baseline) = self.begin() else { return fix };
        Fix { approval: baseline.objection(&fix).map_or(Approval::Given, Approval::Refused), ..fix }
    }

    /// The fix with that decision, and with the findings that it brings.
    pub(in crate::lint) fn examine(&self, fix: Fix) -> Fix {
        let new_findings = self.new_findings(&fix.changes).unwrap_or_default();
        self.approve(Fix { new_findings, ..fix })
    }
}

/// How many findings a system has of each kind.
pub struct Counts(BTreeMap<Kind, usize>);

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Kind {
    id: &'static str,
    is_loss: bool,
    is_note: bool,
}

impl Kind {
    fn of(finding: &Finding) -> Self {
        Self {
            id: finding.id,
            is_loss: finding.is_loss(),
            is_note: finding.severity == Severity::Note,
        }
    }
}

impl Counts {
    pub(in crate::lint) fn of_found(found: &[Found]) -> Self {
        Self::of(found.iter().map(|found| &found.finding))
    }

    pub fn of<'a>(findings: impl IntoIterator<Item = &'a Finding>) -> Self {
        let mut counts = BTreeMap::new();
        for finding in findings {
            *counts.entry(Kind::of(finding)).or_default() += 1;
        }
        Self(counts)
    }

    /// The number of findings of the same kind.
    pub(super) fn like(&self, finding: &Finding) -> usize {
        self.0.get(&Kind::of(finding)).copied().unwrap_or_default()
    }

    /// New notes on losses do not count: a message that is now queued can be lost with that queue.
    pub fn new_since(&self, before: &Self) -> NewFindings {
        let mut new = NewFindings::default();
        for (kind, _) in self.0.iter().filter(|(kind, count)| Some(*count) > before.0.get(kind)) {
            if !kind.is_loss {
                new.mistakes.insert(kind.id);
            } else if !kind.is_note {
                new.losses.insert(kind.id);
            }
        }
        new
    }
}

/// The ids of the checks that find more after a change.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct NewFindings {
    pub mistakes: BTreeSet<&'static str>,
    pub losses: BTreeSet<&'static str>,
}

impl NewFindings {
    pub fn is_empty(&self) -> bool {
        self.mistakes.is_empty() && self.losses.is_empty()
    }

    pub(super) fn add(&mut self, finding: &Finding) {
        let ids = if finding.is_loss() { &mut self.losses } else { &mut self.mistakes };
        ids.insert(finding.id);
    }

    #[must_use]
    pub fn without(&self, other: &Self) -> Self {
        Self { mistakes: &self.mistakes - &other.mistakes, losses: &self.losses - &other.losses }
    }

    #[must_use]
    pub fn with(mut self, more: Self) -> Self {
        self.mistakes.extend(more.mistakes);
        self.losses.extend(more.losses);
        self
    }

    /// The end of a piece of advice; empty if nothing is new.
    pub fn words(&self, when: &str) -> String {
        if self.is_empty() {
            return String::new();
        }
        let command = if self.losses.is_empty() { "check" } else { "check --losses" };
        let ids = self.mistakes.union(&self.losses).map(|id| format!("`{id}`"));
        format!("; {when} `{command}` also reports {}", joined(ids, "and"))
    }
}
