//! Finds the messages that still arrive after a fix, but over a worse way than before.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use twinboard_messaging::broker::settings::StartType;
use twinboard_messaging::mqtt::{QoS, Topic};

use super::Fix;
use super::arrival::{Arrival, Route, routes_with_less};
use super::cost::{Cost, opening_words};
use super::queueing::{counts_towards_threshold, queue_length, queues};
use super::route_cost::Comparison;
use super::safety::Risk;
use super::side_effects::has_tight_queue;
use super::size_limits::SizeLimits;
use crate::lint::routing::Hop;
use crate::lint::system::{Link, System};

/// How a message reaches a broker after a fix.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct RemainingWay {
    topic: Topic,
    to: String,
    how: Vec<&'static str>,
    /// Whether the way to another broker gets worse, too.
    is_example: bool,
}

impl fmt::Display for RemainingWay {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let then = opening_words(self.is_example);
        write!(f, "{then} `{}` reaches `{}` {}", self.topic, self.to, self.how.join(", and "))
    }
}

/// The routes that had a way with some quality, and now have none, with the words for that.
struct LostQuality<'a> {
    routes: BTreeSet<Route<'a>>,
    how: &'static str,
}

impl LostQuality<'_> {
    /// Leaves out the routes of a worse loss, whose words make this one needless.
    fn except(self, worse: &Self) -> Self {
        Self { routes: &self.routes - &worse.routes, ..self }
    }
}

impl<'a> Comparison<'a> {
    /// Names each quality that a message has lost. `connected` are the [`Self::connected_routes`].
    pub(super) fn worse_ways(mut self, fix: &Fix, connected: &BTreeSet<Route<'a>>) -> Vec<Cost> {
        let fixed = self.fixed;
        let fails = self
            .lost("only over a connection that always fails", |link, _| !self.always_fails(link));
        let never = self
            .lost("only over a lazy bridge that may never connect", |link, _| self.connects(link))
            .except(&fails);
        self.keep_ways_that_connect(connected);

        let once = self.lost("only over a bridge that does not reconnect", |link, _| {
            link.settings.start != StartType::Once
        });
        let waits =
            self.lost("only when a lazy bridge connects for other messages", |link, hop| {
                !link.is_lazy() || counts_towards_threshold(fixed, link, hop.direction, hop.qos)
            });
        let worse = self.lost_qualities(fix, &waits);
        let detour = self.detour(worse.iter().chain([&once, &waits]));

        let mut costs: Vec<_> = self.examples(vec![fails, never]).map(Cost::BrokenWay).collect();
        costs.extend(self.examples(vec![once, waits]).map(Cost::UnreliableWay));
        costs.extend(self.examples(worse).map(Cost::WorseWay));
        costs.extend(detour);
        costs
    }

