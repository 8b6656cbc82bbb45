//! Finds what a fix costs the messages that have arrived before it, by comparing their routes.

use std::collections::{BTreeMap, BTreeSet};

use twinboard_messaging::broker::settings::StartType;
use twinboard_messaging::mqtt::{Direction, QoS, Topic};

use super::Cost;
use super::baseline::Baseline;
use crate::lint::routing::{Hop, Walks};
use crate::lint::system::{Link, System};

/// The broker where a message is published, its topic there, and another broker that it reaches.
type Route<'a> = (usize, &'a Topic, usize);
/// Whether a hop over a bridge has a quality that its message should keep.
type Quality = fn(&Link<'_>, &Hop) -> bool;

/// Each quality with how a message arrives without it, the worst first.
const QUALITIES: [(Quality, &str); 4] = [
    (|link, _| link.settings.start != StartType::Lazy, "only over a lazy bridge"),
    (keeps_retain_flag, "without the retain flag"),
    (
        |link, hop| hop.qos > QoS::AtMostOnce && link.has_persistent_session(hop.direction),
        "only over a bridge that does not queue it",
    ),
    (|_, hop| hop.qos == QoS::ExactlyOnce, "with a lower QoS"),
];

fn keeps_retain_flag(link: &Link<'_>, hop: &Hop) -> bool {
    if hop.direction == Direction::Out {
        link.settings.outgoing_retain
    } else {
        link.is_known_as_bridge()
    }
}

/// A lazy bridge does not connect for the messages that it should bring in.
fn is_dependable(link: &Link<'_>, hop: &Hop) -> bool {
    link.settings.start != StartType::Lazy || hop.direction == Direction::Out
}

impl Baseline<'_> {
    /// The worst thing that happens to a message in the `fixed` system, whose walks are `after`.
    pub(super) fn cost_in_routes(&self, fixed: &System, after: &Walks) -> Option<Cost> {
        let links: Vec<_> = fixed.links().collect();
        let lost_quality = |(quality, how)| {
            let before = routes_with(quality, &self.walks, &self.links);
            let &(_, topic, to) = before.difference(&routes_with(quality, after, &links)).next()?;
            Some(Cost::WorseWay { topic: topic.clone(), to: self.walks.names[to].clone(), how })
        };
        lost_arrival(&self.walks, after)
            .or_else(|| self.lost_state(&links))
            .or_else(|| QUALITIES.into_iter().find_map(lost_quality))
    }

    /// Finds a removed bridge whose state somebody reads. Its will is the last message there.
    fn lost_state(&self, new_links: &[Link<'_>]) -> Option<Cost> {
        let mut removed =
            self.links.iter().zip(new_links).filter(|(old, new)| {
                !old.settings.rules.is_empty() && new.settings.rules.is_empty()
            });
        removed.find_map(|(old, _)| {
            let topic = old.state_topic()?;
            let is_read = old.brokers().any(|node| self.system.reads_state(Some(node), old));
            is_read.then_some(Cost::StateStaysDown(topic))
        })
    }
}

/// Finds a message that no longer reaches a broker, or not under the same topic.
fn lost_arrival(before: &Walks, after: &Walks) -> Option<Cost> {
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

/// The topics under which the message of each route arrives.
fn reached(walks: &Walks) -> BTreeMap<Route<'_>, BTreeSet<&Topic>> {
    let mut all: BTreeMap<_, BTreeSet<_>> = BTreeMap::new();
    for (walk, hop) in walks.arrivals().filter(|(walk, hop)| walk.site != hop.to) {
        all.entry((walk.site, &walk.topic, hop.to)).or_default().insert(&hop.topic);
    }
    all
}

/// The routes that have a dependable way on which each hop has this quality.
fn routes_with<'a>(quality: Quality, walks: &'a Walks, links: &[Link<'_>]) -> BTreeSet<Route<'a>> {
    let mut routes = BTreeSet::new();
    for (walk, last) in walks.arrivals().filter(|(walk, hop)| walk.site != hop.to) {
        let mut way = std::iter::successors(Some(last), |hop| walk.before(hop));
        if way.all(|hop| is_dependable(&links[hop.link], hop) && quality(&links[hop.link], hop)) {
            routes.insert((walk.site, &walk.topic, last.to));
        }
    }
    routes
}
