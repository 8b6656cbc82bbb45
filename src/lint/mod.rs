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
//! The linter is behind `twinboard check`. It reads no files: its callers build the [`System`].

pub(crate) mod allow;
mod checks;
mod fix;
#[cfg(test)]
pub(crate) mod fixtures;
#[cfg(feature = "live")]
mod limits;
pub(crate) mod losses;
mod missing_rule;
mod rights;
mod routes;
mod routing;
mod scenario;
#[cfg(feature = "live")]
mod standstill;
pub mod system;
#[cfg(test)]
mod tests;

pub use crate::finding::{Finding, Severity};
pub use checks::CHECKS;
pub(crate) use fix::{Advised, Edit, Fix, Proof};
pub use routes::{Arrival, Route, routes, routes_of};
pub(crate) use scenario::check_scenario_quickly;
pub use scenario::{check_partial, check_scenario, partial_system};
pub use system::{Client, Node, System};
#[cfg(feature = "live")]
pub(crate) use {checks::Harm, fix::safety, limits::limits, standstill::stands_still};

use std::collections::BTreeMap;
use std::sync::Arc;

use self::fix::Change;
use self::routing::Walks;
use crate::conf::mosquitto::Config;
use crate::conf::site::Effect;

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

/// The findings of one check.
pub struct Findings {
    check: &'static Check,
    /// Each finding with the sets of changes that may fix it, the best first.
    all: Vec<(Finding, Vec<Vec<Change>>)>,
    walks: Arc<Walks>,
}

impl Findings {
    /// Adds what is wrong in a line of a file, or in the whole file, and what to do.
    fn add(
        &mut self,
        severity: Severity,
        (file, line): (&str, impl Into<Option<usize>>),
        what: impl Into<String>,
        fix: impl Into<String>,
    ) {
        let Check { id, why, .. } = *self.check;
        let finding = Finding {
            id,
            severity,
            file: file.to_owned(),
            line: line.into(),
            message: what.into(),
            why,
            fix: fix.into(),
        };
        self.all.push((finding, Vec::new()));
    }

    /// If this broker's container runs commands that may change its config, says so in the last
    /// finding, and makes that finding at most a warning.
    fn depends_on_scripts_of(&mut self, conf: &Config) {
        let doubt = conf.site().and_then(|site| site.script(Effect::ChangesConfig));
        if let Some(doubt) = doubt
            && let Some((finding, _)) = self.all.last_mut()
        {
            finding.severity = finding.severity.min(Severity::Warning);
            finding.message += &format!("; you can ignore this if {doubt}");
        }
    }

    /// Adds changes that together may fix the last finding.
    fn propose(&mut self, changes: impl IntoIterator<Item = Change>) {
        if let Some((_, proposals)) = self.all.last_mut() {
            proposals.push(changes.into_iter().collect());
        }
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
            .map(|(finding, _)| finding)
            .collect()
    }

    fn run(&'static self, system: &System, walks: &Arc<Walks>) -> Vec<(Finding, Vec<Vec<Change>>)> {
        let mut found = Findings { check: self, all: Vec::new(), walks: Arc::clone(walks) };
        (self.find)(system, &mut found);
        found.all
    }
}

/// The findings of all checks, the most serious first, then by file and line.
pub fn check(system: &System) -> Vec<Finding> {
    check_with_fixes(system).into_iter().map(|(finding, _)| finding).collect()
}

/// The findings of [`check`], each with its fix, if simulation has verified one.
pub(crate) fn check_with_fixes(system: &System) -> Vec<(Finding, Option<Fix>)> {
    let walks = Arc::new(Walks::of(system, None));
    let mut found = find_all(system, &walks);
    found.sort_by_cached_key(|(finding, _)| worst_first(finding));
    fix::verify::try_all(system, &walks, found)
}

/// The findings of [`check`] with only their general advice. No fix is simulated.
fn check_without_fixes(system: &System) -> Vec<Finding> {
    let found = find_all(system, &Arc::new(Walks::of(system, None)));
    let mut findings: Vec<_> = found.into_iter().map(|(finding, _)| finding).collect();
    findings.sort_by_cached_key(worst_first);
    findings
}

fn worst_first(finding: &Finding) -> impl Ord + use<> {
    (std::cmp::Reverse(finding.severity), finding.file.clone(), finding.line)
}

/// The errors and warnings that are not about losses, counted by their ids.
#[cfg(feature = "live")]
pub(crate) fn count_mistakes(system: &System) -> BTreeMap<&'static str, usize> {
    let mut found = find_all(system, &Arc::new(Walks::of(system, None)));
    found.retain(|(finding, _)| finding.severity > Severity::Note && !finding.is_loss());
    fix::verify::counts(&found)
}

/// The findings about single lines and about who can connect. They need no routing.
pub(crate) fn check_lines_and_ports(system: &System) -> Vec<Finding> {
    without_routing(system, checks::ABOUT_A_LINE.into_iter().chain(checks::ABOUT_A_PORT))
}

/// What can stop a message in the real system, and is not in its [`routes`](routes()).
#[cfg(feature = "live")]
pub(crate) fn obstacles(system: &System) -> Vec<Finding> {
    let mut found = without_routing(system, checks::OBSTACLES.into_iter());
    found.retain(|finding| finding.severity > Severity::Note);
    found
}

fn without_routing(system: &System, checks: impl Iterator<Item = &'static Check>) -> Vec<Finding> {
    let mut found: Vec<_> = checks
        .flat_map(|check| check.run(system, &Arc::default()))
        .map(|(finding, _)| finding)
        .collect();
    found.sort_by_key(|finding| std::cmp::Reverse(finding.severity));
    found
}

fn find_all(system: &System, walks: &Arc<Walks>) -> Vec<(Finding, Vec<Vec<Change>>)> {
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
