//! Verifies the changes that a check proposes: applies them to a copy of the system, and runs all
//! checks again.
//!
//! The changes are a fix if their finding is gone, and no new one has appeared. If the best proposal
//! brings a new finding, it is only advised, and names what it brings. The number of simulations is
//! limited. A finding that gets none keeps its general advice, which therefore never removes a rule.

use std::collections::BTreeMap;

use super::baseline::Baseline;
use super::cost::{Cost, Rank};
use super::preview::{Counts, Previews};
use super::{Advised, Change, Fix, source};
use crate::conf::site::Source;
use crate::lint::system::Link;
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
    let most = if depth == Depth::Fixes { MAX_WORK / baseline.work() } else { 0 };
    let mut tries = Tries { baseline, most, done: Vec::new() };
    let confs = baseline.system.nodes.iter().map(|node| &node.conf);
    let sources: BTreeMap<_, _> = confs.map(|conf| (&conf.file, source(conf))).collect();
    let fixed = found.into_iter().map(|Found { mut finding, proposals, correction }| {
        let best = tries
            .best_fix(&finding, &proposals)
            .map(|fix| previews.approve(fix))
            .or_else(|| Fix::of_correction(&finding, correction));
        let mut outline = Fix::default();
        if let Some(fix) = &best {
            finding.fix = fix.words(&finding.file);
        } else if let Some(changes) = proposals.first() {
            outline = Fix::outline(baseline.system, &baseline.links, changes);
            finding.fix += &outline.harms();
        }
        if let Some(advice) = sources.get(&finding.file).and_then(|it| in_format(*it, &finding)) {
            advice.clone_into(&mut finding.fix);
        }
        (finding, best, outline)
    });
    let mut fixed: Vec<_> = fixed.collect();
    withdraw_conflicting_advice(&mut fixed, &baseline.links);
    fixed.into_iter().map(|(finding, fix, _)| (finding, fix)).collect()
}

/// Where the fixes of two findings do not go together, the less urgent one loses its fix, and
/// refers to the other finding.
fn withdraw_conflicting_advice(fixed: &mut [(Finding, Option<Fix>, Fix)], links: &[Link<'_>]) {
    // A line that mosquitto misreads comes first, then other mistakes, and then losses.
    let mut ordered: Vec<_> = fixed.iter_mut().collect();
    ordered.sort_by_key(|(finding, ..)| (finding.is_loss(), !finding.is_about_a_line()));
    let mut advised = Advised::default();
    for (finding, fix, outline) in ordered {
        // The words of a loss without a verified fix are those of its first proposal.
        let said = fix.as_ref().or(finding.is_loss().then_some(&*outline));
        if let Some(words) = said.and_then(|fix| advised.instead_of(fix, links)) {
            finding.fix = words;
            *fix = None;
        } else {
            advised.add(finding, fix.as_ref());
        }
    }
}

/// The advice for a config file whose format lacks mosquitto's options.
fn in_format(source: Source, finding: &Finding) -> Option<&'static str> {
    Some(match (source, finding.id) {
        (Source::VerneMq, "open-listener") => {
            "write `allow_anonymous = off`, or listen on 127.0.0.1"
        }
        (Source::VerneMq, "unreachable") => {
            "correct the address of the `listener.tcp` or `vmq_bridge` line"
        }
        (Source::VerneMq, _) => {
            "correct this line; the manual's page cloud-services.md has VerneMQ's names for the options of a bridge"
        }
        (Source::Toml, "open-listener") => {
            "write 127.0.0.1 or a private address in `bind` and `peer_addr`; for passwords, write a mosquitto.conf"
        }
        (Source::Toml, _) => {
            "correct this file; for a setting that its format lacks, write a mosquitto.conf"
        }
        _ => return None,
    })
}

/// The simulations so far. Changes that several findings propose are simulated only once.
struct Tries<'a> {
    baseline: &'a Baseline<'a>,
    most: usize,
    done: Vec<(Vec<Change>, Simulated)>,
}

struct Simulated {
    fix: Fix,
    remaining: Vec<Found>,
    counts: Counts,
}

impl Tries<'_> {
    /// The proposal that fixes the finding with the mildest drawback.
    fn best_fix(&mut self, finding: &Finding, proposals: &[Vec<Change>]) -> Option<Fix> {
        let Baseline { system, links, counts, .. } = self.baseline;
        let mut fixes = Vec::new();
        let mut has_untried = false;
        for changes in proposals.iter().filter(|it| Change::are_readable(it, system, links)) {
            match self.simulate(changes).map(|after| after.fix_for(finding, counts)) {
                // No other proposal can be better.
                Some(Some(fix)) if fix.rank() == Rank::default() => return Some(fix),
                Some(fix) => fixes.extend(fix),
                None => has_untried = true,
            }
        }
        // Messages may be stopped only if no proposal does without that.
        let stops = |fix: &Fix| matches!(fix.costs.worst(), Some(Cost::Stops { .. }));
        fixes.into_iter().filter(|fix| !(has_untried && stops(fix))).min_by_key(Fix::rank)
    }

    /// None if the changes are new, and no try is left.
    fn simulate(&mut self, changes: &[Change]) -> Option<&Simulated> {
        let known = self.done.iter().position(|(tried, _)| tried == changes);
        let index = known.unwrap_or(self.done.len());
        if known.is_none() && index < self.most {
            let (fix, fixed, after) = self.baseline.after(changes);
            let fix = self.baseline.with_costs_in_routes(fix, &fixed, &after);
            let remaining = find_all(&fixed, &after);
            let counts = Counts::of_found(&remaining);
            self.done.push((changes.to_vec(), Simulated { fix, remaining, counts }));
        }
        self.done.get(index).map(|(_, simulated)| simulated)
    }
}

impl Simulated {
    /// The fix, if the changes have removed the finding.
    fn fix_for(&self, finding: &Finding, old_counts: &Counts) -> Option<Fix> {
        // This is how many findings of the same check may remain.
        let max_count = match finding.id {
            // A loop that stays is as bad as two.
            "loop" => 0,
            // With persistence, the note on the save interval takes the place of this finding.
            "memory-only" => old_counts.like(finding),
            _ => old_counts.like(finding) - 1,
        };
        if self.remaining.iter().any(|other| other.finding == *finding) {
            return None;
        }
        let mut new_findings = self.counts.new_since(old_counts);
        if self.counts.like(finding) > max_count {
            new_findings.add(finding);
        }
        // A loop or a refusal hides what the messages lose, so its fix may reveal losses.
        let hides_losses = ["loop", "refused", "service"].contains(&finding.id);
        let is_only_advice =
            !new_findings.mistakes.is_empty() || !hides_losses && !new_findings.losses.is_empty();
        Some(Fix { new_findings, is_only_advice, ..self.fix.clone() })
    }
}
