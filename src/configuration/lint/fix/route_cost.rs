//! Finds what a fix costs the messages that have arrived before it, by comparing their routes.

use std::collections::{BTreeMap, BTreeSet};

use twinboard_messaging::broker::settings::StartType;
use twinboard_messaging::mqtt::{Direction, Topic};

use super::baseline::Baseline;
use super::onward::DIRECTIONS;
use super::{Cost, Fix};
use crate::lint::routing::{Hop, Walks};
use crate::lint::system::{Link, System};

/// The broker where a message is published, its topic there, and another broker that it reaches.
pub(super) type Route<'a> = (usize, &'a Topic, usize);
/// The topics under which the message of each route arrives.
type Topics<'a> = BTreeMap<Route<'a>, BTreeSet<&'a Topic>>;
/// Whether a hop over a bridge has a quality that its message should keep.
pub(super) type Quality<'a> = dyn Fn(&Link<'_>, &Hop) -> bool + 'a;

impl Baseline<'_> {
    /// What happens to the messages in the `fixed` system, whose walks are `after`.
    pub(super) fn costs_in_routes(&self, fix: &Fix, fixed: &System, after: &Walks) -> Vec<Cost> {
        let links: Vec<_> = fixed.links().collect();
        // A message that no longer arrives has lost the second address, too.
        let lost_way = self
            .lost_arrival(&reached(after, &links))
            .or_else(|| self.lost_second_address(after, &links));
        let lost = [lost_way, self.lost_state(&links), self.lost_connections(after, &links)];
        lost.into_iter().flatten().chain(self.worse_ways(fix, fixed, after, &links)).collect()
    }

    /// Finds a remaining lazy bridge that no longer sends all the topics for which it connected.
    fn lost_connections(&self, after: &Walks, new_links: &[Link<'_>]) -> Option<Cost> {
        let mut lazy = new_links.iter().filter(|link| {
            link.settings.start == StartType::Lazy && !link.settings.rules.is_empty()
        });
        let sent = |link, walks| carried_by(link, Direction::Out, walks);
        let link = lazy.find(|link| !sent(*link, &self.walks).is_subset(&sent(*link, after)))?;
        Some(Cost::ConnectsLess(link.settings.name.clone()))
    }

    /// Finds a topic that a bridge with a second address has carried, and now none with those addresses.
    fn lost_second_address(&self, after: &Walks, new_links: &[Link<'_>]) -> Option<Cost> {
        for link in self.links.iter().filter(|link| link.has_second_address()) {
            let can_replace = |other: &&Link<'_>| {
                other.local_node == link.local_node
                    && link.addresses().all(|address| other.settings.addresses.contains(address))
            };
            for direction in DIRECTIONS {
                let bridges = new_links.iter().filter(can_replace);
                let now = bridges.flat_map(|other| carried_by(other, direction, after)).collect();
                if let Some(&topic) =
                    carried_by(link, direction, &self.walks).difference(&now).next()
                {
                    return Some(Cost::NoSecondAddress(topic.clone(), link.settings.name.clone()));
                }
            }
        }
        None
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

    /// Finds a message that no longer reaches a broker, or not under the same topic.
    fn lost_arrival(&self, new: &Topics<'_>) -> Option<Cost> {
        let old = reached(&self.walks, &self.links);
        let name = |site: usize| self.walks.names[site].clone();
        if let Some(&(from, topic, to)) = old.keys().find(|route| !new.contains_key(*route)) {
            return Some(Cost::Stops { topic: topic.clone(), from: name(from), to: name(to) });
        }
        old.iter().find_map(|(route, topics)| {
            let (_, _, to) = *route;
            let topic = topics.difference(&new[route]).next()?;
            Some(Cost::Renames { topic: Topic::clone(topic), to: name(to) })
        })
    }
}

fn reached<'a>(walks: &'a Walks, links: &[Link<'_>]) -> Topics<'a> {
    let mut all = Topics::new();
    for (route, topic) in arrivals_with(&|_, _| true, walks, links) {
        all.entry(route).or_default().insert(topic);
    }
    all
}

/// The routes that have a way on which all hops have this quality.
pub(super) fn routes_with<'a>(
    quality: &Quality<'_>,
    walks: &'a Walks,
    links: &[Link<'_>],
) -> BTreeSet<Route<'a>> {
    arrivals_with(quality, walks, links).map(|(route, _)| route).collect()
}

/// The route and the last topic of each way on which all hops have this quality.
fn arrivals_with<'a>(
    quality: &Quality<'_>,
    walks: &'a Walks,
    links: &[Link<'_>],
) -> impl Iterator<Item = (Route<'a>, &'a Topic)> {
    let arrivals = walks.arrivals().filter(move |(walk, last)| {
        let mut way = std::iter::successors(Some(*last), |hop| walk.before(hop));
        walk.site != last.to
            && way.all(|hop| tries_to_connect(&links[hop.link]) && quality(&links[hop.link], hop))
    });
    arrivals.map(|(walk, last)| ((walk.site, &walk.topic, last.to), &last.topic))
}

/// The topics of the messages that cross a bridge in one direction, as they were published.
fn carried_by<'a>(link: &Link<'_>, direction: Direction, walks: &'a Walks) -> BTreeSet<&'a Topic> {
    let hops = walks.arrivals();
    let sent = hops.filter(|(_, hop)| hop.link == link.number && hop.direction == direction);
    sent.map(|(walk, _)| &walk.topic).collect()
}

/// A lazy bridge connects only when messages wait to go out. The simulated one connects at once.
fn tries_to_connect(link: &Link<'_>) -> bool {
    link.settings.start != StartType::Lazy || link.rules_for(Direction::Out).next().is_some()
}
