//! The rule that a bridge lacks for a topic, or for the topics of a public service.

use super::routing::Walker;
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

/// A rule with the same pattern and prefixes forwards the topic in the other direction. Returns its number.
pub(super) fn opposite(link: &Link<'_>, direction: Direction, topic: &Topic) -> Option<usize> {
    link.settings
        .rules
        .iter()
        .position(|rule| !rule.goes(direction) && rule.filter(direction).matches(topic))
}

/// What to write so that the bridge forwards the message; none if the simulation finds no such rule.
pub(super) fn advice(system: &System, links: &[Link<'_>], missing: &Missing) -> Option<String> {
    let Missing { direction, site, ref topic, .. } = *missing;
    let link = &links[missing.link];
    let (old, mut rules) = (opposite(link, direction, topic), link.settings.rules.to_vec());
    let (file, number) = old.map_or(link.at(link.lines.connection), |at| link.rule_at(at));
    let words = if let Some(at) = old {
        let own = &rules[at];
        rules[at] = BridgeRule::new(
            own.pattern(),
            Direction::Both,
            own.qos(),
            own.local_prefix(),
            own.remote_prefix(),
        )
        .ok()?;
        format!(
            "write `{}` in {file}:{number}, or `{direction}` in place of `both` if the rule has the wrong direction",
            rule_line(&rules[at])
        )
    } else {
        let service = link.service().map(|(service, _)| service);
        let usual = if link.settings.peer { QoS::ExactlyOnce } else { QoS::AtLeastOnce };
        let qos = service.map_or(usual, |own| own.max_qos().min(usual));
        let plain = BridgeRule::new(topic.as_str(), direction, qos, "", "").ok()?;
        let is_refused = |service: &&Service| {
            direction == Direction::Out && service.reaction_to(topic, link.client_id()).is_some()
        };
        rules.push(match service.filter(is_refused) {
            Some(service) => for_service(link, service, &plain, direction)?,
            None => plain,
        });
        format!("add `{}` to the bridge in {file}:{number}", rule_line(rules.last()?))
    };
    let mut changed = system.clone();
    let (conf, index) = (&mut changed.nodes[link.local_node].conf, link.index(links));
    conf.lines.bridges[index]
        .rules
        .resize(rules.len(), RuleLine { line: link.lines.connection, has_qos: true });
    conf.settings.bridges[index].rules = BridgeRules::new(rules, link.settings.attempt_unsubscribe);
    let walk = Walker::new(&changed).walk(site, None, topic.clone(), QoS::AtLeastOnce);
    let crossings = walk.arrivals().filter(|hop| hop.link == missing.link);
    match (walk.loops.is_empty(), crossings.count()) {
        (true, 1) => Some(words),
        (true, 0) => None,
        _ => Some("a rule for it would make a loop, or send the message back: give one direction another topic".to_owned()),
    }
}

/// A rule for one direction of `rule` that has a topic of the service on the remote side. Some services have only fixed
/// topics: then it is for one example.
pub(super) fn for_service(
    link: &Link<'_>,
    service: &Service,
    rule: &BridgeRule,
    direction: Direction,
) -> Option<BridgeRule> {
    let remote = service.usual_topic(direction, link.client_id())?;
    let (local, qos) = (rule.local_filter().as_str(), rule.qos().min(service.max_qos()));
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
