//! Finds rules of one bridge that have some topics in common, such as `a/+` and `+/b`. A test
//! message on such a topic crosses the bridge twice, with one [`Hop`] for each rule.

use std::collections::{BTreeMap, BTreeSet};

use twinboard_messaging::mqtt::{Direction, TopicSet};

use crate::lint::fix::{BrokerOption, Change};
use crate::lint::routing::{Hop, Walks};
use crate::lint::system::Link;
use crate::lint::{Check, Findings, Severity, System};

pub(in crate::lint::checks) static CHECK: Check = Check {
    id: "overlap",
    about: "two rules of a bridge that match the same messages",
    why: "A bridge subscribes once for each pattern. A message that matches two rules in the same \
          direction matches two subscriptions of one client, and is sent twice. QoS 2 does not \
          prevent this: these are two deliveries, each exactly once. It happens if \
          `allow_duplicate_messages` is true, which is the default here and in mosquitto 2.1. \
          In mosquitto, it always happens with MQTT 5 and to retained messages. The first rule \
          with a prefix renames all copies.",
    find,
};

fn find(system: &System, found: &mut Findings) {
    let (walks, links) = found.walks(system);
    for (first, second) in duplicates(&walks, &links, Coverage::Partial) {
        let link = &links[first.link];
        let example = &second.sent_topic;
        let verb = if first.direction == Direction::Out { "goes out" } else { "comes in" };
        let renamed = if second.topic == *example {
            String::new()
        } else {
            format!(" as `{}`", second.topic)
        };
        let what = format!(
            "a message on a topic such as `{example}` matches both this rule and the rule in line {}, and {verb} \
             twice{renamed}",
            link.rule_at(first.rule).1
        );
        found.add(
            Severity::Warning,
            link.rule_at(second.rule),
            what,
            "write rules whose patterns have no topic in common, for example with a different \
             prefix for each",
        );
        found.propose([Change::without(link, first.rule, first.direction)]);
        if first.from < system.nodes.len() {
            found.propose([Change::Broker(first.from, BrokerOption::OneCopy)]);
        }
    }
}

/// Whether the earlier of two rules matches some or all topics of the later rule.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(in crate::lint::checks) enum Coverage {
    Partial,
    Full,
}

/// Pairs of hops in which an earlier and a later rule of one bridge forward the same message.
/// There is at most one pair for each later rule and direction.
pub(in crate::lint::checks) fn duplicates<'a>(
    walks: &'a Walks,
    links: &[Link<'_>],
    coverage: Coverage,
) -> Vec<(&'a Hop, &'a Hop)> {
    let is_covered = coverage == Coverage::Full;
    let mut pairs = Vec::new();
    let mut seen = BTreeSet::new();
    let topics =
        |hop: &Hop| TopicSet::of(links[hop.link].settings.rules[hop.rule].filter(hop.direction));
    for walk in walks.all.iter().filter(|walk| walk.hops.len() > 1) {
        let mut groups: BTreeMap<_, BTreeMap<_, _>> = BTreeMap::new();
        for hop in walk.arrivals() {
            groups
                .entry((hop.previous, hop.link, hop.direction == Direction::Out))
                .or_default()
                .insert(hop.rule, hop);
        }
        for ((_, link, is_out), group) in groups {
            for (&rule, &second) in group.iter().skip(1) {
                let first = group
                    .range(..rule)
                    .find(|(_, first)| topics(first).is_superset(&topics(second)) == is_covered);
                if let Some((_, &first)) = first
                    && seen.insert((link, rule, is_out))
                {
                    pairs.push((first, second));
                }
            }
        }
    }
    pairs
}

#[cfg(test)]
mod tests {
    use super::CHECK;
    use crate::lint::fixtures::expect_bridge;

    #[test]
    fn overlaps() {
        let check = |rules, expected: &[&str]| expect_bridge(&CHECK, rules, expected);
        check("topic a/# in 2\ntopic b/# in 2", &[]);
        check("topic a/# in 2\ntopic a/# out 2", &[]);
        // If an earlier rule covers the whole rule, the check `shadowed` reports it.
        check("topic # in 2\ntopic a in 2", &[]);
        check(
            "topic a in 2\ntopic # in 2",
            &[
                "a.conf:4 warning: a message on a topic such as `a` matches both this rule and the rule in line 3, and comes in twice",
            ],
        );
        check(
            "topic a/+ out 2\ntopic +/b both 2",
            &[
                "a.conf:4 warning: a message on a topic such as `a/b` matches both this rule and the rule in line 3, and goes out twice",
            ],
        );
        check("topic a out 2\ntopic # out 2\nallow_duplicate_messages false", &[]);
        check(
            "topic a out 2\ntopic # out 2 \"\" far/",
            &[
                "a.conf:4 warning: a message on a topic such as `a` matches both this rule and the rule in line 3, and goes out twice as `far/a`",
            ],
        );
    }
}
