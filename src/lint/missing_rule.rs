//! Proposes the `topic` line that a bridge lacks.
//!
//! `routes.rs` asks for it when a message ends at a bridge without a matching rule. That rule is
//! simulated before it is offered, because it could close a loop. The check `service` asks for a
//! rule that renames topics to those that a public service, such as Azure IoT Hub, accepts.

use super::routing::{Walk, Walker};
use super::system::{Link, System};
use crate::broker::service::Service;
use crate::conf::mosquitto::line_numbers::RuleLine;
use crate::conf::mosquitto::rule_line;
use crate::mqtt::{BridgeRule, BridgeRules, Direction, QoS, Topic};

/// A bridge that has no rule for a message.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Missing {
    pub link: usize,
    pub direction: Direction,
    /// The broker that has the message, and its topic there.
    pub site: usize,
    pub topic: Topic,
}

/// The index of a rule that would forward the topic, but has the opposite direction.
pub(super) fn opposite(link: &Link<'_>, direction: Direction, topic: &Topic) -> Option<usize> {
    link.settings
        .rules
        .iter()
        .position(|rule| !rule.goes(direction) && rule.filter(direction).matches(topic))
}

/// What to write so that the bridge forwards the message; none if the simulation finds no such
/// rule.
pub(super) fn advice(system: &System, links: &[Link<'_>], missing: &Missing) -> Option<String> {
    let Missing { direction, ref topic, .. } = *missing;
    let link = &links[missing.link];
    let mut rules = link.settings.rules.to_vec();
    let words = if let Some(at) = opposite(link, direction, topic) {
        let (file, number) = link.rule_at(at);
        let old = &rules[at];
        rules[at] = BridgeRule::new(
            old.pattern(),
            Direction::Both,
            old.qos(),
            old.local_prefix(),
            old.remote_prefix(),
        )
        .ok()?;
        format!(
            "write `{}` in {file}:{number}, or `{direction}` in place of `both` if the rule has the wrong direction",
            rule_line(&rules[at])
        )
    } else {
        let (file, number) = link.at(link.lines.connection);
        rules.push(new_rule(link, direction, topic)?);
        format!("add `{}` to the bridge in {file}:{number}", rule_line(rules.last()?))
    };
    let walk = walk_with_rules(system, links, missing, rules);
    let crossings = walk.arrivals().filter(|hop| hop.link == missing.link).count();
    if !walk.loops.is_empty() || crossings > 1 {
        let warning = "a rule for it would make a loop, or send the message back: give one \
                       direction another topic";
        return Some(warning.to_owned());
    }
    if crossings == 1 { Some(words) } else { None }
}

/// A rule for just this topic, within the limits of the public service to which the bridge may
/// lead.
fn new_rule(link: &Link<'_>, direction: Direction, topic: &Topic) -> Option<BridgeRule> {
    let service = link.service().map(|(service, _)| service);
    let usual = if link.settings.peer { QoS::ExactlyOnce } else { QoS::AtLeastOnce };
    let qos = service.map_or(usual, |service| service.max_qos().min(usual));
    let plain = BridgeRule::new(topic.as_str(), direction, qos, "", "").ok()?;
    if let Some(service) = service
        && direction == Direction::Out
        && service.reaction_to(topic, link.client_id()).is_some()
    {
        return for_service(link, service, &plain, direction);
    }
    Some(plain)
}

/// Simulates the message in a copy of the system in which its bridge has these rules.
fn walk_with_rules(
    system: &System,
    links: &[Link<'_>],
    missing: &Missing,
    rules: Vec<BridgeRule>,
) -> Walk {
    let link = &links[missing.link];
    let index = link.index(links);
    let mut changed = system.clone();
    let conf = &mut changed.nodes[link.local_node].conf;
    conf.lines.bridges[index]
        .rules
        .resize(rules.len(), RuleLine { line: link.lines.connection, has_qos: true });
    conf.settings.bridges[index].rules = BridgeRules::new(rules, link.settings.attempt_unsubscribe);
    Walker::new(&changed).walk(missing.site, None, missing.topic.clone(), QoS::AtLeastOnce)
}

/// Rewrites one direction of `rule` so that it has a topic of the service on the remote side.
/// If the service has only fixed topics, the new rule is for one example of a local topic.
pub(super) fn for_service(
    link: &Link<'_>,
    service: &Service,
    rule: &BridgeRule,
    direction: Direction,
) -> Option<BridgeRule> {
    let remote = service.usual_topic(direction, link.client_id())?;
    let local = rule.local_filter().as_str();
    let qos = rule.qos().min(service.max_qos());
    let new = match remote.strip_suffix(['#', '+']) {
        Some(prefix) if direction == Direction::Out => {
            BridgeRule::new(rule.pattern(), direction, qos, rule.local_prefix(), prefix)
        }
        // The service accepts only this one subscription.
        Some(prefix) => {
            let fixed = local.split('/').take_while(|level| !matches!(*level, "#" | "+"));
            let local: String = fixed.map(|level| format!("{level}/")).collect();
            BridgeRule::new(&remote[prefix.len()..], direction, qos, &local, prefix)
        }
        None => BridgeRule::new("", direction, qos, &local.replace(['#', '+'], "x"), &remote),
    };
    new.ok()
}
