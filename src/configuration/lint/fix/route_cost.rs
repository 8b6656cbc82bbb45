//! Finds what a fix costs the messages that have arrived before it, by comparing their routes.

use std::collections::BTreeSet;

use twinboard_messaging::mqtt::{Direction, Topic};

use super::arrival::{Arrival, ReachedBroker, Route, routes};
use super::baseline::Baseline;
use super::onward::DIRECTIONS;
use super::queueing::{counts_towards_threshold, may_never_connect};
use super::{Cost, Fix};
use crate::lint::routing::Walks;
use crate::lint::system::{Link, System};

/// The arrivals before a fix, and those in the system with it.
pub(super) struct Comparison<'a> {
    pub baseline: &'a Baseline<'a>,
    pub fixed: &'a System,
    pub fixed_links: &'a [Link<'a>],
    pub before: Vec<Arrival<'a>>,
    pub after: Vec<Arrival<'a>>,
}

impl Baseline<'_> {
    /// The `fix` with what it does to the messages in the `fixed` system, whose walks are `after`.
    pub(super) fn with_costs_in_routes(&self, mut fix: Fix, fixed: &System, after: &Walks) -> Fix {
        let links: Vec<_> = fixed.links().collect();
        let comparison = Comparison {
            baseline: self,
            fixed,
            fixed_links: &links,
            before: Arrival::all(&self.walks, &self.links),
            after: Arrival::all(after, &links),
        };
        fix.fewer_ways = comparison.fewer_ways();
        let lost = &routes(&comparison.before) - &routes(&comparison.after);
        let connected = comparison.connected_routes();
        let in_use = &lost & &connected;
        let mut costs = comparison.lost_arrivals(&lost, &in_use);
        costs.extend(comparison.lost_state());
        costs.extend(comparison.lost_connections());
        costs.extend(comparison.lost_second_address(&in_use));
        costs.extend(comparison.worse_ways(&fix, &connected));
        fix.costs.add(costs);
        fix
    }
}

impl<'a> Comparison<'a> {
    pub(super) fn name(&self, broker: usize) -> String {
        self.baseline.walks.names[broker].clone()
    }

    pub(super) fn always_fails(&self, link: &Link<'_>) -> bool {
        self.baseline.failing_links.contains(&link.number)
    }

    /// Whether the real bridge connects, as the simulated one does.
    pub(super) fn connects(&self, link: &Link<'_>) -> bool {
        !self.always_fails(link) && !may_never_connect(self.fixed, link)
    }

