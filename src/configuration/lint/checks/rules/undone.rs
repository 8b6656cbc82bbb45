//! Finds rules that do nothing, because another rule of the same bridge undoes them.

use std::collections::BTreeMap;

use twinboard_messaging::mqtt::{BridgeRule, Direction};

use crate::lint::fix::{BridgeOption, Change};
use crate::lint::system::Link;
use crate::lint::{Check, Findings, Severity, System};

pub(in crate::lint::checks) static CHECK: Check = Check {
    id: "undone",
    about: "a rule that another rule of the same bridge undoes",
    why: "When a bridge connects, it goes through its rules in their order. For an `in` rule it subscribes at the \
         remote broker, and for an `out` rule it unsubscribes there from the same topics \
         (`bridge_attempt_unsubscribe`). So an `out` rule ends what an `in` rule above it has begun. Rules with \
         equal patterns are one subscription, with the QoS of the last one. Mosquitto also skips a rule that \
         repeats the pattern, direction and QoS of an earlier rule, if either of them has no prefix. So after \
         `topic a out 1`, the rule `topic a out 1 x/ y/` has no effect.",
    find,
};

fn find(system: &System, found: &mut Findings) {
    for link in system.links() {
        report_skipped(found, &link);
        for direction in [Direction::Out, Direction::In] {
            report_without_subscription(found, &link, direction);
        }
    }
}

/// Reports the rules that mosquitto skips as repetitions.
fn report_skipped(found: &mut Findings, link: &Link<'_>) {
    for (at, earlier) in link.settings.rules.skipped() {
        let rule = &link.settings.rules[*at];
        let other = &link.settings.rules[*earlier];
        let what = format!(
            "this rule is ignored, because mosquitto takes it for a repetition of line {} (`{other}`)",
            link.rule_at(*earlier).1
        );
        let (severity, fix) = if rule == other {
            (Severity::Note, "no change is needed, because the other line does the same")
        } else {
            (Severity::Warning, "if you need both rules, write prefixes in both")
        };
        found.add(severity, link.rule_at(*at), what, fix);
        if rule == other {
            found.propose([Change::Rule { link: link.number, rule: *at, new: None }]);
        }
    }
}

/// Reports the rules whose subscription another rule replaces or ends.
fn report_without_subscription(found: &mut Findings, link: &Link<'_>, direction: Direction) {
    let rules = &link.settings.rules;
    let subscribing: BTreeMap<_, _> =
        rules.subscribing(direction).map(|(at, rule)| (rule.filter(direction), at)).collect();
    for (at, rule) in rules.iter().enumerate() {
        let filter = rule.filter(direction);
        let other = subscribing.get(filter);
        if !rule.goes(direction) || rules.skipped().contains_key(&at) || other == Some(&at) {
            continue;
        }
        let (other, what, fix) = if let Some(other) = other {
            let what = format!(
                "has the same pattern, so its {} is used instead of this rule's",
                rules[*other].qos()
            );
            (*other, what, "write one rule for this pattern")
        } else {
            let unsubscribes = |(other, rule): &(usize, &BridgeRule)| {
                *other > at && rule.direction() == Direction::Out && rule.remote_filter() == filter
            };
            let Some((other, _)) = rules.iter().enumerate().find(unsubscribes) else { continue };
            let what = format!("unsubscribes from `{filter}`, so this rule brings nothing in");
            (other, what, "write `both` in one rule, or put the `out` rule first")
        };
        let what = format!("line {} (`{}`) {what}", link.rule_at(other).1, rules[other]);
        let place = link.at(link.lines.rules[at].line);
        found.add(Severity::Warning, place, what, fix);
        found.propose([if subscribing.contains_key(filter) {
            Change::without(link, at, direction)
        } else {
            Change::Bridge(link.number, BridgeOption::NoUnsubscribe)
        }]);
    }
}

#[cfg(test)]
mod tests {
    use super::CHECK;
    use crate::lint::fixtures::expect_bridge;

    #[test]
    fn undone_rules() {
        let check = |rules, expected: &[&str]| expect_bridge(&CHECK, rules, expected);
        check("topic a in 1\ntopic b out 1", &[]);
        check("topic a out 1\ntopic a in 1", &[]);
        check("topic a in 1\ntopic a out 1\nbridge_attempt_unsubscribe false", &[]);
        check(
            "topic a in 1\ntopic a out 1",
            &[
                "a.conf:3 warning: line 4 (`topic a out 1`) unsubscribes from `a`, so this rule brings \
               nothing in",
            ],
        );
        check(
            "topic a out 2\ntopic a out 0",
            &[
                "a.conf:3 warning: line 4 (`topic a out 0`) has the same pattern, so its QoS 0 is used instead of \
                 this rule's",
            ],
        );
        check(
            "topic a out 1\ntopic a out 1",
            &[
                "a.conf:4 note: this rule is ignored, because mosquitto takes it for a repetition of line 3 (`topic \
                 a out 1`)",
            ],
        );
        check(
            "topic a out 1\ntopic a out 1 \"\" far/",
            &[
                "a.conf:4 warning: this rule is ignored, because mosquitto takes it for a repetition of line 3 \
                 (`topic a out 1`)",
            ],
        );
    }
}
