//! The system before any fix, with which each changed copy of it is compared.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::preview::Counts;
use super::{Change, Changed, Fix};
use crate::lint::checks::is_unreachable;
use crate::lint::routing::Walks;
use crate::lint::system::{Link, System};
use crate::lint::{Found, find_all};

/// What a simulation and each of its brokers cost besides their messages, in hops.
const SIMULATION_WORK: usize = 300;
const BROKER_WORK: usize = 50;

pub(in crate::lint) struct Baseline<'a> {
    pub system: &'a System,
    pub links: Vec<Link<'a>>,
    pub walks: Arc<Walks>,
    /// The links that their remote broker refuses, or that cannot reach it. The simulation may let
    /// them connect nevertheless.
    pub failing_links: BTreeSet<usize>,
    pub has_loop: bool,
    pub counts: Counts,
    /// The ids of the findings that are not losses, by their files and lines.
    pub mistakes: BTreeMap<(String, usize), &'static str>,
}

impl<'a> Baseline<'a> {
    /// Simulates the system, and runs all checks.
    pub(super) fn of(system: &'a System) -> Self {
        let walks = Arc::new(Walks::of(system, None));
        let found = find_all(system, &walks);
        Self::new(system, walks, &found)
    }

    /// `found` must include the findings that the user does not want to see.
    pub(in crate::lint) fn new(system: &'a System, walks: Arc<Walks>, found: &[Found]) -> Self {
        let mut mistakes = BTreeMap::new();
        for Found { finding, .. } in found {
            if let Some(line) = finding.line
                && !finding.is_loss()
            {
                mistakes.entry((finding.file.clone(), line)).or_insert(finding.id);
            }
        }
        let has_loop = walks.all.iter().any(|walk| !walk.loops.is_empty());
        let counts = Counts::of_found(found);
        let links: Vec<_> = system.links().collect();
        let failing_links = links
            .iter()
            .filter(|link| walks.refused.contains_key(&link.number) || is_unreachable(system, link))
            .map(|link| link.number)
            .collect();
        Self { system, links, walks, failing_links, has_loop, counts, mistakes }
    }

    /// Simulates the changes. Returns their fix, the changed system, and its walks.
    pub(super) fn after(&self, changes: &[Change]) -> (Fix, System, Arc<Walks>) {
        let (fix, confs) = Fix::new(self.system, &self.links, changes);
        let fixed = with_confs(self.system, confs);
        let walks = Arc::new(Walks::of(&fixed, Some(&self.walks)));
        (fix, fixed, walks)
    }

    /// What one such simulation costs, in hops of messages.
    pub(super) fn work(&self) -> usize {
        let hops: usize = self.walks.all.iter().map(|walk| 1 + walk.hops.len()).sum();
        SIMULATION_WORK + BROKER_WORK * self.system.nodes.len() + hops
    }
}

/// The system with these configurations.
pub(in crate::lint) fn with_confs(system: &System, changed: Changed) -> System {
    let mut system = system.clone();
    for (node, conf) in changed {
        system.nodes[node].conf = conf;
    }
    system
}
