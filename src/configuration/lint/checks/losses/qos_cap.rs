//! Finds rules with a lower QoS than the messages that reach them.
//!
//! A lowered QoS counts only if somebody has chosen the higher one: a program, or the rule of the
//! previous [`Hop`](crate::lint::routing::Hop).

use std::collections::BTreeSet;

use crate::lint::fix::{Change, proposals};
use crate::lint::{Check, Findings, Severity, System};

pub(in crate::lint::checks) static CHECK: Check = Check {
    id: "qos-cap",
    about: "a rule whose QoS is lower than that of the messages that reach it",
    why: "A rule's QoS can lower the QoS of a message, but never raise it: after several brokers, \
          a message has the lowest QoS of all rules on its way. If the first rule has QoS 2 and \
          the second QoS 0, messages may be lost, and no broker reports it.",
    find,
};

fn find(system: &System, found: &mut Findings) {
    let (walks, links) = found.walks(system);
    // One finding for each rule. The messages of programs come first, and are the better examples.
    let mut seen = BTreeSet::new();
    for (walk, hop) in walks.arrivals() {
        let link = &links[hop.link];
        let topic = &hop.sent_topic;
        let qos = &hop.sent_qos;
        // The check `default-qos` reports rules without a QoS.
        let is_lowered = hop.qos < *qos
            && hop.qos == link.settings.rules[hop.rule].qos()
            && link.lines.rules[hop.rule].has_qos;
        if !is_lowered || link.remote_node.is_none() || seen.contains(&(hop.link, hop.rule)) {
            continue;
        }
        let before = walk.before(hop).map(|before| links[before.link].rule_at(before.rule));
        let what = match (&walk.client, before) {
            (Some(client), _) => format!("`{client}` publishes `{topic}`, which arrives"),
            (None, Some((file, number))) => format!("messages from {file}:{number} arrive"),
            (None, None) => continue,
        };
        seen.insert((hop.link, hop.rule));
        let what = format!("{what} here with {qos}, but this rule lowers that to {}", hop.qos);
        found.add(
            Severity::Warning,
            link.rule_at(hop.rule),
            what,
            "give this rule a higher QoS, if the message must not be lost",
        );
        found.propose([Change::qos(link, hop.rule, *qos)]);
        if let Some(lifted) = proposals::lifting(system, &links, vec![Some(hop.to)]) {
            found.propose(lifted.into_iter().chain([Change::qos(link, hop.rule, *qos)]));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::CHECK;
    use crate::lint::fixtures::{found, with_clients};

    #[test]
    fn lower_qos() {
        let check =
            |clients: &[(&str, &str, &str)], first: &str, second: &str, expected: &[&str]| {
                let a_conf = format!(
                    "listener 1 localhost\nconnection x\naddress localhost:2\ntopic {first}\n"
                );
                let b_conf = format!(
                    "listener 2 localhost\nconnection y\naddress localhost:3\ntopic {second}\n"
                );
                let files = [
                    ("a.conf", a_conf.as_str()),
                    ("b.conf", &b_conf),
                    ("c.conf", "listener 3 localhost\n"),
                ];
                assert_eq!(
                    found(&CHECK, &with_clients(&files, clients)),
                    expected,
                    "{first}, {second}"
                );
            };
        let card = [("a.conf", "card", "sensors/all")];
        check(&card, "sensors/# out 2", "# out 2", &[]);
        check(&[], "# out 1", "# out 2", &[]);
        check(
            &[],
            "# out 2",
            "a/# out 1",
            &[
                "b.conf:4 warning: messages from a.conf:4 arrive here with QoS 2, but this rule lowers that to QoS 1",
            ],
        );
        check(&[], "b/# out 2", "a/# out 1", &[]);
        check(
            &[],
            "b/# out 2 \"\" a/",
            "a/# out 1",
            &[
                "b.conf:4 warning: messages from a.conf:4 arrive here with QoS 2, but this rule lowers that to QoS 1",
            ],
        );
        check(
            &card,
            "sensors/# out 1",
            "# out 1",
            &["a.conf:4 warning: `card` publishes `sensors/all`, which arrives here with QoS 2, \
               but this rule lowers that to QoS 1"],
        );
        check(&card, "other out 1", "# out 1", &[]);
        check(&card, "sensors/# out", "# out 0", &[]);
    }
}
