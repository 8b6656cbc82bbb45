//! Finds rules that lose the deletion of a retained message while their bridge is disconnected.
//! [`System::ways`] simulates that.

use std::collections::BTreeSet;

use twinboard_messaging::mqtt::QoS;

use crate::lint::checks::lines_text;
use crate::lint::fix::{BridgeOption, Change};
use crate::lint::{Check, Findings, Severity, System};

pub(in crate::lint::checks) static CHECK: Check = Check {
    id: "retained-deletes",
    about: "rules with QoS 0 that can lose the deletion of a retained message",
    why: "An empty message deletes a retained one. While a bridge is disconnected, messages with QoS 0 are not \
         queued for it, unless `queue_qos0_messages` is true at the broker that would queue them. When the bridge \
         connects again, all retained messages are sent again, so changes arrive late. A deleted message is not \
         sent, so the other side keeps it forever.",
    find,
};

fn find(system: &System, found: &mut Findings) {
    for link in system.links() {
        // The options of a broker outside are not known.
        let qos_0_ways = system
            .ways(&link)
            .into_iter()
            .filter(|way| way.qos == QoS::AtMostOnce && link.sender(way.direction).is_some());
        let lossy: BTreeSet<_> = qos_0_ways
            .filter(|way| way.loses_deletion && !way.queues())
            .flat_map(|way| way.rules)
            .collect();
        let lines: Vec<_> = lossy.iter().map(|at| link.rule_at(*at).1).collect();
        let Some(first) = lossy.first() else { continue };
        let what = format!(
            "a retained message that is deleted while bridge {} is disconnected stays on the other \
             side forever: {} have QoS 0 and are not queued for the bridge",
            link.settings.name,
            match &lines[..] {
                [_] => "this rule's messages".to_owned(),
                all => format!("those of {}", lines_text(all)),
            }
        );
        let fix = "give the rule QoS 1";
        found.add(Severity::Warning, link.rule_at(*first), what, fix);
        let raised = lossy.iter().map(|at| Change::qos(&link, *at, QoS::AtLeastOnce));
        found.propose(raised.clone());
        if link.settings.cleansession {
            found.propose(
                raised.chain([Change::Bridge(link.number, BridgeOption::PersistentSession)]),
            );
        }
    }
}

#[cfg(test)]
mod tests {
    use super::CHECK;
    use crate::lint::fixtures::{expect_bridge, found, system};

    #[test]
    fn deletes() {
        let message = |line: usize, which: &str| {
            format!(
                "a.conf:{line} warning: a retained message that is deleted while bridge a is \
                 disconnected stays on the other side forever: {which} have QoS 0 and are not queued for the bridge"
            )
        };
        let check = |rest: &str, expected: Option<String>| {
            expect_bridge(&CHECK, rest, expected);
        };
        check("topic a out 1", None);
        check("topic a out 0", Some(message(3, "this rule's messages")));
        check("topic a out 0\ntopic b both", Some(message(3, "those of lines 3 and 4")));
        check("topic a out 0\nqueue_qos0_messages true", None);
        // The remote broker's options are not known.
        check("topic a in 0", None);
        let local = "connection a\naddress localhost:1\ntopic a in 0\n";
        let remote = |rest: &str| format!("listener 1 localhost\n{rest}");
        let both =
            |rest: &str| found(&CHECK, &system(&[("a.conf", local), ("b.conf", &remote(rest))]));
        assert_eq!(both(""), [message(3, "this rule's messages")]);
        assert_eq!(both("queue_qos0_messages true\n"), [""; 0]);
    }
}
