//! Finds rules whose messages come back over the same bridge: in their
//! [`Walk`](crate::lint::routing::Walk), an `in` hop directly follows an `out` hop of that bridge.

use std::collections::BTreeSet;

use twinboard_messaging::mqtt::Direction;

use crate::lint::fix::{BridgeOption, Change};
use crate::lint::{Check, Findings, Severity, System};

pub(in crate::lint::checks) static CHECK: Check = Check {
    id: "echo",
    about: "a bridge that receives its own messages back",
    why: "With `try_private true` a bridge tells the remote broker that it is a bridge, by the bridge bit of MQTT \
         3.1.1 or by MQTT 5's no-local, and does not get back what it published. With `try_private false` it is an \
         ordinary client: it subscribes to what it publishes, so every message that goes out comes in again. The \
         bridge does not forward it a second time, but every subscriber of this broker gets it twice, and the \
         second copy may replace a newer state by an old one.",
    find,
};

fn find(system: &System, found: &mut Findings) {
    let (walks, links) = found.walks(system);
    let mut seen = BTreeSet::new();
    for (walk, back) in walks.arrivals().filter(|(_, hop)| hop.direction == Direction::In) {
        let Some(out) = walk.before(back) else { continue };
        let is_echo = out.link == back.link && out.direction == Direction::Out;
        if !is_echo || !seen.insert((out.link, out.rule)) {
            continue;
        }
        let link = &links[out.link];
        let cause = if link.is_known_as_bridge() {
            "a shared subscription also gets what its own client publishes"
        } else {
            "`try_private` is false"
        };
        let rule = if out.rule == back.rule {
            "the rule is `both`".to_owned()
        } else {
            format!("the rule in line {} subscribes to them", link.rule_at(back.rule).1)
        };
        let what = format!(
            "messages that this rule sends come back as an echo, for example `{}`: {cause}, and {rule}",
            out.topic
        );
        found.add(
            Severity::Warning,
            link.rule_at(out.rule),
            what,
            "forward each topic only from its publisher's broker",
        );
        if link.service().is_none() {
            found.propose([Change::Bridge(link.number, BridgeOption::TryPrivate)]);
        }
        found.propose([Change::without(link, back.rule, Direction::In)]);
    }
}

#[cfg(test)]
mod tests {
    use super::CHECK;
    use crate::lint::fixtures::expect_bridge;

    #[test]
    fn echoes() {
        let check = |rules, expected: &[&str]| expect_bridge(&CHECK, rules, expected);
        check("topic # both 2", &[]);
        check("topic # both 2\ntry_private true", &[]);
        check(
            "topic a/+ both 2\ntry_private false",
            &["a.conf:3 warning: messages that this rule sends come back as an echo, for example \
               `a/x`: `try_private` is false, and the rule is `both`"],
        );
        check(
            "topic # out 2 \"\" far/\ntopic far/y in 2\ntry_private false",
            &["a.conf:3 warning: messages that this rule sends come back as an echo, for example \
               `far/y`: `try_private` is false, and the rule in line 4 subscribes to them"],
        );
        check("topic a out 2\ntopic b in 2\ntry_private false", &[]);
    }
}
