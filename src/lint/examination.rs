//! The one way from a system to its findings: runs the checks, leaves out what comments allow, and
//! tries the fixes. `check`, `run`, `sim`, the Lab and the editor differ only in the arguments of
//! [`examine`].

use std::collections::BTreeSet;
use std::sync::Arc;

use super::fix::trial::Counts;
use super::fix::verify;
use super::routing::Walks;
use super::{Finding, Fix, Found, System, checks, find_all};

/// How much is simulated. Each depth takes longer than the one before.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Depth {
    /// Nothing. There are only the findings about single lines, and about who can connect.
    LinesAndPorts,
    /// The messages. The findings have only their general advice.
    Messages,
    /// The messages, and each proposed fix.
    Fixes,
}

pub(crate) struct Examined {
    /// The most serious first, then by file and line. Each has its fix, if that needs no choice.
    pub found: Vec<(Finding, Option<Fix>)>,
    /// How many further findings are wanted, but allowed by a comment.
    #[cfg_attr(not(feature = "live"), expect(dead_code, reason = "only `check` counts them"))]
    pub allowed: usize,
}

impl Examined {
    pub(crate) fn findings(self) -> Vec<Finding> {
        self.found.into_iter().map(|(finding, _)| finding).collect()
    }
}

pub(crate) fn examine(
    system: &System,
    depth: Depth,
    mut is_wanted: impl FnMut(&Finding) -> bool,
) -> Examined {
    let mut walks = Arc::default();
    let mut found: Vec<_> = if depth == Depth::LinesAndPorts {
        let checks = checks::ABOUT_A_LINE.into_iter().chain(checks::ABOUT_A_PORT);
        checks.flat_map(|check| check.run(system, &walks)).collect()
    } else {
        walks = Arc::new(Walks::of(system, None));
        find_all(system, &walks)
    };
    let counts = Counts::of_found(&found);
    let confs = || system.nodes.iter().map(|node| &node.conf);
    // A remote broker has other settings than the file that describes it here.
    let remote: BTreeSet<_> =
        confs().filter(|conf| conf.origins.is_remote).map(|conf| &conf.file).collect();
    found.retain(|Found { finding, .. }| {
        (finding.is_about_a_line() || !remote.contains(&finding.file)) && is_wanted(finding)
    });
    let comments = confs().flat_map(|conf| &conf.origins.allowed);
    let comments: BTreeSet<_> =
        comments.map(|allowed| (&allowed.file, Some(allowed.line), &*allowed.check_id)).collect();
    let allowed = found
        .extract_if(.., |Found { finding, .. }| {
            comments.contains(&(&finding.file, finding.line, finding.id))
        })
        .count();
    found.sort_by_cached_key(|Found { finding, .. }| {
        (std::cmp::Reverse(finding.severity), finding.file.clone(), finding.line)
    });
    let found = verify::try_all(system, &walks, counts, found, depth);
    Examined { found, allowed }
}
