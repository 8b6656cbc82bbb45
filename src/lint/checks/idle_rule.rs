//! Finds rules that match no topic of the scenario's programs.

use std::collections::BTreeSet;

use crate::lint::fix::Change;
use crate::lint::{Check, Findings, Severity, System};
use crate::mqtt::{Direction, Filter};

pub(super) static CHECK: Check = Check {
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
    let published = || walks.all.iter().take_while(|walk| walk.client.is_some());
    let mut used: BTreeSet<_> =
        published().flat_map(|walk| &walk.hops).map(|hop| (hop.link, hop.rule)).collect();
    // A program that subscribes to exactly these topics expects them from a device.
    let is_awaited = |filter: &Filter| {
        let clients = system.nodes.iter().flat_map(|node| &node.clients);
        clients.flat_map(|client| &client.subscribes).any(|(own, _)| own == filter)
    };
    let ways = links
        .iter()
        .filter(|link| link.remote_node.is_some() && !walks.refused.contains_key(&link.number));
    let ways = ways.flat_map(|link| {
        [(link, Direction::Out, Direction::In), (link, Direction::In, Direction::Out)]
    });
    for (link, at, filter, other) in ways.flat_map(|(link, way, other)| {
        link.settings
            .rules
            .subscribing(way)
            .map(move |(at, rule)| (link, at, rule.filter(way), other))
    }) {
        if filter.levels().next().is_some_and(|level| level.starts_with('$'))
            || !used.insert((link.number, at))
        {
            continue;
        }
        let similar = published()
            .map(|walk| &walk.topic)
            .find(|topic| is_similar(filter.as_str(), topic.as_str()));
        let what = format!("no program of the scenario publishes anything that `{filter}` matches");
        let elsewhere = published().any(|walk| filter.matches(&walk.topic));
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
            continue;
        } else {
            let fix = "remove the rule, unless clients from outside publish there";
            (Severity::Note, what, fix.to_owned())
        };
        found.add(severity, link.rule_at(at), what, fix);
        if elsewhere {
            found.propose([Change::rule(link, at, other, link.settings.rules[at].qos())]);
        }
    }
}

/// Whether the edit distance of two names is at most 2.
fn is_similar(one: &str, other: &str) -> bool {
    one.len() > 3 && strsim::levenshtein(one, other) <= 2
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::lint::fixtures::{found, system, with_clients};

    #[test]
    fn idle_rules() {
        let one = "listener 1 localhost\n";
        let files = |rule: &str| {
            format!("listener 2 localhost\nconnection x\naddress localhost:1\ntopic {rule}\n")
        };
        let check = |rule: &str, expected: &[&str]| {
            let two = files(rule);
            let clients = [("a.conf", "card", "sensors/card1")];
            let system = with_clients(&[("a.conf", one), ("b.conf", &two)], &clients);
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
        let two = files("alarms in 2");
        assert_eq!(found(&CHECK, &system(&[("a.conf", one), ("b.conf", &two)])), [""; 0]);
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
