//! Finds rules that forward nothing of what the scenario's programs publish, and guesses why: the
//! wrong direction, or a misspelled topic.

use std::collections::BTreeSet;

use twinboard_messaging::mqtt::{Direction, Filter};

use crate::lint::fix::Change;
use crate::lint::routing::Walk;
use crate::lint::system::Link;
use crate::lint::{Check, Findings, Severity, System};

pub(in crate::lint::checks) static CHECK: Check = Check {
    id: "idle-rule",
    about: "a rule that matches no topic of the scenario's programs",
    why: "`check` knows the programs of a scenario, the topics they publish to, and where the bridges forward \
         these. A rule that matches none of them is either meant for clients from outside, or its topic is \
         misspelled.",
    find,
};

fn find(system: &System, found: &mut Findings) {
    let (walks, links) = found.walks(system);
    if !system.knows_publishers() {
        return;
    }
    let published: Vec<_> = walks.all.iter().take_while(|walk| walk.client.is_some()).collect();
    let mut used_or_reported: BTreeSet<_> =
        published.iter().flat_map(|walk| &walk.hops).map(|hop| (hop.link, hop.rule)).collect();
    for link in &links {
        if link.remote_node.is_none() || walks.refused.contains_key(&link.number) {
            continue;
        }
        for direction in [Direction::Out, Direction::In] {
            for (index, rule) in link.settings.rules.subscribing(direction) {
                let is_dollar = rule
                    .filter(direction)
                    .levels()
                    .next()
                    .is_some_and(|level| level.starts_with('$'));
                if !is_dollar && used_or_reported.insert((link.number, index)) {
                    report(system, found, &published, link, index, direction);
                }
            }
        }
    }
}

/// Reports an idle rule with its likely cause. `published` has the messages of the programs.
fn report(
    system: &System,
    found: &mut Findings,
    published: &[&Walk],
    link: &Link<'_>,
    rule_index: usize,
    direction: Direction,
) {
    let rule = &link.settings.rules[rule_index];
    let filter = rule.filter(direction);
    // A program that subscribes to exactly these topics expects them from a device.
    let is_awaited = |filter: &Filter| {
        let clients = system.nodes.iter().flat_map(|node| &node.clients);
        clients.flat_map(|client| &client.subscribes).any(|(subscribed, _)| subscribed == filter)
    };
    let similar = published
        .iter()
        .map(|walk| &walk.topic)
        .find(|topic| is_similar(filter.as_str(), topic.as_str()));
    let what = format!("no program of the scenario publishes anything that `{filter}` matches");
    let elsewhere = published.iter().any(|walk| filter.matches(&walk.topic));
    let (severity, what, fix) = if elsewhere {
        let what = format!(
            "no program publishes a topic that matches `{filter}` at the broker from which this rule forwards"
        );
        let fix = "change the direction of the rule: `in` brings messages into this broker";
        (Severity::Warning, what, fix.to_owned())
    } else if let Some(topic) = similar {
        let what = format!("{what}, but a program publishes on `{topic}`");
        (Severity::Warning, what, format!("did you mean `{topic}`?"))
    } else if is_awaited(filter) {
        return;
    } else {
        let fix = "correct the rule's topic, unless clients from outside publish there";
        (Severity::Note, what, fix.to_owned())
    };
    found.add(severity, link.rule_at(rule_index), what, fix);
    if elsewhere {
        let opposite = if direction == Direction::Out { Direction::In } else { Direction::Out };
        found.propose([Change::rule(link, rule_index, opposite, rule.qos())]);
    }
}

/// Whether the filter may be a misspelling of the topic. Very short filters never count.
fn is_similar(filter: &str, topic: &str) -> bool {
    filter.len() > 3 && strsim::levenshtein(filter, topic) <= 2
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::lint::fixtures::{found, system, with_clients};

    #[test]
    fn idle_rules() {
        let a_conf = "listener 1 localhost\n";
        let files = |rule: &str| {
            format!("listener 2 localhost\nconnection x\naddress localhost:1\ntopic {rule}\n")
        };
        let check = |rule: &str, expected: &[&str]| {
            let b_conf = files(rule);
            let clients = [("a.conf", "card", "sensors/card1")];
            let system = with_clients(&[("a.conf", a_conf), ("b.conf", &b_conf)], &clients);
            assert_eq!(found(&CHECK, &system), expected, "{rule}");
        };
        check("sensors/card1 in 2", &[]);
        check("sensors/# both 2", &[]);
        check("$SYS/# in 0", &[]);
        check(
            "sensors/card1 out 2",
            &[
                "b.conf:4 warning: no program publishes a topic that matches `sensors/card1` at the broker from \
                 which this rule forwards",
            ],
        );
        check(
            "sensor/card1 in 2",
            &["b.conf:4 warning: no program of the scenario publishes anything that \
               `sensor/card1` matches, but a program publishes on `sensors/card1`"],
        );
        check(
            "alarms/# out 2",
            &["b.conf:4 note: no program of the scenario publishes anything that `alarms/#` \
               matches"],
        );
        let b_conf = files("alarms in 2");
        assert_eq!(found(&CHECK, &system(&[("a.conf", a_conf), ("b.conf", &b_conf)])), [""; 0]);
    }

    #[test]
    fn similar_names() {
        let check =
            |one, other, expected| assert_eq!(is_similar(one, other), expected, "{one} {other}");
        check("sensors/all", "sensors/all", true);
        check("sensor/all", "sensors/al", true);
        check("sensors/all", "sensors/card1", false);
        check("a", "b", false);
    }
}
