//! Finds the messages that still arrive after a fix, but over a worse way than before.

use std::collections::{BTreeMap, BTreeSet};

use twinboard_messaging::broker::settings::StartType;
use twinboard_messaging::mqtt::QoS;

use super::baseline::Baseline;
use super::onward::DIRECTIONS;
use super::route_cost::{Quality, Route, routes_with};
use super::safety::Risk;
use super::side_effects::has_tight_queue;
use super::size_limits::SizeLimits;
use super::{Cost, Fix};
use crate::lint::routing::Walks;
use crate::lint::system::{Link, System};

/// The routes that have lost a quality, and the words for that loss.
struct Loss<'a> {
    routes: BTreeSet<Route<'a>>,
    how: &'static str,
}

impl Baseline<'_> {
    /// Names each quality that a message had on some way, and now has on none, with one example.
    /// `links` and `after` are those of the `fixed` system.
    pub(super) fn worse_ways(
        &self,
        fix: &Fix,
        fixed: &System,
        after: &Walks,
        links: &[Link<'_>],
    ) -> Vec<Cost> {
        let mut examples: BTreeMap<Route<'_>, Vec<&str>> = BTreeMap::new();
        for Loss { routes, how } in self.losses(fix, fixed, after, links) {
            let known = routes.iter().find(|route| examples.contains_key(*route));
            if let Some(route) = known.or(routes.first()) {
                examples.entry(*route).or_default().push(how);
            }
        }
        let costs = examples.into_iter().map(|((_, topic, to), how)| Cost::WorseWay {
            topic: topic.clone(),
            to: self.walks.names[to].clone(),
            how: how.join(", and "),
        });
        costs.collect()
    }

    /// The worst loss comes first. One that other words of the advice imply is left out.
    fn losses<'a>(
        &'a self,
        fix: &Fix,
        fixed: &System,
        after: &'a Walks,
        links: &[Link<'_>],
    ) -> Vec<Loss<'a>> {
        let lost_among = |routes: &BTreeSet<Route<'a>>, how, quality: &Quality<'_>| {
            let before = routes_with(quality, &self.walks, &self.links);
            let routes = &(&before & routes) - &routes_with(quality, after, links);
            (!routes.is_empty()).then_some(Loss { routes, how })
        };
        let connects: &Quality<'_> = &|link, _| !self.failing_links.contains(&link.number);
        let remaining = routes_with(&|_, _| true, after, links);
        let fails = lost_among(&remaining, "only over a connection that always fails", connects);
        let working = fails.as_ref().map_or(remaining.clone(), |loss| &remaining - &loss.routes);
        let lost = |how, quality: &Quality<'_>| lost_among(&working, how, quality);

        let max_size = |link: &Link<'_>, direction| SizeLimits::of(fixed, link, direction).lowest();
        // A fix that raises the QoS names that limit itself.
        let names_limit = fix.side_effects.iter().any(|risk| matches!(risk, Risk::SizeLimit(_)));
        let cannot_block: &Quality<'_> = &|link, hop| {
            names_limit
                || hop.qos == QoS::AtMostOnce
                || SizeLimits::of(fixed, link, hop.direction).risk_at_receiver().is_none()
        };
        let lost_size = |limit| {
            lost("only over a way with a lower size limit", &|link, hop| {
                max_size(link, hop.direction).is_none_or(|size| size > limit)
            })
        };
        let sizes = links.iter().flat_map(|link| DIRECTIONS.map(|it| max_size(link, it)));
        let sizes: BTreeSet<_> = sizes.flatten().collect();

        let conf = |site: usize| fixed.nodes.get(site).map(|node| &node.conf);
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
        let names = |cost| fix.costs.contains(&cost);
        let not_queued = lost("only over a bridge that does not queue it", queues);
        let lower_qos = lost("with a lower QoS", &|_, hop| hop.qos == QoS::ExactlyOnce)
            .filter(|_| not_queued.is_none() && !names(Cost::Duplicates));
        let losses = [
            fails,
            lost("only over a bridge that a too large message blocks", cannot_block)
                .or_else(|| sizes.into_iter().find_map(lost_size)),
            lost("only over a bridge that may move to another address", has_one_address),
            lost("only over a lazy bridge", is_eager),
            lost("without the retain flag", retains).filter(|_| !names(Cost::NotRetained)),
            not_queued
                .or_else(|| lost("only over a broker with a short queue", has_usual_queue))
                .filter(|_| !names(Cost::NotQueued)),
            lower_qos,
        ];
        losses.into_iter().flatten().collect()
    }
}
