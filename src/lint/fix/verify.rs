//! Verifies the changes that a check proposes. A fix counts if its finding is gone, and nothing new has come but notes on
//! losses: a message that is now queued can be lost with that queue.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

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
    let before = Before { system, links: system.links().collect(), walks, known: counts(&found) };
    let mut tries = MAX_WORK / work(system, walks);
    let confs = system.nodes.iter().map(|node| &node.conf);
    let vernemq: BTreeSet<_> =
        confs.filter(|conf| source(conf) == Source::VerneMq).map(|conf| &conf.file).collect();
    let fixed = found.into_iter().map(|(mut finding, proposals)| {
        let (mut best, mut is_tried) = (None::<Fix>, false);
        let readable =
            proposals.iter().filter(|changes| Change::are_readable(changes, system, &before.links));
        for changes in readable.take(tries) {
            (tries, is_tried) = (tries - 1, true);
            best = best.into_iter().chain(before.play(&finding, changes)).min_by_key(Fix::rank);
            if best.as_ref().is_some_and(|best| best.rank() == 0) {
                break;
            }
        }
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
    // A line that mosquitto misreads comes first, then other mistakes, and then losses.
    let mut ordered: Vec<_> = fixed.iter_mut().collect();
    ordered.sort_by_key(|(finding, ..)| (finding.is_loss(), !finding.is_about_a_line()));
    let mut advised = Advised::default();
    for (finding, fix, proposals) in ordered {
        // The words of a loss without a verified fix are those of its first proposal.
        let first = proposals.first().filter(|_| fix.is_none() && finding.is_loss());
        let first = first.map(|changes| Fix::outline(&before.links, changes));
        match fix.as_ref().or(first.as_ref()).and_then(|fix| advised.instead_of(fix)) {
            Some(words) => (finding.fix, *fix) = (words, None),
            None => advised.add(finding, fix.as_ref()),
        }
    }
    fixed.into_iter().map(|(finding, fix, _)| (finding, fix)).collect()
}

/// What one simulation of a changed system costs.
pub(super) fn work(system: &System, walks: &Walks) -> usize {
    TRY_WORK
        + BROKER_WORK * system.nodes.len()
        + walks.all.iter().map(|walk| 1 + walk.hops.len()).sum::<usize>()
}

/// The checks give their advice in mosquitto's options, which VerneMQ does not know.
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
    known: BTreeMap<&'static str, usize>,
}

impl Before<'_> {
    /// The fix, if the changes remove the finding.
    fn play(&self, finding: &Finding, changes: &[Change]) -> Option<Fix> {
        let Self { system, links, walks, known } = self;
        let (fix, confs) = Fix::new(system, links, changes);
        let fixed = with(system, confs);
        let after = Arc::new(Walks::of(&fixed, Some(walks)));
        let left = find_all(&fixed, &after);
        // A loop or a refusal hides what the messages lose. A loop that stays is as bad as two.
        let (is_loop, hides_losses) =
            (finding.id == "loop", ["loop", "refused"].contains(&finding.id));
        let matters =
            |other: &Finding| !other.is_loss() || other.severity > Severity::Note && !hides_losses;
        let now = counts(&left);
        let is_new = |other: &Finding| matters(other) && now.get(other.id) > known.get(other.id);
        // With persistence, the note on the save interval takes the place of that finding.
        let most =
            if is_loop { 0 } else { known[finding.id] - usize::from(finding.id != "memory-only") };
        if now.get(finding.id) > Some(&most)
            || left.iter().any(|(other, _)| other == finding || is_new(other))
        {
            return None;
        }
        Some(Fix { cost: fix.cost.clone().max(cost_in_routes(walks, &after)), ..fix })
    }
}

/// The system with these configurations.
pub(super) fn with(system: &System, changed: Changed) -> System {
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
    let (old, new) = (reached(before), reached(after));
    let name = |site: usize| before.names[site].clone();
    let stopped = old.keys().find(|way| !new.contains_key(*way)).map(|(from, topic, to)| {
        Cost::Stops { topic: Topic::clone(topic), from: name(*from), to: name(*to) }
    });
    stopped.or_else(|| {
        old.iter().find_map(|(way, topics)| {
            let topic = topics.difference(&new[way]).next()?;
            Some(Cost::Renames { topic: Topic::clone(topic), to: name(way.2) })
        })
    })
}

/// The topics of each broker, each with the other brokers that it reaches, and its names there.
fn reached(walks: &Walks) -> BTreeMap<(usize, &Topic, usize), BTreeSet<&Topic>> {
    let mut all: BTreeMap<_, BTreeSet<_>> = BTreeMap::new();
    for (walk, hop) in walks.arrivals().filter(|(walk, hop)| walk.site != hop.to) {
        all.entry((walk.site, &walk.topic, hop.to)).or_default().insert(&hop.topic);
    }
    all
}
