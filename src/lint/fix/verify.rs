//! Verifies the changes that a check proposes: applies them to a copy of the system, and runs all
//! checks again.
//!
//! The changes are a fix if their finding is gone, and no new one has appeared. New notes on losses
//! do not count, because a message that is now queued can be lost with that queue.
//!
//! A *loss* is a finding about messages that a failure would lose. The checks read *walks*: each
//! records where one simulated test message goes, with a *hop* for each bridge that it crosses.
//! Brokers are known by their indexes (*sites*). One simulation of a proposal is a *try*.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::proposals::Proposals;
use super::{Advised, Change, Changed, Cost, Fix, source};
use crate::conf::site::Source;
use crate::lint::routing::Walks;
use crate::lint::system::{Link, System};
use crate::lint::{Finding, Severity, find_all};
use crate::mqtt::Topic;

/// The limit for all tries together, in hops of messages.
const MAX_WORK: usize = 15_000;
/// What a broker and a try cost, in the same unit.
const BROKER_WORK: usize = 50;
const TRY_WORK: usize = 300;

/// Gives each finding the best of its proposals that is a fix.
pub(in crate::lint) fn try_all(
    system: &System,
    walks: &Walks,
    found: Vec<(Finding, Vec<Vec<Change>>)>,
) -> Vec<(Finding, Option<Fix>)> {
    let before = Before { system, links: system.links().collect(), walks, counts: counts(&found) };
    let mut tries_left = MAX_WORK / work(system, walks);
    let confs = system.nodes.iter().map(|node| &node.conf);
    let vernemq: BTreeSet<_> =
        confs.filter(|conf| source(conf) == Source::VerneMq).map(|conf| &conf.file).collect();
    let fixed = found.into_iter().map(|(mut finding, proposals)| {
        let tries_before = tries_left;
        let best = before.best_fix(&finding, &proposals, &mut tries_left);
        let is_tried = tries_left < tries_before;
        finding.fix = match &best {
            Some(fix) => fix.words(&finding.file),
            None if is_tried => {
                format!(
                    "{}; then run `check` again, because that reveals another finding",
                    finding.fix
                )
            }
            None => finding.fix,
        };
        if vernemq.contains(&finding.file) {
            for_vernemq(&finding).clone_into(&mut finding.fix);
        }
        (finding, best, proposals)
    });
    let mut fixed: Vec<_> = fixed.collect();
    withdraw_conflicting_advice(&mut fixed, &before.links);
    fixed.into_iter().map(|(finding, fix, _)| (finding, fix)).collect()
}

/// Where two findings would rewrite a line differently, the less urgent one loses its fix, and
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
            (Some(fix), _) => advised.instead_of(fix),
            (None, Some(changes)) if finding.is_loss() => {
                advised.instead_of(&Fix::outline(links, changes))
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

/// What one simulation of a changed system costs.
pub(super) fn work(system: &System, walks: &Walks) -> usize {
    TRY_WORK
        + BROKER_WORK * system.nodes.len()
        + walks.all.iter().map(|walk| 1 + walk.hops.len()).sum::<usize>()
}

/// The advice for a config file of VerneMQ, which does not know mosquitto's options.
fn for_vernemq(finding: &Finding) -> &'static str {
    match finding.id {
        "open-listener" => "write `allow_anonymous = off`, or listen on 127.0.0.1",
        "unreachable" => "correct the address of the `listener.tcp` or `vmq_bridge` line",
        _ => {
            "correct this line; the manual's page on services has VerneMQ's names for the options of a bridge"
        }
    }
}

/// The system before any fix.
struct Before<'a> {
    system: &'a System,
    links: Vec<Link<'a>>,
    walks: &'a Walks,
    /// How many findings each check has.
    counts: BTreeMap<&'static str, usize>,
}

impl Before<'_> {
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
            if fix.rank() == 0 {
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
        let Self { system, links, walks, counts: old_counts } = self;
        let (fix, confs) = Fix::new(system, links, changes);
        let fixed = with_confs(system, confs);
        let after = Arc::new(Walks::of(&fixed, Some(walks)));
        let remaining = find_all(&fixed, &after);
        // A loop or a refusal hides what the messages lose, so its fix may reveal losses.
        let hides_losses = ["loop", "refused"].contains(&finding.id);
        let matters =
            |other: &Finding| !other.is_loss() || other.severity > Severity::Note && !hides_losses;
        let new_counts = counts(&remaining);
        let is_new =
            |other: &Finding| matters(other) && new_counts.get(other.id) > old_counts.get(other.id);
        // This is how many findings of the same check may remain.
        let max_count = match finding.id {
            // A loop that stays is as bad as two.
            "loop" => 0,
            // With persistence, the note on the save interval takes the place of this finding.
            "memory-only" => old_counts[finding.id],
            _ => old_counts[finding.id] - 1,
        };
        if new_counts.get(finding.id) > Some(&max_count)
            || remaining.iter().any(|(other, _)| other == finding || is_new(other))
        {
            return None;
        }
        Some(Fix { cost: fix.cost.clone().max(cost_in_routes(walks, &after)), ..fix })
    }
}

/// The system with these configurations.
pub(super) fn with_confs(system: &System, changed: Changed) -> System {
    let mut system = system.clone();
    for (node, conf) in changed {
        system.nodes[node].conf = conf;
    }
    system
}

/// How many findings each check has.
pub(in crate::lint) fn counts(
    found: &[(Finding, Vec<Vec<Change>>)],
) -> BTreeMap<&'static str, usize> {
    let mut counts = BTreeMap::new();
    for (finding, _) in found {
        *counts.entry(finding.id).or_default() += 1;
    }
    counts
}

/// The worst thing that happens to a message which has reached another broker before.
fn cost_in_routes(before: &Walks, after: &Walks) -> Option<Cost> {
    let old = reached(before);
    let new = reached(after);
    let name = |site: usize| before.names[site].clone();
    if let Some(&(from, topic, to)) = old.keys().find(|route| !new.contains_key(*route)) {
        return Some(Cost::Stops { topic: topic.clone(), from: name(from), to: name(to) });
    }
    old.iter().find_map(|(route, topics)| {
        let (_, _, to) = *route;
        let topic = topics.difference(&new[route]).next()?;
        Some(Cost::Renames { topic: Topic::clone(topic), to: name(to) })
    })
}

/// The topics under which each message arrives, by the broker where it is published, its topic
/// there, and the broker that it reaches.
fn reached(walks: &Walks) -> BTreeMap<(usize, &Topic, usize), BTreeSet<&Topic>> {
    let mut all: BTreeMap<_, BTreeSet<_>> = BTreeMap::new();
    for (walk, hop) in walks.arrivals().filter(|(walk, hop)| walk.site != hop.to) {
        all.entry((walk.site, &walk.topic, hop.to)).or_default().insert(&hop.topic);
    }
    all
}
