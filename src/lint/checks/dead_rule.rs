//! Finds rules of which no message arrives.

use std::collections::BTreeMap;

use crate::lint::fix::Change;
use crate::lint::{Check, Findings, Severity, System};
use crate::mqtt::{Direction, QoS};

pub(super) static CHECK: Check = Check {
    id: "dead-rule",
    about: "a rule for topics that the remote broker refuses",
    why: "Topics under `$SYS` belong to the broker. It refuses what clients and bridges publish there, except \
         `$SYS/broker/connection/…/state`. An ACL applies to a bridge as to any client. With MQTT 3.1.1 the message \
         is still acknowledged, so the sender reports nothing.",
    find,
};

fn find(system: &System, found: &mut Findings) {
    let (walks, links) = found.walks(system);
    // A copy that has arrived, or else the first one.
    let mut rules = BTreeMap::new();
    for hop in walks
        .all
        .iter()
        .filter(|walk| !walk.is_second_try())
        .flat_map(|walk| &walk.hops)
        .filter(|hop| !walks.refused.contains_key(&hop.link))
    {
        let known =
            rules.entry((hop.link, hop.rule, hop.direction == Direction::Out)).or_insert(hop);
        if hop.refusal.is_none() {
            *known = hop;
        }
    }
    for ((link, at, is_out), hop) in rules.into_iter().filter(|_| walks.is_complete) {
        let (link, Some(why)) = (&links[link], &hop.refusal) else { continue };
        let mut patterns = system.remote_acl(link).into_iter().flat_map(|acl| &acl.patterns);
        if link.id_has_host_name() && patterns.any(|rule| rule.filter.as_str().contains("%c")) {
            continue;
        }
        // The check `service` says which topics such a service accepts.
        if link.service().is_some_and(|(service, _)| !service.publish(link.client_id()).is_empty())
        {
            continue;
        }
        let filter = link.settings.rules[at].remote_filter();
        let most = system.remote_limits(link).map_or(QoS::ExactlyOnce, |limits| limits.max_qos);
        let (why, fix) = if is_out && filter.levels().next() == Some("$SYS") {
            (
                format!("only the broker itself may publish on `{filter}`"),
                "give the rule another remote prefix: `topic # out 0 $SYS/ boards/here/`"
                    .to_owned(),
            )
        } else {
            let who = link
                .settings
                .remote_username
                .as_ref()
                .map_or("clients without a user name".to_owned(), |user| {
                    format!("the user `{user}`")
                });
            (
                why.clone(),
                format!(
                    "at the remote broker, let {who} {} `{filter}`{}",
                    if is_out { "write" } else { "read" },
                    if hop.qos > most { format!(" with {}", hop.qos) } else { String::new() }
                ),
            )
        };
        let what = format!(
            "the remote broker refuses what this rule {}: {why}",
            if is_out { "sends" } else { "asks for" }
        );
        found.add(Severity::Warning, link.rule_at(at), what, fix);
        if hop.qos > most {
            found.propose([Change::qos(link, at, most)]);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::CHECK;
    use crate::lint::fixtures::expect_bridge;

    #[test]
    fn dead_rules() {
        let check = |rule: &str, expected: Option<&str>| {
            let what = expected.map(|filter| {
                format!(
                    "a.conf:3 warning: the remote broker refuses what this rule sends: only the broker itself may \
                     publish on `{filter}`"
                )
            });
            expect_bridge(&CHECK, &format!("topic {rule}"), what);
        };
        check("$SYS/broker/# out 0", None);
        check("$SYS/broker/uptime out 0", Some("$SYS/broker/uptime"));
        check("$SYS/broker/load/# both 0", Some("$SYS/broker/load/#"));
        check("$SYS/broker/uptime in 0", None);
        check("broker/uptime out 0 $SYS/ here/", None);
        check("# out 0", None);
    }
}
