//! The linter: finds problems in the conf files of brokers that belong together.
//!
//! ```text
//! System (conf files, their programs) --> routing ---> each Check in turn ---> Findings (file, line, fix)
//!                                            ^                                     |
//!                                            '------- the same, with the fix ------'
//! ```
//!
//! Each check has a file in `checks` and an entry in [`CHECKS`]. What it says about messages comes
//! from `routing`, which sends test messages through simulated brokers. A check may propose
//! changes, and `fix` verifies them by running all checks on the changed system.
//!
//! The linter reads no files: its callers, such as `twinboard check`, build the [`System`].

mod checks;
mod doubts;
mod examination;
mod fix;
#[cfg(test)]
pub(crate) mod fixtures;
mod guesses;
mod limits;
pub mod losses;
mod missing_rule;
mod near_rule;
mod rights;
mod routes;
mod routing;
mod scenario;
mod standstill;
pub mod system;
#[cfg(test)]
mod tests;

pub use crate::finding::{Finding, Severity};
pub use checks::CHECKS;
pub use routes::{Arrival, Route, routes, routes_of};
pub use scenario::{check_scenario, partial_system};
pub use system::{Client, Node, System};
pub use {
    checks::Harm,
    examination::{AllowComments, Depth, examine},
    fix::preview::{Counts, NewFindings},
    fix::{Advised, Edit, Fix, Proof, safety},
    limits::{Said, limits},
    scenario::check_for_lab,
    standstill::stands_still,
};

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use self::doubts::Doubts;
use self::fix::Change;
use self::fix::proposals::Proposals;
use self::routing::Walks;
use crate::conf::advice::correction::Correction;
use crate::conf::mosquitto::Config;

#[derive(Debug)]
pub struct Check {
    /// Lower case with hyphens. The user sees it.
    pub id: &'static str,
    /// What it finds, in one line.
    pub about: &'static str,
    /// Why that matters, in one or more paragraphs.
    pub why: &'static str,
    pub find: fn(&System, &mut Findings),
}

/// A finding with what may fix it.
struct Found {
    finding: Finding,
    proposals: Proposals,
    /// The edits that follow the finding's own advice, if that is a [`Correction`].
    correction: Vec<Edit>,
}

/// The findings of one check.
pub struct Findings {
    check: &'static Check,
    all: Vec<Found>,
    walks: Arc<Walks>,
    /// The indexes of the findings that already say when they do not hold.
    conditional: BTreeSet<usize>,
}

impl Findings {
    /// Adds what is wrong in a line of a file, or in the whole file, and what to do.
    fn add(
        &mut self,
        severity: Severity,
        (file, line): (&str, impl Into<Option<usize>>),
        what: impl Into<String>,
        fix: impl Into<String>,
    ) -> &mut Finding {
        let Check { id, why, .. } = *self.check;
        let finding = Finding {
            id,
            severity,
            file: file.to_owned(),
            line: line.into(),
            message: what.into(),
            why,
            fix: fix.into(),
            is_about_unreadable: false,
            stops_old_mosquitto: false,
        };
        &mut self
            .all
            .push_mut(Found { finding, proposals: Vec::new(), correction: Vec::new() })
            .finding
    }

    /// Says that the last finding does not hold if `doubt` is true, and limits its severity.
    fn holds_unless(&mut self, at_most: Severity, doubt: &str) {
        self.add_condition(self.all.len() - 1, at_most, doubt);
    }

    fn add_condition(&mut self, index: usize, at_most: Severity, doubt: &str) {
        if self.conditional.insert(index) {
            let finding = &mut self.all[index].finding;
            finding.severity = finding.severity.min(at_most);
            finding.message += &format!("; you can ignore this if {doubt}");
        }
    }

    /// Adds changes that together may fix the last finding.
    fn propose(&mut self, changes: impl IntoIterator<Item = Change>) {
        if let Some(Found { proposals, .. }) = self.all.last_mut() {
            proposals.push(changes.into_iter().collect());
        }
    }

    /// Adds a finding whose advice is a correction of the files of `conf`.
    fn add_corrected(
        &mut self,
        severity: Severity,
        at: (&str, impl Into<Option<usize>>),
        what: impl Into<String>,
        (conf, correction): (&Config, Correction),
    ) -> &mut Finding {
        self.add(severity, at, what, correction.words);
        let found = self.all.last_mut().expect("it was just added");
        let actions = correction.actions.into_iter();
        found.correction =
            Edit::in_order(actions.map(|(line, action)| Edit::new(conf, line, action)));
        &mut found.finding
    }

    /// Where the test messages went, and the bridges, which their hops name by index.
    fn walks<'a>(&self, system: &'a System) -> (Arc<Walks>, Vec<system::Link<'a>>) {
        (Arc::clone(&self.walks), system.links().collect())
    }
}

impl Check {
    pub fn findings(&'static self, system: &System) -> Vec<Finding> {
        self.run(system, &Arc::new(Walks::of(system, None)))
            .into_iter()
            .map(|found| found.finding)
            .collect()
    }

    fn run(&'static self, system: &System, walks: &Arc<Walks>) -> Vec<Found> {
        let mut found = Findings {
            check: self,
            all: Vec::new(),
            walks: Arc::clone(walks),
            conditional: BTreeSet::new(),
        };
        (self.find)(system, &mut found);
        if !found.all.is_empty() {
            let doubts = Doubts::of(system);
            for index in 0..found.all.len() {
                if let Some(doubt) = doubts.about(&found.all[index].finding) {
                    found.add_condition(index, Severity::Warning, &doubt);
                }
            }
        }
        found.all
    }
}

/// The findings of all checks, the most serious first, then by file and line. Those that a comment
/// allows are left out.
pub fn check(system: &System) -> Vec<Finding> {
    examine(system, Depth::Fixes, |_| true).findings()
}

fn find_all(system: &System, walks: &Arc<Walks>) -> Vec<Found> {
    CHECKS.iter().flat_map(|check| check.run(system, walks)).collect()
}

/// The findings about conf files without a scenario, by their names.
pub fn check_confs(files: &BTreeMap<String, String>) -> Vec<Finding> {
    let mut mistakes = Vec::new();
    let nodes = files.iter().map(|(name, text)| {
        let (conf, found) = Config::read(name, text, "host");
        mistakes.extend(found);
        Node { name: name.clone(), conf, clients: Vec::new() }
    });
    let nodes = nodes.collect();
    check(&System { nodes, mistakes })
}

pub fn explain(id: &str) -> Option<&'static Check> {
    CHECKS.iter().find(|check| check.id == id).copied()
}
