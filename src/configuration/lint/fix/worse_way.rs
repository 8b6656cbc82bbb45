//! Finds the messages that still arrive after a fix, but over a worse way than before.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use twinboard_messaging::broker::settings::StartType;
use twinboard_messaging::mqtt::{Direction, QoS, Topic};

use super::baseline::Baseline;
use super::onward::DIRECTIONS;
use super::route_cost::{Quality, Route, routes_with};
use super::safety::Risk;
use super::side_effects::has_tight_queue;
use super::size_limits::SizeLimits;
use super::{Cost, Fix};
use crate::lint::routing::{Hop, Walks};
use crate::lint::system::{Link, System};

/// How a message reaches a broker after a fix.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Way {
    topic: Topic,
    to: String,
    how: Vec<&'static str>,
    /// Whether the way to another broker gets worse, too.
    is_example: bool,
}

impl fmt::Display for Way {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let then = if self.is_example { "then, for example," } else { "then" };
        write!(f, "{then} `{}` reaches `{}` {}", self.topic, self.to, self.how.join(", and "))
    }
}

/// The routes that had a way with some quality, and now have none, with the words for that.
struct Loss<'a> {
    routes: BTreeSet<Route<'a>>,
    how: &'static str,
}

/// Compares the ways of some routes before and after a fix.
struct Comparison<'a> {
    before: &'a Baseline<'a>,
    fixed: &'a System,
    after: &'a Walks,
    links: &'a [Link<'a>],
    routes: BTreeSet<Route<'a>>,
}

impl Baseline<'_> {
    /// Names each quality that a message has lost. `after` and `links` are those of the `fixed`
    /// system.
    pub(super) fn worse_ways(
        &self,
        fix: &Fix,
        fixed: &System,
        after: &Walks,
        links: &[Link<'_>],
    ) -> Vec<Cost> {
        let routes = routes_with(&|_, _| true, after, links);
        let mut comparison = Comparison { before: self, fixed, after, links, routes };
        let unreliable = comparison.lost_reliability();
        // Beside that, the other losses of such a route do not matter.
        comparison
            .routes
            .retain(|route| unreliable.iter().all(|loss| !loss.routes.contains(route)));
        let worse = comparison.lost_qualities(fix);
        let unreliable = self.examples(unreliable).map(Cost::UnreliableWay);
        unreliable.chain(self.examples(worse).map(Cost::WorseWay)).collect()
    }

    /// One example for each loss. Losses share their example where they can.
    fn examples(&self, losses: Vec<Loss<'_>>) -> impl Iterator<Item = Way> {
        let mut by_example: BTreeMap<Route<'_>, Vec<Loss<'_>>> = BTreeMap::new();
        for loss in losses {
            let known = loss.routes.iter().find(|route| by_example.contains_key(*route));
            if let Some(&route) = known.or(loss.routes.first()) {
                by_example.entry(route).or_default().push(loss);
            }
        }
        by_example.into_iter().map(|((_, topic, to), losses)| Way {
            topic: topic.clone(),
            to: self.walks.names[to].clone(),
            how: losses.iter().map(|loss| loss.how).collect(),
            is_example: losses.iter().flat_map(|loss| &loss.routes).any(|(.., other)| *other != to),
        })
    }
}

