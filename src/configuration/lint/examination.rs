//! The one way from a system to its findings: runs the checks, leaves out what comments allow, and
//! tries the fixes. `check`, `run`, `sim`, the Lab and the editor differ only in the arguments of
//! [`examine`].

use std::collections::BTreeSet;
use std::sync::Arc;

use super::fix::baseline::Baseline;
use super::fix::verify;
use super::routing::Walks;
use super::{Finding, Fix, Found, System, checks, find_all, guesses};
use crate::conf::advice::allow::AllowedLine;

/// How much is simulated. Each depth takes longer than the one before.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Depth {
    /// Nothing. There are only the findings about single lines, and about who can connect.
    LinesAndPorts,
    /// The messages. The findings have only their general advice.
    Messages,
    /// The messages, and each proposed fix.
    Fixes,
}

pub struct Examined {
    /// The most serious first, then by file and line. Each has its fix, if that needs no choice.
    pub found: Vec<(Finding, Option<Fix>)>,
    /// How many further findings are wanted, but allowed by a comment.
    pub allowed: usize,
}

impl Examined {
    pub fn findings(self) -> Vec<Finding> {
        self.found.into_iter().map(|(finding, _)| finding).collect()
    }
}

/// The file, the line and the check of each finding that a comment allows.
pub struct AllowComments<'a>(BTreeSet<(&'a str, usize, &'a str)>);

impl<'a> AllowComments<'a> {
    pub fn new(lines: impl IntoIterator<Item = &'a AllowedLine>) -> Self {
        let lines = lines.into_iter();
        Self(lines.map(|allowed| (&*allowed.file, allowed.line, &*allowed.check_id)).collect())
    }

    pub fn allow(&self, finding: &Finding) -> bool {
        finding.line.is_some_and(|line| self.0.contains(&(&*finding.file, line, finding.id)))
    }
}

pub fn examine(
    system: &System,
    depth: Depth,
    mut is_wanted: impl FnMut(&Finding) -> bool,
) -> Examined {
    let (walks, mut found) = run_checks(system, depth);
    let baseline = Baseline::new(system, walks, &found);
    let confs = || system.nodes.iter().map(|node| &node.conf);
    // An external broker has other settings than the file that describes it here.
    let remote: BTreeSet<_> =
        confs().filter(|conf| conf.deployment.is_external).map(|conf| &conf.file).collect();
    found.retain(|Found { finding, .. }| {
        (finding.is_about_a_line() || !remote.contains(&finding.file)) && is_wanted(finding)
    });
    let comments = AllowComments::new(confs().flat_map(|conf| &conf.advice.allowed));
    let allowed = found.extract_if(.., |found| comments.allow(&found.finding)).count();
    found.sort_by_cached_key(|found| order(&found.finding));
    let mut found = verify::try_all(baseline, found, depth);
    guesses::add_conditions(
        system,
        found.iter_mut().map(|(finding, _)| finding).collect(),
        |system| run_checks(system, depth).1.into_iter().map(|found| found.finding).collect(),
    );
    found.sort_by_cached_key(|(finding, _)| order(finding));
    Examined { found, allowed }
}

fn order(finding: &Finding) -> impl Ord + use<> {
    (std::cmp::Reverse(finding.severity), finding.file.clone(), finding.line)
}

fn run_checks(system: &System, depth: Depth) -> (Arc<Walks>, Vec<Found>) {
    if depth == Depth::LinesAndPorts {
        let walks = Arc::default();
        let checks = checks::ABOUT_A_LINE.into_iter().chain(checks::ABOUT_A_PORT);
        let found = checks.flat_map(|check| check.run(system, &walks)).collect();
        return (walks, found);
    }
    let walks = Arc::new(Walks::of(system, None));
    let found = find_all(system, &walks);
    (walks, found)
}
