//! Finds what a fix costs the messages that have arrived before it, by comparing their routes.

use std::collections::{BTreeMap, BTreeSet};

use twinboard_messaging::broker::settings::StartType;
use twinboard_messaging::mqtt::{Direction, QoS, Topic};

use super::baseline::Baseline;
use super::safety::Risk;
use super::side_effects::size_limit;
use super::{Cost, Fix};
use crate::lint::routing::{Hop, Walks};
use crate::lint::system::{Link, System};

/// The broker where a message is published, its topic there, and another broker that it reaches.
type Route<'a> = (usize, &'a Topic, usize);
/// The topics under which the message of each route arrives.
type Topics<'a> = BTreeMap<Route<'a>, BTreeSet<&'a Topic>>;
/// Whether a hop over a bridge has a quality that its message should keep.
type Quality<'a> = dyn Fn(&Link<'_>, &Hop) -> bool + 'a;

/// Each quality with how a message arrives without it, the worst first.
const QUALITIES: [(&Quality<'_>, &str); 5] = [
    (&|link, _| link.settings.start != StartType::Lazy, "only over a lazy bridge"),
    (
        &|link, hop| hop.direction == Direction::In || link.settings.max_packet_size.is_none(),
        "only up to `bridge_max_packet_size`",
    ),
    (&|link, hop| link.keeps_retain_flag(hop.direction), "without the retain flag"),
    (
        &|link, hop| hop.qos > QoS::AtMostOnce && link.has_persistent_session(hop.direction),
        "only over a bridge that does not queue it",
    ),
    (&|_, hop| hop.qos == QoS::ExactlyOnce, "with a lower QoS"),
];

impl Baseline<'_> {
    /// The worst thing that happens to a message in the `fixed` system, whose walks are `after`.
    pub(super) fn cost_in_routes(&self, fix: &Fix, fixed: &System, after: &Walks) -> Option<Cost> {
        let links: Vec<_> = fixed.links().collect();
        let lost_quality = |quality: &Quality<'_>, how| {
            let before = routes_with(quality, &self.walks, &self.links);
            let &(_, topic, to) = before.difference(&routes_with(quality, after, &links)).next()?;
            Some(Cost::WorseWay { topic: topic.clone(), to: self.walks.names[to].clone(), how })
        };
        let lost_unblocked_way = || {
            // A fix that raises the QoS names that limit itself.
            if fix.side_effects.iter().any(|risk| matches!(risk, Risk::SizeLimit(_))) {
                return None;
            }
            let cannot_block = |link: &Link<'_>, hop: &Hop| {
                hop.qos == QoS::AtMostOnce || size_limit(fixed, link, hop.direction).is_none()
            };
            lost_quality(&cannot_block, "only over a bridge that a too large message blocks")
        };
        self.lost_arrival(&reached(after, &links))
            .or_else(|| self.lost_state(&links))
            .or_else(|| self.lost_connections(after, &links))
            .or_else(|| QUALITIES.into_iter().find_map(|(quality, how)| lost_quality(quality, how)))
            .or_else(lost_unblocked_way)
    }

    /// Finds a lazy bridge with `in` rules that no longer sends all the topics for which it connected.
    fn lost_connections(&self, after: &Walks, new_links: &[Link<'_>]) -> Option<Cost> {
        let mut lazy = new_links.iter().filter(|link| {
            link.settings.start == StartType::Lazy && link.rules_for(Direction::In).next().is_some()
        });
        let link =
            lazy.find(|link| !sent_by(link, &self.walks).is_subset(&sent_by(link, after)))?;
        Some(Cost::ConnectsLess(link.settings.name.clone()))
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

/// The topics of the messages that go out over a bridge, as they were published.
fn sent_by<'a>(link: &Link<'_>, walks: &'a Walks) -> BTreeSet<&'a Topic> {
    let hops = walks.arrivals();
    let sent = hops.filter(|(_, hop)| hop.link == link.number && hop.direction == Direction::Out);
    sent.map(|(walk, _)| &walk.topic).collect()
}

/// A lazy bridge connects only when messages wait to go out. The simulated one connects at once.
fn ever_connects(link: &Link<'_>) -> bool {
    link.settings.start != StartType::Lazy || link.rules_for(Direction::Out).next().is_some()
}
