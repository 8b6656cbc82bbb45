//! Finds rules that an earlier rule of the same bridge covers, such as `sensors/#` after `#`. The
//! search is that of `overlap.rs`, which reports rules that share only some topics.

use twinboard_messaging::mqtt::Direction;

use crate::lint::checks::duplicates::overlap::{Coverage, duplicates};
use crate::lint::fix::Change;
use crate::lint::{Check, Findings, Severity, System};

pub(in crate::lint::checks) static CHECK: Check = Check {
    id: "shadowed",
    about: "a rule whose topics all match an earlier rule",
    why: "A bridge subscribes once for each pattern, so a message that matches two rules is sent \
          twice if `allow_duplicate_messages` is true, which is the default here and in mosquitto \
          2.1. Each copy has the QoS of its rule. If any of the rules has a prefix, the first one \
          with a prefix renames both copies.",
    find,
};

fn find(system: &System, found: &mut Findings) {
    let (walks, links) = found.walks(system);
    for (first, second) in duplicates(&walks, &links, Coverage::Full) {
        let link = &links[first.link];
        let verb = if first.direction == Direction::Out { "sends out" } else { "brings in" };
        let number = link.rule_at(first.rule).1;
        let earlier = &link.settings.rules[first.rule];
        let what = format!(
            "line {number} (`{earlier}`) already {verb} everything that this rule {verb}, so messages are sent twice"
        );
        let fix = "change the patterns so that they have no topic in common";
        found.add(Severity::Warning, link.rule_at(second.rule), what, fix);
        // The rule that stays gets the higher QoS of the two.
        let mut changes = Vec::new();
        let qos = link.settings.rules[second.rule].qos();
        if qos > earlier.qos() {
            changes.push(Change::qos(link, first.rule, qos));
        }
        changes.push(Change::without(link, second.rule, second.direction));
        found.propose(changes);
    }
}

#[cfg(test)]
mod tests {
    use super::CHECK;
    use crate::lint::fixtures::expect_bridge;

    #[test]
    fn covered_rules() {
        let check = |rules, expected: &[&str]| expect_bridge(&CHECK, rules, expected);
        check("topic a in 2\ntopic # in 2", &[]);
        check("topic # out 2\ntopic a in 2", &[]);
        check("topic # in 2\ntopic $SYS/# in 2", &[]);
        // Equal patterns count once.
        check("topic a in 1\ntopic a in 2", &[]);
        check(
            "topic # in 0\ntopic sensors/# in 2",
            &["a.conf:4 warning: line 3 (`topic # in 0`) already brings in everything that this \
               rule brings in, so messages are sent twice"],
        );
        check(
            "topic # both 2\ntopic a out 2",
            &["a.conf:4 warning: line 3 (`topic # both 2`) already sends out everything that \
               this rule sends out, so messages are sent twice"],
        );
        // The prefix changes the topic on the side where the bridge subscribes.
        check("topic a in 2\ntopic b in 2 \"\" far/", &[]);
    }
}