impl<'a> Comparison<'a> {
    fn lost(&self, how: &'static str, quality: &Quality<'_>) -> Option<Loss<'a>> {
        let before = routes_with(quality, &self.before.walks, &self.before.links);
        let routes = &(&before & &self.routes) - &routes_with(quality, self.after, self.links);
        (!routes.is_empty()).then_some(Loss { routes, how })
    }

    fn lost_reliability(&self) -> Vec<Loss<'a>> {
        let fails = self.lost("only over a connection that always fails", &|link, _| {
            !self.before.failing_links.contains(&link.number)
        });
        // A lazy bridge reconnects only when messages wait to go out. None wait in a clean session.
        let ends = self.lost("only until a lazy bridge is idle", &|link, _| {
            !is_lazy(link) || link.has_persistent_session(Direction::Out)
        });
        let waits = self
            .lost("only when a lazy bridge connects for other messages", &|link, hop| {
                !is_lazy(link) || hop.direction == Direction::Out
            });
        fails.into_iter().chain(ends.or(waits)).collect()
    }

    /// The worst loss comes first. One that other words of the advice imply is left out.
    fn lost_qualities(&self, fix: &Fix) -> Vec<Loss<'a>> {
        let Self { fixed, links, .. } = *self;
        // A fix that raises the QoS names that limit itself.
        let names_limit = fix
            .side_effects
            .iter()
            .any(|risk| matches!(risk, Risk::SizeLimit(_) | Risk::BridgeSizeLimit(_)));
        let blocks = self.lost("only over a bridge that a size limit can block", &|link, hop| {
            names_limit || !can_block(fixed, link, hop)
        });
        let max_size = |link: &Link<'_>, direction| SizeLimits::of(fixed, link, direction).lowest();
        let sizes = links.iter().flat_map(|link| DIRECTIONS.map(|it| max_size(link, it)));
        let smaller = sizes.flatten().collect::<BTreeSet<_>>().into_iter().find_map(|limit| {
            self.lost("only over a way with a lower size limit", &|link, hop| {
                max_size(link, hop.direction).is_none_or(|size| size > limit)
            })
        });
        let moves = self.lost("only over a bridge that may move to another address", &|link, _| {
            !link.has_second_address()
        });
        let lazy = self.lost("only over a lazy bridge", &|link, _| !is_lazy(link));
        let no_flag = self.lost("without the retain flag", &|link, hop| retains(fixed, link, hop));
        let no_queue = self.lost("only over a bridge that does not queue it", &|link, hop| {
            queues(fixed, link, hop)
        });
        let short_queue = self.lost("only over a broker with a short queue", &|_, hop| {
            fixed.nodes.get(hop.from).is_none_or(|node| !has_tight_queue(&node.conf, true))
        });
        let qos_0 = self.lost("with QoS 0", &|_, hop| hop.qos > QoS::AtMostOnce);
        let qos_1 = self.lost("with a lower QoS", &|_, hop| hop.qos == QoS::ExactlyOnce);

        let unless_named =
            |loss: Option<Loss<'a>>, cost| loss.filter(|_| !fix.costs.contains(&cost));
        let losses = [
            blocks.or(smaller),
            moves,
            lazy,
            unless_named(no_flag, Cost::NotRetained),
            unless_named(no_queue.or(short_queue), Cost::NotQueued),
            unless_named(qos_0.or(unless_named(qos_1, Cost::Duplicates)), Cost::NotQueued),
        ];
        losses.into_iter().flatten().collect()
    }
}

fn is_lazy(link: &Link<'_>) -> bool {
    link.settings.start == StartType::Lazy
}

fn can_block(system: &System, link: &Link<'_>, hop: &Hop) -> bool {
    hop.qos > QoS::AtMostOnce && SizeLimits::of(system, link, hop.direction).risk().is_some()
}

fn retains(system: &System, link: &Link<'_>, hop: &Hop) -> bool {
    let receiver = system.nodes.get(hop.to);
    link.keeps_retain_flag(hop.direction)
        && receiver.is_none_or(|node| node.conf.settings.limits.retain_available)
}

/// A lazy bridge queues its QoS 0 messages, too.
fn queues(system: &System, link: &Link<'_>, hop: &Hop) -> bool {
    let sender = system.nodes.get(hop.from);
    let queues_qos_0 = sender.is_some_and(|node| node.conf.settings.limits.queue_qos0_messages)
        || hop.direction == Direction::Out && is_lazy(link);
    (hop.qos > QoS::AtMostOnce || queues_qos_0) && link.has_persistent_session(hop.direction)
}
