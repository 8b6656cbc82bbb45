//! Finds what a fix costs the messages that have arrived before it, by comparing their routes.

use std::collections::{BTreeMap, BTreeSet};

use twinboard_messaging::broker::settings::StartType;
use twinboard_messaging::mqtt::{Direction, QoS, Topic};

use super::baseline::Baseline;
use super::onward::DIRECTIONS;
use super::safety::Risk;
use super::side_effects::{has_tight_queue, size_limit};
use super::{Cost, Fix};
use crate::lint::routing::{Hop, Walks};
use crate::lint::system::{Link, System};

/// The broker where a message is published, its topic there, and another broker that it reaches.
type Route<'a> = (usize, &'a Topic, usize);
/// The topics under which the message of each route arrives.
type Topics<'a> = BTreeMap<Route<'a>, BTreeSet<&'a Topic>>;
/// Whether a hop over a bridge has a quality that its message should keep.
type Quality<'a> = dyn Fn(&Link<'_>, &Hop) -> bool + 'a;

impl Baseline<'_> {
    /// The worst thing that happens to a message in the `fixed` system, whose walks are `after`.
    pub(super) fn cost_in_routes(&self, fix: &Fix, fixed: &System, after: &Walks) -> Option<Cost> {
        let links: Vec<_> = fixed.links().collect();
        self.lost_arrival(&reached(after, &links))
            .or_else(|| self.lost_state(&links))
            .or_else(|| self.lost_connections(after, &links))
            .or_else(|| self.lost_second_address(after, &links))
            .or_else(|| self.worse_way(fix, fixed, after, &links))
    }

    /// Finds a message that had a way with some quality, and now has none. The worst loss comes first.
    fn worse_way(
        &self,
        fix: &Fix,
        fixed: &System,
        after: &Walks,
        links: &[Link<'_>],
    ) -> Option<Cost> {
        let lost = |how, quality: &Quality<'_>| {
            let before = routes_with(quality, &self.walks, &self.links);
            let &(_, topic, to) = before.difference(&routes_with(quality, after, links)).next()?;
            Some(Cost::WorseWay { topic: topic.clone(), to: self.walks.names[to].clone(), how })
        };
        let conf = |site: usize| fixed.nodes.get(site).map(|node| &node.conf);
        let broken: BTreeSet<_> = self
            .links
            .iter()
            .filter(|link| self.never_connects(link))
            .map(|link| link.number)
            .collect();
        let connects: &Quality<'_> = &|link, _| !broken.contains(&link.number);
        // A fix that raises the QoS names that limit itself.
        let names_limit = fix.side_effects.iter().any(|risk| matches!(risk, Risk::SizeLimit(_)));
        let cannot_block: &Quality<'_> = &|link, hop| {
            names_limit
                || hop.qos == QoS::AtMostOnce
                || size_limit(fixed, link, hop.direction).is_none()
        };
        let lost_size = |limit| {
            lost("only over a way with a lower size limit", &|link, hop| {
                max_size(fixed, link, hop.direction).is_none_or(|size| size > limit)
            })
        };
        let sizes = links.iter().flat_map(|link| DIRECTIONS.map(|it| max_size(fixed, link, it)));
        let sizes: BTreeSet<_> = sizes.flatten().collect();
        let has_one_address: &Quality<'_> = &|link, _| !link.has_second_address();
        let is_eager: &Quality<'_> = &|link, _| link.settings.start != StartType::Lazy;
        let retains: &Quality<'_> = &|link, hop| {
            link.keeps_retain_flag(hop.direction)
                && conf(hop.to).is_none_or(|conf| conf.settings.limits.retain_available)
        };
        let queues: &Quality<'_> =
            &|link, hop| hop.qos > QoS::AtMostOnce && link.has_persistent_session(hop.direction);
        let has_usual_queue: &Quality<'_> =
            &|_, hop| conf(hop.from).is_none_or(|conf| !has_tight_queue(conf, true));
        lost("only over a bridge that never connects", connects)
            .or_else(|| lost("only over a bridge that a too large message blocks", cannot_block))
            .or_else(|| lost("only while a bridge uses that address", has_one_address))
            .or_else(|| sizes.into_iter().find_map(lost_size))
            .or_else(|| lost("only over a lazy bridge", is_eager))
            .or_else(|| lost("without the retain flag", retains))
            .or_else(|| lost("only over a bridge that does not queue it", queues))
            .or_else(|| lost("only over a broker with a short queue", has_usual_queue))
            .or_else(|| lost("with a lower QoS", &|_, hop| hop.qos == QoS::ExactlyOnce))
    }

    /// Whether a bridge is reported as refused or unreachable. The simulation lets it connect nevertheless.
    fn never_connects(&self, link: &Link<'_>) -> bool {
        let (file, number) = link.at(link.lines.line_or_start("address"));
        self.walks.refused.contains_key(&link.number)
            || self.mistakes.get(&(file.to_owned(), number)) == Some(&"unreachable")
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

fn routes_with<'a>(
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
            && way.all(|hop| ever_connects(&links[hop.link]) && quality(&links[hop.link], hop))
    });
    arrivals.map(|(walk, last)| ((walk.site, &walk.topic, last.to), &last.topic))
}

/// The topics of the messages that cross a bridge in one direction, as they were published.
fn carried_by<'a>(link: &Link<'_>, direction: Direction, walks: &'a Walks) -> BTreeSet<&'a Topic> {
    let hops = walks.arrivals();
    let sent = hops.filter(|(_, hop)| hop.link == link.number && hop.direction == direction);
    sent.map(|(walk, _)| &walk.topic).collect()
}

/// The lowest size limit that the files set for the messages of a bridge in one direction.
fn max_size(system: &System, link: &Link<'_>, direction: Direction) -> Option<usize> {
    let of_bridge = link.settings.max_packet_size.filter(|_| direction == Direction::Out);
    let receiver = link.sender(direction.opposite()).map(|node| &system.nodes[node].conf);
    let of_receiver = receiver.into_iter().flat_map(|conf| {
        let limits = &conf.settings.limits;
        let has_packet_limit = conf.lines.options.contains_key("max_packet_size");
        has_packet_limit
            .then_some(limits.max_packet_size)
            .into_iter()
            .chain([limits.message_size_limit])
    });
    of_receiver.chain(of_bridge).filter(|size| *size > 0).min()
}

/// A lazy bridge connects only when messages wait to go out. The simulated one connects at once.
fn ever_connects(link: &Link<'_>) -> bool {
    link.settings.start != StartType::Lazy || link.rules_for(Direction::Out).next().is_some()
}
