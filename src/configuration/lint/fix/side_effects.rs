//! Finds the harm that a fix can do to the real system, and that no finding would show afterwards.
//! `check --fix` does not apply such a fix, and all advice names the harm.

use twinboard_messaging::mqtt::packet::ProtocolLevel;
use twinboard_messaging::mqtt::{Direction, QoS};

use super::change::USUAL_QUEUE;
use super::safety::Risk;
use super::{BrokerOption, Change, Fix};
use crate::conf::mosquitto::Config;
use crate::experiment::Retained;
use crate::lint::system::{Link, Node, System};

pub(super) fn of(system: &System, links: &[Link<'_>], fix: &Fix) -> Vec<Risk> {
    let mut all = Vec::new();
    for change in &fix.changes {
        let risks = match *change {
            Change::Rule { link, rule, new: Some(ref new) }
                if links[link].settings.rules[rule].qos() == QoS::AtMostOnce
                    && new.qos() > QoS::AtMostOnce =>
            {
                vec![of_raising_qos(system, &links[link], rule)]
            }
            Change::Broker(node, BrokerOption::Persistence | BrokerOption::Location(_)) => vec![
                of_stale_retained(system, links, node),
                of_shared_subscription(&system.nodes[node], fix),
                of_blocked_bridge(system, links, node),
            ],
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

/// What stands against QoS 1 for a rule. A QoS 0 message is sent at once, but with QoS 1 it
/// needs a place in flight or in the queue.
fn of_raising_qos(system: &System, link: &Link<'_>, rule: usize) -> Option<Risk> {
    // A broker is tight if its config lets it queue less than mosquitto does by default.
    let is_tight = |node: &usize| {
        let Config { settings, lines, .. } = &system.nodes[*node].conf;
        let limits = &settings.limits;
        let sends = [Direction::Out, Direction::In].into_iter().any(|direction| {
            link.settings.rules[rule].goes(direction) && link.sender(direction) == Some(*node)
        });
        // In mosquitto, each queued QoS 0 message keeps one of the places in flight.
        let loses_places = sends && limits.queue_qos0_messages && limits.like_mosquitto;
        (1..USUAL_QUEUE).contains(&limits.max_queued_messages)
            || limits.max_queued_bytes > 0 && lines.options.contains_key("max_queued_bytes")
            || limits.memory_limit > 0 && lines.options.contains_key("memory_limit")
            || loses_places
    };

    if let Some(node) = link.brokers().find(is_tight) {
        return Some(Risk::TightQueue(system.nodes[node].name.clone()));
    }
    [Direction::Out, Direction::In]
        .into_iter()
        .filter(|direction| link.settings.rules[rule].goes(*direction))
        .find_map(|direction| size_limit(system, link, direction))
}

/// The risk of a size limit at the receiving broker, which ends the connection over a message
/// that is too large. With QoS 1, that message then blocks all others.
fn size_limit(system: &System, link: &Link<'_>, direction: Direction) -> Option<Risk> {
    let node = if direction == Direction::Out { link.remote_node? } else { link.local_node };
    let Node { name, conf, .. } = &system.nodes[node];
    let has_limit = conf.lines.options.contains_key("max_packet_size")
        || conf.settings.limits.message_size_limit > 0 && link.settings.level == ProtocolLevel::V5;
    if has_limit { Some(Risk::SizeLimit(name.clone())) } else { None }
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
        for direction in [Direction::Out, Direction::In] {
            if link.sender(direction) == Some(node)
                && link.rules_for(direction).any(|(rule, _)| rule.qos() > QoS::AtMostOnce)
                && let Some(risk) = size_limit(system, link, direction)
            {
                return Some(risk);
            }
        }
    }
    None
}

/// Finds a client whose session mosquitto would restore without its shared subscription.
fn of_shared_subscription(broker: &Node, fix: &Fix) -> Option<Risk> {
    if !fix.adds_persistence() || !broker.conf.settings.limits.like_mosquitto {
        return None;
    }
    let member = broker
        .clients
        .iter()
        .find(|client| client.subscribes.iter().any(|(filter, _)| filter.group().is_some()))?;
    Some(Risk::SharedSubscription(member.id.clone()))
}
