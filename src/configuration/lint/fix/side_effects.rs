//! Finds the harm that a fix can do to the real system, and that no finding would show afterwards.
//! `check --fix` does not apply such a fix, and all advice names the harm.

use twinboard_messaging::mqtt::{BridgeRule, Direction, QoS};

use super::change::USUAL_QUEUE;
use super::onward::{DIRECTIONS, Leg};
use super::safety::Risk;
use super::size_limits::SizeLimits;
use super::{BridgeOption, BrokerOption, Change};
use crate::conf::mosquitto::Config;
use crate::experiment::Retained;
use crate::lint::system::{Link, Node, System};

pub(super) fn of(system: &System, links: &[Link<'_>], changes: &[Change]) -> Vec<Risk> {
    let mut all = Vec::new();
    for change in changes {
        let risks = match *change {
            Change::Rule { link, rule, new: Some(ref new) } => {
                let old = &links[link].settings.rules[rule];
                NewRule { link: &links[link], old: Some(old), new }.risks(system, links)
            }
            Change::AddRule(link, ref new) => {
                NewRule { link: &links[link], old: None, new }.risks(system, links)
            }
            Change::Broker(node, BrokerOption::Persistence | BrokerOption::Location(_)) => vec![
                of_stale_retained(system, links, node),
                of_shared_subscription(&system.nodes[node], change),
                of_blocked_bridge(system, links, node),
            ],
            Change::Bridge(link, BridgeOption::TryPrivate) => {
                vec![of_retain_flag(system, links, &links[link], Direction::In)]
            }
            Change::Bridge(link, BridgeOption::OutgoingRetain(true)) => {
                vec![of_retain_flag(system, links, &links[link], Direction::Out)]
            }
            _ => Vec::new(),
        };
        for risk in risks.into_iter().flatten() {
            if !all.contains(&risk) {
                all.push(risk);
            }
        }
    }
    all
}

/// A rule that a fix gives a bridge, and the one that it replaces.
#[derive(Clone, Copy)]
struct NewRule<'a> {
    link: &'a Link<'a>,
    old: Option<&'a BridgeRule>,
    new: &'a BridgeRule,
}

impl NewRule<'_> {
    fn risks(self, system: &System, links: &[Link<'_>]) -> Vec<Option<Risk>> {
        vec![self.refused_qos(system, links), self.limit_above_qos_0(system, links)]
    }

    /// Finds a bridge whose remote broker refuses a QoS that the old rule did not have.
    fn refused_qos(self, system: &System, links: &[Link<'_>]) -> Option<Risk> {
        let Self { link, old, new } = self;
        for qos in [QoS::AtLeastOnce, QoS::ExactlyOnce] {
            let refusal = |link: &Link<'_>, direction| {
                let is_refused = direction == Direction::Out && system.refuses_qos(link, qos);
                is_refused.then(|| Risk::RefusedQos(link.settings.name.clone()))
            };
            for direction in DIRECTIONS {
                let has_qos = |rule: &BridgeRule| rule.goes(direction) && rule.qos() >= qos;
                let leg = Leg { link: *link, rule: new, direction };
                if has_qos(new)
                    && !old.is_some_and(has_qos)
                    && let Some(risk) = leg.find_risk(links, |leg| leg.rule.qos() >= qos, refusal)
                {
                    return Some(risk);
                }
            }
        }
        None
    }

    /// Finds a limit that the messages meet because they have QoS 1 or 2, as they had not before.
    fn limit_above_qos_0(self, system: &System, links: &[Link<'_>]) -> Option<Risk> {
        let Self { link, old, new } = self;
        let resends =
            |rule: &BridgeRule, direction| rule.goes(direction) && rule.qos() > QoS::AtMostOnce;
        let directions: Vec<_> = DIRECTIONS
            .into_iter()
            .filter(|direction| {
                resends(new, *direction) && !old.is_some_and(|old| resends(old, *direction))
            })
            .collect();
        if directions.is_empty() {
            return None;
        }
        // Messages that had no rule lose nothing to a tight queue.
        let had_qos_0 = old.is_some_and(|old| old.qos() == QoS::AtMostOnce);
        let tight_queue = |link: &Link<'_>| {
            let node = link.brokers().find(|node| {
                let sends =
                    directions.iter().any(|direction| link.sender(*direction) == Some(*node));
                had_qos_0 && has_tight_queue(&system.nodes[*node].conf, sends)
            })?;
            Some(Risk::TightQueue(system.nodes[node].name.clone()))
        };
        let blocking_limit =
            |link: &Link<'_>, direction| SizeLimits::of(system, link, direction).risk();
        let limit_on_the_way = |&direction: &Direction| {
            let leg = Leg { link: *link, rule: new, direction };
            leg.find_risk(links, |leg| leg.rule.qos() > QoS::AtMostOnce, blocking_limit)
        };
        let does_harm = |link: &Link<'_>| {
            directions.contains(&Direction::Out) && system.refuses_qos(link, new.qos())
                || tight_queue(link).is_some()
                || directions.iter().any(|direction| blocking_limit(link, *direction).is_some())
        };
        link.at_each_address()
            .find_map(|link| tight_queue(&link))
            .or_else(|| directions.iter().find_map(limit_on_the_way))
            .or_else(|| of_possible_remote(system, link, does_harm))
    }
}

