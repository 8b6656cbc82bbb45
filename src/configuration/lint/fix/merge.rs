//! Moves the rules of a bridge into another bridge between the same two brokers. Two such bridges
//! can make a loop, but one bridge does not send back what it has brought.

use std::collections::BTreeSet;

use twinboard_messaging::mqtt::{BridgeRule, Direction, TopicSet};

use super::Change;
use super::onward::DIRECTIONS;
use crate::lint::system::{Link, System};

/// The changes with which the remaining bridges forward what the `removed` ones did. A removed
/// bridge gets none unless another one can take its rules.
pub(super) fn moved_rules(
    system: &System,
    links: &[Link<'_>],
    removed: &BTreeSet<usize>,
) -> Vec<Change> {
    let mut changes = Vec::new();
    for from in removed.iter().map(|link| &links[*link]) {
        let mut remaining = links.iter().filter(|link| !removed.contains(&link.number));
        if let Some(into) = remaining.find(|into| can_take_rules(system, into, from)) {
            changes.extend(from.rules().filter_map(|(rule, _)| moved_rule(rule, from, into)));
        }
    }
    changes
}

/// Whether both bridges join the same two brokers, and the files show that `into` is as good.
fn can_take_rules(system: &System, into: &Link<'_>, from: &Link<'_>) -> bool {
    let brokers = |link: &Link<'_>| link.brokers().collect::<BTreeSet<_>>();
    if brokers(from).len() < 2 || brokers(from) != brokers(into) {
        return false;
    }
    let may_lack_rights = into.brokers().any(|node| {
        let conf = &system.nodes[node].conf;
        conf.has_security_plugin() || conf.lines.options.contains_key("acl_file")
    });
    let loses_tls = from.settings.tls.is_some() && into.settings.tls.is_none();
    if may_lack_rights || loses_tls || system.may_lead_to_other_broker(into) {
        return false;
    }
    // In mosquitto, one rule's prefix can also rename the messages of another rule.
    let own = into.rules().map(|(rule, _)| prefixes(rule, into, into));
    let moved = from.rules().map(|(rule, _)| prefixes(rule, from, into));
    own.chain(moved).collect::<BTreeSet<_>>().len() == 1
}

/// The local and the remote prefix of a rule of `from`, as `into` must write them.
fn prefixes<'a>(rule: &'a BridgeRule, from: &Link<'_>, into: &Link<'_>) -> (&'a str, &'a str) {
    if from.local_node == into.local_node {
        (rule.local_prefix(), rule.remote_prefix())
    } else {
        (rule.remote_prefix(), rule.local_prefix())
    }
}

/// The change that lets `into` forward the messages of a rule; none if it does so already.
fn moved_rule(rule: &BridgeRule, from: &Link<'_>, into: &Link<'_>) -> Option<Change> {
    let is_same_end = from.local_node == into.local_node;
    let direction = if is_same_end { rule.direction() } else { rule.direction().opposite() };
    let (local, remote) = prefixes(rule, from, into);
    let going =
        |direction| BridgeRule::new(rule.pattern(), direction, rule.qos(), local, remote).ok();
    let whole = going(direction)?;
    let is_missing = |&direction: &Direction| {
        let topics = TopicSet::of(whole.filter(direction));
        let covers =
            |other: &BridgeRule| TopicSet::of(other.filter(direction)).is_superset(&topics);
        whole.goes(direction) && !into.rules_for(direction).any(|(other, _)| covers(other))
    };
    match DIRECTIONS.into_iter().filter(is_missing).collect::<Vec<_>>()[..] {
        [] => None,
        [direction] => {
            let back = going(direction.opposite())?;
            Some(match into.rules().position(|(other, _)| *other == back) {
                Some(index) => Change::rule(into, index, Direction::Both, rule.qos()),
                None => Change::AddRule(into.number, going(direction)?),
            })
        }
        _ => Some(Change::AddRule(into.number, whole)),
    }
}
