//! The ways on which the test messages reach other brokers. The costs of a fix are found by
//! comparing them before and after it.

use std::collections::{BTreeMap, BTreeSet};

use twinboard_messaging::mqtt::Topic;

use crate::lint::routing::{Hop, Walks};
use crate::lint::system::Link;

/// Where a message is published, and where it arrives. One route can have several ways.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Route<'a> {
    pub from: usize,
    pub topic: &'a Topic,
    pub to: usize,
    pub arrives_as: &'a Topic,
}

/// That a message reaches a broker, under whichever topic.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct ReachedBroker {
    from: usize,
    topic: Topic,
    to: usize,
}

impl Route<'_> {
    pub(super) fn reached_broker(self) -> ReachedBroker {
        ReachedBroker { from: self.from, topic: self.topic.clone(), to: self.to }
    }
}

/// One copy of a message that has reached another broker.
#[derive(Clone)]
pub(super) struct Arrival<'a> {
    pub route: Route<'a>,
    /// Whether another copy of the message goes round a loop.
    pub has_looping_copy: bool,
    /// Its hops with their bridges, the last one first.
    way: Vec<(&'a Link<'a>, &'a Hop)>,
}

impl<'a> Arrival<'a> {
    /// Without the copies that an echo or a loop has made, which nobody wants.
    pub(super) fn all(walks: &'a Walks, links: &'a [Link<'a>]) -> Vec<Self> {
        let mut all = Vec::new();
        for (walk, last) in walks.arrivals().filter(|(walk, last)| walk.site != last.to) {
            if walk.way_back(last).any(|hop| walk.repeats_rule(hop) || walk.comes_back(hop)) {
                continue;
            }
            let route =
                Route { from: walk.site, topic: &walk.topic, to: last.to, arrives_as: &last.topic };
            let way = walk.way_back(last).map(|hop| (&links[hop.link], hop)).collect();
            all.push(Self { route, has_looping_copy: !walk.loops.is_empty(), way });
        }
        all
    }

    pub(super) fn last_hop(&self) -> &'a Hop {
        self.way[0].1
    }

    pub(super) fn links(&self) -> impl Iterator<Item = &'a Link<'a>> {
        self.way.iter().map(|(link, _)| *link)
    }

    /// The worst that a hop of its way has of some quality. More is better, and so is `true`.
    pub(super) fn level<T: Ord>(&self, quality: impl Fn(&Link<'_>, &Hop) -> T) -> Option<T> {
        self.way.iter().map(|(link, hop)| quality(link, hop)).min()
    }
}

pub(super) fn routes<'a>(arrivals: &[Arrival<'a>]) -> BTreeSet<Route<'a>> {
    arrivals.iter().map(|arrival| arrival.route).collect()
}

/// The routes whose best way has had more of a quality `before` than it has `after`.
pub(super) fn routes_with_less<'a, T: Ord>(
    quality: impl Fn(&Link<'_>, &Hop) -> T,
    before: &[Arrival<'a>],
    after: &[Arrival<'a>],
) -> BTreeSet<Route<'a>> {
    let mut best_after = BTreeMap::new();
    for arrival in after {
        let best = best_after.entry(arrival.route).or_insert(None);
        *best = best.take().max(arrival.level(&quality));
    }
    let better = before.iter().filter(|arrival| {
        best_after.get(&arrival.route).is_some_and(|best| arrival.level(&quality) > *best)
    });
    better.map(|arrival| arrival.route).collect()
}