    /// The routes that have had a way on which all bridges connect.
    pub(super) fn connected_routes(&self) -> BTreeSet<Route<'a>> {
        let connected = self.before.iter().filter(|it| it.links().all(|link| self.connects(link)));
        connected.map(|arrival| arrival.route).collect()
    }

    /// The routes that lose one of their ways. Two rules of the same bridge are one way.
    fn fewer_ways(&self) -> BTreeSet<ReachedBroker> {
        let way = |arrival: &Arrival<'a>| {
            (arrival.route, arrival.links().map(|link| link.number).collect::<Vec<_>>())
        };
        let remaining: BTreeSet<_> = self.after.iter().map(way).collect();
        let lost = self.before.iter().filter(|arrival| !remaining.contains(&way(arrival)));
        lost.map(|arrival| arrival.route.reached_broker()).collect()
    }

    /// Names one message that no longer reaches a broker, and one that does so under another topic.
    /// `in_use` are those of the `lost` routes whose bridges connect.
    fn lost_arrivals(&self, lost: &BTreeSet<Route<'_>>, in_use: &BTreeSet<Route<'_>>) -> Vec<Cost> {
        let reached: BTreeSet<_> =
            routes(&self.after).into_iter().map(Route::reached_broker).collect();
        let (renamed, stopped): (Vec<Route<'_>>, Vec<_>) =
            in_use.iter().partition(|route| reached.contains(&route.reached_broker()));
        let mut costs = Vec::new();
        // The reader knows that a looping message must stop somewhere, so another one says more.
        let looping = self.before.iter().filter(|arrival| arrival.has_looping_copy);
        let looping: BTreeSet<_> = looping.map(|arrival| arrival.route).collect();
        if let Some(route) = stopped.iter().min_by_key(|route| looping.contains(route)) {
            let pairs: BTreeSet<_> = stopped.iter().map(|route| (route.from, route.to)).collect();
            let (from, to) = (self.name(route.from), self.name(route.to));
            costs.push(Cost::Stops { pairs: pairs.len(), topic: route.topic.clone(), from, to });
        } else if let Some(route) = lost.difference(in_use).next() {
            let (from, to) = (self.name(route.from), self.name(route.to));
            costs.push(Cost::NoRule { topic: route.arrives_as.clone(), from, to });
        }
        if let Some(route) = renamed.first() {
            costs.push(Cost::Renames { topic: route.arrives_as.clone(), to: self.name(route.to) });
        }
        costs
    }

    /// Finds a removed bridge whose state somebody reads. Its will is the last message there.
    fn lost_state(&self) -> Option<Cost> {
        let Baseline { system, links, .. } = self.baseline;
        let mut removed = links
            .iter()
            .zip(self.fixed_links)
            .filter(|(old, new)| !old.settings.rules.is_empty() && new.settings.rules.is_empty());
        removed.find_map(|(old, _)| {
            let topic = old.state_topic()?;
            let is_read = old.brokers().any(|node| system.reads_state(Some(node), old));
            is_read.then_some(Cost::StateStaysDown(topic))
        })
    }

    /// Finds a remaining lazy bridge that no longer queues all the topics for which it connected.
    fn lost_connections(&self) -> Option<Cost> {
        let queued = |system: &System, link: &Link<'_>, arrivals: &[Arrival<'_>]| {
            let sent = carried_by(link, Direction::Out, arrivals);
            let queued = sent.filter(|arrival| {
                counts_towards_threshold(system, link, Direction::Out, arrival.last_hop().qos)
            });
            queued.map(|arrival| arrival.route.topic.clone()).collect::<BTreeSet<_>>()
        };
        let Baseline { system, links, .. } = self.baseline;
        let (_, link) = links.iter().zip(self.fixed_links).find(|(old, new)| {
            let still_queued = || queued(self.fixed, new, &self.after);
            new.is_lazy()
                && !new.settings.rules.is_empty()
                && !queued(system, old, &self.before).is_subset(&still_queued())
        })?;
        Some(Cost::ConnectsLess(link.settings.name.clone()))
    }

    /// Finds a topic that a bridge with a second address has carried, and now none with those addresses.
    /// The `named` routes have a worse cost already.
    fn lost_second_address(&self, named: &BTreeSet<Route<'_>>) -> Option<Cost> {
        for link in self.baseline.links.iter().filter(|link| link.has_second_address()) {
            let can_replace = |other: &&Link<'_>| {
                other.local_node == link.local_node
                    && link.addresses().all(|address| other.settings.addresses.contains(address))
            };
            for direction in DIRECTIONS {
                let bridges = self.fixed_links.iter().filter(can_replace);
                let now = topics(bridges.flat_map(|it| carried_by(it, direction, &self.after)));
                let carried = carried_by(link, direction, &self.before);
                let old = topics(carried.filter(|arrival| !named.contains(&arrival.route)));
                if let Some(&topic) = old.difference(&now).next() {
                    return Some(Cost::NoSecondAddress(topic.clone(), link.settings.name.clone()));
                }
            }
        }
        None
    }
}

/// The arrivals whose last hop crosses a bridge in one direction.
fn carried_by<'a>(
    link: &Link<'_>,
    direction: Direction,
    arrivals: &'a [Arrival<'a>],
) -> impl Iterator<Item = &'a Arrival<'a>> + use<'a> {
    let number = link.number;
    arrivals.iter().filter(move |arrival| {
        let hop = arrival.last_hop();
        hop.link == number && hop.direction == direction
    })
}

/// The topics under which these messages were published.
fn topics<'a>(arrivals: impl Iterator<Item = &'a Arrival<'a>>) -> BTreeSet<&'a Topic> {
    arrivals.map(|arrival| arrival.route.topic).collect()
}