    /// Finds a route that has lost its direct way. One with a `named` loss needs no more words.
    fn detour<'b>(&self, named: impl Iterator<Item = &'b LostQuality<'b>>) -> Option<Cost> {
        let is_direct = |_: &Link<'_>, hop: &Hop| hop.previous.is_none();
        let indirect = routes_with_less(is_direct, &self.before, &self.after);
        let named: BTreeSet<_> = named.flat_map(|loss| &loss.routes).collect();
        let mut arrivals = self.after.iter();
        let arrival =
            arrivals.find(|it| indirect.contains(&it.route) && !named.contains(&it.route))?;
        let hop = arrival.last_hop();
        Some(Cost::Detour { to: self.name(hop.to), through: self.name(hop.from) })
    }

    /// Where a route has had a way that connects, its other ways have no quality to lose or to keep.
    fn keep_ways_that_connect(&mut self, connected: &BTreeSet<Route<'a>>) {
        let counts = |arrival: &&Arrival<'a>| {
            !connected.contains(&arrival.route) || arrival.links().all(|link| self.connects(link))
        };
        let kept = |arrivals: &[Arrival<'a>]| arrivals.iter().filter(counts).cloned().collect();
        (self.before, self.after) = (kept(&self.before), kept(&self.after));
    }

    fn lost<T: Ord>(
        &self,
        how: &'static str,
        quality: impl Fn(&Link<'_>, &Hop) -> T,
    ) -> LostQuality<'a> {
        LostQuality { routes: routes_with_less(quality, &self.before, &self.after), how }
    }

    /// The worst loss comes first. One that other words of the advice imply is left out.
    fn lost_qualities(&self, fix: &Fix, waits: &LostQuality<'a>) -> Vec<LostQuality<'a>> {
        let fixed = self.fixed;
        // A fix that raises the QoS names that limit itself.
        let names_limit = fix
            .side_effects
            .iter()
            .any(|risk| matches!(risk, Risk::SizeLimit(_) | Risk::BridgeSizeLimit(_)));
        let blocks = self.lost("only over a bridge that a size limit can block", |link, hop| {
            names_limit || !can_block(fixed, link, hop)
        });
        let smaller = self.lost("only over a way with a lower size limit", |link, hop| {
            SizeLimits::of(fixed, link, hop.direction).lowest().unwrap_or(usize::MAX)
        });
        let smaller = smaller.except(&blocks);
        let moves = self.lost("only over a bridge that may move to another address", |link, _| {
            !link.has_second_address()
        });
        let lazy = self.lost("only over a lazy bridge", |link, _| !link.is_lazy());
        let later = self.lost("only over a lazy bridge with a higher `threshold`", |link, _| {
            Reverse(link.is_lazy().then_some(link.settings.threshold))
        });
        let later = later.except(&lazy).except(waits);

        let is_named = |cost| fix.costs.contains(&cost);
        let mut losses = vec![blocks, smaller, moves, lazy.except(waits), later];
        if !is_named(Cost::NotRetained) {
            losses
                .push(self.lost("without the retain flag", |link, hop| retains(fixed, link, hop)));
        }
        if !is_named(Cost::NotQueued) {
            let qos_0 = self.lost("with QoS 0", |_, hop| hop.qos > QoS::AtMostOnce);
            let lower_qos = self.lost("with a lower QoS", |_, hop| hop.qos).except(&qos_0);
            losses.extend(self.lost_queues());
            losses.push(qos_0);
            if !is_named(Cost::Duplicates) {
                losses.push(lower_qos);
            }
        }
        losses
    }

    /// What a message loses while a bridge of its way is not connected.
    fn lost_queues(&self) -> Vec<LostQuality<'a>> {
        let fixed = self.fixed;
        let sender = |hop: &Hop| fixed.nodes.get(hop.from).map(|node| &node.conf);
        let is_queued = |link: &Link<'_>, hop: &Hop| queues(fixed, link, hop.direction, hop.qos);
        let no_queue = self.lost("only over a bridge that does not queue it", is_queued);
        let shorter = self.lost("only over a broker with a shorter queue", |link, hop| {
            queue_length(fixed, link, hop.direction)
        });
        let limited = self.lost("only over a broker with another limit on its queue", |_, hop| {
            sender(hop).is_none_or(|conf| !has_tight_queue(conf, true))
        });
        let limited = limited.except(&shorter);
        let not_saved = self.lost("only over a broker without persistence", |link, hop| {
            is_queued(link, hop) && sender(hop).is_none_or(|conf| conf.settings.persistence)
        });
        let not_qos_0 = self.lost("only over a broker that does not queue QoS 0", |link, hop| {
            queues(fixed, link, hop.direction, QoS::AtMostOnce)
        });
        let milder = [shorter, limited, not_saved, not_qos_0].map(|loss| loss.except(&no_queue));
        [no_queue].into_iter().chain(milder).collect()
    }

    /// One example for each loss that has a route. Losses share their example where they can.
    fn examples(&self, losses: Vec<LostQuality<'a>>) -> impl Iterator<Item = RemainingWay> {
        let mut by_example: BTreeMap<Route<'_>, Vec<LostQuality<'_>>> = BTreeMap::new();
        for loss in losses {
            let known = loss.routes.iter().find(|route| by_example.contains_key(*route));
            if let Some(&route) = known.or(loss.routes.first()) {
                by_example.entry(route).or_default().push(loss);
            }
        }
        by_example.into_iter().map(|(route, losses)| RemainingWay {
            topic: route.topic.clone(),
            to: self.name(route.to),
            how: losses.iter().map(|loss| loss.how).collect(),
            is_example: losses.iter().flat_map(|loss| &loss.routes).any(|it| it.to != route.to),
        })
    }
}

fn can_block(system: &System, link: &Link<'_>, hop: &Hop) -> bool {
    hop.qos > QoS::AtMostOnce && SizeLimits::of(system, link, hop.direction).risk().is_some()
}

fn retains(system: &System, link: &Link<'_>, hop: &Hop) -> bool {
    let receiver = system.nodes.get(hop.to);
    link.keeps_retain_flag(hop.direction)
        && receiver.is_none_or(|node| node.conf.settings.limits.retain_available)
}
