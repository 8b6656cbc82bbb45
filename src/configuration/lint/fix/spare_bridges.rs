//! Chooses the bridges to remove from a system with loops: those whose brokers stay joined without
//! them.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use super::Change;
use super::merge::moved_rules;
use crate::lint::routing::{Hop, Walks};
use crate::lint::system::{Link, System};

/// The proposals that may end all loops at once. `rounds` are the hops of the loops.
pub(in crate::lint) fn removals<'a>(
    system: &System,
    walks: &Walks,
    links: &[Link<'_>],
    rounds: impl Iterator<Item = &'a Hop>,
) -> Vec<Vec<Change>> {
    // A message that goes round is not followed to the end, so it may have more loops on its ways.
    let looping =
        || walks.arrivals().filter(|(walk, _)| !walk.loops.is_empty()).map(|(_, hop)| hop);
    let widths = widths(walks);
    let choices = [
        spare_bridges(rounds, |link| link),
        spare_bridges(looping(), |link| link),
        spare_bridges(looping(), |link| (Reverse(widths[&link]), link)),
    ];
    let removal = |spare: &BTreeSet<usize>| -> Vec<_> {
        spare.iter().copied().map(Change::RemoveBridge).collect()
    };
    let merger = |spare| [removal(spare), moved_rules(system, links, spare)].concat();
    let mut all = Vec::new();
    for changes in choices.iter().map(removal).chain(choices.iter().map(merger)) {
        if !all.contains(&changes) {
            all.push(changes);
        }
    }
    all
}

/// For each bridge, how many of the test messages it takes from the broker where they are published.
fn widths(walks: &Walks) -> BTreeMap<usize, usize> {
    let mut widths = BTreeMap::new();
    for (_, hop) in walks.arrivals() {
        *widths.entry(hop.link).or_default() += usize::from(hop.previous.is_none());
    }
    widths
}

/// The bridges between two brokers that other bridges, earlier in this `order`, have joined already.
fn spare_bridges<'a, K: Ord>(
    hops: impl Iterator<Item = &'a Hop>,
    order: impl Fn(usize) -> K,
) -> BTreeSet<usize> {
    let hops = hops.filter(|hop| hop.from != hop.to);
    // A union-find structure: brokers are joined if they have the same root.
    let mut parents = BTreeMap::new();
    let bridges: BTreeMap<_, _> =
        hops.map(|hop| (order(hop.link), (hop.link, [hop.from, hop.to]))).collect();
    let mut spare = BTreeSet::new();
    for (link, ends) in bridges.into_values() {
        let [from_root, to_root] = ends.map(|end| {
            std::iter::successors(Some(end), |broker| parents.get(broker).copied())
                .last()
                .unwrap_or(end)
        });
        if from_root == to_root {
            spare.insert(link);
        } else {
            parents.insert(from_root, to_root);
        }
    }
    spare
}
