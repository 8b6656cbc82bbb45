//! Verifies the changes that a check proposes: applies them to a copy of the system, and runs all
//! checks again.
//!
//! The changes are a fix if their finding is gone, and no new one has appeared. If the best proposal
//! brings a new finding, it is only advised, and names what it brings.

use std::collections::BTreeSet;

use super::baseline::Baseline;
use super::cost::Rank;
use super::preview::{Counts, Previews};
use super::proposals::Proposals;
use super::{Advised, Change, Fix, side_effects, source};
use crate::conf::site::Source;
use crate::lint::system::{Link, System};
use crate::lint::{Depth, Finding, Found, find_all};

/// The limit for all tries together, in the unit of [`Baseline::work`].
const MAX_WORK: usize = 15_000;

/// Gives each of these findings the best of its proposals that is a fix.
pub(in crate::lint) fn try_all(
    baseline: Baseline<'_>,
    found: Vec<Found>,
    depth: Depth,
) -> Vec<(Finding, Option<Fix>)> {
    let previews = Previews::with_baseline(baseline);
    let baseline = previews.baseline();
    let system = baseline.system;
    let mut tries_left = if depth == Depth::Fixes { MAX_WORK / baseline.work() } else { 0 };
    let confs = system.nodes.iter().map(|node| &node.conf);
    let vernemq: BTreeSet<_> =
        confs.filter(|conf| source(conf) == Source::VerneMq).map(|conf| &conf.file).collect();
    let fixed = found.into_iter().map(|Found { mut finding, proposals, correction }| {
        let tries_before = tries_left;
        let best = baseline
            .best_fix(&finding, &proposals, &mut tries_left)
            .map(|fix| previews.approve(fix))
            .or_else(|| Fix::of_correction(&finding, correction));
        let is_tried = tries_left < tries_before;
        if let Some(fix) = &best {
            finding.fix = fix.words(&finding.file);
        } else if let Some(changes) = proposals.first() {
            finding.fix = with_side_effects(finding.fix, system, &baseline.links, changes);
            if is_tried {
                finding.fix += "; then run `check` again, because that reveals another finding";
            }
        }
        if vernemq.contains(&finding.file) {
            for_vernemq(&finding).clone_into(&mut finding.fix);
        }
        (finding, best, proposals)
    });
    let mut fixed: Vec<_> = fixed.collect();
    withdraw_conflicting_advice(&mut fixed, &baseline.links);
    fixed.into_iter().map(|(finding, fix, _)| (finding, fix)).collect()
}

/// The general advice of a finding whose changes were not simulated, with the harm that they can do.
fn with_side_effects(
    advice: String,
    system: &System,
    links: &[Link<'_>],
    changes: &[Change],
) -> String {
    let fix = Fix { changes: changes.to_vec(), ..Fix::default() };
    let risks = side_effects::of(system, links, &fix);
    risks.iter().fold(advice, |words, risk| format!("{words}; but {risk}"))
}

/// Where the fixes of two findings do not go together, the less urgent one loses its fix, and
/// refers to the other finding.
fn withdraw_conflicting_advice(
    fixed: &mut [(Finding, Option<Fix>, Proposals)],
    links: &[Link<'_>],
) {
    // A line that mosquitto misreads comes first, then other mistakes, and then losses.
    let mut ordered: Vec<_> = fixed.iter_mut().collect();
    ordered.sort_by_key(|(finding, ..)| (finding.is_loss(), !finding.is_about_a_line()));
    let mut advised = Advised::default();
    for (finding, fix, proposals) in ordered {
        // The words of a loss without a verified fix are those of its first proposal.
        let instead = match (&fix, proposals.first()) {
            (Some(fix), _) => advised.instead_of(fix, links),
            (None, Some(changes)) if finding.is_loss() => {
                advised.instead_of(&Fix::outline(links, changes), links)
            }
            (None, _) => None,
        };
        if let Some(words) = instead {
            finding.fix = words;
            *fix = None;
        } else {
            advised.add(finding, fix.as_ref());
        }
    }
}

/// The advice for a config file of VerneMQ, which does not know mosquitto's options.
fn for_vernemq(finding: &Finding) -> &'static str {
    match finding.id {
        "open-listener" => "write `allow_anonymous = off`, or listen on 127.0.0.1",
        "unreachable" => "correct the address of the `listener.tcp` or `vmq_bridge` line",
        _ => {
            "correct this line; the manual's page cloud-services.md has VerneMQ's names for the options of a bridge"
        }
    }
}

impl Baseline<'_> {
    /// The proposal that fixes the finding with the mildest drawback. Each simulation uses up one
    /// try.
    fn best_fix(
        &self,
        finding: &Finding,
        proposals: &[Vec<Change>],
        tries_left: &mut usize,
    ) -> Option<Fix> {
        let readable = proposals
            .iter()
            .filter(|changes| Change::are_readable(changes, self.system, &self.links));
        let mut best: Option<Fix> = None;
        for changes in readable.take(*tries_left) {
            *tries_left -= 1;
            let Some(fix) = self.verify(finding, changes) else { continue };
            // No other proposal can be better.
            if fix.rank() == Rank::default() {
                return Some(fix);
            }
            if best.as_ref().is_none_or(|best| fix.rank() < best.rank()) {
                best = Some(fix);
            }
        }
        best
    }

    /// The fix, if the changes remove the finding.
    fn verify(&self, finding: &Finding, changes: &[Change]) -> Option<Fix> {
        let (fix, fixed, after) = self.after(changes);
        let old_counts = &self.counts;
        let remaining = find_all(&fixed, &after);
        let new_counts = Counts::of_found(&remaining);
        // This is how many findings of the same check may remain.
        let max_count = match finding.id {
            // A loop that stays is as bad as two.
            "loop" => 0,
            // With persistence, the note on the save interval takes the place of this finding.
            "memory-only" => old_counts.like(finding),
            _ => old_counts.like(finding) - 1,
        };
        if remaining.iter().any(|other| other.finding == *finding) {
            return None;
        }
        let mut new_findings = new_counts.new_since(old_counts);
        if new_counts.like(finding) > max_count {
            new_findings.add(finding);
        }
        // A loop or a refusal hides what the messages lose, so its fix may reveal losses.
        let hides_losses = ["loop", "refused", "service"].contains(&finding.id);
        let is_only_advice =
            !new_findings.mistakes.is_empty() || !hides_losses && !new_findings.losses.is_empty();
        let fix = self.with_costs_in_routes(fix, &fixed, &after);
        Some(Fix { new_findings, is_only_advice, ..fix })
    }
}