/// What stands against a bridge that begins to keep the retain flag in this direction.
fn of_retain_flag(
    system: &System,
    links: &[Link<'_>],
    link: &Link<'_>,
    direction: Direction,
) -> Option<Risk> {
    link.rules_for(direction).find_map(|(rule, _)| {
        Leg { link: *link, rule, direction }.find_risk(
            links,
            |leg| leg.link.keeps_retain_flag(leg.direction),
            |link, direction| {
                let is_refused = system.refuses_retained(link, direction);
                is_refused.then(|| Risk::RefusedRetained(link.settings.name.clone()))
            },
        )
    })
}

/// Finds a broker that the bridge's unknown address may mean, and with which the change does harm.
fn of_possible_remote(
    system: &System,
    link: &Link<'_>,
    does_harm: impl Fn(&Link<'_>) -> bool,
) -> Option<Risk> {
    let mut possible = system.possible_remote_nodes(link).into_iter();
    let (address, node) =
        possible.find(|(_, node)| does_harm(&Link { remote_node: Some(*node), ..*link }))?;
    Some(Risk::PossibleLimit(address.clone(), system.nodes[node].name.clone()))
}

/// Whether a broker queues less than mosquitto does by default. A QoS 0 message is sent at once, but
/// with QoS 1 it needs a place in flight or in the queue.
pub(super) fn has_tight_queue(Config { settings, lines, .. }: &Config, sends: bool) -> bool {
    let limits = &settings.limits;
    // In mosquitto, each queued QoS 0 message keeps one of the places in flight.
    let loses_places = sends && limits.queue_qos0_messages && limits.like_mosquitto;
    (1..USUAL_QUEUE).contains(&limits.max_queued_messages)
        || limits.max_queued_bytes > 0 && lines.options.contains_key("max_queued_bytes")
        || limits.memory_limit > 0 && lines.options.contains_key("memory_limit")
        || loses_places
}

/// Finds a bridge that would spread the saved retained messages. Without persistence, the
/// broker starts empty, and gets the newest ones back over that bridge.
pub(in crate::lint) fn of_stale_retained(
    system: &System,
    links: &[Link<'_>],
    node: usize,
) -> Option<Risk> {
    let mut bridges = links.iter().filter(|link| link.brokers().any(|end| end == node));
    let link = bridges.find(|link| {
        system.ways(link).iter().any(|way| way.outcome.retained == Some(Retained::Stale))
    })?;
    Some(Risk::StaleRetained(link.settings.name.clone()))
}

/// Finds a bridge that a too large message in this broker's queue can block. Without
/// persistence, a restart frees that bridge.
fn of_blocked_bridge(system: &System, links: &[Link<'_>], node: usize) -> Option<Risk> {
    for link in links {
        for direction in DIRECTIONS {
            if link.sender(direction) != Some(node)
                || link.rules_for(direction).all(|(rule, _)| rule.qos() == QoS::AtMostOnce)
            {
                continue;
            }
            let blocking_limit =
                |link: &Link<'_>| SizeLimits::of(system, link, direction).risk_at_receiver();
            let risk = blocking_limit(link).or_else(|| {
                of_possible_remote(system, link, |link| blocking_limit(link).is_some())
            });
            if risk.is_some() {
                return risk;
            }
        }
    }
    None
}

/// Finds a client whose session mosquitto would restore without its shared subscription.
fn of_shared_subscription(broker: &Node, change: &Change) -> Option<Risk> {
    let adds_persistence = matches!(change, Change::Broker(_, BrokerOption::Persistence));
    if !adds_persistence || !broker.conf.settings.limits.like_mosquitto {
        return None;
    }
    let member = broker
        .clients
        .iter()
        .find(|client| client.subscribes.iter().any(|(filter, _)| filter.group().is_some()))?;
    Some(Risk::SharedSubscription(member.id.clone()))
}
